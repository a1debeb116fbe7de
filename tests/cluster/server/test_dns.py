"""Clusters from `ringfort init` on networks with IPv4, IPv6 or both, whose DNS changes or falls silent (docs/operating.md)."""
import json
import time

import pytest
from harness.cluster import BIN, ROOT, until
from harness.drivers import Printer, command_of
from harness.lan import Lan, address
from harness.settings import SHORT_DEATH

KEYS = {f"k{number}" for number in range(50)}
ONLY_IPV4 = {"listen.client": "0.0.0.0:7443", "listen.peer": "0.0.0.0:7444"}  # as `init` of 0.3.0 wrote it
DROP_IPV6 = "meta nfproto ipv6 tcp dport {7443, 7444} drop"


def write_to_all(node, key):
    """Waits until the node reaches all replicas of the key."""
    until(lambda: "version" in node.ask("/api/v1/item", {"key": key, "value": "", "w": 3}), f"{node.name} reaches all replicas")


def check_feed(lan):
    """With five nodes no log has every key, so the node that is asked has to relay."""
    cursor, node = lan.dir / "cursor", lan.nodes[0]
    for member in lan.nodes:
        assert "position" in node.ask(f"/api/v1/tables/default/log?member={member.name}")
    cursor.write_text(node.cli("changes", "--once"))
    lan.cli("import", input="".join(json.dumps({"key": key, "value": "dg=="}) + "\n" for key in KEYS))
    assert {json.loads(line).get("key") for line in node.cli("changes", "--once", "--cursor-file", cursor).splitlines()} - {None} == KEYS


def check_bench(lan):
    lan.cli("bench", "--requests", "20", "--mix", "0:100")


def check_client(lan, name):
    """It gets one node's URL, and the others from the ring. It stamps its writes, and sends each to a replica."""
    first = "https://" + lan.nodes[0].ask("/api/v1/ring")["nodes"][0]["client"]
    options = {"urls": [first], "token": (lan.dir / "token").read_text().strip(), "ca": str(lan.dir / "ca.crt"), "route": True, "tries": 1}
    with Printer(lan.hub.inside(*command_of(name), json.dumps(options)), {**lan.environment, "PYTHONPATH": str(ROOT / "clients/python")}) as client:
        client.process.stdin.write("".join(json.dumps({"call": "put", "key": key, "value": name}) + "\n" for key in KEYS))
        client.process.stdin.flush()
        until(lambda: len(client.lines) == len(KEYS) or client.has_ended(), "the client has written")
        assert client.lines == [{"result": name}] * len(KEYS), client.errors
        assert all(node.run("ss", "-Htn", "state", "established", "sport", "7443") for node in lan.nodes)


@pytest.mark.parametrize("first", ["listens", pytest.param("refuses", marks=pytest.mark.slow), pytest.param("is silent", marks=pytest.mark.slow)])
def test_names_with_both_families(first):
    """Peers, relayed requests and `bench` reach a node whatever the first address of its name does."""
    with Lan(5) as lan:
        assert lan.hub.run("getent", "ahosts", "n1.test").split()[0] == address(6, 1)
        lan.init(settings=ONLY_IPV4 if first == "refuses" else {})
        for node in lan.nodes:
            node.run("tee", "/proc/sys/net/ipv6/bindv6only", input=str(node.number % 2))
            if first == "is silent":
                node.firewall(DROP_IPV6)
        lan.start()
        check_feed(lan)
        check_bench(lan)
        for node in lan.nodes:
            sockets = {line.split()[3] for line in node.run("ss", "-Hltn").splitlines()}
            assert sockets == {f"{host}:{port}" for host in ("0.0.0.0", "0.0.0.0" if first == "refuses" else "[::]") for port in (7443, 7444)}


@pytest.mark.slow
def test_another_node_at_the_first_address():
    """As with Debian's /etc/hosts, where a name may stand for a loopback address, too: a node that dials it reaches itself."""
    with Lan(3, families=(4,)) as lan:
        lan.init()
        lan.start()
        lan.stop()
        for addresses in lan.dns.records.values():
            addresses.insert(0, "127.0.0.1")
        assert lan.nodes[0].run("getent", "ahosts", "n2.test").split()[0] == "127.0.0.1"
        lan.start()
        for member in lan.nodes:
            write_to_all(member, member.name)
            assert "position" in lan.nodes[0].ask(f"/api/v1/tables/default/log?member={member.name}")


@pytest.mark.slow
@pytest.mark.parametrize("host", [lambda number: f"n{number}.test", lambda number: address(6, number)], ids=["names", "addresses"])
def test_ipv6_alone(host):
    """Also a node that is added later, and the URL of the console that `init` prints."""
    with Lan(4, families=(6,)) as lan:
        console = lan.init(host).partition("Open ")[2].partition(",")[0]
        lan.start()
        assert "<html" in lan.hub.run("curl", "-sSfL", "--cacert", lan.dir / "ca.crt", console)
        lan.nodes.append(lan.add_machine(5))
        lan.hub.run(BIN / "ringfort", "cert", "node", f"n5={host(5)}", "--dir", lan.dir)
        lan.nodes[4].start()
        lan.settle()
        lan.cli("cluster", "join", "n5")
        lan.cli("cluster", "commit")
        until(lambda: {one["state"] for node in lan.nodes for one in node.ask("/admin/v1/status")["nodes"]} == {"normal"}, "n5 has joined")
        check_feed(lan)
        check_bench(lan)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["python", "js", pytest.param("go", marks=pytest.mark.needs("go")), pytest.param("java", marks=pytest.mark.needs("java"))])
