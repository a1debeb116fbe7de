/* Checks of a node's TLS files, before they are used. */
#ifndef RF_IO_TLS_CHECK_H
#define RF_IO_TLS_CHECK_H

#include "io/tls.h"

/* A node's files (PEM). crl: "" without one; client_cert and client_key: "" when the others serve HTTPS,
 * too. data_dir has the node's copy of the last CRL that it accepted (io/crl_history.h). */
struct rf_tls_files {
    const char *ca, *cert, *key, *crl, *client_cert, *client_key, *data_dir;
};
/* Checks that a node can use these files: a CA, a certificate that names the node and is valid
 * now, the key that belongs to it, and revocation lists with which peers accept it and which undo no revocation. Calls `wrong`
 * for each file that is not usable, with its member's name and a sentence. Returns the parts that must not be used (enum rf_tls_part).
 * Blocks: reads files. */
uint32_t rf_tls_check_node(const struct rf_tls_files *files, const char *cluster, const char *node,
                           void (*wrong)(void *user, const char *file, const char *why),
                           void *user);
/* The seconds until the first certificate or list of revoked ones in these files ends: below 0 when it has ended,
 * INT64_MAX when none ends. The name of its file's member goes to ret_file: a constant, "" without one. Files that
 * cannot be read are left out. Blocks: reads files. */
int64_t rf_tls_seconds_left(const struct rf_tls_files *files, const char **ret_file);

#endif
