/* The coordinator's explanation of a request (D20). The test acts as the replicas and decides who answers
 * with what, and when. */
#include "shard_util.h"

#include "base/hash.h"
#include "base/mem.h"

#define TABLE 99u
#define TABLE_OF_TWO 98u
#define MAX_REQUESTS 64u
#define NOT_ASKED UINT64_MAX
#define N1 UINT64_C(0x1000)
#define N2 UINT64_C(0x2000)
#define N3 UINT64_C(0x3000)

struct bench {
    struct rf_shard  *shard;
    struct rf_view   *view;
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects;
    struct rf_time    now;
    uint64_t          table;
    char              key[16];
    uint64_t          asked[4]; /* id of the last request to node 1, 2, 3 */
    bool              traced[4];
    bool              compares[4];  /* the node was asked only for a newer version */
    uint64_t          ceiling;      /* tag of the clock ceiling that must become durable; 0: none */
    bool              keep_ceiling; /* do not report the ceiling as durable */
    uint32_t          n_replies;
    struct rf_reply   last;
    struct rf_explain explain; /* a copy from the last reply */
    struct rf_message answer;  /* the last one to a peer; the test holds its reference */
};

/* ---- Driving the machine ------------------------------------------------------------------ */

static void take_store(struct bench *bench, const struct rf_store_op *op)
{
    if (op->table == TABLE || op->table == TABLE_OF_TWO) {
        bench->asked[1] = op->tag;
        bench->traced[1] = rf_store_op_trace(op) == RF_TRACE_ON;
        bench->compares[1] = op->kind == RF_STORE_APPLY && op->as.apply.mode == RF_APPLY_COMPARE;
    } else if (op->table == RF_TABLE_META) {
        bench->ceiling = op->tag;
    }
    rf_blob_drop(rf_store_op_blob(op));
}

static void take_effect(struct bench *bench, const struct rf_effect *effect)
{
    const struct rf_message *message = &effect->as.message;
    switch (effect->kind) {
    case RF_FX_REPLY:
        bench->n_replies++;
        bench->last = effect->as.reply;
        bench->explain =
            bench->last.explain == NULL ? (struct rf_explain){0} : *bench->last.explain;
        rf_blob_drop(effect->as.reply.row.blob);
        break;
    case RF_FX_SEND:
        if (message->kind == RF_MSG_WRITE || message->kind == RF_MSG_READ) {
            bench->asked[effect->node >> 12] = message->request_id;
            bench->traced[effect->node >> 12] = message->traced;
            bench->compares[effect->node >> 12] =
                message->kind == RF_MSG_WRITE && message->mode == RF_APPLY_COMPARE;
        }
        rf_blob_drop(message->row.blob);
        break;
    case RF_FX_ANSWER:
        bench->answer = *message;
        break;
    case RF_FX_STORE:
        take_store(bench, &effect->as.store);
        break;
    case RF_FX_SEND_ADDR:
    case RF_FX_PUBLISH:
    case RF_FX_ALIVE:
    case RF_FX_STORAGE:
    case RF_FX_CLOCK:
    case RF_FX_REFUSED:
    case RF_FX_MOVED:
    case RF_FX_CHANGES:
    case RF_FX_TOPOLOGY:
    case RF_FX_CHANGED:
    case RF_FX_DIFFERS:
    case RF_FX_ABSENT:
    case RF_FX_TWIN:
    case RF_FX_TWIN_FIRST:
    case RF_FX_RAISE:
    case RF_FX_GENERATION:
    default:
        fail_msg("an effect that a shard never has: %d", (int)effect->kind);
    }
}

static void steps(struct bench *bench, struct rf_event *events, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        events[i].now = bench->now;
    }
    bench->effects = (struct rf_effects){.list = bench->list, .max = RF_EFFECTS_MIN};
    for (uint32_t done = 0; done < n; done += bench->effects.consumed) {
        enum rf_rc rc = rf_shard_step(bench->shard, events + done, n - done, &bench->effects).rc;
        assert_true(rc == RF_OK || rc == RF_MORE);
        rf_shard_check(bench->shard);
        for (uint32_t i = 0; i < bench->effects.n; i++) {
            take_effect(bench, &bench->list[i]);
        }
    }
}

