#define _GNU_SOURCE /* pipe2, sched_getcpu, sched_setaffinity */
#include "plugins/call/helpers.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "plugins/call/helper_wire.h"
#include "plugins/call/index_batch.h"
#include "plugins/call/messages.h"
#include "plugins/call/spawn.h"
#include "plugins/call/tracer.h"

#define IDLE_MAX 256u           /* the most idle helpers kept per plugin */
#define REQUEST_KEPT (1u << 20) /* a larger request buffer is freed after its call */
/* A helper enforces the time limit of its calls itself. The node only has to notice a frozen or broken helper, and checks at this interval. */
#define LOOK_MS 100u
/* How long a helper may be stalled, or compute beyond the call's limit. */
#define CALL_SLACK_MS 1000u
#define START_SLACK_MS 20000u /* the same allowance at startup, which may wait for a busy disk */

struct helper {
    pid_t pid;
    /* Pipes, which cost half as much as a socket; -1 if not open. */
    int           requests, replies;
    int           processor; /* the CPU to which the helper is pinned, or -1 */
    struct rf_buf request;
    char          messages[RF_MESSAGES_SIZE + 1]; /* of the last reply */
};

struct rf_helpers {
    int file;
    /* A thread owns a helper once it has removed it from this array. */
    _Atomic(struct helper *) idle[IDLE_MAX];
};

/* ---- Waiting ------------------------------------------------------------------------------ */

struct wait {
    pid_t    pid;
    uint64_t budget_ms, slack_ms;
    uint64_t first_ns, last_ns; /* the helper's CPU time at the first and last check */
    uint64_t still_ms;          /* time since the helper last used the CPU */
};

/* Returns false if the helper has stalled or exceeded its CPU time limit. Stalls are measured in checks rather than elapsed time, so that a pause of the
 * whole machine does not get a helper killed. A helper under a debugger may take any time. */
static bool is_working(struct wait *wait)
{
    clockid_t       clock = 0;
    struct timespec used;
    if (clock_getcpuclockid(wait->pid, &clock) != 0 || clock_gettime(clock, &used) != 0) {
        return false;
    }
    if (rf_tracer_has_process(wait->pid)) {
        wait->first_ns = wait->still_ms = 0;
        return true;
    }
    uint64_t used_ns = (uint64_t)used.tv_sec * 1000000000 + (uint64_t)used.tv_nsec;
    wait->still_ms = used_ns == wait->last_ns ? wait->still_ms + LOOK_MS : 0;
    wait->first_ns = wait->first_ns == 0 ? used_ns : wait->first_ns;
    wait->last_ns = used_ns;
    return wait->still_ms < wait->slack_ms &&
           (used_ns - wait->first_ns) / 1000000 < wait->budget_ms + wait->slack_ms;
}

static bool wait_for(void *user, int pipe, short events)
{
    return poll(&(struct pollfd){.fd = pipe, .events = events}, 1, LOOK_MS) != 0 ||
           is_working(user);
}

/* A plugin may have corrupted its helper, so every part of a reply is validated. Returns false if there is no valid reply. */
static bool receive_reply(struct helper *helper, struct wait *wait, void *answer,
                          size_t answer_size, struct rf_helper_reply *reply)
{
    if (!rf_helper_receive(helper->replies, reply, sizeof(*reply), wait_for, wait) ||
        (uint32_t)reply->end.how > RF_CALL_OFF || reply->size > answer_size ||
        reply->messages_size > RF_MESSAGES_SIZE) {
        return false;
    }
    reply->reason[sizeof(reply->reason) - 1] = 0;
    helper->messages[reply->messages_size] = 0;
    return rf_helper_receive(helper->replies, answer, reply->size, wait_for, wait) &&
           rf_helper_receive(helper->replies, helper->messages, reply->messages_size, wait_for,
                             wait);
}

/* ---- Processes ---------------------------------------------------------------------------- */

static void close_pipe(int pipe)
{
    if (pipe >= 0) {
        (void)close(pipe);
    }
}

/* Ends the process, and frees the helper. Returns the status of waitpid. */
static int stop(struct helper *helper)
{
    int status = 0;
    /* Only a child that has not been reaped is certain to still own its pid. */
    if (helper->pid != 0 && waitpid(helper->pid, &status, WNOHANG) == 0) {
        (void)kill(helper->pid, SIGKILL);
        while (waitpid(helper->pid, &status, 0) < 0 && errno == EINTR) {
        }
    }
    close_pipe(helper->requests);
    close_pipe(helper->replies);
    rf_buf_fini(&helper->request);
    rf_mem_free(helper);
    return status;
}

