/* Files that a start needs cannot be read, or are missing (S30, S31, S138, D10). The node either records the loss, or does
 * not start and reports the reason and a remedy. No acknowledged write is missing without notice. */
#include "store_util.h"

#include "base/log.h"
#include "sim/disk.h"
#include "storage/verify.h"

#define N_KEYS 30u
#define LOG "/node/wal/000-0000000000000001.wal"
#define FILE_1 "/node/p000/0000000000000001.sst"
#define MANIFEST "/node/p000/manifest"

struct start {
    struct store_fixture base;
    struct rf_disk      *disk;
};

/* Writes half of the keys to a file and half to the log. */
static void make(struct start *start)
{
    char key[16];
    *start = (struct start){.disk = rf_disk_new(5)};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    start->base.config = small_config(rf_disk_fs(start->disk), "/node");
    start->base.config.n_partitions = 1;
    open_db(&start->base);
    for (unsigned i = 0; i < N_KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        assert_int_equal(RF_STORE_STORED, put(rf_db_store(start->base.db, 0), key, 9, key));
        if (i == N_KEYS / 2) {
            rf_store_request_flush(rf_db_store(start->base.db, 0));
            assert_int_equal(0, run_store_jobs(rf_db_store(start->base.db, 0), 1));
        }
    }
    rf_db_close(start->base.db);
}

static void drop(struct start *start)
{
    rf_db_close(start->base.db);
    rf_disk_free(start->disk);
}

/* Returns the number of keys with their value. For all others the store answers "cannot say". */
static unsigned count_known(struct start *start)
{
    unsigned known = 0;
    char     key[16];
    for (unsigned i = 0; i < N_KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        struct rf_store_done done =
            read_key(rf_db_store(start->base.db, 0), TEST_TABLE, rf_slice_str(key));
        assert_true(done.status == RF_STORE_FOUND || done.status == RF_STORE_CANNOT_SAY);
        known += done.status == RF_STORE_FOUND;
        rf_blob_drop(rf_store_done_blob(&done));
    }
    return known;
}

static void assert_refused(struct start *start, const char *path, const char *advice)
{
    for (unsigned i = 0; i < 2; i++) {
        struct rf_db *db = NULL;
        assert_rc(RF_IO_ERROR, rf_db_open(&start->base.config, &db, &start->base.error));
        assert_non_null(strstr(start->base.error.text, path));
        assert_non_null(strstr(start->base.error.text, advice));
        /* the end of the segment */
        assert_non_null(strstr(start->base.error.text, "other replicas"));
    }
}

/* dd if=F of=F.new bs=512 conv=noerror,sync; mv F.new F */
static void save_what_is_left(struct start *start, const char *path)
{
    struct rf_fs   fs = start->base.config.fs;
    struct rf_file from;
    struct rf_file to;
    uint64_t       size = 0;
    assert_rc_ok(fs.ops->open(fs.context, path, RF_OPEN_READ, &from));
    assert_rc_ok(fs.ops->open(fs.context, "/node/new", RF_OPEN_WRITE | RF_OPEN_CREATE, &to));
    assert_rc_ok(fs.ops->size(fs.context, from, &size));
    for (uint64_t at = 0; at < size; at += 512) {
        uint8_t sector[512] = {0};
        size_t  n = size - at < 512 ? size - at : 512;
        if (!rf_ok(fs.ops->pread(fs.context, from, sector, n, at))) {
            memset(sector, 0, sizeof(sector));
        }
        assert_rc_ok(fs.ops->pwrite(fs.context, to, rf_slice(sector, 512), at));
    }
    fs.ops->close(fs.context, from);
    fs.ops->close(fs.context, to);
    assert_rc_ok(fs.ops->rename(fs.context, "/node/new", path));
}

/* A start is refused when a log segment cannot be read. It changes nothing, and succeeds when the segment is
 * readable again. With a copy that lacks one sector, no acknowledged key is reported as absent. */
