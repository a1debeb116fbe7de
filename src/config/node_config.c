#include "config/node_config.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/file.h"
#include "base/hash.h"
#include "config/container.h"
#include "config/environment.h"
#include "config/regions_config.h"

#define VALUE_RATE (8 << 20) /* bytes per second that replicas store at least */
#define AT(field) (uint32_t)offsetof(struct rf_node_config, field)
#define DAY_MS INT64_C(86400000)
#define GIB (INT64_C(1) << 30)
#define START RF_EFFECT_AT_START
#define LIVE RF_EFFECT_LIVE

/* path, type, offset, min, max, default, choices, effect, doc */
const struct rf_setting rf_node_settings[] = {
    {"version", RF_SET_VERSION, AT(version), 1, 1, NULL, NULL, START, "format of this file: 1"},
    {"node.name", RF_SET_NAME, AT(node.name), 1, 63, NULL, NULL, START,
     "name of the node, unique in the cluster; its certificate must contain it"},
    {"node.region", RF_SET_NAME, AT(node.region), 1, 61, "main", NULL, START,
     "region (data centre) of the node, as tables name it in replication.regions; it is fixed at the first start"},
    {"node.rack", RF_SET_NAME, AT(node.rack), 1, 63, "r1", NULL, START,
     "rack or availability zone, for rack-aware replica placement"},
    {"node.data_dir", RF_SET_PATH, AT(node.data_dir), 1, RF_PATH_MAX, NULL, NULL, START,
     "data directory of this node"},
    {"node.threads", RF_SET_INT, AT(node.threads), 0, 64, "0", NULL, START,
     "number of request threads; 0: one fewer than the number of CPUs, at least 1"},
    {"cluster.name", RF_SET_NAME, AT(cluster.name), 1, 63, NULL, NULL, START,
     "name of the cluster; all its certificates contain it"},
    {"cluster.seeds", RF_SET_ADDRESSES, AT(cluster.seeds), 0, 0, NULL, NULL, START,
     "seed nodes: peer addresses that a node contacts at its first start; the default port is 7444"},
    {"cluster.vnodes", RF_SET_INT, AT(cluster.vnodes), 1, 4096, "256", NULL, START,
     "number of virtual nodes (tokens) that the node has on the ring, like Cassandra's `num_tokens`"},
    {"cluster.gossip_interval", RF_SET_TIME, AT(cluster.gossip_interval_ms), 100, 60000, "1s", NULL,
     START, "time between two gossip exchanges"},
    {"cluster.dead_after", RF_SET_TIME, AT(cluster.dead_after_ms), 100, DAY_MS, "10s", NULL, START,
     "failure detector timeout: a node whose heartbeat does not advance for this time is suspected to be dead"},
    {"cluster.hash_secret_file", RF_SET_PATH, AT(cluster.hash_secret_file), 1, RF_PATH_MAX, "",
     NULL, START,
     "file with at least 16 secret bytes for hashing keys; it must be the same on all nodes"},
    {"cluster.test_cut_off", RF_SET_BOOL, AT(cluster.test_cut_off), 0, 0, "false", NULL, LIVE,
     "tests and drills only: simulate a network partition by dropping all messages to and from other regions"},
    {"listen.client", RF_SET_ADDRESS, AT(listen.client), 1, RF_ADDRESS_MAX, "0.0.0.0:7443", NULL,
     START, "listen address for clients (HTTPS); the host * means all IPv4 and IPv6 addresses"},
    {"listen.peer", RF_SET_ADDRESS, AT(listen.peer), 1, RF_ADDRESS_MAX, NULL, NULL, START,
     "listen address for internode traffic (mutual TLS); with the host *, set advertise.peer"},
    {"advertise.client", RF_SET_ADDRESS, AT(advertise.client), 1, RF_ADDRESS_MAX, "", NULL, START,
     "address at which clients reach the node; default: listen.client, or with * or 0.0.0.0 the host of the peer address"},
    {"advertise.peer", RF_SET_ADDRESS, AT(advertise.peer), 1, RF_ADDRESS_MAX, "", NULL, START,
     "address at which the other nodes reach this one, like Cassandra's `broadcast_address`; default: listen.peer"},
    {"tls.ca", RF_SET_PATH, AT(tls.ca), 1, RF_PATH_MAX, NULL, NULL, LIVE,
     "certificate of the certificate authority (CA) that signs all node certificates (PEM)"},
    {"tls.cert", RF_SET_PATH, AT(tls.cert), 1, RF_PATH_MAX, NULL, NULL, LIVE,
     "certificate of the node (PEM), with the URI ringfort://CLUSTER/node/NAME"},
    {"tls.key", RF_SET_PATH, AT(tls.key), 1, RF_PATH_MAX, NULL, NULL, LIVE,
     "private key of tls.cert (PEM); other users must not be able to read it"},
    {"tls.crl", RF_SET_PATH, AT(tls.crl), 1, RF_PATH_MAX, "", NULL, LIVE,
     "the CA's certificate revocation list (CRL, PEM): the nodes and clients in it are locked out, even "
     "on open connections"},
    {"tls.client_cert", RF_SET_PATH, AT(tls.client_cert), 1, RF_PATH_MAX, "", NULL, LIVE,
     "server certificate to present to clients, if it differs from tls.cert"},
    {"tls.client_key", RF_SET_PATH, AT(tls.client_key), 1, RF_PATH_MAX, "", NULL, LIVE,
     "private key of tls.client_cert"},
    {"auth", RF_SET_NONE_OR_MAP, AT(auth.none), 0, 0, "", NULL, START,
     "authentication; `auth: none` disables it, and gives everybody access to everything"},
    {"auth.tokens_file", RF_SET_PATH, AT(auth.tokens_file), 1, RF_PATH_MAX, "", NULL, LIVE,
     "file with roles and the SHA-256 of access tokens for this node, in addition to those stored in the cluster"},
    {"http.http2", RF_SET_BOOL, AT(http.http2), 0, 0, "true", NULL, LIVE,
     "allow clients to use HTTP/2; open connections keep their protocol version"},
    {"http.max_streams", RF_SET_INT, AT(http.max_streams), 1, 4096, "4096", NULL, LIVE,
     "concurrent requests on one HTTP/2 connection, including long polls; open connections keep their limit"},
    {"http.cors_origins", RF_SET_ORIGINS, AT(http.cors_origins), 0, 0, "", NULL, LIVE,
     "web pages of these origins may use the API from a browser (CORS); \"*\": all pages"},
    {"limits.max_value", RF_SET_SIZE, AT(limits.max_value_bytes), 0, 64 << 20, "8MiB", NULL, LIVE,
     "maximum size of a value (item size limit). At most an eighth of the process's memory, and unless "
     "set, a sixteenth"},
    {"limits.request_timeout", RF_SET_TIME, AT(limits.request_timeout_ms), 100, 600000, "2s", NULL,
     START, "how long the coordinator of a request waits for replicas"},
    {"limits.requests_per_second", RF_SET_INT, AT(limits.requests_per_second), 0, 10000000, "0",
     NULL, LIVE,
     "default rate limit for item requests, across the cluster, of each role that has no limit of its "
     "own; 0: no limit"},
    {"limits.max_connections", RF_SET_INT, AT(limits.max_connections), 1, 1000000, "10000", NULL,
     LIVE, "maximum number of client connections to the node"},
    {"limits.max_connections_per_address", RF_SET_INT, AT(limits.max_connections_per_address), 0,
     1000000, "0", NULL, LIVE,
     "maximum number of connections from one IP address; 0: no limit, because all clients behind a load "
     "balancer share its address"},
    {"limits.client_memory", RF_SET_SIZE, AT(limits.client_memory_bytes), 1 << 20, 1024 * GIB,
     "256MiB", NULL, LIVE,
     "memory for all client requests: incoming bodies, values that are being stored, and responses that a "
     "slow client has not read yet. Unless set, at most a quarter of the process's memory"},
    {"limits.max_requests", RF_SET_INT, AT(limits.max_requests), 1, 65536, "4096", NULL, START,
     "maximum number of item requests in flight, per thread (load shedding)"},
    {"limits.header_timeout", RF_SET_TIME, AT(limits.header_timeout_ms), 100, 3600000, "10s", NULL,
     LIVE, "timeout for a TLS handshake, and for receiving the headers of a request"},
    {"limits.body_timeout", RF_SET_TIME, AT(limits.body_timeout_ms), 100, 3600000, "60s", NULL,
     LIVE, "timeout for receiving the body of a request"},
    {"limits.idle_timeout", RF_SET_TIME, AT(limits.idle_timeout_ms), 100, DAY_MS, "75s", NULL, LIVE,
     "an idle connection is closed after this time"},
    {"limits.drain_delay", RF_SET_TIME, AT(limits.drain_delay_ms), 0, 600000, "0", NULL, LIVE,
     "graceful shutdown: after SIGTERM, /health/ready returns 503 for this time before the node rejects requests"},
    {"limits.idempotency_window", RF_SET_TIME, AT(limits.idempotency_window_ms), 100, DAY_MS, "15m",
     NULL, START,
     "how long retries are recognized by their Idempotency-Key; at least twice limits.request_timeout"},
    {"storage.memtable", RF_SET_SIZE, AT(storage.memtable_bytes), 64 << 10, 4 * GIB, "64MiB", NULL,
     START,
     "size at which the memtables of one table are flushed to disk. Unless set, at most a sixteenth of "
     "the process's memory"},
    {"storage.memtable_total", RF_SET_SIZE, AT(storage.memtable_total_bytes), 256 << 10, 64 * GIB,
     "256MiB", NULL, START,
     "memory for the memtables of all tables. Unless set, at most a quarter of the process's memory"},
    {"storage.block_cache", RF_SET_SIZE, AT(storage.block_cache_bytes), 0, 1024 * GIB, "64MiB",
     NULL, START,
     "block cache for the blocks, indexes and Bloom filters of SSTables; 0: no cache. Unless set, at most "
     "a sixteenth of the process's memory"},
    {"storage.file_max", RF_SET_SIZE, AT(storage.file_max_bytes), 64 << 10, 64 * GIB, "1GiB", NULL,
     START,
     "maximum size of an SSTable, under every compaction strategy. A larger compaction commits after each file"},
    {"storage.open_files", RF_SET_INT, AT(storage.open_files), 1, 1 << 20, "4096", NULL, START,
     "maximum number of open SSTables; at most an eighth of the process's limit of open files"},
    {"storage.wal_max", RF_SET_SIZE, AT(storage.wal_max_bytes), 1 << 20, 64 * GIB, "1GiB", NULL,
     START,
     "size of the write-ahead log (WAL; Cassandra's commit log). It shrinks further when the disk fills up"},
    {"storage.change_log", RF_SET_SIZE, AT(storage.change_log_bytes), 0, 1024 * GIB, "0", NULL,
     START,
     "additional write-ahead log retained for the change feed (CDC) and for point-in-time recovery; "
     "0: the node supports neither"},
    {"storage.partitions", RF_SET_INT, AT(storage.partitions), 1, 256, "16", NULL, START,
     "number of storage partitions on a node, a power of two; fixed when the cluster is created. Unless "
     "set, a new node uses its cluster's value, and a new cluster gets at least two for each request "
     "thread"},
    {"storage.durability", RF_SET_CHOICE, AT(storage.durability), 0, 0, "group",
     "group|interval|none", LIVE,
     "when the write-ahead log is synced, for tables without their own durability. group: group commit, "
     "so acknowledged writes are on disk (fdatasync). interval (10ms) or {interval: TIME}: a power "
     "failure loses at most the writes of that time. none: the operating system decides when to write"},
    {"storage.durability.interval", RF_SET_TIME, AT(storage.interval_ms), 1, 60000, "", NULL, LIVE,
     "time between syncs"},
    {"storage.disk_reserve", RF_SET_PERCENT, AT(storage.disk_reserve), 0, 5000, "5%", NULL, START,
     "new values are rejected when less than this share of the disk is free"},
    {"storage.compaction", RF_SET_CHOICE, AT(storage.compaction), 0, 0, "on", "on|off", LIVE,
     "automatic compaction. off: SSTables are compacted only on demand (POST /admin/v1/compactions), so "
     "their number grows"},
    {"storage.compaction_bandwidth", RF_SET_RATE, AT(storage.compaction_bandwidth), 1 << 10,
     64 * GIB, "", "none", LIVE,
     "compaction throughput limit for all compactions together, measured before compression"},
    {"storage.scrub_interval", RF_SET_TIME, AT(storage.scrub_interval_ms), 100, 365 * DAY_MS, "30d",
     "off", LIVE,
     "background scrub: all SSTables are read once in this time, to find corruption in data that no client reads"},
    {"repair.hint_window", RF_SET_TIME, AT(repair.hint_window_ms), 100, 30 * DAY_MS, "3h", NULL,
     START,
     "hinted handoff: how long a hint is kept for an unreachable replica (compare Cassandra's `max_hint_window`)"},
    {"repair.interval", RF_SET_TIME, AT(repair.interval_ms), 100, 30 * DAY_MS, "5s", "off", LIVE,
     "time between two anti-entropy repair sessions of a table with another replica. off: no repair, and "
     "tombstones stay on disk"},
    {"repair.bandwidth", RF_SET_RATE, AT(repair.bandwidth), 1 << 10, 64 * GIB, "50MiB/s", "none",
     LIVE,
     "throughput limit for what the node sends and receives for repair and for streaming to new owners"},
    {"repair.yield", RF_SET_CHOICE, AT(repair.yield), 0, 0, "on", "on|off", LIVE,
     "on: repair is throttled below repair.bandwidth while it would delay client requests"},
    {"clock.max_ahead", RF_SET_TIME, AT(clock.max_ahead_ms), 1, 60000, "500ms", NULL, START,
     "maximum tolerated clock skew between nodes"},
    {"clock.test_offset", RF_SET_TIME, AT(clock.test_offset_ms), -3650 * DAY_MS, 3650 * DAY_MS, "0",
     NULL, LIVE, "tests only: shifts this node's wall clock"},
    {"log.level", RF_SET_CHOICE, AT(log.level), 0, 0, "info", "debug|info|warn|error", LIVE,
     "log level: the lowest level of events that are logged"},
    {"log.format", RF_SET_CHOICE, AT(log.format), 0, 0, "logfmt", "logfmt", START,
     "format of the log"},
    {"log.slow_request", RF_SET_TIME, AT(log.slow_request_ms), 0, DAY_MS, "500ms", NULL, LIVE,
     "slow query log: requests for items that take at least this long are logged; 0 disables that"},
    {"audit.file", RF_SET_PATH, AT(audit.file), 0, RF_PATH_MAX, "", NULL, LIVE,
     "audit log file, which gets a line for each administrative call, each page of a backup or restore, "
     "and each 401 and 403"},
    {"audit.read", RF_SET_PATTERNS, AT(audit.read), 0, 0, "", NULL, LIVE,
     "tables whose reads, listings, change feeds and updates are also recorded in audit.file; `true` means all"},
    {"audit.write", RF_SET_PATTERNS, AT(audit.write), 0, 0, "", NULL, LIVE,
     "tables whose writes, deletes and updates are also recorded in audit.file; `true` means all"},
    {"audit.file_mode", RF_SET_CHOICE, AT(audit.file_mode), 0, 0, "0640", "0640|0600", LIVE,
     "permissions of each new audit file, regardless of the umask; 0640 lets a log shipper in the file's group read it"},
    {"audit.rotate_size", RF_SET_SIZE, AT(audit.rotate_bytes), 0, 1024 * GIB, "0", NULL, LIVE,
     "size at which the node renames audit.file and begins a new one; 0 leaves rotation to logrotate"},
    {"audit.keep_files", RF_SET_INT, AT(audit.keep_files), 0, 100000, "0", NULL, LIVE,
     "number of files rotated by audit.rotate_size that are kept, while older ones are deleted; 0 keeps all"},
    {"plugins.dir", RF_SET_PATH, AT(plugins.dir), 1, RF_PATH_MAX, "/usr/lib/ringfort/plugins", NULL,
     START, "directory of plugin files"},
    {"plugins.allow_io", RF_SET_BOOL, AT(plugins.allow_io), 0, 0, "false", NULL, START,
     "allow plugins that use files and sockets: hooks, and storage engines other than the shipped ones"},
    {"plugins.trusted", RF_SET_NAMES, AT(plugins.trusted), 0, 0, "", NULL, START,
     "policy plugins that run inside the node's process even where no memory protection keys contain "
     "them; if one crashes, so does the node"},
    {"plugins.save_failed_calls", RF_SET_BOOL, AT(plugins.save_failed_calls), 0, 0, "false", NULL,
     START,
     "save the last 10 failed calls of policy plugins, with their keys and values, in plugin-cases in the "
     "data directory, for `plugin check --replay`"},
    {"tables_dir", RF_SET_PATH, AT(tables_dir), 1, RF_PATH_MAX, "tables.d", NULL, START,
     "directory of table definition files"},
};
const uint32_t rf_n_node_settings = sizeof(rf_node_settings) / sizeof(rf_node_settings[0]);

