/* The logs of a node, read from outside while it runs: what a hook gets (C11). */
#include "store_util.h"

#include <sys/stat.h>

#include "io/fs_posix.h"
#include "storage/wal/follower.h"
#include "storage/wal/stream.h"
#include "storage/wal/wal_tail.h"

#define KEYS 7u

struct stream_fixture {
    struct store_fixture   base;
    char                   own_dir[96], wal_dir[96];
    struct rf_log_follower follower;
    struct rf_log_stream  *stream;
    struct rf_log_position position;
    uint64_t written; /* the versions 1 ... written were stored, one after the other */
    uint64_t seen;    /* the highest version that was read */
    uint64_t seen_of[KEYS];
    unsigned n_seen, n_gaps;
};

static void open_stream(struct stream_fixture *fixture)
{
    struct rf_log_stream_config config = {
        .fs = rf_fs_posix(),
        .wal_dir = fixture->wal_dir,
        .own_dir = fixture->own_dir,
        .run = *rf_db_log_run(fixture->base.db),
    };
    fixture->stream = rf_log_stream_new(&config, &fixture->position);
    assert_non_null(fixture->stream);
}

static void close_stream(struct stream_fixture *fixture)
{
    rf_log_stream_position(fixture->stream, &fixture->position);
    rf_log_stream_free(fixture->stream);
    fixture->stream = NULL;
}

static int set_up(void **state)
{
    struct stream_fixture *fixture = calloc(1, sizeof(*fixture));
    make_temp_dir(fixture->base.dir);
    snprintf(fixture->own_dir, sizeof(fixture->own_dir), "%s/follower", fixture->base.dir);
    snprintf(fixture->wal_dir, sizeof(fixture->wal_dir), "%s/wal", fixture->base.dir);
    assert_int_equal(0, mkdir(fixture->own_dir, 0700));
    fixture->follower =
        (struct rf_log_follower){.name = "test", .dir = fixture->own_dir, .max_bytes = 1 << 30};
    fixture->base.config = small_config(rf_fs_posix(), fixture->base.dir);
    fixture->base.config.followers = &fixture->follower;
    static const _Atomic uint32_t n_followers = 1;
    fixture->base.config.n_followers = &n_followers;
    open_db(&fixture->base);
    open_stream(fixture);
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct stream_fixture *fixture = *state;
    rf_log_stream_free(fixture->stream);
    rf_db_close(fixture->base.db);
    free(fixture);
    return 0;
}

/* Each version is a row of its own; those of a key ascend. */
static void write_rows(struct stream_fixture *fixture, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char     key[8];
        uint64_t version = ++fixture->written;
        snprintf(key, sizeof(key), "key%u", (unsigned)(version % KEYS));
        uint32_t             shard = rf_db_shard_of(fixture->base.db, token_of(key));
        enum rf_store_status status = put(rf_db_store(fixture->base.db, shard), key, version,
                                          "a value of some length, so that segments fill up soon");
        assert_int_equal(RF_STORE_STORED, status);
    }
}

static void take_entry(void *argument, const struct rf_log_entry *entry)
{
    struct stream_fixture *fixture = argument;
    fixture->n_gaps += entry->gap;
    if (entry->record->table != TEST_TABLE) {
        return;
    }
    uint64_t version = entry->record->row.version.hlc;
    assert_true(version > fixture->seen_of[version % KEYS]);
    fixture->seen_of[version % KEYS] = version;
    fixture->seen = version > fixture->seen ? version : fixture->seen;
    fixture->n_seen++;
}

static void read_all(struct stream_fixture *fixture)
{
    struct rf_result read = rf_result(RF_OK);
    while (rf_ok(read)) {
        read = rf_log_stream_read(fixture->stream, take_entry, fixture);
    }
    assert_int_equal(RF_NOT_FOUND, read.rc);
    rf_log_stream_forget(fixture->stream);
}

