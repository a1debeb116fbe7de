"""S3 servers on loopback for the tests of backups: moto, `rclone serve s3`, and a proxy that checks signatures and makes faults."""
import base64
import contextlib
import hashlib
import hmac
import http.client
import http.server
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import threading
import urllib.parse
import xml.etree.ElementTree as ET

from harness.cluster import free_ports, until

MOTO = pathlib.Path(__file__).parents[2] / "build/moto/bin/python"
BUCKET, KEY_ID, SECRET = "my.backups", "AKIARINGFORTTEST", "s3cr3t/of+the:tests-0123456789"


def settings(endpoint, **more):
    """The variables for a command. They undo those of whoever runs the tests, and always name a server on loopback."""
    assert "127.0.0.1:" in endpoint
    return {**{name: "" for name in os.environ if name.startswith("AWS_")}, "AWS_SHARED_CREDENTIALS_FILE": "/nonexistent/credentials",
            "AWS_CONFIG_FILE": "/nonexistent/config", "AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET, **more}


def send(port, method, target, body=b"", headers=None):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        connection.request(method, target, body, headers or {})
        answer = connection.getresponse()
        return answer.status, answer.read()


class Server:
    """A process with the bucket BUCKET. Tests reach its objects with keys, get, put and delete."""
    def start(self, *line, **more):
        self.url = f"http://127.0.0.1:{self.port}"
        self.process = subprocess.Popen(line, stdout=subprocess.DEVNULL, **more)
        try:
            until(self.listens, f"{line} listens", 180)
        except BaseException:
            self.close()
            raise

    def listens(self):
        assert self.process.poll() is None, f"{self.process.args} has ended"
        with socket.socket() as one:
            return one.connect_ex(("127.0.0.1", self.port)) == 0

    def close(self):
        self.process.kill()
        self.process.wait()


class Moto(Server):
    def __init__(self):
        self.port = free_ports(1)
        self.start(MOTO, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(self.port), stderr=subprocess.DEVNULL, env={"MOTO_EC2_LOAD_DEFAULT_AMIS": "false"})
        self.ask("PUT", "")

    def ask(self, method, target, body=b""):
        """moto checks no signature, but learns the service from it."""
        headers = {"Authorization": f"AWS4-HMAC-SHA256 Credential={KEY_ID}/20270101/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=0",
                   "Content-Type": "application/octet-stream"}
        status, answer = send(self.port, method, f"/{BUCKET}{target}", body, headers)
        assert status < 300, answer
        return answer

    def keys(self, prefix):
        page = ET.fromstring(self.ask("GET", f"?list-type=2&max-keys=100000&prefix={urllib.parse.quote(prefix)}"))
        return {one.findtext("{*}Key"): int(one.findtext("{*}Size")) for one in page.findall("{*}Contents")}

    def get(self, key):
        return self.ask("GET", "/" + urllib.parse.quote(key))

    def put(self, key, body):
        self.ask("PUT", "/" + urllib.parse.quote(key), body)

    def delete(self, key):
        self.ask("DELETE", "/" + urllib.parse.quote(key))


class Rclone(Server):
    """Serves a folder. With `largest` it cannot write a larger file, as if its disk were full."""
    def __init__(self, folder, largest="unlimited"):
        self.port, self.folder = free_ports(1), folder / BUCKET
        self.folder.mkdir(parents=True, exist_ok=True)
        self.start("prlimit", f"--fsize={largest}", shutil.which("rclone"), "serve", "s3", folder, "--addr", f"127.0.0.1:{self.port}",
                   "--auth-key", f"{KEY_ID},{SECRET}", "--config", "", stderr=subprocess.DEVNULL, env={"HOME": str(folder)})

    def restart(self):
        """It remembers its folders, and so would miss a change of files."""
        self.close()
        self.start(*self.process.args, stderr=subprocess.DEVNULL, env={"HOME": str(self.folder.parent)})

    def keys(self, prefix):
        return {str(path.relative_to(self.folder)): path.stat().st_size for path in (self.folder / prefix).rglob("*") if path.is_file()}

    def get(self, key):
        return (self.folder / key).read_bytes()

    def put(self, key, body):
        (self.folder / key).write_bytes(body)
        self.restart()

    def delete(self, key):
        (self.folder / key).unlink()
        self.restart()


def error(status, code, more="", **headers):
    """A fault that answers with an error of S3."""
    return lambda request: request.answer(status, f'<?xml version="1.0"?>\n<Error><Code>{code}</Code>{more}</Error>'.encode(), **headers)


class Request(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *arguments):
        pass

    def answer(self, status, body=b"", length=None, **headers):
        self.send_response(status)
        for name, value in {"Content-Length": length or len(body), **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body)

    def forward(self, more=""):
        """Returns the status and the body of the real server's answer."""
        return send(self.server.behind.port, self.command, self.path + more, self.body, {k: v for k, v in self.headers.items() if k != "Expect"})

    def is_signed(self):
        """By the rules of Signature Version 4, with the checksums of the body."""
        scope, names, signature = re.fullmatch(rf"AWS4-HMAC-SHA256 Credential={KEY_ID}/(.*), ?SignedHeaders=(.*), ?Signature=(.*)",
                                               self.headers["Authorization"]).groups()
        path, _, query = self.path.partition("?")
        query = urllib.parse.urlencode(sorted(urllib.parse.parse_qsl(query)), quote_via=urllib.parse.quote)
        canonical = [self.command, urllib.parse.quote(urllib.parse.unquote(path)), query, *(f"{name}:{self.headers[name]}" for name in names.split(";")),
                     "", names, hashlib.sha256(self.body).hexdigest()]
        text = "\n".join(["AWS4-HMAC-SHA256", self.headers["X-Amz-Date"], scope, hashlib.sha256("\n".join(canonical).encode()).hexdigest()])
        key = f"AWS4{SECRET}".encode()
        for part in (*scope.split("/"), text):
            key = hmac.digest(key, part.encode(), "sha256")
        return (key.hex() == signature and {name.lower() for name in self.headers if name.lower().startswith("x-amz-")} <= set(names.split(";"))
                and (self.command != "PUT" or base64.b64decode(self.headers["Content-MD5"]) == hashlib.md5(self.body).digest()))

    def serve(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.line = f"{self.command} {urllib.parse.unquote(self.path)}"
        with self.server.lock:
            self.server.seen.append((self.line, self.headers))
            fault = next((fault for pattern, faults in self.server.rules if re.search(pattern, self.line) and (fault := next(faults, None))), None)
        if not self.is_signed():
            fault = error(403, "SignatureDoesNotMatch")
        if fault is None:
            self.answer(*self.forward())
        else:
            fault(self)

    do_GET = do_PUT = do_DELETE = serve


class Proxy(http.server.ThreadingHTTPServer):
    """Stands before a server. `seen` has the line and the headers of each request. `tls` is a certificate and its key."""
    request_queue_size = 128

    def __init__(self, behind, tls=None, handler=Request):
        super().__init__(("127.0.0.1", 0), handler)
        self.behind, self.rules, self.seen, self.lock = behind, [], [], threading.Lock()
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}"
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def on(self, pattern, faults):
        """The next requests whose line, such as "GET /bucket/key", has the pattern get one fault each: a function of the Request."""
        faults = iter(faults)
        self.rules.append((pattern, faults))
        return faults

    def count(self, pattern):
        return sum(bool(re.search(pattern, line)) for line, _ in self.seen)

    def close(self):
        self.shutdown()
        self.server_close()
