#include "cli/setup/authority.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/file.h"
#include "cli/term/output.h"

/* Certificates are backdated, so that they are valid where the clock is behind. */
#define CLOCK_SLACK_S 3600L
#define SERIAL_BITS 127

static bool report(bool done, const char *what)
{
    if (!done) {
        const char *reason = ERR_reason_error_string(ERR_peek_last_error());
        rf_notice("cannot make %s: %s", what, reason == NULL ? "OpenSSL gives no reason" : reason);
    }
    return done;
}

/* ---- Files -------------------------------------------------------------------------------- */

static bool save_pem(struct rf_path path, BIO *pem, bool written, unsigned mode)
{
    char *bytes = NULL;
    long  size = written ? BIO_get_mem_data(pem, &bytes) : 0;
    bool  saved = report(written, path.text) && rf_save(path, rf_slice(bytes, (size_t)size), mode);
    BIO_free(pem);
    return saved;
}

bool rf_certificate_save(struct rf_path path, const X509 *certificate)
{
    BIO *pem = BIO_new(BIO_s_mem());
    return save_pem(path, pem, pem != NULL && PEM_write_bio_X509(pem, certificate) == 1,
                    RF_MODE_PUBLIC);
}

bool rf_key_save(struct rf_path path, const EVP_PKEY *key)
{
    BIO *pem = BIO_new(BIO_s_secmem());
    return save_pem(path, pem,
                    pem != NULL &&
                        PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL) == 1,
                    RF_MODE_SECRET);
}

bool rf_certificates_save(struct rf_path path, const STACK_OF(X509) * certificates)
{
    BIO *pem = BIO_new(BIO_s_mem());
    bool written = pem != NULL;
    for (int i = 0; written && i < sk_X509_num(certificates); i++) {
        written = PEM_write_bio_X509(pem, sk_X509_value(certificates, i)) == 1;
    }
    return save_pem(path, pem, written, RF_MODE_PUBLIC);
}

bool rf_crls_save(struct rf_path path, const STACK_OF(X509_CRL) * lists)
{
    BIO *pem = BIO_new(BIO_s_mem());
    bool written = pem != NULL;
    for (int i = 0; written && i < sk_X509_CRL_num(lists); i++) {
        written = PEM_write_bio_X509_CRL(pem, sk_X509_CRL_value(lists, i)) == 1;
    }
    return save_pem(path, pem, written, RF_MODE_PUBLIC);
}

static FILE *open_pem(const char *path, enum rf_file_content content)
{
    char  why[RF_FILE_WHY];
    FILE *file = rf_file_open(path, content, why);
    if (file == NULL) {
        rf_notice("cannot read %s: %s", path, why);
    }
    return file;
}

static void *close_pem(FILE *file, const char *path, void *read, const char *what)
{
    fclose(file);
    if (read == NULL) {
        rf_notice("%s has no %s in PEM form", path, what);
    }
    return read;
}

X509 *rf_certificate_load(const char *path)
{
    FILE *file = open_pem(path, RF_FILE_PUBLIC);
    return file == NULL
               ? NULL
               : close_pem(file, path, PEM_read_X509(file, NULL, NULL, NULL), "certificate");
}

/* The empty passphrase keeps OpenSSL from prompting for one. */
EVP_PKEY *rf_key_load(const char *path)
{
    FILE *file = open_pem(path, RF_FILE_SECRET);
    return file == NULL ? NULL
                        : close_pem(file, path, PEM_read_PrivateKey(file, NULL, NULL, ""),
                                    "key without a passphrase");
}

/* ---- Certificates ------------------------------------------------------------------------- */

static bool add_extension(X509 *certificate, X509 *issuer, int id, const char *value)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, id, value);
    bool            added = extension != NULL && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return added;
}

static X509 *new_certificate(EVP_PKEY *key, const char *common_name)
{
    X509 *certificate = key == NULL ? NULL : X509_new();
    if (certificate != NULL && X509_set_version(certificate, X509_VERSION_3) == 1 &&
        X509_set_pubkey(certificate, key) == 1 &&
        X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_UTF8,
                                   (const unsigned char *)common_name, -1, -1, 0) == 1) {
        return certificate;
    }
    X509_free(certificate);
    return NULL;
}

/* Sets the certificate's serial number and validity period, and signs it.
 * @param issuer NULL for a self-signed certificate; @param days 0 keeps its validity period */
