"""The command line with several nodes, and exports and imports that are refused or stopped."""
import contextlib
import http.server
import json
import re
import signal
import ssl
import subprocess
import threading
import time

import pytest
from harness.cluster import BIN, Cluster, Node, until
from harness.edge import make_cert
from harness.rights import make_token, set_role
from harness.tables import make_table
from harness.transfer import environment, exported, lines, run, values_in

NOBODY = "https://127.0.0.1:1"
IN_TURN = ("--late-after", "1m", "--tries", "3")  # so that a busy machine does not change who is asked
COUNTER = "conflict: {plugin: conflict-crdt, options: {type: counter}}"


@pytest.fixture(scope="module")
def site():
    with Cluster() as cluster:
        cluster.cert = make_cert(cluster.dir, "ringfort://dev/role/site", cluster.dir / "site")
        yield cluster


def cursor_in(text):
    return re.search(r"to resume.*port --cursor (\S+)", text)[1]


@contextlib.contextmanager
def proxy(cluster, change):
    """Passes requests on to a node, and gives change(number of the request from 0 on, status, body) to the client: a status and a body,
    or None to close the connection. Yields its URL, and a list of the requests' headers."""
    seen, node = [], Node(cluster, 0)

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            answer = node.request(self.command, self.path, data=body, headers=dict(self.headers))
            seen.append(self.headers)
            changed = change(len(seen) - 1, answer.status_code, answer.content)
            self.close_connection = changed is None
            if changed is not None:
                self.send_response(changed[0])
                self.send_header("Content-Length", str(len(changed[1])))
                self.end_headers()
                self.wfile.write(changed[1])
        do_GET = do_DELETE = do_POST

        def log_message(self, *_):
            pass

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*cluster.cert)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}", seen
        finally:
            server.shutdown()


@pytest.mark.slow
def test_several_urls(site):
    """The next node gets a request when one cannot be reached. A command that concerns one node refuses to choose."""
    urls = [NOBODY, site.nodes[1].url]
    # A command that stalls may send its hedged request before it sees the refusal, and then has nothing to report.
    until(lambda: "trying 127.0.0.1" in run(site, "put", "k", "v", urls=urls).stderr, "the failover is reported")
    assert run(site, "get", "k", "--strong", "--url", NOBODY, "--url", urls[1], urls=[NOBODY]).stdout == "v\n"
    run(site, "del", "k", "--if-match", "*", urls=urls)
    run(site, "role", "set", "any", "default", "--allow", "read", urls=urls)
    run(site, "import", stdin=lines({"imported": "1"}), urls=urls)
    assert exported(site, "default", urls=urls) == {"imported": "1"}
    run(site, "bench", "--requests", "10", "--mix", "0:100", urls=[node.url for node in site.nodes])
    run(site, "status", urls=[NOBODY, NOBODY], code=69)
    assert "'nonsense' is not an address" in run(site, "status", urls=[urls[1], "nonsense"], code=64).stderr
    for words in (("snapshot", "ls"), ("config", "reload"), ("repair", "pause"), ("clock", "accept"), ("plugin", "ls")):
        assert "concerns one node" in run(site, *words, urls=urls, code=64).stderr
    run(site, "snapshot", "ls", "--url", urls[1], urls=urls)
    local = f"unix:{site.nodes[0].dir}/data/admin.sock"
    assert "must be the only one" in run(site, "put", "k", "v", urls=[local, urls[1]], code=64).stderr


@pytest.mark.slow
def test_the_best_answer_of_all_tries(site, tmp_path):
    """The node that explains the failure is heard, wherever it stands among a dead node, one that starts, and a proxy's page."""
    def failing(code):
        return lambda *_: (503, json.dumps({"code": code, "detail": "the reason", "write_outcome": "not_applied"}).encode())
    with proxy(site, failing("RF-QUORUM-UNAVAILABLE")) as (live, _), proxy(site, failing("RF-STARTING")) as (starting, _), \
            proxy(site, lambda *_: (502, b"<html>")) as (page, _):
        for urls in ([live, starting, NOBODY], [NOBODY, page, live], [live, page]):
            for words in (["get", "k", *IN_TURN], ["ls"], ["put", "best", "v", *IN_TURN]):
                answer = json.loads(run(site, *words, "-o", "json", urls=urls, code=1).stdout)
                assert answer["code"] == "RF-QUORUM-UNAVAILABLE"
            assert answer["write_outcome"] == ("unknown" if page in urls else "not_applied"), "a proxy may have passed the write on"
        assert "RF-QUORUM-UNAVAILABLE" in run(site, "backup", "create", "--to", tmp_path, "--retry-for", "1", urls=[live, NOBODY], code=1).stderr


def test_a_backup_outlasts_a_proxy(site, tmp_path):
    """A page stands in for the inventory and for some rows."""
    with proxy(site, lambda number, *answer: (200, b"<html>Signing in</html>") if number in (0, 5) else answer) as (url, _):
        run(site, "backup", "create", "--to", tmp_path, "--jobs", "1", urls=[url, url])


