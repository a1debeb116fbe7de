/* The table setting `restoring`. `ringfort backup restore` writes it into the table's definition, and
 * records its progress there, so that any machine can resume the restore.
 * Thread: any. Blocks: no. */
#ifndef RF_CONFIG_RESTORING_H
#define RF_CONFIG_RESTORING_H

#include "config/tree.h"

#define RF_RESTORING_SLICES_MAX 256u

struct rf_restoring {
    char backup[64];
    char source[96]; /* the source table in the backup, and a hash of the backup's catalog */
    /* A random id of this restore, chosen when the table was created; empty if the table is not being restored. */
    char id[17];
    /* A hash of the incarnations (which tell a recreated table from a dropped one) of all tables of the restore, once they exist. */
    char tables[17];
    /* For a point-in-time recovery: its time in milliseconds, and the id of the last batch of the log archive that it replays. Otherwise 0 and empty. */
    int64_t until_ms;
    char    batch[17];
    /* The total number of units to restore. A unit is a token range of a slice, which is the table's data in one storage partition. */
    int64_t  units;
    uint32_t n_slices;
    /* For each slice (storage partition of the backed-up table), the number of units (token ranges) restored. */
    uint32_t done[RF_RESTORING_SLICES_MAX];
};

/* Parses the setting.
 * @param tree NULL if the definition does not have it */
void rf_restoring_take(const struct rf_tree *tree, const struct rf_document *document,
                       struct rf_restoring *ret_restoring, struct rf_problems *problems);
/* Appends the setting as a line of a table definition. */
void rf_restoring_write(const struct rf_restoring *restoring, struct rf_buf *text);

static inline bool rf_is_restoring(const struct rf_restoring *restoring)
{
    return restoring->id[0] != 0;
}
/* Returns the total number of units (token ranges of the backup) restored so far. */
uint64_t           rf_restoring_done(const struct rf_restoring *restoring);
static inline bool rf_restoring_is_complete(const struct rf_restoring *restoring)
{
    return rf_restoring_done(restoring) == (uint64_t)restoring->units;
}
/* Is the table being restored as part of a restore of all the backup's tables? */
static inline bool rf_restoring_is_of_all(const struct rf_restoring *restoring)
{
    return rf_slice_starts_with(rf_slice_str(restoring->source), rf_slice_str("all."));
}

/* Writes the name that the table has in the backup. */
void rf_restoring_source_table(const struct rf_restoring *restoring, char ret_name[64]);
/* Writes a temporary table name for the dry run of a restore. The definition is validated under that name, because the table to be replaced may still
 * exist. */
void rf_restoring_trial_name(const struct rf_restoring *restoring, char ret_name[64]);

/* Returns why the setting may not change from `before` to `after`, or NULL if it may. A restore must start
 * with a new table, only move forward, and open the table only when it is complete.
 * @param before NULL if the table does not exist */
const char *rf_restoring_refusal(const struct rf_restoring *before,
                                 const struct rf_restoring *after);

#endif
