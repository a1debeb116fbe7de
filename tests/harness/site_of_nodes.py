"""Machines for tests of operators' mistakes: each has its own files and may run another release, and none has to get ready."""
import base64
import contextlib
import re
import shutil
import signal
import subprocess
import time

from harness.cluster import BIN, Cluster, Node, attempt

FILES = {"default": "replication: {n: 3}", "single": "replication: {n: 1, write_quorum: 1, read_quorum: 1}",
         "carts": "replication: {n: 3}\nconflict: {plugin: conflict-siblings}"}
VALUE = re.compile(rb"<<([a-z]+/k\d+)>>")  # an item's value names it, so that it can be found in table files


def value_of(item):
    """In base64. All conflict plugins that the operator uses take it, and give it back."""
    return base64.b64encode(f'{{"v":"<<{item}>>"}}'.encode()).decode()


def definition(table, lines):
    """The rows soon get older than tombstone_grace, which is when replicas may take them for deleted."""
    return f"version: 1\ntable: {table}\n{lines}\ntombstone_grace: 8s\ncompression: none\n"


class Machine(Node):
    def __init__(self, site, number):
        super().__init__(site, number)
        self.process, self.programs, self.seeds, self.log_start = None, site.first_programs, site.seeds, 0
        self.data, self.vnodes, self.started = self.dir / "data", 256, 0
        self.region = site.regions[number % len(site.regions)]
        site.cli("dev", "cert", "node", self.name)
        self.configure()

    def configure(self, secret=True, files=None):
        """Writes the right files, or with the arguments wrong ones."""
        shutil.rmtree(self.dir / "tables.d", ignore_errors=True)
        (self.dir / "tables.d").mkdir(parents=True)
        for table, lines in (self.cluster.files if files is None else files).items():
            (self.dir / f"tables.d/{table}.yaml").write_text(definition(table, lines))
        seeds = ", ".join(f'"127.0.0.1:{self.cluster.port + 2 * number + 1}"' for number in self.seeds)
        hashing = "hash_secret_file: ../secret, " if secret == self.cluster.has_secret else ""
        region = "" if self.region == "main" else f"region: {self.region}, "
        (self.dir / "ringfort.yaml").write_text(
            f"version: 1\nnode: {{name: {self.name}, {region}rack: r{self.number % self.cluster.racks}, data_dir: data, threads: 1}}\n"
            f"cluster: {{name: dev, vnodes: {self.vnodes}, {hashing}gossip_interval: 400ms, dead_after: 3s, seeds: [{seeds}]}}\n"
            f'listen: {{client: "127.0.0.1:{self.port}", peer: "127.0.0.1:{self.peer_port}"}}\n'
            f"tls: {{ca: ../ca.crt, cert: ../node-{self.name}.crt, key: ../node-{self.name}.key}}\n"
            f'auth: {{tokens_file: ../tokens.yaml}}\nplugins: {{dir: "{self.programs.resolve().parent}/lib/ringfort/plugins"}}\n'
            f"storage: {{change_log: 1GiB, partitions: 2}}\nrepair: {{interval: 2s}}\n")

    def limit_bandwidth(self, rate):
        """Of repairs and moves. A node that runs takes it at once."""
        path = self.dir / "ringfort.yaml"
        path.write_text(re.sub(r"(repair: \{interval: \w+).*", rf"\1, bandwidth: {rate}}}", path.read_text()))
        if self.process is not None:
            code, said = self.command("config", "reload")
            assert code == 0, said

    def cut_off(self, is_cut):
        super().configure({"cluster.test_cut_off": is_cut})
        code, said = self.command("config", "reload")
        assert code == 0, said

    def start(self):
        self.started = time.monotonic()
        with open(self.dir / "log", "ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen([self.programs / "ringfortd", "--config", self.dir / "ringfort.yaml"],
                                            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=log)

    def end(self, how=signal.SIGKILL):
        if self.process is not None:
            self.process.send_signal(how)
            self.process.wait()
        self.process = None
        self.session.close()

    def wipe(self):
        self.end()
        shutil.rmtree(self.data, ignore_errors=True)

    def json(self, path):
        """The body of the answer; empty when the node gives none."""
        answer = attempt(self.request, "GET", path, timeout=10)
        return {} if answer is None else answer.json()

    def command(self, *words):
        """Runs a command of the command line. Returns its exit code and output; a long one is interrupted."""
        try:
            done = self.cluster.cli(*words, "--url", f"unix:{self.data}/admin.sock", check=False, timeout=20)
        except subprocess.TimeoutExpired:
            return None, ""
        return done.returncode, done.stdout + done.stderr

    def present_log(self):
        return (self.dir / "log").read_bytes()[self.log_start:].decode(errors="replace")

    def stored(self):
        """The items that are in its table files."""
        while True:
            with contextlib.suppress(FileNotFoundError):  # a merge has replaced a file
                return {name.decode() for path in self.data.glob("p*/*.sst") for name in VALUE.findall(path.read_bytes())}


class Site(Cluster):
    """`ringfort dev` only makes the authority and the token."""

    def __init__(self, seeds, has_secret, first_programs=BIN, racks=3):
        super().__init__(nodes=1, start=False, room=9)
        shutil.rmtree(self.nodes.pop().dir)
        self.seeds, self.has_secret, self.first_programs, self.racks = seeds, has_secret, first_programs, racks
        self.regions, self.files = ("main",), FILES  # the machines take turns among the regions
        (self.dir / "secret").write_text("0123456789abcdef0123456789abcdef")
        (self.dir / "secret").chmod(0o600)

    def add_machine(self):
        self.nodes.append(Machine(self, len(self.nodes)))
        return self.nodes[-1]

    def running(self):
        return [node for node in self.nodes if node.process is not None]

    def close(self, has_failed=False):
        for node in self.nodes:
            node.end()
        super().close(has_failed)
