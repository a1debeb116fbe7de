"""Nodes that stop, return, change their address, or lose their directory: S13, S105, S133, S151-S153, S160."""
import shutil
import subprocess
import time

import pytest
from harness.cluster import BIN, free_ports, until
from harness.faultlib import Load, check_history, final_reads, ready, replicas_equal, settled
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT

pytestmark = pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)  # deaths and time-outs are part of the faults


def start_unready(node):
    """Starts the server without waiting until it is ready, unlike `ringfort dev start`."""
    with open(node.dir / "log", "a") as log:
        process = subprocess.Popen([BIN / "ringfortd", "--config", node.dir / "ringfort.yaml"], stdout=log,
                                   stderr=log, stdin=subprocess.DEVNULL, start_new_session=True)
    (node.dir / "pid").write_text(f"{process.pid}\n")
    return process


class RetryLoad(Load):
    """Sends each failed request to the next nodes in turn. One of them must serve it."""

    def loop(self, client, seed):
        run = client.run
        self.unserved = getattr(self, "unserved", [])

        def with_retry(kind, key, node):
            op = run(kind, key, node)
            if op.outcome != "ok":
                n = len(client.nodes)
                if not any(run(kind, key, client.nodes[(node.number + i) % n]).outcome == "ok" for i in range(1, n)):
                    self.unserved.append(op)
            return op

        client.run = with_retry
        super().loop(client, seed)


@pytest.mark.scenario
def test_rolling_restart(cluster):
    """Each node is stopped with SIGTERM and started under load. Only that node refuses requests (no connection, or 503
    while it stops and starts), and another node serves them. A write whose outcome the end of a replica leaves open
    is rare: at most one for each client and restart."""
    windows = []
    with RetryLoad(cluster) as load:
        for node in cluster.nodes:
            load.progress(40)
            begin = time.monotonic()
            node.stop()
            down = time.monotonic()
            load.progress(40)
            node.start()
            windows.append((node.name, begin, time.monotonic(), f"down since {down}"))
            settled(cluster)
            load.catch_up()
        load.progress(40)
    assert not load.unserved, load.unserved[:3]
    left_open = []
    for op in load.history:
        if op.outcome != "ok":
            restarting = [name for name, begin, end, _ in windows if begin - 1 <= op.end and op.begin <= end + 1]
            if op.kind != "get" and op.why == "RF-REPLICA-TIMEOUT" and restarting:
                left_open.append(op)
            else:
                assert op.node in restarting, (op, windows)
                assert op.status == 0 or op.why in ("RF-DRAINING", "RF-STARTING"), (op, windows)
    assert len(left_open) <= len(windows) * len(load.threads), left_open[:3]
    final_reads(cluster, load.history, load.keys)
    check_history(load.history)
    until(replicas_equal(cluster, load.keys), "all replicas agree")


def test_new_address(cluster):
    """A node returns with other ports in its configuration, and the others learn them by gossip."""
    n1, n2, n3 = cluster.nodes
    n1.put("before", "v")
    n3.stop()
    base = free_ports(2)
    config = n3.dir / "ringfort.yaml"
    head, listen = config.read_text().split("listen:", 1)
    listen = listen.replace(f":{n3.port}", f":{base}").replace(f":{n3.peer_port}", f":{base + 1}")
    config.write_text(head + "listen:" + listen)
    n3.port, n3.peer_port, n3.url = base, base + 1, f"https://127.0.0.1:{base}"
    process = start_unready(n3)
    settled(cluster)
    n1.kill()  # the quorum of the two others now needs the new address, in both directions
    until(lambda: n2.put("after", "v").status_code == 201, "n2 writes with n3")
    until(lambda: n3.put("after", "w").status_code == 201, "n3 writes with n2")
    assert n2.value("before", consistency="strong") == b"v"
    reply = {node["name"]: node for node in n2.status()["nodes"]}
    assert str(base + 1) in str(reply["n3"]), reply["n3"]
    n3.stop()
    process.wait(60)
    n1.start()


@pytest.mark.slow
def test_wiped_directory(cluster):
    """A node returns with an empty directory while another one is down. It must not count as a replica that has never had data,
    because a quorum with it would deny acknowledged writes. When the other one is back, it gets its data."""
    n1, n2, n3 = cluster.nodes
    for i in range(20):
        assert n1.put(f"kept/{i}", str(i)).status_code == 201
    until(lambda: all(n1.value(f"kept/{i}", consistency="eventual") == str(i).encode() for i in range(20)),
          "n1 has all")
    for node in (n2, n3):
        node.stop()
    until(lambda: n1.alive() == {"n1"}, "n1 sees both gone")
    assert n1.status()["topology"]["missing"] == ["n2", "n3"]
    shutil.rmtree(n2.dir / "data")
    process = start_unready(n2)
    until(lambda: "event=started" in n2.log().rpartition("event=recovered")[2], "n2 runs")
    for i in range(20):
        assert n1.value(f"kept/{i}", consistency="eventual") == str(i).encode()
        assert n1.get(f"kept/{i}", consistency="strong").status_code == 503
    n3.start()
    until(lambda: ready(n2) and n2.request("GET", "/admin/v1/plan").json()["state"] == "idle", "n2 has its data", 120)
    for i in range(20):
        assert n2.value(f"kept/{i}", consistency="eventual") == str(i).encode()
    n2.stop()
    process.wait(60)
