#include "core/control/repair/repair.h"

#include "base/mem.h"
#include "core/control/machine.h"
#include "format/codec.h"

#define GIVE_US (10u * RF_SECOND_US) /* for all partitions to take the ranges of a table */
#define RATE_US (5u * RF_SECOND_US)  /* how often the rate is renewed */

static const char no_answer[] = "the peer does not respond";

/* ---- Progress ----------------------------------------------------------------------------- */

static void update_rate(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    uint64_t          time_us = control->now.mono_us - repair->since_us;
    if (time_us >= RATE_US) {
        repair->rate = repair->bytes * RF_SECOND_US / time_us;
        repair->bytes = 0;
        repair->since_us = control->now.mono_us;
    }
}

/* Ranges of the pass under way: those of a full comparison, or else those that are behind. */
static struct rf_repair_progress count_ranges(const struct rf_repair *repair)
{
    struct rf_repair_progress progress = {0};
    uint64_t                  behind = 0, unread = 0;
    for (uint32_t p = 0; p < repair->n_pairs; p++) {
        const struct rf_repair_pair *pair = &repair->pairs[p];
        progress.full = progress.full || pair->full;
        progress.total += pair->status.ranges;
        behind += pair->status.ranges_behind;
        unread += pair->full ? pair->status.ranges - pair->full_next : 0;
    }
    progress.done = progress.total - (progress.full ? unread : behind);
    rf_assert(progress.done <= progress.total);
    return progress;
}

/* A pass begins when more ranges are left than before. */
static void update_pass(struct rf_control *control)
{
    struct rf_repair         *repair = &control->repair;
    struct rf_repair_progress progress = count_ranges(repair);
    uint64_t                  left = progress.total - progress.done;
    repair->fell_behind = false;
    if (left == 0 || left > repair->pass_left) {
        repair->pass_left = left;
        repair->pass_since_us = control->now.mono_us;
    }
}

/* No comparison begins with a dead partner, so none fails. The status has an error for it all the same. With hundreds of
 * partners the look-ups are expensive, so they are made only after a change. */
static void update_absent(struct rf_control *control)
{
    if (control->repair.absent_noted) {
        return;
    }
    control->repair.absent_noted = true;
    for (uint32_t p = 0; p < control->repair.n_pairs; p++) {
        struct rf_repair_status *status = &control->repair.pairs[p].status;
        if (!rf_members_is_reachable(&control->members, status->partner)) {
            status->error = no_answer;
        } else if (status->error == no_answer) {
            status->error = NULL;
        }
    }
}

/* A node that starts for the first time has missed nothing: in a new cluster all replicas are empty, and one that joins copies
 * its ranges before it owns them. */
static bool is_new(const struct rf_control *control)
{
    return control->config.self.generation == 1 &&
           control->now.mono_us - control->twin.began_us < RF_BEHIND_MS * 1000ull;
}

/* Has this node missed writes? Yes when a range was equal with no partner for some minutes, and that lasts for longer than a
 * short comparison. A range that was never compared counts only if the node was away: the first comparison after a join, or with
 * a new partner, reads all rows and may take hours. */
static void update_behind(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    uint64_t          old = rf_hlc_make(control->now.wall_ms - RF_BEHIND_MS, 0);
    bool              any = false, is_current = repair->n_pairs != 0 && !repair->paused;
    rf_repair_note_contact(control, false);
    for (uint32_t t = 0; t < repair->n_tables && !repair->paused; t++) {
        const struct rf_repair_table *table = &repair->tables[t];
        /* The entry of a range that was never compared. */
        uint64_t never = !repair->was_away || table->restored ? 1 : 0;
        for (uint32_t i = 0; i < table->n_ranges && !any; i++) {
            any = table->newest[i] > never && table->newest[i] <= old;
            is_current = is_current && table->newest[i] > old;
        }
    }
    repair->was_away = repair->was_away && !is_current;
    if (!any) {
        repair->old_since_us = 0;
    } else if (repair->old_since_us == 0) {
        repair->old_since_us = control->now.mono_us;
    }
    bool behind = any && control->now.mono_us - repair->old_since_us >= 2 * RF_SECOND_US;
    if (behind != repair->behind) {
        repair->behind = behind;
        control->next_round_us = control->now.mono_us; /* the next heartbeat carries it */
    }
}

