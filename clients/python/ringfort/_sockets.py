"""Connections for threads and trio. The sockets are non-blocking, so that one caller can wait for two attempts at once. An attempt is a
generator that yields what it waits for, and receives the sockets that are ready, or none after a timeout."""
from __future__ import annotations

import contextlib
import math
import os
import select
import socket
import ssl
import threading
import time
from collections.abc import Callable, Generator
from typing import Any, NamedTuple

from ._http import ConnectError, Reader, Response, TransportError, Try, origin
from ._messages import T
from ._pool import IDLE_S, BasePool, is_quiet
from ._queue import Place


class Wait(NamedTuple):
    sockets: list[socket.socket]
    writes: bool
    until: float


Waits = Generator[Wait, list[socket.socket], T]
_SPARE_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def clear_tls_errors() -> None:
    """Python 3.13 leaves the error of a failed write in OpenSSL's queue, and raises it again when the thread next reads from any
    other connection. It empties the queue after a wrong list of ciphers, and has no function for that alone."""
    with contextlib.suppress(ssl.SSLError):
        _SPARE_TLS.set_ciphers("none")


def ready_within(waits: list[Wait], seconds: float) -> set[int]:
    """Returns the descriptors that become ready within `seconds`."""
    if not hasattr(select, "poll"):  # Windows. Elsewhere, select fails for descriptors from 1024 on.
        reading, writing = ([one for wait in waits if wait.writes == writes for one in wait.sockets] for writes in (False, True))
        return {one.fileno() for found in select.select(reading, writing, writing, seconds) for one in found}
    poll = select.poll()
    for wait in waits:
        for one in wait.sockets:
            poll.register(one, select.POLLOUT if wait.writes else select.POLLIN)
    return {descriptor for descriptor, _ in poll.poll(seconds * 1000)}


def _dial(address: str, port: int, timeout: float) -> Waits[socket.socket]:
    """Connects to an IP address."""
    family, kind, protocol, _, target = socket.getaddrinfo(address, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)[0]
    with socket.socket(family, kind, protocol) as attempt:
        attempt.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            attempt.connect(target)
        if not (yield Wait([attempt], True, time.monotonic() + timeout)):
            raise TimeoutError("timed out")
        if code := attempt.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        connected = socket.socket(family, kind, protocol, attempt.detach())
    connected.setblocking(False)
    return connected


class _Connection:
    def __init__(self, connected: socket.socket, url: str, tls: ssl.SSLContext) -> None:
        node = origin(url)
        self.reader, self.tls = Reader(), tls
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket = tls.wrap_socket(connected, server_hostname=node.tls_name, do_handshake_on_connect=False) if node.tls else connected

    def is_usable(self) -> bool:
        return is_quiet(self._socket.fileno())

    def interrupt(self) -> None:
        """Wakes whoever waits for the response. SSLSocket.shutdown is bypassed, because it would remove TLS under a waiting thread."""
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def close(self) -> None:
        """Closes without sending anything, so that a parent process that shares the connection is not affected."""
        self._socket.close()
        clear_tls_errors()  # a failed read writes a TLS alert, which may leave an error queued

    def _wait(self, writes: bool, timeout: float) -> Waits[None]:
        if not (yield Wait([self._socket], writes, time.monotonic() + timeout)):
            raise TimeoutError("timed out")

    def _when_ready(self, timeout: float, call: Callable[..., T], *arguments: Any, writes: bool = False) -> Waits[T]:
        while True:
            try:
                return call(*arguments)
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                full = isinstance(error, ssl.SSLWantWriteError) or (writes and isinstance(error, BlockingIOError))
            yield from self._wait(full, timeout)

    def handshake(self, timeout: float) -> Waits[bool]:
        """Performs the TLS handshake. Returns False if it is not complete yet, and the next call then continues it."""
        with contextlib.suppress(TimeoutError):
            if isinstance(self._socket, ssl.SSLSocket):
                yield from self._when_ready(timeout, self._socket.do_handshake)
            return True
        return False

    def exchange(self, request: bytes, timeout: float) -> Waits[Response]:
        rest = memoryview(request)
        try:
            while rest:
                rest = rest[(yield from self._when_ready(timeout, self._socket.send, rest, writes=True)):]
        except (ConnectionError, ssl.SSLError):  # a node that rejects a large body responds and closes before reading it all
            clear_tls_errors()
        yield from self._wait(False, timeout)
        while (response := self.reader.feed((yield from self._when_ready(timeout, self._socket.recv, 65536)))) is None:
            pass
        return response


