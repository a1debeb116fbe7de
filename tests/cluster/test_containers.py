"""A node in a container: little memory, and a file system that reports no size. Mount namespaces stand in for the container."""
import contextlib
import subprocess

import pytest
from harness.cluster import BIN, Cluster, attempt, until, user_files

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


@contextlib.contextmanager
def running(node, prepare, more=""):
    """Runs the node in a mount namespace of its own, after the shell commands `prepare`, with `more` in its configuration."""
    config = node.dir / "contained.yaml"
    config.write_text((node.dir / "ringfort.yaml").read_text() + more)
    script = f"mount --make-rprivate /proc; mount --make-rprivate /sys; {prepare} && exec {BIN}/ringfortd --config {config}"
    with open(node.dir / "log", "ab") as log:  # unshare's own change of propagation fails in a chroot
        process = subprocess.Popen(["unshare", "--mount", "--propagation", "unchanged", "sh", "-c", script], stdin=subprocess.DEVNULL, stderr=log)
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


@pytest.mark.parametrize("version", CGROUPS)
def test_budgets_follow_the_limit(node, version):
    with running(node, limited(node, version, 256 * MIB)):
        assert budgets(node) == ["64MiB", "64MiB", "16MiB", "16MiB"]
        reload = node.request("POST", "/admin/v1/config/reload")
        assert reload.ok and not any(name in reload.text for name in BUDGETS), reload.text
        assert budgets(node) == ["64MiB", "64MiB", "16MiB", "16MiB"]
    with running(node, limited(node, version, 128 * MIB)):
        assert budgets(node) == ["16MiB", "32MiB", "8MiB", "8MiB"] and "little_memory" not in node.log()
    with running(node, limited(node, version, 1024 * MIB)):
        assert budgets(node) == ["256MiB", "256MiB", "64MiB", "64MiB"]


def test_set_budgets_stay_and_the_largest_value_fits(node):
    with running(node, limited(node, "v2", 32 * MIB), "storage: {block_cache: 64MiB}\n"):
        assert budgets(node) == ["13MiB", "8MiB", "2MiB", "64MiB"] and "give it at least 128 MiB" in node.log()
        assert node.put("k", b"x" * 8 * MIB).status_code == 201 and len(node.value("k")) == 8 * MIB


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
