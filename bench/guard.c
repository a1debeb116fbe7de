/* Measures the processor time of a guarded call into a plugin, and of one that traps or loops (C6). Then the time of
 * a call in a helper process, with conflict-siblings from the folder PLUGINS.
 * Usage: bench_guard PLUGINS [--json FILE] */
#define _GNU_SOURCE /* pkey_alloc */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "plugins/call/conflict_ask.h"
#include "plugins/call/helpers.h"
#include "plugins/call/quarantine.h"
#include "plugins/load/loader.h"

#define ROUNDS 3000u /* short ones, so that some are not interrupted; the fastest counts */
#define CALLS 1000u
#define TRAPS 10000u
#define LOOPS 20u
#define MERGES 5001u

static volatile int zero;

__attribute__((noinline)) static int32_t copy(const void *in, void *out)
{
    memcpy(out, in, 64);
    return 0;
}

__attribute__((noinline)) static int32_t trap(const void *in, void *out)
{
    (void)in, (void)out;
    __builtin_trap();
}

__attribute__((noinline)) static int32_t loop(const void *in, void *out)
{
    (void)in, (void)out;
    while (zero == 0) {
    }
    return 0;
}

/* Processor time of this thread. */
static double now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

static struct rf_plugin_use use = {.plugin = "bench", .table = "bench"};

static enum rf_call call(int32_t (*function)(const void *, void *), const void *in, void *out)
{
    union {
        int32_t (*function)(const void *, void *);
        const void *address;
    } what = {function};
    int32_t rc = 0;
    return rf_guard_call(&use, RF_OP_MERGE, what.address, in, out, &rc);
}

/* ns per call. */
static double measure_calls(bool guarded)
{
    uint8_t in[64] = {1};
    void   *out = rf_guard_memory(64);
    int32_t (*volatile function)(const void *, void *) = copy;
    double best = 1e9;
    rf_assert(out != NULL);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        double begin = now_ns();
        for (uint32_t i = 0; i < CALLS; i++) {
            if (guarded) {
                (void)call(function, in, out);
            } else {
                (void)function(in, out);
            }
        }
        double ns = (now_ns() - begin) / CALLS;
        best = ns < best ? ns : best;
    }
    return best;
}

/* ns per call that ends badly, with its line in the log. */
static double measure_bad(int32_t (*function)(const void *, void *), uint32_t n, enum rf_call how)
{
    uint8_t in[64] = {1};
    void   *out = rf_guard_memory(64);
    double  begin = now_ns();
    for (uint32_t i = 0; i < n; i++) {
        rf_assert(call(function, in, out) == how);
        (void)rf_quarantine_end(&use);
    }
    return (now_ns() - begin) / n;
}

struct figures {
    double plain_ns, guarded_ns, trap_ns, loop_ms, helper_us;
};

static void *measure(void *figures_)
{
    struct figures *figures = figures_;
    figures->plain_ns = measure_calls(false);
    figures->guarded_ns = measure_calls(true);
    if (rf_guard_protects()) {
        figures->trap_ns = measure_bad(trap, TRAPS, RF_CALL_TRAPPED);
    }
    figures->loop_ms = measure_bad(loop, LOOPS, RF_CALL_TIMEOUT) / 1e6;
    return NULL;
}

/* In a thread, as in the server: the main thread also blocks signals for each call. */
static struct figures measure_in_thread(void)
{
    struct figures figures = {0};
    pthread_t      thread;
    rf_assert(pthread_create(&thread, NULL, measure, &figures) == 0);
    rf_assert(pthread_join(thread, NULL) == 0);
    return figures;
}

static void print_without_keys(void)
{
    fflush(stdout);
    if (fork() == 0) {
        while (pkey_alloc(0, 0) > 0) {
        }
        struct figures found = measure_in_thread();
        printf("without protection keys: %.0f ns per call, an endless loop ends after %.0f ms\n",
               found.guarded_ns, found.loop_ms);
        fflush(stdout);
        _exit(0);
    }
    wait(NULL);
}

