#include "http/chunked.h"

#include "base/assert.h"
#include "base/hex.h"

/* Extensions and trailers hold text only; a bare LF would end the line for some readers and not for others. */
static bool is_text(uint8_t c)
{
    return (c >= 0x20 && c != 0x7f) || c == '\t';
}

/* A digit of the size, or what ends it. At least one digit, at most 15. */
static bool take_size(struct rf_chunked *chunked, uint8_t c)
{
    int digit = rf_hex_digit_any_case(c);
    if (digit >= 0) {
        chunked->left = chunked->left << 4 | (uint64_t)digit;
        return ++chunked->n_line <= 15;
    }
    chunked->part = c == ';' ? RF_CHUNK_EXTENSION : RF_CHUNK_SIZE_LF;
    return chunked->n_line != 0 && (c == ';' || c == '\r');
}

/* A byte of a line that is dropped; '\r' leads to the part `end`. */
static bool take_text(struct rf_chunked *chunked, uint8_t c, enum rf_chunk_part end, uint32_t max)
{
    if (c == '\r') {
        chunked->part = end;
        return true;
    }
    return is_text(c) && ++chunked->n_line <= max;
}

static bool take_exactly(struct rf_chunked *chunked, uint8_t c, uint8_t wanted,
                         enum rf_chunk_part next)
{
    chunked->part = next;
    return c == wanted;
}

/* One byte between the data of chunks. False: no chunked body looks like that. */
static bool take_byte(struct rf_chunked *chunked, uint8_t c)
{
    switch (chunked->part) {
    case RF_CHUNK_SIZE:
        return take_size(chunked, c);
    case RF_CHUNK_EXTENSION:
        return take_text(chunked, c, RF_CHUNK_SIZE_LF, RF_CHUNK_LINE_MAX);
    case RF_CHUNK_SIZE_LF:
        chunked->n_line = 0;
        return take_exactly(chunked, c, '\n',
                            chunked->left == 0 ? RF_CHUNK_TRAILER : RF_CHUNK_DATA);
    case RF_CHUNK_DATA_CR:
        return take_exactly(chunked, c, '\r', RF_CHUNK_DATA_LF);
    case RF_CHUNK_DATA_LF:
        return take_exactly(chunked, c, '\n', RF_CHUNK_SIZE);
    case RF_CHUNK_TRAILER:
        if (c == '\r') {
            chunked->part = RF_CHUNK_LAST_LF;
            return true;
        }
        chunked->part = RF_CHUNK_TRAILER_TEXT;
        return take_text(chunked, c, RF_CHUNK_TRAILER_LF, RF_TRAILERS_MAX);
    case RF_CHUNK_TRAILER_TEXT:
        return take_text(chunked, c, RF_CHUNK_TRAILER_LF, RF_TRAILERS_MAX);
    case RF_CHUNK_TRAILER_LF:
        return take_exactly(chunked, c, '\n', RF_CHUNK_TRAILER);
    case RF_CHUNK_LAST_LF:
        return take_exactly(chunked, c, '\n', RF_CHUNK_END);
    case RF_CHUNK_DATA:
    case RF_CHUNK_END:
    default:
        rf_unreachable();
    }
}

struct rf_result rf_chunked_take(struct rf_chunked *chunked, struct rf_slice bytes, uint64_t max,
                                 struct rf_buf *content, size_t *ret_used)
{
    size_t at = 0;
    rf_assert(chunked->part != RF_CHUNK_END);
    while (at < bytes.size && chunked->part != RF_CHUNK_END) {
        if (chunked->part != RF_CHUNK_DATA) {
            if (!take_byte(chunked, bytes.data[at++])) {
                return rf_result(RF_BAD_REQUEST);
            }
            /* Before the first byte of the chunk is kept. */
            if (chunked->part == RF_CHUNK_DATA && chunked->left > max - content->size) {
                return rf_result(RF_TOO_LARGE);
            }
            continue;
        }
        size_t n = bytes.size - at < chunked->left ? bytes.size - at : (size_t)chunked->left;
        rf_buf_append(content, bytes.data + at, n);
        at += n;
        rf_assert(n != 0 && n <= chunked->left);
        chunked->left -= n;
        chunked->part = chunked->left == 0 ? RF_CHUNK_DATA_CR : RF_CHUNK_DATA;
    }
    if (content->failed) {
        return rf_result(RF_NO_MEMORY);
    }
    rf_assert(content->size <= max);
    *ret_used = at;
    return rf_result(chunked->part == RF_CHUNK_END ? RF_OK : RF_MORE);
}
