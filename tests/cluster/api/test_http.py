"""Edge cases of HTTP: malformed requests over raw TLS, limits and errors (S4, S10, S11, D9, D17 and the error table). A
refused request changes no data and leaves the connection in a defined state."""
import base64
import bisect
import email.utils
import socket
import ssl
import time

import pytest
from harness.cluster import until
from harness.edge import Raw, one_node
from harness.sst_file import xxh3

pytestmark = pytest.mark.bad_input


@pytest.fixture
def raw(shared):
    node = shared.nodes[0]
    one = Raw(node.port, shared.dir / "ca.crt")
    one.auth = f"Authorization: Bearer {shared.token}\r\n"
    yield one
    one.close()


def ask(raw, method="GET", path="/health/live", headers="", body=""):
    return raw.send(f"{method} {path} HTTP/1.1\r\nHost: a\r\n{raw.auth}{headers}\r\n{body}")


def usable(raw):
    """Returns whether the connection still answers a request."""
    return ask(raw).response()[0] == 200


GOOD = '{"key":"smuggled","value":"eA=="}'
AMBIGUOUS = {
    "length and coding": (f"Content-Length: {len(GOOD)}\r\nTransfer-Encoding: chunked\r\n", 400),
    "coding and length": (f"Transfer-Encoding: chunked\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "two lengths": (f"Content-Length: {len(GOOD)}\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "list of lengths": (f"Content-Length: {len(GOOD)}, {len(GOOD)}\r\n", 400),
    "signed length": (f"Content-Length: +{len(GOOD)}\r\n", 400),
    "obs-fold": (f"X: a\r\n b\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "bare LF": (f"X: a\nContent-Length: {len(GOOD)}\r\n", 400),
    "bare CR": (f"X: a\rContent-Length: {len(GOOD)}\r\n", 400),
    "NUL": (f"X: a\0\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "space before colon": (f"Content-Length : {len(GOOD)}\r\n", 400),
    "two credentials": (f"Authorization: Bearer rft_other\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "two idempotency keys": (f"Idempotency-Key: a\r\nIdempotency-Key: b\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "two hosts": (f"Host: b\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "chunks without a size": ("Transfer-Encoding: chunked\r\n", 400),
    "host with a slash": (f"Host: a/b\r\nContent-Length: {len(GOOD)}\r\n", 400),
    "unknown coding": ("Transfer-Encoding: gzip\r\n", 501),
    "large head": ("X: " + "y" * 17000 + "\r\n", 431),
    "many headers": ("X: y\r\n" * 65, 431),
}


@pytest.mark.parametrize("name", AMBIGUOUS)
def test_ambiguous_requests(shared, raw, name):
    """The request is refused and the connection closed. Nothing is stored, and the following bytes are not parsed as a
    request."""
    headers, status = AMBIGUOUS[name]
    ask(raw, "POST", "/api/v1/item", headers, GOOD + "GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
    got, reply, body = raw.response()
    assert got == status and reply["connection"] == "close"
    assert reply["content-type"] == "application/problem+json" and body["status"] == status
    assert raw.closed()
    assert shared.nodes[1].value("smuggled", consistency="strong") is None


LINES = {"GET / HTTP/1.1\r\n\r\n": 400, "GET ftp://a/ HTTP/1.1\r\nHost: a\r\n\r\n": 400,
         "GET http:/// HTTP/1.1\r\nHost: a\r\n\r\n": 400, "GET http://u@a/ HTTP/1.1\r\nHost: a\r\n\r\n": 400,
         "GET * HTTP/1.1\r\nHost: a\r\n\r\n": 400, "GET  / HTTP/1.1\r\nHost: a\r\n\r\n": 400,
         "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n": 505, "GET / HTTP/1.9\r\nHost: a\r\n\r\n": 505,
         "GET /" + "x" * 9000 + " HTTP/1.1\r\nHost: a\r\n\r\n": 414, "\x16\x03\x01": 400, "\r\n\r\n": 400}


@pytest.mark.parametrize("line", LINES, ids=lambda line: repr(line[:30]))
def test_request_lines(raw, line):
    """Each malformed or unsupported request line gets its status, and the connection is closed."""
    status, headers, _ = raw.send(line).response()
    assert status == LINES[line] and headers["connection"] == "close"
    assert raw.closed()


def test_absolute_form(shared, raw):
    """RFC 9112, 3.2.2: a request target with scheme and host works as one without."""
    for target in ("http://a/health/live", "HTTPS://a:7443/health/live", "https://[::1]:1/health/live"):
        assert raw.send(f"GET {target} HTTP/1.1\r\nHost: a\r\n\r\n").response()[0] == 200, target
    assert raw.send("GET https://a?x=/ HTTP/1.1\r\nHost: a\r\n\r\n").response()[2]["detail"].startswith("no route '/'")
    assert shared.nodes[0].put("absolute", "v").status_code == 201
    status, _, body = ask(raw, "GET", "https://a/api/v1/item?key=absolute&consistency=strong").response()
    assert status == 200 and body["key"] == "absolute"


def test_case_of_the_scheme(shared):
    """RFC 9110, 11.1: the name of the authorization scheme ignores case; the token does not."""
    node = shared.nodes[0]
    for header, status in ((f"bearer {shared.token}", 200), (f"BEARER {shared.token}", 200),
                           (f"Bearer {shared.token.upper()}", 401), (f"Bearer{shared.token}", 401), ("bearer ", 401)):
        assert node.request("GET", "/admin/v1/status", headers={"Authorization": header}).status_code == status, header


OUTCOMES = {
    401: "POST /api/v1/item HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
    501: "PUT /api/v1/item HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip\r\n\r\n",
    413: f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\nAUTHContent-Length: {64 << 20}\r\n\r\n",
    414: "DELETE /api/v1/item?key=" + "x" * 9000 + " HTTP/1.1\r\nHost: a\r\n\r\n",
    431: "DELETE https://a/api/v1/item?key=x HTTP/1.1\r\nHost: a\r\nX: " + "y" * 17000 + "\r\n\r\n",
    400: "POST /api/v1/item HTTP/1.1\r\nHost: a\r\nContent-Length: x\r\n\r\n",
}


@pytest.mark.parametrize("status", OUTCOMES)
def test_refused_writes_have_an_outcome(raw, status):
    """Each refusal of a write contains its outcome, even when the request was not read completely."""
    got, _, body = raw.send(OUTCOMES[status].replace("AUTH", raw.auth)).response()
    assert got == status and body["write_outcome"] == "not_applied"


@pytest.mark.parametrize("status", (401, 413, 414, 431))
def test_refused_reads_have_no_outcome(raw, status):
    """The refusal of a read has no `write_outcome`."""
    line = OUTCOMES[status].replace("AUTH", raw.auth).replace("POST", "GET").replace("DELETE", "GET")
    got, _, body = raw.send(line).response()
    assert got == status and "write_outcome" not in body


def test_byte_by_byte(raw):
    """A slow sender is served while it keeps the minimum speed."""
    text = f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\n{raw.auth}Content-Length: 30\r\n\r\n" + '{"key":"slow","value":"eA=="} '
    for byte in text.encode():
        raw.send(bytes([byte]))
    assert raw.response()[0] == 201
    assert usable(raw)


def test_pipelining(shared, raw):
    """200 requests sent in a single packet are answered in order."""
    for i in range(10):
        assert shared.nodes[0].put(f"pipe/{i}", str(i)).status_code == 201
    raw.send("".join(f"GET /api/v1/item?key=pipe/{i % 10}&consistency=strong HTTP/1.1\r\nHost: a\r\n{raw.auth}\r\n"
                     for i in range(200)))
    for i in range(200):
        status, _, body = raw.response()
        assert status == 200 and body["key"] == f"pipe/{i % 10}"
    assert usable(raw)


def test_pipelined_requests_for_one_item(raw):
    """RFC 9112, 9.3.2: on one connection, requests after a write see it, and requests before it do not."""
    def ask_for(key, i):
        body = f'{{"key":"{key}","value":"{base64.b64encode(str(i).encode()).decode()}"}}'
        read = f"GET /api/v1/item?key={key}&consistency=strong HTTP/1.1\r\nHost: a\r\n{raw.auth}\r\n"
        return (f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\n{raw.auth}Content-Length: {len(body)}\r\n\r\n{body}" + read +
                f"DELETE /api/v1/item?key={key} HTTP/1.1\r\nHost: a\r\n{raw.auth}\r\n" + read)

    raw.send("".join(ask_for(key, i) for i in range(10) for key in ("one", "other")))
    for i in range(10):
        for _ in ("one", "other"):
            answers = [raw.response() for _ in range(4)]
            assert [status for status, _, _ in answers] == [201, 200, 200, 404]
            assert base64.b64decode(answers[1][2]["value"]) == str(i).encode()
    raw.send("".join(ask_for("gone", i) for i in range(10)))  # the client closes without waiting
    raw.close()


def test_date(shared):
    """RFC 9110, 6.6.1: an answer has the current date. Only the 503 of a full node has none."""
    before = int(time.time())
    for path in ("/health/live", "/api/v1/item?key=nothing", "/nowhere"):
        reply = email.utils.parsedate_to_datetime(shared.nodes[0].request("GET", path).headers["Date"]).timestamp()
        assert before - 1 <= reply <= time.time() + 1


def test_http_1_0(raw):
    """A connection stays open when the client asks for it, and the answer confirms this."""
    for _ in range(2):
        raw.send("GET /health/live HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n")
        status, headers, _ = raw.response()
        assert status == 200 and headers["connection"] == "keep-alive"
    raw.send("GET /health/live HTTP/1.0\r\n\r\n")
    assert raw.response()[1]["connection"] == "close" and raw.closed()


def test_pipelined_writes_and_a_bad_end(shared, raw):
    """Requests before a malformed one are answered and stored. The malformed one ends the connection."""
    body = '{"key":"before","value":"eA=="}'
    one = f"POST /api/v1/item HTTP/1.1\r\nHost: a\r\n{raw.auth}Content-Length: {len(body)}\r\n\r\n{body}"
    raw.send(one + "GET / HTTP/1.1\nHost: a\r\n\r\n" + one.replace("before", "behind"))
    assert raw.response()[0] == 201
    assert raw.response()[0] == 400
    assert raw.closed()
    assert shared.nodes[0].value("before", consistency="strong") == b"x"
    assert shared.nodes[0].value("behind", consistency="strong") is None


def test_head(shared, raw):
    """HEAD returns the same head as GET, without the body."""
    shared.nodes[0].put("head", "v")
    for path in ("/api/v1/item?key=head&consistency=strong", "/api/v1/item?key=never", "/health/ready"):
        status, headers, _ = ask(raw, "HEAD", path).response(head=True)
        got, full, _ = ask(raw, "GET", path).response()
        assert status == got and headers["content-type"] == full["content-type"]
        if got == 200:  # request ids of problems differ, but have the same length
            assert headers["content-length"] == full["content-length"]
    for path in ("/api/v1/ring", "/admin/v1/status", "/admin/v1/ring", "/admin/v1/ring/locate?key=a", "/metrics",
                 "/health/live", "/health/cluster?for=write"):
        status, headers, _ = ask(raw, "HEAD", path).response(head=True)
        assert status == 200 and int(headers["content-length"]) > 0, path
    assert usable(raw)


CHUNKS = {"one": "1e\r\n{}\r\n0\r\n\r\n", "extension": '1E;a="b";c\r\n{}\r\n0;d\r\n\r\n', "trailers": "1e\r\n{}\r\n000\r\nX: y\r\nZ:\r\n\r\n"}
NO_CHUNKS = ("1e\n{}\r\n0\r\n\r\n", "1e \r\n{}\r\n0\r\n\r\n", "0x1e\r\n{}\r\n0\r\n\r\n", "-1\r\n{}", "\r\n{}\r\n0\r\n\r\n", "1d\r\n{}\r\n0\r\n\r\n",
             "1f\r\n{}\r\n0\r\n\r\n", "1e\r\n{}\r0\r\n\r\n", "1e\r\n{}\r\n0\r\nX: y\n\r\n", "1e;" + "x" * 300 + "\r\n{}\r\n0\r\n\r\n",
             "10000000000000000\r\n{}\r\n0\r\n\r\n", "1e\r\n{}\r\n0\r\n" + "X: y\r\n" * 1500 + "\r\n")


def test_chunked_bodies(shared, raw):
    """Chunked bodies, as client libraries send them (RFC 9112, 7.1), work in pieces of any size."""
    coded = "Transfer-Encoding: Chunked\r\n"
    for name, form in CHUNKS.items():
        body = f'{{"key":"{name[:3]}","value":"eA=="}}'.ljust(30)
        ask(raw, "POST", "/api/v1/item", coded, form.format(body))
        assert raw.response()[0] == 201, name
        ask(raw, "PUT", "/api/v1/item", coded)
        for byte in form.format(body):
            raw.send(byte)
        assert raw.response()[0] == 201, name
        assert shared.nodes[1].value(name[:3], consistency="strong") == b"x"
    value = base64.b64encode(b"v" * 3_000_000).decode()
    parts = (f'{{"key":"streamed","value":"{value}"}}'[at:at + 50_000].encode() for at in range(0, 4_100_000, 50_000))
    assert shared.nodes[0].request("POST", "/api/v1/item", data=parts).status_code == 201
    assert shared.nodes[1].value("streamed", consistency="strong") == b"v" * 3_000_000
    assert usable(raw)


@pytest.mark.parametrize("form", NO_CHUNKS, ids=lambda form: repr(form[:12]))
def test_broken_chunks(shared, raw, form):
    """When two parsers could see different ends of a body, the request and everything after it are refused."""
    body = '{"key":"smuggled","value":""} '
    ask(raw, "POST", "/api/v1/item", "Transfer-Encoding: chunked\r\n", form.format(body) + "GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n")
    status, headers, problem = raw.response()
    assert status == 400 and headers["connection"] == "close" and problem["write_outcome"] == "not_applied"
    assert raw.closed()
    assert shared.nodes[1].value("smuggled", consistency="strong") is None


def test_chunks_above_the_limit(raw):
    """The limit for bodies also applies without a Content-Length, and is checked before a chunk is stored."""
    ask(raw, "POST", "/api/v1/item", "Transfer-Encoding: chunked\r\n", "4000000\r\n{")
    assert raw.response()[0] == 413


def test_half_closed(shared, raw):
    """A client may close its half of the connection after its last request, and gets all answers."""
    body = '{"key":"half","value":"eA=="}'
    ask(raw, "POST", "/api/v1/item", f"Content-Length: {len(body)}\r\n", body)
    ask(raw, "GET", "/api/v1/item?key=half&consistency=strong")
    socket.socket.shutdown(raw.socket, socket.SHUT_WR)  # SSLSocket.shutdown would close both halves
    assert raw.response()[0] == 201
    assert raw.response()[2]["value"] == "eA=="
    assert raw.closed()


def test_half_closed_by_tls(shared):
    """The same when TLS closes the half (close_notify), in the same packet as the requests: also when there are more than the server
    takes at a time, and it has answered all that it took."""
    context = ssl.create_default_context(cafile=shared.dir / "ca.crt")
    received, sent = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context.wrap_bio(received, sent, server_hostname="127.0.0.1")
    with socket.create_connection(("127.0.0.1", shared.nodes[0].port), timeout=30) as tcp:
        def carry(step):
            while True:
                try:
                    return step()
                except ssl.SSLWantReadError:
                    tcp.sendall(sent.read())
                    data = tcp.recv(65536)
                    received.write(data) if data else received.write_eof()

        carry(tls.do_handshake)
        head = f"HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {shared.token}\r\n"
        put = f"PUT /api/v1/tables/default/items/half {head}Content-Length: 1\r\n\r\nx"
        tls.write((put + f"GET /health/live {head}\r\n" * 64 + put).encode())
        with pytest.raises(ssl.SSLWantReadError):
            tls.unwrap()
        answers = b""
        while answers.count(b"HTTP/1.1 ") < 66:
            answers += carry(lambda: tls.read(65536))  # raises when the connection ends
        assert answers.count(b"HTTP/1.1 201 ") == 2


def test_body_cut_short(shared, raw):
    """When the connection ends within a body, nothing is stored. A client that still reads gets the reason."""
    ask(raw, "POST", "/api/v1/item", f"Content-Length: {len(GOOD) + 1}\r\n", GOOD)
    socket.socket.shutdown(raw.socket, socket.SHUT_WR)
    assert raw.response()[0] == 400 and raw.closed()
    assert shared.nodes[1].value("smuggled", consistency="strong") is None


def test_hosts(raw):
    """RFC 9110, 7.2: an invalid Host is refused."""
    for host in ("a", "10.0.0.1:7443", "[::1]:7443", "[::1]", "a-b.example:", "", "x_y", "%41"):
        assert raw.send(f"GET /health/live HTTP/1.1\r\nHost: {host}\r\n\r\n").response()[0] == 200, host


@pytest.mark.parametrize("host", ("a b", "a/b", "a?", "a@b", "<a>", "a:b", "[::1", "[::1]a", "[x]", "a\\b", '"', "a:1:2", "é"))
def test_wrong_hosts(raw, host):
    """An invalid host is refused in the Host field and in the request target."""
    assert raw.send(f"GET /health/live HTTP/1.1\r\nHost: {host}\r\n\r\n").response()[0] == 400
    other = Raw(raw.socket.getpeername()[1], raw.ca)
    assert other.send(f"GET http://{host}/ HTTP/1.1\r\nHost: a\r\n\r\n").response()[0] in ((400, 404) if "/" in host or "?" in host else (400,))


def test_credential_is_checked_before_the_body(raw):
    """The credential and the route are checked before the body: the client gets no 100 Continue without a credential or
    for an unknown route."""
    for path, auth, status in (("/api/v1/item", "", 401), ("/api/v1/itme", raw.auth, 404)):
        one = Raw(raw.socket.getpeername()[1], raw.ca)
        one.send(f"POST {path} HTTP/1.1\r\nHost: a\r\n{auth}Content-Length: 10\r\nExpect: 100-continue\r\n\r\n")
        assert one.response()[0] == status
        assert one.closed()


def test_expect_continue(raw):
    """A client that sends `Expect: 100-continue` gets 100 Continue, and then sends its body."""
    body = '{"key":"continue","value":""}'
    ask(raw, "POST", "/api/v1/item", f"Content-Length: {len(body)}\r\nExpect: 100-continue\r\n")
    while b"100 Continue\r\n\r\n" not in raw.kept:
        assert raw.more()
    raw.kept = b""
    assert raw.send(body).response()[0] == 201


def test_methods(shared, raw):
    """405 lists the allowed methods, and the connection stays open."""
    for method, path, allow in (("TRACE", "/api/v1/item", {"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH"}),
                                ("OPTIONS", "/api/v1/item", {"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH"}),
                                ("OPTIONS", "*", {"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH"}),
                                ("PUT", "/api/v1/ring", {"GET", "HEAD"}), ("POST", "/admin/v1/ring/locate", {"GET", "HEAD"}),
                                ("PUT", "/admin/v1/repairs", {"GET", "HEAD", "POST"}),
                                *((method, "/admin/v1/flush", {"POST"}) for method in ("HEAD", "PUT", "DELETE")),
                                *((method, "/admin/v1/compactions", {"GET", "HEAD", "POST"}) for method in ("PUT", "DELETE")),
                                ("POST", "/health/live", {"GET", "HEAD"}), ("DELETE", "/admin/v1/status", {"GET", "HEAD"}),
                                ("GET", "/admin/v1/config/reload", {"POST"}), ("PUT", "/metrics", {"GET", "HEAD"})):
        status, headers, _ = ask(raw, method, path).response(head=method == "HEAD")
        assert status == 405 and set(headers["allow"].split(", ")) == allow, path
    assert usable(raw)


def test_accept(shared):
    """A client that accepts no available media type gets 406, before anything is done. Health endpoints answer every
    client (S15)."""
    node = shared.nodes[0]
    for path, wrong, right in (("/api/v1/item?key=a", "text/html", "text/html, application/*;q=0.1"),
                               ("/admin/v1/status", "application/json;q=0, */*", "*/*"), ("/api/v1/ring", "text/*", "application/json"),
                               ("/metrics", "application/json", "application/openmetrics-text;q=0.8,text/plain;version=0.0.4;q=0.5")):
        refused = node.request("GET", path, headers={"Accept": wrong})
        assert refused.status_code == 406 and refused.json()["code"] == "RF-NOT-ACCEPTABLE", path
        assert refused.headers["Content-Type"] == "application/problem+json"
        assert node.request("GET", path, headers={"Accept": right}).status_code in (200, 404), path
    refused = node.request("POST", "/api/v1/item", json={"key": "406", "value": "eA=="}, headers={"Accept": "text/html"})
    assert refused.status_code == 406 and refused.json()["write_outcome"] == "not_applied"
    assert node.value("406", consistency="strong") is None
    assert node.request("GET", "/health/ready", headers={"Accept": "text/html"}).status_code == 200


def test_content_of_a_get(shared, raw):
    """RFC 9110, 9.3.1: the body of a GET is read and ignored, and never parsed as the next request."""
    shared.nodes[0].put("get", "v")
    ask(raw, "GET", "/api/v1/item?key=get&consistency=strong", f"Content-Length: {len(GOOD)}\r\n", GOOD)
    status, _, body = raw.response()
    assert status == 200 and body["key"] == "get"
    assert usable(raw)
    assert shared.nodes[1].value("smuggled", consistency="strong") is None


def test_admin_requests_with_more_than_is_read(shared):
    """Unknown parameters and bodies are refused. Otherwise a mistyped request to flush one table would flush all."""
    node = shared.nodes[0]
    for job in ("flush", "compactions", "config/reload"):
        for query, body, status in (("?table=default", None, 400), ("", '{"table":"default"}', 400), ("", "garbage", 400),
                                    ("?wait=true", None, 200), ("?wait=true", "{}", 200)):
            assert node.request("POST", f"/admin/v1/{job}{query}", data=body).status_code == status, (job, query, body)
    for query in ("for=write&for=read", "for=write&x=1", "for=", "", "for=everything"):
        assert node.request("GET", f"/health/cluster?{query}").status_code == 400, query


def test_body_above_the_limit(shared, raw):
    """413 names the limit, even while the client keeps sending."""
    ask(raw, "POST", "/api/v1/item", f"Content-Length: {64 << 20}\r\n", "{" + " " * 100000)
    status, headers, body = raw.response()
    assert status == 413 and headers["connection"] == "close" and "limits.max_value is 8388608" in body["detail"]
    value = base64.b64encode(b"x" * ((8 << 20) + 1)).decode()
    answer = shared.nodes[0].request("POST", "/api/v1/item", json={"key": "big", "value": value})
    assert answer.status_code == 413 and "limits.max_value is 8388608" in answer.json()["detail"]
    assert answer.json()["write_outcome"] == "not_applied"
    assert shared.nodes[0].value("big", consistency="strong") is None


def test_media_types(shared):
    """Bodies need a JSON media type, or none, and no content encoding. Others get 415."""
    node = shared.nodes[0]
    for kind, status in (("application/json", 201), ("application/json; charset=utf-8", 201), (None, 201),
                         ("APPLICATION/JSON", 201), ("text/plain", 415), ("application/jsonx", 415),
                         ("application/x-www-form-urlencoded", 201)):  # the header that curl -d sends
        answer = node.request("POST", "/api/v1/item", data='{"key":"media","value":""}',
                              headers={"Content-Type": kind})
        assert answer.status_code == status, kind
    for encoding, status in (("identity", 201), ("gzip", 415), ("gzip, br", 415)):
        answer = node.request("POST", "/api/v1/item", data='{"key":"media","value":""}', headers={"Content-Encoding": encoding})
        assert answer.status_code == status, encoding


def test_not_found_guesses(shared):
    """404 for an unknown route suggests a similar one."""
    node = shared.nodes[0]
    for path, meant in (("/api/v1/itm?key=a", "/api/v1/item"), ("/admin/v1/statsu", "/admin/v1/status"),
                        ("/health/redy", "/health/ready"), ("/metric", "/metrics"), ("/admin/v1/flsh", "/admin/v1/flush"),
                        ("/api/v1/item/user:1", "/api/v1/item"), ("/health", "/health/live")):
        answer = node.request("GET", path)
        assert answer.status_code == 404 and answer.json()["code"] == "RF-ROUTE-NOT-FOUND"
        assert f"did you mean '{meant}'?" in answer.json()["detail"]
    answer = node.get("k", table="defualt")
    assert answer.status_code == 404 and answer.json()["code"] == "RF-TABLE-NOT-FOUND"
    assert "did you mean 'default'?" in answer.json()["detail"]
    for distant in ("/zzzzzzzzzzzzzzzzzzzzzzzz", "/admin/v1/zzzzz", "/health/status"):
        assert "did you mean" not in node.request("GET", distant).json()["detail"], distant


def test_wrong_values(shared, raw):
    """422 lists all wrong values with their JSON pointers, and nothing is stored."""
    node = shared.nodes[0]
    answer = node.request("POST", "/api/v1/item", json={"key": "wrong", "value": "***", "ttl": 0, "w": 99, "x": 1})
    assert answer.status_code == 422 and answer.json()["write_outcome"] == "not_applied"
    assert {e["pointer"] for e in answer.json()["errors"]} == {"/value", "/ttl", "/w", "/x"}
    assert node.value("wrong", consistency="strong") is None
    for params, pointer in (({"key": ""}, "/key"), ({}, "/key"), ({"key": "a", "consistency": "maybe"}, "/consistency"),
                            ({"key": "a", "r": "4"}, "/r"), ({"key": "a" * 2049}, "/key"), ({"key_b64": "a"}, "/key_b64")):
        answer = node.request("GET", "/api/v1/item", params=params)
        assert answer.status_code == 422 and answer.json()["errors"][0]["pointer"] == pointer, params
    for query in ("key", "key=%zz", "key=a&nonsense=1", "&key=a"):
        assert ask(raw, "GET", "/api/v1/item?" + query).response()[0] == 400, query
    assert usable(raw)


def test_bad_json(shared, raw):
    """400 names the position of the error, and the connection stays open."""
    for body, detail in (("{", "at byte"), ('{"key":"a","key":"b","value":""}', "duplicate"), ("[]", "object"),
                         ("[" * 1000, "16 levels"), ('{"key":"\\ud800","value":""}', "at byte")):
        status, _, reply = ask(raw, "POST", "/api/v1/item", f"Content-Length: {len(body)}\r\n", body).response()
        assert status == 400 and reply["code"] == "RF-BAD-JSON" and detail in reply["detail"], body
    assert usable(raw)


KEYS = [b"\0", b"\xff\xfe", b"a\x01b\x7f", "ä€😀".encode(), b"a/b?c&d=e+f%20 ", b"\xed\xa0\x80", b"k" * 2048]


@pytest.mark.parametrize("key", KEYS, ids=repr)
def test_any_key(shared, key):
    """S10: a key can have any bytes. Answers contain it as text if it is UTF-8, otherwise as key_b64."""
    node = shared.nodes[0]
    answer = node.request("POST", "/api/v1/item", json={"key_b64": base64.b64encode(key).decode(), "value": "eA=="})
    assert answer.status_code == 201, answer.text

    def named(body):
        return base64.b64decode(body["key_b64"]) if "key_b64" in body else body["key"].encode()

    escaped = "".join(f"%{byte:02x}" for byte in key)
    for reply in (answer.json(), node.request("GET", f"/api/v1/item?key={escaped}&consistency=strong").json(),
                 node.request("GET", "/api/v1/item", params={"key_b64": base64.b64encode(key), "consistency": "strong"}).json()):
        assert named(reply) == key
    assert node.request("DELETE", f"/api/v1/item?key={escaped}").status_code == 200


def test_client_timestamps(shared):
    """D17: a write with a timestamp is the same write on every retry. A newer write supersedes it. Timestamps too far
    in the future or past get 422."""
    n1, n2, _ = shared.nodes
    now = int(time.time() * 1000)
    first = n1.put("stamped", "v", timestamp=now, ttl=100)
    again = n2.put("stamped", "v", timestamp=now, ttl=100)
    assert first.status_code == again.status_code == 201 and first.json() == again.json()
    assert first.json()["timestamp"] == now and first.json()["expires_at"] == now + 100_000
    n1.put("stamped", "newer")
    late = n2.put("stamped", "older", timestamp=now + 1)
    assert late.status_code == 201 and late.json()["superseded"] is True
    assert n1.value("stamped", consistency="strong") == b"newer"
    for wrong, code in ((now + 60_000, "RF-INVALID-VALUE"), (now - 11 * 86_400_000 // 2, "RF-TIMESTAMP-TOO-OLD"),
                        (1, "RF-TIMESTAMP-TOO-OLD")):
        answer = n1.put("stamped", "x", timestamp=wrong)
        assert answer.status_code == 422 and answer.json()["code"] == code
        answer = n1.delete("stamped", timestamp=wrong)
        assert answer.status_code == 422
    assert n1.value("stamped", consistency="strong") == b"newer"


def test_equal_stamps_of_write_and_delete(shared):
    """S116, D17: a delete wins against a write with the same timestamp. The answer to the losing write, or to a delete
    without effect, has `superseded`."""
    n1, n2, n3 = shared.nodes
    now = int(time.time() * 1000)
    assert "superseded" not in n1.delete("tie", timestamp=now).json()
    late = n2.put("tie", "v", timestamp=now)
    assert late.status_code == 201 and late.json()["superseded"] is True
    assert "superseded" not in n3.delete("tie", timestamp=now).json()
    assert n3.value("tie", consistency="strong") is None


def test_equal_stamps_with_other_ttls(shared):
    """S158: of two writes with the same timestamp and value, the one with the later expiry wins on every replica, in
    any order."""
    now = int(time.time() * 1000)
    for i, ttls in enumerate(((100, 200), (200, 100), (None, 100), (100, None))):
        for node, ttl in zip(shared.nodes, ttls):
            assert node.put(f"tie/{i}", "v", timestamp=now, **({} if ttl is None else {"ttl": ttl})).status_code == 201
        expected = None if None in ttls else now + 200_000
        for node in shared.nodes:  # an eventual read through a replica answers from its own store (S79)
            until(lambda: node.get(f"tie/{i}").json().get("expires_at", None) == expected, f"{ttls} on {node.name}")


def test_weak_quorums_are_marked(shared):
    """D9: r= or w= below the table's quorum loses the guarantee, and the answer shows this."""
    node = shared.nodes[0]
    assert "guarantee" not in node.put("weak", "v").json()
    assert node.put("weak", "v", w=1).json()["guarantee"] == "eventual"
    assert "guarantee" not in node.put("weak", "v", w=3).json()
    assert node.get("weak", r=1).json()["guarantee"] == "eventual"
    assert "guarantee" not in node.get("weak", r=2).json()
    assert node.delete("weak", w=1).json()["guarantee"] == "eventual"


def test_explain_and_replicas(shared):
    """D21: the answer names the nodes that hold the item, so that clients can ask them directly."""
    node = shared.nodes[0]
    answer = node.request("POST", "/api/v1/item?explain=true", json={"key": "why", "value": ""})
    explain = answer.json()["explain"]
    assert {r["node"] for r in explain["replicas"]} == {"n1", "n2", "n3"} and all(r["alive"] for r in explain["replicas"])
    assert explain["coordinator"] == "n1" and explain["required"] == 2 and explain["answered"] >= 2
    located = node.request("GET", "/admin/v1/ring/locate", params={"key": "why"}).json()
    assert located["token"] == explain["token"]
    order = ",".join(r["node"] for r in located["replicas"])
    assert answer.headers["Ringfort-Replicas"] == order
    missing = node.get("never-there", explain="true", consistency="strong")
    assert missing.status_code == 404 and "Ringfort-Replicas" in missing.headers
    assert missing.json()["explain"]["required"] == 2
    assert not {"acknowledged", "required"} & set(missing.json()), "a read acknowledges nothing"
    assert node.get("why", explain="perhaps").status_code == 422
    assert node.request("GET", "/admin/v1/ring/locate").status_code == 400
    assert node.request("GET", "/admin/v1/ring/locate?key=a&table=none").status_code == 404
    for wrong in (node.request("GET", "/admin/v1/ring/locate?key=a&table=defualt"),
                  node.request("POST", "/admin/v1/snapshots", json={"table": "defualt"})):
        assert wrong.status_code == 404 and "did you mean 'default'?" in wrong.json()["detail"]


def test_a_client_finds_replicas_by_the_ring(shared):
    """D21, S19, S21, S22: a client can compute the replicas of any key from /api/v1/ring: the first distinct nodes from
    the key's token on. All nodes return the same ring, with 256 tokens per node."""
    rings = [node.request("GET", "/api/v1/ring").json() for node in shared.nodes]
    assert all(ring["digest"] == rings[0]["digest"] and ring["tokens"] == rings[0]["tokens"] for ring in rings)
    ring, names = rings[0], [node["name"] for node in rings[0]["nodes"]]
    assert sorted(names) == ["n1", "n2", "n3"] and ring["hash"] == "xxh3-64"
    by_name = {node["name"]: node for node in ring["nodes"]}
    for node in shared.nodes:
        reply = by_name[node.name]
        assert reply["client"] == f"127.0.0.1:{node.port}" and reply["peer"] == f"127.0.0.1:{node.peer_port}"
        assert reply["state"] == "normal" and reply["alive"]
    tokens = [int(token, 16) for token, _ in ring["tokens"]]
    assert tokens == sorted(set(tokens))
    assert [sum(owner == i for _, owner in ring["tokens"]) for i in range(3)] == [256] * 3
    orders = set()
    for key in (f"ring/{i}".encode() for i in range(150)):  # tokens are random: with fewer keys one of the six orders can be missing
        token = xxh3(key, int(ring["hash_seed"], 16))
        at = bisect.bisect_left(tokens, token)
        owners = [names[owner] for _, owner in ring["tokens"][at:] + ring["tokens"][:at]]
        order = ",".join(dict.fromkeys(owners))
        assert shared.nodes[0].get(key.decode()).headers["Ringfort-Replicas"] == order, key
        orders.add(order)
    assert len(orders) == 6, "keys are spread"


def test_table_in_query_or_body(shared):
    """The table can be in the query, the body or both. Two different tables get 400."""
    node = shared.nodes[0]
    assert node.request("POST", "/api/v1/item?table=default", json={"key": "t", "value": ""}).status_code == 201
    assert node.request("POST", "/api/v1/item?table=none", json={"key": "t", "value": ""}).status_code == 404
    body = {"key": "t", "value": "", "table": "default"}
    assert node.request("POST", "/api/v1/item?table=default", json=body).status_code == 201
    other = node.request("POST", "/api/v1/item?table=none", json=body)
    assert other.status_code == 400 and other.json()["write_outcome"] == "not_applied"


def test_body_of_a_delete(shared):
    """A delete applies to the table and key in its body, never silently to the default table."""
    node = shared.nodes[0]
    node.put("kept", "v")
    wrong = node.request("DELETE", "/api/v1/item", params={"key": "kept"}, json={"table": "other"})
    assert wrong.status_code == 404 and wrong.json()["code"] == "RF-TABLE-NOT-FOUND"
    wrong = node.request("DELETE", "/api/v1/item", params={"key": "kept"}, json={"key": "another"})
    assert wrong.status_code == 400 and wrong.json()["write_outcome"] == "not_applied"
    wrong = node.request("DELETE", "/api/v1/item", params={"key": "kept"}, data="{}", headers={"Content-Type": "text/plain"})
    assert wrong.status_code == 415
    assert node.value("kept", consistency="strong") == b"v"
    gone = node.request("DELETE", "/api/v1/item", json={"key": "kept", "table": "default"})
    assert gone.status_code == 200 and node.value("kept", consistency="strong") is None


def test_request_ids_and_shape_of_problems(shared):
    """RFC 9457: every error has the same members and a unique id."""
    seen = set()
    for answer in (shared.nodes[0].get("absent"), shared.nodes[0].request("GET", "/x"), shared.nodes[0].get("")):
        body = answer.json()
        assert {"type", "title", "status", "detail", "code", "request_id", "retryable"} <= set(body)
        assert body["status"] == answer.status_code and body["code"].startswith("RF-")
        seen.add(body["request_id"])
    assert len(seen) == 3


def test_request_ids_are_unique(own):
    """Request ids are unique across nodes and restarts, and the log contains them."""
    n1 = own.nodes[0]
    ids = {n1.get("absent").json()["request_id"] for _ in range(3)}
    n1.stop()
    n1.start()
    ids |= {n1.get("absent").json()["request_id"] for _ in range(3)}
    assert len(ids) == 6
    answer = n1.request("DELETE", '/admin/v1/snapshots/x"level=error').json()
    lines = [line for line in n1.log().splitlines() if answer["request_id"] in line]
    assert any("event=admin_call" in line for line in lines)
    assert not any(" level=error" in line or '"level=error' in line.replace('\\"', "") for line in lines)


@pytest.fixture
def own():
    one = one_node()
    yield one
    one.close()
