/* The store with files: limits, damage, hints, and skipped files (S31, S50, S51, S60, S69, D1, D2, D7, D10,
 * D15). */
#include "store_util.h"

#include "base/log.h"
#include "sim/disk.h"

struct files_fixture {
    struct store_fixture base;
    struct rf_disk      *disk;
};

static int make_files(void **state)
{
    struct files_fixture *files = calloc(1, sizeof(*files));
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    files->disk = rf_disk_new(5);
    files->base.config = small_config(rf_disk_fs(files->disk), "/node");
    files->base.config.n_partitions = 1;
    open_db(&files->base);
    *state = files;
    return 0;
}

static int drop_files(void **state)
{
    struct files_fixture *files = *state;
    rf_db_close(files->base.db);
    rf_disk_free(files->disk);
    free(files);
    return 0;
}

static struct rf_store *store_of(struct files_fixture *files)
{
    return rf_db_store(files->base.db, 0);
}

static void flush(struct files_fixture *files, uint64_t wall_ms)
{
    rf_store_request_flush(store_of(files));
    assert_true(rf_store_flush_wanted(store_of(files)));
    assert_int_equal(0, run_store_jobs(store_of(files), wall_ms));
    assert_false(rf_store_flush_wanted(store_of(files)));
}

static void fill(struct files_fixture *files, unsigned n, uint64_t hlc, const char *value)
{
    char key[16];
    for (unsigned i = 0; i < n; i++) {
        snprintf(key, sizeof(key), "k%u", i);
        assert_int_equal(RF_STORE_STORED, put(store_of(files), key, hlc, value));
    }
}

static void reopen(struct files_fixture *files)
{
    rf_db_close(files->base.db);
    open_db(&files->base);
}

/* A table above storage.memtable is flushed. This trims the log and frees memory. A store with twice its
 * memory limit refuses writes (S51, S129, D15). */
static void limits_flush(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.memtable_max = 20000;
    files->base.config.memtable_total_max = 40000;
    reopen(files);
    struct rf_store *store = store_of(files);
    assert_null(rf_store_job_begin(store));
    for (unsigned i = 0; i < 400 && !rf_store_flush_wanted(store); i++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", i);
        put(store, key, 1, "a value of some length, so that it adds up sooner or later");
    }
    assert_true(rf_store_flush_wanted(store));
    uint64_t log = rf_store_stats(store).wal_live_bytes;
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_int_equal(0, rf_store_stats(store).memtable_rows);
    assert_true(rf_store_stats(store).wal_live_bytes < log);
    assert_int_equal(1, rf_store_stats(store).files);
    unsigned refused = 0;
    for (unsigned i = 0; i < 4000 && refused == 0; i++) {
        char key[16];
        snprintf(key, sizeof(key), "m%u", i);
        refused +=
            put(store, key, 1, "no job runs, so memory is never given back") == RF_STORE_BUSY;
    }
    assert_int_equal(1, refused);
    assert_in_range(rf_store_stats(store).memtable_bytes, 60000, 200000);
}

/* Rows of a copy are refused while there is still room for those of clients. Method: no job runs. */
static void copies_leave_room_for_clients(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.memtable_total_max = 4000000;
    reopen(files);
    struct rf_store_done done = {.status = RF_STORE_STORED};
    char                 value[2000] = {0};
    memset(value, 'v', sizeof(value) - 1);
    for (unsigned i = 0; done.status == RF_STORE_STORED; i++) {
        char          key[16];
        struct rf_buf rows = {0};
        assert_true(i < 20000);
        snprintf(key, sizeof(key), "c%u", i);
        struct rf_row row = row_of(key, 1, value);
        rf_row_encode(&rows, &row);
        struct rf_store_op op = {
            .kind = RF_STORE_INGEST, .table = TEST_TABLE, .as.ingest.rows = rf_buf_slice(&rows)};
        if (!rf_ok(rf_lsm_ops.submit(store_of(files), &op, &done))) {
            done = finish_one(store_of(files));
        }
        rf_buf_fini(&rows);
    }
    assert_int_equal(RF_STORE_FAILED, done.status);
    fill(files, 100, 1, value);
}

/* Writes rows with new keys to a table. */
static void add_rows(struct files_fixture *files, uint64_t table, unsigned from, unsigned n)
{
    for (unsigned i = from; i < from + n; i++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", i);
        struct rf_row row = row_of(key, 1, "a value of some length, so that it adds up");
        assert_int_equal(RF_STORE_STORED, apply_row(store_of(files), table, &row, RF_APPLY_MERGE));
    }
}

/* When the memory of all tables reaches its limit, the largest table is flushed and the others stay (S51).
 * Method: three tables, each below its own limit. */
static void largest_table_goes_first(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.memtable_max = 1000000;
    files->base.config.memtable_total_max = 200000;
    reopen(files);
    struct rf_store *store = store_of(files);
    add_rows(files, TEST_TABLE, 0, 50);
    add_rows(files, TEST_TABLE + 2, 0, 200);
    assert_false(rf_store_flush_wanted(store));
    unsigned n = 0;
    while (n < 10000 && !rf_store_flush_wanted(store)) {
        add_rows(files, TEST_TABLE + 1, n++, 1);
    }
    assert_in_range(n, 201, 9999);
    assert_int_equal(0, run_store_jobs(store, 1));
    struct rf_store_stats stats = rf_store_stats(store);
    assert_int_equal(250, stats.memtable_rows); /* the rows of the two others */
    assert_int_equal(n, stats.flushed_rows);
    assert_true(stats.memtable_bytes < 200000);
}

/* Memory stays within its limit for any number of tables (S51). Method: rows for 200 tables in turn. Jobs run
 * after every hundred rows, which take up to 250,000 bytes for as many new memtables. */
