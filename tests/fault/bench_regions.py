"""`./dev bench regions`: what a second region costs, 80 ms away. It needs root, for network namespaces."""
import json
import statistics
import threading
import time

from harness.cluster import each, until
from harness.faultlib import idle
from harness.regions import catch_up, lag, nodes_in, redefine, replication
from harness.updates import COUNT, patch
from harness.wan import WanCluster

LAYOUT = ["main"] * 3 + ["us"] * 3 + ["site"]
SETTINGS = {"cluster.gossip_interval": "1s", "cluster.dead_after": "10s", "limits.request_timeout": "2s", "node.threads": 1}
TABLES = {"one region": "replication: {n: 3}", "local": replication("local", main=3, us=3), "home here": replication("main", main=3, us=3),
          "home there": replication("us", main=3, us=3), "global": replication("global", main=3, us=3)}
WORK = {"write": ("--mix", "0:100"), "safe write": ("--mix", "0:100", "--stamps"), "strong read": ("--mix", "100:0", "--strong"),
        "eventual read": ("--mix", "100:0")}
KEYS, VALUE_BYTES, ROUNDS = 2000, 1000, 3


def bench(cluster, table, *options):
    urls = ",".join(node.url for node in nodes_in(cluster, "main"))
    done = cluster.cli("bench", "--url", urls, "--ca", cluster.dir / "ca.crt", "--token-file", cluster.dir / "token", "--table", table,
                       "--value-bytes", str(VALUE_BYTES), "-o", "json", *options)
    return json.loads(done.stdout)


def fill(cluster, table, keys):
    bench(cluster, table, "--fill", "--keys", str(keys), "--batch", "100", "--connections", "4")


def latencies(cluster):
    print(f"{'median ms at 200 requests a second':36}" + "".join(f"{name:>15}" for name in WORK))
    tables = {name: name.replace(" ", "-") for name in TABLES}
    for name, table in tables.items():
        redefine(cluster.nodes[0], table, TABLES[name])
        idle(cluster)
        fill(cluster, table, KEYS)
    rounds = [{(name, work): bench(cluster, table, "--keys", str(KEYS), "--rate", "200", "--connections", "48", "--seconds", "2", *options)["p50_us"]
               for work, options in WORK.items() for name, table in tables.items()} for _ in range(ROUNDS)]
    for name in TABLES:
        print(f"  {name:34}" + "".join(f"{statistics.median(one[name, work] for one in rounds) / 1000:15.2f}" for work in WORK), flush=True)


def contention(cluster):
    """One client in each region adds to the same item."""
    def add(node):
        began = time.monotonic()
        return [patch(node, "hot", COUNT, table="global").ok for _ in range(20)], time.monotonic() - began

    done = each(add, [nodes_in(cluster, region)[0] for region in ("main", "us")])
    print(f"40 updates of one item of a global table from two regions: {max(took for _, took in done):.1f} s, "
          f"{sum(not ok for oks, _ in done for ok in oks)} failed", flush=True)


def lag_and_bytes(cluster):
    lags, us, seconds, rate = [], nodes_in(cluster, "us"), 30, 1000
    catch_up(us, "local", "main")
    before = cluster.wan_bytes()
    load = threading.Thread(target=bench, args=(cluster, "local", "--keys", "1000000", "--mix", "0:100", "--rate", str(rate), "--seconds", str(seconds)))
    load.start()
    while load.is_alive():
        lags.append(max(lag(node, "local", "main") for node in us))
        load.join(0.5)
    catch_up(us, "local", "main")
    print(f"lag of the worst node at {rate} writes a second: median {statistics.median(lags):.0f} s, longest {max(lags):.0f} s")
    print(f"bytes between the regions for each byte written: {(cluster.wan_bytes() - before) / (seconds * rate * VALUE_BYTES):.2f}", flush=True)


def replacing(round_trip_ms):
    with WanCluster(LAYOUT, len(LAYOUT), SETTINGS, round_trip_ms) as cluster:
        redefine(cluster.nodes[0], "local", TABLES["local"])
        idle(cluster)
        fill(cluster, "local", 200_000)
        catch_up(nodes_in(cluster, "us"), "local", "main")
        catch_up(nodes_in(cluster, "main"), "local", "us")
        node = cluster.nodes[2]
        node.freeze()
        until(lambda: node.name not in cluster.nodes[0].alive(), "the node is missed")
        began, before = time.monotonic(), cluster.wan_bytes()
        cluster.lose_disk(node)
        print(f"a new disk gets 200 MB with round trips of {round_trip_ms} ms: {time.monotonic() - began:.1f} s, "
              f"and {(cluster.wan_bytes() - before) / 1e6:.1f} MB cross", flush=True)


def main():
    with WanCluster(LAYOUT, len(LAYOUT), SETTINGS) as cluster:
        latencies(cluster)
        contention(cluster)
        lag_and_bytes(cluster)
    for round_trip_ms in (0, 80):
        replacing(round_trip_ms)


if __name__ == "__main__":
    main()
