"""The routes of /admin/v1 that concern one node, their commands, and the unix socket."""
import datetime
import os
import re
import socket
import ssl
import stat
import subprocess

import pytest
from harness.cluster import BIN, has_ended, until
from harness.edge import Raw, one_node, reconfigure
from harness.settings import SHORT_DEATH
from harness.tables import apply
from harness.waiting import follow, read_until


@pytest.fixture(scope="module")
def lonely():
    """One node, for tests that leave it running with its configuration."""
    with one_node() as one:
        yield one


@pytest.fixture
def own():
    with one_node() as one:
        yield one


def get(node, path):
    answer = node.request("GET", f"/admin/v1/{path}")
    assert answer.status_code == 200, answer.text
    return answer.json()


# ---- What a node knows ----------------------------------------------------------------------

@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_a_node_dies(cluster):
    """`nodes` shows a dead member, and `hints` the writes that wait for it. An item request that fails with 5xx is in the log
    with the id of its trace, also in a batch; a flood of them leaves ten lines per second and thread."""
    n1, n2, n3 = cluster.nodes
    until(lambda: get(n1, "nodes") == {"nodes": n1.status()["nodes"]}, "no news of the members came between the two answers")
    assert get(n1, "plugins")["plugins"] == n1.status()["plugins"]
    assert n1.request("GET", "/admin/v1/nodes/n9").json()["code"] == "RF-NODE-NOT-FOUND"
    n3.kill()
    until(lambda: not get(n1, "nodes/n3")["alive"] and get(n1, "nodes/n2")["alive"], "only n3 is dead")
    before = sum(get(node, "hints")["stored"] for node in (n1, n2))
    assert n1.put("k", "v").status_code == 201
    until(lambda: sum(get(node, "hints")["stored"] for node in (n1, n2)) > before, "a hint is stored")
    assert sum(get(node, "hints")["bytes"] for node in (n1, n2)) > 0
    assert "replayed: 0" in cluster.ask(n1, "hints")

    n2.kill()
    n1.sees("n1")
    trace = "4bf92f3577b34da6a3ce929d0e0e4736"
    assert n1.request("GET", "/api/v1/item?key=k&consistency=strong", headers={"traceparent": f"00-{trace}-00f067aa0ba902b7-01"}).status_code == 503
    n1.wait_log(f"level=warn node=n1 event=request_failed request={trace} status=503 code=RF-QUORUM-UNAVAILABLE")
    batch = {"consistency": "strong", "operations": [{"op": "get", "key": f"k{i}"} for i in range(1000)]}
    results = n1.request("POST", "/api/v1/batch", json=batch).json()["results"]
    assert {result["status"] for result in results} == {503}
    assert 0 < n1.log().count(f"request={results[0]['body']['request_id']} status=503") < 200
    until(lambda: n1.get("k", consistency="strong").status_code == 503 and re.search(r"left_out=\d\d", n1.log()), "the rest is counted")


def test_settings_in_force(own):
    """`config` has the settings that hold, not those of the file. A log level that was set holds until the next reload."""
    node = own.nodes[0]
    node.configure({"limits.max_value": "1536KiB", "limits.max_requests": 7, "limits.idle_timeout": "120s"})
    assert get(node, "config")["settings"]["limits.max_value"] == "8MiB"
    own.ask(node, "config", "reload")
    settings = get(node, "config")["settings"]
    expected = {"limits.max_value": "1536KiB", "limits.idle_timeout": "2m", "limits.max_requests": 4096, "node.name": "n1",
                "storage.disk_reserve": "5%", "storage.compaction_bandwidth": "none", "repair.bandwidth": "50MiB/s", "http.http2": True,
                "cluster.seeds": [f"127.0.0.1:{node.peer_port}"], "log.level": "info", "limits.drain_delay": "0"}
    assert {key: settings[key] for key in expected} == expected and "tls.crl" not in settings

    assert "before: info" in own.ask(node, "log", "level", "debug")
    node.wait_log(f"event=request_failed request={node.get('absent').json()['request_id']} status=404")
    assert "log.level: debug" in own.ask(node, "config", "show")
    assert "RF-INVALID-VALUE" in own.ask(node, "log", "level", "loud", code=1)
    own.ask(node, "config", "reload")
    assert get(node, "config")["settings"]["log.level"] == "info"


def test_drain(own):
    """S15: a node that is drained is not ready and still serves during limits.drain_delay; a second drain does not shorten that.
    Then it ends."""
    node = own.nodes[0]
    reconfigure(node, {"limits.drain_delay": "10m"})
    for _ in range(2):
        assert "draining" in own.ask(node, "drain")
    assert node.request("GET", "/health/ready").json()["reason"] == "draining"
    assert node.put("k", "v").status_code == 201
    reconfigure(node, {"limits.drain_delay": 0})
    assert node.request("POST", "/admin/v1/drain").status_code == 202
    until(lambda: has_ended(node), "the node has ended")
    assert node.log().count("event=stopped") == 3


# ---- Compactions ----------------------------------------------------------------------------

