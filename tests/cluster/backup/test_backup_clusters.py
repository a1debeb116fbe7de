"""Backups under load into clusters of other sizes, and the program or a node killed at each stage."""
import http.server
import itertools
import random
import os
import re
import socketserver
import subprocess
import threading
import time

import pytest
import requests
from harness.backups import COUNTERS, SIBLINGS, backup, command, listed, make_table, refusal, run, size_of, stored_rows, write
from harness.cluster import Cluster, Threads, until

TABLES = ("default", "carts", "counts")


def fill(node, n_items=300):
    make_table(node, "carts", SIBLINGS)
    make_table(node, "counts", COUNTERS)
    write(node, "default", {f"key-{i}": random.Random(i).randbytes(300) for i in range(n_items)}, ttl=86400)
    for value in (b"1", b"2"):
        write(node, "carts", {f"cart-{i}": value for i in range(20)})
        write(node, "counts", {f"count-{i}": value for i in range(20)})


def all_rows(node):
    return {table: stored_rows(node, table) for table in TABLES}


class Load(Threads):
    """Writes new keys, deletes every third one again, and counts them. `steps` are those that were acknowledged."""
    def __init__(self, node):
        self.node, self.steps, self.done = node, 0, threading.Event()
        self.threads = [threading.Thread(target=self.work)]

    def work(self):
        while not self.done.is_set():
            write(self.node, "default", {f"load-{self.steps}": b"v"})
            write(self.node, "counts", {"steps": b"1"})
            if self.steps % 3 == 0:
                write(self.node, "default", {f"load-{self.steps}": None})
            self.steps += 1


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), [(5, 1), (3, 5)])
def test_into_a_cluster_of_another_size(tmp_path, before, after):
    """The backup under load has all that was acknowledged when it began. The next one, with a node down, is equal row for row."""
    with Cluster(before) as old:
        fill(old.nodes[0])
        with Load(old.nodes[1]) as load:
            until(lambda: load.steps > 10, "the load runs")
            acknowledged = load.steps
            run("create", "--to", tmp_path, "--name", "loaded", cluster=old)
        assert load.steps > acknowledged
        rows = all_rows(old.nodes[0])
        old.nodes[-1].kill()
        run("create", "--to", tmp_path, cluster=old)
        for node in old.nodes[1:-1]:
            node.kill()
        said = refusal("create", "--to", tmp_path, "--retry-for", "1", cluster=old, nodes=old.nodes[:1])
        assert re.search(r"n\d does not respond", said) and "unfinished" in said
    with Cluster(after) as new:
        node = new.nodes[0]
        said = run("restore", "--from", tmp_path, cluster=new).stderr
        assert ("gets 1 replica" in said) == (after == 1) and all_rows(node) == rows
        write(node, "counts", {"steps": b"5"})
        assert int(node.value("steps", table="counts", consistency="strong")) == load.steps + 5
        context = node.get("cart-0", table="carts", consistency="strong").json()["context"]
        assert node.put("cart-0", "both", table="carts", context=context).ok and node.value("cart-0", table="carts", consistency="strong") == b"both"
        run("restore", "--from", tmp_path, "--name", "loaded", "--replace", cluster=new)
        keys = listed(node, "default")
        assert all((f"load-{step}" in keys) == (step % 3 != 0) for step in range(acknowledged))
        assert acknowledged <= int(node.value("steps", table="counts", consistency="strong")) <= load.steps


