/* Tables with storage engines: each rule of src/storage/engine/README.md in the order of events that breaks it, and each failure
 * of an engine. Old deletes may be purged here, because the table has a max_ttl. */
#include "engine_util.h"
#include "set_util.h"

#include "storage/job/snapshot.h"

#define TIMEOUT_MS 2000u
#define LONG_KEY "a key that is far too long for the fake engine, which takes 55 bytes"

static int set_up(void **state)
{
    struct rig *rig = rig_new(1, 1);
    rig->policy.max_ttl_ms = rig->policy.tombstone_grace_ms = LIFE_MS;
    rig_name(rig, rig->durable);
    *state = rig;
    return 0;
}

static int tear_down(void **state)
{
    rig_free(*state);
    return 0;
}

static uint64_t version(uint64_t n)
{
    return rf_hlc_make(START_MS + n, 0);
}

/* @param value NULL: a delete */
static enum rf_store_status try_write(struct rig *rig, const char *key, uint64_t n,
                                      const char *value)
{
    struct rf_row row = row_of(key, version(n), value == NULL ? "" : value);
    row.flags = value == NULL ? RF_ROW_TOMBSTONE : 0;
    return rig_apply(rig, token_of(key), &row, RF_APPLY_MERGE).status;
}

static void write_key(struct rig *rig, const char *key, uint64_t n, const char *value)
{
    assert_int_equal(RF_STORE_STORED, try_write(rig, key, n, value));
}

static void write_many(struct rig *rig, uint32_t from, uint32_t to, uint64_t n, const char *value)
{
    for (uint32_t i = from; i < to; i++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", i);
        write_key(rig, key, n, value);
    }
}

/* The value, or a word for what there is instead. */
static const char *describe(struct rf_store_done done)
{
    static char          text[128];
    const struct rf_row *row = &done.as.read.row;
    if (done.status != RF_STORE_FOUND) {
        return done.status == RF_STORE_ABSENT       ? "(absent)"
               : done.status == RF_STORE_CANNOT_SAY ? "(cannot say)"
                                                    : "(failed)";
    }
    if ((row->flags & RF_ROW_SET) != 0) {
        snprintf(text, sizeof(text), "%.100s", values_of(row));
    } else if (row->flags != 0) {
        snprintf(text, sizeof(text), "(deleted)");
    } else {
        snprintf(text, sizeof(text), "%.*s", (int)row->value.size, (const char *)row->value.data);
    }
    rf_blob_drop(row->blob);
    return text;
}

static const char *read_of(struct rig *rig, const char *key)
{
    struct rf_store_op op = rig_read_op(token_of(key), rf_slice_str(key));
    return describe(rig_run(rig, &op));
}

static uint64_t count_files(const struct rig *rig)
{
    struct rf_table_size size = {0};
    rf_store_add_size(rig->store, TEST_TABLE, &size);
    return size.files;
}

static void count_instance(void *argument, const char *name)
{
    *(uint32_t *)argument += strstr(name, ".engine") != NULL;
}

static uint32_t count_directories(const struct rig *rig)
{
    uint32_t n = 0;
    assert_rc_ok(
        rig->config.fs.ops->list(rig->config.fs.context, "/data/p000", count_instance, &n));
    return n;
}

/* The memtable goes to a file, because the engine fails. It is open again afterwards, and has not fetched the file yet. */
static void spill(struct rig *rig)
{
    rig->fake.fails_one_in = 1;
    rig_flush(rig);
    assert_int_equal(1, rig_status(rig).closed);
    rig->fake.fails_one_in = 0;
    rig_pass(rig, 60000);
    assert_true(rig_engine_job(rig));
    assert_int_equal(1, rig_status(rig).open);
}

/* The memtable goes straight to the engine, and files stay where they are. */
static void transfer(struct rig *rig)
{
    rf_store_request_flush(rig->store);
    assert_true(rig_engine_job(rig));
    rig_jobs(rig);
    assert_false(rf_store_flush_wanted(rig->store));
}

static void sweep(struct rig *rig)
{
    rf_store_request_compaction(rig->store);
    rig_settle(rig);
    assert_false(rf_store_compaction_wanted(rig->store));
}

static struct rf_loss only_loss(struct rig *rig)
{
    struct rf_store_op   op = {.kind = RF_STORE_LIST_LOSSES};
    struct rf_store_done done = rig_run(rig, &op);
    if (done.status == RF_STORE_ABSENT) {
        return (struct rf_loss){0};
    }
    assert_int_equal(RF_LOSS_SIZE, done.as.list_losses.losses.size);
    struct rf_loss loss = rf_loss_at(done.as.list_losses.losses, 0);
    rf_blob_drop(done.as.list_losses.blob);
    return loss;
}

