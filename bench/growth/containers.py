"""A node's memory at rest, and nodes with little memory. The rows with a limit need the right to make a control group."""
import json
import os
import pathlib
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

from rig import Cluster, Figure, NoLimitError, Rig, memory_group

MIB = 1 << 20
LIMIT = 128 * MIB
SETTINGS = "replication: {n: 1, write_quorum: 1, read_quorum: 1}\ncompression: none\n"


def proc_field(cluster: Cluster, file: str, name: str) -> int:
    return int(re.findall(rf"(?m)^{name}:\s*(\d+)", pathlib.Path(f"/proc/{cluster.pids()[0]}/{file}").read_text())[0])


@contextmanager
def limited(cluster: Cluster) -> Iterator[None]:
    """Restarts the node with LIMIT, and with none of its files in the page cache. Stops it at the end."""
    cluster.cli("dev", "stop", "n1")
    for path in cluster.folder.glob("n1/data/p*/**/*.*"):
        if path.is_file():
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    with memory_group("n1", LIMIT) as group:
        try:
            cluster.cli("dev", "start", "n1", group=group)
            yield
        finally:
            cluster.cli("dev", "down", "--keep")


def overload(cluster: Cluster, *options: str) -> None:
    """Runs `ringfort bench`, whose requests may be refused."""
    subprocess.run([cluster.programs / "ringfort", "bench", *options], env=cluster.env, capture_output=True, check=False)
    cluster.cli("status")  # fails if the node was killed


def fill(cluster: Cluster, keys: int) -> None:
    """First with more operations at a time than the node takes; then with few."""
    for connections in "64", "3":
        overload(cluster, "--fill", "--keys", str(keys), "--batch", "1000", "--connections", connections)


def at_rest(rig: Rig, keys: int) -> Iterator[Figure]:
    with rig.cluster(nodes=1) as cluster:
        empty = proc_field(cluster, "status", "VmRSS") * 1024
        fill(cluster, keys)
        cluster.cli("compaction", "start")
        time.sleep(70 if rig.full else 10)  # the lists of recent versions go after a minute
        in_use = empty + sum(cluster.metric(f"ringfort_{name}_bytes") for name in ("memtable", "block_cache", "row_cache", "sstable_memory"))
        yield Figure(f"memory at rest after {keys:,} writes", proc_field(cluster, "status", "VmRSS") / 1024, "MiB",
                     in_use / MIB, "an empty node and what the metrics count", "3 times")


def filled(rig: Rig, keys: int) -> Iterator[Figure]:
    with rig.cluster(nodes=1) as cluster, limited(cluster):
        fill(cluster, keys)
        yield Figure("the peak of the same writes with a limit", proc_field(cluster, "status", "VmHWM") / 1024, "MiB", LIMIT / MIB, "the limit", "not killed")
    with rig.cluster(nodes=1) as cluster, limited(cluster):
        overload(cluster, "--mix", "0:100", "--value-bytes", "1000000", "--keys", "1000", "--seconds", "10" if rig.full else "3")
        yield Figure("the peak with 64 writers of 1 MB", proc_field(cluster, "status", "VmHWM") / 1024, "MiB", LIMIT / MIB, "the limit", "not killed")


def cold_reads(rig: Rig, engine: str, size: int, times: int) -> Iterator[Figure]:
    keys, reads = times * LIMIT // size, 20_000 if engine == "lsm" else 2000
    with rig.cluster(nodes=1) as cluster:
        cluster.apply("items", SETTINGS + f"storage: {{plugin: storage-{engine}}}\n")
        cluster.fill("items", keys, size)
        cluster.cli("compaction", "start")
        device = cluster.folder.stat().st_dev
        disk = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")

        def disk_reads() -> int:
            """Of all processes; 0 without a block device."""
            return int(disk.read_text().split()[0]) if disk.exists() else 0

        load = ["bench", "--table", "items", "--keys", str(keys), "--mix", "100:0", "--connections", "4", "--requests", str(reads), "-o", "json"]
        with limited(cluster):
            cluster.cli(*load, "--seed", "1")  # fills the caches
            count, read = disk_reads(), proc_field(cluster, "io", "read_bytes")
            assert json.loads(cluster.cli(*load, "--seed", "2"))["errors"] == 0
            count, read = disk_reads() - count, proc_field(cluster, "io", "read_bytes") - read
    yield Figure(f"storage-{engine} at {times} times its memory: a get reads", read / reads, "bytes", size, "its value", "4 times" if engine == "lmdb" else "")
    yield Figure("  reads of the disk", count / reads, "per get", aim="1.06" if engine == "lsm" else "")


def measure(rig: Rig) -> Iterator[Figure]:
    keys = 10_000_000 if rig.full else 3_000_000
    yield from at_rest(rig, keys)
    try:
        yield from filled(rig, keys)
        yield from cold_reads(rig, "lsm", 1000, 9)
        for size in 4000, 65536:
            yield from cold_reads(rig, "lmdb", size, 9 if rig.full else 3)
    except NoLimitError as error:
        print(f"  no rows with a limit: {error}")
