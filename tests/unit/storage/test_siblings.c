/* Tables with siblings in the storage engine (S59, D1, D10, D13): writes that it performs, and rows that it joins. */
#include "mem_util.h"
#include "set_util.h"
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "format/set.h"
#include "sim/disk.h"
#include "storage/db_private.h"

struct siblings {
    struct store_fixture base;
    struct rf_disk      *disk;
};

static struct rf_store *store_of(const struct siblings *self)
{
    return rf_db_store(self->base.db, 0);
}

/* With a row cache: a write must remove what it has of the key. */
static void open_store(struct siblings *self)
{
    struct rf_table_policy policy = {.id = TEST_TABLE, .row_cache_bytes = 1 << 20};
    open_db(&self->base);
    assert_rc_ok(rf_store_tune(store_of(self), &policy));
}

static void reopen_store(struct siblings *self)
{
    rf_db_close(self->base.db);
    open_store(self);
}

static int set_up(void **state)
{
    struct siblings *self = calloc(1, sizeof(*self));
    self->disk = rf_disk_new(7);
    self->base.config = small_config(rf_disk_fs(self->disk), "/node");
    self->base.config.idempotency_window_ms = 60000;
    open_store(self);
    *state = self;
    return 0;
}

static int tear_down(void **state)
{
    struct siblings *self = *state;
    rf_db_close(self->base.db);
    rf_disk_free(self->disk);
    free(self);
    return 0;
}

/* ---- Operations --------------------------------------------------------------------------- */

/* An UPDATE whose context is what a reader of `seen` gets; NULL: none. */
static struct rf_store_op update_op(const char *key, uint64_t stamp, const char *value,
                                    const struct rf_row *seen)
{
    struct rf_store_op op = {
        .kind = RF_STORE_UPDATE, .tag = 3, .table = TEST_TABLE, .token = token_of(key)};
    struct rf_buf context = {0};
    if (seen != NULL) {
        rf_set_context(seen, &context);
    }
    size_t          sizes[3] = {strlen(key), value == NULL ? 0 : strlen(value), context.size};
    struct rf_blob *blob = rf_blob_new(sizes[0] + sizes[1] + sizes[2]);
    memcpy(blob->data, key, sizes[0]);
    memcpy(blob->data + sizes[0], value == NULL ? "" : value, sizes[1]);
    if (context.size != 0) {
        memcpy(blob->data + sizes[0] + sizes[1], context.data, context.size);
    }
    op.as.update.row = (struct rf_row){.version = {stamp, 0},
                                       .flags = value == NULL ? RF_ROW_TOMBSTONE : 0,
                                       .key = rf_slice(blob->data, sizes[0]),
                                       .value = rf_slice(blob->data + sizes[0], sizes[1]),
                                       .blob = blob};
    op.as.update.context = rf_slice(blob->data + sizes[0] + sizes[1], context.size);
    rf_buf_fini(&context);
    return op;
}

static struct rf_store_done submit_update(struct rf_store *store, struct rf_store_op *op)
{
    struct rf_store_done done;
    if (rf_lsm_ops.submit(store, op, &done).rc == RF_PENDING) {
        done = finish_one(store);
    }
    return done;
}

/* Writes as a coordinator does: the owner performs the write, then stores the new set durably. */
static struct rf_store_done write_value(struct rf_store *store, const char *key, uint64_t stamp,
                                        const char *value, const struct rf_row *seen)
{
    struct rf_store_op   op = update_op(key, stamp, value, seen);
    struct rf_store_done done = submit_update(store, &op);
    assert_int_equal(RF_STORE_UPDATED, done.status);
    assert_int_equal(RF_STORE_STORED,
                     apply_row(store, TEST_TABLE, &done.as.update.row, RF_APPLY_MERGE));
    return done;
}

static void write_blind(struct rf_store *store, const char *key, uint64_t stamp, const char *value)
{
    rf_blob_drop(write_value(store, key, stamp, value, NULL).as.update.row.blob);
}

