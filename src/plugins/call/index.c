#include "plugins/call/index.h"

#include <stdio.h>

#include "base/log.h"
#include "plugins/call/index_batch.h"

#define BATCH_BYTES (32u << 10) /* of keys and values; a larger item is a batch by itself */
#define BATCH_ITEMS 64u         /* so that tiny items do not add up to a slow call */
/* The result memory is zeroed for each call, so it starts small. It grows when the terms of an item do not fit. */
#define CAPACITY_MIN 1024u
#define CAPACITY_PER_ITEM 64u
#define KEY_SHOWN 256u /* bytes of a key in the log */

static const char *text_of(struct rf_error *error)
{
    error->text[sizeof(error->text) - 1] = 0;
    return error->text[0] != 0 ? error->text : "it failed without giving a reason";
}

static enum rf_call call_guard(struct rf_plugin_use *use, enum rf_operation operation,
                               const struct rf_index_batch *batch,
                               struct rf_index_result **ret_result, int32_t *ret_rc)
{
    *ret_result = rf_guard_memory(sizeof(**ret_result) + batch->capacity);
    return *ret_result == NULL
               ? RF_CALL_OFF
               : rf_guard_call(use, operation, rf_guard_function(use->ops, operation), batch,
                               *ret_result, ret_rc);
}

/* ---- Terms -------------------------------------------------------------------------------- */

struct progress {
    const struct rf_terms_call *call;
    uint32_t                    next;     /* the first item whose terms have not been delivered */
    uint32_t                    capacity; /* for results, besides CAPACITY_PER_ITEM */
    uint32_t                    n_failed;
    char                        why[RF_REASON_SIZE]; /* of the last failed batch */
};

enum outcome { BATCH_OK, BATCH_FAILED, BATCH_PLUGIN_OFF };

/* Takes the terms of the next item from a result. Returns false if they do not lie within it. */
static bool read_terms(struct rf_slice *rest, struct rf_terms *ret_terms)
{
    uint32_t header = 0;
    if (rest->size < sizeof(header)) {
        return false;
    }
    memcpy(&header, rest->data, sizeof(header));
    size_t size = header == RF_INDEX_TOO_LARGE ? 0 : header;
    if (size > rest->size - sizeof(header)) {
        return false;
    }
    *ret_terms = (struct rf_terms){header == RF_INDEX_TOO_LARGE ? RF_TERMS_TOO_LARGE : RF_TERMS_OK,
                                   rf_slice(rest->data + sizeof(header), size)};
    *rest = rf_slice(rest->data + sizeof(header) + size, rest->size - sizeof(header) - size);
    return true;
}

/* Can this be the truncated form of a term in the range? */
static bool may_be_in(const struct rf_term_range *range, struct rf_slice term)
{
    size_t low_size = range->low.size < RF_TERM_SORTED ? range->low.size : RF_TERM_SORTED;
    return rf_slice_cmp(term, rf_slice(range->low.data, low_size)) >= 0 &&
           (range->high.size == 0 || rf_slice_cmp(term, range->high) < 0);
}

static bool are_terms_valid(const struct rf_index_batch *batch, size_t key_size,
                            struct rf_terms terms)
{
    uint64_t cost = 0;
    if (terms.status == RF_TERMS_TOO_LARGE) {
        return batch->has_first_in == 0;
    }
    while (terms.encoded.size >= 2) {
        const uint8_t  *at = terms.encoded.data;
        size_t          size = (size_t)(at[0] | at[1] << 8);
        struct rf_slice term;
        if (size > RF_TERM_SORTED || size > terms.encoded.size - 2 ||
            !rf_terms_next(&terms, &term) ||
            (batch->has_first_in != 0 && (cost != 0 || !may_be_in(&batch->first_in, term)))) {
            return false;
        }
        cost += size + key_size + RF_TERM_OVERHEAD;
    }
    return terms.encoded.size == 0 && cost <= RF_TERMS_BYTES_MAX;
}

static bool is_result_valid(const struct rf_index_batch  *batch,
                            const struct rf_index_result *result)
{
    struct rf_slice rest = rf_slice(result->bytes, batch->capacity);
    if (result->n_done > batch->n_items || result->needed > RF_TERMS_BYTES_MAX ||
        (result->n_done == 0 && result->needed <= batch->capacity)) {
        return false;
    }
    for (uint32_t i = 0; i < result->n_done; i++) {
        struct rf_terms terms;
        if (!read_terms(&rest, &terms) ||
            !are_terms_valid(batch, batch->items[i].key.size, terms)) {
            return false;
        }
    }
    return true;
}

