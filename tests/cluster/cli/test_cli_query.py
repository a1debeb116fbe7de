"""The command `query`: conditions, output formats, page sizes and errors."""
import json

import pytest
from harness.backups import write
from harness.cluster import Cluster
from harness.index_scenarios import BIG, KEYS, OPEN, make_orders, short_pages
from harness.proxy import Proxy
from harness.transfer import run


@pytest.fixture(scope="module")
def site():
    with Cluster(3) as cluster:
        make_orders(cluster)
        yield cluster


def query(site, *words, **more):
    return run(site, "query", "--table", "orders", *words, **more)


@pytest.mark.parametrize(("words", "keys"), [
    (["by_status", "/status=open"], OPEN),
    (["by_status", "/n>=4", '/status="open"', "/n<10"], ["ann/0004", "ann/0006", "ann/0008"]),
    (["by_status", "/status=open", "/n>4", "/n<=10", "--reverse", "--eventual"], ["ann/0010", "ann/0008", "ann/0006"]),
    (["by_status", "/status^=op", "--limit", "2"], OPEN[:2]),
    (["by_id", f"/id={BIG + 1}"], [KEYS[1]]),
    (["by_id", "--where", json.dumps({"/id": BIG + 3})], [KEYS[3]]),
    (["by_id"], KEYS),
    (["per_customer", "--group", "ann/", "--reverse", "--limit", "1"], KEYS[-1:]),
    (["per_customer", "--group", b"\xff/"], [])])
def test_conditions(site, words, keys):
    done = query(site, *words)
    assert (done.stdout.split(), done.stderr) == (keys, "")


def test_the_output_is_that_of_a_listing(site):
    for flags in (["--values"], ["--count"], ["--count", "-o", "json"], ["--limit", "3", "-o", "json"]):
        assert query(site, "by_id", *flags).stdout == run(site, "ls", "--table", "orders", "--prefix", "ann/", *flags).stdout


def test_an_empty_result_explains_the_type_of_a_value(site):
    write(site.nodes[0], "orders", {f"bob/{text}": json.dumps({"status": text}).encode() for text in ("42", "true", "null", 'a="b">\\')})
    for text, kind in (("42", "a number"), ("true", "a boolean"), ("null", "null")):
        done = query(site, "by_status", f"/status={text}")
        assert done.stdout == "" and f"taken as {kind}" in done.stderr and f"""'/status="{text}"'""" in done.stderr
        assert query(site, "by_status", f'/status="{text}"').stdout == query(site, "by_status", f"/status^={text}").stdout == f"bob/{text}\n"
    assert query(site, "by_status", '/status=a="b">\\', "--count").stdout == "1\n"
    assert query(site, "by_status", "/status=lost").stderr == ""


def test_pages_are_no_larger_than_the_rest_of_the_limit(site):
    with Proxy(site) as proxy:
        proxy.rule = short_pages()
        assert query(site, "by_id", "--limit", "5", "--eventual", urls=[proxy.url]).stdout.split() == KEYS[:5]
        bodies = [json.loads(request.body) for request in proxy.requests]
        assert [(body["limit"], body["consistency"]) for body in bodies] == [(limit, "eventual") for limit in (5, 3, 3, 1)]


def test_it_fails_over(site):
    with Proxy(site) as proxy:
        proxy.rule = lambda _: None
        assert query(site, "by_id", "--limit", "1", urls=[proxy.url, site.nodes[0].url]).stdout.split() == KEYS[:1]
        assert proxy.requests and not any("idempotency-key" in request.headers for request in proxy.requests)


@pytest.mark.parametrize(("words", "code", "text"), [
    (["by_status", "/status"], 64, "has no operator"),
    (["by_status", b"/status=\xff"], 64, "UTF-8"),
    (["by_status", "/status=open", "--where", "{}"], 64, "either"),
    (["by_status", "--where", '{},"reverse":true'], 64, "takes JSON"),
    (["by_status", "status=open"], 1, "/status"),
    (["by_status", "/status=open", "/status=done"], 1, "RF-BAD-INDEX-QUERY"),
    (["by_id", "/id>1", "/id>2"], 1, "RF-BAD-INDEX-QUERY"),
    (["by_id", "/id>1", "/id=2"], 1, "RF-BAD-INDEX-QUERY"),
    (["by_state"], 2, "by_status")])
def test_errors(site, words, code, text):
    done = query(site, *words, code=code)
    assert done.stdout == "" and text in done.stderr
