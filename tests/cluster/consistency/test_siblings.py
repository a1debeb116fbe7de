"""Tables that keep concurrent values: what clients get, and how they replace, delete and merge values (D23, S159)."""
import base64
import json
import pathlib
import re
import subprocess

import pytest
from harness.cluster import BIN, until
from harness.siblings import put, start

ROOT = pathlib.Path(__file__).parents[3]


def get(node, key, table="carts", **params):
    return node.get(key, table=table, **params)


def shown(answer):
    """All values of an answer, sorted."""
    body = answer.json()
    assert answer.status_code == (300 if "siblings" in body else 200), answer.text
    return sorted(base64.b64decode(one["value"]).decode() for one in body.get("siblings", [body]))


@pytest.mark.smoke
def test_concurrent_writes_become_siblings(carts):
    """D23, S159: writers that have not seen each other's value keep both. A reader gets all of them with one context, and
    a write with that context replaces them."""
    n1, n2, n3 = carts.nodes
    first = put(n1, "a", "milk", w=3)  # the answer to a write counts only the values that its own node has
    assert first.status_code == 201 and "siblings" not in first.json()
    second = put(n2, "a", "eggs")
    assert second.status_code == 201 and second.json()["siblings"] == 2 and "context" not in second.json()
    both = get(n3, "a")
    assert both.status_code == 300 and shown(both) == ["eggs", "milk"]
    assert both.json()["key"] == "a" and all(one["timestamp"] and one["version"] for one in both.json()["siblings"])
    merged = put(n1, "a", "milk,eggs", context=both.json()["context"])
    assert merged.status_code == 201 and merged.json()["context"]
    for node in carts.nodes:
        one = get(node, "a")
        assert one.status_code == 200 and shown(one) == ["milk,eggs"]
        assert one.json()["timestamp"] == merged.json()["timestamp"] and one.json()["context"]


def test_a_context_replaces_only_what_it_has_seen(carts):
    """D23: a value written after the read stays as a sibling. The writer learns how many there are, and gets no context
    that would replace what it has never seen."""
    n1, n2, n3 = carts.nodes
    old = put(n1, "b", "one").json()["context"]
    put(n2, "b", "two", w=3)  # n3 counts only the values that it has
    answer = put(n3, "b", "three", context=old)
    assert answer.json()["siblings"] == 2 and "context" not in answer.json()
    assert shown(get(n1, "b")) == ["three", "two"]


def test_places_of_a_context(carts):
    """D23: a context may stand in the body, the query or the header Ringfort-Context, and is in the header of answers.
    Two different ones in a request are refused."""
    node = carts.nodes[0]
    value = base64.b64encode(b"x").decode()
    for place in ("body", "query", "header"):
        put(node, place, "one")
        put(node, place, "two")
        answer = get(node, place)
        context = answer.json()["context"]
        assert answer.headers["Ringfort-Context"] == context
        body = {"key": place, "table": "carts", "value": value}
        done = node.request("POST", "/api/v1/item", json={**body, **({"context": context} if place == "body" else {})},
                            params={"context": context} if place == "query" else {},
                            headers={"Ringfort-Context": context} if place == "header" else {})
        assert done.status_code == 201 and "siblings" not in done.json(), done.text
        assert shown(get(node, place)) == ["x"]
    other = put(node, "other", "one").json()["context"]
    wrong = node.request("POST", "/api/v1/item", json={**body, "context": context}, headers={"Ringfort-Context": other})
    assert wrong.status_code == 400 and "two different contexts" in wrong.json()["detail"]


def test_contexts_of_other_keys_are_refused(carts):
    """D23: a context of another key or table, a changed one and any other text get 422, and change nothing."""
    node = carts.nodes[1]
    good = put(node, "c", "one").json()["context"]
    changed = good[:20] + ("A" if good[20] != "A" else "B") + good[21:]
    others = [put(node, "d", "one").json()["context"], put(node, "c", "one", table="few").json()["context"], changed,
              good + "A", good[:-1], "x", "="]
    for context in others:
        for answer in (put(node, "c", "two", context=context), node.delete("c", table="carts", context=context)):
            problem = answer.json()
            assert answer.status_code == 422 and problem["code"] == "RF-CONTEXT-INVALID", answer.text
            assert problem["write_outcome"] == "not_applied"
    assert shown(get(node, "c")) == ["one"]
    plain = node.put("c", "one", context=good)
    assert plain.status_code == 422 and plain.json()["errors"][0]["pointer"] == "/context"


