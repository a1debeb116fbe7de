"""Writes with an Idempotency-Key are one write, however often and through whichever nodes they are sent (D17, S151,
S153)."""
import base64
import concurrent.futures
import hashlib
import os
import subprocess

import pytest
from harness.cluster import BIN, Cluster, until
from harness.edge import Raw
from harness.settings import NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT


def put(node, key, value, idem, headers=None, **members):
    body = {"key": key, "value": base64.b64encode(value.encode()).decode(), **members}
    return node.request("POST", "/api/v1/item", json=body, headers={"Idempotency-Key": idem, **(headers or {})})


def delete(node, key, idem):
    return node.request("DELETE", "/api/v1/item", params={"key": key}, headers={"Idempotency-Key": idem})


@pytest.mark.smoke
def test_retry_elsewhere_is_the_same_write(shared):
    """D17: retries through every node return the same version. A retry after another write does not undo that write."""
    first = put(shared.nodes[0], "a", "one", "k1", ttl=100)
    assert first.status_code == 201 and "superseded" not in first.json()
    for node in shared.nodes:
        again = put(node, "a", "one", '"k1"', ttl=100)  # quoted as in the HTTP draft: the same key
        assert again.status_code == 201 and again.json() == first.json() and again.headers["ETag"] == first.headers["ETag"]
    assert shared.nodes[1].put("a", "two").status_code == 201
    for node in shared.nodes:
        again = put(node, "a", "one", "k1", ttl=100)
        assert again.status_code == 201 and again.json() == {**first.json(), "superseded": True}
        assert node.value("a", consistency="strong") == b"two"
    assert sum(n.metric("ringfort_idempotent_replays_total") for n in shared.nodes) >= 6


def test_deletes_are_kept_as_well(shared):
    """D17, S115: a repeated delete does not delete a later write."""
    n1, n2, n3 = shared.nodes
    n1.put("d", "one")
    first = delete(n1, "d", "del")
    assert first.status_code == 200 and delete(n2, "d", "del").json() == first.json()
    assert n3.value("d", consistency="strong") is None
    n1.put("d", "two")
    again = delete(n3, "d", "del")
    assert again.status_code == 200 and again.json() == {**first.json(), "superseded": True}
    assert n2.value("d", consistency="strong") == b"two"


def test_a_retry_does_not_undo_a_delete(shared):
    """D17: within the window of its key, a repeated PUT leaves a deleted item deleted, also after merges of all files."""
    first = put(shared.nodes[0], "undone", "one", "k1")
    assert first.status_code == 201 and shared.nodes[1].delete("undone").status_code == 200
    for node in shared.nodes:
        for what in ("flush", "compactions"):
            assert node.request("POST", f"/admin/v1/{what}?wait=true", timeout=120).status_code == 200
    for node in shared.nodes:
        assert put(node, "undone", "one", "k1").json() == {**first.json(), "superseded": True}
        assert node.value("undone", consistency="strong") is None


def test_another_content_is_refused(shared):
    """D17: another value, ttl, operation or timestamp under the same idempotency key gets 422 and changes nothing."""
    n1, n2, n3 = shared.nodes
    first = put(n1, "b", "one", "same", ttl=100)
    wrong = [put(n2, "b", "two", "same", ttl=100), put(n3, "b", "one", "same", ttl=101), put(n1, "b", "one", "same"),
             put(n2, "b", "one", "same", ttl=100, timestamp=first.json()["timestamp"]), delete(n3, "b", "same")]
    for answer in wrong:
        problem = answer.json()
        assert answer.status_code == 422 and problem["code"] == "RF-IDEMPOTENCY-CONFLICT", answer.text
        assert problem["write_outcome"] == "not_applied" and not problem["retryable"] and "acknowledged" not in problem
    assert put(n2, "b", "one", "same", ttl=100, w=3).json() == first.json()  # the number of acknowledgements is not part of the content
    assert n1.value("b", consistency="strong") == b"one"
    assert sum(n.metric("ringfort_idempotent_conflicts_total") for n in shared.nodes) >= len(wrong)


def test_a_key_belongs_to_one_item(shared):
    """D17: the same idempotency key for another item, or another idempotency key, makes another write."""
    node = shared.nodes[0]
    versions = {put(node, key, "x", idem).json()["version"] for key in ("c1", "c2") for idem in ("k1", "k2", "K1")}
    assert len(versions) == 6


