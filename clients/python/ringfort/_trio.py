"""Connections to nodes for trio. Only a program that runs trio imports this module, so trio is no dependency."""
from __future__ import annotations

import contextlib
import socket
import ssl
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, TypeVar

import trio

from ._http import ConnectError, Response, TransportError, origin
from ._pool import BasePool, SocketConnection, clear_tls_errors

T = TypeVar("T")


class _Connection(SocketConnection):
    """Its socket does not block. A stream of trio would not read a node's refusal once the sending of a large body has failed."""

    async def _when_ready(self, call: Callable[..., T], *arguments: Any, writes: bool = False) -> T:
        await trio.lowlevel.checkpoint()
        while True:
            try:
                return call(*arguments)
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                full = isinstance(error, ssl.SSLWantWriteError) or (writes and isinstance(error, BlockingIOError))
            await (trio.lowlevel.wait_writable if full else trio.lowlevel.wait_readable)(self._socket)

    async def handshake(self, timeout: float) -> bool:
        """False: it is not complete yet, and the next call goes on with it."""
        with trio.move_on_after(timeout):
            if isinstance(self._socket, ssl.SSLSocket):
                await self._when_ready(self._socket.do_handshake)
            return True
        return False

    async def exchange(self, request: bytes, timeout: float) -> Response:
        with trio.move_on_after(timeout) as silence:
            rest = memoryview(request)
            try:
                while rest:
                    rest = rest[await self._when_ready(self._socket.send, rest, writes=True):]
            except (ConnectionError, ssl.SSLError):  # a node that refuses a large body answers and closes before its end
                clear_tls_errors()
            while (response := self.reader.feed(await self._when_ready(self._socket.recv, 65536))) is None:
                silence.deadline = trio.current_time() + timeout
            return response
        raise TransportError("timed out")


class TrioPool(BasePool[_Connection]):
    sleep = staticmethod(trio.sleep)

    @staticmethod
    def shielded() -> Any:
        """Lets a `with` block clean up after a cancellation."""
        return trio.CancelScope(shield=True)

    @staticmethod
    @contextlib.contextmanager
    def beside(work: Callable[[], Awaitable[None]]) -> Iterator[None]:
        """Runs a task for the time of a `with` block. A nursery would wrap the block's exceptions in a group."""
        scope = trio.CancelScope()

        async def run() -> None:
            with scope, contextlib.suppress(Exception):  # one that leaves a system task ends the program
                await work()

        trio.lowlevel.spawn_system_task(run)
        try:
            yield
        finally:
            scope.cancel()

    async def _connect(self, url: str) -> _Connection:
        node, waits = origin(url), self._connect_waits(url)
        with trio.fail_after(self._connect_timeout):
            stream = await trio.open_tcp_stream(node.host, node.port)
        connected = socket.socket(fileno=stream.socket.detach())
        connected.setblocking(False)
        connection = _Connection(connected, url, self._tls)
        try:
            while not await connection.handshake(next(waits)):
                pass
        except BaseException:
            connection.close()
            raise
        self._opened[url] += 1
        return connection

    async def send(self, url: str, request: bytes, timeout: float) -> Response:
        """As `Pool.send`."""
        try:
            connection = self._take(url) or await self._connect(url)
        except (OSError, trio.TooSlowError) as error:
            raise ConnectError(str(error) or "timed out") from error
        try:
            self._begin(connection)
            return await connection.exchange(request, timeout)
        except OSError as error:
            raise TransportError(error) from error
        finally:
            self._end(url, connection)
