/* The coordinator with answers made by the test: which version a strong read may return (D9), and what
 * happens to a missed write (S37, S40). Five nodes; the key's replicas are three other nodes, or include this
 * one. */
#include "shard_util.h"

#include "core/shard/machine.h"

#define NODES 5u
#define TABLE 99u
#define SELF UINT64_C(0x1000)

struct bench {
    struct rf_shard *shard;
    struct rf_view  *view;
    struct rf_time   now;
    uint64_t         id;                /* id of the last message of the current request */
    uint32_t         writes[NODES + 1]; /* WRITE messages and store operations, by node */
    uint8_t          modes[NODES + 1];  /* enum rf_apply_mode of the last one */
    uint32_t         n_hints;           /* messages … */
    uint64_t         holder;            /* … and the receiver of the last one */
    uint32_t         hints[NODES + 1];  /* … and the number per node */
    uint64_t         hint_expiry_ms;    /* of the last hint that was kept here */
    uint32_t         n_refused;         /* requests of others that were refused */
    uint32_t         n_local_hints;
    uint64_t         hint_tag;
    uint32_t         n_replies;
    struct rf_reply  last;
};

/* ---- Driving the machine ------------------------------------------------------------------ */

static void take_store(struct bench *bench, const struct rf_store_op *op)
{
    if (op->table == TABLE) {
        bench->id = op->tag;
        bench->writes[1] += op->kind == RF_STORE_APPLY;
        bench->modes[1] = op->kind == RF_STORE_APPLY ? (uint8_t)op->as.apply.mode : 0;
    } else if (op->table == RF_TABLE_HINTS) {
        bench->n_local_hints++;
        bench->hint_tag = op->tag;
        bench->hint_expiry_ms = op->as.apply.row.expiry_ms;
    }
    rf_blob_drop(rf_store_op_blob(op));
}

static void take_effect(struct bench *bench, const struct rf_effect *effect)
{
    const struct rf_message *message = &effect->as.message;
    if (effect->kind == RF_FX_STORE) {
        take_store(bench, &effect->as.store);
        return;
    }
    if (effect->kind == RF_FX_REPLY) {
        bench->n_replies++;
        bench->last = effect->as.reply;
        rf_blob_drop(effect->as.reply.row.blob);
        return;
    }
    if (effect->kind == RF_FX_ANSWER) {
        assert_true(message->status == RF_STORE_FAILED || message->status == RF_STORE_DIFFERS ||
                    message->status == RF_STORE_NO_TABLE);
        bench->n_refused++;
        return;
    }
    assert_int_equal(RF_FX_SEND, effect->kind);
    bench->id = message->request_id;
    if (message->kind == RF_MSG_WRITE) {
        bench->writes[effect->node >> 12]++;
        bench->modes[effect->node >> 12] = message->mode;
    } else if (message->kind == RF_MSG_HINT) {
        bench->n_hints++;
        bench->holder = effect->node;
        bench->hints[effect->node >> 12]++;
    }
    rf_blob_drop(message->row.blob);
}

