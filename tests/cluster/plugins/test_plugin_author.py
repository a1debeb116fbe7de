"""The way of a plugin's author: new, build, check, info, dev, sim (C10). Faults of a plugin are found before it gets into a
cluster."""
import ctypes
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import time
import timeit

import pytest
from harness.cluster import BIN, free_ports, until
from harness.manual import dead_links, read
from harness.plugins import follow_guide, run

ROOT = pathlib.Path(__file__).parents[3]
LIB = BIN.parent / "lib/ringfort"
BAD = sorted(path.stem.replace("_", "-") for path in (ROOT / "tests/plugins").glob("bad_*.c"))


def test_there_are_enough_bad_plugins():
    """At least fifteen plugins with different faults are kept."""
    assert len(BAD) >= 15


@pytest.mark.scenario
@pytest.mark.parametrize("name", [name if i % 3 == 0 else pytest.param(name, marks=pytest.mark.slow) for i, name in enumerate(BAD)])
def test_check_finds(name, tmp_path):
    """The check finds the fault, prints a small case, and repeats it from the file."""
    plugin = LIB / f"test-plugins/{name}.so"
    report = run(BIN / "ringfort", "plugin", "check", plugin, cwd=tmp_path, code=1)
    assert "FAILED" in report and f"{name}.case" in report
    rule = re.search(r"FAILED +(.*)", report)[1]
    again = run(BIN / "ringfort", "plugin", "check", plugin, "--replay", f"{name}.case", cwd=tmp_path, code=1)
    assert rule in again


@pytest.mark.slow
def test_check_always_finds_a_call_that_is_just_too_slow(tmp_path):
    """A server samples its calls every 5 ms, and so sees only some that take 7 ms. The check gives the same answer each time."""
    def build(steps):
        plugin = tmp_path / str(steps) / "bad-costly.so"
        plugin.parent.mkdir()
        run("gcc", "-shared", "-fPIC", f"-I{ROOT}/include", f"-DSTEPS={steps}", "-o", plugin, ROOT / "tests/plugins/bad_costly.c", cwd=tmp_path)
        return plugin

    work = ctypes.CDLL(build(1_000_000)).work
    seconds = min(timeit.repeat(lambda: work(1), timer=time.thread_time, number=1, repeat=50))
    plugin = build(round(1_000_000 * 0.007 / seconds))
    assert "FAILED" in run(BIN / "ringfort", "plugin", "check", plugin, cwd=tmp_path, code=1)
    for _ in range(10):
        assert "FAILED" in run(BIN / "ringfort", "plugin", "check", plugin, "--replay", "bad-costly.case", cwd=tmp_path, code=1)


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 7))])
def test_check_shrinks(seed, tmp_path):
    """C10: whichever random case fails first, the report has the smallest one: three values, of which only one has a letter."""
    report = run(BIN / "ringfort", "plugin", "check", LIB / "test-plugins/bad-middle.so", "--seed", seed, "--cases", 300,
                 cwd=tmp_path, code=1)
    assert sorted(re.search(r"^values: (.*)", report, re.M)[1].split(", ")) == ['""', '""', '"a"'], report


def test_check_lets_a_node_leave(tmp_path):
    """C10, S162: a placement is refused when it moves too much data after a node has left, though a join moves little."""
    report = run(BIN / "ringfort", "plugin", "check", LIB / "test-plugins/bad-numbers.so", "--cases", 10, cwd=tmp_path, code=1)
    assert "a node that leaves moves" in report, report


def test_check_ends_loops_of_plugins_with_a_check(tmp_path):
    """The check calls the plugin in a process of its own, also after its options were checked in another one. A loop ends
    there, too."""
    (tmp_path / "loops.c").write_text("""#include <ringfort/plugin.h>
static int32_t check(const void *options, struct rf_error *error) { (void)options; (void)error; return RF_OK; }
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{ for (volatile int i = 1; i;) { } return rf_keep(out, in->n_values - 1); }
RF_CONFLICT_PLUGIN("loops", "1", .check = check, .merge = merge);
""")
    run("gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", "loops.so", "loops.c", cwd=tmp_path)
    report = run(BIN / "ringfort", "plugin", "check", "loops.so", cwd=tmp_path, code=1)
    assert "it exceeded its CPU time limit" in report


def test_check_explains_global_variables(tmp_path):
    """The report names the usual reason of a fault."""
    report = run(BIN / "ringfort", "plugin", "check", LIB / "test-plugins/bad-memory.so", cwd=tmp_path, code=1)
    assert re.search(r"at offset 0x\w+ of the plugin: it writes to a global or static variable", report), report


@pytest.mark.parametrize("plugin", ["plugins/conflict-lww", "plugins/compaction-stl", "plugins/compaction-leveled",
                                    "plugins/conflict-siblings", "plugins/compaction-time-window", "plugins/placement-rack",
                                    "plugins/placement-simple", "test-plugins/conflict-largest", "plugins/conflict-json-merge",
                                    "plugins/conflict-crdt", "test-plugins/conflict-score",
                                    pytest.param("plugins/placement-copysets", marks=pytest.mark.slow)])
