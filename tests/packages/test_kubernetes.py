"""Helm installs the chart into a real API server with the controller for StatefulSets. The test plays the kubelet."""
import contextlib
import datetime
import json
import secrets
import shutil
import subprocess

import pytest
import requests
from harness.cluster import free_ports
from harness.roots import ROOT, run, until

CHART = ROOT / "packaging/helm/ringfort"
VALUES = "cluster=prod,image.repository=registry.invalid/ringfort,racksFromZones=false"
LONG_AGO = "2020-01-01T00:00:00Z"


@pytest.fixture(scope="module")
def api(module_scratch):
    """A session with `url` and `config`."""
    home, port, token = module_scratch, free_ports(3), secrets.token_hex(16)
    session = requests.Session()
    session.trust_env, session.verify, session.url, session.config = False, str(home / "crt"), f"https://127.0.0.1:{port}", home / "config"
    session.headers["Authorization"] = f"Bearer {token}"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", home / "key", "-out", home / "crt", "-subj", "/CN=test",
        "-addext", "subjectAltName=IP:127.0.0.1")
    (home / "tokens").write_text(f"{token},test,1,system:masters\n")
    session.config.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "t", "contexts": [{"name": "t", "context": {"cluster": "t", "user": "t"}}],
        "clusters": [{"name": "t", "cluster": {"server": session.url, "certificate-authority": session.verify}}],
        "users": [{"name": "t", "user": {"token": token}}]}))
    etcd, peer = f"http://127.0.0.1:{port + 1}", f"http://127.0.0.1:{port + 2}"

    def is_ready():
        with contextlib.suppress(requests.ConnectionError):
            return session.get(f"{session.url}/readyz", timeout=60).ok

    with contextlib.ExitStack() as stack:
        def start(command):
            stack.callback(stack.enter_context(subprocess.Popen(command.split(), cwd=home)).kill)
        start(f"etcd --log-level=error --listen-client-urls={etcd} --advertise-client-urls={etcd} --listen-peer-urls={peer} "
              f"--initial-advertise-peer-urls={peer} --initial-cluster=default={peer}")
        start(f"kube-apiserver --etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={port} "
              "--tls-cert-file=crt --tls-private-key-file=key --token-auth-file=tokens --endpoint-reconciler-type=none "
              "--service-account-issuer=test --service-account-key-file=key --service-account-signing-key-file=key "
              "--service-cluster-ip-range=10.0.0.0/24")
        until(is_ready, "the API server is ready")
        start("kube-controller-manager --kubeconfig=config --controllers=statefulset,serviceaccount,disruption --leader-elect=false --secure-port=0")
        yield session


class Release:
    def __init__(self, api, namespace, chart=CHART):
        self.api, self.namespace = api, namespace
        self.helm(chart=chart)
        for number in range(3):
            self.set_ready(number)
        self.first = self.uids()

    def helm(self, *values, chart=CHART, code=0):
        return run("helm", "--kubeconfig", self.api.config, "upgrade", "--install", "ringfort", chart, "--namespace", self.namespace,
                   "--create-namespace", "--set", ",".join([VALUES, *values]), code=code)

    def ask(self, method, path, group="api", **more):
        return self.api.request(method, f"{self.api.url}/{group}/v1/namespaces/{self.namespace}/{path}", timeout=60, **more)

    def stateful(self):
        return self.ask("GET", "statefulsets/ringfort", "apis/apps").json()

    def uids(self):
        return [self.ask("GET", f"pods/ringfort-{number}").json()["metadata"].get("uid") for number in range(3)]

    def replaced(self):
        return [number for number, uid in enumerate(self.uids()) if uid != self.first[number]]

    def set_ready(self, number, ready=True, since=LONG_AGO):
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": since}]}
        until(lambda: self.ask("PATCH", f"pods/ringfort-{number}/status", json={"status": status},
                               headers={"Content-Type": "application/merge-patch+json"}).ok, f"pod {number} exists")

    def wait_seen(self, ready):
        """The controller writes the status after it has acted."""
        def has_seen():
            one = self.stateful()
            return one["status"].get("observedGeneration") == one["metadata"]["generation"] and one["status"].get("readyReplicas", 0) == ready
        until(lambda: has_seen() or len(self.replaced()) > 1, "the controller has acted")


def test_an_upgrade_never_takes_a_second_pod(api):
    release = Release(api, "ordered")
    release.wait_seen(3)
    release.set_ready(0, False)
    release.wait_seen(2)
    release.helm("image.tag=next")
    until(lambda: release.stateful()["status"]["observedGeneration"] == 2, "the controller has acted")
    assert release.replaced() == []
    release.set_ready(0)
    until(lambda: release.replaced() == [2], "the last pod is replaced")
    release.wait_seen(2)
    release.set_ready(2, since=f"{datetime.date.today().year + 2}-01-01T00:00:00Z")
    release.wait_seen(3)
    assert release.replaced() == [2], "it has not been ready for minReadySeconds"
    for number in (2, 1):
        release.set_ready(number)
        until(lambda number=number: release.replaced() == list(range(number - 1, 3)), "the next pod is replaced")


def test_no_pod_is_evicted_beside_one_that_is_not_ready(api):
    """Draining a machine with local volumes takes the pod's disk, so it must wait for the rebuild of the previous pod."""
    release = Release(api, "budget")

    def evict(number):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"ringfort-{number}"}}
        return release.ask("POST", f"pods/ringfort-{number}/eviction?dryRun=All", json=eviction).status_code

    until(lambda: evict(1) == 201, "the budget allows one eviction")
    release.set_ready(0, False)
    until(lambda: evict(1) == 429, "the budget allows none")
    release.set_ready(0)
    until(lambda: evict(1) == 201, "the budget allows one again")


def test_a_stateful_set_of_the_chart_0_2(api, scratch):
    """Its policy cannot change in place. Upgrades go on working, but begin only with all pods."""
    old = shutil.copytree(CHART, scratch / "old")
    template = old / "templates/_helpers.tpl"
    template.write_text(template.read_text().replace('"OrderedReady"', '"Parallel"'))
    release = Release(api, "parallel", old)
    release.wait_seen(3)
    assert "--cascade=orphan" in release.helm()
    release.set_ready(0, False)
    release.wait_seen(2)
    assert "--cascade=orphan" in release.helm("image.tag=next", code=1) and release.replaced() == []
    assert release.ask("DELETE", "statefulsets/ringfort", "apis/apps").ok  # no garbage collector runs, so its pods stay
    release.helm()
    assert release.stateful()["spec"]["podManagementPolicy"] == "OrderedReady"


def test_backups_with_a_web_identity(api):
    release = Release(api, "backups")
    release.helm("backup.enabled=true,backup.tokenSecret=t,backup.s3.url=s3://b", r"backup.serviceAccount.annotations.eks\.amazonaws\.com/role-arn=arn")
    job = release.ask("GET", "cronjobs/ringfort-backup", "apis/batch").json()["spec"]["jobTemplate"]["spec"]
    account = release.ask("GET", f"serviceaccounts/{job['template']['spec']['serviceAccountName']}").json()
    assert account["metadata"]["annotations"]["eks.amazonaws.com/role-arn"] == "arn" and job["activeDeadlineSeconds"] < 86400
