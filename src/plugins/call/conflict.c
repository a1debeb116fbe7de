#include "plugins/call/conflict.h"

#include "base/assert.h"
#include "base/mem.h"
#include "plugins/call/conflict_ask.h"

/* ---- What plugins get --------------------------------------------------------------------- */

static struct rf_conflict_in input_of(const struct rf_plugin_use *use, struct rf_slice key,
                                      const struct rf_value *values, uint32_t n_values,
                                      uint32_t flags)
{
    return (struct rf_conflict_in){.size = sizeof(struct rf_conflict_in),
                                   .value_size = sizeof(struct rf_value),
                                   .options = use->options,
                                   .values = values,
                                   .n_values = n_values,
                                   .flags = flags,
                                   .key = {key.data, key.size}};
}

static struct rf_value value_of(const struct rf_set_value *value)
{
    return (struct rf_value){.bytes = {value->bytes.data, value->bytes.size},
                             .dot = {value->dot.hlc, value->dot.writer},
                             .expiry_ms = value->expiry_ms};
}

/* The values of a row as plugins get them, with room for one more. NULL: no memory. */
static struct rf_value *values_of(const struct rf_row *row, uint32_t *ret_n)
{
    struct rf_set set;
    if (!rf_ok(rf_set_open(row, &set))) {
        return NULL;
    }
    struct rf_value *values = RF_NEW_ARRAY(struct rf_value, (size_t)set.n_values + 1);
    for (uint32_t i = 0; values != NULL && i < set.n_values; i++) {
        struct rf_set_value value = rf_set_value_at(&set, i);
        values[i] = value_of(&value);
    }
    *ret_n = set.n_values;
    return values;
}

/* ---- Writes ------------------------------------------------------------------------------- */

static bool has_capability(const struct rf_plugin_use *use, uint64_t capability)
{
    const struct rf_conflict_ops *ops = use == NULL ? NULL : use->ops;
    return ops != NULL && (ops->capabilities & capability) != 0;
}

bool rf_conflict_keeps_siblings(const struct rf_plugin_use *use)
{
    return use != NULL && !has_capability(use, RF_LATEST_WINS);
}

bool rf_conflict_merges(const struct rf_plugin_use *use)
{
    return has_capability(use, RF_MERGES);
}

bool rf_conflict_has_update(const struct rf_plugin_use *use)
{
    const struct rf_conflict_ops *ops = use == NULL ? NULL : use->ops;
    return ops != NULL && ops->update != NULL;
}

enum rf_store_status rf_conflict_patch(struct rf_plugin_use *use, const struct rf_row *sent,
                                       bool is_merge_patch, const struct rf_set_value *present,
                                       uint64_t now_ms, struct rf_conflict_reply *ret_reply)
{
    struct rf_value       value = present != NULL ? value_of(present) : (struct rf_value){0};
    struct rf_conflict_in in = input_of(use, sent->key, &value, present != NULL, RF_SEES_ALL);
    in.sent = (struct rf_bytes){sent->value.data, sent->value.size};
    in.now_ms = now_ms;
    in.flags |= is_merge_patch ? RF_MERGE_PATCH : 0;
    return rf_conflict_ask(use, RF_OP_UPDATE, &in, ret_reply);
}

static enum rf_store_status write_set(const struct rf_row *row, const struct rf_set_write *write,
                                      struct rf_row *ret_row)
{
    struct rf_result written = rf_set_write(row, write, ret_row);
    return rf_ok(written)               ? RF_STORE_UPDATED
           : written.rc == RF_TOO_LARGE ? RF_STORE_TOO_MANY
                                        : RF_STORE_FAILED;
}

/* A merged value expires when the last of its parts would: a short life of one write deletes no other one.
 * @param expiry_ms of one more part; 0: never */
