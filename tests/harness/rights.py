"""Roles, and clients with credentials of their own."""
import requests
from harness.cluster import until

ALL = ["read", "write", "delete"]


class Client:
    """Speaks with a token or a certificate of its own."""
    def __init__(self, cluster, token=None, cert=None):
        self.session = requests.Session()
        self.session.trust_env = False
        self.session.verify = str(cluster.dir / "ca.crt")
        self.session.cert = cert
        if token:
            self.session.headers["Authorization"] = f"Bearer {token}"

    def ask(self, node, method, path, **kwargs):
        return self.session.request(method, node.url + path, timeout=30, **kwargs)

    def item(self, node, method, key, table="default", **kwargs):
        return self.ask(node, method, f"/api/v1/tables/{table}/items/{key}", **kwargs)


def set_role(node, name, tables=("default",), allow=ALL, **members):
    answer = node.request("PUT", f"/admin/v1/roles/{name}", json={"tables": tables, "allow": allow, **members})
    assert answer.status_code == 200 and answer.json()["state"] == "done", answer.text


def new_token(cluster, name, role, **members):
    """Creates a token, and returns its text once every node accepts it."""
    answer = cluster.nodes[0].request("POST", "/admin/v1/tokens", json={"id": name, "role": role, **members})
    assert answer.status_code == 201, answer.text
    token = answer.json()["token"]
    until(lambda: 401 not in statuses_of(cluster, token), f"all nodes know the token {name}")
    return token


def revoke_token(cluster, name, token):
    assert cluster.nodes[0].request("DELETE", f"/admin/v1/tokens/{name}").ok
    until(lambda: statuses_of(cluster, token) == {401}, f"all nodes reject the token {name}")


def statuses_of(cluster, token):
    return {node.request("GET", "/api/v1/ring", headers={"Authorization": f"Bearer {token}"}).status_code for node in cluster.nodes}


def make_token(cluster, node, name, role, **members):
    answer = node.request("POST", "/admin/v1/tokens", json={"id": name, "role": role, **members})
    assert answer.status_code == 201, answer.text
    return Client(cluster, answer.json()["token"])
