"""What the measurements of `./dev bench growth`, `large` and `indexes` share: development clusters, and the figures that they report."""
import http.client
import json
import os
import pathlib
import re
import shlex
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

PORT = int(os.environ.get("RINGFORT_BENCH_PORT", "18400"))


class Figure(NamedTuple):
    """A cost, and the cost from the same run that it is compared with."""
    what: str
    value: float
    unit: str
    base: float | None = None
    compared_with: str = ""
    aim: str = ""


def number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def show(figure: Figure) -> str:
    text = f"  {figure.what:68} {number(figure.value):>9} {figure.unit}"
    if figure.base:
        text += f", {number(figure.value / figure.base)} times {figure.compared_with} ({number(figure.base)})"
    return text + (f"  [aim: {figure.aim}]" if figure.aim else "")


def link_bytes(ports: Iterable[int]) -> int:
    """What has passed the present connections to these ports, by the kernel's count."""
    wanted = " or ".join(f"sport = :{port}" for port in ports)
    sockets = subprocess.check_output(["ss", "-Htin", "state", "established", f"( {wanted} )"], text=True)
    return sum(map(int, re.findall(r"bytes_(?:sent|received):(\d+)", sockets)))


class NoLimitError(Exception):
    """No control group can be made."""


@contextmanager
def memory_group(name: str, limit: int) -> Iterator[pathlib.Path]:
    """A control group with so many bytes of memory, page cache included. Its processes must end before the context does."""
    groups = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in groups:
        parent, setting = f"/sys/fs/cgroup/memory{groups['memory']}", "memory.limit_in_bytes"
    else:  # in version 2, a group with processes has no limits below it
        parent, setting = f"/sys/fs/cgroup{os.path.dirname(groups[''])}", "memory.max"
    group = pathlib.Path(parent, f"ringfort-bench.{os.getpid()}.{name}")
    try:
        try:
            group.mkdir()
            (group / setting).write_text(str(limit))
        except OSError as error:
            raise NoLimitError(error) from error
        yield group
    finally:
        if group.exists():
            group.rmdir()


def process_cpu_seconds(pid: int) -> float:
    # A process's clock has this id on Linux (clock_getcpuclockid). Unlike /proc/PID/stat, it counts nanoseconds.
    return time.clock_gettime(~pid << 3 | 2)