static uint64_t last_expiry(const struct rf_value *parts, uint32_t n, uint64_t expiry_ms)
{
    for (uint32_t i = 0; i < n; i++) {
        bool later = parts[i].expiry_ms - 1 > expiry_ms - 1; /* 0 becomes the latest */
        expiry_ms = later ? parts[i].expiry_ms : expiry_ms;
    }
    return expiry_ms;
}

/* The plugin has put one value for all that the row has, and for the write. */
static enum rf_store_status write_merged(const struct rf_row *row, struct rf_set_write write,
                                         struct rf_slice value, uint64_t expiry_ms,
                                         struct rf_row *ret_row)
{
    write.value = value;
    write.expiry_ms = expiry_ms;
    write.replaces_all = true;
    return write_set(row, &write, ret_row);
}

/* The text of a refusal becomes the value of a whole row of the key: only such a row reaches a coordinator on another node. */
static enum rf_store_status return_text(enum rf_store_status status, struct rf_slice key,
                                        const struct rf_conflict_reply *reply,
                                        struct rf_row                  *ret_row)
{
    if (status != RF_STORE_BAD_VALUE) {
        return status;
    }
    const struct rf_row text = {
        .version = {1, 1}, .key = key, .value = rf_slice(reply->value->data, reply->value->size)};
    return rf_ok(rf_row_copy(&text, ret_row)) ? status : RF_STORE_FAILED;
}

/* The siblings that the write leaves are shown to the plugin. Switched off, all of them stay; also when the latest write wins
 * on this node: the table is being changed, and the others keep siblings already. */
static enum rf_store_status write_sibling(struct rf_plugin_use *use, const struct rf_row *row,
                                          const struct rf_set_write *write, struct rf_row *ret_row)
{
    struct rf_row            after;
    struct rf_conflict_reply reply = {0};
    uint32_t                 n = 0;
    enum rf_store_status     status = write_set(row, write, &after);
    if (status != RF_STORE_UPDATED) {
        return status;
    }
    struct rf_value *values = values_of(&after, &n);
    if (values == NULL || write->is_delete || n < 2 || use == NULL ||
        has_capability(use, RF_LATEST_WINS)) {
        rf_mem_free(values);
        *ret_row = after;
        return RF_STORE_UPDATED;
    }
    struct rf_conflict_in in = input_of(use, row->key, values, n, RF_WRITING);
    status = rf_conflict_ask(use, RF_OP_MERGE, &in, &reply);
    if (status == RF_STORE_PLUGIN_OFF) {
        *ret_row = after;
        after.blob = NULL;
        status = RF_STORE_UPDATED;
    } else if (status != RF_STORE_FOUND) {
        status = return_text(status, row->key, &reply, ret_row);
    } else if (reply.value != NULL) {
        status = write_merged(row, *write, rf_slice(reply.value->data, reply.value->size),
                              last_expiry(values, n, write->expiry_ms), ret_row);
    } else {
        status =
            rf_ok(rf_set_keep(&after, reply.keeps, ret_row)) ? RF_STORE_UPDATED : RF_STORE_FAILED;
    }
    rf_blob_drop(after.blob);
    rf_mem_free(values);
    rf_conflict_reply_fini(&reply);
    return status;
}

/* Merges n values into *value, which borrows `values` or the reply. */
static enum rf_store_status merge_to_one(struct rf_plugin_use *use, struct rf_slice key,
                                         const struct rf_value *values, uint32_t n, uint32_t flags,
                                         struct rf_conflict_reply *reply, struct rf_value *value)
{
    *value = values[n - 1];
    if (n == 1) {
        return RF_STORE_FOUND;
    }
    struct rf_conflict_in in = input_of(use, key, values, n, flags);
    enum rf_store_status  status = rf_conflict_ask_for_one(use, &in, reply);
    if (status != RF_STORE_FOUND) {
        return status;
    }
    for (uint32_t i = 0; i < n && reply->value == NULL; i++) {
        *value = reply->keeps[i] ? values[i] : *value;
    }
    if (reply->value != NULL) {
        value->bytes = (struct rf_bytes){reply->value->data, reply->value->size};
    }
    return RF_STORE_FOUND;
}

