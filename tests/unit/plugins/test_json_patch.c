/* The `update` of conflict-lww. In the cases, ' stands for ". Those of RFC 6902 name its appendix. */
#include "test_util.h"

#include <stdio.h>

#include "base/buf.h"
#include "conflict_util.h"

#undef fail /* cmocka's; the arena has a member of that name */

/* NOLINTBEGIN(bugprone-suspicious-include): so that the sanitizers check them */
#include "../../../plugins/conflict-lww/equal.c"
#include "../../../plugins/conflict-lww/operations.c"
#include "../../../plugins/conflict-lww/patch.c"
#include "../../../plugins/conflict-lww/tree.c"
/* NOLINTEND(bugprone-suspicious-include) */

/* `result` is the new value, "=" if it stays, "-" if it is removed, or "409 " or "422 " and a part of the reason. */
struct example {
    const char *value, *patch, *result;
};

static char *quoted(const char *text)
{
    char *copy = strdup(text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return copy;
}

static void check(const char *item, const char *sent, const char *result)
{
    char *text = quoted(item == NULL ? "" : item), *patch = quoted(sent),
         *expected = quoted(result);
    struct rf_value value = {.bytes = rf_json_bytes(text)};
    struct answer   answer = call_conflict(
        patch_item, (struct rf_conflict_in){
                        .values = &value, .n_values = item != NULL, .sent = rf_json_bytes(patch)});
    struct rf_bytes got =
        answer.has_value ? answer.bytes : rf_json_bytes(answer.removes ? "-" : "=");
    bool is_right = answer.rc == RF_OK
                        ? rf_compare(got, rf_json_bytes(expected)) == 0
                        : strncmp(expected, answer.rc == RF_REFUSED ? "409 " : "422 ", 4) == 0 &&
                              strstr(answer.error, expected + 4) != NULL;
    if (!is_right) {
        print_error("%.200s on %.200s: %d %s %.*s, not %.200s\n", patch, text, answer.rc,
                    answer.error, (int)(got.size < 200 ? got.size : 200), got.data, expected);
    }
    assert_true(is_right);
    free_answer(&answer);
    free(text);
    free(patch);
    free(expected);
}

#define CHECK_ALL(examples)                                                                        \
    for (size_t i = 0; i < sizeof(examples) / sizeof((examples)[0]); i++) {                        \
        check((examples)[i].value, (examples)[i].patch, (examples)[i].result);                     \
    }

static void follows_rfc_6902(void **state)
{
    static const struct example examples[] = {
        {"{'foo':'bar'}", "[{'op':'add','path':'/baz','value':'qux'}]",
         "{'foo':'bar','baz':'qux'}"},
        {"{'foo':['bar','baz']}", "[{'op':'add','path':'/foo/1','value':'qux'}]",
         "{'foo':['bar','qux','baz']}"},
        {"{'baz':'qux','foo':'bar'}", "[{'op':'remove','path':'/baz'}]", "{'foo':'bar'}"},
        {"['bar','qux','baz']", "[{'op':'remove','path':'/1'}]", "['bar','baz']"},
        {"{'baz':'qux','foo':'bar'}", "[{'op':'replace','path':'/baz','value':'boo'}]",
         "{'baz':'boo','foo':'bar'}"},
        {"{'a':{'b':1,'w':2},'q':{}}", "[{'op':'move','from':'/a/w','path':'/q/t'}]",
         "{'a':{'b':1},'q':{'t':2}}"},
        {"['all','grass','cows','eat']", "[{'op':'move','from':'/1','path':'/3'}]",
         "['all','cows','eat','grass']"},
        {"{'baz':'qux'}", "[{'op':'test','path':'/baz','value':'qux'}]", "="},
        {"{'baz':'qux'}", "[{'op':'test','path':'/baz','value':'bar'}]", "409 /baz is not what"},
        {"{}", "[{'op':'add','path':'/baz','value':'qux','xyz':123}]", "{'baz':'qux'}"},
        {"{'foo':'bar'}", "[{'op':'add','path':'/baz/bat','value':'qux'}]",
         "409 /baz/bat has no place"},
        {"{}", "[{'op':'add','path':'/baz','value':'qux','op':'remove'}]", "422 twice"},
        {"{'/':9,'~1':10}", "[{'op':'test','path':'/~01','value':10}]", "="},
        {"{'a':1,'b':2}", "[{'op':'test','path':'','value':{'a':1,'a':1}}]", "409 is not what"},
        {"{'/':9,'~1':10}", "[{'op':'test','path':'/~01','value':'10'}]", "409 is not what"},
        {"['bar']", "[{'op':'add','path':'/-','value':['abc','def']}]", "['bar',['abc','def']]"},
        {"{'a':1}", "[{'op':'add','path':'/a','value':2},{'op':'add','path':'/','value':3}]",
         "{'a':2,'':3}"},
        {"{'a':[1]}",
         "[{'op':'copy','from':'/a','path':'/b'},{'op':'add','path':'/b/0','value':0}]",
         "{'a':[1],'b':[0,1]}"},
        {"{'a':{'b':1}}", "[{'op':'move','from':'/a/b','path':'/a'}]", "{'a':1}"},
        {"{'a':{'b':1}}", "[{'op':'move','from':'/a','path':'/a/b'}]", "422 into itself"},
        {"{'a':1}", "[{'op':'move','from':'/a','path':'/ab'}]", "{'ab':1}"},
        {"[1]", "[{'op':'add','path':'/2','value':0}]", "409 has no place"},
        {"[1,2]", "[{'op':'remove','path':'/01'}]", "409 does not exist"},
        {"[1,2]", "[{'op':'remove','path':'/-'}]", "409 does not exist"},
        {"{'a':1,'a':2}", "[{'op':'remove','path':'/a'}]", "409 several members"},
        {"{ '\\u0061' : 1.10, 'b': '\\u00e9' }\n", "[{'op':'copy','from':'/a','path':'/c'}]",
         "{'a':1.10,'b':'\\u00e9','c':1.10}"},
        {"1", "\xef\xbb\xbf[]", "="},
    };
    (void)state;
    CHECK_ALL(examples)
}

static void counts_within_bounds(void **state)
{
    static const struct example examples[] = {
        {NULL, "[{'op':'incr','path':''}]", "1"},
        {"41\n", "[{'op':'incr','path':'','value':1,'max':42}]", "42"},
        {"42", "[{'op':'incr','path':'','max':42}]", "409 the value would be 43"},
        {"{'stock':0}", "[{'op':'incr','path':'/stock','value':-1,'min':0}]",
         "409 /stock would be -1"},
        {"{}", "[{'op':'incr','path':'/n','value':-3}]", "{'n':-3}"},
        {"[1,2]", "[{'op':'incr','path':'/0'},{'op':'incr','path':'/-'}]", "[2,2,1]"},
        {"9223372036854775806", "[{'op':'incr','path':''}]", "9223372036854775807"},
        {"9223372036854775807", "[{'op':'incr','path':''}]", "409 64 bits"},
        {"1.0", "[{'op':'incr','path':''}]", "2"},
        {"1.20E+2", "[{'op':'incr','path':''}]", "121"},
        {"500e-2", "[{'op':'incr','path':''}]", "6"},
        {"-0.0e999999999999", "[{'op':'incr','path':''}]", "1"},
        {"-9223372036854775808.0", "[{'op':'incr','path':''}]", "-9223372036854775807"},
        {"9223372036854775808.0", "[{'op':'incr','path':''}]", "409 not a whole number"},
        {"1.5", "[{'op':'incr','path':''}]", "409 not a whole number"},
        {"0.01", "[{'op':'incr','path':''}]", "409 not a whole number"},
        {"1e999999999999", "[{'op':'incr','path':''}]", "409 not a whole number"},
        {"1.00000000000000000001", "[{'op':'incr','path':''}]", "409 not a whole number"},
        {"\xef\xbb\xbf 5", "[{'op':'incr','path':'','value':-1.0,'min':0.0}]", "4"},
        {"{'a\\ud83d':1,'\\ude00':'\\uD83D'}", "[{'op':'incr','path':'/a\\ud83d'}]",
         "{'a\\ud83d':2,'\\ude00':'\\uD83D'}"},
        {"'\\ud83d'", "[{'op':'test','path':'','value':'\\ud83e'}]", "409 not what the test"},
        {"'1'", "[{'op':'incr','path':''}]", "409 not a whole number"},
        {"1", "[{'op':'incr','path':'','value':0.5}]", "422 whole numbers"},
        {"1", "[{'op':'incr','path':'','minimum':0}]", "422 incr takes only"},
        {"1", "[{'op':'incr','path':'','min':2,'max':1}]", "422 is above"},
        {NULL, "[{'op':'incr','path':'/n'}]", "409 there is no item"},
    };
    (void)state;
    CHECK_ALL(examples)
}

static void makes_and_removes_items(void **state)
{
    static const struct example examples[] = {
        {NULL, "[{'op':'init','path':'','value':{}},{'op':'incr','path':'/n'}]", "{'n':1}"},
        {"{'n':null}", "[{'op':'init','path':'/n','value':0}]", "="},
        {NULL, "[{'op':'absent','path':''},{'op':'absent','path':'/a/b'}]", "="},
        {"{'a':null}", "[{'op':'absent','path':'/a'}]", "409 /a exists"},
        {"1", "[{'op':'remove','path':''}]", "-"},
        {NULL, "[{'op':'remove','path':''}]", "409 there is no item"},
        {"1", "[{'op':'remove','path':''},{'op':'add','path':'','value':2}]", "2"},
        {"", "[]", "409 not JSON"},
    };
    (void)state;
    CHECK_ALL(examples)
}

/* A wrong patch is called wrong also behind an operation that would be refused. */
static void names_what_is_wrong(void **state)
{
    static const struct example examples[] = {
        {"1", "{'op':'remove','path':''}", "422 a JSON array of operations"},
        {"1", "[{'op':'remove','path':''},]", "422 at offset 27"},
        {"1", "[{'op':'absent','path':''},{'op':'set','path':''}]",
         "422 operation 2: 'op' must be"},
        {"1", "[1]", "422 must be an object"},
        {"1", "[{'op':'remove'}]", "422 'path' is missing"},
        {"1", "[{'op':'add','path':''}]", "422 'value' is missing"},
        {"1", "[{'op':'copy','path':''}]", "422 'from' is missing"},
        {"1", "[{'op':'remove','path':'stock'}]", "422 begins with"},
        {"1", "[{'op':'remove','path':'/a~'}]", "422 ~0"},
    };
    (void)state;
    CHECK_ALL(examples)
}

static void compares_by_value(void **state)
{
    static const struct {
        const char *a, *b;
        bool        are_equal;
    } pairs[] = {
        {"1", "1.0", true},
        {"100", "1e2", true},
        {"0.0250", "25E-3", true},
        {"10.01", "1001e-2", true},
        {"0", "-0.0e7", true},
        {"1", "-1", false},
        {"1", "10", false},
        {"0", "1e-400", false},
        {"1e999", "2e999", false},
        {"9007199254740993", "9007199254740992.0", false},
        {"'\\u00e9'", "'\xc3\xa9'", true},
        {"'a'", "'ab'", false},
        {"true", "false", false},
        {"null", "0", false},
        {"[1,2]", "[2,1]", false},
        {"[1]", "[1,1]", false},
        {"{'a':1,'b':[2],'c':3}", "{'c':3,'b':[2.0],'a':1}", true},
        {"{'a':1}", "{'a':1,'b':2}", false},
        {"{'a':1}", "{'b':1}", false},
        {"{}", "[]", false},
    };
    (void)state;
    for (size_t i = 0; i < 2 * sizeof(pairs) / sizeof(pairs[0]); i++) {
        char patch[200];
        snprintf(patch, sizeof(patch), "[{'op':'test','path':'','value':%s}]",
                 i % 2 == 0 ? pairs[i / 2].a : pairs[i / 2].b);
        check(i % 2 == 0 ? pairs[i / 2].b : pairs[i / 2].a, patch,
              pairs[i / 2].are_equal ? "=" : "409 is not what");
    }
}

/* A JSON array with so many times the same element. The caller frees it. */
static char *array_of(const char *element, uint32_t n)
{
    struct rf_buf text = {0};
    for (uint32_t i = 0; i < n; i++) {
        rf_buf_printf(&text, "%c%s", i == 0 ? '[' : ',', element);
    }
    rf_buf_append(&text, "]", 2);
    char *copy = strdup((const char *)text.data);
    rf_buf_fini(&text);
    return copy;
}

static void check_many(const char *value, const char *operation, uint32_t n, const char *result)
{
    char *patch = array_of(operation, n);
    check(value, patch, result);
    free(patch);
}

#define TEXT_20 "xxxxxxxxxxxxxxxxxxxx"
#define TEXT_100 TEXT_20 TEXT_20 TEXT_20 TEXT_20 TEXT_20

/* A slow call would let a client switch the plugin off. */
static void limits_its_work(void **state)
{
    char *zeros = array_of("0", 25000), *more = array_of("0", 60000);
    (void)state;
    check_many("0", "{'op':'incr','path':''}", 32, "32");
    check_many("0", "{'op':'incr','path':''}", 33, "422 at most 32");
    check_many("[0]", "{'op':'copy','from':'','path':'/-'}", 32, "422 too long");
    check_many("['" TEXT_100 "']", "{'op':'copy','from':'','path':'/-'}", 11,
               "409 too large to copy");
    check_many(zeros, "{'op':'test','path':'/24999','value':0}", 2, "=");
    check_many(zeros, "{'op':'test','path':'/24999','value':0}", 6, "422 too long");
    check_many(zeros, "{'op':'absent','path':'/24999'}", 1, "409 exists");
    check(more, "[]", "422 too long");
    free(more);
    free(zeros);
    char deep[200] = "";
    memset(deep, '[', 62);
    memset(deep + 62, ']', 62);
    check(deep, "[{'op':'copy','from':'','path':'/0/0/0/0'}]", "409 more than 64 levels");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(follows_rfc_6902),        cmocka_unit_test(counts_within_bounds),
        cmocka_unit_test(makes_and_removes_items), cmocka_unit_test(names_what_is_wrong),
        cmocka_unit_test(compares_by_value),       cmocka_unit_test(limits_its_work)};
    return cmocka_run_group_tests_name("json_patch", tests, NULL, NULL);
}
