"""Retries and hedging: decides when and where a request is sent, and which response counts. docs/clients.md has the rules, which all clients share.
There is no I/O here. A pool performs the attempts, and the client waits for them between calls of `Call.advance`."""
from __future__ import annotations

import math
import random
import ssl
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from ._clock import Moment
from ._credentials import Credential, Credentials
from ._http import ConnectError, Response, TransportError, Try
from ._messages import DeadlineExceeded, Error, Request, judge, no_response
from ._names import given_url
from ._nodes import FIRST_DELAY_S, PROBE_S, Nodes
from ._routes import Routes

if TYPE_CHECKING:
    from ._tracing import Trace

LARGE = 64 << 10  # a request with more bytes may take long to send
LOOK_S = (0.02, 0.25)  # the shortest and longest interval at which a slow call checks its node
REPEAT_S = 300  # a write in doubt is not retried after this long, since nodes forget its idempotency key (this machine may have slept)
LONG_PATIENCE = 4  # with one address, a listing or large batch is hedged after this many times the usual delay
PAGE, EXCUSE, FAILURE, REFUSAL = range(4)  # kinds of failed responses, from the least to the most informative
OUT_OF_SERVICE = ("RF-STARTING", "RF-DRAINING", "RF-NODE-LEFT")
# Rejections that are final for all attempts with the same idempotency key.
AGREED = ("RF-PRECONDITION-FAILED", "RF-UPDATE-REFUSED", "RF-ITEM-NOT-FOUND", "RF-VALUE-REFUSED", "RF-ANSWER-FORGOTTEN")


class Carrier(Protocol):
    def start(self, one: Try, request: bytes) -> None:
        """Starts an attempt, and sets its `cancel`."""

    def start_aside(self, one: Try, request: bytes, then: Callable[[], None]) -> None:
        """Performs an attempt in the background. No call waits for it."""

    def discard(self, url: str) -> None:
        """Closes the idle connections to an address."""


class Caller(Protocol):
    _nodes: Nodes
    _routes: Routes
    _credentials: Credentials
    _table: str
    _tries: int
    _timeout: float
    _hedging: bool
    _closed: bool

    def _encode(self, url: str, request: Request, token: str, traceparent: str = "") -> bytes: ...


def _is_outage(response: Response) -> bool:
    """True if every operation of a batch failed temporarily. A node that is partitioned from its peers still returns 200 for a batch."""
    results = response.body["results"]
    return bool(results) and all(one["status"] in (503, 504) and one["body"].get("retryable") for one in results)


