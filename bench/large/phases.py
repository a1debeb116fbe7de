"""The phases of a table's life, on a cluster and on RocksDB."""
import json
import math
import pathlib
import resource
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import Any, NamedTuple

from results import Result
from rig import Cluster, NoLimitError, Rig, memory_group
from sampler import INTERVAL_S, Sampler, file_sizes

ITEM_BYTES, SMALL_ITEM_BYTES = 1016, 116  # key and value, as in load.c
REPLICAS = 3
MEMORY = 1 << 30
QUIET_S = 30  # a node compacts a partition's garbage after 15 idle seconds
AWAY_S = 30  # the shortest absence: longer than the recent versions that a node remembers without reading files
BASELINE_S = 15
LAG_S = 20  # anti-entropy has caught up when it is less than this behind
SHIPPED = ["cluster.gossip_interval=1s", "cluster.dead_after=10s", "storage.change_log=0"]  # `ringfort dev up` has other values
NO_HINTS = "repair: {hint_window: 100ms}\n"


class Run(NamedTuple):
    programs: pathlib.Path
    gb: float
    file_max: str  # empty: the shipped value
    tombstone_grace: str  # likewise

    @property
    def items(self) -> int:
        """A multiple of 400, so that the shares of all phases are whole numbers."""
        return max(1, round(self.gb * 1e9 / ITEM_BYTES / 400)) * 400

    def writes(self, workload: str) -> int:
        """The table that expires has a quarter of the size, because a second full load would take too long."""
        return {"delete": self.items // 10 * 9, "expire": self.items // 4}.get(workload, self.items)

    def survivors(self, workload: str) -> int:
        return {"delete": self.items // 10, "expire": self.items // 400}.get(workload, self.items)

    def command(self, system: str, workload: str, items: int, writes: int, seed: int, ttl_s: int) -> list[str]:
        return [str(word) for word in (self.programs / "bench_large", system, workload, items, writes, seed, ttl_s)]


@contextmanager
def child(command: list[str], env: dict[str, str] | None = None) -> Iterator["subprocess.Popen[bytes]"]:
    """A load generator that does not outlive a failure."""
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def output_of(process: "subprocess.Popen[bytes]") -> dict[str, Any]:
    output = process.communicate()[0]
    if process.returncode != 0:
        raise SystemExit(f"bench_large has failed with status {process.returncode}")
    return dict(json.loads(output.decode(errors="replace")))


class Life:
    """The phases on one cluster. Each method with the name of a phase runs it."""

    def __init__(self, run: Run, cluster: Cluster) -> None:
        self.run, self.cluster = run, cluster
        self.items = self.small_items = 0  # those that are live
        self.result = Result("", "ringfort", run.gb)

    def nodes(self) -> range:
        return range(len(self.cluster.pids()))

    @contextmanager
    def phase(self, name: str, quiet_s: float = QUIET_S) -> Iterator[Sampler]:
        """Measures the body, and the time until the nodes have settled after it, into a new self.result."""
        result = self.result = Result(name, "ringfort", self.run.gb, self.run.file_max, self.run.tombstone_grace, limited=bool(self.cluster.groups))
        with Sampler(self.cluster) as sampler:
            yield sampler
            last, settled = sampler.settle(quiet_s)
        if not settled:
            result.unfinished.append("the nodes did not settle")
        result.seconds, result.cpu_seconds = last.time - sampler.began, last.counters["cpu_us"] / 1e6
        result.compacted_bytes = last.counters["compacted"]
        result.written_bytes = last.counters["logged"] + last.counters["flushed"] + last.counters["compacted"]
        result.live_bytes = self.live_bytes()
        result.settled_bytes, result.peak_bytes = last.sstable_bytes, sum(sampler.peak_sstables.values())
        result.largest_file_bytes, result.peak_wal_bytes, result.peak_rss_bytes = sampler.largest_file, sampler.peak_wal, sampler.peak_rss
        result.degraded_seconds, result.problems = sampler.degraded_s, sorted(sampler.problems)

    def live_bytes(self) -> int:
        return REPLICAS * (self.items * ITEM_BYTES + self.small_items * SMALL_ITEM_BYTES)

    def addresses(self, nodes: range) -> list[str]:
        return [self.cluster.url(node).removeprefix("https://") for node in nodes]

    def count_failures(self, output: dict[str, Any]) -> None:
        self.result.failed_requests += output["failed"]
        self.result.first_failure = self.result.first_failure or output["why"]

    def write(self, workload: str, writes: int, seed: int, ttl_s: int = 0, nodes: range | None = None) -> None:
        began = time.monotonic()
        command = self.run.command("ringfort", workload, self.run.items, writes, seed, ttl_s)
        with child(command + self.addresses(nodes or self.nodes()), self.cluster.env) as process:
            self.count_failures(output_of(process))
        self.result.data_bytes += REPLICAS * writes * ITEM_BYTES
        self.result.load_seconds = time.monotonic() - began

    @contextmanager
    def trickle(self) -> Iterator[dict[str, Any]]:
        """Small writes at a fixed rate through n1 and n2. The dictionary has their results once the context has ended."""
        output: dict[str, Any] = {}
        command = self.run.command("ringfort", "trickle", self.run.items + self.small_items, 1 << 32, 0, 0)
        with child(command + self.addresses(range(2)), self.cluster.env) as process:
            time.sleep(0.5)  # it connects first
            yield output
            process.send_signal(signal.SIGINT)
            output.update(output_of(process))
        self.count_failures(output)
        self.small_items += output["requests"]
        self.result.data_bytes += REPLICAS * output["requests"] * SMALL_ITEM_BYTES

    def on_nodes(self, nodes: range, *words: str) -> list[str]:
        """Runs a command on these nodes at the same time."""
        pool = ThreadPoolExecutor()
        try:
            return list(pool.map(lambda node: self.cluster.cli(*words, "--url", self.cluster.url(node)), nodes))
        finally:
            pool.shutdown(wait=False)  # after an interrupt, the commands end when the nodes are stopped

    def flush(self) -> None:
        """Without this, the memtables would hide some of the data from the comparison of sizes."""
        self.on_nodes(self.nodes(), "flush")

    def is_in_sync(self, since: float) -> bool:
        """Whether anti-entropy has proven all replicas equal up to this wall-clock time, and is keeping up."""
        statuses = [json.loads(text) for text in self.on_nodes(self.nodes(), "repair", "status", "-o", "json")]
        equal_until = min((pair["equal_until_ms"] or 0 for status in statuses for pair in status["comparisons"]), default=0)
        return bool(equal_until / 1000 >= max(since, time.time() - LAG_S))

    def set_hints(self, enabled: bool) -> None:
        """The setting needs a rolling restart, which is not measured."""
        self.cluster.configure(lambda text: text.replace(NO_HINTS, "") if enabled else text + NO_HINTS)
        restarted = time.time()
        if not Sampler(self.cluster).wait(lambda: self.is_in_sync(restarted)):
            raise SystemExit("anti-entropy has not caught up after a rolling restart")

    def fill(self) -> None:
        with self.phase("fill"):
            self.write("fill", self.run.items, seed=1)
            self.flush()
            self.items = self.run.items

    def overwrite(self) -> None:
        with self.phase("overwrite"):
            self.write("overwrite", self.run.items, seed=2)
            self.flush()

    def missed(self) -> None:
        """While n3 is away, each write needs both n1 and n2. So this is also where a quorum cannot hide the latency of a compacting node."""
        self.set_hints(False)
        with self.phase("missed") as sampler, ExitStack() as until_in_sync:
            result = self.result
            with sampler.fault():
                self.cluster.cli("dev", "stop", "n3")
                stopped = time.monotonic()
                self.write("overwrite", self.run.items // 500 or 1, seed=3, nodes=range(2))
                with self.trickle() as baseline:
                    time.sleep(BASELINE_S)
                with self.trickle() as beside:
                    began = time.monotonic()
                    self.on_nodes(range(2), "compaction", "start")
                    result.compaction_seconds = time.monotonic() - began
                result.baseline_p99_ms, result.compaction_p99_ms = baseline["p99_ms"], beside["p99_ms"]
                with self.trickle():
                    time.sleep(max(0, stopped + AWAY_S - time.monotonic()))
                result.missed_bytes = result.data_bytes // REPLICAS
                until_in_sync.enter_context(self.trickle())
                before, returned = sampler.sample(), time.time()
                self.cluster.start("n3")
            if not sampler.wait(lambda: self.is_in_sync(returned)):
                result.unfinished.append("anti-entropy did not catch up")
            after = sampler.sample()
            during = after.counters - before.counters
            result.catch_up_seconds, result.read_bytes = after.time - before.time, during["read"]
            result.repaired_rows, result.hinted_rows = during["repaired"], during["hints"]
        self.set_hints(True)

    def join(self) -> None:
        with self.phase("join") as sampler:
            self.cluster.cli("dev", "add", group=self.cluster.groups.get("n4"))
            self.await_sync(sampler)

    def rebuild(self) -> None:
        with self.phase("rebuild") as sampler:
            with sampler.fault():
                self.cluster.cli("dev", "replace", "n3", group=self.cluster.groups.get("n3"))
            self.await_sync(sampler)

    def await_sync(self, sampler: Sampler) -> None:
        """Ends a phase that has streamed one node's share. The first anti-entropy round after it reads all those rows, and is part of the cost."""
        streamed = time.time()
        self.result.load_seconds, self.result.data_bytes = time.monotonic() - sampler.began, self.live_bytes() // len(self.nodes())
        self.flush()
        if not sampler.wait(lambda: self.is_in_sync(streamed)):
            self.result.unfinished.append("anti-entropy did not catch up")

    def delete(self) -> None:
        """There is no flush here: the nodes must notice by themselves that tombstones in memory hide their data."""
        with self.phase("delete"):
            self.write("delete", self.run.writes("delete"), seed=4)
            self.items = self.run.survivors("delete")

    def expire(self, writes_per_second: float) -> None:
        """The TTL outlasts the expected time of the load, so that the values reach the SSTables."""
        writes = self.run.writes("expire")
        ttl_s = math.ceil(10 + writes / writes_per_second)
        # An idle node looks for expired rows less and less often: after a quarter of the time since the last write.
        with self.phase("expire", QUIET_S + ttl_s / 4):
            self.write("expire", writes, seed=5, ttl_s=ttl_s)
            expiry = time.monotonic() + ttl_s
            self.flush()
            time.sleep(max(0, expiry - time.monotonic()))
            self.items, self.result.ttl_seconds = self.run.survivors("expire"), ttl_s


@contextmanager
def new_life(run: Run) -> Iterator[Life]:
    with ExitStack() as stack:
        try:
            groups = {name: stack.enter_context(memory_group(name, MEMORY)) for name in ("n1", "n2", "n3", "n4")}
        except NoLimitError as error:
            groups = {}
            print(f"  THE NODES HAVE NO MEMORY LIMIT, because no control group can be made: {error}", flush=True)
        settings = SHIPPED + ([f"storage.file_max={run.file_max}"] if run.file_max else [])
        cluster = stack.enter_context(Rig(run.programs, full=True).cluster(threads=0, settings=settings))
        cluster.groups = groups
        grace = f"tombstone_grace: {run.tombstone_grace}\n" if run.tombstone_grace else ""
        with (cluster.folder / "tables.d/default.yaml").open("a") as table:
            table.write(grace)
        cluster.cli("dev", "down", "--keep")
        with ThreadPoolExecutor() as pool:  # a node sizes its caches by its control group when it starts
            list(pool.map(cluster.start, ("n1", "n2", "n3")))
        if not Sampler(cluster).wait(lambda: bool(json.loads(cluster.cli("status", "-o", "json"))["health"]["verdict"] == "healthy")):
            raise SystemExit("the new cluster is not healthy")
        life = Life(run, cluster)
        life.on_nodes(life.nodes(), "repair", "start")  # a restarted node counts as catching up until it has been compared
        yield life


def on_ringfort(run: Run, phases: list[str]) -> Iterator[Result]:
    """`expire` gets a new cluster, so that all SSTables belong to its table."""
    writes_per_second = 20_000.0
    if phases != ["expire"]:
        with new_life(run) as life:
            for phase in phases:
                if phase != "expire":
                    getattr(life, phase)()
                    yield life.result
                if phase == "fill":
                    writes_per_second = run.items / life.result.load_seconds
    if "expire" in phases:
        with new_life(run) as life:
            life.expire(writes_per_second)
            yield life.result


def on_rocksdb(run: Run, phases: list[str]) -> Iterator[Result]:
    """One database gets the writes of one replica."""
    seeds = {"fill": 1, "overwrite": 2, "delete": 4, "expire": 5}
    with tempfile.TemporaryDirectory(prefix="ringfort-bench.") as work:
        for phase in (phase for phase in phases if phase in seeds):
            folder = pathlib.Path(work, "expiring" if phase == "expire" else "items")
            result = Result(phase, "rocksdb", run.gb, data_bytes=run.writes(phase) * ITEM_BYTES, live_bytes=run.survivors(phase) * ITEM_BYTES)
            began, before = time.monotonic(), resource.getrusage(resource.RUSAGE_CHILDREN)
            with child([*run.command("rocksdb", phase, run.items, run.writes(phase), seeds[phase], 60), str(folder)]) as process:
                ended = False
                while not ended:
                    time.sleep(INTERVAL_S)
                    ended = process.poll() is not None
                    sizes = file_sizes(folder.glob("*.sst"))
                    result.settled_bytes, result.peak_bytes = sum(sizes), max(result.peak_bytes, sum(sizes))
                    result.largest_file_bytes = max([result.largest_file_bytes, *sizes])
                result.written_bytes = output_of(process)["written_bytes"]
            after = resource.getrusage(resource.RUSAGE_CHILDREN)
            result.seconds, result.cpu_seconds = time.monotonic() - began, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
            yield result
