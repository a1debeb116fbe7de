#include "cli/setup/issued.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "cli/term/output.h"

/* Returns the path of an issued certificate. The files are numbered from 1, in the order of issue. */
static struct rf_path path_of(const struct rf_issued *issued, size_t index)
{
    return rf_path("%s/issued/%04zu.crt", issued->dir, index + 1);
}

static void read_role(const X509 *certificate, char role[64])
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_URI) {
            (void)sscanf((const char *)ASN1_STRING_get0_data(name->d.uniformResourceIdentifier),
                         "ringfort://%*[^/]/role/%63s", role);
        }
    }
    GENERAL_NAMES_free(names);
}

/* Appends a certificate to the list. Takes ownership of it, even on failure. */
static bool append(struct rf_issued *issued, X509 *certificate)
{
    struct rf_issued_certificate *list = realloc(issued->list, (issued->n + 1) * sizeof(*list));
    if (list == NULL) {
        rf_notice("there is not enough memory");
        X509_free(certificate);
        return false;
    }
    struct rf_issued_certificate *last = &list[issued->n];
    *last = (struct rf_issued_certificate){.certificate = certificate, .newest = true};
    X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, last->name,
                              sizeof(last->name));
    read_role(certificate, last->role);
    for (size_t i = 0; i < issued->n; i++) {
        list[i].newest = list[i].newest && strcmp(list[i].name, last->name) != 0;
    }
    issued->list = list;
    issued->n++;
    return true;
}

/* Checks that issued/ has no gaps. A deleted file would hide the later ones, and a new certificate could overwrite one of them. */
static bool is_complete(const struct rf_issued *issued)
{
    size_t n = 0;
    DIR   *dir = opendir(rf_path("%s/issued", issued->dir).text);
    for (const struct dirent *entry = NULL; dir != NULL && (entry = readdir(dir)) != NULL;) {
        size_t digits = strspn(entry->d_name, "0123456789");
        n += digits != 0 && strcmp(entry->d_name + digits, ".crt") == 0;
    }
    if (dir != NULL) {
        closedir(dir);
    }
    if (dir == NULL || n != issued->n) {
        rf_notice(
            "%s is missing, so the record of certificates is incomplete; restore it from a backup",
            path_of(issued, issued->n).text);
    }
    return dir != NULL && n == issued->n;
}

bool rf_issued_load(struct rf_issued *issued, const char *dir, const struct rf_trust *trust)
{
    *issued = (struct rf_issued){.dir = dir};
    bool good = true;
    while (good && access(path_of(issued, issued->n).text, F_OK) == 0) {
        X509 *certificate = rf_certificate_load(path_of(issued, issued->n).text);
        good = certificate != NULL && append(issued, certificate);
        if (good) {
            issued->list[issued->n - 1].revoked = rf_trust_revokes(trust, certificate);
        }
    }
    return good && is_complete(issued);
}

void rf_issued_fini(struct rf_issued *issued)
{
    for (size_t i = 0; i < issued->n; i++) {
        X509_free(issued->list[i].certificate);
    }
    free(issued->list);
    *issued = (struct rf_issued){0};
}

bool rf_issued_add(struct rf_issued *issued, X509 *certificate)
{
    struct rf_path path = path_of(issued, issued->n);
    return append(issued, certificate) && rf_certificate_save(path, certificate);
}

const struct rf_issued_certificate *rf_issued_newest(const struct rf_issued *issued,
                                                     const char             *name)
{
    for (size_t i = 0; i < issued->n; i++) {
        if (issued->list[i].newest && strcmp(issued->list[i].name, name) == 0) {
            return &issued->list[i];
        }
    }
    return NULL;
}

bool rf_certificate_has_expired(const X509 *certificate)
{
    return X509_cmp_current_time(X509_get0_notAfter(certificate)) <= 0;
}

void rf_certificate_end(const X509 *certificate, char ret_text[32])
{
    struct tm end = {0};
    (void)ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end);
    strftime(ret_text, 32, "%Y-%m-%dT%H:%M:%SZ", &end);
}

void rf_certificate_hosts(const X509 *certificate, struct rf_buf *hosts)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        char                address[INET6_ADDRSTRLEN];
        const char         *host = NULL;
        if (name->type == GEN_DNS) {
            host = (const char *)ASN1_STRING_get0_data(name->d.dNSName);
        } else if (name->type == GEN_IPADD) {
            int family = ASN1_STRING_length(name->d.iPAddress) == 4 ? AF_INET : AF_INET6;
            host = inet_ntop(family, ASN1_STRING_get0_data(name->d.iPAddress), address,
                             sizeof(address));
        }
        if (host != NULL) {
            rf_buf_printf(hosts, "%s%s", hosts->size == 0 ? "" : ",", host);
        }
    }
    GENERAL_NAMES_free(names);
}
