/* Marks of a store's tables (store_api/marks.h, core/control/repair/README.md): the operations of comparisons, and which rows of
 * RF_TABLE_MARKS make them durable. A crash may leave marks on the disk that claim less than memory did, never more: a fall is
 * in the same group of the log as the row that is its reason, and a rise is written down later.
 *
 * A mark settles only when its saved row is durable in the log. The rows below the mark were logged before that row, so they are
 * durable, too. Segments are deleted in their order. So a restart that replays an old value also replays the dead row that hides
 * it, even if a merge has purged that dead row (P3). Thread: owner. */
#include "storage/db_private.h"
#include "storage/part/merge_rows.h"
#include "storage/part/purge.h"
#include "storage/part/former.h"

#define INTERVAL_MS                                                                                \
    60000u /* between two saves, unless the database's configuration names another */

/* Ascends over restarts, too, and also when earlier rows are lost. */
static uint64_t next_version(struct rf_store *store)
{
    uint64_t first = store->place.home->identity.generation << 32;
    rf_assert(first != 0);
    store->marks.version = store->marks.version < first ? first : store->marks.version + 1;
    return store->marks.version;
}

/* STORED, FULL or FAILED. @param all else only what has fallen since all marks were saved. */
static enum rf_store_status save(struct rf_store *store, struct rf_part *part, bool all)
{
    struct rf_buf      buf = {0};
    struct rf_store_op op = {
        .kind = RF_STORE_APPLY, .table = RF_TABLE_MARKS, .token = part->partition->number};
    enum rf_store_status status = RF_STORE_FAILED;
    rf_assert(part->marks != NULL && !part->table->traits->own);
    if (all) {
        rf_marks_save(part->marks, part->table->id, next_version(store), &buf, &op.as.apply.row);
    } else {
        rf_marks_save_falls(part->marks, part->table->id, next_version(store), &buf,
                            &op.as.apply.row);
    }
    if (!buf.failed) {
        status = rf_store_put(store, rf_tables_find(&store->tables, RF_TABLE_MARKS), &op,
                              &store->marks.seq);
    }
    if (status != RF_STORE_STORED) {
        rf_marks_save_failed(part->marks);
    }
    rf_buf_fini(&buf);
    return status;
}

uint64_t rf_store_common_floor(const struct rf_part *part, uint64_t token)
{
    return rf_purge_floor(&part->table->policy, rf_marks_lowest(part->marks, token));
}

enum rf_store_status rf_store_note_late(struct rf_store *store, struct rf_part *part,
                                        uint64_t token, uint64_t hlc)
{
    if (!rf_marks_watch(part->marks, hlc) || hlc <= rf_store_common_floor(part, token) ||
        !rf_marks_fall(part->marks, token, hlc)) {
        return RF_STORE_STORED;
    }
    return save(store, part, false);
}

static void settle(struct rf_store *store, enum rf_settling what)
{
    for (struct rf_part *part = NULL; (part = rf_tables_next(&store->tables, part)) != NULL;) {
        if (part->marks != NULL) {
            rf_marks_settle(part->marks, what);
        }
    }
}

bool rf_store_save_all_marks(struct rf_store *store)
{
    for (struct rf_part *part = NULL; (part = rf_tables_next(&store->tables, part)) != NULL;) {
        if (part->marks != NULL && rf_marks_unsaved(part->marks) &&
            save(store, part, true) != RF_STORE_STORED) {
            return false;
        }
    }
    return true;
}

