/* The options of the `backup` commands. Thread: any, because they do not change after parsing. */
#ifndef RF_CLI_BACKUP_OPTIONS_H
#define RF_CLI_BACKUP_OPTIONS_H

#include "base/buf.h"
#include "cli/backup/log/until.h"

#define RF_NOT_GIVEN INT64_MIN

#define RF_TABLE_NAMES_MAX 256

struct rf_table_names {
    struct rf_slice list[RF_TABLE_NAMES_MAX];
    int             n;
};

struct rf_backup_options {
    const char *repository, *endpoint, *key_file, *metrics_file;
    const char *name, *table, *as, *definition;
    int64_t     at_ms, keep_ms, keep_log_ms; /* RF_NOT_GIVEN if the option is absent */
    int64_t     bandwidth;                   /* bytes per second for each node; 0: no limit */
    long        share, shares, jobs, retry_s, keep_last, copies;
    bool        full, degraded, replace, dry_run;

    struct rf_until       until;
    struct rf_table_names tables,
        excluded; /* --table and --exclude of `backup create` and `backup log` */
};

#endif
