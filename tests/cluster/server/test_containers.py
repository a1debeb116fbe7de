"""A node in a container: little memory, and a file system that reports no size. Mount namespaces stand in for the container."""
import contextlib
import json
import random
import shutil
import subprocess

import pytest
from harness.cluster import BIN, SANITIZED, Cluster, attempt, until, user_files
from harness.engines import flush

pytestmark = pytest.mark.skipif(subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode != 0, reason="mount namespaces need root")

MIB = 1 << 20
BUDGETS = ("limits.client_memory", "storage.memtable_total", "storage.memtable", "storage.block_cache")
# The lines of /proc/self/cgroup, and the file with the limit. The node's own group has none: the one above it counts.
CGROUPS = {"v1": ("4:memory:/pod/node", "memory/pod/memory.limit_in_bytes"), "v2": ("0::/pod/node", "pod/memory.max")}


@pytest.fixture
def node():
    """One stopped node."""
    with Cluster(nodes=1) as cluster:
        cluster.nodes[0].stop()
        yield cluster.nodes[0]


def contained(node, prepare):
    """Starts the node in a mount namespace of its own, after the shell commands `prepare`."""
    config = node.dir / "ringfort.yaml"
    script = f"mount --make-rprivate /proc; mount --make-rprivate /sys; {prepare} && exec '{BIN}/ringfortd' --config '{config}'"
    with open(node.dir / "log", "ab") as log:  # unshare's own change of propagation fails in a chroot
        process = subprocess.Popen(["unshare", "--mount", "--propagation", "unchanged", "sh", "-c", script], stdin=subprocess.DEVNULL, stderr=log)
    (node.dir / "pid").write_text(f"{process.pid}\n")
    return process


@contextlib.contextmanager
def running(node, prepare):
    process = contained(node, prepare)
    try:
        until(lambda: process.poll() is not None or attempt(node.request, "GET", "/health/ready"), "the node is ready")
        assert process.poll() is None, node.log()[-2000:]
        yield
    finally:
        process.terminate()
        process.wait(60)


def limited(node, version, limit):
    line, file = CGROUPS[version]
    tree = node.dir / f"{version}-{limit}"
    (tree / file).parent.mkdir(parents=True, exist_ok=True)
    (tree / file).write_text(f"{limit}\n")
    (tree / "cgroup").write_text(line + "\n")
    return f"mount --bind {tree} /sys/fs/cgroup && mount --bind {tree}/cgroup /proc/$$/cgroup"


def budgets(node):
    settings = node.request("GET", "/admin/v1/config").json()["settings"]
    return [settings[name] for name in BUDGETS]


@pytest.mark.slow
@pytest.mark.parametrize("version", CGROUPS)
def test_budgets_follow_the_limit(node, version):
    with running(node, limited(node, version, 256 * MIB)):
        assert budgets(node) == ["64MiB", "64MiB", "16MiB", "16MiB"]
        reload = node.request("POST", "/admin/v1/config/reload")
        assert reload.ok and not any(name in reload.text for name in BUDGETS), reload.text
        assert budgets(node) == ["64MiB", "64MiB", "16MiB", "16MiB"]
    with running(node, limited(node, version, 128 * MIB)):
        assert budgets(node) == ["32MiB", "32MiB", "8MiB", "8MiB"]
    with running(node, limited(node, version, 1024 * MIB)):
        assert budgets(node) == ["256MiB", "256MiB", "64MiB", "64MiB"]


@pytest.mark.slow
def test_set_budgets_stay_and_the_largest_value_fits(node):
    """A sanitizer's own memory leaves no headroom for it."""
    with running(node, limited(node, "v2", (1024 if SANITIZED else 128) * MIB)):
        assert node.put("k", b"x" * 8 * MIB).status_code == 201 and len(node.value("k")) == 8 * MIB
    node.configure({"limits.max_value": "48MiB", "storage.block_cache": "64MiB"})
    with running(node, limited(node, "v2", 256 * MIB)):
        assert budgets(node) == ["64MiB", "64MiB", "16MiB", "64MiB"]
        assert node.request("GET", "/admin/v1/config").json()["settings"]["limits.max_value"] == "32MiB"


def test_too_little_memory_is_refused(node):
    assert contained(node, limited(node, "v2", 63 * MIB)).wait(60) == 1
    assert "allows 63 MiB of memory, and a node needs 64" in node.log()


