"""`health` and an alert warn before a fixed limit is reached (docs/limits.md)."""
import itertools

import pytest
from harness.cluster import Cluster, until
from harness.metrics import scrape
from harness.prometheus import scraped
from harness.tables import apply

SMALL = {"storage.partitions": 1, "plugins.allow_io": "true"}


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
