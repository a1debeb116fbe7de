"""Index queries return what a model has, after expiry, compaction, restarts, corrupt index files, a join and a restore, and while nodes fail."""
import contextlib
import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.backups import run, write
from harness.cluster import Cluster, Node, attempt, each, until
from harness.data_files import flip
from harness.disks import cut_power, ext4_disk, small_disks
from harness.engines import flush, wait_healthy
from harness.index_model import Orders, Unavailable, ask, keys
from harness.preload import preloaded
from harness.settings import NO_DEATH, SHORT_DEATH
from harness.tables import make_table


def index_files(node):
    return sorted((node.dir / "data").rglob("*.idx"))


def with_times(files):
    """A compaction may delete some of the files meanwhile."""
    found = set()
    for file in files:
        with contextlib.suppress(FileNotFoundError):
            found.add((file, file.stat().st_mtime_ns))
    return found


def compact(*nodes):
    for node in nodes:
        assert node.request("POST", "/admin/v1/compactions?wait=true", timeout=120).ok


@pytest.mark.smoke
@pytest.mark.settings(NO_DEATH)
def test_after_expiry_compaction_and_restart_with_a_frozen_node():
    with Cluster(5) as cluster:
        nodes = cluster.nodes
        model = Orders(nodes[0], "orders", random.Random(4))
        model.change(nodes[0], 400)
        flush(*nodes)
        brief = model.change(nodes[1], 100, ttl=1)
        flush(*nodes)
        until(lambda: all(nodes[0].value(key, table="orders") is None for key in brief), "the items have expired")
        for key in brief:
            model.orders.pop(key, None)
        model.check(nodes)
        compact(*nodes)
        model.change(nodes[2], 100)
        each(lambda node: node.kill(), nodes)
        before = {node: with_times(index_files(node)) for node in nodes}
        cluster.start_all()
        model.check_when_available(nodes)
        assert all(files & with_times(index_files(node)) for node, files in before.items()), "a start does not rebuild the index files"
        nodes[4].freeze()
        try:
            model.change(nodes[0], 100)
            model.check(nodes[:4])
        finally:
            nodes[4].thaw()
        model.check(nodes[4:])  # through the node that has missed writes


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_a_strong_query_needs_a_quorum_for_every_key(cluster):
    first = cluster.nodes[0]
    model = Orders(first, "orders", random.Random(5))
    write(first, "orders", {key: value for key, value in model.changes(100).items() if value is not None}, w=3)
    for node in cluster.nodes[1:]:
        node.kill()
    first.sees("n1")
    answer = ask(first, "orders", "by_total", where={"/total": 12345})
    assert (answer.status_code, answer.json()["code"]) == (503, "RF-QUORUM-UNAVAILABLE")
    model.check([first], consistency="eventual")


@pytest.mark.parametrize("harm", [pytest.param("flipped", marks=pytest.mark.smoke),
                                  *(pytest.param(harm, marks=pytest.mark.slow) for harm in ("deleted", "truncated", "swapped"))])
def test_bad_index_files_are_rebuilt(harm):
    """All replicas have the fault, so no healthy one can hide a wrong result."""
    with Cluster(4) as cluster:
        rng = random.Random(6)
        model = Orders(cluster.nodes[0], "orders", rng)
        for _ in range(2):
            model.change(cluster.nodes[0], 400)
            flush(*cluster.nodes)
        each(lambda node: node.stop(), cluster.nodes)
        for node in cluster.nodes:
            files = index_files(node)
            assert len(files) >= 10
            cluster.cli("storage", "verify", node.dir / "data")
            contents = [file.read_bytes() for file in files]
            for file, own, other in zip(files, contents, contents[1:] + contents[:1], strict=True):
                if harm == "deleted":
                    file.unlink()
                elif harm == "flipped":
                    flip(file, rng.randrange(len(own)))
                else:
                    file.write_bytes(own[:len(own) // 2] if harm == "truncated" else other)
        cluster.start_all()
        model.check_when_available(cluster.nodes, 40)
        wait_healthy(cluster)
        assert all(node.metric("ringfort_lost_partitions") == 0 and index_files(node) for node in cluster.nodes)


@pytest.mark.slow
def test_after_a_join_a_lost_disk_a_departure_and_a_restore(tmp_path):
    with Cluster(4) as cluster:
        model = Orders(cluster.nodes[0], "orders", random.Random(7))
        model.change(cluster.nodes[0], 400)
        flush(*cluster.nodes)
        for step in (cluster.add, lambda: cluster.lose_disk(cluster.nodes[1]), lambda: cluster.remove(cluster.nodes[2])):
            model.change(cluster.nodes[0], 50)
            thread = threading.Thread(target=step)
            thread.start()
            while thread.is_alive():
                model.check_when_available(cluster.nodes[:1], 2)
            thread.join()
            model.check_when_available(cluster.nodes)
        assert len(cluster.nodes) == 4 and cluster.nodes[-1].name == "n5"
        run("create", "--to", tmp_path, "--table", "orders", cluster=cluster)
        run("restore", "--from", tmp_path, "--table", "orders", "--as", "restored", cluster=cluster)
        model.check(cluster.nodes, table="restored")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH, {"storage.memtable": "256KiB"})
def test_acknowledged_writes_are_found_while_nodes_are_killed():
    """One client moves items between two terms, and queries after each write. Flushes and compactions run when the nodes die."""
    with Cluster(4) as cluster:
        rng, first = random.Random(8), cluster.nodes[0]
        Orders(first, "orders", rng)
        done, statuses, checked = threading.Event(), {}, []

        def work():
            while not done.is_set():
                key, status = f"ann{rng.randrange(40):02}/1", rng.choice(("open", "paid"))
                value = json.dumps({"status": status, "text": rng.randbytes(10_000).hex()})
                until(lambda key=key, value=value: (answer := attempt(first.put, key, value, table="orders")) is not None and answer.ok, "a write succeeds")
                statuses[key] = status
                try:
                    found = keys([first], "orders", "by_status", where={"/status": "open"})
                except Unavailable:
                    continue
                checked.append(found == sorted(key for key in statuses if statuses[key] == "open"))

        def progress():
            goal = len(checked) + 30
            until(lambda: len(checked) >= goal, "queries succeed")
        thread = threading.Thread(target=work)
        thread.start()
        try:
            for victim in cluster.nodes[1:] * 2:
                progress()
                victim.kill()
                progress()
                victim.start()
        finally:
            done.set()
            thread.join()
        assert all(checked) and all(index_files(node) for node in cluster.nodes)


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH, {"storage.memtable": "256KiB"})
def test_acknowledged_writes_are_found_after_power_cuts():
    """The power fails while flushes and compactions write index files. Values that are not JSON keep them busy."""
    with small_disks(["n1", "n2", "n3", "n4"], "2g", ext4_disk, nodes=4) as cluster:
        rng, nodes = random.Random(9), cluster.nodes
        model = Orders(nodes[0], "orders", rng)
        for victims in (nodes, nodes[1:2], nodes[2:], nodes, nodes):
            write(nodes[0], "orders", {f"c{i}/filler": rng.randbytes(20_000) for i in range(40)})
            model.change(nodes[0], 300)
            for node in victims:
                assert node.request("POST", rng.choice(("/admin/v1/flush", "/admin/v1/compactions"))).ok
            model.change(nodes[0], rng.randrange(1, 20))
            cut_power(*victims)
            each(Node.start, victims)
            cluster.settle()
            model.check_when_available(nodes)
        wait_healthy(cluster)
        assert all(index_files(node) for node in nodes)