static void step(struct bench *bench, struct rf_event event)
{
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects = {.list = list, .max = RF_EFFECTS_MIN};
    event.now = bench->now;
    assert_rc_ok(rf_shard_step(bench->shard, &event, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        take_effect(bench, &list[i]);
    }
    rf_shard_check(bench->shard);
}

static void client(struct bench *bench, enum rf_client_kind kind, const char *key, uint8_t quorum)
{
    struct rf_blob *blob = rf_blob_copy(rf_slice_str(key));
    step(bench, (struct rf_event){
                    .kind = RF_EV_CLIENT,
                    .as.client = {.kind = kind,
                                  .strong = true,
                                  .quorum = quorum,
                                  .table = TABLE,
                                  .timestamp_ms = kind != RF_CLIENT_GET ? bench->now.wall_ms : 0,
                                  .row = {.key = rf_slice(blob->data, blob->size), .blob = blob}}});
    rf_blob_drop(blob);
}

static const struct rf_slot *running(const struct bench *bench)
{
    return &bench->shard->slots.list[rf_id_unpack(bench->id).index];
}

/* Replica number r of the current request. */
static uint64_t replica(const struct bench *bench, uint32_t r)
{
    return running(bench)->replicas[r].node;
}

static void answer(struct bench *bench, uint64_t node, bool write, enum rf_store_status status,
                   uint64_t hlc)
{
    struct rf_row row = {.version = {hlc, hlc == 0 ? 0 : 7}};
    if (status == RF_STORE_FOUND) {
        row.key = running(bench)->op.row.key;
    }
    if (node == SELF) {
        step(bench, stored_event(write, status, bench->id, row));
        return;
    }
    step(bench, (struct rf_event){.kind = RF_EV_MESSAGE,
                                  .as.message = {.kind = write ? RF_MSG_WRITE_ACK : RF_MSG_READ_ACK,
                                                 .status = (uint8_t)status,
                                                 .from = node,
                                                 .request_id = bench->id,
                                                 .row = row}});
}

/* The replica has lost the key. */
static void cannot_say(struct bench *bench, uint64_t node)
{
    const struct rf_message message = {.kind = RF_MSG_READ_ACK,
                                       .status = RF_STORE_CANNOT_SAY,
                                       .from = node,
                                       .request_id = bench->id};
    struct rf_store_done    done = {
        .kind = RF_STORE_READ, .status = RF_STORE_CANNOT_SAY, .tag = bench->id};
    if (node == SELF) {
        step(bench, (struct rf_event){.kind = RF_EV_STORED, .as.stored = done});
    } else {
        step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = message});
    }
}

static void link_event(struct bench *bench, enum rf_event_kind kind, uint64_t node, bool up)
{
    step(bench, (struct rf_event){.kind = kind, .as.peer = {.node = node, .up = up}});
}

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_table     table = test_table(TABLE);
    bench = (struct bench){.now = {.mono_us = 1000000, .wall_ms = 1000000}};
    bench.view = test_view(NODES, &table, 1);
    struct rf_shard_config config = test_shard_config(SELF, 4);
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    step(&bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench.view});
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

/* ---- Reads -------------------------------------------------------------------------------- */

/* A read with a larger r= never returns a version that a default strong read could miss afterwards (D9).
 * Method: r=3 with one replica newer than two. The answer waits for the first finished repair. */
static void large_quorum_confirms(void **state)
{
    struct bench *bench = *state;
    client(bench, RF_CLIENT_GET, "key", 3);
    answer(bench, replica(bench, 0), false, RF_STORE_FOUND, 2);
    answer(bench, replica(bench, 1), false, RF_STORE_FOUND, 1);
    answer(bench, replica(bench, 2), false, RF_STORE_FOUND, 1);
    assert_int_equal(0, bench->n_replies);
    answer(bench, replica(bench, 1), true, RF_STORE_STORED, 2);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(2, bench->last.row.version.hlc);
}

/* `read_repair: background` answers as soon as R replicas have answered, and repairs stale ones afterwards
 * (D9). Method: answers for which `confirm` would wait for a repair. */
static void background_repair_follows_the_answer(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    table.read_repair_confirm = false;
    struct rf_view *view = test_view(NODES, &table, 1);
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = view});
    client(bench, RF_CLIENT_GET, "key", 0);
    uint64_t stale = replica(bench, 1);
    answer(bench, replica(bench, 0), false, RF_STORE_FOUND, 2);
    assert_int_equal(0, bench->n_replies);
    answer(bench, stale, false, RF_STORE_FOUND, 1);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(2, bench->last.row.version.hlc);
    assert_int_equal(1, bench->writes[stale >> 12]);
    rf_view_drop(view);
}

/* When R + W does not exceed N, the answers of a strong read may all lack a write, or be the only ones that
 * have it. The read returns a version that every replica set of a later read contains (D9). Method: R = 1, W
 * = 2; the first answer alone is not enough. */
static void small_quorum_confirms(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    table.side[0].read_quorum = 1;
    struct rf_view *view = test_view(NODES, &table, 1);
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = view});
    client(bench, RF_CLIENT_GET, "key", 0);
    for (uint32_t r = 0; r < 3; r++) {
        assert_int_equal(0, bench->n_replies);
        answer(bench, replica(bench, r), false, RF_STORE_FOUND, 2);
    }
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->last.rc);
    rf_view_drop(view);
}