/* ---- New views ---------------------------------------------------------------------------- */

static void free_tables(struct rf_repair_table *tables, uint32_t n)
{
    for (uint32_t t = 0; t < n; t++) {
        rf_blob_drop(tables[t].ranges);
        rf_mem_free(tables[t].newest);
        rf_mem_free(tables[t].shared);
    }
    rf_mem_free(tables);
}

/* Puts both ascending lists into one. The store keeps rows of arriving ranges, too. No comparison concerns these: their only
 * partner is RF_PARTNER_ARRIVING itself, which is no node. */
static void join_ranges(struct rf_slice owned, struct rf_slice arriving, struct rf_buf *ret_ranges)
{
    struct rf_slice rest = owned;
    struct rf_range next;
    struct rf_range range;
    bool            more = rf_ranges_next(&rest, &next);
    while (rf_ranges_next(&arriving, &range)) {
        while (more && next.first < range.first) {
            rf_buf_append(ret_ranges, owned.data, (size_t)(rest.data - owned.data));
            owned = rest;
            more = rf_ranges_next(&rest, &next);
        }
        rf_put_u64(ret_ranges, range.first);
        rf_put_u64(ret_ranges, range.last);
        rf_put_u64(ret_ranges, 1);
        rf_put_u64(ret_ranges, RF_PARTNER_ARRIVING);
    }
    rf_buf_append_slice(ret_ranges, owned);
}

static struct rf_blob *make_ranges(const struct rf_control *control, const struct rf_view *view,
                                   const struct rf_table *table)
{
    struct rf_buf buf = {0};
    struct rf_buf owned = {0};
    struct rf_buf arriving = {0};
    rf_ranges_of(view, table, control->config.self.node, &owned);
    rf_ranges_arriving(view, table, control->config.self.node, &arriving);
    join_ranges(rf_buf_slice(&owned), rf_buf_slice(&arriving), &buf);
    bool            failed = buf.failed || owned.failed || arriving.failed;
    struct rf_blob *blob = failed ? NULL : rf_blob_copy(rf_buf_slice(&buf));
    rf_buf_fini(&buf);
    rf_buf_fini(&owned);
    rf_buf_fini(&arriving);
    return blob;
}

static bool make_newest(struct rf_repair_table *table)
{
    struct rf_slice ranges = rf_repair_ranges(table);
    struct rf_range range;
    rf_assert(table->n_ranges == 0 && table->newest == NULL);
    while (rf_ranges_next(&ranges, &range)) {
        table->n_ranges++;
    }
    table->newest = RF_NEW_ARRAY(uint64_t, table->n_ranges + 1);
    return table->newest != NULL;
}

static bool same_ranges(const struct rf_repair_table *a, const struct rf_repair_table *b)
{
    return a != NULL && a->id == b->id && a->layout == b->layout &&
           rf_slice_eq(rf_repair_ranges(a), rf_repair_ranges(b));
}

/* The layout under which the store may delete the rows of all ranges that are not in the list; 0: it must keep them. A node
 * without tokens keeps them all: nobody needs the space, and somebody may still need the rows. */
static uint64_t layout_of(const struct rf_control *control, const struct rf_view *view,
                          const struct rf_table *table)
{
    uint16_t self = rf_ring_by_node(view->ring, control->config.self.node);
    uint8_t  state = self == RF_NO_MEMBER ? RF_MEMBER_LEFT : view->ring->members[self].state;
    bool     owner = state != RF_MEMBER_LEFT && state != RF_MEMBER_JOINING;
    return owner && table->side[0].serving != NULL ? table->layout : 0;
}

