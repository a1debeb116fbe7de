"""Nodes with different clocks: D7, S168, S169."""
import json
import random
import subprocess
import time

import pytest
import requests
from harness.cluster import BIN, Node, each, until
from harness.engines import listed
from harness.faultlib import Load, check_history, final_reads, rank, ready, settled
from harness.mishaps import launch, set_clock
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.tables import make_table
from harness.updates import COUNT, patch

pytestmark = pytest.mark.settings(SHORT_DEATH)  # deaths are part of the faults


def shifted(configured, **ms):
    """A cluster in which the clocks of the named nodes are shifted."""
    cluster = configured(start=False)
    for node in cluster.nodes:
        node.configure({"clock.test_offset": f"{ms[node.name]}ms"} if node.name in ms else {})
    cluster.start_all()
    return cluster


DAY = 86_400_000
HOUR = 3_600_000


def answers(node):
    try:
        return node.request("GET", "/health/live").status_code == 200
    except requests.exceptions.RequestException:
        return False


def ahead_ms(version):
    """The time by which a version is ahead of this machine's clock."""
    return (int(version.split("-")[0], 16) >> 16) - time.time() * 1000


def write_all(node, keys, value):
    """Puts and deletes succeed at once for every key."""
    for key in keys:
        for answer in (node.put(key, "x"), node.delete(key), node.put(key, value)):
            assert answer.status_code in (200, 201), f"{key} through {node.name}: {answer.text}"
    for key in keys:
        assert node.value(key, consistency="strong") == value.encode()


@pytest.mark.scenario
@pytest.mark.parametrize("third_is_dead", [False, True])
def test_a_clock_that_jumps_ahead_costs_its_node_only(configured, third_is_dead):
    """n1's clock jumps a day ahead while it writes. No acknowledged write gets a version from that day, and n1 reports
    the jump (log, status, health). The others write all keys at once, even when the third node is dead and only n2 is
    left for a comparison."""
    cluster = configured()
    n1, n2, n3 = cluster.nodes
    if third_is_dead:
        n3.kill()
        until(lambda: n1.alive() == n2.alive() == {"n1", "n2"}, "n3 is known to be dead")
    keys = [f"jump/{i}" for i in range(20)]
    with Load(cluster, nodes=[0], keys=20, prefix="jump", kinds=("put", "delete")) as load:
        load.progress(50)
        set_clock(n1, DAY)
        n1.wait_log("event=clock_offset")
        until(lambda: any(op.why == "RF-CLOCK-OFFSET" for op in load.history[-10:]), "n1 refuses writes")
    far = [op for op in load.history if op.version and ahead_ms(op.version) > 5000]
    assert not far, f"{len(far)} writes from the future, as {far[0]}"
    until(lambda: n1.request("GET", "/health/ready").json().get("reason") == "clock_offset", "n1 is not ready")
    assert n1.status()["clock"]["state"] == "off"
    write_all(n2, keys, "n2")
    assert patch(n2, "counter", COUNT).text == "1", "n1 still votes in Paxos rounds"
    set_clock(n1, 0)
    until(lambda: ready(n1), "n1 is ready with a right clock")
    write_all(n1, keys, "n1")


@pytest.mark.slow
def test_all_clocks_were_ahead_and_are_set_right(configured):
    """All clocks are an hour ahead and are then corrected. All nodes write again within seconds, also after restarts,
    with versions above those of that hour. No acknowledged write is lost to an older one."""
    cluster = shifted(configured, n1=HOUR, n2=HOUR, n3=HOUR)
    keys = [f"hour/{i}" for i in range(10)]
    write_all(cluster.nodes[0], keys, "ahead")
    for node in cluster.nodes:
        set_clock(node, 0)
    for turn in range(2):
        begin = len(cluster.nodes[0].log()) if turn else 0
        for node in cluster.nodes:
            until(lambda: ready(node), f"{node.name} is ready")  # the former clocks of the others count for up to 10 s
            write_all(node, keys, f"{node.name}/{turn}")
            answer = node.put(f"new/{node.name}/{turn}", "v")
            assert answer.status_code == 201 and ahead_ms(answer.json()["version"]) < 5000, answer.text
        until(lambda: "event=version_ahead" in cluster.nodes[0].log()[begin:], "the log has it")
        assert cluster.nodes[0].status()["clock"]["versions_ahead"] > 0
        for node in cluster.nodes:
            node.kill()
            node.start()


