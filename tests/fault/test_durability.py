"""The durability of tables, and a log that cannot be written, with real processes: S30, S31, S36, D5."""
import itertools
import resource

import pytest

from harness.cluster import until
from harness.faultlib import Load, check_history, final_reads, ready, replicas_equal, settled
from harness.settings import NO_CHANGE_LOG


@pytest.mark.scenario
@pytest.mark.parametrize("mode", ["{interval: 60s}", pytest.param("none", marks=pytest.mark.settings(NO_CHANGE_LOG))])
def test_kill_loses_nothing_unsynced(configured, mode):
    """All three nodes are killed with kill -9 one after the other, long before the next sync is due. Every acknowledged
    write is in the file and survives. The log reports that it did not end in order."""
    cluster = configured({"storage.durability": mode})
    tables = cluster.nodes[0].request("GET", "/admin/v1/status").json()["tables"]
    assert all(table["durability"] == ("none" if mode == "none" else "interval") for table in tables)
    for round in range(2):
        with Load(cluster, prefix=f"round{round}") as load:
            load.progress(150)
            for node in cluster.nodes:
                node.kill()
        cluster.start_all()
        for node in cluster.nodes:
            line = [line for line in node.log().splitlines() if "event=recovered" in line][-1]
            assert "damaged_segments=0" in line and "unclean_logs=0" not in line
        final_reads(cluster, load.history, load.keys)
        check_history(load.history)
        until(replicas_equal(cluster, load.keys), "all replicas agree")


def test_clean_stop_is_logged(configured):
    """After an orderly stop the log ends with a closing mark, even without recent writes."""
    cluster = configured({"storage.durability": "{interval: 60s}"}, nodes=1)
    node = cluster.nodes[0]
    assert node.put("k", "v").status_code == 201
    for _ in range(2):
        node.stop()
        node.start()
        until(lambda: ready(node), "ready")
        assert "unclean_logs=0" in [line for line in node.log().splitlines() if "event=recovered" in line][-1]
        assert node.value("k", consistency="strong") == b"v"


@pytest.mark.slow
def test_failed_log_write(configured):
    """One node cannot write its log because its files may not grow. It acknowledges no more writes and does not try
    again. Its log (once per shard), a metric and /health/ready show this. The others store what it coordinates. After a
    restart on a sound disk it serves all data."""
    cluster = configured()
    n1, _, n3 = cluster.nodes
    for i in range(20):
        assert n1.put(f"before/{i}", "v" * 500).status_code == 201
    resource.prlimit(n3.pid, resource.RLIMIT_FSIZE, (4096, resource.RLIM_INFINITY))
    done = itertools.count()

    def write():
        assert n1.put(f"after/{next(done)}", "v" * 500).status_code == 201
        return n3.metric("ringfort_storage_read_only") == 1

    until(write, "n3 is read-only")
    reply = n3.request("GET", "/health/ready")
    assert reply.status_code == 503 and reply.json()["reason"] == "read_only"
    n3.wait_log("event=wal_failed")
    for i in range(20):
        assert n1.put(f"later/{i}", "v").status_code == 201
    assert n1.value("before/3", consistency="strong") == b"v" * 500
    timeouts = n3.metric("ringfort_request_timeouts_total")
    for i in range(20):  # it cannot store writes, but coordinates them for the others
        answer = n3.put(f"through/{i}", "v")
        assert answer.status_code == 201, answer.text
        assert n1.value(f"through/{i}", consistency="strong") == b"v"
    assert n3.delete("through/0").status_code == 200 and n3.value("through/0", consistency="strong") is None
    assert n3.metric("ringfort_request_timeouts_total") == timeouts
    shards = {line.split("shard=")[1].split()[0] for line in n3.log().splitlines() if "event=wal_failed" in line}
    assert n3.log().count("event=wal_failed") == len(shards)
    n3.kill()
    n3.start()
    settled(cluster)
    for i in range(20):
        assert n3.value(f"later/{i}", consistency="strong") == b"v"
        assert n3.value(f"before/{i}", consistency="strong") == b"v" * 500


@pytest.mark.slow
def test_failed_log_ends_a_compaction(configured):
    """No job begins after the log has failed. So an operator's compaction that is under way fails, and does not run for ever."""
    cluster = configured({"storage.compaction_bandwidth": "1KiB/s"}, nodes=1)
    node = cluster.nodes[0]
    for _ in range(2):
        for i in range(200):
            assert node.put(f"before/{i}", "v" * 5000).status_code == 201
        assert node.request("POST", "/admin/v1/flush").status_code == 200
    job = node.request("POST", "/admin/v1/compactions").headers["Location"]
    resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (4096, resource.RLIM_INFINITY))
    for i in range(100):  # the logs of all shards fail
        assert node.put(f"after/{i}", "v").status_code != 201
    until(lambda: node.request("GET", job).json()["state"] == "failed", "the compaction has failed")
