"""Real servers with sanitizers against a peer that has a valid certificate and sends wrong messages (C7).
RF_FUZZ_SECONDS prolongs the campaign, RF_FUZZ_SEED repeats one (`./dev fuzz peers SECONDS`)."""
import ctypes
import os
import random
import struct
import time

import pytest
from harness.cluster import Cluster, until
from harness.edge import Raw, crc32c, frame, frames, hello, make_cert

pytestmark = pytest.mark.bad_input
WRITE, WRITE_ACK, READ, READ_ACK, HINT, UNKNOWN, SYN, ACK, DELTA, ASK, SAY, PROBE, PROBE_ACK = 2, 3, 4, 5, 6, 8, 32, 33, 34, 35, 36, 37, 38
LIST, LIST_ACK, CHANGED, QUERY = 11, 12, 13, 14
BUNDLED = 0x8000
DIFFERS = 19  # has other owners than the sender


def table_id(name):
    """Computes the id as src/server/catalog/tables.c does."""
    xxh = ctypes.CDLL("libxxhash.so.0")
    xxh.XXH3_64bits_withSeed.restype = ctypes.c_uint64
    xxh.XXH3_64bits_withSeed.argtypes = ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64
    return xxh.XXH3_64bits_withSeed(name.encode(), len(name), 1)


def row(key, value=b"", hlc=1 << 40, writer=9, flags=0):
    return struct.pack("<BBHI", 1, flags, len(key), len(value)) + struct.pack("<QQQ", hlc, writer, 0) + key + value


def varint(value):
    out = bytearray()
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes(out + bytes([value]))


def text(value):
    return bytes([len(value)]) + value


def member(node, name, generation=1, version=1, state=1, address=b"127.0.0.1:1", rack=b"", proof=0):
    return (struct.pack("<Q", node) + varint(generation) + varint(version) + struct.pack("<QBH", proof, state, 8) + text(name) + text(rack)
            + text(address) + text(address))


def write(table, key, request_id=1, mode=0, **more):
    return frame(WRITE, row(key, b"value", **more), struct.pack("<IIQQBBQ", 2000, 0, table, 0, 0, mode, 0), request_id)


class Peer(Raw):
    """A link with a node's certificate."""

    def __init__(self, node, cert, name, node_id):
        super().__init__(node.peer_port, node.cluster.dir / "ca.crt", cert)
        self.send(hello(name, node=node_id))


def until_closed(raw):
    try:
        while raw.more():
            pass
    except OSError:
        pass


@pytest.mark.parametrize("role", ["role/admin", "node/n9"])
def test_nothing_is_kept_for_strangers(shared, tmp_path, role):
    """Sixteen links, of a client or of an unknown node, each begin a frame of 60 MB. The server must not keep them."""
    node = shared.nodes[0]
    cert = make_cert(shared.dir, f"ringfort://dev/{role}", tmp_path / "leaf")
    before = node.memory()
    links = []
    for _ in range(16):
        link = Raw(node.peer_port, shared.dir / "ca.crt", cert)
        try:
            link.send(hello("n9"))
            link.send(struct.pack("<IIHH", 60 << 20, 0, WRITE, 24))
            for _ in range(60):
                link.send(bytes(1 << 20))
        except OSError:
            pass  # the server has closed the link, as expected
        links.append(link)
    assert node.memory() < before + (40 << 20)
    for link in links:
        until_closed(link)
        link.close()
    node.sees("n1", "n2", "n3")


def test_strangers_store_nothing(shared, tmp_path):
    """Writes and reads of a node that was never admitted are refused, and its gossip changes nothing."""
    node = shared.nodes[0]
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    cluster = int(node.status()["cluster_id"], 16)
    peer = Peer(node, cert, "n9", 0x7700)
    peer.send(write(table_id("default"), b"stranger", 7))
    got = dict((struct.unpack_from("<Q", fields)[0], (kind, fields[24])) for kind, fields in frames(peer, 2) if kind != 1)
    assert got == {7: (WRITE_ACK, DIFFERS)}
    assert node.value("stranger", consistency="strong") is None
    nodes = node.status()["nodes"]
    for one in nodes:
        lie = member(int(one["id"], 16), one["name"].encode(), generation=1000, state=3)
        peer.send(frame(DELTA, struct.pack("<Q", cluster) + varint(1) + lie + varint(0) + varint(0)))
    peer.send(frame(PROBE, b"", struct.pack("<Q", int(nodes[0]["id"], 16)), 8))  # an allowed message; its answer comes last
    assert [kind for kind, _ in frames(peer, 1)] == [PROBE_ACK]
    assert node.put("after", "x").status_code == 201
    assert [{k: n[k] for k in ("id", "name", "alive")} for n in node.status()["nodes"]] == [{k: n[k] for k in ("id", "name", "alive")} for n in nodes]
    peer.close()


