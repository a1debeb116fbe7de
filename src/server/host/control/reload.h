/* Changed files are taken over while the server runs: tokens and certificates as soon as they
 * change, limits and log level on SIGHUP or POST config/reload. The control thread reads and
 * checks them. Each shard thread gets a copy of its own, so that requests take no lock. Open
 * connections keep their old settings. */
#ifndef RF_SERVER_HOST_CONTROL_RELOAD_H
#define RF_SERVER_HOST_CONTROL_RELOAD_H

#include "server/host/shard_host.h"

/* What one shard thread takes over. */
struct rf_reload {
    struct rf_task         task;
    struct rf_audit_config audit;
    struct rf_live         live; /* auth NULL: keep the old tokens */
    SSL_CTX               *https, *peer_server, *peer_client;
    uint32_t
        inherited; /* enum rf_tls_part: what these lack, and take from the thread's old contexts */
};

/* Fills `live`, which gets a reference to `auth`; NULL stays NULL. */
void rf_live_init(struct rf_live *live, const struct rf_node_config *config, struct rf_auth *auth);
/* The three contexts of a thread. RF_OK, or RF_CONFIG_INVALID with a sentence. They lack the parts in `ret_contexts->inherited`. Blocks. */
RF_CHECKED struct rf_result rf_contexts_make(const struct rf_node_config *config,
                                             struct rf_reload *ret_contexts, char ret_why[256]);

/* Reads all files again and sends the settings to the shards. A file that is wrong is
 * logged, and holds back no revocation in another file. Appends the members "reloaded", "restart_needed", "problems" and "warnings" to
 * ret_report. True when nothing was wrong. Thread: control. Blocks: reads files. */
bool rf_server_reload(struct rf_server *server, struct rf_thread *control,
                      struct rf_buf *ret_report);

/* Remembers the state of the files that the configuration names. To be called before they are
 * read at the start. Blocks. */
void rf_server_watch_begin(struct rf_server *server);
/* Takes changed certificates, keys and tokens over, when they have not changed since the last call: they may be
 * in the middle of being replaced. The configuration stays the one that was taken over last. To be called every
 * RF_WATCH_MS. Thread: control. Blocks: reads files. */
void rf_server_watch(struct rf_server *server, struct rf_thread *control);
#define RF_WATCH_MS 1000u

/* Certificates end: from so many seconds before, log, status and health warn. */
#define RF_TLS_WARN_S (30 * 86400)
/* Notes when the first of the files ends that are in use from now on. Blocks. */
void rf_note_tls_end(struct rf_server *server, const struct rf_node_config *config);

/* Checks that the node's certificate names this node and is valid now. Adds problems to the
 * list, and returns the faulty parts (enum rf_tls_part). Blocks. */
uint32_t rf_check_certificate(const struct rf_node_config *config, struct rf_problems *problems);

/* Copies the CRL that has just been accepted to the data directory (io/crl_history.h). Logs a failure. Blocks. */
void rf_server_keep_crl(const struct rf_server *server, const struct rf_node_config *config);

#endif