static void place(struct rf_problems *problems, const struct rf_document *document,
                  const char *section, const char *key, const char *text)
{
    const struct rf_tree *map = rf_tree_get(&document->root, section);
    const struct rf_tree *entry = map == NULL ? NULL : rf_tree_get(map, key);
    rf_problem_at(problems, document, entry == NULL ? 1 : entry->line,
                  entry == NULL ? 1 : entry->column, "%s.%s: %s", section, key, text);
}

/* Returns the part of the address from the colon of its port on. ret_any: it stands for all addresses of the
 * machine. */
static const char *port_of(const char *address, bool *ret_any)
{
    *ret_any = strncmp(address, "*:", 2) == 0 || strncmp(address, "0.0.0.0:", 8) == 0 ||
               strncmp(address, "[::]:", 5) == 0;
    const char *colon = strrchr(address, ':');
    return colon == NULL ? "" : colon;
}

/* Sets the addresses that other nodes and clients get, unless the file has them. An address such as 0.0.0.0 is
 * useless to others: the host of the peer address replaces it. */
static void fill_advertise(struct rf_node_config *config)
{
    bool        any = false;
    const char *port = port_of(config->listen.client, &any);
    if (config->advertise.peer[0] == 0) {
        memcpy(config->advertise.peer, config->listen.peer, sizeof(config->advertise.peer));
    }
    const char *colon = strrchr(config->advertise.peer, ':');
    if (config->advertise.client[0] == 0 && any && colon != NULL) {
        snprintf(config->advertise.client, sizeof(config->advertise.client), "%.*s%s",
                 (int)(colon - config->advertise.peer), config->advertise.peer, port);
    } else if (config->advertise.client[0] == 0) {
        memcpy(config->advertise.client, config->listen.client, sizeof(config->advertise.client));
    }
}

