/* Implements gather.h in two phases. A roll call first checks that all members respond, so that nothing is streamed while one is missing.
 * Then the rows are streamed from each member in turn. */
#include "core/control/streaming/gather.h"

#include "core/control/machine.h"
#include "format/codec.h"
#include "format/restored.h"

/* A timeout that can be short, because members respond to the roll call from memory. */
#define ANSWER_US (2u * RF_SECOND_US)

static const char is_down[] =
    "this node was restored or has lost the only replica, and any member may have rows for it. Start the "
    "member that is down; if it is permanently lost, run `ringfort repair start --accept-loss`, which may undo "
    "deletes";

static struct rf_gathering *self_of(struct rf_control *control)
{
    return &control->rebuild.gathering;
}

/* ---- The roll call -------------------------------------------------------------------------- */

/* Returns the next member that may have or need rows, or NULL after the last. A leaving member that is down is skipped, because an operator has given it
 * up. */
static const struct rf_member *next_member(struct rf_control *control)
{
    const struct rf_ring *ring = control->view->ring;
    while (self_of(control)->member < ring->n_members) {
        const struct rf_member *member = &ring->members[self_of(control)->member++];
        bool                    gone = member->state == RF_MEMBER_LEFT ||
                                       (member->state == RF_MEMBER_LEAVING &&
                                        !rf_members_can_answer(&control->members, member->node));
        if (!gone && member->node != control->config.self.node) {
            return member;
        }
    }
    return NULL;
}

static void ask(struct rf_control *control, uint64_t table, uint64_t member,
                rf_compare_answer *answered, rf_compare_end *ended)
{
    struct rf_compare     *talk = &control->rebuild.copy.talk;
    struct rf_compare_body body = {.kind = RF_COMPARE_RESTORED};
    rf_compare_begin(control, talk, table, member, ANSWER_US, ended);
    talk->window = RF_WINDOW_ALL;
    rf_compare_ask(control, talk, &body, answered);
}

/* ---- Do the snapshots belong together? ------------------------------------------------------ */

static struct rf_restored_table own_snapshot(const struct rf_control *control)
{
    return rf_restored_find(control->config.restored_tables, control->rebuild.now.loss.table);
}

static void count_snapshot(struct rf_control *control, uint64_t node, uint64_t layout,
                           uint64_t kept_since_ms)
{
    struct rf_gathering        *self = self_of(control);
    const struct rf_map_member *place = rf_map_find(&control->maps.map, node);
    struct rf_restored_table    own = own_snapshot(control);
    self->n_purged += layout > own.layout && kept_since_ms > own.taken_ms;
    if (layout > self->newest) {
        self->newest = layout;
        self->n_newest = 0;
    }
    if (layout != 0 && place != NULL && place->state != RF_MEMBER_JOINING) {
        self->n_owners++;
        self->n_newest += layout == self->newest;
    }
}

/* Returns true if the members' snapshots may together lack an acknowledged row. Such a row is on W owners, and may be missing on the others. So it can
 * be absent from all snapshots only if two things are each true of W members: its new owners took their snapshots before they had it, and its former
 * owners took theirs after they had deleted it, or have left. */
bool rf_gather_is_doubtful(const struct rf_control *control)
{
    const struct rf_gathering *self = &control->rebuild.gathering;
    const struct rf_map       *map = &control->maps.map;
    struct rf_restored_table   own = own_snapshot(control);
    const struct rf_table     *table =
        rf_view_table_by_id(control->view, control->rebuild.now.loss.table);
    uint32_t copies = table->side[0].write_quorum < table->side[0].all.n
                          ? table->side[0].write_quorum
                          : table->side[0].all.n;
    uint64_t n_gone = 0;
    for (uint32_t i = 0; i < map->n; i++) {
        n_gone += map->members[i].state == RF_MEMBER_LEFT;
    }
    return own.layout != 0 && own.layout < self->newest &&
           self->n_owners - self->n_newest >= copies &&
           self->n_purged + n_gone >= own.n_gone + copies;
}

/* ---- Gathering ------------------------------------------------------------------------------ */

static void copy_next(struct rf_control *control);

static void copied(struct rf_control *control, struct rf_copy *copy, const char *why)
{
    if (why != NULL) {
        self_of(control)->end(control, copy->waits_for, why);
        return;
    }
    copy_next(control);
}

