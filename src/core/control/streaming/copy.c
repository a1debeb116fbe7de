/* Ranges with the same partners are one group, which is copied in chunks: the partners get the ids of the own rows there, and
 * give the rows that this node has not. The first partner gives one message, and that is the chunk. Its rows are own rows
 * then: the other partners are only asked whether they have the same, and normally give nothing.
 *
 * A partner can go on behind a token only when its rows come in the order of tokens, which they do within one partition. So
 * what does not fit into one answer is copied by partitions. */
#include "core/control/streaming/copy.h"

#include "core/control/machine.h"
#include "core/control/streaming/chunk.h"
#include "format/codec.h"

#define TIMEOUT_US (10u * RF_SECOND_US) /* doubled after a failed copy */
#define TIMEOUT_MAX_US (160u * RF_SECOND_US)
#define KEYED_ID_SIZE 48u /* with a usual key */
#define NARROW_GROUP 64u  /* a group is narrow if so many like it fit into the ranges */

static void next_chunk(struct rf_control *control, struct rf_copy *copy);
static void end_chunk(struct rf_control *control, struct rf_copy *copy);
static void replace_left(struct rf_control *control, struct rf_copy *copy);
static void ask_partner(struct rf_control *control, struct rf_copy *copy);
static void begin_talk(struct rf_control *control, struct rf_copy *copy, uint64_t partner);

static struct rf_copy *copy_of(const struct rf_survey *survey)
{
    const struct rf_compare *session = survey->context;
    return session->initiator.context;
}

static void step_begins(struct rf_control *control, struct rf_copy *copy)
{
    copy->due_us = control->now.mono_us + copy->timeout_us;
}

static void finish(struct rf_control *control, struct rf_copy *copy, uint64_t partner,
                   const char *why)
{
    rf_assert(copy->busy && !copy->talk.used);
    rf_survey_stop(&copy->talk.survey);
    copy->busy = false;
    copy->waits_for = partner;
    copy->timeout_us = why == NULL ? TIMEOUT_US : copy->timeout_us;
    copy->end(control, copy, why);
}

/* ---- Forgotten deletes ---------------------------------------------------------------------- */

static void replaced(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_copy *copy = copy_of(survey);
    rf_assert(copy->busy);
    if (survey->failed) {
        finish(control, copy, 0,
               "local storage could not remove a row that the other replicas have deleted");
        return;
    }
    replace_left(control, copy);
}

static bool copies_siblings(const struct rf_control *control, const struct rf_copy *copy)
{
    return !copy->work.records &&
           rf_view_table_by_id(control->view, copy->work.table)->keeps_siblings;
}

/* Deletes up to this version may be forgotten; 0: none. A restore brings old rows that the partners may not have yet, and no deletes.
 * Nor is a delete purged beside an unfilled owner, but a volatile engine forgets it in a crash. */
static uint64_t forgotten_up_to(const struct rf_control *control, const struct rf_copy *copy)
{
    const struct rf_table *table = rf_view_table_by_id(control->view, copy->work.table);
    bool     keeps_all = table->restoring || (copy->sources.has_unfilled && !table->is_volatile);
    uint64_t grace_ms = keeps_all ? 0 : table->tombstone_grace_ms;
    uint64_t now_ms = rf_clock_agreed_ms(&control->clock_watch.verdict, control->now);
    uint64_t floor =
        grace_ms == 0 || now_ms <= grace_ms ? 0 : rf_hlc_make(now_ms - grace_ms, 0) - 1;
    uint64_t lost_ms = (control->now.mono_us - copy->work.outdated_us) / 1000;
    if (copy->work.outdated_us != 0 && lost_ms < grace_ms && lost_ms < now_ms) {
        floor = rf_hlc_make(now_ms - lost_ms, 0) - 1;
    }
    return floor < copy->work.max_hlc ? floor : copy->work.max_hlc;
}

/* The sources of a chunk have every acknowledged write, but a failed write may be on any other owner. That owner would spread the value
 * while the tombstone spreads too. So all owners are asked before a row is replaced. Returns false if all have answered. */
static bool await_confirmation(struct rf_control *control, struct rf_copy *copy)
{
    bool     can_ask = false;
    uint64_t partner =
        rf_sources_unconfirmed(&copy->sources, &control->members, control->view->ring, &can_ask);
    if (can_ask) {
        begin_talk(control, copy, partner);
    } else if (partner != 0) {
        finish(control, copy, partner, "it must confirm that old rows were deleted");
    }
    return partner != 0;
}

