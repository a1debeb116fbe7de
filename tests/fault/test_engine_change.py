"""A table changes its storage engine while clients use it and nodes are killed."""
import itertools

import pytest
from harness.cluster import Cluster, until
from harness.engines import define, fill, flush, listed, stats, wait_healthy, wait_state
from harness.faultlib import Load, check_history


@pytest.mark.slow
@pytest.mark.parametrize(("rows", "rounds"), [(3000, 1), pytest.param(100_000, 3, marks=pytest.mark.large)])
def test_from_engine_to_engine(rows, rounds):
    """Each change meets a kill while the rows move, and one afterwards. The history is linearizable, and no item is lost."""
    items = {f"item{i}": b"%d" % i * 20 for i in range(rows)}
    with Cluster(nodes=4) as cluster:
        first, victims = cluster.nodes[0], itertools.cycle(cluster.nodes)
        fill(first, items, "default")
        flush(*cluster.nodes)
        with Load(cluster, clients=3, keys=40) as load:
            for engine in ["storage-lmdb", "storage-memory", "storage-lsm"] * rounds:
                until(lambda engine=engine: define(first, engine, table="default").status_code == 200, f"the table has {engine}")
                for victim in itertools.islice(victims, 2):
                    victim.kill()
                    load.progress()
                    victim.start()
                    for node in cluster.nodes:
                        flush(node)
                        assert wait_state(node, None if engine == "storage-lsm" else "open", "default")["storage"] == engine
                    wait_healthy(cluster)
                    load.progress()
                if engine == "storage-lsm" and rounds > 1:
                    for node in cluster.nodes:  # three deaths without an orderly stop would switch the engines off
                        node.stop()
                        node.start()
        check_history(load.history)
        until(lambda: not list(cluster.dir.glob("n*/data/p*/*.engine")), "the engines' directories are deleted")
        assert {key: value for key, value in listed(first, "default").items() if key.startswith("item")} == items


@pytest.mark.scenario
def test_rows_follow_their_table():
    """Without faults, and on more nodes than copies."""
    items = {f"item{i}": b"%d" % i for i in range(200)}
    with Cluster(nodes=4) as cluster:
        first = cluster.nodes[0]
        fill(first, items, "default")
        flush(*cluster.nodes)
        for engine, rows in (("storage-lmdb", 3 * len(items)), ("storage-lsm", 0)):
            assert define(first, engine, table="default").status_code == 200
            until(lambda: sum(stats(node, "default").get("engine", {}).get("rows", 0) for node in cluster.nodes) == rows, f"{engine} has the rows")
            assert listed(first, "default") == items
