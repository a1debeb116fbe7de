"""Network partitions that drop packets silently: S146-S150, S106, S77, S160."""
import re
import time

import pytest
from harness.cluster import until
from harness.faultlib import SECONDS, Client, ConditionalLoad, Load, check_history, replicas_equal, settled
from harness.netlib import PartitionedCluster, alive_is, inside, need_namespaces, run
from harness.settings import PATIENT, SHORT_DEATH, SHORT_TIMEOUT

pytestmark = pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)  # deaths and time-outs are part of the faults


@pytest.fixture
def net():
    need_namespaces()
    one = PartitionedCluster()
    yield one
    one.close()


def finish(cluster, load):
    """Waits after the partition until all replicas agree without help, then checks the history."""
    settled(cluster)
    until(replicas_equal(cluster, load.keys), "all replicas agree without a strong read")
    client = Client(cluster, load.history, "final")
    for key in load.keys:
        for node in client.nodes:
            until(lambda: client.run("get", key, node).outcome == "ok", f"{key} can be read through {node.name}")
    check_history(load.history)


@pytest.mark.scenario
def test_one_cut_off(net):
    """One node is cut off. It refuses strong requests, the other two continue, and all answer eventual reads. After the
    partition all replicas converge without help."""
    n1, n2, n3 = net.nodes
    n1.put("before", "v")
    until(lambda: all(n.value("before", consistency="eventual") == b"v" for n in net.nodes), "on all three")
    with Load(net) as load:
        load.progress(50)
        net.isolate(2)
        load.progress(50, nodes=["n1", "n2"])
        alive_is(n3, ["n3"])
        alive_is(n1, ["n1", "n2"])
        assert n3.put("minority", "v").json()["code"] == "RF-QUORUM-UNAVAILABLE"
        assert n3.get("before", consistency="strong").status_code == 503
        for node in net.nodes:
            assert node.value("before", consistency="eventual") == b"v"
        assert n3.request("GET", "/health/cluster?for=write").status_code == 503
        assert n1.put("majority", "v").status_code == 201
        assert n2.value("majority", consistency="strong") == b"v"
        load.progress(50, nodes=["n1", "n2"])
        net.heal()
        load.progress(50, nodes=["n3"])
    finish(net, load)
    until(lambda: n3.value("majority", consistency="eventual") == b"v", "n3 has what it missed")


@pytest.mark.scenario
def test_one_way(net):
    """Only packets from n1 to n3 are lost. No request hangs or gets a wrong answer, and afterwards all replicas
    converge."""
    with Load(net) as load:
        load.progress(50)
        net.cut(0, 2)
        load.progress(100, nodes=["n2"])
        load.progress(30, nodes=["n1"])
        net.heal()
        load.progress(50, nodes=["n1"])
        load.progress(50, nodes=["n3"])
    finish(net, load)


@pytest.mark.slow
def test_everyone_alone(net):
    """All links are cut, and no node acknowledges a write. Afterwards all nodes serve again."""
    with Load(net) as load:
        load.progress(50)
        for i in range(3):
            net.isolate(i)
        for node in net.nodes:
            alive_is(node, [node.name])
            assert node.put("k", "v").status_code == 503
        net.heal()
        for node in net.nodes:
            load.progress(20, nodes=[node.name])
    finish(net, load)


@pytest.mark.scenario
@pytest.mark.parametrize("clients, kinds", [(Load, ("put", "delete", "get")), pytest.param(ConditionalLoad, ("put",), marks=pytest.mark.slow)],
                         ids=["plain", "conditional"])
def test_lossy_links(net, clients, kinds):
    """S102, S105, D9, D24: a tenth to a third of all packets between nodes is lost, and sometimes a node is cut off. Every
    write still takes effect once, and reads never go back."""
    with clients(net, clients=6, keys=4) as load:
        begin, turn = time.monotonic(), 0
        while turn < 3 or time.monotonic() < begin + SECONDS:
            net.lose(10 + 10 * (turn % 3))
            load.progress(60, kinds=kinds)
            net.isolate(turn % 3)
            load.progress(30, kinds=kinds)
            net.heal()
            turn += 1
        load.progress(30, kinds=kinds)
    finish(net, load)


@pytest.mark.slow
@pytest.mark.settings(PATIENT)
def test_an_idle_link_outlasts_a_lost_probe(net):
    """The links on which the nodes have asked their seeds are idle. After half a minute the kernel probes them."""
    def sockets():
        return run(*inside(net.namespace(0), "ss", "-tno")).stdout

    def links():
        return set(re.findall(r"(\S+\.1:\d+) +(\S+\.[23]:\d+)", sockets()))

    until(lambda: re.search(r"timer:\(keepalive,(\d+ms|[12](\.\d+)?(ms|sec)),", sockets()), "a link is about to be probed")
    before = links()
    net.lose(100)
    time.sleep(6)
    net.heal()
    settled(net)
    assert before and before <= links()
