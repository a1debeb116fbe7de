"""An engine counts as lost, guilty or full only if it is."""
import os
import subprocess

import pytest
from harness.backups import write
from harness.cluster import until
from harness.disks import small_disks
from harness.engines import SHIPPED, define, stats, wait_state

pytestmark = pytest.mark.settings({"storage.partitions": 2})
ONE_COPY = "replication: {n: 1}\n"


def test_a_torn_manifest_costs_an_empty_engine_nothing(configured):
    node, = configured(nodes=1).nodes
    assert define(node, "storage-lmdb", more=ONE_COPY).ok
    wait_state(node, "open")
    node.kill()
    for manifest in node.dir.glob("data/p*/manifest"):
        content = manifest.read_bytes()
        manifest.write_bytes(content + content[:20])
    node.start()
    wait_state(node, "open")
    assert "event=engine_lost_rows" not in node.log() and node.value("none", table="t", consistency="strong") is None


@pytest.mark.scenario
def test_kills_and_power_cuts_close_no_sound_engine(configured):
    """The last two starts find the record of a third death in a call: from another start of the machine, and from this one."""
    cluster = configured(nodes=1)
    node, = cluster.nodes
    assert define(node, "storage-lmdb", more=ONE_COPY).ok
    record = node.dir / "data/engines.state"
    for boot in (None, None, None, b"0" * 38, "this"):
        wait_state(node, "open")
        node.kill()
        if boot:
            record.write_bytes(b"3\n" + (record.read_bytes()[2:40] if boot == "this" else boot) + b"\1\0\0\0")
        node.start()
    problem = wait_state(node, "closed")["problem"]
    assert "killed three times" in problem and "`ringfort plugin enable storage-lmdb`" in problem and "--discard-engine" not in problem
    cluster.ask(node, "plugin", "enable", "storage-lmdb")
    wait_state(node, "open")


def fill_up(node, size):
    """Writes until a whole round is refused. Returns the keys."""
    keys = []
    while (taken := [key for _ in range(40) if node.put(key := os.urandom(5).hex(), os.urandom(size), table="t").ok]):
        keys += taken
        node.request("POST", "/admin/v1/flush?wait=true")  # it fails on a full disk
    return keys


@pytest.mark.slow
@pytest.mark.parametrize("engine", SHIPPED)
def test_deletes_end_a_full_table(configured, engine):
    """Values of this size lie within the pages of a tree."""
    node, = configured(nodes=1).nodes
    assert define(node, engine, "max_size: 1MiB", more=ONE_COPY).ok
    write(node, "t", dict.fromkeys(fill_up(node, 1000)))
    until(lambda: stats(node)["engine"]["partitions_full"] == 0, lambda: stats(node), 30)
    assert len(fill_up(node, 1000)) > 300


@pytest.mark.slow
@pytest.mark.parametrize("engine", ["storage-lsm", "storage-lmdb"])
def test_the_advice_of_health_ends_a_full_disk(engine):
    with small_disks(["n1"], "64m", nodes=1) as cluster:
        node, = cluster.nodes
        assert define(node, engine, more=ONE_COPY).ok
        keys = []
        while node.put("other", "v").status_code != 507:  # a merge that fails gives its space back
            keys += fill_up(node, 30_000)
        kept = keys.pop(0)
        write(node, "t", dict.fromkeys(keys))
        cluster.ask(node, "compaction", "start")

        def kib_of_tables():
            return int(subprocess.run(["du", "-sck", *node.dir.glob("data/p[0-9]*")], capture_output=True, check=False).stdout.split()[-2])
        until(lambda: kib_of_tables() < 2000 and node.put("other", "v").ok, kib_of_tables)
        assert len(node.value(kept, table="t")) == 30_000 and node.value(keys[0], table="t") is None
