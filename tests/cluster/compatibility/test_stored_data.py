"""The kept data directories and snapshots of each release (tests/stored) open whole, with their own configuration files. A
directory with a file of a later release is refused, and stays as it is."""
import hashlib
import itertools
import json
import pathlib
import platform
import re
import shutil
import socket
import struct
import subprocess
import tarfile
import time

import pytest
from harness.cluster import BIN, ROOT, Cluster, Node, each, until, user_files
from harness.edge import crc32c, one_node, start_fails
from harness.mishaps import launch
from harness.regions import catch_up, nodes_in
from harness.transfer import run

STORED = pathlib.Path(__file__).parents[2] / "stored"
RELEASES = sorted(path.name.removesuffix(".tar.gz") for path in STORED.glob("*.tar.gz"))
EARLY = "6b3692d"
CURRENT = "c3cc3f2f"  # the latest release
# The default tier opens the newest archive, and the only one that must be converted.
MARKED = [pytest.param(one, marks={EARLY: pytest.mark.smoke, CURRENT: ()}.get(one, pytest.mark.slow)) for one in RELEASES]


class Kept(Cluster):
    """A stopped cluster with the kept files. Only certificates, tokens, ports and the folder of the plugins are today's."""

    def __init__(self, release, **shape):
        super().__init__(start=False, **shape)
        plugins = re.search(r'dir: "([^"]*)"', (self.nodes[0].dir / "ringfort.yaml").read_text())[1]
        with tarfile.open(STORED / f"{release}.tar.gz") as tar:
            tar.extractall(self.dir)
        self.expected = json.loads((self.dir / "expected.json").read_text())
        first = self.expected["port"]
        self.edit(lambda text: re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda port: str(int(port[0]) - first + self.port), text))
        self.edit(lambda text: text.replace("PLUGINS", plugins))

    def edit(self, change):
        for config in (node.dir / "ringfort.yaml" for node in self.nodes):
            config.write_text(change(config.read_text()))

    def turn_clocks_back(self, days_later=0):
        """Sets the nodes' clocks to just after the time at which the data was made, or some days later."""
        offset_ms = self.expected["made_at_ms"] + days_later * 86_400_000 + 10000 - int(time.time() * 1000)
        self.edit(lambda text: text + f"clock: {{test_offset: {offset_ms}ms}}\n")

    def verify(self, path):
        return self.cli("storage", "verify", path, check=False)


def answered(call):
    """The first answer that is no error of the server: replicas cannot say while they copy rows."""
    return until(lambda: [answer] if (answer := call()).status_code < 500 else None, "the replicas answer")[0]


def assert_items(node, items, **params):
    for table, keys in items.items():
        for key, expected in keys.items():
            answer = answered(lambda table=table, key=key: node.get(key, table=table, consistency="strong", **params))
            found = None if answer.status_code == 404 else {name: answer.json().get(name) for name in expected or ["value"]}
            assert found == expected, (table, key, answer.text)


def assert_feed_goes_on(node, feed, items):
    """A reader that has stored the lines of `feed` gets what has changed since their cursor, and no listing."""
    (node.dir / "feed").write_text(feed)
    later = run(node.cluster, "changes", "--prefix", "r", "--once", "--cursor-file", node.dir / "feed", urls=[node.url]).stdout
    assert '"listing"' not in later and '"r0-5"' in feed and '"r0-5"' not in later, later
    mirror = {line["key"]: line.get("value") for line in map(json.loads, (feed + later).splitlines()) if "key" in line}
    assert {key: value for key, value in mirror.items() if value is not None} == \
        {key: item["value"] for key, item in items.items() if item and key.startswith("r")}


def assert_listing_goes_on(node, table, first, items):
    rest = answered(lambda: node.request("GET", f"/api/v1/tables/{table}/items", params={"prefix": "bulk-", "limit": 1000, "cursor": first["cursor"]}))
    assert sorted(item["key"] for item in first["items"] + rest.json()["items"]) == sorted(key for key in items if key.startswith("bulk-"))


def contents(folder):
    return {path: path.is_file() and hashlib.sha256(path.read_bytes()).digest() for path in folder.rglob("*")}


