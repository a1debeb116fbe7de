#include "io/tls.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/buf.h"
#include "base/file.h"
#include "io/pem_check.h"
#include "io/tls_private.h"

/* ---- Contexts ----------------------------------------------------------------------------- */

void rf_tls_reason(const SSL *ssl, char ret_why[256])
{
    unsigned long error = ERR_peek_last_error();
    long          verify = ssl == NULL ? X509_V_OK : SSL_get_verify_result(ssl);
    const char   *reason = error == 0 ? NULL : ERR_reason_error_string(error);
    snprintf(ret_why, 256, "%s%s%s",
             reason == NULL ? "the other side closed the connection" : reason,
             verify == X509_V_OK ? "" : ": ",
             verify == X509_V_OK ? "" : X509_verify_cert_error_string(verify));
}

static struct rf_result refuse(const char *what, const char *file, char why[256])
{
    char reason[256];
    rf_tls_reason(NULL, reason);
    snprintf(why, 256, "%.40s %.120s: %.80s", what, file, reason);
    return rf_result(RF_CONFIG_INVALID);
}

struct rf_result rf_tls_check_file(const char *what, const char *file, enum rf_file_content content,
                                   char why[256])
{
    char reason[RF_FILE_WHY];
    if (!rf_file_check(file, content, reason)) {
        snprintf(why, 256, "%.40s %.110s: %s", what, file, reason);
        return rf_result(RF_CONFIG_INVALID);
    }
    return rf_result(RF_OK);
}

/* OpenSSL's own callback would ask at the terminal, and wait. */
static int refuse_passphrase(char *to, int size, int writing, void *user)
{
    bool *encrypted = user; /* NULL: for certificates, which nobody encrypts */
    (void)to;
    (void)size;
    (void)writing;
    if (encrypted != NULL) {
        *encrypted = true;
    }
    return -1;
}

static struct rf_result load_key(SSL_CTX *context, const char *key, char why[256])
{
    static const char what[] = "cannot use the private key";
    bool              encrypted = false;
    RF_TRY(rf_tls_check_file(what, key, RF_FILE_SECRET, why));
    SSL_CTX_set_default_passwd_cb_userdata(context, &encrypted);
    bool loaded = SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) == 1;
    SSL_CTX_set_default_passwd_cb_userdata(context, NULL);
    if (encrypted) {
        snprintf(why, 256,
                 "%s %.120s: it is encrypted; `openssl pkey` writes it without a passphrase", what,
                 key);
        return rf_result(RF_CONFIG_INVALID);
    }
    return loaded ? rf_result(RF_OK) : refuse(what, key, why);
}

static struct rf_result load_files(SSL_CTX *context, const char *ca, const char *cert,
                                   const char *key, char why[256])
{
    static const char ca_fault[] = "cannot use the CA";
    static const char cert_fault[] = "cannot use the certificate";
    SSL_CTX_set_default_passwd_cb(context, refuse_passphrase);
    if (ca != NULL) {
        RF_TRY(rf_tls_check_file(ca_fault, ca, RF_FILE_PUBLIC, why));
        if (SSL_CTX_load_verify_locations(context, ca, NULL) != 1) {
            return refuse(ca_fault, ca, why);
        }
    }
    if (cert != NULL) {
        RF_TRY(rf_tls_check_file(cert_fault, cert, RF_FILE_PUBLIC, why));
        if (SSL_CTX_use_certificate_chain_file(context, cert) != 1) {
            return refuse(cert_fault, cert, why);
        }
    }
    if (key != NULL) {
        RF_TRY(load_key(context, key, why));
        if (SSL_CTX_check_private_key(context) != 1) {
            return refuse("the key does not belong to the certificate", cert, why);
        }
    }
    return rf_result(RF_OK);
}

/* Protocols above TLS, in the order of our preference, as ALPN has them (RFC 7301). */
static const char http_versions[] = "\x02h2\x08http/1.1";
static const char http1_only[] = "\x08http/1.1";

