/* `plugin reload` in the cluster (../README.md, "New versions of plugins"). Thread: control's. Blocks: as catalog/trial.h. */
#ifndef RF_SERVER_HOST_CONTROL_PLUGIN_RELOAD_H
#define RF_SERVER_HOST_CONTROL_PLUGIN_RELOAD_H

#include "format/message.h"
#include "plugins/load/loader.h"
#include "server/host/control/topology.h"

/* What one member has made of its file. */
struct rf_reload_answer {
    enum rf_rc rc;
    uint64_t   content_hash;
    uint32_t   n_moves; /* tables whose rows would have to move */
    bool       changes; /* a table gets another version at once */
    char       version[32], why[512];
};

struct rf_reload_node {
    uint64_t                node;
    char                    name[RF_NAME_MAX + 1];
    bool                    down, awaited;
    bool                    changes; /* as in its answer to the check */
    struct rf_reload_answer answer;
};

/* A task of the control thread. When rows must move, it goes on as the command to the voters that it begins with. */
struct rf_plugin_reload {
    struct rf_topology_ask
             base; /* first; the sender sets `task` and `write`, and finds the outcome in `rc` */
    char     plugin[RF_NAME_MAX + 1];
    bool     this_node, commits;
    uint64_t committed_hash;
    /* Results */
    struct rf_reload_node *nodes; /* this one first */
    uint32_t               n_nodes;
    struct rf_view        *plan; /* of the tables that must move; NULL: there are none */
    char                   moving[RF_NAME_MAX + 1]; /* the table that moves; "": none */
    bool                   taking; /* all have accepted the file, and were told to use it */
    struct rf_buf          why;    /* of a refusal; empty: base.why has it */
    /* Private to plugin_reload.c. */
    struct rf_topology_change change;
    uint64_t                  round, until_us;
    bool                      needs_all; /* a member that is down ends the reload */
};

struct rf_plugin_reloads {
    struct rf_plugin_reload *running; /* or NULL */
    uint64_t                 n_rounds;
    /* The last round that this node has answered. A question that comes again while a slow check runs must not start another one. */
    uint64_t                answered;
    struct rf_reload_answer answer;
};

/* The run function of such a task. */
bool rf_plugin_reload_run(struct rf_task *task, struct rf_thread *thread);
/* Frees what the task points to. Thread: any. */
void rf_plugin_reload_fini(struct rf_plugin_reload *reload);
/* Takes a RF_MSG_RELOAD, which is borrowed. Ignores one that is damaged or not from a member. */
void rf_plugin_reload_take(struct rf_control_host *host, const struct rf_message *message);
/* The node gets its first view: in a later turn, it takes the newer files of placements that move no rows. */
void rf_plugin_reload_begin(struct rf_control_host *host);
/* Asks again, gives up, and unloads former versions. Call it once a second, and when the node begins to stop. */
void rf_plugin_reload_tick(struct rf_control_host *host);

#endif
