"""Updates and conditional writes with an Idempotency-Key (docs/clients.md), on five nodes."""
import json
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import ROOT, Cluster, Node, attempt, until
from harness.edge import Raw
from harness.settings import SHORT_TIMEOUT
from harness.updates import COUNT, SALE, patch


@pytest.fixture(scope="module")
def five():
    with Cluster(5) as cluster:
        yield cluster


def keyed(name, **conditions):
    return {"Idempotency-Key": str(name), **{header.replace("_", "-"): value for header, value in conditions.items()}}


def write(node, method, key, headers, data=None, **params):
    return node.request(method, f"/api/v1/tables/default/items/{key}", headers=headers, data=data, params=params)


def outcome(answer):
    body = answer.text if answer.ok else {name: answer.json().get(name) for name in ("code", "detail", "version", "write_outcome")}
    return answer.status_code, answer.headers.get("ETag"), body


def story(key):
    """Requests with their statuses. Each of them would end otherwise, or change the item, if it were performed again at the end."""
    return [(404, lambda node: patch(node, key, ttl=60, headers=keyed(1))),
            (412, lambda node: write(node, "DELETE", key, keyed(2, If_Match="*"))),
            (201, lambda node: write(node, "PUT", key, keyed(3, If_None_Match="*"), json.dumps({"stock": 1, "text": "x" * 5000}), ttl=3600)),
            (412, lambda node: write(node, "PUT", key, keyed(4, If_None_Match="*"), "other")),
            (200, lambda node: patch(node, key, SALE, headers=keyed(5))),
            (409, lambda node: patch(node, key, SALE, headers=keyed(6))),
            (204, lambda node: patch(node, key, ttl=600, headers=keyed(7))),
            (200, lambda node: write(node, "DELETE", key, keyed(8, If_Match="*"))),
            (200, lambda node: patch(node, key, COUNT, headers=keyed(9)))]


def tell(node, key):
    """Returns a check that another node gives the same answers, and changes nothing."""
    answers = [outcome(request(node)) for _, request in story(key)]
    assert [status for status, _, _ in answers] == [status for status, _ in story(key)], answers
    version = node.put(key, '{"stock":9}').json()["version"]

    def check(other):
        assert [outcome(request(other)) for _, request in story(key)] == answers
        assert other.get(key, consistency="strong").json()["version"] == version
    return check


@pytest.mark.smoke
def test_all_tries_get_the_first_outcome(five):
    check = tell(five.nodes[0], "told")
    for frozen in five.nodes[2:]:
        frozen.freeze()
        try:
            check(five.nodes[1])
        finally:
            frozen.thaw()


def test_another_content_under_the_same_key(five):
    node = five.nodes[0]
    assert patch(node, "reused", COUNT, headers=keyed(1)).text == "1"
    for answer in (patch(node, "reused", COUNT, COUNT, headers=keyed(1)), patch(node, "reused", COUNT, headers=keyed(1, If_Match="*")),
                   patch(node, "reused", COUNT, headers=keyed(1), new_ttl=9), patch(node, "reused", COUNT, headers=keyed(1), **{"return": "old"}),
                   write(node, "DELETE", "reused", keyed(1, If_Match="*"))):
        assert (answer.status_code, answer.json()["code"]) == (422, "RF-IDEMPOTENCY-CONFLICT")
    assert write(node, "PUT", "reused", keyed(2, If_Match="*"), "7", explain="true").status_code == 400
    assert node.value("reused", consistency="strong") == b"1"
    until(lambda: node.metric("ringfort_idempotent_conflicts_total") == 5, "the conflicts are counted", 10)


@pytest.mark.slow
def test_a_value_that_is_not_kept(five):
    node, value = five.nodes[0], "x" * 200_000
    assert node.put("huge", value).ok
    first, again = (patch(node, "huge", ttl=600, headers=keyed(1), **{"return": "new"}) for _ in range(2))
    assert first.text == value and (again.status_code, again.json()["write_outcome"]) == (410, "applied")


@pytest.mark.slow
def test_doubled_requests_for_a_busy_item(five):
    def count(sender):
        node = Node(five, sender % 5)
        return [patch(node, "busy", COUNT, headers=keyed(f"{sender // 2}-{i}")).json() for i in range(25)]

    with ThreadPoolExecutor(16) as pool:
        numbers = list(pool.map(count, range(16)))
    assert numbers[::2] == numbers[1::2] and sorted(number for some in numbers[::2] for number in some) == list(range(1, 201))


@pytest.mark.slow
def test_outcomes_outlast_restarts_and_move_with_their_item():
    with Cluster(3) as cluster:
        first = cluster.nodes[0]
        checks = [tell(first, f"k{i}") for i in range(4)]
        assert all(node.request("POST", "/admin/v1/flush?wait=true").ok for node in cluster.nodes)
        cluster.restart()
        checks[0](first)
        for number in (4, 5):
            cluster.add_spare(f"r{number}")
            cluster.ask(first, "cluster", "join", f"n{number}")
            cluster.ask(first, "cluster", "leave", f"n{number - 2}")
            cluster.ask(first, "cluster", "commit")
        first.kill()
        for check in checks:
            check(cluster.nodes[4])


@pytest.mark.slow
@pytest.mark.parametrize(("window", "grace"), [("6s", "10d"), ("10m", "12s")])
def test_a_try_that_has_lain_in_a_frozen_node(window, grace):
    """The node wakes when the key is forgotten, which either setting can cause. One try waits behind TLS, and one in the unix socket."""
    with Cluster(3, {**SHORT_TIMEOUT, "limits.idempotency_window": window}) as cluster, socket.socket(socket.AF_UNIX) as local:
        frozen, other, _ = cluster.nodes
        (cluster.dir / "t.yaml").write_text(f"version: 1\ntable: t\ntombstone_grace: {grace}\n")
        cluster.ask(frozen, "table", "apply", cluster.dir / "t.yaml")
        raw, body = Raw(frozen.port, cluster.dir / "ca.crt"), json.dumps([COUNT])
        raw.send("GET /health/ready HTTP/1.1\r\nHost: n1\r\n\r\n")
        assert raw.response()[0] == 200
        frozen.freeze()
        request = (f"PATCH /api/v1/tables/t/items/k HTTP/1.1\r\nHost: n1\r\nAuthorization: Bearer {cluster.token}\r\nIdempotency-Key: 1\r\n"
                   f"Content-Length: {len(body)}\r\n\r\n{body}")
        raw.send(request)
        local.connect(str(frozen.dir / "data/admin.sock"))
        local.sendall(request.encode())
        assert until(lambda: patch(other, "k", COUNT, table="t", headers=keyed(1)), "another node takes it").text == "1"
        time.sleep(8)
        frozen.thaw()
        # In its first moment awake, the node closes new connections along with the stale ones.
        assert until(lambda: attempt(patch, Node(cluster, 0), "k", COUNT, table="t", headers=keyed(2)), "the node serves again").text == "2"
        raw.close()


@pytest.mark.slow
def test_the_model_needs_each_rule():
    done = subprocess.run([sys.executable, ROOT / "tests/models/completions.py", "6000"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
