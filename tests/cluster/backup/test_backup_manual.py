"""The commands in docs/backup.md and docs/recovery.md, and those for a dropped table in docs/snapshots.md, work exactly as written there."""
import os
import re
import shutil
import subprocess
import textwrap
import time

import pytest
from harness.backups import backup, listed, make_table, write
from harness.cluster import BIN, Cluster, until
from harness.manual import read, scripts
from harness.recovery import as_text, values

DROPPED = scripts("backup.md", "Recover a dropped table")


def shell(cluster, folder, script):
    env = {name: value for name, value in os.environ.items() if not name.startswith("RINGFORT_")}
    done = subprocess.run(["bash", "-euo", "pipefail", "-c", f'PATH="{BIN}:$PATH"\n{cluster.cli("dev", "env").stdout}\n{script}'], cwd=folder,
                          env={**env, "XDG_CONFIG_HOME": str(folder)}, stdin=subprocess.DEVNULL, text=True, capture_output=True, timeout=600)
    assert done.returncode == 0, script + done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def site():
    with Cluster() as one:
        yield one


@pytest.mark.slow
def test_i_dropped_a_table(site, tmp_path):
    def run(script):
        return shell(site, tmp_path, script)

    def contents():
        return {key: site.nodes[0].value(key, table="carts", consistency="strong") for key in listed(site.nodes[0], "carts")}
    bring_back, beside, copy, replace, practice = DROPPED
    (from_snapshots,) = scripts("snapshots.md", "Recover a dropped table from snapshots")
    run(practice)
    ended = backup("ls", "--from", tmp_path / "backups")["backups"][0]["ended"]
    later = int(time.time()) + 1
    until(lambda: time.time() > later + 0.1, "the next second")
    run("ringfort backup create --to backups")
    assert run(bring_back).endswith("milk\n")
    run("ringfort table drop carts; ringfort table apply carts.yaml; ringfort put --table carts bob tea; ringfort backup create --to backups")
    assert run(re.sub(r"--at \S+", f"--at {ended}", beside)).endswith("milk\n")
    run(copy)
    assert contents() == {"ann": b"milk", "bob": b"tea"}
    run(re.sub(r"--at \S+", f"--at {ended}", replace))
    assert contents() == {"ann": b"milk"}
    for node in site.nodes:
        site.ask(node, "snapshot", "create", "--name", "monday")
    run("ringfort table drop carts")
    for node in site.nodes:
        shutil.copytree(node.dir / "data/snapshots/carts-monday", tmp_path / "saved" / node.name / "carts-monday")
    run(from_snapshots)
    assert contents() == {"ann": b"milk"}


@pytest.mark.slow
def test_backup_and_restore(site, tmp_path):
    """The lines for systemd run in tests/packages, and S3 has its own tests."""
    make_token, *steps = [text for text in scripts("backup.md") if text not in DROPPED and "systemctl" not in text and "s3://" not in text]
    (into_new,) = [text for text in steps if text == "ringfort backup restore --from backups\n"]
    assert site.nodes[0].put("greeting", "hello").status_code == 201
    shell(site, tmp_path, make_token)
    until(lambda: all("backup-1" in site.ask(node, "token", "ls") for node in site.nodes), "all nodes know the token")
    said = shell(site, tmp_path, "".join(text for text in steps if text != into_new))
    assert "greeting" in said.splitlines() and "backup monday is finished" in said
    with Cluster(nodes=1) as new:
        assert "backup-1" in shell(new, tmp_path, into_new) and new.nodes[0].value("greeting") == b"hello"


@pytest.mark.needs("jq")
def test_i_overwrote_a_table(tmp_path):
    def next_second():
        second = int(time.time()) + 1
        until(lambda: time.time() > second + 0.01, "the next second")
        return as_text(second).replace(".000", "")

    def run(script):
        return shell(cluster, tmp_path, textwrap.dedent(script).replace("2027-01-05T14:30:00Z", began).replace("2027-01-05T14:45:00Z", ended))
    archive, restore, check, replace, finish, by_prefix, by_time = re.findall(r"^ *```sh\n(.*?)^ *```", read("recovery.md", "I overwrote a table"), re.S | re.M)
    with Cluster() as cluster:
        node = cluster.nodes[0]
        make_table(node, "carts")
        backup("create", "--to", tmp_path / "backups", cluster=cluster)
        write(node, "carts", {"ann": b"milk", "bob": b"tea", "eve": b"rice"})
        began = next_second()
        write(node, "carts", {"ann": None, "bob": b"wrong", "eve": b"wrong", "stray": b"wrong"})
        ended = next_second()
        write(node, "carts", {"eve": b"later", "new": b"later"})
        assert "recoverable from" in run(archive) and run(restore + check).endswith("milk\n")
        run(by_time)
        run(by_prefix)
        assert values(node, "carts") == {"ann": [b"milk"], "bob": [b"tea"], "eve": [b"later"], "new": [b"later"]}
        run(replace)
        run(finish)
        assert values(node, "carts") == {"ann": [b"milk"], "bob": [b"tea"], "eve": [b"rice"]}
