"""POST /api/v1/tables/{table}/changes, as a plain REST client follows it. src/server/api/feed/README.md numbers the rules."""
import base64
import json
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.backups import backup, write
from harness.cluster import Cluster, Node, each, until
from harness.engines import stats
from harness.mishaps import wipe
from harness.regions import catch_up, nodes_in, replication
from harness.rights import set_role
from harness.settings import CHANGE_LOG, NO_CHANGE_LOG, NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT
from harness.tables import make_table

pytestmark = pytest.mark.slow
MIB = 1 << 20


@pytest.fixture(scope="module")
def five():
    with Cluster(5, {**NO_DEATH, "limits.request_timeout": "1m", "node.threads": 2}) as cluster:
        yield cluster


class Reader:
    def __init__(self, node, table="default", headers=None, **members):
        self.node, self.path, self.headers, self.members = node, f"/api/v1/tables/{table}/changes", headers, members
        self.cursor, self.copy, self.n_listings = None, {}, 0

    def ask(self, **more):
        return self.node.request("POST", self.path, headers=self.headers, json={"cursor": self.cursor, **self.members, **more})

    def step(self, **more):
        """Applies one answer, and returns it. It is empty after an error that may pass."""
        answer = self.ask(**more)
        body = answer.json()
        if not answer.ok:
            assert body["retryable"], body
            return {}
        for line in body["changes"]:
            if line.get("listing") == "begin":
                self.copy, self.n_listings = {}, self.n_listings + 1
            elif line.get("deleted"):
                self.copy.pop(line["key"], None)
            elif "key" in line:
                self.copy[line["key"]] = base64.b64decode(line["value"])
        self.cursor = body["cursor"]
        return body

    def catch_up(self, seconds=60):
        until(lambda: self.step().get("caught_up"), lambda: f"it catches up: {self.ask().text[:300]}", seconds)
        return self.copy

    def opened(self):
        return json.loads(base64.urlsafe_b64decode(self.cursor[1:] + "=="))

    def forge(self, **members):
        self.cursor = "1" + base64.urlsafe_b64encode(json.dumps({**self.opened(), **members}).encode()).decode().rstrip("=")


def following(cluster, table, *lines, **more):
    make_table(cluster, table, *lines)
    reader = Reader(cluster.nodes[0], table, **more)
    assert reader.catch_up() == {}
    return reader


def written(node, table, items, **members):
    write(node, table, items, **members)
    return items


def numbered(name, n, value=b"v"):
    return {f"{name}{i}": value for i in range(n)}


def token_of(cluster, role):
    headers = {"Authorization": "Bearer " + cluster.nodes[0].request("POST", "/admin/v1/tokens", json={"id": role, "role": role}).json()["token"]}
    for node in cluster.nodes:
        until(lambda node=node: node.request("GET", "/api/v1/ring", headers=headers), "the token is known")
    return headers


@pytest.mark.parametrize("groups", ["", "key_groups: {delimiter: /}"])
def test_each_answer_may_come_from_another_node(five, groups):
    table = f"spread{len(groups)}"
    make_table(five, table, groups)
    items = written(five.nodes[0], table, numbered('ä "&/', 2500))
    write(five.nodes[0], table, {"other": b"x"})
    reader = Reader(None, table, prefix='ä "&/')
    for i, reader.node in enumerate(five.nodes * 2):
        answer = reader.step()
        assert answer["in_listing"] == (reader.opened()["table"] == "") and (i > 2 or answer["in_listing"])
        items |= written(reader.node, table, {f'ä "&/{i}': b"new"})
    assert reader.catch_up() == items and reader.n_listings == 1


def test_the_last_line_is_the_next_body(five):
    node, body, lines = five.nodes[0], "", []
    make_table(five, "lines")
    write(node, "lines", {"a": b"1", "b": b"2"})
    while '"caught_up":true' not in body:
        answer = node.request("POST", "/api/v1/tables/lines/changes?prefix=a", data=f"\ufeff{body}\r\n".encode(), headers={"Accept": "application/x-ndjson"})
        assert answer.ok, answer.text
        *more, body = answer.text.splitlines()
        lines += map(json.loads, more)
    assert [line.get("listing") or line["key"] for line in lines[:3]] == ["begin", "a", "end"]
    sources = [node.request("GET", "/api/v1/ring", params={"table": table}).json()["source"] for table in ("lines", "default")]
    assert json.loads(body)["source"] == sources[0] != sources[1]


