"""Tables with key groups on more nodes than copies: ordered listings against a sorted model, watches, roles and backups."""
import base64
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.backups import COUNTERS, SIBLINGS, backup, make_table, run, size_of, stored_rows, write
from harness.cluster import Cluster, until
from harness.engines import SHIPPED, flush
from harness.listings import steps

GROUPS = 'key_groups: {delimiter: "/", parts: 1}\n'


@pytest.fixture(scope="module")
def four():
    with Cluster(4) as cluster:
        yield cluster


def ask(node, table, token=None, **params):
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    return node.request("GET", f"/api/v1/tables/{table}/items", params=params, headers=headers, timeout=120)


def page(node, table, **params):
    answer = ask(node, table, **params)
    assert answer.status_code == 200, answer.text
    return answer.json()


def walk(cluster, table, **params):
    """All pages, each from another node."""
    pages = [page(cluster.nodes[0], table, **params)]
    while "cursor" in pages[-1]:
        pages.append(page(cluster.nodes[len(pages) % len(cluster.nodes)], table, **params, cursor=pages[-1]["cursor"]))
    return pages


def items(*pages):
    return [item for one in pages for item in one["items"]]


def keys(*pages):
    return [item["key"].encode() if "key" in item else base64.b64decode(item["key_b64"]) for item in items(*pages)]


def store(node, table, rows):
    """Writes {bytes: bytes} in descending order; None deletes."""
    operations = [{"key_b64": base64.b64encode(key).decode(),
                   **({"op": "delete"} if rows[key] is None else {"op": "put", "value": base64.b64encode(rows[key]).decode()})}
                  for key in sorted(rows, reverse=True)]
    for at in range(0, len(operations), 500):
        answer = node.request("POST", "/api/v1/batch", json={"table": table, "operations": operations[at:at + 500]})
        assert all(result["status"] in (200, 201) for result in answer.json()["results"]), answer.text[:1000]


def check_range(cluster, table, model, prefix, start=b"", end=b"", **params):
    expected = sorted(key for key, value in model.items() if value is not None and key.startswith(prefix) and start <= key and (not end or key < end))
    for reverse in (False, True):
        pages = walk(cluster, table, prefix=prefix, start=start, end=end, reverse=str(reverse).lower(), **params)
        assert keys(*pages) == sorted(expected, reverse=reverse), (prefix, start, end, reverse, params)
        assert all(one["ordered"] and len(one["items"]) <= params.get("limit", 100) for one in pages)
        if params.get("values") == "true":
            assert [base64.b64decode(item["value"]) for item in items(*pages)] == [model[key] for key in keys(*pages)]


@pytest.mark.slow
@pytest.mark.parametrize("engine", ["storage-lsm", *SHIPPED])
def test_ranges_match_a_sorted_model(four, engine):
    """Rows lie in memory and in two flushes, with runs of deletes, extreme bytes, and keys on both sides of LMDB's limit."""
    node, rng, model = four.nodes[0], random.Random(1), {}
    make_table(node, engine, GROUPS + f"storage: {{plugin: {engine}}}\n")
    tails = [b"", b"\0", b"\0\0", b"\xff", b"\xff\0", b"\xff\xff", b"/", *(b"%03d" % i for i in range(120))]
    tails += [head.ljust(size - 4, b"x") for head in (b"03", b"09") for size in (501, 502, 503, 2048)]
    names = [b"ann/" + tail for tail in tails]
    others = [b"ann", b"ann.", b"ann0", b"an/1", b"/1", b"\xff/\xff", *(b"bob/%d" % i for i in range(20))]
    for rows in ({key: b"old" for key in names + others}, {key: rng.randbytes(rng.choice((0, 9, 3000))) for key in names[::2]},
                 {key: b"new" for key in names[::5]} | {b"ann/%03d" % i: None for i in range(40, 85)}):
        flush(*four.nodes)
        store(node, engine, rows)
        model |= rows
    for prefix in (b"ann/", b"ann/\xff", b"ann/\0", b"ann/05", b"/", b"\xff/", b"nobody/", names[-1]):
        check_range(four, engine, model, prefix, limit=9)
    check_range(four, engine, model, b"", names[-1], names[-1][:-1] + b"y", limit=1)
    check_range(four, engine, model, b"ann/09x", limit=1)
    for _ in range(12):
        start, end = sorted(rng.choices(names, k=2))
        check_range(four, engine, model, rng.choice((b"", b"a", b"ann/", b"ann/0", b"bob/")), start, end,
                    limit=rng.choice((3, 20, 1000)), values=rng.choice(("true", "false")))
    whole = walk(four, engine, limit=11)
    assert sorted(keys(*whole)) == sorted(key for key in model if model[key] is not None) and "ordered" not in whole[0]


