"""examples/shop sells nothing twice while nodes and its indexer are killed, and its page of the manual is true."""
import collections
import concurrent.futures
import contextlib
import functools
import json
import os
import random
import re
import runpy
import sqlite3
import subprocess
import sys

import pytest
import ringfort
from harness import manual
from harness.clients import options
from harness.cluster import ROOT, Cluster, until
from harness.faultlib import settled
from harness.settings import SHORT_DEATH, SHORT_TIMEOUT
from harness.transfer import environment

pytestmark = pytest.mark.slow
SHOP = ROOT / "examples/shop"
STOCK = {"mug": 100_000, "teapot": 60, "spoon": 25}


def variables(cluster):
    return {**environment(cluster, [node.url for node in cluster.nodes]), "PYTHONPATH": str(ROOT / "clients/python"),
            "PATH": f"{os.path.dirname(sys.executable)}:/usr/bin:/bin"}


def test_the_manual(cluster, tmp_path):
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    manual.follow(manual.read("shop.md"), tmp_path, variables(cluster))
    code = {line.strip() for file in SHOP.glob("*.py") for line in file.read_text().splitlines()}
    pages = manual.read("shop.md") + manual.read("recipes.md")
    quoted = {line.strip() for block in re.findall(r"```python\n(.*?)```", pages, re.S) for line in block.strip().splitlines()}
    assert quoted and quoted <= code


def test_a_checkout_can_be_repeated(cluster):
    with ringfort.Client(**options(cluster)) as store:
        shop = runpy.run_path(str(SHOP / "shop.py"))["Shop"](store)
        shop.create_tables()
        shop.deliver("mug", "Mug", 5)
        assert shop.checkout("ann", "1") == "empty"
        for _ in range(2):
            shop.put_in_cart("ann", "mug", 2)
            assert shop.checkout("ann", "1") == "placed"
        assert shop.read("products", "mug")["stock"] == 3 and len(shop.cart("ann")) == len(shop.latest_orders("ann")) == 1


def test_customers_are_found_by_their_records(cluster):
    """The indexes follow any write to a record, so the shop keeps no second key for them."""
    with ringfort.Client(**options(cluster)) as store:
        shop = runpy.run_path(str(SHOP / "shop.py"))["Shop"](store)
        shop.create_tables()
        assert shop.register("bob", "bob@example.com", "Cork") and shop.register("ann", "ann@example.com", "Cork")
        assert (shop.in_city("Cork"), shop.by_email("bob@example.com"), shop.by_email("eve@example.com")) == (["ann", "bob"], "bob", None)
        store.merge_patch("bob", {"city": "Biel/Bienne"}, table="customers")
        assert (shop.in_city("Cork"), shop.in_city("Biel/Bienne")) == (["ann"], ["bob"])


def insist(call, *arguments):
    while True:
        with contextlib.suppress(ringfort.Error):
            return call(*arguments)


@contextlib.contextmanager
def indexing(cluster, file):
    with subprocess.Popen([sys.executable, SHOP / "search.py", file], env=variables(cluster)) as indexer:
        try:
            yield
            assert indexer.poll() is None
        finally:
            indexer.kill()


def indexed(file):
    with contextlib.closing(sqlite3.connect(file, timeout=60)) as index, contextlib.suppress(sqlite3.OperationalError):
        return dict(index.execute("SELECT key, stock FROM products"))


@pytest.mark.settings(SHORT_DEATH, SHORT_TIMEOUT)
def test_nothing_is_oversold(tmp_path):
    answers, is_open = {}, True

    def customer(name):
        rng = random.Random(name)
        while is_open:
            for product in ["mug", *rng.sample(list(STOCK), 1)]:
                insist(shop.put_in_cart, name, product, rng.randint(1, 2))
            order_id = f"{rng.getrandbits(64):x}"
            answers[f"{name}/{order_id}"] = insist(shop.checkout, name, order_id)

    def progress():
        goal = len(answers) + 12
        until(lambda: len(answers) >= goal, "customers buy")

    with Cluster(4) as cluster, ringfort.Client(**options(cluster, route=True)) as store, concurrent.futures.ThreadPoolExecutor(6) as pool:
        shop = runpy.run_path(str(SHOP / "shop.py"))["Shop"](store)
        insist(shop.create_tables)
        for product, count in {**STOCK, "withdrawn": 1}.items():
            insist(functools.partial(store.put, table="products"), product, json.dumps({"name": product.title(), "stock": count, "holds": {}}))
        customers = [pool.submit(customer, f"c{i}") for i in range(6)]
        try:
            for node in cluster.nodes:
                with indexing(cluster, tmp_path / "index.db"):
                    progress()
                    node.kill()
                    progress()
                node.start()
                settled(cluster)
            until(lambda: "sold out" in list(answers.values()), "a product is sold out")
        finally:
            is_open = False
        assert not any(one.result() for one in customers)
        insist(lambda: store.delete("withdrawn", table="products"))
        orders = {item.key: json.loads(item.value) for item in store.items(values=True, table="orders")}
        assert {key: order["state"] for key, order in orders.items()} == answers
        sold = collections.Counter(line["product"] for order in orders.values() if order["state"] == "placed"
                                   for line in order["lines"] for _ in range(line["count"]))
        left = {product: count - sold[product] for product, count in STOCK.items()}
        assert min(left.values()) >= 0
        assert {product: shop.read("products", product) for product in STOCK} == \
            {product: {"name": product.title(), "stock": count, "holds": {}} for product, count in left.items()}
        with indexing(cluster, tmp_path / "index.db"):
            until(lambda: indexed(tmp_path / "index.db") == left, "the index equals the table")


def test_a_product_that_needs_mending_is_not_sold_out():
    with Cluster(3) as cluster, ringfort.Client(**options(cluster)) as store:
        shop = runpy.run_path(str(SHOP / "shop.py"))["Shop"](store)
        shop.create_tables()
        shop.put_in_cart("ann", "mug", 1)
        for item in ({"stock": "5", "holds": {}}, {"stock": 5}):
            store.put_json("mug", item, table="products")
            with pytest.raises(ringfort.Refused):
                shop.checkout("ann", "1")
        store.put("mug", r'{"stock":5.0,"holds":{},"teaser":"Mug \ud83d"}', table="products")
        assert shop.checkout("ann", "1") == "placed" and shop.read("products", "mug")["stock"] == 4