static void end_loss(struct rig *rig)
{
    struct rf_store_op op = {
        .kind = RF_STORE_END_LOSS, .table = TEST_TABLE, .as.end_loss.id = only_loss(rig).id};
    assert_int_equal(RF_STORE_STORED, rig_run(rig, &op).status);
    rig_pass(rig, 1000);
    rig_settle(rig);
}

/* Rows above a version, by a scan; UINT64_MAX: the store cannot say. */
static uint64_t count_rows(struct rig *rig, uint64_t above)
{
    struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                               .table = TEST_TABLE,
                               .as.scan = {.tokens = {0, UINT64_MAX},
                                           .window = {.from = above, .to = UINT64_MAX},
                                           .gather = RF_GATHER_IDS,
                                           .exact = true,
                                           .max_bytes = 1 << 20}};
    struct rf_store_done done = rig_run(rig, &op);
    uint64_t n = done.status == RF_STORE_FOUND ? done.as.scan.gathered.size / RF_ROW_ID_SIZE : 0;
    rf_blob_drop(rf_store_done_blob(&done));
    return done.status == RF_STORE_CANNOT_SAY ? UINT64_MAX : n;
}

/* ---- The usual course --------------------------------------------------------------------- */

static void memtables_go_to_the_engine_and_to_no_file(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 100, 1, "v");
    rig_flush(rig);
    assert_int_equal(0, count_files(rig));
    assert_int_equal(100, rig_status(rig).rows);
    rig_cut_power(rig);
    assert_int_equal(0, rf_store_stats(rig->store).memtable_rows);
    assert_string_equal("v", read_of(rig, "k7")); /* it waits for the instance to open */
    assert_string_equal("(absent)", read_of(rig, "other"));
    assert_int_equal(100, count_rows(rig, 0));
}

static void a_new_version_is_written_and_read_without_the_engine(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 1, "old");
    rig_flush(rig);
    uint64_t gets = rig->durable->calls[RF_ENGINE_GET];
    write_key(rig, "k", 2, "new");
    assert_string_equal("new", read_of(rig, "k"));
    assert_int_equal(gets, rig->durable->calls[RF_ENGINE_GET]);
}

static void long_keys_stay_in_files_and_are_purged_there(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "short", 1, "s");
    write_key(rig, LONG_KEY, 1, "l");
    rig_flush(rig);
    assert_int_equal(1, count_files(rig));
    assert_int_equal(1, rig_status(rig).rows);
    assert_int_equal(0, rig_status(rig).waiting_bytes);
    assert_string_equal("l", read_of(rig, LONG_KEY));
    assert_int_equal(2, count_rows(rig, 0));
    write_key(rig, LONG_KEY, 2, NULL);
    rig_flush(rig);
    rig_pass(rig, 2 * LIFE_MS);
    sweep(rig);
    assert_int_equal(0, count_files(rig));
    assert_string_equal("(absent)", read_of(rig, LONG_KEY));
}

static void recent_versions_are_found_through_the_journal(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 2000, 1, "old");
    rig_flush(rig);
    for (uint32_t round = 0; round < 3; round++) {
        write_many(rig, round * 10, round * 10 + 15, 2 + round, "new");
        rig_flush(rig);
    }
    rig_cut_power(rig);
    rig_settle(rig);
    uint64_t read_bytes = 0;
    for (uint64_t above = 1; above <= 3; above++) {
        struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                                   .table = TEST_TABLE,
                                   .as.scan = {.tokens = {0, UINT64_MAX},
                                               .window = {version(above), UINT64_MAX},
                                               .gather = RF_GATHER_IDS,
                                               .max_bytes = 1 << 20}};
        struct rf_store_done done = rig_run(rig, &op);
        assert_int_equal(45 - 10 * above, done.as.scan.gathered.size / RF_ROW_ID_SIZE);
        read_bytes += done.as.scan.read_bytes;
        rf_blob_drop(rf_store_done_blob(&done));
    }
    assert_in_range(read_bytes, 1, 100 * 40); /* the 75 rows, of 2,000 */
    assert_int_equal(2000, count_rows(rig, version(0)));
}