/* D9: a table has two copies. What a strong read shows is on both, since the only one that has it may lose its disk. Method: one
 * replica is newer; the answer waits until the other one has been repaired. */
static void two_copies_confirm(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    table.side[0].copies = 2;
    struct rf_view *view = test_view(NODES, &table, 1);
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = view});
    client(bench, RF_CLIENT_GET, "key", 0);
    uint64_t stale = replica(bench, 1);
    answer(bench, replica(bench, 0), false, RF_STORE_FOUND, 2);
    answer(bench, stale, false, RF_STORE_FOUND, 1);
    assert_int_equal(0, bench->n_replies);
    answer(bench, stale, true, RF_STORE_STORED, 2);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(2, bench->last.row.version.hlc);
    rf_view_drop(view);
}

/* Replicas of an older release do not know a kind of message. A request ends when no replica is left that
 * could answer, not at its timeout. Method: all three answer in this way, each twice. */
static void unknown_kind(void **state)
{
    struct bench *bench = *state;
    for (uint32_t kind = RF_CLIENT_GET; kind <= RF_CLIENT_PUT; kind++) {
        client(bench, (enum rf_client_kind)kind, "key", 0);
        assert_int_equal(kind, bench->n_replies);
        for (uint32_t i = 0; i < 6; i++) {
            step(bench, (struct rf_event){.kind = RF_EV_MESSAGE,
                                          .as.message = {.kind = RF_MSG_UNKNOWN_KIND,
                                                         .from = replica(bench, i / 2),
                                                         .request_id = bench->id}});
        }
        assert_int_equal(kind + 1, bench->n_replies);
        assert_int_not_equal(RF_OK, bench->last.rc);
    }
}

/* Replica 0 is newer than replica 1, which is being repaired. Replica 2 is dead. */
static uint64_t start_repair(struct bench *bench)
{
    client(bench, RF_CLIENT_GET, "key", 0);
    answer(bench, replica(bench, 0), false, RF_STORE_FOUND, 2);
    link_event(bench, RF_EV_LINK, replica(bench, 2), false);
    answer(bench, replica(bench, 1), false, RF_STORE_FOUND, 1);
    assert_int_equal(0, bench->n_replies);
    uint64_t stale = replica(bench, 1);
    assert_int_equal(1, bench->writes[stale >> 12]);
    assert_int_equal(RF_APPLY_REPAIR, bench->modes[stale >> 12]); /* repairs may use the reserve */
    return stale;
}

/* A repair that meets a newer row confirms nothing, and the read continues with the newer row (D9). Method:
 * the stale replica acknowledges the repair with version 3. */
static void repair_meets_newer_row(void **state)
{
    struct bench *bench = *state;
    uint64_t      stale = start_repair(bench);
    answer(bench, stale, true, RF_STORE_STORED, 3);
    assert_int_equal(0, bench->n_replies);
    answer(bench, stale, false, RF_STORE_FOUND, 3);
    assert_int_equal(0, bench->n_replies);
    assert_int_equal(1, bench->writes[replica(bench, 0) >> 12]);
    answer(bench, replica(bench, 0), true, RF_STORE_STORED, 3);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(3, bench->last.row.version.hlc);
}

/* A replica that has lost the key does not count as an answer, and gets no repair: it is rebuilt (D10). */
static void lost_replicas_do_not_vote(void **state)
{
    struct bench *bench = *state;
    client(bench, RF_CLIENT_GET, "key", 0);
    uint64_t lost = replica(bench, 2);
    cannot_say(bench, lost);
    answer(bench, replica(bench, 0), false, RF_STORE_FOUND, 2);
    assert_int_equal(0, bench->n_replies);
    answer(bench, replica(bench, 1), false, RF_STORE_FOUND, 2);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->last.rc);
    client(bench, RF_CLIENT_GET, "key", 3);
    cannot_say(bench, lost);
    answer(bench, replica(bench, 0), false, RF_STORE_FOUND, 2);
    answer(bench, replica(bench, 1), false, RF_STORE_FOUND, 2);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_REPLICAS_REBUILDING, bench->last.rc);
    assert_int_equal(0, bench->writes[lost >> 12]);
}

