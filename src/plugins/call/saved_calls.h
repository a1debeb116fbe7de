/* Saves the input of a policy's failed call in a file, for `ringfort plugin check --replay` (the setting plugins.save_failed_calls). The
 * files contain users' keys and values, so only the server's user may read them, and their number and size are limited.
 * Thread: any, unless stated otherwise. */
#ifndef RF_PLUGINS_CALL_SAVED_CALLS_H
#define RF_PLUGINS_CALL_SAVED_CALLS_H

#include "base/buf.h"
#include "plugins/call/guard.h"

#define RF_SAVED_CALLS_DIR "plugin-cases" /* in the data directory */
#define RF_SAVED_CALLS_MAX 10u            /* files; a new one replaces the oldest */
#define RF_SAVED_CALL_SIZE_MAX (4u << 20) /* bytes of one file */
#define RF_SAVED_CALL_MAGIC "ringfort call 1\n"

/* The start of a file. The call follows, encoded as a request to a helper process (helper_wire.h). Numbers are in the machine's byte order. */
struct rf_saved_call_head {
    char     magic[16];
    uint64_t checksum;     /* of everything after this field */
    uint64_t content_hash; /* of the plugin's file */
    char     plugin[64], table[128], why[RF_REASON_SIZE];
};

/* Enables saving. Without this call the next two functions do nothing. Thread: before others call plugins. */
void rf_saved_calls_enable(const char *data_dir);
/* Copies a failed call into a queue in memory. Blocks: no. */
void rf_saved_calls_add(const struct rf_plugin_use *use, enum rf_operation operation,
                        const void *in, const char *why);
/* Writes the queued calls to their files, and logs the paths. Call it periodically. Blocks. */
void rf_saved_calls_write(void);

/* A decoded file. It borrows the file's bytes. */
struct rf_saved_call {
    const struct rf_saved_call_head *head;
    enum rf_operation                operation;
    struct rf_slice                  options; /* without trailing zero bytes */
    /* The operation's input struct, or NULL for `check`. The caller must set its options, scratch memory and arena. */
    const void *in;
};

/* Decodes a file in place. Returns false if it is not a saved call, or is corrupt.
 * @param bytes aligned to 16 bytes */
RF_CHECKED bool rf_saved_call_decode(void *bytes, size_t size, struct rf_saved_call *ret_call);

#endif
