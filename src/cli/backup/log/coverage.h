/* Decides up to which time a backup and the log archive can recover a table. src/cli/backup/log/README.md has the rules. Blocks: no. */
#ifndef RF_CLI_BACKUP_LOG_COVERAGE_H
#define RF_CLI_BACKUP_LOG_COVERAGE_H

#include "cli/backup/log/archive.h"

#define RF_QUORUM_MAX 16u
#define RF_REASON_SIZE 320u

/* The latest recoverable time. */
struct rf_limit {
    uint64_t until_ms;
    char reason[RF_REASON_SIZE]; /* why no later time is; empty if the archive simply ends there */
    const char *table;           /* of several tables, the one that sets the limit */
};

/* What one batch and its predecessors add to one backup. It borrows both. */
struct rf_coverage {
    const json_t *manifest, *batch;
    /* The limit that the gaps in the nodes' logs set, for each write quorum from 1 on. */
    struct rf_limit of_gaps[RF_QUORUM_MAX];
};

/* True if the log can be replayed over this backup. Releases before 0.5.0 did not record the margin.
 * @param manifest or the checkpoint of an unfinished backup, as for the next two functions */
bool rf_backup_has_floor(const json_t *manifest);
/* Returns the backup's *floor*. Every write that was acknowledged after the backup's start has a later version. */
uint64_t rf_backup_floor_ms(const json_t *manifest);
/* Returns the earliest time at which a node may have logged a version above the floor. */
uint64_t rf_backup_log_start_ms(const json_t *manifest);

enum rf_rules {
    RF_STRICT,
    /* For a restore of all tables: one that was excluded or replaced sets no limit for the others. */
    RF_STRICT_FOR_ALL,
    RF_DEGRADED, /* ignore whatever can only make writes missing or deleted items return */
};

/* Returns false if memory runs out. */
bool rf_coverage_init(struct rf_coverage *coverage, const json_t *manifest, const json_t *batch);
/* Lowers the limit to the one of a table. A new limit starts at UINT64_MAX.
 * @param table from the backup's catalog */
void rf_coverage_limit(const struct rf_coverage *coverage, const json_t *table, enum rf_rules rules,
                       struct rf_limit *limit);

/* When a later table took the name of a backup's table. */
struct rf_replacement {
    uint64_t since_ms;   /* UINT64_MAX if no such table is known */
    bool     is_certain; /* otherwise `since_ms` is only the earliest possible time */
};

struct rf_replacement rf_coverage_replacement(const struct rf_coverage *coverage,
                                              const json_t             *table);

#endif
