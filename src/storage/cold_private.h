/* What cold.c and cold_engine.c share. Thread: owner, unless stated otherwise. */
#ifndef RF_STORAGE_COLD_PRIVATE_H
#define RF_STORAGE_COLD_PRIVATE_H

#include "storage/db_private.h"

/* One look-up. The row that memtables and cached files had is copied: memtables may be flushed
 * meanwhile. New rows of the key cannot come in, for its writes wait. */
struct cold_lookup {
    struct rf_lookup      lookup;
    struct rf_row         before; /* the best row before the disk was asked */
    struct rf_find_room   room;
    struct rf_data_file **files;
    struct rf_sst_lead   *leads; /* for each of them */
    uint32_t              n_files;
};

/* One of the further records that a PREPARE names. */
struct cold_recall {
    struct cold_recall *next;
    uint8_t             name[RF_IDEM_HASH];
    struct cold_lookup  one;
};

/* Of an operation that calls a storage engine (cold_engine.c). */
struct rf_engine_read {
    struct rf_instance_read held;
    uint64_t                bound;    /* of the instance, when the operation began */
    bool                    may_call; /* the instance was open when another thread got the read */
    uint64_t                seen_ms;  /* when rf_store_expire_reads saw it first; 0: not yet */
    _Atomic bool           abandoned; /* it took too long, and its operation has ended without it */
    struct rf_engine_error error;
    struct rf_cold_read   *next_begun, **at_begun;
};

struct rf_cold_read {
    struct rf_cold_read
        *next; /* the next one in the queue, or the next one that waits for the same key */
    struct rf_cold_read
        *same_bucket; /* the next key in the same bucket of keys that are being read */
    struct rf_store_op   op;
    struct cold_lookup   row;
    struct cold_lookup   record; /* of the operation's idempotency key. It belongs to one key, whose
                                    operations wait, so that it does not change */
    struct cold_recall  *recalls;
    struct rf_part_scan *scan; /* NULL: an operation on a key */
    uint64_t
         losses_over; /* tables.losses.over at the start; if it changes, the look-up is repeated */
    bool late;        /* nobody waits for it any more, so the disk was not asked */
    struct rf_cold_read *waiters, **waiters_end;
    /* The table whose limit it counts against, since its part has an instance; NULL: it counts against RF_COLD_MAX. */
    struct rf_store_table *limited_by;
    struct rf_engine_read  engine;
};

/* ---- cold.c */
/* Ends the operation as if it came now, while another thread may still run the read, and lets those go on that wait for its key. */
void rf_cold_end_without(struct rf_store *store, struct rf_cold_read *read);
void rf_cold_free(struct rf_store *store, struct rf_cold_read *read);

/* ---- cold_engine.c */
/* Queues a read that must ask the part's instance. */
void rf_cold_engine_enqueue(struct rf_store *store, struct rf_cold_read *read,
                            struct rf_instance *instance);
/* Runs a scan, or the last step of a look-up. Thread: any one. Blocks: calls the engine. */
void rf_cold_engine_run(struct rf_cold_read *read);
/* The read has come back from its thread. False: it was abandoned, and is freed. */
bool rf_cold_engine_return(struct rf_store *store, struct rf_cold_read *read);

#endif
