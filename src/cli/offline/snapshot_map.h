/* The cluster's map as a node's snapshot has it. Thread: any. Blocks: reads table files. */
#ifndef RF_CLI_OFFLINE_SNAPSHOT_MAP_H
#define RF_CLI_OFFLINE_SNAPSHOT_MAP_H

#include "ring/map.h"
#include "storage/restore.h"

/* Reads the map under which the snapshot was taken. ret_map stays as it is if the snapshot has none.
 * RF_OK, RF_CORRUPT, RF_WRONG_VERSION, RF_NO_MEMORY, or as rf_fs. */
RF_CHECKED struct rf_result rf_snapshot_map_read(const struct rf_restore_source *source,
                                                 struct rf_map                  *ret_map);

#endif
