/* conflict-json-merge: the later write wins each field, in whatever order the stores meet. */
#include <stdio.h>

#include "conflict_util.h"
#include "test_util.h"

static uint64_t n_comparisons;
#define rf_compare(a, b) (n_comparisons++, rf_compare(a, b))

/* NOLINTNEXTLINE(bugprone-suspicious-include): so that the sanitizers check it */
#include "../../plugins/conflict-json-merge/conflict_json_merge.c"

static struct options options;
static struct answer  stores[3];
static char           refusal[240];

static int reset(void **state)
{
    (void)state;
    options.max_size = 1 << 20;
    for (uint32_t i = 0; i < 3; i++) {
        free_answer(&stores[i]);
    }
    return 0;
}

static int32_t write_at(uint32_t store, uint64_t stamp, const char *text)
{
    struct rf_value old = {.bytes = stores[store].bytes};
    struct answer   answer =
        call_conflict(change, (struct rf_conflict_in){.options = &options,
                                                      .values = &old,
                                                      .n_values = old.bytes.data != NULL,
                                                      .sent = rf_json_bytes(text),
                                                      .dot = {stamp, store}});
    memcpy(refusal, answer.error, sizeof(refusal));
    if (answer.rc == RF_OK) {
        free_answer(&stores[store]);
        stores[store] = answer;
    } else {
        free_answer(&answer);
    }
    return answer.rc;
}

static void merge_into(uint32_t store, uint32_t other)
{
    struct rf_value both[2] = {{.bytes = stores[store].bytes}, {.bytes = stores[other].bytes}};
    struct answer   answer =
        call_conflict(merge, (struct rf_conflict_in){.values = both, .n_values = 2});
    assert_int_equal(answer.rc, RF_OK);
    free_answer(&stores[store]);
    stores[store] = answer;
}

static void assert_shows(uint32_t store, const char *expected)
{
    struct rf_value value = {.bytes = stores[store].bytes};
    struct answer   answer =
        call_conflict(show, (struct rf_conflict_in){.values = &value, .n_values = 1});
    char text[256];
    snprintf(text, sizeof(text), "%.*s", (int)answer.bytes.size, (const char *)answer.bytes.data);
    assert_string_equal(text, expected);
    free_answer(&answer);
}

/* An old field does not win by being merged with a new write first, a removed one does not return, and stores break ties. */
static void three_stores(void **state)
{
    for (uint32_t order = 0; order < 6; order++) {
        uint32_t first = order % 3, second = (first + 1 + order / 3) % 3;
        reset(state);
        write_at(0, 1, "{\"a\": 1, \"gone\": 1, \"back\": 1}");
        write_at(1, 2, "{\"a\": 2, \"gone\": null, \"back\": null}");
        write_at(2, 3, "{\"back\": 3, \"tie\": 2}");
        write_at(0, 3, "{\"tie\": 0}");
        merge_into(first, second);
        merge_into(first, 3 - first - second);
        merge_into(first, second);
        assert_shows(first, "{\"a\":2,\"back\":3,\"tie\":2}");
    }
}

/* Names count without their escapes, the last of equal ones wins, and values stay as they were sent. */
static void names_and_values(void **state)
{
    (void)state;
    write_at(0, 1, " {} ");
    assert_shows(0, "{}");
    write_at(0, 2, "{\"\":0}");
    write_at(0, 3, "{\"b\": 1, \"a\": {\"x\": 1}, \"\\u0062\": \"null\", \"b\\u0000\\\"\": 1.50}");
    write_at(0, 4, "{\"\\u0061\": {\"y\": null}}");
    assert_shows(0, "{\"\":0,\"a\":{\"y\": null},\"b\":\"null\",\"b\\u0000\\\"\":1.50}");
}

/* Anything but one object is the client's mistake. */
static void other_texts(void **state)
{
    static const char *const texts[] = {"", "null", "[]", "\xff", "{}x", "{\"\":0", "{\"a\":1,}"};
    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        assert_int_equal(write_at(0, 1, texts[i]), RF_BAD_VALUE);
        assert_non_null(strstr(refusal, "send a JSON object: expected "));
    }
}

/* The stored form must stay readable. A damaged one, or a full arena, fails the call. */
static void stored_form(void **state)
{
    static const char stored[] = "JM01\7\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\1\0\0\0\2\0\0\0a12";
    (void)state;
    write_at(2, 7, "{\"a\": 12}");
    assert_int_equal(stores[2].bytes.size, sizeof(stored) - 1);
    assert_memory_equal(stores[2].bytes.data, stored, sizeof(stored) - 1);
    for (arena_blocks.n_allowed = 0; arena_blocks.n_allowed < 3; arena_blocks.n_allowed++) {
        assert_int_equal(write_at(2, 8, "{}"), RF_FAILED);
    }
    while (stores[2].bytes.size-- != 0) {
        assert_true(stores[2].bytes.size == TAG_SIZE || write_at(2, 8, "{}") == RF_FAILED);
    }
}

/* n different fields that begin with the letter, in no order. */
static const char *object_of(char letter, uint32_t n)
{
    static char text[1 << 18];
    int         at = 0;
    for (uint32_t i = 0; i < n; i++) {
        at += sprintf(text + at, "%c\"%c%u\":1", i == 0 ? '{' : ',', letter, i * 7919 % 10007);
    }
    memcpy(text + at, "}", 2);
    return text;
}

/* An object that a merge has led above a limit can change, but not grow. */
static void limits(void **state)
{
    static const struct {
        uint32_t    max_size, n_fields;
        const char *named;
    } cases[] = {{1024, 34, "max_size"}, {1 << 20, FIELDS_MAX, "10000 fields"}};
    for (uint32_t i = 0; i < 2; i++) {
        reset(state);
        options.max_size = cases[i].max_size;
        assert_int_equal(write_at(0, 1, object_of('a', cases[i].n_fields + 1)), RF_BAD_VALUE);
        assert_int_equal(write_at(0, 1, object_of('a', cases[i].n_fields)), RF_OK);
        assert_int_equal(write_at(1, 2, object_of('b', 2)), RF_OK);
        merge_into(0, 1);
        assert_int_equal(write_at(0, 3, "{\"a0\": 2, \"b0\": null}"), RF_OK);
        assert_int_equal(write_at(0, 4, "{\"c\": 1}"), RF_BAD_VALUE);
        assert_non_null(strstr(refusal, cases[i].named));
    }
}

/* A write takes n log n comparisons, and a merge a few for each field. Each operation is called twice here. */
static void costs(void **state)
{
    (void)state;
    write_at(0, 1, object_of('a', FIELDS_MAX));
    n_comparisons = 0;
    write_at(1, 2, object_of('a', FIELDS_MAX));
    assert_in_range(n_comparisons / 2, FIELDS_MAX, 17 * FIELDS_MAX);
    n_comparisons = 0;
    merge_into(0, 1);
    assert_in_range(n_comparisons / 2, FIELDS_MAX, 5 * 2 * FIELDS_MAX);
    assert_int_equal(rf_compare(stores[0].bytes, stores[1].bytes), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(three_stores, reset),
        cmocka_unit_test_setup(names_and_values, reset),
        cmocka_unit_test_setup(other_texts, reset),
        cmocka_unit_test_setup(stored_form, reset),
        cmocka_unit_test_setup(limits, reset),
        cmocka_unit_test_setup(costs, reset),
    };
    return cmocka_run_group_tests_name("conflict_json_merge", tests, NULL, reset);
}