def test_what_has_no_order_is_refused(four):
    node = four.nodes[0]
    make_table(node, "days", 'key_groups: {delimiter: "::", parts: 2}\n')
    model = {b"a::1::%d" % i: b"" for i in range(3)}
    store(node, "days", model)
    check_range(four, "days", model, b"", b"a::1::", b"a::1:;")
    check_range(four, "days", model, b"a::1::", b"a::1::1", b"a::1::1")
    cursor = page(node, "days", prefix="a::1::", limit=1)["cursor"]
    for table, params, cause in [
            ("default", {"prefix": "a/", "reverse": "true"}, "key_groups"), ("days", {"prefix": "a::1:", "reverse": "true"}, "one key group"),
            ("days", {"start": "a::1::0"}, "one key group"), ("days", {"start": "a::1::0", "end": "a::2::0"}, "one key group"),
            ("days", {"start": "a::1::2", "end": "a::1::1", "reverse": "true"}, "lower bound"), ("days", {"end": "x" * 2049}, "2048"),
            ("days", {"reverse": "backward"}, "true or false"), ("days", {"cursor": cursor}, "cursor"),
            ("days", {"prefix": "a::2::", "cursor": cursor}, "cursor"), ("days", {"prefix": "a::1::", "cursor": cursor[:20]}, "cursor"),
            ("days", {"prefix": "a::1::", "reverse": "true", "cursor": cursor}, "cursor")]:
        answer = ask(node, table, **params)
        assert (answer.status_code, answer.json()["code"]) == (400, "RF-BAD-QUERY") and cause in answer.json()["detail"], params


def test_a_page_takes_one_round(four):
    """That holds for any size of values that the thread has seen before. Values above the size of a page come, too.
    When the replica that sends the values is late, a further round fetches them. That cannot happen where a page waits for all replicas."""
    def fetches():
        return sum(one.metric("ringfort_fetched_listings_total") for one in four.nodes)

    node = four.nodes[0]
    for table, quorum in (("rounds", 2), ("rounds_of_all", 3)):
        make_table(node, table, GROUPS + f"replication: {{read_quorum: {quorum}, write_quorum: {quorum}}}\n")
        store(node, table, {b"ann/%03d" % i: bytes(1000) for i in range(300)})
        page(node, table, prefix="ann/", values="true")
        steps_before, fetches_before = steps(four), fetches()
        for params in ({}, {"reverse": "true"}, {"start": "ann/150"}):
            assert len(page(node, table, prefix="ann/", values="true", **params)["items"]) == 100
        assert steps(four) - steps_before == 3 + (fetches() - fetches_before if quorum == 2 else 0)
    large = {b"big/%d" % i: bytes([i]) * 900_000 for i in range(3)}
    store(node, "rounds", large)
    check_range(four, "rounds", large, b"big/", values="true")