static void got_left(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_copy *copy = copy_of(survey);
    struct rf_buf   made = {0};
    struct rf_slice rows = rf_buf_slice(&survey->found);
    struct rf_row   row;
    rf_assert(copy->busy);
    if (survey->failed ||
        !rf_forgotten_replace(&copy->forgotten, copies_siblings(control, copy), rows, &made)) {
        rf_buf_fini(&made);
        finish(control, copy, 0,
               survey->failed ? "local storage could not read its rows" : "not enough memory");
        return;
    }
    if (made.size != 0 && await_confirmation(control, copy)) {
        rf_buf_fini(&made);
        return;
    }
    rf_forgotten_pass(&copy->forgotten, rows, survey->more);
    for (rows = rf_buf_slice(&made); rows.size != 0 && rf_ok(rf_row_decode(&rows, &row));) {
        copy->forgotten.n_replaced++;
        control->stats.rows_forgotten++;
    }
    struct rf_blob *blob = made.size == 0 ? NULL : rf_blob_copy(rf_buf_slice(&made));
    bool            failed = made.size != 0 && blob == NULL;
    rf_buf_fini(&made);
    if (failed) {
        finish(control, copy, 0, "not enough memory");
    } else if (blob == NULL) {
        replace_left(control, copy);
    } else {
        step_begins(control, copy);
        rf_survey_apply(control, survey, copy->work.table, rf_slice(blob->data, blob->size), blob,
                        replaced);
        rf_blob_drop(blob);
    }
}

/* Reads the rows that no partner has, in order to replace them. The chunk ends when none is left. */
static void replace_left(struct rf_control *control, struct rf_copy *copy)
{
    struct rf_slice left = rf_buf_slice(&copy->forgotten.left);
    if (copy->forgotten.left.failed) {
        finish(control, copy, 0, "not enough memory");
    } else if (left.size == 0) {
        end_chunk(control, copy);
    } else {
        struct rf_store_op op = {
            .kind = RF_STORE_SCAN,
            .table = copy->work.table,
            .as.scan = {.gather = RF_GATHER_ROWS,
                        .window = RF_WINDOW_ALL,
                        .ignore_losses = true,
                        .max_bytes = rf_compare_max_bytes(control, RF_COMPARE_BYTES),
                        .items = left,
                        .spans = rf_buf_slice(&copy->chunk)}};
        step_begins(control, copy);
        rf_survey_scan(control, &copy->talk.survey, &op, rf_chunk_keys(copy), got_left);
    }
}

/* ---- One partner ---------------------------------------------------------------------------- */

static void begin_rest(struct rf_copy *copy)
{
    rf_buf_set(&copy->rest, rf_buf_slice(&copy->group));
    rf_buf_clear(&copy->after_key);
}

/* Goes on with smaller shares of the tokens, of which the group is copied one after another. */
static void split(struct rf_control *control, struct rf_copy *copy, uint32_t of)
{
    rf_assert(of > copy->share.of);
    copy->share.of = of;
    begin_rest(copy);
    next_chunk(control, copy);
}

static bool is_accepted(const struct rf_control *control, const struct rf_copy *copy)
{
    return copy->accepted && rf_witness_is_durable(control);
}

static const char lost_records[] =
    "it has lost idempotency keys. Wait five minutes, or run `ringfort "
    "repair start --accept-loss`, which may undo deletes";

/* The partner has given all that it has of the chunk, or could not. */
static void talked(struct rf_control *control, struct rf_compare *talk, const char *why)
{
    struct rf_copy *copy = talk->initiator.context;
    rf_assert(copy->busy);
    bool gave = why == NULL && rf_forgotten_end_partner(&copy->forgotten, copy->gave == 0);
    rf_sources_note_outcome(&copy->sources, talk->partner,
                            gave || talk->initiator.lost ? RF_SOURCE_ANSWERED : RF_SOURCE_FAILED);
    if (gave) {
        copy->gave++;
        rf_sources_note_given(&copy->sources, talk->partner);
        copy->asks_all = copy->asks_all || talk->initiator.unmerged || is_accepted(control, copy);
    } else if (copy->salvages && talk->initiator.lost) {
        copy->outdated++;
    } else {
        copy->waits_for = talk->partner;
        copy->why = why == NULL                                  ? "not enough memory"
                    : talk->initiator.lost && copy->work.records ? lost_records
                                                                 : why;
        copy->again = copy->again || !rf_compare_gives_nothing(control, talk, talk->partner);
        if (control->now.mono_us >= talk->initiator.began_us + copy->timeout_us) {
            copy->timeout_us =
                copy->timeout_us * 2 < TIMEOUT_MAX_US ? copy->timeout_us * 2 : TIMEOUT_MAX_US;
        }
    }
    ask_partner(control, copy);
}

