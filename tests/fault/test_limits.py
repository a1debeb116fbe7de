"""Descriptors, disk space and concurrent requests run out: S141 to S145, S157. Each limit leads to an answer."""
import contextlib
import json
import os
import random
import re
import resource
import signal
import socket
import ssl
import statistics
import struct
import subprocess
import threading
import time

import pytest
import requests
from harness.cluster import BIN, RELEASE, Cluster, attempt, has_ended, until
from harness.disks import small_disks
from harness.faultlib import ready, settled
from harness.settings import NO_DEATH, SHORT_TIMEOUT


def bench(cluster, folder, *options, what="ops_per_s"):
    """Runs `ringfort bench` against all nodes for a short time. Returns (successful writes per second, first
    failure). With what="good_per_s" only those count that were answered within a second."""
    rows = folder / "rows.json"
    nodes = [option for node in cluster.nodes for option in ("--url", node.url)]
    done = subprocess.run(["taskset", "-c", str(max(os.sched_getaffinity(0))), BIN / "ringfort", "bench", *nodes,
                           "--ca", cluster.dir / "ca.crt", "--token-file", cluster.dir / "token",
                           "--mix", "0:100", "--seconds", "2", "--json", rows, *options],
                          text=True, capture_output=True, check=False)
    assert rows.exists(), done.stderr
    return json.loads(rows.read_text().splitlines()[-1])[what], done.stderr


@pytest.mark.scenario
def test_more_requests_than_the_table_holds(configured, tmp_path):
    """S157: with 512 writes under way, limits.max_requests refuses some. Others succeed, and the nodes recover."""
    cluster = configured({"limits.max_requests": 32})
    pids = [node.pid for node in cluster.nodes]
    goodput, failure = bench(cluster, tmp_path, "--connections", "64", "--pipeline", "8")
    assert goodput > 0 and "requests failed; the first one: HTTP 50" in failure, failure
    until(lambda: cluster.nodes[0].put("after", "v", w=3).status_code == 201, "all replicas have room again")
    assert [node.pid for node in cluster.nodes] == pids


@pytest.mark.settings(SHORT_TIMEOUT)
@pytest.mark.timing
def test_goodput_beyond_the_table(configured, tmp_path):
    """S157: at three times the rate that the cluster reaches, limits.max_requests refuses some writes, and at least 70 % as many as
    before succeed, in the median of five pairs of measurements."""
    cluster, shares = configured({"limits.max_requests": 32}), []
    for _ in range(5):
        peak, _ = bench(cluster, tmp_path, "--connections", "24")
        goodput, failure = bench(cluster, tmp_path, "--connections", "64", "--pipeline", "8", "--rate", str(int(3 * peak) + 1))
        assert "requests failed; the first one: HTTP 50" in failure, failure
        shares.append(goodput / peak)
    print(shares)
    assert statistics.median(shares) >= 0.7, shares


def statuses(connection, n):
    """Reads the next n answers of a connection, and returns their statuses."""
    text = b""
    while len(found := re.findall(rb"HTTP/1.1 (\d{3}) .*?\r\n\r\n", text, re.DOTALL)) < n:
        more = connection.recv(65536)
        assert more, text
        text += more
    return [int(status) for status in found]


def put(connection, cluster, key):
    connection.sendall(f"PUT /api/v1/tables/default/items/{key} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {cluster.token}\r\n"
                       "Content-Length: 1\r\n\r\nv".encode())


@contextlib.contextmanager
def full_node(configured):
    """The first node is full, because four writes wait for two frozen replicas. Yields the cluster, the connection of these
    writes, and another one."""
    cluster = configured({**NO_DEATH, "node.threads": 1, "limits.max_requests": 4, "limits.request_timeout": "2m"})
    n1, *others = cluster.nodes
    assert " threads=1 " in n1.log(), "each thread has its own limit"
    context = ssl.create_default_context(cafile=str(cluster.dir / "ca.crt"))

    def connect():
        return context.wrap_socket(socket.create_connection(("127.0.0.1", n1.port), timeout=60), server_hostname="127.0.0.1")

    until(lambda: n1.put("first", "v", w=3).status_code == 201, "n1 reaches both others")
    with connect() as early, connect() as late:
        try:
            for node in others:
                node.freeze()
            for i in range(4):
                put(early, cluster, f"early{i}")
            until(lambda: n1.metric("ringfort_requests_in_flight") == 4, "n1 is full")
            yield cluster, early, late
        finally:
            for node in others:
                node.thaw()


