/* index-json: its frozen terms, its options and errors, and its queries against a model that never sees a term. */
#include <stdio.h>

#include "base/rng.h"
#include "format/row.h"
#include "plugins/index_util.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static struct rf_registry   *registry;
static struct rf_plugin_use *use;
static struct rf_buf         hex, bounds;
static struct rf_problems    problems;

static bool try_options(const char *yaml)
{
    rf_plugin_use_drop(use);
    rf_problems_fini(&problems);
    problems = (struct rf_problems){0};
    use = test_index(registry, "index-json", yaml, &problems);
    rf_buf_append(&problems.text, "", 1);
    return use != NULL;
}

static void use_fields(const char *fields)
{
    char yaml[600];
    snprintf(yaml, sizeof(yaml), "fields: '%s'", fields);
    assert_true(try_options(yaml));
}

static void take(void *, uint32_t, struct rf_terms terms)
{
    assert_int_not_equal(terms.status, RF_TERMS_FAILED);
    rf_buf_printf(&hex, "%s", terms.status == RF_TERMS_TOO_LARGE ? "too large" : "");
    for (struct rf_slice term; rf_terms_next(&terms, &term);) {
        rf_buf_printf(&hex, "%s", hex.size == 0 ? "" : " ");
        for (size_t i = 0; i < term.size; i++) {
            rf_buf_printf(&hex, "%02x", term.data[i]);
        }
    }
}

/* The terms in hexadecimal, which sorts like their bytes. */
static const char *terms_in(struct rf_slice value, const struct rf_term_range *range)
{
    struct rf_index_item item = {rf_slice_str("k"), value};
    rf_buf_clear(&hex);
    assert_true(rf_index_call_terms(&(struct rf_terms_call){
        .plugin = use, .items = &item, .n_items = 1, .first_in = range, .take = take}));
    return (const char *)hex.data;
}

static bool matches(struct rf_slice value, const char *where)
{
    struct rf_term_range range;
    char                 why[RF_REASON_SIZE];
    if (!rf_ok(rf_index_call_query(use, rf_slice_str(where), &bounds, &range, why))) {
        fail_msg("%s: %s", where, why);
    }
    return terms_in(value, &range)[0] != 0;
}

static void assert_refused(const char *where, const char *text)
{
    struct rf_term_range range;
    char                 why[RF_REASON_SIZE];
    assert_rc(RF_BAD_INDEX_QUERY,
              rf_index_call_query(use, rf_slice_str(where), &bounds, &range, why));
    if (strstr(why, text) == NULL) {
        fail_msg("%.100s: %s", where, why);
    }
}

/* Stored index files contain these bytes. If one changes, the plugin needs a new `format`. */
static void test_terms_are_frozen(void **)
{
    static const char *const cases[][3] = {
        {"/a", "{\"a\":null}", "01"},
        {"/*", "[false,true,0,-0,-0.00e7]", "02 03 05 05 05"},
        {"/*", "[100,1e2,100.0,0.1E+3,1000e-1]", "06830b00 06830b00 06830b00 06830b00 06830b00"},
        {"/*", "[12.345,0.05,-1.5]", "06820d233300 067f3300 047eefff"},
        {"/*", "[9007199254740993]", "06905b08145d374b0a5e00"},
        {"/*", "[1e99,1e100,1e-102]", "06e40b00 06ff3b9aca650b00 06003b9ac99b0b00"},
        {"/*", "[1e99999999999999999999999,1e-99999999999999999999999]",
         "06ff773594000b00 0600000000000b00"},
        {"/*", "[\"\",\"Ab\",\"\\u0000\\u0001\\n\"]", "0700 07416200 07010101020a00"},
        {"/*", "[\"ä\",\"\\u00e4\",\"\\ud83d\\ude00\",\"\\ud83d\"]",
         "07c3a400 07c3a400 07f09f988000 07eda0bd00"},
        {"/a", "\xef\xbb\xbf \r\n{ \"\\u0061\" : true }\n", "03"},
        {"/a~1b/~0/", "{\"a\\/b\":{\"~\":{\"\":true}}}", "03"},
        {"/a/1 /a/01", "{\"a\":[false,true]}", "0301"},
        {"/a/1", "{\"a\":{\"1\":true}}", "03"},
        {"/b  /a /c /d", "{\"a\":true,\"b\":false,\"d\":[1]}", "02030101"},
        {"/a", "{\"a\":false,\"a\":true}", "03"},
        {"/a/b", "{\"a\":{\"b\":1},\"a\":{}}", ""},
        {"/a /b", "{\"b\":1}", ""},
        {"/a", "{\"a\":{}}", ""},
        {"/a", "{\"b\":{\"a\":1}}", ""},
        {"/a /t/*/x /b", "{\"t\":[{\"x\":true},7,{\"x\":false}],\"a\":0,\"b\":true}",
         "050303 050103 050203"},
        {"/t/*", "{\"t\":[[1],true,{}]}", "03"},
        {"/t/* /t/0", "{\"t\":[false,true]}", "0202 0302"},
        {"/a /t/*", "{\"a\":true,\"t\":[]}", "0301"},
        {"/a /t/*", "{\"a\":true,\"t\":\"x\"}", "0301"},
        {"/t/*", "{\"t\":[]}", ""},
        {"/a", "", ""},
        {"/a", "{\"a\":1", ""},
        {"/a", "{\"a\":1}x", ""},
        {"/a", "{\"a\":1,\"b\":[{]}}", ""},
        {"/a", "{\"a\":1,\"b\":\"\xff\"}", ""},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        use_fields(cases[i][0]);
        assert_string_equal(terms_in(rf_slice_str(cases[i][1]), NULL), cases[i][2]);
    }
    assert_int_equal(((const struct rf_index_ops *)use->ops)->format, 1);
}

