#include "io/tls_check.h"

#include <openssl/err.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "io/crl_history.h"
#include "io/pem_check.h"
#include "io/tls_private.h"

static struct rf_result say(char why[512], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static struct rf_result say(char why[512], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(why, 512, format, args);
    va_end(args);
    return rf_result(RF_CONFIG_INVALID);
}

/* Returns the first certificate of the file, or NULL with the reason in `why`. */
static X509 *read_certificate(const char *path, char why[512])
{
    char  reason[RF_FILE_WHY];
    FILE *file = rf_file_open(path, RF_FILE_PUBLIC, reason);
    if (file == NULL) {
        (void)say(why, "cannot open %.400s: %s", path, reason);
        return NULL;
    }
    X509 *certificate = PEM_read_X509(file, NULL, NULL, "");
    if (certificate == NULL) {
        (void)say(why, "%.400s holds no certificate (PEM)", path);
    }
    fclose(file);
    ERR_clear_error();
    return certificate;
}

static struct rf_result check_identity(X509 *certificate, const char *path, const char *cluster,
                                       const char *node, char why[512])
{
    char its_cluster[64];
    char its_name[64];
    if (!rf_tls_certificate_identity(certificate, "node", its_cluster, its_name)) {
        return say(why, "%.250s names no node; it needs the SAN URI ringfort://%.63s/node/%.63s",
                   path, cluster, node);
    }
    if (strcmp(cluster, its_cluster) != 0 || strcmp(node, its_name) != 0) {
        return say(why, "%.200s is for node '%s' of cluster '%s', this is node '%.63s' of '%.63s'",
                   path, its_name, its_cluster, node, cluster);
    }
    return rf_result(RF_OK);
}

int64_t rf_tls_seconds_left(const struct rf_tls_files *files, const char **ret_file)
{
    const char *const paths[] = {files->ca, files->cert, files->crl, files->client_cert};
    const char *const names[] = {"ca", "cert", "crl", "client_cert"};
    char              why[RF_FILE_WHY];
    int64_t           first_s = INT64_MAX;
    *ret_file = "";
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        FILE *file = paths[i][0] == 0 ? NULL : rf_file_open(paths[i], RF_FILE_PUBLIC, why);
        STACK_OF(X509_INFO) *parts = file == NULL ? NULL : PEM_X509_INFO_read(file, NULL, NULL, "");
        /* The CA file is usable until its last certificate expires, because one valid CA is enough. */
        bool    any = i == 0;
        int64_t end_s = any && sk_X509_INFO_num(parts) > 0 ? INT64_MIN : INT64_MAX;
        for (int p = 0; p < sk_X509_INFO_num(parts); p++) {
            const X509_INFO *part = sk_X509_INFO_value(parts, p);
            int64_t          left_s =
                part->x509 != NULL  ? rf_tls_seconds_until(X509_get0_notAfter(part->x509))
                : part->crl != NULL ? rf_tls_seconds_until(X509_CRL_get0_nextUpdate(part->crl))
                                    : INT64_MAX;
            end_s = any == (left_s > end_s) ? left_s : end_s;
        }
        if (end_s < first_s) {
            first_s = end_s;
            *ret_file = names[i];
        }
        sk_X509_INFO_pop_free(parts, X509_INFO_free);
        if (file != NULL) {
            fclose(file);
        }
    }
    ERR_clear_error();
    return first_s;
}

/* Checks that the node's own certificate names this node and has not expired. */
static struct rf_result check_certificate(const char *path, const char *cluster, const char *node,
                                          char why[512])
{
    X509 *certificate = read_certificate(path, why);
    if (certificate == NULL) {
        return rf_result(RF_CONFIG_INVALID);
    }
    struct rf_result result = check_identity(certificate, path, cluster, node, why);
    int64_t          left_s = rf_tls_seconds_until(X509_get0_notAfter(certificate));
    X509_free(certificate);
    RF_TRY(result);
    if (left_s <= 0) {
        return say(why, "%.400s expired %lld days ago; no peer will accept it", path,
                   (long long)(-left_s / 86400));
    }
    return rf_result(RF_OK);
}

/* Can a TLS context be built from these files? Any of the paths may be NULL. */
static bool usable(const char *ca, const char *cert, const char *key, char why[256])
{
    SSL_CTX *context = NULL;
    snprintf(why, 256, "out of memory");
    bool fine = rf_ok(rf_tls_context(RF_TLS_HTTPS, ca, cert, key, &context, why));
    if (fine) {
        SSL_CTX_free(context);
    }
    return fine;
}

