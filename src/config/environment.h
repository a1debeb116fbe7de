/* ${NAME} and ${NAME:-default} in the values of a node's own files. Variables are replaced in the finished tree, so that their values are
 * never read as YAML. Nothing that comes over HTTP or from the cluster's map may pass through here: whoever sends it could read the
 * node's environment. Thread: owner. */
#ifndef RF_CONFIG_ENVIRONMENT_H
#define RF_CONFIG_ENVIRONMENT_H

#include "config/tree.h"

/* Replaces the variables in all values that are not `verbatim`; $${ stands for ${. A key is removed when an empty default leaves nothing of
 * its value. A variable that is not set is a problem, and its value is then `refused`. Returns whether a value has changed. */
bool rf_environment_expand(struct rf_document *document, struct rf_problems *problems);

/* Warns of each value with a variable, for a file in which they are not replaced. */
void rf_environment_warn(const struct rf_document *document, struct rf_problems *problems);

#endif
