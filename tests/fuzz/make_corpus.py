#!/usr/bin/env python3
"""Writes the seeds of the fuzz targets to corpus/NAME. Run it after a change of a format, and commit the results. Most
binary seeds begin with output of the code itself (tests/unit); a few are composed below."""
import pathlib
import struct

here = pathlib.Path(__file__).parent / "corpus"


def seeds(name, *items):
    folder = here / name
    folder.mkdir(parents=True, exist_ok=True)
    for number, item in enumerate(items):
        (folder / f"seed{number}").write_bytes(item if isinstance(item, bytes) else item.encode())


seeds("http",
      "GET /api/v1/item?key=a%20b&consistency=strong HTTP/1.1\r\nHost: a\r\n\r\n",
      "POST /api/v1/item HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n{}",
      "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n",
      "GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
      "GET / HTTP/1.1\r\nHost: a\r\nX: 1\r\n folded\r\n\r\n",
      "DELETE /api/v1/item?key=a HTTP/1.1\r\nHost: a\r\nIdempotency-Key: \"8e03978e-40d5\"\r\n\r\n",
      "GET /a?key=1 HTTP/1.1\r\nHost: a\r\n\r\nGET /a?key=23 HTTP/1.1\r\nHost: a\r\n\r\n")
LARGEST = struct.pack("<H3QH", 1, 5, 2, 18, 3) + b"key"  # a list of the largest key groups
entry_key = b"\1" + bytes(8) + b"k"
seeds("entry", b"\0" + struct.pack("<IHH17Q3Q", 0, 1, 1, *[7] * 17, 7, 5, 1), b"\0" + struct.pack("<IHIQ", 0, 1, 511, 16) + b"\4lmdb{}",
      b"\x15" + bytes(21) + struct.pack("<IH", 0, len(entry_key)) + entry_key,
      b"\x0a" + entry_key + bytes(4) + (here / "row/seed0").read_bytes(),
      b"\0" + struct.pack("<IHH17Q", 0, 1, 0, *[7] * 17) + LARGEST)
seeds("s3_xml", "<Error><Code>PermanentRedirect</Code><Message>a &amp; b</Message><Region>eu-west-1</Region></Error>",
      "<?xml version='1.0'?><ListBucketResult><IsTruncated>true</IsTruncated><Contents><Key>a/b</Key><Size>7</Size></Contents>"
      "<Contents><Size>0</Size><Key/></Contents><NextContinuationToken>t</NextContinuationToken></ListBucketResult>")
seeds("feed_cursor", '{"table":"6ce5b2d6b0a0f1c3","prefix":"","time":7,"members":{}}',
      '{"table":"a","members":{"5c83aa0000b7e11d":["",5]},"regions":"AQ","stage":2,"next":[["",6]],"place":"aw","next_time":9}',
      '{"listed":"a","members":{"5c83aa0000b7e11d":["",5]},"stage":3,"rights":"0000000000000001","given":1,"listings":2}')
seeds("item", b"\0key=a&consistency=strong&r=2&table=t&explain=true",
      b"\1table=t\0{\"key\":\"k\\u0000\",\"value\":\"AP8=\",\"ttl\":60,\"w\":2,\"timestamp\":1700000000000}",
      b"\1\0{\"key_b64\":\"/wA=\",\"value\":\"\",\"a/b~c\":[[[]]]}", b"\2key_b64=YQ==&w=1&timestamp=5",
      b"\1\0{\"key\":\"\\ud83d\\ude00\",\"value\":\"QQ==\",\"ttl\":1.5e3}",
      b'\1\0{"table":"t","operations":[{"op":"put","key":"a","value":"QQ=="},{"op":"get","key_b64":"/w==","r":2},{"op":"delete","key":"b"}]}')
