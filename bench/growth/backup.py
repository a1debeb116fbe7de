"""Backups of JSON documents of 1 KiB to a directory, and their restore, on three nodes with three copies."""
import base64
import json
import os
import pathlib
import random
import re
import subprocess
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from disk import order
from rebuild import p99_ms, start_clients
from rig import Cluster, Figure, Rig

DOCUMENTS = 50_000  # different ones; too many for zstd to find one twice
CLIENT_KEYS = 10_000
LOAD_SECONDS = 8


class Cost(NamedTuple):
    report: dict[str, int]
    seconds: float
    cpu_seconds: float  # of the command and all nodes
    memory_mib: float  # of the command, at its peak
    nodes_cpu_seconds: float


def write(cluster: Cluster, keys: Iterable[int], documents: list[bytes], shift: int = 0) -> None:
    with subprocess.Popen([cluster.programs / "ringfort", "import", "--table", "orders"], env=cluster.env, stdin=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, bufsize=1 << 20) as importing:
        assert importing.stdin is not None
        importing.stdin.writelines(b'{"key":"order-%d","value":"%s"}\n' % (key, documents[(key + shift) % DOCUMENTS]) for key in keys)
    if importing.returncode != 0:
        raise SystemExit("the import has failed")


def settle(cluster: Cluster) -> None:
    """Waits until the nodes have done their compactions and comparisons."""
    before = -1.0
    while cluster.cpu_seconds() - before > 0.25:
        before = cluster.cpu_seconds()
        time.sleep(1)


def start(cluster: Cluster, *words: str | pathlib.Path) -> "subprocess.Popen[bytes]":
    urls = ",".join(map(cluster.url, range(3)))
    return subprocess.Popen([cluster.programs / "ringfort", "backup", *words, "--url", urls, "-o", "json"], env=cluster.env,
                            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)


def cost_of(cluster: Cluster, *words: str | pathlib.Path) -> Cost:
    """Without a limit on the bandwidth."""
    settle(cluster)
    began, nodes_before, own_before, peak_kib = time.monotonic(), cluster.cpu_seconds(), os.times(), 0
    with start(cluster, *words, "--bandwidth", "0") as process:
        while process.poll() is None:
            status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
            peak_kib = max([peak_kib, *map(int, re.findall(r"VmHWM:\s*(\d+)", status))])
            time.sleep(0.05)
        report = json.loads(process.communicate()[0])
    if process.returncode != 0:
        raise SystemExit(report)
    own = os.times()
    own_seconds = own.children_user + own.children_system - own_before.children_user - own_before.children_system
    nodes_seconds = cluster.cpu_seconds() - nodes_before
    return Cost(report, time.monotonic() - began, nodes_seconds + own_seconds, peak_kib / 1024, nodes_seconds)


def p99_beside(cluster: Cluster, *words: str | pathlib.Path) -> float:
    """Of 500 requests a second to another table, while the command runs with its defaults, for some seconds at most."""
    process = start(cluster, *words) if words else subprocess.Popen(["sleep", "60"])
    clients = start_clients(cluster, CLIENT_KEYS)
    until = time.monotonic() + LOAD_SECONDS
    while process.poll() is None and time.monotonic() < until:
        time.sleep(0.05)
    p99 = p99_ms(clients)
    process.terminate()
    process.communicate()
    return p99


def measure_size(cluster: Cluster, keys: int, documents: list[bytes]) -> Iterator[Figure]:
    place, size = cluster.folder / "backups", f"{keys / 1e6:g} GB: "
    cluster.apply("orders")
    cluster.fill("default", CLIENT_KEYS, 1000)
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda first: write(cluster, range(first, keys, 3), documents), range(3)))
    full = cost_of(cluster, "create", "--to", place)
    megabytes = full.report["bytes"] / 1e6
    yield Figure(size + "a backup reads", megabytes / full.cpu_seconds, "MB per CPU second", aim="100")
    yield Figure(size + "by the clock", megabytes / full.seconds, "MB/s")
    yield Figure(size + "it stores", full.report["uploaded_bytes"] / 1e6, "MB", megabytes, "its rows")
    write(cluster, range(0, keys, 100), documents, shift=1)
    later = cost_of(cluster, "create", "--to", place)
    yield Figure(size + "the next one, after 1 % of changes", later.report["uploaded_bytes"] / 1e6, "MB",
                 full.report["uploaded_bytes"] / 1e6, "the first", "0.02 times")
    calm = p99_beside(cluster)
    yield Figure(size + "p99 of the clients beside a full backup", p99_beside(cluster, "create", "--to", cluster.folder / "other"), "ms",
                 calm, "before", "2 times")
    yield Figure(size + "beside a restore", p99_beside(cluster, "restore", "--from", place, "--table", "orders", "--as", "copy"), "ms",
                 calm, "before", "2 times")
    cluster.cli("table", "drop", "copy")
    cluster.cli("table", "drop", "orders")
    restore = cost_of(cluster, "restore", "--from", place, "--table", "orders")
    yield Figure(size + "a restore writes", megabytes / restore.cpu_seconds, "MB per CPU second", aim="50")
    yield Figure(size + "by the clock", megabytes / restore.seconds, "MB/s")
    yield Figure(size + "memory of the command", max(one.memory_mib for one in (full, later, restore)), "MiB", aim="256")


def measure(rig: Rig) -> Iterator[Figure]:
    rng = random.Random(1)
    documents = [base64.b64encode(order(rng)) for _ in range(DOCUMENTS)]
    for keys in (1_000_000, 10_000_000) if rig.full else (300_000,):
        with rig.cluster() as cluster:
            yield from measure_size(cluster, keys, documents)
