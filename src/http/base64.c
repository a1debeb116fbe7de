#include "http/base64.h"

#include <arpa/inet.h>

#include "base/assert.h"

static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/* The value of each character, with a seventh bit. 0: the character is not in the alphabet. */
#define VALID 0x40u
static const uint8_t values[256] = {
    ['A'] = 0x40, ['B'] = 0x41, ['C'] = 0x42, ['D'] = 0x43, ['E'] = 0x44, ['F'] = 0x45,
    ['G'] = 0x46, ['H'] = 0x47, ['I'] = 0x48, ['J'] = 0x49, ['K'] = 0x4a, ['L'] = 0x4b,
    ['M'] = 0x4c, ['N'] = 0x4d, ['O'] = 0x4e, ['P'] = 0x4f, ['Q'] = 0x50, ['R'] = 0x51,
    ['S'] = 0x52, ['T'] = 0x53, ['U'] = 0x54, ['V'] = 0x55, ['W'] = 0x56, ['X'] = 0x57,
    ['Y'] = 0x58, ['Z'] = 0x59, ['a'] = 0x5a, ['b'] = 0x5b, ['c'] = 0x5c, ['d'] = 0x5d,
    ['e'] = 0x5e, ['f'] = 0x5f, ['g'] = 0x60, ['h'] = 0x61, ['i'] = 0x62, ['j'] = 0x63,
    ['k'] = 0x64, ['l'] = 0x65, ['m'] = 0x66, ['n'] = 0x67, ['o'] = 0x68, ['p'] = 0x69,
    ['q'] = 0x6a, ['r'] = 0x6b, ['s'] = 0x6c, ['t'] = 0x6d, ['u'] = 0x6e, ['v'] = 0x6f,
    ['w'] = 0x70, ['x'] = 0x71, ['y'] = 0x72, ['z'] = 0x73, ['0'] = 0x74, ['1'] = 0x75,
    ['2'] = 0x76, ['3'] = 0x77, ['4'] = 0x78, ['5'] = 0x79, ['6'] = 0x7a, ['7'] = 0x7b,
    ['8'] = 0x7c, ['9'] = 0x7d, ['+'] = 0x7e, ['/'] = 0x7f,
};

#ifdef __x86_64__
#include <tmmintrin.h>

/* Twelve bytes and sixteen characters at a time, after Mula and Lemire, "Faster Base64 Encoding and Decoding Using AVX2 Instructions"
 * (2018). Both functions read and write 16 bytes in each round, and leave the end of the text to the caller.
 * Without them, JSON requests with values of 16 KiB cost a cluster of three nodes about 7 % more CPU time. OpenSSL's EVP_DecodeBlock
 * is no replacement: it accepts blanks, padding in the middle, and leftover bits. */
#define HAS_VECTORS() __builtin_cpu_supports("ssse3")

/* Returns how many groups of three bytes it has encoded. */
__attribute__((target("ssse3"))) static size_t encode_vectors(struct rf_slice bytes, uint8_t *to)
{
    const __m128i spread = _mm_setr_epi8(1, 0, 2, 1, 4, 3, 5, 4, 7, 6, 8, 7, 10, 9, 11, 10);
    const __m128i offsets =
        _mm_setr_epi8(71, -4, -4, -4, -4, -4, -4, -4, -4, -4, -4, -19, -16, 65, 0, 0);
    size_t n = 0;
    for (; 3 * n + 16 <= bytes.size; n += 4) {
        __m128i in = _mm_shuffle_epi8(_mm_loadu_si128((const void *)(bytes.data + 3 * n)), spread);
        __m128i digits =
            _mm_mulhi_epu16(in & _mm_set1_epi32(0x0fc0fc00), _mm_set1_epi32(0x04000040)) |
            _mm_mullo_epi16(in & _mm_set1_epi32(0x003f03f0), _mm_set1_epi32(0x01000010));
        __m128i range = _mm_subs_epu8(digits, _mm_set1_epi8(51)) |
                        (_mm_cmplt_epi8(digits, _mm_set1_epi8(26)) & _mm_set1_epi8(13));
        _mm_storeu_si128((void *)(to + 4 * n),
                         _mm_add_epi8(digits, _mm_shuffle_epi8(offsets, range)));
    }
    return n;
}

