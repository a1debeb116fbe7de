/* The store's answers when its disk fails: missing space or descriptors, errors, short writes, delays (S36,
 * S141-S145, D5). Method: a file system over real files in which chosen calls fail, and limits of the
 * process. */
#include "store_util.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/log.h"
#include "io/fs_posix.h"
#include "storage/db_private.h"

enum call { OPEN, PWRITE, SYNC, SYNC_DIR, N_CALLS };

struct faults {
    struct store_fixture base;
    struct rf_fs_ops     ops;
    enum rf_rc           rc[N_CALLS];  /* result of the log's calls; RF_OK: they work */
    unsigned             n[N_CALLS];   /* number of the log's calls */
    unsigned             n_data_syncs; /* of the data directory */
    bool                 unsynced;     /* a partition's directory was made after the last of them */
};

/* Only the log's directory and files with this name fail. */
static bool is_log(const char *path)
{
    return strstr(path, "/wal") != NULL;
}

static enum rf_rc fault(struct faults *faults, enum call call)
{
    faults->n[call]++;
    return faults->rc[call];
}

static struct rf_result fault_open(void *context, const char *path, unsigned flags,
                                   struct rf_file *ret_file)
{
    enum rf_rc rc = is_log(path) ? fault(context, OPEN) : RF_OK;
    return rc == RF_OK ? rf_fs_posix().ops->open(NULL, path, flags, ret_file) : rf_result(rc);
}

/* In these tests only the log writes. */
static struct rf_result fault_pwrite(void *context, struct rf_file file, struct rf_slice bytes,
                                     uint64_t offset)
{
    enum rf_rc rc = fault(context, PWRITE);
    if (rc != RF_OK) {
        bytes.size /= 2; /* the first part of the bytes is written */
        assert_rc_ok(rf_fs_posix().ops->pwrite(NULL, file, bytes, offset));
        return rf_result(rc);
    }
    return rf_fs_posix().ops->pwrite(NULL, file, bytes, offset);
}

static struct rf_result fault_sync(void *context, struct rf_file file)
{
    enum rf_rc rc = fault(context, SYNC);
    return rc == RF_OK ? rf_fs_posix().ops->sync(NULL, file) : rf_result(rc);
}

static struct rf_result fault_sync_dir(void *context, const char *path)
{
    enum rf_rc rc = is_log(path) ? fault(context, SYNC_DIR) : RF_OK;
    return rc == RF_OK ? rf_fs_posix().ops->sync_dir(NULL, path) : rf_result(rc);
}

static int make_faults(void **state)
{
    struct faults *faults = calloc(1, sizeof(*faults));
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    make_temp_dir(faults->base.dir);
    faults->ops = *rf_fs_posix().ops;
    faults->ops.open = fault_open;
    faults->ops.pwrite = fault_pwrite;
    faults->ops.sync = fault_sync;
    faults->ops.sync_dir = fault_sync_dir;
    struct rf_fs fs = {&faults->ops, faults};
    faults->base.config = small_config(fs, faults->base.dir);
    faults->base.config.segment_max = 1; /* each group gets its own segment */
    open_db(&faults->base);
    *state = faults;
    return 0;
}

static int drop_faults(void **state)
{
    struct faults *faults = *state;
    rf_db_close(faults->base.db);
    free(faults);
    return 0;
}

static struct rf_store *store_of(struct faults *faults)
{
    return rf_db_store(faults->base.db, 0);
}

/* Tries to write the waiting group some time after the last try. Returns false if the log still waits. */
static bool run_log(struct rf_store *store)
{
    set_store_time(store, store->place.wall_ms + 1000);
    if (!rf_store_log_begin(store)) {
        return false;
    }
    rf_store_log_run(store);
    rf_store_log_end(store);
    return true;
}

