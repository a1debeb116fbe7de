/* A replica's part in writes with an idempotency key: promises, records, and their survival (D17, D10, D7,
 * S30, S55). Also the header and the hashes that identify a write. */
#include "store_util.h"

#include "base/log.h"
#include "server/api/items/idempotency.h"
#include "sim/disk.h"
#include "storage/db_private.h"

#define WINDOW_MS 100000u
#define AHEAD_MS 1000u /* after a restart no ballot this close to the last one is promised */
#define KEY "key"

struct replica {
    struct store_fixture base;
    struct rf_disk      *disk;
};

static struct rf_store *store_of(struct replica *replica)
{
    return rf_db_store(replica->base.db, 0);
}

static void make_with(struct replica *replica, uint64_t seed, uint32_t n_partitions)
{
    *replica = (struct replica){.disk = rf_disk_new(seed)};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    replica->base.config = small_config(rf_disk_fs(replica->disk), "/node");
    replica->base.config.n_partitions = n_partitions;
    replica->base.config.idempotency_window_ms = WINDOW_MS;
    open_db(&replica->base);
}

static void make(struct replica *replica, uint64_t seed)
{
    make_with(replica, seed, 1);
}

static int set_up(void **state)
{
    static struct replica replica;
    make(&replica, 7);
    *state = &replica;
    return 0;
}

static void drop(struct replica *replica)
{
    rf_db_close(replica->base.db);
    rf_disk_free(replica->disk);
}

static int tear_down(void **state)
{
    drop(*state);
    return 0;
}

static void crash(struct replica *replica)
{
    rf_disk_stop_after(replica->disk, 1);
    rf_db_close(replica->base.db);
    rf_disk_crash(replica->disk);
    open_db(&replica->base);
}

static void run_jobs(struct replica *replica, uint64_t wall_ms)
{
    struct rf_job *job = NULL;
    set_store_time(store_of(replica), wall_ms);
    while ((job = rf_store_job_begin(store_of(replica))) != NULL) {
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(store_of(replica), job));
    }
}

static void flush(struct replica *replica, uint64_t wall_ms)
{
    rf_store_request_flush(store_of(replica));
    run_jobs(replica, wall_ms);
    assert_false(rf_store_flush_wanted(store_of(replica)));
}

/* ---- Operations ---------------------------------------------------------------------------- */

/* A write at a time in milliseconds, with a ballot of the same time. */
static struct rf_store_op op_at(enum rf_store_kind kind, uint64_t ballot_ms, uint64_t stamp_ms)
{
    struct rf_store_op op = {.kind = kind, .tag = 9, .table = TEST_TABLE, .token = token_of(KEY)};
    struct rf_idem     idem = {.hash = {1, 2, 3},
                               .body = {4, 5, 6},
                               .ballot = {rf_hlc_make(ballot_ms, 0), 77},
                               .until_ms = ballot_ms + WINDOW_MS,
                               .now_ms = ballot_ms};
    struct rf_row      row = row_of(KEY, rf_hlc_make(stamp_ms, 0), "");
    row.version.writer = 77;
    if (kind == RF_STORE_APPLY) {
        row.value = rf_slice_str("value");
        op.as.apply.idem = idem;
    } else {
        op.as.paxos.idem = idem;
    }
    set_row(&op, &row);
    return op;
}

/* Performs the waiting reads from disk. */
static void run_cold(struct replica *replica)
{
    struct rf_cold_read *read = NULL;
    while ((read = rf_store_cold_begin(store_of(replica))) != NULL) {
        rf_cold_read_run(read, 0);
        rf_store_cold_end(store_of(replica), read);
    }
}

/* The caller drops rf_store_done_blob(&done). */
static struct rf_store_done run_op(struct replica *replica, struct rf_store_op op)
{
    struct rf_store_done done;
    if (rf_lsm_ops.submit(store_of(replica), &op, &done).rc == RF_PENDING) {
        run_cold(replica);
        done = finish_one(store_of(replica));
    }
    assert_int_equal(9, done.tag);
    return done;
}

