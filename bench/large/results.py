"""The results of `./dev bench large`: one line for each phase, the ratios between runs, and the targets."""
from collections.abc import Iterator
from dataclasses import dataclass, field

MIB = 1 << 20
COLUMNS = (("phase", 18), ("load s", 7), ("total s", 8), ("CPU s/GB", 9), ("+rewrites", 10), ("write amp", 10), ("failed", 7), ("degraded s", 11),
           ("peak/live", 10), ("settled/live", 13), ("file MiB", 9), ("WAL MiB", 8), ("RSS MiB", 8))


@dataclass
class Result:
    """One phase of one run. Bytes and CPU time are sums over the nodes, except for the largest file and the peaks of WAL and RSS."""
    phase: str
    system: str
    gb: float
    file_max: str = ""
    tombstone_grace: str = ""
    limited: bool = False  # the nodes had their memory limit
    seconds: float = 0  # until the last change of the SSTables
    load_seconds: float = 0  # of the bulk writes or the streaming
    cpu_seconds: float = 0
    data_bytes: int = 0  # keys and values of the items that the phase writes, streams or deletes
    written_bytes: int = 0  # by WAL, flushes and compactions
    compacted_bytes: int = 0  # by compactions alone
    live_bytes: int = 0
    peak_bytes: int = 0  # the sum of each node's own peak
    settled_bytes: int = 0
    largest_file_bytes: int = 0
    peak_wal_bytes: int = 0
    peak_rss_bytes: int = 0
    failed_requests: int = 0
    first_failure: str = ""
    degraded_seconds: float = 0
    problems: list[str] = field(default_factory=list)  # the codes that the health route gave
    unfinished: list[str] = field(default_factory=list)  # the waits that timed out
    # Only `missed` has these.
    missed_bytes: int = 0
    read_bytes: int = 0
    catch_up_seconds: float = 0
    repaired_rows: int = 0
    hinted_rows: int = 0
    compaction_seconds: float = 0
    baseline_p99_ms: float = 0
    compaction_p99_ms: float = 0
    # Only `expire` has this.
    ttl_seconds: int = 0

    @property
    def run(self) -> tuple[float, str, str]:
        return self.gb, self.file_max, self.tombstone_grace

    @property
    def cpu_per_gb(self) -> float:
        return self.cpu_seconds * 1e9 / self.data_bytes

    @property
    def cpu_per_gb_with_rewrites(self) -> float:
        return self.cpu_seconds * 1e9 / (self.data_bytes + self.compacted_bytes)

    @property
    def write_amplification(self) -> float:
        return self.written_bytes / self.data_bytes

    @property
    def peak(self) -> float:
        return self.peak_bytes / self.live_bytes

    @property
    def settled(self) -> float:
        return self.settled_bytes / self.live_bytes


Phases = dict[str, Result]


def title(gb: float, file_max: str, tombstone_grace: str) -> str:
    return f"{gb:g} GB per node" + (f", file_max {file_max}" if file_max else "") + (f", tombstone_grace {tombstone_grace}" if tombstone_grace else "")


def row(cells: list[str]) -> str:
    return "  " + cells[0].ljust(COLUMNS[0][1]) + "".join(cell.rjust(width) for cell, (_, width) in zip(cells[1:], COLUMNS[1:], strict=True))


def header() -> str:
    return row([name for name, _ in COLUMNS])


def lines(result: Result) -> Iterator[str]:
    def own(text: str) -> str:
        return text if result.system == "ringfort" else "-"

    yield row([result.phase if result.system == "ringfort" else f"RocksDB {result.phase}", own(f"{result.load_seconds:.0f}"), f"{result.seconds:.0f}",
               f"{result.cpu_per_gb:.1f}", own(f"{result.cpu_per_gb_with_rewrites:.1f}"), f"{result.write_amplification:.2f}",
               own(str(result.failed_requests)), own(f"{result.degraded_seconds:.1f}"), f"{result.peak:.2f}", f"{result.settled:.2f}",
               f"{result.largest_file_bytes / MIB:.1f}", own(f"{result.peak_wal_bytes / MIB:.0f}"), own(f"{result.peak_rss_bytes / MIB:.0f}")])
    if result.phase == "missed":
        yield (f"    n3 missed {result.missed_bytes / 1e6:.1f} MB; the nodes read {result.read_bytes / 1e6:,.1f} MB to catch up in "
               f"{result.catch_up_seconds:.0f} s ({result.repaired_rows:,} rows by anti-entropy, {result.hinted_rows:,} by hints)")
        yield (f"    p99 of small writes: {result.compaction_p99_ms:.1f} ms during a major compaction of {result.compaction_seconds:.1f} s, "
               f"{result.baseline_p99_ms:.1f} ms before it")
    if result.ttl_seconds:
        yield f"    the TTL was {result.ttl_seconds} s"
    if result.failed_requests:
        yield f"    the live data assumes that no request failed; the first failure: {result.first_failure}"
    if result.problems:
        yield f"    degraded by: {', '.join(result.problems)}"
    for wait in result.unfinished:
        yield f"    TIMED OUT: {wait}"


