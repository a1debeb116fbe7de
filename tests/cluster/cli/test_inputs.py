"""Files and requests as people and their tools write them (tests/inputs): each gives the right result, or a message with the cause."""
import datetime
import json
import os
import pathlib
import shutil
import subprocess
import time

import pytest
from harness.cluster import BIN, Cluster, until

pytestmark = pytest.mark.bad_input
INPUTS = pathlib.Path(__file__).parents[2] / "inputs"
ORDERS = "version: 1\ntable: orders\n"


@pytest.fixture(scope="module")
def node():
    with Cluster(nodes=1) as cluster:
        yield cluster.nodes[0]


def run(node, *words, code=0, stdin=b"", **variables):
    env = {"RINGFORT_URL": node.url, "RINGFORT_CA": str(node.cluster.dir / "ca.crt"), "RINGFORT_TOKEN": node.cluster.token, **variables}
    done = subprocess.run([BIN / "ringfort", *words], env=env, input=stdin, capture_output=True, timeout=120)
    text = (done.stdout + (b"" if "json" in words and code == 0 else done.stderr)).decode()
    assert done.returncode == code, text
    return text


def write(folder, name, text):
    (folder / name).write_bytes(text if isinstance(text, bytes) else text.encode())
    (folder / name).chmod(0o600)
    return folder / name


def copy(folder, name):
    """A checkout may have made the file writable for everybody, which the product refuses."""
    return write(folder, name, (INPUTS / name).read_bytes())


def define(node, name, text):
    answer = node.request("PUT", f"/admin/v1/tables/{name}", data=text)
    assert answer.ok, answer.text


def single(name, more=""):
    return f"version: 1\ntable: {name}\nreplication: {{n: 1}}\n{more}"


def lifetime(node, key, **params):
    item = node.get(key, **params).json()
    return (item["expires_at"] - item["timestamp"]) // 1000


# ---- Table files

@pytest.mark.slow
@pytest.mark.parametrize("name,plain", [
    ("capital-false", "replication: {weak: false}"), ("no", "replication: {weak: false}"),
    ("alias", "replication: {n: 3, write_quorum: 2, read_quorum: 2}"),
    ("merge-key", "replication: {n: 3, write_quorum: 2, read_quorum: 2}"),
    ("closing-dashes", ""), ("empty-section", ""), ("size-fraction", "row_cache: 1536MiB"), ("size-mb", "row_cache: 64000000B"),
    ("size-mi", "row_cache: 64MiB"), ("time-compound", "ttl: 90m"),
    ("one-copy", "replication: {n: 1, write_quorum: 1, read_quorum: 1}"),
])
def test_table_means(node, tmp_path, name, plain):
    """The cluster gets the same table as from the plain spelling."""
    assert "table orders made" in run(node, "table", "apply", copy(tmp_path, f"table-{name}.yaml"))
    compared = run(node, "table", "diff", write(tmp_path, "plain.yaml", ORDERS + plain))
    assert node.request("DELETE", "/admin/v1/tables/orders").ok
    assert compared == "table orders has the same definition\n"


@pytest.mark.parametrize("name,place,cause", [("tab", ":4:1:", "this is a tab"), ("no-break-space", ":3:13:", "no-break space")])
def test_table_is_refused(node, tmp_path, name, place, cause):
    first = run(node, "table", "apply", copy(tmp_path, f"table-{name}.yaml"), code=2).splitlines()[0]
    assert place in first and cause in first


