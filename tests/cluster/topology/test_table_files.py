"""The cluster's map decides where the rows of all tables lie, also of those that come from files (docs/topology.md)."""
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import Cluster, until
from harness.edge import start_fails
from harness.mishaps import assert_served, fill, launch, readiness, wait_idle, wait_ready, wipe
from harness.settings import SHORT_DEATH

ORDERS = "version: 1\ntable: orders\nreplication: {n: 3, write_quorum: 2, read_quorum: 2}\n"
ONE_COPY = "version: 1\ntable: orders\nreplication: {n: 1, write_quorum: 1, read_quorum: 1}\n"


def add_table(cluster, text):
    path = cluster.dir / "tables.d/orders.yaml"
    path.write_text(text)
    cluster.restart()
    return path


def give_own_files(node, orders):
    """The node gets a folder of table files of its own. Returns the path of its file `orders`."""
    shutil.copytree(node.cluster.dir / "tables.d", node.dir / "tables.d")
    config = node.dir / "ringfort.yaml"
    config.write_text(config.read_text().replace("tables_dir: ../tables.d", "tables_dir: tables.d"))
    path = node.dir / "tables.d/orders.yaml"
    path.unlink(missing_ok=True)
    if orders is not None:
        path.write_text(orders)
    return path


def orders_of(node):
    return node.request("GET", "/admin/v1/tables/orders").json()


@pytest.mark.scenario
@pytest.mark.smoke
def test_a_node_without_the_file_joins(cluster):
    """With one copy of each item, the new node is the only owner of a quarter of them."""
    path = add_table(cluster, "# what customers have ordered\n" + ONE_COPY)
    keys = fill(cluster.nodes[0], "orders", 60)
    path.unlink()
    new = cluster.add()
    assert_served(cluster.nodes[0], "orders", keys)
    assert_served(new, "orders", keys)
    assert orders_of(new)["definition"] == ONE_COPY and orders_of(new)["source"] == "file"


@pytest.mark.slow
def test_nodes_without_the_file_replace_all_others(cluster):
    """They serve the table without the file, and with it when it is added later."""
    path = add_table(cluster, ORDERS)
    old = list(cluster.nodes)
    keys = fill(old[0], "orders", 60)
    path.unlink()
    new = [cluster.add_spare(f"r{i}") for i in (1, 2, 3)]
    for former, node in zip(old, new, strict=True):
        cluster.ask(node, "cluster", "replace", former.name, "--with", node.name)
    cluster.ask(new[0], "cluster", "commit")
    wait_idle(new)
    for node in old:
        node.kill()
        cluster.nodes.remove(node)
    assert_served(new[0], "orders", keys)
    add_table(cluster, ORDERS)
    assert_served(new[1], "orders", keys)


@pytest.mark.slow
def test_edits_of_a_file_reach_nodes_without_it(cluster):
    """What does not decide where rows lie changes with the file. A longer max_ttl holds on all nodes, and keeps none from starting."""
    first, second, third = cluster.nodes
    path = add_table(cluster, ORDERS + "ttl: 1h\nmax_ttl: 1d\n")
    give_own_files(second, path.read_text())
    give_own_files(third, None)
    cluster.restart()
    path.write_text(ORDERS + "ttl: 3d\nmax_ttl: 9d\n")
    first.stop()
    first.start()
    for node in cluster.nodes:
        until(lambda node=node: "ttl: 3d" in orders_of(node)["definition"], f"{node.name} has the edit")
        until(lambda node=node: node.put("key", "value", table="orders", ttl=8 * 86400).ok, "a longer life is allowed")
    assert [orders_of(node)["file_ignored"] for node in cluster.nodes] == [False, True, False]
    second.stop()
    second.start()
    assert orders_of(second)["file_ignored"] and "ttl: 3d" in orders_of(second)["definition"]


