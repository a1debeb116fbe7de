"""`backup log` and `backup restore --until` on a healthy cluster. tests/fault/test_recovery.py has the faults."""
import json
import os
import tarfile
import time
from datetime import UTC, datetime, timedelta, timezone

import pytest
from harness.backups import COUNTERS, SIBLINGS, backup, forge, make_table, refusal, run, stored_rows, write
from harness.cluster import ROOT, Cluster, until
from harness.data_files import flip
from harness.index_model import keys
from harness.recovery import Repository, moment, table_names, values
from harness.s3_servers import BUCKET, Moto, settings


@pytest.fixture(scope="module")
def site():
    with Cluster(4) as one:
        yield one


@pytest.fixture
def node(site):
    return site.nodes[0]


@pytest.fixture
def repository(site, tmp_path):
    return Repository(site, tmp_path / "backups")


def drop(node, table):
    assert node.request("DELETE", f"/admin/v1/tables/{table}").ok


@pytest.mark.smoke
def test_a_mistake_is_undone(node, repository):
    make_table(node, "orders", "indexes: {by_n: /n}\n")
    write(node, "orders", {f"k{i}": b'{"n": 1}' for i in range(300)})
    repository.create("--table", "orders")
    write(node, "orders", {f"k{i}": None if i % 3 == 0 else b'{"n": 2}' for i in range(100, 400)})
    write(node, "orders", {"k1": b'{"n": 3}'}, ttl=1)
    write(node, "orders", {"k2": b'{"n": 4}'}, ttl=3600)
    until(lambda: node.value("k1", table="orders") is None, "the item has expired")
    rows, before = stored_rows(node, "orders"), moment()
    write(node, "orders", {f"k{i}": b"wrong" for i in range(500)})
    said = repository.log("-o", "json")
    assert 1102 <= json.loads(said.stdout)["rows"] < 1200, "the three copies of a row are stored once"
    restored = repository.restore("orders", before)
    assert stored_rows(node, restored) == rows and f"--until means {before.replace('.000Z', 'Z')}" in repository.said
    assert keys([node], restored, "by_n", where={"/n": {"gte": 3}}) == ["k2"]
    assert json.loads(repository.log("-o", "json").stdout)["rows"] < 700, "a run continues where the last one has stopped"
    assert stored_rows(node, repository.restore("orders", "latest")) == stored_rows(node, "orders")


@pytest.mark.slow
def test_counters_and_siblings(node, repository):
    make_table(node, "counts", COUNTERS)
    make_table(node, "carts", SIBLINGS)
    states = []
    for turn in range(4):
        for table in ("counts", "carts"):
            write(node, table, {f"k{i}": None if turn and i % 4 == turn else b"%d" % (turn + 1) for i in range(10 + turn)})
        if turn == 0:
            repository.create("--table", "counts,carts")
        states.append((moment(), values(node, "counts"), values(node, "carts")))
    repository.log()
    for when, counts, carts in states:
        assert (repository.values("counts", when), repository.values("carts", when)) == (counts, carts)
    assert states[-1][1]["k0"] == [b"10"] and states[-1][2]["k0"] == [b"1", b"2", b"3", b"4"]


@pytest.mark.slow
def test_times_outside_the_intervals_are_refused(node, repository):
    early = moment()
    name = repository.create("--table", "default")
    assert "no log archive" in repository.refusal("default", moment())
    repository.log()
    (interval,) = repository.intervals()[name]
    assert interval["tables"] == ["default"] and interval["reason"] is None
    for when, why in ((early, "no backup with a table 'default' that had ended by"), (moment(), "run `ringfort backup log` first")):
        said = repository.refusal("default", when)
        assert why in said and "Nothing was changed. Recoverable intervals: 20" in said
    assert "in the future" in repository.refusal("default", "2999-01-01T00:00:00Z")
    assert "recoverable from 20" in run("ls", "--from", repository.place).stdout
    for when in (interval["from"], interval["until"]):
        repository.restore("default", when)
    repository.restore("default", moment(), "--degraded")
    assert "writes may be missing" in repository.said


