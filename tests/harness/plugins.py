"""Nodes with plugins that the test has built or taken away."""
import itertools
import re
import shutil
import subprocess

import pytest

from harness.cluster import BIN, ROOT, free_ports, until
from harness.edge import one_node

PLUGINS = BIN.parent / "lib/ringfort/plugins"
CONFLICT = """
#include <ringfort/plugin.h>
%(more)s
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{ return rf_keep(out, in->n_values - 1); }
RF_CONFLICT_PLUGIN("%(name)s", "1", .capabilities = RF_LATEST_WINS, .merge = %(merge)s);
"""
CRASHES = """
#include <ringfort/plugin.h>
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    if (in->key.size != 0 && in->key.data[0] == '!') __builtin_trap();
    return rf_put(out, "v", 1);
}
RF_CONFLICT_PLUGIN("conflict-crashes", "1", .capabilities = RF_MERGES, .merge = merge, .change = merge);
"""


class World:
    """One node with its own plugin directory, and a table `bad` beside `default`."""

    def __init__(self):
        self.cluster = one_node()
        self.node = self.cluster.nodes[0]
        self.node.stop()
        self.plugins = self.cluster.dir / "plugins"
        self.plugins.mkdir(mode=0o755)
        for shipped in PLUGINS.glob("*.so"):
            shutil.copy(shipped, self.plugins)
        self.node.configure({"plugins.dir": f'"{self.plugins}"'})

    def build(self, file, header=None, **fields):
        """Builds a plugin with one gcc command, as its author would."""
        source = self.cluster.dir / f"{file}.c"
        fields = {"more": "", "name": file, "merge": "merge", **fields}
        source.write_text(CONFLICT % fields)
        include = header or ROOT / "include"
        subprocess.run(["gcc", "-std=c11", "-O1", "-shared", "-fPIC", f"-I{include}", "-o", self.plugins / f"{file}.so", source],
                       check=True)

    def start(self, table):
        (self.cluster.dir / "tables.d/bad.yaml").write_text("version: 1\ntable: bad\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n" + table)
        self.node.start()

    def problem(self):
        return {t["name"]: t.get("problem") for t in self.node.status()["tables"]}["bad"]

    def only_bad_suffers(self, *sentences):
        """`status`, the log and answers contain the reason, and the other table works."""
        for sentence in sentences:
            assert sentence in self.problem(), self.problem()
        assert sentences[-1] in self.node.log()
        assert "event=plugin_refused" in self.node.log()
        answer = self.node.put("k", "v", table="bad")
        assert answer.status_code == 503 and sentences[0] in answer.json()["detail"]
        assert answer.json()["write_outcome"] == "not_applied"
        assert self.node.put("k", "v").status_code == 201 and self.node.value("k", consistency="strong") == b"v"
        assert self.node.request("GET", "/health/ready").status_code == 200
        for kind in ("write", "read", "strong"):
            health = self.node.request("GET", f"/health/cluster?for={kind}")
            assert health.status_code == 503 and health.json()["reason"] == "table"


    def compacted_by_default(self, *sentences):
        """The table works without its own strategy; `status` and the log have the reason."""
        for sentence in (*sentences, "compaction-stl compacts the table"):
            assert sentence in self.problem(), self.problem()
        assert "event=plugin_refused" in self.node.log()
        assert self.node.put("k", "v", table="bad").status_code == 201
        ready = self.node.request("GET", "/health/ready")
        assert ready.status_code == 200 and ready.json()["degraded_tables"] == 1


@pytest.fixture
def world():
    one = World()
    yield one
    one.cluster.close()


def add_test_plugin(cluster, name):
    """For a cluster that has not started: its nodes get the shipped plugins, and this one of tests/plugins."""
    plugins = shutil.copytree(PLUGINS, cluster.dir / "plugins")
    shutil.copy(PLUGINS.parent / f"test-plugins/{name}.so", plugins)
    plugins.chmod(0o755)
    for node in cluster.nodes:
        node.configure({"plugins.dir": f'"{plugins}"'})


def add_crashing_plugin(cluster):
    """For a cluster that has not started: its nodes get `conflict-crashes`, a merging plugin that crashes on keys that begin with "!"."""
    plugins = shutil.copytree(PLUGINS, cluster.dir / "plugins")
    plugins.chmod(0o755)
    subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", plugins / "conflict-crashes.so", "-x", "c", "-"], input=CRASHES,
                   text=True, check=True)
    for node in cluster.nodes:
        node.configure({"plugins.dir": f'"{plugins}"'})


def disable_crashing_plugin(cluster, table):
    """Writes to the table until all nodes have disabled `conflict-crashes`."""
    keys = itertools.count()

    def is_off(node):
        node.put(f"!{next(keys)}", "v", table=table)
        return node.metric("ringfort_plugin_off") != 0
    until(lambda: all([is_off(node) for node in cluster.nodes]), "all nodes have disabled the plugin")  # noqa: C419 (every node gets a write)


def take_plugins(node, *missing):
    """Starts the node again without these plugins."""
    node.stop()
    plugins = node.dir / f"plugins-{len(missing)}"
    shutil.copytree(BIN.parent / "lib/ringfort/plugins", plugins, ignore=shutil.ignore_patterns(*(f"{name}*" for name in missing)))
    plugins.chmod(0o755)
    node.configure({"plugins.dir": f'"{plugins}"'})
    node.start()


def run(*words, cwd, code=0, **more):
    done = subprocess.run([str(word) for word in words], cwd=cwd, text=True, capture_output=True, timeout=300, **more)
    assert done.returncode == code, (words, done.returncode, done.stdout[-3000:], done.stderr[-3000:])
    return done.stdout


def compile_plugin(plugin, source):
    """Builds a plugin with debug information, from a source file that it writes next to it."""
    plugin.with_suffix(".c").write_text(source)
    run("gcc", "-g", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", plugin, plugin.with_suffix(".c"), cwd=plugin.parent)
    return plugin


def follow_guide(guide, folder, env, cluster="cluster"):
    """Runs the commands of a page in one shell. Each block of commands must print the lines that the page shows, where `…` matches any text.
    `cluster` is the directory of the page's development cluster, relative to `folder`."""
    blocks = re.findall(r"^```(\w+)\n(.*?)^```", guide, re.S | re.M)
    commands = [text for kind, text in blocks if kind == "sh"]
    env = {**env, "RINGFORT_DEV_DIR": str(folder / cluster)}
    # Other clusters of this machine may use the usual ports.
    script = f"""ringfort() {{ if [ "$1 $2" = "dev up" ]; then set -- "$@" --port {free_ports(8)}; fi; command ringfort "$@"; }}\n"""
    for number, text in enumerate(commands):
        script += f"{text}echo; echo '== end {number}'\n"
    try:
        done = subprocess.run(["bash", "-uc", script], cwd=folder, env=env, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=600)
    finally:
        subprocess.run(["ringfort", "dev", "down"], env=env, capture_output=True, check=False)
    outputs = re.split(r"^== end \d+\n", done.stdout, flags=re.M)
    assert len(outputs) == len(commands) + 1, done.stdout
    shown = -1
    for kind, text in blocks:
        shown += kind == "sh"
        for line in text.splitlines() if kind == "text" else ():
            assert re.search(re.escape(line).replace("…", ".+"), outputs[shown]), f"no '{line}' in:\n{outputs[shown]}"
