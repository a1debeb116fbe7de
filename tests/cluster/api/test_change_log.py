"""A node's change log and its route, and the feed on the command line. test_changes.py has the rules of all readers."""
import json
import os
import shutil
import signal
import subprocess

import pytest
from harness import manual
from harness.cluster import BIN, Cluster, until
from harness.disks import small_disks
from harness.drivers import Printer
from harness.rights import set_role
from harness.settings import CHANGE_LOG, NO_CHANGE_LOG
from harness.tables import make_table
from harness.transfer import environment, exported, lines, run

MIB = 1 << 20
slow = pytest.mark.slow


@pytest.fixture(scope="module")
def site():
    with Cluster(2) as cluster:
        yield cluster


def page(node, table="default", headers=None, **params):
    return node.request("GET", f"/api/v1/tables/{table}/log", params=params, headers=headers)


def read(node, position, **params):
    """The keys up to the end of the log, the last position, and whether there was a gap."""
    keys, gap = [], False
    while True:
        answer = page(node, position=position, **params)
        assert answer.status_code == 200, answer.text
        body = answer.json()
        keys, position, gap = keys + [one["key"] for one in body["changes"]], body["position"], gap or body["gap"]
        if body["at_end"]:
            return keys, position, gap


def test_the_manual(site, tmp_path):
    manual.follow(manual.read("changes.md"), tmp_path, {**environment(site), "PATH": f"{BIN}:{os.environ['PATH']}"})


def test_the_route(site):
    first, second = site.nodes
    make_table(site, "route")
    assert first.put("before", "v", table="route", w=2).ok
    _, end, _ = read(first, "end", table="route", member="n2")
    written = [first.put(key, "v", table="route", w=2).json() for key in ("a/1", "b/1")]
    keys, behind, gap = read(second, end, table="route")
    assert (sorted(keys), gap) == (["a/1", "b/1"], False) and read(second, behind, table="route")[0] == []
    assert page(first, "route", member="n2", position=end, prefix="a/").json()["changes"] == [{"key": "a/1", "version": written[0]["version"]}]
    assert read(second, "", table="route", newer_than=written[1]["timestamp"])[0] == [] and "before" in read(second, "", table="route")[0]
    assert page(first, "route", position=end).json()["gap"], "the position is another member's"
    set_role(first, "reader", ["route"], ["read"], prefixes=["b/"])
    token = first.request("POST", "/admin/v1/tokens", json={"id": "reader", "role": "reader"}).json()["token"]
    limited = {"Authorization": f"Bearer {token}"}
    for member in ("n1", "n2"):
        assert until(lambda member=member: page(first, "route", limited, member=member), "the token is known").json()["changes"] == \
            [{"key": "b/1", "version": written[1]["version"]}]
        assert page(first, "default", limited, member=member).status_code == 403
    for params, code in [({"position": end[:-2]}, "RF-BAD-QUERY"), ({"newer_than": "-1"}, "RF-BAD-QUERY"), ({"cursor": end}, "RF-BAD-QUERY"),
                         ({"member": "n9"}, "RF-NODE-NOT-FOUND"), ({"table": "none", "member": "n2"}, "RF-TABLE-NOT-FOUND")]:
        assert page(first, **params).json()["code"] == code


@slow
def test_a_reader_leaves_the_tables_rate_to_its_items(site):
    make_table(site, "calm", "requests_per_second: 10")
    assert {page(site.nodes[0], "calm").status_code for _ in range(100)} == {200}


