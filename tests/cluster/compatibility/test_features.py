"""A cluster uses a feature only when all members have it (src/ring/features.h; src/format/doc/frame.md, section Features)."""
import re
import shutil
import time
import uuid

import pytest
from harness.cluster import ROOT, Cluster, until
from harness.mishaps import launch, readiness, wait_ready, wipe
from harness.plugins import PLUGINS, add_test_plugin, run
from harness.settings import SHORT_DEATH
from harness.shipped import offered_time
from harness.tables import apply, make_table

BITS = {name: int(bit, 0) for name, bit in re.findall(r"#define RF_FEATURE_(\w+) (\w+)u\b", (ROOT / "src/ring/features.h").read_text())}


def launch_with(node, features):
    """Starts the test server, which announces these features, and does not wait for it."""
    launch(node, server="ringfortd-featureless", RINGFORT_TEST_FEATURES=str(features))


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

def full_map(cluster, lacks):
    check_setting(cluster, lacks, "spelled", "ttl: 1h30m", "line 3 of the definition")


def accepted_loss(cluster, lacks):
    check_answer(cluster.nodes[0].request("POST", "/admin/v1/repairs", json={"accept_loss": True}), lacks, "accepted loss")


def backup(cluster, lacks):
    first, repository = cluster.nodes[0], cluster.dir / "backups"
    check_answer(first.request("PUT", "/admin/v1/roles/saver", json={"tables": ["*"], "allow": ["backup"]}), lacks, "`backup`")
    if lacks:
        cluster.ask(first, "backup", "create", "--to", repository)
    said = cluster.ask(first, "backup", "restore", "--from", repository, "--table", "default", "--as", "copy", code=int(lacks))
    assert names_member(said, "restores") == lacks and has_table(first, "copy") != lacks, said


def keyed_bundles(cluster, lacks):
    """Nothing is refused: the writes travel one by one."""
    first, _, third = cluster.nodes

    def is_bundled(keyed):
        """All replicas acknowledge, so n3 has taken the frames apart when the answer comes."""
        operations = [{"op": "put", "key": f"k{i}", "value": "dg==", "w": 3} for i in range(50)]
        answer = first.request("POST", "/api/v1/batch", json={"operations": operations},
                               headers={"Idempotency-Key": str(uuid.uuid4())} if keyed else {})
        assert answer.ok and {one["status"] for one in answer.json()["results"]} == {201}, answer.text
        return f"event=bundled_write keyed={int(keyed)}" in third.log()

    if lacks:
        is_bundled(keyed=True)
        until(lambda: is_bundled(keyed=False), "writes without a key are bundled, and the log shows it")
        assert "keyed=1" not in third.log()
    else:
        until(lambda: is_bundled(keyed=True), "writes with a key are bundled")


def zstd(cluster, lacks):
    check_setting(cluster, lacks, "packed", "compression: zstd", "`compression: zstd`")


def engines(cluster, lacks):
    check_setting(cluster, lacks, "mapped", "storage: {plugin: storage-memory}", "`storage`")


def reload(cluster, lacks):
    check_answer(cluster.nodes[0].request("POST", "/admin/v1/plugins/reload", params={"plugin": "conflict-lww"}), lacks)


def key_groups(cluster, lacks):
    check_setting(cluster, lacks, "grouped", "key_groups: {delimiter: /}", "`key_groups`")


def checks(cluster, lacks):
    """Nothing is refused: cursors keep the form that all members read."""
    first = cluster.nodes[0]
    assert all(first.put(key, "v", w=3).ok for key in "ab")
    until(lambda: first.request("GET", "/api/v1/tables/default/items?limit=1").json()["cursor"][0] == ("0" if lacks else "1"), "the cursor has its form")


