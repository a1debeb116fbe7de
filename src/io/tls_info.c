#include "io/tls_info.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/hex.h"
#include "io/tls_private.h"

void rf_tls_common_name(const X509 *certificate, char ret_name[RF_TLS_NAME_SIZE])
{
    ret_name[0] = 0;
    (void)X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, ret_name,
                                    RF_TLS_NAME_SIZE);
    for (char *at = ret_name; *at != 0; at++) {
        *at = *at >= ' ' && *at <= '~' ? *at : '?';
    }
}

static void write_time(const ASN1_TIME *time, char ret_text[32])
{
    struct tm parts = {0};
    (void)ASN1_TIME_to_tm(time, &parts);
    strftime(ret_text, 32, "%Y-%m-%dT%H:%M:%SZ", &parts);
}

uint64_t rf_tls_start_ms(const X509 *certificate)
{
    struct tm parts;
    time_t    start_s =
        ASN1_TIME_to_tm(X509_get0_notBefore(certificate), &parts) == 1 ? timegm(&parts) : 0;
    return start_s > 0 ? (uint64_t)start_s * 1000 : 0;
}

void rf_tls_explain_client(const SSL *ssl, const char *cluster, char ret_why[128])
{
    const X509 *certificate = SSL_get0_peer_certificate(ssl);
    long        error = SSL_get_verify_result(ssl);
    char        time[32];
    if (error == X509_V_ERR_CERT_HAS_EXPIRED &&
        rf_tls_seconds_until(X509_get0_notAfter(certificate)) <= 0) {
        write_time(X509_get0_notAfter(certificate), time);
        snprintf(ret_why, 128, "has expired: it was valid until %s", time);
        return;
    }
    switch (error) {
    case X509_V_OK:
        snprintf(ret_why, 128, "names no role: it needs the SAN URI ringfort://%.63s/role/ROLE",
                 cluster);
        break;
    case X509_V_ERR_CERT_HAS_EXPIRED:
        snprintf(ret_why, 128, "is from a CA whose own certificate has expired");
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        snprintf(ret_why, 128, "is not valid yet, by this node's clock");
        break;
    case X509_V_ERR_CERT_REVOKED:
        snprintf(ret_why, 128, "is revoked");
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        snprintf(ret_why, 128, "is from a CA that is not in this node's tls.ca");
        break;
    default:
        snprintf(ret_why, 128, "cannot be verified: %s", X509_verify_cert_error_string(error));
    }
    ERR_clear_error();
}

void rf_tls_write_ca_id(const struct rf_ca_key *key, char ret_id[RF_CA_ID_SIZE])
{
    rf_hex_write(key->sha256, RF_CA_ID_SIZE / 2, ret_id);
}

/* Finds the root CA of the context's own certificate. False: its chain does not lead to one that the context trusts. */
static bool find_own_root(SSL_CTX *context, struct rf_ca_key *ret_key)
{
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    STACK_OF(X509) *sent = NULL;
    SSL_CTX_get0_chain_certs(context, &sent);
    bool found = store != NULL && X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(context),
                                                      SSL_CTX_get0_certificate(context), sent) == 1;
    if (found) {
        X509_VERIFY_PARAM_clear_flags(X509_STORE_CTX_get0_param(store),
                                      X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
        X509_STORE_CTX_set_flags(store, X509_V_FLAG_NO_CHECK_TIME);
        found = X509_verify_cert(store) == 1;
    }
    STACK_OF(X509) *chain = found ? X509_STORE_CTX_get0_chain(store) : NULL;
    found = found && rf_tls_get_key(sk_X509_value(chain, sk_X509_num(chain) - 1), ret_key);
    X509_STORE_CTX_free(store);
    return found;
}

/* Does the store have a CRL from this CA, or no CRLs at all? */
static bool has_needed_crl(STACK_OF(X509_OBJECT) * objects, const X509 *ca)
{
    bool has_any = false;
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509_CRL *list = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        if (list != NULL && X509_CRL_verify(list, X509_get0_pubkey(ca)) == 1) {
            return true;
        }
        has_any = has_any || list != NULL;
    }
    return !has_any;
}

uint32_t rf_tls_list_cas(SSL_CTX *context, struct rf_tls_ca *ret_list, uint32_t max)
{
    struct rf_ca_key own = {0};
    bool             has_own = find_own_root(context, &own);
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    uint32_t n = 0;
    for (int i = 0; i < sk_X509_OBJECT_num(objects) && n < max; i++) {
        X509             *certificate = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));
        struct rf_tls_ca *ca = &ret_list[n];
        if (rf_tls_get_key(certificate, &ca->key) && X509_self_signed(certificate, 0) == 1) {
            rf_tls_common_name(certificate, ca->name);
            ca->signs_own = has_own && memcmp(&own, &ca->key, sizeof(own)) == 0;
            ca->accepts = has_needed_crl(objects, certificate);
            n++;
        }
    }
    ERR_clear_error();
    return n;
}