static void step(struct bench *bench, struct rf_event event)
{
    steps(bench, &event, 1);
    while (bench->ceiling != 0 && !bench->keep_ceiling) {
        event = (struct rf_event){.kind = RF_EV_STORED,
                                  .as.stored = {.status = RF_STORE_STORED, .tag = bench->ceiling}};
        bench->ceiling = 0;
        steps(bench, &event, 1);
    }
}

static void wait_us(struct bench *bench, uint64_t us)
{
    bench->now.mono_us += us;
    bench->now.wall_ms += us / 1000;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
}

/* With a replica missing, a write first asks for newer versions. This answers that there are none. */
static void answer_comparisons(struct bench *bench)
{
    for (uint32_t node = 1; node < 4; node++) {
        struct rf_event event = {.kind = RF_EV_MESSAGE,
                                 .as.message = {.kind = RF_MSG_WRITE_ACK,
                                                .status = RF_STORE_ABSENT,
                                                .from = (uint64_t)node << 12,
                                                .request_id = bench->asked[node]}};
        if (node == 1) {
            event = (struct rf_event){.kind = RF_EV_STORED,
                                      .as.stored = {.kind = RF_STORE_APPLY,
                                                    .status = RF_STORE_ABSENT,
                                                    .tag = bench->asked[1]}};
        }
        if (bench->compares[node]) {
            bench->compares[node] = false;
            step(bench, event);
        }
    }
}

static void ask(struct bench *bench, struct rf_client_op op)
{
    struct rf_blob *blob = rf_blob_copy(rf_slice_str(bench->key));
    op.table = bench->table;
    op.explain = true;
    op.row = (struct rf_row){.key = rf_slice(blob->data, blob->size), .blob = blob};
    memset(bench->asked, 0xff, sizeof(bench->asked)); /* NOT_ASKED */
    memset(bench->compares, 0, sizeof(bench->compares));
    step(bench, (struct rf_event){.kind = RF_EV_CLIENT, .as.client = op});
    answer_comparisons(bench);
    rf_blob_drop(blob);
}

/* A blob that contains only the trace; NULL if the trace is not present. */
static struct rf_blob *blob_of(const struct rf_trace *trace)
{
    struct rf_blob *blob = trace->present ? rf_blob_new(RF_TRACE_SIZE) : NULL;
    if (blob != NULL) {
        rf_trace_encode(trace, blob->data);
    }
    return blob;
}

static void add_trace(struct rf_store_done *done, const struct rf_trace *trace)
{
    if (done->kind == RF_STORE_READ) {
        done->as.read.traced = trace->present;
        done->as.read.row.blob = blob_of(trace);
    } else if (trace->present) {
        done->as.apply.trace = blob_of(trace);
    }
}

/* Node 1 … 3 answers its last request, with a trace if it was asked for one. */
static void answer_row(struct bench *bench, uint32_t node, enum rf_store_status status,
                       struct rf_row row, bool digest)
{
    struct rf_trace trace = {
        .present = bench->traced[node], .from = RF_TRACE_FILE, .file = 40 + node};
    uint8_t bytes[RF_TRACE_SIZE];
    bool    write = status == RF_STORE_STORED || status == RF_STORE_NEWER ||
                    (status >= RF_STORE_PROMISED && status <= RF_STORE_OVERTAKEN);
    assert_true(bench->asked[node] != NOT_ASKED);
    if (status == RF_STORE_FOUND) {
        row.key = rf_slice_str(bench->key);
    }
    struct rf_event event = stored_event(write, status, bench->asked[node], row);
    if (node == 1) {
        add_trace(&event.as.stored, &trace);
        step(bench, event);
        rf_event_drop(&event);
        return;
    }
    event = (struct rf_event){.kind = RF_EV_MESSAGE,
                              .as.message = {.kind = write ? RF_MSG_WRITE_ACK : RF_MSG_READ_ACK,
                                             .digest = digest,
                                             .status = (uint8_t)status,
                                             .from = (uint64_t)node << 12,
                                             .request_id = bench->asked[node],
                                             .value_hash = digest ? rf_hash64(row.value, 0) : 0,
                                             .row = row}};
    if (digest) {
        event.as.message.row.value = rf_slice(NULL, 0);
    }
    if (trace.present) {
        rf_trace_encode(&trace, bytes);
        event.as.message.trace = rf_slice(bytes, sizeof(bytes));
    }
    step(bench, event);
}

