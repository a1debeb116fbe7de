/* The side that answers. One question at a time for each partner; a new one replaces the former. */
#include "core/control/machine.h"
#include "format/codec.h"
#include "format/restored.h"

#define ANSWER_US 60000000u /* a question is given up when the store has not answered for so long */
#define COPY_BYTES_MIN (32u * 1024)
#define SUM_STEP_BYTES (4u << 20) /* that the sum of a copy reads between two checks of its count */
#define PACE_MAX_US                                                                                \
    4000000u /* an answer waits no longer for bandwidth: who asks must not give up */

/* Sends the answer that is in `body`. */
static void send_answer(struct rf_control *control, struct rf_compare *compare)
{
    struct rf_message request = {.link = compare->responder.link};
    rf_assert(compare->used && !compare->survey.asking);
    bool               rows = compare->responder.kind == RF_COMPARE_ROWS;
    struct rf_message *message = rf_control_answer(
        control, &request, rows ? RF_MSG_ROWS_ACK : RF_MSG_COMPARE_ACK, &compare->body);
    message->request_id = compare->request_id;
    message->body_end = compare->rows;
    rf_witness_add_to_message(control, message);
    control->stats.compare_bytes_sent += compare->body.size + compare->rows.size;
    compare->rows = rf_slice(NULL, 0);
    compare->responder.send_us = 0;
    compare->used = false;
    control->repair.n_served--;
}

static void answer(struct rf_control *control, struct rf_compare *compare,
                   struct rf_compare_body *body)
{
    rf_assert(compare->used);
    rf_assert(body->status <= RF_COMPARE_EARLY);
    body->kind = compare->responder.kind;
    body->table = compare->table;
    rf_buf_clear(&compare->body);
    rf_compare_body_encode(&compare->body, body);
    rf_survey_stop(&compare->survey);
    rf_compare_drop_rows(compare);
    compare->rows = body->rows; /* in survey.found, until the next question */
    if (control->now.mono_us >= compare->responder.send_us) {
        send_answer(control, compare);
    }
}

static void refuse(struct rf_control *control, struct rf_compare *compare,
                   enum rf_compare_status status)
{
    struct rf_compare_body body = {.status = (uint8_t)status};
    answer(control, compare, &body);
}

/* The last step of most questions. */
static void done(struct rf_control *control, struct rf_survey *survey)
{
    refuse(control, survey->context, survey->failed ? RF_COMPARE_FAILED : RF_COMPARE_DONE);
}

/* ---- Are we equal in these ranges? -------------------------------------------------------- */

static void raised(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare     *compare = survey->context;
    struct rf_compare_body body = {.sums = rf_buf_slice(&compare->wanted)};
    rf_repair_note_answer(control, compare);
    /* When all is equal, no question follows. With more partners than slots, the next partner reuses this slot, which is in the cache. */
    bool is_over = compare->sums.size == RF_SUM_SIZE && compare->places.size != 0;
    if (is_over && control->repair.n_pairs > RF_SERVED_MAX) {
        compare->due_us = 0;
    }
    answer(control, compare, &body);
}

/* Keeps the places of the ranges whose sums are equal, and puts the sums to be answered into `wanted`. */
static void judge(struct rf_compare *compare, struct rf_slice own)
{
    struct rf_slice asked = rf_buf_slice(&compare->sums);
    struct rf_sum   total = rf_sums_total(own);
    uint32_t        n = (uint32_t)(own.size / RF_SUM_SIZE);
    size_t          kept = 0;
    rf_assert(asked.size == RF_SUM_SIZE ||
              (asked.size == own.size && compare->places.size / 4 == n));
    rf_buf_clear(&compare->wanted);
    if (asked.size == RF_SUM_SIZE) {
        rf_sum_encode(&compare->wanted, total);
        compare->places.size = rf_sum_equal(total, rf_sum_at(asked, 0)) ? compare->places.size : 0;
        return;
    }
    rf_buf_append_slice(&compare->wanted, own);
    for (uint32_t i = 0; i < n; i++) {
        if (rf_sum_equal(rf_sum_at(own, i), rf_sum_at(asked, i))) {
            memmove(compare->places.data + kept, compare->places.data + (size_t)i * 4, 4);
            kept += 4;
        }
    }
    compare->places.size = kept;
}

