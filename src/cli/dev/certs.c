#include "cli/dev/certs.h"

#include <stdio.h>

#include "cli/setup/authority.h"

struct rf_result rf_certs_make_ca(const char *dir, const char *cluster)
{
    struct rf_authority authority = {0};
    char                name[65]; /* the most that X.509 allows */
    snprintf(name, sizeof(name), "Ringfort development CA (%.38s)", cluster);
    bool made = rf_authority_create(&authority, dir, name);
    rf_authority_fini(&authority);
    return rf_result(made ? RF_OK : RF_IO_ERROR);
}

struct rf_result rf_certs_make(const char *ca_dir, const char *cluster, const char *kind,
                               const char *name, const char *cert_path, const char *key_path)
{
    struct rf_authority authority = {0};
    struct rf_subject   subject = {cluster, kind, name, name, "localhost,127.0.0.1,::1"};
    EVP_PKEY           *key = NULL;
    X509 *leaf = rf_authority_load(&authority, ca_dir)
                     ? rf_authority_issue(&authority, &subject, RF_AUTHORITY_DAYS, &key)
                     : NULL;
    bool  made = leaf != NULL && rf_key_save(rf_path("%s", key_path), key) &&
                 rf_certificate_save(rf_path("%s", cert_path), leaf);
    X509_free(leaf);
    EVP_PKEY_free(key);
    rf_authority_fini(&authority);
    return rf_result(made ? RF_OK : RF_IO_ERROR);
}
