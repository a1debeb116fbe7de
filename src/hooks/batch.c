#include "hooks/batch.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/set.h"
#include "plugins/call/quarantine.h"

static void drop_made(struct rf_batch *batch)
{
    while (batch->n_made != 0) {
        rf_blob_drop(batch->made[--batch->n_made]);
    }
}

void rf_batch_fini(struct rf_batch *batch)
{
    drop_made(batch);
    rf_mem_free(batch->made);
    rf_mem_free(batch->changes);
    rf_mem_free(batch->values);
    *batch = (struct rf_batch){0};
}

void rf_batch_begin(struct rf_batch *batch)
{
    drop_made(batch);
    batch->n = batch->n_values = 0;
    batch->gaps = 0;
    batch->failed = false;
}

/* Room for one more element. */
static bool grow(void **list, uint32_t n, uint32_t *cap, size_t size)
{
    if (n < *cap) {
        return true;
    }
    uint32_t more = *cap == 0 ? 256 : *cap * 2;
    void    *grown = rf_mem_realloc(*list, size * more);
    if (grown != NULL) {
        *list = grown;
        *cap = more;
    }
    return grown != NULL;
}

static struct rf_bytes bytes_of(struct rf_slice slice)
{
    return (struct rf_bytes){slice.data, slice.size};
}

static void add_value(struct rf_batch *batch, const struct rf_set_value *value)
{
    void *list = batch->values;
    if (!grow(&list, batch->n_values, &batch->cap_values, sizeof(*batch->values))) {
        batch->failed = true;
        return;
    }
    batch->values = list;
    batch->values[batch->n_values++] = (struct rf_value){
        .bytes = bytes_of(value->bytes),
        .dot = {value->dot.hlc, value->dot.writer},
        .expiry_ms = value->expiry_ms,
    };
}

/* Adds the values of a row. Returns their number. */
static uint32_t add_values(struct rf_batch *batch, const struct rf_row *row)
{
    uint32_t      before = batch->n_values;
    struct rf_set set;
    if ((row->flags & RF_ROW_SET) == 0) {
        struct rf_set_value value = {row->version, row->expiry_ms, row->value};
        if ((row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) == 0) {
            add_value(batch, &value);
        }
    } else if (rf_ok(rf_set_open(row, &set))) {
        for (uint32_t i = 0; i < set.n_values; i++) {
            struct rf_set_value value = rf_set_value_at(&set, i);
            add_value(batch, &value);
        }
    }
    return batch->n_values - before;
}

/* Keeps the bytes of a value that the plugin has made. */
static void keep_made(struct rf_batch *batch, struct rf_blob **blob)
{
    void *list = batch->made;
    if (*blob == NULL) {
        return; /* the bytes are those of the row */
    }
    if (!grow(&list, batch->n_made, &batch->cap_made, sizeof(struct rf_blob *))) {
        batch->failed = true;
        return;
    }
    batch->made = list;
    batch->made[batch->n_made++] = *blob;
    *blob = NULL;
}

/* Adds the values that clients would get from this row. False: the plugin has failed. It is called again for the next row, however
 * often it has failed: each call is bounded, and only this process waits for it. */
static bool add_merged(struct rf_batch *batch, const struct rf_row *row, uint32_t *ret_n)
{
    struct rf_shown_values shown;
    enum rf_store_status   status = rf_conflict_show(batch->merging, row, 0, &shown);
    rf_assert(status == RF_STORE_FOUND || shown.n == 0);
    *ret_n = shown.n;
    for (uint32_t i = 0; i < shown.n; i++) {
        add_value(batch, &shown.list[i].value);
        keep_made(batch, &shown.list[i].blob);
    }
    rf_shown_values_fini(&shown);
    if (status == RF_STORE_FOUND || status == RF_STORE_ABSENT) {
        return true;
    }
    bool no_memory = status == RF_STORE_FAILED || status == RF_STORE_PLUGIN_OFF;
    batch->failed = batch->failed || no_memory;
    (void)rf_quarantine_end(batch->merging);
    return false;
}

static void add_change(struct rf_batch *batch, const struct rf_change *change)
{
    void *list = batch->changes;
    if (!grow(&list, batch->n, &batch->cap, sizeof(*batch->changes))) {
        batch->failed = true;
        return;
    }
    batch->changes = list;
    batch->changes[batch->n++] = *change;
}

void rf_batch_add_gap(struct rf_batch *batch, uint32_t log, uint64_t position)
{
    batch->gaps++;
    add_change(batch, &(struct rf_change){.position = position,
                                          .log = log,
                                          .gap = 1,
                                          .value_size = sizeof(struct rf_value)});
}

void rf_batch_add(void *argument, const struct rf_log_entry *entry)
{
    struct rf_batch     *batch = argument;
    const struct rf_row *row = &entry->record->row;
    struct rf_change     change = {
        .position = entry->seq, .log = entry->log, .value_size = sizeof(struct rf_value)};
    if (entry->gap) {
        rf_batch_add_gap(batch, entry->log, entry->seq);
    }
    if (entry->record->table != batch->table) {
        return;
    }
    change.key = bytes_of(row->key);
    change.dot = (struct rf_dot){row->version.hlc, row->version.writer};
    if (batch->merging == NULL || (row->flags & RF_ROW_SET) == 0) {
        change.n_values = add_values(batch, row);
    } else if (!add_merged(batch, row, &change.n_values)) {
        rf_batch_add_gap(batch, entry->log, entry->seq);
        return;
    }
    add_change(batch, &change);
}

struct rf_changes rf_batch_end(struct rf_batch *batch)
{
    uint32_t at = 0;
    for (uint32_t i = 0; i < batch->n; i++) { /* the list of values does not move any more */
        batch->changes[i].values = batch->changes[i].n_values == 0 ? NULL : &batch->values[at];
        at += batch->changes[i].n_values;
    }
    rf_assert(at == batch->n_values || batch->failed);
    return (struct rf_changes){
        .size = sizeof(struct rf_changes),
        .change_size = sizeof(struct rf_change),
        .list = batch->changes,
        .n = batch->n,
    };
}
