"""Requests that stay open: the stream of events, and watches."""
import contextlib
import socket
import ssl
import threading

from harness.cluster import until
from harness.edge import Raw


def follow(cluster, token=None, headers="", before=""):
    one = Raw(cluster.nodes[0].port, cluster.dir / "ca.crt")
    return one.send(f"{before}GET /admin/v1/events HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {token or cluster.token}\r\n{headers}\r\n")


def read_until(one, text):
    until(lambda: text.encode() in one.kept or not one.more(), f"'{text}' comes")
    assert text.encode() in one.kept, one.kept
    return one.kept.decode()


class Waiting:
    """A request that waits, on a connection of its own. `done` is set when its answer has come."""
    def __init__(self, node, key, after, wait="60s", table="default"):
        context = ssl.create_default_context(cafile=node.cluster.dir / "ca.crt")
        self.socket = context.wrap_socket(socket.create_connection(("127.0.0.1", node.port)), server_hostname="127.0.0.1")
        self.socket.sendall(f"GET /api/v1/tables/{table}/items/{key}?wait={wait}&after={after} HTTP/1.1\r\nHost: x\r\n"
                            f"Authorization: Bearer {node.cluster.token}\r\n\r\n".encode())
        self.answer, self.done = b"", threading.Event()
        self.thread = threading.Thread(target=self.receive, daemon=True)
        self.thread.start()

    def receive(self):
        with contextlib.suppress(OSError):
            self.answer = self.socket.recv(65536)
        self.done.set()

    def status(self, seconds=25):
        """Below the time after which the item is read again without a notice."""
        assert self.done.wait(seconds), "no answer"
        return int(self.answer.split()[1])