static void many_tables_are_bounded(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.memtable_max = 100000;
    files->base.config.memtable_total_max = 600000;
    reopen(files);
    struct rf_store *store = store_of(files);
    for (unsigned i = 0; i < 10000; i++) {
        add_rows(files, TEST_TABLE + i % 200, i / 200, 1);
        assert_true(rf_store_stats(store).memtable_bytes < 950000);
        if (i % 100 == 0) {
            assert_int_equal(0, run_store_jobs(store, 1));
        }
    }
    assert_true(rf_store_stats(store).flushes >= 2);
    for (unsigned table = 0; table < 200; table += 7) {
        struct rf_store_done done = read_key(store, TEST_TABLE + table, rf_slice_str("k3"));
        assert_int_equal(RF_STORE_FOUND, done.status);
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

/* When the log reaches its limit, the rows of its oldest segment are flushed, so that the segment can be
 * deleted. */
static void log_limit(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.wal_max = 20000;
    reopen(files);
    struct rf_store *store = store_of(files);
    put(store, "pins", 1, "v");
    for (unsigned i = 0; i < 2000; i++) {
        put(store, "again", 2 + i, "the same key over and over needs no memory, but log");
        assert_int_equal(0, run_store_jobs(store, 1));
        assert_true(rf_store_stats(store).wal_live_bytes < 30000);
    }
    assert_true(rf_store_stats(store).flushes >= 2);
    assert_value(store, "pins", "v");
    reopen(files);
    assert_value(store_of(files), "pins", "v");
}

/* The newest version wins, not the newest file. Older files are skipped, and filters avoid look-ups (D1, D7,
 * S69). */
static void files_left_out(void **state)
{
    struct files_fixture  *files = *state;
    struct rf_table_policy policy = {.id = TEST_TABLE, .bloom_bits_per_key = 10};
    assert_rc_ok(rf_db_add_table(files->base.db, &policy));
    struct rf_store *store = store_of(files);
    fill(files, 50, 100, "new");
    flush(files, 1);
    put(store, "k7", 200, "newest");
    flush(files, 1);
    put(store, "k7", 150, "late");
    put(store, "k8", 50, "older than the file's");
    assert_value(store, "k7", "newest");
    assert_value(store, "k8", "new");
    assert_value(store, "absent", NULL);
    struct rf_store_stats before = rf_store_stats(store);
    put(store, "k9", 300, "above everything"); /* D7: no look-up is necessary */
    struct rf_store_stats after = rf_store_stats(store);
    assert_int_equal(before.files_asked, after.files_asked);
    /* The second file has only k7, so its token range already rules it out. */
    assert_int_equal(before.files_skipped + 1, after.files_skipped);
    assert_true(after.bloom_negatives != 0);
    struct rf_row row = row_of("k7", 120, "refused");
    assert_int_equal(RF_STORE_NEWER, apply_row(store, TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER));
}

/* Look-ups of absent keys read hardly any file (S69, S166). Method: a thousand look-ups in two files. With 10
 * bits per key one in a hundred passes a filter; the test allows one in twenty. */
static void absent_keys_read_nothing(void **state)
{
    struct files_fixture  *files = *state;
    struct rf_table_policy policy = {.id = TEST_TABLE, .bloom_bits_per_key = 10};
    assert_rc_ok(rf_db_add_table(files->base.db, &policy));
    struct rf_store *store = store_of(files);
    for (uint32_t file = 0; file < 2; file++) {
        fill(files, 500, 100 + file, "value");
        flush(files, 1);
    }
    uint64_t before = rf_store_stats(store).files_asked;
    for (uint32_t i = 0; i < 1000; i++) {
        char key[32];
        snprintf(key, sizeof(key), "absent-%u", i);
        assert_int_equal(RF_STORE_ABSENT, read_key(store, TEST_TABLE, rf_slice_str(key)).status);
    }
    assert_true(rf_store_stats(store).files_asked - before <= 100);
}

/* An expired value becomes a marker that still hides older versions. Tombstones of users' tables stay (D2,
 * S60). */
static void expiry_and_markers(void **state)
{
    struct files_fixture *files = *state;
    struct rf_store      *store = store_of(files);
    struct rf_row         row = row_of("short", 100, "secret");
    row.expiry_ms = 5000;
    apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE);
    row = row_of("gone", 100, "");
    row.flags = RF_ROW_TOMBSTONE;
    apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE);
    flush(files, 4999);
    assert_value(store, "short", "secret");
    put(store, "other", 1, "v");
    flush(files, 4999);
    rf_store_request_compaction(store);
    assert_true(rf_store_compaction_wanted(store));
    assert_int_equal(0, run_store_jobs(store, 5000));
    assert_int_equal(1, rf_store_stats(store).files);
    assert_int_equal(1, rf_store_stats(store).expired_values);
    put(store, "short", 50, "older");
    struct rf_store_done done = read_key(store, TEST_TABLE, rf_slice_str("short"));
    assert_int_equal(RF_ROW_MARKER, done.as.read.row.flags);
    assert_int_equal(100, done.as.read.row.version.hlc);
    assert_int_equal(5000, done.as.read.row.expiry_ms);
    rf_blob_drop(rf_store_done_blob(&done));
    done = read_key(store, TEST_TABLE, rf_slice_str("gone"));
    assert_int_equal(RF_ROW_TOMBSTONE, done.as.read.row.flags);
    rf_blob_drop(rf_store_done_blob(&done));
}