/* Stops a helper that sent no valid reply, and describes in `ret_why` how its process ended. */
static void give_up(struct helper *helper, char ret_why[RF_REASON_SIZE])
{
    int status = stop(helper);
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL) {
        snprintf(ret_why, RF_REASON_SIZE, "its helper process was killed, or did not respond");
    } else {
        snprintf(ret_why, RF_REASON_SIZE, "its helper process ended with %s %d",
                 WIFSIGNALED(status) ? "signal" : "exit code",
                 WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    }
}

/* Creates the pipes and starts the helper process. Returns 0, or an errno. */
static int spawn(struct helper *helper, int file)
{
    int requests[2] = {-1, -1}, replies[2] = {-1, -1};
    int failed =
        pipe2(requests, O_CLOEXEC) != 0 || pipe2(replies, O_CLOEXEC) != 0 ||
                fcntl(requests[1], F_SETFL, O_NONBLOCK) != 0 ||
                fcntl(replies[0], F_SETFL, O_NONBLOCK) != 0
            ? errno
            : rf_plugin_host_spawn(RF_HELPER_PROTOCOL, requests[0], replies[1], file, &helper->pid);
    helper->requests = requests[1];
    helper->replies = replies[0];
    close_pipe(requests[0]);
    close_pipe(replies[1]);
    return failed;
}

/* Starts a helper and waits until it has loaded the plugin. Returns NULL on failure, with the reason in `ret_why`. */
static struct helper *start(int file, char ret_why[RF_REASON_SIZE])
{
    struct helper *helper = RF_NEW(struct helper);
    if (helper == NULL) {
        snprintf(ret_why, RF_REASON_SIZE, "there is no memory for its helper process");
        return NULL;
    }
    helper->processor = -1;
    int failed = spawn(helper, file);
    if (failed != 0) {
        char program[RF_PLUGIN_HOST_PATH_SIZE];
        rf_plugin_host_path(program);
        snprintf(ret_why, RF_REASON_SIZE, "its helper process %.160s cannot be started: %s",
                 program, strerror(failed));
        (void)stop(helper);
        return NULL;
    }
    struct wait            wait = {.pid = helper->pid, .slack_ms = START_SLACK_MS};
    struct rf_helper_reply reply;
    if (!receive_reply(helper, &wait, NULL, 0, &reply)) {
        give_up(helper, ret_why);
        return NULL;
    }
    if (reply.end.how != RF_CALL_OK) {
        memcpy(ret_why, reply.reason, RF_REASON_SIZE);
        (void)stop(helper);
        return NULL;
    }
    return helper;
}

/* Takes a helper from the idle pool. Returns NULL if the pool is empty. */
static struct helper *take_idle(struct rf_helpers *helpers)
{
    struct helper *helper = NULL;
    for (uint32_t i = 0; helper == NULL && i < IDLE_MAX; i++) {
        if (atomic_load_explicit(&helpers->idle[i], memory_order_relaxed) != NULL) {
            helper = atomic_exchange(&helpers->idle[i], NULL);
        }
    }
    return helper;
}

static void put_idle(struct rf_helpers *helpers, struct helper *helper)
{
    if (helper->request.cap > REQUEST_KEPT) {
        rf_buf_fini(&helper->request);
    }
    for (uint32_t i = 0; i < IDLE_MAX; i++) {
        struct helper *none = NULL;
        if (atomic_compare_exchange_strong(&helpers->idle[i], &none, helper)) {
            return;
        }
    }
    (void)stop(helper);
}

struct rf_helpers *rf_helpers_new(int file, char ret_why[RF_REASON_SIZE])
{
    struct rf_helpers *helpers = RF_NEW(struct rf_helpers);
    if (helpers == NULL) {
        snprintf(ret_why, RF_REASON_SIZE, "there is no memory for its helper process");
        return NULL;
    }
    helpers->file = file;
    helpers->idle[0] = start(file, ret_why);
    if (helpers->idle[0] == NULL) {
        rf_mem_free(helpers);
        return NULL;
    }
    return helpers;
}

