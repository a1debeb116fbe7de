#include "server/http/admit.h"

#include "base/assert.h"
#include "io/headroom.h"
#include "server/http/clients.h"

#define SMALL_BODY_MAX (64u * 1024)
#define COPIES 4u /* of a value that is written: body, row, log and memtable */

uint64_t rf_admit_body_max(const struct rf_shard_host *host, const struct rf_route *route)
{
    /* The content of a GET has no meaning (RFC 9110, 9.3.1). */
    if (route->class == RF_CLASS_SMALL || route->method == RF_HTTP_GET) {
        return SMALL_BODY_MAX;
    }
    if (route->class == RF_CLASS_ROWS) { /* the cluster of the backup may have had other limits */
        return RF_ROW_HEADER + RF_KEY_MAX + RF_VALUE_MAX;
    }
    /* The value as base64, and the members around it. */
    return (uint64_t)host->live.max_value_bytes * 4 / 3 + 4096;
}

bool rf_admit_has_room(const struct rf_shard_host *host, uint64_t more)
{
    if (more <= RF_HOLD_FREE) {
        return true;
    }
    /* What was admitted may not have arrived yet, so it counts against the headroom, too. */
    uint64_t used = atomic_load_explicit(&host->base.server->client_bytes, memory_order_relaxed);
    bool     in_budget = used + more <= (uint64_t)host->live.client_memory_bytes;
    if (in_budget && used + COPIES * more <= rf_headroom_for_requests()) {
        return true;
    }
    host->clients->lacked_headroom = in_budget;
    return false;
}

const char *rf_admit_refusal(const struct rf_shard_host *host)
{
    return host->clients->lacked_headroom ? "the node is short of memory"
                                          : "limits.client_memory is reached";
}

bool rf_admit_is_tight(const struct rf_shard_host *host)
{
    uint64_t used = atomic_load_explicit(&host->base.server->client_bytes, memory_order_relaxed);
    return used > (uint64_t)host->live.client_memory_bytes / 2;
}

void rf_admit_count(struct rf_shard_host *host, uint64_t held, uint64_t *counted)
{
    uint64_t now = held > RF_HOLD_FREE ? held : 0;
    if (now != *counted) {
        uint64_t before = atomic_fetch_add_explicit(&host->base.server->client_bytes,
                                                    now - *counted, memory_order_relaxed);
        rf_assert(before >= *counted);
        *counted = now;
    }
}