node = """version: 1
node: {name: n1, data_dir: /d}
cluster: {name: c, seeds: ["127.0.0.1:1"]}
listen: {peer: "127.0.0.1:1"}
tls: {ca: ca.crt, cert: a.crt, key: a.key}
auth: none
limits: {max_value: 8MiB, request_timeout: 2s}
storage: {disk_reserve: 2.5%}
repair: {bandwidth: 50MiB/s}
"""
table = """version: 1
table: carts
replication: {n: 3, write_quorum: 2, read_quorum: 2, sloppy: false}
conflict: {plugin: conflict-siblings, options: {max_siblings: 100}}
ttl: 30d
row_cache: off
"""
seeds("yaml", "\0" + node, "\1" + table, "\0a: &x 1\nb: *x\n", "\1a: [[[[1]]]]\n? k\n: v\n", "\0\"\\x1b\": |\n  x\n")
seeds("crdt", b"\0003\0-5\0002", b"\1{\"add\":[\"a\",\"\\u00e9\\ud83d\\ude00\"]}\0{\"remove\":[\"a\"],\"add\":[\"\xc3\xa9\"]}",
      b"\2{\"a\":[1.5e3,{\"x\":true}],\"b\":\"\\n\"}\0{\"a\":null,\"b\":false}", b"\0037\0-7")
seeds("patch", '{"a":[1,2.50,{"b":"\\u00e9"}],"~/":null}\0[{"op":"test","path":"/a/1","value":25e-1},{"op":"move","from":"/~0~1","path":"/a/-"}]',
      '\0[{"op":"init","path":"","value":{}},{"op":"incr","path":"/n","value":-1,"min":-2,"max":2},{"op":"absent","path":"/m/0"}]',
      '[[],{}]\0[{"op":"copy","from":"","path":"/0/0"},{"op":"replace","path":"/1","value":1},{"op":"add","path":"/2","value":2},{"op":"remove","path":""}]')
seeds("index_json", '/a /b/~1/0\0{"a":"\\u00c4é\\u0000","b":{"/":[-12.50e300]},"c":[{}]}\0{"/a":"x","/b/~1/0":{"gt":-1,"lte":1e2}}',
      '/t/*/x /a\0\ufeff{"t":[{"x":true},null,{"x":0.01}],"a":null}\0{"/t/*/x":{"prefix":"\\ud83d"}}',
      '/a\0{"b":' + "[" * 1100 + "]" * 1100 + ',"a":"' + "x" * 2050 + '"}')
seeds("json", r'{"a": [1, -2.5e-3, true, false, null, {}], "\u00e9\n": "\ud83d\ude00 é€😀", "a": null, "b": -9223372036854775808}',
      "[" * 64 + "0" + "]" * 64, '{"c":1,"b":2,"a":3,"":0.1234567890123456789012E+300}')
def row(key, value):
    return struct.pack("<BBHI", 1, 0, len(key), len(value)) + struct.pack("<QQQ", 1 << 40, 9, 0) + key + value
seeds("row", row(b"k", b"value"), row(b"k\0", b""), b"\1" + bytes(31))
def siblings(seen, values):  # {store: (seen, gone)}, [(stamp, store, expiry, bytes)]
    ends = [sum(len(v[3]) for v in values[:i + 1]) for i in range(len(values))]
    value = (struct.pack("<II", len(seen), len(values)) + b"".join(struct.pack("<QQQ", s, *seen[s]) for s in sorted(seen))
             + b"".join(struct.pack("<QQQQ", *v[:3], end) for v, end in zip(values, ends)) + b"".join(v[3] for v in values))
    stamp, store = max((seen[s][0], s) for s in seen)
    expiry = 0 if any(v[2] == 0 for v in values) else max([v[2] for v in values], default=0)
    return struct.pack("<BBHIQQQ", 1, 4 | (not values), 1, len(value), stamp, store, expiry) + b"k" + value
two = siblings({1: (10, 10), 2: (20, 20)}, [(10, 1, 0, b"v1"), (20, 2, 99, b"v2")])
seeds("set", two + siblings({2: (20, 20), 3: (30, 30)}, [(30, 3, 0, b"v3")]), two + row(b"k", b"v"),
      siblings({0: (5, 9), 1: (10, 10)}, [(5, 0, 0, b"old"), (10, 1, 7, b"")]) + siblings({1: (12, 12)}, []))
def wal_group(seq, records):  # the fuzz target corrects offsets and checksums
    body = b"".join(records)
    size = len(body)
    return (struct.pack("<IIQQQQQQIIIBBHQ", 0x32574652, 96, 0, 8, 0, seq, seq - 1, 1, len(records), size, 0, 0, 1, 1, 0)
            + struct.pack("<QII", seq - 1, 6, 0) + body + bytes(-size % 8))
record = struct.pack("<QQI", 5, 7, 6) + row(b"k", b"v")
seeds("wal_group", wal_group(1, [record]), wal_group(1, [record]) + wal_group(2, [record, record]) + wal_group(4, []),
      wal_group(1, [record]) + b"\xff" * 104 + wal_group(3, [record]), bytes(128))
