"""Whatever makes valid requests fail, `health`, the console's failure count and the shipped alerts agree with what clients see."""
import collections
import contextlib
import dataclasses
import itertools
import os
import re
import signal
import threading
import time
from collections.abc import Callable

import pytest
import requests
from harness.backups import SIBLINGS, write
from harness.cluster import ROOT, Cluster, Node, Threads, attempt, each, until, user_files
from harness.data_files import flip
from harness.edge import Raw
from harness.indexes import definition, gate_index_files, query
from harness.metrics import scrape
from harness.mishaps import launch, set_clock, wipe
from harness.plugins import add_crashing_plugin, disable_crashing_plugin, take_plugins
from harness.preload import preloaded, restart_with_slow_disk
from harness.prometheus import scraped
from harness.settings import NO_CHANGE_LOG, NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT
from harness.tables import apply, make_table

ALL_REPLICAS = "replication: {n: 4, write_quorum: 4, read_quorum: 4}"
INDEX = "indexes: {by_a: /a}"
FULL_DISK = """#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>
#define FULL(name, type) int name(const char *path, struct type *disk) { \\
    int result = ((int (*)(const char *, struct type *))dlsym(RTLD_NEXT, #name))(path, disk); \\
    if (access(getenv("RINGFORT_GATE"), F_OK) == 0) disk->f_bavail = disk->f_bfree = disk->f_blocks / 100; \\
    return result; }
FULL(statvfs, statvfs)
FULL(statvfs64, statvfs64)
"""
BROKEN_DISK = """#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int fd) { return access(getenv("RINGFORT_GATE"), F_OK) == 0 ? (errno = EIO, -1) : syscall(SYS_fdatasync, fd); }
"""
# Only allocations of about one value's size fail, so that the node can still serve its metrics and talk to its peers.
UNALLOCATABLE = 300_000
NO_MEMORY = f"""#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#define FAILS(name, parameters, arguments) void *name parameters {{ \\
    static void *(*_Atomic real) parameters; \\
    if (size >= {UNALLOCATABLE} && size < {UNALLOCATABLE} + 1000 && access(getenv("RINGFORT_GATE"), F_OK) == 0) return errno = ENOMEM, NULL; \\
    if (real == NULL) real = (void *(*) parameters)dlsym(RTLD_NEXT, #name); \\
    return real arguments; }}
FAILS(realloc, (void *old, size_t size), (old, size))
FAILS(malloc, (size_t size), (size)) /* an optimized build calls this for realloc(NULL, size) */
"""
UNREADABLE_DISK = """#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>
#define FAILS(name, parameters, arguments) ssize_t name parameters { \\
    if (access(getenv("RINGFORT_GATE"), F_OK) == 0) return errno = EIO, -1; \\
    return ((ssize_t (*) parameters)dlsym(RTLD_NEXT, #name)) arguments; }
FAILS(pread, (int fd, void *to, size_t size, off_t at), (fd, to, size, at))
FAILS(preadv2, (int fd, const struct iovec *parts, int n, off_t at, int flags), (fd, parts, n, at, flags))
"""


def put(node, key):
    return node.put(key, "v", table="t")


def get(node, key):
    return node.get(key, table="t", consistency="strong")


def query_index(node, key):
    return query(node, "t", "by_a")


def batch(node, key):
    operations = [{"op": "put", "table": table, "key": key, "value": ""} for table in ("t", "default")]
    return node.request("POST", "/api/v1/batch", json={"operations": operations})


class Clients(Threads):
    """Send requests to one node until the end of the `with` block. `codes` counts the results, with None for a success."""

    def __init__(self, node, send, n_threads=1):
        self.codes, self.done, self.lock, self.keys = collections.Counter(), threading.Event(), threading.Lock(), itertools.count()
        self.threads = [threading.Thread(target=self.run, args=(Node(node.cluster, node.number), send)) for _ in range(n_threads)]

    def run(self, node, send):
        while not self.done.wait(0.05):
            try:
                body = send(node, f"k{next(self.keys) % 200}").json()
            except requests.exceptions.RequestException:
                body = {"code": "no response"}
            with self.lock:
                self.codes.update([one["body"].get("code") for one in body["results"]] if "results" in body else [body.get("code")])


