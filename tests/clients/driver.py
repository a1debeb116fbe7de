"""Drives the Python client. See README.md."""
import base64
import concurrent.futures
import contextlib
import json
import pathlib
import sys
import threading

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


def keys_of(page):
    return {"keys": [item.key for item in page.items], "cursor": page.cursor or ""}


def query(store, **options):
    return [text_of(item) if options.get("values") else item.key for item in store.query(**options)]


def text_of(item):
    return item and item.value.decode()


def code_of(error):
    return "deadline" if isinstance(error, ringfort.DeadlineExceeded) else error.code


def together(store, each, n, **arguments):
    start = threading.Barrier(n)

    def one(_):
        start.wait()
        try:
            return CALLS[each](store, **arguments)
        except ringfort.Error as error:
            return code_of(error)
    with concurrent.futures.ThreadPoolExecutor(n) as pool:
        return list(pool.map(one, range(n)))


def start_watches(store, n, prefix):
    def watch(key):
        with contextlib.suppress(ringfort.Error):
            list(store.watch(key))
    for i in range(n):
        threading.Thread(target=watch, args=(f"{prefix}{i}",), daemon=True).start()


def recording_tracer():
    """Returns a tracer of the real SDK, and adds the call `spans`."""
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    def spans(_):
        finished = exporter.get_finished_spans()
        exporter.clear()
        return [{"name": span.name, "id": f"{span.context.span_id:016x}", "parent": f"{span.parent.span_id:016x}" if span.parent else "",
                 "trace": f"{span.context.trace_id:032x}", "attributes": dict(span.attributes), "error": not span.status.is_ok} for span in finished]
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    CALLS["spans"] = spans
    return provider.get_tracer("driver")


def make_client(token_from=None, trace=False, **options):
    if token_from:
        options["token"] = lambda: pathlib.Path(token_from).read_text().strip()
    if trace:
        options["tracer"] = recording_tracer()
    return ringfort.Client(**options)


CALLS = {
    "put": lambda store, key, value, **options: text_of(store.put(key, value, **options)),
    "get": lambda store, key, **options: text_of(store.get(key, "strong", **options)),
    "get_eventual": lambda store, key, **options: text_of(store.get(key, "eventual", **options)),
    "merge_patch": lambda store, key, value, **options: store.merge_patch(key, value, **options).decode(),
    "puts": lambda store, n, prefix, value, **options: [
        getattr(one, "code", "") for one in store.batch([store.Put(f"{prefix}{i}", value) for i in range(n)], **options)],
    "put_json": lambda store, **options: store.put_json(**options) and None,
    "get_json": lambda store, key, **options: store.get_json(key, "strong", **options),
    "append": lambda store, key, value, **options: text_of(store.update(key, lambda old: (old or b"") + value.encode(), **options)),
    "batch": lambda store, key, value, **options: [getattr(one, "code", "") for one in store.batch([store.Put(key, value), store.Get("none")], **options)],
    "items": lambda store, **options: [item.key for item in store.items(**options)],
    "watch": lambda store, key, timeout: [text_of(item) for item in store.watch(key, timeout=timeout)],
    "watch_items": lambda store, prefix, timeout: [len(items) for items in store.watch_items(prefix, timeout=timeout)],
    "create_table": lambda store, name, settings, **options: store.create_table(name, **settings, **options),
    **{name: getattr(ringfort.Client, name) for name in ("delete", "incr", "touch", "delete_prefix", "drop_table")},
    "page": lambda store, **options: keys_of(store.page(**options)),
    "query_page": lambda store, **options: keys_of(store.query_page(**options)),
    "query": query, "changes": changes, "lock": lock, "together": together, "start_watches": start_watches,
}

with make_client(**json.loads(sys.argv[1])) as client:
    for line in sys.stdin:
        call = json.loads(line)
        try:
            show({"result": CALLS[call.pop("call")](client, **call)})
        except ringfort.Error as error:
            show({"error": code_of(error), "outcome": error.write_outcome or "", "text": str(error)})
        except ValueError as error:
            show({"error": "usage", "outcome": "", "text": str(error)})
