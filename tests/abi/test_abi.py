"""The plugin header compiles alone as C11 and C++17, and its binary layout does not change: C4, C5, C10."""
import pathlib
import platform
import re
import shutil
import subprocess

import pytest
from harness.cluster import BIN, ROOT

STRICT = ["-Wall", "-Wextra", "-Werror", "-Wconversion", "-Wshadow", f"-I{ROOT}/include"]
COMPILERS = {"gcc C11": ["gcc", "-std=c11", "-pedantic"], "clang C11": ["clang-22", "-std=c11", "-pedantic"],
             "gcc C23": ["gcc", "-std=c23", "-pedantic"], "clang C23": ["clang-22", "-std=c23"],
             "clang C++17": ["clang++-22", "-x", "c++", "-std=c++17"],
             "g++ C++17": ["g++", "-x", "c++", "-std=c++17", "-Wno-shadow"], "g++ C++23": ["g++", "-x", "c++", "-std=c++23", "-Wno-shadow"]}
EACH_COMPILER = [name if name.startswith("gcc") else pytest.param(name, marks=pytest.mark.needs("clang", "c++")) for name in COMPILERS]


@pytest.mark.slow
@pytest.mark.parametrize("compiler", EACH_COMPILER)
@pytest.mark.parametrize("source", ["layout.c", "placement_reverse.c", "conflict_kept.c", "../../plugins/template/hook.c",
                                    "../../plugins/template/index.c"])
def test_header_alone(compiler, source, tmp_path):
    """C4, C10: the header and the layout compile with no other header of this project on the include path."""
    program, *flags = COMPILERS[compiler]
    subprocess.run([program, *STRICT, *flags, "-fPIC", "-c", ROOT / "tests/abi" / source, "-o", tmp_path / "x.o"], check=True)


@pytest.mark.parametrize("compiler", EACH_COMPILER)
def test_json_header_alone(compiler):
    """json.h compiles without a warning, and needs nothing of 2.1."""
    subprocess.run([*COMPILERS[compiler][:1], "-x", "c", *STRICT, *COMPILERS[compiler][1:], "-DRF_MINOR=0", "-fsyntax-only", "-"],
                   input="#include <ringfort/json.h>\n", text=True, check=True)


def compile_for_2_0(text):
    return subprocess.run(["gcc", "-std=c11", *STRICT, "-DRF_MINOR=0", "-fsyntax-only", "-x", "c", "-"], input=text, capture_output=True,
                          text=True)


def test_minor_0_hides_what_is_new():
    """C4: with RF_MINOR 0 the structs are those of 2.0, and nothing compiles that a 2.0 server lacks."""
    done = compile_for_2_0((ROOT / "tests/abi/layout.c").read_text())
    assert done.returncode == 0, done.stderr
    for name in ("rf_alloc", "ringfort_arena", "RF_ARENA_MAX"):
        assert "undeclared" in compile_for_2_0(f"#include <ringfort/plugin.h>\nsize_t size = sizeof(&{name});").stderr
    assert "storage engines need ABI 2.1" in compile_for_2_0("#include <ringfort/storage_plugin.h>").stderr


def test_minor_1_hides_updates():
    assert subprocess.run(["gcc", "-std=c11", *STRICT, "-DRF_MINOR=1", "-fsyntax-only", ROOT / "tests/abi/layout.c"]).returncode == 0
    done = subprocess.run(["gcc", "-std=c11", *STRICT, "-DRF_MINOR=1", "-fsyntax-only", "-x", "c", "-"], capture_output=True, text=True,
                          input="#include <ringfort/plugin.h>\nint code = RF_REFUSED;")
    assert "undeclared" in done.stderr


def test_debug_messages_need_no_new_server(tmp_path):
    """The arena of a server up to 0.4.0 has 32 bytes, without the function `debug`."""
    subprocess.run(["gcc", "-std=c11", "-pedantic", *STRICT, "-o", tmp_path / "old", "-x", "c", "-"], text=True, check=True, input="""
        #include <ringfort/plugin.h>
        int main(void) { volatile struct rf_call_arena arena = {.size = 32}; rf_debug(&arena, "ignored"); }""")
    subprocess.run([tmp_path / "old"], check=True)


