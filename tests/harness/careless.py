"""A careless operator: random sequences of the documented procedures, with the usual mistakes.

After each one, a strong read of an acknowledged item that is still on a member's disk never gets a 404. It gets the item, or an error;
then the operator does what the nodes advise, until all items are served. Deleted items stay away, unless the advice has warned of their
return. No node calls the cluster healthy while its requests keep failing. The readers of the feed have exact copies."""
import contextlib
import random
import re
import shutil
import signal
import time

from harness.careless_backups import Backups
from harness.careless_feeds import Copies
from harness.cluster import BIN, attempt, each, until
from harness.mishaps import readiness
from harness.remedies import Remedies
from harness.site_of_nodes import FILES, Site, definition, value_of

ENGINES = ("lsm", "lmdb", "memory")  # each has a table of its name, with a conflict plugin and key groups by chance
CONFLICTS = ("lww", "siblings", "json-merge", "crdt, options: {type: map}")
SETTLE_S = 150
UNNOTICED_S = 12  # for so long requests may fail while `health` finds nothing: four times cluster.dead_after
CALL_S = 4  # ten rounds of gossip
MACHINES_MAX = 7


class Operator:
    """`old` is the folder with the programs of the last release. With it, some clusters begin with that release."""

    def __init__(self, seed, old=None):
        self.rng, self.story, self.began = random.Random(seed), [], time.monotonic()
        self.founders, self.machines_max = self.rng.choice((1, 2, 3, 3, 3, 4)), MACHINES_MAX
        self.site = Site(seeds=range(self.rng.choice((1, self.founders))), has_secret=self.rng.random() < 0.5,
                         first_programs=old if old and self.rng.random() < 0.25 else BIN, racks=(3, MACHINES_MAX)[seed % 2])
        self.remedies = Remedies(self.site, self.note, self.forget_disk, self.accept_loss, self.rebuild_region)
        self.backups, self.copies = Backups(self, seed), Copies(self, seed)
        self.items, self.deleted, self.written = set(), set(), 0
        self.tables = [*FILES, "pairs"]
        self.has_crashed = False  # since the cluster last settled, so the table in memory may have lost items
        self.disks = None  # after a mishap: which items each machine still had. None: nothing was lost
        self.harmed = set()  # names of the machines whose disks were, in any mishap
        self.snapshots = {}  # by machine: lists of folders
        self.members_then = {}  # by the first folder of a snapshot: the names that its node knew
        self.rolled_back = {}  # the same by machine, for those that were restored with --whole-cluster in the last mishap
        self.has_accepted = False  # a loss, or the restore of the whole cluster
        self.in_doubt = set()  # first folders of later snapshots: they may bring back a node that keeps every row
        self.asked = 0  # when the last read began
        self.answers = {}  # by question and machine, since that read
        self.early_snapshots = set()  # machines that took one while they owned nothing
        self.unnoticed = {}  # by machine: since when its requests have failed while it called the cluster healthy
        self.cluster_id, self.refusal = None, None  # the last answer that was not final

    def note(self, text):
        self.story.append(f"{time.monotonic() - self.began:6.1f} {text}")

    def forget_disk(self, node):
        self.harmed.add(node.name)
        if self.disks is not None:
            self.disks.pop(node, None)

    def forget_deletes(self):
        self.deleted.clear()
        self.has_accepted = True

    def accept_loss(self, advice):
        """For five minutes after its mishap, a node has no idempotency keys for a new owner."""
        others = re.sub(r"(\w+): it has lost idempotency keys[^`]*`[^`]*`", lambda one: "" if one[1] in self.harmed else one[0], advice)
        assert self.disks is not None or "--accept-loss" not in others, f"no disk was harmed, but a node wants a loss accepted\n{self.remedies.report()}"
        if "may undo deletes" in advice:
            self.forget_deletes()

    def rebuild_region(self, region):
        raise AssertionError(f"a node wants the only region, {region}, built again")

    def any_node(self):
        return self.rng.choice(self.site.running())

    def owners(self, asked=None):
        names = {one["name"] for one in (asked or self.any_node()).json("/admin/v1/plan").get("nodes", []) if one["state"] == "normal"}
        return [node for node in self.site.running() if node.name in names]

    def some(self, nodes):
        return self.rng.sample(nodes, self.rng.randint(1, len(nodes)))

    # ---- What must hold

    def batch(self, node, table, operations):
        answer = attempt(node.request, "POST", "/api/v1/batch", json={"table": table, "consistency": "strong", "operations": operations})
        return answer.json()["results"] if answer is not None and answer.ok else [{"status": 503, "body": {}}] * len(operations)

    def ask_once(self, question, node):
        """The answer holds until the next read. A request for each refused item would leave no time for the remedies."""
        if (question, node) not in self.answers:
            self.answers[question, node] = question(node)
        return self.answers[question, node]

    def holders(self, item):
        """The members that had the item on their disks after the mishap."""
        return [node for node in self.disks if item in self.disks[node] and node.process and node.process.poll() is None
                and self.ask_once(readiness, node) not in ("left", "refused")]

    def may_be_lost(self, item):
        return (self.has_crashed and item.startswith("memory/")) or (self.disks is not None and not self.holders(item))

    def cannot_know(self, node, item):
        """Snapshots know nothing of members that joined later. Those must get the time to call."""
        return self.disks is not None and bool(self.rolled_back) and all(
            max(one.started, node.started) + CALL_S > self.asked and any(one.name not in known for known in self.rolled_back.values())
            for one in self.holders(item))

    def judge(self, node, item, result):
        """True: the answer is final."""
        status, body = result["status"], result.get("body", {})
        if status == 404 and item in self.items:
            if not self.may_be_lost(item):
                assert self.cannot_know(node, item), f"{node.name} does not find {item}: {body}"
                return False
            self.items.discard(item)
        elif status in (200, 300):
            assert item not in self.deleted, f"{node.name} has the deleted {item} again"
            assert value_of(item) in str(body), f"{item}: {body}"
        elif self.may_be_lost(item) and len(self.ask_once(self.owners, node)) == 1:  # a restore has gone back to fewer nodes than its quorum
            self.items.discard(item)
            return True
        else:
            self.refusal = f"{node.name} for {item}: {body.get('code')} {body.get('detail')}"
        if body.get("code") in ("RF-REPLICAS-REBUILDING", "RF-QUORUM-UNAVAILABLE"):
            assert "`ringfort" in body["detail"] or "try again" in body["detail"], f"no remedy in {body}"
        return status in (200, 300, 404)

    def check_health(self, node):
        """Reads and deletes a key of each table. True: a request has failed, and `health` on the node says that something is wrong."""
        probes = [{"op": "get", "key": "probe"}, {"op": "delete", "key": "probe"}]
        failed = [result for table in self.tables for result in self.batch(node, table, probes) if result["status"] >= 500]
        verdict = node.json("/admin/v1/health").get("verdict")
        if failed and verdict == "healthy":
            since = self.unnoticed.setdefault(node, time.monotonic())
            assert time.monotonic() - since < UNNOTICED_S, f"{node.name} calls the cluster healthy, and keeps answering {failed[0]}"
            return False
        self.unnoticed.pop(node, None)
        return bool(failed)

    def read_all(self, node):
        """True: all answers are final. A node that has founded a second cluster must stop by itself, which `settle` waits for."""
        if node.json("/admin/v1/status").get("cluster_id") != self.cluster_id:
            return False
        final = True
        for table in self.tables:
            items = sorted(item for item in self.items | self.deleted if item.startswith(f"{table}/"))
            self.asked = time.monotonic()
            results = self.batch(node, table, [{"op": "get", "key": item} for item in items]) if items else []
            self.answers = {}
            final = all([self.judge(node, item, result) for item, result in zip(items, results, strict=True)]) and final
        return final

    def settle(self):
        def is_settled():
            asked = random.choice(self.site.running())
            self.check_health(asked)
            served = self.read_all(asked)
            time.sleep(0.3)
            return self.remedies.look() and served and all(self.read_all(node) for node in self.site.running())

        self.refusal, self.unnoticed = None, {}
        until(is_settled, lambda: f"all items are served. Last refusal: {self.refusal}\n{self.remedies.report()}", seconds=SETTLE_S)
        self.disks, self.has_crashed = None, False

    # ---- Procedures that lose nothing

    def write(self):
        for table in self.tables:
            items = [f"{table}/k{self.written + i}" for i in range(12)]
            puts = [{"op": "put", "key": item, "value": value_of(item)} for item in items]
            self.items |= {item for item, result in zip(items, self.batch(self.any_node(), table, puts), strict=True)
                           if result["status"] == 201}
        self.written += 12
        for item in self.rng.sample(sorted(self.items), 2 * len(self.tables) - 4):
            self.items.discard(item)
            table = item.split("/")[0]
            if self.batch(self.any_node(), table, [{"op": "delete", "key": item}])[0]["status"] < 300 and table in ("default", *ENGINES) \
                    and len(self.owners()) >= 3:
                self.deleted.add(item)

    def snapshot(self, nodes=None):
        name = f"s{len(self.story)}"
        for node in self.some(self.site.running()) if nodes is None else nodes:
            self.note(f"snapshot {name} of {node.name}")
            if node not in self.owners(node):
                self.early_snapshots.add(node)
            known = {one["name"] for one in node.json("/admin/v1/plan").get("nodes", []) if one["state"] != "joining"}
            if node.command("snapshot", "create", "--name", name)[0] == 0:
                self.snapshots.setdefault(node, []).append(
                    [shutil.copytree(path, self.site.dir / "backup" / node.name / path.name) for path in node.data.glob(f"snapshots/*-{name}")])
                self.members_then[self.snapshots[node][-1][0]] = known
                if self.has_accepted:
                    self.in_doubt.add(self.snapshots[node][-1][0])

    def commit(self, *changes):
        """Each node takes its snapshot before, during or after the move, or none. Some moves meet a crash of several nodes."""
        moments = {node: self.rng.randrange(4) for node in self.site.running()}
        self.snapshot([node for node in moments if moments[node] == 0])
        node = self.rng.choice(self.owners())
        for change in changes:
            self.note(f"{' '.join(change)}: {node.command(*change)[1].strip()[-80:]!r}")
        each(lambda one: one.command("flush"), self.site.running())
        victims = self.some(self.site.running()) if self.rng.random() < 0.5 and len(self.owners()) > 2 else []
        if victims:  # else these few rows would have moved before the crash
            each(lambda one: one.limit_bandwidth("1KiB/s"), self.site.running())
        if not node.request("POST", "/admin/v1/plan/commit").ok:
            node.request("DELETE", "/admin/v1/plan")
        if victims:
            running = self.site.running()
            each(lambda one: one.end(), victims)
            each(lambda one: one.limit_bandwidth("50MiB/s"), running)
            self.restart(victims)
            self.settle()
        self.snapshot([node for node in moments if moments[node] == 1])
        self.write()
        self.settle()
        self.snapshot([node for node in moments if moments[node] == 2])

    def new_machine(self):
        node = self.site.add_machine()
        mistake = self.rng.choice(({}, {"files": {}}, {"files": {"default": FILES["default"]}}, {"secret": False},
                                   {"files": {**FILES, "single": FILES["default"]}}))
        self.note(f"new machine {node.name} with {mistake}")
        node.seeds = [one.number for one in self.owners()]
        node.vnodes = self.rng.choice((256, 256, 64))
        node.configure(**mistake)
        node.start()
        self.settle()
        return node

    def join(self):
        if len(self.site.nodes) + 2 <= self.machines_max:
            self.commit(*[("cluster", "join", self.new_machine().name) for _ in range(self.rng.randint(1, 2))])

    def replace(self):
        if len(self.site.nodes) < self.machines_max:
            self.commit(("cluster", "replace", self.rng.choice(self.owners()).name, "--with", self.new_machine().name))

    def leave(self):
        if len(self.owners()) <= 3:
            self.join()
        if len(self.owners()) > 3:
            self.commit(("cluster", "leave", self.rng.choice(self.owners()).name))

    def change_copies(self):
        table, n = self.rng.choice(("single", "pairs")), self.rng.randint(1, min(3, len(self.owners())))
        self.note(f"{table} gets {n} copies")
        text = definition(table, f"replication: {{n: {n}, write_quorum: {n // 2 + 1}, read_quorum: {n // 2 + 1}}}")
        self.any_node().request("PUT", f"/admin/v1/tables/{table}", data=text)

    def restart(self, nodes=None):
        nodes = nodes or self.some(self.site.running())
        self.has_crashed = True
        self.note(f"kill and start {[node.name for node in nodes]}")
        for node in nodes:
            node.end()
        for node in nodes:
            node.start()

    def upgrade(self):
        self.site.first_programs, self.has_crashed = BIN, True
        for node in self.site.running():
            self.note(f"upgrade {node.name}")
            node.end(self.rng.choice((signal.SIGTERM, signal.SIGKILL)))
            node.programs = BIN
            node.configure()
            node.start()
            until(lambda: all(readiness(one) == "ready" for one in self.site.running()), "the node is upgraded")
        until(lambda: all("upgrade_waits_for" not in node.status() for node in self.site.running()), "the upgrade is over")

    # ---- Procedures after which only what is on the disks counts

    def break_node(self, node, how, whole):
        self.harmed.add(node.name)
        if how == "restore" and node in self.snapshots:
            folders = self.rng.choice(self.snapshots[node])
            self.note(f"restore {node.name} from {folders[0].name.rpartition('-')[2]}{' --whole-cluster' * whole}")
            node.wipe()
            done = self.site.cli("storage", "restore", *folders, "--data-dir", node.data, *["--whole-cluster"] * whole, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            node.configure(secret=self.rng.random() < 0.85)
            if whole:
                self.rolled_back[node] = self.members_then[folders[0]]
            if whole or folders[0] in self.in_doubt:
                self.forget_deletes()
        elif how == "log":
            self.note(f"delete the log of {node.name}")
            shutil.rmtree(node.data / "wal")
        else:
            self.note(f"wipe {node.name}")
            node.wipe()

    def mishap(self):
        running, owners = self.site.running(), self.owners()
        victims = running if self.rng.random() < 0.3 else self.some(running)
        whole = self.rng.choice((0, 0, 0.5, 1, 1))
        ways = {node: self.rng.choice(("restore", "restore", "restore", "wipe", "log")) for node in victims}
        keeper = self.rng.choice(owners)  # without any owner's disk there is no cluster left
        if keeper in ways and (ways[keeper] == "wipe" or keeper not in self.snapshots or keeper in self.early_snapshots):
            ways[keeper] = "log"
        each(lambda node: node.command("flush"), running)
        self.rolled_back, self.has_crashed = {}, True
        for node in victims:
            node.end()
        for node in victims:
            self.break_node(node, ways[node], self.rng.random() < whole)
        self.disks = {node: node.stored() for node in running}
        for node in sorted(victims, key=lambda node: not node.data.exists()):
            if not node.data.exists():  # an empty node can only find a cluster that runs
                until(lambda: all(readiness(one) or one.process.poll() is not None for one in self.site.running()), "the others run")
            node.start()

    def return_from_snapshots(self, victims, crashed):
        """Deletes are purged, and nodes crash. The victims among them return from snapshots that have the deleted items."""
        running, owners = self.site.running(), self.owners()
        for victim in victims:
            self.snapshots.pop(victim, None)
        self.snapshot(victims)
        if len(owners) < 3 or not self.snapshots.keys() >= set(victims):
            return
        self.write()

        def has_purged(node):
            node.command("flush")
            node.command("compaction", "start")
            return node.json("/admin/v1/tables/default/stats").get("file_tombstones") == 0 or time.sleep(1)
        for node in owners:
            until(lambda node=node: has_purged(node), f"{node.name} has purged the deletes", SETTLE_S)
        self.note(f"{[node.name for node in crashed]} crash")
        self.rolled_back, self.has_crashed = {}, True
        each(lambda node: node.end(), crashed)
        for victim in victims:
            self.break_node(victim, "restore", whole=False)
        self.disks = {node: node.stored() for node in running}
        each(lambda node: node.start(), crashed)

    def blackout(self):
        self.return_from_snapshots([self.rng.choice(self.owners())], self.site.running())

    # ---- A sequence

    def found(self):
        for _ in range(self.founders):
            self.site.add_machine().start()
        until(lambda: all(readiness(node) == "ready" for node in self.site.nodes), "the cluster serves")
        first = self.site.nodes[0]
        self.cluster_id = first.status()["cluster_id"]
        self.note(f"{self.founders} nodes of {first.programs}, seeds {list(self.site.seeds)}, secret {self.site.has_secret}")
        spares = [one["name"] for one in first.status()["nodes"] if one["state"] == "joining"]
        if spares:
            assert all(first.command(*words)[0] == 0 for words in (*[("cluster", "join", name) for name in spares], ("cluster", "commit")))
        until(lambda: first.request("PUT", "/admin/v1/tables/pairs", data=definition("pairs", "replication: {n: 2}")).ok, "a table")
        self.add_engines(first)
        self.write()
        self.snapshot(self.site.nodes)
        self.copies.compare()
        if first.programs != BIN:
            self.upgrade()
            self.copies.compare()

    def add_engines(self, node):
        for name in ENGINES:
            lines = f"replication: {{n: 3}}\nstorage: {{plugin: storage-{name}}}\nconflict: {{plugin: conflict-{self.rng.choice(CONFLICTS)}}}"
            lines += self.rng.choice(("", '\nkey_groups: {delimiter: "1"}'))
            self.note(repr(lines))
            until(lambda name=name, lines=lines: node.request("PUT", f"/admin/v1/tables/{name}", data=definition(name, lines)).ok, "a table")
        self.tables += ENGINES

    def procedures(self):
        return self.join, self.join, self.replace, self.leave, self.change_copies, self.restart, self.snapshot, self.mishap, self.blackout

    def harmful(self):
        return self.mishap, self.blackout

    def restorable(self):
        return self.tables

    def run(self, steps):
        try:
            self.found()
            for procedure in [*self.rng.choices(self.procedures(), k=steps - 1), self.mishap]:
                harms = procedure in self.harmful()
                if harms:  # a backup beside it could promise nothing
                    with self.backups.beside():
                        pass
                self.write()
                with contextlib.nullcontext() if harms else self.backups.beside():
                    procedure()
                    self.settle()
                self.copies.compare()
            for table in self.rng.sample(self.restorable(), steps - 1):
                self.backups.restore(table)
            self.copies.compare()
        except AssertionError as error:
            raise AssertionError("\n".join([*self.story, str(error)])) from error
        finally:
            self.copies.close()
