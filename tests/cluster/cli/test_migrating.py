"""`import` of the exports of DynamoDB, MongoDB and Cassandra, and of rows that would get lost."""
import gzip
import itertools
import json
import os
import random
import re

import pytest
from harness import manual
from harness.cluster import BIN
from harness.tables import make_table
from harness.transfer import environment, exported, run

pytestmark = [pytest.mark.slow, pytest.mark.bad_input]
NUMBERS = itertools.count()
DYNAMODB = "--from dynamodb --key-field pk"
CQLSH = "--from cassandra --columns id,v --key-field id"


@pytest.fixture
def load(solo):
    """Imports into the test's own table, and returns its items and the messages."""
    table = f"t{next(NUMBERS)}"
    make_table(solo, table, 'key_groups: {delimiter: "#"}')

    def call(options, *files, text="", code=0):
        said = run(solo, "import", "--table", table, *options.split(), *files, stdin=text, code=code).stderr
        return exported(solo, table), said
    return call


def write_export(folder, *contents, data="data"):
    folder.mkdir(parents=True)
    (folder / data).mkdir()
    for number, text in enumerate(contents):
        with gzip.open(folder / data / f"{number}.json.gz", "wt") as file:
            file.write(text)
    entries = [{"itemCount": text.count("\n"), "dataFileS3Key": f"AWSDynamoDB/01-a/data/{number}.json.gz"} for number, text in enumerate(contents)]
    (folder / "manifest-files.json").write_text("".join(json.dumps(entry) + "\n" for entry in entries))
    (folder / "manifest-summary.json").write_text("{}")
    (folder / "_started").touch()


def dynamo(*keys):
    return "".join(json.dumps({"Item": {"pk": {"S": key}}}) + "\n" for key in keys)


def test_the_commands_of_the_manual(solo, tmp_path):
    write_export(tmp_path / "export/AWSDynamoDB/01-a", '{"Item":{"customer":{"S":"ann"},"order":{"N":"17"}}}\n')
    (tmp_path / "products.json").write_text('{"_id":"mug"}\n')
    (tmp_path / "orders.csv").write_text("bob,2,10.50,{'new'}\r\n")
    manual.follow(manual.read("migrating.md"), tmp_path, {**environment(solo), "PATH": f"{BIN}:{os.environ['PATH']}"})
    assert exported(solo, "default") == {"ann/00000017": '{"customer":"ann","order":17}', "mug": '{"_id":"mug"}',
                                         "bob/2": '{"customer":"bob","id":2,"total":10.50,"tags":["new"]}'}


def check_values(load, options, row, values):
    items, said = load(options, text="".join(row % pair for pair in enumerate(values)))
    assert [items[str(i)].partition('"v":')[2][:-1] for i in range(len(values))] == list(values.values()) and "warning" not in said


def test_types_of_dynamodb(load):
    check_values(load, DYNAMODB, '{"Item":{"pk":{"N":"%d"},"v":%s}}\n', {
        r'{"S":"a\ud83d"}': r'"a\ud83d"', f'{{"N":"{"9" * 38}"}}': "9" * 38, '{"B":"/w=="}': '"/w=="', '{"BOOL":false}': "false", '{"NULL":true}': "null",
        '{"SS":["a",""]}': '["a",""]', '{"NS":["-.5","1E+3"]}': "[-0.5,1E+3]", '{"BS":["AA=="]}': '["AA=="]',
        '{"M":{"S":{"L":[{"M":{}},{"L":[]},{"N":"10.50"}]}}}': '{"S":[{},[],10.50]}'})


