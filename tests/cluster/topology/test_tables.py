"""Tables that are made, changed and dropped while the cluster runs (docs/topology.md)."""
import concurrent.futures
import re
import shutil
import threading

import pytest
from harness.cluster import BIN, until
from harness.settings import SHORT_DEATH
from harness.tables import CARTS, apply

LIB = BIN.parent / "lib/ringfort"


def drop(node, name="carts"):
    return node.request("DELETE", f"/admin/v1/tables/{name}")


def read(node, key):
    return node.get(key, table="carts", consistency="strong")


def write(node, key):
    answer = node.put(key, "value", table="carts")
    assert answer.ok, answer.text


def code(answer):
    return answer.json().get("code", "RF-OK")


@pytest.mark.smoke
def test_tables_of_one_node_are_there_on_all(cluster):
    """A table that one node was asked for is there on all others when the answer comes, under load. Dropped and made
    again it is empty."""
    first, second, third = cluster.nodes
    stop = threading.Event()

    def load():
        failed = n = 0
        while not stop.is_set():
            n += 1
            failed += not second.put(f"load{n % 50}", str(n)).ok
        return n, failed

    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(load)
        try:
            for turn in range(3):
                assert apply(first).status_code == 200
                assert code(read(third, "missing")) == "RF-ITEM-NOT-FOUND"
                write(second, f"key{turn}")
                assert code(read(third, f"key{turn}")) == "RF-OK"
                assert drop(third).status_code == 200
                assert code(read(first, f"key{turn}")) == "RF-TABLE-NOT-FOUND"
            assert apply(second).status_code == 200
            for turn in range(3):
                assert code(read(first, f"key{turn}")) == "RF-ITEM-NOT-FOUND"
        finally:
            stop.set()
        n, failed = running.result()
    assert n > 0 and failed == 0


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_sleepers_get_the_tables(cluster):
    """A node that was down while tables changed has the changes when it is back, also after one more restart."""
    first, second, third = cluster.nodes
    assert apply(first).status_code == 200
    write(first, "old")
    third.stop()
    assert drop(second).status_code == 200
    assert apply(second, CARTS + "ttl: 1h\n").status_code == 200
    write(second, "new")
    for _ in range(2):
        third.start()
        until(lambda: code(read(third, "new")) == "RF-OK", "the table is there")
        assert code(read(third, "old")) == "RF-ITEM-NOT-FOUND"
        assert third.request("GET", "/admin/v1/tables/carts").json()["definition"].endswith("ttl: 1h\n")
        third.stop()


def test_a_node_without_the_strategy(cluster):
    """A node that lacks the table's compaction plugin serves the table, and compacts it by the default strategy. Its table file does
    not count, and the status shows both."""
    first, third = cluster.nodes[0], cluster.nodes[2]
    third.stop()
    plugins = cluster.dir / "few-plugins"
    shutil.copytree(LIB / "plugins", plugins, ignore=shutil.ignore_patterns("compaction-leveled*"))
    plugins.chmod(0o755)
    config = third.dir / "ringfort.yaml"
    config.write_text(re.sub(r"(?m)^plugins:.*$", f'plugins: {{dir: "{plugins}"}}', config.read_text()))
    (cluster.dir / "tables.d/carts.yaml").write_text(CARTS)
    third.start()
    until(lambda: third.request("GET", "/health/ready").status_code == 200, "n3 is ready")
    leveled = CARTS + "compaction: {plugin: compaction-leveled}\n"
    assert apply(third, leveled).status_code == 422
    assert apply(first, leveled).status_code == 200
    write(third, "key")
    assert read(third, "key").status_code == 200
    third.stop()
    third.start()
    until(lambda: third.request("GET", "/health/ready").status_code == 200, "n3 is ready again")
    carts = {table["name"]: table for table in third.status()["tables"]}["carts"]
    assert carts["file_ignored"] and "compaction-stl compacts the table" in carts["problem"]


def shape(n, w, r):
    return CARTS.replace("n: 3, write_quorum: 2, read_quorum: 2", f"n: {n}, write_quorum: {w}, read_quorum: {r}")


