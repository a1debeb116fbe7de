#!/usr/bin/env python3
"""Makes the kept data of a release: make.py RELEASE BIN, where BIN is the folder with the programs of that release.

Three nodes get rows, snapshots, hints and more rows, and are killed. RELEASE.tar.gz then has their data directories, their
configuration, and expected.json with what they answered. From 0.3.0 on, regions/RELEASE.tar.gz has the same of two regions."""
import base64
import json
import os
import pathlib
import re
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.parse

import requests

PORT = 11900  # below the ports of the tests: their nodes dial these stored addresses, and must reach nobody
NODES = ["n1", "n2", "n3"]
YEARS = 3650 * 86400
ONE = "replication: {n: 1, write_quorum: 1, read_quorum: 1}\n"
FILES = {
    "default": "replication: {n: 3}\n",
    "single": ONE,  # with the default placement, which has changed
    "pair": "replication: {n: 2, write_quorum: 2, read_quorum: 1}\nplacement: {plugin: placement-simple}\n"
            "conflict: {plugin: conflict-lww}\ncompaction: {plugin: compaction-leveled}\ncompression: none\n",
    "lasting": "ttl: 3650d\ncompaction: {plugin: compaction-stl}\nbloom_bits_per_key: 0\n",
}
LATER_FILES = {"windows": "ttl: 3650d\ncompaction: {plugin: compaction-time-window}\nplacement: {plugin: placement-rack}\n"}
SECTIONED_FILES = {"sections": "compression: none\n", "zstd": "compression: zstd\n"}
ENGINE_FILES = {"lmdb": "storage: {plugin: storage-lmdb, options: {max_size: 1GiB}}\n"}
GROUPS = 'key_groups: {delimiter: "-", parts: 1}\n'
GROUPED_FILES = {"groups": GROUPS + "compression: none\n", "lmdb-groups": GROUPS + ENGINE_FILES["lmdb"]}
COPYSET_FILES = {"copysets": "replication: {n: 2}\nplacement: {plugin: placement-copysets}\n"}
# Its rows stay in the logs and in the snapshots; a kill takes those that a flush has given to the engine.
MEMORY_FILE = "storage: {plugin: storage-memory}\n"
ONLINE = {
    "carts": "conflict: {plugin: conflict-siblings}\n",
    "orders": "hooks: [{plugin: hook-changelog}]\n",
    **{kind: f"conflict: {{plugin: conflict-crdt, options: {{type: {kind}}}}}\n" for kind in ("counter", "max", "set", "map")},
}
CHANGES = {"counter": ["3", "-1", "40"], "max": ["7", "17", "9"], "set": ['{"add":["a","b"]}', '{"remove":["a"]}', '{"add":["c"]}'],
           "map": ['{"x":"1","y":"2"}', '{"x":null}', '{"z":"3"}']}


def until(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.05)


