/* Writes and strong reads of tables with siblings (D23, S159). Method: three machines with model stores, each an owner
 * of the key. Values are single letters; what a row or answer holds is compared as a text of them. The schedules are
 * those that go wrong without one of the rules for siblings in core/shard/README.md. */
#include "trio_util.h"

#include "format/codec.h"
#include "format/set.h"

static int set_up(void **state)
{
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = true;
    return set_up_table(state, &table);
}

static int set_up_all(void **state)
{
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = true;
    table.side[0].write_quorum = 3;
    return set_up_table(state, &table);
}

static int set_up_two(void **state)
{
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = true;
    table.side[0].copies = 2;
    return set_up_table(state, &table);
}

/* Values count, as those of counters do. */
static int set_up_counts(void **state)
{
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = table.performs_once = true;
    return set_up_table(state, &table);
}

/* Versions are too old to be stored after a second (rule A4 of core/control/repair/README.md). */
static int set_up_short(void **state)
{
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = true;
    table.tombstone_grace_ms = 1000;
    return set_up_table(state, &table);
}

/* ---- Clients -------------------------------------------------------------------------------- */

struct seen {
    uint8_t bytes[512]; /* a context */
    size_t  size;
};

static const struct seen nothing;

/* @param value NULL: a delete. @param key number of the idempotency key, or 0. */
static void write_as(struct bench *bench, uint32_t node, const char *value, const struct seen *seen,
                     uint8_t key)
{
    struct rf_buf bytes = {0};
    size_t        size = value == NULL ? 0 : strlen(value);
    rf_buf_append_str(&bytes, "key");
    rf_buf_append(&bytes, value == NULL ? "" : value, size);
    rf_buf_append(&bytes, seen->bytes, seen->size);
    struct rf_blob *blob = rf_blob_copy(rf_buf_slice(&bytes));
    rf_buf_fini(&bytes);
    struct rf_event event = {
        .kind = RF_EV_CLIENT,
        .as.client = {.kind = value == NULL ? RF_CLIENT_DELETE : RF_CLIENT_PUT,
                      .table = TABLE,
                      .client = ++bench->client,
                      .versioning = key != 0 ? RF_BY_KEY : RF_BY_COORDINATOR,
                      .idem = {.hash = {key}, .body = {value == NULL ? 0 : (uint8_t)value[0]}},
                      .row = {.key = rf_slice(blob->data, 3),
                              .value = rf_slice(blob->data + 3, size),
                              .blob = blob},
                      .context = rf_slice(blob->data + 3 + size, seen->size)}};
    put_event(bench, node, node, &event);
}

static const struct rf_reply *only_reply(struct bench *bench)
{
    uint32_t before = bench->n_replies;
    run(bench);
    assert_int_equal(before + 1, bench->n_replies);
    return &bench->replies[before % 16];
}

static const struct rf_reply *put(struct bench *bench, uint32_t node, const char *value,
                                  const struct seen *seen)
{
    write_as(bench, node, value, seen, 0);
    const struct rf_reply *reply = only_reply(bench);
    assert_int_equal(RF_OK, reply->rc);
    return reply;
}

static void get_later(struct bench *bench, uint32_t node)
{
    struct rf_blob *blob = rf_blob_copy(rf_slice_str("key"));
    struct rf_event event = {.kind = RF_EV_CLIENT,
                             .as.client = {.kind = RF_CLIENT_GET,
                                           .strong = true,
                                           .table = TABLE,
                                           .client = ++bench->client,
                                           .row = {.key = rf_slice(blob->data, 3), .blob = blob}}};
    put_event(bench, node, node, &event);
    run(bench);
}

static const struct rf_reply *get(struct bench *bench, uint32_t node)
{
    uint32_t before = bench->n_replies;
    get_later(bench, node);
    assert_int_equal(before + 1, bench->n_replies);
    return &bench->replies[before % 16];
}

static struct seen seen_in(const struct rf_reply *reply)
{
    struct rf_buf context = {0};
    struct seen   seen = {0};
    rf_set_context(&reply->row, &context);
    assert_true(context.size <= sizeof(seen.bytes));
    memcpy(seen.bytes, context.data, context.size);
    seen.size = context.size;
    rf_buf_fini(&context);
    return seen;
}

/* The letters of all values in alphabetical order. */
static const char *letters(const struct rf_row *row)
{
    static char   text[27];
    uint32_t      found = 0;
    size_t        n = 0;
    struct rf_set set = {0};
    if (row != NULL) {
        assert_rc_ok(rf_set_open(row, &set));
    }
    for (uint32_t i = 0; i < set.n_values; i++) {
        found |= 1u << (rf_set_value_at(&set, i).bytes.data[0] - 'a');
    }
    for (uint32_t i = 0; i < 26; i++) {
        text[n] = (char)('a' + i);
        n += found >> i & 1;
    }
    text[n] = 0;
    return text;
}

