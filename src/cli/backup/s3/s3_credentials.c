#include "cli/backup/s3/s3_credentials.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/wait.h>

#include "cli/term/output.h"
#include "config/spelling.h"
#include "http/client.h"
#include "io/clock.h"

#define TEXT_MAX 32768u  /* size limit of credential_process output, or of an identity token */
#define EARLY_MS 300000u /* credentials are renewed this long before they expire */
#define AGAIN_MS 30000   /* retry interval after a failed renewal, while the old keys are valid */

static struct {
    pthread_mutex_t   lock;
    struct rf_s3_keys keys;
    uint64_t          renew_ms;
    int64_t           end_ms;
} shared = {.lock = PTHREAD_MUTEX_INITIALIZER};

static bool is_temporary(const struct rf_s3_profile *profile)
{
    return profile->process[0] != 0 || profile->identity_file[0] != 0;
}

/* Runs credential_process. Like the web identity source below, it returns the credentials as JSON, or NULL. Error messages never show the output. */
static json_t *run_process(const char *command, struct rf_err *error)
{
    char text[TEXT_MAX];
    /* NOLINTNEXTLINE(bugprone-command-processor): the user's own profile has the command */
    FILE *output = popen(command, "re");
    if (output == NULL) {
        rf_err_set(error, RF_IO_ERROR, "credential_process does not start: %s", strerror(errno));
        return NULL;
    }
    json_t *made = json_loadb(text, fread(text, 1, sizeof(text), output), 0, NULL);
    int     status = pclose(output);
    if (status == 0 && json_integer_value(json_object_get(made, "Version")) == 1) {
        return made;
    }
    if (WIFEXITED(status) && WEXITSTATUS(status) != 0) {
        rf_err_set(error, RF_IO_ERROR, "credential_process has failed with the exit code %d",
                   WEXITSTATUS(status));
    } else {
        rf_err_set(
            error, RF_CONFIG_INVALID,
            "credential_process must end by itself, and print JSON of at most %u bytes with \"Version\": 1",
            TEXT_MAX);
    }
    json_decref(made);
    return NULL;
}