def test_turns_of_a_full_node(configured):
    """S157: a full node refuses all writes that another connection has sent, in their order, and answers the request for health behind
    them. With room again, it serves that connection."""
    with full_node(configured) as (cluster, early, late):
        for i in range(20):
            put(late, cluster, f"late{i}")
        for _ in range(5):  # equal heads take a shorter way
            put(late, cluster, "late0")
        late.sendall(b"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
        assert statuses(late, 26) == [503] * 25 + [200]
        for node in cluster.nodes[1:]:
            node.thaw()
        assert statuses(early, 4) == [201] * 4
        put(late, cluster, "again")
        assert statuses(late, 1) == [201]
    assert [cluster.nodes[0].value(f"late{i}", consistency="strong") for i in range(20)] == [None] * 20


def test_a_full_node_stops(configured):
    """A write that waits in the socket of a resting connection gets its 503, not a reset. Writes whose client has gone leave no
    memory behind, which the sanitizer would report."""
    with full_node(configured) as (cluster, early, late):
        n1 = cluster.nodes[0]
        early.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        early.close()
        put(late, cluster, "refused")
        assert statuses(late, 1) == [503]
        put(late, cluster, "waits")
        os.kill(n1.pid, signal.SIGTERM)
        assert statuses(late, 1) == [503]
        late.close()
        until(lambda: has_ended(n1), "the node has ended")
        assert "LeakSanitizer" not in n1.log()


def test_health_on_a_connection_that_has_rested(configured):
    """S157: a connection whose write was refused does not rest again while it asks for health only. A rest would hold up each
    answer for 200 ms; a busy machine holds up only a few."""
    with full_node(configured) as (cluster, _, late):
        def seconds():
            start = time.monotonic()
            late.sendall(b"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
            assert statuses(late, 1) == [200]
            return time.monotonic() - start

        put(late, cluster, "late")
        assert statuses(late, 1) == [503]
        assert statistics.median(seconds() for _ in range(51)) < 0.15


@pytest.mark.slow
def test_a_rest_is_not_the_delay_of_the_client(configured):
    """A write that has come whole, and rests for longer than limits.header_timeout, gets its 503 and keeps its connection."""
    with full_node(configured) as (cluster, _, late):
        n1 = cluster.nodes[0]
        n1.configure({"limits.header_timeout": "100ms"})
        assert n1.request("POST", "/admin/v1/config/reload").ok
        for i in range(8):  # each rests for 200 ms or more, and the node looks at the new limit within a second
            late.sendall(b"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")  # so the write is read before it rests
            assert statuses(late, 1) == [200]
            put(late, cluster, f"late{i}")
            assert statuses(late, 1) == [503]


@pytest.mark.slow
def test_a_stall_is_not_the_delay_of_the_client(configured):
    """The node stands still for longer than limits.header_timeout, while the ends of a handshake and of a head wait in its sockets.
    Both clients are served."""
    cluster = configured({"node.threads": 1, "limits.header_timeout": "3s"})
    n1, tls = cluster.nodes[0], ssl.create_default_context(cafile=str(cluster.dir / "ca.crt"))
    head = b"GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n"
    plain, slow = (socket.create_connection(("127.0.0.1", n1.port), timeout=60) for _ in range(2))
    with tls.wrap_socket(plain, server_hostname="127.0.0.1", do_handshake_on_connect=False) as new, \
            tls.wrap_socket(slow, server_hostname="127.0.0.1") as begun:
        begun.sendall(head + head[:10])
        assert statuses(begun, 1) == [200]  # so the node has accepted both, and has the beginning of the second head
        n1.freeze()
        try:
            begun.sendall(head[10:])
            new.setblocking(False)
            with pytest.raises(ssl.SSLWantReadError):
                new.do_handshake()
            time.sleep(3.5)
        finally:
            n1.thaw()
        new.settimeout(60)
        new.do_handshake()
        new.sendall(head)
        assert statuses(new, 1) == statuses(begun, 1) == [200]


def test_bench_begins_few_handshakes_at_a_time(cluster):
    """A node limits the time of each handshake. If bench began all at once, each would take as long as all of them together. Here the
    server is a socket that answers none, and closes them when no more come."""
    with socket.create_server(("127.0.0.1", 0), backlog=256) as server, contextlib.ExitStack() as clients:
        run = subprocess.Popen([BIN / "ringfort", "bench", "--url", f"https://127.0.0.1:{server.getsockname()[1]}", "--threads", "1",
                                "--ca", cluster.dir / "ca.crt", "--token-file", cluster.dir / "token", "--connections", "100"],
                               text=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        server.settimeout(60)
        begun = [clients.enter_context(server.accept()[0])]
        server.settimeout(1)
        with contextlib.suppress(TimeoutError):
            while True:
                begun.append(clients.enter_context(server.accept()[0]))
    _, said = run.communicate(timeout=60)
    assert len(begun) <= 16 and run.returncode != 0, said


def test_a_batch_leaves_room(configured):
    """A batch runs more than 256 writes at a time only while the node has room for them."""
    n1 = configured({"limits.max_requests": 600, "limits.request_timeout": "2m"}).nodes[0]
    operations = [{"op": "put", "key": f"k{i}", "value": "", "w": 3} for i in range(1000)]
    until(lambda: n1.put("first", "v", w=3).status_code == 201, "n1 reaches both others")
    results = n1.request("POST", "/api/v1/batch", json={"operations": operations}).json()["results"]
    assert {result["status"] for result in results} == {201}


class Writer(threading.Thread):
    """Writes one new key after another until it is stopped. `answers` has the answer to each."""
    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.answers, self.done = node, {}, threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *error):
        self.done.set()
        self.join()

    def run(self):
        while not self.done.is_set():
            key = f"own{len(self.answers)}"
            self.answers[key] = self.node.put(key, key)


class Prober(Writer):
    """Asks a node for its health, status and metrics until it is stopped. `answers` counts them by path and status."""
    PATHS = ("/health/live", "/health/ready", "/admin/v1/status", "/metrics")

    def run(self):
        while not self.done.wait(0.1):
            for path in self.PATHS:
                answer = attempt(self.node.request, "GET", path)
                key = path, None if answer is None else answer.status_code
                self.answers[key] = self.answers.get(key, 0) + 1


def on_one_core(cluster):
    """For an overload the client must be faster than the nodes."""
    for node in cluster.nodes:
        for thread in os.listdir(f"/proc/{node.pid}/task"):
            os.sched_setaffinity(int(thread), {min(os.sched_getaffinity(0))})


@pytest.mark.settings(SHORT_TIMEOUT)
@pytest.mark.timing
def test_goodput_in_an_overload(cluster, tmp_path):
    """S157: when requests come at three times the rate that the cluster reaches, whatever its answers are, at least 70 % of that
    rate is answered within a second, in the median of five pairs of measurements."""
    on_one_core(cluster)
    shares = []
    for _ in range(5):
        peak, _ = bench(cluster, tmp_path, "--connections", "128", "--pipeline", "8", what="good_per_s")
        goodput, failure = bench(cluster, tmp_path, "--connections", "512", "--pipeline", "64", "--rate", str(int(3 * peak) + 1),
                                 what="good_per_s")
        assert "HTTP 503" in failure and "RF-OVERLOADED" in failure, failure
        shares.append(goodput / peak)
    print(shares)
    assert statistics.median(shares) >= 0.7, shares


@pytest.mark.slow
def test_more_requests_than_the_node_can_serve(configured, tmp_path):
    """S157: with 32,768 writes under way, those that are too many are refused, and not stored. None is lost on its way and times
    out. Health, status and metrics are never refused."""
    cluster = configured()
    n1 = cluster.nodes[0]
    on_one_core(cluster)
    with Writer(cluster.nodes[1]) as writer, Prober(cluster.nodes[2]) as prober:
        _, failure = bench(cluster, tmp_path, "--connections", "512", "--pipeline", "64")
    assert "HTTP 503" in failure and "RF-OVERLOADED" in failure, failure
    assert sum(node.metric("ringfort_requests_refused_total") for node in cluster.nodes) > 0
    assert sum(node.metric("ringfort_request_timeouts_total") for node in cluster.nodes) == 0
    assert set(prober.answers) == {(path, 200) for path in Prober.PATHS}, prober.answers
    until(lambda: n1.put("after", "v", w=3).status_code == 201, "all replicas have room again")
    for key, answer in writer.answers.items():
        stored = n1.value(key, consistency="strong")
        if answer.status_code == 201:
            assert stored == key.encode()
        elif answer.status_code == 503:
            problem = answer.json()
            assert answer.headers["Retry-After"] == "1"
            if problem["write_outcome"] == "unknown":  # one replica has stored it, and two were overloaded
                assert problem["acknowledged"] == 1, problem
            else:
                assert problem["write_outcome"] == "not_applied" and stored is None, problem


def set_descriptors(node, count):
    resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (count, resource.prlimit(node.pid, resource.RLIMIT_NOFILE)[1]))


def descriptors(node):
    return len(os.listdir(f"/proc/{node.pid}/fd"))


def open_idle(node, count):
    """Opens connections that finish their handshake and send nothing. Refused ones do not count. When one is not even
    accepted, all descriptors are taken, and it stops."""
    context = ssl.create_default_context(cafile=str(node.cluster.dir / "ca.crt"))
    made = []
    for _ in range(count):
        try:
            made.append(socket.create_connection(("127.0.0.1", node.port), timeout=5))
            made[-1] = context.wrap_socket(made[-1], server_hostname="127.0.0.1")
        except TimeoutError:
            break
        except OSError:
            pass
    return made


def close_all(sockets):
    for one in sockets:
        one.close()


def noise(size, seed=1):
    """Incompressible bytes."""
    return random.Random(seed).randbytes(size)


def can_connect(node):
    with contextlib.suppress(requests.exceptions.RequestException):
        return requests.get(node.url + "/health/ready", verify=str(node.cluster.dir / "ca.crt"),
                            timeout=5).status_code == 200
    return False


@pytest.mark.slow
@pytest.mark.parametrize("spare", [3, 120])
def test_descriptors_run_out(cluster, spare):
    """Idle clients take all descriptors that they can get. The node still answers its existing clients and serves as a
    replica, and accepts new clients when the idle ones leave. With few spare descriptors accept itself fails; with
    more, the clients' share is used up first."""
    n1, n2, _ = cluster.nodes
    assert n1.put("k", "1").status_code == 201  # keeps its connection open
    before = resource.prlimit(n1.pid, resource.RLIMIT_NOFILE)[0]
    set_descriptors(n1, descriptors(n1) + spare)
    idle = open_idle(n1, spare + 60)
    try:
        for i in range(20):
            assert n1.put("k", str(i)).status_code == 201
            assert n2.value("k", consistency="strong") == str(i).encode()
        cluster.nodes[2].sees("n1", "n2", "n3")
    finally:
        close_all(idle)
    until(lambda: can_connect(n1), "new clients are served again")
    set_descriptors(n1, before)
    assert n1.metric("ringfort_storage_read_only") == 0


def test_no_descriptor_at_all(cluster):
    """No descriptor is left, not even for a moment to refuse a client. The node still serves its existing connections
    as coordinator and replica, and serves the waiting clients as soon as it can."""
    n1, n2, _ = cluster.nodes
    assert n1.put("k", "1").status_code == 201  # keeps its connection open
    before = resource.prlimit(n1.pid, resource.RLIMIT_NOFILE)[0]
    waiting = []
    set_descriptors(n1, 3)
    try:
        for i in range(20):
            waiting.append(socket.create_connection(("127.0.0.1", n1.port), timeout=30))
            assert n1.put("k", str(i)).status_code == 201
            assert n2.value("k", consistency="strong") == str(i).encode()
        cluster.nodes[2].sees("n1", "n2", "n3")
        set_descriptors(n1, before)
        context = ssl.create_default_context(cafile=str(cluster.dir / "ca.crt"))
        for i, raw in enumerate(waiting):
            waiting[i] = context.wrap_socket(raw, server_hostname="127.0.0.1")
    finally:
        close_all(waiting)
    until(lambda: can_connect(n1), "new clients are served")
    assert n1.metric("ringfort_storage_read_only") == 0


@pytest.mark.slow
def test_segment_without_descriptor(configured):
    """S145: the log of one node cannot open its next segment because no descriptor is left. Its writes wait, those of
    the cluster continue, and it does not become read-only. When descriptors are available again, it has all writes."""
    cluster = configured()
    n1, n2, _ = cluster.nodes
    for node in cluster.nodes:
        assert node.put("k", "1", w=3).status_code == 201  # all links exist, and n1 keeps its client's connection
    before = resource.prlimit(n1.pid, resource.RLIMIT_NOFILE)[0]
    set_descriptors(n1, 3)
    value, keys = noise(1 << 20), [f"big/{i}" for i in range(40)]  # 40 MiB in the logs of two threads
    for key in keys:
        assert n2.put(key, value).status_code == 201
    n1.wait_log("event=no_descriptor")
    assert n1.metric("ringfort_storage_read_only") == 0
    assert n1.value("k", consistency="strong") == b"1"
    set_descriptors(n1, before)
    n1.wait_log("event=descriptor_again")
    for key in keys:
        until(lambda: n1.value(key) == value, "n1's own copy")
    assert n1.put("after", "v", w=3).status_code == 201


@pytest.mark.slow
def test_log_that_cannot_grow(cluster):
    """S50, S141-S145: a write of the log fails because the largest file size is reached (EFBIG). Any error except
    missing space or descriptors has the same effect. The node acknowledges no more writes, and all nodes know this. The
    cluster continues, and a restart repairs the node."""
    n1, n2, n3 = cluster.nodes
    for i in range(10):
        assert n1.put(f"before/{i}", "v", w=3).status_code == 201
    limits = resource.prlimit(n3.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(n3.pid, resource.RLIMIT_FSIZE, (100_000, limits[1]))
    pid = n3.pid
    for i in range(40):
        assert n1.put(f"big/{i}", noise(20_000, i)).status_code == 201
    full_everywhere(cluster, "n3", "read_only")
    until(lambda: n3.metric("ringfort_storage_read_only") == 1, "the metric")
    until(lambda: n3.request("GET", "/health/ready").json().get("reason") == "read_only", "not ready")
    assert n3.pid == pid
    assert "READ-ONLY" in cli_status(n3)
    refused = n1.put("all", "v", w=3)
    assert refused.status_code == 503 and refused.json()["write_outcome"] == "not_applied", refused.text
    assert n1.delete("before/0", w=3).status_code == 503
    for i in range(10):
        assert n3.value(f"before/{i}", consistency="strong") == b"v"
        assert n3.value(f"before/{i}") == b"v"
    cluster.add()  # n3 cannot store the new map, and serves its clients with it all the same (M9)
    until(lambda: len({node.metric("ringfort_map_epoch") for node in cluster.nodes}) == 1, "n3 has the new map")
    assert n3.put("through", "v").status_code == 201
    assert n3.value("through", consistency="strong") == b"v"
    n3.stop()
    n3.start()
    settled(cluster)
    full_everywhere(cluster, "n3", "ok")
    assert n1.put("all", "v", w=3).status_code == 201
    for i in range(40):
        assert n3.value(f"big/{i}", consistency="strong") == noise(20_000, i)


def greeted_by(node, other):
    """Does the node say hello to a connection with the certificate of the other one?"""
    context = ssl.create_default_context(cafile=str(node.cluster.dir / "ca.crt"))
    context.load_cert_chain(other.dir / "node.crt", other.dir / "node.key")
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        with socket.create_connection(("127.0.0.1", node.peer_port), timeout=30) as plain:
            with context.wrap_socket(plain, server_hostname="127.0.0.1") as one:
                return one.recv(1) != b""
    return False


@pytest.mark.slow
def test_strangers_on_the_peer_port(cluster, request):
    """Connections to the peer port that send no HELLO are closed after a timeout. Until then they do not exclude real peers, however many
    there are."""
    n1, n2, n3 = cluster.nodes
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    request.addfinalizer(lambda: resource.setrlimit(resource.RLIMIT_NOFILE, limits))
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))  # the usual soft limit is 1,024
    count = min(1200, limits[1] - len(os.listdir("/proc/self/fd")) - 50)
    strangers = [socket.create_connection(("127.0.0.1", n1.peer_port), timeout=30) for _ in range(count)]
    try:
        assert all(greeted_by(n1, n2) for _ in range(8))  # by both threads
        n3.kill()
        n3.start()
        settled(cluster)
        assert n3.put("k", "v").status_code == 201
        # An end of the stream or a reset both mean that the node closed the connection.
        for one in strangers:
            with contextlib.suppress(ConnectionError):
                assert one.recv(1) == b""
    finally:
        close_all(strangers)
    n2.kill()
    until(lambda: n1.put("k", "w").status_code == 201, "n1 and n3 serve without n2")


