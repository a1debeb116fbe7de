/* Listings with digests, on shard machines that exchange encoded messages: what they return, and the bytes that they take. Node 0
 * coordinates. */
#include <stdlib.h>

#include "core/listing.h"
#include "core/shard/list_digest.h"
#include "shard_util.h"

#define TABLE 99u
#define NODES_MAX 24u
#define KEYS 6000u
#define KEY_SIZE 5u
#define VALUE_SIZE 1000u
#define VALUES ((uint64_t)KEYS * VALUE_SIZE)
#define QUEUE_MAX 256u

/* What a node has of a key. Each beats those before it; TWIN has the version of OLD, and a larger value. */
enum held { NOTHING, OLD, TWIN, NEW, DELETED };
enum habit { HEALTHY, SILENT, DAMAGED, OF_0_2, CUTS_EARLY };

struct item {
    uint64_t         token;
    char             key[KEY_SIZE + 1];
    struct rf_owners owners;
    uint8_t          held[NODES_MAX];
    uint8_t          expected;
};

static struct {
    uint32_t         n_nodes;
    struct rf_shard *shards[NODES_MAX]; /* by member */
    enum habit       habits[NODES_MAX];
    struct rf_view  *view;
    struct rf_time   now;
    struct item      items[KEYS]; /* by token */
    struct {
        uint32_t        to;
        struct rf_event event;
    } queue[QUEUE_MAX];
    uint32_t        first, n;
    struct rf_reply reply;
    bool            replied;
    struct {
        uint64_t bytes, scans, steps, clashes, waited_ms;
    } cost;
} bench;

static struct rf_row row_of(const struct item *item, uint8_t held)
{
    static uint8_t value[VALUE_SIZE];
    value[VALUE_SIZE - 1] = held;
    return (struct rf_row){.version.hlc = held == TWIN ? OLD : held,
                           .flags = held == DELETED ? RF_ROW_TOMBSTONE : 0,
                           .key = rf_slice(item->key, KEY_SIZE),
                           .value = rf_slice(value, held == DELETED ? 0 : VALUE_SIZE)};
}

static void push(uint32_t to, struct rf_event event)
{
    assert_true(bench.n < QUEUE_MAX);
    uint32_t at = (bench.first + bench.n++) % QUEUE_MAX;
    bench.queue[at].to = to;
    bench.queue[at].event = event;
}

static void scan(uint32_t node, const struct rf_store_op *op)
{
    const struct rf_scan_op *ask = &op->as.scan;
    struct rf_store_done     done = {.kind = RF_STORE_SCAN, .tag = op->tag};
    struct rf_buf            rows = {0};
    size_t max_bytes = bench.habits[node] == CUTS_EARLY ? ask->max_bytes / 3 * 2 : ask->max_bytes;
    rf_blob_begin(&rows);
    for (const struct item *item = bench.items;
         item < bench.items + KEYS && item->token <= ask->tokens.last && !done.as.scan.more;
         item++) {
        if (item->held[node] == NOTHING ||
            item->token < ask->tokens.first + (ask->after_key.size != 0)) {
            continue;
        }
        struct rf_row row = row_of(item, item->held[node]);
        done.as.scan.last_token = item->token;
        done.as.scan.more =
            rows.size + rf_row_size(&row) > max_bytes && item->token != ask->tokens.first;
        if (!done.as.scan.more) {
            rf_row_encode(&rows, &row);
        }
    }
    done.status = bench.habits[node] == DAMAGED ? RF_STORE_CANNOT_SAY : RF_STORE_FOUND;
    done.as.scan.blob = rf_blob_end(&rows);
    done.as.scan.gathered = rf_slice(done.as.scan.blob->data, done.as.scan.blob->size);
    bench.cost.scans++;
    rf_blob_drop(ask->blob);
    push(node, (struct rf_event){.kind = RF_EV_STORED, .as.stored = done});
}

static void send(uint32_t from, uint32_t to, const struct rf_message *message)
{
    struct rf_blob   *frame = rf_message_frame(message);
    struct rf_message got;
    rf_blob_drop(message->row.blob);
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &got));
    bench.cost.bytes += frame->size;
    got.from = bench.view->ring->members[from].node;
    got.row.blob = frame;
    got.digests = bench.habits[to] == OF_0_2 ? RF_DIGESTS_NONE : got.digests;
    if (bench.habits[to] == SILENT) {
        rf_blob_drop(frame);
    } else {
        push(to, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = got});
    }
}

static void step(uint32_t node, struct rf_event event)
{
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects = {.list = list, .max = RF_EFFECTS_MIN};
    event.now = bench.now;
    assert_rc_ok(rf_shard_step(bench.shards[node], &event, 1, &effects));
    for (const struct rf_effect *effect = list; effect < list + effects.n; effect++) {
        if (effect->kind == RF_FX_STORE) {
            scan(node, &effect->as.store);
        } else if (effect->kind == RF_FX_REPLY) {
            bench.reply = effect->as.reply;
            bench.replied = true;
        } else {
            send(node,
                 effect->kind == RF_FX_SEND ? rf_ring_by_node(bench.view->ring, effect->node) : 0,
                 &effect->as.message);
        }
    }
}

