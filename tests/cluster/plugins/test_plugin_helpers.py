"""Without protection keys, policies that are not shipped run in helper processes (docs/plugins/safety.md)."""
import json
import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import BIN, ROOT, Cluster, Node, attempt, has_ended, is_gone, until
from harness.plugins import PLUGINS, add_test_plugin
from harness.without_keys import disown, helpers_of, without_keys

# It keeps the largest value. To show one that begins with a letter below, it does what the letter stands for.
MOODY = """#include <ringfort/plugin.h>
static volatile int variable;
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    const struct rf_value *best = rf_value(in, 0);
    for (uint32_t i = 1; i < in->n_values; i++) {
        best = rf_compare(rf_value(in, i)->bytes, best->bytes) > 0 ? rf_value(in, i) : best;
    }
    return rf_put(out, best->bytes.data, best->bytes.size);
}
static int32_t show(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_bytes value = rf_value(in, 0)->bytes;
    switch (value.data[0]) {
    case 'C': *(volatile int *)8 = 1; break;
    case 'I': *(volatile uint8_t *)value.data = 0; break;
    case 'O': *(volatile uint8_t *)in->options = 1; break;
    case 'V': variable = 1; break;
    case 'L': while (variable == 0) { } break;
    case 'G': in->arena->fail("it gives up", 11); break;
    }
    return rf_put(out, value.data, value.size);
}
RF_CONFLICT_PLUGIN("%s", "%s", .capabilities = RF_MERGES, .merge = merge, .show = show);
"""
TABLE = "conflict: {plugin: moody}\n"


@pytest.fixture(autouse=True)
def no_keys(tmp_path):
    with without_keys(tmp_path):
        yield


def build(folder, name="moody", version="1"):
    subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", folder / f"{name}.so", "-xc", "-"], input=MOODY % (name, version),
                   text=True, check=True)


def plugin_of(node, name="moody"):
    return next(one for one in node.status()["plugins"] if one["name"] == name)


def failures(node):
    return sum(use["failures"] for use in plugin_of(node)["tables"])


@pytest.mark.scenario
def test_a_crash_ends_no_node(configured):
    """A client tries one node after the other with a read that crashes the plugin. Each of them goes on, and names the plugin."""
    cluster = configured(nodes=5, start=False)
    add_test_plugin(cluster, "conflict-largest")
    build(cluster.dir / "plugins")
    (cluster.dir / "tables.d/bad.yaml").write_text(f"version: 1\ntable: bad\n{TABLE}")
    cluster.start_all()
    first = cluster.nodes[0]
    assert first.put("good", "v", table="bad").ok and first.put("poison", "C", table="bad").ok and first.put("k", "v").ok
    for node in cluster.nodes:
        assert node.value("good", table="bad", consistency="strong") == b"v"
        assert node.get("poison", table="bad", consistency="strong").status_code == 500
        node.wait_log('event=plugin_failed plugin=moody table=bad operation=show why="SIGSEGV with address 0x8, at offset 0x')
        assert node.value("good", table="bad", consistency="strong") == node.value("k", consistency="strong") == b"v"
    for _ in range(2):
        assert first.get("poison", table="bad").status_code == 500
    first.wait_log("event=plugin_off plugin=moody table=bad operation=show")
    assert first.value("good", table="bad") == b"v"  # another member serves it
    assert not any(has_ended(node) for node in cluster.nodes) and not first.status()["plugins_fenced"]
    listed = cluster.ask(first, "plugin", "ls")
    assert "\ncontained in separate processes: moody\n" in listed and "conflict-lww (shipped)" in listed


@pytest.mark.slow
@pytest.mark.parametrize("value, reason", [
    ("I", "SIGSEGV with address"), ("O", "SIGSEGV with address"), ("V", "it writes to a global or static variable"),
    ("L", "it exceeded its CPU time limit of 20 ms"), ("G", "it gives up")])