def frame(kind, fields, rest):  # the fuzz target corrects size and checksum
    fields = struct.pack("<QQQ", 1, 2, 3) + fields
    return struct.pack("<IIHH", 0, 0, kind, len(fields)) + fields + rest
trace = struct.pack("<6B9HQQ", 1, 4, 1, 2, 2, 0, 5, 1, 1, 1, 2, 1, 1, 1, 0, 77, 9)
data = frame(2, struct.pack("<IIQQBBQ", 100, 9, 1, 5, 0, 1, 0), row(b"k", b"v"))
hello = frame(1, b"", struct.pack("<HHQ", 1, 1, 256) + struct.pack("<H", 2) + b"n1" + struct.pack("<H", 1) + b"c")
gossip = frame(32, b"", b"body")
traced = frame(5, struct.pack("<BQQBQQ", 2, 5, 6, 1, 7, 0) + trace, row(b"k", b""))
keyed = frame(2, struct.pack("<IIQQBBQ", 100, 9, 1, 5, 1, 4, 0) + bytes(range(32)) + struct.pack("<QQQ", 7, 8, 9), row(b"k", b""))
hint = frame(6, struct.pack("<IIQQBQ", 100, 9, 1, 5, 0, 512), row(b"k", b"v"))
seeds("message", data, hello, gossip, traced, keyed, hint, frame(37, struct.pack("<Q", 512), b""), frame(999, b"", b""),
      frame(0x8002, struct.pack("<IIQQBB", 100, 9, 1, 5, 0, 1), (struct.pack("<Q", 1) + row(b"k", b"v")) * 2))
def compare(kind, places=b"", spans=b"", sums=b"", ids=b"", wanted=b"", rows=b""):
    lists = [places, spans, sums, ids, wanted, rows]
    return struct.pack("<BBBQQQQQIIQI", kind, 0, 0, 16, 0, 5, 1, 1 << 50, 0, 0, 0, 0) + b"".join(bytes([len(one)]) + one for one in lists)
seeds("compare", compare(1, places=struct.pack("<II", 0, 3), sums=struct.pack("<QQQQ", 1, 2, 3, 4)),
      compare(3, spans=struct.pack("<QQQQ", 0, 5, 9, 9), ids=struct.pack("<QQIQQI", 1, 2, 3, 9, 5, 6), wanted=b"\3"),
      compare(5, rows=row(b"k", b"v") + row(b"l", b"")), compare(5, rows=two[:120]))
elf = (b"\x7fELF\2\1\1" + bytes(9) + struct.pack("<HHIQQQIHHHHHH", 3, 62, 1, 0, 64, 0, 0, 64, 56, 1, 0, 0, 0)
       + struct.pack("<IIQQQQQQ", 4, 4, 120, 0, 0, 12 + 12 + 112, 12 + 12 + 112, 4))
note = struct.pack("<HHHHII", 2, 0, 2, 0, 48, 0) + b"x".ljust(64, b"\0") + b"1".ljust(32, b"\0")
seeds("elf_note", elf + struct.pack("<III", 9, len(note), 0x52460003) + b"Ringfort\0\0\0\0" + note, elf)
identity = struct.pack("<IIIIQQQIIQ", 0x44494652, 0, 3, 16, 1 << 63, 5, 77, 0, 0, 99)
seeds("identity", identity, struct.pack("<IIIIQQ", 0x44494652, 0, 1, 16, 1 << 63, 5))
edit = struct.pack("<II7Q", 1, 0, 1, 100, 4096, 5, 9, 77, 0)
seeds("manifest", struct.pack("<IIIIHHIQQQ", 0x524D4652, 0, 112, 1, 2, 1, 0, 1, 0, 2) + edit,
      struct.pack("<IIIIHHIQQQ", 0x524D4652, 0, 176, 2, 2, 0, 0, 1, 1, 9) + edit
      + struct.pack("<II7Q", 4, 0, 1, 100, 0, 5, 9, 77, 1))


def index_result(keys, reach, reverse=False, skipped=b"", gaps=b""):
    def sized(form, content):
        return struct.pack(form, len(content)) + content
    lists = [b"".join(sized("<H", head + bytes([key])) for key in listed) for head, listed in ((b"\0", skipped), (b"\1t\0\1", keys))]
    return struct.pack("<IBB", 3, reverse, bool(gaps)) + sized("<I", lists[0]) + sized("<I", lists[1]) + sized("<H", reach) + sized("<H", gaps)


