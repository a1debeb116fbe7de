"""Machines on one network, each in a namespace of its own, with a DNS server that the test controls. Nothing leads out of them. This needs root.

The nodes run on the files of `ringfort init`. The thread that makes the network stays in the namespace of its bridge until the end."""
import contextlib
import ipaddress
import json
import os
import socket
import struct
import subprocess
import threading

import pytest
import yaml
from harness.cluster import BIN, each, until
from harness.folders import Folder
from harness.netlib import enter, need_namespaces, run

HUB = 254  # the number of the machine with the bridge, the DNS server and the operator
RECORD_TYPES = {4: 1, 6: 28}  # A and AAAA
NO_SUCH_NAME = 3


def address(family, number):
    return f"10.9.0.{number}" if family == 4 else f"fd00:9::{number}"


class Dns:
    """Answers from `records`, {name: [address]}, unless it `is_silent`."""

    def __init__(self, host):
        self.records, self.is_silent = {}, False
        self.socket = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((host, 53))
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def answer(self, question):
        """RFC 1035, section 4.1."""
        labels, at = [], 12
        while question[at]:
            labels.append(question[at + 1:at + 1 + question[at]].decode().lower())
            at += 1 + question[at]
        (kind,), known = struct.unpack_from(">H", question, at + 1), self.records.get(".".join(labels))
        found = [one.packed for one in map(ipaddress.ip_address, known or []) if RECORD_TYPES[one.version] == kind]
        head = question[:2] + struct.pack(">5H", 0x8580 | (NO_SUCH_NAME if known is None else 0), 1, len(found), 0, 0)
        return head + question[12:at + 5] + b"".join(struct.pack(">3HIH", 0xC00C, kind, 1, 0, len(one)) + one for one in found)

    def serve(self):
        while (received := self.socket.recvfrom(512))[0]:
            if not self.is_silent:
                self.socket.sendto(self.answer(received[0]), received[1])

    def close(self):
        with contextlib.suppress(OSError):  # it reports that the socket is not connected, and wakes the reader all the same
            self.socket.shutdown(socket.SHUT_RD)
        self.thread.join()
        self.socket.close()