@pytest.mark.slow
def test_paxos_writes_continue_after_all_clocks_were_ahead(configured):
    """The replicas have promised ballots an hour ahead, which after a restart binds all keys of their partitions.
    Updates still succeed, a retry is not counted twice, and an item that has expired can be created again."""
    cluster = shifted(configured, n1=HOUR, n2=HOUR, n3=HOUR)
    n1 = cluster.nodes[0]
    make_table(cluster, "locks", "max_ttl: 1s")
    for _ in range(3):
        for i in range(40):
            assert patch(n1, f"ahead{i}", COUNT).ok
    for node in cluster.nodes:
        set_clock(node, 0)

    def count(node, key, request):
        answer = patch(node, key, COUNT, headers={"Idempotency-Key": request})
        assert answer.ok, f"{key} through {node.name}: {answer.text}"
        return answer.json()

    def count_through_each_node(turn):
        until(lambda: all(ready(node) for node in cluster.nodes), "all nodes are ready")
        for i, node in enumerate(cluster.nodes):
            assert count(node, "ahead0", f"{turn}/{i}") == 4 + 3 * turn + i
            assert count(node, "new", f"{turn}/{i}") == 1 + 3 * turn + i
        assert [count(node, "new", "0/0") for node in cluster.nodes] == [1, 1, 1], "a retry gets the first response"
        answer = n1.request("PUT", f"/api/v1/tables/default/items/plain{turn}", data="v", headers={"Idempotency-Key": "1"})
        assert answer.status_code == 201 and ahead_ms(answer.json()["version"]) < 5000, answer.text

    count_through_each_node(0)
    cluster.restart()
    count_through_each_node(1)
    assert patch(n1, "lock", COUNT, table="locks").ok and patch(n1, "lock", COUNT, table="locks").ok
    until(lambda: n1.get("lock", table="locks", consistency="strong").status_code == 404, "the item has expired")
    cluster.restart()
    until(lambda: patch(n1, "lock", COUNT, table="locks").text == "1", "the expired item is created again")


def test_versions_order_writes_that_follow_each_other(configured):
    """With n1 300 ms ahead and n3 300 ms behind, a write that is acknowledged later wins, whichever node coordinates
    it, and every read returns the last one."""
    cluster = shifted(configured, n1=300, n3=-300)
    rng, last = random.Random(7), ""
    for i in range(60):
        node = cluster.nodes[(0, 2, 1, 2)[i % 4]]
        answer = node.put("key", str(i)) if i % 7 else node.delete("key")
        assert answer.status_code in (200, 201), answer.text
        version = rank(answer.json()["version"], i % 7 == 0)
        assert version > last, f"write {i} through {node.name} is older than the one before"
        last = version
        value = rng.choice(cluster.nodes).value("key", consistency="strong")
        assert value == (str(i).encode() if i % 7 else None)


@pytest.mark.slow
@pytest.mark.settings(SHORT_TIMEOUT)
def test_load_and_kill_with_wrong_clocks(configured):
    """The promises hold under load with clocks 600 ms apart, also after kill -9 of the node that is ahead and of the
    one that is behind. A node's clock never goes back."""
    cluster = shifted(configured, n1=300, n3=-300)
    with Load(cluster) as load:
        for victim in (0, 2, 0):
            load.progress(60)
            cluster.nodes[victim].kill()
            load.progress(30, nodes=[n.name for n in cluster.nodes if n is not cluster.nodes[victim]])
            cluster.nodes[victim].start()
        load.progress(60)
    settled(cluster)
    final_reads(cluster, load.history, load.keys)
    check_history(load.history)
    offset = [op for op in load.history if op.why == "RF-CLOCK-OFFSET"]
    assert not offset, f"{len(offset)} writes refused, as {offset[0]}"


@pytest.mark.slow
def test_clock_never_goes_back_over_a_restart(configured):
    """A node's wall clock is set back by 900 ms while it is down. Its versions still grow."""
    cluster = shifted(configured, n1=450)
    n1 = cluster.nodes[0]
    last = rank(n1.put("key", "0").json()["version"], False)
    for i in range(1, 4):
        n1.kill()
        config = n1.dir / "ringfort.yaml"
        config.write_text(config.read_text().replace(": 450ms", ": -450ms"))
        n1.start()
        answer = until(lambda: (lambda a: a if a.status_code == 201 else None)(n1.put("key", str(i))),
                       "n1 writes again")
        version = rank(answer.json()["version"], False)
        assert version > last
        last = version
        assert cluster.nodes[1].value("key", consistency="strong") == str(i).encode()