def stamps(cluster, lacks):
    """An earlier release would ignore the header. So no client gets a time, and a stamp from elsewhere is refused."""
    first = cluster.nodes[0]
    until(lambda: bool(offered_time(first)) != lacks, "n1 offers its time")
    answer = first.request("DELETE", "/api/v1/item?key=stamped", headers={"Idempotency-Key": "k", "Ringfort-Stamp": str(time.time_ns() // 1000)})
    assert answer.status_code == (503 if lacks else 200), answer.text


def updates(cluster, lacks):
    """An update itself needs no feature. The table must exist before the definition that changes its plugin."""
    first = cluster.nodes[0]
    assert first.request("PATCH", "/api/v1/item?key=counted", json=[{"op": "incr", "path": ""}]).ok
    if not has_table(first, "rising"):
        make_table(cluster, "rising")
    check_answer(apply(first, definition("rising", "conflict: {plugin: conflict-rising}"), "rising"), lacks, "conflict plugin")


def regions(cluster, lacks):
    check_setting(cluster, lacks, "spread", "replication: {regions: {main: 3}, quorum: local}", "regions")


def completions(cluster, lacks):
    """The refusal has the words by which clients know that of release 0.3."""
    def count(node):
        return node.request("PATCH", "/api/v1/item?key=once", json=[{"op": "incr", "path": ""}], headers={"Idempotency-Key": "k"})

    if lacks:
        answer = count(cluster.nodes[0])
        assert answer.status_code == 400 and "Idempotency-Key" in answer.json()["detail"], answer.text
    else:
        assert [until(lambda node=node: count(node), "the key is taken").text for node in cluster.nodes] == ["1"] * 3


def unfilled(cluster, lacks):
    """An earlier release would return, and deny the items that it has missed. The member that is down need not be that one."""
    first, second, _ = cluster.nodes
    assert first.put("k", "v").ok
    cluster.ask(first, "backup", "create", "--to", cluster.dir / "backups")
    second.kill()
    first.sees("n1", "n3")
    said = cluster.ask(first, "backup", "restore", "--from", cluster.dir / "backups", "--table", "default", "--as", "beside", code=int(lacks))
    assert names_member(said, "a node that is down") == lacks and has_table(first, "beside") != lacks, said
    second.start()


def restored_from(cluster, lacks):
    """Until then, a restore under another name goes without it."""
    first = cluster.nodes[0]
    check_setting(cluster, lacks, "copy", "restored_from: [default]", "`restored_from`")
    cluster.ask(first, "backup", "create", "--to", cluster.dir / "backups")
    cluster.ask(first, "backup", "restore", "--from", cluster.dir / "backups", "--table", "default", "--as", "beside", "--replace")
    assert ("restored_from" in cluster.ask(first, "table", "show", "beside")) != lacks


CASES = {"FULL_MAP": full_map, "ACCEPTED_LOSS": accepted_loss, "BACKUP": backup, "KEYED_BUNDLES": keyed_bundles, "ZSTD": zstd,
         "ENGINES": engines, "RELOAD": reload, "KEY_GROUPS": key_groups, "CHECKS": checks, "STAMPS": stamps, "UPDATES": updates,
         "REGIONS": regions, "COMPLETIONS": completions}
# These need other features, and some wait for a death.
SLOW_CASES = {"UNFILLED": unfilled, "RESTORED_FROM": restored_from}


# The settings of tables that all releases know.
FIRST_SETTINGS = {"version", "table", "replication.n", "replication.write_quorum", "replication.read_quorum", "replication.sloppy", "replication.weak",
                  "read_repair", "placement.plugin", "placement.options", "conflict.plugin", "conflict.options", "compaction.plugin",
                  "compaction.options", "durability", "durability.interval", "compression", "ttl", "max_ttl", "tombstone_grace", "row_cache",
                  "requests_per_second", "bloom_bits_per_key", "default_consistency", "hooks"}


def test_every_later_setting_needs_a_feature():
    settings = set(re.findall(r'\{"([\w.]+)", RF_SET_', (ROOT / "src/config/table_config.c").read_text()))
    guarded = set(re.findall(r'\{"([\w.]+)", RF_FEATURE_', (ROOT / "src/server/catalog/table_def.c").read_text()))
    unguarded = {path for path in settings if not {path, path.split(".")[0]} & guarded}
    assert unguarded == FIRST_SETTINGS, "a new setting needs a row in later_settings of src/server/catalog/table_def.c"


def test_every_feature_has_a_case():
    """The second check finds a bit whose line has a form that BITS misses."""
    assert CASES.keys() | SLOW_CASES.keys() == BITS.keys()
    assert set(re.findall(r"\bRF_FEATURE_(\w+)", (ROOT / "src/ring/features.h").read_text())) == BITS.keys()


def check_table_file(cluster):
    """A table file with features, which only n1 has, gets into the map neither at a start, nor at a reload, nor as the former definition
    of a table whose rows move."""
    first, second, third = cluster.nodes
    file = cluster.dir / "tables.d/filed.yaml"
    file.write_text(definition("filed", "compression: zstd\nkey_groups: {delimiter: /}"))
    first.stop()
    first.start()
    wait_known(cluster)
    assert first.request("POST", "/admin/v1/config/reload").ok and has_table(first, "filed")
    file.unlink()
    check_answer(apply(first, definition("filed", "replication: {n: 2}\nkey_groups: {delimiter: /}"), "filed"), True, "`compression: zstd`")
    make_table(cluster, "later")  # so all nodes have a map from after the reload
    assert not has_table(second, "filed") and not has_table(third, "filed")


@pytest.mark.scenario
def test_features_wait_for_the_last_member():
    """While n3 lacks them, each feature is refused or not used, also while n3 is down. All work once it is upgraded, and from then on a
    node that lacks them is not admitted."""
    with Cluster(start=False) as cluster:
        first, second, third = cluster.nodes
        add_test_plugin(cluster, "conflict-rising")
        launch(first)
        launch(second)
        launch_with(third, 0)
        wait_ready(*cluster.nodes)
        wait_known(cluster)
        assert first.status()["upgrade_waits_for"] == "n3"
        for case in CASES.values():
            case(cluster, lacks=True)
        check_table_file(cluster)

        third.stop()
        key_groups(cluster, lacks=True)
        launch_with(third, sum(BITS.values()))
        wait_ready(third)
        cluster.settle()
        until(lambda: has_table(third, "filed"), "the map has the features, and with them the table file")
        for case in CASES.values():
            case(cluster, lacks=False)

        third.stop()
        wipe(third)
        launch_with(third, 0)
        third.wait_log("n3 runs an earlier release than all members, and would misread their map; upgrade it")
        assert readiness(third) != "ready"


@pytest.mark.slow
@pytest.mark.parametrize("feature", SLOW_CASES)
def test_one_feature_waits_for_the_last_member(feature):
    with Cluster(settings=SHORT_DEATH, start=False) as cluster:
        first, second, third = cluster.nodes
        launch(first)
        launch(second)
        launch_with(third, sum(BITS.values()) - BITS[feature])
        wait_ready(*cluster.nodes)
        wait_known(cluster)
        SLOW_CASES[feature](cluster, lacks=True)
        third.stop()
        third.start()
        cluster.settle()
        until(lambda: "upgrade_waits_for" not in first.status(), "all members have the feature")
        SLOW_CASES[feature](cluster, lacks=False)


def test_a_table_file_waits_for_its_feature():
    """The map has table files, and all features but key groups. It takes a file with `key_groups` only when n3 has them, too."""
    with Cluster(start=False) as cluster:
        first, second, third = cluster.nodes
        launch(first)
        launch(second)
        launch_with(third, sum(BITS.values()) - BITS["KEY_GROUPS"])
        wait_ready(*cluster.nodes)
        files = {cluster.dir / "tables.d/grouped.yaml": definition("grouped", "key_groups: {delimiter: /}"),
                 cluster.dir / "tables.d/plain.yaml": definition("plain", "")}
        for file, text in files.items():
            file.write_text(text)
        first.stop()
        first.start()
        for file in files:
            file.unlink()
        until(lambda: has_table(third, "plain"), "the map has taken the files of n1")
        assert has_table(first, "grouped") and not has_table(third, "grouped")
        third.stop()
        third.start()
        until(lambda: has_table(third, "grouped"), "the map has the feature, and with it the file")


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
        (cluster.dir / "tables.d/grouped.yaml").write_text(
            definition("grouped", "replication: {n: 2}\nkey_groups: {delimiter: /}\nplacement: {plugin: placement-reverse}"))
        launch(first)
        launch(second)
        launch_with(third, sum(BITS.values()) - BITS["KEY_GROUPS"])
        wait_ready(*cluster.nodes)
        wait_known(cluster)

        install(source.replace("in->n_nodes - 1 - i % in->copies", "i % in->copies").replace("0.1.0", "0.2.0"))
        said = cluster.ask(first, "plugin", "reload", "placement-reverse", "--commit", code=1)
        assert names_member(said, "`key_groups`"), said

        install(source)
        cluster.add_spare("r4")
        wait_known(cluster)
        cluster.ask(first, "cluster", "join", "n4")
        said = cluster.ask(first, "cluster", "commit", code=1)
        assert "a table file of this node has settings that a member does not know" in said, said
