/* What comparisons of replicas ask a store (core/control/repair/README.md): sums, row ids and rows of token spans, of versions within a
 * window. */
#include "mem_util.h"
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "format/set.h"
#include "sim/disk.h"

#define N_KEYS 300u
#define N_SPANS_MAX 20u
#define FILE_1 "/node/p000/0000000000000001.sst"

/* A store with one partition, and all that was ever written to it. */
struct gathering {
    struct store_fixture base;
    struct rf_disk      *disk;
    struct rf_rng        rng;
    struct rf_row        rows[N_KEYS]; /* all rows of a key, joined */
    uint64_t             n_writes;
};

/* ---- The store ---------------------------------------------------------------------------- */

static const struct rf_fs_ops *disk_ops;
static unsigned                n_reads;

static struct rf_result count_read(void *context, struct rf_file file, void *to, size_t size,
                                   uint64_t offset)
{
    n_reads++;
    return disk_ops->pread(context, file, to, size, offset);
}

static struct rf_store *store_of(const struct gathering *self)
{
    return rf_db_store(self->base.db, 0);
}

static int set_up(void **state)
{
    static struct rf_fs_ops ops;
    struct gathering       *self = calloc(1, sizeof(*self));
    self->disk = rf_disk_new(7);
    struct rf_fs fs = rf_disk_fs(self->disk);
    disk_ops = fs.ops;
    ops = *fs.ops;
    ops.pread = ops.pread_cached = count_read;
    fs.ops = &ops;
    self->base.config = small_config(fs, "/node");
    self->base.config.n_partitions = 1;
    open_db(&self->base);
    *state = self;
    return 0;
}

static int tear_down(void **state)
{
    struct gathering *self = *state;
    rf_db_close(self->base.db);
    rf_disk_free(self->disk);
    for (unsigned i = 0; i < N_KEYS; i++) {
        rf_blob_drop(self->rows[i].blob);
    }
    free(self);
    return 0;
}

static void flush(struct gathering *self)
{
    rf_store_request_flush(store_of(self));
    assert_int_equal(0, run_store_jobs(store_of(self), 1000));
}

/* Stores the row, and joins it with what the key had. */
static void apply(struct gathering *self, unsigned number, const struct rf_row *row)
{
    struct rf_row *known = &self->rows[number];
    struct rf_row  joined, copy;
    assert_int_equal(RF_STORE_STORED, apply_row(store_of(self), TEST_TABLE, row, RF_APPLY_MERGE));
    assert_rc_ok(rf_row_join(known, row, &joined));
    assert_rc_ok(rf_row_copy(&joined, &copy));
    rf_blob_drop(joined.blob);
    rf_blob_drop(known->blob);
    *known = copy;
}

static const char *key_of(unsigned number)
{
    static char key[16];
    snprintf(key, sizeof(key), "%u", number);
    return key;
}

/* ---- Asking ------------------------------------------------------------------------------- */

struct question {
    enum rf_gather   gather;
    struct rf_window window;
    struct rf_buf    spans;
    uint32_t         max_bytes;
    bool             exact; /* of rows, not of versions that came lately */
    uint64_t         table; /* 0: the usual one */
};

/* What all answers together have. */
struct answer {
    enum rf_store_status status; /* of the last one */
    struct rf_sum        sums[N_SPANS_MAX];
    struct rf_buf        found;
    unsigned             n; /* answers */
};

