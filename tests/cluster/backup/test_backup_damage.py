"""`ringfort backup` with bad input: damaged repositories, wrong keys, full targets, and clusters that do not fit."""
import json
import random
import resource
import shutil
import subprocess

import pytest
from harness.backups import SIBLINGS, backup, command, make_table, objects, refusal, run, stored_rows, write
from harness.cluster import Cluster, until
from harness.plugins import take_plugins

ZSTD = b"\x28\xb5\x2f\xfd"  # begins a frame
SECRET = "0123456789abcdef0123456789abcdef"


@pytest.fixture(scope="module")
def site():
    with Cluster() as one:
        make_table(one.nodes[0], "secret_table", SIBLINGS)
        write(one.nodes[0], "secret_table", {f"secret-key-{i}": b"secret value" + random.Random(i).randbytes(1000) for i in range(200)})
        yield one


@pytest.fixture(scope="module")
def sound(site, tmp_path_factory):
    place = tmp_path_factory.mktemp("sound")
    run("create", "--to", place, "--name", "first", cluster=site)
    return place


@pytest.fixture
def repository(sound, tmp_path):
    return shutil.copytree(sound, tmp_path / "repository")


def tables(site):
    return {table["name"]: table for table in site.nodes[0].request("GET", "/admin/v1/tables").json()["tables"]}


def flip(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


def key_file(path, content):
    path.write_bytes(content)
    path.chmod(0o600)
    return "--encryption-key", path


def test_verify_names_every_file_with_a_flipped_bit(repository):
    """All objects in one run, but for those through which it finds others."""
    catalog = repository / json.loads((repository / "backups/first.json").read_text())["catalog"].split()[0]
    for path in (repository / "repository.json", repository / "backups/first.json", catalog):
        flip(path)
        assert str(path) in refusal("verify", "--from", repository)
        flip(path)
    left, rounds = set(objects(repository)) - {catalog}, 0
    for path in left:
        flip(path)
    while left:
        problems = " ".join(backup("verify", "--from", repository, code=1)["problems"])
        named = {path for path in left if str(path) in problems}
        assert named, left
        for path in named:
            flip(path)
        left, rounds = left - named, rounds + 1
    assert rounds == 3 and "intact" in run("verify", "--from", repository).stdout  # indexes, names, rows


def test_a_damaged_object_leaves_the_table_closed(site, repository):
    """A table in the way is not dropped for such a backup. With the object back, the restore goes on."""
    victim, before = objects(repository)[0], tables(site)
    restore = ("restore", "--from", repository, "--table", "secret_table")
    flip(victim)
    assert str(victim) in refusal(*restore, "--replace", cluster=site) and tables(site) == before
    said = refusal(*restore, "--as", "copy", cluster=site)
    assert str(victim) in said and "stay closed" in said
    assert site.nodes[1].get("secret-key-1", table="copy").json()["code"] == "RF-TABLE-RESTORING"
    flip(victim)
    run(*restore, "--as", "copy", cluster=site)
    assert stored_rows(site.nodes[0], "copy") == stored_rows(site.nodes[0], "secret_table")
    site.ask(site.nodes[0], "table", "drop", "copy")


@pytest.mark.parametrize("harm", [lambda path: path.unlink(), lambda path: path.write_bytes(path.read_bytes()[:100])], ids=["missing", "cut"])
def test_a_lost_object_stops_a_restore_before_it_begins(site, repository, harm):
    """The next backup stores its rows again."""
    victim = objects(repository)[0]
    harm(victim)
    assert str(victim) in refusal("verify", "--from", repository)
    assert str(victim) in refusal("restore", "--from", repository, "--table", "secret_table", "--as", "copy", cluster=site)
    assert "copy" not in tables(site)
    second = backup("create", "--to", repository, cluster=site)
    assert 0 < second["uploaded_bytes"] < second["bytes"] / 4
    assert [one["intact"] for one in backup("verify", "--from", repository, code=1)["backups"]] == [False, True]


def test_a_full_backup_needs_no_earlier_object(site, repository):
    for path in objects(repository)[:8]:
        flip(path)
    run("create", "--to", repository, "--full", "--name", "second", cluster=site)
    run("verify", "--from", repository, "--name", "second")
    assert "already" in refusal("create", "--to", repository, "--name", "second", cluster=site)


def test_a_damaged_manifest_is_not_passed_over(site, repository):
    """An older backup must not be restored in silence, and prune must not delete what the damaged one needs."""
    run("create", "--to", repository, "--name", "second", cluster=site)
    flip(repository / "backups/second.json")
    n_objects = len(objects(repository))
    assert "second.json" in refusal("restore", "--from", repository, "--table", "secret_table", "--as", "copy", cluster=site)
    assert "second.json" in refusal("prune", "--from", repository, "--keep", "0s") and len(objects(repository)) == n_objects
    assert [one["name"] for one in backup("ls", "--from", repository, code=1)["backups"]] == ["first"]
    assert "second.json" in run("create", "--to", repository, cluster=site).stderr


def test_prune_spares_a_repository_without_manifests(repository):
    """It may be a copy that is not complete yet."""
    n_objects = len(objects(repository))
    shutil.rmtree(repository / "backups")
    assert "lacks a manifest" in refusal("prune", "--from", repository, "--keep", "0s") and len(objects(repository)) == n_objects


@pytest.mark.parametrize("name", ["repository.json", "backups/first.json"])
def test_a_later_format(site, repository, name):
    path = repository / name
    path.write_text(path.read_text().replace('"format":2', '"format":3'))
    for words, where in ((("verify", "--from"), None), (("prune", "--keep", "0s", "--from"), None), (("restore", "--from"), site), (("create", "--to"), site)):
        assert f"{path} has the format 3" in refusal(*words, repository, cluster=where)


@pytest.mark.scenario
def test_encryption(site, sound, tmp_path):
    """Nothing of the data can be read, and the key file may be saved in any way."""
    place, key = tmp_path / "repository", key_file(tmp_path / "key", SECRET.encode() + b"\n")
    run("create", "--to", place, *key, cluster=site)
    assert all(path.read_bytes().startswith(ZSTD) for path in objects(sound))
    assert not any(b"secret" in path.read_bytes() or ZSTD in path.read_bytes()[:32] for path in place.rglob("*") if path.is_file())
    assert backup("ls", "--from", place)["backups"][0]["items"] == 200
    for content in (SECRET.encode(), b"\xef\xbb\xbf" + SECRET.encode() + b" \r\n", b"\xff\xfe" + (SECRET + "\r\n").encode("utf-16-le")):
        run("verify", "--from", place, *key_file(tmp_path / "saved", content))
    assert "--encryption-key" in refusal("verify", "--from", place) and "--encryption-key" in refusal("create", "--to", place, cluster=site)
    wrong = key_file(tmp_path / "wrong", bytes(range(32)))
    assert "wrong encryption key" in refusal("restore", "--from", place, *wrong, cluster=site)
    assert "wrong encryption key" in refusal("create", "--to", place, *wrong, cluster=site)
    assert "too short" in refusal("verify", "--from", place, *key_file(tmp_path / "short", b"password\n"))
    assert "is not encrypted" in refusal("create", "--to", sound, *key, cluster=site)
    run("restore", "--from", place, *key, "--table", "secret_table", "--as", "copy", cluster=site)
    assert stored_rows(site.nodes[0], "copy") == stored_rows(site.nodes[0], "secret_table")
    site.ask(site.nodes[0], "table", "drop", "copy")


def test_a_target_that_takes_no_more(site, tmp_path):
    """No backup appears, no success is reported, and no part of a file stays."""
    words = ("create", "--to", tmp_path / "repository", "--metrics-file", tmp_path / "backup.prom")
    done = subprocess.run(command(*words, cluster=site), capture_output=True, text=True, check=False,
                          preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (8000, 8000)))
    assert done.returncode == 1 and f"cannot write {tmp_path}/repository/data/" in done.stderr and "unfinished" in done.stderr
    assert backup("ls", "--from", tmp_path / "repository")["backups"] == [] and not (tmp_path / "backup.prom").exists()
    assert all(len(path.name) == 64 for path in objects(tmp_path / "repository"))
    assert backup(*words, cluster=site)["items"] == 200 and backup("ls", "--from", tmp_path / "repository")["unfinished"] == []
    assert 'ringfort_backup_items{cluster="dev"} 200\n' in (tmp_path / "backup.prom").read_text()