def test_bad_requests_are_named(five):
    reader = following(five, "bad")
    for members, word in [({"cursor": reader.cursor[:-9]}, "cursor"), ({"cursor": "2" + reader.cursor[1:]}, "cursor"), ({"curser": ""}, "cursor"),
                          ({"wait": 30}, '"30s"'), ({"wait": "1h"}, "999s"), ({"prefix": "x" * 2049}, "2048")]:
        answer = reader.ask(**members)
        assert answer.status_code == 422 and word in answer.json()["detail"] and "write_outcome" not in answer.json()
    for text in (reader.cursor, "{", "{}{}", "[]"):
        assert reader.node.request("POST", reader.path, data=text).json()["code"] == "RF-BAD-JSON"
    good = reader.cursor
    for stage in range(5):
        for name in (*reader.opened(), "next", "place", "listed"):
            for value in (None, 2 ** 64 - 1, "A" * 4000, [["", 0]] * 5, {"0" * 15 + "1": ["", 0]}):
                reader.forge(**{"stage": stage, "listed": reader.opened()["table"], name: value})
                assert reader.ask().status_code in (200, 422)
                reader.cursor = good


def test_large_values_end_an_answer_within_a_page(five):
    """F5. Between the answers the logs grow so much that their pages end elsewhere."""
    reader, node = following(five, "large"), five.nodes[1]
    items = {}
    for i in range(12):
        items |= written(node, "large", {f"large{i:02}": bytes([i]) * MIB})
    first = reader.step()
    assert 0 < len(first["changes"]) <= 4 and not first["caught_up"]
    items |= written(node, "large", numbered("a" * 2000, 3000))
    assert reader.catch_up(seconds=300) == items and reader.n_listings == 1


def test_a_waiting_request_rests_until_a_write(five):
    reader = following(five, "waited")

    def n_asked():
        return five.nodes[4].metric('ringfort_http_requests_total{class="2xx"}')
    before = n_asked()
    assert reader.step(wait="4s")["changes"] == [] and n_asked() - before < 12, "polling would ask twenty times"
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(reader.step, wait="999s")
        time.sleep(1)
        write(five.nodes[3], "waited", {"k": b"1"})
        assert [line["key"] for line in waiting.result()["changes"]] == ["k"]

        def is_noticed():
            """The wait ends before the first round that needs no notice."""
            reader.catch_up()
            brief = pool.submit(reader.step, wait="4s")
            time.sleep(1)
            write(five.nodes[3], "waited", {"noticed": b"1"}, w=3)
            return "noticed" in [line["key"] for line in brief.result()["changes"]]
        until(is_noticed, "a notice ends the wait")


def test_a_wait_ends_with_its_token_and_with_its_node():
    with Cluster(2) as cluster, ThreadPoolExecutor() as pool:
        first, second = cluster.nodes
        set_role(first, "brief", ["default"], ["read"])
        for headers, end in ((token_of(cluster, "brief"), lambda: second.request("DELETE", "/admin/v1/tokens/brief")), (None, first.stop)):
            reader = Reader(Node(cluster, 0), headers=headers)
            reader.catch_up()
            waiting = pool.submit(reader.step, wait="999s")
            time.sleep(1)
            end()
            assert waiting.result()["changes"] == []


def test_a_frozen_member_holds_nothing_up(five):
    """F10. The member stays alive, and its timeout is longer than this client's."""
    reader, needy = following(five, "frozen"), following(five, "needy", "replication: {n: 1}")
    five.nodes[4].freeze()
    with ThreadPoolExecutor() as pool:
        try:
            items = written(five.nodes[1], "frozen", numbered("k", 100))
            assert reader.catch_up() == items
            waiting = pool.submit(needy.ask)
            time.sleep(1)
        finally:
            five.nodes[4].thaw()
        assert waiting.result().ok, "a reader that needs the member waits for it"


