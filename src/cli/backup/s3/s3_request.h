/* One attempt of a signed request to an S3 server, through libcurl. Thread: one at a time for each client. Blocks: yes. */
#ifndef RF_CLI_BACKUP_S3_REQUEST_H
#define RF_CLI_BACKUP_S3_REQUEST_H

#include "cli/backup/s3/s3_settings.h"
#include "cli/backup/s3/s3_xml.h"

enum rf_s3_action { RF_S3_GET, RF_S3_PUT, RF_S3_DELETE, RF_S3_LIST, RF_S3_ASSUME_ROLE };

struct rf_s3_client {
    struct rf_s3_settings settings;
    void                 *curl; /* libcurl's handle, which keeps the connection open */
};

struct rf_s3_request {
    enum rf_s3_action  action;
    const char        *url;
    struct rf_slice    body;        /* request body for RF_S3_PUT and RF_S3_ASSUME_ROLE */
    struct rf_buf     *answer;      /* receives the response body */
    struct rf_s3_page *page;        /* gets the result of RF_S3_LIST */
    json_t            *credentials; /* gets the result of RF_S3_ASSUME_ROLE, which is not signed */
};

enum rf_s3_verdict {
    RF_S3_DONE,
    RF_S3_NO_KEY,      /* the bucket has no such object */
    RF_S3_UNREACHABLE, /* no connection could be made; a retry may help */
    RF_S3_AGAIN,       /* a temporary failure; a retry may help */
    RF_S3_EXPIRED,     /* new credentials may help */
    RF_S3_REFUSED,
};

struct rf_s3_outcome {
    enum rf_s3_verdict verdict;
    uint32_t           retry_after_s;
    bool               may_be_mistake; /* with RF_S3_AGAIN: wrong settings cause the same failure */
    struct rf_err      error;          /* the failure's message, without the object's name */
};

/* Initialises a client. Thread: the first client must be started on the main thread. */
bool rf_s3_client_start(struct rf_s3_client *client, struct rf_err *error);
void rf_s3_client_fini(struct rf_s3_client *client);
/* Makes one attempt. A signal aborts a request that started before it. A request that starts after the signal gets a shorter stall timeout. */
void rf_s3_try(struct rf_s3_client *client, const struct rf_s3_request *request,
               struct rf_s3_outcome *ret_outcome);
/* Classifies a complete error response by its status and its XML document (s3_errors.c). */
void rf_s3_judge_error(const struct rf_s3_settings *settings, enum rf_s3_action action, long status,
                       const struct rf_s3_error *error, struct rf_s3_outcome *ret_outcome);

#endif
