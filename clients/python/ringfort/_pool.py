"""Connections to nodes, for threads and for asyncio. A request is sent once; only the client decides whether to repeat it.

Each request under way has a connection of its own, so that a long wait holds up no other. Idle connections lie on a stack for each
URL: taking one costs the same however many there are, and those that a burst has left over grow old at the bottom."""
from __future__ import annotations

import asyncio
import collections
import contextlib
import math
import os
import select
import selectors
import socket
import ssl
import time
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, Generic, TypeVar

from ._http import ConnectError, Reader, Response, TransportError, origin

IDLE_S = 5.0  # Nodes and proxies close idle connections later. A write that crossed their close would have an unknown outcome.
CONNECT_S = 3.0  # without any new connection to a node, after which those that are being opened are given up
CONNECT_CHECKS = 6  # in that time
STAGGER_S = 0.25  # of silence at one address of a name, before the next one is tried beside it (RFC 8305)
_SPARE_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def clear_tls_errors() -> None:
    """Python 3.13 leaves the error of a failed write in OpenSSL's queue, and raises it again when the thread next reads from any
    other connection. It empties the queue after a wrong list of ciphers, and has no function for that alone."""
    with contextlib.suppress(ssl.SSLError):
        _SPARE_TLS.set_ciphers("none")


def _is_quiet(descriptor: int) -> bool:
    """An idle connection has something to read only when the other side has closed it."""
    if not hasattr(select, "poll"):  # Windows. Elsewhere, select fails for descriptors from 1024 on.
        return not select.select([descriptor], [], [], 0)[0]
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return not poll.poll(0)


def _dial(host: str, port: int, timeout: float) -> socket.socket:
    """As `socket.create_connection`, which waits for the whole time-out at each silent address before it tries the next."""
    untried = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    error: OSError = TimeoutError("timed out")
    with selectors.DefaultSelector() as attempts, contextlib.ExitStack() as losers:
        while untried or attempts.get_map():
            if untried:
                family, kind, protocol, _, address = untried.pop(0)
                try:
                    attempt = losers.enter_context(socket.socket(family, kind, protocol))
                    attempt.setblocking(False)
                    with contextlib.suppress(BlockingIOError):
                        attempt.connect(address)
                except OSError as failure:
                    error = failure
                    continue
                attempts.register(attempt, selectors.EVENT_WRITE, attempt)
            ended = attempts.select(STAGGER_S if untried else timeout)
            if not ended and not untried:
                raise TimeoutError("timed out")
            for key, _ in ended:
                attempts.unregister(key.data)
                code = key.data.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                if code == 0:
                    winner = socket.socket(key.data.family, key.data.type, key.data.proto, key.data.detach())
                    winner.settimeout(timeout)
                    return winner
                error = OSError(code, os.strerror(code))
    raise error


class SocketConnection:
    def __init__(self, connected: socket.socket, url: str, tls: ssl.SSLContext) -> None:
        node = origin(url)
        self.reader = Reader()
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket = tls.wrap_socket(connected, server_hostname=node.host, do_handshake_on_connect=False) if node.tls else connected

    def is_usable(self) -> bool:
        return _is_quiet(self._socket.fileno())

    def interrupt(self) -> None:
        """Wakes whoever waits for the response. The method of SSLSocket would also take TLS away under a waiting thread."""
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def close(self) -> None:
        """Sends nothing, so it does no harm to a parent process that has the same connection."""
        self._socket.close()
        clear_tls_errors()  # a failed read writes an alert


class _Connection(SocketConnection):
    def handshake(self, timeout: float) -> bool:
        """False: it is not complete yet, and the next call goes on with it."""
        self._socket.settimeout(timeout)
        with contextlib.suppress(socket.timeout):
            if isinstance(self._socket, ssl.SSLSocket):
                self._socket.do_handshake()
            return True
        return False

    def exchange(self, request: bytes, timeout: float) -> Response:
        if self._socket.gettimeout() != timeout:
            self._socket.settimeout(timeout)
        try:
            self._socket.sendall(request)
        except (ConnectionError, ssl.SSLError):  # a node that refuses a large body answers and closes before its end
            clear_tls_errors()
        while (response := self.reader.feed(self._socket.recv(65536))) is None:
            pass
        return response


