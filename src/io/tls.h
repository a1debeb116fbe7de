/* TLS contexts, and the identity in a peer's certificate. OpenSSL 3. Every call clears the error
 * queue first. Failures come with OpenSSL's reason, because the other side sees only an alert. */
#ifndef RF_IO_TLS_H
#define RF_IO_TLS_H

#include <openssl/ssl.h>

#include "base/buf.h"

enum rf_tls_role {
    RF_TLS_PEER_SERVER,  /* accepts peers: TLS 1.3, a certificate is required */
    RF_TLS_PEER_CLIENT,  /* dials peers: TLS 1.3, shows its certificate, checks the other's chain */
    RF_TLS_HTTPS,        /* serves clients: TLS 1.2 or newer; they may show a certificate */
    RF_TLS_HTTPS_CLIENT, /* the CLI: checks the server's chain and name; cert and key may be NULL */
};

/* A context for one thread. @param ca, cert, key PEM files; a key that is encrypted, or that every user may read,
 * is refused.
 * Returns RF_OK, or RF_CONFIG_INVALID with a sentence. Blocks: reads files. */
RF_CHECKED struct rf_result rf_tls_context(enum rf_tls_role role, const char *ca, const char *cert,
                                           const char *key, SSL_CTX **ret_context,
                                           char ret_why[256]);

/* Clients of this HTTPS context may choose HTTP/2 in the handshake (ALPN). */
void rf_tls_offer_http2(SSL_CTX *context);
/* Returns whether the handshake has chosen HTTP/2. @param ssl NULL: a connection without TLS */
bool rf_tls_is_http2(const SSL *ssl);

/* From now on the context refuses certificates that a list in the file (PEM) revokes, or whose authority one revokes, and, as a list that is not
 * renewed proves nothing any more, all of them once that has expired. RF_OK, or RF_CONFIG_INVALID with a
 * sentence. Blocks: reads the file. */
RF_CHECKED struct rf_result rf_tls_crl(SSL_CTX *context, const char *crl, char ret_why[256]);

/* The parts of a node's TLS files that can be reloaded separately. */
enum rf_tls_part {
    RF_TLS_CA = 1,
    RF_TLS_CRL = 2,
    RF_TLS_IDENTITY = 4, /* its own certificates and keys */
};

/* Copies parts of an older context into a new one that was made without their files. False: no memory.
 * @param parts bits of enum rf_tls_part. Thread: that of the older context. */
RF_CHECKED bool rf_tls_inherit(SSL_CTX *context, SSL_CTX *older, uint32_t parts);

/* Peers speak frames to each other. One that dials may ask for HTTP instead, before the handshake (ALPN); after it, both know
 * whether the connection has HTTP. */
void rf_tls_ask_http(SSL *ssl);
bool rf_tls_is_http(const SSL *ssl);

/* The SAN URI "ringfort://CLUSTER/KIND/NAME" of the other side's certificate. False when it has
 * none of this kind ("node" or "role"). Buffers of 64 bytes. */
bool rf_tls_identity(const SSL *ssl, const char *kind, char ret_cluster[64], char ret_name[64]);
/* The role NAME of a client whose certificate has the SAN URI "ringfort://CLUSTER/role/NAME", and is signed by the context's CA,
 * valid and not revoked. False: it has shown none, or one that proves nothing.
 * @param ret_end_ms when the first certificate of its chain expires, since the epoch */
bool rf_tls_client_role(const SSL *ssl, const char *cluster, char ret_name[64],
                        uint64_t *ret_end_ms);
/* Appends the serial number of the other side's certificate in hex, as `openssl x509 -serial` prints it. It must have shown one. */
void rf_tls_put_serial(const SSL *ssl, struct rf_buf *to);
/* Has the certificate that gave the client its role lost its trust? That is so if the context, which may be newer than the connection,
 * lacks its root CA or an intermediate CA that the client has not sent, or has a CRL that revokes a certificate of its chain.
 * Thread: that of the context. */
bool rf_tls_client_revoked(const SSL *ssl, const SSL_CTX *context);
/* Why an open connection with another node must end: a certificate of its chain has expired, a CRL of the context revokes it,
 * or the context lacks its root CA or an intermediate CA that the node has not sent.
 * A constant; NULL: it may go on. Call it after the handshake. Thread: that of the context. */
const char *rf_tls_peer_fault(const SSL *ssl, const SSL_CTX *context);
/* When the first certificate of the peer's chain expires, by the wall clock. */
uint64_t rf_tls_peer_end_ms(const SSL *ssl);

/* Why the last call failed, from OpenSSL's queue and the certificate check. */
void rf_tls_reason(const SSL *ssl, char ret_why[256]);

/* A BIO that reads from a slice and appends to a buffer: the loop's shared memory. */
struct rf_tls_io {
    const uint8_t *in; /* bytes from the socket not yet read by OpenSSL */
    size_t         in_size;
    struct rf_buf *out; /* bytes for the socket */
};
/* The BIO keeps a pointer to *io. NULL without memory. */
BIO *rf_tls_bio(struct rf_tls_io *io);

#endif
