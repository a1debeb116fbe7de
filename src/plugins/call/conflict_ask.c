#include "plugins/call/conflict_ask.h"

#include "base/assert.h"
#include "base/mem.h"
#include "plugins/call/arena.h"

#define ROOM_MIN 256u /* bytes for an answer, besides the size of what the plugin gets */

struct question {
    struct rf_plugin_use  *use;
    enum rf_operation      operation;
    struct rf_conflict_in *in;
};

void rf_conflict_reply_fini(struct rf_conflict_reply *reply)
{
    rf_mem_free(reply->keeps);
    rf_blob_drop(reply->value);
}

static enum rf_store_status blame(const struct question *question, const char *why)
{
    rf_guard_blame_call(question->use, question->operation, question->in, why);
    return RF_STORE_PLUGIN_FAILED;
}

/* The plugin did not return RF_OK. Clients can only be refused when they write. */
static enum rf_store_status take_refusal(const struct question *question, int32_t rc,
                                         struct rf_error *error, struct rf_conflict_reply *reply)
{
    bool writes = question->operation == RF_OP_CHANGE || (question->in->flags & RF_WRITING) != 0;
    const char *last = &error->text[sizeof(error->text) - 1]; /* see rf_refuse_for */
    reply->reason = last[-1] == 0 ? (uint8_t)*last : 0;
    error->text[sizeof(error->text) - 1] = 0;
    if (rc == RF_TOO_MANY && writes) {
        return RF_STORE_TOO_MANY;
    }
    reply->is_refused = rc == RF_REFUSED && question->operation == RF_OP_UPDATE;
    if (reply->is_refused ||
        (rc == RF_BAD_VALUE && (writes || question->operation == RF_OP_UPDATE))) {
        reply->value = rf_blob_copy(rf_slice_str(error->text));
        return reply->value == NULL ? RF_STORE_FAILED : RF_STORE_BAD_VALUE;
    }
    if (rc == RF_NEEDS_ALL && question->operation == RF_OP_CHANGE &&
        (question->in->flags & RF_SEES_ALL) == 0) {
        return RF_STORE_NEEDS_ALL;
    }
    return blame(question, error->text[0] != 0 ? error->text : "it failed without giving a reason");
}

static enum rf_store_status take_kept(const struct question *question, const uint32_t *kept,
                                      uint32_t n_kept, struct rf_conflict_reply *reply)
{
    uint32_t n = question->in->n_values;
    if (n_kept == 0 || n_kept > n) {
        return blame(question,
                     n_kept == 0 ? "no value survives" : "more values survive than exist");
    }
    reply->keeps = RF_NEW_ARRAY(bool, n);
    if (reply->keeps == NULL) {
        return RF_STORE_FAILED;
    }
    for (uint32_t i = 0; i < n_kept; i++) {
        uint32_t number = kept[i];
        if (number >= n || reply->keeps[number]) {
            return blame(question, "a survivor does not exist, or is named twice");
        }
        reply->keeps[number] = true;
    }
    reply->n_kept = n_kept;
    return RF_STORE_FOUND;
}

/* What `update` has answered besides a value. */
static enum rf_store_status take_fate(const struct question        *question,
                                      const struct rf_conflict_out *out, bool has_value,
                                      struct rf_conflict_reply *reply)
{
    reply->removes = out->removes != 0;
    reply->ttl_s = out->ttl_s;
    if (reply->removes && has_value) {
        return blame(question, "it gave a new value, and removes the item");
    }
    return reply->ttl_s > RF_TTL_MAX_S ? blame(question, "its ttl_s is more than ten years")
                                       : RF_STORE_FOUND;
}

/* Calls the plugin once. @param capacity bytes for a new value. *ret_again: that is too little, and was raised. */
static enum rf_store_status ask_once(struct question *question, uint64_t *capacity, bool *ret_again,
                                     struct rf_conflict_reply *reply)
{
    uint32_t                n = question->in->n_values;
    struct rf_conflict_out *out =
        rf_guard_memory(sizeof(*out) + (size_t)n * (64 + sizeof(uint32_t)) + *capacity);
    if (out == NULL) {
        return RF_STORE_FAILED;
    }
    uint8_t  *scratch = (uint8_t *)(out + 1);
    uint32_t *kept = (uint32_t *)(void *)(scratch + (size_t)n * 64);
    uint8_t  *buffer = (uint8_t *)(kept + n);
    int32_t   rc = RF_FAILED;
    question->in->scratch = scratch;
    question->in->arena = &rf_plugin_arena;
    *out = (struct rf_conflict_out){
        .size = sizeof(*out), .kept = kept, .buffer = buffer, .capacity = *capacity};
    enum rf_call call = rf_guard_call(question->use, question->operation,
                                      rf_guard_function(question->use->ops, question->operation),
                                      question->in, out, &rc);
    if (call != RF_CALL_OK) {
        return call == RF_CALL_OFF ? RF_STORE_PLUGIN_OFF : RF_STORE_PLUGIN_FAILED;
    }
    /* The plugin may have changed every field: each is read once, and of the pointers none. */
    uint64_t put = out->put;
    uint32_t n_kept = out->n_kept;
    bool     has_value = out->has_value != 0;
    if (rc != RF_OK) {
        return take_refusal(question, rc, &out->error, reply);
    }
    if (question->operation == RF_OP_UPDATE) {
        enum rf_store_status status = take_fate(question, out, has_value, reply);
        if (status != RF_STORE_FOUND || !has_value) {
            return status;
        }
    }
    if (!has_value && question->operation == RF_OP_MERGE) {
        return take_kept(question, kept, n_kept, reply);
    }
    if (!has_value || n_kept != 0 || put > RF_VALUE_MAX) {
        return blame(question, !has_value    ? "it gave no value"
                               : n_kept != 0 ? "it gave a new value, and kept old ones"
                                             : "its value is too large");
    }
    *ret_again = put > *capacity;
    if (*ret_again) {
        *capacity = put;
        return RF_STORE_FOUND;
    }
    reply->value = rf_blob_copy(rf_slice(buffer, put));
    return reply->value == NULL ? RF_STORE_FAILED : RF_STORE_FOUND;
}

enum rf_store_status rf_conflict_ask(struct rf_plugin_use *use, enum rf_operation operation,
                                     struct rf_conflict_in *in, struct rf_conflict_reply *ret_reply)
{
    struct question question = {use, operation, in};
    uint64_t        capacity = ROOM_MIN + in->sent.size;
    bool            again = false;
    rf_assert(operation == RF_OP_MERGE || operation == RF_OP_CHANGE || operation == RF_OP_SHOW ||
              operation == RF_OP_UPDATE);
    *ret_reply = (struct rf_conflict_reply){0};
    for (uint32_t i = 0; i < in->n_values; i++) {
        capacity += in->values[i].bytes.size;
    }
    enum rf_store_status status = ask_once(&question, &capacity, &again, ret_reply);
    if (again) {
        status = ask_once(&question, &capacity, &again, ret_reply);
        return again ? blame(&question, "its result differs from call to call") : status;
    }
    return status;
}

enum rf_store_status rf_conflict_ask_for_one(struct rf_plugin_use *use, struct rf_conflict_in *in,
                                             struct rf_conflict_reply *ret_reply)
{
    enum rf_store_status status = rf_conflict_ask(use, RF_OP_MERGE, in, ret_reply);
    if (status == RF_STORE_FOUND && ret_reply->value == NULL && ret_reply->n_kept != 1) {
        return blame(&(struct question){use, RF_OP_MERGE, in},
                     "a plugin with RF_MERGES left several values");
    }
    return status;
}
