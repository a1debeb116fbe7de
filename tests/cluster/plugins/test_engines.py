"""Tables in the shipped storage engines (docs/storage-engines.md). on_engine.py runs the tests of other features on them."""
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import Cluster, Node, until
from harness.engines import SHIPPED, define, fill, flush, health, listed, stats, wait_healthy, wait_problem, wait_state
from harness.settings import SHORT_DEATH

ITEMS = {f"key{i}": b"value %d" % i for i in range(300)}


def settle(cluster, table="t"):
    flush(*cluster.nodes)
    for node in cluster.nodes:
        wait_state(node, "open", table)


@pytest.mark.smoke
@pytest.mark.parametrize("engine", SHIPPED)
def test_operators_see_the_engine(shared, engine):
    """The rows are in the engine and in no file, and status, table stats, explain and the metrics say so."""
    node = shared.nodes[0]
    assert define(node, engine, table=engine).ok
    fill(node, ITEMS, engine)
    settle(shared, engine)
    found = stats(node, engine)
    assert (found["storage"], found["engine"]["rows"], found["files"], found["memtable_rows"]) == (engine, 300, 0, 0)
    assert stats(node, "default")["storage"] == "storage-lsm" and "engine" not in stats(node, "default")
    assert f"storage: {engine}\nengine:\n  state: open\n  rows: 300\n" in shared.ask(node, "table", "stats", engine)
    assert [line.split()[-1] for line in shared.ask(node, "status").splitlines() if line.startswith(engine)] == [engine]
    explained = shared.ask(node, "get", "key7", "--table", engine, "--strong", "--explain")
    assert "value 7" in explained and "found in engine" in explained and f", in {engine}" in explained
    assert listed(node, engine) == ITEMS
    metrics = dict(line.rsplit(" ", 1) for line in node.request("GET", "/metrics").text.splitlines())
    labels = f'plugin="{engine}",table="{engine}"'
    assert metrics[f"ringfort_engine_rows{{{labels}}}"] == "300" and metrics[f"ringfort_engine_closed{{{labels}}}"] == "0"
    assert float(metrics[f'ringfort_engine_call_seconds_total{{{labels},call="write"}}']) > 0
    shared.ask(node, "table", "drop", engine)
    until(lambda: not list(shared.dir.glob("n*/data/p*/*.engine")), "the directories are deleted")


@pytest.mark.parametrize(("plugin", "options", "cause"), [
    ("storage-lmbd", "", "storage-lmdb"), ("lmdb", "", "storage-lmdb"), ("storage-mine", "", "plugins.allow_io"),
    ("storage-lmdb", "max_sise: 1GiB", "max_size"), ("storage-memory", "max_size: 1", "max_size"), ("storage-lsm", "max_size: 1GiB", "has none")])
def test_mistakes_are_refused(shared, plugin, options, cause):
    answer = define(shared.nodes[0], plugin, options)
    assert answer.status_code == 422 and cause in answer.json()["detail"], answer.text


@pytest.mark.slow
def test_long_keys_and_large_values(shared):
    """Keys beyond LMDB's limit stay in table files, and a listing has both kinds."""
    node, items = shared.nodes[0], {"k" * size: b"%d" % size for size in (1, 502, 503, 2048)}
    assert define(node, "storage-lmdb", table="long").ok
    fill(node, items, "long")
    items["large"] = bytes(range(256)) * (32 << 10)
    assert node.put("large", items["large"], table="long", w=3).ok
    settle(shared, "long")
    assert (stats(node, "long")["engine"]["rows"], stats(node, "long")["file_rows"]) == (3, 2)
    assert listed(node, "long") == items == {key: node.value(key, table="long") for key in items}
    shared.ask(node, "table", "drop", "long")


@pytest.mark.slow
@pytest.mark.parametrize("engine", SHIPPED)
def test_expired_rows_leave_the_engine_by_themselves(shared, engine):
    node, table = shared.nodes[0], f"expiring-{engine}"
    assert define(node, engine, table=table, more="ttl: 2s\nmax_ttl: 2s\n").ok
    until(lambda: fill(node, ITEMS, table) or flush(node) or stats(node, table)["engine"]["rows"] > 0, "rows are in the engine")
    until(lambda: stats(node, table)["engine"]["rows"] == 0, lambda: stats(node, table), 120)
    shared.ask(node, "table", "drop", table)