def fill(node, value, limit=150):
    """Writes until a write fails. Returns the acknowledged keys and the failed answer."""
    acked = []
    for i in range(limit):
        answer = node.put(f"fill/{i}", value)
        if answer.status_code != 201:
            return acked, answer
        acked.append(f"fill/{i}")
    return acked, None


def ballast(node, leave):
    """Fills the node's disk with a foreign file until `leave` bytes are free."""
    path = node.dir / "data" / "ballast"
    fs = os.statvfs(node.dir / "data")
    with open(path, "wb") as file:
        os.posix_fallocate(file.fileno(), 0, fs.f_bavail * fs.f_frsize - leave)
    return path


def storage_states(node):
    """The state of all nodes' storage, by name, as this node knows it."""
    return {one["name"]: one["storage"] for one in node.status()["nodes"]}


def cli_status(node):
    env = {"RINGFORT_URL": node.url, "RINGFORT_CA": str(node.cluster.dir / "ca.crt"),
           "RINGFORT_TOKEN": node.cluster.token}
    return subprocess.run([BIN / "ringfort", "status"], env=env, check=True, capture_output=True, text=True).stdout


def full_everywhere(cluster, name, state="full"):
    for node in cluster.nodes:
        until(lambda: storage_states(node)[name] == state, f"{node.name} knows that {name} is {state}")


