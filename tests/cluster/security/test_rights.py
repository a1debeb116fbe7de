"""Roles and tokens: what a client may do, the same on every node (docs/access.md)."""
import base64
import calendar
import concurrent.futures
import itertools
import pathlib
import re
import threading
import time

import pytest
import requests

from harness.cluster import until
from harness.rights import Client, make_token, set_role
from harness.settings import SHORT_DEATH


def b64(text):
    return base64.b64encode(text.encode()).decode()


@pytest.mark.smoke
def test_a_role_has_limits_on_all_routes(shared):
    """Tables, prefixes and verbs hold for items, raw items, batches and listings. The refusal names what is missing, and is the same for a
    table that does not exist."""
    first, second, third = shared.nodes
    for key in ("a:1", "a:2", "b:1"):
        assert first.put(key, "value").ok
    set_role(first, "app", prefixes=["a:"], allow=["read", "write"])
    client = make_token(shared, second, "app-1", "app")
    assert client.item(third, "PUT", "a:3", data=b"new").status_code == 201
    assert client.ask(third, "POST", "/api/v1/item", json={"key": "a:4", "value": ""}).status_code == 201
    assert client.ask(third, "GET", "/api/v1/item?key=a:3&consistency=strong").status_code == 200
    refused = [client.item(first, "DELETE", "a:3"), client.item(first, "PUT", "b:1", data=b"x"),
               client.item(second, "GET", "b:1"), client.item(second, "GET", "a:1", table="carts"),
               client.ask(third, "GET", "/api/v1/item?key=b:1"), client.ask(third, "GET", "/api/v1/tables/carts/items"),
               client.ask(third, "POST", "/api/v1/item", json={"key": "b:4", "value": ""}),
               client.ask(third, "GET", "/admin/v1/status"), client.ask(third, "GET", "/metrics"),
               client.ask(third, "GET", "/admin/v1/tokens"), client.ask(third, "GET", "/api/v1/ring?table=carts")]
    assert [answer.status_code for answer in refused] == [403] * len(refused)
    assert refused[0].json()["detail"] == "the role 'app' may not delete items of the table 'default'"
    assert refused[3].json()["detail"] == "the role 'app' may not read items of the table 'carts'"
    operations = [{"op": "get", "key": "a:1"}, {"op": "get", "key": "b:1"}, {"op": "delete", "key": "a:1"},
                  {"op": "put", "key": "b:1", "value": ""}, {"op": "put", "key": "a:1", "value": b64("x")}]
    results = client.ask(first, "POST", "/api/v1/batch", json={"operations": operations}).json()["results"]
    assert [result["status"] for result in results] == [200, 403, 403, 403, 201]
    assert first.value("b:1", consistency="strong") == b"value"


def test_listings_hide_other_keys(shared):
    """A client gets only keys with its prefix, also when pages end at other ones, and no cursor names these."""
    first, second, _ = shared.nodes
    operations = [{"op": "put", "key": f"{kind}{i}", "value": ""} for i in range(200) for kind in ("mine:", "other:")]
    assert first.request("POST", "/api/v1/batch", json={"operations": operations}).ok
    set_role(first, "lister", prefixes=["mine:"], allow=["read"])
    client = make_token(shared, first, "lister-1", "lister")
    seen, cursor, cursors = [], "", ""
    while cursor is not None:
        page = client.ask(second, "GET", f"/api/v1/tables/default/items?limit=7{cursor and '&cursor=' + cursor}").json()
        seen += [item["key"] for item in page["items"]]
        cursor = page.get("cursor")
        cursors += cursor or ""
    assert sorted(seen) == sorted(f"mine:{i}" for i in range(200))
    assert b"mine:".hex() in cursors and b"other:".hex() not in cursors


