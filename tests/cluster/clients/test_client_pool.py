"""The connection pool: its limit, its queue, and idle connections."""
import os
import threading
import time

import pytest
from harness.cluster import Node, each, until
from harness.drivers import CLIENTS, Driver
from harness.proxy import Doors, Proxy

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]


def test_a_burst_needs_few_descriptors(shared, name):
    """The nodes are frozen while the calls start, so that all of them are pending at once."""
    def n_descriptors():
        return len(os.listdir(f"/proc/{store.process.pid}/fd"))
    with Driver(name, shared, wrapper=["prlimit", "--nofile=1024"], timeout=600, tries=20) as store:
        store("get", key="none")
        each(Node.freeze, shared.nodes)
        try:
            store.begin("together", each="get", n=1500, key="none")
            until(lambda: n_descriptors() >= 64, "the calls start")
            time.sleep(1)  # time in which a client without a limit would open further connections
            assert n_descriptors() < 200
        finally:
            each(Node.thaw, shared.nodes)
        assert store.take() == {"result": [None] * 1500}


def test_the_limit_holds_over_all_nodes(shared, name):
    """The proxies respond only to three requests at a time, so the client must also use its whole limit."""
    three = threading.Barrier(3)

    def in_threes(request):
        if request.route == "item":
            three.wait(60)
        return request.forward()
    with Doors(shared) as doors, Driver(name, shared, urls=doors.urls, max_connections=3, hedging=False, timeout=600) as store:
        store("get", key="none")
        doors.follow(in_threes)
        assert store("together", each="get", n=30, key="none") == [None] * 30
        assert len({(request.proxy.url, request.connection) for request in doors.seen("GET") if request.route == "item"}) == 3


def test_connections_are_reused(shared, name):
    """Sequential calls share one connection. The proxy then responds only to four requests at a time, which need three more."""
    four = threading.Barrier(4)

    def in_fours(request):
        four.wait(60)
        return request.forward()
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], hedging=False, timeout=600) as store:
        for number in range(5):
            assert store("put", key=f"reused/{name}", value=str(number)) == store("get", key=f"reused/{name}")
            assert store("incr", key=f"reused/{name}", by=1) == number + 1 and store("get", key="none") is None
        assert proxy.n_opened == 1
        proxy.rule = in_fours
        for _ in range(5):
            assert store("together", each="get", n=4, key="none") == [None] * 4
        assert proxy.n_opened == 4


def test_watches_take_no_place_in_the_pool(shared, name):
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], max_connections=2, timeout=600) as store:
        store("start_watches", n=6, prefix=f"watched/{name}/")
        until(lambda: len({request.query["key"] for request in proxy.requests if "after" in request.query}) == 6, "all watches wait")
        assert store("together", each="get", n=4, key="none", deadline=20) == [None] * 4


def test_idle_connections_close_without_another_call(shared, name):
    """They do not keep the process alive either."""
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url]) as store:
        store("together", each="get", n=4, key="none")
        assert proxy.n_opened
        until(lambda: not proxy.open, "the client has closed its connections")
        assert store("get", key="none") is None
        store.process.stdin.close()
        assert store.process.wait(60) == 0
