/* GET …?wait=30s&after=VERSION: the answer comes when the item has another version than the client knows. */
#include "base/assert.h"
#include "base/mem.h"
#include "format/set.h"
#include "server/api/item_request.h"
#include "server/api/items/items.h"
#include "server/http/connection.h"
#include "server/http/watch.h"

#define AGAIN_US 20000000u /* by then the item is read again: a notice may be lost */
#define RETRY_US 1000000u  /* after a read that has failed */
#define SPREAD_US 5000000u /* so that many requests do not read at the same time */

static uint64_t sooner(uint64_t a, uint64_t b)
{
    return a != 0 && a < b ? a : b;
}

/* The item's version, or RF_WATCH_NONE. @param ret_expiry_ms when the next part of it expires; 0: never */
static void take_state(const struct rf_reply *reply, uint64_t now_ms, char ret_tag[RF_TAG_SIZE],
                       uint64_t *ret_expiry_ms)
{
    struct rf_set set = {0};
    bool          lives = reply->rc == RF_OK;
    *ret_expiry_ms = lives ? reply->row.expiry_ms : 0;
    if (lives && (reply->row.flags & RF_ROW_SET) != 0 && rf_ok(rf_set_open(&reply->row, &set))) {
        lives = false;
        *ret_expiry_ms = 0;
        for (uint32_t i = 0; i < set.n_values; i++) {
            uint64_t expiry_ms = rf_set_value_at(&set, i).expiry_ms;
            bool     value_lives = expiry_ms == 0 || expiry_ms > now_ms;
            lives = lives || value_lives;
            if (value_lives && expiry_ms != 0) {
                *ret_expiry_ms = sooner(*ret_expiry_ms, expiry_ms);
            }
        }
    }
    rf_api_tag(&reply->row, ret_tag);
    if (!lives) {
        memset(ret_tag, 0, RF_TAG_SIZE);
        memcpy(ret_tag, RF_WATCH_NONE, sizeof(RF_WATCH_NONE));
    }
}

bool rf_api_watch_keeps_waiting(struct rf_item_op *op, enum rf_rc rc, const char *tag,
                                uint64_t expiry_ms)
{
    struct rf_watch      *watch = op->watch;
    struct rf_shard_host *host = op->exchange->host;
    struct rf_time        now = rf_loop_now(&host->base.loop);
    bool                  waits = op->exchange->conn != NULL && now.mono_us < watch->ends_us &&
                                  !atomic_load(&host->base.server->draining);
    rf_assert(watch != NULL && watch->op == op);
    uint64_t read_us = now.mono_us + AGAIN_US + (op->item >> 8) % SPREAD_US;
    if (rc == RF_OK ? strcmp(tag, watch->after) != 0 : !watch->has_read || !rf_rc_retryable(rc)) {
        return false;
    }
    watch->failed = rc;
    watch->has_read = true;
    if (!waits) {
        rf_watch_end(op);
        return true;
    }
    if (rc != RF_OK) {
        read_us = now.mono_us + RETRY_US;
    } else if (expiry_ms != 0) { /* nobody writes then */
        uint64_t now_ms = rf_api_expiry_time_ms(op);
        uint64_t left_ms = expiry_ms > now_ms ? expiry_ms - now_ms : 0;
        read_us = sooner(now.mono_us + (left_ms + 1) * 1000, read_us);
    }
    rf_watch_rest(op, read_us);
    rf_exchange_go_on(
        op->exchange->conn); /* requests behind this one may have waited for the read */
    return true;
}

static void on_reply(struct rf_item_op *op, const struct rf_reply *reply)
{
    char       tag[RF_TAG_SIZE];
    uint64_t   expiry_ms = 0;
    enum rf_rc rc = reply->rc == RF_ITEM_NOT_FOUND ? RF_OK : reply->rc;
    take_state(reply, rf_api_expiry_time_ms(op), tag, &expiry_ms);
    if (!rf_api_watch_keeps_waiting(op, rc, tag, expiry_ms)) {
        rf_api_item_answer(op, reply);
    }
}

uint64_t rf_api_wait_ends_us(const struct rf_exchange *exchange, uint64_t wait_ms)
{
    struct rf_time now = rf_loop_now(&exchange->host->base.loop);
    uint64_t left_ms = exchange->expires_ms > now.wall_ms ? exchange->expires_ms - now.wall_ms : 0;
    return now.mono_us +
           1000 * (exchange->expires_ms != 0 && left_ms < wait_ms ? left_ms : wait_ms);
}

bool rf_api_make_watch(struct rf_item_op *op, const struct rf_item_request *item)
{
    struct rf_watch *watch = RF_NEW(struct rf_watch);
    if (watch == NULL) {
        return false;
    }
    _Static_assert(sizeof(watch->after) == sizeof(item->after), "both hold a version");
    memcpy(watch->after, item->after, sizeof(watch->after));
    watch->ends_us = rf_api_wait_ends_us(op->exchange, item->wait_ms);
    rf_assert(item->wait_ms != 0 && op->watch == NULL);
    op->watch = watch;
    op->exchange->waits = true;
    op->on_reply = op->client.kind == RF_CLIENT_LIST ? op->on_reply : on_reply;
    op->client.strong = true; /* an older version would count as a change */
    op->client.watched = true;
    rf_watch_begin(op);
    return true;
}