/* Clients and peers need different ports. The kernel does not report a collision: sockets are shared between
 * threads, so it would spread connections over both. */
static void check_listen(const struct rf_node_config *config, const struct rf_document *document,
                         struct rf_problems *problems)
{
    bool        any_client = false;
    bool        any_peer = false;
    const char *client = port_of(config->listen.client, &any_client);
    const char *peer = port_of(config->listen.peer, &any_peer);
    bool        same = strcmp(config->listen.client, config->listen.peer) == 0;
    if (client[0] != 0 && strcmp(client, peer) == 0 && (same || any_client || any_peer)) {
        place(problems, document, "listen", "peer", "clients and peers need ports of their own");
    }
    if (any_peer && config->advertise.peer[0] == 0) {
        place(
            problems, document, "listen", "peer",
            "the other nodes cannot dial that; write the address that they reach this one at into "
            "advertise.peer");
    }
}

/* With these addresses a node would wait for its cluster for ever. Call it after fill_advertise. */
static void check_advertised(const struct rf_node_config *config,
                             const struct rf_document *document, struct rf_problems *problems)
{
    const struct rf_addresses *seeds = &config->cluster.seeds;
    bool                       any = false;
    (void)port_of(config->advertise.peer, &any);
    if (any && rf_tree_find(document, "advertise.peer") != NULL) {
        place(problems, document, "advertise", "peer",
              "the other nodes cannot connect to that; write a name or an address of this machine");
    }
    for (uint32_t i = 0; i < seeds->n; i++) {
        if (strcmp(seeds->list[i], config->advertise.client) == 0 &&
            strcmp(seeds->list[i], config->advertise.peer) != 0) {
            char why[3 * RF_ADDRESS_MAX];
            snprintf(why, sizeof(why),
                     "%s is this node's address for clients; a seed is a peer address, such as %s",
                     seeds->list[i], config->advertise.peer);
            place(problems, document, "cluster", "seeds", why);
        }
    }
}