static void pending_put(struct rf_store *store, const char *key)
{
    struct rf_store_done done;
    struct rf_row        row = row_of(key, 5, "v");
    assert_int_equal(RF_PENDING, start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
}

/* While `call` returns `rc`, nothing is acknowledged and the store does not become read-only. Then it
 * continues. */
static void waits_for(struct faults *faults, enum call call, enum rf_rc rc, const char *key)
{
    struct rf_store     *store = store_of(faults);
    struct rf_store_done done;
    faults->rc[call] = rc;
    pending_put(store, key);
    for (unsigned i = 0; i < 5; i++) {
        assert_true(run_log(store));
        assert_false(rf_store_log_begin(store)); /* not before some time has passed */
        assert_int_equal(0, rf_lsm_ops.poll(store, &done, 1));
        assert_false(rf_store_read_only(store));
    }
    faults->rc[call] = RF_OK;
    assert_true(run_log(store));
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_int_equal(RF_STORAGE_OK, rf_db_storage_state(faults->base.db));
}

/* A log without space, or without a descriptor for its next segment or for the directory, waits and then
 * continues. It acknowledges nothing in between and everything afterwards, and a restart finds all rows (S36,
 * S145). */
static void log_waits(void **state)
{
    struct faults *faults = *state;
    assert_int_equal(RF_STORE_STORED, put(store_of(faults), "before", 1, "v"));
    waits_for(faults, OPEN, RF_LIMIT, "descriptor");
    waits_for(faults, SYNC_DIR, RF_LIMIT, "directory");
    waits_for(faults, OPEN, RF_DISK_RESERVE, "inode");
    waits_for(faults, PWRITE, RF_DISK_RESERVE, "space");
    assert_int_equal(RF_STORE_STORED, put(store_of(faults), "after", 1, "v"));
    reopen_db(&faults->base);
    static const char *const keys[] = {"before", "descriptor", "directory",
                                       "inode",  "space",      "after"};
    for (unsigned i = 0; i < 6; i++) {
        assert_value(store_of(faults), keys[i], "v");
    }
    assert_int_equal(0, rf_db_recovery(faults->base.db).damaged_segments);
}

/* A missing descriptor during the deletion of segments only delays the deletion. Otherwise the log would grow
 * until the next start (S145). Method: the directory cannot be opened for some seconds. By then one of the
 * segments is deleted, or kept for reuse. */
static void deletion_goes_on(void **state)
{
    struct faults   *faults = *state;
    struct rf_store *store = store_of(faults);
    for (unsigned i = 0; i < 8; i++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", i);
        assert_int_equal(RF_STORE_STORED, put(store, key, 1, "v"));
    }
    uint64_t full = rf_store_stats(store).wal_live_bytes;
    faults->rc[SYNC_DIR] = RF_LIMIT;
    rf_store_request_flush(store);
    uint32_t failed = 0;
    for (uint64_t ms = 1000; ms <= 4000; ms += 1000) {
        failed += run_store_jobs(store, ms);
        assert_int_equal(full, rf_store_stats(store).wal_live_bytes);
    }
    assert_in_range(failed, 2, 4); /* tries again once a second */
    faults->rc[SYNC_DIR] = RF_OK;
    assert_int_equal(0, run_store_jobs(store, 5000));
    assert_true(rf_store_stats(store).wal_live_bytes < full / 2);
    assert_int_equal(RF_STORE_STORED, put(store, "after", 1, "v"));
    reopen_db(&faults->base);
    assert_value(store_of(faults), "k0", "v");
    assert_value(store_of(faults), "after", "v");
}

/* When the log had to wait for a descriptor, the name of a new segment is synced before any of its rows is
 * acknowledged (D5). Earlier it was not when the directory could not be opened. */
static void name_is_synced_in_the_end(void **state)
{
    struct faults   *faults = *state;
    struct rf_store *store = store_of(faults);
    faults->rc[SYNC_DIR] = RF_LIMIT;
    pending_put(store, "k");
    assert_true(run_log(store));
    unsigned opened = faults->n[OPEN];
    unsigned synced = faults->n[SYNC_DIR];
    unsigned written = faults->n[PWRITE];
    faults->rc[SYNC_DIR] = RF_OK;
    assert_true(run_log(store));
    assert_int_equal(opened, faults->n[OPEN]); /* the segment exists already */
    assert_int_equal(synced + 1, faults->n[SYNC_DIR]);
    assert_int_equal(written + 1, faults->n[PWRITE]);
    struct rf_store_done done;
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
}

/* An I/O error in any call that makes writes durable ends all acknowledgements (EIO, EROFS and EFBIG are the
 * same to the engine). Acknowledged rows stay readable, also after a restart (S36, D5). */
static void errors_are_final(void **state)
{
    struct faults *faults = *state;
    for (unsigned call = 0; call < N_CALLS; call++) {
        struct rf_store *store = store_of(faults);
        char             key[16];
        char             lost[16];
        snprintf(key, sizeof(key), "before %u", call);
        snprintf(lost, sizeof(lost), "lost %u", call);
        assert_int_equal(RF_STORE_STORED, put(store, key, 1, "v"));
        faults->rc[call] = RF_IO_ERROR;
        assert_int_equal(RF_STORE_FAILED, put(store, lost, 1, "v"));
        faults->rc[call] = RF_OK;
        assert_int_equal(RF_STORE_FAILED, put(store, "refused", 1, "v"));
        assert_true(rf_store_read_only(store));
        assert_int_equal(RF_STORAGE_READ_ONLY, rf_db_storage_state(faults->base.db));
        assert_false(run_log(store));
        assert_null(rf_store_job_begin(store));
        assert_value(store, key, "v");
        reopen_db(&faults->base);
        assert_int_equal(RF_STORAGE_OK, rf_db_storage_state(faults->base.db));
        assert_value(store_of(faults), key, "v");
        assert_value(store_of(faults), "refused", NULL);
    }
}

/* A slow disk makes writers wait, and later refuses them, so memory is bounded. The waiting writes are
 * acknowledged when the disk responds again, and durable rows stay readable (S36). */
static void slow_disk_pushes_back(void **state)
{
    struct faults       *faults = *state;
    struct rf_store     *store = store_of(faults);
    static char          value[1 << 20];
    struct rf_store_done done = {.status = RF_STORE_STORED};
    unsigned             n = 0;
    memset(value, 'v', sizeof(value) - 1);
    assert_int_equal(RF_STORE_STORED, put(store, "durable", 1, "v"));
    pending_put(store, "first");
    assert_true(rf_store_log_begin(store)); /* being written for a long time */
    for (; n < 100 && done.status == RF_STORE_STORED; n++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", n);
        struct rf_row row = row_of(key, 5, value);
        if (rf_ok(start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done))) {
            break;
        }
    }
    assert_int_equal(RF_STORE_FAILED, done.status);
    assert_in_range(n, 31, 40); /* one group of 32 MiB gathers */
    assert_value(store, "durable", "v");
    rf_store_log_run(store);
    rf_store_log_end(store);
    assert_true(run_log(store));
    for (unsigned i = 0; i <= n; i++) {
        assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
        assert_int_equal(RF_STORE_STORED, done.status);
    }
    assert_int_equal(0, rf_lsm_ops.poll(store, &done, 1));
    assert_int_equal(RF_STORE_STORED, put(store, "again", 1, "v"));
}

