"""The command line follows the clients' rules for retries (docs/clients.md)."""
import json
import subprocess
import threading

import pytest
from harness.cli_driver import CliDriver
from harness.clients import silent
from harness.cluster import BIN, Cluster, free_ports, until
from harness.drivers import Printer
from harness.proxy import Proxy, Request, problem, refusing_keys
from harness.scenarios import SCENARIOS, TRIES, play, scenario_site
from harness.tables import make_table
from harness.transfer import environment, run

pytestmark = pytest.mark.slow
# It has no batch, no update by a function, no stamps, and no option to send no keys.
PLAYED = [one for one in SCENARIOS
          if one.has_keys and one.call not in ("batch", "update") and "s-" not in one.stamped and "unstampable" not in one.tries]
BEFORE_TIMEOUT = "9s"  # a try has ten seconds, so only a second one beside it meets this deadline


@pytest.fixture(scope="module")
def site(shared):
    with scenario_site(shared) as proxy:
        yield proxy


@pytest.fixture
def hanging(shared):
    """A node that performs requests, and never answers."""
    over = threading.Event()
    with Proxy(shared) as proxy:
        proxy.rule = lambda request: request.forward() and over.wait() and None
        yield proxy
        over.set()


@pytest.mark.parametrize("scenario", PLAYED, ids=str)
def test_scenario(site, scenario):
    """Hedging is delayed, because on a busy machine it would add to the attempts that a scenario counts."""
    play(site, scenario, CliDriver(site.cluster, [site.url], table=scenario.table, tries=TRIES, late_after="1m").ask)


def test_a_late_node_is_overtaken(shared, hanging):
    """Also when both nodes perform a write, it takes effect once."""
    with silent() as frozen:
        for url in (frozen, hanging.url):
            store = CliDriver(shared, [url, shared.nodes[1].url], deadline=BEFORE_TIMEOUT)
            assert store("put", key="late", value="1") and store("incr", key="late", by=1) == 2 and store("get", key="late") == "2"
            assert store("delete", key="late", if_exists=True) is None


def test_a_write_without_a_key_goes_to_one_node(shared, hanging):
    """It leaves a node that has not got it. Of two that connect at once, only one gets it."""
    with silent() as frozen:
        assert CliDriver(shared, [frozen, shared.nodes[1].url], deadline=BEFORE_TIMEOUT)("put", key="one", value="1", w=1)
    line = CliDriver(shared, [hanging.url] * 3, deadline="4s", late_after="1ms").ask("put", key="one", value="2", w=1)
    assert line["outcome"] == "unknown" and "before the deadline" in line["text"]
    # If connecting is late, the command asks for the ring before it turns to another node.
    assert [request.method for request in hanging.requests if not request.target.startswith("/api/v1/ring")] == ["POST"]


def test_a_refusal_waits_for_the_open_try(shared):
    """The second node takes no key, while the first has counted."""
    with Proxy(shared) as first, Proxy(shared) as second:
        first.rule = lambda request: until(lambda: second.requests, "the second try") and request.forward()
        second.rule = lambda request: until(lambda: first.requests, "the first try") and refusing_keys(Request.forward)(request)
        assert CliDriver(shared, [first.url, second.url])("incr", key="open", by=1) == 1
        assert len(first.requests) == len(second.requests) == 1


def test_a_key_of_the_user_is_kept(shared):
    with Proxy(shared) as old:
        old.rule = refusing_keys(old.rule)
        assert CliDriver(shared, [old.url]).ask("incr", key="own", idempotency_key="mine")["error"] == "RF-BAD-REQUEST"
    assert [CliDriver(shared)("incr", key="own", idempotency_key="mine") for _ in range(2)] == [1, 1]


