"""`ringfort backup`: what a backup has, increments, and restores beside the tables in use."""
import json
import pathlib
import random
import subprocess
import tarfile
import time

import pytest
from harness.backups import COUNTERS, SIBLINGS, backup, command, listed, make_table, objects, refusal, run, size_of, stored_rows, write
from harness.cluster import Cluster, until
from harness.hooks import World
from harness.tables import apply


@pytest.fixture(scope="module")
def site():
    """More nodes than copies."""
    with Cluster(4) as one:
        yield one


@pytest.fixture
def node(site):
    """A node of the cluster, which has no tables of other tests."""
    first = site.nodes[0]
    for table in first.request("GET", "/admin/v1/tables").json()["tables"]:
        assert first.request("DELETE", f"/admin/v1/tables/{table['name']}").status_code == 200
    return first


def some_items(n, size=100, seed=1):
    source = random.Random(seed)
    return {f"key-{i}": source.randbytes(size) for i in range(n)}


def definition(node, table):
    return node.request("GET", f"/admin/v1/tables/{table}").json()["definition"]


@pytest.mark.scenario
def test_rows_come_back_as_they_were(site, node, tmp_path):
    """With versions, expiries and siblings, although they are older than tombstone_grace by then. Deleted and expired items stay away."""
    make_table(node, "plain", "# a comment\n")
    make_table(node, "carts", SIBLINGS)
    make_table(node, "counts", COUNTERS)
    write(node, "plain", {**some_items(500), "empty": b"", "large": bytes(range(256)) * 5000})
    write(node, "plain", {"later": b"v"}, ttl=3600)
    write(node, "plain", {"old": b"v"}, timestamp=int(time.time() - 4 * 86400) * 1000)
    write(node, "plain", {"key-7": None})
    assert node.request("PUT", "/api/v1/tables/plain/items/%ff%00", data=b"binary key").status_code == 201
    for value in (b"1", b"2"):
        write(node, "carts", {"ann": value})
        write(node, "counts", {"visits": value})
    before = {table: (stored_rows(node, table), listed(node, table)) for table in ("plain", "carts", "counts")}
    made = backup("create", "--to", tmp_path, cluster=site)
    assert (made["tables"], made["items"]) == (3, 506)
    assert backup("verify", "--from", tmp_path)["backups"][0]["intact"]
    (tmp_path / "short.yaml").write_text("version: 1\ntable: any\ntombstone_grace: 2m\ncompression: zstd\n")
    run("restore", "--from", tmp_path, "--table", "plain", "--as", "copy", "--definition", tmp_path / "short.yaml", cluster=site)
    assert stored_rows(node, "copy") == before["plain"][0] and "compression: zstd" in definition(node, "copy")
    for table in (*before, "copy"):
        assert node.request("DELETE", f"/admin/v1/tables/{table}").status_code == 200
    run("restore", "--from", tmp_path, cluster=site)
    for table, (rows, items) in before.items():
        assert stored_rows(site.nodes[1], table) == rows and listed(site.nodes[2], table) == items
    assert "# a comment" in definition(node, "plain") and len(before["carts"][1]["ann"]["siblings"]) == 2
    write(node, "counts", {"visits": b"4"})
    assert node.value("visits", table="counts", consistency="strong") == b"7"


@pytest.mark.slow
def test_expired_items_stay_away(site, node, tmp_path):
    make_table(node, "sessions")
    write(node, "sessions", {"stays": b"v"})
    write(node, "sessions", {"brief": b"v"}, ttl=3)
    saved = backup("create", "--to", tmp_path, cluster=site)["items"]
    until(lambda: node.value("brief", table="sessions", consistency="strong") is None, "it expires")
    report = backup("restore", "--from", tmp_path, "--table", "sessions", "--as", "again", cluster=site)
    assert list(listed(node, "again")) == ["stays"] and report["expired"] == saved - 1


