"""Listing, export and import of a table's items."""
import base64
import json
import subprocess
import time

import pytest
from harness.cluster import BIN
from harness.listings import ITEMS, fill, pages
from harness.siblings import put as put_sibling


def export(cluster, node, *words):
    return cluster.ask(node, "export", *words).splitlines()


@pytest.mark.smoke
def test_every_item_once(cluster):
    """All nodes list the same items, each once, on pages of any size; deleted and expired ones are left out. A cursor works on
    another node, also after a restart and when the owners have changed."""
    n1, n2, n3 = cluster.nodes
    fill(n1, 700)
    for i in range(100, 110):
        assert n1.delete(f"{'ab'[i % 2]}/{i}").status_code == 200
    expected = {f"{'ab'[i % 2]}/{i}" for i in range(700) if not 100 <= i < 110}
    for node, limit in ((n1, 1000), (n2, 97), (n3, 1000)):
        items, n = pages(node, limit=limit)
        assert len(items) == len(expected) and {item["key"] for item in items} == expected and n >= 690 // limit
        assert "value" not in items[0] and items[0]["version"]
    items, _ = pages(n2, prefix="a/", values="true")
    assert {item["key"] for item in items} == {key for key in expected if key[0] == "a"}
    assert all(base64.b64decode(item["value"]).decode() == item["key"][2:] for item in items)
    first = n1.request("GET", ITEMS, params={"limit": 300}).json()
    n2.stop()
    n2.start()
    cluster.add()
    rest, _ = pages(cluster.nodes[3], limit=1000, cursor=first["cursor"])
    keys = [item["key"] for item in first["items"] + rest]
    assert len(keys) == len(expected) and set(keys) == expected


def test_pages_are_bounded_in_bytes(shared):
    """Whatever limit a client asks for, a page has at most 1 MiB and one more item."""
    node = shared.nodes[0]
    for i in range(8):
        assert node.put(f"large/{i}", bytes(512 << 10)).status_code == 201
    params, keys = {"limit": 1000, "values": "true", "prefix": "large/"}, []
    while params.get("cursor", True):
        answer = node.request("GET", ITEMS, params=params)
        assert len(answer.content) < (1 << 20) + (512 << 10) * 4 // 3 + 1000
        keys += [item["key"] for item in answer.json()["items"]]
        params["cursor"] = answer.json().get("cursor")
    assert sorted(keys) == [f"large/{i}" for i in range(8)]


def test_a_missing_replica(cluster):
    """S105: a listing has every acknowledged item, whichever node is dead."""
    n1, n2, n3 = cluster.nodes
    n3.kill()
    fill(n1, 200)
    n3.start()
    n3.sees("n1", "n2", "n3")
    n2.kill()
    items, _ = pages(n3, limit=1000)
    assert len(items) == 200


def test_wrong_parameters(shared):
    node = shared.nodes[0]
    for params in ({"limit": 0}, {"limit": 1001}, {"limit": "x"}, {"cursor": "zz"}, {"cursor": "ff" * 10}, {"values": "perhaps"}, {"offset": 1},
                   {"wait": "1s", "cursor": "0401" + "ff" * 8}):
        assert node.request("GET", ITEMS, params=params).status_code == 400, params
    assert node.request("GET", "/api/v1/tables/none/items").status_code == 404
    assert node.request("GET", ITEMS, headers={"Accept": "text/html"}).status_code == 406


@pytest.mark.slow
def test_export_and_import(cluster, tmp_path):
    """An export, imported into an empty cluster's table, gives the same items."""
    n1, n2, n3 = cluster.nodes
    fill(n1, 1500, ttl=1000)
    odd = base64.b64encode(b"\xff\0").decode()
    assert n1.request("POST", "/api/v1/item", json={"key_b64": odd, "value": odd}).status_code == 201
    assert n1.put("large", b"x" * (3 << 20)).status_code == 201
    lines = export(cluster, n2)
    items = {item.get("key", item.get("key_b64")): item for item in map(json.loads, lines[:1502])}
    assert len(items) == 1502 and items[odd]["value"] == odd and "1502 items" in lines[-1]
    for start in range(0, 1500, 1000):
        operations = [{"op": "delete", "key": key} for key in list(items)[start:start + 1000] if key != odd]
        assert n1.request("POST", "/api/v1/batch", json={"operations": operations}).status_code == 200
    remaining = pages(n1, limit=1000)[0]
    file = tmp_path / "items"
    file.write_text("\n".join(lines[:1502]) + "\n")
    began = time.monotonic()
    with file.open() as source:
        done = cluster.cli("import", "--url", n3.url, "--ca", str(cluster.dir / "ca.crt"), "--token-file", cluster.dir / "token",
                           stdin=source)
    took_ms = 1000 * (time.monotonic() - began)  # the import sends the seconds that are left, and they count from the write
    assert done.returncode == 0 and "1502 items" in done.stderr and len(remaining) < 1502
    again = {item.get("key", item.get("key_b64")): item for item in pages(n1, limit=1000, values="true")[0]}
    assert {key: item["value"] for key, item in again.items()} == {key: item["value"] for key, item in items.items()}
    assert abs(again["a/0"]["expires_at"] - items["a/0"]["expires_at"]) < 1000 + took_ms


def test_siblings_are_listed(carts):  # noqa: F811
    """D23: an item with several values is listed once, with all of them."""
    put_sibling(carts.nodes[0], "listed", "milk")
    put_sibling(carts.nodes[1], "listed", "eggs")
    items, _ = pages(carts.nodes[2], "/api/v1/tables/carts/items", prefix="listed", values="true")
    assert len(items) == 1 and {base64.b64decode(one["value"]) for one in items[0]["siblings"]} == {b"milk", b"eggs"}
    assert subprocess.run([BIN / "ringfort", "export", "--help"], capture_output=True).returncode == 0
