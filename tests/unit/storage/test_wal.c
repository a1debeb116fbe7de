/* The write-ahead log (S28, S29, S30, S31). */
#include "store_util.h"

#include "io/fs_posix.h"
#include "storage/wal/wal.h"

#define SECRET 0x1234567u

struct log_fixture {
    char           dir[64];
    char           path[160]; /* of the first segment */
    struct rf_wal *wal;
};

static struct rf_wal *new_wal(const char *dir, uint32_t shard, uint64_t segment_max)
{
    struct rf_wal       *wal = NULL;
    struct rf_wal_config config = {.fs = rf_fs_posix(),
                                   .dir = dir,
                                   .shard = shard,
                                   .n_shards = 8,
                                   .n_partitions = 64,
                                   .secret = SECRET,
                                   .segment = 1,
                                   .next_seq = 1,
                                   .segment_max = segment_max};
    assert_rc_ok(rf_wal_new(&config, &wal));
    return wal;
}

static int make_log(void **state)
{
    struct log_fixture *log = calloc(1, sizeof(*log));
    make_temp_dir(log->dir);
    snprintf(log->path, sizeof(log->path), "%s/003-0000000000000001.wal", log->dir);
    log->wal = new_wal(log->dir, 3, 1 << 20);
    *state = log;
    return 0;
}

static int drop_log(void **state)
{
    struct log_fixture *log = *state;
    rf_wal_free(log->wal);
    free(log);
    return 0;
}

static void append(struct rf_wal *wal, uint32_t partition, const char *value)
{
    uint64_t             seq = 0;
    struct rf_wal_record record = {TEST_TABLE, partition, 5, row_of("key", 10, value)};
    assert_rc_ok(rf_wal_append(wal, &record, &seq));
}

static void run_group(struct rf_wal *wal, bool sync)
{
    assert_true(rf_wal_begin(wal, sync));
    assert_false(rf_wal_begin(wal, sync));
    rf_wal_run(wal);
    assert_rc_ok(rf_wal_end(wal));
}

/* Writes n records of a partition as one group. */
static void write_of(struct rf_wal *wal, uint32_t partition, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        append(wal, partition, "value");
    }
    run_group(wal, true);
}

static void write_group(struct rf_wal *wal, unsigned n)
{
    write_of(wal, 3, n);
}

static void write_mark(struct rf_wal *wal, bool close)
{
    assert_true(rf_wal_begin_mark(wal, close));
    rf_wal_run(wal);
    assert_rc_ok(rf_wal_end(wal));
    assert_false(rf_wal_begin_mark(wal, close));
}

static void count_record(void *argument, const struct rf_wal_record *record, uint64_t seq)
{
    uint64_t *last = argument;
    assert_int_equal(*last + 1, seq);
    assert_slice(record->row.key, "key");
    assert_int_equal(TEST_TABLE, record->table);
    *last = seq;
}

/* The sequences that were read, as bits. Groups may be missing. */
static void mark_record(void *argument, const struct rf_wal_record *record, uint64_t seq)
{
    uint64_t *seen = argument;
    assert_slice(record->row.key, "key");
    assert_true(seq < 64);
    assert_true((*seen & UINT64_C(1) << seq) == 0); /* each only once */
    *seen |= UINT64_C(1) << seq;
}

/* The results of reading a log of one segment. */
struct found {
    struct rf_wal_history history;
    struct rf_wal_info    info;
    uint64_t              seen;
    enum rf_rc            rc;
};

static struct found read_log(const char *path, uint64_t segment)
{
    struct found found = {.history = {.secret = SECRET}};
    found.rc = rf_wal_read(rf_fs_posix(), path, segment, &found.history, mark_record, &found.seen,
                           &found.info)
                   .rc;
    rf_wal_history_end(&found.history);
    return found;
}

/* The partitions that lost records, as bits. The node has 64. */
static uint64_t lost_of(const struct found *found)
{
    uint64_t lost = 0;
    for (uint32_t p = 0; p < 64; p++) {
        lost |= found->history.lost[p] ? UINT64_C(1) << p : 0;
    }
    return lost;
}

#define BIT(n) (UINT64_C(1) << (n))
/* The partitions of shard 3 of 8. */
#define ALL_OF_SHARD 0x0808080808080808u

static size_t load_file(const char *path, uint8_t *bytes, size_t max)
{
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    size_t n = fread(bytes, 1, max, file);
    fclose(file);
    return n;
}

