"""Common parts of the fault tests: client threads that record their operations,
and the checker of such a history."""
import base64
import itertools
import os
import random
import subprocess
import tempfile
import threading
import time

import requests
from harness.cluster import BIN, Node, until

SECONDS = float(os.environ.get("RINGFORT_FAULT_SECONDS", "3"))  # for which each test keeps up its load and faults
TIMEOUT = 20  # timeout of a client; far above the server's, so that only a request that hangs reaches it


def settled(cluster):
    """Waits until all nodes serve requests and consider each other alive."""
    everyone = {node.name for node in cluster.nodes}
    for node in cluster.nodes:
        until(lambda: ready(node) and node.alive() == everyone, f"{node.name} sees all alive")


def ready(node):
    try:
        return node.request("GET", "/health/ready").status_code == 200
    except requests.exceptions.RequestException:
        return False


def idle(cluster, seconds=300):
    """Waits until no data moves."""
    until(lambda: all(node.request("GET", "/admin/v1/plan").json()["state"] == "idle" for node in cluster.nodes),
          "no data moves", seconds)


def join_together(cluster, n):
    """Starts n nodes, and waits until they have their shares of the data."""
    first = cluster.nodes[0]
    for node in [cluster.add("--spare") for _ in range(n)]:
        until(lambda: node.name in first.alive(), f"{first.name} sees {node.name}")
        cluster.ask(first, "cluster", "join", node.name)
    cluster.ask(first, "cluster", "commit")


def leave_together(cluster, nodes):
    """Waits until the other nodes have the data of these, and ends them. At least three stay."""
    first = next(node for node in cluster.nodes if node not in nodes)
    for node in nodes:
        cluster.ask(first, "cluster", "leave", node.name)
    cluster.ask(first, "cluster", "commit")
    for node in nodes:
        cluster.nodes.remove(node)
        node.kill()


# ---- Histories ------------------------------------------------------------------------------


class Op:
    """One operation of one client, with its start, end and result."""
    __slots__ = ("kind", "key", "value", "begin", "end", "status", "version", "outcome", "node", "why", "expects")

    def __init__(self, kind, key, value, node, expects=None):
        """`expects` is the version that a conditional put replaces; "": the item must not exist."""
        self.kind, self.key, self.value, self.node, self.expects = kind, key, value, node, expects
        self.begin = time.monotonic()
        self.end = self.version = self.status = self.why = None
        self.outcome = "unknown"

    def __repr__(self):
        return (f"{self.kind} {self.key}={self.value} by {self.node} [{self.begin:.4f} {self.end:.4f}] "
                f"{self.status} {self.outcome} version={self.version} expects={self.expects} {self.why or ''}")


def rank(version, tombstone):
    """A string that sorts like versions (D7): clock, then tombstone above value, then writer."""
    clock, writer = version.split("-")
    return f"{clock}-{int(tombstone)}-{writer}"


class Client:
    """The connections of one client thread to all nodes. Records all operations."""

    def __init__(self, cluster, history, name):
        self.nodes = [Node(cluster, node.number) for node in cluster.nodes]
        self.history, self.name, self.counter = history, name, itertools.count()

    def run(self, kind, key, node, expects=None):
        value = f"{self.name}-{next(self.counter)}" if kind == "put" else None
        op = Op(kind, key, value, node.name, expects)
        try:
            answer = self.send(op, node)
            op.status = answer.status_code
            self.judge(op, answer)
        except requests.exceptions.RequestException as error:
            op.status, op.why = 0, repr(error)[:200]
            node.session.close()
        op.end = time.monotonic()
        self.history.append(op)
        return op

    @staticmethod
    def send(op, node):
        if op.kind == "put":
            body = {"key": op.key, "value": base64.b64encode(op.value.encode()).decode()}
            tag = op.expects and op.expects.replace("-0-", "-")  # see rank
            headers = {} if tag is None else {"If-Match": f'"{tag}"'} if tag else {"If-None-Match": "*"}
            return node.request("POST", "/api/v1/item", json=body, headers=headers, timeout=TIMEOUT)
        if op.kind == "delete":
            return node.request("DELETE", "/api/v1/item", params={"key": op.key}, timeout=TIMEOUT)
        return node.request("GET", "/api/v1/item", params={"key": op.key, "consistency": "strong"},
                            timeout=TIMEOUT)

    @staticmethod
    def judge(op, answer):
        body = answer.json()
        if answer.status_code in (200, 201):
            op.outcome, op.version = "ok", rank(body["version"], op.kind == "delete")
            if op.kind == "get":
                op.value = base64.b64decode(body["value"]).decode()
        elif op.kind == "get" and answer.status_code == 404:
            op.outcome, op.value = "ok", None
        else:
            op.outcome, op.why = body.get("write_outcome", "failed"), body["code"]


