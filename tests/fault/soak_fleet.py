"""The campaign behind `./dev soak fleet`: the largest cluster that this machine holds, with the shipped settings and three racks. It grows
from three nodes with 1,000 items, and returns after all nodes were killed. Then, under a light load, it loses a rack, replaces a disk, and
backs up and restores beside a dead node. It fails when a phase does not end, or an acknowledged write is lost."""
import argparse
import collections
import contextlib
import os
import pathlib
import re
import signal
import statistics
import sys
import time

from harness.fleet import Fleet
from harness.ledger import Ledger

PHASES = ("grow", "restart", "rack", "disk", "backup", "restore")
ITEMS = 1000
WRITES_PER_FAULT = 50
REST_S = 5
NOTE_S = 30
COLUMNS = "{:12} {:>7} {:>20} {:>12} {:>7} {:>11} {:>7} {:>7} {:>12}"


def largest_size():
    """Work and memory grow with the square of the size. Two cores hold 180 nodes. They run 240, too, but then cannot compare all
    replicas of four tables within three minutes, so the cluster is never healthy after the restore."""
    memory_mb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 1e6
    cores = len(os.sched_getaffinity(0))
    return max(n for n in range(6, 1201, 3) if n == 6 or (2 * n * n <= 180 * 180 * cores and n * (10 + 0.1 * n) <= memory_mb / 2))


