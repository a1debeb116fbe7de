"""`ringfort cluster can-stop` says yes only if no key would lose a quorum (docs/operating.md)."""
import json
import re

import pytest
from harness.cluster import Cluster, until
from harness.fleet import Fleet
from harness.racks import fill_cache, upgrade_by_racks
from harness.settings import NO_DEATH, PATIENT, SHORT_DEATH
from harness.tables import make_table

pytestmark = pytest.mark.slow
CHEAP = {"cluster.gossip_interval": "200ms", "cluster.vnodes": 32, "storage.partitions": 2}


def yes(fleet, *words):
    return fleet.cli("cluster", "can-stop", *words, "--wait", "60s")


def no(fleet, *words):
    return fleet.cli("cluster", "can-stop", *words, code=5)


def test_racks_tables_and_names():
    """Placement and each table's quorums decide. A mistyped or empty name is never a yes."""
    with Fleet(7, {**CHEAP, **PATIENT}) as fleet:
        fleet.grow(6)
        fleet.start([fleet.add()])
        assert "yes: n2, n5 can stop now" in yes(fleet, "--rack", "r2")
        assert "warning" not in yes(fleet, "n7", "n2", "--rack", "main/r2")  # n7 has no data
        assert "too few replicas" in no(fleet, "n1", "n2", "--wait", "1")
        assert "writes would fail for all keys" in no(fleet, "--rack", "r1", "--rack", "r2")
        assert "no majority of the voters" in yes(fleet, "--rack", "r1,r2", "--ignore-table", "default")
        for words in (("n1", "n9"), ("n1", ""), ("--rack", "r9"), ("--rack", "eu/r1"), ("--region", "eu"), ("n1", "--ignore-table", "none")):
            assert "this cluster has no" in fleet.cli("cluster", "can-stop", *words, "--wait", "1h", code=2)
        fleet.cli("cluster", "can-stop", code=64)
        for query in ("", "nodes=n1&racks=", "nodes=n1&nodes=n2", "node=n1", "ignore_tables=default"):
            assert fleet.nodes[0].json(f"/admin/v1/can-stop?{query}")["status"] == 400
        assert fleet.nodes[6].json("/admin/v1/can-stop?racks=r3")["can_stop"]
        fleet.define("strict", "replication: {n: 3, write_quorum: 3, read_quorum: 1}")
        assert json.loads(no(fleet, "--rack", "r3", "-o", "json"))["affected_tables"] == [{"name": "strict", "strong": 0, "write": 1}]


def test_the_clients_writes_need_a_majority():
    """With two replicas, the shipped clients cannot write without both, whatever the write quorum is."""
    with Cluster(4, SHORT_DEATH) as cluster:
        first = cluster.nodes[0]
        make_table(cluster, "pairs", "replication: {n: 2, write_quorum: 1, read_quorum: 1, weak: true}")
        make_table(cluster, "triples", "replication: {n: 3, write_quorum: 1, read_quorum: 1, weak: true}")
        cluster.ask(first, "cluster", "can-stop", "n4", "--ignore-table", "pairs", "--wait", "60")
        said = cluster.ask(first, "cluster", "can-stop", "n4", code=5)
        assert "table pairs: writes would fail" in said and "need a majority" in said and "triples" not in said and "strong reads" not in said
        cluster.nodes[3].stop()
        first.sees("n1", "n2", "n3")
        for table, codes in (("pairs", {201, 503}), ("triples", {201})):
            assert {first.request("PUT", f"/api/v1/tables/{table}/items/k{i}", data="v", headers={"Idempotency-Key": "k"}).status_code
                    for i in range(40)} == codes


def test_nodes_that_still_count_as_alive():
    """A node that hangs or has just ended counts at once, and one that has crashed until it has its table in memory again."""
    with Fleet(6, {**CHEAP, **NO_DEATH}) as fleet:
        fleet.grow(6)
        fill_cache(fleet)
        n4, n5 = fleet.nodes[3:5]
        n4.freeze()
        assert "n4 does not respond" in no(fleet, "--rack", "r2")
        yes(fleet, "n1")
        fleet.end([n4, n5])
        assert "n5 does not respond" in no(fleet, "n1")
        n5.start()  # without n4 it cannot get its items back
        until(lambda: re.search("n5 (is not ready|has lost data)", no(fleet, "n1")), "n5 answers")
        n4.start()
        yes(fleet, "--rack", "r3")


def test_dead_and_rebuilding_nodes():
    """Only the keys of the named nodes count. /health/cluster follows the placement too."""
    with Fleet(6, {**CHEAP, **PATIENT, **SHORT_DEATH}) as fleet:
        fleet.grow(6)
        fill_cache(fleet)
        n1, n2, _, _, n5, n6 = fleet.nodes
        fleet.end([n2, n5])
        fleet.settle()
        until(lambda: n1.json("/health/cluster?for=write") == {"status": "ok"}, "a dead rack is no outage")
        assert "n2 is down" in no(fleet, "n1")
        yes(fleet, "--rack", "r2")
        n6.kill()
        fleet.start([n2])  # it is ready, and lacks items that n6 may have
        assert n1.json("/health/cluster?for=write")["reason"] == "quorum"
        assert "n2 has lost data" in no(fleet, "--rack", "r3")
        n5.wipe()
        fleet.start([n5], rebuilding=[n5])
        text = no(fleet, "--rack", "r3", "--ignore-table", "cache")
        assert "n5 is rebuilding the data of its lost disk" in text and "a topology change is streaming data" in text


def test_a_node_that_has_missed_a_restore():
    """It is not ready, and answers no reads of that table while the nodes that could fill it are down."""
    with Fleet(6, {**CHEAP, **PATIENT, **SHORT_DEATH}) as fleet:
        fleet.grow(6)
        n1, _, _, n4, n5, n6 = fleet.nodes
        for i in range(50):  # a node that owns none of the items misses nothing
            until(lambda i=i: n1.put(f"k{i}", "v").ok, "the item is stored")
        n5.stop()
        fleet.settle()
        fleet.cli("backup", "create", "--to", fleet.dir / "backups")
        fleet.cli("backup", "restore", "--from", fleet.dir / "backups", "--table", "default", "--as", "again")
        fleet.end([n4, n6])
        fleet.start([n5], rebuilding=[n5])
        assert "n5 is not ready, because it is rebuilding" in no(fleet, "n1")
        fleet.start([n4, n6])
        yes(fleet, "n1")


def test_regions():
    """Each region of a `local` table needs its quorum, whichever is asked. With a home, the others need none."""
    with Cluster(3, regions=2) as cluster:
        ask = lambda *words, code=0: cluster.ask(cluster.nodes[0], "cluster", "can-stop", *words, code=code)
        ask("n1", "n4", "--wait", "60")
        ask("n4", "--rack", "us/r5", code=5)
        for table, quorum in (("home", "eu"), ("everywhere", "global")):
            text = f"version: 1\ntable: {table}\nreplication: {{regions: {{eu: 3, us: 3}}, quorum: {quorum}}}\n"
            assert cluster.nodes[0].request("PUT", f"/admin/v1/tables/{table}", data=text).ok
        for words, tables in ((("--region", "us"), ["default", "everywhere"]), (("n1", "n2"), ["default", "home"])):
            assert [one["name"] for one in json.loads(ask(*words, "-o", "json", code=5))["affected_tables"]] == tables


@pytest.mark.needs("jq")
def test_the_loop_of_the_manual():
    """`./dev soak racks` runs it from the last release."""
    with Fleet(6, PATIENT) as fleet:
        fleet.grow(6)
        upgrade_by_racks(fleet)
