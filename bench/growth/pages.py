"""What pages with values and backups send between the nodes, with three copies, and a backup without changes."""
import base64
import random
from collections.abc import Iterator

from backup import DOCUMENTS, cost_of, settle, write
from disk import order
from listings import list_all
from rig import Cluster, Figure, Rig


def measure_cluster(cluster: Cluster, keys: int, documents: list[bytes]) -> Iterator[Figure]:
    nodes = len(cluster.pids())
    cluster.apply("orders")
    write(cluster, range(keys), [base64.b64encode(document) for document in documents])
    for node in range(nodes):
        cluster.cli("flush", "--url", cluster.url(node))
        cluster.cli("repair", "pause", "--url", cluster.url(node))
    settle(cluster)
    values_mb = sum(len(documents[key % DOCUMENTS]) for key in range(keys)) / 1e6
    for limit in (100, 1000):
        sent, cpu = cluster.peer_bytes(), cluster.cpu_seconds()
        if list_all(cluster, "orders", f"values=true&limit={limit}") != keys:
            raise SystemExit("the listing is wrong")
        yield Figure(f"{nodes} nodes: pages of {limit} items, between nodes", (cluster.peer_bytes() - sent) / 1e6, "MB",
                     values_mb, "their values", "1.2 times")
        yield Figure("  CPU per item", 1e6 * (cluster.cpu_seconds() - cpu) / keys, "us")
    sent = cluster.peer_bytes()
    first = cost_of(cluster, "create", "--to", cluster.folder / "backups")
    yield Figure(f"{nodes} nodes: a backup, between nodes", (cluster.peer_bytes() - sent) / 1e6, "MB",
                 first.report["bytes"] / 1e6, "its rows", "1.2 times")
    again = cost_of(cluster, "create", "--to", cluster.folder / "backups")
    yield Figure("  CPU per item of the next one, without changes", 1e6 * again.cpu_seconds / keys, "us",
                 1e6 * first.cpu_seconds / keys, "the first", "0.33 times")


def measure(rig: Rig) -> Iterator[Figure]:
    rng = random.Random(1)
    documents = [order(rng) for _ in range(DOCUMENTS)]
    for nodes in (3, 6, 12) if rig.full else (3, 6):
        with rig.cluster(nodes) as cluster:
            yield from measure_cluster(cluster, 1_000_000 if rig.full else 100_000, documents)
