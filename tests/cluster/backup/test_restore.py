"""Restores of snapshots that were taken at different moments, with other settings, or at another address."""
import base64
import re
import shutil
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import Cluster, free_ports, until
from harness.edge import Process, crc32c, one_node, start_fails
from harness.mishaps import launch, readiness, wipe
from harness.settings import SHORT_DEATH

KEYS = [f"k{i}" for i in range(300)]
SINGLE = "version: 1\ntable: {}\nreplication: {{n: 1, write_quorum: 1, read_quorum: 1}}\n"


def batch(node, operations):
    answers = []
    for at in range(0, len(operations), 100):
        answer = node.request("POST", "/api/v1/batch", json={"operations": operations[at:at + 100]})
        assert answer.status_code in (200, 207), answer.text
        answers += answer.json()["results"]
    return answers


def fill(node, table="default", keys=KEYS):
    puts = [{"op": "put", "table": table, "key": key, "value": base64.b64encode(key.encode()).decode()} for key in keys]
    until(lambda: all(one["status"] == 201 for one in batch(node, puts)), "all keys are stored")


def served(node, table="default", keys=KEYS):
    """The number of keys that a strong read returns. None of them may be called absent."""
    answers = batch(node, [{"op": "get", "table": table, "key": key, "consistency": "strong"} for key in keys])
    assert [key for key, one in zip(keys, answers, strict=True) if one["status"] == 404] == []
    return sum(one["status"] == 200 for one in answers)


def define(node, table):
    answer = node.request("PUT", f"/admin/v1/tables/{table}", data=SINGLE.format(table))
    assert answer.ok, answer.text


def back_up(node, name="all"):
    """Takes a snapshot of each table, and copies them out of the data directory."""
    node.cluster.ask(node, "snapshot", "create", "--name", name)
    for path in (node.dir / "data/snapshots").glob(f"*-{name}"):
        shutil.copytree(path, node.dir / "backup" / path.name)


def as_format_1(node):
    """Makes the copies what release 0.1.0 wrote: they end behind the footers of their files (src/format/doc/snapshot.md)."""
    for path in (node.dir / "backup").glob("*/snapshot"):
        data = path.read_bytes()
        shards, files, name = struct.unpack_from("<IIQ", data, 64)
        rest = struct.pack("<I", 1) + data[12:112 + name + 8 * shards + 200 * files]
        path.write_bytes(data[:4] + struct.pack("<I", crc32c(rest)) + rest)


def restore(node, *flags, data=None):
    data = data or node.dir / "data"
    shutil.rmtree(data, ignore_errors=True)
    node.cluster.cli("storage", "restore", *sorted((node.dir / "backup").iterdir()), "--data-dir", data, *flags)


def restore_all(nodes, flags=("--whole-cluster",), started=None):
    for node in nodes:
        node.kill()
        restore(node, *flags)
    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(lambda node: node.start(), started or nodes))


def change(cluster, *steps):
    for step in steps:
        cluster.ask(cluster.nodes[0], "cluster", *step.split())
    cluster.ask(cluster.nodes[0], "cluster", "commit")


def spares(cluster, count):
    new = [cluster.add("--spare") for _ in range(count)]
    cluster.nodes[0].sees(*(node.name for node in cluster.nodes))
    return new


MERGES_OFF = {"storage.compaction": "off"}


def rebuild(node):
    return node.request("GET", "/admin/v1/repairs").json()["rebuild"]


def accept_loss(node):
    assert node.request("POST", "/admin/v1/repairs", json={"accept_loss": True}).ok
    until(lambda: rebuild(node)["losses"] == 0, lambda: f"{node.name} has no losses: {rebuild(node)}")