/* Removed and expired hints leave no rows once all files with their keys are merged. */
static void hints_go_away(void **state)
{
    struct files_fixture *files = *state;
    struct rf_store      *store = store_of(files);
    struct rf_row         row = row_of("hint", 100, "row");
    apply_row(store, RF_TABLE_HINTS, &row, RF_APPLY_MERGE);
    row = row_of("old", 100, "row");
    row.expiry_ms = 4000;
    apply_row(store, RF_TABLE_HINTS, &row, RF_APPLY_MERGE);
    flush(files, 1);
    row = row_of("hint", 100, "");
    row.flags = RF_ROW_TOMBSTONE;
    apply_row(store, RF_TABLE_HINTS, &row, RF_APPLY_MERGE);
    flush(
        files,
        1); /* keeps the tombstone, since the other file may have the hint; then both are merged */
    assert_int_equal(1, rf_store_stats(store).compactions);
    assert_int_equal(1, rf_store_stats(store).files);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 4000));
    assert_int_equal(0, rf_store_stats(store).files);
    assert_int_equal(2, rf_store_stats(store).dropped_rows);
    /* S49: counts "old", not the removed hint */
    assert_int_equal(1, rf_store_stats(store).expired_hints);
    assert_int_equal(RF_STORE_ABSENT, read_key(store, RF_TABLE_HINTS, rf_slice_str("hint")).status);
    assert_int_equal(RF_STORE_ABSENT, read_key(store, RF_TABLE_HINTS, rf_slice_str("old")).status);
    reopen(files); /* the log still contains the tombstone, which was flushed */
    assert_int_equal(RF_STORE_ABSENT,
                     read_key(store_of(files), RF_TABLE_HINTS, rf_slice_str("hint")).status);
}

static void first_file(char path[64])
{
    snprintf(path, 64, "/node/p000/%016llx.sst", 1ull);
}

/* A damaged block makes only its own keys unanswerable, except those with a newer version elsewhere. Writes
 * and merges continue and do not change this (D10, S137). */
static void damaged_block(void **state)
{
    struct files_fixture *files = *state;
    struct rf_store      *store = store_of(files);
    char                  path[64];
    fill(files, 200, 100, "a value that fills blocks, so that there are several of them");
    put(store, "k5", 101, "in file");
    flush(files, 1);
    first_file(path);
    assert_true(rf_disk_flip(files->disk, path, 100, 3));
    unsigned fine = 0, silent = 0;
    char     key[16];
    for (unsigned i = 0; i < 200; i++) {
        snprintf(key, sizeof(key), "k%u", i);
        struct rf_store_done done = read_key(store, TEST_TABLE, rf_slice_str(key));
        fine += done.status == RF_STORE_FOUND;
        silent += done.status == RF_STORE_CANNOT_SAY;
        rf_blob_drop(rf_store_done_blob(&done));
    }
    assert_int_equal(200, fine + silent);
    assert_in_range(silent, 10, 100);
    for (unsigned i = 0; i < 200; i++) {
        snprintf(key, sizeof(key), "k%u", i);
        assert_int_equal(RF_STORE_STORED, put(store, key, 102, "newer than all of the file"));
        assert_value(store, key, "newer than all of the file");
    }
    struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                               .table = TEST_TABLE,
                               .as.scan.tokens.last = UINT64_MAX,
                               .as.scan.max_bytes = 1u << 30};
    struct rf_store_done done;
    assert_rc_ok(rf_lsm_ops.submit(store, &op, &done));
    assert_int_equal(RF_STORE_CANNOT_SAY, done.status);
    flush(files, 1);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_int_equal(1, rf_store_stats(store).files);
    assert_true(rf_store_stats(store).damaged_blocks != 0);
    assert_true(rf_store_stats(store).cannot_say != 0);
    assert_rc_ok(rf_lsm_ops.submit(store, &op, &done));
    assert_int_equal(RF_STORE_CANNOT_SAY, done.status);
}

/* A compaction that finds damage changes nothing. Once the damage is on record, the next one continues behind
 * it. */
static void damage_in_compaction(void **state)
{
    struct files_fixture *files = *state;
    char                  path[64];
    fill(files, 100, 100, "a value that fills blocks, so that there are several of them");
    flush(files, 1);
    fill(files, 10, 101, "v");
    flush(files, 1);
    first_file(path);
    assert_true(rf_disk_flip(files->disk, path, 3000, 3));
    rf_store_request_compaction(store_of(files));
    assert_int_equal(1, run_store_jobs(store_of(files), 1));
    assert_int_equal(2, rf_store_stats(store_of(files)).files);
    assert_int_equal(1, rf_store_stats(store_of(files)).failed_jobs);
    rf_store_request_compaction(store_of(files));
    assert_int_equal(0, run_store_jobs(store_of(files), 5000));
    assert_int_equal(1, rf_store_stats(store_of(files)).files);
    assert_value(store_of(files), "k3", "v");
}

/* A file or manifest that is damaged at the start does not prevent it. The partition's keys cannot be
 * answered, also after further restarts (D10). */
static void damaged_at_start(void **state)
{
    struct files_fixture *files = *state;
    char                  path[64];
    fill(files, 10, 100, "v");
    flush(files, 1);
    first_file(path);
    assert_true(rf_disk_flip(files->disk, path, 40, 3));
    reopen(files); /* data blocks are checked when they are read */
    assert_int_equal(0, rf_db_recovery(files->base.db).damaged_files);
    struct rf_file file;
    struct rf_fs   fs = files->base.config.fs;
    assert_rc_ok(fs.ops->open(fs.context, path, RF_OPEN_WRITE, &file));
    assert_rc_ok(fs.ops->truncate(fs.context, file, 300));
    fs.ops->close(fs.context, file);
    reopen(files);
    assert_int_equal(1, rf_db_recovery(files->base.db).damaged_files);
    struct rf_store *store = store_of(files);
    assert_int_equal(RF_STORE_CANNOT_SAY, read_key(store, TEST_TABLE, rf_slice_str("k3")).status);
    assert_int_equal(RF_STORE_STORED, put(store, "k3", 200, "v"));
    assert_true(rf_disk_flip(files->disk, "/node/p000/manifest", 20, 3));
    reopen(files);
    reopen(files);
    assert_int_equal(1, rf_db_recovery(files->base.db).lost_partitions);
    assert_int_equal(1, rf_store_stats(store_of(files)).lost_partitions);
    assert_int_equal(RF_STORE_CANNOT_SAY,
                     read_key(store_of(files), TEST_TABLE, rf_slice_str("k3")).status);
}