def test_the_log_needs_a_backup(repository, tmp_path):
    metrics = tmp_path / "log.prom"
    assert "run `ringfort backup create`" in repository.log("--metrics-file", metrics, code=4).stderr
    assert metrics.read_text().endswith('ringfort_backup_recoverable_until_timestamp_seconds{cluster="dev"} 0\n')
    repository.create("--table", "default")
    repository.log("--metrics-file", metrics)
    assert abs(int(metrics.read_text().split()[-1]) - time.time()) < 60


@pytest.mark.slow
@pytest.mark.bad_input
def test_times_as_people_type_them(node, repository):
    repository.create("--table", "default")
    utc = datetime(2021, 3, 2, 14, 30, tzinfo=UTC)
    east = utc.astimezone(timezone(timedelta(hours=5, minutes=30)))
    for text in ("2021-03-02T14:30:00Z", "2021-03-02t14:30z", " 2021-03-02 14:30 UTC\r\n", "2021-03-02 14:30:00+00", east.isoformat(), str(east),
                 "2021-03-02 09:30 -0500", "2021-03-02 16:30 UTC+02", "2021-03-02 14:30:00.000 +0000 UTC", "20210302T143000Z", f"@{utc.timestamp():.0f}",
                 "Tue, 02 Mar 2021 14:30:00 GMT", "Tue Mar  2 14:30:00 UTC 2021", "Tue Mar  2 02:30:00 PM UTC 2021",
                 "Tue 02 Mar 2021 02:30:00 PM UTC", "Tue  2 Mar 14:30:00 UTC 2021"):
        assert "--until means 2021-03-02T14:30:00Z (UTC)" in repository.refusal("default", text), text
    assert "--until means 2021-03-02T14:30:00.250Z" in repository.refusal("default", "2021-03-02 14:30:00,2509Z")
    for text in ("10m ago", "10 minutes ago", "600s AGO", "9m60s ago"):
        assert "(UTC), 10 min ago" in repository.refusal("default", text), text
    for text, why in (("2021-03-02 14:30", "no time zone"), ("2021-03-02T14:30:00", "no time zone"), ("2021-03-02 14:30 CST", "names of zones"),
                      ("2021-03-02 02:30 PM UTC", "24 hours"), ("14:30", "no date"), ("14:30Z", "no date"), ("2021-03-02", "time of day"),
                      ("2021-02-30 14:30Z", "no such day"), ("21-03-02 14:30Z", "four digits"), ("Wed, 02 Mar 2021 14:30:00 GMT", "no such day"),
                      ("03/02/2021 14:30Z", "write it like"), ("10m", "needs the word `ago`"), ("1614695400", "Put @"), ("10 ago", "a duration like"),
                      ("yesterday", "write it like"), ("2021-03-02 14:30 +25:00", "zone"), ("9" * 5000, "ambiguous"),
                      ("2021-03-02 14:30.5Z", "24 hours")):
        assert why in refusal(*repository.restore_words("default", text, "never"), cluster=repository.cluster, code=64), text
    for more in (("--at", "2021-03-02T14:30:00Z"), ("--share", "1/2")):
        assert more[0] in refusal(*repository.restore_words("default", "latest", "never"), *more, cluster=repository.cluster, code=64)


def test_dropped_and_new_tables(node, repository):
    make_table(node, "short")
    repository.create("--table", "short")
    write(node, "short", {"old": b"1"})
    before = moment()
    drop(node, "short")
    make_table(node, "short")
    make_table(node, "young")
    write(node, "short", {"new": b"2"})
    until(lambda: all("young" in table_names(one) for one in repository.cluster.nodes), "all nodes know")
    later = moment()
    assert {"short", "young"} <= set(json.loads(repository.log("-o", "json", code=4).stdout)["tables_without_backup"])
    assert repository.values("short", before) == {"old": [b"1"]} and "A new table has its name" in repository.said
    assert "the backup does not have the new table" in repository.refusal("short", later)
    assert "no backup with a table 'young'" in repository.refusal("young", later)


