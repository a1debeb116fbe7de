"""A real HAProxy in TCP mode, as a stand-in for any load balancer that forwards connections, such as a Kubernetes Service."""
import contextlib
import socket
import subprocess

from harness.cluster import free_ports, until

CONFIG = """global
    maxconn 300
    nbthread 1
defaults
    mode tcp
    retries 0
    timeout connect 10m
    timeout client 10m
    timeout server 10m
listen nodes
    bind 127.0.0.1:{port}
    balance roundrobin
"""


def is_listening(port):
    with socket.socket() as one:
        return one.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def tcp_balancer(folder, ports, hosts=None):
    """Yields the URL of a round-robin balancer for these ports, which are on loopback unless `hosts` has their addresses. It has no health checks,
    like one that has not noticed a failure yet."""
    servers = zip(hosts or ["127.0.0.1"] * len(ports), ports, strict=True)
    port, config = free_ports(1), folder / "haproxy.cfg"
    config.write_text(CONFIG.format(port=port) + "".join(f"    server s{i} {host}:{one}\n" for i, (host, one) in enumerate(servers)))
    with subprocess.Popen(["/usr/sbin/haproxy", "-db", "-f", config], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            until(lambda: is_listening(port), "HAProxy listens")
            yield f"https://127.0.0.1:{port}"
        finally:
            process.kill()
