"""A node that cannot use a table, because a plugin is missing there, serves its clients all the same: another member performs
their requests (C6, S13)."""
import base64
import json
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess

import httpx
import pytest
from harness.cluster import Cluster, has_ended, until
from harness.edge import Raw, options, reconfigure
from harness.listings import pages
from harness.plugins import take_plugins
from harness.tables import apply
from harness.waiting import Waiting

ROOT = pathlib.Path(__file__).parents[3]
CARTS = "version: 1\ntable: carts\nconflict: {plugin: conflict-siblings}\n"


@pytest.fixture(scope="module")
def cluster():
    """n3 has no conflict-siblings."""
    with Cluster() as one:
        take_plugins(one.nodes[2], "conflict-siblings")
        assert apply(one.nodes[0], CARTS).status_code == 200
        yield one


def test_every_request_is_served(cluster):
    """Items, raw values, batches and listings, errors, too: the answers are those of the other node, and say so."""
    third = cluster.nodes[2]
    problem = {table["name"]: table.get("problem", "") for table in third.status()["tables"]}["carts"]
    assert "plugin 'conflict-siblings' is rejected" in problem
    raw, large = "/api/v1/tables/carts/items/", bytes(range(256)) * 12000
    answer = third.put("a", "1", table="carts")
    assert answer.status_code == 201 and answer.headers["Ringfort-Coordinator"] in ("n1", "n2")
    context = answer.json()["context"]
    assert third.put("a", "2", table="carts", context=context).status_code == 201
    assert third.put("a", "3", table="carts", context=context).json()["siblings"] == 2
    answer = third.get("a", table="carts", consistency="strong")
    assert answer.status_code == 300 and answer.headers["Ringfort-Context"] == answer.json()["context"]
    assert {base64.b64decode(one["value"]) for one in answer.json()["siblings"]} == {b"2", b"3"}
    assert third.request("PUT", raw + "large%2Fb", data=large).status_code == 201
    answer = third.request("GET", raw + "large%2Fb?consistency=strong")
    assert answer.content == large and answer.headers["Content-Type"] == "application/octet-stream"
    same = {"If-None-Match": answer.headers["ETag"]}
    assert third.request("GET", raw + "large%2Fb?consistency=strong", headers=same).status_code == 304
    answer = third.request("HEAD", raw + "large%2Fb")
    assert answer.headers["Content-Length"] == str(len(large)) and answer.content == b""
    operations = [{"op": "put", "key": "c", "value": "MQ==", "table": "carts"}, {"op": "put", "key": "c", "value": "MQ=="},
                  {"op": "get", "key": "c", "table": "carts", "consistency": "strong"}]
    results = third.request("POST", "/api/v1/batch", json={"operations": operations}).json()["results"]
    assert [one["status"] for one in results] == [201, 201, 200]
    assert third.value("c", consistency="strong") == b"1" and "Ringfort-Coordinator" not in third.get("c").headers
    listed, _ = pages(third, "/api/v1/tables/carts/items")  # the large item may end the first page
    assert {one["key"] for one in listed} == {"a", "large/b", "c"}
    assert third.delete("a", table="carts").status_code == 200
    assert third.get("a", table="carts", consistency="strong").status_code == 404
    assert third.put("a", "1", table="carts", ttl=-1).status_code == 422
    assert third.request("GET", raw + "a", headers={"Authorization": "Bearer no"}).status_code == 401


def test_a_relayed_refusal_names_its_limit(cluster):
    """S154: the 429 of the other member keeps its header fields."""
    assert cluster.nodes[0].request("PUT", "/admin/v1/tables/calm", data=CARTS.replace("carts", "calm") + "requests_per_second: 1\n").ok
    limited, = until(lambda: [one for one in [cluster.nodes[2].get("k", table="calm")] if one.status_code == 429], "a refusal")
    assert limited.headers["Ringfort-Coordinator"] != "n3" and limited.headers["RateLimit-Policy"] == '"table calm";q=1;w=1'
    assert limited.headers["RateLimit"] == f'"table calm";r=0;t={limited.headers["Retry-After"]}'
    assert cluster.nodes[0].request("DELETE", "/admin/v1/tables/calm").ok


