"""What all clients offer beside single items: locks, pages, prefixes, tables, watches that end, traces and routes."""
import contextlib
import itertools
import json
import threading
import time

import pytest
from harness.cluster import Cluster, until
from harness.drivers import CLIENTS, Driver
from harness.proxy import Proxy, Request
from harness.tables import make_table
from harness.transfer import lines, run

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow]
each_client = pytest.mark.parametrize("name", CLIENTS)


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


@each_client
def test_tables_pages_and_prefixes(four, name):
    table, keys = f"orders_{name}", [f"ann/{i:04}" for i in range(1100)]
    with Driver(name, four, table=table) as store:
        assert store("create_table", name=table, settings={"key_groups": {"delimiter": "/"}}) is True
        assert store("create_table", name=table, settings={}) is False
        assert "default_tll" in store.ask("create_table", name="typo", settings={"default_tll": "1h"})["text"]
        run(four, "import", "--table", table, stdin=lines(dict.fromkeys([*keys, "anna/1"], "v")))
        first = store("page", prefix="ann/", limit=2, reverse=True)
        assert first["keys"] == keys[:-3:-1]
        assert store("page", prefix="ann/", limit=2, reverse=True, cursor=first["cursor"])["keys"] == keys[-3:-5:-1]
        assert store("page", prefix="anna/") == {"keys": ["anna/1"], "cursor": ""}
        assert store("items", prefix="ann/", limit=1050) == keys[:1050]
        assert store.ask("delete_prefix", prefix="")["error"] == "usage"
        assert store("delete_prefix", prefix="ann/") == len(keys) and store("items") == ["anna/1"]
        assert store("drop_table", name=table) is True and store("drop_table", name=table) is False


def test_a_prefix_on_the_command_line(four):
    run(four, "import", "--key-field", "id", stdin="id,name\n" + "".join(f"row/{i},x\n" for i in range(1100)))
    assert run(four, "ls", "--prefix", "row/", "--count").stdout == "1100\n"
    run(four, "del", "--prefix", "row/1", "--yes")
    assert run(four, "ls", "--prefix", "row/", "--count").stdout == "889\n"


@each_client
def test_updates_and_watches_that_end(four, name):
    key = f"{name}/ä +&"
    with Driver(name, four) as store:
        assert store("touch", key=key, ttl=60) is False
        assert store("watch", key=key, timeout=6) == [None]
        assert store("put", key=key, value='{"a/b":[1]}') and store("incr", key=key, by=2, path="/a~1b/0") == 3
        assert store("touch", key=key, ttl=60) is True and "expires_at" in four.nodes[0].get(key, consistency="strong").json()
        assert store("watch_items", prefix=key, timeout=6) == [1]


@each_client
def test_json_values_and_items_that_must_exist(four, name):
    key, value = f"json/{name}", {"name": "Zoë 😀", "tags": [1, 2.5, None, True]}
    with Driver(name, four) as store:
        assert store.ask("put", key=key, value="1", if_exists=True)["error"] == "RF-PRECONDITION-FAILED" and store("get_json", key=key) is None
        store("put_json", key=key, value=value)
        assert store("get_json", key=key) == value == json.loads(four.nodes[0].value(key, consistency="strong"))
        assert store("put", key=key, value="1", if_exists=True) == "1" and store("delete", key=key, if_exists=True) is None
        assert store.ask("delete", key=key, if_exists=True)["error"] == "RF-PRECONDITION-FAILED"


@each_client
def test_traceparent(four, name):
    trace = "4bf92f3577b34da6a3ce929d0e0e4736"
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], traceparent=f"00-{trace}-00f067aa0ba902b7-01") as store:
        assert store("get", key="none") is None
        assert trace.encode() in proxy.requests[0].forward().body


# ---- Locks

def test_a_lock_goes_round(four):
    """Renewal keeps it beyond its time to live. A release and a death both pass it on, with a higher fence."""
    with contextlib.ExitStack() as stack:
        drivers = [stack.enter_context(Driver(name, four)) for name in [*CLIENTS, *CLIENTS, CLIENTS[0]]]
        fence = int(drivers[0].ask("lock", key="round", ttl=8)["fence"])
        for turn, (holder, waiter) in enumerate(itertools.pairwise(drivers)):
            dies = turn >= len(CLIENTS)
            assert waiter.ask("lock", key="round", ttl=8, wait=0 if dies else 9)["error"] == "RF-LOCKED"
            waiter.begin("lock", key="round", ttl=8)
            if dies:
                holder.kill()
            else:
                assert holder.ask() == {"result": None}
            before, fence = fence, int(waiter.take()["fence"])
            assert fence > before


@each_client
@pytest.mark.parametrize("lost", ["answer", "request"])
@pytest.mark.parametrize("has_keys", [True, False])
def test_a_lock_settles_unknown_outcomes(four, name, lost, has_keys):
    """Every other write gets no answer: those that take the lock, renew it and release it."""
    key, writes = f"unknown/{name}/{lost}/{has_keys}", {"POST": itertools.count(), "DELETE": itertools.count()}

    def rule(request):
        if request.method == "GET" or next(writes[request.method]) % 2:
            return request.forward()
        return request.forward() and None if lost == "answer" else None
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], idempotency_keys=has_keys, hedging=False) as store:
        proxy.rule = rule
        assert "fence" in store.ask("lock", key=key, ttl=12, wait=0)
        until(lambda: sum(request.method == "POST" for request in proxy.requests) >= 4, "it is renewed")
        assert store.ask() == {"result": None} and four.nodes[0].value(key, consistency="strong") is None


