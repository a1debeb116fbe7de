"""The way of an engine's author, from an installed tree in another folder: new, build, check, dev, curl."""
import contextlib
import json
import os
import pathlib
import re
import sqlite3
import subprocess

import pytest
from harness.cluster import BIN, Cluster, free_ports
from harness.engines import define, flush, wait_state

ROOT = pathlib.Path(__file__).parents[3]
LIB = BIN.parent / "lib/ringfort"


def shell(script, cwd, env=None, code=0):
    done = subprocess.run(["bash", "-euc", script], cwd=cwd, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=900, check=False)
    assert done.returncode == code, done.stdout
    return done.stdout


@pytest.fixture(scope="module")
def env(tmp_path_factory):
    """An environment whose ringfort is that of an installed tree."""
    prefix = tmp_path_factory.mktemp("installed tree")
    shell(f"cmake --install '{BIN.parent}' --prefix '{prefix}'", "/")
    return {**os.environ, "PATH": f"{prefix}/bin:{os.environ['PATH']}", "CFLAGS": "-Werror -Wconversion"}


@pytest.mark.scenario
def test_manual(env, tmp_path):
    """The page's commands print what it shows, and the row is in a database of SQLite, where `dev` says that it is."""
    blocks = re.findall(r"^```(\w*)\n(.*?)^```", (ROOT / "docs/plugins/storage.md").read_text(), re.S | re.M)
    env = {**env, "RINGFORT_DEV_DIR": str(tmp_path / "cluster")}
    # Other clusters of this machine may use the usual ports.
    script = f"""ringfort() {{
        if [ "${{2-}}" = up ]; then set -- "$@" --port {free_ports(8)}; fi
        if [ "${{2-}}" = down ]; then cp -r --parents "$RINGFORT_DEV_DIR"/n1/data/p*/*.engine/data .; fi
        command ringfort "$@"
    }}\n"""
    try:
        said = shell(script + "".join(text for kind, text in blocks if kind == "sh"), tmp_path, env)
    finally:
        subprocess.run(["ringfort", "dev", "down"], env=env, capture_output=True, check=False)
    for line in "".join(text for kind, text in blocks if kind == "text").splitlines():
        assert line in said, said
    assert re.search(r"^my-store +0\.1\.0 +my-store +0 +on\b", said, re.M), said
    values = []
    for folder in (tmp_path / "my-store").glob(re.search(r"Files of the engine on n1: /(.*)", said)[1]):
        with contextlib.closing(sqlite3.connect(folder / "entries.db")) as database:
            values += [value for key, value in database.execute("SELECT key, value FROM entries") if key[9:] == b"greeting"]
    assert len(values) == 1 and b"hello" in values[0]


@pytest.mark.slow
def test_the_template_syncs_what_it_finds(env, tmp_path):
    """A killed process leaves its last commit in SQLite's log, perhaps unsynced. After `open` it is in the database, which a checkpoint syncs."""
    shell("ringfort plugin new storage mine; cmake -B build; cmake --build build\n"
          f"install -D -m 644 -t plugins build/mine.so '{LIB}'/plugins/*.so", tmp_path, env)
    with Cluster(1, {"plugins.dir": f'"{tmp_path}/plugins"', "plugins.allow_io": "true", "storage.partitions": 1}) as cluster:
        node, = cluster.nodes
        assert define(node, "mine", more="replication: {n: 1}\n").ok and node.put("k", "a row to find", table="t").ok
        wait_state(node, "open")
        flush(node)
        node.kill()
        database, = node.dir.glob("data/p*/*.engine/data/entries.db")
        assert b"a row to find" not in database.read_bytes()
        node.start()
        wait_state(node, "open")
        assert b"a row to find" in database.read_bytes()


def test_info(env):
    assert "storage-lmdb 1.0.0: a storage plugin for ABI 2.2" in shell("ringfort plugin info storage-lmdb.so", LIB / "plugins", env)
    info = json.loads(shell("ringfort plugin info storage-memory.so -o json", LIB / "plugins", env))
    assert info["kind"] == "storage" and [option["name"] for option in info["options"]] == ["max_size"]


def test_config_check(env, tmp_path):
    """Shipped engines need no setting. Others need plugins.allow_io, and mistakes are named with their line."""
    shell(f"""ringfort init trial n1=localhost n2=localhost n3=localhost --data-dir data
        install -D -m 644 -t plugins '{LIB}'/plugins/*.so '{LIB}/test-plugins/storage-log.so'""", tmp_path, env)
    node = tmp_path / "trial/n1"

    def check(storage, code):
        (node / "tables.d/mine.yaml").write_text(f"version: 1\ntable: mine\nstorage: {{plugin: {storage}}}\n")
        said = shell("ringfort config check ringfort.yaml", node, env, code)
        assert code == 0 or "mine.yaml:3:" in said, said
        return said

    for storage in ("storage-lsm", "storage-memory", "storage-lmdb, options: {max_size: 500GiB}"):
        check(storage, 0)
    assert "did you mean 'max_size'" in check("storage-lmdb, options: {maxsize: 1GiB}", 2)
    assert "allow_io" in check("storage-log", 2)
    settings = (node / "ringfort.yaml").read_text().partition("\nplugins:")[0]
    (node / "ringfort.yaml").write_text(f"{settings}\nplugins: {{allow_io: true, dir: '{tmp_path}/plugins'}}\n")
    check("storage-log, options: {style: mmap}", 0)
    assert "a storage plugin is needed" in check("conflict-lww", 2)
    assert "missing.so" in check("missing", 2)


@pytest.mark.needs("c++", "rust")
@pytest.mark.parametrize("language", ["c++", "rust"])
def test_other_languages(language, env, tmp_path):
    """Their templates, built as their README says, pass the check as volatile engines."""
    shell(f"ringfort plugin new storage my-store --language {language}", tmp_path, env)
    build = re.search(r"^    (.*)", (tmp_path / "README.md").read_text(), re.M)[1]
    said = shell(f"{build}\nringfort plugin check build/my-store.so --cases 7", tmp_path, env)
    assert said.count("\nok  ") == said.count("(the engine is volatile)") == 5, said
