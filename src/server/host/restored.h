/* What a start needs to know of a data directory that was restored from snapshots. Thread: the starting one. Blocks. */
#ifndef RF_SERVER_HOST_RESTORED_H
#define RF_SERVER_HOST_RESTORED_H

#include "config/node_config.h"
#include "format/restored.h"

struct rf_server_restored {
    bool                      is_restored;
    struct rf_buf             bytes;
    struct rf_restored_record record; /* borrows the bytes; zeros when the file is damaged */
};

/* Reads the file `restored`, if there is one, and reports a hash secret with which no row would be found. */
void rf_server_restored_load(struct rf_server_restored *self, const struct rf_node_config *config,
                             uint64_t hash_secret, struct rf_problems *problems);

#endif
