/* A shard thread: the host of one rf_shard machine with its store, client connections and peer
 * links. It turns I/O into events, and the machine's effects into I/O. */
#ifndef RF_SERVER_HOST_SHARD_HOST_H
#define RF_SERVER_HOST_SHARD_HOST_H

#include "base/assert.h"
#include "base/histogram.h"
#include "base/rng.h"
#include "server/host/shard/watches.h"
#include "io/listener.h"
#include "server/host/audit/audit_log.h"
#include "server/host/shard/background.h"
#include "server/host/links/dial_queue.h"
#include "server/host/shard/hot_keys.h"
#include "server/host/shard/large_groups.h"
#include "server/host/shard/large_writes.h"
#include "server/host/shard/outcomes.h"
#include "server/host/threads/scheduling.h"
#include "server/host/shard/shard_log.h"
#include "server/host/server.h"

#define RF_LINKS_MAX 8192u

struct rf_clients; /* server/http/clients.h */
struct rf_link;
struct rf_shard_host;

struct rf_shard_host_stats {
    struct rf_shard_stats shard;
    struct rf_store_stats store;
    struct rf_outcomes    outcomes;
    uint64_t              http_by_class[6];
    uint64_t              log_rests, job_rests;
    uint64_t              refused; /* requests that were turned away */
    uint64_t              limited; /* requests above the rate of their role or table */
    uint64_t              updates, update_writes;
    uint64_t              merges_off; /* 1 when merges are off */
    uint64_t              hint_bytes; /* of files and memtables with hints */
    uint64_t              large_groups;
    uint64_t              published_us; /* when this copy was made, by the monotonic clock */
};

/* Written only by the folder `links`, except for `catch_up` and the TLS contexts. */
struct rf_links {
    struct rf_listener    listener;
    SSL_CTX              *server_tls, *client_tls;
    struct rf_link      **links;       /* by slot; accepted and dialed */
    uint32_t             *generations; /* by slot */
    uint32_t              n_links;     /* slots in use up to here */
    struct rf_link       *dialed[256]; /* links dialed by node id: buckets of a hash table */
    struct rf_dial_queue  dials;
    uv_timer_t            dial_timer; /* for those that wait */
    const struct rf_view *greeted;    /* the view whose members were dialed last */
    struct rf_rng         rng;        /* for pauses before further dials */
    /* Called after each frame that a link has read. The host may step its machine before the end of the turn. So no effect may call
     * rf_conn_read_ahead, which would overwrite the loop's buffers while they still hold the link's bytes. */
    void (*catch_up)(struct rf_shard_host *host);
};

struct rf_shard_host {
    struct rf_thread       base; /* first: the thread's callbacks cast back */
    struct rf_shard       *shard;
    struct rf_store       *store;
    struct rf_watches      watches; /* of keys in this store */
    struct rf_event_queue  queue;
    struct rf_effect      *effects;
    struct rf_shard_log    log;
    struct rf_large_writes large_writes;
    struct rf_scheduling   scheduling;
    uint32_t               turn_events; /* events and mail in this turn of the loop */
    struct rf_hot_keys     hot_keys;
    uint32_t               n_sampled; /* events at the front of the queue that hot_keys has seen */
    struct rf_large_groups large_groups;
    bool           log_has_more; /* operations may have joined its open group since the last kick */
    bool           read_only;    /* the store's log has failed, and that is logged */
    uint64_t       drops_logged; /* hints_dropped in the last line about them */
    uint64_t       ahead_logged; /* versions_ahead in the last line about them */
    uint64_t       layouts_logged; /* layout_refusals in the last line about them */
    struct rf_live live;
    struct rf_background background;
    struct rf_audit_log  audit;
    struct rf_clients   *clients; /* from client_ops->open until client_ops->release */
    SSL_CTX             *https;   /* for new connections of clients */
    /* Of operations on items since the counters were last published, in microseconds. */
    struct rf_histogram   latencies;
    struct rf_round_trips round_trips;
    struct rf_links       peers;
    bool                  drained;    /* serves no clients any more */
    _Atomic uint8_t       data_state; /* enum rf_data_state of host/shard/missing_data.h */
    _Atomic bool          has_writes; /* since the control thread last cleared it */
    /* What other threads may read: a copy of the counters, renewed once a second. */
    uv_mutex_t                 published_lock;
    struct rf_shard_host_stats published;
    struct rf_histogram        published_latencies; /* until rf_shard_host_take_latencies */
    struct rf_buf              published_engines;   /* host/shard/engine_states.h */
    struct rf_buf              published_indexes;   /* host/shard/index_states.h */
    uint64_t                  *table_bytes; /* by table: this thread's share of its `bytes` */
    struct rf_blob            *releases;    /* host/control/releases.h */
};

/* Makes all that the thread needs, and opens its ports. On failure ret_why has a sentence. The
 * thread itself begins with rf_shard_host_start. */
RF_CHECKED struct rf_result rf_shard_host_init(struct rf_shard_host *host, struct rf_server *server,
                                               uint32_t number, char ret_why[256]);
RF_CHECKED struct rf_result rf_shard_host_start(struct rf_shard_host *host);
void rf_shard_host_fini(struct rf_shard_host *host); /* after the thread has ended */

/* The host of a shard's thread. */
static inline struct rf_shard_host *rf_shard_host_of(struct rf_thread *thread)
{
    rf_assert(thread->number < thread->server->n_shards);
    return (struct rf_shard_host *)thread;
}

/* What serves clients on a shard's thread. The host only calls it (server.client_ops). */
struct rf_client_ops {
    struct rf_result (*open)(struct rf_shard_host *host, char ret_why[256]);
    void (*reply)(struct rf_shard_host *host, const struct rf_reply *reply);
    /* Takes over a connection on which another member sends requests of its clients. False: it cannot. */
    bool (*adopt)(struct rf_shard_host *host, struct rf_conn *conn);
    /* A key that clients wait for may have changed. @param any all of them may have */
    void (*changed)(struct rf_shard_host *host, uint64_t token, bool any);
    /* Answers all clients that wait for a change: they may have lost the right to see it. */
    void (*hurry)(struct rf_shard_host *host);
    /* The host has new TLS contexts: open connections lose what the revoked certificates gave them. */
    void (*check_certificates)(struct rf_shard_host *host);
    /* Fills in the counters of answers and refusals. */
    void (*count)(const struct rf_shard_host *host, struct rf_shard_host_stats *stats);
    void (*close)(struct rf_shard_host *host); /* accepts nobody; what is under way is answered */
    void (*fini)(struct rf_shard_host *host);  /* after the last connection has ended */
    /* Frees host->clients, after the loop has closed the handles in it. */
    void (*release)(struct rf_shard_host *host);
};

#endif
