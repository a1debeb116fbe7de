#include "storage/wal/old_log.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"

void rf_old_log_fini(struct rf_old_log *log)
{
    rf_mem_free(log->list);
    log->list = NULL;
    log->n = log->cap = 0;
}

static uint64_t number_of(const char *name, uint32_t *ret_shard)
{
    uint64_t segment = 0;
    bool     parsed = rf_wal_segment_parse(name, ret_shard, &segment);
    rf_assert(parsed);
    return segment;
}

/* Keeps the list sorted by segment number, the order of deletion. A different shard may have logged a key in each run,
 * and its older rows must be deleted first. */
struct rf_result rf_old_log_add(struct rf_old_log *log, const char *name, bool damaged)
{
    uint32_t shard = 0;
    uint64_t number = number_of(name, &shard);
    rf_assert(!atomic_load(&log->gone));
    if (log->n == log->cap) {
        uint32_t               cap = log->cap == 0 ? 16 : log->cap * 2;
        struct rf_old_segment *grown = rf_mem_realloc(log->list, sizeof(*grown) * cap);
        if (grown == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        log->list = grown;
        log->cap = cap;
    }
    uint32_t at = log->n++;
    while (at != 0 && number_of(log->list[at - 1].name, &shard) > number) {
        log->list[at] = log->list[at - 1];
        at--;
    }
    snprintf(log->list[at].name, sizeof(log->list[at].name), "%s", name);
    log->list[at].damaged = damaged;
    return rf_result(RF_OK);
}

void rf_old_log_mark_last(struct rf_old_log *log, uint32_t shard)
{
    for (uint32_t i = log->n; i-- > 0;) {
        uint32_t of_shard = 0;
        (void)number_of(log->list[i].name, &of_shard);
        if (of_shard == shard) {
            log->list[i].damaged = true;
            return;
        }
    }
}

void rf_old_log_pin(struct rf_old_log *log)
{
    rf_assert(!atomic_load(&log->gone));
    atomic_fetch_add(&log->pins, 1);
}

bool rf_old_log_unpin(struct rf_old_log *log)
{
    uint32_t pins = atomic_fetch_sub(&log->pins, 1);
    rf_assert(pins != 0);
    return pins == 1;
}

void rf_old_log_forget(struct rf_old_log *log)
{
    rf_assert(atomic_load(&log->pins) == 0);
    atomic_store(&log->bytes, 0);
    atomic_store(&log->gone, true);
}
