/* Writes to tables with siblings, performed by one owner of the key. The coordinator then has the new set stored by all
 * owners, this one included, as any other row.
 *
 * A set names each write by the store that performed it, and claims to include all earlier ones of that store. So the
 * store takes a new id whenever it may lack some of them: at every start, after every loss that it notices, and after it
 * may have got ranges. */
#include "format/set.h"
#include "plugins/call/conflict.h"
#include "storage/db_private.h"

void rf_dots_init(struct rf_dots *dots, uint64_t random, uint64_t generation, uint32_t shard)
{
    *dots = (struct rf_dots){.ids = {random ^ generation << 32 ^ (uint64_t)shard << 56}};
    dots->ids.state = rf_rng_next(&dots->ids); /* the sequences of two shards do not overlap */
}

static uint64_t new_id(struct rf_dots *dots)
{
    return rf_rng_next(&dots->ids) | 1; /* 0 stands for rows without history */
}

static uint64_t store_id(struct rf_store *store, const struct rf_search *search)
{
    struct rf_dots *dots = &store->dots;
    uint64_t        losses = store->tables.losses.known;
    if (dots->id == 0 || dots->losses != losses || search->unreadable) {
        dots->id = new_id(dots);
        dots->losses = losses;
    }
    return dots->id;
}

/* Has a former write the same idempotency key? Then its dot is the answer. */
static bool is_repeated(const struct rf_store_op *op, const struct rf_lookup *record,
                        struct rf_store_done *done)
{
    struct rf_idem_record known;
    if (record == NULL || record->found != RF_FIND_FOUND ||
        !rf_row_live(&record->search.best, op->as.update.idem.now_ms) ||
        !rf_ok(rf_idem_record_open(&record->search.best, &known))) {
        return false;
    }
    bool same = memcmp(known.body, op->as.update.idem.body, RF_IDEM_HASH) == 0;
    done->status = same ? RF_STORE_SEEN : RF_STORE_OTHER_BODY;
    done->as.update.dot = known.ballot;
    return true;
}

/* The answer comes with what the store holds. It may hold nothing any more: then all owners have forgotten what was deleted. */
static void return_present(const struct rf_store_op *op, const struct rf_lookup *row,
                           struct rf_store_done *done)
{
    const struct rf_row *present = &row->search.best;
    if ((row->found == RF_FIND_CANNOT_SAY || op->as.update.as_former_owner) &&
        done->status == RF_STORE_SEEN) {
        done->status =
            RF_STORE_CANNOT_SAY; /* the write itself may be lost here, and be nowhere else */
    } else if (rf_row_exists(present) && !rf_ok(rf_row_copy(present, &done->as.update.row))) {
        done->status = RF_STORE_FAILED;
    }
}

/* Log and memtable have the set before the answer, so that the next write to the key includes this one.
 * @param ret_seq set when the answer waits until this is durable: with an idempotency key, no owner may have the set when a
 * crash has taken its record from this one, which could then perform the write again */
static void store_set(struct rf_store *store, struct rf_store_table *table,
                      const struct rf_store_op *op, const struct rf_lookup *record,
                      struct rf_store_done *done, uint64_t *ret_seq)
{
    uint64_t seq = 0;
    rf_assert(done->as.update.row.blob != NULL &&
              done->as.update.row.version.hlc == done->as.update.dot.hlc);
    bool               is_delete = (op->as.update.row.flags & RF_ROW_TOMBSTONE) != 0;
    struct rf_store_op change = {
        .kind = RF_STORE_APPLY,
        .table = op->table,
        .token = op->token,
        .as.apply = {.row = done->as.update.row, .idem = op->as.update.idem}};
    /* Deletes work on a full disk. */
    change.as.apply.mode = is_delete ? RF_APPLY_REPAIR : RF_APPLY_MERGE;
    change.as.apply.idem.ballot = record == NULL ? op->as.update.idem.ballot : done->as.update.dot;
    enum rf_store_status stored = rf_store_put_new(store, table, &change, record, true, &seq);
    if (stored != RF_STORE_STORED) {
        rf_blob_drop(done->as.update.row.blob);
        done->as.update.row = (struct rf_row){0};
        done->status = stored;
    } else if (record != NULL) {
        *ret_seq = seq;
    }
}

