"""`changes | import` makes an exact copy or says that it has not; and a listing says when the role hides its prefix."""
import pytest
from harness.cluster import Cluster, until
from harness.rights import set_role
from harness.tables import make_table
from harness.transfer import exported, lines, run

pytestmark = pytest.mark.slow
BEGIN, END = '{"listing":"begin"}\n', '{"listing":"end"}\n'


@pytest.fixture(scope="module")
def site():
    with Cluster(4) as cluster:
        yield cluster


def feed(site, table, *options):
    return run(site, "changes", "--once", "--table", table, *options).stdout


def load(site, table, text, *options, code=0):
    return run(site, "import", "--table", table, *options, stdin=text, code=code).stderr


def test_a_copy_becomes_exact_after_an_interrupted_listing(site, tmp_path):
    cursor, kept = tmp_path / "cursor", {f'a/"é{i}': "1" for i in range(1100)}
    for table, items in (("source", kept | {"a/gone": "1"}), ("copy", {"b/other": "1"})):
        make_table(site, table)
        load(site, table, lines(items))
    first = feed(site, "source", "--prefix", "a/")
    assert "within a listing" in load(site, "copy", first.partition(END)[0], "--save-cursor", cursor, code=1)
    assert site.nodes[0].delete("a/gone", table="source").ok
    second = feed(site, "source", "--prefix", "a/", "--cursor-file", cursor)
    assert "stay in the copy" in load(site, "copy", second, "--save-cursor", cursor)
    for part in (BEGIN, BEGIN + END, END + second.partition(END)[2], BEGIN + END + '{"cursor":"x"}', lines({"b/other": "1"})):
        load(site, "copy", part, "--exact", code=1)
    load(site, "copy", '{"key_b64":"YS//","text":""}')
    assert "2 items were deleted" in load(site, "copy", first.partition(END)[0] + second, "--exact")
    assert exported(site, "copy") == kept | {"b/other": "1"}
    load(site, "copy", feed(site, "source"), "--exact")
    assert exported(site, "copy") == kept


def test_the_source_is_not_rewritten(site, tmp_path):
    node = site.nodes[0]
    assert node.put("n", "1").ok
    (tmp_path / "feed").write_text(first := feed(site, "default"))
    assert node.put("n", "2").ok
    resumed = feed(site, "default", "--cursor-file", tmp_path / "feed")
    assert node.put("n", "3").ok
    for text in (first, resumed):
        assert "--profile" in load(site, "default", text, "--save-cursor", tmp_path / "cursor", code=1)
    assert exported(site, "default") == {"n": "3"} and not (tmp_path / "cursor").exists()


def test_a_counter_is_copied_once(site):
    for kind in ("counter", "max"):
        make_table(site, kind, f"conflict: {{plugin: conflict-crdt, options: {{type: {kind}}}}}")
        load(site, kind, BEGIN + lines({"a": "5", "b": "-9"}) + END + lines({"a": "5"}))
    for text in (lines({"a": "6"}), lines({"b": "-9"}), lines({"c": "1"}) + lines({"c": "2"})):
        assert "would be added" in load(site, "counter", BEGIN + text + END, code=1)
        load(site, "max", BEGIN + text + END)
    assert "last write wins" in load(site, "counter", BEGIN, "--exact", code=1)
    assert exported(site, "counter") == {"a": "5", "b": "-9"} and exported(site, "max") == {"a": "6", "b": "-9", "c": "2"}
    assert "has counters already" in load(site, "counter", run(site, "export", "--table", "counter").stdout)


def test_a_prefix_outside_the_role_gets_a_warning(site):
    node = site.nodes[0]
    set_role(node, "ann", tables=["default"], prefixes=["ann/"], allow=["read", "delete"])
    token = node.request("POST", "/admin/v1/tokens", json={"id": "ann", "role": "ann"}).json()["token"]
    until(lambda: node.request("GET", "/api/v1/tables/default/items", headers={"Authorization": f"Bearer {token}"}).ok, "the token is known")
    for command in ("ls", "ls --count", "ls -o json", "export", "del --yes"):
        for prefix, n_warnings in (("bob/", 1), ("ann/", 0)):
            assert run(site, *command.split(), "--prefix", prefix, token=token).stderr.count("warning") == n_warnings
    make_table(site, "kept")
    load(site, "kept", lines({"bob/1": "1"}))
    empty = run(site, "changes", "--once", "--prefix", "bob/", token=token).stdout
    assert "cannot read its prefix" in load(site, "kept", empty, "--exact", code=1) and exported(site, "kept") == {"bob/1": "1"}