@pytest.mark.scenario
def test_a_later_backup_stores_the_difference(site, node, tmp_path):
    """Each one restores its own state, also when a change has a version from before the last backup."""
    make_table(node, "t")
    items = some_items(6000, 500)
    write(node, "t", items)
    first, before = backup("create", "--to", tmp_path, cluster=site), stored_rows(node, "t")
    full = size_of(tmp_path)
    assert 6000 * 500 < full < 1.1 * first["bytes"]  # one copy
    write(node, "t", {**some_items(40, 500, seed=2), **{f"key-{i}": None for i in range(100, 110)}})
    write(node, "t", {f"late-{i}": b"v" for i in range(10)}, timestamp=int(time.time() - 86400) * 1000)
    second = backup("create", "--to", tmp_path, cluster=site)
    assert second["uploaded_bytes"] < size_of(tmp_path) - full < 0.02 * full
    n_objects = len(objects(tmp_path))
    backup("create", "--to", tmp_path, cluster=site)
    assert len(objects(tmp_path)) == n_objects + 1  # the catalog
    run("restore", "--from", tmp_path, "--table", "t", "--as", "newest", cluster=site)
    run("restore", "--from", tmp_path, "--table", "t", "--as", "oldest", "--name", first["name"], cluster=site)
    assert stored_rows(node, "newest") == stored_rows(node, "t") != before == stored_rows(node, "oldest")


@pytest.mark.slow
def test_prune_keeps_what_later_backups_need(site, node, tmp_path):
    make_table(node, "t")
    make_table(node, "gone")
    write(node, "t", some_items(200))
    write(node, "gone", some_items(1000))
    first = backup("create", "--to", tmp_path, cluster=site)["name"]
    assert node.request("DELETE", "/admin/v1/tables/gone").status_code == 200
    write(node, "t", some_items(5, seed=2))
    second = backup("create", "--to", tmp_path, cluster=site)["name"]
    (tmp_path / "data/notes.txt").write_text("not of a backup")
    size = size_of(tmp_path)
    assert backup("prune", "--from", tmp_path, "--keep", "14d")["removed"] == []
    assert backup("prune", "--from", tmp_path, "--keep=0s", "--dry-run")["removed"] == [first] and size_of(tmp_path) == size
    assert "a time with a unit" in refusal("prune", "--from", tmp_path, "--keep", "14", code=64)
    pruned = backup("prune", "--from", tmp_path, "--keep", "0s")
    assert (pruned["removed"], pruned["kept"]) == ([first], [second]) and pruned["freed_bytes"] > 100_000
    assert size_of(tmp_path) < size - pruned["freed_bytes"] and (tmp_path / "data/notes.txt").exists()
    run("restore", "--from", tmp_path, "--table", "t", "--as", "again", cluster=site)
    assert stored_rows(node, "again") == stored_rows(node, "t")


@pytest.mark.slow
def test_a_dropped_table_comes_from_the_last_backup_that_has_it(site, node, tmp_path):
    """--at takes the times that `backup ls` prints."""
    make_table(node, "t")
    write(node, "t", {"k": b"first"})
    first = backup("create", "--to", tmp_path, cluster=site)
    second_began = int(time.time()) + 1
    until(lambda: time.time() > second_began + 0.1, "the next second")
    write(node, "t", {"k": b"second"})
    backup("create", "--to", tmp_path, cluster=site)
    assert node.request("DELETE", "/admin/v1/tables/t").status_code == 200
    backup("create", "--to", tmp_path, cluster=site)
    assert [one["table_names"] for one in backup("ls", "--from", tmp_path)["backups"]] == [["t"], ["t"], []]
    assert first["ended"] in run("ls", "--from", tmp_path).stdout
    run("restore", "--from", tmp_path, "--table", "t", cluster=site)
    assert node.value("k", table="t") == b"second"
    assert "--replace" in refusal("restore", "--from", tmp_path, "--table", "t", "--at", first["ended"], cluster=site)
    run("restore", "--from", tmp_path, "--table", "t", "--at", first["ended"], "--replace", cluster=site)
    assert node.value("k", table="t") == b"first"
    said = refusal("restore", "--from", tmp_path, "--table", "t", "--at", "2020-01-01T00:00:00Z", cluster=site)
    assert "no backup with a table 't' that had ended by 2020" in said


