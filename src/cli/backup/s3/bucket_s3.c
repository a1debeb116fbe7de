/* A bucket on an S3 server. Objects are far below the 5 GB limit of one PUT, so multipart
 * uploads are not needed, and every request is safe to retry. */
#include <stdatomic.h>
#include <stdio.h>

#include "base/mem.h"
#include "cli/backup/s3/s3_credentials.h"
#include "cli/term/output.h"
#include "cli/client/pause.h"

#define ATTEMPTS 12u /* the backoffs between them add up to about a minute */
/* The number of attempts until the server has been reached once. It is low, because the server's address may be wrong. */
#define FIRST_ATTEMPTS 3u
#define MISTAKE_ATTEMPTS                                                                           \
    5u /* for a failure that wrong settings may have caused; as botocore's default */
#define PAUSE_MAX_US 20000000u

struct s3 {
    struct rf_bucket    bucket;
    struct rf_s3_client client;
    struct rf_buf       url, answer;
};

/* True once any request has reached the server. All buckets of the process share it, because they use the same server. */
static atomic_bool was_reached;

/* ---- Retries -------------------------------------------------------------------------------- */

/* Makes one attempt. If the server reports expired credentials, renews them and repeats it, even if the local clock considers them valid. */
static void try_once(struct s3 *s3, const struct rf_s3_request *request,
                     struct rf_s3_outcome *ret_outcome)
{
    struct rf_s3_settings *settings = &s3->client.settings;
    for (int i = 0; i < 2 && rf_s3_credentials_get(settings, ret_outcome); i++) {
        rf_s3_try(&s3->client, request, ret_outcome);
        if (ret_outcome->verdict != RF_S3_EXPIRED || !rf_s3_credentials_expire(settings)) {
            return;
        }
    }
}

/* Backs off before the next attempt. Returns false if no further attempt is allowed. */
static bool may_try_again(struct s3 *s3, const struct rf_s3_outcome *outcome, uint32_t tries)
{
    uint32_t most = s3->client.settings.attempts != 0 ? s3->client.settings.attempts
                    : outcome->may_be_mistake         ? MISTAKE_ATTEMPTS
                    : atomic_load(&was_reached)       ? ATTEMPTS
                                                      : FIRST_ATTEMPTS;
    return tries < most &&
           (outcome->verdict == RF_S3_AGAIN || outcome->verdict == RF_S3_UNREACHABLE) &&
           rf_pause(rf_backoff_us(tries, outcome->retry_after_s, PAUSE_MAX_US), NULL);
}

/* Sends the request to s3->url, with retries. After a signal only a put is still attempted, because it may be saving a checkpoint. */
static enum rf_rc ask(struct s3 *s3, const char *name, struct rf_s3_request request,
                      struct rf_err *error)
{
    static const char *const verbs[] = {[RF_S3_GET] = "read",
                                        [RF_S3_PUT] = "write",
                                        [RF_S3_DELETE] = "delete",
                                        [RF_S3_LIST] = "list"};
    struct rf_s3_outcome     outcome = {0};
    uint32_t                 tries = 0;
    char                     count[32] = "";
    if (s3->url.failed || (request.action != RF_S3_PUT && rf_is_interrupted())) {
        rf_err_set(error, RF_IO_ERROR, "%s", s3->url.failed ? RF_NO_MEMORY_TEXT : "interrupted");
        return RF_IO_ERROR;
    }
    request.url = (const char *)s3->url.data;
    do {
        try_once(s3, &request, &outcome);
        if (outcome.verdict != RF_S3_UNREACHABLE) {
            atomic_store(&was_reached, true);
        }
    } while (may_try_again(s3, &outcome, ++tries));
    s3->bucket.unavailable = outcome.verdict != RF_S3_DONE && outcome.verdict != RF_S3_NO_KEY;
    if (outcome.verdict == RF_S3_DONE) {
        return RF_OK;
    }
    if (outcome.verdict == RF_S3_NO_KEY &&
        (request.action == RF_S3_GET || request.action == RF_S3_DELETE)) {
        return RF_NOT_FOUND;
    }
    if (tries > 1) {
        snprintf(count, sizeof(count), " in %u attempts", tries);
    }
    rf_err_set(error, RF_IO_ERROR, "%scannot %s %s/%s%s: %s",
               rf_is_interrupted() && strcmp(outcome.error.text, "interrupted") != 0
                   ? "interrupted; "
                   : "",
               verbs[request.action], s3->bucket.place, name, count, outcome.error.text);
    return RF_IO_ERROR;
}

/* ---- Objects -------------------------------------------------------------------------------- */

static enum rf_rc ask_object(struct rf_bucket *bucket, const char *name,
                             struct rf_s3_request request, struct rf_err *error)
{
    struct s3 *s3 = (struct s3 *)bucket;
    rf_buf_clear(&s3->url);
    rf_s3_object_url(&s3->client.settings, name, &s3->url);
    request.answer = request.answer == NULL ? &s3->answer : request.answer;
    return ask(s3, name, request, error);
}

static enum rf_rc get(struct rf_bucket *bucket, const char *name, struct rf_buf *ret_bytes,
                      struct rf_err *error)
{
    struct rf_s3_request request = {.action = RF_S3_GET, .answer = ret_bytes};
    enum rf_rc           rc = ask_object(bucket, name, request, error);
    if (rc != RF_OK) {
        rf_buf_clear(ret_bytes);
    }
    return rc;
}