static void ask_rows(struct rf_control *control, struct rf_compare *talk);

/* Asks as soon as the bandwidth allows. Unlike a comparison, a copy takes no further rest: a replica is missing until it ends. */
static void ask_when_due(struct rf_control *control, struct rf_copy *copy)
{
    copy->talk.initiator.began_us = control->now.mono_us;
    rf_compare_rest(control, &copy->talk, ask_rows);
}

/* The partner's rows are stored. */
static void go_on(struct rf_control *control, struct rf_copy *copy)
{
    if (copy->more && copy->gave == 0) {
        rf_chunk_end_at_answer(copy);
    }
    if (!copy->work.records &&
        (rf_sources_lacking(&copy->sources) > 1 || copy->talk.initiator.unmerged)) {
        rf_chunk_add_own(control, copy, copies_siblings(control, copy));
    }
    rf_chunk_pass_answer(copy);
    if (copy->asked.failed) {
        rf_compare_stop(control, &copy->talk, "not enough memory");
    } else if (copy->asked.size == 0) {
        rf_compare_stop(control, &copy->talk, NULL);
    } else {
        ask_when_due(control, copy);
    }
}

static void applied(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_copy *copy = copy_of(survey);
    if (survey->failed) {
        rf_compare_stop(control, &copy->talk, "local storage could not store the peer's rows");
        return;
    }
    go_on(control, copy);
}

static void apply_rows(struct rf_control *control, struct rf_copy *copy)
{
    struct rf_compare *talk = &copy->talk;
    if (talk->rows.size == 0) {
        go_on(control, copy);
        return;
    }
    rf_survey_apply(control, &talk->survey, copy->work.records ? RF_TABLE_IDEMPOTENCY : talk->table,
                    talk->rows, talk->frame, applied);
}

/* This node follows no ballot that may be lower than one that the partner has promised to follow. */
static void bound(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_copy *copy = copy_of(survey);
    if (survey->failed) {
        rf_compare_stop(control, &copy->talk,
                        "local storage could not record the peer's Paxos promises");
        return;
    }
    survey->share = copy->share;
    apply_rows(control, copy);
}

static void ignore(struct rf_control *control, struct rf_compare *talk, const char *why)
{
    (void)control;
    (void)talk;
    (void)why;
}

static void got_rows(struct rf_control *control, struct rf_compare *talk,
                     const struct rf_compare_body *answer)
{
    struct rf_copy *copy = talk->initiator.context;
    struct rf_slice ids = rf_buf_slice(&copy->ids);
    if (copy->summed && answer->sums.size != 0) { /* it has other rows */
        copy->summed = false;
        ask_rows(control, talk);
        return;
    }
    if (answer->more && answer->share.of > copy->share.of) {
        talk->initiator.end = ignore;
        rf_compare_stop(control, talk, NULL);
        split(control, copy, answer->share.of);
        return;
    }
    const char *why = rf_chunk_note_answer(control, copy, answer);
    if (why != NULL) {
        rf_compare_stop(control, talk, why);
        return;
    }
    for (uint32_t i = 0; i < ids.size / RF_ROW_ID_SIZE; i++) {
        if (rf_bit_at(answer->wanted, i) && rf_chunk_is_answered(copy, rf_row_id_at(ids, i))) {
            rf_row_id_encode(&copy->forgotten.unknown, rf_row_id_at(ids, i));
        }
    }
    if (copies_siblings(control, copy)) {
        const struct rf_buf *own = copy->gave == 0 ? &copy->own : &copy->forgotten.left;
        rf_forgotten_note_given(&copy->forgotten, rf_buf_slice(own), answer->rows);
    }
    copy->bytes += answer->rows.size;
    rf_repair_count(control, talk, answer->rows, false);
    if (copy->work.records) {
        struct rf_store_op op = {.kind = RF_STORE_FENCE_BALLOTS,
                                 .table = copy->work.table,
                                 .as.fence = {.floor_hlc = answer->window.to,
                                              .lost_hlc = answer->window.from,
                                              .ignore_doubt = true}};
        talk->survey.share = (struct rf_share){0};
        rf_survey_ask(control, &talk->survey, &op, bound);
    } else {
        apply_rows(control, copy);
    }
}