static void summed(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare *compare = survey->context;
    if (survey->failed) {
        refuse(control, compare, RF_COMPARE_FAILED);
        return;
    }
    judge(compare, rf_buf_slice(&survey->found));
    if (compare->places.size == 0) {
        raised(control, survey);
    } else {
        rf_compare_raise(control, compare, rf_buf_slice(&compare->places), raised);
    }
}

/* A1: a comparison begins at the lower mark of both sides. */
static void marked(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare *compare = survey->context;
    struct rf_slice    places = rf_buf_slice(&compare->places);
    uint64_t           lowest = UINT64_MAX;
    if (survey->failed) {
        refuse(control, compare, RF_COMPARE_FAILED);
        return;
    }
    rf_repair_note_marks(control, compare->table, compare->partner, rf_buf_slice(&survey->found));
    compare->responder.ticket_table = compare->table;
    compare->responder.ticket_to = compare->window.to;
    for (size_t at = 0; at < places.size; at += 4) {
        size_t place = rf_load_le(places.data + at, 4);
        rf_assert(place < survey->found.size / 8);
        uint64_t mark = rf_load_le(survey->found.data + place * 8, 8);
        lowest = mark < lowest ? mark : lowest;
    }
    if (lowest < compare->window.from) {
        struct rf_compare_body body = {.status = RF_COMPARE_LOWER, .window = {lowest, lowest}};
        answer(control, compare, &body);
        return;
    }
    rf_compare_add_up(control, compare,
                      compare->sums.size == RF_SUM_SIZE ? RF_SUM_ALL : RF_SUM_EACH, summed);
}

/* Chooses the ranges that the question names. False: there are no such, or no memory. @param places none: all */
static bool choose(struct rf_compare *compare, struct rf_shared shared, struct rf_slice places)
{
    uint32_t n = places.size == 0 ? shared.n : (uint32_t)(places.size / 4);
    rf_buf_clear(&compare->places);
    rf_buf_clear(&compare->spans);
    for (uint32_t i = 0; i < n; i++) {
        uint32_t place =
            places.size == 0 ? i : (uint32_t)rf_load_le(places.data + (size_t)i * 4, 4);
        if (place >= shared.n) {
            return false;
        }
        rf_compare_choose(compare, shared, place);
    }
    return n != 0 && !compare->places.failed && !compare->spans.failed;
}

static void compare_ranges(struct rf_control *control, struct rf_compare *compare,
                           const struct rf_compare_body *body)
{
    struct rf_shared shared = rf_repair_shared(control, compare->table, compare->partner);
    if (rf_shared_digest(shared) != body->digest || !choose(compare, shared, body->places)) {
        refuse(control, compare, RF_COMPARE_OTHER);
        return;
    }
    /* Both sides may have the same error, which the other members have measured. */
    int64_t  error_ms = control->clock_watch.verdict.ahead_ms;
    uint64_t now_ms = rf_clock_at_base_ms(
        rf_clock_base_ms(control->now) - (error_ms > 0 ? error_ms : 0), control->now);
    if (body->window.to > rf_hlc_make(now_ms, 0)) { /* A3 */
        refuse(control, compare, RF_COMPARE_AHEAD);
        return;
    }
    if (body->kind == RF_COMPARE_EQUAL) {
        bool current = compare->responder.ticket_table == compare->table &&
                       compare->responder.ticket_to == compare->window.to;
        if (current) {
            rf_compare_raise(control, compare, rf_buf_slice(&compare->places), done);
        } else {
            refuse(control, compare, RF_COMPARE_DONE); /* the next comparison raises them */
        }
        return;
    }
    if (body->sums.size != RF_SUM_SIZE && body->sums.size != compare->spans.size) {
        refuse(control, compare, RF_COMPARE_FAILED);
        return;
    }
    rf_buf_clear(&compare->sums);
    rf_buf_append_slice(&compare->sums, body->sums);
    rf_compare_ask_marks(control, compare, marked);
}

/* ---- What are your sums? ------------------------------------------------------------------ */

static void summed_spans(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare_body body = {.status = survey->failed ? RF_COMPARE_FAILED : RF_COMPARE_DONE,
                                   .sums = rf_buf_slice(&survey->found)};
    answer(control, survey->context, &body);
}