static void expired_rows_are_swept_without_a_command(void **state)
{
    struct rig   *rig = *state;
    struct rf_row row = row_of("session", version(1), "v");
    row.expiry_ms = START_MS + 1000;
    assert_int_equal(RF_STORE_STORED,
                     rig_apply(rig, token_of("session"), &row, RF_APPLY_MERGE).status);
    rig_flush(rig);
    rig_pass(rig, 10000);
    rig_settle(rig);
    assert_int_equal(1, rig_status(rig).dead_rows);
    rig_pass(rig, 2 * LIFE_MS);
    rig_settle(rig);
    assert_int_equal(0, rig_status(rig).rows);
}

/* ---- The rules ---------------------------------------------------------------------------- */

static void a_drain_keeps_a_newer_entry(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 1, "v1");
    spill(rig);
    write_key(rig, "k", 2, NULL);
    transfer(rig);
    assert_int_equal(1, count_files(rig));
    rig_settle(rig);
    assert_int_equal(0, count_files(rig));
    assert_string_equal("(deleted)", read_of(rig, "k"));
}

/* Each write is the first one of another owner, so the values are siblings. */
static void write_sibling(struct rig *rig, uint64_t n, const char *value)
{
    const struct rf_set_write write = {.dot = {version(n), n}, .value = rf_slice_str(value)};
    struct rf_row             set;
    assert_rc_ok(rf_set_write(&(struct rf_row){.key = rf_slice_str("k")}, &write, &set));
    assert_int_equal(RF_STORE_STORED, rig_apply(rig, token_of("k"), &set, RF_APPLY_MERGE).status);
    rf_blob_drop(set.blob);
}

static void a_transfer_joins_siblings(void **state)
{
    struct rig *rig = *state;
    write_sibling(rig, 1, "a");
    spill(rig);
    write_sibling(rig, 2, "b");
    transfer(rig);
    write_sibling(rig, 3, "c");
    assert_string_equal("a,b,c", read_of(rig, "k"));
    rig_flush(rig);
    assert_int_equal(0, count_files(rig));
    assert_string_equal("a,b,c", read_of(rig, "k"));
}

static void the_bound_is_recorded_before_the_memtable_goes(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 1, "v1");
    spill(rig);
    write_key(rig, "k", 2, NULL);
    transfer(rig);
    rig->fake.fails_one_in = 1;
    rig_cut_power(rig);
    rig_settle(rig);
    assert_string_equal("(cannot say)", read_of(rig, "k"));
}

/* The process has ended between a batch and its record, so the engine may not have synced it. */
static void an_unrecorded_batch_is_followed_by_a_durable_one(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 1, "v1");
    rf_store_request_flush(rig->store);
    assert_true(rig_engine_job(rig));
    assert_int_equal(1, rig->fake.writes);
    rig_cut_power(rig);
    rig_flush(rig);
    assert_int_equal(2, rig->fake.writes);
    assert_string_equal("v1", read_of(rig, "k"));
}

static void files_keep_deletes_while_there_is_an_instance(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 1, "v1");
    rig_flush(rig);
    write_key(rig, "k", 2, NULL);
    rig_pass(rig, 2 * LIFE_MS);
    spill(rig);
    rf_store_request_compaction(rig->store);
    rig_jobs(rig);
    assert_int_equal(1, count_files(rig));
    assert_string_equal("(deleted)", read_of(rig, "k"));
}

static void only_a_sweep_erases(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 1, "v1");
    rig_flush(rig);
    write_key(rig, "k", 2, NULL);
    rig_pass(rig, 2 * LIFE_MS);
    transfer(rig);
    assert_int_equal(1, rig_status(rig).dead_rows);
    sweep(rig);
    assert_int_equal(0, rig_status(rig).rows);
    assert_string_equal("(absent)", read_of(rig, "k"));
}

/* While the engine is closed, the old value cannot be compared with the delete, and is stored. */
static void a_sweep_keeps_a_delete_that_hides_a_late_value(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 2, NULL);
    rig_flush(rig);
    rig->fake.fails_one_in = 1;
    write_key(rig, "k", 1, "late");
    rig->fake.fails_one_in = 0;
    rig_pass(rig, 2 * LIFE_MS);
    assert_true(rig_engine_job(rig) && rig_engine_job(rig)); /* close and open */
    assert_true(rig_engine_job(rig));                        /* the sweep */
    assert_int_equal(1, rf_store_stats(rig->store).memtable_rows);
    assert_string_equal("(deleted)", read_of(rig, "k"));
    rig_flush(rig);
    sweep(rig);
    rig_cut_power(rig);
    assert_string_equal("(absent)", read_of(rig, "k"));
}

