"""The times from which a client stamps its writes. Wrong times cost a second request or an error, and never the order of writes."""
from __future__ import annotations

import base64
import dataclasses
from collections.abc import Collection
from typing import Any

from ._clock import Moment

FRESH_S = 1  # an answer that took longer has too old a time
KEEP_S = 60
DRIFT_S = 0.25  # between the two clocks, from which on the machine has slept or its clock was set


@dataclasses.dataclass
class _Time:
    node_us: int
    noted: Moment
    last_us: int  # the last stamp

    def next_us(self) -> int:
        """0: the time is of no use any more. A stamp that lags would shorten the item's life."""
        monotonic, wall = self.noted.ages()
        return max(self.node_us + int(monotonic * 10**6), self.last_us + 1) if monotonic < KEEP_S and abs(wall - monotonic) < DRIFT_S else 0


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
                self._times[table] = _Time(node_us, Moment(), last_us)

    def next(self, tables: Collection[str]) -> int:
        """A stamp for a write to these tables, or 0 if one of them has no time."""
        times = [one for one in map(self._times.get, tables) if one]
        stamps = [one.next_us() for one in times]
        if not times or len(times) < len(tables) or not all(stamps):
            return 0
        stamp = max(stamps)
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
