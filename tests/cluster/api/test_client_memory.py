"""The memory and CPU time that clients can make a node use. All limits are relative to the
clients' load, so sanitizers and slow machines do not matter."""
import base64
import os
import socket
import ssl
import statistics

import pytest
from harness.cluster import attempt, until
from harness.edge import Raw, one_node
from harness.metrics import scrape

MB = 1_000_000
BUDGET = 32 << 20
LIMITS = {"limits.client_memory": f"{BUDGET >> 20}MiB", "limits.request_timeout": "60s", "limits.header_timeout": "60s"}  # long, for slow machines


@pytest.fixture(scope="module")
def node():
    """One node with a small budget. Its sanitizer frees memory at once instead of keeping it to find errors."""
    options = os.environ.get("ASAN_OPTIONS", "")
    os.environ["ASAN_OPTIONS"] = f"{options}:quarantine_size_mb=0:thread_local_quarantine_size_kb=0"
    cluster = one_node(LIMITS)
    try:
        yield cluster.nodes[0]
    finally:
        cluster.close()
        os.environ["ASAN_OPTIONS"] = options


@pytest.fixture(autouse=True)
def nothing_held(node):
    """Each test begins when nothing is left from the previous one, even after a failure."""
    until(lambda: node.metric("ringfort_client_memory_bytes") == 0, "nothing is held")


def refusals(node):
    """The number of answers with 503."""
    return sum(n for labels, n in scrape(node)["ringfort_client_refusals_total"]["samples"].items() if ("status", "503") in labels)


class Growth:
    """Measures the largest growth of the server's resident memory since it was created."""

    def __init__(self, node):
        self.node = node
        with open(f"/proc/{node.pid}/clear_refs", "w") as peak:
            peak.write("5")
        self.before = node.memory()

    def bytes(self):
        return self.node.memory("VmHWM") - self.before


def cpu_seconds(node):
    with open(f"/proc/{node.pid}/stat") as stat:
        words = stat.read().rpartition(")")[2].split()
    return (int(words[11]) + int(words[12])) / os.sysconf("SC_CLK_TCK")


@pytest.fixture
def connect(node):
    """Makes connections. All are closed at the end of the test, even after a failure."""
    made = []

    def new():
        made.append(Raw(node.port, node.cluster.dir / "ca.crt"))
        return made[-1]

    yield new
    for one in made:
        one.close()


def get(node, key):
    return f"GET /api/v1/item?key={key} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {node.cluster.token}\r\n\r\n"


def send_all(one, data):
    """Sends until the other side stops reading. Returns the number of bytes sent."""
    sent = 0
    try:
        while sent < len(data):
            sent += one.socket.send(data[sent:sent + 65536])
    except (OSError, ssl.SSLError):
        pass
    return sent


