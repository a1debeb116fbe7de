/* Three shard machines with model stores. Tests drop or delay the messages between them. */
#ifndef RF_TRIO_UTIL_H
#define RF_TRIO_UTIL_H

#include "shard_util.h"

#include "core/shard/machine.h"
#include "sim/model/model_store.h"

#define NODES 3u
#define TABLE 99u
#define QUEUE 512u
#define WINDOW_MS 60000u

struct delivery {
    uint32_t        from, to;
    struct rf_event event;
};

struct bench {
    struct rf_shard       *shards[NODES];
    struct rf_model_store *stores[NODES];
    struct rf_view        *view;
    struct rf_time         now;
    bool                   down[NODES];   /* receives messages and does not answer */
    bool                   doubts[NODES]; /* answers that it may have lost records */
    bool                   busy[NODES];   /* its store has no room for rows at the moment */
    /* Its promises say that a volatile engine may have lost the key up to this time. */
    uint64_t lost_ms[NODES];
    /* What the table's plugin says of a write: an answer to RF_STORE_UPDATE; 0: nothing. */
    enum rf_store_status verdict;
    bool (*lost)(const struct delivery *one);  /* NULL: none */
    struct delivery queue[QUEUE], kept[QUEUE]; /* kept: dropped messages that arrive later */
    uint32_t        head, tail, n_kept;
    uint32_t        n_replies;
    struct rf_reply replies[16];
    uint64_t        client;
};

/* ---- The host of the three machines --------------------------------------------------------- */

static inline void put_event(struct bench *bench, uint32_t from, uint32_t to,
                             const struct rf_event *event)
{
    struct delivery one = {from, to, *event};
    if (event->kind == RF_EV_MESSAGE && bench->lost != NULL && bench->lost(&one)) {
        assert_true(bench->n_kept < QUEUE);
        bench->kept[bench->n_kept++] = one;
        return;
    }
    assert_true(bench->tail - bench->head < QUEUE);
    bench->queue[bench->tail++ % QUEUE] = one;
}

static inline void put_done(struct bench *bench, uint32_t node, const struct rf_store_done *done)
{
    struct rf_event event = {.kind = RF_EV_STORED, .as.stored = *done};
    if (done->kind == RF_STORE_PREPARE && bench->lost_ms[node] != 0) {
        event.as.stored.as.prepare.record.expiry_ms = bench->lost_ms[node];
    }
    put_event(bench, node, node, &event);
}

static inline void store(struct bench *bench, uint32_t node, struct rf_store_op *op)
{
    struct rf_store_done done = {.kind = op->kind, .tag = op->tag};
    bool                 doubts = op->kind == RF_STORE_PREPARE && bench->doubts[node];
    bool judged = op->kind == RF_STORE_UPDATE && bench->verdict != RF_STORE_STORED &&
                  !(bench->verdict == RF_STORE_NEEDS_ALL && op->as.update.sees_all);
    bool stores = op->table == TABLE && (op->kind == RF_STORE_UPDATE || op->kind == RF_STORE_APPLY);
    if (doubts || judged || (stores && bench->busy[node])) {
        done.status = doubts ? RF_STORE_CANNOT_SAY : judged ? bench->verdict : RF_STORE_BUSY;
        rf_blob_drop(rf_store_op_blob(op));
        put_done(bench, node, &done);
        return;
    }
    if (rf_ok(rf_model_ops.submit(bench->stores[node], op, &done))) {
        put_done(bench, node, &done);
    }
    if (rf_model_sync_begin(bench->stores[node])) {
        rf_model_sync_end(bench->stores[node]);
    }
    while (rf_model_ops.poll(bench->stores[node], &done, 1) != 0) {
        put_done(bench, node, &done);
    }
}

static inline void take_effect(struct bench *bench, uint32_t node, struct rf_effect *effect)
{
    struct rf_event event = {.kind = RF_EV_MESSAGE, .as.message = effect->as.message};
    event.as.message.from = test_node_id(node);
    if (effect->kind == RF_FX_STORE) {
        store(bench, node, &effect->as.store);
    } else if (effect->kind == RF_FX_REPLY) {
        struct rf_reply *reply = &bench->replies[bench->n_replies++ % 16];
        rf_blob_drop(reply->row.blob);
        *reply = effect->as.reply;
    } else if (effect->kind == RF_FX_SEND) {
        event.as.message.link = node + 1; /* the link for the answers */
        put_event(bench, node, (uint32_t)(effect->node >> 12) - 1, &event);
    } else if (effect->kind != RF_FX_DIFFERS) { /* that one is for the control machine */
        assert_int_equal(RF_FX_ANSWER, effect->kind);
        put_event(bench, node, (uint32_t)effect->as.message.link - 1, &event);
    }
}

