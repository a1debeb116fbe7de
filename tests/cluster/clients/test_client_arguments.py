"""Both clients with arguments as people pass them, and installed from a Git URL."""
import asyncio
import datetime
import inspect
import json
import os
import pathlib
import pickle
import shutil
import subprocess

import pytest
import ringfort
from harness.clients import answering, options, run as run_js
from harness.cluster import BIN, Cluster
from harness.edge import make_cert
from harness.python_packages import OFFLINE
from harness.tables import make_table

ROOT = pathlib.Path(__file__).parents[3]


@pytest.fixture(scope="module")
def site():
    """Four nodes, and a table with one copy: its keys lie elsewhere than those of `default`."""
    with Cluster(nodes=4) as cluster:
        table = "version: 1\ntable: other\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n"
        assert cluster.nodes[0].request("PUT", "/admin/v1/tables/other", data=table).ok
        cluster.cli("dev", "cert", "role", "admin")
        yield cluster


def variables(site):
    return {"RINGFORT_URL": ", ".join(f"{node.url}/" for node in site.nodes), "RINGFORT_CA": str(site.dir / "ca.crt"), "RINGFORT_TOKEN": site.token + "\n"}


@pytest.mark.parametrize("route", [False, True])
def test_python_takes_a_table_for_each_call(site, route):
    key = f"py-{route}"
    with ringfort.Client(**options(site, route=route, timeout=60)) as store:
        store.put(key, "ä", table="other")
        assert store.get(key, "strong") is None and store.get(key, table="other").value == "ä".encode()
        assert store.update(key, lambda old: old.decode() + "!", table="other").value == "ä!".encode()
        assert next(store.watch(key, table="other")).value == "ä!".encode()
        assert [item.key for item in store.items(key, table="other")] == [key]
        found, absent = store.batch([store.Get(key), store.Get(key, table="default")], table="other")
        assert found.value == "ä!".encode() and absent.status == 404
        store.delete(key, table="other")
        assert store.get(key, table="other") is None

    async def later():
        async with ringfort.AsyncClient(**options(site, route=route, timeout=60)) as store:
            await store.batch([store.Put(key, "async", table="other")])
            return [item.value async for item in store.items(key, values=True, table="other")], await store.get(key, "strong")
    assert asyncio.run(later()) == ([b"async"], None)


def test_python_arguments(site, monkeypatch):
    for name, value in variables(site).items():
        monkeypatch.setenv(name, value)
    with ringfort.Client(timeout=datetime.timedelta(seconds=30)) as store:
        for ttl, seconds in ((datetime.timedelta(hours=1), 3600), (90.0, 90), (datetime.timedelta(seconds=99.5), 100)):
            item = store.put(bytearray(b"k"), memoryview(b"v"), ttl=ttl)
            assert item.expires_at - item.timestamp == seconds * 1000
        with pytest.raises(TypeError, match="not int"):
            store.put("k", 5)
        with pytest.raises(ringfort.Error, match="/key: a key has 1 to 2048 bytes"):
            store.put("", "v")
    monkeypatch.setenv("RINGFORT_TOKEN", "wrong")
    for credential in ({"token_file": site.dir / "token"}, {"client_cert": site.dir / "role-admin.crt", "client_key": site.dir / "role-admin.key"}):
        with ringfort.Client(site.nodes[0].url + "/", ca=site.dir / "ca.crt", **credential) as store:
            assert store.get("k", "strong").value == b"v"
    with pytest.raises(FileNotFoundError, match="none.crt"):
        ringfort.Client(ca="none.crt")
    with pytest.raises(ValueError, match="https://host:7443"):
        ringfort.Client("localhost:7443")


def test_python_takes_bytes_as_a_prefix(site):
    with ringfort.Client(**options(site)) as store:
        for key in (b"raw:a", b"raw:\xff1", b"raw:\xfe1"):
            store.put(key, "v")
        assert len(list(store.items(b"raw:"))) == 3 and [item.key for item in store.items(b"raw:\xff")] == [b"raw:\xff1"]


def test_js_does_not_list_all_keys_for_a_misplaced_prefix(site):
    assert run_js(site, """show(await store.items("user:").next().catch((error) => error.name));""") == ["TypeError"]


def test_js_refuses_options_that_are_no_object(site):
    """`put(key, value, 60)` would store an item that never expires."""
    assert run_js(site, """
        const calls = [() => store.put("no-object", "v", 60), () => store.get("k", "strong"), () => store.delete("k", true),
          () => store.update("no-object", () => "v", 60), () => store.watch("k", "other").next(), () => store.batch([], ["strong"]),
          () => store.items(Buffer.from("")).next(), () => store.put("no-object", "v", new Date()), async () => new Client(store.urls, "rft_0123")];
        for (const call of calls) show(await call().then(() => "accepted", (error) => `${error.name} ${/options/.test(error.message)}`));
        show(await store.get("no-object", { consistency: "strong" }));""") == ["TypeError true"] * 9 + [None]


