/* Measures how long a node takes to open its table files, and to read its log after a kill -9 (S27, S30).
 * Usage: bench_start DIR [--files N] [--wal-mib N] [--value-bytes N] [--json FILE]
 *
 * For each part, a child process fills a directory and exits without closing anything. This process then
 * opens the directory once and measures that. The page cache is warm, because files and log were just
 * written. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "io/fs_posix.h"
#include "io/parallel.h"
#include "store.h"

#define PARTITIONS 16u
#define FILE_ROWS 64u /* rows of each table file */
#define MIB (UINT64_C(1) << 20)

static const char *dir, *json;
static uint64_t    n_files = 10000, wal_mib = 1024, value_bytes = 100;

static struct rf_db *open_db(const char *name, uint64_t memory)
{
    static char         path[512];
    struct rf_db       *db = NULL;
    struct rf_err       error;
    struct rf_db_config config = {.fs = rf_fs_posix(),
                                  .dir = path,
                                  .n_partitions = PARTITIONS,
                                  .n_shards = 1,
                                  .segment_max = 16 * MIB,
                                  .wal_allocate = MIB,
                                  .memtable_total_max = memory,
                                  .run_all = rf_parallel_run,
                                  .random = 7,
                                  .secret = 9};
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    if (!rf_ok(rf_db_open(&config, &db, &error))) {
        fprintf(stderr, "%s\n", error.text);
        exit(1);
    }
    return db;
}

static void put(struct rf_store *store, uint64_t table, uint64_t key)
{
    static uint8_t       value[65536];
    struct rf_store_done done;
    struct rf_row        row = {.version = {key + 1, 1},
                                .key = rf_slice((const uint8_t *)&key, sizeof(key)),
                                .value = rf_slice(value, value_bytes)};
    struct rf_store_op   op = {
        .kind = RF_STORE_APPLY, .table = table, .token = rf_hash64(row.key, table)};
    for (size_t i = 0; i < value_bytes; i += 8) {
        memcpy(value + i, &(uint64_t){key * (i + 1)}, 8);
    }
    rf_assert(rf_ok(rf_row_copy(&row, &op.as.apply.row)));
    (void)rf_lsm_ops.submit(store, &op, &done).rc;
}

/* Writes one file per table and partition. */
static void fill_files(struct rf_store *store)
{
    uint64_t n_tables = (n_files + PARTITIONS - 1) / PARTITIONS;
    for (uint64_t t = 0; t < n_tables; t++) {
        for (uint64_t i = 0; i < FILE_ROWS * PARTITIONS; i++) {
            put(store, RF_TABLE_FIRST_USER + t, i);
        }
        bench_sync_log(store);
    }
    rf_store_request_flush(store);
    bench_run_jobs(store);
}

static void fill_log(struct rf_store *store)
{
    for (uint64_t i = 0; rf_store_stats(store).wal_bytes < wal_mib * MIB; i++) {
        for (uint64_t end = i + 4096; i < end; i++) {
            put(store, RF_TABLE_FIRST_USER, i);
        }
        bench_sync_log(store);
    }
}

static void in_child(const char *name, void (*fill)(struct rf_store *store))
{
    int   status = 0;
    pid_t child = fork();
    if (child == 0) {
        fill(rf_db_store(open_db(name, 0), 0));
        _exit(0); /* closes nothing, as after a kill -9 */
    }
    waitpid(child, &status, 0);
    if (child < 0 || status != 0) {
        fprintf(stderr, "filling %s/%s failed\n", dir, name);
        exit(1);
    }
}

static double seconds_of(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void measure(const char *name, const char *what)
{
    double             wall = seconds_of(CLOCK_MONOTONIC);
    double             cpu = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
    struct rf_db      *db = open_db(name, 256 * MIB);
    struct rf_recovery found = rf_db_recovery(db);
    wall = seconds_of(CLOCK_MONOTONIC) - wall;
    cpu = seconds_of(CLOCK_PROCESS_CPUTIME_ID) - cpu;
    printf("%-18s %6.2f s, %6.2f s of CPU   (%llu table files, %llu records, memtables %llu MiB)\n",
           what, wall, cpu, (unsigned long long)found.files, (unsigned long long)found.records,
           (unsigned long long)(found.memtable_peak / MIB));
    FILE *to = json == NULL ? NULL : fopen(json, "ae");
    if (to != NULL) {
        fprintf(to,
                "{\"bench\":\"start\",\"workload\":\"%s\",\"system\":\"ringfort\",\"seconds\":%.3f,"
                "\"cpu_seconds\":%.3f,\"files\":%llu,\"records\":%llu}\n",
                what, wall, cpu, (unsigned long long)found.files,
                (unsigned long long)found.records);
        fclose(to);
    }
    rf_db_close(db);
}

static void usage(void)
{
    fprintf(stderr, "usage: bench_start DIR [--files N] [--wal-mib N] [--value-bytes N] "
                    "[--json FILE]\n");
    exit(64);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"files", required_argument, NULL, 'f'},
                                            {"wal-mib", required_argument, NULL, 'w'},
                                            {"value-bytes", required_argument, NULL, 'v'},
                                            {"json", required_argument, NULL, 'j'},
                                            {NULL, 0, NULL, 0}};
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        n_files = option == 'f' ? strtoull(optarg, NULL, 10) : n_files;
        wal_mib = option == 'w' ? strtoull(optarg, NULL, 10) : wal_mib;
        value_bytes = option == 'v' ? strtoull(optarg, NULL, 10) : value_bytes;
        json = option == 'j' ? optarg : json;
        if (option == '?') {
            usage();
        }
    }
    if (optind + 1 != argc || value_bytes > 65536) {
        usage();
    }
    dir = argv[optind];
    rf_log_setup(RF_LOG_WARN, NULL);
    in_child("files", fill_files);
    measure("files", "open table files");
    in_child("log", fill_log);
    measure("log", "read the log back");
    return 0;
}
