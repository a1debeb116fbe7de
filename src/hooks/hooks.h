/* The hooks of a node's tables: starts a process for each, and starts it again when it has ended. Nothing waits for them
 * but rf_hooks_stop. */
#ifndef RF_HOOKS_HOOKS_H
#define RF_HOOKS_HOOKS_H

#include "config/hook_config.h"
#include "hooks/hook.h"
#include "storage/wal/follower.h"

struct rf_hooks;

/* The processes run ringfort-plugin-host, which lies beside the program that calls this.
 * @param data_dir of the node; copied. NULL: no memory. */
struct rf_hooks *rf_hooks_new(const char *data_dir);
void             rf_hooks_free(struct rf_hooks *hooks);

/* Adds a hook, also while others run. The caller fills in the rest of its task: node, version, plugin_dir, table_id, timeout_ms,
 * content_hash, options. Then rf_hooks_start, or rf_hooks_start_added, starts it; without a content_hash the log is kept for
 * it, and nothing runs. It replaces the table's hook of the same plugin, and goes on with its log.
 * @param max_bytes of the log that is kept for it when it is behind.
 * RF_OK, RF_LIMIT (far more than RF_HOOKS_MAX, with those that still end), RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_hooks_add(struct rf_hooks *hooks, const char *table,
                                         const char *plugin, uint64_t max_bytes,
                                         struct rf_hook_task **ret_task);

/* For the configuration of the database; they live as long as the hooks, and may become more. */
struct rf_log_follower *rf_hooks_followers(struct rf_hooks *hooks, const _Atomic uint32_t **ret_n);

/* Makes the hooks' directories, removes what hooks that are not configured any more have left of the log, and starts the
 * processes. Called when the database is open, before anything is written. RF_OK; RF_IO_ERROR and the like: the directories
 * of a hook cannot be made, and it does not run. Blocks: on the disk. */
RF_CHECKED struct rf_result rf_hooks_start(struct rf_hooks *hooks, const struct rf_log_run *run);
/* Starts the hooks that were added since. As rf_hooks_start. Thread: the one that adds. */
RF_CHECKED struct rf_result rf_hooks_start_added(struct rf_hooks *hooks);
/* Ends the hooks of the table that no added one is about to replace, and deletes what was kept of the log for them; does not wait for
 * either. Call it between rf_hooks_add and rf_hooks_start_added. Thread: as above. Blocks: as long as such a deletion takes. */
void rf_hooks_end(struct rf_hooks *hooks, const char *table);
/* Kills the processes, and starts none until it is called with false. Thread: the one that adds. Blocks: no. */
void rf_hooks_pause(struct rf_hooks *hooks, bool paused);
/* Ends the processes; waits up to RF_HOOK_GOODBYE_MS and a little, also for one that cannot be ended. Fine without a start. */
void rf_hooks_stop(struct rf_hooks *hooks);

/* How many hooks the table can have beside those of other tables. Thread: the one that adds. */
uint32_t rf_hooks_room(const struct rf_hooks *hooks, const char *table);

/* The state of a hook, for metrics. Thread: any, between start and free. Blocks: no. */
struct rf_hook_status {
    char     table[64], plugin[64], version[32];
    bool     ended;   /* rf_hooks_end; the rest may be empty then */
    uint64_t running; /* 1: the process runs */
    uint64_t pid;     /* of that process */
    uint64_t changes, gaps, lost_segments, restarts;
    uint64_t backlog_bytes, position;
    uint64_t lag_seconds; /* since it had last acknowledged all that was in the log */
};
uint32_t              rf_hooks_count(const struct rf_hooks *hooks);
struct rf_hook_status rf_hooks_status(struct rf_hooks *hooks, uint32_t index);

#endif