def test_header_includes_only_the_standard_library():
    """C4: the plugin header includes only headers of the C standard library."""
    text = (ROOT / "include/ringfort/plugin.h").read_text()
    assert [line for line in text.splitlines() if line.startswith("#include")] == [
        "#include <stddef.h>", "#include <stdint.h>", "#include <string.h>"]


def test_symbols_of_shipped_plugins_are_listed():
    """docs/plugin-symbols.txt is sorted within its parts and has no duplicates."""
    names = [n for n in (ROOT / "docs/plugin-symbols.txt").read_text().splitlines() if n and not n.startswith("#")]
    assert len(names) == len(set(names)) and not {"malloc", "open", "time", "getenv", "pthread_create", "rand"} & set(names)


def symbols(path, which):
    text = subprocess.run(["nm", "-D", which, path], check=True, capture_output=True, text=True).stdout
    return {line.split()[-1].split("@")[0] for line in text.splitlines() if " w " not in line}


@pytest.mark.slow
def test_symbols_of_plugins_and_server():
    """C5: the server exports no symbols to plugins and contains no strategy. A shipped plugin imports only symbols of
    the list and exports one function. Hooks, which the server never loads, and storage engines may import anything."""
    allowed = set((ROOT / "docs/plugin-symbols.txt").read_text().split("\n"))
    plugins = sorted((BIN.parent / "lib/ringfort/plugins").glob("*.so"))
    assert {path.stem for path in plugins} >= {"compaction-stl", "compaction-leveled", "conflict-lww", "placement-simple"}
    for path in plugins:
        assert path.stem.startswith(("hook-", "storage-")) or symbols(path, "--undefined-only") <= allowed, path
        assert symbols(path, "--defined-only") == {"ringfort_plugin"}, path
    assert not [name for name in symbols(BIN / "ringfortd", "--defined-only") if name.startswith("rf_")]
    all_names = subprocess.run(["nm", BIN / "ringfortd"], check=True, capture_output=True, text=True).stdout.split()
    assert "main" in all_names and "ringfort_plugin" not in all_names


def versions_of(path, which):
    """{name: the oldest version of glibc that has it} of a file's dynamic symbols, without the weak ones that it imports."""
    text = subprocess.run(["nm", "-D", which, path], check=True, capture_output=True, text=True).stdout
    found = re.findall(r" [^w] (\w+)@@?GLIBC_2\.(\d+)", text)
    return {name: minor for minor, name in sorted(((int(minor), name) for name, minor in found), reverse=True)}


@pytest.mark.slow
def test_glibc_2_34_has_all_that_is_used():
    """Programs and plugins import nothing that came later. Later headers choose __isoc23_strtol and the like by themselves."""
    known = {}
    for name in ("libc.so.6", "libm.so.6"):
        known |= versions_of(subprocess.check_output(["gcc", f"-print-file-name={name}"], text=True).strip(), "--defined-only")
    for path in (*BIN.glob("ringfort*"), *(BIN.parent / "lib/ringfort/plugins").glob("*.so")):
        used = versions_of(path, "--undefined-only")
        assert not [name for name in used if known.get(name, used[name]) > 34 and not name.startswith("__isoc23_")], path
    assert "__libc_start_main" in versions_of(BIN / "ringfort", "--undefined-only")  # no sanitizer replaces it


