/* Switches, sizes and times as people write them. */
#include "test_util.h"

#include "config/spelling.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

struct sample {
    const char      *text;
    int64_t          value;
    enum rf_spelling found;
};

static void assert_samples(enum rf_spelling (*read)(struct rf_slice, int64_t *),
                           const struct sample *samples, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        int64_t          value = 0;
        enum rf_spelling found = read(rf_slice_str(samples[i].text), &value);
        if (found != samples[i].found || value != samples[i].value) {
            fail_msg("'%s' gives %lld with the result %d", samples[i].text, (long long)value,
                     found);
        }
    }
}

/* Decimal and binary units stay apart, and bits are not taken for bytes. */
static void sizes(void **state)
{
    static const struct sample samples[] = {{"0", 0, RF_SPELLING_OK},
                                            {"64 MB", 64000000, RF_SPELLING_OK},
                                            {"64M", 64000000, RF_SPELLING_OK},
                                            {"64mib", 64 << 20, RF_SPELLING_OK},
                                            {"1.5Gi", 1536 << 20, RF_SPELLING_OK},
                                            {"0.1KiB", 102, RF_SPELLING_OK},
                                            {"64", 0, RF_SPELLING_NO_UNIT},
                                            {"MB", 0, RF_SPELLING_NO_NUMBER},
                                            {"-1MB", 0, RF_SPELLING_NO_NUMBER},
                                            {"1,5GB", 0, RF_SPELLING_COMMA},
                                            {"64Mb", 0, RF_SPELLING_UNKNOWN_UNIT},
                                            {"1G5M", 0, RF_SPELLING_UNKNOWN_UNIT},
                                            {"9999999TiB", 0, RF_SPELLING_TOO_LARGE}};
    static const struct sample rates[] = {{"1.5MB/s", 1500000, RF_SPELLING_OK},
                                          {"0", 0, RF_SPELLING_OK},
                                          {"50MiB", 0, RF_SPELLING_UNKNOWN_UNIT}};
    (void)state;
    assert_samples(rf_spelling_size, samples, COUNT(samples));
    assert_samples(rf_spelling_rate, rates, COUNT(rates));
}

static enum rf_spelling read_offset(struct rf_slice text, int64_t *ret_ms)
{
    return rf_spelling_signed(rf_spelling_duration, text, ret_ms);
}

/* Every part of a time needs its unit, and M is not guessed. */
static void durations(void **state)
{
    static const struct sample samples[] = {{"1h30m", 5400000, RF_SPELLING_OK},
                                            {"1 hour 30 min", 5400000, RF_SPELLING_OK},
                                            {"1.5H", 5400000, RF_SPELLING_OK},
                                            {"1w", 604800000, RF_SPELLING_OK},
                                            {"-14d", 0, RF_SPELLING_NO_NUMBER},
                                            {"1h30", 0, RF_SPELLING_NO_UNIT},
                                            {"1M", 0, RF_SPELLING_UNKNOWN_UNIT},
                                            {"0.5ms", 0, RF_SPELLING_TOO_FINE},
                                            {"", 0, RF_SPELLING_NO_NUMBER},
                                            {"9223372036854775807ms1ms", 0, RF_SPELLING_TOO_LARGE}};
    static const struct sample offsets[] = {{"-1m0.5s", -60500, RF_SPELLING_OK},
                                            {"1s", 1000, RF_SPELLING_OK},
                                            {"--1s", 0, RF_SPELLING_NO_NUMBER}};
    (void)state;
    assert_samples(rf_spelling_duration, samples, COUNT(samples));
    assert_samples(read_offset, offsets, COUNT(offsets));
}

static enum rf_spelling read_instant(struct rf_slice text, int64_t *ret_ms)
{
    return rf_spelling_instant(text, ret_ms) ? RF_SPELLING_OK : RF_SPELLING_NO_NUMBER;
}

/* The examples of RFC 3339, section 5.8, and days that do not exist. */
static void instants(void **state)
{
    static const struct sample samples[] = {
        {"1985-04-12T23:20:50.52Z", INT64_C(482196050520), RF_SPELLING_OK},
        {"1996-12-19T16:39:57-08:00", INT64_C(851042397000), RF_SPELLING_OK},
        {"1990-12-31t23:59:60z", INT64_C(662688000000), RF_SPELLING_OK},
        {"1937-01-01 12:00:27.87+00:20", INT64_C(-1041337172130), RF_SPELLING_OK},
        {"1996-12-19T16:39:57-0800", INT64_C(851042397000), RF_SPELLING_OK},
        {"2027-02-29T00:00:00Z", 0, RF_SPELLING_NO_NUMBER},
        {"2027-00-01T00:00:00Z", 0, RF_SPELLING_NO_NUMBER},
        {"2027-01-00T00:00:00Z", 0, RF_SPELLING_NO_NUMBER},
        {"2027-01-01T00:00:00.Z", 0, RF_SPELLING_NO_NUMBER},
        {"2027-01-01", 0, RF_SPELLING_NO_NUMBER}};
    char text[32];
    (void)state;
    assert_samples(read_instant, samples, COUNT(samples));
    rf_spelling_write_instant(INT64_MAX, text);
    assert_string_equal("9999-12-31T23:59:59Z", text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(sizes), cmocka_unit_test(durations),
                                       cmocka_unit_test(instants)};
    return cmocka_run_group_tests_name("spelling", tests, NULL, NULL);
}
