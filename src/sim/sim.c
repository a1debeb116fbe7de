#include "sim/sim.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "format/set.h"
#include "plugins/call/conflict.h"
#include "sim/sim_private.h"

#define LOAD_AT_US 2500000u /* the cluster has mostly formed by then */
#define QUIET_US 45000000u  /* after healing: detection, hints, repairs in the background */
#define SETTLE_US 200000000u
#define MERGE_US 20000000u /* merges of everything take less */
#define PURGE_US                                                                                   \
    200000000u /* idle replicas are compared once a minute, and marks count a while later */
#define READ_ATTEMPTS 16u     /* of a key, twice a second */
#define REBUILT_ATTEMPTS 400u /* while a copy is damaged that the quorum needs */
#define SPARES 2u             /* nodes that join later, where an operator changes the cluster */
#define DAY_MS 86400000u
#define RENEWED_US 600000000u /* so long a run may go on until all first owners are replaced */

/* ---- Helpers ------------------------------------------------------------------------------ */

void rf_sim_violation(struct rf_sim *sim, const char *format, ...)
{
    va_list arguments;
    if (sim->result.violated) {
        return;
    }
    sim->result.violated = true;
    int n = snprintf(sim->result.why, sizeof(sim->result.why),
                     "at %llu us: ", (unsigned long long)sim->now_us);
    va_start(arguments, format);
    vsnprintf(sim->result.why + n, sizeof(sim->result.why) - (size_t)n, format, arguments);
    va_end(arguments);
}

uint64_t rf_sim_random(struct rf_sim *sim, uint64_t n)
{
    return rf_rng_below(&sim->rng, n == 0 ? 1 : n);
}

bool rf_sim_chance(struct rf_sim *sim, uint32_t ppm)
{
    return ppm != 0 && rf_rng_below(&sim->rng, 1000000) < ppm;
}

/* ---- The loop ----------------------------------------------------------------------------- */

/* Is the event for a former incarnation of its node? Then it is ignored. */
static bool is_stale(const struct rf_sim *sim, const struct rf_sim_event *event)
{
    const struct rf_sim_node *node = &sim->nodes[event->node];
    return !node->up || node->incarnation != event->incarnation;
}

static void do_node_event(struct rf_sim *sim, struct rf_sim_event *event)
{
    struct rf_sim_node *node = &sim->nodes[event->node];
    sim->at_once = sim->n_nodes > RF_SIM_DELAYS_MAX ? node : NULL;
    if (event->kind == RF_SIM_FRAME) {
        rf_sim_deliver(sim, event);
    } else if (event->kind == RF_SIM_MAIL) {
        rf_sim_take_mail(sim, node, event->machine, &event->as.event);
        event->as.event.kind = RF_EV_TICK; /* the machine's queue has its references now */
    } else if (event->kind == RF_SIM_STORE) {
        rf_sim_submit(sim, node, event->machine, &event->as.store);
    } else if (event->kind == RF_SIM_SYNC) {
        rf_sim_sync_done(sim, node, event->machine);
    } else if (event->kind == RF_SIM_READ) {
        rf_sim_read_done(sim, node, event->machine);
    } else if (event->kind == RF_SIM_WORK) {
        rf_sim_work(sim, node, event->machine);
    } else if (rf_sim_is_due(sim, node, event->machine)) {
        rf_sim_run_machine(sim, node, event->machine);
    }
    rf_sim_run_ready(sim, node);
    sim->at_once = NULL;
}

static void do_event(struct rf_sim *sim, struct rf_sim_event *event)
{
    switch (event->kind) {
    case RF_SIM_FRAME:
    case RF_SIM_MAIL:
    case RF_SIM_STORE:
    case RF_SIM_RUN:
    case RF_SIM_SYNC:
    case RF_SIM_READ:
    case RF_SIM_WORK:
        if (!is_stale(sim, event)) {
            do_node_event(sim, event);
        }
        break;
    case RF_SIM_CLIENT:
        rf_sim_client_run(sim, event->machine);
        break;
    case RF_SIM_FAULT:
        rf_sim_fault(sim);
        break;
    case RF_SIM_SAMPLE:
        break;
    default:
        rf_unreachable();
    }
}

void rf_sim_until(struct rf_sim *sim, uint64_t at_us)
{
    struct rf_sim_event *event = NULL;
    while (!sim->result.violated && (event = rf_sim_pop(sim, at_us)) != NULL) {
        uint64_t what = (uint64_t)event->kind << 56 | (uint64_t)event->machine << 32 | event->node;
        sim->trace = rf_sim_mix(rf_sim_mix(sim->trace, sim->now_us), what);
        sim->result.events++;
        do_event(sim, event);
        rf_sim_recycle(sim, event);
    }
    if (sim->result.violated && sim->now_us < at_us) {
        sim->now_us = at_us; /* loops that wait for a time end; no event runs any more */
    }
}