@pytest.mark.settings({**SHORT_DEATH, **SHORT_TIMEOUT})
def test_missing_logs_are_named(cluster):
    """F10, and F5 for a read that fails."""
    first, second, third = cluster.nodes
    weak, usual = following(cluster, "weak", "replication: {n: 1}"), following(cluster, "usual")
    third.kill()
    first.sees("n1", "n2")
    assert "the log of n3," in weak.ask().json()["detail"] and usual.catch_up() == {}
    items = {key: b"v" for key in numbered("k", 20) if first.put(key, "v", table="weak").ok}
    before_ms, answer = weak.opened()["time"], weak.step()
    assert weak.copy == items and (answer["time"], answer["caught_up"]) == (before_ms, False)
    assert answer["stalled"] and "the log of n3," in answer["warning"]
    del answer["changes"]
    assert weak.ask(**answer).status_code in (200, 503), "the last line of a stalled answer can be the next body, too"
    second.freeze()
    for reader in (usual, Reader(first, "usual")):
        answer = reader.ask(wait="999s")
        assert answer.status_code == 503 and "the log of n2, n3," in answer.json()["detail"]
    assert first.put("lone", "v", table="usual", w=1).ok and "cannot read 'lone'" in usual.ask().json()["detail"]
    second.thaw()
    assert usual.catch_up() == {"lone": b"v"}


def test_a_row_of_one_replica_is_found():
    """F3 and F4. The read gives the rows to the other replicas, whose records name them again."""
    with Cluster(5, {"repair.hint_window": "100ms", "repair.interval": "off"}) as cluster:
        reader = following(cluster, "lone", "replication: {n: 5, write_quorum: 5, read_quorum: 1}")
        each(Node.stop, cluster.nodes[:4])
        items = written(cluster.nodes[4], "lone", numbered("k", 100), w=1)
        each(Node.start, cluster.nodes[:4])
        cluster.settle()
        until(lambda: reader.step().get("changes"), "its log is read")
        assert reader.copy == items
        reader.copy = {}
        until(lambda: reader.catch_up() == items, "they come again")


def test_a_member_that_has_left_holds_the_horizon(five):
    """F6 and F7. The forged horizons make the write look like an old copy."""
    reader = following(five, "held")
    write(five.nodes[0], "held", {"k": b"1"}, w=3)
    members = {name: [position, 2 ** 50] for name, (position, _) in reader.opened()["members"].items()}
    reader.forge(members=members)
    assert reader.ask().json()["changes"] == []
    reader.forge(members={**members, "f" * 16: ["", 0]})
    assert reader.catch_up() == {"k": b"1"} and reader.n_listings == 1
    until(lambda: reader.step() and reader.opened()["members"].keys() == members.keys(), "it is forgotten")


@pytest.mark.settings(SHORT_TIMEOUT)
def test_deletes_that_only_a_former_member_has_logged(cluster):
    """F11."""
    reader = following(cluster, "single", "replication: {n: 1}", "tombstone_grace: 8s")
    assert written(cluster.nodes[0], "single", numbered("k", 40)) == reader.catch_up()
    write(cluster.nodes[0], "single", numbered("k", 40, None))
    cluster.add()
    time.sleep(9)
    cluster.remove(cluster.nodes[2])
    assert reader.catch_up() == {} and reader.n_listings == 2


@pytest.mark.settings(SHORT_TIMEOUT)
def test_deletes_of_a_member_that_the_reader_has_never_met(cluster):
    """F11."""
    reader = following(cluster, "single", "replication: {n: 1}", "tombstone_grace: 8s")
    assert written(cluster.nodes[0], "single", numbered("k", 40)) == reader.catch_up()
    guest = cluster.add()
    write(cluster.nodes[0], "single", numbered("k", 40, None))
    time.sleep(9)
    cluster.remove(guest)
    assert reader.catch_up() == {} and reader.n_listings == 2


def test_a_restore_into_a_new_cluster(five, cluster, tmp_path):
    """F11, also for a cursor as release 0.3 writes it."""
    reader = following(cluster, "saved")
    items = written(cluster.nodes[0], "saved", numbered("k", 100))
    backup("create", "--to", tmp_path, "--table", "saved", cluster=cluster)
    write(cluster.nodes[0], "saved", numbered("later", 50))
    assert len(reader.catch_up()) == 150
    backup("restore", "--from", tmp_path, "--table", "saved", cluster=five)
    reader.node = five.nodes[0]
    reader.forge(table=reader.node.request("GET", "/api/v1/tables/saved/log").json()["table_id"], regions=None)
    assert reader.catch_up() == items


