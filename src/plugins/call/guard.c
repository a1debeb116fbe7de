#define _GNU_SOURCE /* protection keys, gettid, sigev_notify_thread_id */
#include "plugins/call/guard.h"

#include <dlfcn.h>
#include <errno.h>
#include <linux/rseq.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#endif

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "plugins/call/arena.h"
#include "plugins/call/blame.h"
#include "plugins/call/crash_site.h"
#include "plugins/call/helpers.h"
#include "plugins/call/index_batch.h"
#include "plugins/call/messages.h"
#include "plugins/call/quarantine.h"
#include "plugins/call/saved_calls.h"
#include "plugins/call/switch.h"
#include "plugins/call/tracer.h"

#define CLOSED                                                                                     \
    65536u /* bytes on both sides of a plugin's memory: more than plugins copy at once in tests */
#define STACK (256u * 1024)        /* bytes; the signal stack is as large */
#define MEMORY_MIN (64u * 1024)    /* bytes of a thread's rf_guard_memory */
#define MEMORY_KEPT (1024u * 1024) /* a larger block is given back by the next call */
#define MESSAGES_MAPPED 16384u     /* bytes for struct rf_messages */
static_assert(sizeof(struct rf_messages) <= MESSAGES_MAPPED);
/* A plugin may use one part in so many of the time for slow calls, and so many ms of it at once. With a hundredth, the p99 of
 * other tables does not show it. */
#define SLOW_SHARE 100u
#define SLOW_AT_ONCE 20u
#define REST_MS 10000u
/* Shipped plugins bound their work by refusing large input, so on a slow processor they are slow like the rest of the server, and
 * not faulty. This limit only ends a call that would never return. */
#define SHIPPED_BUDGET_MS 10000u
/* The limit under a debugger, whose breakpoints and single steps use the thread's CPU time. */
#define TRACED_BUDGET_MS 10000u

#ifndef sigev_notify_thread_id
#define sigev_notify_thread_id _sigev_un._tid
#endif

#if defined(__SANITIZE_THREAD__)
#define THREAD_SANITIZER 1
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define THREAD_SANITIZER 1
#endif
#endif
#define SIGNAL_LATE SIGVTALRM
/* Some other processors give keys too, but switch.c cannot use them. The thread sanitizer writes to its own memory when a plugin calls memcpy,
 * so the plugin needs all rights. */
#if defined(__x86_64__) && !defined(THREAD_SANITIZER)
#define WITH_KEYS true
#else
#define WITH_KEYS false
#endif
#define RSEQ_SIGNATURE 0x53053053 /* with which glibc registers the area on x86-64 */

static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT, SIGSYS};
#define N_FAULTS (sizeof(faults) / sizeof(faults[0]))

static const struct {
    const char *name;
    uint32_t    budget_ms; /* processor time; a call is ended at one of the next two looks */
} operations[RF_OPERATIONS] = {
    [RF_OP_CHECK] = {"check", 20},   [RF_OP_MERGE] = {"merge", 20},
    [RF_OP_CHANGE] = {"change", 20}, [RF_OP_SHOW] = {"show", 20},
    [RF_OP_PICK] = {"pick", 20},     [RF_OP_PLACE] = {"place", 1000},
    [RF_OP_UPDATE] = {"update", 20}, [RF_OP_STORAGE] = {"storage", 0},
    [RF_OP_TERMS] = {"terms", 20},   [RF_OP_QUERY] = {"query", 20},
};

