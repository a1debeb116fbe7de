"""One table of scenarios for all clients, so that their rules for retries (docs/clients.md) cannot drift apart."""
import itertools
import threading
from typing import NamedTuple

import pytest
from harness.drivers import CLIENTS, Driver
from harness.proxy import Answer, Proxy, Request, problem
from harness.tables import make_table

pytestmark = [pytest.mark.needs("go"), pytest.mark.slow]
NUMBERS = itertools.count()
TRIES = 3
NOT_APPLIED = {"write_outcome": "not_applied"}


class Faults:
    """What the proxy does with a try. `deliver` passes on what `late` has kept."""

    def __init__(self, node, key, table):
        self.node, self.key, self.table, self.kept, self.over = node, key, table, [], threading.Event()

    def deliver(self):
        for request in self.kept:
            request.forward()

    def passed(self, request):
        return request.forward()

    def dropped(self, _):
        pass

    def unanswered(self, request):
        request.forward()

    def delayed(self, request):
        request.forward()
        self.over.wait()

    def late(self, request):
        self.kept.append(request)

    def doubled(self, request):
        request.forward()
        return request.forward()

    def replaced(self, request):
        request.forward()
        assert self.node.put(self.key, "other", table=self.table).ok

    def overtaken(self, request):
        assert self.node.put(self.key, "other", table=self.table, w=3).ok
        return request.forward()

    def gateway(self, request):
        request.forward()
        return Answer(502, b"<html>Bad Gateway</html>")

    def page(self, _):
        return Answer(200, b"<html>Please log in</html>")

    def busy(self, _):
        return problem(503, "RF-OVERLOADED", retryable=True, **NOT_APPLIED)

    def limited(self, _):
        return problem(429, "RF-RATE-LIMITED", {"Retry-After": "0"}, retryable=True, **NOT_APPLIED)

    def draining(self, _):
        return problem(503, "RF-DRAINING", retryable=True, **NOT_APPLIED)

    def timed_out(self, request):
        request.forward()
        return problem(504, "RF-REPLICA-TIMEOUT", retryable=True, write_outcome="unknown")

    def full(self, _):
        return problem(507, "RF-DISK-RESERVE", retryable=False, **NOT_APPLIED)

    def unstampable(self, _):
        return problem(400, "RF-STAMP-UNSUPPORTED", retryable=False, **NOT_APPLIED)


class Scenario(NamedTuple):
    call: str
    tries: str  # the fault of each one; there is no other try
    ends: object  # the result, or a tuple of the error's code and outcome
    stored: object
    stamped: str = ""  # for each try, s if it has the stamp


