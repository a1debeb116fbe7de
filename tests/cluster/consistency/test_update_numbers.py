"""PATCH with `return=number`: the response and the completion record contain only the result of the patch's `incr`."""
import concurrent.futures
import json

import pytest
from harness.cli_driver import CliDriver
from harness.cluster import Cluster, Node
from harness.drivers import CLIENTS, Driver
from harness.plugins import add_test_plugin
from harness.proxy import Proxy, problem
from harness.tables import make_table
from harness.updates import COUNT, SALE, patch

LARGE = json.dumps({"text": "x" * (32 << 10), "stock": 1000})


@pytest.fixture(scope="module")
def three():
    with Cluster(start=False) as cluster:
        add_test_plugin(cluster, "conflict-rising")
        cluster.start_all()
        yield cluster


def number(node, key, *operations, **more):
    return patch(node, key, *operations, **more, **{"return": "number"})


def incr(path, **members):
    return {"op": "incr", "path": path, **members}


def error_of(response):
    return response.status_code, response.json()["code"], response.json()["write_outcome"]


def client(name, cluster, **options):
    return CliDriver(cluster, **options) if name == "cli" else Driver(name, cluster, hedging=False, **options)


def test_the_log_does_not_get_the_item_for_the_completion_record(three):
    """With an idempotency key, a replica logs the item twice, as it does without one: in the Paxos proposal and in the row."""
    def logged():
        return sum(node.metric("ringfort_wal_bytes_total") for node in three.nodes)

    def kib_per_update(returns, has_key, n=20):
        key = f"logged-{returns}-{has_key}"
        assert three.nodes[0].put(key, LARGE, w=3).ok
        before = logged()
        for i in range(n):
            assert patch(three.nodes[0], key, SALE, headers={"Idempotency-Key": str(i)} if has_key else None, **{"return": returns}).ok
        return (logged() - before) / n / len(three.nodes) / 1024
    keyless, whole, only_number = kib_per_update("new", False), kib_per_update("new", True), kib_per_update("number", True)
    assert only_number < 70 and whole > only_number + 32, (keyless, whole, only_number)


@pytest.mark.bad_input
def test_any_pointer_and_any_integer(three):
    node = three.nodes[0]
    for i, (value, operations, expected) in enumerate([
            (None, [COUNT], 1), (" 5.0\n", [COUNT], 6), (str(2 ** 63 - 2), [COUNT], 2 ** 63 - 1), ("0", [incr("", value=-2 ** 63)], -2 ** 63),
            ('{"a":{"n":1},"n":10,"nn":20}', [incr("/n")], 11), ('{"nn":1,"n":{"":{"":7}}}', [incr("/n//")], 8),
            ('{"a~1b":1,"a/b":10,"~1":20,"/":30}', [incr("/a~1b")], 11), ('{"/":1,"~":2,"~1":20}', [incr("/~01")], 21),
            ('{"a":[[1],{"b":[2,30,4]}]}', [incr("/a/1/b/1")], 31), (json.dumps(list(range(12))), [incr("/10", value=90)], 100),
            ("[7,8]", [incr("/-")], 1), ("[]", [incr("/-", value=3)], 3), ("[7]", [incr("/1")], 1), ('{"-":4,"0":9}', [incr("/-")], 5),
            ('{"-":4,"0":9}', [incr("/0")], 10), (r'{"a":1,"a\u0000b":2,"a\u0000c":30}', [incr("/a\0c")], 31),
            (r'{"\"\n":1,"\u00e4":5}', [incr("/ä")], 6), (r'{"\"\t":1,"\"\n":5}', [incr('/"\n')], 6),
            (r'{"t":"\ud83d","\ud83e":1,"\ud83d":5}', [incr("/\ud83d")], 6), ('\ufeff{"big":1e999,"d":1,"d":2,"n":500e-2}', [incr("/n")], 6),
            ("[" * 64 + "1" + "]" * 64, [incr("/0" * 64)], 2),
            (None, [{"op": "init", "path": "", "value": {"op": "incr"}}, {"op": "add", "path": "/a", "value": [COUNT]}, incr("/n", value=4)], 4)]):
        assert value is None or node.put(f"pointer{i}", value.encode()).ok
        response = number(node, f"pointer{i}", *operations)
        assert (response.status_code, response.text) == (200, str(expected)), (value, operations)
    assert number(node, "spelled", data=b'\xef\xbb\xbf [ {"p\\u0061th" : "", "op" : "\\u0069ncr"} ]\r\n').text == "1"
    assert three.ask(node, "patch", "spelled", json.dumps([COUNT]), "--return", "number") == "2\n"


