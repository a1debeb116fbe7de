"""Nodes of `./dev build aarch64` run under qemu-user, on the data of native ones and beside them."""
import itertools
import json
import os
import pathlib
import platform
import random
import re
import shutil

import pytest
from harness.cluster import BIN, ROOT, Cluster, Node, each, has_ended, until
from harness.engines import fill, flush, listed, wait_healthy
from harness.faultlib import Load, check_history, final_reads
from harness.roots import run
from harness.tables import make_table
from harness.without_keys import helpers_of

ARM = ROOT / "build/aarch64/bin"
TABLES = {
    "lz4": "compression: lz4",
    "zstd": "compression: zstd\ncompaction: {plugin: compaction-leveled}",
    "racks": "placement: {plugin: placement-rack}",
    "lmdb": "storage: {plugin: storage-lmdb}",
    "memory": "storage: {plugin: storage-memory}",
    "fields": "conflict: {plugin: conflict-json-merge}",
}
CRASHES = """#include <ringfort/plugin.h>
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out) { return rf_keep(out, 0); }
static int32_t show(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_bytes value = rf_value(in, 0)->bytes;
    return value.data[0] == 'C' ? *(volatile int *)8 : rf_put(out, value.data, value.size);
}
RF_CONFLICT_PLUGIN("crashes", "1", .capabilities = RF_MERGES, .merge = merge, .show = show);
"""

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="the other processor has to be x86-64")


class Mixed(Cluster):
    """The nodes in `emulated` start with the programs and plugins for aarch64. A test may set another folder of `plugins`."""

    def __init__(self, nodes, emulated=()):
        self.emulated, self.plugins = set(emulated), None
        super().__init__(nodes, start=False)

    def start(self, node):
        programs = ARM if node.name in self.emulated else BIN
        node.configure({"plugins.dir": f'"{self.plugins or programs.parent / "lib/ringfort/plugins"}"'})
        run(programs / "ringfort", "dev", "start", node.name, env={**os.environ, "RINGFORT_DEV_DIR": str(self.dir)})
        assert ("qemu" in pathlib.Path(f"/proc/{node.pid}/exe").resolve().name) == (programs == ARM)

    def change_to(self, emulated, end):
        each(end, self.nodes)
        self.emulated = set(emulated)
        self.start_all()


def write(cluster, items, generation, tables=TABLES):
    """New keys, also with bytes that are negative in a signed char, and new values of older ones. Half of them stay in the log."""
    rng = random.Random(generation)
    for half in ("flushed", "logged"):
        keys = [f"{prefix}/{half}/{number}" for prefix in ("all", f"größe-{generation}") for number in range(25)]
        new = {key: json.dumps({"text": "é" * rng.randrange(2000), "random": rng.random()}, ensure_ascii=False, separators=(",", ":"),
                               sort_keys=True).encode() for key in keys}
        for table in tables:
            fill(cluster.nodes[generation % len(cluster.nodes)], new, table)
        items |= new
        if half == "flushed":
            flush(*cluster.nodes)


def check(cluster, items, tables=TABLES):
    """Each node lists the items, and finds the replicas of each key."""
    for node in cluster.nodes:
        for table in tables:
            assert until(lambda: listed(node, table), f"{node.name} lists {table}") == items
            for key in sorted(items)[::25]:
                assert node.value(key, table=table, consistency="strong") == items[key]


def make_tables(cluster, tables=TABLES):
    for name in tables:
        make_table(cluster, name, TABLES[name.partition("-")[0]])


def test_to_aarch64_and_back(monkeypatch):
    """All nodes change at once, so no replica of the other kind can make up for one that misreads its files. The first journey has pages of
    64 KiB, and no LMDB: with such pages, qemu does not show a mapped file's growth. On the second the nodes are killed, so rows come from
    the write-ahead log, and a table in memory may lose its own."""
    with Mixed(3) as cluster:
        cluster.start_all()
        generations = itertools.count()
        for page_size, end, left_out in (("65536", Node.stop, "lmdb"), ("4096", Node.kill, "memory")):
            monkeypatch.setenv("QEMU_PAGESIZE", page_size)
            items, tables = {}, [f"{name}-{page_size}" for name in TABLES if name != left_out]
            make_tables(cluster, tables)
            for emulated in (("n1", "n2", "n3"), ()):
                write(cluster, items, next(generations), tables)
                cluster.change_to(emulated, end)
                check(cluster, items, tables)
        assert all(set(re.findall(r"damaged_\w+=(\d+)", node.log())) == {"0"} for node in cluster.nodes)


def test_mixed_cluster():
    """Both kinds agree on places, versions and the sums of repair, and stream rows to each other."""
    with Mixed(4, emulated=("n2", "n4")) as cluster:
        cluster.start_all()
        make_tables(cluster)
        items = {}
        with Load(cluster) as load:
            for generation in range(2):
                write(cluster, items, generation)
            load.progress()
        final_reads(cluster, load.history, load.keys)
        check_history(load.history)
        for node in cluster.nodes[:2]:
            node.kill()
            shutil.rmtree(node.dir / "data")
            node.start()
            until(lambda: {one["state"] for one in node.status()["nodes"]} == {"normal"}, f"{node.name} has its data again", 300)
            wait_healthy(cluster)
        check(cluster, items)


def test_largest_documents_are_merged():
    """The call of the plugin takes longer than 20 ms. That ends no node, and does not switch the plugin off."""
    with Mixed(3, emulated=("n1", "n2", "n3")) as cluster:
        cluster.start_all()
        make_table(cluster, "fields", "conflict: {plugin: conflict-json-merge, options: {max_size: 1MiB}}")
        pids = [node.pid for node in cluster.nodes]
        for value in (1, 2):
            document = {f"f{number:03}": [value] * 491 for number in range(1000)}
            text = json.dumps(document, separators=(",", ":"))
            assert len(text) == 991001
            answer = cluster.nodes[0].put("large", text, table="fields", w=3)
            assert answer.status_code == 201, answer.text
        flush(*cluster.nodes)
        assert all(json.loads(node.value("large", table="fields", consistency="strong")) == document for node in cluster.nodes)
        wait_healthy(cluster)
        assert [node.pid for node in cluster.nodes] == pids


def test_a_crash_ends_no_node():
    """The processor has no protection keys, so the plugin runs in a helper process."""
    with Mixed(1, emulated=("n1",)) as cluster:
        (node,), cluster.plugins = cluster.nodes, shutil.copytree(ARM.parent / "lib/ringfort/plugins", cluster.dir / "plugins")
        run("aarch64-linux-gnu-gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", cluster.plugins / "crashes.so", "-xc", "-", stdin=None, input=CRASHES)
        cluster.start_all()
        make_table(cluster, "bad", "replication: {n: 1, write_quorum: 1, read_quorum: 1}", "conflict: {plugin: crashes}")
        assert node.put("good", "v", table="bad").ok and node.put("poison", "C", table="bad").ok
        assert node.get("poison", table="bad").status_code == 500
        node.wait_log('event=plugin_failed plugin=crashes table=bad operation=show why="SIGSEGV with address 0x8')
        assert node.value("good", table="bad") == b"v" and helpers_of(node) and not has_ended(node)