static struct rf_row row_at(uint64_t ms)
{
    return (struct rf_row){.version = {rf_hlc_make(ms, 0), N3},
                           .key = rf_slice_str("key"),
                           .value = rf_slice_str("value")};
}

static void answer(struct bench *bench, uint32_t node, enum rf_store_status status)
{
    answer_row(bench, node, status, (struct rf_row){0}, false);
}

static void tell(struct bench *bench, enum rf_event_kind kind, uint64_t node, bool up)
{
    step(bench, (struct rf_event){.kind = kind, .as.peer = {.node = node, .up = up}});
}

static const struct rf_explain_replica *of(const struct bench *bench, uint64_t node)
{
    assert_non_null(bench->last.explain);
    for (uint32_t r = 0; r < bench->explain.n; r++) {
        if (bench->explain.replicas[r].node == node) {
            return &bench->explain.replicas[r];
        }
    }
    fail_msg("no such replica");
    return NULL;
}

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_table     tables[2] = {test_table(TABLE), test_table(TABLE_OF_TWO)};
    tables[1].name[0] = 'e';
    tables[1].side[0].copies = 2;
    bench = (struct bench){
        .table = TABLE, .key = "key", .now = {.mono_us = 1000000, .wall_ms = 1750000000000}};
    bench.view = test_view(3, tables, 2);
    struct rf_shard_config config = test_shard_config(N1, MAX_REQUESTS);
    config.max_replica_ops = 256;
    config.hint_window_ms = 10000;
    config.hints_max_bytes = 60; /* one hint per node */
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    step(&bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench.view});
    tell(&bench, RF_EV_LINK, N2, true);
    tell(&bench, RF_EV_LINK, N3, true);
    *state = &bench;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *bench = *state;
    rf_shard_free(bench->shard);
    assert_int_equal(1, bench->view->refs);
    rf_view_drop(bench->view);
    return 0;
}

static const struct rf_client_op strong_get = {.kind = RF_CLIENT_GET, .strong = true};
static const struct rf_client_op eventual_get = {.kind = RF_CLIENT_GET};
static const struct rf_client_op put = {.kind = RF_CLIENT_PUT};

/* ---- Reads -------------------------------------------------------------------------------- */

/* D9, D11: a strong read with a stale replica reports each answer with its version and time, the digest whose
 * row was fetched, the work of the stores, and the repair, which is done when the client gets its answer. */
static void a_stale_replica_is_repaired(void **state)
{
    struct bench *bench = *state;
    struct rf_row old = row_at(1000);
    struct rf_row new = row_at(2000);
    ask(bench, strong_get);
    assert_true(bench->traced[1] && bench->traced[2] && bench->traced[3]);
    wait_us(bench, 300);
    answer_row(bench, 1, RF_STORE_FOUND, old, false);
    wait_us(bench, 200);
    answer_row(bench, 2, RF_STORE_FOUND, new, true);
    wait_us(bench, 100);
    answer_row(bench, 2, RF_STORE_FOUND, new, false); /* the fetch */
    assert_false(bench->traced[1]);                   /* a repair is not traced */
    assert_int_equal(0, bench->n_replies);
    answer_row(bench, 1, RF_STORE_STORED, new, false);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->last.rc);
    const struct rf_explain_replica *own = of(bench, N1);
    assert_int_equal(RF_EXPLAIN_FULL, own->role);
    assert_int_equal(RF_EXPLAIN_ANSWERED, own->outcome);
    assert_int_equal(RF_STORE_FOUND, own->status);
    assert_true(own->version.hlc == old.version.hlc);
    assert_int_equal(300, own->answered_us - own->asked_us);
    assert_int_equal(RF_EXPLAIN_REPAIRED, own->repair);
    assert_true(own->repair_version.hlc == new.version.hlc);
    assert_true(own->trace.present && own->trace.file == 41);
    const struct rf_explain_replica *other = of(bench, N2);
    assert_int_equal(RF_EXPLAIN_DIGEST, other->role);
    assert_true(other->digest && other->fetched);
    assert_int_equal(500, other->answered_us - other->asked_us);
    assert_int_equal(42, other->trace.file);
    assert_int_equal(RF_EXPLAIN_NOT_REPAIRED, other->repair);
    assert_int_equal(RF_EXPLAIN_PENDING, of(bench, N3)->outcome);
    assert_false(of(bench, N3)->trace.present);
}