/* ---- Life --------------------------------------------------------------------------------- */

/* A plugin with default options: the user's, if it is of this kind, else the shipped one of that name. The stores of a
 * table with siblings always use the shipped one: the checker expects all values. False: it cannot be used, which is a
 * violation. */
static bool load_plugin(struct rf_sim *sim, enum rf_kind kind, const char *name,
                        struct rf_plugin_use **ret_use)
{
    struct rf_registry     *registry = sim->registry;
    const struct rf_plugin *plugin = NULL;
    char                    why[512] = "it refuses its default options";
    struct rf_problems      problems = {0};
    if (sim->own_registry != NULL && sim->own.notes.note.kind == kind &&
        (kind != RF_KIND_CONFLICT || name == sim->own.name)) {
        registry = sim->own_registry;
        name = sim->own.name;
    }
    if (!rf_ok(rf_registry_get(registry, kind, name, &plugin, why)) ||
        !rf_ok(rf_plugin_use_new(plugin, "t", RF_SIM_TABLE, NULL, NULL, ret_use, &problems))) {
        rf_sim_violation(sim, "%s cannot be used: %s", name, why);
        return false;
    }
    return true;
}

/* Reads the notes of the user's plugin. */
static bool open_own(struct rf_sim *sim)
{
    char why[512];
    if (sim->options.plugin == NULL) {
        return true;
    }
    if (!rf_ok(rf_plugin_file_read(sim->options.plugin, &sim->own, why))) {
        rf_sim_violation(sim, "%s is refused: %s", sim->options.plugin, why);
        return false;
    }
    rf_guard_expect_faults(); /* a failure of the plugin is a violation */
    sim->own_registry = rf_registry_new(sim->own.dir);
    rf_assert(sim->own_registry != NULL);
    if (sim->own.notes.note.kind != RF_KIND_CONFLICT) {
        return true;
    }
    if (!load_plugin(sim, RF_KIND_CONFLICT, sim->own.name, &sim->shown)) {
        return false;
    }
    const struct rf_conflict_ops *ops = sim->shown->ops;
    if (ops->change != NULL) {
        rf_sim_violation(sim,
                         "%s has values of its own, which the simulator cannot write: test it with "
                         "`ringfort plugin check`",
                         sim->own.name);
    }
    return ops->change == NULL;
}

/* In some disturbed runs writes need all replicas: they ask for newer versions first (core/shard/write.c). */
static uint8_t write_quorum(const struct rf_sim_options *options)
{
    bool all = options->scenario == RF_SIM_CHAOS && options->seed % 8 == 3;
    return (uint8_t)(all ? options->copies : options->copies / 2 + 1);
}

/* Where clients do not read strongly, reads are weak in some runs. Backups must meet every write all the same. */
static uint8_t read_quorum(const struct rf_sim_options *options)
{
    bool unread = options->scenario == RF_SIM_HINTS || options->scenario == RF_SIM_REPAIR;
    bool weak = options->backups && unread && !options->conditional && options->seed % 4 < 2;
    return (uint8_t)(weak ? 1 : options->copies / 2 + 1);
}

/* Some runs with a short tombstone_grace have one. Old rows could not be restored there, and the checks of siblings and conditions
 * need items that last. */
static uint64_t max_ttl_ms(const struct rf_sim_options *options)
{
    bool may = options->backups && !options->restores && !options->siblings &&
               !options->conditional && options->scenario != RF_SIM_RACK;
    return may && options->seed % 3 == 1 && options->seed % 7 < 2 ? 12000 : 0;
}

/* In every third run tombstones go soon. Conditional writes need at least four request timeouts (docs/repair.md). */
static uint64_t tombstone_grace_ms(const struct rf_sim_options *options)
{
    uint64_t seed = options->seed;
    uint64_t least_ms = options->conditional ? 8000 : 1000;
    bool     soon =
        options->scenario == RF_SIM_PURGE || (seed % 3 == 1 && options->scenario != RF_SIM_RACK);
    if (options->scenario == RF_SIM_SCHEDULE) {
        return 55000; /* owners can compare their rows before a hint is too old */
    }
    return soon ? least_ms + seed / 3 % 10 * 1000 : 10 * (uint64_t)DAY_MS;
}

