"""What the tests of all clients cannot show of those for JavaScript and Go: concurrent calls, signals, clocks and numbers.
The drivers' call `together` makes `n` calls of the kind `each` at once."""
import subprocess
import threading

import pytest
from harness.clients import run, silent
from harness.cluster import ROOT, Cluster, until
from harness.drivers import GO, GO_ENVIRONMENT, Driver
from harness.proxy import Answer, Doors, Proxy, problem
from harness.transfer import environment

pytestmark = pytest.mark.slow
both = pytest.mark.parametrize("name", ["js", pytest.param("go", marks=pytest.mark.needs("go"))])
ITEM = Answer(200, b'{"key": "k", "value": "NQ==", "version": "1"}')


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


def in_order(name, cluster, first, second, **more):
    return Driver(name, cluster, {"RINGFORT_URL": first, "RINGFORT_URLS": f"{second},{first}"}, urls=None, **more)


def reads(doors):
    return [request for request in doors.seen("GET") if request.route == "item"]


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
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url]) as store:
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
        assert first.probes[-1].query["key"].startswith("ba"), "a role may be limited to a prefix"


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
    with Proxy(four) as proxy, Driver(name, four, urls=[proxy.url]) as store:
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
        assert run(four, SLEEP + f"const client = new Client('{proxy.url}', options);" + """
            await client.get("slept");
            sleep(12000);
            await client.put("slept", "1", { ttl: 10 });
            const deleted = client.delete("slept").catch((error) => show(error.writeOutcome));
            await new Promise(setImmediate);
            sleep(3600e3);
            await deleted;""") == ["unknown"]
        assert len(proxy.requests) == 3 and "ringfort-stamp" not in proxy.requests[1].headers
