"""Nodes killed with kill -9 under load: S30, S36, S105, S106, S133, S151, D7, D9."""
import random
import time

import pytest
from harness.cluster import until
from harness.faultlib import SECONDS, Load, check_history, final_reads, replicas_equal, settled
from harness.settings import NO_CHANGE_LOG, SHORT_DEATH, SHORT_TIMEOUT

pytestmark = pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)  # deaths and time-outs are part of the faults


@pytest.mark.scenario
@pytest.mark.smoke
def test_kill_loop(cluster):
    """Random nodes die at random moments while clients write, delete and read the same few keys. No promise is broken,
    and in the end all replicas agree."""
    rng = random.Random(20)
    end = time.monotonic() + SECONDS
    with Load(cluster) as load:
        kills = 0
        while time.monotonic() < end or kills < 3:
            load.progress(rng.randrange(5, 60))
            victim = rng.choice(cluster.nodes)
            victim.kill()
            kills += 1
            others = [node.name for node in cluster.nodes if node is not victim]
            load.progress(rng.randrange(5, 40), nodes=others)
            victim.start()
    settled(cluster)
    final_reads(cluster, load.history, load.keys)
    check_history(load.history)
    until(replicas_equal(cluster, load.keys), "all replicas agree")
    # A dead node refuses connections, and a starting one answers 503. A request may be interrupted by two deaths in a
    # row. That must be rare; otherwise nodes take too long to find each other again.
    failed = [op for op in load.history if op.status >= 500 and op.why != "RF-STARTING"]
    assert len(failed) <= 0.02 * load.acked(), failed[:5]
    assert load.acked(kinds=("put",)) and load.acked(kinds=("get",)) and load.acked(kinds=("delete",))


@pytest.mark.slow
@pytest.mark.settings(NO_CHANGE_LOG)  # as on a node that was set up before 0.3.0
def test_kill_two_at_once(cluster):
    """Without a quorum no write is acknowledged. When the quorum returns, all acknowledged writes exist."""
    with Load(cluster) as load:
        load.progress(50)
        for node in cluster.nodes[1:]:
            node.kill()
        first = cluster.nodes[0]
        until(lambda: first.alive() == {"n1"}, "n1 sees both dead")
        alone = time.monotonic()
        assert first.put("alone", "v").status_code == 503
        assert not load.acked(since=alone), "acknowledged without a quorum"
        for node in cluster.nodes[1:]:
            node.start()
        load.progress(50)
    settled(cluster)
    final_reads(cluster, load.history, load.keys)
    check_history(load.history)