def test_the_socket_needs_no_token_elsewhere(cluster):
    """A request from the unix socket is served by the other member, too, whatever token and origin it names."""
    with httpx.Client(transport=httpx.HTTPTransport(uds=str(cluster.nodes[2].dir / "data/admin.sock")), timeout=60) as local:
        for headers in ({"Authorization": "Bearer rft_lost"}, {"Origin": "https://page.example"}):
            answer = local.get("http://localhost/api/v1/tables/carts/items/absent", headers=headers)
            assert answer.json()["code"] == "RF-ITEM-NOT-FOUND" and answer.headers["Ringfort-Coordinator"] in ("n1", "n2")


@pytest.mark.parametrize("credential", ["socket", "certificate", "token"])
def test_a_retry_is_one_write_whether_relayed_or_not(cluster, credential):
    """D17: n1 performs the first try itself, and n3 relays the second one."""
    def client(node):
        if credential == "socket":
            return httpx.Client(transport=httpx.HTTPTransport(uds=str(node.dir / "data/admin.sock")), base_url="http://localhost")
        tls = ssl.create_default_context(cafile=cluster.dir / "ca.crt")
        if credential == "certificate":
            tls.load_cert_chain(cluster.dir / "role-admin.crt", cluster.dir / "role-admin.key")
        headers = {"Authorization": f"Bearer {cluster.token}"} if credential == "token" else {}
        return httpx.Client(verify=tls, base_url=node.url, headers=headers, trust_env=False)

    def write(node, value):
        with client(node) as one:
            return one.put(f"/api/v1/tables/carts/items/once-{credential}", content=value, headers={"Idempotency-Key": "k"}, timeout=60)
    first, _, third = cluster.nodes
    if credential == "certificate":
        cluster.cli("dev", "cert", "role", "admin")
    direct, relayed = write(first, b"1"), write(third, b"1")
    assert "Ringfort-Coordinator" not in direct.headers and "Ringfort-Coordinator" in relayed.headers
    assert direct.json()["version"] == relayed.json()["version"]
    assert write(third, b"2").json()["code"] == "RF-IDEMPOTENCY-CONFLICT"


def test_pipelined_requests_keep_their_order(cluster):
    """Also with a chunked body: each write replaces the one before, since it has its context."""
    third = cluster.nodes[2]
    with_token = f"Host: x\r\nAuthorization: Bearer {cluster.token}\r\n"
    client = Raw(third.port, cluster.dir / "ca.crt")
    for i in range(20):
        value = json.dumps({"key": f"p{i % 2}", "value": base64.b64encode(b"%d" % i).decode()}).encode()
        client.send(f"DELETE /api/v1/item?table=carts&key=p{i % 2} HTTP/1.1\r\n{with_token}\r\n")
        client.send(f"POST /api/v1/item?table=carts HTTP/1.1\r\n{with_token}Transfer-Encoding: chunked\r\n\r\n".encode() +
                    b"%x\r\n%s\r\n0\r\n\r\n" % (len(value), value))
    client.send(f"GET /api/v1/item?table=carts&key=p1&consistency=strong HTTP/1.1\r\n{with_token}Connection: close\r\n\r\n")
    answers = [client.response() for _ in range(41)]
    assert [status for status, _, _ in answers] == [200, 201] * 20 + [200]
    assert base64.b64decode(answers[-1][2]["value"]) == b"19" and client.closed()


def test_http2(cluster):
    """Clients with HTTP/2 get the same."""
    with httpx.Client(**options(cluster.nodes[2])) as client:
        for i in range(10):
            answer = client.put(f"/api/v1/tables/carts/items/two{i}", content=b"%d" % i)
            assert answer.http_version == "HTTP/2" and answer.status_code == 201
            assert client.get(f"/api/v1/tables/carts/items/two{i}?consistency=strong").content == b"%d" % i


