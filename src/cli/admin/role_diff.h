/* Shows how a role changes. */
#ifndef RF_CLI_ADMIN_ROLE_DIFF_H
#define RF_CLI_ADMIN_ROLE_DIFF_H

#include <jansson.h>

/* Prints a line for each member that differs. Both roles are as the node gives them. */
void rf_role_diff_print(const json_t *before, const json_t *after);
/* Warns on standard error of each kind of right that has grown. */
void rf_role_diff_warn(const char *name, const json_t *before, const json_t *after);

#endif
