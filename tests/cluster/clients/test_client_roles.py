"""Locks and probes of clients whose role lacks a permission, and locks on items that are not locks."""
import uuid

import pytest
from harness import audit
from harness.cluster import Cluster, until
from harness.drivers import CLIENTS, Driver
from harness.proxy import Doors, Proxy
from harness.rights import new_token, set_role

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]


@pytest.fixture(scope="module")
def site():
    with Cluster(2, audit.SETTINGS) as cluster:
        yield cluster


def test_a_rejected_release_is_reported(site, name):
    set_role(site.nodes[0], f"writer-{name}", allow=["read", "write"])
    with Driver(name, site, token=new_token(site, f"writer-{name}", f"writer-{name}")) as store:
        assert "fence" in store.ask("lock", key=f"kept/{name}", ttl=60)
        assert store.ask().get("error") == "RF-FORBIDDEN"


@pytest.mark.parametrize("members", [{}, {"ttl": 86400}], ids=["no expiry", "a day"])
def test_an_ordinary_item_is_not_a_lock(site, name, members):
    key = f"item/{name}/{len(members)}"
    assert site.nodes[0].put(key, "data", **members).ok
    with Driver(name, site) as store:
        assert store.ask("lock", key=key, ttl=60, wait=20)["error"] == "RF-NOT-A-LOCK" and store("get", key=key) == "data"


@pytest.mark.parametrize(("value", "ttl"), [("worker-1", 600), (uuid.UUID(int=10).hex, 86400), (str(uuid.UUID(int=10)), 86400)],
                         ids=["command line", "client", "JavaScript client of 0.4.0"])
def test_the_lock_of_another_program_is_awaited(site, name, value, ttl):
    key = f"other/{name}/{value}"
    assert site.nodes[0].put(key, value, ttl=ttl).ok
    with Proxy(site) as proxy, Driver(name, site, urls=[proxy.url]) as store:
        store.begin("lock", key=key, ttl=60)
        until(lambda: store.lines or any("after" in request.query for request in proxy.requests), "it waits")
        assert site.nodes[0].delete(key).ok
        assert "fence" in store.take()


def test_probes_are_not_denied(site, name):
    """A batch has no single key, so a probe could not borrow the role's prefix from it. The audit log records every denial."""
    set_role(site.nodes[0], f"carts-{name}", prefixes=["cart:"])
    statuses = []

    def note(request):
        answer = request.forward()
        statuses.append(answer.status)
        return answer
    with Doors(site) as doors, Driver(name, site, urls=doors.urls, token=new_token(site, f"carts-{name}", f"carts-{name}")) as store:
        for proxy in doors.proxies:
            proxy.probe_rule = note
            proxy.rule = lambda request: None if doors.seen("POST") == [request] else request.forward()
        until(lambda: store("puts", n=2, prefix="cart:", value="v") and statuses, "the node that failed is probed")
        assert set(statuses) == {200}
        assert {request.target for proxy in doors.proxies for request in proxy.probes} == {"/api/v1/probe?table=default"}
    assert [line for node in site.nodes for line in audit.read(node.dir / "audit.log") if line.get("role") == f"carts-{name}"] == []