/* The value of a merging plugin contains all that the owner has, and the write. */
static enum rf_store_status write_change(struct rf_plugin_use *use, const struct rf_row *row,
                                         const struct rf_set_write *write, bool sees_all,
                                         struct rf_row *ret_row)
{
    const struct rf_conflict_ops *ops = use->ops;
    struct rf_conflict_reply      merged = {0}, changed = {0};
    struct rf_value               value;
    uint32_t                      n = 0, flags = sees_all ? RF_SEES_ALL : 0;
    struct rf_value              *values = values_of(row, &n);
    enum rf_store_status          status = values == NULL ? RF_STORE_FAILED : RF_STORE_FOUND;
    if (status == RF_STORE_FOUND && ops->change == NULL) {
        struct rf_set_value sent = {write->dot, write->expiry_ms, write->value};
        values[n++] = value_of(&sent);
    }
    if (status == RF_STORE_FOUND && n != 0) {
        status = merge_to_one(use, row->key, values, n,
                              ops->change == NULL ? flags | RF_WRITING : flags, &merged, &value);
    }
    if (status == RF_STORE_FOUND && ops->change != NULL) {
        struct rf_conflict_in in = input_of(use, row->key, n == 0 ? NULL : &value, n != 0, flags);
        in.sent = (struct rf_bytes){write->value.data, write->value.size};
        in.dot = (struct rf_dot){write->dot.hlc, write->dot.writer};
        status = rf_conflict_ask(use, RF_OP_CHANGE, &in, &changed);
        if (status == RF_STORE_FOUND) {
            value.bytes = (struct rf_bytes){changed.value->data, changed.value->size};
        }
    }
    if (status == RF_STORE_FOUND) {
        struct rf_set_write all = *write;
        all.context = rf_slice(NULL, 0); /* the owner may lack what the client has seen */
        status = write_merged(row, all, rf_slice(value.bytes.data, value.bytes.size),
                              last_expiry(values, n, write->expiry_ms), ret_row);
    } else {
        status = return_text(status, row->key, changed.value != NULL ? &changed : &merged, ret_row);
    }
    rf_mem_free(values);
    rf_conflict_reply_fini(&merged);
    rf_conflict_reply_fini(&changed);
    return status;
}

enum rf_store_status rf_conflict_update(struct rf_plugin_use *use, const struct rf_row *row,
                                        const struct rf_set_write *write, bool sees_all,
                                        uint64_t now_ms, struct rf_row *ret_row)
{
    struct rf_row now;
    rf_assert(!write->replaces_all);
    if (!rf_ok(rf_set_drop_expired(row, now_ms, &now))) {
        return RF_STORE_FAILED;
    }
    enum rf_store_status status = rf_conflict_merges(use) && !write->is_delete
                                      ? write_change(use, &now, write, sees_all, ret_row)
                                      : write_sibling(use, &now, write, ret_row);
    rf_blob_drop(now.blob);
    return status;
}

/* ---- Reads -------------------------------------------------------------------------------- */

void rf_shown_values_fini(struct rf_shown_values *values)
{
    for (uint32_t i = 0; i < values->n; i++) {
        rf_blob_drop(values->list[i].blob);
    }
    rf_mem_free(values->list);
    *values = (struct rf_shown_values){0};
}

static bool has_bytes(const struct rf_shown_values *values, struct rf_slice bytes)
{
    bool found = false;
    for (uint32_t i = 0; i < values->n; i++) {
        found = found || rf_slice_eq(values->list[i].value.bytes, bytes);
    }
    return found;
}