def cpu_seconds(node):
    return sum(map(int, pathlib.Path(f"/proc/{node.pid}/stat").read_text().rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")


class Meter:
    """Takes its figures from the logs and from /proc, which costs the nodes nothing."""

    def __init__(self, fleet, ledger):
        self.fleet, self.ledger, self.read_bytes = fleet, ledger, collections.Counter()
        self.handshakes = self.deaths = 0
        self.began = self.noted = time.monotonic()
        fleet.on_wait = self.note_if_due
        print("Private memory, descriptors and CPU are those of the median node, at rest after the phase.")
        print(COLUMNS.format("phase", "seconds", "abandoned handshakes", "false deaths", "MB", "descriptors", "CPU %", "writes", "failed calls"))

    def read_logs(self):
        """A death is false if the node runs, so this must be called before a dead one starts."""
        running = {node.name.encode() for node in self.fleet.running()}
        for node in self.fleet.nodes:
            with contextlib.suppress(FileNotFoundError), open(node.dir / "log", "rb") as log:
                log.seek(self.read_bytes[node])
                text = log.read().rpartition(b"\n")[0]
                self.read_bytes[node] += len(text)
                self.handshakes += text.count(b"peer_rejected")
                self.deaths += sum(name in running for name in re.findall(rb"node_dead\b.*?peer=(\w+)", text))

    def note(self, text):
        self.read_logs()
        self.noted = time.monotonic()
        print(f"  {self.noted - self.began:4.0f} s, {self.handshakes} handshakes, {self.deaths} deaths: {text}")

    def note_if_due(self, text):
        if time.monotonic() - self.noted >= NOTE_S:
            self.note(f"waiting {text}")

    def at_rest(self):
        nodes = self.fleet.running()
        began, before = time.monotonic(), [cpu_seconds(node) for node in nodes]
        time.sleep(REST_S)
        cpu = statistics.median(cpu_seconds(node) - was for node, was in zip(nodes, before, strict=True)) / (time.monotonic() - began)
        return (f"{statistics.median(node.memory('RssAnon') for node in nodes) / 1e6:.1f}",
                statistics.median_low(len(os.listdir(f"/proc/{node.pid}/fd")) for node in nodes), f"{100 * cpu:.1f}")

    @contextlib.contextmanager
    def phase(self, name):
        self.began = self.noted = time.monotonic()
        writes, failures = self.ledger.count(), len(self.ledger.failures)
        yield
        seconds, rest = time.monotonic() - self.began, self.at_rest()
        self.read_logs()
        print(COLUMNS.format(name, f"{seconds:.0f}", self.handshakes, self.deaths, *rest, self.ledger.count() - writes, len(self.ledger.failures) - failures))
        self.handshakes = self.deaths = 0
        self.ledger.check()


class Campaign:
    """A method for each phase."""

    def __init__(self, fleet, tables):
        self.fleet, self.ledger, self.saved = fleet, Ledger(fleet, tables), {}
        self.ledger.fill(ITEMS)
        self.meter = Meter(fleet, self.ledger)

    def lose(self, nodes):
        """Kills them, and waits until the others know it and have taken some writes."""
        self.fleet.end(nodes)
        self.fleet.settle()
        wanted = self.ledger.count() + WRITES_PER_FAULT
        self.fleet.wait(lambda _: self.ledger.count() >= wanted, "takes writes", self.fleet.running()[:1])
        self.meter.note(f"the cluster works without {len(nodes)} of its nodes")

    def grow(self, size):
        nodes = [self.fleet.add() for _ in range(size - len(self.fleet.nodes))]
        with self.meter.phase(f"grow to {size}"):
            self.fleet.start(nodes)
            self.meter.note("all nodes know each other")
            self.fleet.join(nodes)
            self.fleet.settle()

    def restart(self):
        self.fleet.end(self.fleet.nodes)
        self.fleet.start(self.fleet.nodes)

    def rack(self):
        self.lose(self.fleet.rack("r2"))
        self.ledger.check()
        self.fleet.start(self.fleet.rack("r2"))

    def disk(self):
        node = self.fleet.nodes[-1]
        self.lose([node])
        node.wipe()
        self.fleet.start([node])
        self.fleet.wait_for_owners()

    def backup(self):
        self.lose([self.fleet.nodes[-2]])
        self.saved = {table: list(keys) for table, keys in self.ledger.acknowledged.items()}
        self.fleet.cli("backup", "create", "--to", self.fleet.dir / "backups")
        self.fleet.cli("backup", "verify", "--from", self.fleet.dir / "backups")

    def restore(self):
        for table, keys in self.saved.items():
            self.fleet.cli("backup", "restore", "--from", self.fleet.dir / "backups", "--table", table, "--as", f"{table}-again")
            self.ledger.check_table(f"{table}-again", keys)
        self.meter.note("the tables are restored")
        self.fleet.start([self.fleet.nodes[-2]])
        self.fleet.wait(lambda node: node.json("/admin/v1/health").get("verdict") == "healthy", "calls the cluster healthy")
        for table, keys in self.saved.items():
            self.ledger.check_table(f"{table}-again", keys)

    def run(self, phases):
        for name in phases:
            with self.meter.phase(name):
                getattr(self, name)()


def main():
    parser = argparse.ArgumentParser(prog="./dev soak fleet", description=__doc__)
    parser.add_argument("nodes", nargs="?", type=int, default=largest_size(), help="default on this machine: %(default)s")
    parser.add_argument("--until", choices=PHASES, default=PHASES[-1], help="end after this phase")
    parser.add_argument("--via", type=int, action="append", default=[], metavar="NODES", help="first grow to this size; may be repeated")
    parser.add_argument("--patience", type=int, default=900, metavar="SECONDS", help="for each wait; default %(default)s")
    parser.add_argument("--keep", action="store_true", help="keep the files and logs")
    args = parser.parse_args()
    if not 6 <= args.nodes <= 1200 or not all(3 < size <= args.nodes for size in args.via):
        parser.error("a fleet has 6 to 1200 nodes, and grows from 3")
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the nodes end too
    phases = PHASES[:PHASES.index(args.until) + 1]
    with Fleet(args.nodes, patience_s=args.patience) as fleet:
        print(f"{args.nodes} nodes in three racks, in {fleet.dir}")
        fleet.folder.is_kept = args.keep
        fleet.define("copysets", f"placement: {{plugin: placement-copysets, options: {{slices: {6 * args.nodes}}}}}")
        tables = ["default", "copysets"]
        campaign = Campaign(fleet, tables)
        for size in sorted({*args.via, args.nodes}):
            campaign.grow(size)
        campaign.run(phases[1:2])
        with campaign.ledger as ledger:
            campaign.run(phases[2:])
        ledger.check()
    for text, count in collections.Counter(ledger.failures).most_common(3):
        print(f"{count} calls failed with: {text}")
    print(f"{args.nodes} nodes: none of {ledger.count()} acknowledged writes to {' and '.join(tables)} is lost")


main()
