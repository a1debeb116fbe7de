/* What a node needs to know of a data directory that was restored from snapshots. */
#ifndef RF_SERVER_HOST_CONTROL_RESTORED_H
#define RF_SERVER_HOST_CONTROL_RESTORED_H

#include "config/node_config.h"
#include "format/restored.h"
#include "ring/view.h"
#include "server/host/threads/thread.h"

struct rf_server_restored {
    bool                      is_restored;
    struct rf_buf             bytes;
    struct rf_restored_record record; /* borrows the bytes; zeros when the file is damaged */
};

/* Reads the file `restored`, if there is one, and reports a hash secret with which no row would be found. Thread: the starting one. Blocks. */
void rf_server_restored_load(struct rf_server_restored *self, const struct rf_node_config *config,
                             uint64_t hash_secret, struct rf_problems *problems);

/* Call it before the shards get a new view. A restored node gathers its rows again when a member appears that had joined
 * after this node's snapshots: nobody has asked it for rows. @param before NULL: it is the first view. Thread: control's. */
void rf_server_restored_view(struct rf_thread *control, const struct rf_view *before,
                             const struct rf_view *view);

#endif