def prepare_slow_merges(own):
    """Each of 100 keys is in two files. Their merges take hours, unless speed_merges_up is called."""
    node = own.nodes[0]
    reconfigure(node, {"storage.compaction": "off", "storage.compaction_bandwidth": "1KiB/s"})
    for _ in range(2):
        for i in range(100):
            assert node.put(f"k{i}", os.urandom(100_000)).status_code == 201
        assert get(node, "tables/default/stats")["memtable_rows"] > 0
        own.ask(node, "flush")
    return node


def speed_merges_up(own):
    config = own.nodes[0].dir / "ringfort.yaml"
    config.write_text(config.read_text().replace("1KiB/s", "none"))
    own.ask(own.nodes[0], "config", "reload")


def send_ahead(own, method, path, body=""):
    """Sends an admin request to the first node, and returns its connection without reading the answer."""
    return Raw(own.nodes[0].port, own.dir / "ca.crt").send(
        f"{method} /admin/v1/{path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {own.token}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}")


def is_refused(one):
    one.socket.setblocking(False)
    try:
        return one.socket.recv(100).startswith(b"HTTP/1.1 503")
    except ssl.SSLWantReadError:
        return False


@pytest.mark.scenario
def test_compactions_are_jobs(own):
    """A compaction answers 202 at once, shows its progress, and can be cancelled. `tables/…/stats` shows
    what flushes and merges do. Clients that wait for it, also when they are gone, keep no other work from being done."""
    node = prepare_slow_merges(own)
    before = get(node, "tables/default/stats")
    assert (before["file_rows"], before["memtable_rows"]) == (200, 0) and before["file_bytes"] > 20_000_000

    started = node.request("POST", "/admin/v1/compactions")
    assert (started.status_code, started.headers["Location"], started.json()["state"]) == (202, "/admin/v1/compactions/1", "running")
    assert node.request("POST", "/admin/v1/compactions").status_code == 409
    waiting = [send_ahead(own, "GET", "compactions/1?wait=true") for _ in range(65)]
    until(lambda: any(is_refused(one) for one in waiting), "one client too many waits")
    for one in waiting:
        one.close()
    others = [send_ahead(own, "POST", "flush"), send_ahead(own, "POST", "snapshots?wait=true", '{"table": "default"}')]
    until(lambda: get(node, "snapshots")["snapshots"], "the snapshot waits for the partitions that are merged")
    assert get(node, "compactions/1")["progress"]["done"] < 16
    assert "compaction 1: cancelled" in own.ask(node, "compaction", "cancel", "1")
    speed_merges_up(own)  # acts at once on the merges that pause (S131)
    assert [one.response()[0] for one in others] == [200, 200]

    assert "compaction 2: done, 16 of 16 partitions" in own.ask(node, "compaction", "start")
    assert "file_rows: 100\n" in own.ask(node, "table", "stats", "default")
    done = node.request("POST", "/admin/v1/compactions?wait=true")
    assert done.status_code == 200 and done.json() == get(node, "compactions/3?wait=true")
    assert re.findall(r"compaction (\d): (\w+)", own.ask(node, "compaction", "ls")) == [("3", "done"), ("2", "done"), ("1", "cancelled")]
    for wrong in ("0", "4", "17", "x"):
        assert node.request("DELETE", f"/admin/v1/compactions/{wrong}").json()["code"] == "RF-COMPACTION-NOT-FOUND"


@pytest.mark.slow
def test_a_failed_snapshot_does_not_end_a_compaction(own):
    node = prepare_slow_merges(own)
    (node.dir / "data/snapshots").write_text("no directory")
    assert node.request("POST", "/admin/v1/compactions").status_code == 202
    assert not node.request("POST", "/admin/v1/snapshots?wait=true", json={"table": "default"}).ok
    speed_merges_up(own)
    assert get(node, "compactions/1?wait=true")["state"] == "done"
    assert get(node, "tables/default/stats")["file_rows"] == 100


@pytest.mark.slow
def test_a_failed_compaction_stops(own):
    """The first partition of each store cannot create a file, which ends the compaction. The stores then begin no further merges."""
    node = prepare_slow_merges(own)
    for i in range(100):  # their flush fails too, so the loop below outlasts the pause after a failure
        assert node.put(f"k{i}", "v").ok
    first = sorted(node.dir.glob("data/p[0-9]*"))[:2]
    moved = [directory.rename(node.dir / directory.name) for directory in first]
    assert node.request("POST", "/admin/v1/compactions").status_code == 202
    assert get(node, "compactions/1?wait=true")["state"] == "failed"
    for directory, path in zip(moved, first):
        directory.rename(path)
    speed_merges_up(own)
    # The store begins merges and flushes in the same pass, so each flush is a turn in which a further merge would begin.
    assert apply(node, "version: 1\ntable: other\nreplication: {n: 1}\n", "other").ok
    for i in range(40):
        assert node.put(f"k{i}", "v", table="other").status_code == 201
        until(lambda: node.request("POST", "/admin/v1/flush").ok, "the pause after the failure is over")
    assert get(node, "tables/default/stats")["file_rows"] > 250  # of the three versions of each key


