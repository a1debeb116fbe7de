"""The client in clients/js, against a real cluster."""
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest
from harness.clients import ANSWERS, DOUBTS, OUTCOMES, answering, check_asked, install, run, silent
from harness.cluster import Cluster

ROOT = pathlib.Path(__file__).parents[3]


@pytest.mark.smoke
def test_readme(shared):
    """The example in its README runs as it stands there."""
    code = re.search(r"```js\n(.*?)```", (ROOT / "clients/js/README.md").read_text(), re.S)[1]
    code = "\n".join(line for line in code.splitlines() if not line.startswith(("import", "const store", "store.close")))
    run(shared, code)


@pytest.mark.needs("npm")
def test_install(tmp_path):
    """The command in its README installs the client without a network. It is copied, so a file that package.json forgets is missing."""
    (tmp_path / "package.json").write_text("{}")
    install("js", tmp_path, PATH=os.environ["PATH"], npm_config_offline="true", npm_config_install_links="true")
    shutil.rmtree(tmp_path / "clients")
    subprocess.run(["node", "--input-type=module"], input='import { Client } from "ringfort"; new Client("https://a").close();',
                   text=True, cwd=tmp_path, check=True)
    assert (tmp_path / "node_modules/ringfort/ringfort.d.ts").exists()


@pytest.mark.slow
def test_methods(shared):
    """Any bytes, conditions, errors of a batch, listings, and errors when nobody answers."""
    assert run(shared, """
        const key = Buffer.from([255, 0]);
        const written = await store.put(key, Buffer.from([0, 1, 255]), { ttl: 100 });
        const item = await store.get(key, { consistency: "strong" });
        show(item.value.toString("hex"), item.version === written.version, item.expiresAt > Date.now());
        await store.put(key, "new", { ifVersion: item.version });
        await store.put(key, "late", { ifVersion: item.version }).catch((error) => show(error instanceof Conflict));
        await store.put(key, "first", { ifVersion: "" }).catch((error) => show(error instanceof Conflict));
        await store.delete(key);
        show(await store.get(key, { consistency: "strong" }));
        const results = await store.batch([{ op: "put", key: "js/1", value: "x" }, { op: "get", key: "js/none" }, { op: "put", key: "js/2", value: "y", ttl: 0 }]);
        show(results[0].value.toString(), results[1].status, results[2].code);
        await Promise.all(Array.from({ length: 50 }, (_, i) => store.put(`js/many/${i}`, "x")));
        const keys = new Set();
        for await (const { key } of store.items({ prefix: "js/many/" })) keys.add(key);
        show(keys.size);
        await new Client("https://127.0.0.1:1", { tries: 2 }).put("a", "").catch((error) => show(error.status, error.writeOutcome));
    """) == ["0001ff", True, True, True, True, None, "x", 404, "RF-INVALID-VALUE", 50, 0, "not_applied"]


def test_watch(shared):
    """D25: the present state, then each change, a delete too."""
    assert run(shared, """
        const seen = store.watch("js/watched");
        show((await seen.next()).value);
        for (const value of ["1", "2", null]) {
            const next = seen.next();
            await (value === null ? store.delete("js/watched") : store.put("js/watched", value));
            const item = (await next).value;
            show(item && item.value.toString());
        }
    """) == [None, "1", "2", None]


def test_answers(shared, tmp_path):
    """What is repeated, where and when: as in Python."""
    with answering(shared, tmp_path, ANSWERS) as (urls, asked):
        assert run(shared, f"""
            const site = new Client({json.dumps(urls)}, options);
            show((await site.put("a", "1")).version);
            await site.put("a", "1").catch((error) => show(error.status, error.writeOutcome));
            show((await site.get("a")).value.toString());
            const seen = site.watch("a");
            show((await seen.next()).value.version, (await seen.next()).value.version);
            site.close();
        """, hedging=False) == ["1", 200, "unknown", "1", "1", "2"]
        check_asked(asked)


def test_the_outcome_of_all_tries(shared, tmp_path):
    """D17: a write is `not_applied` only if none of its tries can have been applied."""
    with answering(shared, tmp_path, DOUBTS) as (urls, _):
        assert run(shared, f"""
            const site = new Client({json.dumps(urls)}, options);
            for (let i = 0; i < 3; i++) await site.put("a", "1").catch((error) => show(error.writeOutcome));
            show((await site.batch([{{ op: "put", key: "a", value: "1" }}]))[0].writeOutcome);
            site.close();
        """, hedging=False) == OUTCOMES