static void store_file(const char *path, const uint8_t *bytes, size_t n)
{
    FILE *file = fopen(path, "wb");
    assert_non_null(file);
    assert_int_equal(n, fwrite(bytes, 1, n, file));
    fclose(file);
}

/* All written records are read in order, with their sequences (S30). */
static void groups_come_back(void **state)
{
    struct log_fixture   *log = *state;
    struct rf_wal_history history = {.secret = SECRET};
    struct rf_wal_info    info;
    uint64_t              last = 0;
    write_group(log->wal, 3);
    write_group(log->wal, 2);
    assert_int_equal(5, rf_wal_durable_seq(log->wal));
    assert_int_equal(5, rf_wal_writing_seq(log->wal));
    assert_int_equal(6, rf_wal_next_seq(log->wal));
    assert_int_equal(2, rf_wal_stats(log->wal).groups);
    assert_rc_ok(rf_wal_read(rf_fs_posix(), log->path, 1, &history, count_record, &last, &info));
    assert_int_equal(5, last);
    assert_int_equal(5, info.last_seq);
    assert_int_equal(3, info.durable_seq);
    assert_false(info.torn);
    assert_int_equal(6, history.next_seq);
    assert_int_equal(5, history.part_seq[3]);
    assert_false(history.closed);
}

/* A torn last group is cut off as a whole, at every length (S31). */
static void torn_tail_is_cut(void **state)
{
    struct log_fixture *log = *state;
    static uint8_t      bytes[65536];
    write_group(log->wal, 3);
    size_t first = load_file(log->path, bytes, sizeof(bytes));
    write_group(log->wal, 2);
    size_t whole = load_file(log->path, bytes, sizeof(bytes));
    for (size_t n = first; n < whole; n += n < first + 128 || n + 9 > whole ? 1 : 8) {
        store_file(log->path, bytes, n);
        struct found found = read_log(log->path, 1);
        assert_int_equal(RF_OK, found.rc);
        assert_int_equal(0, lost_of(&found));
        bool padding = found.seen == 0x3e; /* only the padding is missing */
        assert_true(padding ? n + RF_WAL_ALIGN > whole : found.seen == 0xe);
        assert_true(n == first || padding || (found.info.torn && found.info.torn_at == first));
    }
}

/* A bad group below the durable mark of a later one is damage. It is reported only for its own partitions,
 * and the groups behind it are read (S31). Method: every byte of the second of four groups is changed once,
 * so its header is lost or its records are. */
static void damage_is_reported(void **state)
{
    struct log_fixture *log = *state;
    static uint8_t      bytes[65536];
    write_of(log->wal, 3, 1);
    size_t first = load_file(log->path, bytes, sizeof(bytes));
    append(log->wal, 11, "value");
    append(log->wal, 19, "value");
    run_group(log->wal, true);
    size_t second = load_file(log->path, bytes, sizeof(bytes));
    write_of(log->wal, 3, 1);
    write_of(log->wal, 11, 1);
    size_t whole = load_file(log->path, bytes, sizeof(bytes));
    size_t checked = RF_WAL_GROUP_HEADER + 2 * (RF_WAL_PART_SIZE + 20 + RF_ROW_HEADER + 8);
    assert_true(checked <= second - first && second - first < checked + RF_WAL_ALIGN);
    for (size_t i = first; i < first + checked; i++) {
        bytes[i] ^= 0x10;
        store_file(log->path, bytes, whole);
        bytes[i] ^= 0x10;
        struct found found = read_log(log->path, 1);
        bool         header_lost = i < first + RF_WAL_GROUP_HEADER + 2 * RF_WAL_PART_SIZE;
        assert_int_equal(RF_CORRUPT, found.rc);
        assert_int_equal(BIT(1) | BIT(4) | BIT(5), found.seen);
        assert_int_equal(1, found.info.damages);
        assert_int_equal(first, found.info.damaged_at);
        assert_int_equal(6, found.history.next_seq);
        /* Without the header, later groups prove the state of partitions 3 and 11. The others are in
         * doubt. */
        assert_int_equal(header_lost ? ALL_OF_SHARD & ~BIT(3) : BIT(11) | BIT(19), lost_of(&found));
    }
}

/* When groups without a readable header are lost, later groups show which partitions lost records. Only
 * partitions that no later group names are in doubt, and a mark names all (S31). */