/* When the last record of the manifest is damaged, committed files behind it are recovered. */
static void damaged_tail_of_manifest(void **state)
{
    struct files_fixture *files = *state;
    fill(files, 10, 100, "v");
    flush(files, 1);
    fill(files, 20, 101, "w");
    flush(files, 1); /* the file's record is the last one */
    assert_true(rf_disk_flip(files->disk, "/node/p000/manifest", 48 + 176 + 42, 3));
    reopen(files);
    assert_true(rf_db_recovery(files->base.db).adopted_files >= 1);
    assert_value(store_of(files), "k15", "w");
    reopen(files);
    assert_int_equal(0, rf_db_recovery(files->base.db).adopted_files);
    assert_value(store_of(files), "k15", "w");
}

/* When a record in the middle of a manifest is damaged, it may have named losses. So the partition cannot say
 * (D10, S172). Method: a damaged block is recorded, then that record is damaged, with another one behind
 * it. */
static void damage_amid_a_manifest(void **state)
{
    struct files_fixture *files = *state;
    char                  path[64];
    fill(files, 10, 100, "v");
    flush(files, 1);
    first_file(path);
    assert_true(rf_disk_flip(files->disk, path, 40, 3));
    assert_int_equal(RF_STORE_CANNOT_SAY,
                     read_key(store_of(files), TEST_TABLE, rf_slice_str("k3")).status);
    assert_int_equal(0, run_store_jobs(store_of(files), 1000)); /* the second record */
    fill(files, 20, 101, "w");
    flush(files, 1000); /* the third */
    assert_true(rf_disk_flip(files->disk, "/node/p000/manifest", 48 + 176 + 42, 3));
    for (unsigned i = 0; i < 2; i++) {
        reopen(files);
        assert_int_equal(1, rf_db_recovery(files->base.db).lost_partitions);
        assert_int_equal(RF_STORE_CANNOT_SAY,
                         read_key(store_of(files), TEST_TABLE, rf_slice_str("k3")).status);
    }
}

/* Damage of the log below the durable mark does not prevent a start. Its partitions cannot say, valid rows
 * are kept, and writes continue. This stays on record after the log is deleted (S31). */
static void damaged_log(void **state)
{
    struct files_fixture *files = *state;
    fill(files, 30, 100, "v");
    assert_true(rf_disk_flip(files->disk, "/node/wal/000-0000000000000001.wal", 300, 1));
    for (unsigned i = 0; i < 3; i++) {
        reopen(files);
        assert_true(rf_db_recovery(files->base.db).lost_partitions == 1);
        struct rf_store *store = store_of(files);
        assert_int_equal(RF_STORE_CANNOT_SAY,
                         read_key(store, TEST_TABLE, rf_slice_str("k25")).status);
        assert_int_equal(RF_STORE_STORED, put(store, "k26", 200 + i, "v"));
        flush(files, 1);
        assert_int_equal(0, run_store_jobs(store, 1));
    }
    struct rf_row row = row_of("name", 5, "v");
    apply_row(store_of(files), RF_TABLE_META, &row, RF_APPLY_MERGE);
    flush(files, 1);
    reopen(files);
    assert_slice(meta_of(files->base.db, "name").value, "v"); /* no other node has this row */
}

/* Writes rows to every partition except `without`, one group each, until each has `n`. */
static void fill_partitions(struct rf_store *store, unsigned n, uint32_t without)
{
    unsigned have[4] = {0};
    char     key[16];
    for (unsigned i = 0; i < 200; i++) {
        snprintf(key, sizeof(key), "f%u", i);
        uint32_t p = (uint32_t)token_of(key) & 3;
        if (p != without && have[p] < n) {
            have[p]++;
            assert_int_equal(RF_STORE_STORED, put(store, key, 50, "v"));
        }
    }
}

/* Damage of a group affects only its own partitions, whether its records or its header are bad. The others
 * still answer for existing and missing rows (S31). */
static void damage_concerns_its_partition(void **state)
{
    struct files_fixture *files = *state;
    struct rf_disk       *disk = files->disk;
    const char           *key = "f0";
    uint32_t              own = (uint32_t)token_of(key) & 3;
    for (unsigned part = 0; part < 2; part++) {
        char path[64];
        rf_db_close(files->base.db);
        files->base.config.dir = part == 0 ? "/one" : "/two";
        files->base.config.n_partitions = 4;
        open_db(&files->base);
        assert_int_equal(RF_STORE_STORED, put(store_of(files), key, 50, "v"));
        fill_partitions(store_of(files), 2, own);
        assert_int_equal(RF_STORE_STORED, put(store_of(files), "later", 50, "v"));
        snprintf(path, sizeof(path), "%s/wal/000-0000000000000001.wal", files->base.config.dir);
        assert_true(rf_disk_flip(disk, path, part == 0 ? 40 : 120, 3));
        reopen(files);
        assert_int_equal(1, rf_db_recovery(files->base.db).lost_partitions);
        assert_int_equal(RF_STORE_CANNOT_SAY,
                         read_key(store_of(files), TEST_TABLE, rf_slice_str(key)).status);
        for (unsigned i = 1; i < 40; i++) {
            char other[16];
            snprintf(other, sizeof(other), "f%u", i);
            bool                 mine = ((uint32_t)token_of(other) & 3) == own;
            struct rf_store_done done = read_key(store_of(files), TEST_TABLE, rf_slice_str(other));
            assert_int_equal(mine, done.status == RF_STORE_CANNOT_SAY);
            rf_blob_drop(rf_store_done_blob(&done));
        }
    }
}

/* When an acknowledged write is damaged later, it does not count as a torn tail once the log has been idle
 * for a while: the partition cannot say (S31). */
