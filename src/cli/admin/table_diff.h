/* Compares two definitions of a table, setting by setting. */
#ifndef RF_CLI_ADMIN_TABLE_DIFF_H
#define RF_CLI_ADMIN_TABLE_DIFF_H

#include <jansson.h>

#include "base/slice.h"

/* Returns a list of {"setting", "cluster", "file"}, with both values as a definition file would spell them. A changed index also has "effect", a warning.
 * The caller releases the list. Comments, order and spelling are ignored, except within the options of plugins, whose types are not known here. */
json_t *rf_table_diff(struct rf_slice in_cluster, struct rf_slice in_file);

#endif
