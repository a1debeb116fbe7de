#include "base/hash.h"

#include <string.h>
#define XXH_INLINE_ALL /* keys are short: a call into the shared library costs as much as their hash */
#include <xxhash.h>

uint64_t rf_hash64(struct rf_slice bytes, uint64_t seed)
{
    return XXH3_64bits_withSeed(bytes.data, bytes.size, seed);
}

void rf_hash128(struct rf_slice bytes, uint64_t seed, uint8_t ret_hash[16])
{
    XXH128_canonical_t canonical;
    XXH128_canonicalFromHash(&canonical, XXH3_128bits_withSeed(bytes.data, bytes.size, seed));
    memcpy(ret_hash, canonical.digest, sizeof(canonical.digest));
}

static uint64_t rotate(uint64_t value, unsigned bits)
{
    return value << bits | value >> (64 - bits);
}

static void sip_rounds(uint64_t v[4], unsigned n)
{
    while (n-- != 0) {
        v[0] += v[1];
        v[2] += v[3];
        v[1] = rotate(v[1], 13) ^ v[0];
        v[3] = rotate(v[3], 16) ^ v[2];
        v[0] = rotate(v[0], 32);
        v[2] += v[1];
        v[0] += v[3];
        v[1] = rotate(v[1], 17) ^ v[2];
        v[3] = rotate(v[3], 21) ^ v[0];
        v[2] = rotate(v[2], 32);
    }
}

uint64_t rf_hash_keyed(struct rf_slice bytes, const uint64_t key[2])
{
    uint64_t v[4] = {key[0] ^ 0x736f6d6570736575u, key[1] ^ 0x646f72616e646f6du,
                     key[0] ^ 0x6c7967656e657261u, key[1] ^ 0x7465646279746573u};
    for (size_t at = 0; at <= bytes.size; at += 8) {
        uint64_t word = 0;
        size_t   n = bytes.size - at < 8 ? bytes.size - at : 8;
        for (size_t i = 0; i < n; i++) {
            word |= (uint64_t)bytes.data[at + i] << (8 * i);
        }
        word |= n < 8 ? (uint64_t)bytes.size << 56 : 0; /* the last word has the size */
        v[3] ^= word;
        sip_rounds(v, 2);
        v[0] ^= word;
    }
    v[2] ^= 0xff;
    sip_rounds(v, 4);
    return v[0] ^ v[1] ^ v[2] ^ v[3];
}
