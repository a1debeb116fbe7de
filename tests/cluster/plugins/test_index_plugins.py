"""Index plugins from their author's view: the check, the templates, the tutorial, and replaying a call that failed on a node."""
import os

import pytest
from harness.cluster import BIN, ROOT
from harness.manual import read
from harness.plugins import PLUGINS, compile_plugin, follow_guide, run

FAULTY = PLUGINS.parent / "test-plugins/index-faulty.so"
ENV = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", "CFLAGS": "-Werror -Wconversion"}


def check(plugin, *words, cwd, code=0):
    return run(BIN / "ringfort", "plugin", "check", plugin, *words, "--cases", 300, cwd=cwd, code=code)


def changed_template(folder, old, new):
    source = (ROOT / "plugins/template/index.c").read_text()
    assert old in source
    folder.mkdir(exist_ok=True, mode=0o755)
    return compile_plugin(folder / "my-plugin.so", source.replace(old, new))


@pytest.mark.slow
@pytest.mark.parametrize("options", [["fields=/status /total"], ["fields=/tags/* /email", "fold_case=true"]])
def test_check_accepts_index_json(options, tmp_path):
    report = check(PLUGINS / "index-json.so", *options, cwd=tmp_path)
    assert report.count("ok  ") == 5 and "tested little" not in report


def test_check_says_when_examples_are_missing(tmp_path):
    """The example of the header passes, but cannot be compared with another build."""
    plugin = FAULTY.with_stem("index-large")
    assert "This check has tested little" in check(plugin, cwd=tmp_path)
    assert "the builds cannot be compared" in check(plugin, "--against", plugin, cwd=tmp_path, code=1)


@pytest.mark.slow
@pytest.mark.parametrize("fault, finding", [("marked", "The crash is in obey_mark"), ("unstable", "the same call gives a different result"),
                                            ("quadratic", "FAILED    the time is linear"), ("no-match", "exactly one rf_match")])
def test_check_finds_faults_of_indexes(fault, finding, tmp_path):
    """The check finds the fault, and repeats it from the saved case."""
    assert finding in check(FAULTY, f"fault={fault}", cwd=tmp_path, code=1)
    assert finding in check(FAULTY, f"fault={fault}", "--replay", "index-faulty.case", cwd=tmp_path, code=1)


@pytest.mark.slow
@pytest.mark.parametrize("statement, rule", [("if (in->value.size != 0 && in->value.data[0] == 255) return RF_FAILED;", "any value gets"),
                                             ("memcpy(rf_alloc(in->arena, in->value.size, 1), in->value.data, in->value.size); return RF_OK;",
                                              "a value of 64 MiB")])
def test_check_tries_more_than_the_examples(statement, rule, tmp_path):
    plugin = changed_template(tmp_path, "uint64_t start = 0;", f"uint64_t start = 0; {statement}")
    assert f"FAILED    {rule}" in run(BIN / "ringfort", "plugin", "check", plugin, cwd=tmp_path, code=1)


@pytest.mark.slow
def test_against_compares_sets_of_terms(tmp_path):
    """A repeated term is no change, but a different one is, even if no example shows it."""
    emit = "rf_term(out, in->value.data + start, at - start);"
    old = changed_template(tmp_path / "old", emit, emit)
    twice = changed_template(tmp_path / "twice", emit, f"{emit} {emit}")
    assert "ok        the terms are those of the old build" in check(twice, "--against", old, cwd=tmp_path)
    shorter = changed_template(tmp_path / "shorter", "WORD_MAX 100u", "WORD_MAX 12u")
    assert "raise `format`" in check(shorter, "--against", old, cwd=tmp_path, code=1)
    check(old, "--against", PLUGINS / "conflict-lww.so", cwd=tmp_path, code=2)


def test_an_index_needs_both_operations(tmp_path):
    plugin = changed_template(tmp_path, ", .query = query", "")
    assert "its operation `query` is missing" in run("sh", "-c", '"$@" 2>&1', "sh", BIN / "ringfort", "plugin", "check", plugin, cwd=tmp_path, code=2)


@pytest.mark.slow
def test_geohash_tutorial(tmp_path):
    """The commands that build, check and change the plugin print what the page shows."""
    follow_guide(read("plugins/indexes.md"), tmp_path, ENV)
