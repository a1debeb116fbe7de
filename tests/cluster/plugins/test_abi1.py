"""Plugins of ABI 1.0 run on today's server: the binaries that 6b3692d shipped, and others built with its header."""
import pathlib
import platform
import shutil
import subprocess

import pytest
from harness.cluster import BIN, attempt, has_ended, until
from harness.data_files import levels_of_tables
from harness.edge import start_fails

OLD = pathlib.Path(__file__).parents[2] / "abi/1.0"
SHIPPED = ("compaction-leveled", "compaction-stl", "conflict-lww", "placement-simple")

# Merges a file alone when it has both deletes and values. The level shows that the plan was this plugin's.
DELETES = """
%s
static int32_t pick(const struct rf_host *host, const void *options, const struct rf_run *runs, uint32_t size, uint32_t n,
                    uint32_t *ret_inputs, struct rf_plan *ret_plan)
{
    for (uint32_t i = 0; i < n; i++) {
        const struct rf_run *run = rf_run_at(runs, size, i);
        if (run->tombstones != 0 && run->tombstones < run->rows && run->level == 0 && run->busy == 0) {
            %s;
            ret_inputs[0] = i;
            *ret_plan = (struct rf_plan){.size = ret_plan->size, .n_inputs = 1, .output_level = 5};
        }
    }
    return RF_PLUGIN_OK;
}
static const struct rf_compaction_ops ops = {.size = sizeof(ops), .pick = pick};
RF_PLUGIN(RF_KIND_COMPACTION, "compaction-deletes", "1", ops);
"""

FIRST = """
static int32_t merge(const struct rf_host *host, const void *options, const struct rf_item *items, uint32_t size, uint32_t n,
                     uint32_t *ret_survivors, uint32_t *ret_n) { ret_survivors[0] = 0; *ret_n = 1; return RF_PLUGIN_OK; }
static const struct rf_conflict_ops ops = {.size = sizeof(ops), .merge = merge};
RF_PLUGIN(RF_KIND_CONFLICT, "conflict-first", "1", ops);
"""


def build(folder, name, source):
    plugin = folder / f"{name}.so"
    subprocess.run(["gcc", "-std=c11", "-O1", "-shared", "-fPIC", f"-I{OLD}", "-x", "c", "-", "-o", plugin],
                   input="#include <ringfort/plugin.h>\n" + source, text=True, check=True)
    plugin.chmod(0o644)
    return plugin


def install_shipped(folder):
    if platform.machine() != "x86_64":
        pytest.skip("the binaries are for x86-64 processors")
    for name in SHIPPED:
        (folder / f"{name}.so").unlink(missing_ok=True)
        shutil.copyfile(OLD / f"{name}.so", folder / f"{name}.so")
        (folder / f"{name}.so").chmod(0o644)


