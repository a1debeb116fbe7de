"""A search index of the shop's products in SQLite, fed by the table's changes.

    search.py FILE          keeps the index up to date, until Ctrl-C
    search.py FILE WORD     brings it up to date, and prints the products whose names have the word
"""
from __future__ import annotations

import contextlib
import json
import sqlite3
import sys

from ringfort import Client

SCHEMA = """CREATE TABLE IF NOT EXISTS products (key TEXT PRIMARY KEY, name TEXT, stock INTEGER);
            CREATE TABLE IF NOT EXISTS feed (id INTEGER PRIMARY KEY, cursor TEXT);"""


def update_index(store: Client, index: sqlite3.Connection, follow: bool) -> None:
    """The cursor is committed together with the changes before it, so a crash loses none."""
    saved = index.execute("SELECT cursor FROM feed").fetchone()
    for change in store.changes(saved and saved[0], table="products", follow=follow):
        if change.item:
            product = json.loads(change.item.value)
            index.execute("REPLACE INTO products VALUES (?, ?, ?)", (change.key, product["name"], product["stock"]))
        elif change.kind == "deleted":
            index.execute("DELETE FROM products WHERE key = ?", (change.key,))
        elif change.kind == "begin":
            index.execute("DELETE FROM products")
        elif change.kind == "cursor":
            index.execute("REPLACE INTO feed VALUES (1, ?)", (change.cursor,))
            index.commit()


def main(file: str, word: str | None = None) -> None:
    with Client(route=True) as store, contextlib.closing(sqlite3.connect(file)) as index, contextlib.suppress(KeyboardInterrupt):
        index.executescript(SCHEMA)
        update_index(store, index, follow=word is None)
        for name, stock in index.execute("SELECT name, stock FROM products WHERE instr(lower(name), lower(?)) ORDER BY name", (word,)):
            print(f"{name}: {stock} left")


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])