/* When a repair is refused or its link breaks, the two earlier answers still count. The winner is not
 * confirmed, so the client should retry (D9), but there was a quorum. */
static void refused_repair_still_answered(void **state)
{
    struct bench *bench = *state;
    answer(bench, start_repair(bench), true, RF_STORE_FULL, 0);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_int_equal(2, bench->last.acked);
}

/* When the link of a repair breaks, the read still ends with an answer. */
static void broken_repair_still_answered(void **state)
{
    struct bench *bench = *state;
    link_event(bench, RF_EV_LINK, start_repair(bench), false);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_int_equal(2, bench->last.acked);
}

/* ---- Hints -------------------------------------------------------------------------------- */

/* A key that this node holds, so that possible holders of hints are other nodes. Returns its replicas; the
 * last one is another node. */
static const uint16_t *own_key(const struct bench *bench, char key[8])
{
    const struct rf_table *table = rf_view_table_by_id(bench->view, TABLE);
    for (uint32_t k = 0; k < 100; k++) {
        snprintf(key, 8, "k%u", k);
        const uint16_t *members = rf_view_replicas(
            bench->view, table, rf_ring_token(bench->view->ring->seed, rf_slice_str(key)));
        if (members[0] == 0 || members[1] == 0) {
            return members;
        }
    }
    fail_msg("no such key");
    return NULL;
}

/* A write that a dead replica has missed. Another node holds its hint. */
static void miss_a_write(struct bench *bench)
{
    char            key[8];
    const uint16_t *members = own_key(bench, key);
    uint32_t        n_hints = bench->n_hints;
    link_event(bench, RF_EV_ALIVE, bench->view->ring->members[members[2]].node, false);
    client(bench, RF_CLIENT_PUT, key, 0);
    uint64_t first = replica(bench, 0);
    uint64_t second = replica(bench, 1);
    answer(bench, first, true, RF_STORE_STORED, 9);
    answer(bench, second, true, RF_STORE_STORED, 9);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(n_hints + 1, bench->n_hints);
    assert_int_not_equal(SELF, bench->holder);
}

static void hint_ack(struct bench *bench, enum rf_store_status status)
{
    step(bench, (struct rf_event){.kind = RF_EV_MESSAGE,
                                  .as.message = {.kind = RF_MSG_HINT_ACK,
                                                 .status = (uint8_t)status,
                                                 .from = bench->holder,
                                                 .request_id = bench->id}});
}

static void expect_hints_here(struct bench *bench, uint32_t n)
{
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
    assert_int_equal(n, bench->n_local_hints);
    assert_int_equal(0, rf_shard_stats(bench->shard).hints_stored); /* not before it is durable */
    for (uint32_t i = 0; i < n; i++) {
        step(bench, (struct rf_event){.kind = RF_EV_STORED,
                                      .as.stored = {.kind = RF_STORE_APPLY,
                                                    .status = RF_STORE_STORED,
                                                    .tag = bench->hint_tag}});
    }
    assert_int_equal(n, rf_shard_stats(bench->shard).hints_stored);
}

/* When an acknowledged write was missed by a replica, some node certainly has its hint (S40). If the chosen
 * holder refuses, does not answer, or dies, the coordinator keeps the hint. */
static void stored_hint_ends_the_write(void **state)
{
    miss_a_write(*state);
    assert_int_equal(1, rf_shard_stats(((struct bench *)*state)->shard).in_flight);
    hint_ack(*state, RF_STORE_STORED);
    expect_hints_here(*state, 0);
}

/* S40: when the chosen holder refuses a hint, the coordinator keeps it. */
static void refused_hint_stays_here(void **state)
{
    miss_a_write(*state);
    hint_ack(*state, RF_STORE_FAILED);
    expect_hints_here(*state, 1);
}

/* S40: when the chosen holder does not answer within 2 s, the coordinator keeps the hint. */
static void unanswered_hint_stays_here(void **state)
{
    struct bench *bench = *state;
    bench->now.mono_us += 1000000;
    miss_a_write(bench);
    bench->now.mono_us += 1999999;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(0, bench->n_local_hints);
    bench->now.mono_us += 1;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    expect_hints_here(bench, 1);
}

