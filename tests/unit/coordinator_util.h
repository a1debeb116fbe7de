/* A shard machine as its environment sees it: which nodes it asks, when it answers, and with what. The tests play all
 * other nodes. */
#ifndef RF_COORDINATOR_UTIL_H
#define RF_COORDINATOR_UTIL_H

#include "shard_util.h"

#define NODES 5u
#define TABLE 99u
#define SELF 0u /* number of the node */
#define ASKED_MAX 64u
#define TEXT_MAX 16u

/* A request of the machine to a node, including itself. */
struct asked {
    uint32_t          node; /* number */
    bool              write;
    bool              own_store; /* an operation on the machine's own store, not a message */
    bool              watched;
    uint64_t          id;
    uint64_t          table;
    struct rf_version version;
    uint64_t          expiry_ms;
    uint8_t           flags;
    char              value[TEXT_MAX];
};

struct bench {
    struct rf_shard     *shard;
    struct rf_view      *view;
    struct rf_time       now;
    uint64_t             wake_at_us;
    struct asked         asked[ASKED_MAX];
    uint32_t             n_asked;
    uint32_t             n_replies;
    struct rf_reply      reply; /* the last one, without the bytes of its row */
    char                 value[TEXT_MAX];
    enum rf_store_status answered;  /* the last answer as a replica */
    uint32_t             n_differs; /* reports that a node has another map */
    uint32_t             n_absent;
    uint32_t             n_changed; /* notices that a watched key may have changed … */
    uint64_t             changed;   /* … the token in the last one; UINT64_MAX: any */
    char                 key[TEXT_MAX];
};

/* ---- Driving the machine ------------------------------------------------------------------- */

static inline void keep_text(char text[TEXT_MAX], struct rf_slice value)
{
    assert_true(value.size < TEXT_MAX);
    memset(text, 0, TEXT_MAX);
    if (value.size != 0) {
        memcpy(text, value.data, value.size);
    }
}

static inline void note(struct bench *bench, struct asked what, const struct rf_row *row)
{
    assert_true(bench->n_asked < ASKED_MAX);
    what.version = row->version;
    what.expiry_ms = row->expiry_ms;
    what.flags = row->flags;
    bool hint = what.own_store && what.table == RF_TABLE_HINTS; /* its value is a whole row */
    keep_text(what.value, hint ? rf_slice(NULL, 0) : row->value);
    bench->asked[bench->n_asked++] = what;
    rf_blob_drop(row->blob);
}

static inline void take_effect(struct bench *bench, const struct rf_effect *effect)
{
    if (effect->kind == RF_FX_REPLY) {
        bench->n_replies++;
        bench->reply = effect->as.reply;
        keep_text(bench->value, effect->as.reply.row.value);
        rf_blob_drop(effect->as.reply.row.blob);
    } else if (effect->kind == RF_FX_STORE) {
        const struct rf_store_op *op = &effect->as.store;
        struct rf_row             row = {.blob = rf_store_op_blob(op)};
        if (op->kind == RF_STORE_APPLY) {
            row = op->as.apply.row;
        }
        note(bench,
             (struct asked){.node = SELF,
                            .write = op->kind == RF_STORE_APPLY,
                            .own_store = true,
                            .watched = op->kind == RF_STORE_READ && op->as.read.watch.wanted,
                            .id = op->tag,
                            .table = op->table},
             &row);
    } else if (effect->kind == RF_FX_DIFFERS) {
        bench->n_differs++;
    } else if (effect->kind == RF_FX_ABSENT) {
        bench->n_absent++;
    } else if (effect->kind == RF_FX_CHANGED) {
        bench->n_changed++;
        bench->changed = effect->as.changed.any ? UINT64_MAX : effect->as.changed.token;
    } else if (effect->kind == RF_FX_ANSWER) { /* to another coordinator */
        bench->answered = (enum rf_store_status)effect->as.message.status;
        rf_blob_drop(effect->as.message.row.blob);
    } else {
        const struct rf_message *message = &effect->as.message;
        assert_int_equal(RF_FX_SEND, effect->kind);
        note(
            bench,
            (struct asked){.node = (uint32_t)(effect->node >> 12) - 1,
                           .write = message->kind != RF_MSG_READ,
                           .id = message->request_id,
                           .watched = message->watched,
                           .table = message->kind == RF_MSG_HINT ? RF_TABLE_HINTS : message->table},
            &message->row);
    }
}

