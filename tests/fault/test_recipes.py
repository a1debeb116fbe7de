"""The recipes of docs/recipes.md hold when the application is killed at any request, and when that request arrives late."""
import concurrent.futures
import itertools
import random
import runpy
import subprocess
import sys
import threading
import time

import pytest
import ringfort
from harness.clients import options
from harness.cluster import ROOT, Cluster
from harness.proxy import Proxy

pytestmark = pytest.mark.slow
FILE = str(ROOT / "examples/shop/shop.py")


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def shop(four):
    with ringfort.Client(**options(four)) as store:
        made = runpy.run_path(FILE)["Shop"](store)
        made.create_tables()
        yield made


def killed_at(cluster, number, call):
    """Runs a call of the shop in a process, and kills that when it sends its write of this number. Returns the write, which no node has
    got yet, or None if there were fewer."""
    writes = []

    def rule(request):
        writes.extend([] if request.method == "GET" else [request])
        return process.kill() if len(writes) > number else request.forward()

    with Proxy(cluster) as proxy:
        proxy.rule = rule
        code = f"import ringfort, runpy; runpy.run_path({FILE!r})['Shop'](ringfort.Client(**{options(cluster, urls=proxy.url, hedging=False)})).{call}"
        process = subprocess.Popen([sys.executable, "-c", code], cwd=ROOT / "clients/python")
        assert process.wait(120) == (-9 if len(writes) > number else 0)
    return writes[number] if len(writes) > number else None


def owners(shop, address):
    return [item.key for item in shop.store.items(values=True, table="customers") if item.json()["email"] == address]


def test_an_address_heals(four, shop):
    """Another customer gets it, and keeps it when the last write of the dead process arrives."""
    for number in itertools.count():
        address = f"{number}@example.com"
        if not (late := killed_at(four, number, f"register('dead{number}', {address!r}, 'Cork')")):
            break
        assert shop.by_email(address) is None and not shop.in_city("Cork")
        assert shop.register(f"next{number}", address, "Sligo")
        late.forward()
        assert owners(shop, address) == [shop.by_email(address)] == [f"next{number}"]
    assert number >= 3 and not shop.register("last", address, "Sligo") and shop.in_city("Cork") == [shop.by_email(address)] == [f"dead{number}"]


def test_a_customer_who_moves_is_always_found(four, shop):
    for number in itertools.count():
        name, places = f"mover{number}", [f"old{number}", f"new{number}"]
        assert shop.register(name, places[0], places[0])
        late = killed_at(four, number, f"register({name!r}, {places[1]!r}, {places[1]!r})")
        here, there = places if late else reversed(places)
        assert (shop.by_email(here), shop.in_city(here), shop.by_email(there), shop.in_city(there)) == (name, [name], None, [])
        assert shop.register(f"heir{number}", there, "Sligo") and not shop.register(f"rival{number}", here, "Sligo")
        if not late:
            break


def test_one_of_several_gets_an_address(shop):
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for address in map(str, range(10)):
            names = [f"racer{address}-{i}" for i in range(4)]
            won = list(pool.map(lambda name: shop.register(name, address, "Galway"), names))
            assert list(itertools.compress(names, won)) == owners(shop, address) == [shop.by_email(address)]


def test_no_session_survives_signing_out(four, shop):
    def browse(node, session, has_begun):
        while node.request("PATCH", "/api/v1/item", params={"key": session, "table": "sessions", "ttl": 600}).ok and not is_out.is_set():
            has_begun.set()

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for _ in range(40):
            session, has_begun, is_out = shop.sign_in("ann"), threading.Event(), threading.Event()
            tabs = [pool.submit(browse, node, session, has_begun) for node in four.nodes]
            try:
                assert has_begun.wait(60)
                time.sleep(random.uniform(0, 0.02))  # to meet each phase of a touch
                shop.sign_out(session)
            finally:
                is_out.set()
            assert not any(tab.result() for tab in tabs) and shop.customer_of(session) is None
    shop.sign_out(session)


def test_the_write_of_a_former_holder_is_fenced_off(four, shop):
    for number in itertools.count():
        late = killed_at(four, number, "report()")
        shop.store.delete("report/", table="locks")  # as its expiry would
        if late.method == "PATCH":
            break
    shop.deliver("mug", "Mug", 7)
    shop.report()
    assert late.forward().status == 409 and shop.read("reports", "stock")["total"] == 7