static struct answer ask(struct gathering *self, const struct question *question)
{
    struct answer        answer = {0};
    struct rf_store_done done = {.as.scan.more = true};
    struct rf_buf        key = {0};
    while (done.as.scan.more) {
        struct rf_store_op op = {.kind = RF_STORE_SCAN,
                                 .table = question->table == 0 ? TEST_TABLE : question->table,
                                 .as.scan.exact = question->exact,
                                 .as.scan.tokens.first = done.as.scan.last_token,
                                 .as.scan.tokens.last = UINT64_MAX,
                                 .as.scan.gather = question->gather,
                                 .as.scan.window = question->window,
                                 .as.scan.max_bytes = question->max_bytes};
        uint64_t           key_size = key.size;
        rf_buf_append_slice(&key, rf_buf_slice(&question->spans));
        op.as.scan.blob = rf_blob_copy(rf_buf_slice(&key));
        op.as.scan.after_key = rf_slice(op.as.scan.blob->data, key_size);
        op.as.scan.spans = rf_slice(op.as.scan.blob->data + key_size, question->spans.size);
        if (rf_lsm_ops.submit(store_of(self), &op, &done).rc == RF_PENDING) {
            done = finish_one(store_of(self));
        }
        rf_buf_clear(&key);
        rf_buf_append_slice(&key, done.as.scan.last_key);
        for (uint32_t i = 0;
             question->gather == RF_GATHER_SUMS && i < done.as.scan.gathered.size / RF_SUM_SIZE;
             i++) {
            rf_sum_add(&answer.sums[i], rf_sum_at(done.as.scan.gathered, i));
        }
        if (question->gather != RF_GATHER_SUMS) {
            rf_buf_append_slice(&answer.found, done.as.scan.gathered);
        }
        answer.status = done.status;
        answer.n++;
        rf_blob_drop(rf_store_done_blob(&done));
    }
    rf_buf_fini(&key);
    return answer;
}

/* One sum of all versions above `from`. */
static struct rf_sum sum_of(struct gathering *self, uint64_t table, uint64_t from, bool exact)
{
    struct question question = {
        .gather = RF_GATHER_SUMS, .window = {from, UINT64_MAX}, .table = table, .exact = exact};
    rf_span_encode(&question.spans, (struct rf_span){0, UINT64_MAX});
    struct answer answer = ask(self, &question);
    assert_int_equal(RF_STORE_FOUND, answer.status);
    rf_buf_fini(&question.spans);
    return answer.sums[0];
}

/* ---- Against a model ---------------------------------------------------------------------- */

static uint64_t below(struct gathering *self, uint64_t n)
{
    return rf_rng_below(&self->rng, n);
}

/* A write of a client that has seen nothing, or what some replica has. */
static void write_sibling(struct gathering *self, unsigned number, uint64_t hlc)
{
    struct rf_row        base = {.key = rf_slice_str(key_of(number))}, after;
    const struct rf_row *known = &self->rows[number];
    struct rf_buf        context = {0};
    if (rf_row_exists(known) && below(self, 3) != 0) {
        base = *known;
        if (below(self, 2) == 0) {
            rf_set_context(known, &context);
        }
    }
    struct rf_set_write write = {
        .dot = {rf_set_stamp(&base, rf_buf_slice(&context), hlc), 1 + below(self, 3)},
        .is_delete = below(self, 4) == 0,
        .value = rf_slice_str("sibling"),
        .context = rf_buf_slice(&context)};
    assert_rc_ok(rf_set_write(&base, &write, &after));
    apply(self, number, &after);
    rf_blob_drop(after.blob);
    rf_buf_fini(&context);
}

/* The clock at the n-th write. The versions of late writes are unique, too. */
static uint64_t hlc_of(uint64_t n)
{
    return n << 20;
}

static void write_something(struct gathering *self, bool siblings)
{
    unsigned number = (unsigned)below(self, N_KEYS);
    uint64_t number_of_write = ++self->n_writes;
    bool     late = below(self, 10) == 0;
    uint64_t hlc = hlc_of(late ? below(self, number_of_write) : number_of_write) + number_of_write;
    if (siblings && below(self, 2) == 0) {
        write_sibling(self, number, hlc);
        return;
    }
    struct rf_row row = row_of(key_of(number), hlc, below(self, 2) == 0 ? "a" : "b");
    row.version.writer = below(self, 3); /* 0: a client's time stamp */
    if (below(self, 4) == 0) {
        row.flags = RF_ROW_TOMBSTONE;
        row.value = rf_slice(NULL, 0);
    } else if (!siblings && below(self, 4) == 0) {
        row.expiry_ms = below(self, 2) == 0 ? 900 : 1100; /* merges run at 1000 */
        row.version.writer = 1;
    }
    apply(self, number, &row);
}

