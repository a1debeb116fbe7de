"""`table stats` names the hottest keys and the largest groups, to those who may read them."""
import base64
import contextlib

import pytest
from harness.cluster import Cluster, until
from harness.engines import define, fill, flush, stats

GROUPS = "key_groups: {delimiter: /}\n"


@contextlib.contextmanager
def table(node, plugin="storage-lsm", more=GROUPS):
    assert define(node, plugin, more=more).ok
    yield
    assert node.request("DELETE", "/admin/v1/tables/t").ok


def ranking(node, part, member="key"):
    return [one.get(member) for one in stats(node)[part]]


def heat(node, key, watcher=None, part="hottest_keys"):
    """Writes the key until the watcher's sample has it. Returns its entry."""
    def found():
        assert node.request("POST", "/api/v1/item", json={"table": "t", "key_b64": base64.b64encode(key).decode(), "value": "", "w": 3}).ok
        return stats(watcher or node)[part]
    return until(found, "the key is hot")[0]


def test_hottest_keys(shared):
    """A replica counts what other nodes ask of it. Keys that are used once do not stand out."""
    node, replica = shared.nodes[:2]
    with table(node, more=""):
        for i in range(20):
            assert node.put(f"cold-{i}", "v", table="t").ok
        assert "hottest_keys: none\n" in shared.ask(node, "table", "stats", "t")
        assert heat(node, b"hot\n", replica)["key"] == "hot\n"
        until(lambda: node.get("hotter", table="t").status_code == 404 and ranking(node, "hottest_keys")[:1] == ["hotter"], "reads count")
        assert ': "hot\\n"\n' in shared.ask(replica, "table", "stats", "t")
        assert "largest_groups" not in stats(node)
        assert stats(node, "default")["hottest_keys"] == []


@pytest.mark.parametrize(("key", "name"), [(b"\xff", {"key_b64": "/w=="}), (b"a\0", {"key_b64": "YQA="}), ("€".encode() * 99, {"key": "€" * 42, "cut": True})],
                         ids=["binary", "nul", "long"])
def test_odd_keys(shared, key, name):
    with table(shared.nodes[0], more=""):
        entry = heat(shared.nodes[0], key)
        assert entry.items() > name.items()
        assert f"requests in the last minute, token {entry['token']}: " in shared.ask(shared.nodes[0], "table", "stats", "t")


def test_hottest_groups(shared):
    node = shared.nodes[0]
    with table(node):
        assert heat(node, b"ann/1", part="hottest_groups")["key"] == "ann"
        for group, way in (("bob", ""), ("eve", "&reverse=true")):
            until(lambda group=group, way=way: node.request("GET", f"/api/v1/tables/t/items?prefix={group}/{way}").ok and
                  sum(group in ranking(one, "hottest_groups") for one in shared.nodes) >= 2, "listings count, also on a replica")
        token = shared.ask(node, "token", "create", "looks", "--role", "monitor").strip()
        seen = node.request("GET", "/admin/v1/tables/t/stats", headers={"Authorization": f"Bearer {token}"})
        assert [one["token"] for one in seen.json()["hottest_groups"]] == ranking(node, "hottest_groups", "token")
        assert seen.json()["largest_groups"]
        assert "ann" not in seen.text


@pytest.mark.parametrize("plugin", ["storage-lsm", "storage-lmdb"])
def test_largest_groups(shared, plugin):
    node = shared.nodes[0]
    with table(node, plugin):
        fill(node, {f"g{size}/{i}": b"v" for size in range(10, 90, 10) for i in range(size)})
        for _ in ("in memtables", "flushed"):
            assert [(one["key"], one["rows"], one["too_large"]) for one in stats(node)["largest_groups"]] == [(f"g{n}", n, False) for n in range(80, 30, -10)]
            flush(node)
        assert "largest_groups:\n  80 rows, " in shared.ask(node, "table", "stats", "t")


@pytest.mark.large
def test_a_group_above_the_stated_size():
    with Cluster(nodes=1) as cluster:
        node, value = cluster.nodes[0], bytes(4 << 20)
        with table(node, more=GROUPS + "replication: {n: 1, write_quorum: 1, read_quorum: 1}\n"):
            for i in range(260):
                assert i > 250 or node.metric("ringfort_large_groups") == 0
                until(lambda i=i: node.request("PUT", f"/api/v1/tables/t/items/big%2F{i}", data=value).ok, "it is stored")
            until(lambda: node.metric("ringfort_large_groups") == 1, "it is counted")
            node.wait_log("a key group has more than a million rows or 1 GiB")
            assert "(too large)" in cluster.ask(node, "table", "stats", "t")
            assert node.request("GET", "/api/v1/tables/t/items/big%2F7").content == value
        until(lambda: node.metric("ringfort_large_groups") == 0, "a dropped table counts no more")
