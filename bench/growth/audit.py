"""The audit log: what it costs a read of an audited table, and of another one"""
import statistics
from collections.abc import Iterator

from rig import PORT, Figure, Rig

KEYS, READS = 10_000, 20_000


def measure(rig: Rig) -> Iterator[Figure]:
    """Single nodes take short turns with the same reads, which are the cheapest requests. Figures are medians over neighbouring turns."""
    with rig.cluster(nodes=1) as audited, rig.cluster(nodes=1, port=PORT + 10) as plain:
        audited.configure(lambda text: text + 'audit: {file: audit.log, read: [cards, "user_*"], write: [cards, "user_*"]}\n')
        cpu_us: dict[str, list[float]] = {"cards": [], "other": [], "plain": []}
        turns = [("cards", audited), ("other", audited), ("plain", plain)]
        for table, cluster in turns:
            cluster.apply(table, "replication: {n: 1}")
            cluster.fill(table, KEYS, 100)
        for turn in range(90 if rig.full else 30):
            for table, cluster in turns[turn % 3:] + turns[:turn % 3]:
                before = cluster.cpu_seconds()
                cluster.bench("--table", table, "--mix", "100:0", "--keys", str(KEYS), "--requests", str(READS))
                cpu_us[table].append((cluster.cpu_seconds() - before) * 1e6 / READS)
    for table, what, aim in (("cards", "an audited read", "at most 2"), ("other", "a read of another table", "about 0")):
        added = statistics.median(one - base for one, base in zip(cpu_us[table], cpu_us["plain"], strict=True))
        yield Figure(f"processor time that the log adds to {what}", added, "µs", statistics.median(cpu_us["plain"]), "a read without a log", aim=aim)