@pytest.mark.slow
def test_shares(site, node, tmp_path):
    """The last share to end finishes the backup, and opens the table. Until then nobody can use or redefine it."""
    make_table(node, "t", "durability: none\n")
    write(node, "t", some_items(300))
    states = [backup("create", "--to", tmp_path, "--name", "n", "--share", f"{share}/3", cluster=site)["state"] for share in (2, 3)]
    assert states == ["unfinished"] * 2 and "no backup" in refusal("restore", "--from", tmp_path, cluster=site)
    assert backup("prune", "--from", tmp_path, "--keep", "0s")["objects"] == 0
    objects(tmp_path)[0].unlink()  # the last share reads its rows again
    assert backup("create", "--to", tmp_path, "--name", "n", "--share", "1/3", cluster=site)["items"] == 300
    restore = ("restore", "--from", tmp_path, "--table", "t", "--as", "copy")
    assert backup(*restore, "--share", "2/2", cluster=site)["state"] == "unfinished"
    for answer in (node.get("key-1", table="copy"), node.put("k", "v", table="copy"), node.request("GET", "/api/v1/tables/copy/items")):
        assert (answer.status_code, answer.json()["code"]) == (503, "RF-TABLE-RESTORING")
    assert {table["name"]: table["durability"] for table in node.status()["tables"]} == {"t": "none", "copy": "group"}
    assert "another --definition or --copies" in refusal(*restore, "--copies", "2", cluster=site)
    assert "drop the old ones first" in refusal(*restore, "--share", "1/2", "--replace", cluster=site, code=64)
    refused = apply(node, "version: 1\ntable: copy\n", "copy")
    assert refused.status_code == 409 and "lacks items" in refused.text
    assert "being restored from the backup n" in site.ask(node, "table", "ls")
    assert "copy is being restored" in run("create", "--to", tmp_path, cluster=site).stderr
    last = backup(*restore, "--share", "1/2", cluster=site)
    assert (last["state"], last["backup"]["name"]) == ("finished", "n") and stored_rows(node, "copy") == stored_rows(node, "t")


def test_rows_with_old_versions_go_only_into_a_restore(site, node):
    """Anywhere else they could undo deletes, or be hidden by them."""
    make_table(node, "t", "max_ttl: 1h\n")
    write(node, "t", {"k": b"v"})
    row, = stored_rows(node, "t")
    closed = "version: 1\ntable: %s\nmax_ttl: 1m\nrestoring: {backup: b, source: s, id: a1, units: 2, done: [%d]}\n"
    assert node.request("POST", "/admin/v1/tables/t/rows?restore=a1", data=row).status_code == 409
    assert "in use" in apply(node, closed % ("t", 0), "t").text and "was dropped" in apply(node, closed % ("new", 1), "new").text
    assert [apply(node, closed % ("new", done), "new").status_code for done in (0, 1, 0)] == [200, 200, 409]
    assert node.request("POST", "/admin/v1/tables/new/rows?restore=b2", data=row).status_code == 409
    assert "max_ttl" in node.request("POST", "/admin/v1/tables/new/rows?restore=a1", data=row).text
    assert node.request("POST", "/admin/v1/tables/new/rows?restore=a1", data=row[:-1]).status_code == 422


def test_a_definition_must_fit_the_rows(site, node, tmp_path):
    make_table(node, "t", SIBLINGS + "max_ttl: 1h\n")
    backup("create", "--to", tmp_path, cluster=site)
    for text, problem in (("max_ttl: 1h\n", "must stay {plugin: conflict-siblings}"), (SIBLINGS + "max_ttl: 1m\n", "max_ttl can only grow"),
                          (SIBLINGS + "colour: red\n", "t.yaml:4")):
        (tmp_path / "t.yaml").write_text("version: 1\ntable: t\n" + text)
        assert problem in refusal("restore", "--from", tmp_path, "--table", "t", "--replace", "--definition", tmp_path / "t.yaml", cluster=site)
    assert "needs that many nodes" in refusal("restore", "--from", tmp_path, "--copies", "5", cluster=site)
    assert "max_ttl: 1h" in definition(node, "t")