/* S40: when the link to the chosen holder breaks, the coordinator keeps the hint. */
static void lost_stand_in_leaves_the_hint_here(void **state)
{
    struct bench *bench = *state;
    miss_a_write(bench);
    link_event(bench, RF_EV_LINK, bench->holder, false);
    expect_hints_here(bench, 1);
}

/* Writes that wait for holders of hints never fill the table of requests (S177). */
static void waiting_hints_make_room(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 10; i++) {
        miss_a_write(bench);
    }
    assert_int_equal(6, bench->n_local_hints);
    assert_int_equal(4, rf_shard_stats(bench->shard).in_flight);
}

/* Hints for one target are limited. Further ones are counted and dropped, until the target has returned
 * (S40). Method: a limit of two hints. All other nodes refuse, so all hints stay here. */
static void hints_are_limited(void **state)
{
    struct bench *bench = *state;
    uint64_t      target = 0;
    bench->shard->config.hints_max_bytes = 2 * (RF_ROW_HEADER + 3);
    for (uint32_t i = 0; i < 5; i++) {
        miss_a_write(bench);
        target = replica(bench, 2);
        hint_ack(bench, RF_STORE_FAILED);
    }
    assert_int_equal(2, bench->n_local_hints);
    assert_int_equal(bench->now.wall_ms + 3600000, bench->hint_expiry_ms); /* S44 */
    assert_int_equal(3, rf_shard_stats(bench->shard).hints_dropped);
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
    link_event(bench, RF_EV_ALIVE, target, true);
    miss_a_write(bench);
    hint_ack(bench, RF_STORE_FAILED);
    assert_int_equal(3, bench->n_local_hints);
    assert_int_equal(3, rf_shard_stats(bench->shard).hints_dropped);
    miss_a_write(bench);
    hint_ack(bench, RF_STORE_FAILED);
    bench->now.mono_us += 3600001000; /* the first hints have expired */
    miss_a_write(bench);
    hint_ack(bench, RF_STORE_FAILED);
    assert_int_equal(5, bench->n_local_hints);
    assert_int_equal(3, rf_shard_stats(bench->shard).hints_dropped);
}

/* A request of another node, with a key of this size. */
static void serve(struct bench *bench, enum rf_message_kind kind, uint64_t target, uint64_t table,
                  size_t key_size)
{
    struct rf_blob   *blob = rf_blob_new(key_size);
    struct rf_message request = {
        .kind = kind,
        .from = 3 * SELF,
        .hint_target = target,
        .table = table,
        .row = {.version = {5, 7}, .key = rf_slice(blob->data, key_size), .blob = blob}};
    memset(blob->data, 'k', key_size);
    step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = request});
    rf_blob_drop(blob);
}

/* Hints that other nodes store here for a dead node expire like own hints (S44) and count for the same limit.
 * A hint for this node itself is not kept (S50). */
static void hints_of_others_are_limited(void **state)
{
    struct bench *bench = *state;
    bench->shard->config.hints_max_bytes = 2 * (RF_ROW_HEADER + 3);
    for (uint64_t target = 1; target <= 2; target++) {
        for (uint32_t i = 0; i < 5; i++) {
            serve(bench, RF_MSG_HINT, target * SELF, TABLE, 3);
        }
        assert_int_equal(target == 1 ? 0 : 2, bench->n_local_hints);
        assert_int_equal(target == 1 ? 5 : 8, bench->n_refused);
    }
    assert_int_equal(bench->now.wall_ms + 3600000, bench->hint_expiry_ms);
}

/* Invalid requests do not reach the store: an unknown table, the node's own tables, a key that is too long, a
 * hint for a node that is not a member. Method: writes and reads of a peer. The last ones are valid, and
 * counted. */
