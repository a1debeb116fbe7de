"""Point-in-time recovery with dead and stale nodes, lost logs, compaction, pruning and interrupted commands."""
import os
import random
import shutil
import signal
import subprocess
import time

import pytest
from harness.backups import SIBLINGS, command, make_table, refusal, run, stored_rows, write
from harness.cluster import Cluster, Node, each, until
from harness.engines import flush, stats
from harness.mishaps import set_clock, wait_ready
from harness.proxy import Doors
from harness.recovery import SHORT_MARGIN, Load, Repository, as_text, moment, pass_margin, pass_time, values
from harness.settings import NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT


def compact(*nodes):
    flush(*nodes)
    for node in nodes:
        assert node.request("POST", "/admin/v1/compactions?wait=true", timeout=120).ok


@pytest.mark.scenario
@pytest.mark.settings(SHORT_DEATH)
def test_dead_nodes(cluster, tmp_path):
    n1, n2, n3 = cluster.nodes
    repository = Repository(cluster, tmp_path)
    repository.create()
    n3.kill()
    n1.sees("n1", "n2")
    write(n1, "default", {"first": b"1"})
    first = moment()
    assert "the change log of n3 was not read: it is down" in repository.log().stderr
    assert repository.values("default", first) == {"first": [b"1"]}
    n3.start()
    cluster.settle()
    write(n2, "default", {"second": b"2"})
    second = moment()
    each(Node.kill, (n2, n3))
    said = repository.log(code=4).stderr
    assert "change log of n3 could not be read, and the change log of n2 could not be read" in said
    each(Node.start, (n2, n3))
    cluster.settle()
    assert "could not be read" in repository.refusal("default", second)
    until(lambda: subprocess.run(command("log", "--to", tmp_path, cluster=cluster), check=False).returncode == 0, "the logs can be read")
    assert repository.values("default", second) == {"first": [b"1"], "second": [b"2"]}


@pytest.mark.slow
@pytest.mark.settings(NO_DEATH, SHORT_TIMEOUT)
def test_after_expiry_compaction_and_restart_with_a_frozen_node(tmp_path):
    with Cluster(5) as cluster:
        repository, times = Repository(cluster, tmp_path), []
        with Load(cluster, seed=1) as load:
            load.progress(200)
            repository.create()
            for _ in range(3):
                load.progress(200)
                times.append(time.time())
            load.progress(50)
        pass_time(1.1)
        compact(*cluster.nodes)
        each(Node.kill, cluster.nodes)
        cluster.start_all()
        wait_ready(*cluster.nodes)
        cluster.nodes[0].freeze()
        try:
            assert "the change log of n1 was not read" in repository.log().stderr
        finally:
            cluster.nodes[0].thaw()
        restored = {(table, when): repository.restore(table, as_text(when)) for table in load.TABLES for when in times}
        compact(*cluster.nodes)
        cluster.restart()
        for (table, when), name in restored.items():
            load.check(table, when, values(cluster.nodes[0], name))


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH, SHORT_MARGIN, {"repair.interval": "off", "repair.hint_window": "100ms"})
def test_a_stale_replica_brings_no_deleted_item_back(cluster, tmp_path):
    """n3 has missed deletes from long before the backup. Its log has the old values, and its new rows have the old siblings."""
    n1, _, n3 = cluster.nodes
    repository = Repository(cluster, tmp_path)
    make_table(n1, "carts", SIBLINGS)
    for table in ("default", "carts"):
        write(n1, table, {"deleted": b"old", "kept": b"old"}, w=3)
    n3.stop()
    n1.sees("n1", "n2")
    for table in ("default", "carts"):
        write(n1, table, {"deleted": None})
    repository.log(code=4)
    pass_margin(n1)
    repository.log(code=4)
    pass_margin(n1)
    repository.create()
    n3.start()
    cluster.settle()
    write(n3, "carts", {"deleted": b"new", "kept": b"new"})
    assert n3.value("deleted", consistency="eventual") == b"old"
    when = moment()
    repository.log()
    assert repository.values("default", when) == {"kept": [b"old"]}
    assert repository.values("carts", when) == {"deleted": [b"new"], "kept": [b"new", b"old"]}