/* ---- Which rows do you want, and which have you besides? ---------------------------------- */

/* An answer that says whether the survey has left rows out, and with key groups where it has ended. */
static struct rf_compare_body reach_of(const struct rf_control *control,
                                       const struct rf_compare *compare)
{
    const struct rf_survey *survey = &compare->survey;
    struct rf_compare_body  body = {.more = survey->more};
    if (survey->more && rf_has_groups(rf_survey_groups(control, compare->table))) {
        body.through = survey->next_token;
        body.keys.last = rf_buf_slice(&survey->next_key);
        body.more = body.keys.last.size == 0 ||
                    !rf_slice_eq(body.keys.last, rf_buf_slice(&compare->last_key));
    }
    return body;
}

static void got_rows(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare     *compare = survey->context;
    struct rf_compare_body body = reach_of(control, compare);
    body.wanted = rf_buf_slice(&compare->wanted);
    body.rows = rf_buf_slice(&survey->found);
    if (survey->failed || survey->lost) {
        refuse(control, compare, survey->lost ? RF_COMPARE_NO_VOTE : RF_COMPARE_FAILED);
        return;
    }
    rf_repair_count(control, compare, body.rows, true);
    answer(control, compare, &body);
}

/* The ids of one key. */
struct group {
    uint32_t first, end; /* places in the list */
    uint64_t newest;     /* clock; 0: there are none */
};

static struct group next_group(struct rf_slice ids, uint32_t at, uint64_t item)
{
    struct group group = {at, at, 0};
    rf_assert(at <= ids.size / RF_ROW_ID_SIZE);
    while (group.end < ids.size / RF_ROW_ID_SIZE && rf_row_id_at(ids, group.end).item == item) {
        group.newest = rf_row_id_at(ids, group.end++).hlc;
    }
    return group;
}

static bool has_id(struct rf_slice ids, const struct group *group, struct rf_row_id id)
{
    for (uint32_t i = group->first; i < group->end; i++) {
        if (rf_row_id_compare(rf_row_id_at(ids, i), id) == 0) {
            return true;
        }
    }
    return false;
}

/* Does one side miss the row? Not when it has a newer one; a set of siblings may have values that the newer one has not. */
static bool is_missed(struct rf_slice ids, const struct group *group, struct rf_row_id id,
                      bool siblings)
{
    return (siblings || group->newest <= id.hlc) && !has_id(ids, group, id);
}

/* Goes through both lists: `wanted` gets a bit for each id that is missed here, ret_missed the ids of rows that are missed
 * there. */
static void match(struct rf_compare *compare, struct rf_slice here, struct rf_slice there,
                  bool siblings, struct rf_buf *ret_missed)
{
    uint32_t     n_here = (uint32_t)(here.size / RF_ROW_ID_SIZE);
    uint32_t     n_there = (uint32_t)(there.size / RF_ROW_ID_SIZE);
    struct group own = {0};
    struct group other = {0};
    rf_assert(here.size % RF_ROW_ID_SIZE == 0 && there.size % RF_ROW_ID_SIZE == 0);
    rf_buf_clear(&compare->wanted);
    for (uint32_t i = 0; i < n_there; i += 8) {
        rf_put_u8(&compare->wanted, 0);
    }
    while ((own.end < n_here || other.end < n_there) && !compare->wanted.failed) {
        uint64_t item = own.end < n_here ? rf_row_id_at(here, own.end).item : UINT64_MAX;
        uint64_t asked = other.end < n_there ? rf_row_id_at(there, other.end).item : UINT64_MAX;
        item = asked < item ? asked : item;
        own = next_group(here, own.end, item);
        other = next_group(there, other.end, item);
        rf_assert(own.end != own.first || other.end != other.first);
        for (uint32_t i = own.first; i < own.end; i++) {
            if (is_missed(there, &other, rf_row_id_at(here, i), siblings)) {
                rf_row_id_encode(ret_missed, rf_row_id_at(here, i));
            }
        }
        for (uint32_t i = other.first; i < other.end; i++) {
            bool missed = is_missed(here, &own, rf_row_id_at(there, i), siblings);
            compare->wanted.data[i / 8] |= (uint8_t)((unsigned)missed << (i % 8));
        }
    }
}

