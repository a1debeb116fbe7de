"""Filling a table, and listing it."""
import base64

from harness.metrics import scrape

ITEMS = "/api/v1/tables/default/items"


def pages(node, path=ITEMS, **params):
    """All items, and the number of pages."""
    items, n = [], 0
    while True:
        answer = node.request("GET", path, params=params)
        assert answer.status_code == 200, answer.text
        page = answer.json()
        assert len(page["items"]) <= int(params.get("limit", 100))
        items, n = items + page["items"], n + 1
        if "cursor" not in page:
            return items, n
        params["cursor"] = page["cursor"]


def fill(node, n, **members):
    operations = [{"op": "put", "key": f"{'ab'[i % 2]}/{i}", "value": base64.b64encode(str(i).encode()).decode(), **members} for i in range(n)]
    for start in range(0, n, 1000):
        results = node.request("POST", "/api/v1/batch", json={"operations": operations[start:start + 1000]}).json()["results"]
        assert {one["status"] for one in results} == {201}


def steps(cluster):
    """The rounds of listings that the nodes have coordinated. Each counts as a read, and asks a node at most once."""
    return sum(scrape(node)["ringfort_coordinated_requests_total"]["samples"][("op", "get"),] for node in cluster.nodes)
