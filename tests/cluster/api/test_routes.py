"""The routes do what GET /openapi.json says about them."""
import json

import pytest
from harness.metrics import scrape


@pytest.fixture(scope="module")
def document(shared):
    answer = shared.nodes[0].session.get(shared.nodes[0].url + "/openapi.json", headers={"Authorization": None}, timeout=30)
    assert answer.status_code == 200 and answer.headers["Content-Type"] == "application/json"
    return answer.json()


def test_references_resolve(document):
    """Every error has an example with its code and status."""
    assert document["openapi"] == "3.1.0"
    examples = document["components"]["examples"]
    for methods in document["paths"].values():
        for route in methods.values():
            for status, answer in route["responses"].items():
                problems = answer.get("content", {}).get("application/problem+json", {"examples": {}})["examples"]
                for code, reference in problems.items():
                    assert reference == {"$ref": f"#/components/examples/{code}"}
                    assert examples[code]["value"]["status"] == int(status) and examples[code]["value"]["code"] == code


def test_finished_and_unfinished_work_share_no_example(document):
    routes = [route for methods in document["paths"].values() for route in methods.values() if {"200", "202"} <= route["responses"].keys()]
    assert len(routes) > 5
    for route in routes:
        finished, unfinished = (route["responses"][status]["content"]["application/json"].get("example") for status in ("200", "202"))
        assert finished != unfinished, route["operationId"]


def test_only_these_methods(shared, document):
    """Other methods get 405 with the ones that the path has (RFC 9110, 15.5.6)."""
    node = shared.nodes[0]
    for path, methods in document["paths"].items():
        path = path.replace("{", "").replace("}", "")
        allowed = {name.upper() for name in methods} | ({"HEAD"} if "get" in methods else set())
        for method in {"GET", "POST", "PUT", "DELETE", "OPTIONS"} - allowed:
            answer = node.request(method, path)
            assert answer.status_code == 405, (method, path, answer.text)
            assert set(answer.headers["Allow"].split(", ")) == allowed


def test_fields_are_known(shared, document):
    """Items: every documented parameter and member is taken, and no other one."""
    node = shared.nodes[0]
    for method, route in document["paths"]["/api/v1/item"].items():
        query = [p["name"] for p in route["parameters"] if p["in"] == "query"]
        for name in [*query, "surprise"]:
            answer = node.request(method, "/api/v1/item", params={name: "?"}, data="{}" if "requestBody" in route else None)
            assert ("unknown parameter" in answer.text) == (name == "surprise"), (method, name, answer.text)
        if "requestBody" in route and method != "patch":  # the body of that is the plugin's
            members = route["requestBody"]["content"]["application/json"]["schema"]["properties"]
            problem = node.request(method, "/api/v1/item", json={**dict.fromkeys(members, []), "surprise": 1}).json()
            unknown = [error["pointer"] for error in problem["errors"] if "unknown member" in error["detail"]]
            assert unknown == ["/surprise"], problem


@pytest.mark.smoke
def test_examples_work(shared, document):
    """Items: the example of each route is a request that succeeds, and its answer has the members of the example."""
    node = shared.nodes[0]
    for method in ("post", "put", "get", "delete"):
        route = document["paths"]["/api/v1/item"][method]
        body = route.get("requestBody", {"content": {"application/json": {}}})["content"]["application/json"].get("example")
        status, success = next(iter(route["responses"].items()))
        params = None if body else {"key": "user:123", "consistency": "strong"} if method == "get" else {"key": "user:123"}
        answer = node.request(method, "/api/v1/item", params=params, data=json.dumps(body) if body else None)
        expected = success["content"]["application/json"]["example"]
        assert answer.status_code == int(status), answer.text
        assert answer.json().keys() == expected.keys() - ({"expires_at"} if method == "get" else set())


def has_members_of(example, answer, where):
    """Does an answer have what the example shows? An empty list shows no items."""
    if isinstance(example, dict):
        assert example.keys() <= answer.keys(), f"{where}: {example.keys() - answer.keys()} not in {answer}"
        for name, value in example.items():
            has_members_of(value, answer[name], f"{where} {name}")
    elif isinstance(example, list) and example and answer:
        has_members_of(example[0], answer[0], where)
    else:
        assert isinstance(answer, (type(example), float, type(None))), where


def test_examples_of_administration(shared, document):
    """Answers have the members that their examples show."""
    node = shared.nodes[0]
    snapshot = node.request("POST", "/admin/v1/snapshots?wait=true", json={"table": "default", "name": "example"})
    assert snapshot.status_code == 200, snapshot.text
    seen = 0
    for path, methods in document["paths"].items():
        if path.startswith("/admin/v1/") and "get" in methods and "{id}" not in path and not path.endswith(("/events", "/rows", "/log")):
            name = "default" if "/tables/" in path else "n1" if "/nodes/" in path else "example"
            answer = node.request("GET", path.replace("{name}", name), params={"locate": "key=k", "can-stop": "nodes=n1,n2"}.get(path.rpartition("/")[2]))
            assert answer.status_code == 200, (path, answer.text)
            success = next(iter(methods["get"]["responses"].values()))
            has_members_of(success["content"]["application/json"]["example"], answer.json(), path)
            seen += 1
    assert seen >= 16
    metric = document["paths"]["/metrics"]["get"]["responses"]["200"]["content"]["text/plain"]["example"].split()[0]
    assert scrape(node)[metric]["samples"]
    assert node.request("DELETE", "/admin/v1/snapshots/example?wait=true").status_code == 200
