#include "server/host/shard/slow_log.h"

#define ENTRIES_PER_S 10u

void rf_slow_log_init(struct rf_slow_log *log)
{
    uv_mutex_init(&log->lock);
}

void rf_slow_log_fini(struct rf_slow_log *log)
{
    uv_mutex_destroy(&log->lock);
}

static unsigned long long ms_of(uint64_t us)
{
    return us / 1000;
}

void rf_slow_log_add(struct rf_slow_log *log, const struct rf_slow_entry *entry)
{
    uv_mutex_lock(&log->lock);
    if (entry->at_ms / 1000 != log->second) {
        log->second = entry->at_ms / 1000;
        log->n_in_second = 0;
    }
    /* A slow sync or a stall is the cause of many slow requests, so they must not crowd it out. A thread has only one at a time. */
    bool     is_cause = entry->status == 0;
    bool     fits = is_cause || log->n_in_second++ < ENTRIES_PER_S;
    uint64_t left_out = log->left_out;
    log->left_out = fits ? 0 : left_out + 1;
    if (fits) {
        struct rf_slow_entry *kept = &log->kept[log->n_entries++ % RF_SLOW_KEPT];
        *kept = *entry;
        kept->left_out = left_out;
    }
    uv_mutex_unlock(&log->lock);
    if (fits) {
        rf_log_repeated(
            &log->series, RF_LOG_WARN, "slow_request",
            "operation=%s table=%s status=%u duration_ms=%llu queue_ms=%llu disk_ms=%llu "
            "replica_ms=%llu replica=%s request=%s left_out=%llu",
            entry->operation, entry->table, entry->status, ms_of(entry->duration_us),
            ms_of(entry->queue_us), ms_of(entry->disk_us), ms_of(entry->replica_us), entry->replica,
            entry->request, (unsigned long long)left_out);
    }
}

uint32_t rf_slow_log_copy(struct rf_slow_log *log, struct rf_slow_entry ret_entries[RF_SLOW_KEPT])
{
    uv_mutex_lock(&log->lock);
    uint32_t n = log->n_entries < RF_SLOW_KEPT ? (uint32_t)log->n_entries : RF_SLOW_KEPT;
    for (uint32_t i = 0; i < n; i++) {
        ret_entries[i] = log->kept[(log->n_entries - 1 - i) % RF_SLOW_KEPT];
    }
    uv_mutex_unlock(&log->lock);
    return n;
}
