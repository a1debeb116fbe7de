"""A node that joins many others gets its ranges from hundreds of different sets of owners."""
import pytest
from harness.changes import FOR_MANY, RACKS, add_spare, plan
from harness.cluster import Cluster, each
from harness.faultlib import idle, settled
from harness.tables import make_table

NODES = 18  # six in each rack, which make 216 sets of owners
TABLES = 2
LARGE = "x" * 400_000  # three such values fill more than one message


def join(cluster, racks):
    first = cluster.nodes[0]
    plan(cluster, first, [add_spare(cluster, rack) for rack in racks])
    cluster.ask(first, "cluster", "commit")
    idle(cluster)
    settled(cluster)


@pytest.mark.slow
def test_each_set_of_owners_is_asked_once():
    with Cluster(settings=FOR_MANY, room=NODES + 1) as cluster:
        join(cluster, RACKS * (NODES // 3 - 1))
        first = cluster.nodes[0]
        make_table(cluster, "groups", 'key_groups: {delimiter: "/"}')
        each(lambda node: cluster.ask(node, "repair", "pause"), cluster.nodes)  # so only the join brings items
        items = {f"small-{i}/": str(i) for i in range(600)} | {f"large-{i}/{j}": LARGE for i in range(40) for j in range(3)}
        for key, value in items.items():
            first.put(key, value, table="groups").raise_for_status()

        join(cluster, ["r1"])

        new = cluster.nodes[-1]
        # Items and idempotency keys are copied separately, each from two owners. Large groups take some questions more.
        assert 0 < new.metric('ringfort_repair_questions_total{level="rows"}') < 2 * (TABLES * 2 * 2 * (NODES // 3) ** 3)
        owned = [key for key in items if new.name in new.get(key, table="groups").headers["Ringfort-Replicas"].split(",")]
        assert len(owned) > len(items) // 20
        each(lambda node: node.kill(), cluster.nodes[:-1])
        assert [key for key in owned if new.value(key, table="groups") != items[key].encode()] == []
