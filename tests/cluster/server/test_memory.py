"""A node returns the memory that it no longer uses, and takes none in vain."""
import pathlib
import re

import pytest
from harness.cluster import SANITIZED, Cluster, until
from harness.edge import Raw
from harness.tables import make_table


@pytest.mark.slow
@pytest.mark.parametrize("load", ["--keys 40000 --value-bytes 1000 --batch 50 --connections 4", "--keys 600 --value-bytes 65536 --connections 200"],
                         ids=["small", "large"])
def test_memtables_and_the_logs_buffers_go_back_to_the_system(load):
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        empty = node.memory()
        for _ in range(2):  # what the allocator keeps depends on what was freed before
            cluster.ask(node, "bench", "--fill", *load.split())
            assert node.memory() > empty + 35e6 or SANITIZED
            assert node.request("POST", "/admin/v1/flush").ok
            until(lambda: node.memory() < empty + 15e6 or SANITIZED, lambda: f"{node.memory()} bytes, {empty} at first")


def test_a_batch_needs_room_for_its_operations():
    """They take ten times the bytes of this body."""
    with Cluster(1, {"limits.client_memory": "1MiB", "limits.max_value": "700KiB"}) as cluster:
        node = cluster.nodes[0]
        batch = {"operations": [{"op": "delete", "key": str(i)} for i in range(1000)]}
        other = Raw(node.port, cluster.dir / "ca.crt").send(
            f"POST /api/v1/item HTTP/1.1\r\nHost: n1\r\nAuthorization: Bearer {cluster.token}\r\n"
            "Content-Type: application/json\r\nContent-Length: 900000\r\n\r\n{")
        until(lambda: node.metric("ringfort_client_memory_bytes") >= 900_000, "the other body counts")
        refusal = node.request("POST", "/api/v1/batch", json=batch)
        other.close()
        assert refusal.status_code == 503 and "limits.client_memory" in refusal.text
        until(lambda: node.request("POST", "/api/v1/batch", json=batch).ok, "there is room again")


def test_lmdb_does_not_read_ahead():
    with Cluster(1, {"storage.partitions": 1}) as cluster:
        node = cluster.nodes[0]
        make_table(cluster, "t", "replication: {n: 1}", "storage: {plugin: storage-lmdb}")
        assert node.put("k", "v", table="t").ok and node.request("POST", "/admin/v1/flush").ok
        maps = pathlib.Path(f"/proc/{node.pid}/smaps")
        until(lambda: any("rr" in flags.split() for flags in re.findall(r"(?s)data\.mdb\n.*?VmFlags:([^\n]*)", maps.read_text())),
              "the file is mapped for random reads")
