"""Writes with an Idempotency-Key while their coordinators are killed and frozen: D17, S105, S133, S151, S153."""
import base64
import random
import threading
import time

import pytest
import requests
from harness.cluster import until
from harness.faultlib import SECONDS, settled
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT

pytestmark = pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)  # deaths and time-outs are part of the faults
KEYS = [f"once/{i}" for i in range(4)]


def send(node, idem, **body):
    """One try of a write. None: its outcome is unknown."""
    session = requests.Session()  # its own connections: a broken connection must not return the answer to another request
    session.trust_env, session.verify = False, node.session.verify
    try:
        answer = session.post(node.url + "/api/v1/item", timeout=3, json=body, headers={
            **node.session.headers, "Idempotency-Key": idem})
    except requests.exceptions.RequestException:
        return None
    if answer.status_code >= 500:
        return None
    assert answer.status_code == 201, answer.text
    return answer.json()


class Client(threading.Thread):
    """A client that writes each value once. It sends the write through one node after the other, with the same
    idempotency key, until it is acknowledged. Later it repeats some writes."""

    def __init__(self, cluster, number, stop):
        super().__init__(daemon=True)
        self.cluster, self.number, self.stop_event = cluster, number, stop
        self.rng = random.Random(number)
        self.done = []  # (key, value, idempotency key, version)
        self.tries = self.repeated = 0
        self.problem = None

    def attempt(self, key, value, idem):
        self.tries += 1
        answer = send(self.rng.choice(self.cluster.nodes), idem, key=key, value=value)
        return answer and answer["version"]

    def write(self, key, value, idem):
        version = None
        while version is None and not self.stop_event.is_set():
            version = self.attempt(key, value, idem)
        return version

    def run(self):
        try:
            while not self.stop_event.is_set():
                if self.done and self.rng.random() < 0.3:
                    key, value, idem, version = self.rng.choice(self.done[-20:])
                    again = self.write(key, value, idem)
                    assert again in (version, None), f"{idem} was {version} and is {again}"
                    self.repeated += again is not None
                    continue
                idem = f"{self.number}-{len(self.done)}"
                key, value = self.rng.choice(KEYS), base64.b64encode(idem.encode()).decode()
                version = self.write(key, value, idem)
                if version is not None:
                    self.done.append((key, value, idem, version))
        except BaseException as problem:  # the test raises it
            self.problem = problem


def inject_faults(cluster, total, problems):
    """Kills and freezes nodes, one after the other. total(): writes that are done. problems(): a client has failed."""
    rng = random.Random(7)
    end = time.monotonic() + SECONDS
    faults = 0
    while time.monotonic() < end or faults < 6:
        before, victim = total(), rng.choice(cluster.nodes)
        until(lambda: total() >= before + rng.randrange(3, 25) or problems(), "writes go on")
        if faults % 3 == 2:
            victim.freeze()
        else:
            victim.kill()
        before = total()
        until(lambda: total() >= before + 5 or problems(), "writes go on without it")
        victim.thaw() if faults % 3 == 2 else victim.start()
        faults += 1
    settled(cluster)
    before = total()
    until(lambda: total() >= before + 20 or problems(), "all goes on")


def work_under_faults(cluster, kind):
    """Six clients of this kind work while nodes die and freeze. Returns them when they have ended without a problem."""
    stop = threading.Event()
    clients = [kind(cluster, i, stop) for i in range(6)]
    for client in clients:
        client.start()
    inject_faults(cluster, lambda: sum(len(c.done) for c in clients), lambda: any(c.problem for c in clients))
    stop.set()
    for client in clients:
        client.join()
        assert client.problem is None, client.problem
    return clients


@pytest.mark.scenario
def test_every_write_is_one(cluster):
    """However often a write is sent while nodes die and freeze, it has one version, and no two writes share a version.
    In the end each item has the write with the highest version, so no earlier write has replaced it."""
    clients = work_under_faults(cluster, Client)
    done = [one for client in clients for one in client.done]
    assert len({version for *_, version in done}) == len(done)
    assert sum(c.repeated for c in clients) >= 5 and sum(c.tries for c in clients) > len(done)
    for key in KEYS:
        highest, value = max((version, value) for k, value, _, version in done if k == key)
        read = cluster.nodes[0].get(key, consistency="strong").json()
        # A write without an answer when the clients stopped may be newer.
        assert read["version"] >= highest and (read["version"] > highest or read["value"] == value)


class Counter(threading.Thread):
    """A client that adds 1 to a counter, each time with an idempotency key of its own. It goes on when an answer does not
    come, and repeats that change later, through any node."""

    def __init__(self, cluster, number, stop):
        super().__init__(daemon=True)
        self.cluster, self.number, self.stop_event = cluster, number, stop
        self.rng = random.Random(number)
        self.done, self.open = [], []  # idempotency keys
        self.problem = None

    def add(self, idem):
        node = self.rng.choice(self.cluster.nodes)
        return send(node, idem, table="visits", key="page", value=base64.b64encode(b"1").decode()) is not None

    def run(self):
        try:
            while not self.stop_event.is_set():
                former = self.rng.choice(self.done[-20:] + self.open) if self.done and self.rng.random() < 0.3 else None
                idem = former or f"{self.number}-{len(self.done) + len(self.open)}"
                if former is None:
                    self.open.append(idem)
                if self.add(idem) and idem in self.open:
                    self.open.remove(idem)
                    self.done.append(idem)
        except BaseException as problem:  # the test raises it
            self.problem = problem


@pytest.mark.slow
def test_every_change_counts_once(cluster):
    """However often a change of a counter is sent while nodes die and freeze, it counts once (D17)."""
    (cluster.dir / "tables.d/visits.yaml").write_text(
        "version: 1\ntable: visits\nconflict: {plugin: conflict-crdt, options: {type: counter}}\n")
    for node in cluster.nodes:
        node.stop()
    for node in cluster.nodes:
        node.start()
    clients = work_under_faults(cluster, Counter)
    for client in clients:
        for idem in client.open:
            until(lambda: client.add(idem), "the change is done")
    assert sum(len(c.open) for c in clients) > 0, "no answer was missing"
    total = sum(len(c.done) + len(c.open) for c in clients)
    assert cluster.nodes[0].value("page", table="visits", consistency="strong") == str(total).encode()
