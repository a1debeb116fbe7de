"""A member loses its disk, and its seeds name only itself. It must not serve as a second cluster (docs/topology.md)."""
import pytest
from harness.cluster import Cluster, each, until
from harness.mishaps import assert_served, fill, launch, readiness, wait_idle, wait_ready, wipe
from harness.settings import SHORT_DEATH


@pytest.fixture
def grown():
    """A cluster that has grown from one node to three, and the keys in it."""
    with Cluster(nodes=1) as cluster:
        cluster.add()
        cluster.add()
        text = "version: 1\ntable: orders\nreplication: {n: 3}\n"
        assert cluster.nodes[1].request("DELETE", "/admin/v1/tables/default").ok  # it has one copy
        assert cluster.nodes[1].request("PUT", "/admin/v1/tables/orders", data=text).ok
        yield cluster, fill(cluster.nodes[0], "orders", 20)


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_it_rejoins(grown):
    cluster, keys = grown
    first, second, _ = cluster.nodes
    first.kill()
    wipe(first)
    first.configure({"cluster.gossip_interval": "2s", "cluster.dead_after": "10s"})
    launch(first)
    wait_ready(first)
    assert first.status()["cluster_id"] == second.status()["cluster_id"]
    assert_served(first, "orders", keys)


@pytest.mark.slow
def test_it_rejoins_when_it_starts_with_one_member(grown):
    """As after a power failure: n2 has lost no link, has met nobody, and counts nobody as dead yet."""
    cluster, keys = grown
    first, second, third = cluster.nodes
    cluster_id = second.status()["cluster_id"]
    each(lambda node: node.kill(), cluster.nodes)
    wipe(first)
    for node in cluster.nodes:
        node.configure({"cluster.gossip_interval": "2s", "cluster.dead_after": "10s"})
    before = len(first.log())
    each(launch, [second, first])
    until(lambda: "event=map " in first.log()[before:] or "of this name is alive" in first.log()[before:], "n1 founds a cluster, or n2 has called")
    launch(third)
    wait_ready(first)
    assert first.status()["cluster_id"] == cluster_id
    assert_served(first, "orders", keys)


def test_it_becomes_a_spare_after_it_has_left():
    """A node that has left advises an empty directory."""
    with Cluster(nodes=1) as cluster:
        first, second = cluster.nodes[0], cluster.add("--spare")
        keys = fill(first, "default", 5)
        cluster.ask(second, "cluster", "replace", "n1", "--with", "n2")
        cluster.ask(second, "cluster", "commit")
        first.kill()
        wipe(first)
        first.configure({"cluster.gossip_interval": "2s", "cluster.dead_after": "10s"})
        launch(first)
        wait_ready(first)
        assert first.status()["cluster_id"] == second.status()["cluster_id"]
        assert_served(first, "default", keys)


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_it_stops_serving_when_the_others_come_later(grown):
    """It says why, also after a restart, and its remedy works."""
    cluster, keys = grown
    first, *others = cluster.nodes
    each(lambda node: node.kill(), cluster.nodes)
    wipe(first)
    first.start()
    each(launch, others)
    for _ in range(2):
        until(lambda: readiness(first) == "second_cluster", "n1 stops serving")
        for answer in (first.get(keys[0], table="orders"), first.put("key", "value")):
            assert answer.status_code == 503 and "empty data directory" in answer.json()["detail"]
        assert first.request("GET", "/health/cluster?for=read").status_code == 503
        first.stop()
        launch(first)
    until(lambda: readiness(first) == "second_cluster", "n1 runs")
    first.stop()
    wipe(first)
    config = first.dir / "ringfort.yaml"
    config.write_text(config.read_text().replace("seeds: [", f'seeds: ["127.0.0.1:{others[0].peer_port}", '))
    launch(first)
    wait_ready(first)
    wait_idle(cluster.nodes)
    assert_served(first, "orders", keys)