/* Reads and scans both return these values. */
static void assert_values(struct rf_store *store, const char *key, const char *values)
{
    struct rf_store_done done = read_key(store, TEST_TABLE, rf_slice_str(key));
    assert_int_equal(RF_STORE_FOUND, done.status);
    assert_string_equal(values, values_of(&done.as.read.row));
    rf_blob_drop(rf_store_done_blob(&done));
    struct rf_store_op op = {.kind = RF_STORE_SCAN,
                             .table = TEST_TABLE,
                             .as.scan.tokens.first = token_of(key),
                             .as.scan.tokens.last = token_of(key),
                             .partition = (uint32_t)token_of(key) & 3,
                             .as.scan.max_bytes = 1000};
    if (rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING) {
        done = finish_one(store);
    }
    struct rf_row row;
    assert_int_equal(RF_STORE_FOUND, done.status);
    assert_rc_ok(rf_row_decode(&done.as.scan.gathered, &row));
    assert_string_equal(values, values_of(&row));
    rf_blob_drop(rf_store_done_blob(&done));
}

static void flush(struct rf_store *store, uint64_t wall_ms)
{
    rf_store_request_flush(store);
    assert_int_equal(0, run_store_jobs(store, wall_ms));
}

static bool is_users(struct rf_slice bytes)
{
    struct rf_sst_info info;
    return bytes.size > RF_SST_FOOTER &&
           rf_ok(rf_sst_footer_decode(bytes.data + bytes.size - RF_SST_FOOTER, &info)) &&
           info.table == TEST_TABLE;
}

/* ---- Cases -------------------------------------------------------------------------------- */

/* A file is asked although all its versions are older than a row that was found: they may be siblings. Merges and
 * restarts change nothing. */
static void rows_of_all_files_are_joined(void **state)
{
    struct siblings     *self = *state;
    struct rf_store_done seen;
    write_blind(store_of(self), "k", 10, "a");
    flush(store_of(self), 1);
    write_blind(store_of(self), "k", 20, "b");
    flush(store_of(self), 1);
    seen = write_value(store_of(self), "k", 30, "c", NULL);
    write_blind(store_of(self), "k", 40, "d");
    assert_values(store_of(self), "k", "a,b,c,d");
    reopen_store(self);
    assert_values(store_of(self), "k", "a,b,c,d");
    rf_blob_drop(write_value(store_of(self), "k", 50, "e", &seen.as.read.row).as.update.row.blob);
    assert_values(store_of(self), "k", "d,e");
    rf_blob_drop(rf_store_done_blob(&seen));
    flush(store_of(self), 1);
    assert_values(store_of(self), "k", "d,e");
    rf_store_request_compaction(store_of(self));
    assert_int_equal(0, run_store_jobs(store_of(self), 2));
    assert_values(store_of(self), "k", "d,e");
    reopen_store(self);
    assert_values(store_of(self), "k", "d,e");
}

/* A set that arrives is joined, also when it is older, and also with rows from a time when the latest write won. */
static void rows_that_arrive_are_joined(void **state)
{
    struct siblings *self = *state;
    struct rf_store *store = store_of(self);
    struct rf_row    empty = {.key = rf_slice_str("k")}, other;
    assert_int_equal(RF_STORE_STORED, put(store, "k", 7, "old"));
    flush(store, 1);
    write_blind(store, "k", 20, "a");
    struct rf_set_write write = {.dot = {10, 99}, .value = rf_slice_str("b")};
    assert_rc_ok(rf_set_write(&empty, &write, &other));
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &other, RF_APPLY_REPAIR));
    assert_values(store, "k", "old,b,a");
    assert_int_equal(RF_STORE_STORED, put(store, "k", 8, "late"));
    assert_values(store, "k", "late,b,a");
    reopen_store(self);
    assert_values(store_of(self), "k", "late,b,a");
    rf_blob_drop(other.blob);
}

static enum rf_store_status repair_late(struct rf_store *store, const struct rf_row *row)
{
    struct rf_store_done done;
    struct rf_store_op   op = {.kind = RF_STORE_APPLY,
                               .table = TEST_TABLE,
                               .token = token_of("k"),
                               .as.apply = {.mode = RF_APPLY_REPAIR, .late = true}};
    set_row(&op, row);
    return rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING ? finish_one(store).status
                                                                 : done.status;
}

/* A strong read may repair a set that is too old, if that brings back no value: the store has seen each one, perhaps only in a file
 * with older versions, or it has expired. */
