#include "server/host/control/apply_map.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "io/clock.h"
#include "ring/map_rights.h"
#include "ring/ranges.h"
#include "server/catalog/defined.h"
#include "server/catalog/placements.h"
#include "server/catalog/rights.h"
#include "server/catalog/trial.h"
#include "server/host/control_host.h"
#include "server/host/shard_host.h"

/* ---- Tables ------------------------------------------------------------------------------- */

struct policy_task {
    struct rf_task         task; /* must be first */
    struct rf_table_policy policy;
    /* A reference to the replaced table definition, or NULL. It keeps the definition alive until this task runs, because the shard and its store may use
     * it until then. */
    struct rf_server_table *before;
};

static bool set_policy(struct rf_task *task, struct rf_thread *thread)
{
    const struct rf_table_policy *policy = &((struct policy_task *)task)->policy;
    enum rf_rc rc = rf_store_set_policy(rf_shard_host_of(thread)->store, policy).rc;
    if (rc != RF_OK) {
        rf_log(RF_LOG_ERROR, "table_not_changed", "table=%016llx text=\"%s; restart the node\"",
               (unsigned long long)policy->id,
               rc == RF_CONFLICT
                   ? "the table was dropped, and an older cluster map has brought it back"
                   : "out of memory");
    }
    return true;
}

/* Like set_policy, but keeps the settings that `config reload` has changed since the table was loaded, which only the store knows. */
static bool set_plugins(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_store              *store = rf_shard_host_of(thread)->store;
    struct rf_table_policy       *policy = &((struct policy_task *)task)->policy;
    const struct rf_table_policy *tuned = rf_store_policy(store, policy->id);
    if (tuned != NULL) {
        policy->sync = tuned->sync;
        policy->sync_interval_ms = tuned->sync_interval_ms;
        policy->codec = tuned->codec;
        policy->bloom_bits_per_key = tuned->bloom_bits_per_key;
        policy->row_cache_bytes = tuned->row_cache_bytes;
    }
    return set_policy(task, thread);
}

static void release_policy(struct rf_task *task)
{
    rf_server_table_drop(((struct policy_task *)task)->before);
    rf_engine_drop(((struct policy_task *)task)->policy.storage);
}

/* Sends a table's policy to every store. It arrives before the next view, because tasks from one thread keep their order. */
static void send_policy(struct rf_control_host *host, const struct rf_table_policy *policy,
                        struct rf_server_table *before,
                        bool (*run)(struct rf_task *task, struct rf_thread *thread))
{
    rf_assert(host->base.number == host->base.server->n_shards);
    for (uint32_t s = 0; s < host->base.server->n_shards; s++) {
        struct policy_task *task = RF_NEW(struct policy_task);
        /* If the task cannot be allocated, this reference is leaked on purpose, because the store keeps using the old definition. */
        rf_server_table_take(before);
        if (task == NULL) {
            rf_log(RF_LOG_ERROR, "table_not_changed", "text=\"out of memory; restart the node\"");
            return;
        }
        *task = (struct policy_task){
            .task = {.run = run, .release = release_policy}, .policy = *policy, .before = before};
        rf_engine_take(policy->storage);
        rf_task_send(&host->base, s, &task->task);
    }
}

static void on_replaced(void *user, struct rf_server_table *before,
                        const struct rf_server_table *after)
{
    struct rf_control_host *host = user;
    if (after != NULL) {
        send_policy(host, &after->policy, before, set_policy);
    }
    if (before != NULL && (after == NULL || after->incarnation != before->incarnation)) {
        struct rf_table_policy dropped = {.id = before->policy.id, .dropped = true};
        send_policy(host, &dropped, before, set_policy);
    }
}

static int by_name(const void *a, const void *b)
{
    const struct rf_table *left = a;
    const struct rf_table *right = b;
    return strcmp(left->name, right->name);
}

/* Fills in the placement that the table will have after its current topology change. Returns false if this node cannot use the new
 * definition; other nodes then serve the table. */
