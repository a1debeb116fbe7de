"""Nodes with many request threads, and members that differ in them: partitions, links and memory."""
import re
import subprocess

import pytest
from harness.cluster import SANITIZED, Cluster, until
from harness.preload import preloaded
from harness.mishaps import assert_served, fill, launch, readiness, wait_ready, wipe
from harness.settings import SHORT_DEATH


def partitions(node):
    """The number in force, which the directory must have, too."""
    number = node.request("GET", "/admin/v1/config").json()["settings"]["storage.partitions"]
    assert len(list(node.dir.glob("data/p[0-9]*"))) == number
    return number


def assert_whole(cluster, keys):
    for node in cluster.nodes:
        assert_served(node, "default", keys)
        assert sorted(item["key"] for item in node.request("GET", "/api/v1/tables/default/items").json()["items"]) == sorted(keys)
        assert "level=error" not in node.log() and "setting_fixed" not in node.log()


@pytest.mark.slow
@pytest.mark.parametrize("settings, expected", [
    ([{}, {"node.threads": 9}, {}], 32),
    ([{"node.threads": 9}, {}, {"storage.partitions": 4}], 4),
    ([{"storage.partitions": 16}, {"node.threads": 9}, {}], 16),
], ids=["the largest", "set on the last", "set on the first"])
def test_founders_agree_on_partitions(settings, expected):
    """The node with the most threads decides, unless the operator has set a number on any of them."""
    with Cluster(start=False) as cluster:
        for node, own in zip(cluster.nodes, settings, strict=True):
            node.configure(own)
        cluster.start_all()
        assert [partitions(node) for node in cluster.nodes] == [expected] * 3
        assert_whole(cluster, fill(cluster.nodes[1], "default", 10))


def move_to_larger_machine(node):
    """Gives it more threads, and takes storage.partitions out of its file."""
    config = node.dir / "ringfort.yaml"
    config.write_text(re.sub(r", partitions: \d+", "", config.read_text()))
    assert "partitions" not in config.read_text()
    node.configure({"node.threads": 9})


def test_a_cluster_keeps_its_partitions():
    """Also on larger machines and without the setting, and a new node takes them over."""
    with Cluster(1, {"storage.partitions": 4}) as cluster:
        keys = fill(cluster.nodes[0], "default", 10)
        move_to_larger_machine(cluster.nodes[0])
        cluster.restart()
        assert "partitions_taken" in cluster.add("--spare").log()
        assert [partitions(node) for node in cluster.nodes] == [4, 4]
        assert_whole(cluster, keys)


@pytest.mark.slow
def test_the_remedy_for_a_wrong_number():
    """A node that has lost its disk is refused with a wrong setting. Without it, it gets its data, and need not be emptied again."""
    with Cluster(3, {**SHORT_DEATH, "storage.partitions": 4}) as cluster:
        node = cluster.nodes[2]
        keys = fill(node, "default", 10)
        node.stop()
        wipe(node)
        node.configure({"storage.partitions": 8})
        process = launch(node)
        node.wait_log("remove the setting from the new node")
        assert readiness(node) != "ready"
        process.kill()
        process.wait()
        move_to_larger_machine(node)
        launch(node)
        wait_ready(node)
        assert partitions(node) == 4
        cluster.nodes[0].sees("n1", "n2", "n3")
        assert_served(node, "default", keys)


def received(cluster, number):
    """The bytes that have arrived on each link that a node has accepted."""
    sockets = subprocess.check_output(["ss", "-Htin", "state", "established", f"sport = :{cluster.port + 2 * number + 1}"], text=True)
    return [int(size) for size in re.findall(r"bytes_received:(\d+)", sockets)]


def until_all_links_carry_values(cluster):
    first = cluster.nodes[0]

    def all_carry_values():
        first.session.close()  # the next connection may reach another thread
        first.put("k", b"x" * 200_000)
        return sum(size > 200_000 for size in received(cluster, 1)) == 6
    until(all_carry_values, lambda: received(cluster, 1))


@pytest.mark.slow
def test_each_thread_has_its_own_link():
    """Also after the peer has died and returned."""
    with Cluster(2, {"node.threads": 6}) as cluster:
        until_all_links_carry_values(cluster)
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        until_all_links_carry_values(cluster)


# The control thread is the main thread, and wakes another one with a write of eight bytes.
SLOW_CONTROL = """#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int fd, const void *data, size_t size)
{
    ssize_t done = syscall(SYS_write, fd, data, size);
    if (size == 8 && gettid() == getpid()) usleep(40000);
    return done;
}
"""


@pytest.mark.slow
def test_a_thread_with_a_late_view_gets_its_link(tmp_path):
    """The control thread hands out the first view slowly, so the main link is up before the later threads know the members."""
    for _ in range(3):  # the last thread has the main link in one cluster of six
        with preloaded(tmp_path, SLOW_CONTROL), Cluster(2, {"node.threads": 6}) as cluster:
            until_all_links_carry_values(cluster)


@pytest.mark.slow
def test_a_thread_takes_little_memory():
    """Neither its mailboxes nor its unused places for requests count much, after traffic between all threads. The load stays below the
    320 operations that a thread admits however slow it is."""
    def resident(threads):
        with Cluster(1, {"node.threads": threads, "storage.partitions": 16}) as cluster:
            cluster.ask(cluster.nodes[0], "bench", "--keys", "200", "--fill")
            cluster.ask(cluster.nodes[0], "bench", "--keys", "200", "--mix", "100:0", "--connections", "15", "--batch", "20", "--requests", str(800 * threads))
            return cluster.nodes[0].memory()
    more = resident(15) - resident(1)
    assert more < 14 * (4 << 20) or SANITIZED


@pytest.mark.slow
def test_tables_of_files_survive_new_partitions():
    """Their engines and hooks have started before the node knows its cluster. The hook sees no gap."""
    with Cluster(1, {"node.threads": 9, "plugins.allow_io": "true"}, start=False) as cluster:
        node = cluster.nodes[0]
        (cluster.dir / "tables.d/t.yaml").write_text(
            "version: 1\ntable: t\nreplication: {n: 1}\nstorage: {plugin: storage-lmdb}\nhooks: [{plugin: hook-changelog}]\n")
        cluster.start_all()
        keys = fill(node, "t", 1)

        def feed():
            return "".join(file.read_text() for file in node.dir.glob("data/hooks/t/hook-changelog/files/changes-*"))
        until(lambda: keys[0] in feed(), "the hook has the change")
        assert len(feed().splitlines()) == 1
        cluster.restart()
        assert_served(node, "t", keys)
        assert partitions(node) == 32 and "level=error" not in node.log()
