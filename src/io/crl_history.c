#include "io/crl_history.h"

#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/file.h"

/* Reads the certificates and CRLs of a PEM file. Returns NULL if it is unreadable, which OpenSSL treats as an empty stack. */
static STACK_OF(X509_INFO) * read_parts(const char *path)
{
    char  why[RF_FILE_WHY];
    FILE *file = rf_file_open(path, RF_FILE_PUBLIC, why);
    if (file == NULL) {
        return NULL;
    }
    STACK_OF(X509_INFO) *parts = PEM_X509_INFO_read(file, NULL, NULL, "");
    fclose(file);
    return parts;
}

/* Returns the key identifier of the CRL's issuer, or NULL if the CRL has none. */
static const ASN1_OCTET_STRING *key_id_of(const X509_CRL *list)
{
    int at = X509_CRL_get_ext_by_NID(list, NID_authority_key_identifier, -1);
    return at < 0 ? NULL : X509_EXTENSION_get_data(X509_CRL_get_ext(list, at));
}

/* Compares the key identifiers as well as the names, because a new CA may have the name of its predecessor. */
static bool have_same_issuer(const X509_CRL *a, const X509_CRL *b)
{
    const ASN1_OCTET_STRING *a_id = key_id_of(a), *b_id = key_id_of(b);
    return X509_NAME_cmp(X509_CRL_get_issuer(a), X509_CRL_get_issuer(b)) == 0 &&
           (a_id == NULL || b_id == NULL || ASN1_OCTET_STRING_cmp(a_id, b_id) == 0);
}

/* Compares two CRLs by their CRL numbers (RFC 5280, 5.2.3) if both have one, and otherwise by their dates. */
static bool is_newer(const X509_CRL *list, const X509_CRL *former)
{
    ASN1_INTEGER *number = X509_CRL_get_ext_d2i(list, NID_crl_number, NULL, NULL);
    ASN1_INTEGER *before = X509_CRL_get_ext_d2i(former, NID_crl_number, NULL, NULL);
    int           order =
        number != NULL && before != NULL
            ? ASN1_INTEGER_cmp(number, before)
            : ASN1_TIME_compare(X509_CRL_get0_lastUpdate(list), X509_CRL_get0_lastUpdate(former));
    ASN1_INTEGER_free(number);
    ASN1_INTEGER_free(before);
    return order > 0;
}

static bool revokes_all_of(X509_CRL *list, X509_CRL *former)
{
    STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(former);
    bool all = true;
    for (int i = 0; all && i < sk_X509_REVOKED_num(entries); i++) {
        const ASN1_INTEGER *serial =
            X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i));
        all = X509_CRL_get0_by_serial(list, NULL, serial) != 0;
    }
    return all;
}

static bool has_issuer(STACK_OF(X509_INFO) * authorities, X509_CRL *list)
{
    bool found = false;
    for (int i = 0; !found && i < sk_X509_INFO_num(authorities); i++) {
        X509 *ca = sk_X509_INFO_value(authorities, i)->x509;
        found = ca != NULL && X509_CRL_verify(list, X509_get0_pubkey(ca)) == 1;
    }
    return found;
}

/* Would `lists` undo a revocation in the `former` CRL? A newer CRL is allowed to, because CAs drop the entries of expired certificates. */
static bool is_rollback(STACK_OF(X509_INFO) * lists, STACK_OF(X509_INFO) * authorities,
                        X509_CRL *former)
{
    bool has_older = false;
    for (int i = 0; i < sk_X509_INFO_num(lists); i++) {
        X509_CRL *list = sk_X509_INFO_value(lists, i)->crl;
        if (list != NULL && have_same_issuer(list, former)) {
            if (is_newer(list, former) || revokes_all_of(list, former)) {
                return false;
            }
            has_older = true;
        }
    }
    return has_older || has_issuer(authorities, former);
}

bool rf_crl_history_check(const char *crl, const char *ca, const char *data_dir, char ret_why[512])
{
    char path[PATH_MAX], issuer[96];
    snprintf(path, sizeof(path), "%s/" RF_CRL_HISTORY_FILE, data_dir);
    STACK_OF(X509_INFO) *kept = read_parts(path);
    STACK_OF(X509_INFO) *lists = read_parts(crl);
    STACK_OF(X509_INFO) *authorities = read_parts(ca);
    bool good = true;
    for (int i = 0; good && i < sk_X509_INFO_num(kept); i++) {
        X509_CRL *former = sk_X509_INFO_value(kept, i)->crl;
        good = former == NULL || sk_X509_REVOKED_num(X509_CRL_get_REVOKED(former)) <= 0 ||
               !is_rollback(lists, authorities, former);
        if (!good) {
            X509_NAME_oneline(X509_CRL_get_issuer(former), issuer, sizeof(issuer));
            snprintf(ret_why, 512,
                     "%.120s is older than the CRL that this node last accepted, and would undo "
                     "revocations by '%s'; install the newest CRL. The node's copy is %.140s",
                     crl, issuer, path);
        }
    }
    sk_X509_INFO_pop_free(kept, X509_INFO_free);
    sk_X509_INFO_pop_free(lists, X509_INFO_free);
    sk_X509_INFO_pop_free(authorities, X509_INFO_free);
    ERR_clear_error();
    return good;
}