def test_tokens_end_everywhere(shared):
    """A token works on all nodes within 2 s of its answer, and does not any more within 2 s of its revocation. A role changes like that,
    too."""
    first, second, third = shared.nodes
    set_role(first, "short", allow=["read"])
    client = make_token(shared, second, "short-1", "short")
    other = make_token(shared, third, "short-2", "short")

    def status(method="GET"):
        return {client.item(node, method, "k", data=b"").status_code for node in shared.nodes}

    until(lambda: status() == {404}, "all nodes know the token", 2)
    assert status("PUT") == {403}
    set_role(third, "short", allow=["read", "write"])
    until(lambda: status("PUT") == {201}, "all nodes know the role", 2)
    assert first.request("DELETE", "/admin/v1/tokens/short-1").ok
    until(lambda: status() == {401}, "no node takes the token", 2)
    assert other.item(first, "GET", "k").status_code == 200
    refused = second.request("DELETE", "/admin/v1/roles/short")
    assert refused.status_code == 409 and "'short-2'" in refused.json()["detail"]
    assert first.request("DELETE", "/admin/v1/tokens/short-1").status_code == 404


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_revocations_outlive_nodes(cluster):
    """A token is revoked while a node is down. The node does not take it when it returns, not even in its first answer, and also not when it
    starts once more without any other member."""
    first, second, third = cluster.nodes
    set_role(first, "short", allow=["read"])
    client = make_token(cluster, first, "short-1", "short")
    until(lambda: client.item(third, "GET", "k").status_code == 404, "all nodes know the token")
    seen = set()

    def start_third():
        starts = threading.Thread(target=third.start)
        starts.start()
        while starts.is_alive() or not seen & {401, 404}:
            try:
                seen.add(client.item(third, "GET", "k").status_code)
            except requests.ConnectionError:
                time.sleep(0.001)
        starts.join()

    third.kill()
    assert first.request("DELETE", "/admin/v1/tokens/short-1").ok
    start_third()
    assert seen <= {401, 503}
    for node in cluster.nodes:
        node.kill()
    start_third()
    assert seen <= {401, 503}


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_only_hashes_are_kept(cluster):
    """The token is in no file and no log of a node, and still works after all nodes were restarted. One with an end ends."""
    first, second, third = cluster.nodes
    client = make_token(cluster, first, "kept", "admin")
    token = client.session.headers["Authorization"].split()[1]

    def make_brief():
        """After a stall the end lies in the past, and the node refuses it."""
        end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3))
        return first.request("POST", "/admin/v1/tokens", json={"id": "brief", "role": "monitor", "expires": end}).json().get("token")

    brief = Client(cluster, until(make_brief, "a token with an end"))
    until(lambda: brief.ask(third, "GET", "/metrics").status_code == 401, "the token has ended")
    for node in cluster.nodes:
        node.stop()
    for path in cluster.dir.rglob("*"):
        assert not path.is_file() or token.encode() not in path.read_bytes(), path
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        assert client.ask(node, "GET", "/admin/v1/status").status_code == 200


def test_monitor_only_looks(shared):
    """The role monitor gets status and metrics, and what else the table of routes gives it. It changes nothing, and sees no items,
    tokens or roles."""
    node = shared.nodes[0]
    client = make_token(shared, node, "looks", "monitor")
    allowed = {}
    for path, methods in node.request("GET", "/openapi.json").json()["paths"].items():
        for method in methods if path.startswith(("/admin/", "/api/", "/metrics")) else ():
            status = client.ask(node, method.upper(), re.sub(r"{\w+}", "x", path)).status_code
            if status != 403:
                allowed[method, path] = status
    assert allowed["get", "/admin/v1/status"] == allowed["get", "/metrics"] == 200
    table = (pathlib.Path(__file__).parents[3] / "src/server/api/routes.c").read_text()
    assert set(allowed) == {("get", path) for path in re.findall(r'"(/\S+)", RF_RIGHT_MONITOR', table)}
    assert not [path for _, path in allowed if re.search("^/api/|tokens|roles", path)]


def test_certificates_prove_roles(shared):
    """A client with a certificate of the cluster's authority has the role that it names. One of another authority proves nothing, and does
    not prevent a token."""
    first, second, _ = shared.nodes
    set_role(first, "batch-job", allow=["read"])
    for role in ("batch-job", "monitor", "unknown"):
        shared.cli("dev", "cert", "role", role)
    shared.cli("dev", "cert", "node", "n9")

    def client(name, token=None):
        return Client(shared, token, (str(shared.dir / f"{name}.crt"), str(shared.dir / f"{name}.key")))

    job = client("role-batch-job")
    assert job.item(second, "GET", "nothing").status_code == 404
    assert job.item(second, "PUT", "nothing", data=b"").status_code == 403
    assert client("role-monitor").ask(second, "GET", "/metrics").status_code == 200
    assert client("role-monitor").ask(second, "GET", "/metrics", headers={"Origin": "https://else"}).status_code == 401
    for site, status in (("same-origin", 200), ("same-site", 401), ("cross-site", 401)):  # only the console needs no token
        headers = {"Origin": second.url, "Sec-Fetch-Site": site}
        assert client("role-monitor").ask(second, "GET", "/metrics", headers=headers).status_code == status
    assert "no role 'unknown'" in client("role-unknown").ask(second, "GET", "/metrics").json()["detail"]
    assert client("node-n9").ask(second, "GET", "/metrics").status_code == 401
    assert client("node-n9", shared.token).ask(second, "GET", "/metrics").status_code == 200


