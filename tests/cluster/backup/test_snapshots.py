"""Snapshots of real nodes: taken over HTTP and the command line, restored into empty directories: S63, S172, D10,
D15."""
import base64
import json
import re
import shutil
import threading

import pytest
from harness.cluster import until
from harness.edge import one_node
from harness.settings import SHORT_DEATH
from harness.snapshots import PATH, cli, run, take


def put_all(node, values):
    for key, value in values.items():
        until(lambda: node.put(key, value).status_code == 201, f"{key} is stored")


def restore(node, *snapshots, whole=True):
    shutil.rmtree(node.dir / "data")
    run("storage", "restore", *snapshots, "--data-dir", node.dir / "data", *(["--whole-cluster"] if whole else []))


@pytest.fixture
def single():
    one = one_node()
    yield one
    one.close()


def test_routes(single):
    """POST, GET, list and DELETE of snapshots work and refuse wrong requests. The job has the same members as every
    job."""
    node = single.nodes[0]
    put_all(node, {f"k{i}": "v" for i in range(50)})
    answer = node.request("POST", PATH, json={"table": "default", "name": "first"})
    assert answer.status_code == 202 and answer.headers["Location"] == PATH + "/first"
    assert node.request("GET", answer.headers["Location"]).json()["state"] in ("running", "done")
    job = node.request("GET", answer.headers["Location"] + "?wait=true").json()
    assert job["state"] == "done"
    assert job["id"] == "first" and job["table"] == "default" and job["errors"] == []
    assert job["progress"] == {"done": job["progress"]["total"], "total": job["progress"]["total"], "unit": "partitions"}
    assert job["rate"] == 0 and job["eta_seconds"] == 0 and job["rows"] >= 50 and job["files"] and job["bytes"]
    unnamed = node.request("POST", PATH + "?wait=true", json={"table": "default"}).json()
    assert unnamed["id"].startswith("default-2")
    listed = node.request("GET", PATH).json()["snapshots"]
    assert [one["id"] for one in listed] == ["first", unnamed["id"]]
    until(lambda: node.metric("ringfort_snapshots") == 2
          and node.metric("ringfort_snapshot_bytes") == sum(one["bytes"] for one in listed), "the metrics say it")
    for body, status in (({"table": "default", "name": "first"}, 409), ({"table": "none"}, 404), ({}, 422),
                         ({"table": "default", "name": "../x"}, 422), ({"table": "default", "name": "x" * 64}, 422),
                         ({"table": "default", "names": "x"}, 422), ({"table": 1}, 422), ([], 400)):
        refused = node.request("POST", PATH, json=body)
        assert refused.status_code == status, (body, refused.text)
    assert node.request("POST", PATH + "?wait=perhaps", json={"table": "default"}).status_code == 400
    assert node.request("POST", PATH + "/first").status_code == 405
    assert node.request("PUT", PATH).headers["Allow"] == "GET, HEAD, POST"
    assert node.request("GET", PATH + "/second").json()["code"] == "RF-SNAPSHOT-NOT-FOUND"
    assert node.request("GET", PATH + "/" + "x" * 100).status_code == 404
    assert node.request("DELETE", PATH + "/second").status_code == 404
    gone = node.request("DELETE", PATH + "/first?wait=true")
    assert gone.status_code == 200 and gone.json()["state"] == "removed"
    assert [one["id"] for one in node.request("GET", PATH).json()["snapshots"]] == [unnamed["id"]]
    assert not (node.dir / "data/snapshots/first").exists()


def test_cli(single):
    """`ringfort snapshot create`, `ls` and `rm` work, and so does `storage verify` on a snapshot of a running
    server."""
    node = single.nodes[0]
    put_all(node, {"k": "v"})
    assert "1 rows" in cli(single, node, "snapshot", "create", "default", "--name", "mine").stdout
    cli(single, node, "snapshot", "create", "default", "--name", "mine", code=1)
    cli(single, node, "snapshot", "create", "nothing", code=2)
    assert "mine" in cli(single, node, "snapshot", "ls").stdout
    assert json.loads(cli(single, node, "snapshot", "ls", "-o", "json").stdout)["snapshots"][0]["id"] == "mine"
    reply = json.loads(run("storage", "verify", node.dir / "data/snapshots/mine", "-o", "json").stdout)  # while the server runs
    assert reply["complete"] and reply["snapshots"] == 1 and reply["files"] and reply["damages"] == 0
    dumped = json.loads(run("storage", "dump", node.dir / "data/snapshots/mine/snapshot", "-o", "json").stdout)
    assert dumped[0]["table"] == "default" and dumped[0]["files"] == len(dumped) - 1 and dumped[0]["log_sequences"]
    cli(single, node, "snapshot", "rm", "mine")
    cli(single, node, "snapshot", "rm", "mine", code=2)
    cli(single, node, "snapshot", "rm", "a/b", code=64)
    node.stop()
    assert run("storage", "verify", node.dir / "data").stdout.rstrip().endswith(": 0 corrupt")


