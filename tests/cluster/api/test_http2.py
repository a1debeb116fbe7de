"""HTTP/2: real clients get the same answers as with HTTP/1.1, many at a time, and no client can make a node
work or hold memory for nothing."""
import asyncio
import functools
import os
import ssl
import subprocess
import time

import h2.events
import httpx
import pytest
from harness.cluster import until
from harness.edge import one_node, options, reconfigure
from harness.http2 import Http2
from hyperframe.frame import ContinuationFrame, HeadersFrame, PingFrame

pytestmark = pytest.mark.bad_input
MB = 1_000_000


@pytest.fixture(scope="module")
def node():
    """No time limit ends a request or a connection here, unless a test sets one."""
    one = one_node({"limits.header_timeout": "10m"})
    yield one.nodes[0]
    one.close()


@pytest.fixture
def client(node):
    with httpx.Client(**options(node)) as one:
        yield one


# ---- The same answers -----------------------------------------------------------------------

@pytest.mark.slow
def test_events_beside_other_requests(node):
    """Events flow in a stream while the connection serves other requests. A reader without a window holds up nobody, and
    learns afterwards that it has missed events. A stream that is cancelled frees its place."""
    one = Http2(node, window=1)
    stream = one.ask("/admin/v1/events")
    assert one.status(stream) == 200
    for _ in range(150):  # two lines each: more than the node keeps
        assert node.request("GET", "/admin/v1/roles").ok
    assert one.status(one.ask("/admin/v1/tokens")) == 200
    one.h2.increment_flow_control_window(1 << 20, stream)
    text = bytearray()
    until(lambda: text.extend(one.wait(h2.events.DataReceived, stream).data) or b'path="/admin/v1/tokens"' in text, "the last event")
    assert text.count(b"event: missed") == 1
    for _ in range(40):
        one.h2.reset_stream(stream)
        stream = one.ask("/admin/v1/events")
        assert one.status(stream) == 200
    one.close()


def test_waiting_requests_do_not_hold_up_others(node):
    """Each of many requests that wait reads its item at once, so it also sees a change at once (D25)."""
    one = Http2(node)
    streams = [one.ask(f"/api/v1/tables/default/items/new{i}?wait=60s&after=none") for i in range(50)]
    one.flush()
    assert node.put("new0", b"1").ok and one.status(streams[0]) == 200
    start = time.monotonic()
    assert node.put("new49", b"1").ok and one.status(streams[49]) == 200
    assert time.monotonic() - start < 20, "before, each request waited a second for the one before it"
    one.close()


@pytest.mark.smoke
def test_items(node, client):
    """S1, S7, S8, S9: items over HTTP/2, and their headers."""
    answer = client.post("/api/v1/item", json={"key": "a", "value": "dg==", "ttl": 1000})
    assert answer.http_version == "HTTP/2" and answer.status_code == 201
    found = client.get("/api/v1/item", params={"key": "a", "consistency": "strong"})
    assert found.json()["value"] == "dg==" and found.headers["etag"] == answer.headers["etag"]
    assert found.headers["ringfort-replicas"] == "n1" and node.value("a") == b"v"
    raw = client.get("/api/v1/tables/default/items/a")
    assert raw.content == b"v" and int(raw.headers["ringfort-ttl"]) <= 1000
    same = client.get("/api/v1/tables/default/items/a", headers={"If-None-Match": raw.headers["etag"]})
    assert same.status_code == 304 and same.content == b""
    head = client.head("/api/v1/item", params={"key": "a"})
    assert head.status_code == 200 and head.content == b"" and int(head.headers["content-length"]) == len(found.content)
    batch = client.post("/api/v1/batch", json={"operations": [{"op": "put", "key": "b", "value": "dw=="}, {"op": "get", "key": "b"}]})
    assert [one["status"] for one in batch.json()["results"]] == [201, 200]
    assert {one["key"] for one in client.get("/api/v1/tables/default/items").json()["items"]} >= {"a", "b"}
    assert client.delete("/api/v1/item", params={"key": "a"}).json()["deleted"]
    assert client.get("/api/v1/item", params={"key": "a"}).status_code == 404


