/* The formatter of debug messages agrees with the C library, and stays within its buffer. */
#include <math.h>
#include <stdio.h>

#include "plugins/call/printf.h"
#include "test_util.h"

static char text[100];

static const char *format_text(size_t size, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    size_t length = rf_printf_guarded(text, size, format, &args);
    va_end(args);
    assert_int_equal(length, strlen(text));
    return text;
}

#define ASSERT_AS_LIBC(...)                                                                        \
    do {                                                                                           \
        char expected[sizeof(text)];                                                               \
        snprintf(expected, sizeof(expected), __VA_ARGS__);                                         \
        assert_string_equal(format_text(sizeof(text), __VA_ARGS__), expected);                     \
    } while (0)

static void formats_as_libc(void **state)
{
    (void)state;
    ASSERT_AS_LIBC("%d %i %u %x %c 100%%", -1, 0, 4000000000u, 255u, 'c');
    ASSERT_AS_LIBC("%ld %llu %zx %hd", INT64_MIN, ~0ull, SIZE_MAX, (short)-2);
    ASSERT_AS_LIBC("[%5d] [%-5d] [%05d] [%016lx] [%*d]", 42, 42, -42, 255ul, -4, 7);
    ASSERT_AS_LIBC("%s %.*s [%6s] [%.0s] %p", "all", 2, "abc", "pad", "none", (void *)text);
    ASSERT_AS_LIBC("%f %.2f %.0f %8.3f %f %f", 1.5, 0.999, 2.7, -3.14159, -HUGE_VAL, 1e18);
}

static void handles_what_it_cannot_format(void **state)
{
    (void)state;
    assert_string_equal(format_text(sizeof(text), "%d %n %s", 1, NULL, "a"), "1 %n %s");
    assert_string_equal(format_text(sizeof(text), "ends with %"), "ends with %");
    assert_string_equal(format_text(sizeof(text), "%s %.2f", NULL, 2.5e300), "(null) 2.50e+300");
    assert_string_equal(format_text(5, "%s%d", "abcdefgh", 1), "abcd");
    assert_string_equal(format_text(5, "%99999999999d", 1), "    ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(formats_as_libc),
        cmocka_unit_test(handles_what_it_cannot_format),
    };
    return cmocka_run_group_tests_name("printf", tests, NULL, NULL);
}
