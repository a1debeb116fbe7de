/* Repairs that operators start, and the alarm about deletes that cannot leave the disk (docs/repair.md). The control
 * machine compares replicas without being asked; here is what people see of it and change. Thread of all functions:
 * control's. Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_REPAIRS_H
#define RF_SERVER_HOST_CONTROL_REPAIRS_H

#include "server/host/threads/thread.h"
#include "server/host/control/throttle.h"
#include "config/storage_config.h"

#define RF_REPAIR_JOBS 16u  /* kept at a time, the newest ones */
#define RF_REPAIR_WAITS 64u /* tasks that wait for the end of a job at a time */

enum rf_repair_state {
    RF_REPAIR_RUNNING,
    RF_REPAIR_DONE,
    RF_REPAIR_FAILED, /* some partners were not compared; `error` names one */
    RF_REPAIR_CANCELLED,
};

/* It is done when this node and all its partners are equal up to the moment at which it began. */
struct rf_repair_job {
    uint64_t             id;    /* 1, 2, … since the start of the node */
    uint64_t             table; /* 0: all */
    bool                 full;  /* compares all rows */
    enum rf_repair_state state;
    uint64_t             began_ms, ended_ms; /* wall clock */
    uint64_t             done, total;        /* ranges */
    char                 error[160];
    bool                 looked; /* for partners, once */
};

/* A task that is over when a job has ended. */
struct rf_repair_wait {
    struct rf_task         task;
    uint64_t               job;
    struct rf_repair_wait *next;
};

struct rf_repairs {
    struct rf_repair_job   jobs[RF_REPAIR_JOBS]; /* oldest first */
    uint32_t               n_jobs;
    uint64_t               last_id;
    struct rf_repair_wait *waits;
    uint32_t               n_waits;
    bool                   paused;      /* by an operator */
    uint64_t               interval_ms; /* repair.interval; 0: off */
    struct rf_throttle     throttle;
    /* Volatile tables of which no replica had kept some rows, until the end of their alarms. */
    struct rf_given_up {
        uint64_t table, until_us;
    } given_up[RF_ENGINE_TABLES_MAX];
    uint64_t n_given_up;  /* as the machine counts */
    uint64_t paced_bytes; /* as in struct rf_control_stats, at the last tick */
    uint64_t blocked;     /* digest of the nodes in the last line of the log about them */
};

struct rf_control_host;
struct rf_node_config;

/* An operator declares that what all partners have lost is gone: losses end with what is left. Logged. @param table 0: all */
void rf_repairs_accept_loss(struct rf_control_host *host, uint64_t table);
/* An operator gives up the table's closed instances of a storage engine: their rows become losses, which other replicas refill. */
void rf_repairs_discard_engine(struct rf_control_host *host, uint64_t table);
/* Begins a job and a comparison. NULL: another one runs, or comparisons are paused. */
const struct rf_repair_job *rf_repairs_start(struct rf_control_host *host, uint64_t table,
                                             bool full);
/* NULL: there is none. */
struct rf_repair_job *rf_repairs_find(struct rf_control_host *host, uint64_t id);
void                  rf_repairs_cancel(struct rf_control_host *host, struct rf_repair_job *job);
/* For a `run`: true when the job has ended, or too many tasks wait. Else the task ends with the job. */
bool rf_repairs_wait(struct rf_control_host *host, struct rf_repair_wait *wait);

void rf_repairs_pause(struct rf_control_host *host, bool pause);
/* Hands the machine repair.interval, and the rate that repair.bandwidth and repair.yield allow. */
void rf_repairs_configure(struct rf_control_host *host, const struct rf_node_config *config);

/* One for each node that this one shares data with, by node id. */
struct rf_repair_partner {
    uint64_t node;
    uint32_t
        tables_blocked; /* whose deletes stay on disk: last equal with it longer than tombstone_grace ago */
};
/* Returns their number. The caller frees *ret_partners, which is NULL without memory. */
uint32_t rf_repairs_partners(const struct rf_control_host *host,
                             struct rf_repair_partner    **ret_partners);

/* Notices the end of jobs, adjusts the rate to the latencies of clients, and logs the nodes that block deletes. To be called
 * every second. @param latencies of clients since the last call */
void rf_repairs_tick(struct rf_control_host *host, const struct rf_histogram *latencies);
/* After each step of the machine: notes which rows of volatile tables were given up, and whether their refill stalls. */
void rf_repairs_watch_volatile(struct rf_control_host *host);
/* Within the last hour, and since an operator last accepted the table's losses? */
bool rf_repairs_has_given_up(const struct rf_repairs *repairs, uint64_t table);

#endif
