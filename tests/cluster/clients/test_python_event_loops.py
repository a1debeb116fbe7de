"""`AsyncClient` closes the connection of an abandoned attempt, and its event loop has nothing to report."""
import asyncio
import gc
import time
import warnings

import pytest
import ringfort
import uvloop
from harness.clients import options, silent
from harness.proxy import Doors

each_loop = pytest.mark.parametrize("make_loop", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])


def reports_of(make_loop, work):
    """Runs the coroutine function, and returns what the loop would have logged, and the warnings about unclosed transports."""
    reports = []

    async def main():
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: reports.append(context))
        await work()
        await asyncio.sleep(0.05)  # transports are closed in later passes of the loop
    gc.collect()
    with warnings.catch_warnings(record=True, action="always", category=ResourceWarning) as warned:
        asyncio.run(main(), loop_factory=make_loop)
        gc.collect()
    return reports + [str(one.message) for one in warned]


@pytest.mark.slow
@each_loop
@pytest.mark.parametrize("stage", ["handshake", "response"])
def test_a_lost_hedge_is_silent(shared, monkeypatch, make_loop, stage):
    async def work():
        async with ringfort.AsyncClient(**options(shared, urls=None, timeout=600)) as store:
            assert await store.get("none") is None
    with silent() as url, Doors(shared) as doors:
        doors.proxies[0].rule = doors.hold
        first = url if stage == "handshake" else doors.urls[0]
        monkeypatch.setenv("RINGFORT_URL", first)
        monkeypatch.setenv("RINGFORT_URLS", f"{first},{shared.nodes[0].url}")
        assert reports_of(make_loop, work) == []


@each_loop
def test_an_attempt_may_be_abandoned_at_any_stage(shared, make_loop):
    """Each call is cancelled one pass of the loop later than the one before, until one succeeds. A hedge may lose at any of these points."""
    async def work():
        for n_passes in range(1000):
            async with ringfort.AsyncClient(**options(shared, urls=shared.nodes[0].url, hedging=False)) as store:
                call = asyncio.ensure_future(store.get("none"))
                for _ in range(n_passes):
                    await asyncio.sleep(0)
                    time.sleep(0.002)  # lets the node respond between two passes
                if not call.cancel():
                    return
                await asyncio.wait([call])
    assert reports_of(make_loop, work) == []
