"""Nodes in their own network namespaces, joined by a bridge, so that packets are really lost.

Each node has its files from `ringfort dev`, but listens on an address in the bridge's network. The tests run in the
namespace of the bridge and always reach every node: firewall rules drop only packets between nodes. This needs root.

The bridge has a namespace of its own, too. An address that comes or goes in the machine's namespace makes every Chromium there
close its connections, also that of the console's tests."""
import ctypes
import itertools
import os
import re
import shutil
import subprocess

import pytest
from harness.cluster import Cluster, Node, until
from harness.faultlib import idle, ready

_numbers = itertools.count(os.getpid() % 200)
BRIDGE = 253  # the number of the bridge, as if it were a node
DOMAIN = "cluster.test"  # the nodes' certificates are valid for all names in it
SEEDS_MAX = 16
CLONE_NEWNET = 0x40000000


def run(*words, check=True, **kwargs):
    return subprocess.run(words, check=check, capture_output=True, text=True, **kwargs)


def need_namespaces():
    """Skips the test, with a reason, where namespaces are not available."""
    if os.geteuid() != 0 or shutil.which("ip") is None or shutil.which("nft") is None:
        pytest.skip("needs root, iproute2 and nftables for network namespaces")
    probe = f"rf-probe-{os.getpid()}"
    if run("ip", "netns", "add", probe, check=False).returncode != 0:
        pytest.skip("network namespaces are not allowed here")
    run("ip", "netns", "del", probe)


def inside(namespace, *words):
    """The command line that runs `words` in a network namespace. `ip netns exec` and `ip -n` also remount /sys, which
    fails in a chroot whose root is not a mount point."""
    return ["nsenter", f"--net=/run/netns/{namespace}", *words]


