"""A cluster with a hook, which is shipped or built by the test."""
import json
import shutil
import subprocess

from harness.cluster import BIN, ROOT, Cluster, has_ended

LIB = BIN.parent / "lib/ringfort"
TABLE = "version: 1\ntable: tracked\nreplication: {{n: {n}, write_quorum: {w}, read_quorum: {w}}}\nhooks: [{hook}]\n"
HOOK = """#include <ringfort/io_plugin.h>
#include <stdio.h>
#include <unistd.h>
static const char *dir;
static int32_t start(const struct rf_hook_in *in, void **ret_instance, struct rf_error *error)
{ (void)ret_instance; (void)error; dir = in->dir; return RF_OK; }
static int exists(const char *name)
{ char path[4096]; snprintf(path, sizeof(path), "%%s/%%s", dir, name); return access(path, F_OK) == 0; }
/* Writes one line for each change: gap, key. */
static void note(const struct rf_changes *in)
{
    char path[4096];
    snprintf(path, sizeof(path), "%%s/seen", dir);
    FILE *file = fopen(path, "a");
    for (uint32_t i = 0; i < in->n; i++) {
        const struct rf_change *change = rf_change(in, i);
        fprintf(file, "%%s%%.*s\\n", change->gap ? "GAP" : "", (int)change->key.size, (const char *)change->key.data);
    }
    fclose(file);
}
static int32_t changes(void *instance, const struct rf_changes *in, struct rf_error *error)
{ (void)instance; (void)error; %s note(in); return RF_OK; }
RF_HOOK_PLUGIN("%s", "1", .open = start, .changes = changes);
"""


class World:
    """A cluster whose table `tracked` has a hook."""
    def __init__(self, nodes=1):
        self.cluster = Cluster(nodes, start=False)
        self.node = self.cluster.nodes[0]
        self.plugins = self.cluster.dir / "plugins-of-test"
        self.plugins.mkdir(mode=0o755)
        for path in LIB.glob("plugins/*.so"):
            shutil.copy(path, self.plugins)
        self.files = self.node.dir / "data/hooks/tracked/hook-changelog/files"

    def build(self, name, body):
        """Builds a hook whose function `changes` has this body."""
        source = self.cluster.dir / f"{name}.c"
        source.write_text(HOOK % (body, name))
        subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", self.plugins / f"{name}.so", source], check=True)

    def start(self, hook="{plugin: hook-changelog}"):
        """Starts the nodes with the hook, or starts them again."""
        n = len(self.cluster.nodes)
        (self.cluster.dir / "tables.d/tracked.yaml").write_text(TABLE.format(n=n, w=n // 2 + 1, hook=hook))
        for node in self.cluster.nodes:
            if not has_ended(node):
                node.stop()
            node.configure({"plugins.dir": f'"{self.plugins}"', "plugins.allow_io": "true"})
        self.cluster.start_all()

    def put(self, key, value):
        answer = self.node.put(key, value, table="tracked")
        assert answer.status_code == 201, answer.text
        return answer.json()["version"]

    def changes(self, files=None):
        """All complete lines, in their order."""
        lines = []
        for path in sorted((files or self.files).glob("changes-*.ndjson")):
            lines += [json.loads(line) for line in path.read_text().split("\n")[:-1]]
        return lines

    def plugin_ls(self):
        directory = self.cluster.dir
        return self.cluster.cli("plugin", "ls", "--url", self.node.url, "--ca", directory / "ca.crt", "--token-file",
                                directory / "token").stdout

    def hook_pid(self):
        """The process of the hook."""
        found = subprocess.run(["pgrep", "-P", str(self.node.pid), "-x", "ringfort-plugin"], capture_output=True, text=True)
        return int(found.stdout) if found.stdout else None
