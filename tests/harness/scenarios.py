"""One table of scenarios for all clients and the command line, so that their rules for retries (docs/clients.md) cannot drift apart."""
import contextlib
import itertools
import threading
from typing import NamedTuple

from harness.proxy import Answer, Proxy, Request, problem, refusing_keys
from harness.tables import make_table

NUMBERS = itertools.count()
TRIES = 3
NOT_APPLIED = {"write_outcome": "not_applied"}
JSON = {"Content-Type": "application/json"}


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

    def json_gateway(self, request):
        request.forward()
        return Answer(502, b'{"message": "Bad Gateway", "code": "BAD_GATEWAY"}', JSON)

    def json_page(self, _):
        return Answer(200, b'{"message": "Please log in"}', JSON)

    def json_missing(self, _):
        return Answer(404, b'{"message": "No route", "code": 404}', JSON)

    def keyless(self, request):
        return refusing_keys(Request.forward)(request)

    def forgotten(self, _):
        return problem(410, "RF-ANSWER-FORGOTTEN", retryable=False, write_outcome="applied")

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
    has_keys: bool = True  # False: the client is configured to send no idempotency keys

    @property
    def table(self):
        return "counters" if self.call == "count" else "default"

    @property
    def timeout(self):
        """Seconds for each try."""
        return 8 if "delayed" in self.tries else 60

    def __str__(self):
        return f"{'' if self.has_keys else 'without keys, '}{self.call}: {self.tries}"


CALLS = {
    "get": {"call": "get"}, "put": {"call": "put", "value": "1"}, "delete": {"call": "delete"}, "batch": {"call": "batch", "value": "1"},
    "count": {"call": "put", "value": "1"},  # in a table of counters
    "put if": {"call": "put", "value": "1", "if_version": None}, "put w=1": {"call": "put", "value": "1", "w": 1},
    "incr": {"call": "incr", "by": 1}, "sell": {"call": "incr", "by": -6, "min": 0}, "update": {"call": "append", "value": "1", "tries": 2},
    "delete if": {"call": "delete", "if_exists": True}, "touch": {"call": "touch", "ttl": 600},
}
UNKNOWN, BATCH = ("", "unknown"), ["", "RF-ITEM-NOT-FOUND"]
SCENARIOS = [Scenario(*row) for row in [  # the item holds 5 at first
    ("get", "dropped gateway passed", "5", "5"),
    ("get", "delayed passed", "5", "5"),
    ("get", "dropped dropped dropped", ("", ""), "5"),
    ("get", "json_gateway passed", "5", "5"),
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
    ("put", "json_gateway passed", "1", "1"),
    ("put", "json_page", UNKNOWN, "5"),
    ("put w=1", "dropped", UNKNOWN, "5"),
    ("delete", "json_page", UNKNOWN, "5"),
    ("delete", "json_missing", UNKNOWN, "5"),
    ("delete", "unanswered passed", None, None, "ss"),
    ("delete", "replaced passed", None, "other"),
    ("batch", "unanswered doubled", BATCH, "1", "ss"),
    ("batch", "overtaken passed", BATCH, "1", "s-"),
    ("batch", "json_page", UNKNOWN, "5"),
    ("count", "unanswered late doubled", "", "6", "---"),
    ("put if", "unanswered doubled", "1", "1", "--"),
    ("put if", "replaced passed", "1", "other"),
    ("put if", "late overtaken", ("RF-PRECONDITION-FAILED", "not_applied"), "other"),
    ("delete if", "unanswered doubled", None, None, "--"),
    ("incr", "busy unanswered doubled", 6, "6", "---"),
    ("incr", "late passed", 6, "6"),
    ("incr", "json_gateway timed_out passed", 6, "6"),
    ("incr", "replaced passed", 6, "other"),
    ("incr", "unanswered dropped dropped", UNKNOWN, "6"),
    ("incr", "keyless", ("RF-BAD-REQUEST", "not_applied"), "5"),
    ("incr", "unanswered keyless", ("RF-BAD-REQUEST", "unknown"), "6"),
    ("incr", "unanswered forgotten", ("RF-ANSWER-FORGOTTEN", "applied"), "6"),
    ("incr", "json_page", UNKNOWN, "5"),
    ("sell", "unanswered passed", ("RF-UPDATE-REFUSED", "not_applied"), "5"),
    ("touch", "unanswered passed", True, "5"),
    ("touch", "json_missing", UNKNOWN, "5"),
    ("update", "passed unanswered passed", "51", "51"),
    ("update", "passed late overtaken passed passed", "other1", "other1"),
]] + [Scenario(*row, has_keys=False) for row in [
    ("put if", "busy limited passed", "1", "1"),
    ("put if", "unanswered", UNKNOWN, "1"),
    ("put if", "overtaken", ("RF-PRECONDITION-FAILED", "not_applied"), "other"),
    ("delete if", "unanswered", UNKNOWN, None),
    ("touch", "unanswered gateway passed", True, "5"),
    ("incr", "busy passed", 6, "6"),
    ("incr", "unanswered", UNKNOWN, "6"),
    ("incr", "delayed", UNKNOWN, "6"),
    ("incr", "late", UNKNOWN, "6"),
    ("incr", "gateway", UNKNOWN, "6"),
    ("incr", "json_gateway", UNKNOWN, "6"),
    ("incr", "page", UNKNOWN, "5"),
    ("incr", "timed_out", ("RF-REPLICA-TIMEOUT", "unknown"), "6"),
    ("sell", "passed", ("RF-UPDATE-REFUSED", "not_applied"), "5"),
    ("update", "passed overtaken passed passed", "other1", "other1"),
    ("update", "passed overtaken passed overtaken", ("RF-PRECONDITION-FAILED", "not_applied"), "other"),
    ("update", "dropped passed unanswered", UNKNOWN, "51"),
]]