def enter(namespace):
    """Moves this thread into the network namespace of an open file. Threads and processes that it starts later are there, too."""
    if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class NamespacedCluster(Cluster):
    """Nodes at 10.213.K.1, .2 and so on. The tests use 10.213.K.254 on the bridge. `ringfort dev` starts nodes only on
    loopback, so this class starts them itself; `dev kill` and `dev down` find them by their pid files. The thread that
    makes the cluster stays in the bridge's namespace until it closes the cluster."""

    def __init__(self, **kwargs):
        self.home = open("/proc/thread-self/ns/net", "rb")
        self.k, self.bridge = self.make_namespace()
        self.net, self.processes, self.n_spaces = f"10.213.{self.k}", [], 0
        try:
            with open(f"/run/netns/{self.bridge}", "rb") as namespace:
                enter(namespace)
            run("ip", "link", "set", "lo", "up")
            run("ip", "link", "add", self.bridge, "type", "bridge")
            run("ip", "addr", "add", f"{self.host(BRIDGE)}/24", "dev", self.bridge)
            run("ip", "link", "set", self.bridge, "address", self.mac(BRIDGE), "up")
            super().__init__(start=False, **kwargs)
            for node in self.nodes:
                self.connect(node)
            self.start_all()
        except BaseException:
            self.remove_network()
            raise

    @staticmethod
    def make_namespace():
        """Creates the namespace for a bridge with a free number. It has the bridge's name."""
        for k in itertools.islice(_numbers, 250):
            bridge = f"rfb{k % 250}"
            made = run("ip", "netns", "add", bridge, check=False)
            if made.returncode == 0:
                return k % 250, bridge
            assert "exists" in made.stderr, made.stderr
        raise AssertionError("no free number for a bridge")

    def host(self, number):
        return f"{self.net}.{number + 1}"

    def mac(self, number):
        return f"02:52:46:00:{self.k:02x}:{number + 1:02x}"

    def namespace(self, i):
        return f"rf{self.k}n{i + 1}"

    def neighbour(self, number):
        """The command of `ip` that makes a node known without ARP. Linux keeps at most 1,024 learned neighbours for all
        namespaces together, and 60 nodes need 3,600. Permanent ones do not count."""
        return f"neigh replace {self.host(number)} lladdr {self.mac(number)} dev eth0 nud permanent"

    def configure(self, i, commands):
        run(*inside(self.namespace(i), "ip", "-batch", "-"), input="\n".join(commands) + "\n")

    def connect(self, node):
        """Gives the next node its namespace, and a certificate for its address."""
        space, outer, host = self.namespace(node.number), f"rfv{self.k}n{node.number + 1}", self.host(node.number)
        assert node.number == self.n_spaces < min(self.room, BRIDGE)
        run("ip", "netns", "add", space)
        self.n_spaces += 1
        run("ip", "link", "add", outer, "type", "veth", "peer", "name", "eth0", "netns", space)
        run("ip", "link", "set", outer, "master", self.bridge, "up")
        self.configure(node.number, [f"addr add {host}/24 dev eth0", "link set lo up",
                                     f"link set eth0 address {self.mac(node.number)} up",
                                     *(self.neighbour(other) for other in (*range(self.room), BRIDGE) if other != node.number)])
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", "30",
            "-config", "/dev/null", "-subj", f"/CN={node.name}", "-CA", self.dir / "ca.crt", "-CAkey", self.dir / "ca.key",
            "-addext", f"subjectAltName=URI:ringfort://dev/node/{node.name},IP:{host},DNS:*.{DOMAIN}",
            "-addext", "extendedKeyUsage=serverAuth,clientAuth", "-keyout", node.dir / "node.key", "-out", node.dir / "node.crt")

    def launch(self, node):
        """Starts a node, and does not wait for it. The seeds are nodes that the cluster has now."""
        config, host = node.dir / "ringfort.yaml", self.host(node.number)
        seeds = ", ".join(f'"{self.host(one.number)}:{one.peer_port}"' for one in self.nodes[:SEEDS_MAX])
        text = re.sub(r"seeds: \[.*\]", f"seeds: [{seeds}]", config.read_text())
        config.write_text(re.sub("listen: .*", f'listen: {{client: "{host}:{node.port}", peer: "{host}:{node.peer_port}"}}', text))
        with open(node.dir / "log", "a") as log:
            process = subprocess.Popen(inside(self.namespace(node.number), self.programs / "ringfortd", "--config", config),
                                       stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        self.processes.append(process)
        (node.dir / "pid").write_text(f"{process.pid}\n")
        return process

    def start(self, node):
        process = self.launch(node)
        until(lambda: process.poll() is not None or ready(node), f"{node.name} is ready", 120)
        assert process.poll() is None, node.log()[-2000:]

    def lose_disk(self, node):
        node.kill()
        shutil.rmtree(node.dir / "data")
        node.start()
        until(lambda: [one["state"] for one in node.status()["nodes"] if one["name"] == node.name] == ["normal"],
              f"{node.name} has its data again", 300)
        idle(self)

    def add_spare(self, rack):
        node = Node(self, self.n_spaces)
        node.dir.mkdir(0o700)
        text = (self.nodes[0].dir / "ringfort.yaml").read_text()
        (node.dir / "ringfort.yaml").write_text(re.sub(r"name: n\d+, rack: \w+", f"name: {node.name}, rack: {rack}", text))
        (self.dir / "cluster").write_text(f"{node.number + 1} {self.port}\n")
        self.connect(node)
        self.nodes.append(node)
        node.start()
        return node

    def close(self, has_failed=False):
        try:
            super().close(has_failed)
        finally:
            self.remove_network()

    def remove_network(self):
        """Also ends the nodes that still run."""
        for process in self.processes:
            process.kill()
            process.wait()
        if self.home.closed:  # a start that fails comes here twice, and the names may be another test's by now
            return
        with self.home:
            enter(self.home)
        for namespace in (*map(self.namespace, range(self.n_spaces)), self.bridge):
            run("ip", "netns", "del", namespace, check=False)


class PartitionedCluster(NamespacedCluster):
    """Three nodes that lose each other's packets."""

    def cut(self, source, target):
        """Drops all packets from node `source` to node `target` without an error, as a broken switch does. The other
        direction stays open."""
        run(*inside(self.namespace(source), "ip", "neigh", "replace", f"{self.net}.{target + 1}", "lladdr",
                    "02:00:00:00:00:99", "dev", "eth0", "nud", "permanent"))

    def isolate(self, i):
        for other in range(3):
            if other != i:
                self.cut(i, other)
                self.cut(other, i)

    def lose(self, percent):
        """Drops this share of the packets from other nodes at random, on each node."""
        for i in range(3):
            others = ", ".join(f"{self.net}.{other + 1}" for other in range(3) if other != i)
            run(*inside(self.namespace(i), "nft",
                        "add table ip loss; flush table ip loss; "
                        "add chain ip loss input { type filter hook input priority 0; }; "
                        f"add rule ip loss input ip saddr {{ {others} }} numgen random mod 100 <= {percent - 1} drop"))

    def heal(self):
        for i in range(3):
            run(*inside(self.namespace(i), "nft", "flush ruleset"))
            self.configure(i, [self.neighbour(other) for other in range(3) if other != i])


def alive_is(node, names):
    until(lambda: node.alive() == set(names), f"{node.name} believes {sorted(names)} alive")
