/* ringfort/json.h reads exactly RFC 8259, says what is wrong and where, and writes nothing but JSON. */
#include <math.h>

#include "conflict_util.h"
#include "ringfort/json.h"
#include "test_util.h"

static struct rf_json reader_of(const char *text)
{
    return rf_json_begin(rf_json_bytes(text));
}

static void assert_error(struct rf_json *json, const char *expected)
{
    struct rf_error error;
    assert_false(rf_json_end(json));
    assert_int_equal(rf_json_refuse(json, &error, "no"), RF_BAD_VALUE);
    assert_string_equal(error.text + strlen("no: "), expected);
}

/* Each mistake is named with its place. */
static void mistakes(void **state)
{
    static const char *const texts[][2] = {
        {"", "expected a value at offset 0"},
        {"\xef\xbb\xbf{}", "expected a value at offset 0"},
        {"[1,]", "expected a value at offset 3"},
        {"[,1]", "expected a value at offset 1"},
        {"{\"a\":}", "expected a value at offset 5"},
        {"nul", "expected a value at offset 0"},
        {"+1", "expected a value at offset 0"},
        {"01", "expected the end of the text at offset 1"},
        {"{} {}", "expected the end of the text at offset 3"},
        {"-", "expected a digit at offset 1"},
        {"1.e3", "expected a digit at offset 2"},
        {"1e+", "expected a digit at offset 3"},
        {"[[] 1]", "expected ',' or ']' at offset 4"},
        {"{\"a\":1]", "expected ',' or '}' at offset 6"},
        {"{\"a\":1,}", "expected a name in double quotes at offset 7"},
        {"{\"a\" 1}", "expected ':' at offset 5"},
        {"\"a", "the string has no end at offset 2"},
        {"\"\t\"", "a control character must be escaped at offset 1"},
        {"\"\\x\"", "invalid escape at offset 1"},
        {"\"\\ud83d\\u0061\"", "invalid escape at offset 1"},
        {"\"\\ude00\"", "invalid escape at offset 1"},
        {"\"\xe0\x9f\xbf\"", "invalid UTF-8 at offset 1"},
        {"\"\xed\xa0\x80\"", "invalid UTF-8 at offset 1"},
        {"\"\xf4\x90\x80\x80\"", "invalid UTF-8 at offset 1"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        struct rf_json json = reader_of(texts[i][0]);
        assert_error(&json, texts[i][1]);
    }
}

/* A text that is cut off anywhere is refused, and nothing behind it is read. */
static void cut_texts(void **state)
{
    static const char text[] = "{\"\\ud83d\\ude00\xf0\x9f\x98\x80\\n\": [-1.5e+3, false, {}]}";
    struct rf_json    json = rf_json_begin((struct rf_bytes){NULL, 0});
    (void)state;
    assert_false(rf_json_end(&json));
    for (size_t size = 1; size < sizeof(text); size++) {
        uint8_t *part = memcpy(malloc(size), text, size);
        json = rf_json_begin((struct rf_bytes){part, size});
        assert_int_equal(rf_json_end(&json), size == sizeof(text) - 1);
        free(part);
    }
}

/* The limit holds even if a caller raises it. */
static void nesting(void **state)
{
    uint8_t text[201];
    (void)state;
    for (uint32_t depth = 0; depth <= 100; depth++) {
        memset(text, '[', depth);
        text[depth] = '0';
        memset(text + depth + 1, ']', depth);
        struct rf_json json = rf_json_begin((struct rf_bytes){text, 2 * depth + 1}), low = json;
        json.max_nesting = 1000;
        low.max_nesting = 3;
        assert_int_equal(rf_json_end(&json), depth <= 64);
        assert_int_equal(rf_json_end(&low), depth <= 3);
    }
}

/* Values that nobody reads are skipped, names count without their escapes, and the first error stays. */
static void members(void **state)
{
    struct rf_json json =
        reader_of("{\"x\": [{}], \"\\u006fn\": true, \"s\": \"\\u0000\\u20ac\", \"n\": 1}");
    struct rf_json_quoted name = {0}, string = {0};
    bool                  on = false;
    char                  content[4];
    (void)state;
    assert_true(rf_json_read_object(&json) && rf_json_next_member(&json, &name));
    assert_int_equal(rf_json_peek(&json), RF_JSON_ARRAY);
    assert_true(rf_json_next_member(&json, &name) && rf_json_equals(name, "on"));
    assert_false(rf_json_equals(name, "o") || rf_json_equals(name, "in") ||
                 rf_json_equals(name, "one"));
    assert_true(rf_json_read_bool(&json, &on) && on);
    assert_true(rf_json_next_member(&json, &name) && rf_json_read_string(&json, &string));
    assert_int_equal(rf_json_decode(string, content).size, 4);
    assert_memory_equal(content, "\0\xe2\x82\xac", 4);
    struct rf_json early = json;
    assert_error(&early, "an array or object was not read to its end at offset 48");
    assert_true(rf_json_next_member(&json, &name));
    assert_false(rf_json_read_bool(&json, &on) || rf_json_next_member(&json, &name));
    assert_error(&json, "expected true or false at offset 55");
}

/* Integers are exact or refused. Doubles reach from 0 to infinity. */
static void numbers(void **state)
{
    static const int64_t     integers[] = {0, INT64_MAX, INT64_MIN};
    static const double      doubles[] = {19.99, -0.0025, 1e22, INFINITY, 0};
    static const char *const refused[] = {"9223372036854775808",
                                          "-9223372036854775809",
                                          "18446744073709551617",
                                          "1.0",
                                          "1e3",
                                          "\"1\""};
    struct rf_json           json =
        reader_of("[-0, 9223372036854775807, -9223372036854775808, 19.99, -2.5E-3, 1e+22, "
                  "1e99999999999999999999, 1e-99999999999999999999]");
    int64_t integer = 0;
    double  number = 0;
    (void)state;
    rf_json_read_array(&json);
    for (size_t i = 0; i < sizeof(integers) / sizeof(integers[0]); i++) {
        assert_true(rf_json_next_element(&json) && rf_json_read_integer(&json, &integer));
        assert_true(integer == integers[i]);
    }
    for (size_t i = 0; i < sizeof(doubles) / sizeof(doubles[0]); i++) {
        assert_true(rf_json_next_element(&json) && rf_json_read_double(&json, &number));
        assert_true(number == doubles[i]);
    }
    assert_true(!rf_json_next_element(&json) && rf_json_end(&json));
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        json = reader_of(refused[i]);
        assert_false(rf_json_read_integer(&json, &integer));
        assert_true(integer == INT64_MIN);
    }
}