static void a_sweep_waits_for_reads_of_files_that_are_gone(void **state)
{
    struct rig          *rig = *state;
    struct rf_store_done done;
    uint64_t             table = 0;
    write_key(rig, "k", 1, "v1");
    spill(rig);
    write_key(rig, "k", 2, NULL);
    transfer(rig);
    struct rf_store_op op = rig_read_op(token_of("k"), rf_slice_str("k"));
    assert_int_equal(RF_PENDING, rf_lsm_ops.submit(rig->store, &op, &done).rc);
    struct rf_cold_read *read = rf_store_engine_read_begin(rig->store, &table);
    rig_pass(rig, 2 * LIFE_MS);
    rf_store_request_compaction(rig->store);
    rig_settle(rig);
    assert_int_equal(0, count_files(rig));
    rf_cold_read_run(read, 0);
    rf_store_cold_end(rig->store, read);
    assert_string_equal("(deleted)", describe(rig_await(rig)));
    rig_pass(rig, 1000);
    rig_settle(rig);
    assert_int_equal(0, rig_status(rig).rows);
}

/* ---- Failures ----------------------------------------------------------------------------- */

static void a_closed_engine_cannot_say_and_loses_nothing(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 5, "v");
    rig_flush(rig);
    rig->fake.fails_one_in = 1;
    assert_string_equal("(cannot say)", read_of(rig, "k"));
    assert_int_equal(UINT64_MAX, count_rows(rig, 0));
    assert_int_equal(0, count_rows(rig, version(5)));
    assert_non_null(strstr(rig_status(rig).why, "by chance"));
    struct rf_row        slow = row_of("k", version(4), "of a slow clock");
    struct rf_store_done refused = rig_apply(rig, token_of("k"), &slow, RF_APPLY_REFUSE_IF_NEWER);
    assert_int_equal(RF_STORE_NEWER, refused.status);
    assert_int_equal(version(5), refused.as.apply.version.hlc);
    write_key(rig, "new", 6, "n");
    rig_flush(rig);
    assert_string_equal("n", read_of(rig, "new"));
    assert_int_equal(0, only_loss(rig).id);
    rig->fake.fails_one_in = 0;
    rig_pass(rig, 1000);
    rig_settle(rig);
    assert_string_equal("v", read_of(rig, "k"));
    assert_int_equal(0, count_files(rig));
}

static void the_wait_before_the_next_open_doubles_up_to_a_minute(void **state)
{
    struct rig *rig = *state;
    write_key(rig, "k", 1, "v");
    rig->fake.fails_one_in = 1;
    rig_flush(rig);
    for (uint64_t wait_ms = 1000; wait_ms < 200000; wait_ms *= 2) {
        rig_pass(rig, (wait_ms < 60000 ? wait_ms : 60000) - 200);
        assert_false(rig_engine_job(rig));
        rig_pass(rig, 200);
        assert_true(rig_engine_job(rig));
    }
}

static void operations_end_without_a_read_that_hangs(void **state)
{
    struct rig          *rig = *state;
    struct rf_store_done done[2];
    uint64_t             table = 0;
    write_key(rig, "k", 1, "v1");
    rig_flush(rig);
    struct rf_store_op op = rig_read_op(token_of("k"), rf_slice_str("k"));
    struct rf_row      row = row_of("k", version(2), "v2");
    assert_int_equal(RF_PENDING, rf_lsm_ops.submit(rig->store, &op, done).rc);
    struct rf_cold_read *read = rf_store_engine_read_begin(rig->store, &table);
    assert_int_equal(RF_PENDING,
                     start_apply(rig->store, TEST_TABLE, &row, RF_APPLY_MERGE, done).rc);
    rf_store_expire_reads(rig->store, TIMEOUT_MS);
    rig_pass(rig, TIMEOUT_MS - 1);
    rf_store_expire_reads(rig->store, TIMEOUT_MS);
    assert_int_equal(0, rf_lsm_ops.poll(rig->store, done, 2));
    rig_pass(rig, 1);
    rf_store_expire_reads(rig->store, TIMEOUT_MS);
    rig_log(rig);
    assert_int_equal(2, rf_lsm_ops.poll(rig->store, done, 2));
    assert_int_equal(RF_STORE_CANNOT_SAY, done[0].status);
    assert_int_equal(RF_STORE_STORED, done[1].status);
    assert_true(rig_status(rig).hangs);
    assert_string_equal("(cannot say)", read_of(rig, "other"));
    rf_cold_read_run(read, 0);
    rf_store_cold_end(rig->store, read);
    assert_int_equal(0, rf_lsm_ops.poll(rig->store, done, 2));
    assert_string_equal("(absent)", read_of(rig, "other"));
}