/* Without a protocol that both sides know, clients get HTTP/1.1, and peers get frames. */
static int choose_protocol(SSL *ssl, const unsigned char **ret_name, unsigned char *ret_size,
                           const unsigned char *offered, unsigned int size, void *user)
{
    const char    *ours = user;
    unsigned char *name = NULL;
    (void)ssl;
    if (SSL_select_next_proto(&name, ret_size, (const unsigned char *)ours, (unsigned)strlen(ours),
                              offered, size) != OPENSSL_NPN_NEGOTIATED) {
        return SSL_TLSEXT_ERR_NOACK;
    }
    *ret_name = name;
    return SSL_TLSEXT_ERR_OK;
}

static bool is_protocol(const SSL *ssl, const char *wanted)
{
    const unsigned char *name = NULL;
    unsigned int         size = 0;
    if (ssl != NULL) {
        SSL_get0_alpn_selected(ssl, &name, &size);
    }
    return size == strlen(wanted) && memcmp(name, wanted, size) == 0;
}

void rf_tls_offer_http2(SSL_CTX *context)
{
    SSL_CTX_set_alpn_select_cb(context, choose_protocol, (void *)(uintptr_t)http_versions);
}

bool rf_tls_is_http2(const SSL *ssl)
{
    return is_protocol(ssl, "h2");
}

void rf_tls_ask_http(SSL *ssl)
{
    /* Without memory it is not asked, and rf_tls_is_http will say so. */
    (void)SSL_set_alpn_protos(ssl, (const unsigned char *)http1_only, sizeof(http1_only) - 1);
}

bool rf_tls_is_http(const SSL *ssl)
{
    return is_protocol(ssl, "http/1.1");
}

int64_t rf_tls_seconds_until(const ASN1_TIME *then)
{
    int days = 0;
    int seconds = 0;
    if (then == NULL || ASN1_TIME_diff(&days, &seconds, NULL, then) != 1) {
        return INT64_MAX;
    }
    return (int64_t)days * 86400 + seconds;
}

static int64_t earlier(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* Does any CRL of its issuer revoke the current certificate? OpenSSL consults only one of them, which with equal dates may be the older. */
static bool is_on_any_crl(X509_STORE_CTX *store)
{
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
    X509 *certificate = X509_STORE_CTX_get_current_cert(store);
    X509 *issuer = sk_X509_value(chain, X509_STORE_CTX_get_error_depth(store) + 1);
    STACK_OF(X509_CRL) *lists =
        issuer == NULL ? NULL : X509_STORE_CTX_get1_crls(store, X509_get_issuer_name(certificate));
    bool found = false;
    for (int i = 0; i < sk_X509_CRL_num(lists) && !found; i++) {
        X509_CRL *list = sk_X509_CRL_value(lists, i);
        found = X509_CRL_get0_by_cert(list, NULL, certificate) == 1 &&
                X509_CRL_verify(list, X509_get0_pubkey(issuer)) == 1;
    }
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
    return found;
}

int rf_tls_judge_revocation(int valid, X509_STORE_CTX *store)
{
    if (valid == 1 && is_on_any_crl(store)) {
        X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REVOKED);
        return 0;
    }
    if (valid == 0 && X509_STORE_CTX_get_error(store) == X509_V_ERR_UNABLE_TO_GET_CRL &&
        X509_STORE_CTX_get_error_depth(store) > 0) {
        X509_STORE_CTX_set_error(store, X509_V_OK);
        return 1;
    }
    return valid;
}

bool rf_tls_get_key(const X509 *certificate, struct rf_ca_key *ret_key)
{
    return certificate != NULL &&
           X509_pubkey_digest(certificate, EVP_sha256(), ret_key->sha256, NULL) == 1;
}

static const X509 *root_of(const STACK_OF(X509) * chain)
{
    return sk_X509_value(chain, sk_X509_num(chain) - 1);
}