static void assert_all_hold(struct bench *bench, const char *wanted)
{
    for (uint32_t node = 0; node < NODES; node++) {
        assert_string_equal(wanted, letters(row_on(bench, node)));
        assert_true(rf_slice_eq(row_on(bench, 0)->value, row_on(bench, node)->value));
    }
}

/* ---- Messages that are lost ------------------------------------------------------------------ */

static bool is_write(const struct delivery *one)
{
    return one->event.as.message.kind == RF_MSG_WRITE;
}

static bool is_update(const struct delivery *one)
{
    return one->event.as.message.kind == RF_MSG_UPDATE;
}

static bool is_update_ack(const struct delivery *one)
{
    return one->event.as.message.kind == RF_MSG_UPDATE_ACK;
}

/* The node loses what is not durable, and begins a new life. */
static void restart_store(struct bench *bench, uint32_t node, uint64_t id)
{
    struct rf_rng rng = {id};
    rf_model_crash(bench->stores[node], &rng);
    rf_model_begin(bench->stores[node], id);
}

/* ---- What a write replaces ------------------------------------------------------------------- */

/* Writers that have seen nothing replace nothing, also at one owner. A writer with a context replaces what it has
 * seen. The answer shows what is left. */
static void writes_replace_what_they_have_seen(void **state)
{
    struct bench *bench = *state;
    assert_string_equal("a", letters(&put(bench, 0, "a", &nothing)->row));
    assert_string_equal("ab", letters(&put(bench, 0, "b", &nothing)->row));
    struct seen both = seen_in(get(bench, 1));
    assert_string_equal("abc", letters(&put(bench, 2, "c", &nothing)->row));
    assert_string_equal("cd", letters(&put(bench, 1, "d", &both)->row));
    assert_all_hold(bench, "cd");
    assert_string_equal("cd", letters(&get(bench, 0)->row));
}

/* An owner that has missed the rows of a restore would report the wrong siblings, so it performs a write only if no other owner can.
 * Each owner is unfilled in turn, since the first one on the ring performs writes with an idempotency key. */
static void unfilled_owners_perform_last(void **state)
{
    struct bench   *bench = *state;
    struct rf_blob *unfilled = bench->view->tables[0].unfilled = rf_blob_new(8);
    for (uint8_t turn = 0; turn < 2 * NODES; turn++) {
        uint32_t node = turn % NODES;
        rf_store_le(unfilled->data, test_node_id(node), 8);
        write_as(bench, node, "a", &nothing, turn < NODES ? 0 : turn);
        const struct rf_reply *reply = only_reply(bench);
        assert_int_equal(RF_OK, reply->rc);
        assert_int_not_equal(node + 1, reply->dot.writer); /* the id of its store */
    }
    bench->view->tables[0].unfilled = rf_blob_new(8 * NODES);
    rf_blob_drop(unfilled);
    for (uint32_t node = 0; node < NODES; node++) {
        rf_store_le(bench->view->tables[0].unfilled->data + 8 * node, test_node_id(node), 8);
    }
    write_as(bench, 0, "b", &nothing, 9);
    assert_int_equal(RF_OK, only_reply(bench)->rc);
    assert_int_equal(1, put(bench, 0, "c", &nothing)->dot.writer);
}

/* The error names the cause if all owners have lost rows of the key. */
static void owners_with_losses_refuse(void **state)
{
    struct bench *bench = *state;
    bench->verdict = RF_STORE_CANNOT_SAY;
    write_as(bench, 0, "a", &nothing, 0);
    const struct rf_reply *reply = only_reply(bench);
    assert_int_equal(RF_REPLICAS_REBUILDING, reply->rc);
    assert_false(reply->outcome_unknown);
}

/* A client that saw only one of two siblings replaces only that one, although the owner that performs the write has
 * both, and the other one is older. */
static void unseen_siblings_stay(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_write;
    write_as(bench, 0, "a", &nothing, 0);
    run(bench);
    write_as(bench, 1, "b", &nothing, 0);
    run(bench);
    struct rf_buf context = {0};
    struct seen   seen = {0};
    rf_set_context(row_on(bench, 1), &context);
    memcpy(seen.bytes, context.data, context.size);
    seen.size = context.size;
    rf_buf_fini(&context);
    deliver_kept(bench);
    assert_all_hold(bench, "ab");
    assert_string_equal("ac", letters(&put(bench, 0, "c", &seen)->row));
    assert_all_hold(bench, "ac");
}

/* An owner loses a value that the others have got from it. Its next value has another name than the lost one, so
 * both are there at the end. */
