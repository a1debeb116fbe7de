/* The map of a cluster: the rules for the next one, and its bytes (core/control/topology/README.md). */
#include "test_util.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "ring/map_tables.h"
#include "ring/map_unfilled.h"
#include "ring/map_convert.h"
#include "ring/map_voters.h"

static struct rf_map_member member(uint64_t id, const char *name)
{
    struct rf_map_member member = {.node = id << 8, .state = RF_MEMBER_NORMAL, .vnodes = 8};
    snprintf(member.name, sizeof(member.name), "%s", name);
    snprintf(member.rack, sizeof(member.rack), "r%u", (unsigned)(id % 3));
    return member;
}

/* Map 1 with the owners n1, n2, … */
static struct rf_map first_map(uint32_t n)
{
    static struct rf_map_member members[16];
    struct rf_map               map = {0};
    for (uint32_t i = 0; i < n; i++) {
        char name[16];
        snprintf(name, sizeof(name), "n%u", i + 1);
        members[i] = member(i + 1, name);
    }
    assert_rc_ok(rf_map_copy(
        &(struct rf_map){
            .epoch = 1, .layout = 1, .features = RF_FEATURES, .n = n, .members = members},
        &map));
    return map;
}

/* Every map must be readable by others: it goes through its bytes. */
static void check(struct rf_map *map)
{
    struct rf_buf buf = {0};
    struct rf_map same = {0};
    rf_map_encode(&buf, map);
    assert_rc_ok(rf_map_decode(rf_buf_slice(&buf), &same));
    assert_true(rf_map_digest(map) == rf_map_digest(&same));
    rf_map_fini(map);
    *map = same;
    rf_buf_fini(&buf);
}

static void did(struct rf_map *map, const char *reason)
{
    assert_null(reason);
    check(map);
}

/* The map refuses the change with these words, and stays as it is. */
static void refused(struct rf_map *map, uint64_t digest, const char *reason, const char *words)
{
    assert_non_null(reason);
    assert_non_null(strstr(reason, words));
    assert_true(digest == rf_map_digest(map));
}

/* context: the id of the only node that is down, or NULL. */
static bool is_down(void *context, uint64_t node)
{
    return context != NULL && *(uint64_t *)context == node;
}

static enum rf_member_state state_of(const struct rf_map *map, uint64_t id)
{
    const struct rf_map_member *found = rf_map_find(map, id << 8);
    return found == NULL ? (enum rf_member_state)0 : (enum rf_member_state)found->state;
}

/* A join, a leave and a replacement that were planned one after another become one step. Owners change at its begin and
 * its end, so the layout changes there, and only there. */
static void planned_changes_are_one_step(void **state)
{
    (void)state;
    struct rf_map        map = first_map(4);
    struct rf_map_member n5 = member(5, "n5");
    struct rf_map_member n6 = member(6, "n6");
    struct rf_map_member n1 = map.members[0];
    did(&map, rf_map_plan(&map, RF_PLAN_JOIN, &n5, 0));
    did(&map, rf_map_plan(&map, RF_PLAN_REPLACE, &n6, 2 << 8));
    did(&map, rf_map_plan(&map, RF_PLAN_LEAVE, &n1, 0));
    assert_int_equal(4, map.epoch);
    assert_int_equal(1, map.layout);
    assert_false(rf_map_is_moving(&map));
    did(&map, rf_map_commit(&map));
    assert_int_equal(5, map.layout);
    assert_true(rf_map_is_moving(&map));
    assert_int_equal(RF_MEMBER_LEAVING, state_of(&map, 1));
    assert_int_equal(RF_MEMBER_LEAVING, state_of(&map, 2));
    assert_int_equal(RF_MEMBER_ARRIVING, state_of(&map, 5));
    assert_string_equal("n2", rf_map_find(&map, 6 << 8)->tokens_of);
    did(&map, rf_map_finish(&map));
    assert_int_equal(6, map.layout);
    assert_int_equal(RF_MEMBER_LEFT, state_of(&map, 1));
    assert_int_equal(RF_MEMBER_LEFT, state_of(&map, 2));
    assert_int_equal(RF_MEMBER_NORMAL, state_of(&map, 5));
    assert_int_equal(0, rf_map_find(&map, 6 << 8)->instead_of);
    struct rf_member filled = {.node = 6 << 8, .name = "n6", .vnodes = 99};
    rf_map_fill(&map, &filled);
    assert_int_equal(RF_MEMBER_NORMAL, filled.state);
    assert_int_equal(8, filled.vnodes);
    assert_string_equal("n2", filled.tokens_of);
    rf_map_fini(&map);
}

