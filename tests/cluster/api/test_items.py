"""Writing, reading and deleting items through every node: S1-S9, S12, S13, S17, S115."""
import base64
import subprocess

import pytest
import requests
from harness.cluster import BIN, until

VALUES = [b"", b"\0", b"hello", bytes(range(256)), b"x" * 100_000]


@pytest.mark.smoke
@pytest.mark.parametrize("value", VALUES, ids=len)
def test_round_trip_through_every_node(shared, value):
    """S3, S5, S6, S7, S13, S14, S16: a value returns unchanged over HTTPS, whichever nodes write and read it."""
    for writer in shared.nodes:
        key = f"round/{len(value)}/{writer.name}"
        answer = writer.put(key, value)
        assert answer.status_code == 201, answer.text
        reply = answer.json()
        assert reply["key"] == key and reply["timestamp"] > 0 and reply["version"]  # S5
        for reader in shared.nodes:
            strong = reader.get(key, consistency="strong")
            assert strong.status_code == 200 and base64.b64decode(strong.json()["value"]) == value  # S6, S7
            assert strong.json()["timestamp"] == reply["timestamp"]  # S17
            until(lambda: reader.value(key, consistency="eventual") == value, "eventual read agrees")


def test_put_is_an_alias_of_post(shared):
    """D6: POST and PUT both store an item and return the same members, and a later one replaces an earlier one."""
    node, answers = shared.nodes[0], []
    for method, value in (("POST", "YQ=="), ("PUT", "Yg=="), ("POST", "Yw=="), ("PUT", "ZA==")):
        answers.append(node.request(method, "/api/v1/item", json={"key": "alias", "value": value, "ttl": 3600}))
        assert answers[-1].status_code == 201, answers[-1].text
        assert node.get("alias", consistency="strong").json()["value"] == value
    assert {frozenset(answer.json()) for answer in answers} == {frozenset(answers[0].json())}
    refused = node.request("PUT", "/api/v1/item", json={"key": "alias", "value": "no base64"})
    assert refused.status_code == 422 and refused.json()["write_outcome"] == "not_applied"


@pytest.mark.smoke
def test_delete(shared):
    """S9, S109, S110, S115: a deleted item is gone on all nodes, a second delete succeeds, and a later write creates
    the item again."""
    for deleter in shared.nodes:  # S13
        key = f"gone/{deleter.name}"
        assert all(node.put(key, "v").status_code == 201 for node in shared.nodes)
        assert deleter.delete(key).json()["deleted"] is True
        for reader in shared.nodes:
            assert reader.value(key, consistency="strong") is None
            until(lambda: reader.value(key, consistency="eventual") is None, f"gone in {reader.name}'s own store")
    n1, n2, n3 = shared.nodes
    n1.put("gone", "v")
    for _ in range(2):
        answer = n2.delete("gone")
        assert answer.status_code == 200 and answer.json()["deleted"] is True
    assert n3.value("gone", consistency="strong") is None
    assert n1.delete("never-there").status_code == 200
    n3.put("gone", "again")
    assert n1.value("gone", consistency="strong") == b"again"


def test_absent_is_404(shared):
    """S8: an absent item gets 404 with its code."""
    answer = shared.nodes[0].get("no-such-key", consistency="strong")
    assert answer.status_code == 404
    assert answer.headers["Content-Type"] == "application/problem+json"
    assert answer.json()["code"] == "RF-ITEM-NOT-FOUND"


@pytest.mark.smoke
def test_ttl(shared):
    """S2, S8, S34, S75: an item has one absolute expiry time. Afterwards no read on any node returns it, not even from
    memory."""
    n1, n2, _ = shared.nodes
    reply = n1.put("short", "v", ttl=1).json()
    assert reply["expires_at"] == reply["timestamp"] + 1000
    found = n2.get("short", consistency="strong")
    if found.status_code == 200:  # a slow machine may need more than the second
        assert found.json()["expires_at"] == reply["expires_at"]
    until(lambda: n2.value("short", consistency="strong") is None, "expired")


@pytest.mark.smoke
def test_needs_a_token(shared):
    """Requests without a valid bearer token get 401."""
    node = shared.nodes[0]
    ca = str(shared.dir / "ca.crt")
    for headers in ({}, {"Authorization": "Bearer rft_wrong"}, {"Authorization": "Basic eDp5"}):
        answer = requests.get(node.url + "/api/v1/item", params={"key": "k"}, headers=headers, verify=ca, timeout=30)
        assert answer.status_code == 401
        assert "WWW-Authenticate" in answer.headers


def test_plain_http_on_the_tls_port(shared):
    """S16: a request without TLS gets a 400 that names the reason."""
    answer = requests.get(f"http://127.0.0.1:{shared.nodes[0].port}/", timeout=30)
    assert answer.status_code == 400
    assert answer.json()["reason"] == "tls_required"


def test_health_needs_no_token(shared):
    """S15: health endpoints answer without a credential."""
    for path in ("live", "ready", "cluster?for=write", "cluster?for=read", "cluster?for=strong"):
        answer = requests.get(f"{shared.nodes[0].url}/health/{path}", verify=str(shared.dir / "ca.crt"), timeout=30)
        assert answer.status_code == 200, path


@pytest.mark.smoke
def test_cli(shared):
    """`ringfort put`, `get`, `del` and `status` work and return their exit codes."""
    env = {"RINGFORT_URL": shared.nodes[1].url, "RINGFORT_CA": str(shared.dir / "ca.crt"), "RINGFORT_TOKEN": shared.token}

    def run(*words):
        return subprocess.run([BIN / "ringfort", *words], env=env, text=True, capture_output=True)

    assert run("put", "cli", "value").returncode == 0
    assert run("get", "cli", "--strong").stdout == "value\n"
    assert run("del", "cli").returncode == 0
    assert run("get", "cli", "--strong").returncode == 2
    assert "n3" in run("status").stdout
    assert run("frobnicate").returncode == 64
    assert run("status", "--url", "https://127.0.0.1:1").returncode == 69