class Call:
    """The attempts of one request. `open` holds the running ones: at most two, of which the second is a hedge."""

    due = 0.0  # when to call `advance` next, unless an attempt ends first
    _retry_due = 0.0  # when the next retry starts; infinite if none is pending
    _n_failures, _rank = 0, PAGE
    _in_doubt = _has_hedged = _is_owed_token = _is_large = False
    _may_reuse = True  # the next attempt may take an idle connection
    _patience = 1.0  # a factor for the hedging delay, which grows with each attempt that is replaced
    _lookup_began: float | None = None  # set while the call waits for a DNS lookup
    _tried: tuple[str, ...] = ()  # the URLs of all attempts
    _best: Response | None = None
    _error: TransportError | None = None

    def __init__(self, client: Caller, pool: Carrier, request: Request, deadline: float, credential: Credential, trace: Trace | None) -> None:
        self.open: list[Try] = []
        self.credential, self._trace = credential, trace
        self._client, self._nodes, self._pool, self._request = client, client._nodes, pool, request
        self._deadline, self.began = deadline, Moment()
        self._pace = self._nodes.paces[request.kind]
        self._left = client._tries
        self._nodes.hedges.earn()
        self._nodes.retries.earn()

    def advance(self) -> Response | None:
        """Handles finished attempts, and starts any that is due. Returns the final response once there is one, or raises `Error` if there cannot be one."""
        for one in tuple(self.open):
            if one.outcome is not None:
                self.open.remove(one)
                response = self._take(one)
                if self._trace:
                    self._trace.end_attempt(one)
                if response:
                    return response
        now = time.monotonic()
        if not self.open and not self._may_go_on():
            return self._give_up()
        if self._client._closed:
            raise self._no_answer(Error, "the client is closed")
        if now >= self._deadline:
            last = self._best.body.get("detail") if self._best else self._error
            raise self._no_answer(DeadlineExceeded, "the deadline has passed" + (f" ({last})" if last else ""))
        if now >= self._retry_due:
            self._retry_due = math.inf
            if urls := self._free_urls():
                self._start(self._nodes.best(urls))
            elif not self.open:
                self._await_address(now)
        elif self._client._hedging and self._retry_due == math.inf and now >= self._late_from(self.open[-1]):
            self._help(self.open[-1], now)
        self.due = min(self._deadline, self._retry_due if self._retry_due < math.inf else self._next_look(now))
        return None

    def close(self) -> None:
        """Aborts the attempts that are still running at the deadline or on cancellation."""
        for one in list(self.open):
            self._drop(one)
            if time.monotonic() >= self._late_from(one) and not self._is_long(one):
                self._avoid(one, is_silent=True)
            else:
                self._probe(one.url)

    # ---- Starting attempts

    def _may_go_on(self, n_refunded: int = 0) -> bool:
        if self._in_doubt and self._request.is_write and (self._request.once or self.began.age() > REPEAT_S):
            return False
        return self._left + n_refunded > 0

    def _free_urls(self) -> list[str]:
        """Returns the URLs to which another attempt may go now."""
        urls = self._client._routes.urls_for(self._request)
        if not self.open:
            return urls
        if any(one.is_sent for one in self.open) and (not self._request.may_overlap or self.began.age() > REPEAT_S):
            return []
        url, n_sent = self.open[-1].url, sum(one.is_sent for one in self.open)
        if self._is_alone(url):  # replacing an attempt that was never sent uses up no try
            return [url] if self._may_go_on(n_refunded=len(self.open) > 1 and n_sent < 2) else []
        if not self._may_go_on():
            return [] if n_sent or self._in_doubt else self._untried_addresses(url)
        return [other for other in urls if all(other != one.url for one in self.open)]

    def _untried_addresses(self, url: str) -> list[str]:
        """Returns the other addresses of the URL's name that the call has not tried. Finding one that accepts connections counts as one attempt."""
        name = given_url(url)
        return [other for other in self._client._routes.urls_for(self._request) if given_url(other) == name and other not in self._tried]

    def _is_alone(self, url: str) -> bool:
        """True if the request has no other address to go to. Unreachable addresses of the same name, such as its IPv6 address, do not count."""
        return all(other == url or (given_url(other) == given_url(url) and self._nodes.of[other].is_unreachable)
                   for other in self._client._routes.urls_for(self._request))

    def _await_address(self, now: float) -> None:
        """Polls while no name has an address. A lookup that fails or times out counts as a failed attempt."""
        names = self._client._routes.names
        if self._lookup_began is None:
            self._lookup_began = now
            names.resolve_missing()
        is_busy, waited_s = names.is_busy(), now - self._lookup_began
        if self._free_urls() or (is_busy and waited_s < self._client._timeout):
            self._retry_due = now + min(max(0.001, waited_s / 5), LOOK_S[1])
            return
        self._error = ConnectError("the lookup of the name has timed out" if is_busy else names.error)
        self._left, self._lookup_began = self._left - 1, None
        self._retry_due = now + (self._next_backoff_s() if self._left > 0 else 0)

    def _start(self, url: str) -> None:
        one = Try(url, self.credential.tls, min(self._client._timeout, self._request.timeout) + self._request.wait_s, self._before_sending)
        one.needs_new_connection, self._may_reuse = not self._may_reuse, False
        traceparent = self._trace.start_attempt(one, is_hedge=bool(self.open)) if self._trace else ""
        try:
            data = self._client._encode(url, self._request, self.credential.token, traceparent)
        except ConnectError as error:
            raise self._no_answer(Error, error) from error
        self._left -= 1
        self._tried += (url,)
        self._is_large = len(data) > LARGE
        self.open.append(one)
        self._pool.start(one, data)
        self._look_around()

    def _before_sending(self, one: Try) -> None:
        """Called once an attempt has a connection. Attempts that must not overlap, and long ones, race only to connect."""
        if one not in self.open:  # it was dropped, but its task has not seen the cancellation yet
            raise ConnectError("the attempt was abandoned")
        is_race = len(self.open) > 1 and not any(other.is_sent for other in self.open)
        if is_race and (not self._request.may_overlap or self._request.is_long or self._is_large):
            self._left += 1
            self._win(one)

    def _drop(self, one: Try) -> None:
        self.open.remove(one)
        self._in_doubt |= one.is_sent
        one.cancel()
        if self._trace:
            self._trace.end_attempt(one, is_abandoned=True)

    def _avoid(self, one: Try, is_silent: bool) -> None:
        self._nodes.avoid(one.url, is_silent, is_unreachable=isinstance(one.outcome, ConnectError))
        self._client._routes.names.note_failure(one.url, self._nodes.avoided)
        if not isinstance(one.outcome, Response) or one.outcome.body.get("code") != "RF-OVERLOADED":  # handshakes would add to the load
            self._pool.discard(one.url)

    # ---- Slow attempts

    def _is_long(self, one: Try) -> bool:
        """True if the attempt may be slow even on a healthy node."""
        return one.reader is not None and (self._request.is_long or self._is_large or one.reader.has_begun)

    def _late_from(self, one: Try) -> float:
        return one.began + (self._pace.delay * self._patience if self._client._hedging else 2 * one.timeout)

    def _next_look(self, now: float) -> float:
        if not self.open:
            return now
        last = self.open[-1]
        return self._late_from(last) if now < self._late_from(last) else now + min(max(LOOK_S[0], (now - last.began) / 5), LOOK_S[1])

    def _help(self, late: Try, now: float) -> None:
        """Hedges a slow attempt, or probes whether its node is healthy."""
        if len(self.open) == 2 and self.open[0].url == late.url and not self._is_alone(late.url):
            self._drop(late)  # it went to the same node only because no other one was known yet
            self._left, late = self._left + 1, self.open[0]
        node, urls = self._nodes.of[late.url], self._free_urls()
        url = self._nodes.best(urls) if urls else None
        is_suspect = not self._is_long(late) or node.is_silent or (not self._request.wait_s and now - node.probed > self._probe_limit_s())
        if url == late.url:
            self._hedge_in_place(late, now)
            self._look_around()
        elif url and node.is_silent and url not in self._nodes.avoided:
            if len(self.open) > 1 or self._request.wait_s:
                oldest = self.open[0]
                self._drop(oldest)
                if not oldest.is_sent:  # it may only have been slow to connect, and be the name's only address that works
                    self._tried = tuple(tried for tried in self._tried if tried != oldest.url)
            self._has_hedged = True
            self._start(url)
        elif url and is_suspect and len(self.open) == 1 and self._nodes.hedges.take():
            self._has_hedged, self._is_owed_token = True, url not in self._nodes.avoided
            self._start(url)
        elif node.is_silent and (self._rank == REFUSAL or self._may_leave()):
            self._retry_due = now
            self._drop(late)
        else:
            self._probe(late.url)
            self._look_around()

    def _hedge_in_place(self, late: Try, now: float) -> None:
        """Hedges to the only address, on a new connection, which a load balancer may lead to another node. It may also lead to the same one, so
        a late hedge is followed by another, which replaces one of the two attempts. The wait grows each time, in case the node is merely slow."""
        if self._is_long(late) and not self._may_hedge_long(late, now):
            self._probe(late.url)
            return
        if len(self.open) == 1:
            if not self._is_owed_token and not self._nodes.hedges.take():
                return
            self._has_hedged = self._is_owed_token = True
        elif unsent := [one for one in self.open if not one.is_sent]:
            self._drop(unsent[-1])
            self._left, self._patience = self._left + 1, 1.5 * self._patience
        elif self._left > 1 and not self._is_long(self.open[0]):  # one attempt is kept for a retry after a failure
            self._drop(self.open[0])
            self._patience *= 2
        else:
            return
        self._start(late.url)

    def _may_hedge_long(self, late: Try, now: float) -> bool:
        """A probe may reach another node than the request did, so time is the only sign that a listing or large batch hangs."""
        if self._request.wait_s or self._is_large or (late.reader and late.reader.has_begun):
            return False
        return now - late.began >= LONG_PATIENCE * self._pace.delay * self._patience

    def _may_leave(self) -> bool:
        """True if the running attempt may be abandoned for another node. That is needed for a
        request that may be retried, but not sent twice concurrently."""
        request = self._request
        return request.goes_alone and not request.once and self._left > 0 and not self._nodes.avoided.issuperset(self._client._routes.urls_for(request))

    def _win(self, winner: Try) -> None:
        """Aborts the other attempt. If that one started first, its node is proven slow. Behind one address, that says nothing about the others."""
        for other in [one for one in self.open if one is not winner]:
            self._drop(other)
            if other.began < winner.began:
                if other.url != winner.url:
                    self._avoid(other, is_silent=True)
                elif other.is_sent:
                    self._pool.discard(other.url)
                if self._is_owed_token:
                    self._nodes.hedges.give_back()
                if winner.outcome and time.monotonic() < self._late_from(winner):
                    self._nodes.welcome(winner.url)
        self._is_owed_token = False

    # ---- Probes

    def _probe_limit_s(self) -> float:
        """A probe should take about as long as the application's strong reads."""
        strong_read = Request("GET", "/api/v1/item", {"consistency": "strong"}, table=self._request.table)
        return max(FIRST_DELAY_S, self._nodes.paces[strong_read.kind].delay)

    def _probe_request(self) -> Request:
        """The node performs a strong read, which fails as soon as it is partitioned, whereas its health routes wait until the peers count as dead."""
        return Request("GET", "/api/v1/probe", {"table": self._request.table or self._client._table})

    def _look_around(self) -> None:
        routes, request = self._client._routes, self._request
        if self._nodes.avoided:
            for url in self._nodes.avoided.intersection(routes.urls_for(request)):
                self._probe(url)
        for url in routes.unplaced(request.table):
            self._probe(url, Request("GET", "/api/v1/ring"))

    def _probe(self, url: str, question: Request | None = None) -> None:
        if self._client._closed or not self._client._routes.has_choice() or not self._nodes.begin_probe(url):
            return
        nodes, request, limit_s = self._nodes, question or self._probe_request(), self._probe_limit_s()
        one = Try(url, self.credential.tls, max(PROBE_S, 2 * limit_s))

        def note() -> None:
            is_well = False
            if isinstance(response := one.outcome, Response) and judge(request, response):
                is_well = response.status_code == 429 or not response.body.get("retryable")
                nodes.of[url].region = response.body.get("region", nodes.of[url].region)
            nodes.end_probe(url, one.began, is_well, limit_s)

        self._pool.start_aside(one, self._client._encode(url, request, self.credential.token), note)

    # ---- Finished attempts

    def _take(self, one: Try) -> Response | None:
        """Handles a finished attempt, and returns its response if that ends the call."""
        response, request = one.outcome, self._request
        if not isinstance(response, Response):
            self._take_failure(one, response)
            return None
        is_of_node, took_s, response.url = judge(request, response), time.monotonic() - one.began, one.url
        code, is_final = response.body.get("code"), self._is_final(response, took_s)
        is_agreed = code in AGREED and request.needs_agreement and "Idempotency-Key" in request.headers
        speaks_for_all = response.status_code < 400 or not request.is_write or is_agreed or code == "RF-STAMP-PASSED"
        if is_final and is_of_node and (speaks_for_all or not any(other.is_sent for other in self.open)):
            # Learn from a slow response only if another node had the chance to be faster.
            if not request.wait_s and not self._is_large and (took_s <= self._pace.delay or self._has_hedged or request.is_long):
                self._pace.note(took_s)
            if self.open:
                self._win(one)
            if self._nodes.avoided and not self._client._routes.has_choice():  # the only address gets no probes
                self._nodes.welcome(one.url)
            response.in_doubt = self._in_doubt and not is_agreed and request.is_write
            return response
        self._keep(response, REFUSAL if is_final else PAGE if not is_of_node else EXCUSE if code in OUT_OF_SERVICE else FAILURE)
        if response.status_code != 429 and not (is_final and is_of_node):
            self._avoid(one, is_silent=False)
        self._may_reuse = response.status_code == 429 and not self.open
        self._left = 0 if is_final else self._left  # the other attempt may still succeed, or be rejected too, which leaves no doubt
        self._plan_retry(response)
        return None

    def _take_failure(self, one: Try, error: TransportError | None) -> None:
        """Handles an attempt that got no response."""
        is_sent = one.is_sent and not isinstance(error, ConnectError)
        self._error = error if is_sent or not self._in_doubt else self._error
        self._in_doubt |= is_sent
        self._avoid(one, is_silent=True)
        is_pinned = self._request.is_write and (self._in_doubt or self.open)
        if error and isinstance(error.args[0], ssl.SSLError):
            renewed = self._client._credentials.after_tls_failure(self.credential)
            self.credential = self.credential if is_pinned else renewed
        if not is_sent and self._untried_addresses(one.url):
            self._left, self._retry_due = self._left + 1, time.monotonic()
        else:
            self._plan_retry(None)

    def _is_final(self, response: Response, took_s: float) -> bool:
        if response.status_code == 304:  # an early 304 means that the node is shutting down
            return self._left <= 0 or took_s >= self._request.wait_s / 2
        return not response.body.get("retryable") and not ("results" in response.body and _is_outage(response))

    def _keep(self, response: Response, rank: int) -> None:
        """Keeps the most informative failure. A proxy's page ranks lowest, followed by a node that is out of service."""
        problems = [response.body, *(one["body"] for one in response.body.get("results", ()))]
        self._in_doubt |= any(problem.get("write_outcome") == "unknown" for problem in problems)
        if rank >= self._rank and response.status_code != 304:
            self._best, self._rank = response, rank

    def _plan_retry(self, response: Response | None) -> None:
        """Schedules the next attempt. The first failover to a healthy node needs no backoff."""
        urls = self._free_urls()
        has_way_out = any(url not in self._nodes.avoided for url in urls)
        is_first, rest = self._n_failures == 0, self._next_backoff_s()
        if response and response.status_code == 429:
            after = response.header("Retry-After")
            rest += min(int(after) if after.isdecimal() else 0, self._client._timeout)
        elif has_way_out and is_first:
            rest = 0
        elif response and response.body.get("code") == "RF-OVERLOADED" and not has_way_out and self._left > 0 and not self._nodes.retries.take():
            self._left = 0
        self._retry_due = time.monotonic() + rest if urls else math.inf

    def _next_backoff_s(self) -> float:
        self._n_failures += 1
        return random.uniform(0, 0.1 * 2 ** min(self._n_failures - 1, 7))

    def _give_up(self) -> Response:
        if self._best is None:
            raise self._no_answer(Error, self._error) from self._error
        self._best.in_doubt = self._in_doubt and self._request.is_write
        return self._best

    def _no_answer(self, kind: type[Error], why: object) -> Error:
        return no_response(kind, self._request, f"no node responds: {why}", self._in_doubt or any(one.is_sent for one in self.open))
