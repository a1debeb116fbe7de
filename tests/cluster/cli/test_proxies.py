"""The command line behind proxies that frame answers in their own way."""
import contextlib
import http.server
import json
import ssl
import subprocess
import threading

import pytest
from harness.clients import answering
from harness.cluster import BIN, Node
from harness.edge import make_cert, one_node
from harness.transfer import environment, exported, lines, run

VALUES = {f"k{i}": "v" * 700 for i in range(1500)}  # two pages


@pytest.fixture(scope="module")
def site():
    with one_node() as cluster:
        cluster.cert = make_cert(cluster.dir, "ringfort://dev/role/site", cluster.dir / "site")
        run(cluster, "import", stdin=lines(VALUES))
        yield cluster


def in_chunks(pieces):
    yield b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 %d X\r\ntransfer-encoding: chunked\r\n\r\n" % next(pieces)
    for piece in pieces:
        yield b"%x;a=b\r\n%s\r\n" % (len(piece), piece)
    yield b"0\r\nTrailer: x\r\n\r\n"


def until_close(pieces):
    yield b"HTTP/1.0 %d X\r\n\r\n" % next(pieces)
    yield from pieces


def cut_short(pieces):
    yield b"HTTP/1.0 %d X\r\n\r\n" % next(pieces)
    body = b"".join(pieces)
    yield body[:body.index(b"}") + 1] + b"\n" if b'"k1' in body and len(body) > 9999 else body[:-1]


def own_page(_):
    yield b"HTTP/1.0 200 OK\r\nContent-Length: 14\r\n\r\n<p>Sign in</p>"


@contextlib.contextmanager
def proxy(cluster, frame):
    """Yields its URL. frame(status, then the pieces of the body) yields the bytes that the client gets."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with Node(cluster, 0).request(self.command, self.path, data=body, headers=dict(self.headers), stream=True) as answer:
                def pieces():
                    yield answer.status_code
                    yield from answer.iter_content(1 if self.path.endswith("events") else 999)
                with contextlib.suppress(OSError):
                    for part in frame(pieces()):
                        self.wfile.write(part)
            self.close_connection = frame is not in_chunks or self.path.endswith("events")

        def finish(self):
            """Without the alert that closes TLS, a body of unknown length counts as cut short (RFC 9112, 9.8)."""
            super().finish()
            with contextlib.suppress(OSError):
                self.connection.unwrap()

        do_POST = do_PUT = do_DELETE = do_GET
        disable_nagle_algorithm = True

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*cluster.cert)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.mark.slow
@pytest.mark.parametrize("frame", [in_chunks, until_close])
def test_all_commands(site, frame):
    with proxy(site, frame) as url:
        assert exported(site, "default", urls=[url]) == VALUES
        assert "1 items" in run(site, "import", stdin=lines({"k1": VALUES["k1"]}), urls=[url]).stderr
        assert run(site, "get", "k1", urls=[url]).stdout == VALUES["k1"] + "\n"
        assert "RF-ITEM-NOT-FOUND" in run(site, "get", "none", urls=[url], code=2).stderr
        assert json.loads(run(site, "status", "-o", "json", urls=[url]).stdout)["nodes"][0]["name"] == "n1"


def test_events_in_chunks(site):
    done = threading.Event()

    def make_events():
        while not done.wait(0.2):
            site.nodes[0].request("GET", "/admin/v1/tokens")
    threading.Thread(target=make_events, daemon=True).start()
    with proxy(site, in_chunks) as url, subprocess.Popen(["timeout", "30", BIN / "ringfort", "events"], env=environment(site, [url]),
                                                         stdout=subprocess.PIPE, text=True) as reader:
        line = reader.stdout.readline()
        reader.terminate()
    done.set()
    assert line.startswith("time=") and " event=" in line


def test_bench_in_chunks(site):
    with proxy(site, in_chunks) as url:
        run(site, "bench", "--path", "/health/live", "--requests", "20", "--connections", "1", urls=[url])


@pytest.mark.parametrize("frame", [cut_short, own_page])
def test_no_success_without_a_whole_answer(site, frame):
    """The export goes on with the next node."""
    with proxy(site, frame) as url:
        for words in (("get", "k1"), ("status", "-o", "json")):
            assert "incomplete, or not from a Ringfort node" in run(site, *words, urls=[url], code=69).stderr
        done = run(site, "export", urls=[url, site.nodes[0].url])
    assert "incomplete" in done.stderr and len(done.stdout.splitlines()) == len(VALUES)


def test_libcurl_repeats_no_request(site, tmp_path):
    """libcurl would send a request again when its kept connection ends without an answer. Only the command may, and it takes the next node."""
    refusal = {"code": "RF-RATE-LIMITED", "detail": "refused"}
    with answering(site, tmp_path, [(429, {"Retry-After": "1"}, refusal), None, (403, {}, refusal)]) as (urls, asked):
        run(site, "import", stdin=lines({"k": "v"}), urls=urls, code=1)
    assert asked[0][0] == asked[1][0] != asked[2][0]
