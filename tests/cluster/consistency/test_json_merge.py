"""Tables with conflict-json-merge: the later write wins each field."""
import json

import pytest
from harness.cluster import until
from harness.settings import SHORT_DEATH
from harness.tables import make_table
from harness.transfer import exported, run

MERGE = "conflict: {plugin: conflict-json-merge}"


@pytest.fixture(scope="module")
def site(shared):
    make_table(shared, "people", MERGE)
    return shared


def write(node, key, fields, **members):
    answer = node.put(key, json.dumps(fields), table="people", **members)
    assert answer.status_code == 201, answer.text


def read(node, key):
    return node.value(key, table="people", consistency="strong")


def test_fields_and_deletes(site):
    """A write changes only its own fields, through any node. After a delete the object starts empty."""
    n1, n2, n3 = site.nodes
    write(n1, "ann", {"name": "Ann", "city": "Cork", "phone": "123"}, w=3)
    write(n2, "ann", {"city": "Sligo", "phone": None}, w=3)
    assert read(n3, "ann") == b'{"city":"Sligo","name":"Ann"}'
    assert n3.delete("ann", table="people", w=3).ok and read(n1, "ann") is None
    write(n1, "ann", {"new": True})
    assert read(n2, "ann") == b'{"new":true}'


def test_refusals(site):
    """A wrong text gets the reason, changes nothing, and does not count against the plugin."""
    node = site.nodes[0]
    write(node, "kept", {"a": 1})
    for text, reason in (("[1]", "send a JSON object: expected an object at offset 0"), ('{"a": 2, b: 3}', "double quotes at offset 9"),
                         (b'{"a": "\xff"}', "invalid UTF-8"), ('{"a":' + "[" * 100000, "nested too deeply"),
                         (json.dumps({"a": "x" * 300000}), "max_size"), (json.dumps(dict.fromkeys(range(10001), 1)), "10000 fields")):
        answer = node.put("kept", text, table="people")
        assert answer.status_code == 422 and reason in answer.json()["detail"], answer.text
    assert read(node, "kept") == b'{"a":1}'
    assert not any("event=plugin_failed" in one.log() for one in site.nodes)


def test_export_and_import(site):
    """What a reader gets can be written again."""
    fields = {f'{i * 7 % 1000}"\né': [i] for i in range(1000)}
    write(site.nodes[0], "wide", fields, w=3)
    make_table(site, "copy", MERGE)
    run(site, "import", "--table", "copy", stdin=run(site, "export", "--table", "people").stdout)
    assert json.loads(exported(site, "copy")["wide"]) == fields


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_writes_that_have_not_seen_each_other(cluster):
    """Each node takes a write while the others are down. When they meet, all have the latest write of each field."""
    make_table(cluster, "people", MERGE)
    for node in cluster.nodes:
        node.stop()
    for node, fields in zip(cluster.nodes, ({"a": 1, "b": 1, "gone": 1}, {"b": 2, "c": 2, "gone": None}, {"c": 3}), strict=True):
        node.start()
        until(lambda node=node, fields=fields: node.put("k", json.dumps(fields), table="people", w=1).ok, f"{node.name} takes the write")
        node.stop()
    for node in cluster.nodes:
        node.start()
    until(lambda: all(node.get("k", table="people").ok and node.value("k", table="people") == b'{"a":1,"b":2,"c":3}' for node in cluster.nodes),
          "all nodes have the merged object")
