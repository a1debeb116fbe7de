/* Describes certificates and certificate authorities (CAs) to clients and operators. Thread: that of the connection or context. Blocks: no. */
#ifndef RF_IO_TLS_INFO_H
#define RF_IO_TLS_INFO_H

#include "io/tls.h"

#define RF_TLS_NAME_SIZE 65u

/* Writes the common name of a certificate, with '?' for each byte that is not printable ASCII. */
void rf_tls_common_name(const X509 *certificate, char ret_name[RF_TLS_NAME_SIZE]);
/* Returns when a certificate became valid, in milliseconds since the epoch, or 0 if that was earlier. */
uint64_t rf_tls_start_ms(const X509 *certificate);
/* Writes why the certificate that a client has shown in the handshake gave it no role, worded to follow "the certificate". */
void rf_tls_explain_client(const SSL *ssl, const char *cluster, char ret_why[128]);

/* Identifies a CA by the SHA-256 of its public key, which stays the same when its certificate is renewed. */
struct rf_ca_key {
    unsigned char sha256[SHA256_DIGEST_LENGTH];
};

#define RF_CA_ID_SIZE 17u

/* Hashes the public key of a certificate. @param certificate may be NULL, which fails */
bool rf_tls_get_key(const X509 *certificate, struct rf_ca_key *ret_key);
/* Writes the short form of a key, by which the API names a CA. */
void rf_tls_write_ca_id(const struct rf_ca_key *key, char ret_id[RF_CA_ID_SIZE]);

/* A CA that a context trusts. */
struct rf_tls_ca {
    struct rf_ca_key key;
    char             name[RF_TLS_NAME_SIZE];
    bool             signs_own; /* it is the root of the context's own certificate */
    bool             accepts;   /* false: the context checks CRLs, and has none from this CA */
};

/* Lists up to `max` root CAs of a context, and returns their number. It verifies signatures, so it is not for the request path. */
uint32_t rf_tls_list_cas(SSL_CTX *context, struct rf_tls_ca *ret_list, uint32_t max);
/* Finds the root CA of the other side's certificate. False: it has shown none, or none that was verified. */
bool rf_tls_peer_root(const SSL *ssl, struct rf_ca_key *ret_key);

#endif
