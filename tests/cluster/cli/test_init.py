"""`ringfort init` and `ringfort cert` with an operator's mistakes. test_operating.py runs clusters from their files."""
import itertools
import json
import os
import shutil
import ssl
import subprocess

import pytest
import yaml
from harness.cluster import BIN
from harness.preload import preloaded


@pytest.fixture
def run(tmp_path):
    def call(*words, code=0):
        done = subprocess.run([BIN / "ringfort", *words], cwd=tmp_path, env={}, text=True, capture_output=True, timeout=60, check=False)
        assert done.returncode == code, (words, done.stderr)
        return done
    return call


def config(folder):
    return yaml.safe_load((folder / "ringfort.yaml").read_text())


def openssl(*words):
    return subprocess.run(["openssl", *words], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout


def verdict(site, certificate):
    """What OpenSSL thinks of a certificate, by the strict rules of RFC 5280."""
    return openssl("verify", "-x509_strict", "-crl_check", "-CAfile", site / "ca.crt", "-CRLfile", site / "crl.pem", certificate)


def files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.smoke
def test_files_of_a_cluster(run, tmp_path):
    said = run("init", "prod", "n1=10.0.0.1", "n2=db2.example.com:8443", "007=[fd00::3]@no", "--san", "db.example.com,*.lb.example.com").stdout
    site = tmp_path / "prod"
    assert "scp -r prod/007/. root@[fd00::3]:/etc/ringfort" in said and "ringfort profile use prod/profile.yaml" in said
    assert (site / "token").read_text().strip() not in said
    n1, n2, n3 = (config(site / name) for name in ("n1", "n2", "007"))
    assert n1["cluster"] == {"name": "prod", "seeds": ["10.0.0.1:7444", "db2.example.com:8444", "[fd00::3]:7444"]}
    assert n1["listen"] == {"client": "10.0.0.1:7443", "peer": "10.0.0.1:7444"}
    assert n2["listen"]["peer"] == "*:8444" and n2["advertise"]["client"] == "db2.example.com:8443"
    assert n3["node"] == {"name": "007", "rack": "no", "data_dir": "/var/lib/ringfort"}
    assert verdict(site, site / "n2/node.crt").endswith(": OK\n")
    names = openssl("x509", "-in", site / "n2/node.crt", "-noout", "-ext", "subjectAltName")
    assert "URI:ringfort://prod/node/n2, DNS:db2.example.com, DNS:db.example.com, DNS:*.lb.example.com" in names
    assert {(site / name).stat().st_mode & 0o077 for name in (".", "ca.key", "token", "n1", "n1/node.key")} == {0}
    moved = shutil.move(site / "n1", tmp_path / "elsewhere")
    run("config", "check", moved / "ringfort.yaml")
    assert not any(secret.read_bytes() in files(moved).values() for secret in (site / "ca.key", site / "token"))


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "replication"), [(1, [1, 1, 1]), (2, [2, 2, 2]), (40, [3, 2, 2])])
def test_nodes_on_one_host(run, tmp_path, nodes, replication):
    made = json.loads(run("init", "c", *(f"n{i}=localhost" for i in range(nodes)), "--dir", "a b/c/", "-o", "json").stdout)
    assert [node["url"] for node in made["nodes"]] == [f"https://localhost:{7443 + 2 * i}" for i in range(nodes)]
    site = tmp_path / "a b/c"
    run("cert", "node", "late=localhost", "--dir", site)
    assert config(site / "late")["listen"]["client"] == f"localhost:{7443 + 2 * nodes}"
    assert len({config(folder.parent)["node"]["data_dir"] for folder in site.glob("*/ringfort.yaml")}) == nodes + 1
    assert list(yaml.safe_load((site / "late/tables.d/default.yaml").read_text())["replication"].values()) == replication
    run("config", "check", made["nodes"][-1]["config"])
    run("profile", "show", "--profile", made["profile"])


