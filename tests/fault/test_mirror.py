"""Mirrors that apply a feed blindly end equal to their tables, whatever happens to nodes and readers."""
import contextlib
import random
import threading
import time

import pytest
from harness.cluster import Cluster, Node, Threads, attempt, until
from harness.faultlib import settled
from harness.feeds import Readers, listed
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.tables import make_table

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)]
TABLES = {"plain": "", "siblings": "conflict: {plugin: conflict-siblings}", "counters": "conflict: {plugin: conflict-crdt, options: {type: counter}}"}


class Writers(Threads):
    def __init__(self, cluster):
        self.cluster, self.done, self.n_written = cluster, threading.Event(), 0
        self.threads = [threading.Thread(target=self.write, args=(random.Random(seed),)) for seed in range(2)]

    def write(self, rng):
        nodes = {}
        while not self.done.wait(0.01):
            number, table = rng.choice(self.cluster.nodes).number, rng.choice(["plain", *TABLES])
            node, key = nodes.get(number) or nodes.setdefault(number, Node(self.cluster, number)), f"k{rng.randrange(150)}"
            members = rng.choice([{}, {"w": 1}, {"timestamp": int(time.time() * 1000) - 60_000} if table == "plain" else {}])
            if rng.random() < 0.2:
                answer = attempt(node.delete, key, table=table, **members)
            else:
                answer = attempt(node.put, key, str(rng.randrange(1000)), table=table, **members)
            self.n_written += bool(answer)

    def progress(self):
        goal = self.n_written + 60
        until(lambda: self.n_written >= goal, "writes succeed")


def test_kills_a_join_and_a_leave():
    with Cluster(4) as cluster, contextlib.ExitStack() as stack:
        for table, line in TABLES.items():
            make_table(cluster, table, line)
        feeds = {table: stack.enter_context(Readers(cluster, table)) for table in TABLES}

        def for_all(action):
            for readers in feeds.values():
                action(readers)
        for_all(Readers.start)
        for_all(Readers.pass_now)
        with Writers(cluster) as writers:
            for node, threads in zip(cluster.nodes[:2], (3, 1), strict=True):
                writers.progress()
                node.kill()
                writers.progress()
                for_all(Readers.kill)
                for_all(Readers.start)
                node.configure({"node.threads": threads})
                node.start()
                settled(cluster)
            cluster.add()
            writers.progress()
            for_all(Readers.kill)
            writers.progress()
            cluster.remove(cluster.nodes[3])
            for_all(Readers.start)
            writers.progress()
        for node in cluster.nodes:
            until(lambda node=node: node.request("POST", "/admin/v1/repairs?wait=true", json={"full": True}, timeout=120).json().get("state") == "done",
                  f"{node.name} is equal to its partners", 300)
        for table, readers in feeds.items():
            items = listed(cluster, table)
            assert len(items) > 20
            readers.have(items)
            assert readers.n_listings() == {1}
