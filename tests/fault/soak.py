"""The long campaign behind `./dev soak`: it injects one fault after the other and checks the history in portions.

Each portion has its own keys. It ends when all nodes are alive and every key was read through every node."""
import random
import sys
import time

from harness.cluster import Cluster
from harness.faultlib import Load, check_history, final_reads, settled
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness import faultlib

PORTION = 20  # faults


def kill(load, victim, rng, others):
    victim.kill()
    load.progress(rng.randrange(5, 80), nodes=others)
    victim.start()


def pause(load, victim, rng, others):
    victim.freeze()
    try:
        load.progress(rng.randrange(5, 30), nodes=others)
    finally:
        victim.thaw()


def portion(cluster, rng, fault, faults, number):
    with Load(cluster, clients=6, keys=rng.randrange(1, 12), prefix=f"portion-{number}") as load:
        for _ in range(faults):
            load.progress(rng.randrange(1, 80))
            victim = rng.choice(cluster.nodes)
            fault(load, victim, rng, [node.name for node in cluster.nodes if node is not victim])
    settled(cluster)
    final_reads(cluster, load.history, load.keys)
    check_history(load.history)
    return len(load.history), load.acked(kinds=("put", "delete"))


def main():
    if sys.argv[1] == "freeze":
        faultlib.TIMEOUT = 2  # clients must not wait long for the frozen node
    fault = {"kill": kill, "freeze": pause}[sys.argv[1]]
    rounds, seed = int(sys.argv[2]), int(time.time()) if len(sys.argv) < 4 else int(sys.argv[3])
    print(f"{sys.argv[1]}: {rounds} rounds, seed {seed}", flush=True)
    rng = random.Random(seed)
    done = operations = writes = 0
    with Cluster(settings={**SHORT_DEATH, **SHORT_TIMEOUT}) as cluster:
        while done < rounds:
            faults = min(PORTION, rounds - done)
            count, acked = portion(cluster, rng, fault, faults, done)
            done, operations, writes = done + faults, operations + count, writes + acked
            print(f"{done} of {rounds} faults, {operations} operations, {writes} writes acknowledged, "
                  "no promise broken", flush=True)


main()
