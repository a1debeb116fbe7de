"""What the audit log says. src/server/http/README.md numbers its rules, and test_audit_file.py has those about the file."""
import base64
import collections
import json
import os
import re
import subprocess
import time

import httpx
import pytest
from harness import audit, clients
from harness.backups import backup
from harness.cluster import ROOT, Cluster, each, until
from harness.edge import Raw, make_cert, options
from harness.manual import scripts
from harness.plugins import take_plugins
from harness.rights import Client, make_token, set_role
from harness.shipped import client_of
from harness.tables import make_table

CARDS = "/api/v1/tables/cards"
DEV = {"who": "dev", "role": "admin", "from": "127.0.0.1"}
SECRET = "4111 1111 1111 1111"
INCR = [{"op": "incr", "path": ""}]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings=audit.SETTINGS) as one:
        for table in ("cards", "r_1", "w_1"):
            make_table(one, table, "indexes: {by_n: /n}")
        yield one


def ask(node, method, path, client=None, count=1, **more):
    """Returns the lines of the request."""
    name, headers = audit.traced()
    (client.ask(node, method, path, headers=headers, **more) if client else node.request(method, path, headers=headers, **more))
    return audit.lines_of(node, name, count)


def all_lines(node):
    return audit.read(node.dir / "audit.log")


def test_every_route_with_items_leaves_a_line(cluster):
    """A new route fails here until it has a line, or is named as one that shows no item."""
    node, value = cluster.nodes[0], {"table": "cards", "key": "walk", "value": "MQ=="}
    by_query, by_path = "/api/v1/item?table=cards&key=walk", f"{CARDS}/items/walk"
    calls = {"postItem": ("/api/v1/item", value, "put"), "putItem": ("/api/v1/item", value, "put"), "getItem": (by_query, None, "get"),
             "patchItem": (by_query, INCR, "update"), "deleteItem": (by_query, None, "delete"), "putRawItem": (by_path, 1, "put"),
             "getRawItem": (by_path, None, "get"), "patchRawItem": (by_path, INCR, "update"), "deleteRawItem": (by_path, None, "delete"),
             "listItems": (f"{CARDS}/items", None, "list"), "readChanges": (f"{CARDS}/changes", {}, "changes"), "readLog": (f"{CARDS}/log", None, "log"),
             "batch": ("/api/v1/batch", {"operations": [{"op": "put", **value}]}, "put"), "getTableStats": ("/admin/v1/tables/cards/stats", None, "stats"),
             "queryIndex": (f"{CARDS}/indexes/by_n/query", {}, "query"),
             "readRows": ("/admin/v1/tables/cards/rows", None, "backup"), "restoreRows": ("/admin/v1/tables/cards/rows?restore=1", None, "restore")}
    routes = {route["operationId"]: (method.upper(), path) for path, methods in node.request("GET", "/openapi.json").json()["paths"].items()
              for method, route in methods.items()}
    with_items = {name for name, (_, path) in routes.items() if path.startswith("/api/") or re.match(r"/admin/v1/tables/{name}/", path)}
    assert with_items - {"getRing", "checkTable", "probeQuorum", "listIndexStates"} == calls.keys()
    for name, (path, body, op) in calls.items():
        (line,) = ask(node, routes[name][0], path, json=body)
        assert line.items() >= {**DEV, "op": op, "table": "cards"}.items() and (line["status"] < "300" or op == "restore"), (name, line)
    for name, (method, path) in routes.items():
        if method != "GET" and name not in calls:  # the condition keeps the call from doing anything
            request, headers = audit.traced()
            node.request(method, re.sub(r"{\w+}", "none", path), headers={**headers, "If-Match": '"none"'})
            assert [(line["op"], line.get("status")) for line in audit.lines_of(node, request, 2)] == [("admin_call", None), ("admin", "412")], name


