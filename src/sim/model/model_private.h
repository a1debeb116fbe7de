/* Inside of the model store: model_store.c (operations on keys, syncs, crashes), model_scan.c (what scans gather),
 * model_marks.c (marks, and dead rows that go). */
#ifndef RF_SIM_MODEL_MODEL_PRIVATE_H
#define RF_SIM_MODEL_MODEL_PRIVATE_H

#include "store_api/marks.h"
#include "store_api/repair_memo.h"
#include "sim/model/model_store.h"
#include "store_api/stamp_memo.h"

#define MODEL_PARTITIONS_MAX 64u

/* A sorted array is enough: simulated nodes hold hundreds of rows. */
struct rf_model_map {
    struct rf_model_row *rows;
    uint32_t             n, cap;
};

/* A change of the map that is not durable yet, or an answer that waits for one. */
struct rf_model_pending {
    uint64_t             seq;
    bool                 is_row; /* a change; else an answer */
    struct rf_model_row  row;
    struct rf_store_done done;
};

struct rf_model_store {
    uint32_t                 magic;
    bool                     full;
    uint64_t                 layout;
    struct rf_model_config   config;
    struct rf_model_map      live;    /* what operations see */
    struct rf_model_map      durable; /* what a crash leaves, with a prefix of `waiting` */
    struct rf_model_pending *waiting; /* in seq order */
    uint32_t                 n_waiting, cap_waiting;
    uint64_t                 seq;     /* of the last append */
    uint64_t                 writing; /* a sync up to here is under way; 0: none */
    uint64_t                 synced;
    uint64_t                 id;           /* of this life: the store in its dots … */
    uint64_t                 last_stamp;   /* … and the last stamp that its clock gave */
    uint64_t                 confirmed_ms; /* the time that other members confirm; 0: not known */
    struct rf_promises      *promises;     /* 64 KB; NULL: none was asked for in this life */
    struct rf_version        promised;     /* the highest promise, also of former runs */
    struct rf_version        bound;        /* after a crash: nothing lower is promised */
    struct rf_store_done    *ready;
    uint32_t                 n_ready, cap_ready;
    struct rf_marks         *marks[MODEL_PARTITIONS_MAX]; /* of the table of users */
    uint64_t                 marks_version;               /* of the last saved row; only rises */
    uint64_t                 settled_ms;                  /* when marks were saved last */
    uint64_t
        kept[MODEL_PARTITIONS_MAX]; /* layout under which the marks name all ranges of the node */
    uint64_t              purged;
    uint64_t              given_up; /* rows of ranges that other nodes own now */
    struct rf_repair_memo repairs;
    struct rf_stamp_memo  stamps;
    uint64_t              stamp_floor;
    bool                  moves; /* under the present layout */
};

/* --- model_store.c */
/* The first row at or behind the place. */
uint32_t rf_model_seek(const struct rf_model_map *map, uint64_t table, uint64_t token,
                       struct rf_slice key);
/* A change that a crash keeps or loses together with all others of store->seq. */
void rf_model_change(struct rf_model_store *store, uint64_t table, uint64_t token,
                     const struct rf_row *row);
/* The answer goes out at once (seq 0), or with the sync that makes `seq` durable. */
struct rf_result rf_model_answer_after(struct rf_model_store *store, uint64_t seq,
                                       const struct rf_store_done *done);
/* Which append last changed this key; 0: it is durable. */
uint64_t rf_model_pending_seq(const struct rf_model_store *store, const struct rf_model_row *row);

/* --- model_scan.c */
/* SCAN. Waits until all rows that it has visited are durable: also one that does not count hides an older one. */
struct rf_result rf_model_scan(struct rf_model_store *store, const struct rf_store_op *op,
                               struct rf_store_done *done);

/* --- model_marks.c */
/* The operations of these names. They return RF_OK with *done filled, or RF_PENDING. */
struct rf_result rf_model_set_ranges(struct rf_model_store *store, const struct rf_store_op *op,
                                     struct rf_store_done *done);
struct rf_result rf_model_get_marks(struct rf_model_store *store, const struct rf_store_op *op,
                                    struct rf_store_done *done);
struct rf_result rf_model_raise_marks(struct rf_model_store *store, const struct rf_store_op *op,
                                      struct rf_store_done *done);
struct rf_result rf_model_forget_marks(struct rf_model_store *store, const struct rf_store_op *op,
                                       struct rf_store_done *done);
/* A row of the table of users is being stored, in the sequence store->seq: marks above it fall with it (A2).
 * @param hlc the oldest version that the store did not have (rf_row_oldest_news). */
void rf_model_late(struct rf_model_store *store, uint64_t token, uint64_t hlc);
/* After a crash: what the disk has. */
void rf_model_load_marks(struct rf_model_store *store);
void rf_model_free_marks(struct rf_model_store *store);

#endif