def test_a_home_that_is_given_up():
    """F11. The loss of a region that does not serve the table changes nothing."""
    with Cluster(2, {**SHORT_DEATH, "repair.interval": "1s"}, regions=2) as cluster:
        eu, us = nodes_in(cluster, "eu"), nodes_in(cluster, "us")
        far, near = (following(cluster, home, replication(home, eu=2, us=2)) for home in ("us", "eu"))
        items = written(us[0], "us", numbered("k", 10))
        catch_up(eu, "us", "us")
        cluster.cli("dev", "cut", "us")
        eu[0].sees("n1", "n2")
        write(us[0], "us", numbered("lost", 60))
        assert far.ask().status_code == 503
        far.node = us[0]
        assert len(far.catch_up()) == 70
        each(Node.kill, us)
        cluster.ask(eu[0], "cluster", "recover", "n1", "n2")
        cluster.ask(eu[0], "cluster", "remove", "--region", "us")
        far.node = eu[0]
        assert far.catch_up() == items and near.catch_up() == {} and near.n_listings == 1


def test_losses_on_all_replicas(cluster):
    """F11."""
    volatile, durable = following(cluster, "t", "storage: {plugin: storage-memory}"), following(cluster, "durable")
    items = written(cluster.nodes[0], "t", numbered("k", 20), w=3)
    cluster.nodes[2].stop()
    cluster.nodes[2].start()
    cluster.settle()
    assert volatile.catch_up() == items and volatile.n_listings == 1
    for node in cluster.nodes:
        until(lambda node=node: node.request("POST", "/admin/v1/flush?wait=true").ok and not stats(node)["files"], "the items are on no disk")
    each(Node.kill, cluster.nodes)
    cluster.start_all()
    assert volatile.catch_up() == durable.catch_up() == {}
    assert volatile.n_listings > 1 and durable.n_listings == 1
    before = volatile.n_listings
    volatile.forge(lost=0)  # as if it had seen the restarts one at a time
    until(lambda: volatile.step() and volatile.n_listings > before, "the loss itself causes a listing", 20)
    assert cluster.nodes[0].request("POST", "/admin/v1/repairs", json={"accept_loss": True}).ok
    cluster.restart()
    assert durable.catch_up() == {} and durable.n_listings == 2


def test_a_loss_that_only_a_new_member_has_accepted(cluster):
    """F11. That is so when the nodes have lost their disks."""
    reader = following(cluster, "wiped")
    cluster.lose_disk(cluster.nodes[2])
    assert "listing" not in str(until(reader.ask, "it answers").json()["changes"])
    assert cluster.nodes[2].request("POST", "/admin/v1/repairs", json={"accept_loss": True}).ok
    until(lambda: reader.step() and reader.n_listings == 2, "the table is listed", 20)


@pytest.mark.settings({**SHORT_DEATH, "repair.interval": "1s"})
def test_a_loss_whose_acceptor_is_gone(cluster):
    """F11."""
    first, _, acceptor = cluster.nodes
    reader = following(cluster, "outlived")
    make_table(cluster, "single", "replication: {n: 1}")
    acceptor.kill()
    wipe(acceptor)
    acceptor.start()

    def is_known():
        acceptor.request("POST", "/admin/v1/repairs", json={"accept_loss": True})
        return "lost_at" in first.request("GET", "/api/v1/tables/outlived/log").json()
    until(is_known, "its partner knows")
    acceptor.kill()
    first.sees("n1", "n2")
    assert reader.catch_up() == {} and reader.n_listings == 2


def test_a_new_member_whose_log_lacks_its_rows(cluster):
    """F7. A node that was restored from snapshots is such a member, and so is one that has run without a change log."""
    reader = following(cluster, "single", "replication: {n: 1}")
    items = written(cluster.nodes[0], "single", numbered("k", 40))
    late = cluster.nodes[2]
    unknown = late.request("GET", "/api/v1/tables/single/log").json()["member_id"]
    reader.forge(members={name: mark for name, mark in reader.opened()["members"].items() if name != unknown}, regions=None)
    assert late.request("POST", "/admin/v1/flush?wait=true").ok
    for settings in (NO_CHANGE_LOG, CHANGE_LOG):
        late.stop()
        late.configure(settings)
        late.start()
    cluster.settle()
    until(lambda: reader.catch_up() == items, lambda: f"the copy lacks {items.keys() - reader.copy.keys()}", 20)