def test_what_cannot_change(shared):
    """Changes that are not possible are refused with a reason, and change nothing."""
    node = shared.nodes[0]
    assert apply(node).status_code == 200
    for text, status, word in (
        (shape(5, 3, 3), 409, "3 nodes"),
        (CARTS + "conflict: {plugin: conflict-siblings}\n", 409, "another name"),
        (CARTS + "max_ttl: 1h\n", 409, "max_ttl"),  # items that were written before live longer (D2)
        (CARTS + "conflict: {plugin: no-such-plugin}\n", 422, "no-such-plugin"),
        (CARTS + "hooks: [{plugin: hook-changelog}]\n", 422, "allow_io"),
        (CARTS + "colour: red\n", 422, "colour"),
        (CARTS.replace("carts", "other"), 422, "other"),
    ):
        answer = apply(node, text)
        assert answer.status_code == status and word in answer.json()["detail"], answer.text
    assert node.request("GET", "/admin/v1/tables/carts").json()["definition"] == CARTS
    assert drop(node).status_code == 200
    assert drop(node).status_code == 404


def idle(cluster):
    until(lambda: all(node.request("GET", "/admin/v1/plan").json()["state"] == "idle" for node in cluster.nodes), "no data moves")


@pytest.mark.slow
def test_copies_and_quorums_change(cluster):
    """The number of copies, the quorums and the placement change while clients write. Afterwards the new quorums hold for what was
    written before (M10): a node can be missing."""
    first, second, third = cluster.nodes
    assert apply(first, shape(1, 1, 1)).status_code == 200
    stop, written = threading.Event(), []

    def load():
        while not stop.is_set():
            write(second, f"key{len(written)}")
            written.append(f"key{len(written)}")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(load)
        try:
            for text in (shape(3, 3, 1), shape(3, 2, 2), shape(2, 2, 1), shape(3, 2, 2) + "placement: {plugin: placement-simple}\n"):
                until(lambda n=len(written): len(written) > n + 20, "clients write")
                answer = apply(first, text)
                assert answer.status_code == 202 and answer.json()["state"] == "moving", answer.text
                idle(cluster)
                assert third.request("GET", "/admin/v1/tables/carts").json()["definition"] == text
        finally:
            stop.set()
        running.result()
    third.kill()
    assert len(written) > 80 and all(code(read(first, key)) == "RF-OK" for key in written)


@pytest.mark.slow
def test_a_table_of_files_changes(cluster):
    """A table that all nodes have as a file gets another number of copies, too, and keeps it over restarts. A change can be
    cancelled, and a table can be dropped while others move."""
    first, third = cluster.nodes[0], cluster.nodes[2]
    text = (cluster.dir / "tables.d/default.yaml").read_text()
    assert first.put("key", "value").ok and "n: 3" in text
    path = cluster.dir / "new.yaml"
    path.write_text(text.replace("n: 3", "n: 2").replace("read_quorum: 2", "read_quorum: 1"))
    assert "rows are copied" in cluster.ask(first, "table", "apply", str(path))
    third.stop()
    third.start()
    until(lambda: third.request("GET", "/health/ready").status_code == 200, "n3 is ready")
    assert third.value("key", consistency="strong") == b"value"
    assert third.request("GET", "/api/v1/ring", params={"table": "default"}).json()["n"] == 2
    assert "ignored" in cluster.cli("config", "check", str(third.dir / "ringfort.yaml")).stderr
    third.kill()
    assert apply(first).status_code in (200, 202)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        changing = pool.submit(cluster.ask, first, "table", "apply", str(cluster.dir / "tables.d/default.yaml"), code=1)
        until(lambda: first.request("GET", "/admin/v1/plan").json()["state"] == "moving", "the table changes")
        assert drop(first).status_code in (200, 202)
        assert first.request("DELETE", "/admin/v1/plan").json()["state"] == "idle"
        assert "was cancelled" in changing.result()
    assert first.request("GET", "/api/v1/ring", params={"table": "default"}).json()["n"] == 2
    third.start()


def test_commands(shared, tmp_path):
    """The same on the command line."""
    first, last = shared.nodes[0], shared.nodes[2]
    path = tmp_path / "books.yaml"
    path.write_text(CARTS.replace("carts", "books"))
    assert "defined on all nodes" in shared.ask(first, "table", "apply", str(path))
    assert "same definition" in shared.ask(last, "table", "diff", str(path))
    path.write_text(path.read_text() + "ttl: 1h\n")
    assert "  ttl: none -> 1h\n" in shared.ask(last, "table", "diff", str(path))
    assert "books" in shared.ask(last, "table", "ls")
    assert "table: books" in shared.ask(last, "table", "show", "books")
    assert "table: default" in shared.ask(last, "table", "show", "default")  # from a table file
    assert "dropped on all nodes" in shared.ask(last, "table", "drop", "books")
    assert "books" not in shared.ask(first, "table", "ls")
