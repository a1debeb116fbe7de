"""The default tier's cluster with two regions. test_regions.py has larger ones, and the other features."""
import time

import pytest
from harness.cluster import Cluster, each, until
from harness.regions import catch_up, nodes_in, problems, replication, values
from harness.tables import make_table


@pytest.mark.scenario
def test_regions_serve_through_a_cut_and_converge():
    """A table with a home takes a condition only once, whichever region asks. A local one serves on both sides of a cut."""
    with Cluster(2, {"repair.interval": "1s", "cluster.vnodes": 16}, regions=2) as cluster:
        eu, us = nodes_in(cluster, "eu"), nodes_in(cluster, "us")
        make_table(cluster, "home", replication("eu", eu=2, us=2))
        make_table(cluster, "local", replication("local", eu=2, us=2))
        taken = each(lambda node: node.request("PUT", "/api/v1/tables/home/items/lock", data="x", headers={"If-None-Match": "*"}), cluster.nodes)
        assert sorted(answer.status_code for answer in taken) == [201, 412, 412, 412]
        assert eu[0].put("gone", "v", table="local").ok
        until(lambda: values(us[0], "local") == {"gone": "v"}, "us has the item")
        cluster.cli("dev", "cut", "us")
        assert eu[0].delete("gone", table="local").ok
        for name, side in (("eu", eu), ("us", us)):
            assert side[0].put(name, "v", table="local").ok and side[1].put("both", name, table="local").ok
        assert values(us[1], "local") == {"gone": "v", "us": "v", "both": "us"}
        until(lambda: "test_cut_off" in problems(us[0]), "health names the drill")
        cluster.cli("dev", "heal")
        healed = time.time()
        catch_up(us, "local", "eu", healed)
        catch_up(eu, "local", "us", healed)
        assert [values(node, "local") for node in cluster.nodes] == [{"eu": "v", "us": "v", "both": "us"}] * 4
