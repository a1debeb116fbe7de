"""What the tests of the shipped clients share: programs in Node.js, and servers with fixed answers."""
import contextlib
import http.server
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import threading
import time

from harness.cluster import ROOT
from harness.edge import make_cert
from harness.proxy import is_probe


def run(cluster, code, sources=ROOT, **options):
    """Runs the code in Node with a client of these sources, named `store`. Returns what it gives to `show`."""
    urls = json.dumps([node.url for node in cluster.nodes])
    script = f"""import * as ringfort from {json.dumps(str(sources / "clients/js/ringfort.js"))};
const {{ Client, Conflict, RingfortError }} = ringfort;
import {{ readFileSync }} from "node:fs";
const options = {{ token: "{cluster.token}", ca: readFileSync("{cluster.dir}/ca.crt"), ...{json.dumps(options)} }};
const store = new Client({urls}, options);
const shown = [], show = (...values) => shown.push(...values);
{code}
store.close();
console.log(JSON.stringify(shown));"""
    done = subprocess.run(["node", "--input-type=module"], input=script, text=True, capture_output=True, timeout=120)
    assert done.returncode == 0 and not done.stderr, done.stderr
    return json.loads(done.stdout.splitlines()[-1])


ITEM = {"key": "a", "value": "MQ==", "version": "1"}
REFUSED = {"retryable": False, "write_outcome": "not_applied"}
DOUBTS = [  # of three puts and a batch; None: the connection ends without an answer
    (503, {}, {**REFUSED, "retryable": True}), (507, {}, REFUSED),
    (504, {}, {"retryable": True, "write_outcome": "unknown"}), (507, {}, REFUSED),
    None, (507, {}, REFUSED),
    None, (200, {}, {"results": [{"status": 507, "body": REFUSED}]})]
OUTCOMES = ["not_applied", "unknown", "unknown", "unknown"]  # of DOUBTS
ANSWERS = [  # of nodes, and of proxies before them: status, header, body
    (429, {"Retry-After": "1"}, {"retryable": True}), (408, {}, {"retryable": True}), (201, {}, ITEM),  # put
    (200, {}, None),  # put: nobody knows whether a node has it
    (502, {}, None), (200, {}, ITEM),  # get
    (200, {"ETag": '"1"'}, ITEM), (304, {}, None), (200, {"ETag": '"2"'}, {**ITEM, "version": "2"})]  # watch, while a node stops


@contextlib.contextmanager
def answering(cluster, folder, answers):
    """Two servers that give the answers, one after the other. Yields their URLs, and a list of requests: (port, time, Idempotency-Key).
    A problem without a code gets one, as from a node. Probes and questions for the ring are refused, and not noted."""
    asked = []

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if is_probe(self.path) or self.path.startswith("/api/v1/ring"):
                answer = (403, {}, {"code": "RF-FORBIDDEN", "retryable": False})
            else:
                answer = answers[len(asked)]
                asked.append((self.server.server_port, time.monotonic(), self.headers["Idempotency-Key"]))
            if answer is None:
                self.close_connection = True
                return
            status, headers, body = answer
            text = json.dumps({"code": "RF-SCRIPTED", **body} if status >= 400 else body).encode() if body else b""
            self.send_response(status)
            for name, value in {**headers, "Content-Length": len(text)}.items():
                self.send_header(name, str(value))
            self.end_headers()
            self.wfile.write(text)
        do_GET = do_PATCH = do_POST

        def log_message(self, *_):
            pass

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*make_cert(cluster.dir, "ringfort://dev/role/site", folder / "site"))
    servers = [http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) for _ in range(2)]
    for server in servers:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
    try:
        yield [f"https://127.0.0.1:{server.server_port}" for server in servers], asked
    finally:
        for server in servers:
            server.shutdown()
            server.server_close()


def check_asked(asked):
    """Whom the client has asked for ANSWERS, and when."""
    assert len(asked) == len(ANSWERS)
    ports, times, keys = zip(*asked, strict=True)
    assert keys[0] and keys[0] == keys[1] == keys[2], "D17: all tries are one write"
    assert keys[3] and keys[3] != keys[0], "the next write is another one"
    assert ports[1] == ports[0] and times[1] - times[0] >= 1, "429: the same node, after Retry-After"
    assert ports[2] != ports[1] and ports[5] != ports[4], "another node"
    assert ports[8] != ports[7], "a node that stops does not wait: another one"


@contextlib.contextmanager
def silent():
    """The URL of a machine that does not answer."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"https://127.0.0.1:{server.getsockname()[1]}"


def install(client, folder, **environment):
    """Runs the command in a client's README, in a folder with a copy of the client."""
    shutil.copytree(ROOT / "clients" / client, folder / "clients" / client)
    command = re.search(r"```sh\n(.*?)```", (ROOT / "clients" / client / "README.md").read_text(), re.S)[1]
    done = subprocess.run(["sh", "-ec", command], cwd=folder, env={"PATH": os.environ["PATH"], "HOME": folder, **environment},
                          text=True, capture_output=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr


def options(cluster, **more):
    """With `token=None` there is no token, so that a client takes its credential from the environment."""
    given = {"urls": [node.url for node in cluster.nodes], "token": cluster.token, "ca": str(cluster.dir / "ca.crt"), **more}
    return {name: value for name, value in given.items() if (name, value) != ("token", None)}