static void count_name(void *argument, const char *name)
{
    unsigned *n = argument;
    (void)name;
    ++*n;
}

static unsigned files_in(const char *dir)
{
    unsigned n = 0;
    assert_rc_ok(rf_fs_posix().ops->list(NULL, dir, count_name, &n));
    return n;
}

/* Makes the log delete all segments that it can. */
static void flush(struct stream_fixture *fixture)
{
    for (uint32_t s = 0; s < fixture->base.config.n_shards; s++) {
        struct rf_store *store = rf_db_store(fixture->base.db, s);
        rf_store_request_flush(store);
        assert_int_equal(0, run_store_jobs(store, 1000));
    }
}

static void assert_all_seen(const struct stream_fixture *fixture)
{
    assert_int_equal(fixture->written, fixture->seen);
    assert_int_equal(fixture->written, fixture->n_seen);
    assert_int_equal(0, fixture->n_gaps);
}

/* Rows that the log gets while it is followed arrive once, over many segments. */
static void follows_the_log(void **state)
{
    struct stream_fixture *fixture = *state;
    for (unsigned round = 0; round < 50; round++) {
        write_rows(fixture, 10);
        read_all(fixture);
        assert_all_seen(fixture);
    }
    assert_true(files_in(fixture->wal_dir) > 5);
}

/* A follower that is behind still gets the segments that the log has deleted, and then deletes them itself. */
static void gets_deleted_segments(void **state)
{
    struct stream_fixture *fixture = *state;
    write_rows(fixture, 300);
    flush(fixture);
    assert_int_equal(2, files_in(fixture->wal_dir)); /* one segment and the README */
    assert_true(files_in(fixture->own_dir) > 5);
    assert_true(rf_log_stream_backlog(fixture->stream) > 300 * 50);
    write_rows(fixture, 10);
    read_all(fixture);
    assert_all_seen(fixture);
    assert_int_equal(0, files_in(fixture->own_dir));
}

/* The follower ends and goes on at its position, also when the node has started again, with other numbers of logs. */
static void goes_on_after_restarts(void **state)
{
    struct stream_fixture *fixture = *state;
    for (unsigned round = 0; round < 12; round++) {
        write_rows(fixture, 40);
        if (round % 3 != 0) {
            read_all(fixture);
        }
        close_stream(fixture);
        if (round % 2 == 0) {
            flush(fixture);
        }
        fixture->base.config.n_shards = 1 + (round + 1) % 3;
        reopen_db(&fixture->base);
        open_stream(fixture);
    }
    read_all(fixture);
    assert_int_equal(fixture->written, fixture->n_seen);
}

/* Above the limit segments are lost: they are counted, and the follower is shown a gap instead of nothing. */
static void shows_a_gap(void **state)
{
    struct stream_fixture *fixture = *state;
    fixture->follower.max_bytes = 10000;
    write_rows(fixture, 20);
    read_all(fixture);
    write_rows(fixture, 600);
    flush(fixture);
    write_rows(fixture, 5);
    read_all(fixture);
    assert_true(atomic_load(&fixture->follower.lost) > 3);
    assert_int_equal(1, fixture->n_gaps);
    assert_int_equal(fixture->written, fixture->seen);
    assert_true(fixture->n_seen < fixture->written);
    assert_true(fixture->n_seen > 25);
}

/* The first segments of a log are lost before the follower has read anything of it. */
static void shows_a_gap_at_the_front(void **state)
{
    struct stream_fixture *fixture = *state;
    close_stream(fixture);
    fixture->base.config.n_shards = 3;
    reopen_db(&fixture->base);
    open_stream(fixture);
    fixture->follower.max_bytes = 1; /* the first segment that is deleted fits, no other one */
    write_rows(fixture, 600);
    flush(fixture);
    write_rows(fixture, 20);
    read_all(fixture);
    assert_true(atomic_load(&fixture->follower.lost) > 3);
    assert_int_equal(fixture->base.config.n_shards, fixture->n_gaps);
    assert_int_equal(fixture->written, fixture->seen);
}