@pytest.mark.scenario
def test_refusals(node, client):
    """S4: a refused request gets its answer, and the connection goes on, also when a body comes with it."""
    large = b"x" * 20 * MB
    wrong = {"Authorization": "Bearer rft_wrong"}
    for status, ask in ((401, lambda: client.post("/api/v1/item", json={"key": "a", "value": ""}, headers=wrong)),
                        (404, lambda: client.get("/api/v1/nothing")), (405, lambda: client.put("/health/live")),
                        (400, lambda: client.post("/api/v1/item", content=b"{")),
                        (431, lambda: client.get("/health/live", headers={"X": "y" * 17000})),
                        (414, lambda: client.get("/health/live?" + "x" * 9000)),
                        (413, lambda: client.put("/api/v1/tables/default/items/large", content=large))):
        answer = ask()
        assert answer.status_code == status and answer.json()["status"] == status
        assert client.get("/health/live").status_code == 200
    assert node.value("large") is None


@pytest.mark.slow
def test_a_thousand_requests_on_one_connection(node):
    """S3: 1,000 writes and 1,000 reads at once on one connection, each with its own answer."""
    async def run():
        async with httpx.AsyncClient(**options(node), limits=httpx.Limits(max_connections=1)) as client:
            async def one(i):
                path = f"/api/v1/tables/default/items/many-{i}"
                put = await client.put(path, content=b"%d" % i * 100)
                got = await client.get(path)
                assert put.status_code == 201 and got.content == b"%d" % i * 100
                return put.extensions["stream_id"], got.extensions["stream_id"]
            return await asyncio.gather(*(one(i) for i in range(1000)))

    streams = asyncio.run(run())
    assert len({stream for pair in streams for stream in pair}) == 2000  # numbers of one connection


@pytest.mark.slow
def test_large_values(node):
    """S3: large values in both directions at the same time; some without a Content-Length."""
    values = [os.urandom(MB * size) for size in (8, 1, 3, 5)]

    async def pieces(value):
        for at in range(0, len(value), 100_000):
            yield value[at:at + 100_000]

    async def run():
        async with httpx.AsyncClient(**options(node), limits=httpx.Limits(max_connections=1)) as client:
            async def one(i):
                path = f"/api/v1/tables/default/items/large-{i}"
                put = await client.put(path, content=values[i] if i % 2 else pieces(values[i]))
                assert put.status_code == 201, put.text
                assert (await client.get(path)).content == values[i]
            await asyncio.gather(*(one(i) for i in range(len(values))))

    asyncio.run(run())


def test_curl_and_the_setting(node):
    """curl chooses HTTP/2 by itself. Without http.http2, and when the client wants that, it is HTTP/1.1."""
    def version(*words):
        return subprocess.run(["curl", "-sS", "--cacert", node.cluster.dir / "ca.crt", "-o", "/dev/null", "-w", "%{http_version} %{http_code}",
                               *words, node.url + "/health/live"], capture_output=True, text=True, check=True).stdout

    assert version() == "2 200" and version("--http1.1") == "1.1 200"
    reconfigure(node, {"http.http2": "false"})
    try:
        assert version() == "1.1 200"
    finally:
        reconfigure(node, {"http.http2": "true"})


# ---- Hostile clients ------------------------------------------------------------------------

def ends(one, send, most):
    """Does the node end the connection after at most so many calls of send()? It may read them much later than they were sent."""
    for n in range(most):
        try:
            send()
            one.socket.sendall(one.h2.data_to_send())
            one.socket.settimeout(0.001 if n % 100 == 99 else 30)
            if n % 100 == 99 and one.socket.recv(1 << 20) == b"":
                return True
        except TimeoutError:
            pass
        except (OSError, ssl.SSLError):
            return True
    one.socket.settimeout(30)
    try:
        while one.socket.recv(1 << 20):
            pass
    except OSError as error:
        return not isinstance(error, TimeoutError)
    return True


@pytest.mark.slow
def test_rapid_reset(node):
    """A client that cancels each of its requests at once is disconnected (CVE-2023-44487). One that cancels fewer than every
    second one is not."""
    one = Http2(node)
    for i in range(500):
        streams = one.ask("/api/v1/item?key=none"), one.ask("/api/v1/item?key=none")
        one.h2.reset_stream(streams[0])
        assert one.status(streams[1]) == 404

    def cancel():
        one.h2.reset_stream(one.ask("/api/v1/item?key=none"))

    assert ends(one, cancel, 2000)
    one.close()
    assert node.get("none").status_code == 404


