"""An import from another database keeps all rows, their values and the order of their keys, or fails and says what to do."""
import base64
import datetime
import gzip
import hashlib
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import struct
import time

import pytest
from harness import manual
from harness.cluster import BIN
from harness.tables import make_table
from harness.transfer import environment, exported, run

pytestmark = [pytest.mark.slow, pytest.mark.bad_input]
INPUTS = pathlib.Path(__file__).parents[2] / "inputs"
NUMBERS = itertools.count()
ORDERS = "--from dynamodb --key-field customer --key-field order"
DYNAMODB = "--from dynamodb --key-field pk"
CQLSH = "--from cassandra --columns p,k --key-field p --key-field k"
FULL, SECOND, THIRD = "01798761600000-0a0a0a0a", "01798848000000-1b1b1b1b", "01798934400000-2c2c2c2c"
LATEST = {"ann/1": "sent", "ann/2": "new"}


@pytest.fixture
def load(solo):
    """Imports into a new table. Returns its items, in the order of the listing, and the messages."""
    def call(options, *files, text="", code=0, groups=True, parts=1):
        call.table = f"t{next(NUMBERS)}"
        make_table(solo, call.table, *[f'key_groups: {{delimiter: "/", parts: {parts}}}'] * groups)
        said = run(solo, "import", "--table", call.table, *options.split(), *files, stdin=text, code=code).stderr
        return {key: json.loads(value) for key, value in exported(solo, call.table).items()}, said
    return call


@pytest.fixture
def root(tmp_path):
    """A full export and two incremental ones. The names of their data files are not in time order."""
    return shutil.copytree(INPUTS / "dynamodb/AWSDynamoDB", tmp_path / "AWSDynamoDB")


def states(items):
    return {key: item["state"] for key, item in items.items()}


def change_summary(export, **members):
    path = export / "manifest-summary.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | members))


def refused(load, *files):
    """Returns the messages of an import of DynamoDB exports that fails before it writes anything."""
    items, said = load(ORDERS, *files, code=1)
    assert not items
    return said


@pytest.mark.parametrize("patterns", [["*"], ["../AWSDynamoDB"], [THIRD, SECOND, FULL], ["data", FULL], ["0*/*", "data"], ["*", "*"]], ids=str)
def test_exports_are_applied_in_time_order(load, root, patterns):
    items, said = load(ORDERS, *(path for pattern in patterns for path in sorted(root.glob(pattern))))
    assert states(items) == LATEST and "warning" not in said


def test_changes_without_manifests_are_applied_in_time_order(load, root):
    full, changes = sorted(root.glob("0*/data/*")), sorted(root.glob("data/*"))
    items, said = load(ORDERS, *full, *changes)
    assert states(items) == LATEST and "2 changes were skipped" in said and "without a manifest" in said and "replaced" not in said
    assert states(load(ORDERS, text="".join(gzip.decompress(path.read_bytes()).decode() for path in full + changes))[0]) == LATEST
    assert "would replace a change" in load(ORDERS, *changes, *full, code=1)[1]


@pytest.mark.parametrize("patterns", [["*/*"], [FULL, "data/*"], ["data/*", FULL], ["0*/data/*", "data/*"]], ids=str)
def test_changes_before_the_full_export_are_skipped(load, root, patterns):
    change_summary(root / FULL, exportTime="2027-01-03T00:00:00.000Z")
    items, said = load(ORDERS, *(path for pattern in patterns for path in sorted(root.glob(pattern))))
    assert states(items) == {"ann/1": "new", "ann/2": "new"} and "4 changes were skipped" in said


def test_an_incomplete_key_in_an_incremental_export(load, root):
    items, said = load("--from dynamodb --key-field customer", root / SECOND, code=1)
    assert not items and "Add --key-field order" in said and "--cursor" not in said
    items, said = load("--from dynamodb --key-field order", root)
    assert states(items) == {"1": "sent", "2": "new"} and "warning: the primary key also has the attribute 'customer'" in said
    assert "warning" not in load("--from dynamodb --key-field /order --key-field /customer", root)[1]


def test_an_interrupted_download(load, root):
    cut = INPUTS / "dynamodb-cut-short"
    for words in ([cut], [cut / "data"], cut.glob("*"), cut.glob("data/*")):
        assert "not complete" in refused(load, *words)
    shutil.rmtree(root / THIRD)
    assert "no manifest names" in refused(load, root) and "no manifest names" in refused(load, *root.glob("*"))
    shutil.rmtree(root / SECOND)
    assert "no manifest names" in refused(load, root) and "no manifest names" in refused(load, *sorted(root.glob("*")))
    for name in ("manifest-summary.json", "manifest-files.json", "_started"):
        (root / FULL / name).unlink()
        assert "not complete" in refused(load, root / FULL)


