/* The block cache, alone and in the store. Blocks that are read once displace nothing (S91), and blocks of
 * deleted files are never returned (D18). */
#include "store_util.h"

#include <pthread.h>

#include "base/log.h"
#include "base/rng.h"
#include "io/fs_posix.h"
#include "sim/disk.h"
#include "storage/file/block_cache.h"

#define SIZE (256u * 1024)

static void fill(uint8_t *to, size_t size, uint64_t file, uint64_t block)
{
    struct rf_rng rng = {.state = file * 1000003 + block};
    for (size_t i = 0; i < size; i++) {
        to[i] = (uint8_t)rf_rng_next(&rng);
    }
}

static size_t size_of(uint64_t file, uint64_t block)
{
    return 1 + (size_t)(file * 7919 + block * 104729) % 4000;
}

static uint64_t places[3][20000]; /* the positions that a file's index keeps */

static int forget_places(void **state)
{
    (void)state;
    memset(places, 0, sizeof(places));
    return 0;
}

/* Acts as a look-up: asks for the block, and offers it after a miss or when it is old. Returns true if the
 * cache had the block, with the offered content. */
static bool touch(struct rf_block_cache *cache, uint64_t file, uint64_t block)
{
    uint8_t         expected[4096];
    struct rf_slice got;
    size_t          raw_size = 0;
    bool            old = false;
    size_t          size = size_of(file, block);
    uint64_t       *place = &places[file][block];
    fill(expected, size, file, block);
    if (!rf_block_cache_get(cache, *place, &got, &raw_size, &old)) {
        rf_block_cache_offer(cache, place, rf_slice(expected, size), size * 3);
        return false;
    }
    assert_int_equal(size * 3, raw_size);
    assert_true(rf_slice_eq(got, rf_slice(expected, size)));
    if (old) {
        rf_block_cache_offer(cache, place, got, raw_size);
    }
    return true;
}

/* A block is found exactly as it was offered or not at all, and memory is bounded. Method: random blocks of
 * random sizes, several times the cache's size. */
static void serves_what_was_offered(void **state)
{
    (void)state;
    struct rf_block_cache *cache = rf_block_cache_new(SIZE);
    struct rf_rng          rng = {.state = 7};
    uint64_t               hits = 0;
    for (unsigned i = 0; i < 200000; i++) {
        uint64_t number = rf_rng_below(&rng, rf_rng_below(&rng, 1000) + 1);
        hits += touch(cache, number % 3, number / 3);
        assert_true(rf_block_cache_stats(cache).bytes <= SIZE);
    }
    struct rf_block_cache_stats stats = rf_block_cache_stats(cache);
    assert_int_equal(hits, stats.hits);
    assert_int_equal(200000 - hits, stats.misses);
    assert_int_equal(stats.blocks, stats.admitted - stats.evicted);
    assert_true(stats.evicted != 0 && stats.refused != 0);
    assert_true(stats.bytes > SIZE * 9 / 10);
    rf_block_cache_free(cache);
}

/* Blocks that fit stay in the cache: a second round over a set of half its size finds nearly all. */
static void keeps_what_fits(void **state)
{
    (void)state;
    struct rf_block_cache *cache = rf_block_cache_new(SIZE);
    uint64_t               hits = 0;
    uint64_t               n = 0;
    for (size_t bytes = 0; bytes < SIZE / 2; bytes += size_of(1, n++)) {
        assert_false(touch(cache, 1, n));
    }
    for (uint64_t i = 0; i < n; i++) {
        hits += touch(cache, 1, i);
    }
    assert_true(hits * 100 >= n * 95);
    rf_block_cache_free(cache);
}

/* S91: blocks that are read once do not displace popular ones. Method: a popular set of a third of the cache,
 * then 500 times as many blocks, each read once, with a popular one now and then. */