static enum rf_store_status status_of(struct replica *replica, struct rf_store_op op)
{
    struct rf_store_done done = run_op(replica, op);
    rf_blob_drop(rf_store_done_blob(&done));
    return done.status;
}

static enum rf_store_status prepare(struct replica *replica, uint64_t ballot_ms)
{
    return status_of(replica, op_at(RF_STORE_PREPARE, ballot_ms, ballot_ms));
}

static enum rf_store_status accept_at(struct replica *replica, uint64_t ballot_ms)
{
    return status_of(replica, op_at(RF_STORE_ACCEPT, ballot_ms, ballot_ms));
}

/* The answer to a prepare: the record of a write with this stamp. */
static void assert_seen(struct replica *replica, uint64_t ballot_ms, uint64_t stamp_ms)
{
    struct rf_store_done  done = run_op(replica, op_at(RF_STORE_PREPARE, ballot_ms, ballot_ms));
    struct rf_idem_record record;
    assert_int_equal(RF_STORE_SEEN, done.status);
    assert_rc_ok(rf_idem_record_open(&done.as.prepare.record, &record));
    assert_true(record.version.hlc == rf_hlc_make(stamp_ms, 0) && record.version.writer == 77);
    assert_int_equal(4, record.body[0]);
    rf_blob_drop(rf_store_done_blob(&done));
}

/* ---- Promises and records ------------------------------------------------------------------ */

/* A replica follows the highest ballot that it has promised, and accepts under no other. */
static void promises_are_kept(void **state)
{
    struct replica      *replica = *state;
    struct rf_store_done done;
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 200));
    done = run_op(replica, op_at(RF_STORE_PREPARE, 150, 150));
    assert_int_equal(RF_STORE_NEWER, done.status);
    assert_true(done.as.prepare.newer.hlc ==
                rf_hlc_make(200, 0)); /* the next ballot must exceed this */
    assert_int_equal(RF_STORE_OVERTAKEN, accept_at(replica, 100));
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 300)); /* the refused try left nothing */
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 300));
    assert_seen(replica, 400, 300);
    assert_value(store_of(replica), KEY, NULL); /* no row exists before the decision */
}

/* A version that is accepted again under a higher ballot does not change, and a lower ballot never replaces a
 * record. */
static void records_follow_ballots(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 100));
    assert_seen(replica, 200, 100);
    assert_int_equal(RF_STORE_STORED, status_of(replica, op_at(RF_STORE_ACCEPT, 200, 100)));
    assert_int_equal(RF_STORE_STORED, status_of(replica, op_at(RF_STORE_APPLY, 150, 100)));
    reopen_db(&replica->base); /* the promises are forgotten */
    assert_int_equal(RF_STORE_NEWER, prepare(replica, 199));
    assert_seen(replica, 2000, 100);
}

/* A new write gets a stamp above all stored versions (D7). A write with a client's timestamp keeps it. */
static void newer_rows_are_reported(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_STORED, put(store_of(replica), KEY, rf_hlc_make(100, 0), "old"));
    struct rf_store_done done = run_op(replica, op_at(RF_STORE_PREPARE, 100, 100));
    assert_int_equal(RF_STORE_NEWER, done.status);
    assert_true(done.as.prepare.newer.hlc == rf_hlc_make(100, 0));
    assert_int_equal(RF_STORE_PROMISED, status_of(replica, op_at(RF_STORE_PREPARE, 100, 0)));
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 101));
}

/* Like a plain write, an agreement reads no file that has only older versions. */
static void older_files_are_not_read(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_STORED, put(store_of(replica), KEY, rf_hlc_make(100, 0), "old"));
    flush(replica, 101);
    uint64_t asked = rf_store_stats(store_of(replica)).files_asked;
    assert_int_equal(RF_STORE_NEWER, prepare(replica, 100));
    assert_int_equal(asked + 1, rf_store_stats(store_of(replica)).files_asked);
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 101));
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 101));
    assert_int_equal(asked + 1, rf_store_stats(store_of(replica)).files_asked);

    flush(replica, 102);
    assert_seen(replica, 200, 101);
    asked = rf_store_stats(store_of(replica)).files_asked;
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 200));
    assert_int_equal(asked, rf_store_stats(store_of(replica)).files_asked);
    assert_seen(replica, 300, 200);
}