def test_places_that_are_no_repository(site, sound, tmp_path):
    assert "no repository" in refusal("ls", "--from", tmp_path / "typo") and not (tmp_path / "typo").exists()
    assert "neither a directory nor" in refusal("create", "--to", "gs://bucket", cluster=site)
    assert "Not a directory" in refusal("create", "--to", sound / "repository.json", cluster=site)
    assert "cannot connect" in refusal("create", "--to", sound, "--url", f"unix:{tmp_path}/none", code=69)


@pytest.mark.slow
def test_a_cluster_that_lacks_a_plugin_or_a_node(sound):
    """If the node that is asked lacks the plugin, nothing changes. If another one does, the table stays closed while that one is up."""
    with Cluster(settings={"cluster.dead_after": "6s"}) as other:
        first, _, third = other.nodes
        take_plugins(third, "conflict-siblings")
        for node in other.nodes:
            node.sees("n1", "n2", "n3")
        before = tables(other)
        said = refusal("restore", "--from", sound, cluster=other, nodes=[third])
        assert "secret_table" in said and "conflict-siblings" in said and tables(other) == before
        said = refusal("restore", "--from", sound, "--retry-for", "1", cluster=other, nodes=[first])
        assert "n3 cannot use the table" in said and tables(other)["secret_table"]["restoring"] == "first"
        third.stop()
        first.sees("n1", "n2")
        report = backup("restore", "--from", sound, cluster=other, nodes=[first])
        assert (report["state"], report["unfilled"]) == ("finished", ["n3"])
        third.start()
        take_plugins(third)
        first.sees("n1", "n2", "n3")
        until(lambda: not any(table["unfilled"] for table in first.request("GET", "/admin/v1/inventory").json()["tables"]), "n3 is filled")
        assert len(stored_rows(first, "secret_table")) == 200
