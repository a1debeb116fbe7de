"""Damaged files: bytes change on the disk of a stopped node: S30, S31, S103, S137, S138, S139, S140, S172, S173."""
import os
import pathlib
import struct
import time

import pytest

from harness.cluster import sst_field, until, user_files
from harness.data_files import flip, stored
from harness.faultlib import ready, settled
from harness.preload import preloaded
from harness.settings import SHORT_DEATH


def written(cluster, count=60):
    """Writes one item after the other, and then kills n3. Each waits for n3, so that it is a log group of its own there."""
    n1, _, n3 = cluster.nodes
    for i in range(count):
        assert n1.put(f"key/{i}", f"value {i}", w=3).status_code == 201
    n3.kill()
    return sorted((n3.dir / "data/wal").glob("*.wal"), key=lambda path: len(groups(path)))[-1]


def groups(path):
    """The offsets of the groups with records (src/format/doc/wal.md)."""
    data, found, at = path.read_bytes(), [], 0
    while (at := data.find(b"RFW2", at)) >= 0:
        if struct.unpack_from("<I", data, at + 56)[0] != 0:
            found.append(at)
        at += 8
    return found


def end_of(path):
    """The end of the last group or mark; zeros follow."""
    size = len(path.read_bytes().rstrip(b"\0"))
    return size + -size % 8


def check_all(cluster, count=60):
    """Reads every acknowledged value through every node. Strong reads return it; eventual reads never return
    `absent`."""
    settled(cluster)
    for node in cluster.nodes:
        for i in range(count):
            assert node.value(f"key/{i}", consistency="strong") == f"value {i}".encode()
            assert node.value(f"key/{i}", consistency="eventual") == f"value {i}".encode()


def recovered(node):
    return [line for line in node.log().splitlines() if "event=recovered" in line][-1]


@pytest.mark.scenario
@pytest.mark.smoke
def test_torn_tail(cluster):
    """A half-written group at the end of the log is cut off, and no acknowledged write is missing."""
    wal = written(cluster)
    end = end_of(wal)
    with open(wal, "r+b") as file:
        file.seek(end)
        file.write(os.urandom(700))
    cluster.nodes[2].start()
    assert "torn_tails=1" in recovered(cluster.nodes[2])
    check_all(cluster)


@pytest.mark.slow
def test_cut_inside_the_last_group(cluster):
    """When the file ends within its last group, only that group is cut off. The other nodes have the acknowledged
    write."""
    wal = written(cluster)
    os.truncate(wal, groups(wal)[-1] + 120)
    cluster.nodes[2].start()
    settled(cluster)
    for node in cluster.nodes:
        for i in range(60):
            assert node.value(f"key/{i}", consistency="strong") == f"value {i}".encode()


