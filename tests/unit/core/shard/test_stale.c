/* Rows that reach a replica later than tombstone_grace after their version: rule A4 of core/control/repair/README.md. The tombstone of
 * a newer delete may be purged by then, and the row would bring the deleted item back. */
#include "shard_util.h"

#define TABLE 99u      /* tombstone_grace: 10 s */
#define KEPT_TABLE 98u /* its tombstones stay for ever */
#define GRACE_MS 10000u
#define NOW_MS 1000000u

struct bench {
    struct rf_shard  *shard;
    struct rf_view   *view;
    uint64_t          wall_ms;
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects;
};

static void drop_rows(const struct bench *bench)
{
    for (uint32_t i = 0; i < bench->effects.n; i++) {
        const struct rf_effect *effect = &bench->list[i];
        rf_blob_drop(effect->kind == RF_FX_STORE   ? rf_store_op_blob(&effect->as.store)
                     : effect->kind == RF_FX_REPLY ? effect->as.reply.row.blob
                                                   : effect->as.message.row.blob);
    }
}

static void step(struct bench *bench, struct rf_event event)
{
    event.now = (struct rf_time){.mono_us = 5000000, .wall_ms = bench->wall_ms};
    bench->effects = (struct rf_effects){.list = bench->list, .max = RF_EFFECTS_MIN};
    assert_rc_ok(rf_shard_step(bench->shard, &event, 1, &bench->effects));
    rf_shard_check(bench->shard);
}

/* A coordinator's request with a row that is `age_ms` old. Returns the status of the answer, or
 * RF_STORE_PROMISED when the row goes to the store instead. */
static enum rf_store_status send_row(struct bench *bench, enum rf_message_kind kind, uint8_t mode,
                                     uint64_t table, uint64_t age_ms)
{
    struct rf_row     row = {.version = {rf_hlc_make(NOW_MS - age_ms, 0), 7},
                             .key = rf_slice_str("key"),
                             .value = rf_slice_str("v")};
    struct rf_message message = {
        .kind = kind, .mode = mode, .from = test_node_id(1), .table = table};
    message.row = row;
    message.hint_target = kind == RF_MSG_HINT ? test_node_id(2) : 0;
    if (mode == RF_APPLY_COMPARE) {
        message.row.value = rf_slice(NULL, 0);
    }
    step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = message});
    assert_int_equal(1, bench->effects.n);
    drop_rows(bench);
    if (bench->list[0].kind == RF_FX_STORE) {
        return RF_STORE_PROMISED;
    }
    assert_int_equal(RF_FX_ANSWER, bench->list[0].kind);
    return (enum rf_store_status)bench->list[0].as.message.status;
}

static void start(struct bench *bench, uint64_t ceiling)
{
    struct rf_shard_config config = test_shard_config(test_node_id(0), 64);
    config.hlc_ceiling = ceiling;
    rf_shard_free(bench->shard);
    assert_rc_ok(rf_shard_new(&config, &bench->shard));
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
}

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_table     tables[] = {test_table(TABLE), test_table(KEPT_TABLE)};
    tables[0].tombstone_grace_ms = GRACE_MS;
    snprintf(tables[1].name, sizeof(tables[1].name), "kept");
    bench = (struct bench){.view = test_view(3, tables, 2), .wall_ms = NOW_MS};
    start(&bench, 0);
    *state = &bench;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *bench = *state;
    rf_shard_free(bench->shard);
    rf_view_drop(bench->view);
    return 0;
}

/* Whatever way an old row comes from a coordinator, it is not stored. The answer depends on the way: a hint counts as
 * delivered, all others are refused. A hint that this node keeps for another one is judged by that one. */
static void old_rows_are_not_stored(void **state)
{
    static const struct {
        enum rf_message_kind kind;
        uint8_t              mode;
        enum rf_store_status expected;
    } ways[] = {
        {RF_MSG_WRITE, RF_APPLY_MERGE, RF_STORE_TOO_OLD},  /* of a client's timestamp */
        {RF_MSG_WRITE, RF_APPLY_REPAIR, RF_STORE_TOO_OLD}, /* of a strong read */
        {RF_MSG_WRITE, RF_WRITE_HINTED, RF_STORE_STORED},
        {RF_MSG_HINT, 0, RF_STORE_PROMISED},
    };
    struct bench *bench = *state;
    for (uint32_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
        assert_int_equal(ways[i].expected,
                         send_row(bench, ways[i].kind, ways[i].mode, TABLE, GRACE_MS + 1));
        assert_int_equal(RF_STORE_PROMISED,
                         send_row(bench, ways[i].kind, ways[i].mode, TABLE, GRACE_MS));
        assert_int_equal(RF_STORE_PROMISED,
                         send_row(bench, ways[i].kind, ways[i].mode, KEPT_TABLE, GRACE_MS + 1));
    }
    assert_int_equal(2, rf_shard_stats(bench->shard).rows_too_old);
    assert_int_equal(1, rf_shard_stats(bench->shard).hints_too_old);
}