static void senseless_requests_are_not_followed(void **state)
{
    struct bench *bench = *state;
    serve(bench, RF_MSG_WRITE, 0, TABLE + 1, 3);
    serve(bench, RF_MSG_WRITE, 0, RF_TABLE_META, 3);
    serve(bench, RF_MSG_READ, 0, RF_TABLE_HINTS, 3);
    assert_int_equal(3, bench->n_refused);
    serve(bench, RF_MSG_WRITE, 0, TABLE, RF_KEY_MAX + 1);
    serve(bench, RF_MSG_HINT, (NODES + 1) * SELF, TABLE, 3);
    assert_int_equal(0, bench->writes[1]);
    assert_int_equal(0, bench->n_local_hints);
    struct rf_shard_stats before = rf_shard_stats(bench->shard);
    serve(bench, RF_MSG_WRITE, 0, TABLE, RF_KEY_MAX);
    assert_int_equal(1, bench->writes[1]);
    serve(bench, RF_MSG_READ, 0, TABLE, 3);
    assert_int_equal(5, bench->n_refused);
    assert_int_equal(before.replica_writes + 1, rf_shard_stats(bench->shard).replica_writes);
    assert_int_equal(before.replica_reads + 1, rf_shard_stats(bench->shard).replica_reads);
}

/* Invalid messages neither crash this node nor reach its store (C7, S173). Method: writes and hints without a
 * version, with a time that no clock has, and from a node that is not a member. The last one is valid. */
static void impossible_rows_are_not_stored(void **state)
{
    struct bench     *bench = *state;
    struct rf_message request = {.kind = RF_MSG_WRITE,
                                 .from = 3 * SELF,
                                 .hint_target = 2 * SELF,
                                 .table = TABLE,
                                 .row = {.key = rf_slice_str("key")}};
    for (uint32_t i = 0; i < 8; i++) {
        request.kind = i % 2 == 0 ? RF_MSG_WRITE : RF_MSG_HINT;
        request.from = i / 2 == 2 ? (NODES + 1) * SELF : 3 * SELF;
        request.row.version.hlc = i / 2 == 0 ? 0 : i / 2 == 1 ? UINT64_MAX : 5;
        step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = request});
        assert_int_equal(i < 6 ? i + 1 : 6, bench->n_refused);
    }
    assert_int_equal(1, bench->writes[1]);
    assert_int_equal(1, bench->n_local_hints);
}

/* A client never gets the row of another key, or a missing one (S71). Method: two replicas answer "found"
 * with such rows, and the third one with the right row. These are too few answers. */
static void wrong_rows_are_no_answers(void **state)
{
    struct bench *bench = *state;
    client(bench, RF_CLIENT_GET, "key", 0);
    for (uint32_t r = 0; r < 3; r++) {
        struct rf_message found = {.kind = RF_MSG_READ_ACK,
                                   .status = RF_STORE_FOUND,
                                   .from = replica(bench, r),
                                   .request_id = bench->id,
                                   .row = {.version = {5, 7}}};
        if (r != 0) {
            found.row.key = r == 1 ? rf_slice_str("yek") : running(bench)->op.row.key;
        }
        step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = found});
    }
    assert_int_equal(1, bench->n_replies);
    assert_int_not_equal(RF_OK, bench->last.rc);
}

/* When two replicas missed a write, two different nodes keep their hints (S40), so that the loss of one node
 * loses only one hint. */
static void each_has_a_stand_in(void **state)
{
    struct bench   *bench = *state;
    char            key[8];
    const uint16_t *members = own_key(bench, key);
    for (uint32_t r = 0; r < 3; r++) {
        if (members[r] != 0) {
            link_event(bench, RF_EV_ALIVE, bench->view->ring->members[members[r]].node, false);
        }
    }
    client(bench, RF_CLIENT_PUT, key, 1);
    answer(bench, SELF, true, RF_STORE_STORED, 9);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(2, bench->n_hints);
    for (uint32_t node = 1; node <= NODES; node++) {
        assert_true(bench->hints[node] <= 1);
    }
}

/* ---- Replicas that die or do not answer ---------------------------------------------------- */

/* A write ends as soon as no replica is left that could answer, and is not reported as refused (S36).
 * Replicas that may have missed it get a hint (S37). */
static void broken_links_end_a_write(void **state)
{
    struct bench *bench = *state;
    client(bench, RF_CLIENT_PUT, "k0", 0);
    uint64_t second = replica(bench, 1);
    uint64_t third = replica(bench, 2);
    answer(bench, replica(bench, 0), true, RF_STORE_STORED, 9);
    link_event(bench, RF_EV_LINK, second, false);
    assert_int_equal(0, bench->n_replies);
    link_event(bench, RF_EV_LINK, third, false);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_true(bench->last.outcome_unknown);
    assert_int_equal(2, bench->n_hints + bench->n_local_hints);
}