/* Returns how many groups of four characters it has decoded. It stops before a character that is not in the alphabet. */
__attribute__((target("ssse3"))) static size_t decode_vectors(struct rf_slice text, uint8_t *to)
{
    const __m128i by_low =
        _mm_setr_epi8(21, 17, 17, 17, 17, 17, 17, 17, 17, 17, 19, 26, 27, 27, 27, 26);
    const __m128i by_high = _mm_setr_epi8(16, 16, 1, 2, 4, 8, 4, 8, 16, 16, 16, 16, 16, 16, 16, 16);
    const __m128i offsets = _mm_setr_epi8(0, 16, 19, 4, -65, -65, -71, -71, 0, 0, 0, 0, 0, 0, 0, 0);
    const __m128i pack = _mm_setr_epi8(2, 1, 0, 6, 5, 4, 10, 9, 8, 14, 13, 12, -1, -1, -1, -1);
    size_t        n = 0;
    for (; 4 * n + 24 <= text.size;
         n += 4) { /* the two groups behind a round have at least four bytes */
        __m128i in = _mm_loadu_si128((const void *)(text.data + 4 * n));
        __m128i high = _mm_srli_epi32(in, 4) & _mm_set1_epi8(15);
        __m128i wrong =
            _mm_shuffle_epi8(by_low, in & _mm_set1_epi8(15)) & _mm_shuffle_epi8(by_high, high);
        if (_mm_movemask_epi8(_mm_cmpgt_epi8(wrong, _mm_setzero_si128())) != 0) {
            break;
        }
        __m128i range = _mm_add_epi8(high, _mm_cmpeq_epi8(in, _mm_set1_epi8('/')));
        __m128i digits = _mm_add_epi8(in, _mm_shuffle_epi8(offsets, range));
        __m128i bits = _mm_madd_epi16(_mm_maddubs_epi16(digits, _mm_set1_epi32(0x01400140)),
                                      _mm_set1_epi32(0x00011000));
        _mm_storeu_si128((void *)(to + 3 * n), _mm_shuffle_epi8(bits, pack));
    }
    return n;
}
#else
#define HAS_VECTORS() false
#define encode_vectors(bytes, to) 0u
#define decode_vectors(text, to) 0u
#endif

void rf_base64_encode(struct rf_buf *buf, struct rf_slice bytes)
{
    uint8_t       *to = rf_buf_reserve(buf, rf_base64_size(bytes.size));
    const uint8_t *from = bytes.data;
    size_t         left = bytes.size;
    rf_assert(left <= SIZE_MAX / 2);
    if (to == NULL) {
        return;
    }
    size_t done = HAS_VECTORS() ? encode_vectors(bytes, to) : 0;
    if (done != 0) {
        from += 3 * done;
        left -= 3 * done;
        to += 4 * done;
    }
    for (; left >= 3; left -= 3, from += 3, to += 4) {
        uint32_t bits = (uint32_t)from[0] << 16 | (uint32_t)from[1] << 8 | from[2];
        to[0] = (uint8_t)alphabet[bits >> 18];
        to[1] = (uint8_t)alphabet[bits >> 12 & 63];
        to[2] = (uint8_t)alphabet[bits >> 6 & 63];
        to[3] = (uint8_t)alphabet[bits & 63];
    }
    if (left != 0) {
        uint32_t bits = (uint32_t)from[0] << 16 | (left == 2 ? (uint32_t)from[1] << 8 : 0);
        to[0] = (uint8_t)alphabet[bits >> 18];
        to[1] = (uint8_t)alphabet[bits >> 12 & 63];
        to[2] = left == 2 ? (uint8_t)alphabet[bits >> 6 & 63] : '=';
        to[3] = '=';
    }
    buf->size += rf_base64_size(bytes.size);
}

