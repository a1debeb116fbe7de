"""Clusters of any size in three racks, from the files that `ringfort init` and `cert node` write. Waiting is cheap enough for hundreds of nodes."""
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import time

import yaml
from harness.cluster import BIN, Node, free_ports
from harness.folders import Folder

RACKS = ("r1", "r2", "r3")


class Member(Node):
    def __init__(self, fleet, number, rack=None):
        super().__init__(fleet, number)
        self.rack, self.programs, self.process = rack or RACKS[number % len(RACKS)], fleet.programs, None

    @property
    def pid(self):
        return self.process.pid

    def configure(self, settings):
        file = self.dir / "ringfort.yaml"
        config = yaml.safe_load(file.read_text())
        for name, value in settings.items():
            section, key = name.split(".")
            config.setdefault(section, {})[key] = value
        file.write_text(yaml.safe_dump(config))

    def install(self, programs):
        """The next start runs these programs and their plugins."""
        self.programs = programs
        self.configure({"plugins.dir": f"{programs.resolve().parent}/lib/ringfort/plugins"})

    def start(self):
        """Does not wait."""
        with open(self.dir / "log", "ab") as log:
            self.process = subprocess.Popen([self.programs / "ringfortd", "--config", self.dir / "ringfort.yaml"],
                                            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=log)

    def kill(self):
        self.cluster.end([self])

    def stop(self):
        self.cluster.end([self], signal.SIGTERM)

    def wipe(self):
        shutil.rmtree(self.dir / "data")

    def json(self, path, method="GET", body=None):
        """The body of the answer; empty when there is none. It comes through the node's unix socket, which costs no handshake."""
        connection = http.client.HTTPConnection("localhost")
        try:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(120)
            connection.sock.connect(str(self.dir / "data/admin.sock"))
            connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"} if body else {})
            return json.load(connection.getresponse())
        except (OSError, http.client.HTTPException):
            return {}
        finally:
            connection.close()