@pytest.mark.slow
@pytest.mark.settings(SHORT_MARGIN, {"storage.change_log": "1MiB", "storage.wal_max": "1MiB"})
def test_an_overflow_of_the_logs_and_a_prune(cluster, tmp_path):
    node, repository = cluster.nodes[0], Repository(cluster, tmp_path)
    first = repository.create()
    write(node, "default", {"k": b"1"})
    before = moment()
    repository.log()
    for _ in range(8):
        write(node, "default", {f"filler{i}": os.urandom(100_000) for i in range(10)})
        flush(*cluster.nodes)
    lost = moment()
    assert "has lost a part of its change log" in repository.log(code=4).stderr
    said = repository.refusal("default", lost)
    assert "has lost a part" in said and "Recoverable intervals" in said
    for _ in range(2):
        repository.log(code=4)
        pass_margin(node)
    second = repository.create()
    write(node, "default", {"k": b"2"})
    after = moment()
    repository.log()
    assert repository.values("default", before) == {"k": [b"1"]}
    assert repository.offline("prune", "--keep", "1d")["log_batches"] == 0
    n_batches = len(repository.batches())
    assert repository.offline("prune", "--keep", "1d", "--keep-log", "0", "--dry-run")["log_batches"] > 0 and len(repository.batches()) == n_batches
    assert repository.offline("prune", "--keep", "1d", "--keep-log", "0")["freed_bytes"] > 0
    assert {path.name for path in (tmp_path / "log/objects").iterdir()} == {path.name.split("-")[1] for path in repository.batches()}
    assert [repository.intervals()[name][0]["reason"] for name in (first, second)] == ["the log archive no longer reaches back to the backup", None]
    assert repository.offline("verify")["log"]["intact"] and repository.values("default", after)["k"] == [b"2"]
    assert "no longer reaches back" in repository.refusal("default", before)


@pytest.mark.slow
@pytest.mark.settings(SHORT_MARGIN)
def test_current_timestamps_and_the_log_of_a_table_that_later_backups_leave_out(tmp_path):
    with Cluster(1) as cluster:
        node, repository = cluster.nodes[0], Repository(cluster, tmp_path)
        make_table(node, "large", "replication: {n: 1}\n")
        repository.create()
        for turn in range(3):
            write(node, "default", {f"k{turn}": b"1"}, timestamp=int(time.time() * 1000))
            write(node, "large", {f"k{turn}": b"1"})
            pass_time(7)  # more than half of the margin
            last = repository.create("--exclude", "large") if turn == 2 else None
            repository.log()
        assert repository.intervals()[last][0]["reason"] is None
        assert repository.offline("prune", "--keep", "1d", "--keep-log", "0")["log_batches"] == 0
        assert len(repository.values("large", "latest")) == 3


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH, SHORT_MARGIN)
def test_lost_logs_count_together_only_within_a_margin(cluster, tmp_path):
    n1, n2, n3 = cluster.nodes
    repository = Repository(cluster, tmp_path)
    repository.create()
    for victim in (n2, n3):
        repository.log()
        write(n1, "default", {victim.name: b"1"})
        cluster.lose_disk(victim)
        repository.log()
        pass_margin(n1)
    when = moment()
    repository.log()
    assert sorted(repository.values("default", when)) == ["n2", "n3"]
    for victim in (n2, n3):
        cluster.lose_disk(victim)
    later = moment()
    assert repository.log(code=4).stderr.count("has left the cluster with its change log") == 2
    assert "has left the cluster" in repository.refusal("default", later)