static void values_of_a_lost_log_stay(void **state)
{
    struct bench *bench = *state;
    put(bench, 0, "a", &nothing);
    rf_model_free(bench->stores[0]);
    bench->stores[0] = rf_model_new(&(struct rf_model_config){0});
    rf_model_begin(bench->stores[0], 77);
    write_as(bench, 0, "b", &nothing, 0);
    assert_int_equal(RF_OK, only_reply(bench)->rc);
    assert_string_equal("ab", letters(&get(bench, 0)->row));
    assert_all_hold(bench, "ab");
}

/* ---- Deletes --------------------------------------------------------------------------------- */

/* A delete with a context removes what that has seen; one without removes all that was acknowledged, also what the
 * owner that performs it has missed. */
static void deletes(void **state)
{
    struct bench *bench = *state;
    put(bench, 0, "a", &nothing);
    struct seen seen = seen_in(get(bench, 0));
    put(bench, 1, "b", &nothing);
    assert_string_equal("b", letters(&put(bench, 2, NULL, &seen)->row));
    bench->down[0] = true;
    put(bench, 1, "c", &nothing);
    bench->down[0] = false;
    assert_string_equal("b", letters(row_on(bench, 0)));
    assert_string_equal("", letters(&put(bench, 0, NULL, &nothing)->row));
    const struct rf_reply *reply = get(bench, 2);
    assert_int_equal(RF_ITEM_NOT_FOUND, reply->rc);
    assert_string_equal("", letters(row_on(bench, 1)));
}

/* Without enough owners a delete without a context cannot find everything, and is refused as not applied. */
static void blind_deletes_need_a_quorum(void **state)
{
    struct bench *bench = *state;
    put(bench, 0, "a", &nothing);
    bench->down[1] = bench->down[2] = true;
    write_as(bench, 0, NULL, &nothing, 0);
    run(bench);
    link_breaks(bench, 0, 1);
    link_breaks(bench, 0, 2);
    run(bench);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_QUORUM_UNAVAILABLE, bench->replies[1].rc);
    assert_false(bench->replies[1].outcome_unknown);
    assert_string_equal("a", letters(row_on(bench, 0)));
}

/* D23: all owners must acknowledge a write, and one does not. A strong read shows it all the same. A delete without a context that
 * begins after that removes it, although the owner that performs the delete has never had the value. */
static void blind_deletes_remove_what_was_shown(void **state)
{
    struct bench *bench = *state;
    bench->down[0] = true;
    write_as(bench, 1, "a", &nothing, 0);
    run(bench);
    link_breaks(bench, 1, 0);
    run(bench);
    assert_true(bench->replies[0].outcome_unknown);
    assert_string_equal("a", letters(&get(bench, 2)->row));
    bench->down[0] = false;
    assert_string_equal("", letters(&put(bench, 0, NULL, &nothing)->row));
    assert_int_equal(RF_ITEM_NOT_FOUND, get(bench, 2)->rc);
}

/* D9: one of two owners has a value that was not acknowledged. A strong read shows it only when both have it: else it could be lost
 * with one disk. Method: messages with rows are lost, and then no more. */
static void what_is_shown_is_on_two_owners(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_write;
    write_as(bench, 0, "a", &nothing, 0);
    run(bench);
    pass(bench, 2100);
    assert_true(bench->replies[0].outcome_unknown);
    uint32_t holder = row_on(bench, 0) != NULL ? 0 : row_on(bench, 1) != NULL ? 1 : 2;
    get_later(bench, holder);
    pass(bench, 2100);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->replies[1].rc);
    bench->lost = NULL;
    assert_string_equal("a", letters(&get(bench, holder)->row));
    uint32_t holders = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        holders += row_on(bench, node) != NULL;
    }
    assert_int_equal(2, holders);
}

/* D17: a write is repeated after its value was deleted, and all owners have forgotten the delete. It counts as performed. */
static void a_forgotten_write_is_not_repeated(void **state)
{
    struct bench *bench = *state;
    bench->verdict = RF_STORE_SEEN;
    for (uint32_t node = 0; node < NODES; node++) {
        write_as(bench, node, "a", &nothing, 7);
        const struct rf_reply *reply = only_reply(bench);
        assert_int_equal(RF_OK, reply->rc);
        assert_true(reply->replayed);
        assert_string_equal("", letters(&reply->row));
    }
    assert_null(row_on(bench, 0));
}

/* ---- Who performs a write -------------------------------------------------------------------- */

/* An owner that refuses has stored nothing, so that another one performs the write. */
static void a_full_owner_is_passed_over(void **state)
{
    struct bench *bench = *state;
    rf_model_set_full(bench->stores[0], true);
    write_as(bench, 0, "a", &nothing, 0);
    assert_int_equal(RF_OK, only_reply(bench)->rc);
    assert_string_equal("a", letters(row_on(bench, 1)));
    assert_string_equal("a", letters(row_on(bench, 2)));
}

/* When the owner may have performed the write, no other one is asked: the value would be there twice. Method: the
 * request or its answer is lost. */
