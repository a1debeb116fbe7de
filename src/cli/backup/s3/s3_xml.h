/* The XML documents that backups need: errors, the pages of ListObjectsV2, and temporary credentials. Thread: any. */
#ifndef RF_CLI_BACKUP_S3_XML_H
#define RF_CLI_BACKUP_S3_XML_H

#include <jansson.h>
#include <stdbool.h>

#include "base/buf.h"

/* A text that does not fit is left out: its start might be that of a secret. */
struct rf_s3_error {
    char code[64], message[512], region[64];
};

struct rf_s3_page {
    struct rf_buf keys;  /* each with a 0 at its end */
    struct rf_buf sizes; /* a uint64_t for each key */
    struct rf_buf token; /* of the next page */
    bool          truncated;
};

/* False: the bytes are no whole document <Error> or <ErrorResponse>, and the result is empty. */
bool rf_s3_error_parse(struct rf_slice bytes, struct rf_s3_error *ret_error);
/* Replaces the contents of the page, which starts as zeros. False: the bytes are no whole listing, or there is no memory. */
bool rf_s3_page_parse(struct rf_slice bytes, struct rf_s3_page *ret_page);
void rf_s3_page_fini(struct rf_s3_page *page);
/* Adds the members of <Credentials> in an answer to AssumeRoleWithWebIdentity. False: the bytes are no such answer. */
bool rf_s3_credentials_parse(struct rf_slice bytes, json_t *credentials);

#endif