void rf_store_save_marks(struct rf_store *store)
{
    const struct rf_db_config *config = &store->place.home->config;
    struct rf_marks_log       *self = &store->marks;
    uint64_t                   now_us = store->log.now_us;
    uint64_t interval_ms = config->mark_interval_ms == 0 ? INTERVAL_MS : config->mark_interval_ms;
    if (now_us < self->save_us || rf_wal_durable_seq(store->log.wal) < self->seq) {
        return;
    }
    rf_assert(interval_ms != 0 && store->magic == RF_STORE_MAGIC);
    if (!rf_store_save_all_marks(store)) {
        return; /* with the next group of the log */
    }
    self->save_us = now_us + interval_ms * 1000;
    settle(store, RF_SETTLING_READS);
    if (now_us >= self->hints_us && config->hint_window_ms != 0) {
        self->hints_us = now_us + (config->hint_window_ms + interval_ms) * 1000;
        settle(store, RF_SETTLING_HINTS);
        store->tables.hints_seq = rf_wal_next_seq(store->log.wal);
    }
}

/* ---- Operations --------------------------------------------------------------------------- */

static struct rf_part *part_of(const struct rf_store *store, const struct rf_store_table *table,
                               const struct rf_store_op *op)
{
    rf_assert(rf_shard_of(store->place.home, op->partition) == store->place.shard);
    rf_assert(!table->traits->own);
    return &table->parts[op->partition];
}

/* Answers when the marks are synced. Without a change it waits, too: the same operation may have come a moment ago. */
static struct rf_result answer_when_saved(struct rf_store *store, struct rf_part *part,
                                          bool changed, struct rf_store_done *done)
{
    done->status = changed ? save(store, part, true) : RF_STORE_STORED;
    return done->status == RF_STORE_STORED
               ? rf_log_queue_wait(&store->log, RF_SYNC_GROUP, store->marks.seq, done)
               : rf_result(RF_OK);
}

struct rf_result rf_store_set_ranges(struct rf_store *store, const struct rf_store_table *table,
                                     const struct rf_store_op *op, struct rf_store_done *done)
{
    const struct rf_set_ranges_op *set = &op->as.set_ranges;
    struct rf_part                *part = part_of(store, table, op);
    bool                           is_new = part->marks == NULL;
    RF_TRY(rf_marks_set_ranges(&part->marks, set->ranges, set->blob));
    rf_former_set_layout(part, set->cleanup_layout);
    rf_jobs_files_changed(&store->jobs, part); /* there may be rows that can go */
    /* When one partition is busy, all are asked again. The marks of a large join would then fill the memtables each time. */
    return answer_when_saved(store, part, is_new || rf_marks_unsaved(part->marks), done);
}

struct rf_result rf_store_get_marks(struct rf_store *store, const struct rf_store_table *table,
                                    const struct rf_store_op *op, struct rf_store_done *done)
{
    const struct rf_get_marks_op *get = &op->as.get_marks;
    struct rf_part               *part = part_of(store, table, op);
    struct rf_buf                 buf = {0};
    if (part->marks == NULL) {
        return rf_result(RF_OK); /* FAILED: the ranges are not known yet */
    }
    rf_blob_begin(&buf);
    uint64_t        ticket = rf_marks_begin(part->marks, get->peer, get->up_to, get->spans, &buf);
    struct rf_blob *blob = rf_blob_end(&buf);
    if (blob != NULL) {
        done->as.get_marks = (struct rf_get_marks_done){
            .ticket = ticket, .marks = rf_slice(blob->data, blob->size), .blob = blob};
        done->status = RF_STORE_STORED;
    }
    rf_buf_fini(&buf);
    return rf_result(RF_OK);
}

struct rf_result rf_store_raise_marks(struct rf_store *store, const struct rf_store_table *table,
                                      const struct rf_store_op *op, struct rf_store_done *done)
{
    const struct rf_raise_marks_op *raise = &op->as.raise_marks;
    struct rf_part                 *part = part_of(store, table, op);
    if (part->marks != NULL) {
        rf_marks_raise(part->marks, raise->peer, raise->up_to, raise->ticket, raise->spans);
        done->status = RF_STORE_STORED;
    }
    return rf_result(RF_OK);
}

