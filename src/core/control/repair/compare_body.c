#include "core/control/repair/compare_body.h"

#include "base/assert.h"
#include "format/codec.h"
#include "store_api/store_op.h"

#define MORE 1u
#define WITH_KEYS 2u

static void put_list(struct rf_buf *buf, struct rf_slice list)
{
    rf_put_varint(buf, list.size);
    rf_buf_append_slice(buf, list);
}

void rf_compare_body_encode(struct rf_buf *buf, const struct rf_compare_body *body)
{
    rf_assert(body->places.size % 4 == 0 && body->spans.size % RF_SPAN_SIZE == 0);
    rf_assert(body->sums.size % RF_SUM_SIZE == 0 && body->ids.size % RF_ROW_ID_SIZE == 0);
    rf_put_u8(buf, body->kind);
    rf_put_u8(buf, body->status);
    bool with_keys = body->keys.after.size + body->keys.last.size != 0;
    rf_put_u8(buf, (body->more ? MORE : 0) | (with_keys ? WITH_KEYS : 0));
    rf_put_u64(buf, body->table);
    rf_put_u64(buf, body->layout);
    rf_put_u64(buf, body->digest);
    rf_put_u64(buf, body->window.from);
    rf_put_u64(buf, body->window.to);
    rf_put_u32(buf, body->share.of);
    rf_put_u32(buf, body->share.number);
    rf_put_u64(buf, body->through);
    rf_put_u32(buf, body->bytes);
    put_list(buf, body->places);
    put_list(buf, body->spans);
    put_list(buf, body->sums);
    put_list(buf, body->ids);
    put_list(buf, body->wanted);
    if (with_keys) {
        put_list(buf, body->keys.after);
        put_list(buf, body->keys.last);
    }
    rf_put_varint(buf, body->rows.size);
}

static struct rf_slice get_list(struct rf_reader *reader, size_t item, size_t max)
{
    uint64_t size = rf_get_varint(reader);
    if (size % item != 0 || size / item > max) {
        reader->bad = true;
        return rf_slice(NULL, 0);
    }
    return rf_get_bytes(reader, (size_t)size);
}

static bool places_ascend(struct rf_slice places)
{
    for (size_t at = 4; at < places.size; at += 4) {
        if (rf_load_le(places.data + at, 4) <= rf_load_le(places.data + at - 4, 4)) {
            return false;
        }
    }
    return true;
}

static bool spans_ascend(struct rf_slice spans)
{
    uint64_t above = 0;
    for (uint32_t i = 0; i < spans.size / RF_SPAN_SIZE; i++) {
        struct rf_span span = rf_span_at(spans, i);
        if (span.first > span.last || (i != 0 && span.first <= above)) {
            return false;
        }
        above = span.last;
    }
    return true;
}

static bool ids_ascend(struct rf_slice ids)
{
    for (uint32_t i = 1; i < ids.size / RF_ROW_ID_SIZE; i++) {
        if (rf_row_id_at(ids, i).item < rf_row_id_at(ids, i - 1).item) {
            return false;
        }
    }
    return true;
}

/* A number of partitions is a power of two. */
static bool share_exists(struct rf_share share)
{
    return share.of == 0 ? share.number == 0
                         : (share.of & (share.of - 1)) == 0 && share.number < share.of;
}

