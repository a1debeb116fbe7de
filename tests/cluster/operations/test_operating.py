"""The commands in docs/production.md, access.md and snapshots.md create a cluster and keep it running, exactly as written there."""
import os
import re
import shutil
import subprocess

import pytest
import requests
from harness.cluster import BIN, free_ports, until
from harness.manual import scripts

NAMES = ("n1", "n2", "n3")


CARTS = '''printf 'version: 1\\ntable: carts\\n' > carts.yaml
ringfort table apply carts.yaml
ringfort put milk 2 --table carts'''


class ByHand:
    """Replaces the documented addresses of three machines by loopback addresses and free ports."""

    def __init__(self, folder):
        self.folder, self.port, self.nodes = folder, free_ports(6), {}
        self.urls = [f"https://127.0.0.{i}:{self.port}" for i in (1, 2, 3)]
        self.init, self.first, self.app, self.backup, self.add, self.dead = scripts("production.md")
        self.rights, self.client, self.renew, self.revoke = (
            next(text for text in scripts("access.md") if words in text) for words in ("role set", "cert client", "cert renew", "cert revoke"))
        self.snapshots, self.copy, self.all_lost, self.one_lost, _ = scripts("snapshots.md")
        (self.trial,) = [text for text in scripts("install.md") if "init trial" in text]
        self.site = folder / "prod"

    def run(self, script, machine=".", check=True):
        script = script.replace("10.0.0.", "127.0.0.").replace(":7443", f":{self.port}")
        env = {name: value for name, value in os.environ.items() if not name.startswith("RINGFORT_")}
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", f'PATH="{BIN}:$PATH"\n{script}'], cwd=self.folder / machine,
                              text=True, capture_output=True, env={**env, "XDG_CONFIG_HOME": str(self.folder / "config")})
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done.stdout if check else done

    def set_up(self, options=""):
        self.run(f"{self.init.strip()} --port {self.port} --data-dir data {options}")
        self.connect()
        self.start(*NAMES)
        assert self.run(self.first).endswith("stored\nhello\n")

    def connect(self):
        self.session = requests.Session()
        self.session.trust_env, self.session.verify = False, str(self.site / "ca.crt")
        self.session.headers["Authorization"] = "Bearer " + (self.site / "token").read_text().strip()

    def ready(self, url):
        try:
            return self.session.get(url + "/health/ready", timeout=30).status_code == 200
        except requests.exceptions.ConnectionError:
            return False

    def start(self, *names):
        for name in names:
            with open(self.site / name / "log", "a") as log:
                self.nodes[name] = subprocess.Popen([str(BIN / "ringfortd"), "--config", f"{name}/ringfort.yaml"],
                                                    cwd=self.site, stdout=log, stderr=log)
        until(lambda: all(self.ready(url) for url in self.urls), "all three are ready")

    def stop(self, *names):
        ends = [(name, self.nodes.pop(name)) for name in names if name in self.nodes]
        for _, node in ends:
            node.terminate()
        codes = {name: node.wait(60) for name, node in ends}
        assert set(codes.values()) <= {0}, [(self.site / name / "log").read_text()[-2000:] for name in codes]

    def kill(self, name):
        node = self.nodes.pop(name)
        node.kill()
        node.wait()

    def idle(self):
        return self.session.get(self.urls[0] + "/admin/v1/plan").json()["state"] == "idle"

    def own(self, number):
        """What a node has in its own store: each one is a replica, and answers eventual reads itself."""
        return self.session.get(self.urls[number] + "/api/v1/item", params={"key": "k"}).json().get("value")

    def put(self, value):
        until(lambda: self.session.post(self.urls[0] + "/api/v1/item", json={"key": "k", "value": value})
              .status_code == 201, "a write is acknowledged")

    def values(self):
        answers = [self.session.get(url + "/api/v1/item", params={"key": "k", "consistency": "strong"}) for url in self.urls]
        return {answer.json().get("value") for answer in answers}


@pytest.fixture
def by_hand(tmp_path):
    one = ByHand(tmp_path)
    yield one
    for node in one.nodes.values():  # left by a failed test
        node.kill()
        node.wait()


