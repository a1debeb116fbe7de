"""The table and the faults for the index queries of the clients, the command line and the console."""
import dataclasses
import itertools
import json

from harness.backups import write
from harness.cluster import until
from harness.index_model import ask
from harness.proxy import Answer
from harness.tables import make_table

BIG = 2 ** 62  # the ids from here on are equal as floating-point numbers
KEYS = [f"ann/{n:04}" for n in range(1100)]  # more than one page
OPEN = KEYS[::2]


def order(n):
    return json.dumps({"status": "done" if n % 2 else "open", "n": n, "id": BIG + n})


def make_orders(cluster):
    make_table(cluster, "orders", 'key_groups: {delimiter: "/"}',
               "indexes: {by_status: /status /n, by_id: /id, per_customer: {options: {fields: /n}, scope: group}}")
    write(cluster.nodes[0], "orders", {key: order(n).encode() for n, key in enumerate(KEYS)}, w=3)
    for node in cluster.nodes:
        until(lambda: ask(node, "orders", "by_id", limit=1).ok, f"{node.name} answers queries")


def short_pages():
    """A rule for a proxy. Pages have at most two items, and the second page has none but still has a cursor."""
    numbers = itertools.count()

    def rule(request):
        if request.route != "query":
            return request.forward()
        body = json.loads(request.body)
        if next(numbers) == 1:
            return Answer(200, json.dumps({"items": [], "cursor": body["cursor"]}).encode(), {"Content-Type": "application/json"})
        shorter = json.dumps({**body, "limit": min(body["limit"], 2)}).encode()
        return dataclasses.replace(request, body=shorter, headers={**request.headers, "content-length": str(len(shorter))}).forward()
    return rule
