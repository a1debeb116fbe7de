/* The node's configuration file (ringfort.yaml), checked and typed. */
#ifndef RF_CONFIG_NODE_CONFIG_H
#define RF_CONFIG_NODE_CONFIG_H

#include "config/schema.h"

struct rf_audit_config {
    char                file[RF_PATH_MAX + 1]; /* "": the node has no audit log */
    struct rf_addresses read, write;           /* patterns of tables */
    int64_t             file_mode;             /* 0: 0640; 1: 0600 */
    int64_t             rotate_bytes;          /* 0: the node does not rotate the file */
    int64_t             keep_files;            /* 0: all */
};

struct rf_node_config {
    char    path[RF_PATH_MAX + 1]; /* path of the file for messages, as it was given */
    int64_t version;
    struct {
        char    name[64];
        char    region[62];
        char    rack[64];
        char    place[64]; /* both, as the entries of members have them: base/regions.h */
        char    data_dir[RF_PATH_MAX + 1];
        int64_t threads; /* request threads; 0: one fewer than processors */
    } node;
    struct {
        char                name[64];
        struct rf_addresses seeds;
        int64_t             vnodes;
        int64_t             gossip_interval_ms;
        int64_t             dead_after_ms;
        char                hash_secret_file[RF_PATH_MAX + 1];
        bool                test_cut_off;
    } cluster;
    struct {
        char client[RF_ADDRESS_MAX + 1];
        char peer[RF_ADDRESS_MAX + 1];
    } listen;
    struct {
        char client[RF_ADDRESS_MAX + 1]; /* "": the same as listen.client */
        char peer[RF_ADDRESS_MAX + 1];
    } advertise;
    struct {
        char ca[RF_PATH_MAX + 1];
        char cert[RF_PATH_MAX + 1];
        char key[RF_PATH_MAX + 1];
        char crl[RF_PATH_MAX + 1];         /* "": no list */
        char client_cert[RF_PATH_MAX + 1]; /* "": HTTPS uses cert and key, too */
        char client_key[RF_PATH_MAX + 1];
    } tls;
    struct {
        bool none; /* `auth: none`: open access */
        char tokens_file[RF_PATH_MAX + 1];
    } auth;
    struct {
        bool                http2;
        int64_t             max_streams;
        struct rf_addresses cors_origins;
    } http;
    struct {
        int64_t max_value_bytes;
        int64_t request_timeout_ms;
        int64_t requests_per_second; /* of each role without a limit; 0: none */
        int64_t max_connections, max_connections_per_address;
        int64_t client_memory_bytes;
        int64_t max_requests; /* requests under way, per thread */
        int64_t header_timeout_ms, body_timeout_ms, idle_timeout_ms, drain_delay_ms,
            idempotency_window_ms;
    } limits;
    struct {
        int64_t memtable_bytes;
        int64_t memtable_total_bytes;
        int64_t block_cache_bytes; /* 0: none */
        int64_t file_max_bytes;
        int64_t open_files;
        int64_t wal_max_bytes;
        int64_t change_log_bytes; /* 0: none */
        int64_t partitions;
        int64_t durability;  /* enum rf_durability, from `durability: WORD` */
        int64_t interval_ms; /* from `durability: {interval: TIME}`; 0: `durability` has the mode */
        int64_t disk_reserve;         /* hundredths of a percent */
        int64_t compaction;           /* 0 on, 1 off */
        int64_t compaction_bandwidth; /* bytes per second; 0: no limit */
        int64_t scrub_interval_ms;    /* 0: no scrub */
    } storage;
    struct {
        int64_t hint_window_ms;
        int64_t interval_ms; /* 0: no comparisons */
        int64_t bandwidth;   /* bytes per second; 0: no limit */
        int64_t yield;       /* 0 on, 1 off */
    } repair;
    struct {
        int64_t max_ahead_ms;
        int64_t test_offset_ms; /* tests only: shifts this node's wall clock */
    } clock;
    struct {
        int64_t level; /* enum rf_log_level */
        int64_t format;
        int64_t slow_request_ms;
    } log;
    struct rf_audit_config audit;
    struct {
        char                dir[RF_PATH_MAX + 1];
        bool                allow_io;
        struct rf_addresses trusted;
        bool                save_failed_calls;
    } plugins;
    char tables_dir[RF_PATH_MAX + 1];
    struct {
        bool max_value, client_memory, memtable, memtable_total, block_cache, partitions;
    } given; /* the file sets these itself */
};

/* A name that leads only to the node itself may just not list the other nodes yet, so it forms no cluster. Takes advertise.peer. */
#define RF_OWN_SEED_ADVICE                                                                         \
    "To form a cluster alone, a node needs exactly its own peer address, %s, as its seed."

enum rf_durability { RF_DURABLE_GROUP, RF_DURABLE_INTERVAL, RF_DURABLE_NONE };
#define RF_SYNC_INTERVAL_MS 10 /* for `durability: interval` */

/* One row for each setting: for reading files, `config explain` and `config defaults`. */
extern const struct rf_setting rf_node_settings[];
extern const uint32_t          rf_n_node_settings;

/* Returns the hash of the bytes of cluster.hash_secret_file, 0 without such a file. A file that cannot be used (it
 * needs at least 16 bytes) is added to the problems. Blocks. */
uint64_t rf_hash_secret_load(const struct rf_node_config *config, struct rf_problems *problems);

/* Loads and checks the file; mistakes are added to the problems. RF_OK, or RF_CONFIG_INVALID: then the struct
 * holds the valid values and the others are empty, so that the files that it names can be checked in the same run.
 * Blocks. */
RF_CHECKED struct rf_result rf_node_config_load(const char *path, struct rf_node_config *ret_config,
                                                struct rf_problems *problems);
/* The same for a document, in which it replaces the variables. `path` stays empty. */
RF_CHECKED struct rf_result rf_node_config_read(struct rf_document    *document,
                                                struct rf_node_config *ret_config,
                                                struct rf_problems    *problems);

/* Lowers the memory budgets that the file does not set, so that together they take about half of the memory. From 1 GiB
 * on they keep their defaults. @param memory_bytes what the process may use: rf_memory_limit */
void rf_node_config_fit(struct rf_node_config *config, uint64_t memory_bytes);

#endif
