"""The change feed consumer. The node assembles the feed, so the client only repeats one long-polling request."""
from __future__ import annotations

import dataclasses
import logging
import random
import urllib.parse
from collections.abc import Callable
from typing import Any, Literal

from ._messages import DeadlineExceeded, Error, Item, Key, Pause, Request, Steps, _checked, _item, _key_of, _passes, _printable, _some
from ._routes import Routes

WAIT_S = 15  # long-poll time: how long a node may delay an empty response
OUTAGE_S = 1  # longest pause between requests during an outage
LOG = logging.getLogger("ringfort")


@dataclasses.dataclass(frozen=True)
class Change:
    """One event of the change feed. Its `kind` is one of these:

    "item": `key` now has the value `item`. "deleted": `key` no longer has an item.
    "begin" and "end": a full listing. The items between them are all that exist, so discard any other keys.
    "cursor": save `cursor` together with the changes before it. All changes up to `time`, in milliseconds since the epoch, have been delivered."""

    kind: Literal["item", "deleted", "begin", "end", "cursor"]
    key: Key = ""
    item: Item | None = None
    cursor: str = ""
    time: int = 0


def _change(line: dict[str, Any]) -> Change:
    if "listing" in line:
        return Change(line["listing"])
    return Change("deleted", _key_of(line)) if line.get("deleted") else Change("item", _key_of(line), _item(line))


class Feed:
    def __init__(self, table: str, prefix: bytes, cursor: str | None, follows: bool, routes: Routes, is_closed: Callable[[], bool]) -> None:
        self._table, self._prefix, self._follows, self._routes, self._is_closed = table, prefix, follows, routes, is_closed
        self._cursor, self._wait_s, self._warning = str(cursor or "").strip(), 0, ""
        self._node = ""  # the URL that responded last
        self._in_outage = self.has_ended = False

    def step(self) -> Steps[list[Change]]:
        """Fetches the next events, if there are any."""
        try:
            page = yield from self._ask()
        except Error as error:
            if not self._outlasts(error):
                raise
            if not self._in_outage:
                LOG.warning("the feed of %s waits: %s", self._table, error)
            self._in_outage = True
            yield Pause(random.uniform(0, OUTAGE_S))
            return []
        if page.get("warning", self._warning) != self._warning:
            LOG.warning("%s", _printable(page["warning"]))
        self._cursor, self._warning, self._in_outage = page["cursor"], page.get("warning", ""), False
        if page["caught_up"]:
            self._wait_s, self.has_ended = WAIT_S, not self._follows
        lines = [_change(line) for line in page["changes"]]
        return lines if page["in_listing"] else [*lines, Change("cursor", cursor=self._cursor, time=page["time"])]

    def _ask(self) -> Steps[dict[str, Any]]:
        path = f"/api/v1/tables/{urllib.parse.quote(self._table, safe='')}/changes"
        params = _some(prefix=self._prefix, wait=f"{self._wait_s}s" if self._wait_s else None)
        request = Request("POST", path, params, _some(cursor=self._cursor or None), key=self._prefix, wait_s=self._wait_s, is_long=True,
                          is_read_only=True, skips_queue=True)
        yield from self._routes.prepare(request, [self._table])
        response = yield dataclasses.replace(request, nodes=[self._node] if self._node else [])
        if response.body.get("code") == "RF-INVALID-VALUE" and "cursor" in response.body["detail"]:
            raise ValueError("the cursor is not one that changes() has returned")
        page, self._node = _checked(response), response.url
        if page.get("stalled") and not self._follows:
            raise Error(503, {"code": "RF-QUORUM-UNAVAILABLE", "detail": page["warning"], "retryable": True})
        return page

    def _outlasts(self, error: Error) -> bool:
        """True if the feed should wait out this error. Until a node has responded once, a failure may mean wrong URLs."""
        if self._is_closed() or isinstance(error, DeadlineExceeded) or not (self._follows or error.status == 429):
            return False
        return _passes(error) and bool(self._node or error.code)
