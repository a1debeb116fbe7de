"""HTTP/1.1 messages, without I/O. httptools parses the responses.

Complete HTTP libraries cost several times as much CPU time as the rest of a call, and some retry a DELETE automatically."""
from __future__ import annotations

import base64
import dataclasses
import functools
import json
import ssl
import time
import urllib.parse
from collections.abc import Callable
from typing import Any, NamedTuple

import httptools

HEAD_MAX = 1 << 20  # size limit of a response's headers
UNAVAILABLE = (502, 503, 504)  # the connection is closed after these, since a load balancer may lead a new one to a better node


class TransportError(Exception):
    """No complete response has arrived. The node may have received the request."""


class ConnectError(TransportError):
    """The node has certainly not received the request."""


class Origin(NamedTuple):
    """The parts of a node's URL."""

    tls: bool
    host: str
    port: int
    path: str
    headers: dict[str, str]
    address: str  # the IP address to connect to; see _names.py

    @property
    def tls_name(self) -> str:
        """The name for SNI and for verifying the certificate, neither of which has the final dot of an absolute DNS name."""
        return self.host.removesuffix(".")


@functools.lru_cache(maxsize=4096)
def origin(url: str) -> Origin:
    parts = urllib.parse.urlsplit(url)
    tls, host = parts.scheme == "https", (parts.hostname or "").encode("idna").decode()
    headers = {"Host": (f"[{host}]" if ":" in host else host) + (f":{parts.port}" if parts.port else ""), "User-Agent": "ringfort-python"}
    if parts.username or parts.password:  # for a proxy in front of the nodes
        user = urllib.parse.unquote_to_bytes(f"{parts.username}:{parts.password or ''}")
        headers["Authorization"] = f"Basic {base64.b64encode(user).decode()}"
    path = urllib.parse.quote(parts.path, safe="/%:@!$&'()*+,;=")
    return Origin(tls, host, parts.port or (443 if tls else 80), path, headers, parts.fragment or host)


def _quote(value: Any) -> str:
    if type(value) is str and value.isalnum() and value.isascii():
        return value
    return urllib.parse.quote_from_bytes(value if isinstance(value, bytes) else str(value).encode(), safe="")


def encode(url: str, method: str, path: str, params: dict[str, Any], body: Any, headers: dict[str, str]) -> bytes:
    """Returns the bytes of a request. `body` is encoded as JSON, unless it is None or bytes."""
    node = origin(url)
    headers = {**headers, **node.headers}
    if not "".join(headers.values()).isprintable():
        raise ConnectError("a header has a line break or another control character")
    content = b""
    if body is not None:
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers.setdefault("Content-Type", "application/json")
        headers["Content-Length"] = str(len(content))
    query = "&".join([f"{name}={_quote(value)}" for name, value in params.items()])
    lines = "\r\n".join(map(": ".join, headers.items()))
    return f"{method} {node.path}{path}{'?' if query else ''}{query} HTTP/1.1\r\n{lines}\r\n\r\n".encode() + content


@dataclasses.dataclass
class Response:
    status_code: int
    headers: dict[bytes, bytes]  # names in lower case
    content: bytes
    in_doubt: bool = False  # another attempt of the request may have been applied
    url: str = ""  # of the node that responded
    body: dict[str, Any] = dataclasses.field(default_factory=dict)  # see `judge`
    took_s: float = 0  # for all attempts, without the time in the queue

    def header(self, name: str) -> str:
        """The value, or "" if there is no such header."""
        return self.headers.get(name.lower().encode(), b"").decode("latin-1")


class Reader:
    """Turns the bytes of one connection into responses, one for each request. The methods `on_*` are called by the parser."""

    def __init__(self) -> None:
        self.reusable = False  # the last response is complete, and the connection may carry another request
        self._parser = httptools.HttpResponseParser(self)
        self._response: Response | None = None
        self._reset()

    def _reset(self) -> None:
        self._status, self._head_bytes = 0, 0
        self._headers: dict[bytes, bytes] = {}
        self._parts: list[bytes] = []

    @property
    def has_begun(self) -> bool:
        """True while the body of a response is arriving."""
        return self._status != 0

    def feed(self, data: bytes) -> Response | None:
        """Returns the response once it is complete. No data means that the connection has ended."""
        if not data:
            self.reusable = False
            if self._status < 200 or b"content-length" in self._headers or b"transfer-encoding" in self._headers:
                raise TransportError("the connection has ended without a complete response")
            return Response(self._status, self._headers, b"".join(self._parts))
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            self.reusable = False
            if self._response is None:
                raise TransportError(f"the response is not HTTP: {error}") from error
        response, self._response = self._response, None
        if response is None and self._status == 0:
            self._head_bytes += len(data)
            if self._head_bytes > HEAD_MAX:
                raise TransportError("the headers of the response are too long")
        return response

    def on_message_begin(self) -> None:
        self.reusable = False

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers[name.lower()] = value

    def on_headers_complete(self) -> None:
        self._status = self._parser.get_status_code()

    def on_body(self, part: bytes) -> None:
        self._parts.append(part)

    def on_message_complete(self) -> None:
        if self._status >= 200 and self._response is None:  # ignore interim and unsolicited responses
            self._response = Response(self._status, self._headers, b"".join(self._parts))
            self.reusable = self._parser.should_keep_alive() and self._status not in UNAVAILABLE
        self._reset()


class Try:
    """One attempt of a request, to one node. It fails if the node is silent for `timeout` seconds."""

    outcome: Response | TransportError | None = None  # set when the attempt has ended
    reader: Reader | None = None  # the reader of its connection, once it has one
    needs_new_connection = False
    work: Any = None  # this attribute and the next are managed by the pool
    wait: Any = None

    def __init__(self, url: str, tls: ssl.SSLContext, timeout: float, before_sending: Callable[[Try], None] = lambda _: None) -> None:
        self.url, self.tls, self.timeout, self.before_sending, self.began = url, tls, timeout, before_sending, time.monotonic()
        self.cancel: Callable[[], object] = lambda: None

    @property
    def is_sent(self) -> bool:
        """True if the node may have received the request."""
        return self.reader is not None