@slow
def test_a_cursor_file_as_people_save_it(site, tmp_path):
    make_table(site, "saved")
    line, file = run(site, "changes", "--table", "saved", "--once").stdout.splitlines()[-1], tmp_path / "cursor"
    cursor = json.loads(line)["cursor"]
    for content in (cursor.encode(), f' "{cursor}"\r\n\r\n'.encode("utf-8-sig"), f"{line}\r\n".encode("utf-16"), f'{{"listing":"end"}}\n{line}'.encode()):
        file.write_bytes(content)
        assert "listing" not in run(site, "changes", "--table", "saved", "--once", "--cursor-file", file).stdout and file.read_bytes() == content
    for content in (cursor[:-9], f'{line}\n{{"key":"a","deleted":true}}'):
        file.write_text(content)
        assert "does not end with a cursor" in run(site, "changes", "--table", "saved", "--cursor-file", file, code=1).stderr
    assert "cannot read" in run(site, "changes", "--table", "saved", "--cursor-file", tmp_path, code=1).stderr
    assert "RF-TABLE-NOT-FOUND" in run(site, "changes", "--table", "savde", code=2).stderr


@slow
def test_a_copy_in_another_cluster(site, tmp_path):
    make_table(site, "source")
    node, cursor = site.nodes[0], tmp_path / "cursor"
    run(site, "import", "--table", "source", stdin=lines(dict.fromkeys("abc", "1")))
    command = [BIN / "ringfort", "changes", "--table", "source", "--cursor-file", cursor]
    with Cluster(1, NO_CHANGE_LOG) as other:
        for expected, change in [({"a": "1", "b": "1", "c": "1"}, lambda: None), ({"b": "1", "c": "1"}, lambda: node.delete("a", table="source")),
                                 ({"c": "1"}, lambda: node.put("b", "2", table="source", ttl=1))]:
            change()
            with subprocess.Popen(command, env=environment(site), stdout=subprocess.PIPE) as feed:
                before = cursor.exists() and cursor.read_text()
                with subprocess.Popen([BIN / "ringfort", "import", "--save-cursor", cursor], env=environment(other), stdin=feed.stdout) as copy:
                    try:
                        until(lambda before=before: cursor.exists() and cursor.read_text() != before, "a cursor is saved")
                        until(lambda expected=expected: exported(other, "default") == expected, "the copy is up to date")
                    finally:
                        feed.send_signal(signal.SIGINT)
            assert feed.returncode == copy.returncode == 0
        assert "stay in the copy" in run(other, "import", "--save-cursor", cursor, stdin='{"listing":"begin"}', code=1).stderr
        assert "warning" not in run(other, "import", stdin='{"listing":"begin"}\n{"key":"c","value":"","expires_at":1000000000000}\n{"listing":"end"}').stderr
        assert exported(other, "default") == {}, "what has expired on its way has replaced the value before"
        run(other, "import", "--save-cursor", cursor, stdin='{"key":"","value":""}\n{"cursor":"next"}\n', code=1)
        assert cursor.read_text() != "next\n"
        for record, why in [('{"key":"a","deleted":true,"value":""}', "has no value"), ('{"key":"a","value":"","time":1}', "unknown member 'time'")]:
            assert why in run(other, "import", stdin=record, code=1).stderr


def fill(node, mib):
    for i in range(mib):
        assert node.request("PUT", f"/api/v1/tables/default/items/k{i % 2}", data=os.urandom(MIB)).ok


def links(node):
    return list((node.dir / "data/changes").glob("*.wal"))


SMALL_LOG = {"node.threads": 1, "storage.wal_max": "1MiB", "storage.durability": "none"}


@slow
def test_the_oldest_links_go_at_the_limit(configured):
    node = configured({**SMALL_LOG, "storage.change_log": "40MiB"}, nodes=1).nodes[0]
    start = read(node, "end")[1]
    fill(node, 36)
    until(lambda: node.metric("ringfort_change_log_bytes") >= 32 * MIB, "most segments are linked")
    keys, middle, gap = read(node, start)
    assert (len(keys), gap) == (36, False) and not page(node, position=start).json()["at_end"]
    until(lambda: node.metric("ringfort_change_log_age_seconds") > 0, "the oldest link has an age")
    fill(node, 16)
    until(lambda: page(node, position=start).json()["gap"], "the first segment is gone")
    until(lambda: 30 * MIB < node.metric("ringfort_change_log_bytes") <= 40 * MIB, "each new link has displaced an old one")
    node.kill()
    node.start()
    assert read(node, start)[2] and read(node, "")[2] and read(node, middle)[::2] == (["k0", "k1"] * 8, False)