/* Changes that make no sense are refused with the reason, and the map stays as it is. */
static void refusals_name_the_reason(void **state)
{
    (void)state;
    struct rf_map        map = first_map(2);
    struct rf_map_member n1 = map.members[0];
    struct rf_map_member n2 = map.members[1];
    struct rf_map_member n3 = member(3, "n3");
    struct rf_map_member other = member(4, "n2");
    uint64_t             digest = rf_map_digest(&map);
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_JOIN, &n1, 0), "owns data already");
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_JOIN, &other, 0), "another node of this name");
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_LEAVE, &n3, 0), "no such member");
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_REPLACE, &n3, 9 << 8), "owns no data");
    refused(&map, digest, rf_map_commit(&map), "nothing is planned");
    refused(&map, digest, rf_map_cancel(&map, is_down, NULL), "nothing is planned");
    refused(&map, digest, rf_map_finish(&map), "no topology change is in progress");
    did(&map, rf_map_plan(&map, RF_PLAN_LEAVE, &n1, 0));
    digest = rf_map_digest(&map);
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_LEAVE, &n1, 0), "planned already");
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_LEAVE, &n2, 0), "the last node");
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_REPLACE, &n3, n1.node), "planned already");
    did(&map, rf_map_commit(&map));
    digest = rf_map_digest(&map);
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_JOIN, &n3, 0), "in progress");
    refused(&map, digest, rf_map_commit(&map), "in progress");
    did(&map, rf_map_finish(&map));
    digest = rf_map_digest(&map);
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_JOIN, &n1, 0), "left permanently");
    rf_map_fini(&map);
}

/* Without its step or its plans a map has the owners that it had before. */
static void cancel_brings_the_owners_back(void **state)
{
    (void)state;
    struct rf_map        map = first_map(3);
    struct rf_map_member n4 = member(4, "n4");
    for (uint32_t commits = 0; commits < 2; commits++) {
        uint64_t layout = map.layout;
        did(&map, rf_map_plan(&map, RF_PLAN_REPLACE, &n4, 1 << 8));
        if (commits == 1) {
            did(&map, rf_map_commit(&map));
        }
        did(&map, rf_map_cancel(&map, is_down, NULL));
        assert_int_equal(3, map.n);
        assert_int_equal(RF_MEMBER_NORMAL, state_of(&map, 1));
        assert_true(commits == 1 ? map.layout == map.epoch : map.layout == layout);
    }
    rf_map_fini(&map);
}

/* A member that lost its disk gets its tokens back in each situation: nothing else goes on, its replacement or its leave
 * was planned, or a step is under way. It may lose the new disk, too. Its return is not cancelled, because the
 * former id has no data any more. */
