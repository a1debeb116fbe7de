"""The client for asyncio and trio."""
from __future__ import annotations

import contextlib
import inspect
import math
import sys
import time
from collections.abc import AsyncIterator, Iterable
from typing import TYPE_CHECKING, Any

from ._asyncio import AsyncPool
from ._feed import Change
from ._http import Response
from ._job import Job
from ._lock import Lock
from ._messages import NO_RESPONSE, Error, Item, Key, Page, Pause, Request, Steps, T, Value, _some
from ._methods import Duration, MergePatch, Modify, Patch, _condition, _deadline, _json, _Listing, _Methods, _Pages, _pause_s, _Query

if TYPE_CHECKING:
    from ._trio import TrioPool


def _is_in_trio() -> bool:
    """True inside a trio task. This asks trio and not asyncio, because trio may also run as a guest of an asyncio loop."""
    try:
        return "trio.lowlevel" in sys.modules and sys.modules["trio.lowlevel"].current_task() is not None
    except (RuntimeError, AttributeError):  # no trio task is running, or another thread is still importing trio
        return False


class AsyncClient(_Methods):
    """The methods of `Client`, for asyncio and trio."""

    def _make_pool(self) -> None:
        self._asyncio_pool = AsyncPool(self._timeout, self._max_connections)
        self._trio_pool: TrioPool | None = None

    def _current_pool(self) -> AsyncPool | TrioPool:
        if not _is_in_trio():
            return self._asyncio_pool
        if self._trio_pool is None:
            from ._trio import TrioPool
            self._trio_pool = TrioPool(self._timeout, self._max_connections)
        return self._trio_pool

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections. Later calls fail."""
        self._closed = True
        self._asyncio_pool.close()
        if self._trio_pool is not None:
            self._trio_pool.close()
        await self._current_pool().sleep(0)  # asyncio closes the sockets in its next pass

    async def _send(self, request: Request, deadline: float) -> Response:
        pool = self._current_pool()
        with Job(self, request, deadline) as job:
            while job.is_queued():
                await pool.wait_for_turn(job, job.deadline)
            while not job.is_done and (call := job.start_call(pool, self._credentials.function and await self._ask_token(job))):
                try:
                    while (response := call.advance()) is None:
                        await pool.wait(call.open, call.due)
                finally:
                    call.close()
                job.end_call(call, response)
            return job.response

    async def _ask_token(self, job: Job) -> object:
        try:
            token = self._credentials.function and self._credentials.function()
            return await token if inspect.isawaitable(token) else token
        except Exception as error:
            raise job.token_error(error) from error

    async def _run(self, steps: Steps[T], deadline: float = math.inf) -> T:
        try:
            request = next(steps)
            while True:
                if isinstance(request, Pause):
                    await self._current_pool().sleep(_pause_s(request, deadline))
                    request = steps.send(NO_RESPONSE)
                    continue
                try:
                    response = await self._send(request, deadline)
                except Error as error:
                    request = steps.throw(error)
                else:
                    request = steps.send(response)
        except StopIteration as end:
            result: T = end.value
            return result

    async def put(self, key: Key, value: Value, ttl: Duration | None = None, context: str | None = None, if_version: str | None = None,
                  w: int | None = None, *, table: str | None = None, idempotency_key: str | None = None, if_exists: bool = False,
                  deadline: Duration | None = None) -> Item:
        """Stores a value, and returns the item with its new version. See `Client.put`."""
        return await self._run(self._put(table, key, value, ttl, context, _condition(if_version, if_exists), w, idempotency_key), _deadline(deadline))

    async def get(self, key: Key, consistency: str | None = None, *, table: str | None = None,
                  deadline: Duration | None = None) -> Item | None:
        """Returns the item, or None if there is none. See `Client.get`."""
        return await self._run(self._get(table, key, consistency), _deadline(deadline))

    async def put_json(self, key: Key, value: Any, ttl: Duration | None = None, context: str | None = None, if_version: str | None = None,
                       w: int | None = None, *, table: str | None = None, idempotency_key: str | None = None, if_exists: bool = False,
                       deadline: Duration | None = None) -> Item:
        """Stores the value as JSON. The arguments are those of `put`."""
        return await self.put(key, _json(value), ttl, context, if_version, w, table=table, idempotency_key=idempotency_key, if_exists=if_exists,
                              deadline=deadline)

    async def get_json(self, key: Key, consistency: str | None = None, *, default: Any = None, table: str | None = None,
                       deadline: Duration | None = None) -> Any:
        """Returns the value parsed as JSON, or `default` if there is no item. If you need the version too, use `get` and `Item.json`."""
        item = await self.get(key, consistency, table=table, deadline=deadline)
        return default if item is None else item.json()

    async def delete(self, key: Key, context: str | None = None, if_version: str | None = None, w: int | None = None, *,
                     table: str | None = None, idempotency_key: str | None = None, if_exists: bool = False,
                     deadline: Duration | None = None) -> None:
        """Deletes the item, if there is one. The other arguments are those of `put`."""
        await self._run(self._delete(table, key, context, _condition(if_version, if_exists), w, idempotency_key), _deadline(deadline))

    async def update(self, key: Key, change: Modify, ttl: Duration | None = None, *, table: str | None = None, tries: int = 100,
                     deadline: Duration | None = None) -> Item:
        """Stores change(value) with optimistic locking, and starts again if another client wrote first. See `Client.update`."""
        return await self._run(self._update(table, key, change, ttl, tries), _deadline(deadline))

    async def patch(self, key: Key, patch: Patch, *, ttl: Duration | None = None, new_ttl: Duration | None = None,
                    if_version: str | None = None, returns: str = "new", table: str | None = None, idempotency_key: str | None = None,
                    if_exists: bool = False, deadline: Duration | None = None) -> bytes | None:
        """Updates the item atomically, and returns its new value, or None if it has none. See `Client.patch`."""
        return await self._run(self._apply(table, key, patch, ttl, new_ttl, _condition(if_version, if_exists), idempotency_key, returns), _deadline(deadline))

    async def merge_patch(self, key: Key, document: MergePatch, *, ttl: Duration | None = None, new_ttl: Duration | None = None,
                          if_version: str | None = None, returns: str = "new", table: str | None = None, idempotency_key: str | None = None,
                          if_exists: bool = False, deadline: Duration | None = None) -> bytes | None:
        """Merges a document into the item's JSON value atomically, or creates the item. See `Client.merge_patch`."""
        steps = self._apply(table, key, document, ttl, new_ttl, _condition(if_version, if_exists), idempotency_key, returns, is_merge=True)
        return await self._run(steps, _deadline(deadline))

    async def incr(self, key: Key, by: int = 1, *, path: str = "", min: int | None = None, max: int | None = None,
                   ttl: Duration | None = None, new_ttl: Duration | None = None, table: str | None = None,
                   idempotency_key: str | None = None, deadline: Duration | None = None) -> int:
        """Adds to a number atomically, and returns the result. A missing number counts as 0. See `Client.incr`."""
        return await self._run(self._incr(table, key, {"path": path, "value": by, **_some(min=min, max=max)}, ttl, new_ttl, idempotency_key),
                               _deadline(deadline))

    async def touch(self, key: Key, ttl: Duration, *, table: str | None = None, deadline: Duration | None = None) -> bool:
        """Gives the item a new time to live, and keeps its value. Returns False if there is no item. See `Client.touch`."""
        return await self._run(self._touch(table, key, ttl), _deadline(deadline))

    async def watch(self, key: Key, *, table: str | None = None, timeout: Duration | None = None,
                    deadline: Duration | None = None) -> AsyncIterator[Item | None]:
        """Yields the item (None if it does not exist), and again whenever it changes. Of quick changes, only the last may be seen.

        With `timeout`, the iteration ends after that time."""
        after: str | None = None
        until, due = _deadline(timeout), _deadline(deadline)
        while after is None or time.monotonic() < until:
            items, after = await self._run(self._next(table, key, after, until), due)
            for item in items:
                yield item

    async def batch(self, operations: Iterable[dict[str, Any]], consistency: str | None = None, *, table: str | None = None,
                    idempotency_key: str | None = None, deadline: Duration | None = None) -> list[Item | Error]:
        """Performs up to 1,000 of Put, Get and Delete. Each has a result: an item, or an error that is returned, not raised."""
        return await self._run(self._batch(table, operations, consistency, idempotency_key), _deadline(deadline))

    async def items(self, prefix: Key = "", values: bool = False, *, start: Key | None = None, end: Key | None = None, reverse: bool = False,
                    limit: int | None = None, table: str | None = None,
                    consistency: str | None = None, deadline: Duration | None = None) -> AsyncIterator[Item]:
        """Yields the items whose keys begin with `prefix`. See `Client.items`."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit, consistency)
        async for item in self._walk(listing, _deadline(deadline)):
            yield item

    async def _walk(self, pages: _Pages, due: float) -> AsyncIterator[Item]:
        while pages.left != 0:
            for item in await self._run(self._page(pages), due):
                yield item

    async def watch_items(self, prefix: Key = "", values: bool = False, *, start: Key | None = None, end: Key | None = None,
                          reverse: bool = False, limit: int | None = None, table: str | None = None, timeout: Duration | None = None,
                          deadline: Duration | None = None) -> AsyncIterator[list[Item]]:
        """Yields the result of `items` as a list, and again whenever it changes. See `Client.watch_items`."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        until, due = _deadline(timeout), _deadline(deadline)
        while (items := await self._run(self._changed_page(listing, until), due)) is not None:
            yield items

    async def page(self, prefix: Key = "", values: bool = False, *, start: Key | None = None, end: Key | None = None, reverse: bool = False,
                   limit: int = 100, cursor: str | None = None, table: str | None = None,
                   consistency: str | None = None, deadline: Duration | None = None) -> Page:
        """Returns one page of the result of `items`, with the cursor of the next page. See `Client.page`."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit, consistency)
        return await self._run(self._one_page(listing, cursor), _deadline(deadline))

    async def query(self, index: str, where: Any = None, *, values: bool = False, reverse: bool = False, group: Key | None = None,
                    limit: int | None = None, table: str | None = None,
                    consistency: str | None = None, deadline: Duration | None = None) -> AsyncIterator[Item]:
        """Yields the items that match `where` in a secondary index. See `Client.query`."""
        query = _Query(self._table_or_default(table), index, where, values, reverse, group, limit, consistency)
        async for item in self._walk(query, _deadline(deadline)):
            yield item

    async def query_page(self, index: str, where: Any = None, *, values: bool = False, reverse: bool = False, group: Key | None = None,
                         limit: int = 100, cursor: str | None = None, table: str | None = None,
                         consistency: str | None = None, deadline: Duration | None = None) -> Page:
        """Returns one page of the result of `query`, with the cursor of the next page. See `Client.query_page`."""
        query = _Query(self._table_or_default(table), index, where, values, reverse, group, limit, consistency)
        return await self._run(self._one_page(query, cursor), _deadline(deadline))

    async def delete_prefix(self, prefix: Key, *, table: str | None = None, deadline: Duration | None = None) -> int:
        """Deletes the items whose keys begin with `prefix`, and returns their number. See `Client.delete_prefix`."""
        return await self._run(self._delete_prefix(table, prefix), _deadline(deadline))

    async def changes(self, cursor: str | None = None, *, prefix: Key = "", follow: bool = True, table: str | None = None,
                      deadline: Duration | None = None) -> AsyncIterator[Change]:
        """Follows the change feed: yields the latest state of every key that changes, at least once. See `Client.changes`."""
        feed, due = self._feed(table, prefix, cursor, follow), _deadline(deadline)
        while not feed.has_ended:
            for change in await self._run(feed.step(), due):
                yield change

    @contextlib.asynccontextmanager
    async def lock(self, key: Key, ttl: Duration = 30, *, wait: Duration | None = None, table: str | None = None,
                   deadline: Duration | None = None) -> AsyncIterator[Lock]:
        """Holds a lock for an `async with` block. A task renews it, so the block must not keep the event loop busy. See `Client.lock`."""
        lock, pool = self._lock(table, key, ttl), self._current_pool()

        async def keep() -> None:
            while lock.held:
                await pool.sleep(lock._rest_s())
                await self._run(lock._renew())

        try:
            await self._run(lock._acquire(_deadline(wait)), _deadline(deadline))
            stop_keeping = pool.spawn(keep)
            try:
                yield lock
            finally:
                stop_keeping()
            lock.check()
        finally:
            await pool.finish(self._run(lock._release(), _deadline(lock._release_s())))
        lock._check_release()

    async def create_table(self, name: str, *, deadline: Duration | None = None, **settings: Any) -> bool:
        """Creates a table. Returns False if it already exists. See `Client.create_table`."""
        return await self._run(self._create_table(name, settings), _deadline(deadline))

    async def drop_table(self, name: str, *, deadline: Duration | None = None) -> bool:
        """Drops a table with all its items. Returns False if it does not exist."""
        return await self._run(self._drop_table(name), _deadline(deadline))