def test_js_refuses_what_would_be_dropped_or_changed(site):
    assert run_js(site, r"""
        const put = (more) => () => store.put("dropped", "v", more), half = "half\ud83d";
        const inBatch = (more) => () => store.batch([{ op: "put", key: "dropped", value: "v", ...more }]);
        const wrong = [{ ttl: NaN }, { ttl: Infinity }, { ttl: new Date(NaN) }, { w: NaN }, { if_version: "1" }, { ifMatch: "1" }];
        const calls = [...wrong.map(put), ...wrong.map(inBatch), inBatch({ ifVersion: "" }), () => store.delete("dropped", { w: NaN }),
          () => store.update("dropped", () => "v", { ttl: NaN }), () => store.get(half), () => store.watch(half).next(),
          () => store.items({ prefix: half }).next(),
          ...[{ tries: 0 }, { tries: NaN }, { tries: 1.5 }, { timeout: 0 }, { timeout: NaN }].map((more) => async () => new Client(more))];
        for (const call of calls) show(await call().then(() => "accepted", (error) => error.name));
        show(await store.get("dropped", { consistency: "strong" }));""") == ["TypeError"] * 23 + [None]


def test_js_takes_settings_as_text(site):
    """As they come from variables."""
    assert run_js(site, """
        const item = await store.put("text 😀", "v", { ttl: 99.5 });
        show(item.expiresAt - item.timestamp, store.route);
        await new Client("https://127.0.0.1:1", options).get("k").catch((error) => show(error.status));
    """, tries="2", timeout="Infinity", route="false") == [100_000, False, 0]


def test_python_refuses_wrong_numbers(site):
    for name, value in (("tries", 0), ("tries", "3"), ("timeout", 0), ("timeout", float("nan")), ("timeout", "5")):
        with pytest.raises(ValueError, match=name):
            ringfort.Client(**options(site, **{name: value}))
    with ringfort.Client(**options(site, timeout=float("inf"))) as store:
        for name, value in (("ttl", float("nan")), ("ttl", float("inf")), ("if_version", 0)):
            with pytest.raises((ValueError, TypeError), match=name):
                store.put("wrong-number", "v", **{name: value})
        assert store.batch([{**store.Put("wrong-number", "v"), "if_version": "1"}])[0].status == 422
        assert store.get("wrong-number", "strong") is None


@pytest.mark.parametrize("kind", [ringfort.Error, ringfort.Conflict, ringfort.SiblingsError])
def test_python_errors_pass_between_processes(kind):
    error = kind(412, {"code": "RF-PRECONDITION-FAILED", "detail": "another version", "write_outcome": "not_applied"})
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), vars(copy)) == (kind, str(error), vars(error))


def test_a_change_is_not_returned_as_the_value(site):
    make_table(site, "counts", "conflict: {plugin: conflict-crdt, options: {type: counter}}")
    with ringfort.Client(**options(site, table="counts", timeout=60)) as store:
        assert [store.put("n", "1").value, store.batch([store.Put("n", "2")])[0].value] == [b"", b""]
    assert run_js(site, """
        const items = [await store.put("n", "3"), ...await store.batch([{ op: "put", key: "n", value: "4" }])];
        show(...[...items, await store.get("n", { consistency: "strong" })].map(({ value }) => `${value}`));""", table="counts") == ["", "", "10"]


@pytest.mark.slow
@pytest.mark.parametrize(("later", "outcome"), [("RF-STARTING", "not_applied"), (None, "unknown")])
def test_the_best_answer_of_all_tries(site, tmp_path, later, outcome):
    """Two nodes answer, or one does and the other closes the connection. The third is dead."""
    answers = [code and (503, {}, {"code": code, "retryable": True, "write_outcome": "not_applied"}) for code in ("RF-QUORUM-UNAVAILABLE", later)]
    with answering(site, tmp_path, answers * 2) as (urls, _):
        urls = [*urls, "https://127.0.0.1:1"]
        with ringfort.Client(**options(site, urls=urls, tries=3, hedging=False)) as store, pytest.raises(ringfort.Error) as failed:
            store.put("k", "v")
        in_js = run_js(site, f"store.urls = {urls}; await store.put('k', 'v').catch((error) => show(error.code, error.writeOutcome));", tries=3, hedging=False)
    assert [failed.value.code, failed.value.write_outcome] == in_js == ["RF-QUORUM-UNAVAILABLE", outcome]


