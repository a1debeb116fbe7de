"""Faults that no heartbeat shows, with the shipped intervals: two regions and a small site, 80 ms apart."""
import time

import pytest
from harness.backups import write
from harness.cluster import Node, attempt, each, until
from harness.mishaps import readiness, set_clock
from harness.regions import COUNTER, covered, nodes_in, problems, replication, values
from harness.tables import make_table
from harness.wan import WanCluster, need_wan

pytestmark = pytest.mark.large

SETTINGS = {"cluster.gossip_interval": "1s", "cluster.dead_after": "10s", "cluster.vnodes": 16, "node.threads": 1}


@pytest.fixture
def world(request):
    """eu has more nodes than copies. The parameter False leaves the site out."""
    need_wan()
    layout = ["eu"] * 4 + ["us"] * 3 + ["site"] * getattr(request, "param", True)
    with WanCluster(layout, len(layout), SETTINGS) as cluster:
        cluster.eu, cluster.us = nodes_in(cluster, "eu"), nodes_in(cluster, "us")
        yield cluster


def text_of(node, code):
    return problems(node).get(code, {}).get("text")


def wait_readiness(nodes, word):
    until(lambda: all(readiness(node) == word for node in nodes), lambda: f"{word}: {[readiness(node) for node in nodes]}")


def test_a_region_that_starts_ahead_removes_nothing(world):
    """It starts while it is cut off, so only its own nodes can agree with it. Its locks still expire."""
    make_table(world, "sessions", replication("us", eu=3, us=3))
    items = {f"k{i}": b"v" for i in range(100)}
    write(world.us[0], "sessions", items, ttl=3600)
    each(Node.kill, world.us)
    world.cut("us")
    for node in world.us:
        node.configure({"clock.test_offset": "2h"})
    each(Node.start, world.us)
    for holder in world.us[:2]:
        until(lambda holder=holder: holder.request("PUT", "/api/v1/tables/sessions/items/lock?ttl=2", data="x", headers={"If-None-Match": "*"}),
              f"{holder.name} gets the lock")
    for node in world.us:
        world.ask(node, "flush")
        world.ask(node, "compaction", "start")
        assert node.metric("ringfort_expired_values_total") == 0
    world.heal()
    wait_readiness(world.us, "clock_offset")
    each(lambda node: set_clock(node, 0), world.us)
    wait_readiness(world.nodes, "ready")
    assert values(world.us[0], "sessions").keys() >= items.keys()


@pytest.mark.parametrize("world", [True, False], ids=["site", "tie"], indirect=True)
def test_the_region_with_the_wrong_clocks_refuses(world):
    """One node of eu is frozen, so us has as many nodes. With a site, another one is dead."""
    has_site = len(world.nodes) == 8
    right = world.eu[:2]
    if has_site:
        world.eu[2].kill()
    world.eu[3].freeze()
    try:
        for ahead_ms in (2000, 8000):
            each(lambda node, ms=ahead_ms: set_clock(node, ms), world.us)
            until(lambda: text_of(right[0], "clock_off") == "n5, n6 and n7 in the region us have wrong clocks", lambda: problems(right[0]))
            until(lambda: ("clocks_tied" in problems(right[0])) != has_site, lambda: problems(right[0]))
            assert [node.put("k", "v").json()["code"] for node in world.us] == ["RF-CLOCK-OFFSET"] * 3
            each(lambda node: set_clock(node, 0), world.us)
            until(lambda: not {"clock_off", "clocks_tied"} & problems(right[0]).keys(), lambda: problems(right[0]))
        assert not any("event=clock_offset" in node.log() for node in right)
    finally:
        world.eu[3].thaw()


def test_a_region_that_was_given_up_acknowledges_nothing(world):
    make_table(world, "carts", replication("local", eu=3, us=3))
    each(Node.kill, world.us)
    world.eu[0].sees("n1", "n2", "n3", "n4", "n8")
    world.ask(world.eu[0], "cluster", "remove", "--region", "us")

    def is_refused_for_good(node):
        answer = attempt(node.put, "k", "v", table="carts")
        assert not answer
        return answer is not None and answer.json()["code"] == "RF-NODE-LEFT"

    each(world.launch, world.us)
    each(lambda node: until(lambda: is_refused_for_good(node), f"{node.name} knows that it has left"), world.us)
    assert world.us[0].request("GET", "/health/cluster?for=write").json()["reason"] == "left"


def test_the_lag_covers_items_that_never_rest(world):
    """Their coordinator has no route to eu, so only comparisons can bring them there."""
    tables = ("plain", "counter")
    for table in tables:
        make_table(world, table, replication("local", eu=3, us=3), COUNTER * (table == "counter"))
    world.cut_between(world.us[:1], world.eu)
    acknowledged = []

    def count_and_check():
        for table in tables:
            assert world.us[0].put("k", "1" if table == "counter" else str(len(acknowledged) + 1), table=table).ok
        acknowledged.append(time.time())
        claims = [covered(world.eu, table, "us") for table in tables]
        for table, claim in zip(tables, claims, strict=True):
            assert int(world.eu[0].value("k", table=table, consistency="strong") or 0) >= sum(at < claim for at in acknowledged)
        time.sleep(0.5)
        return min(claims) > acknowledged[0] + 10

    until(count_and_check, "the lag has passed ten seconds of changes", 180)
    until(lambda: text_of(world.eu[0], "node_unreachable") == "n5 is unreachable from here", lambda: problems(world.eu[0]))
    assert "unreachable" in next(line for line in world.ask(world.eu[0], "status").splitlines() if line.startswith("n5 "))


def test_health_knows_a_cut_that_spares_the_site(world):
    make_table(world, "orders", replication("us", eu=3, us=3))
    node = world.eu[0]
    world.cut_between(world.eu, world.us)
    until(lambda: text_of(node, "region_unreachable") == "The region us is unreachable from here", lambda: problems(node))
    health = node.status()["health"]
    assert (health["verdict"], health["nodes_up"]) == ("unavailable", 5)
    assert "cluster remove" not in problems(node)["region_unreachable"]["advice"]
    assert node.request("GET", "/health/cluster?for=write").status_code == 503
    assert node.put("k", "v", table="orders").json()["code"] == "RF-QUORUM-UNAVAILABLE"
    world.heal()
    world.settle()
    until(lambda: node.put("k", "v", table="orders"), "the home is within reach")
