"""The settings that decide where data lies are stored at the first start and cannot change (src/format/doc/fixed.md):
S19, S22, C3."""
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import until
from harness.edge import Process


def refused(node, *words):
    """The node does not start and reports the reason. `config check` reports the same."""
    config = node.dir / "ringfort.yaml"
    with Process(config, node.cluster.dir.parent / "refused.log") as server:
        assert server.process.wait(timeout=60) == 2, server.log()
        for word in words:
            assert word in server.log(), server.log()
    check = node.cluster.cli("config", "check", str(config), check=False)
    assert check.returncode != 0
    for word in words:
        assert word in check.stdout + check.stderr


def table_file(cluster):
    return next(path for path in cluster.dir.rglob("*.yaml") if "table: default" in path.read_text())


def edit(path, pattern, text):
    before = path.read_text()
    after = re.sub(pattern, text, before, count=1)
    assert after != before
    path.write_text(after)
    return before


@pytest.mark.scenario
def test_a_changed_layout_is_refused(cluster):
    """Each setting is changed, and the node started again. It refuses, names the setting and the way to change it, and with
    the old value it starts with all data. A reload reports the difference earlier."""
    n1 = cluster.nodes[0]
    config, table = n1.dir / "ringfort.yaml", table_file(cluster)
    secret = cluster.dir / "secret"
    secret.write_text("0123456789abcdef0123456789abcdef")
    secret.chmod(0o600)
    keys = [f"k{i}" for i in range(30)]
    for key in keys:
        assert n1.put(key, key).status_code == 201
    rejoin, apply = ("`ringfort cluster leave`", "`ringfort cluster join`"), ("`ringfort table apply`",)
    advice = {"cluster.vnodes": rejoin, "node.rack": rejoin, "replication.n": apply, "placement": apply,
              "cluster.hash_secret_file": ("a new cluster", "`ringfort export` and `ringfort import`"), "max_ttl": ("`ttl`",)}
    changes = [(config, r"cluster: \{", "cluster: {vnodes: 16, ", "cluster.vnodes"),
               (config, r"cluster: \{", f"cluster: {{hash_secret_file: {secret}, ", "cluster.hash_secret_file"),
               (table, "n: 3", "n: 1, write_quorum: 1, read_quorum: 1", "replication.n"),
               (config, "rack: r1", "rack: r9", "node.rack"),
               (table, r"\Z", "placement: {plugin: placement-simple}\n", "placement"),
               (table, r"\Z", "max_ttl: 30d\n", "max_ttl")]
    for path, pattern, text, setting in changes:
        before = edit(path, pattern, text)
        reload = n1.request("POST", "/admin/v1/config/reload")
        assert reload.status_code == 422 and setting in reload.json()["problems"], reload.text
        n1.stop()
        refused(n1, setting, "set it back", *advice[setting])
        path.write_text(before)
        n1.start()
    for key in keys:
        until(lambda: n1.get(key, consistency="strong").status_code == 200, f"{key} is found")


@pytest.mark.slow
def test_options_of_merged_values_stay(cluster):
    """The values of a table are counters. With another type, conflict-crdt would misread them, so the node refuses to
    start, and `config check` and a reload report it earlier. A limit may change."""
    n1 = cluster.nodes[0]
    table = cluster.dir / "tables.d" / "visits.yaml"
    table.write_text("version: 1\ntable: visits\nconflict: {plugin: conflict-crdt, options: {type: counter}}\n")
    for node in cluster.nodes:
        node.stop()
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda node: node.start(), cluster.nodes))
    assert n1.put("k", "5", table="visits").status_code == 201
    changes = [("type: counter", "type: set", "table visits: the option type of its conflict plugin was counter"),
               (r"plugin: conflict-crdt.*", "plugin: conflict-lww}", "before: conflict-crdt, now: none")]
    for pattern, text, problem in changes:
        before = edit(table, pattern, text)
        reload = n1.request("POST", "/admin/v1/config/reload")
        assert reload.status_code == 422 and problem in reload.json()["problems"], reload.text
        n1.stop()
        refused(n1, problem)
        table.write_text(before)
        n1.start()
    n1.stop()
    table.write_text(before.replace("type: counter", "max_size: 2MiB"))  # counter is the default
    n1.start()
    until(lambda: n1.value("k", table="visits", consistency="strong") == b"5", "the counter is read")


def test_a_directory_belongs_to_one_name(cluster):
    """n2 has the data of n1, as after a wrong copy or mount. It does not start, and names the owner of the data."""
    n1, n2, _ = cluster.nodes
    until(lambda: (n1.dir / "data" / "fixed").exists(), "n1 has stored its name")  # a node may serve before that
    n1.stop()
    n2.stop()
    edit(n2.dir / "ringfort.yaml", "data_dir: data", "data_dir: ../n1/data")
    refused(n2, "belongs to the node n1")


@pytest.mark.slow
def test_nodes_that_differ_do_not_become_one_cluster(cluster):
    """Three empty nodes start for the first time, and n3 has a different n in its table file. They form no cluster, and all
    name the table in their logs and health endpoints. With the right file they form one."""
    for node in cluster.nodes:
        node.stop()
        shutil.rmtree(node.dir / "data")
    n3 = cluster.nodes[2]
    shutil.copytree(cluster.dir / "tables.d", n3.dir / "tables.d")
    edit(n3.dir / "tables.d" / "default.yaml", "n: 3", "n: 1, write_quorum: 1, read_quorum: 1")
    config = n3.dir / "ringfort.yaml"
    before = edit(config, "tables_dir: ../tables.d", "tables_dir: tables.d")
    logs = cluster.dir.parent
    with Process(cluster.nodes[0].dir / "ringfort.yaml", logs / "1.log") as first, \
         Process(cluster.nodes[1].dir / "ringfort.yaml", logs / "2.log") as second:
        with Process(config, logs / "3.log") as third:
            for server in (first, second, third):
                server.wait_log("event=cluster_refuses ")
                assert "table default has a different n" in server.log() and "event=ring " not in server.log()

            def is_refused():
                """The node logs the refusal before its request threads know of it."""
                ready = n3.request("GET", "/health/ready")
                assert ready.status_code == 503, ready.text
                return ready.json()["reason"] == "refused"
            until(is_refused, "n3 names the refusal as its reason")
        config.write_text(before)
        with Process(config, logs / "3.log") as third:
            third.wait_log("event=ring ")
            until(lambda: n3.put("k", "v").status_code == 201, "the cluster serves")