/* Returns the 24 bits of four characters. Clears VALID in `valid` when one is not in the alphabet. */
static inline uint32_t decode_four(const uint8_t *from, uint32_t *valid)
{
    uint32_t a = values[from[0]], b = values[from[1]], c = values[from[2]], d = values[from[3]];
    *valid &= a & b & c & d;
    return (a << 18) + (b << 12) + (c << 6) + d - (VALID << 18 | VALID << 12 | VALID << 6 | VALID);
}

void rf_base64_encode_url(struct rf_buf *buf, struct rf_slice bytes)
{
    size_t start = buf->size;
    rf_base64_encode(buf, bytes);
    while (buf->size > start && buf->data[buf->size - 1] == '=') {
        buf->size--;
    }
    for (size_t i = start; i < buf->size; i++) {
        buf->data[i] = buf->data[i] == '+' ? '-' : buf->data[i] == '/' ? '_' : buf->data[i];
    }
}

struct rf_result rf_base64_decode(struct rf_slice text, uint8_t *to, size_t *ret_size)
{
    size_t         padding = 0;
    uint32_t       valid = VALID;
    const uint8_t *from = text.data;
    if (text.size == 0) {
        *ret_size = 0;
        return rf_result(RF_OK);
    }
    if (text.size % 4 != 0) {
        return rf_result(RF_INVALID_VALUE);
    }
    while (padding < 2 && text.data[text.size - 1 - padding] == '=') {
        padding++;
    }
    rf_assert(text.size >= 4 && padding <= 2);
    size_t done = HAS_VECTORS() ? decode_vectors(text, to) : 0;
    from += 4 * done;
    to += 3 * done;
    for (const uint8_t *end = text.data + text.size - 4; from != end; from += 4, to += 3) {
        uint32_t bits = htonl(decode_four(from, &valid) << 8);
        memcpy(to, &bits, 4); /* the next round overwrites the fourth byte */
    }
    uint8_t last[4] = {'A', 'A', 'A', 'A'}; /* 0 in place of the padding */
    memcpy(last, from, 4 - padding);
    uint32_t bits = decode_four(last, &valid);
    for (size_t i = 0; i < 3 - padding; i++, bits <<= 8) {
        to[i] = (uint8_t)(bits >> 16);
    }
    if (valid == 0 || (bits & 0xffffff) != 0) { /* bits are left: a value has one text */
        return rf_result(RF_INVALID_VALUE);
    }
    *ret_size = text.size / 4 * 3 - padding;
    return rf_result(RF_OK);
}

struct rf_result rf_base64_read(struct rf_slice text, uint8_t *to, size_t *ret_size)
{
    uint32_t bits = 0, n_bits = 0;
    size_t   size = 0, padding = 0;
    bool     standard = false, url = false;
    if (rf_ok(rf_base64_decode(text, to, ret_size))) {
        return rf_result(RF_OK);
    }
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (c == '\r' || c == '\n' || c == '=') {
            padding += c == '=';
            continue;
        }
        standard = standard || c == '+' || c == '/';
        url = url || c == '-' || c == '_';
        uint8_t value = values[c == '-' ? '+' : c == '_' ? '/' : c];
        if (value == 0 || padding != 0 || (standard && url)) {
            return rf_result(RF_INVALID_VALUE);
        }
        bits = bits << 6 | (value & ~VALID);
        n_bits += 6;
        if (n_bits >= 8) {
            n_bits -= 8;
            to[size++] = (uint8_t)(bits >> n_bits);
            bits &= (1u << n_bits) - 1;
        }
    }
    if (n_bits == 6 || bits != 0 || (padding != 0 && padding != n_bits / 2)) {
        return rf_result(RF_INVALID_VALUE);
    }
    *ret_size = size;
    return rf_result(RF_OK);
}

bool rf_base64_append(struct rf_slice text, struct rf_buf *to)
{
    size_t size = 0;
    if (rf_buf_reserve(to, text.size + 1) == NULL ||
        (text.size != 0 && !rf_ok(rf_base64_read(text, to->data + to->size, &size)))) {
        return false;
    }
    to->size += size;
    return true;
}
