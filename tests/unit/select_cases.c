/* Part of every unit test program. RF_TEST=PATTERN runs only the cases with such a name; `*` stands for any text. Cases
 * named timing_* compare CPU times, which needs a quiet machine, so they run only when RF_TEST selects them. */
#include <stdlib.h>

#include "test_util.h"

__attribute__((constructor)) static void select_cases(void)
{
    const char *pattern = getenv("RF_TEST");
    if (pattern != NULL && pattern[0] != '\0') {
        cmocka_set_test_filter(pattern);
    } else {
        cmocka_set_skip_filter("timing_*");
    }
}