/* After a restart or a power failure, the replica accepts nothing under a forgotten promise, and promises no
 * ballot at or below an earlier one. */
static void a_restart_keeps_to_promises(void **state)
{
    struct replica *replica = *state;
    uint64_t        last_ms = 100;
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, last_ms));
    for (uint32_t i = 0; i < 4; i++) {
        if (i % 2 == 0) {
            reopen_db(&replica->base);
        } else {
            crash(replica);
        }
        assert_int_equal(RF_STORE_OVERTAKEN, accept_at(replica, last_ms));
        assert_int_equal(RF_STORE_NEWER, prepare(replica, last_ms - 1));
        assert_int_equal(RF_STORE_NEWER, prepare(replica, last_ms));
        struct rf_store_done done = run_op(replica, op_at(RF_STORE_PREPARE, last_ms, last_ms));
        /* the refusal is limited in time */
        assert_true(rf_hlc_ms(done.as.prepare.newer.hlc) <= last_ms + AHEAD_MS);
        last_ms += AHEAD_MS + 1;
        assert_int_equal(RF_STORE_PROMISED, prepare(replica, last_ms));
        flush(replica, last_ms);
    }
}

/* Writes the groups that the log wants by itself up to this time. Returns their number. */
static uint64_t rest_until(struct replica *replica, uint64_t ms)
{
    struct rf_store *store = store_of(replica);
    uint64_t         before = rf_store_stats(store).wal_groups;
    for (uint64_t at_us = 0; (at_us = rf_store_log_wake_us(store)) <= ms * 1000;) {
        rf_store_set_log_time(store, at_us);
        if (rf_store_log_begin(store)) {
            rf_store_log_run(store);
            rf_store_log_end(store);
        }
    }
    rf_store_set_log_time(store, ms * 1000);
    return rf_store_stats(store).wal_groups - before;
}

static struct rf_store_op prepare_in(uint32_t partition, uint64_t ballot_ms)
{
    struct rf_store_op op = op_at(RF_STORE_PREPARE, ballot_ms, ballot_ms);
    op.token = partition;
    return op;
}

static bool promises_at_once(struct replica *replica, struct rf_store_op op)
{
    struct rf_store_done done;
    return rf_ok(rf_lsm_ops.submit(store_of(replica), &op, &done)) &&
           done.status == RF_STORE_PROMISED;
}

/* With a write every second, only the first promise waits for a sync, whatever their partitions. The others outlast a power failure
 * all the same. Soon after the last one the log rests. */
static void promises_are_renewed_ahead(void **state)
{
    struct replica replica;
    (void)state;
    make_with(&replica, 7, 4);
    rest_until(&replica, 1000);
    assert_int_equal(RF_STORE_PROMISED, status_of(&replica, prepare_in(0, 1000)));
    for (uint32_t second = 2; second <= 9; second++) {
        assert_in_range(rest_until(&replica, second * UINT64_C(1000)), 0, 4);
        assert_true(promises_at_once(&replica, prepare_in(second % 4, second * UINT64_C(1000))));
        assert_false(rf_store_log_begin(store_of(&replica)));
    }
    crash(&replica);
    assert_int_equal(RF_STORE_NEWER, status_of(&replica, prepare_in(9 % 4, 9000)));
    rest_until(&replica, 9000 + AHEAD_MS);
    assert_int_equal(RF_STORE_PROMISED, status_of(&replica, prepare_in(0, 9000 + AHEAD_MS)));
    assert_in_range(rest_until(&replica, 60000), 0, 7);
    assert_int_equal(UINT64_MAX, rf_store_log_wake_us(store_of(&replica)));
    drop(&replica);
}

/* While a renewal is being synced, only the ballots above the previous ceiling wait for it. */
static void a_renewal_counts_when_it_is_durable(void **state)
{
    struct replica      *replica = *state;
    struct rf_store     *store = store_of(replica);
    struct rf_store_done done;
    rest_until(replica, 1000);
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 1000));
    rf_store_set_log_time(store, rf_store_log_wake_us(store));
    assert_true(rf_store_log_begin(store));
    assert_true(promises_at_once(replica, prepare_in(0, 1500)));
    assert_false(promises_at_once(replica, prepare_in(0, 1501)));
    rf_store_log_run(store);
    rf_store_log_end(store);
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_int_equal(RF_STORE_PROMISED, done.status);
}

