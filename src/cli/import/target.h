/* What an import must know of a table. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_TARGET_H
#define RF_CLI_IMPORT_TARGET_H

#include "cli/items/transfer.h"

/* Begins as all zero. */
struct rf_import_target {
    char   table[64];
    bool   is_known; /* false: the node has refused to tell */
    bool   is_crdt;
    bool   has_counters;
    bool   combines;      /* a shipped plugin adds a write to what is there */
    char   source[128];   /* its name in a feed */
    char   delimiter[32]; /* of its key groups, or "/" */
    size_t delimiter_size;
};

/* Asks a node, unless the target is this table already. Returns the exit code. A refusal is no error here: if it concerns the import,
 * the batch gets it, too. */
int rf_import_target_learn(struct rf_import_target *target, struct rf_transfer *transfer,
                           const char *table);
/* The same for a caller that cannot go on without the answer. */
int rf_import_target_require(struct rf_import_target *target, struct rf_transfer *transfer,
                             const char *table);
/* Does the first page of its listing show items? False also if the role may not read. */
bool rf_import_target_has_items(const struct rf_import_target *target,
                                struct rf_transfer            *transfer);

#endif
