"""What the tests of all clients cannot show of those for JavaScript and Go: concurrent calls, signals, clocks and numbers.
The drivers' call `together` makes `n` calls of the kind `each` at once."""
import contextlib
import select
import shutil
import socket
import socketserver
import subprocess
import threading

import pytest
from harness.clients import run, silent
from harness.cluster import ROOT, Cluster, until
from harness.drivers import GO, GO_ENVIRONMENT, Driver
from harness.edge import make_cert
from harness.proxy import Answer, Doors, Proxy, problem
from harness.transfer import environment

pytestmark = pytest.mark.slow
both = pytest.mark.parametrize("name", ["js", pytest.param("go", marks=pytest.mark.needs("go"))])
ITEM = Answer(200, b'{"key": "k", "value": "NQ==", "version": "1", "node": "n1"}')  # also passes as the response to a probe


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


def in_order(name, cluster, first, second, **more):
    return Driver(name, cluster, {"RINGFORT_URL": first, "RINGFORT_URLS": f"{second},{first}"}, urls=None, **more)


def reads(doors):
    return [request for request in doors.seen("GET") if request.route == "item"]


@contextlib.contextmanager
def slow_handshakes(proxy, n_later):
    """Yields a URL that forwards each connection to the proxy only when `n_later` further connections have been opened."""
    opened, changed = [], threading.Condition()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with changed:
                opened.append(self)
                number = len(opened)
                changed.notify_all()
                changed.wait_for(lambda: len(opened) >= number + n_later)
            with contextlib.suppress(OSError), socket.create_connection(proxy.server_address) as behind:
                peers = {self.request: behind, behind: self.request}
                while data := (ready := select.select(peers, [], [])[0][0]).recv(65536):
                    peers[ready].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield f"https://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


@both
@pytest.mark.parametrize("n_later", [1, 2])
def test_a_slow_handshake_is_raced_and_not_abandoned(four, name, n_later):
    """A client that kept only its newest connections, or opened no others, would never connect. The write has no idempotency key, and is sent once."""
    with Proxy(four) as proxy, slow_handshakes(proxy, n_later) as url, Driver(name, four, urls=[url], timeout=600) as store:
        assert store("put", key=f"raced/{name}", value="1", w=1) == "1"
        assert len(proxy.requests) == 1


@both
def test_a_rejected_certificate_is_replaced_at_once(four, name, tmp_path):
    """The node rejects an expired certificate before it reads the request, so the write is not in doubt."""
    files = make_cert(four.dir, "ringfort://dev/role/admin", tmp_path / "client", days=-1)
    valid = make_cert(four.dir, "ringfort://dev/role/admin", tmp_path / "valid")
    with Driver(name, four, urls=[four.nodes[0].url], token=None, client_cert=str(files[0]), client_key=str(files[1]), tries=1, hedging=False) as store:
        line = store.ask("put", key=f"expired/{name}", value="1")
        assert line["outcome"] == "not_applied", line
        for new, old in zip(valid, files, strict=True):
            shutil.copy(new, old)
        assert store("put", key=f"expired/{name}", value="1") == "1"


@both
def test_more_calls_than_tokens_leave_a_node(four, name):
    """Its probes pass, so only the hedges that win tell the other calls."""
    with Doors(four) as doors, Driver(name, four, urls=doors.urls, timeout=600) as store:
        store("get", key="k")
        doors.hang_at(lambda _: True, lambda _: ITEM)
        for proxy in doors.proxies:
            proxy.probe_rule = lambda _: ITEM
        assert store("together", each="get", n=50, key="k") == ["5"] * 50


@both
def test_hedges_have_a_budget(four, name):
    """No node answers. When the others do again, a probe moves the calls that have got no token."""
    with Doors(four) as doors, Driver(name, four, urls=doors.urls, timeout=600) as store:
        doors.follow(lambda request: request.forward() if request.route == "ring" else doors.hold(request))
        store.begin("together", each="get", n=30, key="k")
        until(lambda: len(reads(doors)) >= 30 and sum(len(proxy.probes) for proxy in doors.proxies) >= 4, "the node was checked twice")
        n_reads, first = len(reads(doors)), max(doors.proxies, key=lambda proxy: len(proxy.requests))
        assert n_reads <= 40
        doors.follow(lambda request: doors.hold(request) if request.proxy is first else ITEM)
        until(lambda: len(reads(doors)) >= 60, "the other calls move")


@both
def test_without_hedging_a_call_waits(four, name):
    with Doors(four) as doors, Driver(name, four, urls=doors.urls, hedging=False) as store:
        store("get", key="k")
        doors.hang_at(lambda _: True)
        assert store.ask("get", key="k", deadline=1)["error"] == "deadline" and not any(proxy.probes for proxy in doors.proxies)


@both
def test_retries_have_a_budget_while_all_nodes_are_overloaded(four, name):
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], hedging=False) as store:
        proxy.rule = lambda _: problem(503, "RF-OVERLOADED", retryable=True)
        assert store("together", each="get", n=50, key="k") == ["RF-OVERLOADED"] * 50
        assert len(proxy.requests) <= 50 + 105


