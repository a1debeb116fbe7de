/* What a power cut leaves of an instance's directory: a copy of each file as it was synced, and of the names in each directory as
 * that was synced. Until rf_synced_start, the functions do nothing. Thread: one at a time, whose calls are not intercepted. */
#ifndef RF_CLI_PLUGIN_CHECK_STORAGE_SYNCED_H
#define RF_CLI_PLUGIN_CHECK_STORAGE_SYNCED_H

#include <sys/types.h>

#include "cli/plugin_check/storage/trial.h"

#define RF_PAGE 4096 /* bytes that reach the disk together */

/* What `trial->dir` holds now is durable. */
void rf_synced_start(struct rf_trial *trial);
/* The size of a file and its bytes in this range are durable; of a directory, all names. */
void rf_synced_keep(int fd, off_t from, off_t to);
void rf_synced_keep_all(void);
/* The file may have been truncated. */
void rf_synced_note_size(int fd);
/* Writes what is durable beside the directory, and notes in the case what was not. The process must end next.
 * @param torn chooses what else has reached the disk; NULL: nothing has */
void rf_synced_cut_power(struct rf_rng *torn);
/* In the parent, when the threads of the engine have ended: puts that in the place of the directory. */
void rf_synced_restore(const struct rf_trial *trial);

#endif
