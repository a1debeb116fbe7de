/* The slow-request log of a node. It writes each entry to the node's log, and keeps the latest ones for GET /admin/v1/slow-requests.
 * Thread: any. Blocks: only on a lock that is held while entries are copied. */
#ifndef RF_SERVER_HOST_SHARD_SLOW_LOG_H
#define RF_SERVER_HOST_SHARD_SLOW_LOG_H

#include <uv.h>

#include "base/log.h"
#include "ring/ring.h"

#define RF_SLOW_KEPT 100u

/* An entry has no key and no value, because the role `monitor` may read it. */
struct rf_slow_entry {
    uint64_t at_ms;
    const char *
        operation; /* static: the operationId of the route, "syncLog" for a sync of the write-ahead log, or "stall" */
    char request
        [40]; /* the trace id, or else the id that the node gave the request; empty for a sync or a stall */
    char     table[RF_NAME_MAX + 1]; /* empty if no table was reached */
    char     replica[RF_NAME_MAX +
                     1]; /* the other node for which the request waited longest; empty if none */
    uint16_t status;     /* of the HTTP response; 0 for a sync or a stall */
    uint64_t duration_us;
    /* Parts of the duration: before the request was started, in this node's storage, and waiting for other nodes. */
    uint64_t queue_us, disk_us, replica_us;
    uint64_t left_out; /* slow requests since the previous entry that the rate limit has dropped */
};

struct rf_slow_log {
    uv_mutex_t lock;
    struct rf_slow_entry
             kept[RF_SLOW_KEPT]; /* a ring buffer; entry number n is at n % RF_SLOW_KEPT */
    uint64_t n_entries;          /* since the start */
    uint64_t left_out;           /* since the last entry */
    uint64_t second;             /* the wall-clock second to which `n_in_second` refers */
    uint32_t n_in_second;
    struct rf_log_series series;
};

void rf_slow_log_init(struct rf_slow_log *log);
void rf_slow_log_fini(struct rf_slow_log *log);
/* Adds an entry, unless there were ten in the same second. Ignores entry->left_out. */
void rf_slow_log_add(struct rf_slow_log *log, const struct rf_slow_entry *entry);
/* Copies the kept entries, the newest first, and returns their number. */
uint32_t rf_slow_log_copy(struct rf_slow_log *log, struct rf_slow_entry ret_entries[RF_SLOW_KEPT]);

#endif