def damage_the_middle(wal, needle=b""):
    """Flips a bit in the first group behind the middle that has these bytes. Returns the number of its partitions."""
    data, starts = wal.read_bytes(), groups(wal)
    found = data.index(needle, starts[len(starts) // 2])
    middle = max(start for start in starts if start <= found)
    partitions = struct.unpack_from("<H", data, middle + 70)[0]
    flip(wal, middle + 80 + 16 * partitions)  # in the records: the header names their partitions
    return partitions


@pytest.mark.slow
def test_damage_in_the_middle(cluster):
    """A bad byte before groups that were durable is damage. The node logs it and answers no `absent` for rows that it
    may have lost. The others return every value."""
    partitions = damage_the_middle(written(cluster))
    n3 = cluster.nodes[2]
    n3.start()
    assert "event=wal_damaged" in n3.log()
    assert "damaged_segments=1" in recovered(n3)
    assert f"lost_partitions={partitions} " in recovered(n3)
    check_all(cluster)
    assert n3.put("later", "v").status_code == 201
    assert cluster.nodes[0].value("later", consistency="strong") == b"v"


@pytest.mark.scenario
def test_damaged_log_is_rebuilt_without_a_read(configured):
    """S140: the log of a partition is damaged, and n3 copies what it has lost. Afterwards all nodes have the same rows on
    disk, though nobody has read anything. Comparisons are off, so that only the rebuild can bring rows."""
    cluster = configured({"repair.interval": "off"})
    damage_the_middle(written(cluster), b"key/")
    n3 = cluster.nodes[2]
    n3.start()
    assert "event=wal_damaged" in n3.log()
    rebuild = lambda: n3.request("GET", "/admin/v1/repairs").json()["rebuild"]
    until(lambda: rebuild()["rebuilt"] > 0 and rebuild()["losses"] == 0, "the loss ends")
    assert n3.metric("ringfort_repair_rows_received_total") > 0
    assert n3.metric("ringfort_healed_keys_total") > 0 and cluster.nodes[0].metric("ringfort_healed_keys_total") == 0
    for node in cluster.nodes:
        node.stop()
    rows = [stored(node) for node in cluster.nodes]
    assert len(rows[0]) == 60 and rows[0] == rows[1] == rows[2]


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_lost_partitions_have_both_names(cluster):
    """The gauge of the first release shows them, too, until the others can give the rows."""
    damage_the_middle(written(cluster), b"key/")
    *others, n3 = cluster.nodes
    for node in others:
        node.stop()
    cluster.cli("dev", "start", "n3", check=False)
    lost = until(lambda: n3.metric("ringfort_lost_partitions"), "n3 knows of its loss")
    assert n3.metric("ringfort_quarantined_partitions") == lost


def test_damaged_identity(cluster):
    """A node with a damaged identity file does not start and reports the reason. The others continue."""
    written(cluster)
    n3 = cluster.nodes[2]
    flip(n3.dir / "data" / "identity", 12)
    answer = cluster.cli("dev", "start", "n3", check=False)
    assert answer.returncode != 0
    assert "event=storage_failed" in n3.log() and "identity" in n3.log()
    assert cluster.nodes[0].put("k", "v").status_code == 201
    assert cluster.nodes[1].value("key/1", consistency="strong") == b"value 1"


@pytest.mark.scenario
@pytest.mark.parametrize("place", ["block", *(pytest.param(one, marks=pytest.mark.slow) for one in ("footer", "index", "section", "filter"))])
def test_damaged_table_files(cluster, place):
    """n3 detects bad bytes in all its table files (S137) and never returns them (S138). Clients get every value from
    the other nodes, with every consistency (S139). n3 copies the lost rows, and then answers alone (S140), also after its
    damaged files were merged."""
    n1, n2, n3 = cluster.nodes
    for i in range(60):
        assert n1.put(f"key/{i}", f"value {i}").status_code == 201
    until(lambda: all(n3.get(f"key/{i}", consistency="eventual").status_code == 200 for i in range(60)),
          "n3 has all")
    n3.stop()
    files = user_files(n3.dir / "data")
    assert files
    for path in files:
        data_size, index_size = struct.unpack_from("<II", path.read_bytes(), sst_field(path, 112) + 32)  # of the first section
        flip(path, {"block": 40, "footer": path.stat().st_size - 100, "index": sst_field(path, 112) + 20,
                    "section": data_size + 10, "filter": data_size + index_size + 40}[place])
    n3.start()
    check_all(cluster)  # reads through every node, strong and eventual
    if place == "filter":
        n3.wait_log("event=filter_damaged")
        assert n3.metric("ringfort_cannot_say_total") == 0
    else:
        until(lambda: n3.metric("ringfort_rebuilt_ranges_total") == len(files), "the lost rows are copied")
        assert n3.log().count("event=block_damaged" if place in ("block", "section") else "event=file_damaged") == len(files)
        assert n3.metric("ringfort_damaged_ranges") == 0
        assert n3.request("POST", "/admin/v1/compactions?wait=true").status_code == 200
    n3.stop()
    n3.start()
    settled(cluster)
    n1.kill()
    n2.kill()
    for i in range(60):
        assert n3.value(f"key/{i}", consistency="eventual") == f"value {i}".encode()


@pytest.mark.slow
def test_table_files_are_deleted_under_a_running_node(configured):
    """n3 has closed most of its files to save descriptors, so it cannot read them any more. It names each in one line of its
    log, copies their rows from the others, and then answers alone."""
    cluster = configured({"storage.open_files": 1, "storage.partitions": 4})
    n1, n2, n3 = cluster.nodes
    written(cluster)
    n3.start()
    assert n3.request("POST", "/admin/v1/flush?wait=true").status_code == 200
    n3.stop()
    files = user_files(n3.dir / "data")
    n3.start()
    for path in files:
        path.unlink()

    def missing():
        return [path for path in files if f"/{path.name}\" text=\"an SSTable in use was deleted" in n3.log()]

    def rebuilt():
        check_all(cluster)  # these reads find the losses
        return len(missing()) == len(files) <= n3.metric("ringfort_rebuilt_ranges_total")

    until(rebuilt, "the rows of all files are copied", 120)
    assert n3.log().count("event=file_missing") == len(files)
    n1.kill()
    n2.kill()
    for i in range(60):
        assert n3.value(f"key/{i}", consistency="eventual") == f"value {i}".encode()


@pytest.mark.scenario
@pytest.mark.settings(SHORT_DEATH)
def test_bad_sector(cluster, tmp_path):
    """The disk of n3 cannot read some blocks (EIO). Clients get every value from the other nodes. After some tries n3
    copies these rows from the others, and then answers alone (S140)."""
    n1, n2, n3 = cluster.nodes
    for i in range(60):
        assert n1.put(f"key/{i}", f"value {i}").status_code == 201
    until(lambda: all(n3.get(f"key/{i}", consistency="eventual").status_code == 200 for i in range(60)),
          "n3 has all")
    n3.stop()
    bad = tmp_path / "bad"
    files = user_files(n3.dir / "data")
    bad.write_text("\n".join(map(str, files)))
    began = time.monotonic()
    with preloaded(tmp_path, pathlib.Path(__file__).with_name("bad_sector.c").read_text(), RINGFORT_BAD=bad):
        n3.start()
    settled(cluster)
    check_all(cluster)
    assert n3.metric("ringfort_unreadable_blocks_total") != 0
    lines = n3.log().count("event=block_unreadable")
    assert 1 <= lines <= 2 * (1 + (time.monotonic() - began) // 3), "each of the two threads logs it once in three seconds at most"
    until(lambda: n3.metric("ringfort_rebuilt_ranges_total") == len(files), "the rows of all blocks are copied", 180)
    n1.kill()
    n2.kill()
    for i in range(60):
        assert n3.value(f"key/{i}", consistency="eventual") == f"value {i}".encode()


def cluster_id(node):
    """Reads the identity file (src/format/doc/identity.md)."""
    data = (node.dir / "data" / "identity").read_bytes()
    assert len(data) == 56
    return struct.unpack_from("<Q", data, 32)[0]


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 3])
def test_damage_never_founds_a_new_cluster(configured, nodes):
    """A bad byte in the first group of every log of a node damages its table of members. After the start the node is in
    its old cluster, or is not ready and reports what to do. It never forms a new cluster."""
    cluster = configured(nodes=nodes)
    node = cluster.nodes[0]
    for i in range(20):
        assert node.put(f"key/{i}", f"value {i}").status_code == 201
    until(lambda: cluster_id(node) != 0, "the identity names the cluster")
    before = cluster_id(node)
    node.kill()
    for wal in (node.dir / "data").rglob("*.wal"):
        flip(wal, 20)
    started = node.log().count("event=recovered")
    cluster.cli("dev", "start", node.name, check=False)
    until(lambda: node.log().count("event=recovered") > started, "the node recovered")
    until(lambda: ready(node) or "event=cluster_state_lost" in node.log(), "ready, or the log has the reason")
    assert cluster_id(node) == before
    if nodes == 3:
        check_all_of(cluster, 20)
    elif ready(node):
        for i in range(20):  # the only replica returns the value or "cannot say", never "absent"
            answer = node.get(f"key/{i}", consistency="strong")
            assert answer.status_code == 200 or answer.json()["code"] == "RF-DATA-CORRUPT"


def check_all_of(cluster, count):
    settled(cluster)
    for node in cluster.nodes:
        for i in range(count):
            assert node.value(f"key/{i}", consistency="strong") == f"value {i}".encode()