/* Does the file set this key? */
static bool gives(const struct rf_document *document, const char *section, const char *key)
{
    const struct rf_tree *map = rf_tree_get(&document->root, section);
    return map != NULL && rf_tree_get(map, key) != NULL;
}

/* A value that is allowed can be stored, too: replicas must have it on disk before the request times out. */
static void check_largest_value(const struct rf_node_config *config,
                                const struct rf_document *document, struct rf_problems *problems)
{
    char    why[160];
    int64_t needed_ms = config->limits.max_value_bytes * 1000 / VALUE_RATE;
    if (gives(document, "limits", "max_value") && needed_ms > config->limits.request_timeout_ms &&
        config->limits.request_timeout_ms != 0) {
        snprintf(why, sizeof(why),
                 "replicas need up to %llds for such a value; allow it with limits.request_timeout",
                 (long long)(needed_ms + 999) / 1000);
        place(problems, document, "limits", "max_value", why);
    }
    if (gives(document, "limits", "client_memory") && config->limits.client_memory_bytes != 0 &&
        config->limits.client_memory_bytes / 4 * 3 <= config->limits.max_value_bytes) {
        place(problems, document, "limits", "client_memory",
              "must have room for a value of limits.max_value as base64: 4/3 of it, and some more");
    }
}

static void take_place(struct rf_node_config *config, const struct rf_document *document,
                       struct rf_problems *problems)
{
    if (rf_is_quorum_word(config->node.region)) {
        place(problems, document, "node", "region",
              "`local` and `global` are values of replication.quorum; choose another name");
    } else if (config->node.region[0] != 0 &&
               !rf_rack_make(config->node.region, config->node.rack, config->node.place)) {
        place(problems, document, "node", "region",
              "together with node.rack it may have 62 characters");
    }
}

