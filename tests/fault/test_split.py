"""Both sides of a cut go on by `cluster recover`, and meet again (docs/topology.md)."""
import pytest
from harness.cluster import Cluster, Node, each, until
from harness.mishaps import launch, readiness, wait_ready, wipe
from harness.regions import nodes_in, plan, problems, replication, values
from harness.tables import make_table

pytestmark = [pytest.mark.slow, pytest.mark.settings({"cluster.dead_after": "5s", "cluster.vnodes": 16})]


def names(nodes):
    return [node.name for node in nodes]


def go_on_alone(cluster, side):
    until(lambda: {one["name"] for one in plan(side[0])["nodes"] if one["alive"]} == set(names(side)), "the others count as dead")
    if "no_majority" in plan(side[0]):
        cluster.ask(side[0], "cluster", "recover", *names(side))


@pytest.mark.parametrize("has_site", [False, True])
def test_sides_that_have_given_up_each_other_report_the_split(has_site):
    """All nodes restart before the sides meet, so the addresses of the other side must be durable. A site stays with eu, which then needs
    no recovery, and us does not remove it."""
    with Cluster(2, regions=2) as cluster:
        eu, us = nodes_in(cluster, "eu"), nodes_in(cluster, "us")
        if has_site:
            eu.append(cluster.add("--region", "site"))
            until(lambda: all(plan(node)["state"] == "idle" and len(plan(node)["nodes"]) == 5 for node in us), "us knows the site")
        each(Node.stop, cluster.nodes)
        for own, other, side in (("eu", "us", eu), ("us", "eu", us)):
            each(Node.start, side)
            go_on_alone(cluster, side)
            cluster.ask(side[0], "cluster", "remove", "--region", other)
            until(lambda own=own, side=side: side[0].put(own, "v"), f"{own} takes a write")
            each(Node.stop, side)
        each(Node.start, cluster.nodes)
        if has_site:
            until(lambda: plan(eu[0])["epoch"] > plan(us[0])["epoch"], "the site has made eu outbid us")
            epoch = plan(us[0])["epoch"]
            us[0].stop()
            us[0].start()  # it asks the site again
            assert plan(us[0])["epoch"] == epoch
        for node in cluster.nodes:
            until(lambda node=node: "cluster_split" in problems(node), lambda node=node: problems(node))
            assert node.put(node.name, "v").ok and "empty data directory\"" not in node.log()
        split = problems(eu[0])["cluster_split"]
        assert split["severity"] == "critical" and split["advice"].index("ringfort export") < split["advice"].index("empty")
        assert any("event=cluster_split peer=n" in node.log() for node in eu)

        exported = cluster.cli("export", "--url", us[0].url, "--ca", cluster.dir / "ca.crt", "--token-file", cluster.dir / "token")
        (cluster.dir / "us.ndjson").write_text(exported.stdout)
        each(Node.stop, us)
        cluster.ask(eu[0], "import", cluster.dir / "us.ndjson")
        until(lambda: "cluster_split" not in problems(eu[0]), "the split is over")
        for node in us:
            wipe(node)
            node.configure({"cluster.seeds": f'["127.0.0.1:{eu[0].peer_port}"]'})
            launch(node)
        wait_ready(*us)
        cluster.settle()
        for node in us:
            cluster.ask(eu[0], "cluster", "join", node.name)
        cluster.ask(eu[0], "cluster", "commit")
        assert values(us[0], "default").keys() == {"eu", "us", *names(cluster.nodes)}
        until(lambda: not problems(us[0]), lambda: problems(us[0]))


def test_the_removed_side_stops_although_its_map_is_newer():
    """za has recovered, which raises its epoch, but has removed nobody. One node of the majority is frozen."""
    with Cluster(2, regions=3) as cluster:
        kept, za = cluster.nodes[:4], nodes_in(cluster, "za")
        cluster.add("--region", "eu")
        cluster.add("--region", "us")
        kept += cluster.nodes[6:]
        make_table(cluster, "carts", replication("local", eu=2, za=2))
        cluster.cli("dev", "cut", "za")
        go_on_alone(cluster, za)
        go_on_alone(cluster, kept)
        cluster.ask(kept[0], "cluster", "remove", "--region", "za")
        assert za[0].put("k", "v", table="carts").ok
        kept[3].freeze()
        try:
            for node in za:
                node.configure({"cluster.test_cut_off": False})
                cluster.ask(node, "config", "reload")
            until(lambda: [readiness(node) for node in za] == ["left"] * 2, "za stops")
        finally:
            kept[3].thaw()
        assert za[0].put("k", "v", table="carts").json()["code"] == "RF-NODE-LEFT"
        assert [one["name"] for one in plan(kept[0])["nodes"]] == names(kept)
        until(lambda: "cluster_split" not in problems(kept[0]), lambda: problems(kept[0]))
        za[0].stop()
        launch(za[0])
        until(lambda: readiness(za[0]) == "left", "it stays stopped")