/* Comparisons under way end: the places of ranges in them are those of the former view. */
static void stop_all(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    rf_survey_stop(&repair->giving);
    repair->give_at_us = control->now.mono_us; /* nobody answers any more what was given */
    if (repair->own.used) {
        rf_compare_stop(control, &repair->own, "the ring has changed");
    }
    for (uint32_t i = 0; i < RF_SERVED_MAX; i++) {
        rf_compare_refuse(control, &repair->served[i]);
        repair->served[i].responder.ticket_to = 0;
    }
}

/* The table as it is here, if it has the owners that it had before: then the node keeps its ranges. Else NULL. */
static struct rf_repair_table *with_same_owners(const struct rf_control *control,
                                                const struct rf_view    *view,
                                                const struct rf_table   *table)
{
    struct rf_repair_table *before = rf_repair_find(&control->repair, table->id);
    bool                    same = before != NULL && view->epoch != 0 && before->layout != 0 &&
                                   before->layout == table->layout;
    return same ? before : NULL;
}

static bool is_restoring(const struct rf_control *control, uint64_t table)
{
    const struct rf_table *found =
        control->view == NULL ? NULL : rf_view_table_by_id(control->view, table);
    return found != NULL && found->restoring;
}

/* Has the node seen the table open? One that has just started again may have been off at the time, and have missed writes since. */
static bool sees_opening(const struct rf_control *control, uint64_t table)
{
    bool is_back = control->config.self.generation != 1 &&
                   control->now.mono_us - control->twin.began_us < RF_BEHIND_MS * 1000ull;
    return is_restoring(control, table) && !is_back;
}

/* Fills those of `tables` whose owners may have changed. False without memory. */
static bool make_tables(const struct rf_control *control, const struct rf_view *view,
                        struct rf_repair_table *tables, bool *ret_changed)
{
    *ret_changed = control->repair.n_tables != view->n_tables;
    for (uint32_t t = 0; t < view->n_tables; t++) {
        const struct rf_table        *table = &view->tables[view->by_id[t]];
        const struct rf_repair_table *before = rf_repair_table(control, table->id);
        if (with_same_owners(control, view, table) != NULL) {
            *ret_changed = *ret_changed || before == NULL;
            continue;
        }
        tables[t].id = table->id;
        tables[t].restored = table->restoring || sees_opening(control, table->id);
        tables[t].layout = layout_of(control, view, table);
        tables[t].ranges = make_ranges(control, view, table);
        if (tables[t].ranges == NULL || !make_newest(&tables[t])) {
            return false;
        }
        tables[t].given = same_ranges(before, &tables[t]);
        tables[t].held = tables[t].given && before->held;
        *ret_changed = *ret_changed || !tables[t].given;
    }
    return true;
}

/* Moves the others into `tables`, with all that is known about them. */
static void keep_tables(struct rf_control *control, const struct rf_view *view,
                        struct rf_repair_table *tables)
{
    for (uint32_t t = 0; t < view->n_tables; t++) {
        struct rf_repair_table *before =
            with_same_owners(control, view, &view->tables[view->by_id[t]]);
        rf_assert((before == NULL) == (tables[t].ranges != NULL));
        if (before != NULL) {
            tables[t] = *before;
            *before = (struct rf_repair_table){.id = before->id};
        }
    }
}

bool rf_repair_view(struct rf_control *control, struct rf_view *view)
{
    struct rf_repair       *repair = &control->repair;
    struct rf_repair_table *tables = RF_NEW_ARRAY(struct rf_repair_table, view->n_tables + 1);
    bool                    changed = false;
    repair->absent_noted = false;
    if (tables == NULL) {
        return false; /* the next view comes with the next change */
    }
    if (!make_tables(control, view, tables, &changed)) {
        free_tables(tables, view->n_tables);
        return false;
    }
    rf_view_take(view);
    rf_view_drop(control->view);
    control->view = view;
    if (!changed) {
        free_tables(tables, view->n_tables);
        return false;
    }
    stop_all(control);
    keep_tables(control, view, tables);
    free_tables(repair->tables, repair->n_tables);
    repair->tables = tables;
    repair->n_tables = view->n_tables;
    repair->n_done = 0;
    rf_pairs_update(control, !is_new(control));
    return true;
}

