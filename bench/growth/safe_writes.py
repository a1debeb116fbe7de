"""Writes that can be repeated, with a stamp as the shipped clients send them or with a key alone: processor time of the servers"""
import statistics
from collections.abc import Iterator

from rig import Cluster, Figure, Rig

LOADS: list[tuple[str, list[str], str, str]] = [
    ("a stamped write", [], "--stamps", "1.15 times"),
    ("a stamped write with Zipf keys", ["--zipf"], "--stamps", "1.3 times"),
    ("a write with a key alone", [], "--idempotency-keys", ""),
    ("the same in batches of 100", ["--batch", "100", "--connections", "6"], "--idempotency-keys", "")]


def cost_us(cluster: Cluster, options: list[str]) -> float:
    return cluster.bench("--mix", "0:100", "--seconds", "0.5", *options)["cpu_us_per_op"]


def measure(rig: Rig) -> Iterator[Figure]:
    for nodes in (3, 6):
        with rig.cluster(nodes) as cluster:
            for name, options, safety, aim in LOADS:
                # The machine's speed changes, so the two take turns.
                turns = [(cost_us(cluster, [*options, safety]), cost_us(cluster, options)) for _ in range(9 if rig.full else 3)]
                safe, plain = (statistics.median(costs) for costs in zip(*turns, strict=True))
                yield Figure(f"{name}, on {nodes} nodes", safe, "us", plain, "a plain write", aim)