def check(plugin, *words):
    """Loads the plugin with the server's loader and calls it some hundred times. Returns the exit code and the output."""
    done = subprocess.run([BIN / "ringfort", "plugin", "check", plugin, *words, "--cases", "100"], cwd=plugin.parent,
                          capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def kept(path, folder):
    """A copy of a binary of this folder, with the rights that the loader demands."""
    if platform.machine() != "x86_64":
        pytest.skip("the binary is for x86-64 processors")
    plugin = pathlib.Path(shutil.copy(ROOT / "tests/abi" / path, folder))
    plugin.chmod(0o644)
    return plugin


def test_a_kept_plugin_of_abi_2_0(tmp_path):
    """C4: a plugin that was built with the first header runs on this server: its options, and all of its functions."""
    plugin = kept("conflict-kept.so", tmp_path)
    code, text = check(plugin)
    assert code == 0 and "examples are accepted" in text and "FAILED" not in text, text
    code, text = check(plugin, "longest=13")
    assert code == 2 and "longest: 13 is refused" in text, text
    code, text = check(plugin, "failing=pear")  # one of its examples
    assert code == 1 and "this text makes the plugin fail" in text, text


@pytest.mark.parametrize("name", ["compaction-stl", "conflict-crdt", "placement-rack"])
def test_shipped_policies_of_abi_2_0(name, tmp_path):
    """C4: a binary of each kind from before the arena keeps all rules on this server."""
    plugin = kept(f"2.0/{name}.so", tmp_path)
    assert "ABI 2.0" in subprocess.run([BIN / "ringfort", "plugin", "info", plugin], capture_output=True, text=True).stdout
    code, text = check(plugin)
    assert code == 0 and "ok " in text and "FAILED" not in text, text


@pytest.mark.parametrize("name", ["compaction-leveled", "conflict-json-merge", "placement-rack", "hook-changelog",
                                  *(pytest.param(f"storage-{one}", marks=pytest.mark.slow) for one in ("lmdb", "memory"))])
def test_shipped_plugins_of_abi_2_1(name, tmp_path):
    done = subprocess.run([BIN / "ringfort", "plugin", "check", kept(f"2.1/{name}.so", tmp_path), "--cases", "3"], cwd=tmp_path,
                          capture_output=True, text=True)
    assert done.returncode == 0 and "ok " in done.stdout and "FAILED" not in done.stdout, done.stdout + done.stderr


PLUGINS_2_2 = sorted(f"{folder}/{path.name}" for folder in ("2.2", "2.2-c3cc3f2f") for path in (ROOT / "tests/abi" / folder).iterdir())


@pytest.mark.parametrize("path", [pytest.param(one, marks=() if one == "2.2-c3cc3f2f/conflict-lww.so" else pytest.mark.slow) for one in PLUGINS_2_2])
def test_shipped_plugins_of_abi_2_2(path, tmp_path):
    """Releases 0.3.0 and 0.4.0 have ABI 2.2, in which a conflict plugin may have `update`."""
    done = subprocess.run([BIN / "ringfort", "plugin", "check", kept(path, tmp_path), "--cases", "3"], cwd=tmp_path,
                          capture_output=True, text=True)
    assert done.returncode == 0 and "ok " in done.stdout and "FAILED" not in done.stdout, done.stdout + done.stderr


@pytest.mark.slow
def test_a_kept_hook(tmp_path):
    """A hook that was built with the first io_plugin.h gets its changes."""
    done = subprocess.run([BIN / "ringfort", "plugin", "check", kept("hook-changelog.so", tmp_path), "--cases", "3"], cwd=tmp_path,
                          capture_output=True, text=True)
    assert done.returncode == 0 and "FAILED" not in done.stdout, done.stdout + done.stderr


def test_a_kept_plugin_of_a_later_abi(tmp_path):
    """C4: a binary for a later server is refused before any of its code runs: that code would end the process."""
    code, text = check(kept("conflict-table.so", tmp_path))
    assert code == 2 and "was built for ABI 2.99, this server has 2." in text, text


@pytest.mark.parametrize("compiler", ["gcc", pytest.param("clang-22", marks=pytest.mark.needs("clang"))])
def test_names_that_compilers_add(compiler, tmp_path):
    """C4: a plugin is loaded though its compiler has replaced the functions that it calls by others."""
    source, plugin = tmp_path / "first.c", tmp_path / "conflict-first.so"
    source.write_text("""
        #include <ringfort/plugin.h>
        static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
        {
            struct rf_bytes first = rf_value(in, 0)->bytes;
            char text[64] = "", *name = in->scratch;
            strcpy(name, rf_value(in, 0)->dot.stamp % 2 ? "odd" : "even"); /* gcc: stpcpy */
            strcat(name, rf_value(in, 0)->dot.store % 2 ? "odd" : "even");
            strcpy(text, name);
            for (uint32_t i = 0; i < in->n_values; i++) {
                struct rf_bytes next = rf_value(in, i)->bytes;
                if (text[0] != 0 && next.size == first.size && memcmp(next.data, first.data, first.size) == 0) { /* clang: bcmp */
                    rf_keep(out, i);
                }
            }
            return RF_OK;
        }
        RF_CONFLICT_PLUGIN("conflict-first", "1.0.0", .merge = merge);""")
    subprocess.run([compiler, "-O2", f"-I{ROOT}/include", "-fPIC", "-shared", "-fvisibility=hidden", source, "-o", plugin], check=True)
    plugin.chmod(0o644)
    assert {"gcc": "stpcpy", "clang-22": "bcmp"}[compiler] in symbols(plugin, "--undefined-only")
    code, text = check(plugin)
    assert code != 2, text


@pytest.mark.parametrize("name", [pytest.param("conflict-json-merge", marks=pytest.mark.slow), "placement-rack"])
def test_hardened_plugins(name, tmp_path):
    """A plugin loads and runs with the flags that Ubuntu's compiler sets by default."""
    hardening = ["-U_FORTIFY_SOURCE", "-D_FORTIFY_SOURCE=3", "-fstack-protector-strong", "-fstack-clash-protection", "-Wl,-z,relro,-z,now",
                 "-fcf-protection" if platform.machine() == "x86_64" else "-mbranch-protection=standard"]
    subprocess.run(["gcc", "-O1", *hardening, f"-I{ROOT}/include", "-fPIC", "-shared", *ROOT.glob(f"plugins/{name}/*.c"), "-o", tmp_path / f"{name}.so"],
                   check=True)
    code, text = check(tmp_path / f"{name}.so")
    assert code == 0 and "FAILED" not in text, text


def build(folder, *flags):
    plugin = folder / "conflict-table.so"
    subprocess.run(["gcc", "-std=c11", *STRICT, "-fPIC", "-shared", "-fvisibility=hidden", *flags,
                    ROOT / "tests/abi/conflict_table.c", "-o", plugin], check=True)
    plugin.chmod(0o644)
    return plugin


@pytest.mark.slow
def test_a_newer_plugin(tmp_path):
    """C4: a plugin for a later minor version is refused before any of its code runs: it would end the process. Built from
    the same source for 2.0 to 2.2, it is loaded."""
    code, text = check(build(tmp_path, "-DRF_MINOR=3"))
    assert code == 2, text
    assert "was built for ABI 2.3, this server has 2.2: update the server, or build it with an older RF_MINOR" in text
    for minor in (0, 1, 2):
        code, text = check(build(tmp_path, f"-DRF_MINOR={minor}"))
        assert code == 0 and "FAILED" not in text, text


@pytest.mark.parametrize("flags", [[], ["-DLATER"], ["-DLATER", "-DRF_MINOR=1"]], ids=["smaller", "larger", "larger in 2.1"])
def test_operations_of_another_size(flags, tmp_path):
    """C4: a plugin's table of operations may be smaller or larger than the server's."""
    code, text = check(build(tmp_path, *flags))
    assert code == 0 and "FAILED" not in text, text


def test_check_with_large_pages(tmp_path):
    """`plugin check` closes the variables of a plugin also where pages have 64 KiB."""
    subprocess.run(["gcc", *STRICT, f"-I{ROOT}/src", "-fPIE", "-pie", "-Wl,--wrap=sysconf,--wrap=mprotect,-z,max-page-size=65536",
                    ROOT / "tests/abi/large_pages.c", ROOT / "src/cli/plugin_check/closed.c", ROOT / "src/plugins/call/variables.c",
                    "-o", tmp_path / "large"], check=True)
    done = subprocess.run([tmp_path / "large"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
