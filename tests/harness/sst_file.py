"""Reads table files as src/format/doc/sstable.md describes them, without code of the server. test_storage_cli.py compares
both, so it fails when only the document or only the code changes."""
import ctypes
import struct

from harness.edge import crc32c

lz4, xxhash = ctypes.CDLL("liblz4.so.1"), ctypes.CDLL("libxxhash.so.0")
zstd = ctypes.CDLL("libzstd.so.1")
xxhash.XXH3_64bits_withSeed.restype = ctypes.c_uint64
FOOTER = ("partition:I number table level:I codec:I rows tombstones expiring min_clock max_clock max_expiry first_token "
          "last_token raw_bytes index index_size parts filter_size filter_seed blocks size min_expiry min_dead_clock "
          "max_dead_clock token_seed")
SALTS = [int(salt, 16) for salt in "47b6137b 44974d91 8824ad5b a2b7289d 705495c7 2df1424b 9efc4947 5c6bfb31".split()]
TOP_INDEX, DATA, INDEX, FILTER = range(4)
LZ4, ZSTD = 1, 2


def xxh3(data, seed):
    return xxhash.XXH3_64bits_withSeed(bytes(data), ctypes.c_size_t(len(data)), ctypes.c_uint64(seed))


def read_footer(data):
    footer = data[-200:]
    magic, crc, version, size = struct.unpack_from("<4sIHH", footer)
    assert (magic, crc, version, size) == (b"RFTS", crc32c(footer[8:]), 8, 200)
    words = [word.partition(":") for word in FOOTER.split()]
    return dict(zip([word[0] for word in words],
                    struct.unpack_from("<" + "".join(word[2] or "Q" for word in words), footer, 12), strict=True))


def read_block(data, number, start, end, kind, codec=0):
    """Returns the payload and its size after decompression; 0 means that it is not compressed."""
    crc, what = struct.unpack_from("<II", data, start)
    assert crc == crc32c(struct.pack("<QQ", number, start) + data[start + 4:end])
    assert what >> 30 == kind and what >> 28 & 3 == (codec if what & 0xFFFFFFF else 0)
    return data[start + 8:end], what & 0xFFFFFFF


def unpack(packed, size, codec):
    raw = ctypes.create_string_buffer(size)
    if codec == LZ4:
        assert lz4.LZ4_decompress_safe(packed, raw, len(packed), size) == size
    else:
        assert zstd.ZSTD_decompress(raw, ctypes.c_size_t(size), packed, ctypes.c_size_t(len(packed))) == size
    return raw.raw


def read_rows(payload, raw_size, first_token, seed, codec):
    """Yields (token, key, value, flags, clock, writer, expiry) for each row of a data block."""
    n, m, tokens = payload[:3]
    smallest, smallest_key, lowest_clock = struct.unpack_from("<IHQ", payload, 10)
    writers = struct.unpack_from(f"<{m}Q", payload, 24)
    at, columns = 24 + 8 * m, []
    for bits in payload[3:10]:
        size = (n * bits + 7) // 8
        column = int.from_bytes(payload[at:at + size], "little")
        columns.append([column >> i * bits & (1 << bits) - 1 for i in range(n)])
        at += size
    body = unpack(payload[at:], raw_size - at, codec) if raw_size else payload[at:]
    start = 0
    for i, (token, end, key_size, flags, clock, writer, expiry) in enumerate(zip(*columns, strict=True)):
        end += (i + 1) * smallest
        row = body[start:end]
        key, value = row[:smallest_key + key_size], row[smallest_key + key_size:]
        whole = xxh3(key, seed) if tokens & 0x80 else first_token + (token << (tokens & 63))
        assert whole - first_token >> (tokens & 63) == token
        yield whole, key, value, flags, lowest_clock + clock, writers[writer], expiry
        start = end
    assert start == len(body)
    assert not tokens & 0x80 or payload[3] == min(12, (whole - first_token).bit_length())


def may_hold(bits, token, key, seed):
    mixed = (xxh3(key, token) ^ seed) * 0x9E3779B97F4A7C15 % 2**64
    mixed ^= mixed >> 32
    line = (mixed >> 32) * (len(bits) // 64) >> 32
    words = struct.unpack_from("<8Q", bits, line * 64)
    return all(word >> ((mixed % 2**32) * salt % 2**32 >> 26) & 1 for word, salt in zip(words, SALTS, strict=True))


def read_sections(data):
    """Returns the sections, each with the offsets of its parts, and the samples."""
    footer = read_footer(data)
    top, _ = read_block(data, footer["number"], footer["index"], footer["index"] + footer["index_size"], TOP_INDEX)
    n, n_samples = struct.unpack_from("<II", top)
    sections, at = [], 0
    for first, newest, size, index_size, filter_size, blocks, continues in struct.iter_unpack("<QQIIIHH", top[8:8 + 32 * n]):
        sections.append({"first": first, "newest": newest, "blocks": blocks, "continues": continues, "data": at, "index": at + size,
                         "filter": at + size + index_size, "end": at + size + index_size + filter_size})
        at = sections[-1]["end"]
    assert at == footer["index"]
    return sections, struct.unpack(f"<{n_samples}Q", top[8 + 32 * n:])


def encode_age(ms):
    shift = max(ms.bit_length() - 3, 0)
    return 4 * shift + (ms >> shift)


def read_file(path):
    """Returns the footer and all rows."""
    data = path.read_bytes()
    footer = read_footer(data)
    number = footer["number"]
    assert number == int(path.stem, 16) and footer["size"] == len(data) and footer["parts"] == 0
    sections, samples = read_sections(data)
    rows, firsts = [], []
    for section in sections:
        index, _ = read_block(data, number, section["index"], section["filter"], INDEX)
        blocks = list(struct.iter_unpack("<QI", index[:12 * section["blocks"]]))
        assert (section["first"], section["continues"]) == (blocks[0][0], blocks[0][1] >> 31)
        bits = read_block(data, number, section["filter"], section["end"], FILTER)[0] if footer["filter_size"] else None
        at, newest = section["data"], []
        for first, size in blocks:
            assert size >> 31 == (rows != [] and rows[-1][0] == first)
            payload, raw_size = read_block(data, number, at, at + size % 2**31, DATA, footer["codec"])
            of_block = list(read_rows(payload, raw_size, first, footer["token_seed"], footer["codec"]))
            assert bits is None or all(may_hold(bits, row[0], row[1], footer["filter_seed"]) for row in of_block)
            newest.append(max(row[4] for row in of_block))
            rows += of_block
            firsts.append(first)
            at += size % 2**31
        assert at == section["index"] and section["newest"] == max(newest)
        groups = [max(newest[i:i + 32]) for i in range(0, len(newest), 32)]
        ages = bytes(encode_age((groups[i // 32] >> 16) - (clock >> 16)) for i, clock in enumerate(newest))
        assert index[12 * len(blocks):] == struct.pack(f"<{len(groups)}Q", *groups) + ages
    assert (len(firsts), len(rows)) == (footer["blocks"], footer["rows"]) and set(samples) <= set(firsts)
    assert all(a[:2] < b[:2] for a, b in zip(rows, rows[1:]))
    return footer, rows
