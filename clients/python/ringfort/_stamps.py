"""The times from which a client stamps its writes. Wrong times cost a second request or an error, and never the order of writes."""
from __future__ import annotations

import base64
import dataclasses
import time
from collections.abc import Collection
from typing import Any

FRESH_S = 1  # an answer that took longer has too old a time
KEEP_S = 60


@dataclasses.dataclass
class _Time:
    node_us: int
    monotonic: float
    wall: float  # the monotonic clock may stand still while the machine sleeps
    last_us: int  # the last stamp


class Stamps:
    """The last `Ringfort-Time` of each table."""

    def __init__(self) -> None:
        self._times: dict[str, _Time] = {}

    def note(self, tables: Collection[str], header: str, took_s: float) -> None:
        """Takes the header of an answer about these tables. Without one, they get no more stamps."""
        for table in tables:
            if not header.isdecimal():
                self._times.pop(table, None)
            elif took_s < FRESH_S:
                old, node_us = self._times.get(table), int(header)
                last_us = old.last_us if old and old.last_us < node_us + FRESH_S * 10**6 else 0  # else the clocks were set back
                self._times[table] = _Time(node_us, time.monotonic(), time.time(), last_us)

    def next(self, tables: Collection[str]) -> int:
        """A stamp for a write to these tables, or 0 if one of them has no time."""
        now, wall = time.monotonic(), time.time()
        times = [one for one in map(self._times.get, tables) if one and now - one.monotonic < KEEP_S and abs(wall - one.wall) < KEEP_S]
        if not times or len(times) < len(tables):
            return 0
        stamp = max(max(one.node_us + int((now - one.monotonic) * 10**6), one.last_us + 1) for one in times)
        for one in times:
            one.last_us = stamp
        return stamp


def may_stamp(operations: list[dict[str, Any]], table: str) -> bool:
    """A batch has one stamp, which cannot order two operations on one item."""
    items = {(str(one.get("table") or table),
              str(one.get("key_b64") or base64.b64encode(str(one.get("key")).encode(errors="replace")).decode())) for one in operations}
    return len(items) == len(operations) and not any("timestamp" in one for one in operations)


def may_fall_back(problem: dict[str, Any], in_doubt: bool) -> bool:
    """Is it certain that no try with the stamp takes effect? A table that takes no stamps any more cannot judge earlier tries."""
    return problem.get("code") == "RF-STAMP-PASSED" or (problem.get("code") == "RF-STAMP-UNSUPPORTED" and not in_doubt)