def test_a_key_belongs_to_one_client(cluster):
    """D17: the same idempotency key of another client makes another write. Clients are distinguished by the id of their
    token."""
    tokens = cluster.dir / "tokens.yaml"
    digest = hashlib.sha256(b"rfk_other").hexdigest()
    tokens.write_text(tokens.read_text().rstrip() + f"\n  - {{id: other, role: admin, sha256: {digest}}}\n")
    for node in cluster.nodes:
        assert node.request("POST", "/admin/v1/config/reload").status_code == 200
    other = {"Authorization": "Bearer rfk_other"}
    until(lambda: cluster.nodes[0].request("GET", "/admin/v1/status", headers=other).status_code == 200, "the token is known")
    until(lambda: cluster.nodes[1].request("GET", "/admin/v1/status", headers=other).status_code == 200, "the token is known")
    first = put(cluster.nodes[0], "p", "mine", "k")
    theirs = put(cluster.nodes[0], "p", "theirs", "k", headers=other)
    assert first.status_code == theirs.status_code == 201 and first.json()["version"] != theirs.json()["version"]
    assert put(cluster.nodes[1], "p", "theirs", "k", headers=other).json() == theirs.json()
    assert put(cluster.nodes[1], "p", "mine", "k").json() == {**first.json(), "superseded": True}


def test_many_at_once_are_one(shared):
    """D17: twelve concurrent requests through all nodes make one write, and every answer contains its version."""
    for attempt in range(5):
        key = f"many/{attempt}"
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            answers = list(pool.map(lambda i: put(shared.nodes[i % 3], key, "v", "once"), range(12)))
        assert {a.status_code for a in answers} == {201}, [a.text for a in answers]
        assert len({a.json()["version"] for a in answers}) == 1
        assert shared.nodes[0].get(key, consistency="strong").json()["version"] == answers[0].json()["version"]


def test_client_stamped_writes_take_keys(shared):
    """D17: with a timestamp and an idempotency key the write keeps the timestamp."""
    n1, n2, _ = shared.nodes
    now = n1.put("t", "clock").json()["timestamp"] + 100
    first = put(n1, "t", "v", "stamped", timestamp=now)
    assert first.status_code == 201 and first.json()["timestamp"] == now
    assert put(n2, "t", "v", "stamped", timestamp=now).json() == first.json()
    assert put(n2, "t", "v", "stamped", timestamp=now + 1).status_code == 422


@pytest.mark.parametrize("lines", [
    ["Idempotency-Key: "], ['Idempotency-Key: ""'], ['Idempotency-Key: "a'], ["Idempotency-Key: a b"], ['Idempotency-Key: "a";b=1'],
    ["Idempotency-Key: " + "a" * 256], ["Idempotency-Key: \u00e4"], ["Idempotency-Key: a", "idempotency-key: a"], ["Idempotency-Key: a\\b"]])
def test_header_syntax(shared, lines):
    """D17: an idempotency key has 1 to 255 visible ASCII characters and occurs once. Otherwise the request gets a
    client error, and nothing is stored."""
    node = shared.nodes[0]
    body = '{"key":"syntax","value":""}'
    head = "".join(line + "\r\n" for line in [
        "POST /api/v1/item HTTP/1.1", "Host: x", f"Authorization: Bearer {shared.token}", *lines, f"Content-Length: {len(body)}", "Connection: close", ""])
    raw = Raw(node.port, shared.dir / "ca.crt").send((head + body).encode())
    while raw.more():
        pass
    assert raw.kept.startswith(b"HTTP/1.1 400 ") and b"not_applied" in raw.kept, raw.kept
    assert node.value("syntax", consistency="strong") is None


def test_the_longest_key_and_reads(shared):
    """D17: 255 characters are accepted. Reads ignore the header."""
    node = shared.nodes[0]
    assert put(node, "long", "v", "~" * 255).status_code == 201
    read = node.request("GET", "/api/v1/item", params={"key": "long"}, headers={"Idempotency-Key": "\u00e4 \u00e4".encode()})
    assert read.status_code == 200


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_the_coordinator_dies(cluster):
    """S151, S153: the node that accepted the write is killed, and a retry through another node is the same write."""
    n1, n2, n3 = cluster.nodes
    first = [put(n1, f"x/{i}", f"v{i}", f"k{i}") for i in range(20)]
    assert {a.status_code for a in first} == {201}
    n1.kill()
    until(lambda: n2.alive() == {"n2", "n3"}, "n2 believes n1 dead")
    for i in range(0, 20, 2):
        assert n2.put(f"x/{i}", "later").status_code == 201
    for i in range(20):
        again = put((n2, n3)[i % 2], f"x/{i}", f"v{i}", f"k{i}")
        assert again.status_code == 201 and again.json()["version"] == first[i].json()["version"], again.text
        assert again.json().get("superseded", False) == (i % 2 == 0)
        assert n3.value(f"x/{i}", consistency="strong") == (b"later" if i % 2 == 0 else f"v{i}".encode())
    n1.start()
    until(lambda: n1.alive() == {"n1", "n2", "n3"}, "n1 is back")
    assert put(n1, "x/0", "v0", "k0").json()["superseded"] is True


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
@pytest.mark.parametrize("flush", [False, True])
def test_keys_survive_a_restart_of_all(cluster, flush):
    """D17, S55: records of idempotency keys survive in the log, and in files after a flush."""
    n1, n2, n3 = cluster.nodes
    first = put(n1, "r", "one", "k")
    n2.put("r", "two")
    for node in cluster.nodes if flush else ():
        assert node.request("POST", "/admin/v1/flush").status_code == 200
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        cluster.cli("dev", "start", node.name, check=False)
    until(lambda: all(n.alive() == {"n1", "n2", "n3"} for n in cluster.nodes), "all are back")
    assert put(n3, "r", "one", "k").json() == {**first.json(), "superseded": True}
    assert put(n2, "r", "other", "k").status_code == 422
    assert n1.value("r", consistency="strong") == b"two"


