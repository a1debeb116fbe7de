/* The control thread: the host of rf_control. Serves no requests; builds views and hands them out. */
#ifndef RF_SERVER_HOST_CONTROL_HOST_H
#define RF_SERVER_HOST_CONTROL_HOST_H

#include "io/heap.h"
#include "server/host/control/plugin_reload.h"
#include "server/host/control/repairs.h"
#include "server/host/control/reports.h"
#include "server/host/control/seed_names.h"
#include "server/host/server.h"
#include "server/host/control/expired_tokens.h"
#include "server/host/control/topology.h"

struct rf_control_host {
    struct rf_thread         base; /* first: the thread's callbacks cast back */
    struct rf_control       *control;
    struct rf_seed_names     seed_names;
    struct rf_repairs        repairs;
    struct rf_reports        reports;
    struct rf_heap_watch     heap;
    struct rf_topology       topology;
    struct rf_expired_tokens expired_tokens;
    struct rf_plugin_reloads reloads;
    struct rf_event_queue    queue;
    struct rf_effect        *effects;
    struct rf_table         *tables; /* for building views; sorted by name */
    uint32_t                 n_tables;
    struct rf_map_table
                   *files; /* RF_TABLES_MAX: this node's, for the map; their texts are borrowed */
    uint32_t        n_files;
    const char     *unusable; /* a table that this node cannot use; NULL: none */
    struct rf_view *view;     /* the last one that was published; one reference, or NULL */
    bool            has_had_view;
    bool            view_missing;    /* a thread lacks the newest view, for want of memory */
    uint32_t        views_under_way; /* to shard threads that have not run since */
    uv_signal_t     sigterm, sigint, sighup;
    uv_timer_t      stop_timer, watch_timer, reload_timer, rates_timer;
    uint64_t        watch_due_us; /* when watch_timer should fire next; 0 before its first tick */
    bool            stopping;
    bool            accepting_over; /* the shards accept no clients any more */
    uint64_t drain_at_us; /* when the shards stop accepting: limits.drain_delay after the signal */
    uint64_t stop_at_us;
    uint64_t checkpoint_until_us;  /* a stop waits until then for the last checkpoint; 0: not yet */
    bool     is_copy;              /* the data directory is a copy, and is not confirmed yet */
    bool     has_origin;           /* this run has written the file RF_ORIGIN_FILE */
    const char *why_abstaining;    /* as logged last; NULL: the replica counts towards quorums */
    enum rf_storage_state storage; /* of this node, in the last event to the machine */
    char                  refused[256]; /* why the cluster refuses this node, as logged last */
    struct rf_buf         addresses;    /* char * each: those that links were dialed to, and keep */
    uint64_t              release_news; /* host/control/releases.c: what the shards have got */
    uint64_t              forgotten_logged; /* rows_forgotten in the last log line about them */
    bool                  is_split;         /* the log has said so */
    uint64_t              damages_logged;   /* hints_damaged in the last log line about them */
    /* Counters for metrics; read by any thread. */
    _Atomic uint64_t hints_replayed, hints_expired, hints_failed, hints_damaged;
};

RF_CHECKED struct rf_result rf_control_host_init(struct rf_control_host *host,
                                                 struct rf_server *server, char ret_why[256]);
/* Runs the control thread on the calling (main) thread, until the server has stopped. */
void rf_control_host_run(struct rf_control_host *host);
/* The run function of a task: an operator says that this node's clock is right. */
bool rf_control_host_accept_clock(struct rf_task *task, struct rf_thread *thread);
void rf_control_host_fini(struct rf_control_host *host);

#endif