/* D9: a repair that is not finished when the client gets its answer is reported as pending. Method: all three
 * replicas answer and two agree, so the read waits for nothing. */
static void a_repair_may_be_under_way(void **state)
{
    struct bench *bench = *state;
    ask(bench, strong_get);
    answer_row(bench, 1, RF_STORE_FOUND, row_at(2000), false);
    answer(bench, 2, RF_STORE_ABSENT);
    assert_int_equal(0, bench->n_replies);
    answer_row(bench, 3, RF_STORE_FOUND, row_at(2000), true);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_STORE_ABSENT, of(bench, N2)->status);
    assert_int_equal(RF_EXPLAIN_REPAIRING, of(bench, N2)->repair);
}

/* In the table with N = 2: a key that this node holds, or one that it does not hold. */
static void choose_key(struct bench *bench, bool own)
{
    const struct rf_table *table = rf_view_table_by_id(bench->view, TABLE_OF_TWO);
    bool                   has = !own;
    bench->table = TABLE_OF_TWO;
    for (uint32_t i = 0; has != own; i++) {
        snprintf(bench->key, sizeof(bench->key), "key%u", i);
        uint64_t        token = rf_ring_token(bench->view->ring->seed, rf_slice_str(bench->key));
        const uint16_t *members = rf_view_replicas(bench->view, table, token);
        has = members[0] == 0 || members[1] == 0;
    }
}

/* S66, D12: an eventual read asks one replica, and a second one when the first is slow. */
static void hedges_are_reported(void **state)
{
    struct bench *bench = *state;
    choose_key(bench, false);
    ask(bench, eventual_get);
    uint32_t first = bench->asked[2] != NOT_ASKED ? 2 : 3;
    uint32_t second = 5 - first;
    wait_us(bench, 250000);
    answer_row(bench, second, RF_STORE_FOUND, row_at(5), false);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(RF_EXPLAIN_FULL, of(bench, (uint64_t)first << 12)->role);
    assert_int_equal(RF_EXPLAIN_PENDING, of(bench, (uint64_t)first << 12)->outcome);
    assert_int_equal(RF_EXPLAIN_HEDGE, of(bench, (uint64_t)second << 12)->role);
    assert_int_equal(RF_EXPLAIN_ANSWERED, of(bench, (uint64_t)second << 12)->outcome);
}

/* S77, S79: when this node's own store fails, an eventual read asks the other replica. */
static void next_choices_are_reported(void **state)
{
    struct bench *bench = *state;
    choose_key(bench, true);
    ask(bench, eventual_get);
    assert_true(bench->asked[1] != NOT_ASKED);
    answer(bench, 1, RF_STORE_CANNOT_SAY);
    uint32_t other = bench->asked[2] != NOT_ASKED ? 2 : 3;
    answer(bench, other, RF_STORE_ABSENT);
    assert_int_equal(RF_ITEM_NOT_FOUND, bench->last.rc);
    assert_int_equal(RF_EXPLAIN_FULL, of(bench, N1)->role);
    assert_int_equal(RF_STORE_CANNOT_SAY, of(bench, N1)->status);
    assert_int_equal(RF_EXPLAIN_NEXT, of(bench, (uint64_t)other << 12)->role);
}

/* An eventual read reports why the other replicas were not asked, and their known speed (D12). */
static void eventual_reads_ask_one(void **state)
{
    struct bench *bench = *state;
    ask(bench, strong_get);
    wait_us(bench, 700);
    answer(bench, 2, RF_STORE_ABSENT);
    answer(bench, 1, RF_STORE_ABSENT);
    ask(bench, eventual_get);
    answer(bench, 1, RF_STORE_ABSENT);
    assert_int_equal(RF_EXPLAIN_FULL, of(bench, N1)->role);
    assert_int_equal(RF_EXPLAIN_NEEDLESS, of(bench, N2)->outcome);
    assert_int_equal(RF_EXPLAIN_NEEDLESS, of(bench, N3)->outcome);
    assert_int_equal(701, of(bench, N2)->mean_us);
    assert_int_equal(0, of(bench, N3)->mean_us);
    assert_int_equal(1, of(bench, N3)->in_flight);
}

/* ---- Writes ------------------------------------------------------------------------------- */