class Maker:
    nodes = NODES

    def __init__(self, programs, folder, release):
        self.programs, self.dir, self.early = programs, folder, release == "6b3692d"
        self.scrubs = release not in ("6b3692d", "6b49e7c2")
        self.keys, self.keyed = {}, []
        self.sectioned = self.scrubs and release != "0.2.0"
        self.files = FILES | ({} if self.early else LATER_FILES) | (SECTIONED_FILES if self.sectioned else {})
        self.files |= ENGINE_FILES | GROUPED_FILES if self.sectioned and release != "0.2.0-sst7" else {}
        self.in_memory = self.scrubs and not release.startswith("0.2.0")
        self.has_feed = self.in_memory and release != "f701b920"  # and updates, stamped writes and regions
        self.has_completions = self.has_feed and release != "8fd73e1c"  # and placement-copysets
        self.files |= COPYSET_FILES if self.has_completions else {}
        self.has_pieces = self.has_completions and release != "c3cc3f2f"
        self.has_rotation = self.has_pieces and release != "0.5.0-pieces"
        self.completed = []
        self.session = requests.Session()
        self.session.trust_env = False

    def cli(self, *words, node=0):
        env = {**os.environ, "RINGFORT_DEV_DIR": str(self.dir)}
        if words[0] != "dev":
            words += ("--url", f"https://127.0.0.1:{PORT + 2 * node}", "--ca", self.dir / "ca.crt", "--token-file", self.dir / "token")
        return subprocess.run([self.programs / "ringfort", *words], env=env, check=True, capture_output=True, text=True).stdout

    def call(self, node, method, path, **more):
        return self.session.request(method, f"https://127.0.0.1:{PORT + 2 * node}{path}", timeout=30, **more)

    def metric(self, node, name):
        return sum(float(line.split()[-1]) for line in self.call(node, "GET", "/metrics").text.splitlines() if line.startswith(name))

    def up(self, *options):
        self.cli("dev", "up", "--port", str(PORT), "--threads", "2", *options)
        self.session.verify = str(self.dir / "ca.crt")
        self.session.headers["Authorization"] = "Bearer " + (self.dir / "token").read_text().strip()

    def start(self):
        self.up()
        (self.dir / "secret").write_text("the hash secret of the kept test data")
        (self.dir / "secret").chmod(0o600)
        for table, text in self.files.items():
            (self.dir / f"tables.d/{table}.yaml").write_text(f"version: 1\ntable: {table}\n{text}")
        for name in NODES:
            self.cli("dev", "kill", name)
            subprocess.run(["rm", "-r", self.dir / name / "data"], check=True)
            config = self.dir / name / "ringfort.yaml"
            text = config.read_text().replace("cluster: {", "cluster: {hash_secret_file: ../secret, ")
            text = text if self.early else text.replace("plugins: {", "plugins: {allow_io: true, ")
            config.write_text(re.sub(r"(?m)^storage:.*\n", "", text) +
                              f"storage: {{{'change_log: 256MiB, ' * self.has_feed}{'file_max: 64KiB, ' * self.has_pieces}partitions: 2}}\n")
        env = {**os.environ, "RINGFORT_DEV_DIR": str(self.dir)}
        for start in [subprocess.Popen([self.programs / "ringfort", "dev", "start", name], env=env) for name in NODES]:
            assert start.wait() == 0
        time.sleep(1)

    def put(self, table, key, value, node=0, headers=None, **members):
        body = {"table": table, "key": key, "value": base64.b64encode(value.encode()).decode(), **members}
        answer = self.call(node, "POST", "/api/v1/item", json=body, headers=headers)
        assert answer.status_code == 201, answer.text
        self.keys.setdefault(table, set()).add(key)
        if headers is not None and "Idempotency-Key" in headers:
            self.keyed.append({"headers": headers, "body": body, "version": answer.json()["version"]})

    def delete(self, table, key, node=0):
        assert self.call(node, "DELETE", "/api/v1/item", params={"table": table, "key": key}).status_code == 200

    def write_round(self, number):
        """New keys, and overwrites and deletes of those of the round before."""
        for table in [*self.files, *([] if self.early else ["orders"])]:
            for i in range(12):
                self.put(table, f"r{number}-{i}", f"{table} {number} {i}", node=i % 3)
            self.put(table, f"r{number}-lives", "for years", ttl=YEARS)
            self.put(table, f"r{number}-expires", "at once", ttl=1)
            self.put(table, f"r{number}-é", "")
            self.delete(table, f"r{number}-0")
            if number > 0:
                self.put(table, f"r{number - 1}-1", "overwritten")
                self.delete(table, f"r{number - 1}-2")
        self.put("default", f"r{number}-keyed", "once", headers={"Idempotency-Key": f"round-{number}"})
        if not self.early:
            self.put("default", f"r{number}-conditional", "first", headers={"If-None-Match": "*"})
            for node in range(3):
                self.put("carts", f"r{number}", f"from {node}", node=node)
            self.put("carts", "growing", f"round {number}")
            for table, changes in CHANGES.items():
                self.put(table, "k", changes[number], node=number)
        if self.has_feed:
            self.stamp(f"r{number}-stamped")
            self.cli("incr", "r-updated")
            self.keys["default"].add("r-updated")
        if self.has_completions:
            self.write_completions(number)
        time.sleep(1.5)

    def complete(self, method, key, body, status, table="default", node=0, **headers):
        """An update or a conditional write with an idempotency key. Its response is recorded, because a retry must get the same one."""
        request = {"method": method, "path": f"/api/v1/tables/{table}/items/{key}", "data": body,
                   "headers": {"Idempotency-Key": f"completion-{len(self.completed)}", **headers}}
        answer = self.call(node, **request)
        assert answer.status_code == status, answer.text
        self.keys.setdefault(table, set()).add(key)
        self.completed.append({"request": request, "status": status, "etag": answer.headers.get("ETag"), "body": answer.text})

    def write_completions(self, number):
        """The completions of an item's last two writes are in its Paxos record, and earlier ones have records of their own."""
        for node in range(3):
            self.complete("PATCH", "completed", '[{"op":"incr","path":""}]', 200, node=node)
        self.complete("PATCH", "completed", '[{"op":"incr","path":"","value":-100,"min":0}]', 409)
        self.complete("PUT", f"completed-{number}", "first", 201, **{"If-None-Match": "*"})

    def stamp(self, key):
        headers = {"Idempotency-Key": key, "Ringfort-Stamp": str(time.time_ns() // 1000)}
        assert self.call(0, "PUT", f"/api/v1/tables/default/items/{key}", data="stamped", headers=headers).status_code == 201
        self.keys["default"].add(key)

    def follow(self, node=0):
        """The first lines of the feed of the keys that begin with r, up to a cursor."""
        return self.cli("changes", "--prefix", "r", "--once", node=node)

    def first_page(self, table):
        return self.call(0, "GET", f"/api/v1/tables/{table}/items", params={"prefix": "bulk-", "limit": 7}).json()

    def read_all(self, node=0):
        items = {}
        for table, keys in sorted(self.keys.items()):
            for key in sorted(keys):
                answer = self.call(node, "GET", "/api/v1/item", params={"table": table, "key": key, "consistency": "strong"})
                assert answer.status_code in (200, 300, 404), answer.text
                found = {name: answer.json()[name] for name in ("value", "version", "siblings", "expires_at") if name in answer.json()}
                items.setdefault(table, {})[key] = None if answer.status_code == 404 else found
        return items

    def on_all(self, path, **more):
        for node in range(len(self.nodes)):
            assert self.call(node, "POST", f"/admin/v1/{path}?wait=true", **more).status_code == 200

    def define(self):
        """Tables, a role and a token in the cluster's map. Returns the token."""
        for table, text in {**ONLINE, "dropped": ""}.items():
            answer = self.call(0, "PUT", "/admin/v1/tables/" + urllib.parse.quote(table), data=f"version: 1\ntable: {table}\n{text}")
            assert answer.ok, answer.text
        self.put("dropped", "k", "v")
        del self.keys["dropped"]
        self.cli("table", "drop", "dropped")
        self.cli("role", "set", "reader", "default", "--allow", "read")
        return self.cli("token", "create", "kept", "--role", "reader").strip()

    def damage(self):
        """6b3692d keeps a damaged block on record for ever, with a row for each key that was repaired since."""
        self.cli("dev", "stop", "n2")
        files = [path for path in sorted((self.dir / "n2/data").glob("p*/*.sst")) if b"r1-keyed" in path.read_bytes()]
        data = bytearray(files[0].read_bytes())
        data[20] ^= 1
        files[0].write_bytes(data)
        self.cli("dev", "start", "n2")
        until(lambda: self.read_all(1) and self.metric(1, "ringfort_healed_keys_total") > 0)

    def retire_segments(self):
        """A start begins new segments of the log. The cursor then leads into segments that only the change log has."""
        for name in NODES[1:]:
            self.cli("dev", "stop", name)
            self.cli("dev", "start", name)
            until(lambda name=name: list((self.dir / name).glob("data/changes/*.wal")))

    def scrub(self):
        """One pass on n1, so that its manifests have the place of the scrub."""
        config = self.dir / "n1/ringfort.yaml"
        text = config.read_text()
        config.write_text(text.replace("storage: {", "storage: {scrub_interval: 1s, "))
        self.cli("config", "reload")
        until(lambda: self.metric(0, "ringfort_scrub_ended_timestamp_seconds") > 0)
        config.write_text(text)
        self.cli("config", "reload")

    def interrupt_compaction(self):
        """Kills n1 between two pieces of a compaction, so that a manifest says where it continues."""
        def has_resume(manifest):
            """Is an edit of the last record of kind 9?"""
            data, at = manifest.read_bytes(), 0
            while at + (size := int.from_bytes(data[at + 8:at + 12], "little")) < len(data):
                at += size
            return 9 in data[at + 48::64]
        config = self.dir / "n1/ringfort.yaml"
        text = config.read_text()
        config.write_text(text.replace("storage: {", "storage: {compaction_bandwidth: 64KiB/s, "))
        self.cli("config", "reload")
        assert self.call(0, "POST", "/admin/v1/compactions").ok
        until(lambda: any(map(has_resume, self.dir.glob("n1/data/p*/manifest"))))
        self.cli("dev", "kill", "n1")
        assert any(map(has_resume, self.dir.glob("n1/data/p*/manifest")))
        config.write_text(text)

    def make(self):
        self.start()
        expected = {"token": None if self.early else self.define()}
        if self.has_rotation:
            expected = {"previous_token": expected["token"], "token": self.cli("token", "rotate", "kept", "--grace", "90d").strip()}
        for i in range(500):  # files of more than 32 blocks
            self.put("default", f"bulk-{i}", f"{i} " + "x" * 400)
        if self.sectioned:
            for i in range(320):  # files of two sections
                self.put("sections", f"bulk-{i}", f"{i} " + "x" * 2100)
            for i in range(60):  # files of several blocks
                self.put("zstd", f"bulk-{i}", f"{i} " + "x" * 3000)
        if "groups" in self.files:
            for i in reversed(range(160)):  # a group in two sections
                self.put("groups", f"bulk-{i}", f"{i} " + "x" * 2100)
            self.put("lmdb-groups", "r0-" + "long" * 150, "its key does not fit the engine")
        self.put("default", "large", "0123456789" * 2000)
        if self.in_memory:
            assert self.call(0, "PUT", "/admin/v1/tables/memory", data=f"version: 1\ntable: memory\n{MEMORY_FILE}").ok
            self.put("memory", "k", "in the snapshot")
        self.write_round(0)
        self.on_all("flush")
        for table in self.keys:
            self.on_all("snapshots", json={"table": table, "name": f"{table}-kept"})
        expected["in_snapshots"] = self.read_all()
        if self.has_feed:
            expected |= {"feed": self.follow(), "pages": {table: self.first_page(table) for table in ("default", "groups")}}
        self.write_round(1)
        self.on_all("flush")
        if self.early:
            self.damage()
        if self.has_feed:
            self.retire_segments()
        if self.scrubs:
            self.scrub()
        if self.in_memory:
            self.put("memory", "k", "in the log")
        self.write_round(2)
        expected["items"] = self.read_all()
        self.cli("dev", "kill", "n3")
        self.keys = {}
        for i in range(5):
            self.put("default", f"hinted-{i}", "while n3 was down")
        until(lambda: sum(self.metric(node, "ringfort_hints_stored_total") for node in (0, 1)) >= 5)
        expected["items"]["default"] |= self.read_all()["default"]
        time.sleep(1.5)
        if self.has_pieces:
            self.interrupt_compaction()
        else:
            self.cli("dev", "kill", "n1")
        self.cli("dev", "kill", "n2")
        return expected | {"keyed": self.keyed, "completed": self.completed, "made_at_ms": int(time.time() * 1000), "port": PORT}


class RegionsMaker(Maker):
    """n1 and n2 are in eu, n3 and n4 in us. They are killed while the line is cut, so each region has writes that the other one lacks."""
    nodes = [*NODES, "n4"]

    def make(self):
        self.up("--regions", "2", "--nodes", "2", "--set", "storage.partitions=2", "--set", "cluster.dead_after=20s")
        for table, (quorum, text) in {"home": ("eu", ""), "global": ("global", ""), "counter": ("local", ONLINE["counter"])}.items():
            text += f"replication: {{regions: {{eu: 2, us: 2}}, quorum: {quorum}}}\n"
            assert self.call(0, "PUT", f"/admin/v1/tables/{table}", data=f"version: 1\ntable: {table}\n{text}").status_code == 200
        for table in ("default", "home", "global"):
            for i in range(12):
                self.put(table, f"r0-{i}", f"{table} {i}", node=i % 4)
        self.put("counter", "k", "1")
        for table in ("home", "global") if self.has_completions else ():
            for node in range(4):
                self.complete("PATCH", "completed", '[{"op":"incr","path":""}]', 200, table=table, node=node)
        until(lambda: self.read_all(0) == self.read_all(2))
        items, feeds = self.read_all(), [self.follow(node) for node in (0, 2)]
        self.on_all("flush")
        self.cli("dev", "cut", "us")
        for node, region in ((0, "eu"), (2, "us")):
            self.keys = {"default": {f"r0-{node}"}}
            self.delete("default", f"r0-{node}", node=node)
            self.put("default", f"r1-{region}", "during the cut", node=node)
            self.put("default", "r1-both", region, node=node)  # the later write wins
            if region == "eu":
                self.put("home", "r1-eu", "during the cut")
            for table, found in self.read_all(node).items():
                items[table] |= found
            self.put("counter", "k", str(10 + node), node=node)
        items["counter"]["k"] = {"value": base64.b64encode(b"23").decode()}
        assert self.call(0, "GET", "/api/v1/item", params={"key": "r1-us", "consistency": "strong"}).status_code == 404
        time.sleep(1.5)
        for name in self.nodes:
            self.cli("dev", "kill", name)
        self.cli("dev", "heal")  # it only changes their files now
        return {"items": items, "feeds": feeds, "completed": self.completed, "made_at_ms": int(time.time() * 1000), "port": PORT}


def anonymous(info):
    info.uid = info.gid = 0
    info.uname = info.gname = ""
    return None if info.name.endswith(("/spare", "/admin.sock")) else info


def keep(kind, programs, release, archive):
    """Returns the maker."""
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary) / "cluster"
        maker = kind(programs, folder, release)
        try:
            (folder.parent / "expected.json").write_text(json.dumps(maker.make(), indent=0))
        finally:
            maker.cli("dev", "down", "--keep")
        with tarfile.open(archive, "w:gz") as tar:
            tar.add(folder.parent / "expected.json", "expected.json", filter=anonymous)
            for config in folder.glob("n*/ringfort.yaml"):
                config.write_text(re.sub(r'dir: "[^"]*plugins"', 'dir: "PLUGINS"', config.read_text()))
            for path in ["secret", "tables.d", *(f"{name}/{part}" for name in maker.nodes for part in ("ringfort.yaml", "data"))]:
                if (folder / path).exists():
                    tar.add(folder / path, path, filter=anonymous)
    return maker


def main():
    release, programs, here = sys.argv[1], pathlib.Path(sys.argv[2]), pathlib.Path(__file__).parent
    if keep(Maker, programs, release, here / f"{release}.tar.gz").has_feed and "-" not in release:
        keep(RegionsMaker, programs, release, here / f"regions/{release}.tar.gz")


if __name__ == "__main__":
    main()
