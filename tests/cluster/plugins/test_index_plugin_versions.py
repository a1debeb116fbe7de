"""Index plugins are listed, disabled, enabled and reloaded like other policies. Each node has its own plugins.dir."""
import pathlib

import pytest
from harness.cluster import Cluster, until
from harness.indexes import found_keys, give_plugin_dirs, index_states, install_byte_plugin, problems, query, table_command, wait_state

FIRST = "indexes: {first: {plugin: index-byte}}"
BOTH = "indexes: {first: {plugin: index-byte}, last: {plugin: index-byte, options: {last: true}}}"


@pytest.fixture
def cluster():
    with Cluster(start=False) as one:
        give_plugin_dirs(one)
        one.start_all()
        yield one


def uses(node):
    """Each version of index-byte that the node lists, with its tables."""
    plugins = node.request("GET", "/admin/v1/plugins").json()["plugins"]
    return {one["version"]: one["tables"] for one in plugins if one["name"] == "index-byte"}


def loaded_copies(node):
    maps = pathlib.Path(f"/proc/{node.pid}/maps").read_text()
    return {line.split("/memfd:")[1] for line in maps.splitlines() if "/memfd:index-byte" in line}


@pytest.mark.slow
def test_reload_keeps_the_format(cluster):
    """A new version with the same format takes over, and the old one is unloaded. Another format is rejected."""
    first = cluster.nodes[0]
    table_command(cluster, "apply", "t", BOTH)
    assert first.put("k", "ab", table="t", w=3).ok and first.put("l", "ba", table="t", w=3).ok
    cluster.ask(first, "flush")
    assert uses(first) == {"1.0.0": [{"table": "t", "failures": 0}]}
    old = loaded_copies(first)
    assert len(old) == 1

    install_byte_plugin(cluster, version="2.0.0", format=2)
    said = cluster.ask(first, "plugin", "reload", "index-byte", code=1)
    assert "another `format`" in said and "give the plugin another name" in said, said
    assert uses(first).keys() == {"1.0.0"}

    install_byte_plugin(cluster, version="1.0.1")
    cluster.ask(first, "plugin", "reload", "index-byte")
    assert all(uses(node).keys() == {"1.0.1"} for node in cluster.nodes)
    assert found_keys(first, "t", "first") == ["k"] and found_keys(first, "t", "last") == ["l"]
    until(lambda: not old & loaded_copies(first), "the old version is unloaded")
    assert "1.0.1" in cluster.ask(first, "plugin", "ls")


def test_a_node_without_the_plugin_serves_the_table(cluster):
    """It stores the items, says what it lacks, and builds the index after a reload."""
    first, _, third = cluster.nodes
    (third.dir / "plugins/index-byte.so").unlink()
    said = table_command(cluster, "apply", "t", FIRST)
    assert "n3 cannot answer queries on the index first: its plugin cannot be loaded" in said, said
    assert third.put("k", "a", table="t", w=3).ok and "Ringfort-Coordinator" not in third.get("k", table="t").headers
    entry = index_states(first, "t")["first", "n3"]
    assert (entry["state"], entry["signature"]) == ("plugin_missing", "0" * 16)
    assert "index 'first' is unavailable: plugin 'index-byte' is rejected" in cluster.ask(third, "status")
    until(lambda: problems(first).get("plugin_problem", {}).get("nodes") == ["n3"], lambda: problems(first))
    assert found_keys(first, "t", "first") == found_keys(third, "t", "first") == ["k"]

    install_byte_plugin(cluster)
    cluster.ask(first, "plugin", "reload", "index-byte")
    until(lambda: wait_state(third, "t", "first", "ready")["entries"] == 1, "n3 has indexed the item")
    until(lambda: problems(first) == {}, lambda: problems(first))


