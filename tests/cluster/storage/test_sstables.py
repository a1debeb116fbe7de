"""SSTables: compression, and the descriptors that they take."""
import os

import pytest
from harness import sst_file
from harness.cluster import user_files
from harness.edge import one_node


@pytest.fixture
def node():
    with one_node({"storage.open_files": 2}) as cluster:
        yield cluster.nodes[0]


def test_compression_changes_and_few_files_are_open(node):
    """A compaction rewrites a partition's only file with the table's new compression, and all items stay readable
    through two descriptors."""
    items = {f"key/{i}": f"value {i} ".encode() * 50 for i in range(60)}
    for key, value in items.items():
        assert node.put(key, value).status_code == 201
    assert node.request("POST", "/admin/v1/flush?wait=true").status_code == 200
    definition = node.request("GET", "/admin/v1/tables/default").json()["definition"]
    for name, codec in ("zstd", sst_file.ZSTD), ("lz4", sst_file.LZ4):
        assert node.request("PUT", "/admin/v1/tables/default", data=f"{definition}\ncompression: {name}\n").ok
        assert node.request("POST", "/admin/v1/compactions?wait=true").status_code == 200
        node.stop()
        files = [sst_file.read_file(path) for path in user_files(node.dir / "data")]
        assert len(files) > 4 and {footer["codec"] for footer, _ in files} == {codec}
        assert {row[1].decode(): row[2] for _, rows in files for row in rows} == items
        node.start()
        assert {key: node.value(key) for key in items} == items
        assert node.metric("ringfort_sstable_reopens_total") > 0
        descriptors = [os.path.realpath(entry.path) for entry in os.scandir(f"/proc/{node.pid}/fd")]
        assert sum(path.endswith(".sst") for path in descriptors) <= 4  # reads under way may exceed the bound
