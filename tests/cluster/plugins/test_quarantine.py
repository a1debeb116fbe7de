"""A plugin that faults or loops inside the server ends its own call only. After three failures it is switched off for its
table, until an operator enables it or replaces its file (C6)."""
import subprocess

import pytest
import requests
from harness.cluster import ROOT, has_ended, until
from harness.edge import Process
from harness.without_keys import without_keys

PICK = """#include <ringfort/plugin.h>
static int32_t pick(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{ (void)in; out->n_inputs = 0; %s return RF_OK; }
%s
RF_COMPACTION_PLUGIN("compaction-bad", "1", .pick = pick);
"""
MERGING = """#include <ringfort/plugin.h>
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{ (void)in; (void)out; %s }
RF_CONFLICT_PLUGIN("conflict-bad", "1", .capabilities = RF_MERGES, .merge = merge, .change = merge);
"""
FAULT, REASON = "__builtin_trap();", "SIG"
CHECK_LOOPS = """static int32_t check(const void *options, struct rf_error *error)
{ (void)error; for (volatile int turns = 0; options != 0; turns = 1) { } return RF_OK; }
#undef RF_COMPACTION_PLUGIN
#define RF_COMPACTION_PLUGIN(name, version, ...) \\
    RF_PLUGIN_(RF_KIND_COMPACTION, rf_compaction_ops, name, version, .check = check, __VA_ARGS__)"""


def build(world, body, more=""):
    source = world.cluster.dir / "bad.c"
    source.write_text(PICK % (body, more))
    subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", world.plugins / "compaction-bad.so", source],
                   check=True)


def write_files(node, files):
    """Writes table files into both tables, in the same partition."""
    for i in range(files):
        for table in ("bad", "default"):
            assert node.put("k", f"v{i}", table=table).status_code == 201
        assert node.request("POST", "/admin/v1/flush").status_code == 200


@pytest.mark.slow
def test_quarantine(world):  # noqa: F811
    """A fault in `pick` harms no request. The plugin is switched off, also after kill -9, and log, status, metrics and
    `plugin ls` name plugin, table and operation. Meanwhile compaction-stl merges the files of the table."""
    build(world, FAULT)
    world.start("compaction: {plugin: compaction-bad}\n")
    node, pid = world.node, world.node.pid
    write_files(node, 10)  # compaction-stl merges from 8 files on
    problem = until(world.problem, "the plugin is switched off")
    assert f"plugin 'compaction-bad' is disabled, because its operation pick failed ({REASON}" in problem
    node.wait_log("event=plugin_failed plugin=compaction-bad table=bad operation=pick")
    node.wait_log("event=plugin_off plugin=compaction-bad table=bad operation=pick")
    metrics = node.request("GET", "/metrics").text
    assert 'ringfort_plugin_off{plugin="compaction-bad",table="bad"} 1' in metrics
    assert 'ringfort_plugin_failures_total{plugin="compaction-bad",table="bad",operation="pick"} ' in metrics
    assert 'ringfort_plugin_off{plugin="compaction-stl",table="default"} 0' in metrics
    env = ["--url", node.url, "--ca", world.cluster.dir / "ca.crt", "--token-file", world.cluster.dir / "token"]
    listed = world.cluster.cli("plugin", "ls", *env).stdout
    assert f"! its operation pick failed: {REASON}" in listed
    until(lambda: node.metric("ringfort_compactions_total") >= 2, "both tables are compacted")
    ready = node.request("GET", "/health/ready")
    assert node.pid == pid and ready.status_code == 200 and ready.json()["degraded_tables"] == 1

    # The file is written once a second. It has the plugin's name from the first failure on, and the reason only once the plugin is off.
    until(lambda: REASON.encode() in (node.dir / "data/plugins.state").read_bytes(), "the plugin is off on disk, too")
    node.kill()
    node.start()
    assert "is disabled" in world.problem()
    for words, said in (((), "enabled again for 1 table"), (("--table", "bad"), "was not disabled")):
        assert said in world.cluster.cli("plugin", "enable", "compaction-bad", *words, *env).stdout
    assert world.cluster.cli("plugin", "enable", "compaction-bad", "--table", "default", *env, check=False).returncode != 0
    write_files(node, 3)
    until(world.problem, "the plugin is switched off again")

    node.stop()
    build(world, "")
    node.start()
    write_files(node, 2)
    assert world.problem() is None and "degraded_tables" not in node.request("GET", "/health/ready").json()
    assert node.value("k", table="bad") == node.value("k") == b"v1"


