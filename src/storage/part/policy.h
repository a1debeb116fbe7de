/* What the storage needs to know of a table. */
#ifndef RF_STORAGE_PART_POLICY_H
#define RF_STORAGE_PART_POLICY_H

#include "base/key_groups.h"
#include "format/row.h"
#include "format/sst.h"
#include "plugins/call/conflict.h"
#include "plugins/call/engine.h"
#include "plugins/call/index_set.h"
#include "storage/file/home.h"

/* The plugins are borrowed until the store gets its next policy for the table. Jobs and scans copy the policy and can outlive that,
 * so they must not call the plugins of their copy. */
struct rf_table_policy {
    uint64_t              id;
    struct rf_key_groups  groups; /* not known yet while the log is replayed */
    struct rf_plugin_use *conflict;
    struct rf_plugin_use *compaction; /* NULL: only compaction_default is asked */
    struct rf_plugin_use
        *compaction_default; /* asked when `compaction` gives no plan; may be NULL */
    struct rf_engine
        *storage; /* NULL: memtables are flushed to files. The store takes a reference */
    struct rf_index_set *indexes;            /* NULL: none. The store takes a reference */
    uint32_t             bloom_bits_per_key; /* 0: no filter */
    enum rf_sst_codec    codec;              /* of data blocks */
    uint64_t             row_cache_bytes;    /* of the node; 0: no row cache */
    uint64_t             max_ttl_ms;         /* every item expires within it; 0: it need not */
    uint64_t             tombstone_grace_ms; /* a tombstone is kept at least so long */
    uint64_t             max_ahead_ms;       /* how far a version may be ahead of the clock */
    enum rf_sync_mode    sync;
    uint32_t             sync_interval_ms; /* INTERVAL: 1 … */
    bool
        restoring; /* a restore does not send its rows again, so no volatile engine gets them yet */
    bool dropped;  /* for good: operations are refused, and all rows leave the disk */
    bool lacks_conflict; /* the table's conflict plugin could not be loaded */
};

/* Without its conflict plugin a table may have rows of any kind. */
static inline bool rf_policy_may_have_siblings(const struct rf_table_policy *policy)
{
    return policy->lacks_conflict || rf_conflict_keeps_siblings(policy->conflict);
}

#endif