/* Returns the next batch, of at most `most` items. */
static struct rf_index_batch next_batch(const struct progress *progress, uint32_t most)
{
    const struct rf_terms_call *call = progress->call;
    struct rf_index_batch       batch = {.use = call->plugin,
                                         .items = call->items + progress->next,
                                         .has_first_in = call->first_in != NULL,
                                         .reverse = call->reverse,
                                         .in_background = call->in_background};
    if (call->first_in != NULL) {
        batch.first_in = *call->first_in;
    }
    while (batch.n_items < most && progress->next + batch.n_items < call->n_items) {
        size_t size = batch.items[batch.n_items].key.size + batch.items[batch.n_items].value.size;
        if (batch.n_items != 0 && batch.size_bytes + size > BATCH_BYTES) {
            break;
        }
        batch.size_bytes += size;
        batch.n_items++;
    }
    batch.capacity = progress->capacity + batch.n_items * CAPACITY_PER_ITEM;
    return batch;
}

/* Delivers the terms of as many items as fit into the result memory, and enlarges it if that was not all. A failure is counted only if the
 * batch has one item. */
static enum outcome run_batch(struct progress *progress, const struct rf_index_batch *batch)
{
    const struct rf_terms_call *call = progress->call;
    struct rf_index_result     *result = NULL;
    int32_t                     rc = RF_FAILED;
    enum rf_call                how = call_guard(call->plugin, RF_OP_TERMS, batch, &result, &rc);
    if (how == RF_CALL_OFF) {
        return BATCH_PLUGIN_OFF;
    }
    if (how != RF_CALL_OK || rc != RF_OK || !is_result_valid(batch, result)) {
        snprintf(progress->why, sizeof(progress->why), "%s",
                 how != RF_CALL_OK ? rf_guard_reason()
                 : rc != RF_OK     ? text_of(&result->error)
                                   : "it has overwritten the memory that holds its terms");
        if (how == RF_CALL_OK && batch->n_items == 1) {
            rf_guard_blame_call(call->plugin, RF_OP_TERMS, batch, progress->why);
        }
        return BATCH_FAILED;
    }
    struct rf_slice rest = rf_slice(result->bytes, batch->capacity);
    struct rf_terms terms;
    for (uint32_t i = 0; i < result->n_done && read_terms(&rest, &terms); i++) {
        call->take(call->user, progress->next++, terms);
    }
    if (result->n_done < batch->n_items) {
        uint32_t larger =
            2 * batch->capacity > result->needed ? 2 * batch->capacity : result->needed;
        progress->capacity = larger < RF_TERMS_BYTES_MAX ? larger : RF_TERMS_BYTES_MAX;
    }
    return BATCH_OK;
}

/* Logs the key of the next item, percent-encoded as in a URL, and reports the item as failed. */
static void fail_item(struct progress *progress)
{
    const struct rf_terms_call *call = progress->call;
    struct rf_slice             key = call->items[progress->next].key;
    char                        text[3 * KEY_SHOWN + 1] = "";
    for (size_t i = 0, at = 0; i < key.size && i < KEY_SHOWN; i++) {
        uint8_t byte = key.data[i];
        bool    is_plain = byte > ' ' && byte < 0x7f && strchr("%\"\\", byte) == NULL;
        at += (size_t)snprintf(text + at, sizeof(text) - at, is_plain ? "%c" : "%%%02X", byte);
    }
    rf_log(RF_LOG_WARN, "index_item_failed",
           "plugin=%s table=%s key=\"%s%s\" why=\"%s\" text=\"the item cannot be indexed; fix the "
           "plugin and reload it\"",
           call->plugin->plugin, call->plugin->table, text, key.size > KEY_SHOWN ? "..." : "",
           progress->why);
    progress->n_failed++;
    call->take(call->user, progress->next++, (struct rf_terms){.status = RF_TERMS_FAILED});
}

/* Repeats a failed batch one item at a time, to find the cause. The plugin may have overwritten any record of how far it came. Returns false
 * if the plugin cannot be called. */
static bool repeat_singly(struct progress *progress, uint32_t n_items)
{
    uint32_t end = progress->next + n_items, n_failed = progress->n_failed;
    while (progress->next < end) {
        struct rf_index_batch batch = next_batch(progress, 1);
        enum outcome          outcome = run_batch(progress, &batch);
        if (outcome == BATCH_PLUGIN_OFF) {
            return false;
        }
        if (outcome == BATCH_FAILED) {
            fail_item(progress);
        }
    }
    /* Without this, a plugin that is too slow for any whole batch could delay requests forever. */
    if (progress->n_failed == n_failed && !progress->call->in_background) {
        rf_guard_blame(progress->call->plugin, RF_OP_TERMS, progress->why);
    }
    return true;
}