@pytest.mark.slow
def test_a_value_that_would_not_fit_is_refused(node):
    """A compaction could never handle the first value. The second is within all budgets, but its copies are not within the memory."""
    with running(node, limited(node, "v2", 64 * MIB)):
        refusal = node.put("k", b"x" * 5 * MIB)
        assert refusal.status_code == 413
        assert node.put("k", b"x" * (1024 if SANITIZED else MIB)).ok  # the sanitizer takes most of the 64 MiB
    node.configure({"limits.max_value": "8MiB"})
    with running(node, limited(node, "v2", 64 * MIB)):
        assert node.metric("ringfort_memory_headroom_bytes") < 48 * MIB
        refusal = node.put("k", b"x" * 8 * MIB)
        assert refusal.status_code == 503 and "short of memory" in refusal.text
        assert node.put("k", "small").ok


@pytest.mark.slow
def test_a_limit_that_changes_is_obeyed(node):
    """As after `docker update`, or when a pod is resized in place."""
    def resize(limit):
        (node.dir / "limit").write_text(f"{limit}\n")
        (node.dir / "limit").replace(node.dir / f"v2-{1024 * MIB}/pod/memory.max")

    with running(node, limited(node, "v2", 1024 * MIB)):
        resize(64 * MIB)
        until(lambda: node.metric("ringfort_memory_headroom_bytes") < 48 * MIB, "the headroom shrinks")
        assert node.put("k", b"x" * 8 * MIB).status_code == 503
        resize(1024 * MIB)
        until(lambda: node.put("k", b"x" * 8 * MIB).ok, "the value fits again")
    assert node.log().count("event=memory_limit_changed") == 2


@pytest.mark.slow
@pytest.mark.parametrize("size, connections", [(65536, 300), (16_000, 900)])
def test_writers_cannot_drive_a_node_over_its_limit(node, size, connections):
    """The limit is only told, not enforced, so the peak shows whether the system would have killed the node."""
    folder = node.cluster.dir
    node.configure({"limits.header_timeout": "10m", "limits.idle_timeout": "10m"})  # the load begins when its last connection is made
    with running(node, limited(node, "v2", 128 * MIB)):
        load = node.cluster.cli("bench", "--url", node.url, "--ca", folder / "ca.crt", "--token-file", folder / "token", "--mix", "0:100", "-o", "json",
                                "--value-bytes", str(size), "--connections", str(connections), "--requests", str(400_000_000 // size), check=False)
        assert SANITIZED or (node.memory("VmHWM") < 128 * MIB and json.loads(load.stdout).get("ops_per_s", 0) > 0), load.stdout + load.stderr
        until(lambda: node.put("k", "later").ok, "it takes writes again")


@pytest.mark.slow
def test_compaction_of_large_values_fits_the_limit(node):
    """In each of two partitions about twelve files have one value of 8 MB. Half of all values have the same key."""
    values = {}
    node.configure({"storage.partitions": 2, "storage.compaction": "off"})
    shutil.rmtree(node.dir / "data")
    with running(node, limited(node, "v2", (1024 if SANITIZED else 128) * MIB)):
        for i in range(24):
            key = f"k{max(i, 11)}"
            values[key] = random.randbytes(8_000_000)
            until(lambda key=key: node.put(key, values[key]).ok, "the value is stored")
            flush(node)
    node.configure({"storage.compaction": "on"})
    with running(node, limited(node, "v2", (1024 if SANITIZED else 128) * MIB)):
        assert node.request("POST", "/admin/v1/compactions?wait=true", timeout=120).ok
        assert SANITIZED or node.memory("VmHWM") < 96 * MIB  # leaves room for the memtables
        assert all(node.value(key) == value for key, value in values.items())


def test_merges_run_where_the_disk_reports_no_size(node):
    """A tmpfs without a limit reports 0 bytes, of which 0 are free."""
    data = node.dir / "data"
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=0,mode=700", "tmpfs", data], check=True)
    try:
        node.start()
        assert node.status()["disk"]["total_bytes"] == 0 and "reports no size" in node.cluster.ask(node, "status")
        for turn in range(8):  # the eighth file makes a merge due
            assert node.put("k", str(turn)).status_code == 201 and node.request("POST", "/admin/v1/flush").ok
        until(lambda: node.metric("ringfort_compactions_total") > 0, "a merge has run by itself")
        assert node.put("k", "last").status_code == 201 and node.request("POST", "/admin/v1/flush").ok
        assert node.request("POST", "/admin/v1/compactions?wait=true").status_code == 200
        node.stop()
        assert len(user_files(data)) == 1
    finally:
        node.cluster.cli("dev", "down", "--keep")
        subprocess.run(["umount", data], check=True)
