"""`ringfort storage verify` and `dump` read the files of a real node and change nothing: S137, S172."""
import base64
import json
import os
import subprocess

import pytest
from harness import sst_file
from harness.cluster import BIN, sst_field, user_files
from harness.edge import one_node


@pytest.fixture(scope="module")
def data():
    """The directory of a stopped node with a log, table files and manifests."""
    one = one_node()
    node = one.nodes[0]
    for i in range(240):
        members = {"ttl": 3600 + i} if i % 4 == 1 else {}
        assert node.put(f"key/{i}", f"value {i}" * (i % 20), **members).status_code == 201
    for i in range(0, 240, 7):
        assert node.delete(f"key/{i}").status_code == 200
    assert node.request("POST", "/admin/v1/flush", json={}).status_code == 200
    for i in range(240, 260):
        assert node.put(f"key/{i}", f"value {i}").status_code == 201
    running = run("storage", "verify", node.dir / "data")
    assert running.returncode == 1 and "a server uses this directory" in running.stderr
    node.kill()
    yield node.dir / "data"
    one.close()


def run(*words):
    return subprocess.run([BIN / "ringfort", *words], text=True, capture_output=True, timeout=60)


def snapshot(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def user_table(data):
    """The largest file: each cluster spreads its keys in another way, so a file may have very few rows."""
    return max(user_files(data), key=lambda path: path.stat().st_size)


def test_verify_a_sound_directory(data):
    """`storage verify` finds no damage in an intact directory, and counts its content."""
    before = snapshot(data)
    text = run("storage", "verify", data)
    assert text.returncode == 0, text.stdout
    assert text.stdout.rstrip().endswith(": 0 corrupt")
    reply = json.loads(run("storage", "verify", data, "-o", "json").stdout)
    assert reply["complete"] and reply["damages"] == 0
    assert reply["segments"] and reply["records"] >= 20 and reply["manifests"] and reply["files"] and reply["rows"] >= 240
    assert snapshot(data) == before


def places(data):
    """A position in every kind of file and part, with a word of the expected message."""
    table = user_table(data)
    index, section = sst_field(table, 112), sst_file.read_sections(table.read_bytes())[0][0]
    wal = max(data.glob("wal/*.wal"), key=lambda path: path.stat().st_size)
    return [(table, 30, "block"), (table, index + 20, "index"), (table, section["index"] + 10, "index"),
            (table, section["filter"] + 30, "filter"),
            (table, table.stat().st_size - 100, "footer"), (table.parent / "manifest", 60, "manifest"),
            (data / "identity", 20, "identity"), (wal, 100, "log")]


def test_verify_names_each_damage(data):
    """S137, S172: `storage verify` names the file and the part of each damaged byte."""
    for path, at, word in places(data):
        sound = path.read_bytes()
        path.write_bytes(sound[:at] + bytes([sound[at] ^ 1]) + sound[at + 1:])
        reply = run("storage", "verify", data, "-o", "json")
        path.write_bytes(sound)
        found = [one for one in json.loads(reply.stdout)["findings"] if one["damage"]]
        assert reply.returncode == 1 and found, word
        assert found[0]["file"] == str(path) and word in found[0]["what"], found
        assert found[0]["offset"] <= at
    assert run("storage", "verify", data).returncode == 0


def test_missing_file_and_wrong_places(data, tmp_path):
    """`storage verify` reports a missing table file, and refuses folders that are not data directories."""
    table = user_table(data)
    sound = table.read_bytes()
    table.unlink()
    reply = run("storage", "verify", data)
    table.write_bytes(sound)
    assert reply.returncode == 1 and f"CORRUPT {table}:0: the file is missing" in reply.stdout
    assert run("storage", "verify", tmp_path).returncode != 0
    assert run("storage", "verify", tmp_path / "nowhere").returncode != 0
    assert run("storage", "dump", tmp_path / "x.txt").returncode == 64
    os.mkfifo(tmp_path / "manifest")  # looks like an empty file
    assert run("storage", "dump", tmp_path / "manifest").returncode == 1
    assert run("storage", "dump", tmp_path / "0000000000000001.sst").returncode == 2


@pytest.mark.slow
def test_dump(data):
    """`storage dump` prints the rows of logs and table files, and the edits of a manifest."""
    keys = set()
    for path in [*data.rglob("*.wal"), *data.rglob("*.sst")]:
        done = run("storage", "dump", path, "-o", "json")
        assert done.returncode == 0, done.stderr
        keys |= {row["key"] for row in json.loads(done.stdout) if row.get("key", "").startswith("key/")}
    assert keys == {f"key/{i}" for i in range(260)}
    edits = json.loads(run("storage", "dump", user_table(data).parent / "manifest", "-o", "json").stdout)
    assert any(edit["edit"] == "add" for edit in edits)
    assert any(edit["edit"] == "flushed" and edit["seq"] >= 1 for edit in edits)
    assert json.loads(run("storage", "dump", data / "identity", "-o", "json").stdout)[0]["partitions"] >= 1
    texts = [run("storage", "dump", path) for path in user_files(data)]
    assert {text.returncode for text in texts} == {0}
    lasting = [i for i in range(240) if i % 4 != 1 and i % 7 != 0]
    assert sum(text.stdout.count(" value expires_at=0 size=") for text in texts) == len(lasting)
    assert "log_secret" not in run("storage", "dump", data / "identity").stdout


@pytest.mark.slow
def test_table_files_are_as_documented(data):
    """`dump` returns the same rows as a reader written from the format's document, for files of users and of the node
    itself."""
    kinds = set()
    for path in data.rglob("*.sst"):
        footer, rows = sst_file.read_file(path)
        reply = json.loads(run("storage", "dump", path, "-o", "json").stdout)
        assert reply[0]["rows"] == footer["rows"] == len(reply) - 1
        for row, (token, key, value, flags, clock, writer, expiry) in zip(reply[1:], rows, strict=True):
            assert key == (row["key"].encode() if "key" in row else base64.b64decode(row["key_b64"]))
            assert row["token"] == f"{token:016x}" and row["version"] == f"{clock:016x}-{writer:016x}"
            assert (row["kind"], row["expires_at"], row["value_size"]) == (
                ("value", "tombstone", "marker")[flags], expiry, len(value))
            assert footer["table"] < 16 or token == sst_file.xxh3(key, footer["token_seed"])
            kinds.add((footer["table"] >= 16, flags, expiry != 0))
    assert kinds >= {(True, 0, False), (True, 0, True), (True, 1, False), (False, 0, False)}
