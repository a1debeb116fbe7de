"""DNS names in URLs. Each address of a name counts as a node, and is identified by the URL with the address as its fragment, such as
https://db.example.com:7443#10.0.0.1. The system's resolver blocks, so every lookup runs in a thread of its own."""
from __future__ import annotations

import ipaddress
import math
import random
import socket
import threading
import time
from collections.abc import Iterable

from ._http import origin

REFRESH_S = 30.0
RETRY_S = 1.0  # the shortest interval between background lookups of a name


def given_url(url: str) -> str:
    """Returns the URL without the address that its name was resolved to."""
    return url.partition("#")[0]


def _has_name(url: str) -> bool:
    try:
        ipaddress.ip_address(origin(url).host)
    except ValueError:
        return True
    return False


def _resolve(url: str) -> set[str]:
    node = origin(url)
    found = [address for *_, address in socket.getaddrinfo(node.host, node.port, type=socket.SOCK_STREAM)]
    return {f"{url}#{address[0]}" + (f"%{address[3]}" if len(address) > 3 and address[3] else "") for address in found}  # with an IPv6 zone


class _Name:
    def __init__(self) -> None:
        self.urls: list[str] = []  # one for each address, from the last successful lookup
        self.asked, self.due = -math.inf, -math.inf  # the start of the last lookup, and of the next one
        self.thread: threading.Thread | None = None

    @property
    def is_busy(self) -> bool:
        return self.thread is not None and self.thread.is_alive()  # a fork ends the thread


class Names:
    """The addresses of a client's URLs. `version` changes whenever they do."""

    def __init__(self) -> None:
        self.version: object = object()
        self.error: Exception | None = None  # why the last lookup has failed
        self._names: dict[str, _Name] = {}  # by URL
        self._due = math.inf

    def track(self, urls: Iterable[str]) -> None:
        """Sets the URLs whose addresses are needed."""
        self._names = {url: self._names.get(url) or _Name() for url in urls if _has_name(url)}
        self._due, self.version = -math.inf, object()

    def expand(self, url: str) -> list[str]:
        """Returns a URL for each known address of the URL's host."""
        name = self._names.get(url)
        return [url] if name is None else name.urls

    def refresh(self) -> None:
        """Starts the lookups that are due."""
        if self._due < math.inf and (now := time.monotonic()) >= self._due:
            for url, name in self._names.items():
                if now >= name.due:
                    self._start(url, name)
            self._due = min((name.due for name in self._names.values()), default=math.inf)

    def note_failure(self, url: str, failed: set[str]) -> None:
        """Brings the next lookup of a name forward if all its addresses have failed, since it may have moved."""
        name = self._names.get(given_url(url))
        if name and failed.issuperset(name.urls):
            name.due, self._due = name.asked + RETRY_S, -math.inf
            self.refresh()

    def resolve_missing(self) -> None:
        """Starts a lookup of each name that has no address."""
        for url, name in self._names.items():
            if not name.urls:
                self._start(url, name)

    def is_busy(self) -> bool:
        return any(name.is_busy for name in self._names.values())

    def is_new(self, url: str, seconds: float) -> bool:
        """True if the URL has no address yet, and a lookup of it has been running for less than `seconds`."""
        name = self._names.get(url)
        return name is not None and not name.urls and name.is_busy and time.monotonic() - name.asked < seconds

    def _start(self, url: str, name: _Name) -> None:
        name.due = time.monotonic() + RETRY_S
        if name.is_busy:
            return
        name.asked, thread = time.monotonic(), threading.Thread(target=self._look_up, args=(url, name), name="ringfort-resolver", daemon=True)
        try:
            thread.start()
            name.thread = thread
        except RuntimeError:  # the interpreter is shutting down
            self._look_up(url, name)

    def _look_up(self, url: str, name: _Name) -> None:
        """New addresses get random places, to spread clients over the nodes. The others keep their order, so that their connections stay in use."""
        try:
            found = _resolve(url)
        except (OSError, UnicodeError) as error:
            self.error = error
            return
        name.due = time.monotonic() + REFRESH_S
        if found and found != set(name.urls):
            urls = [one for one in name.urls if one in found]
            for one in found.difference(urls):
                urls.insert(random.randint(0, len(urls)), one)
            name.urls, self.version = urls, object()
