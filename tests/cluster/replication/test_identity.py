"""Copied and restored data directories: S24, D10, C7."""
import base64
import re
import shutil
import time

import pytest
from harness.cluster import free_ports, until
from harness.edge import Process, Raw
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT, with_settings


def copy_node(node, folder):
    """Copies a node's folder for a process at other ports. Returns its configuration."""
    node.freeze()  # a node that runs can rename a file between the listing and its copy
    try:
        shutil.copytree(node.dir, folder, ignore=shutil.ignore_patterns("log", "pid", "admin.sock"))
    finally:
        node.thaw()
    config = (folder / "ringfort.yaml").read_text()
    port = free_ports(2)
    config = config.replace(f':{node.port}"', f':{port}"').replace(f':{node.peer_port}"', f':{port + 1}"')
    config = config.replace(' ../', f" {node.cluster.dir}/")
    config = config.replace(str(node.dir / "data"), str(folder / "data"))
    (folder / "ringfort.yaml").write_text(config)
    return folder / "ringfort.yaml"


def all_alive(cluster):
    return all(node.alive() == {"n1", "n2", "n3"} for node in cluster.nodes)


def put_all(node, keys, value):
    for key in keys:
        until(lambda: node.put(key, value).status_code == 201, f"{key} is stored")


def test_copied_directory(cluster):
    """A copy of n3's directory starts at other ports while n3 runs. The copy exits before it serves requests or other
    nodes know it. Both logs have the reason, and n3 continues."""
    n1, _, n3 = cluster.nodes
    put_all(n1, ["k"], "before")
    config = copy_node(n3, cluster.dir.parent / "twin")
    # The copy waits three gossip intervals for n3's answer, and then takes n3 for stopped.
    config.write_text(with_settings(config.read_text(), {"cluster.gossip_interval": "5s"}))
    with Process(config, cluster.dir.parent / "twin.log") as twin:
        assert twin.process.wait(timeout=60) == 1, twin.log()
        assert "event=twin " in twin.log() and f"127.0.0.1:{n3.peer_port}" in twin.log()
        assert "event=ring " not in twin.log(), "it never served"
    n3.wait_log("event=twin_refused")
    until(lambda: all_alive(cluster), "n3 continues")
    assert "event=node_moved" not in n1.log()
    put_all(n3, ["k"], "after")
    assert n1.value("k", consistency="strong") == b"after"


@pytest.mark.slow
def test_copy_runs_while_the_node_is_stopped(cluster):
    """A copy runs while n3 is stopped, and the cluster takes it for n3 at a new address. When n3 starts, it is refused
    as the second process. After the copy has ended, n3 starts and is alive for all nodes."""
    n1, n2, n3 = cluster.nodes
    config = copy_node(n3, cluster.dir.parent / "twin")
    n3.stop()
    with Process(config, cluster.dir.parent / "twin.log") as twin:
        twin.wait_log("event=ring ")
        until(lambda: "event=node_moved" in n1.log() and "event=node_moved" in n2.log(), "n1 and n2 say it")
        with Process(n3.dir / "ringfort.yaml", cluster.dir.parent / "second.log") as second:
            assert second.process.wait(timeout=60) == 1, second.log()
            assert "event=twin " in second.log()
        assert twin.process.poll() is None
        twin.wait_log("event=twin_refused")
    n3.start()
    until(lambda: all_alive(cluster), "n3 is back")
    put_all(n3, ["k"], "after")