/* A new owner learns which ballots the former ones may have promised, and follows none of them, also after a crash. It promises
 * no more than that: two owners that learn from each other would go on raising their promises, far ahead of all clocks. */
static void promises_can_be_taken_over(void **state)
{
    struct replica    *replica = *state;
    struct rf_store_op ask = {
        .kind = RF_STORE_FENCE_BALLOTS, .tag = 9, .table = RF_TABLE_IDEMPOTENCY};
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    struct rf_store_done done = run_op(replica, ask);
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_int_equal(rf_hlc_make(100, 0), done.as.fence.highest_hlc);
    ask.as.fence.floor_hlc = rf_hlc_make(5000, 0);
    done = run_op(replica, ask);
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_int_equal(ask.as.fence.floor_hlc, done.as.fence.highest_hlc);
    assert_int_equal(RF_STORE_NEWER, prepare(replica, 5000));
    crash(replica);
    ask.as.fence.floor_hlc = 0;
    assert_int_equal(rf_hlc_make(5000, 0), run_op(replica, ask).as.fence.highest_hlc);
    assert_int_equal(RF_STORE_NEWER, prepare(replica, 5000));
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 5000 + AHEAD_MS));
}

/* A new owner also learns up to which version the former ones have lost rows with a volatile engine. It does not help a retry to store
 * such a row again, also after a crash. */
static void volatile_losses_can_be_taken_over(void **state)
{
    struct replica    *replica = *state;
    struct rf_store_op ask = {.kind = RF_STORE_FENCE_BALLOTS,
                              .tag = 9,
                              .table = TEST_TABLE,
                              .as.fence.lost_hlc = rf_hlc_make(200, 0)};
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 100));
    assert_int_equal(RF_STORE_STORED, run_op(replica, ask).status);
    crash(replica);
    set_store_time(store_of(replica), 5000);
    ask.as.fence.lost_hlc = 0;
    assert_int_equal(rf_hlc_make(200, 0), run_op(replica, ask).as.fence.lost_hlc);
    assert_int_equal(RF_STORE_CANNOT_SAY, prepare(replica, 5000));
    set_store_time(store_of(replica), 3 * WINDOW_MS);
    assert_int_equal(0, run_op(replica, ask).as.fence.lost_hlc);
}

/* Promises that were dropped for lack of room still hold. */
static void forgotten_promises_bind(void **state)
{
    (void)state;
    struct rf_promises *promises = calloc(1, sizeof(*promises));
    struct rf_idem      idem = {.ballot = {1, 1}};
    uint64_t            last[600];
    for (uint32_t i = 0; i < 600; i++) { /* all in one set */
        memcpy(idem.hash + 4, &i, sizeof(i));
        idem.ballot.hlc = last[i] = 1000 - i;
        rf_promise_give(promises, &idem);
    }
    for (uint32_t i = 0; i < 600; i++) {
        memcpy(idem.hash + 4, &i, sizeof(i));
        assert_true(rf_promise_bound(promises, idem.hash).hlc >= last[i]);
    }
    free(promises);
}

/* ---- Durability ---------------------------------------------------------------------------- */

/* An accepted version is still known after a power failure: in the log, in a file, in a merged file, and when
 * the blocks with row and record must be read from disk. */
static void records_survive(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 100));
    crash(replica);
    assert_seen(replica, 2000, 100);
    flush(replica, 2000);
    crash(replica);
    assert_seen(replica, 4000, 100);
    assert_int_equal(RF_STORE_STORED, status_of(replica, op_at(RF_STORE_APPLY, 4000, 100)));
    flush(replica, 4000);
    rf_store_request_compaction(store_of(replica));
    run_jobs(replica, 4000);
    assert_false(rf_store_compaction_wanted(store_of(replica)));
    crash(replica);
    rf_disk_cold_one_in(replica->disk, 1);
    uint64_t cold = rf_store_stats(store_of(replica)).cold_reads;
    assert_seen(replica, 6000, 100);
    assert_true(rf_store_stats(store_of(replica)).cold_reads == cold + 1);
    rf_disk_cold_one_in(replica->disk, 0);
    assert_value(store_of(replica), KEY, "value");
}