/* S23, S40: a write with a dead replica reports this and the holder of the hint. */
static void a_dead_replica_gets_a_hint(void **state)
{
    struct bench *bench = *state;
    tell(bench, RF_EV_ALIVE, N3, false);
    ask(bench, put);
    assert_true(bench->traced[1] && bench->traced[2]);
    answer(bench, 1, RF_STORE_STORED);
    answer(bench, 2, RF_STORE_STORED);
    assert_int_equal(RF_OK, bench->last.rc);
    const struct rf_explain_replica *dead = of(bench, N3);
    assert_false(dead->alive);
    assert_int_equal(RF_EXPLAIN_UNASKED, dead->role);
    assert_int_equal(RF_EXPLAIN_DEAD, dead->outcome);
    assert_int_equal(RF_EXPLAIN_HINT_SENT, dead->hint);
    assert_true(dead->holder == N1); /* there is no fourth node for the hint */
    assert_int_equal(RF_EXPLAIN_NOT_HINTED, of(bench, N2)->hint);
    assert_int_equal(RF_EXPLAIN_WRITE, of(bench, N2)->role);
    assert_int_equal(RF_STORE_STORED, of(bench, N2)->status);
    assert_int_equal(1, bench->explain.attempts);
    ask(bench, put);
    answer(bench, 1, RF_STORE_STORED);
    answer(bench, 2, RF_STORE_STORED);
    assert_int_equal(RF_EXPLAIN_HINT_REFUSED,
                     of(bench, N3)->hint); /* above the limit for this target */
}

/* With W = 1, the answer after the first acknowledgement reports that the hint comes later, and no outcome
 * for the replica that may still answer. */
static void a_hint_may_be_planned(void **state)
{
    struct bench       *bench = *state;
    struct rf_client_op one = put;
    one.quorum = 1;
    tell(bench, RF_EV_ALIVE, N3, false);
    ask(bench, one);
    answer(bench, 1, RF_STORE_STORED);
    assert_int_equal(RF_EXPLAIN_HINT_PLANNED, of(bench, N3)->hint);
    assert_int_equal(RF_EXPLAIN_PENDING, of(bench, N2)->outcome);
    assert_int_equal(RF_EXPLAIN_NOT_HINTED, of(bench, N2)->hint);
}

/* D7: a write that was stamped again reports this, and the replica that knew the newer version. */
static void second_stamps_are_reported(void **state)
{
    struct bench *bench = *state;
    struct rf_row newer = row_at(1750000000100);
    ask(bench, put);
    answer_row(bench, 2, RF_STORE_NEWER, newer, false);
    answer_row(bench, 3, RF_STORE_NEWER, newer, false);
    answer(bench, 1, RF_STORE_STORED); /* its only acknowledgement: the write is sent again */
    uint32_t replies = bench->n_replies;
    answer(bench, 1, RF_STORE_STORED);
    answer(bench, 2, RF_STORE_STORED);
    assert_int_equal(replies + 1, bench->n_replies);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(2, bench->explain.attempts);
    assert_int_equal(RF_STORE_STORED, of(bench, N2)->status);
    assert_true(of(bench, N2)->newer.hlc == newer.version.hlc);
    assert_true(of(bench, N1)->newer.hlc == 0);
}

/* D7: a write that had to wait for its clock reports this. Method: the ceiling becomes durable late. */
static void waits_for_the_clock_are_reported(void **state)
{
    struct bench *bench = *state;
    bench->keep_ceiling = true;
    for (uint32_t i = 0; i < 2; i++) {
        bench->now.wall_ms += i == 0 ? 3600000 : 0; /* above every earlier ceiling */
        ask(bench, put);
        assert_int_equal(i == 0, bench->asked[1] == NOT_ASKED);
        bench->keep_ceiling = false;
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
        answer(bench, 1, RF_STORE_STORED);
        answer(bench, 2, RF_STORE_STORED);
        assert_int_equal(RF_OK, bench->last.rc);
        assert_int_equal(i == 0, bench->explain.clock_waited);
    }
}

/* D17: a write with an idempotency key reports the write once its version is decided. If it gets no further,
 * it reports the round. */
