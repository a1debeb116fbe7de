"""A plugin of pytest that runs the tests of other features on a storage engine: `./dev test engines`.

Every table that a test defines gets the engine. Few tests write enough to fill a memtable, so the nodes are also flushed between requests."""
import pathlib
import re
import time

import pytest
from harness.cluster import Cluster, Node, attempt, has_ended, thread_states

FILES = ["items", "raw", "batch", "reads", "list", "watch", "transfer", "siblings", "crdt", "preconditions", "locks", "idempotency", "hints", "repair",
         "accepted_loss", "topology", "tables", "snapshots", "snapshot_items", "restore", "backup", "backup_clusters"]
SAMPLE = {"test_ttl", "test_delete", "test_every_item_once", "test_concurrent_writes_become_siblings", "test_a_context_replaces_only_what_it_has_seen",
          "test_if_match_compares_strongly", "test_pause_and_resume", "test_former_owners_delete_rows", "test_restore_of_siblings",
          "test_a_dropped_table_comes_from_the_last_backup_that_has_it"}
# The first two compare the text of a definition, the third has more tables than may have an engine, and the last looks for tombstones in SSTables.
UNFIT = {"test_what_cannot_change", "test_copies_and_quorums_change", "test_many_tables", "test_former_owner_brings_no_deleted_item_back"}
# These kill all replicas of an item at once, expect old rows on a node that was killed, or wait for reads of the disk.
NEED_A_DISK = {"test_one_disk_is_lost_and_the_log_of_the_other", "test_keys_survive_a_restart_of_all", "test_killed_while_it_is_taken",
               "test_later_owner_that_was_not_restored", "test_hints_expire", "test_cold_blocks_are_read_in_other_threads"}


def pytest_addoption(parser):
    parser.addoption("--engine", help="all tables keep their rows in this storage engine")
    parser.addoption("--choose", choices=["all", "sample"], default="all")


def pytest_ignore_collect(collection_path, config):
    return (config.option.engine and collection_path.is_file() and collection_path.stem.removeprefix("test_") not in FILES) or None


def pytest_collection_modifyitems(config, items):
    if not config.option.engine:
        return
    unfit = UNFIT | (NEED_A_DISK if config.option.engine == "storage-memory" else set())
    items[:] = [one for one in items if one.originalname not in unfit and (config.option.choose == "all" or one.originalname in SAMPLE)]


def with_engine(text, engine):
    return text if "storage:" in text else re.sub(r"(?m)^table: .*\n", rf"\g<0>storage: {{plugin: {engine}}}\n", text)


def give_engine(paths, engine):
    for path in paths:
        if path.is_file() and (text := with_engine(path.read_text(), engine)) != path.read_text():
            path.write_text(text)


@pytest.fixture(scope="session", autouse=True)
def on_engine(pytestconfig):
    if not pytestconfig.option.engine:
        yield
        return
    engine, plain_init, plain_cli, plain_request = pytestconfig.option.engine, Cluster.__init__, Cluster.cli, Node.request
    plain_start_all = Cluster.start_all

    def flush(cluster):
        """It takes at most a third of the time."""
        began = time.monotonic()
        if began < getattr(cluster, "flush_at", 0):
            return
        cluster.flush_at = began + 60  # for other threads
        for node in getattr(cluster, "nodes", [])[:]:
            if not has_ended(node) and "T" not in thread_states(node.pid):
                attempt(plain_request, node, "POST", "/admin/v1/flush?wait=true", timeout=5)
        cluster.flush_at = time.monotonic() + 2 * (time.monotonic() - began)

    def init(cluster, *args, start=True, **kwargs):
        plain_init(cluster, *args, start=False, **kwargs)
        if start:
            cluster.start_all()

    def start_all(cluster):
        give_engine(cluster.dir.glob("tables.d/*.yaml"), engine)  # before the threads that start the nodes would, all at once
        plain_start_all(cluster)

    def cli(cluster, *words, **kwargs):
        if words[0] != "dev":
            flush(cluster)
        files = [pathlib.Path(word) for word in words if str(word).endswith(".yaml")] if words[0] == "table" else []
        give_engine([*files, *cluster.dir.glob("tables.d/*.yaml")], engine)
        return plain_cli(cluster, *words, **kwargs)

    def request(node, method, path, **kwargs):
        if path.startswith("/admin/v1/tables/") and isinstance(kwargs.get("data"), str):
            kwargs["data"] = with_engine(kwargs["data"], engine)
        elif path.startswith("/api/"):
            flush(node.cluster)
        return plain_request(node, method, path, **kwargs)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Cluster, "__init__", init)
        patch.setattr(Cluster, "start_all", start_all)
        patch.setattr(Cluster, "cli", cli)
        patch.setattr(Node, "request", request)
        yield
