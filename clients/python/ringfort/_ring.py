"""Which nodes have a key: the ring of `GET /api/v1/ring`, and the hash that gives each key its place on it."""
from __future__ import annotations

import bisect
from typing import Any, NamedTuple

_MASK = (1 << 64) - 1
_PRIME1, _PRIME2, _PRIME3 = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9
_SECRET = bytes.fromhex(
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221b8084674f743248e"
    "e03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8a8fa763fe39c343ff9dcbbc7c70b4f1d"
    "8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc"
    "8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e")
HASHED = 240  # longer keys have another algorithm, which is not here: any node takes them


def _read(data: bytes, at: int, size: int = 8) -> int:
    return int.from_bytes(data[at:at + size], "little")


def _fold(a: int, b: int) -> int:
    product = a * b
    return (product & _MASK) ^ (product >> 64)


def _avalanche(h: int) -> int:
    h = (h ^ h >> 37) * 0x165667919E3779F9 & _MASK
    return h ^ h >> 32


def _avalanche_short(h: int) -> int:
    h = (h ^ h >> 33) * _PRIME2 & _MASK
    h = (h ^ h >> 29) * _PRIME3 & _MASK
    return h ^ h >> 32


def _mix(data: bytes, at: int, secret: int, seed: int) -> int:
    return _fold(_read(data, at) ^ (_read(_SECRET, secret) + seed & _MASK),
                 _read(data, at + 8) ^ (_read(_SECRET, secret + 8) - seed & _MASK))


def _short(data: bytes, seed: int) -> int:
    n = len(data)
    if n == 0:
        return _avalanche_short(seed ^ _read(_SECRET, 56) ^ _read(_SECRET, 64))
    if n <= 3:
        word = data[0] << 16 | data[n >> 1] << 24 | data[n - 1] | n << 8
        return _avalanche_short(word ^ ((_read(_SECRET, 0, 4) ^ _read(_SECRET, 4, 4)) + seed & _MASK))
    if n <= 8:
        seed ^= int.from_bytes((seed & 0xFFFFFFFF).to_bytes(4, "little"), "big") << 32
        h = _read(data, n - 4, 4) + (_read(data, 0, 4) << 32) ^ ((_read(_SECRET, 8) ^ _read(_SECRET, 16)) - seed & _MASK)
        h ^= (h << 49 | h >> 15) & _MASK ^ (h << 24 | h >> 40) & _MASK
        h = h * 0x9FB21C651E98DF25 & _MASK
        h = (h ^ (h >> 35) + n) * 0x9FB21C651E98DF25 & _MASK
        return h ^ h >> 28
    low = _read(data, 0) ^ ((_read(_SECRET, 24) ^ _read(_SECRET, 32)) + seed & _MASK)
    high = _read(data, n - 8) ^ ((_read(_SECRET, 40) ^ _read(_SECRET, 48)) - seed & _MASK)
    return _avalanche(n + int.from_bytes(low.to_bytes(8, "little"), "big") + high + _fold(low, high) & _MASK)


def token(data: bytes, seed: int) -> int:
    """XXH3 with 64 bits, for at most HASHED bytes."""
    n = len(data)
    if n <= 16:
        return _short(data, seed)
    h = n * _PRIME1
    if n <= 128:
        for i in range((n - 1) // 32 + 1):
            h += _mix(data, 16 * i, 32 * i, seed) + _mix(data, n - 16 * (i + 1), 32 * i + 16, seed)
        return _avalanche(h & _MASK)
    h = _avalanche(h + sum(_mix(data, 16 * i, 16 * i, seed) for i in range(8)) & _MASK)
    h += sum(_mix(data, 16 * i, 16 * (i - 8) + 3, seed) for i in range(8, n // 16))
    return _avalanche(h + _mix(data, n - 16, 119, seed) & _MASK)


def group(key: bytes, delimiter: bytes, parts: int) -> bytes:
    """What stands before the key's delimiter number `parts`. A key with fewer is its own group."""
    return delimiter.join(key.split(delimiter, parts)[:parts])


class Replicas(NamedTuple):
    names: tuple[str, ...]
    clients: tuple[str, ...]  # the client addresses of those that are alive and in the region of the node that gave the ring


class Ring:
    """@param body of `GET /api/v1/ring?table=NAME`"""

    def __init__(self, body: dict[str, Any]) -> None:
        self._seed = int(body["hash_seed"], 16)
        self._tokens = [int(one[0], 16) for one in body["tokens"]]
        self._groups: dict[str, Any] = body.get("key_groups", {})
        nodes, region = body["nodes"], body.get("region")
        distinct = {numbers: Replicas(tuple(nodes[i]["name"] for i in numbers),
                                      tuple(nodes[i]["client"] for i in numbers if nodes[i]["alive"] and nodes[i].get("region") == region))
                    for numbers in set(map(tuple, body["replicas"]))}
        self._replicas = [distinct[tuple(numbers)] for numbers in body["replicas"]]
        # The client addresses of the nodes that are a live replica of every key.
        self.universal: set[str] = set.intersection(*(set(one.clients) for one in distinct.values())) if distinct else set()

    def replicas(self, key: bytes) -> Replicas:
        """Returns the replicas of a key, or none if the key is too long to hash."""
        if self._groups:
            key = group(key, self._groups["delimiter"].encode(), self._groups["parts"])
        if len(key) > HASHED or not self._tokens:
            return Replicas((), ())
        return self._replicas[bisect.bisect_right(self._tokens, token(key, self._seed)) % len(self._tokens)]
