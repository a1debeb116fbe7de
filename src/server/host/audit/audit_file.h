/* The node's audit log file, which all shard threads share. Thread: any. Blocks: yes, also while another thread is writing. */
#ifndef RF_SERVER_HOST_AUDIT_AUDIT_FILE_H
#define RF_SERVER_HOST_AUDIT_AUDIT_FILE_H

#include <stdatomic.h>
#include <uv.h>

#include "config/node_config.h"

/* Appended to audit.file for the name of the file that gets the lines while the node has no permission to open audit.file. */
#define RF_AUDIT_FALLBACK ".fallback"

struct rf_audit_file {
    uv_mutex_t   lock;
    int          fd;     /* -1 if no file is open */
    bool         is_cut; /* the file ends in the middle of a line */
    bool         is_socket;
    _Atomic bool is_diverted; /* the open file is the fallback. Reading this needs no lock. */
};

/* Checks that audit.file is unset or can be opened, and creates the file. Otherwise adds to `problems` and returns false. */
bool rf_audit_file_check(const struct rf_node_config *config, struct rf_problems *problems);
/* The same for a reload, whose thread also sends the node's heartbeats: it waits for the disk for at most a second. The file that is already in use
 * is not checked, because the shard threads report its problems. */
bool rf_audit_file_check_change(const struct rf_audit_config *before,
                                const struct rf_node_config *config, struct rf_problems *problems);

void rf_audit_file_init(struct rf_audit_file *file);
void rf_audit_file_fini(struct rf_audit_file *file);

/* Appends whole lines to the file that config->file currently names, so log rotation needs no signal. Without lines, it only checks that this would
 * be possible. Returns 0, or the errno that stopped the write.
 * @param ret_size the bytes that were written, also after a failure */
int rf_audit_file_append(struct rf_audit_file *file, const struct rf_audit_config *config,
                         struct rf_slice lines, size_t *ret_size);
/* Makes the written lines durable. Returns 0 or an errno. @param closes also close the file, until the next append */
int rf_audit_file_sync(struct rf_audit_file *file, bool closes);

/* Waits up to five seconds for a write or sync in progress, and returns true if it has not finished. Call it only when no new ones can start. */
bool rf_audit_file_hangs(struct rf_audit_file *file);

#endif
