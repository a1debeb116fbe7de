"""Tables in two regions beside the other features (docs/regions.md). Each region has more nodes than copies."""
import json
import os
import subprocess
import time
import uuid

import pytest
from harness import manual
from harness.backups import backup, listed, refusal, write
from harness.cluster import BIN, Cluster, each, free_ports, until
from harness.drivers import CLIENTS, Driver
from harness.feeds import Readers
from harness.mishaps import launch, readiness
from harness.regions import COUNTER, catch_up, covered, define, lag, nodes_in, plan, problems, redefine, replication, values
from harness.tables import make_table
from harness.updates import COUNT, patch
from harness.waiting import Waiting

pytestmark = pytest.mark.slow

LOCAL, HOME, GLOBAL = (replication(quorum, eu=3, us=3) for quorum in ("local", "eu", "global"))


@pytest.fixture(scope="module")
def two_regions():
    """Few tokens, because each comparison goes through all ranges, and eight nodes that compare so often would starve other tests."""
    with Cluster(4, {"repair.interval": "1s", "cluster.vnodes": 16}, regions=2) as cluster:
        cluster.eu, cluster.us = nodes_in(cluster, "eu"), nodes_in(cluster, "us")
        yield cluster


@pytest.fixture
def world(two_regions):
    """A test's tables go with it: each makes a round of comparisons longer, and the lag takes several rounds to appear."""
    yield two_regions
    first = two_regions.eu[0]
    for table in {one["name"] for one in first.status()["tables"]} - {"default"}:
        until(lambda table=table: first.request("DELETE", f"/admin/v1/tables/{table}").status_code in (200, 404), f"{table} is dropped")


@pytest.fixture
def cut(world):
    """cut() takes us off the line, until the test heals it or ends. It is not missed for `cluster.dead_after`."""
    yield lambda: world.cli("dev", "cut", "us")
    world.cli("dev", "heal")
    world.settle()


def strong(node, key, table):
    return node.value(key, table=table, consistency="strong")


def owners(node, key, table):
    return node.request("GET", "/admin/v1/ring/locate", params={"key": key, "table": table}).json()["replicas"]


def test_each_region_has_its_copies_and_keeps_its_clients(world):
    make_table(world, "placed", replication("eu", eu=3, us=2))
    for key in map(str, range(20)):
        found = owners(world.us[0], key, "placed")
        assert [one["region"] for one in found] == ["eu"] * 3 + ["us"] * 2 and len({one["rack"] for one in found}) == 5
        for node, region in ((world.eu[0], "eu"), (world.us[0], "us")):
            named = node.put(key, "v", table="placed").headers["Ringfort-Replicas"]
            assert named.split(",") == [one["node"] for one in found if one["region"] == region]
    assert world.us[0].put("k", "v", table="placed", w=3).ok
    assert "replication factor in the region that serves" in world.us[0].put("k", "v", table="placed", w=4).text
    shown = next(one for one in world.us[0].status()["tables"] if one["name"] == "placed")
    assert (shown["n"], shown["regions"], shown["quorum"]) == (5, {"eu": 3, "us": 2}, "eu")
    assert "replicas: 3 in eu, 2 in us; quorum: eu" in world.ask(world.us[0], "status")
    assert "replicas in the region us" in world.ask(world.us[0], "ring", "plan", "--table", "placed")


def test_a_table_without_regions_lives_in_the_first_one(world):
    make_table(world, "plain")
    assert world.us[0].put("k", "v", table="plain").ok and strong(world.eu[0], "k", "plain") == b"v"
    assert [one["region"] for one in owners(world.us[0], "k", "plain")] == ["eu"] * 3
    warnings = "\n".join(plan(world.us[0])["warnings"])
    assert "only in eu, and would be lost with it" in warnings and "plain" in warnings and "us has 4 of the 8 voters" in warnings


def test_a_write_is_forwarded_without_a_comparison(world):
    make_table(world, "forwarded", LOCAL)
    each(lambda node: world.ask(node, "repair", "pause"), world.nodes)
    try:
        tag = world.us[0].put("k", "old", table="forwarded").json()["version"]
        watch = Waiting(world.us[1], "k", tag, table="forwarded")
        until(lambda: strong(world.eu[0], "k", "forwarded") == b"old", "eu has the item")
        assert world.eu[0].put("k", "new", table="forwarded").ok and watch.status() == 200
    finally:
        each(lambda node: world.ask(node, "repair", "resume"), world.nodes)


