"""What `ringfort init` turns on is also on in the packages and in the clusters of the tests. tests/packages has the chart."""
import re
import subprocess

import pytest
import yaml
from harness.cluster import BIN
from harness.tools import ROOT

OF_ONE_NODE = {"version", "node", "cluster", "listen", "advertise", "tls", "auth", "plugins"}  # names, addresses and paths


@pytest.fixture(scope="module")
def shipped(tmp_path_factory):
    """The other sections of a configuration from `ringfort init`."""
    site = tmp_path_factory.mktemp("init") / "site"
    subprocess.run([BIN / "ringfort", "init", "prod", "n1=10.0.0.1", "--dir", site], check=True, capture_output=True)
    sections = {name: one for name, one in yaml.safe_load((site / "n1/ringfort.yaml").read_text()).items() if name not in OF_ONE_NODE}
    assert sections["storage"]["change_log"]
    return sections


@pytest.mark.parametrize("file", ["packaging/container/from-variables.yaml", "etc/ringfort.yaml"])
def test_packages_have_the_settings_of_init(shipped, file):
    with_defaults = yaml.safe_load(re.sub(r"\$\{\w+:-(.*?)\}", r"\1", (ROOT / file).read_text()))
    for name, section in shipped.items():
        assert section.items() <= with_defaults.get(name, {}).items()


@pytest.mark.parametrize("file", ["packaging/container/from-variables.yaml", "etc/ringfort.yaml"])
def test_packages_refuse_revoked_certificates(file):
    assert yaml.safe_load((ROOT / file).read_text())["tls"]["crl"].endswith("crl.pem")


def test_clusters_of_tests_have_a_change_log(shared):
    assert shared.nodes[0].request("GET", "/api/v1/tables/default/log").status_code == 200


def test_an_unknown_metric_is_an_error(shared):
    """But a metric that has no sample yet, for want of a label, is 0."""
    node = shared.nodes[0]
    assert node.metric("ringfort_cluster_members") == 3 and node.metric("ringfort_plugin_failures_total") == 0
    for name in ("ringfort_cluster_member", "ringfort_hook_running", "ringfort_operation_duration_seconds"):
        with pytest.raises(LookupError, match=name):
            node.metric(name)
    assert node.metric("ringfort_hook_running", may_lack=True) == 0