@pytest.mark.scenario
@pytest.mark.parametrize("release", MARKED)
def test_directories(release):
    """All items with their versions; again after a merge of old and new files and a restart. Cursors of feeds and listings go on."""
    with Kept(release) as cluster:
        n1, n2, n3 = cluster.nodes
        items = cluster.expected["items"]
        cluster.start_all()
        assert_items(n3, items)
        if "feed" in cluster.expected:
            assert_feed_goes_on(n2, cluster.expected["feed"], items["default"])
            for table, page in cluster.expected["pages"].items():
                assert_listing_goes_on(n3, table, page, items[table])
        assert [("event=upgraded" in node.log()) for node in cluster.nodes] == [release == EARLY] * 3
        snapshots = n1.request("GET", "/admin/v1/snapshots").json()["snapshots"]
        assert {one["table"]: one["state"] for one in snapshots} == dict.fromkeys(cluster.expected["in_snapshots"], "done")
        if token := cluster.expected["token"]:
            reader = {"Authorization": f"Bearer {token}"}
            assert n2.request("GET", "/api/v1/item", params={"key": "large"}, headers=reader).status_code == 200
            assert n2.request("DELETE", "/api/v1/item", params={"key": "large"}, headers=reader).status_code == 403
            assert n2.get("k", table="dropped").json()["code"] == "RF-TABLE-NOT-FOUND"
            assert n2.put("k", "2", table="counter").status_code == 201 and n1.value("k", table="counter", consistency="strong") == b"44"
            del items["counter"]
            assert n1.put("after", "v", table="orders", w=3).status_code == 201
            changes = n1.dir / "data/hooks/orders/hook-changelog/files"
            until(lambda: all(key in "".join(path.read_text() for path in changes.iterdir()) for key in ('"r0-5"', '"r2-5"', '"after"')),
                  "the hook goes on")
        until(lambda: all(node.request("GET", "/admin/v1/repairs").json()["rebuild"]["losses"] == 0 for node in cluster.nodes),
              "what was damaged or misplaced is copied")
        for node in cluster.nodes:
            assert node.metric("ringfort_lost_partitions") == 0
            for work in ("flush", "compactions"):
                assert node.request("POST", f"/admin/v1/{work}?wait=true").ok
        cluster.restart()
        assert_items(n2, items)
        assert n1.log().count("event=upgrading") == (release == EARLY)


@pytest.mark.slow
def test_a_node_does_not_start_beside_an_old_seed():
    """The seed is a test server without features. `./dev soak releases` tries the real programs."""
    with Kept("8fd73e1c") as cluster:
        n1, n2, _ = cluster.nodes
        shutil.rmtree(n2.dir / "data")
        launch(n2, server="ringfortd-featureless", RINGFORT_TEST_FEATURES="0")
        n2.wait_log("event=started")
        (n1.dir / "data/engines.state").unlink()  # a counter of crashes, which every orderly exit resets
        before = contents(n1.dir / "data")
        assert launch(n1).wait(60) == 1
        assert "n2 runs a release older than 0.4.0" in n1.log() and "with all nodes stopped, or by rolling through 0.4.0" in n1.log()
        assert contents(n1.dir / "data") == before


@pytest.mark.slow
def test_a_converted_cluster_refuses_a_member_of_an_earlier_release():
    """Its hello is that of release 0.4.0, which cannot be told from an older one."""
    with Kept("8fd73e1c") as cluster:
        n1, n2, n3 = cluster.nodes
        each(Node.start, (n1, n2))
        launch(n3, server="ringfortd-featureless", RINGFORT_TEST_FEATURES="0")
        n1.wait_log('peer="n3" text="it runs an earlier release than this cluster needs')
        assert answered(lambda: n1.put("k", "v")).ok and n1.put("k", "v", w=3).status_code >= 500


@pytest.mark.slow
@pytest.mark.parametrize("release", sorted(path.name.removesuffix(".tar.gz") for path in STORED.glob("regions/*.tar.gz")))
def test_regions(release):
    """The regions exchange what they wrote while their line was cut, and the cursor of each one goes on."""
    with Kept(f"regions/{release}", nodes=2, regions=2) as cluster:
        items, began = cluster.expected["items"], time.time()
        cluster.start_all()
        eu, us = nodes_in(cluster, "eu"), nodes_in(cluster, "us")
        for nodes, other, feed in zip((eu, us), ("us", "eu"), cluster.expected["feeds"], strict=True):
            for table in ("default", "counter"):
                catch_up(nodes, table, other, began)
            assert_items(nodes[1], items)
            assert_feed_goes_on(nodes[1], feed, items["default"])
        assert us[0].put("after", "v", table="home").status_code == 201 and eu[0].value("after", table="home", consistency="strong") == b"v"


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES)
def test_hints_and_idempotency_keys(release):
    """Both expire, so the clocks are set to the time at which the data was made."""
    with Kept(release) as cluster:
        n1, n2, n3 = cluster.nodes
        cluster.turn_clocks_back()
        cluster.start_all()
        until(lambda: n1.metric("ringfort_hints_replayed_total") + n2.metric("ringfort_hints_replayed_total") >= 5, "the hints are delivered")
        assert len(cluster.expected["keyed"]) == 3
        for write in cluster.expected["keyed"]:  # in a table file, and in the log
            again = answered(lambda write=write: n3.request("POST", "/api/v1/item", json=write["body"], headers=write["headers"]))
            assert again.json()["version"] == write["version"], again.text


