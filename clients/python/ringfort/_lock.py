"""A distributed lock: an item with a TTL that is written only if it does not exist. Its value is
random, so a read can resolve a write whose outcome is unknown."""
from __future__ import annotations

import contextlib
import dataclasses
import math
import os
import re
import time
import uuid
from typing import Protocol

from ._clock import Moment
from ._messages import Conflict, DeadlineExceeded, Error, Item, Key, Locked, LockLost, Request, Steps, T, _passes

CLOCKS_S = 0.5  # tolerated clock skew between nodes: the default of clock.max_ahead
RETRY_S = 0.1  # pause after a failed write
LOOK_S = 1  # interval between clock checks, since timers stop while the machine sleeps
TIDY_S = 2  # minimum time allowed for the release
TRIES = 3  # attempts to resolve an unknown outcome, if the caller does not want to wait
FOREIGN_TTL_S = 3600  # an item with longer to live is taken for a lock only if its value is a client's token
TOKEN = re.compile(rb"[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}")  # a UUID, with or without dashes


class LockedItem(Protocol):
    def get(self) -> Steps[Item | None]: ...
    def put(self, value: bytes, ttl: int, if_version: str) -> Steps[Item]: ...
    def delete(self, if_version: str) -> Steps[None]: ...
    def wait(self, version: str, deadline: float) -> Steps[object]: ...


def _may_be_lock(item: Item) -> bool:
    """False for an ordinary item, for which a caller would wait in vain. Scripts also take locks, with any value."""
    if item.expires_at is None:
        return False
    return item.expires_at - max(item.timestamp, time.time() * 1000) <= FOREIGN_TTL_S * 1000 or bool(TOKEN.fullmatch(item.value))


def _urgently(steps: Steps[T], timeout: float = math.inf) -> Steps[T]:
    """Runs the steps without waiting behind other calls, and with each attempt limited to `timeout`."""
    try:
        step = next(steps)
        while True:
            try:
                response = yield dataclasses.replace(step, timeout=timeout, skips_queue=True) if isinstance(step, Request) else step
            except Error as error:
                step = steps.throw(error)
            else:
                step = steps.send(response)
    except StopIteration as end:
        result: T = end.value
        return result