@pytest.mark.slow
def test_the_lists_choose_the_tables(cluster):
    """An update returns the value, so either list gives it a line."""
    node = cluster.nodes[1]
    for table in ("default", "r_1", "w_1", "cards"):
        for method in ("PUT", "GET", "PATCH", "DELETE"):
            assert node.request(method, f"/api/v1/tables/{table}/items/chosen", json={"PUT": 1, "PATCH": INCR}.get(method)).ok
    wanted = [("r_1", "get"), ("r_1", "update"), ("w_1", "put"), ("w_1", "update"), ("w_1", "delete"),
              *(("cards", op) for op in ("put", "get", "update", "delete"))]
    until(lambda: [(line["table"], line["op"]) for line in all_lines(node) if line.get("key") == "chosen"] == wanted, lambda: all_lines(node), 20)


@pytest.mark.slow
def test_batches_and_pages(cluster, tmp_path):
    node = cluster.nodes[0]
    operations = [{"op": "put", "key": f"page/{i}", "value": ""} for i in range(3)]
    operations += [{"op": "get", "key": "none"}, {"op": "get", "key": "k", "table": "default"}, {"op": "put", "key": "bad", "value": "", "ttl": -1}]
    lines = ask(node, "POST", "/api/v1/batch", count=5, json={"table": "cards", "operations": operations})
    assert [(line["op"], line["key"], line["status"]) for line in lines] == [
        *(("put", f"page/{i}", "201") for i in range(3)), ("get", "none", "404"), ("put", "bad", "422")]
    page = {**DEV, "table": "cards", "prefix": "page/", "items": "3", "status": "200"}
    assert ask(node, "GET", f"{CARDS}/items?prefix=page/") == ask(node, "GET", f"{CARDS}/items?prefix=page/&wait=1s") == [{**page, "op": "list"}]
    until(lambda: ask(node, "GET", f"{CARDS}/log?prefix=page/") == [{**page, "op": "log"}], "the log has the keys")
    cursor = node.request("POST", f"{CARDS}/changes?prefix=page/").json()["cursor"]
    assert ask(node, "POST", f"{CARDS}/changes?prefix=page/", json={"cursor": cursor}) == [{**page, "op": "changes"}]
    cursor = node.request("POST", f"{CARDS}/changes?prefix=page/", json={"cursor": cursor}).json()["cursor"]
    assert node.put("page/new", "", table="cards", w=3).ok
    assert ask(node, "POST", f"{CARDS}/changes?prefix=page/", json={"cursor": cursor})[0]["items"] == "1"
    assert all(node.put(f"saved{i}", "").ok for i in range(7))
    backup("create", "--to", tmp_path, "--table", "default", cluster=cluster)
    backup("restore", "--from", tmp_path, "--table", "default", "--as", "again", cluster=cluster)

    def total(op, table):
        return sum(int(line.get("items", 0)) for one in cluster.nodes for line in all_lines(one) if (line["op"], line.get("table")) == (op, table))
    until(lambda: total("backup", "default") == total("restore", "again") == 7, "the pages have their lines", 20)


@pytest.mark.bad_input
@pytest.mark.slow
def test_a_key_stays_one_line_of_text(cluster):
    """T6."""
    node = cluster.nodes[2]
    keys = [b'a\ntime=1 who="ann"', b"\x1b[2J\r", b'\\" op=put', "\u2028\u0085\u202e".encode(), b"\xff\x00\t", "grün?".encode(), b"\x01" * 2048]
    for key in keys:
        (line,) = ask(node, "POST", "/api/v1/item", json={"table": "cards", "key_b64": base64.b64encode(key).decode(), "value": ""})
        assert audit.key_of(line) == key and line["op"] == "put" and ("key_b64" in line) == (key not in (keys[0], keys[2], keys[5]))
    assert ask(node, "GET", "/api/v1/item", params={"table": 'r_\n"x', "key": "k"})[0]["table"] == 'r_\n"x'
    assert all(line.isprintable() for line in (node.dir / "audit.log").read_text().split("\n"))