static void copy_next(struct rf_control *control)
{
    struct rf_gathering       *self = self_of(control);
    const struct rf_lost_part *part = &control->rebuild.now;
    struct rf_slice ranges = rf_repair_ranges(rf_repair_table(control, part->loss.table));
    struct rf_range range;
    if (self->sources.size == 0) {
        self->end(control, 0, NULL);
        return;
    }
    self->sources.size -= 8;
    uint64_t source = rf_load_le(self->sources.data + self->sources.size, 8);
    rf_buf_clear(&self->ranges);
    while (rf_ranges_next(&ranges, &range)) {
        rf_put_u64(&self->ranges, range.first);
        rf_put_u64(&self->ranges, range.last);
        rf_put_u64(&self->ranges, 1);
        rf_put_u64(&self->ranges, source);
    }
    if (self->ranges.failed) {
        self->end(control, 0, "not enough memory");
        return;
    }
    /* The work leaves max_hlc at 0, so that no local row is treated as deleted because the member lacks it. Its absence there proves nothing. */
    struct rf_copy_work work = {.table = part->loss.table,
                                .ranges = rf_buf_slice(&self->ranges),
                                .span = part->loss.span,
                                .share = {control->config.n_partitions, part->partition},
                                .lost_too = true};
    control->rebuild.copy.accepted = false;
    rf_copy_begin(control, &control->rebuild.copy, &work, copied);
}

static void call_next(struct rf_control *control);

static void got_snapshot(struct rf_control *control, struct rf_compare *talk,
                         const struct rf_compare_body *answer)
{
    /* The peer's newer cluster map may have tables that this node lacks. */
    if (answer->through > control->maps.map.epoch) {
        rf_maps_note(control, talk->partner, answer->through);
        rf_compare_stop(control, talk, "the peer has a newer cluster map");
        return;
    }
    count_snapshot(control, talk->partner, answer->digest, answer->window.to);
    rf_put_u64(&self_of(control)->sources, talk->partner);
    rf_compare_stop(control, talk, NULL);
}

static void called(struct rf_control *control, struct rf_compare *talk, const char *why)
{
    if (why != NULL) {
        self_of(control)->end(control, talk->partner, why);
        return;
    }
    call_next(control);
}

static void call_next(struct rf_control *control)
{
    const struct rf_lost_part *part = &control->rebuild.now;
    const struct rf_member    *member = next_member(control);
    while (member != NULL && part->accepted &&
           !rf_members_can_answer(&control->members, member->node)) {
        member = next_member(control);
    }
    if (self_of(control)->sources.failed) {
        self_of(control)->end(control, 0, "not enough memory");
    } else if (member == NULL) {
        copy_next(control);
    } else if (!rf_members_can_answer(&control->members, member->node)) {
        self_of(control)->end(control, member->node, is_down);
    } else {
        control->rebuild.copy.talk.initiator.began_us = control->now.mono_us;
        ask(control, part->loss.table, member->node, got_snapshot, called);
    }
}

void rf_gather_begin(struct rf_control *control, rf_gather_end *end)
{
    struct rf_gathering     *self = self_of(control);
    struct rf_restored_table own = own_snapshot(control);
    self->end = end;
    self->member = 0;
    self->newest = 0;
    self->n_newest = self->n_owners = self->n_purged = 0;
    rf_buf_clear(&self->sources);
    if (rf_repair_table(control, control->rebuild.now.loss.table)->n_ranges == 0) {
        end(control, 0, NULL);
        return;
    }
    count_snapshot(control, control->config.self.node, own.layout, own.kept_since_ms);
    call_next(control);
}

/* ---- Rows of ranges that this node has given up --------------------------------------------- */

static void release_next(struct rf_control *control, struct rf_compare *talk, const char *why);

static void got_state(struct rf_control *control, struct rf_compare *talk,
                      const struct rf_compare_body *answer)
{
    rf_compare_stop(control, talk,
                    answer->more ? "another node is still collecting its rows" : NULL);
}

static void release_next(struct rf_control *control, struct rf_compare *talk, const char *why)
{
    struct rf_gathering    *self = self_of(control);
    const struct rf_member *member = why == NULL ? next_member(control) : NULL;
    if (why != NULL) {
        self->end(control, talk->partner, why);
    } else if (member == NULL) {
        control->repair.keeps_unowned = false;
        self->end(control, 0, NULL);
    } else if (!rf_members_can_answer(&control->members, member->node)) {
        self->end(control, member->node, is_down);
    } else {
        /* Any table id works in this query, because the member responds only if it agrees with this node on who owns the token ranges. */
        ask(control, control->repair.tables[0].id, member->node, got_state, release_next);
    }
}

void rf_gather_release(struct rf_control *control, rf_gather_end *end)
{
    rf_assert(control->repair.n_tables != 0);
    self_of(control)->end = end;
    self_of(control)->member = 0;
    release_next(control, &control->rebuild.copy.talk, NULL);
}

void rf_gather_fini(struct rf_gathering *gathering)
{
    rf_buf_fini(&gathering->sources);
    rf_buf_fini(&gathering->ranges);
}
