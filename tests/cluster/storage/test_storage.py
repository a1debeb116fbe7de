"""Flushes, files and compaction of real nodes: S30, S51, S53, S56, S62, S74."""
import time

import pytest
from harness.cluster import until
from harness.edge import one_node, reconfigure
from harness.settings import SHORT_DEATH


def fill(node, prefix, n, value="x" * 200):
    for i in range(n):
        assert node.put(f"{prefix}/{i}", f"{value}{i}").status_code == 201


def check(node, prefix, n, value="x" * 200):
    for i in range(n):
        assert node.value(f"{prefix}/{i}", consistency="strong") == f"{value}{i}".encode()


def work(node, what):
    answer = node.request("POST", f"/admin/v1/{what}?wait=true")
    assert answer.status_code == 200, answer.text
    assert answer.json()["state"] == "done" and not answer.json().get("errors")


def files(node):
    """The SSTables in the data directory."""
    return sorted(node.dir.rglob("*.sst"))


@pytest.mark.slow
def test_flush_and_compaction_keep_everything(cluster):
    """S51, S56, S62: items are read from files after a flush and a merge, and the merge frees space."""
    n1 = cluster.nodes[0]
    for round in range(3):
        fill(n1, "k", 60, f"round {round} ")
        for node in cluster.nodes:
            work(node, "flush")
    assert n1.metric("ringfort_flushes_total") > 0
    reads = n1.metric("ringfort_sstable_reads_total")
    check(n1, "k", 60, "round 2 ")
    until(lambda: n1.metric("ringfort_sstable_reads_total") >= reads + 60, "the rows are in files, not in memory")
    before = n1.metric("ringfort_sstable_files")
    work(n1, "compactions")
    after = n1.metric("ringfort_sstable_files")
    assert 0 < after < before
    assert n1.metric("ringfort_compactions_total") > 0
    until(lambda: len(files(n1)) == n1.metric("ringfort_sstable_files"), "merged files are deleted")
    for node in cluster.nodes:
        check(node, "k", 60, "round 2 ")
    assert n1.metric("ringfort_sstable_reads_total") > 0
    assert n1.request("GET", "/admin/v1/flush").status_code == 405


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_flushed_data_survives_everything(cluster):
    """S30: items survive in files and log with a kill -9 in between. After a clean stop they are all in files."""
    n1, n2, n3 = cluster.nodes
    fill(n1, "flushed", 40)
    for node in cluster.nodes:
        work(node, "flush")
    fill(n2, "logged", 40)
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.cluster.cli("dev", "start", node.name, check=False)
    ready = lambda: all(n.request("GET", "/health/ready").status_code == 200 for n in cluster.nodes)
    until(ready, "all ready")
    check(n3, "flushed", 40)
    check(n3, "logged", 40)
    for node in cluster.nodes:
        node.stop()
    for node in cluster.nodes:
        for log in (node.dir / "data/wal").glob("*.wal"):
            log.unlink()  # after a clean stop the log has no row that is not in a file
        node.cluster.cli("dev", "start", node.name, check=False)
    until(ready, "all ready again")
    check(n2, "flushed", 40)
    check(n2, "logged", 40)


def test_flushes_rest_beside_clients():
    """S132: a flush that begins while clients use the store pauses between its steps. One that an operator waits for does not."""
    cluster = one_node({"storage.memtable": "8MiB"})
    try:
        node = cluster.nodes[0]
        fill(node, "big", 30, "x" * 100_000)  # less than the share of one thread, so that no flush begins by itself
        work(node, "flush")
        assert node.metric("ringfort_background_rests_total") == 0

        def rested():
            fill(node, f"more/{time.monotonic_ns()}", 10, "x" * 100_000)
            return node.metric("ringfort_background_rests_total") != 0
        until(rested, "a flush has rested")
    finally:
        cluster.close()


@pytest.mark.slow
def test_a_major_compaction_rests_beside_clients():
    """At full speed it would take the disk and the processors from them, for hours on a large node."""
    with one_node({"storage.compaction": "off"}) as cluster:
        node = cluster.nodes[0]
        for run in range(2):
            fill(node, f"big{run}", 100, "x" * 100_000)
            work(node, "flush")
        assert node.metric("ringfort_background_rests_total") == 0
        reconfigure(node, {"storage.compaction_bandwidth": "1MiB/s"})  # so that it lasts
        compaction = node.request("POST", "/admin/v1/compactions").json()
        until(lambda: node.get("big0/1") is not None and node.metric("ringfort_background_rests_total") != 0, f"{compaction} has rested", 15)


@pytest.mark.slow
def test_paced_merge_leaves_room_for_flushes_and_a_stop():
    """S53, S132: merges pause when `storage.compaction_bandwidth` is used up, while flushes continue. A stop cancels
    the merges; their files remain and are merged after the next start."""
    cluster = one_node()
    try:
        node = cluster.nodes[0]
        reconfigure(node, {"storage.compaction_bandwidth": "1MiB/s"})
        for round in range(8):  # the eighth flush makes a merge due
            for i in range(40):
                assert node.put(f"big/{i}", f"{round}" * 50_000).status_code == 201
            work(node, "flush")
        assert node.put("small", "x").status_code == 201
        work(node, "flush")
        node.stop()
        node.start()
        for i in range(40):
            assert node.value(f"big/{i}") == b"7" * 50_000
        assert node.value("small") == b"x"
        work(node, "compactions")
        assert node.metric("ringfort_background_failures_total") == 0
        for i in range(40):
            assert node.put(f"big/{i}", "8" * 50_000).status_code == 201
        work(node, "flush")
        begin = time.monotonic()
        work(node, "compactions")
        assert time.monotonic() - begin > 1, "2 MB at 1 MiB/s"
        for i in range(40):
            assert node.value(f"big/{i}") == b"8" * 50_000
    finally:
        cluster.close()