static void idle_mark_tells_damage(void **state)
{
    struct files_fixture *files = *state;
    for (unsigned idle = 0; idle < 2; idle++) {
        char path[64];
        rf_db_close(files->base.db);
        files->base.config.dir = idle == 0 ? "/busy" : "/idle";
        open_db(&files->base);
        struct rf_store *store = store_of(files);
        rf_store_set_log_time(store, 1000000);
        assert_int_equal(RF_STORE_STORED, put(store, "k", 50, "v"));
        rf_store_set_log_time(store, idle == 0 ? 1900000 : 2000000);
        assert_int_equal(idle, rf_store_log_begin(store));
        if (idle != 0) {
            rf_store_log_run(store);
            rf_store_log_end(store);
            assert_false(rf_store_log_begin(store));
        }
        snprintf(path, sizeof(path), "%s/wal/000-0000000000000001.wal", files->base.config.dir);
        assert_true(rf_disk_flip(files->disk, path, 130, 3));
        reopen(files);
        assert_int_equal(idle, rf_db_recovery(files->base.db).lost_partitions);
        assert_int_equal(1 - idle, rf_db_recovery(files->base.db).torn_tails);
        assert_int_equal(idle == 0 ? RF_STORE_ABSENT : RF_STORE_CANNOT_SAY,
                         read_key(store_of(files), TEST_TABLE, rf_slice_str("k")).status);
    }
}

/* The number of syncs that will still fail. */
static unsigned failures_left(struct rf_fs fs)
{
    struct rf_file file;
    unsigned       failed = 0;
    assert_rc_ok(fs.ops->open(fs.context, "/probe", RF_OPEN_WRITE | RF_OPEN_CREATE, &file));
    while (fs.ops->sync(fs.context, file).rc != RF_OK) {
        failed++;
    }
    fs.ops->close(fs.context, file);
    return failed;
}

/* With every durability, a failed sync is final. Nothing more is acknowledged, the sync is not repeated, and
 * no job changes a file. Reads continue, and the state is reported (S36, D5). After a power failure, all rows
 * that were acknowledged before exist. Method: two syncs would fail, but only one is tried. */
static void failed_sync_is_final(void **state)
{
    struct files_fixture *files = *state;
    for (unsigned mode = RF_SYNC_GROUP; mode <= RF_SYNC_NONE; mode++) {
        struct rf_table_policy policy = {.id = TEST_TABLE, .sync = mode, .sync_interval_ms = 10};
        struct rf_store_done   done;
        reopen(files);
        struct rf_store *store = store_of(files);
        /* the same as `group` */
        assert_int_equal(RF_STORE_STORED, put(store, "before", 50 + mode, "v"));
        assert_rc_ok(rf_db_add_table(files->base.db, &policy));
        rf_store_set_log_time(store, 1000000);
        rf_disk_fail_syncs(files->disk, 2);
        struct rf_row row = row_of("after", 60 + mode, "v");
        assert_int_equal(RF_PENDING,
                         start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
        done = finish_one(store);
        assert_int_equal(mode == RF_SYNC_GROUP ? RF_STORE_FAILED : RF_STORE_STORED, done.status);
        if (mode == RF_SYNC_INTERVAL) {
            rf_store_set_log_time(store, 1010000);
            assert_true(rf_store_log_begin(store));
            rf_store_log_run(store);
            rf_store_log_end(store);
        } else if (mode == RF_SYNC_NONE) {
            rf_store_log_close(store);
        }
        assert_true(rf_store_read_only(store));
        assert_int_equal(1, rf_store_stats(store).read_only);
        rf_store_set_log_time(store, 9000000);
        assert_false(rf_store_log_begin(store));
        assert_true(rf_store_log_wake_us(store) == UINT64_MAX);
        rf_store_log_close(store);
        assert_int_equal(RF_STORE_FAILED, put(store, "late", 70 + mode, "v"));
        assert_value(store, "before", "v");
        rf_store_request_flush(store);
        set_store_time(store, 5000);
        assert_null(rf_store_job_begin(store));
        assert_int_equal(1, failures_left(files->base.config.fs));
        rf_db_close(files->base.db);
        rf_disk_crash(files->disk);
        open_db(&files->base);
        assert_value(store_of(files), "before", "v");
        assert_value(store_of(files), "late", NULL);
        struct rf_fs fs = files->base.config.fs;
        (void)fs.ops->unlink(fs.context, "/probe").rc;
    }
}

static void count_damaged(void *argument, const char *name)
{
    unsigned *n = argument;
    *n += strstr(name, ".damaged") != NULL;
}

/* Rows behind damage in the log are kept in the store. The segment is kept as *.damaged and not read again
 * (S31). */
static void behind_damage(void **state)
{
    struct files_fixture *files = *state;
    struct rf_fs          fs = files->base.config.fs;
    fill(files, 8, 100, "v");
    assert_true(rf_disk_flip(files->disk, "/node/wal/000-0000000000000001.wal", 20, 1));
    reopen(files);
    assert_int_equal(1, rf_db_recovery(files->base.db).damaged_segments);
    assert_int_equal(7, rf_db_recovery(files->base.db).records);
    for (unsigned i = 1; i <= 2; i++) {
        unsigned n = 0;
        put(store_of(files), "more", 200 + i, "v");
        flush(files, 1);
        assert_int_equal(0, run_store_jobs(store_of(files), 1));
        assert_rc_ok(fs.ops->list(fs.context, "/node/wal", count_damaged, &n));
        assert_int_equal(1, n);
        reopen(files);
        assert_int_equal(0, rf_db_recovery(files->base.db).damaged_segments);
    }
}

/* A missing end of a segment that another one follows is damage, not a torn tail (S31). */
static void missing_between_segments(void **state)
{
    struct files_fixture *files = *state;
    struct rf_fs          fs = files->base.config.fs;
    struct rf_file        file;
    uint64_t              size = 0;
    fill(files, 100, 100, "v"); /* several segments of 4 KiB */
    assert_rc_ok(
        fs.ops->open(fs.context, "/node/wal/000-0000000000000001.wal", RF_OPEN_WRITE, &file));
    assert_rc_ok(fs.ops->size(fs.context, file, &size));
    assert_rc_ok(fs.ops->truncate(fs.context, file, size - 10));
    fs.ops->close(fs.context, file);
    reopen(files);
    assert_int_equal(1, rf_db_recovery(files->base.db).damaged_segments);
    assert_int_equal(1, rf_db_recovery(files->base.db).lost_partitions);
}

/* A log without space waits, and continues when there is space. It acknowledges nothing in between and loses
 * no acknowledged write. */
static void log_waits_for_space(void **state)
{
    struct files_fixture *files = *state;
    struct rf_store      *store = store_of(files);
    struct rf_store_done  done;
    struct rf_row         row = row_of("waits", 7, "v");
    fill(files, 5, 100, "v");
    rf_disk_set_capacity(files->disk, rf_disk_used(files->disk) + 10);
    set_store_time(store, 1000);
    assert_int_equal(RF_PENDING, start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
    for (unsigned i = 0; i < 3; i++) {
        set_store_time(store, 1000 + i * 1000);
        assert_true(rf_store_log_begin(store));
        rf_store_log_run(store);
        rf_store_log_end(store);
        assert_false(rf_store_log_begin(store)); /* too early */
        assert_int_equal(0, rf_lsm_ops.poll(store, &done, 1));
        assert_int_equal(RF_STORE_FULL, put(store, "more", 1, "v"));
        assert_false(rf_store_read_only(store));
    }
    assert_true(rf_db_disk(files->base.db).full);
    assert_int_equal(RF_STORAGE_FULL, rf_db_storage_state(files->base.db));
    rf_disk_set_capacity(files->disk, UINT64_MAX);
    set_store_time(store, 9000);
    done = finish_one(store);
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_int_equal(0, run_store_jobs(store, 9500));
    assert_int_equal(RF_STORE_STORED, put(store, "more", 1, "v"));
    reopen(files);
    assert_int_equal(0, rf_db_recovery(files->base.db).damaged_segments);
    assert_value(store_of(files), "waits", "v");
    assert_value(store_of(files), "more", "v");
}

/* Below the reserve, new values are refused, and deletes and merges are not (S141). */
static void reserve(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.disk_reserve = 5000; /* half of the disk */
    reopen(files);
    struct rf_store *store = store_of(files);
    fill(files, 1200, 100, "v");
    flush(files, 1);
    uint64_t used = rf_disk_used(files->disk);
    assert_in_range(used, 10000, 1000000);
    rf_disk_set_capacity(files->disk, used + used / 2);
    put(store, "one more", 100, "v");
    flush(files, 1);
    assert_int_equal(RF_STORE_FULL, put(store, "more", 1, "v"));
    struct rf_row row = row_of("k3", 200, "");
    row.flags = RF_ROW_TOMBSTONE;
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE));
    rf_disk_set_capacity(files->disk, UINT64_MAX);
    assert_int_equal(0, run_store_jobs(store, 5000));
    assert_int_equal(RF_STORE_STORED, put(store, "more", 1, "v"));
}

