#include "cli/setup/trust.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/file.h"
#include "cli/term/output.h"

/* Adds the certificates and lists of a PEM file. */
static bool read_file(struct rf_trust *trust, const char *path, char ret_why[RF_FILE_WHY])
{
    FILE *file = rf_file_open(path, RF_FILE_PUBLIC, ret_why);
    if (file == NULL) {
        return false;
    }
    STACK_OF(X509_INFO) *parts = PEM_X509_INFO_read(file, NULL, NULL, "");
    bool good = parts != NULL &&
                (trust->cas != NULL || (trust->cas = sk_X509_new_null()) != NULL) &&
                (trust->crls != NULL || (trust->crls = sk_X509_CRL_new_null()) != NULL);
    fclose(file);
    for (int i = 0; good && i < sk_X509_INFO_num(parts); i++) {
        X509_INFO *part = sk_X509_INFO_value(parts, i);
        if (part->x509 != NULL && sk_X509_push(trust->cas, part->x509) > 0) {
            part->x509 = NULL;
        }
        if (part->crl != NULL && sk_X509_CRL_push(trust->crls, part->crl) > 0) {
            part->crl = NULL;
        }
        good = part->x509 == NULL && part->crl == NULL;
    }
    sk_X509_INFO_pop_free(parts, X509_INFO_free);
    snprintf(ret_why, RF_FILE_WHY, "it is not in PEM form");
    return good;
}

static bool load_file(struct rf_trust *trust, struct rf_path path)
{
    char why[RF_FILE_WHY];
    bool good = read_file(trust, path.text, why);
    if (!good) {
        rf_notice("cannot read %s: %s", path.text, why);
    }
    return good;
}

bool rf_trust_load(struct rf_trust *trust, const char *dir)
{
    *trust = (struct rf_trust){0};
    if (!load_file(trust, rf_path("%s/ca.crt", dir))) {
        return false;
    }
    if (sk_X509_num(trust->cas) == 0) {
        rf_notice("%s/ca.crt has no certificate in PEM form", dir);
        return false;
    }
    return load_file(trust, rf_path("%s/crl.pem", dir));
}

bool rf_trust_save(const struct rf_trust *trust, const char *dir)
{
    return rf_certificates_save(rf_path("%s/ca.crt", dir), trust->cas) &&
           rf_crls_save(rf_path("%s/crl.pem", dir), trust->crls);
}

void rf_trust_fini(struct rf_trust *trust)
{
    sk_X509_pop_free(trust->cas, X509_free);
    sk_X509_CRL_pop_free(trust->crls, X509_CRL_free);
    *trust = (struct rf_trust){0};
}

/* These return an index, or -1. */
static int locate_ca(const struct rf_trust *trust, const EVP_PKEY *key)
{
    for (int i = 0; i < sk_X509_num(trust->cas); i++) {
        if (EVP_PKEY_eq(X509_get0_pubkey(sk_X509_value(trust->cas, i)), key) == 1) {
            return i;
        }
    }
    return -1;
}

static int locate_crl(const struct rf_trust *trust, const X509 *ca)
{
    for (int i = 0; i < sk_X509_CRL_num(trust->crls); i++) {
        if (X509_CRL_verify(sk_X509_CRL_value(trust->crls, i), X509_get0_pubkey(ca)) == 1) {
            return i;
        }
        ERR_clear_error();
    }
    return -1;
}

X509 *rf_trust_find_ca(const struct rf_trust *trust, const EVP_PKEY *key)
{
    int at = locate_ca(trust, key);
    return at < 0 ? NULL : sk_X509_value(trust->cas, at);
}

X509_CRL *rf_trust_find_crl(const struct rf_trust *trust, const X509 *ca)
{
    int at = locate_crl(trust, ca);
    return at < 0 ? NULL : sk_X509_CRL_value(trust->crls, at);
}

bool rf_trust_revokes(const struct rf_trust *trust, const X509 *certificate)
{
    for (int i = 0; i < sk_X509_CRL_num(trust->crls); i++) {
        if (X509_CRL_get0_by_serial(sk_X509_CRL_value(trust->crls, i), NULL,
                                    X509_get0_serialNumber(certificate)) == 1) {
            return true;
        }
    }
    return false;
}

bool rf_trust_update(struct rf_trust *trust, const struct rf_authority *authority, X509_CRL *former,
                     X509 *const *revoked, size_t n)
{
    X509_CRL *list = rf_authority_revoke(authority, former, revoked, n);
    if (list == NULL) {
        return false;
    }
    trust->cas = trust->cas != NULL ? trust->cas : sk_X509_new_null();
    trust->crls = trust->crls != NULL ? trust->crls : sk_X509_CRL_new_null();
    if (trust->cas == NULL || trust->crls == NULL || sk_X509_reserve(trust->cas, 1) != 1 ||
        sk_X509_CRL_reserve(trust->crls, 1) != 1 || X509_up_ref(authority->certificate) != 1) {
        rf_notice("there is not enough memory");
        X509_CRL_free(list);
        return false;
    }
    /* At the index -1, nothing is deleted, and the new element is appended. */
    int at = locate_ca(trust, authority->key);
    X509_free(sk_X509_delete(trust->cas, at));
    (void)sk_X509_insert(trust->cas, authority->certificate, at);
    at = locate_crl(trust, authority->certificate);
    X509_CRL_free(sk_X509_CRL_delete(trust->crls, at));
    (void)sk_X509_CRL_insert(trust->crls, list, at);
    return true;
}

void rf_trust_retire_first(struct rf_trust *trust, const X509 *successor)
{
    X509 *retired = sk_X509_value(trust->cas, 0);
    (void)sk_X509_set(trust->cas, 0,
                      sk_X509_delete(trust->cas, locate_ca(trust, X509_get0_pubkey(successor))));
    for (int at = 0; (at = locate_ca(trust, X509_get0_pubkey(retired))) >=
                     0;) { /* earlier certificates of the same key */
        X509_free(sk_X509_delete(trust->cas, at));
    }
    X509_free(retired);
}

void rf_trust_drop_crls(struct rf_trust *trust, const X509_NAME *issuer)
{
    for (int i = sk_X509_CRL_num(trust->crls); i-- > 0;) {
        X509_CRL *list = sk_X509_CRL_value(trust->crls, i);
        bool      is_kept = X509_NAME_cmp(X509_CRL_get_issuer(list), issuer) != 0;
        for (int c = 0; !is_kept && c < sk_X509_num(trust->cas); c++) {
            is_kept = X509_CRL_verify(list, X509_get0_pubkey(sk_X509_value(trust->cas, c))) == 1;
        }
        if (!is_kept) {
            X509_CRL_free(sk_X509_CRL_delete(trust->crls, i));
        }
    }
    ERR_clear_error();
}

bool rf_trust_is_subset(const char *part, const char *whole)
{
    struct rf_trust some = {0}, all = {0};
    char            why[RF_FILE_WHY];
    bool            is_subset =
        read_file(&some, part, why) && read_file(&all, whole, why) && sk_X509_num(some.cas) > 0;
    for (int i = 0; is_subset && i < sk_X509_num(some.cas); i++) {
        is_subset = locate_ca(&all, X509_get0_pubkey(sk_X509_value(some.cas, i))) >= 0;
    }
    rf_trust_fini(&some);
    rf_trust_fini(&all);
    ERR_clear_error();
    return is_subset;
}