@both
def test_a_node_comes_back_by_a_probe(four, name):
    """A batch in which all operations fail has made the client leave it."""
    failed = Answer(200, b'{"results": [%s]}' % b",".join([b'{"status": 503, "body": {"code": "RF-QUORUM-UNAVAILABLE", "retryable": true}}'] * 2))
    with Proxy(four) as first, Proxy(four) as second, in_order(name, four, first.url, second.url, hedging=False) as store:
        first.rule = lambda request: failed if request.route == "batch" else request.forward()
        first.probe_rule = lambda _: ITEM
        assert store("batch", key="batch", value="1") == ["", "RF-ITEM-NOT-FOUND"]
        until(lambda: store("put", key="back", value="1") and first.requests[-1].route == "item", "it gets calls again")
        assert first.probes[-1].target == "/api/v1/probe?table=default", "it names no key, since a role may be limited to a prefix"


@both
def test_a_write_without_a_key_leaves_a_node_that_has_got_nothing(four, name):
    """Dropping a table needs no ring, so it is the client's first request."""
    with silent() as url, Proxy(four) as proxy, in_order(name, four, url, proxy.url) as store:
        assert store("drop_table", name="none") is False
        assert len(proxy.requests) == 1 and proxy.probes


@both
def test_a_cancelled_lock_is_given_back(four, name):
    """Its write arrives when the call has ended."""
    key, has_ended = f"cancelled/{name}", threading.Event()
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], timeout=600) as store:
        proxy.rule = lambda request: (request.method != "POST" or has_ended.wait(60)) and request.forward()
        assert store.ask("lock", key=key, ttl=600, deadline=1)["error"] == "deadline"
        has_ended.set()
        until(lambda: proxy.requests[-1].method == "DELETE" and four.nodes[0].value(key, consistency="strong") is None, "it is free")


@both
def test_a_touch_stays_in_doubt(four, name):
    """Go's HTTP library would repeat it unseen, since it has a key and no body. The refusal names no outcome."""
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url], hedging=False) as store:
        store("get", key="k")
        proxy.rule = lambda _: None if len(proxy.requests) == 2 else problem(401, "RF-UNAUTHENTICATED", retryable=False)
        assert store.ask("touch", key="k", ttl=9)["outcome"] == "unknown"


@pytest.mark.needs("go")
def test_go(four):
    """The tests in clients/go."""
    four.cli("dev", "cert", "role", "admin")
    done = subprocess.run([GO, "test", "-v", "-vet=off", "-count=1", "-timeout=2m"], cwd=ROOT / "clients/go", text=True, capture_output=True, check=False,
                          env={**environment(four), **GO_ENVIRONMENT, "RINGFORT_TEST_DIR": str(four.dir)})
    assert done.returncode == 0 and "SKIP" not in done.stdout, done.stdout + done.stderr


def test_js_numbers_are_exact_or_an_error(four):
    assert run(four, r"""
        const why = (call) => call.then(String, (error) => `${error.code ?? error.name} ${error.writeOutcome ?? ""}`.trim());
        const strong = { consistency: "strong" }, text = '\\"1800000000000000001\\';
        await store.put("id", "1800000000000000000");
        show(await why(store.incr("id")), await why(store.incr("id", 1, { bigint: true })), await why(store.getJson("id", strong)));
        await store.putJson("ids", { text, id: -(2n ** 53n) - 1n, n: 2 ** 53 - 2, floats: [0.12345678901234566, 1e300] });
        show(await store.incr("ids", 1, { path: "/n" }));
        const read = await store.getJson("ids", { ...strong, bigint: true });
        show(read.text === text, `${read.id}`, read.floats);
        show(await why(store.patch("id", [{ op: "incr", path: "", value: 2n ** 53n + 1n }])));
        for (const value of [2 ** 53, [NaN], undefined]) show(await why(store.putJson("id", value)));
    """) == ["RF-NUMBER-INEXACT applied", "1800000000000000002", "RF-NUMBER-INEXACT", 2 ** 53 - 1, True, str(-2 ** 53 - 1), [0.12345678901234566, 1e300],
             str(1800000000000000003 + 2 ** 53), *["TypeError"] * 3]


def test_js_reuses_connections(four):
    """A node can respond before Node has reported the request as written. Such a connection is kept too."""
    [n_opened] = run(four, """
        const tls = (await import("node:tls")).default, { connect } = tls, client = new Client(store.urls[0], { ...options, hedging: false, timeout: 600000 });
        let opened = 0;
        tls.connect = (given) => (opened++, connect(given));
        await Promise.all(Array.from({ length: 16 }, async () => { for (let i = 0; i < 50; i++) await client.get("none"); }));
        show(opened);""")
    assert n_opened <= 64


def test_js_keeps_an_idle_connection_to_each_node(four):
    """With a limit below the number of nodes, routing would otherwise cost a handshake for most calls."""
    [n_opened] = run(four, """
        const tls = (await import("node:tls")).default, { connect } = tls;
        let opened = 0;
        tls.connect = (given) => (opened++, connect(given));
        for (let i = 0; i < 200; i++) await store.get(`none-${i}`);
        show(opened);""", maxConnections=1, route=True, hedging=False)
    assert n_opened <= 40