bool rf_index_call_terms(const struct rf_terms_call *call)
{
    struct progress progress = {.call = call, .capacity = CAPACITY_MIN};
    while (progress.next < call->n_items) {
        struct rf_index_batch batch = next_batch(&progress, BATCH_ITEMS);
        enum outcome          outcome = run_batch(&progress, &batch);
        if (outcome == BATCH_FAILED && batch.n_items == 1) {
            fail_item(&progress);
        } else if (outcome == BATCH_PLUGIN_OFF ||
                   (outcome == BATCH_FAILED && !repeat_singly(&progress, batch.n_items))) {
            return false;
        }
    }
    return true;
}

/* ---- Queries ------------------------------------------------------------------------------ */

static struct rf_result explain(enum rf_rc rc, const char *text, char ret_why[RF_REASON_SIZE])
{
    snprintf(ret_why, RF_REASON_SIZE, "%s", text);
    return rf_result(rc);
}

/* Converts the plugin's bounds into a half-open range. */
static struct rf_result make_range(struct rf_slice low, struct rf_slice high, uint32_t end,
                                   struct rf_buf *bounds, struct rf_term_range *ret_range)
{
    if (end == RF_BELOW_HIGH && high.size == 0) { /* nothing matches, but this would be no bound */
        low = high = rf_slice("", 1);
    }
    while (end == RF_HIGH_PREFIX && high.size != 0 && high.data[high.size - 1] == 0xff) {
        high.size--;
    }
    rf_buf_set(bounds, low);
    rf_buf_append_slice(bounds, high);
    rf_buf_append(bounds, "", 1);
    if (bounds->failed) {
        return rf_result(RF_NO_MEMORY);
    }
    if (end == RF_HIGH_PREFIX && high.size != 0) {
        bounds->data[low.size + high.size - 1]++;
    }
    *ret_range = (struct rf_term_range){
        rf_slice(bounds->data, low.size),
        rf_slice(bounds->data + low.size, high.size + (end == RF_UP_TO_HIGH))};
    return rf_result(RF_OK);
}

/* Returns the rule that the result of `query` breaks, or NULL. */
static const char *find_query_fault(int32_t rc, struct rf_index_result *result)
{
    return rc != RF_OK ? text_of(&result->error)
           : result->n_matches != 1
               ? "it must call exactly one rf_match function, or return RF_BAD_VALUE"
           : result->end > RF_HIGH_PREFIX ? "the end of its range is not an rf_range_end"
                                          : NULL;
}

struct rf_result rf_index_call_query(struct rf_plugin_use *plugin, struct rf_slice where,
                                     struct rf_buf *bounds, struct rf_term_range *ret_range,
                                     char ret_why[RF_REASON_SIZE])
{
    struct rf_index_item  item = {rf_slice_str(""), where};
    struct rf_index_batch batch = {.use = plugin,
                                   .items = &item,
                                   .n_items = 1,
                                   .capacity = CAPACITY_MIN,
                                   .size_bytes = where.size};
    for (;; batch.capacity = 2 * RF_BOUND_MAX) { /* the second attempt has room for any bounds */
        struct rf_index_result *result = NULL;
        int32_t                 rc = RF_FAILED;
        enum rf_call            how = call_guard(plugin, RF_OP_QUERY, &batch, &result, &rc);
        if (result == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        if (how != RF_CALL_OK) {
            return explain(RF_INDEX_PLUGIN_FAILED,
                           how == RF_CALL_OFF ? "it is disabled, or is backing off after a failure"
                                              : rf_guard_reason(),
                           ret_why);
        }
        if (rc == RF_BAD_VALUE) {
            return explain(RF_BAD_INDEX_QUERY, text_of(&result->error), ret_why);
        }
        const char *fault = find_query_fault(rc, result);
        if (fault != NULL) {
            rf_guard_blame_call(plugin, RF_OP_QUERY, &batch, fault);
            return explain(RF_INDEX_PLUGIN_FAILED, fault, ret_why);
        }
        /* Not a failure of the plugin, or any client could get it disabled with long queries. */
        if (result->low_size > RF_BOUND_MAX || result->high_size > RF_BOUND_MAX) {
            return explain(RF_BAD_INDEX_QUERY, "a bound of the query is longer than 64 KiB",
                           ret_why);
        }
        if (result->low_size + result->high_size <= batch.capacity) {
            return make_range(rf_slice(result->bytes, result->low_size),
                              rf_slice(result->bytes + result->low_size, result->high_size),
                              result->end, bounds, ret_range);
        }
    }
}
