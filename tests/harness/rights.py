"""Roles, and clients with credentials of their own."""
import requests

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


def make_token(cluster, node, name, role, **members):
    answer = node.request("POST", "/admin/v1/tokens", json={"id": name, "role": role, **members})
    assert answer.status_code == 201, answer.text
    return Client(cluster, answer.json()["token"])
