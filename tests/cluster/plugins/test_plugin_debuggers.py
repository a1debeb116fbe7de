"""gdb and perf work on every kind of plugin, in every process that runs one (docs/plugins/debugging.md)."""
import contextlib
import os
import pathlib
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import BIN, ROOT, attempt, is_gone, until
from harness.manual import read
from harness.plugins import compile_plugin, follow_guide, run
from harness.preload import preloaded
from harness.without_keys import helpers_of, without_keys

# With Yama's ptrace_scope 1, a process must allow a debugger that is not its ancestor.
ATTACHABLE = """#include <sys/prctl.h>
__attribute__((constructor)) static void allow(void) { prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY); }
"""
# For each kind: a source, its main function, and the lines of a table that uses it.
KINDS = {"conflict": ("template/conflict.c", "merge", "conflict: {plugin: probed}\n"),
         "compaction": ("template/compaction.c", "pick", "compaction: {plugin: probed}\n"),
         "placement": ("template/placement.c", "place", "placement: {plugin: probed}\n"),
         "hook": ("template/hook.c", "changes", "hooks: [{plugin: probed, timeout: 1s}]\n"),
         "storage": ("storage-memory/storage_memory.c", "memory_write", "storage: {plugin: probed}\n")}
GDB = ["gdb", "-nx", "-batch", "-ex", "set breakpoint pending on"]


@pytest.fixture(autouse=True)
def debuggable(tmp_path, monkeypatch):
    monkeypatch.setenv("DEBUGINFOD_URLS", "")
    monkeypatch.setenv("HOME", str(tmp_path))  # for the cache of perf
    monkeypatch.setenv("LSAN_OPTIONS", "detect_leaks=0")  # it needs ptrace itself
    with preloaded(tmp_path, ATTACHABLE):
        yield


@pytest.fixture
def perf_events():
    if os.geteuid() != 0 and int(pathlib.Path("/proc/sys/kernel/perf_event_paranoid").read_text()) > 2:
        pytest.skip("perf needs root on this system")


def build(folder, kind, probe="probe"):
    """The kind's main function first calls the function `probe`, which takes some CPU time."""
    file, function, _ = KINDS[kind]
    source = re.sub('"(my-plugin|storage-memory)"', '"probed"', (ROOT / "plugins" / file).read_text())
    source = re.sub(rf"(int32_t {function}\([^{{]*\{{)", rf"\1 {probe}(7);", source)
    return compile_plugin(folder / "probed.so", f"static void {probe}(int n) {{ for (int i = 0; i < 30000 * n; i++) {{ }} }}\n{source}")


def start(world, kind, in_helper, tmp_path):
    """Starts the node. Returns the process that runs the plugin."""
    node = world.node
    node.configure({"plugins.allow_io": "true"})
    with without_keys(tmp_path) if in_helper else contextlib.nullcontext():
        world.start(KINDS[kind][2])
    if kind == "hook":
        return int(until(lambda: re.search(r"event=hook_started .*pid=(\d+)", node.log()), "the hook runs")[1])
    return (helpers_of(node) or [node.pid])[0]


def use(node):
    """Makes the node call a plugin of any kind but placement."""
    for value in "ab":
        attempt(node.put, "k", value, table="bad")
    attempt(node.request, "POST", "/admin/v1/flush?wait=true")


def commands(*lines):
    return [word for line in lines for word in ("-ex", line)]


def assert_backtrace(output, kind, probe="probe"):
    """The backtrace has the plugin's frames with arguments and lines, and continues into the program."""
    assert re.search(rf"#0  {probe} \(n=7\) at \S*probed.c:1\n#1 .* {KINDS[kind][1]} \(.*probed.c:\d+\n#2 .* in \w+ ", output), output


@contextlib.contextmanager
def attached(pid, folder, *lines):
    """Attaches gdb, which runs these commands. It yields once the first one is done, with a function that waits for gdb's output."""
    marker, log = folder / "attached", folder / "gdb.log"
    with log.open("w") as output, subprocess.Popen([*GDB, "-p", str(pid), *commands(lines[0], "shell touch attached", *lines[1:])], cwd=folder,
                                                   stdin=subprocess.DEVNULL, stdout=output, stderr=output) as gdb:
        def finish(meanwhile):
            until(lambda: gdb.poll() is not None or meanwhile(), log.read_text)
            return log.read_text()

        try:
            until(marker.exists, log.read_text)
            yield finish
        finally:
            gdb.kill()


@pytest.mark.needs("gdb")
@pytest.mark.parametrize("kind", KINDS)
def test_gdb_starts_the_check(kind, tmp_path):
    plugin = build(tmp_path, kind)
    (tmp_path / "first.case").write_text("ringfort case 1 probed 0 3\n0 0 0\n")
    follows = ["set follow-fork-mode child"] if kind in ("hook", "storage") else []
    assert_backtrace(run(*GDB, *commands(*follows, "break probed.c:probe", "run", "backtrace"), "--args", BIN / "ringfort", "plugin", "check", plugin,
                         *(["--replay", "first.case"] if kind == "storage" else []), cwd=tmp_path, env={**os.environ, "TMPDIR": str(tmp_path)}), kind)


