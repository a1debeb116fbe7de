/* `--restore`: the run starts with the restore of a backup. The table is `restoring`, and receives rows with old versions while the
 * scenario's faults occur. When all rows are acknowledged, a change of the cluster map opens the table, and the usual clients start. Their
 * checks treat the restored rows as writes that were acknowledged before the run. As in a point-in-time recovery, some keys get a value and its later
 * delete or expiry, in any order. No client may ever see those values. */
#include "format/set.h"
#include "plugins/call/conflict.h"
#include "ring/map_unfilled.h"
#include "sim/sim_private.h"

#define OLD_S (40u * 86400) /* the age of old rows: more than any tombstone_grace */
#define SIBLINGS_MAX 3u
#define HISTORY_WRITER 0x7700u
#define PAUSE_US 300000u /* the longest pause between two rows */
/* All faults are healed at this interval, because a restore needs all live nodes. */
#define MEND_US 8000000u
#define FAULTS_US 60000000u /* after this time, no new faults start until the table is open */
#define LONGEST_US 600000000u
#define SPREAD_US 100000u   /* the time until all shards of a node have its cluster map */
#define ABSENT_US 14000000u /* the shortest absence, long enough to be declared dead */
#define READS_US 12000000u  /* how long the opened table is read before writes start */
/* Timeout for filling replicas; a stream may just have started its longest wait. */
#define FILLED_US 200000000u
#define LATE_ONE_IN 50u /* one in this many client requests also resends a row of the restore */

/* ---- The backup ----------------------------------------------------------------------------- */

/* Returns a row that was written before the run. Some rows are recent, and some expire during the run. */
static struct rf_row past_write(struct rf_sim *sim, struct rf_slice key, uint32_t nth,
                                struct rf_buf *value)
{
    uint64_t age_s = (rf_sim_chance(sim, 200000) ? 0 : OLD_S) + SIBLINGS_MAX - nth;
    bool     expires = !sim->options.counters && rf_sim_chance(sim, 150000);
    uint64_t ttl_s = expires ? age_s + 1 + rf_sim_random(sim, 60) : 0;
    uint64_t at_ms = RF_SIM_EPOCH_MS - age_s * 1000;
    bool     by_client = !sim->options.siblings && rf_sim_chance(sim, 100000);
    rf_sim_add_past_write(sim, rf_sim_key_number(key), ttl_s, value);
    return (struct rf_row){
        .version = {rf_hlc_make(at_ms, 0), by_client ? 0 : (uint64_t)(nth + 1) << 8},
        .expiry_ms = expires ? at_ms + ttl_s * 1000 : 0,
        .key = key,
        .value = rf_buf_slice(value)};
}

/* Returns a row with siblings, each written by a different store of the backed-up cluster. */
static struct rf_row make_set(struct rf_sim *sim, struct rf_slice key, struct rf_buf *value)
{
    struct rf_row set = {.key = key};
    uint32_t      n = 1 + (uint32_t)rf_sim_random(sim, SIBLINGS_MAX);
    for (uint32_t i = 0; i < n; i++) {
        struct rf_row       one = past_write(sim, key, i, value);
        struct rf_row       none = {.key = key};
        struct rf_row       made, joined;
        struct rf_set_write write = {
            .dot = one.version, .expiry_ms = one.expiry_ms, .value = one.value};
        rf_assert(rf_conflict_update(sim->conflict, &none, &write, true, rf_hlc_ms(one.version.hlc),
                                     &made) == RF_STORE_UPDATED);
        rf_assert(rf_ok(rf_row_join(&set, &made, &joined)));
        rf_blob_drop(made.blob);
        rf_blob_drop(set.blob);
        set = joined;
    }
    return set;
}

static void keep_row(const struct rf_row *row, struct rf_row *ret_kept)
{
    rf_assert(rf_ok(rf_row_copy(row, ret_kept)));
    rf_blob_drop(row->blob);
}