@pytest.mark.slow
def test_no_hints_for_a_node_that_is_there(cluster):
    """Comparisons bring what a live node without the plugin misses. It has everything soon after it got the plugin, and serves
    the table itself."""
    first, second, third = cluster.nodes
    for i in range(50):
        assert (first, second, third)[i % 3].put(f"h{i}", "v", table="carts").status_code == 201
    assert sum(node.metric("ringfort_hints_sent_total") for node in cluster.nodes) == 0
    take_plugins(third)
    until(lambda: third.request("GET", "/health/ready").status_code == 200, "n3 is ready")

    def has_all():
        answers = [third.get(f"h{i}", table="carts", consistency="eventual") for i in range(50)]
        assert all("Ringfort-Coordinator" not in answer.headers for answer in answers)
        return all(answer.status_code == 200 for answer in answers)
    until(has_all, "n3 has what it missed")
    first.stop()
    for i in range(50):
        assert third.value(f"h{i}", table="carts", consistency="strong") == b"v"
    first.start()
    take_plugins(third, "conflict-siblings", "placement-simple")  # the other tests share the cluster


def test_the_helper_ends(cluster):
    """When the node that performs the requests is stopped or killed, another one does. Nothing fails that a client would not
    repeat anyhow."""
    first, second, third = cluster.nodes
    first.sees("n1", "n2", "n3")
    third.sees("n1", "n2", "n3")
    assert third.put("k", "v", table="carts").status_code == 201
    helper = third.get("k", table="carts").headers["Ringfort-Coordinator"]
    node = {"n1": first, "n2": second}[helper]
    node.kill()
    for _ in range(20):
        answer = third.get("k", table="carts")
        assert answer.status_code == 200 and answer.headers["Ringfort-Coordinator"] != helper
    node.start()


def refuses_clients(node):
    with socket.socket() as one:
        return one.connect_ex(("127.0.0.1", node.port)) != 0


def test_the_helper_stops_slowly(cluster):
    """A node that stops, and still answers a slow client, refuses the requests of other nodes before it does anything: writes do
    not end as "unknown"."""
    third = cluster.nodes[2]
    third.sees("n1", "n2", "n3")
    node = {one.name: one for one in cluster.nodes}[third.put("slow", "v", table="carts", w=1).headers["Ringfort-Coordinator"]]
    assert node.put("large", b"x" * 5_000_000).status_code == 201
    deaf = Raw(node.port, cluster.dir / "ca.crt")
    deaf.send(f"GET /api/v1/item?key=large HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {cluster.token}\r\n\r\n" * 3)
    until(lambda: node.metric("ringfort_client_memory_bytes") > 1_000_000, "an answer waits")
    os.kill(node.pid, signal.SIGTERM)
    until(lambda: refuses_clients(node), "it stops")
    for _ in range(3):
        answer = third.put("slow", "v", table="carts", w=1)
        assert answer.status_code == 201 and answer.headers["Ringfort-Coordinator"] != node.name, answer.text
    deaf.close()
    until(lambda: has_ended(node), "it has ended")
    node.start()


@pytest.mark.slow
@pytest.mark.parametrize(("end", "write_is_first"), [("stop", True), ("stop", False), ("kill", True), ("kill", False)])
def test_the_helper_stops_while_a_write_is_on_its_way(cluster, end, write_is_first):
    """n3 finds a write, and the end of its idle connection to the other node, in one turn of its loop. In either order the write goes to
    another member, and does not end as "unknown"."""
    third = cluster.nodes[2]
    third.sees("n1", "n2", "n3")
    write = f"PUT /api/v1/tables/carts/items/late?w=1 HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {cluster.token}\r\nContent-Length: 1\r\n\r\nv"
    client = Raw(third.port, cluster.dir / "ca.crt")
    node = {one.name: one for one in cluster.nodes}[client.send(write).response()[1]["ringfort-coordinator"]]
    third.freeze()
    if write_is_first:
        client.send(write)
    getattr(node, end)()
    if not write_is_first:
        client.send(write)
    third.thaw()
    status, headers, body = client.response()
    node.start()
    assert status == 201 and headers["ringfort-coordinator"] != node.name, body


@pytest.mark.slow
def test_waits_end(cluster):
    """A request that waits for a change costs the helper nothing any more when its client is gone, and gets an answer when the node
    stops."""
    first, second, third = cluster.nodes
    third.sees("n1", "n2", "n3")
    assert third.put("w", "v", table="carts").status_code == 201
    tag = third.get("w", table="carts", consistency="strong").headers["ETag"].strip('"')

    def connections():
        return first.metric("ringfort_client_connections") + second.metric("ringfort_client_connections")

    def wait():
        waiting = [Waiting(third, "w", tag, wait="900s", table="carts") for _ in range(20)]
        until(lambda: connections() >= before + 15, "they wait at the helper")
        return waiting
    before = connections()
    for one in wait():
        one.socket.shutdown(socket.SHUT_RDWR)  # its thread still reads, so close() would send nothing
    until(lambda: connections() <= before, "they wait no more")
    waiting = wait()
    third.stop()
    assert [one.status() for one in waiting] == [503] * 20
    third.start()