static void lost_headers(void **state)
{
    struct log_fixture *log = *state;
    static uint8_t      bytes[65536];
    write_of(log->wal, 3, 1);
    size_t from = load_file(log->path, bytes, sizeof(bytes));
    write_of(log->wal, 11, 1);
    write_of(log->wal, 19, 2);
    write_of(log->wal, 11, 1);
    size_t to = load_file(log->path, bytes, sizeof(bytes));
    write_of(log->wal, 3, 1);
    write_of(log->wal, 27, 1);
    write_mark(log->wal, false);
    size_t whole = load_file(log->path, bytes, sizeof(bytes));
    memset(bytes + from, 0xab, to - from);
    store_file(log->path, bytes, whole);
    struct found found = read_log(log->path, 1);
    assert_int_equal(RF_CORRUPT, found.rc);
    assert_int_equal(1, found.info.damages);
    assert_int_equal(BIT(1) | BIT(6) | BIT(7), found.seen);
    assert_int_equal(BIT(11) | BIT(19), lost_of(&found));
}

/* Damage of the last group can be distinguished from a torn tail once a mark follows it, or the log ended in
 * order. A bad mark alone loses nothing (S31). */
static void marks(void **state)
{
    struct log_fixture *log = *state;
    static uint8_t      bytes[65536];
    write_of(log->wal, 3, 1);
    size_t first = load_file(log->path, bytes, sizeof(bytes));
    write_of(log->wal, 11, 1);
    size_t second = load_file(log->path, bytes, sizeof(bytes));
    bytes[first + 8] ^= 1;
    store_file(log->path, bytes, second);
    struct found found = read_log(log->path, 1);
    /* the group may have been torn, so this is not reported as damage */
    assert_int_equal(RF_OK, found.rc);
    assert_true(found.info.torn && found.info.torn_at == first);
    bytes[first + 8] ^= 1;
    store_file(log->path, bytes, second);
    for (int close = 0; close < 2; close++) {
        write_mark(log->wal, close != 0);
        size_t whole = load_file(log->path, bytes, sizeof(bytes));
        assert_true(whole > 4096u * (1u + (unsigned)close)); /* in a block of its own */
        found = read_log(log->path, 1);
        assert_int_equal(RF_OK, found.rc);
        assert_false(found.info.torn);
        assert_int_equal(close, found.history.closed);
        assert_int_equal(BIT(1) | BIT(2), found.seen);
        bytes[first + 8] ^= 1;
        store_file(log->path, bytes, whole);
        found = read_log(log->path, 1);
        assert_int_equal(RF_CORRUPT, found.rc);
        assert_int_equal(BIT(11), lost_of(&found));
        bytes[first + 8] ^= 1;
        bytes[whole - 4] ^= 1;
        store_file(log->path, bytes, whole);
        found = read_log(log->path, 1);
        assert_int_equal(RF_OK, found.rc);
        assert_int_equal(0, lost_of(&found));
        assert_false(found.history.closed);
        bytes[whole - 4] ^= 1;
        store_file(log->path, bytes, whole);
    }
}

/* After damage, the search for the next group never accepts a group inside a value, not even a true one of
 * the same log (S31). Method: a value contains the log's own bytes at every alignment, and nothing follows
 * it. Then the group around it is damaged. */
