/* How `ringfort init` spreads the table `default` over the regions of its nodes. Blocks: no. */
#ifndef RF_CLI_SETUP_SPREAD_H
#define RF_CLI_SETUP_SPREAD_H

#include "cli/setup/site.h"

/* "main" for a node that names none. */
const char *rf_site_region(const struct rf_site_node *node);

/* Writes the table's `replication`; "" if all nodes are in one region. False: a message was printed.
 * @param quorum as given by the user; NULL: the first region with copies is the home */
RF_CHECKED bool rf_site_spread(const struct rf_site_node *nodes, int n, const char *quorum,
                               char ret_replication[RF_PATH_MAX + 1]);

#endif