@pytest.mark.parametrize("body,text", [
    ({"tables": ["a/b"], "allow": []}, "expected the name of a table"),
    ({"tables": "all", "allow": []}, "expected a list"),
    ({"tables": ["*"], "allow": ["fly"]}, "expected read, write or delete"),
    ({"tables": ["*"], "allow": ["read"], "extra": 1}, "unknown key 'extra'"),
    ({"tables": ["*"]}, "'allow' is missing"),
])
def test_wrong_roles_are_refused(shared, body, text):
    answer = shared.nodes[0].request("PUT", "/admin/v1/roles/wrong", json=body)
    assert answer.status_code == 422 and text in answer.json()["detail"], answer.text


def test_a_role_cannot_bring_another_one(shared):
    """The text of a role is taken apart as a file of operators. It must not get out of its place there."""
    node = shared.nodes[0]
    for body in ("{tables: [], allow: []}, evil: {tables: ['*'], allow: [read]}", "{tables: [], allow: []}} \ntokens: [",
                 "", "{", "[]", "{tables: [], allow: []} # end"):
        node.request("PUT", "/admin/v1/roles/good", data=body)
        names = {role["name"] for role in node.request("GET", "/admin/v1/roles").json()["roles"]}
        assert "evil" not in names, body
    for name in ("admin", "monitor", "a b", "-x"):
        assert node.request("PUT", f"/admin/v1/roles/{name}", json={"tables": [], "allow": []}).status_code == 422


def test_odd_prefixes_harm_nobody(shared):
    """YAML refuses some characters, or reads them as the end of a line. They stay as they are, and all other roles and tokens work."""
    first = shared.nodes[0]
    odd = ["\uffff", "a\u0085b", "\u009f\u2028\ufeff"]
    set_role(first, "calm", allow=["read"])
    client = make_token(shared, first, "calm-1", "calm")
    set_role(first, "odd", prefixes=odd)
    for node in shared.nodes:
        until(lambda: {"odd": odd}.items() <= {role["name"]: role["prefixes"] for role in node.request(
            "GET", "/admin/v1/roles").json()["roles"]}.items(), "the node has the role")
        assert client.item(node, "GET", "never").status_code == 404
    assert first.request("DELETE", "/admin/v1/roles/odd").status_code == 200


def test_waits_end_with_their_token(shared):
    """Who waits for a change, and loses the token, does not get the new value. A new token disturbs nobody."""
    first, second, _ = shared.nodes
    version = first.request("PUT", "/api/v1/tables/default/items/secret", data=b"1").json()["version"]
    set_role(first, "waiter", allow=["read"])
    client = make_token(shared, first, "waiter-1", "waiter")
    until(lambda: client.item(second, "GET", "secret").ok, "the node knows the token")
    answers = []
    waiting = threading.Thread(target=lambda: answers.append(client.item(second, "GET", f"secret?wait=25s&after={version}")))
    waiting.start()
    other = make_token(shared, first, "waiter-2", "waiter")
    until(lambda: other.item(second, "GET", "secret").ok, "the node knows the other token")
    assert not answers
    assert first.request("DELETE", "/admin/v1/tokens/waiter-1").ok
    again = Client(shared, client.session.headers["Authorization"].split()[1])
    until(lambda: again.item(second, "GET", "secret").status_code == 401, "the token has ended")
    assert first.request("PUT", "/api/v1/tables/default/items/secret", data=b"2").ok
    waiting.join()
    assert answers[0].status_code in (304, 401)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["item", "prefix"])
def test_waits_end_when_their_token_expires(shared, name):
    """A client that waits does not get what is written after the end of its token."""
    first, items, names = shared.nodes[0], "/api/v1/tables/default/items", (f"brief-{name}-{i}" for i in itertools.count())

    def wait():
        """Returns the status of the wait; None if the token has ended too early, after a stall."""
        key = next(names)
        after = first.request("GET", f"{items}?prefix={key}&wait=1s").headers["ETag"].strip('"') if name == "prefix" else "none"
        end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3))
        made = first.request("POST", "/admin/v1/tokens", json={"id": key, "role": "admin", "expires": end})
        if not made.ok:
            return None
        waiter, other = (Client(shared, made.json()["token"]) for _ in range(2))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            path = f"{items}?prefix={key}&" if name == "prefix" else f"{items}/{key}?"
            answer = pool.submit(waiter.ask, first, "GET", f"{path}wait=25s&after={after}")
            until(lambda: time.time() > calendar.timegm(time.strptime(end, "%Y-%m-%dT%H:%M:%SZ")) + 1, "the token has ended")
            assert other.item(first, "GET", key).status_code == 401
            assert first.put(key, "secret").ok
            return None if answer.result().status_code == 401 else answer.result().status_code
    assert until(wait, "a wait that began in time") == 304


