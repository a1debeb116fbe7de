/* The keys that ls, watch and export ask for: --prefix, --start, --end and --reverse. Thread: the main one. Blocks: no. */
#ifndef RF_CLI_ITEMS_KEY_RANGE_H
#define RF_CLI_ITEMS_KEY_RANGE_H

#include "cli/command/cli.h"

/* Does the command line have any of these options? */
bool rf_key_range_given(const struct rf_cli *cli);
/* False: they do not fit together, and a message was printed. The node checks the rest, since it knows the table. */
bool rf_key_range_check(const struct rf_cli *cli);
/* Appends the path of the listing and a query, to which more parameters may be added. */
void rf_key_range_target(const struct rf_cli *cli, struct rf_buf *target);
/* Appends `before` and the percent-encoded value, unless that is NULL. */
void rf_target_add(struct rf_buf *target, const char *before, const char *value);

#endif
