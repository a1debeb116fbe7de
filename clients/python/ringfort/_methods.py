"""The methods of both clients, written once as generators: each yields requests and gets their responses. `Client` and `AsyncClient`
differ only in how they carry them out."""
from __future__ import annotations

import dataclasses
import datetime
import functools
import json
import math
import random
import time
import urllib.parse
import uuid
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any

from ._access import url_list
from ._credentials import Credentials, Path, TokenFunction
from ._feed import Feed
from ._http import Response, encode
from ._lock import Lock
from ._messages import Conflict, DeadlineExceeded, Error, Item, Key, Page, Pause, Request, Steps, Value, _base64, _bytes, _checked, _error, _item, _key, _some
from ._nodes import Nodes
from ._queue import Queue
from ._routes import Routes
from ._stamps import Stamps, may_fall_back, may_stamp

if TYPE_CHECKING:
    from ._tracing import Trace

Duration = float | datetime.timedelta  # a number means seconds
Patch = Sequence[dict[str, Any]] | Value
MergePatch = dict[str, Any] | Value
Modify = Callable[[bytes | None], Value]

PAGE_MAX = 1000  # most items in one page
WAIT_S = 30  # long-poll time of `watch`
TIMEOUT_MAX_S = 2e6  # the largest timeout that sockets accept
GRACE_S = 2  # extra time for the response to the last request of a watch
UPDATE_PAUSE_S = (0.004, 0.25)  # the initial and maximum backoff between attempts of `update`
BATCH_SHORT = 16  # a batch of up to this size takes about as long as one operation
DELETES_MAX = 250  # deletes in one batch of `delete_prefix`


def _seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, datetime.timedelta) else duration


def _ttl(ttl: Duration | None) -> float | None:
    """Rounds a TTL up to the whole seconds that nodes use, so that an item lives at least as long as requested."""
    if isinstance(ttl, float) and not math.isfinite(ttl):
        raise ValueError(f"ttl is a number of seconds, not {ttl}")
    return math.ceil(_seconds(ttl)) if isinstance(ttl, (float, datetime.timedelta)) else ttl


def _condition(version: str | None, exists: bool = False) -> dict[str, str]:
    if exists and version is not None:
        raise ValueError("give if_version or if_exists, not both")
    if exists:
        return {"If-Match": "*"}
    if version is not None and not isinstance(version, str):
        raise TypeError(f'if_version is a version, or "" for an item that must not exist, not {type(version).__name__}')
    return {} if version is None else {"If-Match": f'"{version}"'} if version else {"If-None-Match": "*"}


def _idempotency(wanted: bool, own: str | None, *writes: dict[str, Any]) -> dict[str, str]:
    """Returns the Idempotency-Key header, which makes retries one write. It needs a majority of the replicas, so writes with their own `w` get none."""
    if own is not None:
        return {"Idempotency-Key": str(own)}
    return {} if not wanted or any("w" in write for write in writes) else {"Idempotency-Key": uuid.uuid4().hex}


def _deadline(timeout: Duration | None) -> float:
    if timeout is not None and math.isnan(_seconds(timeout)):
        raise ValueError("a deadline or timeout is a number of seconds, not nan")
    return math.inf if timeout is None else time.monotonic() + _seconds(timeout)


def _pause_s(pause: Pause, deadline: float) -> float:
    return max(0, min(pause.seconds, deadline - time.monotonic()))


