"""Policies in C, C++ and Rust: what `plugin new` makes builds, passes the check and serves, and a refusal says how to build."""
import os
import re
import shutil
import subprocess

import pytest
from harness.cluster import BIN, ROOT
from harness.plugins import World, run
from harness.tables import make_table

ENV = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", "CARGO_NET_OFFLINE": "true",
       "CFLAGS": "-Werror -Wconversion", "CXXFLAGS": "-Werror -Wconversion", "RUSTFLAGS": "-D warnings"}
ONE_COPY = "replication: {n: 1, write_quorum: 1, read_quorum: 1}"
MERGE = """#include <ringfort/plugin.h>
#include <%s>
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out) { %s; return rf_keep(out, in->n_values - 1); }
RF_CONFLICT_PLUGIN("my-plugin", "1", .merge = merge);
"""


def large(*values):
    return pytest.param(*values, marks=pytest.mark.large)


def build(folder, kind, name, language, source=None, **env):
    """Makes a plugin, puts `source` in the place of its own, and builds it with the command that `plugin new` has printed."""
    made = run("ringfort", "plugin", "new", kind, name, "--language", language, cwd=folder, env=ENV)
    if source is not None:
        (folder / made.split()[0]).write_text(source.replace("my-plugin", name))
    run("sh", "-c", re.search(r"check it:\n(.*)", made)[1], cwd=folder, env={**ENV, **env})
    return folder / f"build/{name}.so"


def check(plugin, *options):
    report = run(BIN / "ringfort", "plugin", "check", plugin, *options, "--cases", 100, cwd=plugin.parent)
    assert "ok " in report and "FAILED" not in report


def complaint(*words, cwd, code):
    done = subprocess.run([BIN / "ringfort", "plugin", *words], cwd=cwd, text=True, capture_output=True)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stderr


def refusal(plugin):
    return complaint("check", plugin, cwd=plugin.parent, code=2)


@pytest.fixture(scope="module")
def world():
    one = World()
    with one.cluster:
        one.node.start()
        yield one


def serve(world, kind, plugin, table):
    shutil.copy(plugin, world.plugins)
    make_table(world.cluster, table, ONE_COPY, f"{kind}: {{plugin: {plugin.stem}}}")


@pytest.mark.needs("c++", "rust")
@pytest.mark.parametrize("language, merged", [("c", b"pear apple"), ("cpp", b"apple fig pear"), ("rust", b"apple fig pear")])
def test_conflict_template_serves(language, merged, world, tmp_path):
    """The template passes the check, and merges in a node: in C++ with a std::vector, and in Rust with a Vec."""
    plugin = build(tmp_path, "conflict", f"words-{language}", language)
    check(plugin)
    assert language != "rust" or "ABI 2.1" in run(BIN / "ringfort", "plugin", "info", plugin, cwd=tmp_path), "without `update` it loads into 0.2.0"
    serve(world, "conflict", plugin, language)
    assert world.node.put("k", "pear apple", table=language).ok and world.node.put("k", "fig apple", table=language).ok
    assert world.node.value("k", table=language) == merged


@pytest.mark.needs("c++", "rust")
@pytest.mark.parametrize("kind, language", [("placement", "rust"), large("placement", "cpp"), large("placement", "c"),
                                            ("compaction", "cpp"), large("compaction", "rust"), large("compaction", "c")])
def test_other_templates(kind, language, world, tmp_path):
    """They pass the check, and a node takes them for a table."""
    name = f"{kind}-{language}"
    plugin = build(tmp_path, kind, name, language)
    check(plugin)
    serve(world, kind, plugin, name)
    assert world.node.put("k", "v", table=name).ok
    assert re.search(rf"^{name} +0\.1\.0 +{name} +0 +on\b", world.cluster.ask(world.node, "plugin", "ls"), re.M)
    if kind == "placement" and language != "c":  # only a third of the check's nodes are in that rack
        assert "the fullest node holds 3." in run(BIN / "ringfort", "plugin", "check", plugin, "region=r01", "--cases", 1, cwd=tmp_path, code=1)


@pytest.mark.needs("c++", "rust")
@pytest.mark.parametrize("language", ["cpp", "rust"])
def test_index_templates(language, tmp_path):
    """They pass the check, and give the same terms as the template in C."""
    (tmp_path / "c").mkdir()
    plugin = build(tmp_path, "index", "words", language)
    report = run(BIN / "ringfort", "plugin", "check", plugin, "--against", build(tmp_path / "c", "index", "words", "c"), "--cases", 1000, cwd=tmp_path)
    assert "examples with terms: 2; examples that are valid queries: 1" in report
    assert language != "rust" or "1 passed" in run("cargo", "test", cwd=tmp_path, env=ENV)