static void returned_members_get_their_tokens(void **state)
{
    (void)state;
    struct rf_map        map = first_map(3);
    struct rf_map_member n4 = member(4, "n4");
    struct rf_map_member again = member(5, "n1");
    struct rf_map_member third = member(6, "n1");
    struct rf_map_member n3 = map.members[2];
    did(&map, rf_map_plan(&map, RF_PLAN_REPLACE, &n4, 1 << 8));
    did(&map, rf_map_return(&map, &again, 1 << 8));
    assert_null(rf_map_find(&map, n4.node));
    assert_int_equal(RF_MEMBER_LEAVING, state_of(&map, 1));
    assert_int_equal(RF_MEMBER_ARRIVING, state_of(&map, 5));
    did(&map, rf_map_return(&map, &third, 5 << 8));
    assert_int_equal(RF_MEMBER_LEFT, state_of(&map, 5));
    assert_int_equal(1 << 8, rf_map_find(&map, 6 << 8)->instead_of);
    uint64_t digest = rf_map_digest(&map);
    refused(&map, digest, rf_map_cancel(&map, is_down, NULL), "cannot be cancelled");
    did(&map, rf_map_finish(&map));
    assert_string_equal("", rf_map_find(&map, 6 << 8)->tokens_of);
    did(&map, rf_map_plan(&map, RF_PLAN_LEAVE, &n3, 0));
    did(&map, rf_map_plan(&map, RF_PLAN_JOIN, &n4, 0));
    did(&map, rf_map_commit(&map));
    struct rf_map_member n2 = member(7, "n2");
    struct rf_map_member n4_again = member(8, "n4");
    did(&map, rf_map_return(&map, &n2, 2 << 8));
    did(&map, rf_map_return(&map, &n4_again, 4 << 8));
    did(&map, rf_map_cancel(&map, is_down, NULL));
    assert_int_equal(RF_MEMBER_NORMAL, state_of(&map, 3));
    assert_int_equal(RF_MEMBER_ARRIVING, state_of(&map, 7));
    assert_int_equal(RF_MEMBER_LEAVING, state_of(&map, 2));
    assert_int_equal(0, state_of(&map, 8));
    rf_map_fini(&map);
}

/* A member that returned with an empty disk dies again, for good: the change can be cancelled, and the node be removed. */
static void returned_members_can_be_given_up(void **state)
{
    (void)state;
    struct rf_map        map = first_map(4);
    struct rf_map_member again = member(5, "n1");
    struct rf_map_member other = member(6, "n2");
    did(&map, rf_map_return(&map, &again, 1 << 8));
    did(&map, rf_map_return(&map, &other, 2 << 8));
    assert_true(rf_map_by_name(&map, "n1")->node == again.node);
    did(&map, rf_map_cancel(&map, is_down, &again.node));
    assert_int_equal(RF_MEMBER_NORMAL, state_of(&map, 1));
    assert_int_equal(0, state_of(&map, 5));
    assert_int_equal(RF_MEMBER_ARRIVING, state_of(&map, 6));
    assert_true(rf_map_by_name(&map, "n1")->node == 1 << 8);
    did(&map, rf_map_finish(&map));
    struct rf_map_member n1 = *rf_map_find(&map, 1 << 8);
    did(&map, rf_map_plan(&map, RF_PLAN_LEAVE, &n1, 0));
    did(&map, rf_map_commit(&map));
    did(&map, rf_map_finish(&map));
    assert_null(rf_map_by_name(&map, "n1"));
    rf_map_fini(&map);
}

/* In one rack, the owners that have been there longest decide, at most nine; leaving ones until they have left, arriving ones not
 * before the end of the step. A member that lost its disk decides under its new id at once. */
static void voters_are_the_oldest_owners(void **state)
{
    (void)state;
    uint64_t             voters[RF_VOTERS_MAX];
    struct rf_map        map = first_map(11);
    struct rf_map_member n1 = map.members[0];
    did(&map, rf_map_plan(&map, RF_PLAN_LEAVE, &n1, 0));
    did(&map, rf_map_commit(&map));
    assert_int_equal(9, rf_map_voters(&map, voters));
    assert_int_equal(1 << 8, voters[0]);
    did(&map, rf_map_finish(&map));
    assert_int_equal(9, rf_map_voters(&map, voters));
    assert_int_equal(2 << 8, voters[0]);
    assert_int_equal(10 << 8, voters[8]);
    rf_map_fini(&map);
    map = first_map(3);
    struct rf_map_member n4 = member(4, "n4");
    struct rf_map_member again = member(5, "n1");
    did(&map, rf_map_plan(&map, RF_PLAN_JOIN, &n4, 0));
    did(&map, rf_map_commit(&map));
    did(&map, rf_map_return(&map, &again, 1 << 8));
    assert_int_equal(3, rf_map_voters(&map, voters));
    assert_int_equal(2 << 8, voters[0]);
    assert_int_equal(5 << 8, voters[2]);
    rf_map_fini(&map);
}

/* Sixteen owners: the ten oldest in one rack, and three in each of two others. */
static struct rf_map uneven_racks(void)
{
    struct rf_map map = first_map(16);
    for (uint32_t i = 0; i < map.n; i++) {
        snprintf(map.members[i].rack, sizeof(map.members[i].rack), "r%u", i < 10 ? 0 : 1 + i % 2);
    }
    return map;
}

