/* What every part of the storage needs to know of its node and its shard. */
#ifndef RF_STORAGE_FILE_HOME_H
#define RF_STORAGE_FILE_HOME_H

#include <stdatomic.h>

#include "base/fs.h"
#include "storage/file/identity.h"

#define RF_PATH_SIZE 4096u

/* When an apply is acknowledged (D5). */
enum rf_sync_mode {
    RF_SYNC_GROUP, /* when it is on the disk */
    RF_SYNC_INTERVAL, /* when it is written: a killed process loses nothing, a power cut loses what was written
                         in the last sync_interval_ms */
    RF_SYNC_NONE, /* when it is written; it is synced with rows of other tables, or by the system */
};

struct rf_change_log;
struct rf_log_follower;
struct rf_open_files;

struct rf_db_config {
    struct rf_fs fs;
    const char  *dir;          /* made when missing (its parent must exist) */
    uint32_t     n_partitions; /* 1 … 256, a power of two; used at the first start */
    uint32_t     n_shards;     /* 1 … 254 */
    uint64_t     segment_max;  /* bytes per segment of the log */
    uint64_t
        wal_allocate; /* the log takes disk space in steps of so many bytes; 0: as it is written */
    uint64_t random;  /* the host's; becomes the node id at the first start */
    uint64_t secret;  /* the host's, independent of `random`; becomes the secret of the logs */
    /* Limits of the node, shared by the stores (rf_place_share); 0: none. */
    uint64_t memtable_max; /* bytes of one table's memtables; above it they are flushed */
    uint64_t
        memtable_total_max; /* bytes of all memtables; above it the largest table is flushed, at
                                    twice as much writes are refused */
    uint64_t file_max;      /* bytes of an SSTable, unless a key group or a row needs more */
    uint64_t block_cache;   /* bytes for blocks of files; less than 64 KiB per store: no cache */
    uint32_t open_files;    /* descriptors for the table files of all stores */
    uint64_t
        wal_max; /* bytes of all segments; above it the memtables that need the oldest one are flushed */
    const uint64_t *
        tables; /* the users' tables; borrowed until the database is open. Damage of the log concerns them all */
    uint32_t n_tables;
    uint32_t
        mark_interval_ms; /* marks of comparisons are saved so often (store_api/marks.h); more than twice the time limit
                                  of requests; 0: the default, a minute */
    uint64_t
        hint_window_ms; /* hints are delivered for so long; 0: not known, then what siblings have replaced stays */
    uint64_t idempotency_window_ms; /* how long records of writes are kept (D17); 0: for ever */
    /* Runs work(argument, i) for all i < n and returns when all have ended. May use several threads at once.
     * Recovery uses it. NULL: one after the other. */
    void (*run_all)(void *context, void (*work)(void *argument, uint32_t index), void *argument,
                    uint32_t n);
    void *run_context;
    struct rf_log_follower
        *followers; /* storage/wal/follower.h; borrowed. With some no file of the log is reused */
    const _Atomic uint32_t *n_followers; /* may grow while the database is open; NULL: none */
    struct rf_change_log *change_log; /* see rf_db_set_change_log; no file is reused then, either */
    uint32_t
        disk_reserve; /* hundredths of a percent of the disk that are kept for merges. With less free
                              space new values are refused (RF_STORE_FULL), deletes are not */
};

static inline uint32_t rf_count_followers(const struct rf_db_config *config)
{
    return config->n_followers == NULL ? 0 : atomic_load(config->n_followers);
}

/* The node. While the database is open, only token_seed and three fields of the identity change:
 * cluster, unsure and generation. */
struct rf_home {
    struct rf_db_config   config;
    struct rf_identity    identity;
    _Atomic uint64_t      token_seed;   /* for new files */
    struct rf_open_files *open_files;   /* the descriptors of table files */
    _Atomic uint64_t     *merge_memory; /* bytes that compactions of large rows have claimed */
};

/* The store of one shard. */
struct rf_place {
    const struct rf_home *home;
    uint32_t              shard;
    uint64_t mono_ms;      /* the monotonic time, from the host: tries and pauses wait by it */
    uint64_t wall_ms;      /* rf_clock_agreed_ms; 0: not known */
    uint64_t confirmed_ms; /* rf_clock_confirmed_ms: rows leave the disk by it. 0: not known */
    uint64_t outage_hlc;   /* an owner was down up to this version; UINT64_MAX: one is */
};

/* Partitions are cut by the low bits of the token. */
static inline uint32_t rf_partition_of(const struct rf_home *home, uint64_t token)
{
    return (uint32_t)token & (home->identity.n_partitions - 1);
}

/* The shard whose store has the partition. */
static inline uint32_t rf_shard_of(const struct rf_home *home, uint32_t partition)
{
    return partition % home->config.n_shards;
}

/* A store's part of a limit of the node, in proportion to its partitions. One without any uses nothing, and counts as having one. */
static inline uint64_t rf_place_share(const struct rf_place *place, uint64_t limit)
{
    uint32_t all = place->home->identity.n_partitions;
    uint32_t own =
        place->shard < all ? (all - 1 - place->shard) / place->home->config.n_shards + 1 : 1;
    return limit * own / all;
}

#endif
