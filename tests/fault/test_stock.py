"""The stock of an item stays exact while buyers update it through all nodes, and nodes fail or join."""
import json

import pytest
from harness.cluster import Cluster, until
from harness.faultlib import settled
from harness.netlib import PartitionedCluster, need_namespaces
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.updates import Buyers, expiry

pytestmark = [pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT), pytest.mark.slow]  # deaths and time-outs are part of the faults
STOCK = 100_000
ITEMS = {"lasting": {}, "expiring": {"ttl": 3600}}  # their replicas agree in different ways


def stock_up(node):
    for key, members in ITEMS.items():
        until(lambda key=key, members=members: node.put(key, json.dumps({"stock": STOCK, "orders": []}), **members), "it is stored")
    return until(lambda: expiry(node, "expiring"), "it is read")


def test_kills_and_a_join():
    with Cluster(4, {"node.threads": 3}) as cluster:
        expires_at = stock_up(cluster.nodes[0])
        with Buyers(cluster, list(ITEMS)) as buyers:
            for node in cluster.nodes:
                buyers.progress()
                node.kill()
                buyers.progress()
                node.start()
                settled(cluster)
            cluster.add()
            buyers.progress()
        buyers.check(cluster.nodes[-1], STOCK)
        assert until(lambda: expiry(cluster.nodes[-1], "expiring"), "it is read") == expires_at


def test_partitions():
    need_namespaces()
    with PartitionedCluster() as net:
        stock_up(net.nodes[0])
        with Buyers(net, list(ITEMS)) as buyers:
            for number in range(3):
                buyers.progress()
                net.isolate(number)
                buyers.progress(15)
                net.heal()
                settled(net)
        buyers.check(net.nodes[0], STOCK)
