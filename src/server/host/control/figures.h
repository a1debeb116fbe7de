/* The metrics ("figures") that a node reports to the other nodes: its load, its disk usage and its alarms. Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_FIGURES_H
#define RF_SERVER_HOST_CONTROL_FIGURES_H

#include "base/buf.h"
#include "base/histogram.h"
#include "server/host/control/failures.h"
#include "server/host/control/limits.h"

/* Rates and latencies cover the last complete window of this length. */
#define RF_FIGURES_WINDOW_S 5u

/* The order is that of the wire format (src/format/doc/frame.md), so a new value must go at the end of the report. */
enum rf_figure {
    RF_FIGURE_ALARMS, /* RF_ALARM_* and RF_FACT_* flags */
    RF_FIGURE_READS,  /* coordinated reads per 1,000 seconds */
    RF_FIGURE_WRITES, /* coordinated writes and deletes per 1,000 seconds */
    /* Valid requests per 1,000 seconds that were rejected or have failed (host/shard/outcomes.h). */
    RF_FIGURE_FAILURES,
    RF_FIGURE_P50_US, /* 0 if there was no request */
    RF_FIGURE_P99_US,
    RF_FIGURE_CPU, /* in thousandths of a CPU */
    RF_FIGURE_MEMORY_BYTES,
    RF_FIGURE_DATA_BYTES,
    RF_FIGURE_DISK_FREE_BYTES,
    RF_FIGURE_DISK_TOTAL_BYTES, /* 0 if the file system reports no size */
    RF_FIGURE_UPTIME_S,
    RF_FIGURES,
};

/* Alarm flags. The state of the storage is not among them, because gossip already carries it. */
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
#define RF_ALARM_TOKEN 0x200000u
#define RF_ALARM_CLIENT_CERTIFICATE 0x400000u
#define RF_ALARM_INDEX_CHANGED 0x800000u
#define RF_ALARM_REQUESTS_FAIL 0x1000000u   /* failures.h */
#define RF_ALARM_REQUESTS_OUTAGE 0x2000000u /* only together with RF_ALARM_REQUESTS_FAIL */
#define RF_ALARM_TABLE_UNUSABLE 0x4000000u
#define RF_ALARM_AUDIT_DIVERTED 0x8000000u
#define RF_ALARM_AUDIT_NO_TABLE 0x10000000u
#define RF_ALARM_INDEX_BUILDING 0x20000000u
#define RF_ALARM_INDEX_STALLED 0x40000000u
#define RF_ALARM_INDEX_SKIPS 0x80000000u
/* The upper 32 bits of RF_FIGURE_ALARMS hold facts that are not problems. */
#define RF_FACT_AUDITS (UINT64_C(1) << 32)
#define RF_FACT_DATA_MISSING (UINT64_C(1) << 33) /* host/shard/missing_data.h */
#define RF_FACT_CODE_SHIFT 40   /* 8 bits: the code of failures.h; alone, it is a rejection */
#define RF_FACT_LIMITS_SHIFT 48 /* a bit for each enum rf_limit that is nearly reached */
static_assert(RF_RC_COUNT <= 256 && RF_FACT_LIMITS_SHIFT + RF_LIMITS < 64);

#define RF_TABLE_ALARMS_MAX 64u

/* The alarms that concern one table. */
struct rf_table_alarm {
    uint64_t table;
    uint32_t alarms; /* RF_ALARM_ENGINE_…, RF_ALARM_INDEX_… and RF_ALARM_TABLE_UNUSABLE */
    /* The engine alarms that apply to most of the table's storage partitions. Also RF_ALARM_TABLE_UNUSABLE if the node is no replica of the table,
     * because it could not load it. With a disabled plugin, it only stops coordinating requests. */
    uint32_t severe;
};

struct rf_figures {
    uint64_t              of[RF_FIGURES];
    uint32_t              n_tables;
    struct rf_table_alarm tables[RF_TABLE_ALARMS_MAX];
};

/* The counter values at the start of a measurement window. */
struct rf_meter_reading {
    uint64_t reads, writes, failures, counted_us;
    uint64_t cpu_us, mono_us;
};

/* Measures this node's figures. Initialize it to zero. */
struct rf_meter {
    struct rf_figures       figures;
    struct rf_meter_reading began;
    struct rf_histogram     latencies; /* client latencies in the current window */
    uint32_t                ticks;
    struct rf_failures      failures;
    struct rf_limits        limits;
    char unmatched[96]; /* the audit setting's name without a table that was logged last, or "" */
};

struct rf_control_host;
struct rf_server;

/* Updates the figures that need no measurement window: facts, memory, disk and uptime. Thread: control. */
void rf_meter_gauge(struct rf_meter *meter, struct rf_server *server);
/* Updates all of meter->figures, and returns whether a window has ended. Call it once a second. Thread: control.
 * @param latencies client latencies since the last call
 * @param alarms additional alarms that the caller has found */
bool rf_meter_tick(struct rf_meter *meter, const struct rf_control_host *host,
                   const struct rf_histogram *latencies, uint64_t alarms);

/* Appends the body of RF_MSG_REPORT. Thread: any. */
void rf_figures_encode(struct rf_buf *body, const struct rf_figures *figures);
/* Decodes the figures, and advances `body` past them. Returns false if the body is corrupt. Thread: any. */
RF_CHECKED bool rf_figures_decode(struct rf_slice *body, struct rf_figures *ret_figures);

#endif