def test_files_must_match_their_manifest(load, root):
    manifest, data = root / FULL / "manifest-files.json", root / FULL / f"data/{'h' * 26}.json.gz"
    entries, whole = [json.loads(line) for line in manifest.read_text().splitlines()], data.read_bytes()
    manifest.write_text(json.dumps(entries[0]))
    assert "lists 1 items, but manifest-summary.json counts 2" in refused(load, root)
    entries[2]["md5Checksum"] = base64.b64encode(hashlib.md5(whole).digest()).decode()
    manifest.write_text("".join(json.dumps(entry) + "\n" for entry in entries))
    assert states(load(ORDERS, root)[0]) == LATEST
    data.write_bytes(whole[:-9])
    assert "MD5" in refused(load, root)
    data.unlink()
    assert "missing or empty" in refused(load, root)
    data.with_suffix("").write_text("\n")
    said = load(ORDERS, root, code=1)[1]
    assert "has 0 items, but its manifest counts 1" in said
    data.write_bytes(whole)
    assert states(load(f"{ORDERS} {re.search('--cursor [^ ]+', said)[0]}", root)[0]) == LATEST, "a resumed import reads the whole file again"


def test_an_incomplete_key_is_an_error(load):
    said = load("--from cassandra --columns p,k --key-field p", text="a,1\na,2\n", code=1)[1]
    assert "1 records have replaced an earlier one" in said and "repeat --key-field" in said and "warning" not in said


def test_exports_must_form_one_history(load, root):
    assert "gap between the exports" in refused(load, root / FULL, root / THIRD)
    change_summary(root / THIRD, exportFromTime="2027-01-01T23:00:00.000Z")
    assert "the exports overlap" in refused(load, root)
    change_summary(root / FULL, exportTime="2027-01-03T00:00:00.000Z")
    items, said = load(ORDERS, root)
    assert states(items) == {"ann/1": "new", "ann/2": "new"} and said.count("is skipped") == 2
    other = shutil.copytree(root / FULL, root / "other")
    assert "both are full exports" in refused(load, root / FULL, other)
    change_summary(other, tableArn="arn:aws:dynamodb:eu-west-1:1:table/other")
    assert "different tables" in refused(load, root) and "different tables" in refused(load, other, root / SECOND)
    items, said = load(ORDERS, root / FULL, other, code=1)
    assert len(items) == 2 and "2 records have replaced" in said, "full exports of several tables are merged, but these share their keys"


def test_an_incremental_export_may_be_empty(load, root):
    (root / THIRD / "manifest-files.json").write_text("")
    change_summary(root / THIRD, itemCount=0)
    items, said = load(ORDERS, root / THIRD)
    assert not items and "warning" not in said


def test_expiry(solo, load):
    def expiries():
        return {item["key"]: item.get("expires_at") for item in map(json.loads, run(solo, "export", "--table", load.table).stdout.splitlines())}

    items, said = load("--from dynamodb --key-field id --expires-field ttl", INPUTS / "dynamodb-with-expiry.json")
    assert list(items) == ["expires-in-2030"] * (time.time() < 1900000000) and "had expired" in said
    soon = int(time.time()) + 86400
    kept = [{"N": "0"}, {"N": "9999999999"}, {"N": f"{soon}000"}, {"S": "1600000000"}, {"NULL": True}, {"N": "3600"}]
    lines = [{"Item": {"pk": {"N": str(i)}, "t": value}} for i, value in enumerate([{"N": f"{soon}.5"}, *kept, {"N": str(soon)}])]
    last = {"pk": {"N": "7"}, "t": {"N": "1600000000"}}
    lines.append({"Metadata": {"WriteTimestampMicros": {"N": "1"}}, "Keys": {"pk": last["pk"]}, "NewImage": last})
    load(f"{DYNAMODB} --expires-field t", text="".join(json.dumps(line) + "\n" for line in lines))
    found = expiries()
    assert abs(found.pop("0") / 1000 - soon) < 120 and found == dict.fromkeys("123456"), "a change to an expired value deletes the item"
    date = datetime.datetime.fromtimestamp(soon, datetime.UTC).isoformat()
    for options, text in [("--key-field id", f"id,T\na,{soon}\nb,{soon}000\nc,{date}\nd,1960-01-01 00:00:00+01\n"),
                          ("--from mongodb", "".join(json.dumps({"_id": key, "t": {"$date": date}}) + "\n" for key in "abc"))]:
        load(f"{options} --expires-field t", text=text)
        assert {key: abs(ms / 1000 - soon) < 120 for key, ms in expiries().items()} == dict.fromkeys("abc", True)
    assert "like a duration" in load("--key-field id --expires-field t", text="id,t\na,3600\n", code=1)[1]
    assert "with a zone" in load("--key-field id --expires-field t", text="id,t\na,2040-01-01 00:00:00\n", code=1)[1]
    assert "none will expire" in load("--key-field id --expires-field typo", text='{"id":1}')[1]