static void no_second_owner_after_an_unknown_outcome(void **state)
{
    struct bench *bench = *state;
    rf_model_set_full(bench->stores[0], true);
    for (uint32_t i = 0; i < 2; i++) {
        bench->lost = i == 0 ? is_update : is_update_ack;
        write_as(bench, 0, i == 0 ? "a" : "b", &nothing, 0);
        run(bench);
        pass(bench, 2100);
        assert_int_equal(i + 1, bench->n_replies);
        assert_int_equal(RF_REPLICA_TIMEOUT, bench->replies[i].rc);
        assert_true(bench->replies[i].outcome_unknown);
        assert_int_equal(i + 1, bench->n_kept);
    }
}

/* The owner that performed the write has it, also when all owners refuse to store it afterwards. Method: the owner's answer
 * comes so late that the version is too old. */
static void a_performed_write_may_be_stored(void **state)
{
    struct bench *bench = *state;
    rf_model_set_full(bench->stores[0], true);
    bench->lost = is_update_ack;
    write_as(bench, 0, "a", &nothing, 0);
    run(bench);
    pass(bench, 1500);
    assert_int_equal(1, bench->n_kept);
    deliver_kept(bench);
    assert_int_equal(1, bench->n_replies);
    assert_int_not_equal(RF_OK, bench->replies[0].rc);
    assert_true(bench->replies[0].outcome_unknown);
}

/* All requests with one idempotency key are one value, which a later write may have replaced; another content is
 * refused (D17). */
static void repeated_writes(void **state)
{
    struct bench *bench = *state;
    write_as(bench, 0, "a", &nothing, 9);
    struct rf_version dot = only_reply(bench)->dot;
    struct seen       seen = seen_in(&bench->replies[0]);
    write_as(bench, 1, "a", &nothing, 9);
    const struct rf_reply *again = only_reply(bench);
    assert_true(again->rc == RF_OK && again->replayed);
    assert_true(rf_ballot_compare(dot, again->dot) == 0);
    assert_all_hold(bench, "a");
    put(bench, 2, "b", &seen);
    write_as(bench, 2, "a", &nothing, 9);
    assert_int_equal(RF_OK, only_reply(bench)->rc);
    assert_all_hold(bench, "b");
    write_as(bench, 0, "c", &nothing, 9);
    const struct rf_reply *other = only_reply(bench);
    assert_int_equal(RF_IDEMPOTENCY_CONFLICT, other->rc);
    assert_false(other->outcome_unknown);
    assert_all_hold(bench, "b");
}

/* Requests with one idempotency key that come through all nodes at the same time are one value (D17). Method: raw sets are
 * counted, since readers get equal values once. */
static void simultaneous_tries(void **state)
{
    struct bench *bench = *state;
    struct rf_set set;
    for (uint32_t node = 0; node < NODES; node++) {
        write_as(bench, node, "a", &nothing, 9);
    }
    run(bench);
    pass(bench, 500);
    assert_int_equal(NODES, bench->n_replies);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_int_equal(RF_OK, bench->replies[node].rc);
        assert_true(rf_ballot_compare(bench->replies[0].dot, bench->replies[node].dot) == 0);
        assert_rc_ok(rf_set_open(row_on(bench, node), &set));
        assert_int_equal(1, set.n_values);
    }
}

/* ---- Values that count ----------------------------------------------------------------------- */

/* Does the message bring what an owner has performed to another node? */
static bool is_result(const struct delivery *one)
{
    return is_update_ack(one) || (is_write(one) && one->event.as.message.mode < RF_WRITE_PREPARE);
}

/* Only one owner has performed the write, and is gone. Nobody else performs it again, or a counter would count it twice
 * (D17): the client learns that the outcome is unknown, until that owner is back. */
static void a_counter_waits_for_its_performer(void **state)
{
    struct bench *bench = *state;
    uint32_t      performer = 0;
    bench->lost = is_result;
    write_as(bench, 0, "a", &nothing, 9);
    run(bench);
    pass(bench, 2100);
    while (row_on(bench, performer) == NULL) {
        performer++;
        assert_true(performer < NODES);
    }
    bench->lost = NULL;
    bench->down[performer] = true;
    write_as(bench, (performer + 1) % NODES, "a", &nothing, 9);
    run(bench);
    pass(bench, 2100);
    assert_int_equal(2, bench->n_replies);
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(RF_REPLICA_TIMEOUT, bench->replies[i].rc);
        assert_true(bench->replies[i].outcome_unknown);
    }
    assert_null(row_on(bench, (performer + 1) % NODES));
    assert_null(row_on(bench, (performer + 2) % NODES));
    bench->down[performer] = false;
    write_as(bench, (performer + 2) % NODES, "a", &nothing, 9);
    const struct rf_reply *reply = only_reply(bench);
    assert_true(reply->rc == RF_OK && reply->replayed);
    struct rf_set set;
    assert_rc_ok(rf_set_open(row_on(bench, performer), &set));
    assert_int_equal(1, set.n_values);
}