def test_several_tables(node, tmp_path):
    """Several documents and files are checked together, and each table gets its verdict. JSON is one value."""
    two = copy(tmp_path, "table-two-documents.yaml")
    wrong = write(tmp_path, "wrong.yaml", "version: 1\ntable: a\n---\nversion: 1\ntable: b\nttl: soon\n")
    assert "wrong.yaml:6:6: error: ttl" in run(node, "table", "apply", two, wrong, code=2)
    assert "defined twice" in run(node, "table", "apply", two, two, code=2)
    assert "table orders does not exist" in run(node, "table", "diff", two, code=2)
    verdicts = [line.split(":")[0] for line in run(node, "table", "apply", two).splitlines() if "warning" not in line]  # of the one node
    assert verdicts == ["table orders made", "table invoices made"]
    two.write_text(two.read_text() + "ttl: 1.5h\n")
    assert "  ttl: none -> 90m\n" in run(node, "table", "diff", two)
    difference = [{"setting": "ttl", "cluster": "none", "file": "90m"}]
    compared = json.loads(run(node, "table", "diff", two, "-o", "json"))["tables"]
    assert [(one["result"], one["differences"]) for one in compared] == [("same", []), ("different", difference)]
    applied = json.loads(run(node, "table", "apply", two, write(tmp_path, "third.yaml", single("third").encode("utf-16")), "-o", "json"))
    assert [(one["name"], one["result"]) for one in applied["tables"]] == [("orders", "unchanged"), ("invoices", "changed"), ("third", "made")]
    assert list(json.loads(run(node, "table", "diff", tmp_path / "third.yaml", "-o", "json"))) == ["tables"], "one table has the same form"
    stopped = run(node, "table", "apply", tmp_path / "third.yaml", write(tmp_path, "x.yaml", single("x", "conflict: {plugin: none}")), two, code=1)
    assert "third was applied" in stopped and "x has failed" in stopped and "invoices was not applied" in stopped
    for name in ("orders", "invoices"):
        assert node.request("DELETE", f"/admin/v1/tables/{name}").ok


def test_options_of_plugins(node, tmp_path):
    """They take the same spellings, and `table diff` shows them."""
    text = single("sets", "conflict: {plugin: conflict-crdt, options: {type: COUNTER}}\n")
    define(node, "sets", text)
    compared = run(node, "table", "diff", write(tmp_path, "sets.yaml", text.replace("COUNTER", "other")))
    assert "conflict.options: {type: COUNTER} -> {type: other}" in compared


def test_nothing_over_http_is_expanded(node, tmp_path):
    """A definition and a role cannot read the environment of a node, and `table apply` says that it replaces nothing."""
    assert "PATH" in os.environ
    role = node.request("PUT", "/admin/v1/roles/curious", json={"tables": ["*"], "prefixes": ["${PATH}"], "allow": ["read"]})
    assert role.json()["prefixes"] == ["${PATH}"]
    text = single("curious", "ttl: ${RF_TTL:-1h}\n")
    assert node.request("PUT", "/admin/v1/tables/curious", data=text).status_code == 422
    assert ":4:6: warning: ${...} stays as it is" in run(node, "table", "apply", write(tmp_path, "t.yaml", text), code=2)


# ---- The files of a node

@pytest.fixture
def folder(node, tmp_path):
    """What the node files of tests/inputs need beside them."""
    run(node, "init", "prod", "n1=127.0.0.1", "--dir", tmp_path / "site", "--data-dir", "${DATA_DIR}")
    n1 = tmp_path / "site/n1"
    for suffix in ("crt", "key"):
        shutil.copy(n1 / f"node.{suffix}", n1 / f"n1.{suffix}")
    return n1


def check(node, folder, name, **more):
    path = copy(folder, name)
    path.write_text(path.read_text() + f"plugins: {{dir: {BIN.parent}/lib/ringfort/plugins}}\n")
    return run(node, "config", "check", path, **more)


def test_node_files(node, folder):
    assert "good" in check(node, folder, "node-rewritten-by-pyyaml.yaml")
    assert "good" in check(node, folder, "node-seed-without-port.yaml")
    assert "only a percentage is allowed" in check(node, folder, "node-reserve-as-size.yaml", code=2)
    assert ":2:28: error: the environment variable DATA_DIR is not set" in check(node, folder, "node-placeholder.yaml", code=2)
    assert "DATA_DIR is not set" in run(node, "config", "check", folder / "ringfort.yaml", code=2), "init has kept the placeholder"
    assert "HOME" in check(node, folder, "node-tilde.yaml", code=2)
    write(folder, "tokens.yaml", (INPUTS / "tokens-upper-case-hash.yaml").read_bytes())
    assert "good" in check(node, folder, "node-placeholder.yaml", DATA_DIR="data")


