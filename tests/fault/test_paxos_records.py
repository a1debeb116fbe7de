"""A Paxos record lasts 15 minutes, and its row may vanish before that. The record then neither blocks the key nor brings the item back."""
import time

import pytest
import ringfort
from harness.clients import options
from harness.cluster import Node, each, until
from harness.engines import define, flush, listed, stats, wait_no_value_in_files, wait_state
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.shipped import offered_time
from harness.tables import make_table

pytestmark = [pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT, {"storage.partitions": 2}), pytest.mark.slow]
KEYS = [f"key{i}" for i in range(8)]


@pytest.mark.parametrize("timeout, wait_s", [("20s", 1.6), ("2s", 5)], ids=["at once", "later"])
def test_updates_work_after_the_item_was_purged(configured, timeout, wait_s):
    """There are more nodes than replicas, and one of them is frozen during the updates. The receipts of the writes last two timeouts."""
    cluster = configured({"limits.request_timeout": timeout}, nodes=4)
    make_table(cluster, "t", "max_ttl: 1s")
    with ringfort.Client(**options(cluster, table="t")) as store:
        for key in KEYS:
            store.incr(key, idempotency_key="first")
            store.incr(key)
            version = store.put(f"lock/{key}", "held", if_version="").version
            store.put(f"lock/{key}", "renewed", if_version=version)
        time.sleep(wait_s)  # the items expire
        flush(*cluster.nodes)
        assert not any(stats(node)["files"] for node in cluster.nodes), "the flush has purged all rows"
        cluster.nodes[3].freeze()
        assert [store.incr(key, idempotency_key="first", deadline=30) for key in KEYS] == [1] * len(KEYS)
        assert [store.get(key, consistency="strong") for key in KEYS] == [None] * len(KEYS), "a retry is not applied again"
        assert [store.incr(key, deadline=30) for key in KEYS] == [1] * len(KEYS)
        for key in KEYS:
            store.put(f"lock/{key}", "next", if_version="", deadline=30)
        cluster.nodes[3].thaw()


def lose_the_table(cluster):
    """The values are only in memory, and then all nodes crash."""
    flush(*cluster.nodes)
    for node in cluster.nodes:
        wait_state(node, "open")
    wait_no_value_in_files(cluster.nodes)
    each(Node.kill, cluster.nodes)
    each(Node.start, cluster.nodes)
    until(lambda: not any(node.request("GET", "/admin/v1/repairs").json()["rebuild"]["losses"] for node in cluster.nodes)
          and listed(cluster.nodes[0], "t") is not None, "the table is served again", 120)


@pytest.mark.parametrize("afterwards", ["nothing", "restart", "join", "another engine"])
def test_an_update_revives_no_item_of_a_lost_table(cluster, afterwards):
    first = cluster.nodes[0]
    assert define(first, "storage-memory").ok
    with ringfort.Client(**options(cluster, table="t")) as store:
        for key in KEYS:
            store.put(key, "session", if_version="")
            store.delete(key, w=3)
    lose_the_table(cluster)
    if afterwards == "restart":
        cluster.restart()
    elif afterwards == "join":
        cluster.add()
    elif afterwards == "another engine":
        assert define(first, "storage-lmdb").ok
    with ringfort.Client(**options(cluster, table="t")) as store:
        assert [store.touch(key, 60) for key in KEYS] == [False] * len(KEYS)
        assert listed(first, "t") == {}
        assert [store.incr(key, deadline=30) for key in KEYS] == [1] * len(KEYS)


@pytest.mark.parametrize("is_deleted", [False, True], ids=["lost", "deleted"])
def test_a_retry_revives_no_item_of_a_lost_table(cluster, is_deleted):
    """Without a tombstone, nobody knows any more whether the item was deleted or replaced, so the outcome of the retry stays unknown."""
    first = cluster.nodes[0]
    assert define(first, "storage-memory").ok
    stamp = until(lambda: offered_time(first, "t"), "the table takes client timestamps")
    writes = {"paxos": {"Idempotency-Key": "k"}, "timestamped": {"Idempotency-Key": "k", "Ringfort-Stamp": str(stamp)}}

    def put(key):
        return first.request("PUT", f"/api/v1/tables/t/items/{key}", data="session", headers=writes[key])
    for key in writes:
        assert put(key).ok and (not is_deleted or first.delete(key, table="t", w=3).ok)
    lose_the_table(cluster)
    paxos, timestamped = (put(key).json() for key in writes)
    assert paxos["superseded"] if is_deleted else paxos["write_outcome"] == "unknown"
    assert timestamped["write_outcome"] == "unknown"
    assert listed(first, "t") == {}