GATED_SSTABLE_READS = """#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>
static int is_held(int fd) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    return access(getenv("RINGFORT_HOLD"), F_OK) == 0 && readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, ".sst") != NULL;
}
ssize_t pread(int fd, void *to, size_t size, off_t offset) {
    while (is_held(fd)) usleep(10000);
    return ((__typeof__(&pread))dlsym(RTLD_NEXT, "pread"))(fd, to, size, offset);
}
ssize_t preadv2(int fd, const struct iovec *parts, int n, off_t offset, int flags) {
    return is_held(fd) ? errno = EAGAIN, -1 : ((__typeof__(&preadv2))dlsym(RTLD_NEXT, "preadv2"))(fd, parts, n, offset, flags);
}
"""


@pytest.mark.slow
def test_concurrent_pages_wait_for_a_slow_disk():
    """No item is in the page cache, and the disks respond only when the reads of all pages are waiting."""
    pages, size = 9, 128  # each node admits three such pages at once
    with Cluster(3, {"node.threads": 1}, start=False) as cluster, ThreadPoolExecutor(pages) as pool:
        hold = cluster.dir / "hold"
        with preloaded(cluster.dir, GATED_SSTABLE_READS, RINGFORT_HOLD=hold):
            cluster.start_all()
        make_table(cluster, "cold", "indexes: {by_n: /n}")
        write(cluster.nodes[0], "cold", {f"k{n}": json.dumps({"n": n}).encode() for n in range(pages * size)}, w=3)
        flush(*cluster.nodes)
        hold.touch()
        try:
            answers = [pool.submit(Node(cluster, page % 3).request, "POST", "/api/v1/tables/cold/indexes/by_n/query",
                                   json={"where": {"/n": {"gte": page * size, "lt": (page + 1) * size}}, "limit": size}) for page in range(pages)]
            until(lambda: any(one.done() for one in answers)
                  or all(node.metric("ringfort_storage_reads_total") >= pages * size for node in cluster.nodes), "all reads have begun")
        finally:
            hold.unlink()
        for page, one in enumerate(answers):
            assert [item["key"] for item in one.result().json().get("items", [])] == [f"k{page * size + n}" for n in range(size)], one.result().text


NO_PAGE_CACHE = """#include <errno.h>
#include <sys/uio.h>
ssize_t preadv2(int fd, const struct iovec *parts, int n, off_t offset, int flags) { return errno = EAGAIN, -1; }
"""


def test_lookups_cache_the_bloom_filters_that_they_read_from_the_disk():
    with Cluster(1, start=False) as cluster:
        with preloaded(cluster.dir, NO_PAGE_CACHE):
            cluster.start_all()
        node = cluster.nodes[0]
        make_table(cluster, "cold", "replication: {n: 1}", "indexes: {by_n: /n}")
        write(node, "cold", {f"k{n}": json.dumps({"n": 2 * n}).encode() for n in range(500)})
        flush(node)
        assert keys([node], "cold", "by_n", where={"/n": 500}) == ["k250"]
        before = node.metric("ringfort_storage_cold_reads_total")
        assert not any(keys([node], "cold", "by_n", where={"/n": n}) for n in range(451, 551, 2))
        assert node.metric("ringfort_storage_cold_reads_total") - before < 25  # a false positive still reads the file