/* The performer of a write stays a member and owns nothing any more, while the row is still on its way to the others. A retry arrives. */
static void retry_after_performer_gave_way(struct bench *bench)
{
    struct rf_member members[NODES];
    struct rf_ring  *ring = NULL;
    struct rf_view  *before = bench->view;
    struct rf_table  table = test_table(TABLE);
    table.keeps_siblings = table.performs_once = true;
    table.side[0].copies = NODES - 1;
    bench->lost = is_result;
    write_as(bench, 0, "a", &nothing, 9);
    run(bench);
    for (uint32_t node = 0; node < NODES; node++) {
        members[node] = before->ring->members[rf_ring_by_node(before->ring, test_node_id(node))];
        members[node].vnodes = row_on(bench, node) == NULL ? members[node].vnodes : 0;
    }
    assert_rc_ok(rf_ring_build(members, NODES, before->ring->seed, &ring));
    assert_rc_ok(rf_view_build(ring, 0, &table, 1, NULL, &bench->view));
    for (uint32_t node = 0; node < NODES; node++) {
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench->view};
        step(bench, node, &event);
    }
    rf_ring_drop(ring);
    rf_view_drop(before);
    bench->lost = NULL;
    write_as(bench, 1, "a", &nothing, 9);
    run(bench);
    pass(bench, 100);
    assert_int_equal(0, bench->n_replies);
}

static void a_retry_waits_for_the_row_of_a_former_performer(void **state)
{
    struct bench *bench = *state;
    retry_after_performer_gave_way(bench);
    deliver_kept(bench);
    pass(bench, 300);
    assert_int_equal(2, bench->n_replies);
    assert_true(bench->replies[1].rc == RF_OK && bench->replies[1].replayed);
    assert_string_equal("a", letters(&bench->replies[1].row));
}

static uint32_t n_recalls;

static bool count_recalls(const struct delivery *one)
{
    n_recalls += one->event.as.message.mode == RF_WRITE_RECALL;
    return false;
}

static void a_retry_stays_unknown_if_that_row_never_comes(void **state)
{
    struct bench *bench = *state;
    retry_after_performer_gave_way(bench);
    bench->lost = count_recalls;
    pass(bench, 2100);
    assert_in_range(n_recalls, 1, 20);
    assert_int_equal(2, bench->n_replies);
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(RF_REPLICA_TIMEOUT, bench->replies[i].rc);
        assert_true(bench->replies[i].outcome_unknown);
    }
}

static bool is_recall_or_update(const struct delivery *one)
{
    return one->event.as.message.mode == RF_WRITE_RECALL ||
           one->event.as.message.kind == RF_MSG_UPDATE;
}

/* After the agreement, a first try through an owner sends nothing but the new row. */
static void an_owner_performs_its_first_tries_itself(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_recall_or_update;
    for (uint8_t node = 0; node < NODES; node++) {
        write_as(bench, node, "a", &nothing, node + 1);
        assert_int_equal(RF_OK, only_reply(bench)->rc);
    }
    assert_int_equal(0, bench->n_kept);
}

/* When W owners have the change, it needs no answer of the one that performed it. */
static void an_acknowledged_change_needs_no_performer(void **state)
{
    struct bench *bench = *state;
    write_as(bench, 0, "a", &nothing, 9);
    assert_int_equal(RF_OK, only_reply(bench)->rc);
    for (uint32_t node = 0; node < NODES; node++) {
        bench->down[node] = true;
        write_as(bench, (node + 1) % NODES, "a", &nothing, 9);
        const struct rf_reply *again = only_reply(bench);
        assert_true(again->rc == RF_OK && again->replayed);
        bench->down[node] = false;
    }
}

/* ---- Owners that do not answer --------------------------------------------------------------- */

/* With an idempotency key all owners are asked first; a frozen one delays the write by an eighth of the time limit. */
static void a_frozen_owner_is_not_waited_for(void **state)
{
    struct bench *bench = *state;
    bench->down[0] = true;
    write_as(bench, 1, "a", &nothing, 9);
    run(bench);
    assert_int_equal(0, bench->n_replies);
    pass(bench, 300);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
}

/* A node that missed the write, and whose clock is behind, does not store it again. */
static void a_slow_clock_repeats_nothing(void **state)
{
    struct bench *bench = *state;
    bench->down[2] = true;
    write_as(bench, 0, "a", &nothing, 9);
    run(bench);
    pass(bench, 300);
    assert_int_equal(1, bench->n_replies);
    struct rf_version dot = bench->replies[0].dot;
    bench->down[2] = false;
    bench->now.wall_ms -= 200;
    write_as(bench, 2, "a", &nothing, 9);
    const struct rf_reply *again = only_reply(bench);
    assert_true(again->rc == RF_OK && again->replayed);
    assert_true(rf_ballot_compare(dot, again->dot) == 0);
    assert_all_hold(bench, "a");
}