/* Makes an old value, and the tombstone, marker or expired row that hides it. No client has written the value, so a read that returns it is a violation. */
static void make_history(struct rf_sim *sim, struct rf_slice key, struct rf_row ret_rows[2])
{
    uint64_t      at_ms = RF_SIM_EPOCH_MS - OLD_S * UINT64_C(1000), dice = rf_sim_random(sim, 4);
    struct rf_row value = {
        .version = {rf_hlc_make(at_ms, 0), HISTORY_WRITER}, .key = key, .value = rf_slice_str("1")};
    struct rf_row dead = {.version = {rf_hlc_make(at_ms + 1000, 0), HISTORY_WRITER},
                          .expiry_ms = dice < 2 ? at_ms + 2000 : 0,
                          .flags = dice == 0   ? 0
                                   : dice == 1 ? RF_ROW_MARKER
                                               : RF_ROW_TOMBSTONE,
                          .key = key,
                          .value = dice == 0 ? value.value : rf_slice(NULL, 0)};
    if (sim->options.siblings) {
        struct rf_buf       context = {0};
        struct rf_set_write put = {.dot = value.version, .value = value.value};
        rf_assert(rf_conflict_update(sim->conflict, &(struct rf_row){.key = key}, &put, true, at_ms,
                                     &value) == RF_STORE_UPDATED);
        rf_set_context(&value, &context);
        struct rf_set_write removal = {
            .dot = dead.version, .is_delete = true, .context = rf_buf_slice(&context)};
        rf_assert(rf_ok(rf_set_write(&value, &removal, &dead)));
        rf_buf_fini(&context);
    }
    keep_row(&value, &ret_rows[0]);
    keep_row(&dead, &ret_rows[1]);
}

bool rf_sim_is_history(struct rf_version version)
{
    return version.writer == HISTORY_WRITER && rf_hlc_ms(version.hlc) < RF_SIM_EPOCH_MS;
}

/* Builds a backup with four fifths of the keys, and a history for each of the others. Returns a bitmask of all keys. */
static uint64_t make_backup(struct rf_sim *sim)
{
    struct rf_buf value = {0};
    uint64_t      keys = 0;
    for (uint32_t k = 0; k < sim->n_keys; k++) {
        char            space[16];
        struct rf_slice key = rf_sim_key(sim, k, space);
        keys |= (uint64_t)1 << k;
        if (k % 5 == 4) {
            make_history(sim, key, sim->restore.history[k]);
            sim->restore.missing_values |= (uint64_t)1 << k;
            continue;
        }
        struct rf_row row =
            sim->options.siblings ? make_set(sim, key, &value) : past_write(sim, key, 0, &value);
        keep_row(&row, &sim->restore.rows[k]);
        for (uint32_t scope = 0; scope < RF_SIM_REGIONS; scope++) {
            sim->floors[scope][k].version = sim->restore.rows[k].version;
        }
    }
    rf_buf_fini(&value);
    return keys;
}

/* ---- Absent owners -------------------------------------------------------------------------- */

/* Occasionally makes a node absent during the restore. Scenarios that have no faults, or that depend on their own faults, are left alone. */
static void maybe_send_away(struct rf_sim *sim)
{
    struct rf_sim_restore *restore = &sim->restore;
    enum rf_sim_scenario   scenario = sim->options.scenario;
    bool                   has_spared = sim->spared != sim->n_nodes;
    bool                   is_wild = scenario == RF_SIM_CHAOS || scenario == RF_SIM_ROT ||
                                     scenario == RF_SIM_TOPOLOGY || scenario == RF_SIM_PURGE;
    struct rf_sim_node    *node =
        &sim->nodes[has_spared ? sim->spared : rf_sim_random(sim, sim->n_nodes)];
    if ((is_wild || has_spared) && node->up && node->epoch != 0 &&
        sim->now_us >= restore->back_us && rf_sim_random(sim, 8) == 0) {
        restore->absent = node;
        restore->back_us = sim->now_us + ABSENT_US + rf_sim_random(sim, ABSENT_US);
        restore->absence = has_spared ? RF_SIM_DEAD : (uint8_t)rf_sim_random(sim, RF_SIM_ABSENCES);
        rf_sim_keep_absent(sim);
    }
}