/* Verifies the context's own certificate as a peer with the same files would. If the revocation lists make that fail, returns the faulty part (enum
 * rf_tls_part). Otherwise returns 0. */
static uint32_t check_own_chain(SSL_CTX *context, const struct rf_tls_files *files, char why[512])
{
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    STACK_OF(X509) *chain = NULL;
    int  error = X509_V_OK;
    char issuer[128] = "";
    SSL_CTX_get0_chain_certs(context, &chain);
    if (store != NULL && X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(context),
                                             SSL_CTX_get0_certificate(context), chain) == 1) {
        X509_STORE_CTX_set_verify_cb(store, rf_tls_judge_revocation);
        error = X509_verify_cert(store) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(store);
    }
    if (error != X509_V_OK && X509_STORE_CTX_get_current_cert(store) != NULL) {
        X509_NAME_oneline(X509_get_issuer_name(X509_STORE_CTX_get_current_cert(store)), issuer,
                          sizeof(issuer));
    }
    X509_STORE_CTX_free(store);
    ERR_clear_error();
    const char *fault = NULL;
    switch (error) {
    case X509_V_ERR_UNABLE_TO_GET_CRL:
        fault = "is missing; append it to the file";
        break;
    case X509_V_ERR_CERT_REVOKED:
        fault = "revokes the certificate or its CA; the node needs a new one";
        break;
    case X509_V_ERR_CRL_HAS_EXPIRED:
        fault = "has expired; make a new one";
        break;
    case X509_V_ERR_CRL_NOT_YET_VALID:
        fault = "is not valid yet; check the clocks";
        break;
    case X509_V_ERR_CRL_SIGNATURE_FAILURE:
    case X509_V_ERR_KEYUSAGE_NO_CRL_SIGN:
        fault = "is not signed by that CA, or its certificate lacks cRLSign";
        break;
    default:
        return 0;
    }
    (void)say(why, "with %.110s no peer would accept %.110s: the revocation list of '%s' %s",
              files->crl, files->cert, issuer, fault);
    return error == X509_V_ERR_CERT_REVOKED ? RF_TLS_IDENTITY : RF_TLS_CRL;
}

/* Checks the CRL file. Returns the faulty part (enum rf_tls_part), or 0. */
static uint32_t check_crl(const struct rf_tls_files *files, char why[512])
{
    SSL_CTX *context = NULL;
    bool     has_chain =
        rf_ok(rf_tls_context(RF_TLS_PEER_CLIENT, files->ca, files->cert, NULL, &context, why));
    if (!has_chain) { /* the check of the CA or certificate file reports this error */
        context = SSL_CTX_new(TLS_client_method());
    }
    snprintf(why, 512, "out of memory");
    uint32_t faulty = RF_TLS_CRL;
    if (context != NULL && rf_ok(rf_tls_crl(context, files->crl, why))) {
        faulty = has_chain ? check_own_chain(context, files, why) : 0;
    }
    SSL_CTX_free(context);
    return faulty == RF_TLS_CRL || rf_crl_history_check(files->crl, files->ca, files->data_dir, why)
               ? faulty
               : RF_TLS_CRL;
}

uint32_t rf_tls_check_node(const struct rf_tls_files *files, const char *cluster, const char *node,
                           void (*wrong)(void *user, const char *file, const char *why), void *user)
{
    char     why[512];
    uint32_t faulty = 0;
    if (!rf_ok(rf_tls_check_file("cannot use the CA", files->ca, RF_FILE_REVOKING, why)) ||
        !rf_ok(rf_pem_check(files->ca, why)) || !usable(files->ca, NULL, NULL, why)) {
        wrong(user, "ca", why);
        faulty |= RF_TLS_CA;
    }
    if (!rf_ok(check_certificate(files->cert, cluster, node, why))) {
        wrong(user, "cert", why);
        faulty |= RF_TLS_IDENTITY;
    }
    if (usable(NULL, files->cert, NULL, why) && !usable(NULL, files->cert, files->key, why)) {
        wrong(user, "key", why);
        faulty |= RF_TLS_IDENTITY;
    }
    uint32_t by_crl = files->crl[0] == 0 ? 0 : check_crl(files, why);
    if (by_crl != 0) {
        wrong(user, "crl", why);
        faulty |= by_crl;
    }
    if (files->client_cert[0] != 0 && !usable(NULL, files->client_cert, NULL, why)) {
        wrong(user, "client_cert", why);
        faulty |= RF_TLS_IDENTITY;
    } else if (files->client_cert[0] != 0 &&
               !usable(NULL, files->client_cert, files->client_key, why)) {
        wrong(user, "client_key", why);
        faulty |= RF_TLS_IDENTITY;
    }
    return faulty;
}
