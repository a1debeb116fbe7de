"""The change feed: its delay, the rate of one reader, what an idle one costs, and what the change log costs a write"""
import json
import statistics
import subprocess
import threading
import time
from collections.abc import Iterator

from rig import PORT, Cluster, Figure, Rig

LOG = "4GiB"


def start_reader(cluster: Cluster, *options: str) -> "subprocess.Popen[bytes]":
    return subprocess.Popen([cluster.programs / "ringfort", "changes", *options], env=cluster.env, stdout=subprocess.PIPE)


def delays_ms(cluster: Cluster, count: int) -> list[float]:
    link, delays = cluster.connect(1), []
    with start_reader(cluster, "--prefix", "delay") as reader:
        lines = map(json.loads, reader.stdout or ())
        next(line for line in lines if "cursor" in line)
        for i in range(count):
            time.sleep(0.037 * (i % 7))  # out of step with the reader's rounds
            began = time.perf_counter()
            cluster.request(link, "PUT", f"/api/v1/tables/default/items/delay{i}", b"v")
            next(line for line in lines if "key" in line)
            delays.append(1000 * (time.perf_counter() - began))
        reader.terminate()
    link.close()
    return delays


def follow(cluster: Cluster, keys: int) -> tuple[float, float]:
    """Each key is written once. Returns the changes a second of a reader that catches up, and the reads for a change of one that keeps up."""
    cursor = cluster.folder / "cursor"
    cursor.write_text(cluster.cli("changes", "--once"))
    with start_reader(cluster, "--cursor-file", str(cursor)) as reader:
        writer = threading.Thread(target=cluster.fill, args=("default", keys, 100))
        writer.start()
        seen, n_lines = set(), 0
        for line in reader.stdout or ():
            if line.startswith(b'{"key"'):
                seen.add(line.partition(b",")[0])
                n_lines += 1
            elif len(seen) == keys and not writer.is_alive():
                break
        reader.terminate()
    began = time.perf_counter()
    subprocess.run([cluster.programs / "ringfort", "changes", "--once", "--cursor-file", cursor], env=cluster.env, stdout=subprocess.DEVNULL, check=True)
    return keys / (time.perf_counter() - began), n_lines / keys


def idle_cost(rig: Rig) -> Figure:
    """Turns with and without a reader alternate, because the nodes' own work varies. The reader has the URLs of all nodes."""
    n_nodes, n_turns, turn_s = (32, 3, 16) if rig.full else (12, 2, 16)
    with rig.cluster(nodes=n_nodes) as cluster:
        def cpu_ms_per_s() -> float:
            before, began = cluster.cpu_seconds(), time.perf_counter()
            time.sleep(turn_s)
            return 1000 * (cluster.cpu_seconds() - before) / (time.perf_counter() - began)
        cpu_ms_per_s()  # a new cluster is busier
        alone, followed = [], []
        for _ in range(n_turns):
            alone.append(cpu_ms_per_s())
            with start_reader(cluster) as reader:
                next(line for line in reader.stdout or () if line.startswith(b'{"cursor"'))
                drain = threading.Thread(target=list, args=(reader.stdout,))  # cursors would fill the pipe, and stop the reader
                drain.start()
                followed.append(cpu_ms_per_s())
                reader.terminate()
                drain.join()
    base = statistics.mean(alone)
    return Figure(f"processor time that an idle reader adds to {n_nodes} nodes", statistics.mean(followed) - base, "ms a second", base, "for the idle nodes",
                  aim=f"at most {n_nodes // 2}")


def write_costs(rig: Rig) -> Iterator[Figure]:
    """Two clusters take short turns with the same writes, so that changes in the machine's speed affect both alike. The processor time
    includes flushes and merges. The write-ahead log is small, so that its segments are reused if they may be."""
    n_turns, n_writes = 100 if rig.full else 40, 5000
    with rig.cluster() as logged, rig.cluster(change_log="0", port=PORT + 10) as plain:
        rates: dict[Cluster, list[float]] = {logged: [], plain: []}
        for cluster in rates:
            cluster.configure(lambda text: text.replace("storage: {", "storage: {wal_max: 32MiB, "))
            cluster.fill("default", 80_000, 1000)
        before = {cluster: cluster.cpu_seconds() for cluster in rates}
        for turn in range(n_turns):
            for cluster in (logged, plain) if turn % 2 else (plain, logged):
                rates[cluster].append(cluster.bench("--mix", "0:100", "--stamps", "--value-bytes", "1000", "--seed", str(turn),
                                                    "--requests", str(n_writes))["ops_per_s"])
        cpu_us = {cluster: (cluster.cpu_seconds() - before[cluster]) * 1e6 / (n_turns * n_writes) for cluster in rates}
    yield Figure("writes of 1 KB", statistics.median(rates[logged]), "a second", statistics.median(rates[plain]), "without a change log",
                 aim="at least 0.9 times")
    yield Figure("a write's processor time", cpu_us[logged], "µs", cpu_us[plain], "without a change log", aim="at most 1.05 times")


def measure(rig: Rig) -> Iterator[Figure]:
    with rig.cluster(change_log=LOG) as cluster:
        delays = delays_ms(cluster, 100 if rig.full else 30)
        yield Figure("from a write to its line: median", statistics.median(delays), "ms")
        yield Figure("from a write to its line: longest", max(delays), "ms", aim="below 1,000")
        rate, reads = follow(cluster, 1_000_000 if rig.full else 200_000)
        yield Figure("one reader that catches up", rate, "changes a second", aim="at least 10,000")
        yield Figure("one reader that keeps up: reads", reads, "for a change", aim="at most 1.2")
    yield idle_cost(rig)
    yield from write_costs(rig)
