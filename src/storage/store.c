/* Operations of one shard's store; apply.c has those that store a row. They enter at `submit` (rf_lsm_ops) and go through rf_store_start,
 * start_on_key and dispatch. The functions at the end pass calls of db.h on to the log and the jobs. */
#include "base/mem.h"
#include "format/set.h"
#include "store_api/table_traits.h"
#include "storage/db_private.h"
#include "storage/part/former.h"

/* ---- Life --------------------------------------------------------------------------------- */

struct rf_result rf_store_init(struct rf_store *store, struct rf_db *db, uint32_t shard)
{
    *store = (struct rf_store){.magic = RF_STORE_MAGIC,
                               .place = {.home = &db->home, .shard = shard},
                               .disk = {.space = &db->space, .shard = shard},
                               .promised = db->promised};
    rf_dots_init(&store->dots, db->home.config.random, db->home.identity.generation, shard);
    rf_stamps_init(store, db);
    store->cold.end = &store->cold.first;
    store->cold.engine_end = &store->cold.engine_first;
    rf_log_queue_init(&store->log, &store->place, &store->disk);
    rf_jobs_init(&store->jobs, &store->place, &store->tables, &store->log, &db->old_log,
                 &store->disk, &db->snapshots);
    RF_TRY(rf_tables_init(&store->tables, &store->place, db->partitions, &db->old_log));
    return rf_result(RF_OK);
}

void rf_store_fini(struct rf_store *store)
{
    rf_cold_fini(store);
    rf_stamp_memo_fini(&store->stamps.memo);
    rf_jobs_fini(&store->jobs);
    rf_tables_fini(&store->tables);
    rf_log_queue_fini(&store->log);
    rf_find_room_fini(&store->tables.record_room);
    *store = (struct rf_store){0};
}

void rf_store_check(const struct rf_store *store)
{
    rf_assert(store->magic == RF_STORE_MAGIC);
    rf_log_queue_check(&store->log);
    rf_tables_check(&store->tables);
    rf_jobs_check(&store->jobs);
    rf_assert(store->cold.n - store->cold.n_of_engines <= RF_COLD_MAX &&
              (store->cold.n != 0 || store->cold.first == NULL));
}

const struct rf_table_policy *rf_store_policy(const struct rf_store *store, uint64_t table)
{
    const struct rf_store_table *found = rf_tables_find(&store->tables, table);
    return found == NULL ? NULL : &found->policy;
}

