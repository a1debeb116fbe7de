"""Listings and their watchers on more nodes than copies: what they return, and the scans and bytes that they take."""
import base64
import contextlib
import pathlib
import runpy
import time
from concurrent.futures import ThreadPoolExecutor, as_completed, wait

import pytest
from harness.backups import stored_rows, write
from harness.cluster import Cluster, until
from harness.edge import Raw
from harness.listings import fill, pages, steps

NODES, PARTITIONS = 5, 16
link_bytes = runpy.run_path(pathlib.Path(__file__).parents[3] / "bench/growth/rig.py")["link_bytes"]


@pytest.fixture(scope="module")
def five():
    with Cluster(NODES) as cluster:
        yield cluster


def make_table(cluster, name, more=""):
    definition = cluster.dir / f"{name}.yaml"
    definition.write_text(f"version: 1\ntable: {name}\n{more}")
    cluster.ask(cluster.nodes[0], "table", "apply", definition)
    return f"/api/v1/tables/{name}/items"


def put(node, path, key, value=b"x"):
    answer = node.request("PUT", f"{path}/{key}", data=value, params={"w": 3})
    assert answer.status_code == 201, answer.text


def test_a_round_for_each_partition(five):
    """A small table takes about one round for each partition, not one for each range of the ring."""
    path, node = make_table(five, "small"), five.nodes[0]
    for i in range(10):
        put(node, path, f"k{i}")
    before = steps(five)
    items, _ = pages(node, path)
    assert sorted(item["key"] for item in items) == [f"k{i}" for i in range(10)]
    assert PARTITIONS <= steps(five) - before <= PARTITIONS + 8


@pytest.mark.slow
def test_values_stay_at_the_replicas(five):
    """Keys without values, and a prefix with values, move a small part of the table's 4 MiB. Versions are those of single reads, also
    for timestamps of clients, where they depend on the value."""
    path, node = make_table(five, "large"), five.nodes[1]
    stamps = ({}, {"timestamp": int(time.time() * 1000)})
    versions = {f"k{i}": node.put(f"k{i}", bytes([i]) * 65536, table="large", w=3, **stamps[i % 2]).json()["version"] for i in range(64)}
    ports = [one.peer_port for one in five.nodes]
    before = link_bytes(ports)
    assert {item["key"]: item["version"] for item in pages(node, path, limit=7)[0]} == versions
    items, _ = pages(node, path, prefix="k63", values="true")
    assert [base64.b64decode(item["value"]) for item in items] == [b"\x3f" * 65536]
    assert link_bytes(ports) - before < 2 << 20
    assert {item["key"]: item["version"] for item in pages(node, path, values="true")[0]} == versions


def test_values_travel_once(five):
    """Whole rows from all replicas would be 2.4 times the values. With R = 3 no answer is late, however busy the machine is."""
    path, node = make_table(five, "once", "replication: {n: 3, read_quorum: 3, write_quorum: 3}\n"), five.nodes[2]
    values = {f"k{i}": bytes([i % 256]) * 4096 for i in range(1000)}
    write(node, "once", values)
    ports = [one.peer_port for one in five.nodes]
    before = link_bytes(ports)
    assert {item["key"]: base64.b64decode(item["value"]) for item in pages(node, path, values="true")[0]} == values
    between = link_bytes(ports)
    assert len(stored_rows(node, "once")) == 1000
    assert max(between - before, link_bytes(ports) - between) < 1.2 * 4096 * 1000


@pytest.mark.slow
def test_watchers_share_their_reads(five):
    """A write wakes forty watchers with a few listings, and these look the keys up without a scan of the table."""
    path, (n1, n2, *_) = make_table(five, "watched"), five.nodes
    operations = [{"op": "put", "table": "watched", "key": f"other{i}", "value": ""} for i in range(1000)]
    assert n1.request("POST", "/api/v1/batch", json={"operations": operations}).status_code == 200

    def watch(**params):
        answer = n1.request("GET", path, params={"prefix": "set", "wait": "100s", **params}, timeout=120)
        assert answer.status_code == 200, answer.text
        return answer.json()

    def scans():
        return sum(node.metric("ringfort_storage_scans_total") for node in five.nodes)

    def rests_without_scans():
        before = scans()
        assert n1.request("GET", path, params={"prefix": "set", "wait": "1s", "after": version}).status_code == 304
        return scans() == before

    version = watch()["version"]
    for node in five.nodes:
        five.ask(node, "repair", "pause")  # comparisons scan
    until(rests_without_scans, "a watched listing takes no scans")
    for node in five.nodes:
        five.ask(node, "repair", "resume")
    with ThreadPoolExecutor(40) as pool:
        waiting = [pool.submit(watch, after=version, values=str(i % 2 == 0).lower()) for i in range(40)]
        assert not wait(waiting, 1).done
        until(lambda: steps(five) == steps(five), "the watchers rest")
        before = steps(five)
        put(n2, path, "set1", b"new")
        answers = [one.result()["items"] for one in waiting]
    assert [[(item["key"], item.get("value")) for item in items] for items in answers] == [[("set1", "bmV3")], [("set1", None)]] * 20
    assert steps(five) - before < 20 * PARTITIONS


@pytest.mark.slow
def test_watchers_end_on_time_behind_a_slow_read(five):
    """A write makes one watcher of each of the two threads read, and that read hangs. The others get their 304 when their time is over,
    and not the error of that read after 20 s."""
    path, (n1, *others) = make_table(five, "slow"), five.nodes
    key = next(key for key in map(str, range(100)) if "n1" in n1.put(key, "old", table="slow", w=3).headers["Ringfort-Replicas"].split(","))
    version = n1.request("GET", path, params={"wait": "1s"}).json()["version"]
    with contextlib.ExitStack() as cleanup:
        links = [cleanup.enter_context(contextlib.closing(Raw(n1.port, five.dir / "ca.crt"))) for _ in range(8)]
        for link in links:
            link.send(f"GET {path}?wait=3s&after={version} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {five.token}\r\n\r\n")
        until(lambda: steps(five) == steps(five) == steps(five), "the watchers rest")
        for node in others:
            cleanup.callback(node.thaw)
            node.freeze()
        assert n1.put(key, "new", table="slow", w=1).status_code == 201
        with ThreadPoolExecutor(len(links)) as pool:
            answers = as_completed([pool.submit(link.response, head=True) for link in links])
            statuses = [next(answers).result()[0] for _ in range(6)]
            for node in others:
                node.thaw()
    assert statuses == [304] * 6


@pytest.mark.slow
def test_every_item_with_a_node_down(five):
    """Pages of any size have every item once, also when one node has missed the writes and another one is dead."""
    n1, n2, n3, *_ = five.nodes
    n2.kill()
    fill(n1, 2000)
    n2.start()
    n1.sees(*(node.name for node in five.nodes))
    n3.kill()
    expected = sorted(f"{'ab'[i % 2]}/{i}" for i in range(2000))
    for params in ({"limit": 1000}, {"limit": 37, "values": "true"}):
        assert sorted(item["key"] for item in pages(n1, **params)[0]) == expected
    assert sorted(item["key"] for item in pages(n1, prefix="a/19", limit=3)[0]) == [key for key in expected if key.startswith("a/19")]
    n3.start()
