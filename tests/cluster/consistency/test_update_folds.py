"""Updates that wait for one item share a read and a write. A frozen replica holds a read up, so that the next updates gather."""
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import Cluster, Node, until
from harness.edge import Raw
from harness.settings import NO_DEATH, SHORT_TIMEOUT
from harness.tables import make_table
from harness.updates import COUNT, SALE, patch

TABLE = "all"  # a read needs all replicas, and a write two


@pytest.fixture(scope="module")
def three():
    with Cluster(3, {**NO_DEATH, "limits.request_timeout": "4m"}) as cluster:
        make_table(cluster, TABLE, "replication: {n: 3, write_quorum: 2, read_quorum: 3}")
        yield cluster


class Gathering:
    """Updates that n1 gets one after the other while n3 is frozen. The first one is a fold of its own, and changes nothing."""

    def __init__(self, cluster, key):
        self.cluster, self.key, self.node = cluster, key, cluster.nodes[0]
        self.pool, self.futures = ThreadPoolExecutor(300), []

    def __enter__(self):
        self.writes = self.node.metric("ringfort_update_writes_total")
        self.cluster.nodes[2].freeze()
        self.send(data="[]")
        return self

    def send(self, *operations, **more):
        before = self.node.metric("ringfort_updates_total")
        self.futures.append(self.pool.submit(patch, Node(self.cluster, 0), self.key, *operations, table=TABLE, timeout=240, **more))
        until(lambda: self.node.metric("ringfort_updates_total") > before, "the update waits")

    def __exit__(self, *error):
        self.cluster.nodes[2].thaw()
        self.answers = [future.result() for future in self.futures[1:]]
        self.statuses = [answer.status_code for answer in self.answers]
        self.writes = self.node.metric("ringfort_update_writes_total") - self.writes
        self.pool.shutdown()


def store(cluster, key, value, w=3):
    answer = cluster.nodes[0].put(key, json.dumps(value), table=TABLE, w=w)
    assert answer.ok, answer.text
    return answer.json()["version"]


def test_one_write_serves_all_and_a_refusal_spoils_nothing(three):
    store(three, "mug", {"stock": 2})
    with Gathering(three, "mug") as fold:
        fold.send(SALE)
        fold.send(SALE, {"op": "test", "path": "/stock", "value": 7})
        fold.send(data="[")
        fold.send(SALE, **{"return": "old"})
        fold.send(SALE)
    assert fold.statuses == [200, 409, 422, 200, 409] and fold.writes == 1
    assert fold.answers[0].json() == fold.answers[3].json() == {"stock": 1}
    assert three.nodes[1].value("mug", table=TABLE, consistency="strong") == b'{"stock":0}'


@pytest.mark.slow
def test_a_fold_ends_at_256_updates(three):
    with Gathering(three, "many") as fold:
        for _ in range(257):
            fold.send(COUNT)
    assert [answer.json() for answer in fold.answers] == list(range(1, 258)) and fold.writes == 2


@pytest.mark.slow
def test_a_new_connection_runs_one_update_at_a_time(three):
    """Each may bring a large value, which the node holds until the client reads it."""
    node = three.nodes[0]
    with Gathering(three, "first"):
        before, raw = node.metric("ringfort_updates_total"), Raw(node.port, three.dir / "ca.crt")
        raw.send("".join(f"PATCH /api/v1/tables/{TABLE}/items/piped{i} HTTP/1.1\r\nHost: n1\r\nAuthorization: Bearer {three.token}\r\n"
                         f"Content-Length: {len(json.dumps([COUNT]))}\r\n\r\n{json.dumps([COUNT])}" for i in range(40)))
        until(lambda: node.metric("ringfort_updates_total") > before, "an update waits")
        assert node.metric("ringfort_updates_total") == before + 1
    assert [raw.response()[0] for _ in range(40)] == [200] * 40
    raw.close()


def test_an_update_sees_what_was_acknowledged_before_it(three):
    """The read that is under way has missed the restock."""
    store(three, "restocked", {"stock": 0})
    with Gathering(three, "restocked") as fold:
        store(three, "restocked", {"stock": 5}, w=2)
        fold.send(SALE)
    assert fold.answers[0].json() == {"stock": 4}


def test_no_tag_matches_after_a_change_in_the_fold(three):
    tag = f'"{store(three, "tagged", 0)}"'
    with Gathering(three, "tagged") as fold:
        for condition in (tag, tag, '""', "*"):
            fold.send(COUNT, headers={"If-Match": condition})
    assert fold.statuses == [200, 412, 412, 200] and "version" not in fold.answers[1].json()


def test_an_item_that_is_made_again_is_new(three):
    store(three, "reborn", 7)
    with Gathering(three, "reborn") as fold:
        fold.send({"op": "remove", "path": ""})
        fold.send(ttl=5)
        fold.send(COUNT, new_ttl=600)
    assert fold.statuses == [204, 404, 200] and fold.answers[2].text == "1" and fold.writes == 1
    assert "expires_at" in three.nodes[0].get("reborn", table=TABLE, consistency="strong").json()


def test_a_fold_ends_at_a_mebibyte(three):
    store(three, "large", {"stock": 20, "text": "x" * 120_000})
    with Gathering(three, "large") as fold:
        for _ in range(12):
            fold.send(SALE)
    assert [answer.json()["stock"] for answer in fold.answers] == list(range(19, 7, -1)) and fold.writes == 2


def test_nothing_is_repeated_after_an_unknown_outcome():
    """The write lacks its third acknowledgement. The second buyer must not hear that the last mug is gone, since that may be untrue."""
    with Cluster(3, NO_DEATH) as cluster:
        make_table(cluster, TABLE, "replication: {n: 3, write_quorum: 3, read_quorum: 2}")
        store(cluster, "last", {"stock": 2})
        cluster.nodes[1].kill()
        with Gathering(cluster, "last") as fold:
            fold.send(SALE)
            fold.send({**SALE, "min": 1})
        outcomes = [answer.json()["write_outcome"] for answer in fold.answers]
        assert (fold.statuses, outcomes, fold.writes) == ([504, 503], ["unknown", "not_applied"], 1)
        assert cluster.nodes[0].value("last", table=TABLE, consistency="strong") == b'{"stock":1}'


@pytest.mark.slow
def test_updates_do_not_wait_for_ever():
    """And a node stops in order while some wait."""
    with Cluster(3, {**NO_DEATH, **SHORT_TIMEOUT}) as cluster:
        make_table(cluster, TABLE, "replication: {n: 3, write_quorum: 2, read_quorum: 3}")
        with Gathering(cluster, "stuck") as fold:
            fold.send(COUNT)
            answer = fold.futures[1].result()
            assert answer.status_code in (503, 504) and answer.json()["write_outcome"] == "not_applied"
            fold.send(COUNT)
            cluster.nodes[0].stop()
            assert fold.futures[2].result().json()["write_outcome"] == "not_applied"
            cluster.nodes[0].start()
        assert until(lambda: patch(cluster.nodes[1], "stuck", {"op": "init", "path": "", "value": 0}, table=TABLE), "the item can be updated").text == "0"
