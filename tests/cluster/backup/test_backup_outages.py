"""Listings, backups and restores beside nodes that are down, on more nodes than copies."""
import contextlib
import json
import subprocess
import tarfile
import time

import pytest
from harness.backups import COUNTERS, SIBLINGS, backup, command, listed, make_table, refusal, run, stored_rows, write
from harness.cluster import ROOT, Cluster, Node, each, until
from harness.drivers import CLIENTS, Driver
from harness.mishaps import launch
from harness.settings import NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT

pytestmark = pytest.mark.slow
ITEMS = {f"g{group}/{i:02}": b"v%d" % i for group in range(40) for i in range(10)}
GROUPS = "key_groups: {delimiter: /}\n"
GRACE_S = 8  # the least with SHORT_TIMEOUT


@pytest.fixture(scope="module")
def five():
    with Cluster(5, SHORT_DEATH) as cluster:
        make_table(cluster.nodes[0], "grouped", GROUPS)
        make_table(cluster.nodes[0], "everywhere", "replication: {n: 5}\n")
        for table in ("default", "grouped", "everywhere"):
            write(cluster.nodes[0], table, ITEMS, w=3)
        yield cluster


def wait_dead(cluster, *dead):
    live = [node for node in cluster.nodes if node not in dead]
    each(lambda node: node.sees(*(one.name for one in live)), live)


@contextlib.contextmanager
def without(cluster, *nodes):
    each(Node.kill, nodes)
    wait_dead(cluster, *nodes)
    yield
    each(Node.start, nodes)
    cluster.settle()


def keys(cluster, node, *words):
    return cluster.ask(node, "ls", *words).splitlines()


# ---- Eventual listings ----

def test_eventual_listings_need_one_replica(five):
    node = five.nodes[0]
    with without(five, *five.nodes[3:]):
        for query in ({}, {"consistency": "strong"}):
            assert node.request("GET", "/api/v1/tables/default/items", params={"limit": 1000, **query}).status_code == 503
        for table in ("default", "grouped"):
            assert sorted(keys(five, node, "--eventual", "--table", table)) == sorted(ITEMS)
            lines = five.ask(node, "export", "--eventual", "--table", table).splitlines()
            assert sorted(json.loads(line)["key"] for line in lines if line.startswith("{")) == sorted(ITEMS)
        for group in range(40):
            page = node.request("GET", f"/api/v1/tables/grouped/items?consistency=eventual&prefix=g{group}/&reverse=true&limit=2").json()
            assert [item["key"] for item in page["items"]] == [f"g{group}/09", f"g{group}/08"]
    for wrong in ("", "one"):
        assert node.request("GET", f"/api/v1/tables/default/items?consistency={wrong}").status_code == 400


@pytest.mark.needs("go", "java")
def test_the_clients_list_eventually(five):
    with without(five, *five.nodes[3:]):
        for name in CLIENTS:
            with Driver(name, five) as store:
                assert sorted(store("items", consistency="eventual")) == sorted(ITEMS)
                assert store("page", consistency="eventual", limit=1000)["keys"]


def test_an_eventual_listing_passes_frozen_nodes():
    """They count as alive, and a request has a minute. So only the questions to other replicas end the listing."""
    with Cluster(4, {**NO_DEATH, "limits.request_timeout": "1m"}) as cluster:
        node = cluster.nodes[0]
        write(node, "default", ITEMS, w=3)
        each(Node.freeze, cluster.nodes[1:3])
        try:
            assert sorted(keys(cluster, node, "--eventual")) == sorted(ITEMS)
            assert len(keys(cluster, node, "--eventual", "--values")) == len(ITEMS)
        finally:
            each(Node.thaw, cluster.nodes[1:3])


# ---- Degraded backups ----