/* A write without answers ends at its timeout, is counted, and leaves no hints (S36). */
static void silence_ends_a_write(void **state)
{
    struct bench *bench = *state;
    client(bench, RF_CLIENT_PUT, "k0", 0);
    bench->now.mono_us += 2000000;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_true(bench->last.outcome_unknown);
    assert_int_equal(1, rf_shard_stats(bench->shard).timeouts);
    assert_int_equal(0, bench->n_hints + bench->n_local_hints);
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
}

/* A read does not wait for a row from a node whose link broke (S106). */
static void broken_link_ends_a_fetch(void **state)
{
    struct bench *bench = *state;
    uint64_t      stale = start_repair(bench);
    /* this replica has a newer version, which must be fetched */
    answer(bench, stale, true, RF_STORE_STORED, 3);
    assert_int_equal(0, bench->n_replies);
    link_event(bench, RF_EV_LINK, stale, false);
    assert_int_equal(1, bench->n_replies);
    assert_int_not_equal(RF_OK, bench->last.rc);
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
}

static void storage_event(struct bench *bench, uint64_t node, enum rf_storage_state storage)
{
    step(bench,
         (struct rf_event){.kind = RF_EV_STORAGE, .as.peer = {.node = node, .storage = storage}});
}

static uint32_t sum_writes(const struct bench *bench)
{
    uint32_t sum = 0;
    for (uint32_t i = 0; i <= NODES; i++) {
        sum += bench->writes[i];
    }
    return sum;
}

/* Sends a request that must be refused before it reaches any replica. */
static void refused_before_sending(struct bench *bench, enum rf_client_kind kind, enum rf_rc rc)
{
    uint32_t before = sum_writes(bench);
    uint32_t n = bench->n_replies;
    client(bench, kind, "k0", 0);
    assert_int_equal(n + 1, bench->n_replies);
    assert_int_equal(rc, bench->last.rc);
    assert_false(bench->last.outcome_unknown);
    assert_int_equal(before, sum_writes(bench));
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
}

/* Sends a write to all three replicas, and answers it. */
static void accepted(struct bench *bench, enum rf_client_kind kind)
{
    uint32_t before = sum_writes(bench);
    client(bench, kind, "k0", 0);
    if (kind == RF_CLIENT_GET) {
        assert_true(rf_shard_stats(bench->shard).in_flight != 0);
        for (uint32_t r = 0; r < 3; r++) {
            answer(bench, replica(bench, r), false, RF_STORE_ABSENT, 0);
        }
        return;
    }
    assert_int_equal(before + 3, sum_writes(bench));
    for (uint32_t r = 0; r < 3; r++) {
        answer(bench, replica(bench, r), true, RF_STORE_STORED, 9);
    }
    assert_int_equal(RF_OK, bench->last.rc);
}

/* With too few replicas that have disk space, a write is refused as `not applied` before it is sent, while
 * deletes and reads continue. With one full replica nothing changes, and it is asked too. When logs have
 * failed, writes and deletes are refused (S141-S145). Method: the replicas of one key become full, read-only
 * and normal again, one after the other. */
static void full_replicas(void **state)
{
    struct bench *bench = *state;
    accepted(bench, RF_CLIENT_PUT);
    uint64_t first = replica(bench, 0);
    uint64_t second = replica(bench, 1);
    storage_event(bench, first, RF_STORAGE_FULL);
    accepted(bench, RF_CLIENT_PUT);
    storage_event(bench, second, RF_STORAGE_FULL);
    refused_before_sending(bench, RF_CLIENT_PUT, RF_DISK_RESERVE);
    assert_int_equal(1, bench->last.acked);
    assert_int_equal(2, bench->last.needed);
    assert_int_equal(1, rf_shard_stats(bench->shard).full_refusals);
    accepted(bench, RF_CLIENT_DELETE);
    accepted(bench, RF_CLIENT_GET);
    storage_event(bench, second, RF_STORAGE_READ_ONLY);
    refused_before_sending(bench, RF_CLIENT_PUT, RF_DISK_RESERVE); /* more space would help */
    accepted(bench, RF_CLIENT_DELETE);
    storage_event(bench, first, RF_STORAGE_READ_ONLY);
    refused_before_sending(bench, RF_CLIENT_PUT, RF_QUORUM_UNAVAILABLE);
    refused_before_sending(bench, RF_CLIENT_DELETE, RF_QUORUM_UNAVAILABLE);
    assert_int_equal(2, rf_shard_stats(bench->shard).quorum_failures);
    accepted(bench, RF_CLIENT_GET);
    storage_event(bench, first, RF_STORAGE_OK);
    accepted(bench, RF_CLIENT_PUT);
    storage_event(bench, 0x999000, RF_STORAGE_FULL); /* no replica */
}