@pytest.mark.parametrize("name,literal", [("node-placeholder.yaml", "${DATA_DIR}"), ("node-tilde.yaml", "~/ringfort")])
def test_which_data_directory(node, folder, tmp_path, name, literal):
    """The path is what the name stands for, unless a folder of the literal name has data. The data of another node shows which is read."""
    def plant(path):
        path.mkdir(parents=True)
        write(path, "fixed", "node node.name other\n")
    variables = {"DATA_DIR": str(tmp_path / "home/ringfort"), "HOME": str(tmp_path / "home")}
    plant(tmp_path / "home/ringfort")
    assert f"directory {tmp_path}/home/ringfort belongs to" in check(node, folder, name, code=2, **variables)
    plant(folder / literal)
    said = check(node, folder, name, code=2, **variables)
    assert f"directory {folder}/{literal} belongs to" in said and "with this literal name exists" in said


def test_variables_in_a_running_node(monkeypatch, tmp_path):
    """Table files and the tokens file take variables. A node without the file gets the values, but not those of a hook's options."""
    monkeypatch.setenv("RF_TTL", "1h30m")
    monkeypatch.setenv("RF_PREFIX", "mine/")
    monkeypatch.setenv("RF_SECRET", str(tmp_path / "hunter2"))
    with Cluster(nodes=2) as cluster:
        first, second = cluster.nodes
        first.stop()
        config = first.dir / "ringfort.yaml"
        text = config.read_text()
        config.write_text(text if "allow_io" in text else text.replace("plugins: {", "plugins: {allow_io: yes, "))
        shutil.copytree(cluster.dir / "tables.d", first.dir / "tables.d")
        config.write_text(config.read_text().replace("../tables.d", "tables.d"))
        write(first.dir / "tables.d", "two.yaml", single("brief", "ttl: ${RF_TTL}\n---\n") +
              single("hooked", "hooks: [{plugin: hook-changelog, options: {dir: '${RF_SECRET}'}}]\n"))
        tokens = cluster.dir / "tokens.yaml"
        tokens.write_text(tokens.read_text() + "roles: {own: {tables: ['*'], prefixes: ['${RF_PREFIX}'], allow: [read]}}\n")
        first.start()
        until(lambda: second.put("k", "v", table="brief").status_code == 201, "the other node has the table")
        assert lifetime(second, "k", table="brief") == 5400
        for one in cluster.nodes:
            shown = one.request("GET", "/admin/v1/tables").text
            assert "${RF_SECRET}" in shown and "hunter2" not in shown
        assert '"mine/"' in first.request("GET", "/admin/v1/roles").text


# ---- Requests

@pytest.mark.parametrize("name,key,value", [("base64-wrapped", "b", bytes(100)), ("base64-unpadded", "a", b"Hello"),
                                            ("base64-url", "a", b"\xfb\xff\xbf"), ("null-members", "a", b"Hi")], ids=lambda one: one[:14])
def test_bodies(node, name, key, value):
    assert node.request("POST", "/api/v1/item", data=(INPUTS / f"body-{name}.json").read_bytes()).status_code == 201
    assert node.value(key) == value


