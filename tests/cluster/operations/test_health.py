"""The verdict about the cluster, the figures of its nodes, and their history, on more nodes than a key has replicas."""
import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.backups import write
from harness.cluster import Cluster, Node, attempt, each, until
from harness.metrics import scrape
from harness.mishaps import launch, wipe
from harness.tables import apply
from harness.waiting import follow, read_until

DEGRADED, UNAVAILABLE = 4, 5  # exit codes


def health(node):
    return node.request("GET", "/admin/v1/health").json()


def judged(node, verdict, *problems):
    """Waits for this verdict with exactly these problems, each as (code, names of nodes or tables). Returns the answer."""
    def look():
        found = health(node)
        listed = [(one["code"], " ".join(one["nodes"] + one["tables"])) for one in found["problems"]]
        return (found["verdict"], listed) == (verdict, list(problems)) and found
    return until(look, lambda: f"{verdict} with {problems}: {health(node)}")


def figures(node):
    return {one["name"]: one.get("figures") for one in node.status()["nodes"]}


def command(node, code, *words):
    """The output of a command once it ends with this code: on a busy machine a node may count as dead for a moment."""
    def run():
        done = node.cluster.cli(*words, "--url", node.url, "--ca", node.cluster.dir / "ca.crt", "--token-file",
                                node.cluster.dir / "monitor", check=False)
        return done.returncode == code and done.stdout
    return until(run, f"{words} ends with {code}")


@pytest.fixture(scope="module")
def four():
    """The table `wide` writes to all nodes and reads from one. Commands use a token of the role monitor."""
    with Cluster(4, {"cluster.dead_after": "4s"}) as cluster:
        first = cluster.nodes[0]
        made = apply(first, "version: 1\ntable: wide\nreplication: {n: 4, write_quorum: 4, read_quorum: 1}\n", "wide")
        assert made.ok, made.text
        (cluster.dir / "monitor").touch(0o600)
        (cluster.dir / "monitor").write_text(cluster.ask(first, "token", "create", "looks", "--role", "monitor").strip())
        yield cluster


def test_healthy(four):
    node = four.nodes[0]
    found = judged(node, "healthy")
    assert found["serves"] == {"read": True, "strong": True, "write": True} and found["affected_tables"] == []
    assert command(node, 0, "health") == "healthy: cluster dev has 4 of 4 nodes up\n"
    assert json.loads(command(node, 0, "health", "-o", "json")) == found
    assert four.cli("health", "--url", "https://127.0.0.1:1", check=False).returncode == 69
    assert node.request("GET", "/admin/v1/health", headers={"Authorization": None}).status_code == 401


def test_load_of_another_node(four):
    """n1 shows what n2 serves, in the status and in the history. Clients that read the ring get no figures."""
    first, second = four.nodes[:2]

    def busy():
        second.put("load", "v")
        second.get("load")
        seen = figures(first)
        return all(seen.values()) and seen["n2"]["writes_per_second"] > 0 and seen["n2"]["reads_per_second"] > 0 and seen
    seen = until(busy, "n1 knows the load of n2")
    assert 0 < seen["n2"]["p50_us"] <= seen["n2"]["p99_us"] and seen["n3"]["p99_us"] is None and seen["n3"]["writes_per_second"] == 0
    assert seen["n3"]["disk_total_bytes"] == first.status()["disk"]["total_bytes"] and seen["n3"]["memory_bytes"] > 0
    release = re.escape(first.status()["release"])
    until(lambda: busy() and re.search(rf"(?m)^n2 +yes +normal +ok .* {release} +\d+% +[\d.]+ +[\d.]+ +[\d.]+ms +\d+%$", command(first, 0, "status")),
          "the status has release, disk and load")

    def history(path):
        return first.request("GET", f"/admin/v1/{path}").json()
    until(lambda: busy() and any(history("nodes/n2/history")["writes_per_second"]), "the history has the writes")
    of_node, of_all = history("nodes/n2/history"), history("history")
    n = len(of_node["at_ms"])
    assert of_all["at_ms"][:n] == of_node["at_ms"] == sorted(of_node["at_ms"])
    assert [rate or 0 for rate in of_all["writes_per_second"][:n]] == [rate or 0 for rate in of_node["writes_per_second"]]
    assert not any(history("nodes/n3/history")["writes_per_second"])
    assert history("nodes/n9/history")["code"] == "RF-NODE-NOT-FOUND"
    assert "figures" not in first.request("GET", "/api/v1/ring").text


def test_alarm_of_another_node(four):
    first, _, third, _ = four.nodes
    four.ask(third, "repair", "pause")
    judged(first, "degraded", ("repair_off", "n3"))
    assert "n3 does not run anti-entropy repair" in command(first, DEGRADED, "health")
    four.ask(third, "repair", "resume")
    judged(first, "healthy")


