"""explain=true with real processes (D20), in answers and in refusals: replicas, their answers and times, storage,
repairs and hints."""
import subprocess
import time

import pytest
from harness.cluster import BIN, until
from harness.edge import one_node, reconfigure
from harness.settings import NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT


def explained(node, method, key, **params):
    """Returns (status, whole answer, its explain object)."""
    if method == "POST":
        answer = node.request("POST", "/api/v1/item?explain=true", json={"key": key, "value": "dg==", **params})
    else:
        answer = node.request(method, "/api/v1/item", params={"key": key, "explain": "true", **params})
    return answer.status_code, answer.json(), answer.json()["explain"]


def of(explain, name):
    return next(r for r in explain["replicas"] if r["node"] == name)


def test_absent_deleted_and_expired_items(shared):
    """D20: every missing item is a plain 404, and `explain` distinguishes absent, deleted and expired, with the
    version."""
    node = shared.nodes[0]
    _, stored, _ = explained(node, "POST", "short", ttl=1)
    _, live, explain = explained(node, "GET", "short", consistency="strong")
    if "value" in live:  # holds unless this took longer than a second
        assert explain["state"] == "live" and explain["version"] == live["version"] == stored["version"]
    until(lambda: node.get("short").status_code == 404, "it expires")
    node.put("gone", "v")
    _, deleted, _ = explained(node, "DELETE", "gone")
    bodies = []
    for key, state in (("short", "expired"), ("gone", "deleted"), ("never", "absent")):
        for consistency in ("eventual", "strong"):
            status, body, explain = explained(node, "GET", key, consistency=consistency)
            assert status == 404 and explain["state"] == state and explain["consistency"] == consistency
            if state != "absent":
                assert explain["version"] == (stored if state == "expired" else deleted)["version"]
            assert ("expires_at" in explain) == (state == "expired")
            bodies.append({k: v for k, v in body.items() if k not in ("explain", "request_id")})
    assert all(body == bodies[0] for body in bodies), "without explain they look the same"


def test_why_these_replicas(shared):
    """`explain` lists the replicas in the order of placement, each with its first vnode on the walk from the token."""
    node = shared.nodes[1]
    located = node.request("GET", "/admin/v1/ring/locate", params={"key": "why"}).json()
    for method in ("POST", "GET", "DELETE"):
        status, _, explain = explained(node, method, "why")
        assert status in (200, 201) and explain["token"] == located["token"] and explain["coordinator"] == "n2"
        assert [r["node"] for r in explain["replicas"]] == [r["node"] for r in located["replicas"]]
        assert [r["rank"] for r in explain["replicas"]] == [r["walk"] for r in explain["replicas"]] == [0, 1, 2]
        assert explain["placement"]["plugin"] == "placement-rack" and explain["placement"]["n"] == 3
        assert explain["replicas"][0]["vnode"] == explain["placement"]["vnode"]
        assert [r["node"] for r in explain["replicas"] if r["local"]] == ["n2"]
        assert all(r["alive"] and r["storage"] == "ok" for r in explain["replicas"])
        assert "explain" not in node.get("why").json()
    head = node.request("HEAD", "/api/v1/item", params={"key": "why", "explain": "true"})
    assert head.status_code == 404 and head.content == b""


def test_answers_of_replicas(shared):
    """A strong read asks one replica for the row and the others for digests. A write asks all, and an eventual read
    one."""
    node = shared.nodes[0]
    _, stored, explain = explained(node, "POST", "who", w=3)
    assert explain["required"] == explain["answered"] == 3 and explain["attempts"] == 1 and explain["hints"] == []
    for replica in explain["replicas"]:
        assert replica["asked"] == "write" and replica["outcome"] == "stored"
        assert replica["version"] == stored["version"] and replica["latency_us"] <= explain["latency_us"]
        assert replica["touched"]["waited_for"] == "log_sync" and replica["touched"]["log_sequence"] > 0
    _, read, explain = explained(node, "GET", "who", r=3)
    assert explain["consistency"] == "strong"
    assert sorted(r["asked"] for r in explain["replicas"]) == ["digest", "digest", "full"]
    assert all(r["version"] == stored["version"] and r["outcome"] == "found" for r in explain["replicas"])
    assert all(r["touched"]["found_in"] == "memtable" for r in explain["replicas"]) and explain["repairs"] == []
    def asks_one():  # a second replica is asked when the first one is slow
        explain = explained(node, "GET", "who", consistency="eventual")[2]
        assert of(explain, "n1")["asked"] == "full" and explain["answered"] == 1
        return {of(explain, n)["outcome"] for n in ("n2", "n3")} == {"not_needed"}
    until(asks_one, "one replica is asked")