static bool put(struct rf_bucket *bucket, const char *name, struct rf_slice bytes,
                struct rf_err *error)
{
    struct rf_s3_request request = {.action = RF_S3_PUT, .body = bytes};
    return ask_object(bucket, name, request, error) == RF_OK;
}

static bool remove_object(struct rf_bucket *bucket, const char *name, struct rf_err *error)
{
    struct rf_s3_request request = {.action = RF_S3_DELETE};
    return ask_object(bucket, name, request, error) != RF_IO_ERROR;
}

/* ---- Listings ------------------------------------------------------------------------------- */

/* Rejects a page of a listing that may be incomplete, because prune would then delete objects that an unlisted backup needs. */
static bool check_page(const struct s3 *s3, const char *folder, const struct rf_s3_page *page,
                       struct rf_slice token, struct rf_err *error)
{
    const char *prefix = s3->client.settings.prefix;
    for (size_t at = 0; at < page->keys.size;) {
        const char *key = (const char *)page->keys.data + at;
        if (strncmp(key, prefix, strlen(prefix)) != 0 ||
            strncmp(key + strlen(prefix), folder, strlen(folder)) != 0) {
            return RF_FAIL(error, RF_IO_ERROR,
                           "cannot list %s/%s: the server names '%s', which is not in there",
                           s3->bucket.place, folder, key);
        }
        at += strlen(key) + 1;
    }
    return !page->truncated ||
           (page->token.size != 0 && !rf_slice_eq(rf_buf_slice(&page->token), token)) ||
           RF_FAIL(error, RF_IO_ERROR,
                   "cannot list %s/%s: the server does not say where the next page begins. "
                   "It must support ListObjectsV2",
                   s3->bucket.place, folder);
}

static int count_folders(const char *name)
{
    int n = 0;
    for (; *name != 0; name++) {
        n += *name == '/';
    }
    return n;
}

static bool hand_over(const struct s3 *s3, const struct rf_s3_page *page, int folders_max,
                      rf_listed_fn *take, void *user, struct rf_err *error)
{
    const char *key = (const char *)page->keys.data;
    bool        good = true;
    for (size_t at = 0; good && at < page->sizes.size; at += sizeof(uint64_t)) {
        const char *name = key + strlen(s3->client.settings.prefix);
        size_t      length = strlen(name);
        uint64_t    size = 0;
        memcpy(&size, page->sizes.data + at, sizeof(size));
        /* Skip the empty objects with which web consoles mark directories, and names that are too long or too deep for a repository. */
        good = name[length - 1] == '/' || length >= RF_OBJECT_NAME ||
               count_folders(name) > folders_max || take(user, name, size, error);
        key = name + length + 1;
    }
    return good;
}

/* Lists objects page by page. Only IsTruncated marks the end, because a page may have any number of keys, even none. */
static bool list(struct rf_bucket *bucket, const char *folder, int depth, rf_listed_fn *take,
                 void *user, struct rf_err *error)
{
    struct s3           *s3 = (struct s3 *)bucket;
    struct rf_s3_page    page = {.truncated = true};
    struct rf_buf        token = {0};
    struct rf_s3_request request = {.action = RF_S3_LIST, .answer = &s3->answer, .page = &page};
    bool                 good = true;
    while (good && page.truncated) {
        struct rf_buf used = token;
        token = page.token;
        page.token = used;
        rf_buf_clear(&s3->url);
        rf_s3_listing_url(&s3->client.settings, folder, rf_buf_slice(&token), &s3->url);
        good = ask(s3, folder, request, error) == RF_OK &&
               check_page(s3, folder, &page, rf_buf_slice(&token), error) &&
               hand_over(s3, &page, count_folders(folder) + depth, take, user, error);
    }
    rf_s3_page_fini(&page);
    rf_buf_fini(&token);
    return good;
}

/* ---- Opening -------------------------------------------------------------------------------- */

static void close_bucket(struct rf_bucket *bucket)
{
    struct s3 *s3 = (struct s3 *)bucket;
    rf_s3_client_fini(&s3->client);
    rf_buf_fini(&s3->url);
    rf_buf_fini(&s3->answer);
    rf_mem_free(s3);
}

struct rf_bucket *rf_bucket_of_s3(const char *url, const char *endpoint, struct rf_err *error)
{
    static const struct rf_bucket_ops ops = {get, put, remove_object, list, close_bucket};
    struct s3                        *s3 = RF_NEW(struct s3);
    if (s3 == NULL) {
        rf_err_set(error, RF_NO_MEMORY, RF_NO_MEMORY_TEXT);
        return NULL;
    }
    struct rf_s3_settings *settings = &s3->client.settings;
    bool                   good = rf_s3_settings_read(url, endpoint, settings, error);
    rf_output_hide(settings->profile.keys.secret);
    rf_output_hide(settings->profile.keys.token);
    if (!good || !rf_s3_client_start(&s3->client, error)) {
        close_bucket(&s3->bucket);
        return NULL;
    }
    s3->bucket.ops = &ops;
    snprintf(s3->bucket.place, sizeof(s3->bucket.place), "s3://%s/%s", settings->bucket,
             settings->prefix);
    s3->bucket.place[strlen(s3->bucket.place) - 1] = 0; /* remove the trailing '/' */
    return &s3->bucket;
}
