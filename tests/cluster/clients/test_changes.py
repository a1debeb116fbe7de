"""The change feed through the command line and all clients at once. The rules F1 to F9 are in src/server/api/feed/README.md."""
import base64
import itertools
import time

import pytest
import ringfort
from harness.clients import options, run
from harness.cluster import Cluster, until
from harness.drivers import Driver
from harness.feeds import Readers, listed
from harness.proxy import Request, problem
from harness.settings import NO_CHANGE_LOG, SHORT_TIMEOUT
from harness.tables import make_table

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow]
NUMBERS = itertools.count()
GRACE_S = 8  # the least that SHORT_TIMEOUT allows
DOWN = problem(503, "RF-QUORUM-UNAVAILABLE", retryable=True)


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


def new_table(cluster, *lines, kind="plain"):
    name = f"{kind}{next(NUMBERS)}"
    make_table(cluster, name, *lines)
    return name


def put(cluster, table, items, **members):
    for key, value in items.items():
        until(lambda key=key, value=value: cluster.nodes[0].put(key, value, table=table, **members), "it is stored")
    return items


def test_a_listing_then_changes_and_a_cursor_for_any_reader(four):
    table = new_table(four)
    items = put(four, table, {"a/1": b"1", "a/gone": b"2", 'a/"\\\0 ä😀': b""})
    put(four, table, {"b/1": b"x"})
    with Readers(four, table) as readers:
        readers.start(prefix="a/")
        readers.have(items)
        readers.kill()
        for reader, other in zip(readers, [one.saved for one in readers[1:] + readers[:1]], strict=True):
            reader.saved = other
        binary = {"key_b64": base64.b64encode(b"a/\xff").decode(), "value": "MQ==", "table": table}
        assert four.nodes[1].request("POST", "/api/v1/item", json=binary).ok and four.nodes[2].delete("a/gone", table=table).ok
        del items["a/gone"]
        put(four, table, {"b/2": b"x"})
        items |= {b"a/\xff": b"1"} | put(four, table, {"a/1": b"new", 'a/"\\\0 ä😀': b"3"}, w=3)
        readers.start(prefix="a/", once=True)
        readers.until(lambda reader: reader.printer.has_ended() or {"result": None} in reader.printer.lines, "it ends")
        readers.kill()
        readers.have(items)
        assert readers.n_listings() == {1}
        readers.start()  # the cursor of a prefix says nothing about other keys
        readers.have(listed(four, table))


def test_late_writes_arrive_and_no_key_goes_back(four):
    """F1 and F2: a version from a minute ago is a change, unless a newer one hides it."""
    table = new_table(four)
    with Readers(four, table) as readers:
        readers.start()
        readers.have(put(four, table, {"new": b"1"}))
        long_ago = int(time.time() * 1000) - 60_000
        put(four, table, {"new": b"0", "old": b"1"}, timestamp=long_ago, w=1)
        readers.have({"new": b"1", "old": b"1"})
        for value in b"23456":  # one version, of which the replicas pick a value
            put(four, table, {"old": bytes([value])}, timestamp=long_ago, w=3)
            readers.have(listed(four, table))


@pytest.mark.parametrize("plugin, options, merged", [("siblings", "{}", {b"1", b"2"}), ("crdt", "{type: counter}", b"3")])
def test_values_are_those_of_reads(four, plugin, options, merged):
    """F2."""
    table = new_table(four, f"conflict: {{plugin: conflict-{plugin}, options: {options}}}", kind="sets")
    with Readers(four, table) as readers:
        readers.start()
        readers.have({})
        readers.have(put(four, table, {"k": b"1"}))
        assert four.nodes[3].put("k", "2", table=table).ok
        readers.have({"k": merged})
        assert not any("context" in line for line in readers[0].lines())


def test_no_cursor_passes_a_change(four):
    """F5: a write behind the listing's back, and answers that are lost before a kill."""
    table = new_table(four)

    def write_during_listing(reader):
        def rule(request):
            answer = request.forward()
            if b'"listing":"end"' in answer.body:
                put(four, table, {reader.name: b"1"}, w=3)
            return answer
        return rule
    with Readers(four, table, proxies=True) as readers:
        readers.follow_rule(write_during_listing)
        readers.start()
        items = {reader.name: b"1" for reader in readers}
        readers.have(items)
        assert all(reader.lines().index({"listing": "end"}) < ["cursor" in line for line in reader.lines()].index(True) for reader in readers)
        readers.kill()
        items |= put(four, table, {"late": b"2"}, w=3)
        readers.follow_rule(lambda _: lambda request: request.forward() and DOWN)
        readers.start()
        readers.until(lambda reader: "RF-QUORUM-UNAVAILABLE" in reader.said(), "it says why it waits")
        readers.kill()
        readers.follow_rule(lambda _: Request.forward)
        readers.start()
        readers.have(items)


def test_a_stalled_feed_is_named(four):
    """F10. While the table is busy, each answer has lines, and so none is an error."""
    table = new_table(four)
    stalled = b'"caught_up":false,"stalled":true,"warning":"n1 cannot read the log of n9"'

    def stall(request):
        answer = request.forward()
        answer.body = answer.body.replace(b'"caught_up":true', stalled)
        return answer
    with Readers(four, table, proxies=True) as readers:
        readers.follow_rule(lambda _: stall)
        readers.start(once=True)
        until(lambda: all("the log of n9" in reader.failure() for reader in readers), "all have failed")
        readers.kill()
        readers.start()
        readers.have(put(four, table, {"k": b"1"}))
        readers.until(lambda reader: "the log of n9" in reader.said(), "it names the log")


