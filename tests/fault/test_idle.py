"""An idle cluster logs nothing, keeps its links and uses little CPU. Background work between nodes continues without
requests of clients (S117, S121, S130)."""
import os
import time

import pytest
from harness.cluster import thread_states, until
from harness.faultlib import SECONDS, settled
from harness.settings import SHORT_DEATH


def cpu_seconds(node):
    with open(f"/proc/{node.pid}/stat") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def sleeps(node):
    """Waits until all threads of the node sleep. One that spins never does, however busy the machine is."""
    until(lambda: set(thread_states(node.pid)) == {"S"}, f"all threads of {node.name} sleep")


def repeated(lines):
    """Log lines that occur more than once, apart from their time. A change of state is logged once."""
    texts = [line.partition(" ")[2] for line in lines]
    return sorted({text for text in texts if texts.count(text) > 1})


def test_idle(cluster):
    """An idle cluster sleeps and logs nothing."""
    settled(cluster)
    for node in cluster.nodes:
        node.put("k", "v")
        node.session.close()
    lines = [len(node.log().splitlines()) for node in cluster.nodes]
    descriptors = [len(os.listdir(f"/proc/{node.pid}/fd")) for node in cluster.nodes]
    begin = time.monotonic()
    until(lambda: time.monotonic() > begin + SECONDS, "an idle while", SECONDS + 60)
    for i, node in enumerate(cluster.nodes):
        assert len(node.log().splitlines()) - lines[i] <= 2, node.log()[-2000:]
        sleeps(node)
        assert len(os.listdir(f"/proc/{node.pid}/fd")) <= descriptors[i] + 8, "descriptors grow"


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_idle_nodes_work_for_each_other(cluster):
    """Without any request, the nodes detect the death and return of a node, and deliver its missed writes. The test
    reads only the log. The eventual reads at the end are answered by the node's own store (S79) and repair nothing."""
    n1, n2, n3 = cluster.nodes
    settled(cluster)
    n3.kill()
    for i in range(20):
        assert n1.put(f"missed/{i}", "v").status_code == 201
    n1.session.close()
    for node in (n1, n2):
        until(lambda: "event=node_dead peer=n3" in node.log(), f"{node.name} notices the death")
    n3.start()
    for node in (n1, n2):
        until(lambda: "event=node_alive peer=n3" in node.log().partition("event=node_dead peer=n3")[2], f"{node.name} notices the return")
    for i in range(20):
        until(lambda: n3.value(f"missed/{i}", consistency="eventual") == b"v", "a hint arrives")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_idle_alone(cluster):
    """The same while two nodes are down: the remaining node does not dial them too often, and logs each fault once."""
    n1, n2, n3 = cluster.nodes
    n2.kill()
    n3.kill()
    until(lambda: n1.alive() == {"n1"}, "n1 sees both dead")
    n1.session.close()
    lines, begin = len(n1.log().splitlines()), time.monotonic()
    until(lambda: time.monotonic() > begin + SECONDS, "an idle while", SECONDS + 60)
    assert not repeated(n1.log().splitlines()[lines:]), n1.log()[-2000:]
    sleeps(n1)


@pytest.mark.settings(SHORT_DEATH)
@pytest.mark.timing
@pytest.mark.parametrize("dead", [0, 2])
def test_idle_costs_little(cluster, dead):
    """The limit is generous: gossip five times a second takes about 2 % of a core, even with sanitizers."""
    n1, *others = cluster.nodes
    for node in others[:dead]:
        node.kill()
    n1.sees("n1", *(node.name for node in others[dead:]))
    cpu, begin = cpu_seconds(n1), time.monotonic()
    until(lambda: time.monotonic() > begin + SECONDS, "an idle while", SECONDS + 60)
    assert cpu_seconds(n1) - cpu < 0.25 * (time.monotonic() - begin)
