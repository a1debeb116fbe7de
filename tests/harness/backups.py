"""What the tests of `ringfort backup` share."""
import base64
import contextlib
import hashlib
import json
import os
import struct
import subprocess

from harness.cluster import BIN
from harness.tables import apply

SIBLINGS = "conflict: {plugin: conflict-siblings}\n"
COUNTERS = "conflict: {plugin: conflict-crdt, options: {type: counter}}\n"


def command(*words, cluster=None, nodes=None):
    """The line for `ringfort backup WORDS`. With a cluster it asks all its nodes, or these."""
    line = [str(BIN / "ringfort"), "backup", *map(str, words)]
    if cluster is not None:
        urls = ",".join(node.url for node in nodes or cluster.nodes)
        line += ["--url", urls, "--ca", str(cluster.dir / "ca.crt")]
        line += [] if "--token-file" in words else ["--token-file", str(cluster.dir / "token")]
    return line


def run(*words, code=0, env=None, **where):
    """Runs the command, and returns the finished process."""
    done = subprocess.run(command(*words, **where), text=True, capture_output=True, timeout=600, env={**os.environ, **(env or {})})
    assert done.returncode == code and "Sanitizer" not in done.stderr and "runtime error" not in done.stderr, done.stdout + done.stderr
    return done


def backup(*words, **more):
    """Runs the command, and returns its JSON."""
    return json.loads(run(*words, "-o", "json", **more).stdout)


def refusal(*words, code=1, **more):
    """Runs a command that fails, and returns its messages."""
    return run(*words, code=code, **more).stderr


def make_table(node, name, more=""):
    answer = apply(node, f"version: 1\ntable: {name}\n{more}", name)
    assert answer.status_code == 200, answer.text


def write(node, table, items, **members):
    """Stores {key: bytes} in batches; None deletes."""
    operations = [{"op": "delete", "key": key} if value is None else {"op": "put", "key": key, "value": base64.b64encode(value).decode(), **members}
                  for key, value in items.items()]
    for at in range(0, len(operations), 250):
        answer = node.request("POST", "/api/v1/batch", json={"table": table, "operations": operations[at:at + 250]}, timeout=120)
        assert all(result["status"] in (200, 201) for result in answer.json()["results"]), answer.text[:1000]


def listed(node, table):
    """{key: item} as clients see the table, with values, versions, expiries and siblings."""
    items, params = {}, {"values": "true", "limit": 1000}
    while True:
        answer = node.request("GET", f"/api/v1/tables/{table}/items", params=params)
        assert answer.status_code == 200, answer.text
        page = answer.json()
        for item in page["items"]:
            items[item.get("key", item.get("key_b64"))] = item
        if "cursor" not in page:
            return items
        params["cursor"] = page["cursor"]


def stored_rows(node, table):
    """The encoded rows of the table, sorted, from the route that backups read (src/format/doc/backup.md)."""
    rows = []
    for partition in range(node.request("GET", "/admin/v1/inventory").json()["partitions"]):
        params, more = {"partition": partition}, True
        while more:
            answer = node.request("GET", f"/admin/v1/tables/{table}/rows", params=params)
            assert answer.status_code == 200, answer.text
            page = answer.content
            key_size, token, more = struct.unpack("<HQB", page[-11:])
            at, end = 0, len(page) - 11 - key_size
            while at < end:
                size = 32 + sum(struct.unpack_from("<HI", page, at + 2))
                rows.append(page[at:at + size])
                at += size
            params.update(first_token=f"{token:016x}", behind_key=page[end:-11].hex())
    return sorted(rows)


def objects(repository):
    """The files of a repository's objects, the largest first."""
    return sorted((path for path in (repository / "data").rglob("*") if path.is_file()), key=lambda path: -path.stat().st_size)


def size_of(repository):
    return sum(path.stat().st_size for path in repository.rglob("*") if path.is_file())


@contextlib.contextmanager
def forge(path):
    """Gives a document for changes, and writes it back with a right checksum."""
    document = json.loads(path.read_text())
    yield document
    del document["sha256"]
    digest = hashlib.sha256(json.dumps(document, sort_keys=True, separators=(",", ":")).encode())
    path.write_text(json.dumps({**document, "sha256": digest.hexdigest()}))
