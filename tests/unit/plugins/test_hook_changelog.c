/* hook-changelog acknowledges only changes that are completely in its files, and limits their size (C11). */
#include "test_util.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "plugins/call/abi.h"

/* The disk is full for a moment: one call writes a part, the next one fails, and all others succeed. */
static unsigned calls_before_full = 1000;

static ssize_t write_nearly_full(int fd, const void *bytes, size_t size)
{
    calls_before_full--;
    if (calls_before_full == 0) {
        errno = ENOSPC;
        return -1;
    }
    return write(fd, bytes, calls_before_full == 1 ? size / 3 : size);
}

#undef _DEFAULT_SOURCE /* the plugin defines it */
#define write write_nearly_full
#include "../../plugins/hook-changelog/hook_changelog.c"
#undef write

static size_t read_file(const char *dir, unsigned number, char *text, size_t room)
{
    char path[256];
    snprintf(path, sizeof(path), "%s/changes-%016u.ndjson", dir, number);
    int fd = open(path, O_RDONLY);
    assert_true(fd >= 0);
    ssize_t size = read(fd, text, room - 1);
    assert_true(size >= 0);
    text[size] = 0;
    (void)close(fd);
    assert_int_equal(0, unlink(path));
    return (size_t)size;
}

/* After an error nothing more is written to the file, so that only its last line is incomplete. The changes come again, in the
 * next file. */
static void a_full_disk_loses_no_line(void **state)
{
    (void)state;
    static char      text[100000];
    char             dir[] = "/tmp/changelog-XXXXXX", value[1000] = {0};
    struct options   options = {.file_size = 1 << 20, .keep = 1 << 30};
    struct rf_value  one = {.bytes = {(const uint8_t *)value, sizeof(value)}, .dot = {10, 1}};
    struct rf_change list[10];
    struct rf_error  error = {0};
    void            *log = NULL;
    for (uint32_t i = 0; i < 10; i++) {
        list[i] = (struct rf_change){.position = i,
                                     .key = {(const uint8_t *)"k", 1},
                                     .values = &one,
                                     .n_values = 1,
                                     .value_size = sizeof(one)};
    }
    struct rf_changes changes = {
        .size = sizeof(changes), .change_size = sizeof(*list), .list = list, .n = 10};
    assert_non_null(mkdtemp(dir));
    struct rf_hook_in in = {.size = sizeof(in), .options = &options, .table = "t", .dir = dir};
    assert_int_equal(RF_OK, start(&in, &log, &error));
    assert_int_equal(RF_OK, write_changes(log, &changes, &error));
    calls_before_full = 2;
    assert_int_not_equal(RF_OK, write_changes(log, &changes, &error));
    assert_string_equal("No space left on device", error.text);
    calls_before_full = 1000;
    assert_int_equal(RF_OK, write_changes(log, &changes, &error));
    stop(log);
    size_t first = read_file(dir, 1, text, sizeof(text));
    assert_true(text[first - 1] != '\n');
    size_t second = read_file(dir, 2, text, sizeof(text));
    assert_int_equal(second + second / 3, first);
    assert_true(text[second - 1] == '\n');
    assert_int_equal(0, rmdir(dir));
}

static bool has_file(const char *dir, unsigned number)
{
    char path[256];
    snprintf(path, sizeof(path), "%s/changes-%016u.ndjson", dir, number);
    return access(path, F_OK) == 0;
}

/* The option `keep` deletes the oldest files, also those of an earlier start, and no others. Method: each change fills a file, and
 * `keep` has room for three of them and a half. */
