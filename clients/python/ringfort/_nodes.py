"""What a client has learnt about its nodes: their latencies, which ones to avoid (a circuit breaker), and its budgets for hedges and retries.

Threads share this state without a lock, because a fork could copy a lock while it is held. A race costs at most one request."""
from __future__ import annotations

import collections
import dataclasses
import math
import time
from collections.abc import Hashable

FIRST_DELAY_S = 0.1  # hedging delay until a latency has been measured
DELAY_MIN_S = 0.05
PROBE_S = 1.0  # interval between probes of an avoided node, and a probe's timeout
CHECK_S = 1.5  # interval between probes of a node for which calls are waiting
RELAPSE_S = 30.0  # a node that fails again within this time is avoided twice as long as before, up to this time
LENIENCE = 1.1  # each slow probe raises the next one's time limit by this factor, since the node may just be far away


class Budget:
    """A token bucket for extra requests, which ordinary calls refill."""

    def __init__(self, size: float, share: float) -> None:
        self._size, self._share, self._tokens = size, share, size

    def earn(self) -> None:
        if self._tokens < self._size:
            self._tokens += self._share

    def take(self) -> bool:
        has_token = self._tokens >= 1
        self._tokens -= has_token
        return has_token

    def give_back(self) -> None:
        self._tokens = min(self._size, self._tokens + 1)


class Pace:
    """The latency of one kind of request, smoothed as in RFC 6298. A response counts as slow after `delay`."""

    def __init__(self) -> None:
        self.delay = FIRST_DELAY_S
        self._mean = self._deviation = 0.0

    def note(self, seconds: float) -> None:
        seconds = min(seconds, 2 * self.delay)  # so that one stall does not delay the hedging of later calls
        if self._mean:
            self._deviation += (abs(seconds - self._mean) - self._deviation) / 4
            self._mean += (seconds - self._mean) / 8
        else:
            self._mean, self._deviation = seconds, seconds / 4
        self.delay = max(DELAY_MIN_S, self._mean + 4 * self._deviation)


@dataclasses.dataclass
class Node:
    """The health of one node. Times are on the monotonic clock."""

    region: str | None = None
    failed: float = -math.inf  # the time of its last failure, while it is avoided
    is_silent: bool = False  # avoided for not responding, so calls that wait for it should move on
    is_unreachable: bool = False  # avoided because no connection could be made
    returned: float = -math.inf
    rest_s: float = PROBE_S  # the wait from its failure to the first probe
    lenience: float = 1.0
    probe_due: float = -math.inf  # a time and not a flag, since a probe's thread or task may vanish with a fork or its event loop
    probed: float = math.inf  # start time of the probe that it has not responded to yet


class Nodes:
    def __init__(self) -> None:
        self.of: dict[str, Node] = collections.defaultdict(Node)  # by URL
        self.avoided: set[str] = set()
        self.paces: dict[Hashable, Pace] = collections.defaultdict(Pace)
        self.hedges, self.retries = Budget(10, 0.01), Budget(100, 0.1)  # `retries` applies only while all nodes are overloaded

    def best(self, urls: list[str]) -> str:
        """Returns the first URL that is not avoided, or else the one whose last failure is oldest."""
        return min(urls, key=lambda url: self.of[url].failed) if self.avoided else urls[0]

    def avoid(self, url: str, is_silent: bool, is_unreachable: bool = False) -> None:
        node, now = self.of[url], time.monotonic()
        if url not in self.avoided:
            node.rest_s = min(2 * node.rest_s, RELAPSE_S) if now - node.returned < RELAPSE_S else PROBE_S
            node.probe_due, node.lenience = now + node.rest_s, 1.0
            self.avoided.add(url)
        node.failed, node.is_silent, node.is_unreachable = now, is_silent, is_unreachable

    def welcome(self, url: str) -> None:
        if url in self.avoided:
            self.avoided.discard(url)
            node = self.of[url]
            node.failed, node.is_silent, node.returned, node.probe_due = -math.inf, False, time.monotonic(), -math.inf
            node.is_unreachable = False

    def forget(self, url: str) -> None:
        """Drops the state of an address that its name no longer has."""
        self.avoided.discard(url)
        self.of.pop(url, None)

    def begin_probe(self, url: str) -> bool:
        """Registers a new probe. Returns False if it is too early for one."""
        node, now = self.of[url], time.monotonic()
        if now < node.probe_due:
            return False
        node.probed, node.probe_due = now, now + (PROBE_S if url in self.avoided else CHECK_S)
        return True

    def end_probe(self, url: str, began: float, is_well: bool, limit_s: float) -> None:
        node = self.of[url]
        node.probed = math.inf
        if not is_well and url not in self.avoided:
            self.avoid(url, is_silent=True)
        elif not is_well:
            node.is_silent = True
        elif url in self.avoided and node.failed < began:
            if time.monotonic() - began <= limit_s * node.lenience:
                self.welcome(url)
            else:
                node.lenience *= LENIENCE