@pytest.mark.slow
def test_roles_and_tokens(site, node, tmp_path):
    """The right `backup` is enough for create, and for nothing else. No restore brings revoked tokens back."""
    make_table(node, "t")
    assert "reads everything" in site.ask(node, "role", "set", "saver", "t", "--allow", "backup", code=1)
    tokens = {}
    for role, allow in (("saver", "backup"), ("shop", "read,write")):
        site.ask(node, "role", "set", role, "*", "--allow", allow)
        tokens[role] = node.request("POST", "/admin/v1/tokens", json={"id": role, "role": role}).json()["token"]
        (tmp_path / role).write_text(tokens[role])
        (tmp_path / role).chmod(0o600)

    def status(role):
        return node.request("GET", "/api/v1/tables/t/items/k", headers={"Authorization": f"Bearer {tokens[role]}"}).status_code
    repository = tmp_path / "repository"
    assert "may not back up" in refusal("create", "--to", repository, "--token-file", tmp_path / "shop", cluster=site)
    run("create", "--to", repository, "--token-file", tmp_path / "saver", cluster=site)
    assert "may not administer" in refusal("restore", "--from", repository, "--token-file", tmp_path / "saver", cluster=site)
    assert status("saver") == 403
    for role in tokens:
        site.ask(node, "token", "revoke", role)
    site.ask(node, "role", "rm", "shop")
    site.ask(node, "role", "set", "saver", "*", "--allow", "read,write,delete")
    run("restore", "--from", repository, "--table", "t", "--as", "copy", cluster=site)
    assert status("shop") == 401
    done = run("restore", "--from", repository, "-o", "json", cluster=site)
    assert "shop" not in json.loads(done.stdout)["tokens"] and status("shop") == 401
    assert "the token saver is not restored" in done.stderr and status("saver") == 401


@pytest.mark.slow
def test_a_new_cluster_does_not_hide_the_lost_one(site, node, tmp_path):
    """Its timer has made a backup without items before anybody restored it. A token that only a file can have stops nothing."""
    with Cluster(1, start=False) as lost:
        tokens = lost.dir / "tokens.yaml"
        tokens.write_text(tokens.read_text() + f"  - {{id: ann@example.com, role: monitor, sha256: {'ab' * 32}}}\n")
        lost.start_all()
        write(lost.nodes[0], "default", some_items(10))
        run("create", "--to", tmp_path, "--name", "lost", cluster=lost)
        cluster_id = node.status()["cluster_id"]
        for expected in (f"cluster_id={cluster_id}", "partitions=32"):
            assert lost.nodes[0].request("GET", f"/admin/v1/tables/default/rows?{expected}").status_code == 409
    make_table(node, "default")
    run("create", "--to", tmp_path, "--name", "empty", cluster=site)
    assert backup("prune", "--from", tmp_path, "--keep", "0s")["kept"] == ["lost", "empty"]
    for words in ((), ("--table", "default", "--replace")):
        assert "another cluster is lost, with 10" in refusal("restore", "--from", tmp_path, *words, cluster=site)
    assert "ann@example.com is not restored" in run("restore", "--from", tmp_path, "--name", "lost", cluster=site).stderr
    assert len(listed(node, "default")) == 10


def test_hooks_are_left_out(tmp_path):
    """They would send every row to their targets again."""
    world = World()
    with world.cluster as cluster:
        world.start()
        world.put("old", "v")
        run("create", "--to", tmp_path, cluster=cluster)
        said = run("restore", "--from", tmp_path, "--table", "tracked", "--as", "copy", cluster=cluster).stderr
        assert "without its hooks" in said and "hook-changelog" in said and "hook" not in definition(world.node, "copy")