static void a_batch_that_hangs_holds_up_no_flush(void **state)
{
    struct rig   *rig = *state;
    struct rf_row row = row_of("k", version(1), "of another table");
    write_key(rig, "k", 1, "v1");
    rf_store_request_flush(rig->store);
    struct rf_job *hung = rig_engine_begin(rig);
    assert_int_equal(RF_STORE_STORED, apply_row(rig->store, TEST_TABLE + 1, &row, RF_APPLY_MERGE));
    rf_store_request_flush(rig->store);
    rig_jobs(rig);
    assert_int_equal(1, rf_store_stats(rig->store).memtable_rows);
    rig_pass(rig, 10000);
    rig_jobs(rig);
    assert_int_equal(0, rf_store_stats(rig->store).memtable_rows);
    assert_false(rig_status(rig).hangs);
    rig_pass(rig, 50000);
    write_key(rig, "k", 2, "v2");
    rig_flush(rig);
    assert_true(rig_status(rig).hangs);
    rig_finish(rig, hung);
    rig_settle(rig);
    assert_int_equal(0, count_files(rig));
    assert_string_equal("v2", read_of(rig, "k"));
}

static void fill_until_refused(struct rig *rig)
{
    write_many(rig, 0, 100, 1, "a value that takes more room than a delete");
    rig_flush(rig);
    assert_int_equal(1, rig_status(rig).full);
    assert_int_equal(RF_STORE_FULL, try_write(rig, "new", 2, "v"));
    assert_string_equal("a value that takes more room than a delete", read_of(rig, "k99"));
}

static void a_full_engine_refuses_values_until_deletes_make_room(void **state)
{
    struct rig *rig = *state;
    rig->fake.max_bytes = 8000;
    fill_until_refused(rig);
    write_many(rig, 0, 100, 2, NULL);
    rig_pass(rig, 5000);
    rig_settle(rig);
    write_key(rig, "new", 3, "v");
}

static void an_engine_without_space_is_tried_again(void **state)
{
    struct rig *rig = *state;
    rig->fake.lacks_space = true;
    fill_until_refused(rig);
    assert_int_equal(1, count_files(rig));
    rig->fake.lacks_space = false;
    rig_pass(rig, 60000);
    rig_settle(rig);
    assert_int_equal(0, count_files(rig));
    write_key(rig, "new", 3, "v");
}

static void a_drain_stops_when_the_engine_is_full(void **state)
{
    struct rig *rig = *state;
    rig->fake.max_bytes = 8000;
    fill_until_refused(rig);
    struct rf_row row = row_of("repaired", version(3), "v");
    assert_int_equal(RF_STORE_STORED,
                     rig_apply(rig, token_of("repaired"), &row, RF_APPLY_REPAIR).status);
    rig_flush(rig);
    assert_int_equal(100, rig_status(rig).rows);
    assert_string_equal("v", read_of(rig, "repaired"));
    rig_name(rig, NULL);
    write_key(rig, "new", 4, "the way out is open");
}

/* The loss hides all keys, and what could be read is in a new instance. */
static void assert_replaced(struct rig *rig, uint64_t bound, uint64_t rows)
{
    rig_settle(rig);
    assert_int_equal(version(bound), only_loss(rig).max_hlc);
    assert_false(only_loss(rig).of_volatile);
    assert_string_equal("(cannot say)", read_of(rig, "never written"));
    assert_int_equal(rows, rig_status(rig).rows);
    rig_cut_power(rig);
    rig_settle(rig);
    assert_int_equal(2, count_directories(rig));
    end_loss(rig);
    assert_int_equal(1, count_directories(rig));
    assert_int_equal(rows, count_rows(rig, 0));
}

static void a_silent_rollback_is_a_loss(void **state)
{
    struct rig *rig = *state;
    for (uint32_t round = 0; round < 20; round++) {
        write_many(rig, round, round + 1, 1 + round, "v");
        rig_flush(rig);
    }
    assert_true(rf_fake_engine_roll_back(&rig->fake));
    rig_cut_power(rig);
    rig_settle(rig);
    uint64_t left = rig_status(rig).rows;
    assert_in_range(left, 1, 19);
    assert_replaced(rig, 20, left);
}