/* When nothing is left of an earlier log, the numbers still go on, so that a position never hides new rows. */
static void numbers_are_used_once(void **state)
{
    struct stream_fixture *fixture = *state;
    write_rows(fixture, 40);
    read_all(fixture);
    close_stream(fixture);
    rf_db_close(fixture->base.db);
    remove_temp_dir(fixture->wal_dir);
    open_db(&fixture->base);
    open_stream(fixture);
    write_rows(fixture, 10);
    read_all(fixture);
    assert_int_equal(fixture->written, fixture->n_seen);
}

/* Damage takes the end of a log that was read already. The next run uses those numbers again: a gap stands for what was lost, and
 * nothing new is left out, also when the follower did not run meanwhile. */
static void new_records_with_old_numbers(void **state)
{
    struct stream_fixture *fixture = *state;
    write_rows(fixture, 40);
    read_all(fixture);
    close_stream(fixture);
    for (uint32_t i = 0; i < fixture->base.config.n_shards; i++) {
        fixture->position.next_seq[i] += 59;
    }
    reopen_db(&fixture->base);
    write_rows(fixture, 400);
    reopen_db(&fixture->base);
    open_stream(fixture);
    write_rows(fixture, 40);
    read_all(fixture);
    assert_int_equal(fixture->written, fixture->n_seen);
    assert_int_equal(fixture->base.config.n_shards, fixture->n_gaps);
}

static void count_record(void *argument, const struct rf_wal_record *record, uint64_t seq)
{
    uint64_t *next_seq = argument;
    assert_true(record->row.key.size != 0);
    assert_int_equal(*next_seq, seq);
    *next_seq = seq + 1;
}

/* A group that is being written is not given before it is whole. Method: the bytes of a segment come in small pieces. */
static void waits_for_whole_groups(void **state)
{
    struct stream_fixture *fixture = *state;
    char                   path[160];
    uint8_t                bytes[8192];
    struct rf_wal_tail     tail;
    struct rf_buf          buf = {0};
    uint64_t               next_seq = 1;
    write_rows(fixture, 15);
    snprintf(path, sizeof(path), "%s/000-0000000000000001.wal", fixture->wal_dir);
    FILE  *from = fopen(path, "rb");
    size_t size = fread(bytes, 1, sizeof(bytes), from);
    assert_int_equal(0, fclose(from));
    snprintf(path, sizeof(path), "%s/copy", fixture->base.dir);
    FILE *to = fopen(path, "wb");
    assert_rc_ok(
        rf_wal_tail_open(rf_fs_posix(), path, rf_db_log_run(fixture->base.db)->secret, 1, &tail));
    for (size_t at = 0; at < size; at += 13) {
        size_t n = size - at < 13 ? size - at : 13;
        assert_true(fwrite(bytes + at, 1, n, to) == n && fflush(to) == 0);
        struct rf_result read = rf_wal_tail_read(&tail, next_seq, &buf, count_record, &next_seq);
        assert_true(rf_ok(read) || read.rc == RF_NOT_FOUND);
        assert_true(tail.offset <= at + n);
    }
    assert_true(next_seq > 15);
    rf_wal_tail_close(&tail);
    rf_buf_fini(&buf);
    assert_int_equal(0, fclose(to));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(follows_the_log, set_up, tear_down),
        cmocka_unit_test_setup_teardown(gets_deleted_segments, set_up, tear_down),
        cmocka_unit_test_setup_teardown(goes_on_after_restarts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(shows_a_gap, set_up, tear_down),
        cmocka_unit_test_setup_teardown(shows_a_gap_at_the_front, set_up, tear_down),
        cmocka_unit_test_setup_teardown(numbers_are_used_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(new_records_with_old_numbers, set_up, tear_down),
        cmocka_unit_test_setup_teardown(waits_for_whole_groups, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
