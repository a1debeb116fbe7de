"""Tables that keep siblings."""
import pytest

from harness.cluster import Cluster

TABLE = """version: 1
table: {name}
replication: {{n: 3, write_quorum: 2, read_quorum: 2}}
default_consistency: strong
conflict: {{plugin: conflict-siblings, options: {{max_siblings: {limit}}}}}
"""


def start(cluster):
    """Adds the tables `carts` and `few` (at most three siblings) to a cluster that does not run yet, and starts it."""
    for name, limit in (("carts", 100), ("few", 3)):
        (cluster.dir / "tables.d" / f"{name}.yaml").write_text(TABLE.format(name=name, limit=limit))
    cluster.start_all()


@pytest.fixture(scope="module")
def carts():
    with Cluster(start=False) as cluster:
        start(cluster)
        yield cluster


def put(node, key, value, table="carts", **members):
    return node.put(key, value, table=table, **members)
