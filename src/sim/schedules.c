/* The scenario `schedule`: one key of a table with siblings goes through a fixed order of rare events, which random faults hardly
 * ever produce. Each schedule goes wrong without the rule of siblings that has its number (core/shard/README.md).
 * The usual checks judge it.
 *
 * A, B and C own the key. D is the fourth node, and keeps the hints. Files are flushed and merged only when a schedule asks for it.
 * The seed decides delays, ids, and which nodes own the key. */
#include "sim/sim_private.h"

#define KEY 0u
#define REQUEST_S 5u  /* a request has ended, and its hints are stored */
#define COMPARE_S 20u /* owners with news have compared their rows, and raised their marks */
#define EXPIRE_S 70u  /* hints have expired, and tombstone_grace is over */
#define SETTLE_S                                                                                   \
    330u /* what all owners have may be purged: a comparison of idle owners, two hint windows, the grace */
#define REBUILD_S 30u

struct cast {
    struct rf_sim_node *a, *b, *c, *d;
};

/* ---- Steps ---------------------------------------------------------------------------------- */

static void pass(struct rf_sim *sim, uint64_t seconds)
{
    rf_sim_until(sim, sim->now_us + seconds * 1000000);
}

/* The one client sends a request. A write replaces what the client has seen last. */
static void ask(struct rf_sim *sim, const struct rf_sim_node *node, enum rf_client_kind kind)
{
    if (!sim->result.violated) {
        rf_sim_start_op(sim, 0, node->index, kind, KEY, true);
        pass(sim, REQUEST_S);
    }
}

static void write_blindly(struct rf_sim *sim, const struct rf_sim_node *node)
{
    sim->clients[0].has_context = false;
    ask(sim, node, RF_CLIENT_PUT);
}

/* Frames of the node to the other one vanish. */
static void mute(struct rf_sim *sim, const struct rf_sim_node *from, const struct rf_sim_node *to,
                 bool muted)
{
    sim->blocked[from->index * sim->n_nodes + to->index] = muted;
}

static void block(struct rf_sim *sim, const struct rf_sim_node *one,
                  const struct rf_sim_node *other, bool blocked)
{
    mute(sim, one, other, blocked);
    mute(sim, other, one, blocked);
}

static void command_all(struct rf_sim *sim, enum rf_repair_command command)
{
    struct rf_event event = {.kind = RF_EV_REPAIR, .as.repair.command = command};
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        rf_sim_push(sim, &sim->nodes[i], sim->options.n_shards, &event);
    }
}

static void flush(struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_sim_store_flush(node->store);
    pass(sim, 1);
}

/* A single file is merged only when the store expects to purge rows of it. So schedules flush an earlier write, too. */
static void merge(struct rf_sim *sim, struct rf_sim_node *node)
{
    flush(sim, node);
    rf_sim_store_merge(node->store);
    pass(sim, 1);
}

/* The node starts again without the newest file of the table. */
static void lose_file(struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_sim_node_crash(sim, node);
    if (!rf_sim_store_lose_file(node->store)) {
        rf_sim_violation(sim, "node %u has no file that it could lose", node->index);
    }
    rf_sim_node_start(sim, node);
}

/* The node loses all that it has got since its last flush. */
static void lose_news(struct rf_sim *sim, struct rf_sim_node *node)
{
    rf_sim_node_crash(sim, node); /* else its log would still have the rows after the flush */
    rf_sim_node_start(sim, node);
    flush(sim, node);
    lose_file(sim, node);
}

/* ---- Schedules ------------------------------------------------------------------------------ */

/* A performs a write, loses it, and performs another one before it has got the first one back. */
static void write_after_a_loss(struct rf_sim *sim, struct cast n)
{
    ask(sim, n.a, RF_CLIENT_PUT);
    command_all(sim, RF_REPAIR_PAUSE);
    lose_news(sim, n.a);
    pass(sim, REQUEST_S);
    write_blindly(sim, n.a);
    command_all(sim, RF_REPAIR_RESUME);
}

