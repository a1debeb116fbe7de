/* The history that each batch of the log archive carries forward: how far every node's log was read, where records are missing, and how the tables have
 * changed. So the newest batch alone tells which times are recoverable (coverage.h). Functions return false or NULL if memory runs out. Blocks: no. */
#ifndef RF_CLI_BACKUP_LOG_HISTORY_H
#define RF_CLI_BACKUP_LOG_HISTORY_H

#include "cli/backup/log/archive.h"

struct rf_history_input {
    const struct rf_backup_options *options;
    const json_t                   *inventory;
    const json_t                   *previous; /* the description of the predecessor, or NULL */
    const json_t                   *manifests;
    const struct rf_batch_name *name; /* of the new batch; nothing before its `reach_ms` is kept */
};

/* Returns the description of a new batch that has read nothing yet. */
json_t *rf_history_begin(const struct rf_history_input *input);
/* Records that a node has lost records that it logged after it was last read to its end, and before `to_ms`.
 * @param member an element of the batch's "members" */
bool rf_history_note_gap(json_t *batch, const json_t *member, uint64_t to_ms);
/* Records that rows with client timestamps back to `oldest_ms` were logged between these two times. */
bool rf_history_note_backdated(json_t *batch, const char *table_id, uint64_t from_ms,
                               uint64_t to_ms, uint64_t oldest_ms);
/* Records what the batch's rows show about the lifetimes of their tables. Call it when all rows are stored. */
bool rf_history_note_rows(json_t *batch, const struct rf_batch_name *name);
/* True for the period of a table that is known only from its rows, because it existed between two batches. It has no settings. */
bool rf_history_is_unnamed(const json_t *period);
/* Returns a table's most recent settings, or NULL if the batch does not know the table. */
json_t *rf_history_table(const json_t *batch, const char *table_id);

#endif
