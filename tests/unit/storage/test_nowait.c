/* Reads that must not wait for the disk, on file systems with and without RWF_NOWAIT. Look-ups never delay
 * the thread that owns a shard (D1). The mounts need root; without root only the file system of
 * the test's directory is tested. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "io/fs_posix.h"
#include "store_util.h"

#define SIZE 65536u

/* Memory may be short. So this repeats until a block that was just read is in memory, and until a dropped one
 * is not. */
static void expect(struct rf_file file, enum rf_rc rc)
{
    static uint8_t to[5000];
    struct rf_fs   fs = rf_fs_posix();
    enum rf_rc     got = RF_IO_ERROR;
    for (unsigned i = 0; i < 1000 && got != rc; i++) {
        if (rc == RF_PENDING) {
            assert_int_equal(0, posix_fadvise((int)file.handle, 0, 0, POSIX_FADV_DONTNEED));
        } else {
            /* as a worker thread does */
            assert_rc_ok(fs.ops->pread(NULL, file, to, sizeof(to), 20000));
        }
        got = fs.ops->pread_cached(NULL, file, to, sizeof(to), 20000).rc;
        assert_true(got == RF_OK || got == RF_PENDING);
    }
    assert_int_equal(rc, got);
}

/* @param can_forget the file's pages are also on a disk. */
static void check(const char *dir, bool can_forget)
{
    struct rf_fs   fs = rf_fs_posix();
    struct rf_file file;
    char           path[128];
    static uint8_t bytes[SIZE], got[SIZE];
    memset(bytes, 'x', sizeof(bytes));
    snprintf(path, sizeof(path), "%s/file", dir);
    assert_rc_ok(fs.ops->open(NULL, path, RF_OPEN_WRITE | RF_OPEN_CREATE, &file));
    assert_rc_ok(fs.ops->pwrite(NULL, file, rf_slice(bytes, SIZE), 0));
    assert_rc_ok(fs.ops->sync(NULL, file));
    fs.ops->close(NULL, file);
    assert_rc_ok(fs.ops->open(NULL, path, RF_OPEN_READ, &file));
    for (uint64_t at = 0; at < SIZE - 5000; at += 1111) {
        memset(got, 0, 5000);
        assert_rc_ok(fs.ops->pread(NULL, file, got, 5000, at));
        if (rf_ok(fs.ops->pread_cached(NULL, file, got, 5000, at))) {
            assert_memory_equal(bytes, got, 5000);
        }
    }
    expect(file, RF_OK);
    expect(file, can_forget ? RF_PENDING : RF_OK);
    expect(file, RF_OK);
    assert_int_equal(RF_TRUNCATED, fs.ops->pread(NULL, file, got, 100, SIZE - 50).rc);
    fs.ops->close(NULL, file);
}

/* Of a file that is written with RF_OPEN_UNCACHED, only the end stays in memory. */
static void check_uncached(const char *dir)
{
    static uint8_t bytes[256 * 1024], pages[32 * sizeof(bytes) / 4096];
    struct rf_fs   fs = rf_fs_posix();
    struct rf_file file;
    char           path[128];
    size_t         size = 32 * sizeof(bytes);
    size_t         page = (size_t)sysconf(_SC_PAGESIZE);
    size_t         resident = 0;
    snprintf(path, sizeof(path), "%s/uncached", dir);
    assert_rc_ok(
        fs.ops->open(NULL, path, RF_OPEN_WRITE | RF_OPEN_CREATE | RF_OPEN_UNCACHED, &file));
    for (uint64_t at = 0; at < size; at += sizeof(bytes)) {
        assert_rc_ok(fs.ops->pwrite(NULL, file, rf_slice(bytes, sizeof(bytes)), at));
        assert_rc_ok(fs.ops->push_out(NULL, file, at, sizeof(bytes)));
    }
    void *map = mmap(NULL, size, PROT_READ, MAP_SHARED, (int)file.handle, 0);
    assert_int_equal(0, mincore(map, size, pages));
    for (size_t i = 0; i < size / page; i++) {
        resident += (pages[i] & 1) * page;
    }
    assert_in_range(resident, 0, size / 2);
    munmap(map, size);
    fs.ops->close(NULL, file);
}

static void make_dir(const char *dir, const char *name, char ret_path[96])
{
    snprintf(ret_path, 96, "%s/%s", dir, name);
    assert_int_equal(0, mkdir(ret_path, 0700));
}

/* Data in memory is read at once, also after other processes have read it, and other data is left to a worker
 * thread. Tested on a disk and on an overlay, as containers have. Reads on a tmpfs never wait. */
static void file_systems(void **state)
{
    (void)state;
    char dir[64], plain[96], lower[96], upper[96], work[96], overlay[96], memory[96], options[400];
    struct statfs system;
    make_temp_dir(dir);
    assert_int_equal(0, statfs(dir, &system));
    bool on_disk = system.f_type != TMPFS_MAGIC;
    make_dir(dir, "plain", plain);
    make_dir(dir, "lower", lower);
    make_dir(dir, "upper", upper);
    make_dir(dir, "work", work);
    make_dir(dir, "overlay", overlay);
    make_dir(dir, "memory", memory);
    snprintf(options, sizeof(options), "lowerdir=%s,upperdir=%s,workdir=%s", lower, upper, work);
    if (mount("tmpfs", memory, "tmpfs", 0, "size=1m") == 0) {
        check(memory, false);
        assert_int_equal(0, umount(memory));
    }
    if (mount("overlay", overlay, "overlay", 0, options) == 0) {
        check(overlay, on_disk);
        assert_int_equal(0, umount(overlay));
    }
    check(plain, on_disk);
    if (system.f_type == EXT4_SUPER_MAGIC) { /* an overlay writes nothing before the sync */
        check_uncached(plain);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(file_systems)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
