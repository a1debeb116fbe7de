/* Delivery of hints (S42, S43, S44, S45, S47, S49, S50, S122, S130).
 *
 * Method: the control machine of one node with two targets. The test acts as the store with the hints and as
 * the targets. Its clock jumps to the time at which the machine asks to be woken. */
#include "test_util.h"

#include <stdio.h>
#include <string.h>

#include "core/control/control.h"
#include "core/control/machine.h"
#include "core/hint.h"

#define SELF UINT64_C(0x1000)
#define TARGET UINT64_C(0x2000)
#define OTHER UINT64_C(0x3000)
#define TABLE 99u
#define HINTS_MAX 64u
#define SECOND_US UINT64_C(1000000)
#define NEVER (UINT64_MAX / 4)

struct bench {
    struct rf_control *control;
    struct rf_time     now;
    uint64_t           wake_at_us;
    /* sorted by token and key, as in a store, including removed hints */
    struct rf_row      hints[HINTS_MAX];
    uint32_t           n_hints;
    struct rf_store_op wanted[RF_HANDOFF_WINDOW + 1]; /* unfinished scans and removals */
    uint32_t           n_wanted;
    uint32_t           n_scans;
    struct {
        uint64_t        to;
        struct rf_blob *frame;
    } sent[RF_HANDOFF_WINDOW]; /* unanswered writes */
    uint32_t n_sent;
};

/* ---- Driving the machine ------------------------------------------------------------------ */

static void take_effect(struct bench *bench, const struct rf_effect *effect)
{
    if (effect->kind == RF_FX_STORE && effect->as.store.table == RF_TABLE_HINTS) {
        bench->n_scans += effect->as.store.kind == RF_STORE_SCAN;
        bench->wanted[bench->n_wanted++] = effect->as.store;
    } else if (effect->kind == RF_FX_STORE) {
        rf_blob_drop(rf_store_op_blob(&effect->as.store));
    } else if (effect->kind == RF_FX_SEND && effect->as.message.kind == RF_MSG_WRITE) {
        struct rf_buf frame = {0};
        rf_message_encode(&frame, &effect->as.message);
        assert_true(bench->n_sent < RF_HANDOFF_WINDOW);
        bench->sent[bench->n_sent].to = effect->node;
        bench->sent[bench->n_sent++].frame = rf_blob_copy(rf_buf_slice(&frame));
        rf_buf_fini(&frame);
        rf_blob_drop(effect->as.message.row.blob);
    }
}

static void step(struct bench *bench, struct rf_event event)
{
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects = {.list = list, .max = RF_EFFECTS_MIN};
    event.now = bench->now;
    assert_rc_ok(rf_control_step(bench->control, &event, 1, &effects));
    bench->wake_at_us = effects.wake_at_us;
    for (uint32_t i = 0; i < effects.n; i++) {
        take_effect(bench, &list[i]);
    }
    rf_control_check(bench->control);
}

static void pass(struct bench *bench, uint64_t time_us)
{
    bench->now.mono_us += time_us;
    bench->now.wall_ms += time_us / 1000;
}

/* ---- The store ---------------------------------------------------------------------------- */

static int order_of(const struct rf_row *a, const struct rf_row *b)
{
    uint64_t token_a = rf_hint_token(rf_hint_target(a));
    uint64_t token_b = rf_hint_token(rf_hint_target(b));
    return token_a != token_b ? (token_a < token_b ? -1 : 1) : rf_slice_cmp(a->key, b->key);
}

/* Stores a hint for the target that expires in `window_ms`. It may replace a removed one. */
static void keep_in(struct bench *bench, uint64_t table, uint64_t target, const struct rf_row *row,
                    uint64_t window_ms)
{
    struct rf_row hint = {0};
    uint32_t      at = 0;
    assert_rc_ok(rf_hint_make(target, table, row, bench->now.wall_ms + window_ms, &hint));
    while (at < bench->n_hints && order_of(&bench->hints[at], &hint) < 0) {
        at++;
    }
    if (at < bench->n_hints && order_of(&bench->hints[at], &hint) == 0) {
        rf_blob_drop(bench->hints[at].blob);
    } else {
        assert_true(bench->n_hints < HINTS_MAX);
        memmove(&bench->hints[at + 1], &bench->hints[at], sizeof(hint) * (bench->n_hints - at));
        bench->n_hints++;
    }
    bench->hints[at] = hint;
}

