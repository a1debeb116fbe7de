/* The daemon: what its threads share. */
#ifndef RF_SERVER_HOST_SERVER_H
#define RF_SERVER_HOST_SERVER_H

#include <stdatomic.h>

#include "config/node_config.h"
#include "config/tokens.h"
#include "core/control/control.h"
#include "core/shard/shard.h"
#include "io/clock.h"
#include "server/catalog/catalog.h"
#include "server/host/audit/audit_file.h"
#include "server/host/threads/thread.h"
#include "server/host/control/restored.h"
#include "server/host/control/restored_rights.h"
#include "server/host/shard/slow_log.h"
#include "storage/db.h"

/* ---- Tables ------------------------------------------------------------------------------- */

#define RF_NO_OWNER                                                                                \
    "no node with data is in a region that the table names: compare its `regions` with `ringfort cluster status`"
#define RF_MISPLACED                                                                               \
    "its placement plugin returned an invalid result and is disabled; see the node's log"

#define RF_SECOND_CLUSTER                                                                                          \
    "this node has founded a second cluster while its original one still expects it: start it with an empty data " \
    "directory, and with another member among its cluster.seeds"

/* ---- The server --------------------------------------------------------------------------- */

struct rf_routes;
struct rf_shard_host;
struct rf_control_host;

/* Settings that change while the server runs. Each shard thread has a copy of its own
 * (reload.h). */
struct rf_live {
    int64_t             max_value_bytes, client_memory_bytes;
    int64_t             max_connections, max_connections_per_address;
    int64_t             header_timeout_ms, body_timeout_ms, idle_timeout_ms;
    int64_t             max_streams;
    int64_t             slow_request_ms; /* 0: the slow-request log is disabled */
    struct rf_addresses cors_origins;
    struct rf_auth     *auth; /* one reference */
};

static inline bool rf_live_is_slow(const struct rf_live *live, uint64_t duration_us)
{
    return live->slow_request_ms != 0 && duration_us >= (uint64_t)live->slow_request_ms * 1000;
}

/* Files whose changes are noticed: certificates, keys, tokens (reload.c). The control thread's. */
struct rf_watched {
    struct rf_node_config *config;      /* taken over by the last reload; NULL: that of the start */
    uint64_t               taken, seen; /* digests of what the files were like */
    uint64_t               warn_ms;     /* when the log warns again of files that end soon */
};

/* When the first certificate, or the list of revoked ones, ends. */
struct rf_tls_end {
    _Atomic int64_t       at_s; /* seconds since the epoch; INT64_MAX: none ends */
    _Atomic(const char *) file; /* its setting below `tls`, a constant */
};

/* Why the control thread ended. */
enum rf_end {
    RF_END_STOPPED, /* by a signal */
    RF_END_REFUSED, /* this process must not run; the log has the reason */
    RF_END_AGAIN,   /* start again in this process, with the identity that was written */
};

/* What is kept when the server starts again in its process. */
struct rf_process {
    uint64_t number; /* random */
    uint64_t began_us;
    uint64_t began_wall_ms;
    uint32_t n_restarts;
};

struct rf_server {
    struct rf_process           process;
    enum rf_end                 end;
    const char                 *config_path;
    struct rf_node_config       config;
    struct rf_db               *db;
    struct rf_change_log       *change_log; /* NULL: storage.change_log is off */
    struct rf_audit_file        audit_file;
    struct rf_slow_log          slow_log;
    struct rf_catalog           catalog;
    struct rf_watched           watched;
    struct rf_tls_end           tls_end; /* of the files in use */
    uint32_t                    n_shards;
    struct rf_shard_host       *shard_hosts; /* n_shards */
    struct rf_control_host     *control;
    const struct rf_client_ops *client_ops;
    const struct rf_routes     *routes; /* server/http/router.h */
    uint64_t                    started_ms;
    uint64_t                    drain_delay_us; /* of the control thread; renewed by a reload */
    uint64_t     run; /* random: part of request ids, so that no other run has them */
    _Atomic bool draining;
    _Atomic bool cut_off;    /* cluster.test_cut_off */
    bool         ended;      /* all threads have ended: mail and tasks are dropped */
    _Atomic bool state_lost; /* the node had a cluster and waits until a member admits it again */
    _Atomic bool left;       /* the node has given up its data and its place in the cluster */
    _Atomic bool second_cluster;     /* it has founded a cluster beside the one that misses it */
    _Atomic uint32_t n_refilling;    /* shards that lack a volatile engine's rows since the start */
    _Atomic bool     refill_stalls;  /* so the node no longer waits for them to be ready */
    _Atomic bool     dropped_rows;   /* its stop could not save those of a volatile engine */
    _Atomic bool     refused;        /* the cluster does not admit it; the log has the reason */
    _Atomic uint8_t  clock;          /* enum rf_clock_state: are writes stamped (D7)? */
    _Atomic bool     clock_is_tied;  /* as in struct rf_clock_verdict */
    _Atomic int64_t  clock_ahead_ms; /* this clock minus another member's, when this one is off */
    /* When a client last used a certificate that expires soon, by the wall clock; 0: never. */
    _Atomic uint64_t expiring_certificate_ms;
    _Atomic uint32_t features;    /* of the map (ring/features.h); 0 before admission */
    _Atomic uint32_t n_clients;   /* connections */
    _Atomic uint32_t n_accepted;  /* links of peers so far; the threads take them in turn */
    _Atomic uint32_t n_log_reads; /* of the change log, under way */
    _Atomic uint64_t
        rows_given_up_ms; /* when a volatile table last lost rows for good; 0: not in this run */
    _Atomic uint64_t          old_rows_until_ms; /* rf_control_old_rows_until_ms */
    _Atomic uint64_t          loss_accepted_ms;  /* rf_control_loss_accepted_ms */
    _Atomic uint64_t          client_bytes; /* what they make the node hold (server/http/admit.h) */
    _Atomic uint64_t          cluster;      /* id; 0 before admission */
    uint64_t                  hash_secret;
    struct rf_server_restored restored;
    struct rf_restored_rights restored_rights; /* the control thread's */
};

/* The configuration of the last reload, or else that of the start. Thread: control's. */
static inline const struct rf_node_config *rf_server_config(const struct rf_server *server)
{
    return server->watched.config == NULL ? &server->config : server->watched.config;
}

/* Seconds until `tls_end`; 0 when that has passed. Thread: any. */
static inline int64_t rf_tls_left_s(const struct rf_server *server)
{
    int64_t left_s = atomic_load(&server->tls_end.at_s) - (int64_t)(rf_clock_now().wall_ms / 1000);
    return left_s < 0 ? 0 : left_s;
}

/* Starts everything and runs until SIGTERM or SIGINT. Returns the exit code:
 * 0 stopped as asked, 1 failed, 2 the configuration is wrong (all problems printed). */
int rf_server_run(const char *config_path);

#endif