/* A power failure leaves a row with its record, or neither (S30). Method: a failure at every call of the disk
 * while both are written. */
static void row_and_record_are_one(void **state)
{
    (void)state;
    uint32_t found[2] = {0, 0};
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct replica replica;
        make(&replica, seed);
        struct rf_store_op   op = op_at(RF_STORE_APPLY, 100, 100);
        struct rf_store_done done;
        assert_rc(RF_PENDING, rf_lsm_ops.submit(store_of(&replica), &op, &done));
        assert_true(rf_store_log_begin(store_of(&replica)));
        rf_disk_stop_after(replica.disk, 1 + seed / 4);
        rf_store_log_run(store_of(&replica));
        rf_store_log_end(store_of(&replica));
        crash(&replica);
        struct rf_store_done row = read_key(store_of(&replica), TEST_TABLE, rf_slice_str(KEY));
        bool known = status_of(&replica, op_at(RF_STORE_PREPARE, 200, 0)) == RF_STORE_SEEN;
        assert_int_equal(row.status == RF_STORE_FOUND, known);
        found[known]++;
        rf_blob_drop(rf_store_done_blob(&row));
        drop(&replica);
    }
    assert_true(found[0] != 0 && found[1] != 0);
}

/* A repeated write that is known writes nothing to the log. */
static void repeating_writes_nothing(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_STORED, status_of(replica, op_at(RF_STORE_APPLY, 100, 100)));
    assert_seen(replica, 100, 100);
    uint64_t before = rf_store_stats(store_of(replica)).wal_records;
    for (uint64_t ballot = 101; ballot < 110; ballot++) {
        assert_seen(replica, ballot, 100);
        assert_int_equal(RF_STORE_STORED, status_of(replica, op_at(RF_STORE_APPLY, ballot, 100)));
    }
    assert_true(rf_store_stats(store_of(replica)).wal_records == before);
}

/* ---- The end of a record ------------------------------------------------------------------- */

/* After the window the idempotency key is forgotten, and its files are deleted. */
static void records_expire(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 100));
    flush(replica, 101);
    assert_seen(replica, 100 + WINDOW_MS - 1, 100);
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100 + WINDOW_MS));
    uint64_t files = rf_store_stats(store_of(replica)).files;
    run_jobs(replica, 20 * WINDOW_MS);
    assert_true(rf_store_stats(store_of(replica)).files == files - 1);
}

static uint64_t table_of_file(struct rf_slice bytes)
{
    struct rf_sst_info info;
    return rf_ok(rf_sst_footer_decode(bytes.data + bytes.size - RF_SST_FOOTER, &info)) ? info.table
                                                                                       : 0;
}

static bool is_of_records(struct rf_slice bytes)
{
    return table_of_file(bytes) == RF_TABLE_IDEMPOTENCY;
}

static bool is_of_the_node(struct rf_slice bytes)
{
    return table_of_file(bytes) == RF_TABLE_META;
}

/* A replica that may have lost a record takes no part in decisions as long as the record would be valid
 * (D10). */
static void replicas_that_lost_records_do_not_decide(void **state)
{
    struct replica    *replica = *state;
    struct rf_store_op other = op_at(RF_STORE_APPLY, 2000, 100);
    other.as.apply.idem.hash[0]++;
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    assert_int_equal(RF_STORE_STORED, accept_at(replica, 100));
    flush(replica, 101);
    assert_true(rf_disk_flip_some(replica->disk, ".sst", is_of_records));
    reopen_db(&replica->base);
    assert_int_equal(RF_STORE_CANNOT_SAY, prepare(replica, 2000));
    assert_int_equal(RF_STORE_OVERTAKEN, accept_at(replica, 2000));
    assert_int_equal(RF_STORE_STORED, status_of(replica, other));
    assert_value(store_of(replica), KEY, "value"); /* but it stores decided writes */
    set_store_time(store_of(replica), 100 + WINDOW_MS);
    assert_int_equal(RF_STORE_CANNOT_SAY, prepare(replica, 100 + WINDOW_MS));
    set_store_time(store_of(replica), 101 + WINDOW_MS); /* the lost records have expired */
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 2001 + WINDOW_MS));
}

