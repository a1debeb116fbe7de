"""A cluster uses a feature only when all members have it (src/ring/features.h; src/format/doc/frame.md, section Features)."""
import re
import shutil

import pytest
from harness.cluster import ROOT, Cluster, until
from harness.mishaps import launch, readiness, wait_ready, wipe
from harness.plugins import PLUGINS, run
from harness.tables import apply, make_table

BITS = {name: int(bit, 0) for name, bit in re.findall(r"#define RF_FEATURE_(\w+) (\w+)u\b", (ROOT / "src/ring/features.h").read_text())}
NEW_SETTING = "restored_from: [default]"


def launch_old(node):
    """Starts the test server, which announces the features of release 0.4.0, and does not wait for it."""
    launch(node, server="ringfortd-featureless")


def wait_known(cluster):
    """Until a member has named its features, n1 takes it to lack them all."""
    cluster.settle()
    until(lambda: all("release" in one for one in cluster.nodes[0].status()["nodes"]), "n1 has asked all members for their features")


def definition(table, lines):
    return f"version: 1\ntable: {table}\n{lines}\n"


def has_table(node, table):
    return node.request("GET", f"/admin/v1/tables/{table}").status_code == 200


def names_member(text, what):
    """Does a refusal name the member, the reason and the remedy?"""
    return "n3 runs an earlier release" in text and what in text and "upgrade it first" in text


def check_answer(answer, lacks, what=""):
    if lacks:
        assert answer.status_code == 409 and names_member(answer.json()["detail"], what), answer.text
    else:
        assert answer.ok, answer.text


def check_setting(cluster, lacks, table, line, what):
    """A dry run gets the same verdict as the definition itself, and a refused table is not made."""
    first, _, third = cluster.nodes
    check_answer(first.request("POST", f"/admin/v1/tables/{table}/check", data=definition(table, line)), lacks, what)
    check_answer(apply(first, definition(table, line), table), lacks, what)
    if lacks:
        assert not has_table(first, table)
    else:
        until(lambda: third.put("a/b", "v", table=table).status_code == 201, f"n3 serves the table {table}")


# ---- One case for each feature: case(cluster, lacks), where `lacks` says whether n3 still lacks it ----

def restored_from(cluster, lacks):
    """Until then, a restore under another name goes without it."""
    first = cluster.nodes[0]
    check_setting(cluster, lacks, "copy", NEW_SETTING, "`restored_from`")
    cluster.ask(first, "backup", "create", "--to", cluster.dir / "backups")
    cluster.ask(first, "backup", "restore", "--from", cluster.dir / "backups", "--table", "default", "--as", "beside", "--replace")
    assert ("restored_from" in cluster.ask(first, "table", "show", "beside")) != lacks


def token_rotation(cluster, lacks):
    """Until then, a new token also goes without `created`, with which n3 would ignore it."""
    first, name = cluster.nodes[0], f"lacks-{lacks}"
    assert first.request("POST", "/admin/v1/tokens", json={"id": name, "role": "monitor", "expires": "2099-01-01T00:00:00Z"}).ok
    (listed,) = [one for one in first.request("GET", "/admin/v1/tokens").json()["tokens"] if one["id"] == name]
    assert ("created" in listed) != lacks
    for grace in (60, 0):
        check_answer(first.request("POST", f"/admin/v1/tokens/{name}/rotate", json={"grace_seconds": grace}), lacks, "token rotation")


def indexes(cluster, lacks):
    check_setting(cluster, lacks, "indexed", "indexes: {by_total: /total}", "`indexes`")


def restore_until(cluster, lacks):
    """The log is archived meanwhile."""
    first, place = cluster.nodes[0], cluster.dir / "backups"
    cluster.ask(first, "backup", "create", "--to", place)
    cluster.ask(first, "backup", "log", "--to", place)
    said = cluster.ask(first, "backup", "restore", "--from", place, "--table", "default", "--as", "recovered", "--until", "latest", code=int(lacks))
    assert ("finish the upgrade first" in said) == lacks
    line = 'restoring: {backup: b, source: one.t.0, id: "1", until: 1, batch: "1", units: 1, done: [0]}'
    check_answer(first.request("POST", "/admin/v1/tables/closed/check", data=definition("closed", line)), lacks, "point-in-time recovery")


CASES = {"RESTORED_FROM": restored_from, "TOKEN_ROTATION": token_rotation, "INDEXES": indexes, "RESTORE_UNTIL": restore_until}

# The settings of tables that release 0.4.0 knows.
BASE_SETTINGS = {"version", "table", "replication.n", "replication.write_quorum", "replication.read_quorum", "replication.regions", "replication.quorum",
                 "replication.weak", "read_repair", "key_groups.delimiter", "key_groups.parts", "placement.plugin", "placement.options",
                 "conflict.plugin", "conflict.options", "compaction.plugin", "compaction.options", "storage.plugin", "storage.options", "durability",
                 "durability.interval", "compression", "ttl", "max_ttl", "tombstone_grace", "row_cache", "requests_per_second", "bloom_bits_per_key",
                 "default_consistency", "hooks", "restoring"}


