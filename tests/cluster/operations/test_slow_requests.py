"""The slow-request log and the latency histograms say where the time of a request went (docs/latency.md)."""
import concurrent.futures
import json
import time

import pytest
from harness.cluster import Cluster, until
from harness.fleet import Fleet
from harness.metrics import scrape
from harness.preload import restart_with_slow_disk
from harness.settings import PATIENT, SHORT_TIMEOUT
from harness.tables import make_table

SLOW = "/admin/v1/slow-requests"
ITEMS = "/api/v1/tables/default/items"
DELAY_US = 800_000  # of a disk or a node; above the default of log.slow_request


def entries(node, **params):
    return node.request("GET", SLOW, params=params).json()["requests"]


def traced(number):
    return {"traceparent": f"00-{number:032x}-00f067aa0ba902b7-01"}


def entry_of(node, number):
    (found,) = [one for one in entries(node, this_node="true") if one["request"] == f"{number:032x}"]
    assert found["queue_us"] + found["disk_us"] + found["replica_us"] <= found["duration_us"], found
    return found


def slow_count(node, metric, **labels):
    """How many samples of the histogram with these labels took more than half a second."""
    samples = [(dict(key), value) for key, value in scrape(node)[metric]["samples"].items() if labels.items() <= dict(key).items()]
    return sum(value * {"+Inf": 1, "0.500000": -1}.get(key.get("le"), 0) for key, value in samples)


def replicas_of(cluster, key):
    """The key's replicas, and the other nodes."""
    names = {one["node"] for one in cluster.nodes[0].request("GET", "/admin/v1/ring/locate", params={"key": key}).json()["replicas"]}
    return [node for node in cluster.nodes if node.name in names], [node for node in cluster.nodes if node.name not in names]


def while_frozen(nodes, request):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for node in nodes:
            node.freeze()
        response = pool.submit(request)
        time.sleep(2 * DELAY_US / 1e6)
        for node in nodes:
            node.thaw()
        return response.result()


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


def test_a_slow_replica_is_named(four):
    """The entry is in the log, and every node and the CLI show it. It has neither the key nor the value."""
    (_, _, frozen), (coordinator,) = replicas_of(four, "secret-key")
    assert while_frozen([frozen], lambda: coordinator.request("PUT", f"{ITEMS}/secret-key?w=3", data="secret-value", headers=traced(1))).ok
    entry = entry_of(coordinator, 1)
    assert (entry["operation"], entry["table"], entry["status"], entry["replica"], entry["disk_us"]) == ("putRawItem", "default", 201, frozen.name, 0)
    assert entry["replica_us"] > DELAY_US and entry in entries(frozen)
    coordinator.wait_log(f"replica={frozen.name} request={1:032x}")
    line = next(line for line in four.ask(frozen, "slow").splitlines() if line.endswith(f"{1:032x}"))
    assert line.split()[1:5] == [coordinator.name, "putRawItem", "default", "201"] and line.split()[-2] == frozen.name
    assert "secret" not in coordinator.log().replace("hash_secret", "") + json.dumps(entries(coordinator))
    assert slow_count(coordinator, "ringfort_request_duration_seconds", operation="putRawItem") >= 1
    assert slow_count(coordinator, "ringfort_peer_round_trip_seconds", peer=frozen.name, kind="write") >= 1
    assert coordinator.metric("ringfort_slow_requests_total") >= 1


@pytest.mark.slow
@pytest.mark.parametrize("number, operation, method, path, more", [
    (10, "getRawItem", "GET", f"{ITEMS}/n?consistency=strong", {}),
    (11, "listItems", "GET", ITEMS, {}),
    (12, "patchRawItem", "PATCH", f"{ITEMS}/n", {"data": '{"a":1}', "headers": {"Content-Type": "application/merge-patch+json"}}),
    (13, "putRawItem", "PUT", f"{ITEMS}/n", {"data": "{}", "headers": {"If-Match": "*"}}),
    (14, "batch", "POST", "/api/v1/batch", {"json": {"operations": [{"op": "get", "key": key, "consistency": "strong"} for key in "nopq"]}}),
    (15, "readChanges", "POST", "/api/v1/tables/default/changes", {"json": {}}),
])
def test_every_kind_of_request(four, number, operation, method, path, more):
    (coordinator, *frozen), _ = replicas_of(four, "n")
    assert coordinator.put("n", "{}", w=3).ok
    before = slow_count(coordinator, "ringfort_request_duration_seconds", operation=operation)
    more = {**more, "headers": {**more.get("headers", {}), **traced(number)}}
    assert while_frozen(frozen, lambda: coordinator.request(method, path, **more)).ok
    entry = entry_of(coordinator, number)
    assert (entry["operation"], entry["table"]) == (operation, "default") and entry["duration_us"] > DELAY_US
    assert entry["replica_us"] > DELAY_US and entry["replica"] in [node.name for node in frozen], entry
    assert slow_count(coordinator, "ringfort_request_duration_seconds", operation=operation) == before + 1


@pytest.mark.slow
def test_an_index_query(four):
    coordinator, *frozen = four.nodes[:3]
    make_table(four, "indexed", "indexes: {by_a: /a}")
    assert coordinator.put("k", '{"a": "secret"}', table="indexed").ok
    assert while_frozen(frozen, lambda: coordinator.request("POST", "/api/v1/tables/indexed/indexes/by_a/query", json={"where": {"/a": "secret"}},
                                                            headers=traced(16))).ok
    entry = entry_of(coordinator, 16)
    assert (entry["operation"], entry["table"]) == ("queryIndex", "indexed") and "secret" not in coordinator.log()
    assert entry["replica_us"] > DELAY_US and entry["replica"] in [node.name for node in frozen], entry
    assert slow_count(coordinator, "ringfort_request_duration_seconds", operation="queryIndex") == 1