static void answer_ids(struct rf_control *control, struct rf_compare *compare)
{
    struct rf_buf missed = {0};
    rf_row_ids_sort(&compare->survey.found);
    match(compare, rf_buf_slice(&compare->survey.found), rf_buf_slice(&compare->sums),
          rf_view_table_by_id(control->view, compare->table)->keeps_siblings, &missed);
    if (compare->wanted.failed || missed.failed) {
        refuse(control, compare, RF_COMPARE_FAILED);
    } else if (missed.size == 0) {
        struct rf_compare_body body = {.wanted = rf_buf_slice(&compare->wanted)};
        answer(control, compare, &body);
    } else {
        rf_compare_list_rows(control, compare, rf_buf_slice(&missed), got_rows);
    }
    rf_buf_fini(&missed);
}

static void got_ids(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare     *compare = survey->context;
    struct rf_compare_body body = reach_of(control, compare);
    struct rf_slice        asked = rf_buf_slice(&compare->sums);
    if (survey->failed || survey->lost) {
        refuse(control, compare, survey->lost ? RF_COMPARE_NO_VOTE : RF_COMPARE_FAILED);
    } else if (body.more) {
        answer(control, compare, &body);
    } else if (compare->responder.has_sum) {
        bool is_equal =
            rf_sum_equal(rf_row_ids_sum(rf_buf_slice(&survey->found)), rf_sum_at(asked, 0));
        body.sums = is_equal ? rf_slice(NULL, 0) : asked;
        answer(control, compare, &body);
    } else {
        answer_ids(control, compare);
    }
}

/* Keeps the spans and keys of a question, and its ids or their sum. False: there is no memory, and it is refused. */
static bool keep_question(struct rf_control *control, struct rf_compare *compare,
                          const struct rf_compare_body *body)
{
    compare->responder.has_sum = body->sums.size != 0 && body->kind != RF_COMPARE_RECORDS;
    rf_buf_set(&compare->sums, compare->responder.has_sum ? body->sums : body->ids);
    rf_buf_set(&compare->spans, body->spans);
    rf_buf_set(&compare->after_key, body->keys.after);
    rf_buf_set(&compare->last_key, body->keys.last);
    if (compare->sums.failed || compare->spans.failed || compare->after_key.failed ||
        compare->last_key.failed) {
        refuse(control, compare, RF_COMPARE_FAILED);
        return false;
    }
    return true;
}

static void ask_ids(struct rf_control *control, struct rf_compare *compare,
                    const struct rf_compare_body *body)
{
    uint32_t max_ids = body->bytes / RF_ROW_ID_SIZE;
    if (keep_question(control, compare, body)) {
        rf_compare_list_ids(control, compare, max_ids != 0 ? max_ids : rf_compare_max_ids(control),
                            got_ids);
    }
}

/* ---- Give me what I have not -------------------------------------------------------------- */

/* The first id with this item hash or a higher one. */
static uint32_t seek_id(struct rf_slice ids, uint64_t item)
{
    uint32_t low = 0;
    uint32_t high = (uint32_t)(ids.size / RF_ROW_ID_SIZE);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        bool     below = rf_row_id_at(ids, middle).item < item;
        low = below ? middle + 1 : low;
        high = below ? high : middle;
    }
    return low;
}

/* The table whose rows are copied. */
static uint64_t copied_table(const struct rf_compare *compare)
{
    return compare->responder.kind == RF_COMPARE_RECORDS ? RF_TABLE_IDEMPOTENCY : compare->table;
}

/* Notes in the answer up to where `found` has all rows, although there are more. The rows of a key group share a token, and so do the
 * records of an item or a group. So these go on behind a key. False: no memory. */
static bool note_through(const struct rf_control *control, struct rf_compare *compare,
                         struct rf_compare_body *body)
{
    struct rf_row   row = {0};
    struct rf_slice rows = rf_buf_slice(&compare->survey.found);
    bool            records = compare->responder.kind == RF_COMPARE_RECORDS;
    while (rows.size != 0 && rf_ok(rf_row_decode(&rows, &row))) {
        /* to the last row */
    }
    body->through = rf_survey_token(control, copied_table(compare), &row);
    if (records || rf_has_groups(rf_survey_groups(control, compare->table))) {
        rf_buf_set(&compare->last_key, row.key);
        body->keys.last = rf_buf_slice(&compare->last_key);
        return !compare->last_key.failed;
    }
    return true;
}

