"""A process that is stopped with its sockets open (SIGSTOP): S133, S160, S177, D22."""
import time

import pytest
from harness.cluster import until
from harness.faultlib import SECONDS, Load, check_history, final_reads, replicas_equal, settled
from harness.settings import NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT

pytestmark = pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)  # deaths and time-outs are part of the faults


def only_unknown(load, freezes):
    """Nothing fails, but for writes that race for a key when a node freezes: one has stored them, another one knows
    a newer version, and the third is silent. Their outcome is unknown. Such a write takes its
    client until the deadline, and by then the silence is known: at most one for each client and freeze."""
    bad = [op for op in load.history if op.outcome != "ok"]
    other = [op for op in bad if op.kind == "get" or op.outcome != "unknown"]
    print(f"{len(load.history)} requests, {len(bad)} of unknown outcome")
    assert not other, f"{len(other)} requests failed, as {other[0]}"
    assert len(bad) <= freezes * len(load.threads), f"{len(bad)} writes of unknown outcome, as {bad[0]}"


@pytest.mark.scenario
@pytest.mark.parametrize("victim", [0, pytest.param(2, marks=pytest.mark.slow)])
def test_frozen_node(configured, victim):
    """Writes and strong reads continue through the other two nodes, even before the frozen node counts as dead. None of
    them waits for it until the timeout (10 s here). Requests to it do not fill the request table either: 64 entries
    that become free after 10 s would allow only 6 requests a second."""
    cluster = configured({"limits.max_requests": 64, "limits.request_timeout": "10s"})
    others = [i for i in range(3) if i != victim]
    names = [cluster.nodes[i].name for i in others]
    with Load(cluster, clients=4, keys=20, nodes=others) as load:
        load.progress(50)
        cluster.nodes[victim].freeze()
        try:
            begin = time.monotonic()
            load.progress(400, nodes=names)
            until(lambda: cluster.nodes[victim].name not in cluster.nodes[others[0]].alive(), "declared dead")
            until(lambda: time.monotonic() > begin + min(SECONDS, 3), "some time passes")
            load.progress(100, nodes=names)
        finally:
            cluster.nodes[victim].thaw()
        settled(cluster)
        thawed = cluster.nodes[victim]
        until(lambda: thawed.put("after", "thaw").status_code == 201, "the thawed node writes")
        assert thawed.value("after", consistency="strong") == b"thaw"
        load.progress(50)
    only_unknown(load, 1)
    slow = [op for op in load.history if op.end - op.begin > 9 and op.outcome == "ok"]
    assert not slow, f"{len(slow)} requests waited for the frozen node, as {slow[0]}"
    final_reads(cluster, load.history, load.keys)
    check_history(load.history)
    until(replicas_equal(cluster, load.keys), "all replicas agree")


@pytest.mark.slow
def test_frozen_twice_quickly(configured):
    """A node pauses for less than the failure detector's limit. No request on the others fails, and the node serves
    requests directly after each pause."""
    cluster = configured({**NO_DEATH, "limits.request_timeout": "10s"})  # each request needs both other nodes, which may stall
    with Load(cluster, nodes=[0, 1]) as load:
        for _ in range(4):
            cluster.nodes[2].freeze()
            try:
                load.progress(60)
            finally:
                cluster.nodes[2].thaw()
            until(lambda: cluster.nodes[2].put("pause", "v").status_code == 201, "n3 writes again")
    only_unknown(load, 4)
    check_history(load.history)


def test_late_requests_are_dropped(configured):
    """A request waits in the socket of a frozen replica until its coordinator has given up. The replica then drops it."""
    cluster = configured({**NO_DEATH, "limits.request_timeout": "500ms"})
    n1, n3 = cluster.nodes[0], cluster.nodes[2]
    until(lambda: n1.put("before", "v", w=3).status_code == 201, "all replicas answer")
    late = n3.metric("ringfort_late_peer_requests_total")
    n3.freeze()
    try:
        # The second request waits so long that the first one is late by a whole timeout.
        assert n1.put("late", "v", w=3).status_code == 504
        assert n1.put("later", "v", w=3).status_code in (503, 504)
    finally:
        n3.thaw()
    until(lambda: n3.metric("ringfort_late_peer_requests_total") > late, "n3 has dropped the request")