static void gave(struct rf_control *control, struct rf_survey *survey)
{
    rf_assert(survey == &control->repair.giving);
    struct rf_repair_table *table = rf_repair_find(&control->repair, control->repair.giving_table);
    if (table != NULL && !survey->failed && control->repair.giving_forgets) {
        table->has_forgotten = true;
    } else if (table != NULL && !survey->failed) {
        table->given = true;
        table->held = control->repair.giving_held;
    }
    control->repair.give_at_us = control->now.mono_us + (survey->failed ? RF_SECOND_US : 0);
}

/* Partitions that were told to keep all rows get the ranges again when that is over. */
static bool must_give(const struct rf_control *control, const struct rf_repair_table *table)
{
    return !table->given || (table->held && !control->repair.keeps_unowned);
}

static bool has_skipped(const struct rf_control *control)
{
    return control->maps.skipped_to != 0 && control->view->epoch >= control->maps.skipped_to;
}

/* With three copies, what two partners have is on a quorum, so a copy brings it back to the one that has given it up. */
static bool must_forget(const struct rf_control *control, const struct rf_repair_table *table)
{
    return has_skipped(control) && !table->given && !table->has_forgotten &&
           rf_view_table_by_id(control->view, table->id)->side[0].all.n > 3;
}

static void note_all_given(struct rf_control *control)
{
    struct rf_maps *maps = &control->maps;
    if (control->config.unusable != NULL) {
        return; /* that table has got nothing */
    }
    maps->ranges_epoch =
        control->view->epoch == maps->map.layout ? maps->map.epoch : maps->ranges_epoch;
    if (has_skipped(control)) {
        maps->skipped_to = 0;
        (void)rf_state_touch(control);
    }
}

/* The partitions get the ranges of one table after another. True: all have them. */
static bool give_ranges(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    for (uint32_t t = repair->n_done; t < repair->n_tables; t++) {
        const struct rf_repair_table *table = &repair->tables[t];
        bool                          holds = control->repair.keeps_unowned;
        if (!must_give(control, table)) {
            repair->n_done += t == repair->n_done && !table->held;
            continue;
        }
        struct rf_store_op op = {.kind = RF_STORE_SET_RANGES,
                                 .table = table->id,
                                 .as.set_ranges = {.ranges = rf_repair_ranges(table),
                                                   .blob = table->ranges,
                                                   .cleanup_layout = holds ? 0 : table->layout}};
        /* Also when the store has not answered in time. */
        if (control->now.mono_us >= repair->give_at_us) {
            repair->give_at_us = control->now.mono_us + GIVE_US;
            repair->giving_table = table->id;
            repair->giving_held = holds;
            repair->giving_forgets = must_forget(control, table);
            struct rf_store_op forget = {
                .kind = RF_STORE_FORGET_MARKS,
                .table = table->id,
                .as.forget_marks = {.peer = UINT64_MAX, .tokens = {0, UINT64_MAX}}};
            rf_survey_ask(control, &repair->giving, repair->giving_forgets ? &forget : &op, gave);
        }
        return false;
    }
    note_all_given(control);
    return true;
}

/* ---- When --------------------------------------------------------------------------------- */

/* The lag behind a region that is away matters most. After a restart only the store knows it, so a comparison goes as far as its marks. */
static bool wants_marks(const struct rf_control *control, const struct rf_repair_pair *pair)
{
    const struct rf_table *table = pair == NULL || pair->knows_marks
                                       ? NULL
                                       : rf_view_table_by_id(control->view, pair->status.table);
    return table != NULL && rf_regions_are_apart(&table->side[0].regions);
}

/* Does this node ask, and can the partner answer? A restore gives every row to all replicas, and comparisons would only chase it. */
static bool can_ask(struct rf_control *control, const struct rf_repair_pair *pair)
{
    uint64_t partner = pair->status.partner;
    bool     asks = partner == 0 || control->config.self.node < partner || pair->wanted;
    asks = asks && !rf_repair_awaits_fill(control, pair->status.table, partner);
    return ((asks && rf_members_is_reachable(&control->members, partner)) ||
            wants_marks(control, pair)) &&
           !is_restoring(control, pair->status.table);
}

