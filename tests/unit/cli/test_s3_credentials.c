/* The renewal of temporary credentials, with a clock that the test sets. No request is sent. */
#include "test_util.h"

#include <stdio.h>

#include "cli/backup/s3/s3_credentials.h"
#include "config/spelling.h"
#include "io/clock.h"

#define MINUTE_MS INT64_C(60000)

static struct rf_s3_settings settings;
static struct rf_s3_outcome  outcome;

/* The id of the keys in use at this minute; empty: there are none. @param id what the process would give; NULL: it fails */
static const char *get_at(int minute, const char *id, int life_minutes)
{
    char end[32];
    rf_clock_set_offset(minute * MINUTE_MS);
    rf_spelling_write_instant((int64_t)rf_clock_now().wall_ms + life_minutes * MINUTE_MS, end);
    snprintf(
        settings.profile.process, sizeof(settings.profile.process),
        "echo '{\"Version\":1,\"AccessKeyId\":\"%s\",\"SecretAccessKey\":\"secret\",\"Expiration\":\"%s\"}'; exit %d",
        id == NULL ? "" : id, end, id == NULL);
    return rf_s3_credentials_get(&settings, &outcome) ? settings.profile.keys.id : "";
}

/* Keys serve until their end, whatever a renewal gives. Only a source that has never worked fails for good. */
static void failed_renewals(void **state)
{
    (void)state;
    assert_string_equal("", get_at(0, NULL, 0));
    assert_int_equal(RF_S3_REFUSED, outcome.verdict);
    assert_string_equal("first", get_at(0, "first", 60));
    assert_string_equal("first", get_at(56, NULL, 0));
    assert_string_equal("first", get_at(56, "too soon", 60));
    assert_string_equal("first", get_at(57, "stale", -1));
    assert_string_equal("second", get_at(58, "second", 60));

    assert_string_equal("", get_at(120, NULL, 0));
    assert_int_equal(RF_S3_AGAIN, outcome.verdict);
    assert_string_equal("third", get_at(120, "third", 60));

    assert_true(rf_s3_credentials_expire(&settings));
    assert_string_equal("", get_at(120, NULL, 0));
    assert_int_equal(RF_S3_AGAIN, outcome.verdict);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(failed_renewals)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