/* Bit i: the member n(i + 1) votes. */
static uint32_t voter_bits(const struct rf_map *map)
{
    uint64_t voters[RF_VOTERS_MAX];
    uint32_t bits = 0;
    for (uint32_t i = rf_map_voters(map, voters); i-- > 0;) {
        bits |= 1u << ((voters[i] >> 8) - 1);
    }
    return bits;
}

/* context: bits as above. */
static bool is_among(void *context, uint64_t node)
{
    return (*(uint32_t *)context >> ((node >> 8) - 1) & 1) != 0;
}

/* Converts the bytes, which rf_map_decode refuses before. */
static struct rf_map convert(struct rf_buf *bytes)
{
    struct rf_map map = {0};
    assert_rc(RF_WRONG_VERSION, rf_map_decode(rf_buf_slice(bytes), &map));
    assert_rc_ok(rf_map_convert(bytes, 77));
    assert_rc_ok(rf_map_decode(rf_buf_slice(bytes), &map));
    assert_true(map.epoch == 1 && map.features == (RF_BASE_FEATURES | RF_FEATURE_RESTORED_FROM |
                                                   RF_FEATURE_TOKEN_ROTATION | RF_FEATURE_INDEXES |
                                                   RF_FEATURE_RESTORE_UNTIL));
    rf_buf_clear(bytes);
    return map;
}

/* A converted map keeps its voters: in format 5 these are the seven oldest owners that are not silent. A map of 0.4.0 stays as it is. */
static void old_maps_are_converted(void **state)
{
    (void)state;
    struct rf_map map = uneven_racks();
    struct rf_buf bytes = {0};
    uint32_t      down = 0;
    map.members[1].silent = true;
    map.secret = 5;
    rf_map_encode(&bytes, &map);
    bytes.data[0] = 5;
    bytes.size -= 12; /* features and secret */
    struct rf_map first = convert(&bytes);
    assert_true(voter_bits(&first) == 0xfd && first.secret == 77);
    assert_true(rf_map_replace_voters(&first, is_among, &down));
    assert_int_equal(0xfc07, voter_bits(&first));

    map.features = 4095; /* of release 0.3.0 */
    rf_map_encode(&bytes, &map);
    struct rf_map later = convert(&bytes);
    assert_true(voter_bits(&later) == voter_bits(&map) && later.secret == 5);

    struct rf_map same = {0};
    map.features = RF_BASE_FEATURES;
    rf_map_encode(&bytes, &map);
    assert_rc_ok(rf_map_convert(&bytes, 77));
    assert_rc_ok(rf_map_decode(rf_buf_slice(&bytes), &same));
    assert_true(rf_map_digest(&same) == rf_map_digest(&map));
    rf_map_fini(&same);
    rf_map_fini(&later);
    rf_map_fini(&first);
    rf_map_fini(&map);
    rf_buf_fini(&bytes);
}

/* No rack has a majority of the voters. A dead voter is replaced while a live owner has no vote, and votes again when it is back. */
static void voters_are_spread_and_replaced(void **state)
{
    (void)state;
    struct rf_map map = uneven_racks();
    uint32_t      down = 0;
    assert_int_equal(0xfc07, voter_bits(&map));
    assert_false(rf_map_replace_voters(&map, is_among, &down));
    down = 0x000f;
    assert_true(rf_map_replace_voters(&map, is_among, &down));
    check(&map);
    assert_int_equal(0xfc70, voter_bits(&map));
    down =
        0x03ff; /* six are left, and dead voters keep their votes: five of nine decide, not four of six */
    (void)rf_map_replace_voters(&map, is_among, &down);
    assert_int_equal(0xfc70, voter_bits(&map));
    down = 0;
    assert_true(rf_map_replace_voters(&map, is_among, &down));
    assert_int_equal(0xfc07, voter_bits(&map));
    rf_map_fini(&map);
}

