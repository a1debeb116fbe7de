"""What faulty plugins of one table cost the others (C6). No node may end, and no acknowledged write may be lost.

`./dev soak plugins each [NAME...]`: every plugin of tests/plugins/bad_*.c in turn, or these, used by clients all the time. Prints the
p99 of the table `default` beside it, from the first request for the plugin's table on, and again in the next seconds. It fails when
a p99 is more than twice that beside a good plugin, and is so again in a second measurement.

`./dev soak plugins [FAILURES]`: a plugin that traps, then one that never returns, so many times each. After each failure a
plugin rests, and after three it is off; here it is switched on again all the time, so the p99 is the worst that can happen."""
import functools
import json
import math
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time

from harness.cluster import BIN, Cluster, Node, Supervisor, attempt, bad_plugins, until
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT

ROOT = pathlib.Path(__file__).parents[2]
SECONDS = os.environ.get("RINGFORT_FAULT_SECONDS", "5")  # of each measurement
LIMIT = 2  # times the p99 beside a good plugin
VALUES = ("a", "b", "", "long" * 100)  # equal sizes, no content, and more than some plugins have room for


def add_tables(cluster, kinds):
    """Builds the plugins, and restarts the nodes with a table for each of them."""
    plugins = cluster.dir / "plugins"
    if not plugins.exists():
        shutil.copytree(BIN.parent / "lib/ringfort/plugins", plugins)
    for name, kind in kinds.items():
        if name.startswith("bad-"):
            subprocess.run(["gcc", "-std=c11", "-O2", "-shared", "-fPIC", "-fvisibility=hidden", f"-I{ROOT}/include",
                            ROOT / f"tests/plugins/{name.replace('-', '_')}.c", "-o", plugins / f"{name}.so"], check=True)
            (plugins / f"{name}.so").chmod(0o644)
        (cluster.dir / f"tables.d/{name}.yaml").write_text(f"version: 1\ntable: {name}\n{kind}: {{plugin: {name}}}\n")
    for node in cluster.nodes:
        node.stop()
        config = node.dir / "ringfort.yaml"
        config.write_text(re.sub(r"(?m)^plugins:.*$", f'plugins: {{dir: "{plugins}"}}', config.read_text()))
    for node in cluster.nodes:
        node.start()


def p99_us(cluster, *options):
    """p99 of requests for the table `default`, at a constant rate that the nodes serve easily. Beside endless loops some
    requests may time out."""
    with tempfile.NamedTemporaryFile(mode="r") as rows:
        urls = [word for node in cluster.nodes for word in ("--url", node.url)]
        subprocess.run([BIN / "ringfort", "bench", *urls, "--ca", cluster.dir / "ca.crt", "--token-file", cluster.dir / "token",
                        "--keys", "1000", "--connections", "16", "--json", rows.name, *options],
                       check=False, stdout=subprocess.DEVNULL)
        text = rows.read()
        return json.loads(text)["p99_us"] if text else math.inf  # a node has ended


def enable(node, name):
    """Ends the quarantine and the rest of the plugin in the table of the same name."""
    attempt(node.request, "POST", "/admin/v1/plugins/enable", params={"plugin": name, "table": name})


def failures_of(cluster, name):
    """How often the plugin has failed on all nodes since their start."""
    return sum(use["failures"] for node in cluster.nodes for plugin in node.status()["plugins"] if plugin["name"] == name
               for use in plugin["tables"])


def check_kept(cluster, kept):
    lost = [key for key, value in kept.items() if cluster.nodes[2].value(key, consistency="strong") != value]
    assert not lost, f"{len(lost)} acknowledged writes are lost"
    print(f"{len(kept)} acknowledged writes to `default`, none lost", flush=True)