class Fleet:
    """`with Fleet(room) as fleet:` has three nodes that run, and ports for `room`. Each has one request thread, since they share the machine.
    `patience_s` limits each wait."""

    def __init__(self, room, settings=None, programs=BIN, patience_s=120):
        self.settings, self.programs, self.patience_s = {"node.threads": 1, **(settings or {})}, programs, patience_s
        self.folder, self.port, self.nodes = Folder(), free_ports(2 * room), []
        self.dir = self.folder.path / "cluster"
        self.on_wait = lambda text: None

    def __enter__(self):
        try:
            self.cli("init", "fleet", *(f"n{i + 1}=127.0.0.1:{self.port + 2 * i}@{rack}" for i, rack in enumerate(RACKS)),
                     "--dir", self.dir, "--data-dir", "data")
            self.token = (self.dir / "token").read_text().strip()
            self.start([self.add() for _ in RACKS])
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, kind, *error):
        self.end(self.running())
        reports = [f"{node.name}: {line}" for node in self.nodes if (node.dir / "log").exists() for line in node.log().splitlines()
                   if "Sanitizer" in line or "runtime error:" in line or "panic:" in line]
        if (kind or reports) and not Folder.wait_for_verdict:  # the ends of hundreds of logs would bury the error
            print(self.folder.keep().partition("\n")[0], flush=True)
        self.folder.release(has_failed=False)
        assert not reports, reports

    def host(self, number):
        return "127.0.0.1"

    def running(self):
        return [node for node in self.nodes if node.process is not None]

    def rack(self, name):
        return [node for node in self.nodes if node.rack == name]

    def environment(self, nodes=None):
        """In which the command line asks these nodes, or the first three that run."""
        urls = ",".join(node.url for node in nodes or self.running()[:3])
        return {**os.environ, **({"RINGFORT_URL": urls, "RINGFORT_CA": str(self.dir / "ca.crt"), "RINGFORT_TOKEN": self.token} if urls else {})}

    def cli(self, *words, code=0, nodes=None):
        """Runs the command line of this build, and returns what it prints. With `code=None`, returns the exit code before that."""
        done = subprocess.run([BIN / "ringfort", *words], env=self.environment(nodes), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=self.patience_s)
        assert code in (None, done.returncode), f"{words} ends with {done.returncode}: {done.stdout}"
        return (done.returncode, done.stdout) if code is None else done.stdout

    def add(self, rack=None):
        """Writes the files of one more node."""
        node = Member(self, len(self.nodes), rack)
        if not node.dir.exists():
            self.cli("cert", "node", f"{node.name}=127.0.0.1:{node.port}@{node.rack}", "--dir", self.dir)
        node.configure(self.settings)
        node.install(self.programs)
        self.nodes.append(node)
        return node

    def start(self, nodes, rebuilding=()):
        for node in nodes:
            node.start()
        self.settle(rebuilding)

    def end(self, nodes, how=signal.SIGKILL):
        for node in nodes:
            node.process.send_signal(how)
        for node in nodes:
            node.process.wait()
            node.process = None
            node.session.close()

    def wait(self, condition, what, nodes=None):
        """Until condition(node) has held for each node that runs. Only one node is asked again and again."""
        end, nodes = time.monotonic() + self.patience_s, nodes or self.running()
        for done, node in enumerate(nodes):
            while not condition(node):
                ended = [one.name for one in self.running() if one.process.poll() is not None]
                assert not ended, f"{ended} ended by themselves"
                assert time.monotonic() < end, f"not in {self.patience_s} s: {node.name} {what}; {str(node.json('/admin/v1/health'))[:2000]}"
                self.on_wait(f"until {node.name} {what}, after {done} of {len(nodes)} nodes")
                time.sleep(min(1, len(self.nodes) / 100))

    def settle(self, rebuilding=()):
        """Until all nodes that run are ready, but for those that must be `rebuilding`, and count just as many as alive. A node that has
        ended may first count as unreachable."""
        def knows_who_is_up(node):
            health = node.json("/admin/v1/health")
            return health.get("nodes_up") == len(self.running()) and all(problem["code"] != "node_unreachable" for problem in health["problems"])

        def is_as_expected(node):
            answer = node.json("/health/ready")
            return answer.get("reason") == "rebuilding" if node in rebuilding else answer.get("status") == "ready"
        self.wait(is_as_expected, "is ready")
        self.wait(knows_who_is_up, "knows who is up")

    def wait_for_owners(self):
        """Until all nodes that run own data, and none moves."""
        def is_done(node):
            plan = node.json("/admin/v1/plan")
            return plan.get("state") == "idle" and {one.name for one in self.running()} <= {one["name"] for one in plan["nodes"] if one["state"] == "normal"}
        self.wait(is_done, "sees the end of the move")

    def join(self, nodes):
        """In one step. An overloaded cluster may refuse a request, or agree on it later, so the plan tells what is left to do."""
        def has_begun(node):
            plan = node.json("/admin/v1/plan")
            if "nodes" not in plan:
                return False
            spares = {one["name"] for one in plan["nodes"] if one["state"] == "joining"} & {one.name for one in nodes}
            unplanned = sorted(spares - {change["node"] for change in plan["changes"]})
            if unplanned:
                node.json("/admin/v1/plan", "POST", {"join": unplanned[:256]})
            elif spares:
                node.json("/admin/v1/plan/commit", "POST")
            return not spares
        self.wait(has_begun, "has begun the join", self.running()[:1])
        self.wait_for_owners()

    def grow(self, size):
        nodes = [self.add() for _ in range(size - len(self.nodes))]
        self.start(nodes)
        self.join(nodes)

    def define(self, table, lines=""):
        file = self.dir / f"{table}.yaml"
        file.write_text(f"version: 1\ntable: {table}\n{lines}\n")
        self.cli("table", "apply", file)
