"""Faulty plugins of all kinds, each in one table of a cluster under load: no node ends, and the other tables lose nothing
(C6). `./dev soak plugins` measures what it costs them."""
import base64
import re
import shutil
import threading

import pytest
from harness.cluster import BIN, Cluster, Node, Supervisor, attempt, bad_plugins, until

LIB = BIN.parent / "lib/ringfort"
WRITES = 150
EXPECTED = {  # these fail often enough to be switched off; the others answer wrongly within the rules, or seldom
    "bad-endless", "bad-huge", "bad-input", "bad-loop", "bad-memory", "bad-nothing", "bad-range", "bad-recursion", "bad-same-node",
    "bad-trap", "bad-twice"}


@pytest.fixture
def cluster():
    """Three nodes with a table for each faulty plugin, beside `default`."""
    with Cluster() as one:
        plugins = one.dir / "plugins"
        plugins.mkdir(mode=0o755)
        for path in [*LIB.glob("plugins/*.so"), *LIB.glob("test-plugins/bad-*.so")]:
            shutil.copy(path, plugins)
        for name, kind in bad_plugins().items():
            (one.dir / f"tables.d/{name}.yaml").write_text(f"version: 1\ntable: {name}\n{kind}: {{plugin: {name}}}\n")
        for node in one.nodes:
            node.stop()
            config = node.dir / "ringfort.yaml"
            config.write_text(re.sub(r"(?m)^plugins:.*$", f'plugins: {{dir: "{plugins}"}}', config.read_text()))
        for node in one.nodes:
            node.start()
        yield one


def failed(cluster):
    """The plugins that have failed on any node since its start, or are switched off."""
    names = set()
    for node in cluster.nodes:
        answer = attempt(node.status)
        for plugin in answer["plugins"] if answer else ():
            if any(use["failures"] or "why" in use for use in plugin["tables"]):
                names.add(plugin["name"])
    return names


@pytest.mark.slow
def test_bad_plugins(cluster):
    """Reads and writes of `default` go on while every faulty plugin is asked. All acknowledged writes are there afterwards,
    and the plugins that fault are known by name. No node has ended."""
    tables = list(bad_plugins())
    assert len(tables) >= 15
    done = threading.Event()

    def use_bad_tables(node):
        """Writes without context become siblings."""
        turn = 0
        while not done.is_set():
            table = tables[turn % len(tables)]
            attempt(node.put, "k", ("a", "b", "")[turn // len(tables) % 3], table=table)
            attempt(node.get, "k", table=table, consistency="strong")
            turn += 1
            if turn % len(tables) == 0:
                attempt(node.request, "POST", "/admin/v1/flush")

    def has(node, i):
        answer = attempt(node.get, f"k{i}", consistency="strong")
        assert answer is None or answer.status_code in (200, 503, 504), answer.text
        return answer is not None and answer.status_code == 200 and base64.b64decode(answer.json()["value"]) == f"v{i}".encode()

    others = [threading.Thread(target=use_bad_tables, args=[Node(cluster, i)]) for i in range(3)]
    with Supervisor(cluster) as supervisor:
        for thread in others:
            thread.start()
        try:
            for i in range(WRITES):
                node = cluster.nodes[i % 3]
                until(lambda: (answer := attempt(node.put, f"k{i}", f"v{i}")) is not None and answer.status_code == 201,
                      "a write to the good table")
                until(lambda: has(node, i), "the write can be read")
            seen = set()  # a node that ends forgets the failures of plugins that are not switched off yet
            until(lambda: seen.update(failed(cluster)) or EXPECTED <= seen, lambda: f"failures of {EXPECTED - seen}", 240)
        finally:
            done.set()
            for thread in others:
                thread.join()
        for i in range(WRITES):
            until(lambda: has(cluster.nodes[(i + 1) % 3], i), "the write is there")
        assert not failed(cluster) & {"conflict-lww", "compaction-stl"}
    assert not any(supervisor.restarts.values()), supervisor.restarts