/* What a thread needs for calls into plugins. Made by its first call, freed when it ends. */
struct guard_thread {
    struct rf_switch            base;
    const struct rf_plugin_use *use; /* of the running call */
    enum rf_operation           operation;
    const void                 *in;
    bool                        main;   /* the main thread takes the signals of the process */
    uint32_t                    rights; /* of a fenced call; 0: there are no protection keys */
    void                       *stack;
    void                       *signal_stack;
    stack_t                     former_signal_stack;
    uint8_t                    *memory; /* of rf_guard_memory */
    size_t                      memory_size, block_size;
    struct rf_thread_arena      arena;
    struct rf_messages         *messages;
    /* The timer counts the thread's processor time, and looks at the thread every RF_SLOW_MS. A call starts it, and it stops
     * when there was no other call since the last look, so that most calls need no system call. */
    timer_t           timer;
    volatile bool     ticks;
    volatile uint64_t call;      /* number of the running call, or of the last one */
    volatile uint64_t seen;      /* number of the call at the last look */
    volatile uint32_t looks;     /* after the first one at the running call */
    volatile uint32_t budget_ms; /* of the running call */
    volatile bool     is_traced; /* a debugger was attached during the running call */
    /* How the last call ended. */
    volatile int       signal;                   /* 0: it returned */
    volatile uintptr_t address;                  /* of the memory, or of the instruction */
    char               site[RF_CRASH_SITE_SIZE]; /* of a fault */
    char               reason[RF_REASON_SIZE];
};

static pthread_once_t   once = PTHREAD_ONCE_INIT;
static pthread_key_t    at_exit;
static int              key = -1;       /* protection key of the memory that plugins may write */
static bool             expects_faults; /* what a plugin may have changed does not matter */
static struct sigaction former[N_FAULTS];
static void (*report_crash)(const char *why, const char *where);

/* NULL: this thread has not called a plugin yet. */
static struct guard_thread *my_thread(void)
{
    return (struct guard_thread *)(void *)rf_switch_mine;
}

const char *rf_operation_name(enum rf_operation operation)
{
    rf_assert(operation < RF_OPERATIONS);
    return operations[operation].name;
}

const void *rf_guard_function(const void *ops, enum rf_operation operation)
{
    const struct rf_conflict_ops *conflict = ops;
    switch (operation) {
    case RF_OP_CHECK:
        return (const void *)(uintptr_t)conflict->check; /* at the same place in all kinds */
    case RF_OP_MERGE:
        return (const void *)(uintptr_t)conflict->merge;
    case RF_OP_CHANGE:
        return (const void *)(uintptr_t)conflict->change;
    case RF_OP_SHOW:
        return (const void *)(uintptr_t)conflict->show;
    case RF_OP_UPDATE:
        return (const void *)(uintptr_t)conflict->update;
    case RF_OP_PICK:
        return (const void *)(uintptr_t)((const struct rf_compaction_ops *)ops)->pick;
    case RF_OP_PLACE:
        return (const void *)(uintptr_t)((const struct rf_placement_ops *)ops)->place;
    case RF_OP_TERMS:
        return (const void *)(uintptr_t)rf_index_batch_terms; /* which calls the plugin */
    case RF_OP_QUERY:
        return (const void *)(uintptr_t)rf_index_batch_query;
    case RF_OP_STORAGE:
    case RF_OPERATIONS:
    default:
        rf_unreachable();
    }
}

uint32_t rf_guard_budget_ms(const struct rf_plugin_use *use, enum rf_operation operation)
{
    rf_assert(operation < RF_OPERATIONS);
    return use->is_shipped ? SHIPPED_BUDGET_MS : operations[operation].budget_ms;
}

/* `place` runs on the control thread, and the batches of background jobs in the thread pool. */
static bool delays_requests(enum rf_operation operation, const void *in)
{
    const struct rf_index_batch *batch = rf_index_batch_of(operation, in);
    return operation != RF_OP_PLACE && (batch == NULL || batch->in_background == 0);
}

/* ---- Signals ------------------------------------------------------------------------------ */

static void set_timer(struct guard_thread *thread, uint32_t every_ms)
{
    struct timespec   time = {.tv_nsec = (long)every_ms * 1000000};
    struct itimerspec period = {.it_interval = time, .it_value = time};
    thread->ticks = every_ms != 0;
    (void)timer_settime(thread->timer, 0, &period, NULL);
}

/* A sanitizer reports what the plugin has done, and ends the process then. It holds locks until that. */
static bool is_reported(void)
{
#ifdef __SANITIZE_ADDRESS__
    return __asan_report_present() != 0;
#else
    return false;
#endif
}

