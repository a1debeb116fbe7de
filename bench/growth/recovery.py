"""Point-in-time recovery on three nodes with three replicas: archiving the change logs to a directory, and replaying them."""
import base64
import random
from collections.abc import Iterator

from backup import DOCUMENTS, cost_of, settle, write
from disk import order
from rig import Cluster, Figure, Rig

SINGLE_WRITES_S = 10


def measure_single_writes(cluster: Cluster) -> Iterator[Figure]:
    place = cluster.folder / "backups"
    cost_of(cluster, "create", "--to", place)
    before = cluster.cpu_seconds()
    cluster.bench("--mix", "0:100", "--value-bytes", "1000", "--keys", "1000000", "--seconds", str(SINGLE_WRITES_S))
    settle(cluster)
    writes_s = cluster.cpu_seconds() - before
    log = cost_of(cluster, "log", "--to", place)
    yield Figure("archiving single writes costs the nodes", log.nodes_cpu_seconds, "s of CPU", writes_s, "the writes", "0.1 times")


def measure_size(cluster: Cluster, keys: int, documents: list[bytes]) -> Iterator[Figure]:
    """The backup is empty, so that the recovery takes the same items from the log that the plain restore takes from a later backup."""
    place, size = cluster.folder / "backups", f"{keys / 1e6:g} GB: "
    cluster.apply("orders")
    cost_of(cluster, "create", "--to", place)
    before = cluster.cpu_seconds()
    write(cluster, range(keys), documents)
    settle(cluster)
    writes_s = cluster.cpu_seconds() - before
    log = cost_of(cluster, "log", "--to", place)
    yield Figure(size + "archiving batched writes costs the nodes", log.nodes_cpu_seconds, "s of CPU", writes_s, "the writes", "0.1 times")
    yield Figure(size + "and the command", log.cpu_seconds - log.nodes_cpu_seconds, "s of CPU")
    yield Figure(size + "by the clock", keys / log.seconds, "writes/s")
    yield Figure(size + "it stores", log.report["rows"], "rows", keys, "the writes")
    cost_of(cluster, "create", "--to", cluster.folder / "other")
    cluster.cli("table", "drop", "orders")
    replay = cost_of(cluster, "restore", "--from", place, "--table", "orders", "--until", "latest")
    cluster.cli("table", "drop", "orders")
    plain = cost_of(cluster, "restore", "--from", cluster.folder / "other", "--table", "orders")
    yield Figure(size + "a replay writes", keys / replay.seconds, "items/s", keys / plain.seconds, "a plain restore", "at least 0.5 times")
    yield Figure(size + "memory of `backup log`", log.memory_mib, "MiB")
    yield Figure(size + "memory of the replay", replay.memory_mib, "MiB")


def measure(rig: Rig) -> Iterator[Figure]:
    rng = random.Random(1)
    documents = [base64.b64encode(order(rng)) for _ in range(DOCUMENTS)]
    with rig.cluster(change_log="4GiB") as cluster:
        yield from measure_single_writes(cluster)
    for keys in (200_000, 2_000_000) if rig.full else (200_000,):
        with rig.cluster(change_log="4GiB") as cluster:
            yield from measure_size(cluster, keys, documents)