@pytest.mark.parametrize("name, line", [("home", HOME), ("all", GLOBAL)])
def test_conditions_and_updates_hold_across_regions(world, name, line):
    make_table(world, name, line)
    taken = each(lambda node: node.request("PUT", f"/api/v1/tables/{name}/items/lock", data="x", headers={"If-None-Match": "*"}), world.nodes)
    assert sorted(answer.status_code for answer in taken) == [201] + [412] * 7
    assert all(each(lambda node: all(patch(node, "n", COUNT, table=name).ok for _ in range(3)), world.nodes))
    assert {strong(node, "n", name) for node in world.nodes} == {b"24"}


def test_a_local_table_refuses_conditions(world):
    node, path = world.us[0], "/api/v1/tables/default/items/refused"
    assert node.put("refused", "1").ok
    for answer in (node.request("PUT", path, data="2", headers={"If-None-Match": "*"}), node.request("DELETE", path, headers={"If-Match": "*"}),
                   patch(node, "refused", COUNT), patch(node, "refused", ttl=60)):
        assert (answer.status_code, answer.json()["code"]) == (422, "RF-QUORUM-IS-LOCAL"), answer.text
        assert "a table with a home" in answer.text
    assert strong(node, "refused", "default") == b"1"


def test_both_sides_of_a_cut_converge(world, cut):
    """Each of the three tables has another engine."""
    make_table(world, "grouped", LOCAL, "storage: {plugin: storage-lmdb}", "key_groups: {delimiter: /}")
    make_table(world, "counts", LOCAL, COUNTER)
    make_table(world, "carts", LOCAL, "storage: {plugin: storage-memory}", "conflict: {plugin: conflict-siblings}")
    write(world.eu[0], "grouped", {"a/gone": b"v", "a/both": b"v"})
    until(lambda: len(values(world.us[0], "grouped")) == 2, "us has the items")
    cut()
    for name, side in (("eu", world.eu), ("us", world.us)):
        write(side[0], "grouped", {"a/both": name.encode(), f"a/{name}": b"v"}, ttl=3600)
        assert side[1].put("cart", name, table="carts").ok
        once = {"Idempotency-Key": str(uuid.uuid4())}
        for node in side:
            assert node.request("PUT", "/api/v1/tables/counts/items/sum", data="5", headers=once).ok
    write(world.eu[0], "grouped", {"a/gone": None})
    assert values(world.us[2], "grouped") == {"a/both": "us", "a/gone": "v", "a/us": "v"}
    assert [strong(node, "sum", "counts") for node in world.nodes] == [b"5"] * 8
    world.cli("dev", "heal")
    healed = time.time()
    for table in ("grouped", "counts", "carts"):
        catch_up(world.us, table, "eu", healed)
        catch_up(world.eu, table, "us", healed)
    for node in world.nodes:
        assert values(node, "grouped") == {"a/both": "us", "a/eu": "v", "a/us": "v"} and "expires_at" in listed(node, "grouped")["a/eu"]
        assert strong(node, "sum", "counts") == b"10" and node.get("cart", table="carts", consistency="strong").status_code == 300


@pytest.mark.parametrize("name", CLIENTS)
def test_clients_that_route_stay_in_their_region(world, name):
    def coordinated(nodes):
        return sum(node.metric("ringfort_coordinated_requests_total") for node in nodes)

    for table, line in ((f"{name}-local", LOCAL), (f"{name}-home", HOME), (f"{name}-far", replication("eu", eu=3))):
        make_table(world, table, line)
        before = coordinated(world.eu), coordinated(world.us[1:])
        with Driver(name, world, urls=[world.us[0].url], table=table, route=True) as client:
            for key in map(str, range(30)):
                client("put", key=key, value="v")
                assert client("get", key=key) == "v"
            client("batch", key="b", value="v")
        assert coordinated(world.eu) == before[0]
        assert coordinated(world.us[1:]) > before[1] or table.endswith("far")