/* The next pair that is due, beginning behind the last one. */
static struct rf_repair_pair *next_pair(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    repair->next_us = control->now.mono_us + control->config.repair_interval_us;
    for (uint32_t i = 0; i < repair->n_pairs; i++) {
        uint32_t               at = (repair->pair + 1 + i) % repair->n_pairs;
        struct rf_repair_pair *pair = &repair->pairs[at];
        /* Most of 750 pairs are due later than one before them: their partners need no look-up. */
        bool is_later = pair->due_us > control->now.mono_us && pair->due_us >= repair->next_us;
        if (is_later || !can_ask(control, pair)) {
            continue;
        }
        if (pair->due_us <= control->now.mono_us) {
            repair->pair = at;
            repair->next_us = 0; /* there may be more */
            return pair;
        }
        repair->next_us = pair->due_us < repair->next_us ? pair->due_us : repair->next_us;
    }
    return NULL;
}

static bool has_store(const struct rf_control *control)
{
    return control->view != NULL && control->config.n_partitions != 0;
}

/* Does this node begin comparisons? It answers those of others in any case, and rebuilds what is lost. */
static bool begins(const struct rf_control *control)
{
    return control->config.repair_interval_us != 0 && !control->repair.paused &&
           rf_rollback_is_confirmed(control);
}

/* A pause acts at once (S131). The comparison that it ends has not failed, and begins again right after it. */
static void interrupt(struct rf_control *control)
{
    struct rf_compare     *own = &control->repair.own;
    struct rf_repair_pair *pair = rf_repair_pair(&control->repair, own->table, own->partner);
    rf_assert(own->used && pair != NULL);
    struct rf_repair_pair before = *pair;
    rf_compare_stop(control, own, "paused");
    *pair = before;
}

void rf_repair_run(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    if (!has_store(control) ||
        control->out->max - control->out->n < RF_SERVED_MAX + 2 * RF_SURVEY_WINDOW) {
        return; /* the next step has room */
    }
    if (control->now.mono_us >= repair->judge_at_us) {
        repair->judge_at_us = control->now.mono_us + RF_SECOND_US;
        if (repair->pairs_missing && !repair->own.used && repair->n_served == 0) {
            rf_pairs_update(control, true);
        }
        update_rate(control);
        if (repair->pass_left != 0 || repair->fell_behind) {
            update_pass(control);
        }
        update_absent(control);
        update_behind(control);
    }
    if (repair->own.used && !rf_members_is_reachable(&control->members, repair->own.partner) &&
        !wants_marks(control, rf_repair_pair(repair, repair->own.table, repair->own.partner))) {
        rf_compare_stop(control, &repair->own, no_answer);
        repair->absent_noted = false;
    }
    if (repair->own.used && !begins(control)) {
        interrupt(control);
    }
    bool went_on = rf_survey_run(control, &repair->own.survey); /* a step has room for one */
    rf_compare_run(control, &repair->own);
    for (uint32_t i = 0; i < RF_SERVED_MAX && repair->n_served != 0; i++) {
        went_on = went_on || rf_survey_run(control, &repair->served[i].survey);
        rf_compare_expire(control, &repair->served[i]);
    }
    if (!give_ranges(control) || repair->own.used || !begins(control) ||
        control->now.mono_us < repair->next_us) {
        return;
    }
    struct rf_repair_pair *pair = next_pair(control);
    if (pair != NULL) {
        rf_repair_begin(control, pair);
    }
}

/* @param other_us 0: never */
static uint64_t earlier(uint64_t at_us, uint64_t other_us)
{
    return other_us != 0 && other_us < at_us ? other_us : at_us;
}

