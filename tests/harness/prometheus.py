"""A real Prometheus that scrapes a cluster with the files in etc/."""
import contextlib
import re
import shutil
import subprocess

import requests

from harness.cluster import ROOT, attempt, free_ports, until

ETC = ROOT / "etc"
RULES = (ETC / "alerts.yml").read_text()
VARIABLES = {"$job": "ringfort", "$instance": ".*", "$__rate_interval": "1m"}


class Prometheus:
    def __init__(self, cluster, port):
        self.cluster, self.url, self.session = cluster, f"http://127.0.0.1:{port}", requests.Session()
        self.session.trust_env = False

    def ask(self, path, **params):
        answer = self.session.get(f"{self.url}/api/v1/{path}", params=params, timeout=30)
        assert answer.ok, f"{params}: {answer.text}"
        return answer.json()["data"]

    def series(self, query):
        """The labels of the results that are numbers."""
        for name, value in VARIABLES.items():
            query = query.replace(name, value)
        return [one["metric"] for one in self.ask("query", query=query)["result"] if one["value"][1] != "NaN"]

    def firing(self):
        """{name: labels} of the alerts that fire."""
        return {one["labels"]["alertname"]: one["labels"] for one in self.ask("alerts")["alerts"] if one["state"] == "firing"}


@contextlib.contextmanager
def scraped(cluster, home, more_jobs="", is_hurried=False):
    """Runs Prometheus with etc/prometheus.yml, in which only paths and targets are changed, and a token of the role monitor. With `is_hurried`, it
    scrapes every second, and each minute in the rules becomes a few seconds. etc/alerts.test.yml tests the real durations."""
    port = free_ports(1)
    (home / "ringfort.token").write_text(cluster.ask(cluster.nodes[0], "token", "create", "prometheus", "--role", "monitor"))
    shutil.copy(cluster.dir / "ca.crt", home / "ringfort-ca.crt")
    config, rules = (ETC / "prometheus.yml").read_text().replace("/etc/prometheus", str(home)), RULES
    config = re.sub(r"targets: .*", f"targets: {[f'127.0.0.1:{node.port}' for node in cluster.nodes]}", config)
    if is_hurried:
        config = config.replace("15s", "1s")
        rules = re.sub(r"\[\d+m\]", "[10s]", re.sub(r"for: \d+m", "for: 1s", rules))
    (home / "alerts.yml").write_text(rules)
    (home / "prometheus.yml").write_text(config + more_jobs)
    with subprocess.Popen(["prometheus", f"--config.file={home}/prometheus.yml", f"--storage.tsdb.path={home}/data",
                           f"--web.listen-address=127.0.0.1:{port}", "--log.level=warn"]) as process:
        try:
            one = Prometheus(cluster, port)
            until(lambda: attempt(one.session.get, f"{one.url}/-/ready", timeout=30), "Prometheus is ready")
            until(lambda: len(one.series("up == 1")) == len(cluster.nodes) + more_jobs.count("job_name"),
                  lambda: f"all targets are scraped: {one.ask('targets')}")
            yield one
        finally:
            process.kill()