static void forged_group(void **state)
{
    struct log_fixture  *log = *state;
    static uint8_t       bytes[65536];
    static char          value[32768];
    uint64_t             seq = 0;
    struct rf_wal_record record = {TEST_TABLE, 3, 5, row_of("key", 10, "")};
    write_of(log->wal, 3, 1);
    size_t first = load_file(log->path, bytes, sizeof(bytes));
    write_of(log->wal, 3, 1);
    size_t second = load_file(log->path, bytes, sizeof(bytes));
    for (size_t i = 0; i < 8; i++) {
        memcpy(value + i * 4096 + i, bytes + first, second - first);
    }
    /* A group with the right place in the file, but the secret of another directory. */
    struct rf_buf       forged = {0};
    struct rf_wal_group group = {.segment = 1, .first_seq = 9, .durable_seq = 8, .n_records = 1};
    size_t              header = RF_WAL_GROUP_HEADER + RF_WAL_PART_SIZE;
    size_t at = (header + 20 + RF_ROW_HEADER + 3 + 7) / 8 * 8; /* aligned in the file */
    group.offset = second + at;
    rf_wal_group_begin(&forged, 0);
    rf_wal_record_encode(&forged, &record);
    struct rf_slice whole_group = rf_wal_group_end(&forged, 0, &group, NULL, 0);
    memcpy(value + at - (header + 20 + RF_ROW_HEADER + 3), whole_group.data, whole_group.size);
    rf_buf_fini(&forged);
    record.row.value = rf_slice(value, sizeof(value));
    assert_rc_ok(rf_wal_append(log->wal, &record, &seq));
    run_group(log->wal, true);
    size_t whole = load_file(log->path, bytes, sizeof(bytes));
    assert_int_equal(0, memcmp(bytes + second + at, "RFW2", 4));
    for (unsigned part = 0; part < 2; part++) {
        size_t place = part == 0 ? second + 8 : whole - 9;
        bytes[place] ^= 1;
        store_file(log->path, bytes, whole);
        bytes[place] ^= 1;
        struct found found = read_log(log->path, 1);
        assert_int_equal(RF_OK, found.rc);
        assert_int_equal(BIT(1) | BIT(2), found.seen);
        assert_true(found.info.torn && found.info.torn_at == second);
    }
    write_of(log->wal, 3, 1);
    size_t behind = load_file(log->path, bytes, sizeof(bytes));
    bytes[second + 8] ^= 1;
    store_file(log->path, bytes, behind);
    struct found found = read_log(log->path, 1);
    assert_int_equal(RF_CORRUPT, found.rc);
    assert_int_equal(BIT(1) | BIT(2) | BIT(4), found.seen);
    assert_int_equal(1, found.info.damages);
    assert_int_equal(5, found.history.next_seq);
}

/* Groups that were written without a sync are cut off at the first bad one, even when later ones are
 * complete. Once a sync covers them, a bad one is damage, and the others are kept (D5, S31). */
static void unsynced_groups(void **state)
{
    struct log_fixture *log = *state;
    static uint8_t      bytes[65536];
    size_t              ends[6];
    write_of(log->wal, 3, 1);
    for (unsigned i = 0; i < 3; i++) {
        ends[i] = load_file(log->path, bytes, sizeof(bytes));
        append(log->wal, 11, "value");
        run_group(log->wal, false);
    }
    assert_int_equal(1, rf_wal_durable_seq(log->wal));
    assert_int_equal(4, rf_wal_written_seq(log->wal));
    size_t whole = load_file(log->path, bytes, sizeof(bytes));
    bytes[ends[1] + 8] ^= 1;
    store_file(log->path, bytes, whole);
    struct found found = read_log(log->path, 1);
    assert_int_equal(RF_OK, found.rc);
    assert_int_equal(BIT(1) | BIT(2), found.seen);
    assert_int_equal(0, lost_of(&found));
    bytes[ends[1] + 8] ^= 1;
    store_file(log->path, bytes, whole);
    run_group(log->wal, true); /* nothing to write, but a sync is due */
    assert_false(rf_wal_begin(log->wal, true));
    assert_int_equal(4, rf_wal_durable_seq(log->wal));
    write_of(log->wal, 3, 1);
    whole = load_file(log->path, bytes, sizeof(bytes));
    bytes[ends[1] + 8] ^= 1;
    store_file(log->path, bytes, whole);
    found = read_log(log->path, 1);
    assert_int_equal(RF_CORRUPT, found.rc);
    assert_int_equal(BIT(1) | BIT(2) | BIT(4) | BIT(5), found.seen);
    assert_int_equal(BIT(11), lost_of(&found) & (BIT(3) | BIT(11)));
}

/* Old groups in a reused segment are never accepted (S29, S31). */
static void recycled_segment(void **state)
{
    struct log_fixture *log = *state;
    write_group(log->wal, 2);
    struct found found = read_log(log->path, 9);
    assert_int_equal(RF_OK, found.rc);
    assert_int_equal(0, found.seen);
    assert_int_equal(0, found.history.next_seq);
    assert_false(found.info.torn);
}

/* The previous format is refused, not cut off. */
static void old_format(void **state)
{
    struct log_fixture *log = *state;
    uint8_t             bytes[64] = "RFWG";
    store_file(log->path, bytes, sizeof(bytes));
    assert_int_equal(RF_WRONG_VERSION, read_log(log->path, 1).rc);
}