uint64_t rf_repair_wake_us(const struct rf_control *control)
{
    const struct rf_repair *repair = &control->repair;
    if (!has_store(control)) {
        return UINT64_MAX;
    }
    uint64_t wake_us = repair->own.used  ? repair->own.due_us
                       : begins(control) ? repair->next_us
                                         : UINT64_MAX;
    for (uint32_t t = repair->n_done; t < repair->n_tables && !repair->own.used; t++) {
        if (must_give(control, &repair->tables[t])) {
            wake_us = repair->give_at_us;
            break;
        }
    }
    for (uint32_t i = 0; i < RF_SERVED_MAX && repair->n_served != 0; i++) {
        wake_us = earlier(wake_us, repair->served[i].responder.send_us);
        wake_us = earlier(wake_us, repair->served[i].survey.wake_us);
    }
    return earlier(wake_us, repair->own.survey.wake_us);
}

/* ---- Events ------------------------------------------------------------------------------- */

void rf_repair_link_broke(struct rf_control *control, uint64_t node)
{
    for (struct rf_compare *own = control->repair.initiators; own != NULL;
         own = own->initiator.sibling) {
        if (own->initiator.answered != NULL && own->partner == node) {
            rf_compare_stop(control, own, "the connection to the peer was lost");
        }
    }
}

void rf_repair_alive(struct rf_control *control, uint64_t node, bool alive)
{
    struct rf_repair *repair = &control->repair;
    for (uint32_t t = 0; t < repair->n_tables; t++) {
        struct rf_repair_pair *pair = rf_repair_pair(repair, repair->tables[t].id, node);
        repair->absent_noted = repair->absent_noted && pair == NULL;
        if (pair != NULL && alive) {
            pair->due_us = 0;
            pair->old_due_us = 0;
            pair->failures = 0;
            repair->next_us = 0;
        }
    }
}

void rf_repair_message(struct rf_control *control, const struct rf_message *message,
                       bool misses_rows)
{
    control->stats.compare_bytes_received += message->body.size;
    if (!has_store(control)) { /* it has just started: who asks would wait for 10 seconds */
        rf_compare_stranger(control, message);
        return;
    }
    if (message->kind == RF_MSG_COMPARE || message->kind == RF_MSG_ROWS) {
        rf_compare_question(control, message, misses_rows);
    } else {
        rf_compare_ack(control, message);
    }
}

/* START, FULL and CANCEL. */
static void command_pairs(struct rf_control *control, enum rf_repair_command command,
                          uint64_t table)
{
    struct rf_repair *repair = &control->repair;
    for (uint32_t p = 0; p < repair->n_pairs; p++) {
        struct rf_repair_pair *pair = &repair->pairs[p];
        if ((table != 0 && table != pair->status.table) ||
            is_restoring(control, pair->status.table)) {
            continue;
        }
        pair->wanted = command != RF_REPAIR_CANCEL;
        pair->wanted_ms = pair->wanted ? control->now.wall_ms : 0;
        pair->status.error = pair->wanted ? pair->status.error : NULL; /* no try may follow */
        pair->full = command == RF_REPAIR_FULL && pair->status.partner != 0;
        pair->full_next = 0;
        pair->old_due_us = 0;
        /* A comparison that is under way has chosen its ranges before the command. */
        repair->is_full = repair->is_full && pair->status.table != repair->own.table;
        pair->due_us = command != RF_REPAIR_CANCEL ? 0 : pair->due_us;
    }
    repair->next_us = 0;
    repair->absent_noted = false;
    update_pass(control);
}

void rf_repair_command(struct rf_control *control, const struct rf_event *event)
{
    switch (event->as.repair.command) {
    case RF_REPAIR_START:
    case RF_REPAIR_FULL:
    case RF_REPAIR_CANCEL:
        command_pairs(control, event->as.repair.command, event->as.repair.table);
        break;
    case RF_REPAIR_PAUSE:
    case RF_REPAIR_RESUME:
        control->repair.paused = event->as.repair.command == RF_REPAIR_PAUSE;
        break;
    case RF_REPAIR_CONFIGURE:
        control->config.repair_interval_us = event->as.repair.interval_us;
        control->config.repair_bandwidth = event->as.repair.bandwidth;
        control->repair.next_us = 0;
        control->repair.pace_us = 0;
        for (struct rf_compare *own = control->repair.initiators; own != NULL;
             own = own->initiator.sibling) {
            if (own->initiator.next != NULL) { /* it pauses for the former bandwidth */
                own->due_us = control->now.mono_us;
            }
        }
        break;
    case RF_REPAIR_ACCEPT_LOSS: /* concerns streaming */
    default:
        rf_unreachable();
    }
}

