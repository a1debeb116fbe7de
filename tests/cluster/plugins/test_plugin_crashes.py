"""What a faulty plugin leaves for its author: debug messages, the line of a crash, and the failed call (docs/plugins/debugging.md)."""
import contextlib
import platform
import re
import stat
import subprocess

import pytest
from harness.cluster import BIN, ROOT, attempt, has_ended, until
from harness.plugins import PLUGINS, add_test_plugin, compile_plugin, run
from harness.without_keys import helpers_of, without_keys

# `show` does what the first letter of the value stands for.
FAULTY = r"""#include <ringfort/plugin.h>
struct options { int64_t limit; };
RF_INT(limit, 9000000, 0, 9000000, "a longer value fails");
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_bytes latest = rf_value(in, in->n_values - 1)->bytes;
    return rf_put(out, latest.data, latest.size);
}
static int32_t show(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_bytes value = rf_value(in, 0)->bytes;
    char *volatile nowhere = (char *)8;
    void (*volatile nothing)(void) = NULL;
    static char variable[64];
    rf_debug(in->arena, "showing %.*s\n", (int)value.size, value.data);
    switch (value.size == 0 ? 0 : value.data[0]) {
    case 'M': memcpy(nowhere, value.data, value.size); break;
    case 'N': nothing(); break;
    case 'F': rf_debug(in->arena, "%s", nowhere); break;
    case 'V': memcpy(variable, value.data, value.size); break;
    case 'E': return RF_OK;
    case 'L': for (;;) { }
    case 'T': for (int i = 1; i <= 100; i++) { rf_debug(in->arena, "number %d", i); } break;
#ifdef __x86_64__
    case 'S': __asm__ volatile("mov $8, %%rsp; jmp *%0" : : "r"(memcpy), "D"(8), "S"(8), "d"(100));
#else
    case 'S': __asm__ volatile("mov x0, 16; mov sp, x0; br %0" : : "r"(nothing) : "x0");
#endif
    }
    return (int64_t)value.size > ((const struct options *)in->options)->limit ? RF_FAILED : rf_put(out, value.data, value.size);
}
RF_CONFLICT_PLUGIN("faulty", "1", .capabilities = RF_MERGES, .merge = merge, .show = show);
"""
TABLE = "conflict: {plugin: faulty}\n"
HOOK = """#include <ringfort/io_plugin.h>
static int32_t changes(void *instance, const struct rf_changes *in, struct rf_error *error)
{
    volatile size_t size = 8;
    memcpy(instance, in, size); // crashes
    return RF_OK;
}
RF_HOOK_PLUGIN("faulty", "1", .changes = changes);
"""


def engine_with(fault):
    """The source of an engine whose `write` starts with this code."""
    source = (ROOT / "plugins/storage-memory/storage_memory.c").read_text().replace("storage-memory", "faulty")
    return re.sub(r"(memory_write\(void [^{]*\{\n)", rf"\1{fault} // crashes\n", source)


@pytest.fixture(params=["as the CPU allows", pytest.param("in a helper", marks=pytest.mark.slow)])
def contained(request, tmp_path):
    with without_keys(tmp_path) if request.param == "in a helper" else contextlib.nullcontext():
        yield


def start(world, settings=None, table=TABLE, source=FAULTY):
    plugin = compile_plugin(world.plugins / "faulty.so", source)
    world.node.configure(settings or {})
    world.start(table)
    return plugin


def logged(node, event):
    return re.findall(rf"event={event} (.*)", node.log())


def fail(world, value):
    """Makes `show` fail for this value, without getting the plugin disabled. Returns the line of the log."""
    node = world.node
    before = len(logged(node, "plugin_failed"))
    assert node.put("the key", value, table="bad").ok and node.get("the key", table="bad").status_code == 500
    world.cluster.ask(node, "plugin", "enable", "faulty")
    return until(lambda: logged(node, "plugin_failed")[before:], "the failure is logged")[-1]


def source_line(plugin, text):
    """The line of the plugin's source at the offset that the text names."""
    offset = re.search(r"called at offset (0x\w+) of the plugin", text)
    assert offset, text
    number = re.search(r":(\d+)", run("addr2line", "-se", plugin, offset[1], cwd=plugin.parent))[1]
    return plugin.with_suffix(".c").read_text().splitlines()[int(number) - 1]


