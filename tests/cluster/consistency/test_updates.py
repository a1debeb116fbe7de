"""PATCH: what one update does, through REST, the command line and the clients."""
import asyncio
import json
import ssl
import time

import httpx
import pytest
from harness.clients import answering, options, run
from harness.cluster import ROOT, Cluster, until
from harness.edge import Raw
from harness.rights import make_token, set_role
from harness.shipped import client_of, offered_time
from harness.tables import make_table
from harness.updates import COUNT, SALE, expiry, patch

ringfort = client_of(ROOT)


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


def problem(answer):
    return answer.status_code, answer.json()["code"], answer.json()["write_outcome"]


def is_in(seconds, expires_at):
    return 0 <= seconds - (expires_at / 1000 - time.time()) < 60


def test_stock_is_sold_through_any_node(four):
    assert four.nodes[0].put("mug", '{"stock": 4}').ok
    for left, node in zip((3, 2, 1, 0), four.nodes, strict=True):
        answer = patch(node, "mug", SALE)
        assert (answer.status_code, answer.json()) == (200, {"stock": left}) and "ETag" not in answer.headers
    refusal = patch(node, "mug", {"op": "add", "path": "/buyer", "value": "ann"}, SALE)
    assert problem(refusal) == (409, "RF-UPDATE-REFUSED", "not_applied") and refusal.json()["detail"] == "/stock would be -1"
    assert node.value("mug", consistency="strong") == b'{"stock":0}'


def test_what_is_returned(four):
    node = four.nodes[0]
    assert patch(node, "returned", COUNT, **{"return": "old"}).status_code == 204
    assert patch(node, "returned", COUNT, **{"return": "old"}).text == "1"
    nothing = patch(node, "returned", COUNT, **{"return": "none"})
    assert nothing.status_code == 204 and "Content-Length" not in nothing.headers
    assert node.request("PATCH", "/api/v1/item?key_b64=cmV0dXJuZWQ", data="[]").text == "3"
    assert patch(node, "returned", {"op": "remove", "path": ""}).status_code == 204
    assert node.value("returned", consistency="strong") is None
    assert patch(node, "returned", COUNT).text == "1"


def test_conditions(four):
    node = four.nodes[1]
    assert problem(patch(node, "tagged", COUNT, headers={"If-Match": "*"})) == (412, "RF-PRECONDITION-FAILED", "not_applied")
    assert patch(node, "tagged", COUNT, headers={"If-None-Match": "*"}).text == "1"
    version = patch(node, "tagged", COUNT, headers={"If-None-Match": "*"}).json()["version"]
    assert patch(node, "tagged", COUNT, headers={"If-Match": f'"{version}"'}).text == "2"
    assert patch(node, "tagged", COUNT, headers={"If-Match": f'"{version}"'}).status_code == 412


def test_the_expiry_stays_to_the_millisecond(four):
    node = four.nodes[2]
    assert patch(node, "hits", COUNT, new_ttl="1h").text == "1"
    first = expiry(node, "hits")
    assert is_in(3600, first)
    assert patch(node, "hits", COUNT, new_ttl="2h").text == "2" and expiry(node, "hits") == first
    assert patch(node, "hits", COUNT, ttl="2h").text == "3" and is_in(7200, expiry(node, "hits"))
    assert patch(node, "brief", COUNT, new_ttl=1).ok
    until(lambda: patch(node, "brief", COUNT, new_ttl=1).text == "1", "a busy item expires")


def test_the_tables_times_to_live(four):
    node = four.nodes[0]
    make_table(four, "aging")
    assert node.put("old", "0", table="aging").ok
    make_table(four, "aging", "ttl: 1h")
    until(lambda: "expires_at" in node.put("probe", "", table="aging").json(), "the table has its ttl")
    assert patch(node, "old", COUNT, table="aging").ok and expiry(node, "old", "aging") is None
    assert patch(node, "new", COUNT, table="aging").ok and is_in(3600, expiry(node, "new", "aging"))
    make_table(four, "capped", "max_ttl: 1h")
    for key, params in (("never", {}), ("long", {"ttl": "1d"})):
        assert int(patch(node, key, COUNT, table="capped", **params).headers["Ringfort-TTL"]) <= 3600
        assert is_in(3600, expiry(node, key, "capped"))


