"""The scrub finds damage in data that nobody reads."""
import os

import pytest
from harness.cluster import Cluster, until, user_files
from harness.edge import one_node, reconfigure
from harness.mishaps import fill
from harness.settings import SHORT_DEATH


def flush(node):
    assert node.request("POST", "/admin/v1/flush?wait=true").ok


def scrub_every(interval):
    return {"storage.scrub_interval": interval}


@pytest.mark.scenario
@pytest.mark.settings(SHORT_DEATH)
def test_damage_is_repaired_without_a_reader():
    with Cluster() as cluster:
        node = cluster.nodes[0]
        fill(node, "default", 50)
        flush(node)
        reconfigure(node, scrub_every("2s"))
        until(lambda: node.status()["scrub"]["ended_ms"] != 0, "a pass has ended")
        with open(user_files(node.dir / "data")[0], "r+b") as file:
            file.seek(20)
            file.write(b"damage")
        until(lambda: node.metric("ringfort_damaged_blocks_total") == 1, "the damage is found", seconds=120)
        until(lambda: node.metric("ringfort_rebuilt_ranges_total") >= 1, "the rows are copied", seconds=120)


@pytest.mark.slow
def test_the_last_end_survives_a_restart():
    with one_node() as cluster:
        node = cluster.nodes[0]
        assert node.status()["scrub"] == {"ended_ms": 0}
        for i in range(30):
            assert node.request("PUT", f"/api/v1/tables/default/items/{i}", data=os.urandom(10_000)).ok
        flush(node)
        reconfigure(node, scrub_every("1s"))
        until(lambda: node.status()["scrub"]["ended_ms"] != 0, "a pass has ended", seconds=120)
        assert node.metric("ringfort_scrubbed_bytes_total") >= 250_000
        ended_ms = node.status()["scrub"]["ended_ms"]
        reconfigure(node, scrub_every("off"))
        until(lambda: node.status()["scrub"]["ended_ms"] >= ended_ms, "the end is still known")
        assert node.metric("ringfort_scrub_ended_timestamp_seconds") >= ended_ms // 1000
        assert node.metric("ringfort_scrubbed_bytes_total") == 0
