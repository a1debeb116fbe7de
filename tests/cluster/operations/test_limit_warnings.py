"""`health` and an alert warn before a fixed limit is reached (docs/limits.md)."""
import itertools
import shutil

import pytest
from harness.cluster import Cluster, until
from harness.metrics import scrape
from harness.plugins import CONFLICT, PLUGINS, compile_plugin
from harness.prometheus import scraped
from harness.tables import apply

SMALL = {"storage.partitions": 1, "plugins.allow_io": "true"}
MAXIMA = {"tables": 1024, "table_names": 4096, "table_incarnations": 65535, "definition_bytes": 256 << 10, "definition_file_bytes": 512 << 10,
          "hooks": 64, "tokens": 960, "nodes": 4096, "members": 16384, "plugins": 128}


def warnings(node):
    return [one["text"] for one in node.request("GET", "/admin/v1/health").json()["problems"] if one["code"] == "limit_near"]


def used(node):
    return {dict(labels)["limit"]: share for labels, share in scrape(node)["ringfort_limit_used_ratio"]["samples"].items()}


def table(node, i, more=""):
    return apply(node, f"version: 1\ntable: t{i}\nreplication: {{n: 1}}\n{more}\n", f"t{i}")


def role(node, i):
    return node.request("PUT", f"/admin/v1/roles/r{i}", json={"tables": ["t"], "allow": ["read"]})


def token(node, i):
    return node.request("POST", "/admin/v1/tokens", json={"id": f"{i:060}", "role": "monitor"})


def snapshot(node, i):
    return node.request("POST", "/admin/v1/snapshots?wait=true", json={"table": "default", "name": f"s{i}"})


def wait_for_usage(node, **counts):
    """Waits until the metric shows these counts for the named limits."""
    def measured():
        shares = used(node)
        return {limit: round(shares[limit] * MAXIMA[limit]) for limit in counts}
    until(lambda: measured() == counts, lambda: f"{measured()} is {counts}")


def check_threshold(node, limit, count, add, unit):
    """The node has no warning with `count - 1` of the limit in use, and has one after `add` has used one more."""
    wait_for_usage(node, **{limit: count - 1})
    assert warnings(node) == []
    assert add().ok
    wait_for_usage(node, **{limit: count})
    text = f"{'n1' if limit == 'plugins' else 'The cluster'} has used at least 80% of the {MAXIMA[limit]} {unit}"
    until(lambda: warnings(node) == [text], lambda: f"{warnings(node)} is {text}")


def write_table_file(cluster, i, more=""):
    """Returns the size of the definition."""
    return (cluster.dir / f"tables.d/t{i}.yaml").write_text(f"version: 1\ntable: t{i}\nreplication: {{n: 1}}\n{more}\n")


def test_dropped_tables_keep_their_names_and_incarnations():
    """The incarnations are those of the name that was created most often, not a sum."""
    with Cluster(1, SMALL) as cluster:
        (node,) = cluster.nodes
        wait_for_usage(node, tables=1, table_names=1, table_incarnations=1)
        for i in (0, 0, 0, 1, 1):
            assert table(node, i).ok and node.request("DELETE", f"/admin/v1/tables/t{i}").ok
        assert table(node, 2).ok
        wait_for_usage(node, tables=2, table_names=4, table_incarnations=3)


@pytest.mark.slow
def test_a_former_member_counts_as_a_member_but_not_as_a_node():
    with Cluster(4, SMALL) as cluster:
        first = cluster.nodes[0]
        wait_for_usage(first, nodes=4, members=4)
        cluster.remove(cluster.nodes[3])
        wait_for_usage(first, nodes=3, members=4)


def test_tokens_count_until_they_are_revoked():
    """The token in the node's own token file does not count."""
    with Cluster(1, SMALL) as cluster:
        (node,) = cluster.nodes
        assert all(token(node, i).ok for i in range(5))
        wait_for_usage(node, tokens=5)
        assert node.request("DELETE", f"/admin/v1/tokens/{0:060}").ok
        wait_for_usage(node, tokens=4)


@pytest.mark.slow
def test_warning_for_definition_files():
    """Comment lines do not count, but a comment at the end of a line does. Neither counts as an applied definition."""
    with Cluster(1, SMALL, start=False) as cluster:
        (node,) = cluster.nodes
        for path in (cluster.dir / "tables.d").iterdir():
            path.unlink()
        size = sum(write_table_file(cluster, i, "requests_per_second: 100 " + "#" * 15_000) for i in range(27))
        size += write_table_file(cluster, 27, "#" * 15_000) - 15_001
        cluster.start_all()
        wait_for_usage(node, definition_file_bytes=size, definition_bytes=0)
        assert warnings(node) == []
        size += write_table_file(cluster, 28, "requests_per_second: 100 " + "#" * 15_000)
        cluster.restart()
        wait_for_usage(node, definition_file_bytes=size, definition_bytes=0)
        until(lambda: warnings(node) == ["The cluster has used at least 80% of the 524288 bytes for table definition files"], lambda: warnings(node))