def test_touch_takes_any_value(four):
    node, value = four.nodes[3], b"\xff" * 200_000
    assert problem(patch(node, "session", ttl="1h")) == (404, "RF-ITEM-NOT-FOUND", "not_applied")
    assert node.put("session", value, ttl=60).ok
    assert patch(node, "session", ttl="1h").status_code == 204
    assert is_in(3600, expiry(node, "session")) and node.value("session", consistency="strong") == value
    assert problem(patch(node, "session")) == (400, "RF-BAD-REQUEST", "not_applied")


def test_refusals(four):
    node = four.nodes[0]
    make_table(four, "carts", "conflict: {plugin: conflict-siblings}")
    assert node.put("large", json.dumps("x" * (128 << 10))).ok and node.put("full", json.dumps(["x" * 131_000])).ok
    for answer, status, words in (
            (patch(node, "k", COUNT, table="carts"), 400, "keeps siblings"),
            (patch(node, "k", ttl=5, table="carts"), 400, "keeps siblings"),
            (patch(node, "k", COUNT, timestamp=1), 400, "unknown parameter 'timestamp'"),
            (patch(node, "k", COUNT, headers={"Idempotency-Key": "1", "Ringfort-Stamp": "1"}), 400, "Ringfort-Stamp"),
            (patch(node, "k", COUNT, **{"return": "all"}), 422, "'new', 'old', 'none' or 'number'"),
            (patch(node, "k", COUNT, table="none"), 404, "no table"),
            (patch(node, "k", data='{"stock": 1}'), 422, "array of operations"),
            (patch(node, "k", data=b" " * (128 << 10) + b"[]"), 413, "body"),
            (patch(node, "large", COUNT), 413, "the item has more"),
            (patch(node, "full", {"op": "add", "path": "/-", "value": "y" * 100}), 413, "would have more")):
        assert answer.status_code == status and words in answer.text and answer.json()["write_outcome"] == "not_applied", answer.text
    assert node.request("POST", "/api/v1/batch", json={"operations": [{"op": "patch", "key": "k"}]}).json()["results"][0]["status"] == 400
    assert node.value("k", consistency="strong") is None


def test_rights(four):
    """A test would show the value to a mere writer."""
    node, remove = four.nodes[0], {"op": "remove", "path": ""}
    statuses = {}
    for allow in ("read", "write", "read write", "read write delete"):
        name = allow.replace(" ", "-")
        set_role(node, name, allow=allow.split())
        client = make_token(four, node, name, name)
        assert node.put("guarded", "1").ok
        statuses[allow] = [client.item(node, "PATCH", "guarded", json=[operation]).status_code for operation in (COUNT, remove)]
        assert (node.value("guarded", consistency="strong") is None) == ("delete" in allow)
    assert statuses == {"read": [403, 403], "write": [403, 403], "read write": [200, 403], "read write delete": [200, 204]}


def test_pipelined_requests_keep_their_order(four):
    def request(method, body="", query=""):
        return (f"{method} /api/v1/tables/default/items/piped{query} HTTP/1.1\r\nHost: n1\r\nAuthorization: Bearer {four.token}\r\n"
                f"Content-Length: {len(body)}\r\n\r\n{body}")
    count = request("PATCH", json.dumps([COUNT]))
    raw = Raw(four.nodes[0].port, four.dir / "ca.crt")
    raw.send(request("PUT", "10") + count + count + request("GET", query="?consistency=strong") + request("PUT", "20") + count)
    bodies = [raw.response()[2] for _ in range(6)]
    assert [bodies[i] for i in (1, 2, 3, 5)] == [b"11", b"12", b"12", b"21"]
    raw.send(count * 20).close()  # some still wait for their turn
    assert int(patch(four.nodes[0], "piped", COUNT).text) >= 22


