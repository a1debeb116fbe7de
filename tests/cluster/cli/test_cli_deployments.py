"""The command line behind a load balancer or one DNS name, with rotating credentials, and under a rate limit."""
import base64
import itertools
import json
import shutil
import subprocess
import time

import pytest
from harness.balancer import tcp_balancer
from harness.cli_driver import CliDriver
from harness.clients import silent
from harness.cluster import BIN, free_ports, until
from harness.drivers import Printer
from harness.edge import make_cert
from harness.mounts import UNSHARE, needs_mount_namespace
from harness.proxy import Answer, Doors, Proxy, Request, problem
from harness.rights import new_token, revoke_token, set_role
from harness.tables import make_table
from harness.transfer import environment, exported, lines, run

pytestmark = pytest.mark.slow
BEFORE_TIMEOUT = "9s"  # an attempt has ten seconds, so only another one beside it meets this deadline


def no_quorum(_):
    """The response of a node that is cut off from its peers. It keeps the connection open, as a node of 0.4.0 does."""
    return problem(503, "RF-QUORUM-UNAVAILABLE", retryable=True, write_outcome="not_applied")


def has_value(reader, value):
    assert not reader.has_ended(), reader.errors
    return any(line.get("value") == base64.b64encode(value.encode()).decode() for line in reader.lines)


@pytest.mark.needs("haproxy")
@pytest.mark.parametrize("fault", ["frozen", "dead"])
def test_a_bad_node_behind_a_balancer(shared, tmp_path, fault):
    """Two of three connections go to the bad node. Even a write that must not be sent twice gets through."""
    with silent() as first, silent() as second:
        bad = [int(url.rpartition(":")[2]) if fault == "frozen" else free_ports(1) for url in (first, second)]
        with tcp_balancer(tmp_path, [*bad, shared.nodes[0].port]) as url:
            store = CliDriver(shared, [url], deadline=BEFORE_TIMEOUT)
            assert store("put", key=fault, value="0", w=1)
            assert [store("incr", key=fault) for _ in range(3)] == [1, 2, 3]


def test_a_hedge_goes_to_the_only_url(shared):
    """The first hedge hangs too, and the increment still counts once."""
    numbers = itertools.count()
    with Doors(shared) as doors:
        doors.follow(lambda request: (request.forward() and doors.hold(request)) if next(numbers) < 2 else request.forward())
        assert CliDriver(shared, doors.urls[:1], deadline=BEFORE_TIMEOUT)("incr", key="hedged") == 1


@pytest.mark.parametrize("command", ["watch", "changes"])
def test_readers_at_one_url_leave_a_node_that_hangs(shared, command):
    """They do so long before their timeout of 30 seconds."""
    key, node, used = f"hung-{command}", shared.nodes[0], set()
    assert node.put(key, "1").ok
    with Doors(shared) as doors:
        doors.follow(lambda request: used.add(request.connection) or request.forward())
        with Printer([BIN / "ringfort", command, "--prefix", key, "-o", "json"], environment(shared, doors.urls[:1])) as reader:
            until(lambda: has_value(reader, "1"), "the first value")
            doors.follow(lambda request: doors.hold(request) if request.connection in used else request.forward())
            for value in "23":  # a request that is under way may still bring the first of them
                assert node.put(key, value).ok
                until(lambda value=value: has_value(reader, value), "the next value", 25)


def test_a_retry_uses_a_new_connection(shared):
    """That holds for a failed request, and for the failed operations of a batch."""
    def fail_operations(request):
        result = {"status": 503, "body": json.loads(no_quorum(request).body)}
        return Answer(200, json.dumps({"results": [result] * len(json.loads(request.body)["operations"])}).encode())

    for words, rule in ((["put", "new", "1"], no_quorum), (["ls"], no_quorum), (["import"], no_quorum), (["import"], fail_operations)):
        with Proxy(shared) as proxy:
            proxy.rule = lambda request, rule=rule: rule(request) if request.connection == proxy.requests[0].connection else request.forward()
            run(shared, *words, urls=[proxy.url], stdin=lines({"new": "1"}))
            assert [request.connection for request in proxy.requests].count(proxy.requests[0].connection) == 1


@needs_mount_namespace
def test_each_address_of_a_name_is_tried(shared, tmp_path):
    """The first two addresses that get the request hang. If all addresses fail, they are tried again."""
    with Doors(shared, "db.test") as doors:
        (tmp_path / "nsswitch.conf").write_text("hosts: files\n")
        (tmp_path / "hosts").write_text("".join(f"{proxy.server_address[0]} db.test\n" for proxy in doors.proxies))
        mounts = " && ".join(f'mount --bind "$0/{file}" /etc/{file}' for file in ("hosts", "nsswitch.conf"))

        def incr():
            return subprocess.run([*UNSHARE, "sh", "-c", f'{mounts} && exec "$@"', tmp_path, BIN / "ringfort", "incr", "named", "--deadline", BEFORE_TIMEOUT],
                                  env={**environment(shared, doors.urls[:1]), "PATH": "/usr/bin:/bin"}, text=True, capture_output=True, check=False)

        def hang_at_two(request):
            hung = [held.proxy for held in doors.held]
            return doors.hold(request) if request.proxy in hung or len(set(hung)) < 2 else request.forward()
        doors.follow(hang_at_two)
        assert (done := incr()).stdout == "1\n", done.stderr
        numbers = itertools.count()
        doors.follow(lambda request: no_quorum(request) if next(numbers) < 4 else request.forward())
        assert (done := incr()).stdout == "2\n", done.stderr