static inline void step(struct bench *bench, uint32_t node, struct rf_event *event)
{
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects = {.list = list, .max = RF_EFFECTS_MIN};
    event->now = bench->now;
    assert_rc_ok(rf_shard_step(bench->shards[node], event, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        take_effect(bench, node, &list[i]);
    }
    rf_shard_check(bench->shards[node]);
}

/* The limit turns an endless exchange into a failure. */
static inline void run(struct bench *bench)
{
    for (uint32_t i = 0; bench->head != bench->tail; i++) {
        struct delivery one = bench->queue[bench->head++ % QUEUE];
        assert_true(i < 1000);
        if (!bench->down[one.to]) {
            step(bench, one.to, &one.event);
        }
        rf_event_drop(&one.event);
    }
}

/* Advances the time in steps, so that waiting requests continue or end. */
static inline void pass(struct bench *bench, uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 10) {
        struct rf_event tick = {.kind = RF_EV_TICK};
        bench->now.mono_us += 10000;
        bench->now.wall_ms += 10;
        for (uint32_t node = 0; node < NODES; node++) {
            if (!bench->down[node]) {
                step(bench, node, &tick);
            }
        }
        run(bench);
    }
}

static inline void deliver_kept(struct bench *bench)
{
    uint32_t n = bench->n_kept;
    bench->lost = NULL;
    bench->n_kept = 0;
    for (uint32_t i = 0; i < n; i++) {
        put_event(bench, bench->kept[i].from, bench->kept[i].to, &bench->kept[i].event);
    }
    run(bench);
}

static inline bool is_any(const struct delivery *one)
{
    (void)one;
    return true;
}

/* With `lost` set to is_any: what the nodes have sent arrives after this time, and their answers with the next call. */
static inline void cross_slow_links(struct bench *bench, uint64_t ms)
{
    pass(bench, ms);
    for (uint32_t i = 0; i < bench->n_kept; i++) {
        bench->queue[bench->tail++ % QUEUE] = bench->kept[i];
    }
    bench->n_kept = 0;
    run(bench);
}

static inline void link_breaks(struct bench *bench, uint32_t node, uint32_t peer)
{
    struct rf_event link = {.kind = RF_EV_LINK,
                            .as.peer = {.node = test_node_id(peer), .up = false}};
    step(bench, node, &link);
}

static inline int set_up_table(void **state, const struct rf_table *table)
{
    static struct bench bench;
    bench = (struct bench){.now = {.mono_us = 1000000, .wall_ms = 1000000}};
    bench.view = test_view(NODES, table, 1);
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_shard_config config = test_shard_config(test_node_id(i), 16);
        config.idempotency_window_ms = WINDOW_MS;
        config.rng_seed = i;
        bench.stores[i] = rf_model_new(&(struct rf_model_config){0});
        assert_non_null(bench.stores[i]);
        rf_model_begin(bench.stores[i], i + 1);
        assert_rc_ok(rf_shard_new(&config, &bench.shards[i]));
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench.view};
        step(&bench, i, &event);
    }
    run(&bench); /* clock ceilings */
    *state = &bench;
    return 0;
}

static inline int tear_down(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < bench->n_kept; i++) {
        rf_event_drop(&bench->kept[i].event);
    }
    for (uint32_t i = 0; i < NODES; i++) {
        rf_shard_free(bench->shards[i]);
        rf_model_free(bench->stores[i]);
    }
    for (uint32_t i = 0; i < 16; i++) {
        rf_blob_drop(bench->replies[i].row.blob);
    }
    rf_view_drop(bench->view);
    return 0;
}

/* The durable row of the only key, "key"; NULL: the node has none. */
static inline const struct rf_row *row_on(struct bench *bench, uint32_t node)
{
    struct rf_slice key = rf_slice_str("key");
    return rf_model_find(bench->stores[node], TABLE, rf_ring_token(bench->view->ring->seed, key),
                         key);
}

static inline struct rf_shard_stats stats_of(struct bench *bench)
{
    struct rf_shard_stats sum = {0};
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_shard_stats one = rf_shard_stats(bench->shards[i]);
        sum.idempotency_replays += one.idempotency_replays;
        sum.idempotency_conflicts += one.idempotency_conflicts;
        sum.idempotency_retries += one.idempotency_retries;
        sum.hints_sent += one.hints_sent;
    }
    return sum;
}

/* Does the message send a row on which the replicas have agreed? */
static inline bool is_commit(const struct delivery *one)
{
    const struct rf_message *message = &one->event.as.message;
    return message->kind == RF_MSG_WRITE && message->mode == RF_APPLY_MERGE;
}

static inline bool is_accept(const struct delivery *one)
{
    const struct rf_message *message = &one->event.as.message;
    return message->kind == RF_MSG_WRITE && message->mode == RF_WRITE_ACCEPT;
}

#endif
