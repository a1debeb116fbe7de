#include "server/http/watch.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "io/clock.h"
#include "server/http/connection.h"
#include "server/http/crowd.h"
#include "server/http/watch_group.h"

#define BUCKETS 4096u
#define BUSY_US 10000u     /* until the next look when there was no room for a read */
#define SPREAD_US 2000000u /* over which all items are read again after a link has broken */

struct bucket {
    struct rf_watch *first;
    uint64_t         due_us; /* nothing is to be done before */
};

struct rf_http_watches {
    struct bucket    buckets[BUCKETS];
    uint32_t         n;
    uint64_t         due_us; /* when the timer ends; UINT64_MAX: it does not run */
    struct rf_watch *next;   /* that `look` comes to: answers may free it */
    uv_timer_t       timer;
};

static struct bucket *bucket_of(struct rf_http_watches *watches, uint64_t token)
{
    return &watches->buckets[(token >> 32) % BUCKETS];
}

/* ---- One request ---------------------------------------------------------------------------- */

void rf_watch_end(struct rf_item_op *op)
{
    const struct rf_watch *watch = op->watch;
    rf_assert(watch->has_read);
    char                 quoted[RF_TAG_SIZE + 2];
    struct rf_http_field etag = {"ETag", quoted};
    if (watch->failed != RF_OK) {
        rf_exchange_problem(op->exchange, watch->failed, NULL, NULL);
        return;
    }
    snprintf(quoted, sizeof(quoted), "\"%s\"", watch->after);
    rf_exchange_answer(op->exchange, 304, NULL, rf_slice(NULL, 0),
                       strcmp(watch->after, RF_WATCH_NONE) == 0 ? NULL : &etag);
}

static void read_again(struct rf_watch *watch)
{
    rf_assert(watch->rests && watch->op->watch == watch);
    watch->rests = false;
    watch->changed = false;
    watch->op->started_us = rf_loop_now(&watch->op->exchange->host->base.loop).mono_us;
    rf_timing_start(watch->op->exchange);
    rf_exchange_repeat(watch->op);
}

static void on_look(uv_timer_t *timer);

/* Something is due in the bucket then. */
static void expect(struct rf_shard_host *host, struct bucket *bucket, uint64_t due_us)
{
    struct rf_http_watches *watches = host->clients->watches;
    uint64_t                now_us = rf_loop_now(&host->base.loop).mono_us;
    bucket->due_us = due_us < bucket->due_us ? due_us : bucket->due_us;
    if (due_us < watches->due_us) {
        watches->due_us = due_us;
        uv_update_time(&host->base.loop.uv);
        uv_timer_start(&watches->timer, on_look,
                       due_us <= now_us ? 0 : (due_us - now_us + 999) / 1000, 0);
    }
}

static uint64_t due(const struct rf_watch *watch)
{
    return watch->read_us < watch->ends_us ? watch->read_us : watch->ends_us;
}

/* Does what is due in the bucket. Reads begin only while there is room for requests. */
static void look(struct rf_shard_host *host, struct bucket *bucket, uint64_t now_us)
{
    struct rf_http_watches *watches = host->clients->watches;
    bucket->due_us = UINT64_MAX;
    watches->next = bucket->first;
    while (watches->next != NULL) {
        struct rf_watch *watch = watches->next;
        watches->next = watch->next;
        if (watch->rests && watch->ends_us <= now_us) {
            rf_watch_end(watch->op); /* frees it, and maybe others */
            continue;
        }
        if (watch->rests && watch->read_us <= now_us && watch->on_wake != NULL) {
            watch->rests = false;
            watch->on_wake(watch->op); /* may free it */
            continue;
        }
        if (watch->rests && watch->read_us <= now_us) {
            if (rf_crowd_is_full(host)) {
                watch->read_us = now_us + BUSY_US;
            } else {
                read_again(watch);
            }
        }
        if (rf_watch_has_turn(watch)) {
            rf_exchange_repeat(watch->op);
        }
        if (watch->rests) {
            expect(host, bucket, due(watch));
        }
    }
}

static void on_look(uv_timer_t *timer)
{
    struct rf_shard_host   *host = timer->data;
    struct rf_http_watches *watches = host->clients->watches;
    uint64_t                now_us = rf_loop_now(&host->base.loop).mono_us;
    watches->due_us = UINT64_MAX;
    for (uint32_t i = 0; i < BUCKETS; i++) {
        struct bucket *bucket = &watches->buckets[i];
        if (bucket->due_us <= now_us) {
            look(host, bucket, now_us);
        } else if (bucket->due_us != UINT64_MAX) {
            expect(host, bucket, bucket->due_us);
        }
    }
    rf_thread_wake_at(&host->base, 0); /* the machine must have its turn before the loop sleeps */
}

void rf_watch_begin(struct rf_item_op *op)
{
    struct rf_http_watches *watches = op->exchange->host->clients->watches;
    struct rf_watch        *watch = op->watch;
    struct bucket          *bucket = bucket_of(watches, op->item);
    rf_assert(watch->at == NULL && op->client.watched);
    watch->op = op;
    watch->next = bucket->first;
    watch->at = &bucket->first;
    if (watch->next != NULL) {
        watch->next->at = &watch->next;
    }
    bucket->first = watch;
    watches->n++;
}

