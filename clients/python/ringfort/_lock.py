"""A lock: an item with a time to live, which is written only while there is none. Its value is random, so that a read settles a write
whose outcome is unknown."""
from __future__ import annotations

import contextlib
import dataclasses
import time
import uuid
from typing import Protocol

from ._messages import Conflict, Error, Item, Key, Locked, LockLost, Request, Steps, T

CLOCKS_S = 0.5  # by which the clocks of the nodes may differ: the default of clock.max_ahead
RETRY_S = 0.1  # after a write that has failed
TRIES = 3  # to settle an unknown outcome, when nobody wants to wait


class LockedItem(Protocol):
    def get(self) -> Steps[Item | None]: ...
    def put(self, value: bytes, ttl: int, if_version: str) -> Steps[Item]: ...
    def delete(self, if_version: str) -> Steps[None]: ...
    def wait(self, version: str, deadline: float) -> Steps[object]: ...


def _within(timeout: float, steps: Steps[T]) -> Steps[T]:
    """The same steps, whose tries take at most so long."""
    try:
        step = next(steps)
        while True:
            try:
                response = yield dataclasses.replace(step, timeout=timeout) if isinstance(step, Request) else step
            except Error as error:
                step = steps.throw(error)
            else:
                step = steps.send(response)
    except StopIteration as end:
        result: T = end.value
        return result


class Lock:
    """A lock that `Client.lock` holds.

    A process can stall at any moment, also right behind a look at `held`. So pass `fence` to what the lock protects, and let that refuse
    numbers below the highest that it has seen: each holder of the key has a higher one than all before it."""

    def __init__(self, key: Key, ttl: int, item: LockedItem) -> None:
        if ttl < 2:
            raise ValueError("the ttl of a lock is at least 2 seconds")
        self.key, self.fence = key, 0
        self._ttl, self._item, self._token = ttl, item, uuid.uuid4().hex.encode()
        self._version = ""  # of the item, as far as it is known to be this lock's
        self._may_exist = False  # a write may have taken effect
        self._sent = self._until = 0.0  # of the last write that has succeeded

    @property
    def held(self) -> bool:
        """Is it certain that nobody else has had the lock since it was taken?"""
        return time.monotonic() < self._until

    def check(self) -> None:
        """Raises `LockLost` unless the lock is `held`."""
        if not self.held:
            raise LockLost(412, {"code": "RF-LOCK-LOST", "detail": f"the lock {self.key!r} could not be renewed in time"})

    def _write(self, version: str) -> Steps[bool]:
        """False: the item has another version, or may have now."""
        sent, existed, self._may_exist = time.monotonic(), self._may_exist, True
        try:
            self._version = (yield from self._item.put(self._token, self._ttl, version)).version
        except Error as error:
            self._may_exist = existed or error.write_outcome == "unknown"
            if isinstance(error, Conflict) or error.write_outcome == "unknown":
                return False
            raise
        if not self.fence or self.held:  # a lock that was lost stays lost
            self._sent, self._until = sent, sent + self._ttl - CLOCKS_S
        return True

    def _read(self) -> Steps[Item | None]:
        """Returns the item of another holder."""
        item = yield from self._item.get()
        self._version = item.version if item and item.value == self._token else ""
        return None if self._version else item

    def _acquire(self, deadline: float) -> Steps[None]:
        """After an unknown outcome, the item that turns out to be this lock's is written again: only then its expiry is known."""
        late_tries = TRIES
        while not ((yield from self._write(self._version)) and self.held):
            other = yield from self._read()
            while other and time.monotonic() < deadline:
                yield from self._item.wait(other.version, deadline)
                other = yield from self._read()
            late_tries -= time.monotonic() >= deadline
            if other or not late_tries:
                raise Locked(412, {"code": "RF-LOCKED", "detail": f"the lock {self.key!r} was not free in time"})
        self.fence = int(self._version.partition("-")[0], 16)  # the time of the version, which is above that of every earlier one

    def _rest_s(self) -> float:
        return max(RETRY_S, self._sent + self._ttl / 3 - time.monotonic())

    def _renew(self) -> Steps[None]:
        version = self._version  # another thread may be releasing the lock
        timeout = max(1, self._ttl / 4)  # a node that hangs must leave time to ask another one
        with contextlib.suppress(Error):
            if version and self.held and not (yield from _within(timeout, self._write(version))):
                yield from _within(timeout, self._read())
                self._until = self._until if self._version else 0

    def _release(self) -> Steps[None]:
        """If this fails, the item expires."""
        self._until = 0
        for _ in range(TRIES + 1 if self._may_exist else 0):  # a renewal that is still on its way may fail one
            try:
                if not self._version:
                    yield from self._read()
                if version := self._version:
                    yield from self._item.delete(version)
                return
            except Error as error:
                if not isinstance(error, Conflict) and error.write_outcome != "unknown":
                    return
                self._version = ""