static void walks_push_nothing_out(void **state)
{
    (void)state;
    struct rf_block_cache *cache = rf_block_cache_new(SIZE);
    uint64_t               hits = 0;
    for (unsigned round = 0; round < 4; round++) {
        for (uint64_t i = 0; i < 40; i++) {
            touch(cache, 1, i);
        }
    }
    for (uint64_t i = 0; i < 20000; i++) {
        touch(cache, 2, i);
        hits += touch(cache, 1, i % 40);
    }
    assert_true(hits * 100 >= 20000u * 95);
    rf_block_cache_free(cache);
}

/* When another set of blocks becomes popular, it enters the cache. */
static void popularity_may_change(void **state)
{
    (void)state;
    struct rf_block_cache *cache = rf_block_cache_new(SIZE);
    uint64_t               hits = 0;
    for (uint64_t i = 0; i < 20000; i++) {
        touch(cache, 1, i % 60);
    }
    for (uint64_t i = 0; i < 20000; i++) {
        bool hit = touch(cache, 2, i % 60);
        hits += i >= 10000 && hit;
    }
    assert_true(hits * 100 >= 10000u * 95);
    rf_block_cache_free(cache);
}

/* A block never gets the content of another one, even when it is offered again long after the look-up.
 * Method: a look-up finds the block old. Meanwhile another one reads it from the file and offers it, and so
 * many other blocks enter that it is old again. Then the first look-up offers its borrowed content. */
static void offered_late(void **state)
{
    (void)state;
    struct rf_block_cache *cache = rf_block_cache_new(SIZE);
    struct rf_slice        borrowed = {0};
    size_t                 raw_size = 0;
    bool                   old = false;
    uint64_t               next = 0;
    uint8_t                bytes[4096];
    fill(bytes, size_of(1, 0), 1, 0);
    while (rf_block_cache_stats(cache).evicted == 0) {
        touch(cache, 2, next++);
    }
    assert_false(touch(cache, 1, 0) || touch(cache, 1, 0));
    for (unsigned round = 0; round < 5; round++) {
        struct rf_slice stale = borrowed;
        for (old = false; !old; next++) {
            (void)(touch(cache, 2, next) || touch(cache, 2, next));
            assert_true(rf_block_cache_get(cache, places[1][0], &borrowed, &raw_size, &old));
        }
        bool late = round % 2 != 0;
        rf_block_cache_offer(cache, &places[1][0], late ? stale : rf_slice(bytes, size_of(1, 0)),
                             raw_size);
        assert_true(touch(cache, 1, 0));
    }
    rf_block_cache_free(cache);
}

/* ---- In the store ------------------------------------------------------------------------- */

#define N_KEYS 300u

static void run_jobs(struct rf_store *store)
{
    struct rf_job *job = NULL;
    set_store_time(store, 1000);
    while ((job = rf_store_job_begin(store)) != NULL) {
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(store, job));
    }
}

static void put_all(struct rf_store *store, uint64_t version)
{
    char key[16], value[64];
    for (unsigned i = 0; i < N_KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        snprintf(value, sizeof(value), "value %u of version %llu", i, (unsigned long long)version);
        assert_int_equal(RF_STORE_STORED, put(store, key, version, value));
    }
    rf_store_request_flush(store);
    run_jobs(store);
}

static void check_all(struct rf_store *store, uint64_t version)
{
    char key[16], value[64];
    for (unsigned i = 0; i < N_KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        snprintf(value, sizeof(value), "value %u of version %llu", i, (unsigned long long)version);
        assert_value(store, key, value);
    }
}

/* A block that was read once is not read again. After every flush and merge, reads return the newest rows and
 * nothing from the cached blocks of deleted files (D18). Method: several versions of the same keys, merged in
 * between. */
