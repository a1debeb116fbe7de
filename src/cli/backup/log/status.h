/* The result of `backup log`: up to which time the cluster's tables can now be recovered. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_BACKUP_LOG_STATUS_H
#define RF_CLI_BACKUP_LOG_STATUS_H

#include "cli/backup/pool.h"

struct rf_log_run {
    const json_t *inventory; /* at the start of the last batch */
    const json_t *manifests;
    json_t       *unread; /* for each node that could not be read, by its name, the reason */
    uint64_t      n_rows;
};

/* Prints the result, and writes --metrics-file. Fails with the exit code 4 if the start of the last batch is not recoverable. */
bool rf_log_report(struct rf_worker *worker, const struct rf_log_run *run);

#endif
