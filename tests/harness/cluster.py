"""Starts real clusters for the tests: `ringfort dev` with processes, TLS and files on loopback.

Every cluster has its own ports, so tests never reach each other's servers. Tests wait for conditions with `until` and
never sleep for a fixed time."""
import base64
import contextlib
import functools
import os
import pathlib
import re
import signal
import socket
import ssl
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import requests
from harness.folders import Folder
from harness.metrics import total
from harness.settings import PATIENT, with_settings
from harness.tools import ROOT

BIN = pathlib.Path(os.environ.get("RINGFORT_BIN", ROOT / "build/quick/bin"))
RELEASE = ROOT / "build/release/bin"  # for tests with needs("release-build")
SANITIZED = BIN.parent.name in ("dev", "tsan")  # then the allocator is the sanitizer's, which holds freed memory back


def until(condition, what, seconds=60):
    """Waits until condition() is true. The limit only ends a test that would never end. `what` is text, or returns it.
    The last look begins after the limit, so a stall of the test itself is no failure. Looks get rarer while the wait goes on,
    because they take the processor from the tests that run beside this one."""
    end, is_over, pause = time.monotonic() + seconds, False, 0.01
    while not is_over:
        is_over = time.monotonic() >= end
        value = condition()
        if value:
            return value
        time.sleep(pause)
        pause = min(1.1 * pause, 0.1)
    raise AssertionError(f"not in {seconds} s: {what() if callable(what) else what}")


PORTS = range(12000, 32000, 16)  # blocks below the ports that the kernel gives to clients
claims = []  # sockets whose names claim blocks for this process


def free_ports(count):
    """Returns the first of `count` consecutive free ports. No other test run on this machine gets the same ones, even
    before a server uses them."""
    for base in PORTS:
        taken = []
        try:
            for block in range(base, base + count, PORTS.step):
                taken.append(socket.socket(socket.AF_UNIX))
                taken[-1].bind(f"\0ringfort-test-ports-{block}")
            for port in range(base, base + count):
                with socket.socket() as one:
                    one.bind(("127.0.0.1", port))
        except OSError:
            for claim in taken:
                claim.close()
            continue
        claims.extend(taken)
        return base
    raise RuntimeError("no free ports")


@functools.cache
def has_change_log(programs):
    """Releases before 0.3.0 refuse to start with storage.change_log."""
    return programs == BIN or "change_log" in subprocess.run([programs / "ringfort", "config", "defaults"], text=True, capture_output=True).stdout


@functools.cache
def release_of(programs):
    """The version of a build, such as "0.4.0"."""
    return re.search(r"\d+\.\d+\.\d+", subprocess.check_output([programs / "ringfortd", "--version"], text=True))[0]


def clear_tls_errors(spare=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)):
    """Python 3.13 raises the error of a failed write again when the thread next reads from another connection. This call makes it forget."""
    with contextlib.suppress(ssl.SSLError):
        spare.set_ciphers("none")


def sst_field(path, at):
    """Reads a number of 8 bytes from a table file's footer (src/format/doc/sstable.md)."""
    return struct.unpack_from("<Q", path.read_bytes()[-200:], at)[0]


def contents(paths):
    """{path: bytes} of those files that are still there: a running node deletes files and ends threads."""
    found = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            found[path] = path.read_bytes()
    return found


def user_files(data):
    """The table files with users' rows in a data directory, without those that are still being written."""
    footers = {path: content[-200:] for path, content in contents(sorted(data.rglob("*.sst"))).items()}
    return [path for path, footer in footers.items() if footer.startswith(b"RFTS") and struct.unpack_from("<Q", footer, 24)[0] >= 16]


def bad_plugins():
    """{name: kind} of the plugins in tests/plugins/bad_*.c."""
    kinds = {"CONFLICT": "conflict", "COMPACTION": "compaction", "PLACEMENT": "placement"}
    text = "".join(path.read_text() for path in sorted((pathlib.Path(__file__).parents[1] / "plugins").glob("bad_*.c")))
    return {name: kinds[kind] for kind, name in re.findall(r'RF_(\w+)_PLUGIN\("(bad-[a-z-]+)"', text)}


