"""A lone client, while other programs keep all processors busy"""
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from rig import Figure, Rig

LOADS = {"read": ["--mix", "100:0"], "strong read": ["--mix", "100:0", "--strong"], "write": ["--mix", "0:100"]}


@contextmanager
def busy_processors() -> Iterator[None]:
    with ExitStack() as stack:
        for processor in os.sched_getaffinity(0):
            process = stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"]))
            stack.callback(process.kill)
            os.sched_setaffinity(process.pid, {processor})
        yield


def measure(rig: Rig) -> Iterator[Figure]:
    with rig.cluster() as cluster:
        cluster.fill("default", 1000, 100)
        for name, load in LOADS.items():
            options = [*load, "--keys", "1000", "--connections", "1", "--seconds", "5" if rig.full else "1"]
            alone = cluster.bench(*options)
            with busy_processors():
                beside = cluster.bench(*options)
            yield Figure(f"median of a {name}", beside["p50_us"], "us", alone["p50_us"], "on an idle machine", "2 times")
            yield Figure("its mean", 1e6 / beside["ops_per_s"], "us", 1e6 / alone["ops_per_s"], "on an idle machine")
