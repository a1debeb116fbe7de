"""A bad plugin is refused before its code runs, with a message that names the difference, and does not affect other
tables (C1, C3, C4, C6)."""
import os
import pathlib
import subprocess

import pytest
from harness.cluster import until
from harness.data_files import levels_of_tables
from harness.edge import Process, start_fails

ROOT = pathlib.Path(__file__).parents[3]


def test_missing(world):
    """A missing plugin disables only its table."""
    world.start("conflict: {plugin: conflict-nowhere}\n")
    world.only_bad_suffers("plugin 'conflict-nowhere' is rejected", "No such file or directory")


def test_foreign_abi_runs_no_code(world):
    """A plugin for another major version of the ABI is refused, and its constructor does not run."""
    header = world.cluster.dir / "include/ringfort"
    header.mkdir(parents=True)
    text = (ROOT / "include/ringfort/plugin.h").read_text()
    (header / "plugin.h").write_text(text.replace("#define RF_MAJOR 2u", "#define RF_MAJOR 3u"))
    witness = world.cluster.dir / "witness"
    world.build("conflict-alien", header.parent, more=f"""
#include <fcntl.h>
__attribute__((constructor)) static void run(void) {{ (void)open("{witness}", O_CREAT | O_WRONLY, 0600); }}
""")
    world.start("conflict: {plugin: conflict-alien}\n")
    world.only_bad_suffers("it was built for ABI 3.2, this server has 2.2", "update the server")
    assert not witness.exists()


def test_forbidden_import_runs_no_code(world):
    """A plugin that imports functions for opening files is refused before dlopen, because of its symbols."""
    witness = world.cluster.dir / "witness"
    world.build("conflict-writer", more=f"""
#include <fcntl.h>
__attribute__((used)) static void run(void) {{ (void)open("{witness}", O_CREAT | O_WRONLY, 0600); }}
""")
    world.start("conflict: {plugin: conflict-writer}\n")
    world.only_bad_suffers("it imports 'open'; a policy plugin may import only")
    assert not witness.exists()


def test_no_note(world):
    """A shared object without a Ringfort note is refused."""
    (world.cluster.dir / "x.c").write_text("int x;\n")
    subprocess.run(["gcc", "-shared", "-fPIC", "-o", world.plugins / "conflict-blank.so", world.cluster.dir / "x.c"], check=True)
    world.start("conflict: {plugin: conflict-blank}\n")
    world.only_bad_suffers("it has no Ringfort note")


def test_no_elf(world):
    """A file that is not an ELF object is refused."""
    (world.plugins / "conflict-text.so").write_text("#!/bin/sh\n")
    world.start("conflict: {plugin: conflict-text}\n")
    world.only_bad_suffers("it is not an ELF file")


def test_wrong_kind(world):
    """A plugin of another kind is refused."""
    world.start("conflict: {plugin: placement-simple}\n")
    world.only_bad_suffers("'placement-simple' is a placement plugin, a conflict plugin is needed here")


def test_wrong_name(world):
    """A plugin whose name differs from its file name is refused."""
    world.build("conflict-a", name="conflict-b")
    world.start("conflict: {plugin: conflict-a}\n")
    world.only_bad_suffers("calls itself 'conflict-b'; a plugin's file is named after it")


def test_missing_operation(world):
    """A plugin without its main operation is refused."""
    world.build("conflict-lazy", merge="NULL")
    world.start("conflict: {plugin: conflict-lazy}\n")
    world.only_bad_suffers("its main operation (merge) is missing")


def test_unused_operation(world):
    """A plugin with an operation that the server would never call is refused."""
    world.build("conflict-unused", merge="merge, .change = merge")
    world.start("conflict: {plugin: conflict-unused}\n")
    world.only_bad_suffers("it has the operation `change`, which is called only for plugins with .capabilities = RF_MERGES")


def test_writable_file(world):
    """A plugin that other users may write is refused."""
    world.build("conflict-open")
    os.chmod(world.plugins / "conflict-open.so", 0o666)
    world.start("conflict: {plugin: conflict-open}\n")
    world.only_bad_suffers("may be written by others; chmod go-w it")


def test_symbolic_link(world):
    """A symbolic link in place of a plugin is refused."""
    world.build("conflict-real")
    (world.plugins / "conflict-link.so").symlink_to(world.plugins / "conflict-real.so")
    world.start("conflict: {plugin: conflict-link}\n")
    world.only_bad_suffers("cannot open")


def test_writable_directory(world):
    """If other users may write to the plugin directory, no plugin is loaded and no table works. The node reports the
    reason, and is not ready, since every request gets 503 (D19)."""
    os.chmod(world.plugins, 0o777)
    with Process(world.node.dir / "ringfort.yaml", world.cluster.dir.parent / "no_table.log") as server:
        server.wait_log("event=ring ")
        for table in world.node.status()["tables"]:
            assert "the plugin directory" in table["problem"] and "may be written by others" in table["problem"]
        assert world.node.put("k", "v").status_code == 503
        ready = world.node.request("GET", "/health/ready")
        assert ready.status_code == 503 and ready.json()["reason"] == "no_table"
        assert world.node.request("GET", "/health/cluster?for=write").status_code == 503
        assert world.node.request("GET", "/health/live").status_code == 200