/* How many certificates of a verified chain, counted from its leaf, the other side has sent itself. The rest depend on the CA file. */
static int count_sent(const STACK_OF(X509) * chain, const STACK_OF(X509) * sent)
{
    int n = 1;
    for (bool found = true; found && n + 1 < sk_X509_num(chain); n += found) {
        found = false;
        for (int i = 0; i < sk_X509_num(sent) && !found; i++) {
            found = EVP_PKEY_eq(X509_get0_pubkey(sk_X509_value(sent, i)),
                                X509_get0_pubkey(sk_X509_value(chain, n))) == 1;
        }
    }
    return n;
}

/* A resumed session is not verified again. So its ticket, which the server encrypts, says for how long the verification holds.
 * The intermediate authorities follow in DER, because a later list may revoke them. */
struct validity {
    int64_t          chain_end_s;  /* since the epoch: the first certificate of the chain expires */
    int64_t          ticket_end_s; /* that, or an earlier end of a revocation list */
    struct rf_ca_key root;         /* a later CA file may lack it */
    int64_t          n_sent;       /* from count_sent */
};

#define FAR_S (INT64_C(1) << 40)

static struct validity validity_of(X509_STORE_CTX *store)
{
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
    int64_t chain_s = FAR_S;
    int64_t lists_s = FAR_S;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        X509 *certificate = sk_X509_value(chain, i);
        STACK_OF(X509_CRL) *lists =
            X509_STORE_CTX_get1_crls(store, X509_get_issuer_name(certificate));
        chain_s = earlier(chain_s, rf_tls_seconds_until(X509_get0_notAfter(certificate)));
        for (int l = 0; l < sk_X509_CRL_num(lists); l++) {
            lists_s = earlier(lists_s, rf_tls_seconds_until(
                                           X509_CRL_get0_nextUpdate(sk_X509_CRL_value(lists, l))));
        }
        sk_X509_CRL_pop_free(lists, X509_CRL_free);
    }
    int64_t now_s = time(NULL);
    return (struct validity){.chain_end_s = now_s + chain_s,
                             .ticket_end_s = now_s + earlier(chain_s, lists_s)};
}

/* False: the session has no verified certificate. */
static bool get_validity(SSL_SESSION *session, struct validity *ret_validity)
{
    void  *data = NULL;
    size_t size = 0;
    if (session == NULL || SSL_SESSION_get0_ticket_appdata(session, &data, &size) != 1 ||
        size < sizeof(*ret_validity)) {
        return false;
    }
    memcpy(ret_validity, data, sizeof(*ret_validity));
    return true;
}

/* Without memory nothing is noted, and the certificate gives no role. */
static void note_verified(SSL_SESSION *session, X509_STORE_CTX *store)
{
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
    struct validity validity = validity_of(store);
    struct rf_buf   note = {0};
    bool            whole = rf_tls_get_key(root_of(chain), &validity.root);
    validity.n_sent = count_sent(chain, X509_STORE_CTX_get0_untrusted(store));
    rf_buf_append(&note, &validity, sizeof(validity));
    for (int i = 1; i + 1 < sk_X509_num(chain) && whole; i++) {
        unsigned char *der = NULL;
        int            size = i2d_X509(sk_X509_value(chain, i), &der);
        whole = size > 0;
        if (whole) {
            rf_buf_append(&note, der, (size_t)size);
        }
        OPENSSL_free(der);
    }
    if (whole && !note.failed) {
        (void)SSL_SESSION_set1_ticket_appdata(session, note.data, note.size);
    }
    rf_buf_fini(&note);
}

/* A client may show whatever certificate it has, and prove who it is in another way: the handshake always goes on.
 * rf_tls_client_role looks at the outcome. */
static int verify_client(X509_STORE_CTX *store, void *user)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    (void)user;
    if (X509_verify_cert(store) == 1) {
        note_verified(SSL_get_session(ssl), store);
    }
    ERR_clear_error();
    return 1;
}

