"""Key groups through both clients, the command line and the manual's commands, on more nodes than copies."""
import asyncio
import json
import os
import re
import subprocess

import pytest
import ringfort
from harness import manual
from harness.clients import answering, options, run as run_js
from harness.cluster import BIN, ROOT, Cluster, until
from harness.tables import apply

ANN = [f"ann/{i:04}" for i in range(1030)]  # more than a page
BINARY = [b"\xff\0/" + rest for rest in (b"", b"\0", b" ", b"%41&", b"+", "ü".encode(), b"\xfe", b"\xff", b"\xff\xff")]
RULES = {"shop": {"delimiter": "/", "parts": 1}, "copy": {"delimiter": "/", "parts": 1}, "odd": {"delimiter": "éé", "parts": 2}}
KEYS_JS = """const keys = async (range, client = store) => {
  const found = [];
  for await (const { key } of client.items(range)) found.push(typeof key === "string" ? key : key.toString("hex"));
  return found;
};
const why = (promise) => promise.then(() => "no error", (error) => error.message);
"""
MISTAKES = [({"prefix": "ann", "reverse": True}, "only within one key group"),
            ({"start": "ann/1", "end": "bob/1"}, "only within one key group"),
            ({"start": "ann/2", "end": "ann/1", "reverse": True}, "start is above end"),
            ({"prefix": "ann/", "start": "ann/", "table": "default"}, "a table with key_groups")]
RANGES = [({"prefix": "ann/"}, ANN),
          ({"prefix": "ann/", "reverse": True, "limit": 1010}, ANN[::-1][:1010]),
          ({"start": ANN[5], "end": ANN[9]}, ANN[5:9]),
          ({"prefix": "ann/001", "start": ANN[15], "reverse": True}, ANN[19:14:-1]),
          ({"prefix": "ann/", "end": ANN[0]}, [])]


def definition(table, rule):
    return f"version: 1\ntable: {table}\nkey_groups: {json.dumps(rule)}\n"


@pytest.fixture(scope="module")
def site():
    with Cluster(4) as cluster:
        for table, rule in RULES.items():
            assert apply(cluster.nodes[0], definition(table, rule), table).ok
        until(lambda: all(node.request("GET", f"/api/v1/ring?table={table}").ok for node in cluster.nodes for table in RULES), "the tables")
        keys = [*ANN, *BINARY, "ann", "anna/1", "bob/1"][::-1]
        with ringfort.Client(**options(cluster, table="shop", timeout=60)) as client:
            for at in range(0, len(keys), 200):
                assert all(isinstance(one, ringfort.Item) for one in client.batch(client.Put(key, key, w=3) for key in keys[at:at + 200]))
        yield cluster


@pytest.fixture
def store(site):
    with ringfort.Client(**options(site, table="shop", route=True, hedging=False)) as client:
        yield client


def keys_of(items):
    return [item.key for item in items]


def flags(query):
    return [f"--{name}" if value is True else f"--{name}={value}" for name, value in {"table": "shop", **query}.items()]


def environment(site):
    return {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", "RINGFORT_URL": site.nodes[0].url, "RINGFORT_TOKEN": site.token,
            "RINGFORT_CA": str(site.dir / "ca.crt")}


def output(site, *words, **more):
    done = subprocess.run([BIN / "ringfort", *words], env=environment(site), text=True, capture_output=True, timeout=300, **more)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
def test_ranges(site, store):
    """All four ways to list give the same keys in the same order, also across pages."""
    async def listed(query):
        async with ringfort.AsyncClient(**options(site, table="shop")) as client:
            return [item.key async for item in client.items(**query)]
    for query, keys in RANGES:
        assert keys_of(store.items(**query)) == asyncio.run(listed(query)) == output(site, "ls", *flags(query)).split() == keys
    code = f"for (const [range] of {json.dumps(RANGES)}) show(await keys(range)); show(await keys({{ limit: 0 }}));"
    assert run_js(site, KEYS_JS + code, table="shop") == [keys for _, keys in RANGES] + [[]]
    assert list(store.items(limit=0)) == [] and len(list(store.items(limit=3))) == 3