/* The only owner that may perform the change of a counter has no room for a moment, because its memtables wait for the disk. The
 * write waits, and no other owner is asked. */
static void a_busy_performer_is_waited_for(void **state)
{
    struct bench *bench = *state;
    bench->verdict = RF_STORE_FAILED;
    write_as(bench, 0, "a", &nothing, 7);
    run(bench);
    pass(bench, 100);
    assert_int_equal(0, bench->n_replies);
    bench->verdict = RF_STORE_STORED;
    pass(bench, 200);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_all_hold(bench, "a");
}

/* An owner that has room again after more than half of the time limit performs the write. When it has none until the end, the
 * client learns that, and no timeout is counted: the owner has answered each time. */
static void a_busy_performer_is_asked_until_the_end(void **state)
{
    struct bench *bench = *state;
    bench->verdict = RF_STORE_BUSY;
    write_as(bench, 0, "a", &nothing, 7);
    pass(bench, 1100);
    bench->verdict = RF_STORE_STORED;
    pass(bench, 300);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    bench->verdict = RF_STORE_BUSY;
    write_as(bench, 0, "b", &nothing, 8);
    pass(bench, 2100);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OVERLOADED, bench->replies[1].rc);
    assert_int_equal(0, rf_shard_stats(bench->shards[0]).timeouts);
}

/* D17: one owner has performed the write, and its answer was lost. A further request with the idempotency key fails, because owners
 * are busy: that one, or the others while it is gone. Its client must not believe that the write was not applied, and send
 * it with a new key. */
static void a_performed_write_is_never_reported_as_not_applied(void **state)
{
    struct bench *bench = *state;
    uint32_t      performer = 0;
    bench->lost = is_result;
    write_as(bench, 0, "a", &nothing, 9);
    run(bench);
    pass(bench, 2100);
    while (row_on(bench, performer) == NULL) {
        performer++;
        assert_true(performer < NODES);
    }
    bench->lost = NULL;
    bench->verdict = RF_STORE_BUSY;
    for (uint32_t i = 1; i <= 2; i++) {
        write_as(bench, (performer + 1) % NODES, "a", &nothing, 9);
        pass(bench, 2100);
        assert_int_equal(i + 1, bench->n_replies);
        assert_int_equal(RF_OVERLOADED, bench->replies[i].rc);
        assert_true(bench->replies[i].outcome_unknown);
        bench->down[performer] = true;
        struct rf_event dead = {.kind = RF_EV_ALIVE,
                                .as.peer = {.node = test_node_id(performer), .up = false}};
        step(bench, (performer + 1) % NODES, &dead);
    }
}

static void storage_becomes(struct bench *bench, uint32_t node, enum rf_storage_state storage)
{
    struct rf_event event = {.kind = RF_EV_STORAGE,
                             .as.peer = {.node = test_node_id(node), .storage = storage}};
    step(bench, node, &event);
}

/* Node 0 coordinates a write, and waits for the last node, which is busy. No other one may perform the write: the plugin must see all
 * values, and the last node was chosen to get them. */
static void wait_for_last(struct bench *bench)
{
    uint32_t before = bench->n_replies;
    storage_becomes(bench, 0, RF_STORAGE_FULL);
    link_breaks(bench, 0, 1);
    bench->verdict = RF_STORE_NEEDS_ALL;
    bench->busy[NODES - 1] = true;
    write_as(bench, 0, "b", &nothing, 0);
    run(bench);
    assert_int_equal(before, bench->n_replies);
}

/* The busy owner fails while the request rests. Nothing is sent to it any more, so the client learns at once that the write was not
 * applied. */
static void a_busy_owner_that_fails_is_not_asked(void **state)
{
    struct bench *bench = *state;
    put(bench, 1, "a", &nothing);
    wait_for_last(bench);
    bench->down[NODES - 1] = true;
    link_breaks(bench, 0, NODES - 1);
    pass(bench, 20);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OVERLOADED, bench->replies[1].rc);
    assert_false(bench->replies[1].outcome_unknown);
}

/* The other nodes get a map without the last one, which answers nothing from now on. */
static void last_leaves(struct bench *bench)
{
    struct rf_view *before = bench->view;
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = true;
    bench->down[NODES - 1] = true;
    bench->view = test_view(NODES - 1, &table, 1);
    for (uint32_t node = 0; node < NODES - 1; node++) {
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench->view};
        step(bench, node, &event);
    }
    rf_view_drop(before);
}

