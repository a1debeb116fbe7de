/* A simulated client that takes backups while the other clients run. Unlike a listing, a backup never gives up: after a failure it resumes
 * from the same place, through any node. For each key, the backup must have the last write that was acknowledged before the backup began, or
 * a later one. */
#include "sim/sim_private.h"

#define ONE_IN 100u /* one in this many client requests starts a backup */
/* Simulations with more nodes take no backups. They are slow already, and a backup would distort their count of opened connections. */
#define NODES_MAX 64u
/* A majority of the clocks may be this far ahead, so items may expire this early. */
#define EARLY_MS 5000u
#define LAST_TRIES 1000u /* the most attempts for the backup at the end of a run */
#define LAST_TRY_US 500000u

static void ask_next(struct rf_sim *sim, uint32_t node)
{
    struct rf_sim_backup *backup = &sim->backup;
    backup->listing.node = node;
    backup->waits = true;
    rf_sim_ask_page(sim, &backup->listing, RF_SIM_BACKUP, rf_slice(backup->key, backup->n_key));
}

void rf_sim_begin_backup(struct rf_sim *sim, uint32_t node)
{
    struct rf_sim_backup *backup = &sim->backup;
    *backup =
        (struct rf_sim_backup){.listing = {.runs = true, .node = node}, .start_us = sim->now_us};
    memcpy(backup->listing.floors, sim->floors[rf_sim_scope(sim, node)], sizeof(sim->floors[0]));
    rf_listing_begin(&backup->listing.at, (struct rf_page){.n_partitions = rf_sim_partitions(sim)},
                     true, sim->n_keys);
}

static bool takes_backups(const struct rf_sim *sim)
{
    return sim->options.backups && sim->n_nodes <= NODES_MAX;
}

void rf_sim_maybe_back_up(struct rf_sim *sim, uint32_t node)
{
    struct rf_sim_backup *backup = &sim->backup;
    if (takes_backups(sim) && !backup->listing.runs && rf_sim_random(sim, ONE_IN) == 0) {
        rf_sim_begin_backup(sim, node);
        backup->listing.may_degrade = rf_sim_random(sim, 4) == 0;
    }
    if (backup->listing.runs && !backup->waits) {
        /* Often coordinate through the node that no other client uses. It misses writes, and its own stale store responds first. */
        bool by_spared =
            sim->spared != sim->n_nodes && sim->nodes[sim->spared].up && rf_sim_random(sim, 2) == 0;
        node = by_spared ? sim->spared : node;
        if (rf_sim_scope(sim, node) == rf_sim_scope(sim, backup->listing.node)) {
            ask_next(sim, node);
        }
    }
}

/* ---- Checks --------------------------------------------------------------------------------- */

static void check_version(struct rf_sim *sim, uint32_t key, const struct rf_row *row)
{
    const struct rf_row *floor = &sim->backup.listing.floors[key];
    struct rf_row        stamp = {.version = row->version};
    if (!rf_row_exists(row)) {
        if (!rf_sim_may_be_gone(sim, key, floor, RF_SIM_EPOCH_MS + sim->now_us / 1000 + EARLY_MS)) {
            rf_sim_violation(sim, "key %u: a backup that began at %llu us lacks it", key,
                             (unsigned long long)sim->backup.start_us);
        }
    } else if (rf_row_compare(&stamp, floor) < 0 && !rf_sim_is_outlived(sim, floor)) {
        rf_sim_violation(sim, "key %u: a backup has version %llx, older than the acknowledged %llx",
                         key, (unsigned long long)row->version.hlc,
                         (unsigned long long)floor->version.hlc);
    }
}

/* Checks one key of a backup.
 * @param row has no version if the backup lacks the key */
static void check_key(struct rf_sim *sim, uint32_t key, const struct rf_row *row)
{
    struct rf_sim_backup *backup = &sim->backup;
    struct rf_sim_op      read = {
        .key = key, .node = backup->listing.node, .start_us = backup->start_us};
    if (backup->listing.listed[key]) {
        rf_sim_violation(sim, "key %u: a backup has it twice", key);
    }
    backup->listing.listed[key] = true;
    if (backup->listing.is_degraded) {
        return; /* a degraded backup is allowed to lack writes */
    }
    if (sim->options.counters) {
        rf_sim_check_saved_counter(sim, &read, row);
    } else if (sim->options.siblings) {
        rf_sim_check_saved_siblings(sim, &read, row);
    } else {
        check_version(sim, key, row);
    }
}

static void end(struct rf_sim *sim)
{
    for (uint32_t key = 0; key < sim->n_keys; key++) {
        if (!sim->backup.listing.listed[key]) {
            check_key(sim, key, &(struct rf_row){0});
        }
    }
    sim->backup.listing.runs = false;
    sim->result.backups++;
    sim->result.degraded += sim->backup.listing.is_degraded;
}

void rf_sim_backed_up(struct rf_sim *sim, const struct rf_reply *reply, bool may_fail)
{
    struct rf_sim_backup *backup = &sim->backup;
    struct rf_page       *step = &backup->listing.at.step;
    struct rf_slice       rows = reply->row.value;
    struct rf_row         row;
    uint32_t              found = 0;
    rf_assert(backup->waits);
    backup->waits = false;
    /* RF_CLOCK_OFFSET is always allowed, because a node that has just started has not checked its clock yet. */
    if (reply->rc != RF_OK) {
        if (!may_fail && reply->rc != RF_CLOCK_OFFSET) {
            rf_sim_violation(sim, "a backup failed without any fault: %s", rf_rc_code(reply->rc));
        }
        return;
    }
    if (reply->is_degraded && !(may_fail && backup->listing.may_degrade)) {
        rf_sim_violation(sim, "a backup is degraded without leave, or without any fault");
    }
    backup->listing.is_degraded |= reply->is_degraded;
    for (; rows.size != 0 && rf_ok(rf_row_decode(&rows, &row)); found++) {
        rf_sim_saw_row(sim, &row);
        check_key(sim, rf_sim_key_number(row.key), &row);
    }
    rf_listing_advance(&backup->listing.at, reply, found, sim->n_keys);
    rf_assert(reply->row.key.size <= sizeof(backup->key));
    backup->n_key = reply->row.key.size;
    if (backup->n_key != 0) {
        memcpy(backup->key, reply->row.key.data, backup->n_key);
    }
    if (step->partition == step->n_partitions) {
        end(sim);
    } else if (!sim->load || rf_sim_random(sim, 4) != 0) {
        /* Usually continue here. Otherwise a later call picks another node for the next step. */
        ask_next(sim, backup->listing.node);
    }
}

void rf_sim_take_last_backup(struct rf_sim *sim)
{
    struct rf_sim_backup *backup = &sim->backup;
    if (!takes_backups(sim) || sim->result.violated) {
        return;
    }
    rf_assert(!backup->waits);
    rf_sim_begin_backup(sim, 0);
    for (uint32_t i = 0; i < LAST_TRIES && backup->listing.runs; i++) {
        uint32_t node = (uint32_t)rf_sim_random(sim, sim->n_nodes);
        if (!backup->waits && sim->nodes[node].up) {
            ask_next(sim, node);
        }
        rf_sim_until(sim, sim->now_us + LAST_TRY_US);
    }
    if (backup->listing.runs) {
        rf_sim_violation(sim, "no backup can be taken after healing");
    }
}
