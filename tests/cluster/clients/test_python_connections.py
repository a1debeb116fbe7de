"""The connections of both Python clients: reuse, forks, cancellation, timeouts, and answers as proxies give them."""
import asyncio
import concurrent.futures
import contextlib
import os
import socket
import socketserver
import ssl
import threading
import time

import pytest
import trio
import ringfort
from harness.clients import options, silent
from harness.cluster import until
from harness.edge import make_cert

BODY = b'{"value": "MQ==", "version": "1"}'
OK = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(BODY), BODY)
CLOSE = b"<close>"  # at the end of an answer


@contextlib.contextmanager
def serving(answer, secure=None):
    """A server that sends answer(head of the request). It notes `heads`, and its connections in `opened` and `closed`.
    secure(socket) makes the TLS handshake."""
    class Handler(socketserver.StreamRequestHandler):
        def setup(self):
            self.request = secure(self.request) if secure else self.request
            super().setup()

        def finish(self):
            super().finish()
            self.request.close()

        def handle(self):
            server.opened.append(self.request)
            with contextlib.suppress(OSError):
                while head := b"".join(iter(lambda: self.rfile.readline().rstrip(b"\n").strip(b"\r").replace(b": ", b"=") + b" ", b" ")):
                    self.rfile.read(int(head.partition(b"Content-Length=")[2].partition(b" ")[0] or 0))
                    server.heads.append(head)
                    text = answer(head)
                    self.wfile.write(text.removesuffix(CLOSE))
                    if text.endswith(CLOSE):
                        break
                self.request.shutdown(socket.SHUT_RDWR)
            server.closed.append(self.request)

    class Server(socketserver.ThreadingTCPServer):
        daemon_threads, request_queue_size = True, 1024

    with Server(("127.0.0.1", 0), Handler) as server:
        server.heads, server.opened, server.closed, server.url = [], [], [], f"http{'s' if secure else ''}://127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.fixture(params=["threads", "asyncio", "trio"])
def connect(request):
    """Makes a client of each kind, as a function call(method, *arguments)."""
    with asyncio.Runner() as runner, contextlib.ExitStack() as clients:
        def make(**settings):
            store = (ringfort.Client if request.param == "threads" else ringfort.AsyncClient)(**settings)

            def call(method, *words, **named):
                result = getattr(store, method)(*words, **named)
                if request.param == "trio":
                    return trio.run(lambda: result)
                return runner.run(result) if asyncio.iscoroutine(result) else result
            clients.callback(call, "close")
            return call
        yield make


@pytest.mark.parametrize(("answer", "connections"), [
    (OK, 1), (b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + OK, 1),
    (b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\n{\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(BODY) - 1, BODY[1:]), 1),
    (b"HTTP/1.0 200 OK\r\n\r\n" + BODY + CLOSE, 3), (OK.replace(b"OK", b"OK\r\nConnection: close"), 3), (OK + OK.replace(b"MQ", b"Mg"), 3)],
    ids=["plain", "interim", "chunked", "until the end", "close", "two answers"])
def test_forms_of_answers(connect, answer, connections):
    with serving(lambda _: answer) as server:
        call = connect(urls=server.url, tries=1, hedging=False)
        assert [call("get", "a").value for _ in range(3)] == [b"1"] * 3 and len(server.opened) == connections


@pytest.mark.slow
@pytest.mark.parametrize("answer", [CLOSE, OK[:-1] + CLOSE, b"SSH-2.0\r\n", b"HTTP/1.1 200 OK\r\nA: " + b"a" * (2 << 20), b""],
                         ids=["none", "cut", "not HTTP", "endless", "silent"])
def test_a_write_without_a_key_is_sent_once(connect, answer):
    """Also on a connection that was used before, where HTTP libraries like to repeat a DELETE."""
    with serving(lambda head: OK if head.startswith(b"GET") else answer) as server:
        call = connect(urls=server.url, timeout=60 if answer else 0.5, idempotency_keys=False, hedging=False)
        call("get", "a")
        with pytest.raises(ringfort.Error) as failed:
            call("delete", "a", if_version="1")
        until(lambda: len(server.closed) == len(server.opened), "the client has given up the connection")
        assert (failed.value.status, failed.value.write_outcome) == (0, "unknown")
        assert sum(head.startswith(b"DELETE") for head in server.heads) == 1


def test_a_connection_that_the_node_has_closed_is_not_used(connect):
    with serving(lambda _: OK + CLOSE) as server:
        call = connect(urls=server.url, tries=1)
        call("get", "a")
        until(lambda: server.closed, "the server has closed it")
        assert call("put", "a", "1", w=1).version == "1"


