/* The deterministic simulator: the second host of the core. A whole cluster in one thread, with
 * virtual time, a network that delays, loses, doubles and reorders, nodes that crash, and checkers.
 * Everything random comes from one seed: equal options give equal digests. */
#ifndef RF_SIM_SIM_H
#define RF_SIM_SIM_H

#include <stdbool.h>
#include <stdint.h>

enum rf_sim_scenario {
    RF_SIM_CHAOS, /* everything at once */
    RF_SIM_CALM,  /* no fault: every request must succeed */
    RF_SIM_HINTS, /* one node at a time is down; without comparisons, hints must make it equal again (rf_sim_compares) */
    RF_SIM_ROT,   /* chaos, and bits flip in table files of the first node (real database) */
    RF_SIM_REPAIR, /* one node at a time is down, without hints and strong reads: comparisons alone must make it
                      equal again */
    RF_SIM_TOPOLOGY, /* chaos, and an operator: nodes join, leave, lose their disks and are replaced */
    RF_SIM_OPERATED, /* no fault, and an operator: every request must succeed */
    RF_SIM_RACK, /* a rack is lost and returns, one of its nodes without its disk, and a node joins: every request must
                        succeed. For clusters of any size, which begin with their first map. */
    RF_SIM_PURGE, /* bursts of chaos with messages that are held up, and lulls in which dead rows are purged */
    RF_SIM_PARTIAL, /* one fault at a time that no heartbeat shows: wrong clocks in a whole rack or region, and lost routes */
    RF_SIM_SCHEDULE, /* a fixed order of events for one rule of siblings: four nodes, the real database */
};

struct rf_sim_options {
    uint64_t seed;
    uint32_t n_nodes;  /* that make the cluster: 1 … RF_MEMBERS_MAX */
    uint32_t n_shards; /* 1 … 8 */
    uint32_t seconds;  /* virtual, of faults and load */
    uint32_t vnodes;   /* of each node; 0: 16, and 256 in clusters of more than 64 nodes */
    uint32_t copies;   /* of each item: 1 … 5; quorums are majorities */
    enum rf_sim_scenario scenario;
    bool                 siblings; /* the table keeps concurrent values */
    uint32_t             schedule; /* RF_SIM_SCHEDULE: number of the rule */
    bool counters;    /* with `siblings`: the values are counters, which a plugin merges */
    bool conditional; /* clients write only on a condition */
    bool backups;     /* a client takes them; some runs then have a max_ttl or weak reads */
    bool restores;    /* the run begins with a restore */
    bool engine;      /* the real database on a simulated disk */
    bool neighbours;  /* with `storage`: there is a volatile table and another durable one, too */
    bool folds;       /* with `engine`: there is a table whose items are updated, too */
    bool indexes;     /* with `engine`: the table has secondary indexes, which a client queries */
    bool storage;     /* with `engine`: the table has storage engines with faults */
    bool groups;      /* the table has key groups, and comparisons and copies have tiny messages */
    bool regions;     /* the nodes are in three regions, and so is the table */
    bool fleet;       /* with RF_SIM_RACK and `restores`: the course of fleet.c */
    const char *plugin_dir; /* where the shipped plugins are */
    const char *plugin;     /* path of one that takes the place of a shipped one; NULL: none */
};

struct rf_sim_result {
    uint64_t digest; /* of everything that happened */
    uint64_t simulated_us;
    uint64_t events, steps, messages;
    uint64_t requests, acked, failed, unknown, reads_checked;
    uint64_t keyed, replays,
        conflicts;             /* writes with an idempotency key; completed under the version of
                                           a former request; refused for another content */
    uint64_t folded, recalled; /* tries of updates that got an outcome; that of another try */
    uint64_t vanished; /* rows that were purged or lost before their Paxos records expired */
    uint64_t keyed_retries;
    uint64_t queries,
        query_items; /* of indexes: those that have reached their last page, and all items */
    uint64_t stamped, passed; /* stamped writes; those whose client heard that it may fall back */
    uint64_t crashes, partitions;
    uint64_t cuts, regions_lost; /* of the links between regions; regions that were given up */
    uint64_t layouts, commands,
        disks_lost;         /* changes of owners; commands that were carried out; owners' disks */
    uint64_t renewed;       /* runs after which no first owner was left */
    uint64_t late_requests; /* of peers, dropped because nobody waited any more */
    uint64_t hedges, fetches, list_digests, list_fetches, explained;
    uint64_t flushes, cold_reads, damages, rebuilt_losses; /* of the real database */
    uint64_t batches, rollbacks;                           /* of storage engines */
    uint64_t feed_survivors, feed_gaps;                    /* struct rf_sim_feed_stats */
    uint64_t compared, repaired; /* comparisons of replicas, and rows that these sent */
    uint64_t given_up;           /* rows that former owners have deleted */
    uint64_t purged;             /* dead rows that all replicas had (model store) */
    uint64_t restamps, unsure, read_repairs, hints_stored, hints_replayed, hints_expired;
    uint64_t backups, restores; /* that were completed */
    uint64_t degraded;          /* of those backups */
    uint64_t unfilled;          /* owners, when the tables of those restores opened */
    uint64_t too_hard;          /* keys whose history could not be judged */
    bool     violated;
    char     why[512]; /* the first violation */
};

/* Is there a schedule for this rule of siblings (core/shard/README.md)? */
bool rf_sim_has_schedule(uint32_t rule);
/* How many nodes a run with regions has by default. */
uint32_t rf_sim_nodes_in_regions(uint64_t seed);
/* Runs one seed. Blocks: no (computes). */
struct rf_sim_result rf_sim_run(const struct rf_sim_options *options);

/* Gossip at scale: a formed cluster without client load. */
struct rf_sim_gossip_options {
    uint64_t    seed;
    uint32_t    n_nodes;
    uint32_t    seconds;  /* measured, after the warm-up */
    uint32_t    loss_ppm; /* messages lost, per million */
    const char *plugin_dir;
};

struct rf_sim_gossip_result {
    uint64_t digest;
    uint64_t events;
    uint64_t sent_bytes_per_node_s; /* with TLS records and TCP/IP headers */
    uint64_t max_bytes_per_node_s;  /* of the busiest node */
    uint64_t spread_us;             /* a changed member entry is known by all */
    uint64_t detect_us;             /* a dead node is dead for all */
    uint64_t recover_us;            /* the returned node is alive for all */
    uint64_t heal_us;               /* after a split in two halves, all are alive for all */
    uint64_t half_us;               /* half of the nodes died at once, and all others know it */
    uint64_t false_deaths;          /* before the split */
    uint64_t simulated_us;
    uint64_t control_bytes; /* memory of one control machine */
    uint64_t max_lag_us;    /* oldest heartbeat of a live node that any node had to live with */
    bool     violated;
    char     why[512];
};
struct rf_sim_gossip_result rf_sim_gossip(const struct rf_sim_gossip_options *options);

/* The ring at scale, in real time. */
struct rf_sim_ring_result {
    uint32_t n_nodes, n_tokens;
    double   build_ms, place_ms, lookup_ns;
    double   balance_primary, balance_replicas; /* share of the ring: highest / mean (S25) */
};
struct rf_sim_ring_result rf_sim_ring(uint32_t n_nodes, uint64_t seed, const char *plugin_dir);

#endif