/* The real database merges its files with one of the shipped strategies, by the seed. */
static bool load_policies(struct rf_sim *sim)
{
    const char           *strategy = rf_sim_is_scheduled(sim)     ? "compaction-time-window"
                                     : sim->options.seed % 2 == 0 ? "compaction-stl"
                                                                  : "compaction-leveled";
    const char           *placing = sim->options.fleet                     ? "placement-copysets"
                                    : sim->options.scenario == RF_SIM_RACK ? "placement-rack"
                                                                           : "placement-simple";
    const char           *resolving = sim->options.counters ? "conflict-crdt" : "conflict-siblings";
    struct rf_plugin_use *placement = NULL;
    sim->registry = rf_registry_new(sim->options.plugin_dir);
    rf_assert(sim->registry != NULL);
    if (!open_own(sim) || !load_plugin(sim, RF_KIND_PLACEMENT, placing, &placement) ||
        (sim->options.engine &&
         !load_plugin(sim, RF_KIND_COMPACTION, strategy, &sim->compaction)) ||
        (sim->options.siblings && !load_plugin(sim, RF_KIND_CONFLICT, resolving, &sim->conflict))) {
        return false;
    }
    sim->table = (struct rf_table){
        .id = RF_SIM_TABLE,
        .name = "t",
        .layout = 1,
        .groups =
            sim->options.groups ? (struct rf_key_groups){1, 1, "/"} : (struct rf_key_groups){0},
        .side[0].copies = (uint8_t)sim->options.copies,
        .side[0].write_quorum = write_quorum(&sim->options),
        .side[0].read_quorum = read_quorum(&sim->options),
        .restoring = sim->options.restores,
        .max_ttl_ms = max_ttl_ms(&sim->options),
        .read_repair_confirm = true,
        .tombstone_grace_ms = tombstone_grace_ms(&sim->options),
        .keeps_siblings = sim->options.siblings,
        .performs_once =
            sim->options.counters || (sim->options.siblings && sim->options.seed % 2 == 1),
        .side[0].placement = placement,
        .indexes = sim->options.indexes ? rf_sim_queries_init(sim) : NULL,
    };
    if (sim->options.regions) {
        rf_sim_regions_init(sim);
    }
    return true;
}

bool rf_sim_init(struct rf_sim *sim)
{
    sim->rng.state = sim->options.seed;
    sim->n_first = sim->options.n_nodes;
    sim->n_nodes = sim->n_first + (rf_sim_is_operated(sim) ? SPARES : 0);
    sim->spared = sim->n_nodes;
    sim->delay_us = 500;
    rf_assert(sim->options.n_shards >= 1 && sim->options.n_shards <= RF_SIM_SHARDS_MAX);
    sim->pool = rf_member_pool_new();
    rf_assert(sim->pool != NULL);
    sim->nodes = RF_NEW_ARRAY(struct rf_sim_node, sim->n_nodes);
    rf_assert(sim->nodes != NULL);
    if (!sim->gossip_only) {
        sim->links = RF_NEW_ARRAY(uint8_t, (size_t)sim->n_nodes * sim->n_nodes);
        sim->lags = RF_NEW_ARRAY(struct rf_lag, (size_t)sim->n_nodes * sim->n_nodes);
        rf_assert(sim->links != NULL && sim->lags != NULL);
    }
    if (!sim->gossip_only &&
        sim->options.scenario != RF_SIM_RACK) { /* that scenario blocks no links */
        sim->blocked = RF_NEW_ARRAY(uint8_t, (size_t)sim->n_nodes * sim->n_nodes);
        rf_assert(sim->blocked != NULL);
    }
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        rf_sim_node_init(sim, i);
    }
    return load_policies(sim);
}

void rf_sim_fini(struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        rf_sim_node_fini(sim, &sim->nodes[i]);
    }
    for (uint32_t i = 0; i < sim->n_idle_queues; i++) {
        rf_queue_fini(&sim->idle_queues[i]);
    }
    for (uint32_t i = 0; i < RF_SIM_STATES; i++) {
        rf_blob_drop(sim->states[i].blob);
    }
    rf_member_pool_free(sim->pool);
    rf_sim_queue_fini(sim);
    rf_sim_views_fini(sim);
    rf_sim_workload_fini(sim);
    rf_sim_restore_fini(sim);
    rf_sim_operator_fini(sim);
    rf_mem_free(sim->table.side[0].placement);
    rf_mem_free(sim->compaction);
    rf_mem_free(sim->conflict);
    rf_mem_free(sim->shown);
    rf_registry_free(sim->own_registry);
    rf_registry_free(sim->registry);
    rf_mem_free(sim->nodes);
    rf_mem_free(sim->links);
    rf_mem_free(sim->blocked);
    rf_mem_free(sim->lags);
    rf_buf_fini(&sim->state);
    rf_buf_fini(&sim->frame);
}

