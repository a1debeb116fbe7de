"""Takes three nodes with the shipped settings and 1 GiB of memory each through a table's life, beside RocksDB.

Without --gb and --from it runs at 0.6 GB per node, at 6 GB, and at 6 GB with files of 16 MiB. bench/README.md describes the phases."""
import argparse
import dataclasses
import json
import math
import pathlib
import shutil
import signal
import sys
import tempfile
from collections.abc import Generator
from contextlib import closing

from phases import Run, on_ringfort, on_rocksdb
from results import Result, header, lines, summary, title

PHASES = ["fill", "overwrite", "missed", "join", "rebuild", "delete", "expire"]
INTRODUCTION = """\
Items have a key of 16 bytes and a value of 1,000 random bytes, which LZ4 cannot compress. Sizes count SSTables only.
CPU time and write amplification (WAL, flushes and compactions) are per GB that a phase writes, streams or deletes;
"+rewrites" adds the bytes that compaction writes to these GB. "failed" counts requests; a bulk request has 100 writes.
RocksDB has its default leveled compaction, LZ4 and Bloom filters. A compaction filter drops its expired items, and nothing forces a compaction."""


def phase_list(text: str) -> list[str]:
    if unknown := set(text.split(",")) - set(PHASES):
        raise argparse.ArgumentTypeError(f"there is no phase '{unknown.pop()}'; the phases are {', '.join(PHASES)}")
    return text.split(",")


def gigabytes(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise ValueError(text)
    return float(text)


def earlier_results(path: str) -> list[Result]:
    try:
        objects = map(json.loads, pathlib.Path(path).read_text().splitlines())
        return [Result(**{name: value for name, value in fields.items() if name != "bench"}) for fields in objects]
    except (OSError, ValueError, TypeError, AttributeError) as error:
        raise argparse.ArgumentTypeError(f"cannot read results of this benchmark from {path}: {error}") from error


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev bench large", description=__doc__)
    parser.add_argument("programs", type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("--gb", type=gigabytes, metavar="N", help="make one run, with so much data per node")
    parser.add_argument("--file-max", default="", metavar="SIZE", help="storage.file_max of that run, such as 16MiB")
    parser.add_argument("--tombstone-grace", default="", metavar="TIME", help="a shorter tombstone_grace, such as 10s, so that tombstones are purged")
    parser.add_argument("--only", type=phase_list, action="extend", metavar="PHASES",
                        help=f"some of {','.join(PHASES)}; all but expire need fill, and add it")
    parser.add_argument("--system", choices=["ringfort", "rocksdb"], help="run only this system")
    parser.add_argument("--json", type=pathlib.Path, metavar="FILE", help="also write one JSON object per phase")
    parser.add_argument("--from", dest="earlier", type=earlier_results, action="append", default=[], metavar="FILE",
                        help="include the results of an earlier --json in the summary; may be repeated. Without --gb, nothing is run")
    options = parser.parse_args()
    if options.file_max and not options.gb:
        parser.error("--file-max needs --gb")
    return options


def measure(run: Run, phases: list[str], system: str | None, known: list[Result]) -> Generator[Result]:
    """RocksDB does not run again for a size whose results are known, because Ringfort's settings do not affect it."""
    # Three replicas at twice their size, and their WALs.
    needed, free = 6 * run.gb + min(3.3, 6 * run.gb), shutil.disk_usage(tempfile.gettempdir()).free / 1e9
    if free < needed:
        raise SystemExit(f"this run needs about {needed:.0f} GB in {tempfile.gettempdir()}, which has {free:.0f} GB free; set TMPDIR to a larger disk")
    if system != "rocksdb":
        yield from on_ringfort(run, phases)
    done = {result.phase for result in known if result.system == "rocksdb" and result.gb == run.gb}
    if system == "rocksdb" or (not system and set(phases) - {"missed", "join", "rebuild"} - done):
        yield from on_rocksdb(run, phases)


def main() -> None:
    options = parse_options()
    for number in signal.SIGTERM, signal.SIGHUP:  # an exception runs the clean-up
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    chosen = set(options.only or PHASES)
    phases = [phase for phase in PHASES if phase in chosen or (phase == "fill" and chosen != {"expire"})]
    sizes = [(options.gb, options.file_max)] if options.gb else [] if options.earlier else [(0.6, ""), (6.0, ""), (6.0, "16MiB")]
    results = [result for file in options.earlier for result in file]
    if sizes:
        print(INTRODUCTION)
    with open(options.json if options.json and sizes else "/dev/null", "w") as file:
        for gb, file_max in sizes:
            run = Run(options.programs.resolve(), gb, file_max, options.tombstone_grace)
            print(f"\n{title(gb, file_max, run.tombstone_grace)}: {run.items:,} items\n{header()}", flush=True)
            with closing(measure(run, phases, options.system, results)) as measured:
                for result in measured:
                    results.append(result)
                    print(json.dumps({"bench": "large", **dataclasses.asdict(result)}), file=file, flush=True)
                    print(*lines(result), sep="\n", flush=True)
    print(*summary(results), sep="\n")


main()
