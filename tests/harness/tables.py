"""Defining tables."""
from harness.cluster import until

CARTS = "version: 1\ntable: carts\nreplication: {n: 3, write_quorum: 2, read_quorum: 2}\n"


def apply(node, text=CARTS, name="carts"):
    return node.request("PUT", f"/admin/v1/tables/{name}", data=text)


def make_table(cluster, name, *lines):
    text = "\n".join(("version: 1", f"table: {name}", *lines, ""))
    made = apply(cluster.nodes[0], text, name)
    assert made.ok, made.text
    for node in cluster.nodes:
        until(lambda: node.get("none", table=name).json()["code"] == "RF-ITEM-NOT-FOUND", f"{node.name} has the table")