/* Removes from `found` what who asks has already, or something newer, and rows of other shares. `wanted` gets a bit for each
 * of its ids up to the token `through` of whose key there is nothing here. With key groups, only who asks knows which ids lie so far. */
static void keep_missing(struct rf_control *control, struct rf_compare *compare, uint64_t through)
{
    struct rf_buf              *found = &compare->survey.found;
    struct rf_slice             ids = rf_buf_slice(&compare->sums);
    struct rf_slice             rows = rf_buf_slice(found);
    struct rf_row               row;
    struct rf_share             share = compare->survey.share;
    const struct rf_key_groups *groups = rf_survey_groups(control, copied_table(compare));
    bool siblings = rf_view_table_by_id(control->view, compare->table)->keeps_siblings;
    rf_buf_clear(&compare->wanted);
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i += 8) {
        rf_put_u8(&compare->wanted, 0);
    }
    if (compare->wanted.failed) {
        return;
    }
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i++) {
        bool judged = rf_has_groups(groups) || rf_row_id_at(ids, i).item <= through;
        compare->wanted.data[i / 8] |= (uint8_t)((unsigned)judged << (i % 8));
    }
    if (ids.size == 0 && share.of <= control->config.n_partitions) {
        return; /* all rows are missing, and all are of the share */
    }
    found->size = 0;
    while (rows.size != 0) {
        const uint8_t *from = rows.data;
        if (!rf_ok(rf_row_decode(&rows, &row))) {
            break;
        }
        uint64_t         token = rf_survey_token(control, copied_table(compare), &row);
        struct rf_row_id id = rf_row_id_of(groups, token, &row);
        struct group     group = next_group(ids, seek_id(ids, id.item), id.item);
        for (uint32_t i = group.first; i < group.end; i++) {
            compare->wanted.data[i / 8] &= (uint8_t)~(1u << (i % 8));
        }
        if (rf_share_has(share, token) && is_missed(ids, &group, id, siblings)) {
            memmove(found->data + found->size, from, (size_t)(rows.data - from));
            found->size += (size_t)(rows.data - from);
        }
    }
}

static void refuse_copy(struct rf_control *control, struct rf_compare *compare)
{
    const struct rf_survey *survey = &compare->survey;
    refuse(control, compare,
           !survey->failed   ? RF_COMPARE_NO_VOTE
           : survey->differs ? RF_COMPARE_EARLY
                             : RF_COMPARE_FAILED);
}

/* When the bandwidth allows the next answer with rows. */
static uint64_t next_turn_us(const struct rf_control *control)
{
    uint64_t latest_us = control->now.mono_us + PACE_MAX_US;
    return control->repair.pace_us < latest_us ? control->repair.pace_us : latest_us;
}

static void got_copy(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare *compare = survey->context;
    uint32_t           n_partitions = control->config.n_partitions;
    if (survey->failed || survey->lost) {
        refuse_copy(control, compare);
        return;
    }
    if (survey->more && n_partitions > 1 && n_partitions > survey->share.of) {
        struct rf_compare_body body = {.more = true, .share = {n_partitions, 0}};
        answer(control, compare, &body);
        return;
    }
    struct rf_compare_body body = {
        .more = survey->more, .through = UINT64_MAX, .window = compare->window};
    bool goes_on = !survey->more || note_through(control, compare, &body);
    keep_missing(control, compare, body.through);
    if (compare->wanted.failed || !goes_on) {
        refuse(control, compare, RF_COMPARE_FAILED);
        return;
    }
    body.wanted = rf_buf_slice(&compare->wanted);
    body.rows = rf_buf_slice(&survey->found);
    compare->responder.send_us = body.rows.size == 0 ? 0 : next_turn_us(control);
    rf_repair_count(control, compare, body.rows, true);
    answer(control, compare, &body);
}

