/* Owners change: who gets ranges copies them from the owners before (core/control/topology/README.md, rules M6 to M12). */
#define NODES 4u
#define CONTROL_PARTITIONS 16 /* several for each of the four copies of a table */

#include "mem_util.h"
#include "repair_util.h"
#include "set_util.h"

#define ITEMS 6000u

static bool     changed[NODES]; /* the node has a new map, and no view of it yet */
static uint64_t take_us;        /* how long a store needs for rows of a partner */
static bool     loses_ranges;   /* stores do not answer yet what ranges they got */
static uint64_t unfilled;       /* an owner that has missed a restore; 0: none */

static void move_host(struct cluster *cluster, uint32_t node, const struct rf_effect *effect)
{
    if (effect->kind == RF_FX_STORE && effect->as.store.kind == RF_STORE_INGEST) {
        cluster->now.mono_us += take_us;
    }
    if (loses_ranges && effect->kind == RF_FX_STORE &&
        effect->as.store.kind == RF_STORE_SET_RANGES) {
        rf_blob_drop(rf_store_op_blob(&effect->as.store));
        return;
    }
    changed[node] = changed[node] || effect->kind == RF_FX_PUBLISH;
    host(cluster, node, effect);
}

static void give_view(struct bench *bench, uint32_t node)
{
    changed[node] = false;
    build_view(bench, bench->cluster.controls[node]);
    if (unfilled != 0) {
        bench->view->map_epoch = 0; /* the view is of no map, so the owner stays unfilled */
        bench->view->tables[0].unfilled = rf_blob_new(sizeof(unfilled));
        rf_store_le(bench->view->tables[0].unfilled->data, unfilled, sizeof(unfilled));
    }
    struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench->view};
    step(&bench->cluster, node, &event);
}

/* Lets time pass until the step under way has ended, or at most so many seconds. True: it has ended on all nodes. */
static bool pass(struct bench *bench, uint32_t max_seconds)
{
    bool moving = true;
    for (uint32_t i = 0; i < max_seconds * 10 && moving; i++) {
        bench->cluster.now.mono_us += 100000;
        bench->cluster.now.wall_ms += 100;
        settle(bench);
        moving = false;
        for (uint32_t node = 0; node < NODES; node++) {
            if (bench->cluster.controls[node] == NULL) {
                continue;
            }
            if (changed[node]) {
                give_view(bench, node);
            }
            moving = moving || rf_map_is_moving(rf_control_map(bench->cluster.controls[node]));
        }
    }
    return !moving;
}

static void give_command(struct bench *bench, enum rf_topology_command command, uint32_t node)
{
    struct rf_event event = {
        .kind = RF_EV_TOPOLOGY,
        .as.topology = {.command = command, .ticket = 1, .node = node == 0 ? 0 : node_id(node)}};
    step(&bench->cluster, 0, &event);
    settle(bench);
    (void)pass(bench, 1);
}

static struct bench *begin(uint8_t copies)
{
    struct bench *bench = start(copies);
    bench->cluster.host = move_host;
    for (uint32_t i = 0; i < NODES; i++) {
        give_view(bench, i);
    }
    return bench;
}

static void leave(struct bench *bench, uint32_t node)
{
    give_command(bench, RF_TOPOLOGY_LEAVE, node);
    give_command(bench, RF_TOPOLOGY_COMMIT, 0);
}

static void pause_comparisons(struct bench *bench)
{
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_event event = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_PAUSE};
        step(&bench->cluster, i, &event);
    }
}

/* With the map and the members that another node has: the node's own disk has them in reality. */
static void start_again(struct bench *bench, uint32_t node)
{
    struct rf_control_config config = config_after(&bench->cluster, node, 2);
    assert_rc_ok(rf_control_new(&config, &bench->cluster.controls[node]));
    changed[node] = false;
}

static bool has_item(struct bench *bench, uint32_t node, uint32_t i, uint8_t flags)
{
    char key[16];
    snprintf(key, sizeof(key), "k%u", i);
    struct rf_slice name = rf_slice_str(key);
    uint32_t        at = seek(&bench->stores[node], token_of(bench, name), name);
    return at < bench->stores[node].n && rf_slice_eq(bench->stores[node].rows[at].key, name) &&
           bench->stores[node].rows[at].flags == flags;
}

/* The members that are left have all rows of the one that leaves, and the step ends without a command. Of the three owners
 * before, each row has reached two (M6). Only copies move rows. */
static void rows_go_to_the_owners_after(void **state)
{
    (void)state;
    for (uint32_t dead = 0; dead < 2; dead++) {
        struct bench *bench = begin(3);
        pause_comparisons(bench);
        for (uint32_t i = 0; i < ITEMS; i++) {
            write_item(bench, i, dead != 0 ? 15 : 15 & ~(1u << i % 4), 10);
        }
        if (dead != 0) {
            crash(bench, 3);
        }
        leave(bench, 3);
        assert_true(rf_map_is_moving(rf_control_map(bench->cluster.controls[0])));
        assert_true(pass(bench, 60));
        for (uint32_t i = 0; i < ITEMS; i++) {
            uint32_t n = 0;
            for (uint32_t node = 0; node < 3; node++) {
                n += has_item(bench, node, i, 0);
            }
            assert_in_range(n, 2, 3);
        }
        assert_in_range(bench->stores[0].n, ITEMS / 2, ITEMS);
        stop(bench);
    }
}