def test_a_degraded_backup(five, tmp_path):
    place, metrics, node = tmp_path / "repository", tmp_path / "metrics", five.nodes[0]

    def create(name, *words):
        return backup("create", "--to", place, "--name", name, "--metrics-file", metrics, *words, cluster=five)

    def restore(*words):
        name = backup("restore", "--from", place, "--table", "default", "--as", "copy", *words, cluster=five)["backup"]["name"]
        assert stored_rows(node, "copy") == stored_rows(node, "default")
        five.ask(node, "table", "drop", "copy")
        return name

    with without(five, five.nodes[4]):
        assert not create("whole", "--degraded")["degraded"]
    with without(five, *five.nodes[3:]):
        with subprocess.Popen(command("create", "--to", place, "--name", "first", cluster=five), stderr=subprocess.PIPE, text=True) as waiting:
            said = waiting.stderr.readline()
            waiting.terminate()
        assert "n4 does not respond" in said and "--degraded" in said and "trying again" in said
        for name in ("first", "second"):
            made = create(name, "--degraded")
            assert made["degraded"] and made["items"] == 3 * len(ITEMS)
        assert [line[-1] for line in metrics.read_text().splitlines() if line.startswith("ringfort_backup_degraded")] == ["1"]
        assert "a majority" in refusal("restore", "--from", place, "--replace", cluster=five)
        assert sorted(keys(five, node, "--eventual")) == sorted(ITEMS)
    assert [json.loads((place / f"backups/{name}.json").read_text())["format"] for name in ("whole", "first")] == [2, 3]
    for verb in ("ls", "verify"):
        assert [sorted(one.get("degraded_tables", [])) for one in backup(verb, "--from", place)["backups"]] == [[], *[["default", "grouped"]] * 2]
        assert run(verb, "--from", place).stdout.count("is degraded") == 2
    assert (restore(), restore("--at", "2100-01-01T00:00:00Z"), restore("--name", "second")) == ("whole", "whole", "second")
    assert backup("prune", "--from", place, "--keep", "0s")["kept"] == ["whole", "second"]
    later = create("later")
    assert not later["degraded"] and later["uploaded_bytes"] < later["stored_bytes"] / 4
    assert backup("prune", "--from", place, "--keep-last", "2")["kept"] == ["whole", "second", "later"]
    assert backup("prune", "--from", place, "--keep", "0s")["kept"] == ["later"] and restore() == "later"


def test_a_degraded_share_is_kept_or_read_again(five, tmp_path):
    """The last share keeps what the first one has read only if it has the flag too. Later writes show which it has done."""
    def share(name, number, *words):
        return backup("create", "--to", tmp_path, "--name", name, "--table", "missed", "--share", f"{number}/2", *words, cluster=five)

    make_table(five.nodes[0], "missed")
    with without(five, *five.nodes[3:]):
        for name in ("kept", "again"):
            share(name, 1, "--degraded")
    assert json.loads((tmp_path / "unfinished/kept.1.json").read_text())["format"] == 3
    write(five.nodes[0], "missed", ITEMS)
    kept, again = share("kept", 2, "--degraded"), share("again", 2)
    assert kept["degraded"] and kept["items"] < len(ITEMS) and not again["degraded"] and again["items"] == len(ITEMS)
    five.ask(five.nodes[0], "table", "drop", "missed")


def test_keys_without_any_replica_fail_a_degraded_backup(five, tmp_path):
    make_table(five.nodes[0], "single", "replication: {n: 1}\n")
    with without(five, five.nodes[4]):
        said = refusal("create", "--to", tmp_path, "--degraded", "--retry-for", "1s", cluster=five)
        assert "table single" in said and "--exclude" in said and backup("ls", "--from", tmp_path)["backups"] == []
    five.ask(five.nodes[0], "table", "drop", "single")


def test_a_kept_degraded_backup(five, tmp_path):
    with tarfile.open(ROOT / "tests/stored/backups/3.tar.gz") as archive:
        archive.extractall(tmp_path)
    words = ("restore", "--from", tmp_path / "encrypted", "--encryption-key", tmp_path / "key", "--table", "default", "--as", "kept")
    said = refusal(*words, cluster=five)
    assert "no whole backup" in said and "first is skipped" in said
    run(*words, "--name", "first", cluster=five)
    assert listed(five.nodes[0], "kept") == json.loads((tmp_path / "expected.json").read_text())
    five.ask(five.nodes[0], "table", "drop", "kept")


# ---- Restores ----

def unfilled(node):
    return {name for table in node.request("GET", "/admin/v1/inventory").json()["tables"] for name in table["unfilled"]}


def wait_filled(cluster):
    until(lambda: not any(map(unfilled, cluster.nodes)), "no owner is unfilled")


def check_all_replicas(node, table, items):
    """The rows are too old for a read repair."""
    for key, value in list(items.items())[::3]:
        assert node.value(key, table=table, r=3) == value


@pytest.fixture(scope="module")
def aged(tmp_path_factory):
    """A cluster, and its backup of rows that are older than tombstone_grace."""
    place = tmp_path_factory.mktemp("aged")
    with Cluster(5, {**SHORT_DEATH, **SHORT_TIMEOUT}) as cluster:
        for table, more in (("plain", ""), ("carts", SIBLINGS + GROUPS), ("counts", COUNTERS)):
            make_table(cluster.nodes[0], table, f"tombstone_grace: {GRACE_S}s\n{more}")
            write(cluster.nodes[0], table, dict.fromkeys(ITEMS, b"7") if table == "counts" else ITEMS)
        run("create", "--to", place, cluster=cluster)
        time.sleep(GRACE_S)
        yield cluster, place