def test_the_limits_are_those_of_the_node(world, value, reason):
    """A helper is replaced after a signal, since the plugin may have damaged it."""
    build(world.plugins)
    world.start(TABLE)
    node = world.node
    assert node.put("k", value, table="bad").ok
    before = helpers_of(node)
    assert node.get("k", table="bad").status_code == 500
    assert reason in node.log().partition("event=plugin_failed plugin=moody table=bad operation=show")[2] and failures(node) == 1
    assert len(before) - len(helpers_of(node)) == (value != "G")
    world.cluster.ask(node, "plugin", "enable", "moody")  # it rests after a loop
    assert node.put("k", "v", table="bad").ok and node.value("k", table="bad") == b"v"


@pytest.mark.slow
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
def test_a_lost_helper_is_no_failure(world, how):
    """The kernel may kill a helper for its memory. A new one repeats the call, also one that is larger than a pipe's buffer."""
    build(world.plugins)
    world.start(TABLE)
    node = world.node
    for value in (b"small", b"v" * 2_000_000):
        lost = helpers_of(node)
        assert lost
        for pid in lost:
            os.kill(pid, how)
        assert node.put("k", value, table="bad").ok and node.value("k", table="bad") == value
        assert any(map(is_gone, lost))
    assert failures(node) == 0 and "event=plugin_helper_lost plugin=moody" in node.log()


@pytest.mark.slow
def test_helpers_live_as_long_as_their_plugin(world):
    """They outlast the SIGTERM that systemd sends to all processes of a service. A reload ends them, and so does the death of the node."""
    build(world.plugins)
    world.start(TABLE)
    node = world.node
    first = helpers_of(node)
    os.kill(first[0], signal.SIGTERM)
    assert node.put("k", "v", table="bad").ok and "plugin_helper_lost" not in node.log()
    build(world.plugins, version="2")
    world.cluster.ask(node, "plugin", "reload", "moody")
    until(lambda: is_gone(first[0]), "the helper of the former version has ended")
    assert node.value("k", table="bad") == b"v"
    second = helpers_of(node)
    node.kill()
    assert second and until(lambda: all(map(is_gone, second)), "the helpers have ended")


def test_threads_call_at_once(world):
    build(world.plugins)
    world.start(TABLE)

    def write_and_read(client):
        node = Node(world.cluster, 0)
        for i in range(15):
            value = f"v{client}-{i}-".encode() * 3000
            assert node.put(f"{client}-{i}", value, table="bad").ok and node.value(f"{client}-{i}", table="bad") == value

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write_and_read, range(4)))
    assert failures(world.node) == 0 and 1 <= len(helpers_of(world.node)) <= 2  # the node has two request threads


def test_a_trusted_plugin_stays_in_the_node(world):
    """So its crash ends the node, whose log names it. The next start leaves it off, and the other table has lost nothing."""
    world.cluster.plugins_end_nodes = True
    build(world.plugins)
    world.node.configure({"plugins.trusted": "[another, moody]"})
    world.start(TABLE)
    node = world.node
    assert node.put("k", "C", table="bad").ok and node.put("k", "v").ok
    assert plugin_of(node)["containment"] == "none" and not helpers_of(node)
    assert "moody (trusted)" in world.cluster.ask(node, "plugin", "ls").partition("not contained")[2]
    assert attempt(node.get, "k", table="bad") is None
    until(lambda: has_ended(node), "the node has ended")
    assert 'event=plugin_crashed plugin=moody table=bad operation=show why="SIGSEGV"' in node.log()
    node.start()
    assert "is disabled" in world.problem() and "SIGSEGV" in world.problem() and node.value("k") == b"v"


def test_a_shipped_name_does_not_make_a_plugin_shipped(world):
    build(world.plugins, "conflict-crdt")
    world.start("conflict: {plugin: conflict-crdt}\n")
    assert world.node.put("k", "C", table="bad").ok and world.node.get("k", table="bad").status_code == 500
    assert plugin_of(world.node, "conflict-crdt")["containment"] == "process"


