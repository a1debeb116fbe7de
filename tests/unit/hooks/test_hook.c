/* What a hook gets of the records of a log, and how it remembers its position (C11). */
#include "store_util.h"

#include <signal.h>
#include <unistd.h>

#include "format/set.h"
#include "hooks/batch.h"
#include "hooks/hooks.h"
#include "hooks/position.h"
#include "io/fs_posix.h"

static void add(struct rf_batch *batch, uint64_t table, uint64_t seq, bool gap,
                const struct rf_row *row)
{
    struct rf_wal_record record = {.table = table, .row = *row};
    struct rf_log_entry  entry = {.record = &record, .log = 2, .seq = seq, .gap = gap};
    rf_batch_add(batch, &entry);
}

static void assert_bytes(struct rf_bytes bytes, const char *text)
{
    assert_int_equal(strlen(text), bytes.size);
    assert_memory_equal(text, bytes.data, bytes.size);
}

/* Changes of other tables are left out, but a gap before them is not. Many values do not move those of earlier changes. */
static void changes_of_a_table(void **state)
{
    (void)state;
    struct rf_batch batch = {.table = TEST_TABLE};
    struct rf_row   row = row_of("key", 10, "value");
    struct rf_row   deleted = {.version = {11, 1}, .flags = RF_ROW_TOMBSTONE, .key = row.key};
    rf_batch_begin(&batch);
    row.expiry_ms = 99;
    add(&batch, TEST_TABLE, 1, false, &row);
    add(&batch, TEST_TABLE + 1, 7, true, &row);
    add(&batch, TEST_TABLE, 8, false, &deleted);
    for (uint64_t seq = 9; seq < 2000; seq++) {
        add(&batch, TEST_TABLE, seq, false, &row);
    }
    struct rf_changes changes = rf_batch_end(&batch);
    assert_int_equal(3 + 1991, changes.n);
    assert_int_equal(1, batch.gaps);
    const struct rf_change *first = rf_change(&changes, 0);
    assert_true(first->log == 2 && first->position == 1 && first->gap == 0 && first->n_values == 1);
    assert_bytes(first->key, "key");
    assert_bytes(rf_change_value(first, 0)->bytes, "value");
    assert_true(rf_change_value(first, 0)->expiry_ms == 99 && first->dot.stamp == 10);
    assert_true(rf_change(&changes, 1)->gap == 1 && rf_change(&changes, 1)->position == 7);
    assert_true(rf_change(&changes, 2)->n_values == 0 && rf_change(&changes, 2)->dot.stamp == 11);
    assert_bytes(rf_change_value(rf_change(&changes, 1993), 0)->bytes, "value");
    rf_batch_fini(&batch);
}

/* A row with siblings is one change with all its values. */
static void siblings(void **state)
{
    (void)state;
    struct rf_batch     batch = {.table = TEST_TABLE};
    struct rf_row       rows[3] = {{.key = rf_slice_str("key")}};
    struct rf_set_write write = {.dot = {10, 1}, .value = rf_slice_str("a")};
    assert_rc_ok(rf_set_write(&rows[0], &write, &rows[1]));
    write = (struct rf_set_write){.dot = {11, 2}, .value = rf_slice_str("b")};
    assert_rc_ok(rf_set_write(&rows[1], &write, &rows[2]));
    rf_batch_begin(&batch);
    add(&batch, TEST_TABLE, 1, false, &rows[2]);
    struct rf_changes       changes = rf_batch_end(&batch);
    const struct rf_change *change = rf_change(&changes, 0);
    assert_true(changes.n == 1 && change->n_values == 2 && change->dot.stamp == 11);
    assert_bytes(rf_change_value(change, 0)->bytes, "a");
    assert_bytes(rf_change_value(change, 1)->bytes, "b");
    rf_blob_drop(rows[1].blob);
    rf_blob_drop(rows[2].blob);
    rf_batch_fini(&batch);
}

static int32_t show(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    if (((const char *)in->key.data)[0] == 'b') {
        __builtin_trap();
    }
    ((char *)out->buffer)[0] = 'm';
    out->has_value = 1;
    out->put = 1;
    return RF_OK;
}

