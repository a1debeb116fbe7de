"""Hinted handoff with real processes: S37, S40, S41, S42, S43, S44, S45, S46, S48, S49, S79, S130, S135."""
import time

import pytest
from harness.cluster import until
from harness.settings import SHORT_DEATH


def compare_nothing(cluster):
    """Switches the comparisons of replicas off: what follows is the work of hints alone (S175)."""
    for node in cluster.nodes:
        config = node.dir / "ringfort.yaml"
        config.write_text(config.read_text() + "repair: {interval: off}\n")
        assert node.request("POST", "/admin/v1/config/reload").status_code == 200


def write_while_down(cluster, victim, count):
    """Kills the victim, then changes and deletes its items through the other nodes."""
    others = [n for n in cluster.nodes if n is not victim]
    for i in range(count):
        until(lambda: others[0].put(f"h/{i}", "old", w=3).status_code == 201, "the victim has the old value")
    victim.kill()
    for i in range(count):
        node = others[i % 2]
        if i % 4 == 3:
            assert node.delete(f"h/{i}").status_code == 200
        else:
            assert node.put(f"h/{i}", f"new {i}").status_code == 201
    return others


def caught_up(victim, count):
    """Reads eventually on the victim itself. It answers from its own store (S79), so these reads repair nothing."""
    for i in range(count):
        wanted = None if i % 4 == 3 else f"new {i}".encode()
        answer = victim.get(f"h/{i}", consistency="eventual")
        if answer.status_code != (404 if wanted is None else 200):
            return False
        if wanted is not None and victim.value(f"h/{i}", consistency="eventual") != wanted:
            return False
    return True


@pytest.mark.scenario
@pytest.mark.smoke
def test_a_returned_node_catches_up_from_hints(cluster):
    """S40, S42, S43, S45, S48, S130, S135: other nodes keep the writes that a dead node misses, and deliver them when
    it returns. No strong read takes part."""
    compare_nothing(cluster)
    victim, count = cluster.nodes[2], 60
    others = write_while_down(cluster, victim, count)
    until(lambda: sum(n.metric("ringfort_hints_stored_total") for n in others) >= count, "hints are kept")
    victim.start()
    until(lambda: caught_up(victim, count), "the victim has caught up")
    until(lambda: sum(n.metric("ringfort_hints_replayed_total") for n in others) >= count, "hints are removed")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_hints_expire(cluster):
    """S44, S49: hints older than `repair.hint_window` are counted and removed, not delivered. A strong read then
    repairs the target."""
    victim, count = cluster.nodes[2], 40
    for node in cluster.nodes:
        node.stop()
        config = node.dir / "ringfort.yaml"
        config.write_text(config.read_text() + "repair: {hint_window: 100ms, interval: off}\n")
    for node in cluster.nodes:
        node.cluster.cli("dev", "start", node.name, check=False)
    until(lambda: all(n.alive() == {"n1", "n2", "n3"} for n in cluster.nodes), "all are back")
    others = write_while_down(cluster, victim, count)
    total = lambda name: sum(n.metric(f"ringfort_hints_{name}_total") for n in others)
    until(lambda: total("stored") >= count, "hints are kept")
    stored_at = time.monotonic()
    until(lambda: time.monotonic() > stored_at + 0.2, "the hints are older than their window")
    victim.start()
    until(lambda: total("expired") + total("replayed") >= count, "all hints are gone")
    assert total("expired") >= count and total("replayed") == 0
    missed = [i for i in range(count) if i % 4 != 3]
    for i in missed:
        assert victim.value(f"h/{i}", consistency="eventual") == b"old"
        assert victim.value(f"h/{i}", consistency="strong") == f"new {i}".encode()
    for i in missed:
        until(lambda: victim.value(f"h/{i}", consistency="eventual") == f"new {i}".encode(), "read repair")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_hints_survive_the_holders_restart(cluster):
    """S41, S46: hints survive when their holders are killed and started again before the target returns."""
    compare_nothing(cluster)
    victim, count = cluster.nodes[1], 40
    others = write_while_down(cluster, victim, count)
    until(lambda: sum(n.metric("ringfort_hints_stored_total") for n in others) >= count, "hints are kept")
    for node in others:
        node.kill()
    for node in others:
        node.cluster.cli("dev", "start", node.name, check=False)
    victim.start()
    until(lambda: caught_up(victim, count), "the victim has caught up")