static bool adopt(struct rf_map *map, const char *text, uint64_t file_ms)
{
    struct rf_map_table file = {
        .name = "orders", .text = rf_blob_copy(rf_slice_str(text)), .file_ms = file_ms};
    bool changed = rf_map_adopt(map, &file, 1, true);
    map->epoch += changed;
    rf_blob_drop(file.text);
    check(map);
    return changed;
}

/* The file that was written last is in the map, until the table is given to `table apply`. A step begins again for a new table. */
static void files_are_adopted(void **state)
{
    (void)state;
    struct rf_map        map = uneven_racks();
    struct rf_map_member first = map.members[0];
    did(&map, rf_map_plan(&map, RF_PLAN_LEAVE, &first, 0));
    did(&map, rf_map_commit(&map));
    assert_true(adopt(&map, "first", 5));
    assert_int_equal(map.epoch, map.layout);
    assert_false(adopt(&map, "first", 6));
    assert_false(adopt(&map, "stale", 4));
    assert_true(adopt(&map, "edited", 7));
    assert_int_equal(7, rf_map_table(&map, "orders")->file_ms);
    did(&map, rf_map_define(&map, "orders", rf_slice_str("applied"), false));
    assert_false(adopt(&map, "too late", 8));
    did(&map, rf_map_drop(&map, "orders"));
    assert_false(adopt(&map, "too late", 9));
    rf_map_fini(&map);
}

/* A map with as many names of tables as it may have is read whole, and refused when one of them is there twice. */
static void names_of_tables_are_unique(void **state)
{
    (void)state;
    struct rf_map map = {.n_tables = RF_MAP_TABLES_MAX};
    map.tables = RF_NEW_ARRAY(struct rf_map_table, map.n_tables);
    for (uint32_t twice = 0; twice < 2; twice++) {
        struct rf_map read = {0};
        struct rf_buf buf = {0};
        for (uint32_t t = 0; t < map.n_tables; t++) {
            map.tables[t].incarnation = 1;
            snprintf(map.tables[t].name, sizeof(map.tables[t].name), "t%u",
                     t % (map.n_tables - twice));
        }
        rf_map_tables_write(&buf, &map);
        assert_int_equal(!twice, rf_map_tables_read(rf_buf_slice(&buf), &read));
        assert_int_equal(twice ? 0 : map.n_tables, read.n_tables);
        rf_map_tables_fini(&read);
        rf_buf_fini(&buf);
    }
    rf_map_tables_fini(&map);
}

/* Damaged bytes, and maps that break a rule, are refused. Method: every prefix; ids and names that are there
 * twice; no owner. */
static void wrong_maps_are_refused(void **state)
{
    (void)state;
    struct rf_map map = first_map(3);
    struct rf_map other = {0};
    struct rf_buf buf = {0};
    rf_map_encode(&buf, &map);
    for (size_t n = 0; n < buf.size; n++) {
        assert_rc(RF_CORRUPT, rf_map_decode(rf_slice(buf.data, n), &other));
    }
    for (uint32_t i = 0; i < 5; i++) {
        struct rf_map_member before = map.members[1];
        if (i == 0) {
            map.members[1].node = map.members[0].node;
        } else if (i == 1) {
            memcpy(map.members[1].name, "n1", 3);
        } else if (i == 2) {
            map.members[1].plan = RF_PLAN_JOIN;
        } else if (i == 3) {
            map.members[1].state = RF_MEMBER_JOINING;
        } else {
            memcpy(map.members[1].name, "a b", 4);
        }
        rf_buf_clear(&buf);
        rf_map_encode(&buf, &map);
        assert_rc(RF_CORRUPT, rf_map_decode(rf_buf_slice(&buf), &other));
        map.members[1] = before;
    }
    map.n = 0;
    rf_buf_clear(&buf);
    rf_map_encode(&buf, &map);
    assert_rc(RF_CORRUPT, rf_map_decode(rf_buf_slice(&buf), &other));
    rf_buf_fini(&buf);
    rf_map_fini(&map);
}

static const struct rf_map_table *table_of(const struct rf_map *map)
{
    const struct rf_map_table *table = rf_map_table(map, "t");
    assert_non_null(table);
    return table;
}

