/* Changes the settings of a parsed document. A text stays one value, whatever it contains. Thread: owner. */
#ifndef RF_CONFIG_TREE_EDIT_H
#define RF_CONFIG_TREE_EDIT_H

#include "config/tree.h"

/* Empties the entry of a setting such as "tls.cert", or adds it. NULL: there is no memory, or the name has more levels than a tree.
 * @param line the line that problems with the entry will name */
struct rf_tree *rf_tree_clear(struct rf_document *document, const char *setting, uint32_t line);

/* Removes the entry of the setting SECTION.KEY, if the document has it. */
void rf_tree_unset(struct rf_document *document, const char *setting);

/* Makes an empty entry a scalar with a copy of the text. False if `entry` is NULL, or without memory. */
RF_CHECKED bool rf_tree_set_text(struct rf_tree *entry, const char *text, bool plain,
                                 uint32_t line);

#endif