def test_writes_without_an_answer(site):
    """D17: a node performs a write, and its answer is lost. The next node gets it with the same idempotency key, so a counter counts
    once. A write that cannot have such a key goes to no other node."""
    make_table(site, "once", COUNTER)
    other = site.nodes[1]
    with proxy(site, lambda *_: None) as (url, seen):
        run(site, "put", "n", "5", "--table", "once", *IN_TURN, urls=[url, other.url])
        assert len(seen) == 1 and other.value("n", table="once", consistency="strong") == b"5"
        for words in (("put", "lock", "mine", "--w", "2", *IN_TURN), ("token", "create", "lost", "--role", "monitor")):
            done = run(site, *words, urls=[url, other.url], code=69)
            assert "may have performed" in done.stderr and "trying" not in done.stderr
        with proxy(site, lambda *_: (503, b'{"write_outcome":"not_applied"}')) as (refusing, _):
            done = run(site, "put", "k", "v", *IN_TURN, "-o", "json", urls=[url, refusing], code=1)
            assert json.loads(done.stdout)["write_outcome"] == "unknown"
            run(site, "put", "k", "v", urls=[refusing, other.url])
            with proxy(site, lambda *_: (503, b'{"write_outcome":"unknown"}')) as (unsure, _):
                done = run(site, "put", "m", "5", "--table", "once", *IN_TURN, "-o", "json", urls=[unsure, refusing], code=1)
    assert json.loads(done.stdout)["write_outcome"] == "unknown"
    run(site, "put", "m", "5", "--table", "once", *re.search(r"--idempotency-key \S+", done.stderr)[0].split())
    assert other.value("m", table="once", consistency="strong") == b"5"


@pytest.mark.slow
def test_limits_only_delay(site):
    """S154, S156: a role's limit refuses whole requests, and a table's limit single operations of a batch. Import and export
    wait, and each counter counts once."""
    node, values = site.nodes[0], {f"k{i}": "3" for i in range(60)}
    make_table(site, "limited", COUNTER, "requests_per_second: 60")
    imports = []

    def import_is_slowed():
        """A node that stalls during the batch stays below the limit by itself."""
        imports.append(run(site, "import", "--table", "limited", stdin=lines(values)).stderr)
        assert "60 items" in imports[-1]
        return "is slowing the transfer down" in imports[-1]

    until(import_is_slowed, "an import meets the limit")
    set_role(node, "slow", tables=["limited"], requests_per_second=30)
    client = make_token(site, node, "slow-1", "slow")
    token = client.session.headers["Authorization"].split()[1]

    def refusals_of_export():
        """The batch uses the limit up for a second. An export that starts later than that is not refused."""
        until(lambda: client.ask(node, "POST", "/api/v1/batch", json={"operations": [{}] * 30}).ok, "the batch is taken")
        before = node.metric("ringfort_requests_limited_total")
        assert exported(site, "limited", token=token) == dict.fromkeys(values, str(3 * len(imports)))
        return node.metric("ringfort_requests_limited_total") - before

    assert until(refusals_of_export, "an export meets the limit") <= 2, "it waits for Retry-After"


def test_unknown_results_count_once(site):
    """D17: every third operation of a batch is performed, and reported as timed out. The import repeats these alone."""
    def time_out(number, status, body):
        answer = json.loads(body)
        for one in answer["results"][1::3] if number == 0 else []:
            one.update(status=504, body={"retryable": True, "write_outcome": "unknown"})
        return status, json.dumps(answer).encode()
    make_table(site, "unknown", COUNTER)
    values = {f"k{i}": "3" for i in range(30)}
    with proxy(site, time_out) as (url, seen):
        assert "30 items" in run(site, "import", "--table", "unknown", stdin=lines(values), urls=[url]).stderr
    assert len(seen) >= 2 and exported(site, "unknown") == values


@pytest.mark.slow
def test_import_and_export_go_on(site):
    """Both stop at their second request, whose answer is replaced, and print a cursor. With it, each item is there once: also the
    counters of the second batch, which the node has performed, and whose times to live have become shorter."""
    def refuse(number, *answer):
        return answer if number != 1 else (403, b"{}")
    make_table(site, "resumed", COUNTER)
    values = {f"k{i}": "3" for i in range(20)}
    text = 3 * lines(values, expires_at=int(time.time() + 1000) * 1000)  # a repeated key begins a new batch
    with proxy(site, refuse) as (url, _):
        stopped = run(site, "import", "--table", "resumed", stdin=text, urls=[url], code=1).stderr
    assert "stopped at line 21" in stopped
    second = int(time.time())
    until(lambda: int(time.time()) > second, "the next second")
    assert "40 items" in run(site, "import", "--table", "resumed", "--cursor", cursor_in(stopped), stdin=text).stderr
    assert exported(site, "resumed") == dict.fromkeys(values, "9")
    run(site, "import", "--cursor", "nonsense", code=64)
    run(site, "import", "--cursor", "1-0-99999999999--5", code=64)
    assert "ends before" in run(site, "import", "--cursor", cursor_in(stopped), code=1).stderr

    make_table(site, "pages")
    values = {f"k{i}": str(i) * 100_000 for i in range(20)}
    run(site, "import", "--table", "pages", stdin=lines(values))
    with proxy(site, refuse) as (url, _):
        first = run(site, "export", "--table", "pages", urls=[url], code=1)
    rest = run(site, "export", "--table", "pages", "--cursor", cursor_in(first.stderr))
    assert first.stdout and rest.stdout and values_in(first.stdout + rest.stdout) == values


