/* What a node tells the others of itself: its load, its disk and its alarms. Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_FIGURES_H
#define RF_SERVER_HOST_CONTROL_FIGURES_H

#include "base/buf.h"
#include "base/histogram.h"

#define RF_FIGURES_WINDOW_S 5u /* rates and latencies are those of the last full window */

/* In the order of the wire (src/format/doc/frame.md): a new one goes to the end of the report. */
enum rf_figure {
    RF_FIGURE_ALARMS,   /* RF_ALARM_… */
    RF_FIGURE_READS,    /* coordinated, in 1,000 s */
    RF_FIGURE_WRITES,   /* with deletes */
    RF_FIGURE_FAILURES, /* for lack of replicas, time, disk space or capacity */
    RF_FIGURE_P50_US,   /* 0: there was no request */
    RF_FIGURE_P99_US,
    RF_FIGURE_CPU, /* in thousandths of a processor */
    RF_FIGURE_MEMORY_BYTES,
    RF_FIGURE_DATA_BYTES,
    RF_FIGURE_DISK_FREE_BYTES,
    RF_FIGURE_DISK_TOTAL_BYTES, /* 0: the file system reports no size */
    RF_FIGURE_UPTIME_S,
    RF_FIGURES,
};

/* Only what gossip does not carry already: it has the state of the storage. */
#define RF_ALARM_DISK_LOW 0x001u
#define RF_ALARM_CLOCK 0x002u
#define RF_ALARM_CERTIFICATE 0x004u
#define RF_ALARM_COMPACTION_OFF 0x008u
#define RF_ALARM_REPAIR_OFF 0x010u
#define RF_ALARM_DAMAGED 0x020u
#define RF_ALARM_TOMBSTONES 0x040u
#define RF_ALARM_HOOK_BEHIND 0x080u
#define RF_ALARM_PLUGIN 0x100u
#define RF_ALARM_STOPPING 0x200u
#define RF_ALARM_CHANGE_STUCK 0x400u
#define RF_ALARM_ENGINE_CLOSED 0x800u
#define RF_ALARM_ENGINE_FULL 0x1000u
#define RF_ALARM_ENGINE_UNSAVED 0x2000u
#define RF_ALARM_ENGINE_LOST 0x4000u
#define RF_ALARM_CLOCK_TIE 0x8000u
#define RF_ALARM_CUT_OFF 0x10000u
#define RF_ALARM_REGION_DAMAGED 0x20000u
#define RF_ALARM_SPLIT 0x40000u
#define RF_ALARM_AUDIT_BEHIND 0x80000u
#define RF_ALARM_ABSTAINS 0x100000u
/* The upper half of that figure has facts that are no trouble. */
#define RF_FACT_AUDITS (UINT64_C(1) << 32)
#define RF_FACT_DATA_MISSING (UINT64_C(1) << 33) /* host/shard/missing_data.h */

#define RF_TABLE_ALARMS_MAX 64u

/* The alarms that concern one table. */
struct rf_table_alarm {
    uint64_t table;
    uint32_t alarms; /* RF_ALARM_ENGINE_… */
    uint32_t severe; /* those of them that hold in most of its partitions */
};

struct rf_figures {
    uint64_t              of[RF_FIGURES];
    uint32_t              n_tables;
    struct rf_table_alarm tables[RF_TABLE_ALARMS_MAX];
};

/* Counters at the beginning of a window. */
struct rf_meter_reading {
    uint64_t reads, writes, failures, counted_us;
    uint64_t cpu_us, mono_us;
};

/* Measures this node. All zero is a new one. */
struct rf_meter {
    struct rf_figures       figures;
    struct rf_meter_reading began;
    struct rf_histogram     latencies; /* of the open window */
    uint32_t                ticks;
};

struct rf_control_host;
struct rf_server;

/* Renews the figures that need no window: facts, memory, disk and uptime. Thread: control. */
void rf_meter_gauge(struct rf_meter *meter, struct rf_server *server);
/* Renews all of meter->figures. Returns whether a window has ended. Call it once a second. Thread: control.
 * @param latencies of clients since the last call
 * @param alarms those that the caller has found */
bool rf_meter_tick(struct rf_meter *meter, const struct rf_control_host *host,
                   const struct rf_histogram *latencies, uint64_t alarms);

/* Appends the body of RF_MSG_REPORT. Thread: any. */
void rf_figures_encode(struct rf_buf *body, const struct rf_figures *figures);
/* Leaves in `body` what follows the figures. False: the body is damaged. Thread: any. */
RF_CHECKED bool rf_figures_decode(struct rf_slice *body, struct rf_figures *ret_figures);

#endif
