/* Finds the storage engine that has ended the process, so that the next start leaves it closed (quarantine.h).
 * Thread: any. */
#ifndef RF_PLUGINS_CALL_BLAME_H
#define RF_PLUGINS_CALL_BLAME_H

#include "plugins/call/guard.h"

#define RF_BLAME_FILE "engines.state"

/* This thread calls the engine until rf_blame_leave. */
void rf_blame_enter(const struct rf_plugin_use *use);
void rf_blame_leave(void);
/* The server has started this thread. A crash on any other one is blamed on all open engines. */
void rf_blame_own_thread(void);
/* An instance of the engine is about to be opened, or was closed. `use` must live in between. */
void rf_blame_note_open(const struct rf_plugin_use *use);
void rf_blame_note_closed(const struct rf_plugin_use *use);
/* For a signal handler: the process is about to end. Blames the engines that may have caused it. Blocks. */
void rf_blame_crash(const char *why);

/* ---- Deaths that name no culprit, such as by the kernel's OOM killer. A file of the data directory counts them. */

/* Reads the count. Without this call nothing is counted. Thread: before engines are opened. Blocks. */
void rf_blame_open(const char *data_dir);
/* Did each of the last three runs open engines, and die within ten minutes, the last two during a call of an engine, while the
 * machine stayed up? Then this one should open none. */
bool rf_blame_suspects_all(void);
/* Call it now and then: a run that has lasted for ten minutes resets the count. Blocks. */
void rf_blame_tick(void);
/* The process ends in order, which resets the count. May be called by a signal handler. Blocks. */
void rf_blame_close(void);

#endif
