"""What only the Python client can get wrong when nodes hang: its three ways to wait, forks, cancellations and clocks."""
import asyncio
import concurrent.futures
import socket
import subprocess
import sys
import threading
import time

import pytest
import ringfort
import trio
from harness.clients import options, silent
from harness.cluster import ROOT, Cluster, until
from harness.proxy import Doors, Proxy, Request, problem
from harness.regions import replication
from harness.tables import make_table

pytestmark = pytest.mark.slow
each_kind = pytest.mark.parametrize("kind", ["threads", "asyncio", "trio"])


def at_once(kind, settings, count, call):
    """The results of so many calls at the same time, through one client."""
    results = []

    async def one(store):
        results.append(await call(store))

    async def work():
        async with ringfort.AsyncClient(**settings) as store:
            if kind == "asyncio":
                await asyncio.gather(*(one(store) for _ in range(count)))
                return
            async with trio.open_nursery() as tasks:
                for _ in range(count):
                    tasks.start_soon(one, store)

    if kind == "threads":
        with ringfort.Client(**settings) as store, concurrent.futures.ThreadPoolExecutor(count) as pool:
            return list(pool.map(call, [store] * count))
    asyncio.run(work()) if kind == "asyncio" else trio.run(work)
    return results


def in_order(monkeypatch, cluster, urls, **more):
    """The options of a client that prefers the first URL."""
    monkeypatch.setenv("RINGFORT_URL", urls[0])
    monkeypatch.setenv("RINGFORT_URLS", ",".join(urls))
    return options(cluster, urls=None, timeout=600, **more)


@each_kind
def test_more_calls_than_tokens_leave_a_node(shared, kind):
    with Doors(shared) as doors:
        doors.hang_at(lambda _: True)
        assert at_once(kind, options(shared, urls=doors.urls, timeout=600), 40, lambda store: store.get("none", deadline=60)) == [None] * 40


@each_kind
def test_a_write_without_a_key_leaves_a_node_that_has_not_got_it(shared, monkeypatch, kind):
    monkeypatch.setattr(ringfort._pool, "CONNECT_S", 600)
    with silent() as url:
        settings = in_order(monkeypatch, shared, [url, shared.nodes[0].url], idempotency_keys=False)
        assert sorted(at_once(kind, settings, 5, lambda store: store.incr(f"once/{kind}", deadline=60))) == [1, 2, 3, 4, 5]


def test_the_first_writes_wait_for_their_region(monkeypatch):
    """The first node performs requests, and never answers. A write that it gets before the ring is known counts again in the other region."""
    with Cluster(2, regions=2) as world, Doors(world) as doors:
        make_table(world, "visits", replication("local", eu=2, us=2))
        doors.proxies[0].rule = doors.proxies[0].probe_rule = lambda request: request.forward() and doors.hold(request)
        settings = in_order(monkeypatch, world, doors.urls[::2], table="visits")
        for kind in ("threads", "asyncio", "trio"):
            at_once(kind, settings, 4, lambda store: store.put("k", "1", deadline=60))
        with ringfort.Client(**settings) as store:
            with pytest.raises(ringfort.DeadlineExceeded):
                store.get("k", deadline=0)
            store.put("k", "1", deadline=60)
        assert {request.proxy.url for request in doors.seen("POST")} == {doors.urls[2]}


def test_a_node_is_used_again_after_a_probe(shared, monkeypatch):
    with Doors(shared) as doors, ringfort.Client(**in_order(monkeypatch, shared, doors.urls)) as store:
        doors.proxies[0].rule = lambda _: None
        store.get("none")
        doors.follow(Request.forward)
        until(lambda: store.put("again", "1", w=1) and doors.proxies[0].requests[-1].method == "POST", "it gets writes")
        assert doors.proxies[0].probes


def test_without_hedging_a_call_waits(shared):
    with Doors(shared) as doors, ringfort.Client(**options(shared, urls=doors.urls, hedging=False)) as store:
        doors.hang_at(lambda _: True)
        with pytest.raises(ringfort.DeadlineExceeded):
            store.get("none", deadline=2)


def test_a_healthy_call_takes_no_thread(shared, monkeypatch):
    monkeypatch.setattr(ringfort._nodes, "FIRST_DELAY_S", 600)
    monkeypatch.setattr(ringfort._nodes, "DELAY_MIN_S", 600)
    monkeypatch.setattr(ringfort._sockets, "IDLE_S", 600)
    with ringfort.Client(**options(shared)) as store, monkeypatch.context() as patch:
        store.get("healthy")  # the first connection starts the thread that closes idle ones
        patch.setattr(threading, "Thread", None)
        assert store.put("healthy", "1").version == store.get("healthy", "strong").version