static bool is_of_items(struct rf_slice bytes)
{
    return table_of_file(bytes) == TEST_TABLE;
}

/* A lost row keeps a replica out of agreements only until the key is written again. */
static void a_row_after_a_loss_counts(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_STORED, put(store_of(replica), KEY, rf_hlc_make(100, 0), "old"));
    flush(replica, 101);
    assert_true(rf_disk_flip_some(replica->disk, ".sst", is_of_items));
    reopen_db(&replica->base);
    assert_int_equal(RF_STORE_CANNOT_SAY, prepare(replica, 100));
    assert_int_equal(RF_STORE_CANNOT_SAY, prepare(replica, 200));
    assert_int_equal(RF_STORE_STORED, put(store_of(replica), KEY, rf_hlc_make(300, 0), "new"));
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 400));
}

/* A replica that may have lost its promises follows no ballot that could be below one of them (D10). It
 * follows later ones, also in its next run. */
static void lost_promises_are_not_guessed(void **state)
{
    struct replica *replica = *state;
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    flush(replica, 101);
    assert_true(rf_disk_flip_some(replica->disk, ".sst", is_of_the_node));
    reopen_db(&replica->base);
    assert_int_equal(RF_STORE_CANNOT_SAY, prepare(replica, 5000));
    assert_int_equal(RF_STORE_CANNOT_SAY, prepare(replica, 305000));
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 305001));
    reopen_db(&replica->base);
    assert_int_equal(RF_STORE_NEWER, prepare(replica, 305001));
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 305001 + AHEAD_MS));
}

/* Promises of one partition do not make the next run forget that another has lost its own. */
static void lost_promises_are_not_renewed(void **state)
{
    struct replica replica;
    (void)state;
    make_with(&replica, 7, 2);
    assert_int_equal(RF_STORE_PROMISED, status_of(&replica, prepare_in(1, 100)));
    flush(&replica, 101);
    assert_true(rf_disk_flip_some(replica.disk, ".sst", is_of_the_node));
    reopen_db(&replica.base);
    rest_until(&replica, 5000);
    assert_int_equal(RF_STORE_PROMISED, status_of(&replica, prepare_in(0, 5000)));
    reopen_db(&replica.base);
    assert_int_equal(RF_STORE_CANNOT_SAY, status_of(&replica, prepare_in(1, 7000)));
    drop(&replica);
}

/* The wait for lost promises also ends where no write has an idempotency key. Else no new owner could ever copy from the replica. */
static void lost_promises_run_out_without_writes(void **state)
{
    struct replica    *replica = *state;
    struct rf_store_op ask = {
        .kind = RF_STORE_FENCE_BALLOTS, .tag = 9, .table = RF_TABLE_IDEMPOTENCY};
    assert_int_equal(RF_STORE_PROMISED, prepare(replica, 100));
    flush(replica, 101);
    assert_true(rf_disk_flip_some(replica->disk, ".sst", is_of_the_node));
    reopen_db(&replica->base);
    set_store_time(store_of(replica), 5000);
    assert_int_equal(RF_STORE_CANNOT_SAY, run_op(replica, ask).status);
    struct rf_store_op note = ask; /* it can take over the promises of others meanwhile */
    note.as.fence.floor_hlc = rf_hlc_make(4000, 0);
    note.as.fence.ignore_doubt = true;
    assert_int_equal(RF_STORE_STORED, run_op(replica, note).status);
    set_store_time(store_of(replica), 305001);
    struct rf_store_done done = run_op(replica, ask);
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_int_equal(rf_hlc_make(305000, 0), done.as.fence.highest_hlc);
}

/* ---- The header, and the identity of a write ------------------------------------------------- */

