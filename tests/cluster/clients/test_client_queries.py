"""Index queries in all clients. A query is a POST, but clients retry, hedge and trace it as a read."""
import asyncio
import json
import re

import pytest
import ringfort
from harness import clients
from harness.cluster import ROOT, Cluster
from harness.drivers import CLIENTS, Driver
from harness.index_scenarios import BIG, KEYS, OPEN, make_orders, order, short_pages
from harness.proxy import Answer, Doors, Proxy, Request, problem

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow]
each_client = pytest.mark.parametrize("name", CLIENTS)


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        make_orders(cluster)
        yield cluster


@pytest.fixture
def proxy(four):
    with Proxy(four) as made:
        yield made


@pytest.fixture
def store(four, proxy, name):
    with Driver(name, four, table="orders", urls=[proxy.url], hedging=False, timeout=60, tries=4, trace=True) as driver:
        yield driver


def bodies(proxy):
    return [json.loads(request.body) for request in proxy.requests if request.route == "query"]


@each_client
def test_conditions_options_and_cursors(four, name):
    with Driver(name, four, table="orders", route=True) as store:
        assert store("query", index="by_id") == KEYS
        assert store("query", index="by_id", limit=1050) == KEYS[:1050]
        assert store("query", index="by_status", where={"/status": "open", "/n": {"lt": 5}}, reverse=True, values=True) == [order(4), order(2), order(0)]
        assert store("query", index="by_id", where={"/id": BIG + 1}) == [KEYS[1]], "a large integer keeps its digits"
        assert store("query", index="per_customer", group="ann/", limit=2) == KEYS[:2]
        first = store("query_page", index="by_status", where={"/status": "open"}, limit=2)
        assert first["keys"] == OPEN[:2]
        assert store("query_page", index="by_status", where={"/status": "open"}, cursor=first["cursor"])["keys"] == OPEN[2:102]
        assert store("together", each="query_page", n=2, index="by_status", where={"/status": "lost"}) == [{"keys": [], "cursor": ""}] * 2


@each_client
def test_short_and_empty_pages(proxy, store):
    """The query goes on while there is a cursor, and never asks for more than the rest of its limit."""
    proxy.rule = short_pages()
    assert store("query", index="by_id", limit=5, consistency="eventual") == KEYS[:5]
    assert [(body["limit"], body["consistency"]) for body in bodies(proxy)] == [(limit, "eventual") for limit in (5, 3, 3, 1)]


@each_client
def test_a_rejected_query_shows_the_detail(proxy, store):
    line = store.ask("query", index="by_status", where={"status": "open"})
    assert (line["error"], line["outcome"]) == ("RF-BAD-INDEX-QUERY", "") and "/status" in line["text"] and len(bodies(proxy)) == 1
    line = store.ask("query_page", index="by_state")
    assert line["error"] == "RF-INDEX-NOT-FOUND" and "by_status" in line["text"]


@each_client
def test_it_is_retried_and_traced_as_a_read(proxy, store):
    faults = [lambda _: None, lambda _: Answer(502, b"<html>Bad Gateway</html>"), lambda _: problem(503, "RF-INDEX-BUILDING", retryable=True), Request.forward]
    proxy.rule = lambda request: faults.pop(0)(request)
    assert store("query", index="by_status", where={"/status": "open"}, limit=1) == OPEN[:1] and not faults
    assert not any({"idempotency-key", "ringfort-stamp"} & set(request.headers) for request in proxy.requests)
    spans = store("spans")
    assert sorted(span["name"] for span in spans) == ["attempt"] * 4 + ["query orders"] and "open" not in json.dumps(spans)
    proxy.rule = lambda _: None
    line = store.ask("query", index="by_id")
    assert (line["error"], line["outcome"]) == ("", ""), "a read has no unknown outcome"


@each_client
def test_a_query_leaves_a_frozen_node(four, name):
    """The node that gets the query is frozen before it can respond. The timeout is longer than the test may take."""
    def freeze(request):
        request.proxy.nodes[0].freeze()
        return True
    with Doors(four) as doors, Driver(name, four, table="orders", urls=doors.urls, timeout=600) as store:
        assert store("query", index="by_id", limit=1) == KEYS[:1]
        doors.hang_at(freeze)
        try:
            assert store("query", index="by_id", limit=3) == KEYS[:3] and doors.hung
        finally:
            for node in four.nodes:
                node.thaw()


def test_the_asynchronous_python_client(four):
    async def main():
        async with ringfort.AsyncClient(**clients.options(four, table="orders")) as store:
            assert [item.key async for item in store.query("by_id", limit=1050)] == KEYS[:1050]
            _, cursor = await store.query_page("per_customer", group=b"ann/", reverse=True, limit=1)
            page = await store.query_page("per_customer", group=b"ann/", reverse=True, limit=1, cursor=cursor, values=True)
            assert [item.json()["n"] for item in page.items] == [len(KEYS) - 2]
    asyncio.run(main())


def test_javascript_rejects_conditions_that_json_would_change(four):
    code = """for (const where of [{ "/id": undefined }, { "/id": { gt: undefined } }, new Map([["/id", 1]]), { "/id": NaN }, { "/id": 2 ** 62 }]) {
      show(await store.queryPage("by_id", where, { table: "orders" }).catch((error) => error.name));
    }"""
    assert clients.run(four, code) == ["TypeError"] * 5


def test_the_examples_of_the_readmes(four, capsys):
    def example(language):
        return re.search(rf"## Index queries\n.*?```{language}\n(.*?)```", (ROOT / "clients" / language / "README.md").read_text(), re.S)[1]
    with ringfort.Client(**clients.options(four)) as store:
        exec(example("python"), {"store": store})
    assert capsys.readouterr().out.split() == clients.run(four, example("js").replace("console.log", "show")) == OPEN[:20]
