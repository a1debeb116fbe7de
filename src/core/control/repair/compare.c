/* The side that asks. Spans that differ are cut until few rows are left, as in a hash tree that is made on demand; then
 * row ids are compared, and the missing rows travel. */
#include "core/control/repair/compare.h"

#include "core/control/machine.h"
#include "format/codec.h"
#include "store_api/marks.h"

#define STEP_BYTES (1024u * 1024) /* that paced sums read at a time */
#define CUTS 16u                  /* parts of a span with too many rows */

struct work {
    struct rf_span span;
    uint64_t       rows;
};

/* ---- Life --------------------------------------------------------------------------------- */

void rf_compare_init_initiator(struct rf_control *control, struct rf_compare *compare,
                               void *context)
{
    struct rf_compare **last = &control->repair.initiators;
    while (*last != NULL) {
        last = &(*last)->initiator.sibling;
    }
    *last = compare;
    compare->initiator.context = context;
    rf_survey_init(control, &compare->survey, compare);
}

void rf_compare_begin(struct rf_control *control, struct rf_compare *compare, uint64_t table,
                      uint64_t partner, uint64_t timeout_us, rf_compare_end *end)
{
    rf_assert(!compare->used && !compare->survey.asking);
    rf_assert(timeout_us != 0 && end != NULL);
    compare->used = true;
    compare->table = table;
    compare->partner = partner;
    compare->initiator.timeout_us = timeout_us;
    compare->initiator.end = end;
    compare->initiator.batch =
        compare->initiator.batch == 0 ? rf_compare_max_ids(control) : compare->initiator.batch;
    compare->due_us = control->now.mono_us + timeout_us;
    compare->initiator.answered = NULL;
    compare->initiator.next = NULL;
    compare->initiator.lost = false;
    rf_buf_clear(&compare->initiator.work);
    rf_buf_clear(&compare->after_key);
    rf_buf_clear(&compare->last_key);
}

void rf_compare_keep_rows(struct rf_compare *compare, const struct rf_message *message,
                          struct rf_slice rows)
{
    rf_compare_drop_rows(compare);
    if (rows.size != 0) {
        rf_assert(message->row.blob != NULL);
        compare->frame = rf_blob_take(message->row.blob);
        compare->rows = rows;
    }
}

void rf_compare_drop_rows(struct rf_compare *compare)
{
    rf_blob_drop(compare->frame);
    compare->frame = NULL;
    compare->rows = rf_slice(NULL, 0);
}

/* Large buffers are not kept. */
static void trim(struct rf_buf *buf)
{
    if (buf->cap > 64u * 1024) {
        rf_buf_fini(buf);
    }
}

void rf_compare_stop(struct rf_control *control, struct rf_compare *compare, const char *why)
{
    rf_assert(compare->used);
    rf_survey_stop(&compare->survey);
    rf_compare_drop_rows(compare);
    compare->used = false;
    compare->initiator.answered = NULL;
    compare->initiator.next = NULL;
    compare->due_us = UINT64_MAX;
    trim(&compare->survey.found);
    compare->initiator.end(control, compare, why);
}

void rf_compare_fini(struct rf_compare *compare)
{
    rf_survey_fini(&compare->survey);
    rf_compare_drop_rows(compare);
    rf_buf_fini(&compare->places);
    rf_buf_fini(&compare->spans);
    rf_buf_fini(&compare->after_key);
    rf_buf_fini(&compare->last_key);
    rf_buf_fini(&compare->sums);
    rf_buf_fini(&compare->body);
    rf_buf_fini(&compare->initiator.work);
    rf_buf_fini(&compare->wanted);
    *compare = (struct rf_compare){0};
}

void rf_compare_run(struct rf_control *control, struct rf_compare *compare)
{
    if (!compare->used || control->now.mono_us < compare->due_us) {
        return;
    }
    rf_compare_step *next = compare->initiator.next;
    compare->initiator.next = NULL;
    compare->due_us = control->now.mono_us + compare->initiator.timeout_us;
    if (next != NULL) {
        next(control, compare);
    } else {
        rf_compare_stop(control, compare,
                        compare->initiator.answered != NULL ? "the partner has not answered in time"
                                                            : "the store has not answered in time");
    }
}