/* A value that the conflict plugin cannot show is a gap, however often that happens; it hides no other change. */
static void values_that_cannot_be_shown(void **state)
{
    (void)state;
    static const char           *keys[] = {"bad", "bad", "bad", "bad", "good"};
    const struct rf_conflict_ops ops = {.capabilities = RF_MERGES, .show = show};
    struct rf_plugin_use         use = {.ops = &ops, .plugin = "merging", .table = "carts"};
    struct rf_batch              batch = {.table = TEST_TABLE, .merging = &use};
    struct rf_set_write          write = {.dot = {10, 1}, .value = rf_slice_str("a")};
    rf_guard_expect_faults();
    rf_batch_begin(&batch);
    for (uint64_t i = 0; i < 5; i++) {
        struct rf_row before = {.key = rf_slice_str(keys[i])}, row;
        assert_rc_ok(rf_set_write(&before, &write, &row));
        add(&batch, TEST_TABLE, i + 1, false, &row);
        rf_blob_drop(row.blob);
    }
    struct rf_changes changes = rf_batch_end(&batch);
    assert_true(changes.n == 5 && batch.gaps == 4 && !batch.failed);
    assert_true(rf_change(&changes, 3)->gap == 1 && rf_change(&changes, 3)->key.size == 0);
    assert_bytes(rf_change(&changes, 4)->key, "good");
    assert_bytes(rf_change_value(rf_change(&changes, 4), 0)->bytes, "m");
    rf_batch_fini(&batch);
}

/* A missing or damaged file stands for the oldest changes: they come again, and none is left out. */
static void position(void **state)
{
    (void)state;
    char                   dir[64], path[96];
    struct rf_log_position before = {0};
    struct rf_log_position after;
    make_temp_dir(dir);
    assert_rc_ok(rf_hook_position_read(rf_fs_posix(), dir, 7, &after));
    assert_memory_equal(&before, &after, sizeof(after));
    before.segment[0] = 3;
    before.next_seq[0] = 5;
    before.next_seq[255] = UINT64_MAX;
    assert_rc_ok(rf_hook_position_write(rf_fs_posix(), dir, 7, &before));
    assert_rc_ok(rf_hook_position_read(rf_fs_posix(), dir, 7, &after));
    assert_memory_equal(&before, &after, sizeof(after));
    assert_int_equal(
        RF_CONFLICT,
        rf_hook_position_read(rf_fs_posix(), dir, 8, &after).rc); /* the table was made again */
    assert_int_equal(0, after.next_seq[0]);
    snprintf(path, sizeof(path), "%s/" RF_HOOK_POSITION, dir);
    FILE *file = fopen(path, "r+b");
    assert_non_null(file);
    assert_true(fseek(file, 9, SEEK_SET) == 0 && fputc(1, file) == 1 && fclose(file) == 0);
    assert_rc_ok(rf_hook_position_read(rf_fs_posix(), dir, 7, &after));
    assert_int_equal(0, after.next_seq[0]);
}

static void touch(const char *dir, const char *name)
{
    char path[256];
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    FILE *file = fopen(path, "wb");
    assert_non_null(file);
    assert_int_equal(0, fclose(file));
}

/* What a hook has not read of the log goes when the table has the hook no more. Its files stay. */
static void removed_hooks(void **state)
{
    (void)state;
    char        dir[64], command[400], path[160];
    const char *segment = "000-0000000000000001.wal";
    make_temp_dir(dir);
    snprintf(command, sizeof(command), "mkdir -p %s/hooks/carts/old/log %s/hooks/carts/old/files",
             dir, dir);
    assert_int_equal(0, system(command));
    snprintf(path, sizeof(path), "%s/hooks/carts/old/log", dir);
    touch(path, segment);
    snprintf(path, sizeof(path), "%s/hooks/carts/old/files", dir);
    touch(path, segment);
    struct rf_hooks  *hooks = rf_hooks_new(dir);
    struct rf_log_run run = {.secret = 1, .first_segment = 1};
    assert_rc_ok(rf_hooks_start(hooks, &run));
    rf_hooks_stop(hooks);
    rf_hooks_free(hooks);
    snprintf(path, sizeof(path), "%s/hooks/carts/old/log/%s", dir, segment);
    assert_int_equal(-1, access(path, F_OK));
    snprintf(path, sizeof(path), "%s/hooks/carts/old/files/%s", dir, segment);
    assert_int_equal(0, access(path, F_OK));
}

