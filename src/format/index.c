#include "format/index.h"

#include "base/assert.h"
#include "format/codec.h"

/* In a position, a zero byte of the term is followed by ESCAPED, and the term ends with a zero byte and TERM_END. */
#define ESCAPED 0xffu
#define TERM_END 1u
#define GAPS_MAX 64u /* token ranges of a result; more are replaced by the whole ring */

/* ---- Positions ---------------------------------------------------------------------------- */

struct rf_slice rf_class_cut(enum rf_position_class class)
{
    static const uint8_t classes[] = {RF_POSITION_SKIPPED, RF_POSITION_TERM, RF_POSITION_END};
    return rf_slice(&classes[class], 1);
}

size_t rf_position_encode(struct rf_slice term, struct rf_slice key, uint8_t to[RF_POSITION_MAX])
{
    uint8_t *at = to;
    rf_assert(term.size <= RF_POSITION_TERM_MAX + (key.size == 0) && key.size <= RF_KEY_MAX);
    *at++ = RF_POSITION_TERM;
    for (size_t i = 0; i < term.size; i++) {
        *at++ = term.data[i];
        if (term.data[i] == 0) {
            *at++ = ESCAPED;
        }
    }
    *at++ = 0;
    *at++ = TERM_END;
    if (key.size != 0) {
        memcpy(at, key.data, key.size);
    }
    return (size_t)(at - to) + key.size;
}

size_t rf_position_skipped(struct rf_slice key, uint8_t to[RF_POSITION_MAX])
{
    rf_assert(key.size != 0 && key.size <= RF_KEY_MAX);
    to[0] = RF_POSITION_SKIPPED;
    memcpy(to + 1, key.data, key.size);
    return 1 + key.size;
}

struct rf_slice rf_position_key(struct rf_slice position)
{
    size_t at = 1;
    if (position.size < 2 || position.size > RF_POSITION_MAX ||
        position.data[0] >= RF_POSITION_END) {
        return rf_slice(NULL, 0);
    }
    if (position.data[0] == RF_POSITION_TERM) {
        while (at + 1 < position.size &&
               (position.data[at] != 0 || position.data[at + 1] != TERM_END)) {
            at++;
        }
        at += 2;
    }
    return at >= position.size || position.size - at > RF_KEY_MAX
               ? rf_slice(NULL, 0)
               : rf_slice(position.data + at, position.size - at);
}

void rf_cut_set(struct rf_cut *cut, struct rf_slice bytes, bool above)
{
    rf_assert(bytes.size != 0 && bytes.size + above <= RF_CUT_MAX);
    memmove(cut->bytes, bytes.data, bytes.size);
    cut->size = (uint16_t)bytes.size;
    if (above) {
        cut->bytes[cut->size++] = 0;
    }
}

static bool is_cut(struct rf_slice bytes)
{
    return bytes.size != 0 && bytes.size <= RF_CUT_MAX;
}

/* ---- Scans -------------------------------------------------------------------------------- */

void rf_index_scan_encode(struct rf_buf *buf, const struct rf_index_scan *scan)
{
    rf_put_u64(buf, scan->signature);
    rf_put_u64(buf, scan->token);
    rf_put_u32(buf, scan->limit);
    rf_put_u8(buf, scan->by_group);
    rf_put_u8(buf, scan->reverse);
    rf_put_slice16(buf, scan->low);
    rf_put_slice16(buf, scan->high);
    rf_put_slice16(buf, scan->term);
}

bool rf_index_scan_decode(struct rf_slice bytes, struct rf_index_scan *ret_scan)
{
    struct rf_reader     reader = rf_reader(bytes);
    struct rf_index_scan scan = {.signature = rf_get_u64(&reader)};
    scan.token = rf_get_u64(&reader);
    scan.limit = rf_get_u32(&reader);
    scan.by_group = rf_get_u8(&reader) != 0;
    scan.reverse = rf_get_u8(&reader) != 0;
    scan.low = rf_get_slice16(&reader);
    scan.high = rf_get_slice16(&reader);
    scan.term = rf_get_slice16(&reader);
    if (reader.bad || scan.limit == 0 || scan.limit > RF_INDEX_SCAN_MAX || !is_cut(scan.low) ||
        !is_cut(scan.high) || scan.term.size > RF_POSITION_MAX ||
        rf_slice_cmp(scan.low, rf_class_cut(RF_POSITION_TERM)) < 0 ||
        rf_slice_cmp(scan.high, rf_class_cut(RF_POSITION_END)) > 0 ||
        (!scan.by_group && scan.token != 0)) {
        return false;
    }
    *ret_scan = scan;
    return true;
}

/* ---- Results ------------------------------------------------------------------------------ */

bool rf_positions_next(struct rf_slice *list, struct rf_slice *ret_position)
{
    if (list->size == 0) {
        return false;
    }
    struct rf_reader reader = rf_reader(*list);
    *ret_position = rf_get_slice16(&reader);
    *list = reader.bad ? rf_slice(NULL, 0) : reader.rest;
    return true;
}

static bool is_list(struct rf_slice list, enum rf_position_class class, bool reverse)
{
    struct rf_slice before = {0}, position;
    while (rf_positions_next(&list, &position)) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): an empty position has no key */
        if (rf_position_key(position).size == 0 || position.data[0] != class ||
            (before.size != 0 && rf_scan_order(before, position, reverse) >= 0)) {
            return false;
        }
        before = position;
    }
    return true;
}