def test_check_accepts(plugin, tmp_path):
    """Plugins without a fault pass, and the check prints what a call costs."""
    report = run(BIN / "ringfort", "plugin", "check", LIB / f"{plugin}.so", "--cases", 300, cwd=tmp_path)
    assert "ok" in report and "FAILED" not in report and " ns" in report
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("plugin", ["plugins/hook-changelog", "test-plugins/hook-print"])
def test_check_accepts_hooks(plugin, tmp_path):
    """Hooks without a fault pass the check."""
    report = run(BIN / "ringfort", "plugin", "check", LIB / f"{plugin}.so", cwd=tmp_path, errors="replace")
    assert report.count("ok  ") == 3 and "FAILED" not in report


@pytest.mark.parametrize("fault", ["__builtin_trap();", pytest.param("return RF_FAILED;", marks=pytest.mark.slow)])
def test_check_finds_bad_hooks(fault, tmp_path):
    """A hook that cannot stand one kind of change is found."""
    (tmp_path / "hook-bad.c").write_text("""#include <ringfort/io_plugin.h>
static int32_t changes(void *instance, const struct rf_changes *in, struct rf_error *error)
{ (void)instance; (void)error; for (uint32_t i = 0; i < in->n; i++) { if (rf_change(in, i)->n_values > 1) { %s } } return RF_OK; }
RF_HOOK_PLUGIN("hook-bad", "1", .changes = changes);
""" % fault)
    run("gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", "hook-bad.so", "hook-bad.c", cwd=tmp_path)
    assert "FAILED    takes changes" in run(BIN / "ringfort", "plugin", "check", "hook-bad.so", cwd=tmp_path, code=1)


def test_check_takes_options(tmp_path):
    """Options are checked like those of a table file."""
    stl = LIB / "plugins/compaction-stl.so"
    run(BIN / "ringfort", "plugin", "check", stl, "min_merge=4", "--cases", 10, cwd=tmp_path)
    for words in (["min_merge=1"], ["min_merge"], ["minmerge=4"], ["min_merge=32", "max_merge=4"]):
        run(BIN / "ringfort", "plugin", "check", stl, *words, cwd=tmp_path, code=2)
    assert "purge_percent" in run(BIN / "ringfort", "plugin", "info", stl, cwd=tmp_path)


@pytest.mark.slow
def test_simulator_finds_a_failure(tmp_path):
    """`ringfort sim --plugin` runs clusters with the plugin, and any failure of a plugin ends the run."""
    for kind, bad in (("plugins/placement-simple", "bad-same-node"), ("plugins/compaction-stl", "bad-twice"),
                      ("test-plugins/conflict-largest", "bad-range")):
        words = ["--seeds", 2, "--seconds", 5, "--plugin"]
        run(BIN / "ringfort", "sim", *words, LIB / f"{kind}.so", cwd=tmp_path)
        done = subprocess.run([BIN / "ringfort", "sim", *map(str, words), LIB / f"test-plugins/{bad}.so"], text=True,
                              capture_output=True, timeout=300)
        assert done.returncode == 1 and f"{bad} has failed" in done.stderr, done.stderr


def test_simulator_tells_how_to_repeat_a_failure(tmp_path):
    """The arguments that it prints give the same failure again, as a shell reads them."""
    folder = tmp_path / "Ann's plugins"
    folder.mkdir()
    plugin = shutil.copy(LIB / "test-plugins/bad-same-node.so", folder)

    def fail(*words):
        done = subprocess.run([BIN / "ringfort", "sim", *words], text=True, capture_output=True, timeout=300, check=False)
        assert done.returncode == 1, done.stderr
        return done.stderr

    first = fail("--seeds", "3", "--seed", "17", "--seconds", "2", "--vnodes", "4", "--plugin", plugin)
    words = shlex.split(re.search(r"^failed: (.*)", first, re.M)[1], comments=True)
    assert "--vnodes" in words and "--seeds" not in words
    assert fail(*words) == first


def test_simulator_refuses_plugins_with_values_of_their_own():
    """The simulator cannot write the values of a plugin with `change`. It names the command that tests such a plugin."""
    done = subprocess.run([BIN / "ringfort", "sim", "--plugin", LIB / "plugins/conflict-crdt.so"], text=True, capture_output=True,
                          timeout=300)
    assert done.returncode == 1 and "test it with `ringfort plugin check`" in done.stderr, done.stderr


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """An installed tree, and an environment that knows only this one."""
    prefix = tmp_path_factory.mktemp("installed tree")
    run("cmake", "--install", BIN.parent, "--prefix", prefix, cwd="/")
    return prefix, {**os.environ, "PATH": f"{prefix}/bin:{os.environ['PATH']}"}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["conflict", "compaction", "placement", "index", "hook"])
