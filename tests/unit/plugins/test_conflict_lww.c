/* conflict-lww, loaded as a real plugin (C5, D7). */
#include "plugin_util.h"

/* The plugin declares that the latest write wins, so the core compares versions by itself. For values that another
 * plugin has left, it keeps the one with the latest dot. */
static void keeps_the_latest(void **state)
{
    struct rf_registry           *registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    struct rf_plugin_use         *plugin = test_plugin(registry, RF_KIND_CONFLICT, "conflict-lww");
    const struct rf_conflict_ops *ops = plugin->ops;
    (void)state;
    assert_int_equal(RF_LATEST_WINS, ops->capabilities);
    for (uint32_t n = 1; n <= 4; n++) {
        struct rf_value       values[4] = {{.dot = {1, 9}}, {.dot = {2, 1}}, {.dot = {2, 5}}};
        uint32_t              kept[4] = {9};
        struct rf_conflict_in in = {.values = values, .value_size = sizeof(*values), .n_values = n};
        struct rf_conflict_out out = {.kept = kept};
        assert_int_equal(RF_OK, ops->merge(&in, &out));
        assert_int_equal(1, out.n_kept);
        assert_int_equal(n - 1, kept[0]);
        assert_int_equal(0, out.has_value);
    }
    rf_mem_free(plugin);
    rf_registry_free(registry);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(keeps_the_latest)};
    return cmocka_run_group_tests_name("conflict_lww", tests, NULL, NULL);
}
