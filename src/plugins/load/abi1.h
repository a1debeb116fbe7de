/* The adapter for plugins of ABI 1.0. It presents such a plugin as one of today's ABI, so that nothing outside the
 * loader knows of two. Thread: any. Blocks: no. */
#ifndef RF_PLUGINS_LOAD_ABI1_H
#define RF_PLUGINS_LOAD_ABI1_H

#include "plugins/load/loader.h"

#define RF_ABI1_NOTE_PLUGIN 0x52460001u
#define RF_ABI1_NOTE_OPTIONS 0x52460002u /* an array; each element begins like struct rf_option */

/* What ABI 1.0 allowed a plugin to import besides today's names; the list ends with NULL. These functions write to errno
 * and to the thread's control block, so their callers cannot be kept from writing to the server's memory. */
extern const char *const rf_abi1_symbols[];

/* Reads a note of the type RF_ABI1_NOTE_PLUGIN. @param ret_option_size of an element of RF_ABI1_NOTE_OPTIONS.
 * False: the note is damaged. */
bool rf_abi1_note_read(struct rf_slice body, struct rf_plugin_note *ret_note,
                       uint32_t *ret_option_size);

/* Fills plugin->ops with functions that call those of the loaded plugin. @param entry its symbol `ringfort_plugin`.
 * Returns NULL, or why the plugin is refused. */
const char *rf_abi1_adapt(void *entry, struct rf_plugin *plugin);

#endif
