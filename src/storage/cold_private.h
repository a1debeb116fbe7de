/* Definitions shared by cold.c and cold_engine.c, which run *cold* reads: those that must wait for the disk or an engine, and so move to
 * another thread.
 * Thread: owner, unless stated otherwise. */
#ifndef RF_STORAGE_COLD_PRIVATE_H
#define RF_STORAGE_COLD_PRIVATE_H

#include "storage/db_private.h"

/* The lookup of one key in the SSTables. It keeps a copy of the newest row found in memtables and cached blocks, because the memtables may be
 * flushed while the lookup runs. No newer row can arrive, because writes to the key wait for the lookup. */
struct cold_lookup {
    struct rf_lookup      lookup;
    struct rf_row         before; /* the newest row found without reading the disk */
    struct rf_find_room   room;
    struct rf_data_file **files;
    /* For each of `files`, the Bloom filter's result and the data blocks that may contain the key, as far as the block cache could supply
     * them. The reading thread cannot use that cache, and would otherwise read the filter and the index from disk again. */
    struct rf_sst_lead *leads;
    uint32_t            n_files;
};

/* The lookup of one record in the idempotency table. A Paxos PREPARE can name several requests, and needs the recorded outcome of each. A
 * large response value is a separate record, with its own lookup (completions.c). */
struct cold_recall {
    struct cold_recall *next;
    uint8_t             name[RF_IDEM_HASH];
    struct cold_lookup  one;
};

/* The state of a read that calls a storage engine (cold_engine.c). */
struct rf_engine_read {
    struct rf_instance_read held;
    uint64_t                bound; /* the instance's highest version when the operation began */
    /* The instance was open when the read was handed to another thread. */
    bool     may_call;
    uint64_t seen_ms; /* when rf_store_expire_reads first saw this read, or 0 */
    /* The read timed out, and its operation has completed without it. */
    _Atomic bool           abandoned;
    struct rf_engine_error error;
    struct rf_cold_read   *next_begun, **at_begun;
};

struct rf_cold_read {
    /* The next read in the queue, or the next one that waits for the same key. */
    struct rf_cold_read *next;
    /* The next read in the same bucket of the hash table of keys being read. */
    struct rf_cold_read *same_bucket;
    struct rf_store_op   op;
    struct cold_lookup   row;
    /* The lookup of the record for the operation's idempotency key. The record cannot change during the read, because only operations on the
     * same item write it, and those wait. */
    struct cold_lookup  record;
    struct cold_recall *recalls;
    /* Both are NULL for an operation on a single key. */
    struct rf_part_scan  *scan;
    struct rf_part_query *query;
    /* The value of tables.losses.over when the read began. That counter rises when lost data becomes readable again, for example after a
     * rebuild. The result may then be outdated, so the lookup is repeated. */
    uint64_t losses_over;
    bool     late; /* nobody waits for the result any more, so the disk read was skipped */
    struct rf_cold_read *waiters, **waiters_end;
    /* If the table has storage engine instances, this is the table, and the read counts against its limit RF_ENGINE_WAITS_MAX. Otherwise it is
     * NULL, and the read counts against the store's limit RF_COLD_MAX. */
    struct rf_store_table *limited_by;
    struct rf_engine_read  engine;
};

/* ---- cold.c */
/* Stops waiting for the read. A scan fails with RF_STORE_CANNOT_SAY, and any other operation is started again as if it had just arrived. The
 * operations that wait for its key then resume. Another thread may still be running the read. */
void rf_cold_end_without(struct rf_store *store, struct rf_cold_read *read);
void rf_cold_free(struct rf_store *store, struct rf_cold_read *read);

/* ---- cold_engine.c */
/* Queues a read that must call the engine instance. */
void rf_cold_engine_enqueue(struct rf_store *store, struct rf_cold_read *read,
                            struct rf_instance *instance);
/* Runs the part of the read that calls the engine: a whole scan, or a key's lookup after the SSTables have been searched. Thread: any one.
 * Blocks: calls the engine. */
void rf_cold_engine_run(struct rf_cold_read *read);
/* Ends the engine call and records any error from it, once the read has returned from its thread. Returns false if the read was abandoned, in which
 * case it is freed. */
bool rf_cold_engine_return(struct rf_store *store, struct rf_cold_read *read);

#endif
