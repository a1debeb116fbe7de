"""`ringfort dev` with --set and --no-start, and the configurations of nodes that it makes later."""
import os
import subprocess

import pytest
import yaml

from harness.cluster import BIN, free_ports


class Dev:
    """The commands `ringfort dev …` on one directory."""
    def __init__(self, folder):
        self.dir, self.port = folder, free_ports(8)

    def run(self, *words, code=0):
        env = {**os.environ, "RINGFORT_DEV_DIR": str(self.dir)}
        done = subprocess.run([BIN / "ringfort", *map(str, words)], env=env, text=True, capture_output=True, timeout=300)
        assert code is None or done.returncode == code, done.stdout + done.stderr
        return done

    def up(self, *options, settings=(), code=0):
        return self.run("dev", "up", "--port", self.port, *options, *(word for one in settings for word in ("--set", one)), code=code)

    def file(self, name):
        return self.dir / name / "ringfort.yaml"

    def config(self, name):
        return yaml.safe_load(self.file(name).read_text())

    def pid(self, name):
        return int((self.dir / name / "pid").read_text())

    def in_force(self, number, setting):
        """The value that a running node has."""
        shown = self.run("config", "show", "--url", f"https://127.0.0.1:{self.port + 2 * (number - 1)}", "--ca", self.dir / "ca.crt",
                         "--token-file", self.dir / "token").stdout
        return yaml.safe_load(shown)[setting]


@pytest.fixture
def dev(tmp_path):
    one = Dev(tmp_path / "cluster")
    yield one
    one.run("dev", "down", "--keep", code=None)


def test_the_files_keep_their_form(dev):
    """Scripts edit these files as text. A setting goes into the line of its section, and a new section gets a line at the end."""
    done = dev.up("--no-start", "--nodes", 2, "--threads", 2, settings=["plugins.allow_io=true", "limits.request_timeout=20s"])
    assert f"export RINGFORT_URL=https://127.0.0.1:{dev.port}\n" in done.stdout and "`ringfort dev start`" in done.stderr
    assert dev.file("n2").read_text() == f"""version: 1
node:    {{name: n2, rack: r2, data_dir: data, threads: 2}}
cluster: {{name: dev, gossip_interval: 200ms, dead_after: 2s, seeds: ["127.0.0.1:{dev.port + 1}", "127.0.0.1:{dev.port + 3}"]}}
listen:  {{client: "127.0.0.1:{dev.port + 2}", peer: "127.0.0.1:{dev.port + 3}"}}
tls:     {{ca: ../ca.crt, cert: node.crt, key: node.key}}
auth:    {{tokens_file: ../tokens.yaml}}
plugins: {{dir: "{BIN.resolve()}/../lib/ringfort/plugins", allow_io: true}}
tables_dir: ../tables.d
storage: {{change_log: 256MiB}}
limits: {{request_timeout: 20s}}
"""
    assert sorted(str(path.relative_to(dev.dir)) for path in dev.dir.rglob("*") if path.is_file()) == [
        "ca.crt", "ca.key", "cluster", *(f"{node}/{name}" for node in ("n1", "n2") for name in ("node.crt", "node.key", "ringfort.yaml")),
        "tables.d/default.yaml", "token", "tokens.yaml"], "no node has run"
    assert [one["id"] for one in yaml.safe_load((dev.dir / "tokens.yaml").read_text())["tokens"]] == ["dev"]


def test_values_are_yaml_and_the_last_one_counts(dev):
    """Also against the defaults of `dev`. A map adds its keys to the section, and text stays one value."""
    odd = 'a}, node: {name: "x"}\nauth: none # \\'
    dev.up("--no-start", "--nodes", 1, "--threads", 2, settings=[
        *(f"storage.memtable={n}MiB" for n in range(1, 61)), "cluster.dead_after=20s", "node.threads=3", "plugins.dir=/else where",
        "http.cors_origins=[https://a.example, 'https://b.example']", "cluster={vnodes: 8, gossip_interval: 1s}",
        "storage.durability=none", "storage.durability={interval: 5ms}", "auth=none", "storage.disk_reserve=1%",
        "tls.crl=" + yaml.safe_dump(odd, default_style='"').strip(), "tables_dir=a, b}"])
    config = dev.config("n1")
    assert config["storage"] == {"change_log": "256MiB", "memtable": "60MiB", "durability": {"interval": "5ms"}, "disk_reserve": "1%"}
    assert config["cluster"] == {"name": "dev", "gossip_interval": "1s", "dead_after": "20s", "vnodes": 8,
                                 "seeds": [f"127.0.0.1:{dev.port + 1}"]}
    assert config["node"] == {"name": "n1", "rack": "r1", "data_dir": "data", "threads": 3}
    assert config["http"] == {"cors_origins": ["https://a.example", "https://b.example"]}
    assert (config["auth"], config["plugins"], config["tls"]["crl"], config["tables_dir"]) == ("none", {"dir": "/else where"}, odd, "a, b}")