def test_import_is_interrupted(site):
    """A signal and a wrong line end an import with a cursor. A refused item is named, and does not stop the others."""
    make_table(site, "stopped", COUNTER)
    text = 2 * lines({"a": "1"})
    with subprocess.Popen([BIN / "ringfort", "import", "--table", "stopped"], env=environment(site), text=True,
                          stdin=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        process.stdin.write(text)
        process.stdin.flush()
        until(lambda: site.nodes[1].value("a", table="stopped") == b"2", "both batches are stored, though the input is open")
        process.send_signal(signal.SIGTERM)
        cursor = cursor_in(process.communicate(timeout=60)[1])
        assert process.returncode == 1
    wrong = run(site, "import", "--table", "stopped", "--cursor", cursor, stdin=text + '{"key":"b","value":"Mg=\n', code=1).stderr
    assert "line 3 is not a valid item" in wrong
    done = run(site, "import", "--table", "stopped", "--cursor", cursor_in(wrong), stdin=text + lines({"b": "2", "c": "x", "d": "4"}), code=1)
    assert "line 4 was not stored" in done.stderr and "to resume" not in done.stderr
    assert exported(site, "stopped") == {"a": "2", "b": "2", "d": "4"}


@pytest.mark.slow
def test_import_of_slow_input(site):
    """A batch is sent when the input pauses. A run that goes on cuts the same batch, wherever its own input pauses: counters count once."""
    def start(*words, **more):
        return subprocess.Popen([BIN / "ringfort", "import", "--table", "slow", *words], env=environment(site, **more), text=True,
                                bufsize=1, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    make_table(site, "slow", COUNTER)
    with proxy(site, lambda *_: (403, b"{}")) as (url, _), start(urls=[url]) as first:
        first.stdin.write(lines({"a": "1", "b": "1"}))
        assert first.wait(timeout=60) == 1
        cursor = cursor_in(first.stderr.read())
    with start("--cursor", cursor) as second:
        second.stdin.write(lines({"a": "1"}))
        time.sleep(1.5)  # the pause in the input
        second.stdin.write(lines({"b": "1", "c": "1"}))
        until(lambda: site.nodes[1].value("c", table="slow") == b"1", "the line behind that batch is stored")
        assert "4 items" in second.communicate(lines({"d": "1"}).rstrip(), timeout=60)[1]
    assert exported(site, "slow") == dict.fromkeys("abcd", "1")


def test_keys_only_where_needed(site):
    """Batches keep their idempotency key in tables with siblings only. All siblings arrive."""
    make_table(site, "plain")
    make_table(site, "carts", "conflict: {plugin: conflict-siblings}")
    several = json.dumps({"key": "b", "siblings": [{"value": "MQ=="}, {"value": "Mg=="}]}) + "\n"
    for table, keyed in (("plain", [True, False]), ("carts", [True, True])):
        with proxy(site, lambda _, *answer: answer) as (url, seen):
            run(site, "import", "--table", table, stdin=2 * lines({"a": "1"}) + several, urls=[url])
        assert ["Idempotency-Key" in headers for headers in (seen[0], seen[-1])] == keyed
    assert sorted(run(site, "get", "b", "--table", "carts", "--strong", code=3).stdout.split()) == ["1", "2"]


@pytest.mark.slow
def test_small_bodies(site):
    """With a low limits.max_value a node refuses large batches: the import sends smaller ones, and names the values that are too large.
    The node closes the connection after each refusal, which costs the import none of its tries."""
    node = site.nodes[2]
    make_table(site, "small")
    node.configure({"limits.max_value": "4KiB"})
    site.ask(node, "config", "reload")
    until(lambda: node.put("large", "x" * 5000, table="none").status_code == 413, "the limit holds")
    values = {f"k{i}": "x" * 3000 for i in range(200)}
    large = {f"large{i}": "x" * 50_000 for i in range(9)}
    done = run(site, "import", "--table", "small", stdin=lines({**large, **values}), urls=[node.url], code=1)
    assert "line 1 was not stored" in done.stderr and exported(site, "small") == values