/* The other members agree that it is NOW_MS. */
static void confirm_time(struct bench *bench)
{
    struct rf_clock_verdict verdict = {
        .state = RF_CLOCK_RIGHT, .compared = true, .base_ms = NOW_MS - 5000};
    step(bench, (struct rf_event){.kind = RF_EV_CLOCK, .as.clock = verdict});
}

/* A replica that has purged a delete or an expired item takes it from a strong read again. Else no strong read of the key could
 * end while other replicas still have the dead row. */
static void dead_rows_are_repaired(void **state)
{
    struct bench     *bench = *state;
    struct rf_message repair = {.kind = RF_MSG_WRITE,
                                .mode = RF_APPLY_REPAIR,
                                .from = test_node_id(1),
                                .table = TABLE,
                                .row = {.version = {rf_hlc_make(NOW_MS - GRACE_MS - 1, 0), 7},
                                        .key = rf_slice_str("key"),
                                        .value = rf_slice_str("v"),
                                        .expiry_ms = NOW_MS}};
    confirm_time(bench);
    for (uint32_t i = 0; i < 2; i++) {
        step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = repair});
        assert_int_equal(RF_FX_STORE, bench->list[0].kind);
        assert_int_equal(i == 0 ? RF_ROW_MARKER : RF_ROW_TOMBSTONE,
                         bench->list[0].as.store.as.apply.row.flags);
        assert_int_equal(0, bench->list[0].as.store.as.apply.row.value.size);
        drop_rows(bench);
        repair.row.flags = RF_ROW_TOMBSTONE;
        repair.row.expiry_ms = 0;
        repair.row.value = rf_slice(NULL, 0);
    }
    assert_int_equal(0, rf_shard_stats(bench->shard).rows_too_old);
}

/* To a replica whose clock has jumped ahead, a live item looks old and expired. A marker in its place would hide it from reads and
 * backups. */
static void a_clock_that_is_ahead_makes_no_marker(void **state)
{
    struct bench     *bench = *state;
    struct rf_message repair = {.kind = RF_MSG_WRITE,
                                .mode = RF_APPLY_REPAIR,
                                .from = test_node_id(1),
                                .table = TABLE,
                                .row = {.version = {rf_hlc_make(NOW_MS, 0), 7},
                                        .key = rf_slice_str("key"),
                                        .value = rf_slice_str("v"),
                                        .expiry_ms = NOW_MS + 60000}};
    confirm_time(bench);
    bench->wall_ms = NOW_MS + 3600000;
    step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = repair});
    assert_int_equal(RF_FX_ANSWER, bench->list[0].kind);
    assert_int_equal(RF_STORE_TOO_OLD, bench->list[0].as.message.status);
}

/* A first stamp of a server that is too old is to be made again, above all that this replica has. So the row is not stored,
 * and the answer is NEWER. When a strong read has brought the row before, a reader may have seen it under this stamp: then
 * it stays, and the answer is STORED. */
static void old_stamps_are_made_again(void **state)
{
    static const uint8_t              modes[] = {RF_APPLY_REFUSE_IF_NEWER, RF_APPLY_COMPARE};
    static const uint8_t              asked[] = {RF_APPLY_REFUSE, RF_APPLY_COMPARE};
    static const enum rf_store_status found[] = {RF_STORE_ABSENT, RF_STORE_NEWER, RF_STORE_STORED};
    struct bench                     *bench = *state;
    for (uint32_t i = 0; i < 6; i++) {
        enum rf_store_status status = found[i / 2];
        assert_int_equal(RF_STORE_PROMISED,
                         send_row(bench, RF_MSG_WRITE, modes[i % 2], TABLE, GRACE_MS + 1));
        assert_int_equal(asked[i % 2], bench->list[0].as.store.as.apply.mode);
        struct rf_store_done done = {
            .kind = RF_STORE_APPLY,
            .tag = bench->list[0].as.store.tag,
            .status = status,
            .as.apply.version = {status == RF_STORE_NEWER ? rf_hlc_make(NOW_MS, 0) : 0, 9}};
        step(bench, (struct rf_event){.kind = RF_EV_STORED, .as.stored = done});
        const struct rf_message *answer = &bench->list[0].as.message;
        assert_int_equal(status == RF_STORE_STORED ? RF_STORE_STORED : RF_STORE_NEWER,
                         answer->status);
        if (status != RF_STORE_STORED) {
            uint64_t age_ms = status == RF_STORE_NEWER ? 0 : GRACE_MS + 1;
            assert_true(answer->row.version.hlc == rf_hlc_make(NOW_MS - age_ms, 0));
        }
    }
    assert_int_equal(6, rf_shard_stats(bench->shard).rows_too_old);
}

