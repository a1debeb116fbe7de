"""The client in clients/python, against a real cluster."""
import asyncio
import concurrent.futures
import inspect
import pathlib
import re
import subprocess
import time

import pytest
import ringfort
from harness.clients import ANSWERS, DOUBTS, OUTCOMES, answering, check_asked, install, options, silent
from harness.cluster import Cluster, until
from harness.python_packages import INSTALLED, OFFLINE

ROOT = pathlib.Path(__file__).parents[3]


@pytest.mark.smoke
def test_readme(shared):
    """The example in its README runs as it stands there."""
    code = re.search(r"```python\n(.*?)```", (ROOT / "clients/python/README.md").read_text(), re.S)[1]
    code = re.sub(r"Client\(\[.*\)", "Client(**options)", code)
    exec(code, {"options": options(shared)})


@pytest.mark.slow
def test_install(tmp_path):
    """The command in its README installs the client."""
    install("python", tmp_path, **OFFLINE)
    done = subprocess.run([tmp_path / "venv/bin/python", "-c", "from ringfort import AsyncClient, Client, __file__; print(__file__)"],
                          cwd=tmp_path, env={"PYTHONPATH": INSTALLED}, text=True, capture_output=True)
    assert done.stdout.startswith(str(tmp_path / "venv")), done.stderr
    assert pathlib.Path(done.stdout.strip()).with_name("py.typed").exists()


def test_siblings(carts):  # noqa: F811
    """D23: all values, and a write that replaces them."""
    with ringfort.Client(**options(carts, table="carts")) as store:
        store.put("py", b"a")
        store.put("py", b"b")
        item = store.get("py", consistency="strong")
        assert sorted(item.siblings) == [b"a", b"b"] and "siblings=" in repr(item) and item == store.get("py")
        for one in (item, store.batch([store.Get("py")])[0], next(store.items("py", values=True)), next(store.watch("py"))):
            with pytest.raises(ringfort.SiblingsError, match="2 values"):
                store.put("py", one.value + b"c", context=one.context)
        store.put("py", b"ab", context=item.context)
        item = store.get("py", consistency="strong")
        assert item.value == b"ab" and len(item.siblings or ()) <= 1


def test_both_clients(shared):
    """Any bytes in keys and values; both clients have the same methods."""
    with ringfort.Client(**options(shared)) as store:
        written = store.put(b"\xff", b"\0one", ttl=100)
        item = store.get(b"\xff", consistency="strong")
        assert item.value == b"\0one" and item.version == written.version and item.expires_at
        store.delete(b"\xff")
        assert store.get(b"\xff", consistency="strong") is None
        results = store.batch([store.Put("c1", b"1"), store.Get("none"), store.Put("c2", b"2", ttl=0)])
        assert results[0].value == b"1" and results[1].status == 404 and results[2].code == "RF-INVALID-VALUE"
        with pytest.raises(ringfort.Error):
            ringfort.Client(**options(shared, table="none")).put("a", b"")
        with pytest.raises(ringfort.Error) as nobody:
            ringfort.Client("https://127.0.0.1:1", tries=2).put("a", b"")
        assert nobody.value.status == 0 and nobody.value.write_outcome == "not_applied"

    async def work():
        async with ringfort.AsyncClient(**options(shared)) as store:
            await asyncio.gather(*(store.put(f"async/{i}", b"x") for i in range(50)))
            return {item.key async for item in store.items(prefix="async/")}
    assert asyncio.run(work()) == {f"async/{i}" for i in range(50)}


def test_watch(shared):
    """D25: the present state, then each change, a delete too. With conditions and siblings beside it."""
    with ringfort.Client(**options(shared)) as store:
        seen = store.watch("py/watched")
        assert next(seen) is None
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            change = pool.submit(next, seen)
            written = store.put("py/watched", b"1", if_version="")
            assert change.result().version == written.version
            change = pool.submit(next, seen)
            store.delete("py/watched", if_version=written.version)
            assert change.result() is None
        with pytest.raises(ringfort.Conflict):
            store.put("py/watched", b"2", if_version=written.version)

    async def work():
        async with ringfort.AsyncClient(**options(shared)) as store:
            async for item in store.watch("py/watched"):
                if item is not None:
                    return item.value
                await store.put("py/watched", b"3")
    assert asyncio.run(work()) == b"3"


def test_answers(shared, tmp_path):
    """What is repeated, where and when: as in JavaScript."""
    with answering(shared, tmp_path, ANSWERS) as (urls, asked), ringfort.Client(**options(shared, urls=urls, hedging=False)) as store:
        assert store.put("a", b"1").version == "1"
        with pytest.raises(ringfort.Error) as empty:
            store.put("a", b"1")
        assert empty.value.status == 200 and empty.value.write_outcome == "unknown"
        assert store.get("a").value == b"1"
        seen = store.watch("a")
        assert [next(seen).version, next(seen).version] == ["1", "2"]
        check_asked(asked)