static bool fill_next(const struct rf_server_table *next, struct rf_table *table)
{
    table->is_reshaped = next != NULL;
    table->side[1] = next != NULL ? next->view.side[0] : table->side[0];
    return next == NULL || next->problem[0] == 0;
}

static bool is_same_file(const struct rf_plugin_use *a, const struct rf_plugin_use *b)
{
    return a == NULL || b == NULL ? a == b : a->content_hash == b->content_hash;
}

void rf_list_tables(struct rf_control_host *host)
{
    struct rf_server *server = host->base.server;
    uint32_t          n_before = host->n_tables;
    host->n_tables = 0;
    host->unusable = NULL;
    host->n_files = 0;
    for (uint32_t t = 0; t < server->catalog.tables.n; t++) {
        struct rf_table_slot         *slot = &server->catalog.tables.list[t];
        const struct rf_server_table *table = atomic_load(&slot->table);
        if (table == NULL) {
            continue;
        }
        rf_rate_set_limit(&slot->rate, (uint64_t)table->config.requests_per_second,
                          rf_clock_now().mono_us * 1000);
        host->tables[host->n_tables] = table->view;
        host->tables[host->n_tables].rate = &slot->rate;
        if (table->problem[0] == 0 && fill_next(slot->next, &host->tables[host->n_tables])) {
            host->n_tables++;
        } else {
            host->unusable = slot->name;
        }
        if (table->offer.text != NULL && table->problem[0] == 0) {
            host->files[host->n_files] = table->offer;
            host->files[host->n_files++].places = table->places;
        }
    }
    qsort(host->tables, host->n_tables, sizeof(*host->tables), by_name);
    for (uint32_t t = 0; host->view != NULL && t < host->n_tables && n_before != 0; t++) {
        const struct rf_table *last = rf_view_table_by_id(host->view, host->tables[t].id);
        host->tables[t].misplaced =
            last != NULL && last->misplaced && last->is_reshaped == host->tables[t].is_reshaped &&
            is_same_file(last->side[0].placement, host->tables[t].side[0].placement) &&
            is_same_file(last->side[1].placement, host->tables[t].side[1].placement);
    }
}

/* Rebuilds the control machine's table lists, because they borrow from definitions that may have been freed. */
static void list_again(struct rf_control_host *host)
{
    rf_list_tables(host);
    rf_control_set_tables(host->control, host->tables, host->n_tables, host->unusable);
    rf_control_set_files(host->control, host->files, host->n_files);
}

