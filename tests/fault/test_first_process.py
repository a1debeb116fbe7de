"""A node as process 1 of its namespace, as in a container."""
import os
import pathlib
import signal
import subprocess

import pytest
from harness.cluster import BIN, Cluster, until
from harness.mishaps import wait_ready


def children(pid):
    return [int(one) for one in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


@pytest.mark.parametrize("end", [signal.SIGTERM, signal.SIGUSR2])
def test_it_reaps_orphans_and_ends_by_signals(end):
    """The node has no handler for SIGUSR2, just as it has none left when it raises SIGABRT."""
    unshare = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*unshare, "true"], check=False).returncode != 0:
        pytest.skip("needs the right to make namespaces")
    with Cluster(1, start=False) as cluster, subprocess.Popen([*unshare, BIN / "ringfortd", "--config", cluster.dir / "n1/ringfort.yaml"]) as outer:
        try:
            wait_ready(*cluster.nodes)
            first, = children(outer.pid)
            before = children(first)
            subprocess.run(["nsenter", "--target", str(first), "--pid", "sh", "-c", "sleep 600 &"], check=True)
            orphan, = set(children(first)) - set(before)
            os.kill(orphan, signal.SIGKILL)
            until(lambda: children(first) == before, "the orphan is reaped")
            os.kill(first, end)
            assert outer.wait(60) == (0 if end == signal.SIGTERM else 128 + end)
        finally:
            outer.kill()