@pytest.mark.needs("c++")
@pytest.mark.large
def test_hook_in_cxx(tmp_path):
    check(build(tmp_path, "hook", "my-hook", "C++"))


@pytest.mark.needs("c++")
@pytest.mark.large
def test_cxx_without_cmake(tmp_path):
    """The command in the template's README works, also without optimization."""
    run("ringfort", "plugin", "new", "conflict", "plain", "--language", "c++", cwd=tmp_path, env=ENV)
    command = re.search(r"g\+\+ .*?\n\n", (tmp_path / "README.md").read_text(), re.S)[0]
    for level in ("-O2", "-O0"):
        run("sh", "-c", command.replace("-O2", level), cwd=tmp_path)
        check(tmp_path / "plain.so")


@pytest.mark.needs("rust")
@pytest.mark.large
def test_cargo_test_and_debug_build(tmp_path):
    """The template's own test runs, and a build without --release loads too."""
    plugin = build(tmp_path, "conflict", "tested", "rust")
    assert "1 passed" in run("cargo", "test", cwd=tmp_path, env=ENV)
    run("cargo", "build", cwd=tmp_path, env=ENV)
    shutil.copy(tmp_path / "target/debug/libplugin.so", plugin)
    check(plugin)


@pytest.mark.needs("c++", "clang", "rust")
@pytest.mark.parametrize("suffix, compiler", [("cpp", "g++"), large("cpp", "clang++-22"), ("rs", "rustc")])
def test_library(suffix, compiler, world, tmp_path):
    """Strings, maps, sorting and formatting work in a node. A panic, what would throw, and a full arena fail one request with their
    reason, and the next one is served."""
    reasons = {"cpp": {"index": "std::out_of_range in basic_string::at", "memory": "more memory than the arena", "nothing": "empty std::optional"},
               "rs": {"index": "the len is 5 but the index is 99", "memory": "memory allocation of", "nothing": "there is nothing"}}[suffix]
    node, name = world.node, "library-" + compiler.replace("+", "")
    plugin = build(tmp_path, "conflict", name, suffix, (ROOT / f"tests/plugins/languages/library.{suffix}").read_text(), CXX=compiler)
    for word, reason in reasons.items():
        table = f"{name}-{word}"
        serve(world, "conflict", plugin, table)
        assert node.put("bad", word, table=table).ok and node.put("good", "banana", table=table).ok
        assert node.get("bad", table=table).json()["code"] == "RF-PLUGIN-FAILED"
        node.wait_log(reason)
        assert node.value("good", table=table) == b'"a=3 b=1 n=2 aaabnn 1.5"'
    if suffix == "rs":
        answer = node.put("k", b"\xff", table=table)
        assert answer.status_code == 422 and "invalid utf-8" in answer.text


@pytest.mark.needs("c++", "rust")
@pytest.mark.parametrize("language, suffix", [("c", "cpp"), ("cpp", "cpp"), ("rust", "rs")])
def test_messages_and_source_lines(language, suffix, tmp_path):
    """With the template's own build settings, the check shows the messages of the failing case, and the line of a crash in memcpy."""
    source = (ROOT / f"tests/plugins/languages/talkative.{suffix}").read_text()
    line = source[:source.index("// crashes")].count("\n") + 1
    plugin = build(tmp_path, "conflict", "talkative", language, source)
    report, verbose = (run(BIN / "ringfort", "plugin", "check", plugin, *words, cwd=tmp_path, code=1) for words in ([], ["--debug"]))
    assert re.search(r"^debug     merge: \d{4} bytes, 100%s\nFAILED", report, re.M), report
    assert re.search(rf"^The crash is in .* at (talkative\.\w+|lib\.rs):{line}\b", report, re.M), report
    assert verbose.count("debug  ") > 10 * report.count("debug  ")


@pytest.mark.needs("c++")
@pytest.mark.parametrize("compiler, header, code, advice", [
    ("gcc", "stdlib.h", "rf_put(out, malloc(1), 1)", "rf_alloc(in->arena"),
    ("gcc", "stdio.h", 'puts("x")', "no files, threads, clocks, heap or printf"),
    ("g++", "vector", "std::vector<int> all(in->n_values)", "ringfort_cxx_policy()"),
    ("g++ -s -static-libstdc++", "vector", "std::vector<int> all(in->n_values)", "ringfort_cxx_policy()")])
