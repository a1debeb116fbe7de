"""Readers of the feed whose node is cut off from the others: the shipped ones, and the ten lines of shell in docs/changes.md."""
import contextlib
import json
import os
import re
import signal
import subprocess
import time

import pytest
from harness import manual
from harness.cluster import Cluster, until
from harness.feeds import Readers, key_of, listed, value_of
from harness.netlib import PartitionedCluster, need_namespaces
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.transfer import environment, lines, run

pytestmark = [pytest.mark.slow, pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)]


def change(cluster, turn):
    """Through the last node: new items, new values, and a delete that no later turn undoes. Returns the table."""
    changes = lines({f'k "ä" {i}': str(turn) for i in range(turn + 1, 20 * turn + 20)}) + json.dumps({"key": f'k "ä" {turn}', "deleted": True})
    run(cluster, "import", stdin=changes, urls=[cluster.nodes[-1].url])
    return listed(cluster, "default", node=-1)


@contextlib.contextmanager
def shell_reader(cluster, folder):
    """It ends by SIGKILL, with its curl and jq."""
    script = re.search(r"(?ms)^```bash\n(.*?)^```", manual.read("changes.md", "Consume the feed with curl"))[1]
    assert len(script.splitlines()) <= 10
    variables = {**environment(cluster), "PATH": os.environ["PATH"], "RINGFORT_URLS": ",".join(node.url for node in cluster.nodes)}
    with subprocess.Popen(["bash", "-c", script], cwd=folder, env=variables, stdin=subprocess.DEVNULL, start_new_session=True) as shell:
        try:
            yield
        finally:
            os.killpg(shell.pid, signal.SIGKILL)


def wait_for_copy(folder, items):
    def copy():
        saved = json.loads((folder / "copy").read_text() or "{}") if (folder / "copy").exists() else {}
        return saved.get("caught_up") and {key_of(line): value_of(line) for line in saved["items"].values()}
    until(lambda: copy() == items, lambda: f"the copy is exact: {copy()}")


@pytest.mark.needs("jq")
def test_the_shell_reader_keeps_an_exact_copy(tmp_path):
    """It asks the nodes in their order, so each fault meets the node that it uses."""
    need_namespaces()
    with PartitionedCluster() as cluster:
        run(cluster, "import", stdin='{"key_b64":"/w==","value":"AA=="}')
        saved = change(cluster, 0)
        run(cluster, "backup", "create", "--to", tmp_path / "backups")
        for turn in (1, 2, 3):
            with shell_reader(cluster, tmp_path):
                items = change(cluster, turn)
        with shell_reader(cluster, tmp_path):
            wait_for_copy(tmp_path, items)
            cluster.nodes[0].kill()
            wait_for_copy(tmp_path, change(cluster, 4))
        cluster.nodes[0].start()
        cluster.settle()
        items = change(cluster, 5)
        with shell_reader(cluster, tmp_path):
            wait_for_copy(tmp_path, items)
            cluster.isolate(0)
            wait_for_copy(tmp_path, change(cluster, 6))
    with Cluster() as cluster:
        run(cluster, "backup", "restore", "--from", tmp_path / "backups")
        with shell_reader(cluster, tmp_path):
            wait_for_copy(tmp_path, saved)
            wait_for_copy(tmp_path, change(cluster, 7))


@pytest.mark.needs("go", "java")
def test_the_shipped_readers_say_that_their_only_node_is_cut_off():
    """Their time stands still. With more URLs they go on."""
    need_namespaces()
    with PartitionedCluster() as cluster, Readers(cluster, "default") as readers:
        for reader in readers:
            reader.urls = reader.urls[:1]
        readers.start()
        readers.have(change(cluster, 0))
        cluster.isolate(0)
        items, now_ms = change(cluster, 1), time.time() * 1000
        readers.until(lambda reader: "RF-QUORUM-UNAVAILABLE" in reader.said(), "it says why it waits")
        assert all(reader.time() < now_ms and not reader.failure() for reader in readers)
        readers.kill()
        readers.start(once=True)
        readers.until(lambda reader: "RF-QUORUM-UNAVAILABLE" in reader.failure(), "it fails")
        readers.kill()
        for reader in readers:
            reader.urls = [node.url for node in cluster.nodes]
        readers.start()
        readers.have(items)
        assert readers.n_listings() == {1}