static void ask_something(struct gathering *self, struct question *question)
{
    uint64_t at = 0;
    *question = (struct question){.exact = true,
                                  .gather = (enum rf_gather)below(self, 3),
                                  .window = {hlc_of(below(self, self->n_writes + 1)),
                                             hlc_of(1 + below(self, self->n_writes + 100))},
                                  .max_bytes = (uint32_t)below(self, 2000)};
    if (question->window.from >= question->window.to) {
        question->window = (struct rf_window){0};
    }
    for (uint64_t n = 1 + below(self, N_SPANS_MAX); n != 0; n--) {
        uint64_t       step = UINT64_MAX / 2 / N_SPANS_MAX;
        struct rf_span span = {.first = at + below(self, step)};
        span.last = span.first + below(self, step);
        at = span.last + 1;
        rf_span_encode(&question->spans, span);
    }
}

static int by_token(const void *a, const void *b)
{
    uint64_t left = rf_hash64((*(const struct rf_row *const *)a)->key, 0);
    uint64_t right = rf_hash64((*(const struct rf_row *const *)b)->key, 0);
    return (left > right) - (left < right);
}

/* Counts the row as the store should. */
static void expect_row(const struct rf_row *row, const struct question *question,
                       struct answer *ret)
{
    struct rf_slice  spans = rf_buf_slice(&question->spans);
    struct rf_window window = question->window.to == 0 ? RF_WINDOW_ALL : question->window;
    uint64_t         token = rf_hash64(row->key, 0);
    uint64_t         check = rf_row_exists(row) ? rf_row_check(token, row, window) : 0;
    for (uint32_t i = 0; check != 0 && i < spans.size / RF_SPAN_SIZE; i++) {
        struct rf_span span = rf_span_at(spans, i);
        if (token < span.first || token > span.last) {
            continue;
        }
        if (question->gather == RF_GATHER_SUMS) {
            rf_sum_add(&ret->sums[i], (struct rf_sum){1, check});
        } else {
            struct rf_row_id id = {token, row->version.hlc, (uint32_t)check};
            rf_row_id_encode(&ret->found, id);
        }
    }
}

/* The ids of encoded rows. */
static void replace_by_ids(struct rf_buf *rows, struct rf_window window)
{
    struct rf_slice rest = rf_buf_slice(rows);
    struct rf_buf   ids = {0};
    struct rf_row   row;
    while (rest.size != 0) {
        assert_rc_ok(rf_row_decode(&rest, &row));
        uint64_t token = rf_hash64(row.key, 0);
        uint64_t check = rf_row_check(token, &row, window.to == 0 ? RF_WINDOW_ALL : window);
        rf_row_id_encode(&ids, (struct rf_row_id){token, row.version.hlc, (uint32_t)check});
    }
    rf_buf_fini(rows);
    *rows = ids;
}

static void check_answer(struct gathering *self)
{
    struct question      question;
    const struct rf_row *rows[N_KEYS];
    struct answer        expected = {0};
    ask_something(self, &question);
    struct answer answer = ask(self, &question);
    for (unsigned i = 0; i < N_KEYS; i++) {
        rows[i] = &self->rows[i];
    }
    qsort(rows, N_KEYS, sizeof(rows[0]), by_token);
    for (unsigned i = 0; i < N_KEYS; i++) {
        expect_row(rows[i], &question, &expected);
    }
    if (question.gather == RF_GATHER_ROWS) {
        replace_by_ids(&answer.found, question.window);
    }
    assert_memory_equal(expected.sums, answer.sums, sizeof(answer.sums));
    assert_true(rf_slice_eq(rf_buf_slice(&expected.found), rf_buf_slice(&answer.found)));
    rf_buf_fini(&answer.found);
    rf_buf_fini(&expected.found);
    rf_buf_fini(&question.spans);
}