void rf_sim_keep_absent(struct rf_sim *sim)
{
    struct rf_sim_restore *restore = &sim->restore;
    struct rf_sim_node    *node = restore->absent;
    if (node == NULL || !node->up) {
        return;
    }
    if (!sim->load || restore->stops_faults || sim->now_us >= restore->back_us) {
        node->paused_until_us = 0;
        restore->absent = NULL;
        return;
    }
    if (restore->absence == RF_SIM_DEAD) {
        rf_sim_node_crash(sim, node);
    } else if (restore->absence == RF_SIM_FROZEN) {
        node->paused_until_us = restore->back_us;
    }
    for (uint32_t i = 0; restore->absence == RF_SIM_CUT_OFF && i < sim->n_nodes; i++) {
        sim->blocked[i * sim->n_nodes + node->index] = i != node->index;
        sim->blocked[node->index * sim->n_nodes + i] = i != node->index;
    }
}

void rf_sim_check_denial(struct rf_sim *sim, uint32_t key)
{
    const struct rf_row *row = &sim->restore.rows[key];
    if (rf_row_exists(row) && row->expiry_ms == 0 && sim->load &&
        (sim->restore.runs ||
         (!sim->options.siblings && !rf_sim_may_be_gone(sim, key, row, UINT64_MAX)))) {
        rf_sim_violation(sim, "key %u: a replica denies the restored row (B7)", key);
    }
}

/* Brings the absent node back and reads the restored rows, before clients overwrite what it has missed. The reads are eventually consistent, so that
 * they expose the state of single replicas. */
static void read_restored(struct rf_sim *sim)
{
    uint64_t end_us = sim->now_us + READS_US;
    sim->restore.back_us = 0;
    rf_sim_heal(sim);
    while (sim->now_us < end_us && !sim->result.violated) {
        uint32_t             key = (uint32_t)rf_sim_random(sim, sim->n_keys);
        struct rf_sim_node  *node = &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
        const struct rf_row *row = &sim->restore.rows[key];
        if (node->up && rf_row_exists(row)) {
            struct rf_event event = {
                .kind = RF_EV_CLIENT,
                .as.client = {.kind = RF_CLIENT_GET,
                              .client = RF_SIM_RESTORER + key,
                              .table = RF_SIM_TABLE,
                              .row = {.key = row->key, .blob = rf_blob_take(row->blob)}}};
            rf_sim_push(sim, node, (uint32_t)rf_sim_random(sim, sim->options.n_shards), &event);
        }
        rf_sim_until(sim, sim->now_us + rf_sim_random(sim, 10000));
    }
}

void rf_sim_check_filled(struct rf_sim *sim)
{
    uint64_t end_us = sim->now_us + FILLED_US;
    while (rf_map_n_unfilled(&sim->map) != 0 && !sim->result.violated) {
        rf_sim_until(sim, sim->now_us + 5000000);
        if (sim->now_us >= end_us) {
            rf_sim_violation(sim, "an owner stays unfilled after healing");
        }
    }
}

/* ---- The restore ---------------------------------------------------------------------------- */

/* Sends the key's row, or one of the two of its history. The client's number tells which. */
static void send_row(struct rf_sim *sim, uint32_t node, uint32_t key)
{
    const struct rf_sim_restore *restore = &sim->restore;
    bool                         has_history = rf_row_exists(&restore->history[key][0]);
    bool                         is_value = has_history && rf_sim_random(sim, 2) == 0;
    struct rf_event              event = {
        .kind = RF_EV_CLIENT,
        .as.client = {.kind = RF_CLIENT_RESTORE,
                      .client = RF_SIM_RESTORER + key + (is_value ? RF_SIM_KEYS_MAX : 0),
                      .table = RF_SIM_TABLE,
                      .row = has_history ? restore->history[key][!is_value] : restore->rows[key]}};
    if (sim->nodes[node].up) {
        rf_blob_take(event.as.client.row.blob);
        rf_sim_push(sim, &sim->nodes[node], (uint32_t)rf_sim_random(sim, sim->options.n_shards),
                    &event);
    }
}

