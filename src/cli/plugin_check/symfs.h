/* Prepares a directory for `perf report --symfs`. perf looks for symbols under the name of a mapped file, but a plugin runs from a sealed
 * copy in memory, whose name is no path. Thread: one. Blocks: writes files. */
#ifndef RF_CLI_PLUGIN_CHECK_SYMFS_H
#define RF_CLI_PLUGIN_CHECK_SYMFS_H

#include "plugins/load/loader.h"

/* Creates `dir` if necessary, and copies the plugin's file into it under the name that perf looks for. Versions from earlier calls stay.
 * Returns false after printing a message. */
RF_CHECKED bool rf_symfs_add(const char *dir, const char *path,
                             const struct rf_plugin_notes *notes);

#endif
