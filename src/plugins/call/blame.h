/* Identifies the storage engine plugin that crashed the process, so that the next start leaves it disabled (quarantine.h).
 * Thread: any. */
#ifndef RF_PLUGINS_CALL_BLAME_H
#define RF_PLUGINS_CALL_BLAME_H

#include "plugins/call/guard.h"

#define RF_BLAME_FILE "engines.state"

/* Marks this thread as being inside the engine, until rf_blame_leave. */
void rf_blame_enter(const struct rf_plugin_use *use);
void rf_blame_leave(void);
/* Marks this thread as one that the server started. Any unmarked thread may belong to an engine, so a crash on it is blamed on all open
 * engines. */
void rf_blame_own_thread(void);
/* Add the engine to, and remove it from, the open engines that a crash may be blamed on. Call them before an instance is opened, and after it is closed.
 * `use` must stay alive in between. */
void rf_blame_note_open(const struct rf_plugin_use *use);
void rf_blame_note_closed(const struct rf_plugin_use *use);
/* Call from a signal handler when the process is about to die. Records the engines that may have caused the crash. Blocks.
 * @param context the handler's third argument, or NULL */
void rf_blame_crash(const char *why, const void *context);

/* ---- Deaths with no identifiable cause, such as the kernel's OOM killer. A file in the data directory counts them. */

/* Reads the number of unexplained server crashes from the data directory. Without this call, none are counted. Thread: before engines are opened. Blocks. */
void rf_blame_open(const char *data_dir);
/* Returns whether this server process should open no engine. That is so if each of the last three processes opened engines and died within ten minutes,
 * the last two of them during an engine call, without a reboot of the machine. */
bool rf_blame_suspects_all(void);
/* Resets the count of unexplained crashes once this process has run for ten minutes. Call it periodically. Blocks. */
void rf_blame_tick(void);
/* Call at a clean shutdown, to reset the count of unexplained crashes. A signal handler may call it. Blocks. */
void rf_blame_close(void);

#endif