def test_what_is_sent(connect):
    """A URL may have a path and a user. Text from the caller cannot add a parameter or a header."""
    with serving(lambda _: OK) as server:
        call = connect(urls=server.url.replace("//", "//me:p%40ss@") + "/store/", hedging=False)
        call("get", "ä &+#\r\n")
        with pytest.raises(ringfort.Error, match="line break"):
            call("put", "a", "1", if_version='1"\r\nRingfort-TTL: "1')
        [head] = server.heads
        assert head.startswith(b"GET /store/api/v1/item?key=%C3%A4%20%26%2B%23%0D%0A&table=default ") and b"Authorization=Basic bWU6cEBzcw== " in head


@pytest.mark.slow
def test_large_values_and_strangers(shared, connect):
    call = connect(**options(shared, timeout=60))
    value = os.urandom(900_000)
    call("put", "py/large", value)
    assert call("get", "py/large", "strong").value == value
    with pytest.raises(ringfort.Error) as refused:
        call("put", "py/large", bytes(20 << 20))
    assert refused.value.status == 413
    with pytest.raises(ringfort.Error, match="CERTIFICATE_VERIFY_FAILED"):
        connect(**options(shared, ca="", tries=1))("get", "py/large")


def test_connections_follow_the_tasks_and_not_the_requests():
    async def work(url):
        async with ringfort.AsyncClient(url, timeout=60, hedging=False) as store:
            for _ in range(3):
                await asyncio.gather(*(store.get("a") for _ in range(150)))
    with serving(lambda _: OK) as server:
        asyncio.run(work(server.url))
        assert len(server.heads) == 450 and len(server.opened) <= 64
        until(lambda: len(server.closed) == len(server.opened), "all are closed")


def test_cancelling_and_closing_end_a_wait():
    async def work(server):
        async with ringfort.AsyncClient(server.url, timeout=600, hedging=False) as store:
            waits = [asyncio.ensure_future(store.get("slow")) for _ in range(2)]
            await asyncio.to_thread(until, lambda: len(server.heads) == 2, "both wait")
            waits[0].cancel()
            await asyncio.to_thread(until, lambda: len(server.closed) == 1, "no later request can get its answer")
            assert (await store.get("a")).value == b"1"
        with pytest.raises(ringfort.Error, match="the client is closed"):
            await waits[1]
    with serving(lambda head: b"" if b"slow" in head else OK) as server, concurrent.futures.ThreadPoolExecutor(1) as pool:
        asyncio.run(work(server))
        with ringfort.Client(server.url, timeout=600, hedging=False) as store:
            wait = pool.submit(store.get, "slow")
            until(lambda: len(server.heads) == 4, "it waits")
        assert "the client is closed" in str(wait.exception(60))


def test_trio_repeats_cancels_and_closes():
    async def closed(store):
        with pytest.raises(ringfort.Error, match="the client is closed"):
            await store.get("slow")

    async def work(server):
        async with trio.open_nursery() as waits, ringfort.AsyncClient(server.url, timeout=600, hedging=False) as store:
            waits.start_soon(closed, store)
            async with trio.open_nursery() as cancelled:
                cancelled.start_soon(store.get, "slow")
                await trio.to_thread.run_sync(until, lambda: len(server.heads) == 2, "both wait")
                cancelled.cancel_scope.cancel()
            await trio.to_thread.run_sync(until, lambda: len(server.closed) == 1, "no later request can get its answer")
            assert (await store.get("a")).value == b"1" and len(server.heads) == 4
    with serving(lambda head: b"" if b"slow" in head else CLOSE if len(server.heads) == 3 else OK) as server:
        trio.run(work, server)
        until(lambda: len(server.closed) == len(server.opened), "all are closed")


def test_a_silent_node_is_given_up_before_the_timeout(connect, monkeypatch):
    monkeypatch.setattr(ringfort._pool, "CONNECT_S", 0.1)
    with silent() as url, pytest.raises(ringfort.Error, match="timed out"):
        connect(urls=url, tries=1, timeout=3600)("get", "a")


def test_a_silent_address_of_a_name_is_overtaken(connect, monkeypatch):
    """The kernel drops the packets of further clients while the queue of a socket is full. Another address refuses."""
    monkeypatch.setattr(ringfort._pool, "CONNECT_S", 3600)
    with serving(lambda head: OK) as server:
        port, look_up = server.server_address[1], socket.getaddrinfo

        def three_addresses(host, port, family=0, type=0, proto=0, flags=0):
            is_ours = host in ("three.test", b"three.test") and not flags & socket.AI_NUMERICHOST
            return [look_up(one, port, family, type, proto, flags)[0] for one in (["127.0.0.2", "127.0.0.3", "127.0.0.1"] if is_ours else [host])]

        monkeypatch.setattr(socket, "getaddrinfo", three_addresses)
        call = connect(urls=f"http://three.test:{port}", tries=1, timeout=3600)
        with (concurrent.futures.ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.2", port), backlog=0),
              socket.create_connection(("127.0.0.2", port))):
            assert pool.submit(call, "get", "a").result(60).value == b"1"  # the kernel would give the first address up after two minutes