@pytest.mark.slow
def test_a_helper_that_cannot_start(world, tmp_path):
    """At the start the plugin is refused. Later the table does without it for a while, and the plugin is not blamed."""
    build(world.plugins)
    (programs := tmp_path / "bin").mkdir()
    for name in ("ringfort", "ringfortd"):
        shutil.copy(BIN / name, programs)
    world.cluster.programs, node = programs, world.node
    world.start(TABLE)
    world.only_bad_suffers("plugin 'moody' is rejected", "plugins.trusted", "ringfort-plugin-host cannot be started: No such file or directory")
    shutil.copy(BIN / "ringfort-plugin-host", programs)
    world.cluster.ask(node, "plugin", "reload", "moody")
    assert node.put("k", "v", table="bad").ok

    (programs / "ringfort-plugin-host").rename(programs / "away")
    for pid in helpers_of(node):
        os.kill(pid, signal.SIGKILL)
    assert node.get("k", table="bad").status_code == 503 and node.value("k") == b"v"
    node.wait_log("event=plugin_helper_not_started plugin=moody table=bad")
    (programs / "away").rename(programs / "ringfort-plugin-host")
    until(lambda: node.get("k", table="bad").ok, "the plugin is tried again")
    assert failures(node) == 0


TABLES = {
    "profiles": "conflict: {plugin: conflict-json-merge, options: {max_size: 1KiB}}",
    "tags": "conflict: {plugin: conflict-crdt, options: {type: set}}\nplacement: {plugin: placement-simple}",
    "carts": "conflict: {plugin: conflict-siblings}\ncompaction: {plugin: compaction-leveled}"}


@pytest.mark.scenario
def test_helpers_answer_as_the_node_would():
    """Two of four nodes run all policies in helpers. All nodes place alike, and each serves every operation of a plugin."""
    with Cluster(4, start=False) as cluster:
        plugins = shutil.copytree(PLUGINS, cluster.dir / "plugins")
        plugins.chmod(0o755)
        for plugin in plugins.glob("*.so"):
            disown(plugin)
        for node in cluster.nodes[:2]:
            node.configure({"plugins.dir": f'"{plugins}"'})
        for name, text in TABLES.items():
            (cluster.dir / f"tables.d/{name}.yaml").write_text(f"version: 1\ntable: {name}\n{text}\n")
        cluster.start_all()
        for node in cluster.nodes:
            assert node.put("k", json.dumps({node.name: node.number}), table="profiles", w=3).ok
            assert "max_size" in node.put("k", json.dumps({"large": "x" * 2000}), table="profiles").text
            assert node.put("k", json.dumps({"add": [node.name]}), table="tags").ok and node.put("k", node.name, table="carts").ok
            assert cluster.ask(node, "incr", "count") == f"{node.number + 1}\n"
        for node in cluster.nodes:
            assert json.loads(node.value("k", table="profiles", consistency="strong")) == {"n1": 0, "n2": 1, "n3": 2, "n4": 3}
            assert json.loads(node.value("k", table="tags", consistency="strong")) == ["n1", "n2", "n3", "n4"]
            assert len(node.get("k", table="carts", consistency="strong").json()["siblings"]) == 4
        for turn in range(10):
            for i in range(4):
                assert cluster.nodes[0].put(f"k{i}", f"v{turn}", w=3).ok
            assert cluster.nodes[0].request("POST", "/admin/v1/flush?wait=true").ok
        until(lambda: cluster.nodes[0].metric("ringfort_compactions_total") > 0, "a helper has picked files to merge")
        for node in cluster.nodes:
            status = node.status()
            assert {one["containment"] for one in status["plugins"]} == {"process" if node.number < 2 else "none"}
            assert bool(helpers_of(node)) == (node.number < 2)
            assert not any("problem" in table for table in status["tables"]) and "plugin_failed" not in node.log()