static void a_flipped_bit_is_a_loss(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 100, 1, "v");
    rig_flush(rig);
    assert_true(rf_fake_engine_flip(&rig->fake));
    assert_int_equal(UINT64_MAX, count_rows(rig, 0));
    assert_replaced(rig, 1, 99);
}

static void the_scrub_finds_an_entry_that_has_vanished(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 100, 1, "v");
    rig_flush(rig);
    assert_true(rf_fake_engine_evict(&rig->fake));
    rf_store_set_scrub(rig->store, 50000);
    rig_pass(rig, 50000);
    assert_replaced(rig, 1, 99);
}

static void leaving_an_engine_that_lacks_an_entry_is_a_loss(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 100, 1, "v");
    rig_flush(rig);
    assert_true(rf_fake_engine_evict(&rig->fake));
    rig_name(rig, rig->other);
    assert_replaced(rig, 1, 99);
}

static void an_operator_discards_a_closed_engine(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 10, 1, "v");
    rig_flush(rig);
    assert_int_equal(0, rf_store_discard_engine(rig->store, TEST_TABLE));
    rig->durable->use->off = 1;
    rig_cut_power(rig);
    rig_name(rig, rig->other);
    rig_pass(rig, 10 * LIFE_MS);
    rig_settle(rig);
    assert_string_equal("the plugin is disabled", rig_status(rig).why);
    assert_int_equal(0, only_loss(rig).id); /* a node never gives the rows up by itself */
    assert_int_equal(1, rf_store_discard_engine(rig->store, TEST_TABLE));
    assert_replaced(rig, 1, 0);
}

static void a_lost_manifest_loses_no_instance(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 10, 1, "v");
    rig_flush(rig);
    assert_true(rf_disk_flip(rig->disk, "/data/p000/manifest", 20, 0));
    rig_cut_power(rig);
    rig_settle(rig);
    assert_int_equal(10, rig_status(rig).rows);
}

/* The last record had the new bound. It looks like one that a crash has torn, but its memtable is gone. */
static void a_damaged_last_record_hides_no_row(void **state)
{
    struct rig    *rig = *state;
    struct rf_fs   fs = rig->config.fs;
    struct rf_file file;
    uint64_t       size = 0;
    write_key(rig, "k", 1, "v1");
    rig_flush(rig);
    assert_rc_ok(fs.ops->open(fs.context, "/data/p000/manifest", RF_OPEN_READ, &file));
    assert_rc_ok(fs.ops->size(fs.context, file, &size));
    fs.ops->close(fs.context, file);
    assert_true(rf_disk_flip(rig->disk, "/data/p000/manifest", size - 1, 0));
    rig->fake.fails_one_in = 1;
    rig_cut_power(rig);
    rig_settle(rig);
    assert_string_equal("(cannot say)", read_of(rig, "never written"));
}

/* ---- Volatile engines --------------------------------------------------------------------- */

static void fill_memory(struct rig *rig)
{
    rig_name(rig, rig->in_memory);
    rig_settle(rig);
    write_many(rig, 0, 10, 1, "v");
    rig_flush(rig);
    assert_int_equal(0, count_files(rig));
}

static void a_crash_makes_a_loss_of_a_volatile_engine(void **state)
{
    struct rig *rig = *state;
    fill_memory(rig);
    for (uint32_t crashes = 0; crashes < 2; crashes++) {
        rig_cut_power(rig);
        assert_string_equal("(cannot say)", read_of(rig, "k1"));
        rig_settle(rig);
        assert_true(only_loss(rig).of_volatile);
    }
}

/* A refill can end before any other member has agreed with the node's clock. Paxos must learn of the loss all the same. */
static void a_volatile_loss_is_remembered_without_a_clock(void **state)
{
    struct rig        *rig = *state;
    struct rf_store_op end = {.kind = RF_STORE_END_LOSS, .table = TEST_TABLE};
    struct rf_store_op ask = {.kind = RF_STORE_FENCE_BALLOTS, .table = TEST_TABLE};
    rig->config.idempotency_window_ms = 900000;
    fill_memory(rig);
    rig_cut_power(rig);
    rig_settle(rig);
    rf_store_set_time(rig->store, (struct rf_time){.mono_us = rig->now_ms * 1000}, 0);
    end.as.end_loss.id = only_loss(rig).id;
    assert_int_equal(RF_STORE_STORED, rig_run(rig, &end).status);
    assert_int_equal(version(1), rig_run(rig, &ask).as.fence.lost_hlc);
    rig_pass(rig, 1000);
    rig_settle(rig);
    assert_int_equal(0, only_loss(rig).id);
    assert_int_equal(version(1), rig_run(rig, &ask).as.fence.lost_hlc);
}

