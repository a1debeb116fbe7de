/* Brings a data directory of an earlier release into today's formats (src/format/doc/upgrades.md).
 *
 * Thread: one, before the database opens the directory. Blocks: reads and rewrites the log, but no table file of a user. */
#ifndef RF_UPGRADE_UPGRADE_H
#define RF_UPGRADE_UPGRADE_H

#include "base/fs.h"

#define RF_UPGRADE_WHY 1024u

/* A table of the node's configuration. */
struct rf_upgrade_table {
    uint64_t id;
    uint32_t copies;
    bool     placed_anew; /* by a plugin that the earlier release did not have */
};

struct rf_upgrade {
    struct rf_fs                   fs;
    const char                    *dir;
    const struct rf_upgrade_table *tables;
    uint32_t                       n_tables;
    uint64_t                       hash_secret; /* as configured; 0: none */
    uint64_t                       random; /* becomes the secret of the log, if there is none yet */
};

/* Upgrades the directory, finishes an upgrade that a crash has interrupted, or does nothing. After a failure the earlier release can
 * still use the directory, or else the next call goes on. RF_OK; RF_CONFLICT (a process uses the directory);
 * RF_INVALID_VALUE (the hash secret is another one); RF_NO_MEMORY, or as rf_fs. */
RF_CHECKED struct rf_result rf_upgrade_run(const struct rf_upgrade *upgrade,
                                           char                     ret_why[RF_UPGRADE_WHY]);

#endif