static void keep(struct bench *bench, uint64_t target, const struct rf_row *row, uint64_t window_ms)
{
    keep_in(bench, TABLE, target, row, window_ms);
}

static void keep_many_in(struct bench *bench, uint64_t table, uint64_t target, uint32_t n)
{
    char key[16];
    for (uint32_t i = 0; i < n; i++) {
        snprintf(key, sizeof(key), "k%02u", i);
        keep_in(bench, table, target,
                &(struct rf_row){.version = {rf_hlc_make(bench->now.wall_ms, (uint16_t)i), SELF},
                                 .key = rf_slice_str(key),
                                 .value = rf_slice_str("v")},
                NEVER / 1000);
    }
}

static void keep_many(struct bench *bench, uint64_t target, uint32_t n)
{
    keep_many_in(bench, TABLE, target, n);
}

static uint32_t count_kept(const struct bench *bench)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < bench->n_hints; i++) {
        n += bench->hints[i].flags == 0;
    }
    return n;
}

static void scan(struct bench *bench, const struct rf_store_op *op)
{
    struct rf_buf        rows = {0};
    struct rf_store_done done = {
        .kind = RF_STORE_SCAN, .status = RF_STORE_ABSENT, .tag = op->tag, .as.scan.more = false};
    for (uint32_t i = 0; i < bench->n_hints; i++) {
        uint64_t token = rf_hint_token(rf_hint_target(&bench->hints[i]));
        if (token > op->as.scan.tokens.first ||
            (token == op->as.scan.tokens.first &&
             rf_slice_cmp(bench->hints[i].key, op->as.scan.after_key) > 0)) {
            rf_row_encode(&rows, &bench->hints[i]);
            done.status = RF_STORE_FOUND;
            done.as.scan.last_token = token;
        }
    }
    struct rf_blob *blob = rf_blob_copy(rf_buf_slice(&rows));
    done.as.scan.gathered = rf_slice(blob->data, blob->size);
    done.as.scan.blob = blob;
    rf_buf_fini(&rows);
    step(bench, (struct rf_event){.kind = RF_EV_STORED, .as.stored = done});
    rf_blob_drop(blob);
}

/* The newer of two rows stays, as in every table. */
static void remove_hint(struct bench *bench, const struct rf_store_op *op)
{
    assert_int_equal(RF_ROW_TOMBSTONE, op->as.apply.row.flags);
    for (uint32_t i = 0; i < bench->n_hints; i++) {
        if (rf_slice_eq(bench->hints[i].key, op->as.apply.row.key) &&
            rf_row_compare(&op->as.apply.row, &bench->hints[i]) > 0) {
            bench->hints[i].flags = RF_ROW_TOMBSTONE;
            bench->hints[i].value = rf_slice(NULL, 0);
        }
    }
    step(bench,
         (struct rf_event){
             .kind = RF_EV_STORED,
             .as.stored = {.kind = RF_STORE_APPLY, .status = RF_STORE_STORED, .tag = op->tag}});
}

/* The store completes all its operations immediately. */
static void store_works(struct bench *bench)
{
    while (bench->n_wanted != 0) {
        struct rf_store_op op = bench->wanted[0];
        memmove(bench->wanted, bench->wanted + 1, sizeof(op) * --bench->n_wanted);
        if (op.kind == RF_STORE_SCAN) {
            scan(bench, &op);
        } else {
            remove_hint(bench, &op);
        }
        rf_blob_drop(rf_store_op_blob(&op));
    }
}

/* ---- The targets -------------------------------------------------------------------------- */

/* The first write that is under way, as its target gets it. The frame is valid until it is answered. */
static struct rf_message first_sent(const struct bench *bench)
{
    struct rf_message     message = {0};
    const struct rf_blob *frame = bench->sent[0].frame;
    assert_true(bench->n_sent != 0);
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &message));
    return message;
}