def test_items_of_a_group_stay_apart(four):
    """Siblings, merged values, conditions, idempotency keys and times to live concern one key."""
    node = four.nodes[1]
    for table, more in (("carts", SIBLINGS), ("counts", COUNTERS), ("apart", "")):
        make_table(node, table, GROUPS + more)
        store(node, table, {b"ann/a": b"1", b"ann/b": b"2"})
        store(node, table, {b"ann/a": b"4"})
    latest = {"prefix": "ann/", "reverse": "true", "values": "true", "limit": 1}
    assert [len(item.get("siblings", [item])) for item in items(*walk(four, "carts", **latest))] == [1, 2]
    assert [base64.b64decode(item["value"]) for item in items(*walk(four, "counts", **latest))] == [b"2", b"5"]

    def put(key, headers):
        return node.request("PUT", f"/api/v1/tables/apart/items/ann%2F{key}", data=b"x", headers=headers).status_code
    version = items(page(node, "apart", prefix="ann/b"))[0]["version"]
    known = {"If-Match": f'"{version}"'}
    assert [put(key, {"If-None-Match": "*"}) for key in "dcc"] == [201, 201, 412]
    assert [put(key, known) for key in "abb"] == [412, 201, 412]
    assert [put(key, {"Idempotency-Key": key * 20}) for key in "fef"] == [201] * 3
    write(node, "apart", {"ann/c": b"brief"}, ttl=1)
    until(lambda: keys(*walk(four, "apart", prefix="ann/")) == [b"ann/%c" % key for key in b"abdef"], "one item has expired")


def test_cursors_keep_to_the_role(four):
    """Steps end at hidden keys. No cursor has one, and no key behind them is lost."""
    node = four.nodes[0]
    make_table(node, "shared", GROUPS)
    allowed = [b"ann/b", b"ann/b1", b"ann/d", b"ann/d\xff", b"ann/f1", b"bob/b"]
    hidden = [b"%s/%c-secret-%d" % (group, letter, i) for group in (b"ann", b"bob") for letter in b"aceg" for i in range(4)]
    store(node, "shared", dict.fromkeys(allowed, b"") | dict.fromkeys(hidden, bytes(600)))
    role = {"allow": ["read"], "tables": ["shared"], "prefixes": ["ann/f", "ann/b", "bob/b", "ann/d"]}
    assert (answer := node.request("PUT", "/admin/v1/roles/some", json=role)).ok, answer.text
    token = node.request("POST", "/admin/v1/tokens", json={"id": "some", "role": "some"}).json()["token"]
    for limit in (1, 2, 100):
        for params, expected in (({"prefix": "ann/"}, allowed[:5]), ({"prefix": "ann/", "reverse": "true"}, allowed[4::-1]), ({}, allowed),
                                 ({"prefix": "ann/c"}, []), ({"start": "ann/c", "end": "ann/f", "reverse": "true"}, allowed[3:1:-1])):
            pages = walk(four, "shared", token=token, limit=limit, values="true", **params)
            assert (keys(*pages) if params else sorted(keys(*pages))) == expected
            assert not any(b"secret" in bytes.fromhex(one.get("cursor", "")) for one in pages)


