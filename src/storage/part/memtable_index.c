#include "storage/part/memtable_index.h"

#include "base/mem.h"
#include "format/codec.h"

#define WALK_BYTES (256u * 1024) /* of rows in one turn: about a millisecond */
#define ROW_COST 256u            /* a row costs as much time as so many more bytes */
#define PENDING_KEPT 4096u       /* bytes of the buffer that the next turn uses again */
#define RETRY_MS 1000u           /* after a plugin could not be called, or memory was short */

static void free_index(struct rf_memtable_index *index)
{
    rf_entry_list_fini(&index->entries);
    rf_buf_fini(&index->walk_key);
    rf_mem_free(index);
}

void rf_memtable_indexes_free(struct rf_memtable_indexes *indexes)
{
    if (indexes == NULL) {
        return;
    }
    for (struct rf_memtable_index *index; (index = indexes->first) != NULL;) {
        indexes->first = index->next;
        free_index(index);
    }
    rf_buf_fini(&indexes->pending);
    rf_mem_free(indexes);
}

struct rf_memtable_index *rf_memtable_index_find(const struct rf_memtable_indexes *indexes,
                                                 uint64_t                          signature)
{
    struct rf_memtable_index *index = indexes == NULL ? NULL : indexes->first;
    while (index != NULL && index->signature != signature) {
        index = index->next;
    }
    return index;
}

/* ---- Which indexes a memtable has ----------------------------------------------------------- */

static void make_due(struct rf_tables *tables, struct rf_part *part)
{
    if (!part->indexing.is_due) {
        part->indexing.is_due = true;
        part->indexing.next_due = tables->indexing.due;
        tables->indexing.due = part;
    }
}

static void retry_later(struct rf_tables *tables)
{
    if (tables->indexing.retry_at_ms == 0) {
        tables->indexing.retry_at_ms = tables->place->mono_ms + RETRY_MS;
    }
}

static void walk_again(struct rf_memtable_index *index)
{
    index->is_walking = true;
    index->walk_token = index->walked_rows = 0;
    rf_buf_clear(&index->walk_key);
}

/* Gives the active memtable the indexes that it lacks. A frozen one gets none: its flush has begun without them, so the table would seem
 * indexed, and then lack an index file. Returns false if out of memory. */
static bool add_indexes(struct rf_part *part)
{
    const struct rf_index_set   *set = part->table->policy.indexes;
    struct rf_memtable_indexes **indexes = &part->indexing.active;
    if (set == NULL || part->active == NULL) {
        return true;
    }
    if (*indexes == NULL && (*indexes = RF_NEW(struct rf_memtable_indexes)) == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < set->n; i++) {
        uint64_t signature = set->list[i].signature;
        if (signature == 0 || rf_memtable_index_find(*indexes, signature) != NULL) {
            continue;
        }
        struct rf_memtable_index *index = RF_NEW(struct rf_memtable_index);
        if (index == NULL) {
            return false;
        }
        *index = (struct rf_memtable_index){.next = (*indexes)->first,
                                            .signature = signature,
                                            .is_walking = rf_memtable_rows(part->active) != 0};
        rf_entry_list_init(&index->entries);
        (*indexes)->first = index;
    }
    return true;
}

static void remove_indexes(struct rf_memtable_indexes **indexes, const struct rf_index_set *set)
{
    if (*indexes == NULL) {
        return;
    }
    for (struct rf_memtable_index **at = &(*indexes)->first, *index; (index = *at) != NULL;) {
        if (rf_index_set_find(set, index->signature) != NULL) {
            at = &index->next;
        } else {
            *at = index->next;
            free_index(index);
        }
    }
    if ((*indexes)->first == NULL) {
        rf_memtable_indexes_free(*indexes);
        *indexes = NULL;
    }
}

void rf_part_indexes_changed(struct rf_tables *tables, struct rf_part *part)
{
    remove_indexes(&part->indexing.active, part->table->policy.indexes);
    remove_indexes(&part->indexing.frozen, part->table->policy.indexes);
    if (!add_indexes(part)) {
        retry_later(tables);
    }
    make_due(tables, part);
}

void rf_part_note_unindexed(struct rf_tables *tables, struct rf_part *part, uint64_t token,
                            const struct rf_row *row)
{
    if (part->indexing.active == NULL && !add_indexes(part)) {
        retry_later(tables);
    }
    if (part->indexing.active != NULL && rf_row_may_have_entries(row)) {
        rf_put_u64(&part->indexing.active->pending, token);
        rf_put_slice16(&part->indexing.active->pending, row->key);
        make_due(tables, part);
    }
}

/* ---- Indexing rows -------------------------------------------------------------------------- */

/* Rows of one memtable that are indexed together. */
struct batch {
    struct rf_tables     *tables;
    struct rf_part       *part;
    struct rf_memtable   *memtable;
    struct rf_index_row   rows[RF_ENTRY_ROWS_MAX];
    uint32_t              n;
    struct rf_entry_list *entries;
    bool                  lacks_memory;
};