def test_the_feed_has_the_writes_of_all_regions(world, cut):
    make_table(world, "fed", LOCAL)
    assert world.eu[0].request("GET", "/api/v1/tables/fed/log").json()["horizon"] == 0, "a cut may delay a write for any time"
    with Readers(world, "fed") as readers:
        for reader in readers:
            reader.urls = [node.url for node in world.eu]
        write(world.us[0], "fed", {"gone": b"v", "early": b"v"})
        readers.start()
        readers.have({"gone": b"v", "early": b"v"})
        cut()
        write(world.us[0], "fed", {"gone": None, "far": b"v"})
        write(world.eu[0], "fed", {"near": b"v"})
        readers.have({"gone": b"v", "early": b"v", "near": b"v"})
        world.cli("dev", "heal")
        readers.have({"early": b"v", "near": b"v", "far": b"v"})
        assert readers.n_listings() == {1}
        readers.kill()
        for reader in readers:
            reader.urls = [node.url for node in world.us]
        readers.start()
        readers.until(lambda reader: reader.n_listings() == 2, "another region is listed anew")


def test_backups_and_restores(world, cluster, tmp_path):
    items = {f"k{i}": str(i) for i in range(100)}
    make_table(world, "saved", LOCAL)
    write(world.us[0], "saved", {key: value.encode() for key, value in items.items()})
    backup("create", "--to", tmp_path, "--table", "saved", cluster=world, nodes=world.us)
    restore = ("restore", "--from", tmp_path, "--table", "saved")
    backup(*restore, "--as", "again", cluster=world, nodes=world.us)
    backup(*restore, "--as", "single", "--copies", "3", cluster=world, nodes=world.us)
    for node in (world.eu[0], world.us[0]):
        until(lambda node=node: node.get("k0", table="single").ok, "the tables are open")
        assert values(node, "again") == values(node, "single") == items
    assert [len(owners(world.eu[0], "k0", table)) for table in ("again", "single")] == [6, 3]
    assert "3 replicas in the region eu, and the cluster has 0 nodes there: give --copies" in refusal(*restore, cluster=cluster)
    backup(*restore, "--copies", "3", cluster=cluster)
    assert values(cluster.nodes[0], "saved") == items


def test_the_lag_is_shown_and_grows_in_a_cut(world, cut):
    first = world.eu[0]
    make_table(world, "homed", HOME)
    until(lambda: lag(world.us[0], "homed", "eu"), "us knows its lag behind the home")
    assert lag(first, "default", "eu") is lag(first, "homed", "us") is None
    until(lambda: [[one["behind"] for one in region["lags"] if one["seconds"]] for region in plan(first)["regions"]] == [["us"], ["eu"]], "all have told")
    assert " s behind us (n" in world.ask(first, "cluster", "status")
    cut()
    before = covered([first], "default", "us")
    until(lambda: "region_unreachable" in problems(first), "us is missed")
    assert 0 < covered([first], "default", "us") < before + 10
    for line in (GLOBAL, replication("us", eu=3, us=3), "replication: {n: 3}"):
        assert "the region us, which is unreachable" in define(first, "default", line).text
    away = problems(first)["region_unreachable"]
    assert "default" in away["tables"] and "cluster remove --region us" in away["advice"] and "node_down" not in problems(first)


@pytest.mark.parametrize("line, why", [
    (replication("local", eu=3, asia=2), "2 replicas of each key in asia, and 0 nodes have data there"),
    (replication("local", eu=3, us=5), "5 replicas of each key in us, and 4 nodes have data there"),
])
def test_a_table_needs_nodes_in_its_regions(world, line, why):
    for table in ("default", "new"):
        answer = define(world.eu[0], table, line)
        assert answer.status_code == 409 and why in answer.text, answer.text


def test_a_table_that_drops_its_regions_must_fit_into_the_first(world):
    answer = define(world.eu[0], "default", "replication: {n: 5}")
    assert answer.status_code == 409 and "5 replicas of each key in eu, and 4 nodes have data there" in answer.text, answer.text


def test_unsafe_changes_of_owners_are_refused(world):
    first = world.eu[0]
    for region, why in (("us", "a node of this region still responds"), ("asia", "no node of this region owns data")):
        assert why in world.ask(first, "cluster", "remove", "--region", region, code=1)
    assert "name a node or a region" in world.ask(first, "cluster", "remove", code=64)
    for node, why in zip(world.us[1:], ("replicas of each key in us, and 2 nodes would be left", "and 1 node would", "other `regions`"), strict=True):
        world.ask(first, "cluster", "leave", world.us[0].name, code=0 if node is world.us[1] else 1)
        world.ask(first, "cluster", "leave", node.name)
        assert why in world.ask(first, "cluster", "commit", code=1)
    world.ask(first, "cluster", "cancel")