/* A full disk prevents new values, but not reads and deletes (S142). With space again, values are accepted
 * (S145). */
static void full_disk(void **state)
{
    struct files_fixture *files = *state;
    struct rf_store      *store = store_of(files);
    fill(files, 50, 100, "a value");
    rf_disk_set_capacity(files->disk, rf_disk_used(files->disk) + 400);
    rf_store_request_flush(store);
    assert_int_equal(1, run_store_jobs(store, 1000));
    assert_int_equal(RF_STORE_FULL, put(store, "more", 1, "v"));
    assert_value(store, "k3", "a value");
    struct rf_row row = row_of("k3", 200, "");
    row.flags = RF_ROW_TOMBSTONE;
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE));
    assert_int_equal(0, run_store_jobs(store, 1500)); /* too early for another try */
    assert_true(rf_store_flush_wanted(store));
    rf_disk_set_capacity(files->disk, UINT64_MAX);
    assert_int_equal(0, run_store_jobs(store, 2000));
    assert_int_equal(RF_STORE_STORED, put(store, "more", 1, "v"));
    assert_value(store, "k4", "a value");
}

/* Sets the disk's size to `percent` of its used bytes and measures it. */
static struct rf_disk_space resize(struct files_fixture *files, unsigned percent)
{
    static uint64_t wall_ms = 100000;
    rf_disk_set_capacity(files->disk, rf_disk_used(files->disk) / 100 * percent);
    wall_ms += 2000;
    assert_int_equal(0, run_store_jobs(store_of(files), wall_ms));
    return rf_db_disk(files->base.db);
}

/* The alarm comes before the refusal, and a level ends only with an eighth of the reserve free in addition
 * (S144). The reserve is a tenth of the disk. So a disk of 125 % of its used bytes is low, and one of 111 %
 * is full. These states end at 127 % and 112.7 %. Other programs free the space: nothing is written in
 * between. */
static void alarm_before_full(void **state)
{
    struct files_fixture *files = *state;
    static char           value[20000];
    memset(value, 'v', sizeof(value) - 1);
    files->base.config.disk_reserve = 1000;
    reopen(files);
    fill(files, 50, 100, value);
    flush(files, 99000);
    static const struct {
        unsigned percent;
        bool     low, full;
    } steps[] = {{140, false, false}, {130, false, false}, {120, true, false}, {126, true, false},
                 {129, false, false}, {109, true, true},   {112, true, true},  {114, true, false},
                 {101, true, true},   {112, true, true},   {140, false, false}};
    for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        struct rf_disk_space disk = resize(files, steps[i].percent);
        assert_int_equal(steps[i].low, disk.low);
        assert_int_equal(steps[i].full, disk.full);
        assert_int_equal(steps[i].full ? RF_STORAGE_FULL : RF_STORAGE_OK,
                         rf_db_storage_state(files->base.db));
        assert_true(disk.total_bytes - disk.free_bytes <= rf_disk_used(files->disk));
    }
    assert_int_equal(RF_STORE_STORED, put(store_of(files), "more", 1, "v"));
}

