"""Replacing functions of the C library in a node, to make its system fail or be slow."""
import contextlib
import os
import pathlib
import subprocess

import pytest
from harness.cluster import ROOT


@contextlib.contextmanager
def preloaded(folder, source, **variables):
    """Processes that start meanwhile use the functions of this C text in place of those of their libraries, and get these variables."""
    earlier = os.environ.get("LD_PRELOAD", "").split()
    library = folder / f"preload{len(earlier) or ''}.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-", "-ldl"], input=source, text=True, check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0:" + os.environ.get("ASAN_OPTIONS", ""))
        for name, value in {"LD_PRELOAD": " ".join([str(library), *earlier]), **variables}.items():
            patch.setenv(name, str(value))
        yield


def slow_disks(folder):
    """For `with`: the nodes that start meanwhile obey the file folder/slow. While it exists, each of their syncs takes so many milliseconds
    longer as it says."""
    return preloaded(folder, (ROOT / "tests/fault/slow_disk.c").read_text(), RINGFORT_SLOW=folder / "slow")


def restart_with_slow_disk(node, folder):
    """Returns the file of `slow_disks`."""
    node.stop()
    with slow_disks(folder):
        node.start()
    return folder / "slow"


def log_syncs(node, folder):
    """The name of the segment for each sync of a log that the node has begun since the file of `slow_disks` was written, also with "0".
    A coordinator syncs its clock's ceiling four times in `clock.max_ahead`, so a test that counts sets that to 60s."""
    paths = map(pathlib.Path, (folder / "slow").read_text().splitlines()[1:])
    return [path.name for path in paths if path.suffix == ".wal" and path.is_relative_to(node.dir.resolve())]
