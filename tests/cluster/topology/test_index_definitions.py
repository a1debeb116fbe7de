"""`indexes` in table definitions: which are accepted, and which are rejected with a reason."""
import pytest
from harness.indexes import definition, table_command
from harness.tables import apply, make_table

REJECTED = {
    "siblings": (["conflict: {plugin: conflict-siblings}", "indexes: {a: /a}"], "an item with siblings has no single value"),
    "merging": (["conflict: {plugin: conflict-json-merge}", "indexes: {a: /a}"], "a merged value can match a query"),
    "engine": (["storage: {plugin: storage-lmdb}", "indexes: {a: /a}"], "storage-lmdb cannot have indexes"),
    "missing": (["indexes: {a: {plugin: index-none}}"], "index-none.so"),
    "kind": (["indexes: {a: {plugin: conflict-lww}}"], "is a conflict plugin"),
    "option": (["indexes: {a: {options: {fields: /a, foldcase: true}}}"], "did you mean 'fold_case'"),
    "ungrouped": (["indexes: {a: {fields: /a, scope: group}}"], "`scope: group` needs key groups"),
}


@pytest.mark.parametrize("name", REJECTED)
def test_unsuitable_definitions_are_rejected(shared, name):
    """`table apply` and `config check` give the same reason, and no table is created."""
    lines, reason = REJECTED[name]
    first = shared.nodes[0]
    answer = apply(first, definition(name, *lines), name)
    assert answer.status_code == 422 and reason in answer.json()["detail"], answer.text
    assert first.request("GET", f"/admin/v1/tables/{name}").status_code == 404
    file = shared.dir / f"tables.d/{name}.yaml"
    file.write_text(definition(name, *lines))
    checked = shared.cli("config", "check", first.dir / "ringfort.yaml", check=False)
    file.unlink()
    assert checked.returncode == 2 and reason in checked.stdout + checked.stderr, checked


def test_the_plugin_checks_its_options(shared):
    said = table_command(shared, "apply", "wide", "indexes: {a: /a /b /c /d /e}", code=1)
    assert "index 'a' is unavailable: index-json rejects its options" in said, said


def test_a_table_with_indexes_keeps_its_engine(shared):
    make_table(shared, "kept", "indexes: {a: /a}")
    answer = apply(shared.nodes[0], definition("kept", "indexes: {a: /a}", "storage: {plugin: storage-lmdb}"), "kept")
    assert answer.status_code == 422 and "remove either `indexes` or `storage`" in answer.json()["detail"], answer.text
