/* The number of processors and the memory that the server may use. */
#define _GNU_SOURCE /* sched_setaffinity */
#include "store_util.h"

#include <sched.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "io/processors.h"

static void put_file(const char *root, const char *folder, const char *name, const char *text)
{
    char path[256];
    snprintf(path, sizeof(path), "mkdir -p %s/%s", root, folder);
    assert_int_equal(0, system(path));
    snprintf(path, sizeof(path), "%s/%s/%s", root, folder, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);
}

/* The smallest quota of the process's control groups counts, rounded up, and never above the affinity.
 * Missing files limit nothing. */
static void quotas(void **state)
{
    char root[64];
    (void)state;
    make_temp_dir(root);
    uint32_t all = rf_processors(root);
    uint64_t memory = rf_memory_limit(root);
    assert_true(all >= 1);
    assert_true(memory > 1 << 20);
    put_file(root, "proc/self", "cgroup", "4:cpu,cpuacct:/a/b\n3:memory:/elsewhere\n0::/c/d\n");
    assert_int_equal(all, rf_processors(root));
    put_file(root, "sys/fs/cgroup/c/d", "cpu.max", "max 100000\n");
    put_file(root, "sys/fs/cgroup/c/d", "memory.max", "max\n");
    assert_int_equal(all, rf_processors(root));
    assert_int_equal(memory, rf_memory_limit(root));
    put_file(root, "sys/fs/cgroup/c", "cpu.max", "50000 100000\n");
    put_file(root, "sys/fs/cgroup/c", "memory.max", "1048576\n");
    assert_int_equal(1, rf_processors(root));
    assert_int_equal(1048576, rf_memory_limit(root));
    put_file(root, "sys/fs/cgroup/c/d", "memory.high", "524288\n");
    assert_int_equal(524288, rf_memory_limit(root));
    make_temp_dir(root);
    put_file(root, "proc/self", "cgroup", "4:cpuacct,cpu:/a/b\n3:memory:/elsewhere\n");
    put_file(root, "sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "100000\n");
    put_file(root, "sys/fs/cgroup/cpu", "cpu.cfs_period_us", "100000\n");
    put_file(root, "sys/fs/cgroup/memory", "memory.limit_in_bytes", "2097152\n");
    assert_int_equal(1, rf_processors(root)); /* a container: the path belongs to its host */
    assert_int_equal(2097152, rf_memory_limit(root));
}

/* A service in a container, which sees the host's path but has only its own part of the tree. */
static void group_below_the_mount(void **state)
{
    char root[64];
    (void)state;
    make_temp_dir(root);
    put_file(root, "proc/self", "cgroup", "3:memory:/docker/id/system.slice/db\n");
    put_file(root, "sys/fs/cgroup/memory/system.slice/db", "memory.limit_in_bytes", "2097152\n");
    assert_int_equal(2097152, rf_memory_limit(root));
}

/* The limit is on a group that the container does not see. */
static void group_above_the_mount(void **state)
{
    char root[64];
    (void)state;
    make_temp_dir(root);
    put_file(root, "proc/self", "cgroup", "3:memory:/task/id\n");
    put_file(root, "sys/fs/cgroup/memory", "memory.limit_in_bytes", "9223372036854771712\n");
    put_file(root, "sys/fs/cgroup/memory", "memory.stat",
             "rss 4096\nhierarchical_memory_limit 2097152\n");
    assert_int_equal(2097152, rf_memory_limit(root));
}

/* A process that has used up its descriptors keeps the limit that it knows. */
static void no_descriptors(void **state)
{
    struct rlimit before;
    (void)state;
    assert_int_equal(0, getrlimit(RLIMIT_NOFILE, &before));
    assert_int_equal(0, setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}));
    uint64_t limit = rf_memory_limit_again("", 4096);
    assert_int_equal(0, setrlimit(RLIMIT_NOFILE, &before));
    assert_int_equal(4096, limit);
    assert_true(rf_memory_limit_again("", 4096) > 4096);
}

/* A process that is bound to one processor counts one. */
static void affinity(void **state)
{
    cpu_set_t all;
    cpu_set_t one;
    (void)state;
    assert_int_equal(0, sched_getaffinity(0, sizeof(all), &all));
    CPU_ZERO(&one);
    for (size_t i = 0; i < CPU_SETSIZE && CPU_COUNT(&one) == 0; i++) {
        if (CPU_ISSET(i, &all)) {
            CPU_SET(i, &one);
        }
    }
    assert_int_equal(0, sched_setaffinity(0, sizeof(one), &one));
    assert_int_equal(1, rf_processors(""));
    assert_int_equal(0, sched_setaffinity(0, sizeof(all), &all));
}

/* Neither many processors nor little memory lead to a number of threads that the server cannot run with. */
static void threads(void **state)
{
    (void)state;
    assert_int_equal(7, rf_request_threads(8, UINT64_MAX));
    assert_int_equal(RF_REQUEST_THREADS_MAX, rf_request_threads(255, UINT64_MAX));
    assert_int_equal(2, rf_request_threads(8, 128u << 20));
    assert_int_equal(1, rf_request_threads(8, 0));
    assert_int_equal(1, rf_request_threads(1, UINT64_MAX));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(quotas),
                                       cmocka_unit_test(affinity),
                                       cmocka_unit_test(group_below_the_mount),
                                       cmocka_unit_test(group_above_the_mount),
                                       cmocka_unit_test(no_descriptors),
                                       cmocka_unit_test(threads)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
