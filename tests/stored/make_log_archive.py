#!/usr/bin/env python3
"""Makes backups/NAME.tar.gz with the programs in the folder RINGFORT_BIN: tests/stored/make_log_archive.py NAME"""
import json
import pathlib
import sys
import tarfile
import tempfile

HERE = pathlib.Path(__file__).parent
sys.path.insert(0, str(HERE.parent))

from harness.backups import COUNTERS, SIBLINGS, make_table, write  # noqa: E402
from harness.cluster import Cluster  # noqa: E402
from harness.recovery import Repository, moment, values  # noqa: E402

TABLES = ("default", "carts", "counts")

with tempfile.TemporaryDirectory() as scratch, Cluster() as cluster:
    folder, node, expected = pathlib.Path(scratch), cluster.nodes[0], {}
    (folder / "key").write_text("a key for tests, and for nothing else\n")
    (folder / "key").chmod(0o600)
    repository = Repository(cluster, folder / "encrypted", "--encryption-key", folder / "key")
    make_table(node, "carts", SIBLINGS)
    make_table(node, "counts", COUNTERS)
    for turn in range(4):
        for table in TABLES:
            write(node, table, {f"k{i}": None if turn and i % 4 == turn else b"%d" % (turn + 1) for i in range(10 + turn)})
        if turn == 0:
            repository.create("--name", "first")
            continue
        expected[moment()] = {table: {key: [one.decode() for one in found] for key, found in values(node, table).items()} for table in TABLES}
        if turn == 2:
            cluster.lose_disk(cluster.nodes[2])
        repository.log()
    (folder / "expected.json").write_text(json.dumps(expected))
    with tarfile.open(HERE / f"backups/{sys.argv[1]}.tar.gz", "w:gz") as archive:
        for path in sorted(folder.iterdir()):
            archive.add(path, path.name)
