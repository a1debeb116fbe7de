"""No client waits for a node that hangs. The time-outs are longer than a test may take, so a call that ends has gone elsewhere."""
import itertools
import threading
import time

import pytest
from harness.cluster import Cluster, until
from harness.drivers import CLIENTS, Driver
from harness.proxy import Doors, Request, problem, refusing_keys
from harness.regions import replication
from harness.tables import make_table

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


@pytest.fixture
def doors(four):
    with Doors(four) as made:
        yield made


@pytest.fixture
def key(four):
    made = f"k{next(NUMBERS)}/"
    assert four.nodes[0].put(made, "5", w=3).ok
    return made


@pytest.fixture
def store(four, doors, name, key):
    with Driver(name, four, urls=doors.urls, timeout=600) as driver:
        assert driver("get", key=key) == "5"
        yield driver


@pytest.mark.parametrize(("call", "result", "stored"), [
    ({"call": "get"}, "5", b"5"), ({"call": "put", "value": "1"}, "1", b"1"), ({"call": "incr", "by": 1}, 6, b"6"),
    ({"call": "delete", "if_exists": True}, None, None), ({"call": "batch", "value": "1"}, ["", "RF-ITEM-NOT-FOUND"], b"1")],
    ids=["get", "put", "incr", "delete if", "batch"])
def test_a_late_call_goes_to_a_second_node(four, doors, store, key, call, result, stored):
    """The first try arrives afterwards, and changes nothing."""
    doors.hang_at(lambda _: True)
    assert store(**call, key=key) == result
    doors.held[0].forward()
    assert four.nodes[0].value(key, consistency="strong") == stored


def test_a_listing_leaves_a_node_that_hangs(doors, store, key):
    doors.hang_at(lambda _: True)
    assert store("items", prefix=key) == [key]


def test_a_silent_node_gets_only_probes(doors, store, key):
    doors.hang_at(lambda _: True)
    store("get", key=key)
    hung, began, n_probes = doors.hung, time.monotonic(), len(doors.hung.probes)
    until(lambda: store("put", key=key, value="1", w=1) and len(hung.probes) >= n_probes + 2, "it is probed")
    assert time.monotonic() - began > 0.9 and not any(request.method == "POST" for request in hung.requests)


def test_a_write_without_a_key_is_not_hedged(doors, store, key):
    """After its deadline, the next one goes elsewhere."""
    doors.hang_at(lambda _: True)
    line = store.ask("put", key=key, value="1", w=1, deadline=3)
    assert (line["error"], line["outcome"]) == ("deadline", "unknown") and len(doors.seen("POST")) == 1
    assert store("put", key=key, value="2", w=1) == "2"


def test_a_refused_hedge_says_nothing_about_the_first_try(doors, store, key):
    doors.hang_at(lambda _: True, refusing_keys(Request.forward))
    assert store.ask("incr", key=key, by=1, deadline=3)["outcome"] == "unknown"
    assert all("idempotency-key" in request.headers for request in doors.seen("PATCH"))


def test_slow_nodes_get_no_storm(doors, store, key):
    doors.follow(lambda request: time.sleep(0.2) or request.forward())
    before = len(doors.seen("GET"))
    assert [store("get", key=key) for _ in range(30)] == ["5"] * 30
    assert len(doors.seen("GET")) - before <= 30 + 15


@pytest.mark.parametrize("fault", ["hangs", "is cut off"])
def test_a_waiter_for_a_lock_leaves_its_node(four, doors, store, key, fault):
    assert four.nodes[0].put(key, "holder", ttl=600).ok
    doors.hang_at(lambda request: "after" in request.query)
    store.begin("lock", key=key, ttl=60)
    until(lambda: doors.hung, "it waits")
    if fault == "is cut off":
        doors.hung.probe_rule = lambda _: problem(503, "RF-QUORUM-UNAVAILABLE", retryable=True)
    assert four.nodes[0].delete(key).ok
    assert "fence" in store.take()


@pytest.mark.parametrize("fault", ["hangs", "is cut off"])
def test_a_feed_leaves_its_node(four, doors, store, key, fault):
    doors.hang_at(lambda request: "wait" in request.query)
    store.begin("changes", prefix=key)
    until(lambda: doors.hung, "it waits")
    if fault == "is cut off":
        doors.hung.probe_rule = lambda _: problem(503, "RF-QUORUM-UNAVAILABLE", retryable=True)
    assert four.nodes[0].delete(key).ok
    until(lambda: {"key": key, "deleted": True} in store.lines, "the change comes")


