/* Log lines are valid logfmt for any values, so that no input can forge a field or a line. */
#include "test_util.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"

static char line[4096];
static int  saved, file;

static void begin(void)
{
    char path[] = "/tmp/rf-log-XXXXXX";
    file = mkstemp(path);
    assert_true(file >= 0);
    unlink(path);
    saved = dup(STDERR_FILENO);
    dup2(file, STDERR_FILENO);
}

/* The output since begin(), from the field after `event=e ` on. */
static const char *end(void)
{
    dup2(saved, STDERR_FILENO);
    close(saved);
    ssize_t n = pread(file, line, sizeof(line) - 1, 0);
    close(file);
    assert_true(n >= 0);
    line[n] = 0;
    const char *fields = strstr(line, " event=e ");
    return fields == NULL ? line : fields + strlen(" event=e ");
}

/* Sets up the log while standard error is a file: for a pipe, such as that of a test run, it opens a descriptor of its own. */
static void set_up_log(enum rf_log_level level, const char *node)
{
    begin();
    rf_log_setup(level, node);
    (void)end();
}

#define LOGGED(expected, ...)                                                                      \
    do {                                                                                           \
        begin();                                                                                   \
        rf_log(RF_LOG_WARN, "e", __VA_ARGS__);                                                     \
        assert_string_equal(expected "\n", end());                                                 \
    } while (0)

/* Values are formatted as by printf. */
static void values(void **state)
{
    (void)state;
    LOGGED("a=1 b=-2 c=3", "a=%u b=%d c=%llu", 1u, -2, 3ull);
    LOGGED("a=-9223372036854775808 b=18446744073709551615", "a=%lld b=%llu", (long long)INT64_MIN,
           (unsigned long long)UINT64_MAX);
    LOGGED("a=00000000000000ff b=ff c=07 d=12", "a=%016llx b=%x c=%02x d=%zu", 255ull, 255u, 7u,
           (size_t)12);
    LOGGED("a=5% b=c", "a=%d%% b=%c", 5, 'c');
    LOGGED("a=abc b=ab c=a", "a=%s b=%.*s c=%.1s", "abc", 2, "abc", "abc");
}

/* Quotes, spaces and newlines in a value do not end it. */
static void forged_values(void **state)
{
    (void)state;
    LOGGED("path=\"/x\\\"level=error\" n=1", "path=\"%s\" n=%d", "/x\"level=error", 1);
    LOGGED("path=\"/x\\\"l\" n=1", "path=\"%.*s\" n=%d", 4, "/x\"level=error", 1);
    LOGGED("a=\"two words\" b=\"x\\\"y\" c=\"\" d=\"k=v\"", "a=%s b=%s c=%s d=%s", "two words",
           "x\"y", "", "k=v");
    LOGGED("a=\"x\\\\\" b=\"x\\ny?\"", "a=\"%s\" b=\"%s\"", "x\\", "x\ny\x1b");
    LOGGED("a=x/y", "a=%s/%s", "x", "y");
}

/* A long value is cut, and its quote and line are closed. */
static void long_values(void **state)
{
    (void)state;
    char text[5000];
    memset(text, '"', sizeof(text) - 1);
    text[sizeof(text) - 1] = 0;
    begin();
    rf_log(RF_LOG_WARN, "e", "a=\"%s\" b=%d", text, 1);
    const char *fields = end();
    size_t      n = strlen(fields);
    assert_true(strlen(line) <= 2048);
    assert_true(n % 2 == 1 && n > 1900); /* a="…" and a newline, with complete escapes in between */
    assert_memory_equal("\\\"\"\n", fields + n - 4, 4);
}

