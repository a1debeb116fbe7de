"""Helpers for tests of edge cases: raw TLS connections, certificates made with openssl, single server processes."""
import json
import os
import pathlib
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
import time

from harness.cluster import BIN, Cluster, clear_tls_errors, until


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def run(*words):
    subprocess.run(words, check=True, capture_output=True)


def make_ca(folder, name="foreign CA"):
    """Creates an unknown certificate authority and returns its folder."""
    folder.mkdir(parents=True, exist_ok=True)
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
        "-subj", f"/CN={name}", "-addext", "keyUsage=critical,keyCertSign,cRLSign", "-keyout", folder / "ca.key", "-out", folder / "ca.crt")
    return folder


def make_cert(ca, uri, out, days=2, hosts="DNS:localhost,IP:127.0.0.1"):
    """Creates a certificate with the SAN URI and its key, signed by the CA in that folder. Returns both paths."""
    crt, key = out.with_suffix(".crt"), out.with_suffix(".key")
    names = out.with_suffix(".ext")
    names.write_text(f"subjectAltName=URI:{uri},{hosts}\nextendedKeyUsage=serverAuth,clientAuth\n")
    run("openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
        "-keyout", key, "-out", out.with_suffix(".csr"))
    # `openssl x509` of version 3.0 takes no dates, and that of 3.5 no negative days.
    with tempfile.TemporaryDirectory() as records:
        config = pathlib.Path(records, "ca.conf")
        config.with_name("index").touch()
        config.write_text(f"[ca]\ndefault_ca=d\n[d]\ndatabase={records}/index\nnew_certs_dir={records}\nrand_serial=yes\ndefault_md=sha256\n"
                          "policy=p\n[p]\ncommonName=supplied\n")
        run("openssl", "ca", "-batch", "-notext", "-config", config, "-in", out.with_suffix(".csr"), "-cert", ca / "ca.crt", "-keyfile", ca / "ca.key",
            "-enddate", time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400)), "-extfile", names, "-out", crt)
    return crt, key


class Raw:
    """A TLS connection on which the test controls every byte."""

    def __init__(self, port, ca, cert=None, version=None, source=None):
        self.ca = ca
        context = ssl.create_default_context(cafile=str(ca))
        context.check_hostname = False
        if cert:
            context.load_cert_chain(*map(str, cert))
        if version:
            context.maximum_version = version
        self.socket = context.wrap_socket(socket.create_connection(("127.0.0.1", port), timeout=30, source_address=source and (source, 0)))
        self.kept = b""

    def send(self, data):
        self.socket.sendall(data.encode() if isinstance(data, str) else data)
        return self

    def more(self):
        clear_tls_errors()
        try:
            data = self.socket.recv(65536)
        except (ConnectionError, ssl.SSLError):
            data = b""
        self.kept += data
        return bool(data)

    def response(self, head=False):
        """Returns (status, headers, body) of the next response, or None when the connection ends first."""
        while b"\r\n\r\n" not in self.kept:
            if not self.more():
                return None
        top, self.kept = self.kept.split(b"\r\n\r\n", 1)
        first, *lines = top.decode().split("\r\n")
        headers = {k.lower(): v for k, v in (line.split(": ", 1) for line in lines)}
        size = 0 if head else int(headers["content-length"])
        while len(self.kept) < size:
            if not self.more():
                return None
        body, self.kept = self.kept[:size], self.kept[size:]
        return int(first.split()[1]), headers, json.loads(body) if body.startswith(b"{") else body

    def closed(self):
        """Returns whether the other side closes the connection without sending more."""
        while self.more():
            pass
        return self.kept == b""

    def reset(self):
        """Ends the connection as a client does that has crashed."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.close()

    def close(self):
        self.socket.close()


# ---- Peer frames -----------------------------------------------------------------------------

def crc32c_entry(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc


CRC32C = [crc32c_entry(byte) for byte in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC32C[(crc ^ byte) & 255]
    return crc ^ 0xFFFFFFFF


def frame(kind, body, fields=b"", request_id=0, hlc=0, wall_ms=0):
    """Builds a frame as in src/format/doc/frame.md. `fields` follow the common fields."""
    fields = struct.pack("<QQQ", request_id, hlc, wall_ms) + fields
    rest = struct.pack("<HH", kind, len(fields)) + fields + body
    return struct.pack("<II", len(rest) + 8, crc32c(rest)) + rest


def frames(raw, count):
    """Yields the next frames of a connection as (kind, fields)."""
    while count:
        while len(raw.kept) < 12 or len(raw.kept) < struct.unpack_from("<I", raw.kept)[0]:
            assert raw.more(), "the connection goes on"
        size, _, kind, fields = struct.unpack_from("<IIHH", raw.kept)
        one, raw.kept = raw.kept[12:12 + fields], raw.kept[size:]
        yield kind, one
        count -= 1


def hello(name, cluster="dev", node=0x7700, versions=(1, 1), features=0xffffffff):
    name, cluster = name.encode(), cluster.encode()
    return frame(1, struct.pack("<HHQ", *versions, node) + struct.pack("<H", len(name)) + name
                 + struct.pack("<H", len(cluster)) + cluster + struct.pack("<I", features))


# ---- Server processes ------------------------------------------------------------------------

class Process:
    """Runs a ringfortd until the end of the `with` block."""

    def __init__(self, config, log):
        self.log_path = log
        self.process = subprocess.Popen([BIN / "ringfortd", "--config", config],
                                        stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=open(log, "wb"))

    def __enter__(self):
        return self

    def log(self):
        return self.log_path.read_text()

    def wait_log(self, text):
        return until(lambda: text in self.log(), f"'{text}' in {self.log_path}:\n{self.log()}")

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGKILL)
        self.process.wait()


def start_fails(config):
    """Runs ringfortd until it exits. Returns (exit code, output)."""
    done = subprocess.run([BIN / "ringfortd", "--config", config], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stderr


def reconfigure(node, settings):
    """Stops the node, and starts it again with these settings."""
    node.stop()
    node.configure(settings)
    node.start()


def one_node(settings=None, start=True):
    return Cluster(1, settings, start=start)


def options(node, **more):
    return {"http2": True, "base_url": node.url, "verify": str(node.cluster.dir / "ca.crt"), "timeout": 60, "trust_env": False,
            "headers": {"Authorization": f"Bearer {node.cluster.token}"}, **more}


def refused(shared, cert, say, reason, version=None):
    """Connects to a peer port, sends the HELLO, and expects a closed connection and the reason in the log."""
    node = shared.nodes[0]
    before = len(node.log())
    try:
        raw = Raw(node.peer_port, shared.dir / "ca.crt", cert, version)
        raw.send(say)
        while raw.more():
            pass
        raw.close()
    except (ssl.SSLError, ConnectionError):
        pass
    until(lambda: reason in node.log()[before:], f"'{reason}' in the log")
    line = next(one for one in node.log()[before:].splitlines() if reason in one)
    assert "level=warn" in line and "remote=127.0.0.1:" in line
    node.sees("n1", "n2", "n3")
