"""Nodes with many request threads: their memory, and how evenly the threads share the work."""
import pathlib
from collections.abc import Iterator

from rig import Figure, Rig

KEYS = 10_000
LOAD = ("--keys", str(KEYS), "--strong")


def thread_seconds(pid: int) -> dict[str, float]:
    """The processor time of each thread."""
    return {task.name: int((task / "schedstat").read_text().split()[0]) / 1e9 for task in pathlib.Path(f"/proc/{pid}/task").iterdir()}


def resident_mb(rig: Rig, threads: int) -> float:
    """After enough requests to have used all mailboxes."""
    with rig.cluster(nodes=1, threads=threads) as cluster:
        cluster.fill("default", KEYS, 100)
        cluster.bench(*LOAD, "--mix", "100:0", "--connections", "128", "--batch", "20", "--requests", str(5000 + 100 * threads * threads))
        return cluster.metric("process_resident_memory_bytes") / 1e6


def measure(rig: Rig) -> Iterator[Figure]:
    one = resident_mb(rig, 1)
    requests = 400_000 if rig.full else 100_000
    for threads in (15, 31, 63) if rig.full else (15, 31):
        yield Figure(f"{threads} threads: a nearly empty node", resident_mb(rig, threads), "MB", one, "one thread", "5 times" if threads == 15 else "")
        with rig.cluster(threads=threads) as cluster:
            cluster.fill("default", KEYS, 100)
            before = {pid: thread_seconds(pid) for pid in cluster.pids()}
            cluster.bench(*LOAD, "--connections", str(3 * 8 * threads), "--requests", str(requests))
            # The request threads are taken to be the busiest ones.
            nodes = [sorted(seconds - old.get(task, 0) for task, seconds in thread_seconds(pid).items())[-threads:] for pid, old in before.items()]
        worst = max(nodes, key=lambda node: node[-1] / sum(node))
        yield Figure("  the busiest thread of three nodes", worst[-1], "s of CPU", sum(worst) / threads, "its node's mean", "1.5 times")
        yield Figure("  a request, on these threads", sum(seconds for node in nodes for seconds in node) * 1e6 / requests, "µs of CPU")