def test_a_write_that_finds_no_ring_is_not_applied(site):
    with ringfort.Client("https://127.0.0.1:1", tries=1, route=True) as store, pytest.raises(ringfort.Error) as failed:
        store.put("k", "v")
    in_js = run_js(site, "store.urls = ['https://127.0.0.1:1']; await store.put('k', 'v').catch((error) => show(error.writeOutcome));", tries=1, route=True)
    assert [failed.value.write_outcome] == in_js == ["not_applied"]


@pytest.mark.slow
def test_js_leaves_a_connection_that_was_closed_while_it_was_busy(configured):
    cluster = configured(nodes=1)
    assert run_js(cluster, f"""
        const {{ execFileSync }} = await import("node:child_process");
        for (const end of ["stop", "kill"]) {{
          await store.get("k");
          for (const word of [end, "start"]) execFileSync("{BIN}/ringfort", ["dev", word, "n1", "--dir", "{cluster.dir}"], {{ stdio: "ignore" }});
          show(await store.put(end, "v", {{ ifVersion: "" }}).then(() => "stored", (error) => error.message));
        }}""") == ["stored", "stored"]


def run_js_with_server(site, folder, code):
    """The code gets `client`, which tries once, and its `server` in the same process. The client's intervals pass only with `tick()`.
    `waiting` has the connections that the server has not begun to serve, and `all(list, n)` waits until a list has n entries."""
    cert, key = make_cert(site.dir, "ringfort://dev/role/site", folder / "site")
    return run_js(site, f"const identity = {{ cert: readFileSync('{cert}'), key: readFileSync('{key}') }};" + """
        const intervals = new Set(), waiting = [], tick = () => intervals.forEach((check) => check());
        globalThis.setInterval = (check) => (intervals.add(check), check);
        globalThis.clearInterval = (check) => intervals.delete(check);
        const all = async (list, n) => { while (list.length < n) await new Promise((done) => setTimeout(done, 5)); };
        const server = (await import("node:https")).createServer({ ...identity, keepAliveTimeout: 0 });
        const door = (await import("node:net")).createServer({ pauseOnConnect: true }, (socket) => waiting.push(socket));
        await new Promise((done) => door.listen(0, "127.0.0.1", done));
        const client = new Client(`https://127.0.0.1:${door.address().port}`, { ...options, tries: 1, timeout: 600000, hedging: false, maxConnections: 300 });
        """ + code + """
        console.log(JSON.stringify(shown));
        process.exit();""")


@pytest.mark.slow
def test_js_keeps_the_connections_of_many_calls(site, tmp_path):
    """By default, Node closes all but 256 after each burst of calls, so that every burst opens some. The server answers when it has
    all requests, so that each needs a connection of its own."""
    assert run_js_with_server(site, tmp_path, """
        const asked = [];
        door.on("connection", (socket) => server.emit("connection", socket));
        server.on("request", (_, response) => asked.push(response) === 270 && asked.splice(0).forEach((one) => one.end('{"version":"1"}')));
        for (let burst = 0; burst < 2; burst++) {
          await Promise.all(Array.from({ length: 270 }, () => client.get("k")));
          show(waiting.splice(0).length);
        }""") == [270, 0]


def test_js_waits_for_handshakes_while_others_complete(site, tmp_path):
    """The server takes four checks for each handshake of a burst, and then falls silent. Six checks without a handshake end a wait."""
    assert run_js_with_server(site, tmp_path, """
        server.on("request", (_, response) => response.end('{"version":"1"}'));
        for (let i = 0; i < 6; i++) client.get("k").then(() => "answered", (error) => error.message).then(show);
        await all(waiting, 6);
        for (let i = 1; i <= 5; i++) {
          for (let check = 0; check < 4; check++) tick();
          server.emit("connection", waiting.pop());
          await all(shown, i);
        }
        for (let check = 0; check < 7; check++) tick();
        await all(shown, 6);
        show(intervals.size);""") == ["answered"] * 5 + ["no node responds: timeout (0)", 0]


def test_clients_list_on_more_nodes_than_copies(site):
    """More keys than a page of the clients has, from a table with three copies and from one with a single copy."""
    keys = sorted(f"listed/{i}" for i in range(1100))
    with ringfort.Client(**options(site, timeout=60, idempotency_keys=False)) as store:
        for table in ("default", "other"):
            for start in range(0, len(keys), 100):
                written = store.batch([store.Put(key, key) for key in keys[start:start + 100]], table=table)
                assert [one for one in written if isinstance(one, ringfort.Error)] == []
            assert sorted((item.key, item.value) for item in store.items("listed/", True, table=table)) == [(key, key.encode()) for key in keys]
    listed = run_js(site, """
        for (const table of ["default", "other"]) {
          const found = [];
          for await (const item of store.items({ prefix: "listed/", table })) found.push(item.key);
          show(found.sort());
        }""", timeout=60000)
    assert listed == [keys, keys]