@pytest.mark.slow
@pytest.mark.parametrize("successor", ["empty", "dropped", "replaced"])
def test_a_replacement_between_two_runs_ends_the_interval(tmp_path, successor):
    """The node restarts before `backup log` runs, and by then the second table of the name may be gone too."""
    with Cluster(1) as cluster:
        node, repository = cluster.nodes[0], Repository(cluster, tmp_path)
        make_table(node, "t", "replication: {n: 1}\n")
        repository.create()
        write(node, "t", {"old": b"1"})
        before = moment()
        drop(node, "t")
        make_table(node, "t", "replication: {n: 1}\n")
        if successor == "dropped":
            write(node, "t", {"new": b"2"})
        during = moment()
        if successor != "empty":
            drop(node, "t")
        if successor == "replaced":
            make_table(node, "t", "replication: {n: 1}\n")
        node.stop()
        cluster.start_all()
        repository.log()
        assert "the backup does not have the new table" in repository.refusal("t", during)
        # If the second table has left no trace, only the last write shows how long the first one existed.
        assert repository.values("t", "latest" if successor == "replaced" else before) == {"old": [b"1"]}
        run("restore", "--from", tmp_path, "--until", before, "--replace", "--yes", cluster=cluster)
        assert values(node, "t") == {"old": [b"1"]}


@pytest.mark.slow
def test_changed_and_excluded_tables(node, repository, tmp_path):
    for name, text in (("left", ""), ("brief", "max_ttl: 1h\n")):
        make_table(node, name, text)
    repository.create("--table", "left,brief")
    before = moment()
    repository.log()
    write(node, "brief", {"early": b"1"}, ttl=600)
    early = moment()
    make_table(node, "brief", "max_ttl: 3h\n")
    until(lambda: all("max_ttl: 3h" in one.request("GET", "/admin/v1/tables/brief").text for one in repository.cluster.nodes), "all nodes know")
    write(node, "left", {"secret": b"1"})
    write(node, "brief", {"long": b"1"}, ttl=7200)
    after = moment()
    assert json.loads(repository.log("--exclude", "left", "-o", "json").stdout)["rows"] == 2
    assert "the table left cannot be recovered to the present" in repository.log(code=4).stderr
    assert "--exclude` has left the table out" in repository.refusal("left", after)
    assert "--degraded does not override" in repository.refusal("left", after, "--degraded") and repository.values("left", before) == {}
    assert "max_ttl was raised" in repository.refusal("brief", after) and repository.values("brief", early) == {"early": [b"1"]}
    (tmp_path / "brief.yaml").write_text("version: 1\ntable: brief\nmax_ttl: 3h\n")
    assert repository.values("brief", after, "--definition", tmp_path / "brief.yaml") == {"early": [b"1"], "long": [b"1"]}


@pytest.mark.slow
def test_client_timestamps(node, repository):
    make_table(node, "dated")
    repository.create("--table", "dated")
    write(node, "dated", {"recent": b"1"}, timestamp=int(time.time() * 1000) - 60_000)
    before = moment()
    repository.log()
    write(node, "dated", {"yesterday": b"2"}, timestamp=int(time.time() * 1000) - 86_400_000)
    after = moment()
    assert "client `timestamp` from before the backup" in repository.log(code=4).stderr
    assert repository.values("dated", before) == {"recent": [b"1"]}
    assert "client `timestamp`" in repository.refusal("dated", after)
    assert repository.values("dated", after, "--degraded") == {"recent": [b"1"], "yesterday": [b"2"]}
    drop(node, "dated")