class Load:
    """Client threads that use a few keys until `stop`.
    Usage: `with Load(cluster) as load: …`."""

    def __init__(self, cluster, clients=4, keys=6, nodes=None, kinds=("put", "put", "get", "get", "delete"),
                 prefix="key"):
        self.history, self.stopping, self.failure = [], threading.Event(), None
        self.nodes = list(range(len(cluster.nodes))) if nodes is None else nodes
        self.keys, self.kinds = [f"{prefix}/{i}" for i in range(keys)], kinds
        self.clients = [Client(cluster, self.history, f"c{c}") for c in range(clients)]
        self.threads = [threading.Thread(target=self.loop, args=(one, c)) for c, one in enumerate(self.clients)]
        self.ended = [0] * clients  # operations of each client, with all their tries

    def one(self, client, rng):
        """One operation. Returns it."""
        return client.run(rng.choice(self.kinds), rng.choice(self.keys), client.nodes[rng.choice(self.nodes)])

    def loop(self, client, seed):
        rng = random.Random(seed)
        try:
            while not self.stopping.is_set():
                op = self.one(client, rng)
                self.ended[seed] += 1
                if op.status == 0:
                    self.stopping.wait(0.02)  # a dead node refuses connections at once, so wait a moment
        except Exception as error:  # pylint: disable=broad-except
            self.failure = error

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *error):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        if self.failure is not None:
            raise self.failure

    def acked(self, since=0, kinds=("put", "delete", "get"), nodes=None, first=0):
        """`first` is the index in the history from which on operations count."""
        return sum(op.outcome == "ok" and op.begin >= since and op.kind in kinds and
                   (nodes is None or op.node in nodes) for op in self.history[first:])

    def progress(self, count=30, seconds=60, **kwargs):
        """Waits for `count` successful operations that began after this call."""
        first, now = len(self.history), time.monotonic()
        until(lambda: self.failure or self.acked(now, first=first, **kwargs) >= count, f"{count} operations more", seconds)

    def catch_up(self):
        """Waits until the operations that are under way have ended. One that outlasts a fault would also meet the next one, and
        could fail although the two never overlap."""
        before = list(self.ended)
        until(lambda: self.failure or all(now > then for now, then in zip(self.ended, before, strict=True)), "each client has ended an operation")


class ConditionalLoad(Load):
    """Clients that read an item, and replace exactly that version through any node."""

    def one(self, client, rng):
        key = rng.choice(self.keys)
        read = client.run("get", key, client.nodes[rng.choice(self.nodes)])
        return client.run("put", key, client.nodes[rng.choice(self.nodes)], read.version or "") if read.outcome == "ok" else read


