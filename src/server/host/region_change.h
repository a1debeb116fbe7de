/* Why a change of owners or of a table does not fit the cluster's regions, with the remedy. Thread: control. Blocks: no. */
#ifndef RF_SERVER_HOST_REGION_CHANGE_H
#define RF_SERVER_HOST_REGION_CHANGE_H

#include "config/table_config.h"
#include "ring/map.h"

struct rf_control_host;

/* Would what this map plans leave a table with fewer nodes than copies? */
bool rf_region_lacks_owners(const struct rf_control_host *host, const struct rf_map *map,
                            char ret_why[320]);
/* Has a region too few nodes for a definition? Only asked if that or the present one names regions. */
bool rf_region_lacks_room(const struct rf_control_host *host, const struct rf_table_config *wanted,
                          char ret_why[320]);
/* RF_OK: the region may be given up with the present map. */
enum rf_rc rf_region_may_go(struct rf_control_host *host, const char *name, char ret_why[320]);

#endif