/* The values that have not expired, equal ones once: a client may have repeated its write at another owner. */
static enum rf_store_status take_values(const struct rf_row *row, uint64_t now_ms,
                                        struct rf_shown_values *values)
{
    struct rf_set set;
    if (!rf_ok(rf_set_open(row, &set))) {
        return RF_STORE_FAILED;
    }
    values->list = RF_NEW_ARRAY(struct rf_shown, (size_t)set.n_values + 1);
    if (values->list == NULL) {
        return RF_STORE_FAILED;
    }
    for (uint32_t i = 0; i < set.n_values; i++) {
        struct rf_set_value value = rf_set_value_at(&set, i);
        bool                lives = value.expiry_ms == 0 || value.expiry_ms > now_ms;
        if (lives && !has_bytes(values, value.bytes)) {
            values->list[values->n++].value = value;
        }
    }
    return values->n == 0 ? RF_STORE_ABSENT : RF_STORE_FOUND;
}

/* Keeps only the values that the plugin keeps, or its new one. */
static enum rf_store_status merge_shown(struct rf_plugin_use *use, struct rf_slice key,
                                        struct rf_shown_values *shown)
{
    struct rf_conflict_reply reply = {0};
    struct rf_value         *values = RF_NEW_ARRAY(struct rf_value, shown->n);
    if (values == NULL) {
        return RF_STORE_FAILED;
    }
    for (uint32_t i = 0; i < shown->n; i++) {
        values[i] = value_of(&shown->list[i].value);
    }
    struct rf_conflict_in in = input_of(use, key, values, shown->n, 0);
    enum rf_store_status  status = rf_conflict_ask(use, RF_OP_MERGE, &in, &reply);
    uint32_t              n = 0;
    for (uint32_t i = 0; i < shown->n && status == RF_STORE_FOUND && reply.value == NULL; i++) {
        shown->list[n] = shown->list[i];
        n += reply.keeps[i];
    }
    if (status == RF_STORE_FOUND && reply.value != NULL) {
        shown->list[0] = (struct rf_shown){shown->list[shown->n - 1].value, reply.value};
        shown->list[0].value.bytes = rf_slice(reply.value->data, reply.value->size);
        reply.value = NULL;
        n = 1;
    }
    shown->n = status == RF_STORE_FOUND ? n : shown->n;
    rf_mem_free(values);
    rf_conflict_reply_fini(&reply);
    return status;
}

/* Replaces the stored value by the one that clients get. */
static enum rf_store_status show_value(struct rf_plugin_use *use, struct rf_slice key,
                                       struct rf_shown *shown)
{
    struct rf_value          value = value_of(&shown->value);
    struct rf_conflict_reply reply = {0};
    struct rf_conflict_in    in = input_of(use, key, &value, 1, 0);
    enum rf_store_status     status = rf_conflict_ask(use, RF_OP_SHOW, &in, &reply);
    if (status == RF_STORE_FOUND) {
        rf_blob_drop(shown->blob);
        shown->blob = reply.value;
        shown->value.bytes = rf_slice(reply.value->data, reply.value->size);
        reply.value = NULL;
    }
    rf_conflict_reply_fini(&reply);
    return status;
}

enum rf_store_status rf_conflict_show(struct rf_plugin_use *use, const struct rf_row *row,
                                      uint64_t now_ms, struct rf_shown_values *ret_values)
{
    struct rf_shown_values        values = {0};
    const struct rf_conflict_ops *ops = use == NULL ? NULL : use->ops;
    enum rf_store_status          status = take_values(row, now_ms, &values);
    if (status == RF_STORE_FOUND && ops != NULL && values.n > 1) {
        status = merge_shown(use, row->key, &values);
    }
    for (uint32_t i = 0;
         i < values.n && status == RF_STORE_FOUND && ops != NULL && ops->show != NULL; i++) {
        status = show_value(use, row->key, &values.list[i]);
    }
    if (status == RF_STORE_PLUGIN_OFF && !rf_conflict_merges(use)) {
        status = RF_STORE_FOUND;
    }
    if (status != RF_STORE_FOUND) {
        rf_shown_values_fini(&values);
    }
    *ret_values = values;
    return status;
}
