"""Tables with secondary indexes, and index plugins that a test builds."""
import json
import shutil

from harness.cluster import until
from harness.plugins import PLUGINS, compile_plugin
from harness.preload import preloaded

# Indexes an item by its first byte, or its last one with the option `last`. It crashes on values that begin with "!", gives those that begin
# with "*" more terms than an item may have, and answers every query with the term "a".
BYTE_PLUGIN = """
#include <ringfort/index_plugin.h>
struct options { int64_t last; };
RF_BOOL(last, 0, "index the last byte");
static int32_t terms(const struct rf_index_in *in, struct rf_index_out *out)
{
    const struct options *options = in->options;
    if (in->value.size == 0) return RF_OK;
    if (in->value.data[0] == '!') __builtin_trap();
    for (uint32_t i = 0; in->value.data[0] == '*' && i < 40000; i++) rf_term(out, &i, sizeof(i));
    return rf_term(out, in->value.data + (options->last ? in->value.size - 1 : 0), %(size)d);
}
static int32_t query(const struct rf_index_in *in, struct rf_index_out *out) { return rf_match_prefix(out, "a", 1); }
RF_INDEX_PLUGIN("index-byte", "%(version)s", .format = %(format)d, .terms = terms, .query = query);
"""


def install_byte_plugin(cluster, **changes):
    """Builds it once, and copies it to the plugin directories of all nodes."""
    fields = {"version": "1.0.0", "format": 1, "size": 1, **changes}
    plugin = compile_plugin(cluster.dir / "index-byte.so", BYTE_PLUGIN % fields)
    for node in cluster.nodes:
        shutil.copy(plugin, node.dir / "plugins")


def give_plugin_dirs(cluster):
    """For a cluster that has not started: each node gets its own copy of the shipped plugins, with index-byte."""
    for node in cluster.nodes:
        folder = shutil.copytree(PLUGINS, node.dir / "plugins")
        folder.chmod(0o755)
        node.configure({"plugins.dir": f'"{folder}"'})
    install_byte_plugin(cluster)


def definition(table, *lines):
    return "\n".join(("version: 1", f"table: {table}", *lines, ""))


def table_command(cluster, command, table, *lines, flags=(), code=0):
    """Runs `table apply` or `table diff` on a file with this definition. Returns the output."""
    file = cluster.dir / f"{table}.yaml"
    file.write_text(definition(table, *lines))
    return cluster.ask(cluster.nodes[0], "table", command, file, *flags, code=code)


def index_states(node, table, **params):
    """The entries of the admin route, by index and node."""
    answer = node.request("GET", f"/admin/v1/tables/{table}/indexes", params=params)
    assert answer.ok, answer.text
    return {(one["name"], one["node"]): one for one in answer.json()["indexes"]}


def wait_state(node, table, index, state):
    """Waits until the index has this state on the node. Returns its entry."""
    def entry():
        return index_states(node, table, this_node="true")[index, node.name]
    until(lambda: entry()["state"] == state, f"{index} is {state} on {node.name}")
    return entry()


def query(node, table, index, where=None):
    return node.request("POST", f"/api/v1/tables/{table}/indexes/{index}/query", json={"where": where or {}, "limit": 1000})


def found_keys(node, table, index, where=None):
    answer = query(node, table, index, where)
    assert answer.ok, answer.text
    return [item["key"] for item in answer.json()["items"]]


def put_orders(node, table, n):
    """Writes the orders o000, o001, ... to all three replicas. Every tenth is open, and the totals fall."""
    for i in range(n):
        order = {"status": "done" if i % 10 else "open", "total": 1000 - i}
        assert node.put(f"o{i:03}", json.dumps(order), table=table, w=3).status_code == 201


GATED_INDEX_FILES = """#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
int open(const char *path, int flags, ...) {
    __builtin_va_list more;
    __builtin_va_start(more, flags);
    int mode = (flags & O_CREAT) != 0 ? __builtin_va_arg(more, int) : 0;
    __builtin_va_end(more);
    if ((flags & O_CREAT) != 0 && strstr(path, ".idx") != NULL) {
        while (access(getenv("RINGFORT_HOLD"), F_OK) == 0) usleep(10000);
        if (access(getenv("RINGFORT_FAIL"), F_OK) == 0) return errno = EIO, -1;
    }
    return ((__typeof__(&open))dlsym(RTLD_NEXT, "open"))(path, flags, mode);
}
"""


def gate_index_files(cluster, nodes):
    """Restarts the nodes, and returns two paths. While the first exists, creating an index file blocks. While the second does, it fails."""
    hold, fail = cluster.dir / "hold", cluster.dir / "fail"
    with preloaded(cluster.dir, GATED_INDEX_FILES, RINGFORT_HOLD=hold, RINGFORT_FAIL=fail):
        for node in nodes:
            node.stop()
            node.start()
    cluster.settle()
    return hold, fail


def problems(node):
    return {one["code"]: one for one in node.request("GET", "/admin/v1/health").json()["problems"]}
