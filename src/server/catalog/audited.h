/* Which tables the audit log covers. A table that was restored under another name has the same data as its source, so it is audited
 * wherever its source is. Pure functions. Thread: any. */
#ifndef RF_SERVER_CATALOG_AUDITED_H
#define RF_SERVER_CATALOG_AUDITED_H

#include "config/table_config.h"

/* Does a pattern match the table or one of its origins?
 * @param patterns audit.read or audit.write @param origins its `restored_from`; may be NULL */
bool rf_audit_covers(const struct rf_addresses *patterns, const char *table,
                     const struct rf_addresses *origins);
/* Would this definition take audited data out of the audit log, because its `restored_from` lacks a table? If so, ret_why says which.
 * @param before the definition in use; NULL: there is none */
bool rf_audit_is_evaded(const struct rf_audit_config *audit, const struct rf_table_config *before,
                        const struct rf_table_config *after, char ret_why[320]);

#endif
