"""Client for the Ringfort key-value store.

The methods are written once, as generators: each yields requests and gets their responses. `Client` and `AsyncClient` differ only in
how they carry them out."""
from __future__ import annotations

import base64
import dataclasses
import datetime
import json
import math
import random
import re
import ssl
import sys
import time
import urllib.parse
import uuid
from typing import TYPE_CHECKING, Any, AsyncIterator, Callable, Collection, Generator, Iterable, Iterator, Optional, Sequence, TypeVar, Union

from ._access import Path, authorization, tls_context, url_list
from ._http import ConnectError, Response, TransportError, encode
from ._pool import AsyncPool, Pool
from ._ring import Ring
from ._stamps import Stamps, may_fall_back, may_stamp

if TYPE_CHECKING:
    from ._trio import TrioPool

__all__ = ["Client", "AsyncClient", "Item", "Error", "Conflict", "Refused", "SiblingsError"]

Key = Union[str, bytes]
Value = Union[str, bytes, bytearray, memoryview]  # text is stored as UTF-8
Duration = Union[float, datetime.timedelta]  # a number counts seconds
T = TypeVar("T")
Steps = Generator["Request", Response, T]
Patch = Union[Sequence[dict[str, Any]], Value]
Change = Callable[[Optional[bytes]], Value]

PAGE_MAX = 1000  # items
WAIT_S = 30  # for one request of `watch`
TIMEOUT_MAX_S = 2e6  # sockets take no more
AVOID_S = 5.0  # for which a node that did not answer is asked last
RING_S = 60.0  # after which the ring is read again: it says which nodes are alive


def _printable(text: str) -> str:
    """The text for a message: without tokens, and with escapes for the characters that a terminal would obey."""
    text = re.sub("rft_[0-9a-f]{8,}", "rft_***", text)
    return re.sub("[\x00-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]", lambda found: f"\\u{ord(found[0]):04x}", text)


class Error(Exception):
    """A request has failed. `write_outcome` is "not_applied" or "unknown" for writes. `status` is 0 when no node has answered.
    `code` names the error, and `problem` is the server's whole answer."""

    def __init__(self, status: int, problem: dict[str, Any]) -> None:
        fields = problem.get("errors")
        reasons = [f"; {one.get('pointer')}: {one.get('detail')}" for one in fields if isinstance(one, dict)] if isinstance(fields, list) else []
        super().__init__(_printable(f"{problem.get('detail', 'no answer')} ({problem.get('code', status)}){''.join(reasons)}"))
        self.status, self.problem = status, problem
        self.code: str = problem.get("code", "")
        self.write_outcome: Optional[str] = problem.get("write_outcome")

    def __reduce__(self) -> tuple[Any, ...]:
        """An exception is copied and pickled by its message, which this constructor does not take."""
        return type(self), (self.status, self.problem), vars(self)


class Conflict(Error):
    """The item has another version than the request expects."""


class Refused(Error):
    """An update does not fit the item's present value: a test has failed, or a number would pass its bound."""


class SiblingsError(Error):
    """The item has several values, and so no `value`."""


@dataclasses.dataclass(frozen=True)
class Item:
    """An item as it was read or written. `version` is for `if_version`, and `context` for tables with siblings."""

    key: Key
    value: bytes = b""
    version: str = ""
    timestamp: int = 0  # milliseconds since the epoch
    expires_at: Optional[int] = None
    context: Optional[str] = None
    siblings: tuple[bytes, ...] = ()  # all values, when there are several


class _Siblings(Item):
    """An item with several values. Whoever took one value for it and wrote that back with the context would delete the others."""

    def __getattribute__(self, name: str) -> Any:
        if name == "value":
            raise SiblingsError(300, {"code": "RF-SIBLINGS", "detail": f"the item has {len(self.siblings)} values: merge item.siblings, "
                                                                       "and put the result with item.context"})
        return super().__getattribute__(name)

    def __repr__(self) -> str:
        return f"Item(key={self.key!r}, siblings={self.siblings!r}, context={self.context!r})"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Siblings) and vars(self) == vars(other)

    def __hash__(self) -> int:
        return hash((self.key, self.siblings))


@dataclasses.dataclass(frozen=True)
class Request:
    method: str
    path: str
    params: dict[str, Any] = dataclasses.field(default_factory=dict)
    json: Any = None
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    nodes: Sequence[str] = ()  # URLs that are tried first
    wait_s: int = 0  # the answer may come so much later
    prepares_write: bool = False  # if it fails, that write has not been sent
    may_stamp: bool = False  # it gets a Ringfort-Stamp if the client has a time

    @property
    def once(self) -> bool:
        """Is it a write without an idempotency key? If it may have succeeded, a second one would count twice, or fail its condition."""
        return self.method != "GET" and "Idempotency-Key" not in self.headers


def _bytes(given: Value) -> bytes:
    try:
        return given.encode() if isinstance(given, str) else memoryview(given).tobytes()  # bytes(5) would be five zeros
    except TypeError:
        raise TypeError(f"keys and values are str or bytes, not {type(given).__name__}") from None


