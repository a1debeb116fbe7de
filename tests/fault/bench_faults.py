"""`./dev bench faults`: what one bad node costs each client, beside etcd. bench/README.md has the method."""
import argparse
import collections
import contextlib
import itertools
import json
import os
import queue
import signal
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import requests
from harness.balancer import tcp_balancer
from harness.cli_driver import CliDriver
from harness.cluster import ROOT, attempt, until
from harness.drivers import CLIENTS, Driver, Printer, command_of
from harness.netlib import BRIDGE, DOMAIN, NamespacedCluster, inside, run

FAULTS = ("none", "killed", "frozen", "no-clients", "no-peers", "slow")
SETUPS = ("urls", "balancer", "dns")
CALLS = {"get": {}, "put": {"value": "v" * 100}, "incr": {"by": 1}}
SHIPPED = {"cluster.gossip_interval": "1s", "cluster.dead_after": "10s", "limits.request_timeout": "2s"}  # the tests have others
ETCD, ETCD_DRIVER = ROOT / "build/go/etcd", ROOT / "build/go/etcd-driver"
KEYS = 16  # of each caller
DEADLINE_S = 5  # as in bench/etcd


class PromptDriver(Driver):
    """It hands an answer over at once, where the tests look from time to time."""

    def __init__(self, name, cluster, command=None, urls=None):
        self.answers = queue.SimpleQueue()
        if command:
            Printer.__init__(self, command, {})
        else:  # with URLs as an argument, a client begins with a random one
            super().__init__(name, cluster, {"RINGFORT_URL": urls[0], "RINGFORT_URLS": ",".join(urls)}, urls=None)

    def gather(self):
        for line in self.process.stdout:
            self.answers.put(line)
        self.answers.put("")

    def take(self):
        line = self.answers.get()
        assert line, "".join(self.errors)
        return json.loads(line)


class OnePortCluster(NamespacedCluster):
    """All nodes have the same client port, so that one DNS name can stand for them."""

    def connect(self, node):
        node.port, node.url = self.port, f"https://{self.host(node.number)}:{self.port}"
        super().connect(node)


@contextlib.contextmanager
def urls_of(setup, cluster):
    """Yields what the clients are given. Names are in an /etc/hosts that only this process and its children see."""
    hosts, path = [cluster.host(node.number) for node in cluster.nodes], cluster.dir / "hosts"
    if not path.exists():
        path.write_text(f"127.0.0.1 localhost balancer.{DOMAIN}\n" + "".join(f"{host} nodes.{DOMAIN}\n" for host in hosts))
        run("mount", "--bind", path, "/etc/hosts")
    if setup == "balancer":
        with tcp_balancer(cluster.dir, [cluster.port] * len(hosts), hosts) as url:
            yield [url.replace("127.0.0.1", f"balancer.{DOMAIN}")]
    else:
        yield [f"https://nodes.{DOMAIN}:{cluster.port}"] if setup == "dns" else [node.url for node in cluster.nodes]


class Ringfort:
    def __init__(self, cluster, urls, clients):
        self.cluster, self.urls, self.clients = cluster, urls, clients

    def driver(self, client):
        return CliDriver(self.cluster, self.urls) if client == "cli" else PromptDriver(client, self.cluster, urls=self.urls)

    def requests(self):
        return sum(node.metric("ringfort_http_requests_total") for node in self.cluster.nodes)

    def victim(self):
        return 0

    def pid(self, number):
        return self.cluster.nodes[number].pid

    def restart(self, number):
        self.cluster.nodes[number].session.close()
        self.cluster.nodes[number].start()

    def settle(self):
        self.cluster.settle()
        for node in self.cluster.nodes:  # circuits close only when they are used
            until(lambda node=node: all(node.put(f"settled-{i}", "v", w=3).ok for i in range(KEYS)), f"{node.name} reaches all replicas")

    def check(self, caller):
        if caller.call == "incr":
            counted = sum(int(self.cluster.nodes[0].value(key, consistency="strong") or 0) for key in caller.keys)
            assert sum(not one.error for one in caller.calls) <= counted <= len(caller.calls), f"{caller.client} has counted to {counted}"


