/* The stamped rows that have lately been the newest of their key in a store, and whether a strong read has found them there.
 * When a try of a stamped write meets a newer row, the memo tells whether an earlier try may have taken effect
 * (core/shard/README.md). It is a set-associative table of fixed size, and lost at a restart.
 *
 * Each part of the store also has a *floor*: the memo cannot speak for its versions up to there, because the part or a former
 * replica may have held them unnoticed. Thread: owner. Blocks: no. */
#ifndef RF_STORE_API_STAMP_MEMO_H
#define RF_STORE_API_STAMP_MEMO_H

#include "store_api/store_op.h"

struct rf_stamp_memo {
    struct rf_stamp_bucket *buckets; /* NULL until the first stamped row */
    uint32_t                n_buckets;
    uint64_t                limit;   /* no node has taken a higher stamp */
    uint64_t                horizon; /* the memo speaks for all versions above it */
};

void rf_stamp_memo_init(struct rf_stamp_memo *memo, uint64_t bytes);
void rf_stamp_memo_fini(struct rf_stamp_memo *memo);
/* @param wall_ms what other members confirm; 0: not known */
void rf_stamp_memo_set_time(struct rf_stamp_memo *memo, uint64_t wall_ms);

/* Raises a floor to the version. */
void rf_stamp_memo_forget(struct rf_stamp_memo *memo, uint64_t *floor, uint64_t hlc);
/* A row, stamped or not, has become the newest of its key.
 * @param floor of its part @param unseen the highest version of the key that the store may have lost, or cannot read; 0: none */
void rf_stamp_memo_note(struct rf_stamp_memo *memo, uint64_t *floor, struct rf_version version,
                        uint64_t unseen);
/* A strong read may count this store among the holders of the version. */
void rf_stamp_memo_mark(struct rf_stamp_memo *memo, struct rf_version version);
/* The answer to a try of a stamped write (see struct rf_apply_op); ABSENT: the key has no newer row, so the try may be stored.
 * @param newest the key's row, if it has a version */
enum rf_store_status rf_stamp_memo_vote(struct rf_stamp_memo *memo, uint64_t *floor,
                                        const struct rf_row *row, const struct rf_row *newest,
                                        uint64_t unseen);

#endif