/* The timer has fired. Has the running call used up its processor time? */
static bool is_overdue(struct guard_thread *thread)
{
    bool same = thread->seen == thread->call;
    thread->seen = thread->call;
    if (thread->base.inside == 0) {
        if (same) {
            set_timer(thread, 0);
        }
        return false;
    }
    if (same && !thread->is_traced && rf_tracer_has_me()) {
        thread->is_traced = true;
        thread->budget_ms = TRACED_BUDGET_MS;
    }
    thread->looks += same;
    return thread->looks * RF_SLOW_MS >= thread->budget_ms;
}

static const char *describe(int number)
{
    return number == SIGSEGV   ? "SIGSEGV"
           : number == SIGBUS  ? "SIGBUS"
           : number == SIGFPE  ? "SIGFPE"
           : number == SIGILL  ? "SIGILL"
           : number == SIGTRAP ? "SIGTRAP"
           : number == SIGABRT ? "SIGABRT"
           : number == SIGSYS  ? "SIGSYS"
                               : "it exceeded its CPU time limit";
}

/* A fault of the server itself, or of a plugin that cannot be ended: what would happen without this file. */
static void pass_on(int number, siginfo_t *info, void *context)
{
    uint32_t i = 0;
    while (i + 1 < N_FAULTS && faults[i] != number) {
        i++;
    }
    if ((former[i].sa_flags & SA_SIGINFO) != 0 && faults[i] == number) {
        former[i].sa_sigaction(number, info, context); /* a sanitizer's */
        return;
    }
    signal(number, SIG_DFL);
    /* A faulting instruction runs again by itself. A breakpoint or a rejected system call does not, nor does a process that sent the signal. */
    if (info->si_code <= 0 || number == SIGTRAP || number == SIGSYS) {
        raise(number);
    }
}

/* Runs on the signal stack with all rights. Leaves the call when only the plugin's own memory can have changed. */
void rf_switch_signal(int number, siginfo_t *info, void *context)
{
    struct guard_thread *thread = my_thread();
    bool                 late = number == SIGNAL_LATE && info->si_code == SI_TIMER;
    int                  saved = errno;
    rf_crash_site_recover();
    if (late && (thread == NULL || !is_overdue(thread) || is_reported())) {
        errno = saved;
        return;
    }
    if (thread != NULL && thread->base.inside != 0) {
        thread->signal = late ? SIGXCPU : number;
        thread->address = (uintptr_t)info->si_addr;
        bool is_contained = late || thread->base.rights != 0 || expects_faults;
        if (is_contained && !late) {
            rf_crash_site_describe(context, thread->site);
        }
        if (is_contained && rf_switch_leave(context)) {
            errno = saved;
            return;
        }
        rf_quarantine_blame_deaths(&thread->use, 1, thread->operation, describe(thread->signal),
                                   context);
        /* These may allocate memory, because the interrupted code is a policy, which holds no lock. */
        rf_saved_calls_add(thread->use, thread->operation, thread->in, describe(thread->signal));
        rf_saved_calls_write();
        /* A sanitizer would report a fault of the server. */
        signal(late ? SIGABRT : number, SIG_DFL);
        raise(late ? SIGABRT : number);
        return;
    }
    if (!late && (info->si_code > 0 || info->si_pid == getpid())) { /* else a process has sent it */
        rf_blame_crash(describe(number), context);
        if (report_crash != NULL) {
            char site[RF_CRASH_SITE_SIZE];
            rf_crash_site_describe(context, site);
            report_crash(describe(number), site);
        }
    }
    pass_on(late ? SIGABRT : number, info, context);
}

#ifdef __SANITIZE_ADDRESS__
/* The sanitizer ends the process after a report: the next start leaves the plugin off. */
static void blame_reported(void)
{
    const struct guard_thread *thread = my_thread();
    if (thread != NULL && thread->base.inside != 0) {
        rf_quarantine_blame_death(thread->use, thread->operation, "a sanitizer's report");
    } else {
        rf_blame_crash("a sanitizer's report", NULL);
    }
}
#endif