class Etcd:
    """Three members, in the namespaces and with the certificates of a cluster's nodes."""
    clients = ("etcd",)

    def __init__(self, cluster):
        self.cluster, self.processes = cluster, {}
        self.urls, self.peers = ([f"https://{cluster.host(number)}:{port}" for number in range(3)] for port in (2379, 2380))
        for number in range(3):
            self.restart(number)

    def driver(self, client):
        return PromptDriver(client, self.cluster, [ETCD_DRIVER, self.cluster.dir / "ca.crt", *self.urls])

    def ask(self, url, path):
        with requests.Session() as session:
            session.trust_env = False
            answer = attempt(session.get, url + path, verify=str(self.cluster.dir / "ca.crt"), timeout=DEADLINE_S)
        return answer.text if answer else ""

    def requests(self):
        return None

    def victim(self):
        return until(lambda: [i for i, url in enumerate(self.urls) if "\netcd_server_is_leader 1" in self.ask(url, "/metrics")], "etcd has a leader")[0]

    def pid(self, number):
        return self.processes[number].pid

    def restart(self, number):
        home, url, peer = self.cluster.nodes[number].dir, self.urls[number], self.peers[number]
        flags = {"name": f"e{number}", "data-dir": home / "etcd", "listen-client-urls": url, "advertise-client-urls": url, "listen-peer-urls": peer,
                 "initial-advertise-peer-urls": peer, "initial-cluster": ",".join(f"e{i}={one}" for i, one in enumerate(self.peers)),
                 "cert-file": home / "node.crt", "key-file": home / "node.key", "peer-cert-file": home / "node.crt", "peer-key-file": home / "node.key",
                 "peer-trusted-ca-file": self.cluster.dir / "ca.crt"}
        with open(home / "etcd.log", "a") as log:
            self.processes[number] = subprocess.Popen(inside(self.cluster.namespace(number), ETCD, *(f"--{name}={one}" for name, one in flags.items())),
                                                      env={"PATH": os.environ["PATH"]}, stdout=log, stderr=log)

    def settle(self):
        until(lambda: all(self.ask(url, "/health") for url in self.urls), "all members of etcd are healthy")

    def check(self, caller):
        pass

    def close(self):
        for process in self.processes.values():
            process.kill()
            process.wait()


def inflict(undo, system, fault, number, seconds):
    """Returns after so many seconds. The fault stays until `undo` ends, so that calls which are under way get no help."""
    cluster, pid, end = system.cluster, system.pid(number), time.monotonic() + seconds
    if fault == "killed":
        os.kill(pid, signal.SIGKILL)
        undo.callback(system.restart, number)
    elif fault == "frozen":
        undo.callback(os.kill, pid, signal.SIGCONT)
        os.kill(pid, signal.SIGSTOP)
    elif fault == "slow":
        undo.callback(os.kill, pid, signal.SIGCONT)
        while time.monotonic() < end:
            for sign, pause in ((signal.SIGSTOP, 0.4), (signal.SIGCONT, 0.1)):
                os.kill(pid, sign)
                time.sleep(pause)
    elif fault != "none":
        others = [BRIDGE] if fault == "no-clients" else [node.number for node in cluster.nodes if node.number != number]
        for here, sources in ((number, others), *((other, [number]) for other in others)):  # at the receiver, so that no sender gets an error
            nft = inside(cluster.bridge if here == BRIDGE else cluster.namespace(here), "nft")
            run(*nft, "add table ip cut; add chain ip cut input { type filter hook input priority 0; }; "
                      f"add rule ip cut input ip saddr {{ {', '.join(map(cluster.host, sources))} }} drop")
            undo.callback(run, *nft, "delete table ip cut")
    time.sleep(max(0, end - time.monotonic()))


class Call(NamedTuple):
    ended: float
    seconds: float
    error: str


class Caller:
    """One process of a client, which makes one kind of call."""

    def __init__(self, driver, client, call):
        self.driver, self.client, self.call, self.calls = driver, client, call, []
        self.keys = [str(uuid.uuid4()) for _ in range(KEYS)]

    def once(self):
        began = time.monotonic()
        line = self.driver.ask(self.call, key=self.keys[len(self.calls) % KEYS], **CALLS[self.call])
        ended = time.monotonic()
        self.calls.append(Call(ended, ended - began, "" if "result" in line else line["error"] or line["text"].partition("\n")[0]))

    def warm_up(self):
        for _ in range(1 if self.client == "cli" else KEYS):
            self.once()

    def repeat(self, over):
        while not over.wait(0.4 if self.client == "cli" else 0.02):
            self.once()