def test_bundles_are_answered(shared, tmp_path):
    """The answers to a bundle share a frame, whose fields are those of the last one. A damaged entry ends the link."""
    node = shared.nodes[0]
    peer = Peer(node, make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf"), "n9", 0x7700)
    fields = struct.pack("<IIQQBBB", 2000, 0, table_id("default"), 0, 0, 0, 0)
    entries = b"".join(struct.pack("<QBH", number << 16, 0, 1) + b"k" for number in (1, 2, 3))
    peer.send(frame(BUNDLED | READ, entries, fields, 3 << 16))
    answers = [(kind, struct.unpack_from("<Q", last)[0], last[24]) for kind, last in frames(peer, 2) if kind != 1]
    assert answers == [(BUNDLED | READ_ACK, 3 << 16, DIFFERS)]
    peer.send(frame(BUNDLED | READ, entries[:-1], fields, 3 << 16))
    until_closed(peer)


class Liar:
    """Makes frames that begin correctly and contain an error later, and frames of random bytes."""

    def __init__(self, seed, node, own_id):
        status = node.status()
        self.rng = random.Random(seed)
        self.cluster = int(status["cluster_id"], 16)
        self.members = [(int(one["id"], 16), one["name"].encode()) for one in status["nodes"]]
        self.table, self.own_id = table_id("default"), own_id

    def number(self):
        pick = self.rng.randrange(6)
        return [0, 1, self.rng.getrandbits(64), (1 << 64) - 1, self.rng.getrandbits(16), 1 << self.rng.randrange(64)][pick]

    def some_member(self):
        node, name = self.rng.choice(self.members)
        wrong = self.rng.random()
        node = self.number() if wrong < 0.1 else node
        name = self.rng.choice([b"x%d" % self.rng.randrange(500), b"a\r\nb", b"", name]) if wrong > 0.8 else name
        return member(node, name, self.rng.choice([1, 2, 5, 1000, self.number()]), self.rng.choice([1, 2, 9, self.number()]),
                      self.rng.randrange(5), self.rng.choice([b"127.0.0.1:1", b"", b"\n"]), b"r", self.number())

    def body(self, kind):
        rng = self.rng
        entries = [self.some_member() + varint(self.number()) for _ in range(rng.randrange(4))]
        head = struct.pack("<Q", self.cluster if rng.random() < 0.9 else self.number())
        if kind in (SYN, ACK):
            beats = b"".join(varint(self.number()) for _ in range(rng.randrange(6)))
            middle = bytes([rng.randrange(3)]) if kind == ACK else b""
            return head + struct.pack("<Q", self.number()) + varint(len(entries)) + b"".join(entries) + middle + varint(self.number()) + beats
        if kind == DELTA:
            return head + varint(len(entries)) + b"".join(entries) + varint(rng.randrange(3)) + bytes(16)
        if kind == SAY:
            return head + struct.pack("<H", 0) + self.some_member() + varint(len(entries)) + b"".join(entries)
        if kind == ASK:
            return self.some_member()
        return varint(self.number()) + varint(self.number()) + struct.pack("<Q", self.number()) + varint(self.number())

    def frame(self):
        rng = self.rng
        kind = rng.choice([WRITE, WRITE_ACK, READ, READ_ACK, HINT, UNKNOWN, SYN, ACK, DELTA, ASK, SAY, PROBE, PROBE_ACK, LIST, LIST_ACK, CHANGED, QUERY,
                           rng.randrange(1 << 16)])
        key = b"lie %d" % rng.randrange(50)
        table = rng.choice([self.table, self.table, 1, 2, self.number()])
        item = row(key, bytes(rng.randrange(200)), rng.choice([1 << 40, int(time.time() * 1000) << 16, self.number()]), self.number(),
                   rng.choice([0, 0, 0, 1, 2, 255]))
        node = rng.choice(self.members)[0] if rng.random() < 0.9 else self.number()
        idem = bytes(32) + struct.pack("<QQQ", self.number(), self.number(), self.number()) if rng.random() < 0.3 else b""
        fields, body = {
            WRITE: (struct.pack("<IIQQBBQ", 2000, 0, table, 0, rng.randrange(2), rng.randrange(6), rng.choice([0, self.number()])) + idem, item),
            READ: (struct.pack("<IIQQBBB", 2000, 0, table, 0, rng.randrange(2), rng.randrange(2), rng.randrange(2)), item),
            HINT: (struct.pack("<IIQQBQ", 2000, 0, table, 0, 0, node), item),
            WRITE_ACK: (struct.pack("<BQQ", rng.randrange(12), self.number(), 9), b""),
            READ_ACK: (struct.pack("<BQQBQQ", rng.randrange(12), self.number(), 9, rng.randrange(2), self.number(), 0), rng.choice([b"", item])),
            LIST: (struct.pack("<IIQQBIIIQQBH", 2000, 0, table, 0, 0, rng.randrange(17), rng.choice([16, 16, 0, 3]), rng.randrange(1 << 20),
                               self.number(), rng.choice([(1 << 64) - 1, self.number()]), rng.randrange(2), 3) + b"lie", b""),
            QUERY: (struct.pack("<IIQQBHQQIBBHBHBH", 2000, 0, table, 0, 0, 30, self.number(), rng.choice([0, self.number()]), rng.randrange(5000),
                                rng.randrange(2), rng.randrange(2), 1, rng.randrange(3), 1, rng.randrange(4), 0), b""),
            CHANGED: (struct.pack("<Q", self.number()), b""),
            LIST_ACK: (struct.pack("<BQQQBH", rng.randrange(12), 1, 1, self.number(), rng.randrange(2), 0), row(b"-", item * rng.randrange(3), 1 << 40, 1, 0)),
            ASK: (struct.pack("<Q", rng.randrange(4)), self.body(ASK)), SAY: (struct.pack("<Q", rng.randrange(4)), self.body(SAY)),
            PROBE: (struct.pack("<Q", node), self.body(PROBE)), PROBE_ACK: (struct.pack("<Q", node), self.body(PROBE)),
        }.get(kind, (b"", self.body(kind) if kind in (SYN, ACK, DELTA) else rng.randbytes(rng.randrange(60))))
        request_id = rng.choice([255, rng.randrange(4) | rng.randrange(64) << 16 | rng.randrange(9) << 32, self.number()])
        hlc = rng.choice([0, int(time.time() * 1000) << 16, self.number()])
        made = bytearray(frame(kind, body, fields, request_id, hlc, rng.choice([int(time.time() * 1000), self.number()])))
        if rng.random() < 0.2:  # any field may be wrong, except those that would end the link
            for _ in range(rng.randrange(1, 4)):
                made[rng.randrange(8, len(made))] = rng.randrange(256)
            struct.pack_into("<I", made, 4, crc32c(bytes(made[8:])))
        return bytes(made)


def lie_for(seconds, node, cert, name, own_id, seed):
    """Sends frames for the given time, over as many links as necessary. Returns their number."""
    liar, end, count = Liar(seed, node, own_id), time.monotonic() + seconds, 0
    while time.monotonic() < end:
        peer = Peer(node, cert, name, own_id)
        try:
            while time.monotonic() < end:
                peer.send(b"".join(liar.frame() for _ in range(20)))
                count += 20
        except OSError:
            pass  # an unreadable frame ended the link
        peer.close()
    return count


@pytest.mark.scenario
def test_lying_peers(tmp_path):
    """First a node that was never admitted sends wrong messages, then a member. No server may exit or report a memory
    error. Afterwards all items exist, and writes and strong reads work."""
    seconds = float(os.environ.get("RF_FUZZ_SECONDS", 4))
    seed = int(os.environ.get("RF_FUZZ_SEED", random.getrandbits(32) if "RF_FUZZ_SECONDS" in os.environ else 1))
    print(f"RF_FUZZ_SEED={seed}")
    own = Cluster()
    try:
        n1, n2, n3 = own.nodes
        items = {f"k{i}": f"{i}".encode() for i in range(50)}
        for key, value in items.items():
            assert n1.put(key, value).status_code == 201
        stranger = make_cert(own.dir, "ringfort://dev/node/n9", tmp_path / "n9")
        broken = make_cert(own.dir, "ringfort://dev/node/n3", tmp_path / "n3")
        n3_id = next(int(one["id"], 16) for one in n1.status()["nodes"] if one["name"] == "n3")
        assert lie_for(seconds, n1, stranger, "n9", 0x7700, seed) > 0
        pids = n1.pid, n2.pid
        assert lie_for(seconds, n1, broken, "n3", n3_id, seed + 1) > 0
        assert (n1.pid, n2.pid) == pids
        until(lambda: all({"n1", "n2", "n3"} <= node.alive() for node in own.nodes), "all are alive")
        until(lambda: n1.put("after", "x").status_code == 201, "writes work")
        until(lambda: n2.put("after", "y", w=3).status_code == 201, "n2 reaches all replicas")
        assert {key: n2.value(key, consistency="strong") for key in items} == items
    finally:
        own.close()