/* Node 0 has rows that all owners have deleted and forgotten, and gets some of their ranges. Returns how many of them it has
 * deleted then. */
static uint32_t deleted_by_copies(size_t value_size)
{
    static uint8_t value[20000];
    struct bench  *bench = begin(3);
    uint32_t       deleted = 0;
    rf_assert(value_size <= sizeof(value));
    pause_comparisons(bench);
    for (uint32_t i = 0; i < 2000; i++) {
        char          key[16];
        struct rf_row row = {.version = {rf_hlc_make(bench->cluster.now.wall_ms, 0), 0x100}};
        snprintf(key, sizeof(key), "k%u", i);
        row.key = rf_slice_str(key);
        row.value = rf_slice(value, value_size);
        put(bench, 0, &row);
    }
    bench->cluster.now.wall_ms += 2 * GRACE_MS;
    leave(bench, 3);
    assert_true(pass(bench, 60));
    for (uint32_t i = 0; i < 2000; i++) {
        deleted += has_item(bench, 0, i, RF_ROW_TOMBSTONE);
    }
    stop(bench);
    return deleted;
}

/* M11: also when these rows have more bytes than the store reads at a time. */
static void forgotten_deletes_stay_deleted(void **state)
{
    (void)state;
    uint32_t deleted = deleted_by_copies(3);
    assert_in_range(deleted, 1, 1999); /* those of ranges that node 0 got */
    assert_int_equal(deleted_by_copies(20000), deleted);
}

/* Adds a value to the set that the node has of the key. */
static void add_value(struct bench *bench, uint32_t node, const char *key, uint64_t store,
                      const char *value)
{
    struct rf_slice     name = rf_slice_str(key);
    uint64_t            stamp = rf_hlc_make(bench->cluster.now.wall_ms, (uint16_t)store);
    struct rf_set_write write = {.dot = {stamp, store}, .value = rf_slice_str(value)};
    struct rf_row       row;
    assert_rc_ok(rf_set_write(&(struct rf_row){.key = name}, &write, &row));
    put(bench, node, &row);
    rf_blob_drop(row.blob);
}

static bool owns_key(const struct bench *bench, uint32_t node, const char *key)
{
    const struct rf_table *table = &bench->view->tables[0];
    const uint16_t        *replicas =
        rf_view_replicas(bench->view, table, token_of(bench, rf_slice_str(key)));
    bool owns = false;
    for (uint32_t r = 0; r < table->side[0].n_serving; r++) {
        owns = owns || bench->view->ring->members[replicas[r]].node == node_id(node);
    }
    return owns;
}

/* Adds a row of the time when the table kept no siblings. */
static void add_plain(struct bench *bench, uint32_t node, const char *key, uint16_t count,
                      const char *value)
{
    struct rf_row row = {.version = {rf_hlc_make(bench->cluster.now.wall_ms, count), 0x100},
                         .key = rf_slice_str(key),
                         .value = rf_slice_str(value)};
    put(bench, node, &row);
}

/* Values of node 0 are from the time of a join that was cancelled. */
static const struct former_key {
    const char *former;    /* value of node 0 */
    bool        is_plain;  /* the table kept no siblings then */
    bool        is_shared; /* nodes 2 and 3 have it, too */
    bool        is_missed; /* the owners have what was there before */
    bool        is_new;    /* the owners have the value "new" */
    bool        is_late;   /* node 0 has "late", too, which was written a moment ago */
    const char *wanted;    /* values of node 0 after it got the key */
} former_keys[] = {
    {"old", .is_new = true, .wanted = "new"},
    {"both", .is_shared = true, .is_new = true, .wanted = "both,new"},
    {"old", .is_new = true, .is_late = true, .wanted = "new,late"},
    {"old", .wanted = ""},
    {"old", .is_plain = true, .wanted = ""},
    {"old", .is_plain = true, .is_new = true, .wanted = "new"},
    {"last", .is_plain = true, .is_missed = true, .wanted = "last"},
    {"last", .is_plain = true, .is_missed = true, .is_late = true, .wanted = "last,late"},
};

static void add_former_key(struct bench *bench, const char *key, const struct former_key *kind)
{
    bool arrives = !owns_key(bench, 0, key);
    for (uint32_t node = 0; node < NODES; node++) {
        bool owns = owns_key(bench, node, key);
        bool has_former = node == 0 ? arrives : kind->is_shared && node >= 2;
        if (kind->is_missed && owns) {
            add_plain(bench, node, key, 1, "first");
        }
        if (has_former && kind->is_plain) {
            add_plain(bench, node, key, 5, kind->former);
        } else if (has_former) {
            add_value(bench, node, key, 5, kind->former);
        }
        if (kind->is_new && owns) {
            add_value(bench, node, key, 9, "new");
        }
    }
}

