/* The change log of a simulated node, with a reader that keeps its position through crashes. The reader must get every write that the
 * store has acknowledged, or else a gap; and a gap needs a cause. Sets of siblings are left out, since a store logs only those that add something. */
#ifndef RF_SIM_FEED_H
#define RF_SIM_FEED_H

#include "storage/db.h"

struct rf_sim_feed;

struct rf_sim_feed_stats {
    uint64_t survivors; /* acknowledged writes that the reader got only after a power cut */
    uint64_t gaps;
};

/* @param table whose writes are checked @param max_bytes of the log; with UINT64_MAX its size is no cause for a gap */
struct rf_sim_feed *rf_sim_feed_new(uint64_t seed, uint64_t table, uint64_t max_bytes);
void                rf_sim_feed_free(struct rf_sim_feed *feed); /* NULL is allowed */

/* The node has opened its database, and has run no job yet. @param config of that database */
void rf_sim_feed_open(struct rf_sim_feed *feed, struct rf_db *db,
                      const struct rf_db_config *config);
/* The database is closed. */
void rf_sim_feed_close(struct rf_sim_feed *feed);
void rf_sim_feed_note_power_cut(struct rf_sim_feed *feed);
/* From now on a gap has a cause, such as a full disk. */
void rf_sim_feed_allow_gaps(struct rf_sim_feed *feed);

/* The store gets an operation, or has completed one. The first marks the operation. */
void rf_sim_feed_note_op(struct rf_sim_feed *feed, struct rf_store_op *op);
void rf_sim_feed_note_done(struct rf_sim_feed *feed, const struct rf_store_done *done);

/* Now and then reads a page. Returns the promise that the log has broken; NULL: none. */
const char *rf_sim_feed_turn(struct rf_sim_feed *feed);

struct rf_sim_feed_stats rf_sim_feed_stats(const struct rf_sim_feed *feed); /* NULL is allowed */

#endif
