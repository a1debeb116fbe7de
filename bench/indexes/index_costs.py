"""Measures the CPU time of secondary indexes on three nodes, beside one PostgreSQL server. docs/benchmarks.md describes the method."""
import argparse
import base64
import functools
import itertools
import json
import pathlib
import random
import statistics
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from typing import Any, NamedTuple

from disk import order
from phases import SHIPPED
from postgres import Postgres, postgres
from rig import PORT, Cluster, Figure, Rig, show
from sampler import PATIENCE_S, Sampler, file_sizes

NODES, CONNECTIONS, ROUNDS = 3, 16, 5
CHUNK = 100_000  # items for one run of a client
QUIET_S = 5  # flushes and compactions have ended when no file has changed for so long
IDLE_CPU_S = 0.05  # three idle nodes use less in a second
PRIME = 2_654_435_761  # multiplying by it permutes the numbers below any smaller size
BY_EMAIL, BY_SCORE = "  by_email: /email\n", "  by_score: /score\n"
ORDERS = [order(random.Random(seed)).decode() for seed in range(10_000)]

Item = tuple[str, str]  # key and JSON document
Request = tuple[str, str, str]  # method, path and body


def item(n: int, size: int) -> Item:
    """The item with the n-th lowest score. Scores and email addresses are unique, and items are written in the unrelated order of their keys."""
    return f"order:{n * PRIME % size:010}", f'{{"email": "user{n}@example.com", "score": {n}, {ORDERS[n % len(ORDERS)][1:]}'


def items(size: int) -> Iterator[Item]:
    inverse = pow(PRIME, -1, size)
    return (item(i * inverse % size, size) for i in range(size))


def query(table: str, index: str, **body: object) -> Request:
    return "POST", f"/api/v1/tables/{table}/indexes/{index}/query", json.dumps({**body, "values": True})


class Workload(NamedTuple):
    """A query with a random parameter n, in both systems."""
    name: str
    requests: int  # in each round
    request: Callable[[int], Request]
    sql: str
    scores: Callable[[int], Iterable[int]]  # of the correct result
    aim: str


def workloads(size: int) -> list[Workload]:
    select = "SELECT key, doc FROM orders"
    return [Workload("lookup by email", 8000, lambda n: query("orders", "by_email", where={"/email": f"user{n}@example.com"}),
                     f"{select} WHERE doc->>'email' = 'user' || :n || '@example.com'", lambda n: [n], "2.5 times"),
            Workload("top ten", 3200, lambda _: query("orders", "by_score", reverse=True, limit=10),
                     f"{select} ORDER BY (doc->'score')::numeric DESC LIMIT 10", lambda _: range(size - 1, size - 11, -1), "5 times"),
            Workload("page of 100", 480, lambda n: query("orders", "by_score", where={"/score": {"gte": n}}, limit=100),
                     f"{select} WHERE (doc->'score')::numeric >= :n ORDER BY (doc->'score')::numeric LIMIT 100", lambda n: range(n, n + 100), "2 times")]


def replay(cluster: Cluster, requests: Iterable[Request]) -> None:
    head = f"HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer {cluster.env['RINGFORT_TOKEN']}\r\nContent-Type: application/json\r\nContent-Length:"
    addresses = [cluster.url(node).removeprefix("https://") for node in range(NODES)]
    for chunk in itertools.batched(requests, CHUNK, strict=False):
        text = "".join(f"{method} {path} {head} {len(body.encode())}\r\n\r\n{body}\0" for method, path, body in chunk)
        subprocess.run([cluster.programs / "bench_replay", str(CONNECTIONS), *addresses], input=text.encode(), env=cluster.env, check=True)


def cpu_us(cluster: Cluster, requests: list[Request]) -> float:
    before = cluster.cpu_seconds()
    replay(cluster, requests)
    return float(cluster.cpu_seconds() - before) * 1e6 / len(requests)


def send(cluster: Cluster, request: Request, node: int = 0) -> Any:
    with closing(cluster.connect(node)) as link:
        return json.loads(cluster.request(link, request[0], request[1], request[2].encode(), {"Content-Type": "application/json"})[1])


def verify(cluster: Cluster, request: Request, expected: list[Item]) -> None:
    for node in range(NODES):
        page = send(cluster, request, node)
        if [(one["key"], base64.b64decode(one["value"]).decode()) for one in page.get("items", [])] != expected:
            raise SystemExit(f"wrong result for {request}: {str(page)[:500]}")


def put_each(cluster: Cluster, table: str, rows: Iterable[Item]) -> None:
    replay(cluster, (("PUT", f"/api/v1/tables/{table}/items/{key}", document) for key, document in rows))


def put_batches(cluster: Cluster, table: str, rows: Iterable[Item]) -> None:
    for chunk in itertools.batched(rows, CHUNK, strict=False):
        lines = (f'{{"key":"{key}","value":"{base64.b64encode(document.encode()).decode()}"}}\n' for key, document in chunk)
        cluster.cli("import", "--table", table, "-", stdin="".join(lines))


