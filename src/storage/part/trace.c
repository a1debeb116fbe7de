/* Traces of look-ups. Only operations that ask for one come here. */
#include "base/assert.h"
#include "storage/part/find.h"

static uint32_t reads_of(const struct rf_search *search)
{
    return search->room->blocks[0].reads + search->room->blocks[1].reads;
}

static uint32_t hits_of(const struct rf_search *search)
{
    return search->room->blocks[0].hits + search->room->blocks[1].hits;
}

void rf_trace_begin(struct rf_search *search)
{
    search->reads_before = reads_of(search);
    search->hits_before = hits_of(search);
}

void rf_trace_end(struct rf_search *search)
{
    search->blocks_memory = reads_of(search) - search->reads_before;
    search->blocks_cache = hits_of(search) - search->hits_before;
    search->reads_before += search->blocks_memory; /* later reads wait for the disk */
}

static struct rf_trace trace_of(const struct rf_search *search, const struct rf_store_op *op,
                                const struct rf_store_table *table)
{
    rf_assert(search->negatives >= search->out_of_range);
    bool cache_missed = op->kind == RF_STORE_READ && table->cache != NULL;
    return (struct rf_trace){
        .present = true,
        .from = search->from,
        .cache = cache_missed ? RF_TRACE_CACHE_MISS : RF_TRACE_CACHE_UNASKED,
        .memtables = search->memtables,
        .files = rf_trace_count((uint64_t)search->asked + search->skipped + search->negatives),
        .skipped_versions = rf_trace_count(search->skipped),
        .skipped_range = rf_trace_count(search->out_of_range),
        .skipped_bloom = rf_trace_count(search->negatives - search->out_of_range),
        .read = rf_trace_count(search->asked),
        .blocks_cache = rf_trace_count(search->blocks_cache),
        .blocks_memory = rf_trace_count(search->blocks_memory),
        .blocks_disk = rf_trace_count(reads_of(search) - search->reads_before),
        .damaged = rf_trace_count((uint64_t)search->n_faults + search->unreadable),
        .file = search->from == RF_TRACE_FILE ? search->from_file : 0,
    };
}

void rf_trace_attach(struct rf_store_done *done, const struct rf_store_op *op,
                     const struct rf_part *part, const struct rf_search *search)
{
    struct rf_row   none = {0};
    struct rf_row  *row = op->kind == RF_STORE_READ ? &done->as.read.row : &none;
    size_t          size = row->key.size + row->value.size;
    struct rf_trace trace = {
        .present = true, .from = RF_TRACE_ROW_CACHE, .cache = RF_TRACE_CACHE_HIT};
    struct rf_blob *blob = rf_blob_new(size + RF_TRACE_SIZE);
    if (blob == NULL) {
        return;
    }
    if (search != NULL) {
        trace = trace_of(search, op, part->table);
    }
    trace.equal_until_ms = rf_hlc_ms(rf_marks_lowest(part->marks, op->token));
    trace.queued = rf_store_op_trace(op) == RF_TRACE_QUEUED;
    rf_trace_encode(&trace, blob->data + size);
    if (op->kind == RF_STORE_APPLY) {
        done->as.apply.trace = blob;
        return;
    }
    if (row->key.size != 0) {
        memcpy(blob->data, row->key.data, row->key.size);
        row->key.data = blob->data;
    }
    if (row->value.size != 0) {
        memcpy(blob->data + row->key.size, row->value.data, row->value.size);
        row->value.data = blob->data + row->key.size;
    }
    rf_blob_drop(row->blob);
    row->blob = blob;
    done->as.read.traced = true;
}
