/* The directory that `ringfort init` writes: an authority, and a folder for each node. All functions print why they fail. Blocks: yes. */
#ifndef RF_CLI_SETUP_SITE_H
#define RF_CLI_SETUP_SITE_H

#include "cli/setup/issued.h"
#include "cli/setup/node_file.h"

#define RF_SITE_DAYS 825
#define RF_SITE_DATA_DIR "/var/lib/ringfort"
/* This file exists until `init` has written all others. Its last step renames it to profile.yaml. */
#define RF_SITE_UNFINISHED ".unfinished"

/* cluster.yaml: what the folders of all nodes have in common. */
struct rf_site_settings {
    int64_t             version;
    char                name[64];
    struct rf_addresses seeds;
    char                data_dir[RF_PATH_MAX + 1];
    char                plugins_dir[RF_PATH_MAX + 1]; /* "": that of the package */
    char                san[RF_PATH_MAX + 1];
    int64_t             port, replicas;
    char                replication[RF_PATH_MAX + 1]; /* "": `replicas` says all */
};

struct rf_site {
    const char             *dir;
    struct rf_site_settings settings;
    struct rf_authority     authority;
    struct rf_issued        issued;
    int                     lock_fd;
};

/* NODE=HOST[:PORT][@[REGION/]RACK] */
struct rf_site_node {
    char name[64];
    char host[RF_ADDRESS_MAX - 7]; /* without brackets; room is left for them and a port */
    char rack[64];                 /* "": the default */
    char region[64];               /* the same */
    long port;                     /* for clients; peers use the next one. 0: none was given */
    bool shares_host;
};

/* Makes the authority and the operator's token in a directory that is empty, missing or unfinished. Call rf_site_close whatever the result. */
RF_CHECKED bool rf_site_create(struct rf_site *site, const char *dir,
                               const struct rf_site_settings *settings);
/* Opens such a directory, and keeps other commands out of it. Call rf_site_close whatever the result. */
RF_CHECKED bool rf_site_open(struct rf_site *site, const char *dir);
void            rf_site_close(struct rf_site *site);

/* Can a node or client have this name? @param what for the message */
RF_CHECKED bool rf_site_check_name(const char *what, const char *name);
/* Stricter, since the name is the host of a URI in each certificate. A cluster that exists keeps its name. */
RF_CHECKED bool rf_site_check_new_cluster(const char *name);
/* Can a node be in this region and rack? Either may be "". */
RF_CHECKED bool rf_site_check_place(const char *region, const char *rack);
/* Is it a list of DNS names and IP addresses, separated by commas? */
RF_CHECKED bool rf_site_check_hosts(const char *hosts);
RF_CHECKED bool rf_site_node_parse(const char *word, struct rf_site_node *ret_node);
/* "host:port" or "[host]:port". @param offset 0 for clients, 1 for peers */
void rf_site_node_address(const struct rf_site_node *node, long offset,
                          char ret_address[RF_ADDRESS_MAX + 1]);

/* Makes a token with the role admin, and writes `token` and `tokens.yaml`. @param end what follows the token in its file */
RF_CHECKED bool rf_site_save_token(const char *dir, const char *id, const char *end);
/* The `replication` of a table in one region. @param with_quorums spell them out */
struct rf_path rf_site_replication(uint32_t replicas, bool with_quorums);
/* Writes tables.d/TABLE.yaml. @param policies more lines of the file */
RF_CHECKED bool rf_site_save_table(const char *dir, const char *table, const char *replication,
                                   const char *policies);
/* Sets the name, the region, the rack and the addresses of a node. */
void rf_site_place_node(struct rf_node_file *file, const struct rf_site_node *node);

/* Writes the whole folder of a node. @param san further hosts, or NULL */
RF_CHECKED bool rf_site_add_node(struct rf_site *site, const struct rf_site_node *node,
                                 const char *san, long days);
/* Makes a key and a certificate, records it, and writes both. */
RF_CHECKED bool rf_site_issue(struct rf_site *site, const struct rf_subject *subject, long days);
/* Writes a recorded certificate to its place, whose directory is made if it has gone. */
RF_CHECKED bool rf_site_save_certificate(const struct rf_site               *site,
                                         const struct rf_issued_certificate *one);
/* Where the certificate or key of a node or client lies. @param suffix "crt" or "key" */
struct rf_path rf_site_path(const struct rf_site *site, const struct rf_issued_certificate *one,
                            const char *suffix);
/* May this user write the folder of a node or client? A command asks before it changes anything.
 * @param name NULL: the folders of all nodes */
RF_CHECKED bool rf_site_check_writable(const struct rf_site *site, const char *name);
/* Writes ca.crt and crl.pem to the directory, and to the folders of all nodes that are still there. */
RF_CHECKED bool rf_site_publish(const struct rf_site *site);

#endif
