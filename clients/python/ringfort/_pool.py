"""The base of the connection pools for threads, asyncio and trio. A pool sends a request once, and only the client decides whether to retry.

Each running request has its own connection, so that a long poll blocks no other. Idle connections are kept on a stack for each
address, so taking one is O(1), and those left over from a burst age out at the bottom."""
from __future__ import annotations

import collections
import contextlib
import os
import select
import ssl
import time
from collections.abc import Iterator
from typing import Protocol

from ._clock import Moment
from ._http import ConnectError, Reader, Try

IDLE_S = 5.0  # shorter than in nodes and proxies, since a write that raced with their close would have an unknown outcome
CONNECT_S = 3.0  # pending connections to a node are abandoned if none succeeds for this long
CONNECT_CHECKS = 6  # progress checks within CONNECT_S


def is_quiet(descriptor: int) -> bool:
    """True if an idle connection is still open. It becomes readable only when the other side closes it."""
    if not hasattr(select, "poll"):  # Windows. Elsewhere, select fails for descriptors from 1024 on.
        return not select.select([descriptor], [], [], 0)[0]
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return not poll.poll(0)


class Connection(Protocol):
    reader: Reader
    tls: ssl.SSLContext

    def is_usable(self) -> bool: ...
    def interrupt(self) -> None: ...
    def close(self) -> None: ...


class BasePool[C: Connection]:
    """The pool has no lock, because a fork could copy it while it is held. A connection belongs to whoever pops it."""

    def __init__(self, timeout: float, idle_max: int) -> None:
        self._idle_max, self._timeout, self._connect_timeout = idle_max, timeout, min(timeout, CONNECT_S)
        self._opened: collections.Counter[str] = collections.Counter()  # connections so far, by URL
        self._idle: dict[str, collections.deque[tuple[Moment, C]]] = collections.defaultdict(collections.deque)  # with the start of idleness
        self._busy: set[C] = set()
        self._pid, self._sweep_due, self._closed = os.getpid(), 0.0, False

    def _connect_waits(self, url: str, timeout: float) -> Iterator[float]:
        """Yields intervals to wait for a new connection, for as long as other connections to the node keep succeeding. The handshakes of a burst
        queue up, and abandoning the slow ones would only add more. A stall of this process counts as one interval."""
        step, waited, silent = min(self._connect_timeout, timeout) / CONNECT_CHECKS, 0.0, 0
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

    def discard(self, url: str) -> None:
        """Closes the idle connections to an address that has failed. Behind a load balancer, they may all lead to the same bad node."""
        with contextlib.suppress(IndexError):
            while True:
                self._idle[url].pop()[1].close()

    def _leave_parent(self) -> None:
        if self._pid != os.getpid():
            self._close_idle(0)
            self._busy, self._pid = set(), os.getpid()

    def _take(self, one: Try) -> C | None:
        """Returns an idle connection for the attempt, if it may use one. Connections that were made with other certificates are closed."""
        self._leave_parent()
        if one.needs_new_connection:
            return None
        now, idle = time.monotonic(), self._idle[one.url]
        if now >= self._sweep_due:
            self._sweep_due = now + 1
            self._close_idle(IDLE_S)
        while True:
            try:
                since, connection = idle.pop()
            except IndexError:
                return None
            if since.age() < IDLE_S and connection.tls is one.tls and connection.is_usable():
                return connection
            connection.close()

    def _begin(self, connection: C, one: Try) -> None:
        connection.reader.reusable = False  # stays False if the request is interrupted or cancelled
        self._busy.add(connection)
        if self._closed:
            raise ConnectError("the client is closed")
        one.before_sending(one)
        one.reader = connection.reader

    def _end(self, url: str, connection: C) -> None:
        """Keeps or closes a connection after its attempt. Each address may keep one beyond the limit, or a small limit would cost a handshake per call."""
        self._busy.discard(connection)
        idle = self._idle[url]
        if connection.reader.reusable and not self._closed and (not idle or sum(map(len, list(self._idle.values()))) < self._idle_max):
            idle.append((Moment(), connection))
        else:
            connection.close()

    def close(self) -> None:
        """Closes all connections. Running requests fail."""
        self._leave_parent()
        self._closed = True
        self._close_idle(0)
        for connection in list(self._busy):
            connection.interrupt()
