"""The file of the audit log: its settings, and disks that are full or hang. src/server/http/README.md numbers the rules."""
import os
import time

import pytest
from harness import audit
from harness.cluster import Cluster, until
from harness.disks import small_disk
from harness.edge import one_node, start_fails
from harness.preload import preloaded
from harness.tables import make_table

pytestmark = pytest.mark.slow
SINGLE = "replication: {n: 1}"
LONG = "k" * 2000
# Writes to audit.log wait while the gate exists.
HANGING = """#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int fd, const void *bytes, size_t size)
{
    char link[32], path[512] = "";
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    while (readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, "/audit.log") && access(getenv("RINGFORT_GATE"), F_OK) == 0)
        usleep(10000);
    return syscall(SYS_write, fd, bytes, size);
}
"""
# Opening a file whose name begins with "audit" waits while the gate exists.
HANGING_OPEN = """#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
int open(const char *path, int flags, int mode)
{
    while (strstr(path, "/audit.") && access(getenv("RINGFORT_GATE"), F_OK) == 0)
        usleep(10000);
    return ((__typeof__(&open))dlsym(RTLD_NEXT, "open"))(path, flags, mode);
}
int open64(const char *path, int flags, int mode) { return open(path, flags, mode); }
"""


def on_socket(node, *words):
    return node.cluster.cli(*words, "--url", f"unix:{node.dir}/data/admin.sock", check=False)


def problems(node):
    return [problem["code"] for problem in node.request("GET", "/admin/v1/health").json()["problems"]]


def write_until_refused(node, per_batch):
    """Returns the keys that were written."""
    keys = []

    def is_refused():
        batch = [f"{len(keys) + i}{LONG}" for i in range(per_batch)]
        operations = [{"op": "put", "key": key, "value": ""} for key in batch]
        results = node.request("POST", "/api/v1/batch", json={"table": "cards", "operations": operations}).json()["results"]
        keys.extend(key for key, result in zip(batch, results, strict=True) if result["status"] == 201)
        return results[-1]["body"].get("code") == "RF-AUDIT-BEHIND"
    until(is_refused, "the table is closed")
    return keys


def assert_only_audited_tables_are_closed(node, cause):
    """T2 and T3."""
    answer = node.put("refused", "", table="cards")
    assert (answer.status_code, answer.json()["code"], answer.json()["write_outcome"]) == (503, "RF-AUDIT-BEHIND", "not_applied")
    assert cause in answer.json()["detail"]
    assert node.get("k", table="cards").status_code == node.request("GET", "/api/v1/tables/cards/items").status_code == 503
    assert node.request("POST", "/admin/v1/flush").status_code == 503
    assert node.put("other", "").ok and node.get("other").ok
    until(lambda: "audit_behind" in problems(node), "health says why")
    assert on_socket(node, "put", "--table", "cards", "by-root", "1").returncode == on_socket(node, "flush").returncode == 0
    node.wait_log('op=put table=cards key="by-root" status=201')


def written(lines):
    return [line["key"] for line in lines if line["op"] == "put"]


def spool_files(node):
    return list((node.dir / "data").glob("audit-unwritten*.log"))


def fill(folder):
    """Leaves room for a few lines."""
    disk = os.statvfs(folder)
    (folder / "ballast").write_bytes(bytes(disk.f_bavail * disk.f_bsize - 8192))


def test_a_full_disk(tmp_path):
    """T2 and T7: no line is missing or cut, also if the node is stopped before there is room."""
    file = tmp_path / "audit.log"
    with small_disk(tmp_path, "1m"), one_node({**audit.SETTINGS, "audit.file": file, "node.threads": 1}) as cluster:
        (node,) = cluster.nodes
        make_table(cluster, "cards", SINGLE)
        fill(tmp_path)
        keys = write_until_refused(node, 1)
        assert_only_audited_tables_are_closed(node, "no space left")
        assert file.read_bytes().endswith(b"\n") and len(written(audit.read(file))) < len(keys)
        (tmp_path / "ballast").unlink()
        until(lambda: written(audit.read(file)) == keys and problems(node) == [], "the lines have come")
        assert node.get("refused", table="cards").status_code == 404
        fill(tmp_path)
        keys += write_until_refused(node, 1)
        node.stop()
        (tmp_path / "ballast").unlink()
        node.start()
        lines = audit.read(file)
        assert written(lines) == keys and "stop" in [line["op"] for line in lines] and not spool_files(node)
        audit.assert_no_gaps(lines)


def test_a_disk_that_hangs(tmp_path):
    """T2 and T5."""
    gate = tmp_path / "gate"
    with preloaded(tmp_path, HANGING, RINGFORT_GATE=gate), one_node({**audit.SETTINGS, "node.threads": 1}) as cluster:
        (node,) = cluster.nodes
        make_table(cluster, "cards", SINGLE)
        gate.touch()
        try:
            began = time.monotonic()
            keys = write_until_refused(node, 200)
            is_timed_out = time.monotonic() - began >= 5  # on a slow machine, this limit comes before that of 4 MiB
            assert_only_audited_tables_are_closed(node, "too slow")
        finally:
            gate.unlink()
        until(lambda: written(audit.read(node.dir / "audit.log")) == keys and node.get("k", table="cards").status_code == 404, "the lines have come")
        assert (0 if is_timed_out else 4 << 20) < (node.dir / "audit.log").stat().st_size < 5 << 20
        gate.touch()
        try:
            keys += write_until_refused(node, 200)
            node.stop()
        finally:
            gate.unlink()
        node.start()
        assert written(audit.read(node.dir / "audit.log")) == keys


