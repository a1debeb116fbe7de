/* Which plugins are not called any more. Kept in a file of the data directory (src/format/doc/plugins-state.md), so that
 * a plugin that ended the process is known at the next start. Thread: any, unless a function says otherwise. */
#ifndef RF_PLUGINS_CALL_QUARANTINE_H
#define RF_PLUGINS_CALL_QUARANTINE_H

#include "plugins/call/guard.h"

#define RF_QUARANTINE_FILE "plugins.state"

/* Reads the file. Without this call nothing is remembered. Thread: before others call plugins. Blocks. */
void rf_quarantine_open(const char *data_dir);
/* Records this start in the file, once. Call it before a plugin is loaded that could end the process unnoticed. Thread: the one that
 * opened. Blocks. */
void rf_quarantine_note_start(void);
/* The start is refused: puts the file back as rf_quarantine_open found it, and writes it no more. Thread: as above. Blocks. */
void rf_quarantine_undo_start(void);
/* Has rf_quarantine_open been called? Then this process is a server. */
bool rf_quarantine_is_open(void);
/* The two starts before this one ended within ten minutes, without order and before rf_quarantine_ready. Then only
 * plugins that belong to the server should be loaded in this run. */
bool rf_quarantine_starts_failed(void);
/* Call it for each use before its first call: the plugin may be `off` afterwards. A new file ends a quarantine. */
void rf_quarantine_admit(struct rf_plugin_use *use);
/* Ends the quarantine, and a rest. False: the plugin was not in quarantine. */
bool rf_quarantine_end(struct rf_plugin_use *use);
/* The server runs, so its plugins do not prevent that. */
void rf_quarantine_ready(void);
/* Writes the file if something has changed. Thread: any. Blocks. */
void rf_quarantine_save(void);
/* The process ends in order. May be called by a signal handler. Blocks. */
void rf_quarantine_close(void);

struct rf_quarantined {
    uint64_t          since_ms; /* since the epoch */
    enum rf_operation operation;
    char              why[160];
};
/* Why is the plugin off? False: it is not. */
bool rf_quarantine_find(const struct rf_plugin_use *use, struct rf_quarantined *ret_found);

/* Logs a failure. The third one within ten minutes switches the plugin off. */
void rf_quarantine_count(struct rf_plugin_use *use, enum rf_operation operation, const char *why);
/* For a signal handler: a plugin is about to end the process. Writes the file, and logs it. Blocks. */
void rf_quarantine_blame_death(const struct rf_plugin_use *use, enum rf_operation operation,
                               const char *why);
/* The same for several plugins, of which any may be the cause.
 * @param context the handler's third argument, from which the log gets the place of the crash; may be NULL */
void rf_quarantine_blame_deaths(const struct rf_plugin_use *const *uses, uint32_t n,
                                enum rf_operation operation, const char *why, const void *context);
/* Switches the plugin off now, unless it is off. */
void rf_quarantine_switch_off(struct rf_plugin_use *use, enum rf_operation operation,
                              const char *why);

#endif