void rf_repair_init(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    repair->keeps_unowned = control->config.restored;
    repair->was_away = control->config.self.generation != 1;
    rf_survey_init(control, &repair->giving, NULL);
    rf_compare_init_initiator(control, &repair->own, NULL);
}

void rf_repair_fini(struct rf_control *control)
{
    struct rf_repair *repair = &control->repair;
    rf_survey_fini(&repair->giving);
    rf_compare_fini(&repair->own);
    for (uint32_t i = 0; i < RF_SERVED_MAX; i++) {
        rf_compare_fini(&repair->served[i]);
    }
    free_tables(repair->tables, repair->n_tables);
    rf_mem_free(repair->pairs);
    rf_buf_fini(&repair->equal);
    *repair = (struct rf_repair){0};
}

static void check_compare(const struct rf_compare *compare)
{
    const struct rf_survey *survey = &compare->survey;
    rf_assert(survey->context == compare);
    rf_assert(compare->used || (!survey->asking && compare->frame == NULL));
    rf_assert(!compare->used || compare->window.from <= compare->window.to);
    rf_assert(survey->asking || (survey->input == NULL && survey->n_open == 0));
    rf_assert(compare->places.size % 4 == 0 && compare->spans.size % RF_SPAN_SIZE == 0);
}

void rf_repair_check(const struct rf_control *control)
{
    const struct rf_repair *repair = &control->repair;
    rf_assert(repair->n_pairs <= repair->cap_pairs);
    rf_assert(repair->n_tables == 0 || control->view != NULL);
    rf_assert(!repair->behind || repair->old_since_us != 0);
    rf_assert(repair->equal.size % 4 == 0);
    for (uint32_t t = 0; t < repair->n_tables; t++) {
        rf_assert(repair->tables[t].ranges != NULL && repair->tables[t].newest != NULL);
        rf_assert(t >= repair->n_done || (repair->tables[t].given && !repair->tables[t].held));
        rf_assert(t == 0 || repair->tables[t - 1].id < repair->tables[t].id);
    }
    rf_pairs_check(control);
    rf_assert(repair->own.initiator.answered == NULL || !repair->own.survey.asking);
    check_compare(&repair->own);
    uint32_t n_served = 0;
    for (uint32_t i = 0; i < RF_SERVED_MAX; i++) {
        n_served += repair->served[i].used;
        check_compare(&repair->served[i]);
    }
    rf_assert(n_served == repair->n_served);
}

/* ---- Status ------------------------------------------------------------------------------- */

uint32_t rf_control_n_repairs(const struct rf_control *control)
{
    return control->repair.n_pairs;
}

struct rf_repair_status rf_control_repair(const struct rf_control *control, uint32_t index)
{
    rf_assert(index < control->repair.n_pairs);
    struct rf_repair_status status = control->repair.pairs[index].status;
    status.full = control->repair.pairs[index].full;
    status.restoring = is_restoring(control, status.table);
    return status;
}

struct rf_repair_progress rf_control_repair_progress(const struct rf_control *control)
{
    const struct rf_repair   *repair = &control->repair;
    struct rf_repair_progress progress = count_ranges(repair);
    uint64_t                  left = progress.total - progress.done;
    progress.rate = repair->rate;
    if (left != 0 && left < repair->pass_left) { /* the rest takes as long for each range */
        uint64_t took_ms = (control->now.mono_us - repair->pass_since_us) / 1000;
        progress.eta_ms = took_ms * left / (repair->pass_left - left);
    }
    const char *error = NULL;
    for (uint32_t p = 0; p < repair->n_pairs && error == NULL; p++) {
        error = repair->pairs[p].status.error;
    }
    if (error != NULL) {
        rf_assert(strlen(error) < sizeof(progress.error));
        memcpy(progress.error, error, strlen(error));
    }
    return progress;
}