/* Who asks may have all rows already: then no list of them need travel. */
static void summed_copy(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare     *compare = survey->context;
    struct rf_sum          total = rf_sums_total(rf_buf_slice(&survey->found));
    struct rf_sum          asked = rf_sum_at(rf_buf_slice(&compare->sums), 0);
    struct rf_compare_body body = {.through = UINT64_MAX};
    if (survey->failed || total.rows == RF_SUM_LOST) {
        refuse_copy(control, compare);
        return;
    }
    if (total.rows != asked.rows || (uint32_t)total.checks != (uint32_t)asked.checks) {
        body.sums = rf_buf_slice(&compare->sums);
    } else if (compare->responder.summed_bytes != 0) {
        /* The disk has read as much for the sum as it would for the rows themselves. */
        compare->responder.send_us = next_turn_us(control);
        rf_repair_charge(control, compare->responder.summed_bytes);
    }
    answer(control, compare, &body);
}

/* Clients wait while a message is read, encrypted or stored. So a message has no more rows than the bandwidth allows in 10 ms.
 * Smaller ones would not reach the bandwidth, since each costs two round trips and a sync of the log. With regions those trips are
 * long, so a message has twice as much. */
static uint32_t copy_bytes(const struct rf_control *control, uint64_t table)
{
    const struct rf_table *found = rf_view_table_by_id(control->view, table);
    uint64_t               bytes = control->config.repair_bandwidth /
                                   (found != NULL && found->side[0].regions.n > 1 ? 50 : 100);
    return bytes == 0 || bytes > RF_COMPARE_BYTES ? RF_COMPARE_BYTES
           : bytes < COPY_BYTES_MIN               ? COPY_BYTES_MIN
                                                  : (uint32_t)bytes;
}

/* The stores refuse this until they have the map of the layout, and then refuse all that was admitted with older maps (M7). The
 * records were preceded by PROMISES with the layout. */
static void scan_copied(struct rf_control *control, struct rf_compare *compare)
{
    bool               sums = compare->responder.has_sum;
    struct rf_store_op op = {.kind = RF_STORE_SCAN,
                             .table = copied_table(compare),
                             .layout = compare->responder.kind == RF_COMPARE_RECORDS
                                           ? 0
                                           : rf_repair_layout(control, compare->table),
                             .as.scan = {.gather = sums ? RF_GATHER_SUMS : RF_GATHER_ROWS,
                                         .window = RF_WINDOW_ALL,
                                         .ignore_losses = compare->responder.lost_too,
                                         .only_volatile = compare->responder.salvages,
                                         .spans = rf_buf_slice(&compare->spans)}};
    if (sums) {
        /* The asking node's few rows may be spread over gigabytes of ours. Once we have counted more rows than it has, the sums
         * are known to differ. summed_copy keeps their pace. */
        compare->survey.max_rows = rf_sum_at(rf_buf_slice(&compare->sums), 0).rows;
        op.as.scan.max_bytes = SUM_STEP_BYTES;
    } else {
        bool records = compare->responder.kind == RF_COMPARE_RECORDS;
        op.as.scan.max_bytes = rf_compare_max_bytes(
            control, records ? RF_COMPARE_BYTES : copy_bytes(control, compare->table));
    }
    rf_survey_scan(control, &compare->survey, &op, rf_compare_keys(compare),
                   sums ? summed_copy : got_copy);
}

static void got_promises(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_compare *compare = survey->context;
    if (survey->failed) {
        refuse(control, compare, survey->differs ? RF_COMPARE_EARLY : RF_COMPARE_NO_VOTE);
        return;
    }
    /* The ends of a window must be in order. A bound that is higher than the promises is safe. */
    struct rf_fence_done fenced = survey->fenced;
    compare->window = (struct rf_window){fenced.lost_hlc, fenced.highest_hlc > fenced.lost_hlc
                                                              ? fenced.highest_hlc
                                                              : fenced.lost_hlc};
    scan_copied(control, compare);
}

static void copy_rows(struct rf_control *control, struct rf_compare *compare,
                      const struct rf_compare_body *body)
{
    if (control->maps
            .is_volatile) { /* who gives rows must never serve with an older map again (M8, M9) */
        refuse(control, compare, RF_COMPARE_FAILED);
        return;
    }
    if (!keep_question(control, compare, body)) {
        return;
    }
    if (body->kind == RF_COMPARE_COPY) {
        compare->responder.summed_bytes = body->bytes;
        scan_copied(control, compare);
        return;
    }
    struct rf_store_op op = {.kind = RF_STORE_FENCE_BALLOTS,
                             .table = compare->table,
                             .layout = rf_repair_layout(control, compare->table)};
    rf_survey_ask(control, &compare->survey, &op, got_promises);
}

