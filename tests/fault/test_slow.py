"""One node is slow, and the clients of the others do not notice: S132, S155, S177."""
import contextlib
import json
import os
import queue
import signal
import socket
import statistics
import subprocess
import threading
import time

import pytest
from harness.cluster import BIN, Cluster, until
from harness.faultlib import settled
from harness.preload import restart_with_slow_disk
from harness.settings import NO_DEATH, SHORT_DEATH, SHORT_TIMEOUT

TURN_S = 0.05


@pytest.fixture
def five(request, tmp_path):
    """Five nodes, so that many requests come to nodes without a copy. The disk and the network of the last one can be slowed down: the
    others reach it through a proxy only. A parameter has further settings."""
    link = SlowLink()
    cluster = Cluster(5, getattr(request, "param", {**SHORT_DEATH, **SHORT_TIMEOUT}), start=False)
    link.target = cluster.nodes[-1].peer_port
    cluster.nodes[-1].link = link
    try:
        seeds = [f"127.0.0.1:{port}" for port in (*(node.peer_port for node in cluster.nodes[:-1]), link.port)]
        for node in cluster.nodes:
            node.configure({"cluster.seeds": seeds})
        cluster.nodes[-1].configure({"advertise.peer": f'"{seeds[-1]}"'})
        cluster.start_all()
        restart_with_slow_disk(cluster.nodes[-1], tmp_path)
        settled(cluster)
        yield cluster
    finally:
        cluster.close()
        link.close()


def bench(cluster, folder, *options):
    """The 99th percentile in ms of requests through all nodes but the last one."""
    rows = folder / "rows.json"
    urls = [option for node in cluster.nodes[:-1] for option in ("--url", node.url)]
    done = subprocess.run([BIN / "ringfort", "bench", *urls, "--ca", cluster.dir / "ca.crt", "--token-file",
                           cluster.dir / "token", "--keys", "2000", "--json", rows, *options],
                          text=True, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(rows.read_text().splitlines()[-1])["p99_us"] / 1000


def p99_ms(cluster, folder):
    """Of writes with eventual reads, and of writes with strong reads: the higher one."""
    load = ("--rate", "500", "--seconds", "2")
    return max(bench(cluster, folder, *load), bench(cluster, folder, *load, "--strong"))


@contextlib.contextmanager
def slow_disk(node, folder, ms):
    """Each sync of the node's log takes ten times as long as the slowest requests of a healthy cluster."""
    (folder / "slow").write_text(str(int(10 * ms) + 1))
    yield
    (folder / "slow").unlink()


@contextlib.contextmanager
def slow_processor(node, _folder, _ms):
    """The node runs for a tenth of the time only."""
    done, pid = threading.Event(), node.pid

    def run():
        while not done.wait(TURN_S / 10):
            os.kill(pid, signal.SIGSTOP)
            done.wait(TURN_S)
            os.kill(pid, signal.SIGCONT)
    thread = threading.Thread(target=run)
    thread.start()
    yield
    done.set()
    thread.join()


@contextlib.contextmanager
def frozen(node, _folder, _ms):
    node.freeze()
    yield
    node.thaw()


class SlowLink:
    """Passes connections on to the port `target`. Bytes arrive `delay_s` later in both directions, however many are under way."""
    def __init__(self):
        self.listener, self.target, self.delay_s, self.delayed = socket.create_server(("127.0.0.1", 0)), None, 0, 0
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):  # the listener is closed
            while near := self.listener.accept()[0]:
                far = socket.socket()
                if self.target is None or far.connect_ex(("127.0.0.1", self.target)) != 0:
                    near.close()
                    far.close()
                    continue
                for source, sink in ((near, far), (far, near)):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    under_way = queue.SimpleQueue()
                    threading.Thread(target=self.take, args=(source, under_way), daemon=True).start()
                    threading.Thread(target=self.give, args=(sink, under_way), daemon=True).start()

    def take(self, source, under_way):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                self.delayed += self.delay_s > 0
                under_way.put((time.monotonic() + self.delay_s, data))
        under_way.put(None)

    def give(self, sink, under_way):
        with contextlib.suppress(OSError):
            for due, data in iter(under_way.get, None):
                while self.delay_s > 0 and time.monotonic() < due:
                    time.sleep(max(0, min(0.05, due - time.monotonic())))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