static void log_is_not_given(void **state)
{
    (void)state;
    for (unsigned mended = 0; mended < 2; mended++) {
        struct start start;
        make(&start);
        assert_true(rf_disk_spoil(start.disk, LOG, 1024, 1536));
        assert_refused(&start, LOG, "dd if=F of=F.new bs=512 conv=noerror,sync; mv F.new F");
        if (mended != 0) {
            rf_disk_mend(start.disk);
        } else {
            save_what_is_left(&start, LOG);
        }
        open_db(&start.base);
        assert_int_equal(1 - mended, rf_db_recovery(start.base.db).lost_partitions);
        assert_int_equal(mended != 0 ? N_KEYS : 0, count_known(&start));
        drop(&start);
    }
}

/* The same for a manifest. If it stays unreadable, an empty file replaces it. */
static void manifest_is_not_given(void **state)
{
    (void)state;
    for (unsigned mended = 0; mended < 2; mended++) {
        struct start start;
        make(&start);
        assert_true(rf_disk_spoil(start.disk, MANIFEST, 0, 512));
        assert_refused(&start, MANIFEST, "truncate -s 0");
        rf_disk_mend(start.disk);
        if (mended == 0) {
            struct rf_fs   fs = start.base.config.fs;
            struct rf_file file;
            assert_rc_ok(fs.ops->open(fs.context, MANIFEST, RF_OPEN_WRITE, &file));
            assert_rc_ok(fs.ops->truncate(fs.context, file, 0));
            fs.ops->close(fs.context, file);
        }
        open_db(&start.base);
        assert_int_equal(1 - mended, rf_db_recovery(start.base.db).lost_partitions);
        assert_int_equal(1 - mended, rf_db_recovery(start.base.db).adopted_files);
        assert_int_equal(mended != 0 ? N_KEYS : 0, count_known(&start));
        drop(&start);
    }
}

static void take_name(void *ret_name, const char *name)
{
    snprintf(ret_name, 64, "%s", name);
}

/* Deletes the files of a directory. */
static void empty_dir(struct rf_fs fs, const char *dir)
{
    for (;;) {
        char name[64] = "", path[128];
        assert_rc_ok(fs.ops->list(fs.context, dir, take_name, name));
        if (name[0] == 0) {
            return;
        }
        snprintf(path, sizeof(path), "%s/%s", dir, name);
        assert_rc_ok(fs.ops->unlink(fs.context, path));
    }
}

static void count_damage(void *n, const struct rf_finding *finding)
{
    *(unsigned *)n += finding->damage;
}

/* Somebody has deleted a manifest, all files of a partition, its directory, the directory of the log, or all files in that.
 * The replica cannot say, also after the next start. `storage verify` finds each, or no data directory. */
static void files_are_missing(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 5; i++) {
        struct start            start;
        struct rf_verify_counts counts;
        unsigned                damages = 0;
        make(&start);
        struct rf_fs fs = start.base.config.fs;
        const char  *dir = i < 3 ? "/node/p000" : "/node/wal";
        if (i == 0) {
            assert_rc_ok(fs.ops->unlink(fs.context, MANIFEST));
        } else {
            empty_dir(fs, dir);
        }
        if (i == 2 || i == 3) {
            assert_rc_ok(fs.ops->rmdir(fs.context, dir));
        }
        assert_rc(i != 3 ? RF_OK : RF_NOT_FOUND,
                  rf_verify_dir(fs, "/node", count_damage, &damages, &counts));
        assert_int_equal(i != 3, damages);
        open_db(&start.base);
        assert_int_equal(i == 0, rf_db_recovery(start.base.db).adopted_files);
        reopen_db(&start.base);
        assert_int_equal(1, rf_db_recovery(start.base.db).lost_partitions);
        assert_int_equal(0, count_known(&start));
        drop(&start);
    }
}

/* Without its identity the node would become another one with this node's data, and could not read its log. */
static void identity_is_missing(void **state)
{
    (void)state;
    for (unsigned with_log = 0; with_log < 2; with_log++) {
        struct start start;
        make(&start);
        struct rf_fs fs = start.base.config.fs;
        assert_rc_ok(fs.ops->unlink(fs.context, "/node/identity"));
        empty_dir(fs, with_log != 0 ? "/node/p000" : "/node/wal");
        start.base.db = NULL;
        assert_rc(RF_CONFLICT, rf_db_open(&start.base.config, &start.base.db, &start.base.error));
        assert_non_null(strstr(start.base.error.text, "identity is missing"));
        drop(&start);
    }
}

