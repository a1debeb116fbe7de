/* How many requests the whole cluster gets that one limit of the request rate is about. Each node reports to a *counter* how many came to
 * it. The counter is the same live member for all nodes, another one for each limit, and answers with the sum. From that each node
 * knows its share of the limit (server/host/control/rates.h).
 *
 * Body of RF_MSG_RATE: u64 id of the limit, varint requests. Of RF_MSG_RATE_ACK: u64 id, varint requests of all nodes per second. */
#ifndef RF_CORE_CONTROL_RATES_H
#define RF_CORE_CONTROL_RATES_H

#include "core/event.h"

#define RF_RATES_MAX 1024u /* limits that a node knows at a time */
#define RF_RATE_WINDOW_US 1000000u

struct rf_control;

/* Requests in the present window, and in the one before. */
struct rf_rate_count {
    uint64_t window; /* its number */
    uint64_t now, before;
};

struct rf_rate_entry {
    uint64_t             id;
    uint64_t             used_us;
    struct rf_rate_count own; /* requests that came to this node */
    struct rf_rate_count all; /* to all nodes, while this one is the counter */
    uint64_t total, told_us;  /* what the counter has answered last, and when; 0: nothing */
};

struct rf_rates {
    uint32_t              n, cap;
    struct rf_rate_entry *list;
};

/* So many requests have come since the last call. */
void rf_rates_asked(struct rf_control *control, uint64_t id, uint64_t n);
void rf_rates_message(struct rf_control *control, const struct rf_message *message);
void rf_rates_fini(struct rf_control *control);

#endif