@contextlib.contextmanager
def slow_network(node, _folder, ms):
    """A round trip to the node takes ten times as long as the slowest requests of a healthy cluster."""
    before, node.link.delay_s = node.link.delayed, 5 * ms / 1000
    yield
    node.link.delay_s = 0
    assert node.link.delayed > before, "the other nodes use the slow link"


@pytest.mark.timing
@pytest.mark.parametrize("slow", [slow_disk, slow_network, slow_processor, frozen])
def test_one_slow_node(five, tmp_path, slow):
    """S177: one node has a disk or a network with ten times the latency, gets a tenth of the processor, or stands still. The slowest requests
    of the other nodes' clients take less than twice as long as before, in the median of five pairs of measurements."""
    bench(five, tmp_path, "--fill")
    ratios = []
    for _ in range(5):
        before = p99_ms(five, tmp_path)
        with slow(five.nodes[-1], tmp_path, before):
            ratios.append(p99_ms(five, tmp_path) / before)
        settled(five)
    print(slow.__name__, ratios)
    assert statistics.median(ratios) < 2, ratios


@pytest.mark.scenario
@pytest.mark.parametrize("five", [{**NO_DEATH, "limits.request_timeout": "2m"}], indirect=True)
def test_nobody_waits_for_a_slow_node(five, tmp_path):
    """S177 without a clock: the disk or the network of one node takes an hour, or the node stands still. The cluster's time limits
    are longer than the client's, so a request that waited for this node would fail."""
    *others, last = five.nodes
    for slow in (slow_disk, frozen, slow_network):
        until(lambda: all(others[0].put(f"k{i}", "v", w=3).status_code == 201 for i in range(30)), "all replicas are asked")
        with slow(last, tmp_path, 360_000):
            for i in range(60):
                writer, reader = others[i % 4], others[(i + 1) % 4]
                assert writer.put(f"k{i}", slow.__name__).status_code == 201
                assert reader.value(f"k{i}", consistency="strong") == slow.__name__.encode()
                assert reader.get(f"k{i}", consistency="eventual").status_code in (200, 404)
            assert last.name in others[0].alive()


def refused(answer):
    """Has the node given up asking the others? Such a write is surely not stored."""
    problem = answer.json()
    if problem.get("code") != "RF-CIRCUIT-OPEN":
        return False
    return answer.status_code == 503 and problem["write_outcome"] == "not_applied"


@pytest.mark.slow
def test_nodes_that_do_not_answer(configured):
    """S155: two of three nodes stand still. Soon the third one refuses writes at once; it does not let them wait for a timeout with an
    unknown outcome, as it does with the first one, whose 504 counts the replicas. When the two go on, it asks them again."""
    # With this max_ahead the clock's ceiling lasts for 30 s. A write that times out while it waits for the next one is not applied.
    # Each thread has its own circuit breakers, and each error closes the connection, so the next request could reach another thread.
    cluster = configured({"cluster.dead_after": "60s", "limits.request_timeout": "200ms", "clock.max_ahead": "1m", "node.threads": 1})
    n1, *others = cluster.nodes
    until(lambda: n1.put("k", "v", w=3).status_code == 201, "all replicas answer within the short timeout")
    for node in others:
        node.freeze()
    try:
        late = n1.put("k", "w")
        assert late.status_code == 504, late.text
        assert (late.json()["required"], late.json()["write_outcome"]) == (2, "unknown") and late.json()["acknowledged"] in (0, 1)
        until(lambda: refused(n1.put("k", "w")), "writes are refused")
        assert n1.metric("ringfort_circuits_opened_total") >= 2
        assert n1.request("GET", "/health/cluster?for=write").status_code == 503
    finally:
        for node in others:
            node.thaw()
    until(lambda: n1.put("k", "x", w=3).status_code == 201, "all are asked again")
    assert until(lambda: others[0].get("k", consistency="strong"), "a read within the short timeout").json()["value"] == "eA=="
