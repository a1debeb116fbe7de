/* The formats of the row `cluster` (doc/row.md), which nodes and the commands for snapshots read. All begin with the cluster's id and its map. */
#ifndef RF_FORMAT_CLUSTER_STATE_H
#define RF_FORMAT_CLUSTER_STATE_H

#define RF_STATE_FORMAT_MIN 2u
#define RF_STATE_FORMAT_MAX 5u

#endif
