/* The arena of a call, under the real guard: it has its limit, and ends with the call however that ends. */
#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "plugins/call/arena.h"
#include "plugins/call/guard.h"
#include "plugins/call/switch.h"
#include "test_util.h"

#define MIB (1u << 20)

enum ending { RETURNS, GIVES_UP, TRAPS, SPOILS_HEADER };

struct task {
    uint64_t    size, n;
    bool        releases;
    enum ending ending;
};

struct outcome {
    uint64_t     n_taken, n_wrong;
    uint8_t     *last;
    enum rf_call call;
};

/* The plugin: takes up to n blocks, checks them, and writes to both ends of each. */
RF_GUARDED static int32_t take_blocks(const struct task *task, struct outcome *out)
{
    uint8_t *block = NULL;
    for (; out->n_taken < task->n && (block = rf_plugin_arena.alloc(task->size)) != NULL;
         out->n_taken++) {
        out->n_wrong += (uintptr_t)block % 16 != 0 || block[0] != 0 || block[task->size - 1] != 0;
        block[0] = block[task->size - 1] = 0xff;
        out->last = block;
        rf_plugin_arena.release(task->releases ? block : NULL);
    }
    if (task->ending == GIVES_UP) {
        (rf_plugin_arena.fail)("no way out", 6); /* not cmocka's macro */
    } else if (task->ending == TRAPS) {
        __builtin_trap();
    }
    for (int i = 1; task->ending == SPOILS_HEADER && i <= 16; i++) {
        out->last[-i] = 0x41;
    }
    return RF_OK;
}

/* As a placement, which has the most time. */
static struct outcome call(struct task task)
{
    struct rf_plugin_use use = {.plugin = "placement-greedy", .table = "t"};
    struct outcome      *out = rf_guard_memory(sizeof(*out));
    int32_t              rc = 0;
    union {
        int32_t (*function)(const struct task *task, struct outcome *out);
        const void *address;
    } plugin = {take_blocks};
    out->call = rf_guard_call(&use, RF_OP_PLACE, plugin.address, &task, out, &rc);
    rf_assert(out->n_wrong == 0 && use.failures[RF_OP_PLACE] == (out->call != RF_CALL_OK));
    return *out;
}

static uint64_t count_blocks(uint64_t size)
{
    struct outcome outcome = call((struct task){.size = size, .n = UINT64_MAX});
    rf_assert(outcome.call == RF_CALL_OK);
    return outcome.n_taken;
}

/* A block counts as the next power of two and 16 bytes. Beyond the limit there is NULL, and the call goes on. */
static void limit(void)
{
    rf_assert(count_blocks(1000) == RF_ARENA_MAX / (1024 + 16));
    rf_assert(count_blocks(16 * MIB) == 1 && count_blocks(16 * MIB + 1) == 0);
    rf_assert(count_blocks(UINT64_MAX) == 0);
    rf_assert(rf_alloc(&rf_plugin_arena, UINT64_C(1) << 61, 8) == NULL); /* the product is 0 */
}

/* Released blocks are used again, zeroed. */
static void reuse(void)
{
    rf_assert(call((struct task){.size = MIB, .n = 100, .releases = true}).n_taken == 100);
}

/* The next call has the whole arena, zeroed, whatever this one has done. */
static void endings(void)
{
    for (enum ending ending = RETURNS; ending <= SPOILS_HEADER; ending++) {
        struct outcome outcome = call((struct task){MIB, 9, ending == SPOILS_HEADER, ending});
        rf_assert(outcome.call ==
                  (ending == GIVES_UP || ending == TRAPS ? RF_CALL_TRAPPED : RF_CALL_OK));
        rf_assert(ending != GIVES_UP || strcmp(rf_guard_reason(), "no way") == 0);
        rf_assert(count_blocks(MIB) == 31);
    }
}

/* A thread does not keep the memory of a large call. */
static void pages(void)
{
    uint8_t      *last = call((struct task){.size = MIB, .n = 9}).last;
    unsigned char resident = 1;
    rf_assert(mincore(last - (uintptr_t)last % (uintptr_t)getpagesize(), 1, &resident) == 0);
    rf_assert((resident & 1) == 0);
}

static void *take_one(void *unused)
{
    (void)unused;
    return call((struct task){.size = 1, .n = 1}).last;
}

/* Each thread has its own arena. */
static void threads(void)
{
    pthread_t thread;
    void     *mine = take_one(NULL), *other = NULL;
    rf_assert(pthread_create(&thread, NULL, take_one, NULL) == 0 &&
              pthread_join(thread, &other) == 0);
    rf_assert(other != NULL && other != mine && take_one(NULL) == mine);
}

struct body {
    void (*run)(void);
};

/* In a process of its own, since cmocka's signal handlers would replace those of the guard. */
static void run_apart(void **state)
{
    const struct body *body = *state;
    int                status = 0;
    pid_t              child = fork();
    if (child == 0) {
        rf_log_setup(RF_LOG_ERROR + 1, NULL);
        rf_guard_expect_faults();
        body->run();
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        {"limit", run_apart, NULL, NULL, &(struct body){limit}},
        {"reuse", run_apart, NULL, NULL, &(struct body){reuse}},
        {"endings", run_apart, NULL, NULL, &(struct body){endings}},
        {"pages", run_apart, NULL, NULL, &(struct body){pages}},
        {"threads", run_apart, NULL, NULL, &(struct body){threads}},
    };
    return cmocka_run_group_tests_name("call_arena", tests, NULL, NULL);
}
