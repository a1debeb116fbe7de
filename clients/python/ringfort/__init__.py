"""Client for the Ringfort key-value store.

The methods are written once, as generators: each yields requests and gets their responses. `Client` and `AsyncClient` differ only in
how they carry them out."""
from __future__ import annotations

import contextlib
import dataclasses
import datetime
import json
import math
import random
import ssl
import sys
import threading
import time
import urllib.parse
import uuid
from typing import TYPE_CHECKING, Any, AsyncIterator, Callable, Collection, Iterable, Iterator, Optional, Sequence, Union

from ._access import Path, authorization, tls_context, url_list
from ._feed import Change, Feed
from ._http import ConnectError, Response, TransportError, encode
from ._lock import Lock
from ._messages import (Conflict, Error, Item, Key, Locked, LockLost, Page, Pause, Refused, Request, SiblingsError, Steps, T, Value, _base64, _body,
                        _bytes, _checked, _error, _item, _key, _some)
from ._messages import _Siblings as _Siblings  # pickles of earlier releases name it
from ._pool import AsyncPool, Pool
from ._ring import Ring
from ._stamps import Stamps, may_fall_back, may_stamp

if TYPE_CHECKING:
    from ._trio import TrioPool

__all__ = ["Client", "AsyncClient", "Item", "Page", "Change", "Lock", "Error", "Conflict", "Refused", "Locked", "LockLost", "SiblingsError"]
for _public in (Item, Error, Conflict, Refused, Locked, LockLost, SiblingsError):
    _public.__module__ = __name__  # for tracebacks, and pickles that earlier releases can read

Duration = Union[float, datetime.timedelta]  # a number counts seconds
Patch = Union[Sequence[dict[str, Any]], Value]
Modify = Callable[[Optional[bytes]], Value]

PAGE_MAX = 1000  # items
WAIT_S = 30  # for one request of `watch`
TIMEOUT_MAX_S = 2e6  # sockets take no more
AVOID_S = 5.0  # for which a node that did not answer is asked last
RING_S = 60.0  # after which the ring is read again: it says which nodes are alive
UPDATE_PAUSE_S = (0.004, 0.25)  # the first and the last bound of the pause between the tries of `update`
DELETES_MAX = 250  # in one batch of `delete_prefix`
NO_RESPONSE = Response(0, {}, b"")  # to a pause


def _seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, datetime.timedelta) else duration


def _ttl(ttl: Optional[Duration]) -> Optional[float]:
    """A node counts whole seconds. An item lives at least as long as was asked."""
    if isinstance(ttl, float) and not math.isfinite(ttl):
        raise ValueError(f"ttl is a number of seconds, not {ttl}")
    return math.ceil(_seconds(ttl)) if isinstance(ttl, (float, datetime.timedelta)) else ttl


def _urls_of(nodes: Iterable[dict[str, Any]]) -> list[str]:
    return [f"https://{node['client']}" for node in nodes if node["alive"]]


def _condition(version: Optional[str]) -> dict[str, str]:
    if version is not None and not isinstance(version, str):
        raise TypeError(f'if_version is a version, or "" for an item that must not exist, not {type(version).__name__}')
    return {} if version is None else {"If-Match": f'"{version}"'} if version else {"If-None-Match": "*"}


def _idempotency(wanted: bool, own: Optional[str], *writes: dict[str, Any]) -> dict[str, str]:
    """A key makes repeated requests one write. It needs a majority of the replicas, so writes with a `w` of their own get none."""
    if own is not None:
        return {"Idempotency-Key": str(own)}
    return {} if not wanted or any("w" in write for write in writes) else {"Idempotency-Key": uuid.uuid4().hex}


def _deadline(timeout: Optional[Duration]) -> float:
    return math.inf if timeout is None else time.monotonic() + _seconds(timeout)


def _wait_s(deadline: float) -> float:
    """For the next request of a watch."""
    return max(0.001, min(WAIT_S, deadline - time.monotonic()))


def _table_path(name: str) -> str:
    return f"/admin/v1/tables/{urllib.parse.quote(name, safe='')}"