class _AsyncConnection(asyncio.Protocol):
    """One timer ends the connection when it has been silent or idle for too long. It is moved only when it fires."""

    _transport: asyncio.Transport

    def __init__(self) -> None:
        self.reader = Reader()
        self._loop = asyncio.get_running_loop()
        self._waiter: asyncio.Future[Response] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._timeout, self._due, self._timer_due = IDLE_S, math.inf, math.inf
        self._open = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport  # type: ignore[assignment]
        self._descriptor: int = transport.get_extra_info("socket").fileno()
        self._open = True
        self._allow(IDLE_S)

    def data_received(self, data: bytes) -> None:
        if self._waiter is None or self._waiter.done():
            self.close()
            return
        try:
            response = self.reader.feed(data)
        except TransportError as error:
            self._fail(error)
            return
        self._allow(self._timeout if response is None else IDLE_S)
        if response is not None:
            self._waiter.set_result(response)

    def connection_lost(self, error: Exception | None) -> None:
        if error is None:
            self.data_received(b"")
        self._fail(error or TransportError("the connection has ended"))

    def _fail(self, error: Exception) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_exception(error)
        self.close()

    def _allow(self, seconds: float) -> None:
        self._due = self._loop.time() + seconds
        if self._due < self._timer_due:
            self._set_timer()

    def _set_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._timer_due = self._loop.call_at(self._due, self._expire), self._due

    def _expire(self) -> None:
        if self._due > self._timer_due:
            self._set_timer()
        else:
            self._fail(TransportError("timed out"))

    def is_usable(self) -> bool:
        return self._open and self._loop is asyncio.get_running_loop() and not self._transport.is_closing() and _is_quiet(self._descriptor)

    async def exchange(self, request: bytes, timeout: float) -> Response:
        if not self._open:
            raise ConnectError("the node has closed the connection")
        self._waiter, self._timeout = self._loop.create_future(), timeout
        self._allow(timeout)
        self._transport.write(request)
        try:
            return await self._waiter
        finally:
            self._waiter = None

    def interrupt(self) -> None:
        self._fail(TransportError("the client is closed"))

    def close(self) -> None:
        """A connection of another event loop, such as one from before a fork, is left to that loop."""
        with contextlib.suppress(RuntimeError):  # no loop runs
            if self._open and self._loop is asyncio.get_running_loop():
                self._open = False
                self._transport.abort()
                if self._timer is not None:
                    self._timer.cancel()


C = TypeVar("C", bound="SocketConnection | _AsyncConnection")


