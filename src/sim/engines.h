/* The storage engines of a simulated node (--storage): which one its table names, its faults, and the calls under way. */
#ifndef RF_SIM_ENGINES_H
#define RF_SIM_ENGINES_H

#include "sim/fake_engine.h"
#include "storage/db.h"

enum rf_sim_mood {
    RF_SIM_STEADY, /* the table changes its engine now and then */
    RF_SIM_MOODY,  /* the engines also fail, stall and fill up */
    RF_SIM_LOSING  /* they also roll back and spoil entries, and one of them is volatile */
};

struct rf_sim_engines;

struct rf_sim_engines *rf_sim_engines_new(uint64_t seed, uint64_t table);
void                   rf_sim_engines_free(struct rf_sim_engines *self); /* NULL is allowed */
/* The engine of RF_SIM_VOLATILE; borrowed. */
struct rf_engine *rf_sim_engines_of_neighbour(struct rf_sim_engines *self, uint64_t table);
/* The node has started, with its table. */
void rf_sim_engines_start(struct rf_sim_engines *self, struct rf_db *db, uint32_t n_shards);
/* The process dies: calls under way may still arrive, and are then given up. */
void rf_sim_engines_stop(struct rf_sim_engines *self);

/* Something happens to the engines, as the mood allows. */
void rf_sim_engines_disturb(struct rf_sim_engines *self, enum rf_sim_mood mood);
/* Failures, stalls and the lack of space end. */
void rf_sim_engines_heal(struct rf_sim_engines *self);

/* The next read that calls an engine; NULL: none. During a stall the reads are kept instead, and `work` ends them after it. */
struct rf_cold_read *rf_sim_engines_read(struct rf_sim_engines *self, uint32_t shard);
/* One piece of work of a shard, after rf_store_set_time. It may complete operations. */
void rf_sim_engines_work(struct rf_sim_engines *self, uint32_t shard, uint64_t now_us);

/* Batches that the engines have taken, and how often one has gone back. */
uint64_t rf_sim_engines_batches(const struct rf_sim_engines *self);
uint64_t rf_sim_engines_rollbacks(const struct rf_sim_engines *self);

#endif
