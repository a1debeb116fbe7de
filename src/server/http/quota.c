#include "server/http/quota.h"

#include <stdio.h>

#include "base/assert.h"
#include "server/http/connection.h"

#define SECOND_NS UINT64_C(1000000000)

/* The fields of draft-ietf-httpapi-ratelimit-headers. They hold until the answer is written, which is before the next refusal. */
static enum rf_rc refuse(struct rf_exchange *exchange, const struct rf_rate *rate, const char *kind,
                         const char *name, uint64_t wait_ns, char ret_detail[200])
{
    struct rf_quota   *quota = &exchange->host->clients->quota;
    unsigned long long limit = atomic_load(&rate->limit);
    unsigned long long wait_s = wait_ns / SECOND_NS + 1;
    snprintf(quota->policy, sizeof(quota->policy), "\"%s %s\";q=%llu;w=1", kind, name, limit);
    snprintf(quota->state, sizeof(quota->state), "\"%s %s\";r=0;t=%llu", kind, name, wait_s);
    snprintf(quota->retry, sizeof(quota->retry), "%llu", wait_s);
    snprintf(ret_detail, 200, "the %s '%s' may have %llu requests per second in the whole cluster",
             kind, name, limit);
    rf_assert(limit != 0 && !exchange->done);
    exchange->limited = true;
    quota->refused++;
    return RF_RATE_LIMITED;
}

void rf_quota_relay(struct rf_exchange *exchange, const char *policy, const char *state,
                    const char *retry)
{
    struct rf_quota *quota = &exchange->host->clients->quota;
    exchange->limited = policy != NULL && state != NULL && retry != NULL;
    if (exchange->limited) {
        snprintf(quota->policy, sizeof(quota->policy), "%s", policy);
        snprintf(quota->state, sizeof(quota->state), "%s", state);
        snprintf(quota->retry, sizeof(quota->retry), "%s", retry);
    }
}

static uint64_t now_ns(const struct rf_exchange *exchange)
{
    return rf_loop_now(&exchange->host->base.loop).mono_us * 1000;
}

/* Another member has counted the request for its role, and handed it over (relay.h). A proxy has not read the operations of a batch. */
static bool is_counted(const struct rf_exchange *exchange)
{
    return exchange->conn->is_member &&
           rf_http_header(exchange->request, RF_PROXIED_FIELD).data == NULL;
}

enum rf_rc rf_quota_role(struct rf_exchange *exchange, char ret_detail[200])
{
    struct rf_rate *rate = rf_auth_rate(exchange->host->live.auth, exchange->role);
    uint64_t        wait_ns = 0;
    return is_counted(exchange) || rf_rate_take(rate, now_ns(exchange), &wait_ns)
               ? RF_OK
               : refuse(exchange, rate, "role", exchange->role->name, wait_ns, ret_detail);
}

/* Returns the table of a batch's operation if it has a rate limit, and otherwise NULL. An operation that was rejected has no table. */
static const struct rf_table *find_limited(const struct rf_exchange *exchange, uint32_t op)
{
    uint64_t               id = exchange->ops[op].client.table;
    const struct rf_table *table =
        id == 0 ? NULL : rf_view_table_by_id(rf_shard_view(exchange->host->shard), id);
    return table != NULL && table->rate != NULL ? table : NULL;
}

enum rf_rc rf_quota_batch(struct rf_exchange *exchange, char ret_detail[200])
{
    uint64_t time_ns = now_ns(exchange), wait_ns = 0;
    bool     has_limit = false;
    for (uint32_t i = 0; i < exchange->n_ops; i++) {
        const struct rf_table *table = find_limited(exchange, i);
        if (table != NULL && !rf_rate_allows(table->rate, time_ns, &wait_ns)) {
            return refuse(exchange, table->rate, "table", table->name, wait_ns, ret_detail);
        }
        has_limit = has_limit || table != NULL;
    }
    for (uint32_t i = 0; has_limit && i < exchange->n_ops; i++) {
        const struct rf_table *table = find_limited(exchange, i);
        if (table != NULL) {
            rf_rate_owe(table->rate, 1, time_ns);
        }
    }
    if (!is_counted(exchange)) { /* rf_quota_role has counted the first operation */
        rf_rate_owe(rf_auth_rate(exchange->host->live.auth, exchange->role), exchange->n_ops - 1,
                    time_ns);
    }
    return RF_OK;
}

enum rf_rc rf_quota_table(struct rf_exchange *exchange, const struct rf_table *table,
                          char ret_detail[200])
{
    uint64_t wait_ns = 0;
    return table->rate == NULL || rf_rate_take(table->rate, now_ns(exchange), &wait_ns)
               ? RF_OK
               : refuse(exchange, table->rate, "table", table->name, wait_ns, ret_detail);
}

bool rf_quota_take(struct rf_shard_host *host, const char *role_name, const struct rf_table *table)
{
    const struct rf_role *role = rf_tokens_role(&host->live.auth->tokens, role_name);
    uint64_t              time_ns = rf_loop_now(&host->base.loop).mono_us * 1000, wait_ns = 0;
    return role != NULL && rf_rate_take(rf_auth_rate(host->live.auth, role), time_ns, &wait_ns) &&
           (table->rate == NULL || rf_rate_take(table->rate, time_ns, &wait_ns));
}