/* ---- The end: everybody agrees ------------------------------------------------------------ */

/* The control machine of some node that is up, and part of the cluster. */
static const struct rf_control *any_control(const struct rf_sim *sim)
{
    uint32_t i = 0;
    while (!sim->nodes[i].up) {
        i++;
        rf_assert(i < sim->n_nodes);
    }
    return sim->nodes[i].control;
}

/* A node that is up, and that this one does not know to be alive; n_nodes: there is none. */
static uint32_t missed_by(const struct rf_sim *sim, const struct rf_control *control)
{
    uint32_t missed = 0;
    bool    *alive = RF_NEW_ARRAY(bool, sim->n_nodes + 1);
    rf_assert(alive != NULL);
    for (uint32_t m = 0; m < rf_control_n_members(control); m++) {
        uint32_t node = rf_sim_node_by_id(sim, rf_control_member(control, m)->node);
        alive[node] = rf_control_alive(control, m);
    }
    while (missed < sim->n_nodes && (alive[missed] || !sim->nodes[missed].up)) {
        missed++;
    }
    rf_mem_free(alive);
    return missed;
}

static void check_membership(struct rf_sim *sim)
{
    uint64_t cluster = rf_control_cluster(any_control(sim));
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        const struct rf_control *control = sim->nodes[i].control;
        if (control == NULL) {
            continue;
        }
        if (rf_control_cluster(control) == 0 || rf_control_cluster(control) != cluster) {
            rf_sim_violation(sim, "node %u has not found the cluster again", i);
            return;
        }
        uint32_t missed = missed_by(sim, control);
        if (missed != sim->n_nodes) {
            rf_sim_violation(sim, "node %u still believes node %u to be dead", i, missed);
            return;
        }
    }
}

static bool rows_equal(const struct rf_row *a, const struct rf_row *b)
{
    bool marker = ((a->flags | b->flags) & RF_ROW_MARKER) != 0;
    return rf_row_compare(a, b) == 0 && a->expiry_ms == b->expiry_ms &&
           (marker || (a->flags == b->flags && rf_slice_eq(a->value, b->value)));
}

/* Reads a key strongly, with retries: the cluster must serve again, and repairs what differs. When the quorum needs all copies, as
 * with two, a damaged one has to be rebuilt first. That takes 10 seconds, and 30 when the disk does not give a block, which is tried
 * three times before. The row may have versions in several damaged files, which are found one after another. */
void rf_sim_read_key(struct rf_sim *sim, uint32_t k)
{
    bool rebuilds = sim->options.scenario == RF_SIM_ROT &&
                    (sim->table.side[0].read_quorum == sim->options.copies || sim->options.regions);
    uint32_t attempts = rebuilds ? REBUILT_ATTEMPTS : READ_ATTEMPTS;
    bool     done = false;
    for (uint32_t attempt = 0; attempt < attempts && !done; attempt++) {
        uint32_t node = (uint32_t)rf_sim_random(sim, sim->n_nodes);
        for (uint32_t i = 0; i < sim->n_nodes && !sim->nodes[node].up;
             i++) { /* most may have left */
            node = (node + 1) % sim->n_nodes;
        }
        rf_assert(sim->nodes[node].up);
        uint64_t op = rf_sim_start_op(sim, 0, node, RF_CLIENT_GET, k, true);
        rf_sim_until(sim, sim->now_us + 500000);
        done = sim->ops[op - 1].state == RF_SIM_OP_ACKED;
    }
    if (!done) {
        rf_sim_violation(sim, "key %u cannot be read after healing", k);
    }
}

static void read_all(struct rf_sim *sim)
{
    for (uint32_t k = 0; k < sim->n_keys && !sim->result.violated; k++) {
        rf_sim_read_key(sim, k);
    }
}

struct copies {
    uint32_t      n, silent;             /* replicas, and those that cannot say */
    uint32_t      dead;                  /* that have a row which all may forget */
    uint64_t      dead_ms;               /* the oldest version of these rows */
    struct rf_row rows[RF_REPLICAS_MAX]; /* durable; version 0: absent */
};

/* A store may have removed the row, or the expired values of a set and what that had seen long ago, when it merged its files. */
static struct rf_row without_dead(const struct rf_sim *sim, struct rf_row row)
{
    struct rf_row rest = {0};
    if (!rf_row_exists(&row)) {
        return row;
    }
    if ((row.flags & RF_ROW_SET) == 0 && rf_sim_is_forgotten(sim, &row, row.expiry_ms)) {
        rf_blob_drop(row.blob);
        return rest;
    }
    struct rf_row lasting = {0};
    uint64_t      floor = rf_hlc_make(sim->latest_ms - sim->table.tombstone_grace_ms, 0);
    rf_assert(rf_ok(rf_set_drop_expired(&row, RF_SIM_EPOCH_MS + sim->now_us / 1000, &lasting)));
    rf_assert(rf_ok(rf_set_drop_settled(&lasting, floor, &rest)));
    rf_blob_drop(row.blob);
    rf_blob_drop(lasting.blob);
    return rest;
}

