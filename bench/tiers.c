/* Measures a read from each tier of a store in one run: row cache, memtable, page cache and disk (S80 to S87
 * promise microseconds, below 0.1 ms, below 1 ms, 1 to 5 ms). Keys are random; values have 100 bytes and 4
 * KiB and do not compress. Also measures the share of a zipfian load that the row cache answers while every
 * second read is for a key that is read only once (S91).
 *
 * Usage: bench_tiers DIR [--keys N] [--reads N] [--json FILE]. DIR must be on a disk, not in memory. */
#define _GNU_SOURCE /* nftw */
#include <fcntl.h>
#include <ftw.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/rng.h"
#include "io/fs_posix.h"
#include "store.h"

#define TABLE RF_TABLE_FIRST_USER
#define LATENCIES_MAX 100000u
#define COLD_READS 1000u

static const char *dir, *json;
static uint64_t    n_keys = 20000, n_reads = 500000;
static uint64_t    latencies[LATENCIES_MAX];

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static struct rf_store_op op_of(enum rf_store_kind kind, uint64_t key, struct rf_slice value)
{
    struct rf_row      row = {.version = {key + 1, 1},
                              .key = rf_slice((const uint8_t *)&key, sizeof(key)),
                              .value = value};
    struct rf_store_op op = {.kind = kind, .table = TABLE, .token = rf_hash64(row.key, 0)};
    struct rf_row      copy;
    rf_assert(rf_ok(rf_row_copy(&row, &copy)));
    if (kind == RF_STORE_READ) {
        op.as.read = (struct rf_read_op){.key = copy.key, .blob = copy.blob};
    } else {
        op.as.apply.row = copy;
    }
    return op;
}

static void fill(struct rf_store *store, uint64_t n, size_t size)
{
    struct rf_rng rng = {.state = 1};
    uint64_t      value[512];
    for (uint64_t i = 0; i < n; i++) {
        for (size_t at = 0; at * 8 < size; at++) {
            value[at] = rf_rng_below(&rng, UINT64_MAX);
        }
        struct rf_store_op   op = op_of(RF_STORE_APPLY, i, rf_slice((const uint8_t *)value, size));
        struct rf_store_done done;
        (void)rf_lsm_ops.submit(store, &op, &done).rc;
        if (i % 1024 == 1023) {
            bench_sync_log(store);
        }
    }
    bench_sync_log(store);
}

/* Reads from disk, as a worker thread of the server does. */
static bool read_key(struct rf_store *store, uint64_t key)
{
    struct rf_store_op   op = op_of(RF_STORE_READ, key, rf_slice(NULL, 0));
    struct rf_store_done done;
    if (rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING) {
        struct rf_cold_read *read = rf_store_cold_begin(store);
        rf_assert(read != NULL);
        rf_cold_read_run(read, 0);
        rf_store_cold_end(store, read);
        rf_assert(rf_lsm_ops.poll(store, &done, 1) == 1);
    }
    rf_blob_drop(rf_store_done_blob(&done));
    return done.status == RF_STORE_FOUND;
}

static int compare(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

static void print_row(const char *tier, size_t size, uint64_t n, uint64_t cpu_ns, uint64_t share)
{
    uint64_t timed = n < LATENCIES_MAX ? n : LATENCIES_MAX;
    qsort(latencies, timed, sizeof(latencies[0]), compare);
    double p50 = (double)latencies[timed / 2] / 1000;
    double p99 = (double)latencies[timed * 99 / 100] / 1000;
    double cpu = (double)cpu_ns / (double)n / 1000;
    printf("%-11s %5zu B  %8.2f us CPU  p50 %8.2f us  p99 %8.2f us   (%llu %% of the reads)\n",
           tier, size, cpu, p50, p99, (unsigned long long)share);
    FILE *to = json == NULL ? NULL : fopen(json, "ae");
    if (to != NULL) {
        fprintf(to,
                "{\"bench\":\"tiers\",\"workload\":\"%s\",\"value_bytes\":%zu,\"threads\":1,"
                "\"system\":\"ringfort\",\"cpu_us_per_op\":%.3f,\"p50_us\":%.2f,\"p99_us\":%.2f}\n",
                tier, size, cpu, p50, p99);
        fclose(to);
    }
}

static int forget_file(const char *path, const struct stat *status, int kind, struct FTW *at)
{
    (void)status, (void)at;
    int file = kind == FTW_F ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file >= 0) {
        (void)posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
        close(file);
    }
    return 0;
}

/* Reads n random keys. @param counter field of rf_store_stats that counts reads from the expected tier.
 * @param cold true: the page cache is emptied before each read. */