static void late_sets_bring_no_value(void **state)
{
    struct rf_store    *store = store_of(*state);
    struct rf_row       empty = {.key = rf_slice_str("k")}, known, both;
    struct rf_set_write first = {.dot = {10, 98}, .value = rf_slice_str("a")};
    struct rf_set_write second = {.dot = {20, 99}, .value = rf_slice_str("b"), .expiry_ms = 500};
    assert_rc_ok(rf_set_write(&empty, &first, &known));
    assert_rc_ok(rf_set_write(&known, &second, &both));
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &known, RF_APPLY_MERGE));
    flush(store, 499);
    assert_int_equal(RF_STORE_TOO_OLD, repair_late(store, &both));
    set_store_time(store, 500);
    assert_int_equal(RF_STORE_STORED, repair_late(store, &both));
    rf_blob_drop(known.blob);
    rf_blob_drop(both.blob);
}

/* An update is logged once: storing its set at the same owner waits for that record. */
static void an_update_is_logged_once(void **state)
{
    struct siblings     *self = *state;
    struct rf_store     *store = store_of(self);
    struct rf_store_op   op = update_op("k", 10, "a", NULL);
    struct rf_store_done done = submit_update(store, &op), stored;
    assert_int_equal(RF_STORE_UPDATED, done.status);
    uint64_t next = rf_wal_next_seq(store->log.wal);
    assert_rc(RF_PENDING,
              start_apply(store, TEST_TABLE, &done.as.update.row, RF_APPLY_MERGE, &stored));
    assert_int_equal(next, rf_wal_next_seq(store->log.wal));
    assert_int_equal(RF_STORE_STORED, finish_one(store).status);
    rf_blob_drop(rf_store_done_blob(&done));
}

/* A write with an idempotency key is performed once, also after a restart. */
static void a_repeated_write_has_its_first_dot(void **state)
{
    struct siblings     *self = *state;
    struct rf_store_done done[3];
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_store_op op = update_op("k", 10 + i, "a", NULL);
        op.as.update.idem = (struct rf_idem){.hash = {1},
                                             .body = {(uint8_t)(i / 2)},
                                             .ballot = {1, 1},
                                             .until_ms = 5000,
                                             .now_ms = 1000};
        done[i] = submit_update(store_of(self), &op);
        if (i == 0) {
            assert_int_equal(RF_STORE_STORED, apply_row(store_of(self), TEST_TABLE,
                                                        &done[0].as.update.row, RF_APPLY_MERGE));
            reopen_store(self);
        }
    }
    assert_int_equal(RF_STORE_UPDATED, done[0].status);
    assert_int_equal(RF_STORE_SEEN, done[1].status);
    assert_int_equal(RF_STORE_OTHER_BODY, done[2].status);
    assert_int_equal(done[0].as.update.dot.hlc, done[1].as.update.dot.hlc);
    assert_int_equal(done[0].as.update.dot.writer, done[1].as.update.dot.writer);
    assert_values(store_of(self), "k", "a");
    for (uint32_t i = 0; i < 3; i++) {
        rf_blob_drop(rf_store_done_blob(&done[i]));
    }
}

/* A range that was given up and has come back may lack a write of this store, which the next one would claim to include. */
static void a_store_has_a_new_id_after_a_move(void **state)
{
    struct siblings *self = *state;
    uint64_t         writers[3];
    for (uint32_t i = 0; i < 3; i++) {
        rf_store_set_layout(store_of(self), TEST_TABLE, 5 + i, i == 1);
        struct rf_store_op   op = update_op("k", 10 + i, "a", NULL);
        struct rf_store_done done = submit_update(store_of(self), &op);
        assert_int_equal(RF_STORE_UPDATED, done.status);
        writers[i] = done.as.update.dot.writer;
        rf_blob_drop(rf_store_done_blob(&done));
    }
    assert_true(writers[1] == writers[0] && writers[2] != writers[0]);
}

/* Its value "a" may have been deleted since it owned the key, and cleanup may remove "b" before "c" comes. So each new set has one value,
 * under an id that claims no other write. */