/* The rows in memory have space on the disk in addition to the reserve. When the disk becomes full, a flush
 * lets the log be deleted, and reads continue (S143). Method: only the log measures, and no job runs before
 * the disk is full. */
static void memtables_have_room(void **state)
{
    struct files_fixture *files = *state;
    struct rf_store      *store = store_of(files);
    static char           value[20000];
    char                  key[16];
    memset(value, 'v', sizeof(value) - 1);
    files->base.config.disk_reserve = 1000;
    rf_disk_set_capacity(files->disk, 1000000);
    reopen(files);
    store = store_of(files);
    unsigned n = 0;
    for (; n < 100 && !rf_db_disk(files->base.db).full; n++) {
        snprintf(key, sizeof(key), "k%u", n);
        assert_int_equal(RF_STORE_STORED, put(store, key, 100, value));
    }
    /* half of the unreserved space is log, and half is for the rows in memory */
    assert_in_range(n, 15, 26);
    struct rf_disk_space disk = rf_db_disk(files->base.db);
    assert_true(disk.needed_bytes > 100000 + n * sizeof(value) - sizeof(value));
    assert_int_equal(RF_STORE_FULL, put(store, "more", 1, "v"));
    assert_false(rf_store_flush_wanted(store));
    assert_int_equal(0, run_store_jobs(store, 1000));
    assert_int_equal(1, rf_store_stats(store).flushes);
    assert_int_equal(0, rf_store_stats(store).memtable_rows);
    assert_false(rf_db_disk(files->base.db).full);
    assert_int_equal(RF_STORE_STORED, put(store, "more", 1, "v"));
    assert_value(store, "k7", value);
}

/* Offers 100 values that do not compress, and only then lets the log write. Returns how many are stored. */
static unsigned offer_at_once(struct rf_store *store, enum rf_apply_mode mode)
{
    static char          value[20000];
    char                 key[16];
    struct rf_store_done done;
    unsigned             taken = 0;
    for (unsigned i = 0; i < 100; i++) {
        for (unsigned k = 0; k + 1 < sizeof(value); k++) {
            value[k] = (char)(1 + rf_hash64(rf_slice(&k, sizeof(k)), i) % 255);
        }
        snprintf(key, sizeof(key), "burst%u", i);
        struct rf_row row = row_of(key, 100, value);
        if (start_apply(store, TEST_TABLE, &row, mode, &done).rc == RF_PENDING) {
            taken++;
        } else {
            assert_int_equal(RF_STORE_FULL, done.status);
        }
    }
    for (unsigned i = 0; i < taken; i++) {
        assert_int_equal(RF_STORE_STORED, finish_one(store).status);
    }
    return taken;
}

static void assert_room_for_flush_and_delete(struct files_fixture *files)
{
    struct rf_row row = row_of("burst0", 200, "");
    row.flags = RF_ROW_TOMBSTONE;
    flush(files, 9000);
    assert_true(rf_db_disk(files->base.db).free_bytes > 0);
    assert_int_equal(RF_STORE_STORED, apply_row(store_of(files), TEST_TABLE, &row, RF_APPLY_MERGE));
}

/* Writes that arrive between two measurements of the disk leave room for their flush, and for deletes. */
static void burst_of_writes(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.disk_reserve = 1000;
    rf_disk_set_capacity(files->disk, 1000000);
    reopen(files);
    assert_in_range(offer_at_once(store_of(files), RF_APPLY_MERGE), 15, 24);
    assert_room_for_flush_and_delete(files);
}

/* So do repairs, which may use the reserve of a full disk. */
static void burst_of_repairs(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.disk_reserve = 5000;
    rf_disk_set_capacity(files->disk, 1000000);
    reopen(files);
    struct rf_fs   fs = files->base.config.fs;
    struct rf_file other;
    char           path[RF_PATH_SIZE];
    snprintf(path, sizeof(path), "%s/other", files->base.config.dir);
    assert_rc_ok(fs.ops->open(fs.context, path, RF_OPEN_WRITE | RF_OPEN_CREATE, &other));
    assert_rc_ok(fs.ops->allocate(fs.context, other, 550000));
    fs.ops->close(fs.context, other);
    assert_int_equal(0, run_store_jobs(store_of(files), 2000));
    assert_int_equal(0, offer_at_once(store_of(files), RF_APPLY_MERGE));
    assert_in_range(offer_at_once(store_of(files), RF_APPLY_REPAIR), 4, 8);
    assert_room_for_flush_and_delete(files);
}

/* What the log allocates ahead does not take the room of a small disk's flushes. */
static void log_allocates_within_the_reserve(void **state)
{
    struct files_fixture *files = *state;
    files->base.config.disk_reserve = 1000;
    files->base.config.wal_allocate = 800000;
    rf_disk_set_capacity(files->disk, 1000000);
    reopen(files);
    assert_in_range(offer_at_once(store_of(files), RF_APPLY_MERGE), 15, 24);
    assert_room_for_flush_and_delete(files);
}

/* Fails reads of files with this name. */
struct bad_sector {
    struct rf_fs     inner;
    struct rf_fs_ops ops;
    const char      *name; /* NULL: no reads fail */
    int64_t          handle;
};

static struct bad_sector sector;

static struct rf_result sector_open(void *context, const char *path, unsigned flags,
                                    struct rf_file *ret_file)
{
    struct rf_result opened = sector.inner.ops->open(context, path, flags, ret_file);
    if (rf_ok(opened) && sector.name != NULL && strstr(path, sector.name) != NULL) {
        sector.handle = ret_file->handle;
    }
    return opened;
}

static struct rf_result sector_pread(void *context, struct rf_file file, void *to, size_t size,
                                     uint64_t offset)
{
    return sector.name != NULL && file.handle == sector.handle
               ? rf_result(RF_IO_ERROR)
               : sector.inner.ops->pread(context, file, to, size, offset);
}

static void sector_close(void *context, struct rf_file file)
{
    sector.handle = sector.handle == file.handle ? -1 : sector.handle;
    sector.inner.ops->close(context, file);
}

