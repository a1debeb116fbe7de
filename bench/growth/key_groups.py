"""Pages, single reads and repair in one large key group."""
import json
import statistics
import time
from collections.abc import Iterator

from rig import Cluster, Figure, Rig

ITEMS = "/api/v1/tables/orders/items"


def cpu_us(cluster: Cluster, paths: list[str]) -> list[float]:
    """What a request for each path costs all nodes. The paths take turns."""
    def run(path: str) -> float:
        pids = ",".join(map(str, cluster.pids()))
        return float(json.loads(cluster.cli("bench", "--path", path, "--seconds", "0.3", "--pids", pids, "-o", "json"))["cpu_us_per_op"])
    return [statistics.median(costs) for costs in zip(*([run(path) for path in paths] for _ in range(5)), strict=True)]


def alone_us(cluster: Cluster, paths: list[str]) -> list[float]:
    """The median latency of each path for a single client."""
    return [float(json.loads(cluster.cli("bench", "--path", path, "--seconds", "1", "--connections", "1", "-o", "json"))["p50_us"]) for path in paths]


def blocks_read(cluster: Cluster, rows: int) -> float:
    link, most = cluster.connect(), 0
    for i in range(0, rows, rows // 100):
        answer = json.loads(cluster.request(link, "GET", f"/api/v1/item?table=orders&key=bench{i:011}&explain=true")[1])
        for touched in (one["touched"] for one in answer["explain"]["replicas"] if "touched" in one):
            most = max(most, sum(touched[f"blocks_from_{place}"] for place in ("cache", "memory", "disk")))
    return most


def repair_bytes(cluster: Cluster, rows: int, began_ms: int) -> float:
    """The missed write is older than all other rows, so the whole group is compared. Its hint has expired when the node is back."""
    cluster.configure(lambda text: text + "repair: {hint_window: 1s}\n")
    cluster.cli("dev", "stop", "n3")
    item = {"table": "orders", "key": f"bench{rows // 2:011}-missed", "value": "dg==", "timestamp": began_ms}
    status, body = cluster.request(cluster.connect(), "POST", "/api/v1/item", json.dumps(item).encode())
    if status != 201:
        raise SystemExit(body.decode())
    time.sleep(3)
    cluster.cli("dev", "start", "n3")
    for node in range(3):
        cluster.cli("repair", "start", "--url", cluster.url(node))
    if cluster.metric("ringfort_repair_rows_received_total") == 0:
        raise SystemExit("the row has not come by a comparison")
    return cluster.metric("ringfort_repair_message_sent_bytes_total")


def measure(rig: Rig) -> Iterator[Figure]:
    with rig.cluster() as cluster:
        began_ms = int(time.time() * 1000)
        cluster.apply("orders", "key_groups: {delimiter: h}\n")  # all keys of `ringfort bench` begin with "bench"
        for rows in (10_000, 1_000_000 if rig.full else 100_000):
            cluster.fill("orders", rows, 100)
            for node in range(3):
                for words in (["flush"], ["compaction", "start"], ["repair", "start"]):
                    cluster.cli(*words, "--url", cluster.url(node))
            key = f"bench{rows // 2:011}"
            page = f"{ITEMS}?prefix=bench&limit=100&values=true"
            paths = [f"{ITEMS}/{key}?consistency=strong", f"{page}&start={key}", f"{page}&end={key}&reverse=true"]
            for unit, (read, *pages) in (("µs of CPU under load", cpu_us(cluster, paths)), ("µs for one client", alone_us(cluster, paths))):
                for way, cost in zip(("", ", in reverse"), pages, strict=True):
                    yield Figure(f"100 items of 100 B among {rows:,}{way}", cost, unit, read, "a strong read", "3 times")
        yield Figure(f"most blocks of a file that a read among {rows:,} takes", blocks_read(cluster, rows), "blocks", aim="2")
        yield Figure(f"messages that repair one write among {rows:,}", repair_bytes(cluster, rows, began_ms) / 1e6, "MB", aim="1 MB")