@pytest.mark.slow
def test_storage_that_was_read():
    """`explain` shows where the row was found: first in the memtable, then in a file, then in the row cache. It counts
    files that were skipped by Bloom filter or version."""
    one = one_node()
    try:
        node = one.nodes[0]
        touched = lambda key: explained(node, "GET", key, consistency="eventual")[2]["replicas"][0]["touched"]
        node.put("a", "v")
        assert touched("a")["found_in"] == "memtable" and touched("a")["row_cache"] == "not_asked"
        assert node.request("POST", "/admin/v1/flush", json={}).status_code == 200
        first = touched("a")
        assert first["found_in"] == "file" and first["files"] == first["files_read"] == 1
        assert first["blocks_from_memory"] + first["blocks_from_disk"] >= 1
        path = list((node.dir / "data").rglob(f"{first['file']}.sst"))
        assert path, "the file that is named is there"
        for i in range(200):
            node.put(f"other/{i}", "v")
        assert node.request("POST", "/admin/v1/flush", json={}).status_code == 200
        skipped = [touched(f"none/{i}") for i in range(50)]
        assert any(t["skipped_by_bloom"] > 0 for t in skipped)
        for t in skipped:
            assert t["files"] == sum(t[k] for k in ("skipped_by_version", "skipped_by_range", "skipped_by_bloom", "files_read"))
            assert t["found_in"] == "nothing"
        node.stop()
        for table in (one.dir / "tables.d").glob("*.yaml"):
            table.write_text(table.read_text() + "row_cache: 1MiB\n")
        node.start()
        until(lambda: touched("a")["row_cache"] == "hit", "it is cached")
        assert touched("a")["found_in"] == "row_cache" and touched("a")["files"] == 0
    finally:
        one.close()


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_a_killed_node_is_named_with_its_hint(cluster):
    """S23, S40, S106: with one replica dead, `explain` shows it, its hint and the hint's holder. With two dead, the 503
    lists all replicas."""
    n1, n2, n3 = cluster.nodes
    n3.kill()
    until(lambda: n1.alive() == {"n1", "n2"}, "n1 believes that n3 is dead")
    status, _, explain = explained(n1, "POST", "k")
    dead = of(explain, "n3")
    assert status == 201 and not dead["alive"] and dead["asked"] == "no" and dead["outcome"] == "dead"
    assert explain["hints"] == [{"target": "n3", "holder": "n1", "state": "sent"}]
    status, _, explain = explained(n1, "DELETE", "k")
    assert status == 200 and [h["target"] for h in explain["hints"]] == ["n3"]
    status, _, explain = explained(n1, "GET", "k", consistency="strong")
    assert status == 404 and explain["state"] == "deleted" and of(explain, "n3")["outcome"] == "dead"
    n2.kill()
    until(lambda: n1.alive() == {"n1"}, "n1 believes that n2 is dead")
    for method in ("POST", "DELETE", "GET"):
        params = {"consistency": "strong"} if method == "GET" else {}
        status, problem, explain = explained(n1, method, "k", **params)
        assert status == 503 and problem["code"] == "RF-QUORUM-UNAVAILABLE"
        assert of(explain, "n1")["outcome"] == "refused" and {of(explain, n)["outcome"] for n in ("n2", "n3")} == {"dead"}
        assert explain["required"] == 2 and "state" not in explain
        done = cluster.cli("get", "k", "--strong", "--explain", "--url", n1.url, "--ca", str(cluster.dir / "ca.crt"),
                           "--token-file", cluster.dir / "token", check=False)
        assert done.returncode == 1 and "n2: not asked, dead, believed dead" in done.stderr


