"""An engine that is missing, fails, hangs or has lost data costs one table on one node; one that crashes costs at most three restarts."""
import shutil

import pytest
from harness.cluster import BIN, Cluster, Supervisor, attempt, until
from harness.engines import define, fill, flush, health, listed, stats, wait_healthy, wait_problem, wait_state
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT

LIB = BIN.parent / "lib/ringfort"


@pytest.fixture(scope="module")
def four():
    """Four nodes, each with its own folder of plugins. `items` is what the table t has."""
    with Cluster(4, {**SHORT_DEATH, **SHORT_TIMEOUT, "plugins.dir": "plugins", "plugins.allow_io": "true"}, start=False) as cluster:
        cluster.plugins_end_nodes = True
        for node in cluster.nodes:
            shutil.copytree(LIB / "plugins", node.dir / "plugins")
            shutil.copy(LIB / "test-plugins/storage-moody.so", node.dir / "plugins")
        cluster.start_all()
        assert define(cluster.nodes[0], "storage-moody").ok and define(cluster.nodes[0], "storage-lmdb", table="other").ok
        cluster.items = {}
        write_more(cluster, 300)
        yield cluster


@pytest.fixture
def sick(four):
    """The node with the fault. Before and after the test, the engines have three copies of each item."""
    assert_whole(four)
    yield four.nodes[3]
    for node in four.nodes:
        set_mood(node, "")
    assert_whole(four)


def set_mood(node, mood):
    (node.dir / "mood").write_text(mood)


def write_more(cluster, n=50):
    more = {f"key{i}": b"value %d" % i for i in range(len(cluster.items), len(cluster.items) + n)}
    fill(cluster.nodes[0], more)
    cluster.items |= more


def assert_whole(cluster):
    until(lambda: flush(*cluster.nodes) or sum(stats(node)["engine"]["rows"] for node in cluster.nodes) == 3 * len(cluster.items),
          lambda: [len(cluster.items), *map(stats, cluster.nodes)], 120)
    wait_healthy(cluster)


def read_some(node):
    """Enough keys that both request threads come to the engine."""
    for i in range(40):
        attempt(node.get, f"key{i}", table="t", consistency="strong")


def assert_others_serve(cluster, sick, tables=("t",)):
    """Another node raises the alarm. The sick one still coordinates, and stores new writes."""
    first = cluster.nodes[0]
    wait_problem(first, "engine_closed", tables=tables, nodes=[sick.name])
    until(lambda: health(first)["verdict"] == "degraded", lambda: health(first))
    assert sick.metric("ringfort_engine_closed") == len(tables)
    write_more(cluster)
    fill(sick, {"k": b"v"}, "other")
    flush(sick)
    assert until(lambda: listed(sick), "a listing") == cluster.items
    for i in range(20):
        for consistency in ("strong", "eventual"):
            assert sick.value(f"key{i}", table="t", consistency=consistency) == cluster.items[f"key{i}"]
    if "other" not in tables:
        wait_state(sick, "open", "other")


@pytest.mark.smoke
def test_fails(four, sick):
    set_mood(sick, "fail")
    read_some(sick)
    assert "bad ?mood??[2J" in wait_state(sick, "closed")["problem"]
    assert_others_serve(four, sick)
    assert stats(sick)["engine"]["waiting_bytes"] > 0


@pytest.mark.scenario
def test_hangs(four, sick):
    """It ends by itself when the call returns, and a stop does not wait for it."""
    for restarts in (False, True):
        before = sick.log().count("event=engine_hangs")
        set_mood(sick, "hang")
        read_some(sick)
        # Each thread finds it out for itself. Until then, an eventual read in that thread waits for the engine and times out.
        until(lambda: sick.log().count("event=engine_hangs") >= before + 2, "both request threads have given the engine up")
        wait_state(sick, "hanging")
        assert_others_serve(four, sick)
        if restarts:
            sick.stop()
            assert "calls of storage engines have not returned" in sick.log()
            sick.start()
        set_mood(sick, "")
        wait_state(sick, "open")