def test_js_queue(four):
    """A call whose token function hangs takes the only place. The lock is renewed and released all the same, and waiting calls keep their order."""
    assert run(four, """
        let unblock, blocks = false;
        const token = () => (blocks ? new Promise((done) => ([blocks, unblock] = [false, () => done(options.token)])) : options.token);
        const client = new Client(store.urls, { ...options, token, maxConnections: 1 }), strong = { consistency: "strong" }, calls = [];
        const until = async (holds) => { while (!await holds()) await new Promise((done) => setTimeout(done, 20)); };
        await client.lock("js-queue", async () => {
          const { version } = await store.get("js-queue", strong);
          blocks = true;
          calls.push(client.get("none"), ...[1, 2, 3].map(() => client.incr("js-queue-order")));
          await client.put("js-queued", "1", { signal: AbortSignal.timeout(50) }).catch((error) => show(error.writeOutcome));
          await until(async () => (await store.get("js-queue", strong)).version !== version);
        }, { ttl: 15 });
        show(await store.get("js-queue", strong));
        unblock();
        show(...await Promise.all(calls), await store.get("js-queued", strong));""") == ["not_applied", None, None, 1, 2, 3, None]


def test_js_token_function_that_fails(four):
    assert run(four, """
        const failing = new Client(store.urls, { ...options, token: () => Promise.reject(new Error("sealed")) });
        await failing.put("k", "1").catch((error) => show(error.writeOutcome, error.cause.message));
        const hanging = new Client(store.urls, { ...options, token: () => new Promise(() => undefined) }), ending = new AbortController();
        setTimeout(() => ending.abort("enough"), 10);
        await hanging.get("k", { signal: ending.signal }).catch(show);""") == ["not_applied", "sealed", "enough"]


def test_js_names(four):
    """An address that refuses or is silent costs no try, even without hedging, and a lookup that hangs does not hold up the other URLs."""
    port = four.nodes[0].port
    with socket.create_server(("127.0.0.3", port)):
        assert run(four, f"const port = {port};" + """
            const found = ["127.0.0.2", "127.0.0.3", "127.0.0.1"].map((address) => ({ address }));
            (await import("node:dns")).promises.lookup = async (host) => (host === "localhost" ? found : new Promise(() => undefined));
            Math.random = () => 0.5; // keeps lists in their order
            const client = new Client([`https://hangs.test:${port}`, `https://localhost:${port}`], { ...options, tries: 1, hedging: false, timeout: 600000 });
            show(await client.dropTable("none"));""") == [False]


def test_js_signals(four):
    """Many calls share one without a warning, and leave no listener on it. A signal in the wrong place is not ignored."""
    assert run(four, """
        const ending = new AbortController(), { signal } = ending, { getEventListeners } = await import("node:events");
        await Promise.all(Array.from({ length: 20 }, () => store.get("signal", { signal })));
        show(getEventListeners(signal, "abort").length);
        ending.abort("enough");
        await store.get("signal", { signal }).catch(show);
        await store.lock("signal", show, { signal }).catch(show);
        await store.put("signal", "1", { signal }).catch((error) => show(error.cause, error.writeOutcome));
        for (const wrong of [signal, { signal: 2000 }, { if_exists: true }]) await store.put("signal", "1", wrong).catch((error) => show(error.name));
        show(await store.get("signal", { consistency: "strong" }));""") == [0, "enough", "enough", "enough", "not_applied", *["TypeError"] * 3, None]


SLEEP = "const wall = Date.now, sleep = (ms) => { Date.now = () => wall() + ms; };"  # only the wall clock sees it


def test_js_loses_a_lock_in_its_sleep(four):
    """The work learns of it both by asking and by waiting, and the lock stays lost when the clock is set back."""
    assert run(four, SLEEP + """
        for (const waits of [false, true]) {
          await store.lock("js-sleep", async (lock) => {
            sleep(3600e3);
            if (waits) await new Promise((done) => lock.signal.addEventListener("abort", done));
            show(lock.held);
            sleep(0);
          }, { ttl: 3600 }).catch((error) => show(error.name));
        }""") == [False, "LockLost"] * 2


def test_js_writes_after_a_sleep(four):
    """A ttl does not count from a stamp of before, and a write is not repeated when its key may be forgotten."""
    with Proxy(four) as proxy:
        proxy.rule = lambda request: None if request.method == "DELETE" else request.forward()
        assert run(four, SLEEP + f"const client = new Client('{proxy.url}', {{ ...options, hedging: false }});" + """
            await client.get("slept");
            sleep(12000);
            await client.put("slept", "1", { ttl: 10 });
            const deleted = client.delete("slept").catch((error) => show(error.writeOutcome));
            await new Promise(setImmediate);
            sleep(3600e3);
            await deleted;""") == ["unknown"]
        assert len(proxy.requests) == 3 and "ringfort-stamp" not in proxy.requests[1].headers
