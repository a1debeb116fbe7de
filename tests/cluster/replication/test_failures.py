"""Nodes die: S30, S36, S105, S121, S133."""
import threading

import pytest
from harness.cluster import Cluster, until
from harness.edge import reconfigure
from harness.settings import NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT


@pytest.mark.slow
@pytest.mark.parametrize("victim", [0, 1, 2])
def test_kill_during_writes_loses_nothing(cluster, victim):
    """S30, S105, S133: every acknowledged write survives kill -9 of any one node. Clients write meanwhile."""
    acked, stop = {}, threading.Event()
    writers = [node for i, node in enumerate(cluster.nodes) if i != victim]

    def write(node, part):
        i = 0
        while not stop.is_set():
            key = f"{part}/{i}"
            if node.put(key, key).status_code == 201:
                acked[key] = key.encode()
            i += 1

    threads = [threading.Thread(target=write, args=(node, n)) for n, node in enumerate(writers)]
    for thread in threads:
        thread.start()
    until(lambda: len(acked) > 50, "writes before the kill")
    cluster.nodes[victim].kill()
    before = len(acked)
    until(lambda: len(acked) > before + 50, "writes go on after the kill")
    stop.set()
    for thread in threads:
        thread.join()
    for key, value in acked.items():
        assert writers[0].value(key, consistency="strong") == value
    cluster.nodes[victim].start()
    back = cluster.nodes[victim]
    for key, value in acked.items():
        # An eventual read through a replica answers from its own store (S79) and repairs nothing.
        until(lambda: back.value(key, consistency="eventual") == value, f"the victim has {key} itself")
    for key, value in acked.items():
        assert back.value(key, consistency="strong") == value


@pytest.mark.slow
def test_a_restarted_node_is_noticed_at_once(cluster):
    """S133: an operator restarts the next node as soon as the previous one is ready. So the others must have links to a
    node when it becomes ready. They dial a starting node when it dials them, without waiting for gossip or a
    request."""
    def links(node, peer):
        return node.log().count(f"event=peer_link_up peer={peer} dialed=1")

    for node in cluster.nodes:
        reconfigure(node, {**NO_DEATH, **SHORT_TIMEOUT, "cluster.gossip_interval": "1m", "log.level": "debug"})
    n1, n2, n3 = cluster.nodes
    for again in range(3):
        n2.kill()
        before = links(n1, "n2"), links(n3, "n2")
        n2.start()
        until(lambda: links(n1, "n2") > before[0] and links(n3, "n2") > before[1], "both have dialed n2", 50)


@pytest.mark.scenario
@pytest.mark.settings(SHORT_DEATH)
@pytest.mark.smoke
def test_restart_of_all_keeps_everything(cluster):
    """S30: acknowledged writes survive kill -9 of the whole cluster."""
    for i in range(100):
        assert cluster.nodes[i % 3].put(f"all/{i}", str(i)).status_code == 201
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.cluster.cli("dev", "start", node.name, check=False)
    until(lambda: all(n.request("GET", "/health/ready").status_code == 200 for n in cluster.nodes), "all ready")
    for i in range(100):
        assert cluster.nodes[(i + 1) % 3].value(f"all/{i}", consistency="strong") == str(i).encode()


@pytest.mark.settings(SHORT_DEATH)
@pytest.mark.smoke
def test_without_quorum_nothing_is_promised(cluster):
    """S36, S77, S106: with one of three nodes left, writes and strong reads fail, and eventual reads work."""
    n1, n2, n3 = cluster.nodes
    n1.put("k", "v")
    n2.kill()
    n3.kill()
    until(lambda: n1.alive() == {"n1"}, "n1 sees both dead")
    write = n1.put("k", "other")
    assert write.status_code == 503 and write.json()["code"] == "RF-QUORUM-UNAVAILABLE"
    assert write.json()["write_outcome"] == "not_applied"
    assert n1.get("k", consistency="strong").status_code == 503
    assert n1.value("k", consistency="eventual") == b"v"
    answer = n1.request("GET", "/health/cluster?for=write")
    assert answer.status_code == 503 and answer.headers["Retry-After"] == "1"


def test_single_node():
    """S30: a node whose only seed is itself forms a cluster of one, and keeps it after a restart."""
    one = Cluster(nodes=1)
    try:
        node = one.nodes[0]
        assert node.put("alone", "v").status_code == 201
        node.kill()
        node.start()
        assert node.value("alone", consistency="strong") == b"v"
    finally:
        one.close()