@pytest.mark.needs("gdb")
def test_single_steps_are_not_too_slow(tmp_path):
    """They take far more than the 20 ms of a call. The check also ends normally after it has protected the plugin's variables."""
    plugin = build(tmp_path, "conflict")
    with without_keys(tmp_path):
        output = run(*GDB, *commands("tbreak probed.c:probe", "run", "stepi 10000", "continue"), "--args", BIN / "ringfort", "plugin", "check", plugin,
                     "--cases", 1, cwd=tmp_path)
    assert "probe (n=7)" in output and "FAILED" not in output and "exited normally" in output, output[-2000:]


@pytest.mark.needs("gdb")
def test_gdb_starts_a_node(world, tmp_path):
    """A node calls its placement plugin while it starts. Without protection keys, only a trusted plugin runs in the node."""
    build(world.plugins, "placement")
    world.node.configure({"plugins.trusted": "[probed]"})
    world.start(KINDS["placement"][2])
    world.node.stop()
    output = run(*GDB, *commands("break probed.c:probe", "run", "backtrace"), "--args", BIN / "ringfortd", "--config",
                 world.node.dir / "ringfort.yaml", cwd=tmp_path)
    assert_backtrace(output, "placement")
    assert " in rf_placement_place " in output, output


@pytest.mark.needs("gdb")
@pytest.mark.parametrize("kind, in_helper", [("conflict", False), ("conflict", True), ("compaction", False), ("hook", False), ("storage", False)])
def test_gdb_attaches(kind, in_helper, world, tmp_path):
    """The process stays at the breakpoint for longer than a helper or this hook may stall, and the node then continues without a failure."""
    build(world.plugins, kind)
    node, pid = world.node, start(world, kind, in_helper, tmp_path)
    with attached(pid, tmp_path, "tbreak probed.c:probe", "continue", "backtrace", "shell sleep 2", "stepi 500", "finish") as finish:
        assert_backtrace(finish(lambda: use(node)), kind)
    assert node.put("other", "v", table="bad").ok and node.value("other", table="bad") == b"v" and not is_gone(pid)
    assert not re.search("plugin_failed|plugin_helper_lost|hook_killed", node.log())


@pytest.mark.needs("gdb")
def test_gdb_follows_reloads(world, tmp_path):
    """A pending breakpoint is hit in the third version, which may have the file descriptor of the first."""
    build(world.plugins, "conflict")
    world.node.configure({"plugins.trusted": "[probed]"})
    pid = start(world, "conflict", False, tmp_path)
    maps = pathlib.Path(f"/proc/{pid}/maps")
    with attached(pid, tmp_path, "break third", "continue", "backtrace") as finish:
        for probe in ("second", "third"):
            build(world.plugins, "conflict", probe)
            world.cluster.ask(world.node, "plugin", "reload", "probed")
            until(lambda: len(set(re.findall(r"memfd:probed \w+", maps.read_text()))) == 1, "the former version is unloaded")
        assert_backtrace(finish(lambda: use(world.node)), "conflict", "third")


@pytest.mark.needs("perf")
@pytest.mark.usefixtures("perf_events")
@pytest.mark.parametrize("kind, in_helper", [("conflict", False), ("conflict", True), ("hook", False), ("storage", False)])
def test_perf_has_symbols(kind, in_helper, world, tmp_path):
    """A policy is profiled after a reload, with the symbols of both versions in the directory."""
    def add_symbols(probe):
        run(BIN / "ringfort", "plugin", "info", build(world.plugins, kind, probe), "--symfs", "symbols", cwd=tmp_path)

    add_symbols("first")
    node, pid, probe = world.node, start(world, kind, in_helper, tmp_path), "first"
    if kind == "conflict":
        add_symbols(probe := "second")
        world.cluster.ask(node, "plugin", "reload", "probed")
        until(lambda: len(helpers_of(node)) <= 1, "the former version has no helper")
        pid = (helpers_of(node) or [node.pid])[0]
    with ThreadPoolExecutor(1) as pool:
        recording = pool.submit(run, "perf", "record", "-o", "perf.data", "-e", "cpu-clock:u", "-F", 10000, "-p", pid, "--", "sh", "-c",
                                "touch recording; until [ -e done ]; do sleep 0.1; done", cwd=tmp_path)
        try:
            until(lambda: (tmp_path / "recording").exists() or recording.done(), "perf records")
            for _ in range(30):
                use(node)
            if kind == "hook":
                keys = node.dir / "data/hooks/bad/probed/files/keys"
                until(lambda: keys.read_text().count("\n") >= 60, "the hook has all changes")
        finally:
            (tmp_path / "done").touch()
        recording.result()
    report = run("perf", "report", "-i", "perf.data", "--stdio", "--symfs", "symbols", cwd=tmp_path)
    assert re.search(rf"memfd:probed .*\[\.\] {probe}\b", report), report
    # On a processor without protection keys, every policy runs in a helper.
    assert kind == "hook" or pid != node.pid or re.search(r"ringfortd +\[\.\] rf_", report), "the program has lost its symbols"


@pytest.mark.needs("gdb", "perf")
@pytest.mark.usefixtures("perf_events")
@pytest.mark.parametrize("in_helper", [False, True])
def test_the_manual(in_helper, tmp_path):
    with without_keys(tmp_path) if in_helper else contextlib.nullcontext():
        follow_guide(read("plugins/debugging.md"), tmp_path, {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}"}, "my-merge/cluster")
