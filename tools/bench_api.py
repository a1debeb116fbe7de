#!/usr/bin/env python3
"""The parts of bench_api.sh. Each prints its figures; those that measure append them to the file ROWS.
Usage: bench_api.py watchers ROWS PID N | batches ROWS | transfer ROWS RINGFORT FOLDER PIDS VALUE_BYTES TURNS"""
import base64
import json
import os
import pathlib
import resource
import socket
import ssl
import statistics
import subprocess
import sys
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

TRANSFER_BYTES = 100_000_000  # of lines, but at most
TRANSFER_ITEMS = 150_000


def add_row(rows, **row):
    with open(rows, "a") as file:
        print(json.dumps({"bench": "api", "system": "ringfort", **row}), file=file)


def watchers(rows, pid, n):
    """The growth of a node's resident memory for n clients, each of which waits for an item of its own."""
    n, url = int(n), urllib.parse.urlsplit(os.environ["RINGFORT_URL"])
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    context = ssl.create_default_context(cafile=os.environ["RINGFORT_CA"])

    def ask(request):
        one = context.wrap_socket(socket.create_connection((url.hostname, url.port), timeout=60), server_hostname=url.hostname)
        one.sendall(f"{request} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {os.environ['RINGFORT_TOKEN']}\r\n\r\n".encode())
        return one

    def resident():
        return int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1]) * resource.getpagesize()

    def is_waiting(one):
        one.setblocking(False)
        try:
            one.recv(1)
        except ssl.SSLWantReadError:
            return True
        return False

    before = resident()
    with ThreadPoolExecutor(8) as pool:  # one after the other, a busy machine needs longer for them than the first one waits
        clients = list(pool.map(ask, (f"GET /api/v1/item?key=watched{i}&wait=300s&after=none" for i in range(n))))
    time.sleep(1)
    each = (resident() - before) / n
    waiting = sum(map(is_waiting, clients))
    if waiting != n:
        sys.exit(f"only {waiting} of {n} clients wait")
    add_row(rows, workload="watch", clients=n, bytes_per_client=round(each))
    print(f"{n} waiting clients: {each / 1024:.1f} KiB each (aim: below 20)\n")


def batches(rows):
    turns = {}
    for row in map(json.loads, open(rows)):
        if row["system"] in ("single", "few", "batch"):
            turns.setdefault(row["workload"], {}).setdefault(row["system"], []).append(row["cpu_us_per_op"])
    print(f"{'CPU us per item':16} {'in 100':>8} {'single, 16 clients':>20} {'ratio':>6} {'single, 64 clients':>20} {'ratio':>6}  (aim: 5)")
    for workload, cpu in turns.items():
        print(f"{workload:16} {statistics.median(cpu['batch']):8.1f}", end="")
        for system in ("few", "single"):
            ratio = statistics.median(single / batch for single, batch in zip(cpu[system], cpu["batch"]))
            print(f" {statistics.median(cpu[system]):20.1f} {ratio:6.1f}", end="")
        print()
    print(f"\n{'MB per second of':16} {'all CPU':>8} {'command':>8} {'nodes':>8} {'clock':>8}  (aim: 50)")


def transfer(rows, ringfort, folder, pids, value_bytes, turns):
    """Imports random values into a new table, and exports them."""
    value_bytes, folder = int(value_bytes), pathlib.Path(folder)
    n = min(TRANSFER_ITEMS, TRANSFER_BYTES // (value_bytes * 4 // 3))
    with open(folder / "items", "w") as file:
        for i in range(n):  # the lines that an export would have
            file.write(f'{{"key":"bench{i:011}","value":"{base64.b64encode(os.urandom(value_bytes)).decode()}",'
                       f'"timestamp":1800000000000,"version":"{i:016x}-{i:016x}"}}\n')

    def times():
        stats = [pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids.split(",")]
        return (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]),
                sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK"), time.monotonic())

    def measure(command, table, lines, **files):
        before = times()
        done = subprocess.run([ringfort, command, "--table", table], stderr=subprocess.PIPE, text=True, **files)
        own, nodes, clock = (after - start for after, start in zip(times(), before))
        if done.returncode != 0 or f"{n} items" not in done.stderr:
            sys.exit(done.stderr)
        rates = [lines.stat().st_size / 1e6 / seconds for seconds in (own + nodes, own, nodes, clock)]
        add_row(rows, workload=command, value_bytes=value_bytes,
                **dict(zip(("mb_per_cpu_s", "mb_per_command_cpu_s", "mb_per_nodes_cpu_s", "mb_per_s"), map(round, rates))))
        return rates

    rates = {"import": [], "export": []}
    for turn in range(int(turns)):
        table = f"t{value_bytes}_{turn}"
        (folder / "table.yaml").write_text(f"version: 1\ntable: {table}\n")
        subprocess.run([ringfort, "table", "apply", folder / "table.yaml"], check=True, capture_output=True)
        with open(folder / "items") as source, open(folder / "exported", "w") as sink:
            rates["import"].append(measure("import", table, folder / "items", stdin=source))
            rates["export"].append(measure("export", table, folder / "exported", stdout=sink))
        subprocess.run([ringfort, "table", "drop", table], check=True, capture_output=True)
    for command, all_turns in rates.items():
        print(f"{f'{command} {value_bytes} B':16}", *(f"{statistics.median(column):8.0f}" for column in zip(*all_turns)))


{"watchers": watchers, "batches": batches, "transfer": transfer}[sys.argv[1]](*sys.argv[2:])