class Relay(socketserver.ThreadingUnixStreamServer):
    """Passes the program's requests on to a node, and calls `after(request)` before it returns each answer."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def relay(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            node = self.server.node
            headers = {name: value for name, value in self.headers.items() if name in ("If-Match", "Content-Type")}
            with requests.Session() as session:
                session.trust_env = False
                answer = session.request(self.command, node.url + self.path, data=body, verify=node.session.verify, timeout=60,
                                         headers={**node.session.headers, **headers})
            self.server.sizes.append(len(answer.content))
            self.server.after(f"{self.command} {self.path.partition('?')[0]}" + (" restoring" if b"restoring: " in body else ""))
            self.wfile.write(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (answer.status_code, len(answer.content), answer.content))
        do_GET = do_PUT = do_POST = do_DELETE = relay

    def __init__(self, path, node):
        super().__init__(str(path), self.Handler)
        self.node, self.url, self.after = node, f"unix:{path}", lambda request: None
        self.sizes = []
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def server_close(self):
        """Waits for the requests that are on their way."""
        self.shutdown()
        super().server_close()
        os.unlink(self.server_address)

    def handle_error(self, *_):
        """The program was killed."""

    def run(self, *words, stage, count=1, harm=None):
        """Runs the command. At its request number `count` that matches `stage`, kills it, or calls `harm`. Returns all its requests."""
        seen, matches = [], itertools.count(1)

        def after(request):
            seen.append(request)
            if re.fullmatch(stage, request) and next(matches) == count:
                (harm or process.kill)()
        # A relay for this run alone: requests outlive a killed program, and must not count for the next one.
        with Relay(f"{self.server_address}.run", self.node) as own:
            own.after = after
            with subprocess.Popen(command(*words, "--url", own.url), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
                said = process.communicate(timeout=600)[0]
        assert process.returncode == (0 if harm else -9) and next(matches) > count, said
        return seen


@pytest.fixture(scope="module")
def site():
    with Cluster() as one:
        fill(one.nodes[0])
        yield one


@pytest.fixture(scope="module")
def foreign(tmp_path_factory):
    """The repository and the rows of another cluster. Only its backups bring a role and a token."""
    repository = tmp_path_factory.mktemp("foreign")
    with Cluster() as one:
        fill(one.nodes[0])
        one.ask(one.nodes[0], "role", "set", "shop", "carts", "--allow", "read")
        one.ask(one.nodes[0], "token", "create", "shop", "--role", "shop")
        run("create", "--to", repository, cluster=one)
        return repository, all_rows(one.nodes[0])


@pytest.fixture
def relay(site, tmp_path_factory):
    with Relay(tmp_path_factory.mktemp("relay") / "socket", site.nodes[0]) as one:
        yield one


def crash(site):
    site.nodes[2].kill()
    site.nodes[2].start()


ROWS = r"\w+ /admin/v1/tables/\w+/rows"
CREATE_STAGES = [("GET /admin/v1/inventory", 1), (ROWS, 1), (ROWS, 40), ("GET /admin/v1/inventory", 2)]
RESTORE_STAGES = [("POST .*/check restoring", 1), ("DELETE .*", 2), ("PUT .* restoring", 1), (ROWS, 1), (ROWS, 20), ("PUT .* restoring", 1),
                  ("PUT .*/roles/shop/inactive", 1), ("PUT .*/tokens/shop/inactive", 1), (r"PUT .*/tables/\w+", 1)]


@pytest.mark.slow
def test_create_is_killed_at_each_stage(site, relay, tmp_path):
    """No backup appears before it is whole, and a prune in between takes nothing that it needs."""
    for stage, count in CREATE_STAGES:
        relay.run("create", "--to", tmp_path, stage=stage, count=count)
        assert backup("ls", "--from", tmp_path)["backups"] == []
        run("prune", "--from", tmp_path, "--keep", "0s")
    write(site.nodes[0], "default", {"since": b"the first try"})
    run("create", "--to", tmp_path, cluster=site)
    assert backup("ls", "--from", tmp_path)["unfinished"] == []
    run("restore", "--from", tmp_path, "--table", "default", "--as", "copy", cluster=site)
    assert stored_rows(site.nodes[0], "copy") == stored_rows(site.nodes[0], "default")
    site.ask(site.nodes[0], "table", "drop", "copy")


@pytest.mark.slow
def test_known_rows_come_as_names(site, relay, tmp_path):
    """A later backup gets little more than the changes."""
    node = site.nodes[0]

    def create():
        relay.sizes.clear()
        report = backup("create", "--to", tmp_path, "--table", "named", "--url", relay.url)
        assert report["items"] == 400
        return sum(relay.sizes) / report["bytes"]
    make_table(node, "named")
    write(node, "named", {f"key-{i}": bytes(2000) for i in range(400)}, timestamp=int(time.time() - 60) * 1000)
    assert create() > 1
    write(node, "named", {f"key-{i}": b"new" for i in range(40)})
    assert create() < 0.1
    run("restore", "--from", tmp_path, "--table", "named", "--as", "copy", cluster=site)
    assert stored_rows(node, "copy") == stored_rows(node, "named")
    for table in ("named", "copy"):
        site.ask(node, "table", "drop", table)


@pytest.mark.slow
@pytest.mark.parametrize("named", [True, False])
def test_an_interrupted_create_does_not_begin_again(site, relay, tmp_path, named):
    """With its name it does not read again what it has; without, it does not store that again."""
    words = ("create", "--to", tmp_path, "--jobs", "1", *(("--name", "n") if named else ()))
    process = subprocess.Popen(command(*words, "--url", relay.url), stderr=subprocess.PIPE, text=True)
    count = itertools.count(1)
    relay.after = lambda request: request.endswith("/rows") and next(count) == 40 and process.terminate()
    assert "continues it" in process.communicate(timeout=120)[1] and process.returncode == 1
    stored = size_of(tmp_path)
    seen = relay.run(*words, stage=ROWS, harm=lambda: None)
    assert (sum(request.endswith("/rows") for request in seen) < 16) == named and size_of(tmp_path) < 1.5 * stored
    assert backup("verify", "--from", tmp_path)["backups"][0]["items"] == sum(map(len, all_rows(site.nodes[0]).values()))


@pytest.mark.slow
def test_a_node_is_killed_at_each_stage_of_create(site, relay, tmp_path):
    n_items = sum(map(len, all_rows(site.nodes[0]).values()))
    for stage, count in CREATE_STAGES:
        relay.run("create", "--to", tmp_path, "--full", stage=stage, count=count, harm=lambda: crash(site))
    assert [one["items"] for one in backup("verify", "--from", tmp_path)["backups"]] == [n_items] * len(CREATE_STAGES)


@pytest.mark.slow
def test_a_table_is_dropped_during_create(site, relay, tmp_path):
    """A table that is made in its place is saved with its own rows."""
    node = site.nodes[0]
    make_table(node, "brief")
    write(node, "brief", {f"key-{i}": b"v" for i in range(100)})

    def make_again():
        site.ask(node, "table", "drop", "brief")
        make_table(node, "brief")
        write(node, "brief", {"new": b"v"})
    relay.run("create", "--to", tmp_path, "--jobs", "1", stage=".*/brief/rows", count=8, harm=make_again)
    run("restore", "--from", tmp_path, "--table", "brief", "--replace", cluster=site)
    assert list(listed(node, "brief")) == ["new"]
    site.ask(node, "table", "drop", "brief")


@pytest.mark.scenario
def test_restore_is_killed_at_each_stage(site, relay, foreign):
    """Each run goes on from the one before. A table is closed, or has all its former or all its restored rows."""
    node, (repository, rows) = site.nodes[0], foreign
    before = all_rows(node)
    for stage, count in RESTORE_STAGES:
        relay.run("restore", "--from", repository, "--replace", stage=stage, count=count)
        for table in TABLES:
            status = node.request("GET", f"/api/v1/tables/{table}/items").status_code
            assert status in (404, 503) or stored_rows(node, table) in (before[table], rows[table]), (stage, table)
    seen = relay.run("restore", "--from", repository, stage=".*", harm=lambda: None)
    assert all_rows(node) == rows and "shop" in site.ask(node, "token", "ls") and not any(request.endswith("/rows") for request in seen)


@pytest.mark.slow
@pytest.mark.parametrize("stages", [RESTORE_STAGES[3:4], pytest.param(RESTORE_STAGES, marks=pytest.mark.large)], ids=["one", "each"])
def test_a_node_is_killed_during_a_restore(site, relay, foreign, stages):
    """It has every row afterwards."""
    repository, rows = foreign
    for stage, count in stages:
        relay.run("restore", "--from", repository, "--replace", stage=stage, count=count, harm=lambda: crash(site))
        site.nodes[0].sees("n1", "n2", "n3")
        assert all_rows(site.nodes[0]) == rows
        assert all(site.nodes[2].value(f"key-{i}", r=3) is not None for i in range(0, 300, 10))


def test_a_table_is_dropped_during_its_restore(site, relay, tmp_path):
    """It does not come back with a part of its rows."""
    run("create", "--to", tmp_path, cluster=site)
    count = itertools.count(1)
    relay.after = lambda request: request.endswith("/rows") and next(count) == 16 and site.ask(site.nodes[0], "table", "drop", "copy")
    assert "dropped" in refusal("restore", "--from", tmp_path, "--table", "default", "--as", "copy", "--url", relay.url)
    assert site.nodes[0].request("GET", "/admin/v1/tables/copy").status_code == 404


@pytest.mark.slow
def test_a_table_that_was_made_again_does_not_count_as_restored(site, relay, foreign):
    """The restore had filled all tables, and ended before it opened them. Items that come while it checks are not dropped either."""
    node, (repository, rows) = site.nodes[0], foreign
    relay.run("restore", "--from", repository, "--replace", stage="PUT .*/roles/shop/inactive")
    site.ask(node, "table", "drop", "counts")
    make_table(node, "counts", COUNTERS)
    relay.after = lambda request: request.endswith("/counts/items") and write(node, "counts", {"early": b"1"})
    assert "has received items in the meantime" in refusal("restore", "--from", repository, "--url", relay.url)
    run("restore", "--from", repository, "--replace", cluster=site)
    assert all_rows(node) == rows


@pytest.mark.slow
def test_a_running_backup_outlives_another_one_and_a_prune(site, relay, tmp_path):
    def overtake():
        run("create", "--to", tmp_path, "--full", cluster=site)
        run("prune", "--from", tmp_path, "--keep", "0s")
    relay.run("create", "--to", tmp_path, "--jobs", "1", stage=ROWS, count=30, harm=overtake)
    assert [one["intact"] for one in backup("verify", "--from", tmp_path)["backups"]] == [True, True]


@pytest.mark.slow
def test_another_share_replaces_an_empty_table_first(site, relay, tmp_path):
    """It does so after this share has seen the table, and before it has looked for items."""
    rows = all_rows(site.nodes[0])
    run("create", "--to", tmp_path, cluster=site)
    for table in TABLES:
        site.ask(site.nodes[0], "table", "drop", table)
    make_table(site.nodes[0], "default")
    restore = ("restore", "--from", tmp_path, "--share")
    relay.run(*restore, "2/2", stage="GET .*/tables/default", harm=lambda: run(*restore, "1/2", cluster=site))
    assert all_rows(site.nodes[0]) == rows
