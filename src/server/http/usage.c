#include "server/http/usage.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"

const uint16_t rf_refusal_status[RF_REFUSAL_KINDS] = {401, 403, 429, 503, 507};

/* Only the owner writes, so this needs no locked instruction. */
static void add(_Atomic uint64_t *to, uint64_t n)
{
    atomic_store_explicit(to, atomic_load_explicit(to, memory_order_relaxed) + n,
                          memory_order_relaxed);
}

static struct rf_table_times *times_of(struct rf_usage *usage, uint64_t table)
{
    for (uint32_t t = 0; t < RF_USAGE_TABLES; t++) {
        uint64_t id = atomic_load_explicit(&usage->tables[t].table, memory_order_relaxed);
        if (id == 0) {
            atomic_store_explicit(&usage->tables[t].table, table, memory_order_relaxed);
            id = table;
        }
        if (id == table) {
            return &usage->tables[t];
        }
    }
    return &usage->tables[RF_USAGE_TABLES];
}

void rf_usage_time(struct rf_usage *usage, uint64_t table, enum rf_client_kind kind, bool strong,
                   uint64_t us)
{
    rf_assert((uint32_t)kind < 3);
    rf_latency_add(&times_of(usage, table)->by[kind][strong], us);
}

void rf_usage_time_route(struct rf_usage *usage, uint32_t route, uint64_t us)
{
    rf_assert(route < RF_USAGE_ROUTES);
    rf_latency_add(&usage->routes[route], us);
}

void rf_usage_count_slow(struct rf_usage *usage)
{
    add(&usage->n_slow, 1);
}

static struct rf_client_refusals *refusals_of(struct rf_usage *usage, const char *principal)
{
    uint32_t n = atomic_load_explicit(&usage->n_clients, memory_order_relaxed);
    rf_assert(n <= RF_USAGE_CLIENTS);
    for (uint32_t c = 0; c < n; c++) {
        if (strcmp(usage->clients[c].principal, principal) == 0) {
            return &usage->clients[c];
        }
    }
    if (n == RF_USAGE_CLIENTS) {
        return &usage->clients[n - 1];
    }
    bool last = n == RF_USAGE_CLIENTS - 1;
    snprintf(usage->clients[n].principal, sizeof(usage->clients[n].principal), "%s",
             last ? "(others)" : principal);
    atomic_store_explicit(&usage->n_clients, n + 1, memory_order_release);
    return &usage->clients[n];
}

void rf_usage_refusal(struct rf_usage *usage, const char *principal, uint16_t status)
{
    for (uint32_t k = 0; k < RF_REFUSAL_KINDS; k++) {
        if (rf_refusal_status[k] == status) {
            add(&refusals_of(usage, principal)->by[k], 1);
        }
    }
}