static struct copies copies_of(struct rf_sim *sim, const struct rf_view *view, uint32_t k)
{
    char             space[16];
    struct copies    copies = {0};
    struct rf_slice  key = rf_sim_key(sim, k, space);
    uint64_t         token = rf_view_token(view, &sim->table, key);
    struct rf_owners owners;
    rf_view_owners(&view->tables[0], rf_ring_find(view->ring, token), &owners);
    for (uint32_t r = 0; r < owners.n_before; r++) {
        uint32_t      n = rf_sim_node_by_id(sim, view->ring->members[owners.members[r]].node);
        struct rf_row row = {0};
        if (rf_sim_store_get(sim->nodes[n].store, RF_SIM_TABLE, key, token, &row) ==
            RF_STORE_CANNOT_SAY) {
            copies.silent++;
            continue;
        }
        bool exists = rf_row_exists(&row);
        copies.rows[copies.n] = without_dead(sim, row);
        if (exists && !rf_row_exists(&copies.rows[copies.n])) {
            uint64_t version_ms = rf_hlc_ms(row.version.hlc);
            copies.dead_ms =
                copies.dead++ == 0 || version_ms < copies.dead_ms ? version_ms : copies.dead_ms;
        }
        copies.n++;
    }
    return copies;
}

static void drop_copies(struct copies *copies)
{
    for (uint32_t i = 0; i < copies->n; i++) {
        rf_blob_drop(copies->rows[i].blob);
    }
}

/* Sets that differ only in when the last values of stores were replaced (`gone`) are equal for comparisons, too: a replica that
 * has dropped an expired value by itself does not know a later write that replaced it. Of store 0 it is the writer. */
static bool sets_equal(const struct rf_row *a, const struct rf_row *b)
{
    struct rf_set left, right;
    if (!rf_ok(rf_set_open(a, &left)) || !rf_ok(rf_set_open(b, &right)) || left.is_plain ||
        right.is_plain || left.n_seen != right.n_seen || left.n_values != right.n_values) {
        return false;
    }
    bool equal = rf_slice_eq(left.values, right.values) && rf_slice_eq(left.bytes, right.bytes);
    for (uint32_t i = 0; i < left.n_seen && equal; i++) {
        struct rf_set_seen one = rf_set_seen_at(&left, i);
        struct rf_set_seen other = rf_set_seen_at(&right, i);
        equal = one.store == other.store && one.seen == other.seen &&
                (one.store != 0 || one.gone == other.gone);
    }
    return equal;
}

static bool all_equal(const struct copies *copies)
{
    for (uint32_t i = 1; i < copies->n; i++) {
        if (!rows_equal(&copies->rows[0], &copies->rows[i]) &&
            !sets_equal(&copies->rows[0], &copies->rows[i])) {
            return false;
        }
    }
    return true;
}

/* How far every node has compared its rows with its partners. */
static void print_comparisons(const struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        const struct rf_control *control = sim->nodes[i].control;
        if (control == NULL) {
            continue;
        }
        fprintf(stderr, "node %u: %s\n", i, rf_control_repair_progress(control).error);
        for (uint32_t k = 0; k < rf_control_n_repairs(control); k++) {
            struct rf_repair_status pair = rf_control_repair(control, k);
            uint64_t                equal_ms =
                pair.oldest_equal_ms == 0 ? 0 : pair.oldest_equal_ms - RF_SIM_EPOCH_MS;
            fprintf(stderr,
                    "  with node %u: %u ranges, %u behind, equal up to %llu ms; %llu comparisons, "
                    "%llu with differences, %llu rows sent, %llu received\n",
                    rf_sim_node_by_id(sim, pair.partner), pair.ranges, pair.ranges_behind,
                    (unsigned long long)equal_ms, (unsigned long long)pair.comparisons,
                    (unsigned long long)pair.differences, (unsigned long long)pair.rows_sent,
                    (unsigned long long)pair.rows_received);
        }
    }
}

static void describe(const struct copies *copies, char text[256])
{
    size_t at = 0;
    for (uint32_t i = 0; i < copies->n && at < 256; i++) {
        const struct rf_row *row = &copies->rows[i];
        at += (size_t)snprintf(text + at, 256 - at, " %llx/%llx flags=%u expiry=%llu size=%zu;",
                               (unsigned long long)row->version.hlc,
                               (unsigned long long)row->version.writer, row->flags,
                               (unsigned long long)row->expiry_ms, row->value.size);
    }
}