def _resume(one: Try, ready: list[socket.socket] | None) -> None:
    try:
        one.wait = one.work.send(ready)
    except StopIteration as end:
        one.outcome = end.value
    except TransportError as error:
        one.outcome = error


def waits_of(tries: list[Try]) -> list[Wait]:
    """Starts the newest attempt if necessary. Returns what the one or two attempts wait for, or nothing once one has ended."""
    if tries and not tries[-1].wait and not tries[-1].outcome:
        _resume(tries[-1], None)
    return [] if not tries or tries[0].outcome or tries[-1].outcome else [one.wait for one in tries]


def seconds_until(until: float, waits: list[Wait]) -> float:
    return max(0, min(until, waits[0].until, waits[-1].until) - time.monotonic())


def resume_all(tries: list[Try], descriptors: set[int]) -> None:
    """Resumes the attempts whose socket is ready or whose time is up. One attempt may remove the other from the list."""
    for one in list(tries):
        ready = [each for each in one.wait.sockets if each.fileno() in descriptors]
        if (ready or time.monotonic() >= one.wait.until) and one in tries:
            _resume(one, ready)


class SocketPool(BasePool[_Connection]):
    _sweeper_pid = 0  # the process in which a thread is waiting to close idle connections

    def _connect(self, one: Try) -> Waits[_Connection]:
        url, node, waits = one.url, origin(one.url), self._connect_waits(one.url, one.timeout)
        connection = _Connection((yield from _dial(node.address, node.port, min(one.timeout, self._connect_timeout))), url, one.tls)
        try:
            while not (yield from connection.handshake(next(waits))):
                pass
        except BaseException:
            connection.close()
            raise
        self._opened[url] += 1
        return connection

    def send(self, url: str, request: bytes, one: Try) -> Waits[Response]:
        """Performs one attempt. Raises TransportError on failure, including silence for the attempt's `timeout`."""
        try:
            connection = self._take(one) or (yield from self._connect(one))
        except OSError as error:
            raise ConnectError(error) from error
        try:
            self._begin(connection, one)
            return (yield from connection.exchange(request, one.timeout))
        except OSError as error:
            raise TransportError(error) from error
        finally:
            self._end(url, connection)
            if self._sweeper_pid != self._pid:
                self._start_sweeper()

    def _start_sweeper(self) -> None:
        self._sweeper_pid = self._pid
        try:
            threading.Thread(target=self._sweep, name="ringfort-idle", daemon=True).start()
        except RuntimeError:  # the interpreter is shutting down, or cannot start more threads
            self._sweeper_pid = 0

    def _sweep(self) -> None:
        """Closes idle connections even if no further call is made. The thread ends when the pool has no connections."""
        while not self._closed and (self._busy or any(list(self._idle.values()))):
            time.sleep(IDLE_S / 5)
            self._close_idle(IDLE_S)
        self._sweeper_pid = 0
        if not self._closed and any(list(self._idle.values())):  # one was returned just now
            self._start_sweeper()

    def start(self, one: Try, request: bytes) -> None:
        one.work = self.send(one.url, request, one)
        one.cancel = one.work.close


class Pool(SocketPool):
    def start_aside(self, one: Try, request: bytes, then: Callable[[], None]) -> None:
        def run() -> None:
            self.start(one, request)
            self.wait([one], math.inf)
            then()

        with contextlib.suppress(RuntimeError):  # the interpreter is shutting down, or cannot start more threads
            threading.Thread(target=run, name="ringfort-probe", daemon=True).start()

    def wait_for_turn(self, place: Place, until: float) -> None:
        """Waits until the queue admits the request, or until the time `until`."""
        woken = threading.Event()
        place.wake = woken.set
        if not place.is_admitted:
            woken.wait(min(until - time.monotonic(), threading.TIMEOUT_MAX))

    def wait(self, tries: list[Try], until: float) -> None:
        """Drives the attempts until one of them has ended, or until the time `until`."""
        if not tries:
            time.sleep(max(0, until - time.monotonic()))
        while waits := waits_of(tries):
            resume_all(tries, ready_within(waits, seconds_until(until, waits)))
            if time.monotonic() >= until:
                return