def test_answers_count(cluster):
    """The answers of other nodes count for limits.client_memory, too."""
    third = cluster.nodes[2]
    assert third.request("PUT", "/api/v1/tables/carts/items/large", data=bytes(3 << 20)).status_code == 201
    assert third.put("small", "v", table="carts").status_code == 201
    reconfigure(third, {"limits.client_memory": "2MiB", "limits.max_value": "1MiB"})
    third.sees("n1", "n2", "n3")
    answer = third.get("large", table="carts")
    assert answer.status_code == 503 and "limits.client_memory" in answer.json()["detail"]
    assert third.get("small", table="carts", consistency="strong").status_code == 200


PLACEMENT = """#include <ringfort/plugin.h>
/* The %(skip)u nodes behind each position get no copy. */
static int32_t place(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    for (uint32_t position = 0; position < in->n_positions; position++) {
        for (uint32_t i = 0; i < in->copies; i++) {
            out->replicas[position * in->copies + i] = (uint16_t)((in->owners[position] + i + %(skip)u) %% in->n_nodes);
        }
    }
    return RF_OK;
}
RF_PLACEMENT_PLUGIN("placement-mine", "%(skip)u", .place = place);
"""
TWO_COPIES = "version: 1\ntable: %s\nreplication: {n: 2, write_quorum: 2, read_quorum: 1}\nplacement: {plugin: placement-mine}\n"


@pytest.mark.slow
def test_another_placement():
    """One node gets another version of a placement plugin, which chooses other nodes for the copies, and has no copy of the former one,
    as after a restore. It keeps the rows that it has,
    lets other nodes perform its clients' requests, and names the reason in its status. With the former file it serves the tables itself
    again, and has every row. That holds for a table of a file, and for one that was made while the cluster ran."""
    with Cluster() as cluster:
        first, _, third = cluster.nodes

        def install(node, skip):
            source = cluster.dir / "mine.c"
            source.write_text(PLACEMENT % {"skip": skip})
            subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}/include", "-o", node.dir / "plugins-0/placement-mine.so", source], check=True)
        for node in cluster.nodes:
            take_plugins(node)
            install(node, 0)
        (cluster.dir / "tables.d/old.yaml").write_text(TWO_COPIES % "old")
        for node in cluster.nodes:
            node.stop()
            node.start()
        answer = apply(first, TWO_COPIES % "new", "new")
        assert answer.status_code == 200, answer.text
        keys = [(f"k{i}", table) for i in range(60) for table in ("old", "new")]
        first.sees("n1", "n2", "n3")
        for key, table in keys:
            until(lambda: first.put(key, "v", table=table).status_code == 201, "the key is written")
        third.stop()
        install(third, 1)
        shutil.rmtree(third.dir / "data/placements")
        third.start()
        problems = {table["name"]: table.get("problem", "") for table in third.status()["tables"]}
        for table in ("old", "new"):
            assert "chooses different replicas" in problems[table], problems
        assert third.request("GET", "/health/ready").json()["degraded_tables"] == 2
        third.sees("n1", "n2", "n3")
        assert third.request("GET", "/health/cluster?for=write").json() == {"status": "ok"}
        assert third.request("POST", "/admin/v1/compactions?wait=true").status_code == 200
        for key, table in keys:
            answer = third.get(key, table=table)
            assert answer.status_code == 200 and answer.headers["Ringfort-Coordinator"] in ("n1", "n2")
        refused = apply(third, TWO_COPIES % "new" + "ttl: 1h\n", "new")
        assert refused.status_code == 422 and "chooses different replicas" in refused.text
        third.stop()
        install(third, 0)
        third.start()
        third.sees("n1", "n2", "n3")
        first.stop()
        for key, table in keys:
            answer = third.get(key, table=table)
            assert answer.status_code == 200 and "Ringfort-Coordinator" not in answer.headers
