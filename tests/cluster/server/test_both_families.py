"""IPv4 and IPv6 on loopback, without root. test_dns.py has real networks."""
import socket

from harness.cluster import Cluster
from harness.edge import has_ipv6, start_fails


def test_star_listens_on_both_families():
    """Others are told the host of the peer address. A port that is taken in one family only is refused. A machine without IPv6 serves IPv4."""
    hosts = ("127.0.0.1", "::1") if has_ipv6() else ("127.0.0.1",)
    with Cluster(1, start=False) as cluster:
        (node,) = cluster.nodes
        node.configure({"listen.client": f'"*:{node.port}"'})
        with socket.create_server((hosts[-1], node.port), family=socket.AF_INET6 if has_ipv6() else socket.AF_INET):
            code, said = start_fails(node.dir / "ringfort.yaml")
        assert code == 1 and "Address already in use" in said
        node.start()
        for host in hosts:
            socket.create_connection((host, node.port)).close()
        assert node.status()["nodes"][0]["client"] == f"127.0.0.1:{node.port}"
