"""After `repair start --accept-loss` the owners merge what they have, however old the rows are (docs/repair.md)."""
import shutil
import time

import pytest
from harness.cluster import Cluster, each, until
from harness.mishaps import assert_served, fill, launch, wait_idle, wait_ready, wait_serving, wipe
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT

GRACE_S = 4


def old_rows(cluster, copies):
    """Writes rows, and waits until they are older than their table's tombstone_grace."""
    text = f"version: 1\ntable: orders\nreplication: {{n: {copies}}}\ntombstone_grace: {GRACE_S}s\n"
    assert cluster.nodes[0].request("PUT", "/admin/v1/tables/orders", data=text).ok
    keys = fill(cluster.nodes[0], "orders", 40)
    written = time.time()
    cluster.ask(cluster.nodes[0], "repair", "start")
    until(lambda: time.time() > written + GRACE_S + 1, "the rows are old")
    return keys


QUICK = {**SHORT_DEATH, "limits.request_timeout": "1s", "storage.partitions": 2}


def accept_loss(node):
    """The command also compares, which fails while partners have lost rows."""
    until(lambda: node.request("GET", "/admin/v1/plan").json().get("state") == "moving", f"{node.name} copies")
    node.cluster.cli("repair", "start", "--accept-loss", "--url", f"unix:{node.dir}/data/admin.sock", check=False)


def is_whole(node):
    return node.request("GET", "/admin/v1/repairs").json()["rebuild"]["losses"] == 0


def assert_merged(cluster, keys):
    wait_idle(cluster.nodes)
    assert_served(cluster.nodes[1], "orders", keys)
    until(lambda: all(is_whole(node) for node in cluster.nodes), "all replicas are whole", seconds=120)
    wait_ready(*cluster.nodes)
    for node in cluster.nodes:
        assert_served(node, "orders", keys)


@pytest.mark.scenario
def test_one_snapshot_is_all_that_is_left(tmp_path):
    with Cluster(settings=QUICK) as cluster:
        first, *others = cluster.nodes
        keys = old_rows(cluster, 3)
        cluster.ask(first, "snapshot", "create", "--name", "monday")
        snapshots = [shutil.copytree(path, tmp_path / path.name) for path in (first.dir / "data/snapshots").glob("*-monday")]
        each(lambda node: node.kill(), cluster.nodes)
        each(wipe, cluster.nodes)
        cluster.cli("storage", "restore", *snapshots, "--data-dir", first.dir / "data")
        launch(first)
        wait_ready(first)
        first.sees("n1")
        cluster.ask(first, "cluster", "recover", "n1")
        each(launch, others)
        each(wait_serving, others)
        each(accept_loss, others)
        assert_merged(cluster, keys)


@pytest.mark.slow
def test_one_disk_is_lost_and_the_log_of_the_other():
    with Cluster(nodes=2, settings=QUICK) as cluster:
        first, second = cluster.nodes
        keys = old_rows(cluster, 2)
        cluster.ask(first, "flush")
        each(lambda node: node.kill(), cluster.nodes)
        wipe(second)
        shutil.rmtree(first.dir / "data/wal")
        launch(first)
        wait_ready(first)
        first.sees("n1")
        cluster.ask(first, "cluster", "recover", "n1")
        launch(second)
        wait_serving(second)
        accept_loss(second)
        assert_merged(cluster, keys)


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)
def test_a_former_owner_still_has_the_only_copy():
    with Cluster(nodes=2, settings={"storage.partitions": 2, "storage.compaction": "off"}) as cluster:
        first = cluster.nodes[0]
        text = "version: 1\ntable: single\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n"
        assert first.request("PUT", "/admin/v1/tables/single", data=text).ok
        keys = fill(first, "single", 40)
        new = cluster.add()
        new.kill()
        wipe(new)
        launch(new)
        wait_serving(new)
        accept_loss(new)
        assert_served(new, "single", keys)