static void ask_rows(struct rf_control *control, struct rf_compare *talk)
{
    struct rf_copy        *copy = talk->initiator.context;
    struct rf_compare_body body = {
        .kind = copy->work.records ? RF_COMPARE_RECORDS : RF_COMPARE_COPY,
        .more = copy->work.lost_too || copy->salvages || is_accepted(control, copy),
        .digest = copy->salvages && !is_accepted(control, copy) ? RF_COPY_SALVAGES : 0,
        .spans = rf_buf_slice(&copy->asked),
        .keys = rf_compare_keys(talk)};
    struct rf_buf sum = {0};
    rf_assert(copy->busy && copy->asked.size != 0);
    if (copy->summed) {
        rf_sum_encode(&sum, rf_row_ids_sum(rf_buf_slice(&copy->ids)));
        if (sum.failed) {
            rf_compare_stop(control, talk, "not enough memory");
            return;
        }
        uint64_t given = copy->bytes - copy->bytes_before;
        body.sums = rf_buf_slice(&sum);
        body.bytes = given < RF_COMPARE_BYTES ? (uint32_t)given : RF_COMPARE_BYTES;
    } else {
        body.ids = rf_buf_slice(&copy->ids);
    }
    talk->initiator.began_us = control->now.mono_us;
    rf_compare_ask(control, talk, &body, got_rows);
    rf_buf_fini(&sum);
}

static uint64_t partner_at(const struct rf_copy *copy, uint32_t turn)
{
    return rf_sources_at(&copy->sources, turn);
}

/* Enough partners have given their rows. A region that was left out may have a row that the others lack, so none is replaced then. */
static void judge_own(struct rf_control *control, struct rf_copy *copy)
{
    if (!rf_witness_trusts(control) || copy->gave == 0 || copy->sources.is_partial) {
        end_chunk(control, copy);
        return;
    }
    rf_forgotten_keep_old(&copy->forgotten, copies_siblings(control, copy));
    replace_left(control, copy);
}

static void begin_talk(struct rf_control *control, struct rf_copy *copy, uint64_t partner)
{
    rf_buf_clear(&copy->forgotten.unknown);
    rf_buf_clear(&copy->asked);
    rf_buf_clear(&copy->ids);
    rf_buf_append_slice(&copy->asked, rf_buf_slice(&copy->chunk));
    rf_buf_append_slice(&copy->ids, rf_buf_slice(&copy->own));
    rf_compare_begin(control, &copy->talk, copy->work.table, partner, copy->timeout_us, talked);
    copy->talk.window = RF_WINDOW_ALL;
    rf_buf_set(&copy->talk.after_key, rf_buf_slice(&copy->after_key));
    rf_buf_set(&copy->talk.last_key, rf_buf_slice(&copy->last_key));
    copy->summed = !copy->work.records && copy->own.size != 0 &&
                   (copy->gave != 0 || (copy->has_many && !copy->was_behind));
    if (copy->asked.failed || copy->ids.failed || copy->talk.after_key.failed ||
        copy->talk.last_key.failed) {
        rf_compare_stop(control, &copy->talk, "not enough memory");
        return;
    }
    ask_when_due(control, copy);
}

/* Where a loss is accepted, a former owner that has not cleaned up yet may have the last copy of a row. Returns the next live member
 * that is no partner; 0: none is left. */
static uint64_t next_other_member(struct rf_control *control, struct rf_copy *copy)
{
    const struct rf_ring *ring = control->view->ring;
    if (!is_accepted(control, copy) || copy->work.records || copy->again) {
        return 0;
    }
    while (copy->other < ring->n_members) {
        uint64_t node = ring->members[copy->other++].node;
        if (node != control->config.self.node && !rf_sources_have(&copy->sources, node) &&
            rf_members_can_answer(&control->members, node)) {
            return node;
        }
    }
    return 0;
}