def test_every_later_setting_needs_a_feature():
    settings = set(re.findall(r'\{"([\w.]+)", RF_SET_', (ROOT / "src/config/table_config.c").read_text()))
    guarded = set(re.findall(r'\{"([\w.]+)", RF_FEATURE_', (ROOT / "src/server/catalog/table_def.c").read_text()))
    unguarded = {path for path in settings if not {path, path.split(".")[0]} & guarded}
    assert unguarded == BASE_SETTINGS, "a new setting needs a row in later_settings of src/server/catalog/table_def.c"


def test_every_feature_has_a_case():
    """The second check finds a bit whose line has a form that BITS misses."""
    assert CASES.keys() == BITS.keys()
    assert set(re.findall(r"\bRF_FEATURE_(\w+)", (ROOT / "src/ring/features.h").read_text())) == BITS.keys()


def check_table_file(cluster):
    """A table file with features, which only n1 has, gets into the map neither at a start, nor at a reload, nor as the former definition
    of a table whose rows move."""
    first, second, third = cluster.nodes
    file = cluster.dir / "tables.d/filed.yaml"
    file.write_text(definition("filed", NEW_SETTING))
    first.stop()
    first.start()
    wait_known(cluster)
    assert first.request("POST", "/admin/v1/config/reload").ok and has_table(first, "filed")
    file.unlink()
    check_answer(apply(first, definition("filed", "replication: {n: 2}"), "filed"), True, "`restored_from`")
    make_table(cluster, "later")  # so all nodes have a map from after the reload
    assert not has_table(second, "filed") and not has_table(third, "filed")


@pytest.mark.scenario
def test_features_wait_for_the_last_member():
    """While n3 lacks them, each feature is refused or not used, also while n3 is down. All work once it is upgraded, and from then on a
    node that lacks them gets no link, and is not admitted."""
    with Cluster(start=False) as cluster:
        first, second, third = cluster.nodes
        launch(first)
        launch(second)
        launch_old(third)
        wait_ready(*cluster.nodes)
        wait_known(cluster)
        assert first.status()["upgrade_waits_for"] == "n3"
        for case in CASES.values():
            case(cluster, lacks=True)
        check_table_file(cluster)

        third.stop()
        check_setting(cluster, True, "copy", NEW_SETTING, "`restored_from`")
        third.start()
        cluster.settle()
        until(lambda: has_table(third, "filed"), "the map has the features, and with them the table file")
        for case in CASES.values():
            case(cluster, lacks=False)

        third.stop()
        launch_old(third)
        first.wait_log('peer="n3" text="it runs an earlier release than this cluster needs: upgrade it')
        third.kill()
        wipe(third)
        launch_old(third)
        third.wait_log("n3 runs an earlier release than all members, and would misread their cluster map; upgrade it")
        assert readiness(third) != "ready"


@pytest.mark.slow
def test_a_table_file_waits_for_its_feature():
    """The map takes other table files at once, and one with a new setting only when n3 has the feature, too."""
    with Cluster(start=False) as cluster:
        first, second, third = cluster.nodes
        launch(first)
        launch(second)
        launch_old(third)
        wait_ready(*cluster.nodes)
        files = {cluster.dir / "tables.d/newer.yaml": definition("newer", NEW_SETTING),
                 cluster.dir / "tables.d/plain.yaml": definition("plain", "")}
        for file, text in files.items():
            file.write_text(text)
        first.stop()
        first.start()
        for file in files:
            file.unlink()
        until(lambda: has_table(third, "plain"), "the map has taken the files of n1")
        assert has_table(first, "newer") and not has_table(third, "newer")
        third.stop()
        third.start()
        until(lambda: has_table(third, "newer"), "the map has the feature, and with it the file")


@pytest.mark.slow
def test_no_rows_move_while_a_table_file_waits(tmp_path):
    """The map lacks such a table, so a join would not copy its rows. A new version of its placement would put its text into the map."""
    plugins, source = tmp_path / "plugins", (ROOT / "tests/abi/placement_reverse.c").read_text()
    shutil.copytree(PLUGINS, plugins)

    def install(text):
        run("gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", plugins / "placement-reverse.so", "-xc", "-", cwd=tmp_path, input=text)

    install(source)
    with Cluster(settings={"plugins.dir": f'"{plugins}"'}, start=False) as cluster:
        first, second, third = cluster.nodes
        (cluster.dir / "tables.d/newer.yaml").write_text(
            definition("newer", f"replication: {{n: 2}}\n{NEW_SETTING}\nplacement: {{plugin: placement-reverse}}"))
        launch(first)
        launch(second)
        launch_old(third)
        wait_ready(*cluster.nodes)
        wait_known(cluster)

        install(source.replace("in->n_nodes - 1 - i % in->copies", "i % in->copies").replace("0.1.0", "0.2.0"))
        said = cluster.ask(first, "plugin", "reload", "placement-reverse", "--commit", code=1)
        assert names_member(said, "`restored_from`"), said

        install(source)
        cluster.add_spare("r4")
        wait_known(cluster)
        cluster.ask(first, "cluster", "join", "n4")
        said = cluster.ask(first, "cluster", "commit", code=1)
        assert "a table definition file of this node has settings that a member does not know" in said, said