@pytest.mark.slow
@pytest.mark.parametrize(("archive", "shape"), [("c3cc3f2f", {}), ("regions/c3cc3f2f", {"nodes": 2, "regions": 2})], ids=["one-region", "regions"])
def test_completions(archive, shape):
    """A retried update or conditional write gets the response that the old release gave, and does not take effect again."""
    with Kept(archive, **shape) as cluster:
        cluster.turn_clocks_back()
        cluster.start_all()
        assert len(cluster.expected["completed"]) >= 8
        for node, first in zip(itertools.cycle(cluster.nodes), cluster.expected["completed"]):
            again = answered(lambda node=node, first=first: node.request(**first["request"]))
            assert (again.status_code, again.headers.get("ETag")) == (first["status"], first["etag"]), again.text
            assert not again.ok or again.text == first["body"]
        assert_items(cluster.nodes[0], {table: {key: item for key, item in items.items() if key.startswith("completed")}
                                        for table, items in cluster.expected["items"].items()})


@pytest.mark.slow
@pytest.mark.parametrize(("days_later", "previous_status"), [(89, 200), (91, 401)])
def test_rotated_token(days_later, previous_status):
    """The previous secret works for its grace period of 90 days, and the new one also after that."""
    with Kept("0.5.0-tokens") as cluster:
        def statuses(secret):
            headers = {"Authorization": f"Bearer {cluster.expected[secret]}"}
            return {answered(lambda node=node: node.request("GET", "/api/v1/item", params={"key": "large"}, headers=headers)).status_code
                    for node in cluster.nodes}
        cluster.turn_clocks_back(days_later)
        for start in (cluster.start_all, cluster.restart):
            start()
            assert (statuses("token"), statuses("previous_token")) == ({200}, {previous_status})


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES)
def test_snapshots(release):
    with Kept(release) as cluster:
        for node in cluster.nodes:
            backup = shutil.move(node.dir / "data/snapshots", node.dir / "backup")
            shutil.rmtree(node.dir / "data")
            before = contents(backup)
            assert all(cluster.verify(snapshot).returncode == 0 for snapshot in backup.iterdir())
            cluster.cli("storage", "restore", *backup.iterdir(), "--data-dir", node.dir / "data", "--whole-cluster")
            assert contents(backup) == before
        cluster.start_all()
        assert_items(cluster.nodes[0], cluster.expected["in_snapshots"])
        assert answered(lambda: cluster.nodes[0].get("r1-5", consistency="strong")).status_code == 404
        if token := cluster.expected["token"]:
            def status():
                return cluster.nodes[0].request("GET", "/api/v1/item", params={"key": "large"}, headers={"Authorization": f"Bearer {token}"}).status_code
            assert status() == 401
            cluster.ask(cluster.nodes[0], "token", "activate", "kept")
            assert status() == 200


@pytest.mark.slow
@pytest.mark.parametrize("release", MARKED)
def test_verify(release):
    """Sound files are called sound. The one block that make.py has damaged on n2 of 6b3692d is found."""
    with Kept(release) as cluster:
        for node in cluster.nodes:
            before = contents(node.dir / "data")
            done = cluster.verify(node.dir / "data")
            damaged = [line for line in done.stdout.splitlines() if line.startswith("CORRUPT")]
            assert len(damaged) == done.returncode == (release == EARLY and node.name == "n2"), done.stdout
            assert ("the next start upgrades it" in done.stdout) == (release == EARLY)
            assert contents(node.dir / "data") == before


