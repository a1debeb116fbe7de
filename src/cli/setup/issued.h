/* The record of the certificates that a cluster's CA has issued.
 * All functions print the reason for a failure. Blocks: yes. */
#ifndef RF_CLI_SETUP_ISSUED_H
#define RF_CLI_SETUP_ISSUED_H

#include "cli/setup/trust.h"

struct rf_issued_certificate {
    X509 *certificate;
    char  name[65];
    char  role[64]; /* empty for a node's certificate */
    bool  revoked;
    bool  newest; /* this is the newest certificate with its name */
};

struct rf_issued {
    const char                   *dir;
    struct rf_issued_certificate *list; /* oldest first */
    size_t                        n;
};

/* Reads issued/ of the directory, which it borrows. `trust` tells which are revoked. Call rf_issued_fini whatever the result. */
RF_CHECKED bool rf_issued_load(struct rf_issued *issued, const char *dir,
                               const struct rf_trust *trust);
void            rf_issued_fini(struct rf_issued *issued);
/* Records a new certificate, and takes ownership of it even on failure. This invalidates pointers into the list. */
RF_CHECKED bool rf_issued_add(struct rf_issued *issued, X509 *certificate);
/* Returns the newest certificate issued under this name, or NULL if there is none. */
const struct rf_issued_certificate *rf_issued_newest(const struct rf_issued *issued,
                                                     const char             *name);

bool rf_certificate_has_expired(const X509 *certificate);
/* Writes the expiry time of a certificate in RFC 3339 format. */
void rf_certificate_end(const X509 *certificate, char ret_text[32]);
/* Appends the DNS names and IP addresses of a certificate, separated by commas. */
void rf_certificate_hosts(const X509 *certificate, struct rf_buf *hosts);

#endif