/* A session with a client certificate is resumed only while that is valid. Else there is a full handshake. */
static SSL_TICKET_RETURN judge_ticket(SSL *ssl, SSL_SESSION *session, const unsigned char *key_name,
                                      size_t key_name_size, SSL_TICKET_STATUS status, void *user)
{
    struct validity validity;
    (void)ssl, (void)key_name, (void)key_name_size, (void)user;
    if ((status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) ||
        (SSL_SESSION_get0_peer(session) != NULL &&
         (!get_validity(session, &validity) || validity.ticket_end_s <= time(NULL)))) {
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    }
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

#define KEY_GROUPS "X25519:P-256"
#define ALL_GROUPS                                                                                 \
    KEY_GROUPS ":P-384:P-521" /* TLS 1.2 also takes the curves of certificates from this list */

/* Gives the longer list only to clients without TLS 1.3: with it, an idle connection keeps about 3.5 KiB more resident. */
static int choose_groups(SSL *ssl, int *ret_alert, void *user)
{
    const unsigned char *versions = NULL;
    size_t               size = 0;
    (void)user;
    if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_supported_versions, &versions, &size) == 1) {
        for (size_t at = 1; at + 1 < size; at += 2) { /* behind a byte with the length */
            if ((versions[at] << 8 | versions[at + 1]) == TLS1_3_VERSION) {
                return SSL_CLIENT_HELLO_SUCCESS;
            }
        }
    }
    *ret_alert = SSL_AD_INTERNAL_ERROR;
    return SSL_set1_groups_list(ssl, ALL_GROUPS) == 1 ? SSL_CLIENT_HELLO_SUCCESS
                                                      : SSL_CLIENT_HELLO_ERROR;
}

static void set_options(SSL_CTX *context, enum rf_tls_role role)
{
    bool peer = role == RF_TLS_PEER_SERVER || role == RF_TLS_PEER_CLIENT;
    SSL_CTX_set_min_proto_version(context, peer ? TLS1_3_VERSION : TLS1_2_VERSION);
    /* Not SSL_MODE_RELEASE_BUFFERS: it allocates and frees 34 KiB with every record. Connections give their
     * buffers back when they idle (rf_conn_trim). */
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                     SSL_OP_CIPHER_SERVER_PREFERENCE |
                                     SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_read_ahead(context, 1);
    /* OpenSSL's three suites of TLS 1.3, with the cheapest one first. AES-128 is as strong as the key exchange, X25519. */
    SSL_CTX_set_ciphersuites(
        context, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256");
    SSL_CTX_set1_groups_list(context, peer || role == RF_TLS_HTTPS ? KEY_GROUPS : ALL_GROUPS);
    if (role == RF_TLS_PEER_SERVER) {
        SSL_CTX_set_alpn_select_cb(context, choose_protocol, (void *)(uintptr_t)http1_only);
        SSL_CTX_set_num_tickets(context, 0); /* links live long: nothing to resume */
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                           rf_tls_judge_revocation);
    } else if (role == RF_TLS_HTTPS) {
        SSL_CTX_set_client_hello_cb(context, choose_groups, NULL);
        SSL_CTX_set_num_tickets(context, 1);
        SSL_CTX_set_session_id_context(context, (const unsigned char *)"ringfort", 8);
        SSL_CTX_set_session_cache_mode(
            context, SSL_SESS_CACHE_OFF); /* judge_ticket would not see those sessions */
        SSL_CTX_set_session_ticket_cb(context, NULL, judge_ticket, NULL);
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, rf_tls_judge_revocation);
        SSL_CTX_set_cert_verify_callback(context, verify_client, NULL);
        SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN); /* clients have the CA */
    } else {
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, rf_tls_judge_revocation);
    }
}

/* For a certificate that comes without a chain, OpenSSL builds and verifies one in every handshake, and sends the root along. The peer
 * has the root, and would decode and keep a copy for each link. If no chain can be built now, OpenSSL goes on that way. */
static void build_chain_once(SSL_CTX *context)
{
    STACK_OF(X509) *given = NULL;
    SSL_CTX_get0_chain_certs(context, &given);
    if (given == NULL && SSL_CTX_build_cert_chain(context, SSL_BUILD_CHAIN_FLAG_NO_ROOT) == 1) {
        SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
    }
    ERR_clear_error();
}

