/* The file `restored`: which snapshots a data directory was made from (src/format/doc/restored.md). */
#ifndef RF_FORMAT_RESTORED_H
#define RF_FORMAT_RESTORED_H

#include "base/buf.h"
#include "base/rc.h"

#define RF_RESTORED_FILE "restored"
/* A second file, for a restore of the whole cluster. It has this line, followed by the number of the snapshots' last deactivation (ring/map_rights.h). */
#define RF_RESTORED_RIGHTS_FILE "restored.rights"
#define RF_RESTORED_RIGHTS_HEAD "format 1\nrestores "
/* A restore of the whole cluster adds this to each node's generation: above every run in which the others may have met the node. */
#define RF_RESTORED_GENERATIONS (UINT64_C(1) << 20)

/* The moment at which the snapshot of one table was taken. */
struct rf_restored_table {
    uint64_t table;
    uint64_t layout;        /* of the node's map (struct rf_map); 0: not known */
    uint64_t n_gone;        /* members that had left by then */
    uint64_t taken_ms;      /* by the wall clock */
    uint64_t kept_since_ms; /* the node had deleted no rows of ranges that it gave up since then */
};

struct rf_restored_record {
    uint64_t        cluster;
    uint64_t        token_seed; /* with which the tokens of the rows were made; 0: not known */
    struct rf_slice tables;     /* written by rf_restored_put_table, one after another */
};

/* All nodes place keys with the same seed: from the cluster's id, and the secret file if any. */
uint64_t rf_token_seed(uint64_t cluster, uint64_t hash_secret);

void rf_restored_put_table(struct rf_buf *tables, const struct rf_restored_table *table);
/* The table's entry; all zeros when it had no snapshot. */
struct rf_restored_table rf_restored_find(struct rf_slice tables, uint64_t table);

/* Appends the whole file. Out of memory shows in buf->failed. */
void rf_restored_encode(struct rf_buf *buf, const struct rf_restored_record *record);
/* ret_record borrows the bytes. RF_OK, RF_CORRUPT, RF_WRONG_VERSION. */
RF_CHECKED struct rf_result rf_restored_decode(struct rf_slice            bytes,
                                               struct rf_restored_record *ret_record);

#endif