static void test_fold_case(void **)
{
    assert_true(try_options("{fields: /*, fold_case: true}"));
    assert_string_equal(
        terms_in(rf_slice_str("[\"@AZ[\",\"\\u00c4ẞ\",\"ΣςЯ\",\"Āā\",\"\\u212a𐐀İ\"]"), NULL),
        "0740617a5b00 07c3a4c39f00 07cf83cf83d18f00 07c481c48100 076bf09090a8c4b000");
    assert_true(matches(rf_slice_str("[\"änn\"]"), "{\"/*\":{\"prefix\":\"ÄN\"}}"));
}

static void test_bad_options(void **)
{
    static const char *const cases[][2] = {
        {"fold_case: true", "set `fields`"},
        {"fields: email", "starts with a slash"},
        {"fields: /a, /b", "not commas"},
        {"fields: /a /b /c /d /e", "at most four"},
        {"fields: /a~2", "~0 for a tilde"},
        {"fields: /a~", "~0 for a tilde"},
        {"fields: /a/* /b/*", "only one *"},
        {"fields: /a /a", "twice"},
        {"fields: /1/2/3/4/5/6/7/8/9/0/1/2/3/4/5/6/7", "16 segments"},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        assert_false(try_options(cases[i][0]));
        assert_non_null(strstr((const char *)problems.text.data, cases[i][1]));
    }
}

static void test_bad_queries(void **)
{
    static const char *const cases[][2] = {
        {"[]", "`where` must be a JSON object. The form is {\"/a\": VALUE, \"/b\": VALUE}"},
        {"{\"/a\":1} 2", "must be a JSON object"},
        {"{\"/a\":{\"gt\":", "must be a JSON object"},
        {"{\"a\":1}", "\"a\" is not a field of this index; fields start with a slash"},
        {"{\"/c\":1}", "gt, gte, lt, lte or prefix"},
        {"{\"/b\":1}", "\"/a\" needs one value"},
        {"{\"/b\":1,\"/a\":{\"lt\":1}}", "\"/a\" needs one value"},
        {"{\"/a\":1,\"\\/a\":1}", "occurs twice"},
        {"{\"/a\":[1]}", "needs a string, number, boolean or null"},
        {"{\"/a\":{\"gt\":{}}}", "needs a string, number, boolean or null"},
        {"{\"/a\":{}}", "has no operator"},
        {"{\"/a\":{\"$gt\":1}}", "\"$gt\" is not an operator"},
        {"{\"/a\":{\"gt\":1,\"gte\":1}}", "two lower bounds"},
        {"{\"/a\":{\"lt\":1,\"lt\":1}}", "two upper bounds"},
        {"{\"/a\":{\"gt\":1,\"lt\":\"9\"}}", "different types"},
        {"{\"/a\":{\"prefix\":1}}", "not a string"},
        {"{\"/a\":{\"prefix\":\"a\",\"lt\":\"b\"}}", "a prefix and a bound"},
        {"{\"/a\":1e1000000000}", "too large an exponent"},
    };
    use_fields("/a /b");
    for (size_t i = 0; i < COUNT(cases); i++) {
        assert_refused(cases[i][0], cases[i][1]);
    }
}

/* Only such a range lets the Bloom filters skip files. */
static void test_all_fields_give_one_term(void **)
{
    struct rf_term_range range;
    char                 why[RF_REASON_SIZE];
    use_fields("/a /b");
    assert_rc_ok(
        rf_index_call_query(use, rf_slice_str("{\"/b\":true,\"/a\":0}"), &bounds, &range, why));
    assert_slice(range.low, "\5\3");
    assert_true(rf_slice_eq(range.high, rf_slice("\5\3", 3)));
}