static void a_volatile_engine_keeps_its_rows_over_a_stop(void **state)
{
    struct rig *rig = *state;
    fill_memory(rig);
    rf_store_stop_engines(rig->store);
    assert_false(rf_store_engines_stopped(rig->store));
    rig_settle(rig);
    assert_true(rf_store_engines_stopped(rig->store));
    rig_cut_power(rig);
    rig_settle(rig);
    assert_int_equal(0, only_loss(rig).id);
    assert_int_equal(10, rig_status(rig).rows);
    assert_int_equal(0, count_files(rig));
}

/* The file stays until all replicas have the delete. Plans and the warning of large groups must not count its rows again. */
static void rows_of_a_kept_file_count_once(void **state)
{
    struct rig          *rig = *state;
    struct rf_table_size size = {0};
    rig->policy.groups = (struct rf_key_groups){.parts = 1, .delimiter_size = 1, .delimiter = "/"};
    rig_name(rig, rig->in_memory);
    rig_settle(rig);
    const struct rf_row value = row_of("a/1", version(1), "v"),
                        other = row_of("a/2", version(1), "v");
    struct rf_row       tombstone = row_of("a/3", version(1), "");
    tombstone.flags = RF_ROW_TOMBSTONE;
    assert_int_equal(RF_STORE_STORED, rig_apply(rig, token_of("a"), &value, RF_APPLY_MERGE).status);
    assert_int_equal(RF_STORE_STORED, rig_apply(rig, token_of("a"), &other, RF_APPLY_MERGE).status);
    assert_int_equal(RF_STORE_STORED,
                     rig_apply(rig, token_of("a"), &tombstone, RF_APPLY_MERGE).status);
    rf_store_request_flush(rig->store);
    rig_settle(rig); /* the engine declines the memtable */
    rig_flush(rig);
    rf_store_add_size(rig->store, TEST_TABLE, &size);
    assert_int_equal(1, size.files);
    assert_int_equal(2, rig_status(rig).rows);
    assert_int_equal(size.engine_bytes + size.memtable_bytes,
                     rf_store_table_bytes(rig->store, TEST_TABLE));
    assert_int_equal(2, size.largest.groups[0].rows);
}

/* ---- Changes of the table ----------------------------------------------------------------- */

static void new_options_reach_the_engine_without_a_loss(void **state)
{
    struct rig *rig = *state;
    for (int is_volatile = 0; is_volatile < 2; is_volatile++) {
        struct rf_engine *first = is_volatile ? rig->in_memory : rig->durable;
        struct rf_engine *second =
            rf_fake_engine_load(&rig->fake, first->plugin, TEST_TABLE, is_volatile);
        second->use->options[8] = 1;
        rig_name(rig, first);
        write_many(rig, 0, 10, 1, "v");
        rig_flush(rig);
        rig_name(rig, second);
        rig_settle(rig);
        assert_int_equal(0, only_loss(rig).id);
        assert_int_equal(10, rig_status(rig).rows);
        assert_true(is_volatile ||
                    second->written_bytes == 0); /* a durable one is only opened again */
        uint64_t gets = second->calls[RF_ENGINE_GET];
        assert_string_equal("v", read_of(rig, "k1"));
        assert_true(second->calls[RF_ENGINE_GET] > gets);
        rf_engine_drop(second);
    }
}

static void rows_leave_an_engine_that_the_table_names_no_more(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 10, 1, "v");
    rig_flush(rig);
    rig->policy.storage = NULL;
    rig_cut_power(rig);
    assert_string_equal("durable", rig_status(rig).former);
    assert_int_equal(1, rig_status(rig).converting);
    rig_settle(rig);
    assert_int_equal(0, rig_status(rig).converting);
    assert_int_equal(0, count_directories(rig));
    assert_int_equal(10, count_rows(rig, 0));
}

/* The commit that replaces the instance by its copy fails, but is in the manifest. Then the table takes its engine back, and the
 * process is killed before the next commit. */