/* The table keeps siblings. */
static struct bench *begin_siblings(void)
{
    struct bench *bench = begin(3);
    bench->siblings = true;
    for (uint32_t node = 0; node < NODES; node++) {
        give_view(bench, node);
    }
    pause_comparisons(bench);
    return bench;
}

static const char *values_at(struct bench *bench, uint32_t node, const char *key)
{
    struct rf_slice name = rf_slice_str(key);
    uint32_t        at = seek(&bench->stores[node], token_of(bench, name), name);
    assert_true(at < bench->stores[node].n);
    return values_of(&bench->stores[node].rows[at]);
}

/* M11, in a table with siblings: node 0 gets keys of which it has old values. Those that the owners have replaced or deleted, and
 * forgotten, do not return. The others stay. */
static void replaced_siblings_do_not_return(void **state)
{
    (void)state;
    const uint32_t n_kinds = sizeof(former_keys) / sizeof(former_keys[0]);
    struct bench  *bench = begin_siblings();
    uint32_t       n = 0;
    char           key[16];
    bool           arrives[3000] = {false};
    for (uint32_t i = 0; i < 3000; i++) {
        snprintf(key, sizeof(key), "k%u", i);
        arrives[i] = !owns_key(bench, 0, key);
        add_former_key(bench, key, &former_keys[i % n_kinds]);
    }
    bench->cluster.now.wall_ms += 2 * GRACE_MS;
    for (uint32_t i = 0; i < 3000; i++) {
        snprintf(key, sizeof(key), "k%u", i);
        if (former_keys[i % n_kinds].is_late) {
            add_value(bench, 0, key, 7, "late");
        }
    }
    leave(bench, 3);
    assert_true(pass(bench, 60));
    for (uint32_t i = 0; i < 3000; i++) {
        snprintf(key, sizeof(key), "k%u", i);
        if (arrives[i]) {
            assert_string_equal(former_keys[i % n_kinds].wanted, values_at(bench, 0, key));
            n++;
        }
    }
    assert_in_range(n, 100, 2999);
    stop(bench);
}

#define OLD_KEYS 600u

static const char *old_key(uint32_t i)
{
    static char key[16];
    snprintf(key, sizeof(key), "k%u", i);
    return key;
}

/* Gives node 0 values of keys that it does not own, and lets tombstone_grace pass.
 * @param shared each value is on one owner too, as after a failed write */
static struct bench *begin_with_old_values(bool siblings, bool shared)
{
    struct bench *bench = siblings ? begin_siblings() : begin(3);
    pause_comparisons(bench);
    for (uint32_t i = 0; i < OLD_KEYS; i++) {
        const uint32_t holders[] = {0, 1 + i % 3};
        for (uint32_t h = 0; h <= shared && !owns_key(bench, 0, old_key(i)); h++) {
            if (siblings) {
                add_value(bench, holders[h], old_key(i), 5, "old");
            } else {
                add_plain(bench, holders[h], old_key(i), 5, "old");
            }
        }
    }
    bench->cluster.now.wall_ms += 2 * GRACE_MS;
    return bench;
}

static uint32_t count_kept(const struct bench *bench)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < bench->stores[0].n; i++) {
        n += count_values(&bench->stores[0].rows[i]);
    }
    return n;
}

/* M11: a value that any old owner has is no zombie, although a quorum of the owners lacks it. */
static void values_of_one_owner_stay(void **state)
{
    (void)state;
    for (uint32_t siblings = 0; siblings < 2; siblings++) {
        struct bench *bench = begin_with_old_values(siblings, true);
        uint32_t      n = count_kept(bench);
        assert_in_range(n, 50, OLD_KEYS);
        leave(bench, 3);
        assert_true(pass(bench, 60));
        assert_int_equal(0, rf_control_stats(bench->cluster.controls[0]).rows_forgotten);
        assert_int_equal(n, count_kept(bench));
        stop(bench);
    }
}

/* M11: zombie rows are removed only when a dead owner has returned, unless it is the one that leaves. */
static void zombies_wait_for_dead_owners(void **state)
{
    (void)state;
    for (uint32_t way = 0; way < 4; way++) {
        struct bench *bench = begin_with_old_values(way % 2, false);
        uint32_t      n = count_kept(bench), dead = 2 + way / 2;
        crash(bench, dead);
        seconds(bench, 20);
        leave(bench, 3);
        if (dead != 3) {
            assert_false(pass(bench, 60));
            assert_int_equal(n, count_kept(bench));
            struct rf_move_status status;
            assert_true(rf_control_move(bench->cluster.controls[0], 0, &status));
            assert_true(status.blocked);
            assert_non_null(strstr(status.why, "must confirm"));
            start_again(bench, dead);
        }
        assert_true(pass(bench, 60));
        assert_int_equal(0, count_kept(bench));
        stop(bench);
    }
}