/* Clients come first: after a batch the conversation rests as long as that took, and until the node's bandwidth permits more. */
void rf_compare_rest(struct rf_control *control, struct rf_compare *compare, rf_compare_step *next)
{
    uint64_t now_us = control->now.mono_us;
    uint64_t rested_us = now_us + (now_us - compare->initiator.began_us);
    rf_assert(now_us >= compare->initiator.began_us);
    rf_assert(compare->used && next != NULL);
    rf_compare_drop_rows(compare);
    compare->initiator.next = next;
    compare->due_us = rested_us > control->repair.pace_us ? rested_us : control->repair.pace_us;
}

/* ---- Questions ---------------------------------------------------------------------------- */

void rf_compare_choose(struct rf_compare *compare, struct rf_shared shared, uint32_t place)
{
    rf_assert(compare->used);
    rf_put_u32(&compare->places, place);
    rf_span_encode(&compare->spans, rf_shared_span(shared, place));
}

/* Asks the store about marks, and frees the spans. */
static void ask_about(struct rf_control *control, struct rf_compare *compare,
                      enum rf_store_kind kind, struct rf_buf *spans, rf_survey_end *end)
{
    struct rf_store_op op = {.kind = kind, .table = compare->table};
    if (kind == RF_STORE_GET_MARKS) {
        op.as.get_marks = (struct rf_get_marks_op){
            .peer = compare->partner, .up_to = compare->window.to, .spans = rf_buf_slice(spans)};
    } else {
        op.as.raise_marks = (struct rf_raise_marks_op){
            .peer = compare->partner, .up_to = compare->window.to, .spans = rf_buf_slice(spans)};
    }
    if (spans->failed) {
        rf_survey_fail(control, &compare->survey, end);
    } else {
        rf_survey_ask(control, &compare->survey, &op, end);
    }
    rf_buf_fini(spans);
}

void rf_compare_ask_marks(struct rf_control *control, struct rf_compare *compare,
                          rf_survey_end *end)
{
    struct rf_shared shared = rf_repair_shared(control, compare->table, compare->partner);
    struct rf_buf    spans = {0};
    for (uint32_t place = 0; place < shared.n; place++) {
        rf_span_encode(&spans, rf_shared_span(shared, place));
    }
    ask_about(control, compare, RF_STORE_GET_MARKS, &spans, end);
}

/* Appends a range, or extends the last span by it. A store handles one span faster than its parts. */
static void append_joined(struct rf_buf *spans, struct rf_span range)
{
    uint8_t *last = spans->size == 0 || spans->failed ? NULL : spans->data + spans->size - 8;
    if (last != NULL && rf_load_le(last, 8) + 1 == range.first) {
        rf_store_le(last, range.last, 8);
    } else {
        rf_span_encode(spans, range);
    }
}

void rf_compare_add_up(struct rf_control *control, struct rf_compare *compare, enum rf_summing how,
                       rf_survey_end *end)
{
    struct rf_buf joined = {0};
    rf_assert(compare->used && compare->spans.size != 0);
    struct rf_slice    spans = rf_buf_slice(&compare->spans);
    struct rf_store_op op = {
        .kind = RF_STORE_SCAN,
        .table = compare->table,
        .as.scan = {.gather = RF_GATHER_SUMS, .window = compare->window, .spans = spans}};
    if (how != RF_SUM_PARTS && control->config.repair_bandwidth != 0 &&
        !rf_survey_is_recent(control, compare->window)) {
        op.as.scan.max_bytes = STEP_BYTES;
    }
    if (how == RF_SUM_ALL) {
        for (uint32_t i = 0; i < spans.size / RF_SPAN_SIZE; i++) {
            append_joined(&joined, rf_span_at(spans, i));
        }
        op.as.scan.spans = joined.failed ? spans : rf_buf_slice(&joined);
    }
    rf_survey_scan(control, &compare->survey, &op, (struct rf_key_range){0}, end);
    rf_buf_fini(&joined);
}

