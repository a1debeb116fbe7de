"""`plugin reload` on four nodes whose tables have at most three copies (docs/plugins/reload.md). Each node has its own plugins.dir."""
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import BIN, Cluster, Node, Threads, until

ROOT = pathlib.Path(__file__).parents[3]
RELOAD = "/admin/v1/plugins/reload"
ALL = ["n1", "n2", "n3", "n4"]
THREE = "replication: {n: 3, write_quorum: 2, read_quorum: 2}\n"

CONFLICT = """struct options { int64_t %(option)s, mode; };
static int32_t check(const void *options, struct rf_error *error) { %(check)s; }
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    const struct rf_value *best = rf_value(in, 0);
    for (uint32_t i = 1; i < in->n_values; i++) {
        best = rf_compare(rf_value(in, i)->bytes, best->bytes) > 0 ? rf_value(in, i) : best;
    }
    return rf_put(out, best->bytes.data, best->bytes.size);
}
static int32_t show(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    rf_put(out, "%(mark)s:", sizeof("%(mark)s"));
    return rf_put(out, rf_value(in, 0)->bytes.data, rf_value(in, 0)->bytes.size);
}
RF_CONFLICT_PLUGIN("%(name)s", "%(version)s", .capabilities = %(capabilities)s, .check = check, .merge = merge, .show = show);
RF_INT(%(option)s, 1, 1, %(most)d, "set by the table");
RF_INT(mode, %(mode)d, 1, 9, "left at its default");
"""
COMPACTION = """static int32_t pick(const struct rf_compaction_in *in, struct rf_compaction_out *out) { return %s; }
RF_COMPACTION_PLUGIN("%s", "%s", .pick = pick);
"""
PLACEMENT = """static int32_t place(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    for (uint32_t position = 0; position < in->n_positions; position++) {
        for (uint32_t i = 0; i < in->copies; i++) {
            out->replicas[position * in->copies + i] = (uint16_t)((in->owners[position] + i + (%s)) %% in->n_nodes);
        }
    }
    return RF_OK;
}
RF_PLACEMENT_PLUGIN("%s", "%s", .place = place);
"""


class World(Cluster):
    def build(self, source, *flags):
        path = self.dir / "built.so"
        subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", path, *flags, "-xc", "-"], check=True, text=True,
                       input="#include <ringfort/plugin.h>\n" + source)
        return path.read_bytes()

    def conflict(self, name, version, *flags, **other):
        """Keeps the largest value, and shows it behind a mark, which is the version unless another one is given."""
        return self.build(CONFLICT % {"name": name, "version": version, "mark": version, "option": "size", "most": 9, "mode": 1,
                                      "capabilities": "RF_MERGES", "check": "return RF_OK", **other}, *flags)

    def placement(self, name, version, skip):
        """So many nodes behind each position get no copy. With two copies, 0 and 2 have no node in common."""
        return self.build(PLACEMENT % (skip, name, version))

    def install(self, name, content, nodes=None, rename=False):
        """Writes over the file as cp does, or replaces it as a package does."""
        for node in nodes or self.nodes:
            path = node.dir / "plugins" / ("new" if rename else f"{name}.so")
            path.write_bytes(content)
            path.chmod(0o644)
            path.rename(path.with_name(f"{name}.so"))

    def define(self, table, text):
        answer = self.nodes[0].request("PUT", f"/admin/v1/tables/{table}", data=f"version: 1\ntable: {table}\n{text}\n")
        assert answer.ok, answer.text
        until(lambda: all(node.get("k", table=table).json()["code"] == "RF-ITEM-NOT-FOUND" for node in self.nodes), "all have the table")

    def reload(self, *words, code=0, node=0):
        return self.ask(self.nodes[node], "plugin", "reload", *words, code=code)

    def versions(self, name):
        """As n1 knows them."""
        return [(one["version"], one["nodes"]) for one in self.nodes[0].status()["plugin_versions"] if one["name"] == name]

    def all_use(self, name, version):
        until(lambda: self.versions(name) == [(version, ALL)], lambda: self.versions(name))

    def meet(self):
        for node in self.nodes:
            node.sees(*ALL)
            until(lambda node=node: node.status()["plugin_versions_unknown"] == [], "all have reported")

    def crash_and_start(self):
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(Node.kill, self.nodes))
            list(pool.map(Node.start, self.nodes))
        self.meet()


