"""What the pools of threads, asyncio and trio share. A request is sent once; only the client decides whether to repeat it.

Each request under way has a connection of its own, so that a long wait holds up no other. Idle connections lie on a stack for each
URL: taking one costs the same however many there are, and those that a burst has left over grow old at the bottom."""
from __future__ import annotations

import collections
import contextlib
import os
import select
import ssl
import time
from collections.abc import Iterator
from typing import Generic, Protocol, TypeVar

from ._clock import Moment
from ._http import ConnectError, Reader, Try

IDLE_S = 5.0  # Nodes and proxies close idle connections later. A write that crossed their close would have an unknown outcome.
CONNECT_S = 3.0  # without any new connection to a node, after which those that are being opened are given up
CONNECT_CHECKS = 6  # in that time
STAGGER_S = 0.25  # of silence at one address of a name, before the next one is tried beside it (RFC 8305)


def is_quiet(descriptor: int) -> bool:
    """An idle connection has something to read only when the other side has closed it."""
    if not hasattr(select, "poll"):  # Windows. Elsewhere, select fails for descriptors from 1024 on.
        return not select.select([descriptor], [], [], 0)[0]
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return not poll.poll(0)


class Connection(Protocol):
    reader: Reader

    def is_usable(self) -> bool: ...
    def interrupt(self) -> None: ...
    def close(self) -> None: ...


C = TypeVar("C", bound=Connection)


class BasePool(Generic[C]):
    """It has no lock, which a fork could copy while it is held: a connection belongs to whoever has popped it."""

    def __init__(self, tls: ssl.SSLContext, timeout: float) -> None:
        self._tls, self._timeout, self._connect_timeout = tls, timeout, min(timeout, CONNECT_S)
        self._opened: collections.Counter[str] = collections.Counter()  # connections so far, by URL
        self._idle: dict[str, collections.deque[tuple[Moment, C]]] = collections.defaultdict(collections.deque)  # since when
        self._busy: set[C] = set()
        self._pid, self._sweep_due, self._closed = os.getpid(), 0.0, False

    def _connect_waits(self, url: str, timeout: float) -> Iterator[float]:
        """The seconds to wait for a new connection, again and again while other connections to the node come about. The handshakes of a
        burst wait for each other, and giving up the late ones would only add more. A stall of this process counts as one wait."""
        step, waited, silent = self._connect_timeout / CONNECT_CHECKS, 0.0, 0
        while silent < CONNECT_CHECKS and waited < min(timeout, self._timeout):
            opened = self._opened[url]
            yield step
            waited, silent = waited + step, silent + 1 if opened == self._opened[url] else 0
        raise ConnectError("timed out")

    def _close_idle(self, older_than: float) -> None:
        for idle in list(self._idle.values()):
            with contextlib.suppress(IndexError):
                while idle[0][0].age() >= older_than:
                    idle.popleft()[1].close()

    def _leave_parent(self) -> None:
        if self._pid != os.getpid():
            self._close_idle(0)
            self._busy, self._pid = set(), os.getpid()

    def _take(self, url: str) -> C | None:
        self._leave_parent()
        now, idle = time.monotonic(), self._idle[url]
        if now >= self._sweep_due:
            self._sweep_due = now + 1
            self._close_idle(IDLE_S)
        while True:
            try:
                since, connection = idle.pop()
            except IndexError:
                return None
            if since.age() < IDLE_S and connection.is_usable():
                return connection
            connection.close()

    def _begin(self, connection: C, one: Try) -> None:
        connection.reader.reusable = False  # and so it stays if the request is interrupted or cancelled
        self._busy.add(connection)
        if self._closed:
            raise ConnectError("the client is closed")
        one.before_sending(one)
        one.reader = connection.reader

    def _end(self, url: str, connection: C) -> None:
        self._busy.discard(connection)
        if connection.reader.reusable and not self._closed:
            self._idle[url].append((Moment(), connection))
        else:
            connection.close()

    def close(self) -> None:
        """Ends all connections. Requests under way fail."""
        self._leave_parent()
        self._closed = True
        self._close_idle(0)
        for connection in list(self._busy):
            connection.interrupt()
