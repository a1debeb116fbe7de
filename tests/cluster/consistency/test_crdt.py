"""Tables with conflict-crdt: clients send changes through any node, and all of them take effect (C5, S158, S159)."""
import base64
import contextlib
import json
import re
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.cluster import Cluster, until
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.tables import make_table
from harness.transfer import exported, run


@pytest.fixture(scope="module")
def tables():
    """A table for each type."""
    with Cluster(start=False) as cluster:
        for kind in ("counter", "set", "map", "max"):
            (cluster.dir / "tables.d" / f"{kind}.yaml").write_text(
                f"version: 1\ntable: {kind}\nconflict: {{plugin: conflict-crdt, options: {{type: {kind}}}}}\n")
        cluster.start_all()
        yield cluster


def change(node, table, key, sent, **members):
    answer = node.put(key, sent, table=table, **members)
    assert answer.status_code == 201, answer.text


def shown(node, table, key):
    return json.loads(node.value(key, table=table, consistency="strong"))


@pytest.mark.smoke
def test_all_changes_count(tables):
    """Three clients add to one counter at the same time, each through a node of its own."""
    def count(node):
        for _ in range(20):
            change(node, "counter", "visits", "2")
        change(node, "counter", "visits", "-1")
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(count, tables.nodes))
    for node in tables.nodes:
        until(lambda: shown(node, "counter", "visits") == 117, f"{node.name} shows the sum")


def test_sets_maps_and_largest_numbers(tables):
    """Changes through different nodes, one after the other: a removal removes what other nodes have added."""
    n1, n2, n3 = tables.nodes
    change(n1, "set", "s", '{"add": ["a", "b"]}')
    change(n2, "set", "s", '{"add": ["c"], "remove": ["a"]}')
    assert shown(n3, "set", "s") == ["b", "c"]
    change(n1, "map", "m", '{"name": "Ann", "old": [1, 2]}')
    change(n2, "map", "m", '{"name": "Eve", "old": null}')
    assert shown(n3, "map", "m") == {"name": "Eve"}
    for node, number in zip(tables.nodes, ("3", "12", "7")):
        change(node, "max", "x", number)
    assert shown(n1, "max", "x") == 12


def test_changes_need_no_context(tables):
    """Answers contain no context, so `ringfort get` does not suggest one. An empty context is none."""
    node = tables.nodes[0]
    answer = node.put("plain", "5", table="counter", context="")
    assert answer.status_code == 201 and set(answer.json()) == {"key", "timestamp", "version", "merged"}, answer.text
    assert set(node.get("plain", table="counter").json()) == {"key", "value", "timestamp", "version"}
    read = tables.cli("get", "plain", "--table", "counter", "--url", node.url, "--ca", str(tables.dir / "ca.crt"),
                      "--token-file", str(tables.dir / "token"))
    assert (read.stdout, read.stderr) == ("5\n", "")


def test_wrong_changes_are_refused(tables):
    """What the plugin refuses is the client's error, with the reason, and changes nothing."""
    node = tables.nodes[0]
    change(node, "counter", "c", "5")
    for sent in ("x", "1.5", "9007199254740991"):
        answer = node.put("c", sent, table="counter")
        assert answer.status_code == 422 and "9007199254740991" in answer.text, answer.text
    assert node.put("s2", '["a"]', table="set").status_code == 422
    assert shown(node, "counter", "c") == 5