@pytest.mark.slow
def test_bodies_of_strangers(node, connect):
    """A client without a credential cannot make the node keep a body of any length."""
    body = b"x" * 8 * MB
    growth = Growth(node)
    many = [connect() for _ in range(40)]
    for coding in (f"Content-Length: {len(body)}", "Transfer-Encoding: chunked"):
        for one in many[:20] if coding.startswith("C") else many[20:]:
            one.send(f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\n{coding}\r\n\r\n")
            send_all(one, b"7A1200\r\n" + body)
    assert growth.bytes() < len(many) * len(body) / 10
    for one in many:
        one.close()
    assert node.request("GET", "/health/ready").status_code == 200


def test_handshakes_that_announce_much(node):
    """A client that announces a large first message with nine bytes does not make the node allocate memory for it."""
    size = 130_000
    growth = Growth(node)
    many = [socket.create_connection(("127.0.0.1", node.port), timeout=30) for _ in range(200)]
    for one in many:
        hello = b"\x01" + size.to_bytes(3, "big") + b"\x03\x03" + b"r" * 32
        one.sendall(b"\x16\x03\x01" + len(hello).to_bytes(2, "big") + hello)
    for one in many:
        with one:
            assert one.recv(1) == b""
    assert growth.bytes() < len(many) * size / 2


@pytest.mark.slow
def test_answers_that_nobody_reads(node, connect):
    """When a client pipelines reads of a large value and reads no answer, the node holds about one value. When the
    client finally reads, it gets all answers in order."""
    values = [bytes([i]) * MB for i in range(4)]
    for i, value in enumerate(values):
        assert node.put(f"large/{i}", value).status_code == 201
    growth = Growth(node)
    one = connect()
    n = 200
    one.send("".join(get(node, f"large/{i % 4}") for i in range(n)))
    until(lambda: node.metric("ringfort_client_memory_bytes") > MB / 2, "answers wait")
    reads = [-1]

    def is_quiet():
        reads.append(node.metric("ringfort_storage_reads_total"))
        return reads[-1] == reads[-2]

    until(is_quiet, "nothing is read any more")
    for i in range(n):
        status, _, body = one.response()
        assert status == 200 and base64.b64decode(body["value"]) == values[i % 4], i
    assert growth.bytes() < n * MB / 10
    one.close()


@pytest.mark.slow
def test_many_clients_that_do_not_read(node, connect):
    """Many clients that do not read their answers stay within the budget together and are disconnected. Other clients
    are served."""
    assert node.put("large", b"x" * 2 * MB).status_code == 201
    growth, before = Growth(node), refusals(node)
    many = [connect() for _ in range(60)]
    for one in many:
        one.send(get(node, "large") * 60)
    # Above half of the budget, the node cuts such clients off after 2 s. Its refusals still show then that the budget was used up.
    # With a sanitizer on a busy machine, encoding the first answers can take longer than one request waits.
    until(lambda: attempt(lambda: node.metric("ringfort_client_memory_bytes") > BUDGET / 2 or refusals(node) > before), "answers wait")
    until(lambda: node.put("small", "v").status_code == 201 and node.value("small") == b"v", "others are served")
    until(lambda: node.metric("ringfort_client_memory_bytes") < BUDGET / 2, "slow readers are cut off")
    assert growth.bytes() < len(many) * 60 * 2 * MB / 10
    for one in many:
        one.close()
    until(lambda: node.get("large").status_code == 200, "there is room again")


def test_bodies_together(node, connect):
    """Slow bodies count with their full length from the first byte. A body that does not fit gets a 503 that allows a
    retry."""
    many, answers = [], []
    for _ in range(10):
        one = connect()
        one.send(f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {node.cluster.token}\r\n"
                 f"Content-Length: {8 * MB}\r\nExpect: 100-continue\r\n\r\n")
        while b"\r\n\r\n" not in one.kept:
            assert one.more()
        answers.append(int(one.kept.split()[1]))
        many.append(one)
    assert answers == [100] * 4 + [503] * 6  # each body counts with its full length
    for one in many:
        one.close()


def test_chunked_bodies_together(node, connect):
    """Chunked bodies have no length to count at first, but stay within the budget all the same."""
    before, many = refusals(node), [connect() for _ in range(8)]
    for one in many:
        one.send(f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {node.cluster.token}\r\n"
                 "Transfer-Encoding: chunked\r\n\r\n")
        send_all(one, b"7A1200\r\n" + b"x" * (8 * MB - 1))
    until(lambda: node.metric("ringfort_client_memory_bytes") > BUDGET / 2, "the bodies have come")
    assert node.metric("ringfort_client_memory_bytes") <= BUDGET
    until(lambda: refusals(node) >= before + 4, "half of them are refused")  # any half: the node reads several at a time


def post(node, body):
    return node.request("POST", "/api/v1/item", data=body, headers={"Content-Type": "application/json"})


def cost(node, body, status):
    """CPU time of the node for the request, relative to that for a plain value of the same size."""
    value = b'{"key":"a\\u0061","value":"' + b"x" * (len(body) // 4 * 4 - 40) + b'"}'

    def seconds(what, wanted):
        before = cpu_seconds(node)
        answer = post(node, what)
        assert answer.status_code == wanted and len(answer.content) < 20_000
        return cpu_seconds(node) - before

    usual = statistics.median(seconds(value, 201) for _ in range(5))
    return statistics.median(seconds(body, status) for _ in range(5)) / max(usual, 0.01)


HOSTILE = {
    "members": ("{" + ",".join(f'"m{i}":1' for i in range(500_000)) + "}", 400),
    "items": ('{"key":[' + "0," * 3_000_000 + "0]}", 400),
    "brackets": ("[" * 6 * MB, 400),
    "pairs": ('{"key":' + "[]," * 2 * MB + "[]}", 400),
    "escapes": ('{"key":"' + "\\u0000" * MB + '"}', 422),
    "digits": ('{"key":"a","value":"","ttl":' + "1" * 6 * MB + "}", 400),
    "blanks": (" " * 6 * MB, 400),
}


@pytest.mark.parametrize("name", HOSTILE)
def test_hostile_bodies_get_short_answers(node, name):
    """Megabytes of members, brackets or digits are refused, and the answer does not grow with them."""
    body, status = HOSTILE[name]
    answer = post(node, body.encode())
    assert answer.status_code == status and len(answer.content) < 20_000


@pytest.mark.timing
@pytest.mark.parametrize("name", HOSTILE)
def test_bodies_that_cost_time(node, name):
    """No request body costs much more than a plain value of its size."""
    body, status = HOSTILE[name]
    assert cost(node, body.encode(), status) < 5


def test_errors_have_a_limit(node):
    """A body with 60 wrong members gets an answer with only 16 errors."""
    answer = post(node, "{" + ",".join(f'"m{i}":1' for i in range(60)) + "}")
    assert answer.status_code == 422 and len(answer.json()["errors"]) == 16


def send_in_pieces(node, connect, where):
    """Sends a request with 14,000 bytes in its head or in its body, two bytes at a time. Returns the status."""
    size = 14_000
    if where == "head":
        first, rest = "GET /health/live HTTP/1.1\r\nHost: a\r\n", "X: " + "y" * (size - 7) + "\r\n\r\n"
    else:
        first = f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {node.cluster.token}\r\nContent-Length: {size}\r\n\r\n"
        rest = '{"key":"pieces","value":""}'.ljust(size)
    one = connect().send(first)
    for at in range(0, len(rest), 2):
        one.send(rest[at:at + 2])
    status = one.response()[0]
    one.close()
    return status


def test_requests_in_small_pieces(node, connect):
    assert [send_in_pieces(node, connect, where) for where in ("head", "body")] == [200, 201]


@pytest.mark.timing
def test_heads_in_small_pieces(node, connect):
    """A head that arrives in small pieces is not parsed from its start for each piece: it costs the same as a body in
    such pieces."""
    def seconds(where):
        before = cpu_seconds(node)
        assert {send_in_pieces(node, connect, where) for _ in range(8)} <= {200, 201}
        return cpu_seconds(node) - before

    assert statistics.median(seconds("head") / seconds("body") for _ in range(5)) < 2


@pytest.mark.slow
def test_listings_that_wait(node, connect):
    """The state of pipelined listings counts in the budget, also before they begin."""
    listing = f"GET /api/v1/tables/default/items HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {node.cluster.token}\r\n\r\n"
    before = refusals(node)
    for _ in range(130):  # 48 MB
        connect().send(get(node, "never&wait=300s&after=none") + listing * 60)
    until(lambda: node.metric("ringfort_client_memory_bytes") > BUDGET * 0.9, "they count")
    until(lambda: refusals(node) > before, "some are refused")
    assert node.metric("ringfort_client_memory_bytes") < BUDGET * 1.2


def test_requests_do_not_begin_long_after_a_revocation(node, connect):
    """A client that reads nothing cannot keep a write for a time when its token is gone: the node ends its connection."""
    assert node.put("ballast", b"x" * MB).ok
    token = node.request("POST", "/admin/v1/tokens", json={"id": "leaver", "role": "admin"}).json()["token"]
    body = '{"operations":[{"op":"put","key":"late","value":""}]}'
    requests = get(node, "ballast") * 40 + f"POST /api/v1/batch HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {token}\r\nContent-Length: {len(body)}\r\n\r\n{body}"
    one = connect().send(requests.replace(node.cluster.token, token))
    until(lambda: node.metric("ringfort_client_memory_bytes") > MB, "answers wait")
    assert node.request("DELETE", "/admin/v1/tokens/leaver").ok
    until(lambda: node.metric("ringfort_client_memory_bytes") == 0, "the connection has ended", 40)
    while one.more():
        one.kept = b""
    assert node.get("late").status_code == 404


def test_waiting_for_changes(node, connect):
    """D25: clients that wait for a change are no requests under way, and each costs a node 20 KiB, or with a sanitizer 30. The buffers
    of their connections go to others."""
    version = node.put("watched", "1").json()["version"]
    before, many = node.memory(), []

    def mean():
        for _ in range(20):
            many.append(connect().send(get(node, f"watched&wait=300s&after={version}")))
        return (node.memory() - before) / len(many)
    until(lambda: mean() < 35 * 1024, "buffers are free")
    until(lambda: node.metric("ringfort_requests_in_flight") == 0, "nobody is served")
    node.put("watched", "2")
    assert all(one.response()[2]["value"] == "Mg==" for one in many)
