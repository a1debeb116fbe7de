/* Finds deleted items in the snapshots of several nodes.
 *
 * A node keeps rows of ranges that it has given up until a compaction removes them, and gets no deletes for them. Once the owners have
 * purged such a delete, only their lack of the key shows it. Thread: any one. Blocks: loads a plugin. */
#ifndef RF_CLI_OFFLINE_SNAPSHOT_OWNERS_H
#define RF_CLI_OFFLINE_SNAPSHOT_OWNERS_H

#include "cli/backup/definition.h"
#include "plugins/load/loader.h"
#include "ring/map_tables.h"
#include "ring/view.h"
#include "storage/restore.h"

struct rf_snapshot_owners {
    struct rf_registry   *registry;
    char                  plugin_dir[RF_PATH_MAX + 1]; /* the registry borrows it */
    struct rf_plugin_use *placement;
    struct rf_view       *view; /* with the one table; NULL: the owners are not known */
    uint64_t              grace_ms;
    /* By member of the ring: when its snapshot was taken. 0: none is given, or it is incomplete or has other owners. */
    uint64_t *taken_ms;
};

/* Places the table as the cluster did. Returns false if that is not possible, for example without its placement plugin. The owners
 * are to be freed in any case.
 * @param map the newest one of the snapshots @param definition the table's in that map @param token_seed as its files have it */
bool rf_snapshot_owners_init(struct rf_snapshot_owners *owners, const struct rf_map *map,
                             struct rf_definition *definition, uint64_t token_seed);
void rf_snapshot_owners_fini(struct rf_snapshot_owners *owners);
/* Notes a snapshot that was taken under the layout of that map. */
void rf_snapshot_owners_add(struct rf_snapshot_owners         *owners,
                            const struct rf_snapshot_manifest *snapshot);
/* Is the node an owner of the token, or about to become one? True if the owners are not known. */
bool rf_snapshot_owners_include(const struct rf_snapshot_owners *owners, uint64_t token,
                                uint64_t node);
/* No owner's snapshot has the key of this row. Does that prove a delete? */
bool rf_snapshot_owners_prove_delete(const struct rf_snapshot_owners *owners, uint64_t token,
                                     const struct rf_row *row);

#endif
