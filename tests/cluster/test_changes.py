"""The rules of the change feed (docs/changes.md), for the command line and all clients at once."""
import base64
import itertools
import json
import time

import pytest
from harness.cluster import Cluster, until
from harness.feeds import Readers, listed
from harness.proxy import Answer, Request, problem
from harness.settings import NO_CHANGE_LOG, SHORT_TIMEOUT
from harness.tables import make_table

pytestmark = [pytest.mark.needs("go"), pytest.mark.slow]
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


def as_missing(request, is_missed):
    """The answer to a batch, in which these reads find nothing."""
    answer = request.forward()
    body, missing = json.loads(answer.body), {"status": 404, "body": {"code": "RF-ITEM-NOT-FOUND", "detail": "no such item"}}
    body["results"] = [missing if is_missed(read) else result for read, result in zip(json.loads(request.body)["operations"], body["results"], strict=True)]
    return Answer(200, json.dumps(body).encode())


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


def test_a_row_of_one_replica_is_found(four):
    """F3. The proxy stands for a quorum that lacks the row."""
    table = new_table(four)
    with Readers(four, table, proxies=True) as readers:
        readers.follow_rule(lambda _: lambda request: as_missing(request, lambda read: read.get("r") != 3) if request.route == "batch" else request.forward())
        readers.start()
        readers.have({})
        readers.have(put(four, table, {"k": b"1"}, w=1))


def test_a_key_that_a_read_has_missed_is_read_again(four):
    """F4. The first record comes alone, and its read finds nothing."""
    table, members = new_table(four, "replication: {n: 4}"), [node.name for node in four.nodes]

    def make_rule(reader):
        def rule(request):
            has_missed = any(line.get("deleted") for line in reader.lines())
            if request.route == "log" and request.query["member"] != members[0] and not has_missed:
                return DOWN
            return as_missing(request, lambda _: not has_missed) if request.route == "batch" else request.forward()
        return rule
    with Readers(four, table, proxies=True) as readers:
        readers.start()
        readers.have({})
        readers.follow_rule(make_rule)
        readers.pass_rounds()
        readers.have(put(four, table, {"k": b"1"}, w=4))
        readers.pass_rounds()
        for reader in readers:  # the last three records need one read
            assert sum(request.route == "batch" for request in reader.proxy.requests) <= 3 and sum("key" in line for line in reader.lines()) == 2


def test_no_cursor_passes_a_change(four):
    """F5: a write behind the listing's back, and a kill while a read is under way."""
    table = new_table(four)

    def write_during_listing(reader):
        def rule(request):
            answer = request.forward()
            if request.route == "items":
                put(four, table, {reader.name: b"1"}, w=3)
            return answer
        return rule
    with Readers(four, table, proxies=True) as readers:
        readers.follow_rule(write_during_listing)
        readers.start()
        items = {reader.name: b"1" for reader in readers}
        readers.have(items)
        readers.pass_rounds()
        readers.follow_rule(lambda _: lambda request: DOWN if request.route == "batch" else request.forward())
        items |= put(four, table, {"late": b"2"}, w=3)
        readers.until(lambda reader: sum(b"late" in request.body for request in reader.proxy.requests) >= 3, "it tries to read")
        readers.kill()
        readers.follow_rule(lambda _: Request.forward)
        readers.start()
        readers.have(items)


def test_large_values_and_many_keys(four):
    """The answers of a batch have a limit, and so has a page of the log."""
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
    with Readers(cluster, table, proxies=True) as readers:
        readers.start()
        readers.have(old)
        wait_out_grace()
        readers.pass_now()
        readers.kill()
        n_lines, newcomer = {reader.name: len(reader.lines()) for reader in readers}, cluster.add()
        items = old | put(cluster, table, {f"new{i}": b"2" for i in range(40)})
        readers.start()
        readers.have(items)
        readers.pass_rounds()
        for reader in readers:
            assert not any(line.get("key", "").startswith("old") for line in reader.lines()[n_lines[reader.name]:]), "copies are no changes"

        readers.follow_rule(lambda _: lambda request: DOWN if request.query.get("member") == newcomer.name else request.forward())
        readers.pass_rounds()
        items |= put(cluster, table, {f"unread{i}": b"3" for i in range(40)})
        wait_out_grace()
        readers.until(lambda reader: len(old) * 2 < len(reader.mirror()) < len(items), "one log is not read")
        readers.pass_cursor()
        readers.kill()
        cluster.remove(newcomer)
        readers.start()
        readers.have(items)
        assert readers.n_listings() == {1}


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


def test_a_member_without_a_log_is_named(cluster):
    """F9. The proxy stands for an earlier release."""
    with Readers(cluster, "default", proxies=True) as readers:
        readers.follow_rule(lambda _: lambda request: problem(404, "RF-ROUTE-NOT-FOUND") if request.query.get("member") == "n3" else request.forward())
        readers.start()
        readers.until(lambda reader: "n3" in reader.failure() and "release" in reader.failure(), "it names n3")
        readers.kill()
        readers.follow_rule(lambda _: Request.forward)
        second = cluster.nodes[1]
        second.stop()
        second.configure(NO_CHANGE_LOG)
        second.start()
        cluster.settle()
        assert not (second.dir / "data/changes").exists()
        readers.start()
        readers.until(lambda reader: "n2 keeps no change log" in reader.failure(), "it names n2")
