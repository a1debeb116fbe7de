/* Which files the server loads as plugins, and under which names (C1, C4, C6). Method: shipped plugins are
 * copied into a directory of the test and modified. */
#define _GNU_SOURCE /* memmem */
#include "test_util.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "plugins/load/loader.h"

static char                dir[64];
static struct rf_registry *registry;
static char                why[512];

static void path_of(char path[256], const char *name)
{
    snprintf(path, 256, "%s/%s.so", dir, name);
}

/* Copies a shipped plugin; `change` may modify its bytes. */
static void copy_plugin(const char *name, void (*change)(uint8_t *bytes, size_t size))
{
    char     path[256];
    uint8_t *bytes = malloc(1 << 20);
    snprintf(path, sizeof(path), "%s/%s.so", RF_SHIPPED_PLUGINS, name);
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    size_t size = fread(bytes, 1, 1 << 20, file);
    fclose(file);
    if (change != NULL) {
        change(bytes, size);
    }
    path_of(path, name);
    file = fopen(path, "wb");
    assert_non_null(file);
    assert_int_equal(size, fwrite(bytes, 1, size, file));
    fclose(file);
    assert_int_equal(0, chmod(path, 0644));
    free(bytes);
}

static int set_up(void **state)
{
    (void)state;
    snprintf(dir, sizeof(dir), "/tmp/rf_loader_XXXXXX");
    assert_non_null(mkdtemp(dir));
    registry = rf_registry_new(dir);
    assert_non_null(registry);
    return 0;
}

static int tear_down(void **state)
{
    static const char *const names[] = {"conflict-lww", "compaction-stl"};
    (void)state;
    for (int i = 0; i < 2; i++) {
        char path[256];
        path_of(path, names[i]);
        (void)unlink(path);
    }
    rf_registry_free(registry);
    return rmdir(dir);
}

static void assert_refused(enum rf_kind kind, const char *name, const char *expected)
{
    const struct rf_plugin *plugin = NULL;
    assert_rc(RF_PLUGIN_REFUSED, rf_registry_get(registry, kind, name, &plugin, why));
    if (strstr(why, expected) == NULL) {
        fail_msg("expected \"%s\", got \"%s\"", expected, why);
    }
    assert_int_equal(0, rf_registry_count(registry));
}

static void assert_loaded(enum rf_kind kind, const char *name)
{
    const struct rf_plugin *plugin = NULL;
    if (!rf_ok(rf_registry_get(registry, kind, name, &plugin, why))) {
        fail_msg("%s", why);
    }
    assert_string_equal(name, plugin->notes.note.name);
}

/* A plugin is not loaded if the group, everybody or another user may write its file or directory. */
static void files_that_others_may_write(void **state)
{
    char path[256];
    (void)state;
    copy_plugin("conflict-lww", NULL);
    path_of(path, "conflict-lww");
    static const mode_t modes[] = {0646, 0664};
    /* Users other than root may have a private group: tests/cluster/server/test_users.py. */
    for (int i = 0; i < (geteuid() == 0 ? 2 : 1); i++) {
        assert_int_equal(0, chmod(path, modes[i]));
        assert_refused(RF_KIND_CONFLICT, "conflict-lww", "may be written by others");
        assert_int_equal(0, chmod(path, 0644));
        assert_int_equal(0, chmod(dir, modes[i] | 0111));
        assert_refused(RF_KIND_CONFLICT, "conflict-lww", "the plugin directory");
        assert_int_equal(0, chmod(dir, 0755));
    }
    if (geteuid() == 0) { /* only root can change the owner of files */
        assert_int_equal(0, chown(path, 65534, 0));
        assert_refused(RF_KIND_CONFLICT, "conflict-lww", "belongs to another user");
        assert_int_equal(0, chown(path, 0, 0));
    }
    assert_loaded(RF_KIND_CONFLICT, "conflict-lww");
}

/* The name of a plugin is not a path: no file outside the directory is opened. */
static void names_are_no_paths(void **state)
{
    char name[128];
    (void)state;
    copy_plugin("conflict-lww", NULL);
    snprintf(name, sizeof(name), "..%s/conflict-lww", dir + strlen("/tmp"));
    assert_refused(RF_KIND_CONFLICT, name, "is a path");
    assert_refused(RF_KIND_CONFLICT, ".conflict-lww", "is a path");
}