/* Have too many replicas lost a volatile engine's rows, as after a crash of the cluster? Waiting would block the table for good.
 * A partner that is down may still have them, so it is waited for. */
static bool must_salvage(struct rf_control *control, const struct rf_copy *copy)
{
    bool must = copy->work.of_volatile && !copy->salvages && !copy->again;
    for (uint32_t i = 0; must && i < copy->sources.n; i++) {
        must = rf_members_can_answer(&control->members, partner_at(copy, i));
    }
    return must;
}

/* Unlike an operator's acceptance, this puts no other table in doubt, asks no former owner, and still removes forgotten rows: a
 * volatile table may lose rows, but must not revive any. */
static void salvage(struct rf_control *control, struct rf_copy *copy)
{
    if (copy->gave == 0) {
        rf_copy_note_given_up(control, copy->work.table);
    }
    copy->salvages = true;
    copy->gave = 0;
    copy->outdated = 0;
    copy->partner = 1;
    begin_talk(control, copy, partner_at(copy, 0));
}

void rf_copy_note_given_up(struct rf_control *control, uint64_t table)
{
    control->stats.given_up++;
    control->stats.given_up_table = table;
}

/* Moves on to the next spare partner that is within reach. False: none is left, or spares are not asked. */
static bool find_spare(struct rf_control *control, struct rf_copy *copy)
{
    while (copy->work.asks_spares && copy->partner < copy->sources.n) {
        if (rf_members_is_reachable(&control->members, partner_at(copy, copy->partner))) {
            return true;
        }
        copy->partner++;
    }
    return false;
}

/* The next partner that is alive; or the end of the chunk, when enough have given their rows. */
static void ask_partner(struct rf_control *control, struct rf_copy *copy)
{
    uint32_t n = copy->sources.n;
    bool     is_enough = rf_sources_lacking(&copy->sources) == 0;
    rf_assert(copy->busy && !copy->talk.used);
    rf_assert(copy->partner <= n);
    if (!rf_chunk_is_whole(copy)) {
        finish(control, copy, 0, "not enough memory");
        return;
    }
    if (copy->salvages ? copy->gave + copy->outdated == n : is_enough && !copy->asks_all) {
        if (find_spare(control, copy)) {
            begin_talk(control, copy, partner_at(copy, copy->partner++));
        } else {
            judge_own(control, copy);
        }
        return;
    }
    for (; copy->partner < n; copy->partner++) {
        uint64_t partner = partner_at(copy, copy->partner);
        bool     is_spare =
            copy->work.asks_spares && rf_members_is_reachable(&control->members, partner);
        if (!copy->asks_all && !copy->salvages && !is_spare &&
            !rf_sources_want(&copy->sources, partner)) {
            continue;
        }
        if (rf_members_can_answer(&control->members, partner)) {
            break;
        }
        if (!copy->again) { /* else one that is up is still to give its rows: the copy waits for that one */
            copy->waits_for = partner;
            copy->why = "a peer replica is down";
        }
    }
    uint64_t next =
        copy->partner < n ? partner_at(copy, copy->partner++) : next_other_member(control, copy);
    if (next != 0) {
        begin_talk(control, copy, next);
    } else if (((is_enough && !copy->salvages) || is_accepted(control, copy)) && !copy->again) {
        end_chunk(control, copy); /* no row is replaced: a missing partner may have it */
    } else if (must_salvage(control, copy)) {
        salvage(control, copy);
    } else {
        finish(control, copy, copy->waits_for, copy->why);
    }
}

/* ---- What is copied next -------------------------------------------------------------------- */

/* Copies the chunk. `own` has the ids of the own rows there. */
static void ask_chunk(struct rf_control *control, struct rf_copy *copy)
{
    rf_sources_begin(&copy->sources, &control->members, copy->work.share.number + copy->n_chunks);
    copy->partner = 0;
    copy->other = 0;
    copy->again = false;
    copy->asks_all = false;
    copy->salvages = false;
    copy->gave = 0;
    copy->bytes_before = copy->bytes;
    rf_forgotten_begin(&copy->forgotten, &copy->groups, control->view->ring->seed,
                       forgotten_up_to(control, copy));
    ask_partner(control, copy);
}

