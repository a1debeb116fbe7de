"""A table whose plugin has an `update` of its own, or none."""
import subprocess
import time

import pytest
from harness.cluster import BIN, ROOT, Cluster, until
from harness.plugins import World, add_test_plugin
from harness.tables import apply, make_table
from harness.updates import COUNT, expiry, patch


@pytest.fixture(scope="module")
def three():
    with Cluster(start=False) as cluster:
        add_test_plugin(cluster, "conflict-rising")
        cluster.start_all()
        yield cluster


def test_a_table_changes_its_update(three):
    node = three.nodes[0]
    make_table(three, "months")
    assert patch(node, "m", COUNT, table="months").text == "1"
    make_table(three, "months", "conflict: {plugin: conflict-rising}")
    for month, node in enumerate(three.nodes, 5):
        assert until(lambda: patch(node, "m", data=f"2027-0{month}", table="months"), "the plugin is in use").text == f"2027-0{month}"
    refusal = patch(node, "m", data="2027-01", table="months")
    assert (refusal.status_code, refusal.json()["detail"]) == (409, "not above the present value")
    assert apply(node, "version: 1\ntable: months\nconflict: {plugin: conflict-siblings}\n", "months").status_code == 409


@pytest.mark.slow
def test_siblings_of_an_earlier_plugin():
    """A table file may exchange conflict-siblings for conflict-lww. An update then begins with the latest sibling, and keeps its expiry."""
    with Cluster(4, start=False) as cluster:
        table = cluster.dir / "tables.d" / "hits.yaml"
        table.write_text("version: 1\ntable: hits\nconflict: {plugin: conflict-siblings}\n")
        cluster.start_all()
        node = cluster.nodes[0]
        assert node.put("k", "70", table="hits").ok and node.put("k", "5", table="hits", ttl=3600).ok
        siblings = node.get("k", table="hits", consistency="strong").json()["siblings"]
        assert len(siblings) == 2
        table.write_text("version: 1\ntable: hits\n")
        cluster.restart()
        assert until(lambda: patch(node, "k", COUNT, table="hits"), "the latest write wins").text == "6"
        assert [patch(one, "k", COUNT, table="hits").text for one in cluster.nodes] == ["7", "8", "9", "10"]
        assert expiry(node, "k", "hits") == max(one.get("expires_at", 0) for one in siblings)


def test_it_has_the_time_and_decides_the_expiry(three):
    node = three.nodes[1]
    make_table(three, "leases", "conflict: {plugin: conflict-rising}")
    before = time.time() - 60
    now_ms = int(patch(node, "l", data="!lease", table="leases", ttl=5).text)
    assert before < now_ms / 1000 <= time.time() and expiry(node, "l", "leases") == now_ms + 600_000
    assert patch(node, "l", data="!remove", table="leases").status_code == 204 and node.value("l", table="leases", consistency="strong") is None


def test_a_node_whose_plugin_is_off_forwards(three):
    node = three.nodes[0]
    make_table(three, "failing", "conflict: {plugin: conflict-rising}")
    assert [patch(node, "f", data="!fail", table="failing").status_code for _ in range(3)] == [500] * 3
    until(lambda: node.metric("ringfort_plugin_off") == 1, "the plugin is off")
    answer = patch(node, "f", data="a", table="failing", **{"return": "old"})
    assert answer.status_code == 204 and answer.headers["Ringfort-Coordinator"] != "n1"
    assert patch(node, "f", data="b", table="failing").text == "b"
    assert "Ringfort-Coordinator" not in patch(node, "f", ttl=60, table="failing").headers


def test_a_plugin_without_update():
    """As one that was built before ABI 2.2."""
    world = World()
    with world.cluster:
        world.build("conflict-plain")
        world.start("conflict: {plugin: conflict-plain}")
        assert world.node.put("k", "1", table="bad").ok
        refusal = patch(world.node, "k", COUNT, table="bad")
        assert refusal.status_code == 400 and "has no `update`" in refusal.text
        assert patch(world.node, "k", ttl=60, table="bad").status_code == 204


def source_with(body, examples='RF_EXAMPLE(a, "a"); RF_EXAMPLE(b, "b");', macro='RF_UPDATE_PLUGIN("mine", "1", update);'):
    return f"""#include <ringfort/plugin.h>
        static int32_t update(const struct rf_conflict_in *in, struct rf_conflict_out *out) {{ {body} }}
        {macro} {examples}"""


STORES = "return rf_put(out, in->sent.data, in->sent.size);"


@pytest.mark.slow
@pytest.mark.parametrize("source, code, words", [
    (source_with(STORES), 0, "the same update gives the same result"),
    (source_with("return rf_put(out, in->sent.data, in->sent.size + 1);"), 1, "a different result"),
    (source_with("out->removes = 1;" + STORES), 1, "and removes the item"),
    (source_with("out->ttl_s = ~0ull;" + STORES), 1, "ten years"),
    (source_with('return rf_fail(&out->error, RF_REFUSED, "no");'), 1, "accepts none"),
    (source_with(STORES, examples=""), 1, "RF_EXAMPLE"),
    (source_with(STORES, macro='RF_CONFLICT_PLUGIN("mine", "1", .merge = update, .update = update);'), 2, "RF_LATEST_WINS"),
], ids=["right", "reads on", "both", "ttl", "refuses", "no examples", "siblings"])
def test_plugin_check(source, code, words, tmp_path):
    subprocess.run(["gcc", "-x", "c", "-", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", "mine.so"], input=source, text=True, cwd=tmp_path, check=True)
    (tmp_path / "mine.so").chmod(0o644)
    done = subprocess.run([BIN / "ringfort", "plugin", "check", "mine.so", "--cases", "50"], cwd=tmp_path, text=True, capture_output=True)
    assert done.returncode == code and words in done.stdout + done.stderr, done.stdout + done.stderr
