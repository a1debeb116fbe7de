/* Operations whose blocks are not in memory: their look-up goes on in a thread that may wait for the
 * disk, and later operations on the same key wait for it, so that each key's operations keep their
 * order. The files that a look-up reads stay open until its end. */
#include "base/mem.h"
#include "storage/cold_private.h"

static bool is_same_key(const struct rf_store_op *a, const struct rf_store_op *b)
{
    return a->token == b->token && a->table == b->table &&
           rf_slice_eq(rf_store_op_key(a), rf_store_op_key(b));
}

static struct rf_cold_read **bucket_of(struct rf_cold_queue *queue, const struct rf_store_op *op)
{
    /* By the key, since all keys of a group have one token. */
    return &queue->buckets[rf_hash64(rf_store_op_key(op), op->token) % RF_COLD_BUCKETS];
}

static struct rf_cold_read *find_key(const struct rf_store *store, const struct rf_store_op *op)
{
    struct rf_cold_queue *queue = (struct rf_cold_queue *)&store->cold;
    struct rf_cold_read  *at = *bucket_of(queue, op);
    while (at != NULL && !is_same_key(&at->op, op)) {
        at = at->same_bucket;
    }
    return at;
}

bool rf_cold_has(const struct rf_store *store, const struct rf_store_op *op)
{
    return store->cold.n != 0 && find_key(store, op) != NULL;
}

bool rf_cold_is_full(const struct rf_store *store)
{
    return store->cold.n - store->cold.n_of_engines == RF_COLD_MAX;
}

/* ---- Beginning ---------------------------------------------------------------------------- */

/* Gives a copy of an operation its own reference. Without a blob, the caller's key or row does not stay, and is copied.
 * False: no memory. */
static bool retain(struct rf_store_op *op)
{
    if (rf_blob_take(rf_store_op_blob(op)) != NULL || rf_store_op_of_partition(op)) {
        return true; /* a scan keeps its own copy of the operation */
    }
    if (op->kind == RF_STORE_READ) {
        struct rf_read_op *read = &op->as.read;
        read->blob = rf_blob_copy(read->key);
        read->key.data = read->blob == NULL ? NULL : read->blob->data;
        return read->blob != NULL;
    }
    struct rf_row *row = op->kind == RF_STORE_APPLY    ? &op->as.apply.row
                         : op->kind == RF_STORE_UPDATE ? &op->as.update.row
                                                       : &op->as.paxos.row;
    struct rf_row  borrowed = *row;
    return rf_ok(rf_row_copy(&borrowed, row));
}

