"""What the tests of point-in-time recovery share: a repository with its commands, and a load with a model of every moment."""
import base64
import itertools
import json
import math
import random
import threading
import time
import uuid
from datetime import UTC, datetime

from harness.backups import COUNTERS, SIBLINGS, backup, listed, make_table, refusal, run
from harness.cluster import Node, Threads, attempt, until
from harness.updates import patch

# The margin is then about eleven seconds.
SHORT_MARGIN = {"limits.request_timeout": "2s", "limits.idempotency_window": "4s", "clock.max_ahead": "100ms"}
BLUR_S = 0.05  # all nodes have the test's clock, so much less than the guaranteed three seconds


def as_text(seconds):
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def pass_time(seconds):
    end = time.time() + seconds
    until(lambda: time.time() > end, "the time has passed", seconds + 60)


def moment():
    """A time after all earlier requests, and before all later ones."""
    pass_time(0.005)
    now = time.time()
    pass_time(0.005)
    return as_text(now)


def pass_margin(node):
    inventory = node.request("GET", "/admin/v1/inventory").json()
    pass_time((inventory["margin_ms"] + 4 * inventory["max_ahead_ms"] + 1000) / 1000 + 0.1)


def values(node, table):
    """{key: the sorted values of its item}"""
    return {key: sorted(base64.b64decode(one["value"]) for one in item.get("siblings", [item])) for key, item in listed(node, table).items()}


def table_names(node):
    return {table["name"] for table in node.request("GET", "/admin/v1/inventory").json()["tables"]}


class Repository:
    """`options` are for every command. `nodes` selects the URLs."""
    names = (f"restored{i}" for i in itertools.count())

    def __init__(self, cluster, place, *options, env=None):
        self.cluster, self.place, self.options, self.env = cluster, place, options, env

    def create(self, *words, **more):
        return backup("create", "--to", self.place, *self.options, *words, cluster=self.cluster, env=self.env, **more)["name"]

    def log(self, *words, **more):
        return run("log", "--to", self.place, *self.options, *words, cluster=self.cluster, env=self.env, **more)

    def offline(self, command, *words, **more):
        return backup(command, "--from", self.place, *self.options, *words, env=self.env, **more)

    def intervals(self):
        return {one["name"]: one["recoverable"] for one in self.offline("ls")["backups"]}

    def batches(self):
        return sorted((self.place / "log/batches").glob("*.json"))

    def restore_words(self, table, when, name):
        return "restore", "--from", self.place, *self.options, "--table", table, "--as", name, "--until", when

    def restore(self, table, when, *words, **more):
        """Returns the name of the restored table. `said` has the command's messages."""
        name = next(self.names)
        self.said = run(*self.restore_words(table, when, name), *words, cluster=self.cluster, env=self.env, **more).stderr
        return name

    def values(self, table, when, *words, nodes=None):
        return values((nodes or self.cluster.nodes)[0], self.restore(table, when, *words, nodes=nodes))

    def refusal(self, table, when, *words, nodes=None):
        """Runs a restore that must fail without changing anything. Returns its messages."""
        name = next(self.names)
        said = refusal(*self.restore_words(table, when, name), *words, cluster=self.cluster, env=self.env, nodes=nodes)
        assert name not in table_names((nodes or self.cluster.nodes)[0])
        return said


class Load(Threads):
    """Puts, deletes, updates, expiring items, increments and siblings. Each key has one writer, which repeats a write with its idempotency key
    until it is acknowledged. `history` has for each (table, key) the writes as (began, acknowledged, the values that it leaves)."""
    TABLES = {"plain": "indexes: {by_n: /n}\n", "counts": COUNTERS, "carts": SIBLINGS}  # noqa: RUF012

    def __init__(self, cluster, seed, pause_s=0.01):
        for name, text in self.TABLES.items():
            make_table(cluster.nodes[0], name, text)
        self.cluster, self.pause_s, self.history, self.failures, self.done = cluster, pause_s, {}, [], threading.Event()
        self.threads = [threading.Thread(target=self.work, args=(number, random.Random(seed + number))) for number in range(3)]

    def work(self, number, rng):
        nodes = {}
        try:
            for n in itertools.count():
                if self.done.wait(self.pause_s):
                    return
                table, key = rng.choice(("plain", "plain", "counts", "carts")), f"{number}-{rng.randrange(30)}"
                writes = self.history.setdefault((table, key), [])
                send, after = self.choose(rng, table, key, writes[-1][2] if writes else [], n)
                began, headers = time.time(), {"Idempotency-Key": str(uuid.uuid4())}

                def is_acknowledged(send=send, headers=headers):
                    at = rng.choice(self.cluster.nodes).number
                    node = nodes.get(at) or nodes.setdefault(at, Node(self.cluster, at))
                    return (answer := attempt(send, node, headers)) is not None and answer.ok
                until(is_acknowledged, f"a write to {table} is acknowledged", 120)
                writes.append((began, time.time(), after))
        except AssertionError as error:
            self.failures.append(error)

    @staticmethod
    def choose(rng, table, key, before, n):
        """Returns a function that sends a write, and the key's values after it. An expiring item is gone by the time of any restore."""
        path, dice, value = f"/api/v1/tables/{table}/items/{key}", rng.random(), json.dumps({"n": n}, separators=(",", ":")).encode()

        def put(data, **params):
            return lambda node, headers: node.request("PUT", path, data=data, params=params, headers=headers)
        if table == "counts":
            return put(b"1"), [b"%d" % (int(before[0]) + 1 if before else 1)]
        if table == "carts" and len(before) < 4:
            return put(value), sorted([*before, value])
        if table == "carts" or dice < 0.2:
            return lambda node, headers: node.request("DELETE", path, headers=headers), []
        if dice < 0.35:
            return put(value, ttl="1"), []
        if dice < 0.6 and before:
            return lambda node, headers: patch(node, key, {"op": "replace", "path": "/n", "value": n}, table=table, headers=headers), [value]
        return put(value), [value]

    def progress(self, n):
        goal = sum(map(len, list(self.history.values()))) + n
        until(lambda: self.failures or sum(map(len, list(self.history.values()))) >= goal, "the load makes progress", 180)
        assert not self.failures

    def check(self, table, seconds, found):
        """`found` must be the table's state at that time. A write that overlaps it may be included or not."""
        assert not self.failures and found.keys() <= {key for one, key in self.history if one == table}
        for (one, key), writes in self.history.items():
            states = [(-math.inf, -math.inf, []), *writes]
            first = max(i for i, (_, acknowledged, _) in enumerate(states) if acknowledged < seconds - BLUR_S)
            allowed = [state for began, _, state in states[first:] if began <= seconds + BLUR_S]
            assert one != table or found.get(key, []) in allowed, (table, key, as_text(seconds), found.get(key), allowed)