def test_an_overloaded_cluster_gets_few_retries(shared, monkeypatch):
    monkeypatch.setattr(ringfort._call.random, "uniform", lambda *_: 0)
    with Proxy(shared) as proxy, ringfort.Client(**options(shared, urls=proxy.url, hedging=False)) as store:
        proxy.rule = lambda _: problem(503, "RF-OVERLOADED", retryable=True)
        for _ in range(200):
            with pytest.raises(ringfort.Error, match="RF-OVERLOADED"):
                store.get("none")
        assert len(proxy.requests) <= 200 + 100 + 20


def test_deadlines_of_what_waits(shared, monkeypatch):
    """Also while a name is being looked up."""
    over, look_up = threading.Event(), socket.getaddrinfo
    with ringfort.Client(**options(shared)) as store, store.lock("taken"):
        for call in (lambda: list(store.watch("none", deadline=0.3)), lambda: list(store.watch_items("none", deadline=0.3)),
                     lambda: list(store.changes(deadline=0.3)), store.lock("taken", deadline=0.3).__enter__):
            with pytest.raises(ringfort.DeadlineExceeded):
                call()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *words, **named: look_up(*words, **named) if "flags" in named else over.wait(60) and [])
    with pytest.raises(ringfort.DeadlineExceeded) as failed:
        ringfort.Client("https://slow.test", timeout=600).put("k", "v", deadline=0.1)
    over.set()
    assert failed.value.write_outcome == "not_applied"


def test_a_refused_condition_does_not_turn_keys_off(shared):
    make_table(shared, "counts", "conflict: {plugin: conflict-crdt, options: {type: counter}}")
    with Proxy(shared) as proxy, ringfort.Client(**options(shared, urls=proxy.url, hedging=False)) as store:
        with pytest.raises(ringfort.Error, match="no condition"):
            store.put("n", "1", if_version="", table="counts")
        proxy.requests.clear()
        assert store.incr("keyed") == 1 and "idempotency-key" in proxy.requests[0].headers


# ---- Locks

FORK = """
import os, ringfort
store = ringfort.Client(**{})
try:
    with store.lock("forked") as lock:
        if os.fork():
            os.wait()
        print(lock.held, bool(store.get("forked", "strong")), flush=True)
except ringfort.LockLost:
    print("lost")
"""


def test_a_lock_stays_with_the_parent_of_a_fork(shared):
    printed = subprocess.check_output([sys.executable, "-c", FORK.format(options(shared))], cwd=ROOT / "clients/python", text=True, timeout=120)
    assert printed.splitlines() == ["False True", "lost", "True True"]


def test_a_cancellation_by_anyio_releases_the_lock(shared):
    """The release needs a new connection, and so has to wait before it can send anything."""
    import anyio

    def closing(request):
        answer = request.forward()
        answer.headers["Connection"] = "close"
        return answer

    async def work():
        async with ringfort.AsyncClient(**options(shared, urls=proxy.url)) as store:
            with anyio.CancelScope() as scope:
                async with store.lock("cancelled", 600):
                    scope.cancel()
                    await anyio.sleep(600)

    with Proxy(shared) as proxy:
        proxy.rule = closing
        asyncio.run(work())
    assert shared.nodes[0].value("cancelled", consistency="strong") is None


# ---- A machine that sleeps

@pytest.fixture
def sleep(monkeypatch):
    """Lets so many seconds pass on the wall clock alone."""
    def skip(seconds):
        wall = time.time
        monkeypatch.setattr(time, "time", lambda: wall() + seconds)
    return skip


def test_a_lock_is_lost_in_sleep(shared, sleep):
    with ringfort.Client(**options(shared)) as store, pytest.raises(ringfort.LockLost), store.lock("asleep", 60) as lock:
        sleep(60)
        assert not lock.held
        sleep(-60)
        assert not lock.held


def test_no_stamp_after_sleep(shared, sleep):
    """A ttl would count from before it."""
    with Proxy(shared) as proxy, ringfort.Client(**options(shared, urls=proxy.url, hedging=False)) as store:
        until(lambda: store.put("stamped", "1") and "ringfort-stamp" in proxy.requests[-1].headers, "it has a time")
        sleep(12)
        proxy.requests.clear()
        store.put("stamped", "2", ttl=10)
        assert "ringfort-stamp" not in proxy.requests[0].headers


def test_no_retry_when_the_key_may_be_forgotten(shared, sleep):
    with Proxy(shared) as proxy, ringfort.Client(**options(shared, urls=proxy.url, hedging=False)) as store:
        proxy.rule = lambda _: sleep(900)
        with pytest.raises(ringfort.Error) as failed:
            store.put("forgotten", "1")
        assert failed.value.write_outcome == "unknown" and len(proxy.requests) == 1