@pytest.mark.settings({"cluster.dead_after": "5s"})
def test_a_node_that_has_missed_a_step_and_a_table_catches_up():
    """It must forget its marks first, and has none for that table."""
    with Cluster(2, regions=2) as cluster:
        first, absent = cluster.nodes[:2]
        absent.stop()
        first.sees("n1", "n3", "n4")
        assert define(first, "new", replication("local", eu=2, us=2)).ok
        cluster.add("--region", "us")
        absent.start()
        until(lambda: lag(absent, "new", "us"), "it compares the table")


def test_an_eventual_read_leaves_its_region_when_the_copy_there_fails():
    with Cluster(2, regions=3) as cluster:
        make_table(cluster, "thin", replication("global", eu=1, us=1, za=1))
        assert cluster.nodes[0].put("k", "v", table="thin", w=3).ok
        owner, asked = sorted(nodes_in(cluster, "eu"), key=lambda node: node.name != owners(node, "k", "thin")[0]["node"])
        owner.kill()
        assert asked.value("k", table="thin") == b"v"


@pytest.mark.settings({"cluster.dead_after": "5s"})
def test_a_region_is_given_up_and_never_returns():
    with Cluster(2, regions=3) as cluster:
        first, lost = cluster.nodes[0], nodes_in(cluster, "za")
        make_table(cluster, "orders", replication("za", us=2, eu=2, za=2))
        make_table(cluster, "only", replication("za", za=2))
        assert first.put("k", "v", table="orders").ok
        until(lambda: all(node.value("k", table="orders") for node in cluster.nodes[:4]), "all have the item")
        each(lambda node: node.kill(), lost)
        first.sees("n1", "n2", "n3", "n4")
        assert [first.request("GET", f"/health/cluster?for={what}").ok for what in ("read", "write")] == [False, False]
        assert "'only' has replicas in no other region" in cluster.ask(first, "cluster", "remove", "--region", "za", code=1)
        cluster.ask(first, "table", "drop", "only")
        assert [first.request("GET", f"/health/cluster?for={what}").ok for what in ("read", "write")] == [True, False]
        cluster.ask(first, "cluster", "remove", "--region", "za")
        until(lambda: patch(first, "n", COUNT, table="orders"), "us is the home")
        assert strong(first, "k", "orders") == b"v"
        until(lambda: problems(first).keys() == {"region_lacks_nodes"}, lambda: f"the failed updates are forgotten: {problems(first)}")
        redefine(first, "orders", replication("za", us=2, eu=2, za=2), "ttl: 1d")
        launch(lost[0])
        until(lambda: readiness(lost[0]) == "left", "the old node hears of it")
        assert lost[0].get("k", table="orders").json()["code"] == "RF-NODE-LEFT"
        spare = cluster.add("--spare", "--region", "za")
        until(lambda: spare.name in first.alive(), "n1 sees the new node")
        assert "in another region" in cluster.ask(first, "cluster", "replace", "n2", "--with", spare.name, code=1)
        cluster.ask(first, "cluster", "join", spare.name)
        assert "let enough nodes of that region join in one plan" in cluster.ask(first, "cluster", "commit", code=1)


def test_the_manual(tmp_path):
    env = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", "RINGFORT_DEV_DIR": str(tmp_path / "cluster")}
    up = f"dev up --port {free_ports(18)} --set limits.request_timeout=20s --set cluster.dead_after=10s"
    try:
        manual.follow(manual.read("regions.md").replace("dev up", up), tmp_path, env)
    finally:
        subprocess.run([BIN / "ringfort", "dev", "down"], env=env, capture_output=True, check=False)


def test_dev_names_its_regions(world):
    assert json.loads(world.cli("dev", "env", "--region", "us", "-o", "json").stdout)["url"] == world.us[0].url
    for words in (("env", "--region", "asia"), ("cut", "asia")):
        done = world.cli("dev", *words, check=False)
        assert done.returncode == 2 and "'asia'" in done.stderr