#ifdef THREAD_SANITIZER
/* The thread sanitizer defers a timer's signal until the next library call, which an endless loop never makes. So this handler bypasses it. Outside a
 * plugin it does nothing, because it may have interrupted the sanitizer itself. */
__attribute__((no_sanitize("thread"))) static void on_timer(int number, siginfo_t *info,
                                                            void *context)
{
    if (rf_switch_mine != NULL && rf_switch_mine->inside != 0) {
        rf_switch_signal(number, info, context);
    }
}

int __sigaction(int number, const struct sigaction *action, struct sigaction *previous);
#endif

static void take_signals(void)
{
    struct sigaction action = {.sa_sigaction = rf_switch_handler,
                               .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESTART};
    sigfillset(&action.sa_mask);
    for (uint32_t i = 0; i < N_FAULTS; i++) {
        (void)sigaction(faults[i], &action, &former[i]);
    }
#ifdef THREAD_SANITIZER
    action.sa_sigaction = on_timer;
    (void)__sigaction(SIGNAL_LATE, &action, NULL);
#else
    (void)sigaction(SIGNAL_LATE, &action, NULL);
#endif
#ifdef __SANITIZE_ADDRESS__
    __sanitizer_set_death_callback(blame_reported);
#endif
}

/* All signals but ours: their handlers would run on the plugin's stack, without the right to write there. */
static sigset_t other_signals(void)
{
    sigset_t set;
    sigfillset(&set);
    for (uint32_t i = 0; i < N_FAULTS; i++) {
        sigdelset(&set, faults[i]);
    }
    sigdelset(&set, SIGNAL_LATE);
    return set;
}

/* ---- Threads ------------------------------------------------------------------------------ */

/* At a context switch the kernel writes the processor's number to the thread's area for restartable sequences, with
 * the plugin's rights: the process would die. Without the area, sched_getcpu is a system call. */
static bool leave_rseq(void)
{
    /* Looked up at run time: glibc has the area and these names from 2.35 on, and a build for 2.34 may run there. */
    const ptrdiff_t *offset = dlsym(RTLD_DEFAULT, "__rseq_offset");
    const unsigned  *size = dlsym(RTLD_DEFAULT, "__rseq_size");
    if (offset == NULL || size == NULL || *size == 0) {
        return true;
    }
    struct rseq *area = (struct rseq *)(void *)((char *)__builtin_thread_pointer() + *offset);
    if ((int32_t)area->cpu_id >= 0) { /* glibc registers at least 32 bytes, whatever it uses */
        (void)syscall(SYS_rseq, area, *size < 32 ? 32 : *size, RSEQ_FLAG_UNREGISTER,
                      RSEQ_SIGNATURE);
    }
    return (int32_t)area->cpu_id < 0;
}