class _Tries:
    """What the failed tries of a request have shown."""

    def __init__(self, request: Request, most: int) -> None:
        self.most = min(most, request.tries or most)
        self._request, self._in_doubt = request, False
        self._best: Optional[Response] = None
        self._rank = 0
        self._error: Optional[TransportError] = None

    def add_response(self, response: Response) -> None:
        """A proxy's page explains least, and then a node that is out of service."""
        if response.status_code < 400:
            return
        problem = _body(response)
        self._in_doubt |= problem.get("write_outcome") == "unknown"
        rank = 0 if "code" not in problem else 1 if problem["code"] in ("RF-STARTING", "RF-DRAINING", "RF-NODE-LEFT") else 2
        if rank >= self._rank:
            self._best, self._rank = response, rank

    def add_error(self, error: TransportError) -> None:
        is_sent = not isinstance(error, ConnectError)
        self._error = error if is_sent or not self._in_doubt else self._error
        self._in_doubt |= is_sent

    def may_go_on(self) -> bool:
        return not (self._request.once and self._in_doubt)

    def no_answer(self, why: object) -> Error:
        is_write = self._request.method != "GET"
        outcome = "unknown" if is_write and self._in_doubt else "not_applied" if is_write or self._request.prepares_write else None
        return Error(0, _some(detail=f"no node answers: {why}", write_outcome=outcome))

    def end(self, final: Optional[Response] = None) -> Response:
        """Without a final response, the best one of all tries."""
        response = final or self._best
        if response is None:
            raise self.no_answer(self._error) from self._error
        response.in_doubt = self._in_doubt
        return response


def _member(value: Any, pointer: str) -> Any:
    """Follows a JSON Pointer that a node has accepted. "-" is the element that the update has appended."""
    for name in pointer.split("/")[1:]:
        value = value[-1 if name == "-" else int(name)] if isinstance(value, list) else value[name.replace("~1", "/").replace("~0", "~")]
    return value


class _Listing:
    """What a listing asks for, and how far it has come."""

    def __init__(self, table: str, prefix: Optional[Key], values: bool, start: Optional[Key], end: Optional[Key], reverse: bool,
                 limit: Optional[int]) -> None:
        if limit is not None and (not isinstance(limit, int) or limit < 0):
            raise ValueError("limit is a whole number of items, or None for all")
        keys = {name: _bytes(key) for name, key in _some(prefix=prefix, start=start, end=end).items()}
        self.table, self.left = table, limit
        self.params = {**keys, "values": str(bool(values)).lower(), **_some(reverse="true" if reverse else None)}
        self.needs_order = start is not None or end is not None or reverse
        self.lowest = max(keys.get("prefix", b""), keys.get("start", b""))  # lies in the group, if the listing has one

    def items_of(self, page: dict[str, Any]) -> list[Item]:
        if self.needs_order and not page.get("ordered"):
            raise Error(400, {"code": "RF-BAD-QUERY", "detail": "the listing is not in order: that needs a table with key_groups, "
                                                                "and keys of one group"})
        return [_item(one) for one in page["items"]]


