/* The figures of all members, and an hour of their history (../README.md, "Reports"). The control thread writes them, and any thread
 * reads them under a lock that nobody holds for long. */
#ifndef RF_SERVER_HOST_CONTROL_REPORTS_H
#define RF_SERVER_HOST_CONTROL_REPORTS_H

#include <uv.h>

#include "format/message.h"
#include "ring/member.h"
#include "server/host/control/figures.h"

#define RF_HISTORY_POINTS (3600u / RF_FIGURES_WINDOW_S)

/* For the whole cluster the rates are sums, and the others are those of the node with the highest value. */
enum rf_series {
    RF_SERIES_READS, /* per second */
    RF_SERIES_WRITES,
    RF_SERIES_FAILURES,
    RF_SERIES_P50_US,
    RF_SERIES_P99_US,
    RF_SERIES_CPU,       /* processors */
    RF_SERIES_DISK_USED, /* 0 to 1 */
    RF_SERIES,
};

/* The oldest point comes first. A value below 0 is not known. */
struct rf_history {
    uint32_t n;
    uint64_t at_ms[RF_HISTORY_POINTS]; /* by the wall clock */
    float    values[RF_HISTORY_POINTS][RF_SERIES];
};

struct rf_reporter;

struct rf_reports {
    struct rf_meter      meter;
    uint32_t             told;   /* index of the member that got the last report */
    uint32_t             turn;   /* of the collectors */
    uint32_t             wanted; /* index from which the last one was asked for reports */
    uv_mutex_t           lock;   /* for the rest */
    struct rf_reporter **reporters;
    uint32_t             n_reporters;
    uint64_t             valid_us; /* for how long a report counts */
    uint64_t             n_points; /* ever; the history is a ring */
    uint64_t             at_ms[RF_HISTORY_POINTS];
};

RF_CHECKED struct rf_result rf_reports_init(struct rf_reports *reports);
void                        rf_reports_fini(struct rf_reports *reports);
/* The node has become a member: its status has figures from now on, and not only after the next tick. Thread: control. */
void rf_reports_begin(struct rf_control_host *host);
/* Measures this node, tells some members, and extends the history. Call it once a second. Thread: control.
 * @param latencies of clients since the last call
 * @param alarms those that the caller has found */
void rf_reports_tick(struct rf_control_host *host, const struct rf_histogram *latencies,
                     uint64_t alarms);
/* The plugins have changed: this node and that member, which may be the same, need not wait for the next tick. Thread: control. */
void rf_reports_hurry(struct rf_control_host *host, uint64_t node);
/* Takes a RF_MSG_REPORT, RF_MSG_COLLECT or RF_MSG_COLLECT_ACK, which is borrowed. Ignores one that is damaged or not from a member. Thread: control. */
void rf_reports_take(struct rf_control_host *host, const struct rf_message *message);

/* The last figures of a member. False: it has sent none of late. Thread: any. */
bool rf_reports_find(struct rf_reports *reports, const struct rf_member *member,
                     struct rf_figures *ret_figures);
/* Appends a struct rf_plugin_version for each plugin that the member's tables use. False: it has named none of late. Thread: any. */
bool rf_reports_plugins(struct rf_reports *reports, const struct rf_member *member,
                        struct rf_buf *versions);
/* As rf_control_region_equal on that member, for its worst table. False: it has named no lag behind the region of late. Thread: any. */
bool rf_reports_lag(struct rf_reports *reports, const struct rf_member *member, uint64_t region,
                    uint64_t *ret_equal_ms);
/* @param name of a node; NULL: the whole cluster. Thread: any. */
void rf_reports_history(struct rf_reports *reports, const char *name,
                        struct rf_history *ret_history);

#endif
