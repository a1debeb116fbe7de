"""A table without a working plugin does not leave the other tables without a backup."""
import pytest
from harness.backups import SIBLINGS, backup, refusal, run, write
from harness.cluster import Cluster, until
from harness.plugins import add_crashing_plugin, disable_crashing_plugin, take_plugins
from harness.tables import make_table

pytestmark = pytest.mark.slow
ITEMS = {f"k{i}": b"v" for i in range(50)}


def wait_unreadable(cluster, wanted):
    def found(node):
        return {table["name"]: table["unreadable"] for table in node.request("GET", "/admin/v1/inventory").json()["tables"] if "unreadable" in table}
    until(lambda: all(found(node) == wanted for node in cluster.nodes), lambda: [found(node) for node in cluster.nodes])


def test_a_disabled_plugin(tmp_path):
    """The command fails, but has saved the other tables, and the last backup of the missing table survives a prune."""
    repository, metrics = tmp_path / "backups", tmp_path / "metrics"
    with Cluster(4, start=False) as cluster:
        add_crashing_plugin(cluster)
        cluster.start_all()
        first = cluster.nodes[0]
        make_table(cluster, "broken", "conflict: {plugin: conflict-crashes}")
        whole = backup("create", "--to", repository, cluster=cluster)["name"]
        write(first, "default", ITEMS)
        disable_crashing_plugin(cluster, "broken")
        wait_unreadable(cluster, {"broken": "any"})
        done = run("create", "--to", repository, "--metrics-file", metrics, "--retry-for", "1s", cluster=cluster, code=1)
        assert "50 items in 1 table" in done.stdout and "the table broken cannot be read" in done.stderr
        assert 'ringfort_backup_unreadable_tables{cluster="dev"} 1' in metrics.read_text()
        assert "no table can be read" in refusal("create", "--to", repository, "--table", "broken", cluster=cluster)
        incomplete = backup("ls", "--from", repository)["backups"][-1]
        warning = f"{incomplete['name']} is incomplete: it lacks 1 table whose plugin was missing or disabled (broken)"
        assert incomplete["unreadable_table_names"] == ["broken"]
        assert warning in run("ls", "--from", repository).stdout and warning in run("verify", "--from", repository).stdout
        with Cluster(1) as other:
            done = run("restore", "--from", repository, cluster=other, code=1)
            assert "table default is restored: 50 items" in done.stdout and "is incomplete" in done.stderr and "--table broken" in done.stderr
        run("create", "--to", repository, "--exclude", "broken", cluster=cluster)
        assert run("ls", "--from", repository).stdout.count("is incomplete") == 1
        run("restore", "--from", repository, "--table", "default", "--as", "again", cluster=cluster)
        assert all(first.value(key, table="again", consistency="strong") == value for key, value in ITEMS.items())
        run("prune", "--from", repository, "--keep", "0")
        assert whole in run("ls", "--from", repository).stdout


def test_a_plugin_that_some_nodes_lack(tmp_path):
    """A table is left out only if it cannot be read."""
    with Cluster(3) as cluster:
        make_table(cluster, "carts", SIBLINGS)
        assert cluster.nodes[0].put("k", "v", table="carts", w=3).ok
        take_plugins(cluster.nodes[0], "conflict-siblings")
        assert backup("create", "--to", tmp_path, cluster=cluster)["tables"] == 2
        take_plugins(cluster.nodes[1], "conflict-siblings")
        wait_unreadable(cluster, {"carts": "quorum"})
        assert "the table carts cannot be read" in refusal("create", "--to", tmp_path, cluster=cluster)
        assert backup("create", "--to", tmp_path, "--degraded", cluster=cluster)["items"] == 1
        take_plugins(cluster.nodes[2], "conflict-siblings")
        wait_unreadable(cluster, {"carts": "any"})
        assert "the table carts cannot be read" in refusal("create", "--to", tmp_path, "--degraded", cluster=cluster)