/* ---- Questions ---------------------------------------------------------------------------- */

/* The responder for the session in which the peer asks; NULL: too many others ask. */
static struct rf_compare *find_responder(struct rf_control *control, uint64_t partner,
                                         uint64_t request_id)
{
    struct rf_compare *free = NULL;
    for (uint32_t i = 0; i < RF_SERVED_MAX; i++) {
        struct rf_compare *compare = &control->repair.served[i];
        if (compare->partner == partner &&
            rf_survey_handle(compare->request_id) == rf_survey_handle(request_id)) {
            return compare;
        }
        if (!compare->used && (free == NULL || compare->due_us < free->due_us)) {
            free = compare;
        }
        if (compare->partner == 0) {
            break; /* neither this slot nor those behind it were ever used */
        }
    }
    return free;
}

static void take_rows(struct rf_control *control, struct rf_compare *compare,
                      const struct rf_message *message, struct rf_slice rows)
{
    rf_assert(compare->frame == NULL && rows.size != 0);
    rf_repair_count(control, compare, rows, false);
    rf_compare_keep_rows(compare, message, rows);
    rf_survey_apply(control, &compare->survey, compare->table, compare->rows, compare->frame, done);
}

/* Rows count only as the sequel to the row ids that this node has answered last. Then they were read after that answer. */
static bool are_rows_fresh(const struct rf_control *control, const struct rf_compare *compare,
                           const struct rf_message *message, uint64_t table)
{
    uint32_t later =
        rf_id_unpack(message->request_id).generation - rf_id_unpack(compare->request_id).generation;
    return compare->partner == message->from && compare->responder.link == message->link &&
           compare->table == table && compare->responder.kind == RF_COMPARE_IDS &&
           later <= INT32_MAX && !rf_compare_is_overtaken(control, compare);
}

static bool copies(const struct rf_compare_body *body)
{
    return body->kind == RF_COMPARE_COPY || body->kind == RF_COMPARE_RECORDS;
}

/* Answers the roll call of a member that gathers rows (streaming/gather.c). */
static void describe_snapshot(struct rf_control *control, struct rf_compare *compare,
                              bool misses_rows)
{
    struct rf_restored_table own =
        rf_restored_find(control->config.restored_tables, compare->table);
    struct rf_compare_body body = {.more = misses_rows,
                                   .digest = own.layout,
                                   .window = {0, own.kept_since_ms},
                                   .through = control->maps.map.epoch};
    answer(control, compare, &body);
}

static void begin(struct rf_control *control, struct rf_compare *compare,
                  const struct rf_message *message, const struct rf_compare_body *body,
                  bool misses_rows)
{
    if (rf_repair_table(control, body->table) == NULL) {
        refuse(control, compare, RF_COMPARE_OTHER);
    } else if (body->layout != rf_repair_layout(control, body->table)) {
        rf_maps_differ(control, compare->partner);
        refuse(control, compare, RF_COMPARE_DIFFERS);
    } else if (body->kind == RF_COMPARE_RANGES || body->kind == RF_COMPARE_EQUAL) {
        compare_ranges(control, compare, body);
    } else if (body->kind == RF_COMPARE_SPANS && body->spans.size != 0) {
        rf_buf_clear(&compare->spans);
        rf_buf_append_slice(&compare->spans, body->spans);
        rf_compare_add_up(control, compare, RF_SUM_PARTS, summed_spans);
    } else if (body->kind == RF_COMPARE_IDS && body->spans.size != 0) {
        ask_ids(control, compare, body);
    } else if (copies(body) && body->spans.size != 0) {
        copy_rows(control, compare, body);
    } else if (body->kind == RF_COMPARE_RESTORED) {
        describe_snapshot(control, compare, misses_rows);
    } else if (body->kind == RF_COMPARE_ROWS && body->rows.size != 0) {
        take_rows(control, compare, message, body->rows);
    } else if (body->kind == RF_COMPARE_LOST && body->spans.size == RF_SPAN_SIZE) {
        struct rf_span     span = rf_span_at(body->spans, 0);
        struct rf_store_op op = {.kind = RF_STORE_FORGET_MARKS,
                                 .table = compare->table,
                                 .as.forget_marks = {.peer = compare->partner, .tokens = span}};
        rf_survey_ask(control, &compare->survey, &op, done);
    } else {
        refuse(control, compare, RF_COMPARE_DONE);
    }
}