static bool sign(X509 *certificate, const X509 *issuer, EVP_PKEY *issuer_key, long days)
{
    BIGNUM *serial = BN_new();
    bool    made =
        serial != NULL && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
        BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL &&
        X509_set_issuer_name(certificate,
                             X509_get_subject_name(issuer == NULL ? certificate : issuer)) == 1 &&
        (days == 0 ||
         (X509_gmtime_adj(X509_getm_notBefore(certificate), -CLOCK_SLACK_S) != NULL &&
          X509_time_adj_ex(X509_getm_notAfter(certificate), (int)days, 0, NULL) != NULL));
    BN_free(serial);
    if (made && issuer != NULL &&
        ASN1_TIME_compare(X509_get0_notAfter(certificate), X509_get0_notAfter(issuer)) > 0) {
        made = X509_set1_notAfter(certificate, X509_get0_notAfter(issuer)) == 1;
    }
    return made && X509_sign(certificate, issuer_key, EVP_sha256()) != 0;
}

bool rf_authority_make(struct rf_authority *authority, const char *common_name)
{
    authority->key = EVP_EC_gen("P-256");
    X509 *ca = authority->certificate = new_certificate(authority->key, common_name);
    bool  made = ca != NULL &&
                 add_extension(ca, ca, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
                 add_extension(ca, ca, NID_key_usage, "critical,keyCertSign,cRLSign") &&
                 add_extension(ca, ca, NID_subject_key_identifier, "hash") &&
                 sign(ca, NULL, authority->key, RF_AUTHORITY_DAYS);
    return report(made, "the CA");
}

bool rf_authority_create(struct rf_authority *authority, const char *dir, const char *common_name)
{
    return rf_authority_make(authority, common_name) &&
           rf_key_save(rf_path("%s/ca.key", dir), authority->key) &&
           rf_certificate_save(rf_path("%s/ca.crt", dir), authority->certificate);
}

bool rf_authority_load(struct rf_authority *authority, const char *dir)
{
    struct rf_path certificate = rf_path("%s/ca.crt", dir);
    struct rf_path key = rf_path("%s/ca.key", dir);
    authority->certificate = rf_certificate_load(certificate.text);
    authority->key = authority->certificate == NULL ? NULL : rf_key_load(key.text);
    if (authority->key != NULL &&
        X509_check_private_key(authority->certificate, authority->key) != 1) {
        rf_notice("%s is not the key of %s", key.text, certificate.text);
        return false;
    }
    return authority->key != NULL;
}

void rf_authority_fini(struct rf_authority *authority)
{
    X509_free(authority->certificate);
    EVP_PKEY_free(authority->key);
    *authority = (struct rf_authority){0};
}

bool rf_is_ip_address(const char *host)
{
    struct in6_addr address;
    return inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1;
}

static bool add_names(X509 *certificate, X509 *issuer, const struct rf_subject *subject)
{
    struct rf_buf names = {0};
    rf_buf_printf(&names, "URI:ringfort://%s/%s/%s", subject->cluster, subject->kind,
                  subject->identity);
    for (const char *at = subject->hosts; *at != 0; at += *at == ',') {
        char   host[256];
        size_t size = strcspn(at, ",");
        snprintf(host, sizeof(host), "%.*s", (int)size, at);
        rf_buf_printf(&names, ",%s:%s", rf_is_ip_address(host) ? "IP" : "DNS", host);
        at += size;
    }
    rf_buf_append(&names, "", 1);
    bool added = !names.failed &&
                 add_extension(certificate, issuer, NID_subject_alt_name, (const char *)names.data);
    rf_buf_fini(&names);
    return added;
}

/* Checks that the CA has not expired, because it would then issue certificates that are never valid. */
static bool is_current(const struct rf_authority *authority)
{
    bool current = X509_cmp_current_time(X509_get0_notAfter(authority->certificate)) > 0;
    if (!current) {
        rf_notice("the CA has expired; run `ringfort cert renew ca` first");
    }
    return current;
}

X509 *rf_authority_issue(const struct rf_authority *authority, const struct rf_subject *subject,
                         long days, EVP_PKEY **ret_key)
{
    if (!is_current(authority)) {
        return NULL;
    }
    X509     *ca = authority->certificate;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509     *leaf = new_certificate(key, subject->name);
    bool made = leaf != NULL &&
                add_extension(leaf, ca, NID_basic_constraints, "critical,CA:FALSE") &&
                add_extension(leaf, ca, NID_key_usage, "critical,digitalSignature") &&
                add_extension(leaf, ca, NID_ext_key_usage,
                              subject->hosts[0] == 0 ? "clientAuth" : "serverAuth,clientAuth") &&
                add_extension(leaf, ca, NID_subject_key_identifier, "hash") &&
                add_extension(leaf, ca, NID_authority_key_identifier, "keyid") &&
                add_names(leaf, ca, subject) && sign(leaf, ca, authority->key, days);
    if (!report(made, "the certificate")) {
        X509_free(leaf);
        EVP_PKEY_free(key);
        return NULL;
    }
    *ret_key = key;
    return leaf;
}

bool rf_authority_has_signed(const struct rf_authority *authority, X509 *certificate)
{
    bool has_signed = X509_verify(certificate, X509_get0_pubkey(authority->certificate)) == 1;
    ERR_clear_error();
    return has_signed;
}

/* Names the CA's key in a certificate that an earlier CA may have issued. */
static bool set_issuer_key(X509 *certificate, X509 *ca)
{
    X509_EXTENSION_free(X509_delete_ext(
        certificate, X509_get_ext_by_NID(certificate, NID_authority_key_identifier, -1)));
    return add_extension(certificate, ca, NID_authority_key_identifier, "keyid");
}

X509 *rf_authority_renew(const struct rf_authority *authority, const X509 *former, long days)
{
    const X509 *issuer = former == authority->certificate ? NULL : authority->certificate;
    if (issuer != NULL && !is_current(authority)) {
        return NULL;
    }
    X509 *renewed = X509_dup(former);
    if (!report(renewed != NULL &&
                    (issuer == NULL || set_issuer_key(renewed, authority->certificate)) &&
                    sign(renewed, issuer, authority->key, days),
                "the certificate")) {
        X509_free(renewed);
        return NULL;
    }
    return renewed;
}

/* ---- Revocation --------------------------------------------------------------------------- */

/* Adds an entry to a revocation list. Takes ownership of the entry, even on failure. */
static bool add_entry(X509_CRL *list, X509_REVOKED *entry)
{
    if (entry != NULL && X509_CRL_add0_revoked(list, entry) == 1) {
        return true;
    }
    X509_REVOKED_free(entry);
    return false;
}

static X509_REVOKED *new_entry(X509 *certificate, ASN1_TIME *now)
{
    X509_REVOKED *entry = X509_REVOKED_new();
    if (entry != NULL &&
        X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(certificate)) == 1 &&
        X509_REVOKED_set_revocationDate(entry, now) == 1) {
        return entry;
    }
    X509_REVOKED_free(entry);
    return NULL;
}