uint32_t rf_compare_max_bytes(const struct rf_control *control, uint32_t usual)
{
    return control->config.message_bytes != 0 ? control->config.message_bytes : usual;
}

uint32_t rf_compare_max_ids(const struct rf_control *control)
{
    return control->config.message_ids != 0 ? control->config.message_ids : RF_COMPARE_IDS_MAX;
}

static void list(struct rf_control *control, struct rf_compare *compare, struct rf_scan_op scan,
                 rf_survey_end *end)
{
    scan.window = compare->window;
    scan.spans = rf_buf_slice(&compare->spans);
    const struct rf_store_op op = {.kind = RF_STORE_SCAN, .table = compare->table, .as.scan = scan};
    rf_survey_scan(control, &compare->survey, &op, rf_compare_keys(compare), end);
}

void rf_compare_list_ids(struct rf_control *control, struct rf_compare *compare, uint32_t max_ids,
                         rf_survey_end *end)
{
    list(control, compare,
         (struct rf_scan_op){.gather = RF_GATHER_IDS, .max_bytes = max_ids * RF_ROW_ID_SIZE}, end);
}

void rf_compare_list_rows(struct rf_control *control, struct rf_compare *compare,
                          struct rf_slice ids, rf_survey_end *end)
{
    uint32_t max_bytes = rf_compare_max_bytes(control, RF_COMPARE_BYTES);
    list(control, compare,
         (struct rf_scan_op){.gather = RF_GATHER_ROWS, .max_bytes = max_bytes, .items = ids}, end);
}

/* A raised mark lets deletes go once it was saved twice, which takes longer than this (mark_interval_ms). */
#define SETTLING_MIN_US RF_SECOND_US

bool rf_compare_is_overtaken(const struct rf_control *control, const struct rf_compare *compare)
{
    return compare->overtaken_us != 0 &&
           control->now.mono_us >= compare->overtaken_us + SETTLING_MIN_US;
}

static void overtake(const struct rf_control *control, struct rf_compare *other,
                     const struct rf_compare *raising)
{
    if (other->partner == raising->partner && other->table == raising->table &&
        other->overtaken_us == 0) {
        other->overtaken_us = control->now.mono_us;
    }
}

void rf_compare_raise(struct rf_control *control, struct rf_compare *compare,
                      struct rf_slice places, rf_survey_end *end)
{
    struct rf_shared shared = rf_repair_shared(control, compare->table, compare->partner);
    struct rf_buf    spans = {0};
    rf_assert(places.size % 4 == 0);
    for (size_t at = 0; at < places.size; at += 4) {
        append_joined(&spans, rf_shared_span(shared, (uint32_t)rf_load_le(places.data + at, 4)));
    }
    overtake(control, &control->repair.own, compare);
    for (uint32_t i = 0; i < RF_SERVED_MAX; i++) {
        overtake(control, &control->repair.served[i], compare);
    }
    ask_about(control, compare, RF_STORE_RAISE_MARKS, &spans, end);
}

static void count_question(struct rf_control *control, const struct rf_compare_body *body)
{
    static const enum rf_repair_level levels[] = {
        [RF_COMPARE_SPANS] = RF_LEVEL_SPANS,  [RF_COMPARE_IDS] = RF_LEVEL_IDS,
        [RF_COMPARE_ROWS] = RF_LEVEL_ROWS,    [RF_COMPARE_COPY] = RF_LEVEL_ROWS,
        [RF_COMPARE_RECORDS] = RF_LEVEL_ROWS,
    };
    if (body->kind == RF_COMPARE_RANGES) {
        control->stats.questions[body->sums.size == RF_SUM_SIZE ? RF_LEVEL_SUM : RF_LEVEL_RANGES]++;
    } else if (body->kind != RF_COMPARE_EQUAL && body->kind != RF_COMPARE_LOST &&
               body->kind != RF_COMPARE_RESTORED) {
        control->stats.questions[levels[body->kind]]++;
    }
}