def test_a_crash_while_the_disk_hangs(tmp_path):
    """T2 and T10: a few lines are enough for health to report it, and the crash loses none of them."""
    gate = tmp_path / "gate"
    with preloaded(tmp_path, HANGING, RINGFORT_GATE=gate), one_node(audit.SETTINGS) as cluster:
        (node,) = cluster.nodes
        make_table(cluster, "cards", SINGLE)
        gate.touch()
        try:
            keys = [f"k{i}" for i in range(50)]
            keys = [key for key in keys if node.put(key, "", table="cards").ok]
            until(lambda: "audit_behind" in problems(node), "health reports the disk", 30)
            until(lambda: written(audit.read(*spool_files(node))) == keys, "the lines are in the data directory")
            node.kill()
        finally:
            gate.unlink()
        node.start()
        assert keys and written(audit.read(node.dir / "audit.log")) == keys and not spool_files(node)
        gate.touch()
        try:
            assert node.put("late", "", table="cards").ok
            until(lambda: "late" in written(audit.read(*spool_files(node))), "the line is in the data directory")
        finally:
            gate.unlink()
        until(lambda: not spool_files(node), "a disk that recovers leaves no spool file")
        cluster.restart()
        assert written(audit.read(node.dir / "audit.log")) == [*keys, "late"]


def test_a_reload_while_the_disk_hangs(tmp_path):
    """T9. The control thread also sends the node's heartbeats, so it must not wait for the audit disk."""
    gate = tmp_path / "gate"
    with preloaded(tmp_path, HANGING_OPEN, RINGFORT_GATE=gate), one_node(audit.SETTINGS) as cluster:
        (node,) = cluster.nodes

        def reload(settings):
            node.configure(settings)
            return node.request("POST", "/admin/v1/config/reload", timeout=20)
        until(lambda: audit.read(node.dir / "audit.log"), "the file is open")
        gate.touch()
        try:
            assert reload({"audit.read": '["*"]'}).ok
            until(lambda: "op=reload" in (node.dir / "audit.log").read_text(), "the settings apply")
            assert "its disk does not respond" in reload({"audit.file": "audit.new"}).json()["problems"]
            request, headers = audit.traced()
            node.request("GET", "/api/v1/item?key=k", headers=headers)
            assert audit.lines_of(node, request)[0]["op"] == "get"
        finally:
            gate.unlink()
        until(lambda: reload({}).ok and audit.read(node.dir / "audit.new"), "the new file is in use")


def test_lines_that_an_earlier_release_has_kept():
    with one_node(audit.SETTINGS) as cluster:
        (node,) = cluster.nodes
        node.stop()
        (node.dir / "data/audit-unwritten.log").write_text('op=put key="kept"\n')
        node.start()
        assert written(audit.read(node.dir / "audit.log")) == ["kept"] and not spool_files(node)


def test_settings():
    """T1, T7 and T9."""
    with Cluster(2) as cluster:
        node, other = cluster.nodes
        file, config = node.dir / "audit.log", node.dir / "ringfort.yaml"
        assert "audit" not in cluster.ask(other, "status")

        def reload(settings, code=0):
            node.configure(settings)
            return cluster.ask(node, "config", "reload", code=code)

        def own_lines():
            return [(line["op"], line.get("read")) for line in audit.read(file) if line["line"].startswith("0-") and "request" not in line]
        assert "audit.file is missing" in reload({"audit.read": "[default]"}, code=2)
        assert "names of tables" in reload({"audit.file": "audit.log", "audit.read": '["a*b"]'}, code=2)
        reload({"audit.read": "[default]"})
        until(lambda: "audit log: on at n1; off at n2  !" in cluster.ask(other, "status"), "status shows the way around")
        assert "none/audit.log" in reload({"audit.file": "none/audit.log"}, code=2)
        assert "audit.file" in cluster.cli("config", "check", config, check=False).stderr
        node.configure({"audit.file": "data"})
        assert "is a directory" in cluster.cli("config", "check", config, check=False).stderr
        node.configure({"audit.file": "none/audit.log"})
        request, headers = audit.traced()
        node.request("GET", "/api/v1/item?key=k", headers=headers)
        assert audit.lines_of(node, request)[0]["op"] == "get"
        node.stop()
        code, said = start_fails(config)
        assert code == 2 and "audit.file" in said and "no such file or directory" in said
        with file.open("a") as cut:
            cut.write("time=cut")
        node.configure({"audit.file": "audit.log"})
        node.start()
        reload({"audit.read": '["*"]'})
        reload({"audit.file": '""', "audit.read": "[]"})
        until(lambda: "time=cut\n" in file.read_text() and file.read_text().count("op=stop") == 4, "it is off")
        file.write_text(file.read_text().replace("time=cut\n", ""))
        assert own_lines() == [("start", "default"), ("stop", None), ("start", "default"), ("reload", "*"), ("stop", None)]
        audit.assert_no_gaps(audit.read(file))