static void take_entry(void *user, const struct rf_index_entry *entry)
{
    struct batch *batch = user;
    batch->lacks_memory = !rf_entry_list_put(batch->entries, entry) || batch->lacks_memory;
}

/* Returns false if entries are missing. */
static bool derive(struct batch *batch, struct rf_memtable_index *index)
{
    const struct rf_table_policy *policy = &batch->part->table->policy;
    struct rf_derivation derivation = {.index =
                                           rf_index_set_find(policy->indexes, index->signature),
                                       .groups = &policy->groups,
                                       .take = take_entry,
                                       .user = batch};
    size_t               before = index->entries.arena.total;
    batch->entries = &index->entries;
    batch->lacks_memory = false;
    bool derived = rf_index_derive(&derivation, batch->rows, batch->n) && !batch->lacks_memory;
    rf_part_charge(batch->tables, batch->part, batch->memtable,
                   index->entries.arena.total - before);
    if (!derived) {
        retry_later(batch->tables);
    }
    return derived;
}

static void index_pending(struct batch *batch, struct rf_memtable_indexes *indexes)
{
    struct rf_reader keys = rf_reader(rf_buf_slice(&indexes->pending));
    bool             is_complete = !indexes->pending.failed;
    do {
        for (batch->n = 0; is_complete && keys.rest.size != 0 && batch->n < RF_ENTRY_ROWS_MAX;) {
            struct rf_index_row *row = &batch->rows[batch->n];
            uint64_t             seq = 0;
            row->token = rf_get_u64(&keys);
            batch->n += rf_memtable_get(batch->memtable, row->token, rf_get_slice16(&keys),
                                        &row->row, &seq);
        }
        for (struct rf_memtable_index *index = indexes->first; index != NULL; index = index->next) {
            if (!is_complete || (batch->n != 0 && !derive(batch, index))) {
                walk_again(index);
            }
        }
    } while (is_complete && keys.rest.size != 0);
    rf_buf_clear(&indexes->pending);
    if (indexes->pending.cap > PENDING_KEPT) {
        rf_buf_fini(&indexes->pending);
    }
}

/* Returns whether the walk should go on at once. @param left bytes that it may still walk */
static bool walk(struct batch *batch, struct rf_memtable_index *index, size_t *left)
{
    struct rf_memtable_iter iter;
    struct rf_index_row     next;
    rf_memtable_seek(batch->memtable, index->walk_token, rf_buf_slice(&index->walk_key), &iter);
    while (*left != 0 && index->is_walking) {
        for (batch->n = 0; *left != 0 && batch->n < RF_ENTRY_ROWS_MAX &&
                           rf_memtable_iter_row(&iter, &next.token, &next.row);
             rf_memtable_iter_next(&iter)) {
            size_t cost = rf_row_size(&next.row) + ROW_COST;
            *left -= cost < *left ? cost : *left;
            batch->rows[batch->n++] = next;
        }
        if (!derive(batch, index)) {
            return false;
        }
        index->walked_rows += batch->n;
        index->is_walking = rf_memtable_iter_row(&iter, &next.token, &next.row);
        if (index->is_walking) {
            index->walk_token = next.token;
            rf_buf_set(&index->walk_key, next.row.key); /* if that fails, rows are walked twice */
        }
    }
    return index->is_walking;
}

static void index_memtable(struct batch *batch, struct rf_memtable *memtable,
                           struct rf_memtable_indexes *indexes, size_t *left)
{
    if (indexes == NULL) {
        return;
    }
    batch->memtable = memtable;
    if (indexes->pending.size != 0 || indexes->pending.failed) {
        index_pending(batch, indexes);
    }
    for (struct rf_memtable_index *index = indexes->first; index != NULL; index = index->next) {
        if (index->is_walking && walk(batch, index, left)) {
            make_due(batch->tables, batch->part);
        }
    }
}

static void index_part(struct rf_tables *tables, struct rf_part *part, size_t *left)
{
    struct batch batch; /* too large to clear for each write */
    batch.tables = tables;
    batch.part = part;
    index_memtable(&batch, part->frozen, part->indexing.frozen, left);
    index_memtable(&batch, part->active, part->indexing.active, left);
}

void rf_part_index_rows(struct rf_tables *tables, struct rf_part *part, size_t max_bytes)
{
    index_part(tables, part, &max_bytes);
}

bool rf_tables_index_rows(struct rf_tables *tables)
{
    size_t left = WALK_BYTES;
    if (tables->indexing.retry_at_ms != 0 &&
        tables->place->mono_ms >= tables->indexing.retry_at_ms) {
        tables->indexing.retry_at_ms = 0;
        for (struct rf_part *part = NULL; (part = rf_tables_next(tables, part)) != NULL;) {
            if (part->table->policy.indexes != NULL) {
                rf_part_indexes_changed(tables, part);
            }
        }
    }
    struct rf_part *next = tables->indexing.due;
    tables->indexing.due = NULL;
    for (struct rf_part *part; (part = next) != NULL;) {
        next = part->indexing.next_due;
        part->indexing.is_due = false;
        index_part(tables, part, &left);
    }
    return tables->indexing.due != NULL;
}