static void a_former_owner_gives_only_the_new_value(void **state)
{
    struct siblings *self = *state;
    uint64_t         writers[3];
    for (uint32_t i = 0; i < 4; i++) {
        bool               repeats = i == 3;
        struct rf_store_op op =
            update_op("k", 10 + i, (char[]){(char)('a' + i - repeats), 0}, NULL);
        struct rf_set set;
        op.as.update.as_former_owner = i != 0;
        op.as.update.idem = (struct rf_idem){.hash = {(uint8_t)(1 + i - repeats)},
                                             .ballot = {1, 1},
                                             .until_ms = 5000,
                                             .now_ms = 1000};
        struct rf_store_done done = submit_update(store_of(self), &op);
        assert_int_equal(repeats ? RF_STORE_CANNOT_SAY : RF_STORE_UPDATED, done.status);
        if (!repeats) {
            assert_rc_ok(rf_set_open(&done.as.update.row, &set));
            assert_int_equal(1, set.n_values);
            writers[i] = done.as.update.dot.writer;
        }
        rf_blob_drop(rf_store_done_blob(&done));
    }
    assert_true(writers[1] != writers[0] && writers[2] != writers[0] && writers[2] != writers[1]);
}

/* A write that was refused for want of memory is not there after a restart, and can be repeated. Method: refuses the first block of
 * memory that a write asks for, then for another write the second one, and so on until a write needs fewer. */
