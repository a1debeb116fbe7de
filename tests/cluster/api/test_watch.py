"""Requests that wait for a change of an item (D25)."""
import concurrent.futures
import pathlib
import re
import subprocess
import time

import pytest
from harness.cluster import until
from harness.waiting import Waiting

ITEMS = "/api/v1/tables/default/items/"


def put(node, key, value, **params):
    answer = node.request("PUT", ITEMS + key, data=value, params=params)
    assert answer.status_code == 201, answer.text
    return answer.json()["version"]


@pytest.mark.smoke
def test_every_change_is_seen(shared):
    """D25: whichever node is asked, and whichever node writes: new values, deletes, and the first value of a key."""
    for number, node in enumerate(shared.nodes):
        other = shared.nodes[(number + 1) % 3]
        key = f"seen{number}"
        waiting = [Waiting(one, key, "none") for one in shared.nodes]
        version = put(other, key, b"1")
        assert [one.status() for one in waiting] == [200] * 3
        assert node.request("GET", ITEMS + key, params={"wait": "60s", "after": "none"}).content == b"1", "known already: no wait"
        waiting = [Waiting(one, key, version) for one in shared.nodes]
        json = concurrent.futures.ThreadPoolExecutor(1).submit(node.get, key, wait="60s", after=version)
        assert not waiting[0].done.wait(0.3), "nothing has changed"
        put(other, key, b"2")
        assert [one.status() for one in waiting] == [200] * 3 and all(one.answer.endswith(b"\r\n\r\n2") for one in waiting)
        last = json.result()
        assert last.json()["value"] == "Mg=="
        waiting = [Waiting(one, key, last.json()["version"]) for one in shared.nodes]
        other.delete(key)
        assert [one.status() for one in waiting] == [404] * 3


def test_the_end_of_the_wait(shared):
    """304 with the version when nothing has changed; a request without `after` does not wait; wrong times are refused."""
    node = shared.nodes[0]
    version = put(node, "end", b"1")
    start = time.monotonic()
    answer = node.request("GET", ITEMS + "end", params={"wait": "300ms", "after": f'"{version}"'})
    assert answer.status_code == 304 and answer.headers["ETag"] == f'"{version}"' and time.monotonic() - start >= 0.3
    assert node.request("GET", ITEMS + "nothing", params={"wait": "100ms", "after": "none"}).status_code == 304
    assert node.request("GET", ITEMS + "end", params={"wait": "60s"}).content == b"1"
    assert node.request("GET", ITEMS + "nothing", params={"wait": "60s"}).status_code == 404
    for wait in ("30", "", "0s", "17m", "-1s", "s", "1000s"):
        answer = node.request("GET", ITEMS + "end", params={"wait": wait, "after": version})
        assert answer.status_code == 422 and answer.json()["errors"][0]["pointer"] == "/wait", wait


def test_an_item_that_expires(shared):
    """Nobody writes then, and the waiting client learns of it all the same."""
    node = shared.nodes[0]
    answer = node.request("PUT", ITEMS + "short", data=b"1", headers={"Ringfort-TTL": "2"})
    assert Waiting(shared.nodes[1], "short", answer.json()["version"]).status(15) == 404


def test_siblings(carts):  # noqa: F811
    """In a table with siblings, each new value is a change."""
    first = carts.nodes[0].request("PUT", "/api/v1/tables/carts/items/w", data=b"a")
    tag = carts.nodes[0].request("GET", "/api/v1/tables/carts/items/w", params={"consistency": "strong"}).headers["ETag"].strip('"')
    assert first.status_code == 201
    waiting = Waiting(carts.nodes[1], "w", tag, table="carts")
    assert not waiting.done.wait(0.3)
    carts.nodes[2].request("PUT", "/api/v1/tables/carts/items/w", data=b"b")
    assert waiting.status() == 300