class BasePool(Generic[C]):
    """It has no lock, which a fork could copy while it is held: a connection belongs to whoever has popped it."""

    def __init__(self, tls: ssl.SSLContext, timeout: float) -> None:
        self._tls, self._timeout, self._connect_timeout = tls, timeout, min(timeout, CONNECT_S)
        self._opened: collections.Counter[str] = collections.Counter()  # connections so far, by URL
        self._idle: dict[str, collections.deque[tuple[float, C]]] = collections.defaultdict(collections.deque)  # with the time of expiry
        self._busy: set[C] = set()
        self._pid, self._sweep_due, self._closed = os.getpid(), 0.0, False

    def _connect_waits(self, url: str) -> Iterator[float]:
        """The seconds to wait for a new connection, again and again while other connections to the node come about. The handshakes of a
        burst wait for each other, and giving up the late ones would only add more. A stall of this process counts as one wait."""
        step, waited, silent = self._connect_timeout / CONNECT_CHECKS, 0.0, 0
        while silent < CONNECT_CHECKS and waited < self._timeout:
            opened = self._opened[url]
            yield step
            waited, silent = waited + step, silent + 1 if opened == self._opened[url] else 0
        raise ConnectError("timed out")

    def _close_idle(self, expired_by: float) -> None:
        for idle in list(self._idle.values()):
            with contextlib.suppress(IndexError):
                while idle[0][0] <= expired_by:
                    idle.popleft()[1].close()

    def _leave_parent(self) -> None:
        if self._pid != os.getpid():
            self._close_idle(math.inf)
            self._busy, self._pid = set(), os.getpid()

    def _take(self, url: str) -> C | None:
        self._leave_parent()
        now, idle = time.monotonic(), self._idle[url]
        if now >= self._sweep_due:
            self._sweep_due = now + 1
            self._close_idle(now)
        while True:
            try:
                connection = idle.pop()[1]
            except IndexError:
                return None
            if connection.is_usable():
                return connection
            connection.close()

    def _begin(self, connection: C) -> None:
        connection.reader.reusable = False  # and so it stays if the request is interrupted or cancelled
        self._busy.add(connection)
        if self._closed:
            raise ConnectError("the client is closed")

    def _end(self, url: str, connection: C) -> None:
        self._busy.discard(connection)
        if connection.reader.reusable and not self._closed:
            self._idle[url].append((time.monotonic() + IDLE_S, connection))
        else:
            connection.close()

    def close(self) -> None:
        """Ends all connections. Requests under way fail."""
        self._leave_parent()
        self._closed = True
        self._close_idle(math.inf)
        for connection in list(self._busy):
            connection.interrupt()


class Pool(BasePool[_Connection]):
    def _connect(self, url: str) -> _Connection:
        node, waits = origin(url), self._connect_waits(url)
        connection = _Connection(_dial(node.host, node.port, self._connect_timeout), url, self._tls)
        try:
            while not connection.handshake(next(waits)):
                pass
        except BaseException:
            connection.close()
            raise
        self._opened[url] += 1
        return connection

    def send(self, url: str, request: bytes, timeout: float) -> Response:
        """Raises TransportError, also when the node is silent for `timeout` seconds."""
        try:
            connection = self._take(url) or self._connect(url)
        except OSError as error:
            raise ConnectError(error) from error
        try:
            self._begin(connection)
            return connection.exchange(request, timeout)
        except OSError as error:
            raise TransportError(error) from error
        finally:
            self._end(url, connection)


class AsyncPool(BasePool[_AsyncConnection]):
    sleep = staticmethod(asyncio.sleep)
    shielded = contextlib.nullcontext  # asyncio cancels a task once, and so lets it clean up

    @staticmethod
    @contextlib.contextmanager
    def beside(work: Callable[[], Coroutine[Any, Any, None]]) -> Iterator[None]:
        """Runs a task for the time of a `with` block."""
        task = asyncio.get_running_loop().create_task(work())
        try:
            yield
        finally:
            task.cancel()

    async def _connect(self, url: str) -> _AsyncConnection:
        node, loop = origin(url), asyncio.get_running_loop()
        racing = {"happy_eyeballs_delay": STAGGER_S} if isinstance(loop, asyncio.BaseEventLoop) else {}  # uvloop does not have it
        task = loop.create_task(loop.create_connection(_AsyncConnection, node.host, node.port, ssl=self._tls if node.tls else None,
                                                       **racing))  # type: ignore[call-overload]
        task.add_done_callback(lambda done: done.cancelled() or done.exception())  # after a cancellation, nobody else reads the error
        try:
            waits = self._connect_waits(url)
            while not task.done():
                await asyncio.wait([task], timeout=next(waits))  # wait_for can swallow a cancellation before Python 3.12
            connection: _AsyncConnection = task.result()[1]
            self._opened[url] += 1
            return connection
        except OSError as error:
            raise ConnectError(error) from error
        finally:
            task.cancel()

    async def send(self, url: str, request: bytes, timeout: float) -> Response:
        """As `Pool.send`."""
        connection = self._take(url) or await self._connect(url)
        try:
            self._begin(connection)
            return await connection.exchange(request, timeout)
        except OSError as error:
            raise TransportError(error) from error
        finally:
            self._end(url, connection)
