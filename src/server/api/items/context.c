#include "server/api/items/context.h"

#include "base/assert.h"
#include "base/hash.h"
#include "format/codec.h"
#include "format/set.h"
#include "http/base64.h"

#define FORMAT 1u
#define ENTRY 16u /* bytes */
#define TAG 8u
#define BYTES_MAX (2u + RF_CONTEXT_ENTRIES * ENTRY + TAG)
#define TEXT_MAX ((BYTES_MAX + 2) / 3 * 4)

static uint64_t tag_of(struct rf_slice entries, const struct rf_context_scope *scope)
{
    uint8_t        bytes[RF_KEY_MAX + BYTES_MAX];
    const uint64_t key[2] = {scope->secret, scope->table};
    rf_assert(scope->key.size <= RF_KEY_MAX && entries.size <= BYTES_MAX - TAG);
    memcpy(bytes, entries.data, entries.size); /* they begin with their number */
    memcpy(bytes + entries.size, scope->key.data, scope->key.size);
    return rf_hash_keyed(rf_slice(bytes, entries.size + scope->key.size), key);
}

/* ---- Writing -------------------------------------------------------------------------------- */

static bool has_value(const struct rf_set *set, uint64_t store)
{
    for (uint32_t i = 0; i < set->n_values; i++) {
        if (rf_set_value_at(set, i).dot.writer == store) {
            return true;
        }
    }
    return false;
}

/* The stamp from which on entries of stores without a value fit, beside those with one. */
static uint64_t oldest_that_fits(const struct rf_set *set)
{
    uint64_t newest[RF_CONTEXT_ENTRIES + 1] = {0}; /* descending */
    uint32_t n_living = 0;
    for (uint32_t i = 0; i < set->n_seen; i++) {
        struct rf_set_seen entry = rf_set_seen_at(set, i);
        if (has_value(set, entry.store)) {
            n_living++;
            continue;
        }
        for (uint32_t at = 0; at < RF_CONTEXT_ENTRIES && entry.seen != 0; at++) {
            uint64_t other = newest[at];
            if (entry.seen > other) {
                newest[at] = entry.seen;
                entry.seen = other;
            }
        }
    }
    uint32_t room = n_living < RF_CONTEXT_ENTRIES ? RF_CONTEXT_ENTRIES - n_living : 0;
    return room == 0 ? UINT64_MAX : newest[room - 1];
}

/* base64url without padding, from the standard alphabet. */
static void put_text(struct rf_buf *to, struct rf_slice bytes)
{
    size_t start = to->size;
    rf_base64_encode(to, bytes);
    for (size_t i = start; i < to->size; i++) {
        uint8_t c = to->data[i];
        to->data[i] = c == '+' ? '-' : c == '/' ? '_' : c;
    }
    while (to->size > start && to->data[to->size - 1] == '=') {
        to->size--;
    }
}

void rf_context_put(struct rf_buf *to, const struct rf_row *row,
                    const struct rf_context_scope *scope)
{
    struct rf_set set = {0};
    uint8_t       bytes[BYTES_MAX] = {FORMAT};
    size_t        size = 2;
    if (!rf_ok(rf_set_open(row, &set))) {
        return;
    }
    uint64_t oldest = set.n_seen <= RF_CONTEXT_ENTRIES ? 0 : oldest_that_fits(&set);
    for (uint32_t i = 0; i < set.n_seen && size < BYTES_MAX - TAG; i++) {
        struct rf_set_seen entry = rf_set_seen_at(&set, i);
        if (entry.seen >= oldest || has_value(&set, entry.store)) {
            rf_store_le(bytes + size, entry.store, 8);
            rf_store_le(bytes + size + 8, entry.seen, 8);
            size += ENTRY;
        }
    }
    bytes[1] = (uint8_t)((size - 2) / ENTRY);
    rf_store_le(bytes + size, tag_of(rf_slice(bytes, size), scope), 8);
    put_text(to, rf_slice(bytes, size + TAG));
}

/* ---- Reading -------------------------------------------------------------------------------- */

/* Strict, so that one context has one text. */
static bool take_text(struct rf_slice text, uint8_t *to, size_t *ret_size)
{
    char   standard[TEXT_MAX + 4];
    size_t n = text.size;
    if (n == 0 || n > TEXT_MAX) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        uint8_t c = text.data[i];
        if (c == '+' || c == '/' || c == '=') {
            return false;
        }
        standard[i] = (char)(c == '-' ? '+' : c == '_' ? '/' : c);
    }
    while (n % 4 != 0) {
        standard[n++] = '=';
    }
    return rf_ok(rf_base64_decode(rf_slice(standard, n), to, ret_size));
}

struct rf_result rf_context_take(struct rf_slice text, const struct rf_context_scope *scope,
                                 struct rf_buf *ret_entries)
{
    uint8_t bytes[TEXT_MAX / 4 * 3 + 3];
    size_t  size = 0;
    bool    ok = take_text(text, bytes, &size) && size >= 2 + TAG && bytes[0] == FORMAT &&
                 size == 2 + (size_t)bytes[1] * ENTRY + TAG;
    if (!ok || rf_load_le(bytes + size - TAG, 8) != tag_of(rf_slice(bytes, size - TAG), scope)) {
        return rf_result(RF_CONTEXT_INVALID);
    }
    rf_buf_append(ret_entries, bytes + 2, size - 2 - TAG);
    return rf_result(ret_entries->failed ? RF_NO_MEMORY : RF_OK);
}
