#include "cli/plugin_check/storage/trial.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "cli/plugin_check/storage/intercept.h"
#include "plugins/call/tracer.h"

#define PATIENCE_S 30u
#define DAMAGED_PATIENCE_S 2u

static sigset_t awaited, mask_before;

/* ---- Files -------------------------------------------------------------------------------- */

static bool make_root(struct rf_trial *trial, const char *parent)
{
    char real[PATH_MAX]; /* the resolved path, as the kernel reports it for open files */
    if (realpath(parent, real) == NULL) {
        return false;
    }
    int size = snprintf(trial->root, sizeof(trial->root), "%s/ringfort-check-XXXXXX",
                        real[1] == 0 ? "" : real);
    errno = ENAMETOOLONG;
    return (size_t)size < sizeof(trial->root) && mkdtemp(trial->root) != NULL;
}

static void block_signals(void)
{
    static const int endings[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
    sigemptyset(&awaited);
    sigaddset(&awaited, SIGCHLD);
    signal(SIGCHLD, SIG_DFL);
    for (size_t i = 0; i < sizeof(endings) / sizeof(endings[0]); i++) {
        struct sigaction action;
        if (sigaction(endings[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN) {
            sigaddset(&awaited, endings[i]);
        }
    }
    sigprocmask(SIG_BLOCK, &awaited, &mask_before);
}

bool rf_trial_init(struct rf_trial *trial, struct rf_check_loader loader)
{
    const char *parent = getenv("TMPDIR");
    parent = parent == NULL || parent[0] == 0 ? "/tmp" : parent;
    *trial = (struct rf_trial){.loader = loader};
    trial->found = mmap(NULL, sizeof(*trial->found), PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (trial->found == MAP_FAILED) {
        fprintf(stderr, "ringfort: out of memory\n");
        return false;
    }
    block_signals();
    if (!make_root(trial, parent)) {
        fprintf(stderr, "ringfort: cannot make the files of the check in %s: %s; set TMPDIR\n",
                parent, strerror(errno));
        trial->root[0] = 0;
        rf_trial_fini(trial);
        return false;
    }
    return true;
}

void rf_trial_fini(struct rf_trial *trial)
{
    rf_remove_tree(trial->root);
    (void)munmap(trial->found, sizeof(*trial->found));
    sigprocmask(SIG_SETMASK, &mask_before, NULL);
}

void rf_trial_begin(struct rf_trial *trial, uint64_t seed, uint32_t number)
{
    struct rf_findings *found = trial->found;
    snprintf(trial->dir, sizeof(trial->dir), "%s/case", trial->root);
    rf_remove_tree(trial->dir);
    (void)mkdir(trial->dir, 0700); /* if this fails, the child process reports it */
    snprintf(trial->dir, sizeof(trial->dir), "%s/case/data", trial->root);
    (void)mkdir(trial->dir, 0700);
    trial->seed = trial->rng.state = seed;
    trial->number = number;
    found->begun = found->written = 0;
    found->one.verbose = true;
    found->one.text_size = 0;
    found->one.text[0] = 0;
}

/* ---- The child ---------------------------------------------------------------------------- */

void rf_trial_enter(struct rf_trial *trial, enum rf_site site)
{
    trial->found->calls[site]++;
}

void rf_trial_leave(struct rf_trial *trial, enum rf_site site)
{
    trial->found->calls[site]--;
    trial->found->progress++;
}

void rf_trial_end(struct rf_trial *trial, enum rf_outcome outcome)
{
    trial->found->outcome = outcome;
    _exit(0);
}

/* If several threads find a fault, only the first returns from this function and reports it. The others block forever. */
static void claim_report(void)
{
    static atomic_flag claimed = ATOMIC_FLAG_INIT;
    while (atomic_flag_test_and_set(&claimed)) {
        pause();
    }
}

void rf_trial_fail(struct rf_trial *trial, enum rf_rule rule, const char *format, ...)
{
    va_list args;
    claim_report();
    va_start(args, format);
    vsnprintf(trial->found->one.why, sizeof(trial->found->one.why), format, args);
    va_end(args);
    trial->found->broken = rule;
    rf_trial_end(trial, RF_OUTCOME_FAILED);
}

void rf_trial_give_up(struct rf_trial *trial, const char *what)
{
    claim_report();
    (void)rf_case_fail(&trial->found->one, "cannot %s: %s", what, strerror(errno));
    rf_trial_end(trial, RF_OUTCOME_UNABLE);
}

void *rf_trial_alloc(struct rf_trial *trial, size_t size)
{
    void *memory = rf_mem_alloc(size);
    rf_trial_need(trial, memory != NULL, "get memory");
    return memory;
}

/* Replaces the signal handlers of the plugin guard (which catches the faults of plugins) and of sanitizers, which would hide which signal occurred. */
static void reset_signals(struct rf_trial *trial)
{
    rf_stack_catch(&trial->found->stack);
    sigprocmask(SIG_SETMASK, &mask_before, NULL);
}

static void prepare_child(struct rf_trial *trial, pid_t parent)
{
    struct rlimit files = {0};
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    rf_trial_need(trial, getppid() == parent && setsid() > 0, "start a process");
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    }
    if (trial->damaged) {
        int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);
        rf_trial_need(trial, nowhere >= 0 && dup2(nowhere, STDERR_FILENO) >= 0, "open /dev/null");
    }
    (void)dup2(STDERR_FILENO, STDOUT_FILENO); /* keep the engine's own output out of the report */
    (void)setvbuf(stdout, NULL, _IONBF, 0);
    /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): above all levels */
    rf_log_set_level((enum rf_log_level)(RF_LOG_ERROR + 1));
    reset_signals(trial);
    trial->found->watch_error = rf_intercept_start(trial);
    rf_trial_enter(trial, RF_IN_LOAD);
    trial->use = trial->loader.load(trial->loader.context);
    rf_trial_leave(trial, RF_IN_LOAD);
    if (trial->use == NULL) {
        (void)rf_case_fail(&trial->found->one, "The engine does not load any more.");
        rf_trial_end(trial, RF_OUTCOME_REFUSED);
    }
    reset_signals(trial);
    rf_trial_need(trial, chdir(trial->dir) == 0 && chdir("..") == 0, "make a directory");
}

/* ---- The parent --------------------------------------------------------------------------- */

/* Kills the child and the processes that it has started. Returns the child's wait status. */
static int reap(pid_t child)
{
    int status = 0;
    (void)kill(child, SIGKILL);
    (void)kill(-child, SIGKILL);
    (void)waitpid(child, &status, 0);
    return status;
}

/* Waits for the child, and returns false if it hangs. Idle waits are counted instead of
 * time, because a clock would advance while the machine is suspended. */
static bool await_child(struct rf_trial *trial, pid_t child)
{
    for (uint32_t idle_s = 0; idle_s < (trial->damaged ? DAMAGED_PATIENCE_S : PATIENCE_S);) {
        uint64_t  progress = trial->found->progress;
        siginfo_t ended = {0};
        int       got = sigtimedwait(&awaited, NULL, &(struct timespec){.tv_sec = 1});
        if (got > 0 && got != SIGCHLD) {
            (void)reap(child);
            rf_trial_fini(trial);
            (void)raise(got);
            _exit(128 + got);
        }
        if (waitid(P_PID, (id_t)child, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 ||
            ended.si_pid != 0) {
            return true;
        }
        bool is_idle = progress == trial->found->progress && !rf_tracer_has_process(child);
        idle_s = is_idle ? idle_s + 1 : 0;
    }
    return false;
}

static void name_sites(const struct rf_findings *found, char ret_text[256])
{
    static const char *const names[RF_SITES] = {
        "its constructors or `check`", "`open`", "`close`", "`write`", "`scan`", "`get`", "`stats`",
        "a call from the store"};
    size_t size = 0;
    snprintf(ret_text, 256, "between calls, on a thread of its own or through memory corruption");
    for (uint32_t site = 0; site < RF_SITES; site++) {
        if (found->calls[site] != 0) {
            size += (size_t)snprintf(ret_text + size, 256 - size, "%s %s", size == 0 ? "in" : " or",
                                     names[site]);
        }
    }
}

/* Explains a child that hung, exited or crashed without recording an outcome. */
static void explain_end(struct rf_findings *found, bool hung, int status)
{
    char where[256];
    name_sites(found, where);
    if (hung) {
        found->outcome = RF_OUTCOME_HUNG;
        (void)rf_case_fail(&found->one, "The engine hangs %s: no call has returned for %u s.",
                           where, PATIENCE_S);
    } else if (WIFEXITED(status)) {
        (void)rf_case_fail(&found->one,
                           "The engine ended the process %s (exit code %d). An engine must not "
                           "exit: that ends the node.",
                           where, WEXITSTATUS(status));
    } else if (WTERMSIG(status) == SIGKILL && found->kill_expected) {
        found->outcome = RF_OUTCOME_PASSED;
    } else {
        (void)rf_case_fail(
            &found->one, "The engine crashed %s (signal %d, %s). In a server, that ends the node.",
            where, WTERMSIG(status), strsignal(WTERMSIG(status)));
    }
}

bool rf_trial_run(struct rf_trial *trial, void (*work)(struct rf_trial *trial))
{
    struct rf_findings *found = trial->found;
    pid_t               parent = getpid();
    found->outcome = RF_OUTCOME_CRASHED;
    found->broken = trial->rule;
    found->kill_expected = false;
    found->stack.n = 0;
    for (uint32_t site = 0; site < RF_SITES; site++) {
        found->calls[site] = 0;
    }
    trial->rng.state = rf_rng_next(&trial->rng);
    (void)fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        prepare_child(trial, parent);
        work(trial);
        rf_trial_end(trial, RF_OUTCOME_PASSED);
    }
    if (child < 0) {
        found->outcome = RF_OUTCOME_UNABLE;
        return rf_case_fail(&found->one, "cannot start a process: %s", strerror(errno));
    }
    bool hung = !await_child(trial, child);
    int  status = reap(child);
    if (found->outcome == RF_OUTCOME_CRASHED) {
        explain_end(found, hung, status);
    }
    return found->outcome == RF_OUTCOME_PASSED;
}