/* Checks values that depend on each other. A value that is wrong by itself is empty here and was reported before. */
static void check_together(const struct rf_node_config *config, const struct rf_document *document,
                           struct rf_problems *problems)
{
    if ((config->storage.partitions & (config->storage.partitions - 1)) != 0) {
        place(problems, document, "storage", "partitions", "must be a power of two");
    }
    const struct rf_tree *auth = rf_tree_get(&document->root, "auth");
    if (auth == NULL || auth->kind == RF_TREE_EMPTY ||
        (auth->kind == RF_TREE_MAP && !gives(document, "auth", "tokens_file"))) {
        rf_problem_at(
            problems, document, auth == NULL ? document->root.line : auth->key_line,
            auth == NULL ? document->root.column : auth->key_column,
            "the key 'auth.tokens_file' is missing; to run without authentication, write `auth: none`");
    }
    bool cert = gives(document, "tls", "client_cert");
    if (cert != gives(document, "tls", "client_key")) {
        place(problems, document, "tls", cert ? "client_cert" : "client_key",
              cert ? "tls.client_key is missing" : "tls.client_cert is missing");
    }
    const struct rf_tree *audit_file = rf_tree_find(document, "audit.file");
    if (config->audit.read.n + config->audit.write.n != 0 &&
        (audit_file == NULL || (audit_file->kind == RF_TREE_SCALAR && audit_file->text[0] == 0))) {
        place(problems, document, "audit", config->audit.read.n != 0 ? "read" : "write",
              "audit.file is missing");
    }
    if (config->audit.keep_files != 0 && config->audit.rotate_bytes == 0) {
        place(problems, document, "audit", "keep_files", "audit.rotate_size is missing");
    }
    check_largest_value(config, document, problems);
    check_listen(config, document, problems);
}

