"""The shipped storage engines through three nodes, each compared with the built-in one."""
import os
import pathlib
import statistics
import time
from collections.abc import Iterator

from rig import Cluster, Figure, Rig

ENGINES = ["lsm", "lmdb", "memory"]
ROUNDS = 4  # each key is overwritten so often, on average
TURNS = 15
AIMS = {("lmdb", 65536, "written, with the log"): "0.6 times", ("memory", 100, "CPU of a read"): "1 time", ("memory", 65536, "CPU of a read"): "1 time"}
Costs = dict[tuple[str, str], float]  # by name and unit


def written_bytes(cluster: Cluster) -> int:
    """What the nodes' disk has written, for any process; 0 if their folder is on no block device. The kernel's count for a process
    is of no use: it adds a whole folio, of up to 2 MiB, for each overwritten page."""
    device = cluster.folder.stat().st_dev
    counters = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return int(counters.read_text().split()[6]) * 512 if counters.exists() else 0


def handed_bytes(cluster: Cluster) -> float:
    """What the nodes have given to their logs, table files and engines. It lacks an engine's own overhead."""
    return sum(cluster.metric(f"ringfort_{name}_bytes_total") for name in ("wal", "flushed", "compaction_written", "engine_written"))


def held_bytes(cluster: Cluster) -> float:
    """What all tables take on the disks, without the log, and in the memory of engines."""
    return sum(path.stat().st_blocks * 512 for path in cluster.folder.glob("n*/data/p*/**/*")) + cluster.metric("ringfort_engine_memory_bytes")


def settle(cluster: Cluster) -> None:
    """Flushes, and waits until merges and transfers have ended."""
    for node in range(3):
        cluster.cli("flush", "--url", cluster.url(node))
    before = -1.0
    while cluster.metric("ringfort_engine_waiting_bytes") or cluster.cpu_seconds() - before > 0.1:
        before = cluster.cpu_seconds()
        time.sleep(2)


def load(cluster: Cluster, table: str, keys: int, *options: str) -> dict[str, float]:
    row = cluster.bench("--table", table, "--keys", str(keys), *options)
    if row["errors"] or row["refused"]:
        raise SystemExit(f"requests have failed: {row}")
    return row


def write_costs(cluster: Cluster, engine: str, keys: int, size: int) -> Costs:
    held, handed, batch = held_bytes(cluster), handed_bytes(cluster), 100 if size < 1000 else 1
    cluster.fill(engine, keys, size)
    settle(cluster)
    cpu, written = cluster.cpu_seconds(), written_bytes(cluster)
    load(cluster, engine, keys, "--mix", "0:100", "--value-bytes", str(size), "--requests", str(ROUNDS * keys // batch), "--connections", "6",
         *(["--batch", str(batch)] if batch > 1 else []))
    settle(cluster)
    return {("CPU of a write", "µs"): (cluster.cpu_seconds() - cpu) * 1e6 / (ROUNDS * keys),
            ("written, with the log", "bytes per byte"): (written_bytes(cluster) - written) / (3 * ROUNDS * keys * size),
            ("handed over, with the log", "bytes per byte"): (handed_bytes(cluster) - handed) / (3 * (ROUNDS + 1) * keys * size),
            ("space", "bytes per byte"): (held_bytes(cluster) - held) / (3 * keys * size)}


def measure(rig: Rig) -> Iterator[Figure]:
    for size, keys in ((100, 1_000_000 if rig.full else 100_000), (65536, 8192 if rig.full else 1024)):
        with rig.cluster() as cluster:
            for engine in ENGINES:  # all at first, because a node has the engines' metrics only while a table uses one
                cluster.apply(engine, f"compression: none\nstorage: {{plugin: storage-{engine}}}\n")
            costs = {engine: write_costs(cluster, engine, keys, size) for engine in ENGINES}
            # The engines take turns, so that changes in the machine's speed affect them alike.
            turns = [{engine: load(cluster, engine, keys, "--mix", "100:0", "--seconds", "0.4", "--seed", str(turn)) for engine in ENGINES}
                     for turn in range(TURNS)]
        for engine in ENGINES:
            costs[engine]["CPU of a read", "µs"] = statistics.median(turn[engine]["cpu_us_per_op"] for turn in turns)
        for engine in ENGINES[1:]:
            for (name, unit), value in costs[engine].items():
                yield Figure(f"storage-{engine}, {keys:,} values of {size:,} B: {name}", value, unit, costs["lsm"][name, unit], "storage-lsm",
                             AIMS.get((engine, size, name), ""))