/* Memory between two parts that nobody may use. The plugin can write it. NULL: no memory. */
static void *map_memory(size_t size)
{
    uint8_t *map =
        mmap(NULL, size + 2 * (size_t)CLOSED, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (map == MAP_FAILED) {
        return NULL;
    }
    if ((key > 0 ? pkey_mprotect(map + CLOSED, size, PROT_READ | PROT_WRITE, key)
                 : mprotect(map + CLOSED, size, PROT_READ | PROT_WRITE)) != 0) {
        (void)munmap(map, size + 2 * (size_t)CLOSED);
        return NULL;
    }
#ifdef __SANITIZE_ADDRESS__
    /* Something else may have been here. What the plugin writes beyond its memory shall trap, not be reported. */
    __asan_unpoison_memory_region(map, size + 2 * (size_t)CLOSED);
#endif
    return map + CLOSED;
}

static void unmap_memory(void *memory, size_t size)
{
    if (memory != NULL) {
        (void)munmap((uint8_t *)memory - CLOSED, size + 2 * (size_t)CLOSED);
    }
}

static void free_memory(struct guard_thread *thread)
{
    unmap_memory(thread->memory, thread->memory_size);
    unmap_memory(thread->arena.memory, RF_ARENA_MAX);
    unmap_memory(thread->arena.books, RF_ARENA_BOOKS_SIZE);
    unmap_memory(thread->messages, MESSAGES_MAPPED);
    unmap_memory(thread->signal_stack, STACK);
    unmap_memory(thread->stack, STACK);
    rf_mem_free(thread);
}

/* The thread ends. */
static void free_thread(void *user)
{
    struct guard_thread *thread = user;
    rf_switch_mine = NULL;
    (void)sigaltstack(&thread->former_signal_stack, NULL);
    (void)timer_delete(thread->timer);
    free_memory(thread);
}

/* gcc's address sanitizer has the dynamic linker bind a hook at the first use of each of these functions. That writes to memory, so
 * a plugin must not be the first. */
static void bind_sanitizer(void)
{
#ifdef __SANITIZE_ADDRESS__
    const char *volatile text = "a";
    volatile size_t size = 1;
    size = memcmp(text, text, size) == 0 && strncmp(text, text, size) == 0 &&
           strcmp(text, text) == 0 && strstr(text, text) != NULL;
#endif
}

static void prepare_process(void)
{
    bind_sanitizer();
    if (WITH_KEYS && leave_rseq()) {
        key = pkey_alloc(0, 0);
        rf_switch_keys = key > 0;
    }
    rf_assert(pthread_key_create(&at_exit, free_thread) == 0);
    take_signals();
}

void rf_guard_watch_crashes(void)
{
    (void)pthread_once(&once, prepare_process);
}

void rf_guard_report_crashes(void (*report)(const char *why, const char *where))
{
    report_crash = report;
    rf_guard_watch_crashes();
}

static bool make_timer(struct guard_thread *thread)
{
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGNAL_LATE};
    event.sigev_notify_thread_id = gettid();
    return timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &thread->timer) == 0;
}

/* Returns this thread's part; NULL without memory. */
static struct guard_thread *make_thread(void)
{
    (void)pthread_once(&once, prepare_process);
    struct guard_thread *thread = RF_NEW(struct guard_thread);
    if (thread == NULL) {
        return NULL;
    }
    if (key > 0) {
        (void)pkey_set(key, 0);
        thread->rights = (0x55555554u & ~(3u << (2 * key))) | 2u; /* reads all, writes its own */
    }
    thread->main = gettid() == getpid();
    thread->stack = map_memory(STACK);
    thread->signal_stack = map_memory(STACK);
    thread->messages = map_memory(MESSAGES_MAPPED);
    thread->arena.books = map_memory(RF_ARENA_BOOKS_SIZE);
    thread->arena.memory = map_memory(RF_ARENA_MAX); /* only addresses, until a plugin uses it */
    if (thread->stack == NULL || thread->signal_stack == NULL || thread->arena.books == NULL ||
        thread->messages == NULL || thread->arena.memory == NULL || (key > 0 && !leave_rseq()) ||
        !make_timer(thread)) {
        free_memory(thread);
        return NULL;
    }
    stack_t signal_stack = {.ss_sp = thread->signal_stack, .ss_size = STACK};
    (void)sigaltstack(&signal_stack, &thread->former_signal_stack);
    if (!thread->main) {
        sigset_t set = other_signals();
        (void)pthread_sigmask(SIG_BLOCK, &set, NULL);
    }
    thread->base.stack = (uint64_t)(uintptr_t)thread->stack + STACK;
    rf_switch_mine = &thread->base;
    rf_assert(pthread_setspecific(at_exit, thread) == 0);
    return thread;
}

void rf_guard_forked(void)
{
    rf_switch_mine = NULL; /* the next call makes a new part; the old one is not freed */
}

/* ---- Calls -------------------------------------------------------------------------------- */