CALLS = {
    "get": {"call": "get"}, "put": {"call": "put", "value": "1"}, "delete": {"call": "delete"}, "batch": {"call": "batch", "value": "1"},
    "count": {"call": "put", "value": "1"},  # in a table of counters
    "put if": {"call": "put", "value": "1", "if_version": None}, "put w=1": {"call": "put", "value": "1", "w": 1},
    "incr": {"call": "incr", "by": 1}, "sell": {"call": "incr", "by": -6, "min": 0}, "update": {"call": "append", "value": "1", "tries": 2},
}
UNKNOWN, BATCH = ("", "unknown"), ["", "RF-ITEM-NOT-FOUND"]
SCENARIOS = [Scenario(*row) for row in [  # the item holds 5 at first
    ("get", "dropped gateway passed", "5", "5"),
    ("get", "delayed passed", "5", "5"),
    ("get", "dropped dropped dropped", ("", ""), "5"),
    ("put", "dropped unanswered passed", "1", "1", "sss"),
    ("put", "delayed passed", "1", "1", "ss"),
    ("put", "doubled", "1", "1", "s"),
    ("put", "limited busy passed", "1", "1"),
    ("put", "replaced passed", "1", "other"),
    ("put", "late passed", "1", "1"),
    ("put", "overtaken passed", "1", "1", "s-"),
    ("put", "unstampable passed", "1", "1", "s-"),
    ("put", "dropped unstampable", ("RF-STAMP-UNSUPPORTED", "unknown"), "5"),
    ("put", "busy draining draining", ("RF-OVERLOADED", "not_applied"), "5"),
    ("put", "timed_out full", ("RF-DISK-RESERVE", "unknown"), "1"),
    ("put", "busy full", ("RF-DISK-RESERVE", "not_applied"), "5"),
    ("put", "busy gateway dropped", ("RF-OVERLOADED", "unknown"), "1"),
    ("put", "page", UNKNOWN, "5"),
    ("delete", "unanswered passed", None, None, "ss"),
    ("delete", "replaced passed", None, "other"),
    ("batch", "unanswered doubled", BATCH, "1", "ss"),
    ("batch", "overtaken passed", BATCH, "1", "s-"),
    ("count", "unanswered late doubled", "", "6", "---"),
    ("put if", "busy limited passed", "1", "1"),
    ("put if", "unanswered", UNKNOWN, "1"),
    ("put if", "overtaken", ("RF-PRECONDITION-FAILED", "not_applied"), "other"),
    ("put w=1", "dropped", UNKNOWN, "5"),
    ("incr", "busy passed", 6, "6"),
    ("incr", "unanswered", UNKNOWN, "6"),
    ("incr", "delayed", UNKNOWN, "6"),
    ("incr", "late", UNKNOWN, "6"),
    ("incr", "gateway", UNKNOWN, "6"),
    ("incr", "page", UNKNOWN, "5"),
    ("incr", "timed_out", ("RF-REPLICA-TIMEOUT", "unknown"), "6"),
    ("sell", "passed", ("RF-UPDATE-REFUSED", "not_applied"), "5"),
    ("update", "passed overtaken passed passed", "other1", "other1"),
    ("update", "passed overtaken passed overtaken", ("RF-PRECONDITION-FAILED", "not_applied"), "other"),
    ("update", "dropped passed unanswered", UNKNOWN, "51"),
]]


@pytest.fixture(scope="module")
def site(shared):
    make_table(shared, "counters", "conflict: {plugin: conflict-crdt, options: {type: counter}}")
    with Proxy(shared) as proxy:
        yield proxy


@pytest.mark.parametrize("name", CLIENTS)
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda one: f"{one.call}: {one.tries}")
def test_scenario(site, name, scenario):
    node, key, table = site.cluster.nodes[0], f"k{next(NUMBERS)}", "counters" if scenario.call == "count" else "default"
    version = node.put(key, "5", table=table, w=3).json()["version"]
    faults, script = Faults(node, key, table), scenario.tries.split()
    with Driver(name, site.cluster, urls=[site.url], table=table, tries=TRIES, timeout=8 if "delayed" in script else 60) as driver:
        site.rule = Request.forward
        for _ in range(3):  # a time for stamps, unless all answers are slow
            driver("get", key=key)
        site.requests.clear()
        site.rule = lambda request: getattr(faults, script[len(site.requests) - 1])(request)
        line = driver.ask(**{member: version if value is None else value for member, value in CALLS[scenario.call].items()}, key=key)
        faults.over.set()
    faults.deliver()
    assert ((line["error"], line["outcome"]) if "error" in line else line["result"]) == scenario.ends, line
    assert len(site.requests) == len(script)
    assert node.value(key, table=table, consistency="strong") == (scenario.stored and scenario.stored.encode())
    keys, stamps = ([request.headers.get(header) for request in site.requests] for header in ("idempotency-key", "ringfort-stamp"))
    assert len(set(keys)) == 1 and bool(keys[0]) == (scenario.call in ("put", "delete", "batch", "count"))
    assert len(set(stamps) - {None}) <= 1 and scenario.stamped in ("", "".join("s" if stamp else "-" for stamp in stamps))
