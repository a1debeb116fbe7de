"""The careless operator's readers. `ringfort changes` keeps a copy of each table through all procedures, and each copy must become exact."""
import random

from harness.cluster import attempt, until
from harness.feeds import Reader, key_of, value_of

EXACT_S = 90


class Copies:
    """It has random numbers of its own, so that a seed keeps its procedures."""

    def __init__(self, operator, seed):
        self.operator, self.site, self.rng = operator, operator.site, random.Random(f"feeds {seed}")
        self.readers = {}  # by table

    def keep_running(self, table):
        """As a service manager does: a reader ends at a node that lacks its table. It knows the addresses of future machines too."""
        urls = [f"https://127.0.0.1:{self.site.port + 2 * number}" for number in range(self.site.room)]
        reader = self.readers.setdefault(table, Reader("cli", self.site, table, urls))
        if reader.printer and (reader.printer.has_ended() or reader.programs != self.site.first_programs):
            self.operator.note(f"the reader of {table} starts again {reader.failure()[-200:]!r}")
            reader.kill()
        if not reader.printer:
            self.rng.shuffle(reader.urls)
            reader.programs = self.site.first_programs
            reader.start()
        return reader

    def difference(self, table):
        reader, items, page = self.keep_running(table), {}, {"cursor": None}
        node = self.rng.choice(self.site.running())
        while "cursor" in page:
            answer = attempt(node.request, "GET", f"/api/v1/tables/{table}/items", params={"values": "true", "limit": 1000, "cursor": page["cursor"]})
            if not answer:
                # A restore may have gone back to fewer nodes than the quorum. Then there is nothing to compare with.
                return len(self.operator.owners(node)) != 1 and f"{node.name} does not list it"
            page = answer.json()
            items |= {key_of(line): value_of(line) for line in page["items"]}
        copy = reader.mirror()
        if copy == items and "cursor" in (reader.lines() or [{}])[-1]:
            return None
        return (f"it lacks {sorted(key for key in items if copy.get(key) != items[key])}, and keeps {sorted(copy.keys() - items.keys())}, "
                f"after {reader.n_listings()} listings; {reader.printer.errors[-2:]}")

    def compare(self):
        """Some readers then sleep through the next procedure."""
        for table in self.operator.tables:
            self.keep_running(table)
        for table in self.operator.tables:
            until(lambda table=table: not self.difference(table), lambda table=table: f"the copy of {table} is exact: {self.difference(table)}", EXACT_S)
            if self.rng.random() < 0.4:
                self.operator.note(f"the reader of {table} sleeps")
                self.readers[table].kill()

    def close(self):
        for reader in self.readers.values():
            reader.kill()