/* The start that repairs a manifest ends at each of its file calls. The next one still knows of the loss, and has the file. */
static void crash_while_a_manifest_is_repaired(void **state)
{
    bool stopped = true;
    (void)state;
    for (uint64_t calls = 1; stopped; calls++) {
        struct start start;
        make(&start);
        assert_true(rf_disk_flip(start.disk, MANIFEST, 20, 3));
        rf_disk_stop_after(start.disk, calls);
        if (rf_ok(rf_db_open(&start.base.config, &start.base.db, &start.base.error))) {
            rf_db_close(start.base.db);
        }
        stopped = rf_disk_stopped(start.disk);
        rf_disk_kill(start.disk);
        rf_disk_stop_after(start.disk, 0);
        open_db(&start.base);
        assert_int_equal(1, rf_db_recovery(start.base.db).files);
        assert_int_equal(0, count_known(&start));
        drop(&start);
    }
}

/* The manifest's last record is damaged, and the disk does not give the file that it named. The file is not deleted. */
static void unnamed_file_is_not_given(void **state)
{
    struct start start;
    (void)state;
    make(&start);
    assert_true(rf_disk_flip(start.disk, MANIFEST, 48 + 20, 3));
    assert_true(rf_disk_spoil(start.disk, FILE_1, 0, 1u << 20));
    assert_refused(&start, FILE_1, "start again");
    rf_disk_mend(start.disk);
    open_db(&start.base);
    assert_int_equal(1, rf_db_recovery(start.base.db).adopted_files);
    assert_int_equal(N_KEYS, count_known(&start));
    drop(&start);
}

/* Wherever the power fails while a new node changes its partitions, it comes up with its id, the new number and no loss. Later starts
 * delete nothing. */
static void crash_while_partitions_change(void **state)
{
    (void)state;
    bool stopped = true;
    for (uint64_t n = 2; stopped || n % 2 == 1; n++) {
        uint32_t     wanted = n % 2 == 0 ? 2 : 8;
        struct start start = {.disk = rf_disk_new(n)};
        start.base.config = small_config(rf_disk_fs(start.disk), "/node");
        open_db(&start.base);
        uint64_t      node = rf_db_node(start.base.db);
        struct rf_row ceiling = row_of("ceiling", 9, "");
        assert_int_equal(RF_STORE_STORED, apply_row(rf_db_store(start.base.db, 0), RF_TABLE_META,
                                                    &ceiling, RF_APPLY_MERGE));
        assert_rc_ok(rf_db_repartition(start.base.db, wanted));
        rf_store_request_flush(rf_db_store(start.base.db, 0));
        assert_int_equal(0, run_store_jobs(rf_db_store(start.base.db, 0), 1));
        rf_db_close(start.base.db);
        rf_disk_stop_after(start.disk, n / 2);
        if (rf_ok(rf_db_open(&start.base.config, &start.base.db, &start.base.error))) {
            rf_db_close(start.base.db);
        }
        stopped = rf_disk_stopped(start.disk);
        rf_disk_crash(start.disk);
        open_db(&start.base);
        assert_int_equal(node, rf_db_node(start.base.db));
        assert_int_equal(wanted, rf_db_n_partitions(start.base.db));
        assert_int_equal(RF_STORE_STORED, put(rf_db_store(start.base.db, 0), "k", 9, "v"));
        rf_store_request_flush(rf_db_store(start.base.db, 0));
        assert_int_equal(0, run_store_jobs(rf_db_store(start.base.db, 0), 1));
        reopen_db(&start.base);
        assert_int_not_equal(0, rf_db_recovery(start.base.db).files);
        assert_false(rf_db_cluster_unsure(start.base.db));
        assert_value(rf_db_store(start.base.db, 0), "k", "v");
        drop(&start);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(log_is_not_given),
        cmocka_unit_test(manifest_is_not_given),
        cmocka_unit_test(files_are_missing),
        cmocka_unit_test(identity_is_missing),
        cmocka_unit_test(crash_while_a_manifest_is_repaired),
        cmocka_unit_test(crash_while_partitions_change),
        cmocka_unit_test(unnamed_file_is_not_given),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