/* A table that gets other owners changes in a step of its own, with the same rules as members (M10). */
static void tables_change_in_steps(void **state)
{
    struct rf_map        map = first_map(3);
    struct rf_map_member n4 = member(4, "n4");
    struct rf_slice      one = rf_slice_str("n: 1"), three = rf_slice_str("n: 3");
    (void)state;
    did(&map, rf_map_reshape(&map, "t", one, three));
    assert_true(rf_map_is_moving(&map) && map.layout == map.epoch);
    assert_slice(rf_slice(table_of(&map)->text->data, table_of(&map)->text->size), "n: 1");
    uint64_t digest = rf_map_digest(&map);
    refused(&map, digest, rf_map_plan(&map, RF_PLAN_JOIN, &n4, 0), "in progress");
    refused(&map, digest, rf_map_reshape(&map, "other", one, three), "being streamed");
    refused(&map, digest, rf_map_define(&map, "t", three, false), "being streamed");
    did(&map, rf_map_cancel(&map, is_down, NULL));
    assert_false(rf_map_is_moving(&map));
    assert_slice(rf_slice(table_of(&map)->text->data, table_of(&map)->text->size), "n: 1");
    did(&map, rf_map_reshape(&map, "t", one, three));
    did(&map, rf_map_finish(&map));
    assert_null(table_of(&map)->next);
    assert_slice(rf_slice(table_of(&map)->text->data, table_of(&map)->text->size), "n: 3");
    /* A table can be dropped at any time; who copies it begins again without it. */
    did(&map, rf_map_reshape(&map, "t", three, one));
    did(&map, rf_map_drop(&map, "t"));
    assert_true(!rf_map_is_moving(&map) && map.layout == map.epoch);
    rf_map_fini(&map);
}

/* A cluster never forgets a name of a table. When all places are taken, those of dropped tables can be used again. */
static void names_of_dropped_tables(void **state)
{
    (void)state;
    struct rf_map   map = first_map(1);
    struct rf_slice text = rf_slice_str("table: t");
    char            name[16] = "";
    for (uint32_t i = 0; i < 4096; i++) {
        snprintf(name, sizeof(name), "t%u", i);
        assert_null(rf_map_drop(&map, name));
    }
    uint64_t digest = rf_map_digest(&map);
    refused(&map, digest, rf_map_define(&map, "new", text, false),
            "name of a table that was dropped");
    refused(&map, digest, rf_map_drop(&map, "new"), "delete the table definition");
    did(&map, rf_map_define(&map, name, text, false));
    rf_map_fini(&map);
}

/* context: the ids of nodes that are up, 0 at the end. */
static bool is_lost(void *context, uint64_t node)
{
    const uint64_t *up = context;
    while (*up != 0 && *up != node) {
        up++;
    }
    return *up == 0;
}

/* The only node that was left goes on alone, and is lost before the others have their votes again. They can go on, too. */
static void silent_members_can_go_on(void **state)
{
    (void)state;
    uint64_t      first[] = {1 << 8, 0}, others[] = {2 << 8, 3 << 8, 0};
    uint64_t      voters[RF_VOTERS_MAX];
    struct rf_map map = first_map(3);
    did(&map, rf_map_recover(&map, is_lost, first));
    assert_int_equal(1, rf_map_voters(&map, voters));
    did(&map, rf_map_recover(&map, is_lost, others));
    assert_int_equal(2, rf_map_voters(&map, voters));
    assert_int_equal(2 << 8, voters[0]);
    rf_map_fini(&map);
}

/* With their progress, the definitions of a thousand tables pass the limit that they kept in the cluster of the backup. */
static void a_restore_has_room_for_all_tables(void **state)
{
    (void)state;
    struct rf_map map = uneven_racks();
    char          closed[400], open[400], name[16];
    snprintf(closed, sizeof(closed), "version: 1\nrestoring: {%350s}\n", "");
    snprintf(open, sizeof(open), "version: 1\n#%200s\n", "");
    for (uint32_t i = 0; i < 2000; i++) {
        if (i == 1000) {
            assert_non_null(rf_map_define(&map, "other", rf_slice_str(open), false));
        }
        snprintf(name, sizeof(name), "t%u", i % 1000);
        assert_null(rf_map_define(&map, name, rf_slice_str(i < 1000 ? closed : open), true));
    }
    assert_null(rf_map_define(&map, "other", rf_slice_str(open), false));
    rf_map_fini(&map);
}