static void forget_first(struct bench *bench)
{
    rf_blob_drop(bench->sent[0].frame);
    memmove(bench->sent, bench->sent + 1, sizeof(bench->sent[0]) * --bench->n_sent);
}

static void answer_as(struct bench *bench, uint64_t from, enum rf_store_status status)
{
    uint64_t                    id = first_sent(bench).request_id;
    const struct rf_node_entry *sender = rf_members_by_node(&bench->control->members, from);
    step(bench, (struct rf_event){
                    .kind = RF_EV_MESSAGE,
                    .as.message = {.kind = RF_MSG_WRITE_ACK,
                                   .status = (uint8_t)status,
                                   .from = from,
                                   .from_name = sender == NULL ? 0 : sender->shared->name_hash,
                                   .request_id = id}});
}

static void answer_all(struct bench *bench, enum rf_store_status status)
{
    while (bench->n_sent != 0) {
        answer_as(bench, bench->sent[0].to, status);
        forget_first(bench);
    }
}

/* Advances the clock until hints are under way. Returns the time that passed. */
static uint64_t wait_for_writes(struct bench *bench)
{
    uint64_t from_us = bench->now.mono_us;
    store_works(bench);
    for (uint32_t i = 0; bench->n_sent == 0; i++) {
        assert_true(i < 100000);
        assert_true(bench->wake_at_us < NEVER);
        if (bench->wake_at_us > bench->now.mono_us) {
            pass(bench, bench->wake_at_us - bench->now.mono_us);
        }
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
        store_works(bench);
    }
    return bench->now.mono_us - from_us;
}

/* ---- Setup -------------------------------------------------------------------------------- */

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_buf       buf = {0};
    struct rf_member    members[3] = {0};
    bench = (struct bench){.now = {.mono_us = SECOND_US, .wall_ms = 1750000000000}};
    for (uint32_t i = 0; i < 3; i++) {
        members[i] = (struct rf_member){
            .node = (i + 1) * SELF, .generation = 1, .state = RF_MEMBER_NORMAL, .vnodes = 8};
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i + 1);
    }
    rf_cluster_state_encode(&buf, &(struct rf_cluster_state){4711, 3, members, NULL});
    struct rf_control_config config = {
        .self = members[0],
        .gossip_interval_us = NEVER, /* only hints are active */
        .dead_after_us = NEVER,
        .hint_interval_us = SECOND_US / 100,
        .n_partitions = 1,
        .rng_seed = 1,
        .process = 1,
        .state = rf_buf_slice(&buf),
    };
    assert_rc_ok(rf_control_new(&config, &bench.control));
    rf_buf_fini(&buf);
    bench.control->twin.is_starting = false; /* the node may serve */
    step(&bench, (struct rf_event){.kind = RF_EV_TICK});
    *state = &bench;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *bench = *state;
    while (bench->n_sent != 0) {
        forget_first(bench);
    }
    for (uint32_t i = 0; i < bench->n_wanted; i++) {
        rf_blob_drop(rf_store_op_blob(&bench->wanted[i]));
    }
    for (uint32_t i = 0; i < bench->n_hints; i++) {
        rf_blob_drop(bench->hints[i].blob);
    }
    rf_control_free(bench->control);
    return 0;
}

/* ---- Tests -------------------------------------------------------------------------------- */

/* However slow a target is, the node sends to it at most half of the time (S47). Method: 64 hints for a
 * target that takes longer with every batch. After each batch, the node pauses for at least the time that the
 * batch took. In the end the target has all hints, and they are removed. */
static void slow_receivers_rest(void **state)
{
    struct bench         *bench = *state;
    static const uint64_t times_us[] = {2000, 300000, 2800000, 1000};
    keep_many(bench, TARGET, HINTS_MAX);
    (void)wait_for_writes(bench);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(RF_HANDOFF_WINDOW, bench->n_sent);
        pass(bench, times_us[i]);
        answer_all(bench, RF_STORE_STORED);
        store_works(bench);
        assert_int_equal(HINTS_MAX - (i + 1) * RF_HANDOFF_WINDOW, count_kept(bench));
        if (i != 3) {
            assert_true(wait_for_writes(bench) >= times_us[i]);
        }
    }
    assert_int_equal(HINTS_MAX, rf_control_stats(bench->control).hints_replayed);
}