/* The busy owner, which lacks a value, leaves the cluster while the request rests. The request starts again with the other owners. */
static void a_busy_owner_that_leaves_is_replaced(void **state)
{
    struct bench *bench = *state;
    bench->down[NODES - 1] = true;
    put(bench, 1, "a", &nothing);
    bench->down[NODES - 1] = false;
    wait_for_last(bench);
    last_leaves(bench);
    storage_becomes(bench, 0, RF_STORAGE_OK);
    pass(bench, 100);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_string_equal("ab", letters(row_on(bench, 0)));
    assert_string_equal("ab", letters(row_on(bench, 1)));
}

/* An owner leaves the cluster while it is given the values that the plugin must see. Nothing is performed yet, so the request starts
 * again with the other owners. */
static void an_owner_that_leaves_before_it_performs_is_replaced(void **state)
{
    struct bench *bench = *state;
    bench->down[NODES - 1] = true;
    put(bench, 1, "a", &nothing);
    bench->down[NODES - 1] = false;
    storage_becomes(bench, 0, RF_STORAGE_FULL);
    link_breaks(bench, 0, 1);
    bench->verdict = RF_STORE_NEEDS_ALL;
    bench->lost = is_write;
    write_as(bench, 0, "b", &nothing, 0);
    run(bench);
    assert_int_equal(1, bench->n_kept);
    assert_int_equal(NODES - 1, bench->kept[0].to);
    bench->lost = NULL;
    storage_becomes(bench, 0, RF_STORAGE_OK);
    last_leaves(bench);
    pass(bench, 100);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_string_equal("ab", letters(row_on(bench, 0)));
    assert_string_equal("ab", letters(row_on(bench, 1)));
}

/* An owner performs a write, and leaves the cluster before its answer arrives. Only it knows the outcome, so the request waits for
 * that answer, and takes it although the sender is no member any more. */
static void a_performer_that_leaves_is_still_heard(void **state)
{
    struct bench *bench = *state;
    storage_becomes(bench, 0, RF_STORAGE_FULL);
    link_breaks(bench, 0, 1);
    bench->lost = is_update_ack;
    write_as(bench, 0, "a", &nothing, 0);
    run(bench);
    assert_int_equal(1, bench->n_kept);
    assert_int_equal(NODES - 1, bench->kept[0].from);
    storage_becomes(bench, 0, RF_STORAGE_OK);
    last_leaves(bench);
    pass(bench, 100);
    assert_int_equal(0, bench->n_replies);
    deliver_kept(bench);
    pass(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_string_equal("a", letters(row_on(bench, 0)));
    assert_string_equal("a", letters(row_on(bench, 1)));
}

/* ---- The plugin's verdict -------------------------------------------------------------------- */

/* A write that the plugin does not accept is not applied, and no other owner is asked; where the plugin is switched
 * off, another owner is. */
static void verdicts_of_the_plugin(void **state)
{
    static const struct {
        enum rf_store_status verdict;
        enum rf_rc           rc;
    } cases[] = {{RF_STORE_TOO_MANY, RF_TOO_MANY_SIBLINGS},
                 {RF_STORE_BAD_VALUE, RF_VALUE_REFUSED},
                 {RF_STORE_PLUGIN_FAILED, RF_PLUGIN_FAILED},
                 {RF_STORE_PLUGIN_OFF, RF_PLUGIN_OFF}};
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 4; i++) {
        bench->verdict = cases[i].verdict;
        write_as(bench, 0, "a", &nothing, 0);
        const struct rf_reply *reply = only_reply(bench);
        assert_int_equal(cases[i].rc, reply->rc);
        assert_false(reply->outcome_unknown);
        assert_null(row_on(bench, 0));
    }
}

/* A plugin that must see all values gets them: the owner that performs the write has all that was acknowledged. */
static void a_plugin_sees_all_values(void **state)
{
    struct bench *bench = *state;
    bench->down[0] = true;
    put(bench, 1, "a", &nothing);
    bench->down[0] = false;
    assert_null(row_on(bench, 0));
    bench->verdict = RF_STORE_NEEDS_ALL;
    assert_string_equal("ab", letters(&put(bench, 0, "b", &nothing)->row));
    assert_all_hold(bench, "ab");
}

/* ---- Reads and stragglers -------------------------------------------------------------------- */

/* Owners that have missed different writes: a strong read shows all, and gives each what it lacks (S98, S159). */
static void strong_reads_join(void **state)
{
    struct bench *bench = *state;
    const char   *values[NODES] = {"a", "b", "c"};
    bench->lost = is_write;
    for (uint32_t node = 0; node < NODES; node++) {
        write_as(bench, node, values[node], &nothing, 0);
        run(bench);
        assert_string_equal(values[node], letters(row_on(bench, node)));
    }
    bench->lost = NULL;
    const char *shown = letters(&get(bench, 0)->row);
    assert_true(strlen(shown) >= 2);
    assert_all_hold(bench, "abc");
}

