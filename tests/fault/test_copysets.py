"""Tables with placement-copysets on real nodes."""
import json
import re
import subprocess

import pytest
from harness.cluster import BIN, Cluster, until
from harness.faultlib import RetryingLoad, check_history, final_reads, settled
from harness.listings import fill, pages
from harness.regions import replication
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.tables import make_table

pytestmark = pytest.mark.slow
ITEMS = 300


def copysets(slices):
    return f"placement: {{plugin: placement-copysets, options: {{slices: {slices}}}}}"


def plan_of(cluster, slices):
    return json.loads(cluster.ask(cluster.nodes[0], "ring", "plan", "--placement", "placement-copysets", "--option", f"slices={slices}", "-o", "json"))


def change_table(cluster, slices):
    file = cluster.dir / "default.yaml"
    file.write_text(f"version: 1\ntable: default\n{copysets(slices)}\n")
    assert plan_of(cluster, slices)["moved"] > 0.1
    cluster.ask(cluster.nodes[0], "table", "apply", file)
    assert plan_of(cluster, slices)["moved"] == 0


def count_filled(node):
    return sum(len(pages(node, prefix=prefix)[0]) for prefix in ("a/", "b/"))


def count_partners(node):
    return sum(one["table"] == "default" for one in node.request("GET", "/admin/v1/repairs").json()["comparisons"])


@pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)
def test_a_table_changes_to_it_and_grows():
    """Under load, a table takes the placement and then other slices, a node joins, and one is frozen. Nothing is lost, and repair has
    the partners that `ring plan` shows."""
    with Cluster(7) as cluster:
        first, frozen = cluster.nodes[:2]
        fill(first, ITEMS)
        with RetryingLoad(cluster, keys=30) as load:
            for slices in (48, 16):
                load.progress(30)
                change_table(cluster, slices)
            cluster.add()
            frozen.freeze()
            try:
                until(lambda: frozen.name not in first.alive(), "the frozen node counts as dead")
                load.progress(10)
                assert count_filled(first) == ITEMS
            finally:
                frozen.thaw()
        settled(cluster)
        final_reads(cluster, load.history, load.keys)
        check_history(load.history)
        assert count_filled(cluster.nodes[-1]) == ITEMS
        partners = round(plan_of(cluster, 16)["now"]["partners"]["mean"] * 8)
        until(lambda: sum(map(count_partners, cluster.nodes)) == partners, "repair has these partners")


def test_regions_get_their_copies():
    with Cluster(3, regions=2) as cluster:
        node = cluster.nodes[0]
        near, far = sorted({one["region"] for one in node.status()["nodes"]})
        make_table(cluster, "both", replication("global", **{near: 2, far: 1}), copysets(16))
        for key in map(str, range(20)):
            found = node.request("GET", "/admin/v1/ring/locate", params={"key": key, "table": "both"}).json()["replicas"]
            assert [one["region"] for one in found] == [near, near, far] and found[0]["rack"] != found[1]["rack"]
            assert node.put(key, "v", table="both").ok
            assert cluster.nodes[-1].value(key, table="both", consistency="strong") == b"v"


def test_a_plan_shows_partners_and_small_shares():
    def plan(*words):
        return subprocess.run([BIN / "ringfort", "ring", "plan", *words], text=True, capture_output=True, check=False)
    shown = plan("--racks", "400,400,400", "--placement", "placement-copysets").stdout
    assert re.search(r"partners of a node, on average +35\.", shown), shown
    assert re.search(r"2 nodes fail +0\.00042 %\n.* 2\.93 %\n.* 0\.014 %", shown), shown
    assert plan("--racks", "4,4,4", "--copies", "10").returncode == plan("--racks", "none").returncode > 0