/* The walk also rests after a scan that has found nothing but tombstones of delivered hints (S47, S132). */
static void the_walk_rests_between_tombstones(void **state)
{
    struct bench *bench = *state;
    struct rf_buf rows = {0};
    keep_many(bench, TARGET, 1);
    bench->hints[0].flags = RF_ROW_TOMBSTONE;
    bench->hints[0].value = rf_slice(NULL, 0);
    rf_row_encode(&rows, &bench->hints[0]);
    struct rf_blob *blob = rf_blob_copy(rf_buf_slice(&rows));
    pass(bench, SECOND_US);
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(1, bench->n_wanted);
    struct rf_store_done done = {
        .kind = RF_STORE_SCAN,
        .status = RF_STORE_FOUND,
        .tag = bench->wanted[--bench->n_wanted].tag,
        .as.scan = {.more = true, .gathered = rf_slice(blob->data, blob->size), .blob = blob}};
    pass(bench, 5000);
    step(bench, (struct rf_event){.kind = RF_EV_STORED, .as.stored = done});
    pass(bench, 4999);
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(0, bench->n_wanted);
    pass(bench, 1);
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(1, bench->n_wanted);
    assert_true(rf_slice_eq(bench->hints[0].key, bench->wanted[0].as.scan.after_key));
    rf_blob_drop(blob);
    rf_buf_fini(&rows);
}

/* A hint is removed after its target has acknowledged the write, not before (S43). Method: another node
 * acknowledges; the target refuses; the target acknowledges. */
static void only_the_target_acknowledges(void **state)
{
    struct bench *bench = *state;
    keep_many(bench, TARGET, 1);
    (void)wait_for_writes(bench);
    answer_as(bench, OTHER, RF_STORE_STORED);
    store_works(bench);
    assert_int_equal(1, count_kept(bench));
    answer_all(bench, RF_STORE_FULL);
    store_works(bench);
    assert_int_equal(1, count_kept(bench));
    assert_int_equal(1, rf_control_stats(bench->control).hints_failed);
    (void)wait_for_writes(bench);
    answer_all(bench, RF_STORE_STORED);
    store_works(bench);
    assert_int_equal(0, count_kept(bench));
}

/* The removal of a delivered hint does not remove a newer one for the same key (S43). Method: the target
 * misses a newer write while the older one is under way. Both arrive. */
static void newer_hints_stay(void **state)
{
    struct bench *bench = *state;
    keep_many(bench, TARGET, 1);
    (void)wait_for_writes(bench);
    uint64_t older = first_sent(bench).row.version.hlc;
    pass(bench, 1000);
    keep_many(bench, TARGET, 1);
    answer_all(bench, RF_STORE_STORED);
    store_works(bench);
    assert_int_equal(1, count_kept(bench));
    (void)wait_for_writes(bench);
    assert_true(first_sent(bench).row.version.hlc > older);
    answer_all(bench, RF_STORE_STORED);
    store_works(bench);
    assert_int_equal(0, count_kept(bench));
}

/* After each failure of a target the longest pause doubles, up to a minute; the pause is a random part of it (S156). A success
 * resets it. Hints of other targets do not wait (S47). Method: the target refuses once, and once does not answer. */
static void failing_targets_rest_longer(void **state)
{
    struct bench *bench = *state;
    keep_many(bench, TARGET, 1);
    for (uint32_t silent = 0; silent < 2; silent++) {
        uint64_t sum_us = 0;
        (void)wait_for_writes(bench);
        for (uint32_t i = 0; i < 9; i++) {
            uint64_t most_us = i < 6 ? SECOND_US << i : 60 * SECOND_US;
            if (silent == 0) {
                answer_all(bench, i % 2 == 0 ? RF_STORE_BUSY : RF_STORE_FULL);
            } else {
                forget_first(bench);
            }
            uint64_t waited_us = wait_for_writes(bench);
            assert_true(waited_us <= most_us + 10 * SECOND_US); /* the timeout and a pause */
            sum_us += waited_us;
        }
        assert_in_range(sum_us, 60 * SECOND_US, 240 * SECOND_US);
        keep_many(bench, OTHER, 1);
        answer_all(bench, RF_STORE_BUSY);
        assert_true(wait_for_writes(bench) < SECOND_US);
        assert_int_equal(OTHER, bench->sent[0].to);
        answer_all(bench, RF_STORE_STORED);
        store_works(bench);
        (void)wait_for_writes(bench);
        answer_all(bench, RF_STORE_STORED); /* from now on the target works */
        store_works(bench);
        keep_many(bench, TARGET, 1);
    }
}