def give_plugins(node):
    """A plugins.dir of its own, from its next start on."""
    shutil.copytree(BIN.parent / "lib/ringfort/plugins", node.dir / "plugins")
    (node.dir / "plugins").chmod(0o755)
    node.configure({"plugins.dir": "plugins", "plugins.allow_io": "true"})


def merging(name):
    return f"{THREE}conflict: {{plugin: {name}, options: {{size: 5}}}}\n"


def placed(name):
    return f"replication: {{n: 2, write_quorum: 2, read_quorum: 1}}\nplacement: {{plugin: {name}}}\n"


@pytest.fixture(scope="module")
def world():
    """The tables `marked` and `filed` come from files."""
    with World(4, {"cluster.dead_after": "10s"}, start=False) as one:
        for node in one.nodes:
            give_plugins(node)
        one.install("marks", one.conflict("marks", "1"))
        one.install("skips", one.placement("skips", "1", 0))
        (one.dir / "tables.d/marked.yaml").write_text(f"version: 1\ntable: marked\n{merging('marks')}hooks: [{{plugin: hook-changelog}}]\n")
        (one.dir / "tables.d/filed.yaml").write_text(f"version: 1\ntable: filed\n{placed('skips')}")
        one.start_all()
        one.meet()
        yield one


class Load(Threads):
    """Writes new keys through all nodes, and reads earlier ones. No request may fail."""
    numbers = itertools.count()

    def __init__(self, world, *tables):
        self.nodes, self.tables = [Node(world, node.number) for node in world.nodes], tables
        self.done, self.written, self.failure = threading.Event(), [], None
        self.threads = [threading.Thread(target=self.run)]

    def write(self):
        number = next(self.numbers)
        node, key = self.nodes[number % 4], f"k{number}"
        for table in self.tables:
            answer = node.put(key, key, table=table)
            assert answer.status_code == 201, answer.text
        self.written.append(key)
        self.read(node, self.written[len(self.written) // 2])

    def read(self, node, key):
        for table in self.tables:
            assert (node.value(key, table=table, consistency="strong") or b"").endswith(key.encode()), (node.name, table, key)

    def run(self):
        try:
            while not self.done.wait(0.02):
                self.write()
        except Exception as failure:
            self.failure = failure

    def advance(self, n=8):
        goal = len(self.written) + n
        until(lambda: self.failure or len(self.written) >= goal, "more writes")
        assert self.failure is None

    def verify(self):
        assert self.failure is None and self.written
        for node, key in zip(itertools.cycle(self.nodes), self.written):
            self.read(node, key)


def shown(world, table):
    return [node.value("k", table=table, consistency="strong").decode() for node in world.nodes]


def problem(node, table):
    return {one["name"]: one.get("problem", "") for one in node.status()["tables"]}[table]


@pytest.mark.slow
def test_a_conflict_plugin_under_load(world):
    """One command changes what all nodes and their hooks run. What `config reload` has set for the table stays."""
    first = world.nodes[0]
    with open(world.dir / "tables.d/marked.yaml", "a") as file:
        file.write("durability: none\n")
    world.ask(first, "config", "reload")
    assert first.put("k", "v", table="marked").ok
    with Load(world, "marked") as load:
        world.install("marks", world.conflict("marks", "2"))
        load.advance()
        assert shown(world, "marked") == ["1:v"] * 4
        assert world.reload("marks").count(": reloaded") == 4
        until(lambda: shown(world, "marked") == ["2:v"] * 4, "version 2 shows the value")
        world.install("marks", world.conflict("marks", "2", mark="b"), rename=True)
        assert json.loads(world.reload("marks", "-o", "json", node=2))["state"] == "done"
        until(lambda: shown(world, "marked") == ["b:v"] * 4, "other bytes with the same version are taken")
        assert world.reload("marks").count(": unchanged") == 4
        load.advance()
    load.verify()
    world.all_use("marks", "2")
    assert re.search(r"(?m)^marks +2 +\w{8} +n1, n2, n3, n4$", world.ask(first, "plugin", "ls"))
    assert {one["name"]: one["durability"] for one in first.status()["tables"]}["marked"] == "none"
    first.wait_log(RELOAD)  # the audit trail
    until(lambda: first.put("hooked", "v", table="marked").ok and
          any('"Yjp2"' in path.read_text() for path in world.dir.glob("n*/data/hooks/marked/*/files/*")), "a hook gets b:v")


@pytest.mark.slow
def test_a_refused_file_changes_nothing(world):
    """Each mistake is named with its node, and the nodes whose file is right keep the former version, too."""
    first, third = world.nodes[0], world.nodes[2]
    old, new = world.conflict("picky", "1"), world.conflict("picky", "2")
    world.install("picky", old)
    world.define("picky", merging("picky"))
    assert first.put("k", "v", table="picky").ok
    world.install("picky", new)
    mistakes = [(old, "has the file of version 1"), (b"", "not an ELF file"),
                *((new[:size], "incomplete") for size in (len(new) - 1, *range(1000, len(new), 1000))),
                (new[:-3000] + bytes(3000), "incomplete"),
                (world.conflict("other", "2"), "calls itself 'other'"),
                (world.placement("picky", "2", 0), "a conflict plugin is needed"),
                (world.conflict("picky", "2", check="int getpid(void); return getpid()"), "getpid"),
                (world.conflict("picky", "2", option="width"), "has no option 'size'"),
                (world.conflict("picky", "2", most=4), "table 'picky' does not fit"),
                (world.conflict("picky", "2", check="return RF_FAILED"), "rejects its options"),
                (world.conflict("picky", "2", mode=2), "another default"),
                (world.conflict("picky", "2", capabilities="0"), "other capabilities")]
    mistakes += [(world.conflict("picky", "2", check="return *(volatile int *)0"), "SIGSEGV")] * 4
    for content, words in mistakes:
        world.install("picky", content, [third])
        answer = first.request("POST", RELOAD, params={"plugin": "picky"})
        assert answer.status_code == 409 and answer.json()["detail"].startswith("n3") and words in answer.json()["detail"], answer.text
    (third.dir / "plugins/picky.so").chmod(0o666)
    assert "chmod go-w" in world.reload("picky", code=1, node=2)
    (third.dir / "plugins/picky.so").unlink()
    assert re.search("n3: cannot open .* Nothing was changed", world.reload("picky", code=1))
    assert shown(world, "picky") == ["1:v"] * 4
    world.install("picky", old)


def test_what_cannot_be_reloaded(world):
    """Engines and hooks need a restart. Other names and parameters get a sentence, and clients without the right get nothing."""
    first = world.nodes[0]
    world.define("fast", THREE + "storage: {plugin: storage-memory}")
    for name in ("storage-memory", "storage-lmdb", "storage-lsm", "hook-changelog"):
        assert "needs a restart" in world.reload(name, code=1)
    assert re.search(r"(?m)^storage-memory +\S+ +fast +0 +on$", world.ask(first, "plugin", "ls"))
    assert json.loads(world.ask(first, "plugin", "enable", "storage-memory", "-o", "json")) == {"enabled": 0}
    assert "no table uses a policy 'nothing'" in world.reload("nothing", code=2)
    for name in ("marks.so", "../plugins/marks", "x" * 64):
        assert "without a directory or .so" in world.reload(name, code=1)
    for query in ("", "plugin=", "plugin=marks%00", "plugin=marks&commit=true", "plugin=marks&table=marked"):
        assert first.request("POST", f"{RELOAD}?{query}").status_code == 400, query
    token = json.loads(world.ask(first, "token", "create", "watcher", "--role", "monitor", "-o", "json"))["token"]
    assert first.request("POST", f"{RELOAD}?plugin=marks", headers={"Authorization": f"Bearer {token}"}).status_code == 403
    assert first.request("DELETE", "/admin/v1/tables/fast").ok


@pytest.mark.slow
def test_shipped_policies_beside_an_engine(world):
    """The default policies are reloaded like any other. An engine that has its rows only in memory stays open."""
    first = world.nodes[0]
    world.define("kept", THREE + "storage: {plugin: storage-memory}")
    with Load(world, "kept", "default") as load:
        load.advance()
        assert all(node.request("POST", "/admin/v1/flush").ok for node in world.nodes)
        for name in ("conflict-lww", "compaction-stl", "placement-rack"):
            world.install(name, (first.dir / f"plugins/{name}.so").read_bytes() + b"rebuilt")
            assert world.reload(name).count(": reloaded") == 4
        load.advance()
    load.verify()
    assert first.request("DELETE", "/admin/v1/tables/kept").ok


@pytest.mark.slow
@pytest.mark.parametrize("rounds", [20, pytest.param(400, marks=pytest.mark.large)])
def test_many_reloads(world, rounds):
    """Former versions are unloaded. One that cannot be is never taken for a later one."""
    first, name = world.nodes[0], f"often{rounds}"
    content = world.conflict(name, "@@@@@")
    world.install(name, world.conflict(name, "0", "-Wl,-z,nodelete"))
    world.define(name, merging(name))
    assert first.put("k", "v", table=name).ok
    with Load(world, name) as load:
        for i in range(rounds):
            world.install(name, content.replace(b"@@@@@", b"%05d" % i))
            answer = world.nodes[i % 4].request("POST", RELOAD, params={"plugin": name})
            assert answer.ok, answer.text
            until(lambda i=i: shown(world, name) == [f"{i:05}:v"] * 4, "the version shows the value")
        load.advance()
    load.verify()
    maps = pathlib.Path(f"/proc/{first.pid}/maps")
    until(lambda: len({line.split()[4] for line in maps.read_text().splitlines() if f"memfd:{name} " in line}) == 2, "the first and the last are left")


def test_a_missing_plugin_and_differences(world):
    """A node that has forwarded requests serves them after a reload. Another node names the version in which it differs."""
    first, last = world.nodes[0], world.nodes[3]
    world.install("late", world.conflict("late", "1"), world.nodes[:3])
    world.define("late", merging("late"))
    assert "Ringfort-Coordinator" in last.put("k", "v", table="late").headers
    former = (first.dir / "plugins/skips.so").read_bytes()
    world.install("skips", world.placement("skips", "9", 1))
    assert "n4: no rows can move while the table 'late'" in world.reload("skips", "--commit", code=1)
    world.install("skips", former)
    world.install("late", world.conflict("late", "2"))
    world.reload("late", "--this-node", "--node", "n4")
    until(lambda: shown(world, "late") == ["1:v"] * 3 + ["2:v"], "n4 serves the table")
    until(lambda: world.versions("late") == [("1", ALL[:3]), ("2", ["n4"])], "n1 knows of it")
    assert re.search(r"plugin late: versions differ: 1 \(\w{8}\) on n1, n2, n3; 2 \(\w{8}\) on n4", world.ask(first, "status"))
    assert [len(one["versions"]) for one in json.loads(world.ask(first, "plugin", "ls", "-o", "json")) if one["name"] == "late"] == [2]
    assert "n4: unchanged" in world.reload("late")
    world.all_use("late", "2")
    assert "plugin late" not in world.ask(first, "status")


def test_a_new_version_ends_a_quarantine(world):
    """A reload that another node refuses does not."""
    first, keys = world.nodes[0], itertools.count()
    world.install("lazy", world.build(COMPACTION % ("RF_FAILED", "lazy", "1")))
    world.define("lazy", THREE + "compaction: {plugin: lazy}")

    def flush():
        assert first.put(f"k{next(keys)}", "v", table="lazy").ok and first.request("POST", "/admin/v1/flush").ok
        return problem(first, "lazy")
    until(flush, "the plugin is off")
    mended = world.build(COMPACTION % ("RF_OK", "lazy", "2"))
    world.install("lazy", mended, [first])
    world.reload("lazy", code=1)
    assert "is disabled" in problem(first, "lazy")
    world.install("lazy", mended)
    world.reload("lazy")
    assert [flush() for _ in range(8)] == [""] * 8
    assert re.findall(r"(?m)^lazy +(\S+) +lazy +(\d+) +(\w+)$", world.ask(first, "plugin", "ls")) == [("2", "0", "on")]


@pytest.mark.scenario
def test_a_placement_under_load(world):
    """A version that places alike is taken at once. One that gives each key other nodes needs a commit, and then moves every table."""
    first = world.nodes[0]
    world.define("applied", placed("skips"))

    def replicas():
        return first.request("GET", "/admin/v1/ring?table=filed").json()["replicas"]
    before = replicas()
    with Load(world, "applied", "filed") as load:
        load.advance(20)
        world.install("skips", world.placement("skips", "2", 0))
        assert world.reload("skips").count(": reloaded") == 4
        world.install("skips", world.placement("skips", "3", "in->n_nodes == 4 ? -i : 0"))
        assert "the same node twice" in world.reload("skips", code=1)
        world.install("skips", world.placement("skips", "4", 2))
        assert "needs a plan and all nodes" in world.reload("skips", "--this-node", code=1)
        assert "another file" in first.request("POST", RELOAD, params={"plugin": "skips", "commit": "0" * 16}).text
        assert re.search(r"(?s)table applied:.*GETS.*table filed:.*plugin reload skips --commit", world.reload("skips", code=1))
        world.all_use("skips", "2")
        assert replicas() == before
        assert re.search(r"skips 4 \(\w+\) is in use", world.reload("skips", "--commit"))
        load.advance()
    world.all_use("skips", "4")
    assert all(set(was).isdisjoint(now) for was, now in zip(before, replicas(), strict=True))
    load.verify()
    assert "plugin skips" not in world.ask(first, "status")
    assert len(list(first.dir.glob("data/placements/filed.*"))) == 1


def filled(world, name):
    world.install(name, world.placement(name, "1", 0))
    world.define(name, placed(name))
    load = Load(world, name)
    for _ in range(30):
        load.write()
    return load


@pytest.mark.slow
def test_restarts_with_a_new_placement(world):
    """All nodes crash: first instead of a reload, then right after the commit. The new version of `subtle` differs only for the real
    ring, so its fingerprint is the same. That of `alike` is taken by the restart, and the file of `torn` is half written."""
    first = world.nodes[0]
    loads = [filled(world, name) for name in ("subtle", "alike", "torn")]
    world.install("subtle", world.placement("subtle", "2", "in->n_nodes == 4 ? 2 : 0"))
    world.install("alike", world.placement("alike", "2", 0))
    world.install("torn", world.placement("torn", "2", 0)[:5000])
    world.crash_and_start()
    world.all_use("alike", "2")
    until(lambda: "plugin subtle: version 1 is in use, and not the file" in world.ask(first, "status"), "the status names it")
    for load in loads:
        load.verify()
    plan = first.request("POST", RELOAD, params={"plugin": "subtle"}).json()
    assert plan["state"] == "planned"
    assert first.request("POST", RELOAD, params={"plugin": "subtle", "commit": plan["content_hash"]}).json()["state"] == "moving"
    world.crash_and_start()
    world.all_use("subtle", "2")
    loads[0].verify()


@pytest.mark.slow
def test_a_step_that_waits_for_the_plugin(world):
    """n4 lacks the placement that a table is to get. The step can end after a reload there."""
    first, load = world.nodes[0], filled(world, "before")
    content = world.placement("after", "1", 2)
    world.install("after", content, world.nodes[:3])
    world.nodes[3].stop()  # it would refuse the change
    assert first.request("PUT", "/admin/v1/tables/before", data=f"version: 1\ntable: before\n{placed('after')}").status_code == 202
    world.nodes[3].start()
    until(lambda: "event=table_unusable table=before" in world.nodes[3].log(), "n4 has the step")
    world.install("after", content)
    assert world.nodes[3].request("POST", RELOAD, params={"plugin": "after", "this_node": "true"}).ok
    world.all_use("after", "1")
    for key in load.written:
        load.read(world.nodes[3], key)
    load.verify()


@pytest.mark.slow
def test_a_join_that_waits_for_the_plugin():
    """After the reload, the new node copies the table before it lets the step end. The rows have no other replica."""
    with World(1) as world:
        first, second = world.nodes[0], world.add("--spare")
        for node in world.nodes:
            give_plugins(node)
        world.restart()
        content = world.conflict("only", "1")
        world.install("only", content, [first])
        world.define("only", "replication: {n: 1, write_quorum: 1, read_quorum: 1}\nconflict: {plugin: only}")
        assert all(first.put(f"k{i}", "v", table="only").ok for i in range(30))
        world.ask(first, "cluster", "join", "n2")
        assert first.request("POST", "/admin/v1/plan/commit").ok
        until(lambda: "cannot be used here" in first.request("GET", "/admin/v1/plan").text, "the step waits")
        world.install("only", content)
        world.reload("only")
        until(lambda: second.request("GET", "/admin/v1/plan").json()["state"] == "idle", "n2 has joined")
        assert [second.value(f"k{i}", table="only", consistency="strong") for i in range(30)] == [b"1:v"] * 30


@pytest.mark.slow
def test_a_cancelled_move(world):
    """n4 is slow to copy a large table. A third version is refused meanwhile, and after the cancel the first one still finds all rows."""
    first, last, load = world.nodes[0], world.nodes[3], filled(world, "undone")
    assert all(first.put(f"large{i}", os.urandom(200_000), table="undone").ok for i in range(30))
    config = last.dir / "ringfort.yaml"
    text = config.read_text()
    config.write_text(re.sub(r"(?m)^repair:.*$", "", text) + "repair: {bandwidth: 1KiB/s}\n")
    world.ask(last, "config", "reload")
    world.install("undone", world.placement("undone", "2", 2))
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(world.reload, "undone", "--commit", code=1)
        until(lambda: len(list(world.dir.glob("n*/data/placements/undone.*.so"))) == 8, "all nodes have both versions")
        world.install("undone", world.placement("undone", "3", 1))
        assert "is moving to other nodes" in world.reload("undone", code=1, node=1)
        world.install("undone", world.placement("undone", "2", 2))
        load.write()
        world.ask(first, "cluster", "cancel")
        assert "the change was cancelled" in command.result()
    config.write_text(text)
    world.ask(last, "config", "reload")
    world.all_use("undone", "1")
    load.verify()


@pytest.mark.slow
def test_a_node_is_down(world):
    """It takes a conflict plugin when it starts. A placement waits for it."""
    first, last = world.nodes[0], world.nodes[3]
    world.install("away", world.conflict("away", "1"))
    world.install("waits", world.placement("waits", "1", 0))
    world.define("away", merging("away") + "placement: {plugin: waits}")
    last.stop()
    first.sees(*ALL[:3])
    world.install("away", world.conflict("away", "2"))
    world.install("waits", world.placement("waits", "2", 1))
    assert "n4: down" in world.reload("away")
    assert "n4 is down" in world.reload("waits", "--commit", code=1)
    assert "no report from n4" in world.ask(first, "plugin", "ls")
    last.start()
    world.all_use("away", "2")
    world.all_use("waits", "1")
    world.meet()


@pytest.mark.slow
def test_a_node_hangs(world):
    """The node still counts as alive when the reload begins."""
    world.install("hung", world.conflict("hung", "1"))
    world.define("hung", merging("hung"))
    world.install("hung", world.conflict("hung", "2"))
    world.nodes[3].freeze()
    try:
        assert "n4: down" in world.reload("hung")
    finally:
        world.nodes[3].thaw()
    world.meet()
    assert "n4: reloaded" in world.reload("hung")
    world.all_use("hung", "2")
