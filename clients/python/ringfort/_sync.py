"""The client for threads."""
from __future__ import annotations

import contextlib
import ssl
import threading
import time
from collections.abc import Iterable, Iterator
from typing import Any, Optional, Union

from ._feed import Change
from ._http import Response, TransportError
from ._lock import Lock
from ._messages import Error, Item, Key, Page, Pause, Request, Steps, T, Value, _some
from ._methods import NO_RESPONSE, Duration, Modify, Patch, _condition, _deadline, _Listing, _Methods, _Tries
from ._pool import Pool


class Client(_Methods):
    """A client that several threads may share. Keys and values are str or bytes; values come back as bytes.

    Each call takes `table=`, and raises `Error` when it has failed on all tries."""

    def _connect(self, tls: ssl.SSLContext, timeout: float) -> None:
        self._pool = Pool(tls, timeout)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the connections. Later calls fail."""
        self._closed = True
        self._pool.close()

    def _send(self, request: Request) -> Response:
        tries = _Tries(request, self._tries)
        for attempt in range(tries.most):
            url, began = self._target(request, tries), time.monotonic()
            response: Optional[Response] = None
            try:
                response = self._pool.send(url, self._encode(url, request), min(self._timeout, request.timeout) + request.wait_s)
                if self._is_final(request, response, attempt, began):
                    return tries.end(response)
                tries.add_response(response)
            except TransportError as error:
                tries.add_error(error)
            rest = self._rest(url, attempt, response)
            if attempt + 1 == tries.most or not tries.may_go_on():
                break
            time.sleep(rest)
        return tries.end()

    def _run(self, steps: Steps[T]) -> T:
        try:
            request = next(steps)
            while True:
                if isinstance(request, Pause):
                    time.sleep(request.seconds)
                    request = steps.send(NO_RESPONSE)
                    continue
                try:
                    response = self._send(request)
                except Error as error:
                    request = steps.throw(error)
                else:
                    request = steps.send(response)
        except StopIteration as end:
            result: T = end.value
            return result

    def put(self, key: Key, value: Value, ttl: Optional[Duration] = None, context: Optional[str] = None,
            if_version: Optional[str] = None, w: Optional[int] = None, *, table: Optional[str] = None,
            idempotency_key: Optional[str] = None) -> Item:
        """Stores a value, and returns the item with its new version.

        Where a plugin merges writes, as for a counter, the item's value is empty: `get` reads it.

        Args:
            ttl: How long the item lives, in seconds or as a timedelta. Default: the table's.
            context: In a table with siblings, that of the item whose values this one replaces.
            if_version: Write only while the item has this version; "": only while there is none. Otherwise `Conflict` is raised.
            w: How many replicas must acknowledge. Default: the table's write quorum.
            idempotency_key: All calls with this key are one write, also those of other processes, for `limits.idempotency_window`.
        """
        return self._run(self._put(table, key, value, ttl, context, _condition(if_version), w, idempotency_key))

    def get(self, key: Key, consistency: Optional[str] = None, *, table: Optional[str] = None) -> Optional[Item]:
        """Returns the item, or None if there is none.

        Args:
            consistency: "strong" sees every acknowledged write, and "eventual" asks one replica. Default: the table's.
        """
        return self._run(self._get(table, key, consistency))

    def delete(self, key: Key, context: Optional[str] = None, if_version: Optional[str] = None, w: Optional[int] = None,
               *, table: Optional[str] = None, idempotency_key: Optional[str] = None) -> None:
        """Deletes the item, if there is one. The other arguments are those of `put`."""
        self._run(self._delete(table, key, context, _condition(if_version), w, idempotency_key))

    def update(self, key: Key, change: Modify, ttl: Optional[Duration] = None, *, table: Optional[str] = None, tries: int = 100) -> Item:
        """Replaces the value by change(value), again until nobody else was faster.

        Args:
            change: Gets the present value, or None if there is no item. It may be called several times.
            ttl: Default: the table's, not what is left of the old item's.
            tries: After so many, with random pauses between them, `Conflict` is raised.
        """
        return self._run(self._update(table, key, change, ttl, tries))

    def patch(self, key: Key, patch: Patch, *, ttl: Optional[Duration] = None, new_ttl: Optional[Duration] = None,
              if_version: Optional[str] = None, returns: str = "new", table: Optional[str] = None) -> Optional[bytes]:
        """Changes the item atomically, and returns its new value; None if it has none.

        Raises `Refused` if the patch does not fit the value. An update is never repeated once it may have taken effect: it raises an
        `Error` whose `write_outcome` is "unknown".

        Args:
            patch: The operations of a JSON Patch, which may also be "incr", "init" and "absent". Text and bytes are sent as they are.
            ttl: Replaces the item's expiry. Default: that stays.
            new_ttl: Only for an item that this call makes. Default: the table's.
            if_version: As for `put`.
            returns: "old" returns the value before, and "none" nothing.
        """
        return self._run(self._apply(table, key, patch, ttl, new_ttl, if_version, returns))

    def incr(self, key: Key, by: int = 1, *, path: str = "", min: Optional[int] = None, max: Optional[int] = None,
             ttl: Optional[Duration] = None, new_ttl: Optional[Duration] = None, table: Optional[str] = None) -> int:
        """Adds to a number atomically, and returns the result. A missing number counts as 0.

        Args:
            path: A JSON Pointer to the number, such as "/stock". Default: the whole value.
            min: A result below this raises `Refused`, and changes nothing.
            max: So does a result above this. The other arguments are those of `patch`.
        """
        return self._run(self._incr(table, key, {"path": path, "value": by, **_some(min=min, max=max)}, ttl, new_ttl))

    def touch(self, key: Key, ttl: Duration, *, table: Optional[str] = None) -> bool:
        """Gives the item a new time to live, and keeps its value. False: there is no item."""
        return self._run(self._touch(table, key, ttl))

    def watch(self, key: Key, *, table: Optional[str] = None, timeout: Optional[Duration] = None) -> Iterator[Optional[Item]]:
        """The item, and then again whenever it has changed; None: there is none. Of quick changes the last one is seen.

        With `timeout`, the iteration ends after so long."""
        after: Optional[str] = None
        deadline = _deadline(timeout)
        while after is None or time.monotonic() < deadline:
            items, after = self._run(self._next(table, key, after, deadline))
            yield from items

    def batch(self, operations: Iterable[dict[str, Any]], consistency: Optional[str] = None,
              *, table: Optional[str] = None, idempotency_key: Optional[str] = None) -> list[Union[Item, Error]]:
        """Up to 1,000 of Put, Get and Delete. Each has a result: an item, or an error that is returned, not raised."""
        return self._run(self._batch(table, operations, consistency, idempotency_key))

    def items(self, prefix: Key = "", values: bool = False, *, start: Optional[Key] = None, end: Optional[Key] = None,
              reverse: bool = False, limit: Optional[int] = None, table: Optional[str] = None) -> Iterator[Item]:
        """The items whose keys begin with `prefix`. They have their values only with `values`.

        Within one key group they come in the order of their keys' bytes. Any other listing has no particular order, and raises
        `Error` with `start`, `end` or `reverse`.

        Args:
            start: Only this key and those above it, also with `reverse`.
            end: Only keys below this one.
            reverse: From the last key to the first.
            limit: At most so many items. Default: all.
        """
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        while listing.left != 0:
            yield from self._run(self._page(listing))

    def watch_items(self, prefix: Key = "", values: bool = False, *, start: Optional[Key] = None, end: Optional[Key] = None,
                    reverse: bool = False, limit: Optional[int] = None, table: Optional[str] = None,
                    timeout: Optional[Duration] = None) -> Iterator[list[Item]]:
        """What `items` finds, as a list, and then again whenever that has changed. Of quick changes the last one is seen.

        The list may have at most 1,000 items and 1 MiB. With `limit`, which needs a key group, the group may have any size.
        With `timeout`, the iteration ends after so long."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        deadline = _deadline(timeout)
        while (items := self._run(self._changed_page(listing, deadline))) is not None:
            yield items

    def page(self, prefix: Key = "", values: bool = False, *, start: Optional[Key] = None, end: Optional[Key] = None, reverse: bool = False,
             limit: int = 100, cursor: Optional[str] = None, table: Optional[str] = None) -> Page:
        """One page of what `items` finds, and the cursor of the next one. That holds for ever, also in other processes."""
        return self._run(self._one_page(_Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit), cursor))

    def delete_prefix(self, prefix: Key, *, table: Optional[str] = None) -> int:
        """Deletes the items whose keys begin with `prefix`, and returns their number. It is not atomic: a new item may stay."""
        return self._run(self._delete_prefix(table, prefix))

    def changes(self, cursor: Optional[str] = None, *, prefix: Key = "", follow: bool = True, table: Optional[str] = None) -> Iterator[Change]:
        """The last state of every key that changes, at least once. Once it has begun, it waits out any outage.

        Args:
            cursor: Of an earlier `Change`. Without it, or when the nodes' logs no longer reach back to it, the table is listed first.
            prefix: Only keys that begin with this.
            follow: With False, the iteration ends with a cursor when all changes so far have come.
        """
        feed = self._feed(table, prefix, cursor, follow)
        while not feed.has_ended:
            yield from self._run(feed.step())

    @contextlib.contextmanager
    def lock(self, key: Key, ttl: Duration = 30, *, wait: Optional[Duration] = None, table: Optional[str] = None) -> Iterator[Lock]:
        """Holds a lock for a `with` block. A thread renews it, and the end of the block raises `LockLost` if that has failed.

        Args:
            ttl: When this process dies, the lock is free again after so long.
            wait: After so long without the lock, `Locked` is raised. Default: no limit.
        """
        lock, ended = self._lock(table, key, ttl), threading.Event()

        def keep() -> None:
            while not ended.wait(lock._rest_s()) and lock.held:
                self._run(lock._renew())

        try:
            self._run(lock._acquire(_deadline(wait)))
            threading.Thread(target=keep, name="ringfort-lock", daemon=True).start()
            yield lock
            lock.check()
        finally:
            ended.set()
            self._run(lock._release())

    def create_table(self, name: str, **settings: Any) -> bool:
        """Makes a table, which needs the role admin. False: there is one already, and it stays as it is.

        The settings are those of a table file, such as `ttl="30m"` or `key_groups={"delimiter": "/"}`."""
        return self._run(self._create_table(name, settings))

    def drop_table(self, name: str) -> bool:
        """Drops a table with all its items, which needs the role admin. False: there is none."""
        return self._run(self._drop_table(name))
