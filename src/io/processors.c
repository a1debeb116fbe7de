#define _GNU_SOURCE /* sched_getaffinity */
#include "io/processors.h"

#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

#define CPUS_MAX 65536u
#define PATH_SIZE 4096u
#define THREAD_BYTES (64u << 20) /* memory that a request thread should find */

/* ---- Control groups ----------------------------------------------------------------------- */

/* The first line of a file, without its end. False: it cannot be read. */
static bool read_line(const char *path, char ret_line[256])
{
    FILE *file = fopen(path, "re");
    bool  read = file != NULL && fgets(ret_line, 256, file) != NULL;
    if (file != NULL) {
        fclose(file);
    }
    return read;
}

/* The process's group in a hierarchy: version 2 ("0::/PATH"), or the one of version 1 with this controller
 * ("4:cpu,cpuacct:/PATH"). False: there is none. */
static bool find_group(const char *root, const char *controller, char ret_path[PATH_SIZE])
{
    char name[PATH_SIZE];
    char line[PATH_SIZE];
    bool found = false;
    snprintf(name, sizeof(name), "%.1000s/proc/self/cgroup", root);
    FILE *file = fopen(name, "re");
    while (file != NULL && !found && fgets(line, sizeof(line), file) != NULL) {
        char *controllers = strchr(line, ':');
        char *path = controllers == NULL ? NULL : strchr(controllers + 1, ':');
        if (path == NULL) {
            continue;
        }
        *path++ = 0;
        path[strcspn(path, "\n")] = 0;
        char *save = NULL;
        char *one = strtok_r(controllers + 1, ",", &save);
        found = controller == NULL && one == NULL;
        for (; controller != NULL && one != NULL && !found; one = strtok_r(NULL, ",", &save)) {
            found = strcmp(one, controller) == 0;
        }
        if (found) {
            snprintf(ret_path, PATH_SIZE, "%s", path);
        }
    }
    if (file != NULL) {
        fclose(file);
    }
    return found;
}

/* Calls `read` for the process's group and all above it: each of them limits. In a container the path may be one
 * that only the host has; then the mounted top is the container's own group. */
static void each_group(const char *root, const char                        *controller,
                       void (*read)(const char *folder, void *limit), void *limit)
{
    char group[PATH_SIZE];
    char folder[2 * PATH_SIZE];
    if (!find_group(root, controller, group)) {
        return;
    }
    for (char *end = group + strlen(group); end != NULL; end = strrchr(group, '/')) {
        *end = 0;
        snprintf(folder, sizeof(folder), "%.1000s/sys/fs/cgroup/%s%s", root,
                 controller == NULL ? "" : controller, group);
        read(folder, limit);
    }
}

/* ---- Processors --------------------------------------------------------------------------- */

static void take_quota(uint32_t *limit, double quota, double period)
{
    if (quota > 0 && period > 0 && quota / period < *limit) {
        *limit = (uint32_t)(quota / period + 0.999); /* a part of a processor is one more thread */
    }
}

/* "QUOTA PERIOD" in µs, or "max PERIOD". */
static void read_quota(const char *folder, void *limit)
{
    char name[2 * PATH_SIZE + 64];
    char line[256];
    snprintf(name, sizeof(name), "%s/cpu.max", folder);
    if (read_line(name, line)) {
        char  *end = NULL;
        double quota = strtod(line, &end);
        take_quota(limit, quota, strtod(end, NULL));
    }
}

static void read_old_quota(const char *folder, void *limit)
{
    char name[2 * PATH_SIZE + 64];
    char quota[256];
    char period[256];
    snprintf(name, sizeof(name), "%s/cpu.cfs_quota_us", folder);
    bool read = read_line(name, quota);
    snprintf(name, sizeof(name), "%s/cpu.cfs_period_us", folder);
    if (read && read_line(name, period)) {
        take_quota(limit, strtod(quota, NULL), strtod(period, NULL));
    }
}

/* By affinity. The kernel refuses a set that is smaller than its own. */
static uint32_t allowed_processors(void)
{
    long count = 0;
    for (size_t cpus = 1024; cpus <= CPUS_MAX && count <= 0; cpus *= 2) {
        cpu_set_t *set = CPU_ALLOC(cpus);
        if (set != NULL && sched_getaffinity(0, CPU_ALLOC_SIZE(cpus), set) == 0) {
            count = CPU_COUNT_S(CPU_ALLOC_SIZE(cpus), set);
        }
        CPU_FREE(set);
    }
    return count <= 0 ? 1 : (uint32_t)count;
}

uint32_t rf_processors(const char *root)
{
    uint32_t limit = allowed_processors();
    each_group(root, NULL, read_quota, &limit);
    each_group(root, "cpu", read_old_quota, &limit);
    return limit == 0 ? 1 : limit;
}

/* ---- Memory ------------------------------------------------------------------------------- */

static void take_bytes(const char *folder, const char *file, uint64_t *limit)
{
    char name[2 * PATH_SIZE + 64];
    char line[256];
    snprintf(name, sizeof(name), "%s/%s", folder, file);
    if (read_line(name, line) && line[0] >= '0' && line[0] <= '9') { /* or "max" */
        uint64_t bytes = strtoull(line, NULL, 10);
        *limit = bytes < *limit ? bytes : *limit;
    }
}

static void read_memory(const char *folder, void *limit)
{
    take_bytes(folder, "memory.max", limit);
    take_bytes(folder, "memory.high", limit); /* above it the kernel holds the process up */
}

static void read_old_memory(const char *folder, void *limit)
{
    take_bytes(folder, "memory.limit_in_bytes", limit);
}

uint64_t rf_memory_limit(const char *root)
{
    long     pages = sysconf(_SC_PHYS_PAGES);
    uint64_t limit = pages <= 0 ? UINT64_MAX : (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
    each_group(root, NULL, read_memory, &limit);
    each_group(root, "memory", read_old_memory, &limit);
    return limit;
}

/* ---- Threads ------------------------------------------------------------------------------ */

uint32_t rf_request_threads(uint32_t processors, uint64_t memory_bytes)
{
    uint64_t n = memory_bytes / THREAD_BYTES;
    n = n < processors - 1 ? n : processors - 1;
    return n < 1 ? 1 : n > RF_REQUEST_THREADS_MAX ? RF_REQUEST_THREADS_MAX : (uint32_t)n;
}