void *rf_guard_memory(size_t size)
{
    struct guard_thread *thread = my_thread() != NULL ? my_thread() : make_thread();
    size_t               wanted = MEMORY_MIN;
    rf_assert(size != 0 && size <= SIZE_MAX / 4);
    if (thread == NULL) {
        return NULL;
    }
    while (wanted < size) {
        wanted *= 2;
    }
    if (wanted > thread->memory_size ||
        (thread->memory_size > MEMORY_KEPT && wanted <= MEMORY_KEPT)) {
        unmap_memory(thread->memory, thread->memory_size);
        thread->memory = map_memory(wanted);
        thread->memory_size = thread->memory == NULL ? 0 : wanted;
    }
    if (thread->memory == NULL) {
        return NULL;
    }
    /* The block ends at the closed part, so that a write behind it traps. */
    uint8_t *block = thread->memory + thread->memory_size - (size + 15) / 16 * 16;
    thread->block_size = size;
    return memset(block, 0, size);
}

static uint64_t now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

bool rf_guard_is_off(const struct rf_plugin_use *use)
{
    uint64_t until_ms = atomic_load_explicit(&use->rests_until_ms, memory_order_relaxed);
    return atomic_load_explicit(&use->off, memory_order_relaxed) != 0 ||
           (until_ms != 0 && now_ms() < until_ms);
}

/* The plugin has failed by taking time, and the requests of other tables have waited. It rests, so that three failures do not
 * come in one second. Elsewhere than in a server nobody waits. */
static void blame_for_time(struct rf_plugin_use *use, enum rf_operation operation, const void *in,
                           const char *why)
{
    if (delays_requests(operation, in) && rf_quarantine_is_open()) {
        atomic_store_explicit(&use->rests_until_ms, now_ms() + REST_MS, memory_order_relaxed);
    }
    rf_guard_blame_call(use, operation, in, why);
}

/* Puts the signal that has ended the call into words. */
static enum rf_call end_badly(struct guard_thread *thread)
{
    bool late = thread->signal == SIGXCPU;
    if (late) {
        snprintf(thread->reason, sizeof(thread->reason), "%s of %u ms", describe(SIGXCPU),
                 thread->budget_ms);
    } else {
        bool global = thread->signal == SIGSEGV && rf_address_is_in_plugin(thread->address);
        snprintf(thread->reason, sizeof(thread->reason), "%s with address 0x%llx, %s%s",
                 describe(thread->signal), (unsigned long long)thread->address, thread->site,
                 global ? ": it writes to a global or static variable" : "");
    }
    return late ? RF_CALL_TIMEOUT : RF_CALL_TRAPPED;
}

/* Counts a slow call: the timer has looked at it once more than `looks`, and it began and ended between two looks. At
 * `slow_until_ms`, the plugin's share of the time will have made up for it. */
static void charge(struct rf_plugin_use *use, enum rf_operation operation, const void *in,
                   uint32_t looks)
{
    uint64_t now = now_ms();
    uint64_t until_ms = atomic_load_explicit(&use->slow_until_ms, memory_order_relaxed);
    until_ms = (until_ms > now ? until_ms : now) + (looks + 1ull) * RF_SLOW_MS * SLOW_SHARE;
    bool slow = until_ms > now + SLOW_AT_ONCE * SLOW_SHARE;
    atomic_store_explicit(&use->slow_until_ms, slow ? now : until_ms, memory_order_relaxed);
    if (slow) {
        blame_for_time(use, operation, in, "its calls are repeatedly slow, and delay other tables");
    }
}

struct rf_call_end rf_guard_run(const struct rf_plugin_use *use, enum rf_operation operation,
                                const void *function, const void *in, void *out)
{
    struct guard_thread *thread = my_thread();
    sigset_t             former_mask;
    rf_assert(thread != NULL && function != NULL); /* rf_guard_memory has made the thread's part */
    if (thread->main) {
        sigset_t set = other_signals();
        (void)pthread_sigmask(SIG_BLOCK, &set, &former_mask);
    }
    thread->signal = 0;
    thread->use = use;
    thread->base.rights = thread->rights;
    thread->operation = operation;
    thread->in = in;
    thread->call++;
    thread->is_traced = false;
    thread->looks = 0;
    uint32_t budget_ms = rf_guard_budget_ms(use, operation);
    thread->budget_ms =
        budget_ms + rf_index_batch_extra_ms(rf_index_batch_of(operation, in), budget_ms);
    if (!thread->ticks) {
        set_timer(thread, RF_SLOW_MS);
    }
    rf_thread_arena_begin(&thread->arena);
    rf_messages_begin(thread->messages);
    int32_t rc = rf_switch_enter(&thread->base, function, in, out);
    if (thread->main) {
        (void)pthread_sigmask(SIG_SETMASK, &former_mask, NULL);
    }
    rf_messages_end(use, operation);
    const char *given_up = rf_thread_arena_end(&thread->arena);
    if (thread->signal != 0) {
        return (struct rf_call_end){.how = end_badly(thread), .signal = thread->signal};
    }
    if (given_up != NULL) {
        snprintf(thread->reason, sizeof(thread->reason), "%s", given_up);
        return (struct rf_call_end){.how = RF_CALL_TRAPPED};
    }
    return (struct rf_call_end){
        .how = RF_CALL_OK, .rc = rc, .looks = thread->is_traced ? 0 : thread->looks};
}