static enum rf_rc header_of(const char *const *values, uint32_t n, struct rf_slice *ret_key)
{
    struct rf_http_request request = {.n_headers = n + 1};
    const char            *why = NULL;
    request.headers[n] = (struct rf_http_header){rf_slice_str("Host"), rf_slice_str("x")};
    for (uint32_t i = 0; i < n; i++) {
        request.headers[i] = (struct rf_http_header){
            rf_slice_str(i == 0 ? "Idempotency-Key" : "IDEMPOTENCY-KEY"), rf_slice_str(values[i])};
    }
    enum rf_rc rc = rf_idem_header(&request, ret_key, &why).rc;
    assert_true((rc == RF_OK) == (why == NULL));
    return rc;
}

/* Quotes around the key do not matter. Any character outside visible ASCII is refused. */
static void header_syntax(void **state)
{
    (void)state;
    struct rf_slice   key;
    const char *const twice[] = {"a", "a"};
    const char *const good[] = {"a", "\"a\"", "8e03978e-40d5-43dd-bc93-6894a57f9324", "!~"};
    const char *const bad[] = {"",        "\"\"", "\"",   "\"a",  "a\"",     "a b",
                               "\"a b\"", "a\tb", "a\\b", "\x7f", "\xc3\xa4"};
    assert_int_equal(RF_OK, header_of(NULL, 0, &key));
    assert_null(key.data);
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        assert_int_equal(RF_OK, header_of(&good[i], 1, &key));
        assert_true(key.data != NULL && key.data[0] != '"');
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(RF_BAD_REQUEST, header_of(&bad[i], 1, &key));
    }
    assert_int_equal(RF_BAD_REQUEST, header_of(twice, 2, &key));
}

static struct rf_client_op client_op(const char *key, const char *value)
{
    return (struct rf_client_op){.kind = RF_CLIENT_PUT,
                                 .table = 5,
                                 .ttl_s = 6,
                                 .row = {.key = rf_slice_str(key), .value = rf_slice_str(value)}};
}

static void assert_hashes(struct rf_client_op op, const char *principal, const char *key,
                          bool same_write, bool same_body)
{
    struct rf_client_op first = client_op("key", "value");
    rf_idem_fill(&first, rf_slice_str("me"), rf_slice_str("k"), 1);
    rf_idem_fill(&op, rf_slice_str(principal), rf_slice_str(key), 1);
    assert_int_equal(RF_BY_KEY, op.versioning);
    assert_int_equal(same_write, memcmp(first.idem.hash, op.idem.hash, RF_IDEM_HASH) == 0);
    assert_int_equal(same_body, memcmp(first.idem.body, op.idem.body, RF_IDEM_HASH) == 0);
}

/* The hashes change with every field that identifies the write or its content, and with no other. */
static void hashes_of_a_write(void **state)
{
    (void)state;
    struct rf_client_op op = client_op("key", "value");
    assert_hashes(op, "me", "k", true, true);
    assert_hashes(op, "you", "k", false, true);
    assert_hashes(op, "me", "k2", false, true);
    /* different lists of fields never have the same bytes */
    assert_hashes(op, "mek", "", false, true);
    assert_hashes(client_op("yek", "value"), "me", "k", false, true);
    assert_hashes(client_op("key", "other"), "me", "k", true, false);
    op.table = 7;
    assert_hashes(op, "me", "k", false, true);
    op = client_op("key", "value");
    op.quorum = 3;
    assert_hashes(op, "me", "k", true, true);
    op.ttl_s = 7;
    assert_hashes(op, "me", "k", true, false);
    op = client_op("key", "value");
    op.timestamp_ms = 1;
    assert_hashes(op, "me", "k", true, false);
    op = client_op("key", "value");
    op.kind = RF_CLIENT_DELETE;
    assert_hashes(op, "me", "k", true, false);
}

/* Memory is full between a record and its row: the next try must not take the record for the write. Method: writes of several
 * sizes until one is refused; that one must have left nothing. */
