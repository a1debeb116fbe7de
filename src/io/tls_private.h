/* What tls.c shares with tls_check.c. */
#ifndef RF_IO_TLS_PRIVATE_H
#define RF_IO_TLS_PRIVATE_H

#include "base/file.h"
#include "io/tls.h"

/* OpenSSL opens files by their names, so one that it must not open is refused before. */
struct rf_result rf_tls_check_file(const char *what, const char *file, enum rf_file_content content,
                                   char why[256]);
/* Seconds until then; INT64_MAX for a time that cannot be understood or does not exist. */
int64_t rf_tls_seconds_until(const ASN1_TIME *then);
/* A verification callback. The issuer of a node's or client's certificate must have a CRL. The CAs above it are checked if they have one. */
int rf_tls_judge_revocation(int valid, X509_STORE_CTX *store);
/* As rf_tls_identity. */
bool rf_tls_certificate_identity(X509 *certificate, const char *kind, char ret_cluster[64],
                                 char ret_name[64]);

#endif