static void rounds_of_a_keyed_write_are_reported(void **state)
{
    struct bench       *bench = *state;
    struct rf_client_op keyed = put;
    keyed.versioning = RF_BY_KEY;
    ask(bench, keyed);
    for (uint32_t round = 0; round < 3; round++) {
        assert_int_equal(0, bench->n_replies);
        for (uint32_t node = 1; node <= 2; node++) {
            answer(bench, node, round == 0 ? RF_STORE_PROMISED : RF_STORE_STORED);
        }
    }
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(1, bench->explain.attempts);
    assert_int_equal(RF_EXPLAIN_WRITE, of(bench, N2)->role);
    assert_int_equal(RF_STORE_STORED, of(bench, N2)->status);
    assert_true(of(bench, N2)->trace.present);
    ask(bench, keyed);
    answer(bench, 1, RF_STORE_PROMISED);
    wait_us(bench, 2000000);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_int_equal(RF_EXPLAIN_PREPARE, of(bench, N1)->role);
    assert_int_equal(RF_STORE_PROMISED, of(bench, N1)->status);
    assert_int_equal(RF_EXPLAIN_TIMED_OUT, of(bench, N2)->outcome);
    assert_int_equal(RF_EXPLAIN_NOT_HINTED, of(bench, N2)->hint);
}

/* ---- Refusals ----------------------------------------------------------------------------- */

/* Too few replicas (503), no answers (504), broken links and a missing stamp are each reported with the
 * replicas that the request would have used. */
static void refusals_are_explained(void **state)
{
    struct bench *bench = *state;
    ask(bench, put);
    answer(bench, 1, RF_STORE_STORED);
    tell(bench, RF_EV_LINK, N3, false);
    wait_us(bench, 2000000);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_int_equal(RF_EXPLAIN_ANSWERED, of(bench, N1)->outcome);
    assert_int_equal(RF_EXPLAIN_TIMED_OUT, of(bench, N2)->outcome);
    assert_int_equal(RF_EXPLAIN_LINK_BROKE, of(bench, N3)->outcome);
    assert_int_equal(RF_EXPLAIN_HINT_SENT, of(bench, N2)->hint);
    step(bench, (struct rf_event){.kind = RF_EV_CLOCK, .as.clock = {.state = RF_CLOCK_OFF}});
    ask(bench, put);
    assert_int_equal(RF_CLOCK_OFFSET, bench->last.rc);
    assert_int_equal(RF_EXPLAIN_REFUSED, of(bench, N1)->outcome);
    assert_false(of(bench, N3)->linked);
    step(bench, (struct rf_event){.kind = RF_EV_CLOCK, .as.clock = {.state = RF_CLOCK_RIGHT}});
    for (uint32_t i = 0; i < 2; i++) { /* two of three are full: 507 */
        step(bench,
             (struct rf_event){.kind = RF_EV_STORAGE,
                               .as.peer = {.node = i == 0 ? N1 : N2, .storage = RF_STORAGE_FULL}});
    }
    ask(bench, put);
    assert_int_equal(RF_DISK_RESERVE, bench->last.rc);
    assert_int_equal(RF_STORAGE_FULL, of(bench, N2)->storage);
    assert_int_equal(RF_STORAGE_OK, of(bench, N3)->storage);
    assert_int_equal(RF_EXPLAIN_REFUSED, of(bench, N2)->outcome);
    tell(bench, RF_EV_ALIVE, N2, false);
    tell(bench, RF_EV_ALIVE, N3, false);
    ask(bench, strong_get);
    assert_int_equal(RF_QUORUM_UNAVAILABLE, bench->last.rc);
    assert_int_equal(RF_EXPLAIN_REFUSED, of(bench, N1)->outcome);
    assert_int_equal(RF_EXPLAIN_DEAD, of(bench, N2)->outcome);
    assert_int_equal(RF_EXPLAIN_DEAD, of(bench, N3)->outcome);
}

/* When all records are in use, further requests are served normally, without an explanation, and records
 * become free again. Method: rf_shard_check counts the records after every step. */
static void records_run_out(void **state)
{
    struct bench *bench = *state;
    uint64_t      own[RF_EXPLAINS_MAX + 1];
    uint64_t      other[RF_EXPLAINS_MAX + 1];
    for (uint32_t i = 0; i <= RF_EXPLAINS_MAX; i++) {
        ask(bench, put);
        own[i] = bench->asked[1];
        other[i] = bench->asked[2];
        assert_int_equal(i < RF_EXPLAINS_MAX, bench->traced[2]);
    }
    for (uint32_t i = 0; i <= RF_EXPLAINS_MAX; i++) {
        bench->asked[1] = own[i];
        bench->asked[2] = other[i];
        answer(bench, 1, RF_STORE_STORED);
        answer(bench, 2, RF_STORE_STORED);
        assert_int_equal(i + 1, bench->n_replies);
        assert_int_equal(RF_OK, bench->last.rc);
        assert_int_equal(i < RF_EXPLAINS_MAX, bench->last.explain != NULL);
    }
    ask(bench, put);
    answer(bench, 1, RF_STORE_STORED);
    answer(bench, 2, RF_STORE_STORED);
    assert_non_null(bench->last.explain);
}

