"""A table of orders with several indexes, and a model of what its queries must return."""
import base64
import json

from harness.backups import make_table, write
from harness.cluster import until

DEFINITION = """key_groups: {delimiter: "/"}
indexes:
  by_status: /status /placed
  by_total: /total
  by_tag: /tags/*
  by_email: {options: {fields: /email, fold_case: true}}
  per_customer: {options: {fields: /total}, scope: group}
"""
STATUSES, TAGS = ["open", "paid", "sent"], ["gift", "girl", "bulk", "rush"]
# Two large key groups, and enough small ones that every node has some.
CUSTOMERS = ["ann", "bob"] * 8 + [f"c{i}" for i in range(40)]


def ask(node, table, index, token=None, **body):
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    return node.request("POST", f"/api/v1/tables/{table}/indexes/{index}/query", json=body, headers=headers, timeout=120)


class Unavailable(Exception):
    """A page was answered with 503."""


def walk(nodes, table, index, **body):
    """The items of all pages. Each page comes from the next node."""
    items, turn = [], 0
    while True:
        answer = ask(nodes[turn % len(nodes)], table, index, **body)
        if answer.status_code == 503:
            raise Unavailable(answer.text)
        assert answer.status_code == 200, answer.text
        page = answer.json()
        assert len(page["items"]) <= body.get("limit", 100)
        items += page["items"]
        if "cursor" not in page:
            return items
        body["cursor"], turn = page["cursor"], turn + 1


def keys(nodes, table, index, **body):
    return [item["key"] for item in walk(nodes, table, index, **body)]


def random_order(rng):
    return {"status": rng.choice(STATUSES), "placed": f"2027-{rng.randint(1, 12):02}", "total": rng.randint(-20, 200) / rng.choice((1, 4)),
            "tags": rng.sample(TAGS, rng.randint(0, 3)), "email": f"{rng.choice(('Ann', 'ann', 'bob'))}{rng.randrange(20)}@example.com"}


def random_query(rng):
    """An index, the body of a query, and a function that gives the terms of an order that match."""
    status, month, tag, email = rng.choice(STATUSES), f"2027-{rng.randint(1, 12):02}", rng.choice(TAGS), f"ANN{rng.randrange(20)}@example.com"
    low = rng.randint(-30, 100)
    high = low + rng.randint(0, 100)
    index, body, terms = rng.choice([
        ("by_status", {}, lambda order: [(order["status"], order["placed"])]),
        ("by_status", {"where": {"/status": status}}, lambda order: [order["placed"]] * (order["status"] == status)),
        ("by_status", {"where": {"/status": status, "/placed": {"gte": month}}},
         lambda order: [order["placed"]] * (order["status"] == status and order["placed"] >= month)),
        ("by_status", {"where": {"/status": status, "/placed": month}}, lambda order: [0] * (order["status"] == status and order["placed"] == month)),
        ("by_total", {"where": {"/total": {"gt": low, "lte": high}}}, lambda order: [order["total"]] * (low < order["total"] <= high)),
        ("by_tag", {"where": {"/tags/*": tag}}, lambda order: [0] * (tag in order["tags"])),
        ("by_tag", {"where": {"/tags/*": {"prefix": "gi"}}}, lambda order: [one for one in order["tags"] if one.startswith("gi")]),
        ("by_email", {"where": {"/email": email}}, lambda order: [0] * (order["email"].lower() == email.lower())),
        ("per_customer", {"group": f"{rng.choice(CUSTOMERS)}/"}, lambda order: [order["total"]])])
    return index, {**body, "reverse": rng.random() < 0.5, "limit": rng.choice((7, 40, 1000)), "values": rng.random() < 0.5}, terms


class Orders:
    """`orders` has what the table holds: {key: order}, without the values that are not JSON."""
    def __init__(self, node, table, rng, more="", definition=DEFINITION):
        self.table, self.rng, self.orders = table, rng, {}
        make_table(node, table, definition + more)

    def changes(self, n):
        """Draws n changes as {key: bytes or None}, and applies them to the model."""
        changes = {}
        for _ in range(n):
            customer, kind = self.rng.choice(CUSTOMERS), self.rng.random()
            key = f"{customer}/{self.rng.randrange(8 * CUSTOMERS.count(customer)):03}"
            self.orders.pop(key, None)
            changes[key] = None if kind < 0.15 else b"\xff not JSON"
            if kind >= 0.2:
                self.orders[key] = random_order(self.rng)
                changes[key] = json.dumps(self.orders[key]).encode()
        return changes

    def change(self, node, n, **members):
        """Makes n changes. Returns their keys."""
        changes = self.changes(n)
        write(node, self.table, changes, **members)
        return list(changes)

    def check(self, nodes, n_queries=20, table=None, **more):
        for _ in range(n_queries):
            index, body, terms = random_query(self.rng)
            first = max if body["reverse"] else min
            places = [(first(terms(order)), key) for key, order in self.orders.items() if terms(order) and key.startswith(body.get("group", ""))]
            items = walk(nodes, table or self.table, index, **body, **more)
            assert [item["key"] for item in items] == [key for _, key in sorted(places, reverse=body["reverse"])], (index, body)
            assert all(json.loads(base64.b64decode(item["value"])) == self.orders[item["key"]] if body["values"] else "value" not in item for item in items)

    def check_when_available(self, nodes, n_queries=20, **more):
        """Queries may get 503 for a while, but no wrong result."""
        def passes():
            try:
                self.check(nodes, n_queries, **more)
            except Unavailable:
                return False
            return True
        until(passes, "queries succeed", 120)
