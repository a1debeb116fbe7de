"""Memory for indexes and filters, and the cost of a read, on a node with far more data than its block cache."""
import json
import re
from collections.abc import Iterator

from rig import Cluster, Figure, Rig

SETTINGS = "replication: {n: 1, write_quorum: 1, read_quorum: 1}\ncompression: none\n"
READS = 100_000


def read_us(cluster: Cluster, keys: int, cache_bytes: float) -> tuple[float, float]:
    """The processor time of a random read with a cache of this size, and the indexes and filters that it reads from files."""
    cluster.configure(lambda text: re.sub(r"(?m)^storage: \{(block_cache: \w+, )?", f"storage: {{block_cache: {int(cache_bytes) // 1024}KiB, ", text))
    load = ["bench", "--table", "items", "--keys", str(keys), "--mix", "100:0", "--connections", "16", "--requests", str(READS), "-o", "json"]
    cluster.cli(*load, "--seed", "1")  # fills the cache
    seconds, misses = cluster.cpu_seconds(), cluster.metric("ringfort_block_cache_index_misses_total")
    assert json.loads(cluster.cli(*load, "--seed", "2"))["errors"] == 0
    return (cluster.cpu_seconds() - seconds) * 1e6 / READS, (cluster.metric("ringfort_block_cache_index_misses_total") - misses) / READS


def measure(rig: Rig) -> Iterator[Figure]:
    keys = 4_000_000 if rig.full else 1_000_000
    with rig.cluster(nodes=1) as cluster:
        cluster.apply("items", SETTINGS)
        cluster.fill("items", keys, 100)
        cluster.cli("flush")
        cluster.cli("compaction", "start")
        files, indexes = cluster.metric("ringfort_sstable_bytes"), cluster.metric("ringfort_sstable_index_bytes")
        yield Figure("memory outside the cache", cluster.metric("ringfort_sstable_memory_bytes") * 100 / files, "% of the files", aim="at most 0.5")
        yield Figure("indexes and filters, which go through the cache", indexes * 100 / files, "% of the files")
        ample_us, _ = read_us(cluster, keys, 2 * files)
        for times, words in (4, "four times"), (0.25, "a quarter of"):
            us, misses = read_us(cluster, keys, times * indexes)
            yield Figure(f"a read with a cache of {words} the indexes and filters", us, "µs of CPU", ample_us, "with a cache for all data")
            yield Figure("  indexes and filters read from files", misses, "per read")
