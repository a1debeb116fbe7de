/* The upgrade of a data directory of 6b3692d, on a simulated disk that stops at every call. The directories are the kept ones of
 * tests/stored; tests/cluster/compatibility/test_stored_data.py reads their rows. */
#include "test_util.h"

#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "base/hash.h"
#include "base/log.h"
#include "config/node_config.h"
#include "io/fs_posix.h"
#include "sim/disk.h"
#include "storage/file/identity.h"
#include "storage/file/whole_file.h"
#include "storage/formats.h"
#include "upgrade/upgrade.h"

#define WORD(text) ((char[]){text}) /* posix_spawn takes no constant texts */

extern char **environ;

static char     kept[] = "/tmp/ringfort-test-XXXXXX";
static uint64_t hash_secret;

static void run(char *const *words)
{
    pid_t pid = 0;
    int   status = 0;
    assert_int_equal(0, posix_spawnp(&pid, words[0], NULL, NULL, words, environ));
    assert_int_equal(pid, waitpid(pid, &status, 0));
    assert_int_equal(0, status);
}

static int unpack(void **state)
{
    static struct rf_node_config config;
    struct rf_problems           problems = {0};
    (void)state;
    assert_non_null(mkdtemp(kept));
    run((char *const[]){WORD("tar"), WORD("-xzf"), WORD("tests/stored/6b3692d.tar.gz"), WORD("-C"),
                        kept, NULL});
    snprintf(config.cluster.hash_secret_file, sizeof(config.cluster.hash_secret_file), "%s/secret",
             kept);
    hash_secret = rf_hash_secret_load(&config, &problems);
    assert_int_equal(0, problems.count);
    rf_problems_fini(&problems);
    rf_log_setup(RF_LOG_ERROR, "test");
    return 0;
}

static int clean_up(void **state)
{
    (void)state;
    run((char *const[]){WORD("rm"), WORD("-r"), kept, NULL});
    return 0;
}

/* ---- Directories ---------------------------------------------------------------------------- */

static const char *const folders[] = {"", "/wal", "/p000", "/p001"};
#define N_FOLDERS (sizeof(folders) / sizeof(folders[0]))

struct walk {
    struct rf_fs    fs;
    char            dir[256];
    const char     *folder;
    struct rf_disk *to; /* gets a copy of each file; NULL: none */
    uint64_t        digest;
};

static bool is_file(const char *name)
{
    return strcmp(name, "wal") != 0 && strcmp(name, "snapshots") != 0 &&
           strncmp(name, "p0", 2) != 0 && strcmp(name, "upgrade.staged") != 0 &&
           strstr(name, ".new") == NULL;
}

static void visit(void *argument, const char *name)
{
    struct walk  *walk = argument;
    char          path[512];
    struct rf_buf bytes = {0};
    if (!is_file(name)) {
        return;
    }
    snprintf(path, sizeof(path), "%s/%s", walk->dir, name);
    assert_rc_ok(rf_whole_file_read(walk->fs, path, &bytes));
    if (walk->to != NULL) {
        while (strstr(name, ".wal") != NULL && bytes.size > 8192 &&
               memcmp(bytes.data + bytes.size - 8192, (uint8_t[8192]){0}, 8192) == 0) {
            bytes.size -= 4096; /* space that the log has taken ahead only costs time */
        }
        snprintf(path, sizeof(path), "/d%s", walk->folder);
        assert_rc_ok(rf_whole_file_write(rf_disk_fs(walk->to), path, name, rf_buf_slice(&bytes)));
    }
    walk->digest = rf_hash64(rf_buf_slice(&bytes), rf_hash64(rf_slice_str(name), walk->digest));
    rf_buf_fini(&bytes);
}

/* A number for the names and bytes of all files that a start reads. */
static uint64_t walk_dir(struct rf_fs fs, const char *dir, struct rf_disk *to)
{
    struct walk walk = {.fs = fs, .to = to};
    for (size_t i = 0; i < N_FOLDERS; i++) {
        walk.folder = folders[i];
        snprintf(walk.dir, sizeof(walk.dir), "%s%s", dir, folders[i]);
        assert_rc_ok(fs.ops->list(fs.context, walk.dir, visit, &walk));
    }
    return walk.digest;
}

static uint64_t digest_of(struct rf_disk *disk)
{
    return walk_dir(rf_disk_fs(disk), "/d", NULL);
}

/* n2 has table files, an unflushed log, records of idempotency keys, a damaged block and rows of repaired keys. */
static struct rf_disk *old_disk(uint64_t seed)
{
    char            path[256];
    struct rf_disk *disk = rf_disk_new(seed);
    struct rf_fs    fs = rf_disk_fs(disk);
    for (size_t i = 0; i < N_FOLDERS; i++) {
        snprintf(path, sizeof(path), "/d%s", folders[i]);
        assert_rc_ok(fs.ops->mkdir(fs.context, path));
    }
    assert_rc_ok(fs.ops->sync_dir(fs.context, "/"));
    snprintf(path, sizeof(path), "%s/n2/data", kept);
    (void)walk_dir(rf_fs_posix(), path, disk);
    return disk;
}