@pytest.mark.slow
def test_new_owners_took_their_snapshots_before_the_move():
    """Three nodes grow to six. Only the snapshots of the old ones have rows, also of ranges that have three new owners. The old
    nodes delete those rows only after the new ones have them."""
    with Cluster(settings=MERGES_OFF) as cluster:
        old = list(cluster.nodes)
        fill(old[0])
        for node in spares(cluster, 3):
            back_up(node)
        change(cluster, "join n4", "join n5", "join n6")
        for node in old:
            back_up(node)
        restore_all(cluster.nodes)
        until(lambda: served(old[0]) == len(KEYS), "all rows are served")
        until(lambda: all(rebuild(node)["losses"] == 0 for node in cluster.nodes), "all nodes have their rows")
        assert old[0].get("never written", consistency="strong").status_code == 404
        until(lambda: old[0].request("POST", "/admin/v1/compactions?wait=true").ok and old[0].metric("ringfort_former_rows_total") > 0,
              "n1 deletes the rows that others own")
        assert served(cluster.nodes[5]) == len(KEYS)


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_former_owner_keeps_rows_for_a_member_that_starts_late():
    """n2 owns keys that only the snapshot of n1 has. n1 starts alone, and keeps them through a compaction."""
    with Cluster(nodes=1, settings=MERGES_OFF) as cluster:
        n1 = cluster.nodes[0]
        define(n1, "once")
        fill(n1, "once")
        n2, = spares(cluster, 1)
        back_up(n2)
        change(cluster, "join n2")
        back_up(n1)
        restore_all(cluster.nodes, started=[n1])
        until(lambda: rebuild(n1).get("waits_for") == "n2" and "--accept-loss" in rebuild(n1)["why"], "n1 names what it waits for")
        assert n1.request("POST", "/admin/v1/compactions?wait=true").ok
        assert 0 < served(n1, "once") < len(KEYS)
        n2.start()
        until(lambda: served(n1, "once") == len(KEYS), "all rows are served")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_clients_are_told_to_wait_until_the_last_member_is_restored():
    """All replicas of some keys are up, and none can say yet that it lacks them."""
    with Cluster(4) as cluster:
        first = cluster.nodes[0]
        fill(first)
        for node in cluster.nodes:
            back_up(node)
        restore_all(cluster.nodes, started=cluster.nodes[:3])
        first.sees("n1", "n2", "n3")
        answers = [first.get(f"absent{i}", consistency=consistency) for i in range(40) for consistency in ("strong", "eventual")]
        answers.append(first.request("GET", "/api/v1/tables/default/items"))
        assert {(answer.status_code, answer.json()["code"]) for answer in answers} == {(503, "RF-REPLICAS-REBUILDING")}
        cluster.nodes[3].start()
        until(lambda: first.get("absent0", consistency="strong").status_code == 404, "the restore is over")


@pytest.mark.slow
@pytest.mark.parametrize("step", ["join", "replace"])
def test_rows_that_are_in_no_snapshot(step):
    """A new node took its snapshot before it got rows. Their former owner has deleted them, or has left, before its own. The
    keys get an error instead of a 404, until an operator gives them up."""
    with Cluster(nodes=2) as cluster:
        n1, n2 = cluster.nodes
        define(n1, "once")
        fill(n1, "once")
        n3, = spares(cluster, 1)
        back_up(n3)
        change(cluster, "join n3" if step == "join" else "replace n2 --with n3")
        old = [n1, n2] if step == "join" else [n1]
        for node in old:
            assert node.request("POST", "/admin/v1/flush?wait=true").ok
            assert node.request("POST", "/admin/v1/compactions?wait=true").ok
            back_up(node)
        restore_all([*old, n3])
        until(lambda: re.search("taken before and after a topology change.*--accept-loss", cluster.ask(n3, "repair", "status")),
              "n3 names cause and remedy")
        assert served(n1, "once") < len(KEYS)
        accept_loss(n3)
        assert {n1.get(key, table="once", consistency="strong").status_code for key in KEYS[:60]} == {200, 404}


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_write_quorum_has_left_between_the_snapshots(cluster):
    """Only n1 and n2 had the rows, and were replaced after their successors had taken snapshots. The third owner has stayed, but had
    missed the writes. The keys get an error instead of a 404."""
    n1, _, n3 = cluster.nodes
    n4, n5, n6 = spares(cluster, 3)
    for node in (n3, n4, n5):
        node.sees(*(one.name for one in cluster.nodes))
        back_up(node)
    n3.kill()
    fill(n1)
    change(cluster, "replace n1 n2 --with n4,n5")
    until(lambda: n6.metric("ringfort_map_epoch") == n4.metric("ringfort_map_epoch") and n6.metric("ringfort_moving") == 0, "n6 has the new map")
    back_up(n6)
    for node in cluster.nodes[:2]:
        node.kill()
    n3.start()
    restore_all([n3, n4, n5, n6])
    until(lambda: served(n4) != 0 or "taken before and after a topology change" in cluster.ask(n4, "repair", "status"), "n4 names the cause")
    assert served(n4) == 0