def test_bodies_of_administration(node):
    """Escapes, null, and all times of RFC 3339. The cluster keeps the time in UTC."""
    role = node.request("PUT", "/admin/v1/roles/emo", data=(INPUTS / "role-escaped-emoji.json").read_bytes())
    assert role.json()["prefixes"] == ["\U0001f600:"]
    assert node.request("PUT", "/admin/v1/roles/all", json={"tables": ["*"], "prefixes": None, "allow": ["read"]}).json()["prefixes"] == []
    for name, given, kept in (("a", "2099-01-01t01:30:00.250+01:30", "2099-01-01T00:00:00Z"), ("b", None, None)):
        made = node.request("POST", "/admin/v1/tokens", json={"id": name, "role": "emo", "expires": given})
        assert made.status_code == 201 and made.json().get("expires") == kept
    assert node.request("POST", "/admin/v1/snapshots?wait=True", json={"table": "default", "name": None}).status_code == 200
    assert node.request("POST", "/admin/v1/repairs", json={"table": None, "full": None}).ok
    batch = node.request("POST", "/api/v1/batch", json={"table": None, "operations": [{"op": "put", "key": "n", "value": "", "ttl": None}]})
    assert batch.json()["results"][0]["status"] == 201


def test_times_and_switches_everywhere(node):
    """Flags, queries, headers and bodies take what files take."""
    run(node, "put", "flag", "v", "--ttl", "1h30m")
    node.put("body", "v", ttl="1.5h")
    node.request("PUT", "/api/v1/tables/default/items/query?ttl=90min", data=b"v")
    node.request("PUT", "/api/v1/tables/default/items/header", data=b"v", headers={"Ringfort-TTL": "90m"})
    assert [lifetime(node, key) for key in ("flag", "body", "query", "header")] == 4 * [5400]
    assert node.request("POST", "/api/v1/item?ttl=5", json={"key": "k", "value": "", "ttl": 6}).status_code == 400
    assert node.request("GET", "/api/v1/tables/default/items?prefix=flag&values=True").json()["items"][0]["value"] == "dg=="
    assert node.get("flag", wait="1m30s", after="none", explain="yes").json()["explain"]
    before = int(time.time())
    end = json.loads(run(node, "token", "create", "month", "--role", "monitor", "--expires", "30d", "-o", "json"))["expires"]
    assert before <= datetime.datetime.fromisoformat(end).timestamp() - 30 * 86400 <= time.time()


# ---- Import

@pytest.fixture
def table(node):
    """An empty table with the name `into`."""
    define(node, "into", single("into"))
    yield "into"
    assert node.request("DELETE", "/admin/v1/tables/into").ok


def stored(node):
    return {item["key"]: node.value(item["key"], table="into") for item in node.request("GET", "/api/v1/tables/into/items").json()["items"]}


@pytest.mark.parametrize("name,items", [("import-blank-lines.ndjson", {"a": b"Hi", "b": b"Hi"}), ("import-array.json", {"a": b"Hi", "b": b"Hi"}),
                                        ("import.csv", {"user:1": b"Anna", "user:2": b"Bob"})])
def test_import_files(node, table, name, items):
    assert "2 items" in run(node, "import", "--table", table, INPUTS / name)
    assert stored(node) == items


def test_import_honours_ttl_and_table(node):
    run(node, "import", stdin=(INPUTS / "import-ttl.ndjson").read_bytes())
    assert lifetime(node, "session:1") == 60
    other = (INPUTS / "import-other-table.ndjson").read_bytes()
    assert "line 1 was not stored" in run(node, "import", stdin=other, code=1)
    define(node, "orders", single("orders"))
    assert "another table than --table" in run(node, "import", "--table", "default", stdin=other, code=1)
    run(node, "import", "-", stdin=other + b'{"key":"old","value":"","expires_at":"2001-01-01T00:00:00Z"}')
    assert node.value("a", table="orders") == b"Hi" and node.value("old") is None
    assert node.request("DELETE", "/admin/v1/tables/orders").ok
    run(node, "import", stdin=b"key,value,ttl\nrow1,v,1h\nrow2,v,060.0\n")
    assert [lifetime(node, "row1"), lifetime(node, "row2")] == [3600, 60]
    assert "value must be base64" in run(node, "import", stdin=(INPUTS / "import-plain-text.ndjson").read_bytes(), code=1)