@pytest.mark.slow
def test_waiting_for_a_change_does_not_count():
    """The threshold is so high that a busy machine does not reach it, but the waits do."""
    with Cluster(1, {"log.slow_request": "3s"}) as cluster, concurrent.futures.ThreadPoolExecutor(5) as pool:
        node = cluster.nodes[0]
        version = node.put("k", "v").json()["version"]
        quiet = node.put("quiet", "v").json()["version"]
        cursors = {}
        for prefix in ("k", "quiet"):
            page = {"caught_up": False}
            while not page["caught_up"]:
                page = node.request("POST", "/api/v1/tables/default/changes", params={"prefix": prefix}, json={"cursor": page.get("cursor")}).json()
            cursors[prefix] = page["cursor"]
        waits = [pool.submit(node.request, "GET", f"{ITEMS}/k?wait=60s&after={version}"),
                 pool.submit(node.request, "GET", f"{ITEMS}/quiet?wait=4s&after={quiet}"),
                 *(pool.submit(node.request, "POST", f"/api/v1/tables/default/changes?prefix={prefix}&wait=5s", json={"cursor": cursor})
                   for prefix, cursor in cursors.items())]
        time.sleep(4)
        assert node.put("k", "changed").ok
        assert [wait.result().status_code for wait in waits] == [200, 304, 200, 200]
        assert all(wait.result().elapsed.total_seconds() > 3 for wait in waits[:2]) and entries(node) == []


@pytest.mark.slow
def test_a_slow_disk(tmp_path):
    """Its own node reports the disk, and the others report that node. A frozen node does not keep the others' entries from being listed."""
    with Cluster(4, {"limits.request_timeout": "6s"}) as cluster:
        (slow, other, third), _ = replicas_of(cluster, "k")
        delay = restart_with_slow_disk(slow, tmp_path)
        cluster.settle()
        until(lambda: slow.put("k", "v", w=3).ok and other.put("k", "v", w=3).ok, "all replicas take writes")
        delay.write_text(f"{DELAY_US // 1000}\n")
        for number, node in enumerate((slow, other), 1):
            assert node.request("PUT", f"{ITEMS}/k?w=3", data="v", headers=traced(number)).ok
        delay.unlink()
        own, others = entry_of(slow, 1), entry_of(other, 2)
        assert own["disk_us"] > DELAY_US / 2 and (others["replica"], others["replica_us"] > DELAY_US / 2) == (slow.name, True), (own, others)
        assert slow_count(slow, "ringfort_fsync_duration_seconds", file="wal") >= 2
        third.freeze()
        listed = other.request("GET", SLOW).json()
        assert listed["unreachable"] == [third.name] and (slow.name, "syncLog") in [(one["node"], one["operation"]) for one in listed["requests"]]
        times = [one["at_ms"] for one in listed["requests"]]
        assert times == sorted(times, reverse=True) and f"entries of {third.name} are missing" in cluster.ask(other, "slow")
        third.thaw()


@pytest.mark.slow
def test_a_paused_node_reports_that(four):
    """No request is involved: a quorum hides the node, and it cannot see how long requests have waited in its sockets."""
    node = four.nodes[1]
    began_ms = time.time() * 1000
    node.freeze()
    time.sleep(2.5)
    node.thaw()
    until(lambda: [one for one in entries(four.nodes[0]) if (one["node"], one["operation"]) == (node.name, "stall") and one["at_ms"] > began_ms
                   and one["duration_us"] >= 1_400_000], "the pause is listed")


@pytest.mark.slow
def test_timeouts_the_rate_limit_and_the_setting():
    with Cluster(3, {**PATIENT, **SHORT_TIMEOUT}) as cluster, concurrent.futures.ThreadPoolExecutor(60) as pool:
        n1, _, n3 = cluster.nodes

        def write_without_n3(n):
            n3.freeze()
            statuses = set(pool.map(lambda i: n1.put(f"k{i}", "v", w=3).status_code, range(n)))
            n3.thaw()
            return statuses
        assert write_without_n3(60) == {504}
        timed_out = [one for one in entries(n1, this_node="true") if one["status"] == 504]
        assert timed_out and all(one["replica"] == "n3" for one in timed_out)
        seconds = [one["at_ms"] // 1000 for one in timed_out]
        assert max(map(seconds.count, seconds)) <= 10 and len(timed_out) < n1.metric("ringfort_slow_requests_total")

        n1.configure({"log.slow_request": "0"})
        cluster.ask(n1, "config", "reload")
        until(lambda: n1.put("k", "v", w=3).ok, "n3 is asked again")
        counted = n1.metric("ringfort_slow_requests_total")
        assert write_without_n3(1) == {504} and n1.metric("ringfort_slow_requests_total") == counted


@pytest.mark.slow
def test_a_large_cluster_has_no_series_for_each_peer():
    with Fleet(17, PATIENT) as fleet:
        fleet.grow(17)
        node = fleet.nodes[0]
        for i in range(50):
            until(lambda: node.put(f"k{i}", "v").ok, "the write succeeds")
        assert {dict(labels)["peer"] for labels in scrape(node)["ringfort_peer_round_trip_seconds"]["samples"]} == {"(others)"}
