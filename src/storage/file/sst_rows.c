#include "storage/file/sst_rows.h"

#include "base/assert.h"
#include "base/hash.h"
#include "format/codec.h"
#include "format/set.h"

#define FIXED 24u    /* bytes of the directory before the writers */
#define WIDTHS 3u    /* where the widths of the columns stand in it */
#define HASHED 0x80u /* beside the tokens' shift */
#define SEARCH_BITS                                                                                \
    12u /* bits kept of a hashed token; one search in some hundred also checks a neighbour */
#define ODD_BITS_MAX 57u /* of a field that begins anywhere in a byte and is read with 8 bytes */

_Static_assert(RF_SST_ROWS_MAX <= UINT8_MAX, "counts of rows and writers take a byte each");

/* In the order of the file. */
enum column { TOKENS, ENDS, KEY_SIZES, FLAGS, HLCS, WRITERS, EXPIRIES };

/* ---- Building ----------------------------------------------------------------------------- */

/* The values that the columns of a directory are relative to. */
struct bases {
    uint64_t hlc, key_size;
    uint64_t
        stride; /* bytes of the smallest row; ends count what is beyond so many bytes per row */
    uint32_t token_shift;
};

void rf_sst_rows_fini(struct rf_sst_rows_builder *builder)
{
    rf_buf_fini(&builder->body);
}

void rf_sst_rows_clear(struct rf_sst_rows_builder *builder)
{
    rf_buf_clear(&builder->body);
    builder->n = 0;
    builder->n_writers = 0;
}

size_t rf_sst_rows_size(const struct rf_sst_rows_builder *builder)
{
    return builder->body.size + (size_t)builder->n * 8;
}

/* The writer's number in the block's list; made when missing. */
static uint8_t writer_number(struct rf_sst_rows_builder *builder, uint64_t writer)
{
    for (uint32_t i = builder->n_writers; i-- > 0;) {
        if (builder->writers[i] == writer) {
            return (uint8_t)i;
        }
    }
    rf_assert(builder->n_writers < RF_SST_ROWS_MAX);
    builder->writers[builder->n_writers] = writer;
    return (uint8_t)builder->n_writers++;
}

struct rf_result rf_sst_rows_add(struct rf_sst_rows_builder *builder, uint64_t token,
                                 const struct rf_row *row)
{
    rf_assert(builder->n < RF_SST_ROWS_MAX);
    rf_assert(row->key.size >= 1 && row->key.size <= RF_SST_KEY_MAX);
    rf_assert(builder->body.size + row->key.size + row->value.size <= UINT32_MAX);
    struct rf_buf *body = &builder->body;
    uint32_t       n = builder->n;
    if (row->value.data == row->key.data + row->key.size) { /* as in memtables and blocks */
        rf_buf_append(body, row->key.data, row->key.size + row->value.size);
    } else {
        rf_buf_append_slice(body, row->key);
        rf_buf_append_slice(body, row->value);
    }
    builder->columns[TOKENS][n] = token;
    builder->columns[ENDS][n] = body->size;
    builder->columns[KEY_SIZES][n] = row->key.size;
    builder->columns[FLAGS][n] = row->flags;
    builder->columns[HLCS][n] = row->version.hlc;
    builder->columns[WRITERS][n] = writer_number(builder, row->version.writer);
    builder->columns[EXPIRIES][n] = row->expiry_ms;
    builder->hashed =
        (n == 0 || builder->hashed) && rf_hash64(row->key, builder->token_seed) == token;
    builder->n++;
    return rf_result(body->failed ? RF_NO_MEMORY : RF_OK);
}

struct rf_slice rf_sst_rows_last_key(const struct rf_sst_rows_builder *builder)
{
    rf_assert(builder->n >= 1);
    size_t start = builder->n == 1 ? 0 : builder->columns[ENDS][builder->n - 2];
    return rf_slice(builder->body.data + start, builder->columns[KEY_SIZES][builder->n - 1]);
}

static uint32_t digits_of(uint64_t value)
{
    return value == 0 ? 0 : 64 - (uint32_t)__builtin_clzll(value);
}

static uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static struct bases bases_of(const struct rf_sst_rows_builder *builder)
{
    const uint64_t *tokens = builder->columns[TOKENS];
    const uint64_t *ends = builder->columns[ENDS];
    struct bases    bases = {.hlc = UINT64_MAX, .key_size = UINT64_MAX, .stride = UINT64_MAX};
    uint64_t        differ = 0; /* bits of the tokens */
    uint64_t        start = 0;
    for (uint32_t i = 0; i < builder->n; start = ends[i++]) {
        rf_assert(tokens[i] >= tokens[0]);
        bases.hlc = min_of(bases.hlc, builder->columns[HLCS][i]);
        bases.stride = min_of(bases.stride, ends[i] - start);
        bases.key_size = min_of(bases.key_size, builder->columns[KEY_SIZES][i]);
        differ |= tokens[i] - tokens[0];
    }
    uint32_t digits = digits_of(tokens[builder->n - 1] - tokens[0]);
    if (builder->hashed) {
        bases.token_shift = digits > SEARCH_BITS ? digits - SEARCH_BITS : 0;
    } else {
        bases.token_shift = differ == 0 ? 0 : (uint32_t)__builtin_ctzll(differ);
    }
    return bases;
}