/* Random rows, spans and windows, while memtables are flushed and files merged. Blocks are in memory, or not. */
static void run(struct gathering *self, uint64_t seed, bool siblings)
{
    self->rng.state = seed;
    for (unsigned i = 0; i < 3000; i++) {
        write_something(self, siblings);
        if (below(self, 400) == 0) {
            flush(self);
        }
        if (below(self, 1500) == 0) {
            rf_store_request_compaction(store_of(self));
            flush(self);
        }
        if (below(self, 10) == 0) {
            rf_disk_cold_one_in(self->disk, below(self, 3));
            check_answer(self);
        }
    }
}

static void answers_equal_a_model(void **state)
{
    run(*state, 1, false);
}

static void answers_with_siblings_equal_a_model(void **state)
{
    run(*state, 2, true);
}

/* ---- Cost --------------------------------------------------------------------------------- */

static void put_many(struct gathering *self, unsigned n, uint64_t hlc)
{
    char key[32];
    for (unsigned i = 0; i < n; i++) {
        snprintf(key, sizeof(key), "%llu/%u", (unsigned long long)hlc, i);
        assert_int_equal(RF_STORE_STORED, put(store_of(self), key, hlc, "a value of some length"));
    }
}

static void files_below_the_window_are_not_read(void **state)
{
    struct gathering *self = *state;
    put_many(self, 500, 10);
    flush(self);
    put_many(self, 1, 20);
    n_reads = 0;
    assert_int_equal(1, sum_of(self, TEST_TABLE, 10, true).rows);
    assert_int_equal(0, n_reads);
    assert_int_equal(501, sum_of(self, TEST_TABLE, 9, true).rows);
    assert_true(n_reads > 0);
}

/* An operation visits a limited number of rows, so that the owner thread soon has time for others. */
static void no_answer_takes_long(void **state)
{
    struct gathering *self = *state;
    struct question   question = {.gather = RF_GATHER_SUMS, .window = {10, 20}, .exact = true};
    put_many(self, 9000, 10);
    struct answer answer = ask(self, &question); /* no row counts, but all are visited */
    assert_int_equal(0, answer.sums[0].rows);
    assert_int_equal(3, answer.n);
}

/* ---- Versions that came lately ------------------------------------------------------------ */

static void put_version(struct gathering *self, uint64_t table, unsigned number)
{
    struct rf_row row = row_of(key_of(number % 20), 100 + number, "v");
    assert_int_equal(RF_STORE_STORED, apply_row(store_of(self), table, &row, RF_APPLY_MERGE));
}

/* Two replicas, as two tables, receive the same 200 versions of 20 keys, the keys in another order. Their sums are equal,
 * although most of the versions were replaced, and no file is read. Before the last version came to one of them, they
 * differ. */
static void recent_versions_are_counted_in_any_order(void **state)
{
    struct gathering      *self = *state;
    const uint64_t         tables[] = {TEST_TABLE, TEST_TABLE + 1};
    struct rf_table_policy policy = {.id = tables[1]};
    assert_rc_ok(rf_db_add_table(self->base.db, &policy));
    for (unsigned i = 0; i < 200; i++) {
        put_version(self, tables[0], i);
        if (i == 199) {
            struct rf_sum more = sum_of(self, tables[0], 99, false);
            struct rf_sum less = sum_of(self, tables[1], 99, false);
            assert_int_equal(200, more.rows);
            assert_int_equal(199, less.rows);
        }
        put_version(self, tables[1], i / 20 * 20 + 19 - i % 20);
        if (i == 100) {
            flush(self);
        }
    }
    n_reads = 0;
    struct rf_sum a = sum_of(self, tables[0], 99, false), b = sum_of(self, tables[1], 99, false);
    assert_int_equal(0, n_reads);
    assert_int_equal(200, a.rows);
    assert_true(a.rows == b.rows && a.checks == b.checks);
    assert_int_equal(20, sum_of(self, tables[0], 99, true).rows);
}

