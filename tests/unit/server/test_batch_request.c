/* Bodies of batches are cut into their operations. */
#include "test_util.h"

#include <stdlib.h>
#include <string.h>

#include "server/api/items/batch_request.h"

static struct rf_batch_request batch;
static char                    why[128];

static enum rf_rc parse(const char *body)
{
    static uint8_t *copy;
    size_t          size = strlen(body);
    free(copy); /* exact, so that the sanitizer detects a read behind it */
    copy = malloc(size == 0 ? 1 : size);
    memcpy(copy, body, size);
    return rf_batch_parse(rf_slice(copy, size), &batch, why).rc;
}

static void operations_are_cut_out(void **state)
{
    (void)state;
    assert_int_equal(
        RF_OK, parse(" {\"table\" : \"t\", \"operations\":[{\"op\":\"get\",\"key\":\"}]\\\"{\"} ,\n"
                     "{\"a\":[{},1],\"op\":\"put\"}], \"consistency\":\"strong\"} "));
    assert_int_equal(2, batch.n);
    assert_true(rf_slice_is(batch.table, "t"));
    assert_true(rf_slice_is(batch.consistency, "strong"));
    assert_true(rf_slice_is(batch.operations[0], "{\"op\":\"get\",\"key\":\"}]\\\"{\"}"));
    assert_true(rf_slice_is(rf_batch_verb(batch.operations[0]), "get"));
    assert_true(rf_slice_is(rf_batch_verb(batch.operations[1]), "put"));
    assert_int_equal(0, rf_batch_verb(rf_slice_str("{\"key\":\"op\"}")).size);
    assert_int_equal(0, rf_batch_verb(rf_slice_str("{\"op\":1}")).size);
    assert_int_equal(0, rf_batch_verb(rf_slice_str("{}")).size);
}

static void other_bodies_are_refused(void **state)
{
    static const char *const wrong[] = {
        "",
        "{",
        "[]",
        "{}",
        "{\"operations\":{}}",
        "{\"operations\":[1]}",
        "{\"operations\":[{]}",
        "{\"operations\":[{}}",
        "{\"operations\":[{}]",
        "{\"operations\":[{}]} x",
        "{\"operations\":[{},]}",
        "{\"operations\":[{}],}",
        "{\"operations\":[{\"a\":\"}]}",
        "{\"table\":1,\"operations\":[{}]}",
        "{\"table\":\"t\\",
        "{\"operations\":[{\"a\":[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]}]}",
    };
    (void)state;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        if (parse(wrong[i]) != RF_BAD_JSON || strstr(why, "at byte") == NULL) {
            fail_msg("%s: %s", wrong[i], why);
        }
    }
    assert_int_equal(RF_INVALID_VALUE, parse("{\"operations\":[]}"));
    assert_int_equal(RF_INVALID_VALUE, parse("{\"table\":\"t\"}"));
    assert_int_equal(RF_INVALID_VALUE, parse("{\"consistency\":\"all\",\"operations\":[{}]}"));
    assert_int_equal(RF_INVALID_VALUE, parse("{\"tables\":\"t\",\"operations\":[{}]}"));
    assert_int_equal(RF_INVALID_VALUE, parse("{\"operations\":[{}],\"operations\":[{}]}"));
}

static void a_thousand_fit(void **state)
{
    char *body = calloc(1, 8000);
    (void)state;
    strcpy(body, "{\"operations\":[{}");
    for (uint32_t i = 1; i < RF_BATCH_MAX; i++) {
        strcat(body, ",{}");
    }
    char *end = body + strlen(body);
    strcpy(end, "]}");
    assert_int_equal(RF_OK, parse(body));
    assert_int_equal(RF_BATCH_MAX, batch.n);
    strcpy(end, ",{}]}");
    assert_int_equal(RF_INVALID_VALUE, parse(body));
    free(body);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(operations_are_cut_out),
        cmocka_unit_test(other_bodies_are_refused),
        cmocka_unit_test(a_thousand_fit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
