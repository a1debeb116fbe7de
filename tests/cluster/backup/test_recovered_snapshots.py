"""A cluster that has given up a region stores its state in a format of its own."""
import pytest
from harness.cluster import Cluster, until
from harness.settings import SHORT_DEATH

pytestmark = pytest.mark.slow


def test_a_snapshot_of_a_recovered_cluster_is_restored():
    with Cluster(2, SHORT_DEATH, regions=2) as cluster:
        first = cluster.nodes[0]
        assert first.put("k", "v").ok
        for node in cluster.nodes[2:]:
            node.kill()
        first.sees("n1", "n2")
        cluster.ask(first, "cluster", "recover", "n1", "n2")
        cluster.ask(first, "cluster", "remove", "--region", "us")
        first.stop()  # each start stores the state
        first.start()
        cluster.ask(first, "snapshot", "create", "--name", "later")
        first.stop()
        saved = (first.dir / "data").rename(first.dir / "saved")
        cluster.cli("storage", "restore", *saved.glob("snapshots/*-later"), "--data-dir", first.dir / "data", "--whole-cluster")
        first.start()
        until(lambda: first.get("k").ok, "the item is back")
