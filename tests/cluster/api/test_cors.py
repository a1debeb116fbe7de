"""Web pages may use the API when http.cors_origins names their origin."""
import pytest
import requests
from harness.edge import one_node, start_fails

APP = "https://app.example.com"


@pytest.fixture(scope="module")
def node():
    one = one_node({"http.cors_origins": f'["{APP}", "http://localhost:3000"]'})
    yield one.nodes[0]
    one.close()


def ask(node, origin, method="POST", path="/api/v1/item"):
    """The browser's question before a request. It comes without a credential."""
    return requests.options(node.url + path, verify=node.session.verify, timeout=30,
                            headers={"Origin": origin, "Access-Control-Request-Method": method, "Access-Control-Request-Headers": "authorization"})


def permits(answer):
    return {name.lower() for name in answer.headers if name.lower().startswith("access-control-")}


def test_preflight(node):
    """The answer has the methods of the path, and the headers of the API."""
    answer = ask(node, APP)
    assert answer.status_code == 200 and answer.headers["Access-Control-Allow-Origin"] == APP and answer.headers["Vary"] == "Origin"
    assert {"GET", "POST", "PUT", "DELETE"} <= set(answer.headers["Access-Control-Allow-Methods"].split(", "))
    assert {"Authorization", "If-Match", "Idempotency-Key"} <= set(answer.headers["Access-Control-Allow-Headers"].split(", "))
    assert "Access-Control-Allow-Credentials" not in answer.headers
    assert ask(node, "http://localhost:3000", path="/api/v1/tables/default/items/a").status_code == 200
    assert ask(node, APP, path="/api/v1/nothing").status_code == 404


def test_answers(node):
    """The page can read answers, errors among them, and their headers."""
    headers = {"Origin": APP}
    put = node.request("POST", "/api/v1/item", json={"key": "a", "value": "dg=="}, headers=headers)
    assert put.status_code == 201 and put.headers["Access-Control-Allow-Origin"] == APP
    assert {"ETag", "Ringfort-Replicas"} <= set(put.headers["Access-Control-Expose-Headers"].split(", "))
    for answer, status in ((node.request("GET", "/api/v1/item?key=none", headers=headers), 404),
                           (node.request("GET", "/api/v1/item?key=a", headers={**headers, "Authorization": "Bearer x"}), 401)):
        assert answer.status_code == status and answer.headers["Access-Control-Allow-Origin"] == APP


def test_others(node):
    """Pages of other origins get no permission, and neither does anybody by default."""
    for origin in ("https://evil.example.com", APP + ".evil.com", APP.upper(), "null", ""):
        assert ask(node, origin).status_code == 405 and not permits(ask(node, origin))
        assert not permits(node.request("GET", "/health/live", headers={"Origin": origin}))
    assert not permits(node.get("a"))


def test_settings(node):
    """\"*\" is for all origins, a list can be changed while the node runs, and an invalid origin is refused."""
    config = node.dir / "ringfort.yaml"
    before = config.read_text()
    config.write_text(before.replace(f'"{APP}"', '"*"'))
    node.cluster.ask(node, "config", "reload")
    answer = ask(node, "https://any.example.com")
    assert answer.headers["Access-Control-Allow-Origin"] == "*" and "Access-Control-Allow-Credentials" not in answer.headers
    for wrong in ("app.example.com", APP + "/", "https://", "https://App.example.com"):
        config.write_text(before.replace(APP, wrong))
        code, text = start_fails(config)
        assert code == 2 and "http.cors_origins: expected" in text
    config.write_text(before)
    node.cluster.ask(node, "config", "reload")
    assert not permits(ask(node, "https://any.example.com"))
