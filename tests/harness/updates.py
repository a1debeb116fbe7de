"""PATCH requests, and buyers who compete for one item."""
import collections
import itertools
import json
import random
import threading

from harness.cluster import Node, Threads, attempt, until

SALE = {"op": "incr", "path": "/stock", "value": -1, "min": 0}
COUNT = {"op": "incr", "path": ""}


def patch(node, key, *operations, table="default", data=None, headers=None, timeout=30, **params):
    body = json.dumps(operations) if operations else data
    return node.request("PATCH", f"/api/v1/tables/{table}/items/{key}", params=params, data=body, headers=headers, timeout=timeout)


def expiry(node, key, table="default"):
    return node.get(key, table=table, consistency="strong").json().get("expires_at")


class Buyers(Threads):
    """Each buys through any node, and adds a number of its own to the item. `outcomes` has the numbers by what their buyer was told."""

    def __init__(self, cluster, keys, n=6):
        self.keys, self.numbers, self.done = keys, itertools.count(), threading.Event()
        self.outcomes = {key: collections.defaultdict(set) for key in keys}
        self.threads = [threading.Thread(target=self.buy, args=([Node(cluster, node.number) for node in cluster.nodes],)) for _ in range(n)]

    def buy(self, nodes):
        while not self.done.wait(0.01):
            key, number = random.choice(self.keys), next(self.numbers)
            answer = attempt(patch, random.choice(nodes), key, SALE, {"op": "add", "path": "/orders/-", "value": number}, **{"return": "none"})
            outcome = "unknown" if answer is None else "sold" if answer.ok else answer.json().get("write_outcome", "not_applied")
            self.outcomes[key][outcome].add(number)

    def sold(self):
        return sum(len(outcomes["sold"]) for outcomes in self.outcomes.values())

    def progress(self, count=30):
        before = self.sold()
        until(lambda: self.sold() >= before + count, "buyers are served")

    def check(self, node, stock):
        """An update completes those with an unknown outcome, which a read would not."""
        for key, outcomes in self.outcomes.items():
            item = until(lambda: patch(node, key, {"op": "add", "path": "/closed", "value": True}), f"{key} can be updated").json()
            orders = set(item["orders"])
            assert len(orders) == len(item["orders"]), "an order counts twice"
            assert outcomes["sold"] <= orders <= outcomes["sold"] | outcomes["unknown"]
            assert item["stock"] == stock - len(orders) >= 0