def median(numbers):
    return sorted(numbers)[len(numbers) // 2]


def write(node, kept, done):
    """Writes new keys to `default`, and notes those that were acknowledged."""
    while not done.wait(0.01):
        key = f"{time.monotonic_ns()}"
        answer = attempt(node.put, key, key)
        if answer is not None and answer.status_code == 201:
            kept[key] = key.encode()


class Clients:
    """One client at each node that runs `use(node, table, done)`, and one that writes to `default`."""
    def __init__(self, cluster, use, table, kept):
        self.done = threading.Event()
        self.threads = [threading.Thread(target=use, args=(Node(cluster, i), table, self.done)) for i in range(3)]
        self.threads.append(threading.Thread(target=write, args=(Node(cluster, 0), kept, self.done)))

    def __enter__(self):
        for thread in self.threads:
            thread.start()

    def __exit__(self, *error):
        self.done.set()
        for thread in self.threads:
            thread.join()


# ---- Every plugin ----------------------------------------------------------------------------


def use_table(node, table, done, prefix):
    """Values written without a context become siblings, 24 for each key. Flushes make compaction strategies choose."""
    turn = 0
    while not done.wait(0.01):
        key = f"{prefix}-{turn // 8}"
        attempt(node.put, key, VALUES[turn % len(VALUES)], table=table)
        attempt(node.get, key, table=table, consistency="strong")
        turn += 1
        if turn % 20 == 0:
            attempt(node.request, "POST", "/admin/v1/flush")


def measure(cluster, table, kept):
    """Each measurement has new keys: the good table is measured often, and must not have more siblings than the others."""
    with Clients(cluster, functools.partial(use_table, prefix=time.monotonic_ns()), table, kept):
        return p99_us(cluster, "--rate", "300", "--seconds", SECONDS)


def is_ready(node):
    answer = attempt(node.request, "GET", "/health/ready")
    return answer is not None and answer.status_code == 200


def measure_until_steady(cluster, supervisor, table, kept):
    """Measures again when a node has ended meanwhile: its next start leaves the plugin off. Returns the p99 and how many nodes have
    ended."""
    begin = sum(supervisor.restarts.values())
    for _ in range(9):  # three nodes, each of which may start three times
        before = sum(supervisor.restarts.values())
        p99 = measure(cluster, table, kept)
        until(lambda: all(is_ready(node) for node in cluster.nodes), "all nodes serve requests again")
        ends = sum(supervisor.restarts.values())
        if ends == before and p99 != math.inf:
            break
    return p99, ends - begin


def measure_plugin(cluster, supervisor, name, kept):
    """Returns the p99 in the plugin's first seconds, the p99 in the next ones, and how many nodes have ended. The plugin may have been
    switched off before: a compaction strategy is asked at each flush, and any plugin in an earlier measurement."""
    for node in cluster.nodes:
        enable(node, name)
    first, ends = measure_until_steady(cluster, supervisor, name, kept)
    return first, measure(cluster, name, kept), ends


def report(cluster, name, kind, figures, beside_good):
    """Prints the figures of one plugin. Returns whether they are within the limit."""
    first, later, ends = figures
    within = max(first, later) <= LIMIT * beside_good
    print(f"{name:16} {kind:10} {failures_of(cluster, name):3} failures  p99 {first:7.0f} us {first / beside_good:6.2f} x, "
          f"later {later / beside_good:6.2f} x" + (f"   {ends} nodes ended" if ends else "") + ("" if within else "   TOO SLOW"), flush=True)
    return within


def each(names):
    """Beside a good table with the same load the p99 is what a faulty plugin is compared with."""
    kinds = {name: kind for name, kind in bad_plugins().items() if not names or name in names}
    assert set(names) <= set(kinds), f"there is no such plugin: {set(names) - set(kinds)}"
    kept, good, found, too_slow = {}, [], {}, []
    with Cluster(settings={**SHORT_DEATH, **SHORT_TIMEOUT}) as cluster:
        add_tables(cluster, {"conflict-siblings": "conflict", **kinds})
        with Supervisor(cluster) as supervisor:
            p99_us(cluster, "--fill")
            measure(cluster, "conflict-siblings", kept)
            for i, name in enumerate(kinds):
                if i % 4 == 0:
                    good.append(measure(cluster, "conflict-siblings", kept))
                found[name] = measure_plugin(cluster, supervisor, name, kept)
            beside_good = median(good)
            assert beside_good != math.inf, "no measurement beside the good plugin"
            print(f"p99 of `default` beside a good plugin: {beside_good:.0f} us (median of {len(good)}; "
                  f"{min(good):.0f} to {max(good):.0f})")
            doubtful = [name for name in kinds if not report(cluster, name, kinds[name], found[name], beside_good)]
            for name in doubtful:  # the p99 of a few seconds depends on some requests, which anything on the machine may delay
                print("once more: ", end="")
                if not report(cluster, name, kinds[name], measure_plugin(cluster, supervisor, name, kept), beside_good):
                    too_slow.append(name)
            check_kept(cluster, kept)
        assert not any(supervisor.restarts.values()), "a node has ended"
    if too_slow:
        sys.exit(f"the p99 of `default` is more than {LIMIT} times as high beside: {', '.join(too_slow)}")


# ---- Thousands of failures -------------------------------------------------------------------


def fail(node, name, done):
    """A second value without content makes the plugin fail, and is not stored. The plugin is switched on again before each such write."""
    until(lambda: node.put(node.name, "", table=name).status_code == 201, "the first value is stored")
    while not done.is_set():
        enable(node, name)
        attempt(node.put, node.name, "", table=name)


def thousands(failures):
    """The nodes count the failures. A loop takes 20 to 30 ms of processor time, so 10,000 of them take minutes."""
    kept = {}
    with Cluster(settings={**SHORT_DEATH, **SHORT_TIMEOUT}) as cluster:
        names = ("bad-trap", "bad-loop")
        add_tables(cluster, dict.fromkeys(names, "conflict"))
        pids = [node.pid for node in cluster.nodes]
        p99_us(cluster, "--fill")
        quiet = p99_us(cluster, "--rate", "300", "--seconds", SECONDS)
        for name in names:
            beside, total, begin = [], 0, time.monotonic()
            with Clients(cluster, fail, name, kept):
                while total < failures:
                    beside.append(p99_us(cluster, "--rate", "300", "--seconds", SECONDS))
                    before, total = total, failures_of(cluster, name)
                    assert total > before, f"{name} does not fail any more"
            assert [node.pid for node in cluster.nodes] == pids, "a node has ended"
            print(f"{name}: {total} failures in {time.monotonic() - begin:.0f} s; p99 of another table {quiet:.0f} us alone, "
                  f"{median(beside):.0f} us beside them ({median(beside) / quiet:.1f} x)", flush=True)
        check_kept(cluster, kept)


if sys.argv[1] == "each":
    each(sys.argv[2:])
else:
    thousands(int(sys.argv[1]))