/* ---- The process's own limits --------------------------------------------------------------- */

/* Real limits of the process give the documented results. A write that the largest file size cuts short
 * continues and ends in RF_IO_ERROR. Without a descriptor, open and sync_dir return RF_LIMIT. */
static void real_limits(void **state)
{
    struct faults *faults = *state;
    struct rf_fs   fs = rf_fs_posix();
    struct rf_file file;
    struct rlimit  before, limit;
    char           path[80];
    uint64_t       size = 0;
    static uint8_t bytes[8192];
    snprintf(path, sizeof(path), "%s/file", faults->base.dir);
    assert_rc_ok(fs.ops->open(NULL, path, RF_OPEN_WRITE | RF_OPEN_CREATE, &file));
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(0, getrlimit(RLIMIT_FSIZE, &before));
    limit = before;
    limit.rlim_cur = 5000;
    assert_int_equal(0, setrlimit(RLIMIT_FSIZE, &limit));
    struct rf_result written = fs.ops->pwrite(NULL, file, rf_slice(bytes, sizeof(bytes)), 0);
    assert_int_equal(0, setrlimit(RLIMIT_FSIZE, &before));
    assert_rc(RF_IO_ERROR, written);
    assert_rc_ok(fs.ops->size(NULL, file, &size));
    assert_int_equal(5000, size);
    assert_rc_ok(fs.ops->pwrite(NULL, file, rf_slice(bytes, sizeof(bytes)), 0));
    assert_int_equal(0, getrlimit(RLIMIT_NOFILE, &before));
    limit = before;
    limit.rlim_cur = (rlim_t)file.handle + 1;
    int filler = dup(0); /* takes a free number below the limit, if there is one */
    assert_int_equal(0, setrlimit(RLIMIT_NOFILE, &limit));
    struct rf_file   other;
    struct rf_result opened = fs.ops->open(NULL, path, RF_OPEN_READ, &other);
    struct rf_result synced = fs.ops->sync_dir(NULL, faults->base.dir);
    assert_int_equal(0, setrlimit(RLIMIT_NOFILE, &before));
    close(filler);
    fs.ops->close(NULL, file);
    assert_rc(RF_LIMIT, opened);
    assert_rc(RF_LIMIT, synced);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_faults, drop_faults)

