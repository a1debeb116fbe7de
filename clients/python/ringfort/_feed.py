"""The reader of a table's changes. The logs of the members say which keys have changed, and a read says what they hold now.
docs/changes.md has the rules, which all readers share."""
from __future__ import annotations

import base64
import dataclasses
import itertools
import json
import random
import time
import urllib.parse
from collections.abc import Callable
from typing import Any, Literal

from ._http import Response
from ._messages import DeadlineExceeded, Error, Item, Key, Pause, Request, Steps, _checked, _item, _key, _key_of, _passes, _some

REST_S = 0.2  # between rounds that leave nothing to read
RING_S = 1  # for which the members are taken as known
CURSOR_S = 5  # between cursors without a change: the logs go on for other tables
OUTAGE_S = 1  # at most, between the tries during an outage
SILENT_S = (1, 5)  # a member whose log has taken so long to fail is left out for so long
BATCH_MAX = 512
KNOWN_BYTES = 16 << 20  # of each of the two generations of remembered keys
ENTRY_BYTES = 200  # that such a key takes besides its text
FORMAT = "1"


@dataclasses.dataclass(frozen=True)
class Change:
    """A line of a feed. By `kind`:

    "item": `key` holds `item` now. "deleted": it holds nothing.
    "begin" and "end": the items between them are all that there are, so drop the other keys.
    "cursor": save `cursor` together with what came before it. The changes up to `time`, in milliseconds since the epoch, have come."""

    kind: Literal["item", "deleted", "begin", "end", "cursor"]
    key: Key = ""
    item: Item | None = None
    cursor: str = ""
    time: int = 0


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class _Cursor:
    """How far each member's log was read."""

    def __init__(self, prefix: bytes, text: str | None) -> None:
        self._prefix = _encode(prefix)
        self.table_id, self.time = "", 0  # without an id, the table has to be listed
        self.members: dict[str, list[Any]] = {}  # by id: position and horizon
        if not text:
            return
        try:
            saved = json.loads(base64.urlsafe_b64decode(text.strip()[1:] + "==")) if text.strip()[0] == FORMAT else {}
            if saved["prefix"] == self._prefix:
                self.table_id, self.time, self.members = saved["table"], saved["time"], dict(saved["members"])
        except (ValueError, LookupError, TypeError, AttributeError):
            raise ValueError("the cursor is not the text of one that changes() has given") from None

    def line(self) -> Change:
        saved = {"table": self.table_id, "prefix": self._prefix, "time": self.time, "members": self.members}
        return Change("cursor", cursor=FORMAT + _encode(json.dumps(saved, separators=(",", ":")).encode()), time=self.time)

    def horizon(self) -> int:
        """Records up to this time can only be copies of what was read."""
        return min((int(horizon) for _, horizon in self.members.values()), default=0)

    def pass_page(self, page: dict[str, Any]) -> None:
        entry = self.members[page["member_id"]]
        entry[:] = page["position"], page["horizon"] if page["at_end"] else entry[1]


class _Known:
    """The version of the last line of each recent key; None: it was deleted."""

    def __init__(self) -> None:
        self._new: dict[Key, str | None] = {}
        self._old: dict[Key, str | None] = {}
        self._bytes = 0

    def get(self, key: Key) -> str | None:
        return self._new.get(key, self._old.get(key, ""))

    def set(self, key: Key, version: str | None) -> None:
        if self._bytes > KNOWN_BYTES:
            self._new, self._old, self._bytes = {}, self._new, 0
        self._new[key] = version
        self._bytes += len(key) + ENTRY_BYTES