def test_close(shared):
    """`close` ends what still runs, so the process ends. A machine that does not answer costs no more than connecting may take."""
    with silent() as url:
        assert run(shared, f"""
            const seen = store.watch("js/closed");
            await seen.next();
            const next = seen.next().catch((error) => show(error.message));
            for (let i = 0; i < 20; i++) await store.get("js/closed"); // on one connection
            store.close();
            await next;
            await store.put("js/closed", "").catch((error) => show(error.writeOutcome));
            const began = Date.now();
            const lost = new Client("{url}", {{ ...options, tries: 1, timeout: 500 }});
            await lost.watch("a").next().catch((error) => show(error.status));
            show(Date.now() - began < 15000);
        """) == ["no node responds: the client is closed (0)", "not_applied", 0, True]


def test_siblings(carts):  # noqa: F811
    """All values, and a write that replaces them."""
    assert run(carts, """
        await store.put("js", "a");
        await store.put("js", "b");
        const item = await store.get("js", { consistency: "strong" });
        show(item.siblings.map(String).sort().join());
        const listed = (await store.items({ prefix: "js", values: true }).next()).value, watched = (await store.watch("js").next()).value;
        for (const one of [item, listed, watched, ...await store.batch([{ op: "get", key: "js" }])]) {
            try { await store.put("js", one.value + "c", { context: one.context }); } catch (error) { show(error.name); }
        }
        await store.put("js", "ab", { context: item.context });
        show((await store.get("js", { consistency: "strong" })).value.toString());
    """, table="carts") == ["a,b", *4 * ["SiblingsError"], "ab"]


@pytest.mark.scenario
def test_routes():
    """D21: eventual reads go to a replica, so no node asks another one. With one URL, that needs `route`. Keys of every length."""
    keys = ["k" * length for length in (*range(1, 20), 64, 65, 128, 129, 200, 240)]
    read = f"for (const key of {json.dumps(keys)}) show((await store.get(key)).value.toString());"
    with Cluster(5) as big:
        def asked():
            return sum(node.metric("ringfort_replica_operations_total") for node in big.nodes)
        for key in keys:
            assert big.nodes[0].put(key, key, w=3).status_code == 201
        before = asked()
        one_url = "store.urls.length = 1;"
        assert run(big, one_url + read, route=True, hedging=False) == run(big, read, hedging=False) == keys
        assert asked() == before
        assert run(big, one_url + read) == keys
        assert asked() > before, "without it they do"


def test_nodes_that_are_gone(shared):
    """A client that routes goes on without the nodes of its URLs, also when it is time to read the ring again."""
    assert run(shared, """
        await store.put("gone", "1");
        store.urls = ["https://127.0.0.1:1"];
        store.ringDue.clear();
        show((await store.get("gone", { consistency: "strong" })).value.toString(), store.ringDue.size !== 0);
    """, route=True) == ["1", True]


@pytest.mark.slow
def test_a_dead_node(cluster):
    """Requests go on through the other nodes, and updates count once."""
    cluster.nodes[1].kill()
    assert run(cluster, """
        const add = async () => { for (let i = 0; i < 10; i++) await store.update("n", (old) => `${Number(old ?? 0) + 1}`); };
        await Promise.all([add(), add(), add(), add()]);
        show((await store.get("n", { consistency: "strong" })).value.toString());
    """, route=True) == ["40"]


def test_writes_without_keys(shared):
    """With idempotencyKeys off, writes carry no key. Method: a stand-in for https.request notes which requests have one."""
    code = """const https = (await import("node:https")).default, request = https.request;
https.request = (url, given) => (given.method === "GET" || show("Idempotency-Key" in given.headers), request(url, given));
await store.put("plain", "1"); await store.delete("plain"); await store.batch([{ op: "put", key: "plain", value: "2" }]);"""
    assert run(shared, code, hedging=False) == [True] * 3
    assert run(shared, code, hedging=False, idempotencyKeys=False) == [False] * 3