@pytest.mark.scenario
@pytest.mark.settings(SHORT_DEATH)
@pytest.mark.parametrize("runs", [1, 4])
def test_restored_directory(cluster, runs):
    """n3's directory is restored from a backup, after one or several further runs. n3 serves nothing before it has found
    that out (L7). It takes a generation above the known one, and never answers from data that it may have lost (D10)."""
    n1, n2, n3 = cluster.nodes
    keys = [f"k{i}" for i in range(20)]
    put_all(n1, keys, "old")
    n3.stop()
    shutil.copytree(n3.dir / "data", cluster.dir.parent / "backup")
    for _ in range(runs - 1):
        n3.start()
        n3.stop()
    # The others learn n3's generation only after they considered it dead and it returned.
    until(lambda: all("n3" not in node.alive() for node in (n1, n2)), "n3 is dead")
    n3.start()
    until(lambda: all_alive(cluster), "n3 is back")
    put_all(n1, keys, "new")
    n3.stop()
    shutil.rmtree(n3.dir / "data")
    shutil.copytree(cluster.dir.parent / "backup", n3.dir / "data")
    before = len(n3.log())
    n3.start()
    until(lambda: "event=data_from_the_past" in n3.log()[before:], "n3 says it")
    log = n3.log()[before:]
    assert "event=ring " not in log[:log.index("event=data_from_the_past")], "it serves nothing before (L7)"
    until(lambda: n3.log()[before:].count("event=started") == 2, "n3 begins anew")
    until(lambda: n3.request("GET", "/health/ready").status_code == 200, "n3 is ready")
    until(lambda: all_alive(cluster), "n3 is alive for all")
    assert all(n3.value(key, consistency="eventual") == b"new" for key in keys)
    assert all(n3.value(key, consistency="strong") == b"new" for key in keys)
    until(lambda: n3.request("GET", "/admin/v1/repairs").json()["rebuild"]["losses"] == 0,
          "n3 has copied its data from the others")
    put_all(n3, keys, "newest")
    n1.kill()
    until(lambda: "n1" not in n2.alive(), "n1 is dead")
    assert all(n2.value(key, consistency="strong") == b"newest" for key in keys)


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_stop_while_a_restored_node_begins_anew(cluster):
    """SIGTERM ends a node that is stopping in order to start again. A request under way keeps it in that state."""
    n1, n2, n3 = cluster.nodes
    n3.stop()
    backup = shutil.copytree(n3.dir / "data", cluster.dir.parent / "backup")
    until(lambda: all("n3" not in node.alive() for node in (n1, n2)), "n3 is dead")
    n3.start()
    until(lambda: all_alive(cluster), "the others know n3's later run")
    n3.stop()
    shutil.rmtree(n3.dir / "data")
    shutil.copytree(backup, n3.dir / "data")
    n1.freeze()
    n2.freeze()
    with Process(n3.dir / "ringfort.yaml", cluster.dir.parent / "restored.log") as restored:
        restored.wait_log("event=started")
        client = Raw(n3.port, cluster.dir / "ca.crt").send("GET /health/live HTTP/1.1\r\nHost: a\r\n\r\nGET /health/live HTTP/1.1\r\n")
        assert client.response()[0] == 200
        n1.thaw()
        n2.thaw()
        restored.wait_log("event=data_from_the_past")
        restored.process.terminate()
        client.close()
        assert restored.process.wait(timeout=60) == 0, restored.log()
    n3.start()
    until(lambda: all_alive(cluster), "n3 is back")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)
def test_restored_directory_with_siblings(cluster):
    """D10, D23: n3's directory is restored from a backup. An old value of the backup does not return, also when the other owners have
    forgotten it (L2). n3's next write does not replace a value that n3 wrote after the backup.

    Method: owners forget a deleted value only after minutes. Here they never get it, which leaves them in the same state: n3 stores
    it while they are stopped, and continues with a copy of its directory from before."""
    n1, n2, n3 = cluster.nodes
    grace_s = 8  # four request time-outs, the least that counts; until then the hints of the backup are taken

    def put(key, value, **members):
        return until(lambda: (answer := n3.put(key, value, table="carts", **members)).status_code == 201 and answer.json(),
                     f"{key} is stored")

    def values(node, key):
        answer = until(lambda: [one] if (one := node.get(key, table="carts", r=3)).status_code < 500 else None, "all owners answer")[0]
        body = answer.json()
        return [] if answer.status_code == 404 else sorted(base64.b64decode(one["value"]) for one in body.get("siblings", [body]))

    def restore(backup):
        shutil.rmtree(n3.dir / "data")
        shutil.copytree(backup, n3.dir / "data")

    table = f"version: 1\ntable: carts\nconflict: {{plugin: conflict-siblings}}\ntombstone_grace: {grace_s}s\n"
    assert n1.request("PUT", "/admin/v1/tables/carts", data=table).ok
    old = put("replaced", "old", w=3)
    n3.stop()
    before = shutil.copytree(n3.dir / "data", cluster.dir.parent / "before")
    n1.stop()
    n2.stop()
    n3.start()
    written_ms = put("forgotten", "old", w=1)["timestamp"]
    n3.stop()
    backup = shutil.copytree(n3.dir / "data", cluster.dir.parent / "backup")
    restore(before)
    for _ in range(2):  # its generation rises above that of the backup
        n3.start()
        n3.stop()
    for node in cluster.nodes:
        node.start()
    until(lambda: all_alive(cluster), "all nodes are back")
    put("replaced", "new", context=old["context"], w=3)
    n3.stop()
    until(lambda: time.time() > written_ms / 1000 + grace_s + 1, "the value is older than tombstone_grace")

    restore(backup)
    start = len(n3.log())
    n3.start()
    until(lambda: "event=data_from_the_past" in n3.log()[start:] and n3.log()[start:].count("event=started") == 2, "n3 begins anew")
    until(lambda: n3.request("GET", "/health/ready").status_code == 200, "n3 is ready")
    put("replaced", "newest")
    until(lambda: n3.request("GET", "/admin/v1/repairs").json()["rebuild"]["losses"] == 0, "n3 has copied its data from the others")
    for node in cluster.nodes:
        assert values(node, "forgotten") == []
        assert values(node, "replaced") == [b"new", b"newest"]
    n3.wait_log("event=rows_removed")
    assert [re.findall(r"event=rows_removed rows=(\d+)", node.log()) for node in cluster.nodes] == [[], [], ["1"]]
