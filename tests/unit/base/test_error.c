/* An error keeps its code while callers add to its text. */
#include "test_util.h"

#include <string.h>

#include "base/error.h"

static void context_goes_before_the_cause(void **state)
{
    (void)state;
    struct rf_err error;
    assert_rc(RF_CORRUPT, rf_err_set(&error, RF_CORRUPT, "block %d is damaged", 7));
    assert_rc(RF_CORRUPT, rf_err_wrap(&error, "table %s", "100%s"));
    assert_rc(RF_CORRUPT, rf_err_set(&error, error.rc, "%s. Try again", error.text));
    assert_string_equal("table 100%s: block 7 is damaged. Try again", error.text);
}

/* Half a character would make the text invalid in JSON. */
static void a_long_text_ends_with_a_whole_character(void **state)
{
    (void)state;
    struct rf_err error;
    for (int room = 0; room <= 3; room++) {
        int blanks = (int)RF_ERR_TEXT_SIZE - 1 - room;
        rf_err_set(&error, RF_LIMIT, "%*s\xe2\x82\xac and more", blanks, "");
        assert_string_equal(room == 3 ? "\xe2\x82\xac" : "", error.text + blanks);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(context_goes_before_the_cause),
                                       cmocka_unit_test(a_long_text_ends_with_a_whole_character)};
    return cmocka_run_group_tests_name("error", tests, NULL, NULL);
}