def ringfort(*words):
    done = subprocess.run([BIN / "ringfort", *words], text=True, capture_output=True, check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize("name", SHIPPED)
def test_shipped_plugins_pass_the_check(name, tmp_path):
    install_shipped(tmp_path)
    code, text = ringfort("plugin", "info", tmp_path / f"{name}.so")
    assert code == 0 and "plugin for ABI 1.0" in text, text
    code, text = ringfort("plugin", "check", tmp_path / f"{name}.so", "--cases", "30")
    assert code == 0 and "FAILED" not in text, text


@pytest.mark.smoke
def test_shipped_plugins_serve_a_table(world):
    """The last write wins, and compaction-leveled merges into level 1 after as few files as its option says."""
    install_shipped(world.plugins)
    world.start("placement: {plugin: placement-simple}\nconflict: {plugin: conflict-lww}\n"
                "compaction: {plugin: compaction-leveled, options: {level0_files: 2}}\n")
    node = world.node
    assert world.problem() is None
    for turn in range(2):
        for i in range(40):
            assert node.put(f"k{i}", f"{turn}/{i}", table="bad").status_code == 201
        assert node.request("POST", "/admin/v1/flush").status_code == 200
    until(lambda: any(1 in levels for levels in levels_of_tables(node.dir / "data").values()), "level 0 was merged")
    assert [node.value(f"k{i}", table="bad") for i in range(40)] == [f"1/{i}".encode() for i in range(40)]
    assert "event=plugin_failed" not in node.log()


def test_options_are_checked(world):
    """By the note, and by the plugin's own function, which writes its reason with snprintf."""
    shutil.copy(BIN.parent / "lib/ringfort/test-plugins/placement-far.so", world.plugins)
    world.start("placement: {plugin: placement-far, options: {limit: 4, strict: true}}\n")
    assert world.problem() is None and world.node.put("k", "v", table="bad").status_code == 201
    world.node.stop()
    table = world.cluster.dir / "tables.d/bad.yaml"
    good = table.read_text()
    for limit, expected in ((10, "placement-far.limit: 10 is above the allowed 9"), (7, "refuses its options: a limit of 7 is not strict")):
        table.write_text(good.replace("limit: 4", f"limit: {limit}"))
        code, text = start_fails(world.node.dir / "ringfort.yaml")
        assert code == 2 and expected in text, text


def flush_with_deletes(node):
    for i in range(200):
        assert (node.delete(f"k{i}", table="bad") if i % 2 else node.put(f"k{i}", "v", table="bad")).ok
    return node.request("POST", "/admin/v1/flush")


def test_a_strategy_sees_deletes(world):
    build(world.plugins, "compaction-deletes", DELETES % ("", ""))
    world.start("compaction: {plugin: compaction-deletes}\n")
    assert flush_with_deletes(world.node).ok
    until(lambda: any(5 in levels for levels in levels_of_tables(world.node.dir / "data").values()), "the plugin's merge has run")


def test_a_crash_costs_only_the_plugin(world):
    build(world.plugins, "compaction-deletes", DELETES % ("", "*(volatile int *)8 = 1"))
    world.start("compaction: {plugin: compaction-deletes}\n")
    assert flush_with_deletes(world.node).ok
    world.node.wait_log("event=plugin_failed plugin=compaction-deletes")
    assert world.node.value("k0", table="bad") == b"v"


def test_a_plugin_without_a_fence_gets_a_helper(world):
    """snprintf writes outside the plugin's memory, so protection keys cannot contain its caller on any processor."""
    world.cluster.plugins_end_nodes = True  # a sanitizer reports the helper's fault
    build(world.plugins, "compaction-deletes", DELETES % ("#include <stdio.h>", 'snprintf((char *)8, n + 9, "%u", n)'))
    world.start("compaction: {plugin: compaction-deletes}\n")
    assert flush_with_deletes(world.node).ok
    world.node.wait_log("event=plugin_failed plugin=compaction-deletes")
    assert world.node.value("k0", table="bad") == b"v"


def test_a_crash_without_a_fence_ends_the_node_once(world):
    """A trusted plugin that imports snprintf may have changed the server's memory, so the node must not go on."""
    world.cluster.plugins_end_nodes = True
    world.node.configure({"plugins.trusted": "[compaction-deletes]"})
    build(world.plugins, "compaction-deletes", DELETES % ("#include <stdio.h>", 'snprintf((char *)8, n + 9, "%u", n)'))
    world.start("compaction: {plugin: compaction-deletes}\n")
    attempt(flush_with_deletes, world.node)
    until(lambda: has_ended(world.node), "the node has ended")
    world.node.start()
    assert world.node.request("POST", "/admin/v1/flush").ok and world.node.value("k0", table="bad") == b"v"
    assert "compaction-deletes" in world.problem()


def test_what_abi_1_0_refused_stays_refused(world):
    build(world.plugins, "conflict-first", FIRST)
    world.start("conflict: {plugin: conflict-first}\n")
    world.only_bad_suffers("must declare RF_NEWEST_WINS")
    clock = build(world.plugins, "compaction-deletes", DELETES % ("#include <time.h>", "time(NULL)"))
    code, text = ringfort("plugin", "info", clock)
    assert code == 2 and "it imports 'time'" in text, text
