/* The setting `restoring` of a table. `ringfort backup restore` writes it into the definition, and notes its progress there, so that
 * any machine can continue the restore. Thread: any. Blocks: no. */
#ifndef RF_CONFIG_RESTORING_H
#define RF_CONFIG_RESTORING_H

#include "config/tree.h"

#define RF_RESTORING_SLICES_MAX 256u

struct rf_restoring {
    char backup[64];
    char source[96]; /* which table of the backup, and a hash of the backup's catalog */
    char id[17];     /* drawn when the table was made; "": the table is open */
    char tables[17]; /* a hash of the incarnations of all tables of the restore, once they exist */
    int64_t  units;  /* in all slices */
    uint32_t n_slices;
    uint32_t done[RF_RESTORING_SLICES_MAX]; /* units of each slice that are stored */
};

/* Reads the setting. @param tree NULL: the definition has none */
void rf_restoring_take(const struct rf_tree *tree, const struct rf_document *document,
                       struct rf_restoring *ret_restoring, struct rf_problems *problems);
/* Appends it as a line of a definition. */
void rf_restoring_write(const struct rf_restoring *restoring, struct rf_buf *text);

static inline bool rf_is_restoring(const struct rf_restoring *restoring)
{
    return restoring->id[0] != 0;
}
/* The units that are stored. */
uint64_t           rf_restoring_done(const struct rf_restoring *restoring);
static inline bool rf_restoring_is_complete(const struct rf_restoring *restoring)
{
    return rf_restoring_done(restoring) == (uint64_t)restoring->units;
}
/* Is the table part of a restore of all tables? */
static inline bool rf_restoring_is_of_all(const struct rf_restoring *restoring)
{
    return rf_slice_starts_with(rf_slice_str(restoring->source), rf_slice_str("all."));
}

/* The table's name in the backup. */
void rf_restoring_source_table(const struct rf_restoring *restoring, char ret_name[64]);
/* The name under which a restore has its definition checked, while the table that is in its way may still exist. */
void rf_restoring_trial_name(const struct rf_restoring *restoring, char ret_name[64]);

/* Why a table cannot go from one state to the other; NULL: it can. A restore begins with a new table, only goes forward, and
 * opens the table when all is done. @param before NULL: there is no such table */
const char *rf_restoring_refusal(const struct rf_restoring *before,
                                 const struct rf_restoring *after);

#endif
