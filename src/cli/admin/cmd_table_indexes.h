/* The state of a table's secondary indexes, for other commands. */
#ifndef RF_CLI_ADMIN_CMD_TABLE_INDEXES_H
#define RF_CLI_ADMIN_CMD_TABLE_INDEXES_H

#include "cli/command/cli.h"

/* Waits while any reachable node is building an index of the table, and prints the progress to standard error. It fails with a message if a node
 * cannot finish an index. A node that is down or lacks the plugin only gets a warning, as in the rest of `table apply`. Returns the exit code. */
int rf_cli_await_indexes(struct rf_cli *cli, const char *table);

#endif