@pytest.mark.slow
def test_former_placement_moves_nothing():
    """With the default placement of 6b3692d named in the table's file, no node gathers rows."""
    with Kept(EARLY) as cluster:
        n1, n2, _ = cluster.nodes
        with (cluster.dir / "tables.d/single.yaml").open("a") as table:
            table.write("placement: {plugin: placement-simple}\n")
        cluster.start_all()
        assert n1.metric("ringfort_damaged_ranges") == 0 and not (n1.dir / "data/restored").exists()
        assert_items(n2, {"single": cluster.expected["items"]["single"]})


def own_plugins(cluster):
    """Gives the nodes a copy of the shipped plugins, which the test may change."""
    if platform.machine() != "x86_64":
        pytest.skip("the binaries are for x86-64 processors")
    folder = shutil.copytree(BIN.parent / "lib/ringfort/plugins", cluster.dir / "plugins")
    folder.chmod(0o755)
    cluster.edit(lambda text: re.sub(r'(?<=plugins: {dir: ")[^"]*', str(folder), text))
    return folder


def build_port(folder, name, version="2.0", more="0"):
    """Builds the port that the manual shows. It skips `more` further nodes."""
    source = re.search(r"```c\n(.*?)```", (ROOT / "docs/plugins/porting.md").read_text(), re.DOTALL)[1]
    source = source.replace('"placement-skip", "2.0"', f'"{name}", "{version}"').replace("options->skip;", f"options->skip + ({more});")
    subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-xc", "-", "-o", folder / f"{name}.so"], input=source, text=True, check=True)
    (folder / f"{name}.so").chmod(0o644)


def reload_on_each(cluster, name):
    return [node.request("POST", "/admin/v1/plugins/reload", params={"plugin": name, "this_node": "true"}) for node in cluster.nodes]


HOW_TO_PORT = "it was built for ABI 1.0, which this release does not load. Port its source to this server's header and rebuild it"
ON_REAL_RING = "candidates->name[0] == 'n'"  # as in make_abi1.py


@pytest.mark.slow
def test_a_plugin_of_abi_1_is_refused_until_it_is_replaced():
    """The directories are converted while the table lacks its placement, and the table is whole afterwards."""
    with Kept(EARLY) as cluster:
        n1, n2, _ = cluster.nodes
        plugin = own_plugins(cluster) / "placement-simple.so"
        rebuilt = plugin.read_bytes()
        plugin.write_bytes((ROOT / "tests/abi/1.0/placement-simple.so").read_bytes())
        for words in (("plugin", "info", plugin), ("plugin", "check", plugin), ("config", "check", n1.dir / "ringfort.yaml")):
            done = cluster.cli(*words, check=False)
            assert done.returncode != 0 and HOW_TO_PORT in done.stdout + done.stderr, done
        cluster.start_all()
        assert HOW_TO_PORT in n1.log() and HOW_TO_PORT in n1.get("r0-5", table="pair").text
        assert all(HOW_TO_PORT in answer.text for answer in reload_on_each(cluster, "placement-simple"))
        plugin.write_bytes(rebuilt)
        assert all(answer.ok for answer in reload_on_each(cluster, "placement-simple"))
        assert_items(n2, {"pair": cluster.expected["items"]["pair"]})


@pytest.mark.scenario
def test_ported_placements_find_all_items():
    """Ports that choose other nodes are refused, and so is one for a tied table that does not name the old file. No item is lost meanwhile."""
    with Kept("plugins/abi1") as cluster:
        n1, n2, n3 = cluster.nodes
        folder = own_plugins(cluster)
        build_port(folder, "placement-skip", more="1")
        build_port(folder, "placement-tied", more=ON_REAL_RING)
        cluster.start_all()
        problems = {table["name"]: table.get("problem", "") for table in n1.status()["tables"]}
        assert all("chooses different replicas" in problems[table] and n1.get("logged-0", table=table).status_code == 503 for table in ("skipping", "tied"))
        assert "+for." not in problems["skipping"]
        suffix = re.search(r"\+for\.[0-9a-f]{16}", problems["tied"])[0]
        build_port(folder, "placement-tied", "2.0+for.0123456789abcde2", ON_REAL_RING)
        assert all(answer.status_code == 409 and suffix in answer.text for answer in reload_on_each(cluster, "placement-tied"))

        build_port(folder, "placement-skip")
        build_port(folder, "placement-tied", "2.0" + suffix, ON_REAL_RING)
        assert all(answer.ok for name in ("placement-skip", "placement-tied") for answer in reload_on_each(cluster, name))
        assert_items(n2, cluster.expected["items"])
        cluster.restart()
        assert_items(n3, cluster.expected["items"])


