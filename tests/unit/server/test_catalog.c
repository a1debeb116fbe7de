/* The memory of table definitions (server/catalog). This program counts the allocated blocks, in place of base/host_mem.c. */
#include "shard_util.h"
#include "store_util.h"

#include "base/log.h"
#include "server/catalog/defined.h"
#include "server/catalog/tables.h"
#include "server/catalog/versions.h"

#define ROUNDS 20u

static int64_t n_blocks;

void *rf_mem_alloc(size_t size)
{
    n_blocks++;
    return calloc(1, size);
}

void *rf_mem_realloc(void *ptr, size_t size)
{
    n_blocks += ptr == NULL;
    return realloc(ptr, size);
}

void rf_mem_free(void *ptr)
{
    n_blocks -= ptr != NULL;
    free(ptr);
}

uint64_t rf_mem_allocations(void)
{
    return 0;
}

struct fixture {
    struct rf_node_config config;
    struct rf_catalog     catalog;
    struct rf_map         map;
    char                  dir[64];
};

static int set_up(void **state)
{
    struct fixture    *fixture = test_calloc(1, sizeof(*fixture));
    struct rf_problems problems = {0};
    rf_log_set_level(RF_LOG_WARN);
    make_temp_dir(fixture->dir);
    snprintf(fixture->config.node.data_dir, sizeof(fixture->config.node.data_dir), "%s",
             fixture->dir);
    snprintf(fixture->config.plugins.dir, sizeof(fixture->config.plugins.dir), RF_SHIPPED_PLUGINS);
    assert_true(rf_catalog_init(&fixture->catalog, &fixture->config, 0));
    assert_rc_ok(rf_tables_load(&fixture->catalog, &problems));
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    rf_catalog_fini(&fixture->catalog);
    rf_map_fini(&fixture->map);
    test_free(fixture);
    return 0;
}

static void ignore(void *user, struct rf_server_table *before, const struct rf_server_table *after)
{
    (void)user;
    (void)before;
    (void)after;
}

static void follow(struct fixture *fixture)
{
    struct rf_followed followed = rf_defined_follow(&fixture->catalog, &fixture->map, ignore, NULL);
    assert_true(followed.changed && followed.complete);
    rf_versions_sweep(&fixture->catalog); /* as the control thread does at each tick */
}

/* Returns the new definition of the table, borrowed. */
static struct rf_server_table *define(struct fixture *fixture, uint32_t max_siblings)
{
    char text[256];
    snprintf(text, sizeof(text),
             "version: 1\ntable: carts\n"
             "conflict: {plugin: conflict-siblings, options: {max_siblings: %u}}\n",
             max_siblings);
    assert_null(rf_map_define(&fixture->map, "carts", rf_slice_str(text), false));
    follow(fixture);
    struct rf_server_table *table = rf_catalog_find(&fixture->catalog, "carts");
    assert_non_null(table);
    assert_string_equal("", table->problem);
    return table;
}

static void drop(struct fixture *fixture)
{
    assert_null(rf_map_drop(&fixture->map, "carts"));
    follow(fixture);
    assert_int_equal(0, rf_catalog_count(&fixture->catalog));
}

static void a_changed_table_frees_its_former_definition(void **state)
{
    struct fixture *fixture = *state;
    define(fixture, 10);
    int64_t n_before = n_blocks;
    for (uint32_t i = 1; i <= ROUNDS; i++) {
        define(fixture, 10 + i);
    }
    assert_int_equal(n_before, n_blocks);
}

static void a_dropped_table_frees_its_definition(void **state)
{
    struct fixture *fixture = *state;
    define(fixture, 10); /* loads the plugins' files, which stay */
    drop(fixture);
    int64_t n_before = n_blocks;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        define(fixture, 10);
        assert_true(n_blocks > n_before);
        drop(fixture);
        assert_int_equal(n_before, n_blocks);
    }
}

/* A shard can still read the definition, and requests can still use a view, when the control thread has dropped the table. */
static void readers_keep_a_dropped_table_alive(void **state)
{
    struct fixture *fixture = *state;
    define(fixture, 10);
    drop(fixture);
    int64_t                 n_before = n_blocks;
    struct rf_server_table *table = rf_server_table_take(define(fixture, 10));
    struct rf_view         *view = test_view(3, &table->view, 1);
    drop(fixture);
    assert_string_equal("compaction-stl", table->policy.compaction->plugin);
    rf_server_table_drop(table);
    assert_string_equal("conflict-siblings", view->tables[0].conflict->plugin);
    assert_string_equal("placement-rack", view->tables[0].side[0].placement->plugin);
    rf_view_drop(view);
    rf_versions_sweep(&fixture->catalog);
    assert_int_equal(n_before, n_blocks);
}

/* The failure counters are metrics, so they must not start again when another setting of the table changes. */
static void an_unchanged_plugin_keeps_its_failure_count(void **state)
{
    struct fixture *fixture = *state;
    atomic_store(&define(fixture, 10)->policy.compaction->failures[RF_OP_PICK], 7);
    assert_int_equal(7, atomic_load(&define(fixture, 11)->policy.compaction->failures[RF_OP_PICK]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_changed_table_frees_its_former_definition, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_dropped_table_frees_its_definition, set_up, tear_down),
        cmocka_unit_test_setup_teardown(readers_keep_a_dropped_table_alive, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_unchanged_plugin_keeps_its_failure_count, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
