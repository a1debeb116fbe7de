/* The node's audit file, which all shard threads share. Thread: any. Blocks: yes, also behind the writes of other threads. */
#ifndef RF_SERVER_HOST_AUDIT_AUDIT_FILE_H
#define RF_SERVER_HOST_AUDIT_AUDIT_FILE_H

#include <uv.h>

#include "config/node_config.h"

struct rf_audit_file {
    uv_mutex_t lock;
    int        fd;     /* -1: none is open */
    bool       is_cut; /* the file ends within a line */
};

/* Adds a problem unless audit.file is unset or can be opened. It creates the file. */
bool rf_audit_file_check(const struct rf_node_config *config, struct rf_problems *problems);

/* Also passes on the lines that rf_audit_file_set_aside has kept. */
void rf_audit_file_init(struct rf_audit_file *file, const struct rf_node_config *config);
void rf_audit_file_fini(struct rf_audit_file *file);

/* Appends whole lines to the file that `path` names now, so a rotation needs no signal. If that one cannot be opened, the former file
 * stays in use. Returns 0, or the errno that has stopped the write.
 * @param ret_size bytes that are in the file, also after a failure */
int rf_audit_file_append(struct rf_audit_file *file, const char *path, struct rf_slice lines,
                         size_t *ret_size);
/* Makes the lines durable. Returns 0 or an errno. @param closes the file until the next line */
int rf_audit_file_sync(struct rf_audit_file *file, bool closes);

/* Does a write or sync go on for five more seconds? To be asked when no further ones begin. */
bool rf_audit_file_hangs(struct rf_audit_file *file);

/* Keeps lines that the file has refused at a stop in the data directory, until the next start. */
void rf_audit_file_set_aside(const char *data_dir, struct rf_slice lines);

#endif