def test_a_nested_expiry_needs_a_pointer(load):
    text = '{"_id":1}\n{"_id":2,"meta":{"until":{"$date":"2020-01-01T00:00:00Z"}}}\n'
    assert "--expires-field /meta/until" in load("--from mongodb --expires-field meta.until", text=text, code=1)[1]
    assert list(load("--from mongodb --expires-field /meta/until", text=text)[0]) == ["1"]


def test_a_composite_partition_key_has_no_order(load):
    options = "--from cassandra --columns p,q,k --key-field p --key-field q --key-field k"
    items, said = load(options, text="a,9,1\na,10,2\na,498a8000-0576-11f2-8001-0123456789ab,3\n", parts=2)
    assert len(items) == 3 and "sort" not in said
    assert "--pad k=" in load(options, text="a,1,9\na,1,10\n", parts=2, code=1)[1]


def test_timeuuids_sort_by_time(solo, load):
    options, rows = "--from cassandra --key-field room --key-field id", INPUTS / "cassandra-timeuuid.csv"
    items, said = load(options, "--columns", "[room, id, n]", rows, code=1)
    assert not items and "--key-type id=timeuuid" in said and "--cursor" not in said
    items, _ = load(f"{options} --key-type id=timeuuid", "--columns", "[room, id, n]", rows)
    assert [item["n"] for item in items.values()] == list("012345")
    assert "r/498a8000-0576-11f2-8001-0123456789ab" in load(f"{options} --key-type id=text --columns room,id,n", rows)[0]
    assert len(load("--from cassandra --key-field id --columns room,id,n", rows)[0]) == 6, "a partition key has no order"


@pytest.mark.parametrize("remedy, values", [
    ("--pad k=3", ["9", "10", "100"]),
    ("--key-type k=int64", [str(-2**63), "-10", "-9", "0", "9", "10", str(2**63 - 1)]),
    ("--key-type k=double", ["-Infinity", "-1e+20", "-1.5", "-1.25", "0", "1e-07", "0.10000000000000001", "9.5", "10", "1.2345e+20", "Infinity"]),
    ("--key-type k=timestamp", ["2027-10-31 02:30:00.000+0200", "2027-10-31 02:15:00.000+0100"]),
    ("--key-type k=timestamp", ["1969-12-31T23:59:59.5Z", "2027-01-01T00:00:00Z", "2027-01-01T00:00:00.000001Z"]),
])
def test_sort_keys_keep_their_order(load, remedy, values):
    text = "".join(f"p,{value}\n" for value in values)
    items, said = load(CQLSH, text=text, code=1)
    assert not items and remedy.partition("=")[0] in said and remedy.partition("=")[2].strip("3") in said
    assert "sort wrongly" in load(CQLSH, text=text, groups=False)[1]
    assert "sort wrongly" in load(CQLSH.removeprefix("--from cassandra"), text=text)[1]
    items, said = load(f"{CQLSH} {remedy}", text=text)
    assert [item["k"] for item in items.values()] == values and "sort wrongly" not in said


def test_the_encodings_are_those_of_the_manual(load):
    numbers = [random.Random(seed).uniform(-1, 1) * 10.0 ** (seed - 100) for seed in range(200)]
    bits = [int.from_bytes(struct.pack(">d", number)) for number in numbers]
    items, _ = load(f"{CQLSH} --key-type k=double", text="".join(f"p,{number!r}\n" for number in numbers))
    assert items.keys() == {f"p/{one ^ (2**64 - 1 if one >> 63 else 2**63):016x}" for one in bits}
    for kind, value, key in [("int64", "-1", "7fffffffffffffff"), ("timestamp", "2027-01-01 10:00:00.2+01", "2027-01-01T09:00:00.200000Z")]:
        assert list(load(f"{CQLSH} --key-type k={kind}", text=f"p,{value}\n")[0]) == [f"p/{key}"]
    for kind, value in [("int64", 2**63), ("int64", 1.5), ("double", 2**53 + 1), ("double", "1e999"), ("timestamp", "2027-01-01T00:00:00.0000001Z"),
                        ("timeuuid", "498a8000-0576-41f2-8001-0123456789ab"), ("binary", "a b")]:
        assert "as --key-type says" in load(f"{CQLSH} --key-type k={kind}", text=f"p,{value}\n", code=1)[1]
    for wrong in ("k=uuid", "other=text", "k=int64 --pad k=2"):
        assert "--key-type takes" in load(f"{CQLSH} --key-type {wrong}", code=64)[1]


