"""Ordinary data in and out: any CSV or JSON with --key-field, readable exports, and counting and deleting a prefix."""
import base64
import itertools
import json
import os
import pty
import subprocess

import pytest
from harness.cluster import BIN, Cluster
from harness.rights import set_role
from harness.tables import make_table
from harness.transfer import environment, lines, run

NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def site():
    with Cluster(1, {"limits.max_value": "64KiB"}) as cluster:
        yield cluster


@pytest.fixture
def table(site):
    name = f"t{next(NUMBERS)}"
    make_table(site, name)
    return name


def stored(site, table):
    """{key: value}, or a set of the values if there are several."""
    items = map(json.loads, run(site, "export", "--table", table).stdout.splitlines())
    return {item.get("key") or base64.b64decode(item["key_b64"]):
            base64.b64decode(item["value"]) if "value" in item else {base64.b64decode(one["value"]) for one in item["siblings"]} for item in items}


def load(site, table, content, *options, code=0):
    done = subprocess.run([BIN / "ringfort", "import", "--table", table, *options], env=environment(site), capture_output=True,
                          input=content if isinstance(content, bytes) else content.encode(), timeout=120)
    assert done.returncode == code, done.stderr
    return done.stderr.decode()


ANNA = {"1": b'{"id":"1","name":"Anna","city":"Cork"}'}
DEEP = "[" * 40 + "]" * 40


@pytest.mark.slow
@pytest.mark.parametrize("content, items", [
    ("id,name,city\n1,Anna,Cork\n", ANNA),
    ('\ufeffsep=;\r\n"id";name;city;\r\n;;;\r\n1;"Anna";Cork;\r\n', ANNA),
    ("id, name, city\n1, Anna, Cork", ANNA),
    ('key\tid\tnäme\n\t007\t"a ""b""\nc"\n', {"007": '{"key":"","id":"007","näme":"a \\"b\\"\\nc"}'.encode()}),
    ('"a, b",id\nx, 7\n', {" 7": b'{"a, b":"x","id":" 7"}'}),
    ("id\na;\n", {"a;": b'{"id":"a;"}'}),
    ("ID,Name\n1,Anna\n", {"1": b'{"ID":"1","Name":"Anna"}'}),
    (",id\n0,a\n", {"a": b'{"":"0","id":"a"}'}),
    ('{"id":"ann", "n": 1.10, "big": 123456789012345678901234567890}\r\n', {"ann": b'{"id":"ann", "n": 1.10, "big": 123456789012345678901234567890}'}),
    ('[\r\n {\r\n  "a b": {"id": 5},\r\n  "\\u0069d": 7.0\r\n }\r\n]', {"7": b'{"a b":{"id":5},"\\u0069d":7.0}'}),
    (f'{{"id":1,"v":0}}\n{{"id":1,"v":{DEEP}}}', {"1": f'{{"id":1,"v":{DEEP}}}'.encode()}),
], ids=["csv", "spreadsheet", "blanks", "tabs", "quoted comma", "one column", "capitals", "pandas", "lines", "indented", "twice"])
def test_key_field(site, table, content, items):
    load(site, table, content, "--key-field", "id")
    assert {key: json.loads(value) for key, value in stored(site, table).items()} == {key: json.loads(value) for key, value in items.items()}
    assert "\\n" in str(items) or stored(site, table) == items


def test_what_is_wrong_is_named(site, table):
    for content, words in (("ID,Id\n1,a\n", "has no 'id' for --key-field: ID,Id"), ("id,a,a\n", "the same name"), ("id,a\n1\n", "fewer fields"),
                           ("id,a\n1,b,c\n", "needs quotes"), (b"id,a\n1,\xe4\n", "not UTF-8"), ('{"name":"a"}', "is missing"),
                           ('{"id":{"$oid":"5"}}', "a string or a whole number"), ('{"id":1.5}', "a whole number"), ('{"id":1,"id":2}', "twice"),
                           ('{"id":1,"a":NaN}', "not a JSON object"), ("id,a\n,b\n", "line 2 was not stored")):
        assert words in load(site, table, content, "--key-field", "id", code=1)
    for content, words in (("id,name\n", "--key-field"), ("key,ttl\n", "--key-field"), ('{"id":"ann"}', "--key-field"),
                           ('{"key":"a","value":"Paris"}', 'use the member "text"'), ('{"key":"a","value":"","text":""}', "exclude each other"),
                           ('{"key":"a","text":5}', "text must be a string"), (b'{"key":"a","text":"\xe4"}', "UTF-8"),
                           ('{"key":"a","value":{"b":tru}}', "not JSON")):
        assert words in load(site, table, content, code=1)
    assert stored(site, table) == {}


