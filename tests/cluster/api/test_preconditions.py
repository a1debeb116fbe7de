"""Entity tags, conditions, caching, CORS and trace headers, against RFC 9110, 9111 and 9112, Fetch and W3C Trace Context."""
import concurrent.futures
import json
import time

import httpx
import pytest
from harness.cluster import Cluster, Node
from harness.edge import Raw, options
from harness.settings import SHORT_DEATH
from harness.tables import make_table

ITEMS = "/api/v1/tables/default/items/"
APP = "https://app.example.com"


@pytest.fixture(scope="module")
def site():
    with Cluster(settings={"http.cors_origins": f'["{APP}:443"]'}) as cluster:
        make_table(cluster, "carts", "conflict: {plugin: conflict-siblings}")
        yield cluster


def ask(node, method, path, *headers, body=""):
    """Sends the lines of the header as they are. Returns status, headers and body."""
    raw = Raw(node.port, node.cluster.dir / "ca.crt")
    lines = [f"{method} {path} HTTP/1.1", "Host: a", f"Authorization: Bearer {node.cluster.token}", f"Content-Length: {len(body)}", *headers]
    answer = raw.send("\r\n".join((*lines, "", body))).response()
    raw.close()
    return answer


def write(node, key, value, *headers):
    return ask(node, "PUT", ITEMS + key, *headers, body=value)[0]


def read(node, key, **headers):
    return node.request("GET", f"{ITEMS}{key}?consistency=strong", headers={name.replace("_", "-"): value for name, value in headers.items()})


def test_writes_with_one_timestamp_have_different_tags(site):
    """The tag and `version` of a write are those of all reads, and change with value or expiry. The stale one no longer matches."""
    n1, n2, n3 = site.nodes
    now = int(time.time() * 1000)
    writes = [n1.put("same", "a", timestamp=now, ttl=500), n2.put("same", "b", timestamp=now, ttl=500), n3.put("same", "b", timestamp=now)]
    tags = [answer.headers["ETag"] for answer in writes]
    assert len(set(tags)) == 3 and tags == [f'"{answer.json()["version"]}"' for answer in writes]
    assert n1.put("same", "b", timestamp=now).headers["ETag"] == tags[2], "a retry is the same write"
    batch = n2.request("POST", "/api/v1/batch", json={"consistency": "strong", "operations": [{"op": "get", "key": "same"}]}).json()
    listed = n3.request("GET", ITEMS[:-1] + "?prefix=same").json()
    assert {batch["results"][0]["body"]["version"], listed["items"][0]["version"], read(n1, "same").headers["ETag"][1:-1]} == {tags[2][1:-1]}
    for stale in (*tags[:2], f'"{now << 16:016x}-{0:016x}"'):  # the last one is what 0.1 gave to all three
        assert read(n2, "same", If_None_Match=stale).status_code == 200
        assert write(n3, "same", "lost", f"If-Match: {stale}") == 412
    assert write(n3, "same", "c", f"If-Match: {tags[2]}") == 201


@pytest.mark.parametrize("path", [ITEMS + "seen?", ITEMS[:-1] + "?prefix=seen&"])
def test_a_watch_sees_a_write_with_the_same_timestamp(site, path):
    n1, n2, _ = site.nodes
    now = int(time.time() * 1000)
    assert n1.put("seen", "a", timestamp=now, w=3).status_code == 201
    tag = n2.request("GET", path + "wait=1s").headers["ETag"].strip('"')
    assert n2.request("GET", f'{path}wait=1ms&after=W/"{tag}"').status_code == 304, "as a compressing proxy has the tag"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(n2.request, "GET", f"{path}wait=15s&after={tag}")
        assert n1.put("seen", "b", timestamp=now).status_code == 201
        assert waiting.result().status_code == 200