def flush(cluster: Cluster) -> None:
    for node in range(NODES):
        cluster.cli("flush", "--url", cluster.url(node))


def settled_cost(cluster: Cluster, work: Callable[[], None]) -> tuple[float, float]:
    """The CPU time and the elapsed time of the work, of a flush, and of the compactions that follow, in seconds."""
    with Sampler(cluster) as sampler:
        work()
        flush(cluster)
        last, settled = sampler.settle(QUIET_S)
    if not settled:
        raise SystemExit("the compactions have not ended")
    return last.counters["cpu_us"] / 1e6, last.time - sampler.began


def write_us(cluster: Cluster, put: Callable[[Cluster, str, Iterable[Item]], None], table: str, size: int) -> float:
    """Creates and fills a table. Only `orders` has an index."""
    cluster.apply(table, f"indexes:\n{BY_EMAIL}" if table == "orders" else "")
    return settled_cost(cluster, lambda: put(cluster, table, items(size)))[0] * 1e6 / size


def measure_writes(rig: Rig, size: int) -> Iterator[Figure]:
    with rig.cluster(threads=0, settings=SHIPPED) as cluster:
        plain, indexed, beside = (write_us(cluster, put_each, table, size) for table in ("plain", "orders", "beside"))
        verify(cluster, workloads(size)[0].request(1), [item(1, size)])
    yield Figure("PUT with one index", indexed, "µs", plain, "one without", "1.4 times")
    yield Figure("PUT without an index, beside a table with one", beside, "µs", plain, "one before that table existed", "1 time")


def index_bytes(cluster: Cluster) -> int:
    return sum(file_sizes(cluster.folder.glob("n*/data/p*/*.idx")))


def load(cluster: Cluster, server: Postgres, size: int) -> Iterator[Figure]:
    """Both systems get the index on email addresses before the items, and the one on scores afterwards."""
    plain = write_us(cluster, put_batches, "plain", size)
    cluster.cli("table", "drop", "plain", "--yes")
    yield Figure("batched write with one index", write_us(cluster, put_batches, "orders", size), "µs", plain, "one without", "1.4 times")
    email_bytes = index_bytes(cluster)
    cpu_s, elapsed_s = settled_cost(cluster, lambda: cluster.apply("orders", f"indexes:\n{BY_EMAIL}{BY_SCORE}"))  # it waits for the index
    server.sql("CREATE TABLE orders (key text PRIMARY KEY, doc jsonb); CREATE INDEX by_email ON orders ((doc->>'email'))")
    for chunk in itertools.batched(items(size), CHUNK, strict=False):
        server.sql("COPY orders FROM STDIN", "".join(f"{key}\t{document}\n" for key, document in chunk))
    server.sql("VACUUM orders")
    before = server.cpu_seconds()
    server.sql("CREATE INDEX by_score ON orders (((doc->'score')::numeric))")
    yield Figure("building an index, per replica", cpu_s / NODES, "s of CPU", server.cpu_seconds() - before, "PostgreSQL")
    yield Figure("building an index", elapsed_s, "s elapsed")
    server.sql("ANALYZE orders; CHECKPOINT")
    for name, total in (("by_email", email_bytes), ("by_score", index_bytes(cluster) - email_bytes)):
        yield Figure(f"size of {name}, per replica", total / NODES / 1e6, "MB", int(server.sql(f"SELECT pg_relation_size('{name}')")) / 1e6, "PostgreSQL")
    yield Figure("size of the SSTables, per replica", cluster.metric("ringfort_sstable_bytes") / NODES / 1e6, "MB")
    yield Figure("SSTables per node", cluster.metric("ringfort_sstable_files") / NODES, "files")


def medians(*runs: Callable[[], float]) -> list[float]:
    """The runs take turns, so that all see the same load on the machine. The first round only warms the caches."""
    rounds = [[run() for run in runs] for _ in range(1 + ROUNDS)]
    return [statistics.median(costs) for costs in zip(*rounds[1:], strict=True)]


def measure_queries(cluster: Cluster, server: Postgres, size: int) -> Iterator[Figure]:
    highest = size - 100

    def random_us(request: Callable[[int], Request], count: int) -> float:
        return cpu_us(cluster, [request(random.randint(0, highest)) for _ in range(count)])

    def read(n: int) -> Request:
        return "GET", f"/api/v1/tables/orders/items/{item(n, size)[0]}?consistency=strong", ""

    for workload in workloads(size):
        for n in (0, highest, *random.sample(range(highest), 10)):
            expected = [item(score, size) for score in workload.scores(n)]
            verify(cluster, workload.request(n), expected)
            if [row.partition("|")[0] for row in server.sql(workload.sql.replace(":n ", f"{n} ")).splitlines()] != [key for key, _ in expected]:
                raise SystemExit(f"wrong result from PostgreSQL for {workload.name}, with n = {n}")
        runs = [functools.partial(random_us, workload.request, workload.requests),
                functools.partial(server.cpu_us, workload.sql, highest, workload.requests, CONNECTIONS)]
        if workload.name == "lookup by email":
            runs.append(functools.partial(random_us, read, workload.requests))
        ours, theirs, *reads = medians(*runs)
        yield from (Figure(workload.name, ours, "µs", cost, "a strong read", "5 times") for cost in reads)
        yield Figure(workload.name, ours, "µs", theirs, "PostgreSQL", workload.aim)


