"""etc/haproxy.cfg works with a real HAProxy (S15), which only needs /health/ready."""
import json
import os
import pathlib
import signal
import subprocess
import threading

import pytest
import requests
from harness.cluster import Cluster, free_ports, until
from harness.edge import make_cert, reconfigure

CONFIG = pathlib.Path(__file__).parents[3] / "etc/haproxy.cfg"
pytestmark = pytest.mark.needs("haproxy")


@pytest.fixture
def balanced(tmp_path, request):
    """A cluster with a load balancer, and a session with the balancer's address. The parameter replaces a text of its configuration."""
    port = free_ports(1)
    with Cluster() as cluster:
        crt, key = make_cert(cluster.dir, "ringfort://dev/role/site", tmp_path / "site")
        (tmp_path / "site.pem").write_text(crt.read_text() + key.read_text())
        text = CONFIG.read_text()
        for old, new in ((":443 ", f"127.0.0.1:{port} "), ("/etc/haproxy", str(tmp_path)), ("/etc/ringfort", str(cluster.dir)),
                         *((f"10.0.0.{i + 1}:7443", f"127.0.0.1:{node.port}") for i, node in enumerate(cluster.nodes))):
            assert old in text
            text = text.replace(old, new)
        text = text.replace(*getattr(request, "param", ("", "")))
        (tmp_path / "haproxy.cfg").write_text(text)
        proxy = subprocess.Popen(["haproxy", "-db", "-f", tmp_path / "haproxy.cfg"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        session = requests.Session()
        session.trust_env, session.verify = False, str(cluster.dir / "ca.crt")
        session.headers["Authorization"] = f"Bearer {cluster.token}"
        yield cluster, session, f"https://127.0.0.1:{port}"
        proxy.terminate()
        proxy.wait()


def answers(session, url):
    try:
        return session.get(url + "/health/ready", timeout=30).status_code == 200
    except requests.exceptions.ConnectionError:
        return False


def is_left_out(node, done):
    """Returns whether the node coordinates nothing while the client makes ten more steps."""
    before, steps = node.metric("ringfort_coordinated_requests_total"), len(done)
    until(lambda: len(done) > steps + 10, "the client goes on")
    return node.metric("ringfort_coordinated_requests_total") == before


def test_restarts_are_not_noticed(balanced):
    """S15, S14, S133: no request fails while one node after the other restarts and a client writes and reads. A node stops
    when the balancer sends it nothing any more; the second signal ends its drain_delay."""
    cluster, session, url = balanced
    for node in cluster.nodes:
        reconfigure(node, {"limits.drain_delay": "10m"})
    until(lambda: answers(session, url), "the balancer finds the nodes")
    over, failed, done = threading.Event(), [], []

    def load():
        while not over.is_set():
            key = f"k{len(done)}"
            for answer in (session.post(url + "/api/v1/item", json={"key": key, "value": "dg=="}),
                           session.get(url + "/api/v1/item", params={"key": key, "consistency": "strong"})):
                failed.extend([answer.text] if answer.status_code not in (200, 201) else [])
            done.append(key)

    client = threading.Thread(target=load)
    client.start()
    for node in cluster.nodes:
        os.kill(node.pid, signal.SIGTERM)
        until(lambda: is_left_out(node, done), f"{node.name} gets no requests")
        before = len(done)
        node.stop()
        node.start()
        until(lambda: len(done) > before + 20, "the client goes on")
    over.set()
    client.join()
    for node in cluster.nodes:
        node.kill()  # without the drain_delay
    assert not failed, failed[:3]


def test_a_dead_node_is_left_out(balanced):
    """S15, S133: after kill -9 of a node the balancer sends its requests to the others."""
    cluster, session, url = balanced
    until(lambda: answers(session, url), "the balancer finds the nodes")
    cluster.nodes[1].kill()
    until(lambda: all(answers(session, url) for _ in range(20)), "no request goes there any more")
    until(lambda: all(session.post(url + "/api/v1/item", json={"key": "k", "value": "dg=="}).status_code == 201 for _ in range(20)),
          "writes go on")


@pytest.mark.parametrize("balanced", [("client 75s\n    timeout server 10s", "client 1s\n    timeout server 1s")], indirect=True)
def test_waiting(balanced):
    """D25: a request that waits for a change may take longer than others."""
    cluster, session, url = balanced
    until(lambda: answers(session, url), "the balancer finds the nodes")
    for path in ("/api/v1/item?key=waiting&", "/api/v1/tables/default/items/waiting?"):
        assert session.get(f"{url}{path}wait=3s&after=none").status_code == 304
    cursor = json.loads(cluster.ask(cluster.nodes[0], "changes", "--once", "--prefix", "quiet").splitlines()[-1])["cursor"]
    assert session.post(f"{url}/api/v1/tables/default/changes", json={"cursor": cursor, "prefix": "quiet", "wait": "3s"}).ok


@pytest.mark.parametrize("balanced", [("default-server ", "default-server alpn h2 check-alpn http/1.1 ")], indirect=True)
def test_http2(balanced):
    """S15: the balancer may use HTTP/2 to the nodes; its checks name no host, so they need HTTP/1.1."""
    cluster, session, url = balanced
    until(lambda: answers(session, url), "the balancer finds the nodes")
    value = "eHh4" * 100_000
    for i in range(20):
        assert session.post(url + "/api/v1/item", json={"key": f"h{i}", "value": value}).status_code == 201
        assert session.get(url + "/api/v1/item", params={"key": f"h{i}", "consistency": "strong"}).json()["value"] == value
