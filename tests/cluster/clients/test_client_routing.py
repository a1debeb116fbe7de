"""By default, a client prefers a replica of the key among the URLs that the application gave."""
import pytest
from harness.cluster import Cluster, until
from harness.drivers import CLIENTS, Driver
from harness.tables import make_table

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]
KEYS = [f"key-{i}" for i in range(40)]


@pytest.fixture(scope="module")
def site():
    """The table has one replica of each key, so a node that is not the replica must ask another one."""
    with Cluster(3) as cluster:
        make_table(cluster, "single", "replication: {n: 1, write_quorum: 1, read_quorum: 1}")
        for key in KEYS:
            assert cluster.nodes[0].put(key, key, table="single").ok
        yield cluster


def forwarded_to(nodes):
    return [node.metric("ringfort_replica_operations_total") for node in nodes]


def read_all(store):
    assert [store("get_eventual", key=key) for key in KEYS] == KEYS


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_reads_go_to_a_replica(site, name, host):
    """The nodes advertise 127.0.0.1, which is also an address of localhost."""
    with Driver(name, site, urls=[f"https://{host}:{node.port}" for node in site.nodes], table="single", hedging=False) as store:
        def is_routed():
            before = forwarded_to(site.nodes)
            read_all(store)
            return forwarded_to(site.nodes) == before
        until(is_routed, "the client has the ring, and no read is forwarded", 10)
        assert is_routed()


def test_an_address_that_was_not_given_is_not_used(site, name):
    """The keys of the third node are forwarded to it, and no others."""
    with Driver(name, site, urls=[node.url for node in site.nodes[:2]], table="single", hedging=False) as store:
        read_all(store)
        before = forwarded_to(site.nodes)
        read_all(store)
        after = forwarded_to(site.nodes)
        assert after[:2] == before[:2] and after[2] > before[2]