void rf_compare_ask(struct rf_control *control, struct rf_compare *compare,
                    struct rf_compare_body *body, rf_compare_answer *answered)
{
    rf_assert(compare->used && !compare->survey.asking);
    rf_assert(compare->initiator.answered == NULL);
    body->table = compare->table;
    body->window = compare->window;
    body->share = compare->survey.share;
    body->layout = rf_repair_layout(control, compare->table);
    rf_buf_clear(&compare->body);
    rf_compare_body_encode(&compare->body, body);
    rf_buf_append_slice(&compare->body, body->rows);
    if (compare->body.failed) {
        rf_compare_stop(control, compare, "not enough memory");
        return;
    }
    count_question(control, body);
    control->stats.compare_bytes_sent += compare->body.size;
    bool               rows = body->kind == RF_COMPARE_ROWS;
    struct rf_message *message = rf_control_send(
        control, compare->partner, rows ? RF_MSG_ROWS : RF_MSG_COMPARE, &compare->body);
    compare->survey.number++;
    compare->request_id = rf_survey_tag(&compare->survey, 0);
    rf_witness_stamp(control, message);
    message->request_id = compare->request_id;
    compare->overtaken_us = 0;
    compare->initiator.answered = answered;
    compare->due_us = control->now.mono_us + compare->initiator.timeout_us;
}

static const char *describe(uint8_t status)
{
    return status == RF_COMPARE_OTHER     ? "the partner has another map still, or not this table"
           : status == RF_COMPARE_AHEAD   ? "this node's clock is ahead of the partner's"
           : status == RF_COMPARE_NO_VOTE ? "the partner has lost rows itself"
           : status == RF_COMPARE_DIFFERS ? "the partner has another map of the cluster"
           : status == RF_COMPARE_EARLY
               ? "the partner finishes writes that began before its map changed"
           : status == RF_COMPARE_BUSY ? "the partner is busy with other comparisons, or paused"
                                       : "the partner's store could not answer";
}

bool rf_compare_gives_nothing(struct rf_control *control, const struct rf_compare *compare,
                              uint64_t partner)
{
    return compare->initiator.lost || !rf_members_can_answer(&control->members, partner);
}

/* The session whose open question the message answers; NULL: there is none. */
static struct rf_compare *find_initiator(const struct rf_control *control,
                                         const struct rf_message *message)
{
    struct rf_compare *compare = control->repair.initiators;
    while (compare != NULL &&
           (compare->initiator.answered == NULL || message->from != compare->partner ||
            message->request_id != compare->request_id)) {
        compare = compare->initiator.sibling;
    }
    return compare;
}

void rf_compare_ack(struct rf_control *control, const struct rf_message *message)
{
    struct rf_compare     *compare = find_initiator(control, message);
    struct rf_compare_body body;
    if (compare == NULL || !rf_ok(rf_compare_body_decode(message->body, &body)) ||
        body.table != compare->table) {
        return;
    }
    rf_compare_answer *answered = compare->initiator.answered;
    compare->initiator.answered = NULL;
    compare->due_us = control->now.mono_us + compare->initiator.timeout_us;
    if (body.status == RF_COMPARE_DIFFERS) {
        rf_maps_differ(control, compare->partner);
    }
    compare->initiator.lost = body.status == RF_COMPARE_NO_VOTE;
    compare->initiator.unmerged = message->accepted_ms != 0 && !message->merged;
    if (body.status != RF_COMPARE_DONE && body.status != RF_COMPARE_LOWER) {
        rf_compare_stop(control, compare, describe(body.status));
        return;
    }
    if (body.rows.size != 0 && rf_compare_is_overtaken(control, compare)) {
        rf_compare_stop(control, compare, "the partner has not answered in time");
        return;
    }
    rf_compare_keep_rows(compare, message, body.rows);
    answered(control, compare, &body);
}

/* ---- Spans that differ -------------------------------------------------------------------- */