def test_every_call_has_a_deadline(doors, store, key):
    doors.follow(doors.hold)
    calls = {"get": {"key": key}, "put": {"key": key, "value": "1"}, "delete": {"key": key}, "incr": {"key": key, "by": 1}, "touch": {"key": key, "ttl": 9},
             "append": {"key": key, "value": "1"}, "batch": {"key": key, "value": "1"}, "items": {}, "page": {}, "delete_prefix": {"prefix": key},
             "create_table": {"name": "t", "settings": {}}, "drop_table": {"name": "t"}, "get_json": {"key": key}, "put_json": {"key": key, "value": 1}}
    assert {call: store.ask(call, **given, deadline=0.1).get("error") for call, given in calls.items()} == dict.fromkeys(calls, "deadline")


def test_all_nodes_from_the_environment(four, doors, name, key):
    """A list without RINGFORT_URL may be that of another cluster."""
    first, *others = doors.proxies
    first.rule = lambda _: None
    for urls, line in ((doors.urls[1:], "error"), (doors.urls, "result")):
        assert not any(other.requests for other in others)
        with Driver(name, four, {"RINGFORT_URL": first.url, "RINGFORT_URLS": ",".join(urls)}, urls=None, tries=2) as store:
            assert line in store.ask("get", key=key)


@pytest.fixture(scope="module")
def two_regions():
    with Cluster(2, regions=2) as cluster:
        make_table(cluster, "visits", replication("local", eu=2, us=2))
        yield cluster


def test_a_local_table_keeps_its_client_in_one_region(two_regions, name):
    """An idempotency key holds in one region. The ring does not know the addresses of the proxies."""
    with Doors(two_regions) as doors, Driver(name, two_regions, urls=doors.urls, table="visits", timeout=600) as store:
        store("get", key=name)
        doors.hang_at(lambda request: request.method == "POST")
        assert store("put", key=name, value="1") == "1"
        doors.follow(lambda request: None if request.method == "POST" else request.forward())
        assert store.ask("put", key=name, value="2")["outcome"] == "unknown"
        assert {doors.proxies.index(request.proxy) for request in doors.seen("POST")} in ({0, 1}, {2, 3})


def test_a_call_leaves_a_hung_node_once_it_learns_of_another(two_regions, name):
    """The client learns the region of the other URLs only after it has spent both attempts on the first one."""
    both_sent, reached = threading.Event(), []

    def rule(request):
        reached.append(request.proxy)
        if request.proxy is not reached[0]:
            return request.forward() if both_sent.wait(600) and not doors.over.is_set() else None
        if len(doors.seen("POST")) >= 2:
            both_sent.set()
        return doors.hold(request) if doors.seen("POST") else request.forward()
    with Doors(two_regions) as doors, Driver(name, two_regions, urls=doors.urls, table="visits", timeout=600, tries=2) as store:
        doors.callback(both_sent.set)
        doors.follow(rule)
        store("get", key=name)
        assert store("put", key=name, value="3") == "3"
        assert [doors.proxies.index(request.proxy) for request in doors.seen("POST")] in ([0, 0, 1], [0, 1, 1], [2, 2, 3], [2, 3, 3])


def test_a_call_leaves_a_frozen_node_once_it_learns_of_another(two_regions, name):
    """The same, but the node completes no more TLS handshakes, so the second attempt is never sent."""
    stalled, has_hedged, reached = [], threading.Event(), []

    def stall():
        stalled.append(None)
        if len(stalled) >= 3:  # one may be a probe
            has_hedged.set()
        doors.over.wait()

    def rule(request):
        reached.append(request.proxy)
        if request.proxy is not reached[0]:
            return request.forward() if has_hedged.wait(600) and not doors.over.is_set() else None
        if not doors.seen("POST"):
            return request.forward()
        request.proxy.before_handshake = stall
        return doors.hold(request)
    with Doors(two_regions) as doors, Driver(name, two_regions, urls=doors.urls, table="visits", timeout=600, tries=2) as store:
        doors.callback(has_hedged.set)
        doors.follow(rule)
        store("get", key=name)
        assert store("put", key=name, value="4") == "4"
        assert {doors.proxies.index(request.proxy) for request in doors.seen("POST")} in ({0, 1}, {2, 3})