@pytest.fixture
def rotating(shared, tmp_path, request):
    """The options of a command whose token is in a file, and a function that replaces and revokes that token."""
    name, file = f"t{abs(hash(request.node.name))}", tmp_path / "token"
    old = new_token(shared, name, "admin")
    file.write_text(old)
    file.chmod(0o600)

    def rotate():
        file.write_text(shared.token + "\n")
        revoke_token(shared, name, old)
    return ["--token-file", str(file)], rotate


@pytest.mark.parametrize("command", ["watch", "changes"])
def test_readers_use_a_rotated_token(shared, rotating, command):
    (options, rotate), node = rotating, shared.nodes[0]
    assert node.put(command, "1").ok
    with Printer([BIN / "ringfort", command, "--prefix", command, "-o", "json", *options], environment(shared)) as reader:
        until(lambda: has_value(reader, "1"), "the first value")
        rotate()
        for value in "23":  # a request that is under way may still bring the first of them
            assert node.put(command, value).ok
            until(lambda value=value: has_value(reader, value), "the next value")


@pytest.mark.parametrize("command", ["import", "backup"])
def test_transfers_use_a_rotated_token(shared, rotating, tmp_path, command):
    """The token is revoked while the first request is on its way."""
    (options, rotate), numbers = rotating, itertools.count()
    words = ["import"] if command == "import" else ["backup", "create", "--to", str(tmp_path / "backups")]
    with Proxy(shared) as proxy:
        proxy.rule = lambda request: (next(numbers) == 0 and rotate()) or request.forward()
        run(shared, *words, *options, urls=[proxy.url], stdin=lines({"rotated": "1"}))


@pytest.mark.parametrize("lost", ["response", "operation"])
def test_a_write_in_doubt_keeps_its_token(shared, rotating, lost):
    """An idempotency key holds only for one token, so a counter would count twice."""
    options, rotate = rotating

    def lose(request):
        proxy.rule = Request.forward
        request.forward()
        rotate()
        unknown = {"status": 504, "body": {"code": "RF-TIMEOUT", "detail": "late", "retryable": True, "write_outcome": "unknown"}}
        return None if lost == "response" else Answer(200, json.dumps({"results": [unknown]}).encode())
    with Proxy(shared) as proxy:
        proxy.rule = lose
        said = run(shared, "import", *options, urls=[proxy.url], stdin=lines({"doubt": "1"}), code=1).stderr
        assert "RF-UNAUTHENTICATED" in said and len({request.headers["authorization"] for request in proxy.requests}) == 1


def test_a_rotated_certificate_is_used(shared, tmp_path):
    """While the certificate and the key do not match, the previous pair stays in use. The new pair's role may not read."""
    cert, key = make_cert(shared.dir, "ringfort://dev/role/admin", tmp_path / "client")
    new_cert, new_key = make_cert(shared.dir, "ringfort://dev/role/monitor", tmp_path / "new")
    node, numbers = shared.nodes[0], itertools.count()
    with Printer([BIN / "ringfort", "watch", "certified", "-o", "json", "--client-cert", cert, "--client-key", key], environment(shared)) as reader:
        def see_a_write():
            value = str(next(numbers))
            assert node.put("certified", value).ok
            until(lambda: reader.has_ended() or any(line.get("value") == base64.b64encode(value.encode()).decode() for line in reader.lines), "the value")
            return reader.has_ended()
        see_a_write()
        shutil.copy(new_cert, cert)
        end = time.monotonic() + 1.5  # the files are read once a second
        until(lambda: see_a_write() or time.monotonic() > end, "it has seen the half-replaced pair")
        assert not see_a_write(), reader.errors
        shutil.copy(new_key, key)
        until(see_a_write, "it has the new role")
        assert "RF-FORBIDDEN" in "".join(reader.errors)


def test_batches_on_a_rate_limited_table(shared):
    """The batches are larger than the table's burst."""
    make_table(shared, "limited", "requests_per_second: 3000")
    values = {f"k{number}": "v" for number in range(1500)}
    run(shared, "import", "--table", "limited", stdin=lines(values))
    assert exported(shared, "limited") == values
    assert run(shared, "del", "--table", "limited", "--prefix", "k", "--yes").stdout == "deleted 1500 items\n"
    assert not exported(shared, "limited")


def test_a_role_with_a_prefix_causes_no_403(shared):
    """Neither failover nor an import asks for anything outside the role's prefix."""
    set_role(shared.nodes[0], "narrow", prefixes=["mine/"])
    token, statuses = new_token(shared, "narrow", "narrow"), []
    with Proxy(shared) as proxy:
        proxy.rule = lambda request: statuses.append((answer := request.forward()).status) or answer
        urls = [f"https://127.0.0.1:{free_ports(1)}", proxy.url]
        run(shared, "import", "--key-field", "a", "--key-field", "b", urls=urls, token=token, stdin="a,b\nmine,1\n")
        run(shared, "get", "mine/1", "--strong", urls=urls, token=token)
    assert statuses and 403 not in statuses


def test_a_merge_patch(shared):
    run(shared, "put", "merged", '{"a":1,"b":{"c":2,"d":3}}')
    assert json.loads(run(shared, "patch", "--merge", "merged", '{"a":null,"b":{"c":4}}').stdout) == {"b": {"c": 4, "d": 3}}


@pytest.mark.parametrize("words", [["changes", "--once"], ["changes"], ["export"], ["ls", "--values"], ["watch", "full"], ["get", "full"], ["status"]],
                         ids=" ".join)
def test_a_full_disk_is_named(shared, words):
    assert shared.nodes[0].put("full", "x" * 20_000, w=3).ok
    with open("/dev/full", "w") as full:
        done = subprocess.run([BIN / "ringfort", *words], env=environment(shared), stdout=full, stderr=subprocess.PIPE, text=True, timeout=120, check=False)
    assert done.returncode == 1 and "cannot write the output: No space left on device" in done.stderr
