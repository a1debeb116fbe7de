"""Clusters on disks that a test can fill, or whose power it can cut."""
import contextlib
import fcntl
import os
import struct
import subprocess

import pytest
from harness.cluster import Cluster, until

# Stops ext4 at once, without writing the journal or the page cache. From the kernel's fs/ext4/ext4.h.
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2


@contextlib.contextmanager
def mounted(path, *words):
    """Mounts a file system there, or skips the test."""
    if os.geteuid() != 0:
        pytest.skip("needs root to mount a disk")
    path.mkdir(exist_ok=True)
    if subprocess.run(["mount", *words, path], check=False).returncode != 0:
        pytest.skip("mounting is not allowed here")
    try:
        yield
    finally:
        subprocess.run(["umount", path], check=True)


def small_disk(path, size):
    return mounted(path, "-t", "tmpfs", "-o", f"size={size}", "tmpfs")


def ext4_disk(path, size):
    """An ext4 file system in a file beside the path, for `cut_power`."""
    image = path.with_suffix(".img")
    subprocess.run(["/usr/sbin/mkfs.ext4", "-q", image, size], check=True, capture_output=True)
    return mounted(path, "-o", "loop", image)


def cut_power(*nodes):
    """Ends nodes that have an `ext4_disk`. They lose what they have not synced."""
    for node in nodes:
        node.freeze()
    for node in nodes:
        directory = os.open(node.dir / "data", os.O_RDONLY)
        fcntl.ioctl(directory, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        os.close(directory)
    for node in nodes:
        node.kill()
        until(lambda node=node: subprocess.run(["umount", node.dir / "data"], check=False).returncode == 0, "the disk is no longer in use")
        subprocess.run(["mount", "-o", "loop", node.dir / "data.img", node.dir / "data"], check=True)


@contextlib.contextmanager
def small_disks(names, size, disk=small_disk, **more):
    """Gives each node a tmpfs, or another kind of disk, for its data directory."""
    with contextlib.closing(Cluster(start=False, **more)) as cluster, contextlib.ExitStack() as mounts:
        for name in names:
            mounts.enter_context(disk(cluster.dir / name / "data", size))
        try:
            cluster.start_all()
            yield cluster
            cluster.cli("dev", "down", "--keep")
        finally:
            cluster.cli("dev", "down", "--keep", check=False)
