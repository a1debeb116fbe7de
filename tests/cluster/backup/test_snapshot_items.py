"""`ringfort storage dump --items` prints snapshots as `export` prints a table, and `import` reads that."""
import json
import shutil

import pytest
from harness.backups import COUNTERS, SIBLINGS, listed, make_table, write
from harness.cluster import BIN, Cluster, until, user_files
from harness.data_files import stored
from harness.settings import SHORT_TIMEOUT
from harness.snapshots import cli, run, take

TWO_COPIES = "replication: {n: 2, write_quorum: 2, read_quorum: 1}\n"


@pytest.fixture(scope="module")
def site():
    with Cluster() as one:
        yield one


def snapshots(site, table):
    for node in site.nodes:
        take(node, table, table)
    return [node.dir / "data/snapshots" / table for node in site.nodes]


def flush(site):
    for node in site.nodes:
        assert node.request("POST", "/admin/v1/flush").ok


def items_of(text):
    """{key: item} of lines of JSON, without versions."""
    items = [json.loads(line, object_hook=lambda one: {name: one[name] for name in one.keys() - {"version"}}) for line in text.splitlines()]
    by_key = {item.get("key", item.get("key_b64")): item for item in items}
    assert len(by_key) == len(items)
    return by_key


def contents(node, table):
    """{key: its values, each with whether it expires}"""
    return {key: sorted((one["value"], "expires_at" in one) for one in item.get("siblings", [item])) for key, item in listed(node, table).items()}


@pytest.mark.slow
@pytest.mark.parametrize("table, conflict", [("plain", ""), ("carts", SIBLINGS), ("counts", COUNTERS)])
def test_the_items_are_those_of_an_export(site, tmp_path, table, conflict):
    """Each key has rows in several files and on two of three nodes. One node's snapshot has a part of the keys, and says so."""
    node = site.nodes[0]
    make_table(node, table, TWO_COPIES + conflict)
    write(node, table, {f"key-{i}": b"1" for i in range(60)})
    flush(site)
    write(site.nodes[1], table, {f"key-{i}": b"2" for i in range(30)})
    write(node, table, {"later": b"3"}, ttl=3600)
    write(node, table, {"brief": b"4"}, ttl=1)
    assert node.request("PUT", f"/api/v1/tables/{table}/items/%ff%00", data=b"5").status_code == 201
    context = node.get("key-50", table=table, consistency="strong").json().get("context")
    assert node.delete("key-50", table=table, context=context).ok
    folders = snapshots(site, table)
    until(lambda: node.value("brief", table=table, consistency="strong") is None, "it expires")
    done = run("storage", "dump", "--items", *folders)
    items = items_of(done.stdout)
    assert items == items_of(cli(site, node, "export", "--table", table).stdout) and len(items) == 61 and done.stderr == ""
    assert ("siblings" in items["key-0"]) == (table == "carts")
    (tmp_path / "items").write_text(done.stdout)
    make_table(node, f"{table}-copy", conflict)
    cli(site, node, "import", "--table", f"{table}-copy", tmp_path / "items")
    assert contents(node, f"{table}-copy") == contents(node, table)
    assert run("storage", "dump", "--items", *folders[1:]).stderr == ""  # each write is on two nodes
    part = run("storage", "dump", "--items", folders[0])
    assert "1 of 3 nodes" in part.stderr and "a part of the keys" in part.stderr and items_of(part.stdout).items() < items.items()


@pytest.mark.slow
@pytest.mark.settings(SHORT_TIMEOUT)
def test_former_owner_brings_no_deleted_item_back():
    """n1 has not cleaned up the ranges that it gave to n4, and the owners have purged the deletes of half the keys."""
    with Cluster() as cluster:
        n1 = cluster.nodes[0]
        make_table(n1, "carts", "tombstone_grace: 8s\n")
        write(n1, "carts", {f"key-{i}": b"1" for i in range(80)}, w=3)
        flush(cluster)
        n1.configure({"storage.compaction": "off"})
        cluster.restart()
        cluster.add()
        cluster.nodes[3].configure({"storage.compaction": "on"})
        cluster.restart()  # at its start, a node adapts to the shortest tombstone_grace how often it saves its marks
        for i in range(40):
            assert n1.delete(f"key-{i}", table="carts", w=3).ok
        kept = {f"key-{i}" for i in range(40, 80)}

        def is_purged(node):
            for path in ("flush", "compactions"):
                assert node.request("POST", f"/admin/v1/{path}?wait=true").ok
            return stored(node).keys() <= kept
        for node in cluster.nodes[1:]:
            until(lambda node=node: is_purged(node), f"{node.name} has purged the deletes", seconds=120)
        folders = snapshots(cluster, "carts")
        done = run("storage", "dump", "--items", *folders)
        assert items_of(done.stdout).keys() == kept and done.stderr == ""
        # With only one of three owners, its lack of a key proves nothing.
        assert items_of(run("storage", "dump", "--items", *folders[:2]).stdout).keys() > kept


def test_mistakes_and_damage(site, tmp_path):
    """None of them gives an output that looks complete."""
    node, plugins = site.nodes[0], BIN.parent / "lib/ringfort/plugins"
    make_table(node, "visits", COUNTERS)
    write(node, "visits", {f"key-{i}": b"1" for i in range(20)}, w=3)
    folder = shutil.copytree(snapshots(site, "visits")[0], tmp_path / "visits")

    def refusal(*words, code=1):
        return run("storage", "dump", *words, code=code).stderr
    assert "needs --items" in refusal(folder, code=64) and "one file" in refusal(folder / "snapshot", folder / "snapshot", code=64)
    assert "directories of snapshots" in refusal("--items", tmp_path, code=2)
    assert "same table" in refusal("--items", folder, snapshots(site, "default")[0])
    assert "is conflict-crdt" in refusal("--items", folder, "--plugin", plugins / "conflict-lww.so")
    (tmp_path / "visits.yaml").write_text("version: 1\ntable: visits\nconflict: {plugin: absent}\n")
    assert "--plugin" in refusal("--items", folder, "--definition", tmp_path / "visits.yaml")
    assert len(items_of(run("storage", "dump", "--items", folder, "--plugin", plugins / "conflict-crdt.so").stdout)) == 20
    file = user_files(folder)[0]
    data = bytearray(file.read_bytes())
    data[20] ^= 1
    file.unlink()
    assert f"{file}: not found" in refusal("--items", folder)
    file.write_bytes(data)
    assert f"{file}: " in refusal("--items", folder)