@pytest.mark.parametrize("setting", ["storage: {plugin: storage-lmdb}", "key_groups: {delimiter: '-'}",
                                     "replication: {n: 3, write_quorum: 1, read_quorum: 1, weak: true}"], ids=["engine", "groups", "weak"])
def test_other_tables(four, setting, request):
    table = request.node.callspec.id
    make_table(four, table, setting)
    assert [patch(node, key, COUNT, table=table).text for node in four.nodes for key in ("a-1", "a-2")] == list("11223344")


def test_a_watch_sees_an_update(four):
    version = four.nodes[0].put("watched", "1").json()["version"]
    raw = Raw(four.nodes[1].port, four.dir / "ca.crt")
    raw.send(f"GET /api/v1/tables/default/items/watched?wait=60s&after={version} HTTP/1.1\r\nHost: n2\r\nAuthorization: Bearer {four.token}\r\n\r\n")
    assert patch(four.nodes[2], "watched", COUNT).ok
    assert raw.response()[2] == b"2"
    raw.close()


def test_command_line(four, tmp_path):
    node, file = four.nodes[0], tmp_path / "patch.json"
    assert four.ask(node, "incr", "hits:ann", "--max", "1", "--new-ttl", "1m") == "1\n" and is_in(60, expiry(node, "hits:ann"))
    assert "the value would be 2 (RF-UPDATE-REFUSED)" in four.ask(node, "incr", "hits:ann", "--max", "1", code=1)
    assert four.ask(node, "patch", "..", '[{"op":"add","path":"","value":{"a/b":[5]}}]') == '{"a/b":[5]}\n'
    assert four.ask(node, "incr", "..", "--path", "/a~1b/0", "--by", "-7", "-o", "json") == '{"number":-2}\n'
    file.write_bytes(b'\xef\xbb\xbf[\r\n{"op": "remove", "path": ""}\r\n]\r\n')
    assert four.ask(node, "patch", "..", "--patch-file", file, "--return", "old", "--raw") == '{"a/b":[-2]}'
    assert four.ask(node, "touch", "hits:ann", "--ttl", "1h") == "touched\n" and is_in(3600, expiry(node, "hits:ann"))
    assert "RF-ITEM-NOT-FOUND" in four.ask(node, "touch", "..", "--ttl", "1h", code=2)
    assert node.put("big", '{"id":18446744073709551615,"n":[0,1]}').ok and four.ask(node, "incr", "big", "--path", "/n/1") == "2\n"
    assert "needs --ttl" in four.ask(node, "touch", "hits:ann", code=64)
    assert "empty" in four.ask(node, "patch", "hits:ann", "", "--ttl", "1", code=64)


def test_python_client(four):
    with ringfort.Client(**options(four)) as store:
        assert store.patch("py", [{"op": "init", "path": "", "value": {"stock": 1, "retryable": True}}], new_ttl=60) == b'{"stock":1,"retryable":true}'
        assert store.incr("py", -1, path="/stock", min=0) == 0
        with pytest.raises(ringfort.Refused, match="/stock would be -1"):
            store.incr("py", -1, path="/stock", min=0)
        with pytest.raises(ringfort.Conflict):
            store.patch("py", [SALE], if_version="")
        assert store.touch("py", 3600) and is_in(3600, store.get("py", "strong").expires_at) and not store.touch("py-none", 1)
        assert store.patch("py", '[{"op":"remove","path":""}]') is None
        assert store.incr(b"\xff", 2**62) == 2**62

    async def use():
        async with ringfort.AsyncClient(**options(four)) as store:
            return await store.incr("async"), await store.patch("async", [COUNT], returns="old"), await store.touch("async", 5)
    assert asyncio.run(use()) == (1, b"1", True)