def test_python_has_docstrings():
    for kind in (getattr(ringfort, name) for name in ringfort.__all__):
        methods = [method for name, method in inspect.getmembers(kind, inspect.isfunction) if not name.startswith("_")]
        assert [one for one in (kind, *methods) if not one.__doc__] == []


@pytest.mark.parametrize("route", [False, True])
def test_js_takes_a_table_for_each_call(site, route):
    assert run_js(site, f"const key = 'js-{route}';" + """
        const other = { table: "other" }, text = (item) => item.value.toString();
        await store.put(key, "a", other);
        show(await store.get(key, { consistency: "strong" }), text(await store.get(key, other)));
        show(text(await store.update(key, (old) => `${old}b`, other)), text((await store.watch(key, other).next()).value));
        for await (const item of store.items({ ...other, prefix: key, values: true })) show(text(item));
        const [found, absent] = await store.batch([{ op: "get", key }, { op: "get", key, table: "default" }], other);
        await store.delete(key, other);
        show(text(found), absent.status, await store.get(key, other));""", route=route, timeout=60000) == [None, "a", "ab", "ab", "ab", "ab", 404, None]


def test_js_arguments(site):
    script = f"""import {{ Client }} from {json.dumps(str(ROOT / "clients/js/ringfort.js"))};
        const dir = {json.dumps(str(site.dir))}, store = new Client();
        await store.put("js", new TextEncoder().encode("v").buffer, {{ tabel: "other" }});
        for (const wrong of [["", "v"], ["k", 5], ["k", "v", {{ ifVersion: null }}]]) {{
          await store.put(...wrong).catch((error) => console.log(error.message));
        }}
        store.close();
        process.env.RINGFORT_TOKEN = "wrong";
        const certificate = {{ clientCert: `${{dir}}/role-admin.crt`, clientKey: new URL(`file://${{dir}}/role-admin.key`) }};
        for (const credential of [{{ tokenFile: `${{dir}}/token` }}, certificate]) {{
          const other = new Client({{ ca: `${{dir}}/ca.crt`, ...credential }});
          console.log((await other.get("js", {{ consistency: "strong" }})).value.toString());
          other.close();
        }}"""
    done = subprocess.run(["node", "--input-type=module"], input=script, env={**os.environ, **variables(site)}, text=True,
                          capture_output=True, timeout=120, check=False)
    empty, number, null, *values = done.stdout.splitlines() or pytest.fail(done.stderr)
    assert "/key: a key has 1 to 2048 bytes" in empty and "not number" in number and "ifVersion" in null and values == ["v", "v"]
    assert 'put has no option "tabel"' in done.stderr


@pytest.mark.needs("npm")
def test_installed_from_git(site, tmp_path):
    repository, project = tmp_path / "ringfort", tmp_path / "project"
    shutil.copytree(ROOT / "clients", repository / "clients", ignore=shutil.ignore_patterns("__pycache__", "build", "*.egg-info"))
    shutil.copy(ROOT / "package.json", repository)
    project.mkdir()
    (project / "package.json").write_text("{}")
    script = f"""
        git -C {repository} init -q && git -C {repository} add . && git -C {repository} -c user.name=test -c user.email=test@example.com commit -qm test
        python3 -m venv venv
        venv/bin/pip install -q --no-index --no-build-isolation 'git+file://{repository}#subdirectory=clients/python'
        npm install --silent --no-audit --no-update-notifier git+file://{repository}
        rm -rf {repository}
        venv/bin/python -c 'import ringfort; ringfort.Client().put("git", "both")'
        node --input-type=module -e 'import {{ Client }} from "ringfort"; const store = new Client();
            console.log(`${{(await store.get("git", {{ consistency: "strong" }})).value}}`); store.close()'
    """
    done = subprocess.run(["bash", "-ec", script], cwd=project, env={"PATH": os.environ["PATH"], "HOME": str(tmp_path), **OFFLINE, **variables(site)},
                          text=True, capture_output=True, timeout=300, check=False)
    assert done.stdout == "both\n", done.stderr
    assert json.loads((ROOT / "package.json").read_text())["version"] == json.loads((ROOT / "clients/js/package.json").read_text())["version"]
