/* One try of a signed request to an S3 server, through libcurl. Thread: one at a time for each client. Blocks: yes. */
#ifndef RF_CLI_BACKUP_S3_REQUEST_H
#define RF_CLI_BACKUP_S3_REQUEST_H

#include "cli/backup/s3/s3_settings.h"
#include "cli/backup/s3/s3_xml.h"

enum rf_s3_action { RF_S3_GET, RF_S3_PUT, RF_S3_DELETE, RF_S3_LIST, RF_S3_ASSUME_ROLE };

struct rf_s3_client {
    struct rf_s3_settings settings;
    void                 *curl; /* keeps the connection */
};

struct rf_s3_request {
    enum rf_s3_action  action;
    const char        *url;
    struct rf_slice    body;        /* of RF_S3_PUT and RF_S3_ASSUME_ROLE */
    struct rf_buf     *answer;      /* gets the body of the answer */
    struct rf_s3_page *page;        /* gets the result of RF_S3_LIST */
    json_t            *credentials; /* and of RF_S3_ASSUME_ROLE, which is not signed */
};

enum rf_s3_verdict {
    RF_S3_DONE,
    RF_S3_NO_KEY,      /* the bucket has no such object */
    RF_S3_UNREACHABLE, /* there is no connection; another try may help */
    RF_S3_AGAIN,       /* another try may help */
    RF_S3_EXPIRED,     /* new credentials may help */
    RF_S3_REFUSED,
};

struct rf_s3_outcome {
    enum rf_s3_verdict verdict;
    uint32_t           retry_after_s;
    struct rf_err      error; /* of a failure, without the object's name */
};

/* Thread: the main one starts the first client. */
bool rf_s3_client_start(struct rf_s3_client *client, struct rf_err *error);
void rf_s3_client_fini(struct rf_s3_client *client);
/* A signal ends a request that began before it. One that begins later has less time to stand still. */
void rf_s3_try(struct rf_s3_client *client, const struct rf_s3_request *request,
               struct rf_s3_outcome *ret_outcome);
/* Judges a whole answer that is a failure by its status or its document (s3_errors.c). */
void rf_s3_judge_error(const struct rf_s3_settings *settings, enum rf_s3_action action, long status,
                       const struct rf_s3_error *error, struct rf_s3_outcome *ret_outcome);

#endif
