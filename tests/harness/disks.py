"""Clusters on disks that a test can fill."""
import contextlib
import os
import subprocess

import pytest
from harness.cluster import Cluster


@contextlib.contextmanager
def small_disks(names, size, **more):
    """Gives each node a tmpfs for its data directory."""
    if os.geteuid() != 0:
        pytest.skip("needs root to mount a small disk")
    cluster = Cluster(start=False, **more)
    paths = [cluster.dir / name / "data" for name in names]
    mounted = []
    try:
        for path in paths:
            path.mkdir(exist_ok=True)
            mount = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path], check=False)
            if mount.returncode != 0:
                pytest.skip("mounting is not allowed here")
            mounted.append(path)
        cluster.start_all()
        yield cluster
        cluster.cli("dev", "down", "--keep")
    finally:
        cluster.cli("dev", "down", "--keep", check=False)
        for path in mounted:
            subprocess.run(["umount", path], check=True)
        cluster.close()