/* Returns `before`, n times `open`, n times `close`, and `after`. Each of the two buffers lasts until its next use. */
static struct rf_buf   texts[2];
static struct rf_slice build(int buffer, const char *before, const char *open, const char *close,
                             size_t n, const char *after)
{
    struct rf_buf *text = &texts[buffer];
    size_t         sizes[2] = {strlen(open), strlen(close)};
    rf_buf_set(text, rf_slice_str(before));
    for (size_t i = 0; i < (sizes[1] == 0 ? n : 2 * n); i++) {
        rf_buf_append(text, i < n ? open : close, sizes[i >= n]);
    }
    rf_buf_printf(text, "%s", after);
    return rf_buf_slice(text);
}

static const char *long_query(const char *before, size_t n, const char *after)
{
    return (const char *)build(1, before, "7", "", n, after).data;
}

/* A truncated value still compares correctly with the longest value that a query may have. */
static void test_long_values(void **)
{
    use_fields("/a");
    struct rf_slice value = build(0, "{\"a\":\"", "7", "", 5000, "\"}");
    assert_false(matches(value, long_query("{\"/a\":\"", 2048, "\"}")));
    assert_true(matches(value, long_query("{\"/a\":{\"gt\":\"", 2048, "\"}}")));
    assert_true(matches(value, long_query("{\"/a\":{\"prefix\":\"", 2048, "\"}}")));
    assert_refused(long_query("{\"/a\":\"", 2049, "\"}"), "more than 2048 bytes");
    value = build(0, "{\"a\":0.", "7", "", 5000, "}");
    assert_true(matches(value, long_query("{\"/a\":{\"gt\":0.", 4096, "}}")));
    assert_true(matches(value, long_query("{\"/a\":{\"lt\":0.", 4095, "8}}")));
    assert_refused(long_query("{\"/a\":0.", 4097, "}"), "too many digits");
}

/* No value makes the plugin fail, and deep nesting does not hide an item. */
static void test_largest_values(void **)
{
    use_fields("/a");
    assert_string_equal(
        terms_in(build(0, "{\"b\":", "[{\"c\":[", "]}]", 2000, ",\"a\":true}"), NULL), "03");
    assert_string_equal(
        terms_in(build(0, "{\"b\":", "[{\"c\":[", "]]}", 2000, ",\"a\":true}"), NULL), "");
    assert_string_equal(
        terms_in(build(0, "{\"b\":", "[[[[", "]]]]", RF_VALUE_MAX / 8 - 2, ",\"a\":true}"), NULL),
        "03");
    assert_true(matches(build(0, "{\"a\":\"", "abcdefgh", "", RF_VALUE_MAX / 8 - 1, "\"}"),
                        "{\"/a\":{\"prefix\":\"abc\"}}"));
    use_fields("/*");
    struct rf_slice array = build(0, "[", "1,1,1,1,", "", 1u << 17, "2]");
    assert_string_equal(terms_in(array, NULL), "too large");
    assert_true(matches(array, "{\"/*\":2}"));
}

/* ---- The model ---------------------------------------------------------------------------- */

enum type { NUL, BOOLEAN, NUMBER, STRING };

struct value {
    enum type type;
    int64_t   number;     /* in thousandths; or the boolean */
    char      letters[4]; /* of a string: positions in `alphabet`, from 1 */
    char      text[64];
};

static struct rf_rng rng = {.state = 1};

static uint32_t draw(uint32_t n)
{
    return (uint32_t)rf_rng_below(&rng, n);
}

/* Few different values, so that equal ones are frequent, in many spellings. */
static struct value draw_value(enum type type)
{
    static const char *const alphabet[][2] = {{"\\u0000", "\\u0000"},  {"\\u0001", "\\u0001"},
                                              {"\\u0002", "\\u0002"},  {"a", "\\u0061"},
                                              {"ä", "\\u00E4"},        {"\xef\xbf\xbd", "\\ufffd"},
                                              {"😀", "\\ud83d\\ude00"}};
    static const int64_t     numbers[] = {
        0, 1, 10, 11, 99, 100, 101, 1000, 1001, 1010, 10000, INT64_MAX - 1, INT64_MAX};
    struct value value = {.type = type};
    if (type == NUMBER) {
        long long   size = numbers[draw(COUNT(numbers))];
        const char *sign = draw(2) ? "-" : "";
        value.number = sign[0] != 0 ? -size : size;
        if (draw(2)) {
            snprintf(value.text, sizeof(value.text), "%s%lld.%03lld%s", sign, size / 1000,
                     size % 1000, draw(2) ? "" : "00");
        } else {
            snprintf(value.text, sizeof(value.text), "%s%lld%s", sign, size,
                     size == 0 || draw(2) ? "e-3" : "0.0E-04");
        }
    } else if (type == STRING) {
        strcpy(value.text, "\"");
        for (uint32_t i = 0, n = draw(4); i < n; i++) {
            value.letters[i] = (char)(1 + draw(COUNT(alphabet)));
            strcat(value.text, alphabet[value.letters[i] - 1][draw(2)]);
        }
        strcat(value.text, "\"");
    } else {
        value.number = type == BOOLEAN && draw(2);
        strcpy(value.text, type == NUL ? "null" : value.number ? "true" : "false");
    }
    return value;
}