@pytest.mark.slow
def test_ports_that_differ_only_on_the_real_ring_are_refused():
    """They pass for the sample ring, or name the old file. With them, each node would delete its items as unowned."""
    tied = "2.0+for.ec6e7b39d1673f3a"
    with Kept("plugins/abi1") as cluster:
        folder = own_plugins(cluster)
        build_port(folder, "placement-skip", more=ON_REAL_RING)
        build_port(folder, "placement-tied", tied)
        cluster.start_all()
        for _ in range(2):
            for node in cluster.nodes:
                problems = {table["name"]: table.get("problem", "") for table in node.status()["tables"]}
                assert all("other token ranges than it stores" in problems[table] for table in ("skipping", "tied")), problems
            cluster.restart()
        for name in ("placement-skip", "placement-tied"):
            assert all(answer.status_code == 409 and "other token ranges" in answer.text for answer in reload_on_each(cluster, name))

        build_port(folder, "placement-skip")
        build_port(folder, "placement-tied", tied, ON_REAL_RING)
        assert all(answer.ok for name in ("placement-skip", "placement-tied") for answer in reload_on_each(cluster, name))
        assert_items(cluster.nodes[0], cluster.expected["items"])
        cluster.restart()
        assert_items(cluster.nodes[1], cluster.expected["items"])


@pytest.mark.slow
@pytest.mark.parametrize("change", ["join", "replication"])
def test_a_wrong_port_is_refused_during_a_change(change):
    """The change stalls, because a node that should get data is down. The nodes then restart without their copies of the plugin."""
    with Kept("plugins/abi1") as cluster:
        n1, n2, n3 = cluster.nodes
        folder = own_plugins(cluster)
        build_port(folder, "placement-skip")
        build_port(folder, "placement-tied", "2.0+for.ec6e7b39d1673f3a", ON_REAL_RING)
        cluster.start_all()
        if change == "join":
            n4 = cluster.add("--spare")
            cluster.settle()
            cluster.ask(n1, "cluster", "join", "n4")
            n4.kill()
            assert n1.request("POST", "/admin/v1/plan/commit").ok
        else:
            n3.kill()
            text = "version: 1\ntable: skipping\nreplication: {n: 2}\nplacement: {plugin: placement-skip, options: {skip: 7}}\n"
            assert n1.request("PUT", "/admin/v1/tables/skipping", data=text).ok
        for node in (n1, n2):
            until(lambda node=node: node.request("GET", "/admin/v1/plan").json()["state"] == "moving", "the change has begun")
        for node in (n1, n2):
            node.stop()
            shutil.rmtree(node.dir / "data/placements")
        build_port(folder, "placement-skip", more=ON_REAL_RING)
        for node in (n1, n2):
            node.start()
            problems = {table["name"]: table.get("problem", "") for table in node.status()["tables"]}
            assert "other token ranges than it stores" in problems["skipping"] and not problems["tied"], problems
            refused = node.request("POST", "/admin/v1/plugins/reload", params={"plugin": "placement-skip", "this_node": "true"})
            assert refused.status_code == 409 and "other token ranges" in refused.text, refused.text

        build_port(folder, "placement-skip")
        for node in (n1, n2):
            assert node.request("POST", "/admin/v1/plugins/reload", params={"plugin": "placement-skip", "this_node": "true"}).ok
        cluster.nodes[-1].start()
        until(lambda: n1.request("GET", "/admin/v1/plan").json()["state"] == "idle", "the change has ended")
        assert_items(n2, cluster.expected["items"])


@pytest.mark.slow
@pytest.mark.parametrize("restores", [False, True], ids=["directories", "snapshots"])
def test_ported_placements_at_the_first_start(restores):
    """A directory has a copy of the old plugin, which is passed over. A snapshot has none."""
    with Kept("plugins/abi1") as cluster:
        folder = own_plugins(cluster)
        build_port(folder, "placement-skip")
        build_port(folder, "placement-tied", "2.0+for.ec6e7b39d1673f3a", ON_REAL_RING)
        for node in cluster.nodes if restores else []:
            backup = shutil.move(node.dir / "data/snapshots", node.dir / "backup")
            shutil.rmtree(node.dir / "data")
            cluster.cli("storage", "restore", *backup.iterdir(), "--data-dir", node.dir / "data", "--whole-cluster")
        cluster.start_all()
        assert_items(cluster.nodes[0], cluster.expected["in_snapshots" if restores else "items"])