def test_the_failures_of_all_indexes_are_added_up(cluster):
    """Two series with the same labels would make Prometheus reject the scrape."""
    first = cluster.nodes[0]
    table_command(cluster, "apply", "t", BOTH)
    assert first.put("bad", "!", table="t", w=3).ok
    until(lambda: uses(first) == {"1.0.0": [{"table": "t", "failures": 2}]}, lambda: uses(first))
    lines = [line for line in first.request("GET", "/metrics").text.splitlines() if 'plugin="index-byte"' in line]
    assert lines == ['ringfort_plugin_failures_total{plugin="index-byte",table="t",operation="terms"} 2',
                     'ringfort_plugin_off{plugin="index-byte",table="t"} 0']


@pytest.mark.slow
def test_a_crashing_plugin_is_disabled_and_enabled(cluster):
    """Writes go on, and the count of failures survives a change of another setting."""
    first = cluster.nodes[0]
    table_command(cluster, "apply", "t", FIRST)
    assert first.put("good", "a", table="t", w=3).ok
    for i in range(3):
        assert first.put(f"bad{i}", "!", table="t", w=3).ok
    for node in cluster.nodes:
        wait_state(node, "t", "first", "plugin_disabled")
        assert node.metric("ringfort_plugin_off") == 1
    assert query(first, "t", "first").json()["code"] == "RF-INDEX-PLUGIN-FAILED"
    assert "this node cannot answer queries on its index" in cluster.ask(first, "status")
    until(lambda: "plugin_problem" in problems(first), lambda: problems(first))
    (before,) = uses(first)["1.0.0"]
    assert (before["failures"], before["operation"]) == (3, "terms")
    said = table_command(cluster, "apply", "t", FIRST, "compression: zstd", code=1)
    assert "its plugin has failed and is disabled" in said and "the table t is defined" in said, said
    assert uses(first)["1.0.0"] == [before]

    for i in range(3):
        assert first.delete(f"bad{i}", table="t", w=3).ok
    for node in cluster.nodes:
        cluster.ask(node, "plugin", "enable", "index-byte")
        wait_state(node, "t", "first", "ready")
    assert found_keys(first, "t", "first") == ["good"]


def test_a_disabled_plugin_does_not_keep_crashing_for_another_index(cluster):
    first = cluster.nodes[0]
    table_command(cluster, "apply", "t", BOTH)
    for i in range(4):
        assert first.put(f"bad{i}", "!", table="t", w=3).ok
    for index in ("first", "last"):
        wait_state(first, "t", index, "plugin_disabled")
    for i in range(4):
        assert first.delete(f"bad{i}", table="t", w=3).ok
    cluster.ask(first, "plugin", "enable", "index-byte")
    for index in ("first", "last"):
        wait_state(first, "t", index, "ready")


@pytest.mark.slow
def test_health_reports_too_many_skipped_items(cluster):
    """Such a replica answers no queries, so `can-stop` does not count it, but only for tables with indexes."""
    first = cluster.nodes[0]
    table_command(cluster, "apply", "t", FIRST)
    for i in range(65):
        assert first.put(f"k{i}", "*", table="t", w=3).ok
    until(lambda: problems(first).get("index_skips_items", {}).get("nodes") == ["n1", "n2", "n3"], lambda: problems(first))
    assert problems(first)["index_skips_items"]["tables"] == ["t"] and first.metric("ringfort_index_skipped_items") == 65
    said = cluster.ask(first, "cluster", "can-stop", "n1", code=5)
    assert "table t: strong reads would fail" in said and "n2 cannot answer queries on an index" in said, said
    cluster.ask(first, "cluster", "can-stop", "n1", "--ignore-table", "t")


@pytest.mark.slow
def test_health_reports_other_terms_with_the_same_format(cluster):
    first = cluster.nodes[0]
    table_command(cluster, "apply", "t", FIRST)
    assert first.put("k", "ab", table="t", w=3).ok
    cluster.ask(first, "flush")
    install_byte_plugin(cluster, version="1.0.1", size=2)
    cluster.ask(first, "plugin", "reload", "index-byte")
    until(lambda: "n1" in problems(first).get("index_terms_changed", {}).get("nodes", []), lambda: problems(first))
    assert index_states(first, "t")["first", "n1"]["changed_files"] == 1