/* @param n 0: the next work. False: there is not so much. */
static bool peek_work(const struct rf_compare *compare, size_t n, struct work *ret_work)
{
    size_t from_end = (n + 1) * sizeof(*ret_work);
    if (compare->initiator.work.size < from_end) {
        return false;
    }
    memcpy(ret_work, compare->initiator.work.data + compare->initiator.work.size - from_end,
           sizeof(*ret_work));
    return true;
}

static void drop_work(struct rf_compare *compare, size_t n)
{
    rf_assert(n * sizeof(struct work) <= compare->initiator.work.size);
    compare->initiator.work.size -= n * sizeof(struct work);
}

void rf_compare_add_work(struct rf_compare *compare, struct rf_span span, uint64_t rows)
{
    struct work work = {span, rows};
    rf_assert(span.first <= span.last);
    rf_buf_append(&compare->initiator.work, &work, sizeof(work));
}

static void next_batch(struct rf_control *control, struct rf_compare *compare);

static bool has_groups(const struct rf_control *control, const struct rf_compare *compare)
{
    return rf_has_groups(rf_survey_groups(control, compare->table));
}

/* Has one part of a span most of its rows? They are probably those of one group, which each further cut would read again. */
static bool is_lopsided(struct rf_sum part, struct rf_slice all)
{
    return part.rows > rf_sums_total(all).rows / 2;
}

static void got_sums(struct rf_control *control, struct rf_compare *compare,
                     const struct rf_compare_body *answer)
{
    struct rf_slice spans = rf_buf_slice(&compare->spans);
    struct rf_slice own = rf_buf_slice(&compare->sums);
    if (answer->sums.size != own.size) {
        rf_compare_stop(control, compare, describe(RF_COMPARE_FAILED));
        return;
    }
    for (uint32_t i = (uint32_t)(own.size / RF_SUM_SIZE); i-- > 0;) {
        struct rf_sum here = rf_sum_at(own, i);
        struct rf_sum there = rf_sum_at(answer->sums, i);
        if (there.rows == RF_SUM_LOST) {
            rf_compare_stop(control, compare, describe(RF_COMPARE_NO_VOTE));
            return;
        }
        if (here.rows != there.rows || here.checks != there.checks) {
            uint64_t rows = here.rows > there.rows ? here.rows : there.rows;
            if (rows > compare->initiator.batch && has_groups(control, compare) &&
                (rows == here.rows ? is_lopsided(here, own) : is_lopsided(there, answer->sums))) {
                rows = compare->initiator.batch; /* its ids are listed, and end in that group */
            }
            rf_compare_add_work(compare, rf_span_at(spans, i), rows);
        }
    }
    rf_compare_rest(control, compare, next_batch);
}

static void summed(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare     *compare = survey->context;
    struct rf_compare_body body = {.kind = RF_COMPARE_SPANS};
    if (survey->failed) {
        rf_compare_stop(control, compare, "the store could not add up its rows");
        return;
    }
    rf_buf_clear(&compare->sums);
    rf_buf_append_slice(&compare->sums, rf_buf_slice(&survey->found));
    body.spans = rf_buf_slice(&compare->spans);
    rf_compare_ask(control, compare, &body, got_sums);
}

/* Asks for the sums of the parts of a span. */
static void cut(struct rf_control *control, struct rf_compare *compare, struct rf_span span)
{
    uint64_t step = (span.last - span.first) / CUTS + 1;
    rf_assert(span.first < span.last);
    rf_buf_clear(&compare->spans);
    for (uint64_t first = span.first;; first += step) {
        bool last = span.last - first < step;
        rf_span_encode(&compare->spans,
                       (struct rf_span){first, last ? span.last : first + (step - 1)});
        if (last) {
            break;
        }
    }
    rf_compare_add_up(control, compare, RF_SUM_PARTS, summed);
}

/* ---- Ids and rows ------------------------------------------------------------------------- */

/* After a batch whose rows fitted into one message, the next is as large as promises to fill three quarters of one, since comparing
 * again costs more than a smaller message. */