static inline void step(struct bench *bench, struct rf_event event)
{
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects = {.list = list, .max = RF_EFFECTS_MIN};
    event.now = bench->now;
    assert_rc_ok(rf_shard_step(bench->shard, &event, 1, &effects));
    bench->wake_at_us = effects.wake_at_us;
    for (uint32_t i = 0; i < effects.n; i++) {
        take_effect(bench, &list[i]);
    }
    rf_shard_check(bench->shard);
}

/* Starts a request, and forgets earlier questions and answers. */
static inline void request(struct bench *bench, struct rf_client_op op, const char *key,
                           const char *value)
{
    struct rf_row row = {.key = rf_slice_str(key), .value = rf_slice_str(value)};
    assert_rc_ok(rf_row_copy(&row, &op.row));
    op.table = TABLE;
    keep_text(bench->key, row.key);
    bench->n_asked = 0;
    bench->n_replies = 0;
    step(bench, (struct rf_event){.kind = RF_EV_CLIENT, .as.client = op});
    rf_blob_drop(op.row.blob);
}

static inline void get(struct bench *bench, const char *key, bool strong)
{
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_GET, .strong = strong}, key, "");
}

/* Answers a question. `row` may be a whole row, since a digest is optional. */
static inline void answer(struct bench *bench, const struct asked *what,
                          enum rf_store_status status, const struct rf_row *row)
{
    struct rf_event event = {0};
    struct rf_row   copy = {0};
    if (row->key.size != 0) {
        assert_rc_ok(rf_row_copy(row, &copy));
    }
    if (what->own_store) {
        event = stored_event(what->write, status, what->id, copy);
    } else {
        event.kind = RF_EV_MESSAGE;
        event.as.message =
            (struct rf_message){.kind = what->write ? RF_MSG_WRITE_ACK : RF_MSG_READ_ACK,
                                .status = (uint8_t)status,
                                .from = test_node_id(what->node),
                                .request_id = what->id,
                                .row = copy};
    }
    step(bench, event);
    rf_blob_drop(copy.blob);
}

static inline struct rf_row version_of(const char *key, uint64_t hlc, uint8_t flags,
                                       const char *value)
{
    return (struct rf_row){.version = {hlc, 7},
                           .flags = flags,
                           .expiry_ms = flags == 0 ? 5000000 : 0,
                           .key = rf_slice_str(key),
                           .value = rf_slice_str(value)};
}

/* A replica's answer to the strong read of "key": a version of the row, or none if hlc is 0. */
static inline void say(struct bench *bench, uint32_t r, uint64_t hlc, uint8_t flags,
                       const char *value)
{
    struct rf_row row = version_of("key", hlc, flags, value);
    answer(bench, &bench->asked[r], hlc == 0 ? RF_STORE_ABSENT : RF_STORE_FOUND,
           hlc == 0 ? &(struct rf_row){0} : &row);
}

static inline bool was_asked(const struct bench *bench, uint32_t node)
{
    for (uint32_t i = 0; i < bench->n_asked; i++) {
        if (bench->asked[i].node == node) {
            return true;
        }
    }
    return false;
}

static inline struct rf_client_op write_op(const struct bench *bench, enum rf_client_kind kind)
{
    /* With a client's timestamp, so the write does not wait for a durable clock. */
    return (struct rf_client_op){
        .kind = kind, .timestamp_ms = bench->now.wall_ms, .ttl_s = kind == RF_CLIENT_PUT ? 60 : 0};
}

static inline int tear_down(void **state)
{
    struct bench *bench = *state;
    rf_shard_free(bench->shard);
    rf_view_drop(bench->view);
    return 0;
}

#endif
