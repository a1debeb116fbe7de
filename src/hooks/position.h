/* How far a hook has got: a small file in its directory (src/format/doc/hook-position.md). Thread: one. Blocks: yes. */
#ifndef RF_HOOKS_POSITION_H
#define RF_HOOKS_POSITION_H

#include "storage/wal/stream.h"

/* RF_OK; a file that is missing or damaged is the beginning of the logs, and the latter is logged. So is that of another
 * table, with RF_CONFLICT: a table that is made again has changes that its former hook has passed over. @param table its id */
RF_CHECKED struct rf_result rf_hook_position_read(struct rf_fs fs, const char *dir, uint64_t table,
                                                  struct rf_log_position *ret_position);
/* Durable on return. As rf_whole_file_write. */
RF_CHECKED struct rf_result rf_hook_position_write(struct rf_fs fs, const char *dir, uint64_t table,
                                                   const struct rf_log_position *position);

#endif
