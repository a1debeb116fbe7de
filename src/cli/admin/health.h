/* What `status` and `health` print of the server's verdict, of the nodes and of their plugins. */
#ifndef RF_CLI_ADMIN_HEALTH_H
#define RF_CLI_ADMIN_HEALTH_H

#include <jansson.h>

/* The verdict, each problem with its remedy, and the tables that an outage affects. @param health as of GET /admin/v1/health */
void rf_cli_print_health(json_t *health);
/* A line for each node, with its release, disk and load. @param nodes as in GET /admin/v1/status */
void rf_cli_print_nodes(json_t *nodes);
/* Prints which plugins have several versions in the cluster, or a file that is not in use. Nothing when all is well. */
void rf_cli_print_plugin_differences(json_t *status);
/* Prints "; writes fail for 48% of keys", or nothing for 0. A share that is neither none nor all is not rounded to one of them. */
void rf_cli_print_share(const char **separator, const char *what, json_t *share);

#endif
