#include "format/compare.h"

#include "base/assert.h"
#include "base/hash.h"
#include "format/codec.h"
#include "format/set.h"

/* What a check stands for. */
enum item_kind {
    ITEM_VALUE,
    ITEM_TOMBSTONE,
    ITEM_SEEN,         /* an entry of a set's history */
    ITEM_EARLY_MARKER, /* of a value that still lives */
};

/* The window ends some seconds before a replica reads its rows, and what has expired meanwhile may rightly be a marker. */
#define MARKER_SLACK_MS 30000u

struct item {
    enum item_kind    kind;
    struct rf_version version;
    uint64_t          expiry_ms;
    struct rf_slice   content; /* only where two items can have one version */
};

static uint64_t check_item(uint64_t item_hash, const struct item *item)
{
    uint8_t        bytes[48];
    const uint64_t words[] = {
        item_hash,
        item->version.hlc,
        item->version.writer,
        item->expiry_ms,
        item->kind,
        item->content.size == 0 ? 0 : rf_hash64(item->content, 0),
    };
    _Static_assert(sizeof(words) == sizeof(bytes), "one word for each field");
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        rf_store_le(bytes + i * 8, words[i], 8);
    }
    return rf_hash64(rf_slice(bytes, sizeof(bytes)), 0);
}

static bool is_inside(struct rf_window window, uint64_t hlc)
{
    return hlc > window.from && hlc <= window.to;
}

/* The end of the window is the only time that both replicas have in common: at their own times, one of them may still
 * have a value that the other has dropped. */
static bool is_expired(struct rf_window window, uint64_t expiry_ms)
{
    return expiry_ms != 0 && expiry_ms <= rf_hlc_ms(window.to);
}

static uint64_t check_set(uint64_t item_hash, const struct rf_row *row, struct rf_window window)
{
    struct rf_set    set;
    struct rf_result opened = rf_set_open(row, &set);
    uint64_t         check = 0;
    rf_assert(rf_ok(opened)); /* rf_row_decode has checked it */
    for (uint32_t i = 0; i < set.n_seen; i++) {
        struct rf_set_seen seen = rf_set_seen_at(&set, i);
        if (is_inside(window, seen.seen)) {
            /* Not `gone`: it changes when a value of store 0 expires. */
            struct item item = {.kind = ITEM_SEEN, .version = {seen.seen, seen.store}};
            check += check_item(item_hash, &item);
        }
    }
    for (uint32_t i = 0; i < set.n_values; i++) {
        struct rf_set_value value = rf_set_value_at(&set, i);
        if (is_inside(window, value.dot.hlc) && !is_expired(window, value.expiry_ms)) {
            struct item item = {ITEM_VALUE, value.dot, value.expiry_ms, {0}};
            item.content = value.dot.writer == 0 ? value.bytes : item.content;
            check += check_item(item_hash, &item);
        }
    }
    return check;
}

uint64_t rf_row_check(uint64_t item_hash, const struct rf_row *row, struct rf_window window)
{
    rf_assert(rf_row_exists(row));
    if (row->version.hlc <= window.from) {
        return 0; /* of a set, it is the newest version */
    }
    if ((row->flags & RF_ROW_SET) != 0) {
        return check_set(item_hash, row, window);
    }
    if (row->version.hlc > window.to) {
        return 0;
    }
    struct item item = {.version = row->version, .expiry_ms = row->expiry_ms};
    item.kind = (row->flags & RF_ROW_TOMBSTONE) != 0 ? ITEM_TOMBSTONE : ITEM_VALUE;
    if ((row->flags & RF_ROW_MARKER) != 0 &&
        row->expiry_ms > rf_hlc_ms(window.to) + MARKER_SLACK_MS) {
        item.kind = ITEM_EARLY_MARKER;
    }
    if (row->version.writer == 0 && !is_expired(window, row->expiry_ms)) {
        item.content = row->value; /* clients can give one version to two values */
    }
    uint64_t check = check_item(item_hash, &item);
    return check != 0 ? check : 1;
}

