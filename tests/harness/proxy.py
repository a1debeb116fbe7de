"""A proxy in front of a cluster, whose rule may drop, delay, double or answer each request."""
import contextlib
import dataclasses
import http.client
import http.server
import json
import ssl
import threading
import urllib.parse

from harness.cluster import free_ports
from harness.edge import make_cert

LOCK = threading.Lock()  # of the certificate's files


@dataclasses.dataclass
class Answer:
    status: int
    body: bytes
    headers: dict = dataclasses.field(default_factory=dict)


def problem(status, code, headers=None, **members):
    return Answer(status, json.dumps({"code": code, "detail": "said by the proxy", **members}).encode(), headers or {})


def is_probe(target):
    """True if a client only checks the node's health. Clients of 0.4.0 do that by reading a key that ends in ringfort-probe."""
    return "ringfort-probe" in target or target.startswith(("/api/v1/probe", "/health/"))


def refusing_keys(rule):
    """The rule behind a node that refuses the idempotency key of an update or a condition, as one of 0.4.0 does beside an older member."""
    def refuse(request):
        if "idempotency-key" in request.headers and (request.method == "PATCH" or {"if-match", "if-none-match"} & set(request.headers)):
            return problem(400, "RF-BAD-REQUEST", detail="this write takes no Idempotency-Key", retryable=False, write_outcome="not_applied")
        return rule(request)
    return refuse


@dataclasses.dataclass
class Request:
    proxy: "Proxy"
    method: str
    target: str
    headers: dict
    body: bytes
    connection: int = 0  # the number of the client's connection to the proxy

    @property
    def route(self):
        """The last part of the path."""
        return urllib.parse.urlsplit(self.target).path.rpartition("/")[2]

    @property
    def query(self):
        return dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.target).query))

    def forward(self):
        """The answer of the first node that gives one."""
        for node in list(self.proxy.nodes or self.proxy.cluster.nodes):
            connection = http.client.HTTPSConnection("127.0.0.1", node.port, context=self.proxy.trust, timeout=60)
            try:
                connection.request(self.method, self.target, self.body, self.headers)
                answer = connection.getresponse()
                return Answer(answer.status, answer.read(), {name: value for name, value in answer.getheaders()
                                                             if name.lower() not in ("content-length", "connection")})
            except (OSError, http.client.HTTPException):
                continue
            finally:
                connection.close()
        return None


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def setup(self):
        super().setup()
        with self.server.counting:
            self.server.n_opened += 1
            self.number = self.server.n_opened
        self.server.open.add(self.number)
        self.server.before_handshake()

    def finish(self):
        self.server.open.discard(self.number)
        super().finish()

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = Request(self.server, self.command, self.path, {name.lower(): value for name, value in self.headers.items()}, body, self.number)
        noted, rule = (self.server.probes, self.server.probe_rule) if is_probe(self.path) else (self.server.requests, self.server.rule)
        noted.append(request)
        answer = rule(request)
        if answer is None:
            self.close_connection = True
            return
        self.send_response_only(answer.status)
        for name, value in {**answer.headers, "Content-Length": len(answer.body)}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(answer.body)
    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET


class Proxy(http.server.ThreadingHTTPServer):
    """`rule(request)` returns an Answer, or None to end the connection without one. Probes have `probe_rule`, and are noted apart from
    the other `requests`. With `nodes`, it stands in front of only those. With `name`, its URL and its certificate have only that DNS name.
    `n_opened` counts the connections of clients, and `open` has the numbers of those that are still open.
    Each new connection waits for `before_handshake()`."""
    daemon_threads, request_queue_size = True, 256

    def __init__(self, cluster, nodes=None, address=("127.0.0.1", 0), name=None):
        super().__init__(address, Handler)
        self.n_opened, self.open, self.counting = 0, set(), threading.Lock()
        self.cluster, self.requests, self.rule, self.before_handshake = cluster, [], Request.forward, lambda: None
        self.nodes, self.probes, self.probe_rule = nodes, [], Request.forward
        self.url = f"https://{name or address[0]}:{self.server_port}"
        self.trust = ssl.create_default_context(cafile=cluster.dir / "ca.crt")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with LOCK:
            context.load_cert_chain(*make_cert(cluster.dir, "ringfort://dev/role/site", cluster.dir / f"proxy-{self.server_port}",
                                               **({"hosts": f"DNS:{name}"} if name else {})))
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()

    def handle_error(self, *_):
        """Clients give up and are killed. A rule that fails shows as a dropped request."""

    def __exit__(self, *error):
        self.shutdown()
        self.server_close()


class Doors(contextlib.ExitStack):
    """A proxy in front of each node. A client chooses its node, so a fault strikes at the proxy that a request comes to.
    With `name`, they share a port on different loopback addresses, and so one URL."""

    def __init__(self, cluster, name=None):
        super().__init__()
        port = free_ports(1) if name else 0
        self.proxies = [self.enter_context(Proxy(cluster, [node], (f"127.0.0.{11 + node.number if name else 1}", port), name)) for node in cluster.nodes]
        self.urls = [proxy.url for proxy in self.proxies]
        self.hung, self.held, self.over, self.choosing = None, [], threading.Event(), threading.Lock()
        self.callback(self.over.set)

    def follow(self, rule):
        """Also for probes."""
        for proxy in self.proxies:
            proxy.rule = proxy.probe_rule = rule

    def hold(self, request):
        """A rule that never answers."""
        self.held.append(request)
        self.over.wait()

    def hang_at(self, is_cause, otherwise=Request.forward):
        """The first proxy that gets such a request is `hung`, and answers nothing from then on."""
        def rule(request):
            with self.choosing:
                if not self.hung and not is_probe(request.target) and request.route != "ring" and is_cause(request):
                    self.hung = request.proxy
            return self.hold(request) if request.proxy is self.hung else otherwise(request)
        self.follow(rule)

    def seen(self, method):
        return [request for proxy in self.proxies for request in proxy.requests if request.method == method]
