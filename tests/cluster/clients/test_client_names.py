"""Each address of a DNS name counts as a node. The driver runs in a mount namespace with an /etc/hosts of the test."""
import threading
import time

import pytest
from harness.cluster import until
from harness.drivers import CLIENTS, Driver
from harness.mounts import UNSHARE, needs_mount_namespace
from harness.proxy import Doors

NAME = "db.test"
pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS), needs_mount_namespace]


class Hosts:
    """The only source of names for a driver that starts with `wrapper`, so that no lookup leaves the machine."""

    def __init__(self, folder):
        (folder / "nsswitch.conf").write_text("hosts: files\n")
        mounts = " && ".join(f'mount --bind "$0/{file}" /etc/{file}' for file in ("hosts", "nsswitch.conf"))
        self.path, self.wrapper = folder / "hosts", [*UNSHARE, "sh", "-c", f'{mounts} && exec "$@"', folder]

    def point_at(self, proxies):
        """The file is overwritten in place, because it is mounted."""
        self.path.write_text("".join(f"{proxy.server_address[0]} {NAME} {NAME}.\n" for proxy in proxies))


@pytest.fixture
def hosts(tmp_path):
    return Hosts(tmp_path)


@pytest.fixture
def doors(shared):
    """Their certificates have only the name, so a client that verified the address would fail."""
    with Doors(shared, NAME) as made:
        yield made


@pytest.mark.parametrize("host", [NAME, f"{NAME}."])
def test_a_hung_address_is_left_and_avoided(shared, doors, hosts, name, host):
    """A write with w=1 is never hedged, so these succeed only if the client avoids the address."""
    hosts.point_at(doors.proxies)
    with Driver(name, shared, wrapper=hosts.wrapper, urls=[doors.urls[0].replace(NAME, host)], timeout=600) as store:
        doors.hang_at(lambda _: True)
        assert store("put", key=name, value="1") == "1"
        assert [store("put", key=name, value="2", w=1) for _ in range(6)] == ["2"] * 6
        assert {request.headers["host"].replace(".:", ":") for request in doors.seen("POST")} == {doors.urls[0].removeprefix("https://")}


def test_a_name_is_resolved_again_when_its_addresses_fail(shared, doors, hosts, name):
    old, new = doors.proxies[:2]
    hosts.point_at([old])
    with Driver(name, shared, wrapper=hosts.wrapper, urls=doors.urls[:1]) as store:
        assert store("get", key="none") is None
        hosts.point_at([new])
        old.rule = old.probe_rule = lambda _: None
        until(lambda: "result" in store.ask("get", key="none"), "it uses the new address")
        assert new.requests


def test_the_last_addresses_outlast_a_failed_lookup(shared, doors, hosts, name):
    hosts.point_at(doors.proxies[:1])
    with Driver(name, shared, wrapper=hosts.wrapper, urls=doors.urls[:1]) as store:
        assert store("get", key="none") is None
        hosts.point_at([])
        doors.follow(lambda _: None)
        assert "error" in store.ask("get", key="none")
        doors.follow(lambda request: request.forward())
        assert store("get", key="none") is None


def test_an_address_that_is_slow_to_connect_is_not_given_up(shared, doors, hosts, name):
    """Only the second address that the client tries works. Its handshakes take so long that the client may replace it with the third."""
    order, ordering = [], threading.Lock()

    def delay_handshakes(proxy, serve):
        def accept(*connection):
            with ordering:
                if proxy not in order:
                    order.append(proxy)
            if order.index(proxy) == 1:
                time.sleep(0.6)
                serve(*connection)
            else:
                doors.over.wait()
        return accept
    for proxy in doors.proxies:
        proxy.finish_request = delay_handshakes(proxy, proxy.finish_request)
    hosts.point_at(doors.proxies)
    with Driver(name, shared, wrapper=hosts.wrapper, urls=doors.urls[:1], tries=1, timeout=600) as store:
        assert store("get", key="none") is None


def test_a_change_feed_leaves_a_hung_address(shared, doors, hosts, name):
    """The long poll's timeout is longer than the test may take, so only a probe can end it."""
    key = f"feed/{name}"
    hosts.point_at(doors.proxies)
    with Driver(name, shared, wrapper=hosts.wrapper, urls=doors.urls[:1], timeout=600) as store:
        store("put", key=key, value="1")
        doors.hang_at(lambda request: "wait" in request.query)
        store.begin("changes", prefix=key)
        until(lambda: doors.hung, "it waits")
        assert shared.nodes[0].delete(key).ok
        until(lambda: {"key": key, "deleted": True} in store.lines, "the change comes")