@pytest.mark.slow
def test_each_log_is_read_from_its_own_node_although_the_first_url_hangs(cluster, tmp_path):
    repository = Repository(cluster, tmp_path)
    repository.create()
    for page in range(12):
        assert cluster.nodes[0].put(f"k{page}", os.urandom(600_000), w=3).ok
    with Doors(cluster) as doors, Doors(cluster) as frozen:
        frozen.follow(frozen.hold)
        line = command("log", "--to", tmp_path, cluster=cluster, nodes=[frozen.proxies[0], *doors.proxies])
        subprocess.run(line, check=True, timeout=29)  # a request times out after 30 s
        pages = [request.query["member"] == request.proxy.nodes[0].name for request in doors.seen("GET") if request.route == "log"]
    assert len(pages) > 30 and pages.count(False) <= 6


@pytest.mark.slow
def test_a_batch_from_a_clock_that_was_ahead_covers_no_later_write(tmp_path):
    with Cluster(1) as cluster:
        node, repository = cluster.nodes[0], Repository(cluster, tmp_path)
        repository.create()
        set_clock(node, 3_600_000)
        repository.log()
        set_clock(node, 0)
        until(lambda: node.request("GET", "/admin/v1/inventory").json()["time_ms"] < (time.time() + 60) * 1000, "the clock is correct")
        write(node, "default", {"k": b"1"})
        when = moment()
        repository.log()
        assert repository.values("default", when) == {"k": [b"1"]}


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_a_rollback_is_a_gap(cluster, tmp_path):
    """The archive's position is in the part of n3's log that survives."""
    n1, _, n3 = cluster.nodes
    repository = Repository(cluster, tmp_path / "backups")
    make_table(n1, "weak", "replication: {n: 3, write_quorum: 1, read_quorum: 1, weak: true}\n")
    repository.create()
    repository.log()
    n3.stop()
    shutil.copytree(n3.dir / "data", tmp_path / "copy")
    n3.start()
    wait_ready(n3)
    write(n3, "weak", {"k": b"1"})
    n3.stop()
    shutil.rmtree(n3.dir / "data")
    shutil.copytree(tmp_path / "copy", n3.dir / "data")
    n3.start()
    when = moment()
    until(lambda: "n3 has lost a part of its change log" in repository.log(code=4).stderr, "n3 has found out")
    assert "n3 has lost a part" in repository.refusal("weak", when)
    repository.restore("default", when)


@pytest.mark.parametrize("purges", [pytest.param(False, marks=pytest.mark.slow), pytest.param(True, marks=pytest.mark.large)])
@pytest.mark.settings(SHORT_MARGIN)
def test_an_interrupted_restore_keeps_its_tombstones(tmp_path, purges):
    """The backup's rows come after those that delete them. A table with one replica purges tombstones on its own, after two minutes."""
    with Cluster(1, {"storage.partitions": 1}) as cluster:
        node, repository = cluster.nodes[0], Repository(cluster, tmp_path)
        make_table(node, "single", "replication: {n: 1}\ntombstone_grace: 8s\n")
        write(node, "single", {f"k{i}": os.urandom(10_000) for i in range(300)})
        pass_margin(node)
        repository.create()
        write(node, "single", {f"k{i}": None for i in range(200)})
        rows, when = stored_rows(node, "single"), moment()
        repository.log()
        words = repository.restore_words("single", when, "copy")
        with subprocess.Popen(command(*words, "--bandwidth", "2KiB/s", cluster=cluster), stderr=subprocess.PIPE, text=True) as slow:
            try:
                until(lambda: "done: [1]" in node.request("GET", "/admin/v1/tables/copy").text, "the log is replayed")
            finally:
                slow.send_signal(signal.SIGINT)
            assert "run the same command again" in slow.communicate()[1]
        write(node, "single", {"later": None})

        def has_purged():
            pass_time(2)
            compact(node)
            return stats(node, "single")["file_tombstones"] == 0
        if purges:
            until(has_purged, "the open table has purged a tombstone that is younger than the restore", 600)
        compact(node)
        repository.log()
        for other in (("--table", "single", "--as", "copy"), ("--table", "single", "--as", "copy", "--until", "3s ago")):
            assert f"finish that with --until {when.replace('.000Z', 'Z')}" in refusal("restore", "--from", tmp_path, *other, cluster=cluster)
        run(*words, cluster=cluster)
        assert stored_rows(node, "copy") == rows


