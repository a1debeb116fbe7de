"""A large key group survives a join, a lost disk and damaged blocks under load, row for row."""
import base64
import json

import pytest
from harness.cluster import BIN, RELEASE, Cluster, until, user_files
from harness.data_files import flip
from harness.engines import fill, flush
from harness.faultlib import Load, check_history, idle


def replicas(cluster):
    names = {one["node"] for one in cluster.nodes[0].request("GET", "/admin/v1/ring/locate", params={"key": "key/"}).json()["replicas"]}
    return [node for node in cluster.nodes if node.name in names]


def assert_has(node, items, name):
    """Reads the node's own rows from a snapshot, so that neither sums nor other replicas can hide a gap."""
    until(lambda: node.metric("ringfort_damaged_ranges") == 0, f"{node.name} has no loss", 300)
    assert node.request("POST", "/admin/v1/snapshots?wait=true", json={"table": "default", "name": name}, timeout=300).ok
    lines = node.cluster.cli("storage", "dump", "--items", node.dir / "data/snapshots" / name).stdout.splitlines()
    found = {one["key"]: base64.b64decode(one["value"]) for one in map(json.loads, lines)}
    assert sum(found.get(key) == value for key, value in items.items()) == len(items)


@pytest.mark.slow
@pytest.mark.parametrize(("rows", "programs"), [(20_000, BIN), pytest.param(1_000_000, RELEASE, marks=[pytest.mark.large, pytest.mark.needs("release-build")])],
                         ids=["short", "million"])
def test_join_lost_disk_and_damage(rows, programs):
    """Keys are written in descending order, and replicas are not compared, since both would hide a copy that ends early."""
    items = {f"key/{i % 40}-{i:07}": b"%07d" % i * 10 for i in range(rows)}  # the keys of the load lie among them
    with Cluster(settings={"repair.interval": "off"}, start=False, programs=programs) as cluster:
        (cluster.dir / "tables.d/default.yaml").write_text("version: 1\ntable: default\nkey_groups: {delimiter: /}\n")
        cluster.start_all()
        fill(cluster.nodes[0], dict(sorted(items.items(), reverse=True)), "default")
        with Load(cluster, clients=2, keys=40, nodes=[0, 1]) as load:
            node = cluster.add()
            idle(cluster)
            if node not in replicas(cluster):
                cluster.remove(cluster.nodes[2])
            assert_has(node, items, "joined")
            cluster.lose_disk(node)
            assert_has(node, items, "replaced")
            flush(node)
            cluster.ask(node, "compaction", "start")
            node.stop()
            file = max((path for path in user_files(node.dir / "data") if "snapshots" not in path.parts), key=lambda path: path.stat().st_size)
            for part in (1, 2, 3):
                flip(file, file.stat().st_size * part // 5)
            node.configure({"storage.scrub_interval": "1s"})
            node.start()
            until(lambda: node.metric("ringfort_damaged_blocks_total") >= 2 and node.metric("ringfort_rebuilt_ranges_total") > 0, "the damage is repaired", 300)
            until(lambda: node.metric("ringfort_damaged_ranges") == 0, "no loss is left", 300)
            cluster.ask(node, "compaction", "start")  # which leaves the damaged blocks out
            assert_has(node, items, "damaged")
            load.progress()
        check_history(load.history)