@pytest.mark.slow
def test_who_it_was_and_no_secret(cluster, tmp_path):
    """T6, and refusals in tables that are not audited."""
    node = cluster.nodes[0]
    set_role(node, "shop", ["cards"], ["read", "write"])
    request, headers = audit.traced()
    token = node.request("POST", "/admin/v1/tokens", json={"id": "shop-1", "role": "shop"}, headers=headers).json()["token"]
    assert audit.lines_of(node, request, 2)[1] == {
        **DEV, "op": "admin", "method": "POST", "path": "/admin/v1/tokens", "made": "shop-1", "made_role": "shop", "status": "201"}
    shop, known = Client(cluster, token), {"who": "shop-1", "role": "shop", "from": "127.0.0.1"}
    assert ask(node, "PUT", f"{CARDS}/items/ann%2F1?ttl=31337", shop, data=SECRET) == [
        {**known, "op": "put", "table": "cards", "key": "ann/1", "status": "201"}]
    assert ask(node, "GET", "/api/v1/item?key=k", shop) == [{**known, "op": "get", "table": "default", "key": "k", "status": "403"}]
    for path in ("/admin/v1/tokens", "/metrics", "/api/v1/ring"):
        (line,) = ask(node, "GET", path + "?table=default" * ("ring" in path), shop)
        assert line.items() >= {**known, "path": path, "status": "403"}.items()
    wrong = "rft_" + "ab" * 20
    assert ask(node, "GET", f"/api/v1/item?key=k&token={wrong}", Client(cluster, wrong)) == [{"from": "127.0.0.1", "op": "login", "status": "401"}]
    ask(node, "DELETE", f"/admin/v1/tokens/{token}", count=2)
    certificate = make_cert(cluster.dir, "ringfort://dev/role/shop", tmp_path / "shop")
    serial = subprocess.check_output(["openssl", "x509", "-noout", "-serial", "-in", certificate[0]], text=True).strip().partition("=")[2]
    assert ask(node, "GET", f"{CARDS}/items/ann%2F1", Client(cluster, cert=certificate))[0].items() >= {"who": "role:shop", "serial": serial}.items()
    cluster.cli("get", "--table", "cards", "ann/1", "--url", f"unix:{node.dir}/data/admin.sock")
    until(lambda: any(line.items() >= {"who": f"uid:{os.geteuid()}", "from": "socket", "key": "ann/1"}.items() for line in all_lines(node)),
          "the socket's line", 20)
    text = (node.dir / "audit.log").read_text()
    assert not [secret for secret in (token, wrong, cluster.token, SECRET, "ttl=") if secret in text]
    assert (node.dir / "audit.log").stat().st_mode & 0o777 == 0o640

    (script,) = scripts("access.md", "The audit log")
    script = script.replace("/var/log/ringfort", str(node.dir)).replace("yesterday", "today")
    found = subprocess.check_output(["bash", "-ec", script], text=True).splitlines()
    assert [line["who"] for line in map(audit.parse, found) if line["op"] == "get"] == ["role:shop", f"uid:{os.geteuid()}"]


@pytest.mark.slow
def test_an_update_that_is_refused_late(cluster):
    """It needs the right to read, too."""
    node = cluster.nodes[1]
    set_role(node, "writer", allow=["write"])
    (line,) = ask(node, "PATCH", "/api/v1/item?key=k", make_token(cluster, node, "writer-1", "writer"), json=INCR)
    assert line.items() >= {"who": "writer-1", "op": "update", "table": "default", "key": "k", "status": "403"}.items()