/* M11: the removal of a node with a failed disk does not wait for it, although its process still runs. */
static void zombies_do_not_wait_for_a_failed_disk(void **state)
{
    (void)state;
    struct bench   *bench = begin_with_old_values(false, false);
    struct rf_event failed = {.kind = RF_EV_STORAGE, .as.peer.storage = RF_STORAGE_READ_ONLY};
    step(&bench->cluster, 3, &failed);
    bench->cluster.controls[3]->maps.is_volatile = true; /* so it sends no rows (M9) */
    seconds(bench, 5);
    leave(bench, 3);
    assert_true(pass(bench, 60));
    assert_int_equal(0, count_kept(bench));
    stop(bench);
}

/* M11, when memory runs out while a replaced value is removed: the copy is repeated. Method: the row without that value is the only
 * block of its size. */
static void replaced_siblings_need_memory(void **state)
{
    (void)state;
    struct bench *bench = begin_siblings();
    char          key[16] = "k0";
    char          value[400];
    memset(value, 'n', sizeof(value) - 1);
    value[sizeof(value) - 1] = 0;
    for (uint32_t i = 1; owns_key(bench, 0, key); i++) {
        snprintf(key, sizeof(key), "k%u", i);
    }
    add_value(bench, 0, key, 5, "old");
    for (uint32_t node = 1; node < NODES; node++) {
        add_value(bench, node, key, 9, value);
    }
    bench->cluster.now.wall_ms += 2 * GRACE_MS;
    test_mem_size = sizeof(struct rf_blob) + strlen(key) + 8 + 2 * 24 + 32 + strlen(value);
    test_mem_blocks = 1; /* the next one is refused */
    leave(bench, 3);
    assert_true(pass(bench, 120));
    assert_true(test_mem_blocks > 1);
    test_mem_size = 0;
    assert_string_equal(value, values_at(bench, 0, key));
    stop(bench);
}

static unsigned countdown; /* test_mem_countdown while the machine of node 0 does not run */

static void swap_countdown(uint32_t node)
{
    if (node == 0) {
        unsigned other = test_mem_countdown;
        test_mem_countdown = countdown;
        countdown = other;
    }
}

/* Node 0 gets ranges, and allocation number n of its machine fails (0: none). Returns how many rows it deletes that all owners
 * have forgotten. */
static uint32_t copy_without_memory(unsigned n)
{
    struct bench *bench = begin(3);
    uint32_t      deleted = 0;
    pause_comparisons(bench);
    for (uint32_t i = 0; i < 100; i++) {
        char          key[16];
        struct rf_row row = {.version = {rf_hlc_make(bench->cluster.now.wall_ms, 0), 0x100}};
        snprintf(key, sizeof(key), "k%u", 100 + i);
        row.key = rf_slice_str(key);
        put(bench, 0, &row);
        write_item(bench, i, 15, 10);
    }
    bench->cluster.now.wall_ms += 2 * GRACE_MS;
    give_command(bench, RF_TOPOLOGY_LEAVE, 3);
    struct rf_event commit = {.kind = RF_EV_TOPOLOGY,
                              .as.topology = {.command = RF_TOPOLOGY_COMMIT, .ticket = 1}};
    step(&bench->cluster, 0, &commit);
    settle(bench); /* the members agree; copies begin with the next view */
    assert_true(rf_map_is_moving(rf_control_map(bench->cluster.controls[0])));
    countdown = n;
    bench->cluster.around_step = swap_countdown;
    if (!pass(bench, 10)) {
        give_view(bench, 0); /* without memory for a view, copies begin with the next one */
        assert_true(pass(bench, 120));
    }
    for (uint32_t i = 0; i < 100; i++) {
        assert_true(has_item(bench, 0, i, 0));
        deleted += has_item(bench, 0, 100 + i, RF_ROW_TOMBSTONE);
    }
    stop(bench);
    return deleted;
}

/* M6 and M11, when memory runs out: a copy skips no tokens and no forgotten deletes. Method: each allocation fails in turn. */
static void copies_need_memory(void **state)
{
    (void)state;
    uint32_t deleted = copy_without_memory(0);
    assert_int_not_equal(0, deleted);
    for (unsigned n = 1; countdown == 0; n++) {
        assert_int_equal(deleted, copy_without_memory(n));
    }
}

/* The stores of all nodes still have the former map: writes that they have admitted with it may not be stored yet. */
static struct bench *leave_early(void)
{
    struct bench *bench = begin(3);
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 15, 10);
    }
    for (uint32_t node = 0; node < NODES; node++) {
        bench->stores[node].layout = 1;
    }
    leave(bench, 3);
    assert_false(pass(bench, 60));
    return bench;
}

static void take_maps(struct bench *bench)
{
    for (uint32_t node = 0; node < NODES; node++) {
        bench->stores[node].layout = 0;
    }
}

