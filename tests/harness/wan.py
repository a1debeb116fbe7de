"""Nodes in network namespaces whose regions are far apart. Packets between regions are routed through the namespace of the bridge,
and there through a device that delays them (tests/fault/wan.c). The tests reach every node at once, as a client in its region would."""
import pathlib
import re
import subprocess

import pytest
from harness.cluster import ROOT
from harness.netlib import BRIDGE, NamespacedCluster, need_namespaces, run


def need_wan():
    need_namespaces()
    if not pathlib.Path("/dev/net/tun").exists():
        pytest.skip("needs /dev/net/tun to delay packets")


class WanCluster(NamespacedCluster):
    """`layout` has the region of each node that the cluster will ever have; the first `nodes` of them found it."""

    def __init__(self, layout, nodes, settings=None, round_trip_ms=80):
        self.layout, self.round_trip_ms, self.cuts = layout, round_trip_ms, []
        super().__init__(nodes=nodes, room=len(layout), settings=settings)

    def lay_line(self):
        run("cc", "-O2", "-o", self.folder.path / "wan", ROOT / "tests/fault/wan.c")
        run("ip", "tuntap", "add", "wan", "mode", "tun")
        self.processes.append(subprocess.Popen([self.folder.path / "wan", "wan", str(self.round_trip_ms * 500)]))
        settings = pathlib.Path("/proc/sys/net/ipv4")
        (settings / "ip_forward").write_text("1")
        for name in ("rp_filter", "send_redirects"):
            for file in settings.glob(f"conf/*/{name}"):
                file.write_text("0")
        run("ip", "-batch", "-", input=f"link set wan txqueuelen 10000 up\nroute add default dev wan table 39\n"
                                       f"rule add iif {self.bridge} table 39 priority 100\n")

    def connect(self, node):
        if node.number == 0:
            self.lay_line()
        super().connect(node)
        node.configure({"node.region": self.layout[node.number]})
        far = [other for other, region in enumerate(self.layout) if region != self.layout[node.number]]
        self.configure(node.number, [f"route add {self.host(other)} via {self.host(BRIDGE)}" for other in far])

    def cut(self, region):
        """Drops all packets to and from the region, without an error."""
        self.cuts = [f"{way} {self.host(number)} iif {self.bridge} blackhole priority 10"
                     for number, its in enumerate(self.layout) if its == region for way in ("from", "to")]
        run("ip", "-batch", "-", input="".join(f"rule add {rule}\n" for rule in self.cuts))

    def cut_between(self, nodes, others):
        """Drops the packets between these nodes and those of another region. All other routes stay."""
        self.cuts = [f"from {self.host(a.number)} to {self.host(b.number)} iif {self.bridge} blackhole priority 10"
                     for one in nodes for other in others for a, b in ((one, other), (other, one))]
        run("ip", "-batch", "-", input="".join(f"rule add {rule}\n" for rule in self.cuts))

    def heal(self):
        run("ip", "-batch", "-", input="".join(f"rule del {rule}\n" for rule in self.cuts))

    def wan_bytes(self):
        """What has passed between regions, with the headers of IP, TCP and TLS."""
        return int(re.search(r"\bwan: *(\d+)", pathlib.Path("/proc/thread-self/net/dev").read_text())[1])
