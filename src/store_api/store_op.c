/* Accessors for the payloads of store operations and their results, for code that handles every kind of operation alike. */
#include "store_api/store_op.h"

#include "base/assert.h"

/* Returns the payload field that holds the operation's blob reference, or NULL if this kind of operation has none. */
static struct rf_blob *const *blob_field(const struct rf_store_op *op)
{
    switch (op->kind) {
    case RF_STORE_APPLY:
        return &op->as.apply.row.blob;
    case RF_STORE_READ:
        return &op->as.read.blob;
    case RF_STORE_PREPARE:
    case RF_STORE_ACCEPT:
    case RF_STORE_RECALL:
        return &op->as.paxos.row.blob;
    case RF_STORE_UPDATE:
        return &op->as.update.row.blob;
    case RF_STORE_SCAN:
        return &op->as.scan.blob;
    case RF_STORE_INGEST:
        return &op->as.ingest.blob;
    case RF_STORE_SET_RANGES:
        return &op->as.set_ranges.blob;
    case RF_STORE_GET_MARKS:
        return &op->as.get_marks.blob;
    case RF_STORE_RAISE_MARKS:
        return &op->as.raise_marks.blob;
    case RF_STORE_QUERY:
        return &op->as.query.blob;
    case RF_STORE_FORGET_MARKS:
    case RF_STORE_LIST_LOSSES:
    case RF_STORE_END_LOSS:
    case RF_STORE_FENCE_BALLOTS:
    default:
        return NULL;
    }
}

struct rf_blob *rf_store_op_blob(const struct rf_store_op *op)
{
    struct rf_blob *const *field = blob_field(op);
    return field == NULL ? NULL : *field;
}

void rf_store_op_drop(struct rf_store_op *op)
{
    struct rf_blob **field = (struct rf_blob **)blob_field(op);
    if (field != NULL) {
        rf_blob_drop(*field);
        *field = NULL;
    }
}

struct rf_blob *rf_store_done_blob(const struct rf_store_done *done)
{
    switch (done->kind) {
    case RF_STORE_APPLY:
        return done->as.apply.trace;
    case RF_STORE_READ:
        return done->as.read.row.blob;
    case RF_STORE_PREPARE:
        return done->as.prepare.record.blob;
    case RF_STORE_UPDATE:
        return done->as.update.row.blob;
    case RF_STORE_SCAN:
        return done->as.scan.blob;
    case RF_STORE_INGEST:
        return done->as.ingest.blob;
    case RF_STORE_GET_MARKS:
        return done->as.get_marks.blob;
    case RF_STORE_LIST_LOSSES:
        return done->as.list_losses.blob;
    case RF_STORE_QUERY:
        return done->as.query.result;
    case RF_STORE_ACCEPT:
    case RF_STORE_RECALL:
    case RF_STORE_SET_RANGES:
    case RF_STORE_RAISE_MARKS:
    case RF_STORE_FORGET_MARKS:
    case RF_STORE_END_LOSS:
    case RF_STORE_FENCE_BALLOTS:
    default:
        return NULL;
    }
}

uint64_t rf_store_op_value_size(const struct rf_store_op *op)
{
    return op->kind == RF_STORE_APPLY    ? op->as.apply.row.value.size
           : op->kind == RF_STORE_ACCEPT ? op->as.paxos.row.value.size
           : op->kind == RF_STORE_UPDATE ? op->as.update.row.value.size
                                         : 0;
}

struct rf_slice rf_store_op_key(const struct rf_store_op *op)
{
    switch ((int)op->kind) {
    case RF_STORE_APPLY:
        return op->as.apply.row.key;
    case RF_STORE_READ:
        return op->as.read.key;
    case RF_STORE_PREPARE:
    case RF_STORE_ACCEPT:
    case RF_STORE_RECALL:
        return op->as.paxos.row.key;
    case RF_STORE_UPDATE:
        return op->as.update.row.key;
    default:
        rf_unreachable();
    }
}

const struct rf_idem *rf_store_op_idem(const struct rf_store_op *op)
{
    const struct rf_idem *idem = NULL;
    switch ((int)op->kind) {
    case RF_STORE_APPLY:
        idem = &op->as.apply.idem;
        break;
    case RF_STORE_PREPARE:
    case RF_STORE_ACCEPT:
    case RF_STORE_RECALL:
        idem = &op->as.paxos.idem;
        break;
    case RF_STORE_UPDATE:
        idem = &op->as.update.idem;
        break;
    default:
        return NULL;
    }
    return rf_idem_is_set(idem) ? idem : NULL;
}

enum rf_trace_wish rf_store_op_trace(const struct rf_store_op *op)
{
    return op->kind == RF_STORE_APPLY  ? op->as.apply.trace
           : op->kind == RF_STORE_READ ? op->as.read.trace
                                       : RF_TRACE_OFF;
}

struct rf_store_done rf_store_failed(const struct rf_store_op *op)
{
    struct rf_store_done done = {.kind = op->kind, .tag = op->tag, .status = RF_STORE_FAILED};
    if (op->kind == RF_STORE_APPLY) {
        done.as.apply.token = op->token;
        done.as.apply.item = op->as.apply.item;
        done.as.apply.other_prefixes = op->as.apply.other_prefixes;
    } else if (op->kind == RF_STORE_SCAN) {
        done.as.scan.last_token = op->as.scan.tokens.first;
    }
    return done;
}

void rf_store_done_fail(struct rf_store_done *done)
{
    rf_blob_drop(rf_store_done_blob(done));
    *done = (struct rf_store_done){.kind = done->kind, .tag = done->tag, .status = RF_STORE_FAILED};
}

struct rf_slice rf_store_done_trace(const struct rf_store_done *done)
{
    bool traced =
        done->kind == RF_STORE_APPLY || (done->kind == RF_STORE_READ && done->as.read.traced);
    const struct rf_blob *blob = traced ? rf_store_done_blob(done) : NULL;
    return blob == NULL ? rf_slice(NULL, 0)
                        : rf_slice(blob->data + blob->size - RF_TRACE_SIZE, RF_TRACE_SIZE);
}

/* ---- Scans -------------------------------------------------------------------------------- */

uint64_t rf_scan_check(const struct rf_scan_op *op, uint64_t item, const struct rf_row *row)
{
    bool             is_wanted = op->items.size == 0 || rf_row_ids_have(op->items, item);
    struct rf_window window = op->window.to == 0 ? RF_WINDOW_ALL : op->window;
    if (op->with_newer && row->version.hlc > window.to) {
        window.to = row->version.hlc;
    }
    return is_wanted ? rf_row_check(item, row, window) : 0;
}

void rf_gather_row(struct rf_buf *found, enum rf_gather gather, const struct rf_row *row,
                   uint64_t item, uint64_t check)
{
    const struct rf_row_id id = {item, row->version.hlc, (uint32_t)check};
    if (gather == RF_GATHER_IDS) {
        rf_row_id_encode(found, id);
    } else if (gather == RF_GATHER_KEYS) {
        rf_keyed_id_encode(found, id, row->key);
    } else {
        rf_row_encode(found, row);
    }
}

size_t rf_gathered_size(enum rf_gather gather, const struct rf_row *row)
{
    return gather == RF_GATHER_IDS    ? RF_ROW_ID_SIZE
           : gather == RF_GATHER_KEYS ? RF_ROW_ID_SIZE + 2 + row->key.size
                                      : rf_row_size(row);
}