void rf_helpers_free(struct rf_helpers *helpers)
{
    for (struct helper *helper; helpers != NULL && (helper = take_idle(helpers)) != NULL;) {
        (void)stop(helper);
    }
    rf_mem_free(helpers);
}

/* ---- Calls -------------------------------------------------------------------------------- */

/* Pins the helper to the caller's CPU, which is awake and about to be idle. Waking another CPU, and then the caller's again, takes longer
 * than most calls. */
static void bind_to_caller(struct helper *helper)
{
    int processor = sched_getcpu();
    if (processor != helper->processor && processor >= 0 && processor < CPU_SETSIZE) {
        cpu_set_t set;
        CPU_ZERO(&set);
        CPU_SET((size_t)processor, &set);
        (void)sched_setaffinity(helper->pid, sizeof(set), &set);
        helper->processor = processor;
    }
}

/* Sends the helper's request and waits for the reply. Returns false if no valid reply arrives; `answer` may then be partly written. */
static bool ask(struct helper *helper, uint32_t budget_ms, void *answer, size_t answer_size,
                struct rf_helper_reply *reply)
{
    struct wait wait = {.pid = helper->pid, .budget_ms = budget_ms, .slack_ms = CALL_SLACK_MS};
    memset(answer, 0, answer_size);
    bind_to_caller(helper);
    return rf_helper_send(helper->requests, helper->request.data, helper->request.size, wait_for,
                          &wait) &&
           receive_reply(helper, &wait, answer, answer_size, reply);
}

/* Replaces a lost helper with a new one, which takes over its request. The kernel or an operator may have killed the first, which is not the plugin's
 * fault. A policy plugin is a pure function, so repeating the call is harmless. Returns NULL if no helper can be started. */
static struct helper *replace(const struct rf_plugin_use *use, struct helper *lost,
                              char ret_why[RF_REASON_SIZE])
{
    struct rf_buf request = lost->request;
    lost->request = (struct rf_buf){0};
    give_up(lost, ret_why);
    rf_log(RF_LOG_WARN, "plugin_helper_lost",
           "plugin=%s table=%s why=\"%s\" text=\"a new process repeats the call\"", use->plugin,
           use->table, ret_why);
    struct helper *helper = start(use->helpers->file, ret_why);
    if (helper == NULL) {
        rf_buf_fini(&request);
        return NULL;
    }
    helper->request = request;
    return helper;
}

struct rf_call_end rf_helpers_run(const struct rf_plugin_use *use, enum rf_operation operation,
                                  const void *in, void *answer, size_t answer_size,
                                  char ret_reason[RF_REASON_SIZE])
{
    struct rf_helper_reply reply;
    uint32_t               budget_ms = rf_guard_budget_ms(use, operation);
    struct helper         *helper = take_idle(use->helpers);
    budget_ms += rf_index_batch_extra_ms(rf_index_batch_of(operation, in), budget_ms);
    if (helper == NULL && (helper = start(use->helpers->file, ret_reason)) == NULL) {
        return (struct rf_call_end){.how = RF_CALL_OFF};
    }
    if (!rf_helper_request_pack(&helper->request, use, operation, in,
                                rf_slice(answer, answer_size))) {
        snprintf(ret_reason, RF_REASON_SIZE, "there is no memory for a copy of its input");
        put_idle(use->helpers, helper);
        return (struct rf_call_end){.how = RF_CALL_OFF};
    }
    if (!ask(helper, budget_ms, answer, answer_size, &reply)) {
        if ((helper = replace(use, helper, ret_reason)) == NULL) {
            return (struct rf_call_end){.how = RF_CALL_OFF};
        }
        if (!ask(helper, budget_ms, answer, answer_size, &reply)) {
            give_up(helper, ret_reason);
            /* Other tables may have waited for seconds, so the plugin is suspended for a while, as after an endless loop. */
            return (struct rf_call_end){.how = RF_CALL_TIMEOUT};
        }
    }
    for (size_t at = 0; at < reply.messages_size; at += strlen(helper->messages + at) + 1) {
        rf_messages_emit(use, operation, helper->messages + at);
    }
    if (reply.end.how != RF_CALL_OK) {
        memcpy(ret_reason, reply.reason, RF_REASON_SIZE);
    }
    if (reply.end.signal != 0) {
        (void)stop(helper); /* after a fault, the plugin may have corrupted the helper's memory */
    } else {
        put_idle(use->helpers, helper);
    }
    return reply.end;
}