@slow
def test_without_a_change_log_segments_are_reused(configured):
    """What their files held before does not come back after a kill."""
    node = configured({**SMALL_LOG, **NO_CHANGE_LOG}, nodes=1).nodes[0]
    until(lambda: fill(node, 8) or node.metric("ringfort_wal_recycled_segments_total") > 0, "a segment is reused")
    assert node.put("k0", "last").ok and node.delete("k1").ok
    node.kill()
    node.start()
    assert (node.value("k0"), node.value("k1")) == (b"last", None) and "damaged_segments=0" in node.log().rpartition("event=recovered")[2]
    assert page(node).json()["code"] == "RF-CHANGE-LOG-OFF" and not (node.dir / "data/changes").exists()


@slow
def test_a_log_with_an_unknown_past_has_a_gap(configured):
    """After a run without the setting, and on a copy of the data directory that is older than the position."""
    node = configured(nodes=1).nodes[0]

    def restart(between=lambda: None):
        node.stop()
        between()
        node.start()
    early = read(node, "end")[1]
    restart(lambda: shutil.copytree(node.dir / "data", node.dir / "copy"))
    assert node.put("k", "v").ok
    keys, late, gap = read(node, early)
    assert (keys, gap) == (["k"], False)
    restart(lambda: shutil.rmtree(node.dir / "data") or (node.dir / "copy").rename(node.dir / "data"))
    assert read(node, late)[2] and not read(node, early)[2]
    assert node.put("before", "v").ok
    early = read(node, early)[1]
    node.freeze()
    shutil.copytree(node.dir / "data", node.dir / "copy", ignore=shutil.ignore_patterns("*.sock"))  # as a snapshot of its volume
    node.thaw()
    assert node.put("after", "v").ok
    late = read(node, early)[1]
    restart(lambda: shutil.rmtree(node.dir / "data") or (node.dir / "copy").rename(node.dir / "data"))
    assert read(node, late)[2] and not read(node, early)[2]
    restart(lambda: node.configure(NO_CHANGE_LOG) or shutil.copytree(node.dir / "data/changes", node.dir / "ignored"))
    restart(lambda: node.configure(CHANGE_LOG) or (node.dir / "ignored").rename(node.dir / "data/changes"))  # as an earlier release leaves it
    assert read(node, early)[2]


@slow
def test_a_log_that_cannot_be_read_is_no_gap(configured):
    """A gap would come in every round, and each would list the table."""
    node = configured({"node.threads": 1}, nodes=1).nodes[0]
    assert node.put("k", "v").ok
    position, segment = read(node, "end")[1], max((node.dir / "data/wal").glob("*.wal"))
    segment.rename(node.dir / "segment")
    segment.symlink_to(segment.name)
    assert page(node, position=position).status_code == 503
    (node.dir / "segment").replace(segment)
    assert read(node, position)[::2] == ([], False)


@slow
def test_a_full_disk_takes_the_links_and_no_write():
    with small_disks(["n1"], "128m", nodes=1, settings={**SMALL_LOG, "storage.disk_reserve": "15%"}) as cluster:
        node = cluster.nodes[0]
        start = read(node, "end")[1]
        for _ in range(20):
            fill(node, 8)
            until(lambda: node.metric("ringfort_storage_disk_low") == 0, "there is room again")
        assert read(node, start)[2] and links(node)


@slow
def test_a_feed_outlasts_an_outage(configured):
    cluster = configured(nodes=1)
    with Printer([BIN / "ringfort", "changes"], environment(cluster)) as feed:
        until(lambda: any("cursor" in line for line in feed.lines), "it has begun")
        cluster.nodes[0].kill()
        until(lambda: "trying again" in "".join(feed.errors), "it says so")
        cluster.nodes[0].start()
        assert cluster.nodes[0].put("k", "v").ok
        until(lambda: any(line.get("key") == "k" for line in feed.lines), "the change comes")
        assert sum("listing" in line for line in feed.lines) == 2
