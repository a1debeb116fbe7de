"""`ringfort cert rotate-ca` replaces the CA and its key without downtime, as docs/access.md describes."""
import concurrent.futures
import contextlib
import json
import os
import shutil
import subprocess
import threading
import time

import pytest
from harness.cluster import BIN, until
from harness.drivers import CLIENTS, Driver
from harness.edge import make_ca
from harness.fleet import Fleet
from harness.manual import scripts
from harness.rights import Client, set_role

# The machines are directories, and the test restarts the node that `ssh` names.
SHIMS = """
scp() { local host=${!#}; host=${host#root@}; cp "${@:1:$#-1}" "$MACHINES/${host%%:*}/"; }
ssh() { echo "restart ${1#root@}"; read -r; }
"""


class Operator:
    """Has the directory `prod` in a folder, and uses its profile."""

    def __init__(self, folder):
        self.folder, self.site = folder, folder / "prod"
        self.environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "HOME": str(folder)}

    def run(self, *words, code=0):
        done = subprocess.run([BIN / "ringfort", *words], cwd=self.folder, env=self.environment, text=True, capture_output=True, timeout=120, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def cert(self, *words, code=0):
        return self.run("cert", *words, "--dir", "prod", code=code)

    def states(self):
        return {one["name"]: one["state"] for one in json.loads(self.cert("ls", "-o", "json"))["certificates"]}

    def follow(self, step, fleet):
        """Runs the commands that the manual has for the step."""
        (script,) = [text for text in scripts("access.md") if f"rotate-ca {step}" in text]
        script = script.replace("n1 n2 n3", " ".join(node.name for node in fleet.nodes))
        with subprocess.Popen(["bash", "-ec", SHIMS + script], cwd=self.folder, env={**self.environment, "MACHINES": str(fleet.dir)}, text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
            for line in shell.stdout:
                for node in fleet.nodes:
                    if line == f"restart {node.name}\n":
                        node.stop()
                        fleet.start([node])
                        print(file=shell.stdin, flush=True)
        assert shell.returncode == 0

    def verifies(self, name, ca="prod/ca.crt"):
        """Does OpenSSL accept the certificate, with the CRLs?"""
        return subprocess.run(["openssl", "verify", "-x509_strict", "-crl_check", "-CAfile", ca, "-CRLfile", "prod/crl.pem", f"prod/{name}.crt"],
                              cwd=self.folder, capture_output=True, check=False).returncode == 0


class Load:
    """Each shipped client increments a counter, once with a token and once with a certificate. Any error ends its thread."""

    def __init__(self, fleet, site):
        self.fleet, self.site = fleet, site
        self.pool, self.is_over, self.threads, self.numbers = concurrent.futures.ThreadPoolExecutor(16), threading.Event(), [], []

    def count(self, driver, is_over, numbers):
        with driver:
            while not is_over.wait(0.02):
                numbers.append(driver("incr", key="count", by=1))

    def deploy(self):
        """Starts new instances with copies of the current files, and then stops the old ones. Clients read their files again, so without the
        copies they would get each new certificate as soon as it is issued."""
        ended, self.is_over, self.current = self.is_over, threading.Event(), []
        former = list(self.threads)
        folder = self.site.with_name(f"deployment-{len(self.threads)}")
        shutil.copytree(self.site / "clients", folder)
        shutil.copy(self.site / "ca.crt", folder)
        certificate = {"RINGFORT_CLIENT_CERT": str(folder / "app.crt"), "RINGFORT_CLIENT_KEY": str(folder / "app.key")}
        for name in CLIENTS:
            for variables in (certificate, {"RINGFORT_TOKEN": self.fleet.token}):
                driver = Driver(name, self.fleet, variables, ca=str(folder / "ca.crt"), token=None)
                self.current.append([])
                self.threads.append(self.pool.submit(self.count, driver, self.is_over, self.current[-1]))
        self.numbers += self.current
        try:
            self.progress()
        finally:
            ended.set()
        concurrent.futures.wait(former)

    def progress(self):
        goals = [len(numbers) + 10 for numbers in self.current]
        until(lambda: any(one.done() and one.result() for one in self.threads) or all(len(got) >= goal for got, goal in zip(self.current, goals, strict=True)),
              "all clients count")

    def close(self):
        self.is_over.set()
        self.pool.shutdown()


def trusted(operator):
    """The number of CAs that each node trusts."""
    return [len(node["authorities"]) for node in json.loads(operator.run("cert", "status", "-o", "json"))["nodes"]]


@pytest.mark.slow
def test_the_documented_rotation_under_load(tmp_path):
    """No call fails, and each is applied once. Steps that come too early are refused, and revocations hold throughout."""
    operator = Operator(tmp_path)
    with Fleet(4, {"node.threads": 2}) as fleet:
        fleet.grow(4)
        n1, n4 = fleet.nodes[0], fleet.nodes[3]
        shutil.copytree(fleet.dir, operator.site, ignore=shutil.ignore_patterns("data", "log"))
        operator.run("profile", "use", "prod/profile.yaml")
        set_role(n1, "app")
        for name in ("app", "before", "during", "idle"):
            operator.cert("client", "app", "--name", name)
        operator.cert("revoke", "before")
        old = shutil.copytree(operator.site, tmp_path / "old")

        def ask(name, site):
            client = Client(fleet, cert=(str(site / f"clients/{name}.crt"), str(site / f"clients/{name}.key")))
            with client.session:
                return client.ask(n4, "GET", "/api/v1/ring")

        with contextlib.closing(Load(fleet, operator.site)) as load:
            load.deploy()
            operator.cert("rotate-ca", "start")
            shutil.copy(operator.site / "ca.crt", n1.dir)
            said = operator.cert("rotate-ca", "issue", code=1)
            assert "n1 does not trust the new CA" in said and "tls.crl lacks its CRL" in said and "n4 does not trust" in said
            operator.cert("revoke", "during")
            operator.follow("start", fleet)
            shutil.copy(operator.site / "ca.crt", fleet.dir)  # for the test's own requests
            load.deploy()
            # The shard threads get the CRLs one after the other, and the log line follows the last.
            until(lambda: "is revoked" in ask("during", old).text and "event=reloaded" in n4.log(), "n4 has the CRLs")
            assert "is revoked" in ask("before", old).text and ask("idle", old).ok
            operator.run("status", "--ca", old / "ca.crt")  # the profile's token also serves with an older copy of ca.crt

            n4.freeze()
            assert "n4 has not reported" in operator.cert("rotate-ca", "issue", code=1)
            n4.thaw()
            fleet.settle()
            operator.cert("rotate-ca", "issue")
            assert "n1 still has a certificate from the old CA" in operator.cert("rotate-ca", "finish", code=1)
            shutil.copy(operator.site / "n1/node.crt", n1.dir)
            assert "n1 has connections to other nodes that began with the old" in operator.cert("rotate-ca", "finish", code=1)
            operator.follow("issue", fleet)
            load.progress()
            said = operator.cert("rotate-ca", "finish", code=1)
            assert "has clients with certificates from the old CA" in said and ": app" in said
            load.deploy()

            operator.follow("finish", fleet)
            until(lambda: trusted(operator) == [1] * 4, "the nodes have dropped the old CA")
            load.progress()
            load.deploy()
        assert not any(one.result() for one in load.threads)
        numbers = sorted(number for some in load.numbers for number in some)
        assert numbers == list(range(1, len(numbers) + 1)) and operator.run("get", "count", "--strong").strip() == str(len(numbers))
        assert not any("reload_failed" in node.log() or "no longer in tls.ca" in node.log() for node in fleet.nodes)
        assert "not in this node's tls.ca" in ask("idle", old).text and ask("idle", operator.site).ok
        n4.stop()
        fleet.start([n4])


@pytest.fixture
def operator(tmp_path):
    """Of a cluster that does not run."""
    one = Operator(tmp_path)
    one.run("init", "prod", "n1=127.0.0.1", "--dir", "prod")
    for name in ("app", "stolen"):
        one.cert("client", "app", "--name", name, "--days", "7")
    one.cert("revoke", "stolen")
    shutil.copytree(one.site, tmp_path / "old")
    return one


def complete(operator):
    for step in ("issue", "finish"):
        operator.cert("rotate-ca", step, "--skip-checks")
    assert (operator.site / "ca.crt").read_text().count("BEGIN") == (operator.site / "n1/crl.pem").read_text().count("BEGIN") == 1
    assert [file.name for file in operator.site.glob("*.key")] == ["ca.key"]
    assert all(operator.verifies(name) and not operator.verifies(name, "old/ca.crt") for name in ("n1/node", "clients/app"))


@pytest.mark.slow
def test_a_rotation_keeps_revocations_and_expiry_dates(operator):
    """The other commands work at every stage."""
    def expiry():
        return [one["expires"] for one in json.loads(operator.cert("ls", "-o", "json"))["certificates"] if one["name"] == "app"]
    before = expiry()
    assert "rotate-ca start" in operator.cert("rotate-ca", "issue", "--skip-checks", code=1)
    operator.cert("rotate-ca", "start")
    operator.cert("client", "app", "--name", "early")
    assert operator.verifies("clients/early", "old/ca.crt") and "rotate-ca issue" in operator.cert("ls")
    assert "rotate-ca issue" in operator.cert("rotate-ca", "finish", "--skip-checks", code=1)
    shutil.copy(operator.site / "clients/early.crt", operator.site / "former.crt")
    operator.cert("rotate-ca", "issue", "--skip-checks")
    assert "in progress" in operator.cert("rotate-ca", "start", code=1) and operator.verifies("former")
    operator.cert("revoke", "early")
    operator.cert("node", "n2=127.0.0.2")
    assert not operator.verifies("former") and not operator.verifies("clients/early")
    complete(operator)
    assert expiry() == before and "is revoked" in operator.cert("renew", "stolen", code=1)
    assert operator.states() == {"ca": "valid", "n1": "valid", "n2": "valid", "app": "valid", "stolen": "revoked", "early": "revoked"}


@pytest.mark.slow
def test_a_rotation_keeps_the_lifetime(operator):
    """Otherwise a certificate near its end would seem short-lived, and nodes would not warn of its expiry."""
    def dates():
        return subprocess.run(["openssl", "x509", "-noout", "-dates", "-in", operator.site / "clients/app.crt"], check=True, capture_output=True).stdout
    before, second = dates(), int(time.time())
    operator.cert("rotate-ca", "start")
    until(lambda: int(time.time()) > second, "the next second begins")
    complete(operator)
    assert dates() == before


def test_a_lost_key_is_replaced(operator):
    (operator.site / "ca.key").unlink()
    assert "rotate-ca" in operator.cert("renew", code=1)
    operator.cert("rotate-ca", "start")
    assert operator.verifies("clients/app")
    complete(operator)
    assert operator.states()["stolen"] == "revoked"


@pytest.mark.slow
@pytest.mark.parametrize(("step", "unwritten"), [("start", ["ca.crt", "crl.pem"]), ("start", ["crl.pem"]), ("issue", ["n1/node.crt"]),
                                                 ("finish", ["crl.pem", "ca.key", "ca-issuing.key"]), ("finish", ["ca.key", "ca-issuing.key"])])
def test_an_interrupted_step_can_be_repeated(operator, step, unwritten):
    """The files that the step writes last are put back, as if it had crashed before them."""
    steps = ["start", "issue", "finish"]
    for one in steps:
        before = shutil.copytree(operator.site, operator.folder / one)
        operator.cert("rotate-ca", one, "--skip-checks")
        if one == step:
            for name in unwritten:
                shutil.copy(before / name, operator.site / name)
            operator.cert("rotate-ca", one, "--skip-checks")
    operator.cert("rotate-ca", "start")
    complete(operator)
    assert operator.states()["stolen"] == "revoked"


@pytest.mark.slow
def test_an_appended_ca_is_kept(operator):
    """Dropping it from the files that the operator copies to the nodes would lock its clients out."""
    appended = (make_ca(operator.folder / "own") / "ca.crt").read_text()
    (operator.site / "ca.crt").write_text((operator.site / "ca.crt").read_text() + appended)
    for words in (["revoke", "app"], ["renew", "ca"], *(["rotate-ca", step, "--skip-checks"] for step in ("start", "issue", "finish"))):
        operator.cert(*words)
        assert appended in (operator.site / "n1/ca.crt").read_text()
