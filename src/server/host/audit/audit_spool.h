/* Spool files in the data directory. They hold the lines that a slow or full audit file has not taken yet, so that a crash or a stop does not lose them.
 * Thread: any. Blocks: yes, except for rf_audit_spool_name. */
#ifndef RF_SERVER_HOST_AUDIT_AUDIT_SPOOL_H
#define RF_SERVER_HOST_AUDIT_AUDIT_SPOOL_H

#include "server/host/audit/audit_file.h"

#define RF_AUDIT_SPOOL_PATH_SIZE (RF_PATH_MAX + 64)

/* Returns a path for this thread's spool file. It differs from those of earlier runs, whose files may still be waiting. */
void rf_audit_spool_name(const char *data_dir, uint32_t thread,
                         char ret_path[RF_AUDIT_SPOOL_PATH_SIZE]);
/* Replaces the file's content atomically, or deletes the file if there are no lines. Returns 0 or an errno. */
int rf_audit_spool_write(const char *path, struct rf_slice lines, bool syncs);
/* Appends the spool files of earlier runs to the audit file, and deletes them. After a failure, the next start tries again. */
void rf_audit_spool_recover(struct rf_audit_file *file, const struct rf_node_config *config);

#endif