def test_tries_and_pauses_end(shared):
    """Overloaded nodes get five tries in all, and no pause outlasts the deadline."""
    with Proxy(shared) as busy:
        busy.rule = lambda _: problem(503, "RF-OVERLOADED", retryable=True, write_outcome="not_applied")
        assert CliDriver(shared, [busy.url] * 3).ask("incr", key="k")["outcome"] == "not_applied" and len(busy.requests) == 5
        busy.rule = lambda _: problem(429, "RF-RATE-LIMITED", {"Retry-After": "60"}, retryable=True)
        for words in (["get", "k"], ["ls"]):
            assert "RF-RATE-LIMITED" in run(shared, *words, "--deadline", "50", urls=[busy.url], code=1).stderr
        assert len(busy.requests) == 7
    for wrong in ("0", "-1s", "soon", "2d"):
        assert "it takes a time" in run(shared, "get", "k", "--deadline", wrong, code=64).stderr


@pytest.mark.parametrize("command", ["watch", "changes"])
def test_readers_leave_a_node_that_hangs(shared, hanging, command):
    """They do so before their timeout of 30 seconds."""
    key, node, hang = command, shared.nodes[1], hanging.rule
    assert node.put(key, "1").ok
    hanging.rule = Request.forward
    with Printer([BIN / "ringfort", command, "--prefix", key, "-o", "json"], environment(shared, [hanging.url, node.url])) as reader:
        until(lambda: any(line.get("value") == "MQ==" for line in reader.lines), "the first value")
        hanging.rule = hang
        assert node.put(key, "2").ok  # a request that is under way may still bring this
        until(lambda: any(line.get("value") == "Mg==" for line in reader.lines), "the second value", 28)
        assert node.put(key, "3").ok
        until(lambda: any(line.get("value") == "Mw==" for line in reader.lines), "the third value", 28)


def test_all_nodes_from_the_environment(shared):
    """The others stand in only for a node of the list, and never for a command that concerns one node."""
    dead, live = f"https://127.0.0.1:{free_ports(1)}", shared.nodes[1].url

    def code_of(*words, url, urls=f"{live}, {dead}/"):
        variables = {**environment(shared), "RINGFORT_URL": url, "RINGFORT_URLS": urls}
        return subprocess.run([BIN / "ringfort", *words], env=variables, capture_output=True, check=False).returncode
    assert f"export RINGFORT_URLS={','.join(node.url for node in shared.nodes)}\n" in shared.cli("dev", "env").stdout
    assert code_of("put", "k", "v", url=dead) == code_of("ls", url="") == code_of("hints", url=live) == code_of("hints", "--node", "n3", url=dead) == 0
    assert code_of("ls", url=dead, urls=live) == code_of("ls", "--url", dead, url=dead) == code_of("hints", url=dead) == 69


def test_nodes_that_stand_in_do_not_raise_the_quorum():
    """A script that runs `dev env` has not asked for an idempotency key, which needs a majority."""
    with Cluster(2) as pair:
        make_table(pair, "lone", "replication: {n: 2, write_quorum: 1, read_quorum: 2}")
        variables = {**environment(pair), "RINGFORT_URL": pair.nodes[0].url, "RINGFORT_URLS": ",".join(node.url for node in pair.nodes)}
        pair.nodes[1].kill()
        for words in (["put", "k", "v"], ["del", "k"]):
            subprocess.run([BIN / "ringfort", *words, "--table", "lone"], env=variables, check=True)


def test_a_local_table_keeps_its_region():
    """The other region gets no request for such a table, although it stands next in the list, and serves other tables."""
    with Cluster(regions=2) as world, Proxy(world, world.nodes[3:]) as far:
        near = [node.url for node in world.nodes[:3]]
        assert json.loads(world.cli("dev", "env", "-o", "json").stdout)["urls"] == near
        make_table(world, "everywhere", "replication: {regions: {eu: 3, us: 3}, quorum: global}")
        world.nodes[0].kill()
        store = CliDriver(world, [near[0], far.url, near[1]], late_after="1m")
        assert store("put", key="k", value="v") and store("get", key="k") == "v"
        assert {request.route for request in far.requests} == {"ring"}
        assert store("put", key="k", value="v", table="everywhere") and far.requests[-1].route == "item"
