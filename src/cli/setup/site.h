/* The "site" directory that `ringfort init` writes: a CA, and a subdirectory for each
 * node. All functions print the reason for a failure. Blocks: yes. */
#ifndef RF_CLI_SETUP_SITE_H
#define RF_CLI_SETUP_SITE_H

#include "cli/setup/issued.h"
#include "cli/setup/node_file.h"

#define RF_SITE_DAYS 825
#define RF_SITE_DATA_DIR "/var/lib/ringfort"
/* This file exists until `init` has written all others. Its last step renames it to profile.yaml. */
#define RF_SITE_UNFINISHED ".unfinished"

/* The contents of cluster.yaml: the settings that all nodes' directories share. */
struct rf_site_settings {
    int64_t             version;
    char                name[64];
    struct rf_addresses seeds;
    char                data_dir[RF_PATH_MAX + 1];
    /* Empty: use the package's plugin directory. */
    char    plugins_dir[RF_PATH_MAX + 1];
    char    san[RF_PATH_MAX + 1];
    int64_t port, replicas;
    /* The `replication` setting for a cluster with regions; empty if `replicas` alone describes it. */
    char replication[RF_PATH_MAX + 1];
};

/* The progress of a CA rotation. The name of the new CA's key file records it, so that each step takes effect with one atomic write. */
enum rf_ca_stage {
    RF_CA_SINGLE,
    RF_CA_PENDING, /* the new CA is in ca.crt, and the old one still issues the certificates */
    RF_CA_ISSUING, /* the new CA issues them, and the old one is still in ca.crt */
};
#define RF_SITE_PENDING_KEY "ca-pending.key"
#define RF_SITE_ISSUING_KEY "ca-issuing.key"

struct rf_site {
    const char             *dir;
    struct rf_site_settings settings;
    struct rf_trust         trust;
    enum rf_ca_stage        stage;
    struct rf_authority     authority; /* the CA that issues certificates */
    /* The other CA of a rotation. The old one has no key if ca.key is lost, and no certificate if the last step was interrupted. */
    struct rf_authority other;
    struct rf_issued    issued;
    int                 lock_fd;
};

/* A node as given on the command line: NODE=HOST[:PORT][@[REGION/]RACK]. */
struct rf_site_node {
    char name[64];
    /* The host, without the brackets of an IPv6 address. Its size leaves room to add brackets and a port within RF_ADDRESS_MAX. */
    char host[RF_ADDRESS_MAX - 7];
    char rack[64];   /* empty for the default rack */
    char region[64]; /* empty for the default region */
    long port;       /* the client port, and peers use the next one; 0: not given */
    bool shares_host;
};

/* Creates the CA and the operator's token in a directory that is empty, missing or unfinished. Call rf_site_close whatever the result. */
RF_CHECKED bool rf_site_create(struct rf_site *site, const char *dir,
                               const struct rf_site_settings *settings);
/* Opens an existing site directory, and locks it against other commands. Call rf_site_close whatever the result. */
RF_CHECKED bool rf_site_open(struct rf_site *site, const char *dir);
/* As rf_site_open, but `authority` has no key if ca.key is lost. */
RF_CHECKED bool rf_site_open_for_rotation(struct rf_site *site, const char *dir);
void            rf_site_close(struct rf_site *site);

/* Checks that the name is valid for a node or a client.
 * @param what describes the name in the error message */
RF_CHECKED bool rf_site_check_name(const char *what, const char *name);
/* Checks the name of a new cluster. This is stricter, because the name is the host of a
 * URI in each certificate. Existing clusters keep their names. */
RF_CHECKED bool rf_site_check_new_cluster(const char *name);
/* Checks the names of a node's region and rack. Either may be empty. */
RF_CHECKED bool rf_site_check_place(const char *region, const char *rack);
/* Checks that `hosts` is a comma-separated list of DNS names and IP addresses. */
RF_CHECKED bool rf_site_check_hosts(const char *hosts);
RF_CHECKED bool rf_site_node_parse(const char *word, struct rf_site_node *ret_node);
/* Writes the node's address as "host:port" or "[host]:port".
 * @param offset 0 for the client port, 1 for the peer port */
void rf_site_node_address(const struct rf_site_node *node, long offset,
                          char ret_address[RF_ADDRESS_MAX + 1]);

/* Makes a token with the role admin, and writes `token` and `tokens.yaml`.
 * @param end the text to write after the token in the file `token`, such as a newline */
RF_CHECKED bool rf_site_save_token(const char *dir, const char *id, const char *end);
/* Returns the `replication` setting of a single-region table, as text.
 * @param with_quorums also write the quorums explicitly */
struct rf_path rf_site_replication(uint32_t replicas, bool with_quorums);
/* Writes tables.d/TABLE.yaml.
 * @param policies additional lines for the file */
RF_CHECKED bool rf_site_save_table(const char *dir, const char *table, const char *replication,
                                   const char *policies);
/* Sets the name, the region, the rack and the addresses of a node. */
void rf_site_place_node(struct rf_node_file *file, const struct rf_site_node *node);

/* Writes the whole directory of a node.
 * @param san additional hosts for its certificate, or NULL */
RF_CHECKED bool rf_site_add_node(struct rf_site *site, const struct rf_site_node *node,
                                 const char *san, long days);
/* Creates a key and a certificate, records the certificate in issued/, and writes both files. */
RF_CHECKED bool rf_site_issue(struct rf_site *site, const struct rf_subject *subject, long days);
/* Signs a recorded certificate anew, records the result, and writes it. This invalidates pointers into the record.
 * @param days 0 keeps its expiry */
RF_CHECKED bool rf_site_renew(struct rf_site *site, const struct rf_issued_certificate *one,
                              long days);
/* Writes a recorded certificate to its usual path, and recreates the directory if it is missing. */
RF_CHECKED bool rf_site_save_certificate(const struct rf_site               *site,
                                         const struct rf_issued_certificate *one);
/* Returns the path of the certificate or key of a node or client.
 * @param suffix "crt" or "key" */
struct rf_path rf_site_path(const struct rf_site *site, const struct rf_issued_certificate *one,
                            const char *suffix);
/* Checks that this user may write the directory of a node or client. Commands call it before they change anything.
 * @param name NULL checks the directories of all nodes */
RF_CHECKED bool rf_site_check_writable(const struct rf_site *site, const char *name);
/* Signs the revocation lists anew, with these certificates added, and calls rf_site_publish. Both CAs of a rotation list the same
 * certificates, so that no revocation is forgotten when the old CA is removed. */
RF_CHECKED bool rf_site_update_trust(struct rf_site *site, X509 *const *revoked, size_t n);
/* Writes ca.crt and crl.pem to the site directory, and to every node directory that still exists. */
RF_CHECKED bool rf_site_publish(const struct rf_site *site);

#endif