@pytest.mark.slow
def test_a_file_that_contradicts_the_map_is_ignored_until_it_is_mended(cluster):
    """A node that had no file of the table gets a wrong one. Once it has used the right one, the same mistake is an edit, and refused."""
    third = cluster.nodes[2]
    own = give_own_files(third, None)
    add_table(cluster, ORDERS)
    keys = fill(cluster.nodes[0], "orders", 20)
    for text, ignored in ((ONE_COPY, True), (ORDERS, False)):
        third.stop()
        own.write_text(text)
        assert ("ignored" in cluster.cli("config", "check", third.dir / "ringfort.yaml").stderr) == ignored
        third.start()
        assert orders_of(third)["file_ignored"] == ignored
        assert_served(third, "orders", keys)
    third.stop()
    own.write_text(ONE_COPY)
    code, output = start_fails(third.dir / "ringfort.yaml")
    assert code == 2 and "set it back" in output


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_a_file_counts_for_nothing_after_table_apply(cluster, tmp_path):
    """A node with an empty disk and the former file is admitted, and starts again with it."""
    first, _, third = cluster.nodes
    add_table(cluster, ORDERS)
    keys = fill(first, "orders", 30)
    (tmp_path / "orders.yaml").write_text(ONE_COPY.replace("1, write_quorum: 1, read_quorum: 1", "2, write_quorum: 2, read_quorum: 2"))
    cluster.ask(first, "table", "apply", tmp_path / "orders.yaml")
    cluster.lose_disk(third)
    assert_served(third, "orders", keys)
    third.stop()
    third.start()
    assert_served(third, "orders", keys)


def set_secret(node, secret):
    secret.write_text("0123456789abcdef0123456789abcdef")
    secret.chmod(0o600)
    config = node.dir / "ringfort.yaml"
    config.write_text(config.read_text().replace("cluster: {", f"cluster: {{hash_secret_file: {secret}, "))


def test_another_hash_secret_is_refused_whatever_the_tables_are(cluster):
    """No table file counts any more, so only the secret itself shows the difference."""
    first, _, third = cluster.nodes
    cluster.ask(first, "table", "apply", cluster.dir / "tables.d/default.yaml")
    third.kill()
    wipe(third)
    set_secret(third, cluster.dir / "secret")
    launch(third)
    until(lambda: readiness(third) == "refused", "n3 is refused")
    assert "a different hash secret" in third.log()


@pytest.mark.slow
def test_the_map_knows_the_hash_secret():
    """The file `fixed` is deleted to get past its refusal. The node still does not look for its rows with another secret."""
    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        keys = fill(node, "default", 5)
        node.stop()
        config = (node.dir / "ringfort.yaml").read_text()
        (node.dir / "data/fixed").unlink()
        set_secret(node, cluster.dir / "secret")
        launch(node)
        until(lambda: readiness(node) == "refused", "the node does not serve")
        assert node.get(keys[0]).status_code == 503 and "cluster.hash_secret_file" in node.log()
        node.stop()
        (node.dir / "ringfort.yaml").write_text(config)
        launch(node)
        wait_ready(node)
        assert_served(node, "default", keys)


@pytest.mark.slow
def test_tables_change_without_limit():
    """More changes than a node has room for tables, while another client reads their list. Then a new table works on all nodes."""
    with Cluster(nodes=2) as cluster, ThreadPoolExecutor(8) as pool:
        first, second = cluster.nodes

        def change(number):
            name = f"t{number % 8}"
            text = f"version: 1\ntable: {name}\nreplication: {{n: 2}}\nttl: {number + 1}h\n"
            answer = first.request("PUT", f"/admin/v1/tables/{name}", data=text)
            assert answer.ok, answer.text
            assert second.request("GET", "/admin/v1/tables").ok

        list(pool.map(lambda start: [change(number) for number in range(start, 1100, 8)], range(8)))
        first.stop()
        first.start()
        answer = first.request("PUT", "/admin/v1/tables/orders", data=ORDERS.replace("n: 3", "n: 2"))
        assert answer.ok, answer.text
        assert_served(first, "orders", fill(second, "orders", 5))