def test_text_and_json_values(site, table):
    load(site, table, '{"key":"a","text":"Cork \\u00e9\\n"}\n{"key":"b","value":{"name": "Anna"}}\n{"key":"c","value":1.50}\n{"key":"d","text":""}')
    assert stored(site, table) == {"a": "Cork é\n".encode(), "b": b'{"name": "Anna"}', "c": b"1.50", "d": b""}


def test_a_readable_export_imports_to_the_same_bytes(site, table):
    values = [b"Cork", b"", b'{"value": "YQ==", "n": [1.0]}', b"42", b"true", b"null", b'"YQ=="', b"{}\n", b" 1", b'{"a":\n1}', b"\xff", b"\0\1",
              "é\u202e\x7f".encode(), DEEP.encode(), b'{"a":"\\ud800"}', b"1e999", b'{"a":1,"a":2}']
    for number, value in enumerate(values):
        assert site.nodes[0].put(f"value{number or ''}", value, table=table, ttl=3600).ok
    text = run(site, "export", "--table", table, "--readable").stdout
    assert '{"key":"value","text":"Cork",' in text and '"value":{"value": "YQ==", "n": [1.0]},' in text and '"value":"/w==",' in text
    make_table(site, f"{table}-copy")
    load(site, f"{table}-copy", text)
    assert stored(site, f"{table}-copy") == stored(site, table) and len(stored(site, table)) == len(values)


def test_siblings_and_sets_are_readable(site):
    for name, plugin, writes in (("notes", "conflict-siblings", ["a", '{"b":1}']), ("tags", "conflict-crdt, options: {type: set}", ['{"add":["x"]}'])):
        for table in (name, f"{name}-copy"):
            make_table(site, table, f"conflict: {{plugin: {plugin}}}")
        assert all(site.nodes[0].put("k", value, table=name).ok for value in writes)
        text = run(site, "export", "--table", name, "--readable").stdout
        assert ('"text":"a"' if name == "notes" else '"value":["x"]') in text
        load(site, f"{name}-copy", text)
        assert stored(site, f"{name}-copy") == stored(site, name)


def test_a_prefix_is_counted_and_deleted(site, table):
    """Its keys fill several pages, and more than the body of a batch."""
    load(site, table, lines({f"old/{'x' * 100}{number}": "" for number in range(1500)} | {"old": "", "other": ""}) + '{"key_b64":"b2xkL/8=","text":""}')
    assert run(site, "ls", "--table", table, "--count").stdout == "1503\n"
    assert run(site, "ls", "--table", table, "--count", "--prefix", "old/", "-o", "json").stdout == '{"count":1501}\n'
    assert run(site, "del", "--table", table, "--prefix", "old/", "--yes").stdout == "deleted 1501 items\n"
    assert stored(site, table).keys() == {"old", "other"}
    assert run(site, "del", "--table", table, "--prefix", "old/", "--yes", "-o", "json").stdout == '{"deleted":0}\n'


def test_nothing_is_deleted_by_accident(site, table):
    node = site.nodes[0]
    assert node.put("a/1", "", table=table).ok
    for words, reason in ((["--prefix", "", "--yes"], "empty prefix"), (["--prefix", "a/"], "needs --yes"), (["a/1", "--prefix", "a/", "--yes"], "usage"),
                          (["--prefix", "a/", "--yes", "--if-match", "*"], "for one KEY")):
        assert reason in run(site, "del", "--table", table, *words, code=64).stderr
    set_role(node, "reader", tables=[table], allow=["read"])
    token = node.request("POST", "/admin/v1/tokens", json={"id": "reader", "role": "reader"}).json()["token"]
    assert "may not delete" in run(site, "del", "--table", table, "--prefix", "a/", "--yes", code=1, token=token).stderr
    for answer, left in ((b"n\n", 1), (b"y\n", 0)):
        keyboard, terminal = pty.openpty()
        os.write(keyboard, answer)
        done = subprocess.run([BIN / "ringfort", "del", "--table", table, "--prefix", "a/"], env=environment(site), stdin=terminal, capture_output=True)
        os.close(keyboard)
        os.close(terminal)
        assert b"begin with 'a/'" in done.stderr and done.returncode == left == len(stored(site, table))


def test_released_abbreviations_stay(site, tmp_path):
    (tmp_path / "key").write_text("abbreviated")
    run(site, "put", "--key-fi", tmp_path / "key", "v")
    assert site.nodes[0].value("abbreviated") == b"v"