@each_client
def test_a_release_outlasts_a_late_renewal(four, name):
    """Every other delete is lost, and the renewal arrives just before the first one that is not."""
    key, renewals, deletes = f"late/{name}", [], itertools.count()

    def rule(request):
        if request.method == "POST" and "if-match" in request.headers:
            return renewals.append(request)
        if request.method == "DELETE" and next(deletes) % 2 == 0:
            return None
        if request.method == "DELETE":
            renewals[0].forward()
        return request.forward()
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], tries=1) as store:
        proxy.rule = rule
        assert "fence" in store.ask("lock", key=key, ttl=12)
        until(lambda: renewals, "it is renewed")
        assert store.ask() == {"result": None} and next(deletes) == 4 and four.nodes[0].value(key, consistency="strong") is None


@each_client
def test_a_lock_outlasts_a_request_that_hangs(four, name):
    key, is_over = f"hangs/{name}", threading.Event()
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], timeout=60, hedging=False) as store:
        def renewals():
            return [request for request in proxy.requests if request.method == "POST" and "if-match" in request.headers]
        proxy.rule = lambda request: is_over.wait() and None if renewals() == [request] else request.forward()
        assert "fence" in store.ask("lock", key=key, ttl=12)
        until(lambda: len(renewals()) >= 2, "it is renewed again")
        is_over.set()
        assert store.ask() == {"result": None}


@each_client
@pytest.mark.parametrize("cause", ["outage", "thief"])
def test_a_lost_lock_is_reported_and_not_released(four, name, cause):
    key, node = f"lost/{name}/{cause}", four.nodes[0]
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], tries=1) as store:
        assert "fence" in store.ask("lock", key=key, ttl=6)
        if cause == "outage":
            proxy.rule = lambda _: None
            until(lambda: node.value(key, consistency="strong") is None, "the lock expires")
        until(lambda: node.request("PUT", f"/api/v1/tables/default/items/{key.replace('/', '%2F')}", data="other", headers={"If-None-Match": '"0"'}),
              "it is taken; a plain write could lose against a renewal")
        proxy.rule, end = Request.forward, time.monotonic() + (6 if cause == "thief" else 0)
        until(lambda: time.monotonic() >= end, "its time to live is over")
        assert store.ask()["error"] == "RF-LOCK-LOST" and node.value(key, consistency="strong") == b"other"


@each_client
def test_a_lock_lives_by_the_ttl_that_it_was_granted(four, name):
    table, node = f"short_{name}", four.nodes[0]
    make_table(four, table, "max_ttl: 6s")
    with Driver(name, four, table=table) as store:
        assert "fence" in store.ask("lock", key="k", ttl=600)
        first = node.get("k", table=table, consistency="strong").json()["version"]
        until(lambda: node.get("k", table=table, consistency="strong").json()["version"] != first, "it is renewed before it expires")
        assert store.ask() == {"result": None}


@each_client
def test_the_release_notices_a_loss(four, name):
    """As after a pause of the machine that none of its clocks shows."""
    with Driver(name, four) as store:
        assert "fence" in store.ask("lock", key=f"paused/{name}", ttl=600)
        assert four.nodes[0].delete(f"paused/{name}").ok
        assert store.ask().get("error") == "RF-LOCK-LOST"


# ---- Routes

def test_with_routes_all_calls_outlive_the_first_node():
    calls = [{"call": "batch", "key": "k", "value": "1"}, {"call": "items"}, {"call": "get", "key": "k" * 300}, {"call": "drop_table", "name": "none"},
             {"call": "delete_prefix", "prefix": "none"}]
    with Cluster(5) as cluster, contextlib.ExitStack() as stack:
        keys = ["k" * length for length in (*range(1, 20), 64, 65, 128, 129, 200, 240)]
        drivers = [(stack.enter_context(Driver(name, cluster, urls=[cluster.nodes[0].url], route=True)), first) for name in CLIENTS for first in calls[:3]]
        with Proxy(cluster) as proxy, Driver("go", cluster, urls=[proxy.url], route=True, hedging=False) as store:
            for key in keys:
                assert store("put", key=key, value="v", w=3) == "v"
            before = sum(node.metric("ringfort_replica_operations_total") for node in cluster.nodes)
            assert [store("get_eventual", key=key) for key in keys] == ["v"] * len(keys)
            assert sum(node.metric("ringfort_replica_operations_total") for node in cluster.nodes) == before, "each read has met a replica"
        for driver, first in drivers:
            driver(**first)
        cluster.nodes[0].kill()
        for driver, _ in drivers:
            for call in calls:
                driver(**call)
            driver.begin("changes", once=True, prefix="none")
            assert driver.take() == {"listing": "begin"}
