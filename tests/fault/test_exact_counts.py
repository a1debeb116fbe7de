"""Increments through all clients count once, while nodes are killed and frozen, and proxies double requests and drop answers."""
import concurrent.futures
import contextlib
import dataclasses
import random
import threading

import pytest
from harness.cluster import Cluster, until
from harness.drivers import CLIENTS, Driver
from harness.faultlib import settled
from harness.proxy import Doors
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT


@pytest.mark.slow
@pytest.mark.needs("go", "java")
@pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)
def test_each_increment_gets_its_own_number():
    numbers, is_over = {name: [] for name in CLIENTS}, threading.Event()

    def mistreat(request):
        luck = random.random()
        if luck < 0.2:
            copies.submit(dataclasses.replace(request, proxy=random.choice(doors.proxies)).forward)
        answer = request.forward()
        return None if luck > 0.95 else answer

    def count(store):
        with store:
            while not is_over.is_set():
                numbers[store.name].append(store("incr", key="n", by=1))

    def progress():
        goals = {name: len(got) + 8 for name, got in numbers.items()}
        until(lambda: any(one.done() and one.result() for one in counters) or all(len(numbers[name]) >= goals[name] for name in CLIENTS), "all count")

    with Cluster(4) as cluster, Doors(cluster) as doors:
        with concurrent.futures.ThreadPoolExecutor(16) as copies, concurrent.futures.ThreadPoolExecutor(len(CLIENTS)) as pool, contextlib.ExitStack() as stack:
            stack.callback(is_over.set)
            doors.follow(mistreat)
            counters = [pool.submit(count, Driver(name, cluster, urls=doors.urls, tries=20)) for name in CLIENTS]
            progress()
            for node in cluster.nodes:
                for begin, end in ((node.freeze, node.thaw), (node.kill, node.start)):
                    begin()
                    try:
                        progress()
                    finally:
                        end()
                    settled(cluster)
        assert not any(one.result() for one in counters)
        got = sorted(number for some in numbers.values() for number in some)
        assert got == list(range(1, len(got) + 1)) and cluster.nodes[0].value("n", consistency="strong") == b"%d" % len(got)