/* A chunk has at most some thousand own rows, so that their ids fit into a question. */
static void got_own(struct rf_control *control, struct rf_survey *survey)
{
    struct rf_copy *copy = copy_of(survey);
    uint32_t        n_partitions = control->config.n_partitions;
    rf_assert(copy->busy && copy->rest.size != 0);
    if (survey->failed) {
        finish(control, copy, 0, "local storage could not list its rows");
        return;
    }
    if (survey->more && n_partitions > 1 && n_partitions > copy->share.of) {
        split(control, copy, n_partitions);
        return;
    }
    rf_chunk_take_own(control, copy, survey);
    ask_chunk(control, copy);
}

/* As rf_ranges_next, without partners that arrive themselves. */
static bool next_range(struct rf_slice *ranges, struct rf_range *ret_range)
{
    bool     found = rf_ranges_next(ranges, ret_range);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < ret_range->n_partners; i++) {
        if ((ret_range->partners[i] & RF_PARTNER_ARRIVING) == 0) {
            ret_range->partners[kept++] = ret_range->partners[i];
        }
    }
    ret_range->n_partners = kept;
    return found;
}

/* The part of the range that is to be copied. False: there is none. */
static bool clip(const struct rf_copy_work *work, const struct rf_range *range,
                 struct rf_span *ret_span)
{
    ret_span->first = range->first > work->span.first ? range->first : work->span.first;
    ret_span->last = range->last < work->span.last ? range->last : work->span.last;
    return ret_span->first <= ret_span->last;
}

static bool same_partners(const struct rf_range *a, const struct rf_range *b)
{
    return a->n_partners == b->n_partners &&
           memcmp(a->partners, b->partners, sizeof(a->partners[0]) * a->n_partners) == 0;
}

/* Has an earlier range the same partners? Then it was copied with that. */
static bool is_copied(const struct rf_copy_work *work, uint32_t number,
                      const struct rf_range *range)
{
    struct rf_slice ranges = work->ranges;
    struct rf_range other;
    struct rf_span  span;
    for (uint32_t i = 0; i < number && next_range(&ranges, &other); i++) {
        if (clip(work, &other, &span) && same_partners(&other, range)) {
            return true;
        }
    }
    return false;
}

static bool is_narrow(const struct rf_copy_work *work, const struct rf_range *group)
{
    struct rf_slice ranges = work->ranges;
    struct rf_range range;
    uint64_t        all = 0, width = 0;
    while (next_range(&ranges, &range)) {
        all += range.last - range.first;
        width += same_partners(&range, group) ? range.last - range.first : 0;
    }
    return width < all / NARROW_GROUP;
}

/* Which tokens of the group that begins with range `number` this copy takes. False: none. A large cluster has hundreds of
 * narrow groups, and each costs questions even when it is empty. So one copy of a team takes all of such a group. */
static bool take_share(const struct rf_copy_work *work, uint32_t number,
                       const struct rf_range *group, struct rf_share *ret_share)
{
    bool is_whole = work->in_team && is_narrow(work, group);
    *ret_share = is_whole ? (struct rf_share){0} : work->share;
    return !is_whole || number % work->share.of == work->share.number;
}

/* The next ranges with other partners than those before. False: there are none. */
static bool next_group(struct rf_control *control, struct rf_copy *copy)
{
    const struct rf_table *table = rf_view_table_by_id(control->view, copy->work.table);
    struct rf_slice        ranges = copy->work.ranges;
    struct rf_range        chosen;
    struct rf_range        range;
    struct rf_span         span;
    struct rf_share        share;
    uint32_t               number = 0;
    do {
        if (!next_range(&ranges, &chosen)) {
            return false;
        }
        number++;
    } while (number <= copy->range || chosen.n_partners == 0 ||
             !clip(&copy->work, &chosen, &span) || is_copied(&copy->work, number - 1, &chosen) ||
             !take_share(&copy->work, number - 1, &chosen, &share));
    copy->range = number;
    rf_buf_clear(&copy->group);
    span.last = copy->work.only_promises ? span.first : span.last;
    rf_span_encode(&copy->group, span);
    while (!copy->work.only_promises && next_range(&ranges, &range)) {
        if (same_partners(&range, &chosen) && clip(&copy->work, &range, &span)) {
            rf_span_encode(&copy->group, span);
        }
    }
    bool skips = copy->work.of_volatile && !copy->work.moves;
    rf_sources_init(&copy->sources, control->view, table, &chosen,
                    (struct rf_sources_for){copy->work.owns, copy->work.moves, copy->work.records,
                                            copy->work.fills, skips ? &control->members : NULL});
    copy->sources.has_unfilled |=
        copy->work.owns && rf_table_is_unfilled(table, control->config.self.node);
    copy->share = share;
    copy->share_step = share.of == 0 ? 1 : share.of;
    return true;
}