/* Explained requests allocate nothing in the core. Method: the host's counter during writes and reads. Keys
 * and traces of the own replica belong to the test, one blob each. */
static void explaining_allocates_nothing(void **state)
{
    struct bench *bench = *state;
    uint64_t      before = rf_mem_allocations();
    for (uint32_t i = 0; i < 1000; i++) {
        ask(bench, i % 2 == 0 ? put : strong_get);
        enum rf_store_status status = i % 2 == 0 ? RF_STORE_STORED : RF_STORE_ABSENT;
        answer(bench, 1, status);
        answer(bench, 2, status);
        answer(bench, 3, status);
        assert_non_null(bench->last.explain);
    }
    assert_int_equal(before + 2 * 1000, rf_mem_allocations());
}

/* An unknown status from a peer is reported as a failure. */
static void unknown_statuses_are_failures(void **state)
{
    struct bench *bench = *state;
    ask(bench, strong_get);
    answer_row(bench, 2, (enum rf_store_status)200, (struct rf_row){0}, false);
    answer(bench, 1, RF_STORE_ABSENT);
    answer(bench, 3, RF_STORE_ABSENT);
    assert_int_equal(RF_ITEM_NOT_FOUND, bench->last.rc);
    assert_int_equal(RF_STORE_FAILED, of(bench, N2)->status);
}

/* ---- The replica -------------------------------------------------------------------------- */

static struct rf_event question(enum rf_message_kind kind, uint64_t id, bool traced)
{
    return (struct rf_event){
        .kind = RF_EV_MESSAGE,
        .as.message = {.kind = kind,
                       .traced = traced,
                       .from = N2,
                       .table = TABLE,
                       .request_id = id,
                       .row = {.version = {5, 5}, .key = rf_slice_str("key")}}};
}

/* A replica sends the trace if it was asked for it and its store made one. */
static void a_replica_sends_the_trace(void **state)
{
    struct bench   *bench = *state;
    struct rf_trace back;
    for (uint32_t i = 0; i < 4; i++) {
        bool wanted = i % 2 == 0;
        step(bench, question(i < 2 ? RF_MSG_READ : RF_MSG_WRITE, i, wanted));
        assert_int_equal(wanted, bench->traced[1]);
        struct rf_trace trace = {
            .present = wanted, .from = RF_TRACE_MEMTABLE, .sequence = wanted ? 7 : 0};
        struct rf_event done = stored_event(i >= 2, i < 2 ? RF_STORE_ABSENT : RF_STORE_STORED,
                                            bench->asked[1], (struct rf_row){0});
        add_trace(&done.as.stored, &trace);
        step(bench, done);
        rf_event_drop(&done);
        assert_int_equal(wanted, bench->answer.trace.size != 0);
        if (wanted) {
            assert_rc_ok(rf_trace_decode(bench->answer.trace, &back));
            assert_true(back.from == RF_TRACE_MEMTABLE && back.sequence == 7);
        }
        rf_blob_drop(bench->answer.row.blob); /* it kept the trace */
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_stale_replica_is_repaired, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_repair_may_be_under_way, set_up, tear_down),
        cmocka_unit_test_setup_teardown(hedges_are_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(next_choices_are_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(eventual_reads_ask_one, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_dead_replica_gets_a_hint, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_hint_may_be_planned, set_up, tear_down),
        cmocka_unit_test_setup_teardown(second_stamps_are_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(waits_for_the_clock_are_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rounds_of_a_keyed_write_are_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(refusals_are_explained, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unknown_statuses_are_failures, set_up, tear_down),
        cmocka_unit_test_setup_teardown(records_run_out, set_up, tear_down),
        cmocka_unit_test_setup_teardown(explaining_allocates_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_replica_sends_the_trace, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("explain", tests, NULL, NULL);
}