/* Earlier releases took ${NAME} in a path for the name of a folder. A node that has its data there must not start without it. */
static void keep_literal_paths(struct rf_document *document, struct rf_problems *problems)
{
    char base_dir[RF_PATH_MAX + 1];
    rf_schema_base_dir(document, base_dir);
    for (uint32_t i = 0; i < rf_n_node_settings; i++) {
        const struct rf_setting *row = &rf_node_settings[i];
        struct rf_tree *node = (struct rf_tree *)(uintptr_t)rf_tree_find(document, row->path);
        if (row->type == RF_SET_PATH && node != NULL && node->kind == RF_TREE_SCALAR &&
            (strstr(node->text, "${") != NULL || node->text[0] == '~') &&
            rf_schema_path_in_use(base_dir, node->text)) {
            node->verbatim = true;
            rf_warning_at(
                problems, document, node->line, node->column,
                "%s: a directory or file with this literal name exists, so it is used; to use the path that "
                "the name stands for, stop the node and move it there",
                row->path);
        }
    }
}

struct rf_result rf_node_config_read(struct rf_document    *document,
                                     struct rf_node_config *ret_config,
                                     struct rf_problems    *problems)
{
    uint32_t              before = problems->count;
    struct rf_node_config config = {0};
    if (document->root.kind == RF_TREE_MAP) {
        keep_literal_paths(document, problems);
        (void)rf_environment_expand(document, problems);
    }
    bool in_container = document->root.kind == RF_TREE_MAP && rf_in_container();
    if (in_container) {
        rf_container_override(document, problems);
    }
    (void)rf_schema_apply(rf_node_settings, rf_n_node_settings, document, &document->root, &config,
                          problems)
        .rc;
    if (document->whole && document->root.kind == RF_TREE_MAP) {
        check_together(&config, document, problems);
        take_place(&config, document, problems);
        config.given.client_memory = gives(document, "limits", "client_memory");
        config.given.max_value = gives(document, "limits", "max_value");
        config.given.memtable = gives(document, "storage", "memtable");
        config.given.memtable_total = gives(document, "storage", "memtable_total");
        config.given.block_cache = gives(document, "storage", "block_cache");
        config.given.partitions = gives(document, "storage", "partitions");
    }
    fill_advertise(&config);
    if (document->whole && document->root.kind == RF_TREE_MAP) {
        check_advertised(&config, document, problems);
    }
    if (in_container && document->whole) {
        rf_container_finish(&config, document, problems);
    }
    *ret_config = config;
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

struct rf_result rf_node_config_load(const char *path, struct rf_node_config *ret_config,
                                     struct rf_problems *problems)
{
    struct rf_document document;
    uint32_t           before = problems->count;
    (void)rf_tree_load(path, &document, problems).rc;
    (void)rf_node_config_read(&document, ret_config, problems).rc;
    rf_document_free(&document);
    snprintf(ret_config->path, sizeof(ret_config->path), "%s", path);
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

static void lower_budget(int64_t *budget, bool is_given, uint64_t share, int64_t least)
{
    int64_t whole_mib = (int64_t)(share >> 20 << 20);
    int64_t lower = whole_mib > least ? whole_mib : least;
    if (!is_given && lower < *budget) {
        *budget = lower;
    }
}

void rf_node_config_fit(struct rf_node_config *config, uint64_t memory_bytes)
{
    const int64_t mib = 1 << 20;
    /* A compaction holds the largest value four times, and a request and a flush each hold it twice. */
    lower_budget(&config->limits.max_value_bytes, false,
                 memory_bytes / (config->given.max_value ? 8 : 16), mib);
    /* The largest value must fit as base64, or no client could ever write it. */
    lower_budget(&config->limits.client_memory_bytes, config->given.client_memory, memory_bytes / 4,
                 config->limits.max_value_bytes / 2 * 3 + mib);
    lower_budget(&config->storage.memtable_total_bytes, config->given.memtable_total,
                 memory_bytes / 4, 4 * mib);
    lower_budget(&config->storage.memtable_bytes, config->given.memtable, memory_bytes / 16, mib);
    lower_budget(&config->storage.block_cache_bytes, config->given.block_cache, memory_bytes / 16,
                 mib);
}

uint64_t rf_hash_secret_load(const struct rf_node_config *config, struct rf_problems *problems)
{
    uint8_t     bytes[4096];
    char        why[RF_FILE_WHY];
    const char *path = config->cluster.hash_secret_file;
    if (path[0] == 0) {
        return 0;
    }
    FILE *file = rf_file_open(path, RF_FILE_SECRET, why);
    if (file == NULL) {
        rf_problem_of(problems, config->path, "cluster.hash_secret_file", "cannot open %s: %s",
                      path, why);
        return 0;
    }
    size_t n = fread(bytes, 1, sizeof(bytes), file);
    fclose(file);
    if (n < 16) {
        rf_problem_of(problems, config->path, "cluster.hash_secret_file",
                      "%s must hold at least 16 bytes", path);
        return 0;
    }
    return rf_hash64(rf_slice(bytes, n), 1);
}
