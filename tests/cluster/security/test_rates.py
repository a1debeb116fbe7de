"""S154: limits of the request rate, which hold for the whole cluster."""
import re
import threading
import time

import pytest
from harness.cluster import Threads, until
from harness.metrics import scrape
from harness.rights import Client, make_token, set_role


class Load(Threads):
    """Clients that read as fast as they can, one for each of the nodes. `served` has the times of their answers with 404."""
    def __init__(self, cluster, nodes, token):
        self.served, self.refused, self.done = [], 0, threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(Client(cluster, token), node)) for node in nodes]

    def run(self, client, node):
        while not self.done.is_set():
            status = client.item(node, "GET", "missing").status_code
            assert status in (404, 429)
            if status == 404:
                self.served.append(time.monotonic())
            else:
                self.refused += 1
                self.done.wait(0.005)

    def last_second(self):
        now = time.monotonic()
        return sum(now - 1 < at <= now for at in self.served)


@pytest.mark.scenario
def test_a_limit_holds_for_the_cluster(shared):
    """S154: a role with 60 requests per second gets them through one node alone, which is more than an equal share, and not more through all
    nodes together. Others are served as before."""
    first = shared.nodes[0]
    set_role(first, "slow", requests_per_second=60)
    token = make_token(shared, first, "slow-1", "slow").session.headers["Authorization"].split()[1]
    with Load(shared, [first], token) as load:
        until(lambda: load.last_second() > 40 and load.refused > 0, "one node gets more than a third of the limit")
    with Load(shared, shared.nodes, token) as load:
        start = time.monotonic()
        until(lambda: load.refused > 100 and time.monotonic() - start > 2, "the shares follow the new load, which takes two windows")
        start = time.monotonic()
        until(lambda: time.monotonic() - start > 4, "four seconds have passed")
        served = sum(start < at <= start + 4 for at in load.served)
        assert first.get("missing").status_code == 404
    assert served <= 60 * 4 * 1.25 + 15


def test_refusals_say_when(cluster):
    """429 with Retry-After and RateLimit fields, for roles, and for tables. A batch counts with all of its operations.
    The metrics count refusals by token and status."""
    first = cluster.nodes[0]
    set_role(first, "rare", requests_per_second=1)
    client = make_token(cluster, first, "rare-1", "rare")
    operations = [{"op": "get", "key": str(i)} for i in range(50)]
    assert client.ask(first, "POST", "/api/v1/batch", json={"operations": operations}).status_code == 200
    refused = client.item(first, "GET", "k")
    assert refused.status_code == 429 and refused.json()["code"] == "RF-RATE-LIMITED"
    assert int(refused.headers["Retry-After"]) > 10 and refused.headers["RateLimit-Policy"] == '"role rare";q=1;w=1'
    assert re.fullmatch(r'"role rare";r=0;t=\d+', refused.headers["RateLimit"])
    assert first.metric("ringfort_requests_limited_total") == 1
    assert client.ask(first, "GET", "/admin/v1/status").status_code == 403
    refusals = scrape(first)["ringfort_client_refusals_total"]["samples"]
    assert {labels: n for labels, n in refusals.items() if ("principal", "") not in labels} == {
        (("principal", "rare-1"), ("status", status)): 1 for status in ("403", "429")}
    table = "version: 1\ntable: calm\nrequests_per_second: 1\n"
    assert first.request("PUT", "/admin/v1/tables/calm", data=table).ok
    answers = [first.get("k", table="calm") for _ in range(20)]
    limited = [answer for answer in answers if answer.status_code == 429]
    assert limited and limited[0].headers["RateLimit-Policy"] == '"table calm";q=1;w=1'
    assert first.get("k").status_code == 404
    first.configure({"limits.requests_per_second": 2})
    cluster.ask(first, "config", "reload")
    limited = until(lambda: [answer for answer in [first.get("k")] if answer.status_code == 429], "the setting limits the other roles")
    assert limited[0].headers["RateLimit-Policy"] == '"role admin";q=2;w=1'


def test_refused_operations_of_a_batch_count(shared):
    """The metrics count each refused operation of a batch for its token, although the batch gets 200."""
    first = shared.nodes[0]
    set_role(first, "looker", allow=["read"])
    client = make_token(shared, first, "looker-1", "looker")
    operations = [{"op": op, "key": "k"} for op in ("delete", "get", "delete")]
    assert client.ask(first, "POST", "/api/v1/batch", json={"operations": operations}).status_code == 200
    assert scrape(first)["ringfort_client_refusals_total"]["samples"].get((("principal", "looker-1"), ("status", "403"))) == 2


def test_a_table_admits_or_throttles_a_batch_as_a_whole(shared):
    """An idle table takes a batch that is larger than its burst. While that is paid back, a batch changes nothing, even in other tables."""
    first = shared.nodes[0]
    assert first.request("PUT", "/admin/v1/tables/limited", data="version: 1\ntable: limited\nrequests_per_second: 2\n").ok
    puts = [{"op": "put", "table": "limited", "key": str(i), "value": ""} for i in range(500)]
    results = first.request("POST", "/api/v1/batch", json={"operations": puts}).json()["results"]
    assert [one["status"] for one in results] == [201] * 500
    refused = first.request("POST", "/api/v1/batch", json={"operations": [{"op": "put", "key": "beside", "value": ""}, puts[0]]})
    assert (refused.status_code, refused.json()["code"], refused.json()["write_outcome"]) == (429, "RF-RATE-LIMITED", "not_applied")
    assert int(refused.headers["Retry-After"]) > 100 and refused.headers["RateLimit-Policy"] == '"table limited";q=2;w=1'
    assert first.value("beside", consistency="strong") is None


@pytest.mark.slow
def test_a_large_batch_is_paid_back_in_time(shared):
    """A batch takes 100 seconds of a limit in advance. Its client obeys Retry-After, and the node keeps its share: the time that is
    left does not grow."""
    first = shared.nodes[0]
    set_role(first, "bulk", requests_per_second=10)
    client = make_token(shared, first, "bulk-1", "bulk")
    operations = [{"op": "get", "key": str(i)} for i in range(1000)]
    assert client.ask(first, "POST", "/api/v1/batch", json={"operations": operations}).status_code == 200

    def keeps_its_share():
        """After a stall the node has a smaller share for a second. A node that gives its share up names nearly 300 seconds at each look."""
        start = time.monotonic()
        until(lambda: time.monotonic() - start > 5, "what was asked for counts no more")
        refused = client.item(first, "GET", "k")
        assert refused.status_code == 429
        return int(refused.headers["Retry-After"]) < 130

    until(keeps_its_share, "the time that is left has not grown", 10)