def test_types_of_mongodb(load):
    kept = ['{"$timestamp":{"t":1,"i":2}}', '{"$regularExpression":{"pattern":"a","options":""}}', '{"$minKey":1}', '{"$code":"f","$scope":{}}', "5.0"]
    check_values(load, "--from mongodb", '{"_id":{"$numberInt":"%d"},"v":%s}\n', {
        '[{"$oid":"0a"},{"a":{"$numberLong":"9007199254740993"}}]': '["0a",{"a":9007199254740993}]', '{"$numberDecimal":"1.10"}': "1.10",
        '{"$numberDouble":"-Infinity"}': '"-Infinity"', '{"$date":"2020-01-01T00:00:00Z"}': '"2020-01-01T00:00:00Z"',
        '{"$date":{"$numberLong":"-1"}}': '"1969-12-31T23:59:59.999Z"', '{"$binary":{"base64":"/w==","subType":"00"}}': '"/w=="',
        '{"$binary":{"base64":"AAECAwQFBgcICQoLDA0ODw==","subType":"04"}}': '"00010203-0405-0607-0809-0a0b0c0d0e0f"', '{"$undefined":true}': "null",
        **{one: one for one in kept}})


def test_types_of_cassandra(load):
    check_values(load, f"{CQLSH} --literals v", '%d,"%s"\r\n', {
        "True": "true", "": "", "{'a', 'it''s, }'}": '["a","it\'s, }"]', "{1: [1.5e+10, NaN], 2: []}": '{"1":[1.5e+10,"NaN"],"2":[]}',
        "{street: 'x', zip: , at: 12:30:00.000}": '{"street":"x","zip":null,"at":"12:30:00.000"}', "(0xff, , False)": '["0xff",null,false]',
        "{(1, 'a'): {}}": r'{"[1,\"a\"]":{}}'})


@pytest.mark.parametrize("options, cells", [
    (CQLSH, [r"C:\\\\new", r"a\\nb\\xa0", r'5\" disk', r'"\"a\", b\\\\"']),
    (CQLSH, [r'"C:\\new"', r'"a\nb\xa0"', r'5\" disk', r'"\"a\", b\\"']),
    (f"{CQLSH} --backslashes", [r"C:\\new", '"a\nb\xa0"', r'5\" disk', r'"\"a\", b\\"']),
], ids=["since Python 3.10", "before", "one layer"])
def test_escapes_of_cqlsh(load, options, cells):
    keys = ["[0", " ", "2;", "3"]
    items, said = load(options, text="".join(f"{key},{cell}\r\n" for key, cell in zip(keys, cells, strict=True)))
    assert [json.loads(items[key])["v"] for key in keys] == ["C:\\new", "a\nb\xa0", '5" disk', '"a", b\\'] and "warning" not in said


def test_keys_and_numbers(load):
    load("--key-field /a/b~1c --key-field /l/1", text='{"a":{"b/c":"x"},"l":[1,2]}')
    load("--from mongodb", text='{"_id":{"user":{"$oid":"0a"},"day":3}}')
    load("--columns key|value", text="a,b|c\n")
    items, _ = load("--key-field c --key-field o --pad o=3 --numbers n,m", text="C,o,n,m\nann,7, +05 ,\n")
    assert items.keys() == {"x#2", "0a#3", "a,b", "ann#007"} and items["ann#007"] == '{"C":"ann","o":"7","n":5}'


def test_an_export_of_many_files(load, tmp_path):
    write_export(tmp_path / "full", dynamo("a", "b"), "", dynamo("c") + "{}\n{}\n")
    said = load(DYNAMODB, tmp_path, code=1)[1]
    assert f"line 2 of {tmp_path}/full/data/2.json.gz" in said
    (tmp_path / "full/data/2.json.gz").unlink()
    assert "not complete" in load(DYNAMODB, tmp_path, code=1)[1]
    (tmp_path / "full/data/2.json").write_text(dynamo("c", "d", "a"))
    items, said = load(f"{DYNAMODB} {re.search('--cursor [^ ]+', said)[0]}", tmp_path, code=1)
    assert items.keys() == set("abcd") and "2 items" in said and "1 records have replaced" in said
    head = '{"Metadata":{"WriteTimestampMicros":{"N":"1"}},"Keys":{"pk":{"S":'
    write_export(tmp_path / "later", head + '"a"}}}\n' + head + '"e"}},"NewImage":{"pk":{"S":"e"}}}\n', data="../data")
    assert "several exports" in load(DYNAMODB, tmp_path, code=1)[1]
    assert load(DYNAMODB, tmp_path / "later")[0].keys() == set("bcde")
    (tmp_path / "full/data/2.json").write_text(dynamo("c", "d", "f"))
    assert load(DYNAMODB, tmp_path / "full/data")[0].keys() == set("abcdef"), "a folder needs no manifest"


