"""Settings that no other test uses have their documented effect on a real node."""
import json
import os
import re
import ssl
import subprocess
import time

import pytest
from harness.cluster import BIN, Node, free_ports, until, user_files
from harness.edge import Process, make_cert, one_node

SETTINGS = """version: 1
node: {name: n1, data_dir: data, threads: 3}
cluster: {name: dev, seeds: ["127.0.0.1:%(peer)u"], vnodes: 16, hash_secret_file: secret}
listen: {client: "127.0.0.1:%(client)u", peer: "127.0.0.1:%(peer)u"}
advertise: {client: "clients.example:443"}
tls: {ca: ca.crt, cert: node.crt, key: node.key, client_cert: web.crt, client_key: web.key}
auth: none
storage: {memtable: 64KiB, memtable_total: 256KiB, block_cache: 0, partitions: 4, disk_reserve: 1%%, wal_max: 1MiB}
clock: {max_ahead: 5s}
plugins: {dir: "%(plugins)s"}
tables_dir: tables.d
"""
TABLE = "version: 1\ntable: default\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\ntombstone_grace: 60s\n"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """Creates a node with these settings, because some cannot change later."""
    folder, port = tmp_path_factory.mktemp("settings"), free_ports(2)
    helper = one_node()
    (folder / "ca.crt").write_bytes((helper.dir / "ca.crt").read_bytes())
    for name in ("node", "web"):
        make_cert(helper.dir, "ringfort://dev/node/n1", folder / name)
    helper.close()
    (folder / "secret").touch(mode=0o600)
    (folder / "secret").write_text("sixteen bytes and more")
    (folder / "tables.d").mkdir()
    (folder / "tables.d/default.yaml").write_text(TABLE)
    (folder / "ringfort.yaml").write_text(SETTINGS % {"client": port, "peer": port + 1, "plugins": BIN.parent / "lib/ringfort/plugins"})
    with Process(folder / "ringfort.yaml", folder / "log") as process:
        process.wait_log("event=ring ")
        one = Node(type("Cluster", (), {"dir": folder, "port": port, "token": "none", "host": lambda number: "127.0.0.1"}), 0)
        one.dir, one.log = folder, process.log
        until(lambda: one.request("GET", "/health/ready").status_code == 200, "ready")
        yield one


def test_settings_of_the_cluster(node):
    """S22, S19: the settings for the number of vnodes, the seed of the hash, and the address for clients have their
    effect."""
    ring = node.request("GET", "/api/v1/ring").json()
    assert len(ring["tokens"]) == 16 and int(ring["hash_seed"], 16) != 0
    assert ring["nodes"][0]["client"] == "clients.example:443"
    assert ring["nodes"][0]["peer"] == f"127.0.0.1:{node.peer_port}"
    assert re.search(r"event=started .*threads=3 ", node.log())


def test_another_certificate_for_clients(node):
    """S16: clients get the certificate in tls.client_cert."""
    seen = ssl.get_server_certificate(("127.0.0.1", node.port))
    assert seen.strip() == (node.dir / "web.crt").read_text().strip()


def test_settings_of_storage(node):
    """S51, S129, S141: a memtable is flushed when it reaches storage.memtable. Without a block cache no block is
    cached. storage.disk_reserve decides when a disk counts as full."""
    disk = node.status()["disk"]
    assert 0.01 <= disk["needed_bytes"] / disk["total_bytes"] < 0.03
    for i in range(5):
        assert node.put(f"k{i}", os.urandom(25_000)).status_code == 201
    until(lambda: user_files(node.dir / "data"), "125 kB are above 64 KiB")

    def reads_files():
        """The memtable answers until its file is durable and in the manifest."""
        before = node.metric("ringfort_sstable_reads_total")
        for i in list(range(5)) * 4:
            assert len(node.value(f"k{i}")) == 25_000
        return node.metric("ringfort_sstable_reads_total") - before >= 4

    until(reads_files, "a row is read from its file several times")
    assert node.metric("ringfort_block_cache_bytes") == node.metric("ringfort_block_cache_hits_total") == 0
    identity = subprocess.run([BIN / "ringfort", "storage", "dump", node.dir / "data/identity", "-o", "json"], capture_output=True, check=True)
    assert json.loads(identity.stdout)[0]["partitions"] == 4


def test_times_of_client_stamps(node):
    """D17: the timestamp of a write may be up to clock.max_ahead in the future, and up to half of tombstone_grace in
    the past."""
    for offset_ms, status in ((4_000, 200), (3600_000, 422), (-20_000, 200), (-3600_000, 422)):
        answer = node.delete(f"stamped/{offset_ms}", timestamp=int(time.time() * 1000) + offset_ms)
        assert answer.status_code == status, (offset_ms, answer.text)
