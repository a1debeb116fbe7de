"""What the files in a node's data directory hold, and damage to them."""
import contextlib
import json
import struct
import subprocess

from harness.cluster import BIN, until, user_files
from harness.sst_file import read_footer


def dump(node):
    """The rows in the files of a node; None when a merge has deleted one of the files meanwhile."""
    rows = []
    try:
        for path in user_files(node.dir / "data"):
            done = subprocess.run([BIN / "ringfort", "storage", "dump", path, "-o", "json"], capture_output=True)
            if done.returncode != 0:
                assert not path.exists(), done.stderr
                return None
            rows += json.loads(done.stdout)[1:]
    except FileNotFoundError:
        return None
    return rows


def stored(node):
    """What the files of a node have of each key: its newest version."""
    found = []
    until(lambda: found.append(dump(node)) or found[-1] is not None, f"the files of {node.name} stay while they are read")
    rows = {}
    for row in found[-1]:
        content = (row["version"], row["kind"], row["expires_at"], row["value_size"])
        rows[row["key"]] = max(rows.get(row["key"], content), content)
    return rows


def flip(path, at):
    with open(path, "r+b") as file:
        file.seek(at)
        byte = file.read(1)
        file.seek(at)
        file.write(bytes([byte[0] ^ 0x40]))


def levels_of_tables(data):
    """Returns {table: levels of its files} for users' tables, without files that are just being written or deleted."""
    levels = {}
    for path in data.rglob("*.sst"):
        with contextlib.suppress(OSError, struct.error, AssertionError):
            footer = read_footer(path.read_bytes())
            if footer["table"] >= 16:
                levels.setdefault(footer["table"], set()).add(footer["level"])
    return levels
