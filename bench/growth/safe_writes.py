"""Writes with an idempotency key, as the shipped clients send them: processor time of the servers"""
import json
import statistics
from collections.abc import Iterator

from rig import Cluster, Figure, Rig

LOADS = {"single, 64 connections": ["--connections", "64"], "batches of 100": ["--batch", "100", "--connections", "6"]}


def cost_us(cluster: Cluster, options: list[str]) -> float:
    pids = cluster.pids()
    urls = ",".join(cluster.url(node) for node in range(len(pids)))
    row = cluster.cli("bench", "--url", urls, "--mix", "0:100", "--seconds", "0.5", "--pids", ",".join(map(str, pids)), "-o", "json", *options)
    return float(json.loads(row)["cpu_us_per_op"])


def measure(rig: Rig) -> Iterator[Figure]:
    for nodes in (3, 6):
        with rig.cluster(nodes) as cluster:
            for name, options in LOADS.items():
                # The machine's speed changes, so the two take turns.
                turns = [(cost_us(cluster, [*options, "--idempotency-keys"]), cost_us(cluster, options)) for _ in range(9 if rig.full else 3)]
                keyed, plain = (statistics.median(costs) for costs in zip(*turns, strict=True))
                yield Figure(f"a write with a key on {nodes} nodes, {name}", keyed, "us", plain, "a plain write", "1.3 times")
