"""The campaign behind `./dev soak grow [NODES [SEED]]`: a cluster grows from 3 to NODES nodes and shrinks to 3 again, while clients write
and read. A fault of changes.py follows each step, and all of them happen at the full size. It fails when the cluster does not reach one
of its sizes, or breaks a promise. Above 24 nodes, or with RINGFORT_NAMESPACES=1, each node has a network namespace; that needs root."""
import os
import sys
import time

from harness.changes import FAULTS, FOR_MANY, NUMBERS, Changes, check_loads
from harness.cluster import Cluster
from harness.faultlib import RetryingLoad
from harness.netlib import NamespacedCluster, need_namespaces

NODES = int(sys.argv[1])
SEED = int(sys.argv[2]) if len(sys.argv) > 2 else int(time.time())
NAMESPACES = NODES > 24 or os.environ.get("RINGFORT_NAMESPACES") == "1"
STEPS = 6  # at most, in each direction
NODES_MAX = NUMBERS - 2 * STEPS - len(FAULTS)  # a fault may need a new node


def main():
    if not 4 <= NODES <= NODES_MAX:
        sys.exit(f"the cluster can grow to 4 … {NODES_MAX} nodes")
    if NAMESPACES:
        need_namespaces()
    print(f"3 to {NODES} nodes {'in network namespaces' if NAMESPACES else 'on loopback'}, seed {SEED}", flush=True)
    began = time.monotonic()
    with (NamespacedCluster if NAMESPACES else Cluster)(settings=FOR_MANY, room=NUMBERS) as cluster:
        with RetryingLoad(cluster, clients=4, keys=200) as load:
            load.progress(400, seconds=120)
            Changes(cluster, load, SEED, most=NODES).grow_and_shrink(-(-(NODES - 3) // STEPS), FAULTS, between=FAULTS)
        check_loads(cluster, [load])
    print(f"grew to {NODES} nodes and shrank to 3 in {time.monotonic() - began:.0f} s; {len(load.times)} operations, no promise broken")


main()