struct rf_result rf_tls_context(enum rf_tls_role role, const char *ca, const char *cert,
                                const char *key, SSL_CTX **ret_context, char ret_why[256])
{
    ERR_clear_error();
    bool     server = role == RF_TLS_PEER_SERVER || role == RF_TLS_HTTPS;
    SSL_CTX *context = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
    if (context == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    set_options(context, role);
    struct rf_result loaded = load_files(context, ca, cert, key, ret_why);
    if (!rf_ok(loaded)) {
        SSL_CTX_free(context);
        return loaded;
    }
    if (role == RF_TLS_HTTPS && ca != NULL) { /* browsers then offer only certificates of this CA */
        SSL_CTX_set_client_CA_list(context, SSL_load_client_CA_file(ca));
    }
    if (role == RF_TLS_PEER_SERVER || role == RF_TLS_PEER_CLIENT) {
        build_chain_once(context);
    }
    *ret_context = context;
    return rf_result(RF_OK);
}

#define CHECK_CRLS (X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL)

struct rf_result rf_tls_crl(SSL_CTX *context, const char *crl, char ret_why[256])
{
    static const char what[] = "cannot use the revocation list";
    ERR_clear_error();
    RF_TRY(rf_tls_check_file(what, crl, RF_FILE_REVOKING, ret_why));
    RF_TRY(rf_pem_check(crl, ret_why));
    X509_STORE  *store = SSL_CTX_get_cert_store(context);
    X509_LOOKUP *lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file());
    if (lookup == NULL || X509_load_crl_file(lookup, crl, X509_FILETYPE_PEM) < 1) {
        return refuse(what, crl, ret_why);
    }
    X509_STORE_set_flags(store, CHECK_CRLS);
    return rf_result(RF_OK);
}

static bool inherit_identity(SSL_CTX *context, SSL_CTX *older)
{
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(older, &chain);
    SSL_CTX_set_mode(context, SSL_CTX_get_mode(older)); /* see build_chain_once */
    return SSL_CTX_use_cert_and_key(context, SSL_CTX_get0_certificate(older),
                                    SSL_CTX_get0_privatekey(older), chain, 1) == 1;
}

bool rf_tls_inherit(SSL_CTX *context, SSL_CTX *older, uint32_t parts)
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(older));
    bool good = (parts & RF_TLS_IDENTITY) == 0 || inherit_identity(context, older);
    for (int i = 0; good && i < sk_X509_OBJECT_num(objects); i++) {
        X509     *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));
        X509_CRL *list = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        if (ca != NULL && (parts & RF_TLS_CA) != 0) {
            good = X509_STORE_add_cert(store, ca) == 1;
        } else if (list != NULL && (parts & RF_TLS_CRL) != 0) {
            good = X509_STORE_add_crl(store, list) == 1 &&
                   X509_STORE_set_flags(store, CHECK_CRLS) == 1;
        }
    }
    if ((parts & RF_TLS_CA) != 0 && sk_X509_NAME_num(SSL_CTX_get_client_CA_list(older)) > 0) {
        SSL_CTX_set_client_CA_list(context, SSL_dup_CA_list(SSL_CTX_get_client_CA_list(older)));
    }
    ERR_clear_error();
    return good;
}

/* ---- Open connections --------------------------------------------------------------------- */

/* Looks the serial number up, and checks no signature: a reload asks this for thousands of connections. */
static bool is_revoked(X509 *certificate, const SSL_CTX *context)
{
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509_CRL *list = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        if (list != NULL && X509_CRL_get0_by_cert(list, NULL, certificate) == 1) {
            return true;
        }
    }
    return false;
}

