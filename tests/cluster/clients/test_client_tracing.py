"""OpenTelemetry spans: one for each request, with a child for each attempt."""
import json

import pytest
from harness.drivers import CLIENTS, Driver
from harness.proxy import Doors, Proxy, problem

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]


def only_request(store):
    """Returns the span of the only request since the last call, and those of its attempts in order."""
    spans = store("spans")
    [request] = [span for span in spans if span["name"] != "attempt"]
    attempts = sorted((span for span in spans if span["name"] == "attempt"), key=lambda span: span["attributes"]["ringfort.attempt"])
    assert {(span["parent"], span["trace"]) for span in attempts} == {(request["id"], request["trace"])}
    return request, attempts


@pytest.fixture
def proxy(shared):
    with Proxy(shared) as made:
        yield made


@pytest.fixture
def store(shared, proxy, name):
    with Driver(name, shared, urls=[proxy.url], trace=True, hedging=False) as driver:
        yield driver


def test_spans_follow_the_database_conventions(shared, proxy, store):
    """A missing item is not an error. Spans contain no key, value or token, and the node receives their trace id."""
    server = {"server.address": "127.0.0.1", "server.port": proxy.server_port}
    for operation, call in [("put", {"call": "put", "key": "secret", "value": "31337313373"}), ("patch", {"call": "incr", "key": "secret", "by": 1}),
                            ("delete", {"call": "delete", "key": "secret"}), ("get", {"call": "get", "key": "secret"}),
                            ("list", {"call": "items", "prefix": "secret"}), ("batch", {"call": "puts", "n": 3, "prefix": "a-secret", "value": "1"})]:
        store(**call)
        request, [attempt] = only_request(store)
        assert (request["name"], request["error"], attempt["error"]) == (f"{operation} default", False, False)
        assert request["attributes"] == {"db.system.name": "ringfort", "db.operation.name": operation, "db.collection.name": "default", **server,
                                         **({"db.operation.batch.size": 3} if operation == "batch" else {})}
        assert attempt["attributes"] == {"ringfort.attempt": 1, "ringfort.hedge": False, **server}
        assert not any(secret in json.dumps([request, attempt]) for secret in ("secret", "31337313373", shared.token))
        assert proxy.requests[-1].headers["traceparent"].split("-")[1:3] in ([request["trace"], span["id"]] for span in (request, attempt))


def test_a_failure_has_its_code(store):
    assert store.ask("put", key="none", value="1", if_exists=True)["error"] == "RF-PRECONDITION-FAILED"
    request, _ = only_request(store)
    assert request["error"] and request["attributes"].items() >= {"error.type": "RF-PRECONDITION-FAILED", "db.response.status_code": "412"}.items()


def test_spans_show_retries(proxy, store):
    faults = [lambda _: None, lambda _: problem(503, "RF-OVERLOADED", retryable=True), lambda request: request.forward()]
    proxy.rule = lambda request: faults[len(proxy.requests) - 1](request)
    store("get", key="none")
    request, attempts = only_request(store)
    assert not request["error"] and [span["error"] for span in attempts] == [True, True, False]
    assert [(span["attributes"]["ringfort.attempt"], span["attributes"]["ringfort.hedge"]) for span in attempts] == [(1, False), (2, False), (3, False)]
    assert attempts[0]["attributes"]["error.type"] and attempts[1]["attributes"]["error.type"] == "RF-OVERLOADED"


def test_spans_show_hedges(shared, name):
    """Probes and reads of the ring have no spans."""
    with Doors(shared) as doors, Driver(name, shared, urls=doors.urls, trace=True, timeout=600) as store:
        doors.hang_at(lambda _: True)
        store("get", key="none")
        request, attempts = only_request(store)
        lost = next(span["attributes"] for span in attempts if span["attributes"]["server.port"] == doors.hung.server_port)
        assert lost["ringfort.abandoned"] is True and any(span["attributes"]["ringfort.hedge"] for span in attempts)
        assert not request["error"] and request["attributes"]["server.port"] != doors.hung.server_port


def test_the_traceparent_option_wins(shared, proxy, name):
    header = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    with Driver(name, shared, urls=[proxy.url], trace=True, traceparent=header) as store:
        store("get", key="none")
        assert {request.headers["traceparent"] for request in proxy.requests} == {header}
