"""The shipped Python client of any release under load, and a proxy that doubles requests and drops answers."""
import contextlib
import http.server
import importlib.util
import ssl
import sys
import threading
import time

from harness.clients import options
from harness.cluster import ROOT, Node, attempt
from harness.edge import make_cert
from harness.faultlib import TIMEOUT, Load, Op, check_linearizable, check_order, check_values, final_reads, rank


def client_of(sources):
    """The package `ringfort` of a tree of sources."""
    spec = importlib.util.spec_from_file_location(f"ringfort_{len(sys.modules)}", sources / "clients/python/ringfort/__init__.py")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


class ShippedLoad(Load):
    """Clients with their defaults. They take turns at being those of `sources`."""

    def __init__(self, cluster, sources=(ROOT,), urls=None, **kwargs):
        super().__init__(cluster, **kwargs)
        for number, client in enumerate(self.clients):
            client.module = client_of(sources[number % len(sources)])
            client.store = client.module.Client(**options(cluster, timeout=2 * TIMEOUT, **({"urls": urls} if urls else {})))

    def one(self, client, rng):
        kind, key = rng.choice(self.kinds), rng.choice(self.keys)
        op = Op(kind, key, f"{client.name}-{next(client.counter)}" if kind == "put" else None, client.name)
        try:
            item = client.store.put(key, op.value.encode()) if kind == "put" else client.store.get(key, "strong") if kind == "get" else client.store.delete(key)
            op.outcome, op.value, op.version = "ok", item and item.value.decode(), item and rank(item.version, False)
        except client.module.Error as error:
            op.status, op.outcome, op.why = error.status, error.write_outcome or "failed", str(error)
        op.end = time.monotonic()
        self.history.append(op)
        return op

    def __exit__(self, *error):
        super().__exit__(*error)
        for client in self.clients:
            client.store.close()

    def check(self, cluster):
        """As `check_history`, for clients that do not learn the versions of their deletes. No value is read under two versions."""
        final_reads(cluster, self.history, self.keys)
        for key in self.keys:
            ops = [op for op in self.history if op.key == key]
            check_values(ops)
            check_order(ops)
        versions = {(op.value, op.version) for op in self.history if op.version}
        assert len(versions) == len(dict(versions))
        check_linearizable(self.history)


@contextlib.contextmanager
def proxy(cluster, folder, treat):
    """Yields the URL of a proxy. treat(headers, send) returns the answer for the client, or None to end its connection.
    send(number) passes the request to that node, and returns its answer, or None if there is none."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self):
            self.nodes = [Node(cluster, node.number) for node in cluster.nodes]
            super().handle()

        def do_POST(self):
            method, path, headers = self.command, self.path, self.headers
            body = self.rfile.read(int(headers.get("Content-Length", 0)))
            answer = treat(headers, lambda number: attempt(self.nodes[number].request, method, path, data=body, headers=dict(headers)))
            if answer is None:
                self.close_connection = True
                return
            self.send_response_only(answer.status_code)
            for name, value in answer.headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(answer.content)
        do_GET = do_DELETE = do_PATCH = do_POST

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*make_cert(cluster.dir, "ringfort://dev/role/site", folder / "site"))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def offered_time(node, table="default"):
    """The node's Ringfort-Time for the table; 0: it offers none."""
    return int(node.get("none", table=table).headers.get("Ringfort-Time", 0))