class _Methods:
    """What both clients do."""

    @staticmethod
    def Put(key: Key, value: Value, ttl: Optional[Duration] = None, context: Optional[str] = None, w: Optional[int] = None, *,
            table: Optional[str] = None) -> dict[str, Any]:
        """A write for `batch`, with the arguments of `put`."""
        return {"op": "put", **_key(key), "value": _base64(value), **_some(ttl=_ttl(ttl), context=context, w=w, table=table)}

    @staticmethod
    def Get(key: Key, *, table: Optional[str] = None) -> dict[str, Any]:
        """A read for `batch`."""
        return {"op": "get", **_key(key), **_some(table=table)}

    @staticmethod
    def Delete(key: Key, context: Optional[str] = None, w: Optional[int] = None, *, table: Optional[str] = None) -> dict[str, Any]:
        """A delete for `batch`, with the arguments of `delete`."""
        return {"op": "delete", **_key(key), **_some(context=context, w=w, table=table)}

    def __init__(self, urls: Union[str, Sequence[str], None] = None, token: Optional[str] = None, ca: Optional[Path] = None,
                 table: str = "default", tries: int = 5, timeout: Duration = 10, route: bool = False, *,
                 token_file: Optional[Path] = None, client_cert: Optional[Path] = None, client_key: Optional[Path] = None,
                 idempotency_keys: bool = True, stamps: bool = True, traceparent: Union[str, Callable[[], Optional[str]], None] = None) -> None:
        """Prepares a client. It connects with its first request.

        Args:
            urls: Nodes of the cluster, as a list or separated by commas. Default: $RINGFORT_URL, or https://127.0.0.1:7443.
            token: The bearer token. Default: $RINGFORT_TOKEN, unless another credential is given; "" sends none.
            ca: File of the cluster's authority. Default: $RINGFORT_CA, or the authorities of the system.
            table: The table of calls that name none.
            tries: How often a request is sent at most.
            timeout: For each try.
            route: Send requests to the nodes that have the key, at the addresses that the cluster names. `urls` are then for the
                start, and for when those fail.
            token_file: A file with the token, in place of `token`.
            client_cert: File of a certificate that gives a role. Default: $RINGFORT_CLIENT_CERT, unless another credential is given.
            client_key: File of its key, unless that is in the same file. Default: $RINGFORT_CLIENT_KEY.
            idempotency_keys: With False, a write that may have been applied is not repeated: it raises `Error`.
            stamps: With False, the replicas agree on each write by its key alone. That costs twice as much, and a write to a busy
                item then learns its outcome even if a replica fails during it.
            traceparent: The header of W3C Trace Context, or a function that returns it for the present call. Nodes put its trace id
                into their errors and logs.
        """
        if not isinstance(tries, int) or tries < 1:
            raise ValueError("tries is a whole number from 1 on")
        if not isinstance(_seconds(timeout), (int, float)) or not _seconds(timeout) > 0:
            raise ValueError("timeout is a number of seconds above 0, or a timedelta")
        self._urls = url_list(urls)
        random.shuffle(self._urls)
        self._table, self._tries, self._timeout, self._route = table, tries, min(_seconds(timeout), TIMEOUT_MAX_S), route
        self._keyed, self._stamped, self._stamps = idempotency_keys, stamps, Stamps()
        self._traceparent = traceparent if callable(traceparent) else lambda: traceparent
        self._closed = False
        self._members: list[str] = []  # URLs, from the last ring
        self._members_due = 0.0
        self._rings: dict[str, Ring] = {}  # by table
        self._ring_due: dict[str, float] = {}  # table -> its ring is not asked for before
        self._avoid: dict[str, float] = {}  # URL -> until when
        from_environment = token is None and token_file is None and client_cert is None
        self._connect(tls_context(ca, client_cert, client_key, from_environment), self._timeout)
        self._headers = authorization(token, token_file, from_environment)

    def _connect(self, tls: ssl.SSLContext, timeout: float) -> None:
        raise NotImplementedError

    # ---- Where requests go

    def _target(self, request: Request, tries: _Tries) -> str:
        """The first URL that has not just failed; else the one whose failure is longest ago."""
        if self._closed:
            raise tries.no_answer("the client is closed")
        now = time.monotonic()
        return min([*request.nodes, *self._urls, *self._members], key=lambda url: max(self._avoid.get(url, 0), now))

    def _encode(self, url: str, request: Request) -> bytes:
        headers = {**self._headers, **_some(traceparent=self._traceparent() or None), **request.headers}
        return encode(url, request.method, request.path, request.params, request.json, headers)

    def _table_or_default(self, table: Optional[str]) -> str:
        return self._table if table is None else table

    def _nodes_of(self, table: str, key: Key, in_order: bool = False) -> list[dict[str, Any]]:
        """The nodes that have the key. None: the client does not route."""
        nodes = list(self._rings[table].nodes(_bytes(key))) if table in self._rings else []
        if not in_order:
            random.shuffle(nodes)
        return nodes

    def _take_members(self, ring: dict[str, Any]) -> None:
        members = sorted(ring["nodes"], key=lambda node: (not node["alive"], random.random()))
        self._members = [f"https://{node['client']}" for node in members
                         if node.get("state") != "left" and node.get("region") == ring.get("region")]
        self._members_due = time.monotonic() + RING_S

    def _meet_members(self, prepares_write: bool = False) -> Steps[None]:
        """Before a request that any node may get. A client that routes then outlives the nodes of `urls`."""
        if self._route and time.monotonic() >= self._members_due:
            self._members_due = time.monotonic() + 1
            answer = yield Request("GET", "/api/v1/ring", prepares_write=prepares_write)
            if answer.status_code == 200:
                self._take_members(_checked(answer))

    def _of_tables(self, tables: Collection[str], request: Request) -> Steps[Response]:
        """Sends a request about items. All its tries have the same stamp, and its answer has the time for the next one."""
        stamp = self._stamps.next(tables) if request.may_stamp and self._stamped else 0
        if stamp:
            request = dataclasses.replace(request, headers={**request.headers, "Ringfort-Stamp": str(stamp)})
        began = time.monotonic()
        response = yield request
        offered = response.header("Ringfort-Time")
        if offered or response.status_code < 300 or str(_body(response).get("code")).startswith("RF-STAMP-"):
            self._stamps.note(tables, offered, time.monotonic() - began)
        return response

    def _of_key(self, table: str, key: Key, request: Request) -> Steps[Response]:
        """Sends the request to a node that has the key, when the client routes."""
        if not self._route:
            return (yield from self._of_tables([table], request))
        if time.monotonic() >= self._ring_due.get(table, 0):
            self._ring_due[table] = time.monotonic() + 1
            # The nodes of `urls` may be gone.
            answer = yield Request("GET", "/api/v1/ring", {"table": table}, nodes=_urls_of(self._nodes_of(table, key)),
                                   prepares_write=request.method != "GET")
            if answer.status_code == 200:
                ring = _checked(answer)
                self._rings[table], self._ring_due[table] = Ring(ring), time.monotonic() + RING_S
                self._take_members(ring)
        nodes = self._nodes_of(table, key, in_order=request.method == "PATCH")  # updates at one node share their writes
        response = yield from self._of_tables([table], dataclasses.replace(request, nodes=_urls_of(nodes)))
        names = response.header("Ringfort-Replicas")
        if nodes and names and not set(names.split(",")) <= {node["name"] for node in nodes}:
            self._ring_due[table] = min(self._ring_due[table], time.monotonic() + 1)  # other nodes have the key now
        return response

    # ---- What is tried again

    def _rest(self, url: str, attempt: int, response: Optional[Response]) -> float:
        """How long to wait before the next try. Another node gets it, unless this client has sent too many requests."""
        rest = random.uniform(0, 0.1 * 2 ** min(attempt, 7))
        if response is not None and response.status_code == 429:
            after = response.header("Retry-After")
            return rest + min(int(after) if after.isdecimal() else 0, self._timeout)
        self._avoid[url] = time.monotonic() + AVOID_S
        return rest

    def _is_final(self, request: Request, response: Response, attempt: int, began: float) -> bool:
        if response.status_code == 304:  # if it comes early, the node stops, and so it does not wait
            return attempt + 1 == self._tries or time.monotonic() - began >= request.wait_s / 2
        return response.status_code < 400 or not _body(response).get("retryable")

    # ---- Methods

    def _write(self, method: str, table: Optional[str], key: Key, body: dict[str, Any], condition: dict[str, str],
               own_key: Optional[str]) -> Steps[dict[str, Any]]:
        table = self._table_or_default(table)
        keyed = _idempotency(self._keyed and not condition, own_key, body)
        request = Request(method, "/api/v1/item", json={**_key(key), **body, "table": table}, headers={**condition, **keyed},
                          may_stamp=bool(keyed) and own_key is None)
        response = yield from self._of_key(table, key, request)
        if response.status_code >= 400 and may_fall_back(_body(response), response.in_doubt):
            response = yield from self._of_key(table, key, dataclasses.replace(request, may_stamp=False))
        return _checked(response)

    def _put(self, table: Optional[str], key: Key, value: Value, ttl: Optional[Duration], context: Optional[str], condition: dict[str, str],
             w: Optional[int] = None, own_key: Optional[str] = None) -> Steps[Item]:
        body = {"value": _base64(value), **_some(ttl=_ttl(ttl), context=context, w=w)}
        written = yield from self._write("POST", table, key, body, condition, own_key)
        return dataclasses.replace(_item(written, key), value=b"" if written.get("merged") else _bytes(value))

    def _delete(self, table: Optional[str], key: Key, context: Optional[str], condition: dict[str, str], w: Optional[int],
                own_key: Optional[str]) -> Steps[None]:
        yield from self._write("DELETE", table, key, _some(context=context, w=w), condition, own_key)

    def _get(self, table: Optional[str], key: Key, consistency: Optional[str]) -> Steps[Optional[Item]]:
        table = self._table_or_default(table)
        params = {**_key(key), "table": table, **_some(consistency=consistency)}
        response = yield from self._of_key(table, key, Request("GET", "/api/v1/item", params))
        if response.status_code == 404 and _body(response).get("code") == "RF-ITEM-NOT-FOUND":
            return None
        return _item(_checked(response), key)

    def _update(self, table: Optional[str], key: Key, change: Modify, ttl: Optional[Duration], tries: int) -> Steps[Item]:
        if not isinstance(tries, int) or tries < 1:
            raise ValueError("tries is a whole number from 1 on")
        bound, most = UPDATE_PAUSE_S
        while True:
            old = yield from self._get(table, key, "strong")
            value = change(old.value if old else None)
            try:
                return (yield from self._put(table, key, value, ttl, None, _condition(old.version if old else "")))
            except Conflict:
                tries -= 1
                if tries == 0:
                    raise
            yield Pause(random.uniform(0, bound))
            bound = min(2 * bound, most)

    def _patch(self, table: Optional[str], key: Key, body: bytes, condition: dict[str, str], **params: Any) -> Steps[Optional[bytes]]:
        table = self._table_or_default(table)
        request = Request("PATCH", "/api/v1/item", {**_key(key), "table": table, **_some(**params)}, body, condition)
        response = yield from self._of_key(table, key, request)
        if response.status_code == 204:
            return None
        if response.status_code != 200 or response.header("Content-Type") != "application/octet-stream":
            raise _error(response, response.status_code, _body(response))
        return response.content

    def _apply(self, table: Optional[str], key: Key, patch: Patch, ttl: Optional[Duration], new_ttl: Optional[Duration],
               if_version: Optional[str], returns: Optional[str] = None) -> Steps[Optional[bytes]]:
        body = _bytes(patch) if isinstance(patch, (str, bytes, bytearray, memoryview)) else json.dumps(patch, allow_nan=False).encode()
        if not body:
            raise ValueError("the patch is empty; touch() changes only the expiry")
        return (yield from self._patch(table, key, body, _condition(if_version), ttl=_ttl(ttl), new_ttl=_ttl(new_ttl), **{"return": returns}))

    def _incr(self, table: Optional[str], key: Key, operation: dict[str, Any], ttl: Optional[Duration],
              new_ttl: Optional[Duration]) -> Steps[int]:
        value = yield from self._apply(table, key, [{"op": "incr", **operation}], ttl, new_ttl, None)
        return int(_member(json.loads(value or b""), operation["path"]))

    def _touch(self, table: Optional[str], key: Key, ttl: Duration) -> Steps[bool]:
        try:
            yield from self._patch(table, key, b"", {}, ttl=_ttl(ttl))
        except Error as error:
            if error.code != "RF-ITEM-NOT-FOUND":
                raise
            return False
        return True

    def _next(self, table: Optional[str], key: Key, after: Optional[str], deadline: float) -> Steps[tuple[list[Optional[Item]], Optional[str]]]:
        """Waits for another version than `after`. Returns [the item or None], or [] when nothing has changed; and the version."""
        table = self._table_or_default(table)
        wait_s = _wait_s(deadline)
        params = {**_key(key), "table": table, "wait": f"{math.ceil(wait_s * 1000)}ms", **_some(after=after)}
        response = yield from self._of_key(table, key, Request("GET", "/api/v1/item", params, wait_s=wait_s))
        if response.status_code == 304:
            return [], after
        if response.status_code == 404 and _body(response).get("code") == "RF-ITEM-NOT-FOUND":
            return [None], "none"
        return [_item(_checked(response), key)], response.header("ETag")

    def _batch(self, table: Optional[str], operations: Iterable[dict[str, Any]], consistency: Optional[str],
               own_key: Optional[str]) -> Steps[list[Union[Item, Error]]]:
        table, listed = self._table_or_default(table), list(operations)
        keyed = _idempotency(self._keyed, own_key, *listed)
        request = Request("POST", "/api/v1/batch", json={"operations": listed, "table": table, **_some(consistency=consistency)},
                          headers=keyed, may_stamp=bool(keyed) and own_key is None and may_stamp(listed, table))
        yield from self._meet_members(prepares_write=True)
        response = yield from self._of_tables({str(one.get("table") or table) for one in listed}, request)
        results = [_item({**operation, **one["body"]}) if one["status"] < 400 else _error(response, one["status"], one["body"])
                   for operation, one in zip(listed, _checked(response)["results"])]
        passed = [i for i, one in enumerate(results) if isinstance(one, Error) and may_fall_back(one.problem, response.in_doubt)]
        if passed and request.may_stamp:
            try:
                again = yield from self._batch(table, [listed[i] for i in passed], None, keyed["Idempotency-Key"])
            except Error as error:  # the other operations have their results
                again = [error] * len(passed)
            for i, one in zip(passed, again):
                results[i] = one
        return results

    def _list(self, listing: _Listing, params: dict[str, Any], wait_s: float = 0) -> Steps[Response]:
        path = f"/api/v1/tables/{urllib.parse.quote(listing.table, safe='')}/items"
        request = Request("GET", path, {**listing.params, **params}, wait_s=wait_s)
        if not listing.lowest:
            yield from self._meet_members()
            return (yield request)
        return (yield from self._of_key(listing.table, listing.lowest, request))

    def _page(self, listing: _Listing) -> Steps[list[Item]]:
        page = _checked((yield from self._list(listing, {"limit": min(listing.left or PAGE_MAX, PAGE_MAX)})))
        listing.params["cursor"] = page.get("cursor")
        if "cursor" not in page:
            listing.left = 0
        elif listing.left is not None:
            listing.left -= len(page["items"])
        return listing.items_of(page)

    def _one_page(self, listing: _Listing, cursor: Optional[str]) -> Steps[Page]:
        if not listing.left:
            raise ValueError(f"limit is a whole number from 1 to {PAGE_MAX}")
        listing.params.update(_some(cursor=cursor or None))
        items = yield from self._page(listing)
        return Page(items, listing.params["cursor"])

    def _changed_page(self, listing: _Listing, deadline: float) -> Steps[Optional[list[Item]]]:
        """Waits until the listing differs from what the last call has returned. None: the time is over."""
        listing.needs_order = listing.needs_order or listing.left is not None
        while "after" not in listing.params or time.monotonic() < deadline:
            wait_s = _wait_s(deadline)
            response = yield from self._list(listing, _some(wait=f"{math.ceil(wait_s * 1000)}ms", limit=listing.left), wait_s)
            if response.status_code != 304:
                page = _checked(response)
                listing.params["after"] = page["version"]
                return listing.items_of(page)
        return None

    def _delete_keys(self, table: str, keys: list[Key]) -> Steps[None]:
        """What a batch has failed to delete gets a request of its own, with all its tries."""
        try:
            results = yield from self._batch(table, [self.Delete(key) for key in keys], None, None)
        except Error as error:
            if error.status != 413:
                raise
            results = [error] * len(keys)
        for key, result in zip(keys, results):
            if isinstance(result, Error):
                yield from self._delete(table, key, None, {}, None, None)

    def _delete_prefix(self, table: Optional[str], prefix: Key) -> Steps[int]:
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
        """False: the error has the code `otherwise`, and no try of this call has caused that."""
        yield from self._meet_members(prepares_write=True)
        response = yield request
        if _body(response).get("code") == otherwise:
            return response.in_doubt
        _checked(response)
        return True

    def _create_table(self, name: str, settings: dict[str, Any]) -> Steps[bool]:
        text = json.dumps({"version": 1, "table": name, **settings}, ensure_ascii=False, allow_nan=False)  # JSON is YAML
        request = Request("PUT", _table_path(name), json=text.encode(), headers={"If-None-Match": "*"}, is_repeatable=True)
        return self._change_table(request, "RF-PRECONDITION-FAILED")

    def _drop_table(self, name: str) -> Steps[bool]:
        return self._change_table(Request("DELETE", _table_path(name), is_repeatable=True), "RF-TABLE-NOT-FOUND")

    def _feed(self, table: Optional[str], prefix: Key, cursor: Optional[str], follow: bool) -> Feed:
        take_ring = self._take_members if self._route else lambda _: None
        return Feed(self._table_or_default(table), _bytes(prefix), cursor, follow, take_ring, lambda: self._closed)

    def _lock(self, table: Optional[str], key: Key, ttl: Duration) -> Lock:
        return Lock(key, math.ceil(_seconds(ttl)), _LockedItem(self, table, key))