static struct rf_hooks *start_hook(const char *dir, struct rf_hook_task **ret_task)
{
    struct rf_hooks  *hooks = rf_hooks_new(dir);
    struct rf_log_run run = {.secret = 1, .first_segment = 1};
    assert_rc_ok(rf_hooks_start(hooks, &run));
    assert_rc_ok(rf_hooks_add(hooks, "carts", "old", 1 << 20, ret_task));
    return hooks;
}

/* The same while the node runs, unless the table still has a hook of this plugin: that one goes on with the log. */
static void hooks_that_end(void **state)
{
    (void)state;
    for (unsigned goes_on = 0; goes_on < 2; goes_on++) {
        char                 dir[64], path[200];
        struct rf_hook_task *task = NULL;
        make_temp_dir(dir);
        struct rf_hooks *hooks = start_hook(dir, &task);
        assert_rc_ok(rf_hooks_start_added(hooks));
        snprintf(path, sizeof(path), "%s/hooks/carts/old/log", dir);
        touch(path, "000-0000000000000001.wal");
        snprintf(path, sizeof(path), "%s/hooks/carts/old/log/000-0000000000000001.wal", dir);
        if (goes_on != 0) {
            assert_rc_ok(rf_hooks_add(hooks, "carts", "old", 1 << 20, &task));
        }
        rf_hooks_end(hooks, "carts");
        assert_rc_ok(rf_hooks_start_added(hooks));
        for (unsigned i = 0; i < (goes_on != 0 ? 150 : 2000) && access(path, F_OK) == 0; i++) {
            (void)usleep(10000);
        }
        assert_int_equal(goes_on != 0 ? 0 : -1, access(path, F_OK));
        assert_int_equal(RF_HOOKS_MAX - goes_on, rf_hooks_room(hooks, "other"));
        assert_int_equal(RF_HOOKS_MAX, rf_hooks_room(hooks, "carts"));
        rf_hooks_stop(hooks);
        rf_hooks_free(hooks);
    }
}

/* Hooks of ever new tables take the slots of ended ones, but not one into whose directory storage is linking a segment. */
static void slots_are_reused(void **state)
{
    (void)state;
    char                    dir[64], table[16];
    struct rf_hook_task    *task = NULL;
    const _Atomic uint32_t *n_followers = NULL;
    make_temp_dir(dir);
    struct rf_hooks        *hooks = start_hook(dir, &task);
    struct rf_log_follower *followers = rf_hooks_followers(hooks, &n_followers);
    assert_rc_ok(rf_hooks_start_added(hooks));
    atomic_store(&followers[0].n_calls, 1);
    rf_hooks_end(hooks, "carts");
    for (unsigned i = 0; i < 5 * RF_HOOKS_MAX; i++) {
        snprintf(table, sizeof(table), "t%u", i);
        assert_rc_ok(rf_hooks_add(hooks, table, "old", 1 << 20, &task));
        assert_rc_ok(rf_hooks_start_added(hooks));
        struct rf_hook_status status = rf_hooks_status(hooks, 1);
        assert_false(status.ended);
        assert_string_equal(table, status.table);
        rf_hooks_end(hooks, table);
    }
    assert_int_equal(2, atomic_load(n_followers));
    assert_non_null(strstr(followers[0].dir, "/carts/old/"));
    rf_hooks_stop(hooks);
    rf_hooks_free(hooks);
}

/* The server ends also when a process cannot be ended. Method: nobody learns of the end of a process whose parent ignores it. */
static void process_that_cannot_be_ended(void **state)
{
    (void)state;
    char                 dir[64];
    struct rf_hook_task *task = NULL;
    make_temp_dir(dir);
    struct rf_hooks *hooks = start_hook(dir, &task);
    task->content_hash = 1;
    (void)signal(SIGCHLD, SIG_IGN);
    assert_rc_ok(rf_hooks_start_added(hooks));
    for (unsigned i = 0; i < 2000 && rf_hooks_status(hooks, 0).pid == 0; i++) {
        (void)usleep(10000);
    }
    assert_int_not_equal(0, rf_hooks_status(hooks, 0).pid);
    rf_hooks_stop(hooks);
    (void)signal(SIGCHLD, SIG_DFL);
    rf_hooks_free(hooks);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_of_a_table),
        cmocka_unit_test(siblings),
        cmocka_unit_test(values_that_cannot_be_shown),
        cmocka_unit_test(position),
        cmocka_unit_test(removed_hooks),
        cmocka_unit_test(hooks_that_end),
        cmocka_unit_test(slots_are_reused),
        cmocka_unit_test(process_that_cannot_be_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