# ---- Faults. Each gets a running cluster with four nodes, and clients then use the first node.

def kill_two(cluster):
    each(Node.kill, cluster.nodes[2:])


def freeze_one(cluster):
    cluster.nodes[3].freeze()


def hang_disk(cluster):
    restart_with_slow_disk(cluster.nodes[3], cluster.dir).write_text("600000")


def restart_with_library(cluster, node, source):
    gate = cluster.dir / "gate"
    with preloaded(cluster.dir, source, RINGFORT_GATE=gate):
        node.stop()
        node.start()
    gate.touch()


def fill_disk(cluster):
    restart_with_library(cluster, cluster.nodes[3], FULL_DISK)


def break_disk(cluster):
    restart_with_library(cluster, cluster.nodes[3], BROKEN_DISK)


def fail_allocations(cluster):
    restart_with_library(cluster, cluster.nodes[0], NO_MEMORY)


def fail_reads(cluster):
    """The first node cannot read its SSTables or its change log."""
    write(cluster.nodes[0], "t", {f"k{i}": b"v" for i in range(200)})
    assert cluster.nodes[0].request("POST", "/admin/v1/flush").ok
    restart_with_library(cluster, cluster.nodes[0], UNREADABLE_DISK)


def fill_engine(cluster):
    write(cluster.nodes[0], "t", {f"large{i}": bytes(10_000) for i in range(400)})
    assert all(node.request("POST", "/admin/v1/flush").ok for node in cluster.nodes)
    assert apply(cluster.nodes[0], "version: 1\ntable: t\nstorage: {plugin: storage-memory, options: {max_size: 1MiB}}\n", "t").ok


def disable_plugin(cluster):
    disable_crashing_plugin(cluster, "t")


def crash_plugin(node, key):
    """Enabling the plugin first keeps the node from disabling it after three crashes."""
    node.cluster.ask(node, "plugin", "enable", "conflict-crashes")
    return put(node, f"!{key}")


def remove_plugin(cluster):
    for node in cluster.nodes:
        take_plugins(node, "conflict-siblings")


def remove_index_plugin(cluster):
    for node in cluster.nodes:
        take_plugins(node, "index-json")


def hold_index_build(cluster):
    hold, _ = gate_index_files(cluster, cluster.nodes)
    assert cluster.nodes[0].put("k", "{}", table="t", w=4).ok
    each(lambda node: cluster.ask(node, "flush"), cluster.nodes)
    hold.touch()
    assert apply(cluster.nodes[0], definition("t", ALL_REPLICAS, INDEX), "t").ok


def remove_first_plugin(cluster):
    take_plugins(cluster.nodes[0], "conflict-siblings")


def reload(node, settings):
    node.configure(settings)
    node.cluster.ask(node, "config", "reload")


def fill_audit_disk(cluster):
    reload(cluster.nodes[0], {"audit.file": "/dev/full", "audit.write": "[t]"})


def skew_clock(cluster):
    set_clock(cluster.nodes[0], 3_600_000)


def limit_memory(cluster):
    reload(cluster.nodes[0], {"limits.max_value": "512KiB", "limits.client_memory": "1MiB"})
    head = f"PUT /api/v1/tables/t/items/held HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {cluster.token}\r\nContent-Length: 500000\r\n\r\n"
    return [Raw(cluster.nodes[0].port, cluster.dir / "ca.crt").send(head) for _ in range(2)]


def limit_connections(cluster):
    reload(cluster.nodes[0], {"limits.max_connections": 1})


def corrupt_files(cluster):
    write(cluster.nodes[0], "t", {f"k{i}": b"v" for i in range(200)})
    for node in cluster.nodes:
        assert node.request("POST", "/admin/v1/flush").ok
    each(Node.stop, cluster.nodes)
    for path in (path for node in cluster.nodes for path in user_files(node.dir / "data")):
        flip(path, 20)
    cluster.start_all()