def test_deletes(carts):
    """D23: a delete with a context removes what that has seen; one without removes every value."""
    n1, n2, n3 = carts.nodes
    seen = put(n1, "e", "one").json()["context"]
    put(n2, "e", "two", w=3)  # n3 counts only the values that it has
    answer = n3.delete("e", table="carts", context=seen)
    assert answer.status_code == 200 and answer.json()["deleted"] and answer.json()["siblings"] == 1
    assert shown(get(n1, "e")) == ["two"]
    put(n1, "e", "three")
    answer = n2.delete("e", table="carts")
    assert answer.status_code == 200 and "siblings" not in answer.json()
    assert get(n3, "e").status_code == 404
    assert n1.delete("never", table="carts").status_code == 200
    assert put(n1, "e", "again").status_code == 201 and shown(get(n2, "e")) == ["again"]


def test_too_many_siblings(carts):
    """D23: above max_siblings a write gets 409 with the context by which a client can merge them; no value is lost."""
    node = carts.nodes[2]
    for value in ("1", "2", "3"):
        assert put(node, "f", value, table="few").status_code == 201
    full = put(node, "f", "4", table="few")
    problem = full.json()
    assert full.status_code == 409 and problem["code"] == "RF-TOO-MANY-SIBLINGS" and problem["write_outcome"] == "not_applied"
    assert shown(get(node, "f", table="few")) == ["1", "2", "3"]
    assert put(node, "f", "1234", table="few", context=problem["context"]).status_code == 201
    assert shown(get(node, "f", table="few")) == ["1234"]


@pytest.mark.slow
def test_values_above_the_limit_of_a_key(configured):
    """S3, D23: where limits.max_value is higher than all values of a key may have together, a larger value is too large. It
    is not one sibling too many, which a client would try to merge."""
    cluster = configured(start=False)
    node = cluster.nodes[0]
    node.configure({"limits.max_value": "14MiB"})
    start(cluster)
    answer = put(node, "large", bytes(14 << 20))
    assert answer.status_code == 413 and "all values of a key" in answer.json()["detail"]
    assert answer.json()["write_outcome"] == "not_applied"


def test_each_value_expires_alone(carts):
    """D23, S8: a sibling with a time to live disappears, and the others stay."""
    n1, n2, _ = carts.nodes
    short = put(n1, "g", "short", ttl=1)
    assert short.json()["expires_at"] == short.json()["timestamp"] + 1000
    put(n2, "g", "long", ttl=1000)
    until(lambda: shown(get(n1, "g")) == ["long"], "one sibling has expired")
    put(n1, "h", "short", ttl=1)
    until(lambda: get(n2, "h").status_code == 404, "the only value has expired")


def test_timestamps_of_clients(carts):
    """D23: a client's timestamp would give two writes one name."""
    answer = put(carts.nodes[0], "i", "x", timestamp=1)
    assert answer.status_code == 422 and "/timestamp" in {one["pointer"] for one in answer.json()["errors"]}


def test_repeated_writes_are_one_value(carts):
    """D17, D23: a write with an Idempotency-Key that was answered is not stored again, also not after others have replaced
    its value."""
    def send(node, value, key="k"):
        body = {"key": "j", "table": "carts", "value": base64.b64encode(value.encode()).decode()}
        return node.request("POST", "/api/v1/item", json=body, headers={"Idempotency-Key": key})
    first = send(carts.nodes[0], "one")
    for node in carts.nodes:
        again = send(node, "one")
        assert again.status_code == 201 and again.json()["version"] == first.json()["version"]
    assert shown(get(carts.nodes[0], "j")) == ["one"]
    put(carts.nodes[1], "j", "two", context=get(carts.nodes[1], "j").json()["context"])
    assert send(carts.nodes[2], "one").status_code == 201
    assert shown(get(carts.nodes[0], "j")) == ["two"]
    other = send(carts.nodes[1], "other")
    assert other.status_code == 422 and other.json()["code"] == "RF-IDEMPOTENCY-CONFLICT"