def test_binary_keys(site, store):
    assert [item.value for item in store.items(BINARY[0], True, reverse=True)] == BINARY[::-1]
    assert [keys_of(store.items(start=key, end=BINARY[-1])) for key in BINARY] == [BINARY[i:-1] for i in range(len(BINARY))]
    texts = [key.hex() for key in BINARY]
    code = f"""const all = {texts}.map((text) => new Uint8Array(Buffer.from(text, "hex")));
               for (const start of all) show(await keys({{ prefix: all[0], start, end: all.at(-1) }}));"""
    assert run_js(site, KEYS_JS + code, table="shop", route=True) == [texts[i:-1] for i in range(len(texts))]


@pytest.mark.slow
def test_mistakes(site, store):
    """Each refusal has the node's reason."""
    in_js = run_js(site, KEYS_JS + f"for (const [range] of {json.dumps(MISTAKES)}) show(await why(keys(range)));", table="shop")
    for (query, reason), message in zip(MISTAKES, in_js, strict=True):
        assert reason in message
        for method in (store.items, store.watch_items):
            with pytest.raises(ringfort.Error, match=reason):
                next(method(**query))
        for command in ("ls", "export", "watch"):
            assert reason in site.ask(site.nodes[0], command, *flags(query), code=1)
    assert "not for a KEY" in site.ask(site.nodes[0], "watch", "ann/1", "--reverse", code=64)
    assert "one --prefix" in site.ask(site.nodes[0], "export", "--prefix=a", "--prefix=b", code=64)
    with pytest.raises(ValueError, match="limit"):
        next(store.items(limit=-1))
    with pytest.raises(ringfort.Error, match="not in order"):
        next(store.watch_items("ann/", limit=5, table="default"))


def test_one_request_and_no_page_without_order(site, tmp_path):
    """A full page ends a listing with a limit, though it has a cursor. A server that ignores `reverse` causes an error."""
    page = {"items": [{"key": key} for key in ANN[:20]], "cursor": "00"}
    latest = {"prefix": "ann/", "reverse": True, "limit": 20}
    with answering(site, tmp_path, [(200, {}, {**page, "ordered": True}), (200, {}, page)] * 2) as (urls, asked):
        with ringfort.Client(**options(site, urls=urls, hedging=False)) as client:
            assert keys_of(client.items(**latest)) == ANN[:20]
            with pytest.raises(ringfort.Error, match="not in order"):
                next(client.items(**latest))
        keys, message = run_js(site, KEYS_JS + f"""const other = new Client({urls}, options), latest = {json.dumps(latest)};
            show(await keys(latest, other), await why(keys(latest, other))); other.close();""", hedging=False)
        assert keys == ANN[:20] and "not in order" in message and len(asked) == 4


@pytest.mark.slow
def test_routes(site, store, monkeypatch):
    """The clients find the replicas that the nodes name, and send listings there."""
    node = site.nodes[0]
    assert node.request("GET", "/api/v1/ring?table=odd").json()["key_groups"] == RULES["odd"]
    assert "key_groups" not in node.request("GET", "/api/v1/ring?table=default").json()
    prefixes = [form.format(i) for i in range(8) for form in ("{}éébéé", "{}ééééé", "éééé{}", "{}éébééc" + "é" * 200)]
    keys = prefixes + [form.format(i) for i in range(4) for form in ("{}", "{}ééb", "{}ééé")]
    replicas = [sorted(one["client"] for one in node.request("GET", "/admin/v1/ring/locate", params={"table": "odd", "key": key}).json()["replicas"])
                for key in keys]
    asked, send = [], store._pool.send
    monkeypatch.setattr(store._pool, "send", lambda url, *rest: asked.append(url) or send(url, *rest))
    for prefix, nodes in zip(prefixes, replicas[:len(prefixes)], strict=True):
        assert not list(store.items(start=prefix, end=prefix + "z", table="odd")) and asked[-1].removeprefix("https://") in nodes
    assert [sorted(store._routes._rings["odd"].replicas(key.encode()).clients) for key in keys] == replicas
    *hosts, found = run_js(site, KEYS_JS + f"""const https = (await import("node:https")).default, request = https.request;
        let host;
        https.request = (url, ...rest) => {{ host = new URL(url).host; return request(url, ...rest); }};
        for (const prefix of {json.dumps(prefixes)}) {{ await keys({{ prefix }}); show(host); }}
        show({json.dumps(keys)}.map((key) => store.rings.get("odd").nodes(Buffer.from(key)).map((one) => one.client).sort()));""",
                           table="odd", route=True, hedging=False)
    assert found == replicas and all(host in nodes for host, nodes in zip(hosts, replicas[:len(prefixes)], strict=True))


