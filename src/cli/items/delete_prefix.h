/* `del --prefix`: lists the keys, and deletes each page in a batch. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_ITEMS_DELETE_PREFIX_H
#define RF_CLI_ITEMS_DELETE_PREFIX_H

#include "cli/items/transfer.h"

/* Asks first, unless cli->yes is set. Returns the exit code. @param w 0: the table's write quorum */
int rf_cli_delete_prefix(struct rf_cli *cli, const char *table, const char *prefix, long w);

typedef bool rf_keeps_fn(void *context, struct rf_slice key);
/* Shows each key with the prefix to `keeps`, and deletes those that it does not keep. Returns the exit code. @param n_deleted is raised */
int rf_cli_sift(struct rf_transfer *transfer, const char *table, const char *prefix,
                rf_keeps_fn *keeps, void *context, uint64_t *n_deleted);

#endif