/* A node whose clock is a day ahead keeps and delivers its hints as long as no member has confirmed that time. */
static void a_wrong_clock_drops_no_hints(void **state)
{
    struct bench *bench = *state;
    struct rf_row row = {.version = {rf_hlc_make(bench->now.wall_ms, 0), SELF},
                         .key = rf_slice_str("key"),
                         .value = rf_slice_str("v")};
    keep(bench, TARGET, &row, 60000);
    bench->now.wall_ms += 86400000;
    (void)wait_for_writes(bench);
    assert_int_equal(1, bench->n_sent);
    answer_all(bench, RF_STORE_STORED);
    store_works(bench);
    assert_int_equal(0, rf_control_stats(bench->control).hints_expired);
}

/* The target gets each write with its original version and expiry (S45), and an expired item as a marker
 * without a value (S50). Hints older than the window are counted and not delivered (S44, S49). Method: one
 * hint at a time. */
static void rows_arrive_as_they_were(void **state)
{
    struct bench *bench = *state;
    uint64_t      now_ms = bench->now.wall_ms;
    struct rf_row rows[] = {
        {.flags = 0, .expiry_ms = now_ms + 3600000, .value = rf_slice_str("v")},
        {.flags = RF_ROW_TOMBSTONE},
        {.flags = 0, .expiry_ms = now_ms - 1, .value = rf_slice_str("expired")},
    };
    rf_clock_watch_accept(&bench->control->clock_watch, bench->now);
    for (uint32_t i = 0; i < 3; i++) {
        rows[i].key = rf_slice_str("key");
        rows[i].version = (struct rf_version){rf_hlc_make(now_ms - 5000, (uint16_t)i), SELF + i};
        keep(bench, TARGET, &rows[i], 60000);
        (void)wait_for_writes(bench);
        assert_int_equal(1, bench->n_sent);
        struct rf_message message = first_sent(bench);
        assert_int_equal(TABLE, message.table);
        assert_int_equal(i == 2 ? RF_ROW_MARKER : rows[i].flags, message.row.flags);
        assert_int_equal(rows[i].version.hlc, message.row.version.hlc);
        assert_int_equal(rows[i].version.writer, message.row.version.writer);
        assert_int_equal(rows[i].expiry_ms, message.row.expiry_ms);
        assert_slice(message.row.key, "key");
        assert_slice(message.row.value, i == 0 ? "v" : "");
        answer_all(bench, RF_STORE_STORED);
        store_works(bench);
    }
    rows[0].version.writer = 7;
    keep(bench, TARGET, &rows[0], 0);
    keep(bench, OTHER, &rows[0], 60000);
    (void)wait_for_writes(bench);
    assert_int_equal(1, bench->n_sent);
    assert_int_equal(OTHER, bench->sent[0].to);
    store_works(bench);
    assert_int_equal(1, count_kept(bench));
    answer_all(bench, RF_STORE_STORED);
    store_works(bench);
    assert_int_equal(1, rf_control_stats(bench->control).hints_expired);
    assert_int_equal(4, rf_control_stats(bench->control).hints_replayed);
}

/* A dead target gets no hints, and gets them at once when it returns (S42, S122, S130). Method: the target
 * dies, an hour passes, and it returns. */