/* Adds the extensions that RFC 5280 requires of a revocation list: the CA's key identifier, and an increasing CRL number. */
static bool add_list_extensions(X509_CRL *list, X509 *ca, const X509_CRL *former)
{
    X509V3_CTX    context;
    ASN1_INTEGER *before =
        former == NULL ? NULL : X509_CRL_get_ext_d2i(former, NID_crl_number, NULL, NULL);
    ASN1_INTEGER *number = ASN1_INTEGER_new();
    X509V3_set_ctx(&context, ca, NULL, NULL, list, 0);
    X509_EXTENSION *key_id =
        X509V3_EXT_conf_nid(NULL, &context, NID_authority_key_identifier, "keyid");
    bool added = number != NULL && key_id != NULL &&
                 ASN1_INTEGER_set(number, ASN1_INTEGER_get(before) + 1) == 1 &&
                 X509_CRL_add1_ext_i2d(list, NID_crl_number, number, 0, 0) == 1 &&
                 X509_CRL_add_ext(list, key_id, -1) == 1;
    X509_EXTENSION_free(key_id);
    ASN1_INTEGER_free(number);
    ASN1_INTEGER_free(before);
    return added;
}

X509_CRL *rf_authority_revoke(const struct rf_authority *authority, X509_CRL *former,
                              X509 *const *revoked, size_t n)
{
    X509      *ca = authority->certificate;
    X509_CRL  *list = X509_CRL_new();
    ASN1_TIME *now = X509_gmtime_adj(NULL, -CLOCK_SLACK_S);
    bool       made = list != NULL && now != NULL &&
                      X509_CRL_set_version(list, X509_CRL_VERSION_2) == 1 &&
                      X509_CRL_set_issuer_name(list, X509_get_subject_name(ca)) == 1 &&
                      X509_CRL_set1_lastUpdate(list, now) == 1 &&
                      X509_CRL_set1_nextUpdate(list, X509_get0_notAfter(ca)) == 1 &&
                      add_list_extensions(list, ca, former);
    STACK_OF(X509_REVOKED) *entries = former == NULL ? NULL : X509_CRL_get_REVOKED(former);
    for (int i = 0; made && i < sk_X509_REVOKED_num(entries); i++) {
        made = add_entry(list, X509_REVOKED_dup(sk_X509_REVOKED_value(entries, i)));
    }
    for (size_t i = 0; made && i < n; i++) {
        made = add_entry(list, new_entry(revoked[i], now));
    }
    made =
        made && X509_CRL_sort(list) == 1 && X509_CRL_sign(list, authority->key, EVP_sha256()) != 0;
    ASN1_TIME_free(now);
    if (!report(made, "the revocation list")) {
        X509_CRL_free(list);
        return NULL;
    }
    return list;
}