/* The kept map has the owners n1 to n3, of which n1 and n3 have missed the restore of the table t. */
static void unfilled_owners(void **state)
{
    (void)state;
    struct rf_map map = {0};
    uint8_t       bytes[512];
    FILE         *file = fopen("tests/stored/map-7", "rbe");
    assert_non_null(file);
    size_t size = fread(bytes, 1, sizeof(bytes), file);
    assert_int_equal(0, fclose(file));
    for (size_t cut = 0; cut < size; cut++) {
        assert_int_equal(RF_CORRUPT, rf_map_decode(rf_slice(bytes, cut), &map).rc);
    }
    assert_rc_ok(rf_map_decode(rf_slice(bytes, size), &map));
    uint64_t digest = rf_map_digest(&map), definition = rf_map_table_digest(&map, "t");
    assert_true(rf_map_set_unfilled(&map, "t", 2 << 8, true) &&
                rf_map_set_unfilled(&map, "t", 1 << 8, false));
    assert_true(digest != rf_map_digest(&map) && definition == rf_map_table_digest(&map, "t"));
    did(&map, rf_map_define(&map, "t", rf_slice_str("other"), false));
    assert_int_equal(2, rf_map_n_unfilled(&map));
    map.members[2].state = RF_MEMBER_LEFT;
    assert_true(rf_map_prune_unfilled(&map));
    for (uint64_t id = 1; id <= 3; id++) {
        assert_int_equal(id == 2, rf_unfilled_has(map.tables[0].unfilled, id << 8));
    }
    did(&map, rf_map_drop(&map, "t"));
    assert_int_equal(0, rf_map_n_unfilled(&map));
    rf_map_fini(&map);
}

/* The stored map has the table t, which was created at 1799159400000, and the table u without a creation time. */
static void creation_times(void **state)
{
    (void)state;
    struct rf_map map = {0};
    uint8_t       bytes[512];
    FILE         *file = fopen("tests/stored/map-8", "rbe");
    assert_non_null(file);
    size_t size = fread(bytes, 1, sizeof(bytes), file);
    assert_int_equal(0, fclose(file));
    for (size_t cut = 0; cut < size; cut++) {
        assert_int_equal(RF_CORRUPT, rf_map_decode(rf_slice(bytes, cut), &map).rc);
    }
    assert_rc_ok(rf_map_decode(rf_slice(bytes, size), &map));
    assert_true(rf_map_set_unfilled(&map, "u", 2 << 8, true));
    did(&map, rf_map_define(&map, "t", rf_slice_str("other"), false));
    assert_true(map.tables[0].created_ms == 1799159400000 && map.tables[1].created_ms == 0);
    assert_int_equal(1, rf_map_n_unfilled(&map));
    did(&map, rf_map_drop(&map, "t"));
    map.features = RF_BASE_FEATURES; /* release 0.4.0 must be able to read the map */
    rf_map_note_created(&map, "u", 1);
    assert_false(rf_map_has_created(&map));
    rf_map_fini(&map);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(planned_changes_are_one_step),
        cmocka_unit_test(refusals_name_the_reason),
        cmocka_unit_test(cancel_brings_the_owners_back),
        cmocka_unit_test(returned_members_get_their_tokens),
        cmocka_unit_test(returned_members_can_be_given_up),
        cmocka_unit_test(voters_are_the_oldest_owners),
        cmocka_unit_test(voters_are_spread_and_replaced),
        cmocka_unit_test(old_maps_are_converted),
        cmocka_unit_test(files_are_adopted),
        cmocka_unit_test(names_of_tables_are_unique),
        cmocka_unit_test(silent_members_can_go_on),
        cmocka_unit_test(wrong_maps_are_refused),
        cmocka_unit_test(tables_change_in_steps),
        cmocka_unit_test(unfilled_owners),
        cmocka_unit_test(creation_times),
        cmocka_unit_test(names_of_dropped_tables),
        cmocka_unit_test(a_restore_has_room_for_all_tables),
    };
    return cmocka_run_group_tests_name("map", tests, NULL, NULL);
}