bool rf_watch_begin_timer(struct rf_item_op *op, void (*on_wake)(struct rf_item_op *op))
{
    op->watch = RF_NEW(struct rf_watch);
    if (op->watch == NULL) {
        return false;
    }
    *op->watch = (struct rf_watch){.ends_us = UINT64_MAX, .on_wake = on_wake};
    op->client.watched = true;
    rf_watch_begin(op);
    return true;
}

void rf_watch_wake_at(struct rf_watch *watch, uint64_t due_us)
{
    struct rf_shard_host *host = watch->op->exchange->host;
    watch->rests = due_us != UINT64_MAX;
    watch->read_us = due_us;
    expect(host, bucket_of(host->clients->watches, watch->op->item), due_us);
}

void rf_watch_rest(struct rf_item_op *op, uint64_t read_us)
{
    struct rf_watch *watch = op->watch;
    struct bucket   *bucket = bucket_of(op->exchange->host->clients->watches, op->item);
    rf_assert(watch->at != NULL);
    rf_assert(op->state == RF_OP_DONE && !watch->rests);
    rf_timing_pause(op->exchange);
    watch->rests = true;
    watch->read_us = watch->changed ? 0 : read_us;
    expect(op->exchange->host, bucket, due(watch));
}

void rf_watch_look_soon(const struct rf_watch *watch)
{
    struct rf_shard_host *host = watch->op->exchange->host;
    expect(host, bucket_of(host->clients->watches, watch->op->item), 0);
}

/* ---- The end -------------------------------------------------------------------------------- */

void rf_watch_forget(struct rf_item_op *op)
{
    struct rf_watch *watch = op->watch;
    if (watch == NULL) {
        return;
    }
    if (watch->at != NULL) {
        struct rf_http_watches *watches = op->exchange->host->clients->watches;
        rf_assert(watches->n != 0 && *watch->at == watch);
        watches->n--;
        watches->next = watches->next == watch ? watch->next : watches->next;
        *watch->at = watch->next;
        if (watch->next != NULL) {
            watch->next->at = watch->at;
        }
    }
    rf_watch_leave_group(watch);
    op->watch = NULL;
    rf_mem_free(watch);
}

/* ---- Many ----------------------------------------------------------------------------------- */

static void all_changed(struct rf_shard_host *host, uint64_t now_us)
{
    struct rf_http_watches *watches = host->clients->watches;
    for (uint32_t i = 0; i < BUCKETS; i++) {
        struct bucket *bucket = &watches->buckets[i];
        for (struct rf_watch *watch = bucket->first; watch != NULL; watch = watch->next) {
            uint64_t read_us = now_us + (watch->op->item >> 8) % SPREAD_US;
            watch->changed = true;
            watch->read_us = read_us < watch->read_us ? read_us : watch->read_us;
            expect(host, bucket, read_us);
        }
    }
}

void rf_watch_changed(struct rf_shard_host *host, uint64_t token, bool any)
{
    struct rf_http_watches *watches = host->clients->watches;
    uint64_t                now_us = rf_loop_now(&host->base.loop).mono_us;
    struct bucket          *bucket = bucket_of(watches, token);
    if (watches->n == 0) {
        return;
    }
    if (any) {
        all_changed(host, now_us);
        return;
    }
    for (struct rf_watch *watch = bucket->first; watch != NULL; watch = watch->next) {
        if (watch->op->item == token) {
            watch->changed = true;
            watch->read_us = 0;
        }
    }
    look(host, bucket, now_us);
}

bool rf_watch_rests(const struct rf_exchange *exchange)
{
    return exchange->n_ops == 1 && exchange->ops->watch != NULL && exchange->ops->watch->rests;
}

void rf_watch_hurry(struct rf_http_conn *http)
{
    struct rf_exchange *next = NULL;
    for (struct rf_exchange *at = http->first; at != NULL; at = next) {
        next = at->next;
        if (at->n_ops == 1 && at->ops->watch != NULL) {
            at->ops->watch->ends_us = 0;
        }
        if (rf_watch_rests(at)) {
            rf_watch_end(at->ops);
            next = http->first; /* the answer may have freed others as well */
        }
    }
}

/* ---- Life ----------------------------------------------------------------------------------- */

bool rf_http_watches_open(struct rf_shard_host *host)
{
    struct rf_http_watches *watches = RF_NEW(struct rf_http_watches);
    host->clients->watches = watches;
    if (watches == NULL) {
        return false;
    }
    watches->due_us = UINT64_MAX;
    for (uint32_t i = 0; i < BUCKETS; i++) {
        watches->buckets[i].due_us = UINT64_MAX;
    }
    uv_timer_init(&host->base.loop.uv, &watches->timer);
    watches->timer.data = host;
    uv_unref((uv_handle_t *)&watches->timer);
    return true;
}

static void on_closed(uv_handle_t *handle)
{
    struct rf_shard_host *host = handle->data;
    rf_mem_free(host->clients->watches);
    host->clients->watches = NULL;
}

void rf_http_watches_close(struct rf_shard_host *host)
{
    for (uint32_t i = 0; i < BUCKETS; i++) { /* of clients that left while a read was under way */
        while (host->clients->watches->buckets[i].first != NULL) {
            rf_watch_forget(host->clients->watches->buckets[i].first->op);
        }
    }
    rf_assert(host->clients->watches->n == 0);
    uv_close((uv_handle_t *)&host->clients->watches->timer, on_closed);
}