/* Two of three owners before are needed, and one is down besides the one that leaves: the step waits, and names it. */
static void waits_for_owners(void **state)
{
    (void)state;
    struct bench *bench = leave_early();
    crash(bench, 3);
    crash(bench, 2);
    take_maps(bench);
    assert_false(pass(bench, 60));
    struct rf_move_status status;
    assert_true(rf_control_move(bench->cluster.controls[0], 0, &status));
    assert_non_null(status.why);
    assert_non_null(strstr(status.why, "n"));
    start_again(bench, 2);
    assert_true(pass(bench, 60));
    stop(bench);
}

/* A node that gets ranges cannot use one of the tables, so it copies nothing of that one. The step waits for it, and names the
 * table: the owners before would delete the only copies. */
static void waits_for_usable_tables(void **state)
{
    (void)state;
    struct bench      *bench = begin(3);
    struct rf_control *control = bench->cluster.controls[0];
    rf_control_set_tables(control, control->config.tables, control->config.n_tables, "lost");
    leave(bench, 3);
    assert_false(pass(bench, 60));
    struct rf_move_status status;
    assert_true(rf_control_move(control, 0, &status));
    assert_non_null(strstr(status.why, "lost: this table cannot be used"));
    rf_control_set_tables(control, control->config.tables, control->config.n_tables, NULL);
    assert_false(pass(bench, 60)); /* only the next view has the table, and its ranges */
    rf_move_view(control, control->view);
    assert_true(pass(bench, 60));
    stop(bench);
}

/* The first owner cannot use a table, and gets no data in this step. Another owner ends the step (core/control/topology/README.md). */
static void others_end_the_step(void **state)
{
    (void)state;
    struct bench      *bench = begin(4);
    struct rf_control *control = bench->cluster.controls[0];
    rf_control_set_tables(control, control->config.tables, control->config.n_tables, "lost");
    leave(bench, 3);
    assert_true(pass(bench, 60));
    stop(bench);
}

static uint32_t count_open_questions(const struct bench *bench)
{
    uint32_t n = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        for (uint32_t i = 0; i < RF_MOVE_SHARES; i++) {
            n += bench->cluster.controls[node]->move.copies[i].copy.talk.initiator.answered != NULL;
        }
    }
    return n;
}

/* A node leaves, and a question of somebody who copies its rows is lost. */
static struct bench *lose_a_question(void)
{
    for (uint32_t rounds = 1; rounds < 100; rounds++) {
        struct bench *bench = begin(3);
        for (uint32_t i = 0; i < 500; i++) {
            write_item(bench, i, 15, 10);
        }
        give_command(bench, RF_TOPOLOGY_LEAVE, 3);
        bench->lose = rounds;
        give_command(bench, RF_TOPOLOGY_COMMIT, 0);
        if (count_open_questions(bench) != 0) {
            return bench;
        }
        stop(bench);
    }
    fail_msg("no question was lost");
    return NULL;
}

/* A partner restarts, and its answer never comes. The broken link ends the wait for it, not the time limit of 10 s. */
static void broken_links_end_questions(void **state)
{
    (void)state;
    struct bench *bench = lose_a_question();
    for (uint32_t node = 0; node < NODES; node++) {
        for (uint32_t peer = 0; peer < NODES; peer++) {
            struct rf_event broken = {.kind = RF_EV_LINK, .as.peer = {.node = node_id(peer)}};
            step(&bench->cluster, node, &broken);
        }
    }
    assert_true(pass(bench, 5));
    stop(bench);
}

/* M7: an owner before gives its rows when all that it admitted with an older map is stored. */
static void copies_wait_for_admitted_writes(void **state)
{
    (void)state;
    struct bench *bench = leave_early();
    take_maps(bench);
    assert_true(pass(bench, 60));
    stop(bench);
}

/* M12: deletes of a range do not settle while its owners change, so that they stay on disk; those of other ranges do. */
static void changing_ranges_do_not_settle(void **state)
{
    (void)state;
    struct bench *bench = leave_early();
    uint32_t      n_changing = 0, n_settled = 0;
    for (uint32_t i = 0; i < 2 * CONTROL_PARTITIONS; i++) {
        rf_marks_settle(bench->stores[0].marks[i / 2], RF_SETTLING_READS);
    }
    for (uint64_t i = 0; i < 256; i++) {
        uint64_t         token = i << 56 | i % CONTROL_PARTITIONS;
        struct rf_owners owners;
        bool             owns = false;
        rf_view_owners(&bench->view->tables[0], rf_ring_find(bench->view->ring, token), &owners);
        for (uint32_t o = 0; o < owners.n_before; o++) {
            owns = owns || bench->view->ring->members[owners.members[o]].node == node_id(0);
        }
        bool settled = rf_marks_settled(bench->stores[0].marks[i % CONTROL_PARTITIONS],
                                        RF_SETTLING_READS, (struct rf_span){token, token}) != 0;
        if (owns && owners.n != owners.n_before) {
            assert_false(settled);
            n_changing++;
        }
        n_settled += settled;
    }
    assert_true(n_changing != 0 && n_settled != 0);
    stop(bench);
}