@pytest.mark.slow
@pytest.mark.settings(NO_DEATH, {"clock.max_ahead": "20ms"})
def test_right_after_a_restart(cluster):
    """D17: a restarted replica follows only ballots above all promises of its earlier run, and these are ahead of the
    current time. Writes that need this replica still succeed, even with a small clock.max_ahead."""
    n1, n2, n3 = cluster.nodes
    n3.kill()
    until(lambda: n1.put("plain", "v").status_code == 201, "n1 writes with n2 alone")
    for i in range(5):
        assert put(n1, "early", "v", f"before/{i}").status_code == 201
        n2.kill()
        n2.start()
        until(lambda: n1.put("plain", "v").status_code == 201, "n1 speaks with n2 again")
        answers = [put(n1, "early", "v", f"{i}/{j}") for j in range(5)]
        assert {a.status_code for a in answers} == {201}, [a.text for a in answers]


@pytest.mark.slow
@pytest.mark.settings(SHORT_TIMEOUT)
def test_the_window_ends():
    """D17: after limits.idempotency_window the same key makes a new write."""
    with Cluster(settings={"limits.idempotency_window": "1s"}) as cluster:
        n1, n2, _ = cluster.nodes
        first = put(n1, "w", "v", "k")
        assert first.status_code == 201
        until(lambda: put(n2, "w", "v", "k").json()["version"] != first.json()["version"], "the key is forgotten")
        assert n1.get("w", consistency="strong").json()["version"] != first.json()["version"]


@pytest.mark.settings(SHORT_DEATH)
def test_two_of_three_suffice(cluster):
    """S133: a write with an idempotency key succeeds while one replica is dead, and while one is frozen and not yet
    detected."""
    n1, n2, n3 = cluster.nodes
    n3.kill()
    first = put(n1, "q", "v", "k")
    assert first.status_code == 201 and put(n2, "q", "v", "k").json() == first.json()
    n3.start()
    until(lambda: all(n.alive() == {"n1", "n2", "n3"} for n in cluster.nodes), "all are back")
    n2.cluster.cli("dev", "kill", n2.name)
    n2.session.close()
    until(lambda: n3.alive() == {"n1", "n3"}, "n3 believes n2 dead")
    assert put(n3, "q", "v", "k").json() == first.json()


def test_explain_of_a_write_with_a_key(shared):
    """D20, D17: explain shows the replicas that stored the row, not the rounds before, also for a repeated write."""
    node = shared.nodes[0]
    for _ in range(2):
        answer = node.request("POST", "/api/v1/item?explain=true", json={"key": "why", "value": "dg=="}, headers={"Idempotency-Key": "e"})
        explain = answer.json()["explain"]
        assert answer.status_code == 201 and explain["attempts"] == 1 and explain["required"] == 2
        said = [r["outcome"] for r in explain["replicas"]]
        assert said.count("stored") >= 2, explain


def test_the_command_line(shared):
    """`ringfort put|del --idempotency-key K` works, and refuses a key that a header cannot contain before sending
    it."""
    run = lambda *words: subprocess.run([BIN / "ringfort", *words], text=True, capture_output=True, env={
        **os.environ, "RINGFORT_URL": shared.nodes[1].url, "RINGFORT_CA": str(shared.dir / "ca.crt"), "RINGFORT_TOKEN": shared.token})
    first = run("put", "cli", "v", "--idempotency-key", "k", "-o", "json")
    assert first.returncode == 0 and run("put", "cli", "v", "--idempotency-key", "k", "-o", "json").stdout == first.stdout
    wrong = run("del", "cli", "--idempotency-key", "k")
    assert wrong.returncode == 1 and "RF-IDEMPOTENCY-CONFLICT" in wrong.stderr
    assert run("del", "cli", "--idempotency-key", "d").returncode == 0
    assert run("put", "cli", "v", "--idempotency-key", "a\r\nb: c").returncode == 64
