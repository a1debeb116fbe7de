"""Start, reload and stop of a node, and its limits of time and number (S15)."""
import hashlib
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import time

import pytest
import requests
from harness.cluster import BIN, has_ended, until, user_files
from harness.edge import Process, Raw, make_cert, one_node, reconfigure, start_fails
from harness.preload import preloaded
from harness.rights import Client
from harness.settings import NO_DEATH, SHORT_DEATH, with_settings

LIMITS = {"limits.header_timeout": "1s", "limits.body_timeout": "1s", "limits.idle_timeout": "2s"}


@pytest.fixture(scope="module")
def lonely():
    """One node with short timeouts, for all tests of this module that leave it unchanged."""
    one = one_node(LIMITS)
    yield one
    one.close()


@pytest.fixture
def own():
    one = one_node()
    yield one
    one.close()


def raw(cluster):
    return Raw(cluster.nodes[0].port, cluster.dir / "ca.crt")


# ---- Limits ---------------------------------------------------------------------------------

def test_slow_head(lonely):
    """A request whose bytes arrive very slowly ends with 408 (Slowloris)."""
    one = raw(lonely)
    one.socket.settimeout(0.05)
    one.send("GET /health/live HTTP/1.1\r\nHost: a\r\nX: ")
    status = None
    end = time.monotonic() + 60
    while status is None and time.monotonic() < end:
        try:
            one.send("y")  # whole lines would add up to too many headers (431) while the node stalls
            one.kept += one.socket.recv(65536)
        except (TimeoutError, ssl.SSLError, ConnectionError):
            pass
        if b"\r\n\r\n" in one.kept:
            status = one.response()[0]
    assert status == 408


