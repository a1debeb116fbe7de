/* Computes the health of the whole cluster (the "verdict") for `ringfort status`, `ringfort health`, the console and the metrics. It contacts no
 * other node, because gossip and the nodes' reports (server/host/control/reports.h) provide all it needs.
 * Thread: the shard thread of `host`. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_VERDICT_H
#define RF_SERVER_API_ADMIN_VERDICT_H

#include "server/api/admin/admin.h"
#include "server/api/admin/availability.h"
#include "server/host/control/reports.h"
#include "server/host/shard_host.h"

enum rf_verdict_level { RF_VERDICT_HEALTHY, RF_VERDICT_DEGRADED, RF_VERDICT_UNAVAILABLE };

struct rf_member_alarm {
    uint32_t              member;
    struct rf_table_alarm of;
};

struct rf_verdict {
    const struct rf_shard *shard;
    const struct rf_view  *view; /* NULL if the node has no view yet */
    uint32_t               n_members, n_tables;
    /* The tables of the view, followed by those that it lacks because this node cannot load their plugins. */
    const struct rf_table **all;
    uint64_t               *facts;             /* RF_FIGURE_ALARMS as reported, by node index */
    uint64_t               *troubles;          /* problem flags by node index */
    struct rf_availability *tables;            /* by table index */
    struct rf_buf           table_alarms;      /* struct rf_member_alarm */
    struct rf_not_ready     cut_off;           /* why this node cannot judge the cluster */
    uint64_t                any;               /* union of all nodes' problem flags */
    bool                    fails[RF_OUTAGES]; /* whether each kind of outage affects any key */
    bool                    restoring;         /* some table is closed for a restore */
    /* Some table has more replicas in a region than the region has nodes. */
    bool                  is_short;
    uint64_t              any_fact;      /* union of all nodes' `facts` */
    uint32_t              n_nodes, n_up; /* excluding nodes that have left */
    enum rf_verdict_level level;
};

/* A table that some nodes cannot use because of a plugin, and the outages that this alone causes. */
struct rf_unusable {
    uint64_t               table;
    struct rf_availability availability;
};

/* Computes the verdict. Returns false if out of memory; then there is nothing to free. */
bool rf_verdict_init(struct rf_verdict *verdict, struct rf_shard_host *host);
void rf_verdict_fini(struct rf_verdict *verdict);
/* Returns true if the ring entry is a current node, and false for a node that has left or the former id of a node that lost its disk. */
bool rf_verdict_is_node(const struct rf_verdict *verdict, uint32_t m);
/* Returns the union of all nodes' alarms about this table. */
uint64_t rf_verdict_table_alarms(const struct rf_verdict *verdict, uint64_t table);
/* Returns true if a region has fewer nodes than the table's replication factor there. @param t the table's index */
bool rf_verdict_is_short(const struct rf_verdict *verdict, uint32_t t);
/* Returns true if some node reports that its requests fail in an outage (RF_ALARM_REQUESTS_OUTAGE). */
bool rf_verdict_has_outage(const struct rf_verdict *verdict);

/* Appends a struct rf_unusable for each such table. Returns false if out of memory. */
bool rf_verdict_find_unusable(struct rf_shard_host *host, struct rf_buf *unusable);
/* Returns the reason why this node cannot assess the cluster's health. If the result's `word` is NULL, there is no such reason, and the node
 * has a view. */
struct rf_not_ready rf_verdict_cut_off(struct rf_shard_host *host);

#endif
