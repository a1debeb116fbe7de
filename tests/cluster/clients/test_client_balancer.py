"""One URL with several nodes behind it. The timeouts are longer than a test may take, so a call that ends has used another connection."""
import itertools
import time

import pytest
from harness.balancer import tcp_balancer
from harness.drivers import CLIENTS, Driver
from harness.proxy import Doors, Proxy, Request, problem

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]


def no_quorum(_):
    """The response of a node that is cut off from its peers. It keeps the connection open, as a node of 0.4.0 does."""
    return problem(503, "RF-QUORUM-UNAVAILABLE", retryable=True, write_outcome="not_applied")


@pytest.mark.needs("haproxy")
def test_calls_leave_a_frozen_node(shared, tmp_path, name):
    """Each node is frozen in turn, so one of them has the client's connections. Every increment counts once."""
    with tcp_balancer(tmp_path, [node.port for node in shared.nodes]) as url, Driver(name, shared, urls=[url], timeout=600) as store:
        for turn, node in enumerate(shared.nodes):
            key = f"frozen/{name}/{turn}"
            assert store("together", each="get", n=6, key=key) == [None] * 6
            node.freeze()
            try:
                assert store("put", key=key, value="0") == "0"
                assert sorted(store("together", each="incr", n=6, key=key, by=1), key=str) == [1, 2, 3, 4, 5, 6]
                assert store("get", key=key) == "6"
            finally:
                node.thaw()


@pytest.mark.needs("haproxy")
def test_calls_leave_a_killed_node(cluster, tmp_path, name):
    with tcp_balancer(tmp_path, [node.port for node in cluster.nodes]) as url, Driver(name, cluster, urls=[url], timeout=600) as store:
        assert store("together", each="get", n=6, key="n") == [None] * 6
        cluster.nodes[0].kill()
        assert sorted(store("together", each="incr", n=6, key="n", by=1), key=str) == [1, 2, 3, 4, 5, 6]


@pytest.mark.needs("haproxy")
def test_calls_leave_a_node_that_is_cut_off(shared, tmp_path, name):
    with (Doors(shared) as doors, tcp_balancer(tmp_path, [proxy.server_port for proxy in doors.proxies]) as url,
          Driver(name, shared, urls=[url], timeout=600, hedging=False) as store):
        store("put", key=f"cut/{name}", value="0")
        doors.seen("POST")[-1].proxy.rule = no_quorum
        assert [store("incr", key=f"cut/{name}", by=1) for _ in range(5)] == [1, 2, 3, 4, 5]


def test_a_retry_uses_a_new_connection(shared, name):
    """All idle connections lead to the bad node, so later calls do not use them either."""
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], timeout=600, tries=2, hedging=False) as store:
        store("together", each="get", n=4, key="none")
        n_old = proxy.n_opened
        proxy.requests.clear()
        proxy.rule = lambda request: no_quorum(request) if request.connection <= n_old else request.forward()
        assert store("get", key="none") is None and store("together", each="get", n=4, key="none") == [None] * 4
        assert sum(request.connection <= n_old for request in proxy.requests) == 1


@pytest.mark.parametrize("n_hung", [1, 2])
def test_a_hedge_goes_to_the_same_address(shared, name, n_hung):
    """The hedge may reach the hung node too. The hung attempts arrive afterwards, and change nothing."""
    key, numbers = f"hedge/{name}/{n_hung}", itertools.count()
    with Doors(shared) as doors, Driver(name, shared, urls=doors.urls[:1], timeout=600) as store:
        store("put", key=key, value="5")
        doors.follow(lambda request: doors.hold(request) if request.method == "PATCH" and next(numbers) < n_hung else request.forward())
        assert store("incr", key=key, by=1) == 6
        for request in doors.held:
            request.forward()
        assert store("get", key=key) == "6"


def test_a_write_without_a_key_is_not_hedged_to_the_same_address(shared, name):
    with Doors(shared) as doors, Driver(name, shared, urls=doors.urls[:1], timeout=600) as store:
        store("get", key="none")
        doors.follow(lambda request: doors.hold(request) if request.method == "POST" else Request.forward(request))
        line = store.ask("put", key=f"once/{name}", value="1", w=1, deadline=2)
        assert (line["error"], line["outcome"]) == ("deadline", "unknown") and len(doors.seen("POST")) == 1


def test_a_slow_node_gets_no_storm_of_connections(shared, name):
    """Every response is later than the first hedging threshold, and every call still succeeds."""
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], timeout=600) as store:
        proxy.rule = lambda request: time.sleep(0.25) or request.forward()
        assert [store("get", key="none") for _ in range(12)] == [None] * 12
        assert proxy.n_opened <= 15
