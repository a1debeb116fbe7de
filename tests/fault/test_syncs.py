"""How many syncs writes need, and which of them run at the same time."""
import pytest
from harness.cluster import Cluster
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