/* Comparisons end at the present time, so only hints and strong reads spread a version from the future. */
static bool is_ahead(const struct rf_sim *sim, const struct copies *copies)
{
    bool ahead = false;
    for (uint32_t i = 0; i < copies->n; i++) {
        ahead |= rf_hlc_ms(copies->rows[i].version.hlc) > RF_SIM_EPOCH_MS + sim->now_us / 1000;
    }
    return ahead;
}

/* Compares all copies of a key, byte by byte (S134). This may be the first look at a damaged block. Then the replica
 * copies what it has lost, which takes some seconds. The key is read meanwhile: when bits flip and copies differ, a
 * repaired replica may hold an unacknowledged newer row, which the read gives to the others. A replica that still cannot
 * say is right only when the others have no such key. */
static void check_key(struct rf_sim *sim, const struct rf_view *view, uint32_t k)
{
    struct copies copies = copies_of(sim, view, k);
    bool          may_differ = sim->options.scenario == RF_SIM_ROT || is_ahead(sim, &copies);
    for (uint32_t i = 0; i < 6 && (copies.silent != 0 || (may_differ && !all_equal(&copies)));
         i++) {
        drop_copies(&copies);
        rf_sim_read_key(sim, k);
        rf_sim_until(sim, sim->now_us + QUIET_US);
        copies = copies_of(sim, view, k);
    }
    if (!all_equal(&copies)) {
        char text[256];
        describe(&copies, text);
        print_comparisons(sim);
        rf_sim_violation(sim, "key %u: nodes hold different rows (S134):%s", k, text);
    }
    if (sim->options.siblings && !sim->options.counters && copies.n != 0) {
        rf_sim_check_entries(sim, &copies.rows[0], k);
        rf_sim_ask_plugin(sim, &copies.rows[0], k);
    }
    if (copies.silent != 0 && copies.n != 0 && rf_row_exists(&copies.rows[0])) {
        rf_sim_violation(sim, "key %u: a replica has not copied what it lost (S139)", k);
    }
    drop_copies(&copies);
}

static void check_replicas(struct rf_sim *sim)
{
    const struct rf_view *view = rf_sim_view_of(sim, any_control(sim));
    for (uint32_t k = 0; k < sim->n_keys && !sim->result.violated; k++) {
        check_key(sim, view, k);
    }
}

/* All stores merge all of their files. */
static void merge_all(struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        if (sim->nodes[i].up) {
            rf_sim_store_merge(sim->nodes[i].store);
        }
    }
    rf_sim_until(sim, sim->now_us + MERGE_US);
}

/* Merges delete the rows of keys that a node owns no more. A node without tokens keeps them all. The real
 * database does not rewrite a file for a few such rows, so it has to merge all files first. */
static void check_former(struct rf_sim *sim)
{
    if (!rf_sim_is_operated(sim)) {
        return;
    }
    for (uint32_t round = 0; sim->options.engine && round < 2; round++) {
        merge_all(sim); /* the second one has what the first one flushes */
    }
    const struct rf_view *view = rf_sim_view_of(sim, any_control(sim));
    for (uint32_t k = 0; k < sim->n_keys; k++) {
        char             space[16];
        struct rf_slice  key = rf_sim_key(sim, k, space);
        uint64_t         token = rf_view_token(view, &sim->table, key);
        struct rf_owners owners;
        rf_view_owners(&view->tables[0], rf_ring_find(view->ring, token), &owners);
        for (uint32_t i = 0; i < sim->n_nodes; i++) {
            struct rf_row row = {0};
            bool          keeps =
                !sim->nodes[i].up || rf_sim_state_of(sim, &sim->nodes[i]) != RF_MEMBER_NORMAL;
            for (uint32_t o = 0; o < owners.n; o++) {
                keeps = keeps || view->ring->members[owners.members[o]].node == sim->nodes[i].id;
            }
            if (!keeps && rf_sim_store_get(sim->nodes[i].store, RF_SIM_TABLE, key, token, &row) ==
                              RF_STORE_FOUND) {
                rf_sim_violation(sim, "key %u: node %u has a row of it, and is no owner", k, i);
            }
            rf_blob_drop(row.blob);
        }
    }
}