@pytest.mark.parametrize(("words", "said"), [
    (["n1=a", "n2=b"], "the name of the cluster comes first"),
    (["c", "n1"], "NAME=HOST"),
    (["c", "n1="], "not a DNS name"),
    (["c", "n1=a", "N1=b"], "named twice"),
    (["c", "n1=a:7443", "n2=a:7444"], "same port"),
    (["c", "n1=a:99999"], "NAME=HOST"),
    (["c", "n1=https://a"], "NAME=HOST"),
    (["c", "n1=10.0.0.256"], "not a DNS name"),
    (["c", "n1=0.0.0.0"], "not a DNS name"),
    (["c", "n1=a,URI:ringfort://c/role/admin"], "not a DNS name"),
    (["c", "n1=" + "a" * 100], "at most 87"),
    (["c", "../n1=a"], "cannot be the name of a node"),
    (["c", "token=a"], "needs the name"),
    (["c", "n1=root@10.0.0.1"], "NAME=HOST"),
    (["c", "n1=a@"], "cannot be the name of a rack"),
    (["my cluster", "n1=a"], "cannot be the name of a cluster"),
    (["c", "n1=a", "--san", "a,,b"], "not a DNS name"),
    pytest.param(["prod.", "n1=a"], "cannot be the name of a cluster", marks=pytest.mark.slow),
    pytest.param(["a..b", "n1=a"], "cannot be the name of a cluster", marks=pytest.mark.slow),
    pytest.param(["c", "n1=a@eu/", "profile-us.yaml=b@us/"], "needs the name", marks=pytest.mark.slow),
])
def test_mistakes_write_nothing(run, tmp_path, words, said):
    assert said in run("init", *words, code=64).stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_a_cluster_keeps_a_name_that_init_refuses(run, tmp_path):
    run("init", "c", "n1=a")
    file = tmp_path / "c/cluster.yaml"
    file.write_text(file.read_text().replace('name: "c"', 'name: "prod."'))
    run("cert", "node", "n2=b", "--dir", "c")
    assert config(tmp_path / "c/n2")["cluster"]["name"] == "prod."
    run("config", "check", "c/n2/ringfort.yaml")


def test_new_nodes_avoid_the_ports_of_the_first(run, tmp_path):
    run("init", "c", "n1=10.0.0.1:7445", "n2=10.0.0.2")
    for name in ("n3", "n4", "n5"):
        run("cert", "node", f"{name}=10.0.0.1", "--dir", "c")
    assert [config(tmp_path / "c" / name)["listen"]["client"] for name in ("n3", "n4", "n5")] == [f"10.0.0.1:{port}" for port in (7443, 7447, 7449)]


def test_a_variable_without_braces_gets_a_warning(run, tmp_path):
    run("init", "c", "n1=a", "--data-dir", "$DATA/ringfort")
    assert "needs braces" in "".join(json.dumps(one) for one in json.loads(run("config", "check", "c/n1/ringfort.yaml", "-o", "json").stdout)["warnings"])


def test_a_second_init_changes_nothing(run, tmp_path):
    run("init", "c", "n1=a")
    before = files(tmp_path)
    assert "not empty" in run("init", "c", "n1=a", "n2=b", code=1).stderr
    assert "--dir" in run("cert", "renew", code=1).stderr
    assert "no certificate was issued for 'n9'" in run("cert", "renew", "n1", "n9", "--dir", "c", code=2).stderr
    assert "would expire earlier" in run("cert", "renew", "ca", "--days", "1", "--dir", "c", code=1).stderr
    assert "is taken" in run("cert", "client", "n1", "--dir", "c", code=1).stderr
    assert files(tmp_path) == before


def test_revocation_covers_renewals(run, tmp_path):
    """A renewal keeps the key, so the thief of a key can use each of its certificates."""
    run("init", "c", "n1=a", "n2=b")
    site = tmp_path / "c"
    first = shutil.copy(site / "n1/node.crt", tmp_path / "first.crt")
    key = (site / "n1/node.key").read_bytes()
    shutil.rmtree(site / "n2")
    run("cert", "renew", "--dir", site)
    second = shutil.copy(site / "n1/node.crt", tmp_path / "second.crt")
    assert first.read_bytes() != second.read_bytes() and (site / "n1/node.key").read_bytes() == key
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(second, site / "n1/node.key")
    run("cert", "node", "n1", "--dir", site)
    run("cert", "revoke", first, "--dir", site)
    assert "revoked" in verdict(site, first) and "revoked" in verdict(site, second)
    assert verdict(site, site / "n1/node.crt").endswith(": OK\n") and "DNS:a" in openssl("x509", "-in", site / "n1/node.crt", "-text")
    run("cert", "revoke", "n2", "--dir", site)
    assert "is revoked" in run("cert", "renew", "n2", "--dir", site, code=1).stderr
    run("cert", "renew", "ca", "--dir", site)
    run("cert", "renew", "--dir", site)
    assert "revoked" in verdict(site, site / "n2/node.crt") and "revoked" in verdict(site, first)
    assert (site / "n1/crl.pem").read_bytes() == (site / "crl.pem").read_bytes()
    listed = json.loads(run("cert", "ls", "--dir", site, "-o", "json").stdout)["certificates"]
    assert {one["name"]: one["state"] for one in listed} == {"ca": "valid", "n1": "valid", "n2": "revoked"}
    (site / "issued/0002.crt").unlink()
    assert "0002.crt is missing" in run("cert", "revoke", "n1", "--dir", site, code=1).stderr