/* Turns the values of the columns into their fields, and returns the bits that the fields of each column need. */
static void make_fields(struct rf_sst_rows_builder *builder, const struct bases *bases,
                        uint8_t ret_bits[RF_SST_COLUMNS])
{
    uint64_t first = builder->columns[TOKENS][0];
    uint64_t any[RF_SST_COLUMNS] = {0};
    for (uint32_t i = 0; i < builder->n; i++) {
        builder->columns[TOKENS][i] = (builder->columns[TOKENS][i] - first) >> bases->token_shift;
        builder->columns[ENDS][i] -= (i + 1) * bases->stride;
        builder->columns[KEY_SIZES][i] -= bases->key_size;
        builder->columns[HLCS][i] -= bases->hlc;
#pragma GCC unroll 8
        for (uint32_t c = 0; c < RF_SST_COLUMNS; c++) {
            any[c] |= builder->columns[c][i];
        }
    }
    for (uint32_t c = 0; c < RF_SST_COLUMNS; c++) {
        uint32_t bits = digits_of(any[c]);
        ret_bits[c] = bits > ODD_BITS_MAX ? 64 : (uint8_t)bits;
    }
}

static size_t column_size(uint32_t n, uint32_t bits)
{
    return ((size_t)n * bits + 7) / 8;
}

size_t rf_sst_rows_directory_max(const struct rf_sst_rows_builder *builder)
{
    return FIXED + 8 * ((size_t)builder->n_writers + (size_t)builder->n * RF_SST_COLUMNS);
}

/* Writes n fields of so many bits each. Each is written with 8 bytes, so the column needs room for 8 n bytes. */
static void put_column(uint8_t *to, const uint64_t *fields, uint32_t n, uint32_t bits)
{
    uint64_t open = 0; /* the bits of the last byte, which is not full yet */
    uint32_t n_open = 0;
    rf_assert(bits <= ODD_BITS_MAX || bits == 64);
    for (uint32_t i = 0; i < n && bits != 0; i++) {
        uint64_t word = open | fields[i] << n_open;
        uint32_t full = (n_open + bits) / 8;
        rf_store_le(to, word, 8);
        to += full;
        open = full == 8 ? 0 : word >> 8 * full;
        n_open = (n_open + bits) % 8;
    }
}

size_t rf_sst_rows_directory(struct rf_sst_rows_builder *builder, uint8_t *to)
{
    rf_assert(builder->n >= 1);
    struct bases bases = bases_of(builder);
    size_t       at = FIXED;
    to[0] = (uint8_t)builder->n;
    to[1] = (uint8_t)builder->n_writers;
    to[2] = (uint8_t)(bases.token_shift | (builder->hashed ? HASHED : 0));
    make_fields(builder, &bases, to + WIDTHS);
    rf_store_le(to + 10, bases.stride, 4);
    rf_store_le(to + 14, bases.key_size, 2);
    rf_store_le(to + 16, bases.hlc, 8);
    for (uint32_t i = 0; i < builder->n_writers; i++, at += 8) {
        rf_store_le(to + at, builder->writers[i], 8);
    }
    for (uint32_t c = 0; c < RF_SST_COLUMNS; c++) {
        put_column(to + at, builder->columns[c], builder->n, to[WIDTHS + c]);
        at += column_size(builder->n, to[WIDTHS + c]);
    }
    rf_assert(at <= rf_sst_rows_directory_max(builder));
    return at;
}

/* ---- Reading ------------------------------------------------------------------------------ */

/* Field `number` of a column; reads 8 bytes, whatever its width. */
static inline uint64_t field(const struct rf_sst_rows *rows, enum column which, uint32_t number)
{
    const struct rf_sst_column *column = &rows->columns[which];
    size_t                      at = (size_t)number * column->bits;
    return rf_load_le(column->fields + at / 8, 8) >> at % 8 & column->mask;
}

