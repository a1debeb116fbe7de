"""The shipped storage engines through three nodes, each compared with the built-in one."""
import json
import pathlib
import re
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
    """What the nodes have sent towards the disk, by the kernel's count."""
    texts = (pathlib.Path(f"/proc/{pid}/io").read_text() for pid in cluster.pids())
    return sum(int(number) for text in texts for number in re.findall(r"(?m)^write_bytes: (\d+)", text))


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
    urls = [word for node in range(3) for word in ("--url", cluster.url(node))]
    row: dict[str, float] = json.loads(cluster.cli("bench", *urls, "--table", table, "--keys", str(keys), "--pids", ",".join(map(str, cluster.pids())),
                                                   "-o", "json", *options))
    if row["errors"] or row["refused"]:
        raise SystemExit(f"requests have failed: {row}")
    return row


def write_costs(cluster: Cluster, engine: str, keys: int, size: int) -> Costs:
    held, batch = held_bytes(cluster), 100 if size < 1000 else 1
    cluster.apply(engine, f"compression: none\nstorage: {{plugin: storage-{engine}}}\n")
    cluster.fill(engine, keys, size)
    settle(cluster)
    cpu, written = cluster.cpu_seconds(), written_bytes(cluster)
    load(cluster, engine, keys, "--mix", "0:100", "--value-bytes", str(size), "--requests", str(ROUNDS * keys // batch), "--connections", "6",
         *(["--batch", str(batch)] if batch > 1 else []))
    settle(cluster)
    return {("CPU of a write", "µs"): (cluster.cpu_seconds() - cpu) * 1e6 / (ROUNDS * keys),
            ("written, with the log", "bytes per byte"): (written_bytes(cluster) - written) / (3 * ROUNDS * keys * size),
            ("space", "bytes per byte"): (held_bytes(cluster) - held) / (3 * keys * size)}


def measure(rig: Rig) -> Iterator[Figure]:
    for size, keys in ((100, 1_000_000 if rig.full else 100_000), (65536, 8192 if rig.full else 1024)):
        with rig.cluster() as cluster:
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
