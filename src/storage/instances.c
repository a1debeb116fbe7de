/* Recovers the storage engine instances at startup, and implements the host's queries about them. Recovery needs no plugin: it only records
 * where the instances are, and background jobs open them later. */
#include <stdio.h>

#include "base/log.h"
#include "storage/db_private.h"
#include "storage/part/volatile.h"
#include "plugins/call/quarantine.h"

/* ---- Recovery ----------------------------------------------------------------------------- */

/* Reads the instance's file `about`. Returns RF_NOT_FOUND if it is missing or corrupt. Other errors may be transient, and abort the startup. */
static struct rf_result read_about(struct rf_db *db, uint32_t partition, uint64_t number,
                                   struct rf_buf *buf, struct rf_engine_about *ret_about)
{
    const char      *dir = db->partitions[partition].manifest.dir;
    struct rf_result read = rf_instance_read_about(db->home.config.fs, dir, number, buf, ret_about);
    return read.rc == RF_CORRUPT ? rf_result(RF_NOT_FOUND) : read;
}

struct rf_result rf_instances_mend(struct rf_db *db, uint32_t partition,
                                   struct rf_seen_instances seen, uint64_t adopt_from,
                                   struct rf_edit *edits, uint32_t *n_edits)
{
    const struct rf_manifest *manifest = &db->partitions[partition].manifest;
    for (uint32_t i = 0; i < manifest->n_instances; i++) {
        edits[*n_edits] = manifest->instances[i];
        edits[(*n_edits)++].max_hlc = UINT64_MAX;
    }
    /* The instances are sorted by number, so the newest instance of a table wins. */
    for (uint32_t i = 0; i < seen.n; i++) {
        struct rf_buf          buf = {0};
        struct rf_engine_about about = {0};
        struct rf_result read = seen.numbers[i] < adopt_from
                                    ? rf_result(RF_NOT_FOUND)
                                    : read_about(db, partition, seen.numbers[i], &buf, &about);
        rf_buf_fini(&buf);
        RF_TRY(read.rc == RF_NOT_FOUND ? rf_result(RF_OK) : read);
        if (rf_ok(read) && rf_manifest_instance(manifest, about.table) == 0) {
            edits[(*n_edits)++] = (struct rf_edit){.kind = RF_EDIT_INSTANCE,
                                                   .file = seen.numbers[i],
                                                   .table = about.table,
                                                   .level = about.max_key,
                                                   .max_hlc = UINT64_MAX};
        }
    }
    return rf_result(RF_OK);
}

/* Creates an instance with a placeholder engine, which has the plugin name and options from `about`, but no loaded plugin. */
static struct rf_result new_instance(struct rf_db *db, uint32_t partition,
                                     const struct rf_edit *edit, struct rf_instance **ret_instance)
{
    char                   table[24];
    struct rf_buf          buf = {0};
    struct rf_engine_about about = {0};
    struct rf_result       read = read_about(db, partition, edit->file, &buf, &about);
    snprintf(table, sizeof(table), "%016llx", (unsigned long long)edit->table);
    struct rf_engine *engine = rf_engine_new(about.plugin, table, about.options, NULL);
    rf_buf_fini(&buf);
    *ret_instance = engine == NULL || read.rc == RF_NO_MEMORY
                        ? NULL
                        : rf_instance_new(&db->home, partition, edit, engine);
    rf_engine_drop(engine);
    return rf_result(*ret_instance == NULL ? RF_NO_MEMORY : RF_OK);
}

