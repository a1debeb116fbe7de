"""Compaction, the log and repair keep within their limits, with real processes. tests/unit/storage/test_pieces.c has the rules."""
import contextlib
import pathlib
import re
import threading
import time

import pytest
from harness.cluster import Cluster, Node, each, until
from harness.disks import small_disks
from harness.engines import define, flush, stats
from harness.tables import make_table

MIB = 1 << 20


def load(cluster, node, keys, size, *more):
    """Writes so many keys once, or at random with `more`. Every write must succeed."""
    cluster.ask(node, "bench", "--keys", str(keys), "--value-bytes", str(size), "--connections", "4", *(more or ("--fill", "--batch", "20")))
    assert node.metric("ringfort_full_refusals_total") == 0 and node.metric("ringfort_requests_refused_total") == 0


def rows(node, table="t"):
    found = stats(node, table)
    return found["file_rows"] + found["memtable_rows"]


def sizes(node, pattern):
    found = []
    for path in (node.dir / "data").glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            found.append(path.stat().st_size)
    return found


@contextlib.contextmanager
def peak(measure):
    """Gives a list whose only entry is the highest measurement so far."""
    highest, done = [0], threading.Event()

    def watch():
        while not done.wait(0.02):
            highest[0] = max(highest[0], measure())
    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield highest
    finally:
        done.set()
        thread.join()


def bytes_read(cluster):
    """By all nodes, except for their scrubs."""
    def of(node):
        return int(re.search(r"rchar: (\d+)", pathlib.Path(f"/proc/{node.pid}/io").read_text())[1]) - node.metric("ringfort_scrubbed_bytes_total")
    return sum(map(of, cluster.nodes))


@pytest.mark.scenario
def test_a_slow_compaction_rejects_no_write():
    small = {"storage.memtable": "1MiB", "storage.memtable_total": "4MiB", "storage.partitions": 2, "storage.compaction_bandwidth": "64KiB/s"}
    with Cluster(1, small) as cluster:
        node = cluster.nodes[0]
        load(cluster, node, 5000, 1000)
        assert node.request("POST", "/admin/v1/compactions").ok
        make_table(cluster, "other")
        load(cluster, node, 15000, 1000, "--fill", "--batch", "20", "--table", "other")
        assert rows(node, "other") >= 15000


@pytest.mark.slow
def test_a_compaction_continues_after_a_kill():
    with Cluster(1, {"storage.file_max": "256KiB", "storage.partitions": 1, "storage.compaction": "off"}) as cluster:
        node = cluster.nodes[0]
        for _ in range(3):
            load(cluster, node, 8000, 1000)
            flush(node)
        node.configure({"storage.compaction_bandwidth": "4MiB/s"})
        assert node.request("POST", "/admin/v1/config/reload").ok and node.request("POST", "/admin/v1/compactions").ok
        until(lambda: node.metric("ringfort_compaction_written_bytes_total") > 5e6, "most pieces are done")
        node.configure({"storage.compaction": "on", "storage.compaction_bandwidth": "none"})
        node.kill()
        node.start()
        until(lambda: sum(sizes(node, "p*/*.sst")) < 9e6, "the overwritten rows are gone")
        assert node.metric("ringfort_compaction_written_bytes_total") < 4e6
        assert max(sizes(node, "p*/*.sst")) <= 256 << 10 and rows(node, "default") == 8000


@pytest.mark.slow
def test_the_log_keeps_its_limit():
    """An idle table needs the oldest segment, and the other one is flushed all the time."""
    with Cluster(1, {"storage.wal_max": "16MiB", "storage.memtable": "1MiB", "storage.change_log": 0}) as cluster:
        node = cluster.nodes[0]
        make_table(cluster, "idle")
        assert node.put("k", "v", table="idle").ok
        with peak(lambda: sum(sizes(node, "wal/*"))) as highest:
            load(cluster, node, 100000, 1000)
        assert 4 * MIB < highest[0] <= 16 * MIB


@pytest.mark.slow
@pytest.mark.parametrize("change_log", [0, "1GiB"])
def test_overwrites_do_not_fill_a_small_disk(change_log):
    with small_disks(["n1"], "128m", nodes=1, settings={"storage.change_log": change_log}) as cluster:
        node = cluster.nodes[0]
        load(cluster, node, 2000, 1000, "--mix", "0:100", "--batch", "20", "--requests", "15000")
        assert node.metric("ringfort_wal_bytes_total") > 256 * MIB and "event=disk_full" not in node.log()


@pytest.mark.slow
@pytest.mark.parametrize("ends_by", ["expiry", "delete"])
def test_an_in_memory_table_takes_short_lived_keys_without_end(ends_by):
    """The keys of all rounds together have three times max_size. Their markers and tombstones stay, also over a restart."""
    with Cluster(1, {"storage.partitions": 2}) as cluster:
        node = cluster.nodes[0]
        assert define(node, "storage-memory", "max_size: 1MiB", more="ttl: 1s\n" if ends_by == "expiry" else "").ok
        for turn in range(6):
            keys = [f"{turn}/{i}/".ljust(500, "k") for i in range(1000)]
            fill_once = [{"op": "put", "table": "t", "key": key, "value": "dg=="} for key in keys]
            deletes = [{"op": "delete", "table": "t", "key": key} for key in keys]
            for operations in [fill_once] + [deletes] * (ends_by == "delete"):
                results = node.request("POST", "/api/v1/batch", json={"operations": operations}).json()["results"]
                assert all(one["status"] < 300 for one in results), results[0]
                flush(node)
            until(lambda: stats(node)["engine"]["rows"] == 0, lambda: stats(node))
        cluster.restart()
        flush(node)
        until(lambda: stats(node)["engine"]["rows"] == 0 and stats(node)["file_rows"] == 6000, lambda: stats(node))
        assert node.get(keys[0], table="t").status_code == 404


@pytest.mark.slow
def test_repair_reads_little_more_than_the_missed_rows():
    """The missed rows are compacted into the large files, and all nodes restart. So no list in memory has their versions.
    The nodes stop before the next periodic save of their repair watermarks."""
    with Cluster(3, {"repair.hint_window": "100ms", "storage.partitions": 2, "limits.request_timeout": "2s"}) as cluster:
        n1, n2, n3 = cluster.nodes
        load(cluster, n1, 40000, 1000)
        loaded_ms = time.time() * 1000
        until(lambda: all((one["equal_until_ms"] or 0) > loaded_ms for node in cluster.nodes
                          for one in node.request("GET", "/admin/v1/repairs").json()["comparisons"]), "the replicas are equal", 120)
        n3.stop()
        missed = {f"missed{i}": bytes(1000) for i in range(300)}
        assert all(n1.put(key, value).ok for key, value in missed.items())
        missed_at = time.time()
        for node in (n1, n2):
            assert node.request("POST", "/admin/v1/compactions?wait=true").ok
            node.stop()
        # Repair stays four seconds behind the clock. It would take younger rows in many small sessions, each of which reads their blocks again.
        until(lambda: time.time() > missed_at + 4.1, "one session covers all missed rows")
        each(Node.start, cluster.nodes)
        started = bytes_read(cluster)
        until(lambda: rows(n3, "default") == 40300, "the missed rows arrive", 120)
        assert bytes_read(cluster) - started < 40e6  # the files have 120 MB
