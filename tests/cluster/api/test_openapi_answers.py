"""`GET /openapi.json` describes the real answers, and the usual generators make working clients of it."""
import json
import os
import pathlib
import re
import subprocess

import jsonschema
import pytest
from harness.cluster import Cluster, until
from harness.surface_calls import ADMIN, ITEM, RELEASES, Probe

BUILD = pathlib.Path(__file__).parents[3] / "build"


def closed(schema):
    """The document lets later releases add members. Today's answers have none that it lacks."""
    if isinstance(schema, list):
        return [closed(one) for one in schema]
    if not isinstance(schema, dict):
        return schema
    return {**({"additionalProperties": False} if "properties" in schema else {}), **{name: closed(one) for name, one in schema.items()}}


class Checked(Probe):
    """Holds each answer against the document."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.document, self.succeeded, self.faults = self.node.request("GET", "/openapi.json").json(), set(), set()
        self.components = {"schemas": closed(self.document["components"]["schemas"])}

    def run(self, line, stdin="", program="ringfort"):
        """Only the commands that later requests need."""
        return super().run(line, stdin, program) if line.startswith("dev add") else ""

    def json(self, name, text):
        pass

    def ask(self, request, body=None, headers=None, label=""):
        answer = super().ask(request, body, headers, label)
        method, path = request.partition("?")[0].split()
        routes = [methods[method.lower()] for template, methods in self.document["paths"].items()
                  if method.lower() in methods and re.fullmatch(re.sub(r"{\w+}", "[^/]+", template), path)]
        if not routes or answer.status_code == 304:
            return answer
        if answer.status_code == 204:
            assert "204" in routes[0]["responses"] and not answer.content
            self.succeeded.add(routes[0]["operationId"])
            return answer
        media = answer.headers["Content-Type"].partition(";")[0]
        content = routes[0]["responses"].get(str(answer.status_code), {"content": {}})["content"]
        described = content.get(media, content.get("text/*") if media.startswith("text/") else None)
        if described is None:
            self.faults.add(f"{request}: the document has no {answer.status_code} with {media}")
        elif media.endswith("json"):
            validator = jsonschema.Draft202012Validator({**described["schema"], "components": self.components})
            self.faults |= {f"{request}: {error.json_path}: {error.message[:200]}" for error in validator.iter_errors(answer.json())}
        if answer.ok:
            self.succeeded.add(routes[0]["operationId"])
        return answer


def the_other_calls(probe):
    """What surface_calls.py does through commands, or not at all. The cluster has the spare node n4."""
    ask = probe.ask
    for path in ("/openapi.json", "/console", "/console/style.css", f"{ADMIN}/health", f"{ADMIN}/history", f"{ADMIN}/nodes/n2/history",
                 f"{ADMIN}/slow-requests", "/api/v1/probe",
                 "/api/v1/ring?table=default", "/api/v1/tables/carts/items", "/api/v1/tables/carts/log", f"{ADMIN}/can-stop?nodes=n1,n2"):
        ask(f"GET {path}")
    ask("POST /api/v1/batch", {"table": "carts", "operations": [{"op": "put", "key": "c", "value": "Yw=="}, {"op": "get", "key": "c", "r": 3},
                                                               {"op": "put", "key": "", "value": ""}]})
    ask("GET /api/v1/tables/carts/items/c?r=3")
    feed = "/api/v1/tables/carts/changes"
    for body in ({}, {"cursor": probe.node.request("POST", feed).json()["cursor"]}):
        ask(f"POST {feed}", body)
    ask(f"POST {ITEM}?w=1", {"key": "weak", "value": ""})
    for path in (f"{ITEM}?key=count", "/api/v1/tables/default/items/count?return=none"):
        ask(f"PATCH {path}", [{"op": "incr", "path": ""}])
    ask(f"PUT {ADMIN}/roles/restored/inactive", {"tables": ["carts"], "allow": ["read"]})
    ask(f"PUT {ADMIN}/tokens/restored/inactive", {"role": "restored", "sha256": "ef" * 32})
    for kind in ("roles", "tokens"):
        ask(f"GET {ADMIN}/{kind}")
        ask(f"POST {ADMIN}/{kind}/restored/activate")
    ask(f"POST {ADMIN}/tokens/restored/rotate", {"grace_seconds": 60, "expires": "2099-01-01T00:00:00Z"})
    for path in ("tokens", "certificates"):
        ask(f"GET {ADMIN}/{path}")
    ask(f"POST {ADMIN}/plugins/enable?plugin=conflict-lww")
    for kind, body in (("compactions", None), ("repairs", {})):
        job = ask(f"POST {ADMIN}/{kind}", body).json()["id"]
        ask(f"GET {ADMIN}/{kind}/{job}")
        ask(f"DELETE {ADMIN}/{kind}/{job}")
    ask(f"GET {ADMIN}/tables/carts/rows")
    ask(f"GET {ADMIN}/log")
    probe.node.request("PUT", f"{ADMIN}/tables/indexed", data="version: 1\ntable: indexed\nindexes: {by_total: /total}\n").raise_for_status()
    assert ask(f"GET {ADMIN}/tables/indexed/indexes").json()["indexes"]
    for key in "ab":
        probe.node.put(key, '{"total": 1}', table="indexed").raise_for_status()
    assert ask("POST /api/v1/tables/indexed/indexes/by_total/query", {"where": {"/total": 1}, "limit": 1, "values": True}).json()["cursor"]
    ask(f"DELETE {ADMIN}/tables/carts")
    ask(f"POST {ADMIN}/plan", {"replace": [{"node": "n3", "by": "n4"}]})
    ask(f"DELETE {ADMIN}/plan")
    ask(f"POST {ADMIN}/plan", {"join": ["n4"]})
    ask(f"POST {ADMIN}/plan/commit")
    until(lambda: ask(f"GET {ADMIN}/plan").json()["state"] == "idle", "n4 has joined")
    for node in probe.cluster.nodes[1:3]:
        node.kill()
    until(lambda: ask("GET /health/cluster?for=write").status_code == 503, "the outage shows", 120)
    probe.node.sees("n1", "n4")
    for path in ("status", "health", "nodes", "plan", "repairs"):
        ask(f"GET {ADMIN}/{path}")
    for key in range(8):
        ask(f"POST {ITEM}?explain=true", {"key": str(key), "value": ""})
        ask(f"GET {ITEM}?key={key}&r=3")
    ask(f"POST {ADMIN}/plan/recover", {"survivors": ["n1", "n4"]})
    ask(f"POST {ADMIN}/drain")


def the_calls_of_regions(probe):
    ask = probe.ask
    until(lambda: all(region["lags"] for region in ask(f"GET {ADMIN}/plan").json()["regions"]), "all regions have told their lag")
    for path in ("status", "inventory", "ring?table=default", "ring/locate?key=k"):
        ask(f"GET {ADMIN}/{path}")
    assert ask(f"PATCH {ITEM}?key=count", [{"op": "incr", "path": ""}]).status_code == 422
    assert ask(f"DELETE {ADMIN}/regions/za").status_code == 409
    for node in probe.cluster.nodes[4:]:
        node.kill()
    until(lambda: ask(f"DELETE {ADMIN}/regions/za").ok, "the region is given up")


@pytest.mark.slow
def test_real_answers_fit_their_schemas():
    with Cluster(settings={"cluster.dead_after": "6s"}) as cluster:
        probe = Checked(cluster)
        (cluster.dir / "rows").touch()
        for calls in (*RELEASES.values(), the_other_calls):
            calls(probe)
    with Cluster(2, {"cluster.dead_after": "6s"}, regions=3) as cluster:
        regional = Checked(cluster)
        regional.faults, regional.succeeded = probe.faults, probe.succeeded
        the_calls_of_regions(regional)
    assert not probe.faults, "\n".join(sorted(probe.faults))
    operations = [route for methods in probe.document["paths"].values() for route in methods.values()]
    ids = [route["operationId"] for route in operations]
    assert len(set(ids)) == len(ids)
    assert set(ids) - probe.succeeded == {"followEvents", "decommission"}  # one has no end, and the other answers as commitPlan
    for status, answer in ((status, answer) for route in operations for status, answer in route["responses"].items()):
        assert status in ("204", "304") or all(content["schema"] for content in answer["content"].values())


def run(*words, cwd, **env):
    done = subprocess.run(words, cwd=cwd, env={**os.environ, **env}, text=True, capture_output=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.fixture
def described(shared, tmp_path):
    """A folder with openapi.json, and the variables that lead to the cluster."""
    node = shared.nodes[0]
    (tmp_path / "openapi.json").write_text(node.request("GET", "/openapi.json").text)
    return {"cwd": tmp_path, "URL": node.url, "TOKEN": shared.token, "NODE_EXTRA_CA_CERTS": str(shared.dir / "ca.crt")}


PYTHON_USER = """
import io, os, ssl
from ringfort_client import AuthenticatedClient, models as m
from ringfort_client.api.administration import apply_table, drop_table, list_tables
from ringfort_client.api.health_and_metrics import get_status
from ringfort_client.api.items import batch, delete_item, get_item, get_raw_item, list_items, post_item, put_raw_item
from ringfort_client.types import File

