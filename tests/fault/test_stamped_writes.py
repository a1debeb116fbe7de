"""The default writes of the shipped client under faults."""
import collections
import random

import pytest
import ringfort
from harness.clients import options
from harness.cluster import until
from harness.faultlib import join_together, settled
from harness.preload import log_syncs, slow_disks
from harness.settings import SHORT_DEATH
from harness.shipped import ShippedLoad, offered_time, proxy

pytestmark = pytest.mark.settings(SHORT_DEATH)


def passed(cluster):
    return sum(node.metric("ringfort_stamped_passed_total") for node in cluster.nodes)


def test_a_default_put_takes_one_sync(configured, tmp_path):
    """The first put, which has no stamp yet, and the node's own rows add a few."""
    with slow_disks(tmp_path):
        cluster = configured({"clock.max_ahead": "60s"}, nodes=1)
    until(lambda: offered_time(cluster.nodes[0]), "the node offers its time")
    (tmp_path / "slow").write_text("0")
    with ringfort.Client(**options(cluster, timeout=60)) as store:
        for number in range(100):
            store.put("same", str(number))
    assert 100 <= len(log_syncs(cluster.nodes[0], tmp_path)) < 150


@pytest.mark.scenario
def test_doubled_requests_and_kills(configured, tmp_path):
    """A proxy drops answers, and sends old requests again through other nodes, while nodes crash."""
    cluster, rng, earlier = configured(nodes=4), random.Random(1), collections.deque(maxlen=8)

    def treat(headers, send):
        if "Idempotency-Key" in headers:
            earlier.append(send)
            if rng.random() < 0.4:
                rng.choice(earlier)(rng.randrange(4))
        answer = send(rng.randrange(4))
        return None if rng.random() < 0.05 else answer

    with proxy(cluster, tmp_path, treat) as url, ShippedLoad(cluster, urls=[url], keys=2) as load:
        until(lambda: passed(cluster) >= 3, "stamps are passed")
        for node in cluster.nodes[:2]:
            node.kill()
            load.progress(60)
            node.start()
            settled(cluster)
            load.progress(60)
    load.check(cluster)


@pytest.mark.slow
def test_joins_and_a_lost_disk(cluster):
    with ShippedLoad(cluster, keys=3, clients=6) as load:
        until(lambda: passed(cluster), "stamps are passed")
        join_together(cluster, 2)
        before = passed(cluster)
        until(lambda: passed(cluster) > before, "clients stamp again")
        cluster.lose_disk(cluster.nodes[1])
        load.progress(200)
    load.check(cluster)


@pytest.mark.slow
def test_versions_from_the_future_can_be_replaced(configured):
    """After clocks were set back and all nodes restarted, no replica can vote on stamps for minutes. So clients get no time."""
    cluster = configured({"clock.test_offset": "1h"})
    until(lambda: all(map(offered_time, cluster.nodes)), "all nodes offer their time")
    assert cluster.nodes[0].put("a", "future", w=3).ok
    cluster.restart({"clock.test_offset": "0ms"})
    until(lambda: not any(map(offered_time, cluster.nodes)), "all threads know their floors")
    with ringfort.Client(**options(cluster, timeout=60)) as store:
        for value in (b"1", b"2", b"3"):
            assert store.get("a", "strong").value != value
            store.put("a", value)
            assert store.get("a", "strong").value == value