def lose_logs(cluster):
    """Each of these nodes restarts by itself when its peers reveal the loss, and refuses connections meanwhile."""
    write(cluster.nodes[0], "t", {f"k{i}": b"v" for i in range(200)})
    each(Node.kill, cluster.nodes[1:])
    for node in cluster.nodes[1:]:
        for path in (node.dir / "data").rglob("*.wal"):
            path.unlink()
    processes = [launch(node) for node in cluster.nodes[1:]]
    until(lambda: all(node.log().count("event=started") == 3 for node in cluster.nodes[1:]), "the nodes have restarted")
    return processes


def begin_restore(cluster):
    assert apply(cluster.nodes[0], "version: 1\ntable: closed\nrestoring: {backup: b, source: s, id: a1, units: 2, done: [0]}\n", "closed").ok


def start_alone(cluster):
    each(Node.kill, cluster.nodes)
    wipe(cluster.nodes[0])
    return [launch(cluster.nodes[0])]


def leave(cluster):
    cluster.ask(cluster.nodes[1], "cluster", "leave", "n1")
    cluster.ask(cluster.nodes[1], "cluster", "commit")


def drain(cluster):
    """The stopping node cannot reach all replicas, so it sends clients elsewhere."""
    cluster.nodes[3].kill()
    cluster.nodes[0].sees("n1", "n2", "n3")
    os.kill(cluster.nodes[0].pid, signal.SIGTERM)


def read_feed(node, _key=None):
    return node.request("POST", "/api/v1/tables/t/changes", json={"cursor": node.cluster.cursor, "prefix": "quiet"})


def overtake_consumer(cluster):
    """Overwrites the change log during each listing of a consumer, until the consumer is told so."""
    cluster.cursor = None

    def is_rejected():
        body = read_feed(cluster.nodes[0]).json()
        cluster.cursor = body.get("cursor", cluster.cursor)
        for _ in range(8 * body.get("in_listing", 0)):
            write(cluster.nodes[0], "t", {"k": bytes(4 << 20)})
        return body.get("code") == "RF-LOG-TOO-SHORT"
    until(is_rejected, "the log is too short")


@dataclasses.dataclass
class Case:
    code: str                          # what clients get
    fault: Callable = lambda cluster: None
    cause: str = ""                    # another problem that `health` must report
    alert: str = ""                    # another alert that must fire
    table: str = ""                    # the definition of the table t
    settings: dict = dataclasses.field(default_factory=dict)
    send: Callable = put
    n_clients: int = 1
    is_outage: bool = True             # critical; otherwise a rejection, which leaves the verdict to other problems
    is_member: bool = True             # other nodes get the first node's reports
    is_scraped: bool = True            # the first node knows the token of Prometheus


