"""OpenTelemetry spans that follow the semantic conventions for databases. Only a client with a tracer imports this module, so
OpenTelemetry is not a dependency. Error messages are left out of spans, because they may quote keys."""
from __future__ import annotations

import urllib.parse
from typing import Any

from opentelemetry import trace

from ._http import Response, Try, origin
from ._messages import Request

OPERATIONS = {"item": {"GET": "get", "POST": "put", "DELETE": "delete", "PATCH": "patch"}, "items": {"GET": "list"}, "batch": {"POST": "batch"},
              "changes": {"POST": "changes"}, "query": {"POST": "query"}}


def _describe(request: Request) -> tuple[str, str]:
    """Returns the request's operation and table. A batch for several tables has no table."""
    last = request.path.rpartition("/")[2]
    if request.path.startswith("/admin/"):
        return "create_table" if request.method == "PUT" else "drop_table", urllib.parse.unquote(last)
    operation = "watch" if request.wait_s and request.method == "GET" else OPERATIONS[last][request.method]
    return operation, request.tables[0] if len(request.tables) == 1 else ""


def _server(url: str) -> dict[str, Any]:
    return {"server.address": origin(url).host, "server.port": origin(url).port}


def _fail(span: trace.Span, kind: str) -> None:
    span.set_attribute("error.type", kind)
    span.set_status(trace.StatusCode.ERROR)


def _error_type(response: Response) -> str:
    """Returns "" for a success, and for a missing item."""
    code = str(response.body.get("code") or response.status_code)
    return code if (response.status_code >= 400 or "retryable" in response.body) and code != "RF-ITEM-NOT-FOUND" else ""


class Trace:
    """The span of one request, whose parent is the caller's current span, and a child span for each attempt."""

    def __init__(self, tracer: trace.Tracer, request: Request) -> None:
        operation, table = _describe(request)
        attributes: dict[str, Any] = {"db.system.name": "ringfort", "db.operation.name": operation}
        if table:
            attributes["db.collection.name"] = table
        if operation == "batch" and len(request.json["operations"]) > 1:
            attributes["db.operation.batch.size"] = len(request.json["operations"])
        self._tracer, self._span = tracer, tracer.start_span(f"{operation} {table}".strip(), kind=trace.SpanKind.CLIENT, attributes=attributes)
        self._attempts: dict[Try, trace.Span] = {}
        self._n_attempts, self._url = 0, ""

    def start_attempt(self, one: Try, is_hedge: bool) -> str:
        """Returns the attempt's traceparent header, or "" if the tracer makes no ids."""
        self._n_attempts, self._url = self._n_attempts + 1, one.url
        attributes = {"ringfort.attempt": self._n_attempts, "ringfort.hedge": is_hedge, **_server(one.url)}
        self._attempts[one] = self._tracer.start_span("attempt", context=trace.set_span_in_context(self._span), attributes=attributes)
        ids = self._attempts[one].get_span_context()
        return f"00-{ids.trace_id:032x}-{ids.span_id:016x}-{ids.trace_flags:02x}" if ids.is_valid else ""

    def end_attempt(self, one: Try, is_abandoned: bool = False) -> None:
        span = self._attempts.pop(one)
        if is_abandoned:
            span.set_attribute("ringfort.abandoned", True)
        elif kind := _error_type(one.outcome) if isinstance(one.outcome, Response) else type(one.outcome).__name__:
            _fail(span, kind)
        span.end()

    def end(self, response: Response | None, error: BaseException | None) -> None:
        """A cancellation is not an error."""
        for one in list(self._attempts):
            self.end_attempt(one, is_abandoned=True)
        if url := response.url if response and not error else self._url:
            self._span.set_attributes(_server(url))
        if isinstance(error, Exception):
            _fail(self._span, f"{type(error).__module__}.{type(error).__qualname__}".removeprefix("builtins."))
        elif response and (kind := _error_type(response)):
            self._span.set_attribute("db.response.status_code", str(response.status_code))
            _fail(self._span, kind)
        self._span.end()
