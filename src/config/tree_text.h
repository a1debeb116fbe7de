/* Writes a tree as YAML again. */
#ifndef RF_CONFIG_TREE_TEXT_H
#define RF_CONFIG_TREE_TEXT_H

#include "config/tree.h"

/* Appends the tree in one line, or a map with one line for each of its keys if `lines`. Values that are `verbatim` appear as the file
 * has them, not with the values of their variables. */
void rf_tree_write(const struct rf_tree *tree, bool lines, struct rf_buf *text);

/* The same with `lines`, but without one key of the map. */
void rf_tree_write_without(const struct rf_tree *map, const char *key, struct rf_buf *text);

/* Appends a map for people, close to the text that it was parsed from: quotes stay, and a section that began in the line of its key is
 * written there, while any other one gets a line for each key. Sections without keys are left out. */
void rf_tree_write_file(const struct rf_tree *root, struct rf_buf *text);

#endif
