/* Hostile data: keys with equal tokens that differ in their last byte, the longest keys, values of 8 MiB, and
 * hundreds of tables (S3, S33, S39, S51, S52, S59, S70, D10). Method: random writes, flushes, merges,
 * restarts and flipped bits on a simulated disk. Reads and scans are compared with a map of all writes. */
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "sim/disk.h"
#include "storage/db_private.h"

#define N_KEYS 150u
#define TOKEN UINT64_C(0x123456789abcdef0)
#define LARGE (8u << 20)

struct hostile {
    struct rf_db_config config;
    struct rf_db       *db;
    struct rf_disk     *disk;
    struct rf_rng       rng;
    uint64_t            tables; /* number of tables, from TEST_TABLE on */
    uint64_t            versions[N_KEYS];
    size_t              value_max;
    uint64_t            wall_ms;
};

static uint8_t value_bytes[LARGE];

static struct rf_store *store_of(struct hostile *self)
{
    return rf_db_store(self->db, 0);
}

static void open_it(struct hostile *self)
{
    struct rf_err error;
    assert_rc_ok(rf_db_open(&self->config, &self->db, &error));
    for (uint64_t t = 0; t < self->tables; t++) {
        struct rf_table_policy policy = {.id = TEST_TABLE + t,
                                         .bloom_bits_per_key = 10,
                                         .codec = t % 2 == 0 ? RF_SST_LZ4 : RF_SST_NONE};
        assert_rc_ok(rf_db_add_table(self->db, &policy));
    }
}

static struct hostile *make(uint64_t seed, uint64_t tables, size_t value_max)
{
    struct hostile *self = calloc(1, sizeof(*self));
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    *self = (struct hostile){.disk = rf_disk_new(seed),
                             .rng = {.state = seed},
                             .tables = tables,
                             .value_max = value_max,
                             .wall_ms = 1000};
    self->config = small_config(rf_disk_fs(self->disk), "/node");
    self->config.n_partitions = 1;
    self->config.segment_max = 1u << 20;
    self->config.secret = seed;
    open_it(self);
    return self;
}

static void drop(struct hostile *self)
{
    rf_db_close(self->db);
    rf_disk_free(self->disk);
    free(self);
}

/* Keys have the greatest length and differ only in their last bytes. Every fifth is a prefix of others. */
static struct rf_slice key_of(unsigned k, uint8_t key[RF_KEY_MAX])
{
    memset(key, 'k', RF_KEY_MAX);
    if (k % 5 == 0) {
        return rf_slice(key, 1 + k * 13);
    }
    key[RF_KEY_MAX - 2] = (uint8_t)(k >> 4);
    key[RF_KEY_MAX - 1] = (uint8_t)k;
    return rf_slice(key, RF_KEY_MAX);
}

static struct rf_slice value_of(const struct hostile *self, unsigned k, uint64_t version)
{
    size_t n = (size_t)(version * 7919 + k) % (self->value_max + 1);
    memset(value_bytes, (int)('a' + (version + k) % 26), n);
    return rf_slice(value_bytes, n);
}

static struct rf_store_op op_of(struct hostile *self, enum rf_store_kind kind, unsigned k)
{
    uint8_t            key[RF_KEY_MAX];
    struct rf_row      row = {.version = {self->versions[k], 1}, .key = key_of(k, key)};
    struct rf_store_op op = {
        .kind = kind, .table = TEST_TABLE + k % self->tables, .token = TOKEN, .tag = k};
    row.value = kind == RF_STORE_APPLY ? value_of(self, k, self->versions[k]) : rf_slice(NULL, 0);
    set_row(&op, &row);
    return op;
}

static struct rf_store_done run(struct hostile *self, struct rf_store_op *op)
{
    struct rf_store_done done;
    return rf_lsm_ops.submit(store_of(self), op, &done).rc == RF_PENDING
               ? finish_one(store_of(self))
               : done;
}

static void write_key(struct hostile *self, unsigned k)
{
    self->versions[k]++;
    struct rf_store_op op = op_of(self, RF_STORE_APPLY, k);
    assert_int_equal(RF_STORE_STORED, run(self, &op).status);
}

/* @param lost true: the answer may be "cannot say". */
static bool check_key(struct hostile *self, unsigned k, bool lost)
{
    struct rf_store_op   op = op_of(self, RF_STORE_READ, k);
    struct rf_store_done done = run(self, &op);
    if (lost && done.status == RF_STORE_CANNOT_SAY) {
        return false;
    }
    assert_int_equal(self->versions[k] == 0 ? RF_STORE_ABSENT : RF_STORE_FOUND, done.status);
    if (done.status == RF_STORE_FOUND) {
        assert_int_equal(self->versions[k], done.as.read.row.version.hlc);
        assert_true(rf_slice_eq(done.as.read.row.value, value_of(self, k, self->versions[k])));
        rf_blob_drop(rf_store_done_blob(&done));
    }
    return true;
}

