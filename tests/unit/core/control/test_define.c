/* Tables that are defined and dropped while the cluster runs: the map carries their definitions to all members. */
#include "control_util.h"

#include "ring/map_rights.h"
#include "ring/map_tables.h"

static void give(struct cluster *cluster, uint32_t node, enum rf_topology_command command,
                 const char *name, const char *text)
{
    static uint64_t ticket;
    struct rf_event event = {.kind = RF_EV_TOPOLOGY,
                             .as.topology = {.command = command, .ticket = ++ticket}};
    event.as.topology.entry = rf_map_entry_make(name, rf_slice_str(text), rf_slice(NULL, 0));
    const struct rf_map *map = rf_control_map(cluster->controls[node]);
    event.as.topology.before = command == RF_TOPOLOGY_GRANT ? rf_map_right_digest(map, name)
                                                            : rf_map_table_digest(map, name);
    cluster->commands[node].ticket = 0;
    step(cluster, node, &event);
    rf_event_drop(&event);
}

static const struct rf_map_table *table_at(const struct cluster *cluster, uint32_t node)
{
    return rf_map_table(rf_control_map(cluster->controls[node]), "carts");
}

/* A table that is dropped and made again has another id, on all nodes, so that its former rows never return. */
static void definitions_reach_all_members(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        first = rf_table_id("carts", 1);
    give(cluster, 1, RF_TOPOLOGY_DEFINE, "carts", "table: carts\n");
    deliver(cluster);
    assert_true(cluster->commands[1].ticket != 0 && cluster->commands[1].why == NULL);
    for (uint32_t i = 0; i < NODES; i++) {
        const struct rf_map_table *table = table_at(cluster, i);
        assert_non_null(table);
        assert_slice(rf_slice(table->text->data, table->text->size), "table: carts\n");
        assert_int_equal(1, table->incarnation);
        assert_false(rf_map_has_dropped(rf_control_map(cluster->controls[i]), first));
    }
    give(cluster, 2, RF_TOPOLOGY_DROP, "carts", "");
    deliver(cluster);
    assert_null(table_at(cluster, 0)->text);
    give(cluster, 0, RF_TOPOLOGY_DEFINE, "carts", "table: carts\nttl: 1h\n");
    deliver(cluster);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(2, table_at(cluster, i)->incarnation);
        assert_true(rf_map_has_dropped(rf_control_map(cluster->controls[i]), first));
    }
}

static void pass(struct cluster *cluster, uint32_t ms)
{
    for (uint32_t t = 0; t < ms; t += 10) {
        cluster->now.mono_us += 10000;
        cluster->now.wall_ms += 10;
        for (uint32_t i = 0; i < NODES; i++) {
            struct rf_event tick = {.kind = RF_EV_TICK};
            step(cluster, i, &tick);
        }
        deliver(cluster);
    }
}

/* Who asks for a table gets the answer when all live members serve it. Method: node 2 gets nothing at first. */
static void a_change_is_confirmed_by_all(void **state)
{
    struct cluster *cluster = *state;
    give(cluster, 0, RF_TOPOLOGY_DEFINE, "carts", "table: carts\n");
    while (cluster->n != 0) {
        if (cluster->queue[cluster->first].to == 2) {
            lose_one(cluster);
        } else {
            deliver_one(cluster);
        }
    }
    assert_true(cluster->commands[0].ticket != 0 && cluster->commands[0].why == NULL);
    assert_null(table_at(cluster, 2));
    give(cluster, 0, RF_TOPOLOGY_CONFIRM, "carts", "");
    assert_int_equal(0, cluster->commands[0].ticket);
    pass(cluster, 1000);
    assert_non_null(table_at(cluster, 2));
    assert_true(cluster->commands[0].ticket != 0 && cluster->commands[0].why == NULL);
}

/* The text of a right at a node; "": there is none. */
static const char *right_at(const struct cluster *cluster, uint32_t node, const char *name)
{
    static char          text[64];
    const struct rf_map *map = rf_control_map(cluster->controls[node]);
    text[0] = 0;
    for (uint32_t i = 0; i < map->n_rights; i++) {
        const struct rf_blob *blob = map->rights[i].text;
        if (strcmp(map->rights[i].name, name) == 0) {
            snprintf(text, sizeof(text), "%.*s", (int)blob->size, (const char *)blob->data);
        }
    }
    return text;
}

/* Roles and tokens reach all members, change one by one, and move no data. */
static void rights_reach_all_members(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        layout = rf_control_map(cluster->controls[0])->layout;
    give(cluster, 1, RF_TOPOLOGY_GRANT, "role/app", "{1}");
    deliver(cluster);
    give(cluster, 2, RF_TOPOLOGY_GRANT, "token/a", "{2}");
    deliver(cluster);
    give(cluster, 0, RF_TOPOLOGY_GRANT, "role/app", "{3}");
    deliver(cluster);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_string_equal("{3}", right_at(cluster, i, "role/app"));
        assert_string_equal("{2}", right_at(cluster, i, "token/a"));
    }
    give(cluster, 2, RF_TOPOLOGY_GRANT, "role/app", "");
    deliver(cluster);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_string_equal("", right_at(cluster, i, "role/app"));
        assert_string_equal("{2}", right_at(cluster, i, "token/a"));
        assert_int_equal(layout, rf_control_map(cluster->controls[i])->layout);
    }
    give(cluster, 0, RF_TOPOLOGY_GRANT, "role/app", "");
    deliver(cluster);
    assert_string_equal("it does not exist", cluster->commands[0].why);
}

/* The map as bytes keeps its rights. Damaged ones, and too many, are refused. */
static void rights_have_limits(void **state)
{
    struct cluster *cluster = *state;
    struct rf_map   map = {0}, back = {0};
    struct rf_buf   bytes = {0};
    char            name[RF_RIGHT_NAME_MAX + 1], text[1000];
    memset(text, 'x', sizeof(text));
    assert_rc_ok(rf_map_copy(rf_control_map(cluster->controls[0]), &map));
    uint32_t n = 0;
    for (const char *why = NULL; why == NULL; n += why == NULL) {
        snprintf(name, sizeof(name), "token/%u", n);
        why = rf_map_grant(&map, name, rf_slice(text, sizeof(text)));
    }
    assert_in_range(n, RF_RIGHTS_BYTES_MAX / 1100, RF_RIGHTS_BYTES_MAX / 1000);
    rf_map_encode(&bytes, &map);
    assert_rc_ok(rf_map_decode(rf_buf_slice(&bytes), &back));
    assert_int_equal(n, back.n_rights);
    assert_true(rf_map_digest(&map) == rf_map_digest(&back));
    assert_rc(RF_CORRUPT, rf_map_decode(rf_slice(bytes.data, bytes.size - 1), &back));
    rf_map_fini(&map);
    rf_map_fini(&back);
    rf_buf_fini(&bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(definitions_reach_all_members, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_change_is_confirmed_by_all, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rights_reach_all_members, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rights_have_limits, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("define", tests, NULL, NULL);
}