static void a_refused_write_leaves_nothing(void **state)
{
    struct siblings *self = *state;
    uint32_t         n_failed = 0;
    bool             reached = true;
    char             value[2001];
    memset(value, 'a', 2000);
    value[2000] = 0;
    for (uint32_t n = 1; reached; n++) {
        char                 key[2] = {(char)(32 + n), 0};
        const struct rf_idem idem = {
            .hash = {(uint8_t)n}, .ballot = {n, 1}, .until_ms = 5000, .now_ms = 1000};
        struct rf_store_op   op = update_op(key, 10 * n, value, NULL);
        struct rf_store_done done;
        op.as.update.idem = idem;
        test_mem_countdown = n;
        bool waits = rf_lsm_ops.submit(store_of(self), &op, &done).rc == RF_PENDING;
        reached = test_mem_countdown == 0;
        test_mem_countdown = 0;
        done = waits ? finish_one(store_of(self)) : done;
        if (done.status == RF_STORE_FAILED) {
            n_failed++;
            reopen_store(self);
            done = read_key(store_of(self), TEST_TABLE, rf_slice_str(key));
            assert_int_equal(RF_STORE_ABSENT, done.status);
            op = update_op(key, 10 * n, value, NULL);
            op.as.update.idem = idem;
            done = submit_update(store_of(self), &op);
        }
        assert_int_equal(RF_STORE_UPDATED, done.status);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    assert_true(n_failed > 3);
}

/* D10: the store knows the write by its idempotency key, and has lost its row. Nobody else may have that, so the store cannot say that
 * the write was performed. */
static void a_repeated_write_may_be_lost(void **state)
{
    struct siblings *self = *state;
    for (uint32_t i = 0; i < 2; i++) {
        struct rf_store_op op = update_op("k", 10 + i, "a", NULL);
        op.as.update.idem =
            (struct rf_idem){.hash = {1}, .ballot = {1, 1}, .until_ms = 5000, .now_ms = 1000};
        struct rf_store_done done = submit_update(store_of(self), &op);
        assert_int_equal(i == 0 ? RF_STORE_UPDATED : RF_STORE_CANNOT_SAY, done.status);
        assert_true(rf_row_exists(&done.as.update.row) == (i == 0));
        rf_blob_drop(rf_store_done_blob(&done));
        if (i == 0) {
            flush(store_of(self), 1000);
            rf_db_close(self->base.db);
            assert_true(rf_disk_flip_some(self->disk, ".sst", is_users));
            open_store(self);
        }
    }
}

/* Rule 8: a store that has lost rows goes on performing writes, unless the key has a value from before the loss. It also gives no Paxos
 * promise, which could make it the performer of a counter's write. */
static void old_values_do_not_spread_from_a_loss(void **state)
{
    struct siblings *self = *state;
    write_blind(store_of(self), "k", 11, NULL);
    flush(store_of(self), 1000);
    rf_db_close(self->base.db);
    assert_true(rf_disk_flip_some(self->disk, ".sst", is_users));
    open_store(self);
    write_blind(store_of(self), "k", 20, "b");
    write_blind(store_of(self), "k", 21, "c");

    struct rf_row       old;
    struct rf_set_write write = {.dot = {10, 7}, .value = rf_slice_str("a")};
    assert_rc_ok(rf_set_write(&(struct rf_row){.key = rf_slice_str("k")}, &write, &old));
    assert_int_equal(RF_STORE_STORED, apply_row(store_of(self), TEST_TABLE, &old, RF_APPLY_MERGE));
    rf_blob_drop(old.blob);
    struct rf_store_op op = update_op("k", 22, "d", NULL);
    assert_int_equal(RF_STORE_CANNOT_SAY, submit_update(store_of(self), &op).status);

    op = update_op("k", 23, "e", NULL);
    struct rf_row row = op.as.update.row;
    op.kind = RF_STORE_PREPARE;
    op.as.paxos = (struct rf_paxos_op){
        .row = row, .idem = {.hash = {1}, .ballot = {23, 1}, .until_ms = 5000, .now_ms = 1000}};
    assert_int_equal(RF_STORE_CANNOT_SAY, submit_update(store_of(self), &op).status);
}

/* S34: the time to live of a value counts from its own version. Method: the clock of the second coordinator is 300 ms behind that of the
 * first one, so that the store gives its write a later stamp. */
static void each_value_has_its_own_time_to_live(void **state)
{
    struct siblings *self = *state;
    struct rf_store *store = store_of(self);
    struct rf_set    set;
    write_blind(store, "first", UINT64_C(5300) << RF_HLC_COUNTER_BITS, "a");
    struct rf_store_op op = update_op("k", UINT64_C(5000) << RF_HLC_COUNTER_BITS, "b", NULL);
    op.as.update.row.expiry_ms = 5000 + 1000;
    struct rf_store_done done = submit_update(store, &op);
    assert_rc_ok(rf_set_open(&done.as.update.row, &set));
    assert_int_equal(5300, rf_hlc_ms(rf_set_value_at(&set, 0).dot.hlc));
    assert_int_equal(5300 + 1000, rf_set_value_at(&set, 0).expiry_ms);
    rf_blob_drop(rf_store_done_blob(&done));
}

/* The key has a value of second 5000, and gets another with a time to live of one second.
 * @param confirmed_ms the owner's time; 0: it has not compared its clock yet
 * @return when the second value expires */
static uint64_t expiry_above_a_version(struct rf_store *store, const char *key,
                                       uint64_t coordinator_ms, uint64_t confirmed_ms)
{
    struct rf_row present = {.key = rf_slice_str(key),
                             .value = rf_slice_str("a"),
                             .version = {rf_hlc_make(5000000, 0), 0}};
    struct rf_set set;
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &present, RF_APPLY_MERGE));
    rf_store_set_time(store, (struct rf_time){.wall_ms = confirmed_ms}, confirmed_ms);
    struct rf_store_op op = update_op(key, rf_hlc_make(coordinator_ms, 0), "b", NULL);
    op.as.update.row.expiry_ms = coordinator_ms + 1000;
    struct rf_store_done done = submit_update(store, &op);
    assert_rc_ok(rf_set_open(&done.as.update.row, &set));
    assert_int_equal(5000000, rf_hlc_ms(done.as.update.dot.hlc));
    uint64_t expiry_ms = 0;
    for (uint32_t i = 0; i < set.n_values; i++) {
        struct rf_set_value value = rf_set_value_at(&set, i);
        expiry_ms = value.dot.hlc == done.as.update.dot.hlc ? value.expiry_ms : expiry_ms;
    }
    rf_blob_drop(done.as.update.row.blob);
    return expiry_ms;
}

/* A coordinator that has just started may be hours behind. The time to live counts from the version then, and from the
 * clock only if the version is known to lie in the future. */
static void a_clock_that_is_behind_does_not_shorten_a_life(void **state)
{
    struct rf_store *store = store_of(*state);
    assert_int_equal(5001000, expiry_above_a_version(store, "owner is right", 100, 5000200));
    assert_int_equal(5001000, expiry_above_a_version(store, "nobody knows", 200, 0));
    assert_int_equal(1300, expiry_above_a_version(store, "in the future", 300, 290));
}