@pytest.mark.slow
def test_has_no_space(four, sick):
    set_mood(sick, "no space")
    write_more(four)
    flush(sick)
    wait_state(sick, "full")
    wait_problem(four.nodes[0], "engine_full", nodes=[sick.name])
    for i in range(20):
        assert sick.put(f"missed{i}", "v", table="t").ok
        four.items[f"missed{i}"] = b"v"


@pytest.mark.slow
def test_is_missing_and_is_discarded(four, sick):
    assert "no closed storage engine" in four.ask(sick, "repair", "start", "--discard-engine", "--table", "t", code=1)
    assert "name the table" in four.ask(sick, "repair", "start", "--discard-engine", code=1)
    sick.stop()
    (sick.dir / "plugins/storage-moody.so").unlink()
    sick.start()
    assert "storage-moody" in wait_state(sick, "closed")["problem"]
    assert_others_serve(four, sick)
    four.ask(sick, "repair", "start", "--discard-engine", "--table", "t")
    assert all(sick.value(key, table="t", r=3) == value for key, value in list(four.items.items())[::10])
    sick.stop()
    shutil.copy(LIB / "test-plugins/storage-moody.so", sick.dir / "plugins")
    sick.start()


@pytest.mark.slow
@pytest.mark.parametrize("mishap", ["rolled back", "deleted", "altered"])
def test_has_lost_rows(four, sick, mishap):
    files = [path for path in sick.dir.glob("data/p*/*.engine/data/data.mdb") if b"moody" in (path.parents[1] / "about").read_bytes()]
    sick.stop()
    before = {path: path.read_bytes() for path in files}
    sick.start()
    write_more(four)
    assert_whole(four)
    sick.stop()
    logged = sick.log().count("event=engine_lost_rows table=t")
    for path in files:
        if mishap == "deleted":
            shutil.rmtree(path.parents[1])
        else:
            path.write_bytes(before[path] if mishap == "rolled back" else path.read_bytes().replace(b"value 1", b"value 2"))
    sick.start()
    assert all(sick.value(key, table="t") == value for key, value in list(four.items.items())[::-3])
    four.ask(sick, "compaction", "start")
    until(lambda: sick.log().count("event=engine_lost_rows table=t") > logged, "the loss is found")


@pytest.mark.slow
@pytest.mark.parametrize(("mood", "restarts", "tables"), [
    ("crash", 1, ["t"]), ("abort", 1, ["t"]), ("crash in its thread", 1, ["t", "other"]), ("kill", 3, ["t", "other"]),
    pytest.param("exit", 3, ["t", "other"], marks=pytest.mark.large)])
def test_crashes(four, sick, mood, restarts, tables):
    sick.stop()  # which forgets the deaths of earlier tests
    sick.start()
    wait_healthy(four)
    with Supervisor(four) as supervisor:
        set_mood(sick, mood)
        read_some(four.nodes[0])
        assert "the plugin is disabled" in wait_state(sick, "closed")["problem"]
        assert_others_serve(four, sick, tables)
    assert supervisor.restarts == {"n1": 0, "n2": 0, "n3": 0, "n4": restarts}
    set_mood(sick, "")
    for plugin in ["storage-moody", "storage-lmdb"][:len(tables)]:
        four.ask(sick, "plugin", "enable", plugin)


@pytest.mark.slow
def test_fails_on_all_nodes(four, sick):
    """The table is unavailable, and says so; no read claims that an item is absent."""
    for node in four.nodes:
        set_mood(node, "fail")
    for key in list(four.items)[:150]:
        answer = sick.get(key, table="t", consistency="strong")
        assert answer.status_code >= 500 and "storage engine" in answer.json()["detail"], answer.text
    assert listed(sick) is None
    wait_problem(sick, "strong_reads_fail", tables=["t"])
