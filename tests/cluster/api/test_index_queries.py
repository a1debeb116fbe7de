"""Queries of secondary indexes, on more nodes than replicas: results against a model, pages, errors, roles, rate limits and the audit log."""
import base64
import json
import random
import threading

import pytest
from harness import audit
from harness.backups import make_table, write
from harness.cluster import Cluster, until
from harness.engines import flush
from harness.index_model import Orders, ask, keys, walk
from harness.rights import new_token, set_role


@pytest.fixture(scope="module")
def four():
    with Cluster(4, audit.SETTINGS) as cluster:
        yield cluster


def store(node, table, documents, **members):
    write(node, table, {key: None if value is None else json.dumps(value).encode() for key, value in documents.items()}, **members)


@pytest.mark.smoke
def test_results_match_a_model(four):
    """The entries lie in memtables and in several files, and many of them are stale."""
    model = Orders(four.nodes[0], "orders", random.Random(1))
    for node in four.nodes:
        flush(*four.nodes)
        model.change(node, 250)
        model.check(four.nodes, 10)
    write(four.nodes[0], "orders", {key: json.dumps(order).encode() for key, order in model.orders.items()}, w=3)
    model.check(four.nodes, 20, consistency="eventual")


def test_expired_items_are_not_found(four):
    node = four.nodes[0]
    make_table(node, "brief", "indexes: {by_n: /n}\n")
    store(node, "brief", {"a": {"n": 1}, "b": {"n": 2}, "c": {"n": 3}})
    store(node, "brief", {"d": {"n": 0}}, ttl=2)
    flush(*four.nodes)
    store(node, "brief", {"b": {"n": 2}}, ttl=2)
    until(lambda: node.value("b", table="brief") is None, "the item has expired")
    assert keys(four.nodes, "brief", "by_n", limit=1) == ["a", "c"]


def test_updates_and_conditional_writes_are_indexed(four):
    node = four.nodes[1]
    make_table(node, "scores", "indexes: {top: /score}\n")
    for key, score in (("ann", 1), ("bob", 2)):
        assert node.request("PUT", f"/api/v1/tables/scores/items/{key}", json={"score": score}, headers={"If-None-Match": "*"}).ok
    assert keys([node], "scores", "top", reverse=True) == ["bob", "ann"]
    assert node.request("PATCH", "/api/v1/tables/scores/items/ann", json=[{"op": "incr", "path": "/score", "value": 5}]).ok
    assert keys([node], "scores", "top", reverse=True) == ["ann", "bob"]
    assert keys([node], "scores", "top", where={"/score": 1}) == []


def test_a_busy_leader_stays_on_the_first_page(four):
    """Its entry is stale by the time that the item is read. It must appear once, at its current position."""
    node, writer = four.nodes[:2]
    make_table(node, "board", "indexes: {top: /score}\n")
    store(node, "board", {f"p{i}": {"score": i} for i in range(50)} | {"leader": {"score": 100}})
    done, seen = threading.Event(), set()

    def score():
        for points in range(101, 10**9):
            store(writer, "board", {"leader": {"score": points}})
            if done.is_set():
                return
    thread = threading.Thread(target=score)
    thread.start()
    try:
        while len(seen) < 100 and thread.is_alive():
            items = ask(node, "board", "top", reverse=True, limit=3).json()["items"]
            assert [item["key"] for item in items] == ["leader", "p49", "p48"]
            seen.add(items[0]["version"])
    finally:
        done.set()
        thread.join()
    assert len(seen) == 100


@pytest.mark.slow
def test_pages_pass_many_stale_entries(four):
    node = four.nodes[2]
    make_table(node, "queue", "indexes: {by_status: /status /n}\n")
    store(node, "queue", {f"j{i}": {"status": "open", "n": i} for i in range(3000)})
    flush(*four.nodes)
    store(node, "queue", {f"j{i}": {"status": "done", "n": i} if i % 2 else None for i in range(3000) if i % 1000 != 999})
    for _ in range(2):
        assert keys(four.nodes, "queue", "by_status", where={"/status": "open"}, limit=2) == ["j999", "j1999", "j2999"]
        assert keys(four.nodes, "queue", "by_status", where={"/status": "open"}, reverse=True) == ["j2999", "j1999", "j999"]
        flush(*four.nodes)
    store(node, "queue", {"j500": {"status": "open", "n": 500}})
    assert keys(four.nodes, "queue", "by_status", where={"/status": "open"}) == ["j500", "j999", "j1999", "j2999"]


def test_long_terms_long_keys_and_large_values(four):
    node, stem = four.nodes[3], "x" * 600
    make_table(node, "large", "indexes: {by_name: /name, by_tag: /tags/*}\n")
    names = {"k" * 2047 + "a": stem + "2", "k" * 2047 + "b": stem + "1", "short": "y"}
    store(node, "large", {key: {"name": name} for key, name in names.items()} | {"many": {"tags": [f"{i:0100}" for i in range(8000)]}})
    for i in range(3):
        store(node, "large", {f"big{i}": {"name": "big", "text": "t" * 600_000}})
    for _ in range(2):
        assert keys(four.nodes, "large", "by_name", where={"/name": stem + "1"}) == [list(names)[1]]
        assert keys(four.nodes, "large", "by_name", where={"/name": {"prefix": "x"}}, limit=1) == list(names)[:2]  # sorted by 512 bytes, then by key
        assert keys(four.nodes, "large", "by_tag", where={"/tags/*": f"{7777:0100}"}) == ["many"]
        assert keys(four.nodes, "large", "by_tag", limit=1) == ["many"]
        items = walk(four.nodes, "large", "by_name", where={"/name": "big"}, values=True)
        assert [(item["key"], len(base64.b64decode(item["value"])) > 600_000) for item in items] == [(f"big{i}", True) for i in range(3)]
        flush(*four.nodes)