/* The next segment follows a full one, and the names of segments can be parsed. */
static void segments_roll(void **state)
{
    struct log_fixture *log = *state;
    struct rf_wal      *wal = new_wal(log->dir, 3, 64);
    char                name[RF_WAL_NAME_SIZE];
    char                path[160];
    uint32_t            shard = 0;
    uint64_t            segment = 0;
    write_group(wal, 1);
    write_group(wal, 1);
    rf_wal_free(wal);
    rf_wal_segment_name(3, 2, name);
    assert_true(rf_wal_segment_parse(name, &shard, &segment));
    assert_int_equal(3, shard);
    assert_int_equal(2, segment);
    assert_false(rf_wal_segment_parse("007-2.wal", &shard, &segment));
    assert_false(rf_wal_segment_parse("LOCK", &shard, &segment));
    assert_false(rf_wal_segment_parse("999-0000000000000001.wal", &shard, &segment));
    snprintf(path, sizeof(path), "%s/%s", log->dir, name);
    struct found found = read_log(path, 2);
    assert_int_equal(RF_OK, found.rc);
    assert_int_equal(BIT(2), found.seen);
}

/* A full open group refuses further records, and a failed log accepts none. */
static void limits_and_failure(void **state)
{
    struct log_fixture  *log = *state;
    struct rf_wal       *wal = new_wal("/nowhere", 3, 64);
    uint64_t             seq = 0;
    size_t               size = 8u * 1024 * 1024;
    char                *large = calloc(1, size);
    struct rf_wal_record record = {TEST_TABLE, 3, 5, row_of("key", 1, "")};
    record.row.value = rf_slice(large, size);
    for (int i = 0; i < 4; i++) {
        assert_rc_ok(rf_wal_append(log->wal, &record, &seq));
    }
    assert_rc(RF_LIMIT, rf_wal_append(log->wal, &record, &seq));
    free(large);
    record.row.value.size = 0;
    assert_rc_ok(rf_wal_append(wal, &record, &seq));
    assert_true(rf_wal_begin(wal, true));
    rf_wal_run(wal);
    assert_rc(RF_NOT_FOUND, rf_wal_end(wal));
    assert_true(rf_wal_broken(wal));
    assert_rc(RF_IO_ERROR, rf_wal_append(wal, &record, &seq));
    rf_wal_free(wal);
}

static bool begin_only_copies(struct rf_wal *wal, bool sync)
{
    append(wal, 3, "value");
    assert_true(rf_wal_begin(wal, sync));
    bool copies = rf_wal_only_copies(wal);
    rf_wal_run(wal);
    assert_rc_ok(rf_wal_end(wal));
    return copies;
}

/* The owner's thread writes a group itself only when no part of that can wait for the disk: no sync, no new
 * segment, and no large group. */
static void groups_that_cannot_wait(void **state)
{
    struct log_fixture *log = *state;
    assert_false(begin_only_copies(log->wal, false)); /* creates the first segment */
    assert_true(begin_only_copies(log->wal, false));
    assert_false(begin_only_copies(log->wal, true));
    assert_true(begin_only_copies(log->wal, false));
    for (uint32_t i = 0; i < 20000; i++) { /* more than a segment */
        append(log->wal, 3, "0123456789012345678901234567890123456789");
    }
    assert_true(rf_wal_begin(log->wal, false));
    assert_false(rf_wal_only_copies(log->wal));
    rf_wal_run(log->wal);
    assert_rc_ok(rf_wal_end(log->wal));
    assert_false(begin_only_copies(log->wal, false)); /* begins the next segment */
    assert_true(begin_only_copies(log->wal, false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(groups_come_back, make_log, drop_log),
        cmocka_unit_test_setup_teardown(torn_tail_is_cut, make_log, drop_log),
        cmocka_unit_test_setup_teardown(damage_is_reported, make_log, drop_log),
        cmocka_unit_test_setup_teardown(lost_headers, make_log, drop_log),
        cmocka_unit_test_setup_teardown(marks, make_log, drop_log),
        cmocka_unit_test_setup_teardown(forged_group, make_log, drop_log),
        cmocka_unit_test_setup_teardown(unsynced_groups, make_log, drop_log),
        cmocka_unit_test_setup_teardown(recycled_segment, make_log, drop_log),
        cmocka_unit_test_setup_teardown(old_format, make_log, drop_log),
        cmocka_unit_test_setup_teardown(segments_roll, make_log, drop_log),
        cmocka_unit_test_setup_teardown(groups_that_cannot_wait, make_log, drop_log),
        cmocka_unit_test_setup_teardown(limits_and_failure, make_log, drop_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