class Node:
    def __init__(self, cluster, number):
        self.cluster, self.number, self.name = cluster, number, f"n{number + 1}"
        self.port = cluster.port + 2 * number
        self.peer_port = self.port + 1
        self.url = f"https://{cluster.host(number)}:{self.port}"
        self.dir = cluster.dir / self.name
        self.session = requests.Session()
        self.session.trust_env = False  # ignore proxies and CA bundles from the environment
        self.session.verify = str(cluster.dir / "ca.crt")
        self.session.headers["Authorization"] = f"Bearer {cluster.token}"

    def request(self, method, path, **kwargs):
        kwargs.setdefault("timeout", 30)
        clear_tls_errors()
        return self.session.request(method, self.url + path, **kwargs)

    def put(self, key, value, **members):
        value = value.encode() if isinstance(value, str) else value
        body = {"key": key, "value": base64.b64encode(value).decode(), **members}
        return self.request("POST", "/api/v1/item", json=body)

    def get(self, key, **params):
        return self.request("GET", "/api/v1/item", params={"key": key, **params})

    def value(self, key, **params):
        """The value as bytes, or None when the item does not exist."""
        answer = self.get(key, **params)
        assert answer.status_code in (200, 404), answer.text
        return base64.b64decode(answer.json()["value"]) if answer.status_code == 200 else None

    def delete(self, key, **params):
        return self.request("DELETE", "/api/v1/item", params={"key": key, **params})

    def status(self):
        return self.request("GET", "/admin/v1/status").json()

    def alive(self):
        """Names of the members that this node considers alive."""
        return {n["name"] for n in self.status()["nodes"] if n["alive"]}

    def sees(self, *names):
        """Waits until the node considers exactly these members alive. On a busy machine a node may count as dead for a
        moment."""
        until(lambda: self.alive() == set(names), f"{self.name} considers {names} alive")

    def metric(self, name, may_lack=False):
        """The sum of a metric over its labels. It contains everything that was answered before. An unknown name raises LookupError, or with
        `may_lack` gives 0: a node has the metrics of hooks, engines and partners only while it has any."""
        try:
            return total(self.request("GET", "/metrics").text, name)
        except LookupError:
            if may_lack:
                return 0
            raise

    def configure(self, settings):
        """Changes the node's file. The node reads it at its next start or reload."""
        config = self.dir / "ringfort.yaml"
        config.write_text(with_settings(config.read_text(), settings))

    def log(self):
        return (self.dir / "log").read_text()

    def wait_log(self, text):
        """Waits until the log has the text. A node may answer before it logs, and other threads may not know yet what one
        of them has logged: a test that needs both waits for both."""
        until(lambda: text in self.log(), f"'{text}' in the log of {self.name}")

    @property
    def pid(self):
        return int((self.dir / "pid").read_text())

    def memory(self, field="VmRSS"):
        """Bytes of a field of /proc/PID/status, without the four that the thread sanitizer keeps for each of the node's."""
        kib = re.search(rf"(?m)^{field}:\s*(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[1]
        return int(kib) * 1024 // (5 if "tsan" in self.cluster.programs.parts else 1)

    def kill(self):
        self.cluster.cli("dev", "kill", self.name)
        self.session.close()

    def stop(self):
        self.cluster.cli("dev", "stop", self.name)
        self.session.close()

    def start(self):
        self.cluster.start(self)

    def freeze(self):
        """Stops the process with SIGSTOP, with its sockets open. After kill() returns, a thread may still run for a
        moment on a busy machine, so this waits for every thread."""
        pid = self.pid
        os.kill(pid, signal.SIGSTOP)
        until(lambda: all(state == "T" for state in thread_states(pid)), f"{self.name} stands still")

    def thaw(self):
        os.kill(self.pid, signal.SIGCONT)


def thread_states(pid):
    """The state letter of each thread in /proc."""
    return [stat.decode().rpartition(")")[2].split()[0] for stat in contents(pathlib.Path(f"/proc/{pid}/task").glob("*/stat")).values()]


def has_ended(node):
    try:
        return is_gone(node.pid)
    except FileNotFoundError:
        return True


def is_gone(pid):
    """Has the last thread of the process ended? Its main thread is a zombie earlier, while other threads still lock the data directory, and for as
    long as nobody reaps it."""
    return thread_states(pid) in ([], ["Z"])


class Threads:
    """Threads that run from the beginning of a `with` block to its end, which sets `done`."""
    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *error):
        self.done.set()
        for thread in self.threads:
            thread.join()


class Supervisor(Threads):
    """Starts nodes again that have ended, as a service manager does. `restarts` counts them by name. Each node has a thread: a node
    may get ready only when another one runs."""
    def __init__(self, cluster):
        self.cluster, self.done = cluster, threading.Event()
        self.restarts = {node.name: 0 for node in cluster.nodes}
        self.threads = [threading.Thread(target=self.watch, args=(node,), daemon=True) for node in cluster.nodes]

    def watch(self, node):
        while not self.done.wait(0.05):
            if has_ended(node):
                self.restarts[node.name] += 1
                self.cluster.cli("dev", "start", node.name, check=False)  # it may end again before it is ready