struct rf_result rf_instances_load(struct rf_db *db, uint32_t partition,
                                   struct rf_seen_instances seen)
{
    const struct rf_manifest *manifest = &db->partitions[partition].manifest;
    struct rf_store          *store = rf_store_of_partition(db, partition);
    for (uint32_t i = 0; i < manifest->n_instances; i++) {
        const struct rf_edit *edit = &manifest->instances[i];
        if (edit->table < RF_TABLE_FIRST_USER || edit->level <= RF_PIECE_KEY_SIZE ||
            edit->level > RF_ENTRY_KEY_MAX) {
            return rf_result(RF_CORRUPT);
        }
        struct rf_store_table *table = rf_tables_get(&store->tables, edit->table);
        RF_TRY(rf_result(table == NULL ? RF_NO_MEMORY : RF_OK));
        RF_TRY(new_instance(db, partition, edit, &table->parts[partition].instance));
        rf_recent_miss(&table->parts[partition].recent,
                       edit->max_hlc == UINT64_MAX ? 0 : edit->max_hlc);
        table->engine.n_instances++;
        rf_jobs_engine_changed(&store->jobs, table);
    }
    for (uint32_t i = 0; i < seen.n; i++) {
        struct rf_instance *unnamed = NULL;
        bool                is_named = false;
        for (uint32_t n = 0; n < manifest->n_instances; n++) {
            is_named = is_named || manifest->instances[n].file == seen.numbers[i];
        }
        if (!is_named) {
            RF_TRY(
                new_instance(db, partition, &(struct rf_edit){.file = seen.numbers[i]}, &unnamed));
            unnamed->outlasts_losses = true;
            rf_jobs_retire(&store->jobs, unnamed);
        }
    }
    return rf_result(RF_OK);
}

void rf_db_load_former(struct rf_db *db,
                       struct rf_engine *(*load)(void *context, uint64_t table,
                                                 const struct rf_engine *described),
                       void *context)
{
    for (uint32_t s = 0; s < db->home.config.n_shards; s++) {
        struct rf_store *store = &db->stores[s];
        for (struct rf_part *part = NULL; (part = rf_tables_next(&store->tables, part)) != NULL;) {
            struct rf_instance *instance = part->instance;
            if (instance == NULL || part->table->policy.dropped) {
                continue;
            }
            struct rf_engine *own = !rf_jobs_is_leaving(&store->jobs, part)
                                        ? part->table->policy.storage
                                    : instance->engine->plugin[0] == 0
                                        ? NULL
                                        : load(context, part->table->id, instance->engine);
            if (own != NULL) {
                rf_engine_drop(instance->engine);
                instance->engine = rf_engine_take(own);
            }
        }
    }
}

/* ---- The host ----------------------------------------------------------------------------- */

bool rf_store_has_engines(const struct rf_store *store)
{
    return store->jobs.engines.used;
}

struct rf_job *rf_store_engine_job_begin(struct rf_store *store, bool may_sweep)
{
    return rf_jobs_engine_begin(&store->jobs, may_sweep);
}

void rf_store_engine_job_end(struct rf_store *store, struct rf_job *job)
{
    rf_jobs_engine_end(&store->jobs, job);
}

void rf_store_stop_engines(struct rf_store *store)
{
    rf_jobs_stop_engines(&store->jobs);
}

bool rf_store_engines_stopped(const struct rf_store *store)
{
    return rf_jobs_engines_stopped(&store->jobs);
}

void rf_store_set_outage(struct rf_store *store, bool lasts, uint64_t wall_ms)
{
    uint64_t *hlc = &store->place.outage_hlc;
    *hlc = lasts ? UINT64_MAX : *hlc == UINT64_MAX ? rf_hlc_make(wall_ms, 0) : *hlc;
}

bool rf_store_awaits_refill(const struct rf_store *store)
{
    const struct rf_part *part = rf_tables_next(&store->tables, NULL);
    while (part != NULL && !rf_volatile_awaits_refill(part)) {
        part = rf_tables_next(&store->tables, part);
    }
    return part != NULL;
}

bool rf_store_report_unsaved(const struct rf_store *store)
{
    bool any = false;
    for (const struct rf_part *part = NULL;
         (part = rf_tables_next(&store->tables, part)) != NULL;) {
        const struct rf_instance *instance = part->instance;
        if (instance != NULL && rf_instance_is_volatile(instance) &&
            instance->meta.state.stats.rows != 0 && !part->table->policy.dropped) {
            rf_log(
                RF_LOG_ERROR, "rows_not_saved",
                "table=%s partition=%u rows=%llu text=\"these rows were only in memory, and could not be written to the "
                "disk. Stop no other node until this one has got them back, and is ready\"",
                instance->engine->table, instance->partition,
                (unsigned long long)instance->meta.state.stats.rows);
            any = true;
        }
    }
    return any;
}

/* Iterates over this store's parts of a table: returns the part after `part`, or the first if `part` is NULL. Returns NULL after the last. */
static struct rf_part *next_of_table(const struct rf_store *store, uint64_t id,
                                     const struct rf_part *part)
{
    const struct rf_home        *home = store->place.home;
    const struct rf_store_table *table = rf_tables_find(&store->tables, id);
    uint32_t                     p =
        part == NULL ? store->place.shard : part->partition->number + home->config.n_shards;
    return table == NULL || p >= home->identity.n_partitions ? NULL : &table->parts[p];
}