@pytest.mark.scenario
def test_by_hand_and_restored(by_hand):
    """S63: a first start, a backup of all tables, the loss of all nodes, and the loss of one node."""
    by_hand.set_up()
    by_hand.run(CARTS)
    by_hand.run(by_hand.rights)
    assert by_hand.run("ringfort put cart:1 milk --token-file shop.token; ringfort token ls").count("shop-1") == 1
    by_hand.run(by_hand.app + "ringfort put tea 1 --table carts --token-file app.token")
    assert by_hand.run(by_hand.backup).endswith("hello\n")
    by_hand.run("ringfort table drop rehearsal")
    by_hand.put("dg==")
    assert by_hand.values() == {"dg=="}
    assert by_hand.run(by_hand.snapshots).count("-monday: ") == 6
    for name in NAMES:
        assert by_hand.run(by_hand.copy, f"prod/{name}").count(": 0 corrupt") == 2
    by_hand.put("bmV3")
    by_hand.stop(*NAMES)
    for name in NAMES:
        shutil.rmtree(by_hand.site / name / "data")
        by_hand.run(by_hand.all_lost, f"prod/{name}")
    by_hand.start(*NAMES)
    until(lambda: by_hand.values() == {"dg=="}, "what was backed up is there, and nothing newer")
    assert by_hand.run("ringfort get milk --table carts --strong") == "2\n"
    by_hand.put("bmV3")
    by_hand.stop("n3")
    shutil.rmtree(by_hand.site / "n3/data")
    by_hand.run(by_hand.one_lost, "prod/n3")
    by_hand.start("n3")
    until(lambda: by_hand.values() == {"bmV3"}, "n3 is back, and does not bring back what it had")
    by_hand.stop(*NAMES)


@pytest.mark.slow
def test_machines_die(by_hand):
    """D14: a machine is replaced under its own name, then one by a machine with another name."""
    by_hand.set_up()
    by_hand.put("dg==")
    by_hand.kill("n3")
    by_hand.put("bmV3")
    shutil.rmtree(by_hand.site / "n3/data")
    by_hand.start("n3")
    until(lambda: by_hand.own(2) == "bmV3", "n3 has its data again")
    until(by_hand.idle, "no data moves")
    by_hand.kill("n2")
    by_hand.run(by_hand.add)
    by_hand.urls[1] = by_hand.urls[0].replace("127.0.0.1", "127.0.0.4")
    by_hand.start("n4")
    assert "n4 replaces n2" in by_hand.run(by_hand.dead)
    assert by_hand.own(1) == "bmV3" and by_hand.values() == {"bmV3"}
    by_hand.stop("n1", "n3", "n4")


@pytest.mark.slow
def test_certificates(by_hand):
    """C7: running nodes take renewed certificates, of their own and of the authority, and lock out revoked ones of clients and nodes."""
    def left():
        metrics = by_hand.session.get(by_hand.urls[0] + "/metrics").text
        return int(re.search(r"^ringfort_certificate_expires_seconds (\d+)", metrics, re.M)[1])

    def alive():
        return {node["name"] for node in by_hand.session.get(by_hand.urls[0] + "/admin/v1/status").json()["nodes"] if node["alive"]}
    by_hand.set_up("--days 3")
    assert 0 < left() <= 3 * 86400
    assert "n3" in by_hand.run(by_hand.client)
    as_client = "--client-cert prod/clients/grafana.crt --client-key prod/clients/grafana.key"
    assert "RF-FORBIDDEN" in by_hand.run(f"ringfort get greeting {as_client}", check=False).stderr
    by_hand.run(by_hand.renew)
    until(lambda: left() > 800 * 86400, "n1 uses its new certificate")
    by_hand.run("ringfort cert renew ca --days 20000 --dir prod; ringfort cert renew --days 9000 --dir prod")
    until(lambda: left() > 8000 * 86400, "n1 uses the new authority and its list")
    by_hand.run(f"ringfort status {as_client}; ringfort cert revoke grafana --dir prod")
    until(lambda: by_hand.run(f"ringfort status {as_client}", check=False).returncode != 0, "the client is locked out")
    revoke, new_key = by_hand.revoke.splitlines()
    by_hand.run(revoke)
    until(lambda: alive() == {"n1", "n3"}, "n2 is locked out")
    by_hand.run(new_key)
    until(lambda: alive() == set(NAMES), "n2 is back with its new key")
    by_hand.stop(*NAMES)


@pytest.mark.slow
def test_rehearsal_on_one_machine(by_hand):
    script = by_hand.trial.replace("--data-dir", f"--port {by_hand.port} --data-dir")
    said = by_hand.run(f"""trap 'kill $(jobs -p); wait' EXIT
{script}
export RINGFORT_PROFILE=trial/profile.yaml
until ringfort put k v --w 3; do ((SECONDS < 60)); sleep 0.1; done
ringfort get k --strong --url https://localhost:{by_hand.port + 4}""")
    assert said.endswith("stored\nv\n")
