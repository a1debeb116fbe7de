"""--node reaches a member whose own address cannot be used, through another one."""
import json
import re

import pytest
from harness.cluster import Cluster, free_ports, until


@pytest.fixture(scope="module")
def cluster():
    """As behind published ports: nothing listens at the address that n2 advertises, and that of n3 leads to n1."""
    with Cluster(4, start=False) as one:
        n1, n2, n3, _ = one.nodes
        n2.configure({"advertise.client": f'"127.0.0.1:{free_ports(1)}"'})
        n3.configure({"advertise.client": f'"127.0.0.1:{n1.port}"'})
        n2.configure({"audit": "{file: audit.log, write: [default]}"})
        one.start_all()
        yield one


@pytest.mark.parametrize("name", ["n1", "n2", "n3", "n4"])
def test_each_node_is_reached(cluster, name):
    """The socket needs no token for that."""
    n4 = cluster.nodes[3]
    words = ("status", "-o", "json", "--node", name)
    assert json.loads(cluster.ask(n4, *words))["node"] == name
    assert json.loads(cluster.cli(*words, "--url", f"unix:{n4.dir}/data/admin.sock").stdout)["node"] == name


def test_changes_go_to_the_named_node_only(cluster):
    for node in cluster.nodes:
        node.configure({"limits.idle_timeout": "77s"})
    cluster.ask(cluster.nodes[3], "config", "reload", "--node", "n3")
    assert [node.name for node in cluster.nodes if '"77s"' in node.request("GET", "/admin/v1/config").text] == ["n3"]
    cluster.ask(cluster.nodes[3], "put", "a/b", "hello", "--node", "n2")
    assert cluster.ask(cluster.nodes[3], "get", "a/b", "--strong", "--node", "n3") == "hello\n"
    until(lambda: re.search(r'via=n4 op=put table=default key="a/b"', (cluster.nodes[1].dir / "audit.log").read_text()), "n2 has audited the write")


def test_a_batch_counts_against_the_rate_of_its_role(cluster):
    n1 = cluster.nodes[0]
    cluster.ask(n1, "role", "set", "slow", "default", "--allow", "read", "--rate", "8")
    token = json.loads(cluster.ask(n1, "token", "create", "slow", "--role", "slow", "-o", "json"))["token"]
    headers = {"Authorization": f"Bearer {token}"}
    batch = {"operations": [{"op": "get", "key": f"k{i}"} for i in range(100)]}
    until(lambda: n1.request("POST", "/admin/v1/nodes/n2/proxy/api/v1/batch", json=batch, headers=headers).ok, "a batch is performed")
    assert cluster.nodes[1].request("GET", "/api/v1/item?key=k", headers=headers).status_code == 429


def test_the_proxy_grants_nothing(cluster):
    n1 = cluster.nodes[0]
    cluster.ask(n1, "role", "set", "reader", "default", "--allow", "read")
    reader = json.loads(cluster.ask(n1, "token", "create", "reader", "--role", "reader", "-o", "json"))["token"]
    for token, status in ((cluster.token, 200), (reader, 403), ("wrong", 401)):
        assert n1.request("GET", "/admin/v1/nodes/n2/proxy/admin/v1/config", headers={"Authorization": f"Bearer {token}"}).status_code == status
    for path, status in (("n9/proxy/admin/v1/status", 404), ("n2/proxy/health/live", 400), ("n2/proxy/admin/v1/events", 400), ("n2/proxy/", 404),
                         ("n2/proxy/admin/v1/nodes/n3/proxy/admin/v1/status", 404)):
        assert n1.request("GET", f"/admin/v1/nodes/{path}").status_code == status, path


def test_a_frozen_node_is_not_confused_with_the_one_at_its_address(cluster):
    n3, n4 = cluster.nodes[2:]
    n3.freeze()
    try:
        assert "leads to n1" in cluster.ask(n4, "config", "reload", "--node", "n3", code=69)
    finally:
        n3.thaw()
