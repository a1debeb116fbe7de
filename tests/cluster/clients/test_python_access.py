"""What is specific to Python in reaching a cluster: token functions, credentials from pipes, DNS lookups in threads, and the parents of spans."""
import asyncio
import os
import socket
import threading

import anyio
import pytest
import ringfort
from harness.clients import options
from harness.cluster import until
from harness.proxy import Proxy, problem
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_an_async_token_function(shared, backend):
    """It is called again after a 401."""
    tokens = ["rft_revoked", shared.token]

    async def token():
        await anyio.lowlevel.checkpoint()
        return tokens.pop(0)

    async def work():
        async with ringfort.AsyncClient(**options(shared, urls=shared.nodes[0].url, token=token)) as store:
            return await store.merge_patch(f"merged/{backend}", {"a": 1})
    assert anyio.run(work, backend=backend) == b'{"a":1}' and not tokens
    with pytest.raises(TypeError, match="AsyncClient"):
        ringfort.Client(token=token)


def test_a_token_function_that_fails(shared):
    with ringfort.Client(**options(shared, token=lambda: {}["token"])) as store, pytest.raises(ringfort.Error, match="token function") as failed:
        store.put("k", "v")
    assert failed.value.write_outcome == "not_applied" and isinstance(failed.value.__cause__, KeyError)
    with ringfort.Client(**options(shared, token=lambda: None)) as store, pytest.raises(TypeError, match="must return a str"):
        store.get("k")


def test_a_pipe_is_read_only_once(shared, tmp_path):
    """A second read would block for ever."""
    os.mkfifo(tmp_path / "token")
    threading.Thread(target=(tmp_path / "token").write_text, args=("rft_revoked",)).start()
    with ringfort.Client(**options(shared, token=None, token_file=tmp_path / "token")) as store, pytest.raises(ringfort.Error, match="RF-UNAUTHENTICATED"):
        store.get("k")


def test_the_error_of_a_block_wins_over_that_of_the_release(shared):
    with Proxy(shared) as proxy, ringfort.Client(**options(shared, urls=proxy.url)) as store:
        proxy.rule = lambda request: problem(403, "RF-FORBIDDEN", retryable=False) if request.method == "DELETE" else request.forward()
        with pytest.raises(KeyError), store.lock("own error"):
            raise KeyError

        async def work():
            async with ringfort.AsyncClient(**options(shared, urls=proxy.url)) as other, other.lock("no error"):
                pass
        with pytest.raises(ringfort.Error, match="RF-FORBIDDEN"):
            asyncio.run(work())


@pytest.fixture
def names(monkeypatch):
    """Replaces the system's resolver. It maps each name to a function that returns its addresses."""
    look_up, known = socket.getaddrinfo, {}

    def resolve(host, port, *words, **named):
        return [look_up(address, port, *words, **named)[0] for address in (known[host]() if host in known else [host])]
    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    return known


def test_a_slow_lookup_does_not_delay_other_urls(shared, names, monkeypatch):
    is_over = threading.Event()
    names["slow.test"] = lambda: is_over.wait() and []
    monkeypatch.setenv("RINGFORT_URL", "https://slow.test")
    monkeypatch.setenv("RINGFORT_URLS", f"https://slow.test,{shared.nodes[0].url}")
    try:
        with ringfort.Client(**options(shared, urls=None, timeout=600, tries=1, hedging=False)) as store:
            assert store.get("none", deadline=60) is None
    finally:
        is_over.set()


def test_a_name_that_does_not_exist(names):
    def fail():
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    names["none.test"] = fail
    with ringfort.Client("https://none.test", tries=2) as store, pytest.raises(ringfort.Error, match="not known") as failed:
        store.put("k", "v")
    assert failed.value.write_outcome == "not_applied"


def test_a_refused_address_uses_up_no_try(shared, names):
    """As when localhost also has the address ::1. The order of the addresses is random, so several clients try it."""
    names["localhost"] = lambda: ["127.0.0.2", "127.0.0.3", "127.0.0.1"]
    for _ in range(8):
        with ringfort.Client(**options(shared, urls=f"https://localhost:{shared.nodes[0].port}", tries=1, hedging=False)) as store:
            assert store.get("none") is None


def test_a_name_is_resolved_again_while_its_address_works(shared, names, monkeypatch):
    monkeypatch.setattr(ringfort._names, "REFRESH_S", 0)
    monkeypatch.setattr(ringfort._names, "RETRY_S", 0)
    with (Proxy(shared, address=("127.0.0.11", 0), name="db.test") as old,
          Proxy(shared, address=("127.0.0.12", old.server_port), name="db.test") as new, ringfort.Client(**options(shared, urls=old.url)) as store):
        names["db.test"] = lambda: ["127.0.0.11"]
        store.get("none")
        names["db.test"] = lambda: ["127.0.0.12"]
        until(lambda: store.get("none") or new.requests, "it uses the new address")


def test_the_current_span_is_the_parent(shared):
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    tracer = provider.get_tracer("test")

    async def work():
        async with ringfort.AsyncClient(**options(shared, tracer=tracer)) as store:
            with tracer.start_as_current_span("checkout"):
                await store.get("none")
            with pytest.raises(ringfort.DeadlineExceeded):
                await store.delete("none", deadline=0)
    asyncio.run(work())
    spans = {span.name: span for span in exporter.get_finished_spans()}
    assert spans["get default"].parent == spans["checkout"].context and spans["get default"].kind == SpanKind.CLIENT
    assert spans["delete default"].parent is None and spans["delete default"].attributes["error.type"] == "ringfort.DeadlineExceeded"