@pytest.mark.slow
def test_rows_and_tables_that_only_the_last_snapshot_has(cluster):
    """n1 and n2 are a quorum, and took their snapshots before the rows were written and the second table was made."""
    n1, n2, n3 = cluster.nodes
    back_up(n1)
    back_up(n2)
    assert n1.request("PUT", "/admin/v1/tables/later", data="version: 1\ntable: later\n").ok
    for table in ("default", "later"):
        for key in KEYS[:20]:
            until(lambda: n1.put(key, key, table=table, w=3).status_code == 201, "all replicas have the key")
    back_up(n3)
    restore_all(cluster.nodes, started=[n1, n2])
    assert served(n1, keys=KEYS[:20]) == 0
    n3.start()
    until(lambda: n1.request("GET", "/admin/v1/tables/later").ok and n2.request("GET", "/admin/v1/tables/later").ok, "all know the table")
    for table in ("default", "later"):
        until(lambda: served(n1, table, KEYS[:20]) == 20, "all rows are served")


@pytest.mark.scenario
def test_snapshots_around_a_leave():
    """n1 takes its snapshot before n4 leaves, n2 while the step waits for n3, and the others afterwards. n4 is not restored."""
    with Cluster(nodes=4) as cluster:
        n1, n2, n3, n4 = cluster.nodes
        fill(n1)
        back_up(n1)
        cluster.ask(n1, "cluster", "leave", "n4")
        n3.freeze()
        until(lambda: n1.request("POST", "/admin/v1/plan/commit").ok or n1.metric("ringfort_moving") == 1, "the step begins")
        until(lambda: n2.metric("ringfort_moving") == 1, "n2 has the step's map")
        back_up(n2)
        n3.thaw()
        until(lambda: n3.request("GET", "/admin/v1/plan").json()["state"] == "idle" and n1.metric("ringfort_moving") == 0
              and n3.metric("ringfort_map_epoch") == n1.metric("ringfort_map_epoch"), "n4 has left")
        back_up(n3)
        n4.kill()
        restore_all([n1, n2, n3])
        until(lambda: served(n1) == len(KEYS), "all rows are served")
        until(lambda: all(rebuild(node)["losses"] == 0 for node in (n1, n2, n3)), "nobody waits for n4")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_member_without_a_snapshot_starts_empty(cluster):
    n1, n2, n3 = cluster.nodes
    fill(n1)
    back_up(n1)
    back_up(n2)
    n3.kill()
    shutil.rmtree(n3.dir / "data")
    restore_all([n1, n2])
    until(lambda: rebuild(n1).get("waits_for") == "n3", "n1 waits for the third member")
    assert n1.get("never written", consistency="strong").json()["code"] == "RF-REPLICAS-REBUILDING"
    n3.start()
    until(lambda: {one["state"] for one in n1.status()["nodes"]} == {"normal"} and n1.get("never written", consistency="strong").status_code == 404,
          "all nodes have their rows")
    until(lambda: served(n3) == len(KEYS), "all rows are served")


@pytest.mark.slow
def test_member_that_no_other_snapshot_knows():
    """n1 took its snapshot before n2 was started, and is running when the restored n2 appears. One replica answers a strong read."""
    with one_node() as cluster:
        n1 = cluster.nodes[0]
        assert n1.request("PUT", "/admin/v1/tables/pair", data="version: 1\ntable: pair\nreplication: {n: 2, write_quorum: 2, read_quorum: 1}\n").ok
        back_up(n1)
        n2 = cluster.add()
        fill(n1, "pair")
        back_up(n2)
        restore_all(cluster.nodes, started=[n1])
        n2.start()
        n1.sees("n1", "n2")
        until(lambda: served(n1, "pair") == len(KEYS), "all rows are served")
        until(lambda: rebuild(n1)["rebuilt"] != 0 and rebuild(n1)["losses"] == 0, "n1 has gathered its rows")


