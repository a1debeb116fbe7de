/* Rotates the audit file by size, for machines and containers without logrotate. Thread: any, one at a time. Blocks: yes. */
#ifndef RF_SERVER_HOST_AUDIT_AUDIT_ROTATION_H
#define RF_SERVER_HOST_AUDIT_AUDIT_ROTATION_H

#include "config/node_config.h"

/* If audit.file has reached audit.rotate_size, adds the time to its name, and deletes the oldest such files beyond audit.keep_files. Logs any failure. */
void rf_audit_rotate_if_due(const struct rf_audit_config *config);

#endif
