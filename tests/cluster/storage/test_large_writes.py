"""Large writes enter the log a few at a time, so that small ones never wait for many of them."""
import concurrent.futures
import http.client
import ssl
import threading

import pytest
from harness.cluster import Cluster


def write_together(cluster, values):
    """Sends all values but for their last bytes, and then these at the same moment. Returns the statuses."""
    barrier, tls = threading.Barrier(len(values)), ssl.create_default_context(cafile=cluster.dir / "ca.crt")

    def write(key):
        link = http.client.HTTPSConnection("127.0.0.1", cluster.nodes[0].port, context=tls, timeout=120)
        link.request("PUT", f"/api/v1/tables/default/items/{key}", values[key][:-1],
                     {"Authorization": f"Bearer {cluster.token}", "Content-Length": len(values[key])})
        barrier.wait(120)
        link.send(values[key][-1:])
        return link.getresponse().status
    with concurrent.futures.ThreadPoolExecutor(len(values)) as pool:
        return set(pool.map(write, values))


@pytest.mark.slow
def test_large_writes_take_turns():
    """Each value of 4 MiB has a group of the log to itself. More values than may wait are stored too, and survive a crash."""
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        large = {f"large-{i}": bytes([i]) * (4 << 20) for i in range(12)}
        before = node.metric("ringfort_wal_groups_total")
        assert write_together(cluster, large) == {201}
        assert node.metric("ringfort_wal_groups_total") - before >= len(large)
        many = {f"many-{i}": bytes([i]) * (1 << 20) for i in range(80)}
        assert write_together(cluster, many) == {201}
        node.kill()
        node.start()
        assert all(node.request("GET", f"/api/v1/tables/default/items/{key}").content == value for key, value in {**large, **many}.items())