/* A table file that the disk cannot read at the start (a bad sector: EIO) does not prevent the start (S31,
 * D10). Its keys cannot be answered. When a later start can read the file, all keys are
 * answered. */
static void file_that_is_not_given(void **state)
{
    struct files_fixture *files = *state;
    fill(files, 20, 100, "in the file");
    flush(files, 1);
    sector = (struct bad_sector){.inner = files->base.config.fs, .name = "0001.sst", .handle = -1};
    sector.ops = *sector.inner.ops;
    sector.ops.open = sector_open;
    sector.ops.pread = sector_pread;
    sector.ops.close = sector_close;
    files->base.config.fs = (struct rf_fs){&sector.ops, sector.inner.context};
    for (unsigned i = 0; i < 2; i++) {
        reopen(files);
        assert_int_equal(1, rf_db_recovery(files->base.db).damaged_files);
        struct rf_store_done done = read_key(store_of(files), TEST_TABLE, rf_slice_str("k3"));
        assert_int_equal(RF_STORE_CANNOT_SAY, done.status);
        assert_int_equal(RF_STORE_STORED, put(store_of(files), "k4", 101 + i, "newer"));
        assert_value(store_of(files), "k4", "newer");
        flush(files, 2 + i);
    }
    sector.name = NULL;
    reopen(files);
    assert_int_equal(0, rf_db_recovery(files->base.db).damaged_files);
    assert_int_equal(0, rf_store_stats(store_of(files)).damages);
    assert_value(store_of(files), "k3", "in the file");
    assert_value(store_of(files), "k4", "newer");
}

/* A start below the reserve counts as full from the first operation on. */
static void start_when_full(void **state)
{
    struct files_fixture *files = *state;
    fill(files, 100, 100, "v");
    files->base.config.disk_reserve = 1000;
    rf_disk_set_capacity(files->disk, rf_disk_used(files->disk) + 100);
    reopen(files);
    assert_int_equal(RF_STORE_FULL, put(store_of(files), "more", 1, "v"));
    assert_value(store_of(files), "k3", "v");
}

/* Option 0: which rule the plan breaks. */
static int32_t wrong_pick(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    uint64_t kind = *(const uint64_t *)in->options;
    out->inputs[0] = kind == 0 ? in->n_runs : 0;
    out->inputs[1] = 0;
    out->n_inputs = kind == 2 ? in->n_runs + 1 : 2;
    return kind == 3 ? (int32_t)RF_FAILED : RF_OK;
}

static const struct rf_compaction_ops wrong_ops = {.pick = wrong_pick};

/* A wrong plan of a plugin is not carried out, and disables compaction only for its table. */
static void wrong_plans(void **state)
{
    struct files_fixture *files = *state;
    for (unsigned kind = 0; kind < 4; kind++) {
        struct rf_plugin_use   plugin = {.ops = &wrong_ops, .options = {kind}};
        struct rf_table_policy policy = {.id = TEST_TABLE, .compaction = &plugin};
        reopen(files);
        assert_rc_ok(rf_db_add_table(files->base.db, &policy));
        fill(files, 10, 100 + kind, "v");
        flush(files, 1);
        assert_int_equal(0, rf_store_stats(store_of(files)).compactions);
        assert_true(atomic_load(&plugin.failures[RF_OP_PICK]) != 0);
        assert_value(store_of(files), "k1", "v");
    }
    assert_int_equal(4, rf_store_stats(store_of(files)).files);
    reopen(files);
}

/* A plan may name only runs that the plugin was shown, even when the partition has more files. Method: 514
 * files; a plan with an index between the number of shown runs and that of files, and one with as many inputs
 * as there are files. */
static void plans_beyond_what_was_shown(void **state)
{
    struct files_fixture *files = *state;
    for (unsigned i = 0; i < 514; i++) {
        assert_int_equal(RF_STORE_STORED, put(store_of(files), "k", 100 + i, "v"));
        flush(files, 1);
    }
    assert_int_equal(514, rf_store_stats(store_of(files)).files);
    for (unsigned kind = 0; kind <= 2; kind += 2) {
        struct rf_plugin_use   plugin = {.ops = &wrong_ops, .options = {kind}};
        struct rf_table_policy policy = {.id = TEST_TABLE, .compaction = &plugin};
        reopen(files);
        assert_rc_ok(rf_db_add_table(files->base.db, &policy));
        put(store_of(files), "k", 1000 + kind, "v");
        flush(files, 1);
        assert_int_equal(0, rf_store_stats(store_of(files)).compactions);
        assert_int_equal(0, rf_store_stats(store_of(files)).failed_jobs);
        assert_value(store_of(files), "k", "v");
    }
    reopen(files);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, make_files, drop_files)
    const struct CMUnitTest tests[] = {
        TEST(limits_flush),
        TEST(copies_leave_room_for_clients),
        TEST(largest_table_goes_first),
        TEST(many_tables_are_bounded),
        TEST(log_limit),
        TEST(files_left_out),
        TEST(absent_keys_read_nothing),
        TEST(expiry_and_markers),
        TEST(hints_go_away),
        TEST(damaged_block),
        TEST(damage_in_compaction),
        TEST(damaged_at_start),
        TEST(damaged_tail_of_manifest),
        TEST(damage_amid_a_manifest),
        TEST(damaged_log),
        TEST(missing_between_segments),
        TEST(full_disk),
        TEST(alarm_before_full),
        TEST(memtables_have_room),
        TEST(burst_of_writes),
        TEST(burst_of_repairs),
        TEST(log_allocates_within_the_reserve),
        TEST(start_when_full),
        TEST(file_that_is_not_given),
        TEST(log_waits_for_space),
        TEST(reserve),
        TEST(wrong_plans),
        TEST(damage_concerns_its_partition),
        TEST(idle_mark_tells_damage),
        TEST(failed_sync_is_final),
        TEST(behind_damage),
        TEST(plans_beyond_what_was_shown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
