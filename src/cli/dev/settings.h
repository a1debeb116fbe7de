/* The words SETTING=VALUE of the option --set. Blocks: looks for the paths that settings name. */
#ifndef RF_CLI_DEV_SETTINGS_H
#define RF_CLI_DEV_SETTINGS_H

#include "cli/setup/node_file.h"

/* Applies the words in their order. A value is YAML; a map stands for one word for each of its keys. False: a word has the wrong form, or
 * names a setting that `dev` needs for itself, and a message was printed. */
RF_CHECKED bool rf_dev_settings_apply(struct rf_node_file *file, const char *const *words, int n);

/* Checks a file to which these words were applied as a node would, and prints each problem with the word that has caused it. It replaces
 * variables, so the file is not fit to be saved afterwards. */
RF_CHECKED bool rf_dev_settings_check(struct rf_node_file *file, const char *const *words, int n);

#endif