/* Does the key have a value that a lost row may have deleted? The new set would carry it to the other owners, which may have purged
 * that delete (rule 8 of siblings in core/shard/README.md). A former owner starts from an empty set. */
static bool may_resurrect(const struct rf_store *store, const struct rf_store_table *table,
                          const struct rf_store_op *op, const struct rf_lookup *row)
{
    struct rf_set set;
    if (row->found != RF_FIND_CANNOT_SAY || op->as.update.as_former_owner ||
        !rf_ok(rf_set_open(&row->search.best, &set))) {
        return false;
    }
    for (uint32_t i = 0; i < set.n_values; i++) {
        if (rf_tables_may_hide(&store->tables, table, &row->search,
                               rf_set_value_at(&set, i).dot.hlc)) {
            return true;
        }
    }
    return false;
}

/* Makes the new set. */
static void perform(struct rf_store *store, struct rf_store_table *table,
                    const struct rf_store_op *op, const struct rf_lookup *row,
                    const struct rf_lookup *record, struct rf_store_done *done, uint64_t *ret_seq)
{
    const struct rf_search *search = &row->search;
    bool                    is_former = op->as.update.as_former_owner;
    struct rf_row           present = is_former ? (struct rf_row){0} : search->best;
    uint64_t                stamp = op->as.update.row.version.hlc;
    present.key = op->as.update.row.key;
    stamp = stamp > store->dots.last ? stamp : store->dots.last + 1;
    store->dots.last = stamp;
    /* A stamp from the future, of a client's clock, counts for its key only. */
    done->as.update.dot =
        (struct rf_version){rf_set_stamp(&present, op->as.update.context, stamp),
                            is_former ? new_id(&store->dots) : store_id(store, search)};
    const struct rf_set_write write = {
        .dot = done->as.update.dot,
        .is_delete = (op->as.update.row.flags & RF_ROW_TOMBSTONE) != 0,
        .expiry_ms =
            rf_set_expiry_ms(&op->as.update.row, stamp, done->as.update.dot, store->place.wall_ms),
        .value = op->as.update.row.value,
        .context = op->as.update.context};
    done->status =
        rf_conflict_update(table->policy.conflict, &present, &write, op->as.update.sees_all,
                           store->place.wall_ms, &done->as.update.row);
    if (done->status == RF_STORE_UPDATED) {
        store_set(store, table, op, record, done, ret_seq);
    } else if (done->status == RF_STORE_TOO_MANY) {
        return_present(op, row, done);
    }
}

struct rf_result rf_store_update(struct rf_store *store, struct rf_store_table *table,
                                 const struct rf_store_op *op, const struct rf_lookup *row,
                                 const struct rf_lookup *record, struct rf_store_done *done)
{
    uint64_t seq = 0;
    rf_assert(row->search.token == op->token && table->id == op->table);
    rf_assert(record != NULL || !rf_idem_is_set(&op->as.update.idem));
    rf_assert(op->as.update.context.size == 0 || op->as.update.row.blob != NULL);
    /* Without the engine's row, each write would need a new id, and the set would grow for as long as the engine is closed. */
    if ((record != NULL && record->found == RF_FIND_CANNOT_SAY) || row->search.engine_closed) {
        store->cannot_say++;
        done->status = RF_STORE_CANNOT_SAY;
    } else if (is_repeated(op, record, done)) {
        return_present(op, row, done);
        seq = record->search.seq;
    } else if (may_resurrect(store, table, op, row)) {
        store->cannot_say++;
        done->status = RF_STORE_CANNOT_SAY;
    } else if (rf_store_is_full(store, op, &op->as.update.row, RF_APPLY_MERGE)) {
        done->status = RF_STORE_FULL;
    } else {
        perform(store, table, op, row, record, done, &seq);
    }
    return seq == 0 ? rf_result(RF_OK)
                    : rf_log_queue_wait(&store->log, table->policy.sync, seq, done);
}