def test_the_outcome_of_all_tries(shared, tmp_path):
    """D17: a write is `not_applied` only if none of its tries can have been applied. That holds for both clients."""
    async def outcomes(store, done):
        found = []
        for _ in range(3):
            with pytest.raises(ringfort.Error) as failed:
                await done(store.put("a", b"1"))
            found.append(failed.value.write_outcome)
        found.append((await done(store.batch([store.Put("a", b"1")])))[0].write_outcome)
        await done(store.close())
        return found
    with answering(shared, tmp_path, DOUBTS * 2) as (urls, _):
        assert asyncio.run(outcomes(ringfort.Client(**options(shared, urls=urls, hedging=False)), lambda result: asyncio.sleep(0, result))) == OUTCOMES
        assert asyncio.run(outcomes(ringfort.AsyncClient(**options(shared, urls=urls, hedging=False)), lambda result: result)) == OUTCOMES


def test_close(shared):
    """A closed client refuses requests. A machine that does not answer costs no more than connecting may take."""
    with ringfort.Client(**options(shared)) as store:
        pass
    with pytest.raises(ringfort.Error, match="the client is closed"):
        store.get("a")
    began = time.monotonic()
    with silent() as url, pytest.raises(ringfort.Error):
        next(ringfort.Client(**options(shared, urls=url, tries=1, timeout=0.5)).watch("a"))
    assert time.monotonic() - began < 15


@pytest.mark.slow
def test_many_watchers(shared):
    """D25: each has a connection, and so other requests find one."""
    keys = [f"py/many/{i}" for i in range(120)]

    async def work():
        async with ringfort.AsyncClient(**options(shared)) as store:
            seen = [store.watch(key) for key in keys]
            assert set(await asyncio.gather(*(anext(one) for one in seen))) == {None}
            changes = [asyncio.ensure_future(anext(one)) for one in seen]
            await asyncio.to_thread(until, lambda: sum(node.metric("ringfort_client_connections") for node in shared.nodes) >= 120,
                                    "all are connected", 25)
            await store.batch([store.Put(key, b"1") for key in keys])
            assert {item.value for item in await asyncio.gather(*changes)} == {b"1"}
    asyncio.run(work())


def test_a_conflict_of_the_caller(shared):
    """`update` repeats only its own."""
    def change(_):
        raise ringfort.Conflict(412, {"detail": "mine"})
    with ringfort.Client(**options(shared)) as store, pytest.raises(ringfort.Conflict, match="mine"):
        store.update("py/caller", change)


def test_the_same_methods():
    """Both clients have the same methods with the same parameters."""
    def methods(client):
        return {name: [str(one) for one in inspect.signature(method).parameters.values()]
                for name, method in vars(client).items() if name[0] != "_"}
    assert methods(ringfort.Client) == methods(ringfort.AsyncClient) and len(methods(ringfort.Client)) == 23


def test_routes():
    """D21: with `route`, eventual reads meet a node that has the key: no node asks another one. Keys of every length."""
    with Cluster(5) as big:
        keys = [("k" * length).encode() for length in (*range(1, 20), 64, 65, 128, 129, 200, 240)]

        def asked():
            return sum(node.metric("ringfort_replica_operations_total") for node in big.nodes)
        with ringfort.Client(**options(big, route=True, hedging=False)) as store:
            for key in keys:
                assert big.nodes[0].put(key.decode(), key, w=3).status_code == 201  # no replica is still writing afterwards
            before = asked()
            assert [store.get(key).value for key in keys] == keys
            assert asked() == before
        with ringfort.Client(**options(big, urls=big.nodes[0].url)) as store:
            assert [store.get(key).value for key in keys] == keys
        assert asked() > before, "without it, a client with one URL makes them"


def test_nodes_that_are_gone(shared):
    """A client that routes goes on without the nodes of its `urls`, also when it is time to read the ring again."""
    with ringfort.Client(**options(shared, route=True)) as store:
        store.put("gone", b"1")
        store._routes.urls, store._routes.due = ["https://127.0.0.1:1"], {}
        store._routes.names.track(store._routes.urls)
        assert store.get("gone", consistency="strong").value == b"1" and store._routes.due != {}


def test_a_dead_node(cluster):
    """Requests go on through the other nodes, and updates from several threads count once."""
    cluster.nodes[1].kill()

    def add(_):
        with ringfort.Client(**options(cluster)) as store:
            for _ in range(10):
                store.update("n", lambda old: b"%d" % (int(old or 0) + 1))
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(add, range(4)))
    with ringfort.Client(**options(cluster)) as store:
        assert store.get("n", consistency="strong").value == b"40"


@pytest.mark.parametrize("keys", [True, False])
def test_writes_without_keys(shared, monkeypatch, keys):
    """With idempotency_keys off, writes carry no key."""
    with ringfort.Client(**options(shared, urls=shared.nodes[0].url, idempotency_keys=keys)) as store:
        sent, send = [], store._send
        monkeypatch.setattr(store, "_send", lambda request, due: sent.append("Idempotency-Key" in request.headers) or send(request, due))
        store.put("plain", "1")
        store.delete("plain")
        store.batch([store.Put("plain", "2")])
    assert sent == [keys] * 3
