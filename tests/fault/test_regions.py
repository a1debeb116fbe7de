"""The procedures of docs/regions.md under load: two regions and a small site that only votes, 80 ms apart."""
import pytest
from harness.cluster import Node, each, until
from harness.faultlib import idle
from harness.regions import COUNTER, Traffic, catch_up, covered, lag, nodes_in, plan, problems, redefine, replication
from harness.wan import WanCluster, need_wan

pytestmark = pytest.mark.large

SETTINGS = {"cluster.gossip_interval": "1s", "cluster.dead_after": "10s", "limits.request_timeout": "8s", "node.threads": 1}
GRACE = "tombstone_grace: 32s"
TABLES = ("carts", "counts", "orders", "ledger")
BOTH = {"carts": replication("local", main=3, us=3), "counts": replication("local", main=3, us=3),
        "orders": replication("us", main=3, us=3), "ledger": replication("global", main=2, us=2, site=1)}
ALONE = dict.fromkeys(TABLES, "replication: {n: 3}")


def give(node, table, line):
    redefine(node, table, line, GRACE, COUNTER if table == "counts" else "")


def join(cluster, n):
    """The next nodes of the layout, in one plan."""
    first, nodes = cluster.nodes[0], [cluster.add_spare(f"r{i}") for i in range(n)]
    for node in nodes:
        until(lambda node=node: node.name in first.alive(), f"n1 sees {node.name}")
        cluster.ask(first, "cluster", "join", node.name)
    shares = [share for table in plan(first)["tables"] for share in table["nodes"]]
    cluster.ask(first, "cluster", "commit")
    idle(cluster)
    return shares


@pytest.fixture
def world():
    """The region main, with more nodes than copies. The next nodes are the site, us, and us again."""
    need_wan()
    with WanCluster(["main"] * 4 + ["site"] + ["us"] * 6, 4, SETTINGS) as cluster:
        for table in TABLES:
            give(cluster.nodes[0], table, ALONE[table])
        idle(cluster)
        yield cluster


@pytest.fixture
def spread(world):
    join(world, 4)
    for table in TABLES:
        give(world.nodes[0], table, BOTH[table])
    idle(world)
    return world


def check_equal(cluster, *traffics, more=0):
    """Each node shows all that was acknowledged anywhere, and the counter is exact. Earlier clients have added `more` to it."""
    counted = more + sum(len(one.counted) for one in traffics)
    assert [(one.failures, one.in_doubt) for one in traffics] == [([], 0)] * len(traffics)
    for node in cluster.nodes:
        for table in set(TABLES) - {"counts"}:
            until(lambda node=node, table=table: not any(one.lacking(node, table) for one in traffics),
                  lambda node=node, table=table: f"{node.name} lacks in {table}: {[one.lacking(node, table) for one in traffics]}")
        until(lambda node=node: int(node.value("sum", table="counts", consistency="strong")) == counted, f"{node.name} has the sum {counted}")


def test_a_region_is_added_and_retired(world):
    first = world.nodes[0]
    with Traffic(world, "main", TABLES) as home:
        home.progress()
        assert all(share["permille_now"] == share["permille_then"] for share in join(world, 4))
        with Traffic(world, "us", TABLES) as abroad:
            for lines in (BOTH, {**BOTH, "carts": replication("global", main=3, us=3), "orders": replication("local", main=3, us=2)}, ALONE):
                abroad.progress()
                for table in TABLES:
                    give(first, table, lines[table])
                    home.progress(3)
            abroad.progress()
        for node in nodes_in(world, "us"):
            world.ask(first, "cluster", "leave", node.name)
            world.nodes.remove(node)
        world.ask(first, "cluster", "commit")
        home.progress()
    check_equal(world, home, abroad)