@dataclasses.dataclass
class _LockedItem:
    """The steps that a `Lock` takes with its item."""

    client: _Methods
    table: Optional[str]
    key: Key

    def get(self) -> Steps[Optional[Item]]:
        return self.client._get(self.table, self.key, "strong")

    def put(self, value: bytes, ttl: int, if_version: str) -> Steps[Item]:
        return self.client._put(self.table, self.key, value, ttl, None, _condition(if_version))

    def delete(self, if_version: str) -> Steps[None]:
        return self.client._delete(self.table, self.key, None, _condition(if_version), None, None)

    def wait(self, version: str, deadline: float) -> Steps[object]:
        return self.client._next(self.table, self.key, version, deadline)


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


def _is_in_trio() -> bool:
    """A task of trio may also run as a guest of an asyncio loop, so trio is the one to ask."""
    try:
        return "trio.lowlevel" in sys.modules and sys.modules["trio.lowlevel"].current_task() is not None
    except (RuntimeError, AttributeError):  # no task of trio runs, or another thread is still importing it
        return False


class AsyncClient(_Methods):
    """The methods of `Client`, for asyncio and trio."""

    def _connect(self, tls: ssl.SSLContext, timeout: float) -> None:
        self._tls, self._asyncio_pool = tls, AsyncPool(tls, timeout)
        self._trio_pool: Optional[TrioPool] = None

    def _current_pool(self) -> Union[AsyncPool, TrioPool]:
        if not _is_in_trio():
            return self._asyncio_pool
        if self._trio_pool is None:
            from ._trio import TrioPool
            self._trio_pool = TrioPool(self._tls, self._timeout)
        return self._trio_pool

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends the connections. Later calls fail."""
        self._closed = True
        self._asyncio_pool.close()
        if self._trio_pool is not None:
            self._trio_pool.close()
        await self._current_pool().sleep(0)  # asyncio closes the sockets in its next pass

    async def _send(self, request: Request) -> Response:
        pool, tries = self._current_pool(), _Tries(request, self._tries)
        for attempt in range(tries.most):
            url, began = self._target(request, tries), time.monotonic()
            response: Optional[Response] = None
            try:
                response = await pool.send(url, self._encode(url, request), min(self._timeout, request.timeout) + request.wait_s)
                if self._is_final(request, response, attempt, began):
                    return tries.end(response)
                tries.add_response(response)
            except TransportError as error:
                tries.add_error(error)
            rest = self._rest(url, attempt, response)
            if attempt + 1 == tries.most or not tries.may_go_on():
                break
            await pool.sleep(rest)
        return tries.end()

    async def _run(self, steps: Steps[T]) -> T:
        try:
            request = next(steps)
            while True:
                if isinstance(request, Pause):
                    await self._current_pool().sleep(request.seconds)
                    request = steps.send(NO_RESPONSE)
                    continue
                try:
                    response = await self._send(request)
                except Error as error:
                    request = steps.throw(error)
                else:
                    request = steps.send(response)
        except StopIteration as end:
            result: T = end.value
            return result

    async def put(self, key: Key, value: Value, ttl: Optional[Duration] = None, context: Optional[str] = None,
                  if_version: Optional[str] = None, w: Optional[int] = None, *, table: Optional[str] = None,
                  idempotency_key: Optional[str] = None) -> Item:
        """Stores a value, and returns the item with its new version. See `Client.put`."""
        return await self._run(self._put(table, key, value, ttl, context, _condition(if_version), w, idempotency_key))

    async def get(self, key: Key, consistency: Optional[str] = None, *, table: Optional[str] = None) -> Optional[Item]:
        """Returns the item, or None if there is none. See `Client.get`."""
        return await self._run(self._get(table, key, consistency))

    async def delete(self, key: Key, context: Optional[str] = None, if_version: Optional[str] = None, w: Optional[int] = None,
                     *, table: Optional[str] = None, idempotency_key: Optional[str] = None) -> None:
        """Deletes the item, if there is one. The other arguments are those of `put`."""
        await self._run(self._delete(table, key, context, _condition(if_version), w, idempotency_key))

    async def update(self, key: Key, change: Modify, ttl: Optional[Duration] = None, *, table: Optional[str] = None, tries: int = 100) -> Item:
        """Replaces the value by change(value), again until nobody else was faster. See `Client.update`."""
        return await self._run(self._update(table, key, change, ttl, tries))

    async def patch(self, key: Key, patch: Patch, *, ttl: Optional[Duration] = None, new_ttl: Optional[Duration] = None,
                    if_version: Optional[str] = None, returns: str = "new", table: Optional[str] = None) -> Optional[bytes]:
        """Changes the item atomically, and returns its new value; None if it has none. See `Client.patch`."""
        return await self._run(self._apply(table, key, patch, ttl, new_ttl, if_version, returns))

    async def incr(self, key: Key, by: int = 1, *, path: str = "", min: Optional[int] = None, max: Optional[int] = None,
                   ttl: Optional[Duration] = None, new_ttl: Optional[Duration] = None, table: Optional[str] = None) -> int:
        """Adds to a number atomically, and returns the result. A missing number counts as 0. See `Client.incr`."""
        return await self._run(self._incr(table, key, {"path": path, "value": by, **_some(min=min, max=max)}, ttl, new_ttl))

    async def touch(self, key: Key, ttl: Duration, *, table: Optional[str] = None) -> bool:
        """Gives the item a new time to live, and keeps its value. False: there is no item. See `Client.touch`."""
        return await self._run(self._touch(table, key, ttl))

    async def watch(self, key: Key, *, table: Optional[str] = None, timeout: Optional[Duration] = None) -> AsyncIterator[Optional[Item]]:
        """The item, and then again whenever it has changed; None: there is none. Of quick changes the last one is seen.

        With `timeout`, the iteration ends after so long."""
        after: Optional[str] = None
        deadline = _deadline(timeout)
        while after is None or time.monotonic() < deadline:
            items, after = await self._run(self._next(table, key, after, deadline))
            for item in items:
                yield item

    async def batch(self, operations: Iterable[dict[str, Any]], consistency: Optional[str] = None,
                    *, table: Optional[str] = None, idempotency_key: Optional[str] = None) -> list[Union[Item, Error]]:
        """Up to 1,000 of Put, Get and Delete. Each has a result: an item, or an error that is returned, not raised."""
        return await self._run(self._batch(table, operations, consistency, idempotency_key))

    async def items(self, prefix: Key = "", values: bool = False, *, start: Optional[Key] = None, end: Optional[Key] = None,
                    reverse: bool = False, limit: Optional[int] = None, table: Optional[str] = None) -> AsyncIterator[Item]:
        """The items whose keys begin with `prefix`. See `Client.items`."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        while listing.left != 0:
            for item in await self._run(self._page(listing)):
                yield item

    async def watch_items(self, prefix: Key = "", values: bool = False, *, start: Optional[Key] = None, end: Optional[Key] = None,
                          reverse: bool = False, limit: Optional[int] = None, table: Optional[str] = None,
                          timeout: Optional[Duration] = None) -> AsyncIterator[list[Item]]:
        """What `items` finds, as a list, and then again whenever that has changed. See `Client.watch_items`."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        deadline = _deadline(timeout)
        while (items := await self._run(self._changed_page(listing, deadline))) is not None:
            yield items

    async def page(self, prefix: Key = "", values: bool = False, *, start: Optional[Key] = None, end: Optional[Key] = None, reverse: bool = False,
                   limit: int = 100, cursor: Optional[str] = None, table: Optional[str] = None) -> Page:
        """One page of what `items` finds, and the cursor of the next one. See `Client.page`."""
        return await self._run(self._one_page(_Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit), cursor))

    async def delete_prefix(self, prefix: Key, *, table: Optional[str] = None) -> int:
        """Deletes the items whose keys begin with `prefix`, and returns their number. See `Client.delete_prefix`."""
        return await self._run(self._delete_prefix(table, prefix))

    async def changes(self, cursor: Optional[str] = None, *, prefix: Key = "", follow: bool = True,
                      table: Optional[str] = None) -> AsyncIterator[Change]:
        """The last state of every key that changes, at least once. See `Client.changes`."""
        feed = self._feed(table, prefix, cursor, follow)
        while not feed.has_ended:
            for change in await self._run(feed.step()):
                yield change

    @contextlib.asynccontextmanager
    async def lock(self, key: Key, ttl: Duration = 30, *, wait: Optional[Duration] = None, table: Optional[str] = None) -> AsyncIterator[Lock]:
        """Holds a lock for an `async with` block. A task renews it, so the block must not keep the event loop busy. See `Client.lock`."""
        lock, pool = self._lock(table, key, ttl), self._current_pool()

        async def keep() -> None:
            while lock.held:
                await pool.sleep(lock._rest_s())
                await self._run(lock._renew())

        try:
            await self._run(lock._acquire(_deadline(wait)))
            with pool.beside(keep):
                yield lock
            lock.check()
        finally:
            with pool.shielded():
                await self._run(lock._release())

    async def create_table(self, name: str, **settings: Any) -> bool:
        """Makes a table. False: there is one already. See `Client.create_table`."""
        return await self._run(self._create_table(name, settings))

    async def drop_table(self, name: str) -> bool:
        """Drops a table with all its items. False: there is none."""
        return await self._run(self._drop_table(name))