seeds("index_result", *(bytes([len(first)]) + first + second for first, second in (
    (index_result(b"ac", b"\2", skipped=b"s"), index_result(b"bcd", b"\1t\0\1e", gaps=struct.pack("<QQ", 1, 9))),
    (index_result(b"ca", b"\1", True), index_result(b"dcb", b"\1", True)),
    (b"", struct.pack("<QQIBBHBHBH", 7, 0, 10, 0, 0, 1, 1, 1, 2, 0)))))


def lz4(head, byte, n):
    """The LZ4 encoding of `head` and n repetitions of the byte."""
    def more(size):
        return b"" if size < 15 else bytes([255]) * ((size - 15) // 255) + bytes([(size - 15) % 255])
    copied = n - 6  # the first byte and the last five are literals
    return (bytes([min(len(head) + 1, 15) << 4 | min(copied - 4, 15)]) + more(len(head) + 1) + head + byte + b"\1\0"
            + more(copied - 4) + b"\x50" + byte * 5)


def zstd(head, byte, n):
    """The same as a Zstandard frame: a raw block and a run."""
    return (struct.pack("<IBI", 0xFD2FB528, 0xA0, len(head) + n) + (len(head) << 3).to_bytes(3, "little") + head
            + (n << 3 | 3).to_bytes(3, "little") + byte)


def data_blocks(blocks, hashed=False, compress=lz4):
    """Yields the first token and the bytes of each block with rows of (token, key, size of the value). Columns are wider
    than necessary, and values that compress are compressed."""
    for rows in blocks:
        n, first, clocks = len(rows), rows[0][0], [i << 50 for i in range(len(rows))]
        ends = [sum(len(key) + size for _, key, size in rows[:i + 1]) for i in range(n)]
        fields = [([token - first for token, _, _ in rows], 64), (ends, 13), ([len(key) for _, key, _ in rows], 5),
                  ([0 if size else 1 for _, _, size in rows], 2), (clocks, 57), ([i % 2 for i in range(n)], 1),
                  ([0] * n, 0)]
        raw = b"".join(key + b"x" * size for _, key, size in rows)
        packed = rows[-1][2] > 64
        stored = compress(raw[:-rows[-1][2]], b"x", rows[-1][2]) if packed else raw
        payload = struct.pack("<3B7BIHQQQ", n, 2, 128 * hashed, *[bits for _, bits in fields], 0, 0, 1 << 40, 9, 0)
        payload += b"".join(sum(value << i * bits for i, value in enumerate(values)).to_bytes((n * bits + 7) // 8, "little")
                            for values, bits in fields)
        yield first, struct.pack("<II", 0, len(payload + raw) if packed else 0) + payload + stored


def sst(blocks, bloom=False, hashed=False):
    """A table file of format 6. The fuzz target corrects checksums, kinds and the counts in the footer."""
    body, index = b"", b""
    for first, block in data_blocks(blocks, hashed):
        index += struct.pack("<QQ", first, len(body))
        body += block
    index += struct.pack("<Q", 1 << 60)  # the highest clock value
    at, size = len(body), 8 + len(index)
    body += bytes(8) + index
    filter_at = len(body)
    body += (bytes(8) + b"\xff" * 64) * bloom
    fields = [sum(map(len, blocks)), 0, 0, 1, 2, 0, blocks[0][0][0], blocks[-1][-1][0], 100, at, size, filter_at,
              72 * bloom, 5, len(blocks), len(body) + 200]
    footer = struct.pack("<IIHHIQQII", 0x53544652, 0, 6, 200, 0, 1, 100, 0, 0) + struct.pack("<16Q", *fields)
    return body + footer.ljust(200, b"\0")


def sst7(sections, bloom=False, compress=lz4, grouped=False):
    """A table file of format 7, from the blocks of each section."""
    body, top, top_keys, last, newest = b"", b"", b"", None, 1 << 60
    bits = (bytes(8) + b"\xff" * 64) * bloom
    for blocks in sections:
        data, index, continues = b"", bytes(8), blocks[0][0][0] == last
        keys = []
        for rows, (first, block) in zip(blocks, data_blocks(blocks, compress=compress)):
            index += struct.pack("<QI", first, len(block) | (first == last) << 31)
            keys.append((struct.pack("<H", len(rows[0][1])) + rows[0][1]) * (grouped and first == last))
            data, last = data + block, rows[-1][0]
        index += struct.pack("<Q", newest) + b"".join(keys)
        top_keys += keys[0]
        top += struct.pack("<QQIIIHH", blocks[0][0][0], newest, len(data), len(index), len(bits), len(blocks), continues)
        body += data + index + bits
    blocks = [rows for section in sections for rows in section]
    first = blocks[0][0][0]
    top = bytes(8) + struct.pack("<II", len(sections), 1) + top + struct.pack("<Q", first) + top_keys + LARGEST * grouped
    fields = [sum(map(len, blocks)), 0, 0, 1, newest, 0, first, last, 100, len(body), len(top), 7 * grouped,
              len(bits) * len(sections), 5, len(blocks), len(body + top) + 200]
    footer = struct.pack("<IIHHIQQII16Q", 0x53544652, 0, 7, 200, 0, 1, 100, 0, 2 if compress is zstd else 1, *fields)
    return body + top + footer.ljust(200, b"\0")


two_sections = [[[(5, b"key00001", 1)], [(5, b"key00002", 1), (9, b"k", 300)]], [[(9, b"l", 3), (2**63, b"m", 100)]]]
seeds("sst", sst([[(5, b"key00001", 5)]]),
      sst([[(5, b"key00001", 1)], [(5, b"key00002", 1), (9, b"k", 300)]], bloom=True),
      sst([[(5 + i, b"key%05d" % i, i * 20) for i in range(8)], [(99, b"key00001", 0), (2**64 - 1, b"l", 0)]]),
      sst([[(0, b"key00001", 3)] * 3, [(2**63, b"key00002", 100)]], hashed=True),
      sst7([[[(5, b"key00001", 5)]]]), sst7(two_sections, bloom=True), sst7(two_sections, compress=zstd),
      sst7(two_sections, bloom=True, grouped=True),
      sst7([[[(5, b"key%05d" % (3 * i + j), 9)] for j in range(3)] for i in range(3)], grouped=True))
footer = sst([[(5, b"key00001", 5)]])[-200:]
snapshot = struct.pack("<4I6QIIQ", 0x4E534652, 0, 1, 4, 9, 256, 1, 100, 5, 1 << 40, 2, 1, 5) + b"\2" + bytes(31) + b"carts"
seeds("snapshot", snapshot + struct.pack("<QQ", 7, 8) + footer,
      struct.pack("<4I6QIIQ", 0x4E534652, 0, 1, 1, 9, 256, 1, 100, 5, 1 << 40, 0, 0, 0) + bytes(32))

def h2(kind, flags, stream, body=b""):
    return struct.pack(">I", len(body))[1:] + struct.pack(">BBI", kind, flags, stream) + body


def h2_head(path, method=b"\x82", rest=b""):  # HPACK: indexed names, plain values
    return method + b"\x87\x01\x01a\x04" + bytes([len(path)]) + path + rest


HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW, MORE = 1, 3, 4, 6, 7, 8, 9  # frames; DATA is 0
ended, head_ended = 1, 4  # flags
get = [h2(HEADERS, ended | head_ended, 2 * i + 1, h2_head(b"/item")) for i in range(120)]
length = b"\x0f\x0d\x0565536"  # content-length
post = [h2(HEADERS, head_ended, 2 * i + 1, h2_head(b"/item", b"\x83", length)) for i in range(120)]
reset = [h2(RESET, 0, 2 * i + 1, struct.pack(">I", 8)) for i in range(120)]
events = [h2(HEADERS, ended | head_ended, 2 * i + 1, h2_head(b"/events", rest=b"\0\x0dlast-event-id\x010")) for i in range(20)]
no_window = h2(SETTINGS, 0, 0, struct.pack(">HI", 4, 0))
seeds("http2", b"\0" + h2(HEADERS, ended | head_ended, 1, h2_head(b"/")) + get[1] + h2(PING, 0, 0, bytes(8)),
      b"\4" + h2(HEADERS, head_ended, 1, h2_head(b"/item", b"\x83")) + h2(0, 0, 1, b"body") + h2(0, ended, 1, b"."),
      b"\2" + b"".join(a + b for a, b in zip(get, reset)),  # rapid reset
      b"\3" + b"".join(get), b"\1" + no_window + b"".join(get), b"\xf9" + b"".join(post),
      b"\0" + h2(HEADERS, ended, 1, h2_head(b"/")) + h2(MORE, 0, 1, b"\0\1b\x7f\x01" + b"c" * 128) * 110,
      b"\0" + h2(HEADERS, ended, 1, h2_head(b"/")) + h2(MORE, 0, 1) * 1000,
      b"\x0c" + no_window + get[0] + h2(WINDOW, 0, 1, struct.pack(">I", 1)) * 9 + h2(WINDOW, 0, 0, b"\x7f\xff\xff\xff"),
      b"\0" + h2(HEADERS, ended | head_ended, 1, h2_head(b"/", rest=b"\x40\1b\x7f\xa1\x1e" + b"c" * 4000 + b"\xbe" * 9000)),
      b"\0" + get[0] + h2(GOAWAY, 0, 0, bytes(8)) + get[1],
      b"\1" + no_window + b"".join(h2(HEADERS, ended | head_ended, 2 * i + 1, h2_head(b"/much")) for i in range(100)),
      b"\x18" + events[0] + get[1] + reset[0] + events[2], b"\x1c" + no_window + b"".join(events) + h2(WINDOW, 0, 1, struct.pack(">I", 20)))

LITERALS = ["True", "{'a', 'it''s, }'}", "{1: [1.5e+10, NaN], 2: []}", "{street: 'x', zip: , at: 12:30:00.000, to: __null__}", "(0xff, , False)",
            "{(1, 'a'): {}}", "{01067,10115}", "{a,NULL}", '{"a": [1, "\\u00e9"]}']
seeds("cql_literal", *LITERALS)
# Two bytes of options come first. The values are in the order of enum rf_key_type.
SORT_KEYS = ["7", "x", "-5", "1.5e-3", "2027-01-01 00:00:00.250+0100", "498a8000-0576-11f2-8001-0123456789ab", "AP8="]
seeds("csv", b'\0\0\xef\xbb\xbfsep=;\r\nkey;value;ttl\r\na;"b;""c""\n";1h\r\n;;\r\n', b"\1\0key_base64, value_base64, expires_at\nYQ==, Yg==, 1900000000000.0\n",
      b'\x82\0,A,b\n0,12,"x"\n', b"\x7e\0" + "".join(f'r,{i},1900000000,"{text}"\r\n' for i, text in enumerate(LITERALS[:-1])).encode(),
      b'\x0e\0a,b,n,l\r\nr,C:\\\\\\\\new,1.2346e+05,a\\\\nb\\\\xa0\r\nr,5\\" disk,,"a\\nb"\r\n',
      *(bytes([6, kind]) + f"a,b\nr,{key}\nr,{key}\n".encode() for kind, key in enumerate(SORT_KEYS)))
seeds("typed_json",
      b'\2\0{"Item":{"a":{"S":"x"},"b":{"N":"1"},"t":{"N":"1900000000"},"v":{"M":{"l":{"L":[{"NULL":true},{"BOOL":false},{"NS":["-.5"]},{"SS":["a"]},{"BS":["AA=="]}]}}}}}\n',
      b'\0\6{"Metadata":{"WriteTimestampMicros":{"N":"5"}},"Keys":{"a":{"S":"x"},"b":{"B":"AP8="}},"NewImage":{"a":{"S":"x"},"b":{"B":"AP8="}}}\n',
      b'\0\3{"Metadata":{"WriteTimestampMicros":"6"},"Keys":{"a":{"S":"x"},"b":{"N":"-1.5"}}}\n',
      b'\3\0{"a":{"$oid":"0a"},"b":{"$date":"2027-01-01T09:00:00.2Z"},"t":{"$date":{"$numberLong":"-1"}},"v":[{"$numberDecimal":"1.10"},{"$undefined":true}]}\n',
      b'\5\2[{"a":{"u":{"$binary":{"base64":"AAECAwQFBgcICQoLDA0ODw==","subType":"04"}},"d":{"$date":5}},\n"b":[{"$numberLong":"-7"}]}]',
      b'\1\6{\n"a":{"$numberDouble":"NaN"},"b":{"$binary":{"base64":"/w==","subType":"00"}},"v":{"$timestamp":{"t":1,"i":2}}}')