struct rf_result rf_store_tune(struct rf_store *store, const struct rf_table_policy *policy)
{
    struct rf_store_table *table = rf_tables_get(&store->tables, policy->id);
    if (table == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    table->policy.sync = policy->sync;
    table->policy.sync_interval_ms = policy->sync_interval_ms;
    table->policy.codec = policy->codec;
    table->policy.bloom_bits_per_key = policy->bloom_bits_per_key;
    return table->policy.row_cache_bytes == policy->row_cache_bytes
               ? rf_result(RF_OK)
               : rf_tables_resize_cache(&store->tables, table, policy->row_cache_bytes);
}

struct rf_result rf_store_set_policy(struct rf_store *store, const struct rf_table_policy *policy)
{
    struct rf_store_table *table = rf_tables_get(&store->tables, policy->id);
    if (table == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    rf_assert(!table->traits->own);
    if (table->policy.dropped && !policy->dropped) {
        return rf_result(RF_CONFLICT); /* an older definition has come back; rows may be gone */
    }
    uint64_t cache_bytes = table->policy.row_cache_bytes;
    rf_engine_take(policy->storage);
    rf_engine_drop(table->policy.storage);
    rf_store_set_indexes(store, table, policy->dropped ? NULL : policy->indexes);
    struct rf_index_set *indexes = table->policy.indexes;
    table->policy = *policy;
    table->policy.indexes = indexes;
    table->has_policy = true;
    rf_jobs_engine_changed(&store->jobs, table);
    table->policy.row_cache_bytes = cache_bytes; /* of the cache that the table has */
    if (policy->dropped) {
        rf_jobs_drop_table(&store->jobs, table);
    }
    return rf_store_tune(store, policy);
}

void rf_store_set_layout(struct rf_store *store, uint64_t table, uint64_t layout, bool moves)
{
    struct rf_store_table *found = rf_tables_find(&store->tables, table);
    if (found == NULL || found->layout == layout) {
        return;
    }
    found->layout = layout;
    found->layout_changes++;
    if (found->cache != NULL) {
        rf_row_cache_clear(found->cache); /* a range that comes back may have lost rows meanwhile */
    }
    for (uint32_t p = store->place.shard; p < store->place.home->identity.n_partitions;
         p += store->place.home->config.n_shards) {
        rf_former_stop(&found->parts[p]);
        /* After a move, other replicas or other quorums have decided about the rows so far. */
        if (found->moves) {
            rf_stamps_forget(store, &found->parts[p], found->parts[p].recent.highest);
        }
    }
    if (found->moves) {
        store->dots.id = 0; /* a range that has come back may lack this store's earlier writes */
    }
    found->moves = moves;
}

static bool is_refused(const struct rf_store *store, const struct rf_store_table *table,
                       const struct rf_store_op *op)
{
    if (table->policy.dropped || op->layout == 0) {
        return table->policy.dropped;
    }
    const struct rf_part *part = rf_store_op_of_partition(op)
                                     ? &table->parts[op->partition]
                                     : rf_table_part(&store->tables, table, op->token);
    return op->layout != table->layout || rf_former_blocks(part);
}

void rf_store_set_time(struct rf_store *store, struct rf_time now, uint64_t confirmed_ms)
{
    rf_assert(now.mono_us / 1000 >= store->place.mono_ms);
    store->place.mono_ms = now.mono_us / 1000;
    store->place.wall_ms = now.wall_ms;
    store->place.confirmed_ms = confirmed_ms;
    rf_stamps_set_time(store);
}

/* ---- Read --------------------------------------------------------------------------------- */

static void mark_read(struct rf_store *store, const struct rf_store_op *op,
                      const struct rf_row *row)
{
    if (!op->as.read.eventual) {
        rf_stamp_memo_mark(&store->stamps.memo, row->version);
    }
}

/* The row cache comes first: a hit reads no memtable and no SSTable. */
static bool read_cached(struct rf_store *store, struct rf_store_table *table,
                        const struct rf_store_op *op, struct rf_store_done *done,
                        struct rf_result *ret_result)
{
    uint64_t seq = 0;
    if (table->cache == NULL || op->kind != RF_STORE_READ ||
        !rf_row_cache_get(table->cache,
                          rf_item_hash(&table->policy.groups, op->token, op->as.read.key),
                          op->as.read.key, store->place.wall_ms, &done->as.read.row, &seq)) {
        return false;
    }
    store->reads++;
    mark_read(store, op, &done->as.read.row);
    rf_blob_take(done->as.read.row.blob);
    done->status = RF_STORE_FOUND;
    if (op->as.read.trace != RF_TRACE_OFF) {
        rf_trace_attach(done, op, rf_table_part(&store->tables, table, op->token), NULL);
    }
    *ret_result = rf_log_queue_wait(&store->log, table->policy.sync, seq, done);
    return true;
}

static struct rf_result finish_read(struct rf_store *store, struct rf_store_table *table,
                                    const struct rf_store_op *op, enum rf_find found,
                                    const struct rf_search *search, struct rf_store_done *done)
{
    rf_assert(found != RF_FIND_COLD && search->token == op->token);
    if (found != RF_FIND_FOUND) {
        store->cannot_say += found == RF_FIND_CANNOT_SAY;
        done->status = found == RF_FIND_ABSENT ? RF_STORE_ABSENT : RF_STORE_CANNOT_SAY;
        done->is_refilling = found == RF_FIND_CANNOT_SAY &&
                             rf_part_is_refilling(rf_table_part(&store->tables, table, op->token));
        if (op->as.read.trace != RF_TRACE_OFF) {
            rf_trace_attach(done, op, rf_table_part(&store->tables, table, op->token), search);
        }
        return rf_result(RF_OK);
    }
    store->memtable_hits += search->seq != 0;
    mark_read(store, op, &search->best);
    if (op->as.read.digest && search->best.value.size > RF_DIGEST_ABOVE && table->cache == NULL &&
        op->as.read.trace == RF_TRACE_OFF &&
        op->as.read.blob != NULL) { /* nothing needs a copy of the row */
        done->as.read.row = search->best;
        done->as.read.row.key = op->as.read.key;
        done->as.read.row.blob = rf_blob_take(op->as.read.blob);
        rf_store_make_digest(&done->as.read);
    } else if (!rf_ok(rf_row_copy(&search->best, &done->as.read.row))) {
        done->status = RF_STORE_FAILED;
        return rf_result(RF_OK);
    }
    uint64_t item = rf_item_hash(&table->policy.groups, search->token, search->key);
    if (table->cache != NULL && !rf_row_cache_has(table->cache, item, search->key)) {
        rf_row_cache_offer(table->cache, item, &done->as.read.row, search->seq);
    }
    done->status = RF_STORE_FOUND;
    if (op->as.read.trace != RF_TRACE_OFF) {
        rf_trace_attach(done, op, rf_table_part(&store->tables, table, op->token), search);
    }
    /* The answer waits until the row is as durable as its table asks for: a client must not see a row that a crash can
     * take back. */
    return rf_log_queue_wait(&store->log, table->policy.sync, search->seq, done);
}

struct rf_result rf_store_finish_scan(struct rf_store *store, struct rf_part_scan *scan,
                                      struct rf_store_done *done)
{
    rf_assert(scan != NULL);
    uint64_t seq = rf_part_scan_answer(&store->tables, scan, done);
    store->cannot_say += done->status == RF_STORE_CANNOT_SAY;
    return done->status == RF_STORE_FOUND
               ? rf_log_queue_wait(&store->log, rf_part_scan_policy(scan)->sync, seq, done)
               : rf_result(RF_OK);
}

static struct rf_result scan_partition(struct rf_store *store, const struct rf_store_op *op,
                                       struct rf_store_done *done)
{
    struct rf_part_scan *scan = NULL;
    struct rf_result     begun = rf_part_scan_begin(&store->tables, op, &scan);
    store->scans += op->table != RF_TABLE_HINTS && (scan == NULL || !rf_part_scan_is_lookup(scan));
    if (rf_ok(begun)) {
        begun = rf_store_finish_scan(store, scan, done);
        rf_part_scan_free(scan);
        return begun;
    }
    if (begun.rc == RF_PENDING) {
        begun = rf_cold_start_scan(store, op, scan);
        if (begun.rc != RF_PENDING) {
            rf_part_scan_free(scan);
        }
    }
    return begun;
}

/* ---- Look-ups ----------------------------------------------------------------------------- */

static bool needs_only_record(const struct rf_store_op *op)
{
    return op->kind == RF_STORE_ACCEPT || op->kind == RF_STORE_RECALL;
}

/* The record of the operation's idempotency key. An ACCEPT replaces any with a lower ballot, so it does not look for these. */
static void find_record(struct rf_store *store, const struct rf_store_op *op,
                        const struct rf_idem *idem, struct rf_lookup *record)
{
    const struct rf_row          floor = {.version = idem->ballot};
    const struct rf_store_table *table = rf_tables_find(&store->tables, RF_TABLE_IDEMPOTENCY);
    rf_search_init(&record->search, &store->tables.record_room, op->token,
                   rf_slice(idem->hash, RF_IDEM_HASH), op->kind == RF_STORE_ACCEPT ? &floor : NULL);
    record->found = rf_tables_search(&store->tables, table, &record->search, true, &record->from);
}

/* The row below which the key's rows do not matter to the operation, so that older files are not read; NULL: all matter. */
static const struct rf_row *floor_of(const struct rf_store       *store,
                                     const struct rf_store_table *table,
                                     const struct rf_store_op    *op)
{
    if (op->kind == RF_STORE_PREPARE) {
        /* After a loss an older row matters, too: it may show that the key was written since. */
        const struct rf_losses *losses = &rf_table_part(&store->tables, table, op->token)->losses;
        return rf_losses_hide(losses, op->token, 0) ? NULL : &op->as.paxos.row;
    }
    /* A late set is judged by all that the store has seen of its key, also in files with older versions only. */
    return op->kind == RF_STORE_APPLY && !op->as.apply.late ? &op->as.apply.row : NULL;
}

/* Looks for the key's newest row. */
static void find_row(struct rf_store *store, struct rf_store_table *table,
                     const struct rf_store_op *op, struct rf_lookup *row)
{
    const struct rf_row *floor = floor_of(store, table, op);
    row->found = RF_FIND_ABSENT;
    row->from = 0;
    rf_search_init(&row->search, &store->tables.room, op->token, rf_store_op_key(op), floor);
    row->search.traced = rf_store_op_trace(op) != RF_TRACE_OFF;
    if (op->kind == RF_STORE_APPLY && floor != NULL && (floor->flags & RF_ROW_SET) != 0 &&
        !rf_store_may_bring_old(rf_table_part(&store->tables, table, op->token), op)) {
        rf_tables_search_memtable(&store->tables, table, &row->search);
    } else if (!needs_only_record(op)) {
        row->found = rf_tables_search(&store->tables, table, &row->search, true, &row->from);
    }
}

enum rf_store_status rf_store_peek(struct rf_store *store, uint64_t table, uint64_t token,
                                   struct rf_slice key, struct rf_row *ret_row)
{
    struct rf_search search;
    rf_search_init(&search, &store->tables.room, token, key, NULL);
    enum rf_find found = rf_tables_search(&store->tables, rf_tables_find(&store->tables, table),
                                          &search, false, NULL);
    if (found != RF_FIND_FOUND) {
        return found == RF_FIND_ABSENT ? RF_STORE_ABSENT : RF_STORE_CANNOT_SAY;
    }
    return rf_ok(rf_row_copy(&search.best, ret_row)) ? RF_STORE_FOUND : RF_STORE_FAILED;
}

/* ---- Ingest ------------------------------------------------------------------------------- */

/* Stores the rows of a peer. Rows whose look-up would wait for the disk go back to the caller. */
static struct rf_result ingest(struct rf_store *store, struct rf_store_table *table,
                               const struct rf_store_op *op, struct rf_store_done *done)
{
    struct rf_slice    rest = op->as.ingest.rows;
    struct rf_buf      left = {0};
    uint64_t           last = 0; /* sequence of the log */
    struct rf_store_op one = {
        .kind = RF_STORE_APPLY, .table = op->table, .as.apply.mode = RF_APPLY_REPAIR};
    done->status = RF_STORE_STORED;
    rf_jobs_rows_copied(&store->jobs, &table->parts[op->partition], rest.size);
    while (rest.size != 0 && done->status == RF_STORE_STORED) {
        struct rf_lookup     row;
        struct rf_store_done stored = {.status = RF_STORE_FAILED};
        uint64_t             seq = 0;
        struct rf_result     decoded = rf_row_decode(&rest, &one.as.apply.row);
        rf_assert(rf_ok(decoded)); /* the core has checked them */
        one.token =
            rf_table_token(op->table, &op->as.ingest.groups, &one.as.apply.row, op->as.ingest.seed);
        rf_assert(rf_partition_of(store->place.home, one.token) == op->partition);
        if (!rf_jobs_have_room_for_copy(&store->jobs)) {
            done->status = RF_STORE_FAILED;
            break;
        }
        if (!rf_cold_has(store, &one)) {
            find_row(store, table, &one, &row);
        } else {
            row.found = RF_FIND_COLD;
        }
        if (row.found == RF_FIND_COLD) {
            rf_row_encode(&left, &one.as.apply.row);
            continue;
        }
        store->applies++;
        (void)rf_store_apply(store, table, &one, &row.search, NULL, &stored, &seq);
        last = seq > last ? seq : last;
        done->status = stored.status;
    }
    if (left.size != 0 && done->status == RF_STORE_STORED) {
        done->as.ingest.blob = left.failed ? NULL : rf_blob_copy(rf_buf_slice(&left));
        done->status = done->as.ingest.blob == NULL ? RF_STORE_FAILED : RF_STORE_STORED;
        done->as.ingest.deferred = done->as.ingest.blob == NULL
                                       ? rf_slice(NULL, 0)
                                       : rf_slice(done->as.ingest.blob->data, left.size);
    }
    rf_buf_fini(&left);
    return done->status == RF_STORE_STORED
               ? rf_log_queue_wait(&store->log, table->policy.sync, last, done)
               : rf_result(RF_OK);
}

/* ---- One operation ------------------------------------------------------------------------ */

/* Performs an operation that the store has admitted. As rf_store_finish; operations on a partition have no look-ups. */
static struct rf_result dispatch(struct rf_store *store, struct rf_store_table *table,
                                 const struct rf_store_op *op, const struct rf_lookup *row,
                                 const struct rf_lookup *record, struct rf_store_done *done)
{
    rf_assert(done->tag == op->tag && (row == NULL) == rf_store_op_of_partition(op));
    switch (op->kind) {
    case RF_STORE_APPLY:
        return rf_store_finish_apply(store, table, op, &row->search, record, done);
    case RF_STORE_READ:
        return finish_read(store, table, op, row->found, &row->search, done);
    case RF_STORE_PREPARE:
        return rf_store_prepare(store, op, row, record, done);
    case RF_STORE_ACCEPT:
        return rf_store_accept(store, op, record, done);
    case RF_STORE_RECALL:
        return rf_store_recall(op, record, done);
    case RF_STORE_UPDATE:
        return rf_store_update(store, table, op, row, record, done);
    case RF_STORE_SCAN:
        return scan_partition(store, op, done);
    case RF_STORE_INGEST:
        return ingest(store, table, op, done);
    case RF_STORE_SET_RANGES:
        return rf_store_set_ranges(store, table, op, done);
    case RF_STORE_GET_MARKS:
        return rf_store_get_marks(store, table, op, done);
    case RF_STORE_RAISE_MARKS:
        return rf_store_raise_marks(store, table, op, done);
    case RF_STORE_FORGET_MARKS:
        return rf_store_forget_marks(store, table, op, done);
    case RF_STORE_LIST_LOSSES:
        return rf_store_list_losses(store, op, done);
    case RF_STORE_END_LOSS:
        return rf_store_end_loss(store, op, done);
    case RF_STORE_FENCE_BALLOTS:
        return rf_store_fence_ballots(store, table, op, done);
    case RF_STORE_QUERY:
        return rf_store_query(store, table, op, done);
    default:
        rf_unreachable();
    }
}

struct rf_result rf_store_finish(struct rf_store *store, const struct rf_store_op *op,
                                 const struct rf_lookup *row, const struct rf_lookup *record,
                                 struct rf_store_done *done)
{
    struct rf_store_table *table = rf_tables_find(&store->tables, op->table);
    rf_assert(table != NULL);
    if (is_refused(store, table, op)) { /* the layout may have changed during a read of the disk */
        done->status = RF_STORE_DIFFERS;
        return rf_result(RF_OK);
    }
    return dispatch(store, table, op, row, record, done);
}

/* Runs an operation on one key: looks up its row and its idempotency record, then finishes it. If a block is not in
 * memory, cold.c continues the operation. */
static struct rf_result start_on_key(struct rf_store *store, struct rf_store_table *table,
                                     const struct rf_store_op *op, struct rf_store_done *done)
{
    struct rf_result cached;
    if (read_cached(store, table, op, done, &cached)) {
        return cached;
    }
    if (rf_cold_has(store, op)) {
        return rf_cold_wait(store, op);
    }
    /* rf_search_init clears them; clearing them here too would cost every request. */
    struct rf_lookup row, found;
    store->applies += op->kind == RF_STORE_APPLY;
    store->reads += op->kind == RF_STORE_READ;
    bool recalls = op->kind == RF_STORE_PREPARE;
    bool cold = recalls && !rf_recall_all(store, op);
    find_row(store, table, op, &row);
    const struct rf_idem   *idem = rf_store_op_idem(op);
    const struct rf_lookup *record = NULL;
    if (idem != NULL) {
        find_record(store, op, idem, &found);
        record = &found;
    }
    cold = cold || row.found == RF_FIND_COLD || (record != NULL && record->found == RF_FIND_COLD);
    struct rf_result result = cold ? rf_cold_start(store, op, &row, record)
                                   : dispatch(store, table, op, &row, record, done);
    if (recalls) {
        rf_recall_end(store);
    }
    return result;
}

struct rf_result rf_store_start(struct rf_store *store, const struct rf_store_op *op,
                                struct rf_store_done *done)
{
    struct rf_store_table *table =
        op->kind == RF_STORE_LIST_LOSSES ? NULL : rf_tables_get(&store->tables, op->table);
    /* Losses belong to the partition: one may also end after its table was dropped. */
    bool needs_table = op->kind != RF_STORE_LIST_LOSSES && op->kind != RF_STORE_END_LOSS;
    *done = rf_store_failed(op);
    if (needs_table && table == NULL) {
        return rf_result(RF_OK); /* no memory: FAILED */
    }
    if (needs_table && is_refused(store, table, op)) {
        done->status = RF_STORE_DIFFERS;
        return rf_result(RF_OK);
    }
    if (rf_store_op_is_unfilled(op)) {
        store->cannot_say++;
        done->status = RF_STORE_CANNOT_SAY;
        done->is_refilling = true;
        return rf_result(RF_OK);
    }
    struct rf_result result = rf_store_op_of_partition(op)
                                  ? dispatch(store, table, op, NULL, NULL, done)
                                  : start_on_key(store, table, op, done);
    /* Too many operations wait for the disk. After any other limit, or without memory, the completion stays FAILED. */
    if (result.rc == RF_LIMIT && rf_cold_is_full(store) &&
        (!rf_store_op_of_partition(op) || op->kind == RF_STORE_QUERY)) {
        done->status = RF_STORE_BUSY;
    }
    return result.rc == RF_PENDING ? result : rf_result(RF_OK);
}

/* Adds a probe for the token, if its part has an active memtable. @param table may be NULL */
static void add_probe(const struct rf_store *store, const struct rf_store_table *table,
                      uint64_t token, struct rf_memtable_probe *probes, uint32_t *n)
{
    struct rf_memtable *active =
        table == NULL ? NULL : rf_table_part(&store->tables, table, token)->active;
    if (active != NULL) {
        probes[(*n)++] = (struct rf_memtable_probe){.table = active, .token = token};
    }
}

void rf_store_prefetch(struct rf_store *store, const struct rf_store_op *const *ops, uint32_t n)
{
    struct rf_memtable_probe probes[2 * RF_PREFETCH_MAX];
    uint32_t                 n_probes = 0;
    rf_assert(store->magic == RF_STORE_MAGIC && n <= RF_PREFETCH_MAX);
    const struct rf_store_table *records = rf_tables_find(&store->tables, RF_TABLE_IDEMPOTENCY);
    const struct rf_store_table *table = NULL;
    for (uint32_t i = 0; i < n; i++) {
        if (table == NULL || table->id != ops[i]->table) {
            table = rf_tables_find(&store->tables, ops[i]->table);
        }
        if (!needs_only_record(ops[i])) {
            add_probe(store, table, ops[i]->token, probes, &n_probes);
        }
        if (rf_store_op_idem(ops[i]) != NULL) {
            add_probe(store, records, ops[i]->token, probes, &n_probes);
        }
    }
    rf_memtable_prefetch(probes, n_probes);
}

static struct rf_result submit(void *argument, struct rf_store_op *op,
                               struct rf_store_done *ret_done)
{
    struct rf_store *store = argument;
    rf_assert(store->magic == RF_STORE_MAGIC);
    struct rf_result result = rf_store_start(store, op, ret_done);
    rf_store_op_drop(op);
    return result;
}

static uint32_t poll(void *argument, struct rf_store_done *ret_done, uint32_t max)
{
    struct rf_store *store = argument;
    return rf_log_queue_poll(&store->log, ret_done, max);
}

const struct rf_store_ops rf_lsm_ops = {.submit = submit, .poll = poll};

/* ---- The log ------------------------------------------------------------------------------ */

bool rf_store_log_begin(struct rf_store *store)
{
    rf_space_set_unflushed(&store->disk, store->tables.memory);
    rf_store_save_marks(store);
    rf_promises_renew(store);
    return rf_log_queue_begin(&store->log);
}

void rf_store_set_log_time(struct rf_store *store, uint64_t mono_us)
{
    rf_log_queue_set_time(&store->log, mono_us);
}

uint64_t rf_store_log_wake_us(const struct rf_store *store)
{
    uint64_t log_us = rf_log_queue_wake_us(&store->log);
    uint64_t promises_us = rf_promises_due_us(store);
    return log_us < promises_us ? log_us : promises_us;
}

void rf_store_log_close(struct rf_store *store)
{
    rf_log_queue_close(&store->log);
}

void rf_store_log_run(struct rf_store *store)
{
    rf_log_queue_run(&store->log);
}

bool rf_store_log_only_copies(const struct rf_store *store)
{
    return !store->log.measures && rf_wal_only_copies(store->log.wal);
}

void rf_store_log_end(struct rf_store *store)
{
    rf_log_queue_end(&store->log);
    if (store->log.resting) {
        rf_jobs_want_trim(&store->jobs, false); /* an idle log gives its spare segments back */
    }
}

bool rf_store_read_only(const struct rf_store *store)
{
    return store->log.failed;
}

/* ---- Background jobs ---------------------------------------------------------------------- */

struct rf_job *rf_store_job_begin(struct rf_store *store)
{
    rf_assert(store->magic == RF_STORE_MAGIC);
    return rf_jobs_begin(&store->jobs);
}

struct rf_result rf_store_job_end(struct rf_store *store, struct rf_job *job)
{
    return rf_jobs_end(&store->jobs, job);
}

uint64_t rf_store_backlog(const struct rf_store *store)
{
    return rf_jobs_backlog(&store->jobs);
}

uint64_t rf_store_delay_us(const struct rf_store *store)
{
    return rf_jobs_delay_us(&store->jobs);
}

void rf_store_request_flush(struct rf_store *store)
{
    rf_jobs_request_flush(&store->jobs);
}

void rf_store_request_compaction(struct rf_store *store)
{
    rf_jobs_request_merge(&store->jobs);
}

void rf_store_cancel_compaction(struct rf_store *store)
{
    rf_assert(store->magic == RF_STORE_MAGIC);
    rf_jobs_cancel_merge(&store->jobs);
}

uint32_t rf_store_n_compacted(const struct rf_store *store)
{
    rf_assert(store->magic == RF_STORE_MAGIC);
    return rf_jobs_n_merged(&store->jobs);
}

void rf_store_set_compaction(struct rf_store *store, bool on)
{
    rf_jobs_set_merging(&store->jobs, on);
}

void rf_store_set_scrub(struct rf_store *store, uint64_t interval_ms)
{
    rf_jobs_set_scrub(&store->jobs, interval_ms);
}

bool rf_store_flush_wanted(const struct rf_store *store)
{
    return rf_jobs_flush_wanted(&store->jobs);
}

bool rf_store_compaction_wanted(const struct rf_store *store)
{
    return rf_jobs_merge_wanted(&store->jobs);
}

bool rf_snapshot_wakes_first(struct rf_store *store)
{
    return rf_snapshot_take_left(&store->jobs.snapshot);
}