struct rf_row_id rf_row_id_of(const struct rf_key_groups *groups, uint64_t token,
                              const struct rf_row *row)
{
    uint64_t item = rf_item_hash(groups, token, row->key);
    return (struct rf_row_id){item, row->version.hlc,
                              (uint32_t)rf_row_check(item, row, RF_WINDOW_ALL)};
}

/* ---- Encodings ---------------------------------------------------------------------------- */

/* Without memory, spans, sums and ids are left out whole: readers of these lists assert their sizes. */
void rf_span_encode(struct rf_buf *buf, struct rf_span span)
{
    rf_assert(span.first <= span.last);
    if (rf_buf_reserve(buf, RF_SPAN_SIZE) != NULL) {
        rf_put_u64(buf, span.first);
        rf_put_u64(buf, span.last);
    }
}

struct rf_span rf_span_at(struct rf_slice spans, uint32_t i)
{
    rf_assert(i < spans.size / RF_SPAN_SIZE);
    const uint8_t *at = spans.data + (size_t)i * RF_SPAN_SIZE;
    return (struct rf_span){rf_load_le(at, 8), rf_load_le(at + 8, 8)};
}

void rf_sum_encode(struct rf_buf *buf, struct rf_sum sum)
{
    if (rf_buf_reserve(buf, RF_SUM_SIZE) != NULL) {
        rf_put_u64(buf, sum.rows);
        rf_put_u64(buf, sum.checks);
    }
}

struct rf_sum rf_sum_at(struct rf_slice sums, uint32_t i)
{
    rf_assert(i < sums.size / RF_SUM_SIZE);
    const uint8_t *at = sums.data + (size_t)i * RF_SUM_SIZE;
    return (struct rf_sum){rf_load_le(at, 8), rf_load_le(at + 8, 8)};
}

void rf_row_id_encode(struct rf_buf *buf, struct rf_row_id id)
{
    if (rf_buf_reserve(buf, RF_ROW_ID_SIZE) != NULL) {
        rf_put_u64(buf, id.item);
        rf_put_u64(buf, id.hlc);
        rf_put_u32(buf, id.check);
    }
}

struct rf_row_id rf_row_id_at(struct rf_slice ids, uint32_t i)
{
    rf_assert(i < ids.size / RF_ROW_ID_SIZE);
    const uint8_t *at = ids.data + (size_t)i * RF_ROW_ID_SIZE;
    return (struct rf_row_id){rf_load_le(at, 8), rf_load_le(at + 8, 8),
                              (uint32_t)rf_load_le(at + 16, 4)};
}

void rf_keyed_id_encode(struct rf_buf *buf, struct rf_row_id id, struct rf_slice key)
{
    if (rf_buf_reserve(buf, RF_ROW_ID_SIZE + 2 + key.size) != NULL) {
        rf_row_id_encode(buf, id);
        rf_put_slice16(buf, key);
    }
}

bool rf_keyed_id_next(struct rf_slice *list, struct rf_row_id *ret_id, struct rf_slice *ret_key)
{
    struct rf_reader reader = rf_reader(*list);
    if (list->size == 0) {
        return false;
    }
    *ret_id = rf_row_id_at(rf_get_bytes(&reader, RF_ROW_ID_SIZE), 0);
    *ret_key = rf_get_slice16(&reader);
    rf_assert(!reader.bad);
    *list = reader.rest;
    return true;
}

uint32_t rf_row_ids_through(struct rf_slice ids, uint64_t last)
{
    uint32_t low = 0;
    uint32_t high = (uint32_t)(ids.size / RF_ROW_ID_SIZE);
    rf_assert(ids.size % RF_ROW_ID_SIZE == 0);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        bool     counts = rf_row_id_at(ids, middle).item <= last;
        low = counts ? middle + 1 : low;
        high = counts ? high : middle;
    }
    return low;
}

bool rf_row_ids_have(struct rf_slice ids, uint64_t item)
{
    uint32_t end = rf_row_ids_through(ids, item);
    return end != 0 && rf_row_id_at(ids, end - 1).item == item;
}