@pytest.mark.parametrize("text,items", [
    (b'\xef\xbb\xbf{"key":"a","value":"SGk","ttl":null}\r\n\r\n', {"a": b"Hi"}),
    (b'{\n  "key": "a}\\"",\n  "value": "SGk="\n}\n{\n  "key": "b",\n  "value": ""\n}\n', {'a}"': b"Hi", "b": b""}),
    (b"[]", {}),
    (b'\xef\xbb\xbfsep=;\r\n"Key";Value;\r\n;;\r\na;"x;""y""\r\nz";\r\nb;5" and 1,5\r\nc;;', {"a": b'x;"y"\r\nz', "b": b'5" and 1,5', "c": b""}),
    (b"value_base64\tkey\r+/8=\t007\r", {"007": b"\xfb\xff"}),
], ids=["lines", "indented", "empty", "spreadsheet", "tabs"])
def test_import_forms(node, table, text, items):
    run(node, "import", "--table", table, stdin=text)
    assert stored(node) == items


@pytest.mark.parametrize("text,said", [
    (b'\n{"key":"a","value":"","tll":5}', "line 2 is not a valid item: unknown member 'tll'"),
    (b'{"key":"a","value":"","key":"b"}', "a second member 'key'"),
    (b'{"key":"a","value":"","expires_at":4102444800}', "milliseconds (not seconds)"),
    (b'{"key":"a","value":"","expires_at":4102444800000,"ttl":5}', "exclude each other"),
    (b"{'key':'a'}", "it is not JSON"),
    ('{"key":"a","value":""}'.encode("utf-16"), "UTF-16"),
    (b'[\n{"key":1,"value":""}]', "line 2 (item 1) is not a valid item: key must be a string"),
    (b"key,value,colour\n", "unknown column 'colour'"),
    (b"key,value, ttl\na,b, 5\n", "a space"),
    (b"key,value\na,Berg, Anna\n", "line 2 is not a valid item: it has text in a column that the header does not name"),
    (b"key,value\n\na\n", "line 3 is not a valid item: it has fewer fields"),
    (b'key,value\na,"open\nb,c\n', "a quote is not closed"),
    (b"key,value\na,J\xfcrgen\n", "not UTF-8"),
], ids=lambda one: one[-24:] if isinstance(one, str) else "")
def test_import_names_the_cause(node, text, said):
    output = run(node, "import", stdin=text, code=1)
    assert said in output and "nothing was imported" in output and "--cursor" not in output


def test_import_of_typed_and_empty_files(node):
    run(node, "import", stdin=b'key, value\ntyped:1, Anna\ntyped:2,  " Berg,\nBo"\n')
    assert [node.value(f"typed:{i}", consistency="strong") for i in (1, 2)] == [b"Anna", b" Berg,\nBo"]
    assert all("the input was empty" in run(node, "import", stdin=text) for text in (b"", b"key,value\n"))


@pytest.mark.parametrize("head,row,tail", [("[", '{{"key":"k{}","value":"MQ=="}},', '{"key":"last","value":"MQ=="}]'), ("key,value\n", '"k{}",1\n', "last,1")],
                         ids=["array", "csv"])
def test_import_goes_on(node, tmp_path, head, row, tail):
    """An input of several reads that is cut short says how far it got. With the cursor each item counts once."""
    name = "counted-" + tmp_path.name[-4:].strip("_")
    define(node, name, single(name, "conflict: {plugin: conflict-crdt, options: {type: counter}}"))
    start = head + "".join(row.format(str(i).rjust(1000, "0")) for i in range(300))
    stopped = run(node, "import", "--table", name, stdin=(start + tail[:3]).encode(), code=1)
    assert "300 items" in stopped and "stopped at item 301" in stopped
    assert "1 items" in run(node, "import", "--table", name, "--cursor", stopped.split()[-1], stdin=(start + tail).encode())
    items = node.request("GET", f"/api/v1/tables/{name}/items?limit=1000&values=true").json()["items"]
    assert [item["value"] for item in items] == 301 * ["MQ=="]
