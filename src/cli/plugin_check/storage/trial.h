/* One case of the check of an engine. The engine may crash, hang or start threads when it is loaded, so only child processes load
 * it. A child ends at the first fault that it finds, and frees nothing. Thread: any of a child, unless stated otherwise. */
#ifndef RF_CLI_PLUGIN_CHECK_STORAGE_TRIAL_H
#define RF_CLI_PLUGIN_CHECK_STORAGE_TRIAL_H

#include <limits.h>

#include "base/file.h"
#include "base/histogram.h"
#include "cli/plugin_check/case.h"
#include "cli/plugin_check/check.h"
#include "cli/plugin_check/storage/stack.h"

/* The rules of storage_plugin.h. */
enum rf_rule {
    RF_RULE_NONE,
    RF_RULE_DURABLE,
    RF_RULE_VISIBLE,
    RF_RULE_NO_EVICTION,
    RF_RULE_THREADS,
    RF_RULE_DIRECTORY,
    RF_RULE_HONEST,
    RF_RULE_ORDERED
};

/* Where a child is. */
enum rf_site {
    RF_IN_LOAD,
    RF_IN_OPEN,
    RF_IN_CLOSE,
    RF_IN_WRITE,
    RF_IN_SCAN,
    RF_IN_GET,
    RF_IN_STATS,
    RF_IN_STORE,
    RF_SITES
};

/* How a child has ended. */
enum rf_outcome {
    RF_OUTCOME_CRASHED,
    RF_OUTCOME_HUNG,
    RF_OUTCOME_PASSED,
    RF_OUTCOME_FAILED,
    RF_OUTCOME_REFUSED, /* by the loader; or the engine has reported damage that the check made */
    RF_OUTCOME_UNABLE,  /* no fault of the engine: the check itself lacks something */
    RF_OUTCOMES
};

/* What children leave for the parent and for later children. */
struct rf_findings {
    struct rf_case      one;
    enum rf_outcome     outcome;
    enum rf_rule        broken;
    _Atomic bool        kill_expected;
    _Atomic uint64_t    progress;
    _Atomic uint32_t    calls[RF_SITES]; /* under way */
    _Atomic uint32_t    begun, written;  /* the last batches before a crash */
    bool                is_volatile;
    int                 watch_error; /* errno: system calls cannot be intercepted here */
    struct rf_histogram get_ns;
    struct rf_stack     stack; /* of a crash */
};

struct rf_trial {
    struct rf_check_loader loader;
    struct rf_findings    *found;
    char                   root[PATH_MAX - 64]; /* has all files of the check */
    char                   dir[PATH_MAX];       /* of the instance, below `root` */
    uint64_t               seed;
    uint32_t               number;  /* of the case; the first ones are the smallest */
    uint32_t               watched; /* enum rf_syscalls */
    bool          damaged; /* crashes and loops are expected: no output, and little patience */
    enum rf_rule  rule;    /* which a call breaks that fails, crashes or hangs */
    struct rf_rng rng;     /* differs from child to child */
    uint32_t      damage_outcomes[RF_OUTCOMES];
    struct rf_plugin_use *use; /* in a child */
};

/* ---- In the parent */

/* Makes the directory below $TMPDIR. A signal that ends the command removes it, too. False: a message was printed. */
RF_CHECKED bool rf_trial_init(struct rf_trial *trial, struct rf_check_loader loader);
void            rf_trial_fini(struct rf_trial *trial);
/* Begins a case, without files. */
void rf_trial_begin(struct rf_trial *trial, uint64_t seed, uint32_t number);
/* Loads the engine in a child, and runs `work` there. Returns whether it has passed; `found` says more. Blocks. */
bool rf_trial_run(struct rf_trial *trial, void (*work)(struct rf_trial *trial));

/* ---- In a child */

void rf_trial_enter(struct rf_trial *trial, enum rf_site site);
void rf_trial_leave(struct rf_trial *trial, enum rf_site site);
/* These end the child. */
_Noreturn void rf_trial_end(struct rf_trial *trial, enum rf_outcome outcome);
_Noreturn void rf_trial_fail(struct rf_trial *trial, enum rf_rule rule, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The check cannot do `what`, for the reason in errno. */
_Noreturn void rf_trial_give_up(struct rf_trial *trial, const char *what);

static inline void rf_trial_need(struct rf_trial *trial, bool done, const char *what)
{
    if (!done) {
        rf_trial_give_up(trial, what);
    }
}

/* Zeroed memory, or the child ends. */
void *rf_trial_alloc(struct rf_trial *trial, size_t size);

#endif