def measure(system, fault, clients, seconds):
    """Yields a row for each client. They run at the same time."""
    over = threading.Event()
    with contextlib.ExitStack() as undo, ThreadPoolExecutor(len(clients) * len(CALLS)) as pool:
        callers = [Caller(undo.enter_context(system.driver(client)), client, call) for client, call in itertools.product(clients, CALLS)]
        list(pool.map(Caller.warm_up, callers))
        victim, before, began = system.victim(), system.requests(), time.monotonic()
        running = [pool.submit(caller.repeat, over) for caller in callers]
        try:
            time.sleep(0.5)
            inflict(undo, system, fault, victim, seconds)
        finally:
            over.set()
        for one in running:
            one.result()
    n_requests = system.requests() - before - len(system.cluster.nodes) if fault == "none" and before is not None else None  # less those for metrics
    system.settle()
    for caller in callers:
        system.check(caller)
    for client in clients:
        by_call = {caller.call: [one for one in caller.calls if one.ended > began] for caller in callers if caller.client == client}
        calls = list(itertools.chain(*by_call.values()))
        errors = collections.Counter(one.error or "too late" for one in calls if one.error or one.seconds >= DEADLINE_S)
        yield {"bench": "faults", "fault": fault, "client": client, "calls": len(calls), "failed": errors.total(), "errors": errors,
               "over_250_ms": sum(one.seconds > 0.25 for one in calls),
               "longest_ms": {call: round(1000 * max(one.seconds for one in its)) for call, its in by_call.items()},
               "extra_percent": None if n_requests is None else round(100 * (n_requests / len(calls) - 1), 1)}


def show(fault, client, *figures):
    print(f"{fault:11}{client:7}" + "".join(f"{one:>13}" for one in figures), flush=True)


def report(system, setup, options):
    print(f"== {setup}")
    show("fault", "client", "calls", "failed", "over 250 ms", *(f"longest {call}" for call in CALLS), " extra requests")
    system.settle()
    for fault in options.only or FAULTS:
        groups = [[client] for client in system.clients] if fault == "none" else [system.clients]
        for row in (row for clients in groups for row in measure(system, fault, clients, options.seconds / (3 if fault == "none" else 1))):
            show(fault, row["client"], row["calls"], row["failed"], row["over_250_ms"], *(f"{ms} ms" for ms in row["longest_ms"].values()),
                 *([] if row["extra_percent"] is None else [f"{row['extra_percent']} %"]))
            for error, count in row["errors"].most_common(3):
                print(f"    {count} times: {error}")
            if options.json:
                print(json.dumps({**row, "setup": setup}), file=options.json, flush=True)


def main():
    parser = argparse.ArgumentParser(prog="./dev bench faults", description=__doc__)
    parser.add_argument("--only", action="append", choices=FAULTS, help="this fault; may be repeated")
    parser.add_argument("--setup", action="append", choices=SETUPS, help="how clients find Ringfort's nodes; may be repeated")
    parser.add_argument("--client", action="append", choices=(*CLIENTS, "cli"), help="this client of Ringfort; may be repeated")
    parser.add_argument("--system", choices=("ringfort", "etcd"), help="only this one")
    parser.add_argument("--seconds", type=float, default=11, help="of each fault; the default outlasts cluster.dead_after")
    parser.add_argument("--nodes", type=int, choices=range(3, 9), default=3, help="of Ringfort")
    parser.add_argument("--json", type=argparse.FileType("w"), metavar="FILE", help="also write one JSON object per row")
    options = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("this benchmark needs root, for network namespaces")
    if options.system != "ringfort":
        for program, package in ((ETCD, "go.etcd.io/etcd/server/v3"), (ETCD_DRIVER, ".")):
            if subprocess.run(["go", "build", "-buildvcs=false", "-o", program, package], cwd=ROOT / "bench/etcd", check=False).returncode != 0:
                sys.exit("etcd does not build: it needs the Go of bench/etcd/go.mod in the PATH, and downloads its sources; or use --system ringfort")
        print(run(ETCD, "--version").stdout.splitlines()[0])
    clients = options.client or (*CLIENTS, "cli")
    for name in set(clients) & set(CLIENTS):
        command_of(name)  # builds may download libraries, which the bridge's namespace cannot reach
    os.unshare(os.CLONE_NEWNS)
    run("mount", "--make-rprivate", "/")
    with OnePortCluster(nodes=options.nodes, settings=SHIPPED) as cluster:
        for setup in (options.setup or SETUPS) if options.system != "etcd" else ():
            with urls_of(setup, cluster) as urls:
                report(Ringfort(cluster, urls, clients), setup, options)
        if options.system != "ringfort":
            cluster.cli("dev", "down", "--keep")
            with contextlib.closing(Etcd(cluster)) as etcd:
                report(etcd, "etcd", options)


main()