def cases(node, n=1):
    """Waits until the node has saved so many calls. Returns the files that are left, oldest first."""
    until(lambda: len(logged(node, "plugin_case_saved")) >= n, f"{n} calls are saved")
    return sorted((node.dir / "data/plugin-cases").iterdir())


def replay(plugin, case, *options, code=1):
    done = subprocess.run([BIN / "ringfort", "plugin", "check", plugin, *options, "--replay", case], cwd=plugin.parent, text=True,
                          capture_output=True, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("contained")
def test_a_crash_in_memcpy_is_located_and_replayed(world):
    """The log has the plugin's frame and its last message, and the saved call crashes on the same line until the plugin is fixed."""
    plugin = start(world, {"plugins.save_failed_calls": "true", "log.level": "debug"})
    assert "case 'M'" in source_line(plugin, fail(world, "M\x1b[2J"))
    assert 'plugin=faulty table=bad operation=show text="showing M' in logged(world.node, "plugin_debug")[0]
    [case] = cases(world.node)
    assert (stat.S_IMODE(case.stat().st_mode), stat.S_IMODE(case.parent.stat().st_mode)) == (0o600, 0o700)
    report = replay(plugin, case)
    assert "debug     show: showing M\\x1b[2J\n" in report and 'key: "the key"' in report and "The crash is in show at faulty.c:17" in report
    assert "\x1b" not in report + world.node.log()
    compile_plugin(plugin, FAULTY.replace("case 'M'", "case 'X'"))
    assert "ok        the call that a node saved succeeds" in replay(plugin, case, code=0)


@pytest.mark.slow
@pytest.mark.usefixtures("contained")
def test_other_crashes_outside_the_plugin(world):
    """A stack that cannot be unwound costs the frame, but not the node. By default neither messages nor calls are recorded."""
    plugin = start(world)
    for letter in "NV":
        assert f"case '{letter}'" in source_line(plugin, line := fail(world, letter))
        assert ("writes to a global or static variable" in line) == (letter == "V")
    assert 'why="SIG' in (line := fail(world, "S")) and "libgcc" not in line, "the reason is the unwinder's own crash"
    assert "plugin_helper_lost" not in world.node.log()
    assert "case 'M'" in source_line(plugin, fail(world, "M"))
    world.node.stop()
    assert not re.search("plugin_debug|plugin_case", world.node.log()) and not (world.node.dir / "data/plugin-cases").exists()


@pytest.mark.slow
@pytest.mark.usefixtures("contained")
def test_the_latest_messages_are_kept(world):
    """A message with an invalid argument fails the call, like any other crash."""
    plugin = start(world, {"log.level": "debug"})
    assert world.node.put("k", "T", table="bad").ok and world.node.value("k", table="bad") == b"T"
    world.node.wait_log("number 100")
    texts = [line.partition("text=")[2].strip('"') for line in logged(world.node, "plugin_debug")]
    assert texts == ["(37 earlier messages were dropped)", *(f"number {i}" for i in range(37, 101))]
    assert "case 'F'" in source_line(plugin, fail(world, "F")) and "showing F" in logged(world.node, "plugin_debug")[-1]


@pytest.mark.slow
def test_saved_calls_are_limited(world):
    """Each kind of failure replays, with the table's options. The limits hold across a restart, and a bad file is rejected."""
    node = world.node
    plugin = start(world, {"plugins.save_failed_calls": "true"}, "conflict: {plugin: faulty, options: {limit: 3}}\n")
    for n, (value, reason) in enumerate({"E": "it gave no value", "L": "it exceeded its CPU time limit", "long": "it failed without"}.items(), 1):
        fail(world, value)
        assert f"\nshow: {reason}" in replay(plugin, cases(node, n)[-1])
    first = cases(node)
    replay(plugin, first[-1], "limit=4", code=0)
    assert "is not a test case for conflict-lww" in replay(PLUGINS / "conflict-lww.so", first[0])
    whole = first[0].read_bytes()
    for content in (whole[:20], whole[:-1], whole[:600] + bytes([whole[600] ^ 1]) + whole[601:], whole + bytes(5 << 20)):
        (world.plugins / "bad.case").write_bytes(content)
        assert "is corrupt or incomplete" in replay(plugin, "bad.case")
    fail(world, "E" * (4 << 20))
    node.wait_log('event=plugin_case_not_saved plugin=faulty table=bad why="the call\'s input is larger than 4 MiB"')
    node.stop()
    node.start()
    for _ in range(9):
        fail(world, "E")
    assert len(left := cases(node, 12)) == 10 and left[0] == first[2]


@pytest.mark.slow
@pytest.mark.parametrize("kind, name, reason", [("placement", "bad-same-node", "place: a token range is assigned to the same node twice"),
                                                ("compaction", "bad-twice", "pick: the plan names a run twice")])
def test_calls_of_other_policies_replay(kind, name, reason, configured):
    cluster = configured(nodes=4, settings={"plugins.save_failed_calls": "true"}, start=False)
    add_test_plugin(cluster, name)
    (cluster.dir / "tables.d/bad.yaml").write_text(f"version: 1\ntable: bad\n{kind}: {{plugin: {name}}}\n")
    cluster.start_all()
    node = cluster.nodes[0]

    def has_failed():
        for i in range(8):
            node.put(f"k{i}", "v", table="bad")
        node.request("POST", "/admin/v1/flush?wait=true")
        return logged(node, "plugin_failed")

    until(has_failed, "the plugin fails")
    assert reason in replay(cluster.dir / f"plugins/{name}.so", cases(node)[0])


@pytest.mark.slow
def test_a_crash_that_ends_the_node(world, tmp_path):
    """A trusted policy without protection keys still leaves its frame and its call."""
    world.cluster.plugins_end_nodes = True
    with without_keys(tmp_path):
        plugin = start(world, {"plugins.save_failed_calls": "true", "plugins.trusted": "[faulty]"})
    node = world.node
    assert not helpers_of(node) and node.put("k", "M", table="bad").ok and attempt(node.get, "k", table="bad") is None
    until(lambda: has_ended(node), "the node has ended")
    assert "case 'M'" in source_line(plugin, logged(node, "plugin_crashed")[0])
    assert "The crash is in show at faulty.c:17" in replay(plugin, cases(node)[0])


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["hook", "engine"])
def test_hooks_and_engines_name_their_frame(kind, world):
    world.cluster.plugins_end_nodes = True
    source, table, event = {"hook": (HOOK, "hooks: [{plugin: faulty}]\n", "hook_crashed"),
                            "engine": (engine_with("volatile size_t eight = 8; memcpy((void *)8, entries, eight);"),
                                       "storage: {plugin: faulty}\n", "plugin_crashed")}[kind]
    plugin = start(world, {"plugins.allow_io": "true"}, table, source)
    attempt(world.node.put, "k", "v", table="bad")
    attempt(world.node.request, "POST", "/admin/v1/flush?wait=true")
    assert "// crashes" in source_line(plugin, until(lambda: logged(world.node, event), "the crash is logged")[0])
    done = subprocess.run([BIN / "ringfort", "plugin", "check", plugin], cwd=plugin.parent, text=True, capture_output=True, check=False)
    if kind == "hook":
        assert "// crashes" in source_line(plugin, done.stderr)
    else:
        assert "memory_write at faulty.c:" in done.stdout