env = os.environ
client = AuthenticatedClient(env["URL"], token=env["TOKEN"], verify_ssl=ssl.create_default_context(cafile=env["NODE_EXTRA_CA_CERTS"]),
                             raise_on_unexpected_status=True, httpx_args={"trust_env": False}, timeout=60)
definition = {"version": 1, "table": "generated", "conflict": {"plugin": "conflict-siblings"}}
assert apply_table.sync("generated", client=client, body=m.ApplyTableJsonBody.from_dict(definition)).state == "done"
on = {"client": client, "table": "generated"}
written = post_item.sync(**on, body=m.PostItemBody(key="a/b", value="SGVsbG8=", ttl=100))
item = get_item.sync(**on, key="a/b", consistency=m.GetItemConsistency.STRONG)
assert (item.value, item.version) == ("SGVsbG8=", written.version)
assert get_raw_item.sync("generated", "a/b", client=client, r=3).payload.read() == b"Hello"
assert put_raw_item.sync("generated", "a/b", client=client, body=File(io.BytesIO(b"two"))).siblings == 2
assert sorted(one.value for one in get_item.sync(**on, key="a/b", r=3).siblings) == ["SGVsbG8=", "dHdv"]
assert [one.key for one in list_items.sync("generated", client=client, values=True).items] == ["a/b"]
assert delete_item.sync(**on, key="a/b").deleted
assert get_item.sync(**on, key="a/b", r=3).code == "RF-ITEM-NOT-FOUND"
operations = [m.Operation(op="put", key="k", value=""), m.Operation(op="get", key="none")]
assert [one.status for one in batch.sync(client=client, body=m.BatchBody(operations=operations, table="generated")).results] == [201, 404]
assert sorted(node.name for node in get_status.sync(client=client).nodes) == ["n1", "n2", "n3"]
assert "generated" in [table.name for table in list_tables.sync(client=client).tables]
assert drop_table.sync("generated", client=client).name == "generated"
"""


@pytest.mark.needs("openapi-python-client")
def test_a_generated_python_client(described):
    python = BUILD / "openapi-python-client/bin/python"
    (described["cwd"] / "settings.yaml").write_text("post_hooks: []\n")
    said = run(python, "-m", "openapi_python_client", "generate", "--path", "openapi.json", "--config", "settings.yaml", "--meta", "none", **described)
    document = json.loads((described["cwd"] / "openapi.json").read_text())
    made = [path for path in (described["cwd"] / "ringfort_client/api").glob("*/*.py") if path.name != "__init__.py"]
    assert len(made) == sum(map(len, document["paths"].values())), said
    run(python, "-c", PYTHON_USER, **described)


TYPESCRIPT_USER = """
import createClient from "openapi-fetch";
import type { paths } from "./api.js";
declare const process: { env: Record<string, string> };

