/* The model store: the simulator's simple implementation of struct rf_store_ops. An ordered map per
 * shard with the same rules as the real store: an apply is acknowledged after a sync, a read never
 * shows what is not durable, the newest version wins. A crash loses a random tail of what was not
 * synced. Thread: the simulator's. Blocks: no. */
#ifndef RF_SIM_MODEL_MODEL_STORE_H
#define RF_SIM_MODEL_MODEL_STORE_H

#include "base/rng.h"
#include "base/time.h"
#include "store_api/store_op.h"
#include "plugins/call/guard.h"

struct rf_model_store;

/* One stored row, in (table, token, key) order. */
struct rf_model_row {
    uint64_t      table;
    uint64_t      token;
    struct rf_row row; /* holds a blob reference */
};

struct rf_model_config {
    uint64_t              partition_mask;   /* partitions - 1: a SCAN sees the tokens of one */
    uint64_t              table;            /* of users */
    struct rf_key_groups  groups;           /* of that table */
    uint64_t              grace_ms;         /* its tombstone_grace */
    uint64_t              mark_interval_ms; /* between two saves of the marks */
    uint64_t              memo_bytes;       /* of the memo of stamps */
    bool                  checking;         /* the marks after each change */
    struct rf_plugin_use *conflict;         /* of a table with siblings; NULL: all siblings stay */
};

/* NULL without memory. */
struct rf_model_store *rf_model_new(const struct rf_model_config *config);
void                   rf_model_free(struct rf_model_store *store);
/* A new life begins. @param id new and random: the store of its dots (format/set.h). */
void rf_model_begin(struct rf_model_store *store, uint64_t id);

/* As rf_store_log_begin / _end of the real store: what was appended until `begin` is durable at
 * `end`, and its completions come out of poll. False: nothing to sync. */
bool rf_model_sync_begin(struct rf_model_store *store);
void rf_model_sync_end(struct rf_model_store *store);

/* The process dies: a random prefix of what is not synced survives, completions are lost. */
void rf_model_crash(struct rf_model_store *store, struct rf_rng *rng);

/* As rf_store_set_layout, for the table of users. */
void rf_model_set_layout(struct rf_model_store *store, uint64_t layout, bool moves);
/* While set, applies to tables of users answer RF_STORE_FULL. */
void rf_model_set_full(struct rf_model_store *store, bool full);

/* Background work: saves the marks when their interval is over, and merges all files, which removes dead rows that every
 * replica has (core/control/repair/README.md). */
void rf_model_work(struct rf_model_store *store, struct rf_time now);
/* Rows that merges have removed so far. */
uint64_t rf_model_purged(const struct rf_model_store *store);
/* Rows that went because other nodes own their ranges now. */
uint64_t rf_model_given_up(const struct rf_model_store *store);

/* The durable row of a key; NULL when there is none. */
const struct rf_row *rf_model_find(const struct rf_model_store *store, uint64_t table,
                                   uint64_t token, struct rf_slice key);
/* Equal contents give equal digests. */
uint64_t rf_model_digest(const struct rf_model_store *store);

extern const struct rf_store_ops rf_model_ops;

#endif