@pytest.mark.slow
def test_watches_that_are_given_up():
    """A client may cancel any number of requests that wait, and have as many at a time as http.max_streams says."""
    with one_node() as own:
        config = own.nodes[0].dir / "ringfort.yaml"
        config.write_text(config.read_text() + "http: {max_streams: 300}\n")
        own.ask(own.nodes[0], "config", "reload")
        one = Http2(own.nodes[0])
        assert one.status(one.ask("/health/live")) == 200 and one.h2.remote_settings.max_concurrent_streams == 300
        for _ in range(3):
            streams = [one.ask(f"/api/v1/item?key=k{i}&wait=100s&after=none") for i in range(299)]
            assert one.status(one.ask("/api/v1/item?key=none")) == 404
            for stream in streams[1:]:
                one.h2.reset_stream(stream)
            assert own.nodes[0].put("k0", "v").ok and one.status(streams[0]) == 200
            assert one.wait(h2.events.StreamEnded, streams[0]) and own.nodes[0].delete("k0").ok
        one.close()


def test_floods_of_frames(node):
    """Frames that carry no request end the connection at some point: pings, and heads without an end (CVE-2024-28182)."""
    one = Http2(node)
    assert ends(one, lambda: one.socket.sendall(PingFrame(0, b"12345678").serialize() * 100), 5000)
    one.close()
    one = Http2(node)
    one.flush()
    one.socket.sendall(HeadersFrame(1, b"\x82").serialize())
    field = b"\x00\x01x" + b"\x7f\x81\x7d" + b"y" * 16124  # a literal: name, length, value
    assert ends(one, lambda: one.socket.sendall(ContinuationFrame(1, field).serialize()), 1000)
    one.close()


@pytest.mark.slow
def test_a_client_without_a_window(node):
    """Answers that a client does not take stay within the limits of a connection, and others are served."""
    assert node.put("wide", b"x" * MB).status_code == 201
    one = Http2(node, window=0)
    streams = [one.ask("/api/v1/item?key=wide") for _ in range(40)]
    assert one.status(streams[0]) == 200
    assert MB < node.metric("ringfort_client_memory_bytes") < 5 * MB
    for stream in streams:  # all get their answers, once the client takes them
        one.h2.increment_flow_control_window(1 << 24, stream)
    size = 0
    while size < 40 * MB * 4 / 3:
        event = one.wait(h2.events.DataReceived)
        assert event is not None, "the connection goes on"
        size += len(event.data)
    one.close()
    until(lambda: node.metric("ringfort_client_memory_bytes") == 0, "nothing is held")


@pytest.mark.slow
def test_heads_count_in_the_budget():
    """A stranger opens streams with large heads, and sends no bodies. The node refuses them when limits.client_memory is used up."""
    with one_node({"limits.client_memory": "32MiB", "limits.header_timeout": "10m"}) as own:
        node, many, refused = own.nodes[0], [], 0
        for _ in range(30):  # 40 MB
            one = Http2(node)
            one.auth = ("x-large", "a" * 15000)
            one.h2.encoder.encode = functools.partial(one.h2.encoder.encode, huffman=False)  # that would take a minute
            many.append(one)
            for _ in range(90):
                one.ask("/health/live", end=False)
                one.flush()
            assert one.status(one.ask("/health/live")) in (200, 503)  # the node has seen all heads
            refused += sum(isinstance(event, h2.events.ResponseReceived) and dict(event.headers)[":status"] == "503" for event in one.seen)
        assert refused and 30 * MB < node.metric("ringfort_client_memory_bytes") < 36 * MB
        other = Http2(node)
        many.append(other)
        assert other.status(other.ask("/health/live")) == 200, "a connection that holds little is served"
        for one in many:
            one.close()
        until(lambda: node.metric("ringfort_client_memory_bytes") == 0, "nothing is held")


@pytest.mark.slow
def test_slow_body():
    """A body that does not come in time ends with 408, and other requests of the connection are served."""
    with one_node({"limits.header_timeout": "1s", "limits.body_timeout": "1s"}) as own:
        one = Http2(own.nodes[0])
        slow = one.ask("/api/v1/item", "POST", end=False)
        assert one.status(one.ask("/health/live")) == 200
        assert one.status(slow) == 408
        assert one.status(one.ask("/health/live")) == 200
        one.close()


@pytest.mark.slow
def test_drain(node):
    """A node that stops answers what is under way, and sends the client away (GOAWAY)."""
    one = Http2(node)
    late = one.ask("/api/v1/item", "POST", end=False)
    assert one.status(one.ask("/health/live")) == 200
    node.stop()
    assert one.status(late) == 503
    assert one.wait(h2.events.ConnectionTerminated).error_code == 0
    one.close()
    node.start()