/* Splits a result without checking its lists. */
static bool open_result(struct rf_slice bytes, struct rf_index_result *result)
{
    struct rf_reader reader = rf_reader(bytes);
    result->limit = rf_get_u32(&reader);
    result->reverse = rf_get_u8(&reader) != 0;
    result->causes = rf_get_u8(&reader);
    result->skipped = rf_get_bytes(&reader, rf_get_u32(&reader));
    result->entries = rf_get_bytes(&reader, rf_get_u32(&reader));
    result->reach = rf_get_slice16(&reader);
    result->gaps = rf_get_slice16(&reader);
    return !reader.bad;
}

bool rf_index_result_is_valid(struct rf_slice bytes)
{
    struct rf_index_result result;
    return open_result(bytes, &result) && result.limit != 0 && is_cut(result.reach) &&
           result.gaps.size % RF_SPAN_SIZE == 0 &&
           (result.gaps.size == 0) == (result.causes == 0) &&
           is_list(result.skipped, RF_POSITION_SKIPPED, false) &&
           is_list(result.entries, RF_POSITION_TERM, result.reverse);
}

struct rf_index_result rf_index_result_open(struct rf_slice bytes)
{
    struct rf_index_result result;
    bool                   is_whole = open_result(bytes, &result);
    rf_assert(is_whole);
    return result;
}

/* Two sorted lists that are being merged. */
struct merge {
    struct rf_slice lists[2];
    bool            reverse;
    struct rf_slice end;   /* the cut at which the union ends */
    uint32_t        limit; /* of its positions */
    size_t          max_bytes;
};

/* Appends the union with its size. Returns the first position that a limit has left out, or an empty slice. */
static struct rf_slice put_union(struct rf_buf *buf, struct merge merge)
{
    struct rf_slice heads[2] = {0}, left_out = {0};
    rf_put_u32(buf, 0);
    size_t start = buf->size;
    (void)rf_positions_next(&merge.lists[0], &heads[0]);
    (void)rf_positions_next(&merge.lists[1], &heads[1]);
    for (uint32_t n = 0; heads[0].size + heads[1].size != 0; n++) {
        int order = heads[0].size == 0   ? 1
                    : heads[1].size == 0 ? -1
                                         : rf_scan_order(heads[0], heads[1], merge.reverse);
        struct rf_slice next = heads[order > 0];
        if (!rf_position_is_before(next, merge.end, merge.reverse)) {
            break;
        }
        if (n == merge.limit || buf->size - start >= merge.max_bytes) {
            left_out = next;
            break;
        }
        rf_put_slice16(buf, next);
        for (int i = order > 0; i <= (order >= 0); i++) {
            heads[i].size = 0;
            (void)rf_positions_next(&merge.lists[i], &heads[i]);
        }
    }
    if (!buf->failed) {
        rf_store_le(buf->data + start - 4, buf->size - start, 4);
    }
    return left_out;
}

static void put_gaps(struct rf_buf *buf, struct rf_slice a, struct rf_slice b, bool whole_ring)
{
    if (whole_ring || a.size + b.size > (size_t)GAPS_MAX * RF_SPAN_SIZE) {
        rf_put_u16(buf, RF_SPAN_SIZE);
        rf_span_encode(buf, (struct rf_span){0, UINT64_MAX});
        return;
    }
    rf_put_u16(buf, (uint16_t)(a.size + b.size));
    rf_buf_append_slice(buf, a);
    rf_buf_append_slice(buf, b);
}

struct rf_blob *rf_index_results_join(const struct rf_index_result *a,
                                      const struct rf_index_result *b, bool of_one_node)
{
    struct rf_buf   buf = {0};
    bool            reverse = a->reverse;
    struct rf_slice reach = rf_scan_order(a->reach, b->reach, reverse) < 0 ? a->reach : b->reach;
    rf_blob_begin(&buf);
    (void)rf_buf_reserve(&buf, a->entries.size + b->entries.size + reach.size + 64);
    rf_put_u32(&buf, a->limit);
    rf_put_u8(&buf, reverse);
    size_t causes_at = buf.size;
    rf_put_u8(&buf, a->causes | b->causes);
    struct merge skipped = {.lists = {a->skipped, b->skipped},
                            .end = rf_class_cut(RF_POSITION_TERM),
                            .limit = of_one_node ? RF_SKIPPED_MAX : UINT32_MAX,
                            .max_bytes = SIZE_MAX};
    bool         too_many = put_union(&buf, skipped).size != 0;
    if (too_many && !buf.failed) {
        buf.data[causes_at] |= RF_GAP_SKIPPED;
    }
    struct merge    entries = {.lists = {a->entries, b->entries},
                               .reverse = reverse,
                               .end = reach,
                               .limit = of_one_node ? a->limit : UINT32_MAX,
                               .max_bytes = of_one_node ? RF_INDEX_SCAN_BYTES : SIZE_MAX};
    struct rf_slice left_out = put_union(&buf, entries);
    struct rf_cut   cut;
    if (left_out.size != 0) {
        rf_cut_set(&cut, left_out, reverse);
        reach = rf_cut_slice(&cut);
    }
    rf_put_slice16(&buf, reach);
    put_gaps(&buf, a->gaps, b->gaps, too_many);
    return rf_blob_end(&buf);
}

bool rf_index_results_add(struct rf_blob **sum, struct rf_slice more, bool of_one_node)
{
    if (!rf_index_result_is_valid(more)) {
        return false;
    }
    struct rf_blob *joined = NULL;
    if (*sum == NULL) {
        joined = rf_blob_copy(more);
    } else {
        struct rf_index_result a = rf_index_result_open(rf_slice((*sum)->data, (*sum)->size));
        struct rf_index_result b = rf_index_result_open(more);
        joined = a.reverse == b.reverse ? rf_index_results_join(&a, &b, of_one_node) : NULL;
    }
    if (joined != NULL) {
        rf_blob_drop(*sum);
        *sum = joined;
    }
    return joined != NULL;
}