/* Each owner performs a change of a counter, and only that of C reaches the others. A and B flush two values each. */
static void flush_of_concurrent_changes(struct rf_sim *sim, struct cast n)
{
    struct rf_sim_node *owners[] = {n.a, n.b, n.c};
    command_all(sim, RF_REPAIR_PAUSE);
    for (uint32_t i = 0; i < 3; i++) {
        mute(sim, n.a, owners[i], true);
        mute(sim, n.b, owners[i], true);
        mute(sim, n.d, owners[i], true);
    }
    for (uint32_t i = 0; i < 3; i++) {
        rf_sim_start_op(sim, i, owners[i]->index, RF_CLIENT_PUT, KEY, true);
        pass(sim, 1);
    }
    flush(sim, n.a);
    flush(sim, n.b);
    pass(sim, EXPIRE_S);
    command_all(sim, RF_REPAIR_RESUME);
}

/* A and B have purged a delete. C loses the file with it, and still has the value in an older file. In half of the runs, a client writes
 * the key through C before C has rebuilt it. */
static void old_value_after_a_loss(struct rf_sim *sim, struct cast n)
{
    ask(sim, n.a, RF_CLIENT_PUT);
    flush(sim, n.c);
    ask(sim, n.a, RF_CLIENT_DELETE);
    flush(sim, n.c);
    pass(sim, SETTLE_S);
    merge(sim, n.a);
    merge(sim, n.b);
    lose_file(sim, n.c);
    if (sim->options.seed % 2 == 0) {
        pass(sim, 2);
        write_blindly(sim, n.c);
    }
    pass(sim, REBUILD_S);
}

/* All owners have had a value for long. C misses its delete, and A and B merge their files. */
static void new_delete_of_an_old_value(struct rf_sim *sim, struct cast n)
{
    ask(sim, n.a, RF_CLIENT_PUT);
    flush(sim, n.a);
    flush(sim, n.b);
    pass(sim, SETTLE_S);
    rf_sim_node_crash(sim, n.c);
    ask(sim, n.b, RF_CLIENT_DELETE);
    pass(sim, EXPIRE_S);
    merge(sim, n.a);
    merge(sim, n.b);
    rf_sim_node_start(sim, n.c);
    pass(sim, COMPARE_S);
}

/* C's plugin, compaction-time-window, merges each four new files into one. The first such file has a value. The next four have
 * its successors, and are merged when all owners have had the first of them for long. */
static void old_value_in_another_file(struct rf_sim *sim, struct cast n)
{
    rf_sim_store_merge_freely(n.c->store);
    for (uint32_t i = 0; i < 7; i++) {
        ask(sim, i < 4 ? n.a : n.b, RF_CLIENT_PUT);
        flush(sim, n.c);
    }
    pass(sim, SETTLE_S);
    write_blindly(sim, n.b);
    flush(sim, n.c);
    merge(sim, n.a);
    merge(sim, n.b);
}

/* A write reaches only A, and a hint for B. A loses it, and all owners find themselves equal without it. Then the hint arrives. */
static void row_below_the_marks(struct rf_sim *sim, struct cast n)
{
    ask(sim, n.a, RF_CLIENT_PUT);
    command_all(sim, RF_REPAIR_PAUSE);
    rf_sim_node_set_full(sim, n.c, true); /* it refuses, and gets no hint */
    pass(sim, REQUEST_S);
    mute(sim, n.a, n.b, true);
    mute(sim, n.d, n.b, true);
    ask(sim, n.a, RF_CLIENT_PUT);
    lose_news(sim, n.a);
    mute(sim, n.a, n.b, false);
    rf_sim_node_set_full(sim, n.c, false);
    command_all(sim, RF_REPAIR_RESUME);
    pass(sim, REBUILD_S);
    command_all(sim, RF_REPAIR_START);
    pass(sim, REQUEST_S);
    mute(sim, n.d, n.b, false);
    pass(sim, EXPIRE_S); /* the write is too old for a read repair */
}

/* B misses a delete. Much later it writes a second value beside the deleted one, and a hint for A has both. Then the owners become
 * equal and merge their files, and then the hint arrives. */