def _json(value: Any) -> bytes:
    """Encodes a value as JSON in UTF-8. An unpaired surrogate is written as an escape."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode(errors="backslashreplace")


def _wait_s(deadline: float) -> float:
    """Returns the long-poll time for the next request of a watch."""
    return max(0.001, min(WAIT_S, deadline - time.monotonic()))


def _table_path(name: str) -> str:
    return f"/admin/v1/tables/{urllib.parse.quote(name, safe='')}"


class _Pages:
    """The pagination state of a listing or an index query."""

    lowest = b""  # a key in the key group that the pages come from, if there is one

    def __init__(self, table: str, limit: int | None, params: dict[str, Any]) -> None:
        if limit is not None and (not isinstance(limit, int) or limit < 0):
            raise ValueError("limit is a whole number of items, or None for all")
        self.table, self.left, self.params = table, limit, params
        self.path = f"/api/v1/tables/{urllib.parse.quote(table, safe='')}"

    def request(self, params: dict[str, Any]) -> Request:
        raise NotImplementedError

    def items_of(self, page: dict[str, Any]) -> list[Item]:
        return [_item(one) for one in page["items"]]


class _Listing(_Pages):
    """A table scan or a range query."""

    def __init__(self, table: str, prefix: Key | None, values: bool, start: Key | None, end: Key | None, reverse: bool,
                 limit: int | None, consistency: str | None = None) -> None:
        keys = {name: _bytes(key) for name, key in _some(prefix=prefix, start=start, end=end).items()}
        super().__init__(table, limit, {**keys, "values": str(bool(values)).lower(), **_some(reverse="true" if reverse else None, consistency=consistency)})
        self.needs_order = start is not None or end is not None or reverse
        self.lowest = max(keys.get("prefix", b""), keys.get("start", b""))

    def request(self, params: dict[str, Any]) -> Request:
        return Request("GET", f"{self.path}/items", {**self.params, **params}, is_long=True)

    def items_of(self, page: dict[str, Any]) -> list[Item]:
        if self.needs_order and not page.get("ordered"):
            raise Error(400, {"code": "RF-BAD-QUERY", "detail": "the listing is not in order: that needs a table with key_groups, "
                                                                "and keys of one group"})
        return super().items_of(page)


class _Query(_Pages):
    """A query of a secondary index."""

    def __init__(self, table: str, index: str, where: Any, values: bool, reverse: bool, group: Key | None, limit: int | None,
                 consistency: str | None) -> None:
        super().__init__(table, limit, _some(where=where, values=bool(values), reverse=bool(reverse), consistency=consistency))
        self.index = index
        if group is not None:
            self.params.update({"group": group} if isinstance(group, str) else {"group_b64": _base64(group)})
            self.lowest = _bytes(group)

    def request(self, params: dict[str, Any]) -> Request:
        path = f"{self.path}/indexes/{urllib.parse.quote(self.index, safe='')}/query"
        return Request("POST", path, json=_json({**self.params, **params}), is_long=True, is_read_only=True)


class _Methods:
    """The shared base of `Client` and `AsyncClient`."""

    @staticmethod
    def Put(key: Key, value: Value, ttl: Duration | None = None, context: str | None = None, w: int | None = None, *,
            table: str | None = None) -> dict[str, Any]:
        """A write for `batch`, with the arguments of `put`."""
        return {"op": "put", **_key(key), "value": _base64(value), **_some(ttl=_ttl(ttl), context=context, w=w, table=table)}

    @staticmethod
    def Get(key: Key, *, table: str | None = None) -> dict[str, Any]:
        """A read for `batch`."""
        return {"op": "get", **_key(key), **_some(table=table)}

    @staticmethod
    def Delete(key: Key, context: str | None = None, w: int | None = None, *, table: str | None = None) -> dict[str, Any]:
        """A delete for `batch`, with the arguments of `delete`."""
        return {"op": "delete", **_key(key), **_some(context=context, w=w, table=table)}

    def __init__(self, urls: str | Sequence[str] | None = None, token: str | TokenFunction | None = None, ca: Path | None = None,
                 table: str = "default", tries: int = 5, timeout: Duration = 10, route: bool = False, *,
                 token_file: Path | None = None, client_cert: Path | None = None, client_key: Path | None = None,
                 idempotency_keys: bool = True, stamps: bool = True, traceparent: str | Callable[[], str | None] | None = None,
                 hedging: bool = True, max_connections: int = 64, tracer: Any = None) -> None:
        """Prepares a client. It connects with its first request.

        Args:
            urls: Nodes of the cluster, as a list or separated by commas. Default: $RINGFORT_URL and $RINGFORT_URLS, or https://127.0.0.1:7443.
                Each address of a DNS name counts as a node.
            token: The bearer token. Default: $RINGFORT_TOKEN, unless another credential is given; "" sends none.
                It may be a function, which is called for each request and so should cache its result. For `AsyncClient` it may be async.
            ca: File with the cluster's CA certificate. Default: $RINGFORT_CA, or the system's CAs.
            table: The default table, for calls that name none.
            tries: The maximum number of attempts of a request.
            timeout: Limits each attempt. The `deadline` of a call limits all of them together.
            route: Also send requests to replicas that are not among `urls`, at the addresses that the cluster advertises. By default, the client
                prefers a replica of the key only among `urls`.
            token_file: A file with the token, instead of `token`. Like the certificate files, it is read again when it changes.
            client_cert: File with a client certificate that grants a role. Default: $RINGFORT_CLIENT_CERT, unless another credential is given.
            client_key: File with its private key, unless that is in the same file. Default: $RINGFORT_CLIENT_KEY.
            idempotency_keys: With False, a write that may have been applied raises `Error` instead of being retried.
            stamps: With False, writes get no client timestamp, and the replicas agree on each by its idempotency key alone. That costs twice
                as much, but a write to a busy item then learns its outcome even if a replica fails during it.
            traceparent: The header of W3C Trace Context, or a function that returns it for the present call. Nodes put its trace id
                into their errors and logs.
            hedging: With False, a call waits for a slow node until the `timeout`, instead of sending a hedged request to a second one.
            max_connections: The maximum number of requests in flight. Others wait in order, until their `deadline`. Watches, change feeds and
                the renewals and releases of locks do not count.
            tracer: An OpenTelemetry `Tracer`, which gets a span for each request and each attempt.
        """
        if not isinstance(tries, int) or tries < 1:
            raise ValueError("tries is a whole number from 1 on")
        if not isinstance(_seconds(timeout), (int, float)) or not _seconds(timeout) > 0:
            raise ValueError("timeout is a number of seconds above 0, or a timedelta")
        if not isinstance(max_connections, int) or max_connections < 1:
            raise ValueError("max_connections is a whole number from 1 on")
        self._nodes, self._queue, self._max_connections = Nodes(), Queue(max_connections), max_connections
        self._routes = Routes(url_list(urls), route, self._nodes)
        self._table, self._tries, self._timeout = table, tries, min(_seconds(timeout), TIMEOUT_MAX_S)
        self._keyed, self._stamped, self._stamps = idempotency_keys, stamps, Stamps()
        self._traceparent = traceparent
        self._hedging, self._closed = hedging, False
        self._credentials = Credentials(token, token_file, ca, client_cert, client_key)
        self._start_trace: Callable[[Request], Trace] | None = None
        if tracer is not None:
            from . import _tracing
            self._start_trace = functools.partial(_tracing.Trace, tracer)
        self._make_pool()

    def _make_pool(self) -> None:
        raise NotImplementedError

    # ---- Requests

    def _encode(self, url: str, request: Request, token: str, traceparent: str = "") -> bytes:
        traceparent = (self._traceparent() if callable(self._traceparent) else self._traceparent) or traceparent
        headers = {"Authorization": f"Bearer {token}", **request.headers} if token else {**request.headers}
        if traceparent:
            headers["traceparent"] = traceparent
        return encode(url, request.method, request.path, request.params, request.json, headers)

    def _table_or_default(self, table: str | None) -> str:
        return self._table if table is None else table

    def _of_tables(self, tables: list[str], request: Request) -> Steps[Response]:
        """Sends a request about items. Its response provides the time for the next client timestamp."""
        yield from self._routes.prepare(request, tables)
        response = yield request
        offered = response.header("Ringfort-Time")
        if offered or response.status_code < 300 or str(response.body.get("code")).startswith("RF-STAMP-"):
            self._stamps.note(tables, offered, response.took_s)
        self._routes.check(request, response)
        return response

    def _of_key(self, table: str, key: Key, request: Request) -> Steps[Response]:
        request.key = key
        return self._of_tables([table], request)

    def _agree(self, table: str, key: Key, request: Request, keyed: dict[str, str]) -> Steps[Response]:
        """Sends an update or a conditional write. With an idempotency key, its attempts may overlap."""
        if keyed:
            request = dataclasses.replace(request, headers={**request.headers, **keyed}, goes_alone=False)
        return self._of_key(table, key, request)

    def _until(self, deadline: float, steps: Steps[Response]) -> Steps[Response]:
        """Runs the steps of a watch, which ends without an error when its time is over, even if its node hangs."""
        try:
            return (yield from steps)
        except DeadlineExceeded:
            if time.monotonic() < deadline:
                raise
            return Response(304, {}, b"")

    # ---- Methods

    def _write(self, method: str, table: str | None, key: Key, body: dict[str, Any], condition: dict[str, str],
               own_key: str | None) -> Steps[dict[str, Any]]:
        table, keyed = self._table_or_default(table), _idempotency(self._keyed, own_key, body)
        request = Request(method, "/api/v1/item", json={**_key(key), **body, "table": table}, headers=condition or keyed)
        if condition:
            return _checked((yield from self._agree(table, key, request, keyed)))
        request.may_stamp = bool(keyed) and own_key is None
        response = yield from self._of_key(table, key, request)
        if may_fall_back(response.body, response.in_doubt):
            response = yield from self._of_key(table, key, dataclasses.replace(request, may_stamp=False))
        return _checked(response)

    def _put(self, table: str | None, key: Key, value: Value, ttl: Duration | None, context: str | None, condition: dict[str, str],
             w: int | None = None, own_key: str | None = None) -> Steps[Item]:
        body = {"value": _base64(value), **_some(ttl=_ttl(ttl), context=context, w=w)}
        written = yield from self._write("POST", table, key, body, condition, own_key)
        return dataclasses.replace(_item(written, key), value=b"" if written.get("merged") else _bytes(value))

    def _delete(self, table: str | None, key: Key, context: str | None, condition: dict[str, str], w: int | None,
                own_key: str | None) -> Steps[None]:
        yield from self._write("DELETE", table, key, _some(context=context, w=w), condition, own_key)

    def _get(self, table: str | None, key: Key, consistency: str | None, prepares_write: bool = False) -> Steps[Item | None]:
        table = self._table_or_default(table)
        params = {**_key(key), "table": table}
        if consistency is not None:
            params["consistency"] = consistency
        response = yield from self._of_tables([table], Request("GET", "/api/v1/item", params, key=key, prepares_write=prepares_write))
        if response.status_code == 404 and response.body.get("code") == "RF-ITEM-NOT-FOUND":
            return None
        return _item(_checked(response), key)

    def _update(self, table: str | None, key: Key, change: Modify, ttl: Duration | None, tries: int) -> Steps[Item]:
        if not isinstance(tries, int) or tries < 1:
            raise ValueError("tries is a whole number from 1 on")
        bound, most = UPDATE_PAUSE_S
        while True:
            old = yield from self._get(table, key, "strong", prepares_write=True)
            value = change(old.value if old else None)
            try:
                return (yield from self._put(table, key, value, ttl, None, _condition(old.version if old else "")))
            except Conflict:
                tries -= 1
                if tries == 0:
                    raise
            yield Pause(random.uniform(0, bound))
            bound = min(2 * bound, most)

    def _patch(self, table: str | None, key: Key, body: bytes, condition: dict[str, str], own_key: str | None,
               is_merge: bool = False, **params: Any) -> Steps[bytes | None]:
        headers = {**condition, "Content-Type": "application/merge-patch+json"} if is_merge else condition
        table = self._table_or_default(table)
        request = Request("PATCH", "/api/v1/item", {**_key(key), "table": table, **_some(**params)}, body, headers,
                          is_repeatable=not body and not condition, goes_alone=True)
        response = yield from self._agree(table, key, request, _idempotency(self._keyed, own_key))
        _checked(response)
        return None if response.status_code == 204 else response.content

    def _apply(self, table: str | None, key: Key, patch: Patch | MergePatch, ttl: Duration | None, new_ttl: Duration | None,
               condition: dict[str, str], own_key: str | None, returns: str | None = None, is_merge: bool = False) -> Steps[bytes | None]:
        body = _bytes(patch) if isinstance(patch, (str, bytes, bytearray, memoryview)) else json.dumps(patch, allow_nan=False).encode()
        if not body:
            raise ValueError("the patch is empty; touch() changes only the expiry")
        return (yield from self._patch(table, key, body, condition, own_key, is_merge, ttl=_ttl(ttl), new_ttl=_ttl(new_ttl), **{"return": returns}))

    def _incr(self, table: str | None, key: Key, operation: dict[str, Any], ttl: Duration | None,
              new_ttl: Duration | None, own_key: str | None) -> Steps[int]:
        value = yield from self._apply(table, key, [{"op": "incr", **operation}], ttl, new_ttl, {}, own_key, "number")
        return int(json.loads(value or b""))

    def _touch(self, table: str | None, key: Key, ttl: Duration) -> Steps[bool]:
        try:
            yield from self._patch(table, key, b"", {}, None, ttl=_ttl(ttl))
        except Error as error:
            if error.code != "RF-ITEM-NOT-FOUND":
                raise
            return False
        return True

    def _next(self, table: str | None, key: Key, after: str | None, deadline: float) -> Steps[tuple[list[Item | None], str | None]]:
        """Long-polls for a version other than `after`. Returns a list with the item or None (empty if nothing has changed), and the version."""
        table = self._table_or_default(table)
        wait_s = _wait_s(deadline)
        params = {**_key(key), "table": table, "wait": f"{math.ceil(wait_s * 1000)}ms", **_some(after=after)}
        request = Request("GET", "/api/v1/item", params, wait_s=wait_s, is_long=after is not None, deadline=deadline + GRACE_S if after else math.inf)
        response = yield from self._until(request.deadline, self._of_key(table, key, request))
        if response.status_code == 304:
            return [], after
        if response.status_code == 404 and response.body.get("code") == "RF-ITEM-NOT-FOUND":
            return [None], "none"
        return [_item(_checked(response), key)], response.header("ETag")

    def _batch(self, table: str | None, operations: Iterable[dict[str, Any]], consistency: str | None,
               own_key: str | None) -> Steps[list[Item | Error]]:
        table, listed = self._table_or_default(table), list(operations)
        if not listed:
            return []
        keyed = _idempotency(self._keyed, own_key, *listed)
        request = Request("POST", "/api/v1/batch", json={"operations": listed, "table": table, **_some(consistency=consistency)},
                          headers=keyed, may_stamp=bool(keyed) and own_key is None and may_stamp(listed, table), is_long=len(listed) > BATCH_SHORT)
        response = yield from self._of_tables(list({str(one.get("table") or table) for one in listed}), request)
        results: list[Item | Error]
        results = [_item({**operation, **one["body"]}) if one["status"] < 400 else _error(response, one["status"], one["body"])
                   for operation, one in zip(listed, _checked(response)["results"], strict=False)]
        # The second batch moves operations to other positions, which makes them different writes. That is safe only because they took no effect.
        passed = [i for i, one in enumerate(results) if isinstance(one, Error) and may_fall_back(one.problem, response.in_doubt)]
        if passed and request.may_stamp:
            try:
                again = yield from self._batch(table, [listed[i] for i in passed], None, keyed["Idempotency-Key"])
            except Error as error:  # one failure does not affect the other results
                again = [error] * len(passed)
            for i, one in zip(passed, again, strict=False):
                results[i] = one
        return results

    def _list(self, listing: _Pages, params: dict[str, Any], wait_s: float = 0, deadline: float = math.inf) -> Steps[Response]:
        request = listing.request(params)
        request.wait_s, request.deadline = wait_s, deadline
        if not listing.lowest:
            yield from self._routes.prepare(request, [listing.table])
            return (yield request)
        return (yield from self._of_key(listing.table, listing.lowest, request))

    def _page(self, listing: _Pages) -> Steps[list[Item]]:
        page = _checked((yield from self._list(listing, {"limit": min(listing.left or PAGE_MAX, PAGE_MAX)})))
        listing.params["cursor"] = page.get("cursor")
        if "cursor" not in page:
            listing.left = 0
        elif listing.left is not None:
            listing.left -= len(page["items"])
        return listing.items_of(page)

    def _one_page(self, listing: _Pages, cursor: str | None) -> Steps[Page]:
        if not listing.left:
            raise ValueError(f"limit is a whole number from 1 to {PAGE_MAX}")
        listing.params.update(_some(cursor=cursor or None))
        items = yield from self._page(listing)
        return Page(items, listing.params["cursor"])

    def _changed_page(self, listing: _Listing, deadline: float) -> Steps[list[Item] | None]:
        """Waits until the listing differs from what the last call returned. Returns None if the time runs out."""
        listing.needs_order = listing.needs_order or listing.left is not None
        while "after" not in listing.params or time.monotonic() < deadline:
            wait_s, end = _wait_s(deadline), deadline + GRACE_S if "after" in listing.params else math.inf
            response = yield from self._until(end, self._list(listing, _some(wait=f"{math.ceil(wait_s * 1000)}ms", limit=listing.left), wait_s, end))
            if response.status_code != 304:
                page = _checked(response)
                listing.params["after"] = page["version"]
                return listing.items_of(page)
        return None

    def _delete_keys(self, table: str, keys: list[Key]) -> Steps[None]:
        """Deletes keys in a batch. Each delete that fails there is sent again as a request of its own, with full retries."""
        try:
            results = yield from self._batch(table, [self.Delete(key) for key in keys], None, None)
        except Error as error:
            if error.status != 413:
                raise
            results = [error] * len(keys)
        for key, result in zip(keys, results, strict=False):
            if isinstance(result, Error):
                yield from self._delete(table, key, None, {}, None, None)

    def _delete_prefix(self, table: str | None, prefix: Key) -> Steps[int]:
        if not _bytes(prefix):
            raise ValueError("the prefix is empty, which would delete all items; drop_table() does that")
        listing, count = _Listing(self._table_or_default(table), prefix, False, None, None, False, None), 0
        while listing.left != 0:
            keys = [item.key for item in (yield from self._page(listing))]
            for at in range(0, len(keys), DELETES_MAX):
                yield from self._delete_keys(listing.table, keys[at:at + DELETES_MAX])
            count += len(keys)
        return count

    def _change_table(self, request: Request, otherwise: str) -> Steps[bool]:
        """Creates or drops a table. Returns False if the error has the code `otherwise`, unless an earlier attempt of this call caused that."""
        yield from self._routes.prepare(request, [""])
        response = yield request
        if response.body.get("code") == otherwise:
            return response.in_doubt
        _checked(response)
        return True

    def _create_table(self, name: str, settings: dict[str, Any]) -> Steps[bool]:
        text = json.dumps({"version": 1, "table": name, **settings}, ensure_ascii=False, allow_nan=False)  # JSON is YAML
        request = Request("PUT", _table_path(name), json=text.encode(), headers={"If-None-Match": "*"}, is_repeatable=True, goes_alone=True, is_long=True)
        return self._change_table(request, "RF-PRECONDITION-FAILED")

    def _drop_table(self, name: str) -> Steps[bool]:
        return self._change_table(Request("DELETE", _table_path(name), is_repeatable=True, goes_alone=True, is_long=True), "RF-TABLE-NOT-FOUND")

    def _feed(self, table: str | None, prefix: Key, cursor: str | None, follow: bool) -> Feed:
        return Feed(self._table_or_default(table), _bytes(prefix), cursor, follow, self._routes, lambda: self._closed)

    def _lock(self, table: str | None, key: Key, ttl: Duration) -> Lock:
        return Lock(key, math.ceil(_seconds(ttl)), _LockedItem(self, table, key))


@dataclasses.dataclass
class _LockedItem:
    """The requests that a `Lock` makes for its item."""

    client: _Methods
    table: str | None
    key: Key

    def get(self) -> Steps[Item | None]:
        return self.client._get(self.table, self.key, "strong")

    def put(self, value: bytes, ttl: int, if_version: str) -> Steps[Item]:
        return self.client._put(self.table, self.key, value, ttl, None, _condition(if_version))

    def delete(self, if_version: str) -> Steps[None]:
        return self.client._delete(self.table, self.key, None, _condition(if_version), None, None)

    def wait(self, version: str, deadline: float) -> Steps[object]:
        return self.client._next(self.table, self.key, version, deadline)
