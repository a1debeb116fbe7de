"""Prometheus can read /metrics: a strict parser accepts it, and every family has a description."""
import subprocess

import pytest
import requests
from harness.metrics import parse, scrape


@pytest.mark.parametrize("text", ("a 1\n", "# HELP a b\na 1\n", "# HELP a b\n# TYPE a gauge\na 1", "# HELP a b\n# TYPE a gage\na 1\n",
                                  "# HELP a b\n# TYPE a gauge\na 1\na 2\n", "# HELP a b\n# TYPE a gauge\na x\n", "# HELP a b\n# TYPE a gauge\nb 1\n",
                                  "# HELP a b\n# TYPE a gauge\na{x=y} 1\n", '# HELP a b\n# TYPE a gauge\na{x="y" z="u"} 1\n',
                                  "# HELP a b\n# TYPE a gauge\na 1\n# HELP a b\n# TYPE a gauge\na 1\n", "# HELP a b\n# TYPE a gauge\n\na 1\n"))
def test_the_parser_is_strict(text):
    """The parser of this file refuses text that Prometheus would refuse."""
    with pytest.raises(AssertionError):
        parse(text)


@pytest.mark.smoke
def test_families(shared):
    """There are at least twenty families, and their types and names follow Prometheus' conventions. Only those by table, by
    peer and by client may be empty."""
    for node in shared.nodes:
        families = scrape(node)
        assert len(families) >= 20
        for name, family in families.items():
            assert name.startswith(("ringfort_", "process_")), name
            assert family["samples"] or name in ("ringfort_operation_duration_seconds", "ringfort_peer_round_trip_seconds",
                                                 "ringfort_client_refusals_total"), name
            assert (family["type"] == "counter") == name.endswith("_total"), f"{name} is a {family['type']}"
            assert all(value >= 0 for value in family["samples"].values()), name


@pytest.mark.smoke
def test_counters_count(shared):
    """Counters grow by the number of operations, and never shrink."""
    node = shared.nodes[0]
    before = scrape(node)
    for i in range(5):
        assert node.put(f"metrics/{i}", "v").status_code == 201
    assert node.get("metrics/0", consistency="strong").status_code == 200
    assert node.delete("metrics/0").status_code == 200
    after = scrape(node)
    done = {op: after["ringfort_coordinated_requests_total"]["samples"][(("op", op),)]
            - before["ringfort_coordinated_requests_total"]["samples"][(("op", op),)] for op in ("put", "get", "delete")}
    assert done == {"put": 5, "get": 1, "delete": 1}
    assert set(before) == set(after)
    for name, family in before.items():
        if family["type"] == "counter":
            assert all(after[name]["samples"][labels] >= value for labels, value in family["samples"].items()), name


@pytest.mark.slow
def test_counters_of_all_threads(shared):
    """Metrics contain every request that was answered before, also those that other threads served."""
    node = shared.nodes[0]
    count = lambda: scrape(node)["ringfort_coordinated_requests_total"]["samples"][(("op", "put"),)]
    for turn in range(3):
        before = count()
        for i in range(20):  # each connection belongs to one of the threads
            with requests.Session() as session:
                answer = session.post(node.url + "/api/v1/item", json={"key": f"thread/{i}", "value": ""}, headers=node.session.headers,
                                      verify=node.session.verify, timeout=30)
                assert answer.status_code == 201
        assert count() == before + 20


def times(node, op, consistency):
    """The histogram of the table `default` as (ends of the buckets, their counts, sum, count)."""
    samples = {}
    for labels, value in scrape(node)["ringfort_operation_duration_seconds"]["samples"].items():
        one = dict(labels)
        if (one["table"], one["op"], one["consistency"]) == ("default", op, consistency):
            samples.setdefault(one["part"], []).append((float(one.get("le", "0").replace("+Inf", "inf")), value))
    ends = sorted(samples.get("_bucket", [(float("inf"), 0)]))
    return ends, samples.get("_sum", [(0, 0)])[0][1], samples.get("_count", [(0, 0)])[0][1]


def test_durations(shared):
    """Each operation counts in the histogram of its table, kind and consistency."""
    node = shared.nodes[0]
    kinds = (("put", "strong"), ("put", "eventual"), ("get", "strong"), ("get", "eventual"), ("delete", "strong"))
    before = {kind: times(node, *kind) for kind in kinds}
    for i in range(4):
        assert node.put("timed", "v").status_code == 201
    assert node.put("timed", "v", w=1).status_code == 201
    for consistency in ("strong", "strong", "eventual"):
        assert node.get("timed", consistency=consistency).status_code == 200
    assert node.delete("timed").status_code == 200
    done = {}
    for kind in kinds:
        ends, total, count = times(node, *kind)
        done[kind] = count - before[kind][2]
        assert [value for _, value in ends] == sorted(value for _, value in ends) and ends[-1] == (float("inf"), count)
        assert total > before[kind][1] or kind[1] == "eventual", "one that ends within a turn of the thread takes no time"
    assert done == {("put", "strong"): 4, ("put", "eventual"): 1, ("get", "strong"): 2, ("get", "eventual"): 1, ("delete", "strong"): 1}


def test_refusals(shared):
    """Refused requests count for their client."""
    node = shared.nodes[0]
    count = lambda: scrape(node)["ringfort_client_refusals_total"]["samples"].get((("principal", ""), ("status", "401")), 0)
    before = count()
    assert node.request("GET", "/api/v1/item?key=a", headers={"Authorization": "Bearer rft_wrong"}).status_code == 401
    assert count() == before + 1


@pytest.mark.needs("prometheus")
def test_promtool(shared):
    """Prometheus' own check has nothing to say."""
    text = shared.nodes[0].request("GET", "/metrics").text
    done = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, text=True)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"


def test_traces(shared):
    """With a traceparent (W3C Trace Context), the id of the trace is that of the request: in explain, in errors and in the log."""
    node = shared.nodes[0]
    header = {"traceparent": f"00-{TRACE}-00f067aa0ba902b7-01"}
    assert node.put("traced", "v").status_code == 201
    found = node.request("GET", "/api/v1/item?key=traced&explain=true", headers=header)
    assert found.json()["explain"]["request_id"] == TRACE
    assert node.request("GET", "/api/v1/item?key=untraced", headers=header).json()["request_id"] == TRACE
    assert node.request("POST", "/admin/v1/flush", headers=header).status_code < 300
    node.wait_log(f"event=admin_call request={TRACE} ")
    for wrong in (f"00-{TRACE.upper()}-00f067aa0ba902b7-01", f"ff-{TRACE}-00f067aa0ba902b7-01", f"00-{'0' * 32}-00f067aa0ba902b7-01", TRACE):
        answer = node.request("GET", "/api/v1/item?key=untraced", headers={"traceparent": wrong}).json()
        assert len(answer["request_id"]) > 16 and answer["request_id"].lower() != TRACE