/* 20 keys are overwritten again and again. Sums count every version. Ids name every version while there are few, and then only the
 * rows. */
static void ids_of_overwritten_keys_come_from_rows(void **state)
{
    struct gathering *self = *state;
    struct question   question = {
        .gather = RF_GATHER_IDS, .window = {99, UINT64_MAX}, .max_bytes = 1u << 20};
    rf_span_encode(&question.spans, (struct rf_span){0, UINT64_MAX});
    for (unsigned n = 1; n <= 5000; n++) {
        put_version(self, TEST_TABLE, n);
        if (n == 200 || n == 5000) {
            struct answer answer = ask(self, &question);
            assert_int_equal(n == 200 ? 200 : 20, answer.found.size / RF_ROW_ID_SIZE);
            assert_int_equal(n, sum_of(self, TEST_TABLE, 99, false).rows);
            rf_buf_fini(&answer.found);
        }
    }
    rf_buf_fini(&question.spans);
}

/* The same siblings come to two replicas: to the first one alone, to the second one joined. */
static void recent_siblings_are_counted_alone(void **state)
{
    struct gathering      *self = *state;
    struct rf_table_policy policy = {.id = TEST_TABLE + 1};
    struct rf_row          empty = {.key = rf_slice_str("k")}, rows[2], both;
    assert_rc_ok(rf_db_add_table(self->base.db, &policy));
    for (unsigned i = 0; i < 2; i++) {
        struct rf_set_write write = {.dot = {10 + i, 1 + i}, .value = rf_slice_str("v")};
        assert_rc_ok(rf_set_write(&empty, &write, &rows[i]));
        assert_int_equal(RF_STORE_STORED,
                         apply_row(store_of(self), TEST_TABLE, &rows[i], RF_APPLY_MERGE));
    }
    assert_rc_ok(rf_row_join(&rows[0], &rows[1], &both));
    assert_int_equal(RF_STORE_STORED,
                     apply_row(store_of(self), policy.id, &rows[1], RF_APPLY_MERGE));
    assert_true(sum_of(self, TEST_TABLE, 1, false).checks !=
                sum_of(self, policy.id, 1, false).checks);
    assert_int_equal(RF_STORE_STORED, apply_row(store_of(self), policy.id, &both, RF_APPLY_MERGE));
    struct rf_sum a = sum_of(self, TEST_TABLE, 1, false), b = sum_of(self, policy.id, 1, false);
    assert_int_equal(2, a.rows);
    assert_true(a.rows == b.rows && a.checks == b.checks);
    rf_blob_drop(rows[0].blob);
    rf_blob_drop(rows[1].blob);
    rf_blob_drop(both.blob);
}

/* 300 keys, one each second. The store remembers only some of them, and after a restart none. The answer has all. */
static void forgotten_versions_are_read_from_rows(void **state)
{
    struct gathering *self = *state;
    for (unsigned i = 1; i <= 300; i++) {
        assert_int_equal(RF_STORE_STORED,
                         put(store_of(self), key_of(i), rf_hlc_make(i * 1000, 0), "v"));
    }
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned from = 0; from <= 300; from += 30) {
            uint64_t      hlc = rf_hlc_make(from * 1000, 0);
            struct rf_sum exact = sum_of(self, TEST_TABLE, hlc, true);
            struct rf_sum quick = sum_of(self, TEST_TABLE, hlc, false);
            assert_int_equal(300 - from, quick.rows);
            assert_true(exact.rows == quick.rows && exact.checks == quick.checks);
        }
        reopen_db(&self->base);
    }
}