def pass_stale(cluster: Cluster, request: Request) -> tuple[int, int]:
    """Repeats a query until all replicas know the stale entries. Returns the numbers of empty pages and of errors."""
    empty, failed, deadline = 0, 0, time.monotonic() + PATIENCE_S
    for node in itertools.cycle(range(NODES)):
        page = send(cluster, request, node)
        if page.get("items") and is_idle_after(cluster, request):
            break
        if time.monotonic() > deadline or 400 <= page.get("status", 0) < 500:
            raise SystemExit(f"no items for {request}: {page}")
        empty, failed = empty + (page.get("items") == []), failed + ("items" not in page)
    return empty, failed


def is_idle_after(cluster: Cluster, request: Request) -> bool:
    """A quorum is enough for the response, so only the CPU time shows whether a third replica is still checking stale entries."""
    before = cluster.cpu_seconds()
    for node in range(NODES):
        send(cluster, request, node)
    time.sleep(1)
    return bool(cluster.cpu_seconds() - before < IDLE_CPU_S)


def measure_stale(rig: Rig, stale: int) -> Iterator[Figure]:
    """Compaction is disabled, because it would remove the stale entries. Both queries return ten jobs of the same table."""
    def jobs(status: str, first: int, count: int) -> Iterator[Item]:
        return ((f"job:{n:010}", f'{{"status":"{status}","n":{n}}}') for n in range(first, first + count))

    with rig.cluster(threads=0, settings=[*SHIPPED, "storage.compaction=off"]) as cluster:
        cluster.apply("jobs", "indexes: {by_status: /status /n}\n")
        for rows in (jobs("open", 0, stale + 10), itertools.chain(jobs("done", 0, stale), jobs("held", stale + 10, 10))):
            put_batches(cluster, "jobs", rows)
            flush(cluster)
        behind, clean = (query("jobs", "by_status", where={"/status": status}, limit=10) for status in ("open", "held"))
        before = cluster.cpu_seconds()
        empty, failed = pass_stale(cluster, behind)
        yield Figure(f"first queries: {empty} empty pages, {failed} errors", cluster.cpu_seconds() - before, "s of CPU")
        costs = medians(lambda: cpu_us(cluster, [behind] * 3200), lambda: cpu_us(cluster, [clean] * 3200))
        verify(cluster, behind, list(jobs("open", stale, 10)))
        verify(cluster, clean, list(jobs("held", stale + 10, 10)))
        yield Figure(f"repeated query behind {stale:,} stale entries", costs[0], "µs", costs[1], "one without", "2 times")


def measure(rig: Rig, sizes: list[int], stale: int) -> Iterator[tuple[int, Figure]]:
    smallest: dict[str, float] = {}
    for size in sizes:
        with rig.cluster(threads=0, settings=SHIPPED) as cluster, postgres(PORT + 2 * NODES, cluster.folder / "n1") as server:
            yield from ((size, figure) for figure in load(cluster, server, size))
            for figure in measure_queries(cluster, server, size):
                yield size, figure
                base = smallest.setdefault(figure.what, figure.value)
                if size != sizes[0] and figure.compared_with == "PostgreSQL":
                    yield size, Figure(figure.what, figure.value, "µs", base, f"that with {sizes[0]:,} items", "2 times" if size == 10 * sizes[0] else "")
    yield from ((sizes[0], figure) for figure in measure_writes(rig, sizes[0]))
    yield from ((stale, figure) for figure in measure_stale(rig, stale))


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench indexes", description=__doc__)
    parser.add_argument("programs", type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("--items", type=int, nargs="+", default=[1_000_000, 10_000_000], metavar="N", help="table sizes; default 1000000 10000000")
    parser.add_argument("--stale", type=int, default=1_000_000, metavar="N", help="stale index entries; default 1000000")
    parser.add_argument("--json", type=argparse.FileType("w"), metavar="FILE", help="also write one JSON object per result")
    options = parser.parse_args()
    if min(*options.items, options.stale) < 1000:
        parser.error("--items and --stale must be at least 1000")
    for size, figure in measure(Rig(options.programs.resolve(), full=True), sorted(options.items), options.stale):
        print(f"{size:>10,}{show(figure)}", flush=True)
        if options.json:
            print(json.dumps({"bench": "indexes", "items": size, **figure._asdict()}), file=options.json, flush=True)


if __name__ == "__main__":
    main()
