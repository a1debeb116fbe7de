"""How many syncs writes need, and which of them run at the same time."""
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import Cluster, until
from harness.preload import log_syncs, slow_disks


@pytest.fixture
def counted(tmp_path):
    with slow_disks(tmp_path), Cluster(1, {"node.threads": 4, "clock.max_ahead": "60s"}) as cluster:
        assert cluster.nodes[0].put("first", "makes the clock's ceiling durable").ok
        yield cluster.nodes[0]


def test_a_plain_write_takes_one_sync(counted, tmp_path):
    """The node's own rows may add a few."""
    (tmp_path / "slow").write_text("0")
    for number in range(100):
        assert counted.put(f"k{number}", "v").ok
    assert 100 <= len(log_syncs(counted, tmp_path)) < 150


def test_all_logs_sync_at_once(counted, tmp_path):
    """No sync ends before the log of each thread has begun one. The write is answered only afterwards."""
    operations = [{"op": "put", "key": f"k{number}", "value": "dg=="} for number in range(100)]
    (tmp_path / "slow").write_text("600000")
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(counted.request, "POST", "/api/v1/batch", json={"operations": operations})
        try:
            until(lambda: len(set(log_syncs(counted, tmp_path))) == 4, "four logs are being synced", 15)
            assert not answer.done()
        finally:
            (tmp_path / "slow").unlink()
        assert answer.result().ok