/* After a failure the log's old segments are deleted later, without a restart. */
static void deletions_are_tried_again(void **state)
{
    struct faults   *faults = *state;
    struct rf_store *store = store_of(faults);
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(RF_STORE_STORED, put(store, "key", 100 + i, "value"));
    }
    uint64_t before = rf_wal_live_bytes(store->log.wal);
    rf_store_request_flush(store);
    faults->rc[SYNC_DIR] = RF_IO_ERROR;
    assert_int_not_equal(0, run_store_jobs(store, 1000));
    faults->rc[SYNC_DIR] = RF_OK;
    assert_int_equal(0, run_store_jobs(store, 2000)); /* too early */
    assert_true(rf_wal_live_bytes(store->log.wal) == before);
    assert_int_equal(0, run_store_jobs(store, 70000));
    assert_true(rf_wal_live_bytes(store->log.wal) < before / 2);
}

static void count_sst(void *argument, const char *name)
{
    uint32_t *n = argument;
    *n += strstr(name, ".sst") != NULL;
}

/* A merge whose commit fails leaves a file that the manifest may name. The next commit decides, and it goes without a restart. */
static void files_of_failed_commits_go(void **state)
{
    struct faults   *faults = *state;
    struct rf_store *store = store_of(faults);
    char             dir[RF_PATH_SIZE];
    uint32_t         n = 0;
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(RF_STORE_STORED, put(store, "key", 100 + i, "value"));
        rf_store_request_flush(store);
        assert_int_equal(0, run_store_jobs(store, 1000));
    }
    rf_store_request_compaction(store);
    struct rf_job *job = rf_store_job_begin(store);
    assert_false(rf_job_step(job)); /* opens the files */
    assert_true(rf_job_step(job));  /* writes the rows */
    assert_rc_ok(rf_store_job_end(store, job));
    job = rf_store_job_begin(store);
    faults->rc[SYNC] = RF_DISK_RESERVE;
    assert_true(rf_job_step(job)); /* commits */
    assert_rc(RF_DISK_RESERVE, rf_store_job_end(store, job));
    faults->rc[SYNC] = RF_OK;
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 70000));
    snprintf(dir, sizeof(dir), "%s/p%03u", faults->base.dir, (unsigned)(token_of("key") % 4));
    assert_rc_ok(rf_fs_posix().ops->list(NULL, dir, count_sst, &n));
    assert_int_equal(1, n);
}

static bool is_partition(const struct faults *faults, const char *path)
{
    size_t n = strlen(faults->base.dir);
    return strncmp(path, faults->base.dir, n) == 0 && strncmp(path + n, "/p0", 3) == 0;
}

static struct rf_result watch_mkdir(void *context, const char *path)
{
    ((struct faults *)context)->unsynced |= is_partition(context, path);
    return rf_fs_posix().ops->mkdir(NULL, path);
}

static struct rf_result watch_sync_dir(void *context, const char *path)
{
    struct faults *faults = context;
    if (strcmp(path, faults->base.dir) == 0) {
        faults->n_data_syncs++;
        faults->unsynced = false;
    } else if (is_partition(faults, path)) {
        assert_false(faults->unsynced);
    }
    return rf_fs_posix().ops->sync_dir(NULL, path);
}

/* A start makes the names of all partitions durable before it uses one, but not with one sync for each. */
static void one_sync_for_all_partitions(void **state)
{
    struct faults *faults = *state;
    rf_db_close(faults->base.db);
    make_temp_dir(faults->base.dir);
    faults->base.config.n_partitions = 16;
    open_db(&faults->base);
    faults->ops.mkdir = watch_mkdir;
    faults->ops.sync_dir = watch_sync_dir;
    reopen_db(&faults->base);
    assert_in_range(faults->n_data_syncs, 1, 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(deletion_goes_on),
        TEST(log_waits),
        TEST(name_is_synced_in_the_end),
        TEST(errors_are_final),
        TEST(slow_disk_pushes_back),
        TEST(real_limits),
        TEST(deletions_are_tried_again),
        TEST(files_of_failed_commits_go),
        TEST(one_sync_for_all_partitions),
    };
    return cmocka_run_group_tests_name("faults", tests, NULL, NULL);
}
