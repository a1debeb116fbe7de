"""Processor time of the shipped clients for a get of 100 bytes."""
import asyncio
import pathlib
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager

import redis
from rig import PORT, Cluster, Figure, Rig

CLIENTS = pathlib.Path(__file__).parents[2] / "clients"
REDIS_PORT = PORT + 50
TASKS = (1, 8, 64, 512)
JAVASCRIPT = """
const [file, gets, ...counts] = process.argv.slice(1), store = new (await import(file)).Client();
const run = (tasks, each) => Promise.all(Array.from({ length: tasks }, async () => { for (let i = 0; i < each; i++) await store.get("k"); }));
await run(8, 500); // for the compiler
for (const tasks of counts.map(Number)) {
  await run(tasks, 1);
  const before = process.cpuUsage();
  await run(tasks, gets / tasks);
  const { user, system } = process.cpuUsage(before);
  console.log((user + system) / gets);
}
store.close();
"""


@contextmanager
def redis_server(folder: pathlib.Path) -> Iterator[str]:
    """Redis without TLS on REDIS_PORT, and with it on the next port. Yields the file of its certificate."""
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout redis.key -out redis.crt -subj /CN=redis "
                   "-addext subjectAltName=IP:127.0.0.1".split(), cwd=folder, capture_output=True, check=True)
    with subprocess.Popen(f"redis-server --bind 127.0.0.1 --port {REDIS_PORT} --tls-port {REDIS_PORT + 1} --tls-cert-file redis.crt "
                          "--tls-key-file redis.key --tls-auth-clients no".split(), cwd=folder, stdout=subprocess.PIPE, text=True) as server:
        try:
            if not any("Ready to accept" in line for line in server.stdout or ()):
                raise SystemExit("redis-server did not start")
            yield str(folder / "redis.crt")
        finally:
            server.kill()


def cost_us(get: Callable[[str], object], gets: int) -> float:
    get("k")
    before = time.process_time()
    for _ in range(gets):
        get("k")
    return (time.process_time() - before) / gets * 1e6


async def async_cost_us(get: Callable[[str], Awaitable[object]], tasks: int, gets: int) -> float:
    async def work(count: int) -> None:
        for _ in range(count):
            await get("k")
    await asyncio.gather(*(work(1) for _ in range(tasks)))  # opens the connections
    before = time.process_time()
    await asyncio.gather(*(work(gets // tasks) for _ in range(tasks)))
    return (time.process_time() - before) / gets * 1e6


def python(cluster: Cluster, gets: int) -> Iterator[Figure]:
    sys.path.insert(0, str(CLIENTS / "python"))
    import ringfort
    access = cluster.url(), cluster.env["RINGFORT_TOKEN"], cluster.env["RINGFORT_CA"]
    with redis_server(cluster.folder) as certificate, ringfort.Client(*access) as store:
        plain, secure = redis.Redis("127.0.0.1", REDIS_PORT), redis.Redis("127.0.0.1", REDIS_PORT + 1, ssl=True, ssl_ca_certs=certificate)
        plain.set("k", "v" * 100)
        own = cost_us(store.get, gets)
        yield Figure("Python", own, "µs", cost_us(secure.get, gets), "redis-py with TLS", "3 times")
        yield Figure("Python", own, "µs", cost_us(plain.get, gets), "redis-py without TLS")

    async def with_tasks() -> list[float]:
        async with ringfort.AsyncClient(*access) as store:
            return [await async_cost_us(store.get, tasks, gets) for tasks in TASKS]
    one, *more = asyncio.run(with_tasks())
    yield Figure("Python with asyncio, 1 task", one, "µs", own, "the synchronous client")
    for tasks, cost in zip(TASKS[1:], more, strict=True):
        yield Figure(f"Python with asyncio, {tasks} tasks", cost, "µs", one, "1 task", "flat")


def javascript(cluster: Cluster, gets: int) -> Iterator[Figure]:
    one, *more = map(float, subprocess.check_output(["node", "--input-type=module", "-e", JAVASCRIPT, str(CLIENTS / "js/ringfort.js"), str(gets),
                                                     *map(str, TASKS)], env=cluster.env).split())
    for tasks, cost in zip(TASKS[1:], more, strict=True):
        yield Figure(f"JavaScript, {tasks} calls at a time", cost, "µs", one, "1 call", "flat")


def measure(rig: Rig) -> Iterator[Figure]:
    gets = 20_480 if rig.full else 2048
    with rig.cluster(nodes=1) as cluster:
        cluster.cli("put", "k", "v" * 100)
        yield from python(cluster, gets)
        yield from javascript(cluster, gets)