def test_if_match_compares_strongly(site):
    """A weak tag, a quoted star and a star inside of a tag match nothing. A malformed header is refused."""
    node = site.nodes[0]
    tag = node.put("strong", "kept").headers["ETag"]
    for wrong in ('"*"', f"W/{tag}", 'W/"*"', '"a,*,b"', '"a * b"', '""', f'"{"x" * 200}"', ", ".join(f'"{i}"' for i in range(20))):
        assert write(node, "strong", "lost", f"If-Match: {wrong}") == 412, wrong
        assert ask(node, "DELETE", "/api/v1/item?key=strong", f"If-Match: {wrong}")[0] == 412, wrong
        assert read(node, "strong", If_Match=wrong).status_code == 412, wrong
    for malformed in (tag[:-1], tag + "x", '"a", *', ",", ", ".join(f'"{i}"' for i in range(65))):
        assert write(node, "strong", "lost", f"If-Match: {malformed}") == 400, malformed
    assert read(node, "strong").content == b"kept"
    assert write(node, "strong", "new", 'If-Match: "other"', f'If-Match: "a,b", W/"c", {tag}') == 201, "all lines count"


def test_if_none_match_compares_weakly(site):
    """It works for writes, too, and behind If-Match. Answers other than 2xx ignore both."""
    node = site.nodes[0]
    tag = node.put("weak", "old").headers["ETag"]
    assert [read(node, "weak", If_None_Match=one).status_code for one in (f"W/{tag}", "*", '"*"')] == [304, 304, 200]
    assert [read(node, "weak", If_Match=one, If_None_Match=tag).status_code for one in (tag, '"x"')] == [304, 412]
    assert write(node, "weak", "lost", 'If-None-Match: "a"', f"If-None-Match: W/{tag}") == 412
    assert write(node, "weak", "lost", f"If-Match: {tag}", "If-None-Match: *") == 412
    assert write(node, "weak", "new", "If-Match: *", 'If-None-Match: "other"') == 201
    assert read(node, "absent", If_Match="*").status_code == 404
    for value in "ab":
        node.put("two", value, table="carts")
    assert ask(node, "GET", "/api/v1/item?table=carts&key=two&consistency=strong", "If-None-Match: *")[0] == 300


def test_conditions_on_other_routes(site):
    """Tables and roles have no tag: only * can match. A change whose condition fails is not made."""
    node = site.nodes[0]
    for path, body in (("/admin/v1/tables/made", "version: 1\ntable: made\n"), ("/admin/v1/roles/made", json.dumps({"tables": ["a"], "allow": ["read"]}))):
        conditions = ("If-Match: *", "If-None-Match: *", "If-None-Match: *", 'If-Match: "x"', "If-Match: *")
        assert [ask(node, "PUT", path, condition, body=body)[0] for condition in conditions] == [412, 200, 412, 412, 200]
        assert [ask(node, "DELETE", path, condition)[0] for condition in ('If-Match: "x"', "If-Match: *")] == [412, 200]
    for path in ("/admin/v1/status", "/admin/v1/events", ITEMS[:-1], "/console"):
        assert ask(node, "GET", path, 'If-Match: "x"')[0] == 412, path
        assert node.request("GET", path, headers={"If-None-Match": "*"}).status_code == 304, path


def test_a_part_is_not_stored_as_the_whole(site):
    node = site.nodes[0]
    assert write(node, "part", "0123456789") == 201
    status, _, problem = ask(node, "PUT", ITEMS + "part", "Content-Range: bytes 6-9/10", body="6789")
    assert status == 400 and "Content-Range" in problem["detail"] and problem["write_outcome"] == "not_applied"
    with httpx.Client(**options(node)) as client:
        for method, path in (("PUT", ITEMS + "part"), ("POST", "/api/v1/item"), ("PUT", "/admin/v1/tables/default")):
            answer = client.request(method, path, json={"key": "part", "value": ""}, headers={"Content-Range": "bytes 6-9/10"})
            assert answer.status_code == 400 and "Content-Range" in answer.text
    assert write(node, "part", "x", "Content-Encoding: identity", "Content-Encoding: gzip") == 415
    assert write(node, "part", "x", "Ringfort-TTL: 1", "Ringfort-TTL: 1000") == 422
    assert read(node, "part").content == b"0123456789"


