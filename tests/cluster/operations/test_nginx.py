"""etc/nginx.conf works with a real nginx, and repeats no write that a node may have performed."""
import contextlib
import json
import os
import subprocess

import pytest
from harness.clients import silent
from harness.cluster import ROOT, Node, attempt, free_ports, until
from harness.edge import make_cert
from harness.proxy import Proxy

pytestmark = pytest.mark.needs("nginx")
ITEMS = "/api/v1/tables/default/items/"
AROUND = """daemon off; master_process off; pid pid; events {}
http {
    access_log off; gzip on; gzip_types *;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    include ringfort.conf;
}"""


@contextlib.contextmanager
def balancer(cluster, folder, urls=None, name="localhost", timeout="60s"):
    """Yields a Node that leads to nginx. Only a test of the timeouts has short ones."""
    port, text = free_ports(1), (ROOT / "etc/nginx.conf").read_text()
    (folder / "site.pem").write_text("".join(file.read_text() for file in make_cert(cluster.dir, "ringfort://dev/role/site", folder / "site")))
    for old, new in (("listen 443", f"listen 127.0.0.1:{port}"), ("/etc/nginx/", ""), ("/etc/ringfort/ca.crt", f'"{cluster.dir}/ca.crt"'),
                     ("db.example.com", name), ("read_timeout 10s", f"read_timeout {timeout}"), ("connect_timeout 1s", "connect_timeout 5s"),
                     *((f"10.0.0.{i + 1}:7443", url.removeprefix("https://")) for i, url in enumerate(urls or [node.url for node in cluster.nodes]))):
        assert old in text
        text = text.replace(old, new)
    (folder / "ringfort.conf").write_text(text)
    (folder / "nginx.conf").write_text(AROUND)
    front = Node(cluster, 0)
    front.url = f"https://127.0.0.1:{port}"
    with subprocess.Popen(["/usr/sbin/nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr", "-g", "error_log stderr;"]) as nginx, front.session:
        try:
            until(lambda: nginx.poll() is not None or attempt(front.request, "TRACE", "/") is not None, "nginx listens")  # it refuses that itself
            yield front
        finally:
            nginx.kill()


def test_requests_pass_unchanged(shared, tmp_path):
    """The largest value, the longest key, one that looks like a path, and conditions."""
    with balancer(shared, tmp_path) as front:
        large = os.urandom(8 << 20)
        assert front.put("&" * 2048, large).status_code == 201 and front.value("&" * 2048, consistency="strong") == large
        path = ITEMS + "a%2F%2F..%2Fb%20%25"
        assert front.request("PUT", path, data=b"v" * 99).ok and front.value("a//../b %", consistency="strong") == b"v" * 99
        condition = {"If-Match": front.request("GET", path + "?consistency=strong").headers["ETag"]}
        assert [front.request("DELETE", path, headers=condition).ok for _ in range(2)] == [True, False]


def test_only_reads_are_repeated_after_a_lost_answer(shared, tmp_path):
    """A second try of these writes would get 412 `not_applied`, although the first one has taken effect."""
    with Proxy(shared) as losing:
        losing.rule = lambda request: request.forward() and None
        for method, headers, status, stored in (("PUT", {"If-None-Match": "*"}, 502, b"v"), ("GET", {}, 200, b"v"), ("DELETE", {"If-Match": "*"}, 502, None)):
            with balancer(shared, tmp_path, [losing.url, *(node.url for node in shared.nodes[1:])]) as front:
                answer = front.request(method, ITEMS + "lost" + "?consistency=strong" * (method == "GET"), headers=headers, data=b"v" * (method == "PUT"))
            assert (answer.status_code, losing.requests[-1].method) == (status, method)
            assert shared.nodes[0].value("lost", consistency="strong") == stored


def test_a_write_leaves_a_node_that_never_got_it(shared, tmp_path):
    """One node refuses the connection, and one is silent."""
    with silent() as frozen:
        for number, url in enumerate((f"https://127.0.0.1:{free_ports(1)}", frozen)):
            with balancer(shared, tmp_path, [url, *(node.url for node in shared.nodes[1:])]) as front:
                assert front.request("PUT", f"{ITEMS}moved%2F{number}", data=b"v" * 99999, headers={"If-None-Match": "*"}).ok
            assert shared.nodes[0].value(f"moved/{number}", consistency="strong") == b"v" * 99999


def test_waiting(shared, tmp_path):
    """A request that waits for a change may take longer than others, and is sent once."""
    with Proxy(shared) as proxy, balancer(shared, tmp_path, [proxy.url] * 3, timeout="1s") as front:
        assert front.get("waiting", wait="2s", after="none").status_code == 304 and len(proxy.requests) == 1
        cursor = json.loads(shared.ask(shared.nodes[0], "changes", "--once", "--prefix", "quiet").splitlines()[-1])["cursor"]
        assert front.request("POST", "/api/v1/tables/default/changes", json={"cursor": cursor, "prefix": "quiet", "wait": "2s"}).ok


def test_certificates_are_checked(shared, tmp_path):
    """A node without the name gets no token."""
    with balancer(shared, tmp_path, name="other.test") as front:
        assert front.get("k").status_code == 502
