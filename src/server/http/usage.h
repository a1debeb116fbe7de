/* What /metrics shows of each table and each client: how long operations on items take, and requests that were refused. Each thread
 * writes numbers of its own and takes no lock; any thread may read them. */
#ifndef RF_SERVER_HTTP_USAGE_H
#define RF_SERVER_HTTP_USAGE_H

#include <stdatomic.h>

#include "base/latency.h"
#include "core/event.h"

#define RF_USAGE_TABLES 32u  /* further tables count together */
#define RF_USAGE_CLIENTS 64u /* further clients count together */
#define RF_USAGE_ROUTES 128u /* at least the number of routes */
#define RF_REFUSAL_KINDS 5u

/* The HTTP status of each kind of refusal. */
extern const uint16_t rf_refusal_status[RF_REFUSAL_KINDS];

struct rf_table_times {
    _Atomic uint64_t  table;    /* id; 0: not in use, or the last entry, of all further tables */
    struct rf_latency by[3][2]; /* enum rf_client_kind; strong */
};

struct rf_client_refusals {
    char             principal[64]; /* does not change once the entry counts */
    _Atomic uint64_t by[RF_REFUSAL_KINDS];
};

struct rf_usage {
    struct rf_table_times     tables[RF_USAGE_TABLES + 1];
    struct rf_latency         routes[RF_USAGE_ROUTES]; /* by index in the table of routes */
    _Atomic uint64_t          n_slow;                  /* requests above log.slow_request */
    _Atomic uint32_t          n_clients;
    struct rf_client_refusals clients[RF_USAGE_CLIENTS];
};

/* An operation is answered. Thread: the owner's. */
void rf_usage_time(struct rf_usage *usage, uint64_t table, enum rf_client_kind kind, bool strong,
                   uint64_t us);
/* A request to the route with this index has its response. Thread: the owner's. */
void rf_usage_time_route(struct rf_usage *usage, uint32_t route, uint64_t us);
void rf_usage_count_slow(struct rf_usage *usage);
/* A request is answered with this status. Only refusals count: rf_refusal_status. @param principal "": not known.
 * Thread: the owner's. */
void rf_usage_refusal(struct rf_usage *usage, const char *principal, uint16_t status);

#endif
