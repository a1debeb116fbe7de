#include "storage/index/dead_spans.h"

#include "format/codec.h"

#define SPANS_BYTES (16u * 1024) /* of one file, beside its newest span */

void rf_dead_span_encode(struct rf_buf *buf, const struct rf_dead_span *span)
{
    rf_put_u64(buf, span->token);
    rf_put_u64(buf, span->n_entries);
    rf_put_slice16(buf, span->first);
    rf_put_slice16(buf, span->last);
}

bool rf_dead_spans_next(struct rf_slice *list, struct rf_dead_span *ret_span)
{
    if (list->size == 0) {
        return false;
    }
    struct rf_reader reader = rf_reader(*list);
    ret_span->token = rf_get_u64(&reader);
    ret_span->n_entries = rf_get_u64(&reader);
    ret_span->first = rf_get_slice16(&reader);
    ret_span->last = rf_get_slice16(&reader);
    *list = reader.rest;
    return !reader.bad;
}

static struct rf_slice list_of(const struct rf_blob *spans)
{
    return spans == NULL ? rf_slice(NULL, 0) : rf_slice(spans->data, spans->size);
}

bool rf_dead_spans_find(const struct rf_blob *spans, uint64_t token, struct rf_slice cut,
                        bool reverse, struct rf_dead_span *ret_span)
{
    struct rf_dead_span span;
    bool                found = false;
    for (struct rf_slice list = list_of(spans); rf_dead_spans_next(&list, &span);) {
        if (span.token == token &&
            !rf_position_is_before(reverse ? span.first : span.last, cut, reverse) &&
            (!found || rf_scan_order(span.first, ret_span->first, reverse) < 0)) {
            *ret_span = span;
            found = true;
        }
    }
    return found;
}

static bool overlap(const struct rf_dead_span *a, const struct rf_dead_span *b)
{
    return a->token == b->token && rf_slice_cmp(a->first, b->last) <= 0 &&
           rf_slice_cmp(b->first, a->last) <= 0;
}

void rf_dead_spans_add(struct rf_blob **spans, struct rf_dead_span span)
{
    struct rf_dead_span other;
    uint64_t            smallest = UINT64_MAX;
    /* The spans of a list never overlap each other, so one pass finds all that the new one absorbs. */
    for (struct rf_slice list = list_of(*spans); rf_dead_spans_next(&list, &other);) {
        if (overlap(&span, &other)) {
            span.first = rf_slice_cmp(other.first, span.first) < 0 ? other.first : span.first;
            span.last = rf_slice_cmp(other.last, span.last) > 0 ? other.last : span.last;
            span.n_entries = other.n_entries > span.n_entries ? other.n_entries : span.n_entries;
        } else if (other.n_entries < smallest) {
            smallest = other.n_entries;
        }
    }
    bool          is_full = list_of(*spans).size > SPANS_BYTES;
    struct rf_buf buf = {0};
    rf_blob_begin(&buf);
    for (struct rf_slice list = list_of(*spans); rf_dead_spans_next(&list, &other);) {
        if (!overlap(&span, &other) && !(is_full && other.n_entries == smallest)) {
            rf_dead_span_encode(&buf, &other);
        }
    }
    rf_dead_span_encode(&buf, &span);
    struct rf_blob *grown = rf_blob_end(&buf);
    if (grown != NULL) {
        rf_blob_drop(*spans);
        *spans = grown;
    }
}
