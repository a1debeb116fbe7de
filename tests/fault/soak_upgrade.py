"""The campaign behind `./dev soak upgrade [NODES [SEED]]`: a cluster of the last release becomes one of this build, node by node, while
clients write and read. RINGFORT_OLD_BIN is the folder with the programs of that release.

Nodes end by SIGTERM or SIGKILL in turn, so that the new build also reads unflushed logs. While both releases run, nodes of each crash and
get their hints, and comparisons run between them. Readers follow the feed all the while.
Afterwards the cluster grows, also into a second region, and the histories of all clients are checked."""
import base64
import contextlib
import itertools
import os
import pathlib
import random
import re
import subprocess
import sys
import threading
import time
import uuid

from harness.clients import run
from harness.cluster import BIN, ROOT, Cluster, Node, Threads, attempt, release_of, until
from harness.engines import flush
from harness.faultlib import ConditionalLoad, RetryingLoad, check_history, final_reads, settled
from harness.feeds import Reader, listed
from harness.index_model import DEFINITION, Orders, ask
from harness.regions import redefine, replication
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.shipped import ShippedLoad
from harness.tables import apply
from harness.transfer import environment
from harness.updates import patch

OLD = pathlib.Path(os.environ["RINGFORT_OLD_BIN"]).resolve()
TABLES = {"carts": "conflict: {plugin: conflict-siblings}\nstorage: {plugin: storage-lmdb}\nkey_groups: {delimiter: t}",
          "counts": "conflict: {plugin: conflict-crdt, options: {type: counter}}\nstorage: {plugin: storage-memory}"}
RESTING = [f"resting/{i}" for i in range(1000)]  # written by the old release; every tenth is deleted again


def releases(node):
    return {one["name"]: one.get("release") for one in node.status()["nodes"]}


class Upgrading(Cluster):
    """Each node starts with the programs and plugins of its release."""

    def __init__(self, nodes):
        self.upgraded = set()
        super().__init__(nodes, {**SHORT_DEATH, **SHORT_TIMEOUT}, room=nodes + 3, programs=OLD)

    def start(self, node):
        self.programs = BIN if node.name in self.upgraded else OLD
        super().start(node)
        assert pathlib.Path(f"/proc/{node.pid}/exe").resolve().parent == self.programs.resolve()

    def upgrade(self, node):
        config = node.dir / "ringfort.yaml"
        config.write_text(re.sub(r"(?m)^plugins: .*", f'plugins: {{dir: "{BIN.resolve().parent}/lib/ringfort/plugins"}}', config.read_text()))
        self.upgraded.add(node.name)


