/* Which tables the audit log covers. A table that was restored under another name has the same data as its source, so it is audited
 * wherever its source is. Pure functions. Thread: any. */
#ifndef RF_SERVER_CATALOG_AUDITED_H
#define RF_SERVER_CATALOG_AUDITED_H

#include "config/table_config.h"
#include "server/catalog/catalog.h"

/* Does a pattern match the table, or a table from which it was restored?
 * @param patterns audit.read or audit.write
 * @param origins the table's `restored_from`; may be NULL */
bool rf_audit_covers(const struct rf_addresses *patterns, const char *table,
                     const struct rf_addresses *origins);
/* Returns whether the new definition would end the auditing of the table's data, by omitting an audited source table from `restored_from`. If
 * so, ret_why names that source table.
 * @param before the current definition; NULL for a new table */
bool rf_audit_is_evaded(const struct rf_audit_config *audit, const struct rf_table_config *before,
                        const struct rf_table_config *after, char ret_why[320]);
/* Returns an entry of audit.read or audit.write that is probably a mistake, or NULL. That is a name that matches no table, or a pattern in a list
 * that matches none at all. Other patterns may be meant for future tables. The result borrows from `audit`. */
const char *rf_audit_find_unmatched(const struct rf_audit_config *audit,
                                    const struct rf_catalog      *catalog);

#endif