@pytest.mark.parametrize("network", ["IPv6 addresses", "silent IPv6"])
def test_clients(name, network):
    with Lan(3, families=(4, 6) if network == "silent IPv6" else (6,)) as lan:
        lan.init(*[lambda number: address(6, number)] * (network == "IPv6 addresses"))
        lan.start()
        for node in lan.nodes if network == "silent IPv6" else []:
            node.firewall(f"ip6 saddr {address(6, lan.hub.number)} tcp dport 7443 drop")
        check_client(lan, name)


@pytest.mark.slow
def test_ipv6_switched_off():
    """The names have AAAA records all the same."""
    with Lan(3) as lan:
        lan.init()
        for node in lan.nodes:
            node.run("tee", "/proc/sys/net/ipv6/conf/all/disable_ipv6", input="1")
        lan.start()
        write_to_all(lan.nodes[0], "k")


@pytest.mark.scenario
def test_restart_while_dns_is_silent():
    """The node says why it is not ready, and recovers by itself. The others go on with the addresses that they know."""
    with Lan(3) as lan:
        n1, n2, n3 = lan.nodes
        lan.init(settings=SHORT_DEATH)
        lan.start()
        lan.dns.is_silent = True
        n1.stop()
        until(lambda: "last known addresses" in n2.log(), "n2 has looked the name up, and logs what it does")
        n1.start()
        assert until(lambda: (state := n1.state()) not in (None, "starting", "clock_unknown") and state, "n1 has started") == "names_unresolved"
        until(lambda: 'event=name_unresolved address=n2.test:7444 why="DNS does not respond' in n1.log(), "n1 logs the cause")
        assert "check its DNS" in json.dumps(n1.ask("/admin/v1/status")["health"])
        write_to_all(n2, "from n2")
        assert [node.state() for node in lan.nodes] == ["names_unresolved", "ready", "ready"]
        lan.dns.is_silent = False
        lan.settle()
        write_to_all(n1, "from n1")
        until(lambda: "event=name_resolved" in n1.log(), "n1 logs the end")


@pytest.mark.slow
def test_all_restart_while_dns_is_silent():
    """No node gets ready by declaring the others dead. A lookup that hangs holds up neither a flush nor a stop."""
    with Lan(3, patience=30) as lan:
        lan.init(settings=SHORT_DEATH)
        lan.start()
        write_to_all(lan.nodes[0], "k")
        lan.stop()
        lan.dns.is_silent = True
        (lan.folder.path / "resolv.conf").write_text((lan.folder.path / "resolv.conf").read_text().replace("attempts:1", "attempts:5"))
        for node in lan.nodes:
            node.start()
        until(lambda: all(node.alive() == {node.name} for node in lan.nodes), "each considers the others dead")
        assert {node.state() for node in lan.nodes} == {"names_unresolved"}
        lan.nodes[0].cli("flush")
        lan.nodes[0].stop()  # within a minute, and its lookups take 150 s
        lan.dns.is_silent = False
        lan.nodes[0].start()
        lan.settle()


@pytest.mark.slow
@pytest.mark.parametrize("names", ["stay", "go with them"])
def test_peers_that_are_down(names):
    """A node whose DNS answers gets ready without its peers. The name of a stopped container does not exist."""
    with Lan(3) as lan:
        lan.init(settings=SHORT_DEATH)
        lan.start()
        lan.stop()
        if names != "stay":
            lan.dns.records.clear()
        lan.nodes[0].start()
        until(lambda: lan.nodes[0].state() == "ready", "n1 is ready")


@pytest.mark.slow
def test_unknown_names_of_living_peers():
    """DNS has lost its records. The peers still reach the node, so it knows that they are not down."""
    with Lan(3) as lan:
        n1 = lan.nodes[0]
        lan.init(settings=SHORT_DEATH)
        lan.start()
        records, lan.dns.records = lan.dns.records, {}
        n1.stop()
        n1.start()
        until(lambda: n1.state() == "names_unresolved", "n1 says why it is not ready")
        time.sleep(5)  # longer than it takes to declare a member dead
        assert n1.state() == "names_unresolved"
        lan.dns.records = records
        lan.settle()


@pytest.mark.slow
def test_a_name_gets_another_address():
    """Nothing answers at the old one."""
    with Lan(3) as lan:
        n1, n2, n3 = lan.nodes
        lan.init()
        lan.start()
        n3.stop()
        lan.move(n3, 33)
        n3.start()
        lan.settle()
        for node in n1, n2:
            write_to_all(node, node.name)
            assert "position" in node.ask("/api/v1/tables/default/log?member=n3")