static void returned_targets_get_their_hints(void **state)
{
    struct bench         *bench = *state;
    struct rf_node_entry *entry = rf_members_by_node(&bench->control->members, TARGET);
    keep_many(bench, TARGET, 3);
    rf_members_set_alive(&bench->control->members, entry, false);
    for (uint32_t i = 0; i < 60; i++) {
        pass(bench, 60 * SECOND_US);
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
        store_works(bench);
    }
    assert_true(bench->n_scans >= 60);
    assert_int_equal(0, bench->n_sent);
    rf_members_set_alive(&bench->control->members, entry, true);
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    store_works(bench);
    assert_int_equal(3, bench->n_sent);
}

/* Hints for a node that has left for good are removed at once, not when they expire. */
static void hints_go_with_their_target(void **state)
{
    struct bench *bench = *state;
    keep_many(bench, TARGET, 3);
    bench->control->maps.map.members[1].state = RF_MEMBER_LEFT;
    for (uint32_t i = 0; i < 10 && count_kept(bench) != 0; i++) {
        pass(bench, SECOND_US);
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
        store_works(bench);
    }
    assert_int_equal(0, count_kept(bench));
    assert_int_equal(0, bench->n_sent);
}

/* A target that returns while hints of others are under way does not wait for the next walk (S42). Method: an
 * hour between walks. The test tries both targets, because the current walk may still reach the later one. */
static void returned_during_a_walk(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 2; i++) {
        uint64_t              dead = i == 0 ? TARGET : OTHER;
        struct rf_node_entry *entry = rf_members_by_node(&bench->control->members, dead);
        keep_many(bench, TARGET, 1);
        keep_many(bench, OTHER, 1);
        rf_members_set_alive(&bench->control->members, entry, false);
        (void)wait_for_writes(bench);
        assert_int_equal(1, bench->n_sent);
        assert_int_not_equal(dead, bench->sent[0].to);
        bench->control->config.hint_interval_us = 3600 * SECOND_US;
        rf_members_set_alive(&bench->control->members, entry, true);
        answer_all(bench, RF_STORE_STORED);
        assert_true(wait_for_writes(bench) < SECOND_US);
        assert_int_equal(dead, bench->sent[0].to);
        answer_all(bench, RF_STORE_STORED);
        store_works(bench);
    }
}

/* A target that cannot use one table gets the hints of the others at once (S42), and those of that table are tried again
 * in each walk. */
static void a_refused_table_blocks_no_other(void **state)
{
    struct bench *bench = *state;
    uint32_t      n_refused = 0, n_stored = 0;
    keep_many_in(bench, TABLE, TARGET, 2 * RF_HANDOFF_WINDOW + 1);
    keep_many_in(bench, TABLE + 1, TARGET, 5);
    uint64_t from_us = bench->now.mono_us;
    while (n_stored != 5) {
        (void)wait_for_writes(bench);
        while (bench->n_sent != 0) {
            bool usable = first_sent(bench).table == TABLE + 1;
            n_stored += usable;
            n_refused += !usable;
            answer_as(bench, TARGET, usable ? RF_STORE_STORED : RF_STORE_FAILED);
            forget_first(bench);
        }
        store_works(bench);
    }
    assert_true(bench->now.mono_us - from_us < SECOND_US);
    assert_int_equal(RF_HANDOFF_WINDOW, n_refused);
    (void)wait_for_writes(bench);
    answer_all(bench, RF_STORE_STORED);
    store_works(bench);
    assert_int_equal(RF_HANDOFF_WINDOW + 1, count_kept(bench));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(slow_receivers_rest, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_walk_rests_between_tombstones, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_the_target_acknowledges, set_up, tear_down),
        cmocka_unit_test_setup_teardown(newer_hints_stay, set_up, tear_down),
        cmocka_unit_test_setup_teardown(failing_targets_rest_longer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_wrong_clock_drops_no_hints, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rows_arrive_as_they_were, set_up, tear_down),
        cmocka_unit_test_setup_teardown(returned_targets_get_their_hints, set_up, tear_down),
        cmocka_unit_test_setup_teardown(hints_go_with_their_target, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_refused_table_blocks_no_other, set_up, tear_down),
        cmocka_unit_test_setup_teardown(returned_during_a_walk, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("handoff", tests, NULL, NULL);
}
