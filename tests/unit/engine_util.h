/* A store on a simulated disk whose table has a fake storage engine. The test decides which job runs when. */
#ifndef RF_ENGINE_UTIL_H
#define RF_ENGINE_UTIL_H

#include "store_util.h"

#include "base/log.h"
#include "sim/disk.h"
#include "sim/fake_engine.h"

#define START_MS 1000000u
#define LIFE_MS 100000u /* max_ttl and tombstone_grace */

struct rig {
    struct rf_disk        *disk;
    struct rf_db_config    config;
    struct rf_db          *db;
    struct rf_store       *store;
    struct rf_fake_engine  fake;
    struct rf_engine      *durable, *other, *in_memory;
    struct rf_table_policy policy;
    uint64_t               now_ms;
};

static inline struct rf_engine *rig_former(void *context, uint64_t table,
                                           const struct rf_engine *described)
{
    struct rig *rig = context;
    (void)table;
    return strcmp(described->plugin, "durable") == 0 ? rig->durable
           : strcmp(described->plugin, "other") == 0 ? rig->other
                                                     : rig->in_memory;
}

static inline void rig_pass(struct rig *rig, uint64_t ms)
{
    rig->now_ms += ms;
    set_store_time(rig->store, rig->now_ms);
}

/* Opens the store, but none of its instances. */
static inline void rig_open(struct rig *rig)
{
    struct rf_err error;
    assert_rc_ok(rf_db_open(&rig->config, &rig->db, &error));
    assert_rc_ok(rf_db_add_table(rig->db, &rig->policy));
    rf_db_load_former(rig->db, rig_former, rig);
    rig->store = rf_db_store(rig->db, 0);
    rig_pass(rig, 0);
}

static inline void rig_cut_power(struct rig *rig)
{
    rf_disk_stop_after(rig->disk, 1);
    rf_db_close(rig->db);
    rf_disk_crash(rig->disk);
    rig_open(rig);
}

static inline void rig_name(struct rig *rig, struct rf_engine *engine)
{
    rig->policy.storage = engine;
    assert_rc_ok(rf_store_set_policy(rig->store, &rig->policy));
}

static inline bool rig_log(struct rig *rig)
{
    bool writes = rf_store_log_begin(rig->store);
    if (writes) {
        rf_store_log_run(rig->store);
        rf_store_log_end(rig->store);
    }
    return writes;
}

/* Runs the ordinary jobs that are due. False: none was. */
static inline bool rig_jobs(struct rig *rig)
{
    bool ran = false;
    for (uint32_t n = 0;; n++) {
        struct rf_job *job = rf_store_job_begin(rig->store);
        assert_true(n < 1000);
        if (job == NULL && !rig_log(rig)) {
            return ran;
        }
        if (job != NULL) {
            while (!rf_job_step(job)) {
            }
            assert_rc_ok(rf_store_job_end(rig->store, job));
            rf_store_check(rig->store);
            ran = true;
        }
    }
}

static inline void rig_finish(struct rig *rig, struct rf_job *job)
{
    while (!rf_job_step(job)) {
    }
    rf_store_engine_job_end(rig->store, job);
    rf_store_check(rig->store);
}

static inline struct rf_job *rig_engine_begin(struct rig *rig)
{
    struct rf_job *job = rf_store_engine_job_begin(rig->store, true);
    return job == NULL && rig_log(rig) ? rf_store_engine_job_begin(rig->store, true) : job;
}

/* Runs one job that calls the engine. False: none is due. */
static inline bool rig_engine_job(struct rig *rig)
{
    struct rf_job *job = rig_engine_begin(rig);
    if (job != NULL) {
        rig_finish(rig, job);
    }
    return job != NULL;
}

static inline void rig_settle(struct rig *rig)
{
    for (uint32_t n = 0;
         rig_jobs(rig) || rig_engine_job(rig) || rf_snapshot_wakes_first(rig->store); n++) {
        assert_true(n < 1000);
    }
}

static inline void rig_flush(struct rig *rig)
{
    rf_store_request_flush(rig->store);
    rig_settle(rig);
    assert_false(rf_store_flush_wanted(rig->store));
}

/* Runs the reads that are due, and the log, until the one operation under way is over. */
static inline struct rf_store_done rig_await(struct rig *rig)
{
    struct rf_store_done done = {0};
    for (uint32_t n = 0; rf_lsm_ops.poll(rig->store, &done, 1) == 0; n++) {
        uint64_t             table = 0;
        struct rf_cold_read *read = rf_store_cold_begin(rig->store);
        read = read != NULL ? read : rf_store_engine_read_begin(rig->store, &table);
        assert_true(n < 100);
        if (read != NULL) {
            rf_cold_read_run(read, 0);
            rf_store_cold_end(rig->store, read);
        } else if (!rig_log(rig)) {
            assert_true(rig_engine_job(rig)); /* the read waits for its instance to open */
        }
    }
    return done;
}

static inline struct rf_store_done rig_run(struct rig *rig, struct rf_store_op *op)
{
    struct rf_store_done done;
    return rf_lsm_ops.submit(rig->store, op, &done).rc == RF_PENDING ? rig_await(rig) : done;
}

static inline struct rf_store_done rig_apply(struct rig *rig, uint64_t token,
                                             const struct rf_row *row, enum rf_apply_mode mode)
{
    struct rf_store_op op = {
        .kind = RF_STORE_APPLY, .table = TEST_TABLE, .token = token, .as.apply.mode = mode};
    set_row(&op, row);
    return rig_run(rig, &op);
}

static inline struct rf_store_op rig_read_op(uint64_t token, struct rf_slice key)
{
    struct rf_store_op op = {.kind = RF_STORE_READ, .table = TEST_TABLE, .token = token};
    set_row(&op, &(struct rf_row){.key = key});
    return op;
}

static inline struct rf_engine_status rig_status(const struct rig *rig)
{
    struct rf_engine_status status = {0};
    rf_store_add_engine_status(rig->store, TEST_TABLE, &status);
    return status;
}

/* The table has the engine `durable`, whose instances are open. */
static inline struct rig *rig_new(uint64_t seed, uint32_t n_partitions)
{
    struct rig *rig = RF_NEW(struct rig);
    assert_non_null(rig);
    rig->disk = rf_disk_new(seed);
    rig->config = small_config(rf_disk_fs(rig->disk), "/data");
    rig->config.n_partitions = n_partitions;
    rig->fake = (struct rf_fake_engine){.rng = {seed}, .waits_one_in = 1};
    rig->durable = rf_fake_engine_load(&rig->fake, "durable", TEST_TABLE, false);
    rig->other = rf_fake_engine_load(&rig->fake, "other", TEST_TABLE, false);
    rig->in_memory = rf_fake_engine_load(&rig->fake, "in-memory", TEST_TABLE, true);
    rig->policy = (struct rf_table_policy){
        .id = TEST_TABLE, .storage = rig->durable, .bloom_bits_per_key = 10};
    rig->now_ms = START_MS;
    rig_open(rig);
    rig_settle(rig);
    return rig;
}

static inline void rig_free(struct rig *rig)
{
    rf_db_close(rig->db);
    rf_engine_drop(rig->durable);
    rf_engine_drop(rig->other);
    rf_engine_drop(rig->in_memory);
    rf_fake_engine_fini(&rig->fake);
    rf_disk_free(rig->disk);
    rf_mem_free(rig);
}

#endif