/* The machine lacks something, which is no failure of the plugin. The table does without it for a while, so that not every
 * request waits for a process that cannot start. */
static void rest_without_helper(struct rf_plugin_use *use, const char *why)
{
    atomic_store_explicit(&use->rests_until_ms, now_ms() + REST_MS, memory_order_relaxed);
    rf_log(RF_LOG_ERROR, "plugin_helper_not_started",
           "plugin=%s table=%s why=\"%s\" text=\"the plugin is tried again in %u s\"", use->plugin,
           use->table, why, REST_MS / 1000);
}

enum rf_call rf_guard_call(struct rf_plugin_use *use, enum rf_operation operation,
                           const void *function, const void *in, void *out, int32_t *ret_rc)
{
    struct guard_thread *thread = my_thread();
    if (rf_guard_is_off(use) || (thread == NULL && (thread = make_thread()) == NULL)) {
        return RF_CALL_OFF;
    }
    struct rf_call_end end =
        use->helpers == NULL
            ? rf_guard_run(use, operation, function, in, out)
            : rf_helpers_run(use, operation, in, out, thread->block_size, thread->reason);
    const struct rf_index_batch *batch = rf_index_batch_of(operation, in);
    if (end.how == RF_CALL_OK) {
        /* The time for a large value is not slowness, or any client could get the plugin disabled. */
        uint32_t excused =
            rf_index_batch_extra_ms(batch, operations[operation].budget_ms) / RF_SLOW_MS;
        if (end.looks > excused && delays_requests(operation, in) && !use->is_shipped) {
            charge(use, operation, in, end.looks - excused);
        }
        *ret_rc = end.rc;
    } else if (end.how != RF_CALL_OFF && batch != NULL && batch->n_items > 1) {
        return end.how; /* index.c repeats the items one by one, and those failures count */
    } else if (end.how == RF_CALL_TIMEOUT) {
        blame_for_time(use, operation, in, thread->reason);
    } else if (end.how == RF_CALL_TRAPPED) {
        rf_guard_blame_call(use, operation, in, thread->reason);
    } else {
        rest_without_helper(use, thread->reason);
    }
    return end.how;
}

void rf_guard_blame(struct rf_plugin_use *use, enum rf_operation operation, const char *why)
{
    struct guard_thread *thread = my_thread();
    if (thread != NULL && why != thread->reason) {
        snprintf(thread->reason, sizeof(thread->reason), "%s", why);
    }
    atomic_fetch_add_explicit(&use->failures[operation], 1, memory_order_relaxed);
    rf_quarantine_count(use, operation, why);
}

void rf_guard_blame_call(struct rf_plugin_use *use, enum rf_operation operation, const void *in,
                         const char *why)
{
    rf_guard_blame(use, operation, why);
    rf_saved_calls_add(use, operation, in, why);
}

bool rf_guard_protects(void)
{
    (void)pthread_once(&once, prepare_process);
    return rf_switch_keys != 0;
}

void rf_guard_expect_faults(void)
{
    expects_faults = true;
}

const char *rf_guard_reason(void)
{
    return my_thread() == NULL ? "" : my_thread()->reason;
}
