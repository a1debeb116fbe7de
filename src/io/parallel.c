#include "io/parallel.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <uv.h>

#include "base/mem.h"
#include "io/processors.h"

#define THREADS_MAX 16u

struct batch {
    void (*work)(void *argument, uint32_t thread, size_t i);
    void            *argument;
    size_t           n;
    _Atomic size_t   next;
    _Atomic uint32_t last_thread;
};

static void run(struct batch *batch, uint32_t thread)
{
    for (size_t i = 0; (i = atomic_fetch_add(&batch->next, 1)) < batch->n;) {
        batch->work(batch->argument, thread, i);
    }
}

static void run_thread(void *argument)
{
    struct batch *batch = argument;
    run(batch, atomic_fetch_add(&batch->last_thread, 1) + 1);
}

void rf_parallel_for(uint32_t n_threads, size_t                                     n,
                     void (*work)(void *argument, uint32_t thread, size_t i), void *argument)
{
    uv_thread_t *threads = RF_NEW_ARRAY(uv_thread_t, n_threads);
    struct batch batch = {.work = work, .argument = argument, .n = n};
    uint32_t     begun = 0;
    while (threads != NULL && begun + 1 < n_threads && begun + 1 < n &&
           uv_thread_create(&threads[begun], run_thread, &batch) == 0) {
        begun++;
    }
    run(&batch, 0);
    for (uint32_t i = 0; i < begun; i++) {
        (void)uv_thread_join(&threads[i]);
    }
    rf_mem_free(threads);
}

struct call {
    void (*work)(void *argument, uint32_t index);
    void *argument;
};

static void run_call(void *argument, uint32_t thread, size_t i)
{
    const struct call *call = argument;
    (void)thread;
    call->work(call->argument, (uint32_t)i);
}

void rf_parallel_run(void *context, void (*work)(void *argument, uint32_t index), void *argument,
                     uint32_t n)
{
    uint32_t n_threads = rf_processors("");
    (void)context;
    rf_parallel_for(n_threads < THREADS_MAX ? n_threads : THREADS_MAX, n, run_call,
                    &(struct call){work, argument});
}

static void wait_for_gate(void *gate)
{
    uv_mutex_lock(gate);
    uv_mutex_unlock(gate);
}

uint32_t rf_parallel_room(uint32_t n)
{
    uv_mutex_t   gate;
    uv_thread_t *threads = RF_NEW_ARRAY(uv_thread_t, n);
    uint32_t     begun = 0;
    (void)uv_mutex_init(&gate);
    uv_mutex_lock(&gate);
    while (threads != NULL && begun < n &&
           uv_thread_create(&threads[begun], wait_for_gate, &gate) == 0) {
        begun++;
    }
    uv_mutex_unlock(&gate);
    for (uint32_t i = 0; i < begun; i++) {
        (void)uv_thread_join(&threads[i]);
    }
    uv_mutex_destroy(&gate);
    rf_mem_free(threads);
    return begun;
}
