/* What the errors of an S3 server mean: whether to try again, and what the user can do. */
#include <stdio.h>

#include "cli/backup/s3/s3_request.h"

#define FULL "The store is full, or a quota is used up"
#define CLOCK "The clocks of this machine and of the server differ too much"
#define NEW_TOKEN "Get new credentials, with their AWS_SESSION_TOKEN"
#define NOT_S3 "Is the endpoint that of an S3 server?"

static const struct known {
    const char        *code;
    enum rf_s3_verdict verdict;
    const char        *advice;
} known[] = {
    {"InternalError", RF_S3_AGAIN, ""},
    {"ServiceUnavailable", RF_S3_AGAIN, ""},
    {"SlowDown", RF_S3_AGAIN, "Fewer --jobs make fewer requests"},
    {"RequestTimeout", RF_S3_AGAIN, ""},
    {"OperationAborted", RF_S3_AGAIN, ""},
    {"KMS.ThrottlingException", RF_S3_AGAIN, ""},
    /* The request body was corrupted in transit. */
    {"IncompleteBody", RF_S3_AGAIN, ""},
    {"BadDigest", RF_S3_AGAIN, ""},
    {"XAmzContentSHA256Mismatch", RF_S3_AGAIN, ""},
    {"NoSuchKey", RF_S3_NO_KEY, ""},
    {"NoSuchBucket", RF_S3_REFUSED, "Check the bucket's name, or create the bucket first"},
    {"InvalidAccessKeyId", RF_S3_REFUSED, "Check AWS_ACCESS_KEY_ID and the endpoint"},
    {"SignatureDoesNotMatch", RF_S3_REFUSED, "Check AWS_SECRET_ACCESS_KEY"},
    {"AuthorizationHeaderMalformed", RF_S3_REFUSED, "Check AWS_REGION and AWS_ACCESS_KEY_ID"},
    {"IDPCommunicationError", RF_S3_AGAIN, ""},
    /* STS also returns this when it cannot fetch the identity provider's keys in time, so Amazon's SDKs retry it. */
    {"InvalidIdentityToken", RF_S3_AGAIN, ""},
    {"Throttling", RF_S3_AGAIN, ""},
    {"ExpiredToken", RF_S3_EXPIRED, NEW_TOKEN},
    {"TokenRefreshRequired", RF_S3_EXPIRED, NEW_TOKEN},
    {"InvalidToken", RF_S3_REFUSED, NEW_TOKEN},
    {"RequestTimeTooSkewed", RF_S3_REFUSED, CLOCK},
    {"InvalidObjectState", RF_S3_REFUSED,
     "The object is archived: restore it with the store's own tools, and exclude the repository from "
     "lifecycle rules that archive objects"},
    {"EntityTooLarge", RF_S3_REFUSED, "The server limits the size of objects"},
    {"KeyTooLongError", RF_S3_REFUSED, "Choose a shorter prefix"},
    {"QuotaExceeded", RF_S3_REFUSED, FULL},
    {"XMinioStorageFull", RF_S3_REFUSED, FULL},
    {"XMinioAdminBucketQuotaExceeded", RF_S3_REFUSED, FULL},
};

static const char *const rights[] = {
    /* Without the permission to list, S3 reports a missing object as forbidden. */
    [RF_S3_GET] = ("The credentials need s3:GetObject, and s3:ListBucket to learn that an object "
                   "is missing"),
    [RF_S3_PUT] = "The credentials need s3:PutObject",
    [RF_S3_DELETE] = "The credentials need s3:DeleteObject",
    [RF_S3_LIST] = "The credentials need s3:ListBucket",
    [RF_S3_ASSUME_ROLE] = "The role must trust this identity",
};

static struct known by_status(enum rf_s3_action action, long status, bool has_code)
{
    bool passing = status == 408 || status == 429 || status < 300 ||
                   (status >= 500 && status != 501 && status != 505 && status != 507);
    if (passing) {
        return (struct known){.verdict = RF_S3_AGAIN, .advice = ""};
    }
    const char *advice = status == 507   ? FULL
                         : status == 413 ? "The server or a proxy limits the size of uploads"
                         : status == 403 ? rights[action]
                         : status < 400
                             ? "Redirects are not followed: check AWS_REGION and the endpoint"
                         : has_code ? ""
                                    : NOT_S3;
    return (struct known){.verdict = RF_S3_REFUSED, .advice = advice};
}

static bool repeats(const char *message, const char *secret)
{
    char start[17];
    snprintf(start, sizeof(start), "%.16s", secret);
    return strlen(start) >= 8 && strstr(message, start) != NULL;
}

void rf_s3_judge_error(const struct rf_s3_settings *settings, enum rf_s3_action action, long status,
                       const struct rf_s3_error *error, struct rf_s3_outcome *ret_outcome)
{
    const struct rf_s3_profile *profile = &settings->profile;
    struct known                meaning = by_status(action, status, error->code[0] != 0);
    char                        region[256];
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        meaning = strcmp(known[i].code, error->code) == 0 ? known[i] : meaning;
    }
    if ((status == 301 || status == 307 || status == 400) && meaning.verdict == RF_S3_REFUSED &&
        error->region[0] != 0 && strcmp(error->region, profile->region) != 0) {
        snprintf(region, sizeof(region),
                 "The bucket is in the region %s, not %s: set AWS_REGION=%s", error->region,
                 profile->region, error->region);
        meaning.advice = region;
    }
    /* Drop a server message that contains a secret, because errors are also printed as JSON, where secrets are not masked. */
    bool   secret = repeats(error->message, profile->keys.secret) ||
                    repeats(error->message, profile->keys.token);
    size_t size = secret ? 0 : strlen(error->message);
    size -= size != 0 && error->message[size - 1] == '.' ? 1 : 0;
    ret_outcome->verdict = meaning.verdict;
    ret_outcome->may_be_mistake = strcmp(error->code, "InvalidIdentityToken") == 0;
    rf_err_set(&ret_outcome->error, RF_IO_ERROR, "%s returned %ld%s%s%s%.*s%s%s", settings->server,
               status, error->code[0] != 0 ? " " : "", error->code, size != 0 ? ": " : "",
               (int)size, error->message, meaning.advice[0] != 0 ? ". " : "", meaning.advice);
}
