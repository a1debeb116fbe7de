/* Operators change who owns data (docs/topology.md): their commands to the control machine, which makes the members agree,
 * and the lines of the log about it. Thread of all functions: control's. Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_TOPOLOGY_H
#define RF_SERVER_HOST_CONTROL_TOPOLOGY_H

#include "ring/map.h"
#include "server/host/control/table_change.h"
#include "server/host/threads/thread.h"

#define RF_TOPOLOGY_ASKS 64u /* tasks under way at a time */

struct rf_control_host;

/* One command. The nodes are named as operators name them. */
struct rf_topology_change {
    enum rf_topology_command command;
    char node[RF_NAME_MAX + 1]; /* JOIN, LEAVE, REPLACE; GIVE_UP: a region; RECOVER: see below */
    char instead_of[RF_NAME_MAX + 1]; /* REPLACE */
    /* DEFINE, DROP, RESHAPE, and GRANT as for rf_rights_check. The sender owns its reference. */
    struct rf_map_entry entry;
    uint64_t            before, places, next_places; /* RESHAPE, as in struct rf_map_command */
};

/* RECOVER is one command with several changes, after a CONFIRM: each names a node that is left. It is refused unless these are all
 * live nodes with data.
 *
 * A task of the control thread: gives commands, one after the other. It ends when the members have agreed on all of them,
 * or at the first one that is refused. Changes that only plan something are one command. */
struct rf_topology_ask {
    struct rf_task             task;    /* first; `run` is rf_topology_run */
    struct rf_topology_change *changes; /* the sender's */
    uint32_t                   n_changes;
    bool
        alone; /* refused when an operator has planned something else: COMMIT would begin that, too */
    bool waits;   /* it ends when no step is under way any more */
    bool dry_run; /* it ends when the first command has been checked */
    /* If-None-Match: * and If-Match: * of a DEFINE or GRANT. They are checked against the map that the change replaces. */
    bool must_be_new, must_exist;
    bool moves; /* set when a definition has begun a step */
    /* Called at the end, on the control thread: writes the answer. */
    void (*write)(struct rf_control_host *host, struct rf_topology_ask *ask);
    enum rf_rc             rc; /* RF_OK; RF_NODE_NOT_FOUND, RF_CONFLICT, RF_QUORUM_UNAVAILABLE … */
    char                   why[320]; /* … with a sentence */
    struct rf_table_change table;    /* of a DEFINE; the sender frees it */
    /* Private to topology.c. */
    uint32_t                n_given;
    uint64_t                ticket;  /* of the command under way; 0: none */
    uint64_t                checked; /* rf_map_table_digest for which its definition was checked */
    uint64_t                until_us;
    uint32_t                n_expired; /* tokens that its GRANT removes besides */
    struct rf_topology_ask *next;
};

struct rf_topology {
    struct rf_topology_ask *asks;
    uint32_t                n_asks;
    uint64_t                last_ticket;
    struct rf_map           map; /* as it was logged last */
    uint64_t stuck_since_us; /* the step under way waits for a node that is down; 0: it does not */
    uint64_t look_us;        /* when that is checked next */
    struct rf_buf stall;     /* the last answer of api/admin/stall.c, and what it was made from */
    uint64_t      stall_digest;
};

/* The run function of such a task. */
bool rf_topology_run(struct rf_task *task, struct rf_thread *thread);
/* A command is over. @param why NULL: the members have agreed */
void rf_topology_done(struct rf_control_host *host, uint64_t ticket, const char *why);
/* Logs a new map, and ends tasks. To be called after steps of the machine, and about every second. */
void rf_topology_watch(struct rf_control_host *host);
/* Ends all tasks: the node stops. */
void rf_topology_fini(struct rf_control_host *host);

/* Does another member take its place? Then that one's change stands for both. */
bool rf_topology_is_replaced(const struct rf_map *map, uint64_t node);
/* Why the step under way does not end without an operator: a node that gets data is down, or too many are that have it, for
 * three times cluster.dead_after now. False: it goes on. */
bool rf_topology_is_stuck(const struct rf_control_host *host, char ret_why[320]);
/* Are too few voters up for any change? ret_why names them in either case. */
bool rf_topology_lacks_majority(const struct rf_control_host *host, char ret_why[320]);
/* Why the planned changes cannot begin: copies of a table would have no node. False: they can. */
bool rf_topology_lacks_owners(const struct rf_control_host *host, char ret_why[320]);

#endif