def test_ordinary_builds_get_advice(compiler, header, code, advice, tmp_path):
    (tmp_path / "x.c").write_text(MERGE % (header, code))
    run(*compiler.split(), "-shared", "-fPIC", f"-I{ROOT}/include", "-o", "my-plugin.so", "x.c", cwd=tmp_path)
    text = refusal(tmp_path / "my-plugin.so")
    assert advice in text and text.endswith("docs/plugins/languages.md\n"), text


@pytest.mark.needs("c++")
@pytest.mark.parametrize("header, code", [("sstream", "std::ostringstream text; text << in->flags"), large("iostream", "std::cerr << in->flags"),
                                          large("string", 'rf_put_number(out, std::stoi("1"))'), large("string", 'static std::string text("a")')])
def test_what_cxx_may_not_use(header, code, tmp_path):
    """It links, so that the author gets the loader's advice and not a list of duplicate symbols."""
    text = refusal(build(tmp_path, "conflict", "my-plugin", "c++", MERGE % (header, code)))
    assert re.search("without streams, stoi or static objects|do not include <iostream>", text), text


@pytest.mark.needs("rust")
def test_ordinary_rust_gets_advice(tmp_path):
    """A library without the crate, and a policy with `std`."""
    plugin, env = tmp_path / "my-plugin.so", {**ENV, "CARGO_PKG_VERSION": "1", "RUSTFLAGS": ""}
    rustc = ["rustc", "--edition", "2024", "-C", "strip=symbols", "--crate-type"]
    run(*rustc, "cdylib", "-o", plugin, "-", input="", cwd=tmp_path, env=env)
    assert "--language c|c++|rust` makes one that loads" in refusal(plugin)
    run(*rustc, "lib", "--crate-name", "ringfort", "--cfg", 'feature="std"', ROOT / "sdk/rust/src/lib.rs", cwd=tmp_path, env=env)
    run(*rustc, "cdylib", "-o", plugin, "--extern", "ringfort=libringfort.rlib", ROOT / "plugins/template/rust/conflict.rs", cwd=tmp_path, env=env)
    assert "Build Rust with no_std" in refusal(plugin)


def test_new_refuses_without_leaving_files(tmp_path):
    (tmp_path / "README.md").write_text("mine")
    assert "c, c++ or rust, not 'go'" in complaint("new", "conflict", "x", "--language", "go", cwd=tmp_path, code=64)
    assert "take c or c++" in complaint("new", "hook", "x", "--language", "rust", cwd=tmp_path, code=64)
    assert "not a valid plugin name" in complaint("new", "conflict", "", cwd=tmp_path, code=64)
    assert "README.md: it exists" in complaint("new", "conflict", "x", "--language", "Rust", cwd=tmp_path, code=1)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"README.md": "mine"}


UPDATES = {"cpp": """#include <ringfort/plugin.h>
#include <algorithm>
#include <vector>
static int32_t reverse(const rf_conflict_in *in, rf_conflict_out *out)
{
    std::vector<uint8_t> bytes(in->sent.data, in->sent.data + in->sent.size);
    std::reverse(bytes.begin(), bytes.end());
    out->ttl_s = 600;
    return in->n_values != 0 ? rf_fail(&out->error, RF_REFUSED, "taken") : rf_put(out, bytes.data(), bytes.size());
}
RF_UPDATE_PLUGIN("my-plugin", "1", reverse);
RF_EXAMPLE(one, "ab");
RF_EXAMPLE(other, "c");
""", "rust": """#![no_std]
use ringfort::conflict::{Call, Update, Updated};
struct Plugin;
impl Update for Plugin {
    type Options = ();
    fn update(call: &Call<()>, sent: &[u8], _now_ms: u64) -> ringfort::Result<Updated> {
        match call.values.first() {
            Some(_) => Err(ringfort::Error::Refused("taken".into())),
            None => Ok(Updated::Expiring(sent.iter().rev().copied().collect(), 600)),
        }
    }
}
ringfort::update_plugin!("my-plugin", Plugin);
ringfort::examples!("ab", "c");
"""}


@pytest.mark.needs("c++", "rust")
@pytest.mark.parametrize("language", UPDATES)
def test_an_update_serves(language, world, tmp_path):
    plugin = build(tmp_path, "conflict", f"once-{language}", language, UPDATES[language])
    check(plugin)
    serve(world, "conflict", plugin, plugin.stem)
    first, second = (world.node.request("PATCH", f"/api/v1/tables/{plugin.stem}/items/k", data="abc") for _ in range(2))
    assert first.text == "cba" and 500 < int(first.headers["Ringfort-TTL"]) <= 600
    assert (second.status_code, second.json()["detail"]) == (409, "taken")
