"""What the parts of the client exchange: requests, items and errors."""
from __future__ import annotations

import base64
import binascii
import dataclasses
import json
import math
import re
from collections.abc import Callable, Generator, Hashable, Sequence
from typing import Any, NamedTuple, TypeVar

from ._http import Response

Key = str | bytes
Value = str | bytes | bytearray | memoryview  # text is stored as UTF-8
T = TypeVar("T")
type Steps[T] = Generator[Request | Pause, Response, T]  # the I/O that a method needs; `Client` and `AsyncClient` perform it
# For each route, by the end of its path: a node's successful response has one of these members.
MARKS = {"item": ("version", "context", "siblings", "deleted"), "batch": ("results",), "items": ("items",), "changes": ("changes",), "ring": ("nodes",),
         "query": ("items",), "probe": ("node",)}
NO_RESPONSE = Response(0, {}, b"")  # what a generator receives after yielding a Pause, or a request that became obsolete


class Pause(NamedTuple):
    seconds: float


def _printable(text: str) -> str:
    """Makes text safe for a message: masks access tokens, and escapes terminal control characters."""
    text = re.sub("rft_[0-9a-f]{8,}", "rft_***", text)
    return re.sub("[\x00-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]", lambda found: f"\\u{ord(found[0]):04x}", text)


class Error(Exception):
    """A request has failed. For writes, `write_outcome` is "not_applied" or "unknown", or "applied" if only the response was lost. `status`
    is 0 if no node responded. `code` names the error, and `problem` is the server's whole response."""

    def __init__(self, status: int, problem: dict[str, Any]) -> None:
        fields = problem.get("errors")
        reasons = [f"; {one.get('pointer')}: {one.get('detail')}" for one in fields if isinstance(one, dict)] if isinstance(fields, list) else []
        super().__init__(_printable(f"{problem.get('detail', 'no answer')} ({problem.get('code', status)}){''.join(reasons)}"))
        self.status, self.problem = status, problem
        self.code: str = problem.get("code", "")
        self.write_outcome: str | None = problem.get("write_outcome")

    def __reduce__(self) -> tuple[Any, ...]:
        """Supports copying and pickling. By default these would call the constructor with the message, which it does not accept."""
        return type(self), (self.status, self.problem), vars(self)


class DeadlineExceeded(Error):
    """The `deadline` of the call has passed."""


class Conflict(Error):
    """A conditional write failed, because the item is not in the expected state."""


class Refused(Error):
    """An update cannot be applied to the item's current value: a test failed, or a number would exceed its bound."""

    @property
    def reason(self) -> str | None:
        """One of "bound", "test", "missing" and "data". Custom plugins may give none."""
        return self.problem.get("reason")


class Locked(Error):
    """Somebody else has the lock."""


class LockLost(Error):
    """The lock could not be renewed in time, so somebody else may have had it meanwhile."""


class SiblingsError(Error):
    """The item has several values, and so no `value`."""


@dataclasses.dataclass(frozen=True)
class Item:
    """An item as it was read or written. `version` is for `if_version`, and `context` for tables with siblings."""

    key: Key
    value: bytes = b""
    version: str = ""
    timestamp: int = 0  # milliseconds since the epoch
    expires_at: int | None = None
    context: str | None = None
    siblings: tuple[bytes, ...] = ()  # all values, when there are several

    def json(self) -> Any:
        """The value, parsed as JSON."""
        return json.loads(self.value)


class _Siblings(Item):
    """An item with several values. Its `value` raises an error, because writing one value back with the context would delete the others."""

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


class Page(NamedTuple):
    """A part of a listing or an index query. It may be short or empty, but only the last one has no `cursor`."""

    items: list[Item]
    cursor: str | None


