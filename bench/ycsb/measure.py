"""Runs YCSB's workloads against the servers that tools/bench_ycsb.sh has started, and prints a table. Fails if any operation does."""
import argparse
import json
import re
import subprocess
import sys
import time
from typing import NamedTuple

RECORDS, THREADS, WARM_UP_SECONDS = 10_000, 16, 2
# YCSB's files workloads/workload[abcef] are not in its Maven artifact. Ten fields of 100 bytes, all of them read, are its defaults.
COMMON = ["requestdistribution=zipfian", f"recordcount={RECORDS}", f"threadcount={THREADS}",
          "operationcount=2000000000", "hdrhistogram.percentiles=50,99"]
MIXES = {"A": ["readproportion=0.5", "updateproportion=0.5"],
         "B": ["readproportion=0.95", "updateproportion=0.05"],
         "C": ["readproportion=1", "updateproportion=0"],
         "F": ["readproportion=0.5", "updateproportion=0", "readmodifywriteproportion=0.5"]}
MERGED = ["table=merged", "ringfort.merge=true"]  # Redis ignores both
WORKLOADS = {**{name: mix + MERGED for name, mix in MIXES.items()},
             "A, no keys": [*MIXES["A"], *MERGED, "ringfort.idempotency=false"],
             "A, If-Match": MIXES["A"],
             **{f"{name}, all fields": [*MIXES[name], "writeallfields=true"] for name in "ABF"}}
SCANS = ["readproportion=0", "updateproportion=0", "scanproportion=0.95", "insertproportion=0.05", "maxscanlength=100"]
GROUPS = ["table=grouped", "ringfort.groups=10"]
# In runs this short, the optimizing compiler would take a core from the servers the whole time.
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


class System(NamedTuple):
    name: str
    pids: str
    properties: list[str]

    def cpu_seconds(self) -> float:
        # A process's clock has this id on Linux (clock_getcpuclockid).
        return sum(time.clock_gettime(~int(pid) << 3 | 2) for pid in self.pids.split(","))


class Sample(NamedTuple):
    seconds: float
    operations: int
    cpu_seconds: float


class Run(NamedTuple):
    samples: list[Sample]  # after the warm-up, and at the end
    report: dict[tuple[str, str], float]  # YCSB's lines, such as "[READ], Return=OK, 500"
    errors: int


class Row(NamedTuple):
    ops_per_s: float
    cpu_us_per_op: float
    read_p50_us: float | None
    read_p99_us: float | None
    update_p50_us: float | None
    update_p99_us: float | None
    errors: int


def ycsb(classpath: str, system: System, phase: str, properties: list[str]) -> Run:
    command = [*JAVA, "-cp", classpath, "site.ycsb.Client", phase]
    command += [word for setting in COMMON + system.properties + properties for word in ("-p", setting)]
    samples, report, other = [], {}, []
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as client:
        for line in client.stdout or ():
            if count := re.fullmatch(r"operations so far: (\d+)\n", line):
                samples.append(Sample(time.monotonic(), int(count[1]), system.cpu_seconds()))
            elif figure := re.fullmatch(r"\[([\w%-]+)\], (.+), (\S+)\n", line):
                report[figure[1], figure[2]] = float(figure[3])
            else:
                other.append(line)
    # YCSB exits with 0 also when threads have failed. Only those that ran to their end are cleaned up.
    if client.returncode != 0 or report.get(("CLEANUP", "Operations")) != THREADS:
        sys.exit(f"YCSB did not finish against {system.name}:\n{''.join(other)}")
    failures = {key: int(times) for key, times in report.items() if key[1].startswith("Return=") and key[1] != "Return=OK"}
    if failures:
        print(f"{''.join(other)}operations failed against {system.name}: {failures}", file=sys.stderr)
    return Run(samples, report, sum(failures.values()))


def load(classpath: str, system: System) -> None:
    if ycsb(classpath, system, "-load", ["workload=site.ycsb.workloads.CoreWorkload"]).errors:
        sys.exit(f"{system.name} could not be loaded")


def run_timed(classpath: str, system: System, mix: list[str], seconds: int) -> Run:
    return ycsb(classpath, system, "-t", [*mix, "workload=ringfort.ycsb.TimedWorkload",
                                          f"timed.warmup={WARM_UP_SECONDS}", f"timed.seconds={seconds}"])