/* Time passes only when nothing else happens. */
static void run(struct rf_client_op op)
{
    bench.replied = false;
    step(0, (struct rf_event){.kind = RF_EV_CLIENT, .as.client = op});
    rf_blob_drop(op.row.blob);
    while (bench.n != 0 || !bench.replied) {
        if (bench.n == 0) {
            bench.now.mono_us += 1000;
            bench.cost.waited_ms++;
            step(0, (struct rf_event){.kind = RF_EV_TICK});
            continue;
        }
        uint32_t        at = bench.first++ % QUEUE_MAX;
        struct rf_event event = bench.queue[at].event;
        bench.n--;
        step(bench.queue[at].to, event);
        rf_blob_drop(event.kind == RF_EV_MESSAGE ? event.as.message.row.blob
                                                 : event.as.stored.as.scan.blob);
    }
    assert_int_equal(RF_OK, bench.reply.rc);
    bench.cost.steps++;
    bench.cost.clashes += bench.reply.end == RF_PAGE_CLASH;
}

static uint32_t skip_deleted(uint32_t next)
{
    while (next < KEYS && bench.items[next].expected == DELETED) {
        next++;
    }
    return next;
}

/* Lists a page behind the first `next` items, checks its rows, and returns where it has ended. */
static uint32_t list_page(uint32_t next, uint32_t wanted, bool for_backup)
{
    struct rf_listing listing;
    struct rf_row     last = {0}, row;
    struct rf_page    from = {.n_partitions = 1,
                              .token = next == 0 ? 0 : bench.items[next - 1].token + 1};
    rf_listing_begin(&listing, from, true, wanted);
    while (wanted != 0 && !rf_listing_is_over(&listing)) {
        struct rf_client_op op =
            rf_listing_op(&listing, last.key, rf_slice(NULL, 0), rf_slice(NULL, 0));
        uint32_t found = 0;
        op.table = TABLE;
        op.list.for_backup = for_backup;
        run(op);
        rf_blob_drop(last.blob);
        last = bench.reply.row;
        for (; last.value.size != 0 && wanted != 0; found++, wanted--, next++) {
            next = skip_deleted(next);
            assert_true(next < KEYS);
            struct rf_row expected = row_of(&bench.items[next], bench.items[next].expected);
            assert_rc_ok(rf_row_decode(&last.value, &row));
            assert_true(rf_slice_eq(expected.key, row.key) && rf_row_compare(&expected, &row) == 0);
        }
        rf_listing_advance(&listing, &bench.reply, found, wanted);
    }
    rf_blob_drop(last.blob);
    assert_true(wanted == 0 || skip_deleted(next) == KEYS);
    return skip_deleted(next);
}

static void list_all(uint32_t limit, bool for_backup)
{
    memset(&bench.cost, 0, sizeof(bench.cost));
    for (uint32_t next = 0; next < KEYS;) {
        next = list_page(next, limit, for_backup);
    }
}

static int compare_items(const void *one, const void *other)
{
    uint64_t a = ((const struct item *)one)->token, b = ((const struct item *)other)->token;
    return (a > b) - (a < b);
}

static int tear_down(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < bench.n_nodes; i++) {
        rf_shard_check(bench.shards[i]);
        rf_shard_free(bench.shards[i]);
    }
    rf_view_drop(bench.view);
    memset(&bench, 0, sizeof(bench));
    return 0;
}

/* All owners but one get this of the item. @param missing number of that owner; 3: none */
static void write_item(struct item *item, enum held held, uint32_t missing)
{
    item->expected = (uint8_t)held;
    for (uint32_t i = 0; i < item->owners.n; i++) {
        if (i != missing) {
            item->held[item->owners.members[i]] = (uint8_t)held;
        }
    }
}

static void make_cluster(uint32_t n_nodes, uint16_t vnodes)
{
    struct rf_member members[NODES_MAX] = {0};
    struct rf_table  table = test_table(TABLE);
    struct rf_ring  *ring = NULL;
    tear_down(NULL);
    bench.n_nodes = n_nodes;
    bench.now = (struct rf_time){.mono_us = 1000000, .wall_ms = 1000000};
    for (uint32_t i = 0; i < n_nodes; i++) {
        members[i] = (struct rf_member){
            .node = test_node_id(i), .generation = 1, .state = RF_MEMBER_NORMAL, .vnodes = vnodes};
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i);
    }
    assert_rc_ok(rf_ring_build(members, n_nodes, 7, &ring));
    assert_rc_ok(rf_view_build(ring, 0, &table, 1, NULL, &bench.view));
    for (uint32_t i = 0; i < n_nodes; i++) {
        struct rf_shard_config config = test_shard_config(ring->members[i].node, 1024);
        config.n_partitions = 1;
        assert_rc_ok(rf_shard_new(&config, &bench.shards[i]));
        step(i, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench.view});
    }
    const struct rf_table *placed = rf_view_table_by_id(bench.view, TABLE);
    for (uint32_t i = 0; i < KEYS; i++) {
        struct item *item = &bench.items[i];
        snprintf(item->key, sizeof(item->key), "%05u", i);
        item->token = rf_view_token(bench.view, placed, rf_slice_str(item->key));
        rf_view_owners(placed, rf_ring_find(ring, item->token), &item->owners);
        write_item(item, OLD, 3);
    }
    qsort(bench.items, KEYS, sizeof(bench.items[0]), compare_items);
    rf_ring_drop(ring);
}

