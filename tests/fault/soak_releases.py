"""`./dev soak releases [COMMIT...]`: a cluster of each release is killed under load, with writes in the middle of Paxos, and is upgraded with all
nodes stopped. Before 0.4.0, a new node must also refuse to start beside the old ones, and an old node must get no link to the new ones."""
import base64
import contextlib
import hashlib
import itertools
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading

from harness.cluster import BIN, ROOT, Cluster, Node, Threads, attempt, each, until
from harness.faultlib import ConditionalLoad, Load, check_history, final_reads
from harness.mishaps import launch, wait_ready, wipe

RELEASES = ["6b3692d", "6b49e7c2", "f701b920", "8fd73e1c", "c3cc3f2f"]
ADVICE = "A cluster older than 0.4.0 upgrades either with all nodes stopped, or by rolling through 0.4.0"


class KeyedWriters(Threads):
    """Each write has an idempotency key and an item of its own. `versions` has None for those without an acknowledgement."""

    def __init__(self, cluster):
        self.versions, self.done = {}, threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(Node(cluster, i % 3), i)) for i in range(9)]

    @staticmethod
    def write(node, key):
        answer = attempt(node.request, "POST", "/api/v1/item", json={"key": key, "value": base64.b64encode(key.encode()).decode()},
                         headers={"Idempotency-Key": key})
        return answer.json()["version"] if answer else None

    def run(self, node, number):
        for key in (f"keyed-{number}-{i}" for i in itertools.count()):
            self.versions[key] = self.write(node, key)
            if self.versions[key] is None or self.done.is_set():
                return

    def check(self, node):
        """A retry is the same write: it keeps a version that was acknowledged or can be read."""
        for key, acknowledged in self.versions.items():
            found = until(lambda key=key: [one] if (one := node.get(key, consistency="strong")).status_code < 500 else None, "the replicas answer")[0]
            stored = found.json()["version"] if found.ok else None
            assert acknowledged in (None, stored), (key, acknowledged, found.text)
            retried = until(lambda key=key: self.write(node, key), f"the retry of {key} is acknowledged")
            assert stored in (None, retried) and node.value(key, consistency="strong") == key.encode(), (key, stored, retried)


def start(node, programs):
    config = node.dir / "ringfort.yaml"
    config.write_text(re.sub(r"(?m)^plugins: .*", f'plugins: {{dir: "{programs.resolve().parent}/lib/ringfort/plugins"}}', config.read_text()))
    return launch(node, programs)


def contents(node):
    """Without the counter of crashes, which every orderly exit resets."""
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in (node.dir / "data").rglob("*") if path.is_file() and path.name != "engines.state"}


def members(node):
    return {(one["name"], one["id"]) for one in node.status()["nodes"]}


def check_refused_start(cluster, old, running):
    """With its data or with an empty disk, the node changes neither its directory nor the cluster. Its old release starts again."""
    node, before = cluster.nodes[2], members(cluster.nodes[0])
    running[-1].kill()
    running.pop().wait()
    node.session.close()
    cluster.nodes[0].sees("n1", "n2")
    files = contents(node)
    assert start(node, BIN).wait(60) == 1 and ADVICE in node.log() and contents(node) == files, node.log()[-2000:]
    (node.dir / "data").rename(node.dir / "kept")
    assert start(node, BIN).wait(60) == 1 and node.log().count(ADVICE) == 2, node.log()[-2000:]
    assert members(cluster.nodes[0]) == before
    if (node.dir / "data").exists():
        wipe(node)
    (node.dir / "kept").rename(node.dir / "data")
    running.append(start(node, old))
    wait_ready(node)
    cluster.settle()


def upgrade(release):
    old = pathlib.Path(subprocess.check_output([ROOT / "tools/build_release.sh", release], text=True).strip())
    is_older = release != RELEASES[-1]
    with Cluster(settings={"cluster.dead_after": "3s", "limits.request_timeout": "10s"}, programs=old, start=False) as cluster:
        cluster.programs = BIN
        n1, n2, n3 = cluster.nodes
        running = [start(node, old) for node in cluster.nodes]
        wait_ready(*cluster.nodes)
        cluster.settle()
        if is_older:
            check_refused_start(cluster, old, running)
        loads = [Load(cluster, clients=3)]
        if release != RELEASES[0]:  # which has no conditions
            loads.append(ConditionalLoad(cluster, clients=6, keys=4, prefix="conditional"))
        with contextlib.ExitStack() as stack:
            keyed = stack.enter_context(KeyedWriters(cluster))
            for load in loads:
                stack.enter_context(load).progress(300)
            for number in (signal.SIGSTOP, signal.SIGKILL):  # so that no node outlives the others
                for process in running:
                    os.kill(process.pid, number)
            each(subprocess.Popen.wait, running)
            for node in (n1, n2):
                start(node, BIN)
            until(lambda: attempt(n1.status) and attempt(n2.status), "n1 and n2 run")
            if is_older:
                late = start(n3, old)
                until(lambda: any('peer="n3"' in line and ADVICE in line for line in n1.log().splitlines()), "n1 names the old node")
                late.kill()
                late.wait()
            start(n3, BIN)
            wait_ready(*cluster.nodes)
            for load in loads:
                load.progress(300)
        keyed.check(n3)
        for load in loads:
            final_reads(cluster, load.history, load.keys)
            check_history(load.history)
        print(f"{release}: {sum(len(load.history) for load in loads)} operations and {len(keyed.versions)} writes with idempotency keys, "
              f"{list(keyed.versions.values()).count(None)} of them interrupted", flush=True)


for name in sys.argv[1:] or RELEASES:
    upgrade(name)