REFUSED = {
    "storage.memtabel=1MiB": "unknown key 'storage.memtabel'; did you mean 'memtable'?",
    "storge.memtable=1MiB": "did you mean 'storage'?",
    "limits={request_timout: 1s}": "did you mean 'request_timeout'?",
    "storage.memtable=12": "the unit is missing",
    "storage.memtable=[1MiB]": "expected one value",
    "storage.memtable.size=1MiB": "expected one value",
    "storage.partitions=3": "must be a power of two",
    "storage=3": "expected a map",
    "limits.max_value=64MiB": "allow it with limits.request_timeout",
    "http.cors_origins=[https://a.example, nonsense]": "origins",
    "plugins.trusted=[mine, /opt/mine.so]": "names of letters",
    "http.cors_origins=" + "[" * 16 + "]" * 16: "list of lists",
    "http.cors_origins=[a": "did not find expected",
    "plugins.dir=${RINGFORT_NOT_SET}": "is not set",
    "a." * 40 + "a=1": "so many levels",
    "storage.memtable": "expected SETTING=VALUE",
    "=1": "expected SETTING=VALUE",
    "storage.memtable=": "no value is given",
    "plugins.dir=null": "no value is given",
    "cluster={}": "no value is given",
    "log.level=info\nauth: none": "not allowed",
    "log.level=info\n---\nauth: none": "only one document",
    "node.name=x": "chooses node.name itself",
    "node={threads: 1, data_dir: /x}": "chooses node.data_dir itself",
    "node=x": "chooses node.name itself",
    "cluster.seeds=[a]": "chooses cluster.seeds itself",
    "listen.client=127.0.0.1:1": "chooses listen itself",
    "advertise={peer: 'a:1'}": "chooses advertise itself",
    "tls.ca=x": "chooses tls.ca itself",
}


@pytest.mark.slow
def test_wrong_settings_are_refused_before_anything_is_made(dev):
    """The message names the wrong word, and not the good ones around it."""
    for word, reason in REFUSED.items():
        done = dev.up("--no-start", settings=["repair.yield=off", word, "cluster.vnodes=8"], code=64)
        assert done.stderr.startswith(f"ringfort: --set {word}: ") and done.stderr.count("ringfort: ") == 1, done.stderr
        assert reason in done.stderr and done.stdout == "" and not dev.dir.exists(), done.stderr
    assert "at most 256 times" in dev.up("--no-start", settings=["log.level=info"] * 257, code=64).stderr
    assert "--set log.level=loud: " in dev.run("dev", "--port", dev.port, "--set", "log.level=loud", code=64).stderr


@pytest.mark.scenario
def test_later_nodes_keep_settings_and_edits(dev):
    """`dev start` starts the edited nodes together. `dev add` and `dev replace` read their files as YAML, here in block style."""
    dev.up("--no-start", settings=["storage.memtable=1MiB", "node.threads=1"])
    for name in ("n1", "n2", "n3"):
        config = dev.config(name)
        config["node"]["data_dir"] = str(dev.dir / name / "data")
        config["advertise"] = dict(config["listen"])
        config["repair"] = {"hint_window": "${RINGFORT_NOT_SET:-7m}"}
        dev.file(name).write_text("# seeds: [none]\n" + yaml.safe_dump(config))
    dev.run("dev", "start")
    assert dev.in_force(2, "storage.memtable") == "1MiB"

    dev.run("dev", "add", "--spare", "--rack", "far")
    first, added = dev.config("n1"), dev.config("n4")
    assert added.pop("node") == {"name": "n4", "rack": "far", "data_dir": "data", "threads": 1}
    assert added.pop("listen") == {"client": f"127.0.0.1:{dev.port + 6}", "peer": f"127.0.0.1:{dev.port + 7}"}
    assert added["cluster"].pop("seeds") == [*first["cluster"].pop("seeds"), f"127.0.0.1:{dev.port + 7}"]
    assert added == {key: value for key, value in first.items() if key not in ("node", "listen", "advertise")}
    assert dev.in_force(4, "repair.hint_window") == "7m"

    before = dev.config("n2")
    dev.run("dev", "replace", "n2")
    after = dev.config("n2")
    assert len(after["cluster"].pop("seeds")) == 4 and len(before["cluster"].pop("seeds")) == 3 and after == before

    pids = {name: dev.pid(name) for name in ("n1", "n2", "n3", "n4")}
    dev.run("dev", "kill", "n4")
    dev.run("dev", "start")
    assert [name for name in pids if dev.pid(name) != pids[name]] == ["n4"]

    dev.file("n1").write_text("node: [\n")
    assert "n1/ringfort.yaml:" in dev.run("dev", "add", "--spare", code=1).stderr and not (dev.dir / "n5").exists()