static struct value draw_any(void)
{
    return draw_value((enum type[]){NUL, BOOLEAN, NUMBER, NUMBER, STRING, STRING}[draw(6)]);
}

static int sign_of(int number)
{
    return (number > 0) - (number < 0);
}

static int compare(const struct value *a, const struct value *b)
{
    return a->type != b->type  ? sign_of((int)a->type - (int)b->type)
           : a->type == STRING ? sign_of(strcmp(a->letters, b->letters))
                               : (a->number > b->number) - (a->number < b->number);
}

static struct rf_slice document_of(const struct value fields[2])
{
    rf_buf_clear(&texts[0]);
    rf_buf_printf(&texts[0], "{\"b\":%s,\"a\":%s}", fields[1].text, fields[0].text);
    return rf_buf_slice(&texts[0]);
}

static void test_terms_sort_like_values(void **)
{
    use_fields("/a /b");
    for (uint32_t i = 0; i < 20000; i++) {
        struct value x[2] = {draw_any(), draw_any()}, y[2] = {draw_any(), draw_any()};
        char         first[200];
        int order = compare(&x[0], &y[0]) != 0 ? compare(&x[0], &y[0]) : compare(&x[1], &y[1]);
        snprintf(first, sizeof(first), "%s", terms_in(document_of(x), NULL));
        assert_int_equal(sign_of(strcmp(first, terms_in(document_of(y), NULL))), order);
    }
}

/* Appends a random condition, and returns whether the value meets it. */
static bool draw_condition(struct rf_buf *where, const struct value *value)
{
    struct value low = draw_any(), high = draw_value(low.type);
    uint32_t     lower = draw(3), upper = draw(3); /* none, exclusive, inclusive */
    if (lower == 0 && upper == 0) {
        bool is_prefix = low.type == STRING && draw(2);
        rf_buf_printf(where, is_prefix ? "{\"prefix\":%s}" : "%s", low.text);
        return is_prefix ? value->type == STRING &&
                               strncmp(value->letters, low.letters, strlen(low.letters)) == 0
                         : compare(value, &low) == 0;
    }
    rf_buf_printf(where, "{");
    if (lower != 0) {
        rf_buf_printf(where, "\"%s\":%s%s", lower == 1 ? "gt" : "gte", low.text,
                      upper != 0 ? "," : "");
    }
    if (upper != 0) {
        rf_buf_printf(where, "\"%s\":%s", upper == 1 ? "lt" : "lte", high.text);
    }
    rf_buf_printf(where, "}");
    return value->type == low.type && (lower == 0 || compare(value, &low) >= (lower == 1)) &&
           (upper == 0 || compare(&high, value) >= (upper == 1));
}

static void test_queries_match_like_the_model(void **)
{
    struct rf_buf *where = &texts[1];
    uint32_t       n_matches = 0;
    use_fields("/a /b");
    for (uint32_t i = 0; i < 40000; i++) {
        struct value fields[2] = {draw_any(), draw_any()}, first = draw(4) ? fields[0] : draw_any();
        bool         has_two = draw(2);
        rf_buf_clear(where);
        rf_buf_printf(where, "{\"/a\":%s%s", has_two ? first.text : "", has_two ? ",\"/b\":" : "");
        bool expected = draw_condition(where, &fields[has_two]) &&
                        (!has_two || compare(&first, &fields[0]) == 0);
        rf_buf_printf(where, "}");
        if (matches(document_of(fields), (const char *)where->data) != expected) {
            fail_msg("%s with %s", texts[0].data, where->data);
        }
        n_matches += expected;
        assert_true(i % 100 != 0 || matches(document_of(fields), "{}"));
    }
    assert_true(n_matches > 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_terms_are_frozen),
        cmocka_unit_test(test_fold_case),
        cmocka_unit_test(test_bad_options),
        cmocka_unit_test(test_bad_queries),
        cmocka_unit_test(test_all_fields_give_one_term),
        cmocka_unit_test(test_long_values),
        cmocka_unit_test(test_largest_values),
        cmocka_unit_test(test_terms_sort_like_values),
        cmocka_unit_test(test_queries_match_like_the_model),
    };
    registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    return cmocka_run_group_tests_name("index_json", tests, NULL, NULL);
}