static void measure(struct rf_store *store, const char *tier, size_t size, uint64_t n,
                    size_t counter, bool cold)
{
    struct rf_rng         rng = {.state = 5};
    struct rf_store_stats before = rf_store_stats(store);
    uint64_t              cpu = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
    uint64_t              forgetting = 0;
    for (uint64_t i = 0; i < n; i++) {
        if (cold) {
            uint64_t from = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
            (void)nftw(dir, forget_file, 16, FTW_PHYS);
            forgetting += clock_ns(CLOCK_PROCESS_CPUTIME_ID) - from;
        }
        uint64_t start = clock_ns(CLOCK_MONOTONIC);
        rf_assert(read_key(store, rf_rng_below(&rng, n_keys)));
        latencies[i % LATENCIES_MAX] = clock_ns(CLOCK_MONOTONIC) - start;
    }
    cpu = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu - forgetting;
    struct rf_store_stats after = rf_store_stats(store);
    const uint8_t        *from = (const uint8_t *)&before + counter;
    const uint8_t        *to = (const uint8_t *)&after + counter;
    print_row(tier, size, n, cpu,
              (*(const uint64_t *)(const void *)to - *(const uint64_t *)(const void *)from) * 100 /
                  n);
}
#define FROM(counter) offsetof(struct rf_store_stats, counter)

static void warm_up(struct rf_store *store)
{
    for (uint64_t i = 0; i < n_keys * 3; i++) {
        rf_assert(read_key(store, i % n_keys));
    }
}

static struct rf_db *open_store(const char *name, uint64_t cache)
{
    static char            path[512];
    struct rf_db          *db = NULL;
    struct rf_err          error;
    struct rf_db_config    config = {.fs = rf_fs_posix(),
                                     .dir = path,
                                     .n_partitions = 4,
                                     .n_shards = 1,
                                     .segment_max = 64u << 20,
                                     .random = 7};
    struct rf_table_policy policy = {
        .id = TABLE, .bloom_bits_per_key = 10, .codec = RF_SST_LZ4, .row_cache_bytes = cache};
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    rf_assert(rf_ok(rf_db_open(&config, &db, &error)));
    rf_assert(rf_ok(rf_db_add_table(db, &policy)));
    rf_store_set_time(rf_db_store(db, 0), (struct rf_time){.wall_ms = 1000}, 1000);
    return db;
}

static void measure_tiers(const char *name, size_t size)
{
    struct rf_db    *db = open_store(name, (uint64_t)n_keys * (size + 400));
    struct rf_store *store = rf_db_store(db, 0);
    fill(store, n_keys, size);
    warm_up(store);
    measure(store, "row cache", size, n_reads, FROM(cache_hits), false);
    struct rf_table_policy policy = {.id = TABLE, .bloom_bits_per_key = 10, .codec = RF_SST_LZ4};
    rf_assert(rf_ok(rf_store_tune(store, &policy)));
    measure(store, "memtable", size, n_reads, FROM(memtable_hits), false);
    rf_store_request_flush(store);
    bench_run_jobs(store);
    warm_up(store);
    measure(store, "page cache", size, n_reads, FROM(files_asked), false);
    sync();
    measure(store, "disk", size, COLD_READS, FROM(cold_reads), true);
    rf_db_close(db);
}

/* Every second read is for a key that is never read again. The others are zipfian. The cache holds a
 * twentieth of the keys. */
static void measure_scan(void)
{
    struct rf_db    *db = open_store("100", (uint64_t)n_keys / 20 * 380);
    struct rf_store *store = rf_db_store(db, 0);
    struct rf_rng    rng = {.state = 9};
    uint64_t         popular = n_keys / 2, hits = 0;
    for (uint64_t i = 0; i < n_reads; i++) {
        uint64_t key = rf_rng_below(&rng, popular);
        for (int fold = 0; fold < 3; fold++) {
            key = rf_rng_below(&rng, key + 1);
        }
        uint64_t before = rf_store_stats(store).cache_hits;
        (void)read_key(store, key);
        hits += rf_store_stats(store).cache_hits - before;
        (void)read_key(store, popular + i % (n_keys - popular));
    }
    printf("scan beside a skewed load: the row cache answers %llu %% of the load\n",
           (unsigned long long)(hits * 100 / n_reads));
    rf_db_close(db);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"keys", required_argument, NULL, 'k'},
                                            {"reads", required_argument, NULL, 'r'},
                                            {"json", required_argument, NULL, 'j'},
                                            {NULL, 0, NULL, 0}};
    bool                       wrong = false;
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        n_keys = option == 'k' ? strtoull(optarg, NULL, 10) : n_keys;
        n_reads = option == 'r' ? strtoull(optarg, NULL, 10) : n_reads;
        json = option == 'j' ? optarg : json;
        wrong = wrong || option == '?';
    }
    if (wrong || optind + 1 != argc || n_keys < 100 || n_reads == 0) {
        fprintf(stderr, "usage: bench_tiers DIR [--keys N] [--reads N] [--json FILE]\n");
        return 64;
    }
    dir = argv[optind];
    measure_tiers("100", 100);
    measure_tiers("4096", 4096);
    measure_scan();
    return 0;
}