@pytest.mark.large
def test_a_table_of_many_units(tmp_path):
    """Units are cut as a partition grows, begin afresh after many changes, and stay right when it shrinks. A restore that is killed
    goes on behind the units that it has done."""
    with Cluster(1, {"storage.partitions": 1}) as one:
        node = one.nodes[0]

        def check(n_items):
            assert backup("create", "--to", tmp_path, "--bandwidth", "0", cluster=one)["items"] == n_items
            run("restore", "--from", tmp_path, "--table", "default", "--as", "copy", "--replace", "--bandwidth", "0", cluster=one)
            assert stored_rows(node, "copy") == stored_rows(node, "default")
            one.ask(node, "table", "drop", "copy")
        for n_keys in (1000, 600_000):
            one.ask(node, "bench", "--fill", "--keys", str(n_keys), "--value-bytes", "8", "--batch", "100", "--connections", "4")
            check(n_keys)
        check(600_000)
        size = size_of(tmp_path)
        write(node, "default", {f"bench{i:011}": b"changed" for i in range(0, 600_000, 100)})
        check(600_000)
        assert size_of(tmp_path) - size < 0.02 * backup("ls", "--from", tmp_path)["backups"][-1]["stored_bytes"]
        restore = command("restore", "--from", tmp_path, "--table", "default", "--as", "copy", "--bandwidth", "4MiB/s", cluster=one)
        with subprocess.Popen(restore) as process:
            until(lambda: "done: [1]" in node.request("GET", "/admin/v1/tables/copy").text, "a unit is done", 300)
            process.kill()
        writes = node.metric("ringfort_coordinated_requests_total")
        subprocess.run(restore, check=True)
        assert node.metric("ringfort_coordinated_requests_total") - writes < 400_000 and stored_rows(node, "copy") == stored_rows(node, "default")


def test_a_unit_begins_afresh(site, node, tmp_path):
    """When most of its rows are outdated, so that a prune can free them."""
    make_table(node, "t")
    for seed in range(5):
        write(node, "t", some_items(300, 1000, seed))
        last = backup("create", "--to", tmp_path, cluster=site)
    run("prune", "--from", tmp_path, "--keep", "0s")
    assert size_of(tmp_path) < 2.5 * last["bytes"] and backup("verify", "--from", tmp_path)["problems"] == []


@pytest.fixture
def new_site():
    """A cluster that has revoked no token, since no restore would bring that one back."""
    with Cluster(4) as one:
        yield one


@pytest.mark.scenario
@pytest.mark.parametrize("kind", ["plain", "encrypted"])
@pytest.mark.parametrize("kept", [*(pytest.param(one, marks=pytest.mark.slow) for one in ("1", "f701b920", "2", "8fd73e1c")), "c3cc3f2f"])
def test_a_kept_repository(new_site, tmp_path, kept, kind):
    """tests/stored/README.md says what it has."""
    site, node = new_site, new_site.nodes[0]
    with tarfile.open(pathlib.Path(__file__).parents[2] / f"stored/backups/{kept}.tar.gz") as archive:
        archive.extractall(tmp_path)
    place = ("--from", tmp_path / kind, *(("--encryption-key", tmp_path / "key") if kind == "encrypted" else ()))
    expected = json.loads((tmp_path / "expected.json").read_text())
    assert [one["name"] for one in backup("ls", *place)["unfinished"]] == ["third"]
    assert [one["name"] for one in backup("verify", *place)["backups"]] == list(expected)
    for name, tables in expected.items():
        assert "stored-app" in backup("restore", *place, "--name", name, "--replace", cluster=site)["inactive_tokens"]
        assert {table: listed(node, table) for table in tables} == tables
    site.ask(node, "token", "activate", "stored-app")
    site.ask(node, "token", "revoke", "stored-app")
    assert backup("prune", *place, "--keep", "0s")["removed"] == ["first"] and backup("verify", *place)["problems"] == []