@pytest.mark.slow
def test_damaged_log_of_an_old_directory():
    """The upgrade writes a new log. What the old one has lost stays on record, and is copied from the other nodes."""
    with Kept(EARLY) as cluster:
        n1 = cluster.nodes[0]
        for segment in (n1.dir / "data/wal").glob("*.wal"):
            segment.write_bytes(segment.read_bytes().replace(b"pair 2 ", b"PAIR 2 "))
        cluster.start_all()
        assert re.findall(r"event=recovered .* lost_partitions=(\d+)", n1.log())[-1] != "0"
        assert_items(n1, {"pair": cluster.expected["items"]["pair"]})


@pytest.mark.slow
def test_refused_upgrade_changes_nothing():
    """Without its hash secret, or with a port that is in use, the node leaves the old files to the old release."""
    with Kept(EARLY) as cluster:
        n1, n2, _ = cluster.nodes
        config, data = n1.dir / "ringfort.yaml", n1.dir / "data"
        right, before = config.read_text(), contents(data)
        n2.start()
        for wrong, reason in ((right.replace("hash_secret_file: ../secret, ", ""), "cluster.hash_secret_file"),
                              (right.replace(f'client: "127.0.0.1:{n1.port}"', f'client: "127.0.0.1:{n2.port}"'), "cannot listen")):
            config.write_text(wrong)
            code, said = start_fails(config)
            assert code == 1 and reason in said, said
            assert contents(data) == before


@pytest.mark.slow
@pytest.mark.parametrize("state", [None, b"half written", "kept"])
def test_refused_configuration_changes_nothing(state):
    """Also with plugins before whose loading a start is recorded, and whatever the file with that record holds."""
    with Kept("6b49e7c2") as cluster, socket.create_server(("127.0.0.1", 0)) as taken:
        n1 = cluster.nodes[0]
        config, table, data = n1.dir / "ringfort.yaml", cluster.dir / "tables.d/pair.yaml", n1.dir / "data"
        if state is None:
            (data / "plugins.state").unlink()
        elif state != "kept":
            (data / "plugins.state").write_bytes(state)
        before = contents(data)
        for path, old, new, reason in ((config, "hash_secret_file: ../secret, ", "", "hash_secret_file"),
                                       (table, "compression: none", "compression: wrong", "compression"),
                                       (config, f":{n1.port}", f":{taken.getsockname()[1]}", "cannot listen")):
            right = path.read_text()
            path.write_text(right.replace(old, new))
            code, said = start_fails(config)
            assert code != 0 and reason in said, said
            assert contents(data) == before, reason
            path.write_text(right)


def test_second_process_names_the_directory():
    """With the same configuration its ports are in use as well, which would be the worse hint."""
    with one_node() as cluster:
        code, said = start_fails(cluster.nodes[0].dir / "ringfort.yaml")
        assert code == 1 and "another process uses the data directory" in said, said


def with_format(data, start, at, value, end=None):
    """Sets the format of the structure that begins at `start`, and renews its checksum."""
    data = bytearray(data)
    data[start + at] = value
    struct.pack_into("<I", data, start + 4, crc32c(data[start + 8:end]))
    return data


@pytest.mark.slow
def test_later_formats_are_refused_before_any_write():
    with one_node() as cluster:
        node = cluster.nodes[0]
        data = node.dir / "data"
        assert node.put("flushed", "v").status_code == 201 and node.request("POST", "/admin/v1/flush?wait=true").ok
        assert node.put("logged", "v").status_code == 201
        node.kill()
        segment = next(path for path in (data / "wal").glob("*.wal") if b"logged" in path.read_bytes())
        changes = {
            data / "identity": ("9", lambda old: with_format(old, 0, 8, 9)),
            data / "p015/manifest": ("8", lambda old: with_format(old, 0, 16, 8, struct.unpack_from("<I", old, 8)[0])),
            user_files(data)[0]: ("9", lambda old: with_format(old, len(old) - 200, 8, 9)),
            segment: ("RFW3", lambda old: old.replace(b"RFW2", b"RFW3")),
        }
        for path, (name, change) in changes.items():
            old = path.read_bytes()
            path.write_bytes(change(old))
            before = contents(data)
            code, said = start_fails(node.dir / "ringfort.yaml")
            assert code == 1 and f"{path.relative_to(node.dir)} has format {name}," in said and "Run that release again" in said, said
            assert contents(data) == before
            path.write_bytes(old)
        node.start()
        assert node.value("flushed") == node.value("logged") == b"v"