static void adjust_batch(const struct rf_control *control, struct rf_initiator *self)
{
    uint64_t full = (uint64_t)rf_compare_max_bytes(control, RF_COMPARE_BYTES) / 4 * 3;
    uint64_t next = self->more               ? self->batch / 4
                    : self->moved * 2 > full ? self->batch * full / self->moved
                                             : (uint64_t)self->batch * 2;
    next = next == 0 ? 1 : next;
    self->batch = next < rf_compare_max_ids(control) ? (uint32_t)next : rf_compare_max_ids(control);
}

/* The span has too many rows for a batch, so it is cut next. The group in which they ended is compared by itself. */
static void divide_work(struct rf_compare *compare, struct rf_span span)
{
    uint64_t token = compare->initiator.crowded;
    drop_work(compare, 1);
    if (!compare->initiator.has_crowded || token < span.first || token > span.last) {
        rf_compare_add_work(compare, span, compare->initiator.batch + 1);
        return;
    }
    if (token != span.last) {
        rf_compare_add_work(compare, (struct rf_span){token + 1, span.last}, UINT32_MAX);
    }
    rf_compare_add_work(compare, (struct rf_span){token, token}, UINT32_MAX);
    if (token != span.first) {
        rf_compare_add_work(compare, (struct rf_span){span.first, token - 1}, UINT32_MAX);
    }
}

/* When the rows did not fit into one message, the spans are compared again in smaller batches. A slice has ended with them instead. */
static void end_batch(struct rf_control *control, struct rf_compare *compare)
{
    size_t n = compare->spans.size / RF_SPAN_SIZE;
    rf_assert(n != 0);
    if (compare->initiator.is_slice) {
        drop_work(compare, rf_compare_pass_slice(compare) ? 0 : 1);
    } else if (!compare->initiator.more) {
        drop_work(compare, n);
    } else if (n == 1) {
        divide_work(compare, rf_span_at(rf_buf_slice(&compare->spans), 0));
    }
    adjust_batch(control, &compare->initiator);
    rf_compare_rest(control, compare, next_batch);
}

/* One side has more ids or rows than fit. @param key with the token, where they ended; empty: not known. False: the conversation has ended. */
static bool note_more(struct rf_control *control, struct rf_compare *compare, uint64_t token,
                      struct rf_slice key)
{
    compare->initiator.more = true;
    compare->initiator.has_crowded = key.size != 0 && has_groups(control, compare);
    compare->initiator.crowded = token;
    return !compare->initiator.is_slice || rf_compare_end_slice_at(control, compare, key);
}

static void sent_rows(struct rf_control *control, struct rf_compare *compare,
                      const struct rf_compare_body *answer)
{
    (void)answer;
    end_batch(control, compare);
}

/* The rows that the partner wants, as far as they are still the newest. */
static void got_wanted(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare     *compare = survey->context;
    struct rf_compare_body body = {.kind = RF_COMPARE_ROWS, .rows = rf_buf_slice(&survey->found)};
    if (survey->failed || survey->lost) {
        rf_compare_stop(control, compare, "the store could not read its rows");
        return;
    }
    if (survey->more &&
        !note_more(control, compare, survey->next_token, rf_buf_slice(&survey->next_key))) {
        return;
    }
    compare->initiator.moved =
        body.rows.size > compare->initiator.moved ? body.rows.size : compare->initiator.moved;
    rf_repair_count(control, compare, body.rows, true);
    rf_compare_ask(control, compare, &body, sent_rows);
}

static void send_wanted(struct rf_control *control, struct rf_compare *compare)
{
    if (compare->wanted.failed) {
        rf_compare_stop(control, compare, "not enough memory");
    } else if (compare->wanted.size == 0) {
        end_batch(control, compare);
    } else {
        rf_compare_list_rows(control, compare, rf_buf_slice(&compare->wanted), got_wanted);
    }
}

static void applied(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare *compare = survey->context;
    if (survey->failed) {
        rf_compare_stop(control, compare, "the store could not take the partner's rows");
        return;
    }
    send_wanted(control, compare);
}