/* An arriving owner has the records of idempotency keys that a majority of the owners before has, and follows no ballot that one
 * of them may have refused. */
static void records_come_along(void **state)
{
    (void)state;
    for (uint32_t holder = 0; holder < NODES; holder++) {
        struct bench  *bench = begin(3);
        uint8_t        value[RF_IDEM_RECORD];
        struct rf_idem idem = {.hash = {1}, .ballot = {rf_hlc_make(1000, 0), 0x100}, .until_ms = 1};
        struct rf_row  record;
        struct rf_row  row = {.version = {7, 7}};
        const uint16_t *owners =
            rf_view_replicas(bench->view, &bench->view->tables[0], RECORD_TOKEN);
        uint32_t arrives = 6; /* the node that is no owner; node 3 leaves */
        for (uint32_t i = 0; i < 3; i++) {
            arrives -= (uint32_t)(bench->view->ring->members[owners[i]].node >> 12) - 1;
        }
        assert_in_range(arrives, 0, 2); /* or choose another RECORD_TOKEN */
        rf_idem_record_make(&idem, RECORD_TOKEN, &row, value, &record);
        for (uint32_t i = 0; i < NODES; i++) { /* a majority has it */
            if (i != arrives && i != holder) {
                assert_rc_ok(rf_row_copy(&record, &bench->stores[i].record));
                bench->stores[i].promised = idem.ballot.hlc + 5;
            }
        }
        leave(bench, 3);
        assert_true(pass(bench, 60));
        assert_int_equal(RF_IDEM_HASH, bench->stores[arrives].record.key.size);
        assert_int_equal(idem.ballot.hlc + 5, bench->stores[arrives].promised);
        stop(bench);
    }
}

/* The records of all tables lie together, so further tables with the same owners add no copy of them. */
static void records_are_copied_once(void **state)
{
    (void)state;
    uint32_t n_scans[2] = {0};
    for (uint32_t many = 0; many < 2; many++) {
        struct bench  *bench = begin(3);
        uint8_t        value[RF_IDEM_RECORD];
        struct rf_idem idem = {.hash = {1}, .ballot = {rf_hlc_make(1000, 0), 0x100}, .until_ms = 1};
        struct rf_row  record, row = {.version = {7, 7}};
        bench->n_tables = many != 0 ? 5 : 1;
        publish_view(bench);
        rf_idem_record_make(&idem, RECORD_TOKEN, &row, value, &record);
        for (uint32_t i = 0; i < NODES; i++) {
            assert_rc_ok(rf_row_copy(&record, &bench->stores[i].record));
        }
        leave(bench, 3);
        assert_true(pass(bench, 60));
        for (uint32_t i = 0; i < NODES; i++) {
            n_scans[many] += bench->stores[i].n_record_scans;
        }
        stop(bench);
    }
    assert_int_not_equal(0, n_scans[0]);
    assert_int_equal(n_scans[0], n_scans[1]);
}

/* The records of a key group share a token, and may take several messages. The copy of any table meets them. */
static void many_records_of_one_token(void **state)
{
    (void)state;
    struct bench  *bench = begin(3);
    struct rf_idem idem = {
        .hash = {1}, .ballot = {rf_hlc_make(1000, 0), 0x100}, .until_ms = 1, .whole = true};
    struct rf_row record, row = aged_row(bench, 0, 0, 200000);
    struct rf_buf space = {0};
    assert_rc_ok(rf_idem_record_make_whole(&idem, RECORD_TOKEN, &row, &space, &record));
    for (uint32_t i = 0; i < NODES; i++) {
        assert_rc_ok(rf_row_copy(&record, &bench->stores[i].record));
        bench->stores[i].more_records = 63;
    }
    rf_buf_fini(&space);
    leave(bench, 3);
    assert_true(pass(bench, 60));
    assert_int_equal(UINT64_MAX, bench->stores[0].records_taken | bench->stores[1].records_taken |
                                     bench->stores[2].records_taken);
    stop(bench);
}

/* Two owners before must give their rows (M6), but the second one has the same, so they do not travel again. */
static void rows_travel_once(void **state)
{
    (void)state;
    struct bench *bench = begin(3);
    uint64_t      moved = 0;
    uint64_t      taken = 0;
    for (uint32_t i = 0; i < ITEMS; i++) {
        write_item(bench, i, 15, 1000);
    }
    pause_comparisons(bench);
    for (uint32_t node = 0; node < 3; node++) {
        moved -= bench->stores[node].n;
    }
    leave(bench, 3);
    assert_true(pass(bench, 60));
    for (uint32_t node = 0; node < 3; node++) {
        moved += bench->stores[node].n;
        taken += bench->stores[node].n_taken;
    }
    assert_true(moved > ITEMS / 2);
    assert_int_equal(moved, taken);
    stop(bench);
}

