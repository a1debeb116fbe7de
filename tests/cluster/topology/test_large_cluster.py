"""Beyond 64 members, a node talks to few others. All but three nodes own no data here, so replication needs no links."""
import os

import pytest
from harness.fleet import Fleet

pytestmark = pytest.mark.large
NODES = 70


def count_known(node):
    return sum("release" in member and "figures" in member for member in node.json("/admin/v1/nodes").get("nodes", ()))


def test_a_node_knows_all_members_through_few_links():
    with Fleet(NODES, patience_s=900) as fleet:
        fleet.start([fleet.add() for _ in range(NODES - 4)])
        last, collector = fleet.add(), fleet.nodes[1]
        fleet.start([last])
        fleet.wait(lambda node: count_known(node) == NODES, "has all releases and reports")
        collector.freeze()
        last.kill()
        last.start()
        fleet.wait(lambda node: node.json("/admin/v1/health").get("nodes_up") == count_known(node) == NODES - 1, "does without one collector", [last])
        assert len(os.listdir(f"/proc/{last.pid}/fd")) < len(os.listdir(f"/proc/{fleet.nodes[0].pid}/fd")) - NODES