def test_watches(site, store):
    """The end of a group can be followed although the whole is too large to be watched."""
    latest = store.watch_items("ann/", reverse=True, limit=2)
    assert keys_of(next(latest)) == [ANN[-1], ANN[-2]]
    command = [BIN / "ringfort", "watch", *flags({"prefix": "ann/", "start": ANN[-2], "limit": 3})]
    with subprocess.Popen(command, env=environment(site), text=True, stdout=subprocess.PIPE) as watch:
        try:
            assert [watch.stdout.readline().split()[1] for _ in range(2)] == ANN[-2:]
            store.put("ann/new", "1")
            assert watch.stdout.readline() == "put\tann/new\t1\n" and watch.wait(60) == 0
        finally:
            watch.kill()
    assert keys_of(next(latest)) == ["ann/new", ANN[-1]]
    assert run_js(site, """const latest = store.watchItems({ prefix: "ann/", reverse: true, limit: 1, values: true });
        const first = await latest.next(), [second] = await Promise.all([latest.next(), store.delete("ann/new")]);
        show(`${first.value[0].value}`, second.value.map(({ key }) => key));""", table="shop") == ["1", ANN[-1:]]

    async def follow():
        async with ringfort.AsyncClient(**options(site, table="shop")) as client:
            cart = client.watch_items("eve/")
            assert await anext(cart) == []
            return (await asyncio.gather(anext(cart), client.put("eve/1", "1")))[0]
    assert keys_of(asyncio.run(follow())) == ["eve/1"]


def test_export_and_import(site, store):
    def exported(*words):
        return [json.loads(line)["key"] for line in output(site, "export", "--table=shop", "--prefix=ann/", *words).splitlines()]
    assert exported() == ANN
    cursor = site.nodes[0].request("GET", "/api/v1/tables/shop/items?prefix=ann/&reverse=true&limit=1").json()["cursor"]
    assert exported("--reverse", "--cursor", cursor) == ANN[-2::-1]
    output(site, "import", "--table=copy", input=output(site, "export", "--table=shop"))
    original, copy = ({item.key: item.value for item in store.items(values=True, table=table)} for table in ("shop", "copy"))
    assert copy == original and copy.keys() >= {*ANN, *BINARY}


def test_table_commands(site, tmp_path):
    assert re.search(r'^shop .*\n  key_groups: {"delimiter": "/", "parts": 1}$', output(site, "table", "ls"), re.M)
    (tmp_path / "shop.yaml").write_text(output(site, "table", "show", "shop").replace("/", ":"))
    done = subprocess.run([BIN / "ringfort", "table", "diff", tmp_path / "shop.yaml"], env=environment(site), text=True, capture_output=True)
    assert re.search(r'key_groups.delimiter.*"/".*":"', done.stdout), done.stdout + done.stderr


def test_readmes_of_the_clients(site, store, capsys):
    def example(folder):
        return re.findall(rf"```{folder}\n(.*?)```", (ROOT / "clients" / folder / "README.md").read_text(), re.S)[1].replace("orders", "shop")
    exec(example("python"), {"store": store})
    assert capsys.readouterr().out == f"{ANN[:-21:-1]}\n"
    assert run_js(site, example("js").replace("console.log", "show")) == [*ANN[:-21:-1], ANN[:-21:-1]]


@pytest.mark.parametrize("page", ["key-groups.md", "modelling.md", "conditional.md", "indexes.md",
                                  *(pytest.param(page, marks=pytest.mark.slow) for page in ("updates.md", "import.md"))])
def test_manual(site, tmp_path, page):
    """The page's commands succeed in one shell, and print what stands below them."""
    manual.follow(manual.read(page), tmp_path, environment(site))