def test_texts_that_are_too_large(tables):
    """A value above max_size is refused as the client's error, however often: the plugin is not switched off."""
    node = tables.nodes[0]
    change(node, "map", "large", '{"a": 1}')
    sent = json.dumps({"a": "\u0436" * (8000000 // 6)})
    for _ in range(4):
        answer = node.put("large", sent, table="map")
        assert answer.status_code == 422 and "max_size" in answer.text, answer.text
    assert shown(node, "map", "large") == {"a": 1}


def break_first_connection(listener, port, is_stored):
    """Passes connections on to the port. The first one gets no answer: it breaks when its request has been performed."""
    sent = [0, 0]  # bytes of each connection

    def to_server(client, server, number):
        with contextlib.suppress(OSError):
            while data := client.recv(65536):
                sent[number] += len(data)
                server.sendall(data)
            server.shutdown(socket.SHUT_WR)

    for number in range(2):
        client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
        threading.Thread(target=to_server, args=(client, server, number), daemon=True).start()
        while data := server.recv(65536):
            if number == 0 and sent[0] > 2000:  # more than a handshake
                until(is_stored, "the request has been performed")
                break
            client.sendall(data)
        for one in (client, server):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)


def test_import_counts_once(tables, tmp_path):
    """`ringfort import` sends a batch again when it got no answer, and no counter counts it twice. Lines of one key add up."""
    node = tables.nodes[0]
    keys = [f"import{i}" for i in range(100)]
    value = base64.b64encode(b"3").decode()
    file = tmp_path / "items"
    file.write_text("".join(json.dumps({"key": key, "value": value}) + "\n" for key in [*keys, keys[0]]))
    listener = socket.create_server(("127.0.0.1", 0))
    proxy = threading.Thread(daemon=True, target=break_first_connection, args=(
        listener, int(node.url.rsplit(":", 1)[1]), lambda: all(node.get(key, table="counter").status_code == 200 for key in keys)))
    proxy.start()
    with file.open() as source:
        done = tables.cli("import", "--table", "counter", "--url", f"https://127.0.0.1:{listener.getsockname()[1]}", "--ca",
                          str(tables.dir / "ca.crt"), "--token-file", tables.dir / "token", stdin=source)
    proxy.join()
    assert "101 items" in done.stderr
    assert [shown(node, "counter", key) for key in keys] == [6] + [3] * 99


def test_the_reason_of_a_refusal_reaches_every_coordinator(tables):
    """With one copy of each key, most requests are refused by another node than the one that answers."""
    make_table(tables, "single", "replication: {n: 1, write_quorum: 1, read_quorum: 1}", "conflict: {plugin: conflict-crdt, options: {type: counter}}")
    for node in tables.nodes:
        batch = {"table": "single", "operations": [{"op": "put", "key": f"k{i}", "value": "eA=="} for i in range(10)]}
        problems = [node.put("k", "x", table="single").json()]
        for headers in ({}, {"Idempotency-Key": node.name}):
            problems += [result["body"] for result in node.request("POST", "/api/v1/batch", json=batch, headers=headers).json()["results"]]
        assert {(one["status"], one["detail"][:19], one["write_outcome"]) for one in problems} == {(422, "send a whole number", "not_applied")}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["set", "map"])
def test_export_and_import_copy_large_values(tables, kind):
    """Values have more names, and longer ones, than a change in any order may have. A plain table gets the text as it is."""
    node = tables.nodes[0]
    for name in ("from", "to"):
        make_table(tables, f"{kind}_{name}", f"conflict: {{plugin: conflict-crdt, options: {{type: {kind}}}}}")
    make_table(tables, f"{kind}_plain")
    values = {"many": [f'{i}"\n\u00e9' for i in range(700)], "long": [letter * 9000 for letter in "cab"], "empty": [], "one": [""]}
    for key, names in values.items():
        step = 1 if key == "long" else 64
        for part in [names[at:at + step] for at in range(0, len(names), step)] or [[]]:
            change(node, f"{kind}_from", key, json.dumps({"add": part} if kind == "set" else {name: [len(name)] for name in part}))
    text = run(tables, "export", "--table", f"{kind}_from").stdout
    for target in ("to", "to", "plain"):  # the second time, the names are there already
        run(tables, "import", "--table", f"{kind}_{target}", stdin=text)
        assert exported(tables, f"{kind}_{target}") == exported(tables, f"{kind}_from")
    assert {key: sorted(shown(node, f"{kind}_to", key)) for key in values} == {key: sorted(names) for key, names in values.items()}


def test_limits_can_be_raised(tables):
    """`table apply` changes max_size and max_siblings on all nodes, and the values stay. The type cannot change."""
    def define(name, conflict):
        return tables.nodes[0].request("PUT", f"/admin/v1/tables/{name}", data=f"version: 1\ntable: {name}\nconflict: {conflict}\n")

    def write(node, table):
        value = json.dumps({"add": [node.name * 300]})
        return node.put("k", value, table=table, w=3).status_code
    for table, conflict, low, high, refusal in (("small", "{plugin: conflict-crdt, options: {type: set, max_size: %s}}", "1KiB", "1MiB", 422),
                                                ("few", "{plugin: conflict-siblings, options: {max_siblings: %s}}", 1, 9, 409)):
        make_table(tables, table, "conflict: " + conflict % low)
        assert [write(node, table) for node in tables.nodes] == [201, refusal, refusal]
        assert define(table, conflict % high).json()["state"] == "done"
        assert [write(node, table) for node in tables.nodes[1:]] == [201, 201]
    assert len(shown(tables.nodes[0], "small", "k")) == len(tables.nodes[0].get("k", table="few").json()["siblings"]) == 3
    assert define("small", "{plugin: conflict-crdt, options: {type: map, max_size: 1MiB}}").status_code == 409


def test_a_condition_is_refused_with_advice_that_works(tables):
    """Such a table gives no context."""
    said = run(tables, "put", "conditional", "1", "--table", "counter", "--if-none-match", "*", code=1).stderr
    assert "send the change without one" in said and "context" not in said


@pytest.mark.slow
@pytest.mark.parametrize("headers", [{}, {"Idempotency-Key": "k"}], ids=["plain", "idempotent"])
def test_a_change_at_a_stale_replica_does_not_undo_a_delete(headers):
    """The replica has missed the deletes, and gets them neither from hints nor from anti-entropy repair."""
    writes = {"counter": ("{plugin: conflict-crdt, options: {type: counter}}", "100", "1"),
              "map": ("{plugin: conflict-crdt, options: {type: map}}", '{"secret":1}', '{"name":2}'),
              "people": ("{plugin: conflict-json-merge}", '{"secret":1}', '{"name":2}')}
    with Cluster(3, {**SHORT_DEATH, "repair.hint_window": "1s", "repair.interval": "off"}) as cluster:
        first, _, stale = cluster.nodes
        for table, (plugin, old, _) in writes.items():
            make_table(cluster, table, f"conflict: {plugin}")
            change(first, table, "a", old, w=3)
        stale.stop()
        first.sees("n1", "n2")
        for table in writes:
            assert first.delete("a", table=table).ok
        time.sleep(1.5)  # the hints expire
        stale.start()
        cluster.settle()
        for table, (_, old, new) in writes.items():
            assert stale.value("a", table=table) == old.encode()
            until(lambda table=table, new=new: stale.request("PUT", f"/api/v1/tables/{table}/items/a", data=new, headers=headers).ok, "it takes writes")
        assert {table: first.value("a", table=table, consistency="strong") for table in writes} == {table: one[2].encode() for table, one in writes.items()}


def test_import_does_not_repeat_counters_whose_key_is_forgotten(tables):
    """The cursor names a batch of two lines that was sent an hour ago, with an unknown outcome."""
    text = "".join(json.dumps({"key": f"late{i}", "text": "3"}) + "\n" for i in range(3))
    sent = f"1-00000000000000ab-{int(time.time()) - 3600}-2"
    refused = run(tables, "import", "--table", "counter", "--cursor", sent, stdin=text, code=1)
    repeats, skips = re.findall(r"--cursor (\S+) to", refused.stderr)
    assert tables.nodes[0].value("late0", table="counter", consistency="strong") is None
    run(tables, "import", "--table", "counter", "--cursor", skips, stdin=text)
    run(tables, "import", "--table", "counter", "--cursor", repeats, stdin=text)
    assert [shown(tables.nodes[0], "counter", f"late{i}") for i in range(3)] == [3, 3, 6]
    run(tables, "import", "--table", "max", "--cursor", sent, stdin=text)


@pytest.mark.slow
def test_a_replica_that_lacks_an_old_value_holds_up_no_change():
    """n5 has missed the counters for longer than tombstone_grace, and so accepts them only from anti-entropy repair."""
    keys = [f"key{i}" for i in range(120)]
    with Cluster(5, {**SHORT_DEATH, **SHORT_TIMEOUT, "repair.interval": "off"}) as cluster:
        *others, stale = cluster.nodes
        make_table(cluster, "c", "tombstone_grace: 8s", "conflict: {plugin: conflict-crdt, options: {type: counter}}")
        stale.stop()
        others[0].sees("n1", "n2", "n3", "n4")
        for key in keys:
            change(others[0], "c", key, "1")
        time.sleep(9)
        stale.start()
        cluster.settle()
        for i, key in enumerate(keys):
            answer = others[i % 4].request("PUT", f"/api/v1/tables/c/items/{key}", data="1", headers={"Idempotency-Key": "k"} if i % 8 < 4 else {})
            assert answer.ok, answer.text
        stale.stop()
        others[0].sees("n1", "n2", "n3", "n4")
        assert {shown(others[0], "c", key) for key in keys} == {2}
