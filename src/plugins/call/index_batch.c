/* All functions here are RF_GUARDED, and may call only such functions and those that plugins may import. */
#include "plugins/call/index_batch.h"

#include "plugins/call/arena.h"
#include "plugins/call/switch.h"

#define GIVE_UP(text) rf_plugin_arena.fail(text, sizeof(text) - 1)

/* The state of a call, on the plugin's stack. */
struct collector {
    struct rf_index_out          out; /* first, so that the callbacks find the rest */
    const struct rf_index_batch *batch;
    struct rf_index_result      *result;
    uint64_t                     used; /* of result->bytes; may exceed their capacity */
    uint64_t entry_cost; /* what each of this item's entries counts besides its term */
    uint64_t cost;       /* of this item's entries so far */
    bool     has_best;   /* with `first_in`: the item has a term in the range */
    uint64_t best_size;
    uint8_t  best[RF_TERM_SORTED];
};

RF_GUARDED static int compare(const void *a, uint64_t a_size, const void *b, uint64_t b_size)
{
    uint64_t size = a_size < b_size ? a_size : b_size;
    int      order = size == 0 ? 0 : memcmp(a, b, size);
    return order != 0 ? order : (a_size > b_size) - (a_size < b_size);
}

/* Writes to the result if the bytes fit. */
RF_GUARDED static void write_at(struct collector *self, uint64_t at, const void *data,
                                uint64_t size)
{
    if (size != 0 && at + size <= self->batch->capacity) {
        memcpy(self->result->bytes + at, data, size);
    }
}

RF_GUARDED static void append_term(struct collector *self, const void *data, uint64_t size)
{
    const uint8_t header[2] = {(uint8_t)size, (uint8_t)(size >> 8)};
    write_at(self, self->used, header, sizeof(header));
    write_at(self, self->used + sizeof(header), data, size);
    self->used += sizeof(header) + size;
}

/* ---- Callbacks ---------------------------------------------------------------------------- */

RF_GUARDED static void take_any_term(struct rf_index_out *out, const void *data, uint64_t size)
{
    struct collector *self = (struct collector *)out;
    size = size < RF_TERM_SORTED ? size : RF_TERM_SORTED;
    self->cost += self->entry_cost + size;
    if (self->cost <= RF_TERMS_BYTES_MAX) {
        append_term(self, data, size);
    }
}

/* The whole term decides whether it is in the range. Truncation keeps the order, so the best truncated term is that of the best whole one. */
RF_GUARDED static void take_first_term(struct rf_index_out *out, const void *data, uint64_t size)
{
    struct collector           *self = (struct collector *)out;
    const struct rf_term_range *range = &self->batch->first_in;
    if (compare(data, size, range->low.data, range->low.size) < 0 ||
        (range->high.size != 0 && compare(data, size, range->high.data, range->high.size) >= 0)) {
        return;
    }
    size = size < RF_TERM_SORTED ? size : RF_TERM_SORTED;
    int order = self->has_best ? compare(data, size, self->best, self->best_size) : 0;
    if (!self->has_best || (self->batch->reverse != 0 ? order > 0 : order < 0)) {
        self->has_best = true;
        self->best_size = size;
        if (size != 0) {
            memcpy(self->best, data, size);
        }
    }
}

RF_GUARDED static void refuse_term(struct rf_index_out *, const void *, uint64_t)
{
    GIVE_UP("it called rf_term(), which is only for `terms`");
}

RF_GUARDED static void take_range(struct rf_index_out *out, const void *low, uint64_t low_size,
                                  const void *high, uint64_t high_size, uint32_t end)
{
    struct collector       *self = (struct collector *)out;
    struct rf_index_result *result = self->result;
    result->n_matches++;
    result->end = end;
    result->low_size = low_size;
    result->high_size = high_size;
    if (low_size <= RF_BOUND_MAX && high_size <= RF_BOUND_MAX) {
        write_at(self, 0, low, low_size);
        write_at(self, low_size, high, high_size);
    }
}

RF_GUARDED static void refuse_range(struct rf_index_out *, const void *, uint64_t, const void *,
                                    uint64_t, uint32_t)
{
    GIVE_UP("it called an rf_match function, which is only for `query`");
}

/* ---- Calls -------------------------------------------------------------------------------- */

/* Calls the plugin for one item. Nothing that the previous item has left is visible, so that an item's terms do not depend on its batch. */
RF_GUARDED static int32_t call_plugin(struct collector *self, const struct rf_index_batch *batch,
                                      struct rf_index_result *result, uint32_t number,
                                      bool is_query)
{
    const struct rf_index_ops  *ops = batch->use->ops;
    const struct rf_index_item *item = &batch->items[number];
    const struct rf_index_in    in = {.size = sizeof(in),
                                      .options = batch->use->options,
                                      .key = {item->key.data, item->key.size},
                                      .value = {item->value.data, item->value.size},
                                      .arena = &rf_plugin_arena};
    self->out.size = sizeof(self->out);
    self->out.reserved = 0;
    self->out.term = is_query                   ? refuse_term
                     : batch->has_first_in != 0 ? take_first_term
                                                : take_any_term;
    self->out.range = is_query ? take_range : refuse_range;
    memset(&self->out.error, 0, sizeof(self->out.error));
    self->batch = batch;
    self->result = result;
    self->entry_cost = item->key.size + RF_TERM_OVERHEAD;
    self->cost = 0;
    self->has_best = false;
    rf_thread_arena_empty();
    int32_t rc = is_query ? ops->query(&in, &self->out) : ops->terms(&in, &self->out);
    if (rc != RF_OK) {
        result->error = self->out.error;
    }
    return rc;
}

RF_GUARDED int32_t rf_index_batch_terms(const struct rf_index_batch *batch,
                                        struct rf_index_result      *result)
{
    struct collector self;
    self.used = 0;
    for (uint32_t i = 0; i < batch->n_items; i++) {
        uint64_t start = self.used;
        uint32_t header = 0;
        self.used += sizeof(header);
        int32_t rc = call_plugin(&self, batch, result, i, false);
        if (rc != RF_OK) {
            return rc;
        }
        if (self.has_best) {
            append_term(&self, self.best, self.best_size);
        }
        header = (uint32_t)(self.used - start - sizeof(header));
        if (self.cost > RF_TERMS_BYTES_MAX) {
            header = RF_INDEX_TOO_LARGE;
            self.used = start + sizeof(header);
        }
        if (self.used > batch->capacity) {
            result->needed = (uint32_t)(self.used - start);
            break;
        }
        write_at(&self, start, &header, sizeof(header));
        result->n_done = i + 1;
    }
    return RF_OK;
}

RF_GUARDED int32_t rf_index_batch_query(const struct rf_index_batch *batch,
                                        struct rf_index_result      *result)
{
    struct collector self;
    return call_plugin(&self, batch, result, 0, true);
}
