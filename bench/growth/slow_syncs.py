"""Writes on disks whose syncs are slow"""
import random
import statistics
import time
import uuid
from collections.abc import Iterator

from rig import Cluster, Figure, Rig

SYNC_MS = 10


def lone_write_ms(cluster: Cluster, pause: float, count: int, keyed: bool) -> float:
    link, times = cluster.connect(), []
    for _ in range(count):
        time.sleep(pause * random.uniform(0.7, 1.3))  # not in step with the timers of the nodes
        key, began = uuid.uuid4().hex, time.monotonic()
        status, body = cluster.request(link, "PUT", f"/api/v1/tables/default/items/{key}", b"v", {"Idempotency-Key": key} if keyed else {})
        times.append(time.monotonic() - began)
        assert status == 201, body
    return 1000 * statistics.median(times)


def measure(rig: Rig) -> Iterator[Figure]:
    load = ("--mix", "0:100", "--seconds", "5" if rig.full else "2")
    fast, slow = {}, {}
    for threads in (1, 4):
        with rig.cluster(threads=threads) as cluster:
            fast[threads] = cluster.bench(*load)["cpu_us_per_op"]
            cluster.slow_syncs(SYNC_MS)
            slow[threads] = cluster.bench(*load)["p50_us"] / 1000
            plain_ms = lone_write_ms(cluster, 0.05, 15, keyed=False)
            for pause, count in ((0.1, 31), (1, 15), (3, 5)) if rig.full else ((0.1, 31),):
                yield Figure(f"a write with a key every {pause} s, node.threads {threads}", lone_write_ms(cluster, pause, count, keyed=True), "ms",
                             plain_ms, "a write with one sync", "2 times")
    yield Figure(f"median of 64 writers, four threads, syncs of {SYNC_MS} ms", slow[4], "ms", slow[1], "one thread", "1.4 times")
    yield Figure("their processor time without that delay", fast[4], "us", fast[1], "one thread")
