"""What the tests of storage engines share."""
import base64

from harness.cluster import attempt, until

SHIPPED = ["storage-lmdb", "storage-memory"]


def define(node, plugin, options="", table="t", more=""):
    text = f"version: 1\ntable: {table}\nstorage: {{plugin: {plugin}, options: {{{options}}}}}\n{more}"
    return node.request("PUT", f"/admin/v1/tables/{table}", data=text)


def stats(node, table="t"):
    return node.request("GET", f"/admin/v1/tables/{table}/stats").json()


def wait_no_value_in_files(nodes, table="t"):
    """The tombstones of an in-memory table stay in files until they are purged."""
    until(lambda: all((one := stats(node, table))["file_rows"] == one["file_tombstones"] for node in nodes), "no value is left in a file")


def wait_state(node, state, table="t"):
    """Returns the table's part of the status. None is the state of a table that has only the built-in engine."""
    def find():
        tables = (attempt(node.status) or {}).get("tables", [])
        return next((one for one in tables if one["name"] == table), {})
    return until(lambda: (one := find()).get("engine", {}).get("state") == state and one, lambda: f"{state} on {node.name}: {find()}", 120)


def flush(*nodes):
    for node in nodes:
        assert node.request("POST", "/admin/v1/flush?wait=true", timeout=120).ok


def fill(node, items, table="t"):
    """Writes the items to all their replicas."""
    puts = [{"op": "put", "table": table, "key": key, "value": base64.b64encode(value).decode(), "w": 3} for key, value in items.items()]
    for at in range(0, len(puts), 100):
        def stored(left=puts[at:at + 100]):
            answer = node.request("POST", "/api/v1/batch", json={"operations": left})
            assert answer.status_code != 400, answer.text
            if answer.ok:  # on a busy machine some items of a large batch time out in every try
                left[:] = [put for put, one in zip(left, answer.json()["results"], strict=True) if one["status"] != 201]
            return not left
        until(stored, "the batch is stored")


def listed(node, table="t"):
    """All items by a listing; None if it fails."""
    items, params = {}, {"values": "true", "limit": 1000}
    while (answer := node.request("GET", f"/api/v1/tables/{table}/items", params=params)).ok:
        items |= {one["key"]: base64.b64decode(one["value"]) for one in answer.json()["items"]}
        if not answer.json().get("cursor"):
            return items
        params["cursor"] = answer.json()["cursor"]
    return None


def health(node):
    return node.request("GET", "/admin/v1/health").json()


def wait_problem(node, code, **lists):
    """Waits until the node reports the problem with exactly these `nodes` or `tables`. What it knows of other members comes by gossip,
    so an earlier problem of the same kind can still be there."""
    def is_it(problem):
        return problem["code"] == code and all(sorted(problem[name]) == sorted(wanted) for name, wanted in lists.items())
    until(lambda: any(map(is_it, health(node)["problems"])), lambda: f"{code} {lists}: {health(node)}")


def wait_healthy(cluster):
    for node in cluster.nodes:
        until(lambda node=node: health(node)["verdict"] == "healthy" and node.metric("ringfort_lost_partitions") == 0 and
              node.request("GET", "/admin/v1/repairs").json()["rebuild"]["losses"] == 0, lambda node=node: f"healthy: {health(node)}", 120)