/* The next share of the group's tokens, when it is copied by shares; or else the next group. False: all is copied. */
static bool next_rest(struct rf_control *control, struct rf_copy *copy)
{
    if (copy->range != 0 && copy->share.number + copy->share_step < copy->share.of) {
        copy->share.number += copy->share_step;
    } else if (!next_group(control, copy)) {
        return false;
    }
    begin_rest(copy);
    return true;
}

static uint64_t first_of_rest(const struct rf_copy *copy)
{
    return rf_span_at(rf_buf_slice(&copy->rest), 0).first;
}

/* Tokens are uniform, so the next chunk will be about as wide as this one. Without a limit, both sides would visit all rows that
 * clients have written lately, for each chunk. */
static void adjust_reach(struct rf_copy *copy)
{
    rf_assert(copy->last >= first_of_rest(copy));
    uint64_t width = copy->last - first_of_rest(copy);
    uint64_t twice = width >= UINT64_MAX / 2 ? UINT64_MAX : width * 2 + 1;
    copy->reach = twice > copy->reach / 2 ? twice : copy->reach / 2;
}

/* Within a key group tokens limit nothing. A partner's message may end long before the listed own rows do, and the next chunk lists
 * those again; a sum of them would make the partner read just as far. */
static void adjust_own(const struct rf_control *control, struct rf_copy *copy)
{
    size_t twice = 2 * (copy->own.size / RF_ROW_ID_SIZE) + 1;
    size_t next = copy->has_many              ? 2 * (size_t)copy->max_own
                  : twice > copy->max_own / 2 ? twice
                                              : copy->max_own / 2;
    copy->max_own =
        next < rf_compare_max_ids(control) ? (uint32_t)next : rf_compare_max_ids(control);
    copy->was_behind = copy->bytes != copy->bytes_before;
}

/* This node has all rows of the chunk. */
static void end_chunk(struct rf_control *control, struct rf_copy *copy)
{
    struct rf_slice chunk = rf_buf_slice(&copy->chunk);
    uint64_t        width = 0;
    for (uint32_t i = 0; i < chunk.size / RF_SPAN_SIZE; i++) {
        struct rf_span span = rf_span_at(chunk, i);
        width += (span.last - span.first) >> 20;
    }
    copy->copied += copy->share.of == 0 ? width : width / copy->share.of;
    bool is_one_group = copy->last_key.size != 0 && copy->last == first_of_rest(copy);
    if (copy->last != UINT64_MAX && !copy->work.records && !is_one_group) {
        adjust_reach(copy);
    }
    if (rf_has_groups(&copy->groups) && copy->last_key.size != 0) {
        adjust_own(control, copy);
    }
    copy->n_chunks++;
    rf_chunk_pass(copy);
    next_chunk(control, copy);
}

static void rewind_copy(struct rf_copy *copy)
{
    copy->range = 0;
    copy->share = copy->work.share;
    copy->copied = 0;
    copy->n_chunks = 0;
    copy->reach = UINT64_MAX;
    rf_buf_clear(&copy->rest);
}

static void next_chunk(struct rf_control *control, struct rf_copy *copy)
{
    rf_assert(copy->busy && !copy->talk.used);
    if (copy->rest.size == 0 && !copy->rest.failed && !next_rest(control, copy)) {
        finish(control, copy, 0, NULL);
        return;
    }
    if (copy->rest.failed || copy->group.failed) {
        rewind_copy(copy); /* it is not known any more what is left */
        finish(control, copy, 0, "not enough memory");
        return;
    }
    copy->talk.survey.share = copy->share;
    rf_buf_clear(&copy->own);
    rf_buf_clear(&copy->own_keys);
    if (copy->work.records) { /* partners give all, for there are few */
        rf_chunk_cut(copy, UINT64_MAX, rf_slice(NULL, 0));
        ask_chunk(control, copy);
        return;
    }
    uint64_t first = first_of_rest(copy);
    bool     keyed = rf_has_groups(&copy->groups);
    rf_chunk_cut(copy, copy->reach > UINT64_MAX - first ? UINT64_MAX : first + copy->reach,
                 rf_slice(NULL, 0));
    if (copy->chunk.failed) {
        finish(control, copy, 0, "not enough memory");
        return;
    }
    /* With the layout set, the store refuses this scan while a cleanup under an older map runs. Otherwise we would skip
     * rows that it is about to delete. */
    struct rf_store_op op = {
        .kind = RF_STORE_SCAN,
        .table = copy->work.table,
        .layout = rf_repair_layout(control, copy->work.table),
        .as.scan = {.gather = keyed ? RF_GATHER_KEYS : RF_GATHER_IDS,
                    .window = RF_WINDOW_ALL,
                    .ignore_losses = true,
                    .max_bytes = copy->max_own * (keyed ? KEYED_ID_SIZE : RF_ROW_ID_SIZE),
                    .spans = rf_buf_slice(&copy->chunk)}};
    step_begins(control, copy);
    rf_survey_scan(control, &copy->talk.survey, &op, rf_chunk_keys(copy), got_own);
}

