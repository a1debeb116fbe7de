"""The variables of the container image, which override a node's file. tests/packages/test_image.py runs the image itself."""
import os
import re
import subprocess

import pytest
from harness.cluster import BIN, ROOT, Cluster, until

KUBERNETES = {"RINGFORT_SERVICE_HOST": "10.96.0.7", "RINGFORT_SERVICE_PORT": "7443", "RINGFORT_SERVICE_PORT_HTTPS": "7443", "RINGFORT_PORT": "tcp://10.96.0.7:7443",
              "RINGFORT_PORT_7443_TCP_ADDR": "10.96.0.7", "RINGFORT_NODES_PORT": "tcp://10.96.0.8:7444", "RINGFORT_NODES_SERVICE_HOST": "10.96.0.8"}


@pytest.fixture
def check(tmp_path):
    """Runs `config check` on a folder from `init`, as in the image."""
    subprocess.run([BIN / "ringfort", "init", "one", "n1=n1"], cwd=tmp_path, check=True, capture_output=True)

    def call(code, **variables):
        done = subprocess.run([BIN / "ringfort", "config", "check", "one/n1/ringfort.yaml"], cwd=tmp_path, env={"RINGFORT_CONTAINER": "1", **variables},
                              text=True, capture_output=True, check=False)
        assert done.returncode == code, done
        return done.stderr
    return call


@pytest.mark.bad_input
@pytest.mark.parametrize(("name", "value", "cause"), [
    ("HOST", '"n1"', "quotes"), ("AUDIT_FILE", "'/tmp/audit.log'", "quotes"), ("SEEDS", '"n1:7444"', "quotes"), ("RACK", "a # the zone", "comment"),
    ("AUDIT_FILE", "/tmp/audit.log ", "white space"), ("HOST", "n1:7443", "without a port"), ("HOST", "fd00::1", "brackets"), ("HOST", "n1,n2", "DNS name"),
    ("HOST", "0.0.0.0", "cannot connect"), ("SEEDS", "n1:7443", "address for clients"), ("SEEDS", "n1:7444;n2:7444", "host:port"),
    ("LOG_LEVEL", "verbose", "one of"), ("AUDIT_WRITE", "default", "audit.file is missing"), ("CHANGE_LOG", "1", "unit")])
def test_a_mistaken_value_is_named(check, name, value, cause):
    said = check(2, **{f"RINGFORT_{name}": value})
    assert f"error: RINGFORT_{name}={value}: " in said and cause in said and "1 problem\n" in said


@pytest.mark.parametrize(("name", "advice"), [("RINGFORT_AUDIT_WRITES", "did you mean RINGFORT_AUDIT_WRITE?"), ("RINGFRT_RACK", "did you mean RINGFORT_RACK?"),
                                              ("ringfort_rack", ""), ("\ufeffRINGFORT_RACK", ""), ("RINGFORT_PORT", ""),
                                              ("RINGFORT_STORAGE_BLOCK_CACHE", "ringfort.yaml")])
def test_a_mistaken_name_is_named_without_its_value(check, name, advice):
    said = check(2, **{name: "s3cret"})
    assert "unknown environment variable" in said and name.lstrip("\ufeff") in said and advice in said and "s3cret" not in said


def test_other_variables_are_harmless(check, tmp_path):
    """Those of Kubernetes, of the command line and of the node's own files. Outside the image, no variable overrides anything."""
    assert check(0, **KUBERNETES, RINGFORT_TOKEN="x", RINGFORT_RACK="", KAFKA_HOST="k") == ""
    assert check(0, RINGFORT_CONTAINER="", RINGFORT_NODE="n2", RINGFORT_TYPO="x") == ""
    for file, text in (("ringfort.yaml", 'limits: {max_connections: "${RINGFORT_MOST}"}\n'), ("tables.d/default.yaml", "ttl: ${RINGFORT_LIFE:-1h}\n")):
        with (tmp_path / "one/n1" / file).open("a") as opened:
            opened.write(text)
    assert check(0, RINGFORT_MOST="9", RINGFORT_LIFE="2h") == ""


def test_the_manual_has_each_override():
    names = re.findall(r'\{PREFIX "(\w+)", "', (ROOT / "src/config/container.c").read_text())
    assert len(names) > 10 and not [name for name in names if f"`RINGFORT_{name}`" not in (ROOT / "docs/containers.md").read_text()]


def test_variables_override_the_file_also_in_a_reload(monkeypatch):
    """A variable that the file itself uses has only the effect that the file gives it."""
    with Cluster(1, start=False) as cluster:
        (node,) = cluster.nodes
        node.configure({"limits.drain_delay": "1ms", "limits.max_connections": '"${RINGFORT_THREADS}0"'})
        for name in [name for name in os.environ if name.startswith("RINGFORT_")]:
            monkeypatch.delenv(name)
        for name, value in {"CONTAINER": "1", "RACK": "zone-b", "DRAIN_DELAY": "2ms", "THREADS": "7", "CLIENT_ADDRESS": "db.example:443"}.items():
            monkeypatch.setenv(f"RINGFORT_{name}", value)
        cluster.start_all()
        node.configure({"limits.idle_timeout": "77s"})
        reload = node.request("POST", "/admin/v1/config/reload")
        assert reload.ok and "node.rack" not in reload.text, reload.text
        settings = node.request("GET", "/admin/v1/config").json()["settings"]
        names = ("node.rack", "limits.drain_delay", "node.threads", "limits.max_connections", "limits.idle_timeout", "advertise.client")
        assert [settings[name] for name in names] == ["zone-b", "2ms", 2, 70, "77s", "db.example:443"]


@pytest.mark.slow
def test_a_node_that_is_its_only_seed_under_another_name_says_so():
    with Cluster(1, start=False) as cluster:
        (node,) = cluster.nodes
        node.configure({"cluster.seeds": f'["localhost:{node.peer_port}"]'})
        with (node.dir / "log").open("w") as log, subprocess.Popen([BIN / "ringfortd", "--config", node.dir / "ringfort.yaml"], stderr=log) as process:
            try:
                advice = f"exactly its own peer address, 127.0.0.1:{node.peer_port}"
                until(lambda: advice in node.log(), node.log)
                assert advice in cluster.ask(node, "health", code=5)
            finally:
                process.terminate()