uint32_t rf_store_discard_engine(struct rf_store *store, uint64_t table)
{
    uint32_t n = 0;
    for (struct rf_part *part = NULL; (part = next_of_table(store, table, part)) != NULL;) {
        if (part->instance != NULL && !rf_part_engine_answers(part) && !part->engine.discards) {
            rf_log(RF_LOG_WARN, "engine_discarded",
                   "table=%s plugin=%s partition=%u text=\"its rows count as lost, and are "
                   "streamed from the other replicas\"",
                   part->instance->engine->table, part->instance->engine->plugin,
                   part->partition->number);
            part->engine.discards = store->jobs.engines.due = true;
            part->engine.retry_at_ms = 0;
            n++;
        }
    }
    return n;
}

static void add_instance(const struct rf_store *store, const struct rf_part *part,
                         struct rf_engine_status *sum)
{
    const struct rf_instance *instance = part->instance;
    bool                      hangs = part->table->engine.overdue != 0;
    bool                      is_open = instance->status == RF_INSTANCE_OPEN && !hangs;
    bool                      leaves = rf_jobs_is_leaving(&store->jobs, part);
    bool                      full = is_open && !leaves && rf_instance_is_full(instance);
    sum->open += is_open;
    sum->opening += instance->status == RF_INSTANCE_OPENING && !hangs;
    sum->damaged += instance->status == RF_INSTANCE_DAMAGED;
    sum->closed += instance->status != RF_INSTANCE_DAMAGED && !rf_part_engine_answers(part);
    sum->full += full;
    sum->leaving += leaves;
    sum->hangs = sum->hangs || hangs;
    sum->rows += instance->meta.state.stats.rows;
    sum->dead_rows += instance->meta.state.stats.dead;
    sum->bytes += instance->meta.state.stats.bytes;
    sum->memory_bytes += is_open ? instance->meta.usage.memory_bytes : 0;
    if (leaves) {
        memcpy(sum->former, instance->engine->plugin, sizeof(sum->former));
    }
    const char *why = hangs                         ? "a call of the engine has not returned"
                      : instance->error.rc != RF_OK ? instance->error.text
                      : full                        ? "the engine says that it is full"
                                                    : "";
    if (sum->why[0] == 0) {
        snprintf(sum->why, sizeof(sum->why), "%s", why);
    }
}

static void add_quarantine(const struct rf_engine *engine, struct rf_engine_status *sum)
{
    struct rf_quarantined found;
    if (engine != NULL && engine->use != NULL && !rf_engine_is_usable(engine) &&
        rf_quarantine_find(engine->use, &found)) {
        sum->is_off = true;
        snprintf(sum->why, sizeof(sum->why), "the plugin is disabled: %s", found.why);
    }
}

void rf_store_add_engine_status(const struct rf_store *store, uint64_t table,
                                struct rf_engine_status *sum)
{
    for (const struct rf_part *part = NULL; (part = next_of_table(store, table, part)) != NULL;) {
        const struct rf_engine *wanted = part->table->policy.storage;
        uint64_t                waiting = 0;
        for (uint32_t i = 0; wanted != NULL && i < part->n_files; i++) {
            const struct rf_data_file *file = part->files[i];
            bool                       stays = file->moved == RF_MOVED_NEVER ||
                                               (rf_moved_is_done(file->moved) && !file->busy &&
                                                rf_volatile_keeps_file(part, &store->place, file));
            waiting += stays ? 0 : rf_sst_info(file->sst)->file_size;
        }
        sum->parts++;
        sum->waiting_bytes += waiting;
        if (part->instance != NULL) {
            add_instance(store, part, sum);
            sum->converting += waiting != 0 || rf_jobs_is_leaving(&store->jobs, part);
        } else if (wanted != NULL) {
            sum->converting++;
        }
        if (wanted != NULL && !rf_engine_is_usable(wanted)) {
            sum->lacks_plugin = true;
            snprintf(sum->why, sizeof(sum->why), "%s",
                     wanted->use == NULL ? wanted->why : "the plugin is disabled");
        }
        add_quarantine(part->instance != NULL ? part->instance->engine : wanted, sum);
    }
}
