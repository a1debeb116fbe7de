"""`./dev soak clients`: the clients and the command line of the last release work with these nodes, and these work with its nodes,
except that `incr` is refused by nodes before 0.5.0.
RINGFORT_OLD_BIN is build/release/bin within the sources of that release."""
import json
import os
import pathlib
import subprocess
import sys

from harness.cli_driver import CliDriver
from harness.clients import options
from harness.cluster import BIN, ROOT, Cluster, release_of, until
from harness.drivers import CLIENTS, GO, GO_ENVIRONMENT, Driver, Printer
from harness.proxy import Proxy
from harness.transfer import environment, lines, values_in

OLD = pathlib.Path(os.environ["RINGFORT_OLD_BIN"]).resolve()


def serves_incr(sources, cluster):
    """The present clients send `return=number`."""
    return sources != ROOT or release_of(cluster.programs) != "0.4.0"


class DriverOf(Driver):
    """The driver and the client of a tree of sources."""

    def __init__(self, sources, name, cluster, **more):
        folder, built = sources / "tests/clients", cluster.dir / "driver"
        if name == "go" and not built.exists():
            subprocess.run([GO, "build", "-o", built], cwd=folder / "go", env=GO_ENVIRONMENT, check=True)
        command = {"python": [sys.executable, "-B", folder / "driver.py"], "js": ["node", folder / "driver.mjs"], "go": [built]}[name]
        Printer.__init__(self, [*command, json.dumps(options(cluster, **more))], {**os.environ, "PYTHONPATH": str(sources / "clients/python")})
        self.name, self.n_taken = name, 0


def check_items(store, node, key, has_incr):
    assert store("get", key=key) is None and store("touch", key=key, ttl=600) is False
    assert store("put", key=key, value="5") == "5" and store("touch", key=key, ttl=600) is True
    if has_incr:
        assert store("incr", key=key, by=2) == 7
        refused = store.ask("incr", key=key, by=-8, min=0)
        assert (refused["error"], refused["outcome"]) == ("RF-UPDATE-REFUSED", "not_applied"), refused
    else:
        refused = store.ask("incr", key=key, by=2)
        assert (refused["error"], refused["outcome"]) == ("RF-INVALID-VALUE", "not_applied") and store("get", key=key) == "5", refused
    version = node.get(key, consistency="strong").json()["version"]
    assert store("put", key=key, value="8", if_version=version) == "8"
    refused = store.ask("put", key=key, value="9", if_version=version)
    assert (refused["error"], refused["outcome"]) == ("RF-PRECONDITION-FAILED", "not_applied"), refused
    assert store("get", key=key) == "8" and store("delete", key=key) is None and node.value(key, consistency="strong") is None


def check_library(store, key):
    assert store("batch", key=key, value="a") == ["", "RF-ITEM-NOT-FOUND"] and store("append", key=key, value="b") == "ab"
    assert store("items", prefix=key) == [key] and store("watch", key=key, timeout=2) == ["ab"]
    store.begin("changes", prefix=key, once=True)
    assert key in [line.get("key") for line in iter(store.take, {"result": None})]
    assert "fence" in store.ask("lock", key=f"lock-{key}", ttl=60) and "result" in store.ask()
    assert store("delete_prefix", prefix=key) == 1
    assert store("create_table", name=key, settings={}) and store("drop_table", name=key)


def check_commands(programs, cluster):
    def run(*words, stdin=""):
        return subprocess.run([programs / "ringfort", *words], env=environment(cluster, [node.url for node in cluster.nodes]), input=stdin, text=True,
                              stdout=subprocess.PIPE, timeout=120, check=True).stdout
    run("import", stdin=lines({"moved": "1"}))
    assert values_in(run("export", "--prefix", "moved")) == {"moved": "1"} and run("ls", "--prefix", "moved") == "moved\n"
    assert run("watch", "moved", "--limit", "1") == "put\tmoved\t1\n"
    feed = subprocess.run([programs / "ringfort", "changes", "--once"], env=environment(cluster), text=True, capture_output=True, timeout=120, check=False)
    assert feed.returncode == 0 and '"moved"' in feed.stdout, feed
    assert "n4" in run("status") and "default" in run("table", "ls")
    run("backup", "create", "--to", cluster.dir / "backup")


def lose_a_success(proxy):
    lost = []

    def rule(request):
        answer = request.forward()
        if request.method != "PATCH" or answer.status != 200 or lost:
            return answer
        lost.append(answer)
        return None
    proxy.rule = rule


def check(sources, programs, cluster):
    def client(name, **more):
        if name == "cli":
            return CliDriver(cluster, programs=programs, **more)
        return Driver(name, cluster, **more) if sources == ROOT else DriverOf(sources, name, cluster, **more)
    names = [*(name for name in CLIENTS if (sources / "clients" / name).exists()), "cli"]
    node, has_incr = cluster.nodes[-1], serves_incr(sources, cluster)
    until(lambda: "Ringfort-Time" in node.get("none").headers, "the nodes know each other's release")
    check_commands(programs, cluster)
    for name in names:
        with client(name) as store:
            check_items(store, node, f"of-{name}", has_incr)
            if name != "cli":
                check_library(store, f"of-{name}")
        if not has_incr:
            print(f"{name}: an increment is refused and changes nothing, and all other calls work", flush=True)
            continue
        with Proxy(cluster) as proxy, client(name, urls=[proxy.url]) as store:
            lose_a_success(proxy)
            line = store.ask("incr", key=f"once-{name}", by=1)
            assert line.get("result", 1) == 1 and line.get("outcome") != "not_applied", line
            assert node.value(f"once-{name}", consistency="strong") == b"1"
        print(f"{name}: all calls work, and an increment whose answer is lost counts once", flush=True)
    cluster.nodes[0].kill()
    for name in names:
        with client(name) as store:
            check_items(store, node, f"later-{name}", has_incr)
        print(f"{name}: it works without its first node", flush=True)


def main():
    for what, sources, programs, servers in (("old clients, new nodes", OLD.parents[2], OLD, BIN), ("new clients, old nodes", ROOT, BIN, OLD)):
        print(f"== {what}", flush=True)
        with Cluster(4, programs=servers) as cluster:
            check(sources, programs, cluster)


main()
