"""Which addresses a request may go to, and in which order: replicas of its key come first, and a `local` table allows only one region."""
from __future__ import annotations

import random
import time
from typing import Any

from ._http import Response, origin
from ._messages import NO_RESPONSE, Pause, Request, Steps, _bytes, _some
from ._names import Names
from ._nodes import Nodes
from ._ring import Ring

RING_S = 60.0  # how long a routing client caches the ring, which also shows which nodes are alive
REGIONS_S = 600.0  # the same for other clients, which only need to know whether a table is `local`
RETRY_S = 1.0
RING_PAUSES_S = (0.005, 0.01, 0.02, 0.03, 0.05)  # the pauses of a write that waits while another call reads the ring
NAME_PAUSES_S = (0.001, 0.002, 0.004, 0.008, 0.015, 0.03, 0.04)  # the pauses of a call that waits for the lookup of the first URL


def _url_of(node: dict[str, Any]) -> str:
    return f"https://{node['client']}"


def _endpoints(url: str) -> set[tuple[str, int]]:
    """Returns the hosts and ports under which the ring may list the node at this URL."""
    node = origin(url)
    return {(node.tls_name, node.port), (node.address, node.port)}


class Routes:
    """`urls` are those that the application gave. All other URLs here stand for single addresses (see _names.py)."""

    def __init__(self, urls: list[str], uses_advertised: bool, nodes: Nodes) -> None:
        self.urls, self._uses_advertised, self._nodes, self.names = urls, uses_advertised, nodes, Names()
        self.due: dict[str, float] = {}  # the earliest time to reread the ring, by table; "" is the list of members
        self._members: list[dict[str, Any]] = []  # the nodes of the last ring
        self._advertised: list[str] = []  # with `route`: the URLs of the members in the client's region
        self._rings: dict[str, Ring] = {}  # by table
        self._regions: dict[str, str | None] = {}  # by table: the region that its requests must stay in, or None
        self._unanswered: set[str] = set()  # tables whose ring has been requested but not received
        self._one_region_until = 0.0
        # These are derived from the URLs, their addresses and the members, for this version of `names`.
        self._version: object = None
        self._given: list[str] = []
        self._all: list[str] = []
        self._urls_of: dict[str, list[str]] = {}  # by a member's client address, for the members that the client may use
        self.names.track(urls)

    def _derive_urls(self) -> None:
        version, expand = self.names.version, self.names.expand
        given = [address for url in self.urls for address in expand(url)]
        urls_of, endpoints = {}, {url: _endpoints(url) for url in given}
        for member in self._members:
            url = _url_of(member)
            same = [one for one in given if not endpoints[one].isdisjoint(_endpoints(url))]
            usable = expand(url) if self._uses_advertised else same
            for one in (*same, *usable):
                self._nodes.of[one].region = member.get("region")
            if usable:
                urls_of[member["client"]] = usable
        everything = list(dict.fromkeys([*given, *(address for url in self._advertised for address in expand(url))]))
        for url in set(self._all).difference(everything):
            self._nodes.forget(url)
        self._given, self._all, self._urls_of, self._version = given, everything, urls_of, version

    def has_choice(self) -> bool:
        return len(self._all) > 1

    def urls_for(self, request: Request) -> list[str]:
        """Returns the URLs that may receive the request, in order of preference. There are none until a name has been resolved."""
        if self.names.version is not self._version:
            self._derive_urls()
        urls, region = [*request.nodes, *self._all], self._regions.get(request.table)
        return urls if region is None else [url for url in urls if self._nodes.of[url].region == region] or self._unplaced_or(urls)

    def _unplaced_or(self, urls: list[str]) -> list[str]:
        """If no address is known to be in the client's region, its name has new addresses. Those known to be elsewhere are the last resort."""
        return [url for url in urls if self._nodes.of[url].region is None] or urls

    def unplaced(self, table: str) -> list[str]:
        """Returns the URLs whose region must be looked up, because the ring lists their nodes under other addresses."""
        return [] if self._regions.get(table) is None else [url for url in self._given if self._nodes.of[url].region is None]

    def _take_members(self, ring: dict[str, Any]) -> None:
        self._members = sorted((node for node in ring["nodes"] if node.get("state") != "left"), key=lambda node: (not node["alive"], random.random()))
        if self._uses_advertised:
            self._advertised = [_url_of(node) for node in self._members if node.get("region") == ring.get("region")]
            self.due[""] = time.monotonic() + RING_S
        self.names.track([*self.urls, *(map(_url_of, self._members) if self._uses_advertised else ())])
        self.names.refresh()
        self._derive_urls()

    def _take_ring(self, table: str, response: Response) -> None:
        ring = response.body
        self._take_members(ring)
        self._nodes.of[response.url].region = ring.get("region")
        self._regions[table] = (self._regions.get(table) or ring.get("region")) if "local_to" in ring else None
        if all(node.get("region") == ring.get("region") for node in ring["nodes"]):
            self._one_region_until = time.monotonic() + REGIONS_S

    def _may_stray(self, table: str) -> bool:
        """Could the URLs lead to several regions? So could a name that has not been resolved yet."""
        return bool(table) and (len(self.urls) > 1 or len(self._given) != 1) and time.monotonic() >= self._one_region_until

    def _may_route(self, table: str) -> bool:
        """True if the ring can help to choose a node. It cannot if it lists none of the client's addresses, as with proxies."""
        return self._uses_advertised or (bool(table) and len(self._given) > 1 and bool(self._urls_of))

    def _read_ring(self, table: str, prepares_write: bool, is_duplicate: bool = False) -> Steps[None]:
        """Any number of calls may start a duplicate of another call's read, so those wait in the queue."""
        self._unanswered.add(table)
        self.due[table] = time.monotonic() + RETRY_S
        response = yield Request("GET", "/api/v1/ring", _some(table=table or None), table=table, prepares_write=prepares_write,
                                 skips_queue=not is_duplicate, is_obsolete=(lambda: table in self._regions) if is_duplicate else None)
        if response is NO_RESPONSE:
            return
        if "nodes" in response.body:
            self._take_ring(table, response)
            self.due[table] = time.monotonic() + (RING_S if self._may_route(table) else REGIONS_S)
            if table and self._may_route(table):
                self._rings[table] = Ring(response.body)
        elif not response.body.get("retryable") and response.status_code != 401:  # for example, a gateway may block this route
            self._regions.setdefault(table, None)
            if not self._uses_advertised and response.body.get("code") != "RF-TABLE-NOT-FOUND":
                self.due[table] = time.monotonic() + REGIONS_S
        self._unanswered.discard(table)

    def _lacks_first_ring(self, table: str) -> bool:
        return table in self._unanswered and table not in self._regions and self._may_stray(table)

    def _await_first_ring(self, table: str) -> Steps[None]:
        """Waits briefly for the ring that another call has requested, which may have ended since. Without the
        ring, a write could be retried in another region, and count twice."""
        for seconds in RING_PAUSES_S:
            yield Pause(seconds)
            if not self._lacks_first_ring(table):
                return
        yield from self._read_ring(table, prepares_write=True, is_duplicate=True)

    def _await_first_name(self) -> Steps[None]:
        """Waits briefly for the lookup of the first URL, which is the preferred one and may decide the client's region."""
        for seconds in NAME_PAUSES_S:
            if not self.names.is_new(self.urls[0], sum(NAME_PAUSES_S)):
                break
            yield Pause(seconds)
        self._derive_urls()

    def _prefer_replicas(self, request: Request, ring: Ring) -> None:
        if not self._uses_advertised and ring.universal.issuperset(self._urls_of):
            return
        request.replicas, clients = ring.replicas(_bytes(request.key))
        request.nodes = [url for client in clients for url in self._urls_of.get(client, ())]
        if request.method == "PATCH":  # updates keep the ring's order, since one coordinator can combine their writes
            return
        if self._uses_advertised:
            random.shuffle(request.nodes)
        else:
            request.nodes = [url for url in self._given if url in request.nodes]

    def prepare(self, request: Request, tables: list[str]) -> Steps[None]:
        """Sets the request's `table`, `tables` and `nodes`. Updates and conditional writes need no region, because a `local` table rejects them."""
        self.names.refresh()
        if self.names.version is not self._version:
            yield from self._await_first_name()
        request.tables = tables
        for table in tables:
            if time.monotonic() >= self.due.get(table, 0) and (self._may_route(table) or self._may_stray(table)):
                yield from self._read_ring(table, request.is_write)
            elif request.is_write and not request.needs_agreement and self._lacks_first_ring(table):
                yield from self._await_first_ring(table)
            if self._regions.get(request.table) is None:
                request.table = table
            if request.is_write and not request.needs_agreement and table not in self._regions and self._may_stray(table):
                request.goes_alone = True  # the ring is unknown, and an idempotency key is valid in one region only
        if request.key and (ring := self._rings.get(request.table)):
            self._prefer_replicas(request, ring)

    def check(self, request: Request, response: Response) -> None:
        """Schedules a new read of the ring if the response shows that the key's replicas have changed."""
        if request.replicas and (names := response.header("Ringfort-Replicas")) and not set(names.split(",")).issubset(request.replicas):
            self.due[request.table] = min(self.due[request.table], time.monotonic() + RETRY_S)