/* The owner that goes is dead. Its turns at sending do not fall to one of the others: each sends about half of what the other two get. */
static void live_owners_share_the_sending(void **state)
{
    (void)state;
    struct bench *bench = begin(3);
    uint64_t      taken = 0, sent[3];
    pause_comparisons(bench);
    for (uint32_t i = 0; i < ITEMS; i++) {
        write_item(bench, i, 15, 4000);
    }
    crash(bench, 3);
    seconds(bench, 30);
    for (uint32_t node = 0; node < NODES; node++) {
        bench->stores[node].layout = 1; /* else the first to have the map sends more */
    }
    leave(bench, 3);
    assert_false(pass(bench, 5));
    take_maps(bench);
    assert_true(pass(bench, 60));
    for (uint32_t node = 0; node < 3; node++) {
        taken += bench->stores[node].n_taken;
        sent[node] = rf_control_stats(bench->cluster.controls[node]).compare_bytes_sent;
    }
    for (uint32_t node = 0; node < 3; node++) {
        uint64_t fair = (taken - bench->stores[node].n_taken) * 50 / taken; /* percent */
        assert_in_range(sent[node] * 100 / (sent[0] + sent[1] + sent[2]), fair - 5, fair + 5);
    }
    stop(bench);
}

/* Time of a step in which each node gives and gets some megabytes, in tenths of a second. */
static uint64_t time_to_move(uint64_t bandwidth)
{
    struct bench   *bench = begin(3);
    struct rf_event configure = {
        .kind = RF_EV_REPAIR,
        .as.repair = {.command = RF_REPAIR_CONFIGURE, .bandwidth = bandwidth}};
    for (uint32_t i = 0; i < NODES; i++) {
        step(&bench->cluster, i, &configure);
    }
    for (uint32_t i = 0; i < 3000; i++) {
        write_item(bench, i, 15, 2000);
    }
    uint64_t began_us = bench->cluster.now.mono_us;
    leave(bench, 3);
    assert_true(pass(bench, 100));
    uint64_t took_us = bench->cluster.now.mono_us - began_us;
    stop(bench);
    return took_us / 100000;
}

/* S131: the bandwidth holds for all copies of a node together, also for those that others make of its rows. */
static void bandwidth_of_the_node(void **state)
{
    (void)state;
    uint64_t without_limit = time_to_move(0);
    assert_in_range(time_to_move(500000) - without_limit, 40, 300);
}

/* S132: where clients keep the stores busy, copies take longer. Only the bandwidth makes them rest. */
static void copies_rest_only_for_the_bandwidth(void **state)
{
    (void)state;
    uint64_t idle = time_to_move(0);
    take_us = 50000;
    uint64_t at_full_speed = time_to_move(0) - idle;
    uint64_t with_limit = time_to_move(1u << 30) - idle;
    take_us = 0;
    assert_true(at_full_speed != 0 && with_limit <= at_full_speed * 5 / 4);
}

/* The new id of a node that lost its disk may be known here later than there. Its question is answered at once, so that it does not
 * wait for the time limit. */
static void strangers_are_answered(void **state)
{
    (void)state;
    struct bench          *bench = begin(3);
    struct cluster        *cluster = &bench->cluster;
    struct rf_compare_body body = {.kind = RF_COMPARE_COPY, .table = bench->view->tables[0].id};
    struct rf_buf          buf = {0};
    rf_compare_body_encode(&buf, &body);
    struct rf_event event = {.kind = RF_EV_MESSAGE,
                             .as.message = {.kind = RF_MSG_COMPARE,
                                            .request_id = 77,
                                            .wall_ms = cluster->now.wall_ms,
                                            .body = rf_buf_slice(&buf)}};
    set_sender(&event, 3);
    event.as.message.from = 99u << 12;
    assert_int_equal(cluster->n, 0);
    step(cluster, 0, &event);
    assert_int_equal(cluster->n, 1);
    struct rf_blob   *frame = cluster->queue[cluster->first].frame;
    struct rf_message answer;
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &answer));
    assert_int_equal(answer.request_id, 77);
    assert_rc_ok(rf_compare_body_decode(answer.body, &body));
    assert_int_equal(body.status, RF_COMPARE_DIFFERS);
    rf_buf_fini(&buf);
    stop(bench);
}

/* The map changes again while stores take over the ranges of the former one. The new ranges are given to them at once: until then
 * the node gives no rows to others. */
static void maps_follow_each_other(void **state)
{
    (void)state;
    struct bench *bench = begin(3);
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 15, 10);
    }
    loses_ranges = true;
    leave(bench, 3);
    loses_ranges = false;
    give_command(bench, RF_TOPOLOGY_CANCEL, 0);
    leave(bench, 3);
    assert_true(pass(bench, 5));
    stop(bench);
}