@pytest.mark.scenario
@pytest.mark.smoke
def test_restore_returns_the_earlier_state(single):
    """A snapshot is taken, then items are overwritten, deleted and merged. The snapshot restores exactly the earlier
    state."""
    node = single.nodes[0]
    old = {f"k{i}": f"old {i}" for i in range(200)}
    put_all(node, old)
    node.delete("k7")
    take(node, "one")
    put_all(node, {f"k{i}": f"new {i}" for i in range(0, 200, 2)})
    put_all(node, {f"later{i}": "x" for i in range(50)})
    for i in range(1, 200, 4):
        assert node.delete(f"k{i}").status_code == 200
    for path in ("flush", "compactions"):
        assert node.request("POST", f"/admin/v1/{path}?wait=true").status_code == 200
    node.stop()
    node.start()
    assert node.value("k0") == b"new 0" and node.value("k1") is None
    shutil.copytree(node.dir / "data/snapshots/one", single.dir / "backup")
    node.kill()
    restore(node, single.dir / "backup")
    run("storage", "restore", single.dir / "backup", "--data-dir", node.dir / "data", code=1)  # the directory is not empty
    node.start()
    for key, value in old.items():
        expected = None if key == "k7" else value.encode()
        assert node.value(key) == expected and node.value(key, consistency="strong") == expected
    assert all(node.value(f"later{i}") is None for i in range(50))
    put_all(node, {"k0": "after", "k7": "again"})
    assert node.value("k0", consistency="strong") == b"after"
    node.stop()
    assert run("storage", "verify", node.dir / "data").returncode == 0
    node.start()
    assert node.value("k7") == b"again" and node.value("k3") == b"old 3"


def test_restore_of_siblings(single):
    """A restored table has all siblings of a key. A context from after the snapshot, which has seen values that the restore
    removed, replaces no value that is written after the restore."""
    node = single.nodes[0]
    (single.dir / "tables.d/carts.yaml").write_text(
        "version: 1\ntable: carts\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n"
        "conflict: {plugin: conflict-siblings}\n")
    node.stop()
    node.start()

    def shown():
        body = node.get("ann", table="carts").json()
        return sorted(base64.b64decode(one["value"]).decode() for one in body.get("siblings", [body])), body["context"]

    for value in ("milk", "eggs"):
        assert node.put("ann", value, table="carts").status_code == 201
    take(node, "one", "carts")
    for value in ("tea", "rum", "jam"):
        assert node.put("ann", value, table="carts", context=shown()[1]).status_code == 201
    values, late = shown()
    assert values == ["jam"]
    shutil.copytree(node.dir / "data/snapshots/one", single.dir / "backup")
    node.kill()
    restore(node, single.dir / "backup")
    node.start()
    assert shown()[0] == ["eggs", "milk"]
    for value in ("soap", "salt"):
        assert node.put("ann", value, table="carts").status_code == 201
    assert node.put("ann", "both", table="carts", context=late).status_code == 201
    assert shown()[0] == ["both", "salt", "soap"]


@pytest.mark.slow
def test_acknowledged_before_is_in_it(single):
    """While clients write, a snapshot contains every write that was acknowledged before the request, and none that
    began after its answer."""
    node = single.nodes[0]
    done, stop = [], threading.Event()

    def write():
        i = 0
        while not stop.is_set():
            if node.put(f"w{i}", str(i)).status_code == 201:
                done.append(i)
            i += 1

    thread = threading.Thread(target=write)
    thread.start()
    try:
        until(lambda: len(done) > 100, "there are writes")
        before = done[-1]
        answer = single.nodes[0].session.__class__()  # its own connection
        answer.trust_env, answer.verify, answer.headers = False, node.session.verify, node.session.headers
        taken = answer.post(node.url + PATH + "?wait=true", json={"table": "default", "name": "busy"}, timeout=60)
        assert taken.status_code == 200, taken.text
        after = done[-1] + 1  # may not be acknowledged yet
        until(lambda: done[-1] > after + 20, "writes go on")
    finally:
        stop.set()
        thread.join()
    shutil.copytree(node.dir / "data/snapshots/busy", single.dir / "backup")
    node.kill()
    restore(node, single.dir / "backup")
    node.start()
    assert all(node.value(f"w{i}") == str(i).encode() for i in range(before + 1))
    assert all(node.value(f"w{i}") is None for i in range(after + 1, done[-1] + 1))


