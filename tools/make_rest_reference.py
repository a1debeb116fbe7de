#!/usr/bin/env python3
"""Makes docs/rest.md of the table of routes, as the newest ringfortd in build/ prints it. With --check, fails when the file is not
current."""
import json
import pathlib
import subprocess
import sys

root = pathlib.Path(__file__).resolve().parent.parent
reference = root / "docs/rest.md"
INTRO = """# REST reference
Made by `tools/make_rest_reference.py` of [routes.c](../src/server/api/routes.c): change that file. `GET /openapi.json` has the same
for programs, with the schemas of all answers; openapi-python-client and openapi-typescript generate working clients from it.

Clients use HTTPS, with HTTP/1.1 or HTTP/2. Except for health, the console and this reference, a request needs the header `Authorization: Bearer TOKEN`,
or a [certificate with a role](operating.md#roles-and-tokens). `HEAD` works wherever `GET` does. Unknown parameters and members are refused.

A value has at most `limits.max_value` bytes (8 MiB). The body of a request has at most 4/3 of that, also that of a whole batch. Larger
ones get 413. A write with `Content-Range` gets 400. All routes evaluate [`If-Match` and `If-None-Match`](conditional.md).

| answer | |
|---|---|
| `ETag` | the version of the item |
| `Cache-Control` | `no-store`: a stored answer would be a stale read. Use `If-None-Match` to avoid fetching a value again |
| `Ringfort-Replicas` | the nodes that have the item; a request to one of them is faster |
| `Ringfort-Coordinator` | the node that has performed the request, because the one that got it lacks a plugin of the table |
| `Allow` | with 405: the methods that the path has |
| `Retry-After` | with 429 and 503: seconds |
| `RateLimit-Policy`, `RateLimit` | with 429: the limit that was reached, and the seconds until it lets requests in again |

A valid header `traceparent` (W3C Trace Context) gives the request its id, in errors and in the log.
"""


def table(head, rows):
    return [f"| {' | '.join(head)} |", "|" + "---|" * len(head), *(f"| {' | '.join(row)} |" for row in rows)]


def field_row(name, where, needed, field):
    return f"`{name}`", where + (", required" if needed else ""), field["description"]


def body_of(route):
    """A list with the first form of the request's body, if it has one."""
    return list(route.get("requestBody", {"content": {}})["content"].values())[:1]


def fields_of(route):
    rows = [field_row(p["name"], p["in"], p.get("required"), p) for p in route["parameters"]]
    for content in body_of(route):
        schema = content["schema"]
        rows += [field_row(name, "body", name in schema["required"], field)
                 for name, field in schema.get("properties", {}).items()]
    return rows


def example(value):
    return value.strip() if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def route_lines(method, path, route):
    bodies = body_of(route)
    if not route["summary"] or not route["operationId"] or any("example" not in content for content in bodies):
        sys.exit(f"{method.upper()} {path}: its row in src/server/api/routes.c needs an id, a summary, and an example of its body")
    yield from ["", f"### {method.upper()} {path}", f"{route['summary']}" + ("" if route["summary"][-1] == "?" else ".")
                + (" " + route["description"] if "description" in route else "")]
    rows = fields_of(route)
    if rows:
        yield from ["", *table(("field", "in", "meaning"), rows)]
    yield from ["", "```"]
    for content in body_of(route):
        yield from [example(content["example"]), ""]
    status, success = next(iter(route["responses"].items()))
    answer = [example(content["example"]) for content in success["content"].values() if "example" in content]
    yield from [" ".join([status, *answer]), "```"]


def own_codes(routes):
    """The codes that every route has, and by route the further ones."""
    codes = {}
    for key, route in routes.items():
        codes[key] = [code for status, answer in route["responses"].items() if int(status) >= 400
                      for code in answer["content"]["application/problem+json"]["examples"]]
    common = set.intersection(*map(set, codes.values()))
    return common, {key: [code for code in of_route if code not in common] for key, of_route in codes.items()}


def make(document):
    routes = {(method, path): route for path, methods in document["paths"].items() for method, route in methods.items()}
    common, own = own_codes(routes)
    lines = [INTRO.rstrip()]
    for tag in dict.fromkeys(route["tags"][0] for route in routes.values()):
        lines += ["", f"## {tag}"]
        for (method, path), route in routes.items():
            if route["tags"][0] == tag:
                lines += route_lines(method, path, route)
                if own[method, path]:
                    lines += ["", "Errors: " + ", ".join(f"`{code}`" for code in own[method, path]) + "."]
    problems = {code: entry["value"] for code, entry in document["components"]["examples"].items()}
    lines += ["", "## Errors", "Every error is a problem document (RFC 9457, `application/problem+json`):", "", "```",
              json.dumps(problems["RF-ITEM-NOT-FOUND"]), "```", "",
              "Failed writes have `\"write_outcome\"`: `not_applied`, or `unknown` when replicas may have stored it. A client may send",
              "the request again when `retryable` is true; an [idempotency key](guarantees.md#failed-writes-and-retries) makes that safe for writes.", ""]
    rows = [(f"`{code}`", str(p["status"]), "yes" if p["retryable"] else "", p["detail"] + (" (all routes)" if code in common else ""))
            for code, p in sorted(problems.items(), key=lambda item: (item[1]["status"], item[0]))]
    return "\n".join([*lines, *table(("code", "status", "retryable", "meaning"), rows)]) + "\n"


def newest_server():
    found = sorted(root.glob("build/*/bin/ringfortd"), key=lambda path: path.stat().st_mtime)
    if not found:
        sys.exit("build first: ./dev build")
    return found[-1]


text = make(json.loads(subprocess.run([newest_server(), "--openapi"], check=True, capture_output=True).stdout))
if "--check" not in sys.argv:
    reference.write_text(text)
elif not reference.exists() or reference.read_text() != text:
    sys.exit("docs/rest.md is not current: run tools/make_rest_reference.py")