/* A question that was lost shortly before the end of all faults delays comparisons by its timeout. */
static void wait_for_comparisons(struct rf_sim *sim)
{
    const struct rf_view *view = rf_sim_view_of(sim, any_control(sim));
    uint64_t              end_us = sim->now_us + SETTLE_US;
    for (uint32_t k = 0; k < sim->n_keys && sim->now_us < end_us && !sim->result.violated;) {
        struct copies copies = copies_of(sim, view, k);
        if (all_equal(&copies)) {
            k++;
        } else {
            rf_sim_until(sim, sim->now_us + 1000000);
        }
        drop_copies(&copies);
    }
}

static void check_idle(struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        for (uint32_t s = 0; s < sim->options.n_shards && sim->nodes[i].up; s++) {
            if (rf_shard_stats(sim->nodes[i].shards[s]).in_flight != 0) {
                rf_sim_violation(sim, "node %u shard %u: requests never end", i, s);
            }
        }
    }
    for (uint32_t c = 0; c < sim->n_clients; c++) {
        if (sim->clients[c].op != 0) {
            rf_sim_violation(sim, "client %u waits for ever", c);
        }
    }
}

static uint64_t final_digest(struct rf_sim *sim)
{
    uint64_t digest = sim->trace;
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        struct rf_sim_node *node = &sim->nodes[i];
        uint64_t            facts[3] = {node->up, 0, 0};
        for (uint32_t s = 0; s < sim->options.n_shards && node->up && !sim->gossip_only; s++) {
            facts[1] ^= rf_shard_digest(node->shards[s]);
        }
        facts[0] = node->up ? rf_control_digest(node->control) : 0;
        facts[2] = node->store == NULL ? 0 : rf_sim_store_digest(node->store);
        digest = rf_hash64(rf_slice(facts, sizeof(facts)), digest);
    }
    return digest;
}

/* ---- One seed ----------------------------------------------------------------------------- */

void rf_sim_begin_load(struct rf_sim *sim)
{
    sim->load = true;
    for (uint32_t c = 0; c < sim->n_clients; c++) {
        rf_sim_schedule(sim, RF_SIM_CLIENT, rf_sim_random(sim, 100000))->machine = c;
    }
    rf_sim_schedule(sim, RF_SIM_FAULT, 500000);
}

/* Founders first wait for calls of a cluster that may exist, so they may be late. Where no request may fail, clients wait for all. */
static void wait_for_founders(struct rf_sim *sim)
{
    uint64_t end_us = sim->now_us + LOAD_AT_US;
    for (uint32_t i = 0; i < sim->n_first; i++) {
        while (sim->nodes[i].open_at_us > sim->now_us && sim->now_us < end_us) {
            rf_sim_until(sim, sim->now_us + 10000);
        }
    }
}

static void begin(struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_first; i++) {
        rf_sim_node_start(sim, &sim->nodes[i]);
    }
    rf_sim_until(sim, LOAD_AT_US);
    if (rf_sim_is_scheduled(sim)) {
        rf_sim_play(sim);
        return;
    }
    if (sim->options.scenario == RF_SIM_CALM || sim->options.scenario == RF_SIM_OPERATED) {
        wait_for_founders(sim);
    }
    rf_sim_begin_load(sim);
    if (sim->options.fleet) {
        rf_sim_play_fleet(sim);
    } else if (sim->options.restores) {
        rf_sim_play_restore(sim);
    }
    if (sim->options.scenario == RF_SIM_PURGE) {
        rf_sim_play_lulls(sim);
    } else if (sim->options.scenario == RF_SIM_PARTIAL) {
        rf_sim_play_partial(sim);
    }
}

/* No plugin may fail, whatever happens to the cluster. */
static void check_plugins(struct rf_sim *sim)
{
    const struct rf_plugin_use *uses[] = {sim->table.side[0].placement, sim->compaction,
                                          sim->conflict, sim->shown};
    for (uint32_t i = 0; i < sizeof(uses) / sizeof(uses[0]); i++) {
        for (uint32_t o = 0; uses[i] != NULL && o < RF_OPERATIONS; o++) {
            if (atomic_load(&uses[i]->failures[o]) != 0) {
                rf_sim_violation(sim, "%s has failed: %s", uses[i]->plugin, rf_guard_reason());
            }
        }
    }
}

static void be_off(struct rf_sim *sim)
{
    if (!rf_sim_goes_off(sim)) {
        return;
    }
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        if (sim->nodes[i].up) {
            rf_sim_node_crash(sim, &sim->nodes[i]);
        }
    }
    rf_sim_until(sim, sim->now_us + 30 * (uint64_t)DAY_MS * 1000);
}

/* Deletes and expired items have left every replica some time after their grace period, and a merge (S61, S112). Sets remember
 * deletes for a hint window more, because a hint may still hold the deleted value. */
