"""What the nodes do for clients that know nothing about Ringfort: those behind a load balancer, generated ones, and those that multiplex."""
import json

import h2.events
import pytest
from harness.cluster import Cluster, until
from harness.http2 import Http2
from harness.rights import Client, make_token, set_role
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT

STRONG = "/api/v1/item?key=k&consistency=strong"


@pytest.mark.scenario
def test_a_node_without_a_quorum_closes_connections():
    """A client behind a TCP load balancer would otherwise stay with this node. The node stays ready, because it may be the last one."""
    with Cluster(3, {**SHORT_DEATH, **SHORT_TIMEOUT}) as cluster:
        node = cluster.nodes[0]
        assert "Connection" not in node.request("GET", STRONG).headers
        for other in cluster.nodes[1:]:
            other.freeze()
        for statuses in ((503, 504), (503,)):
            response = node.request("GET", STRONG)
            assert response.status_code in statuses and response.headers["Connection"] == "close"
            node.sees("n1")
        batch = node.request("POST", "/api/v1/batch", json={"operations": [{"op": "put", "key": "k", "value": ""}]})
        assert batch.json()["results"][0]["status"] == 503 and batch.headers["Connection"] == "close"
        for path, status in (("/api/v1/tables/default/items", 503), ("/api/v1/probe", 503), ("/api/v1/item?key=k", 404), ("/health/ready", 200)):
            response = node.request("GET", path)
            assert (response.status_code, response.headers.get("Connection")) == (status, "close" if status == 503 else None), path
        multiplexed = Http2(node)
        assert multiplexed.status(multiplexed.ask(STRONG)) == 503 and multiplexed.wait(h2.events.ConnectionTerminated)
        multiplexed.close()
        for other in cluster.nodes[1:]:
            other.thaw()
        until(lambda: node.request("GET", "/api/v1/probe").ok, "the probe succeeds again")


def test_a_probe_needs_no_permission_for_a_key(shared):
    """A role with a key prefix, or one that only writes, can find out whether a node reaches a quorum. It learns nothing of other tables."""
    node = shared.nodes[0]
    set_role(node, "writer", allow=["write"], prefixes=["mine/"])
    client = make_token(shared, node, "writer-1", "writer")
    assert node.request("PUT", "/admin/v1/tables/secret", data="version: 1\ntable: secret\n").ok
    assert client.ask(node, "GET", "/api/v1/probe?table=default").json() == {"node": "n1", "region": "main"}
    problems = [client.ask(node, "GET", f"/api/v1/probe?table={name}").json() for name in ("secret", "secrets")]
    assert [(one["code"], "secret" in one["detail"]) for one in problems] == [("RF-TABLE-NOT-FOUND", False)] * 2
    assert client.ask(node, "GET", "/api/v1/probe?key=k").status_code == 400
    assert Client(shared).ask(node, "GET", "/api/v1/probe").status_code == 401


def test_generated_clients_may_accept_only_json(shared):
    """OpenAPI Generator's clients ask for the first JSON type among an operation's responses, even if it is that of the errors."""
    node = shared.nodes[0]
    assert node.put("raw", "bytes", w=3).ok
    for accept in ("application/json", "application/problem+json"):
        assert node.request("GET", "/api/v1/tables/default/items/raw", headers={"Accept": accept}).content == b"bytes"
    assert node.request("GET", "/api/v1/tables/default/items/raw", headers={"Accept": "text/html"}).status_code == 406
    assert node.request("GET", "/metrics", headers={"Accept": "application/problem+json"}).ok


def test_large_integers_have_64_bits_in_the_openapi_document(shared):
    """Generators take an integer without a format for 32 bits."""
    def check(schema):
        if "integer" in (schema.get("type") if isinstance(schema.get("type"), list) else [schema.get("type")]):
            integers.append(schema)
        return schema
    integers = []
    json.loads(shared.nodes[0].request("GET", "/openapi.json").text, object_hook=check)
    assert integers and [one for one in integers if one.get("format") != "int64" and one.get("maximum", 2**31) >= 2**31] == []


@pytest.mark.slow
def test_one_connection_carries_thousands_of_requests(shared):
    """The JDK's client fails at the limit, instead of waiting or opening another connection."""
    one = Http2(shared.nodes[0])
    assert one.status(one.ask("/health/live")) == 200
    streams = [one.ask(f"/api/v1/item?key=w{i}&wait=100s&after=none") for i in range(1500)]
    assert shared.nodes[0].put("w1499", "v").ok and one.status(streams[-1]) == 200
    one.close()
