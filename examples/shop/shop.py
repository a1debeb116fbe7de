"""A small shop on Ringfort: customers, sessions, carts, stock and a checkout. docs/shop.md walks through it. Run it to see two customers buy."""
from __future__ import annotations

import contextlib
import random
import secrets
import time
from typing import Any

from ringfort import Client, Conflict, Refused

SESSION_S = 30 * 60
GROUPED = {"key_groups": {"delimiter": "/"}}
TABLES: dict[str, dict[str, Any]] = {"products": {}, "sessions": {}, "carts": GROUPED, "orders": GROUPED, "locks": {},
                                     "customers": {"indexes": {"by_email": "/email", "by_city": "/city"}}, "emails": {}, "reports": {}}


class Shop:
    """Names of customers and ids of orders are parts of keys and paths, so they must have none of "/", "~" and ":"."""

    def __init__(self, store: Client) -> None:
        self.store = store

    def create_tables(self) -> None:
        for name, settings in TABLES.items():
            self.store.create_table(name, **settings)

    def read(self, table: str, key: str) -> Any:
        return self.store.get_json(key, "strong", table=table)

    # ---- Customers. docs/recipes.md says why a crash between any two writes does no harm.

    def register(self, customer: str, email: str, city: str) -> bool:
        """Makes or changes a customer. False: the address is somebody else's."""
        while True:
            with contextlib.suppress(Conflict):
                record = (self.store.get(customer, "strong", table="customers") or
                          self.store.put_json(customer, {"email": None, "city": None}, if_version="", table="customers"))
                if not self.claim(email, customer):
                    return False
                self.store.put_json(customer, {**record.json(), "email": email, "city": city}, if_version=record.version, table="customers")
                return True
            time.sleep(random.uniform(0, 0.2))  # two that want one address would otherwise stop each other again

    def claim(self, email: str, customer: str) -> bool:
        """A claim that its owner does not use is taken over. The new version of the owner's record keeps them from using it later."""
        claim = self.store.get(email, "strong", table="emails")
        if claim and claim.json() != customer and (owner := self.store.get(claim.json(), "strong", table="customers")):
            if owner.json()["email"] == email:
                return False
            self.store.put(owner.key, owner.value, if_version=owner.version, table="customers")
        self.store.put_json(email, customer, if_version=claim.version if claim else "", table="emails")
        return True

    def by_email(self, email: str) -> str | None:
        found = self.store.query("by_email", {"/email": email}, limit=1, table="customers")
        return next((str(item.key) for item in found), None)

    def in_city(self, city: str) -> list[str]:
        return [str(item.key) for item in self.store.query("by_city", {"/city": city}, table="customers")]

    # ---- Sessions

    def sign_in(self, customer: str) -> str:
        session = secrets.token_hex(16)
        self.store.put_json(session, customer, ttl=SESSION_S, table="sessions")
        return session

    def customer_of(self, session: str) -> str | None:
        return self.read("sessions", session) if self.store.touch(session, SESSION_S, table="sessions") else None

    def sign_out(self, session: str) -> None:
        with contextlib.suppress(Conflict):  # it is gone already
            self.store.delete(session, if_exists=True, table="sessions")

    # ---- Products and carts

    def deliver(self, product: str, name: str, count: int) -> None:
        self.store.patch(product, [{"op": "init", "path": "", "value": {"name": name, "stock": 0, "holds": {}}},
                                   {"op": "incr", "path": "/stock", "value": count}], table="products")

    def report(self) -> None:
        """Notes the total stock. The fence keeps a process that has stalled from replacing a newer report."""
        with self.store.lock("report/", ttl=10, table="locks") as lock:  # no customer has this name
            total = sum(item.json()["stock"] for item in self.store.items(values=True, table="products"))
            self.store.patch("stock", [{"op": "init", "path": "", "value": {}},
                                       {"op": "incr", "path": "/fence", "value": 0, "max": lock.fence},
                                       {"op": "add", "path": "/fence", "value": lock.fence},
                                       {"op": "add", "path": "/total", "value": total}], table="reports")

    def put_in_cart(self, customer: str, product: str, count: int) -> None:
        if count < 1:
            raise ValueError("a cart takes at least one of a product")
        self.store.put(f"{customer}/{product}", str(count), table="carts")

    def cart(self, customer: str) -> list[dict[str, Any]]:
        items = self.store.items(f"{customer}/", values=True, table="carts")
        return [{"product": str(item.key).partition("/")[2], "count": int(item.value), "version": item.version} for item in items]

    def latest_orders(self, customer: str) -> list[Any]:
        """Ids that begin with the date give the orders their order."""
        return [item.json() for item in self.store.items(f"{customer}/", values=True, reverse=True, limit=20, table="orders")]

    # ---- Checkout

    def checkout(self, customer: str, order_id: str) -> str:
        """Returns "placed", "sold out" or "empty". After an error or a crash, call it again with the same id: each step takes effect once."""
        key, hold = f"{customer}/{order_id}", f"{customer}:{order_id}"
        with self.store.lock(customer, ttl=10, table="locks"):
            if lines := self.cart(customer):
                with contextlib.suppress(Conflict):
                    self.store.put_json(key, {"state": "pending", "lines": lines}, if_version="", table="orders")
            order = self.read("orders", key) or {"state": "empty", "lines": []}
            if order["state"] == "pending":
                is_complete = all(self.take(line["product"], hold, line["count"]) for line in order["lines"])
                order = self.decide(key, "placed" if is_complete else "sold out")
            for line in order["lines"]:
                self.release(line["product"], hold, 0 if order["state"] == "placed" else line["count"])
                with contextlib.suppress(Conflict):  # what was put into the cart since then stays
                    self.store.delete(f"{customer}/{line['product']}", if_version=line["version"], table="carts")
        return str(order["state"])

    def take(self, product: str, hold: str, count: int) -> bool:
        """The hold marks the product, so that a second try takes nothing."""
        try:
            self.store.patch(product, [{"op": "absent", "path": f"/holds/{hold}"},
                                       {"op": "add", "path": f"/holds/{hold}", "value": count},
                                       {"op": "incr", "path": "/stock", "value": -count, "min": 0}], table="products")
        except Refused as refusal:
            item = self.read("products", product)
            if item is not None and refusal.problem.get("reason") in ("missing", "data"):
                raise  # the product is not sold out, but its item needs mending
            return item is not None and hold in item["holds"]
        return True

    def decide(self, key: str, state: str) -> Any:
        """The one write that makes the order valid. Whoever comes second gets the state of the first."""
        with contextlib.suppress(Refused):
            self.store.patch(key, [{"op": "test", "path": "/state", "value": "pending"},
                                   {"op": "replace", "path": "/state", "value": state}], table="orders")
        return self.read("orders", key)

    def release(self, product: str, hold: str, returned: int) -> None:
        try:
            self.store.patch(product, [{"op": "remove", "path": f"/holds/{hold}"},
                                       {"op": "incr", "path": "/stock", "value": returned}], table="products")
        except Refused as refusal:
            if refusal.problem.get("reason") == "data":  # else it has no such hold
                raise


def main() -> None:
    with Client(route=True) as store:
        shop = Shop(store)
        shop.create_tables()
        shop.deliver("teapot", "Blue teapot", 1)
        shop.deliver("mug", "Blue mug", 10)
        for name in ("ann", "bob"):
            shop.register(name, f"{name}@example.com", "Cork")
            session = shop.sign_in(shop.by_email(f"{name}@example.com") or "")
            customer = shop.customer_of(session) or ""
            shop.put_in_cart(customer, "mug", 2)
            shop.put_in_cart(customer, "teapot", 1)
            print(f"{customer}: {shop.checkout(customer, secrets.token_hex(8))}")
            shop.sign_out(session)
        shop.report()


if __name__ == "__main__":
    main()