static struct rf_result upgrade_with(struct rf_disk *disk, uint64_t secret)
{
    char              why[RF_UPGRADE_WHY];
    struct rf_upgrade upgrade = {.fs = rf_disk_fs(disk), .dir = "/d", .hash_secret = secret};
    struct rf_result  result = rf_upgrade_run(&upgrade, why);
    assert_int_equal(rf_ok(result), why[0] == 0);
    return result;
}

/* The directory before and after an upgrade that nothing disturbs. */
struct ends {
    uint64_t before, after, calls, used;
};

static struct ends find_ends(void)
{
    struct rf_disk *disk = old_disk(1);
    struct ends     ends = {.before = digest_of(disk), .used = rf_disk_used(disk)};
    assert_int_equal(RF_DIR_EARLY, rf_formats_layout(rf_disk_fs(disk), "/d"));
    ends.calls = rf_disk_calls(disk);
    assert_rc_ok(upgrade_with(disk, hash_secret));
    ends.calls = rf_disk_calls(disk) - ends.calls;
    rf_disk_crash(disk);
    ends.after = digest_of(disk);
    assert_true(ends.after != ends.before);
    assert_int_equal(RF_DIR_CURRENT, rf_formats_layout(rf_disk_fs(disk), "/d"));
    rf_disk_free(disk);
    return ends;
}

/* Either release finds its own files, or no identity with which the old one would start. Then the upgrade ends as if undisturbed. */
static void assert_recovers(struct rf_disk *disk, const struct ends *ends)
{
    struct rf_identity identity;
    struct rf_fs       fs = rf_disk_fs(disk);
    if (rf_ok(rf_identity_read(fs, "/d", &identity))) {
        uint64_t digest = digest_of(disk);
        assert_true(digest == ends->before || digest == ends->after);
    } else {
        assert_int_equal(RF_DIR_UPGRADING, rf_formats_layout(fs, "/d"));
    }
    assert_rc_ok(upgrade_with(disk, hash_secret));
    rf_disk_crash(disk);
    assert_int_equal(ends->after, digest_of(disk));
    assert_false(rf_formats_has_file(fs, "/d", "upgrade.staged/identity"));
    rf_disk_free(disk);
}

/* ---- Tests ---------------------------------------------------------------------------------- */

static void power_cut_at_every_call(void **state)
{
    (void)state;
    struct ends ends = find_ends();
    for (uint64_t call = 1; call <= ends.calls; call++) {
        struct rf_disk *disk = old_disk(call);
        rf_disk_stop_after(disk, call);
        (void)upgrade_with(disk, hash_secret).rc;
        rf_disk_crash(disk);
        assert_recovers(disk, &ends);
    }
}

/* What the killed process has written is visible to the next one, and may still vanish. */
static void kill_and_then_a_power_cut(void **state)
{
    (void)state;
    struct ends ends = find_ends();
    for (uint64_t call = ends.calls / 2; call <= ends.calls; call++) {
        struct rf_disk *disk = old_disk(call);
        rf_disk_stop_after(disk, call);
        (void)upgrade_with(disk, hash_secret).rc;
        rf_disk_kill(disk);
        rf_disk_stop_after(disk,
                           1 + rf_hash64(rf_slice(&call, sizeof(call)), 0) % (ends.calls / 3));
        (void)upgrade_with(disk, hash_secret).rc;
        rf_disk_crash(disk);
        assert_recovers(disk, &ends);
    }
}

static void full_disk_changes_nothing(void **state)
{
    (void)state;
    struct ends     ends = find_ends();
    struct rf_disk *disk = old_disk(1);
    rf_disk_set_capacity(disk, ends.used + 1000);
    assert_rc(RF_DISK_RESERVE, upgrade_with(disk, hash_secret));
    assert_int_equal(ends.before, digest_of(disk));
    assert_int_equal(ends.used, rf_disk_used(disk));
    rf_disk_set_capacity(disk, UINT64_MAX);
    assert_recovers(disk, &ends);
}

static void other_secret_changes_nothing(void **state)
{
    (void)state;
    struct ends     ends = find_ends();
    struct rf_disk *disk = old_disk(1);
    assert_rc(RF_INVALID_VALUE, upgrade_with(disk, 0));
    assert_int_equal(ends.before, digest_of(disk));
    assert_recovers(disk, &ends);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(power_cut_at_every_call),
        cmocka_unit_test(kill_and_then_a_power_cut),
        cmocka_unit_test(full_disk_changes_nothing),
        cmocka_unit_test(other_secret_changes_nothing),
    };
    return cmocka_run_group_tests(tests, unpack, clean_up);
}