NOTE_NAMES = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
static int note(int result, const char *path) { if (result == 0) dprintf(2, "made %s\n", path); return result; }
int rename(const char *from, const char *to) { return note(renameat(AT_FDCWD, from, AT_FDCWD, to), to); }
int mkdir(const char *path, mode_t mode) { return note(mkdirat(AT_FDCWD, path, mode), path); }
int fsync(int fd) { struct stat file; fstat(fd, &file); dprintf(2, "synced %lu\n", file.st_ino); return 0; }
"""


def test_new_keys_outlast_a_power_cut(tmp_path):
    """The name of each new file and folder is made durable, by a sync of the folder that has it."""
    with preloaded(tmp_path, NOTE_NAMES):
        done = subprocess.run([BIN / "ringfort", "init", "shop", "n1=db1", "--dir", "sites/shop"], cwd=tmp_path, text=True,
                              capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    calls = done.stderr.splitlines()
    made = {tmp_path / call.removeprefix("made "): at for at, call in enumerate(calls) if call.startswith("made ")}
    assert {"sites", "ca.key", "token"} <= {path.name for path in made}
    assert [path for path, at in made.items() if f"synced {path.parent.stat().st_ino}" not in calls[at:]] == []


STOP_AT_RENAME = r"""
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
int rename(const char *from, const char *to) { static int n; if (++n == atoi(getenv("STOP_AT"))) _exit(9); return renameat(AT_FDCWD, from, AT_FDCWD, to); }
"""


@pytest.mark.slow
def test_an_interrupted_init_can_be_repeated(run, tmp_path):
    """It is stopped before each of its files. A finished directory is never overwritten."""
    with preloaded(tmp_path, STOP_AT_RENAME):
        for at in itertools.count(1):
            site = tmp_path / f"site{at}"
            first = subprocess.run([BIN / "ringfort", "init", "prod", "n1=a", "--dir", site], env={**os.environ, "STOP_AT": str(at)},
                                   capture_output=True, check=False)
            if first.returncode == 0:
                break
            assert not (site / "profile.yaml").exists()
            run("cert", "client", "app", "--dir", site, code=1)
            run("init", "prod", "n1=a", "--dir", site)
            assert verdict(site, site / "n1/node.crt").endswith(": OK\n") and len(list((site / "issued").iterdir())) == 1
    assert at > 10 and "is not empty" in run("init", "prod", "n1=a", "--dir", site, code=1).stderr


def test_cert_changes_nothing_if_a_folder_is_not_writable(run, tmp_path):
    """As after a node's folder was given to the user of a container."""
    run("init", "prod", "n1=a", "n2=b", "n3=c")
    before = files(tmp_path / "prod")
    (tmp_path / "prod/n2").chmod(0o500)
    as_user = ["setpriv", "--securebits", "+noroot", "--bounding-set", "-all", "--inh-caps", "-all"] if os.geteuid() == 0 else []
    for words in (("revoke", "n1"), ("renew",), ("renew", "ca"), ("node", "n2")):
        done = subprocess.run([*as_user, BIN / "ringfort", "cert", *words, "--dir", "prod"], cwd=tmp_path, text=True, capture_output=True, check=False)
        assert done.returncode == 1 and "cannot write in prod/n2" in done.stderr and files(tmp_path / "prod") == before, done
    (tmp_path / "prod/n2").chmod(0o700)
