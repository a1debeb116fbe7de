"""Replacing functions of the C library in a node, to make its system fail or be slow."""
import contextlib
import os
import subprocess

import pytest
from harness.cluster import ROOT


@contextlib.contextmanager
def preloaded(folder, source, **variables):
    """Processes that start meanwhile use the functions of this C text in place of those of their libraries, and get these variables."""
    subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / "preload.so", "-x", "c", "-", "-ldl"], input=source, text=True, check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0:" + os.environ.get("ASAN_OPTIONS", ""))
        for name, value in {"LD_PRELOAD": folder / "preload.so", **variables}.items():
            patch.setenv(name, str(value))
        yield


def restart_with_slow_disk(node, folder):
    """Returns a file. While it exists, each sync of the node takes so many milliseconds longer as it says."""
    node.stop()
    with preloaded(folder, (ROOT / "tests/fault/slow_disk.c").read_text(), RINGFORT_SLOW=folder / "slow"):
        node.start()
    return folder / "slow"
