/* Asks every node of a cluster which certificate authorities (CAs) it trusts and uses. Blocks: yes. */
#ifndef RF_CLI_SETUP_CA_STATUS_H
#define RF_CLI_SETUP_CA_STATUS_H

#include <stdio.h>

#include "cli/command/cli.h"
#include "cli/command/json.h"

/* Returns an exit code, and prints errors. With RF_EXIT_OK, *ret_nodes is an array that the caller releases. Each element has `node`,
 * and the `authorities` of GET /admin/v1/certificates unless that node has not responded. */
int rf_ca_status_fetch(struct rf_cli *cli, json_t **ret_nodes);
/* Prints that array as a table. */
void rf_ca_status_print(FILE *to, json_t *nodes);

#endif
