"""Repositories that somebody without the key has changed, with right checksums."""
import hashlib
import json
import os
import shutil
import struct

import pytest
from harness.backups import backup, forge, refusal, run, write
from harness.cluster import Cluster, each


@pytest.fixture(scope="module")
def site():
    with Cluster(1, {"storage.partitions": 1}) as one:
        write(one.nodes[0], "default", {"k": b"v"})
        one.key = "--encryption-key", one.dir / "token"
        yield one


@pytest.fixture(scope="module")
def sound(site, tmp_path_factory):
    place = tmp_path_factory.mktemp("sound")
    for name in ("monday", "tuesday"):
        run("create", "--to", place, "--name", name, *site.key, cluster=site)
    return place


@pytest.mark.slow
@pytest.mark.parametrize("way", ["catalog", "format", "file"])
def test_monday_does_not_pass_for_tuesday(site, sound, tmp_path, way):
    place = shutil.copytree(sound, tmp_path / "repository")
    monday = json.loads((place / "backups/monday.json").read_text())
    with forge(place / "backups/tuesday.json") as tuesday:
        tuesday.update(monday if way == "file" else {"catalog": monday["catalog"]})
        if way == "format":
            tuesday["format"] = 1
            tuesday.pop("hmac", None)
    assert "tuesday.json is not authentic" in refusal("verify", "--from", place, *site.key)
    assert "tuesday.json is not authentic" in refusal("restore", "--from", place, "--name", "tuesday", "--replace", *site.key, cluster=site)


def test_the_format_cannot_be_lowered(site, sound, tmp_path):
    place = shutil.copytree(sound, tmp_path / "repository")
    with forge(place / "repository.json") as descriptor:
        descriptor["format"] = 1
    assert "wrong encryption key" in refusal("verify", "--from", place, *site.key)


@pytest.mark.slow
def test_shares_that_begin_a_repository_agree_on_a_salt_of_its_own(site, sound, tmp_path):
    each(lambda share: run("create", "--to", tmp_path, "--name", "n", "--share", f"{share}/2", *site.key, cluster=site), [1, 2])
    assert backup("verify", "--from", tmp_path, *site.key)["backups"][0]["items"] == 1
    assert len({json.loads((place / "repository.json").read_text())["key_id"] for place in (sound, tmp_path)}) == 2


def store(place, content=b"", zeros=0):
    """Writes a Zstandard frame of raw blocks, and of run-length ones for the zeros. Returns its references for JSON and for an index."""
    step = 1 << 17
    blocks = [(0, len(content[at:at + step]), content[at:at + step]) for at in range(0, len(content), step)] + [(1, step, b"\0")] * (zeros // step)
    frame = b"\x28\xb5\x2f\xfd\xe0" + struct.pack("<Q", len(content) + zeros)
    frame += b"".join((size << 3 | kind << 1 | (i == len(blocks))).to_bytes(3, "little") + data for i, (kind, size, data) in enumerate(blocks, 1))
    digest = hashlib.sha256(frame)
    name = f"data/{'0' * 16}/{digest.hexdigest()}"
    (place / name).parent.mkdir(exist_ok=True)
    (place / name).write_bytes(frame)
    return f"{name} {len(frame)}", bytes(8) + digest.digest() + struct.pack("<I", len(frame))


def with_index(place, index):
    return store(place, json.dumps({"tables": [{"name": "t", "definition": "", "slices": [{"index": index[0]}]}]}).encode())


def with_unit(place, changes=(), pieces=()):
    lists = b"".join(struct.pack("<I", len(refs)) + b"".join(ref for _, ref in refs) for refs in (changes, pieces))
    return with_index(place, store(place, b"\xff" * 8 + bytes(40) + lists))


BOMBS = {
    "long catalog": (lambda place: store(place, zeros=200 << 20), "more than the limit"),
    "many values": (lambda place: store(place, b"[" + b"{}," * 1_000_000 + b"{}]"), "1,500,000 values"),
    "index": (lambda place: with_index(place, store(place, zeros=200 << 20)), "more than the limit"),
    "change": (lambda place: with_unit(place, [store(place, b"\0", zeros=60 << 20)] * 4), "more than the limit"),
    "repeated change": (lambda place: with_unit(place, [store(place, b"\0" + os.urandom(16))] * 1000), "not a valid list"),
    "piece": (lambda place: with_unit(place, pieces=[store(place, zeros=200 << 20)]), "more than the limit"),
}


@pytest.mark.parametrize("bomb", BOMBS)
def test_small_objects_take_little_memory(site, tmp_path, bomb):
    make, reason = BOMBS[bomb]
    run("create", "--to", tmp_path, "--name", "n", cluster=site)
    with forge(tmp_path / "backups/n.json") as manifest:
        manifest["catalog"] = make(tmp_path)[0]
    assert reason in refusal("verify", "--from", tmp_path)
