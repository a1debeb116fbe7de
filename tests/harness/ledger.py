"""A light load through the shipped Python client. Each write has a key of its own, so every acknowledged one can be looked for."""
import itertools
import random
import threading

from harness.clients import options
from harness.cluster import ROOT, Threads
from harness.shipped import client_of


class Ledger(Threads):
    """Within a `with` block it writes an item, and reads an earlier one, about ten times a second. `failures` has the errors."""

    def __init__(self, cluster, tables=("default",)):
        self.module = client_of(ROOT)
        self.store = self.module.Client(**options(cluster))
        self.acknowledged = {table: [] for table in tables}  # keys, each of which is its own value
        self.failures, self.missed, self.numbers = [], [], itertools.count()
        self.done, self.threads = threading.Event(), [threading.Thread(target=self.run)]

    def count(self):
        return sum(map(len, self.acknowledged.values()))

    def write(self, table):
        key = f"k{next(self.numbers)}"
        self.store.put(key, key, table=table)
        self.acknowledged[table].append(key)

    def fill(self, items):
        for table in itertools.islice(itertools.cycle(self.acknowledged), items):
            self.write(table)

    def run(self):
        tables = itertools.cycle(self.acknowledged)
        while not self.done.wait(0.1):
            table = next(tables)
            try:
                self.write(table)
                key = random.choice(self.acknowledged[table])
                if self.store.get(key, "strong", table=table) is None:
                    self.missed.append((table, key))
            except self.module.Error as error:
                self.failures.append(str(error))

    def check_table(self, table, keys):
        found = {item.key for item in self.store.items(values=True, table=table) if item.value == item.key.encode()}
        assert set(keys) <= found, f"{table} has lost {sorted(set(keys) - found)}"

    def check(self):
        assert not self.missed, f"strong reads have missed {self.missed}"
        for table, keys in self.acknowledged.items():
            self.check_table(table, list(keys))