/* Gives the table another number of copies and other quorums: three digits each. */
static void reshape(struct bench *bench, const char *present, const char *next)
{
    struct rf_event event = {.kind = RF_EV_TOPOLOGY,
                             .as.topology = {.command = RF_TOPOLOGY_RESHAPE, .ticket = 1}};
    event.as.topology.entry = rf_map_entry_make("t", rf_slice_str(next), rf_slice_str(present));
    event.as.topology.before = rf_map_table_digest(rf_control_map(bench->cluster.controls[0]), "t");
    step(&bench->cluster, 0, &event);
    rf_event_drop(&event);
    settle(bench);
    (void)pass(bench, 1);
}

/* Puts each item on its first owner only, and lets the table change. Returns the fewest owners that have an item afterwards. */
static uint32_t copies_after(struct bench *bench, const char *present, const char *next)
{
    uint32_t fewest = NODES;
    pause_comparisons(bench);
    for (uint32_t turn = 0; turn < 2; turn++) {
        for (uint32_t i = 0; i < 500; i++) {
            char          key[16];
            struct rf_row row = {.version = {rf_hlc_make(bench->cluster.now.wall_ms, 0), 0x100}};
            snprintf(key, sizeof(key), "k%u", i);
            row.key = rf_slice_str(key);
            row.value = rf_slice_str("value");
            const struct rf_table *table = &bench->view->tables[0];
            const uint16_t *owners = rf_view_replicas(bench->view, table, token_of(bench, row.key));
            uint32_t        n = 0;
            for (uint32_t o = 0; o < table->side[0].n_serving; o++) {
                uint32_t node = (uint32_t)(bench->view->ring->members[owners[o]].node >> 12) - 1;
                if (turn == 0 && o == 0) {
                    put(bench, node, &row);
                }
                n += has_item(bench, node, i, 0);
            }
            fewest = turn != 0 && n < fewest ? n : fewest;
        }
        if (turn == 0) {
            reshape(bench, present, next);
            assert_true(pass(bench, 60));
        }
    }
    return fewest;
}

/* M10: with a write quorum of one, an acknowledged write may be on one owner. When quorums or copies change, all owners
 * after copy it, also those that stay. */
static void changed_tables_are_copied(void **state)
{
    static const char *const cases[][2] = {{"111", "322"}, {"313", "322"}, {"313", "331"}};
    (void)state;
    for (uint32_t c = 0; c < 3; c++) {
        struct bench *bench = begin((uint8_t)(cases[c][0][0] - '0'));
        assert_int_equal(3, copies_after(bench, cases[c][0], cases[c][1]));
        stop(bench);
    }
}

/* U6 of core/control/streaming/README.md. */
static void a_step_waits_for_an_unfilled_owner(void **state)
{
    (void)state;
    unfilled = node_id(1);
    struct bench *bench = begin(3);
    leave(bench, 3);
    bool has_ended = pass(bench, 30);
    unfilled = 0;
    assert_false(has_ended);
    for (uint32_t node = 0; node < NODES; node++) {
        give_view(bench, node);
    }
    assert_true(pass(bench, 30));
    stop(bench);
}

/* In a large cluster, the dials for comparisons are paced, and those for streams are not. */
static void only_streams_are_urgent(void **state)
{
    (void)state;
    struct bench *bench = begin(3);
    seconds(bench, 20);
    assert_int_not_equal(0, oldest_equal_ms(bench, 0));
    assert_int_equal(0, bench->cluster.n_urgent);
    leave(bench, 3);
    assert_true(pass(bench, 30));
    assert_int_not_equal(0, bench->cluster.n_urgent);
    stop(bench);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_go_to_the_owners_after),
        cmocka_unit_test(forgotten_deletes_stay_deleted),
        cmocka_unit_test(replaced_siblings_do_not_return),
        cmocka_unit_test(values_of_one_owner_stay),
        cmocka_unit_test(zombies_wait_for_dead_owners),
        cmocka_unit_test(zombies_do_not_wait_for_a_failed_disk),
        cmocka_unit_test(replaced_siblings_need_memory),
        cmocka_unit_test(copies_need_memory),
        cmocka_unit_test(waits_for_owners),
        cmocka_unit_test(waits_for_usable_tables),
        cmocka_unit_test(others_end_the_step),
        cmocka_unit_test(broken_links_end_questions),
        cmocka_unit_test(records_come_along),
        cmocka_unit_test(records_are_copied_once),
        cmocka_unit_test(many_records_of_one_token),
        cmocka_unit_test(copies_wait_for_admitted_writes),
        cmocka_unit_test(changing_ranges_do_not_settle),
        cmocka_unit_test(rows_travel_once),
        cmocka_unit_test(live_owners_share_the_sending),
        cmocka_unit_test(bandwidth_of_the_node),
        cmocka_unit_test(copies_rest_only_for_the_bandwidth),
        cmocka_unit_test(strangers_are_answered),
        cmocka_unit_test(maps_follow_each_other),
        cmocka_unit_test(changed_tables_are_copied),
        cmocka_unit_test(a_step_waits_for_an_unfilled_owner),
        cmocka_unit_test(only_streams_are_urgent),
    };
    return cmocka_run_group_tests_name("move", tests, NULL, NULL);
}
