/* The contents of ca.crt and crl.pem: the certificate authorities (CAs) that a cluster trusts, and their revocation lists. There are
 * several during a CA rotation, and if the operator has appended others. All functions print the reason for a failure.
 * Blocks: only functions that take a directory. */
#ifndef RF_CLI_SETUP_TRUST_H
#define RF_CLI_SETUP_TRUST_H

#include "cli/setup/authority.h"

/* All zero is empty. */
struct rf_trust {
    STACK_OF(X509) * cas; /* the first one belongs to ca.key */
    STACK_OF(X509_CRL) * crls;
};

/* Reads both files of the directory. Call rf_trust_fini whatever the result. */
RF_CHECKED bool rf_trust_load(struct rf_trust *trust, const char *dir);
/* Writes ca.crt, and then crl.pem. */
RF_CHECKED bool rf_trust_save(const struct rf_trust *trust, const char *dir);
void            rf_trust_fini(struct rf_trust *trust);

/* These return a borrowed certificate or list, or NULL. */
X509     *rf_trust_find_ca(const struct rf_trust *trust, const EVP_PKEY *key);
X509_CRL *rf_trust_find_crl(const struct rf_trust *trust, const X509 *ca);
/* Does any list have the certificate's serial number? The issuer is ignored, because a new CA takes over the entries of the old one. */
bool rf_trust_revokes(const struct rf_trust *trust, const X509 *certificate);

/* Adds a CA, or replaces its certificate, and signs its revocation list anew.
 * @param former the list whose entries it takes over, or NULL; @param revoked further certificates for the list */
RF_CHECKED bool rf_trust_update(struct rf_trust *trust, const struct rf_authority *authority,
                                X509_CRL *former, X509 *const *revoked, size_t n);
/* Removes the first CA, and moves `successor` to its place. */
void rf_trust_retire_first(struct rf_trust *trust, const X509 *successor);
/* Removes the lists with this issuer name, except those that one of the CAs has signed. */
void rf_trust_drop_crls(struct rf_trust *trust, const X509_NAME *issuer);

/* Is every CA in the file `part` also in the file `whole`? False if either is unreadable. It prints nothing. Blocks. */
bool rf_trust_is_subset(const char *part, const char *whole);

#endif