def comparison(large: Phases, small: Phases, rocksdb: Phases) -> Iterator[str]:
    yield f"  {'':10}{'large / small':>30}{'write amplification':>26}{'settled / live':>22}"
    yield f"  {'phase':10}{'CPU s/GB':>10}{'+rewrites':>10}{'write amp':>10}{'Ringfort':>16}{'RocksDB':>10}{'Ringfort':>12}{'RocksDB':>10}"
    for phase, own in large.items():
        base, other = small.get(phase), rocksdb.get(phase)
        ratios = "".join((f"{getattr(own, name) / getattr(base, name):.2f}" if base and getattr(base, name) else "-").rjust(10)
                         for name in ("cpu_per_gb", "cpu_per_gb_with_rewrites", "write_amplification"))
        written, settled = (f"{other.write_amplification:.2f}", f"{other.settled:.2f}") if other else ("-", "-")
        yield f"  {phase:10}{ratios}{own.write_amplification:16.2f}{written:>10}{own.settled:12.2f}{settled:>10}"


def at_most(limit: float, values: dict[str, float]) -> tuple[bool | None, str]:
    """Whether all values are within the limit (None: there are none), and the worst one or all that exceed it."""
    if not values:
        return None, ""
    over = [phase for phase, value in values.items() if value > limit]
    return not over, ", ".join(f"{values[phase]:.2f} ({phase})" for phase in over or [max(values, key=lambda phase: values[phase])])


def targets(own: Phases, small: Phases, rocksdb: Phases) -> Iterator[tuple[str, bool | None, str]]:
    """Yields each target, whether it is met (None: not measured), and the result."""
    failed, degraded = sum(result.failed_requests for result in own.values()), sum(result.degraded_seconds for result in own.values())
    yield "no rejected writes, and never degraded, without a fault", not failed and not degraded, f"{failed} requests, {degraded:.1f} s"

    probe = own.get("missed")
    met, text = at_most(2, {f"{probe.compaction_p99_ms:.1f} against {probe.baseline_p99_ms:.1f} ms": probe.compaction_p99_ms / probe.baseline_p99_ms}
                        if probe and probe.baseline_p99_ms and probe.compaction_p99_ms else {})
    yield "p99 during the largest compaction: at most 2 times", met, text

    met, text = at_most(1.5, {phase: result.settled for phase, result in own.items()})
    beats, versus = at_most(1, {phase: own[phase].settled / rocksdb[phase].settled for phase in own if phase in rocksdb})
    met = met and not any(result.unfinished for result in own.values()) and beats
    yield "settled disk: at most 1.5 times live data, and RocksDB's", met, f"of live data {text}; of RocksDB {versus or 'not measured'}"

    yield "peak disk under overwrites: at most 2 times live data", *at_most(2, {phase: own[phase].peak for phase in own if phase == "overwrite"})

    yield "CPU per GB with rewrites, large / small: at most 1.3", *at_most(
        1.3, {phase: own[phase].cpu_per_gb_with_rewrites / small[phase].cpu_per_gb_with_rewrites for phase in own if phase in small})


def summary(results: list[Result]) -> Iterator[str]:
    """Compares each run with the smallest one. Of two results for the same phase and run, the later one counts."""
    runs: dict[tuple[float, str, str], Phases] = {}
    for result in results:
        if result.system == "ringfort":
            runs.setdefault(result.run, {})[result.phase] = result
    for run, own in sorted(runs.items()):
        smallest = min(runs)
        small = runs[smallest] if smallest[0] < run[0] else {}
        rocksdb = {result.phase: result for result in results if result.system == "rocksdb" and result.gb == run[0]}
        unlimited = "" if all(result.limited for result in own.values()) else " (WITHOUT A MEMORY LIMIT)"
        yield f"\nSummary for {title(*run)}{unlimited}" + (f", against {title(*smallest)}" if small else "")
        yield from comparison(own, small, rocksdb)
        yield f"\n  {'target':58}{'verdict':14}result"
        for target, met, text in targets(own, small, rocksdb):
            yield f"  {target:58}{'not measured' if met is None else 'met' if met else 'MISSED':14}{text}".rstrip()
