"""Drives the Python client. See README.md."""
import base64
import json
import sys

import ringfort


def show(result):
    print(json.dumps(result), flush=True)


def named(key):
    return {"key": key} if isinstance(key, str) else {"key_b64": base64.b64encode(key).decode()}


def line_of(change):
    if change.kind == "item":
        values = [{"value": base64.b64encode(value).decode()} for value in change.item.siblings or [change.item.value]]
        return {**named(change.key), **({"siblings": values} if len(values) > 1 else {**values[0], "version": change.item.version})}
    if change.kind == "deleted":
        return {**named(change.key), "deleted": True}
    return {"cursor": change.cursor, "time": change.time} if change.kind == "cursor" else {"listing": change.kind}


def changes(store, cursor=None, prefix="", once=False):
    for change in store.changes(cursor, prefix=prefix, follow=not once):
        show(line_of(change))


def lock(store, key, ttl, wait=None):
    with store.lock(key, ttl, wait=wait) as held:
        show({"fence": str(held.fence)})
        sys.stdin.readline()


def page(store, **options):
    items, cursor = store.page(**options)
    return {"keys": [item.key for item in items], "cursor": cursor or ""}


def text_of(item):
    return item and item.value.decode()


CALLS = {
    "put": lambda store, key, value, **options: text_of(store.put(key, value, **options)),
    "get": lambda store, key, **options: text_of(store.get(key, "strong", **options)),
    "put_json": lambda store, **options: store.put_json(**options) and None,
    "get_json": lambda store, key, **options: store.get_json(key, "strong", **options),
    "append": lambda store, key, value, **options: text_of(store.update(key, lambda old: (old or b"") + value.encode(), **options)),
    "batch": lambda store, key, value, **options: [getattr(one, "code", "") for one in store.batch([store.Put(key, value), store.Get("none")], **options)],
    "items": lambda store, **options: [item.key for item in store.items(**options)],
    "watch": lambda store, key, timeout: [text_of(item) for item in store.watch(key, timeout=timeout)],
    "watch_items": lambda store, prefix, timeout: [len(items) for items in store.watch_items(prefix, timeout=timeout)],
    "create_table": lambda store, name, settings, **options: store.create_table(name, **settings, **options),
    **{name: getattr(ringfort.Client, name) for name in ("delete", "incr", "touch", "delete_prefix", "drop_table")},
    "page": page, "changes": changes, "lock": lock,
}

with ringfort.Client(**json.loads(sys.argv[1])) as client:
    for line in sys.stdin:
        call = json.loads(line)
        try:
            show({"result": CALLS[call.pop("call")](client, **call)})
        except ringfort.Error as error:
            code = "deadline" if isinstance(error, ringfort.DeadlineExceeded) else error.code
            show({"error": code, "outcome": error.write_outcome or "", "text": str(error)})
        except ValueError as error:
            show({"error": "usage", "outcome": "", "text": str(error)})
