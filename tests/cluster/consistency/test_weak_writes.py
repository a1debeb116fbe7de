"""A write with w=1 needs one live replica."""
import pytest
import ringfort
from harness.clients import options, run as run_js
from harness.cluster import Cluster, until
from harness.settings import NO_DEATH, SHORT_DEATH
from harness.tables import make_table
from harness.transfer import run


@pytest.fixture
def site():
    with Cluster(settings={**SHORT_DEATH, "limits.request_timeout": "8s"}) as cluster:
        make_table(cluster, "carts", "conflict: {plugin: conflict-siblings}")
        make_table(cluster, "maps", "conflict: {plugin: conflict-crdt, options: {type: map}}")
        yield cluster


def write_weakly(node):
    """Each of these but the PUT of a sibling asks a quorum first when it can."""
    answers = [node.put("gone", "v", w=1, table=table) for table in ("default", "carts")]
    answers += [node.delete("gone", w=1, table=table) for table in ("default", "carts")]
    answers += [node.put("k", "new", w=1), node.put("k", '{"b":2}', w=1, table="maps")]
    assert [(answer.status_code, answer.json().get("guarantee")) for answer in answers] == [(s, "eventual") for s in (201, 201, 200, 200, 201, 201)]


@pytest.mark.slow
def test_one_live_replica(site):
    """Through the API, batches, the command line and both clients. The other replicas get the writes when they return."""
    n1, n2, n3 = site.nodes
    assert n2.put("k", "old", w=3).ok and n2.put("k", '{"a":1}', w=3, table="maps").ok
    n2.kill()
    n3.kill()
    n1.sees("n1")
    write_weakly(n1)
    result = n1.request("POST", "/api/v1/batch", json={"operations": [{"op": "put", "key": "batch", "value": "dg==", "w": 1}]}).json()["results"][0]
    assert result["status"] == 201 and result["body"]["guarantee"] == "eventual"
    run(site, "put", "cli", "v", "--w", "1", urls=[n2.url, n1.url])
    run(site, "del", "gone", "--w", "1")
    with ringfort.Client(**options(site)) as store:
        store.put("py", b"v", w=1)
        assert not isinstance(store.batch([store.Delete("gone", w=1)])[0], ringfort.Error)
    run_js(site, 'await store.put("js", "v", { w: 1 }); await store.delete("gone", { w: 1 });')
    assert n1.put("k", "refused").status_code == 503
    keyed = n1.request("POST", "/api/v1/item", json={"key": "k", "value": "", "w": 1}, headers={"Idempotency-Key": "a"})
    assert keyed.status_code == 503 and "majority" in keyed.json()["detail"]
    n2.start()
    n3.start()
    until(lambda: [n3.value(key) for key in ("k", "batch", "cli", "py", "js")] == [b"new", *4 * [b"v"]], "n3 has the writes")
    until(lambda: n3.value("k", table="maps") == b'{"a":1,"b":2}', "n3 has the change")


def test_frozen_replicas_are_not_waited_for():
    """They do not count as dead yet. One is dead, so the coordinator would like to ask the other one first."""
    with Cluster(settings={**NO_DEATH, "limits.request_timeout": "8s"}) as site:
        make_table(site, "carts", "conflict: {plugin: conflict-siblings}")
        make_table(site, "maps", "conflict: {plugin: conflict-crdt, options: {type: map}}")
        n1, n2, n3 = site.nodes
        n2.freeze()
        n3.kill()
        try:
            write_weakly(n1)
        finally:
            n2.thaw()


@pytest.mark.slow
def test_sloppy_cannot_be_added_but_tables_with_it_work(tmp_path):
    """A table file plays the stored definition. Its table can be changed, backed up and restored as it is."""
    file = tmp_path / "table.yaml"
    with Cluster(1, start=False) as cluster:
        node = cluster.nodes[0]
        (cluster.dir / "tables.d/old.yaml").write_text("version: 1\ntable: old\nreplication: {n: 1, sloppy: true}\n")
        cluster.start_all()
        assert node.put("k", "v", table="old").ok
        for table, code in (("old", 0), ("new", 1), ("default", 1)):
            file.write_text(f"version: 1\ntable: {table}\nreplication: {{n: 1, sloppy: false}}\nttl: 1d\n")
            assert "replication.sloppy was removed" in cluster.ask(node, "table", "apply", file, code=code)
        assert node.get("k", table="new").json()["code"] == "RF-TABLE-NOT-FOUND"
        cluster.ask(node, "backup", "create", "--to", tmp_path / "backups")
        cluster.ask(node, "backup", "restore", "--from", tmp_path / "backups", "--table", "old", "--as", "copy")
        cluster.restart()
        assert node.value("k", table="old") == node.value("k", table="copy") == b"v"