/* Merges drop expired values. What a set has seen stays for ever, also of a deleted key: nothing shows yet that all
 * owners have seen the delete. */
static void nothing_seen_is_purged(void **state)
{
    struct siblings   *self = *state;
    struct rf_store   *store = store_of(self);
    struct rf_store_op op = update_op("ttl", 10, "short", NULL);
    op.as.update.row.expiry_ms = 500;
    struct rf_store_done done = submit_update(store, &op);
    struct rf_store_done deleted, first = write_value(store, "k", 10, "a", NULL);
    rf_blob_drop(write_value(store, "k", 20, NULL, &first.as.update.row).as.update.row.blob);
    for (uint64_t ms = 100; ms < UINT64_C(1) << 45; ms *= 1000) {
        flush(store, ms);
        write_blind(store, "other", ms << RF_HLC_COUNTER_BITS, "x");
        flush(store, ms);
        rf_store_request_compaction(store);
        assert_int_equal(0, run_store_jobs(store, ms));
        /* An owner that missed the delete sends the value again. */
        assert_int_equal(RF_STORE_STORED,
                         apply_row(store, TEST_TABLE, &first.as.update.row, RF_APPLY_REPAIR));
        assert_values(store, "k", "");
        assert_values(store, "ttl", ms < 500 ? "short" : "");
    }
    deleted = read_key(store, TEST_TABLE, rf_slice_str("ttl"));
    struct rf_row sum;
    assert_rc_ok(rf_row_join(&deleted.as.read.row, &done.as.update.row, &sum));
    assert_string_equal("", values_of(&sum));
    rf_blob_drop(sum.blob);
    rf_blob_drop(rf_store_done_blob(&deleted));
    rf_blob_drop(rf_store_done_blob(&done));
    rf_blob_drop(rf_store_done_blob(&first));
}

/* ---- Random runs -------------------------------------------------------------------------- */

#define N_KEYS 4u
#define N_WRITES 60u /* per key: a value is a letter and its number */

/* Another owner of the keys, and what is known of all writes. */
struct key {
    struct rf_row other;             /* what the other owner holds */
    struct rf_row seen;              /* what a client has read */
    uint64_t      written, replaced; /* writes; those that a later writer had seen */
    uint64_t      given,
        kept; /* those that the other owner got; and those that this store acknowledged */
    uint64_t expiry_ms[N_WRITES];
};

struct run {
    struct siblings base;
    struct rf_rng   rng;
    struct key      keys[N_KEYS];
    uint64_t        seed, wall_ms, lost, damages;
};

static uint64_t below(struct run *run, uint64_t n)
{
    return rf_rng_below(&run->rng, n);
}

static uint64_t mask_of(const struct rf_row *row)
{
    struct rf_set set;
    uint64_t      mask = 0;
    assert_rc_ok(rf_set_open(row, &set));
    for (uint32_t i = 0; i < set.n_values; i++) {
        mask |= (uint64_t)1 << (rf_set_value_at(&set, i).bytes.data[0] - ' ');
    }
    return mask;
}

static void take(struct rf_row *row, const struct rf_row *by)
{
    struct rf_row sum;
    if (rf_row_exists(by)) {
        assert_rc_ok(rf_row_join(row, by, &sum));
        rf_blob_drop(row->blob);
        *row = sum;
    }
}

/* These values are there, unless a later writer had seen them or they have expired. */
static void check_values(struct run *run, const struct key *key, const struct rf_row *row,
                         uint64_t expected)
{
    expected &= ~key->replaced;
    for (uint32_t w = 0; w < N_WRITES; w++) {
        bool expires = key->expiry_ms[w] != 0 && key->expiry_ms[w] <= run->wall_ms;
        expected &= ~((uint64_t)expires << w);
    }
    if ((expected & ~mask_of(row)) != 0) {
        fail_msg("seed %llu: values %llx are lost", (unsigned long long)run->seed,
                 (unsigned long long)(expected & ~mask_of(row)));
    }
}