/* The age counts from the hybrid clock, which does not go back when the wall clock does: neither while the node runs
 * nor over a restart. */
static void the_clock_does_not_go_back(void **state)
{
    struct bench *bench = *state;
    uint64_t      later = rf_hlc_make(NOW_MS + 1, 0);
    bench->wall_ms = NOW_MS - 5000;
    assert_int_equal(RF_STORE_PROMISED,
                     send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, GRACE_MS));
    start(bench, later);
    assert_int_equal(RF_STORE_TOO_OLD,
                     send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, GRACE_MS));
    start(bench, 0);
    bench->wall_ms = NOW_MS;
    step(bench,
         (struct rf_event){
             .kind = RF_EV_MESSAGE,
             .as.message = {.kind = RF_MSG_READ_ACK, .from = test_node_id(1), .hlc = later}});
    bench->wall_ms = NOW_MS - 5000;
    assert_int_equal(RF_STORE_TOO_OLD,
                     send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, GRACE_MS));
}

/* All clocks were far ahead, and have been corrected. A thread that has coordinated no write since then still has that time in its hybrid
 * clock. It must accept current rows once the other nodes have confirmed the corrected time. */
static void a_corrected_clock_counts(void **state)
{
    struct bench *bench = *state;
    start(bench, rf_hlc_make(NOW_MS + 2 * GRACE_MS, 0));
    assert_int_equal(RF_STORE_TOO_OLD, send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, 0));
    confirm_time(bench);
    assert_int_equal(RF_STORE_PROMISED, send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, 0));
    assert_int_equal(RF_STORE_TOO_OLD,
                     send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, GRACE_MS + 1));
}

/* L6: after the loss of its disk a node knows no former time. When its clock is behind, the time of the other members
 * decides. */
static void a_clock_that_is_behind_does_not_count(void **state)
{
    struct bench *bench = *state;
    bench->wall_ms = NOW_MS - 500000;
    start(bench, 0);
    assert_int_equal(RF_STORE_PROMISED,
                     send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, GRACE_MS + 1));
    step(bench, (struct rf_event){.kind = RF_EV_CLOCK,
                                  .as.clock = {.state = RF_CLOCK_OFF, .ahead_ms = -500000}});
    assert_int_equal(RF_STORE_TOO_OLD,
                     send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, GRACE_MS + 1));
    assert_int_equal(RF_STORE_PROMISED,
                     send_row(bench, RF_MSG_WRITE, RF_APPLY_MERGE, TABLE, GRACE_MS));
}

/* A write with a client's timestamp that the replicas refuse for its age fails with the reason. No hint spreads it. */
static void clients_learn_the_reason(void **state)
{
    struct bench *bench = *state;
    step(bench, (struct rf_event){.kind = RF_EV_CLIENT,
                                  .as.client = {.kind = RF_CLIENT_PUT,
                                                .timestamp_ms = NOW_MS,
                                                .table = TABLE,
                                                .row = {.key = rf_slice_str("key"),
                                                        .value = rf_slice_str("v")}}});
    assert_int_equal(3, bench->effects.n);
    struct rf_effect asked[3];
    memcpy(asked, bench->list, sizeof(asked));
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_event event = {.kind = RF_EV_MESSAGE};
        if (asked[i].kind == RF_FX_STORE) {
            event.kind = RF_EV_STORED;
            event.as.stored = (struct rf_store_done){
                .kind = RF_STORE_APPLY, .tag = asked[i].as.store.tag, .status = RF_STORE_FAILED};
        } else {
            event.as.message = (struct rf_message){.kind = RF_MSG_WRITE_ACK,
                                                   .from = asked[i].node,
                                                   .request_id = asked[i].as.message.request_id,
                                                   .status = RF_STORE_TOO_OLD};
        }
        step(bench, event);
    }
    assert_int_equal(1, bench->effects.n);
    assert_int_equal(RF_FX_REPLY, bench->list[0].kind);
    assert_int_equal(RF_TIMESTAMP_TOO_OLD, bench->list[0].as.reply.rc);
    assert_int_equal(0, rf_shard_stats(bench->shard).hints_sent);
}