static bool is_trusted(const struct rf_ca_key *wanted, const SSL_CTX *context)
{
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        struct rf_ca_key key;
        if (rf_tls_get_key(X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i)), &key) &&
            memcmp(key.sha256, wanted->sha256, sizeof(key.sha256)) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_ca(const X509 *authority, const SSL_CTX *context)
{
    struct rf_ca_key key;
    return rf_tls_get_key(authority, &key) && is_trusted(&key, context);
}

bool rf_tls_client_revoked(const SSL *ssl, const SSL_CTX *context)
{
    X509  *certificate = SSL_get0_peer_certificate(ssl);
    void  *note = NULL;
    size_t size = 0;
    if (certificate == NULL ||
        SSL_SESSION_get0_ticket_appdata(SSL_get_session(ssl), &note, &size) != 1 ||
        size < sizeof(struct validity)) {
        return false;
    }
    struct validity validity;
    memcpy(&validity, note, sizeof(validity));
    const unsigned char *at = (const unsigned char *)note + sizeof(struct validity);
    const unsigned char *end = (const unsigned char *)note + size;
    bool revoked = !is_trusted(&validity.root, context) || is_revoked(certificate, context);
    for (int i = 1; !revoked && at < end; i++) {
        X509 *authority = d2i_X509(NULL, &at, end - at);
        revoked = authority == NULL || is_revoked(authority, context) ||
                  (i >= validity.n_sent && !has_ca(authority, context));
        X509_free(authority);
    }
    ERR_clear_error();
    return revoked;
}

const char *rf_tls_peer_fault(const SSL *ssl, const SSL_CTX *context)
{
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        X509 *certificate = sk_X509_value(chain, i);
        if (rf_tls_seconds_until(X509_get0_notAfter(certificate)) < 0) {
            return i == 0 ? "its certificate has expired" : "the certificate of its CA has expired";
        }
        if (is_revoked(certificate, context)) {
            return i == 0 ? "its certificate is revoked" : "the certificate of its CA is revoked";
        }
    }
    bool is_anchored = has_ca(root_of(chain), context);
    for (int i = count_sent(chain, SSL_get_peer_cert_chain(ssl)); i + 1 < sk_X509_num(chain); i++) {
        is_anchored = is_anchored && has_ca(sk_X509_value(chain, i), context);
    }
    return is_anchored ? NULL : "its CA is no longer in tls.ca";
}

bool rf_tls_peer_root(const SSL *ssl, struct rf_ca_key *ret_key)
{
    struct validity validity;
    if (SSL_get_verify_result(ssl) != X509_V_OK) {
        return false;
    }
    if (get_validity(SSL_get_session(ssl), &validity)) { /* a resumed session has no chain */
        *ret_key = validity.root;
        return true;
    }
    return rf_tls_get_key(root_of(SSL_get0_verified_chain(ssl)), ret_key);
}

uint64_t rf_tls_peer_end_ms(const SSL *ssl)
{
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    int64_t now_s = time(NULL), left_s = FAR_S;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        left_s = earlier(left_s, rf_tls_seconds_until(X509_get0_notAfter(sk_X509_value(chain, i))));
    }
    return (uint64_t)(now_s + left_s) * 1000;
}

/* ---- Identity ----------------------------------------------------------------------------- */

/* "ringfort://CLUSTER/KIND/NAME" taken apart. */
static bool parse_uri(struct rf_slice uri, const char *kind, char ret_cluster[64],
                      char ret_name[64])
{
    static const char scheme[] = "ringfort://";
    size_t            skip = sizeof(scheme) - 1;
    if (uri.size <= skip || memcmp(uri.data, scheme, skip) != 0 ||
        memchr(uri.data, 0, uri.size) != NULL) {
        return false;
    }
    const uint8_t *cluster = uri.data + skip;
    const uint8_t *end = uri.data + uri.size;
    const uint8_t *slash = memchr(cluster, '/', (size_t)(end - cluster));
    size_t         kind_size = strlen(kind);
    if (slash == NULL || (size_t)(end - slash) < kind_size + 3 ||
        memcmp(slash + 1, kind, kind_size) != 0 || slash[1 + kind_size] != '/') {
        return false;
    }
    const uint8_t *name = slash + kind_size + 2;
    size_t         cluster_size = (size_t)(slash - cluster);
    size_t         name_size = (size_t)(end - name);
    if (cluster_size == 0 || cluster_size > 63 || name_size > 63 ||
        memchr(name, '/', name_size) != NULL) {
        return false;
    }
    memcpy(ret_cluster, cluster, cluster_size);
    ret_cluster[cluster_size] = 0;
    memcpy(ret_name, name, name_size);
    ret_name[name_size] = 0;
    return true;
}