/* When full replicas refuse a write that was sent, it ends as `unknown` and leaves no hints for them (S50,
 * S141). */
static void full_after_sending(void **state)
{
    struct bench *bench = *state;
    client(bench, RF_CLIENT_PUT, "k0", 0);
    uint32_t n_hints = bench->n_hints + bench->n_local_hints;
    answer(bench, replica(bench, 0), true, RF_STORE_FULL, 0);
    answer(bench, replica(bench, 1), true, RF_STORE_STORED, 9);
    answer(bench, replica(bench, 2), true, RF_STORE_FULL, 0);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_true(bench->last.outcome_unknown);
    assert_int_equal(n_hints, bench->n_hints + bench->n_local_hints);
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
}

/* A node without disk space or without a link is skipped as the holder of a hint (S40). */
static void unfit_stand_in(void **state)
{
    struct bench *bench = *state;
    miss_a_write(bench);
    uint64_t holder = bench->holder;
    hint_ack(bench, RF_STORE_STORED);
    storage_event(bench, holder, RF_STORAGE_FULL);
    miss_a_write(bench);
    assert_true(bench->holder != holder);
    hint_ack(bench, RF_STORE_STORED);
    storage_event(bench, holder, RF_STORAGE_OK);
    link_event(bench, RF_EV_LINK, holder, false);
    miss_a_write(bench);
    assert_true(bench->holder != holder);
    hint_ack(bench, RF_STORE_STORED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(large_quorum_confirms, set_up, tear_down),
        cmocka_unit_test_setup_teardown(background_repair_follows_the_answer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(small_quorum_confirms, set_up, tear_down),
        cmocka_unit_test_setup_teardown(two_copies_confirm, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unknown_kind, set_up, tear_down),
        cmocka_unit_test_setup_teardown(impossible_rows_are_not_stored, set_up, tear_down),
        cmocka_unit_test_setup_teardown(wrong_rows_are_no_answers, set_up, tear_down),
        cmocka_unit_test_setup_teardown(repair_meets_newer_row, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lost_replicas_do_not_vote, set_up, tear_down),
        cmocka_unit_test_setup_teardown(refused_repair_still_answered, set_up, tear_down),
        cmocka_unit_test_setup_teardown(broken_repair_still_answered, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stored_hint_ends_the_write, set_up, tear_down),
        cmocka_unit_test_setup_teardown(refused_hint_stays_here, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unanswered_hint_stays_here, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lost_stand_in_leaves_the_hint_here, set_up, tear_down),
        cmocka_unit_test_setup_teardown(waiting_hints_make_room, set_up, tear_down),
        cmocka_unit_test_setup_teardown(hints_are_limited, set_up, tear_down),
        cmocka_unit_test_setup_teardown(hints_of_others_are_limited, set_up, tear_down),
        cmocka_unit_test_setup_teardown(senseless_requests_are_not_followed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_has_a_stand_in, set_up, tear_down),
        cmocka_unit_test_setup_teardown(broken_links_end_a_write, set_up, tear_down),
        cmocka_unit_test_setup_teardown(silence_ends_a_write, set_up, tear_down),
        cmocka_unit_test_setup_teardown(broken_link_ends_a_fetch, set_up, tear_down),
        cmocka_unit_test_setup_teardown(full_replicas, set_up, tear_down),
        cmocka_unit_test_setup_teardown(full_after_sending, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unfit_stand_in, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("quorum", tests, NULL, NULL);
}
