"""A table in memory may lose rows, and says so. It revives none, and costs no other table anything."""
import os
import shutil
import signal

import pytest
from harness.backups import backup, run, write
from harness.cluster import Node, each, until
from harness.disks import small_disks
from harness.engines import define, fill, flush, health, listed, stats, wait_healthy, wait_no_value_in_files, wait_problem, wait_state
from harness.mishaps import launch, wait_idle, wait_ready, wipe
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT

pytestmark = pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT, {"storage.partitions": 2})
ITEMS = {f"key{i}": b"value %d" % i for i in range(200)}


def settle(nodes, table="t"):
    flush(*nodes)
    for node in nodes:
        wait_state(node, "open", table)


def fill_memory(cluster, items=ITEMS):
    """Afterwards the items are on no disk."""
    assert define(cluster.nodes[0], "storage-memory").ok
    fill(cluster.nodes[0], items)
    settle(cluster.nodes)
    until(lambda: not any(stats(node)["files"] for node in cluster.nodes), "no file is left")


def crash(nodes):
    each(Node.kill, nodes)
    each(Node.start, nodes)


def items_of(node, table="t"):
    return until(lambda: (found := listed(node, table)) is not None and [found], lambda: health(node), 120)[0]


@pytest.mark.parametrize("value", [pytest.param(None, marks=pytest.mark.scenario), pytest.param(b"new", marks=pytest.mark.slow)], ids=["deleted", "replaced"])
def test_what_an_absent_node_has_missed_is_not_undone(configured, value):
    """Its hints have expired. The files that kept these values go when it has caught up."""
    cluster = configured({"repair.hint_window": "1s"})
    *others, absent = cluster.nodes
    fill_memory(cluster)
    absent.stop()
    for node in others:
        node.sees("n1", "n2")
    changed = dict.fromkeys(list(ITEMS)[:150], value)
    write(others[0], "t", changed)
    until(lambda: not any(node.request("GET", "/admin/v1/hints").json()["bytes"] for node in others), "no hint is left")
    settle(others)
    each(Node.kill, others)
    cluster.start_all()
    assert items_of(absent) == {key: one for key, one in (ITEMS | changed).items() if one}
    wait_no_value_in_files(cluster.nodes)


@pytest.mark.slow
def test_a_rolling_kill_waits_for_the_refill(cluster):
    fill_memory(cluster)
    for node in cluster.nodes:
        node.kill()
        node.start()
        settle([node])
    assert items_of(cluster.nodes[0]) == ITEMS
    wait_healthy(cluster)


@pytest.mark.slow
def test_rows_that_were_given_up_raise_an_alarm(cluster):
    fill_memory(cluster)
    crash(cluster.nodes)
    assert items_of(cluster.nodes[0]) == {}
    wait_problem(cluster.nodes[0], "rows_given_up", tables=["t"])
    assert any("event=rows_given_up table=t" in node.log() for node in cluster.nodes)
    for node in cluster.nodes:
        assert node.request("POST", "/admin/v1/repairs", json={"accept_loss": True, "table": "t"}).ok
    wait_healthy(cluster)


@pytest.mark.slow
def test_an_older_snapshot_revives_nothing_after_a_crash(cluster, tmp_path):
    """The snapshot is from before the deletes, and younger than tombstone_grace."""
    restored, *others = cluster.nodes
    fill_memory(cluster)
    cluster.ask(restored, "snapshot", "create", "--name", "monday")
    snapshots = [shutil.copytree(path, tmp_path / path.name) for path in (restored.dir / "data/snapshots").glob("*-monday")]
    write(restored, "t", dict.fromkeys(ITEMS))
    settle(cluster.nodes)
    wait_no_value_in_files(others)
    each(Node.kill, cluster.nodes)
    wipe(restored)
    cluster.cli("storage", "restore", *snapshots, "--data-dir", restored.dir / "data")
    cluster.start_all()
    until(lambda: not any(node.request("GET", "/admin/v1/repairs").json()["rebuild"]["losses"] for node in cluster.nodes), "all are whole", 120)
    assert [items_of(node) for node in cluster.nodes] == [{}] * 3


@pytest.mark.slow
def test_a_crash_during_a_leave(configured):
    """Each of the two nodes needs rows of the other for the leave, and is getting ranges itself."""
    cluster = configured({"repair.bandwidth": "1KiB/s"}, nodes=4)
    first, second, third, _ = cluster.nodes
    items = {key: os.urandom(5000) for key in ITEMS}
    fill_memory(cluster, items)
    cluster.ask(third, "cluster", "leave", "n4")
    assert third.request("POST", "/admin/v1/plan/commit").ok
    each(Node.kill, [first, second])
    assert third.request("GET", "/admin/v1/plan").json()["state"] == "moving"
    for node in cluster.nodes:
        node.configure({"repair.bandwidth": "64MiB/s"})
    for node in cluster.nodes[2:]:
        cluster.ask(node, "config", "reload")
    each(Node.start, [first, second])
    wait_idle([first, second, third])
    assert items_of(first) == items


@pytest.mark.slow
def test_a_crash_during_a_restore(cluster, tmp_path):
    fill_memory(cluster)
    run("create", "--to", tmp_path, cluster=cluster)
    restore = ("restore", "--from", tmp_path, "--table", "t", "--as", "copy")
    assert backup(*restore, "--share", "1/2", cluster=cluster)["state"] == "unfinished"
    for node in cluster.nodes:
        cluster.ask(node, "compaction", "start")
    flush(*cluster.nodes)
    crash(cluster.nodes)
    cluster.settle()
    run(*restore, cluster=cluster)
    assert items_of(cluster.nodes[0], "copy") == ITEMS
    until(lambda: flush(*cluster.nodes) or stats(cluster.nodes[0], "copy")["engine"]["rows"] == len(ITEMS), "the engine has the rows")


@pytest.mark.slow
def test_a_table_that_is_larger_than_the_free_disk():
    with small_disks(["n1"], "64m") as cluster:
        node, items = cluster.nodes[0], {key: os.urandom(50_000) for key in ITEMS}
        node.stop()
        process = launch(node)
        wait_ready(node)
        cluster.settle()
        fill_memory(cluster, items)
        wait_healthy(cluster)
        ballast = node.dir / "data/ballast"

        def stays_full():
            """A node whose disk fills deletes the segments of its log that it can do without, so the ballast may have to grow again."""
            is_reported = any(problem["code"] == "no_room_to_save" for problem in health(cluster.nodes[1])["problems"])
            disk = os.statvfs(ballast.parent)
            room = max(0, disk.f_bavail * disk.f_frsize - (2 << 20))
            with ballast.open("ab") as file:
                file.write(bytes(room))
            return is_reported and not room
        until(stays_full, "the disk stays full")
        wait_problem(cluster.nodes[1], "no_room_to_save", nodes=["n1"], tables=["t"])
        process.send_signal(signal.SIGTERM)
        assert process.wait(120) == 3 and "event=rows_not_saved table=t" in node.log()
        ballast.unlink()
        node.start()
        assert stats(node)["engine"]["rows"] + stats(node)["memtable_rows"] >= len(items), "it is ready when it has the rows"
