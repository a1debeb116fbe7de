#include "server/catalog/audited.h"

#include <stdio.h>

#include "base/name.h"

static bool has_table(const struct rf_addresses *patterns, const char *table)
{
    bool found = false;
    for (uint32_t i = 0; i < patterns->n && !found; i++) {
        found = rf_name_matches(patterns->list[i], table);
    }
    return found;
}

bool rf_audit_covers(const struct rf_addresses *patterns, const char *table,
                     const struct rf_addresses *origins)
{
    bool found = has_table(patterns, table);
    for (uint32_t i = 0; origins != NULL && i < origins->n && !found; i++) {
        found = has_table(patterns, origins->list[i]);
    }
    return found;
}

static bool is_audited_less(const struct rf_audit_config *audit, const struct rf_table_config *copy,
                            const char *origin, char ret_why[320])
{
    bool is_less = (has_table(&audit->read, origin) &&
                    !rf_audit_covers(&audit->read, copy->table, &copy->restored_from)) ||
                   (has_table(&audit->write, origin) &&
                    !rf_audit_covers(&audit->write, copy->table, &copy->restored_from));
    if (is_less) {
        snprintf(
            ret_why, 320,
            "this copy of the audited table '%.63s' would not be audited. Keep that name in its "
            "`restored_from`, which `backup restore` writes once it and all nodes are of "
            "release 0.5.0, or add the copy to audit.read and audit.write",
            origin);
    }
    return is_less;
}

bool rf_audit_is_evaded(const struct rf_audit_config *audit, const struct rf_table_config *before,
                        const struct rf_table_config *after, char ret_why[320])
{
    char source[64], trial[64];
    bool is_evaded = false;
    for (uint32_t i = 0; before != NULL && i < before->restored_from.n && !is_evaded; i++) {
        is_evaded = is_audited_less(audit, after, before->restored_from.list[i], ret_why);
    }
    rf_restoring_source_table(&after->restoring, source);
    /* The dry run of a restore uses a temporary table name, and is exempt here. api/admin/tables.c checks it under its real name. */
    rf_restoring_trial_name(&after->restoring, trial);
    return is_evaded || (before == NULL && source[0] != 0 && strcmp(after->table, trial) != 0 &&
                         is_audited_less(audit, after, source, ret_why));
}

static bool matches_any(const char *pattern, const struct rf_catalog *catalog)
{
    const struct rf_server_table *table = NULL;
    bool                          found = false;
    for (uint32_t at = 0; !found && (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        found = rf_name_matches(pattern, table->config.table);
        for (uint32_t i = 0; i < table->config.restored_from.n && !found; i++) {
            found = rf_name_matches(pattern, table->config.restored_from.list[i]);
        }
    }
    return found;
}

static const char *find_unmatched(const struct rf_addresses *patterns,
                                  const struct rf_catalog   *catalog)
{
    bool has_match = false;
    for (uint32_t i = 0; i < patterns->n; i++) {
        bool matches =
            strcmp(patterns->list[i], "*") == 0 || matches_any(patterns->list[i], catalog);
        if (!matches && strchr(patterns->list[i], '*') == NULL) {
            return patterns->list[i];
        }
        has_match = has_match || matches;
    }
    return has_match || patterns->n == 0 ? NULL : patterns->list[0];
}

const char *rf_audit_find_unmatched(const struct rf_audit_config *audit,
                                    const struct rf_catalog      *catalog)
{
    const char *found = find_unmatched(&audit->read, catalog);
    return found != NULL ? found : find_unmatched(&audit->write, catalog);
}