const client = createClient<paths>({ baseUrl: process.env.URL, headers: { Authorization: `Bearer ${process.env.TOKEN}` } });
const written = await client.POST("/api/v1/item", { body: { key: "typed", value: btoa("Hello") } });
const read = await client.GET("/api/v1/item", { params: { query: { key: "typed", consistency: "strong" } } });
const absent = await client.GET("/api/v1/item", { params: { query: { key: "untyped" } } });
const page = await client.GET("/api/v1/tables/{table}/items", { params: { path: { table: "default" }, query: { prefix: "typed" } } });
const status = await client.GET("/admin/v1/status");
const value: string | undefined = read.data?.value;
// @ts-expect-error: the answers have types of their own, and are not `any`
const wrong: number | undefined = read.data?.version;
console.log(atob(value ?? ""), wrong === written.data?.version, absent.error?.code, page.data?.items[0].key, status.data?.nodes?.length);
"""


@pytest.mark.needs("openapi-typescript")
def test_a_generated_typescript_client(described):
    modules = BUILD / "openapi-typescript/node_modules"
    (described["cwd"] / "node_modules").symlink_to(modules)
    (described["cwd"] / "user.mts").write_text(TYPESCRIPT_USER)
    (described["cwd"] / "package.json").write_text('{"type": "module"}')
    run("node", modules / "openapi-typescript/bin/cli.js", "openapi.json", "-o", "api.d.ts", **described)
    run("node", modules / "typescript/bin/tsc", "--strict", "--skipLibCheck", "--target", "es2022", "--module", "nodenext", "user.mts", **described)
    assert "Hello true RF-ITEM-NOT-FOUND typed 3\n" in run("node", "user.mjs", **described)