/* Lines below the configured level are not written, and each line names the node. */
static void levels(void **state)
{
    (void)state;
    begin();
    rf_log(RF_LOG_DEBUG, "e", "a=%d", 1);
    assert_string_equal("", end());
    set_up_log(RF_LOG_DEBUG, "n1");
    begin();
    rf_log(RF_LOG_DEBUG, "e", "a=%d", 1);
    assert_string_equal("a=1\n", end());
    assert_non_null(strstr(line, "Z level=debug node=n1 event=e "));
    rf_log_set_level(RF_LOG_WARN);
    LOGGED("a=1", "a=%d", 1);
    assert_non_null(strstr(line, "Z level=warn node=n1 event=e "));
    set_up_log(RF_LOG_INFO, NULL);
}

/* A restart in place frees the configuration, and the log goes on with its copy of the node's name. */
static void name_is_copied(void **state)
{
    (void)state;
    char *name = strdup("n1");
    set_up_log(RF_LOG_INFO, name);
    free(name);
    LOGGED("a=1", "a=%d", 1);
    assert_non_null(strstr(line, " node=n1 event=e "));
    set_up_log(RF_LOG_INFO, NULL);
}

/* A number that grows one by one is logged at 1, 2, 4, 8 and so on; one that jumps is logged at once. */
static void counted_events(void **state)
{
    (void)state;
    uint64_t logged = 0;
    assert_false(rf_log_has_doubled(0, &logged));
    for (uint64_t n = 1; n <= 64; n++) {
        assert_int_equal(rf_log_has_doubled(n, &logged), (n & (n - 1)) == 0);
        assert_false(rf_log_has_doubled(n, &logged));
    }
    assert_true(rf_log_has_doubled(1000, &logged));
    assert_false(rf_log_has_doubled(1999, &logged));
}

static _Atomic int n_writers;

/* Each line is one letter, repeated as often as belongs to that letter. */
static void *write_lines(void *unused)
{
    char text[300];
    for (int i = 0; i < 5000; i++) {
        int size = 10 + i % 26 * 10;
        memset(text, 'a' + i % 26, (size_t)size);
        rf_log(RF_LOG_INFO, "e", "x=%.*s", size, text);
    }
    atomic_fetch_sub(&n_writers, 1);
    return unused;
}

/* A reader gets a kept line whole or not at all, while two threads write over it; and the level that is printed does not matter. */
static void kept_lines_are_whole(void **state)
{
    (void)state;
    pthread_t threads[2];
    char      text[RF_LOG_LINE_MAX + 1];
    size_t    size = 0;
    rf_log_set_level(RF_LOG_ERROR);
    rf_log_keep();
    uint64_t first = rf_log_next();
    n_writers = 2;
    for (int i = 0; i < 2; i++) {
        assert_int_equal(0, pthread_create(&threads[i], NULL, write_lines, NULL));
    }
    while (atomic_load(&n_writers) != 0) {
        if (rf_log_read(rf_log_oldest(), text, &size) == RF_LOG_FOUND) {
            text[size] = 0;
            const char *value = strstr(text, " x=") + 3;
            assert_int_equal(10 + (*value - 'a') * 10, strlen(value));
            assert_int_equal(strlen(value), strspn(value, (const char[]){*value, 0}));
        }
    }
    for (int i = 0; i < 2; i++) {
        pthread_join(threads[i], NULL);
    }
    rf_log(RF_LOG_DEBUG, "e", "x=no");
    rf_log(RF_LOG_INFO, "e", "x=last");
    assert_int_equal(first + 10001, rf_log_next());
    assert_int_equal(RF_LOG_GONE, rf_log_read(first, text, &size));
    assert_int_equal(RF_LOG_FOUND, rf_log_read(first + 10000, text, &size));
    assert_int_equal(RF_LOG_NOT_YET, rf_log_read(first + 10001, text, &size));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values),
        cmocka_unit_test(forged_values),
        cmocka_unit_test(long_values),
        cmocka_unit_test(levels),
        cmocka_unit_test(counted_events),
        cmocka_unit_test(name_is_copied),
        cmocka_unit_test(kept_lines_are_whole),
    };
    return cmocka_run_group_tests_name("log", tests, NULL, NULL);
}
