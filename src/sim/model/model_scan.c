/* What a scan gathers, as struct rf_scan_op says: rows, their ids, or sums. */
#include "base/assert.h"
#include "format/summary.h"
#include "sim/model/model_private.h"

struct scan {
    const struct rf_scan_op *op;
    struct rf_key_groups     groups;
    struct rf_slice          spans; /* empty: all tokens */
    uint32_t                 span;  /* the first one that does not end before the row */
    struct rf_sum            sum;   /* of this span */
    struct rf_buf            found;
};

/* Moves to the span of the token. False: it lies in none. */
static bool enter_span(struct scan *scan, uint64_t token)
{
    uint32_t n = (uint32_t)(scan->spans.size / RF_SPAN_SIZE);
    while (scan->span < n && rf_span_at(scan->spans, scan->span).last < token) {
        if (scan->op->gather == RF_GATHER_SUMS) {
            rf_sum_encode(&scan->found, scan->sum);
            scan->sum = (struct rf_sum){0, 0};
        }
        scan->span++;
    }
    return n == 0 || (scan->span < n && rf_span_at(scan->spans, scan->span).first <= token);
}

/* False: the row does not fit any more. */
static bool take_row(struct scan *scan, const struct rf_model_row *row)
{
    uint64_t      item = rf_item_hash(&scan->groups, row->token, row->row.key);
    uint64_t      check = rf_scan_check(scan->op, item, &row->row);
    uint8_t       room[RF_SUMMARY_ROOM];
    struct rf_row sent =
        scan->op->gather == RF_GATHER_SUMMARIES ? rf_row_summary(&row->row, room) : row->row;
    size_t size = rf_gathered_size(scan->op->gather, &sent);
    bool   waits = rf_scan_is_listing(scan->op) && row->token != scan->op->tokens.first;
    if (check == 0 || !rf_slice_starts_with(row->row.key, scan->op->prefix)) {
        return true;
    }
    if (scan->op->gather == RF_GATHER_SUMS) {
        scan->sum.rows++;
        scan->sum.checks += check;
        return true;
    }
    if ((scan->found.size != 0 || waits) && scan->found.size + size > scan->op->max_bytes) {
        return false;
    }
    rf_gather_row(&scan->found, scan->op->gather, &sent, item, check);
    return true;
}

/* The sums of the last span with rows, and of those behind it. */
static void end_sums(struct scan *scan)
{
    uint32_t n = (uint32_t)(scan->spans.size / RF_SPAN_SIZE);
    n = n == 0 ? 1 : n;
    for (; scan->op->gather == RF_GATHER_SUMS && scan->span < n; scan->span++) {
        rf_sum_encode(&scan->found, scan->sum);
        scan->sum = (struct rf_sum){0, 0};
    }
}

/* What was found, and where to go on. */
static void answer(struct scan *scan, const struct rf_model_row *last, struct rf_store_done *done)
{
    size_t size = scan->found.size;
    done->status = size == 0 && !done->as.scan.more ? RF_STORE_ABSENT : RF_STORE_FOUND;
    if (done->status == RF_STORE_FOUND) {
        if (done->as.scan.more) {
            rf_buf_append_slice(&scan->found, last->row.key);
        }
        done->as.scan.blob = rf_blob_copy(rf_buf_slice(&scan->found));
        rf_assert(done->as.scan.blob != NULL);
        done->as.scan.gathered = rf_slice(done->as.scan.blob->data, size);
        done->as.scan.last_key =
            rf_slice(done->as.scan.blob->data + size, done->as.scan.blob->size - size);
        done->as.scan.last_token = last == NULL ? 0 : last->token;
    }
    rf_buf_fini(&scan->found);
}

static bool is_past_end(const struct rf_store_op *op, const struct rf_model_row *row)
{
    const struct rf_scan_op *ask = &op->as.scan;
    return row->table != op->table || row->token > ask->tokens.last ||
           (row->token == ask->tokens.last && ask->end_key.size != 0 &&
            rf_slice_cmp(row->row.key, ask->end_key) >= 0);
}

struct rf_result rf_model_scan(struct rf_model_store *store, const struct rf_store_op *op,
                               struct rf_store_done *done)
{
    const struct rf_scan_op   *ask = &op->as.scan;
    const struct rf_model_map *map = &store->live;
    uint64_t                   seq = 0;
    const struct rf_model_row *last = NULL;
    struct rf_model_row        before = {0}; /* the place before all keys of a token */
    struct scan                scan = {.op = ask, .spans = ask->spans};
    if (op->table == store->config.table) {
        scan.groups = store->config.groups;
    }
    uint32_t first = rf_model_seek(map, op->table, ask->tokens.first, ask->after_key);
    uint32_t end = first;
    while (end < map->n && !is_past_end(op, &map->rows[end])) {
        end++;
    }
    for (uint32_t i = 0; i < end - first; i++) {
        const struct rf_model_row *row = &map->rows[ask->reverse ? end - 1 - i : first + i];
        bool resumed = !ask->with_key && ask->after_key.size != 0 &&
                       row->token == ask->tokens.first && rf_slice_eq(row->row.key, ask->after_key);
        if (resumed || (row->token & store->config.partition_mask) != op->partition ||
            !enter_span(&scan, row->token)) {
            continue;
        }
        done->as.scan.more = !take_row(&scan, row);
        if (done->as.scan.more) {
            before.token = row->token;
            last = rf_scan_is_listing(ask) && (last == NULL || last->token != row->token) ? &before
                                                                                          : last;
            break;
        }
        uint64_t changed = rf_model_pending_seq(store, row);
        seq = changed > seq ? changed : seq;
        last = row;
    }
    end_sums(&scan);
    answer(&scan, last, done);
    return rf_model_answer_after(store, seq, done);
}