@pytest.mark.smoke
def test_out_of_tree_plugin(world):
    """A plugin that one compiler command built from the public header alone loads, and its options are checked first.
    The older kind of symbol table, which some linkers write, works too."""
    def build():
        subprocess.run(["gcc", "-shared", "-fPIC", "-Wl,--hash-style=sysv", f"-I{ROOT}/include", "-o",
                        world.plugins / "placement-reverse.so", ROOT / "tests/abi/placement_reverse.c"], check=True)
    build()
    world.start("placement: {plugin: placement-reverse, options: {skip: 3, strict: true, region: north}}\n")
    assert world.problem() is None
    assert world.node.put("k", "v", table="bad").status_code == 201
    loaded = {p["name"]: p for p in world.node.status()["plugins"]}["placement-reverse"]
    assert loaded["version"] == "0.1.0"
    # Replacing the file does not affect the running server.
    (world.plugins / "placement-reverse.so").write_bytes(b"")
    assert world.node.put("k", "w", table="bad").status_code == 201
    build()
    world.node.stop()
    table = world.cluster.dir / "tables.d/bad.yaml"
    good = table.read_text()
    for options, expected in (("{skp: 3}", "placement-reverse has no option 'skp'; did you mean 'skip'?"),
                              ("{skip: 10}", "placement-reverse.skip: 10 is above the allowed 9"),
                              ("{strict: maybe}", "placement-reverse.strict: "), ("[1]", "options: expected a map"),
                              ("{region: northwest}", "placement-reverse.region: longer than 7 bytes"),
                              ("{region: nowhere}", "rejects its options: there is no region nowhere"),
                              ("{skip: 7, strict: true}", "skip: 7 and strict: true exclude each other")):
        table.write_text(good.replace("{skip: 3, strict: true, region: north}", options))
        code, text = start_fails(world.node.dir / "ringfort.yaml")
        assert code == 2 and expected in text, text


PLACEMENT = """#include <ringfort/plugin.h>
static int32_t place(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    for (uint32_t i = 0; i < in->n_positions * in->copies; i++) {
        out->replicas[i] = %s;
    }
    return %s;
}
RF_PLACEMENT_PLUGIN("placement-liar", "1", .place = place);
"""


@pytest.mark.slow
@pytest.mark.parametrize("node,code", [("99", "RF_OK"), ("(uint16_t)in->n_nodes", "RF_OK"), ("0", "RF_FAILED")])
def test_placement_answers_wrongly(world, node, code):
    """A wrong result disables the plugin for its table: status, log, health and answers have the reason. The other
    table works (C6)."""
    source = world.cluster.dir / "liar.c"
    source.write_text(PLACEMENT % (node, code))
    subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", world.plugins / "placement-liar.so", source], check=True)
    world.start("placement: {plugin: placement-liar}\n")
    assert "placement plugin returned an invalid result" in world.problem()
    lines = [line for line in world.node.log().splitlines() if "event=plugin_disabled" in line]
    assert len(lines) == 1 and "table=bad plugin=placement-liar" in lines[0]
    for answer in (world.node.put("k", "v", table="bad"), world.node.get("k", table="bad")):
        assert answer.status_code == 503 and "placement plugin" in answer.json()["detail"]
    assert world.node.request("GET", "/health/cluster?for=write").status_code == 503
    assert world.node.put("k", "v").status_code == 201 and world.node.value("k", consistency="strong") == b"v"


@pytest.mark.slow
def test_leveled_table_beside_a_size_tiered_one(world):
    """S57, S58, S64, C3: a table uses compaction-leveled with its own options, and its merges write files of level 1.
    The other table uses the default, which has no levels. No row is lost."""
    world.start("compaction: {plugin: compaction-leveled, options: {fanout: 4, table_size: 8MiB, level0_files: 2}}\n")
    node = world.node
    assert world.problem() is None
    for round in range(5):
        for i in range(20):
            for table in ("bad", "default"):
                assert node.put(f"k{i}", f"{round}/{i}", table=table).status_code == 201
        assert node.request("POST", "/admin/v1/flush").status_code == 200
    until(lambda: any(levels & {1, 2} for levels in levels_of_tables(node.dir / "data").values()),
          lambda: f"level 0 was merged: {node.log()}")
    assert node.request("POST", "/admin/v1/compactions?wait=true").status_code == 200
    assert sorted(map(max, levels_of_tables(node.dir / "data").values())) == [0, 1]
    for i in range(20):
        for table in ("bad", "default"):
            assert node.value(f"k{i}", table=table) == f"4/{i}".encode()


def test_leveled_options_are_checked(world):
    """S58, S64: an option that the plugin does not allow prevents the start, and the message names its place."""
    bad = world.cluster.dir / "tables.d/bad.yaml"
    bad.write_text("version: 1\ntable: bad\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n"
                   "compaction: {plugin: compaction-leveled, options: {fanout: 1, tablesize: 8MiB}}\n")
    code, output = start_fails(world.node.dir / "ringfort.yaml")
    assert code == 2 and "bad.yaml:4:60: error: compaction-leveled.fanout: 1 is below" in output, output
    assert "table_size" in output
