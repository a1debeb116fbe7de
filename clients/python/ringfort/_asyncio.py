"""Connections to nodes for asyncio."""
from __future__ import annotations

import asyncio
import contextlib
import math
import ssl
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any

from ._http import ConnectError, Reader, Response, TransportError, Try, origin
from ._pool import IDLE_S, BasePool, is_quiet
from ._queue import Place


class _Connection(asyncio.Protocol):
    """A connection to a node. A single timer closes it after a response or idle timeout, and is rescheduled only when it fires."""

    _transport: asyncio.Transport

    def __init__(self, tls: ssl.SSLContext) -> None:
        self.reader, self.tls = Reader(), tls
        self._loop = asyncio.get_running_loop()
        self._waiter: Callable[[Response | TransportError], None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._timeout, self._due, self._timer_due = IDLE_S, math.inf, math.inf
        self._open = self._is_abandoned = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport  # type: ignore[assignment]
        if self._is_abandoned:
            self._transport.abort()
            return
        self._descriptor: int = transport.get_extra_info("socket").fileno()
        self._open = True
        self._allow(IDLE_S)

    def data_received(self, data: bytes) -> None:
        if self._waiter is None:
            self.close()
            return
        try:
            response = self.reader.feed(data)
        except TransportError as error:
            self._fail(error)
            return
        self._allow(self._timeout if response is None else IDLE_S)
        if response is not None:
            self._tell(response)

    def connection_lost(self, error: Exception | None) -> None:
        if error is None:
            self.data_received(b"")
        self._fail(error or TransportError("the connection has ended"))

    def _fail(self, error: Exception) -> None:
        self._tell(TransportError(error))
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
        return self._open and self._loop is asyncio.get_running_loop() and not self._transport.is_closing() and is_quiet(self._descriptor)

    def ask(self, request: bytes, timeout: float, waiter: Callable[[Response | TransportError], None]) -> None:
        if not self._open:
            raise ConnectError("the node has closed the connection")
        self._waiter, self._timeout = waiter, timeout
        self._allow(timeout)
        self._transport.write(request)

    def _tell(self, outcome: Response | TransportError) -> None:
        waiter, self._waiter = self._waiter, None
        if waiter is not None:
            waiter(outcome)

    def abandon(self) -> None:
        """Closes a connection that its attempt no longer needs, now or when its handshake completes. Cancelling `create_connection` is not
        enough: it may have finished already, or begin a TLS shutdown that a hung node never completes."""
        self._is_abandoned = True
        self.close()

    def interrupt(self) -> None:
        self._fail(TransportError("the client is closed"))

    def close(self) -> None:
        """Closes the connection, unless it belongs to another event loop, such as one from before a fork."""
        with contextlib.suppress(RuntimeError):  # no loop runs
            if self._open and self._loop is asyncio.get_running_loop():
                self._open = False
                self._transport.abort()
                if self._timer is not None:
                    self._timer.cancel()


def _end_try(one: Try, outcome: Response | TransportError) -> None:
    one.outcome, one.cancel = outcome, lambda: None  # so that a late cancel spares the connection, which is reused
    if one.work:
        one.work()


class AsyncPool(BasePool[_Connection]):
    """The connection pool for asyncio. Only opening a connection needs a task. An attempt's `work` is called when it ends."""

    sleep = staticmethod(asyncio.sleep)

    def __init__(self, timeout: float, idle_max: int) -> None:
        super().__init__(timeout, idle_max)
        self._aside: dict[str, Try] = {}  # the latest background attempt for each URL

    def spawn(self, work: Callable[[], Coroutine[Any, Any, None]]) -> Callable[[], object]:
        """Begins a task, and returns the function that cancels it."""
        return asyncio.get_running_loop().create_task(work()).cancel

    async def finish(self, work: Coroutine[Any, Any, None]) -> None:
        """Lets the work finish before a cancellation propagates. It needs its own task, because anyio cancels a task again at each `await`."""
        task, cancellation = asyncio.get_running_loop().create_task(work), None
        while not task.done():
            try:
                await asyncio.wait([task])
            except asyncio.CancelledError as error:
                cancellation = error
        task.result()
        if cancellation:
            raise cancellation

    async def wait_for_turn(self, place: Place, until: float) -> None:
        """Waits until the queue admits the request, or until the time `until`."""
        def wake() -> None:
            with contextlib.suppress(RuntimeError):  # the event loop has ended
                woken.set() if threading.get_ident() == thread else loop.call_soon_threadsafe(woken.set)

        woken, loop, thread = asyncio.Event(), asyncio.get_running_loop(), threading.get_ident()
        place.wake = wake
        timer = loop.call_later(until - time.monotonic(), woken.set) if until < math.inf else None
        try:
            if not place.is_admitted:
                await woken.wait()
        finally:
            if timer:
                timer.cancel()

    async def wait(self, tries: list[Try], until: float) -> None:
        """Waits until one of the attempts has ended, or until the time `until`."""
        if any(one.outcome for one in tries):
            return
        woken = asyncio.Event()
        timer = asyncio.get_running_loop().call_later(until - time.monotonic(), woken.set)
        for one in tries:
            one.work = woken.set
        try:
            await woken.wait()
        finally:
            timer.cancel()

    async def _connect(self, one: Try) -> _Connection:
        url, node, loop = one.url, origin(one.url), asyncio.get_running_loop()
        connection = _Connection(one.tls)
        task = loop.create_task(loop.create_connection(lambda: connection, node.address, node.port, ssl=one.tls if node.tls else None,
                                                       server_hostname=node.tls_name if node.tls else None))
        task.add_done_callback(lambda done: done.cancelled() or done.exception())  # after a cancellation, nobody else reads the error
        try:
            waits = self._connect_waits(url, one.timeout)
            while not task.done():
                await asyncio.wait([task], timeout=next(waits))
            task.result()
            self._opened[url] += 1
            return connection
        except BaseException as error:
            connection.abandon()
            task.cancel()
            if isinstance(error, OSError):
                raise ConnectError(error) from error
            raise

    def _ask(self, connection: _Connection, one: Try, request: bytes) -> None:
        def end(outcome: Response | TransportError) -> None:
            self._end(one.url, connection)
            _end_try(one, outcome)

        one.cancel = connection.interrupt
        try:
            self._begin(connection, one)
            connection.ask(request, one.timeout, end)
        except ConnectError as error:
            end(error)

    def start(self, one: Try, request: bytes) -> None:
        async def connect() -> None:
            try:
                self._ask(await self._connect(one), one, request)
            except Exception as error:  # any error must end the attempt, or the caller would wait forever
                _end_try(one, error if isinstance(error, TransportError) else TransportError(repr(error)))

        if connection := self._take(one):
            self._ask(connection, one, request)
        else:
            one.cancel = self.spawn(connect)

    def start_aside(self, one: Try, request: bytes, then: Callable[[], None]) -> None:
        one.work, self._aside[one.url] = then, one
        with contextlib.suppress(RuntimeError):  # a call is being garbage-collected after its event loop has ended
            self.start(one, request)

    def close(self) -> None:
        super().close()
        for one in self._aside.values():
            with contextlib.suppress(RuntimeError):  # its event loop has ended
                one.cancel()