@pytest.mark.slow
def test_table_that_is_being_restored(four):
    """It is named, and nothing else suffers: the nodes are ready, and a repair ends without it."""
    first, second, *_ = four.nodes
    made = apply(first, "version: 1\ntable: closed\nrestoring: {backup: b, source: s, id: a1, units: 2, done: [0]}\n", "closed")
    assert made.ok, made.text
    try:
        found = judged(second, "degraded", ("table_restoring", "closed"))
        assert all(found["serves"].values()) and found["affected_tables"] == []
        assert "closed is being restored" in command(second, DEGRADED, "health") and "closed is being restored" in command(second, 0, "status")
        until(lambda: all(node.request("GET", "/health/ready").ok for node in four.nodes), "all are ready")
        assert "being restored" in four.ask(second, "repair", "start", "--table", "closed", code=1)
        until(lambda: any(one["table"] == "closed" for one in second.request("GET", "/admin/v1/repairs").json()["comparisons"]), "it has partners")
        until(lambda: second.request("POST", "/admin/v1/repairs?wait=true", timeout=120).json()["state"] == "done", "a repair ends")
    finally:
        assert first.request("DELETE", "/admin/v1/tables/closed").ok
    judged(first, "healthy")


def test_process_metrics(four):
    node = four.nodes[0]
    value = {name: family["samples"][()] for name, family in scrape(node).items() if name.startswith("process_")}
    assert value["process_cpu_seconds_total"] > 0 and 3 <= value["process_threads"] < value["process_open_fds"] < value["process_max_fds"]
    assert 1 << 20 < value["process_resident_memory_bytes"] < value["process_virtual_memory_bytes"]
    assert value["process_start_time_seconds"] == pytest.approx((node.dir / "pid").stat().st_mtime, abs=60)


@pytest.mark.scenario
def test_outage(four):
    """The verdict follows the replicas of each table, and its shares are those of the keys that really fail. A frozen node holds up no
    answer. The events keep the cause however many requests fail."""
    first, second, third, fourth = four.nodes
    second.freeze()
    try:
        found = judged(first, "unavailable", ("writes_fail", "wide"), ("node_down", "n2"))
        assert [(one["name"], one["verdict"]) for one in found["affected_tables"]] == [("default", "degraded"), ("wide", "unavailable")]
        assert figures(first)["n2"] is None
        fourth.kill()
        found = judged(first, "unavailable", ("strong_reads_fail", "default"), ("writes_fail", "default wide"), ("node_down", "n2 n4"))
        assert found["serves"] == {"read": True, "strong": False, "write": False} and (found["nodes_up"], found["nodes_total"]) == (2, 4)
        share = found["affected_tables"][0]["failing"]["write"]
        failed = sum(first.put(f"key/{i}", "v").status_code >= 500 for i in range(300))
        assert 0.2 < share < 0.8 and failed / 300 == pytest.approx(share, abs=0.15)
        assert scrape(first)["ringfort_table_unavailable_ratio"]["samples"][(("request", "write"), ("table", "default"))] == share
        assert json.loads(command(first, UNAVAILABLE, "health", "-o", "json"))["verdict"] == "unavailable"
        status = command(first, 0, "status")
        assert status.startswith("unavailable: cluster dev has ") and re.search(r"table default: writes fail for \d+% of keys", status)
        assert [line.split()[1:4] for line in status.splitlines() if line[:2] in ("n2", "n4")] == [["no", "down", "-"]] * 2

        until(lambda: [first.put("key", "v", w=3) for _ in range(10)] and first.log().count("event=request_failed") > 256,
              "the log has more failed requests than the node keeps events", 120)
        assert first.request("GET", "/admin/v1/roles").ok
        reader = follow(four, headers="Last-Event-ID: 0\r\n")
        events = read_until(reader, 'path="/admin/v1/roles"')
        reader.close()
        assert "event=node_dead peer=n2" in events and "event=node_dead peer=n4" in events
        assert re.search(r"event=request_failed .* repeated=128\n", events) and events.count("event=request_failed") < 40
    finally:
        second.thaw()
    fourth.start()
    judged(third, "healthy")


@pytest.mark.slow
def test_a_node_that_gets_its_lost_data_counts_once():
    with Cluster(4, {"cluster.dead_after": "4s", "repair.bandwidth": "1KiB/s"}) as cluster:
        first, wiped = cluster.nodes[0], cluster.nodes[3]
        write(first, "default", {f"k{i}": bytes(10000) for i in range(500)})
        wiped.kill()
        wipe(wiped)
        launch(wiped)
        found = judged(first, "degraded", ("node_rebuilding", "n4"))
        assert (found["nodes_up"], found["nodes_total"]) == (4, 4)
        assert [(one["name"], one["alive"]) for one in first.status()["nodes"]] == [(node.name, True) for node in cluster.nodes]
        assert first.request("GET", "/admin/v1/nodes/n4").json()["state"] == "arriving"
        assert re.findall(r'ringfort_member_up{member="n4"} (.)', first.request("GET", "/metrics").text) == ["1"]


@pytest.mark.slow
def test_a_first_start_names_its_seeds(configured):
    cluster = configured(start=False)
    first, _, third = cluster.nodes
    with ThreadPoolExecutor(1) as pool:
        pool.submit(third.start)
        try:
            until(lambda: attempt(health, third), "it listens")
            said = cluster.ask(third, "health", code=UNAVAILABLE)
        finally:
            each(Node.start, cluster.nodes[:2])
    assert "n3 has not found the cluster dev yet" in said and f"127.0.0.1:{first.peer_port}" in said