static void the_oldest_files_are_deleted(void **state)
{
    (void)state;
    static char       text[10000], value[3000];
    char              dir[] = "/tmp/changelog-XXXXXX", place[64];
    struct options    options = {.file_size = 4096, .keep = 4096 * 7 / 2};
    struct rf_value   one = {.bytes = {(const uint8_t *)value, sizeof(value)}, .dot = {10, 1}};
    struct rf_change  change = {.log = 7,
                                .key = {(const uint8_t *)"k", 1},
                                .values = &one,
                                .n_values = 1,
                                .value_size = sizeof(one)};
    struct rf_changes changes = {
        .size = sizeof(changes), .change_size = sizeof(change), .list = &change, .n = 1};
    struct rf_error error = {0};
    void           *log = NULL;
    assert_non_null(mkdtemp(dir));
    struct rf_hook_in in = {.size = sizeof(in), .options = &options, .table = "t", .dir = dir};
    assert_int_equal(RF_OK, start(&in, &log, &error));
    for (unsigned n = 1; n <= 12; n++) {
        if (n == 6) {
            stop(log);
            assert_int_equal(RF_OK, start(&in, &log, &error));
        }
        change.position = 100 + n;
        assert_int_equal(RF_OK, write_changes(log, &changes, &error));
        for (unsigned number = 1; number <= n; number++) {
            assert_int_equal(number + 3 > n, has_file(dir, number));
        }
    }
    stop(log);
    for (unsigned number = 10; number <= 12; number++) {
        assert_true(read_file(dir, number, text, sizeof(text)) >= 4096);
        snprintf(place, sizeof(place), "\"log\":7,\"position\":%u,", 100 + number);
        assert_non_null(strstr(text, place));
    }
    assert_int_equal(0, rmdir(dir));
}

/* A reader may delete, move or empty the file that is being written, or remove its directory. The next change is in a file all the
 * same, and names go on ascending. */
static void the_reader_takes_files_away(void **state)
{
    (void)state;
    char              text[1000], dir[] = "/tmp/changelog-XXXXXX", path[PATH_SIZE], moved[256];
    struct options    options = {.file_size = 1 << 20, .keep = 1 << 30};
    struct rf_change  change = {.key = {(const uint8_t *)"k", 1}};
    struct rf_changes changes = {
        .size = sizeof(changes), .change_size = sizeof(change), .list = &change, .n = 1};
    struct rf_error error = {0};
    void           *log = NULL;
    assert_non_null(mkdtemp(dir));
    struct rf_hook_in in = {.size = sizeof(in), .options = &options, .table = "t", .dir = dir};
    assert_int_equal(RF_OK, start(&in, &log, &error));
    assert_int_equal(RF_OK, write_changes(log, &changes, &error));
    size_t line = read_file(dir, 1, text, sizeof(text)); /* deletes it */
    assert_int_equal(RF_OK, write_changes(log, &changes, &error));
    assert_int_equal(line, read_file(dir, 2, text, sizeof(text)));
    assert_int_equal(0, rmdir(dir));
    assert_int_equal(RF_OK, write_changes(log, &changes, &error));
    path_of(log, 3, path);
    snprintf(moved, sizeof(moved), "%s/taken", dir);
    assert_int_equal(0, rename(path, moved));
    assert_int_equal(RF_OK, write_changes(log, &changes, &error));
    path_of(log, 4, path);
    assert_int_equal(0, truncate(path, 0));
    assert_int_equal(RF_OK, write_changes(log, &changes, &error));
    assert_int_equal(line, read_file(dir, 4, text, sizeof(text)));
    stop(log);
    bool remembers = getxattr(dir, LAST_NUMBER, NULL, 0) > 0; /* the file system can */
    assert_int_equal(RF_OK, start(&in, &log, &error));
    stop(log);
    assert_int_equal(0, read_file(dir, remembers ? 5 : 1, text, sizeof(text)));
    assert_int_equal(0, unlink(moved));
    assert_int_equal(0, rmdir(dir));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_full_disk_loses_no_line),
                                       cmocka_unit_test(the_oldest_files_are_deleted),
                                       cmocka_unit_test(the_reader_takes_files_away)};
    return cmocka_run_group_tests_name("hook_changelog", tests, NULL, NULL);
}