def test_new_plugin_is_right(kind, installed, tmp_path):
    """What `plugin new` makes compiles without warnings, and passes the check."""
    prefix, env = installed
    made = run("ringfort", "plugin", "new", kind, "my-own", cwd=tmp_path, env=env)
    assert "my_own.c" in made and "plugin check build/my-own.so" in made
    run("cmake", "-B", "build", "-DCMAKE_C_FLAGS=-Werror -Wconversion", cwd=tmp_path, env=env)
    run("cmake", "--build", "build", cwd=tmp_path, env=env)
    run("ringfort", "plugin", "check", "build/my-own.so", "--cases", 300, cwd=tmp_path, env=env)
    run("ringfort", "plugin", "new", kind, "my-own", cwd=tmp_path, env=env, code=1)  # nothing is overwritten
    flags = run("pkg-config", "--cflags", "ringfort", cwd=tmp_path, env={**env, "PKG_CONFIG_PATH": f"{prefix}/lib/pkgconfig"})
    assert "include" in flags and (prefix / "include/ringfort/json.h").exists()


@pytest.mark.parametrize("kind", ["conflict", *(pytest.param(kind, marks=pytest.mark.slow) for kind in ("compaction", "placement", "index", "hook"))])
def test_five_commands(kind, installed, tmp_path):
    """C10: from an installed tree in another folder, five commands lead to a table that uses a new plugin: new, two to build, check
    and dev, which prints the requests to try."""
    env = {**installed[1], "RINGFORT_DEV_DIR": str(tmp_path / "cluster")}
    run("ringfort", "plugin", "new", kind, "my-own", cwd=tmp_path, env=env)
    for command in (tmp_path / "README.md").read_text().split("\n    ")[1].splitlines()[0].split("&&"):
        run(*command.split(), cwd=tmp_path, env=env)
    run("ringfort", "plugin", "check", "build/my-own.so", "--cases", 30, cwd=tmp_path, env=env)
    with subprocess.Popen(["ringfort", "dev", "--port", str(free_ports(6)), "--plugin", "build/my-own.so"], cwd=tmp_path, env=env,
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as dev:
        try:
            lines = list(iter(dev.stderr.readline, "Ctrl-C stops the cluster\n"))
            shown = "".join(lines)
            tries = "".join(line for line in lines if line.startswith("  curl "))
            done = run("bash", "-c", f'eval "$(ringfort dev env)"\n{tries}ringfort plugin ls', cwd=tmp_path, env=env)
            value = "Ymx1ZSBtdWc=" if kind == "index" else "aGVsbG8="  # the template's example, or "hello"
            assert done.count('"key":"k"') == 2 and f'"value":"{value}"' in done, shown + done
            assert re.search(r"^my-own +0\.1\.0 +my-own +0 +on$", done, re.M), done
            if kind == "hook":
                keys = pathlib.Path(re.search(r"Files of the hook on n1: (.*)", shown)[1]) / "keys"
                until(lambda: keys.exists() and keys.read_text() == "k was written\n", "the hook has the change")
        finally:
            dev.send_signal(signal.SIGINT)
        assert dev.wait(timeout=60) == 0


def test_dev_suggests_an_example_of_the_plugin(installed, tmp_path):
    """C10: the requests that `dev` prints work also with a plugin that refuses most values."""
    prefix, env = installed[0], {**installed[1], "RINGFORT_DEV_DIR": str(tmp_path / "cluster")}
    script = f"""eval "$(ringfort dev up --port {free_ports(6)} --plugin "$1" 2> shown)"; grep '^  curl ' shown | bash"""
    try:
        done = run("bash", "-c", script, "bash", prefix / "lib/ringfort/plugins/conflict-crdt.so", cwd=tmp_path, env=env)
    finally:
        subprocess.run(["ringfort", "dev", "down"], env=env, capture_output=True, check=False)
    assert '"value":"Mw=="' in done, done  # the counter is 3


def test_installed_documents(installed):
    """Links of the installed documentation lead to installed files."""
    assert not dead_links(installed[0] / "share/doc/ringfort")


@pytest.mark.scenario
@pytest.mark.parametrize("page", ["tutorial", *(pytest.param(page, marks=pytest.mark.slow) for page in ("compaction", "placement"))])
def test_tutorial(page, installed, tmp_path):
    """C10: the commands of these pages work from an installed tree in another folder, and print what the pages show."""
    guide = read("plugins/tutorial.md") if page == "tutorial" else read("plugins/policies.md", page.capitalize())
    follow_guide(guide, tmp_path, installed[1])
    for text in re.findall(r"^```c\n(.*?)^```", guide, re.S | re.M):
        assert text in (tmp_path / "my-merge/my_merge.c").read_text()
