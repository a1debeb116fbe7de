"""Samples a cluster's files, counters and health in the background while a phase runs."""
import http.client
import json
import math
import os
import pathlib
import re
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from rig import Cluster, process_cpu_seconds

INTERVAL_S = 0.5
GOSSIP_S = 5  # the health route may report a fault for so long after its end
PATIENCE_S = 1800
METRICS = {"ringfort_wal_bytes_total": "logged", "ringfort_flushed_bytes_total": "flushed", "ringfort_compaction_written_bytes_total": "compacted",
           "ringfort_hints_replayed_total": "hints", "ringfort_repair_rows_received_total": "repaired"}


class Sample(NamedTuple):
    time: float
    counters: Counter[str]  # the values of METRICS, `cpu_us` and `read`: sums over all processes since the phase began
    sstable_bytes: int


def file_sizes(paths: Iterable[pathlib.Path]) -> list[int]:
    sizes = []
    with suppress(FileNotFoundError):  # a rebuild deletes the whole directory
        for path in paths:
            with suppress(FileNotFoundError):
                sizes.append(path.stat().st_size)
    return sizes


def proc_number(pid: int, file: str, name: str) -> int:
    """Raises OSError if the process has ended."""
    found = re.search(rf"(?m)^{name}:\s*(\d+)", pathlib.Path(f"/proc/{pid}/{file}").read_text())
    if not found:
        raise ProcessLookupError(pid)
    return int(found[1])


class Sampler:
    """A context that lasts for one phase. It copes with nodes that stop, start and join."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.peak_sstables: dict[str, int] = {}  # by node
        self.largest_file = self.peak_wal = self.peak_rss = 0
        self.degraded_s = 0.0
        self.problems: set[str] = set()
        self.fault_until = 0.0
        self.links: dict[int, http.client.HTTPSConnection] = {}
        self.processes: dict[int, Counter[str]] = {}  # the last counters of each pid, also of those that have ended
        self.base: Counter[str] = Counter()
        self.lock, self.ended = threading.Lock(), threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.began = self.checked = time.monotonic()

    def __enter__(self) -> "Sampler":
        for pid in self.cluster.pids():
            pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets VmHWM
        self.base = self.sample().counters
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        self.thread.join()
        for link in self.links.values():
            link.close()

    def run(self) -> None:
        while not self.ended.wait(INTERVAL_S):
            self.sample()

    def get(self, node: int, path: str) -> str:
        """Returns the empty string if the node does not respond with 200."""
        if node not in self.links:
            self.links[node] = self.cluster.connect(node)
            self.links[node].timeout = 10
        try:
            status, body = self.cluster.request(self.links[node], "GET", path)
        except (OSError, http.client.HTTPException):
            self.links.pop(node).close()
            return ""
        return str(body.decode()) if status == 200 else ""

    def sample_process(self, folder: pathlib.Path) -> None:
        pid = int((folder / "pid").read_text())
        self.peak_rss = max(self.peak_rss, proc_number(pid, "status", "VmHWM") * 1024)
        counters = self.processes.setdefault(pid, Counter())
        counters["cpu_us"], counters["read"] = int(process_cpu_seconds(pid) * 1e6), proc_number(pid, "io", "rchar")
        for name, value in re.findall(rf"(?m)^({'|'.join(METRICS)}) (\S+)$", self.get(int(folder.name[1:]) - 1, "/metrics")):
            counters[METRICS[name]] = int(float(value))

    def sample_health(self) -> None:
        health = json.loads(self.get(0, "/admin/v1/health") or '{"verdict": "", "problems": [{"code": "no response"}]}')
        now = time.monotonic()
        if health["verdict"] != "healthy" and now > self.fault_until:
            self.degraded_s += now - self.checked
            self.problems.update(problem["code"] for problem in health["problems"])
        self.checked = now

    def sample(self) -> Sample:
        with self.lock:
            total = 0
            for folder in self.cluster.folder.glob("n[0-9]"):
                # The directories show what the metrics omit: the unfinished outputs of compactions.
                sizes = file_sizes(path for path in folder.glob("data/p[0-9]*/*") if not path.name.startswith("manifest"))
                total += sum(sizes)
                self.peak_sstables[folder.name] = max(self.peak_sstables.get(folder.name, 0), sum(sizes))
                self.largest_file = max([self.largest_file, *sizes])
                self.peak_wal = max(self.peak_wal, sum(file_sizes(folder.glob("data/wal/*"))))
                with suppress(OSError, ValueError):  # the node is stopped or is starting
                    self.sample_process(folder)
            self.sample_health()
            return Sample(time.monotonic(), sum(self.processes.values(), Counter[str]()) - self.base, total)

    @contextmanager
    def fault(self) -> Iterator[None]:
        """The benchmark itself breaks a node in this context, so `degraded` is the correct verdict."""
        self.sample()
        self.fault_until = math.inf
        yield
        self.fault_until = time.monotonic() + GOSSIP_S

    def check_nodes(self) -> None:
        """Ends the benchmark if a node has died, and shows its log, which the clean-up deletes."""
        for folder in self.cluster.folder.glob("n[0-9]"):
            try:
                proc_number(int((folder / "pid").read_text()), "status", "VmHWM")
            except (OSError, ValueError):
                log = os.linesep.join((folder / "log").read_text(errors="replace").splitlines()[-20:])
                raise SystemExit(f"{folder.name} has died, perhaps for lack of memory. Its log ends with:\n{log}") from None

    def wait(self, condition: Callable[[], bool]) -> bool:
        """Returns False if the condition has not come true within PATIENCE_S."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            self.check_nodes()
            if condition():
                return True
            time.sleep(1)
        return False

    def settle(self, quiet_s: float) -> tuple[Sample, bool]:
        """Waits until SSTables and compaction counters have not changed for so long.

        Returns the sample of the last change, so that the wait adds neither time nor idle CPU time, and whether the nodes did settle."""
        last = self.sample()

        def is_quiet() -> bool:
            nonlocal last
            now = self.sample()
            if now.sstable_bytes != last.sstable_bytes or any(now.counters[name] != last.counters[name] for name in ("flushed", "compacted")):
                last = now
            return now.time - last.time >= quiet_s

        settled = self.wait(is_quiet)
        return last, settled