/* Answers without a conversation. */
static void answer_at_once(struct rf_control *control, const struct rf_message *message,
                           const struct rf_compare_body *question, enum rf_compare_status status)
{
    bool                   rows = question->kind == RF_COMPARE_ROWS;
    struct rf_compare_body says = {
        .kind = question->kind, .status = (uint8_t)status, .table = question->table};
    struct rf_buf *body = rf_control_body(control);
    if (body != NULL) {
        rf_compare_body_encode(body, &says); /* it has no rows */
        control->stats.compare_bytes_sent += body->size;
        struct rf_message *reply =
            rf_control_answer(control, message, rows ? RF_MSG_ROWS_ACK : RF_MSG_COMPARE_ACK, body);
        reply->request_id = message->request_id;
        rf_witness_add_to_message(control, reply);
    }
}

void rf_compare_stranger(struct rf_control *control, const struct rf_message *message)
{
    struct rf_compare_body body;
    bool question = message->kind == RF_MSG_COMPARE || message->kind == RF_MSG_ROWS;
    if (question && rf_ok(rf_compare_body_decode(message->body, &body))) {
        answer_at_once(control, message, &body, RF_COMPARE_DIFFERS);
    }
}

void rf_compare_refuse(struct rf_control *control, struct rf_compare *compare)
{
    if (compare->used) {
        compare->responder.send_us = 0;
        refuse(control, compare, RF_COMPARE_DIFFERS);
    }
}

void rf_compare_expire(struct rf_control *control, struct rf_compare *compare)
{
    if (compare->used && compare->responder.send_us != 0 &&
        control->now.mono_us >= compare->responder.send_us) {
        send_answer(control, compare);
    } else if (compare->used && compare->survey.asking &&
               compare->survey.answered_us + ANSWER_US > compare->due_us) {
        compare->due_us = compare->survey.answered_us + ANSWER_US;
    } else if (compare->used && control->now.mono_us >= compare->due_us) {
        rf_survey_stop(&compare->survey);
        rf_compare_drop_rows(compare);
        compare->used = false;
        control->repair.n_served--;
    }
}

void rf_compare_question(struct rf_control *control, const struct rf_message *message,
                         bool misses_rows)
{
    struct rf_compare_body body;
    struct rf_compare     *compare = find_responder(control, message->from, message->request_id);
    if (!rf_ok(rf_compare_body_decode(message->body, &body))) {
        return;
    }
    bool off = control->repair.paused || control->config.repair_interval_us == 0 ||
               rf_repair_awaits_fill(control, body.table, message->from);
    bool rebuilds =
        copies(&body) || body.kind == RF_COMPARE_LOST || body.kind == RF_COMPARE_RESTORED;
    if (compare == NULL || (off && !rebuilds) ||
        (body.kind == RF_COMPARE_ROWS && !are_rows_fresh(control, compare, message, body.table))) {
        answer_at_once(control, message, &body, RF_COMPARE_BUSY);
        return;
    }
    rf_assert(compare >= control->repair.served);
    rf_assert(compare < control->repair.served + RF_SERVED_MAX);
    rf_survey_stop(&compare->survey);
    rf_compare_drop_rows(compare);
    compare->responder.send_us = 0;
    control->repair.n_served += !compare->used;
    compare->used = true;
    compare->partner = message->from;
    compare->table = body.table;
    compare->window = body.window;
    compare->survey.share = body.share;
    compare->survey.max_rows = 0;
    compare->responder.kind = body.kind;
    compare->responder.lost_too = body.more;
    compare->responder.salvages = body.digest == RF_COPY_SALVAGES;
    compare->responder.link = message->link;
    compare->request_id = message->request_id;
    compare->overtaken_us = 0;
    compare->due_us = control->now.mono_us + ANSWER_US;
    begin(control, compare, message, &body, misses_rows);
}

void rf_compare_init_responders(struct rf_control *control)
{
    for (uint32_t i = 0; i < RF_SERVED_MAX; i++) {
        rf_survey_init(control, &control->repair.served[i].survey, &control->repair.served[i]);
    }
}