void rf_compare_exchange(struct rf_control *control, struct rf_compare *compare,
                         const struct rf_compare_body *answer)
{
    struct rf_slice ids = rf_buf_slice(&compare->survey.found);
    rf_buf_clear(&compare->wanted);
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i++) {
        if (rf_bit_at(answer->wanted, i)) {
            rf_row_id_encode(&compare->wanted, rf_row_id_at(ids, i));
        }
    }
    rf_repair_count(control, compare, answer->rows, false);
    compare->initiator.more = false;
    if (answer->more && !note_more(control, compare, answer->through, answer->keys.last)) {
        return;
    }
    compare->initiator.moved = answer->rows.size;
    if (answer->rows.size == 0) {
        send_wanted(control, compare);
        return;
    }
    rf_survey_apply(control, &compare->survey, compare->table, compare->rows, compare->frame,
                    applied);
}

static void got_ids(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare     *compare = survey->context;
    struct rf_compare_body body = {.kind = RF_COMPARE_IDS, .spans = rf_buf_slice(&compare->spans)};
    if (survey->failed || survey->lost) {
        rf_compare_stop(control, compare, "the store could not list its rows");
        return;
    }
    if (survey->more) { /* more than when they were counted */
        (void)note_more(control, compare, survey->next_token, rf_buf_slice(&survey->next_key));
        end_batch(control, compare);
        return;
    }
    rf_row_ids_sort(&survey->found);
    body.ids = rf_buf_slice(&survey->found);
    rf_compare_ask(control, compare, &body, rf_compare_exchange);
}

/* Compares the ids of as many spans as have few rows together, or cuts one that has too many. */
static void next_batch(struct rf_control *control, struct rf_compare *compare)
{
    struct work work;
    uint64_t    rows = 0;
    rf_assert(compare->initiator.batch >= 1 && compare->initiator.batch <= RF_COMPARE_IDS_MAX);
    compare->initiator.began_us = control->now.mono_us;
    if (compare->initiator.work.failed) {
        rf_compare_stop(control, compare, "not enough memory");
        return;
    }
    if (!peek_work(compare, 0, &work)) {
        compare->initiator.equal(control, compare);
        return;
    }
    if (work.rows > compare->initiator.batch && work.span.first != work.span.last) {
        drop_work(compare, 1);
        cut(control, compare, work.span);
        return;
    }
    uint64_t last = 0;
    size_t   n = 0;
    compare->initiator.is_slice = work.span.first == work.span.last && has_groups(control, compare);
    rf_buf_clear(&compare->spans);
    do {
        rows += work.rows;
        last = work.span.last;
        rf_span_encode(&compare->spans, work.span);
    } while (!compare->initiator.is_slice && peek_work(compare, ++n, &work) &&
             work.span.first > last && rows + work.rows <= compare->initiator.batch);
    if (compare->spans.failed) {
        rf_compare_stop(control, compare, "not enough memory");
    } else if (compare->initiator.is_slice) {
        rf_compare_slice(control, compare);
    } else {
        rf_compare_list_ids(control, compare, rf_compare_max_ids(control), got_ids);
    }
}

/* All partners of a node that was away find the same differences at the same time. Each conversation begins at another place
 * of the ring, so that they do not send the same rows. */
static void begin_anywhere(struct rf_control *control, struct rf_compare *compare)
{
    struct rf_slice all = rf_buf_slice(&compare->initiator.work);
    struct rf_buf   turned = {0};
    size_t          n = all.size / sizeof(struct work);
    if (n < 2 || compare->initiator.work.failed) {
        return;
    }
    size_t at = (size_t)rf_rng_below(&control->rng, n) * sizeof(struct work);
    rf_buf_append(&turned, all.data + at, all.size - at);
    rf_buf_append(&turned, all.data, at);
    rf_buf_fini(&compare->initiator.work);
    compare->initiator.work = turned;
}

void rf_compare_reconcile(struct rf_control *control, struct rf_compare *compare,
                          rf_compare_step *equal)
{
    compare->initiator.equal = equal;
    begin_anywhere(control, compare);
    next_batch(control, compare);
}