bool rf_tls_certificate_identity(X509 *certificate, const char *kind, char ret_cluster[64],
                                 char ret_name[64])
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    bool           found = false;
    for (int i = 0; names != NULL && i < sk_GENERAL_NAME_num(names) && !found; i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_URI) {
            const ASN1_IA5STRING *uri = name->d.uniformResourceIdentifier;
            found = parse_uri(rf_slice(ASN1_STRING_get0_data(uri), (size_t)ASN1_STRING_length(uri)),
                              kind, ret_cluster, ret_name);
        }
    }
    GENERAL_NAMES_free(names);
    return found;
}

bool rf_tls_identity(const SSL *ssl, const char *kind, char ret_cluster[64], char ret_name[64])
{
    X509 *certificate = SSL_get0_peer_certificate(ssl);
    return certificate != NULL &&
           rf_tls_certificate_identity(certificate, kind, ret_cluster, ret_name);
}

void rf_tls_put_serial(const SSL *ssl, struct rf_buf *to)
{
    static const char   digits[] = "0123456789ABCDEF";
    const ASN1_INTEGER *serial = X509_get0_serialNumber(SSL_get0_peer_certificate(ssl));
    const uint8_t      *bytes = ASN1_STRING_get0_data(serial);
    for (int i = 0; i < ASN1_STRING_length(serial); i++) {
        rf_buf_append(to, (const char[]){digits[bytes[i] >> 4], digits[bytes[i] & 15]}, 2);
    }
}

bool rf_tls_client_role(const SSL *ssl, const char *cluster, char ret_name[64],
                        uint64_t *ret_end_ms)
{
    char            of[64];
    struct validity validity;
    if (SSL_get_verify_result(ssl) != X509_V_OK || !get_validity(SSL_get_session(ssl), &validity) ||
        !rf_tls_identity(ssl, "role", of, ret_name) || strcmp(of, cluster) != 0) {
        return false;
    }
    *ret_end_ms = (uint64_t)validity.chain_end_s * 1000;
    return true;
}

/* ---- The BIO ------------------------------------------------------------------------------ */

static int bio_read(BIO *bio, char *to, size_t max, size_t *ret_size)
{
    struct rf_tls_io *io = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (io->in_size == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    size_t n = io->in_size < max ? io->in_size : max;
    memcpy(to, io->in, n);
    io->in += n;
    io->in_size -= n;
    *ret_size = n;
    return 1;
}

static int bio_write(BIO *bio, const char *from, size_t size, size_t *ret_size)
{
    struct rf_tls_io *io = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    rf_buf_append(io->out, from, size);
    if (io->out->failed) {
        return 0;
    }
    *ret_size = size;
    return 1;
}

static long bio_ctrl(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

static BIO_METHOD    *method;
static pthread_once_t method_once = PTHREAD_ONCE_INIT;

static void make_method(void)
{
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "ringfort loop");
    if (method != NULL) {
        BIO_meth_set_read_ex(method, bio_read);
        BIO_meth_set_write_ex(method, bio_write);
        BIO_meth_set_ctrl(method, bio_ctrl);
    }
}

BIO *rf_tls_bio(struct rf_tls_io *io)
{
    pthread_once(&method_once, make_method);
    BIO *bio = method == NULL ? NULL : BIO_new(method);
    if (bio != NULL) {
        BIO_set_data(bio, io);
        BIO_set_init(bio, 1);
    }
    return bio;
}