@pytest.mark.slow
def test_a_broken_write_spoils_no_other_connection(shared, tmp_path, connect):
    """One server closes its connection while a large body is being sent. The other one answers late, so that the client waits in a read."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*make_cert(shared.dir, "ringfort://dev/role/site", tmp_path / "site"))

    def refuse_writes(plain):
        with context.wrap_socket(plain, server_side=True) as secured:
            while secured.recv(4096).startswith(b"GET"):  # the write may come on a new connection
                secured.sendall(OK)
            secured.sendall(b"HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        return socket.socket()

    with (serving(lambda _: time.sleep(0.05) or OK, lambda plain: context.wrap_socket(plain, server_side=True)) as late,
          serving(None, refuse_writes) as closing):
        kept, other = (connect(**options(shared, urls=server.url, tries=1)) for server in (late, closing))
        for call in (kept, other):  # the first read of a connection would clear the error
            call("get", "a")
        with pytest.raises(ringfort.Error):
            other("put", "a", bytes(20 << 20))
        assert kept("get", "a").value == b"1"


def test_a_handshake_waits_while_others_complete(shared, tmp_path, connect, monkeypatch):
    """As the last one of a burst does. The node holds it back for three times the checks that a silent node gets."""
    context, go_on = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), threading.Event()
    context.load_cert_chain(*make_cert(shared.dir, "ringfort://dev/role/site", tmp_path / "site"))
    waits_of, counts = ringfort._pool.BasePool._connect_waits, []

    def beside_others(pool, url, timeout):
        for check, seconds in enumerate(waits_of(pool, url, timeout)):
            pool._opened[url] += 1
            counts.append((pool._opened, pool._opened[url]))
            if check == 3 * ringfort._pool.CONNECT_CHECKS:
                go_on.set()
            yield seconds if go_on.is_set() else 0.01
    monkeypatch.setattr(ringfort._pool.BasePool, "_connect_waits", beside_others)
    with serving(lambda _: OK, lambda plain: go_on.wait(120) and context.wrap_socket(plain, server_side=True)) as server:
        assert connect(**options(shared, urls=server.url, tries=1, timeout=600))("get", "a").value == b"1"
        opened, others = counts[-1]
        assert opened[server.url] == others + 1, "it is a sign of life for the others in turn"


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_threads_and_forks_get_their_own_answers(shared):
    with ringfort.Client(**options(shared, tries=1, timeout=60)) as store:
        def own(name):
            store.put(f"py/own/{name}", name)
            return all(store.get(f"py/own/{name}", "strong").value == name.encode() for _ in range(20))
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            assert all(pool.map(own, "abcd"))
        if (child := os.fork()) == 0:
            try:
                os._exit(0 if own("child") and store.close() is None else 1)
            finally:
                os._exit(2)
        assert own("parent") and os.waitpid(child, 0)[1] == 0 and own("afterwards")


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_one_event_loop_after_another(shared):
    store = ringfort.AsyncClient(**options(shared, tries=1, timeout=60))
    written = asyncio.run(store.put("py/loops", "1"))
    assert asyncio.run(store.get("py/loops", "strong")).version == written.version
    asyncio.run(store.close())


def test_an_address_that_was_slow_to_connect_is_tried_again(monkeypatch):
    """The first connection to the only working address hangs, so the client replaces it. The second address refuses only after that, and
    the third is silent."""
    real, is_replaced = ringfort._asyncio.AsyncPool._connect, asyncio.Event()

    async def connect(pool, one):
        address = one.url.partition("#")[2]
        if address == "127.0.0.1" and is_replaced.is_set():
            return await real(pool, one)
        if address != "127.0.0.1" and one.timeout < 3600:
            raise ringfort._http.ConnectError("the probe has failed")
        if address == "127.0.0.2":
            await is_replaced.wait()
            raise ringfort._http.ConnectError("refused")
        if address == "127.0.0.3":
            is_replaced.set()
        return await asyncio.Future()

    async def get(port):
        async with ringfort.AsyncClient(urls=f"http://three.test:{port}", tries=1, timeout=3600) as store:
            return await store.get("a", deadline=30)

    monkeypatch.setattr(ringfort._asyncio.AsyncPool, "_connect", connect)
    monkeypatch.setattr(ringfort._names.Names, "expand", lambda _, url: [f"{url}#127.0.0.{number}" for number in (1, 2, 3)])
    with serving(lambda head: OK) as server:
        assert asyncio.run(get(server.server_address[1])).value == b"1"