def _base64(given: Value) -> str:
    return base64.b64encode(_bytes(given)).decode()


def _seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, datetime.timedelta) else duration


def _ttl(ttl: Optional[Duration]) -> Optional[float]:
    """A node counts whole seconds. An item lives at least as long as was asked."""
    if isinstance(ttl, float) and not math.isfinite(ttl):
        raise ValueError(f"ttl is a number of seconds, not {ttl}")
    return math.ceil(_seconds(ttl)) if isinstance(ttl, (float, datetime.timedelta)) else ttl


def _key(key: Key) -> dict[str, str]:
    return {"key": key} if isinstance(key, str) else {"key_b64": _base64(key)}


def _urls_of(nodes: Iterable[dict[str, Any]]) -> list[str]:
    return [f"https://{node['client']}" for node in nodes if node["alive"]]


def _some(**members: Any) -> dict[str, Any]:
    return {name: value for name, value in members.items() if value is not None}


def _condition(version: Optional[str]) -> dict[str, str]:
    if version is not None and not isinstance(version, str):
        raise TypeError(f'if_version is a version, or "" for an item that must not exist, not {type(version).__name__}')
    return {} if version is None else {"If-Match": f'"{version}"'} if version else {"If-None-Match": "*"}


def _idempotency(wanted: bool, own: Optional[str], *writes: dict[str, Any]) -> dict[str, str]:
    """A key makes repeated requests one write. It needs a majority of the replicas, so writes with a `w` of their own get none."""
    if own is not None:
        return {"Idempotency-Key": str(own)}
    return {} if not wanted or any("w" in write for write in writes) else {"Idempotency-Key": uuid.uuid4().hex}


def _item(body: dict[str, Any], key: Optional[Key] = None) -> Item:
    if key is None:
        key = body["key"] if "key" in body else base64.b64decode(body.get("key_b64", ""))
    siblings = body.get("siblings")  # after a write: their number
    values = tuple(base64.b64decode(one["value"]) for one in siblings) if isinstance(siblings, list) else ()
    kind = _Siblings if values else Item
    value = "" if body.get("merged") else body.get("value", "")  # what was written there is a change, and not the value
    return kind(key, base64.b64decode(value), body.get("version", ""), body.get("timestamp", 0),
                body.get("expires_at"), body.get("context"), values)


def _body(response: Response) -> dict[str, Any]:
    """What is no JSON comes from a proxy, which may have passed the request on."""
    try:
        body = json.loads(response.content)
    except ValueError:
        body = None
    if isinstance(body, dict):
        return body
    return {"detail": response.content.decode(errors="replace")[:200] or "an empty answer", "retryable": response.status_code in (429, 502, 503, 504),
            "write_outcome": "unknown"}


def _error(response: Response, status: int, problem: dict[str, Any]) -> Error:
    if problem.get("write_outcome") and response.in_doubt:
        problem = {**problem, "write_outcome": "unknown"}
    return (Conflict if status == 412 else Refused if problem.get("code") == "RF-UPDATE-REFUSED" else Error)(status, problem)


class _Tries:
    """What the failed tries of a request have shown."""

    def __init__(self, request: Request) -> None:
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