def test_js_client(four):
    assert run(four, """const failure = (call) => call.then(() => "none", (error) => error.name);
        show(`${await store.patch("js", [{ op: "init", path: "", value: { stock: 1, retryable: true } }], { newTtl: 60 })}`);
        const sell = () => store.incr("js", -1n, { path: "/stock", min: 0 });
        show(await sell(), await failure(sell()), await failure(store.incr("js", -1, { path: "/stock", minimum: 0 })));
        show(await failure(store.patch("js", [], { ifVersion: "" })), await failure(store.patch("js", [{ op: "add", path: "/a", value: NaN }])));
        show(await store.touch("js", 3600), await store.touch("js-none", 1), await store.patch("js", '[{"op":"remove","path":""}]'));
        show(await store.incr("js"));""") == ['{"stock":1,"retryable":true}', 0, "Refused", "TypeError", "Conflict", "TypeError", True, False, None, 1]


def test_an_update_does_not_end_a_clients_stamps(four):
    until(lambda: offered_time(four.nodes[0]), "n1 offers its time")
    assert "Ringfort-Time" in patch(four.nodes[0], "timed", COUNT).headers


def test_routing_clients_meet_at_one_node(four):
    before = [node.metric("ringfort_updates_total") for node in four.nodes]
    with ringfort.Client(**options(four, route=True, hedging=False)) as store:
        assert [store.incr("routed") for _ in range(10)] == list(range(1, 11))
    assert run(four, 'for (let i = 0; i < 9; i++) await store.incr("routed"); show(await store.incr("routed"));', route=True, hedging=False) == [20]
    assert sorted(node.metric("ringfort_updates_total") - was for node, was in zip(four.nodes, before, strict=True)) == [0, 0, 0, 20]


@pytest.mark.slow
def test_clients_repeat_only_what_was_not_applied(four, tmp_path):
    """The last answer is a proxy's page."""
    answers = [(503, {}, {"retryable": True, "write_outcome": "not_applied"}), (504, {}, {"retryable": True, "write_outcome": "unknown"}),
               None, (200, {}, None)]
    with answering(four, tmp_path, answers * 2) as (urls, asked), ringfort.Client(**options(four, urls=urls, idempotency_keys=False, hedging=False)) as store:
        for _ in range(3):
            with pytest.raises(ringfort.Error) as error:
                store.incr("k")
            assert error.value.write_outcome == "unknown"
        assert len(asked) == 4
        assert run(four, f"""const other = new Client({json.dumps(urls)}, options);
            for (let i = 0; i < 3; i++) await other.incr("k").catch((error) => show(error.writeOutcome));
            other.close();""", idempotencyKeys=False, hedging=False) == ["unknown"] * 3
        assert len(asked) == 8 and not any(key for _, _, key in asked)


def test_a_patch_that_would_be_slow_is_refused(four):
    """Slow calls would switch the plugin off."""
    node, zeros = four.nodes[0], [0] * 65_000
    assert node.put("dense", json.dumps(zeros, separators=(",", ":"))).ok
    answer = patch(node, "dense", data=json.dumps([{"op": "test", "path": "", "value": zeros}], separators=(",", ":")))
    assert answer.status_code == 422 and "would take too long" in answer.text
    copy = {"op": "copy", "from": "/a", "path": "/b"}
    assert node.put("wide", json.dumps({"a": {f"{i:04}": 1 for i in range(7000)}}, separators=(",", ":"))).ok
    assert patch(node, "wide", copy).status_code == 422, "no patch could read the result"
    assert node.put("long", json.dumps(dict.fromkeys("ab", "x" * 50_000))).ok and patch(node, "long", copy).ok