static void files_are_read_once(void **state)
{
    (void)state;
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    struct rf_disk      *disk = rf_disk_new(5);
    struct store_fixture base = {.config = small_config(rf_disk_fs(disk), "/node")};
    base.config.block_cache = 1 << 20;
    open_db(&base);
    struct rf_store *store = rf_db_store(base.db, 0);
    for (uint64_t version = 1; version <= 6; version++) {
        put_all(store, version);
        check_all(store, version);
        if (version % 2 == 0) {
            rf_store_request_compaction(store);
            run_jobs(store);
            check_all(store, version);
        }
    }
    struct rf_store_stats before = rf_store_stats(store);
    check_all(store, 6);
    struct rf_store_stats after = rf_store_stats(store);
    assert_int_equal(before.block_cache_misses, after.block_cache_misses);
    assert_true(after.block_cache_hits >= before.block_cache_hits + N_KEYS);
    assert_true(after.block_cache_blocks != 0 && after.block_cache_bytes <= 1 << 20);
    rf_db_close(base.db);
    rf_disk_free(disk);
}

/* Without a cache all blocks are read from the files. */
static void may_be_off(void **state)
{
    (void)state;
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    struct rf_disk      *disk = rf_disk_new(5);
    struct store_fixture base = {.config = small_config(rf_disk_fs(disk), "/node")};
    open_db(&base);
    struct rf_store *store = rf_db_store(base.db, 0);
    put_all(store, 1);
    check_all(store, 1);
    struct rf_store_stats stats = rf_store_stats(store);
    assert_int_equal(0,
                     stats.block_cache_hits + stats.block_cache_misses + stats.block_cache_bytes);
    assert_true(stats.files_asked >= N_KEYS);
    rf_db_close(base.db);
    rf_disk_free(disk);
}

/* ---- With other threads -------------------------------------------------------------------- */

#define BUSY_KEYS 800u

struct busy {
    struct store_fixture base;
    struct rf_fs_ops     ops;
    unsigned             asked, open; /* reads without waiting; look-ups without an answer */
    uint64_t             versions[BUSY_KEYS];
};

/* Every third block is not in memory. Only the owner's thread reads in this way. */
static struct rf_result pread_cached(void *context, struct rf_file file, void *to, size_t size,
                                     uint64_t offset)
{
    struct busy *busy = context;
    return busy->asked++ % 3 == 0 ? rf_result(RF_PENDING)
                                  : rf_fs_posix().ops->pread(NULL, file, to, size, offset);
}

static void *run_job(void *job)
{
    while (!rf_job_step(job)) {
    }
    return NULL;
}

static void *run_reads(void *reads)
{
    for (struct rf_cold_read **read = reads; *read != NULL; read++) {
        rf_cold_read_run(*read, 0);
    }
    return NULL;
}

static void check_answer(struct busy *busy, const struct rf_store_done *done)
{
    uint8_t  expected[4096];
    uint64_t version = busy->versions[done->tag];
    size_t   size = size_of(done->tag, version);
    fill(expected, size, done->tag, version);
    assert_int_equal(RF_STORE_FOUND, done->status);
    assert_int_equal(version, done->as.read.row.version.hlc);
    assert_true(rf_slice_eq(done->as.read.row.value, rf_slice(expected, size)));
    rf_blob_drop(rf_store_done_blob(done));
    busy->open--;
}

static void write_some(struct busy *busy, struct rf_store *store, struct rf_rng *rng,
                       uint64_t *version, unsigned n)
{
    struct rf_store_done done;
    uint8_t              value[4096];
    char                 key[16];
    for (unsigned i = 0; i < n; i++) {
        uint64_t number = *version < BUSY_KEYS ? *version : rf_rng_below(rng, BUSY_KEYS);
        busy->versions[number] = ++*version;
        snprintf(key, sizeof(key), "key%u", (unsigned)number);
        struct rf_row row = row_of(key, *version, "");
        row.value = rf_slice(value, size_of(number, *version));
        fill(value, row.value.size, number, *version);
        assert_rc(RF_PENDING, start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done));
    }
    assert_true(rf_store_log_begin(store));
    rf_store_log_run(store);
    rf_store_log_end(store);
    for (unsigned i = 0; i < n; i++) {
        assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
        assert_int_equal(RF_STORE_STORED, done.status);
    }
}