def test_head_and_explain(carts):
    """D20, D23: HEAD has status and context of a GET. `explain` works for writes and reads."""
    node = carts.nodes[0]
    put(node, "l", "one")
    put(node, "l", "two")
    head = node.request("HEAD", "/api/v1/item", params={"key": "l", "table": "carts"})
    assert head.status_code == 300 and head.content == b"" and head.headers["Ringfort-Context"]
    assert head.headers["Content-Length"] == get(node, "l").headers["Content-Length"]
    read = get(node, "l", explain="true").json()["explain"]
    assert read["state"] == "live" and len(read["replicas"]) == 3
    written = node.request("POST", "/api/v1/item", params={"explain": "true"}, json={"key": "l", "table": "carts", "value": ""})
    assert [one["outcome"] for one in written.json()["explain"]["replicas"]].count("stored") >= 2


@pytest.mark.slow
def test_nodes_that_were_apart_keep_all_values(configured):
    """S146, S159: what was written while a node was away, and what it had before, is there afterwards on every node."""
    cluster = configured(start=False)
    start(cluster)
    n1, n2, n3 = cluster.nodes
    put(n3, "m", "before")
    n3.kill()
    until(lambda: put(n1, "m", "one").status_code == 201, "a write without the third node")
    until(lambda: put(n2, "m", "two").status_code == 201, "another one")
    n3.start()
    until(lambda: len(n3.alive()) == 3, "the node is back")
    for node in cluster.nodes:
        until(lambda node=node: shown(get(node, "m", consistency="eventual")) == ["before", "one", "two"],
              f"{node.name} has all values")


def test_the_command_line(carts):
    """D23: `ringfort get` prints siblings and context, `put` and `del` take one."""
    env = carts.cli("dev", "env").stdout

    def run(line):
        return subprocess.run(["bash", "-euc", f"{env}\nPATH='{BIN}':$PATH\n{line}"], text=True,
                              capture_output=True)
    put(carts.nodes[0], "n", "one")
    put(carts.nodes[1], "n", "two")
    many = run("ringfort get n --table carts --strong")
    assert many.returncode == 3 and sorted(many.stdout.split()) == ["one", "two"], many.stdout + many.stderr
    context = re.search(r"--context (\S+)", many.stderr)[1]
    assert run(f"ringfort put n both --table carts --context {context}").returncode == 0
    one = run("ringfort get n --table carts --strong")
    assert one.returncode == 0 and one.stdout == "both\n"


def matches(wanted, got):
    """Has the answer the structure of the example? `…` stands for any text, and a number for any number."""
    if isinstance(wanted, dict):
        return isinstance(got, dict) and list(wanted) == list(got) and all(matches(wanted[name], got[name]) for name in wanted)
    if isinstance(wanted, list):
        return isinstance(got, list) and len(wanted) == len(got) and all(map(matches, wanted, got))
    return wanted == got or (wanted == "…" and isinstance(got, str) and got != "") or (
        type(wanted) is int and type(got) is int and wanted > 1000 < got)


def test_the_guide(carts):
    """Every command in docs/siblings.md works as it stands there, and gets the answer that follows it."""
    text = (ROOT / "docs/siblings.md").read_text()
    examples = re.findall(r"^```sh\n(.*?)^```\n```json\n(.*?)^```", text, re.M | re.S)
    script = "".join(f"{commands}\necho\n" for commands, _ in examples)
    done = subprocess.run(["bash", "-euc", carts.cli("dev", "env").stdout + script], text=True, capture_output=True)
    assert done.returncode == 0 and len(examples) >= 5, done.stdout + done.stderr
    for (commands, wanted), got in zip(examples, done.stdout.splitlines(), strict=True):
        assert matches(json.loads(wanted), json.loads(got)), f"{commands}\n{got}"
