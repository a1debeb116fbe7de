#include "server/http/timing.h"

#include <stdio.h>

#include "server/http/exchange.h"

void rf_timing_start(struct rf_exchange *exchange)
{
    /* While the thread was busy, the request may already have been waiting in its socket. */
    struct rf_loop *loop = &exchange->host->base.loop;
    exchange->timing = (struct rf_timing){.began_us = rf_loop_now(loop).mono_us - loop->busy_us};
}

void rf_timing_pause(struct rf_exchange *exchange)
{
    exchange->timing.began_us = 0;
}

static uint64_t end_of(const struct rf_waits *waits)
{
    return waits->began_us + waits->disk_us + waits->replica_us;
}

void rf_timing_add(struct rf_exchange *exchange, uint64_t table, const struct rf_waits *waits)
{
    struct rf_timing *timing = &exchange->timing;
    if (waits->began_us == 0) { /* the operation was rejected before it reached a replica */
        timing->table = timing->table == 0 ? table : timing->table;
    } else if (timing->waits.began_us != 0 && waits->began_us >= end_of(&timing->waits)) {
        rf_waits_add(&timing->waits, waits);
    } else if (timing->waits.began_us == 0 ||
               waits->disk_us + waits->replica_us >
                   timing->waits.disk_us + timing->waits.replica_us) {
        timing->waits = *waits;
        timing->table = table;
    }
}

static void log_slow(const struct rf_exchange *exchange, uint16_t status, uint64_t duration_us)
{
    struct rf_shard_host   *host = exchange->host;
    const struct rf_timing *timing = &exchange->timing;
    const struct rf_waits  *waits = &timing->waits;
    const struct rf_view   *view = rf_shard_view(host->shard);
    const struct rf_table  *table = view == NULL ? NULL : rf_view_table_by_id(view, timing->table);
    uint16_t member = view == NULL ? RF_NO_MEMBER : rf_ring_by_node(view->ring, waits->replica);
    struct rf_slow_entry entry = {
        .at_ms = rf_loop_now(&host->base.loop).wall_ms,
        .operation = exchange->route->id,
        .status = status,
        .duration_us = duration_us,
        .queue_us = waits->began_us > timing->began_us ? waits->began_us - timing->began_us : 0,
        .disk_us = waits->disk_us,
        .replica_us = exchange->coordinator != NULL ? duration_us : waits->replica_us,
    };
    rf_exchange_id(exchange, entry.request);
    snprintf(entry.table, sizeof(entry.table), "%s", table == NULL ? "" : table->name);
    snprintf(entry.replica, sizeof(entry.replica), "%s",
             exchange->coordinator != NULL ? exchange->coordinator /* the request was forwarded */
             : member != RF_NO_MEMBER      ? view->ring->members[member].name
                                           : "");
    rf_usage_count_slow(&host->clients->usage);
    rf_slow_log_add(&host->base.server->slow_log, &entry);
}

void rf_timing_end(struct rf_exchange *exchange, uint16_t status)
{
    struct rf_shard_host  *host = exchange->host;
    const struct rf_route *route = exchange->route;
    /* For a forwarded long poll, only the other node knows how long it waited for a change. */
    if (exchange->timing.began_us == 0 || route->path == NULL ||
        (exchange->relayed && exchange->waits)) {
        return;
    }
    uint64_t duration_us = rf_loop_now(&host->base.loop).mono_us - exchange->timing.began_us;
    rf_usage_time_route(&host->clients->usage, (uint32_t)(route - host->base.server->routes->list),
                        duration_us);
    /* Administrative requests are left out, because many of them wait for a job on purpose. */
    if (route->right == RF_RIGHT_ITEMS && rf_live_is_slow(&host->live, duration_us)) {
        log_slow(exchange, status, duration_us);
    }
}