@pytest.mark.large
@pytest.mark.parametrize("engine", SHIPPED)
def test_deleted_rows_leave_the_engine(shared, engine):
    """They wait until the replicas have been equal for some minutes."""
    node, table = shared.nodes[0], f"purged-{engine}"
    assert define(node, engine, table=table, more="tombstone_grace: 1s\n").ok
    fill(node, dict.fromkeys(["stays", "deleted"], b"v"), table)
    assert node.put("expires", "v", table=table, ttl=1, w=3).ok
    settle(shared, table)
    assert node.delete("deleted", table=table, w=3).ok

    def purge():
        for one in shared.nodes:
            shared.ask(one, "repair", "start", "--table", table)
        flush(node)
        shared.ask(node, "compaction", "start")
        return stats(node, table)["engine"]["rows"] == 1
    until(purge, lambda: stats(node, table), 400)
    assert listed(node, table) == {"stays": b"v"}
    shared.ask(node, "table", "drop", table)


@pytest.mark.scenario
@pytest.mark.parametrize("engine", ["storage-lmdb", pytest.param("storage-memory", marks=pytest.mark.slow)])
def test_a_full_engine_refuses_values(shared, engine):
    """Nothing is evicted, other tables go on, and deletes or a larger limit end it."""
    node, table, items = shared.nodes[0], f"full-{engine}", {f"key{i}": bytes(10000) for i in range(400)}
    assert define(node, engine, table=table).ok
    fill(node, items, table)
    settle(shared, table)
    for remedy in ("limit", "deletes"):
        assert define(node, engine, "max_size: 1MiB", table).ok
        until(lambda: all(stats(one, table)["engine"]["partitions_full"] == stats(one, table)["engine"]["partitions"] for one in shared.nodes), "all are full")
        for headers in ({}, {"Idempotency-Key": remedy}):
            refused = node.request("PUT", f"/api/v1/tables/{table}/items/more", data="v", headers=headers)
            assert refused.status_code == 507 and "storage engine" in refused.json()["detail"], refused.text
        wait_problem(shared.nodes[1], "engine_full", tables=[table])
        wait_problem(shared.nodes[1], "writes_fail", tables=[table])
        assert listed(node, table) == items and node.put("k", "v").ok
        if remedy == "limit":
            assert define(node, engine, "max_size: 1GiB", table).ok
        else:
            assert all(node.delete(key, table=table).ok for key in items)
        settle(shared, table)
        assert node.put("key0", items["key0"], table=table).ok
    shared.ask(node, "table", "drop", table)


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_memory_over_restarts():
    """Orderly stops lose nothing, even of all nodes. A killed node is refilled. After all were killed, the table works again by itself."""
    with Cluster(4) as cluster:
        first = cluster.nodes[0]
        assert define(first, "storage-memory").ok
        fill(first, ITEMS)
        settle(cluster)
        for node in cluster.nodes:
            node.stop()
            node.start()
        cluster.restart()
        assert until(lambda: listed(first), "a listing") == ITEMS
        settle(cluster)
        until(lambda: not stats(first)["files"], "the rows that the stop has saved are in the engine alone", 120)
        rows = until(lambda: flush(first) or stats(first)["engine"]["rows"], "the engine has counted its rows")
        first.kill()
        first.start()
        first.wait_log("event=engine_lost_rows table=t")
        until(lambda: flush(first) or stats(first)["engine"]["rows"] == rows, lambda: stats(first))
        wait_healthy(cluster)
        settle(cluster)  # rows that are still in a log survive a crash
        until(lambda: not any(stats(node)["files"] for node in cluster.nodes), "no file keeps the rows that n1 had missed", 120)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(Node.kill, cluster.nodes))
            list(pool.map(Node.start, cluster.nodes))
        fill(first, {"new": b"v"})
        assert until(lambda: listed(first), lambda: health(first), 120) == {"new": b"v"}


def test_a_file_names_the_engine_and_tools_need_no_plugin():
    with Cluster(1) as cluster:
        node, file = cluster.nodes[0], cluster.dir / "tables.d/default.yaml"
        assert node.put("k", "v").ok
        text = file.read_text()
        file.write_text(text + "storage:\n  plugin: storage-lmdb\n  options:\n    max_size: 1.5GB\n")
        cluster.restart()
        settle(cluster, "default")
        assert stats(node, "default")["engine"]["rows"] == 1
        assert node.request("POST", "/admin/v1/snapshots?wait=true", json={"table": "default", "name": "s"}).ok
        node.stop()
        assert "not checked: the rows of a storage engine" in cluster.cli("storage", "verify", node.dir / "data").stdout
        assert " instance file=" in cluster.cli("storage", "dump", node.dir / "data/p000/manifest").stdout
        assert json.loads(cluster.cli("storage", "dump", "--items", node.dir / "data/snapshots/s").stdout)["key"] == "k"
        file.write_text(text)
        node.start()
        wait_state(node, None, "default")
        assert stats(node, "default")["file_rows"] == 1 and node.value("k") == b"v"
