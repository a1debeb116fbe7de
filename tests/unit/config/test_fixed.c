/* Settings that stay (C3): a table's conflict plugin may change unless values are merged. */
#include "test_util.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "config/fixed.h"

/* Writes the file of a table with one plugin, then compares it with another one. Returns the number of problems. */
static uint32_t change(const char *from, bool from_merges, const char *to, bool to_merges)
{
    struct rf_node_config  node = {.node.data_dir = "/tmp/ringfort-test-XXXXXX"};
    struct rf_table_config table = {.table = "carts"};
    struct rf_buf          text = {0}, now = {0};
    struct rf_problems     problems = {0};
    char                   path[RF_PATH_MAX + 16];
    assert_non_null(mkdtemp(node.node.data_dir));
    snprintf(path, sizeof(path), "%s/" RF_FIXED_FILE, node.node.data_dir);
    snprintf(table.conflict.plugin, sizeof(table.conflict.plugin), "%s", from);
    rf_fixed_put_conflict(&text, &table, from_merges);
    assert_true(rf_fixed_compare(&node, &text, &problems));
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(text.size, fwrite(text.data, 1, text.size, file));
    fclose(file);
    snprintf(table.conflict.plugin, sizeof(table.conflict.plugin), "%s", to);
    rf_fixed_put_conflict(&now, &table, to_merges);
    (void)rf_fixed_compare(&node, &now, &problems);
    uint32_t count = problems.count;
    unlink(path);
    rmdir(node.node.data_dir);
    rf_problems_fini(&problems);
    rf_buf_fini(&text);
    rf_buf_fini(&now);
    return count;
}

static void merging_plugins_stay(void **state)
{
    (void)state;
    assert_int_equal(0, change("conflict-lww", false, "conflict-siblings", false));
    assert_int_equal(0, change("conflict-crdt", true, "conflict-crdt", true));
    assert_int_equal(1, change("conflict-crdt", true, "conflict-lww", false));
    assert_int_equal(1, change("conflict-lww", false, "conflict-crdt", true));
    assert_int_equal(1, change("conflict-crdt", true, "my-merge", true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(merging_plugins_stay)};
    return cmocka_run_group_tests_name("fixed", tests, NULL, NULL);
}