def test_listings(shared):
    """D25: of the keys with a prefix, new, changed, deleted and expired ones count, and others do not. The answer has all of them."""
    n1, n2, n3 = shared.nodes
    path = "/api/v1/tables/default/items"

    def listed(node, after=None, wait="60s", **params):
        answer = node.request("GET", path, params={"prefix": "set/", "values": "true", "wait": wait, "after": after, **params}, timeout=25)
        if answer.status_code == 304:
            assert answer.headers["ETag"] == f'"{after}"'
            return None
        assert answer.status_code == 200 and answer.headers["ETag"].strip('"') == answer.json()["version"], answer.text
        return answer.json()["version"], {item["key"]: item["value"] for item in answer.json()["items"]}
    version, items = listed(n1)
    assert items == {} and listed(n2, version, "200ms") is None
    changes = [lambda: put(n3, "set%2Fa", b"1"), lambda: put(n3, "set%2Fa", b"2"), lambda: put(n2, "set%2Fb", b"3"), lambda: n1.delete("set/a")]
    expected = [{"set/a": "MQ=="}, {"set/a": "Mg=="}, {"set/a": "Mg==", "set/b": "Mw=="}, {"set/b": "Mw=="}]

    def sees_the_end(node):
        """A late client gets the empty list without the item before it."""
        seen, items = listed(node, version)
        return items == {} or (items == {"set/b": "NA=="} and listed(node, seen)[1] == {})

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        for change, items in zip(changes, expected):
            waiting = [pool.submit(listed, node, version) for node in shared.nodes]
            put(n1, "other", b"x")
            assert not concurrent.futures.wait(waiting, 0.3).done
            change()
            answers = [one.result() for one in waiting]
            assert [one[1] for one in answers] == [items] * 3 and len({one[0] for one in answers}) == 1
            version = answers[0][0]
        waiting = [pool.submit(sees_the_end, node) for node in shared.nodes]
        assert n2.request("PUT", ITEMS + "set%2Fb", data=b"4", headers={"Ringfort-TTL": "1"}).status_code == 201
        assert all(one.result() for one in waiting)
    put(n1, "set%2Fa", b"1")
    put(n1, "set%2Fb", b"1")
    assert n1.request("GET", path, params={"prefix": "set/", "wait": "1s", "limit": 1}).status_code == 422
    assert n1.request("GET", path, params={"prefix": "set/", "wait": "1s", "cursor": "04010000000000000000"}).status_code == 400


@pytest.mark.slow
def test_dead_nodes(cluster):
    """D25: the replicas that had promised a notice die, and return: the change comes all the same. A node that stops ends its waits."""
    n1, n2, n3 = cluster.nodes
    versions = {f"k{i}": put(n1, f"k{i}", b"1") for i in range(30)}
    waiting = {key: Waiting(n1, key, version) for key, version in versions.items()}
    stopped = Waiting(n3, "k0", versions["k0"])
    assert not waiting["k0"].done.wait(0.5)
    n2.kill()
    for i in range(0, 30, 2):
        put(n3, f"k{i}", b"2")
    assert [waiting[f"k{i}"].status() for i in range(0, 30, 2)] == [200] * 15
    n2.start()
    for node in cluster.nodes:
        node.sees("n1", "n2", "n3")
    assert stopped.status() == 200
    requests = n3.metric("ringfort_coordinated_requests_total")
    stopped = Waiting(n3, "k1", versions["k1"])
    until(lambda: n3.metric("ringfort_coordinated_requests_total") > requests, "n3 has taken the request")  # a stop answers no unread one
    assert not stopped.done.wait(0.5)
    n3.stop()
    assert stopped.status() == 304
    for i in range(1, 30, 2):
        put(n2, f"k{i}", b"3")
    assert [waiting[f"k{i}"].status() for i in range(1, 30, 2)] == [200] * 15


def test_documentation(shared):
    """The commands in docs/watch.md run as they stand there."""
    text = (pathlib.Path(__file__).parents[3] / "docs/watch.md").read_text()
    script = shared.cli("dev", "env").stdout + "".join(re.findall(r"```sh\n(.*?)```", text, re.S))
    done = subprocess.run(["bash", "-eu", "-c", script], text=True, capture_output=True, timeout=25)
    assert done.returncode == 0 and "on" in done.stdout and '"lamp/2"' in done.stdout, done.stdout + done.stderr
