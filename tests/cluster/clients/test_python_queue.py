"""The queue behind `max_connections`, for threads, asyncio and trio."""
import asyncio
import concurrent.futures
import os
import threading

import anyio
import pytest
import ringfort
from harness.clients import options
from harness.cluster import until
from harness.proxy import Doors, Proxy

each_backend = pytest.mark.parametrize("backend", ["asyncio", "trio"])


@pytest.fixture
def proxy(shared):
    """Requests for the key "held" wait until `go_on` is set."""
    with Proxy(shared) as made:
        made.go_on = threading.Event()
        made.rule = lambda request: (request.query.get("key") != "held" or made.go_on.wait()) and request.forward()
        yield made
        made.go_on.set()


@pytest.fixture
def settings(shared, proxy):
    return options(shared, urls=proxy.url, max_connections=1, hedging=False, timeout=600)


@pytest.fixture
def full(proxy, settings):
    """A client whose `fill` takes its only place."""
    with concurrent.futures.ThreadPoolExecutor() as threads, ringfort.Client(**settings) as store:
        store.fill = lambda: threads.submit(store.get, "held") and until(lambda: "held" in keys_of(proxy), "the place is taken")
        yield store


def keys_of(proxy):
    return [request.query.get("key") for request in proxy.requests]


@each_backend
def test_calls_wait_in_order(proxy, settings, backend):
    """A call that is cancelled, or reaches its deadline, leaves the queue without a request."""
    async def work():
        async with ringfort.AsyncClient(**settings) as store, anyio.create_task_group() as tasks:
            for key in ("held", "a", "b", "c"):
                tasks.start_soon(store.get, key)
                await anyio.wait_all_tasks_blocked()
            with anyio.move_on_after(0.01):
                await store.get("cancelled")
            with pytest.raises(ringfort.DeadlineExceeded, match="max_connections") as late:
                await store.put("late", "1", deadline=0.01)
            assert late.value.write_outcome == "not_applied"
            proxy.go_on.set()
            await store.get("d")
    anyio.run(work, backend=backend)
    assert keys_of(proxy) == ["held", "a", "b", "c", "d"]


def test_a_thread_waits_until_its_deadline(proxy, full):
    full.fill()
    with pytest.raises(ringfort.DeadlineExceeded) as late:
        full.put("late", "1", deadline=0.01)
    proxy.go_on.set()
    assert late.value.write_outcome == "not_applied" and full.get("none") is None and keys_of(proxy) == ["held", "none"]


def test_the_timestamp_is_chosen_after_the_wait(proxy, settings, monkeypatch):
    """An item's time to live counts from its timestamp."""
    chosen = []
    monkeypatch.setattr(ringfort._stamps.Stamps, "next", lambda *_: chosen.append(proxy.go_on.is_set()) or 0)

    async def work():
        async with ringfort.AsyncClient(**settings) as store:
            calls = asyncio.gather(store.get("held"), store.put("stamped", "1"))
            await anyio.wait_all_tasks_blocked()
            proxy.go_on.set()
            await calls
    asyncio.run(work())
    assert chosen == [True]


def test_a_lock_is_renewed_and_released_while_the_queue_is_full(shared, proxy, full, monkeypatch):
    with full.lock("busy", 600) as lock:
        full.fill()
        first = lock._version
        monkeypatch.setattr(lock, "_renewal_in_s", lambda: 0)
        until(lambda: lock._version != first, "it is renewed")
    assert shared.nodes[0].value("busy", consistency="strong") is None


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_the_child_of_a_fork_has_an_empty_queue(full):
    full.fill()
    if (child := os.fork()) == 0:
        try:
            os._exit(0 if full.get("none", deadline=60) is None else 1)
        finally:
            os._exit(2)
    assert os.waitpid(child, 0)[1] == 0


def test_closing_ends_the_calls_in_the_queue(settings):
    async def work():
        async with ringfort.AsyncClient(**settings) as store:
            calls = asyncio.gather(*(store.get("held") for _ in range(3)), return_exceptions=True)
            await anyio.wait_all_tasks_blocked()
        return await calls
    assert all("the client is closed" in str(error) for error in asyncio.run(work()))


def test_first_writes_do_not_all_read_the_ring(shared):
    """They give up waiting for the first read of the ring, which is slow. Their own reads respect the limit, and end once one has succeeded."""
    def is_ring(request):
        return request.route == "ring"

    async def work():
        async with ringfort.AsyncClient(**options(shared, urls=doors.urls, max_connections=2, hedging=False, timeout=600)) as store:
            await asyncio.gather(*(store.put(f"first/{i}", "1") for i in range(20)))
    three = threading.Barrier(3)
    with Doors(shared) as doors:
        doors.follow(lambda request: (not is_ring(request) or three.wait(60) >= 0) and request.forward())
        asyncio.run(work())
        assert sum(map(is_ring, doors.seen("GET"))) == 3