@pytest.mark.slow
def test_silent_replicas_are_named(cluster):
    """S36: the 504 of a write that times out names the replicas that stored it and those that did not answer."""
    for node in cluster.nodes:  # a slow machine must not turn a silent node into a dead one
        reconfigure(node, {**NO_DEATH, **SHORT_TIMEOUT})
    n1, n2, n3 = cluster.nodes
    until(lambda: n1.put("warm", "v", w=3).status_code == 201, "all replicas answer")  # with an answer open, a replica counts as silent, and is asked first
    for node in (n2, n3):
        node.freeze()
    try:
        status, problem, explain = explained(n1, "POST", "k")
        assert status == 504 and problem["write_outcome"] == "unknown"
        assert of(explain, "n1")["outcome"] == "stored" and explain["answered"] == 1
        for name in ("n2", "n3"):
            silent = of(explain, name)
            assert silent["asked"] == "write" and silent["outcome"] == "timed_out" and "latency_us" not in silent
        assert {h["target"] for h in explain["hints"]} == {"n2", "n3"}
    finally:
        for node in (n2, n3):
            node.thaw()


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_repairs_are_reported(cluster):
    """S98, D9: a strong read that finds stale replicas reports their repair and the version. It answers when enough replicas
    have the newest row, and with `read_repair: background` in the table's file at once."""
    n1, n2, n3 = cluster.nodes
    (cluster.dir / "tables.d/quick.yaml").write_text("version: 1\ntable: quick\nread_repair: background\n")
    for node in cluster.nodes:  # hints and comparisons would repair the replicas too
        node.stop()
        config = node.dir / "ringfort.yaml"
        config.write_text(config.read_text() + "repair: {hint_window: 100ms, interval: off}\n")
    for node in cluster.nodes:
        cluster.cli("dev", "start", node.name, check=False)
    for node in cluster.nodes:
        node.sees("n1", "n2", "n3")
    n2.kill()
    n3.kill()
    tables, versions = ("default", "quick"), {}
    for table in tables:
        for i in range(5):
            # With a timestamp, n1 need not compare the write's version with another replica's.
            answer = n1.put(f"r/{i}", "v", w=1, table=table, timestamp=int(time.time() * 1000))
            assert answer.status_code == 201, answer.text
            versions[table, f"r/{i}"] = answer.json()["version"]
    written_at = time.monotonic()
    until(lambda: time.monotonic() > written_at + 0.2, "the hints are older than their window")
    for node in (n2, n3):
        cluster.cli("dev", "start", node.name, check=False)
    for node in cluster.nodes:
        node.sees("n1", "n2", "n3")
    for (table, key), version in versions.items():
        status, answer, explain = explained(n3, "GET", key, table=table, r=3)
        assert status == 200 and answer["version"] == version
        assert {repair["node"] for repair in explain["repairs"]} == {"n2", "n3"}
        assert all(repair["version"] == version for repair in explain["repairs"])
        states = {repair["state"] for repair in explain["repairs"]}
        assert states == {"pending"} if table == "quick" else "done" in states, (table, explain["repairs"])


def test_the_command_line_explains(shared):
    """`ringfort put|get|del --explain` prints the explanation on standard error, and the result on standard output."""
    node = shared.nodes[0]
    env = {"RINGFORT_URL": node.url, "RINGFORT_CA": str(shared.dir / "ca.crt"), "RINGFORT_TOKEN": shared.token}
    run = lambda *words: subprocess.run([BIN / "ringfort", *words], env=env, text=True, capture_output=True, timeout=60)
    stored = run("put", "cli", "value", "--explain")
    assert stored.returncode == 0 and stored.stdout == "stored\n" and "write by n1: " in stored.stderr
    got = run("get", "cli", "--explain", "--strong")
    assert got.stdout == "value\n" and "strong read by n1: " in got.stderr and "found in memtable" in got.stderr
    for name in ("n1 (this node)", "n2", "n3"):
        assert f"{name}: asked " in got.stderr
    assert run("get", "cli").stderr == ""
    as_json = run("get", "cli", "--explain", "-o", "json")
    assert '"explain":{' in as_json.stdout and as_json.stderr == ""
    conditional = run("put", "cli", "value", "--if-match", "*", "--explain")  # nodes refuse an idempotency key for this
    assert conditional.returncode == 0 and "n1" in conditional.stderr, conditional.stderr
    gone = run("del", "cli", "--explain")
    assert gone.stdout == "deleted\n" and "delete by n1: " in gone.stderr
    missing = run("get", "cli", "--explain")
    assert missing.returncode == 2 and "; deleted, version " in missing.stderr
    refused = run("get", "cli", "--explain", "--table", "none")
    assert refused.returncode == 2 and "not explained" in refused.stderr


def test_a_keyed_write_is_explained_as_the_write_that_it_is(shared):
    """D17: with an idempotency key, `explain` shows the write as any other once its version is decided. A retry returns
    the same version."""
    node, versions = shared.nodes[0], set()
    for i in range(2):
        answer = node.request("POST", "/api/v1/item?explain=true", json={"key": "keyed", "value": "dg=="},
                              headers={"Idempotency-Key": '"only-once"'})
        explain = answer.json()["explain"]
        assert answer.status_code == 201 and explain["attempts"] == 1
        stored = [r for r in explain["replicas"] if r["outcome"] == "stored"]
        assert len(stored) >= 2 and all(r["asked"] == "write" and "touched" in r for r in stored)
        versions |= {r["version"] for r in stored} | {answer.json()["version"]}
    assert len(versions) == 1