struct rf_result rf_store_forget_marks(struct rf_store *store, const struct rf_store_table *table,
                                       const struct rf_store_op *op, struct rf_store_done *done)
{
    const struct rf_forget_marks_op *forget = &op->as.forget_marks;
    struct rf_part                  *part = part_of(store, table, op);
    if (part->marks == NULL) { /* the ranges are not known yet */
        done->status = forget->peer == UINT64_MAX ? RF_STORE_STORED : RF_STORE_FAILED;
        return rf_result(RF_OK);
    }
    bool changed = rf_marks_forget(part->marks, forget->peer, forget->tokens);
    return answer_when_saved(store, part, changed, done);
}

/* ---- Recovery ----------------------------------------------------------------------------- */

static struct rf_result load_row(struct rf_store *store, uint32_t partition,
                                 const struct rf_row *row)
{
    uint64_t id = rf_marks_table(row->key);
    rf_assert(rf_row_exists(row));
    if (id < RF_TABLE_FIRST_USER) {
        return rf_result(RF_CORRUPT);
    }
    struct rf_store_table *table = rf_tables_get(&store->tables, id);
    return table == NULL ? rf_result(RF_NO_MEMORY)
                         : rf_marks_load(&table->parts[partition].marks, row);
}

/* Takes over all marks of the partition. As rf_marks_load and rf_merge_rows_next.
 * @param ret_oldest lowest version of a row with all marks of a table */
static struct rf_result load(struct rf_store *store, struct rf_part *saved, uint64_t *ret_oldest)
{
    struct rf_merge_rows merge;
    struct rf_result     result = rf_merge_rows_init(&merge, saved->n_files + 2);
    if (rf_ok(result) && saved->active != NULL) {
        rf_merge_rows_add_memtable(&merge, saved->active, 0, rf_slice(NULL, 0));
    }
    if (rf_ok(result) && saved->frozen != NULL) {
        rf_merge_rows_add_memtable(&merge, saved->frozen, 0, rf_slice(NULL, 0));
    }
    for (uint32_t i = 0; rf_ok(result) && i < saved->n_files; i++) {
        rf_merge_rows_add_whole_sst(&merge, saved->files[i]->sst);
    }
    if (rf_ok(result)) {
        result = rf_merge_rows_start(&merge);
    }
    while (rf_ok(result) && !merge.end) {
        result = load_row(store, saved->partition->number, merge.row);
        if (rf_ok(result)) {
            bool     all = merge.row->key.data[RF_MARKS_KEY - 1] == 0;
            uint64_t version = merge.row->version.hlc;
            *ret_oldest = all && version < *ret_oldest ? version : *ret_oldest;
            result = rf_merge_rows_next(&merge);
        }
    }
    rf_merge_rows_fini(&merge);
    return result;
}

struct rf_result rf_marks_recover(struct rf_db *db)
{
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        struct rf_store *store = rf_store_of_partition(db, p);
        struct rf_part  *saved = &rf_tables_find(&store->tables, RF_TABLE_MARKS)->parts[p];
        rf_assert(saved->partition->number == p && saved->marks == NULL);
        uint64_t         oldest = UINT64_MAX;
        struct rf_result loaded = load(store, saved, &oldest);
        if (loaded.rc == RF_NO_MEMORY) {
            return loaded;
        }
        /* A newer row may be lost, in which marks had fallen. */
        bool lost = !rf_ok(loaded) || rf_losses_hide(&saved->losses, p, oldest);
        for (uint32_t t = 0; t < store->tables.n && lost; t++) {
            struct rf_marks *marks = store->tables.list[t]->parts[p].marks;
            (void)(marks != NULL &&
                   rf_marks_forget(marks, UINT64_MAX, (struct rf_span){0, UINT64_MAX}));
        }
    }
    return rf_result(RF_OK);
}

const struct rf_marks *rf_db_stored_ranges(struct rf_db *db, uint64_t table)
{
    const struct rf_store_table *found =
        rf_tables_find(&rf_store_of_partition(db, 0)->tables, table);
    return found == NULL ? NULL : found->parts[0].marks; /* all partitions have the same ranges */
}