static void check_purged(struct rf_sim *sim)
{
    const struct rf_view *view = rf_sim_view_of(sim, any_control(sim));
    if (!rf_sim_purges(sim)) {
        return;
    }
    /* A clock that was ahead may have made later versions, whose grace period has not begun. */
    uint64_t began_ms = RF_SIM_EPOCH_MS + sim->now_us / 1000;
    /* The first merges of real databases flush what the second ones leave out, and may find damages: then owners are compared again. */
    for (uint32_t round = 0; round < (sim->options.engine ? 2 : 1); round++) {
        rf_sim_until(sim, sim->now_us + PURGE_US);
        merge_all(sim);
    }
    for (uint32_t k = 0; k < sim->n_keys && !sim->result.violated; k++) {
        struct copies copies = copies_of(sim, view, k);
        if (copies.dead != 0 && copies.dead_ms <= began_ms) {
            print_comparisons(sim);
            rf_sim_violation(sim, "key %u: %u replicas keep a dead row for ever (S61)", k,
                             copies.dead);
        }
        drop_copies(&copies);
    }
}

static void end(struct rf_sim *sim)
{
    sim->load = false;
    be_off(sim);
    rf_sim_heal(sim);
    if (rf_sim_is_operated(sim)) {
        rf_sim_settle(sim);
    }
    rf_sim_until(sim, sim->now_us + QUIET_US);
    if (sim->result.violated) {
        return;
    }
    check_membership(sim);
    check_idle(sim);
    rf_sim_check_filled(sim);
    if (sim->options.scenario != RF_SIM_ROT) {
        wait_for_comparisons(sim);
        check_replicas(sim); /* no read has repaired anything yet */
    }
    read_all(sim);
    rf_sim_until(sim, sim->now_us + 5000000);
    if (!sim->result.violated) {
        check_replicas(sim);
        if (sim->regions.may_be_local) {
            rf_sim_join_promises(sim);
            read_all(sim);
        }
        check_idle(sim);
        check_plugins(sim);
        check_purged(sim);
        check_former(sim);
        rf_sim_take_last_backup(sim);
        rf_sim_make_last_queries(sim);
    }
    if (!sim->result.violated && sim->options.neighbours && rf_sim_compares(sim)) {
        rf_sim_play_blackout(sim);
    }
    if (!sim->result.violated && sim->options.scenario == RF_SIM_TOPOLOGY) {
        rf_sim_play_mishap(sim);
    }
}

/* Has everything happened that is planned for this run? */
static bool is_over(const struct rf_sim *sim)
{
    return sim->options.scenario == RF_SIM_RACK && !sim->options.fleet ? rf_sim_is_rack_over(sim)
                                                                       : rf_sim_is_renewed(sim);
}

struct rf_sim_result rf_sim_run(const struct rf_sim_options *options)
{
    struct rf_sim *sim = RF_NEW(struct rf_sim);
    rf_assert(sim != NULL);
    sim->options = *options;
    sim->checking = options->n_nodes <= 64; /* each check looks at all members */
    if (rf_sim_init(sim)) {
        if (options->scenario == RF_SIM_RACK) {
            rf_sim_make_state(sim);
        }
        sim->n_clients = 4 + (uint32_t)rf_sim_random(sim, RF_SIM_CLIENTS_MAX - 3);
        sim->n_keys = rf_sim_is_scheduled(sim)
                          ? 1
                          : (options->groups || options->fleet ? RF_SIM_KEYS_MAX - 24 : 1) +
                                (uint32_t)rf_sim_random(sim, 24);
        sim->renews = options->scenario == RF_SIM_TOPOLOGY && options->seed % 4 == 3;
        sim->spared = options->scenario == RF_SIM_HINTS || options->scenario == RF_SIM_REPAIR
                          ? 0
                          : sim->n_nodes;
        begin(sim);
        rf_sim_until(sim, LOAD_AT_US + sim->restore.took_us + (uint64_t)options->seconds * 1000000);
        while (!is_over(sim) && sim->now_us < RENEWED_US && !sim->result.violated) {
            rf_sim_until(sim, sim->now_us + 5000000);
        }
        sim->result.renewed = sim->renews && rf_sim_is_renewed(sim);
        check_plugins(sim);
        if (!sim->result.violated) {
            end(sim);
        }
        if (!options->siblings && !sim->regions.may_be_local) {
            rf_sim_check_order(sim);
        }
        sim->result.digest = sim->result.violated ? sim->trace : final_digest(sim);
    }
    sim->result.simulated_us = sim->now_us;
    rf_sim_fini(sim);
    struct rf_sim_result result = sim->result;
    rf_mem_free(sim);
    return result;
}
