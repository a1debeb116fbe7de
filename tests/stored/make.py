#!/usr/bin/python3
"""Makes the kept data of a release: make.py RELEASE BIN, where BIN is the folder with the programs of that release.

Three nodes get rows, snapshots, hints and more rows, and are killed. RELEASE.tar.gz then has their data directories, their
configuration, and expected.json with what they answered."""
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
    def __init__(self, programs, folder, release):
        self.programs, self.dir, self.early = programs, folder, release == "6b3692d"
        self.scrubs = release not in ("6b3692d", "6b49e7c2")
        self.keys, self.keyed = {}, []
        self.sectioned = self.scrubs and release != "0.2.0"
        self.files = FILES | ({} if self.early else LATER_FILES) | (SECTIONED_FILES if self.sectioned else {})
        self.files |= ENGINE_FILES | GROUPED_FILES if self.sectioned and release != "0.2.0-sst7" else {}
        self.in_memory = self.scrubs and not release.startswith("0.2.0")
        self.session = requests.Session()
        self.session.trust_env = False

    def cli(self, *words):
        env = {**os.environ, "RINGFORT_DEV_DIR": str(self.dir)}
        if words[0] != "dev":
            words += ("--url", f"https://127.0.0.1:{PORT}", "--ca", self.dir / "ca.crt", "--token-file", self.dir / "token")
        return subprocess.run([self.programs / "ringfort", *words], env=env, check=True, capture_output=True, text=True).stdout

    def call(self, node, method, path, **more):
        return self.session.request(method, f"https://127.0.0.1:{PORT + 2 * node}{path}", timeout=30, **more)

    def metric(self, node, name):
        return sum(float(line.split()[-1]) for line in self.call(node, "GET", "/metrics").text.splitlines() if line.startswith(name))

    def start(self):
        self.cli("dev", "up", "--port", str(PORT), "--threads", "2")
        self.session.verify = str(self.dir / "ca.crt")
        self.session.headers["Authorization"] = "Bearer " + (self.dir / "token").read_text().strip()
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
            config.write_text(re.sub(r"(?m)^storage:.*\n", "", text) + "storage: {partitions: 2}\n")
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

    def delete(self, table, key):
        assert self.call(0, "DELETE", "/api/v1/item", params={"table": table, "key": key}).status_code == 200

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
        time.sleep(1.5)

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
        for node in range(3):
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

    def scrub(self):
        """One pass on n1, so that its manifests have the place of the scrub."""
        config = self.dir / "n1/ringfort.yaml"
        text = config.read_text()
        config.write_text(text.replace("storage: {", "storage: {scrub_interval: 1s, "))
        self.cli("config", "reload")
        until(lambda: self.metric(0, "ringfort_scrub_ended_timestamp_seconds") > 0)
        config.write_text(text)
        self.cli("config", "reload")

    def make(self):
        self.start()
        expected = {"token": None if self.early else self.define()}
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
        self.write_round(1)
        self.on_all("flush")
        if self.early:
            self.damage()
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
        self.cli("dev", "kill", "n1")
        self.cli("dev", "kill", "n2")
        return expected | {"keyed": self.keyed, "made_at_ms": int(time.time() * 1000), "port": PORT}


def anonymous(info):
    info.uid = info.gid = 0
    info.uname = info.gname = ""
    return None if info.name.endswith(("/spare", "/admin.sock")) else info


def main():
    release, programs = sys.argv[1], pathlib.Path(sys.argv[2])
    with tempfile.TemporaryDirectory() as temporary:
        folder = pathlib.Path(temporary) / "cluster"
        maker = Maker(programs, folder, release)
        try:
            (folder.parent / "expected.json").write_text(json.dumps(maker.make(), indent=0))
        finally:
            maker.cli("dev", "down", "--keep")
        with tarfile.open(pathlib.Path(__file__).with_name(f"{release}.tar.gz"), "w:gz") as tar:
            tar.add(folder.parent / "expected.json", "expected.json", filter=anonymous)
            for config in folder.glob("n*/ringfort.yaml"):
                config.write_text(re.sub(r'dir: "[^"]*plugins"', 'dir: "PLUGINS"', config.read_text()))
            for path in ["secret", "tables.d", *(f"{name}/{part}" for name in NODES for part in ("ringfort.yaml", "data"))]:
                tar.add(folder / path, path, filter=anonymous)


if __name__ == "__main__":
    main()
