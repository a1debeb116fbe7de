"""Writes with Ringfort-Stamp (docs/clients.md), on more nodes than copies."""
import json
import time

import pytest
import ringfort
from harness.clients import options, run
from harness.cluster import Cluster, until
from harness.settings import SHORT_TIMEOUT
from harness.shipped import offered_time, proxy
from harness.tables import apply, make_table

SIBLINGS = "conflict: {plugin: conflict-siblings}"


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        until(lambda: all(map(offered_time, cluster.nodes)), "all nodes offer their time")
        yield cluster


def put(node, key, value, stamp, table="default", **headers):
    return node.request("PUT", f"/api/v1/tables/{table}/items/{key}?w=3&explain=true", data=value,
                        headers={"Idempotency-Key": "k", "Ringfort-Stamp": str(stamp), **headers})


def batch(node, stamp, *operations):
    return node.request("POST", "/api/v1/batch", json={"operations": operations}, headers={"Idempotency-Key": "k", "Ringfort-Stamp": str(stamp)})


def refusal(answer):
    return answer.status_code, answer.json()["code"], answer.json()["write_outcome"]


def total(cluster, name):
    return sum(node.metric(f"ringfort_stamped_{name}_total") for node in cluster.nodes)


def test_all_tries_are_one_write(four):
    first, stamp, before = four.nodes[0], offered_time(four.nodes[0]), total(four, "writes")
    answers = [put(node, "once", "old", stamp, **{"Ringfort-TTL": "600"}).json() for node in four.nodes]
    assert {(one["version"], one["timestamp"], one["expires_at"], one.get("superseded")) for one in answers} == \
        {(answers[0]["version"], stamp // 1000, stamp // 1000 + 600_000, None)}
    assert first.delete("once", w=3).ok
    for node in four.nodes:
        late = put(node, "once", "old", stamp, **{"Ringfort-TTL": "600"}).json()
        assert (late["version"], late["superseded"]) == (answers[0]["version"], True)
        assert node.value("once", consistency="strong") is None
    assert total(four, "writes") == before + 8
    until(lambda: first.metric("ringfort_stamp_memo_reach_seconds") >= 1, "the memo reaches back")


def test_a_stamp_below_an_acknowledged_write_is_passed(four):
    first, stamp, before = four.nodes[0], offered_time(four.nodes[0]) - 10**6, total(four, "passed")
    assert first.put("passed", "newer", w=3).ok
    for node in four.nodes:
        assert refusal(put(node, "passed", "mine", stamp)) == (409, "RF-STAMP-PASSED", "not_applied")
    assert first.value("passed", consistency="strong") == b"newer" and total(four, "passed") == before + 4
    results = batch(first, stamp, {"op": "delete", "key": "passed"}, {"op": "delete", "key": "free"}).json()["results"]
    assert [one["status"] for one in results] == [409, 200]


def test_other_content_is_another_write(four):
    first, stamp = four.nodes[0], offered_time(four.nodes[0])
    one, other = put(first, "content", "a", stamp), put(first, "content", "b", stamp)
    assert other.status_code == 409 or other.json()["version"] > one.json()["version"]
    assert first.value("content", consistency="strong") == (b"b" if other.ok else b"a")


def test_a_stamp_is_never_ignored(four):
    first, stamp = four.nodes[0], offered_time(four.nodes[0])
    one = {"op": "put", "key": "refused", "value": ""}
    bad = [put(first, "refused", "v", text) for text in ("", "0", "-1", "1.5", "1e15", f"{stamp}, {stamp}", "9" * 18, "9" * 40)]
    bad += [put(first, "refused", "v", stamp, **headers)
            for headers in ({"Idempotency-Key": None}, {"If-None-Match": "*"}, {"Idempotency-Key": None, "If-None-Match": "*"})]
    bad += [batch(first, stamp, one, one), batch(first, stamp, one, {"op": "get", "key_b64": "cmVmdXNlZA=="})]
    assert set(map(refusal, bad)) == {(400, "RF-BAD-REQUEST", "not_applied")}
    assert batch(first, stamp, {**one, "timestamp": stamp // 1000}).json()["results"][0]["status"] == 400
    for ahead in (stamp + 3600 * 10**6, "9" * 17):
        assert refusal(put(first, "refused", "v", ahead)) == (503, "RF-STAMP-AHEAD", "not_applied")
    for old in (stamp - 3600 * 10**6, 1):
        assert refusal(put(first, "refused", "v", old)) == (422, "RF-STAMP-TOO-OLD", "unknown")
    assert first.value("refused", consistency="strong") is None


@pytest.mark.parametrize("table, setting", [("siblings", SIBLINGS), ("unordered", "read_repair: background")])
def test_tables_without_stamps(four, table, setting):
    first = four.nodes[0]
    make_table(four, table, setting)
    stamp, read = offered_time(first), {"op": "get", "key": "a"}
    assert not offered_time(first, table) and refusal(put(first, "a", "v", stamp, table)) == (400, "RF-STAMP-UNSUPPORTED", "not_applied")
    mixed = batch(first, stamp, {**read, "table": table}, read)
    assert mixed.ok and "Ringfort-Time" not in mixed.headers and "Ringfort-Time" in batch(first, stamp, read).headers
    assert "Ringfort-Time" in first.request("GET", "/api/v1/tables/default/items").headers


@pytest.mark.slow
@pytest.mark.settings(SHORT_TIMEOUT)
def test_a_stamp_for_a_table_with_siblings_needs_all_replicas(cluster):
    """A copy of the request that only the frozen replica has stored would become a sibling of the repeated write."""
    first, _, frozen = cluster.nodes
    make_table(cluster, "siblings", SIBLINGS)
    make_table(cluster, "unordered", "read_repair: background")
    stamp = until(lambda: offered_time(first), "the node offers its time")
    frozen.freeze()
    answers = [first.request("PUT", f"/api/v1/tables/{table}/items/a", data="v", headers={"Idempotency-Key": "k", "Ringfort-Stamp": str(stamp)})
               for table in ("siblings", "unordered")]
    frozen.thaw()
    assert list(map(refusal, answers)) == [(409, "RF-STAMP-IN-DOUBT", "unknown"), (400, "RF-STAMP-UNSUPPORTED", "not_applied")]


def test_bench_falls_back(four):
    before = total(four, "passed")

    def has_passed():
        row = four.cli("bench", "--url", ",".join(node.url for node in four.nodes), "--ca", four.dir / "ca.crt", "--token-file", four.dir / "token",
                       "--stamps", "--mix", "0:100", "--keys", "1", "--connections", "8", "--requests", "200", "-o", "json")
        assert json.loads(row.stdout)["errors"] == 0
        return total(four, "passed") > before
    until(has_passed, "writes of one key have passed each other")


# ---- Both clients, through a proxy ----

class Story:
    """A client reads until it has a time, and then makes its calls. Their requests are `seen`, and treated by the functions of `steps` in turn."""

    def __init__(self, cluster, folder, language):
        self.cluster, self.folder, self.language, self.table = cluster, folder, language, folder.name[-30:].strip("_").lower()
        self.node, self.seen, self.steps, self.shift_us = cluster.nodes[0], [], [], 0
        make_table(cluster, self.table)

    def treat(self, headers, send):
        if "Idempotency-Key" not in headers:
            answer = send(0)
            answer.headers["Ringfort-Time"] = str(int(answer.headers["Ringfort-Time"]) + self.shift_us)
            return answer
        self.seen.append((headers["Idempotency-Key"], headers["Ringfort-Stamp"]))
        return self.steps.pop(0)(send) if self.steps else send(len(self.seen) % 4)

    def play(self, *calls, own=None, **more):
        """A call is the key of a put, or the keys of a batch. Returns "ok" or the write_outcome of each write."""
        with proxy(self.cluster, self.folder, self.treat) as url:
            return getattr(self, self.language)(url, calls, own, {"table": self.table, "tries": 2, "hedging": False, **more})

    def python(self, url, calls, own, more):
        results, began = [], -1e9
        with ringfort.Client(**options(self.cluster, urls=url, timeout=60, **more)) as store:
            while time.monotonic() - began > 0.9:
                began = time.monotonic()
                store.get("none")
            for call in calls:
                try:
                    results += store.batch([store.Put(key, "mine") for key in call], idempotency_key=own) if isinstance(call, list) else \
                        [store.put(call, "mine", idempotency_key=own)]
                except ringfort.Error as error:
                    results.append(error)
        return [getattr(one, "write_outcome", "ok") for one in results]

    def js(self, url, calls, own, more):
        return run(self.cluster, f"""const client = new Client("{url}", options), own = {{ idempotencyKey: {json.dumps(own)} }};
            for (let began = 0; Date.now() - began > 900; await client.get("none")) began = Date.now();
            for (const call of {json.dumps(calls)}) {{
              const asked = Array.isArray(call) ? client.batch(call.map((key) => ({{ op: "put", key, value: "mine" }})), own) : client.put(call, "mine", own);
              show(...[await asked.catch((error) => error)].flat().map((one) => one instanceof Error ? one.writeOutcome : "ok"));
            }}
            client.close();""", timeout=60000, **more)

    def stamped(self):
        return [stamp is not None for _, stamp in self.seen]

    def write_above(self, key):
        """Another client writes the key, with a version above the last stamp."""
        until(lambda: put(self.node, key, "other", int(self.seen[-1][1]) + 1, self.table).ok, "the other write is stored")

    def overtaken(self, send):
        self.write_above("a")
        return send(1)

    def value(self, key):
        return self.node.value(key, table=self.table, consistency="strong")


@pytest.fixture(params=["python", "js"])
def story(request, four, tmp_path):
    return Story(four, tmp_path, request.param)


def test_a_lost_answer_brings_no_value_back(story):
    story.steps = [lambda send: send(0) and None, story.overtaken]
    assert story.play("a") == ["ok"] and story.value("a") == b"other"
    assert story.stamped() == [True, True] and story.seen[0] == story.seen[1]


@pytest.mark.slow
@pytest.mark.parametrize("call", ["a", ["b", "a", "c"]], ids=["put", "batch"])
def test_a_passed_write_falls_back(story, call):
    story.steps = [story.overtaken]
    assert story.play(call) == ["ok"] * len(call) and {story.value(key) for key in call} == {b"mine"}
    assert story.stamped() == [True, False] and story.seen[0][0] == story.seen[1][0]


def test_a_failed_second_batch_keeps_the_results_of_the_first(story):
    story.steps = [story.overtaken, lambda send: None, lambda send: None]
    assert story.play(["b", "a"]) == ["ok", "unknown"]


@pytest.mark.slow
@pytest.mark.parametrize("hours, outcome, tries", [(1, "not_applied", 2), (-1, "unknown", 1)])
def test_a_wrong_time_permits_no_fallback_and_is_dropped(story, hours, outcome, tries):
    story.shift_us = hours * 3600 * 10**6
    assert story.play("a", "b") == [outcome, "ok"] and story.value("a") is None
    assert story.stamped() == [True] * tries + [False]


@pytest.mark.slow
@pytest.mark.parametrize("lost", [0, 1])
def test_the_table_is_made_anew_with_siblings(story, lost):
    """The write falls back, unless an earlier try is in doubt."""
    def change(send):
        assert story.node.request("DELETE", f"/admin/v1/tables/{story.table}").ok
        make_table(story.cluster, story.table, SIBLINGS)
        return send(0)
    story.steps = [lambda send: None] * lost + [change]
    assert story.play("a", "b") == ["unknown" if lost else "ok", "ok"]
    assert story.stamped() == [True, bool(lost), False]


@pytest.mark.slow
@pytest.mark.parametrize("call", ["a", ["a"]], ids=["put", "batch"])
@pytest.mark.parametrize("is_deleted", [False, True], ids=["kept", "deleted"])
def test_a_doubled_write_does_not_fall_back_after_the_table_has_changed(story, call, is_deleted):
    """The proxy's first copy succeeds, and the client sees only the response to the second one."""
    def double(send):
        assert send(0).ok
        assert not is_deleted or story.node.delete("a", table=story.table).ok
        assert apply(story.node, f"version: 1\ntable: {story.table}\nread_repair: background\n", story.table).ok
        return send(1)
    story.steps = [double]
    assert story.play(call, "b") == ["unknown", "ok"]
    assert story.stamped()[-1] is False and all(story.stamped()[:-1])
    assert story.node.get("a", table=story.table, consistency="strong").status_code == (404 if is_deleted else 200)


@pytest.mark.slow
def test_a_write_below_a_newer_one_falls_back_after_the_table_has_changed(story):
    def change(send):
        story.write_above("a")
        assert apply(story.node, f"version: 1\ntable: {story.table}\nread_repair: background\n", story.table).ok
        return send(1)
    story.steps = [change]
    assert story.play("a") == ["ok"] and story.value("a") == b"mine"


@pytest.mark.slow
def test_writes_with_a_key_alone(story):
    assert story.play(["a", "a"]) + story.play("b", ["c"], stamps=False) + story.play("d", ["e"], own="order-7") == ["ok"] * 6
    assert story.node.delete("d", table=story.table).ok
    assert story.play("d", own="order-7") == ["ok"] and story.value("d") is None
    assert not any(story.stamped()) and [key for key, _ in story.seen[3:]] == ["order-7"] * 3
