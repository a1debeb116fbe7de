/* The storage of a simulated node: model stores, or the real database on a simulated disk. */
#ifndef RF_SIM_STORE_H
#define RF_SIM_STORE_H

#include "base/rng.h"
#include "base/time.h"
#include "store_api/store_op.h"
#include "plugins/load/loader.h"
#include "sim/engines.h"
#include "sim/feed.h"

#define RF_SIM_TIMEOUT_US 2000000u     /* of requests */
#define RF_SIM_IDEM_WINDOW_MS 3600000u /* longer than a run */
#define RF_SIM_MAX_AHEAD_MS 500u       /* clock.max_ahead */

/* The tables of --neighbours. */
#define RF_SIM_VOLATILE 4712u
#define RF_SIM_DURABLE 4713u
#define RF_SIM_NEIGHBOUR_GRACE_MS 10000u
#define RF_SIM_LONG_GRACE_MS                                                                       \
    864000000u                /* of the next two, so that Paxos records last the whole run */
#define RF_SIM_EXPIRING 4714u /* has a max_ttl */
#define RF_SIM_EXPIRING_TTL_MS 2000u
#define RF_SIM_CACHE 4715u  /* volatile */
#define RF_SIM_FOLDED 4716u /* of --folds; it keeps its tombstones */

struct rf_sim_store;

struct rf_sim_store_config {
    bool                 engine;  /* the real one */
    bool                 storage; /* its table has a storage engine, too (engines.h) */
    bool                 neighbours, folds;
    uint64_t             node;   /* the node's id */
    struct rf_key_groups groups; /* of its table */
    uint64_t             seed;
    uint32_t             n_shards, n_partitions;
    uint64_t             table; /* of users */
    uint64_t             hint_window_ms;
    uint64_t             grace_ms;   /* its tombstone_grace */
    uint64_t             max_ttl_ms; /* 0: none. Models do not purge by it */
    bool                 checking;   /* models check their marks after each change */
    bool short_segments; /* a few rows fill a segment of the log, so that neighbours are parted */
    bool ample_memory;   /* a bound on all memtables together is four times as high */
    bool
        waits_for_orders; /* the database takes no snapshots, and merges only when it is asked to */
    struct rf_plugin_use *conflict;   /* of a table with siblings; NULL: the latest write wins */
    struct rf_index_set  *indexes;    /* of its table; NULL: none */
    struct rf_plugin_use *compaction; /* of the database; NULL: none */
};

/* Corrupts an index file, or drops the indexes and defines them again. The node is up. */
void rf_sim_store_disturb_indexes(struct rf_sim_store *store, struct rf_rng *rng);

struct rf_sim_store *rf_sim_store_new(const struct rf_sim_store_config *config);
void                 rf_sim_store_free(struct rf_sim_store *store);

/* The node starts. False, with a sentence, when the database refuses its own directory. */
bool rf_sim_store_open(struct rf_sim_store *store, char why[512]);
/* The process dies at a random point of what its store was just doing; with a power cut what was
 * not synced is partly lost, else only what was not written. */
void rf_sim_store_crash(struct rf_sim_store *store, struct rf_rng *rng, bool power_cut);

/* As rf_store_ops. */
struct rf_result rf_sim_store_submit(struct rf_sim_store *store, uint32_t shard,
                                     struct rf_store_op *op, struct rf_store_done *ret_done);
uint32_t         rf_sim_store_poll(struct rf_sim_store *store, uint32_t shard,
                                   struct rf_store_done *ret_done, uint32_t max);
/* The log of a shard: begin answers whether there is something to sync; end does it. */
bool rf_sim_store_sync_begin(struct rf_sim_store *store, uint32_t shard, uint64_t mono_us);
void rf_sim_store_sync_end(struct rf_sim_store *store, uint32_t shard);
/* Reads that wait for the disk: begin takes the next one, false when there is none (or too many are
 * under way); end ends one of those that were begun, whichever. */
bool rf_sim_store_read_begin(struct rf_sim_store *store, uint32_t shard);
void rf_sim_store_read_end(struct rf_sim_store *store, uint32_t shard, struct rf_rng *rng);
/* Flush and compaction: one piece of work of a shard, if any is due. */
void rf_sim_store_work(struct rf_sim_store *store, uint32_t shard, struct rf_time now,
                       uint64_t confirmed_ms);
/* The real database is to flush all rows. */
void rf_sim_store_flush(struct rf_sim_store *store);
/* The real database is to merge the files that it has, without a flush. */
void rf_sim_store_compact(struct rf_sim_store *store);
/* The real database is to flush all rows, and to merge the files that it has, and loses its row cache; a model merges all the time. */
void rf_sim_store_merge(struct rf_sim_store *store);

/* Despite `waits_for_orders`, the real database merges as its plugin decides, until the node stops. */
void rf_sim_store_merge_freely(struct rf_sim_store *store);

/* NULL: the node has no change log. */
struct rf_sim_feed *rf_sim_store_feed(const struct rf_sim_store *store);
/* NULL: the table has no storage engine. */
struct rf_sim_engines *rf_sim_store_engines(const struct rf_sim_store *store);

/* As rf_store_set_outage. The real database only. */
void rf_sim_store_set_outage(struct rf_sim_store *store, uint32_t shard, bool lasts,
                             uint64_t wall_ms);
/* As rf_store_set_layout. */
void rf_sim_store_set_layout(struct rf_sim_store *store, uint32_t shard, uint64_t table,
                             uint64_t layout, bool moves);
/* As rf_db_set_token_seed. */
void rf_sim_store_set_token_seed(struct rf_sim_store *store, uint64_t seed);

/* Flips a bit in a table file of users, and makes a sector of one bad, if there is one; now and then bad
 * sectors can be read again. The real database only. */
void rf_sim_store_rot(struct rf_sim_store *store);
/* Removes the last table file of users in the order of paths: with one key, the newest one. The real database only, while the node
 * is down. False: there is none. */
bool rf_sim_store_lose_file(struct rf_sim_store *store);
/* Likewise all files of RF_SIM_DURABLE that have deletes. */
void rf_sim_store_lose_deletes(struct rf_sim_store *store);
/* Empties the directory of the log. The real database only, while the node is down. */
void rf_sim_store_lose_log(struct rf_sim_store *store);
void rf_sim_store_set_full(struct rf_sim_store *store, bool full);
/* The durable row of a key, for the checkers and the start of a node: FOUND, whose blob the caller drops;
 * ABSENT; CANNOT_SAY; FAILED. */
enum rf_store_status rf_sim_store_get(struct rf_sim_store *store, uint64_t table,
                                      struct rf_slice key, uint64_t token, struct rf_row *ret_row);
uint64_t             rf_sim_store_digest(const struct rf_sim_store *store);
/* Files flushed and merged so far, over all lives. */
uint64_t rf_sim_store_flushes(const struct rf_sim_store *store);
/* Dead rows that merges have removed (model stores). */
uint64_t rf_sim_store_purged(const struct rf_sim_store *store);
uint64_t rf_sim_store_given_up(const struct rf_sim_store *store);
/* Adds the reads of the disk, damages found and losses rebuilt so far, over all lives. */
void rf_sim_store_sum(const struct rf_sim_store *store, uint64_t *cold_reads, uint64_t *damages,
                      uint64_t *rebuilt_losses);

#endif
