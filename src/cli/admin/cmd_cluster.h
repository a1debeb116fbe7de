/* Changes of the cluster's plan, for other commands that move data. */
#ifndef RF_CLI_ADMIN_CMD_CLUSTER_H
#define RF_CLI_ADMIN_CMD_CLUSTER_H

#include <jansson.h>

#include "cli/command/cli.h"

/* Prints what a plan means for its tables. */
void rf_cli_print_report(json_t *plan);
/* Prints the progress of the step under way to standard error until it is over. Returns the exit code. */
int rf_cli_follow(struct rf_cli *cli);
/* Fails, with a message, when changes are planned: rf_cli_change would carry them out, too, or drop them. Returns the exit code. */
int rf_cli_check_no_plan(struct rf_cli *cli);
/* A node joins (change "join") or leaves ("leave"): prints the plan, and carries it out. A change that is refused does not stay planned.
 * Call rf_cli_check_no_plan before. Returns the exit code. */
int rf_cli_change(struct rf_cli *cli, const char *change, const char *node);

#endif