@pytest.mark.slow
def test_an_engine_that_overwrites_its_stack(tmp_path):
    """The check prints the frames that are left."""
    plugin = compile_plugin(tmp_path / "faulty.so", engine_with("char small[8]; volatile size_t size = 1 << 28; memset(small, 1, size);"))
    assert "memory_write at faulty.c:" in run(BIN / "ringfort", "plugin", "check", plugin, cwd=tmp_path, code=1)


@pytest.mark.slow
@pytest.mark.skipif(platform.machine() != "x86_64", reason="only there does a program continue after the instruction")
def test_a_breakpoint_instruction_in_an_engine(world):
    """The node ends, as its log says."""
    world.cluster.plugins_end_nodes = True
    start(world, {"plugins.allow_io": "true"}, "storage: {plugin: faulty}\n", engine_with('__asm__("int3");'))
    attempt(world.node.put, "k", "v", table="bad")
    attempt(world.node.request, "POST", "/admin/v1/flush?wait=true")
    until(lambda: has_ended(world.node), "the node has ended")
    assert 'why="SIGTRAP"' in logged(world.node, "plugin_crashed")[0]


def test_a_call_that_was_saved_in_format_1(tmp_path):
    """tests/abi/call-1.case stays readable."""
    report = replay(compile_plugin(tmp_path / "faulty.so", FAULTY), ROOT / "tests/abi/call-1.case")
    assert 'key: "the key"' in report and "The crash is in show at faulty.c:17" in report
