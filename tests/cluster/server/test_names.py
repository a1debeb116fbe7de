"""Seeds that are DNS names, and nodes that get new addresses (docs/operating.md). Every node has its own mount
namespace with an /etc/hosts of the test, and its own loopback address for peers. All use the same port, as behind one
name."""
import re
import shutil
import signal
import socket
import subprocess

import pytest
from harness.cluster import BIN, Cluster, attempt, until
from harness.edge import has_ipv6

NAME = "seeds.test"


def may_mount():
    return subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode == 0


pytestmark = pytest.mark.skipif(not may_mount(), reason="mount namespaces need root")


class Named:
    """A cluster whose only seed is a name."""

    def __init__(self, hosts):
        self.cluster, self.hosts, self.running = Cluster(), hosts, []
        self.nodes, self.port = self.cluster.nodes, self.cluster.nodes[0].peer_port
        for node in self.nodes:
            node.stop()
            shutil.rmtree(node.dir / "data")
        self.change(r"seeds: \[.*?\]", lambda _: f'seeds: ["{NAME}:{self.port}"]')

    def change(self, pattern, text):
        for number, node in enumerate(self.nodes):
            config = node.dir / "ringfort.yaml"
            config.write_text(re.sub(pattern, text(number), config.read_text()))

    def move(self, network):
        """Gives every node a new address, and sets the addresses of the name."""
        self.change(r'peer: "[^"]*"', lambda number: f'peer: "127.0.{network}.{number + 1}:{self.port}"')
        self.list_nodes(network, range(3))

    def list_nodes(self, network, numbers):
        """Sets the addresses of the name; no node listens at the first one. The file is overwritten in place, because
        it is mounted."""
        lines = ["127.0.0.1 localhost", f"::1 {NAME}"] + [f"127.0.{network}.{number + 1} {NAME}" for number in numbers]
        self.hosts.write_text("\n".join(lines) + "\n")

    def start(self):
        for node in self.nodes:
            command = f"mount --bind {self.hosts} /etc/hosts && exec '{BIN}/ringfortd' --config {node.dir}/ringfort.yaml"
            with open(node.dir / "log", "ab") as log:
                self.running.append(subprocess.Popen(["unshare", "-m", "sh", "-c", command], stdin=subprocess.DEVNULL,
                                                     stdout=subprocess.DEVNULL, stderr=log))

    def stop(self):
        for process in self.running:
            process.send_signal(signal.SIGTERM)
        assert [process.wait(60) for process in self.running] == [0] * len(self.running)
        self.running = []

    def close(self):
        for process in self.running:
            process.kill()
            process.wait()
        self.cluster.close()

    def status(self, node):
        try:
            answer = node.request("GET", "/admin/v1/status")
            return answer.json() if answer.status_code == 200 else None
        except OSError:
            return None

    def wait_together(self):
        """Waits until all nodes are ready, in one cluster, and consider each other alive."""
        def together():
            all_status = [self.status(node) for node in self.nodes]
            return (all(one and one["state"] == "ready" for one in all_status) and len({one["cluster_id"] for one in all_status}) == 1
                    and all({n["name"] for n in one["nodes"] if n["alive"]} == {"n1", "n2", "n3"} for one in all_status))
        until(together, "one cluster of three")


@pytest.mark.slow
def test_one_name_then_new_addresses(tmp_path):
    """S24: nodes with one name as their only seed form one cluster, although the name lists them one after the other,
    behind an address without a node. Then all nodes get new addresses at once, and find each other through the name."""
    named = Named(tmp_path / "hosts")
    n1, n2, n3 = named.nodes
    try:
        named.move(1)
        named.list_nodes(1, [0])
        named.start()
        until(lambda: all("event=started" in node.log().rpartition("event=stopped")[2] for node in named.nodes), "all are started")
        until(lambda: all(f"event=seed_fails" in node.log() for node in named.nodes), "the seed that fails is in the log")
        assert all(named.status(node)["cluster_id"].strip("0") == "" for node in named.nodes)
        named.hosts.write_text("\n".join(f"127.0.1.{number + 1} {NAME}" for number in range(3)) + "\n")
        named.wait_together()
        assert n1.put("moved", "v").status_code == 201
        named.stop()
        named.move(2)
        named.hosts.write_text("\n".join(f"127.0.2.{number + 1} {NAME}" for number in range(3)) + "\n")
        named.start()
        named.wait_together()
        for node in named.nodes:
            until(lambda: node.get("moved", consistency="strong").status_code == 200, "strong reads work")
    finally:
        named.close()