# ---- Events ---------------------------------------------------------------------------------


def test_events(lonely):
    """Events come as they happen, whatever the log level is, also behind a pipelined request. Last-Event-ID resumes without a gap."""
    node = lonely.nodes[0]
    lonely.ask(node, "log", "level", "error")
    one = follow(lonely, before=f"POST /admin/v1/flush HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {lonely.token}\r\n\r\n")
    assert one.response()[0] == 200
    head = read_until(one, "retry: ")
    assert "Content-Type: text/event-stream" in head and "Content-Length" not in head
    assert node.request("POST", "/admin/v1/compactions?wait=true").ok
    last = re.search(r"\nid: (\d+)\ndata: time=\S+ level=info node=n1 event=compaction_ended", read_until(one, "state=done\n\n"))[1]
    assert "compaction_ended" not in node.log()
    one.close()
    lonely.ask(node, "log", "level", "info")
    again = follow(lonely, headers=f"Last-Event-ID: {last}\r\n")
    ids = [int(id) for id in re.findall(r"\nid: (\d+)\n", read_until(again, "event=log_level now=info"))]
    assert ids == list(range(int(last) + 1, int(last) + 1 + len(ids)))
    again.close()
    assert follow(lonely, headers="Last-Event-ID: x\r\n").response()[0] == 400
    assert node.request("HEAD", "/admin/v1/events").status_code == 200


@pytest.mark.slow
def test_events_end_with_the_token(lonely):
    """A token that is revoked, or expires, gets no further events."""
    node = lonely.nodes[0]
    one = follow(lonely, lonely.ask(node, "token", "create", "gone", "--role", "admin").strip())
    read_until(one, "retry: ")
    lonely.ask(node, "token", "revoke", "gone")
    until(lambda: not one.more(), "the answer ends")
    assert one.kept.endswith(b": end\n\n")
    soon = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=4)
    made = node.request("POST", "/admin/v1/tokens", json={"id": "brief", "role": "admin", "expires": soon.strftime("%Y-%m-%dT%H:%M:%SZ")})
    if made.ok:  # a very slow machine is too late for this, or for the next request
        one = follow(lonely, made.json()["token"], "Connection: close\r\n")
        until(lambda: not one.more(), "the answer ends")


# ---- The unix socket ------------------------------------------------------------------------

def local(path, *words):
    """A command without a certificate, and with a wrong token."""
    done = subprocess.run([BIN / "ringfort", *words, "--url", f"unix:{path}"], env={**os.environ, "RINGFORT_TOKEN": "rft_lost"},
                          text=True, capture_output=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_socket_is_the_way_back_in(own):
    """The server's user makes a new token without having one, also when clients have all connections, in a directory with a long
    path, and after a crash that left the socket. The trail names the user. Events end when the node stops, and the socket goes."""
    node = own.nodes[0]
    node.stop()
    data = node.dir / ("long" * 40)
    (node.dir / "data").rename(data)
    node.configure({"node.data_dir": data, "limits.max_connections": 2, "limits.header_timeout": "10m"})  # silent clients keep their connections
    node.start()
    path = data / "admin.sock"
    node.kill()
    assert stat.S_ISSOCK(path.stat().st_mode)
    node.start()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    others = [socket.create_connection(("127.0.0.1", node.port)) for _ in range(2)]
    until(lambda: node.request("GET", "/health/live", headers={"Connection": "close"}).status_code == 503, "no connection is left")
    token = local(path, "token", "create", "new", "--role", "admin").strip()
    node.wait_log(f'principal="uid:{os.getuid()}" method=POST path="/admin/v1/tokens"')
    for other in others:
        other.close()
    until(lambda: node.request("GET", "/admin/v1/status", headers={"Authorization": f"Bearer {token}"}).ok, "the token works")
    with subprocess.Popen([BIN / "ringfort", "events", "--url", f"unix:{path}"], text=True, stdout=subprocess.PIPE) as events:
        try:
            node.wait_log('path="/admin/v1/events"')
            local(path, "drain")
            assert "event=stopping" in events.communicate(timeout=60)[0]
        finally:
            events.kill()
    until(lambda: has_ended(node), "the node has ended")
    assert not path.exists()


@pytest.mark.skipif(os.getuid() != 0, reason="only root can act as another user")
def test_the_socket_refuses_other_users(lonely):
    """The node checks the user itself, also when the socket's mode lets everybody in."""
    node = lonely.nodes[0]
    (node.dir / "data").chmod(0o711)
    (node.dir / "data/admin.sock").chmod(0o666)
    ask = ("import os, socket; os.setuid(65534); s = socket.socket(socket.AF_UNIX); s.connect('admin.sock'); "
           "s.send(b'GET /admin/v1/status HTTP/1.0\\r\\n\\r\\n'); print(s.recv(100))")
    done = subprocess.run(["python3", "-c", ask], cwd=node.dir / "data", text=True, capture_output=True, timeout=60)
    assert "HTTP" not in done.stdout
    node.wait_log("event=admin_socket_refused uid=65534")