/* Owners drop expired and deleted values at different times, so their sets may differ when these are too old to be stored. A strong
 * read repairs such a set all the same, or it could never end. Method: node 2 has missed a delete, and the read needs that node. */
static void strong_reads_of_old_sets_end(void **state)
{
    struct bench *bench = *state;
    struct seen   first = seen_in(put(bench, 0, "a", &nothing));
    put(bench, 0, "b", &nothing);
    bench->down[2] = true;
    put(bench, 0, NULL, &first);
    pass(bench, 2100);
    bench->down[2] = false;
    bench->down[1] = true;
    assert_string_equal("ab", letters(row_on(bench, 2)));
    const struct rf_reply *reply = get(bench, 0);
    assert_int_equal(RF_OK, reply->rc);
    assert_string_equal("b", letters(&reply->row));
    assert_all_hold(bench, "b");
}

/* Such a repair brings no value that the owner lacks: it may have deleted that value, and have forgotten the delete. */
static void old_sets_bring_no_value(void **state)
{
    struct bench *bench = *state;
    put(bench, 0, "a", &nothing);
    bench->down[2] = true;
    put(bench, 0, "b", &nothing);
    pass(bench, 2100);
    bench->down[2] = false;
    assert_string_equal("ab", letters(&get(bench, 0)->row));
    assert_int_not_equal(0, rf_shard_stats(bench->shards[0]).read_repairs);
    assert_string_equal("a", letters(row_on(bench, 2)));
}

/* An owner that was away gets the whole set as a hint (S42). Method: the hint's row is applied to its store. */
static void hints_carry_sets(void **state)
{
    struct bench *bench = *state;
    put(bench, 0, "a", &nothing);
    bench->down[2] = true;
    put(bench, 1, "b", &nothing);
    link_breaks(bench, 1, 2);
    run(bench);
    assert_int_equal(1, stats_of(bench).hints_sent);
    bench->down[2] = false;
    restart_store(bench, 2, 55);
    assert_string_equal("a", letters(row_on(bench, 2)));
    assert_string_equal("ab", letters(&get(bench, 2)->row));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(writes_replace_what_they_have_seen),
        TEST(unseen_siblings_stay),
        TEST(unfilled_owners_perform_last),
        TEST(owners_with_losses_refuse),
        TEST(values_of_a_lost_log_stay),
        TEST(deletes),
        TEST(blind_deletes_need_a_quorum),
        TEST(a_forgotten_write_is_not_repeated),
        cmocka_unit_test_setup_teardown(blind_deletes_remove_what_was_shown, set_up_all, tear_down),
        cmocka_unit_test_setup_teardown(what_is_shown_is_on_two_owners, set_up_two, tear_down),
        TEST(a_full_owner_is_passed_over),
        TEST(no_second_owner_after_an_unknown_outcome),
        cmocka_unit_test_setup_teardown(a_performed_write_may_be_stored, set_up_short, tear_down),
        TEST(repeated_writes),
        TEST(simultaneous_tries),
        cmocka_unit_test_setup_teardown(simultaneous_tries, set_up_counts, tear_down),
        cmocka_unit_test_setup_teardown(repeated_writes, set_up_counts, tear_down),
        cmocka_unit_test_setup_teardown(a_busy_performer_is_waited_for, set_up_counts, tear_down),
        cmocka_unit_test_setup_teardown(a_busy_performer_is_asked_until_the_end, set_up_counts,
                                        tear_down),
        TEST(a_performed_write_is_never_reported_as_not_applied),
        TEST(a_busy_owner_that_fails_is_not_asked),
        TEST(a_busy_owner_that_leaves_is_replaced),
        TEST(an_owner_that_leaves_before_it_performs_is_replaced),
        TEST(a_performer_that_leaves_is_still_heard),
        cmocka_unit_test_setup_teardown(a_retry_waits_for_the_row_of_a_former_performer,
                                        set_up_counts, tear_down),
        cmocka_unit_test_setup_teardown(a_retry_stays_unknown_if_that_row_never_comes,
                                        set_up_counts, tear_down),
        cmocka_unit_test_setup_teardown(an_owner_performs_its_first_tries_itself, set_up_counts,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_counter_waits_for_its_performer, set_up_counts,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_acknowledged_change_needs_no_performer, set_up_counts,
                                        tear_down),
        TEST(a_frozen_owner_is_not_waited_for),
        TEST(a_slow_clock_repeats_nothing),
        TEST(verdicts_of_the_plugin),
        TEST(a_plugin_sees_all_values),
        TEST(strong_reads_join),
        cmocka_unit_test_setup_teardown(strong_reads_of_old_sets_end, set_up_short, tear_down),
        cmocka_unit_test_setup_teardown(old_sets_bring_no_value, set_up_short, tear_down),
        TEST(hints_carry_sets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