@pytest.mark.slow
def test_alarm_refusal_recovery():
    """The disk of one node fills up. First there is an alarm (S144). Then the node refuses new values, and continues
    reads and deletes (S142) and merges (S143). The others know this, and the cluster's writes do not fail (S141). With
    free space everything works again without a restart (S145)."""
    with small_disks(["n3"], "64m") as cluster:
        n1, _, n3 = cluster.nodes
        pid = n3.pid
        for i in range(20):
            assert n1.put(f"before/{i}", "v").status_code == 201
        total = n3.metric("ringfort_disk_total_bytes")
        assert 60 << 20 < total <= 64 << 20
        assert n3.metric("ringfort_storage_disk_low") == 0
        needed = int(n3.metric("ringfort_disk_needed_bytes"))
        assert needed >= total / 20  # 5 %
        path = ballast(n3, needed + needed // 2)
        until(lambda: n3.metric("ringfort_storage_disk_low") == 1, "the alarm")
        n3.wait_log("event=disk_low")
        assert "event=disk_full" not in n3.log()
        assert n3.metric("ringfort_storage_disk_full") == 0
        assert "LOW: free or add" in cli_status(n3)
        path.unlink()
        path = ballast(n3, needed * 3 // 4)
        full_everywhere(cluster, "n3")
        until(lambda: n3.metric("ringfort_storage_disk_full") == 1, "the metric")
        n3.wait_log("event=disk_full")
        status = cli_status(n3)
        assert "FULL: new values are rejected" in status
        assert [line.split()[3] for line in status.splitlines() if line[:2] in ("n1", "n2", "n3")] == ["ok", "ok", "full"]
        assert n1.put("with one full", "v").status_code == 201
        assert n3.put("through the full one", "v").status_code == 201, "it coordinates for the others"
        refused = n1.put("all three", "v", w=3)
        assert refused.status_code == 507 and refused.json()["write_outcome"] == "not_applied", refused.text
        assert refused.json()["with_space"] == 2 and refused.json()["required"] == 3
        assert n1.delete("before/0", w=3).status_code == 200, "deletes may use the reserve"
        for i in range(1, 20):
            assert n3.value(f"before/{i}", consistency="strong") == b"v", "reads go on"
        assert n3.request("POST", "/admin/v1/compactions?wait=true").status_code == 200, "merges may use the reserve"
        assert ready(n3), "it serves reads and deletes"
        path.unlink()
        full_everywhere(cluster, "n3", "ok")
        assert n1.put("all three", "v", w=3).status_code == 201
        n3.wait_log("event=disk_not_full")
        assert n3.pid == pid, "no restart"


@pytest.mark.slow
def test_two_disks_full():
    """S141-S145: too few nodes have space for a write, so every node answers 507 before it sends the write, and nothing
    is stored. When one disk has space again, writes work without a restart."""
    with small_disks(["n2", "n3"], "64m") as cluster:
        pids = [node.pid for node in cluster.nodes]
        assert cluster.nodes[0].put("k", "old").status_code == 201
        paths = [ballast(node, 1 << 20) for node in cluster.nodes[1:]]
        full_everywhere(cluster, "n2")
        full_everywhere(cluster, "n3")
        for node in cluster.nodes:
            answer = node.put("k", "new")
            assert answer.status_code == 507 and answer.json()["write_outcome"] == "not_applied", answer.text
            assert answer.json()["code"] == "RF-DISK-RESERVE" and answer.json()["retryable"]
            assert node.metric("ringfort_full_refusals_total") == 1
            assert node.value("k", consistency="strong") == b"old"
            assert node.delete(f"absent/{node.name}").status_code == 200
            assert node.put("weak", "v", w=1).status_code == 201
            assert [node.request("GET", f"/health/cluster?for={what}").status_code for what in ("write", "strong", "read")] == [503, 200, 200]
        paths[0].unlink()
        full_everywhere(cluster, "n2", "ok")
        for node in cluster.nodes:
            assert node.put("k", "new").status_code == 201
            assert node.request("GET", "/health/cluster?for=write").status_code == 200
        assert [node.pid for node in cluster.nodes] == pids


@pytest.mark.slow
def test_start_on_a_full_disk():
    """A node that starts with less free space than its reserve counts as full from its first answer on, and serves
    reads."""
    with small_disks(["n3"], "64m") as cluster:
        n1, _, n3 = cluster.nodes
        assert n1.put("k", "v", w=3).status_code == 201
        path = ballast(n3, 1 << 20)
        n3.stop()
        n3.start()
        settled(cluster)
        full_everywhere(cluster, "n3")
        assert n1.put("k", "w", w=3).status_code == 507
        assert n3.value("k", consistency="strong") == b"v"
        path.unlink()
        full_everywhere(cluster, "n3", "ok")
        assert n1.put("k", "w", w=3).status_code == 201


def leave_nothing(node):
    """Fills the node's disk to the last byte with a foreign file."""
    path = node.dir / "data" / "other"
    with open(path, "ab", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(4096))
    fs = os.statvfs(node.dir / "data")
    assert fs.f_bavail == 0
    return path


@pytest.mark.slow
def test_start_without_a_free_byte():
    """S142: a node whose disk has no free byte starts and serves reads and deletes. When another program takes even the
    space that was kept for this, the node still starts and serves reads. With free space it accepts values again
    without a restart."""
    with small_disks(["n3"], "64m") as cluster:
        n1, _, n3 = cluster.nodes
        for key in ("deleted", "kept"):
            assert n1.put(key, "v", w=3).status_code == 201
        until(lambda: (n3.dir / "data" / "spare").exists(), "space is kept for this case")
        n3.stop()
        for first in (True, False):
            path = leave_nothing(n3)
            n3.start()
            settled(cluster)
            full_everywhere(cluster, "n3")
            assert n3.value("kept", consistency="strong") == b"v"
            assert n1.put("new", "v", w=3).status_code == 507
            if first:
                assert n3.delete("deleted", w=3).status_code == 200, "it is logged"
            assert n3.value("deleted", consistency="strong") is None
            n3.kill()
        n3.start()
        settled(cluster)
        path.unlink()
        full_everywhere(cluster, "n3", "ok")
        assert n1.put("new", "v", w=3).status_code == 201
        until(lambda: (n3.dir / "data" / "spare").exists(), "space is kept again")


@pytest.mark.scenario
def test_one_disk_full_by_writes():
    """Clients fill the disk of one node. The others continue without a failed write. With free space the node takes
    part again without a restart."""
    with small_disks(["n3"], "24m") as cluster:
        n1, _, n3 = cluster.nodes
        pid, value = n3.pid, noise(300_000)
        acked, failed = fill(n1, value)
        assert failed is None, failed.text
        full_everywhere(cluster, "n3")
        assert n3.metric("ringfort_disk_free_bytes") > 0
        assert n3.value(acked[0], consistency="strong") == value, "reads work"
        subprocess.run(["mount", "-o", "remount,size=256m", n3.dir / "data"], check=True)
        full_everywhere(cluster, "n3", "ok")
        assert n1.put("after", "v", w=3).status_code == 201
        for key in acked:
            assert n3.value(key, consistency="strong") == value
        assert n3.pid == pid and n3.metric("ringfort_storage_read_only") == 0


@pytest.mark.slow
def test_all_disks_full_by_writes():
    """Clients fill all disks. The answer to each failed write has the true outcome, reads and deletes work, and no
    server crashes. Acknowledged writes survive, also a restart. With more space writes work again by themselves. A
    refused write may succeed a moment later, because full nodes flush and merge."""
    with small_disks(["n1", "n2", "n3"], "24m") as cluster:
        n1, n2, n3 = cluster.nodes
        pids, value = [node.pid for node in cluster.nodes], noise(300_000)
        acked, failed = fill(n1, value)
        assert failed is not None and failed.status_code in (504, 507), failed
        outcome = failed.json()["write_outcome"]
        assert outcome == "not_applied" or (outcome, failed.status_code) == ("unknown", 504)
        assert len(acked) > 10
        if outcome == "not_applied":
            assert n2.get(f"fill/{len(acked)}", consistency="strong").status_code == 404
        for i in range(60):
            answer = cluster.nodes[i % 3].put(f"more/{i}", value)
            assert answer.status_code in (201, 504, 507), answer.text
            if answer.status_code == 201:
                acked.append(f"more/{i}")
        for node in cluster.nodes:
            assert node.value(acked[-1], consistency="strong") == value
            assert node.metric("ringfort_storage_read_only") == 0
        assert n1.delete(acked.pop(0), w=3).status_code == 200
        for node in cluster.nodes:
            subprocess.run(["mount", "-o", "remount,size=256m", node.dir / "data"], check=True)
        until(lambda: n1.put("after", "v", w=3).status_code == 201, "writes work again")
        assert [node.pid for node in cluster.nodes] == pids
        for node in cluster.nodes:
            node.kill()
        cluster.start_all()
        assert n2.value("fill/0", consistency="strong") is None
        for key in acked:
            assert n3.value(key, consistency="strong") == value


def test_read_only_file_system():
    """A node does not start on a read-only file system, and reports the reason."""
    with small_disks(["n3"], "64m") as cluster:
        n1, _, n3 = cluster.nodes
        assert n1.put("k", "v", w=3).status_code == 201
        n3.stop()
        subprocess.run(["mount", "-o", "remount,ro", n3.dir / "data"], check=True)
        done = subprocess.run([BIN / "ringfortd", "--config", n3.dir / "ringfort.yaml"], capture_output=True, text=True,
                              timeout=60, check=False)
        assert done.returncode == 1 and "event=storage_failed" in done.stderr, done.stderr
        subprocess.run(["mount", "-o", "remount,rw", n3.dir / "data"], check=True)
        n3.start()
        settled(cluster)
        assert n3.value("k") == b"v"


@pytest.mark.parametrize("clients", [4000, pytest.param(10000, marks=pytest.mark.large)])
@pytest.mark.needs("release-build")
def test_many_waiting_clients(configured, tmp_path, clients):
    """D25: each costs a node less than 20 KiB. The node is of the release build, because a sanitizer needs memory of its own."""
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < 1.6 * clients:
        pytest.skip(f"needs {1.6 * clients:.0f} descriptors")
    cluster = configured({"limits.max_connections": 11000}, nodes=1, programs=RELEASE)
    node, rows = cluster.nodes[0], tmp_path / "rows"
    names = {"RINGFORT_URL": node.url, "RINGFORT_CA": str(cluster.dir / "ca.crt"), "RINGFORT_TOKEN": cluster.token}
    subprocess.run([BIN.parents[2] / "tools/bench_api.py", "watchers", rows, str(node.pid), str(clients)], env={**os.environ, **names}, check=True)
    assert json.loads(rows.read_text())["bytes_per_client"] < 20 * 1024