/* ---- Life ------------------------------------------------------------------------------------ */

void rf_copy_init(struct rf_control *control, struct rf_copy *copy, void *context)
{
    rf_compare_init_initiator(control, &copy->talk, copy);
    copy->context = context;
    copy->timeout_us = TIMEOUT_US;
}

void rf_copy_begin(struct rf_control *control, struct rf_copy *copy,
                   const struct rf_copy_work *work, rf_copy_end *end)
{
    rf_assert(!copy->busy && !copy->talk.used);
    rf_assert(end != NULL && work->span.first <= work->span.last);
    copy->busy = true;
    copy->work = *work;
    copy->groups = *rf_survey_groups(control, work->records ? RF_TABLE_IDEMPOTENCY : work->table);
    copy->max_own = rf_compare_max_ids(control);
    copy->was_behind = false;
    copy->end = end;
    copy->bytes = 0;
    rewind_copy(copy);
    next_chunk(control, copy);
}

void rf_copy_again(struct rf_control *control, struct rf_copy *copy)
{
    rf_assert(!copy->busy && !copy->talk.used && copy->end != NULL);
    copy->busy = true;
    next_chunk(control, copy);
}

void rf_copy_stop(struct rf_control *control, struct rf_copy *copy)
{
    if (copy->talk.used) {
        copy->talk.initiator.end = ignore;
        rf_compare_stop(control, &copy->talk, NULL);
    }
    rf_survey_stop(&copy->talk.survey);
    copy->busy = false;
}

void rf_copy_run(struct rf_control *control, struct rf_copy *copy)
{
    if (copy->talk.used) {
        rf_compare_run(control, &copy->talk);
    } else if (copy->busy && control->now.mono_us >= copy->due_us) {
        finish(control, copy, 0, "local storage did not respond in time");
    }
}

uint64_t rf_copy_wake_us(const struct rf_copy *copy)
{
    return copy->talk.used ? copy->talk.due_us : copy->busy ? copy->due_us : UINT64_MAX;
}

void rf_copy_fini(struct rf_copy *copy)
{
    rf_compare_fini(&copy->talk);
    rf_buf_fini(&copy->group);
    rf_buf_fini(&copy->rest);
    rf_buf_fini(&copy->chunk);
    rf_buf_fini(&copy->own);
    rf_buf_fini(&copy->asked);
    rf_buf_fini(&copy->ids);
    rf_buf_fini(&copy->after_key);
    rf_buf_fini(&copy->last_key);
    rf_buf_fini(&copy->through_key);
    rf_buf_fini(&copy->own_keys);
    rf_buf_fini(&copy->answered);
    rf_forgotten_fini(&copy->forgotten);
}

void rf_copy_check(const struct rf_copy *copy)
{
    rf_assert(copy->forgotten.left.size % RF_ROW_ID_SIZE == 0);
    rf_assert(copy->rest.size % RF_SPAN_SIZE == 0 && copy->chunk.size % RF_SPAN_SIZE == 0);
    rf_assert(copy->timeout_us >= TIMEOUT_US && copy->timeout_us <= TIMEOUT_MAX_US);
}

uint64_t rf_copy_estimate(uint64_t so_far, uint64_t copied, uint64_t width)
{
    while (width >= 1u << 20) {
        width >>= 1;
        copied >>= 1;
    }
    return copied == 0 || copied >= width ? so_far : so_far * width / copied;
}
