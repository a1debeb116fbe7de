"""Tokens are rotated without an outage, and expire without a surprise (docs/access.md)."""
import concurrent.futures
import datetime
import hashlib
import itertools
import os
import re
import subprocess
import time

import pytest
from harness import audit
from harness.cluster import BIN, Cluster, until
from harness.edge import Raw, one_node
from harness.manual import scripts
from harness.mishaps import set_clock
from harness.rights import Client, make_token, set_role
from harness.settings import SHORT_DEATH
from harness.transfer import environment

TOKENS = "/admin/v1/tokens"
HOUR, DAY = 3600, 86400


def from_now(seconds):
    return datetime.datetime.fromtimestamp(time.time() + seconds, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def sha256(secret):
    return hashlib.sha256(secret.encode()).hexdigest()


def rotate(node, name, **members):
    return node.request("POST", f"{TOKENS}/{name}/rotate", json=members)


def rotated(node, name, **members):
    """Returns a client with the new secret."""
    answer = rotate(node, name, **members)
    assert answer.ok, answer.text
    return Client(node.cluster, answer.json()["token"])


def import_token(node, name, seconds, role="admin", suffix=""):
    """Unlike a new token, an imported one may have expired. Its secret is its name."""
    return node.request("PUT", f"{TOKENS}/{name}{suffix}", json={"role": role, "sha256": sha256(name), "expires": from_now(seconds)})


def listed(node, member="tokens"):
    return {one["id"]: one for one in node.request("GET", TOKENS).json()[member]}


def statuses(node, *clients):
    return [client.ask(node, "GET", "/api/v1/ring").status_code for client in clients]


def increment(client, node, key):
    answer = client.item(node, "PATCH", key, json=[{"op": "incr", "path": ""}], headers={"Idempotency-Key": "once"})
    assert answer.ok, answer.text
    return node.value(key, consistency="strong")


# ---- Rotation ----

def test_a_retry_after_a_rotation_is_applied_once(shared, tmp_path):
    """With the documented command. Another token of the same role does not share the idempotency key."""
    n1, n2, n3 = shared.nodes
    set_role(n1, "shop")
    previous, other = make_token(shared, n1, "shop-1", "shop"), make_token(shared, n1, "shop-2", "shop")
    assert increment(previous, n1, "count") == b"1"
    (script,) = [text for text in scripts("access.md") if "token rotate" in text]
    done = subprocess.run(["bash", "-ec", script], cwd=tmp_path, text=True, capture_output=True, check=True,
                          env={**environment(shared, [n2.url]), "PATH": f"{BIN}:{os.environ['PATH']}"})
    secret = (tmp_path / "shop.token").read_text().strip()
    assert [increment(client, n3, "count") for client in (Client(shared, secret), previous, other)] == [b"1", b"1", b"2"]
    end = listed(n3)["shop-1"]["previous_expires"]
    assert from_now(2 * HOUR - 300) < end <= from_now(2 * HOUR + 1) and end in done.stderr and end in shared.ask(n1, "token", "ls")
    n3.wait_log('event=previous_secret_used token="shop-1"')
    assert secret not in n2.log() and sha256(secret) not in n2.request("GET", TOKENS).text


@pytest.mark.slow
def test_the_previous_secret_ends_with_its_grace_period(shared):
    """Also on an open connection, and for a watch and an event stream that began before the rotation or during the grace period."""
    n1, n2, _ = shared.nodes
    previous = make_token(shared, n1, "watcher", "admin")
    after = n1.put("watched", "v", w=3).json()["version"]
    head = f"HTTP/1.1\r\nHost: a\r\nAuthorization: {previous.session.headers['Authorization']}\r\n\r\n"

    def begin_waiting():
        watch, events = (Raw(n2.port, shared.dir / "ca.crt") for _ in range(2))
        watch.send(f"GET /api/v1/tables/default/items/watched?wait=300s&after={after} {head}")
        assert events.send(f"GET /admin/v1/events {head}").response(head=True)[0] == 200
        return watch, events
    before = begin_waiting()
    new = rotated(n1, "watcher", grace_seconds=10)
    during = begin_waiting()
    assert statuses(n2, previous, new) == [200, 200]
    for watch, events in (before, during):
        assert watch.response(head=True)[0] == 304
        while events.more():
            pass
    until(lambda: statuses(n2, previous, new) == [401, 200], "the grace period has ended")
    assert "was rotated" in previous.ask(n2, "GET", TOKENS).json()["detail"] and "previous_expires" not in listed(n2)["watcher"]
    n2.wait_log('event=token_refused token="watcher"')
    assert statuses(n1, previous, new, rotated(n1, "watcher")) == [401, 200, 200]


@pytest.mark.slow
def test_a_second_rotation_causes_no_outage(shared):
    """A repeated request must not retire the secret that is in use. Of concurrent ones, only one succeeds."""
    node, first = shared.nodes[0], make_token(shared, shared.nodes[0], "twice", "admin")
    assert "no rotation to redo" in shared.ask(node, "token", "rotate", "twice", "--redo", code=1)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda one: rotate(one, "twice"), shared.nodes))
    assert sorted(answer.status_code for answer in answers) == [200, 409, 409]
    (lost,) = [Client(shared, answer.json()["token"]) for answer in answers if answer.ok]
    assert "--redo" in shared.ask(node, "token", "rotate", "twice", code=1) and statuses(node, first, lost) == [200, 200]
    second = Client(shared, shared.ask(node, "token", "rotate", "twice", "--redo").split()[0])
    assert statuses(node, first, lost, second) == [200, 401, 200]
    third = Client(shared, shared.ask(node, "token", "rotate", "twice", "--grace", "0").split()[0])
    assert statuses(node, first, second, third) == [401, 401, 200]
    fourth = rotated(node, "twice")
    shared.ask(node, "token", "revoke", "twice")
    assert statuses(node, third, fourth) == [401, 401] and rotate(node, "twice").status_code == 404