struct rf_result rf_sst_rows_open(struct rf_slice payload, size_t raw_size, uint64_t token,
                                  uint64_t token_seed, struct rf_sst_rows *ret_rows)
{
    const uint8_t *directory = payload.data;
    if (payload.size < FIXED || directory[0] == 0 || directory[1] == 0 ||
        (directory[2] & ~HASHED) >= 64) {
        return rf_result(RF_CORRUPT);
    }
    size_t at = FIXED + 8 * (size_t)directory[1];
    for (uint32_t c = 0; c < RF_SST_COLUMNS; c++) {
        uint32_t bits = directory[WIDTHS + c];
        if ((bits > ODD_BITS_MAX && bits != 64) || at > payload.size) {
            return rf_result(RF_CORRUPT);
        }
        ret_rows->columns[c] =
            (struct rf_sst_column){.fields = directory + at,
                                   .mask = bits == 0 ? 0 : UINT64_MAX >> (64 - bits),
                                   .bits = bits};
        at += column_size(directory[0], bits);
    }
    if (at > payload.size || at >= raw_size) {
        return rf_result(RF_CORRUPT);
    }
    ret_rows->n = directory[0];
    ret_rows->n_writers = directory[1];
    ret_rows->token_shift = directory[2] & ~HASHED;
    ret_rows->hashed = (directory[2] & HASHED) != 0;
    ret_rows->directory_size = at;
    ret_rows->body_size = raw_size - at;
    ret_rows->token_seed = token_seed;
    ret_rows->token = token;
    ret_rows->stride = rf_load_le(directory + 10, 4);
    ret_rows->key_size = rf_load_le(directory + 14, 2);
    ret_rows->hlc = rf_load_le(directory + 16, 8);
    ret_rows->writers = directory + FIXED;
    return rf_result(RF_OK);
}

/* The first row from `low` on whose field of the token is not below; n when there is none. Without branches
 * that depend on what is read. */
static uint32_t first_not_below(const struct rf_sst_rows *rows, uint32_t low, uint64_t sought)
{
    uint32_t n = rows->n - low;
    while (n != 0) {
        uint32_t half = n / 2;
        bool     before = field(rows, TOKENS, low + half) < sought;
        low += before ? half + 1 : 0;
        n = before ? n - half - 1 : half;
    }
    return low;
}

void rf_sst_rows_find(const struct rf_sst_rows *rows, uint64_t token, uint32_t *ret_first,
                      uint32_t *ret_end)
{
    uint64_t sought = (token - rows->token) >> rows->token_shift;
    uint32_t first = token < rows->token ? 0 : first_not_below(rows, 0, sought);
    uint32_t end = first;
    if (token >= rows->token && first < rows->n && field(rows, TOKENS, first) == sought) {
        bool one = first + 1 == rows->n || field(rows, TOKENS, first + 1) != sought;
        bool last = sought == UINT64_MAX;
        end = one ? first + 1 : last ? rows->n : first_not_below(rows, first, sought + 1);
    }
    rf_assert(first <= end && end <= rows->n);
    *ret_first = first;
    *ret_end = end;
}

size_t rf_sst_rows_end(const struct rf_sst_rows *rows, uint32_t number)
{
    return (number + 1) * rows->stride + field(rows, ENDS, number);
}

/* False: key and column do not fit together, as after a fault of memory before the block had its checksum. */
static bool token_of(const struct rf_sst_rows *rows, uint32_t number, struct rf_slice key,
                     uint64_t *ret_token)
{
    uint64_t stored = field(rows, TOKENS, number);
    *ret_token = rows->hashed ? rf_hash64(key, rows->token_seed)
                              : rows->token + (stored << rows->token_shift);
    return (*ret_token - rows->token) >> rows->token_shift == stored;
}

struct rf_result rf_sst_rows_get(const struct rf_sst_rows *rows, struct rf_slice body,
                                 uint32_t number, uint64_t *ret_token, struct rf_row *ret_row)
{
    rf_assert(number < rows->n);
    size_t   start = number == 0 ? 0 : rf_sst_rows_end(rows, number - 1);
    size_t   end = rf_sst_rows_end(rows, number);
    size_t   key_size = rows->key_size + field(rows, KEY_SIZES, number);
    uint64_t writer = field(rows, WRITERS, number);
    uint64_t flags = field(rows, FLAGS, number);
    uint64_t hlc = rows->hlc + field(rows, HLCS, number);
    if (start > end || end > body.size || key_size == 0 || key_size > rows->key_max ||
        key_size > end - start || end - start - key_size > RF_VALUE_MAX || hlc == 0 ||
        writer >= rows->n_writers || flags > (RF_ROW_TOMBSTONE | RF_ROW_MARKER | RF_ROW_SET) ||
        (flags != 0 && flags < RF_ROW_SET && end - start != key_size) ||
        !token_of(rows, number, rf_slice(body.data + start, key_size), ret_token)) {
        return rf_result(RF_CORRUPT);
    }
    *ret_row = (struct rf_row){
        .version = {.hlc = hlc, .writer = rf_load_le(rows->writers + writer * 8, 8)},
        .expiry_ms = field(rows, EXPIRIES, number),
        .flags = (uint8_t)flags,
        .key = rf_slice(body.data + start, key_size),
        .value = rf_slice(body.data + start + key_size, end - start - key_size),
    };
    struct rf_set set;
    return flags < RF_ROW_SET ? rf_result(RF_OK) : rf_set_open(ret_row, &set);
}
