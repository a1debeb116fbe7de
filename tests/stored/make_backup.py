#!/usr/bin/env python3
"""Makes backups/NAME.tar.gz with the programs in the folder BIN: tests/stored/make_backup.py NAME BIN"""
import json
import pathlib
import sys
import tarfile
import tempfile

HERE = pathlib.Path(__file__).parent
sys.path.insert(0, str(HERE.parent))

from harness.backups import COUNTERS, SIBLINGS, listed, make_table, write  # noqa: E402
from harness.cluster import Cluster  # noqa: E402

TABLES = ("default", "carts", "counts")


def make(folder):
    key = folder / "key"
    key.write_text("a key for tests, and for nothing else\n")
    key.chmod(0o600)
    expected = {}
    with Cluster(programs=pathlib.Path(sys.argv[2])) as cluster:
        node = cluster.nodes[0]

        def back_up(name, *more):
            cluster.ask(node, "backup", "create", "--to", folder / "plain", "--name", name, *more)
            cluster.ask(node, "backup", "create", "--to", folder / "encrypted", "--encryption-key", key, "--name", name, *more)
            return {table: listed(node, table) for table in TABLES}
        make_table(node, "carts", SIBLINGS)
        make_table(node, "counts", COUNTERS)
        cluster.ask(node, "role", "set", "stored-shop", "carts", "--allow", "read")
        cluster.ask(node, "token", "create", "stored-app", "--role", "stored-shop")
        write(node, "default", {f"key-{i}": b"value %d" % i for i in range(60)})
        write(node, "default", {"expiring": b""}, ttl=315360000)
        for value in (b"1", b"2"):
            write(node, "carts", {"ann": value})
            write(node, "counts", {"visits": value})
        expected["first"] = back_up("first")
        write(node, "default", {"key-1": b"changed", "key-2": None, "key-3": None, "new": bytes(range(256))})
        write(node, "counts", {"visits": b"4"})
        expected["second"] = back_up("second")
        back_up("third", "--share", "1/2")
    (folder / "expected.json").write_text(json.dumps(expected))


with tempfile.TemporaryDirectory() as work, tarfile.open(HERE / f"backups/{sys.argv[1]}.tar.gz", "x:gz") as archive:
    make(pathlib.Path(work))
    for path in sorted(pathlib.Path(work).iterdir()):
        archive.add(path, path.name)