static void row_and_record_need_room(void **state)
{
    (void)state;
    static char value[4096];
    for (size_t size = 10; size < sizeof(value); size += 10 + size / 4) {
        struct replica       replica;
        struct rf_store_done done;
        struct rf_store_op   op;
        uint32_t             n = 0;
        uint64_t             token = 0;
        make(&replica, 7);
        rf_db_close(replica.base.db);
        replica.base.config.memtable_total_max = 20000;
        open_db(&replica.base);
        memset(value, 'v', size);
        value[size] = 0;
        do {
            char          key[16];
            struct rf_row row;
            op = op_at(RF_STORE_APPLY, 100, 100);
            rf_blob_drop(rf_store_op_blob(&op));
            snprintf(key, sizeof(key), "key%u", n++);
            row = row_of(key, rf_hlc_make(100, 0), value);
            set_row(&op, &row);
            op.token = token = token_of(key);
            memcpy(op.as.apply.idem.hash, &n, sizeof(n));
        } while (rf_lsm_ops.submit(store_of(&replica), &op, &done).rc == RF_PENDING);
        assert_int_equal(RF_STORE_BUSY, done.status);
        assert_true(rf_store_log_begin(store_of(&replica)));
        rf_store_log_run(store_of(&replica));
        rf_store_log_end(store_of(&replica));
        while (rf_lsm_ops.poll(store_of(&replica), &done, 1) == 1) {
            assert_int_equal(RF_STORE_STORED, done.status);
        }
        flush(&replica, 1000);
        op = op_at(RF_STORE_PREPARE, 200, 200);
        op.token = token;
        memcpy(op.as.paxos.idem.hash, &n, sizeof(n));
        assert_int_equal(RF_STORE_PROMISED, status_of(&replica, op));
        drop(&replica);
    }
}

/* A memtable goes to disk only after the log: a crash between the flushes of rows and records leaves both, or neither. */
static void flushes_follow_the_log(void **state)
{
    struct replica      *replica = *state;
    struct rf_store_op   op = op_at(RF_STORE_APPLY, 100, 100);
    struct rf_store_done done;
    assert_rc(RF_PENDING, rf_lsm_ops.submit(store_of(replica), &op, &done));
    rf_store_request_flush(store_of(replica));
    run_jobs(replica, 1000);
    assert_true(rf_store_flush_wanted(store_of(replica)));
    assert_int_equal(0, rf_store_stats(store_of(replica)).flushes);
    assert_int_equal(RF_STORE_STORED, finish_one(store_of(replica)).status);
    run_jobs(replica, 1000);
    assert_false(rf_store_flush_wanted(store_of(replica)));
    assert_int_equal(2, rf_store_stats(store_of(replica)).flushes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(promises_are_kept, set_up, tear_down),
        cmocka_unit_test_setup_teardown(records_follow_ballots, set_up, tear_down),
        cmocka_unit_test_setup_teardown(newer_rows_are_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(older_files_are_not_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restart_keeps_to_promises, set_up, tear_down),
        cmocka_unit_test_setup_teardown(promises_can_be_taken_over, set_up, tear_down),
        cmocka_unit_test_setup_teardown(volatile_losses_can_be_taken_over, set_up, tear_down),
        cmocka_unit_test(promises_are_renewed_ahead),
        cmocka_unit_test_setup_teardown(a_renewal_counts_when_it_is_durable, set_up, tear_down),
        cmocka_unit_test(lost_promises_are_not_renewed),
        cmocka_unit_test(forgotten_promises_bind),
        cmocka_unit_test_setup_teardown(records_survive, set_up, tear_down),
        cmocka_unit_test(row_and_record_are_one),
        cmocka_unit_test(row_and_record_need_room),
        cmocka_unit_test_setup_teardown(flushes_follow_the_log, set_up, tear_down),
        cmocka_unit_test_setup_teardown(repeating_writes_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(records_expire, set_up, tear_down),
        cmocka_unit_test_setup_teardown(replicas_that_lost_records_do_not_decide, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_row_after_a_loss_counts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lost_promises_are_not_guessed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lost_promises_run_out_without_writes, set_up, tear_down),
        cmocka_unit_test(header_syntax),
        cmocka_unit_test(hashes_of_a_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