@pytest.mark.slow
def test_later_owner_that_was_not_restored():
    """Two of three owners answer a strong read, so they must take what the third has."""
    with Cluster(settings={"repair.interval": "1h"}) as cluster:
        old = list(cluster.nodes)
        for node in old:
            back_up(node)
        late = cluster.add()
        fill(late)
        cluster.ask(late, "flush")
        keys = [key for key in KEYS if late.name in str(late.request("GET", "/admin/v1/ring/locate", params={"key": key}).json())]
        late.kill()
        restore_all(old)
        until(lambda: all(rebuild(node)["losses"] == 0 for node in old), "the restored nodes have asked each other")
        late.start()
        for node in old:
            until(lambda node=node: "event=gathering" in node.log(), f"{node.name} asks the later owner", seconds=20)
        until(lambda: served(old[0], keys=keys) == len(keys) > 0, "the rows of the later owner are served")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_snapshot_from_before_its_name_was_reused():
    with Cluster(nodes=1) as cluster:
        first = cluster.nodes[0]
        back_up(first)
        second = cluster.add("--spare")
        change(cluster, "replace n1 --with n2")
        first.kill()
        wipe(first)
        config = first.dir / "ringfort.yaml"
        config.write_text(config.read_text().replace("seeds: [", f'seeds: ["127.0.0.1:{second.peer_port}", '))
        first.start()
        until(lambda: "joining" in str(second.request("GET", "/admin/v1/plan").json()["nodes"]), "n1 is a spare")
        first.kill()
        second.sees("n2")
        restore(first, "--whole-cluster")
        launch(first)
        until(lambda: readiness(first) == "left", "n1 learns that it has left", seconds=20)
        assert first.get("key").json()["code"] == "RF-NODE-LEFT"


@pytest.mark.slow
def test_accepted_losses_gather_from_former_owners():
    """The operator forgets --whole-cluster, and accepts the loss that the nodes report. Each key has one copy."""
    with Cluster(nodes=1, settings=MERGES_OFF) as cluster:
        n1 = cluster.nodes[0]
        define(n1, "once")
        fill(n1, "once")
        n2, = spares(cluster, 1)
        back_up(n2)
        change(cluster, "join n2")
        back_up(n1)
        restore_all(cluster.nodes, flags=())
        n2.sees("n1", "n2")
        for node in cluster.nodes:
            until(lambda: rebuild(node)["losses"] != 0 or rebuild(node)["rebuilt"] != 0, f"{node.name} knows its losses")
            accept_loss(node)
        assert served(n1, "once") == len(KEYS)


@pytest.mark.slow
def test_other_settings_are_refused():
    """A restored node does not start without its hash secret, or with another number of copies. With the right ones it has all rows."""
    with one_node() as cluster:
        node = cluster.nodes[0]
        config, table = node.dir / "ringfort.yaml", cluster.dir / "tables.d/default.yaml"
        plain, secret = config.read_text(), cluster.dir / "secret"
        secret.write_text("0123456789abcdef0123456789abcdef")
        secret.chmod(0o600)
        right = plain.replace("cluster: {", f"cluster: {{hash_secret_file: {secret}, ")
        node.stop()
        shutil.rmtree(node.dir / "data")
        config.write_text(right)
        node.start()
        fill(node)
        back_up(node)
        node.kill()
        restore(node, "--whole-cluster")
        config.write_text(plain)
        code, said = start_fails(config)
        assert code == 2 and "cluster.hash_secret_file" in said, said
        assert cluster.cli("config", "check", config, check=False).returncode != 0
        config.write_text(right)
        definition = table.read_text()
        table.write_text(definition + "placement: {plugin: placement-simple}\n")
        code, said = start_fails(config)
        assert code == 2 and "placement" in said, said
        table.write_text(definition)
        as_format_1(node)
        restore(node, "--whole-cluster")
        config.write_text(plain)
        code, said = start_fails(config)
        assert code == 2 and "cluster.hash_secret_file" in said and "name the file" in said, said
        config.write_text(right)
        node.start()
        assert served(node) == len(KEYS)


