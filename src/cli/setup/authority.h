/* A certificate authority (CA), with ECDSA P-256 keys. All functions print the reason for a failure.
 * Thread: any. Blocks: only functions that take a path. */
#ifndef RF_CLI_SETUP_AUTHORITY_H
#define RF_CLI_SETUP_AUTHORITY_H

#include <openssl/x509v3.h>

#include "cli/command/save.h"

#define RF_AUTHORITY_DAYS 3650

struct rf_authority {
    X509     *certificate;
    EVP_PKEY *key;
};

/* The subject of a new certificate. */
struct rf_subject {
    const char *cluster;
    const char *kind;     /* "node" or "role" */
    const char *identity; /* the name of the node, or the role */
    const char *name;     /* the common name */
    const char *hosts;    /* DNS names and IP addresses, separated by commas; may be empty */
};

/* Is the host an IP address, and not a DNS name? */
bool rf_is_ip_address(const char *host);

/* Makes a key and a certificate. Call rf_authority_fini whatever the result. */
RF_CHECKED bool rf_authority_make(struct rf_authority *authority, const char *common_name);
/* Makes a key and a certificate, and writes them to ca.key and ca.crt in the directory. Call rf_authority_fini whatever the result. */
RF_CHECKED bool rf_authority_create(struct rf_authority *authority, const char *dir,
                                    const char *common_name);
/* Loads ca.key and ca.crt from the directory. Call rf_authority_fini whatever the result. */
RF_CHECKED bool rf_authority_load(struct rf_authority *authority, const char *dir);
void            rf_authority_fini(struct rf_authority *authority);

/* Creates a key, and a certificate for it that expires after `days`, or with the CA if
 * that is earlier. The caller frees both. Returns NULL on failure. */
X509 *rf_authority_issue(const struct rf_authority *authority, const struct rf_subject *subject,
                         long days, EVP_PKEY **ret_key);
/* Returns a certificate with the same key and names as `former`, and a new validity period. `former` may be the CA's own,
 * or from another CA. Returns NULL on failure. @param days 0 keeps its expiry */
X509 *rf_authority_renew(const struct rf_authority *authority, const X509 *former, long days);
bool  rf_authority_has_signed(const struct rf_authority *authority, X509 *certificate);
/* Returns a revocation list with all entries of `former`, which may be NULL, and these
 * certificates. It is valid as long as the CA. Returns NULL on failure. */
X509_CRL *rf_authority_revoke(const struct rf_authority *authority, X509_CRL *former,
                              X509 *const *revoked, size_t n);

/* These load a certificate or a private key from a PEM file. Returns NULL on failure. */
X509           *rf_certificate_load(const char *path);
EVP_PKEY       *rf_key_load(const char *path);
RF_CHECKED bool rf_certificate_save(struct rf_path path, const X509 *certificate);
RF_CHECKED bool rf_key_save(struct rf_path path, const EVP_PKEY *key);
RF_CHECKED bool rf_certificates_save(struct rf_path path, const STACK_OF(X509) * certificates);
RF_CHECKED bool rf_crls_save(struct rf_path path, const STACK_OF(X509_CRL) * lists);

#endif