@pytest.mark.slow
def test_a_fault_without_fences(world, tmp_path):  # noqa: F811
    """Without protection keys a fault of a trusted plugin ends the node. The next start leaves the plugin off, and nothing of the other
    table is lost."""
    build(world, "__builtin_trap();")
    world.node.configure({"plugins.trusted": "[compaction-bad]"})
    with without_keys(tmp_path):
        world.start("compaction: {plugin: compaction-bad}\n")
    assert not world.node.status()["plugins_fenced"]
    kept = 0
    with pytest.raises(requests.exceptions.ConnectionError):
        while True:
            assert world.node.put(f"k{kept}", "v").status_code == 201
            kept += 1
            assert world.node.put("k", "v", table="bad").status_code == 201
            assert world.node.request("POST", "/admin/v1/flush").status_code == 200
    until(lambda: has_ended(world.node), "the node has ended")
    assert "event=plugin_crashed plugin=compaction-bad table=bad operation=pick" in world.node.log()
    world.node.start()
    assert "is disabled" in world.problem() and "SIG" in world.problem()
    assert all(world.node.value(f"k{i}") == b"v" for i in range(kept))
    write_files(world.node, 3)


def test_health_without_a_merging_plugin(world):  # noqa: F811
    """Only its plugin can read the values of a merging table. Switched off, the table refuses requests, and
    /health/cluster names the reason; the node stays ready for all other tables (C6)."""
    (world.cluster.dir / "merging.c").write_text(MERGING % FAULT)
    subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", world.plugins / "conflict-bad.so",
                    world.cluster.dir / "merging.c"], check=True)
    world.start("conflict: {plugin: conflict-bad}\n")
    node = world.node
    assert node.request("GET", "/health/cluster?for=write").status_code == 200
    for _ in range(3):
        assert node.put("k", "v", table="bad").status_code == 500
    assert node.put("k", "v", table="bad").status_code == 503
    health = node.request("GET", "/health/cluster?for=write")
    assert health.status_code == 503 and health.json()["reason"] == "plugin"
    ready = node.request("GET", "/health/ready")
    assert ready.status_code == 200 and ready.json()["degraded_tables"] == 1
    assert node.put("k", "v").status_code == 201


def test_check_never_returns(world):  # noqa: F811
    """The server starts although a plugin's function for checking options has no end."""
    build(world, "", CHECK_LOOPS)
    world.start("compaction: {plugin: compaction-bad}\n")
    assert "event=plugin_failed plugin=compaction-bad table=bad operation=check" in world.node.log()
    write_files(world.node, 1)


def test_constructor(world):  # noqa: F811
    """Code that would run while the plugin is loaded is refused, since nothing could end it."""
    build(world, "", "\n".join(f"__attribute__((constructor)) static void run{i}(void) {{ for (;;) {{ }} }}" for i in "ab"))
    world.start("compaction: {plugin: compaction-bad}\n")
    world.compacted_by_default("plugin 'compaction-bad' is rejected", "it has constructors")


@pytest.mark.slow
def test_starts_that_fail(world):  # noqa: F811
    """After two starts that ended at once, the third one loads only the plugins of the server. The next loads all."""
    build(world, "")
    world.start("compaction: {plugin: compaction-bad}\n")
    state = world.node.dir / "data/plugins.state"
    until(lambda: state.read_bytes()[16:40] == bytes(24), "the start counts as good")
    world.node.kill()

    def is_second_failure():
        """Kills a server when it has recorded its start. One that has run for a second before the kill begins the count anew."""
        latest = state.read_bytes()[16:24]
        with Process(world.node.dir / "ringfort.yaml", world.cluster.dir / "killed.log"):
            until(lambda: state.read_bytes()[16:24] != latest or "event=started" in (world.cluster.dir / "killed.log").read_text(), "it starts")
        return state.read_bytes()[24:32] != bytes(8)

    until(is_second_failure, "two starts in a row have failed")
    world.node.start()
    world.compacted_by_default("plugin 'compaction-bad' is rejected", "it loads only its own plugins")
    until(lambda: state.read_bytes()[16:40] == bytes(24), "the start counts as good")
    world.node.kill()
    world.node.start()
    assert world.problem() is None
