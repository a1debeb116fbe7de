"""What happens to clusters in years, in random order and within minutes: nodes join, leave and are replaced, disks and whole racks
are lost, and nodes crash while data moves. After each change all nodes run."""
import random
import time
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import until
from harness.faultlib import check_history, final_reads, idle, leave_together, settled

RACKS = ("r1", "r2", "r3")
NUMBERS = 128  # `ringfort dev` has so many for the nodes of a cluster's life
FAULTS = ("crash", "lose_rack", "lose_disk", "replace", "swap_with_crashes")  # they leave the number of nodes as it is
# The defaults for gossip. With the interval of a development cluster, 24 nodes on two cores hold each other for dead.
FOR_MANY = {"cluster.gossip_interval": "1s", "cluster.dead_after": "10s", "limits.request_timeout": "2s", "node.threads": 1}


def check_loads(cluster, loads):
    """No write of these RetryingLoads is lost, no read was stale, and the first or second running member has served each request."""
    idle(cluster)
    settled(cluster)
    for load in loads:
        final_reads(cluster, load.history, load.keys)
        check_history(load.history)
        assert not load.unserved, load.unserved[:3]
        assert not load.late, load.late[:3]


def check_size(cluster, size):
    """Every node counts exactly `size` members with data, and they are the nodes that run."""
    names = {node.name for node in cluster.nodes}
    assert len(names) == size, f"the cluster has {len(names)} nodes instead of {size}"
    for node in cluster.nodes:
        until(lambda: {one["name"] for one in node.status()["nodes"] if one["state"] == "normal"} == names,
              f"{node.name} counts {size} members with data")


def rack(node):
    """The first three nodes have a rack each; later ones are in one of these."""
    return getattr(node, "rack", node.name.replace("n", "r"))


def add_spare(cluster, name):
    """Starts a node without data in this rack."""
    node = cluster.add_spare(name)
    node.rack = name
    return node


def plan(cluster, asked, nodes):
    """Plans that the nodes join, when the asked one knows their racks."""
    for node in nodes:
        until(lambda: node.name in asked.alive(), f"{asked.name} sees {node.name}")
        cluster.ask(asked, "cluster", "join", node.name)


class Changes:
    """The changes of one cluster. Each method is one; `names` of some of them go to `run`."""

    def __init__(self, cluster, load, seed, least=3, most=24):
        self.cluster, self.load, self.rng = cluster, load, random.Random(seed)
        self.least, self.most = least, most

    def run(self, name, *arguments):
        """Makes the change, waits until all nodes are there again, and returns how long that took."""
        began = time.monotonic()
        getattr(self, name)(*arguments)
        settled(self.cluster)
        self.load.follow(self.cluster)
        took = time.monotonic() - began
        self.load.catch_up()
        return took

    def show(self, name, *arguments):
        """As `run`, and prints a line about it. Then clients use the changed cluster."""
        took = self.run(name, *arguments)
        print(f"{name}: {len(self.cluster.nodes)} nodes, {took:.1f} s", flush=True)
        self.load.progress(40, seconds=120)

    def grow_and_shrink(self, step, at_the_top, between=()):
        """The cluster grows from `least` to `most` nodes, `step` of them at a time, has all faults of `at_the_top` at that size, and
        shrinks again. One fault of `between` follows each step. Fails unless the members confirm each size."""
        def resize(name, sizes):
            for size in sizes:
                self.show(name, abs(size - len(self.cluster.nodes)))
                check_size(self.cluster, size)
                if between:
                    self.show(self.rng.choice(between))

        resize("join", [*range(self.least + step, self.most, step), self.most])
        for name in at_the_top:
            self.show(name)
            check_size(self.cluster, self.most)
        resize("leave", [*range(self.most - step, self.least, -step), self.least])
        check_size(self.cluster, self.least)

    def down(self, nodes):
        """These nodes crash together, and come back after a while in which others serve their requests."""
        for node in nodes:
            node.kill()
        self.load.progress(self.rng.randrange(5, 40))
        with ThreadPoolExecutor(len(nodes)) as pool:
            list(pool.map(lambda node: node.start(), nodes))
        self.load.catch_up()

    def crash(self):
        self.down([self.rng.choice(self.cluster.nodes)])

    def lose_rack(self):
        """All nodes of one rack crash at once."""
        name = self.rng.choice(RACKS)
        self.down([node for node in self.cluster.nodes if rack(node) == name])

    def lose_disk(self):
        self.cluster.lose_disk(self.rng.choice(self.cluster.nodes))

    def join(self, n=None):
        """Some nodes join in one step."""
        n = min(n or self.rng.randrange(1, 5), self.most - len(self.cluster.nodes))
        if n > 0:
            asked = self.cluster.nodes[0]
            plan(self.cluster, asked, [add_spare(self.cluster, self.rng.choice(RACKS)) for _ in range(n)])
            self.cluster.ask(asked, "cluster", "commit")

    def leave(self, n=None):
        """Some nodes leave in one step, and one stays in each rack."""
        staying, leaving = list(self.cluster.nodes), []
        for _ in range(min(n or self.rng.randrange(1, 5), len(staying) - self.least)):
            racks = [rack(node) for node in staying]
            leaving.append(self.rng.choice([node for node in staying if racks.count(rack(node)) > 1]))
            staying.remove(leaving[-1])
        if leaving:
            leave_together(self.cluster, leaving)

    def replace(self):
        """A dead node is replaced by one with another name."""
        dead = self.rng.choice(self.cluster.nodes)
        new = add_spare(self.cluster, rack(dead))
        self.cluster.nodes.remove(dead)
        asked = self.cluster.nodes[0]
        dead.kill()
        until(lambda: dead.name not in asked.alive() and new.name in asked.alive(), f"{dead.name} is dead")
        self.cluster.ask(asked, "cluster", "replace", dead.name, "--with", new.name)
        self.cluster.ask(asked, "cluster", "commit")

    def swap_with_crashes(self):
        """A node joins while nodes crash, and then one leaves."""
        self.join_with_crashes()
        settled(self.cluster)
        self.leave(1)

    def join_with_crashes(self):
        """The node that joins, one that gives it data, and the one that was asked crash, one after another, while data moves."""
        asked, source = self.rng.sample(self.cluster.nodes, 2)
        new = add_spare(self.cluster, self.rng.choice(RACKS))
        plan(self.cluster, asked, [new])
        assert asked.request("POST", "/admin/v1/plan/commit").status_code == 202
        victims = [asked, source, new]
        self.rng.shuffle(victims)
        for victim in victims:
            self.down([victim])
        idle(self.cluster)
