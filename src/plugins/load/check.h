/* Checks a table's plugins and their options without running any code of theirs.
 * Thread: any. Blocks: yes (reads the plugin files). */
#ifndef RF_PLUGINS_LOAD_CHECK_H
#define RF_PLUGINS_LOAD_CHECK_H

#include "config/table_config.h"
#include "plugins/load/elf_note.h"

/* Adds the problems of one table, at their places in its file. @param dir directory of the plugins.
 * @param fixed gets the lines of rf_plugins_fix, if there is a conflict plugin. */
void rf_plugins_check(const char *dir, const struct rf_table_file *file, struct rf_buf *fixed,
                      struct rf_problems *problems);

/* Checks that the table has no indexes, or that its conflict plugin allows them. Otherwise adds a problem, and returns false.
 * @param capabilities those of the conflict plugin */
bool rf_plugins_allow_indexes(const struct rf_table_file *file, uint64_t capabilities,
                              struct rf_problems *problems);

/* Adds what may not change about the table's conflict plugin while the table has data (config/fixed.h). Values that a
 * plugin has merged can be read only by the same plugin with the same options. Sizes and times are limits, and may
 * change. @param options the plugin's options struct */
void rf_plugins_fix(const struct rf_table_config *config, const struct rf_plugin_notes *notes,
                    const void *options, struct rf_buf *fixed);

#endif
