"""Secondary indexes as operators see them: adding and dropping, their state, health, metrics and backups."""
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import Cluster, until
from harness.indexes import definition, found_keys, gate_index_files, index_states, problems, put_orders, query, table_command, wait_state
from harness.tables import make_table

OPEN = {"/status": "open"}
OPEN_KEYS = ["o040", "o030", "o020", "o010", "o000"]  # by rising total
BY_STATUS = "indexes: {by_status: /status /total}"


def flush(cluster):
    for node in cluster.nodes:
        cluster.ask(node, "flush")


@pytest.mark.slow
def test_indexes_are_added_changed_and_dropped_on_a_live_table(shared):
    """When `table apply` returns, every node can answer queries, also for items that were written before."""
    first, _, third = shared.nodes
    make_table(shared, "orders")
    put_orders(first, "orders", 50)
    flush(shared)
    assert "has no indexes" in shared.ask(first, "table", "indexes", "orders")

    said = table_command(shared, "apply", "orders", BY_STATUS)
    assert "indexes.by_status: none -> /status /total" in said and "its indexes are built" in said, said
    states = index_states(first, "orders")
    assert list(states) == [("by_status", name) for name in ("n1", "n2", "n3")]
    assert {(one["state"], one["entries"], one["unindexed_rows"]) for one in states.values()} == {("ready", 50, 0)}
    assert all(found_keys(node, "orders", "by_status", OPEN) == OPEN_KEYS for node in shared.nodes)
    assert "  indexes: by_status\n" in shared.ask(third, "table", "ls")
    lines = [line.split() for line in shared.ask(third, "table", "indexes", "orders").splitlines()]
    assert lines[3][:6] == ["by_status", "n3", "ready", "index-json", "table", "50"], lines
    assert [third.metric(f"ringfort_index_{name}") for name in ("ready", "entries", "unindexed_rows", "skipped_items")] == [1, 50, 0, 0]
    assert third.metric("ringfort_index_bytes") == states["by_status", "n3"]["file_bytes"] > 0

    assert "has the same definition" in table_command(shared, "diff", "orders", "indexes: {by_status: {fields: [/status, /total]}}")
    changed = "indexes: {by_status: /status}"
    assert "/status /total -> /status\n    queries on a changed index fail until" in table_command(shared, "diff", "orders", changed)
    table_command(shared, "apply", "orders", changed)
    assert found_keys(third, "orders", "by_status", OPEN) == sorted(OPEN_KEYS)

    assert "indexes.by_status: /status -> none" in table_command(shared, "apply", "orders")
    assert query(third, "orders", "by_status", OPEN).json()["code"] == "RF-INDEX-NOT-FOUND"
    assert index_states(first, "orders") == {} and third.metric("ringfort_index_ready", may_lack=True) == 0
    assert first.request("DELETE", "/admin/v1/tables/orders").ok


def test_signatures_depend_on_the_options_and_the_scope(shared):
    """Index files are found by signature, so one that changed in a new release would rebuild all indexes."""
    make_table(shared, "signed", "key_groups: {delimiter: /}", "indexes:", "  plain: /a", "  spelled: {fields: [/a], fold_case: false}", "  other: /b",
               "  folded: {fields: /a, fold_case: true}", "  grouped: {fields: /a, scope: group}")
    signatures = {name: one["signature"] for (name, _), one in index_states(shared.nodes[1], "signed", this_node="true").items()}
    assert signatures.pop("spelled") == signatures["plain"] == "2d160f65e0755f39"
    assert len(set(signatures.values())) == 4
    assert shared.nodes[0].request("DELETE", "/admin/v1/tables/signed").ok


@pytest.mark.slow
def test_backups_carry_indexes(shared, tmp_path):
    """A restore builds them from the items, also under another name."""
    first, second, _ = shared.nodes
    table_command(shared, "apply", "saved", BY_STATUS)
    put_orders(first, "saved", 50)
    shared.ask(first, "backup", "create", "--to", tmp_path / "backups", "--table", "saved")
    assert first.request("DELETE", "/admin/v1/tables/saved").ok
    for table, flags in (("saved", ()), ("copy", ("--as", "copy"))):
        shared.ask(first, "backup", "restore", "--from", tmp_path / "backups", "--table", "saved", *flags)
        for node in shared.nodes:
            wait_state(node, table, "by_status", "ready")
        assert found_keys(second, table, "by_status", OPEN) == OPEN_KEYS
    assert "has the same definition" in table_command(shared, "diff", "saved", BY_STATUS)
    for table in ("saved", "copy"):
        assert first.request("DELETE", f"/admin/v1/tables/{table}").ok


def test_a_table_file_defines_indexes():
    """A change of the file takes effect at the next start, as the reload says."""
    with Cluster(1, start=False) as cluster:
        (node,) = cluster.nodes
        file, single = cluster.dir / "tables.d/filed.yaml", "replication: {n: 1}"
        file.write_text(definition("filed", single, BY_STATUS))
        cluster.start_all()
        assert node.put("k", json.dumps({"status": "open", "total": 1}), table="filed").ok
        assert found_keys(node, "filed", "by_status", OPEN) == ["k"]
        file.write_text(definition("filed", single, "indexes: {by_total: /total}"))
        assert node.request("POST", "/admin/v1/config/reload").json()["restart_needed"] == ["table filed: indexes"]
        cluster.restart()
        wait_state(node, "filed", "by_total", "ready")
        assert found_keys(node, "filed", "by_total", {"/total": 1}) == ["k"]


@pytest.mark.slow
def test_apply_does_not_wait_for_a_dead_node(cluster):
    cluster.nodes[2].kill()
    said = table_command(cluster, "apply", "orders", BY_STATUS)
    assert "the state of the indexes on n3 is unknown" in said and "its indexes are built" in said, said


@pytest.mark.slow
def test_a_build_is_visible_until_it_ends(cluster):
    """While n3 has not built the index, `table apply` waits, `health` reports it, and no other replica may be stopped."""
    first, _, third = cluster.nodes
    hold, fail = gate_index_files(cluster, [third])
    make_table(cluster, "orders")
    put_orders(first, "orders", 50)
    flush(cluster)
    hold.touch()
    assert "are built" not in table_command(cluster, "apply", "orders", BY_STATUS, flags=["--no-wait"])
    with ThreadPoolExecutor() as pool:
        try:
            applying = pool.submit(table_command, cluster, "apply", "orders", BY_STATUS, code=1)
            until(lambda: problems(first).keys() == {"index_building"} and problems(first)["index_building"]["nodes"] == ["n3"], lambda: problems(first))
            assert "n3 is building an index of the table orders" in cluster.ask(first, "health", code=4)
            assert [third.metric(f"ringfort_index_{name}") for name in ("ready", "unindexed_rows")] == [0, 50]
            said = cluster.ask(first, "cluster", "can-stop", "n1", code=5)
            assert "table orders: strong reads would fail" in said and "n3 cannot answer queries on an index" in said, said
            cluster.ask(first, "cluster", "can-stop", "n1", "--ignore-table", "orders")
            cluster.ask(first, "cluster", "can-stop", "n3")
            assert not applying.done()
            fail.touch()
        finally:
            hold.unlink()
    assert "n3 cannot answer queries on the index by_status: its build has failed" in applying.result()
    until(lambda: "index_stalled" in problems(first), lambda: problems(first))
    fail.unlink()
    wait_state(third, "orders", "by_status", "ready")
    until(lambda: problems(first) == {}, lambda: problems(first))
    cluster.ask(first, "cluster", "can-stop", "n1")