class Adder(Threads):
    """Adds 1 to a counter and a value to a cart with siblings. Each write is repeated with its idempotency key until some node has
    acknowledged it, so it must count exactly once."""

    def __init__(self, cluster, seed):
        self.nodes, self.rng = [Node(cluster, node.number) for node in cluster.nodes], random.Random(seed)
        self.added, self.failure, self.done = 0, None, threading.Event()
        self.threads = [threading.Thread(target=self.run)]

    def write(self, table, key, value):
        headers = {"Idempotency-Key": str(uuid.uuid4())}
        until(lambda: attempt(self.rng.choice(self.nodes).request, "PUT", f"/api/v1/tables/{table}/items/{key}", data=value, headers=headers),
              f"a write to {table} is acknowledged")

    def run(self):
        try:
            while not self.done.wait(0.02):
                self.write("counts", "sum", "1")
                self.write("carts", f"cart{self.added // 3}", str(self.added))
                self.added += 1
        except AssertionError as error:
            self.failure = error

    def check(self, node):
        assert self.failure is None, self.failure
        assert int(node.value("sum", table="counts", consistency="strong")) == self.added
        for cart in range(self.added // 3):
            answer = node.get(f"cart{cart}", table="carts", consistency="strong")
            assert answer.status_code == 300, answer.text
            values = sorted(int(base64.b64decode(one["value"])) for one in answer.json()["siblings"])
            assert values == [3 * cart, 3 * cart + 1, 3 * cart + 2], answer.text


def batch(node, operations):
    """The results, as soon as none is a failure of the cluster."""
    def results():
        answer = node.request("POST", "/api/v1/batch", json={"operations": operations})
        return answer.ok and all(one["status"] < 500 for one in answer.json()["results"]) and answer.json()["results"]
    return until(results, f"{node.name} serves a batch")


def prepare(cluster):
    """Tables, a role with a token, and items that no client touches again. Returns the token."""
    first = cluster.nodes[0]
    for name, text in TABLES.items():
        answer = first.request("PUT", f"/admin/v1/tables/{name}", data=f"version: 1\ntable: {name}\n{text}\n")
        assert answer.ok, answer.text
    assert first.request("PUT", "/admin/v1/roles/app", json={"tables": ["default"], "allow": ["read"]}).ok
    batch(first, [{"op": "put", "key": key, "value": base64.b64encode(key.encode()).decode()} for key in RESTING])
    batch(first, [{"op": "delete", "key": key} for key in RESTING[::10]])
    return first.request("POST", "/admin/v1/tokens", json={"id": "app", "role": "app"}).json()["token"]


def check_resting(node, token):
    results = batch(node, [{"op": "get", "key": key, "consistency": "strong"} for key in RESTING])
    for i, (key, result) in enumerate(zip(RESTING, results, strict=True)):
        assert result["status"] == 404 if i % 10 == 0 else base64.b64decode(result["body"]["value"]).decode() == key, (node.name, key, result)
    headers = {"Authorization": f"Bearer {token}"}
    until(lambda: node.request("GET", "/api/v1/item", params={"key": RESTING[1]}, headers=headers).ok, f"{node.name} knows the token")


def check_listing(cluster):
    """Each page comes from another node, so cursors pass between the releases. A watcher of a prefix can move between them too."""
    def page(node, **params):
        return until(lambda: attempt(node.request, "GET", "/api/v1/tables/default/items", params=params), f"{node.name} lists").json()

    for values in ("false", "true"):
        items, cursor = [], None
        for node in itertools.cycle(cluster.nodes):
            found = page(node, prefix="resting/1", limit=7, values=values, cursor=cursor)
            items, cursor = items + found["items"], found.get("cursor")
            if cursor is None:
                break
        assert sorted(item["key"] for item in items) == sorted(key for key in RESTING if key.startswith("resting/1") and not key.endswith("0"))
        assert values == "false" or all(base64.b64decode(item["value"]).decode() == item["key"] for item in items)
    assert len({page(node, prefix="resting/1", wait="1s")["version"] for node in cluster.nodes}) == 1


def restart(cluster, node, end, loads):
    """The node misses some writes. `end` is Node.stop or Node.kill."""
    end(node)
    for load in loads:
        load.progress(60)
    node.start()
    settled(cluster)
    for load in loads:
        load.catch_up()
        load.progress(60)


def compare(node):
    until(lambda: node.request("POST", "/admin/v1/repairs?wait=true", json={"full": True}, timeout=120).json().get("state") == "done",
          f"{node.name} is equal to its partners", 300)


def check_features(node):
    """The features that both releases have stay usable during the upgrade."""
    def accept_loss():
        return node.request("POST", "/admin/v1/repairs?wait=true", json={"accept_loss": True}, timeout=120)

    def define(ttl):
        return node.request("PUT", "/admin/v1/tables/spelled", data=f"version: 1\ntable: spelled\nttl: {ttl}\n")

    def use(name):
        return node.request("PUT", f"/admin/v1/tables/{name}", data=f"version: 1\ntable: {name}\n{settings[name]}\n")
    settings = {"packed": "compression: zstd", "mapped": "storage: {plugin: storage-lmdb}", "grouped": "key_groups: {delimiter: /}"}
    until(lambda: accept_loss().ok, "the repair is accepted")
    until(lambda: define("1h30m").ok, "a duration with two units is accepted")
    until(lambda: all(use(name).ok for name in settings), "the settings are accepted")
    assert f'ringfort_build_info{{version="{release_of(BIN)}"}} 1' in node.request("GET", "/metrics").text


def check_backup(cluster, node):
    """Replicas of the old release give their rows to a backup. Restores and the permission `backup` work too."""
    def run(*words):
        return subprocess.run([BIN / "ringfort", *words, "--url", node.url, "--ca", cluster.dir / "ca.crt", "--token-file", cluster.dir / "token"],
                              text=True, capture_output=True, check=False)
    made = run("backup", "create", "--to", cluster.dir / "backups")
    assert made.returncode == 0, made.stderr
    restore = ("backup", "restore", "--from", cluster.dir / "backups", "--table", "counts", "--as", f"copy-{node.name}")
    for words in (restore, ("role", "set", "saver", "*", "--allow", "backup")):
        done = run(*words)
        assert done.returncode == 0, done.stderr


def check_updates_and_changes(cluster, node):
    """An update through an upgraded node is visible on the nodes of both releases, and in the change feed."""
    key = f"updated-{node.name}"
    once = [{"op": "absent", "path": ""}, {"op": "incr", "path": "", "value": 7}]
    until(lambda: patch(node, key, *once).status_code in (200, 409), "the update has an outcome")
    assert all(until(lambda one=one: one.get(key, consistency="strong"), f"{one.name} reads it").json()["value"] == "Nw==" for one in cluster.nodes)
    done = subprocess.run([BIN / "ringfort", "changes", "--once", "--prefix", key], env=environment(cluster, [node.url]),
                          text=True, capture_output=True, check=False)
    assert '"value":"Nw=="' in done.stdout, done.stderr


def follow(cluster, node, programs):
    """The next lines of one feed, which the command lines of both releases read in turn."""
    cursor = cluster.dir / "cursor"
    done = subprocess.run([programs / "ringfort", "changes", "--once", "--prefix", "updated-", "--cursor-file", cursor],
                          env=environment(cluster, [node.url]), text=True, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    cursor.write_text(done.stdout)
    return done.stdout


def check_followers(cluster, followers):
    """They have the URLs of all nodes. The other keys keep changing."""
    def at_rest(items):
        return {key: value for key, value in items.items() if key.startswith(("resting/", "updated-"))}
    items = at_rest(listed(cluster, "default"))
    for one in followers:
        if not one.printer:
            one.start()
        until(lambda one=one: at_rest(one.mirror()) == items, lambda one=one: f"{one.name} has followed the feed: {one.said()}")
        assert one.n_listings() == followers[one], one.name


def pass_accepted_loss(cluster, node, followers):
    """Only that may make a reader list the table again."""
    now_ms = time.time() * 1000
    follow(cluster, node, BIN)
    for one in followers:
        until(lambda one=one: one.time() > now_ms, f"{one.name} has caught up")
        followers[one] = one.n_listings()


def check_indexes(cluster, node, orders):
    """Indexes are refused until all nodes are upgraded. Then they also cover the rows that the old release has stored."""
    def define():
        return apply(node, f"version: 1\ntable: orders\n{DEFINITION}", "orders")
    orders.change(node, 100)
    if len(cluster.upgraded) < len(cluster.nodes):
        assert (answer := define()).status_code == 409 and "upgrade" in answer.text, answer.text
        assert ask(node, "orders", "by_total").status_code == 404
    else:
        until(lambda: define().ok, "the indexes are accepted")
        orders.check_when_available(cluster.nodes)


def roll(cluster, rng, loads, token, followers):
    orders = Orders(cluster.nodes[0], "orders", rng, definition=DEFINITION.partition("indexes:")[0])
    orders.change(cluster.nodes[0], 400)
    flush(*cluster.nodes)
    follow(cluster, cluster.nodes[0], OLD)
    for turn, node in enumerate(rng.sample(cluster.nodes, len(cluster.nodes))):
        cluster.upgrade(node)
        restart(cluster, node, (Node.stop, Node.kill)[turn % 2], loads)
        other = rng.choice([one for one in cluster.nodes if one is not node])
        restart(cluster, other, Node.kill, loads)
        expected = {one.name: release_of(BIN) for one in cluster.nodes if one.name in cluster.upgraded}
        until(lambda: {name: release for name, release in releases(node).items() if release == release_of(BIN)} == expected,
              lambda: f"{node.name} knows who runs the new release: {releases(node)}")
        check_listing(cluster)
        check_backup(cluster, node)
        check_updates_and_changes(cluster, node)
        lines = follow(cluster, (node, other)[turn % 2], (BIN, OLD)[turn % 2])
        assert f'"updated-{node.name}"' in lines and '"listing"' not in lines, lines
        check_followers(cluster, followers)
        check_features(node)
        check_indexes(cluster, node, orders)
        pass_accepted_loss(cluster, node, followers)
        for one in (node, other):
            compare(one)
            check_resting(one, token)
        print(f"{node.name} runs the new build, {other.name} has crashed and returned; {sum(len(one.history) for one in loads)} operations", flush=True)


def check_js_clients(cluster):
    """The JavaScript clients of both releases, with their defaults."""
    for sources in (ROOT, OLD.parents[2]):
        assert run(cluster, """const strong = { consistency: "strong" };
            for (const value of ["1", "2"]) await store.put("js", value);
            await store.update("js", (value) => `${value}3`);
            await store.batch([{ op: "put", key: "js-batch", value: "4" }]);
            show(`${(await store.get("js", strong)).value}`, `${(await store.get("js-batch", strong)).value}`);
            for (const key of ["js", "js-batch"]) await store.delete(key);
            show(await store.get("js", strong));""", sources) == ["23", "4", None]


def owners(node):
    return {(table, key): [one["node"] for one in node.request("GET", "/admin/v1/ring/locate", params={"table": table, "key": key}).json()["replicas"]]
            for table in ("default", *TABLES) for key in RESTING[:100]}


def add_region(cluster):
    """The rows of the old release reach another region. The first one stays their home, so the clients' promises hold."""
    far = [cluster.add("--region", "us") for _ in range(2)]
    for table, text in {"default": "", **TABLES}.items():
        redefine(cluster.nodes[0], table, replication("main", main=3, us=2), text)
    assert all({node.name for node in far} < set(names) for names in owners(far[0]).values())
    for node in far:
        until(lambda node=node: all(node.value(key) == key.encode() for key in RESTING[1::10]), f"{node.name} has the old rows")


def main():
    nodes, seed = int(sys.argv[1]), int(sys.argv[2]) if len(sys.argv) > 2 else int(time.time())
    print(f"upgrade of {nodes} nodes from {release_of(OLD)} to {release_of(BIN)}, seed {seed}", flush=True)
    with Upgrading(nodes) as cluster, contextlib.ExitStack() as reading:
        followers = {Reader(name, cluster, "default", [node.url for node in cluster.nodes]): 1 for name in ("cli", "python", "js")}  # with their listings
        for one in followers:
            reading.callback(one.kill)
        token = prepare(cluster)
        placed = owners(cluster.nodes[0])
        check_js_clients(cluster)
        with contextlib.ExitStack() as running:
            plain = running.enter_context(RetryingLoad(cluster, clients=3, keys=30))
            conditional = running.enter_context(ConditionalLoad(cluster, clients=2, keys=4, prefix="conditional"))
            adder = running.enter_context(Adder(cluster, seed))
            # The clients of both releases meet the nodes of both.
            shipped = running.enter_context(ShippedLoad(cluster, sources=(ROOT, OLD.parents[2]), keys=4, prefix="shipped"))
            shipped.progress(200)
            assert all(op.outcome == "ok" for op in shipped.history)
            roll(cluster, random.Random(seed), (plain, conditional, shipped), token, followers)
            check_followers(cluster, followers)
            until(lambda: sum(node.metric("ringfort_stamped_writes_total") for node in cluster.nodes), "the new clients stamp their writes")
            for client in shipped.clients:
                shipped.progress(60, nodes=[client.name])
            check_js_clients(cluster)
            assert all(owners(node) == placed for node in cluster.nodes), "the upgrade moves no row"
            cluster.programs = BIN
            cluster.add()
            add_region(cluster)
            plain.progress(60)
        shipped.check(cluster)
        assert not plain.unserved, plain.unserved[:3]
        for load in (plain, conditional):
            final_reads(cluster, load.history, load.keys)
            check_history(load.history)
        for node in cluster.nodes:
            check_resting(node, token)
        adder.check(cluster.nodes[-1])
        for one in followers:
            until(lambda one=one: one.mirror() == listed(cluster, "default"), f"{one.name} has an exact copy")
    print(f"{len(plain.history) + len(conditional.history)} operations and {adder.added} additions, no promise broken")


main()