def test_admin_calls_leave_a_trail(shared):
    """The log has who asked for what, and how it ended, and neither tokens nor bodies."""
    first = shared.nodes[0]
    set_role(first, "nosy")
    client = make_token(shared, first, "nosy-1", "nosy")
    assert client.ask(first, "DELETE", "/admin/v1/tables/default").status_code == 403

    def trail(name, call):
        found = re.search(f'request=(\\S+) principal="{name}" {call}', first.log())
        return found and re.search(f"event=admin_result request={found[1]} status=(\\d+)", first.log())

    assert until(lambda: trail("nosy-1", 'method=DELETE path="/admin/v1/tables/default"'), "the refusal")[1] == "403"
    assert until(lambda: trail("dev", 'method=POST path="/admin/v1/tokens"'), "the new token")[1] == "201"
    for what in ("tokens", "roles"):
        assert first.request("GET", f"/admin/v1/{what}").ok
        assert until(lambda: trail("dev", f'method=GET path="/admin/v1/{what}"'), f"the look at the {what}")[1] == "200"
    assert client.session.headers["Authorization"].split()[1] not in first.log()


def test_the_trail_says_what_was_done_at_every_level(configured):
    cluster = configured({"log.level": "error"}, nodes=1)
    node = cluster.nodes[0]
    token = cluster.ask(node, "token", "create", "second-key", "--role", "admin").strip()
    assert node.request("PUT", "/admin/v1/tokens/copied", json={"role": "monitor", "sha256": "ab" * 32}).ok
    node.request("POST", "/admin/v1/plugins/enable?plugin=some")
    node.wait_log("status=404")
    made, copied, enabled = re.findall('event=admin_call .* principal="dev" (.*)', node.log().replace('\\"', "'"))
    assert 'role="admin"' in made and "{'id':'second-key','role':'admin'}" in made and "monitor" in copied and "plugin=some" in enabled
    assert token not in node.log() and "abab" * 4 not in node.log()
    for job in ("repairs", "snapshots"):
        node.request("POST", f"/admin/v1/{job}", json={"table": f"no-{job}"})
        node.wait_log(f'no-{job}\\"}}"')


def test_a_role_changes_in_the_open(shared):
    def role_set(*words):
        return shared.ask(shared.nodes[0], "role", "set", "changing", *words).splitlines()[1:]
    assert "a new role needs" in shared.ask(shared.nodes[0], "role", "set", "changing", "--rate", "5", code=64)
    assert role_set("user_*", "--prefix", "cart:", "--allow", "read, write") == []
    assert role_set("--rate", "500") == ["  requests_per_second: none -> 500"]
    assert role_set("user_a", "--prefix", "cart:a") == ['  tables: ["user_*"] -> ["user_a"]', '  prefixes: ["cart:"] -> ["cart:a"]']
    for words, warning in ((["--prefix", "c"], "more keys"), (["*"], "more tables"), (["--allow", "read,delete"], "more permissions"),
                           (["--rate", "0"], "lost its rate limit"), (["*", "--allow", "read,delete"], "all keys"),
                           (["--allow", "write", "--allow", "read"], "--allow is given twice")):
        _, said = role_set(*words)
        assert "warning" in said and warning in said


def test_no_token_is_made_that_has_expired(shared):
    node = shared.nodes[0]
    assert "in the past" in shared.ask(node, "token", "create", "stillborn", "--role", "admin", "--expires", "2020-01-01T00:00:00Z", code=1)
    assert "stillborn" not in shared.ask(node, "token", "ls")


def test_commands(cluster):
    """`ringfort role` and `ringfort token`; the token is all that is printed, so that it can go to a file."""
    first, second, _ = cluster.nodes
    cluster.ask(first, "role", "set", "app", "default", "user_*", "--allow", "read,write", "--prefix", "a:", "--prefix", "ü")
    token = cluster.ask(first, "token", "create", "ci", "--role", "app", "--expires", "2099-01-01T00:00:00Z").strip()
    assert re.fullmatch("rft_[0-9a-f]{40}", token)
    assert Client(cluster, token).item(second, "PUT", "ü1", data=b"").status_code == 201
    assert re.search(r"app +read,write +- +default,user_\* +a:,ü", cluster.ask(second, "role", "ls"))
    listed = cluster.ask(second, "token", "ls")
    assert re.search("ci +app +2099-01-01T00:00:00Z +ringfort token create", listed) and token not in listed
    assert "exists already" in cluster.ask(first, "role", "set", "admin", "x", "--allow", "read", code=1)
    assert "already" in cluster.ask(first, "token", "create", "ci", "--role", "app", code=1)
    assert "no such role" in cluster.ask(first, "token", "create", "ci2", "--role", "other", code=1)
    cluster.ask(second, "token", "revoke", "ci")
    cluster.ask(second, "role", "rm", "app")
    until(lambda: Client(cluster, token).item(first, "GET", "a:1").status_code == 401, "the token has ended")