static int32_t write_all(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    struct rf_json_writer writer = rf_json_write_to(out);
    rf_json_put_open(&writer, '{');
    rf_json_put_name(&writer, rf_json_bytes("\"\\\n\xc3\xa9\xc3"));
    rf_json_put_open(&writer, '[');
    rf_json_put_integer(&writer, -7);
    rf_json_put_open(&writer, '{');
    rf_json_put_close(&writer, '}');
    rf_json_put_value(&writer, rf_json_bytes("true"));
    rf_json_put_close(&writer, ']');
    rf_json_put_name(&writer, rf_json_bytes("key"));
    rf_json_put_string(&writer, in->key);
    rf_json_put_close(&writer, '}');
    return RF_OK;
}

/* The writer adds the punctuation, and makes a valid string of any bytes. */
static void writing(void **state)
{
    static const char expected[] =
        "{\"\\\"\\\\\\u000a\xc3\xa9\xef\xbf\xbd\":[-7,{},true],\"key\":\"\"}";
    struct answer answer = call_conflict(write_all, (struct rf_conflict_in){0});
    (void)state;
    assert_int_equal(answer.bytes.size, strlen(expected));
    assert_memory_equal(answer.bytes.data, expected, strlen(expected));
    free_answer(&answer);
}

/* Strings are scanned eight bytes at a time, so each byte is tried at each position of a word and of the remainder. */
static void bytes_in_strings(void **)
{
    for (uint32_t at = 1; at < 20; at++) {
        for (uint32_t byte = 0; byte < 256; byte++) {
            uint8_t text[] = "\"  !!##[[]]~~qqqqqqq\"";
            text[at] = (uint8_t)byte;
            struct rf_json json = rf_json_begin((struct rf_bytes){text, sizeof(text) - 1});
            assert_int_equal(rf_json_end(&json),
                             byte >= 0x20 && byte < 0x80 && byte != '"' && byte != '\\');
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mistakes),         cmocka_unit_test(cut_texts), cmocka_unit_test(nesting),
        cmocka_unit_test(members),          cmocka_unit_test(numbers),   cmocka_unit_test(writing),
        cmocka_unit_test(bytes_in_strings),
    };
    return cmocka_run_group_tests_name("json_header", tests, NULL, NULL);
}