def test_a_node_returns_long_after_a_restore(aged):
    """It never denies an item, needs only one partner of each range, and brings back no item that was deleted meanwhile."""
    cluster, place = aged
    first, *_, other, late = cluster.nodes
    late.kill()
    assert backup("restore", "--from", place, "--replace", cluster=cluster)["unfilled"] == [late.name]
    deleted = {key: None for key in ITEMS if key.endswith("0")}
    write(first, "plain", deleted)
    write(first, "counts", dict.fromkeys(ITEMS, b"1"))
    each(Node.kill, cluster.nodes[:4])
    time.sleep(GRACE_S)
    each(Node.start, [*cluster.nodes[:3], late])

    def has_all():
        statuses = {late.get(key, table="plain").json().get("code") for key in ITEMS if key.endswith("1")}
        assert "RF-ITEM-NOT-FOUND" not in statuses
        return statuses == {None} and not unfilled(late)
    until(has_all, "the node is filled beside a dead one")
    other.start()
    cluster.settle()
    check_all_replicas(late, "plain", {**ITEMS, **deleted})
    check_all_replicas(late, "carts", ITEMS)
    assert all(late.value(key, table="counts", consistency="strong") == b"8" for key in list(ITEMS)[::9])


def test_nodes_freeze_and_return_during_a_restore(aged):
    """Each of two nodes misses a part of the rows. The command ends when both have them."""
    cluster, place = aged
    first = cluster.nodes[0]
    words = ("restore", "--from", place, "--table", "plain", "--as", "copy", "--share")
    for share, node in enumerate(cluster.nodes[3:], 1):
        node.freeze()
        try:
            run(*words, f"{share}/3", cluster=cluster, nodes=[first])
        finally:
            node.thaw()
        cluster.settle()
    assert unfilled(first) >= {"n4", "n5"}
    assert backup(*words, "3/3", cluster=cluster)["unfilled"] == []
    wait_filled(cluster)
    check_all_replicas(first, "copy", ITEMS)


def test_an_unfilled_node_cannot_say(aged):
    """Its partners for some ranges are down, so it stays unfilled. Then it is replaced."""
    cluster, place = aged
    first, *_, late = cluster.nodes
    late.kill()
    run("restore", "--from", place, "--table", "plain", "--as", "held", cluster=cluster)
    each(Node.kill, cluster.nodes[2:4])
    launch(late)
    first.sees("n1", "n2", "n5")
    until(lambda: "RF-REPLICAS-REBUILDING" in {first.get(key, table="held").json().get("code") for key in ITEMS}, "the node has the table")

    def status_of(key):
        """On a busy machine a read can outlast the short timeout of this cluster."""
        return until(lambda: (status := late.get(key, table="held").status_code) != 504 and status, f"{key} is answered in time")
    assert set(map(status_of, ITEMS)) == {200, 503}
    assert late.request("GET", "/api/v1/tables/held/items?consistency=eventual&limit=1000").status_code == 503
    assert "n5 has missed a restore" in first.request("GET", "/admin/v1/health").text
    late.kill()
    each(Node.start, cluster.nodes[2:4])
    cluster.lose_disk(late)
    wait_filled(cluster)
    check_all_replicas(late, "held", ITEMS)


def test_regions(tmp_path):
    """The majority is that of all regions. The only copy in a region is filled from the other one, and lists what it has alone."""
    with Cluster(2, SHORT_DEATH, regions=2) as cluster:
        first, far = cluster.nodes[0], cluster.nodes[3]
        make_table(first, "spread", "replication: {regions: {eu: 2, us: 1}, quorum: global}\n")
        write(first, "spread", ITEMS)
        run("create", "--to", tmp_path, "--table", "spread", cluster=cluster)
        with without(cluster, far):
            assert backup("restore", "--from", tmp_path, "--table", "spread", "--as", "copy", cluster=cluster)["unfilled"] == [far.name]
            assert sorted(keys(cluster, cluster.nodes[2], "--eventual", "--table", "copy")) == sorted(ITEMS)
        until(lambda: far.request("GET", "/admin/v1/tables/copy").ok, "the node has the table")
        wait_filled(cluster)
        each(Node.kill, cluster.nodes[:2])
        assert sorted(keys(cluster, far, "--eventual", "--table", "copy")) == sorted(ITEMS)