@pytest.mark.slow
def test_a_rotation_extends_nothing_by_itself(shared):
    node, end = shared.nodes[0], from_now(HOUR)
    make_token(shared, node, "brief", "admin", expires=end)
    assert f"still expires at {end}" in shared.ask(node, "token", "rotate", "brief")
    assert listed(node)["brief"]["expires"] == listed(node)["brief"]["previous_expires"] == end
    shared.ask(node, "token", "rotate", "brief", "--redo", "--expires", "never")
    assert "expires" not in listed(node)["brief"] and listed(node)["brief"]["previous_expires"] == end

    assert import_token(node, "ended", -HOUR).ok
    assert "--expires" in shared.ask(node, "token", "rotate", "ended", code=1)
    assert statuses(node, Client(shared, "ended"), rotated(node, "ended", expires=end)) == [401, 200]
    for members in ({"grace_seconds": -1}, {"grace_seconds": 91 * DAY}, {"grace_seconds": "1h"}, {"grace": 1}, {"expires": "soon"},
                    {"expires": from_now(-HOUR)}, {"redo": True, "grace_seconds": 0}):
        assert rotate(node, "ended", **members).status_code == 422, members
    assert make_token(shared, node, "watchful", "monitor").ask(node, "POST", f"{TOKENS}/watchful/rotate").status_code == 403


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_a_rotation_reaches_a_frozen_node_and_survives_a_restart():
    with Cluster(4, audit.SETTINGS) as cluster:
        n1, frozen = cluster.nodes[0], cluster.nodes[3]
        previous = make_token(cluster, n1, "app", "admin")
        frozen.freeze()
        new = rotated(n1, "app")
        frozen.thaw()
        until(lambda: statuses(frozen, previous, new) == [200, 200], "the node has the rotation")
        cluster.restart()
        assert all(statuses(node, previous, new) == [200, 200] for node in cluster.nodes)
        (line,) = [one for one in audit.read(n1.dir / "audit.log") if one["op"] == "admin" and one["path"].endswith("/rotate")]
        assert (line["who"], line["made"]) == ("dev", "app")


@pytest.mark.slow
def test_a_token_in_the_tokens_file_is_rotated_by_a_second_entry():
    """The entries share their idempotency keys, and the one that is replaced causes no warning."""
    with one_node() as cluster:
        node, file = cluster.nodes[0], cluster.dir / "tokens.yaml"

        def add(secret, members=""):
            file.write_text(file.read_text() + f"  - {{id: app, role: admin, sha256: \"{sha256(secret)}\"{members}}}\n")
            return node.request("POST", "/admin/v1/config/reload")
        assert add("old", f", expires: {from_now(DAY)}").ok and listed(node)["app"]["expiry"] == "soon"
        assert "same id" in cluster.ask(node, "token", "rotate", "app", code=1)
        assert add("new").ok and "SOON" not in cluster.ask(node, "token", "ls")
        assert [increment(Client(cluster, secret), node, "count") for secret in ("old", "new")] == [b"1", b"1"]
        assert "previous_sha256" in add("third", f", previous_sha256: \"{sha256('old')}\"").text


# ---- Expiry ----

