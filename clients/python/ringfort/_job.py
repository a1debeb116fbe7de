"""One request from its start to its response: it waits in the queue, gets its client timestamp and its credential, and then makes its attempts
in a `Call`. After a 401 it makes a second call, if the credential has changed. There is no I/O here: the client waits between these steps."""
from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from ._call import Call, Caller, Carrier
from ._credentials import Credential
from ._http import Response
from ._messages import NO_RESPONSE, DeadlineExceeded, Error, Request, no_response
from ._queue import Place, Queue
from ._stamps import Stamps

if TYPE_CHECKING:
    from ._tracing import Trace


class Owner(Caller, Protocol):
    _queue: Queue
    _stamps: Stamps
    _stamped: bool
    _start_trace: Callable[[Request], Trace] | None


class Job(Place):
    """A context manager, which holds the request's place in the queue and its span."""

    response = NO_RESPONSE
    is_done = False
    _trace: Trace | None = None
    _rejected: Credential | None = None  # the credential that got a 401

    def __init__(self, client: Owner, request: Request, deadline: float) -> None:
        self._client, self._request, self.deadline = client, request, min(deadline, request.deadline)
        self._has_place = not (request.skips_queue or request.wait_s)

    def __enter__(self) -> Job:
        if self._client._start_trace and self._request.path != "/api/v1/ring":
            self._trace = self._client._start_trace(self._request)
        if self._has_place:
            self._client._queue.enter(self)
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        if self._has_place:
            self._client._queue.leave(self)
        if self._trace:
            self._trace.end(self.response, error)

    def is_queued(self) -> bool:
        """True while the request must wait for its turn. Raises `DeadlineExceeded` if it cannot wait any longer."""
        if self.is_admitted or not self._has_place:
            return False
        if time.monotonic() >= self.deadline:
            raise no_response(DeadlineExceeded, self._request, "the deadline has passed while max_connections other calls were running")
        return True

    def token_error(self, error: Exception) -> Error:
        """Turns an exception of the token function into an `Error`, which locks and change feeds outlast like any other outage."""
        return no_response(Error, self._request, f"the token function has raised {type(error).__name__}")

    def start_call(self, pool: Carrier, token: object) -> Call | None:
        """Returns the next call, or sets `is_done` if none is needed. `token` is the result of the token function, if there is one."""
        client, request = self._client, self._request
        credential = client._credentials.current(token, was_rejected=self._rejected is not None)
        if credential == self._rejected or (request.is_obsolete and request.is_obsolete()):
            self.is_done = True
            return None
        if request.may_stamp and client._stamped and not self._rejected and (stamp := client._stamps.next(request.tables)):
            self._request = dataclasses.replace(request, headers={**request.headers, "Ringfort-Stamp": str(stamp)})
        return Call(client, pool, self._request, self.deadline, credential, self._trace)

    def end_call(self, call: Call, response: Response) -> None:
        """A write in doubt is never repeated with another credential, because nodes would take it for a different write."""
        self.response, response.took_s = response, call.began.age()
        self.is_done = response.status_code != 401 or response.in_doubt or self._rejected is not None
        if not self.is_done:
            self._rejected = call.credential
