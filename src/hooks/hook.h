/* One hook of one table, as its process and the process that starts it see it. They share one piece of memory: the task,
 * which does not change while the hook runs, and its progress. */
#ifndef RF_HOOKS_HOOK_H
#define RF_HOOKS_HOOK_H

#include <stdatomic.h>

#include "config/schema.h"
#include "plugins/call/guard.h"
#include "plugins/call/spawn.h"
#include "storage/wal/stream.h"

#define RF_HOOK_FD RF_PLUGIN_HOST_FD /* of the shared memory in the hook's process */
#define RF_HOOK_GOODBYE_MS 5000      /* after the server has ended, a hook may work for so long */
#define RF_HOOK_PATH (RF_PATH_MAX + 256u)

struct rf_hook_task {
    char              node[64], table[64], plugin[64], version[32];
    char              plugin_dir[RF_PATH_MAX + 1];
    char              wal_dir[RF_HOOK_PATH]; /* of the node */
    char              dir[RF_HOOK_PATH];     /* of this hook: rf_hook_path */
    uint64_t          table_id;
    uint64_t          timeout_ms; /* for one call of `changes` */
    struct rf_log_run run;
    uint64_t
        content_hash; /* of the plugin that the options are for; 0: it was refused, and does not run */
    uint64_t options[RF_OPTIONS_SIZE / 8];
    char     merging[64];  /* the table's conflict plugin, if that merges values; else "" */
    uint64_t merging_hash; /* as content_hash */
    uint64_t merging_options[RF_OPTIONS_SIZE / 8];
};

/* Written by the hook's process only. */
struct rf_hook_progress {
    _Atomic uint64_t changes; /* acknowledged by the plugin since the server started */
    _Atomic uint64_t gaps;    /* places where changes may be missing */
    _Atomic uint64_t backlog_bytes;
    _Atomic uint64_t
        done_ms; /* when it had last acknowledged all that was in the logs; 0: not yet */
    _Atomic uint64_t call_ms;   /* when the present call into the plugin began; 0: there is none */
    _Atomic uint64_t positions; /* sum over all logs: it grows with each record that was read */
};

struct rf_hook_shared {
    struct rf_hook_task     task;
    struct rf_hook_progress progress;
};

/* What a hook's directory holds. */
#define RF_HOOK_LOG "log"     /* links to segments of the log: storage/wal/follower.h */
#define RF_HOOK_FILES "files" /* the plugin's own */
#define RF_HOOK_POSITION "position"

/* The path of a part of a hook's directory. */
void rf_hook_path(const struct rf_hook_task *task, const char *part, char ret_path[RF_HOOK_PATH]);

/* Runs the hook whose task lies in the shared memory RF_HOOK_FD until standard input ends. Returns the exit code. */
int rf_hook_run(void);

#endif