def test_slow_body(lonely):
    """A body that does not arrive in time ends with 408, and nothing is stored."""
    one = raw(lonely)
    one.send(f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {lonely.token}\r\nContent-Length: 100\r\n\r\n{{")
    status, _, body = one.response()
    assert status == 408 and body["write_outcome"] == "not_applied"
    assert one.closed()


def test_slow_handshake(lonely):
    """A connection without a TLS handshake is closed."""
    with socket.create_connection(("127.0.0.1", lonely.nodes[0].port), timeout=30) as plain:
        assert plain.recv(1) == b""


def test_idle_connection(lonely):
    """The server closes an idle connection."""
    one = raw(lonely)
    one.send("GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
    assert one.response()[0] == 200
    assert one.closed()


def test_too_many_connections(own):
    """Connections above limits.max_connections get 503. When others close, new ones are served."""
    reconfigure(own.nodes[0], {"limits.max_connections": 8})
    many = []

    def full():
        many.append(raw(own))
        many[-1].send("GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
        answer = many[-1].response()
        return answer if answer and answer[0] == 503 else None

    status, headers, body = until(full, "a 503")
    assert body["code"] == "RF-OVERLOADED" and "limits.max_connections" in body["detail"]
    assert headers["retry-after"] and headers["connection"] == "close"
    for one in many:
        one.close()
    until(lambda: own.nodes[0].request("GET", "/health/live").status_code == 200, "room again")


def test_too_many_connections_from_one_address(own):
    """An address gets limits.max_connections_per_address connections on all threads together, and other addresses are served
    meanwhile. A connection that ends makes room."""
    node = own.nodes[0]
    reconfigure(node, {"limits.max_connections_per_address": 6})

    def ask(source):
        one = Raw(node.port, own.dir / "ca.crt", source=source)
        return one, one.send("GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n").response()

    def is_served(source):
        one, answer = ask(source)
        one.close()
        return answer[0] == 200

    many = [ask("127.0.0.2") for _ in range(6)]
    assert [answer[0] for _, answer in many] == [200] * 6
    one, (status, headers, body) = ask("127.0.0.2")
    assert status == 503 and "limits.max_connections_per_address" in body["detail"] and one.closed()
    one.close()
    assert is_served("127.0.0.3")
    many[0][0].close()
    until(lambda: node.metric("ringfort_client_connections") == 6, "only five, and this one, are left")
    assert is_served("127.0.0.2")


# ---- Stop -----------------------------------------------------------------------------------

@pytest.mark.slow
def test_end_beside_a_client_that_does_not_read(own):
    """A client that reads no answer, or does not send its body, does not delay the end of the node."""
    node = own.nodes[0]
    assert node.put("large", b"x" * 5_000_000).status_code == 201
    deaf, silent = raw(own), raw(own)
    auth = f"Host: a\r\nAuthorization: Bearer {own.token}\r\n"
    deaf.send(f"GET /api/v1/item?key=large HTTP/1.1\r\n{auth}\r\n" * 3)
    silent.send(f"POST /api/v1/item HTTP/1.1\r\n{auth}Content-Length: 100000\r\n\r\n{{")
    until(lambda: node.metric("ringfort_client_memory_bytes") > 1_000_000, "an answer waits")
    os.kill(node.pid, signal.SIGTERM)
    until(lambda: has_ended(node), "it has ended")
    assert silent.response()[0] == 503
    node.start()


def test_drain(own):
    """After SIGTERM, /health/ready returns 503 while the node still serves requests. A second SIGTERM ends the wait of
    limits.drain_delay."""
    node = own.nodes[0]
    reconfigure(node, {"limits.drain_delay": "10m"})
    os.kill(node.pid, signal.SIGTERM)
    until(lambda: requests.get(node.url + "/health/ready", verify=node.session.verify, timeout=30).status_code == 503,
          "not ready")
    answer = requests.get(node.url + "/health/ready", verify=node.session.verify, timeout=30)
    assert answer.json()["reason"] == "draining" and answer.headers["Connection"] == "close"
    assert node.put("late", "v").status_code == 201
    node.session.close()
    os.kill(node.pid, signal.SIGTERM)
    until(lambda: has_ended(node), "gone")
    assert "event=stopped" in node.log()
    node.start()
    assert node.value("late") == b"v"
    node.kill()  # without the drain_delay


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_drain_without_a_quorum(cluster):
    """A node that stops and cannot reach the other replicas answers RF-DRAINING, because other nodes may serve the
    request."""
    n1, n2, n3 = cluster.nodes
    reconfigure(n1, {"limits.drain_delay": "10m"})
    assert n1.put("k", "v").status_code == 201
    for node in (n2, n3):
        node.kill()
    n1.sees("n1")
    assert n1.get("k", consistency="strong").json()["code"] == "RF-QUORUM-UNAVAILABLE"
    os.kill(n1.pid, signal.SIGTERM)
    until(lambda: n1.request("GET", "/health/ready").status_code == 503, "n1 stops")
    for answer in (n1.get("k", consistency="strong"), n1.put("k", "w"), n1.delete("k")):
        assert (answer.status_code, answer.json()["code"]) == (503, "RF-DRAINING"), answer.text
        assert answer.json()["required"] == 2 and answer.json()["alive"] == 1
    assert n1.value("k", consistency="eventual") == b"v"
    n1.kill()  # without the drain_delay


@pytest.mark.slow
def test_drain_answers_running_requests(cluster):
    """A write that waits for frozen replicas gets its answer while the node stops."""
    # The write must still wait when the signal comes, and must time out within the 10 s for which a stop waits.
    cluster.restart({**NO_DEATH, "limits.request_timeout": "7s"})
    n1, n2, n3 = cluster.nodes
    one = Raw(n1.port, cluster.dir / "ca.crt")
    body = '{"key":"k","value":""}'
    n1.put("warm", "v")  # the links exist
    try:
        for node in (n2, n3):
            node.freeze()
        one.send(f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {cluster.token}\r\n"
                 f"Content-Length: {len(body)}\r\n\r\n{body}")
        until(lambda: in_flight(n1) >= 1, "the write is under way")
        os.kill(n1.pid, signal.SIGTERM)
        status, headers, reply = one.response()
        assert status in (503, 504) and reply["write_outcome"] in ("unknown", "not_applied")
        assert headers["connection"] == "close" and one.closed()
        until(lambda: "event=stopped" in n1.log(), "n1 ended")
    finally:
        for node in (n2, n3):
            node.thaw()


@pytest.mark.slow
def test_stop_answers_clients_that_wait_for_a_merge(own):
    """A client that waits for a merge while the node stops gets 503, or the result of the finished merge. The stop does
    not wait for the merge."""
    node = own.nodes[0]
    for round in range(3):
        for i in range(40):
            assert node.put(f"big/{i}", os.urandom(500_000)).status_code == 201
        assert node.request("POST", "/admin/v1/flush").status_code == 200
    one = raw(own)
    one.send(f"POST /admin/v1/compactions?wait=true HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {own.token}\r\n\r\n")
    until(lambda: 'path="/admin/v1/compactions"' in node.log(), "the merge was asked for")
    os.kill(node.pid, signal.SIGTERM)
    status, headers, reply = one.response()
    assert (status, reply.get("code")) in ((200, None), (503, "RF-DRAINING")), reply
    assert status == 200 or headers["retry-after"]
    assert one.closed()
    until(lambda: has_ended(node), "the node ended")
    node.start()
    assert len(node.value("big/0")) == 500_000


@pytest.mark.slow
def test_stop_after_clients_have_disconnected(own):
    """Clients ask for flushes, merges and reloads and disconnect while the node stops. The node exits in time without a
    memory leak (the fixture checks the sanitizer's report)."""
    node = own.nodes[0]
    for round in range(2):
        for i in range(40):
            assert node.put(f"big/{i}", os.urandom(500_000)).status_code == 201
        assert node.request("POST", "/admin/v1/flush").status_code == 200
    asked = node.log().count("event=admin_call")
    for job in ("compactions", "flush", "config/reload") * 4:
        one = raw(own)
        one.send(f"POST /admin/v1/{job}?wait=true HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {own.token}\r\n\r\n")
        asked += 1
        until(lambda: node.log().count("event=admin_call") == asked, f"{job} was asked for")
        one.close()
    os.kill(node.pid, signal.SIGTERM)
    until(lambda: has_ended(node), "the node ended")
    assert "event=stopped" in node.log()


def in_flight(node):
    text = node.request("GET", "/metrics").text
    return sum(float(l.split()[-1]) for l in text.splitlines() if l.startswith("ringfort_requests_in_flight"))


# ---- Reload ----------------------------------------------------------------------------------

def add_token(cluster, token, **more):
    fields = "".join(f", {k}: {v}" for k, v in more.items())
    line = f"  - {{id: new, role: admin, sha256: {hashlib.sha256(token.encode()).hexdigest()}{fields}}}\n"
    path = cluster.dir / "tokens.yaml"
    path.write_text(path.read_text().rstrip("\n") + "\n" + line)


def with_token(node, token):
    return requests.get(node.url + "/admin/v1/status", headers={"Authorization": f"Bearer {token}"},
                        verify=node.session.verify, timeout=30).status_code


def test_reload_tokens(own):
    """SIGHUP activates new tokens without a restart. Expired tokens are refused, and after an invalid file the old
    tokens stay valid."""
    node = own.nodes[0]
    add_token(own, "rft_second")
    add_token(own, "rft_expired", expires="2001-01-01T00:00:00Z")
    os.kill(node.pid, signal.SIGHUP)
    until(lambda: with_token(node, "rft_second") == 200, "the new token works")
    assert with_token(node, "rft_expired") == 401
    tokens = own.dir / "tokens.yaml"
    before = tokens.read_text()
    tokens.write_text("tokens: [{id: x, role: king}]\n")
    os.kill(node.pid, signal.SIGHUP)
    until(lambda: "event=reload_failed" in node.log(), "the reason in the log")
    node.wait_log("tokens.yaml:1:10: error: the key 'sha256' is missing")
    assert with_token(node, "rft_second") == 200
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 422 and "role: unknown role" in answer.json()["problems"]
    tokens.write_text(before.replace("id: new", "id: other"))
    assert node.request("POST", "/admin/v1/config/reload").status_code == 200


def serial(node):
    return ssl.get_server_certificate(("127.0.0.1", node.port), ca_certs=str(node.session.verify))


@pytest.mark.slow
def test_open_access(own):
    """With `auth: none` every client may use items and administration. With a tokens file each request needs a
    token."""
    node = own.nodes[0]
    del node.session.headers["Authorization"]
    requests_made = (("POST", "/api/v1/item", 201), ("GET", "/api/v1/item?key=k", 200), ("GET", "/admin/v1/status", 200),
                     ("POST", "/admin/v1/flush", 200), ("GET", "/metrics", 200))

    def statuses():
        return [node.request(method, path, json={"key": "k", "value": ""} if path.endswith("item") else None).status_code
                for method, path, _ in requests_made]
    assert statuses() == [401] * len(requests_made)
    reconfigure(node, {"auth": "none"})
    assert statuses() == [status for _, _, status in requests_made]


def test_reload_certificate(own, tmp_path):
    """New connections get the new certificate, and existing ones continue. An invalid certificate or one of another
    authority is not used. In the last 30 days of a certificate, log, status and health say so."""
    node = own.nodes[0]
    assert node.metric("ringfort_certificate_expires_seconds") > 30 * 86400
    assert "certificate" not in node.request("GET", "/health/ready").text + own.ask(node, "status")
    old = Raw(node.port, own.dir / "ca.crt")
    before = serial(node)
    good = (node.dir / "node.crt").read_text(), (node.dir / "node.key").read_text()
    make_cert(own.dir, "ringfort://dev/node/n1", node.dir / "node")
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 200, answer.text
    until(lambda: serial(node) != before, "the new certificate")
    assert 86400 < node.metric("ringfort_certificate_expires_seconds") <= 2 * 86400
    assert node.request("GET", "/health/ready").json()["certificate_days_left"] in (1, 2)
    assert "certificate: tls.cert has " in own.ask(node, "status")
    until(lambda: "event=certificate_expires file=tls.cert days_left=" in node.log(), "the log warns")
    old.send(f"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
    assert old.response()[0] == 200
    after = serial(node)
    for uri, days, reason in (("ringfort://dev/node/n2", 2, "is for node 'n2'"), ("ringfort://dev/role/admin", 2, "names no node"),
                              ("ringfort://dev/node/n1", -1, "expired")):
        make_cert(own.dir, uri, node.dir / "node", days)
        answer = node.request("POST", "/admin/v1/config/reload")
        assert answer.status_code == 422 and reason in answer.json()["problems"]
        assert serial(node) == after
    (node.dir / "node.crt").write_text(good[0])  # does not belong to the key
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 422 and "tls" in answer.json()["problems"].lower() or "key" in answer.json()["problems"]
    assert serial(node) == after


def replace(path, text):
    """Replaces the file by renaming another one, as tools for certificates do."""
    new = path.with_suffix(".new")
    new.touch(mode=0o600)
    new.write_text(text)
    new.chmod(path.stat().st_mode & 0o777)
    new.rename(path)


@pytest.mark.slow
def test_changed_files_are_noticed(own, tmp_path):
    """Certificates and tokens are reloaded automatically when their files are replaced or overwritten. A certificate
    without its key is logged once, and the old pair stays in use. Other settings do not change."""
    node = own.nodes[0]
    before = serial(node)
    node.configure({"limits.max_value": "10B"})
    make_cert(own.dir, "ringfort://dev/node/n1", tmp_path / "node")
    replace(node.dir / "node.crt", (tmp_path / "node.crt").read_text())
    until(lambda: "event=reload_failed" in node.log(), "half of a pair is refused")
    assert serial(node) == before
    replace(node.dir / "node.key", (tmp_path / "node.key").read_text())
    until(lambda: serial(node) == (tmp_path / "node.crt").read_text(), "the new certificate")
    add_token(own, "rft_second")
    until(lambda: with_token(node, "rft_second") == 200, "the new token")
    assert node.log().count("event=reload_failed") == 1
    assert node.put("k", b"x" * 100).status_code == 201


def test_certificates_behind_links(own):
    """Files are reloaded when their folder is a symbolic link that now leads to another folder, as with secrets in
    Kubernetes."""
    node = own.nodes[0]
    for name in ("one", "two"):
        (node.dir / name).mkdir()
        make_cert(own.dir, "ringfort://dev/node/n1", node.dir / name / "node")
    (node.dir / "now").symlink_to("one")
    reconfigure(node, {"tls.cert": "now/node.crt", "tls.key": "now/node.key"})
    until(lambda: with_token(node, own.token) == 200, "it is back")
    assert serial(node) == (node.dir / "one/node.crt").read_text()
    (node.dir / "next").symlink_to("two")
    (node.dir / "next").rename(node.dir / "now")
    until(lambda: serial(node) == (node.dir / "two/node.crt").read_text(), "the new certificate")
    assert "event=reload_failed" not in node.log()


def test_reload_settings(own):
    """A reload applies the settings that can change in a running server, and names those that need a restart. An
    invalid file changes nothing."""
    node = own.nodes[0]
    config = node.dir / "ringfort.yaml"
    text = config.read_text()
    assert node.put("k", b"x" * 100).status_code == 201
    config.write_text(with_settings(text, {"limits.max_value": "10B", "limits.max_requests": 7, "log.level": "debug"}))
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 200, answer.text
    assert set(answer.json()["reloaded"]) == {"limits.max_value", "log.level"}
    assert answer.json()["restart_needed"] == ["limits.max_requests"]
    until(lambda: node.put("k", b"x" * 100).status_code == 413, "the new limit")
    raw(own).close()
    until(lambda: "level=debug" in node.log(), "the new log level")
    config.write_text(with_settings(text, {"limits.max_valu": "10B"}))
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 422 and "did you mean 'max_value'?" in answer.json()["problems"]
    assert answer.headers["Content-Type"] == "application/problem+json" and answer.json()["code"] == "RF-INVALID-VALUE"
    assert node.put("k", b"x" * 100).status_code == 413
    assert 'event=admin_call' in node.log() and 'path="/admin/v1/config/reload"' in node.log()


def test_reload_never_opens_a_node(own):
    """`auth: none` holds from the next start on, as the answer says: until then nobody is served without a token."""
    node = own.nodes[0]
    config = node.dir / "ringfort.yaml"
    config.write_text(re.sub(r"(?m)^auth:.*$", "auth: none", config.read_text()))
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 200 and any("auth" in what for what in answer.json()["restart_needed"]), answer.text
    for _ in range(8):  # connections of both threads
        assert requests.get(node.url + "/admin/v1/status", verify=node.session.verify, timeout=30).status_code == 401
    assert node.request("GET", "/admin/v1/status").status_code == 200


def test_reload_changes_storage(own):
    """S131, D5: durability, row cache, compression and filters of a table, and the activity and speed of merges, change
    in a running node. `status` and metrics show the current values. A table's own setting overrides the node's."""
    node = own.nodes[0]
    config, table = node.dir / "ringfort.yaml", own.dir / "tables.d/default.yaml"
    node_text, table_text = config.read_text(), table.read_text()
    mode = lambda: [(one["durability"], one.get("sync_interval_ms")) for one in node.status()["tables"]]

    def reload(**texts):
        config.write_text(with_settings(node_text, texts.get("of_node", {})))
        table.write_text(table_text + texts.get("of_table", ""))
        answer = node.request("POST", "/admin/v1/config/reload")
        assert answer.status_code == 200, answer.text
        assert answer.json()["restart_needed"] == []
        return set(answer.json()["reloaded"])

    def merge():
        before = node.metric("ringfort_compactions_total")
        for _ in range(2):
            assert node.put("k", "v").status_code == 201
            assert node.request("POST", "/admin/v1/flush").status_code == 200
        assert node.request("POST", "/admin/v1/compactions?wait=true").status_code == 200
        until(lambda: node.metric("ringfort_compactions_total") > before, "what is asked for is merged")

    assert mode() == [("group", None)] and node.metric("ringfort_compaction_on") == 1
    assert reload(of_node={"storage.durability": "{interval: 20ms}", "storage.compaction": "off", "storage.compaction_bandwidth": "50MiB/s"}) == {
        "storage.durability.interval", "storage.compaction", "storage.compaction_bandwidth"}
    until(lambda: mode() == [("interval", 20)], "the node's durability")
    until(lambda: node.metric("ringfort_compaction_on") == 0, "merges are off")
    assert node.status()["compaction"] == "off" and "compaction: off" in cli(own, node, "status")
    merge()
    assert reload(of_table="durability: none\nrow_cache: 1MiB\ncompression: none\nbloom_bits_per_key: 5\n") == {
        f"table default: {key}" for key in ("durability", "row_cache", "compression", "bloom_bits_per_key")}
    until(lambda: mode() == [("none", None)], "the table's durability")
    until(lambda: node.metric("ringfort_compaction_on") == 1, "merges are on")
    until(lambda: node.value("k") == b"v" and node.metric("ringfort_row_cache_hits_total") != 0, "the row cache serves")
    assert reload() == set()
    until(lambda: mode() == [("group", None)] and node.metric("ringfort_row_cache_bytes") == 0, "as at the start")
    merge()
    assert node.value("k") == b"v"


def cli(cluster, node, *words):
    return cluster.cli(*words, "--url", node.url, "--ca", str(cluster.dir / "ca.crt"), "--token-file", cluster.dir / "token").stdout


def test_reload_names_changes_of_tables(own):
    """A reload names the settings that need a restart, and reports an invalid file at once, not at the next start."""
    node = own.nodes[0]
    one = own.dir / "tables.d/default.yaml"
    before = one.read_text()

    def reload():
        answer = node.request("POST", "/admin/v1/config/reload")
        return answer.status_code, answer.json()["restart_needed"], answer.json()["problems"]

    assert reload() == (200, [], "")
    one.write_text(before + "ttl: 30d\ncompaction: {plugin: compaction-stl, options: {min_merge: 5}}\n")
    other = own.dir / "tables.d/other.yaml"
    other.write_text("version: 1\ntable: other\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n")
    code, restart, problems = reload()
    assert (code, problems) == (200, "")
    assert set(restart) == {"table default: ttl", "table default: options of its plugins", "table other: new"}
    assert node.put("k", "v", table="other").status_code == 404
    one.unlink()
    assert set(reload()[1]) == {"table default: removed", "table other: new"}
    one.write_text("garbage: [\n")
    other.write_text("version: 1\ntable: other\nplacement: {plugin: placement-nowhere}\n")
    code, restart, problems = reload()
    assert code == 422 and "default.yaml:" in problems and "other.yaml:3:12: error: placement.plugin: cannot open" in problems
    assert not any("removed" in what for what in restart)
    assert own.cli("config", "reload", "--url", node.url, "--ca", str(own.dir / "ca.crt"), "--token-file", own.dir / "token", check=False).returncode == 2
    one.write_text(before)
    other.unlink()
    assert reload() == (200, [], "")


def test_settings_of_a_table(own):
    """S2, S161: ttl and max_ttl of a table apply to the millisecond. Its default_consistency applies to reads that name
    none."""
    node = own.nodes[0]
    (own.dir / "tables.d/short.yaml").write_text("version: 1\ntable: short\nttl: 1500ms\nmax_ttl: 3500ms\n"
                                                 "default_consistency: strong\n"
                                                 "replication: {n: 1, write_quorum: 1, read_quorum: 1}\n")
    reconfigure(node, {})
    for ttl, lives_ms in (({}, 1500), ({"ttl": 3}, 3000), ({"ttl": 4}, 3500)):
        reply = node.put("k", "v", table="short", **ttl).json()
        assert reply["expires_at"] - reply["timestamp"] == lives_ms
    for params, used in (({"table": "short"}, "strong"), ({"table": "short", "consistency": "eventual"}, "eventual"),
                         ({}, "eventual"), ({"consistency": "strong"}, "strong")):
        assert node.get("k", explain="true", **params).json()["explain"]["consistency"] == used, params


def not_ready(node):
    """Returns (reason, detail) of /health/ready, asked without a credential, or None while the server does not
    listen."""
    try:
        answer = requests.get(node.url + "/health/ready", verify=node.session.verify, timeout=30)
    except requests.exceptions.ConnectionError:
        return None
    assert answer.status_code in (200, 503)
    return (answer.json()["reason"], answer.json()["detail"]) if answer.status_code == 503 else (None, None)


def empty(folder, keep=()):
    for path in sorted(folder.rglob("*"), reverse=True):
        if path.name not in keep:
            path.rmdir() if path.is_dir() else path.unlink()


@pytest.mark.slow
def test_ready_has_the_reason(cluster):
    """S15: a node that waits for its seeds, and one that lost its cluster's state, are not ready, and /health/ready
    returns the reason. The second one becomes ready when a member has admitted it."""
    n1, n2, n3 = cluster.nodes
    for node in cluster.nodes:
        node.stop()
    data = n1.dir / "data"
    empty(data, keep=("identity", "LOCK"))
    with Process(n1.dir / "ringfort.yaml", cluster.dir / "own.log") as alone:
        reason, detail = until(lambda: not_ready(n1), "n1 answers")
        assert reason == "cluster_state_lost" and "cluster.seeds" in detail
        assert n1.request("GET", "/health/live").status_code == 200
        assert n1.put("k", "v").json()["code"] == "RF-STARTING"
        certified = Client(cluster, cert=tuple(map(str, make_cert(cluster.dir, "ringfort://dev/role/app", cluster.dir / "app"))))
        assert certified.item(n1, "GET", "k").json()["code"] == "RF-STARTING", "it does not know the roles of the cluster yet"
        assert n1.status()["state"] == "cluster_state_lost"
        for node in (n2, n3):
            node.start()
        until(lambda: not_ready(n1) == (None, None), f"n1 is admitted again: {alone.log()}")
    empty(data)
    n2.stop()
    n3.stop()
    with Process(n1.dir / "ringfort.yaml", cluster.dir / "own.log"):
        assert until(lambda: not_ready(n1), "n1 answers")[0] == "starting"


# ---- Start -----------------------------------------------------------------------------------

def test_port_in_use(own, tmp_path):
    """A start fails when another process uses the port, although the server's threads share their sockets."""
    node = own.nodes[0]
    code, text = start_fails(clone(node, tmp_path))
    assert code == 1 and f"cannot listen on 127.0.0.1:{node.port}: bind: Address already in use" in text


@pytest.mark.parametrize("function, reason", [
    ("long getrandom(void) { return -1; }", "the kernel gives no random numbers"),
    ("int uv_thread_create(void) { return -1; }", "a thread cannot be started")])
def test_failed_start_has_a_reason(own, tmp_path, function, reason):
    """The last line of the log has the reason when the system refuses what a start needs."""
    own.nodes[0].stop()
    with preloaded(tmp_path, function):
        code, text = start_fails(own.nodes[0].dir / "ringfort.yaml")
    assert code == 1 and reason in text.splitlines()[-1], text


@pytest.mark.slow
def test_ring_without_memory(own, tmp_path):
    """A node that finds no memory for its ring tries again, although no member changes. Method: the allocation of 257 tokens fails
    three times."""
    node = own.nodes[0]
    node.stop()
    with preloaded(tmp_path, """
            #include <stdlib.h>
            #include <string.h>
            void *calloc(size_t n, size_t size) {
                static int failures;
                void *bytes = n * size == 257 * 8 && failures++ < 3 ? NULL : malloc(n * size);
                return bytes == NULL ? NULL : memset(bytes, 0, n * size);
            }"""):
        node.start()
    assert node.log().count("ring_not_built") == 3
    assert node.put("key", "value").status_code == 201


@pytest.mark.slow
def test_files_that_the_user_may_not_read(own):
    """When another user restored the files, the start is refused with the reason, and nothing changes. With the right
    owner or mode all data is available. (Root without its capabilities is also bound by file modes.)"""
    node = own.nodes[0]
    for i in range(20):
        assert node.put(f"k{i}", str(i)).status_code == 201
    assert node.request("POST", "/admin/v1/flush").status_code == 200
    assert node.put("last", "v").status_code == 201
    node.stop()
    start = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    data = node.dir / "data"
    log = max(data.glob("wal/*.wal"), key=lambda path: path.stat().st_size)
    for path in (data, data / "fixed", data / "LOCK", data / "identity", log, user_files(data)[0], user_files(data)[0].parent / "manifest"):
        mode = path.stat().st_mode
        path.chmod(0)
        done = subprocess.run([*start, BIN / "ringfortd", "--config", node.dir / "ringfort.yaml"], capture_output=True, text=True,
                              timeout=60, check=False)
        path.chmod(mode)
        if path in (data, data / "fixed"):  # read with the configuration
            wanted = (2, f"{data}/fixed: Permission denied", "data_dir must belong to the server's user")
        else:
            wanted = (1, "event=storage_failed", "another user")
        assert done.returncode == wanted[0] and all(text in done.stderr for text in wanted[1:]), f"{path}: {done.stderr}"
    node.start()
    assert all(node.value(f"k{i}") == str(i).encode() for i in range(20)) and node.value("last") == b"v"
    assert node.metric("ringfort_damaged_ranges") == 0


def clone(node, folder, change=lambda text: text):
    """Copies the node's configuration, with a new data directory."""
    for name in ("node.crt", "node.key"):
        shutil.copy(node.dir / name, folder / name)
    config = folder / "ringfort.yaml"
    config.write_text(change((node.dir / "ringfort.yaml").read_text().replace("../", f"{node.cluster.dir}/")))
    return config


def test_config_errors(own, tmp_path):
    """A start with invalid files exits with code 2 and lists every problem of every file with its line and column."""
    node = own.nodes[0]
    tables = tmp_path / "tables.d"
    tables.mkdir()
    (tables / "a.yaml").write_text("version: 1\ntable: a\nreplicaton: {n: 3}\n")
    (tables / "b.yaml").write_text("version: 1\ntable: b\nreplication: {write_quorum: 1, read_quorum: 1}\n")
    (tables / "c.yaml").write_text("version: 1\ntable: a&b\nttl: 10\n")
    config = clone(node, tmp_path, lambda text: text.replace(f"{own.dir}/tables.d", "tables.d")
                   .replace(f"bin/{own.dir}/lib", "bin/../lib"))
    (tables / "d.yaml").write_text("version: 1\ntable: x\n")
    (tables / "e.yaml").write_text("version: 1\ntable: x\n")
    (tmp_path / "node.crt").write_text("nonsense")
    code, text = start_fails(config)
    assert code == 2
    for expected in ("a.yaml:3:1: error: unknown key 'replicaton'; did you mean 'replication'?\n    replicaton: {n: 3}\n    ^",
                     "b.yaml:3:14: error: replication: read_quorum + write_quorum must be above n",
                     "c.yaml:2:8: error: table: expected a name", "c.yaml:3:6: error: ttl: the unit is missing",
                     "e.yaml:2:8: error: table 'x' is defined twice", "node.crt holds no certificate (PEM)"):
        assert expected in text, text
    (tmp_path / "tokens.yaml").write_text("tokens: [{id: x, rolle: admin}]\n")
    config.write_text(with_settings(config.read_text(), {"auth.tokens_file": "tokens.yaml", "cluster.hash_secret_file": "none", "limits.max_value": 8})
                      + "limits: {}\nlog: {level: [x]}\n")
    everything = ("duplicate key 'limits'", "limits.max_value: the unit is missing", "log.level: expected one value",
                  "a.yaml:3:1: error: unknown key 'replicaton'", "e.yaml:2:8: error: table 'x' is defined twice",
                  "node.crt holds no certificate (PEM)", "tokens.yaml:1:18: error: unknown key 'rolle'",
                  "cluster.hash_secret_file: cannot open")
    code, text = start_fails(config)
    checked = own.cli("config", "check", str(config), check=False)
    assert code == 2 and checked.returncode == 2
    for expected in everything:
        assert expected in text, text
        assert expected in checked.stderr, checked.stderr
    number = r"(?m)^(\d+) problems"
    assert re.search(number, text)[1] == re.search(number, checked.stderr)[1], f"{text}\n----\n{checked.stderr}"
    code, text = start_fails(tmp_path / "absent.yaml")
    assert code == 2 and "cannot open" in text and "No such file" in text