def test_gzip_is_whole_or_an_error(load, tmp_path):
    values = {"a": random.Random(1).randbytes(300_000).hex(), "b": "b" * 600_000, "c": ""}
    whole = b"".join(gzip.compress(text.encode()) for text in ("key,value\n", "", *(f"{key},{value}\n" for key, value in values.items())))
    for content, why in ((whole, ""), (whole[:-3], "truncated"), (whole[:5], "truncated"), (whole[:9000], "truncated"),
                         (whole[:-8] + bytes(8), "corrupt"), (whole + b"some more text", "corrupt")):
        (tmp_path / "file").write_bytes(content)
        items, said = load("", tmp_path / "file", code=1 if why else 0)
        assert items == values and why in said


def test_nothing_is_lost_in_silence(load):
    for options, text, words in [
        ("--key-field c", "c,o\nc1,1\nc1,2\nc1,3\nc2,1\n", "2 records have replaced an earlier one with the same key, first at line 3"),
        ("", "key,value\n" + "".join(f"{i % 2000},\n" for i in range(2001)), "first at line 2002"),
        ("", '{"key":"\\u0061","text":""}\n{"key_b64":"YQ","text":""}', "1 records have replaced"),
        ("", "key,value\na,1\n ,\n", "line 3, has only blanks"), ("--key-field id", "id\n \n", "line 2, has only blanks"),
        (CQLSH, "id,v\n1,2\n", "repeats the names"), ("--key-field id", 'id,v\n1,5\\" disk\n', "stored with its backslash"),
        ("--key-field a --key-field b", "a,b\nx#y,z\n", "within a part"),
    ]:
        assert words in load(options, text=text)[1]
    assert "again with --backslashes" in load(CQLSH, text="1,C:\\\\new\n2,C:\\\\old\n", code=1)[1]


def test_what_is_wrong_is_named(load):
    for options, text, code, words in [
        (DYNAMODB, '{"Item":{"pk":{"N":"1,\\"a\\":2"}}}', 1, "an attribute of DynamoDB"), (DYNAMODB, '{"Items":[]}', 1, "jq"),
        (DYNAMODB, "$ion_1_0 {Item:{}}", 1, "not as Ion"), ("--key-field pk", dynamo("a"), 1, "--from dynamodb"),
        ("--from cassandra --key-field id", "1,a\n", 1, "--columns"), (f"{CQLSH} --numbers v", '1,"1,5"', 1, "'v' has '1,5'"),
        (f"{CQLSH} --literals v", "1," + "[" * 999, 1, "--literals takes"), (f"{CQLSH} --literals v", "1,{'a", 1, "--literals takes"),
        (f"{CQLSH} --pad id=2", "100,a", 1, "would not sort"), (f"{CQLSH} --pad id=2", "-1,a", 1, "would not sort"),
        ("--key-field /l/2", '{"l":[1]}', 1, "is missing"), ("--key-field id", '{"id":"\\ud83d"}', 1, "half"),
        ("", '{"listing":"a flat"}', 1, "not a valid item"),
        (f"{CQLSH} --numbers w", "", 64, "no 'w'"), (f"{CQLSH} --pad v=2", "", 64, "--pad takes"), ("--from dynamodb", "", 64, "--key-field"),
    ]:
        items, said = load(options, text=text, code=code)
        assert words in said and not items
