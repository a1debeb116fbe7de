"""Limits the number of requests in flight, and so of connections. The others wait in a FIFO queue."""
from __future__ import annotations

import collections
import os
import threading
from collections.abc import Callable


class Place:
    """A request's place in the queue. Whoever waits for it sets `wake`, and then checks `is_admitted` again."""

    is_admitted = False
    wake: Callable[[], object] | None = None


class Queue:
    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._reset()

    def _reset(self) -> None:
        self._lock = threading.RLock()  # reentrant, because the garbage collector may end an abandoned call at any moment
        self._admitted: set[Place] = set()
        self._waiting: collections.OrderedDict[Place, None] = collections.OrderedDict()
        self._pid = os.getpid()

    def enter(self, place: Place) -> None:
        if self._pid != os.getpid():  # the parent's requests never end in the child of a fork, and one of them may hold the lock
            self._reset()
        with self._lock:
            if len(self._admitted) < self._limit:
                self._admitted.add(place)
                place.is_admitted = True
            else:
                self._waiting[place] = None

    def leave(self, place: Place) -> None:
        """Ends a request, whether it was admitted or is still waiting, and admits the next one."""
        with self._lock:
            if place.is_admitted:
                self._admitted.discard(place)
            else:
                self._waiting.pop(place, None)
            if not self._waiting or len(self._admitted) >= self._limit:
                return
            first, _ = self._waiting.popitem(last=False)
            self._admitted.add(first)
            first.is_admitted = True
        if first.wake:
            first.wake()