@pytest.mark.slow
def test_wrong_tokens_get_few_lines(cluster):
    """T4. None is lost from the count."""
    node, tries = cluster.nodes[2], 5000
    before, began = len(all_lines(node)), time.monotonic()
    raw = Raw(node.port, cluster.dir / "ca.crt")
    for _ in range(tries // 50):
        raw.send("GET /api/v1/item?key=k HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer wrong\r\n\r\n" * 50)
        assert {raw.response()[0] for _ in range(50)} == {401}
    raw.close()
    until(lambda: sum(int(line.get("count", 1)) for line in all_lines(node)[before:] if line["op"] in ("login", "refusals")) == tries, "all are counted", 20)
    assert sum(line["op"] in ("login", "refusals") for line in all_lines(node)[before:]) <= 11 * (time.monotonic() - began + 1)


@pytest.mark.slow
def test_the_lines_equal_the_operations(cluster):
    """With batches, HTTP/2, updates that share a fold, clients that hang up, and a rotation."""
    node, file = cluster.nodes[1], cluster.nodes[1].dir / "audit.log"
    sent = collections.Counter()

    def work(number):
        mine = collections.Counter()
        with httpx.Client(**options(node, http2=number % 2 == 0)) as client:
            for turn in range(15):
                keys = [f"mix/{number}/{turn}/{i}" for i in range(40)]
                assert client.post("/api/v1/batch", json={"table": "cards", "operations": [{"op": "put", "key": key, "value": ""} for key in keys]}).is_success
                assert client.get(f"{CARDS}/items/{keys[0].replace('/', '%2F')}").status_code in (200, 404)
                assert client.patch("/api/v1/item?table=cards&key=mix/hot", json=INCR).is_success
                mine.update([*(("put", key) for key in keys), ("get", keys[0]), ("update", "mix/hot")])
                if (number, turn) == (0, 7):
                    file.rename(file.with_suffix(".1"))
        # The answer to the first request shows that the node has read the others.
        raw, gone = Raw(node.port, cluster.dir / "ca.crt"), [f"mix/gone/{number}/{i}" for i in range(40)]
        head = f"HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {cluster.token}\r\n"
        body = json.dumps({"table": "cards", "operations": [{"op": "delete", "key": key} for key in gone[1:]]})
        raw.send(f"GET /health/live {head}\r\nGET /api/v1/item?table=cards&key={gone[0]}&wait=60s&after=none {head}\r\n"
                 f"POST /api/v1/batch {head}Content-Length: {len(body)}\r\n\r\n{body}").response()
        raw.reset()
        return mine + collections.Counter([("get", gone[0]), *(("delete", key) for key in gone[1:])])

    for one in each(work, range(6)):
        sent += one

    def logged():
        return collections.Counter((line["op"], line["key"]) for line in audit.read(file.with_suffix(".1"), file) if line.get("key", "").startswith("mix/"))
    until(lambda: logged() == sent, lambda: f"missing: {sent - logged()}; too many: {logged() - sent}", 20)
    assert audit.read(file)
    audit.assert_no_gaps(audit.read(file.with_suffix(".1"), file))


def refuse_lines(node):
    """Gives the node one thread, and a file that is always full."""
    node.stop()
    node.configure({"audit.file": "/dev/full", "node.threads": 1})
    node.start()
    node.wait_log("audit_behind")


@pytest.mark.slow
def test_a_relayed_request():
    """T8. A node that cannot write its own line passes nothing on (T2)."""
    with Cluster(settings=audit.SETTINGS) as cluster:
        first = cluster.nodes[2]
        take_plugins(first, "conflict-siblings")
        make_table(cluster, "cards", "conflict: {plugin: conflict-siblings}")
        for path, body, keys in (("/api/v1/item", {"table": "cards", "key": "a", "value": ""}, ["a"]),
                                 ("/api/v1/batch", {"table": "cards", "operations": [{"op": "put", "key": key, "value": ""} for key in "bc"]}, ["b", "c"])):
            request, headers = audit.traced()
            answer = first.request("POST", path, json=body, headers=headers)
            (performer,) = [node for node in cluster.nodes if node.name == answer.headers["Ringfort-Coordinator"]]
            subject = {"op": "put", "table": "cards", "key": "a"} if keys == ["a"] else {"op": "batch"}
            assert audit.lines_of(first, request) == [{**DEV, **subject, "to": performer.name, "status": str(answer.status_code)}]
            assert audit.lines_of(performer, request, len(keys)) == [
                {"who": "dev", "role": "admin", "via": "n3", "op": "put", "table": "cards", "key": key, "status": "201"} for key in keys]
        make_table(cluster, "notes", "conflict: {plugin: conflict-siblings}")
        refuse_lines(first)
        operations = [{"op": "put", "table": table, "key": "d", "value": ""} for table in ("notes", "cards")]
        results = first.request("POST", "/api/v1/batch", json={"operations": operations}).json()["results"]
        assert results[1]["body"].get("code") == "RF-AUDIT-BEHIND"
        assert performer.get("d", table="cards", consistency="strong").status_code == 404


@pytest.mark.slow
def test_a_client_passes_bad_nodes():
    """One of five nodes hangs, and one cannot write its log. Each call of the shipped client succeeds, and has a line on another node."""
    with Cluster(5, audit.SETTINGS) as cluster:
        make_table(cluster, "cards")
        frozen, full, *others = cluster.nodes
        refuse_lines(full)
        keys = [f"k{i}" for i in range(20)]
        frozen.freeze()
        try:
            with client_of(ROOT).Client(**clients.options(cluster, table="cards", route=True)) as store:
                for key in keys:
                    store.put(key, "1")
                    assert (store.incr(key), store.get(key, "strong").value) == (2, b"2")
        finally:
            frozen.thaw()

        def missing():
            lines = audit.read(*(node.dir / "audit.log" for node in others))
            found = {(line["op"], line.get("key")) for line in lines if line.get("status") in ("200", "201")}
            return {(op, key) for op in ("put", "update", "get") for key in keys} - found
        until(lambda: not missing(), missing)


@pytest.mark.slow
def test_a_restored_copy_is_audited_like_its_source(cluster, tmp_path):
    """Also a copy of the copy, and one with another definition. A new definition cannot end that."""
    node = cluster.nodes[0]
    (tmp_path / "plain.yaml").write_text("version: 1\ntable: plain\n")
    for source, copy, more in (("cards", "old", ()), ("old", "older", ("--definition", tmp_path / "plain.yaml")), ("r_1", "read", ())):
        backup("create", "--to", tmp_path / copy, "--table", source, cluster=cluster)
        backup("restore", "--from", tmp_path / copy, "--table", source, "--as", copy, *more, cluster=cluster)
        for one in cluster.nodes:
            (line,) = ask(one, "GET", f"/api/v1/tables/{copy}/items/k")
            assert (line["op"], line["table"]) == ("get", copy)
    assert node.put("k", "v", table="read").ok
    assert [line["op"] for line in ask(node, "PUT", "/api/v1/tables/older/items/k", data="v")] == ["put"]
    assert not [line for line in all_lines(node) if (line["op"], line.get("table")) == ("put", "read")]
    refused = node.request("PUT", "/admin/v1/tables/old", data="version: 1\ntable: old\nttl: 1d\n")
    assert refused.status_code == 409 and "`restored_from`" in refused.text
    assert node.request("PUT", "/admin/v1/tables/old", data="version: 1\ntable: old\nttl: 1d\nrestored_from: [cards]\n").ok


@pytest.mark.slow
def test_no_restore_makes_a_copy_that_is_not_audited(cluster):
    """The command line of 0.4.0 sends such definitions."""
    def begin(source, copy):
        restoring = {"backup": "b", "source": f"one.{source}.0123456789abcdef", "id": "a1", "units": 1, "done": [0]}
        return cluster.nodes[0].request("PUT", f"/admin/v1/tables/{copy}", json={"version": 1, "table": copy, "restoring": restoring}).status_code
    assert [begin(*pair) for pair in (("cards", "bare"), ("cards", "r_half"), ("r_1", "r_2"), ("default", "bare"))] == [409, 409, 200, 200]


@pytest.mark.slow
def test_the_trial_of_a_restore_refuses_a_copy_that_is_not_audited(cluster):
    """Before it drops a table, the command line of 0.4.0 looks it up, and then has the new definition checked under a trial name."""
    node = cluster.nodes[0]

    def check(source, copy):
        restoring = {"backup": "b", "source": f"{source}.0123456789abcdef", "id": "a1", "units": 1, "done": [0]}
        node.request("GET", f"/admin/v1/tables/{copy}")
        return node.request("POST", "/admin/v1/tables/restore-a1/check", json={"version": 1, "table": "restore-a1", "restoring": restoring}).status_code
    pairs = (("one.cards", "default"), ("one.cards", "cards"), ("one.r_1", "r_9"), ("all.cards", "default"), ("one.default", "other"))
    assert [check(*pair) for pair in pairs] == [409, 200, 200, 200, 200]