@pytest.mark.slow
def test_over_http2(four):
    node = four.nodes[0]
    with httpx.Client(http2=True, verify=ssl.create_default_context(cafile=four.dir / "ca.crt"), headers={"Authorization": f"Bearer {four.token}"},
                      base_url=f"{node.url}/api/v1/tables/default/items", timeout=60) as client:
        answers = [client.patch("/http2", json=[COUNT]), client.patch("/http2?ttl=60"), client.patch("/http2", json=[{**COUNT, "max": 1}])]
    assert [(one.http_version, one.status_code) for one in answers] == [("HTTP/2", 200), ("HTTP/2", 204), ("HTTP/2", 409)] and answers[0].text == "1"


@pytest.mark.slow
def test_a_refusal_has_a_reason(four):
    """A retry through another node gets the same."""
    test = {"op": "test", "path": "/stock", "value": 1}
    for i, (value, operation, reason) in enumerate([
            ('{"stock":0.0}', SALE, "bound"), ('{"stock":0}', test, "test"), ("{}", test, "test"), ("1", {"op": "absent", "path": ""}, "test"),
            (None, SALE, "missing"), ("{}", {"op": "remove", "path": "/a"}, "missing"),
            ('{"stock":"5"}', SALE, "data"), ("five", SALE, "data"), ("5", SALE, "data"), (str(2 ** 63 - 1), COUNT, "data")]):
        assert value is None or four.nodes[0].put(f"reason{i}", value).ok
        for node in four.nodes[:2]:
            refusal = patch(node, f"reason{i}", operation, headers={"Idempotency-Key": f"reason{i}"})
            assert problem(refusal) == (409, "RF-UPDATE-REFUSED", "not_applied") and refusal.json()["reason"] == reason


@pytest.mark.slow
def test_incr_takes_what_programs_write(four):
    node = four.nodes[0]
    assert node.put("cut", r'{"teaser":"Mug \ud83d","stock":5.0}').ok
    assert four.ask(node, "incr", "cut", "--path", "/stock").strip() == "6"
    assert node.value("cut", consistency="strong") == rb'{"teaser":"Mug \ud83d","stock":6}'


@pytest.mark.slow
@pytest.mark.bad_input
def test_merge_patch(four):
    """Most cases are from the appendix of RFC 7396."""
    node, media = four.nodes[0], {"Content-Type": "Application/Merge-Patch+JSON; charset=utf-8"}
    wide = json.dumps(dict.fromkeys(range(3000), 1))
    for value, sent, result in [
            (None, '{"a":{"bb":{"ccc":null}}}', '{"a":{"bb":{}}}'), ('{"a":"b","b":"c"}', '{"a":null,"c":1.50}', '{"b":"c","c":1.50}'),
            ('{"a":{"b":"c"}}', '{"a":{"b":"d","c":null}}', '{"a":{"b":"d"}}'), ('{"a":[{"b":"c"}]}', '{"a":[{"b":null}]}', '{"a":[{"b":null}]}'),
            ('{"a":"b"}', '["c"]', '["c"]'), ('{"a":"foo"}', "null", "null"), ('{"e":null}', '{"a":1}', '{"e":null,"a":1}'),
            ("[1,2]", '{"a":"b","c":null}', '{"a":"b"}'), ('{"a":1}', "{}", '{"a":1}'),
            ("text", "{}", 409), ('{"a":1,"a":2}', '{"a":3}', 409), ("{}", "{", 422), ("{}", json.dumps([SALE]), 422), (wide, wide, 422)]:
        assert value is None or node.put("merged", value).ok
        answer = patch(node, "merged", data=sent, headers=media)
        assert (answer.text if answer.ok else answer.status_code) == result
    assert "merge-patch" in patch(node, "merged", data="{}", headers={"Content-Type": "application/json"}).json()["detail"]
    once = {"Idempotency-Key": "one-body"}
    assert node.put("twice", '{"n":1}').ok and patch(node, "twice", {"op": "add", "path": "/a", "value": 1}, headers=once).ok
    assert not patch(node, "twice", {"op": "add", "path": "/a", "value": 1}, headers=once | media).ok, "it is another request"