@pytest.mark.slow
def test_every_address_of_a_name_is_tried(tmp_path):
    """A member that advertises a name is reached although no node listens at the name's first address."""
    named = Named(tmp_path / "hosts")
    # The resolver sorts addresses by the prefix that they share with 127.0.0.1.
    dead_first = "".join(f"127.0.0.{n + 1} n{n}.test\n127.0.1.{n} n{n}.test\n" for n in (1, 2, 3))
    try:
        named.move(1)
        named.change(r"(listen: .*)", lambda number: rf'\1\nadvertise: {{peer: "n{number + 1}.test:{named.port}"}}')
        named.change(r"seeds: \[.*?\]", lambda _: "seeds: [" + ", ".join(f'"n{number}.test:{named.port}"' for number in (1, 2, 3)) + "]")
        named.hosts.write_text(dead_first)
        named.start()
        until(lambda: all(named.status(node) for node in named.nodes), "all answer")
        named.hosts.write_text("".join(f"127.0.1.{number + 1} n{number + 1}.test\n" for number in range(3)))
        named.wait_together()  # a seed that does not answer delays a first start
        named.hosts.write_text(dead_first)
        found = subprocess.run(["unshare", "-m", "sh", "-c", f"mount --bind {named.hosts} /etc/hosts && getent ahosts n1.test"],
                               capture_output=True, text=True, check=True)
        assert found.stdout.split()[0] == "127.0.0.2"
        named.stop()
        named.start()
        named.wait_together()
        for node in named.nodes:
            until(lambda: node.put("k", "v", w=3).status_code == 201, "it reaches both others")
    finally:
        named.close()


def accepts(host, port):
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as one:
        return one.connect_ex((host, port)) == 0


def test_listen_binds_every_address_of_a_name(tmp_path):
    """Both families, an address that the file names twice, and one that this machine does not have. A port that is taken at only one
    of the addresses is refused."""
    own = ["127.0.3.1", "127.0.3.2", *(["::1"] if has_ipv6() else [])]
    hosts = tmp_path / "hosts"
    hosts.write_text("".join(f"{address} own.test\n" for address in ("192.0.2.1", *own, own[0])) + "127.0.0.1 own.test\n")
    with Cluster(nodes=1) as cluster:
        node, config = cluster.nodes[0], cluster.nodes[0].dir / "ringfort.yaml"
        node.stop()
        config.write_text(re.sub(r"listen: .*", f'listen: {{client: "own.test:{node.port}", peer: "own.test:{node.peer_port}"}}\n'
                                 f'advertise: {{client: "127.0.0.1:{node.port}", peer: "127.0.0.1:{node.peer_port}"}}', config.read_text()))
        command = ["unshare", "-m", "sh", "-c", f"mount --bind {hosts} /etc/hosts && exec '{BIN}/ringfortd' --config {config}"]
        with socket.create_server((own[1], node.port)):
            refused = subprocess.run(command, capture_output=True, text=True, timeout=60)
        assert refused.returncode == 1 and "Address already in use" in refused.stderr, refused.stderr
        with open(node.dir / "log", "ab") as log, subprocess.Popen(command, stderr=log) as process:
            try:
                until(lambda: attempt(node.request, "GET", "/health/ready"), "the node is ready")
                assert [(host, port) for host in own for port in (node.port, node.peer_port) if not accepts(host, port)] == []
            finally:
                process.terminate()
        assert process.returncode == 0


@pytest.mark.slow
@pytest.mark.skipif(not has_ipv6(), reason="needs IPv6")
@pytest.mark.parametrize("one_name", [True, False], ids=["one name", "a name for each"])
def test_names_with_both_families(tmp_path, one_name):
    """Each node has an IPv4 and an IPv6 address, and listens on the first only."""
    named = Named(tmp_path / "hosts")
    names = [NAME if one_name else f"n{number}.test" for number in (1, 2, 3)]
    # Nobody listens at these IPv6 addresses, and connections to them stay on this machine.
    named.hosts.write_text("".join(f"::ffff:127.0.9.{number} {name}\n127.0.1.{number} {name}\n" for number, name in enumerate(names, 1)))
    try:
        named.change(r'peer: "[^"]*"', lambda number: f'peer: "127.0.1.{number + 1}:{named.port}"')
        named.change(r"seeds: \[.*?\]", lambda _: "seeds: [" + ", ".join(f'"{name}:{named.port}"' for name in sorted(set(names))) + "]")
        named.start()
        named.wait_together()
        assert all("seed=[::ffff:127.0.9." in node.log() for node in named.nodes)
        assert [node["state"] for node in named.nodes[0].status()["nodes"]] == ["normal"] * 3
    finally:
        named.close()