static void read_some(struct busy *busy, struct rf_store *store, struct rf_rng *rng, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        uint64_t number = rf_rng_below(rng, rf_rng_below(rng, BUSY_KEYS) + 1);
        char     key[16];
        snprintf(key, sizeof(key), "key%u", (unsigned)number);
        struct rf_store_done done;
        struct rf_row        row = {.key = rf_slice_str(key)};
        struct rf_store_op   op = {
            .kind = RF_STORE_READ, .tag = number, .table = TEST_TABLE, .token = token_of(key)};
        set_row(&op, &row);
        busy->open++;
        if (rf_ok(rf_lsm_ops.submit(store, &op, &done))) {
            check_answer(busy, &done);
        }
    }
}

/* Reads in a thread of their own, of which a third waits for the disk. */
static void read_beside(struct busy *busy, struct rf_store *store, struct rf_rng *rng)
{
    struct rf_cold_read *reads[101] = {0};
    struct rf_store_done done;
    pthread_t            thread;
    read_some(busy, store, rng, 100);
    do {
        unsigned n = 0;
        while (n < 100 && (reads[n] = rf_store_cold_begin(store)) != NULL) {
            n++;
        }
        assert_int_equal(0, pthread_create(&thread, NULL, run_reads, reads));
        read_some(busy, store, rng, n / 2);
        assert_int_equal(0, pthread_join(thread, NULL));
        for (unsigned i = 0; i < n; i++) {
            rf_store_cold_end(store, reads[i]);
        }
        while (rf_lsm_ops.poll(store, &done, 1) != 0) {
            check_answer(busy, &done);
        }
    } while (busy->open != 0);
}

/* With a cache that is far too small, look-ups return the newest value while a merge and reads from disk use
 * the same files (S91, D18). Method: random writes, flushes and merges, under sanitizers. */
static void beside_other_threads(void **state)
{
    (void)state;
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    struct busy   *busy = calloc(1, sizeof(*busy));
    struct rf_rng  rng = {.state = 3};
    uint64_t       version = 0;
    struct rf_job *job = NULL;
    pthread_t      thread;
    assert_non_null(busy);
    make_temp_dir(busy->base.dir);
    busy->ops = *rf_fs_posix().ops;
    busy->ops.pread_cached = pread_cached;
    busy->base.config = small_config((struct rf_fs){&busy->ops, busy}, busy->base.dir);
    busy->base.config.segment_max = 1 << 20;
    busy->base.config.block_cache = 3 * RF_BLOCK_CACHE_MIN;
    open_db(&busy->base);
    struct rf_store *store = rf_db_store(busy->base.db, 0);
    write_some(busy, store, &rng, &version, BUSY_KEYS);
    for (unsigned round = 0; round < 25; round++) {
        write_some(busy, store, &rng, &version, 100);
        set_store_time(store, 1000 + round * 10000);
        rf_store_request_flush(store);
        if (round % 4 == 3) {
            rf_store_request_compaction(store);
        }
        while ((job = rf_store_job_begin(store)) != NULL) {
            assert_int_equal(0, pthread_create(&thread, NULL, run_job, job));
            read_beside(busy, store, &rng);
            assert_int_equal(0, pthread_join(thread, NULL));
            assert_rc_ok(rf_store_job_end(store, job));
        }
    }
    struct rf_store_stats stats = rf_store_stats(store);
    assert_true(stats.block_cache_hits != 0 && stats.block_cache_evicted != 0);
    assert_true(stats.cold_reads != 0 && stats.compactions != 0);
    rf_db_close(busy->base.db);
    free(busy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(serves_what_was_offered, forget_places),
        cmocka_unit_test_setup(keeps_what_fits, forget_places),
        cmocka_unit_test_setup(walks_push_nothing_out, forget_places),
        cmocka_unit_test_setup(popularity_may_change, forget_places),
        cmocka_unit_test_setup(offered_late, forget_places),
        cmocka_unit_test(files_are_read_once),
        cmocka_unit_test(may_be_off),
        cmocka_unit_test(beside_other_threads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