class Lock:
    """A lock that `Client.lock` holds.

    A process can stall at any moment, even just after checking `held`. So pass `fence`, a fencing token, to the protected resource, and make that
    reject tokens below the highest that it has seen. Each holder of the key gets a higher token than all before it."""

    def __init__(self, key: Key, ttl: int, item: LockedItem) -> None:
        if ttl < 2:
            raise ValueError("the ttl of a lock is at least 2 seconds")
        self.key, self.fence = key, 0
        self._ttl, self._item, self._token = ttl, item, uuid.uuid4().hex.encode()
        self._version = ""  # the item's version, if it is known to be this holder's
        self._may_exist = False  # a write may have taken effect
        self._is_writing = False  # stays True if the write is cancelled
        self._lease = Moment(), 0.0  # when the last successful write was sent, and the seconds that it was granted
        self._pid, self._is_lost, self._is_released = os.getpid(), False, False
        self._rejection: Error | None = None  # of the release

    def _left_s(self) -> float:
        sent, granted_s = self._lease
        return granted_s - CLOCKS_S - sent.age()

    @property
    def held(self) -> bool:
        """True if it is certain that nobody else has had the lock since it was taken. It is always False in the child of a fork."""
        if not self._is_released and (self._left_s() <= 0 or self._pid != os.getpid()):
            self._is_lost = True
        return not self._is_lost and not self._is_released

    def check(self) -> None:
        """Raises `LockLost` unless the lock is `held`."""
        if not self.held:
            raise self._loss()

    def _loss(self) -> LockLost:
        why = "could not be renewed in time, or was taken away" if self._pid == os.getpid() else "belongs to the parent process"
        return LockLost(412, {"code": "RF-LOCK-LOST", "detail": f"the lock {self.key!r} {why}"})

    def _check_release(self) -> None:
        """Raises what the release has found. It is called only if the block has not raised an error of its own."""
        if self._is_lost:
            raise self._loss()
        if self._rejection:
            raise self._rejection

    def _write(self, version: str) -> Steps[bool]:
        """Takes or renews the lock. Returns False if the item has a different version, or may have one now."""
        sent, existed, self._may_exist, self._is_writing = Moment(), self._may_exist, True, True
        try:
            item = yield from self._item.put(self._token, self._ttl, version)
        except Error as error:
            self._may_exist = existed or error.write_outcome == "unknown"
            self._is_writing = isinstance(error, DeadlineExceeded)
            if isinstance(error, Conflict) or error.write_outcome == "unknown":
                return False
            raise
        self._version, self._is_writing = item.version, False
        if not self.fence or self.held:  # a lock that was lost stays lost
            granted_s = (item.expires_at - item.timestamp) / 1000 if item.expires_at else self._ttl  # a table's max_ttl shortens it
            self._lease = sent, min(self._ttl, granted_s)
        return True

    def _read(self) -> Steps[Item | None]:
        """Reads the lock's item, and returns it if it belongs to another holder."""
        item = yield from self._item.get()
        self._version = item.version if item and item.value == self._token else ""
        return None if self._version else item

    def _read_holder(self) -> Steps[Item | None]:
        """Like `_read`, but raises an error if the item is not a lock."""
        other = yield from self._read()
        if other and not _may_be_lock(other):
            why = "never expires" if other.expires_at is None else "has another kind of value and more than an hour to live"
            raise Error(409, {"code": "RF-NOT-A-LOCK", "detail": f"the item {self.key!r} is not a lock, because it {why}: give the lock a key of its own"})
        return other

    def _acquire(self, deadline: float) -> Steps[None]:
        """Takes the lock. If an unknown outcome turns out to be a success, the item is written again, because only then is its expiry known."""
        late_tries = TRIES
        while not ((yield from self._write(self._version)) and self._left_s() > 0):
            other = yield from self._read_holder()
            while other and time.monotonic() < deadline:
                yield from self._item.wait(other.version, deadline)
                other = yield from self._read_holder()
            late_tries -= time.monotonic() >= deadline
            if other or not late_tries:
                raise Locked(412, {"code": "RF-LOCKED", "detail": f"the lock {self.key!r} was not free in time"})
        self.fence = int(self._version.partition("-")[0], 16)  # the version's timestamp, which exceeds that of every earlier version

    def _renewal_in_s(self) -> float:
        sent, granted_s = self._lease
        return granted_s / 3 - sent.age()

    def _rest_s(self) -> float:
        return min(max(RETRY_S, self._renewal_in_s()), LOOK_S)

    def _renew(self) -> Steps[None]:
        version = self._version  # another thread may be releasing the lock
        timeout = max(1, self._lease[1] / 4)  # so that a hung node leaves time to try another
        with contextlib.suppress(Error):
            if version and self.held and self._renewal_in_s() <= 0 and not (yield from _urgently(self._write(version), timeout)):
                yield from _urgently(self._read(), timeout)
                if not self._version and not self._is_released:
                    self._is_lost = True

    def _release_s(self) -> float:
        """How long the release may take. There is no point in trying beyond the expiry."""
        return max(TIDY_S, self._left_s())

    def _release(self) -> Steps[None]:
        return _urgently(self._delete())

    def _delete(self) -> Steps[None]:
        """Releases the lock. After an outage, the item is left to expire. If the item has already vanished, the lock was lost, whatever the clocks say."""
        self._is_released, may_have_deleted = True, False
        if not self._may_exist or self._pid != os.getpid():
            return
        if self._is_writing and not self.fence:  # a cancelled write could still take the lock after a read finds nothing
            with contextlib.suppress(Error):
                yield from self._write(self._version)
        for _ in range(TRIES + 1):  # one extra attempt, since a renewal still in flight may make one fail
            try:
                if not self._version:
                    yield from self._read()
                if version := self._version:
                    yield from self._item.delete(version)
                elif not may_have_deleted and self._left_s() > 0:
                    self._is_lost = True
                return
            except Error as error:
                if not isinstance(error, Conflict) and error.write_outcome != "unknown":
                    self._rejection = None if _passes(error) else error
                    return
                may_have_deleted |= error.write_outcome == "unknown"
                self._version = ""