/* ---- Damage ------------------------------------------------------------------------------- */

/* Of four spans, the one with the damaged block is lost, and its neighbour at most. */
static void a_damaged_block_is_lost(void **state)
{
    struct gathering *self = *state;
    struct question   question = {.gather = RF_GATHER_SUMS, .exact = true};
    unsigned          lost = 0;
    put_many(self, 3000, 10);
    flush(self);
    for (uint64_t i = 0; i < 4; i++) {
        uint64_t first = i << 62;
        rf_span_encode(&question.spans, (struct rf_span){first, first + (UINT64_MAX >> 2)});
    }
    assert_true(rf_disk_flip(self->disk, FILE_1, 50, 1));
    for (unsigned round = 0; round < 2; round++) { /* the second one knows of the damage */
        struct answer answer = ask(self, &question);
        assert_int_equal(RF_STORE_FOUND, answer.status);
        assert_true(answer.sums[0].rows == RF_SUM_LOST);
        for (unsigned i = 1; i < 4; i++) {
            lost += answer.sums[i].rows == RF_SUM_LOST;
            assert_true(answer.sums[i].rows > 500);
        }
    }
    assert_int_equal(0, lost);
    question.gather = RF_GATHER_IDS;
    assert_int_equal(RF_STORE_CANNOT_SAY, ask(self, &question).status);
    rf_buf_fini(&question.spans);
}

/* ---- Memory ------------------------------------------------------------------------------- */

/* Without memory for its only row, an answer must not say that there are none: a copy of the range would take the row for deleted.
 * Method: each allocation of the scan fails in turn, for all kinds of answers, with the row in memory and in a file. */
static void a_row_without_memory_is_not_absent(void **state)
{
    struct gathering *self = *state;
    char              value[5000];
    unsigned          n_failed = 0;
    memset(value, 'v', sizeof(value));
    value[sizeof(value) - 1] = 0;
    assert_int_equal(RF_STORE_STORED, put(store_of(self), "key", 100, value));
    for (unsigned round = 0; round < 12; round++) {
        bool failed = true;
        if (round == 6) {
            flush(self);
        }
        for (unsigned n = 1; failed; n++) {
            struct rf_store_done done = {0};
            struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                                       .table = TEST_TABLE,
                                       .as.scan.exact = round % 2 == 0,
                                       .as.scan.tokens.last = UINT64_MAX,
                                       .as.scan.gather = (enum rf_gather)(round / 2 % 3),
                                       .as.scan.max_bytes = 100000};
            test_mem_countdown = n;
            struct rf_result result = rf_lsm_ops.submit(store_of(self), &op, &done);
            failed = test_mem_countdown == 0;
            test_mem_countdown = 0;
            if (result.rc == RF_PENDING) {
                done = finish_one(store_of(self));
            }
            n_failed += done.status == RF_STORE_FAILED;
            assert_true(done.status == RF_STORE_FOUND ||
                        (failed && done.status == RF_STORE_FAILED));
            rf_blob_drop(rf_store_done_blob(&done));
        }
    }
    assert_true(n_failed >= 12);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(answers_equal_a_model, set_up, tear_down),
        cmocka_unit_test_setup_teardown(answers_with_siblings_equal_a_model, set_up, tear_down),
        cmocka_unit_test_setup_teardown(files_below_the_window_are_not_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_answer_takes_long, set_up, tear_down),
        cmocka_unit_test_setup_teardown(recent_versions_are_counted_in_any_order, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(ids_of_overwritten_keys_come_from_rows, set_up, tear_down),
        cmocka_unit_test_setup_teardown(recent_siblings_are_counted_alone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(forgotten_versions_are_read_from_rows, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_damaged_block_is_lost, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_row_without_memory_is_not_absent, set_up, tear_down),
    };
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    return cmocka_run_group_tests_name("gather", tests, NULL, NULL);
}
