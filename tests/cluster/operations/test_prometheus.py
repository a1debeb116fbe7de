"""The files in etc/ for Prometheus and Grafana, with a real Prometheus that scrapes real nodes."""
import functools
import http.server
import json
import re
import subprocess
import threading

import pytest
from harness.backups import backup
from harness.cluster import Cluster, until
from harness.prometheus import ETC, RULES, scraped
from harness.regions import replication
from harness.tables import make_table

pytestmark = pytest.mark.needs("prometheus")
ALERTS = set(re.findall(r"- alert: (\w+)", RULES))
DASHBOARD = json.loads((ETC / "grafana.json").read_text())


@pytest.fixture(scope="module")
def text_files(tmp_path_factory):
    """A folder, and the port on which its files are served, as the node exporter would do."""
    folder = tmp_path_factory.mktemp("text_files")
    with http.server.HTTPServer(("127.0.0.1", 0), functools.partial(http.server.SimpleHTTPRequestHandler, directory=folder)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield folder, server.server_port
        server.shutdown()


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory, text_files):
    """The cluster has a table with a hook and an engine, one with copies in a second region and an index, and a backup."""
    home = tmp_path_factory.mktemp("prometheus")
    with Cluster(settings={"plugins.allow_io": "true"}) as cluster:
        make_table(cluster, "carts", "hooks: [{plugin: hook-changelog}]", "storage: {plugin: storage-memory}")
        for _ in range(2):
            cluster.add("--region", "us")
        make_table(cluster, "orders", replication("main", main=3, us=2), "indexes: {by_total: /total}")
        backup("create", "--to", home / "repository", "--metrics-file", text_files[0] / "backup.txt", cluster=cluster)
        backup("log", "--to", home / "repository", "--metrics-file", text_files[0] / "log.txt", cluster=cluster)
        targets = f"static_configs: [{{targets: ['127.0.0.1:{text_files[1]}']}}]"
        job = "".join(f"  - {{job_name: {name}, scrape_interval: 2s, metrics_path: /{file}.txt, {targets}}}\n"
                      for name, file in (("node", "backup"), ("archive", "log")))
        with scraped(cluster, home, job) as one:
            yield one


def test_rules_fire():
    """promtool runs the cases of etc/alerts.test.yml. Each alert has one, and a row in the manual."""
    done = subprocess.run(["promtool", "test", "rules", "alerts.test.yml"], cwd=ETC, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert set(re.findall(r"- alertname: (\w+)", (ETC / "alerts.test.yml").read_text())) == ALERTS
    assert set(re.findall(r"`(Ringfort\w+)`", (ETC.parent / "docs/monitoring.md").read_text())) == ALERTS


def test_every_query_of_the_dashboard_has_a_result(prometheus):
    """It is a number, with the labels that the legend names. The variables have values too."""
    targets = [target for panel in DASHBOARD["panels"] for target in panel.get("targets", [])]
    assert len(targets) > 30

    def has_result(target):
        found = prometheus.series(target["expr"])
        return found and all(set(re.findall(r"{{(\w+)}}", target["legendFormat"])) <= labels.keys() for labels in found)
    for target in targets:
        until(lambda target=target: prometheus.cluster.nodes[0].put("k", "v") and has_result(target), target["expr"])
    queries = [variable["query"] for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query"]
    values = [{labels[label] for labels in prometheus.series(selector)}
              for selector, label in (re.fullmatch(r"label_values\((.*), (\w+)\)", query).groups() for query in queries)]
    assert values == [{"ringfort"}, {f"127.0.0.1:{node.port}" for node in prometheus.cluster.nodes}]


def test_rules_meet_real_metrics(prometheus):
    """The cases for promtool make up their series. Here the nodes have every metric that a rule names, a healthy cluster raises no
    alert of state, and an outage raises its alerts."""
    first, second, third = prometheus.cluster.nodes[:3]
    for metric in set(re.findall(r"\b(?:ringfort|process)_\w+", RULES)):
        until(lambda metric=metric: first.put("k", "v") and prometheus.series(metric), metric)

    def alerts():
        """Those about rates are left out: a busy machine is slow."""
        found = {(one["labels"]["alertname"], one["labels"].get("member")) for one in prometheus.ask("alerts")["alerts"]}
        return found - {("RingfortSlowRequests", None), ("RingfortRequestsFail", None)}

    def rules():
        return {rule["name"]: rule["health"] for group in prometheus.ask("rules")["groups"] for rule in group["rules"]}
    until(lambda: rules() == dict.fromkeys(ALERTS, "ok"), rules)
    until(lambda: not alerts(), alerts, 120)
    second.kill()
    third.kill()
    wanted = {("RingfortNodeDead", "n2"), ("RingfortNodeDead", "n3"), ("RingfortKeysUnavailable", None), ("RingfortScrapeFails", None)}
    until(lambda: alerts() >= wanted, alerts, 180)
    until(lambda: first.put("k", "v").status_code >= 500 and prometheus.series('ALERTS{alertname="RingfortRequestsFail"}'), "failures raise an alert", 120)