@pytest.mark.slow
@pytest.mark.parametrize("offset_ms", [10_000, -10_000])
def test_far_off_clock_stamps_nothing(configured, offset_ms):
    """n1's clock is ten seconds off. It refuses to stamp writes (log, metric, health), also after a start with this
    clock, but serves as a replica and coordinates reads. With the right time it writes."""
    cluster = configured()
    n1, n2, n3 = cluster.nodes
    set_clock(n1, offset_ms)
    n1.wait_log("event=clock_offset")
    until(lambda: n1.put("off", "v").json().get("code") == "RF-CLOCK-OFFSET", "n1 refuses writes")
    assert n1.put("off", "v").json()["write_outcome"] == "not_applied"
    assert n1.metric("ringfort_clock_off") == 1
    assert n2.metric("ringfort_clock_off") == n3.metric("ringfort_clock_off") == 0
    assert "event=clock_offset" not in n2.log() + n3.log()
    n1.kill()
    start = subprocess.Popen([BIN / "ringfort", "dev", "start", "n1", "--dir", cluster.dir], stderr=subprocess.PIPE, text=True)
    # It waits for the right time. A slow start prints other reasons first.
    assert any("n1 is not ready yet: this node's clock" in line for line in start.stderr)
    until(lambda: answers(n1) and n1.put("off", "v").json()["code"] == "RF-CLOCK-OFFSET", "n1 refuses again")
    n3.kill()  # n2 now needs n1 for its quorum
    until(lambda: n2.put("key", "1").status_code == 201, "n2 writes with n1")
    assert n1.value("key", consistency="strong") == b"1"
    n3.start()
    set_clock(n1, 0)
    assert start.wait(60) == 0
    until(lambda: n1.put("key", "2").status_code == 201, "n1 writes with a right clock")
    assert n2.value("key", consistency="strong") == b"2"


@pytest.mark.slow
@pytest.mark.parametrize("both_restart", [False, True])
def test_a_slow_coordinator_does_not_make_a_retry_count_twice(configured, both_restart):
    """n3 is dead, and n1 restarts with its clock a day behind. One other clock cannot outvote it, so it coordinates writes.
    By the right time, the idempotency keys of those writes would have expired already."""
    cluster = configured()
    n1, n2, n3 = cluster.nodes
    assert patch(n2, "other", COUNT).ok
    n3.kill()
    n1.kill()
    n1.configure({"clock.test_offset": f"{-DAY}ms"})
    if both_restart:  # no other clock confirms that of n2
        n2.kill()
        launch(n2)
    n1.start()
    until(lambda: n1.put("plain", "v").ok, "n1 writes with n2")
    request = {"Idempotency-Key": "once"}
    first = patch(n1, "counter", COUNT, headers=request)
    n3.start()
    until(lambda: ready(n2) and patch(n2, "other", COUNT).ok, "n2 coordinates updates")
    retry = patch(n2, "counter", COUNT, headers=request)
    assert (retry.status_code, retry.text) == (200, "1"), f"after {first.status_code} {first.text}"
    assert (first.status_code, first.json()["code"]) == (503, "RF-CLOCK-OFFSET"), first.text


def test_operator_accepts_the_clock(configured):
    """Two of three clocks are wrong and outvote the right one. After `ringfort clock accept` its node writes."""
    cluster = configured()
    n1, n2, n3 = cluster.nodes
    set_clock(n2, 5000)
    set_clock(n3, 5000)
    until(lambda: not ready(n1), "n1 is outvoted")
    cluster.cli("clock", "accept", "--url", n1.url, "--ca", str(cluster.dir / "ca.crt"), "--token", cluster.token)
    until(lambda: n1.put("key", "v").status_code == 201, "n1 writes")
    n1.wait_log("event=clock_accepted")


@pytest.mark.slow
def test_clocks_that_are_wrong_in_turn_remove_nothing(configured):
    """Each node in turn is a month ahead, and compacts. No two of them are wrong at the same time."""
    cluster = configured()
    keys = [f"k{i}" for i in range(20)]
    assert all(cluster.nodes[0].put(key, "v", ttl=3600, w=3).ok for key in keys)
    for node in cluster.nodes:
        set_clock(node, 30 * DAY)
        end = time.monotonic() + 2  # the others hear its time, and its stores get the verdict
        while time.monotonic() < end:
            cluster.ask(node, "flush")
            cluster.ask(node, "compaction", "start")
        set_clock(node, 0)
    assert [node.metric("ringfort_expired_values_total") for node in cluster.nodes] == [0, 0, 0]
    for node in cluster.nodes:
        until(lambda node=node: [node.value(key) for key in keys] == [b"v"] * len(keys), f"{node.name} returns the values")