class Feed:
    def __init__(self, table: str, prefix: bytes, cursor: str | None, follows: bool, take_ring: Callable[[str, Response], None],
                 is_closed: Callable[[], bool]) -> None:
        self._table, self._prefix, self._follows, self._take_ring, self._is_closed = table, prefix, follows, take_ring, is_closed
        self._path = f"/api/v1/tables/{urllib.parse.quote(table, safe='')}"
        self._cursor, self._known = _Cursor(prefix, cursor), _Known()
        self._members: list[dict[str, Any]] = []  # without those that have left
        self._n_replicas, self._ring_due, self._cursor_due = 0, 0.0, 0.0
        self._silent_until: dict[str, float] = {}  # by the id of a member
        self._page: dict[str, Any] | None = None  # during a listing: the parameters of its next page
        self._wanted: dict[Key, bool] = {}  # False: a read of all replicas has failed
        self._batch_max = BATCH_MAX
        self._local_to = ""  # another region of a `local` table has other states, so it counts as another table
        self._rests = self._owes_cursor = self._has_caught_up = self.has_ended = False

    def step(self) -> Steps[list[Change]]:
        """The next lines, if any. A step that fails can be repeated."""
        try:
            if self._page is not None:
                return (yield from self._list())
            if self._wanted:
                return (yield from self._read_items())
            if self._owes_cursor:
                self._owes_cursor, self._cursor_due = False, time.monotonic() + CURSOR_S
                self.has_ended = self._has_caught_up and not self._follows
                return [self._cursor.line()]
            if self._rests:
                yield Pause(REST_S)
            yield from self._read_ring()
            return (yield from self._read_logs() if self._cursor.table_id else self._begin_listing())
        except Error as error:
            if not self._members or not _passes(error) or self._is_closed() or isinstance(error, DeadlineExceeded):
                raise
            yield Pause(random.uniform(0, OUTAGE_S))
            return []

    def _request(self, *parts: Any, **more: Any) -> Request:
        return dataclasses.replace(Request(*parts, **more), table=self._table, key=self._prefix, is_long=True, is_of_feed=True)

    def _read_ring(self) -> Steps[None]:
        """A new member holds the horizon where it is, until it was read to its end."""
        if time.monotonic() >= self._ring_due:
            response = yield Request("GET", "/api/v1/ring", {"table": self._table}, table=self._table, key=self._prefix)
            ring = _checked(response)
            self._take_ring(self._table, response)
            self._members = [member for member in ring["nodes"] if member["state"] != "left"]
            self._n_replicas, self._ring_due = ring["n"], time.monotonic() + RING_S
            self._local_to = ring.get("local_to", "")
            horizon = self._cursor.horizon()
            for member in self._members:
                self._cursor.members.setdefault(member["id"], ["", horizon])

    def _read_log(self, member: dict[str, Any], position: str, horizon: int) -> Steps[dict[str, Any] | None]:
        """None: the member cannot answer now, which holds nothing up. It may not know a new table yet."""
        began = time.monotonic()
        if not member["alive"] or began < self._silent_until.get(member["id"], 0):
            return None
        params = _some(member=member["name"], position=position or None, prefix=self._prefix, newer_than=horizon)
        try:
            page = _checked((yield self._request("GET", f"{self._path}/log", params, tries=2)))
        except Error as error:
            if self._is_closed() or isinstance(error, DeadlineExceeded):
                raise
            if _passes(error) or error.status >= 500 or error.code in ("RF-TABLE-NOT-FOUND", "RF-NODE-NOT-FOUND"):
                if time.monotonic() - began >= SILENT_S[0]:
                    self._silent_until[member["id"]] = time.monotonic() + SILENT_S[1]
                return None
            is_old = error.code == "RF-ROUTE-NOT-FOUND"
            why = "it, or the node that was asked, runs a release without a change log" if is_old else error.problem.get("detail")
            raise Error(error.status, {**error.problem, "detail": f"cannot read the log of {member['name']}: {why}"}) from None
        return page if page["member_id"] == member["id"] else None

    # ---- A listing

    def _begin_listing(self) -> Steps[list[Change]]:
        """The ends of the logs are taken first, so a write during the listing is read afterwards."""
        for member in self._members:
            page = yield from self._read_log(member, "end", 0)
            while page and not page["at_end"]:
                page = yield from self._read_log(member, page["position"], 0)
            if page:
                self._cursor.pass_page(page)
                self._cursor.table_id = page["table_id"] + self._local_to
        self._rests = not self._cursor.table_id
        if self._rests:
            return []
        self._known, self._page = _Known(), {"values": "true", "limit": 1000, "prefix": self._prefix}
        return [Change("begin")]

    def _list(self) -> Steps[list[Change]]:
        params = self._page or {}
        page = _checked((yield self._request("GET", f"{self._path}/items", params)))
        lines = [Change("item", item.key, item) for item in map(_item, page["items"])]
        if "cursor" in page:
            params["cursor"] = page["cursor"]
            return lines
        self._page, self._owes_cursor = None, True
        return [*lines, Change("end")]

    # ---- A round

    def _read_logs(self) -> Steps[list[Change]]:
        """Reads a page of each log, and notes its keys."""
        cursor, horizon, pages = self._cursor, self._cursor.horizon(), []
        for member in self._members:
            if page := (yield from self._read_log(member, cursor.members[member["id"]][0], horizon)):
                pages.append(page)
        if any(page["gap"] or page["table_id"] + self._local_to != cursor.table_id for page in pages):
            cursor.table_id, self._has_caught_up, self._rests = "", False, True  # members may differ for a while
            return []
        for page in pages:
            cursor.pass_page(page)
            for change in page["changes"]:
                key = _key_of(change)
                if "version" not in change or (self._known.get(key) or "") < change["version"]:
                    self._wanted[key] = True
        n_ends = sum(page["at_end"] for page in pages)
        if n_ends == len(self._members):  # until then, a member that has left holds the horizon for the rows that only it had
            cursor.members = {member["id"]: cursor.members[member["id"]] for member in self._members}
        self._has_caught_up = 0 < n_ends == sum(member["alive"] for member in self._members)
        if self._has_caught_up:
            cursor.time = max(cursor.time, min(page["time"] for page in pages))
        self._rests, self._batch_max = n_ends == len(pages), BATCH_MAX
        self._owes_cursor = time.monotonic() >= self._cursor_due or (self._has_caught_up and not self._follows)
        return []

    def _read_items(self) -> Steps[list[Change]]:
        """A row that only one replica has must be found now: its later copies may be too old to be named again."""
        keys = list(itertools.islice(self._wanted, self._batch_max))
        asks: dict[bool, dict[str, Any]] = {True: {"r": self._n_replicas}, False: {"consistency": "strong"}}
        reads = [{"op": "get", **_key(key), **asks[self._wanted[key]]} for key in keys]
        response = yield self._request("POST", "/api/v1/batch", json={"table": self._table, "operations": reads}, is_repeatable=True)
        if response.status_code == 413 and len(keys) > 1:
            self._batch_max = len(keys) // 2
            return []
        lines, waits = [], False
        for key, result in zip(keys, _checked(response)["results"]):
            status, body = result["status"], result["body"]
            if status < 400 or body.get("code") == "RF-ITEM-NOT-FOUND":
                lines += self._take_item(key, _item(body, key) if status < 400 else None)
            elif status == 413 and len(keys) > 1:
                self._batch_max = len(keys) // 2
            elif self._wanted[key] and status != 429:
                self._wanted[key] = False
            elif body.get("retryable") or lines:  # the lines so far are given before an error
                waits = True
            else:
                raise Error(status, body)
        if waits and not lines:
            yield Pause(random.uniform(0, OUTAGE_S))
        return lines

    def _take_item(self, key: Key, item: Item | None) -> list[Change]:
        is_news = item is not None or self._known.get(key) is not None
        del self._wanted[key]
        self._known.set(key, item.version if item else None)
        self._owes_cursor |= is_news
        return [Change("item" if item else "deleted", key, item)] if is_news else []
