/* `del --prefix`: lists the keys, and deletes each page in a batch. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_ITEMS_DELETE_PREFIX_H
#define RF_CLI_ITEMS_DELETE_PREFIX_H

#include "cli/command/cli.h"

/* Asks first, unless cli->yes is set. Returns the exit code. @param w 0: the table's write quorum */
int rf_cli_delete_prefix(struct rf_cli *cli, const char *table, const char *prefix, long w);

#endif