def test_both_sides_outlast_a_cut_longer_than_tombstone_grace(spread):
    main, us = nodes_in(spread, "main"), nodes_in(spread, "us")
    with Traffic(spread, "main", TABLES) as home, Traffic(spread, "us", TABLES) as abroad:
        each(Traffic.progress, (home, abroad))
        catch_up(main, "carts", "us")  # new owners have no lag until their first comparisons
        catch_up(us, "carts", "main")
        home.may_fail, abroad.may_fail = {"orders"}, {"ledger"}
        spread.cut("us")
        for side, other in ((main, "us"), (us, "main")):
            until(lambda side=side, other=other: (lag(side[0], "carts", other) or 0) > 50, "the first deletes are older than tombstone_grace", 120)
            each(lambda node: [spread.ask(node, *words) for words in (["flush"], ["compaction", "start"])], side)
        each(Traffic.progress, (home, abroad))
        assert problems(main[0])["region_unreachable"]["nodes"] == [node.name for node in us]
        assert main[0].get(next(iter(abroad.stored["orders"])), table="orders").status_code in (200, 404), "eventual reads go on"
        spread.heal()
        spread.settle()
        catch_up(main, "carts", "us")
        until(lambda: all(node.request("GET", "/health/cluster?for=write").ok for node in spread.nodes), "all tables serve")
        home.may_fail, abroad.may_fail = set(), set()
        each(Traffic.progress, (home, abroad))
    check_equal(spread, home, abroad)


@pytest.mark.parametrize("with_site", [False, True])
def test_a_lost_region_is_given_up_and_rebuilt(spread, with_site):
    first, main = spread.nodes[0], nodes_in(spread, "main")
    lost = nodes_in(spread, "us") + nodes_in(spread, "site") * with_site
    if with_site:  # three of five copies would take the table with them
        give(first, "ledger", replication("global", main=3, us=2))
    with Traffic(spread, "main", TABLES) as home:
        with Traffic(spread, "us", TABLES) as abroad:
            abroad.progress()
            for table in ("carts", "counts", "orders"):
                catch_up(main, table, "us")
            home.may_fail, abroad.may_fail = {"orders"}, set(TABLES)
            spread.cut("us")
            each(Node.kill, lost)
        spread.heal()
        spread.nodes = [node for node in spread.nodes if node not in lost]
        first.sees(*(node.name for node in spread.nodes))
        safe = {table: covered(main, table, "us") for table in ("carts", "counts", "orders")}
        assert all(safe.values())
        if with_site:
            assert "cluster recover" in plan(first)["no_majority"]
            spread.ask(first, "cluster", "recover", *(node.name for node in main))
        assert "'ledger' is global" in spread.ask(first, "cluster", "remove", "--region", "us", code=1)
        give(first, "ledger", replication("global", main=3))
        spread.ask(first, "cluster", "remove", "--region", "us")
        if with_site:
            spread.ask(first, "cluster", "remove", "--region", "site")
        until(lambda: all(node.request("GET", "/health/cluster?for=write").ok for node in main), "main is the home")
        home.may_fail = set()
        home.progress()
    with Traffic(spread, "main", TABLES) as later:
        join(spread, 3)
        with Traffic(spread, "us", TABLES) as rebuilt:
            each(Traffic.progress, (later, rebuilt))
    give(first, "ledger", replication("global", main=3, us=2))
    own = len(home.counted) + len(later.counted) + len(rebuilt.counted)
    catch_up(main, "counts", "us")
    kept = int(first.value("sum", table="counts", consistency="strong")) - own
    assert sum(at < safe["counts"] for at in abroad.counted) <= kept <= len(abroad.counted) + abroad.in_doubt
    check_equal(spread, later, rebuilt, more=len(home.counted) + kept)
    for node in (first, spread.nodes[-1]):
        assert not home.failures and not home.lacking(node, "carts") and not home.lacking(node, "ledger") and not abroad.lacking(node, "ledger")
        assert not home.lacking(node, "orders", safe["orders"])
        assert not any(abroad.lacking(node, table, safe[table]) for table in ("carts", "orders"))