CASES = {
    "dead replicas": Case("RF-QUORUM-UNAVAILABLE", kill_two, "node_down", "RingfortKeysUnavailable", settings=SHORT_DEATH),
    "a frozen replica": Case("RF-REPLICA-TIMEOUT", freeze_one, table=ALL_REPLICAS, settings=NO_DEATH | SHORT_TIMEOUT),
    "a replica whose disk hangs": Case("RF-CIRCUIT-OPEN", hang_disk, table=ALL_REPLICAS, settings=SHORT_TIMEOUT, n_clients=32),
    "a full disk": Case("RF-DISK-RESERVE", fill_disk, "disk_full", "RingfortDiskFull", ALL_REPLICAS),
    "a broken disk": Case("RF-QUORUM-UNAVAILABLE", break_disk, "disk_failed", "RingfortNodeProblem", ALL_REPLICAS),
    "unreadable files": Case("RF-DATA-CORRUPT", fail_reads, table="replication: {n: 1}", send=get),
    "an unreadable change log": Case("RF-OVERLOADED", fail_reads, send=lambda node, key: node.request("GET", "/api/v1/tables/t/log")),
    "a failing allocator": Case("RF-NO-MEMORY", fail_allocations, send=lambda node, key: node.put(key, bytes(UNALLOCATABLE), table="t")),
    "a full engine": Case("RF-DISK-RESERVE", fill_engine, "engine_full", "RingfortEngineFull", "storage: {plugin: storage-memory}"),
    "a disabled plugin": Case("RF-PLUGIN-OFF", disable_plugin, "table_unusable", "RingfortKeysUnavailable", "conflict: {plugin: conflict-crashes}"),
    "a crashing plugin": Case("RF-PLUGIN-FAILED", table="conflict: {plugin: conflict-crashes}", send=crash_plugin),
    "a missing plugin": Case("RF-QUORUM-UNAVAILABLE", remove_plugin, "table_unusable", "RingfortKeysUnavailable", SIBLINGS, send=batch),
    "a forwarded batch": Case("RF-REPLICA-TIMEOUT", remove_first_plugin, "table_unusable", "RingfortKeysUnavailable", SIBLINGS + ALL_REPLICAS, SHORT_TIMEOUT,
                              send=batch),
    "an index being built": Case("RF-INDEX-BUILDING", hold_index_build, "index_building", table=ALL_REPLICAS, send=query_index),
    "a missing index plugin": Case("RF-INDEX-PLUGIN-FAILED", remove_index_plugin, "plugin_problem", "RingfortNodeProblem", INDEX, send=query_index),
    "a full audit disk": Case("RF-AUDIT-BEHIND", fill_audit_disk, "audit_behind", "RingfortAuditBehind", send=batch),
    "a wrong clock": Case("RF-CLOCK-OFFSET", skew_clock, "clock_off", "RingfortClockOff"),
    "load shedding": Case("RF-OVERLOADED", freeze_one, table=ALL_REPLICAS, settings=NO_DEATH | {"limits.max_requests": 1, "limits.request_timeout": "5s"},
                          n_clients=16),
    "the memory limit": Case("RF-OVERLOADED", limit_memory, settings={"limits.body_timeout": "10m"},
                             send=lambda node, key: node.put(key, bytes(200_000), table="t")),
    "the connection limit": Case("RF-OVERLOADED", limit_connections),
    "corrupt files": Case("RF-DATA-CORRUPT", corrupt_files, "data_damaged", "RingfortDataDamaged", "replication: {n: 1}", send=get),
    "lost logs": Case("RF-REPLICAS-REBUILDING", lose_logs, "data_damaged", "RingfortDataDamaged", send=get),
    "a restore": Case("RF-TABLE-RESTORING", begin_restore, "table_restoring", send=lambda node, key: node.put(key, "v", table="closed")),
    "a rate limit": Case("RF-RATE-LIMITED", table="requests_per_second: 1", is_outage=False),
    "too many siblings": Case("RF-TOO-MANY-SIBLINGS", table="conflict: {plugin: conflict-siblings, options: {max_siblings: 2}}", is_outage=False,
                              send=lambda node, key: node.put("one", key, table="t")),
    "no change log": Case("RF-CHANGE-LOG-OFF", settings=NO_CHANGE_LOG, is_outage=False, send=lambda node, key: node.request("GET", "/api/v1/tables/t/log")),
    "a client's clock": Case("RF-STAMP-AHEAD", is_outage=False, send=lambda node, key: node.request(
        "PUT", f"/api/v1/tables/t/items/{key}", data="v", headers={"Idempotency-Key": key, "Ringfort-Stamp": str(time.time_ns() // 1000 + 10**9)})),
    "a short change log": Case("RF-LOG-TOO-SHORT", overtake_consumer, table="replication: {n: 1}", is_outage=False, send=read_feed,
                               settings={"storage.change_log": "1B", "storage.wal_max": "16MiB"}),
    "a stopping node": Case("RF-DRAINING", drain, "node_stopping", table="replication: {n: 4}", settings=SHORT_DEATH | {"limits.drain_delay": "10m"},
                            is_outage=False, send=lambda node, key: node.put(key, "v", table="t", w=4)),
    "a node without a cluster": Case("RF-STARTING", start_alone, "not_ready", "RingfortScrapeFails", is_outage=False, is_member=False, is_scraped=False),
    "a node that has left": Case("RF-NODE-LEFT", leave, "not_ready", "RingfortNodeNotReady", is_outage=False, is_member=False),
}
# The other codes that count as errors. They pass the same counter, and tests/unit/server/test_failures.c checks how they are classified.
NOT_PROVOKED = {
    "is only counted for a forwarded response with a code that this release does not know": "INTERNAL",
    "reaches clients as another code, as in the cases of the broken disk, unreadable files and an unreadable change log": "IO-ERROR",
    "has its own test, because clients get another code": "LIMIT",
    "never answer a request for items": "CORRUPT TRUNCATED WRONG-VERSION CONFIG-INVALID PLUGIN-REFUSED PEER-REFUSED CANNOT-SAY NOT-PERMITTED",
}


def health(node):
    found = node.request("GET", "/admin/v1/health").json()
    return found["verdict"], {problem["code"]: problem for problem in found["problems"]}


def errors(node):
    samples = scrape(node)["ringfort_client_errors_total"]["samples"]
    return collections.Counter({dict(labels)["code"]: count for labels, count in samples.items()})


def failures_in_console(node):
    """The column Failed/s for n1, and the last point of the chart of the whole cluster."""
    figures = {one["name"]: one.get("figures", {}) for one in node.status()["nodes"]}
    return figures["n1"].get("failures_per_second"), *node.request("GET", "/admin/v1/history").json()["failures_per_second"][-1:]


def test_only_valid_requests_count(shared):
    """Every code with a 5xx status has a case above, or a reason why not. A client's own mistakes and the probes are no failures."""
    node = shared.nodes[0]
    codes = re.findall(r'RC\(\w+, 5\d\d, \d, "([\w-]+)"', (ROOT / "src/base/rc.def").read_text())
    covered = {case.code for case in CASES.values()} | {f"RF-{code}" for names in NOT_PROVOKED.values() for code in names.split()}
    assert set(errors(node)) == covered >= set(codes) - {"RF-NOT-IMPLEMENTED", "RF-HTTP-VERSION"}
    begin_restore(shared)
    answers = [node.get("none"), node.get("k", table="none"), node.put("", "v"), node.put("k", "v"), node.get("k", table="closed"),
               node.request("GET", "/api/v1/item?key=k", headers={"Authorization": None}), node.request("GET", "/health/ready")]
    assert [answer.status_code for answer in answers] == [404, 404, 422, 201, 503, 401, 200]
    assert +errors(node) == {"RF-TABLE-RESTORING": 1} and node.metric("ringfort_client_requests_total") == 6


@pytest.mark.needs("prometheus")
@pytest.mark.parametrize("name", CASES)
def test_monitoring_agrees_with_clients(name, tmp_path):
    case = CASES[name]
    with Cluster(4, case.settings, start=False) as cluster, contextlib.ExitStack() as cleanup:
        if "conflict-crashes" in case.table:
            add_crashing_plugin(cluster)
        cluster.start_all()
        first = cluster.nodes[0]
        observer = cluster.nodes[1] if case.is_member else first
        make_table(cluster, "t", case.table)
        prometheus = cleanup.enter_context(scraped(cluster, tmp_path, is_hurried=True))
        until(lambda: health(observer) == ("healthy", {}) and not prometheus.firing(), lambda: f"all is well: {health(observer)} {prometheus.firing()}")
        cleanup.callback(each, lambda node: cluster.cli("dev", "kill", node.name, check=False), cluster.nodes)
        held = case.fault(cluster)  # noqa: F841 (connections stay open while they are referenced)
        before = until(lambda: attempt(errors, first), "the node responds")
        with Clients(first, case.send, case.n_clients) as clients:
            until(lambda: clients.codes[case.code], lambda: f"clients get {case.code}: {clients.codes}")

            def is_in_health():
                verdict, problems = health(observer)
                if not case.is_member:
                    return verdict == "unavailable" and case.cause in problems
                failing = problems.get("requests_fail" if case.is_outage else "requests_rejected", {})
                expected = ("unavailable", "critical") if case.is_outage else ("degraded" if case.cause else "healthy", "warning")
                # The advice names the most frequent error. On a slow machine, timeouts can outnumber the rejections of an open circuit.
                codes = case.code, str(clients.codes.copy().most_common(1)[0][0])
                return ((verdict, failing.get("severity")) == expected and
                        failing["nodes"] == ["n1"] and any(code in failing["advice"] for code in codes) and problems.keys() >= {case.cause} - {""})
            until(is_in_health, lambda: f"health agrees with {clients.codes}: {health(observer)}")
            until(lambda: not case.is_member or all(failures_in_console(observer)), lambda: f"the console counts: {failures_in_console(observer)}")
            wanted = {"RingfortClientErrors" * case.is_scraped, case.alert, "RingfortRequestsFail" * case.is_outage} - {""}
            until(lambda: prometheus.firing().keys() >= wanted, lambda: f"{wanted} fire: {prometheus.firing()}")
            assert case.is_outage or not case.is_member or "critical" not in {labels["severity"] for labels in prometheus.firing().values()}
        assert (errors(first) - before)[case.code] == clients.codes[case.code], clients.codes


@pytest.mark.slow
def test_forwarded_client_errors_are_no_failures():
    """A node reads the code of a forwarded response from its body, and counts RF-INTERNAL if it finds none. The response to HEAD has no body."""
    with Cluster() as cluster:
        first = cluster.nodes[0]
        make_table(cluster, "t", SIBLINGS)
        remove_first_plugin(cluster)
        cluster.settle()
        path = "/api/v1/tables/t/items/none"
        responses = [first.request(method, path) for method in ("GET", "HEAD")]
        assert [(one.status_code, "Ringfort-Coordinator" in one.headers) for one in responses] == [(404, True)] * 2
        assert +errors(first) == {} and first.metric("ringfort_client_requests_total") == 2


@pytest.mark.slow
def test_a_client_with_too_many_connections_is_no_outage():
    """It needs no token for that, and the limit exists so that the other clients stay unaffected."""
    with Cluster(2) as cluster:
        first, observer = cluster.nodes
        first.configure({"limits.max_connections_per_address": 1})
        assert first.request("POST", "/admin/v1/config/reload").ok  # this connection stays open
        with Clients(first, lambda node, key: node.get(key), 2) as clients:
            until(lambda: clients.codes["RF-OVERLOADED"] and health(observer)[1], "health reports it")
            assert "RF-LIMIT" in cluster.ask(observer, "health")
            assert health(observer)[1].keys() == {"requests_rejected"}
        assert +errors(first) == {"RF-LIMIT": clients.codes["RF-OVERLOADED"]}


@pytest.mark.slow
def test_a_disabled_plugin_is_an_outage_without_any_request():
    """Health needs no failing client to see it, and forgets the failures once they have ended."""
    with Cluster(4, start=False) as cluster:
        add_crashing_plugin(cluster)
        cluster.start_all()
        first = cluster.nodes[0]
        make_table(cluster, "t", "conflict: {plugin: conflict-crashes}")
        disable_crashing_plugin(cluster, "t")
        wanted = {"reads_fail", "strong_reads_fail", "writes_fail", "table_unusable", "plugin_problem"}
        until(lambda: health(first)[1].keys() == wanted, lambda: health(first))
        assert "n1, n2, n3 and n4 cannot serve the items of the table t" in cluster.ask(first, "health", code=5)
        cluster.ask(cluster.nodes[1], "plugin", "enable", "conflict-crashes")
        until(lambda: health(first)[0] == "degraded", lambda: f"one node can serve the table again: {health(first)}")
        assert {get(first, f"k{i}").status_code for i in range(20)} == {404}
        for node in cluster.nodes:
            cluster.ask(node, "plugin", "enable", "conflict-crashes")
        until(lambda: health(first) == ("healthy", {}), lambda: health(first))