@pytest.mark.bad_input
def test_a_request_without_one_number_is_refused(three):
    node, add = three.nodes[0], {"op": "add", "path": "/stock", "value": 9}
    assert node.put("refused", '{"stock":5}').ok
    before = node.get("refused", consistency="strong").json()
    merge = {"Content-Type": "application/merge-patch+json"}
    for response in [*(number(node, "refused", *operations) for operations in ([add], [SALE, SALE], [SALE, add], [{"op": "incr"}], [incr(5)], [5, SALE])),
                     *(number(node, "refused", data=body) for body in ("[]", "{}", "[", json.dumps([SALE]) + "]")),
                     number(node, "refused", ttl=60), number(node, "refused", SALE, headers=merge), number(node, "refused", data='{"stock":1}', headers=merge)]:
        assert error_of(response) == (422, "RF-INVALID-VALUE", "not_applied") and response.json()["errors"][0]["pointer"] == "/return", response.text
    assert error_of(number(node, "refused", incr("stock"))) == (422, "RF-VALUE-REFUSED", "not_applied")
    assert number(node, "refused", incr("/stock", max=5)).json()["reason"] == "bound"
    assert node.get("refused", consistency="strong").json() == before


def test_a_custom_update_without_a_number_is_not_applied(three):
    """This plugin stores the request's body, so the pointer leads into the patch itself."""
    node = three.nodes[0]
    make_table(three, "rising", "conflict: {plugin: conflict-rising}")
    for path in ("", "/0/op", "/0/none", "/1", "/00/value", "/0/value/0", "/0/~", "0"):
        assert error_of(number(node, "k", incr(path, value=7), table="rising")) == (422, "RF-VALUE-REFUSED", "not_applied"), path
    assert node.value("k", table="rising", consistency="strong") is None
    assert number(node, "k", incr("/0/value", value=7), table="rising").text == "7"


def test_a_retry_gets_the_same_number_through_any_node(three):
    key = {"Idempotency-Key": "sale"}
    assert three.nodes[0].put("retried", LARGE).ok
    for node in three.nodes:
        assert number(node, "retried", SALE, headers=key).text == "999" and patch(node, "retried", SALE).ok
    assert error_of(patch(node, "retried", SALE, headers=key)) == (422, "RF-IDEMPOTENCY-CONFLICT", "not_applied"), "the number is not the item"
    assert json.loads(node.value("retried", consistency="strong"))["stock"] == 996


def test_a_retry_of_an_earlier_client_gets_its_number(three):
    """The clients of 0.4.0 ask for the whole item. An application may repeat such a call with its own key after it has been upgraded."""
    first, key, old = three.nodes[0], {"Idempotency-Key": "sale"}, {"Idempotency-Key": "old"}
    for name, value in (("small", '{"stock":1000}'), ("large", LARGE)):
        assert first.put(name, value).ok and patch(first, name, SALE, headers=key).json()["stock"] == 999
        assert patch(first, name, SALE, headers=old, **{"return": "old"}).ok
        assert [number(node, name, SALE, headers=key).text for node in three.nodes] == ["999"] * 3
        for response in (number(first, name, incr("/stock"), headers=key), number(first, name, SALE, headers=old)):
            assert error_of(response) == (422, "RF-IDEMPOTENCY-CONFLICT", "not_applied")
        assert json.loads(first.value(name, consistency="strong"))["stock"] == 998
    assert patch(first, "absent", SALE, headers=key).status_code == 409 and first.put("absent", LARGE).ok
    assert number(first, "absent", SALE, headers=key).json()["reason"] == "missing"


def test_updates_that_share_a_write_get_their_own_numbers(three):
    def count(worker):
        node = Node(three, three.nodes[0].number)
        return [int(number(node, "folded", incr(f"/{worker % 2}"), headers={"Idempotency-Key": f"{worker}-{i}"}).text) for i in range(10)]
    assert three.nodes[0].put("folded", "[0,1000]").ok
    before = three.nodes[0].metric("ringfort_update_writes_total")
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        numbers = list(pool.map(count, range(8)))
        assert three.nodes[0].metric("ringfort_update_writes_total") - before < 80, "some updates have shared a write"
        assert list(pool.map(count, range(8))) == numbers, "retries"
    assert [sorted(n for some in numbers[half::2] for n in some) for half in (0, 1)] == [list(range(1, 41)), list(range(1001, 1041))]


@pytest.mark.slow
@pytest.mark.parametrize("name", [*CLIENTS, "cli"])
def test_clients_ask_for_the_number(three, name):
    """A node of 0.4.0 refuses the parameter. After a lost response, that refusal leaves the outcome unknown, and the client does not count again."""
    def lose_then_refuse(request):
        if len(proxy.requests) > 1:
            return problem(422, "RF-INVALID-VALUE", retryable=False, write_outcome="not_applied")
        request.forward()
        return None
    assert three.nodes[0].put(name, LARGE).ok
    with Proxy(three) as proxy, client(name, three, urls=[proxy.url]) as store:
        assert store("incr", key=name, by=-1, path="/stock") == 999
        assert {request.query.get("return") for request in proxy.requests if request.method == "PATCH"} == {"number"}
        proxy.requests.clear()
        proxy.rule = lose_then_refuse
        line = store.ask("incr", key=name, by=-1, path="/stock")
        assert (line["error"], line["outcome"]) == ("RF-INVALID-VALUE", "unknown")
    assert json.loads(three.nodes[0].value(name, consistency="strong"))["stock"] == 998