@pytest.mark.slow
def test_killed_while_it_is_taken(single):
    """After kill -9 directly behind the request there is a complete snapshot or none, and the data is unchanged
    (D15)."""
    node = single.nodes[0]
    put_all(node, {f"k{i}": "v" * 500 for i in range(300)})
    for number in range(4):
        assert node.request("POST", PATH, json={"table": "default", "name": f"s{number}"}).status_code == 202
        node.kill()
        node.start()
        known = {one["id"]: one["state"] for one in node.request("GET", PATH).json()["snapshots"]}
        assert set(known.values()) <= {"done"}
        assert {path.name for path in (node.dir / "data/snapshots").glob("*")} == set(known)
        assert all(node.value(f"k{i}") == b"v" * 500 for i in range(0, 300, 50))
    put_all(node, {"k1": "after"})
    take(node, "last")
    run("storage", "verify", node.dir / "data/snapshots/last")


@pytest.mark.slow
def test_damage_is_found_before_anything_is_restored(single):
    """S172: a restore refuses a snapshot with a damaged byte in any file, and writes nothing."""
    node = single.nodes[0]
    put_all(node, {f"k{i}": "v" * 100 for i in range(100)})
    take(node, "one")
    backup = single.dir / "backup"
    shutil.copytree(node.dir / "data/snapshots/one", backup)
    for path in sorted(backup.iterdir()):
        sound = path.read_bytes()
        for at in (0, len(sound) // 2, len(sound) - 1):
            path.write_bytes(sound[:at] + bytes([sound[at] ^ 4]) + sound[at + 1:])
            reply = run("storage", "verify", backup, code=1)
            assert f"CORRUPT {path}" in reply.stdout
            run("storage", "restore", backup, "--data-dir", single.dir / "new", code=1)
            assert not (single.dir / "new").exists()
        path.write_bytes(sound)
    run("storage", "verify", backup)
    run("storage", "restore", single.dir, "--data-dir", single.dir / "new", code=2)
    run("storage", "restore", backup, code=64)
    assert "parent" in run("storage", "restore", backup, "--data-dir", single.dir / "no/new", code=2).stderr


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_one_node_of_three(cluster):
    """n3 is restored from a snapshot while n1 and n2 have newer values. It answers nothing from its old data until that
    is repaired (D10), and no later write is lost."""
    n1, n2, n3 = cluster.nodes
    keys = [f"k{i}" for i in range(30)]
    put_all(n1, {key: "old" for key in keys})
    put_all(n1, {"gone": "old"})
    take(n3, "one")
    put_all(n1, {key: "new" for key in keys})
    until(lambda: n1.delete("gone").status_code == 200, "it is deleted")
    put_all(n1, {f"later{i}": "x" for i in range(10)})
    shutil.copytree(n3.dir / "data/snapshots/one", cluster.dir / "backup")
    n3.kill()
    restore(n3, cluster.dir / "backup", whole=False)
    n3.start()
    until(lambda: all(node.alive() == {"n1", "n2", "n3"} for node in cluster.nodes), "n3 is back")
    assert re.findall(r"event=recovered .* lost_partitions=(\d+)", n3.log())[-1] != "0"  # the metric falls as n3 copies its rows
    for key in keys:
        assert n3.value(key) == b"new"
    assert n3.value("gone") is None
    n1.kill()
    until(lambda: "n1" not in n3.alive(), "n1 is dead")
    answers = [n3.get(f"later{i}", consistency="strong").status_code for i in range(10)]
    assert set(answers) <= {200, 503}, answers  # never "not found"


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_whole_cluster(cluster):
    """All three nodes are lost and restored as one cluster, each from its own snapshot. This includes n1, of which the
    others know a later run than that of its snapshot."""
    n1, n2, n3 = cluster.nodes
    old = {f"k{i}": f"old {i}" for i in range(60)}
    put_all(n1, old)
    take(n1, "all")
    for _ in range(3):
        n1.stop()
        n1.start()
    n1.stop()
    until(lambda: all("n1" not in node.alive() for node in (n2, n3)), "n1 is dead")
    n1.start()
    until(lambda: all("n1" in node.alive() for node in (n2, n3)), "n1 is back")
    take(n2, "all")
    take(n3, "all")
    put_all(n2, {f"k{i}": "new" for i in range(30)})
    for node in cluster.nodes:
        shutil.copytree(node.dir / "data/snapshots/all", cluster.dir / f"backup-{node.name}")
        node.kill()
    for node in cluster.nodes:
        restore(node, cluster.dir / f"backup-{node.name}")
    starts = [threading.Thread(target=node.start) for node in cluster.nodes]
    for one in starts:
        one.start()
    for one in starts:
        one.join()
    until(lambda: all(node.alive() == {"n1", "n2", "n3"} for node in cluster.nodes), "all are back")
    for node in cluster.nodes:
        assert node.metric("ringfort_lost_partitions") == 0
        assert "event=data_from_the_past" not in node.log()
        assert all(node.value(key, consistency="strong") == value.encode() for key, value in old.items())
    put_all(n3, {"k1": "after"})
    assert n1.value("k1", consistency="strong") == b"after"
