"""The client for threads."""
from __future__ import annotations

import contextlib
import inspect
import math
import threading
import time
from collections.abc import Iterable, Iterator
from typing import Any

from ._feed import Change
from ._http import Response
from ._job import Job
from ._lock import Lock
from ._messages import NO_RESPONSE, Error, Item, Key, Page, Pause, Request, Steps, T, Value, _some
from ._methods import Duration, MergePatch, Modify, Patch, _condition, _deadline, _json, _Listing, _Methods, _Pages, _pause_s, _Query
from ._sockets import Pool


class Client(_Methods):
    """A client that several threads may share. Keys and values are str or bytes, and values are returned as bytes.

    Each call accepts `table=`, and raises `Error` if all its attempts fail. Each also accepts `deadline=`, in seconds or as a timedelta, and raises
    `DeadlineExceeded` when that time has passed. For a method that iterates, the deadline covers the whole iteration."""

    def _make_pool(self) -> None:
        if inspect.iscoroutinefunction(self._credentials.function):
            raise TypeError("an async token function needs an AsyncClient")
        self._pool = Pool(self._timeout, self._max_connections)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections. Later calls fail."""
        self._closed = True
        self._pool.close()

    def _send(self, request: Request, deadline: float) -> Response:
        pool = self._pool
        with Job(self, request, deadline) as job:
            while job.is_queued():
                pool.wait_for_turn(job, job.deadline)
            while not job.is_done and (call := job.start_call(pool, self._credentials.function and self._ask_token(job))):
                try:
                    while (response := call.advance()) is None:
                        pool.wait(call.open, call.due)
                finally:
                    call.close()
                job.end_call(call, response)
            return job.response

    def _ask_token(self, job: Job) -> object:
        try:
            return self._credentials.function and self._credentials.function()
        except Exception as error:
            raise job.token_error(error) from error

    def _run(self, steps: Steps[T], deadline: float = math.inf) -> T:
        try:
            request = next(steps)
            while True:
                if isinstance(request, Pause):
                    time.sleep(_pause_s(request, deadline))
                    request = steps.send(NO_RESPONSE)
                    continue
                try:
                    response = self._send(request, deadline)
                except Error as error:
                    request = steps.throw(error)
                else:
                    request = steps.send(response)
        except StopIteration as end:
            result: T = end.value
            return result

    def put(self, key: Key, value: Value, ttl: Duration | None = None, context: str | None = None, if_version: str | None = None,
            w: int | None = None, *, table: str | None = None, idempotency_key: str | None = None, if_exists: bool = False,
            deadline: Duration | None = None) -> Item:
        """Stores a value, and returns the item with its new version.

        Where a plugin merges writes, as for a counter, the item's value is empty: `get` reads it.

        Args:
            ttl: How long the item lives, in seconds or as a timedelta. Default: the table's.
            context: In a table with siblings, the context of the item whose values this write replaces.
            if_version: Compare-and-set: write only if the item has this version, or with "" only if it does not exist. Otherwise `Conflict` is raised.
            w: How many replicas must acknowledge. Default: the table's write quorum.
            idempotency_key: All calls with this key count as one write, even across processes, within `limits.idempotency_window`.
            if_exists: Write only if the item exists, in any version. Otherwise `Conflict` is raised.
        """
        return self._run(self._put(table, key, value, ttl, context, _condition(if_version, if_exists), w, idempotency_key), _deadline(deadline))

    def get(self, key: Key, consistency: str | None = None, *, table: str | None = None,
            deadline: Duration | None = None) -> Item | None:
        """Returns the item, or None if there is none.

        Args:
            consistency: "strong" sees every acknowledged write, and "eventual" asks one replica. Default: the table's.
        """
        return self._run(self._get(table, key, consistency), _deadline(deadline))

    def put_json(self, key: Key, value: Any, ttl: Duration | None = None, context: str | None = None, if_version: str | None = None,
                 w: int | None = None, *, table: str | None = None, idempotency_key: str | None = None, if_exists: bool = False,
                 deadline: Duration | None = None) -> Item:
        """Stores the value as JSON. The arguments are those of `put`."""
        return self.put(key, _json(value), ttl, context, if_version, w, table=table, idempotency_key=idempotency_key, if_exists=if_exists,
                        deadline=deadline)

    def get_json(self, key: Key, consistency: str | None = None, *, default: Any = None, table: str | None = None,
                 deadline: Duration | None = None) -> Any:
        """Returns the value parsed as JSON, or `default` if there is no item. If you need the version too, use `get` and `Item.json`."""
        item = self.get(key, consistency, table=table, deadline=deadline)
        return default if item is None else item.json()

    def delete(self, key: Key, context: str | None = None, if_version: str | None = None, w: int | None = None, *,
               table: str | None = None, idempotency_key: str | None = None, if_exists: bool = False,
               deadline: Duration | None = None) -> None:
        """Deletes the item, if there is one. The other arguments are those of `put`."""
        self._run(self._delete(table, key, context, _condition(if_version, if_exists), w, idempotency_key), _deadline(deadline))

    def update(self, key: Key, change: Modify, ttl: Duration | None = None, *, table: str | None = None, tries: int = 100,
               deadline: Duration | None = None) -> Item:
        """Stores change(value) with optimistic locking, and starts again if another client wrote first.

        Args:
            change: Gets the present value, or None if there is no item. It may be called several times.
            ttl: Default: the table's, and not the old item's remaining time.
            tries: The maximum number of attempts, with random pauses between them, before `Conflict` is raised.
        """
        return self._run(self._update(table, key, change, ttl, tries), _deadline(deadline))

    def patch(self, key: Key, patch: Patch, *, ttl: Duration | None = None, new_ttl: Duration | None = None, if_version: str | None = None,
              returns: str = "new", table: str | None = None, idempotency_key: str | None = None, if_exists: bool = False,
              deadline: Duration | None = None) -> bytes | None:
        """Updates the item atomically, and returns its new value, or None if it has none.

        Raises `Refused` if the patch cannot be applied to the value. Retries never apply it twice.

        Args:
            patch: The operations of a JSON Patch, which may also be "incr", "init" and "absent". Text and bytes are sent as they are.
            ttl: Replaces the item's expiry. Default: the expiry is unchanged.
            new_ttl: Applies only if this call creates the item. Default: the table's.
            if_version: As for `put`, and so are `if_exists` and `idempotency_key`.
            returns: "old" returns the value before, "none" nothing, and "number" the result of an "incr" that ends the patch.
        """
        return self._run(self._apply(table, key, patch, ttl, new_ttl, _condition(if_version, if_exists), idempotency_key, returns), _deadline(deadline))

    def merge_patch(self, key: Key, document: MergePatch, *, ttl: Duration | None = None, new_ttl: Duration | None = None,
                    if_version: str | None = None, returns: str = "new", table: str | None = None, idempotency_key: str | None = None,
                    if_exists: bool = False, deadline: Duration | None = None) -> bytes | None:
        """Merges a document into the item's JSON value atomically (RFC 7396), or creates the item. A member that is None is removed.

        Text and bytes are sent as they are. The result and the other arguments are those of `patch`."""
        steps = self._apply(table, key, document, ttl, new_ttl, _condition(if_version, if_exists), idempotency_key, returns, is_merge=True)
        return self._run(steps, _deadline(deadline))

    def incr(self, key: Key, by: int = 1, *, path: str = "", min: int | None = None, max: int | None = None, ttl: Duration | None = None,
             new_ttl: Duration | None = None, table: str | None = None, idempotency_key: str | None = None,
             deadline: Duration | None = None) -> int:
        """Adds to a number atomically, and returns the result. A missing number counts as 0.

        Args:
            path: A JSON Pointer to the number, such as "/stock". Default: the whole value.
            min: A result below this raises `Refused`, and changes nothing.
            max: So does a result above this. The other arguments are those of `patch`.
        """
        return self._run(self._incr(table, key, {"path": path, "value": by, **_some(min=min, max=max)}, ttl, new_ttl, idempotency_key), _deadline(deadline))

    def touch(self, key: Key, ttl: Duration, *, table: str | None = None, deadline: Duration | None = None) -> bool:
        """Gives the item a new time to live, and keeps its value. Returns False if there is no item."""
        return self._run(self._touch(table, key, ttl), _deadline(deadline))

    def watch(self, key: Key, *, table: str | None = None, timeout: Duration | None = None,
              deadline: Duration | None = None) -> Iterator[Item | None]:
        """Yields the item (None if it does not exist), and again whenever it changes. Of quick changes, only the last may be seen.

        With `timeout`, the iteration ends after that time."""
        after: str | None = None
        until, due = _deadline(timeout), _deadline(deadline)
        while after is None or time.monotonic() < until:
            items, after = self._run(self._next(table, key, after, until), due)
            yield from items

    def batch(self, operations: Iterable[dict[str, Any]], consistency: str | None = None, *, table: str | None = None,
              idempotency_key: str | None = None, deadline: Duration | None = None) -> list[Item | Error]:
        """Performs up to 1,000 of Put, Get and Delete. Each has a result: an item, or an error that is returned, not raised."""
        return self._run(self._batch(table, operations, consistency, idempotency_key), _deadline(deadline))

    def items(self, prefix: Key = "", values: bool = False, *, start: Key | None = None, end: Key | None = None, reverse: bool = False,
              limit: int | None = None, table: str | None = None,
              consistency: str | None = None, deadline: Duration | None = None) -> Iterator[Item]:
        """Yields the items whose keys begin with `prefix`. Their values are included only with `values`.

        Within one key group they come in the order of their keys' bytes. Any other listing has no particular order, and raises
        `Error` with `start`, `end` or `reverse`.

        Args:
            start: The inclusive lower bound of the keys, also with `reverse`.
            end: The exclusive upper bound of the keys.
            reverse: From the last key to the first.
            limit: The maximum number of items. Default: all.
            consistency: "eventual" needs one replica of each key, which may have missed writes. Default: "strong".
        """
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit, consistency)
        yield from self._walk(listing, _deadline(deadline))

    def _walk(self, pages: _Pages, due: float) -> Iterator[Item]:
        while pages.left != 0:
            yield from self._run(self._page(pages), due)

    def watch_items(self, prefix: Key = "", values: bool = False, *, start: Key | None = None, end: Key | None = None, reverse: bool = False,
                    limit: int | None = None, table: str | None = None, timeout: Duration | None = None,
                    deadline: Duration | None = None) -> Iterator[list[Item]]:
        """Yields the result of `items` as a list, and again whenever it changes. Of quick changes, only the last may be seen.

        The list may have at most 1,000 items and 1 MiB. With `limit`, which needs a key group, the group may have any size.
        With `timeout`, the iteration ends after that time."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        until, due = _deadline(timeout), _deadline(deadline)
        while (items := self._run(self._changed_page(listing, until), due)) is not None:
            yield items

    def page(self, prefix: Key = "", values: bool = False, *, start: Key | None = None, end: Key | None = None, reverse: bool = False,
             limit: int = 100, cursor: str | None = None, table: str | None = None,
             consistency: str | None = None, deadline: Duration | None = None) -> Page:
        """Returns one page of the result of `items`, with the cursor of the next page. A cursor never expires, and works in other processes too."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit, consistency)
        return self._run(self._one_page(listing, cursor), _deadline(deadline))

    def query(self, index: str, where: Any = None, *, values: bool = False, reverse: bool = False, group: Key | None = None,
              limit: int | None = None, table: str | None = None,
              consistency: str | None = None, deadline: Duration | None = None) -> Iterator[Item]:
        """Yields the items that match `where` in a secondary index, sorted by the indexed fields. Their values are included only with `values`.

        Args:
            where: The conditions, such as {"/status": "open", "/placed": {"gte": "2027-01"}}. Default: all items in the index.
            reverse: In descending order.
            group: The key group to query, for an index with `scope: group`.
            limit: The maximum number of items. Default: all. Set it if you need only the first few, because each item of a page costs a read.
            consistency: "eventual" needs one replica of each key, which may have missed writes. Default: "strong".
        """
        query = _Query(self._table_or_default(table), index, where, values, reverse, group, limit, consistency)
        yield from self._walk(query, _deadline(deadline))

    def query_page(self, index: str, where: Any = None, *, values: bool = False, reverse: bool = False, group: Key | None = None,
                   limit: int = 100, cursor: str | None = None, table: str | None = None,
                   consistency: str | None = None, deadline: Duration | None = None) -> Page:
        """Returns one page of the result of `query`, with the cursor of the next page. A cursor needs the same `where`, `group` and `reverse`."""
        query = _Query(self._table_or_default(table), index, where, values, reverse, group, limit, consistency)
        return self._run(self._one_page(query, cursor), _deadline(deadline))

    def delete_prefix(self, prefix: Key, *, table: str | None = None, deadline: Duration | None = None) -> int:
        """Deletes the items whose keys begin with `prefix`, and returns their number. It is not atomic: a new item may stay."""
        return self._run(self._delete_prefix(table, prefix), _deadline(deadline))

    def changes(self, cursor: str | None = None, *, prefix: Key = "", follow: bool = True, table: str | None = None,
                deadline: Duration | None = None) -> Iterator[Change]:
        """Follows the change feed: yields the latest state of every key that changes, at least once.

        Once started, it waits out any outage, and logs the reason to the logger "ringfort".

        Args:
            cursor: Resume after an earlier `Change`. Without it, or if the nodes' logs no longer reach back to it, the table is listed first.
            prefix: Only keys that begin with this.
            follow: With False, the iteration ends with a cursor as soon as it has caught up, or with an error during an outage.
        """
        feed, due = self._feed(table, prefix, cursor, follow), _deadline(deadline)
        while not feed.has_ended:
            yield from self._run(feed.step(), due)

    @contextlib.contextmanager
    def lock(self, key: Key, ttl: Duration = 30, *, wait: Duration | None = None, table: str | None = None,
             deadline: Duration | None = None) -> Iterator[Lock]:
        """Holds a lock for a `with` block. A thread renews it, and the end of the block raises `LockLost` if that has failed.

        Raises `Error` with the code RF-NOT-A-LOCK if the key has an ordinary item. If a node rejects the release, the end of the block raises that error.

        Args:
            ttl: If this process dies, the lock is free again after this time, or after the table's `max_ttl`.
            wait: How long to wait for the lock before `Locked` is raised. Default: no limit.
            deadline: Limits taking the lock, and not the block.
        """
        lock, ended = self._lock(table, key, ttl), threading.Event()

        def keep() -> None:
            while not ended.wait(lock._rest_s()) and lock.held:
                self._run(lock._renew())

        try:
            self._run(lock._acquire(_deadline(wait)), _deadline(deadline))
            threading.Thread(target=keep, name="ringfort-lock", daemon=True).start()
            yield lock
            lock.check()
        finally:
            ended.set()
            self._run(lock._release(), _deadline(lock._release_s()))
        lock._check_release()

    def create_table(self, name: str, *, deadline: Duration | None = None, **settings: Any) -> bool:
        """Creates a table, which needs the role admin. Returns False, and changes nothing, if the table already exists.

        The settings are those of a table definition, such as `ttl="30m"` or `key_groups={"delimiter": "/"}`."""
        return self._run(self._create_table(name, settings), _deadline(deadline))

    def drop_table(self, name: str, *, deadline: Duration | None = None) -> bool:
        """Drops a table with all its items, which needs the role admin. Returns False if the table does not exist."""
        return self._run(self._drop_table(name), _deadline(deadline))