/* ---- Tests ---------------------------------------------------------------------------------- */

/* From hundreds of rows in a range to about one. */
static void values_travel_once(void **state)
{
    (void)state;
    for (uint32_t n_nodes = 3; n_nodes <= NODES_MAX; n_nodes *= 2) {
        for (uint16_t vnodes = 1; vnodes <= 256; vnodes *= 16) {
            make_cluster(n_nodes, vnodes);
            for (uint32_t limit = 100; limit <= 1000; limit *= 10) {
                list_all(limit, false);
                assert_in_range(bench.cost.bytes, 0, n_nodes == 3 ? VALUES / 25 : VALUES / 5 * 6);
                assert_int_equal(0, bench.cost.clashes + bench.cost.waited_ms);
            }
        }
    }
}

/* Whichever owner has missed a write, and also if only the value shows it. */
static void a_stale_owner_hides_nothing(void **state)
{
    (void)state;
    for (uint32_t n_nodes = 3; n_nodes <= 6; n_nodes *= 2) {
        make_cluster(n_nodes, 64);
        for (uint32_t i = 0; i < KEYS / 125; i++) {
            struct item *item = &bench.items[(size_t)i * 125];
            if (i % 4 == 0) {
                write_item(item, NOTHING, 3);
            }
            write_item(item, (enum held)(OLD + i % 4), i % 3);
        }
        list_all(100, false);
        assert_true(bench.cost.clashes != 0);
        list_all(100, true);
        assert_int_equal(0, bench.cost.waited_ms);
    }
}

/* Replicas purge deletes at different times, and keep rows of ranges that they gave up. */
static void dead_and_former_rows_are_no_difference(void **state)
{
    (void)state;
    make_cluster(6, 64);
    for (uint32_t i = 0; i < KEYS; i += 10) {
        memset(bench.items[i].held, OLD, NODES_MAX);
        write_item(&bench.items[i], NOTHING, 3);
        write_item(&bench.items[i], DELETED, i % 3);
    }
    list_all(1000, false);
    assert_int_equal(0, bench.cost.clashes);
}

static void an_odd_replica_changes_no_page(void **state)
{
    (void)state;
    for (uint32_t run = 0; run < 8; run++) {
        uint32_t odd = run % 2;
        for (enum habit habit = odd == 0 ? DAMAGED : SILENT; habit <= CUTS_EARLY; habit++) {
            make_cluster(run < 4 ? 3 : 6, 16);
            bench.habits[odd] = habit;
            list_all(500, run / 2 % 2 == 0);
            /* A silent one is waited for once. */
            assert_in_range(bench.cost.waited_ms, 0, habit == SILENT ? 40 : 0);
            assert_true(habit != OF_0_2 || bench.cost.clashes == 0);
        }
    }
}

static void a_backup_reads_only_a_quorum(void **state)
{
    (void)state;
    make_cluster(3, 16);
    list_all(1000, true);
    assert_int_equal(2 * bench.cost.steps, bench.cost.scans);
}

static void digests_must_fit_the_ranges(void **state)
{
    uint8_t bytes[2][RF_LIST_DIGEST_SIZE] = {{10, [8] = 19, [16] = 1}, {30, [8] = 39, [16] = 1}};
    struct rf_slice digests = rf_slice(bytes, sizeof(bytes)), found;
    (void)state;
    assert_true(rf_list_digests_find(digests, (struct rf_span){20, 29}, &found) && found.size == 0);
    assert_true(rf_list_digests_find(digests, (struct rf_span){20, 39}, &found) &&
                found.data == bytes[1]);
    assert_false(rf_list_digests_find(digests, (struct rf_span){19, 29}, &found));
    assert_false(rf_list_digests_find(digests, (struct rf_span){20, 30}, &found));
    assert_true(rf_list_digests_check(digests));
    assert_false(rf_list_digests_check(rf_slice(bytes, sizeof(bytes) - 1)));
    bytes[1][0] = 18;
    assert_false(rf_list_digests_check(digests));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_travel_once),
        cmocka_unit_test(a_stale_owner_hides_nothing),
        cmocka_unit_test(dead_and_former_rows_are_no_difference),
        cmocka_unit_test(an_odd_replica_changes_no_page),
        cmocka_unit_test(a_backup_reads_only_a_quorum),
        cmocka_unit_test(digests_must_fit_the_ranges),
    };
    return cmocka_run_group_tests(tests, NULL, tear_down);
}