@pytest.mark.parametrize("source, row, binary", [
    ("dynamodb", '{"Item":{"p":{"S":"p"},"k":%s}}\n', '{"B":"%s"}'), ("mongodb", '{"p":"p","k":%s}\n', '{"$binary":{"base64":"%s","subType":"00"}}')])
def test_typed_sort_keys(load, source, row, binary):
    options, text = f"--from {source} --key-field p --key-field k", "".join(row % (binary % one) for one in ("AA==", "0A==", "/w=="))
    assert "--key-type k=binary" in load(options, text=text, code=1)[1]
    assert list(load(f"{options} --key-type k=binary", text=text)[0]) == ["p/00", "p/d0", "p/ff"]
    number, string = ('{"N":"%d"}', '{"S":"%d"}') if source == "dynamodb" else ('{"$numberLong":"%d"}', '"%d"')
    assert "--pad k=" in load(options, text=row % (number % 9) + row % (number % 10), code=1)[1]
    assert "sort" not in load(options, text=row % (string % 9) + row % (string % 10))[1], "strings sorted as text in the source too"


def test_a_compound_id_of_mongodb(load):
    text = "".join(json.dumps({"_id": {"user": "a", "day": day, "n": 1}}) + "\n" for day in (9, 10))
    for options in ("--from mongodb", "--from mongodb --pad _id=3"):
        said = load(options, text=text, code=1)[1]
        assert "--key-field /_id/MEMBER" in said and "--pad /_id/MEMBER=" in said and said.count("if the order does not matter") == 1
    members = "--from mongodb --key-field /_id/user --key-field /_id/day"
    assert list(load(f"{members} --key-field /_id/n --pad /_id/day=2", text=text)[0]) == ["a/09/1", "a/10/1"]
    assert list(load("--from mongodb --pad _id=2", text=text.replace(', "n": 1', ""))[0]) == ["a/09", "a/10"], "--pad applies to the last member"
    text = "".join(json.dumps({"_id": {"user": "a", "day": {"$binary": {"base64": one, "subType": "00"}}}}) + "\n" for one in ("AA==", "0A=="))
    assert "--key-type /_id/MEMBER=binary" in load("--from mongodb", text=text, code=1)[1]
    assert "sort wrongly" in load("--from mongodb", text=text, groups=False)[1]
    assert list(load(f"{members} --key-type /_id/day=binary", text=text)[0]) == ["a/00", "a/d0"]


def test_dates_of_mongodb_in_keys(load):
    items, _ = load("--from mongodb --key-field room --key-field at", INPUTS / "mongodb-dates.json")
    assert list(items) == [f"r/2027-01-01T09:00:00.{ms}Z" for ms in ("000", "200", "270", "279")]
    assert [item["n"] for item in items.values()] == [0, 1, 2, 3] and items["r/2027-01-01T09:00:00.200Z"]["at"] == "2027-01-01T09:00:00.2Z"
    row = '{"_id":{"r":"r","at":{"$date":%s}}}\n'
    items, _ = load("--from mongodb", text="".join(row % date for date in ('{"$numberLong":"-1000"}', "0", '"1970-01-01T01:00:01+01:00"')))
    assert list(items) == ["r/1969-12-31T23:59:59.000Z", "r/1970-01-01T00:00:00.000Z", "r/1970-01-01T00:00:01.000Z"]
    assert list(load("--from mongodb", text='{"_id":{"$date":"2027-01-01T09:00:00Z"}}')[0]) == ["2027-01-01T09:00:00.000Z"]
    assert "years 0 to 9999" in load("--from mongodb", text=row % '{"$numberLong":"999999999999999"}', code=1)[1]