static struct rf_store *store_at(struct run *run, uint64_t shard)
{
    return rf_db_store(run->base.base.db, (uint32_t)shard);
}

static struct rf_store *store_with(struct run *run, const char *key)
{
    return store_at(run, rf_db_shard_of(run->base.base.db, token_of(key)));
}

static void run_log(struct run *run)
{
    struct rf_store_done done;
    for (uint32_t s = 0; s < run->base.base.config.n_shards; s++) {
        if (rf_store_log_begin(store_at(run, s))) {
            rf_store_log_run(store_at(run, s));
            rf_store_log_end(store_at(run, s));
        }
        while (rf_lsm_ops.poll(store_at(run, s), &done, 1) != 0) {
            if (done.status == RF_STORE_STORED && done.tag >> 32 != 0) { /* else a repair */
                run->keys[(done.tag >> 32) - 1].kept |= (uint64_t)1 << (done.tag & 63);
            }
            rf_blob_drop(rf_store_done_blob(&done));
        }
    }
}

/* The process or the machine has stopped, maybe between any two calls of the disk. */
static void begin_life(struct run *run, bool first)
{
    if (!first) {
        rf_db_close(run->base.base.db);
    }
    if (!first && below(run, 4) != 0) {
        rf_disk_crash(run->base.disk);
    } else if (!first) {
        rf_disk_kill(run->base.disk);
    }
    run->base.base.config.n_shards = 1 + (uint32_t)below(run, 3);
    open_store(&run->base);
    rf_disk_stop_after(run->base.disk, 1 + below(run, 300));
}

static void do_write(struct run *run, uint32_t k)
{
    struct key *key = &run->keys[k];
    uint32_t    w = (uint32_t)__builtin_popcountll(key->written);
    char        name[2] = {(char)('a' + k), 0}, value[2] = {(char)(' ' + w), 0};
    bool        reads = below(run, 3) == 0 && rf_row_exists(&key->seen);
    if (w == N_WRITES) {
        return;
    }
    struct rf_store   *store = store_with(run, name);
    struct rf_store_op op = update_op(name, 1 + below(run, 500), value, reads ? &key->seen : NULL);
    key->expiry_ms[w] = below(run, 6) == 0 ? run->wall_ms + 1 + below(run, 400) : 0;
    op.as.update.row.expiry_ms = key->expiry_ms[w];
    struct rf_store_done done = submit_update(store, &op), stored;
    key->written |= (uint64_t)1 << w;
    key->replaced |= reads ? mask_of(&key->seen) : 0;
    if (done.status != RF_STORE_UPDATED) {
        rf_blob_drop(rf_store_done_blob(&done));
        return;
    }
    struct rf_store_op apply = {.kind = RF_STORE_APPLY,
                                .tag = (uint64_t)(k + 1) << 32 | w,
                                .table = TEST_TABLE,
                                .token = token_of(name),
                                .as.apply.row = done.as.update.row};
    rf_blob_take(rf_store_done_blob(&done));
    (void)rf_lsm_ops.submit(store, &apply, &stored).rc;
    if (below(run, 2) == 0) { /* it reaches the other owner, whatever becomes of this one */
        take(&key->other, &done.as.update.row);
        key->given |= (uint64_t)1 << w;
    }
    rf_blob_drop(rf_store_done_blob(&done));
}

/* Reads, repairs both owners, and checks the values. After damage only both together have all of them. */
static void do_read(struct run *run, uint32_t k)
{
    struct key *key = &run->keys[k];
    char        name[2] = {(char)('a' + k), 0};
    run_log(run);
    struct rf_store_done done = read_key(store_with(run, name), TEST_TABLE, rf_slice_str(name));
    run->lost += done.status == RF_STORE_CANNOT_SAY;
    check_values(run, key, &key->other, key->given);
    if (done.status != RF_STORE_FOUND) {
        assert_true(done.status != RF_STORE_FAILED || rf_disk_stopped(run->base.disk));
        return;
    }
    struct rf_row both = {.key = rf_slice_str(name)};
    take(&both, &done.as.read.row);
    take(&both, &key->other);
    check_values(run, key, &both, key->given | key->kept);
    rf_blob_drop(key->seen.blob);
    key->seen = both;
    rf_blob_drop(rf_store_done_blob(&done));
    if (below(run, 3) == 0) {
        struct rf_store_done stored;
        (void)start_apply(store_with(run, name), TEST_TABLE, &both, RF_APPLY_REPAIR, &stored).rc;
    }
}

