"""The campaign behind `./dev soak changes [MINUTES [SEED [NODES]]]`: everything in changes.py happens in random order to clusters of 3 to
24 nodes, while clients write and read. Each portion has its own keys, which are read at the end of all later portions, too.

It fails when a promise is broken, or when p99 during changes is above twice the calm p99. Latency depends on the size of the cluster and on
the machine's other work. So each operation is compared with calm operations directly before and after the changes of its own portion."""
import random
import sys
import time

from harness.changes import FOR_MANY, NUMBERS, Changes, check_loads
from harness.cluster import Cluster
from harness.faultlib import RetryingLoad, idle

MINUTES = float(sys.argv[1])
SEED = int(sys.argv[2]) if len(sys.argv) > 2 else int(time.time())
NODES_MIN, NODES_MAX = 3, int(sys.argv[3]) if len(sys.argv) > 3 else 24
OTHERS = ["crash", "lose_rack", "lose_disk", "replace", "join_with_crashes"]
CLIENTS = 4
CALM_OPERATIONS = 1000  # before the changes, and again after them: 20 of them are above their p99
RATIO_MAX = 2


def p99(values):
    return sorted(values)[len(values) * 99 // 100]


def times_of(load, action):
    """Runs the action. Returns a function for the time after the load: it lists the seconds of the operations that began meanwhile."""
    began = time.monotonic()
    action()
    ended = time.monotonic()
    return lambda: [took for at, took in load.times if began <= at < ended]


def calm(cluster, load):
    """Measures while nothing changes. Before that the clients connect: five operations for each client and node leave 1 % of the
    connections unopened, whose handshakes would else be the p99."""
    idle(cluster)
    load.progress(5 * CLIENTS * len(cluster.nodes), seconds=120)
    return times_of(load, lambda: load.progress(CALM_OPERATIONS, seconds=120))


def portion(cluster, rng, number, shrinks):
    """Four changes in random order. Mostly the cluster grows, or shrinks. Returns the load, and the time of each operation during
    the changes as a multiple of the calm p99."""
    with RetryingLoad(cluster, clients=CLIENTS, keys=20, prefix=f"portion-{number}") as load:
        changes = Changes(cluster, load, rng.random(), NODES_MIN, NODES_MAX)
        names = [rng.choice(OTHERS + ["leave" if shrinks else "join"] * 4) for _ in range(4)]
        before = calm(cluster, load)
        during = times_of(load, lambda: [changes.show(name) for name in names])
        after = calm(cluster, load)
    base = p99(before() + after())
    print(f"p99 {1000 * base:.0f} ms, during changes {1000 * p99(during()):.0f} ms", flush=True)
    return load, [took / base for took in during()]


def main():
    print(f"{MINUTES} minutes, seed {SEED}, up to {NODES_MAX} nodes", flush=True)
    rng, end, clusters, ratios = random.Random(SEED), time.monotonic() + 60 * MINUTES, 0, []
    while time.monotonic() < end:
        loads, clusters, shrinks = [], clusters + 1, False
        with Cluster(settings=FOR_MANY, room=NUMBERS) as cluster:
            while not loads or time.monotonic() < end and not (shrinks and len(cluster.nodes) == NODES_MIN):
                load, more = portion(cluster, rng, len(loads), shrinks)
                loads.append(load)
                ratios += more
                check_loads(cluster, loads)
                shrinks = shrinks or len(cluster.nodes) >= NODES_MAX
                print(f"cluster {clusters}, {len(loads)} portions, {sum(len(one.history) for one in loads)} operations, no promise "
                      f"broken; p99 during changes is {p99(ratios):.2f} times the calm p99", flush=True)
    if p99(ratios) > RATIO_MAX:
        sys.exit(f"p99 during changes is above {RATIO_MAX} times the calm p99")


main()