class Machine:
    """Its namespaces last as long as a process that waits for the end of its input."""

    def __init__(self, lan, number):
        self.lan, self.number, self.name, self.process = lan, number, f"n{number}", None
        self.dir = lan.dir / self.name
        mounts = " && ".join(f'mount --bind "$0/{file}" /etc/{file}' for file in ("resolv.conf", "hosts", "nsswitch.conf"))
        self.holder = subprocess.Popen(["unshare", "--net", "--mount", "sh", "-c", f"{mounts} && echo && exec cat", lan.folder.path],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline(), "the namespaces are made"
        self.run("ip", "link", "set", "lo", "up")

    def inside(self, *words):
        return ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", *map(str, words)]

    def run(self, *words, **options):
        done = run(*self.inside(*words), env=self.lan.environment, check=False, timeout=120, **options)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def take_addresses(self, number):
        self.run("ip", "-batch", "-", input="address flush dev eth0\nlink set eth0 up\n" + "".join(
            f"address add {address(family, number)}/{'24 dev eth0' if family == 4 else '64 dev eth0 nodad'}\n" for family in self.lan.families))

    def firewall(self, rule):
        self.run("nft", "-f", "-", input=f"table inet test {{\nchain input {{\ntype filter hook input priority 0\n{rule}\n}}\n}}\n")

    def configure(self, settings):
        config = self.dir / "ringfort.yaml"
        tree = yaml.safe_load(config.read_text())
        for name, value in settings.items():
            section, key = name.split(".")
            tree.setdefault(section, {})[key] = value
        config.write_text(yaml.safe_dump(tree))

    def start(self):
        """Linux divides CPU time between sessions (autogroups), so the node gets its own, like those of `ringfort dev up` in other tests."""
        with open(self.dir / "log", "wb") as log:
            self.process = subprocess.Popen(self.inside(BIN / "ringfortd", "--config", self.dir / "ringfort.yaml"), stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, start_new_session=True)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0, self.log()

    def log(self):
        return (self.dir / "log").read_text()

    def ask(self, path, body=None):
        """GET, or POST with a body, on the node's unix socket. Returns the body of the answer; empty while the node does not listen."""
        method, content = ("GET", "") if body is None else ("POST", json.dumps(body))
        assert self.process.poll() is None, self.log()
        with socket.socket(socket.AF_UNIX) as link, contextlib.suppress(FileNotFoundError, ConnectionError):
            link.connect(str(self.dir / "data/admin.sock"))
            link.sendall(f"{method} {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\nContent-Type: application/json\r\n"
                         f"Content-Length: {len(content)}\r\n\r\n{content}".encode())
            return json.loads(link.makefile("rb").read().partition(b"\r\n\r\n")[2] or "{}")
        return {}

    def state(self):
        """`ready`, or the reason why not."""
        health = self.ask("/health/ready")
        return health.get("reason", health.get("status"))

    def alive(self):
        return {node["name"] for node in self.ask("/admin/v1/status").get("nodes", []) if node["alive"]}

    def cli(self, *words, **options):
        """Runs the command line against this machine's node."""
        return self.run(BIN / "ringfort", *words, "--url", f"unix:{self.dir}/data/admin.sock", **options)

    def close(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        self.holder.communicate()


class Lan(contextlib.ExitStack):
    """Machine K is called nK.test. It has an address of each family. `patience` is the time-out of the C library's resolver, in seconds."""

    def __init__(self, size, families=(4, 6), patience=1):
        need_namespaces()
        if run("unshare", "--mount", "true", check=False).returncode != 0:
            pytest.skip("mount namespaces need root, outside a chroot")
        super().__init__()
        self.families, self.folder = families, Folder()
        self.dir = self.folder.path / "cluster"
        self.environment = {"PATH": os.environ["PATH"] + ":/usr/sbin", "HOME": str(self.folder.path)}
        for file, text in (("resolv.conf", f"nameserver {address(families[0], HUB)}\nsearch .\noptions timeout:{patience} attempts:1\n"),
                           ("hosts", "127.0.0.1 localhost\n"), ("nsswitch.conf", "hosts: files dns\n")):
            (self.folder.path / file).write_text(text)
        with contextlib.ExitStack() as undo:
            undo.push(self)
            self.push(lambda kind, *_: self.folder.release(kind is not None))
            self.hub = self.enter_context(contextlib.closing(Machine(self, HUB)))
            self.hub.run("ip", "link", "add", "eth0", "address", "02:00:00:00:00:01", "type", "bridge", "mcast_snooping", "0")
            self.hub.take_addresses(HUB)
            self.callback(enter, self.enter_context(open("/proc/thread-self/ns/net", "rb")))
            with open(f"/proc/{self.hub.holder.pid}/ns/net", "rb") as namespace:
                enter(namespace)
            self.dns = self.enter_context(contextlib.closing(Dns(address(families[0], HUB))))
            self.nodes = [self.add_machine(number) for number in range(1, size + 1)]
            undo.pop_all()

    def add_machine(self, number):
        machine = self.enter_context(contextlib.closing(Machine(self, number)))
        self.hub.run("ip", "link", "add", f"port{number}", "up", "master", "eth0", "type", "veth", "peer", "eth0", "netns", machine.holder.pid)
        self.move(machine, number)
        return machine

    def move(self, machine, number):
        """Gives a machine the addresses with that number, also in DNS."""
        machine.take_addresses(number)
        self.dns.records[f"{machine.name}.test"] = [address(family, number) for family in self.families]

    def init(self, host=lambda number: f"n{number}.test", settings=None):
        """Returns what `init` prints."""
        said = self.hub.run(BIN / "ringfort", "init", "lan", *(f"{node.name}={host(node.number)}" for node in self.nodes), "--dir", self.dir,
                            "--data-dir", "data")
        for node in self.nodes:
            node.configure({"node.threads": 2, "cluster.gossip_interval": "200ms", "limits.request_timeout": "20s", **(settings or {})})
        return said

    def start(self):
        for node in self.nodes:
            node.start()
        self.settle()

    def stop(self):
        each(Machine.stop, self.nodes)

    def settle(self):
        """Waits until all nodes are ready, and consider each other alive."""
        names = {node.name for node in self.nodes}
        until(lambda: all(node.state() == "ready" and node.alive() == names for node in self.nodes),
              lambda: f"one cluster: {[(node.state(), node.alive()) for node in self.nodes]}")

    def cli(self, *words, **options):
        """Runs the command line on the operator's machine, with the profile from `init`."""
        return self.hub.run(BIN / "ringfort", *words, "--profile", self.dir / "profile.yaml", **options)
