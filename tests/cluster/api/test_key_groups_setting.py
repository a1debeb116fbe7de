"""`key_groups` decides where rows lie, so it cannot change, by any way."""
import itertools

import pytest
from harness.cluster import Cluster, until

RULES = ["", "key_groups: {delimiter: /}", "key_groups: {delimiter: /, parts: 2}", "key_groups: {delimiter: ':'}"]


def apply(node, name, rule):
    return node.request("PUT", f"/admin/v1/tables/{name}", data=f"version: 1\ntable: {name}\n{rule}\n".encode())


def token(node, table, key):
    return node.request("GET", "/admin/v1/ring/locate", params={"table": table, "key": key}).json()["token"]


def test_apply_cannot_change_it(shared):
    node = shared.nodes[0]
    for i, rule in enumerate(RULES):
        assert apply(node, f"t{i}", rule).ok
    for (i, _), (_, other) in itertools.permutations(enumerate(RULES), 2):
        answer = apply(node, f"t{i}", other)
        assert answer.status_code == 409
        assert "restore a backup" in answer.json()["detail"]
    assert apply(node, "default", RULES[1]).status_code == 409
    assert apply(node, "t1", 'key_groups:\r\n  parts: 1\r\n  delimiter: "/"\r\ncompression: zstd').ok
    assert node.request("DELETE", "/admin/v1/tables/t1").ok
    assert apply(node, "t1", RULES[3]).ok
    assert token(node, "t1", "a:1") == token(node, "t1", "a:2") != token(node, "t1", "a/1")


@pytest.mark.parametrize(("written", "delimiter"), [('"#"', "#"), ("'::'", "::"), ('" "', " "), ('"\\t"', "\t"), ("→", "→"), ('"~"', "~"), ("0", "0")])
def test_delimiters(shared, written, delimiter):
    node, name = shared.nodes[0], f"d{delimiter.encode().hex()}"
    assert (answer := apply(node, name, f"key_groups:\n  delimiter: {written}")).ok, answer.text
    assert token(node, name, "a") == token(node, name, f"a{delimiter}1") != token(node, name, f"b{delimiter}1")


@pytest.mark.parametrize("rule", ["{parts: 1}", "{delimiter: ''}", "\n  delimiter: #", "\n  delimiter: |", "{delimiter: /, parts: 0}",
                                  "{delimiter: /, parts: 17}", "{delimiter: ---------}", "{delimiter: ~}", "{}", "true", "/", "{delimeter: /}"])
def test_a_mistake_makes_no_table_without_groups(shared, rule):
    answer = apply(shared.nodes[0], "wrong", f"key_groups: {rule}")
    assert answer.status_code == 422
    assert "key_groups" in answer.json()["detail"]


def test_a_table_file_cannot_change_it():
    with Cluster(nodes=1) as cluster:
        node, head = cluster.nodes[0], "version: 1\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n"

        def write(i, rule):
            (cluster.dir / f"tables.d/t{i}.yaml").write_text(f"{head}table: t{i}\n{rule}\n")

        node.stop()
        for i in (0, 1):
            write(i, RULES[i])
        node.start()
        until(lambda: node.put("a/1", "kept", table="t1").ok, "the table serves")
        node.stop()
        for i, other in ((0, 1), (1, 0), (1, 2), (1, 3)):
            write(i, RULES[other])
            before = len(node.log())
            assert cluster.cli("dev", "start", node.name, check=False).returncode != 0
            assert f"table t{i}: set key_groups back" in node.log()[before:]
            write(i, RULES[i])
        node.start()
        assert node.value("a/1", table="t1") == b"kept"