/* Writes a row that the other two replicas refuse: one has a newer row, and the other one finds the stamp too old. */
static void refuse_first_stamp(struct bench *bench, enum rf_store_status own)
{
    struct rf_effect asked[3];
    uint64_t         newer_by = 0;
    for (uint32_t i = 1; i < 3; i++) {
        step(bench, (struct rf_event){.kind = RF_EV_LINK,
                                      .as.peer = {.node = test_node_id(i), .up = true}});
    }
    step(bench, (struct rf_event){.kind = RF_EV_CLIENT,
                                  .as.client = {.kind = RF_CLIENT_DELETE,
                                                .table = TABLE,
                                                .row.key = rf_slice_str("key")}});
    if (bench->effects.n == 1) { /* the ceiling of the clock comes first */
        drop_rows(bench);
        step(bench, (struct rf_event){.kind = RF_EV_STORED,
                                      .as.stored = {.kind = RF_STORE_APPLY,
                                                    .tag = bench->list[0].as.store.tag,
                                                    .status = RF_STORE_STORED}});
    }
    assert_int_equal(3, bench->effects.n);
    memcpy(asked, bench->list, sizeof(asked));
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_event event = {.kind = RF_EV_MESSAGE};
        if (asked[i].kind == RF_FX_STORE) {
            assert_int_equal(RF_APPLY_REFUSE_IF_NEWER, asked[i].as.store.as.apply.mode);
            event.kind = RF_EV_STORED;
            event.as.stored = (struct rf_store_done){
                .kind = RF_STORE_APPLY, .tag = asked[i].as.store.tag, .status = own};
        } else {
            event.as.message = (struct rf_message){.kind = RF_MSG_WRITE_ACK,
                                                   .from = asked[i].node,
                                                   .request_id = asked[i].as.message.request_id,
                                                   .status = RF_STORE_NEWER,
                                                   .row.version = asked[i].as.message.row.version};
            event.as.message.row.version.hlc += newer_by++;
        }
        step(bench, event);
    }
}

/* A replica that refuses a stamp for its age has no newer row, so a strong read may still store the row there and show it. Under a
 * second stamp the write would take effect twice. That cannot happen when no replica has stored it. */
static void an_old_stamp_may_have_been_shown(void **state)
{
    struct bench *bench = *state;
    confirm_time(bench);
    refuse_first_stamp(bench, RF_STORE_STORED);
    assert_int_equal(0, rf_shard_stats(bench->shard).restamps);
    assert_int_equal(RF_FX_REPLY, bench->list[0].kind);
    assert_true(bench->list[0].as.reply.outcome_unknown);
    refuse_first_stamp(bench, RF_STORE_NEWER);
    assert_int_equal(1, rf_shard_stats(bench->shard).restamps);
}

/* A write whose timestamp is already too old is stored nowhere, also not on the owner that coordinates it: what it would bring
 * back was deleted, and perhaps forgotten since. */
static void old_timestamps_are_refused_at_once(void **state)
{
    struct bench *bench = *state;
    step(bench, (struct rf_event){.kind = RF_EV_CLIENT,
                                  .as.client = {.kind = RF_CLIENT_PUT,
                                                .timestamp_ms = NOW_MS - GRACE_MS - 1,
                                                .table = TABLE,
                                                .row = {.key = rf_slice_str("key"),
                                                        .value = rf_slice_str("v")}}});
    assert_int_equal(1, bench->effects.n);
    assert_int_equal(RF_FX_REPLY, bench->list[0].kind);
    assert_int_equal(RF_TIMESTAMP_TOO_OLD, bench->list[0].as.reply.rc);
    assert_false(bench->list[0].as.reply.outcome_unknown);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(old_rows_are_not_stored, set_up, tear_down),
        cmocka_unit_test_setup_teardown(dead_rows_are_repaired, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_clock_that_is_ahead_makes_no_marker, set_up, tear_down),
        cmocka_unit_test_setup_teardown(old_stamps_are_made_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_old_stamp_may_have_been_shown, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_clock_does_not_go_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_corrected_clock_counts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_clock_that_is_behind_does_not_count, set_up, tear_down),
        cmocka_unit_test_setup_teardown(clients_learn_the_reason, set_up, tear_down),
        cmocka_unit_test_setup_teardown(old_timestamps_are_refused_at_once, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("stale", tests, NULL, NULL);
}
