/* The disk as an engine under check sees it. A seccomp filter hands the child's system calls on files to one more thread of that
 * child, which performs them, fails them, or ends the process (seccomp_unotify(2), Linux 5.5). That needs no privilege, and unlike
 * a preloaded library it also sees stdio and runtimes that bypass the C library. Thread: the child's main one. */
#ifndef RF_CLI_PLUGIN_CHECK_STORAGE_INTERCEPT_H
#define RF_CLI_PLUGIN_CHECK_STORAGE_INTERCEPT_H

#include "cli/plugin_check/storage/trial.h"

/* Kinds of system calls, as bits. */
enum rf_syscalls {
    RF_SYS_SYNCS = 1, /* they return at once, so a slow disk does not slow the check down */
    RF_SYS_NAMES = 2, /* create, rename, delete, truncate, allocate */
    RF_SYS_WRITES = 4,
    RF_SYS_READS = 8,
    RF_SYS_CHANGES = RF_SYS_SYNCS | RF_SYS_NAMES | RF_SYS_WRITES,
    RF_SYS_POWER = 16 /* no call: keep a copy of what is synced */
};

enum rf_mishap {
    RF_MISHAP_NONE,
    RF_MISHAP_KILL,
    RF_MISHAP_POWER_CUT,  /* only what was synced survives */
    RF_MISHAP_TORN_CUT,   /* and some of the rest */
    RF_MISHAP_SYNC_ERROR, /* of files */
    RF_MISHAP_NO_SPACE,
    RF_MISHAP_READ_ERROR
};

/* Intercepts the calls `trial->watched` of this thread and those that it starts. Returns 0, or an errno if the system cannot. */
int rf_intercept_start(struct rf_trial *trial);
/* The mishap begins after `n` more calls of these kinds, and lasts until the next plan. */
void rf_intercept_plan(enum rf_mishap mishap, uint32_t kinds, uint64_t n);
/* The number of calls of the planned kinds since the last plan. */
uint64_t rf_intercept_steps(void);
/* Has a call failed because of a mishap? */
bool rf_intercept_has_refused(void);
/* Ends the child now, by a kill or a power cut. */
_Noreturn void rf_intercept_strike(enum rf_mishap mishap);
/* A file that was made outside `trial->dir`, and still exists. NULL: there is none. */
const char *rf_intercept_stray(void);

#endif