@pytest.mark.slow
def test_snapshot_of_a_dropped_table():
    """With the newer map of another snapshot, the node would delete the restored rows at its start."""
    with one_node() as cluster:
        node = cluster.nodes[0]
        define(node, "once")
        fill(node, "once")
        back_up(node, "before")
        cluster.ask(node, "table", "drop", "once")
        back_up(node, "after")
        node.kill()
        shutil.rmtree(node.dir / "data")
        words = ("storage", "restore", "--data-dir", node.dir / "data", "--whole-cluster", node.dir / "backup/once-before")
        refused = cluster.cli(*words, node.dir / "backup/default-after", check=False)
        assert refused.returncode == 1 and "was dropped before" in refused.stderr and not (node.dir / "data").exists()
        cluster.cli(*words)
        node.start()
        assert served(node, "once") == len(KEYS)


@pytest.mark.slow
def test_many_tables():
    """More than 64 tables, some with long names that begin alike. Names that the server makes differ within a second."""
    with one_node({"storage.partitions": 1}) as cluster:
        node = cluster.nodes[0]
        tables = [f"t{i}" for i in range(66)] + ["long" * 15 + end for end in "ab"]
        node.stop()
        shutil.rmtree(node.dir / "data")
        for table in tables:
            (cluster.dir / f"tables.d/{table}.yaml").write_text(SINGLE.format(table))
        node.start()
        for table in tables:
            assert node.put("k", table, table=table).status_code == 201
        back_up(node, "monday")
        unnamed = [node.request("POST", "/admin/v1/snapshots?wait=true", json={"table": "t0"}) for _ in range(5)]
        assert [answer.status_code for answer in unnamed] == [200] * 5
        assert len({answer.json()["id"] for answer in unnamed}) == 5
        node.stop()
        node.start()
        assert len(node.request("GET", "/admin/v1/snapshots").json()["snapshots"]) == len(tables) + 1 + 5
        restore_all([node])
        assert [node.value("k", table=table).decode() for table in tables] == tables


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
@pytest.mark.parametrize("runs, old_format", [(0, False), (0, True), (3, True)])
def test_restored_twin(cluster, runs, old_format):
    """n3 is restored at other ports while it is down. When the real n3 starts, it ends: also after runs that the cluster has not
    seen, which have raised its generation above that of the restored one."""
    n1, n2, n3 = cluster.nodes
    fill(n1)
    back_up(n3)
    if old_format:
        as_format_1(n3)
    n3.stop()
    if runs:
        n1.stop()
        n2.stop()
        for _ in range(runs):
            with Process(n3.dir / "ringfort.yaml", cluster.dir / "alone.log") as alone:
                alone.wait_log("event=started")
        n1.start()
        n2.start()
    restore(n3, data=n3.dir / "other")
    port = free_ports(2)
    text = (n3.dir / "ringfort.yaml").read_text().replace("data_dir: data", "data_dir: other")
    text = re.sub(r"listen: .*", f'listen: {{client: "127.0.0.1:{port}", peer: "127.0.0.1:{port + 1}"}}', text)
    (n3.dir / "other.yaml").write_text(text)
    with Process(n3.dir / "other.yaml", cluster.dir / "other.log") as restored:
        restored.wait_log("event=ring ")
        until(lambda: "event=node_moved" in n1.log() and "event=node_moved" in n2.log(), "n1 and n2 know the new address")
        with Process(n3.dir / "ringfort.yaml", cluster.dir / "real.log") as real:
            ended, = until(lambda: [one for one in (real, restored) if one.process.poll() is not None], "one of the two ends")
            assert ended.process.returncode == 1 and "event=twin " in ended.log()
            survivor = restored if ended is real else real
            survivor.wait_log("event=twin_refused")
            n1.sees("n1", "n2", "n3")
            until(lambda: n1.put("after", "v", w=3).status_code == 201, "the other one takes writes")
            assert survivor.process.poll() is None