def summarize(run: Run, kinds: tuple[str, str] = ("READ", "UPDATE")) -> Row:
    first, last = run.samples
    if first.operations == last.operations:
        sys.exit("no operation finished after the warm-up: try more --seconds")
    operations = last.operations - first.operations
    read50, read99, update50, update99 = (run.report.get((operation, f"{percent}thPercentileLatency(us)"))
                                          for operation in kinds for percent in (50, 99))
    return Row(operations / (last.seconds - first.seconds), (last.cpu_seconds - first.cpu_seconds) * 1e6 / operations,
               read50, read99, update50, update99, run.errors)


def show(workload: str, system: str, row: Row) -> str:
    def latencies(p50: float | None, p99: float | None) -> str:
        return "-" if p50 is None or p99 is None else f"{p50 / 1000:.2f} / {p99 / 1000:.1f}"

    return (f"{workload:14} {system:9} {row.ops_per_s:7.0f} {latencies(row.read_p50_us, row.read_p99_us):>16} "
            f"{latencies(row.update_p50_us, row.update_p99_us):>18} {row.cpu_us_per_op:10.1f} {row.errors:7}")


def heading(read: str, write: str) -> str:
    return f"{'workload':14} {'system':9} {'ops/s':>7} {read + ' p50/p99 ms':>16} {write + ' p50/p99 ms':>18} {'CPU us/op':>10} {'errors':>7}"


def compare(options: argparse.Namespace, ringfort: System, redis: System) -> int:
    """Runs the workloads without scans on both systems. Returns the number of failed operations."""
    for system in (ringfort, ringfort._replace(properties=ringfort.properties + MERGED), redis):
        load(options.classpath, system)
    print(f"{heading('read', 'update')} {'CPU ratio':>10} {'ops ratio':>10}", flush=True)
    errors = 0
    for workload, mix in WORKLOADS.items():
        ours, theirs = (summarize(run_timed(options.classpath, system, mix, options.seconds)) for system in (ringfort, redis))
        print(f"{show(workload, ringfort.name, ours)} {ours.cpu_us_per_op / theirs.cpu_us_per_op:10.2f} {ours.ops_per_s / theirs.ops_per_s:10.2f}")
        print(show(workload, redis.name, theirs), flush=True)
        for system, row in ((ringfort, ours), (redis, theirs)):
            print(json.dumps({"bench": "ycsb", "workload": workload, "system": system.name, **row._asdict()}), file=options.json, flush=True)
            errors += row.errors
    return errors


def scan(options: argparse.Namespace, ringfort: System) -> int:
    """Runs workload E. Returns the number of failed operations."""
    system = ringfort._replace(properties=ringfort.properties + GROUPS)
    load(options.classpath, system)
    run = run_timed(options.classpath, system, SCANS, options.seconds)
    if ("SCAN", "Records") not in run.report:
        sys.exit("no scan returned a record")
    row, records = summarize(run, ("SCAN", "INSERT")), run.report["SCAN", "Records"] / run.report["SCAN", "Operations"]
    print(f"{heading('scan', 'insert')} {'records/scan':>13}\n{show('E', system.name, row)} {records:13.1f}")
    print(json.dumps({"bench": "ycsb", "workload": "E", "system": system.name, **row._asdict(), "records_per_scan": records}),
          file=options.json, flush=True)
    return row.errors


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--classpath", required=True)
    parser.add_argument("--seconds", type=int, required=True)
    parser.add_argument("--json", type=argparse.FileType("w"), required=True)
    parser.add_argument("--ringfort", nargs="+", required=True, help="the servers' pids with commas, then the binding's properties")
    parser.add_argument("--redis", nargs="+", help="the same for Redis; without it only workload E runs")
    options = parser.parse_args()
    ringfort = System("ringfort", options.ringfort[0], ["db=ringfort.ycsb.RingfortClient", *options.ringfort[1:]])
    errors = 0
    if options.redis:
        errors += compare(options, ringfort, System("redis", options.redis[0], ["db=ringfort.ycsb.RedisClient", *options.redis[1:]]))
    errors += scan(options, ringfort)
    if errors:
        sys.exit(f"{errors} operations failed")


main()