static void old_value_in_a_hint(struct rf_sim *sim, struct cast n)
{
    ask(sim, n.a, RF_CLIENT_PUT);
    flush(sim, n.a);
    flush(sim, n.b);
    flush(sim, n.c);
    command_all(sim, RF_REPAIR_PAUSE);
    mute(sim, n.a, n.b, true);
    mute(sim, n.d, n.b, true);
    ask(sim, n.a, RF_CLIENT_DELETE);
    pass(sim, EXPIRE_S);
    mute(sim, n.a, n.b, false);
    mute(sim, n.d, n.b, false);
    pass(sim, REQUEST_S);
    mute(sim, n.b, n.a, true);
    mute(sim, n.d, n.a, true);
    write_blindly(sim, n.b);
    mute(sim, n.b, n.a, false);
    command_all(sim, RF_REPAIR_RESUME);
    command_all(sim, RF_REPAIR_START);
    pass(sim, COMPARE_S + 5);
    merge(sim, n.a);
    merge(sim, n.b);
    merge(sim, n.c);
    mute(sim, n.d, n.a, false);
    pass(sim, COMPARE_S);
}

/* B misses a delete, and A loses it. A copies the value from B, and stands still. Meanwhile B gets the delete from C, and C merges
 * its files. Then A copies from C. */
static void purge_during_one_rebuild(struct rf_sim *sim, struct cast n)
{
    ask(sim, n.a, RF_CLIENT_PUT);
    rf_sim_node_crash(sim, n.b);
    ask(sim, n.a, RF_CLIENT_DELETE);
    pass(sim, EXPIRE_S);
    flush(sim, n.a);
    block(sim, n.b, n.c, true);
    lose_file(sim, n.a);
    rf_sim_node_start(sim, n.b);
    uint64_t taken = n.a->takes;
    uint64_t end_us = sim->now_us + REBUILD_S * 1000000;
    while (n.a->takes == taken && sim->now_us < end_us) {
        rf_sim_until(sim, sim->now_us + 20); /* less than a sync of the log */
    }
    n.a->paused_until_us = sim->now_us + (SETTLE_S + 5) * UINT64_C(1000000);
    block(sim, n.a, n.b, true);
    block(sim, n.b, n.c, false);
    pass(sim, SETTLE_S);
    merge(sim, n.c);
    pass(sim, REBUILD_S);
    ask(sim, n.a, RF_CLIENT_GET);
    block(sim, n.a, n.b, false);
    pass(sim, REBUILD_S);
}

/* Either partner may be the one from which A copies first. */
static void purge_during_a_rebuild(struct rf_sim *sim, struct cast n)
{
    purge_during_one_rebuild(sim, n);
    purge_during_one_rebuild(sim, (struct cast){n.a, n.c, n.b, n.d});
}

typedef void schedule_fn(struct rf_sim *sim, struct cast n);

static schedule_fn *const schedules[] = {
    [1] = write_after_a_loss,          [7] = flush_of_concurrent_changes,
    [8] = old_value_after_a_loss,      [9] = new_delete_of_an_old_value,
    [10] = new_delete_of_an_old_value, [11] = old_value_in_another_file,
    [12] = row_below_the_marks,        [13] = old_value_in_a_hint,
    [14] = purge_during_a_rebuild,
};

/* ---- Playing -------------------------------------------------------------------------------- */

bool rf_sim_has_schedule(uint32_t rule)
{
    return rule < sizeof(schedules) / sizeof(schedules[0]) && schedules[rule] != NULL;
}

static struct cast cast_of(struct rf_sim *sim)
{
    char                  space[16];
    const struct rf_view *view = rf_sim_view_of(sim, sim->nodes[0].control);
    uint64_t              token = rf_view_token(view, &sim->table, rf_sim_key(sim, KEY, space));
    const uint16_t       *replicas = rf_view_replicas(view, &view->tables[0], token);
    uint32_t              at[3];
    for (uint32_t r = 0; r < 3; r++) {
        at[r] = rf_sim_node_by_id(sim, view->ring->members[replicas[r]].node);
    }
    return (struct cast){&sim->nodes[at[0]], &sim->nodes[at[1]], &sim->nodes[at[2]],
                         &sim->nodes[0 + 1 + 2 + 3 - at[0] - at[1] - at[2]]};
}

void rf_sim_play(struct rf_sim *sim)
{
    rf_assert(rf_sim_has_schedule(sim->options.schedule));
    rf_assert(sim->n_nodes == 4 && sim->options.copies == 3 && sim->options.engine);
    pass(sim, REQUEST_S);
    schedules[sim->options.schedule](sim, cast_of(sim));
}