@contextlib.contextmanager
def scenario_site(cluster):
    """The proxy for `play`."""
    make_table(cluster, "counters", "conflict: {plugin: conflict-crdt, options: {type: counter}}")
    with Proxy(cluster) as proxy:
        yield proxy


def play(site, scenario, ask, prepare=None):
    """ask(**call) makes a call of CALLS through the proxy, and returns the line of a driver. prepare(key) runs before the faults begin, and
    gets the client a time for stamps. Without it, no stamps are expected."""
    node, key, table = site.cluster.nodes[0], f"k{next(NUMBERS)}", scenario.table
    version = node.put(key, "5", table=table, w=3).json()["version"]
    faults, script, tries = Faults(node, key, table), scenario.tries.split(), []

    def rule(request):
        tries.append(request)
        return getattr(faults, script[len(tries) - 1])(request)

    site.rule = Request.forward
    if prepare:
        prepare(key)
    site.requests.clear()
    site.rule = rule
    try:
        line = ask(**{member: version if value is None else value for member, value in CALLS[scenario.call].items()}, key=key)
    finally:
        faults.over.set()
    faults.deliver()
    assert ((line["error"], line["outcome"]) if "error" in line else line["result"]) == scenario.ends, line
    assert len(tries) == len(site.requests) == len(script)
    assert node.value(key, table=table, consistency="strong") == (scenario.stored and scenario.stored.encode())
    writes = [request for request in tries if request.method != "GET"]
    keys, stamps = ([request.headers.get(header) for request in writes] for header in ("idempotency-key", "ringfort-stamp"))
    assert all(bool(one) == (scenario.has_keys and scenario.call != "put w=1") for one in keys)
    assert not scenario.has_keys or len(set(keys)) == len({request.headers.get("if-match") for request in writes}), "one key for each write"
    assert len(set(stamps) - {None}) <= 1 and (not prepare or scenario.stamped in ("", "".join("s" if stamp else "-" for stamp in stamps)))
