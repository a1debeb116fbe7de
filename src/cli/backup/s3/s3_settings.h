/* Where an S3 repository is and who asks for it: from its URL, the AWS_* variables and the profile's files. Nothing is asked of the
 * network, so there are no credentials from a machine's metadata service. Thread: the main one reads them. */
#ifndef RF_CLI_BACKUP_S3_SETTINGS_H
#define RF_CLI_BACKUP_S3_SETTINGS_H

#include "cli/backup/bucket.h"
#include "cli/backup/s3/ini.h"

#define RF_S3_KEY_MAX 1024u /* bytes of an object's key */
#define RF_S3_BUCKET_MAX 63u
#define RF_S3_VALUE 512u

struct rf_s3_keys {
    char id[RF_S3_VALUE], secret[RF_S3_VALUE], token[8192];
};

/* What the variables or a profile say. Missing values are empty. */
struct rf_s3_profile {
    char region[64], endpoint[RF_S3_VALUE], addressing_style[16], ca_bundle[1024], attempts[16];
    /* It has one source of credentials: keys, a process, or a web identity. */
    struct rf_s3_keys keys;
    char              process[2048];
    char identity_file[1024], role[RF_S3_VALUE], session[RF_S3_VALUE], sts_endpoint[RF_S3_VALUE];
};

struct rf_s3_settings {
    struct rf_s3_profile profile;
    char                 bucket[RF_S3_BUCKET_MAX + 1];
    char     prefix[RF_S3_KEY_MAX - RF_OBJECT_NAME + 1]; /* empty, or with a '/' at its end */
    char     server[RF_S3_VALUE + 96];                   /* a URL without a '/' at its end */
    bool     path_style; /* the bucket's name is in the path, and not in that of the server */
    bool     loopback;
    uint32_t attempts; /* of a request; 0: not set */
};

/* Copies a setting, unless `to` has one. The sentence shows only its name, since the value may be a secret. */
bool rf_s3_fill(char *to, size_t size, struct rf_slice value, const char *name,
                struct rf_err *error);
/* Variables win over files. It fails without credentials. @param endpoint wins over both; may be NULL */
bool rf_s3_profile_read(const char *endpoint, struct rf_s3_profile *ret_profile,
                        struct rf_err *error);
bool rf_s3_settings_read(const char *url, const char *endpoint, struct rf_s3_settings *ret_settings,
                         struct rf_err *error);
/* For requests to the service that gives a web identity its credentials. Thread: any. */
bool rf_s3_settings_of_sts(const struct rf_s3_profile *profile, struct rf_s3_settings *ret_settings,
                           struct rf_err *error);

/* These append a URL and a 0, in the canonical form of Signature Version 4. */
void rf_s3_object_url(const struct rf_s3_settings *settings, const char *name, struct rf_buf *url);
/* @param token of the page; empty for the first one */
void rf_s3_listing_url(const struct rf_s3_settings *settings, const char *folder,
                       struct rf_slice token, struct rf_buf *url);

#endif