/* The first option's value would be written behind the struct. */
static void move_option(uint8_t *bytes, size_t size)
{
    static const char name[32] = "min_merge";
    uint8_t          *option = memmem(bytes, size, name, sizeof(name));
    uint32_t          offset = 4096;
    assert_non_null(option);
    memcpy(option + offsetof(struct rf_option, offset), &offset, sizeof(offset));
}

/* An option outside the options struct is refused, because it would overwrite the server's memory. */
static void options_lie_in_their_struct(void **state)
{
    (void)state;
    copy_plugin("compaction-stl", move_option);
    assert_refused(RF_KIND_COMPACTION, "compaction-stl", "lies outside the options struct");
    copy_plugin("compaction-stl", NULL);
    assert_loaded(RF_KIND_COMPACTION, "compaction-stl");
}

/* The note declares a longer table of operations than the plugin has. */
static void change_ops_size(uint8_t *bytes, size_t size)
{
    static const char name[64] = "conflict-lww";
    uint8_t          *found = memmem(bytes, size, name, sizeof(name));
    uint32_t          ops_size = sizeof(struct rf_conflict_ops) + 8;
    assert_non_null(found);
    memcpy(found - offsetof(struct rf_plugin_note, name) +
               offsetof(struct rf_plugin_note, ops_size),
           &ops_size, sizeof(ops_size));
}

/* The note and the table of operations must agree, and a plugin cannot be loaded as another kind. */
static void operations_match_the_note(void **state)
{
    const struct rf_plugin *plugin = NULL;
    (void)state;
    copy_plugin("conflict-lww", change_ops_size);
    assert_refused(RF_KIND_CONFLICT, "conflict-lww", "its operations table says");
    copy_plugin("conflict-lww", NULL);
    assert_loaded(RF_KIND_CONFLICT, "conflict-lww");
    assert_rc(RF_PLUGIN_REFUSED,
              rf_registry_get(registry, RF_KIND_PLACEMENT, "conflict-lww", &plugin, why));
    assert_non_null(strstr(why, "is a conflict plugin, a placement plugin is needed here"));
}

/* A FIFO in place of a plugin is refused without waiting for its writer. */
static void a_fifo_is_no_plugin(void **state)
{
    char path[256];
    (void)state;
    path_of(path, "conflict-lww");
    assert_int_equal(0, mkfifo(path, 0644));
    alarm(20);
    assert_refused(RF_KIND_CONFLICT, "conflict-lww", "is not a regular file");
    alarm(0);
}

static bool is_shipped(struct rf_registry *from, const char *name)
{
    const struct rf_plugin *plugin = NULL;
    struct rf_plugin_use   *use = NULL;
    struct rf_problems      problems = {0};
    assert_rc(RF_OK, rf_registry_get(from, RF_KIND_CONFLICT, name, &plugin, why));
    assert_rc(RF_OK, rf_plugin_use_new(plugin, "t", 1, NULL, NULL, &use, &problems));
    bool found = use->is_shipped;
    rf_plugin_use_drop(use);
    return found;
}

/* The guard gives shipped plugins more time, wherever their files lie. */
static void shipped_plugins_are_known(void **state)
{
    struct rf_registry *others = rf_registry_new(RF_TEST_PLUGINS);
    (void)state;
    copy_plugin("conflict-lww", NULL);
    assert_true(is_shipped(registry, "conflict-lww"));
    assert_false(is_shipped(others, "conflict-largest"));
    rf_registry_free(others);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_fifo_is_no_plugin, set_up, tear_down),
        cmocka_unit_test_setup_teardown(files_that_others_may_write, set_up, tear_down),
        cmocka_unit_test_setup_teardown(names_are_no_paths, set_up, tear_down),
        cmocka_unit_test_setup_teardown(options_lie_in_their_struct, set_up, tear_down),
        cmocka_unit_test_setup_teardown(operations_match_the_note, set_up, tear_down),
        cmocka_unit_test_setup_teardown(shipped_plugins_are_known, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("loader", tests, NULL, NULL);
}