class RetryingLoad(Load):
    """Clients that try a failed operation again on the other nodes, one after the other. `unserved` contains the tries of
    operations that no node has served, `late` those that more than one member has refused, and `times` of each operation when
    it began, and how long it took with all tries. A node that is down, has left or is still starting does not count as a member:
    the nodes of a rack that returns all start at the same time."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.unserved, self.late, self.times = [], [], []

    def follow(self, cluster):
        """From now on the clients use the nodes that the cluster has now. They keep their connections."""
        for client in self.clients:
            known = {node.number: node for node in client.nodes}
            client.nodes = [known.get(node.number) or Node(cluster, node.number) for node in cluster.nodes]

    def one(self, client, rng):
        kind, key, nodes, tries = rng.choice(self.kinds), rng.choice(self.keys), client.nodes, []
        first = rng.randrange(len(nodes))
        while len(tries) < len(nodes) and (not tries or tries[-1].outcome != "ok"):
            tries.append(client.run(kind, key, nodes[(first + len(tries)) % len(nodes)]))
        self.times.append((tries[0].begin, tries[-1].end - tries[0].begin))
        if tries[-1].outcome != "ok":
            self.unserved.append(tries)
        elif sum(op.status != 0 and op.why not in ("RF-NODE-LEFT", "RF-STARTING") for op in tries[:-1]) > 1:
            self.late.append(tries)
        return tries[-1]


def check_history(history):
    """Checks a history against the promises of quorum reads and writes (S35, S36, S102, S105, S106, D7, D9):
    1. A returned value was written, by a write whose answer was not `not_applied`.
    2. An acknowledged write has a higher version than every write that was acknowledged before it began.
    3. A strong read is never older than a write acknowledged, or a version read, before it began.
    4. An absent item was deleted, by a delete that is not older than the writes acknowledged before.
    5. Every write takes effect once, between its start and its end: each key is linearizable.
    6. A conditional write directly follows the version that it expects, and gets 412 only if another write may have replaced that (D24)."""
    by_key = {}
    for op in history:
        by_key.setdefault(op.key, []).append(op)
    for ops in by_key.values():
        check_values(ops)
        check_order(ops)
        check_absent(ops)
        check_conditions(ops)
    check_linearizable(history)


def check_linearizable(history):
    """Passes the history to the simulator's checker (src/sim/checker/linear.h). Keys and values become numbers; 0 means no
    value."""
    numbers = {None: 0}
    with tempfile.NamedTemporaryFile("w", prefix="ringfort-history-") as file:
        for op in history:
            if op.outcome != "ok" and (op.kind == "get" or op.outcome != "unknown"):
                continue
            key, value = (numbers.setdefault(one, len(numbers)) for one in (("key", op.key), op.value))
            begin, end = (int(1 + 1e9 * at) for at in (op.begin, op.end))
            file.write(f"{key} {op.kind} {value} {begin} {end if op.outcome == 'ok' else 0}\n")
        file.flush()
        judge = subprocess.run([BIN / "ringfort-sim", "--history", file.name], capture_output=True, text=True,
                               check=False)
    assert judge.returncode == 0, f"{judge.stderr}\nkeys and values: {numbers}"


def check_values(ops):
    writers = {op.value: op for op in ops if op.kind == "put"}
    for op in ops:
        if op.kind == "get" and op.outcome == "ok" and op.value is not None:
            writer = writers.get(op.value)
            assert writer is not None, f"nobody wrote what was read: {op}"
            assert writer.outcome in ("ok", "unknown"), f"not applied, but read:\n{writer}\n{op}"
            assert writer.begin <= op.end, f"read before it was written:\n{writer}\n{op}"
            # A write that is stamped again may be visible under its first stamp until it ends.
            first = writer.version is not None and op.version < writer.version and op.begin <= writer.end
            assert first or writer.version in (None, op.version), f"another version was answered:\n{writer}\n{op}"


def check_order(ops):
    """Checks operations in the order of their start against the highest version acknowledged by then."""
    known = sorted((op for op in ops if op.outcome == "ok" and op.version), key=lambda op: op.end)
    highest, at = None, 0
    for op in sorted((op for op in ops if op.outcome == "ok" and op.version), key=lambda op: op.begin):
        while at < len(known) and known[at].end < op.begin:
            if highest is None or known[at].version > highest.version:
                highest = known[at]
            at += 1
        if highest is not None and op.kind == "get":
            assert op.version >= highest.version, f"a strong read went back:\n{highest}\n{op}\n{around(ops, op)}"
        elif highest is not None:
            assert op.version > highest.version, f"a later write has an older version:\n{highest}\n{op}\n{around(ops, op)}"


def around(ops, op, count=12):
    """The last operations on the key that began before this one ended, for the message of a failure."""
    last = sorted((one for one in ops if one.begin <= op.end), key=lambda one: one.begin)[-count:]
    return "the last operations on the key:\n" + "\n".join(map(repr, last))


def check_absent(ops):
    reads = [op for op in ops if op.kind == "get" and op.outcome == "ok" and op.value is None]
    deletes = [op for op in ops if op.kind == "delete"]
    versions = [op for op in ops if op.outcome == "ok" and op.version]
    for read in reads:
        before = [op for op in versions if op.end < read.begin]
        if not before:
            continue
        highest = max(before, key=lambda op: op.version)
        possible = [op for op in deletes if op.begin < read.end and
                    (op.outcome == "unknown" or (op.outcome == "ok" and op.version >= highest.version))]
        assert possible, f"lost: absent after\n{highest}\n{read}"


def check_conditions(ops):
    """For keys that are never deleted. A write with an unknown outcome counts when it was read."""
    versions = {op.value: op.version for op in ops if op.outcome == "ok" and op.version}
    order = ["", *sorted({op.version for op in ops if op.outcome == "ok" and op.version})]
    following = dict(zip(order, order[1:]))
    writes = [op for op in ops if op.kind == "put" and op.outcome in ("ok", "unknown")]
    for op in (op for op in ops if op.expects is not None):
        if op.value in versions:
            assert following.get(op.expects) == versions[op.value], f"another version came between:\n{op}\n{around(ops, op)}"
        elif op.status == 412:
            rivals = (one for one in writes if one.begin < op.end and one.expects in (None, op.expects))
            assert any(rivals), f"refused, but nobody has replaced that version:\n{op}\n{around(ops, op)}"


def final_reads(cluster, history, keys):
    """Reads every key strongly through every node, to complete a history."""
    client = Client(cluster, history, "final")
    for key in keys:
        for node in client.nodes:
            op = until(lambda: (lambda one: one if one.outcome == "ok" else None)(
                client.run("get", key, node)), f"{key} can be read through {node.name}")
            assert op.status in (200, 404)


def replicas_equal(cluster, keys):
    """A condition for `until`: all nodes give the same answer to an eventual read of every key. Each node answers from its own
    store, because every node is a replica."""
    def same():
        for key in keys:
            answers = {(a.status_code, a.json().get("version")) for a in
                       (node.get(key, consistency="eventual") for node in cluster.nodes)}
            if len(answers) != 1:
                return False
        return True
    return same