static struct rf_result new_read(struct rf_store *store, const struct rf_store_op *op,
                                 struct rf_cold_read **ret_read)
{
    struct rf_store_table *table = rf_tables_find(&store->tables, op->table);
    bool                   has_engine = table->engine.n_instances != 0;
    if (has_engine ? table->engine.n_waiting == RF_ENGINE_WAITS_MAX : rf_cold_is_full(store)) {
        return rf_result(RF_LIMIT);
    }
    struct rf_cold_read *read = RF_NEW(struct rf_cold_read);
    if (read == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    read->op = *op;
    read->losses_over = store->tables.losses.over;
    if (!retain(&read->op)) {
        rf_mem_free(read);
        return rf_result(RF_NO_MEMORY);
    }
    read->waiters_end = &read->waiters;
    read->limited_by = has_engine ? table : NULL;
    table->engine.n_waiting += has_engine;
    store->cold.n_of_engines += has_engine;
    store->cold.n++;
    *ret_read = read;
    return rf_result(RF_OK);
}

static void fini_lookup(struct cold_lookup *one)
{
    for (uint32_t i = 0; i < one->n_files; i++) {
        rf_data_file_drop(one->files[i]);
    }
    rf_find_room_fini(&one->room);
    rf_blob_drop(one->before.blob);
    rf_mem_free(one->files);
    rf_mem_free(one->leads);
}

void rf_cold_free(struct rf_store *store, struct rf_cold_read *read)
{
    fini_lookup(&read->row);
    fini_lookup(&read->record);
    for (struct cold_recall *recall; (recall = read->recalls) != NULL;) {
        read->recalls = recall->next;
        fini_lookup(&recall->one);
        rf_mem_free(recall);
    }
    rf_part_scan_free(read->scan);
    rf_part_query_free(read->query);
    rf_blob_drop(rf_store_op_blob(&read->op));
    rf_instance_read_end(&read->engine.held);
    if (read->limited_by != NULL) {
        read->limited_by->engine.n_waiting--;
        store->cold.n_of_engines--;
    }
    rf_assert(store->cold.n != 0);
    store->cold.n--;
    rf_mem_free(read);
}

static void enqueue(struct rf_store *store, struct rf_cold_read *read)
{
    read->next = NULL;
    *store->cold.end = read;
    store->cold.end = &read->next;
    store->cold.reads++;
}

struct rf_result rf_cold_wait(struct rf_store *store, const struct rf_store_op *op)
{
    struct rf_cold_read *read = NULL;
    struct rf_cold_read *owner = find_key(store, op);
    rf_assert(owner != NULL);
    RF_TRY(new_read(store, op, &read));
    if (rf_store_op_trace(op) != RF_TRACE_OFF) {
        enum rf_trace_wish *trace =
            op->kind == RF_STORE_READ ? &read->op.as.read.trace : &read->op.as.apply.trace;
        *trace = RF_TRACE_QUEUED;
    }
    *owner->waiters_end = read;
    owner->waiters_end = &read->next;
    store->cold.waits++;
    return rf_result(RF_PENDING);
}

/* Takes a reference to the files that the look-up visits, also to those already searched: their faults are noted at the end.
 * From here on, `lookup.from` is a position among these files. */
static bool take_files(struct cold_lookup *one, const struct rf_part *part)
{
    const struct rf_search *search = &one->lookup.search;
    uint32_t                n = 0, n_searched = 0;
    rf_assert(one->lookup.from <= part->n_files);
    for (uint32_t i = 0; (i = rf_search_next_file(search, part, i)) < part->n_files; i++) {
        n++;
        n_searched += i < one->lookup.from;
    }
    one->lookup.from = n_searched;
    if (n == 0) {
        return true;
    }
    one->files = RF_NEW_ARRAY(struct rf_data_file *, n);
    for (uint32_t i = 0; one->n_files < n && one->files != NULL; i++) {
        i = rf_search_next_file(search, part, i);
        part->files[i]->refs++;
        one->files[one->n_files++] = part->files[i];
    }
    return one->files != NULL;
}

/* Asks the block cache about the files that are left, since the other thread cannot. @param block of the owner's room */
static bool take_leads(struct cold_lookup *one, struct rf_sst_block *block)
{
    const struct rf_search *search = &one->lookup.search;
    if (one->lookup.from == one->n_files) {
        return true;
    }
    one->leads = RF_NEW_ARRAY(struct rf_sst_lead, one->n_files);
    for (uint32_t i = one->lookup.from; i < one->n_files && one->leads != NULL; i++) {
        one->leads[i] =
            rf_sst_lead(one->files[i]->sst, block, search->token, search->key, search->key_hash);
    }
    one->room.blocks[0].for_cache = one->room.blocks[1].for_cache = block->cache != NULL;
    return one->leads != NULL;
}

/* Makes a look-up independent of memtables and of the rooms of the store. Only a COLD one needs files. */
static bool take_lookup(struct rf_store *store, struct cold_lookup *one,
                        const struct rf_lookup *lookup, uint64_t table_id, struct rf_slice key)
{
    const struct rf_store_table *table = rf_tables_find(&store->tables, table_id);
    struct rf_search            *search = &one->lookup.search;
    rf_assert(table != NULL);
    one->lookup = *lookup;
    if (rf_row_exists(&search->best) && !rf_ok(rf_row_copy(&search->best, &one->before))) {
        return false;
    }
    search->room = &one->room;
    search->reads_before = 0; /* the new room has read no block yet */
    search->key = key;
    search->best = one->before;
    if (lookup->found == RF_FIND_COLD) {
        return rf_find_room_take(&one->room, lookup->search.room) &&
               take_files(one, rf_table_part(&store->tables, table, search->token)) &&
               take_leads(one, &lookup->search.room->blocks[1]);
    }
    /* The store has counted these files already. */
    search->asked = search->skipped = search->negatives = search->out_of_range = 0;
    return true;
}

/* Takes the look-ups of all further records that may be there. */
static bool take_recalls(struct rf_store *store, struct rf_cold_read *read)
{
    uint8_t          name[RF_IDEM_HASH];
    struct rf_lookup lookup;
    for (uint32_t i = 0; i < rf_recall_count(&read->op); i = rf_recall_next(i, &lookup)) {
        rf_recall_search(store, &read->op, i, name, &lookup);
        if (lookup.found == RF_FIND_ABSENT) {
            continue;
        }
        struct cold_recall *recall = RF_NEW(struct cold_recall);
        if (recall == NULL) {
            return false;
        }
        recall->next = read->recalls;
        read->recalls = recall;
        memcpy(recall->name, name, RF_IDEM_HASH);
        if (!take_lookup(store, &recall->one, &lookup, RF_TABLE_IDEMPOTENCY,
                         rf_slice(recall->name, RF_IDEM_HASH))) {
            return false;
        }
    }
    return true;
}

struct rf_result rf_cold_start(struct rf_store *store, const struct rf_store_op *op,
                               const struct rf_lookup *row, const struct rf_lookup *record)
{
    struct rf_cold_read *read = NULL;
    RF_TRY(new_read(store, op, &read));
    const struct rf_idem *idem = rf_store_op_idem(&read->op);
    rf_assert((idem == NULL) == (record == NULL));
    if (!take_lookup(store, &read->row, row, op->table, rf_store_op_key(&read->op)) ||
        (record != NULL && !take_lookup(store, &read->record, record, RF_TABLE_IDEMPOTENCY,
                                        rf_slice(idem->hash, RF_IDEM_HASH))) ||
        !take_recalls(store, read)) {
        rf_cold_free(store, read);
        return rf_result(RF_NO_MEMORY);
    }
    struct rf_cold_read **bucket = bucket_of(&store->cold, op);
    rf_assert(find_key(store, &read->op) ==
              NULL); /* later operations on a key wait for the first one */
    read->same_bucket = *bucket;
    *bucket = read;
    const struct rf_part *part =
        rf_table_part(&store->tables, rf_tables_find(&store->tables, op->table), op->token);
    if (row->found == RF_FIND_COLD && part->instance != NULL &&
        rf_search_needs_instance(&row->search, part->instance, part->instance->meta.state.bound)) {
        if (rf_part_engine_answers(part)) {
            rf_cold_engine_enqueue(store, read, part->instance);
            return rf_result(RF_PENDING);
        }
        rf_search_miss_instance(&read->row.lookup.search, part->instance->meta.state.bound);
    }
    enqueue(store, read);
    return rf_result(RF_PENDING);
}

struct rf_result rf_cold_start_scan(struct rf_store *store, const struct rf_store_op *op,
                                    struct rf_part_scan *scan)
{
    struct rf_cold_read *read = NULL;
    RF_TRY(new_read(store, op, &read));
    read->scan = scan;
    if (rf_part_scan_needs_instance(scan)) {
        const struct rf_store_table *table = rf_tables_find(&store->tables, op->table);
        rf_cold_engine_enqueue(store, read, table->parts[op->partition].instance);
    } else {
        enqueue(store, read);
    }
    return rf_result(RF_PENDING);
}

struct rf_result rf_cold_start_query(struct rf_store *store, const struct rf_store_op *op,
                                     struct rf_part_query *query)
{
    struct rf_cold_read *read = NULL;
    RF_TRY(new_read(store, op, &read));
    read->query = query;
    enqueue(store, read);
    return rf_result(RF_PENDING);
}

/* ---- Running ------------------------------------------------------------------------------ */

struct rf_cold_read *rf_store_cold_begin(struct rf_store *store)
{
    struct rf_cold_read *read = store->cold.first;
    if (read != NULL) {
        rf_assert(store->cold.n != 0);
        store->cold.first = read->next;
        store->cold.end = read->next == NULL ? &store->cold.first : store->cold.end;
        read->next = NULL;
    }
    return read;
}

static void ask_files(struct cold_lookup *one)
{
    for (uint32_t i = one->lookup.from; i < one->n_files; i++) {
        bool asked = rf_search_file(&one->lookup.search, one->files[i], &one->leads[i]);
        rf_assert(asked);
    }
}

void rf_cold_read_run(struct rf_cold_read *read, uint64_t now_us)
{
    bool of_engine = read->engine.held.instance != NULL;
    if (read->scan != NULL && of_engine) {
        rf_cold_engine_run(read);
        return;
    }
    if (read->scan != NULL) {
        rf_part_scan_run(read->scan);
        return;
    }
    if (read->query != NULL) {
        rf_part_query_run(read->query);
        return;
    }
    uint64_t deadline_us = read->op.kind == RF_STORE_READ ? read->op.as.read.deadline_us : 0;
    read->late = deadline_us != 0 && now_us >= deadline_us;
    if (read->late) {
        return;
    }
    ask_files(&read->row);
    ask_files(&read->record);
    for (struct cold_recall *recall = read->recalls; recall != NULL; recall = recall->next) {
        ask_files(&recall->one);
    }
    if (of_engine) {
        rf_cold_engine_run(read);
    }
}

/* ---- Ending ------------------------------------------------------------------------------- */

static void remove_key(struct rf_store *store, struct rf_cold_read *read)
{
    struct rf_cold_read **at = bucket_of(&store->cold, &read->op);
    while (*at != read) {
        rf_assert(*at != NULL);
        at = &(*at)->same_bucket;
    }
    *at = read->same_bucket;
}

/* The operations that waited for the key run in order, until one of them must ask the disk again: the others
 * wait for that one. */
static void run_waiters(struct rf_store *store, struct rf_cold_read *waiter)
{
    while (waiter != NULL) {
        struct rf_cold_read *next = waiter->next;
        struct rf_store_done done;
        if (rf_ok(rf_store_start(store, &waiter->op, &done))) {
            rf_log_queue_complete(&store->log, &done);
        }
        rf_cold_free(store, waiter);
        waiter = next;
    }
}

static void judge(struct rf_store *store, struct cold_lookup *one, uint64_t table_id)
{
    const struct rf_store_table *table = rf_tables_find(&store->tables, table_id);
    rf_assert(table != NULL);
    one->lookup.found = rf_tables_judge(&store->tables, table, &one->lookup.search);
}

static struct rf_result finish(struct rf_store *store, struct rf_cold_read *read,
                               struct rf_store_done *done)
{
    *done = rf_store_failed(&read->op);
    if (read->scan != NULL) {
        return rf_store_finish_scan(store, read->scan, done);
    }
    if (read->query != NULL) {
        rf_store_finish_query(store, read->query, done);
        return rf_result(RF_OK);
    }
    remove_key(store, read);
    if (read->late) {
        done->status = RF_STORE_BUSY;
        return rf_result(RF_OK);
    }
    if (read->losses_over != store->tables.losses.over) {
        return rf_store_start(store, &read->op, done); /* a file that was not asked is open again */
    }
    judge(store, &read->row, read->op.table);
    if (rf_store_op_idem(&read->op) == NULL) {
        return rf_store_finish(store, &read->op, &read->row.lookup, NULL, done);
    }
    judge(store, &read->record, RF_TABLE_IDEMPOTENCY);
    for (struct cold_recall *recall = read->recalls; recall != NULL; recall = recall->next) {
        judge(store, &recall->one, RF_TABLE_IDEMPOTENCY);
        rf_recall_note(store, &read->op, &recall->one.lookup);
    }
    struct rf_result result =
        rf_store_finish(store, &read->op, &read->row.lookup, &read->record.lookup, done);
    rf_recall_end(store);
    return result;
}

void rf_cold_end_without(struct rf_store *store, struct rf_cold_read *read)
{
    struct rf_store_done done = rf_store_failed(&read->op);
    struct rf_cold_read *waiters = read->waiters;
    read->waiters = NULL;
    if (read->scan != NULL) {
        done.status = RF_STORE_CANNOT_SAY;
        store->cannot_say++;
    } else {
        remove_key(store, read);
    }
    if (read->scan != NULL || rf_ok(rf_store_start(store, &read->op, &done))) {
        rf_log_queue_complete(&store->log, &done);
    }
    run_waiters(store, waiters);
}

void rf_store_cold_end(struct rf_store *store, struct rf_cold_read *read)
{
    if (read->engine.held.instance != NULL && !rf_cold_engine_return(store, read)) {
        return;
    }
    struct rf_store_done done;
    struct rf_cold_read *waiters = read->waiters;
    rf_assert(read->next == NULL && (read->scan == NULL || waiters == NULL));
    if (rf_ok(finish(store, read, &done))) {
        rf_log_queue_complete(&store->log, &done);
    }
    for (uint32_t i = 0; i < 2; i++) {
        rf_sst_block_offer(&read->row.room.blocks[i], store->tables.block_cache);
        rf_sst_block_offer(&read->record.room.blocks[i], store->tables.block_cache);
        for (struct cold_recall *recall = read->recalls; recall != NULL; recall = recall->next) {
            rf_sst_block_offer(&recall->one.room.blocks[i], store->tables.block_cache);
        }
    }
    rf_cold_free(store, read);
    run_waiters(store, waiters);
}

void rf_cold_fini(struct rf_store *store)
{
    struct rf_cold_read *read = NULL;
    *store->cold.end = store->cold.engine_first;
    while ((read = rf_store_cold_begin(store)) != NULL) {
        while (read->waiters != NULL) {
            struct rf_cold_read *waiter = read->waiters;
            read->waiters = waiter->next;
            rf_cold_free(store, waiter);
        }
        rf_cold_free(store, read);
    }
    rf_assert(store->cold.n == 0); /* none may be under way */
}