struct rf_result rf_verify_placements(struct rf_control_host *host)
{
    struct rf_server *server = host->base.server;
    uint64_t          seed = rf_token_seed(rf_control_cluster(host->control), server->hash_secret);
    for (uint32_t t = 0; t < server->catalog.tables.n && rf_control_map(host->control)->epoch != 0;
         t++) {
        struct rf_table_slot   *slot = &server->catalog.tables.list[t];
        struct rf_server_table *table = atomic_load(&slot->table);
        const struct rf_marks  *stored = table != NULL && rf_placements_is_unproven(table)
                                             ? rf_db_stored_ranges(server->db, table->view.id)
                                             : NULL;
        slot->stored_ranges = rf_marks_copy(stored);
        if (stored != NULL && slot->stored_ranges == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        if (stored == NULL) {
            continue;
        }
        /* Ranges that are still being streamed to this node are not among those that it owns. */
        rf_marks_drop_ranges(slot->stored_ranges, RF_PARTNER_ARRIVING);
        if (!rf_placements_has_right_one(table)) {
            continue;
        }
        struct rf_view *view = NULL;
        RF_TRY(rf_control_view(host->control, seed, &table->view, 1, NULL, &view));
        if (rf_placements_fit_disk(slot, view, &view->tables[0], rf_db_node(server->db))) {
            rf_placements_forget_ranges(slot);
        } else {
            rf_placements_refuse_unproven(slot, table);
            rf_log(RF_LOG_ERROR, "table_unusable", "table=%s text=\"%s\"", slot->name,
                   table->problem);
        }
        rf_view_drop(view);
    }
    list_again(host);
    return rf_result(RF_OK);
}

bool rf_apply_tables(struct rf_control_host *host)
{
    struct rf_followed followed = rf_defined_follow(
        &host->base.server->catalog, rf_control_map(host->control), on_replaced, host);
    if (followed.changed) {
        list_again(host);
    }
    return followed.complete;
}

static void on_renewed(void *user, struct rf_server_table *before,
                       const struct rf_server_table *after)
{
    send_policy(user, &after->policy, before, set_plugins);
}

enum rf_rc rf_apply_plugin(struct rf_control_host *host, struct rf_plugin_trial *trial)
{
    enum rf_rc rc = rf_plugin_trial_take(trial, on_renewed, host);
    list_again(host);
    return rc;
}

/* ---- Roles and tokens --------------------------------------------------------------------- */

struct auth_task {
    struct rf_task  task; /* must be first */
    struct rf_auth *auth; /* holds a reference */
};

void rf_rights_swap(struct rf_shard_host *host, struct rf_auth **auth)
{
    struct rf_auth *before = host->live.auth;
    rf_assert(before != NULL && *auth != NULL);
    host->live.auth = *auth;
    *auth = before;
    if (!rf_auth_keeps(before, host->live.auth)) {
        host->base.server->client_ops->hurry(host);
    }
}

static bool take_auth(struct rf_task *task, struct rf_thread *thread)
{
    rf_rights_swap(rf_shard_host_of(thread), &((struct auth_task *)task)->auth);
    return true;
}

static void release_auth(struct rf_task *task)
{
    rf_auth_drop(((struct auth_task *)task)->auth);
}

/* Sends the roles and tokens to every shard. Returns false if some shard was missed for lack of memory. */
static bool send_to_shards(struct rf_control_host *host)
{
    struct rf_server *server = host->base.server;
    bool              all = true;
    rf_assert(server->catalog.rights.auth != NULL && host->base.number == server->n_shards);
    for (uint32_t s = 0; s < server->n_shards; s++) {
        struct auth_task *task = RF_NEW(struct auth_task);
        all = all && task != NULL;
        if (task != NULL) {
            task->task = (struct rf_task){.run = take_auth, .release = release_auth};
            task->auth = rf_auth_take(server->catalog.rights.auth);
            rf_task_send(&host->base, s, &task->task);
        }
    }
    return all;
}

void rf_apply_rights(struct rf_control_host *host)
{
    struct rf_catalog   *catalog = &host->base.server->catalog;
    const struct rf_map *map = rf_control_map(host->control);
    uint64_t             digest = rf_map_rights_digest(map, 0);
    catalog->rights.confirmed_ms = rf_control_confirmed_time_ms(host->control);
    if (digest != catalog->rights.digest && rf_restored_rights_follow(host, map) &&
        send_to_shards(host)) {
        catalog->rights.digest = digest;
    }
}

/* ---- Settings of the stores --------------------------------------------------------------- */

void rf_apply_tuning(struct rf_thread *control, const struct rf_node_config *config,
                     const struct rf_buf *tuned, struct rf_problems *problems)
{
    rf_assert(control->number == control->server->n_shards);
    for (uint32_t s = 0; s < control->server->n_shards; s++) {
        struct rf_tuning *tuning =
            tuned->failed ? NULL : rf_mem_alloc(sizeof(*tuning) + tuned->size);
        if (tuning == NULL) {
            rf_problem(problems, "out of memory");
            return;
        }
        *tuning = (struct rf_tuning){
            .task.run = rf_background_tune,
            .compaction = config->storage.compaction == 0,
            .compaction_bandwidth = config->storage.compaction_bandwidth,
            .scrub_interval_ms = config->storage.scrub_interval_ms,
            .n = (uint32_t)(tuned->size / sizeof(struct rf_table_policy)),
        };
        if (tuned->size != 0) {
            memcpy(tuning->tables, tuned->data, tuned->size);
        }
        rf_task_send(control, s, &tuning->task);
    }
}