@pytest.mark.slow
def test_warning_for_tables():
    """The warning ends when a table is dropped."""
    with Cluster(1, SMALL, start=False) as cluster:
        (node,) = cluster.nodes
        for i in range(818):
            write_table_file(cluster, i)
        cluster.start_all()
        check_threshold(node, "tables", 820, lambda: table(node, "last"), "tables")
        assert node.request("DELETE", "/admin/v1/tables/tlast").ok
        until(lambda: warnings(node) == [], lambda: warnings(node))


@pytest.mark.slow
def test_warning_for_tokens():
    """The names are short, so that the number of tokens reaches its limit before their size does."""
    def add(i):
        return node.request("POST", "/admin/v1/tokens", json={"id": f"{i:x}", "role": "r0"})
    with Cluster(1, SMALL) as cluster:
        (node,) = cluster.nodes
        assert role(node, 0).ok and all(add(i).ok for i in range(767))
        check_threshold(node, "tokens", 768, lambda: add(767), "access tokens")


@pytest.mark.slow
def test_warning_for_hooks():
    hook = "hooks: [{plugin: hook-changelog}]"
    with Cluster(1, SMALL, start=False) as cluster:
        (node,) = cluster.nodes
        for i in range(51):
            write_table_file(cluster, i, hook)
        cluster.start_all()
        check_threshold(node, "hooks", 52, lambda: table(node, "last", hook), "hooks")


@pytest.mark.slow
def test_warning_for_loaded_plugins():
    """A plugin counts once, however many tables use it. The copies of one plugin get different names, which is faster than compiling each."""
    with Cluster(1, SMALL, start=False) as cluster:
        (node,) = cluster.nodes
        plugins = shutil.copytree(PLUGINS, cluster.dir / "plugins")
        plugins.chmod(0o755)
        original = compile_plugin(cluster.dir / "copy.so", CONFLICT % {"more": "", "name": "conflict-NNN", "merge": "merge"}).read_bytes()
        for i in range(100, 200):
            (plugins / f"conflict-{i}.so").write_bytes(original.replace(b"conflict-NNN", b"conflict-%d" % i))
            (plugins / f"conflict-{i}.so").chmod(0o644)
        for i in range(100, 199):
            write_table_file(cluster, i, f"conflict: {{plugin: conflict-{i}}}")
        node.configure({"plugins.dir": f'"{plugins}"'})
        cluster.start_all()
        # The table `default` uses three more: a conflict, a placement and a compaction plugin.
        check_threshold(node, "plugins", 103, lambda: table(node, 199, "conflict: {plugin: conflict-199}"), "loaded plugin versions")


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "add", "text"), [
    ("roles", role, "The cluster has used at least 80% of the 96 roles"),
    ("role_and_token_bytes", token, "The cluster has used at least 80% of the 131072 bytes for roles and access tokens"),
    ("definition_bytes", lambda node, i: table(node, i, "#" * 8000), "The cluster has used at least 80% of the 262144 bytes for applied table definitions"),
    ("engine_tables", lambda node, i: table(node, i, "storage: {plugin: storage-memory}"),
     "The cluster has used at least 80% of the 64 tables with a storage engine plugin"),
    ("snapshots", snapshot, "n1 has used at least 80% of the 64 snapshots of one table")])
def test_the_measure_is_the_one_that_rejects(limit, add, text):
    """The share is nearly 1 when the first addition is rejected."""
    with Cluster(1, SMALL) as cluster:
        (node,) = cluster.nodes
        assert add(node, 0).ok
        until(lambda: 0 < used(node)[limit] < 0.1, lambda: used(node))
        assert warnings(node) == []
        refusal = next(answer for answer in (add(node, i) for i in itertools.count(1)) if not answer.ok)
        until(lambda: 0.96 < used(node)[limit] <= 1 and warnings(node) == [text], lambda: (used(node), warnings(node), refusal.text))


@pytest.mark.large
@pytest.mark.needs("prometheus")
def test_names_of_dropped_tables(tmp_path):
    """The warning begins at 80%, while tables can still be created, and is back after a restart."""
    with Cluster(1, SMALL) as cluster, scraped(cluster, tmp_path, is_hurried=True) as prometheus:
        (node,) = cluster.nodes
        for i in range(3275):
            assert table(node, i).ok and node.request("DELETE", f"/admin/v1/tables/t{i}").ok
        until(lambda: used(node)["table_names"] == pytest.approx(3276 / 4096), lambda: used(node))
        assert warnings(node) == [] and "RingfortLimitNear" not in prometheus.firing() and table(node, "last").ok
        until(lambda: prometheus.firing().get("RingfortLimitNear", {}).get("limit") == "table_names", prometheus.firing)
        cluster.restart()
        until(lambda: warnings(node), "health warns")
        assert "80% of the 4096 table names" in cluster.ask(node, "health", code=4)