def each(action, nodes):
    """Runs action(node) for all nodes at once."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        return list(pool.map(action, nodes))


def attempt(call, *args, **kwargs):
    """The answer; None when the node has ended."""
    try:
        return call(*args, **kwargs)
    except requests.exceptions.RequestException:
        return None


class Cluster:
    """`with Cluster() as cluster:` stops the nodes at the end, also when the test's preparation fails. There is room for so many
    nodes in the cluster's life. `programs` is the folder of the build that runs. With `start=False` the test can change the files,
    and then calls `start_all`. With `regions`, each one has so many nodes."""
    defaults = PATIENT  # the marker `settings` adds to them

    def __init__(self, nodes=3, settings=None, room=8, programs=BIN, start=True, regions=1):
        self.programs = BIN  # for the files: earlier releases take no settings
        self.plugins_end_nodes = False  # then a sanitizer may report what a plugin has done
        self.folder = Folder()
        self.dir = self.folder.path / "cluster"
        self.room = max(nodes * regions, room)
        self.port = free_ports(2 * self.room)
        self.nodes = []
        settings = {**self.defaults, "plugins.dir": f'"{programs.resolve().parent}/lib/ringfort/plugins"', **(settings or {})}
        words = [word for name, value in settings.items() for word in ("--set", f"{name}={value}")]
        at_once = start and programs == BIN
        try:
            # Two threads, so that requests cross threads whatever the machine has.
            self.up = self.cli("dev", "up", "--nodes", str(nodes), "--regions", str(regions), "--port", str(self.port), "--threads", "2", "--keep", *words,
                               *(() if at_once else ("--no-start",)))
            if not has_change_log(programs):
                for file in self.dir.glob("n*/ringfort.yaml"):
                    file.write_text(re.sub(r"(?m)^storage: \{change_log: \w+\}\n|change_log: \w+, ", "", file.read_text()))
            self.programs = programs
            self.token = (self.dir / "token").read_text().strip()
            self.nodes = [Node(self, i) for i in range(nodes * regions)]
            if at_once:
                self.settle()
            elif start:
                self.start_all()
        except BaseException:
            self.close(has_failed=True)
            raise

    def __enter__(self):
        return self

    def __exit__(self, kind, *error):
        self.close(has_failed=kind is not None)

    def host(self, number):
        """The address of a node."""
        return "127.0.0.1"

    def start(self, node):
        """Starts a node, and waits until it is ready."""
        self.cli("dev", "start", node.name)

    def start_all(self):
        """Starts all nodes at once, because an empty node waits for its seeds."""
        each(Node.start, self.nodes)
        self.settle()

    def settle(self):
        """Waits until all nodes consider each other alive."""
        for node in self.nodes:
            node.sees(*(one.name for one in self.nodes))

    def restart(self, settings=None):
        """Stops all nodes, and starts them again with these settings."""
        each(Node.stop, self.nodes)
        for node in self.nodes:
            node.configure(settings or {})
        self.start_all()

    def lose_disk(self, node):
        """Kills a node, starts it with an empty data directory, and waits until it has its data again."""
        self.cli("dev", "replace", node.name)

    def add_spare(self, rack):
        """Starts one more node in this rack. It gets no data."""
        return self.add("--spare", "--rack", rack)

    def add(self, *options):
        """Starts one more node, and waits until it has its share of the data. With "--spare" it gets none, and other
        members may learn of it a moment later."""
        number = int((self.dir / "cluster").read_text().split()[0])
        assert number < self.room
        self.cli("dev", "add", *options)
        self.nodes.append(Node(self, number))
        return self.nodes[-1]

    def remove(self, node):
        """Lets a node leave the cluster, and waits until the others have its data."""
        self.cli("dev", "remove", node.name)
        node.session.close()
        self.nodes.remove(node)

    def ask(self, node, *words, code=0):
        """Runs a command of the command line against one node. Returns its output."""
        done = self.cli(*words, "--url", node.url, "--ca", str(self.dir / "ca.crt"), "--token-file", self.dir / "token",
                        check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def cli(self, *words, check=True, **kwargs):
        env = {**os.environ, "RINGFORT_DEV_DIR": str(self.dir)}
        done = subprocess.run([self.programs / "ringfort", *words], env=env, text=True, capture_output=True, **kwargs)
        if check and done.returncode != 0:
            error = subprocess.CalledProcessError(done.returncode, done.args, done.stdout, done.stderr)
            error.add_note(done.stdout + done.stderr)
            raise error
        return done

    def close(self, has_failed=False):
        """Stops all nodes. Fails the test when a node ended with a sanitizer's report or a panic."""
        try:
            self.cli("dev", "down", "--keep", check=not has_failed)
            for path in self.dir.glob("n*/log"):
                log = path.read_text(errors="replace")
                for bad in ("ERROR: LeakSanitizer", "runtime error:", "panic:", "WARNING: ThreadSanitizer",
                            *(() if self.plugins_end_nodes else ("ERROR: AddressSanitizer",))):
                    if bad in log:
                        has_failed = True
                        raise AssertionError(f"{path.parent.name}: {log[log.index(bad):][:4000]}")
        finally:
            self.folder.release(has_failed)