@pytest.mark.parametrize("http2", [False, True])
def test_no_cache_keeps_an_answer(site, http2):
    """RFC 9111 lets caches keep 200, 300, 404 and 405 unless they are told otherwise."""
    node = site.nodes[0]
    tag = node.put("cached", "v", w=3).headers["ETag"]
    for value in "ab":
        node.put("cached", value, table="carts", w=3)
    with httpx.Client(**options(node, http2=http2)) as client:
        answers = [client.get(path) for path in (ITEMS + "cached", "/api/v1/item?table=carts&key=cached", ITEMS + "none", ITEMS[:-1],
                                                 "/api/v1/batch", "/api/v1/ring", "/health/ready", "/metrics", "/admin/v1/tokens")]
        answers += [client.head(ITEMS + "cached"), client.get(ITEMS + "cached", headers={"If-None-Match": tag})]
    assert {answer.status_code for answer in answers} == {200, 300, 304, 404, 405}
    assert {(answer.headers.get("Cache-Control"), answer.headers.get("Vary")) for answer in answers} == {("no-store", "Origin")}


def test_pages_may_use_all_headers(site):
    """The configured origin has the default port, which browsers leave out."""
    node = site.nodes[0]
    _, preflight, _ = ask(node, "OPTIONS", "/admin/v1/events", f"Origin: {APP}", "Access-Control-Request-Method: GET")
    assert {"tracestate", "last-event-id", "cache-control"} <= set(preflight["access-control-allow-headers"].lower().split(", "))
    assert "WWW-Authenticate" in ask(node, "GET", ITEMS + "none", f"Origin: {APP}")[1]["access-control-expose-headers"]


def test_an_invalid_traceparent_is_ignored(site):
    trace, parent = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"

    def is_used(*values):
        return ask(site.nodes[0], "GET", ITEMS + "none", *(f"traceparent: {value}" for value in values))[2]["request_id"] == trace
    assert is_used(f"00-{trace}-{parent}-01") and is_used(f"cc-{trace}-{parent}-01-more")
    for wrong in (f"00-{trace}-{'0' * 16}-01", f"00-{trace}-{parent.upper()}-01", f"00-{trace}-{parent}-0x", f"00-{trace}-{parent}.01",
                  f"00-{trace}-{parent}-01-more", f"cc-{trace}-{parent}-01more", f"0g-{trace}-{parent}-01"):
        assert not is_used(wrong), wrong
    assert not is_used(f"00-{trace}-{parent}-01", f"00-{'1' * 32}-{parent}-01")


def test_an_empty_line_before_a_request(site):
    raw = Raw(site.nodes[0].port, site.dir / "ca.crt").send(2 * "GET /health/live HTTP/1.1\r\nHost: a\r\n\r\n\r\n")
    assert [raw.response()[0] for _ in range(2)] == [200, 200]
    raw.close()


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
@pytest.mark.parametrize("kind", ["tables", "roles"])
def test_of_concurrent_creations_one_succeeds(cluster, kind):
    """The others get 412. A frozen node keeps all requests waiting, so that they overlap."""
    def create(number):
        text = f"version: 1\ntable: race\nttl: {number + 1}h\n" if kind == "tables" else json.dumps({"tables": [f"t{number}"], "allow": ["read"]})
        return Node(cluster, number % 2).request("PUT", f"/admin/v1/{kind}/race", data=text, headers={"If-None-Match": "*"}).status_code
    cluster.nodes[2].freeze()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        statuses = sorted(pool.map(create, range(8)))
    cluster.nodes[2].thaw()
    assert statuses[0] < 300 and statuses[1:] == [412] * 7, statuses