@pytest.mark.large
def test_a_long_run_writes_several_batches(tmp_path):
    """A batch ends after a minute. The first one has not reached the end of the log, so it alone recovers no later time."""
    with Cluster(1) as cluster:
        node, repository = cluster.nodes[0], Repository(cluster, tmp_path)
        repository.create()
        write(node, "default", {f"k{i}": os.urandom(10_000) for i in range(800)})
        rows, when = stored_rows(node, "default"), moment()
        repository.log("--bandwidth", "100KB/s")
        _, second = repository.batches()
        assert stored_rows(node, repository.restore("default", when)) == rows
        second.unlink()
        assert "could not be read" in repository.refusal("default", when)
        repository.log()
        assert stored_rows(node, repository.restore("default", when)) == rows


def kill_at_random(rng, line, seconds):
    """Runs the command until it ends by itself. Each attempt is killed at a random point of a period that grows to minutes."""
    for attempt in range(1, 100):
        try:
            done = subprocess.run(line, capture_output=True, text=True, timeout=rng.uniform(0, seconds * attempt * 1.04**attempt), check=False)
        except subprocess.TimeoutExpired:
            continue
        assert done.returncode == 0 or "has a table" in done.stderr, done.stderr  # the killed attempt had opened it
        return
    pytest.fail("the command never ends")


@pytest.mark.parametrize("n_times", [pytest.param(9, marks=pytest.mark.slow), pytest.param(100, marks=pytest.mark.large)])
@pytest.mark.settings(SHORT_DEATH, {"limits.request_timeout": "2s", "limits.idempotency_window": "30s", "storage.memtable": "256KiB"})
def test_random_times_under_load(tmp_path, n_times):
    """Nodes are killed, one joins, and one loses its disk. `backup log`, `prune` and `restore` are killed too."""
    seed = random.randrange(1 << 30)
    print("seed", seed)
    rng = random.Random(seed)
    with Cluster(4) as cluster:
        repository = Repository(cluster, tmp_path)

        def kill():
            victim = rng.choice(cluster.nodes)
            victim.kill()
            load.progress(100)
            repository.log()
            victim.start()
            wait_ready(victim)

        faults = [*[kill] * (1 + n_times // 10), cluster.add, lambda: cluster.lose_disk(rng.choice(cluster.nodes)), repository.create]
        with Load(cluster, seed) as load:
            load.progress(100)
            repository.create()
            began = time.time()
            for fault in rng.sample(faults, len(faults)):
                load.progress(100)
                kill_at_random(rng, command("log", "--to", tmp_path, cluster=cluster), 0.02)
                fault()
                kill_at_random(rng, command("prune", "--from", tmp_path, "--keep", "1d"), 0.01)
                if fault not in (kill, cluster.add, repository.create):
                    repository.log()
                    pass_margin(cluster.nodes[0])  # until then, a dead node would be the second missing log
            ended = time.time()
        pass_time(1.1)
        repository.log()
        for i in range(n_times):
            table, when = list(load.TABLES)[i % 3], rng.uniform(began, ended)
            kill_at_random(rng, command(*repository.restore_words(table, as_text(when), f"copy{i}"), cluster=cluster), 0.2)
            load.check(table, when, values(cluster.nodes[0], f"copy{i}"))
            assert cluster.nodes[0].request("DELETE", f"/admin/v1/tables/copy{i}").ok
        assert repository.offline("verify")["log"]["intact"]