static void do_something(struct run *run)
{
    struct rf_store *store = store_at(run, below(run, run->base.base.config.n_shards));
    uint64_t         what = below(run, 40);
    run->wall_ms += below(run, 5);
    set_store_time(store, run->wall_ms);
    if (what < 6) {
        run_log(run);
        what < 4 ? rf_store_request_flush(store) : rf_store_request_compaction(store);
        (void)run_store_jobs(store, run->wall_ms);
    } else if (what < 16) {
        do_read(run, (uint32_t)below(run, N_KEYS));
    } else if (what < 20) {
        run_log(run);
    } else if (what == 20 && run->seed % 4 == 0) {
        run->damages += rf_disk_flip_some(run->base.disk, ".sst", is_users);
    } else if (what == 20 && run->seed % 4 == 1) {
        run->damages += rf_disk_spoil_some(run->base.disk, ".sst", is_users);
    } else if (what == 21) {
        rf_disk_mend(run->base.disk);
    } else {
        do_write(run, (uint32_t)below(run, N_KEYS));
    }
}

static void run_seed(struct run *run)
{
    run->rng.state = run->seed;
    run->base.disk = rf_disk_new(run->seed);
    run->base.base.config = small_config(rf_disk_fs(run->base.disk), "/node");
    for (uint32_t k = 0; k < N_KEYS; k++) {
        run->keys[k].other.key = rf_slice(&"abcd"[k], 1);
    }
    for (uint32_t life = 0; life < 6; life++) {
        begin_life(run, life == 0);
        for (uint32_t i = 0; i < 80 && !rf_disk_stopped(run->base.disk); i++) {
            do_something(run);
        }
    }
    begin_life(run, false);
    rf_disk_stop_after(run->base.disk, 0);
    for (uint32_t k = 0; k < N_KEYS; k++) {
        do_read(run, k);
        rf_blob_drop(run->keys[k].other.blob);
        rf_blob_drop(run->keys[k].seen.blob);
    }
    run_log(run);
    rf_db_close(run->base.base.db);
    rf_disk_free(run->base.disk);
}

/* Writes, crashes, damaged files, flushes and merges in random order, with a second owner that gets some of the rows. No
 * value is lost that was acknowledged, or that the other owner has: a store that lost its newest writes must not claim
 * that it has seen them. RINGFORT_SEED=n runs one seed, RINGFORT_SEEDS=n runs many. */
static void no_sibling_is_lost(void **state)
{
    (void)state;
    const char *one = getenv("RINGFORT_SEED"), *many = getenv("RINGFORT_SEEDS");
    uint64_t    n = one != NULL ? 1 : many == NULL ? 400 : strtoull(many, NULL, 10);
    uint64_t    first = one == NULL ? 1 : strtoull(one, NULL, 10), lost = 0, damages = 0;
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    for (uint64_t seed = first; seed < first + n; seed++) {
        struct run *run = calloc(1, sizeof(*run));
        run->seed = seed;
        run_seed(run);
        lost += run->lost;
        damages += run->damages;
        free(run);
    }
    assert_true(n < 100 || (damages != 0 && lost != 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(rows_of_all_files_are_joined, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rows_that_arrive_are_joined, set_up, tear_down),
        cmocka_unit_test_setup_teardown(late_sets_bring_no_value, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_update_is_logged_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_repeated_write_has_its_first_dot, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_store_has_a_new_id_after_a_move, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_former_owner_gives_only_the_new_value, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_refused_write_leaves_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_repeated_write_may_be_lost, set_up, tear_down),
        cmocka_unit_test_setup_teardown(old_values_do_not_spread_from_a_loss, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_value_has_its_own_time_to_live, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_clock_that_is_behind_does_not_shorten_a_life, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(nothing_seen_is_purged, set_up, tear_down),
        cmocka_unit_test(no_sibling_is_lost),
    };
    return cmocka_run_group_tests_name("siblings", tests, NULL, NULL);
}