struct rf_result rf_compare_body_decode(struct rf_slice bytes, struct rf_compare_body *ret_body)
{
    struct rf_reader reader = rf_reader(bytes);
    *ret_body = (struct rf_compare_body){0};
    ret_body->kind = rf_get_u8(&reader);
    ret_body->status = rf_get_u8(&reader);
    uint8_t flags = rf_get_u8(&reader);
    ret_body->more = (flags & MORE) != 0;
    ret_body->table = rf_get_u64(&reader);
    ret_body->layout = rf_get_u64(&reader);
    ret_body->digest = rf_get_u64(&reader);
    ret_body->window.from = rf_get_u64(&reader);
    ret_body->window.to = rf_get_u64(&reader);
    ret_body->share.of = rf_get_u32(&reader);
    ret_body->share.number = rf_get_u32(&reader);
    ret_body->through = rf_get_u64(&reader);
    ret_body->bytes = rf_get_u32(&reader);
    ret_body->places = get_list(&reader, 4, RF_COMPARE_LIST_MAX);
    ret_body->spans = get_list(&reader, RF_SPAN_SIZE, RF_COMPARE_LIST_MAX);
    ret_body->sums = get_list(&reader, RF_SUM_SIZE, RF_COMPARE_LIST_MAX);
    ret_body->ids = get_list(&reader, RF_ROW_ID_SIZE, 2 * RF_COPY_IDS_MAX);
    ret_body->wanted = get_list(&reader, 1, 2 * RF_COPY_IDS_MAX / 8);
    if ((flags & WITH_KEYS) != 0) {
        ret_body->keys.after = get_list(&reader, 1, RF_ROW_KEY_MAX);
        ret_body->keys.last = get_list(&reader, 1, RF_ROW_KEY_MAX);
    }
    ret_body->rows = get_list(&reader, 1, SIZE_MAX);
    bool known = ret_body->kind >= RF_COMPARE_RANGES && ret_body->kind <= RF_COMPARE_RESTORED &&
                 ret_body->status <= RF_COMPARE_EARLY && ret_body->table >= RF_TABLE_FIRST_USER;
    bool valid = !reader.bad && known && ret_body->bytes <= RF_COMPARE_BYTES &&
                 ret_body->window.from <= ret_body->window.to && share_exists(ret_body->share) &&
                 places_ascend(ret_body->places) && spans_ascend(ret_body->spans) &&
                 ids_ascend(ret_body->ids);
    return rf_result(valid ? RF_OK : RF_CORRUPT);
}

struct rf_sum rf_sums_total(struct rf_slice sums)
{
    struct rf_sum total = {0};
    rf_assert(sums.size % RF_SUM_SIZE == 0);
    for (uint32_t i = 0; i < sums.size / RF_SUM_SIZE; i++) {
        struct rf_sum sum = rf_sum_at(sums, i);
        if (sum.rows == RF_SUM_LOST) {
            return (struct rf_sum){.rows = RF_SUM_LOST};
        }
        total.rows += sum.rows;
        total.checks += sum.checks;
    }
    return total;
}

/* ---- Lists of ids ------------------------------------------------------------------------- */

int rf_row_id_compare(struct rf_row_id a, struct rf_row_id b)
{
    if (a.item != b.item) {
        return a.item < b.item ? -1 : 1;
    }
    if (a.hlc != b.hlc) {
        return a.hlc < b.hlc ? -1 : 1;
    }
    return (a.check > b.check) - (a.check < b.check);
}

static bool are_sorted(struct rf_slice ids)
{
    uint32_t n = (uint32_t)(ids.size / RF_ROW_ID_SIZE);
    uint32_t i = 1;
    while (i < n && rf_row_id_compare(rf_row_id_at(ids, i - 1), rf_row_id_at(ids, i)) <= 0) {
        i++;
    }
    return i >= n;
}

/* Shell sort: partitions answer in ascending order, one after another, and there are some thousand ids. */
void rf_row_ids_sort(struct rf_buf *ids)
{
    static const uint32_t gaps[] = {15966, 7983, 3548, 1577, 701, 301, 132, 57, 23, 10, 4, 1};
    uint32_t              n = (uint32_t)(ids->size / RF_ROW_ID_SIZE);
    if (are_sorted(rf_buf_slice(ids))) {
        return; /* the rows of one partition */
    }
    for (uint32_t g = 0; g < sizeof(gaps) / sizeof(gaps[0]); g++) {
        size_t gap = (size_t)gaps[g] * RF_ROW_ID_SIZE;
        for (uint32_t i = gaps[g]; i < n; i++) {
            uint8_t          moved[RF_ROW_ID_SIZE];
            uint8_t         *at = ids->data + (size_t)i * RF_ROW_ID_SIZE;
            struct rf_row_id id = rf_row_id_at(rf_buf_slice(ids), i);
            memcpy(moved, at, sizeof(moved));
            while ((size_t)(at - ids->data) >= gap &&
                   rf_row_id_compare(rf_row_id_at(rf_slice(at - gap, RF_ROW_ID_SIZE), 0), id) > 0) {
                memcpy(at, at - gap, RF_ROW_ID_SIZE);
                at -= gap;
            }
            memcpy(at, moved, sizeof(moved));
        }
    }
}

struct rf_sum rf_row_ids_sum(struct rf_slice ids)
{
    struct rf_sum sum = {0};
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i++) {
        rf_sum_add(&sum, (struct rf_sum){1, rf_row_id_at(ids, i).check});
    }
    return sum;
}
