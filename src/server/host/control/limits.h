/* Measures how close the cluster and this node are to the fixed limits that fill up over time (docs/limits.md). Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_LIMITS_H
#define RF_SERVER_HOST_CONTROL_LIMITS_H

#include <stdatomic.h>
#include <stdint.h>

#define RF_LIMIT_WARN_PERCENT 80u

/* Reports have one bit for each limit (figures.h), so a new one must go at the end. */
enum rf_limit {
    RF_LIMIT_TABLES,
    RF_LIMIT_TABLE_NAMES,
    RF_LIMIT_TABLE_INCARNATIONS,
    RF_LIMIT_DEFINITION_BYTES,
    RF_LIMIT_DEFINITION_FILE_BYTES,
    RF_LIMIT_ENGINE_TABLES,
    RF_LIMIT_HOOKS,
    RF_LIMIT_ROLES,
    RF_LIMIT_TOKENS,
    RF_LIMIT_RIGHTS_BYTES,
    RF_LIMIT_NODES,
    RF_LIMIT_MEMBERS,
    RF_LIMIT_PLUGINS,
    RF_LIMIT_SNAPSHOTS,
    RF_LIMITS,
};

struct rf_limit_info {
    const char *name; /* for the label of a metric */
    const char *unit; /* follows the number `max` in a sentence */
    const char *advice;
    uint32_t    max;
    bool        is_per_node;
};

extern const struct rf_limit_info rf_limit_infos[RF_LIMITS];

/* The usage at the last measurement. Any thread may read it. */
struct rf_limits {
    _Atomic uint32_t used[RF_LIMITS];
};

struct rf_control_host;

/* Measures the usage, and returns a bit for each limit of which RF_LIMIT_WARN_PERCENT or more is used. Thread: control.
 * @param n_snapshots the most snapshots that any table has on this node */
uint32_t rf_limits_measure(struct rf_limits *limits, const struct rf_control_host *host,
                           uint32_t n_snapshots);

#endif