def _checked(response: Response) -> dict[str, Any]:
    body = _body(response)
    if response.status_code >= 400 or "retryable" in body:
        raise _error(response, response.status_code, body)
    return body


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
                 idempotency_keys: bool = True, stamps: bool = True) -> None:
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
        """
        if not isinstance(tries, int) or tries < 1:
            raise ValueError("tries is a whole number from 1 on")
        if not isinstance(_seconds(timeout), (int, float)) or not _seconds(timeout) > 0:
            raise ValueError("timeout is a number of seconds above 0, or a timedelta")
        self._urls = url_list(urls)
        random.shuffle(self._urls)
        self._table, self._tries, self._timeout, self._route = table, tries, min(_seconds(timeout), TIMEOUT_MAX_S), route
        self._keyed, self._stamped, self._stamps = idempotency_keys, stamps, Stamps()
        self._closed = False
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
        return min([*request.nodes, *self._urls], key=lambda url: max(self._avoid.get(url, 0), now))

    def _encode(self, url: str, request: Request) -> bytes:
        return encode(url, request.method, request.path, request.params, request.json, {**self._headers, **request.headers})

    def _table_or_default(self, table: Optional[str]) -> str:
        return self._table if table is None else table

    def _nodes_of(self, table: str, key: Key, in_order: bool = False) -> list[dict[str, Any]]:
        """The nodes that have the key. None: the client does not route."""
        nodes = list(self._rings[table].nodes(_bytes(key))) if table in self._rings else []
        if not in_order:
            random.shuffle(nodes)
        return nodes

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
                self._rings[table], self._ring_due[table] = Ring(_checked(answer)), time.monotonic() + RING_S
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

    def _update(self, table: Optional[str], key: Key, change: Change, ttl: Optional[Duration]) -> Steps[Item]:
        while True:
            old = yield from self._get(table, key, "strong")
            value = change(old.value if old else None)
            try:
                return (yield from self._put(table, key, value, ttl, None, _condition(old.version if old else "")))
            except Conflict:
                continue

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

    def _next(self, table: Optional[str], key: Key, after: Optional[str]) -> Steps[tuple[list[Optional[Item]], Optional[str]]]:
        """Waits for another version than `after`. Returns [the item or None], or [] when nothing has changed; and the version."""
        table = self._table_or_default(table)
        params = {**_key(key), "table": table, "wait": f"{WAIT_S}s", **_some(after=after)}
        response = yield from self._of_key(table, key, Request("GET", "/api/v1/item", params, wait_s=WAIT_S))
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

    def _list(self, listing: _Listing, params: dict[str, Any], wait_s: int = 0) -> Steps[Response]:
        path = f"/api/v1/tables/{urllib.parse.quote(listing.table, safe='')}/items"
        request = Request("GET", path, {**listing.params, **params}, wait_s=wait_s)
        if not listing.lowest:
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

    def _changed_page(self, listing: _Listing) -> Steps[list[Item]]:
        """Waits until the listing differs from what the last call has returned."""
        listing.needs_order = listing.needs_order or listing.left is not None
        while True:
            response = yield from self._list(listing, _some(wait=f"{WAIT_S}s", limit=listing.left), WAIT_S)
            if response.status_code != 304:
                page = _checked(response)
                listing.params["after"] = page["version"]
                return listing.items_of(page)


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
        tries = _Tries(request)
        for attempt in range(self._tries):
            url, began = self._target(request, tries), time.monotonic()
            response: Optional[Response] = None
            try:
                response = self._pool.send(url, self._encode(url, request), self._timeout + request.wait_s)
                if self._is_final(request, response, attempt, began):
                    return tries.end(response)
                tries.add_response(response)
            except TransportError as error:
                tries.add_error(error)
            if attempt + 1 == self._tries or not tries.may_go_on():
                break
            time.sleep(self._rest(url, attempt, response))
        return tries.end()

    def _run(self, steps: Steps[T]) -> T:
        try:
            request = next(steps)
            while True:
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

    def update(self, key: Key, change: Change, ttl: Optional[Duration] = None, *, table: Optional[str] = None) -> Item:
        """Replaces the value by change(value), again until nobody else was faster.

        Args:
            change: Gets the present value, or None if there is no item. It may be called several times.
            ttl: Default: the table's, not what is left of the old item's.
        """
        return self._run(self._update(table, key, change, ttl))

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

    def watch(self, key: Key, *, table: Optional[str] = None) -> Iterator[Optional[Item]]:
        """The item, and then again whenever it has changed; None: there is none. Of quick changes the last one is seen."""
        after: Optional[str] = None
        while True:
            items, after = self._run(self._next(table, key, after))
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
                    reverse: bool = False, limit: Optional[int] = None, table: Optional[str] = None) -> Iterator[list[Item]]:
        """What `items` finds, as a list, and then again whenever that has changed. Of quick changes the last one is seen.

        The list may have at most 1,000 items and 1 MiB. With `limit`, which needs a key group, the group may have any size."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        while True:
            yield self._run(self._changed_page(listing))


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
        pool, tries = self._current_pool(), _Tries(request)
        for attempt in range(self._tries):
            url, began = self._target(request, tries), time.monotonic()
            response: Optional[Response] = None
            try:
                response = await pool.send(url, self._encode(url, request), self._timeout + request.wait_s)
                if self._is_final(request, response, attempt, began):
                    return tries.end(response)
                tries.add_response(response)
            except TransportError as error:
                tries.add_error(error)
            if attempt + 1 == self._tries or not tries.may_go_on():
                break
            await pool.sleep(self._rest(url, attempt, response))
        return tries.end()

    async def _run(self, steps: Steps[T]) -> T:
        try:
            request = next(steps)
            while True:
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

    async def update(self, key: Key, change: Change, ttl: Optional[Duration] = None, *, table: Optional[str] = None) -> Item:
        """Replaces the value by change(value), again until nobody else was faster. See `Client.update`."""
        return await self._run(self._update(table, key, change, ttl))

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

    async def watch(self, key: Key, *, table: Optional[str] = None) -> AsyncIterator[Optional[Item]]:
        """The item, and then again whenever it has changed; None: there is none. Of quick changes the last one is seen."""
        after: Optional[str] = None
        while True:
            items, after = await self._run(self._next(table, key, after))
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
                          reverse: bool = False, limit: Optional[int] = None, table: Optional[str] = None) -> AsyncIterator[list[Item]]:
        """What `items` finds, as a list, and then again whenever that has changed. See `Client.watch_items`."""
        listing = _Listing(self._table_or_default(table), prefix, values, start, end, reverse, limit)
        while True:
            yield await self._run(self._changed_page(listing))