static int compare_times(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static double wall_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

/* The median time for which a merge of two values holds up its caller. In a pause between calls, the processors fall asleep. */
static double measure_merges_us(struct rf_plugin_use *siblings, size_t size, unsigned pause_us)
{
    static double         times_us[MERGES];
    static uint8_t        bytes[64u << 10];
    const struct rf_value values[] = {{.bytes = {bytes, size}}, {.bytes = {bytes, size}}};
    for (uint32_t i = 0; i < MERGES; i++) {
        struct rf_conflict_in    in = {.size = sizeof(in),
                                       .value_size = sizeof(values[0]),
                                       .options = siblings->options,
                                       .values = values,
                                       .n_values = 2};
        struct rf_conflict_reply reply;
        if (pause_us != 0) {
            usleep(pause_us);
        }
        double begin_us = wall_us();
        rf_assert(rf_conflict_ask(siblings, RF_OP_MERGE, &in, &reply) == RF_STORE_FOUND);
        times_us[i] = wall_us() - begin_us;
        rf_conflict_reply_fini(&reply);
    }
    qsort(times_us, MERGES, sizeof(times_us[0]), compare_times);
    return times_us[MERGES / 2];
}

/* Prints the cases, and returns how many us a helper adds in the first. */
static double measure_helper(const char *dir)
{
    static const struct {
        size_t   size;
        unsigned pause_us;
    } cases[] = {{100, 0}, {100, 1000}, {64u << 10, 0}};
    char                    why[512];
    double                  added_us = 0;
    const struct rf_plugin *plugin = NULL;
    struct rf_plugin_use   *siblings = NULL;
    struct rf_problems      problems = {0};
    struct rf_registry     *registry = rf_registry_new(dir);
    rf_assert(
        rf_ok(rf_registry_get(registry, RF_KIND_CONFLICT, "conflict-siblings", &plugin, why)));
    rf_assert(rf_ok(rf_plugin_use_new(plugin, "bench", 1, NULL, NULL, &siblings, &problems)));
    struct rf_helpers *helpers = rf_helpers_new(plugin->fd, why);
    rf_assert(helpers != NULL);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        siblings->helpers = NULL;
        double inside_us = measure_merges_us(siblings, cases[i].size, cases[i].pause_us);
        siblings->helpers = helpers;
        double helper_us = measure_merges_us(siblings, cases[i].size, cases[i].pause_us);
        printf(
            "a merge of two values of %zu bytes, after a pause of %u us: %.1f us, in a helper %.1f us\n",
            cases[i].size, cases[i].pause_us, inside_us, helper_us);
        added_us = i == 0 ? helper_us - inside_us : added_us;
    }
    rf_helpers_free(helpers);
    rf_plugin_use_drop(siblings);
    rf_registry_free(registry);
    return added_us;
}

static void write_json(const char *path, const struct figures *figures)
{
    FILE *to = path == NULL ? NULL : fopen(path, "ae");
    if (to != NULL) {
        fprintf(to,
                "{\"bench\":\"guard\",\"plain_ns\":%.1f,\"guarded_ns\":%.1f,\"trap_ns\":%.0f,"
                "\"loop_ms\":%.1f,\"helper_us\":%.1f}\n",
                figures->plain_ns, figures->guarded_ns, figures->trap_ns, figures->loop_ms,
                figures->helper_us);
        fclose(to);
    }
}

int main(int argc, char **argv)
{
    const char *json = argc == 4 && strcmp(argv[2], "--json") == 0 ? argv[3] : NULL;
    if (argc != 2 && json == NULL) {
        fprintf(stderr, "usage: bench_guard PLUGINS [--json FILE]\n");
        return 64;
    }
    rf_log_setup(RF_LOG_ERROR + 1, NULL); /* a line is made, but not written */
    print_without_keys();
    struct figures figures = measure_in_thread();
    printf("a call that copies 64 bytes: %.1f ns, guarded %.1f ns\n", figures.plain_ns,
           figures.guarded_ns);
    if (figures.trap_ns != 0) {
        printf("a call that traps: %.1f us, %u of them\n", figures.trap_ns / 1000, TRAPS);
    } else {
        printf("this processor has no protection keys: a call that traps ends the process\n");
    }
    printf("a call that never returns ends after %.0f ms\n", figures.loop_ms);
    figures.helper_us = measure_helper(argv[1]);
    write_json(json, &figures);
    return 0;
}