def test_malformed_queries_show_the_correct_form(four):
    node = four.nodes[0]
    Orders(node, "forms", random.Random(2)).change(node, 30)
    cursor = ask(node, "forms", "by_total", limit=1).json()["cursor"]
    for index, body, text in [
            ("by_status", {"/status": "open"}, '{"where":{"/status":"open"}'), ("by_status", {"where": {"status": "open"}}, "/status"),
            ("by_status", {"where": {"/placed": "2027"}}, "/status"), ("by_status", {"where": "open"}, "/status"),
            ("by_total", {"where": {"/total": {"$gt": 1}}}, "gt"), ("by_total", {"limit": 0}, "1 to 1000"), ("by_total", {"limit": 1001}, "1 to 1000"),
            ("by_total", {"reverse": "true"}, "true or false"), ("by_total", {"consistency": "all"}, "eventual"),
            ("by_total", {"group": "ann/"}, "scope: group"), ("per_customer", {}, "key group"), ("per_customer", {"group": "ann/0"}, "whole key group"),
            ("by_total", {"cursor": "?"}, "cursor"), ("by_total", {"cursor": cursor[:12]}, "cursor"), ("by_tag", {"cursor": cursor}, "cursor"),
            ("by_total", {"cursor": cursor, "reverse": True}, "cursor"), ("by_total", {"cursor": cursor, "where": {"/total": 1}}, "cursor")]:
        answer = ask(node, "forms", index, **body)
        assert (answer.status_code, answer.json().get("code")) == (400, "RF-BAD-INDEX-QUERY") and text in answer.json()["detail"], (body, answer.text)
    for text in ("[]", '{"limit":1', '{"limit":1}x'):
        answer = node.request("POST", "/api/v1/tables/forms/indexes/by_total/query", data=text, headers={"Content-Type": "application/json"})
        assert answer.status_code == 400 and '{"where":' in answer.json()["detail"], text
    for table, index, code, text in [("forms", "by_totl", "RF-INDEX-NOT-FOUND", "by_total"), ("default", "by_total", "RF-INDEX-NOT-FOUND", "no indexes"),
                                     ("absent", "by_total", "RF-TABLE-NOT-FOUND", "absent")]:
        answer = ask(node, table, index)
        assert (answer.status_code, answer.json()["code"]) == (404, code) and text in answer.json()["detail"], answer.text
    assert keys([node], "forms", "per_customer", group="ann") == keys([node], "forms", "per_customer", group="ann/") != []


def test_roles_need_to_read_all_that_a_query_covers(four):
    node = four.nodes[0]
    Orders(node, "private", random.Random(3)).change(node, 30)
    statuses = {}
    for name, role in {"reader": {"allow": ["read"]}, "writer": {"allow": ["write"]}, "ann": {"allow": ["read"], "prefixes": ["ann/"]},
                       "part": {"allow": ["read"], "prefixes": ["ann/0"]}, "other": {"tables": ["default"]}}.items():
        set_role(node, name, **{"tables": ["private"], **role})
        token = new_token(four, name, name)
        statuses[name] = [ask(node, "private", index, token, **body).status_code for index, body in
                          (("by_total", {}), ("per_customer", {"group": "ann/"}), ("per_customer", {"group": "bob/"}))]
    assert statuses == {"reader": [200] * 3, "writer": [403] * 3, "ann": [403, 200, 403], "part": [403] * 3, "other": [403] * 3}


@pytest.mark.slow
def test_a_rate_limit_counts_the_items(four):
    """A page ends early when the limit is reached, and the pages together still have all items."""
    node = four.nodes[0]
    make_table(node, "limited", "indexes: {by_n: /n}\n")
    store(node, "limited", {f"k{i:03}": {"n": i} for i in range(300)})
    set_role(node, "slow", ["limited"], requests_per_second=100)
    token, found, pages, body = new_token(four, "slow", "slow"), [], [], {"limit": 1000}

    def is_complete():
        answer = ask(node, "limited", "by_n", token, **body)
        if answer.status_code == 429:
            return False
        pages.append(answer.json())
        found.extend(item["key"] for item in pages[-1]["items"])
        body["cursor"] = pages[-1].get("cursor")
        return body["cursor"] is None
    until(is_complete, "the last page has come")
    assert found == [f"k{i:03}" for i in range(300)] and len(pages) > 1


def test_the_audit_log_has_no_terms(four):
    node = four.nodes[0]
    make_table(node, "r_users", "indexes: {by_email: /email}\n")
    store(node, "r_users", {"u1": {"email": "secret@example.com"}})
    name, headers = audit.traced()
    assert node.request("POST", "/api/v1/tables/r_users/indexes/by_email/query", json={"where": {"/email": "secret@example.com"}}, headers=headers).ok
    (line,) = audit.lines_of(node, name)
    assert line.items() >= {"op": "query", "table": "r_users", "index": "by_email", "items": "1", "status": "200"}.items()
    assert "secret" not in (node.dir / "audit.log").read_text() + node.log()
