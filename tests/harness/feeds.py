"""The readers of a change feed, each with a mirror to which it applies its lines blindly."""
import base64
import contextlib
import functools
import json
import time

from harness.cluster import BIN, until
from harness.drivers import CLIENTS, Driver, Printer
from harness.proxy import Proxy
from harness.transfer import environment, run

READERS = ["cli", *CLIENTS]
# Each look at a mirror goes through all its lines. Decoding large values again would starve the threads that take further lines from the readers.
decoded = functools.lru_cache(maxsize=16)(base64.b64decode)


def key_of(line):
    return line["key"] if "key" in line else base64.b64decode(line["key_b64"])


def value_of(line):
    """A set, if there are several."""
    return decoded(line["value"]) if "value" in line else {decoded(one["value"]) for one in line["siblings"]}


def listed(cluster, table, node=0):
    lines = map(json.loads, run(cluster, "export", "--table", table, urls=[cluster.nodes[node].url]).stdout.splitlines())
    return {key_of(line): value_of(line) for line in lines}


class Reader:
    """As an application would, it keeps across a kill only what came before its last cursor."""

    def __init__(self, name, cluster, table, urls):
        self.name, self.cluster, self.table, self.urls = name, cluster, table, urls
        self.saved, self.printer, self.programs = [], None, BIN

    def start(self, **more):
        cursor = self.saved[-1]["cursor"] if self.saved else ""
        if self.name == "cli":
            file = self.cluster.dir / f"cursor-{self.table}"
            file.write_text(cursor)
            words = [word for name, value in more.items() for word in ([f"--{name}"] if value is True else [f"--{name}", value])]
            self.printer = Printer([self.programs / "ringfort", "changes", "--table", self.table, "--cursor-file", file, *words],
                                   environment(self.cluster, self.urls))
        else:
            self.printer = Driver(self.name, self.cluster, urls=self.urls, table=self.table, timeout=600)
            self.printer.begin("changes", cursor=cursor, **more)

    def kill(self):
        if self.printer:
            self.printer.kill()
            self.check_order()
            lines, self.printer = self.lines(), None
            while lines and "cursor" not in lines[-1]:
                lines.pop()
            self.saved = lines

    def check_order(self):
        """Within one run, and between its listings, no key goes back."""
        versions = {}
        for line in self.printer.lines:
            if "listing" in line and line["listing"] == "begin":
                versions = {}
            elif "version" in line and self.table.startswith("plain"):
                stamp = line["version"].partition("-")[0]
                assert stamp >= versions.get(key_of(line), ""), f"{self.name}: {line}"
                versions[key_of(line)] = stamp

    def lines(self):
        return self.saved + (self.printer.lines if self.printer else [])

    def mirror(self):
        items = {}
        for line in self.lines():
            if line.get("listing") == "begin":
                items = {}
            elif line.get("deleted"):
                items.pop(key_of(line), None)
            elif "key" in line or "key_b64" in line:
                items[key_of(line)] = value_of(line)
        return items

    def n_listings(self):
        return sum(line.get("listing") == "begin" for line in self.lines())

    def time(self):
        return max((line.get("time", 0) for line in self.lines()), default=0)

    def said(self):
        return "".join(self.printer.errors)

    def failure(self):
        """Its message, once it has ended with an error."""
        if self.name == "cli":
            return self.said() if self.printer.has_ended() and self.printer.process.wait() else ""
        return "".join(line.get("text", "") for line in self.printer.lines) + (self.said() if self.printer.has_ended() else "")


class Readers(list):
    """All readers on one table. With `proxies` each has a `proxy` of its own."""

    def __init__(self, cluster, table, proxies=False):
        self.stack = contextlib.ExitStack()
        for name in READERS:
            proxy = self.stack.enter_context(Proxy(cluster)) if proxies else None
            self.append(Reader(name, cluster, table, [proxy.url] if proxies else [node.url for node in cluster.nodes]))
            self[-1].proxy = proxy
            self.stack.callback(self[-1].kill)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.stack.close()

    def start(self, **more):
        for reader in self:
            reader.start(**more)

    def kill(self):
        for reader in self:
            reader.kill()

    def follow_rule(self, make_rule):
        for reader in self:
            reader.proxy.rule = make_rule(reader)

    def until(self, condition, what):
        for reader in self:
            held = until(lambda reader=reader: bool(condition(reader)) or reader.failure(),
                         lambda reader=reader: f"{reader.name}: {what}; {reader.lines()[-5:]}")
            assert held is True or condition(reader), f"{reader.name}: {reader.failure()}"

    def have(self, items):
        """Waits until the mirrors equal the items, with a cursor behind them."""
        self.until(lambda reader: reader.mirror() == items and "cursor" in (reader.lines() or [{}])[-1], f"the mirror is {str(items)[:300]}")

    def pass_now(self):
        now_ms = time.time() * 1000
        self.until(lambda reader: reader.time() > now_ms, "it has caught up")

    def n_listings(self):
        return {reader.n_listings() for reader in self}