@pytest.mark.slow
def test_watches(four):
    """The latest items of a group too large for a page are watched, beside more than 64 other groups. A wait of 19 s ends before
    the node reads again by itself, so only a notice can bring the answer."""
    node, writer = four.nodes[:2]
    make_table(node, "watched", GROUPS)
    write(writer, "watched", {f"ann/{i:04}": b"" for i in range(1001, 0, -1)}, w=3)
    assert ask(node, "watched", prefix="ann/", wait="1s").status_code == 422
    for i in range(70):
        page(node, "watched", prefix=f"ann/x{i}", wait="1s")
    latest = {"prefix": "ann/", "reverse": "true", "limit": 2}
    known = page(node, "watched", wait="1s", **latest)
    assert keys(known) == [b"ann/1001", b"ann/1000"] and keys(page(node, "watched", cursor=known["cursor"], **latest))[0] == b"ann/0999"
    write(writer, "watched", {"ann/0500": b"not on the page"}, w=3)
    assert ask(node, "watched", wait="50ms", after=known["version"], **latest).status_code == 304
    with ThreadPoolExecutor() as pool:
        def begin(call, *args, **params):
            before = steps(four)
            waiting = pool.submit(call, *args, wait="19s", **params)
            until(lambda: steps(four) > before, "the watch has read")
            return waiting
        for change, expected in (({"ann/2000": b""}, [b"ann/2000", b"ann/1001"]), ({"ann/1001": None}, [b"ann/2000", b"ann/1000"])):
            waiting = begin(page, node, "watched", after=known["version"], **latest)
            write(writer, "watched", change)
            assert keys(known := waiting.result()) == expected
        waiting = begin(node.get, "ann/new", table="watched", after="none")
        before = steps(four)
        for i in range(5):
            write(writer, "watched", {f"ann/other{i}": b""})
        assert steps(four) == before
        write(writer, "watched", {"ann/new": b""})
        assert waiting.result().status_code == 200


@pytest.mark.slow
def test_a_restore_converts_a_table(four, tmp_path):
    """Rows keep their bytes on the way into a table with groups and back. The group takes several pages of a backup."""
    node = four.nodes[0]
    make_table(node, "plain")
    model = {b"%s/%03d" % (group, i): bytes(2000) for group, n in ((b"ann", 300), (b"bob", 5)) for i in range(n)}
    store(node, "plain", model)
    rows = stored_rows(node, "plain")
    for source, target, more in (("plain", "grouped", GROUPS), ("grouped", "back", "")):
        (tmp_path / "as.yaml").write_text(f"version: 1\ntable: {target}\n{more}")
        run("create", "--to", tmp_path / source, cluster=four)
        run("restore", "--from", tmp_path / source, "--table", source, "--as", target, "--definition", tmp_path / "as.yaml", cluster=four)
        assert stored_rows(node, target) == rows and node.value("ann/007", table=target) == bytes(2000)
    check_range(four, "grouped", model, b"ann/")
    token = node.get("bob/000", table="grouped", explain="true").json()["explain"]["token"]
    unit = {"partition": int(token, 16) % 16, "first_token": token, "last_token": token}
    assert node.request("GET", "/admin/v1/tables/grouped/rows", params=unit).content.count(b"bob/") == 5


@pytest.mark.scenario
def test_listings_while_owners_change(four):
    node = four.nodes[0]
    make_table(node, "moving", GROUPS)
    model = {b"g%d/%02d" % (group, i): b"" for group in range(8) for i in range(30)}
    store(node, "moving", model)
    with ThreadPoolExecutor() as pool:
        joining, joined = pool.submit(four.add), False
        while not joined:
            joined = joining.done()
            for group in range(8):
                check_range(four, "moving", model, b"g%d/" % group, limit=20)
                time.sleep(0.02)  # leaves the processor to the join
        joining.result()


@pytest.mark.large
def test_backups_of_a_million_rows(tmp_path):
    """A group above the size of a unit is stored once, and the next backup has only what changed."""
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        make_table(node, "big", GROUPS + "replication: {n: 1, write_quorum: 1, read_quorum: 1}\n")
        store(node, "big", {b"ann/%07d" % i: b"v" for i in range(1_000_000)} | {b"g%d/1" % i: b"v" for i in range(500)})
        assert backup("create", "--to", tmp_path, cluster=cluster)["items"] == 1_000_500
        first = size_of(tmp_path)
        store(node, "big", {b"ann/": b"new", b"ann/0500000": None})
        assert backup("create", "--to", tmp_path, cluster=cluster)["items"] == 1_000_500
        assert size_of(tmp_path) - first < first / 100
        run("restore", "--from", tmp_path, "--table", "big", "--as", "copy", cluster=cluster)
        assert stored_rows(node, "copy") == stored_rows(node, "big")