def test_expiry_is_announced_and_explained(shared):
    """A short-lived token causes no warning."""
    n1, n2, _ = shared.nodes
    make_token(shared, n1, "job", "admin", expires=from_now(HOUR))
    assert import_token(n1, "ending", 3 * DAY).ok and import_token(n1, "over", -HOUR).ok
    marks = dict(re.findall(r"^(\S+) .*?(EXPIRES SOON|EXPIRED|)$", shared.ask(n2, "token", "ls"), re.M))
    assert [marks[name] for name in ("job", "ending", "over")] == ["", "EXPIRES SOON", "EXPIRED"]
    n2.wait_log('event=token_expires token="ending"')
    assert 'event=token_expires token="job"' not in n2.log()
    for _ in range(3):
        assert f"has expired: it was valid until {listed(n2)['over']['expires']}" in Client(shared, "over").ask(n2, "GET", TOKENS).json()["detail"]
    n2.wait_log('event=token_refused token="over"')
    assert n2.log().count('event=token_refused token="over"') == 1


@pytest.mark.slow
def test_an_expired_token_gives_up_its_name_and_its_role(shared):
    node = shared.nodes[0]
    set_role(node, "temporary")
    assert all(import_token(node, *arguments).ok for arguments in (("again", -HOUR), ("bystander", -HOUR), ("temp", -HOUR, "temporary"),
                                                                  ("saved", -HOUR, "temporary", "/inactive")))
    assert statuses(node, make_token(shared, node, "again", "admin"), Client(shared, "again")) == [200, 401]
    shared.ask(node, "role", "rm", "temporary")
    assert "temp" not in listed(node) and "bystander" in listed(node) and not listed(node, "inactive")
    shared.ask(node, "token", "revoke", "bystander")


@pytest.mark.slow
def test_expired_tokens_never_block_new_ones():
    with one_node() as cluster:
        node = cluster.nodes[0]
        make_token(cluster, node, "lasting", "admin")
        n = next(i for i in itertools.count() if not import_token(node, f"job-{i}", HOUR).ok)
        assert n > 700 and "too many" in cluster.ask(node, "token", "create", "operator-of-the-week-" + "x" * 40, "--role", "admin", code=1)
        node.configure({"clock.test_offset": "2h"})
        cluster.restart()
        assert statuses(node, make_token(cluster, node, "operator-of-the-week-" + "x" * 40, "admin")) == [200]
        assert len(listed(node)) == 3 and "lasting" in listed(node)
        node.wait_log(f"event=expired_tokens_removed count={n}")


@pytest.mark.slow
def test_expired_tokens_and_retired_secrets_are_removed_after_a_week():
    with one_node() as cluster:
        node = cluster.nodes[0]
        previous = make_token(cluster, node, "rotated", "admin")
        new = rotated(node, "rotated", grace_seconds=HOUR)
        assert all(import_token(node, *arguments).ok for arguments in (("a", HOUR), ("b", HOUR), ("recent", 2 * DAY)))
        node.configure({"clock.test_offset": "8d"})
        cluster.restart()
        until(lambda: "not known" in previous.ask(node, "GET", TOKENS).json()["detail"], "the retired secret is removed")
        assert sorted(listed(node)) == ["dev", "recent", "rotated"] and statuses(node, new) == [200]


@pytest.mark.slow
def test_a_wrong_clock_removes_no_token(cluster):
    """Each node in turn is a month ahead, so one of them is the node that proposes removals."""
    client = make_token(cluster, cluster.nodes[0], "valid", "admin", expires=from_now(DAY))
    for node in cluster.nodes:
        set_clock(node, 30 * DAY * 1000)
        node.wait_log("event=clock_offset")
        set_role(node, f"by-{node.name}")
        set_clock(node, 0)
        node.wait_log("event=clock_right")
    assert import_token(cluster.nodes[1], "overdue", -8 * DAY).ok
    until(lambda: all("overdue" not in listed(node) for node in cluster.nodes), "removals work")
    assert "valid" in listed(cluster.nodes[0])
    until(lambda: statuses(cluster.nodes[0], client) == [200], "the token works")


@pytest.mark.slow
def test_health_warns_until_the_token_is_rotated(cluster):
    n1, n2, _ = cluster.nodes

    def problems():
        return {one["code"]: one["nodes"] for one in n2.request("GET", "/admin/v1/health").json()["problems"]}
    assert import_token(n1, "ending", 3 * DAY).ok
    until(lambda: problems().get("token_expires") == ["n1", "n2", "n3"], "health warns")
    assert 'ringfort_node_problem{code="token_expires"} 1' in n2.request("GET", "/metrics").text
    cluster.ask(n1, "token", "rotate", "ending", "--expires", "90d")
    until(lambda: "token_expires" not in problems(), "the warning ends")