@pytest.mark.slow
def test_repair_brings_back_values_that_expired_too_early(configured):
    """Two of three clocks are a majority, so their nodes remove the values. The third node was off, and still has them."""
    cluster = configured()
    *wrong, right = cluster.nodes
    keys = [f"k{i}" for i in range(20)]
    assert all(right.put(key, "v", ttl=3600, w=3).ok for key in keys)
    cluster.ask(right, "repair", "start")  # the items are old enough to be compared
    right.kill()
    for node in wrong:
        set_clock(node, DAY)
    for node in wrong:
        until(lambda node=node: cluster.ask(node, "flush") and cluster.ask(node, "compaction", "start") and
              node.metric("ringfort_expired_values_total") == len(keys), f"{node.name} has removed the values")
    for node in wrong:
        set_clock(node, 0)
    right.start()
    cluster.settle()
    cluster.ask(right, "repair", "start", "--full")
    right.kill()
    for node in wrong:  # the values must win in the log's replay and in a merge, too
        node.kill()
        node.start()
        cluster.ask(node, "flush")
        cluster.ask(node, "compaction", "start")
        assert [node.value(key) for key in keys] == [b"v"] * len(keys)


@pytest.mark.slow
@pytest.mark.parametrize("offset_ms", [HOUR, -HOUR], ids=["ahead", "behind"])
@pytest.mark.parametrize("restarts", [False, True], ids=["jump", "start"])
def test_a_wrong_clock_does_not_decide_what_has_expired(configured, offset_ms, restarts):
    """The node goes by the time of the others, for items, siblings, listings and tokens."""
    cluster = configured()
    n1, n2, _ = cluster.nodes
    make_table(cluster, "carts", "conflict: {plugin: conflict-siblings}")
    for table in ("default", "carts"):
        assert n2.put("live", "v", table=table, ttl=600, w=3).ok and n2.put("expired", "v", table=table, ttl=1, w=3).ok
    create = ("token", "create", "--role", "admin", "-o", "json", "--url", f"unix:{n2.dir}/data/admin.sock", "--expires")
    # The expiry is rounded down to a second, so the short one may be over when the request arrives, and is refused then.
    tokens = {name: until(lambda name=name, life=life: json.loads(cluster.cli(*create, life, name, check=False).stdout).get("token"), "the token exists")
              for name, life in (("live", "10m"), ("expired", "1s"))}

    def accepted(node):
        return [name for name, token in tokens.items() if node.request("GET", "/admin/v1/status", headers={"Authorization": f"Bearer {token}"}).ok]
    until(lambda: n2.value("expired", table="carts") is None and accepted(n2) == ["live"], "the items and the token expire")
    set_clock(n1, offset_ms)
    if restarts:
        n1.kill()
        process = launch(n1)
    until(lambda: answers(n1) and n1.put("off", "v").json().get("code") == "RF-CLOCK-OFFSET" and n1.metric("ringfort_clock_off") == 1, "n1 knows")
    for table in ("default", "carts"):
        for consistency in ("strong", "eventual"):
            assert [n1.value(key, table=table, consistency=consistency) for key in ("live", "expired")] == [b"v", None]
        assert listed(n1, table) == {"live": b"v"}
    assert accepted(n1) == ["live"]
    if restarts:
        process.terminate()
        process.wait()


@pytest.mark.slow
def test_one_other_clock_does_not_decide_what_has_expired(configured):
    """n1 is right and n2 is behind. With n3 down, n1 refuses writes because it is ahead, but nobody has outvoted it."""
    n1, n2, n3 = configured().nodes
    assert n1.put("expired", "v", ttl=1, w=3).ok
    until(lambda: n1.value("expired") is None, "the item expires")
    n3.stop()
    set_clock(n2, -HOUR)
    each(Node.kill, (n1, n2))
    processes = [launch(n1), launch(n2)]
    until(lambda: answers(n1) and n1.put("off", "v").json().get("code") == "RF-CLOCK-OFFSET" and n1.metric("ringfort_clock_off") == 1, "n1 refuses")
    assert n1.value("expired", consistency="eventual") is None
    for process in processes:
        process.terminate()
        process.wait()
