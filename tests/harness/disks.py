"""Clusters on disks that a test can fill."""
import contextlib
import os
import subprocess

import pytest
from harness.cluster import Cluster


@contextlib.contextmanager
def small_disk(path, size):
    """Mounts a tmpfs there, or skips the test."""
    if os.geteuid() != 0:
        pytest.skip("needs root to mount a small disk")
    path.mkdir(exist_ok=True)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path], check=False).returncode != 0:
        pytest.skip("mounting is not allowed here")
    try:
        yield
    finally:
        subprocess.run(["umount", path], check=True)


@contextlib.contextmanager
def small_disks(names, size, **more):
    """Gives each node a tmpfs for its data directory."""
    with contextlib.closing(Cluster(start=False, **more)) as cluster, contextlib.ExitStack() as mounts:
        for name in names:
            mounts.enter_context(small_disk(cluster.dir / name / "data", size))
        try:
            cluster.start_all()
            yield cluster
            cluster.cli("dev", "down", "--keep")
        finally:
            cluster.cli("dev", "down", "--keep", check=False)