def test_large_values_and_many_keys(four):
    """An answer has a limit, and so has a page of the log."""
    table = new_table(four)
    with Readers(four, table) as readers:
        readers.start()
        readers.have({})
        readers.kill()
        items = put(four, table, {f"large{i}": bytes([i]) * (5 << 20) for i in range(3)})
        for start in range(0, 3000, 1000):
            keys = [f"{i:0300}" for i in range(start, start + 1000)]
            operations = [{"op": "put", "key": key, "value": ""} for key in keys]
            assert four.nodes[0].request("POST", "/api/v1/batch", json={"table": table, "operations": operations}).ok
            items |= dict.fromkeys(keys, b"")
        readers.start()
        readers.have(items)
        assert readers.n_listings() == {1}


def wait_out_grace():
    end = time.time() + GRACE_S + 1
    until(lambda: time.time() > end, "the rows are older than tombstone_grace")


@pytest.mark.settings(SHORT_TIMEOUT)
def test_a_join_and_a_leave(cluster):
    """F6 and F7. Each row has one replica, so only one log names it."""
    table = new_table(cluster, "replication: {n: 1}", f"tombstone_grace: {GRACE_S}s")
    old = put(cluster, table, {f"old{i}": b"1" for i in range(40)})
    with Readers(cluster, table) as readers:
        readers.start()
        readers.have(old)
        wait_out_grace()
        readers.pass_now()
        readers.kill()
        n_lines, newcomer = {reader.name: len(reader.lines()) for reader in readers}, cluster.add()
        items = old | put(cluster, table, {f"new{i}": b"2" for i in range(40)})
        readers.start()
        readers.have(items)
        readers.pass_now()
        for reader in readers:
            assert not any(line.get("key", "").startswith("old") for line in reader.lines()[n_lines[reader.name]:]), "copies are no changes"

        readers.kill()
        items |= put(cluster, table, {f"unread{i}": b"3" for i in range(40)})
        for i in range(20):
            assert newcomer.delete(f"new{i}", table=table).ok and items.pop(f"new{i}")
        wait_out_grace()
        cluster.remove(newcomer)
        readers.start()
        readers.have(items)
        assert readers.n_listings() == {2}, "deletes that only the newcomer has logged may be purged by now"


@pytest.mark.settings({"cluster.dead_after": "6s"})
def test_only_a_gap_starts_a_listing(cluster):
    """F8."""
    table, last = new_table(cluster), cluster.nodes[2]
    items = put(cluster, table, {"a": b"1", "b": b"1", "c": b"1"})
    with Readers(cluster, table) as readers:
        readers.start()
        readers.have(items)
        last.kill()
        cluster.nodes[0].sees("n1", "n2")
        readers.have(items := items | put(cluster, table, {"a": b"2"}))
        readers.kill()
        last.start()
        for threads in (3, 1, 2):
            cluster.restart({"node.threads": threads})
            items |= put(cluster, table, {f"{threads}/{i}": b"1" for i in range(8)})
        readers.start()
        readers.have(items)
        readers.pass_now()
        assert readers.n_listings() == {1}

        readers.kill()
        assert last.delete("b", table=table, w=3).ok and items.pop("b")
        cluster.restart({"storage.change_log": "1B"})
        until(lambda: not any(list((node.dir / "data/changes").glob("*.wal")) or has_old_log(node) for node in cluster.nodes), "the logs are gone")
        readers.start()
        readers.have(items)
        assert readers.n_listings() == {2}

        readers.kill()
        assert last.request("DELETE", f"/admin/v1/tables/{table}").ok
        make_table(cluster, table)
        readers.start()
        readers.have(put(cluster, table, {"again": b"1"}))


def has_old_log(node):
    generation = int(node.log().rpartition(" generation=")[2].split()[0])
    return any(int(path.stem[4:], 16) >> 32 < generation - 1 for path in (node.dir / "data/wal").glob("*.wal"))


def test_a_prefix_outside_the_role_gets_one_warning(four):
    table, node = new_table(four), four.nodes[0]
    assert node.request("PUT", "/admin/v1/roles/ann", json={"tables": [table], "prefixes": ["ann/"], "allow": ["read"]}).ok
    bearer = {"authorization": "Bearer " + node.request("POST", "/admin/v1/tokens", json={"id": "ann", "role": "ann"}).json()["token"]}
    warning = node.request("POST", f"/api/v1/tables/{table}/changes", json={"prefix": "bob/"}, headers=bearer).json()["warning"]
    with Readers(four, table, proxies=True) as readers:
        readers.follow_rule(lambda _: lambda request: request.headers.update(bearer) or request.forward())
        readers.start(prefix="bob/")
        readers.have({})
        readers.until(lambda reader: reader.said().count(warning) == 1, "it warns")


def test_a_malformed_cursor_is_a_wrong_argument(four):
    with ringfort.Client(**options(four)) as store, pytest.raises(ValueError, match="the cursor is not"):
        next(store.changes("1abc"))
    assert run(four, 'await store.changes({ cursor: "1abc" }).next().catch((error) => show(error.name));') == ["TypeError"]
    with Driver("go", four) as store:
        store.begin("changes", cursor="1abc")
        until(lambda: "the cursor is not" in str(store.lines + store.errors), "it fails")


def test_a_member_without_a_log_is_named(cluster):
    """F9."""
    with Readers(cluster, "default") as readers:
        second = cluster.nodes[1]
        second.stop()
        second.configure(NO_CHANGE_LOG)
        second.start()
        cluster.settle()
        assert not (second.dir / "data/changes").exists()
        readers.start()
        readers.until(lambda reader: "n2 keeps no change log" in reader.failure(), "it names n2")