/* Builds the request body for a web identity. The token file is read each time, because Kubernetes rotates it. */
static bool write_form(const struct rf_s3_profile *profile, struct rf_buf *form,
                       struct rf_err *error)
{
    char  text[TEXT_MAX + 1];
    FILE *file = fopen(profile->identity_file, "re");
    if (file == NULL) {
        return RF_FAIL(error, RF_IO_ERROR, "cannot read the web identity token %s: %s",
                       profile->identity_file, strerror(errno));
    }
    size_t          size = fread(text, 1, TEXT_MAX, file);
    struct rf_slice token = rf_trim(rf_slice(text, size));
    (void)fclose(file);
    if (token.size == 0 || size == TEXT_MAX) {
        return RF_FAIL(error, RF_CONFIG_INVALID,
                       "the web identity token %s is empty, or has %u bytes or more",
                       profile->identity_file, TEXT_MAX);
    }
    text[(const char *)token.data + token.size - text] = 0;
    rf_output_hide((const char *)token.data);
    rf_buf_append_str(form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    rf_http_encode(form, rf_slice_str(profile->role));
    rf_buf_append_str(form, "&RoleSessionName=");
    rf_http_encode(form,
                   rf_slice_str(profile->session[0] != 0 ? profile->session : "ringfort-backup"));
    rf_buf_append_str(form, "&WebIdentityToken=");
    rf_http_encode(form, token);
    return !form->failed || RF_FAIL_NO_MEMORY(error);
}

static json_t *assume_role(const struct rf_s3_profile *profile, struct rf_s3_outcome *outcome)
{
    struct rf_s3_client sts = {0};
    struct rf_buf       form = {0}, answer = {0};
    json_t             *made = json_object();
    if (write_form(profile, &form, &outcome->error) &&
        rf_s3_settings_of_sts(profile, &sts.settings, &outcome->error) &&
        rf_s3_client_start(&sts, &outcome->error)) {
        struct rf_s3_request request = {RF_S3_ASSUME_ROLE, sts.settings.server, rf_buf_slice(&form),
                                        &answer, .credentials = made};
        rf_s3_try(&sts, &request, outcome);
    }
    rf_s3_client_fini(&sts);
    rf_buf_fini(&form);
    rf_buf_fini(&answer);
    if (outcome->verdict == RF_S3_DONE) {
        return made;
    }
    rf_err_wrap(&outcome->error, "the web identity does not get the role %s", profile->role);
    outcome->verdict = outcome->verdict == RF_S3_NO_KEY ? RF_S3_REFUSED : outcome->verdict;
    json_decref(made);
    return NULL;
}

static bool take_member(const json_t *made, const char *name, char *to, size_t size,
                        struct rf_err *error)
{
    const char *text = json_string_value(json_object_get(made, name));
    return text == NULL || rf_s3_fill(to, size, rf_trim(rf_slice_str(text)), name, error);
}

static bool share(const json_t *made, struct rf_err *error)
{
    struct rf_s3_keys keys = {0};
    char              end[64] = "";
    int64_t           end_ms = INT64_MAX, now_ms = (int64_t)rf_clock_now().wall_ms;
    if (!take_member(made, "AccessKeyId", keys.id, sizeof(keys.id), error) ||
        !take_member(made, "SecretAccessKey", keys.secret, sizeof(keys.secret), error) ||
        !take_member(made, "SessionToken", keys.token, sizeof(keys.token), error) ||
        !take_member(made, "Expiration", end, sizeof(end), error)) {
        return false;
    }
    if (keys.id[0] == 0 || keys.secret[0] == 0 ||
        (end[0] != 0 && !rf_spelling_instant(rf_slice_str(end), &end_ms))) {
        return RF_FAIL(
            error, RF_CONFIG_INVALID,
            "temporary credentials need AccessKeyId and SecretAccessKey, and Expiration looks like 2040-01-01T00:00:00Z");
    }
    rf_output_hide(keys.secret);
    rf_output_hide(keys.token);
    if (end_ms <= now_ms && now_ms < shared.end_ms) {
        return RF_FAIL(error, RF_CONFIG_INVALID, "the new credentials have expired already");
    }
    shared.keys = keys;
    shared.end_ms = end_ms;
    shared.renew_ms =
        (uint64_t)(end_ms - now_ms > 2 * EARLY_MS ? end_ms - EARLY_MS : (end_ms + now_ms) / 2);
    return true;
}

static bool renew(const struct rf_s3_profile *profile, struct rf_s3_outcome *outcome)
{
    *outcome = (struct rf_s3_outcome){.verdict = RF_S3_REFUSED};
    json_t *made = profile->process[0] != 0 ? run_process(profile->process, &outcome->error)
                                            : assume_role(profile, outcome);
    outcome->verdict = made != NULL ? RF_S3_REFUSED : outcome->verdict;
    bool good = made != NULL && share(made, &outcome->error);
    json_decref(made);
    return good;
}

/* Handles a failed renewal. Returns true if the current keys are still valid. If they are not,
 * the failure is retryable provided that the source has worked before. */
static bool bear_failure(struct rf_s3_outcome *outcome)
{
    int64_t now_ms = (int64_t)rf_clock_now().wall_ms, left_ms = shared.end_ms - now_ms;
    if (left_ms <= 0) {
        outcome->verdict = shared.keys.id[0] != 0 ? RF_S3_AGAIN : outcome->verdict;
        outcome->may_be_mistake = outcome->may_be_mistake && shared.keys.id[0] == 0;
        return false;
    }
    rf_notice(
        "warning: the credentials for S3 end in %lld s, and their renewal will be tried again: %s",
        (long long)(left_ms / 1000), outcome->error.text);
    shared.renew_ms = (uint64_t)(now_ms + (left_ms < AGAIN_MS ? left_ms : AGAIN_MS));
    return true;
}

bool rf_s3_credentials_get(struct rf_s3_settings *settings, struct rf_s3_outcome *ret_outcome)
{
    struct rf_s3_profile *profile = &settings->profile;
    bool                  good = true;
    if (!is_temporary(profile)) {
        return true;
    }
    pthread_mutex_lock(&shared.lock);
    if (rf_clock_now().wall_ms >= shared.renew_ms) {
        good = renew(profile, ret_outcome) || bear_failure(ret_outcome);
    }
    profile->keys = shared.keys;
    pthread_mutex_unlock(&shared.lock);
    return good;
}

bool rf_s3_credentials_expire(const struct rf_s3_settings *settings)
{
    pthread_mutex_lock(&shared.lock);
    if (strcmp(shared.keys.token, settings->profile.keys.token) == 0) {
        shared.renew_ms = 0;
        shared.end_ms = 0;
    }
    pthread_mutex_unlock(&shared.lock);
    return is_temporary(&settings->profile);
}
