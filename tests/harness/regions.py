"""Tables and clients in several regions."""
import base64
import collections
import itertools
import random
import threading
import time
import uuid

import yaml
from harness.backups import listed
from harness.cluster import Node, Threads, attempt, until
from harness.metrics import scrape
from harness.tables import apply

COUNTER = "conflict: {plugin: conflict-crdt, options: {type: counter}}"


def region_of(node):
    return yaml.safe_load((node.dir / "ringfort.yaml").read_text())["node"].get("region", "main")


def nodes_in(cluster, region):
    return [node for node in cluster.nodes if region_of(node) == region]


def replication(quorum, **copies):
    return f"replication: {{regions: {copies}, quorum: {quorum}}}"


def define(node, table, *lines):
    return apply(node, "\n".join(("version: 1", f"table: {table}", *lines, "")), table)


def plan(node):
    return node.request("GET", "/admin/v1/plan").json()


def redefine(node, table, *lines):
    """Waits until the rows have moved."""
    answer = define(node, table, *lines)
    assert answer.ok, answer.text
    until(lambda: plan(node)["state"] == "idle", lambda: f"{table} has its new owners: {plan(node)}", 300)


def lag(node, table, region):
    """None: the node has no figure."""
    return scrape(node).get("ringfort_region_lag_seconds", {}).get("samples", {}).get((("region", region), ("table", table)))


def covered(nodes, table, region):
    """The time before which these nodes claim to have what the region has written; 0: one has no figure."""
    began = time.time()
    lags = [lag(node, table, region) for node in nodes]
    return 0 if None in lags else began - max(lags)


def catch_up(nodes, table, region, now=None):
    now = now or time.time()
    until(lambda: covered(nodes, table, region) > now, f"{[node.name for node in nodes]} have {table} from {region}", 240)


def problems(node):
    return {one["code"]: one for one in node.status()["health"]["problems"]}


def values(node, table):
    return {key: base64.b64decode(item["value"]).decode() for key, item in listed(node, table).items()}


class Traffic(Threads):
    """The clients of one region. They put, read and delete keys of their own in each table, and add to one counter in `counts`.
    `failures` has the requests that failed, but for those to the tables in `may_fail`."""

    def __init__(self, cluster, region, tables):
        self.region, self.nodes, self.may_fail, self.failures = region, nodes_in(cluster, region), set(), []
        self.cluster, self.done, self.served = cluster, threading.Event(), collections.Counter()
        self.prefix = f"{region}-{uuid.uuid4().hex[:6]}"
        self.stored = {table: {} for table in tables}  # by key: when its put was acknowledged
        self.deleted = {table: {} for table in tables}
        self.counted, self.in_doubt = [], 0  # the times of the acknowledged increments, and the number of the others
        self.threads = [threading.Thread(target=self.loop, args=(table,)) for table in tables]

    def loop(self, table):
        links = {}
        for number in itertools.count():
            if self.done.wait(0.02):
                return
            chosen = random.choice(self.nodes).number
            node = links.get(chosen) or links.setdefault(chosen, Node(self.cluster, chosen))
            (self.count if table == "counts" else self.use)(node, table, f"{self.prefix}/{number}")

    def succeeds(self, table, status, call, /, *arguments, **more):
        is_excused = table in self.may_fail
        answer = attempt(call, *arguments, **more)
        if answer is not None and answer.status_code == status:
            self.served[table] += 1
            return True
        if not is_excused and table not in self.may_fail:
            self.failures.append((table, arguments, answer if answer is None else answer.text))
        return False

    def count(self, node, table, _):
        if self.succeeds(table, 201, node.request, "POST", "/api/v1/item", json={"table": table, "key": "sum", "value": "MQ=="},
                         headers={"Idempotency-Key": str(uuid.uuid4())}):
            self.counted.append(time.time())
        else:
            self.in_doubt += 1

    def use(self, node, table, key):
        if not self.succeeds(table, 201, node.put, key, key, table=table):
            return
        self.stored[table][key] = time.time()
        self.succeeds(table, 200, node.get, key, table=table, consistency="strong")
        if random.random() < 0.4:
            old = random.choice(list(self.stored[table]))
            del self.stored[table][old]
            if self.succeeds(table, 200, node.delete, old, table=table):
                self.deleted[table][old] = time.time()

    def progress(self, count=15):
        """Waits until each table that must go on has served so many more requests."""
        before = self.served.copy()
        until(lambda: self.failures or all(self.served[table] >= before[table] + count for table in self.stored.keys() - self.may_fail),
              f"the clients in {self.region} are served")
        assert not self.failures, self.failures[:3]

    def lacking(self, node, table, before=float("inf")):
        """The puts and deletes before that time which the node's region does not show."""
        shown = values(node, table)
        return [key for key, at in self.stored[table].items() if at < before and shown.get(key) != key] + \
            [key for key, at in self.deleted[table].items() if at < before and key in shown]