@pytest.mark.slow
def test_a_corrupt_archive_changes_nothing(node, repository):
    make_table(node, "kept")
    name = repository.create("--table", "kept")
    times = []
    for i in range(3):
        write(node, "kept", {f"k{i}": os.urandom(2_000_000 // 4)})
        times.append(moment())
        repository.log()
    assert repository.offline("verify")["log"] == {"batches": 3, "intact": True}
    second = repository.batches()[1]
    rows = max((repository.place / "log/objects" / second.name.split("-")[1]).iterdir(), key=lambda path: path.stat().st_size)
    flip(rows, 1000)
    assert str(rows) in refusal("verify", "--from", repository.place)
    said = refusal("restore", "--from", repository.place, "--table", "kept", "--until", times[2], "--replace", "--yes", cluster=repository.cluster)
    assert "checksum is wrong" in said and len(values(node, "kept")) == 3
    rows.unlink()
    assert "is missing" in repository.refusal("kept", times[2])
    second.unlink()
    assert "the batch before" in refusal("verify", "--from", repository.place)
    assert "a batch of the log archive is missing" in repository.refusal("kept", times[2])
    assert repository.intervals()[name][0]["reason"] == "a batch of the log archive is missing"
    assert list(repository.values("kept", times[0])) == ["k0"]
    assert sorted(repository.values("kept", times[2], "--degraded")) == ["k0", "k2"]


@pytest.mark.slow
def test_a_corrupt_or_later_last_batch(node, repository):
    make_table(node, "last")
    repository.create("--table", "last")
    repository.log()
    write(node, "last", {"k": b"1"})
    before = moment()
    repository.log()
    flip(repository.batches()[-1], 20)
    assert "continuing from the batch before it" in repository.log().stderr
    assert repository.values("last", "latest") == repository.values("last", before) == {"k": [b"1"]}
    with forge(repository.batches()[-1]) as document:
        document["log_format"] = 2
    assert "use a later release" in repository.log(code=1).stderr


@pytest.mark.slow
@pytest.mark.parametrize("store", ["directory", pytest.param("s3", marks=pytest.mark.needs("moto"))])
def test_into_a_new_cluster(tmp_path, store, request):
    """The repository is encrypted. A token that was revoked after the backup stays unusable."""
    (tmp_path / "key").write_text(os.urandom(32).hex())
    (tmp_path / "key").chmod(0o600)
    env = None
    if store == "s3":
        moto = Moto()
        request.addfinalizer(moto.close)
        env = settings(moto.url)
    repository = Repository(None, f"s3://{BUCKET}/prod" if env else tmp_path / "backups", "--encryption-key", tmp_path / "key", env=env)
    with Cluster(3) as repository.cluster:
        old = repository.cluster.nodes[0]
        make_table(old, "private-name")
        token = old.request("POST", "/admin/v1/tokens", json={"id": "leaked", "role": "admin"}).json()["token"]
        repository.create()
        write(old, "private-name", {"k": b"private value"})
        before = moment()
        assert old.request("DELETE", "/admin/v1/tokens/leaked").ok
        make_table(old, "young")
        write(old, "young", {"k": b"1"})
        repository.log()
        repository.restore("default", before)
        assert old.request("GET", "/admin/v1/tokens", headers={"Authorization": f"Bearer {token}"}).status_code == 401
    assert not any(b"private" in path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())
    assert "shown only with --encryption-key" in run("ls", "--from", repository.place, env=env).stderr
    assert repository.offline("verify")["log"]["intact"] and repository.offline("prune", "--keep", "1d")["objects"] == 0
    with Cluster(1) as new:
        words = "restore", "--from", repository.place, *repository.options, "--until"
        assert "the table young was created after the backup" in refusal(*words, "latest", cluster=new, env=env)
        assert table_names(new.nodes[0]) == {"default"}
        assert backup(*words, before, cluster=new, env=env)["inactive_tokens"] == ["leaked"]
        assert values(new.nodes[0], "private-name") == {"k": [b"private value"]}
        assert new.nodes[0].request("GET", "/admin/v1/tokens", headers={"Authorization": f"Bearer {token}"}).status_code == 401


@pytest.mark.slow
def test_a_restore_of_all_tables(tmp_path):
    """One table is excluded from the archive, one was replaced, and one existed only between two runs."""
    with Cluster(1) as cluster:
        node, repository = cluster.nodes[0], Repository(cluster, tmp_path)
        for name in ("cache", "replaced"):
            make_table(node, name, "replication: {n: 1}\n")
        write(node, "cache", {"saved": b"1"})
        repository.create()
        make_table(node, "brief", "replication: {n: 1}\n")
        for name in ("default", "cache", "brief"):
            write(node, name, {"later": b"2"})
        during = moment()
        drop(node, "brief")
        drop(node, "replaced")
        make_table(node, "replaced", "replication: {n: 1}\n")
        repository.log("--exclude", "cache")
        drop(node, "replaced")
        assert "a table that no longer exists was created after the backup" in refusal("restore", "--from", tmp_path, "--until", during, "--replace", "--yes",
                                                                                       cluster=cluster)
        words = "restore", "--from", tmp_path, "--until", "latest", "--replace", "--yes"
        assert "the table replaced was created after the backup" in refusal(*words, cluster=cluster)
        said = run(*words, "--degraded", cluster=cluster).stderr
        assert "cache is restored as it was in the backup" in said and "the table replaced was created after the backup" in said
        assert {name: list(values(node, name)) for name in table_names(node)} == {"default": ["later"], "cache": ["saved"]}
        write(node, "default", {"last": b"3"})
        repository.create()
        assert "newer than the log archive" in run(*words, cluster=cluster).stderr and sorted(values(node, "default")) == ["last", "later"]
        for name in table_names(node):
            drop(node, name)
        repository.create()
        assert "has no table" in refusal(*words, cluster=cluster)


def test_the_log_needs_the_backup_permission_and_is_audited(tmp_path):
    with Cluster(3, {"audit.file": "audit.log"}) as cluster:
        node = cluster.nodes[0]
        tokens = {}
        for may in ("read", "backup"):
            assert node.request("PUT", f"/admin/v1/roles/{may}er", json={"tables": ["*"], "allow": [may]}).ok
            tokens[may] = {"Authorization": "Bearer " + node.request("POST", "/admin/v1/tokens", json={"id": may, "role": f"{may}er"}).json()["token"]}
        assert node.put("k", "a value", w=3).ok
        for member in ("n1", "n2"):
            def read(may, member=member):
                return node.request("GET", "/admin/v1/log", params={"member": member}, headers=tokens[may])
            assert b"a value" in until(lambda: read("backup"), "the token is known").content and read("read").status_code == 403
        until(lambda: any("op=backup" in line and "items=1" in line for path in node.dir.rglob("audit.log") for line in path.read_text().splitlines()),
              "the read is audited")
        for params, status in (({"member": "n9"}, 404), ({"position": "AAAA"}, 400), ({"newer_than": "x"}, 400), ({"other": 1}, 400)):
            assert node.request("GET", "/admin/v1/log", params=params).status_code == status


def test_a_cluster_without_change_logs(tmp_path):
    with Cluster(1, {"storage.change_log": 0}) as cluster:
        repository = Repository(cluster, tmp_path)
        repository.create()
        assert "set storage.change_log" in repository.log(code=4).stderr
        assert "change log of n1 could not be read" in repository.refusal("default", "latest")


@pytest.mark.slow
def test_a_stored_archive(site, tmp_path):
    """tests/stored/README.md says what it has."""
    with tarfile.open(ROOT / "tests/stored/backups/log-1.tar.gz") as archive:
        archive.extractall(tmp_path)
    repository = Repository(site, tmp_path / "encrypted", "--encryption-key", tmp_path / "key")
    assert repository.offline("verify")["log"] == {"batches": 3, "intact": True}
    for when, tables in json.loads((tmp_path / "expected.json").read_text()).items():
        for table, items in tables.items():
            assert repository.values(table, when) == {key: [one.encode() for one in found] for key, found in items.items()}
