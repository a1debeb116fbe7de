"""Nodes as on a processor without protection keys, where policies run in helper processes. As a plugin of pytest, `--without-keys` makes
all nodes of a run so."""
import contextlib
import pathlib

import pytest

from harness.cluster import contents
from harness.preload import preloaded

NO_KEYS = """#include <errno.h>
int pkey_alloc(unsigned flags, unsigned rights) { errno = ENOSPC; return -1; }
"""


def without_keys(folder):
    """For `with`: the processes that start meanwhile get no protection key."""
    return preloaded(folder, NO_KEYS)


def helpers_of(node):
    """The process ids of the node's helpers."""
    children = b" ".join(contents(pathlib.Path(f"/proc/{node.pid}/task").glob("*/children")).values()).decode().split()
    commands = contents(pathlib.Path(f"/proc/{pid}/cmdline") for pid in children)
    return sorted(int(path.parent.name) for path, words in commands.items() if b"\0policy-" in words)


def disown(plugin):
    """Takes from a copy of a shipped plugin the note by which nodes know it, as if its source were built elsewhere."""
    content, note = plugin.read_bytes(), (0x52460100).to_bytes(4, "little") + b"Ringfort"
    assert content.count(note) == 1
    plugin.write_bytes(content.replace(note, note.upper()))


def pytest_addoption(parser):
    parser.addoption("--without-keys", action="store_true", help="no process gets a protection key")


@pytest.fixture(scope="session", autouse=True)
def all_without_keys(pytestconfig, tmp_path_factory):
    with without_keys(tmp_path_factory.mktemp("without-keys")) if pytestconfig.option.without_keys else contextlib.nullcontext():
        yield
