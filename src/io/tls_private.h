/* Functions of tls.c that tls_check.c and tls_info.c also use. */
#ifndef RF_IO_TLS_PRIVATE_H
#define RF_IO_TLS_PRIVATE_H

#include "base/file.h"
#include "io/tls_info.h"

/* Checks a file's type and permissions. OpenSSL opens files by name, so an unsafe file must be rejected before OpenSSL gets its path. */
struct rf_result rf_tls_check_file(const char *what, const char *file, enum rf_file_content content,
                                   char why[256]);
/* Returns the seconds until `then`, or INT64_MAX if that time is missing or invalid. */
int64_t rf_tls_seconds_until(const ASN1_TIME *then);
/* OpenSSL verification callback for revocation. The issuer of a node's or client's certificate must have a CRL. Higher CAs are checked only if they
 * have one. */
int rf_tls_judge_revocation(int valid, X509_STORE_CTX *store);
/* Like rf_tls_identity, but takes a certificate instead of a connection. */
bool rf_tls_certificate_identity(X509 *certificate, const char *kind, char ret_cluster[64],
                                 char ret_name[64]);

#endif