def test_the_output_of_mongodump(load, tmp_path):
    (tmp_path / "archive").write_bytes(bytes.fromhex("6de29981") + (INPUTS / "mongodb-dump.bson").read_bytes())
    for options, file in itertools.product(("--from mongodb", ""), (INPUTS / "mongodb-dump.bson", tmp_path / "archive")):
        assert "use mongoexport and not mongodump" in load(options, file, code=1)[1]
    (tmp_path / "wide").write_text('{"_id":1}', encoding="utf-16")
    assert "UTF-16" in load("--from mongodb", tmp_path / "wide", code=1)[1]


def test_nulls(load):
    items, _ = load("--from cassandra --columns id,at,blob,n --key-field id --numbers n", INPUTS / "cassandra-nulls.csv")
    assert items == {"1": {"id": "1"}, "2": {"id": "2", "at": "2027-01-01 00:00:00.000+0000", "blob": "0x00ff", "n": 4.5}}
    assert load(CQLSH, text="p,\n")[0] == {"p/": {"p": "p", "k": ""}}, "an empty key column is not null"
    assert load(f"{CQLSH.replace('p,k', 'p,k,l')} --literals l", text='p,k,"(1, None)"\n')[0]["p/k"]["l"] == [1, None]
    items, _ = load("--key-field id --null NULL --numbers n --literals l", text='id,a,b,c,n,l\n1,NULL,"NULL",,NULL,"(1, NULL)"\n')
    assert items == {"1": {"id": "1", "b": "NULL", "c": "", "l": [1, None]}}


def test_losses_by_cqlsh_are_reported(load):
    options = "--from cassandra --columns id,f,d --key-field id --numbers f,d"
    assert "FLOATPRECISION=9 AND DOUBLEPRECISION=17" in load(options, INPUTS / "cassandra-floats.csv")[1]
    assert "may be truncated" in load(options, text="1,2,3\r\n2,4,5")[1]


def test_arrays_of_postgresql(load):
    items, said = load("--key-field id --literals zips", INPUTS / "postgresql-arrays.csv", code=1)
    assert not items and "row_to_json" in said
    for cell in ("{a,NULL}", "{NULL}", "{01067}", "{10115,20095}", "{t}", "{{1,2},{3,4}}", "(1,t)", "{+353}", "{-01}", "{1.}", "{.5}"):
        assert "row_to_json" in load("--key-field id --literals v", text=f'id,v\n1,"{cell}"\n', code=1)[1]
    items, _ = load("--key-field id --literals v", text="""id,v\n1,"{1, 2}"\n2,"{'a','b'}"\n3,"{zip: 0.5, id: 0xff, ok: True}"\n""")
    assert {key: item["v"] for key, item in items.items()} == {"1": [1, 2], "2": ["a", "b"], "3": {"zip": 0.5, "id": "0xff", "ok": True}}


def test_empty_braces_among_sets(load):
    """{} is an empty JSON object, but also an empty array of PostgreSQL or an empty frozen set of Cassandra."""
    for text in ("id,v\n1,{}\n2,{5}\n", "id,v\n2,{5}\n1,{}\n"):
        assert "row_to_json" in load("--key-field id --literals v", text=text, code=1)[1]
        assert "empty sets" in load("--from cassandra --key-field id --literals v", text=text)[1]
    items, said = load("--key-field id --literals v,w", text="id,v,w\n1,{},{5}\n2,[5],{6}\n3,{1: 2},\n")
    assert [items[key]["v"] for key in "123"] == [{}, [5], {"1": 2}] and "warning" not in said


@pytest.mark.needs("jq")
def test_the_recipes_of_the_manual(solo, root, tmp_path):
    """psql and etcdctl are replaced by what PostgreSQL 15 and etcd 3.4 printed for these commands. cqlsh's own formatter wrote the CSV file."""
    for tool, output in (("psql", "postgresql-rows.json"), ("etcdctl", "etcd-get.json")):
        (tmp_path / tool).write_text(f'#!/bin/sh\ncat "$INPUTS/{output}"\n')
        (tmp_path / tool).chmod(0o755)
    shutil.copy(INPUTS / "cassandra-messages.csv", tmp_path / "messages.csv")
    manual.follow(manual.read("import-sources.md"), tmp_path,
                  {**environment(solo), "INPUTS": str(INPUTS), "PATH": f"{tmp_path}:{BIN}:{os.environ['PATH']}"})
    items = {item.get("key") or base64.b64decode(item["key_b64"]): base64.b64decode(item["value"])
             for item in map(json.loads, run(solo, "export").stdout.splitlines())}
    assert [items[key] for key in "123"] == (INPUTS / "postgresql-rows.json").read_bytes().splitlines()
    assert items["/empty"] == b"" and items[b"bin\xff"] == b"\0\xff\n" and "/lock" not in items
