#define _GNU_SOURCE /* sched_getaffinity */
#include "io/processors.h"

#include <errno.h>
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

static _Thread_local bool lacked_means; /* to open a file, which may have had a limit */

static FILE *open_file(const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL && (errno == EMFILE || errno == ENFILE || errno == ENOMEM)) {
        lacked_means = true;
    }
    return file;
}

/* The first line of a file, without its end. False: it cannot be read. */
static bool read_line(const char *path, char ret_line[256])
{
    FILE *file = open_file(path);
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
    FILE *file = open_file(name);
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

/* Without a cgroup namespace, a container sees the host's path, but mounts only its own part of the tree. Leaves the longest end of the
 * path that exists below `top`, if there is one. */
static void cut_host_part(const char *top, char *group)
{
    char folder[2 * PATH_SIZE];
    for (const char *rest = strchr(group, '/'); rest != NULL; rest = strchr(rest + 1, '/')) {
        snprintf(folder, sizeof(folder), "%s%s", top, rest);
        if (access(folder, F_OK) == 0) {
            memmove(group, rest, strlen(rest) + 1);
            return;
        }
    }
}

/* Calls `read` for the process's group and all above it: each of them limits. In a container the path may be one
 * that only the host has; then the mounted top is the container's own group. */
static void each_group(const char *root, const char                        *controller,
                       void (*read)(const char *folder, void *limit), void *limit)
{
    char top[PATH_SIZE];
    char group[PATH_SIZE];
    char folder[2 * PATH_SIZE];
    if (!find_group(root, controller, group)) {
        return;
    }
    snprintf(top, sizeof(top), "%.1000s/sys/fs/cgroup/%s", root,
             controller == NULL ? "" : controller);
    cut_host_part(top, group);
    for (char *end = group + strlen(group); end != NULL; end = strrchr(group, '/')) {
        *end = 0;
        snprintf(folder, sizeof(folder), "%s%s", top, group);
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

struct memory {
    uint64_t limit;
    bool     has_hierarchy; /* the kernel has told the limit of all groups above */
};

/* Takes the number behind `label` at the start of a line. False: there is none, as with "max". */
static bool take_bytes(const char *folder, const char *name, const char *label,
                       struct memory *memory)
{
    char   path[2 * PATH_SIZE + 64];
    char   line[256];
    size_t n = strlen(label);
    bool   found = false;
    snprintf(path, sizeof(path), "%s/%s", folder, name);
    FILE *file = open_file(path);
    if (file == NULL) {
        return false;
    }
    while (!found && fgets(line, sizeof(line), file) != NULL) {
        found = strncmp(line, label, n) == 0 && line[n] >= '0' && line[n] <= '9';
    }
    fclose(file);
    uint64_t bytes = found ? strtoull(line + n, NULL, 10) : UINT64_MAX;
    memory->limit = bytes < memory->limit ? bytes : memory->limit;
    return found;
}

static void read_memory(const char *folder, void *limit)
{
    take_bytes(folder, "memory.max", "", limit);
    take_bytes(folder, "memory.high", "", limit); /* above it the kernel holds the process up */
}

/* memory.stat also knows of groups that a container does not see. It sums up all groups below it, so only the lowest one is read. */
static void read_old_memory(const char *folder, void *limit)
{
    struct memory *memory = limit;
    take_bytes(folder, "memory.limit_in_bytes", "", memory);
    memory->has_hierarchy = memory->has_hierarchy ||
                            take_bytes(folder, "memory.stat", "hierarchical_memory_limit ", memory);
}

uint64_t rf_memory_limit(const char *root)
{
    long          pages = sysconf(_SC_PHYS_PAGES);
    struct memory memory = {
        .limit = pages <= 0 ? UINT64_MAX : (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE)};
    each_group(root, NULL, read_memory, &memory);
    each_group(root, "memory", read_old_memory, &memory);
    return memory.limit;
}

uint64_t rf_memory_limit_again(const char *root, uint64_t known_bytes)
{
    lacked_means = false;
    uint64_t bytes = rf_memory_limit(root);
    return lacked_means ? known_bytes : bytes;
}

/* ---- Threads ------------------------------------------------------------------------------ */

uint32_t rf_request_threads(uint32_t processors, uint64_t memory_bytes)
{
    uint64_t n = memory_bytes / THREAD_BYTES;
    n = n < processors - 1 ? n : processors - 1;
    return n < 1 ? 1 : n > RF_REQUEST_THREADS_MAX ? RF_REQUEST_THREADS_MAX : (uint32_t)n;
}
