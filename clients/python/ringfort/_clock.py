"""Time that also passes while the machine sleeps."""
from __future__ import annotations

import time


class Moment:
    """Now, by two clocks. The monotonic one stands still while a laptop or a virtual machine sleeps, and the wall clock can be set back."""

    __slots__ = ("_monotonic", "_wall")

    def __init__(self) -> None:
        self._monotonic, self._wall = time.monotonic(), time.time()

    def ages(self) -> tuple[float, float]:
        """The seconds since then, by the monotonic clock and by the wall clock."""
        return time.monotonic() - self._monotonic, time.time() - self._wall

    def age(self) -> float:
        """At most so many seconds have passed."""
        return max(self.ages())