@dataclasses.dataclass
class Request:
    method: str
    path: str
    params: dict[str, Any] = dataclasses.field(default_factory=dict)
    json: Any = None
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    table: str = ""  # the table that decides where it may go
    tables: Sequence[str] = ()  # all tables that it names
    key: Key = ""  # the key, or the lowest key of a listing
    nodes: list[str] = dataclasses.field(default_factory=list)  # URLs that are tried first
    replicas: Sequence[str] = ()  # names of the nodes that should have the key
    wait_s: float = 0  # long-poll time, by which the response may be delayed
    prepares_write: bool = False  # it precedes a write, which is not sent if this fails
    may_stamp: bool = False  # it gets a Ringfort-Stamp header if the client has a usable time
    is_repeatable: bool = False  # safe to send twice, whatever its method
    goes_alone: bool = False  # its attempts must not overlap
    is_long: bool = False  # it may be slow even on a healthy node
    is_read_only: bool = False  # a POST that changes nothing: a change feed request or an index query
    skips_queue: bool = False  # it does not count towards max_connections, and neither do long polls
    is_obsolete: Callable[[], bool] | None = None  # if this is true after the wait in the queue, the request is not sent
    deadline: float = math.inf  # on the monotonic clock; applies in addition to the call's deadline
    timeout: float = math.inf  # a shorter timeout for each attempt; default: the client's

    @property
    def is_write(self) -> bool:
        return self.method != "GET" and not self.is_read_only

    @property
    def once(self) -> bool:
        """True for a write without an idempotency key. If it may have succeeded, a retry would count twice, or fail its condition."""
        return self.is_write and not self.is_repeatable and "Idempotency-Key" not in self.headers

    @property
    def may_overlap(self) -> bool:
        return not self.once and not self.goes_alone

    @property
    def needs_agreement(self) -> bool:
        """Is it an update, or a write with a condition?"""
        return self.method == "PATCH" or "If-Match" in self.headers or "If-None-Match" in self.headers

    @property
    def kind(self) -> Hashable:
        """A key for latency tracking: requests of the same kind take about equally long."""
        return self.table, self.path, self.method == "GET", self.needs_agreement, self.params.get("consistency")


def _bytes(given: Value) -> bytes:
    try:
        return given.encode() if isinstance(given, str) else memoryview(given).tobytes()  # bytes(5) would be five zeros
    except TypeError:
        raise TypeError(f"keys and values are str or bytes, not {type(given).__name__}") from None


def _base64(given: Value) -> str:
    return base64.b64encode(_bytes(given)).decode()


def _key(key: Key) -> dict[str, str]:
    return {"key": key} if isinstance(key, str) else {"key_b64": _base64(key)}


def _some(**members: Any) -> dict[str, Any]:
    return {name: value for name, value in members.items() if value is not None}


def _item(body: dict[str, Any], key: Key | None = None) -> Item:
    if key is None:
        key = _key_of(body)
    siblings = body.get("siblings")  # after a write, this is only their number
    values = tuple(base64.b64decode(one["value"]) for one in siblings) if isinstance(siblings, list) else ()
    kind = _Siblings if values else Item
    value = "" if body.get("merged") else body.get("value", "")  # in a merging table, what was written is a change and not the value
    return kind(key, binascii.a2b_base64(value), body.get("version", ""), body.get("timestamp", 0),
                body.get("expires_at"), body.get("context"), values)


def judge(request: Request, response: Response) -> bool:
    """Sets the response's `body`, and returns True if it comes from a node. No header identifies nodes, so the shape
    decides. Anything else comes from a gateway, which may have forwarded the request."""
    status = response.status_code
    if status == 304 and request.wait_s:
        return True
    if request.method == "PATCH" and status < 400:
        if (status == 200 and response.header("Content-Type") == "application/octet-stream") or (status == 204 and response.header("Ringfort-Replicas")):
            return True
    elif isinstance(body := _parsed(response.content), dict):
        marks = ("state",) if request.path.startswith("/admin/") else MARKS[request.path.rpartition("/")[2]]
        if str(body.get("code")).startswith("RF-") if status >= 400 else not body.keys().isdisjoint(marks):
            response.body = body
            return True
    response.body = {"detail": response.content[:200].decode(errors="replace") or "an empty response", "retryable": status in (429, 502, 503, 504),
                     "write_outcome": "unknown"}
    return False


def _parsed(content: bytes) -> Any:
    try:
        return json.loads(content.decode())
    except ValueError:
        return None


def _error(response: Response, status: int, problem: dict[str, Any]) -> Error:
    if response.in_doubt and problem.get("write_outcome", "not_applied" if problem is response.body else None) == "not_applied":
        problem = {**problem, "write_outcome": "unknown"}
    return (Conflict if status == 412 and "code" in problem else Refused if problem.get("code") == "RF-UPDATE-REFUSED" else Error)(status, problem)


def no_response(kind: type[Error], request: Request, detail: str, in_doubt: bool = False) -> Error:
    """Returns the error for a request to which no node has responded."""
    outcome = "unknown" if request.is_write and in_doubt else "not_applied" if request.is_write or request.prepares_write else None
    return kind(0, _some(detail=detail, write_outcome=outcome))


def _checked(response: Response) -> dict[str, Any]:
    body = response.body
    if response.status_code >= 400 or "retryable" in body:
        raise _error(response, response.status_code, body)
    return body


def _passes(error: Error) -> bool:
    """True if the error is a temporary outage, and not a rejection."""
    return error.status == 0 or bool(error.problem.get("retryable"))


def _key_of(body: dict[str, Any]) -> Key:
    return str(body["key"]) if "key" in body else base64.b64decode(body.get("key_b64", ""))
