"""Reads from files outside the page cache, and from the row cache, on a real node: S82, S85, S88-S92, D18."""
import os
import threading

import pytest
from harness.cluster import until
from harness.edge import one_node


def drop_pages(node):
    """Removes the node's table files from the page cache."""
    for path in (node.dir / "data").rglob("*.sst"):
        fd = os.open(path, os.O_RDONLY)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(fd)


@pytest.mark.slow
def test_cold_blocks_are_read_in_other_threads():
    """Reads of blocks that are not in memory return the right values, with many reads at a time and writes to the same
    keys in between. The metric proves that other threads did the reading."""
    one = one_node()
    try:
        node = one.nodes[0]
        for i in range(100):
            assert node.put(f"key/{i}", f"value {i}" + "x" * 2000).status_code == 201
        assert node.request("POST", "/admin/v1/flush", json={}).status_code == 200
        problems = []

        def load(first):
            for i in range(first, 100, 4):
                drop_pages(node)
                wanted = f"value {i}" + "x" * 2000
                if node.value(f"key/{i}", consistency="eventual") != wanted.encode():
                    problems.append(i)
                if i % 3 == 0 and node.put(f"key/{i}", wanted).status_code != 201:
                    problems.append(i)

        threads = [threading.Thread(target=load, args=(first,)) for first in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert not problems
        until(lambda: node.metric("ringfort_storage_cold_reads_total") > 0, "some reads were cold")
        node.stop()  # while reads may still be running
        node.start()
        assert node.value("key/99", consistency="strong") == ("value 99" + "x" * 2000).encode()
    finally:
        one.close()


def test_row_cache_is_opt_in_and_never_stale():
    """S88, S92, D18: the row cache is off by default. When it is on, it answers reads and never returns an old
    value."""
    one = one_node()
    try:
        node = one.nodes[0]
        assert node.put("k", "0").status_code == 201
        for _ in range(5):
            assert node.value("k", consistency="eventual") == b"0"
        until(lambda: node.metric("ringfort_storage_reads_total") >= 5, "counters are published")
        assert node.metric("ringfort_row_cache_hits_total") == 0
        node.stop()
        for path in (one.dir / "tables.d").glob("*.yaml"):
            path.write_text(path.read_text() + "row_cache: 1MiB\n")
        node.start()
        for i in range(50):
            assert node.put("k", str(i)).status_code == 201
            for _ in range(3):
                assert node.value("k", consistency="eventual") == str(i).encode()
        until(lambda: node.metric("ringfort_row_cache_hits_total") >= 50, "hits")
        until(lambda: node.metric("ringfort_row_cache_removed_total") >= 49, "every write removes")
        assert node.delete("k").status_code == 200
        assert node.get("k", consistency="eventual").status_code == 404
        until(lambda: 0 < node.metric("ringfort_row_cache_bytes") <= 1 << 20, "bounded")
    finally:
        one.close()