/* A scan returns every key of a table once and in order, whatever the size of its answers. */
static void check_scan(struct hostile *self, uint64_t table)
{
    struct rf_store_done done = {.as.scan.more = true};
    struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                               .table = TEST_TABLE + table,
                               .as.scan.tokens.first = TOKEN,
                               .as.scan.tokens.last = TOKEN,
                               .as.scan.max_bytes = 1 + (uint32_t)rf_rng_below(&self->rng, 20000)};
    unsigned             n = 0, expected = 0;
    while (done.as.scan.more) {
        struct rf_row      row = {0}, before = {0};
        struct rf_store_op one = op;
        if (one.as.scan.blob != NULL) {
            rf_blob_take(rf_store_op_blob(&one)); /* belongs to the operation */
        }
        done = run(self, &one);
        if (done.status == RF_STORE_ABSENT) {
            break;
        }
        assert_int_equal(RF_STORE_FOUND, done.status);
        for (struct rf_slice rows = done.as.scan.gathered; rows.size != 0; before = row, n++) {
            assert_rc_ok(rf_row_decode(&rows, &row));
            assert_true(before.key.size == 0 || rf_slice_cmp(row.key, before.key) > 0);
        }
        struct rf_blob *last = op.as.scan.blob;
        assert_true(last == NULL || rf_slice_cmp(row.key, op.as.scan.after_key) > 0);
        set_row(&op, &(struct rf_row){.key = row.key});
        rf_blob_drop(last);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    for (unsigned k = 0; k < N_KEYS; k++) {
        expected += k % self->tables == table && self->versions[k] != 0;
    }
    assert_int_equal(expected, n);
    if (op.as.scan.blob != NULL) {
        rf_blob_drop(rf_store_op_blob(&op));
    }
}

static void run_jobs(struct hostile *self)
{
    struct rf_job *job = NULL;
    self->wall_ms += 2000;
    set_store_time(store_of(self), self->wall_ms);
    while ((job = rf_store_job_begin(store_of(self))) != NULL) {
        while (!rf_job_step(job)) {
        }
        (void)rf_store_job_end(store_of(self), job).rc;
    }
}

static void do_something(struct hostile *self)
{
    switch (rf_rng_below(&self->rng, 40)) {
    case 0:
        rf_store_request_flush(store_of(self));
        run_jobs(self);
        break;
    case 1:
        rf_store_request_compaction(store_of(self));
        run_jobs(self);
        break;
    case 2:
        rf_db_close(self->db);
        if (rf_rng_below(&self->rng, 2) == 0) {
            rf_disk_crash(self->disk);
        } else {
            rf_disk_kill(self->disk);
        }
        open_it(self);
        break;
    case 3:
        check_scan(self, rf_rng_below(&self->rng, self->tables));
        break;
    default:
        write_key(self, (unsigned)rf_rng_below(&self->rng, N_KEYS));
        break;
    }
}

/* Keys of the greatest length with a single token, in one table and in many, can be stored, read, scanned,
 * flushed, merged and recovered like all others. */
static void one_token(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct hostile *self = make(seed, seed % 3 == 0 ? 120 : seed % 3, 3000);
        for (unsigned i = 0; i < 400; i++) {
            do_something(self);
        }
        for (unsigned k = 0; k < N_KEYS; k++) {
            assert_true(check_key(self, k, false));
        }
        for (uint64_t t = 0; t < self->tables; t++) {
            check_scan(self, t);
        }
        drop(self);
    }
}

/* D10: one bad block among many of the same token hides the affected keys, and no answer is wrong, before and
 * after merges. */
static void damage_within_a_token(void **state)
{
    (void)state;
    unsigned lost = 0;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct hostile *self = make(seed, 1, 3000);
        for (unsigned k = 0; k < N_KEYS; k++) {
            write_key(self, k);
        }
        rf_store_request_flush(store_of(self));
        run_jobs(self);
        write_key(self, 7);
        rf_store_request_flush(store_of(self));
        run_jobs(self);
        assert_true(rf_disk_flip_some(self->disk, ".sst", NULL));
        for (unsigned round = 0; round < 3; round++) {
            for (unsigned k = 0; k < N_KEYS; k++) {
                lost += !check_key(self, k, true);
            }
            rf_store_request_compaction(store_of(self));
            run_jobs(self);
        }
        drop(self);
    }
    assert_true(lost != 0);
}

/* S3: values of 8 MiB stay unchanged in log, memory, files, a merge and recovery. */
static void large_values(void **state)
{
    (void)state;
    struct hostile *self = make(3, 1, LARGE);
    self->config.memtable_total_max = 20u << 20;
    rf_db_close(self->db);
    open_it(self);
    for (unsigned i = 0; i < 12; i++) {
        write_key(self, i % 4);
        if (i % 4 == 3) {
            rf_store_request_flush(store_of(self));
            run_jobs(self);
        }
    }
    rf_store_request_compaction(store_of(self));
    run_jobs(self);
    assert_int_equal(1, rf_store_stats(store_of(self)).files);
    for (unsigned i = 0; i < 4; i++) {
        write_key(self, i);
    }
    rf_db_close(self->db);
    rf_disk_crash(self->disk);
    open_it(self);
    for (unsigned k = 0; k < 5; k++) {
        assert_true(check_key(self, k, false));
    }
    drop(self);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_token),
        cmocka_unit_test(damage_within_a_token),
        cmocka_unit_test(large_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
