"""Buyers of one item, with PATCH and with a read and If-Match; and the slowest patches"""
import concurrent.futures
import functools
import http.client
import json
import statistics
import time
import uuid
from collections.abc import Callable, Iterator

from rig import Cluster, Figure, Rig

PATH = "/api/v1/tables/default/items/"
SALE = json.dumps([{"op": "incr", "path": "/stock", "value": -1, "min": 0}]).encode()
Buy = Callable[[Cluster, http.client.HTTPSConnection], bool]


def new_key() -> dict[str, str]:
    """The shipped clients send one with each update and conditional write."""
    return {"Idempotency-Key": uuid.uuid4().hex}


def by_update(cluster: Cluster, link: http.client.HTTPSConnection) -> bool:
    return cluster.request(link, "PATCH", PATH + "mug", SALE, new_key())[0] == 200


def by_condition(cluster: Cluster, link: http.client.HTTPSConnection) -> bool:
    version = json.loads(cluster.request(link, "GET", "/api/v1/item?key=mug&consistency=strong")[1])["version"]
    return cluster.request(link, "PUT", PATH + "mug", b'{"stock":1000000}', {"If-Match": f'"{version}"', **new_key()})[0] == 201


def sales(cluster: Cluster, buy: Buy, seconds: float) -> int:
    def buyer(number: int) -> int:
        link, sold = cluster.connect(number % 3), 0
        while time.monotonic() < until:
            sold += buy(cluster, link)
        link.close()
        return sold
    until = time.monotonic() + seconds
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        return sum(pool.map(buyer, range(32)))


def median_ms(call: Callable[[], object], n: int) -> float:
    def timed() -> float:
        began = time.perf_counter()
        call()
        return 1000 * (time.perf_counter() - began)
    return statistics.median(timed() for _ in range(n))


def slowest_patch_ms(cluster: Cluster, link: http.client.HTTPSConnection) -> float:
    """The time that a patch adds to a request of the same size. Each ends with a refusal or changes nothing, so none is written."""
    zeros, members = [0] * 17_000, {f"{i:x}": 0 for i in range(6_000)}
    cases: list[tuple[object, list[dict[str, object]]]] = [
        (zeros, [{"op": "test", "path": "", "value": zeros}]),
        (["é" * 10_000, *zeros], [{"op": "add", "path": "/0", "value": ["\n" * 30_000, *zeros]}]),
        (zeros * 2, [{"op": "test", "path": "", "value": zeros * 2}]),
        (zeros, [{"op": "move", "from": "/16999", "path": "/-"}] * 32),
        (members, [{"op": "test", "path": "", "value": dict(reversed(members.items()))}]),
        ([0], [{"op": "copy", "from": "", "path": "/-"}] * 32)]
    times = []
    for value, patch in cases:
        body = json.dumps(patch, separators=(",", ":")).encode()
        cluster.request(link, "PUT", PATH + "large", json.dumps(value, separators=(",", ":")).encode())
        send = functools.partial(cluster.request, link, "PATCH", PATH + "large?return=none", body)
        times.append(median_ms(send, 15) - median_ms(functools.partial(send, {"If-None-Match": "*"}), 15))
    if cluster.metric("ringfort_plugin_failures_total") != 0:
        raise SystemExit("patches were so slow that the plugin has failed")
    return max(times)


def measure(rig: Rig) -> Iterator[Figure]:
    seconds = 10 if rig.full else 3
    with rig.cluster() as cluster:
        link = cluster.connect()
        cluster.request(link, "PUT", PATH + "mug", b'{"stock":1000000}')
        sold = sales(cluster, by_update, seconds)
        yield Figure("32 buyers, 3 nodes: tries", cluster.metric("ringfort_update_writes_total") / sold, "for a sale", aim="at most 0.5")
        yield Figure("32 buyers, 3 nodes: sales", sold / seconds, "a second", sales(cluster, by_condition, seconds) / seconds,
                     "a read and If-Match", aim="at least 5 times")
        yield Figure("a lone update", median_ms(lambda: by_update(cluster, link), 300), "ms",
                     median_ms(lambda: cluster.request(link, "PUT", PATH + "mug", b'{"stock":1000000}', {"If-Match": "*", **new_key()}), 300),
                     "a conditional write", aim="at most 1.2 times")
        yield Figure("the same", median_ms(lambda: by_update(cluster, link), 300), "ms",
                     median_ms(lambda: cluster.request(link, "PUT", PATH + "mug", b'{"stock":1000000}'), 300), "a plain write", aim="at most 3 times")
        yield Figure("the slowest patch of 128 KiB", slowest_patch_ms(cluster, link), "ms", aim="below 5")
        link.close()