void rf_sim_restored(struct rf_sim *sim, const struct rf_reply *reply)
{
    uint64_t number = reply->client - RF_SIM_RESTORER, key = number % RF_SIM_KEYS_MAX;
    rf_assert(key < sim->n_keys);
    if (reply->rc == RF_OK) {
        *(number == key ? &sim->restore.missing : &sim->restore.missing_values) &=
            ~((uint64_t)1 << key);
    } else if (reply->rc == RF_ITEM_NOT_FOUND) {
        rf_sim_check_denial(sim, (uint32_t)key);
    }
}

void rf_sim_maybe_restore_late(struct rf_sim *sim, uint32_t node)
{
    if (sim->options.restores && rf_sim_random(sim, LATE_ONE_IN) == 0) {
        send_row(sim, node, (uint32_t)rf_sim_random(sim, sim->n_keys));
    }
}

/* Performs one step of the restore: sends a missing row, or occasionally a duplicate, and sometimes records the progress in the cluster map. When no row
 * is missing, it opens the table. */
static void go_on(struct rf_sim *sim)
{
    uint64_t missing = sim->restore.missing | sim->restore.missing_values;
    uint32_t key = (uint32_t)rf_sim_random(sim, sim->n_keys);
    uint64_t dice = rf_sim_random(sim, 20);
    while (missing != 0 && dice > 3 && (missing >> key & 1) == 0) {
        key = (key + 1) % sim->n_keys;
    }
    send_row(sim, (uint32_t)rf_sim_random(sim, sim->n_nodes), key);
    if (missing == 0 || dice == 0 || rf_map_table(&sim->map, sim->table.name) == NULL) {
        rf_sim_define_restoring(sim, missing != 0);
    }
}

static bool is_open_everywhere(const struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        const struct rf_sim_node *node = &sim->nodes[i];
        if (node->up && node->epoch != 0 && !rf_sim_has_left(sim, node) &&
            rf_sim_table_in(sim, rf_control_map(node->control)).restoring) {
            return false;
        }
    }
    return true;
}

/* Returns true if clients may start: when the first node has opened the table, or, in runs where no request may fail, when all nodes have. */
static bool is_open(const struct rf_sim *sim)
{
    return !rf_sim_table_in(sim, &sim->map).restoring &&
           (!rf_sim_is_calm(sim) || is_open_everywhere(sim));
}

void rf_sim_play_restore(struct rf_sim *sim)
{
    struct rf_sim_restore *restore = &sim->restore;
    uint64_t               start_us = sim->now_us;
    uint64_t               mend_us = start_us + MEND_US;
    restore->runs = true;
    restore->missing = make_backup(sim);
    while (!is_open(sim) && !sim->result.violated) {
        maybe_send_away(sim);
        go_on(sim);
        rf_sim_until(sim, sim->now_us + rf_sim_random(sim, PAUSE_US));
        if (sim->now_us >= mend_us && !sim->options.fleet) {
            restore->stops_faults = sim->now_us >= start_us + FAULTS_US;
            rf_sim_heal(sim);
            if (restore->stops_faults && rf_sim_is_operated(sim)) {
                rf_sim_settle(sim);
            }
            mend_us = sim->now_us + MEND_US;
        }
        if (sim->now_us >= start_us + LONGEST_US) {
            rf_sim_violation(sim, "a restore never ends, though nobody is missing: keys %llx",
                             (unsigned long long)(restore->missing | restore->missing_values));
        }
    }
    rf_sim_until(sim, sim->now_us + (rf_sim_is_calm(sim) ? SPREAD_US : 0));
    sim->result.unfilled += rf_map_n_unfilled(&sim->map);
    if (restore->back_us != 0 && (sim->options.scenario == RF_SIM_PURGE || sim->options.fleet ||
                                  rf_sim_random(sim, 2) == 0)) {
        read_restored(sim);
    }
    restore->runs = false;
    restore->stops_faults = false;
    restore->took_us = sim->now_us - start_us;
    sim->result.restores++;
}

void rf_sim_restore_fini(struct rf_sim *sim)
{
    for (uint32_t k = 0; k < RF_SIM_KEYS_MAX; k++) {
        rf_blob_drop(sim->restore.rows[k].blob);
        rf_blob_drop(sim->restore.history[k][0].blob);
        rf_blob_drop(sim->restore.history[k][1].blob);
    }
}
