"""The requests and commands that each release understood, for surface.py. The calls of a release never change: its recording names them."""
import json
import os
import re
import subprocess
import time

from harness.cluster import Cluster, until

ITEM, ADMIN = "/api/v1/item", "/admin/v1"
KINDS = {str: "string", int: "number", float: "number", bool: "boolean", list: "array", dict: "object"}
PLAIN_HEADERS = {"connection", "content-length", "transfer-encoding"}


def fields(value, path=""):
    """`.nodes[].name string` for each value in a JSON document. null says nothing about a type."""
    if path and value is not None:
        yield f"{path} {KINDS[type(value)]}"
    if isinstance(value, dict):
        for name, member in value.items():
            yield from fields(member, f"{path}.{name}")
    elif isinstance(value, list):
        for element in value:
            yield from fields(element, f"{path}[]")


class Probe:
    """Makes calls to the first node of a cluster, and notes the form of their results in `lines`."""

    def __init__(self, cluster):
        self.cluster, self.node, self.lines = cluster, cluster.nodes[0], set()
        self.env = {**os.environ, "RINGFORT_URL": self.node.url, "RINGFORT_CA": str(cluster.dir / "ca.crt"),
                    "RINGFORT_TOKEN": cluster.token, "RINGFORT_DEV_DIR": str(cluster.dir)}

    def note(self, name, facts):
        self.lines |= {f"{name}: {fact}" for fact in facts}

    def ask(self, request, body=None, headers=None, label=""):
        """`request` is method and path; `body` is JSON, or text as it is sent."""
        method, path = request.split()
        answer = self.node.request(method, path, headers=headers, **{"data" if isinstance(body, str) else "json": body})
        name = " ".join(["answer", request, *(body if isinstance(body, dict) else ()), *(headers or ()), *label.split()])
        media = answer.headers.get("Content-Type", "").partition(";")[0]
        self.note(name, [f"status {answer.status_code}", f"type {media or 'none'}",
                         *(f"header {header}" for header in set(map(str.lower, answer.headers)) - PLAIN_HEADERS)])
        if media.endswith("json") and answer.content:
            self.note(name, fields(answer.json()))
            if media == "application/problem+json":
                self.note(name, [f"code {answer.json()['code']}"])
        return answer

    def run(self, line, stdin="", program="ringfort"):
        """Runs a command in the cluster's folder. URL and TOKEN stand for those of the first node."""
        words = [{"URL": self.node.url, "TOKEN": self.cluster.token, "PID": str(self.node.pid) if "PID" in line else ""}.get(word, word)
                 for word in line.split()]
        done = subprocess.run([self.cluster.programs / program, *words], input=stdin, env=self.env, cwd=self.cluster.dir, text=True,
                              capture_output=True, check=False, timeout=120)
        self.note(f"run {program} {line}", [f"exit {done.returncode}"])
        if done.stdout.startswith(("{", "[")):
            self.json(f"run {program} {line}", done.stdout)
        return done.stdout

    def json(self, name, text):
        """One document, or one in each line."""
        while text.strip():
            value, end = json.JSONDecoder().raw_decode(text.lstrip())
            self.note(name, fields(value))
            text = text.lstrip()[end:]

    def metrics(self):
        text = self.node.request("GET", "/metrics").text
        self.lines |= {f"metric {name} is a {kind}" for name, kind in re.findall(r"(?m)^# TYPE (\w+) (\w+)", text)}
        for name, labels in re.findall(r"(?m)^(\w+)(\{.*\})? \S+$", text):
            self.lines |= {f"metric {name}", *(f"metric {name} has {label}" for label in re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', labels))}


def items_of_6b3692d(probe):
    value = {"key": "k", "value": "dg=="}
    for method in ("POST", "PUT"):
        probe.ask(f"{method} {ITEM}", value)
        probe.ask(f"{method} {ITEM}?table=default&w=3&explain=true", {**value, "ttl": 1000})
    probe.ask(f"POST {ITEM}", {"key_b64": "/w==", "value": "", "table": "default", "w": 3})
    probe.ask(f"POST {ITEM}", {"key": "keyed", "value": ""}, {"Idempotency-Key": "once"})
    stamp = probe.ask(f"POST {ITEM}", {"key": "keyed", "value": ""}, {"Idempotency-Key": "once"}, "again").json()["timestamp"]
    probe.ask(f"POST {ITEM}", {"key": "keyed", "value": "dg=="}, {"Idempotency-Key": "once"}, "with another value")
    probe.ask(f"POST {ITEM}", {"key": "stamped", "value": "", "timestamp": stamp})
    for query in ("key=k", "key_b64=%2Fw%3D%3D&table=default", "key=k&consistency=strong", "key=k&consistency=eventual", "key=k&r=3&explain=true",
                  "key=absent", "key=k&table=absent", "key=k&r=9", "key=k&surprise=1"):
        probe.ask(f"GET {ITEM}?{query}")
    probe.ask(f"HEAD {ITEM}?key=k")
    probe.ask(f"DELETE {ITEM}?key=gone&table=default&w=3&explain=true")
    probe.ask(f"DELETE {ITEM}?key_b64=%2Fw%3D%3D")
    probe.ask(f"DELETE {ITEM}", {"key": "stamped", "table": "default", "w": 3, "timestamp": stamp + 1})
    probe.ask(f"POST {ITEM}", "{", label="with broken JSON")
    probe.ask(f"POST {ITEM}", {"key": "k", "value": "?", "surprise": 1})
    probe.ask(f"POST {ITEM}", "a", {"Content-Type": "text/html"})
    probe.ask(f"GET {ITEM}?key=k", headers={"Authorization": "Bearer wrong"})
    probe.ask(f"OPTIONS {ITEM}")
    probe.ask("GET /nowhere")


def calls_of_6b3692d(probe):
    items_of_6b3692d(probe)
    for path in ("/api/v1/ring", "/health/live", "/health/ready", "/health/cluster?for=read", "/health/cluster?for=write",
                 "/health/cluster?for=strong", "/metrics", f"{ADMIN}/ring", f"{ADMIN}/ring/locate?key=k&table=default", f"{ADMIN}/status"):
        probe.ask(f"GET {path}")
    for path in ("config/reload", "flush", "flush?wait=true", "compactions?wait=true"):
        probe.ask(f"POST {ADMIN}/{path}")
    probe.ask(f"POST {ADMIN}/snapshots?wait=true", {"table": "default", "name": "first"})
    for request in ("GET snapshots", "GET snapshots/first", "GET snapshots/absent", "DELETE snapshots/first?wait=true"):
        probe.ask(request.replace(" ", f" {ADMIN}/"))
    for line in ("put k v --ttl 1000 --table default --explain --url URL --ca ca.crt --token TOKEN", "put k v -o json", "put k -", "put k",
                 "put keyed v --idempotency-key twice", "get k --strong --raw --explain --table default", "get k --strong -o json", "get absent",
                 "get k --token wrong", "get k --url https://127.0.0.1:1", "get k --output json --strong", "del gone --idempotency-key thrice --explain",
                 "del gone -o json --table default", "status", "status -o json", "ring", "ring -o json", "ring locate k --table default",
                 "ring locate k -o json", "config check n1/ringfort.yaml", "config check absent.yaml", "config explain limits",
                 "config explain surprise", "config defaults", "config reload", "config reload -o json", "snapshot create default --name second",
                 "snapshot create default --name third -o json", "snapshot ls", "snapshot ls -o json", "storage verify n1/data/snapshots/second",
                 "storage restore n1/data/snapshots/second --data-dir restored --whole-cluster", "storage verify restored", "storage verify absent",
                 "storage dump n1/data/identity", "snapshot rm second", "snapshot rm absent", "dev cert role app", "surprise", "--version",
                 "bench --fill --keys 10 --value-bytes 5 --connections 2 --threads 1 --table default",
                 "bench --url URL --requests 20 --keys 10 --mix 50:50 --zipf --strong --pipeline 2 --connections 2 --rate 1000 --pids PID "
                 "--json rows --bench a --workload b --system c", "bench --path /health/live --requests 5 --connections 1"):
        probe.run(line)
    probe.json("rows of bench", (probe.cluster.dir / "rows").read_text())
    probe.note("run ringfort dev env", re.findall(r"RINGFORT_\w+", probe.run("dev env --dir .")))
    for line in ("--version", "--config absent.yaml", "--surprise"):
        probe.run(line, program="ringfortd")


SIBLINGS = "version: 1\ntable: carts\nconflict: {plugin: conflict-siblings}\n"


def items_of_6b49e7c2(probe):
    raw = "/api/v1/tables/default/items"
    tag = probe.ask(f"PUT {raw}/raw?w=3", "bytes", {"Ringfort-TTL": "1000", "If-None-Match": "*"}).headers["ETag"]
    probe.ask(f"GET {raw}/raw?consistency=strong")
    probe.ask(f"GET {raw}/raw?r=3", headers={"If-None-Match": tag})
    probe.ask(f"PUT {raw}/raw", "other", {"If-Match": tag})
    probe.ask(f"PUT {raw}/raw", "late", {"If-Match": tag}, "stale")
    probe.ask(f"GET {ITEM}?key=raw&wait=30s&after=none")
    probe.ask(f"GET {raw}?limit=2&values=true")
    probe.ask(f"GET {raw}?prefix=raw&values=false")
    probe.ask("POST /api/v1/batch", {"operations": [{"op": "put", "key": "b", "value": "", "ttl": 1000}, {"op": "get", "key": "b", "r": 3},
                                                    {"op": "get", "key": "absent"}, {"op": "delete", "key": "b"}]})
    probe.ask(f"DELETE {raw}/raw")
    probe.ask(f"PUT {ADMIN}/tables/carts", SIBLINGS)
    for node in probe.cluster.nodes:
        until(lambda: node.get("c", table="carts").json().get("code") == "RF-ITEM-NOT-FOUND", f"{node.name} has the table")
    for value in ("YQ==", "Yg=="):
        probe.ask(f"POST {ITEM}?table=carts&w=3", {"key": "c", "value": value})
    context = probe.ask(f"GET {ITEM}?table=carts&key=c&r=3").json()["context"]
    probe.ask("GET /api/v1/tables/carts/items?values=true")
    probe.run("export --table carts")
    probe.ask(f"POST {ITEM}?table=carts", {"key": "c", "value": "", "context": context})


def calls_of_6b49e7c2(probe):
    items_of_6b49e7c2(probe)
    probe.ask(f"PUT {ADMIN}/roles/app", {"tables": ["carts"], "prefixes": ["a"], "allow": ["read"], "requests_per_second": 100})
    token = probe.ask(f"POST {ADMIN}/tokens", {"id": "ci", "role": "app", "expires": "2099-01-01T00:00:00Z"}).json()["token"]
    probe.ask(f"GET {ADMIN}/status", headers={"Authorization": f"Bearer {token}"})
    probe.ask(f"POST {ADMIN}/repairs?wait=true", {"table": "default", "full": True})
    probe.ask(f"POST {ADMIN}/log-level", {"level": "info"})
    for path in ("repairs/pause", "repairs/resume", "clock/accept"):
        probe.ask(f"POST {ADMIN}/{path}")
    for path in ("nodes", "nodes/n2", "nodes/absent", "plugins", "hints", "config", "compactions", "repairs", "plan", "tables", "tables/carts",
                 "tables/default/stats", "roles", "tokens"):
        probe.ask(f"GET {ADMIN}/{path}")
    for path in ("tokens/ci", "roles/app"):
        probe.ask(f"DELETE {ADMIN}/{path}")
    (probe.cluster.dir / "carts.yaml").write_text(SIBLINGS + "ttl: 1h\n")
    (probe.cluster.dir / "bytes").write_text("bytes")
    probe.run("import --table default", probe.run("export --table default"))
    for line in ("put --key-file bytes --value-file bytes --if-none-match *", "put bytes v --if-none-match *", "table diff carts.yaml",
                 "table apply carts.yaml", "table show carts", "table show absent", "role set app carts --allow read,write --prefix a --rate 5",
                 "cluster join absent", "cluster cancel", "log level info", "plugin new conflict mine", "dev add --spare --rack r9"):
        probe.run(line)
    until(lambda: "n4" in probe.node.alive(), "n1 sees n4")
    for line in ("token create app-1 --role app --expires 2099-01-01T00:00:00Z", "token ls", "role ls", "token revoke app-1", "role rm app", "table ls",
                 "table stats default", "config show", "config explain limits", "config defaults", "config check n1/ringfort.yaml", "hints", "flush",
                 "compaction start", "compaction ls", "repair start --table default", "repair status", "repair history", "repair pause", "repair resume",
                 "plugin ls", "ring plan --placement placement-simple --copies 2", "ring plan --racks 2,2", "cluster join n4", "cluster plan",
                 "cluster status", "cluster cancel", "snapshot create", "table drop carts"):
        probe.run(f"{line} -o json")

    def knows_its_eta():
        """Repeats calls from above. While a node compares ranges, their `eta_seconds` may be null, which says nothing about its type."""
        answers = [probe.ask(request).json() for request in (f"POST {ADMIN}/repairs/pause", f"POST {ADMIN}/repairs/resume", f"GET {ADMIN}/repairs")]
        outputs = [probe.run(f"repair {word} -o json") for word in ("status", "history", "pause", "resume")]
        answers += map(json.loads, filter(None, outputs))  # some probes run no commands
        return all(answer["eta_seconds"] is not None for answer in answers)
    until(knows_its_eta, "n1 has compared all ranges")


def backups_of_f701b920(probe):
    closed = {"version": 1, "table": "closed", "restoring": {"backup": "b", "source": "s", "id": "a1", "units": 1, "done": [0]}}
    probe.ask(f"POST {ADMIN}/tables/closed/check", closed)
    probe.ask(f"PUT {ADMIN}/tables/closed", closed)
    probe.ask(f"GET {ITEM}?table=closed&key=k")
    probe.ask(f"PUT {ADMIN}/tokens/saved", {"role": "monitor", "sha256": "cd" * 32})
    for request in ("GET tables/closed", "POST tables/closed/rows?restore=a1", "DELETE tables/closed", "GET inventory", "GET tables/orders/rows"):
        probe.ask(request.replace(" ", f" {ADMIN}/"))
    for line in ("create --to saved --name first", "create --to saved --name second --full --jobs 2", "create --to saved --name third --share 1/2",
                 "ls --from saved", "ls --from absent", "verify --from saved", "restore --from saved", "restore --from saved --name absent",
                 "restore --from saved --table orders --as again", "prune --from saved --keep 0s"):
        probe.run(f"backup {line} -o json")


def calls_of_f701b920(probe):
    orders = "/api/v1/tables/orders/items"
    probe.ask(f"PUT {ADMIN}/tables/orders", 'version: 1\ntable: orders\nkey_groups: {delimiter: ":"}\nstorage: {plugin: storage-lmdb}\n')
    for key in ("a:1", "a:2", "a:3"):
        probe.ask(f"PUT {orders}/{key}?ttl=1000&w=3", "v")
    for query in ("prefix=a:&start=a:1&end=a:3&reverse=true&limit=1&values=true", "reverse=true", "prefix=a:&wait=1s"):
        probe.ask(f"GET {orders}?{query}")
    for request in ("POST flush?wait=true", "GET health", "GET status", "GET tables/orders", "GET tables/orders/stats", "GET plugins",
                    "POST plugins/reload?plugin=conflict-lww", "POST plugins/reload?plugin=storage-lmdb"):
        probe.ask(request.replace(" ", f" {ADMIN}/"))
    backups_of_f701b920(probe)
    probe.env["XDG_CONFIG_HOME"] = str(probe.cluster.dir / "home")
    probe.run("import", "key,value\nc,v\n")
    for line in ("ls --table orders --prefix a: --start a:1 --end a:3 --reverse --limit 1 --values", "status --node n2", "plugin reload conflict-lww",
                 "plugin enable conflict-lww", "init prod a=127.0.0.1@r1 --san localhost --days 9", "cert node b=127.0.0.2 --dir prod",
                 "cert client shop --name shop-1 --dir prod", "cert renew --dir prod", "cert revoke shop-1 --dir prod", "cert ls --dir prod",
                 "profile save here --url URL --ca ca.crt --token-file token", "profile ls", "profile show --profile here", "profile use absent"):
        probe.run(f"{line} -o json")


def regions_of_8fd73e1c(probe):
    local = 'version: 1\ntable: near\nreplication: {regions: {eu: 2, us: 2}, quorum: local}\n'
    probe.ask(f"PUT {ADMIN}/tables/near", local)
    probe.ask("PUT /api/v1/tables/near/items/k", "v", {"If-None-Match": "*"})
    until(lambda: "ringfort_region_lag_seconds{" in probe.node.request("GET", "/metrics").text, "n1 knows its lag")
    until(lambda: all(one["lags"] for one in probe.node.request("GET", f"{ADMIN}/plan").json()["regions"]), "all regions have told their lag")
    for request in (f"GET {ADMIN}/status", f"GET {ADMIN}/plan", f"GET {ADMIN}/nodes", f"GET {ADMIN}/tables/near", "GET /api/v1/ring?table=near",
                    f"GET {ADMIN}/ring/locate?table=near&key=k", f"DELETE {ADMIN}/regions/us"):
        probe.ask(request, label="in regions")
    for line in ("cluster status --url URL", "cluster remove --region us --yes", "dev env --region us", "dev env --region absent",
                 "init far a=127.0.0.1@eu/r1 b=127.0.0.2@us/r1 c=127.0.0.3@za/r1 --quorum global"):
        probe.run(f"{line} -o json")
    probe.metrics()
    for line in ("dev cut us", "dev cut absent", "dev heal"):
        probe.run(line)


def calls_of_8fd73e1c(probe):
    mug = "/api/v1/tables/default/items/mug"
    probe.ask(f"PUT {mug}", '{"stock":1}', {"Idempotency-Key": "stamped", "Ringfort-Stamp": str(time.time_ns() // 1000)})
    probe.ask(f"PUT {mug}", "v", {"Idempotency-Key": "old", "Ringfort-Stamp": "1000000"}, label="too old")
    for label in ("in stock", "sold out"):
        probe.ask(f"PATCH {mug}", '[{"op":"incr","path":"/stock","value":-1,"min":0}]', label=label)
    probe.ask(f"PATCH {ITEM}?key=mug&return=none&ttl=1000")
    probe.ask(f"PATCH {mug}", "[]", {"If-None-Match": "*"})
    until(lambda: probe.node.request("GET", "/api/v1/tables/default/log?member=n2&prefix=mug").json()["changes"], "n2 has logged the key")
    for query in ("member=n2&prefix=mug&newer_than=1", "position=end", "position=wrong", "member=absent"):
        probe.ask(f"GET /api/v1/tables/default/log?{query}")
    (probe.cluster.dir / "feed").write_text(probe.run("changes --prefix mug --once"))
    for line in ("incr mug --path /stock --by 2", "incr mug --path /stock --by -9 --min 0", "patch mug [] --return none", "touch mug --ttl 1h",
                 "incr mug-count", "ls --prefix mug --count", "del --prefix mug- --yes", "backup create --to chosen --table default",
                 "backup prune --from chosen --keep-last 1"):
        probe.run(f"{line} -o json")
    changes = probe.run("changes --prefix mug --cursor-file feed --once")
    probe.run("import --key-field id", '[{"id":"row","size":1}]')
    probe.run("export --prefix row --readable")
    with Cluster(nodes=2, regions=2, programs=probe.cluster.programs) as cluster:
        far = Probe(cluster)
        far.run("import --save-cursor cursor", changes)
        regions_of_8fd73e1c(far)
        probe.lines |= far.lines


def items_of_c3cc3f2f(probe):
    items, changes = "/api/v1/tables/default/items", "/api/v1/tables/default/changes"
    for label in ("first", "again"):
        probe.ask(f"PUT {items}/cup", '{"stock":1}', {"Idempotency-Key": "create", "If-None-Match": "*"}, label)
        probe.ask(f"PATCH {items}/cup", '[{"op":"incr","path":"/stock","value":-1,"min":0}]', {"Idempotency-Key": "sale"}, label)
    probe.ask(f"PATCH {items}/cup", '[{"op":"incr","path":"/stock","value":-1,"min":0}]', label="sold out")
    probe.ask(f"PATCH {items}/cup", '{"colour":"red"}', {"Content-Type": "application/merge-patch+json"})
    probe.ask(f"GET {items}?prefix=cup&consistency=eventual&values=true")
    page = probe.ask(f"POST {changes}?prefix=cup", {}).json()
    probe.ask(f"POST {changes}?prefix=cup&wait=1s", {"cursor": page["cursor"]})
    probe.ask(f"POST {changes}", {"cursor": "wrong"}, label="with a wrong cursor")
    probe.run("import --table again --exact", probe.run("changes --prefix cup --once"))
    probe.run("import --from dynamodb --key-field id --key-field n --pad n=4", '{"Item":{"id":{"S":"cup"},"n":{"N":"1"}}}\n')
    probe.run("import --from mongodb", '{"_id":{"$oid":"507f1f77bcf86cd799439011"},"n":1}\n')
    for line in ("ls --prefix cup --eventual -o json", "export --prefix cup --eventual", "get cup --deadline 30s --tries 2 --late-after 1s -o json"):
        probe.run(line)


def calls_of_c3cc3f2f(probe):
    items_of_c3cc3f2f(probe)
    for query in ("nodes=n2", "nodes=n2,n3&ignore_tables=orders", "nodes=absent"):
        probe.ask(f"GET {ADMIN}/can-stop?{query}")
    for line in ("cluster can-stop n2 --wait 60s", "cluster can-stop n2 n3", "ring plan --placement placement-copysets",
                 "backup create --to degraded --degraded", "backup ls --from degraded", "backup verify --from degraded"):
        probe.run(f"{line} -o json")
    probe.node.configure({"audit.file": "audit.log", "audit.read": "[default]", "audit.write": "[default]"})
    probe.ask(f"POST {ADMIN}/config/reload", label="with an audit log")
    log = probe.node.dir / "audit.log"
    until(lambda: probe.node.get("cup").ok and log.exists() and " op=get " in log.read_text(), "n1 has audited a read")
    line = next(line for line in log.read_text().splitlines() if " op=get " in line)
    probe.note("audit get", re.findall(r"(\w+)=", line))
    probe.ask(f"GET {ADMIN}/status", label="with an audit log")


RELEASES = {"6b3692d": calls_of_6b3692d, "6b49e7c2": calls_of_6b49e7c2, "f701b920": calls_of_f701b920, "8fd73e1c": calls_of_8fd73e1c,
            "c3cc3f2f": calls_of_c3cc3f2f}
