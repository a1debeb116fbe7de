"""A change that some member cannot serve is refused, and one that leaves clients or hooks with a wrong picture tells them."""
import json
import os
import shutil

import pytest
from harness.backups import run, write
from harness.cluster import Cluster, Node, until
from harness.engines import wait_problem
from harness.hooks import LIB
from harness.mishaps import launch, readiness, wait_ready, wipe
from harness.tables import apply

HOOK = "hooks: [{plugin: hook-changelog}]"
GROUPS = 'key_groups: {delimiter: "/"}'


def definition(lines="", table="t"):
    return f"version: 1\ntable: {table}\n{lines}\n"


@pytest.fixture(scope="module")
def alone():
    with Cluster(1, {"plugins.allow_io": "true", "storage.partitions": 2}) as cluster:
        yield cluster


def command(cluster, verb, text, code=0):
    file = cluster.dir / "table.yaml"
    file.write_text(text)
    return cluster.ask(cluster.nodes[0], "table", verb, file, code=code)


@pytest.mark.scenario
def test_all_members_are_asked():
    """n1 may run hooks, and n4 lacks plugins. Members that are down are not waited for, and health names them later."""
    with Cluster(4, start=False) as cluster:
        first, *others = cluster.nodes
        first.configure({"plugins.allow_io": "true"})
        fewer = shutil.copytree(LIB / "plugins", cluster.dir / "fewer", ignore=shutil.ignore_patterns("*lmdb*", "*leveled*", "*siblings*", "*simple*"))
        others[2].configure({"plugins.dir": f'"{fewer}"'})
        cluster.start_all()
        answer = apply(first, definition(HOOK), "t")
        assert answer.status_code == 409 and all(word in answer.text for word in ("n2", "n3", "n4", "allow_io")), answer.text
        for kind, name in {"storage": "lmdb", "compaction": "leveled", "conflict": "siblings", "placement": "simple"}.items():
            detail = apply(first, definition(f"{kind}: {{plugin: {kind}-{name}}}\nreplication: {{n: 2}}"), "t").json()["detail"]
            assert detail.startswith("n4 cannot serve the table") and name in detail
        assert first.request("GET", "/admin/v1/tables/t").status_code == 404
        answer = first.request("POST", "/admin/v1/tables/t/check", data=definition("conflict: {plugin: conflict-siblings}"))
        assert answer.ok and "n4 cannot serve" in answer.json()["notice"], "the other two copies make a quorum"
        for node in others[:2]:
            node.stop()
            node.configure({"plugins.allow_io": "true"})
            node.start()
        others[2].stop()
        first.sees("n1", "n2", "n3")
        assert apply(first, definition(HOOK), "t").ok
        others[2].start()
        wait_problem(first, "plugin_problem", nodes=["n4"])
        assert "allow_io is off" in json.dumps(others[2].status())
        assert apply(first, definition(HOOK + "\nttl: 1d"), "t").ok, "a change that has nothing to do with the hook"


def test_a_table_on_one_node(alone):
    text = definition(GROUPS, "carts")
    assert "one replica" in command(alone, "apply", text) and alone.nodes[0].put("a/b", "v", table="carts").ok
    assert "unchanged" in command(alone, "apply", text) and "same definition" in command(alone, "diff", text)
    assert "writes fail until more nodes join" in command(alone, "apply", definition("replication: {n: 3}", "three"))
    alone.ask(alone.nodes[0], "table", "drop", "three")


@pytest.mark.slow
def test_a_new_table_is_served_by_every_thread_at_once():
    """The node's threads take turns on one processor, so that one of them may not have run when the answer leaves."""
    with Cluster(1, {"node.threads": 4, "storage.partitions": 4}) as cluster:
        node = cluster.nodes[0]
        for thread in os.listdir(f"/proc/{node.pid}/task"):
            os.sched_setaffinity(int(thread), {min(os.sched_getaffinity(0))})
            os.sched_setscheduler(int(thread), os.SCHED_BATCH, os.sched_param(0))
        writers = [Node(cluster, 0) for _ in range(8)]
        for number in range(40):
            assert apply(node, definition(table=f"t{number}"), f"t{number}").ok
            for writer in writers[number % 8:] + writers[:number % 8]:
                answer = writer.put("k", "v", table=f"t{number}")
                assert answer.ok, answer.text


def test_diff_foretells_a_refusal(alone):
    command(alone, "apply", definition(GROUPS, "orders"))
    assert "will reject this" in command(alone, "diff", definition(GROUPS.replace("/", ":"), "orders"))
    assert "will reject" not in command(alone, "diff", definition(GROUPS + "\nttl: 1d", "orders"))


@pytest.mark.parametrize(("kind", "name"), [("storage", "lmdb"), ("conflict", "crdt")])
def test_a_plugin_without_its_kind(alone, kind, name):
    assert f"did you mean {kind}-{name}?" in apply(alone.nodes[0], definition(f"{kind}: {{plugin: {name}}}"), "t").text


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), [("", GROUPS), (GROUPS, ""), (GROUPS, GROUPS.replace("}", ", parts: 2}"))])
def test_a_cursor_ends_with_the_key_groups(alone, before, after):
    node, items = alone.nodes[0], "/api/v1/tables/listed/items"
    command(alone, "apply", definition(f"replication: {{n: 1}}\n{before}", "listed"))
    write(node, "listed", {f"{i}/{i}/k": b"" for i in range(20)})
    cursor = node.request("GET", items, params={"limit": 5}).json()["cursor"]
    assert node.request("GET", items, params={"cursor": cursor}).ok
    alone.ask(node, "table", "drop", "listed")
    command(alone, "apply", definition(f"replication: {{n: 1}}\n{after}", "listed"))
    answer = node.request("GET", items, params={"cursor": cursor})
    alone.ask(node, "table", "drop", "listed")
    assert answer.status_code == 400 and "key_groups" in answer.text


def test_a_hook_gets_a_gap_after_a_restore(alone, tmp_path):
    node, text = alone.nodes[0], definition(f"replication: {{n: 1}}\n{HOOK}", "fed")

    def feed_through(key):
        def feed():
            files = sorted(node.dir.glob("data/hooks/fed/hook-changelog/files/changes-*"))
            return [json.loads(line).get("key", "gap") for file in files for line in file.read_text().split("\n")[:-1]]
        assert node.put(key, "v", table="fed").ok
        until(lambda: key in feed(), "the hook has the change")
        return feed()
    command(alone, "apply", text)
    run("create", "--to", tmp_path, cluster=alone)
    assert feed_through("undone") == ["undone"]
    run("restore", "--from", tmp_path, "--table", "fed", "--replace", cluster=alone)
    command(alone, "apply", text)
    assert feed_through("later") == ["undone", "gap", "later"]


@pytest.mark.scenario
def test_a_node_with_other_partitions(cluster):
    node = cluster.nodes[2]
    node.stop()
    wipe(node)
    node.configure({"storage.partitions": 64})
    process = launch(node)
    node.wait_log("storage.partitions must be the same on all nodes")
    assert readiness(node) != "ready"
    process.kill()
    process.wait()
    wipe(node)
    node.configure({"storage.partitions": cluster.nodes[0].request("GET", "/admin/v1/config").json()["settings"]["storage.partitions"]})
    launch(node)
    wait_ready(node)