static void a_copy_stays_while_the_manifest_may_name_it(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 10, 1, "v");
    rig_flush(rig);
    rig_name(rig, NULL);
    rig_jobs(rig);
    assert_true(rig_engine_job(rig));
    struct rf_job *commit = rf_store_job_begin(rig->store);
    rf_disk_fail_syncs(rig->disk, 1);
    assert_true(rf_job_step(commit));
    assert_int_equal(RF_IO_ERROR, rf_store_job_end(rig->store, commit).rc);

    rig_name(rig, rig->durable);
    rig_pass(rig, 1000);
    commit = rf_store_job_begin(rig->store);
    assert_non_null(commit);
    rig_pass(rig, 1000);
    rig_jobs(rig);
    assert_int_equal(RF_CONFLICT, rf_store_job_end(rig->store, commit).rc);
    rf_db_close(rig->db);
    rf_disk_kill(rig->disk);

    rig_open(rig);
    rig_settle(rig);
    assert_string_equal("v", read_of(rig, "k1"));
    assert_int_equal(0, only_loss(rig).id);
}

static void a_dropped_table_takes_its_instance_along(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 10, 1, "v");
    rig_flush(rig);
    rig->policy = (struct rf_table_policy){.id = TEST_TABLE, .dropped = true};
    rig_name(rig, NULL);
    rig_settle(rig);
    assert_int_equal(0, count_directories(rig));
    assert_int_equal(0, count_files(rig));
}

static void begin_snapshot(struct rig *rig, const char *name)
{
    const struct rf_snapshot_request request = {
        .name = name, .table_name = "t", .table = TEST_TABLE};
    assert_rc_ok(rf_snapshot_create(rf_db_snapshots(rig->db), &request));
}

static const struct rf_snapshot_info *end_snapshot(struct rig *rig, const char *name)
{
    rig_settle(rig);
    const struct rf_snapshot_info *info = rf_snapshot_find(rf_db_snapshots(rig->db), name);
    assert_int_equal(RF_SNAPSHOT_DONE, info->state);
    return info;
}

static void a_snapshot_has_the_rows_of_its_moment(void **state)
{
    struct rig *rig = *state;
    write_many(rig, 0, 10, 1, "v");
    rig_flush(rig);
    begin_snapshot(rig, "whole");
    rig_jobs(rig);
    write_many(rig, 10, 20, 2, "later");
    rf_store_request_flush(rig->store);
    rig_jobs(rig);
    assert_false(rf_store_flush_wanted(rig->store)); /* it does not wait for the copy */
    assert_int_equal(10, end_snapshot(rig, "whole")->rows);
    assert_int_equal(0, end_snapshot(rig, "whole")->incomplete);
    assert_int_equal(0, count_files(rig));
    rig->fake.fails_one_in = 1;
    begin_snapshot(rig, "closed");
    assert_int_equal(1, end_snapshot(rig, "closed")->incomplete);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(memtables_go_to_the_engine_and_to_no_file, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_new_version_is_written_and_read_without_the_engine,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(long_keys_stay_in_files_and_are_purged_there, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(recent_versions_are_found_through_the_journal, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(expired_rows_are_swept_without_a_command, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_drain_keeps_a_newer_entry, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_transfer_joins_siblings, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_bound_is_recorded_before_the_memtable_goes, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(files_keep_deletes_while_there_is_an_instance, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_unrecorded_batch_is_followed_by_a_durable_one, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(only_a_sweep_erases, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_sweep_keeps_a_delete_that_hides_a_late_value, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_sweep_waits_for_reads_of_files_that_are_gone, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_closed_engine_cannot_say_and_loses_nothing, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_wait_before_the_next_open_doubles_up_to_a_minute,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(operations_end_without_a_read_that_hangs, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_batch_that_hangs_holds_up_no_flush, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_engine_refuses_values_until_deletes_make_room,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_engine_without_space_is_tried_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_drain_stops_when_the_engine_is_full, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_silent_rollback_is_a_loss, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_flipped_bit_is_a_loss, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_scrub_finds_an_entry_that_has_vanished, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(leaving_an_engine_that_lacks_an_entry_is_a_loss, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_operator_discards_a_closed_engine, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lost_manifest_loses_no_instance, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_damaged_last_record_hides_no_row, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_crash_makes_a_loss_of_a_volatile_engine, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_volatile_loss_is_remembered_without_a_clock, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_volatile_engine_keeps_its_rows_over_a_stop, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(rows_of_a_kept_file_count_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(new_options_reach_the_engine_without_a_loss, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(rows_leave_an_engine_that_the_table_names_no_more, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_copy_stays_while_the_manifest_may_name_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_dropped_table_takes_its_instance_along, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_snapshot_has_the_rows_of_its_moment, set_up, tear_down),
    };
    rf_log_setup(RF_LOG_ERROR, "test");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