@pytest.mark.settings(SHORT_DEATH)
def test_old_rows_are_no_copies_after_a_restore(cluster, tmp_path):
    """F6. Rows from snapshots spread with their old versions. Here a late horizon makes a new write look like one."""
    first, absent, restored = cluster.nodes

    def names_key(node, horizon):
        return bool(node.request("GET", "/api/v1/tables/default/log", params={"newer_than": horizon}).json()["changes"])

    cluster.ask(restored, "snapshot", "create", "--name", "all")
    each(Node.kill, (absent, restored))
    folders = [shutil.copytree(path, tmp_path / path.name) for path in (restored.dir / "data/snapshots").glob("*-all")]
    wipe(restored)
    cluster.cli("storage", "restore", *folders, "--data-dir", restored.dir / "data", "--whole-cluster")
    restored.start()
    until(lambda: first.put("k", b"1"), "it is written")
    horizon = 2 ** 50
    until(lambda: names_key(restored, horizon), "the restored node skips nothing", 20)
    absent.start()
    for node in cluster.nodes:
        until(lambda node=node: not names_key(node, horizon), f"{node.name} skips copies again")


def test_many_readers_at_once(five):
    reader = following(five, "many")
    for i in range(4):
        write(five.nodes[0], "default", {f"ballast{i}": b"x" * (4 * MIB)})

    def ask(number):
        node = Node(five, number % 5)
        return {node.request("POST", reader.path, json={"cursor": reader.cursor}).status_code for _ in range(3)}
    with ThreadPoolExecutor(60) as pool:
        assert set().union(*pool.map(ask, range(60))) == {200}


def test_a_listing_that_outlasts_the_log():
    """F12."""
    with Cluster(1, {"storage.change_log": "1B", "storage.wal_max": "16MiB"}) as cluster:
        node = cluster.nodes[0]
        make_table(cluster, "busy", "replication: {n: 1}")
        reader = Reader(node, "busy", prefix="quiet")

        def is_overtaken():
            write(node, "busy", {"k": b"x" * (4 * MIB)})
            (position, _), = reader.opened()["members"].values()
            return node.request("GET", "/api/v1/tables/busy/log", params={"position": position}).json()["gap"]
        for n in (1, 2):
            assert reader.step()["in_listing"] and reader.n_listings == n
            until(is_overtaken, "the log has dropped the position")
            until(lambda: not reader.step()["in_listing"], "the listing ends")
        problem = reader.ask().json()
        assert problem["code"] == "RF-LOG-TOO-SHORT" and "storage.change_log" in problem["detail"]
        reader.forge(given=reader.opened()["given"] - 61_000)
        assert reader.catch_up() == {} and reader.n_listings == 3


def test_the_prefixes_and_the_rate_of_a_role(five):
    """F8."""
    node = five.nodes[0]
    set_role(node, "some", ["shared"], ["read"], prefixes=["a/"], requests_per_second=100)
    headers = token_of(five, "some")
    reader = following(five, "shared", headers=headers)
    for prefix, warns in (("", False), ("a", False), ("a/1", False), ("b/", True)):
        assert ("warning" in until(lambda prefix=prefix: reader.ask(prefix=prefix), "it is let in").json()) == warns
        page = until(lambda prefix=prefix: node.request("GET", "/api/v1/tables/shared/items", params={"prefix": prefix}, headers=headers), "it is let in")
        assert ("warning" in page.json()) == warns
    own, other = written(node, "shared", numbered("a/", 300)), written(node, "shared", {"b/1": b"v"})
    began = time.monotonic()
    changes = until(reader.step, "it is let in")["changes"]
    assert len(changes) <= 30 + 100 * (time.monotonic() - began), "more than the rate and its burst of a quarter second"
    assert reader.catch_up() == own
    set_role(node, "some", ["shared"], ["read"], prefixes=["a/", "b/"])
    until(lambda: reader.catch_up() == own | other, "the further keys are listed")
    assert Reader(node, headers=headers).ask().status_code == 403


def test_only_items_count_for_the_rate_of_a_table(five):
    reader = following(five, "calm", "requests_per_second: 1")
    assert {reader.ask().status_code for _ in range(60)} == {200}
    until(lambda: five.nodes[1].put("k", "v", table="calm"), "it is let in")
    lister = Reader(five.nodes[0], "calm")
    assert until(lister.step, "the first page is let in")["in_listing"]
    for one in (reader, lister):
        until(lambda one=one: 429 in {one.ask().status_code for _ in range(20)}, "the same item is refused")


def test_a_large_value_pushes_out_no_earlier_keys(five):
    """Reads end in any order. If a large value filled the answer, the next one would begin before it, and bring it again."""
    reader = following(five, "mixed")
    items = written(five.nodes[0], "mixed", numbered("a", 10), w=3) | written(five.nodes[0], "mixed", {"z": b"x" * (4 * MIB)}, w=3)
    assert {line["key"] for line in reader.step()["changes"]} == items.keys() - {"z"}
    assert reader.catch_up() == items
