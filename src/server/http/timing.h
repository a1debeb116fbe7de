/* Measures how long a request takes and what it waits for, for the latency histograms and the slow-request log.
 * The clock starts when the whole request has arrived, and stops when the response is ready, so a slow client does not count.
 * Thread: that of the exchange. Blocks: no. */
#ifndef RF_SERVER_HTTP_TIMING_H
#define RF_SERVER_HTTP_TIMING_H

#include "core/event.h"

struct rf_exchange;

struct rf_timing {
    uint64_t began_us; /* monotonic; 0 while the clock does not run */
    uint64_t table;    /* id of the table of the operations; 0 if there was none */
    struct rf_waits
        waits; /* of all operations that ran one after another, or of the slowest of concurrent ones */
};

/* Starts the clock from zero: when the request has arrived, and when a long poll wakes up. */
void rf_timing_start(struct rf_exchange *exchange);
/* Stops the clock without a result, while a long poll waits for a change. */
void rf_timing_pause(struct rf_exchange *exchange);
/* Adds the waits of a finished operation on the table. */
void rf_timing_add(struct rf_exchange *exchange, uint64_t table, const struct rf_waits *waits);
/* Records the request, which gets a response with this HTTP status. */
void rf_timing_end(struct rf_exchange *exchange, uint16_t status);

#endif