class Cluster:
    """A running development cluster. Nodes are numbered from 0."""

    def __init__(self, programs: pathlib.Path, folder: pathlib.Path, options: list[str], port: int = PORT) -> None:
        self.programs, self.folder, self.port = programs, folder, port
        self.groups: dict[str, pathlib.Path] = {}  # the control groups in which `start` and `configure` start nodes, by name
        self.env = {**os.environ, "RINGFORT_DEV_DIR": str(folder)}
        for line in self.cli("dev", "up", "--port", str(port), *options).splitlines():
            self.env.update(word.partition("=")[::2] for word in shlex.split(line, comments=True) if "=" in word)

    def cli(self, *words: str | pathlib.Path, stdin: str | None = None, group: pathlib.Path | None = None) -> str:
        """Runs `ringfort`, and returns its output. A failure ends the benchmark. A node that it starts inherits the control group."""
        enter: list[str | pathlib.Path] = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', group] if group else []
        done = subprocess.run([*enter, self.programs / "ringfort", *words], env=self.env, input=stdin, text=True, capture_output=True, check=False)
        if done.returncode != 0:
            raise SystemExit(f"ringfort {' '.join(map(str, words))}: {done.stderr}")
        return done.stdout

    def start(self, name: str) -> None:
        self.cli("dev", "start", name, group=self.groups.get(name))

    def apply(self, table: str, settings: str = "") -> None:
        """Creates or changes a table. `settings` are further lines of its definition."""
        definition = self.folder / f"{table}.yaml"
        definition.write_text(f"version: 1\ntable: {table}\n{settings}")
        self.cli("table", "apply", definition)

    def fill(self, table: str, keys: int, value_bytes: int) -> None:
        """Writes the keys of `ringfort bench`."""
        self.cli("bench", "--fill", "--table", table, "--keys", str(keys), "--value-bytes", str(value_bytes),
                 "--batch", str(max(1, min(100, 500_000 // value_bytes))), "--connections", "4")

    def configure(self, edit: Callable[[str], str]) -> None:
        """Restarts all nodes with edit(text) as their configuration."""
        for config in sorted(self.folder.glob("n*/ringfort.yaml")):
            config.write_text(edit(config.read_text()))
            self.cli("dev", "stop", config.parent.name)
            self.start(config.parent.name)

    def slow_syncs(self, ms: int) -> None:
        """Makes each sync of all nodes take so much longer. The first call restarts them."""
        if "RINGFORT_SLOW" not in self.env:
            source = pathlib.Path(__file__).parents[2] / "tests/fault/slow_disk.c"
            subprocess.run(["cc", "-shared", "-fPIC", "-o", self.folder / "slow.so", source, "-ldl"], check=True)
            self.env.update(LD_PRELOAD=str(self.folder / "slow.so"), RINGFORT_SLOW=str(self.folder / "slow"))
            self.configure(lambda text: text)
        (self.folder / "slow").write_text(str(ms))

    def bench(self, *options: str) -> dict[str, float]:
        """Runs `ringfort bench` against all nodes, and returns its figures. A request that fails ends the benchmark."""
        pids = self.pids()
        urls = ",".join(self.url(node) for node in range(len(pids)))
        return dict(json.loads(self.cli("bench", "--url", urls, "--pids", ",".join(map(str, pids)), "-o", "json", *options)))

    def pids(self) -> list[int]:
        return [int(path.read_text()) for path in sorted(self.folder.glob("n*/pid"), key=lambda path: int(path.parent.name[1:]))]

    def cpu_seconds(self) -> float:
        """The processor time that all nodes have used so far."""
        return sum(map(process_cpu_seconds, self.pids()))

    def peer_bytes(self) -> int:
        """What has passed the present links between the nodes."""
        return link_bytes(self.port + 2 * node + 1 for node in range(len(self.pids())))

    def url(self, node: int = 0) -> str:
        return f"https://127.0.0.1:{self.port + 2 * node}"

    def connect(self, node: int = 0) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection("127.0.0.1", self.port + 2 * node, timeout=600, context=ssl.create_default_context(cafile=self.env["RINGFORT_CA"]))

    def request(self, link: http.client.HTTPSConnection, method: str, path: str, body: bytes | None = None,
                headers: dict[str, str] | None = None) -> tuple[int, bytes]:
        """Returns the status and the body."""
        link.request(method, path, body, {"Authorization": f"Bearer {self.env['RINGFORT_TOKEN']}", **(headers or {})})
        answer = link.getresponse()
        return answer.status, answer.read()

    def metric(self, name: str) -> float:
        """The sum of a metric over its labels and all nodes."""
        total = 0.0
        for node in range(len(self.pids())):
            link = self.connect(node)
            lines = self.request(link, "GET", "/metrics")[1].decode().splitlines()
            link.close()
            if not any(line.startswith(f"# TYPE {name} ") for line in lines):
                raise SystemExit(f"the nodes have no metric {name}")
            total += sum(float(line.split()[-1]) for line in lines if line.split("{")[0].split(" ")[0] == name)
        return total


class Rig(NamedTuple):
    programs: pathlib.Path
    full: bool  # larger sizes, instead of those for a quick look

    @contextmanager
    def cluster(self, nodes: int = 3, threads: int = 1, change_log: str = "", port: int = PORT, settings: Iterable[str] = ()) -> Iterator[Cluster]:
        """It has the settings that `ringfort dev up` writes, except for the size `change_log` and each NAME=VALUE of `settings`."""
        settings = [*settings, f"storage.change_log={change_log}"] if change_log else settings
        options = [word for setting in settings for word in ("--set", setting)]
        options += ["--threads", str(threads)] if threads else []  # 0: the node's default
        with tempfile.TemporaryDirectory(prefix="ringfort-bench.") as work:
            folder = pathlib.Path(work, "cluster")
            try:
                yield Cluster(self.programs, folder, ["--nodes", str(nodes), *options], port)
            finally:
                subprocess.run([self.programs / "ringfort", "dev", "down", "--dir", folder], capture_output=True, check=False)
