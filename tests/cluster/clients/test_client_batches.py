"""Batches that are empty or throttled, and merge patches."""
import json

import pytest
from harness.drivers import CLIENTS, Driver
from harness.proxy import Proxy, problem
from harness.tables import make_table

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]


def test_a_batch_for_a_rate_limited_table_is_stored_whole(shared, name):
    make_table(shared, f"limited_{name}", "requests_per_second: 200")
    with Driver(name, shared, table=f"limited_{name}", tries=20) as store:
        for prefix in ("a", "b"):
            assert store("puts", n=100, prefix=prefix, value="v") == [""] * 100
        assert len(store("items")) == 200


def test_a_throttled_batch_is_retried_unchanged(shared, name):
    """An operation's position is part of its idempotency key."""
    throttled = problem(429, "RF-RATE-LIMITED", {"Retry-After": "0"}, retryable=True, write_outcome="not_applied")
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], hedging=False) as store:
        proxy.rule = lambda request: throttled if len(proxy.requests) < 3 else request.forward()
        assert store("puts", n=5, prefix=f"again/{name}", value="v") == [""] * 5
        assert len(proxy.requests) == 3 and len({(request.body, request.headers["idempotency-key"]) for request in proxy.requests}) == 1


def test_an_empty_batch_needs_no_request(shared, name):
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url]) as store:
        assert store("puts", n=0, prefix="", value="v") == [] and not proxy.requests


def test_a_merge_patch(shared, name):
    """It creates a missing item, merges nested objects, and removes members that are null."""
    with Driver(name, shared) as store:
        assert json.loads(store("merge_patch", key=name, value={"a": {"b": 1}, "c": "ä"})) == {"a": {"b": 1}, "c": "ä"}
        assert json.loads(store("merge_patch", key=name, value={"a": {"d": 2}, "c": None})) == {"a": {"b": 1, "d": 2}}
        assert store("get_json", key=name) == {"a": {"b": 1, "d": 2}}
