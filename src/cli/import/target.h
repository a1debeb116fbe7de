/* Fetches the properties of the target table that an import needs. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_TARGET_H
#define RF_CLI_IMPORT_TARGET_H

#include "cli/items/transfer.h"

/* The properties of the target table. It starts zero-initialised. */
struct rf_import_target {
    char table[64];
    bool is_known; /* false if the node refused to describe the table */
    bool is_crdt;
    bool has_counters;
    bool combines; /* a shipped conflict plugin merges each write with the existing value */
    /* The number of key parts that select a key group, within which keys are sorted. 0: the table has no key groups. */
    size_t group_parts;
    char   source[128];   /* the table's identity, as a change feed reports it */
    char   delimiter[32]; /* the delimiter of the table's key groups, or "/" */
    size_t delimiter_size;
};

/* Fetches the table's properties, unless `target` already describes this table. Returns the exit code. A
 * rejection is not an error here: if it affects the import, the batch is rejected too. */
int rf_import_target_learn(struct rf_import_target *target, struct rf_transfer *transfer,
                           const char *table);
/* As rf_import_target_learn, but a rejection is an error. */
int rf_import_target_require(struct rf_import_target *target, struct rf_transfer *transfer,
                             const char *table);
/* True if the first page of the table's listing has items. Returns false if the role may not read the table. */
bool rf_import_target_has_items(const struct rf_import_target *target,
                                struct rf_transfer            *transfer);

#endif
