#include "plugins/call/printf.h"

#include <float.h>
#include <string.h>

#include "plugins/call/switch.h"

#define NUMBER_SIZE 48u /* bytes for the longest formatted number */
#define DECIMALS_MAX 17 /* a double has no more digits */
#define FIELD_MAX 9999  /* of a width or a precision */

struct output {
    char  *text;
    size_t size, max;
};

/* What stands between the % and the letter of a conversion. */
struct field {
    bool is_left, has_zeros, is_long;
    int  width, precision; /* precision < 0: none */
};

/* Like strnlen. A sanitizer intercepts that function, and its first call would write to the sanitizer's own memory, which a plugin call forbids. */
RF_GUARDED static size_t length_of(const char *text, size_t max)
{
    size_t n = 0;
    while (n < max && text[n] != 0) {
        n++;
    }
    return n;
}

RF_GUARDED static void put(struct output *to, const char *text, size_t size)
{
    for (size_t i = 0; i < size && to->size < to->max; i++) {
        /* NOLINTNEXTLINE(clang-analyzer-security.ArrayBound): callers pass the length of the text */
        to->text[to->size++] = text[i];
    }
}

RF_GUARDED static void put_padded(struct output *to, const struct field *field, const char *text,
                                  size_t size)
{
    size_t padding = (size_t)field->width > size ? (size_t)field->width - size : 0;
    size_t before = field->is_left ? size : field->has_zeros && size != 0 && text[0] == '-';
    put(to, text, before);
    for (size_t i = 0; i < padding && to->size < to->max; i++) {
        put(to, field->has_zeros && !field->is_left ? "0" : " ", 1);
    }
    put(to, text + before, size - before);
}

RF_GUARDED static void put_digits(struct output *to, uint64_t number, uint32_t base, int least)
{
    char   digits[NUMBER_SIZE];
    size_t at = sizeof(digits);
    for (int i = 0; i < least || number != 0; i++) {
        digits[--at] = "0123456789abcdef"[number % base];
        number /= base;
    }
    put(to, digits + at, sizeof(digits) - at);
}

/* A number that is too large for 64 bits gets an exponent. */
RF_GUARDED static void put_double(struct output *to, double number, int precision)
{
    int      decimals = precision < 0 ? 6 : precision < DECIMALS_MAX ? precision : DECIMALS_MAX;
    uint64_t scale = 1, exponent = 0;
    put(to, "-", number < 0);
    number = number < 0 ? -number : number;
    if (!(number <= DBL_MAX)) {
        put(to, number > 0 ? "inf" : "nan", 3);
        return;
    }
    while (number >= (exponent == 0 ? 1e19 : 10)) {
        number /= 10;
        exponent++;
    }
    for (int i = 0; i < decimals; i++) {
        scale *= 10;
    }
    uint64_t whole = (uint64_t)number;
    uint64_t fraction = ((uint64_t)((number - (double)whole) * (double)scale * 2) + 1) / 2;
    put_digits(to, whole + fraction / scale, 10, 1);
    put(to, ".", decimals != 0);
    put_digits(to, fraction % scale, 10, decimals);
    put(to, "e+", exponent != 0 ? 2 : 0);
    put_digits(to, exponent, 10, 0);
}

/* Reads a width or a precision: digits, or a `*` for the next argument. */
RF_GUARDED static int take_count(const char **at, va_list *args)
{
    int count = 0;
    if (**at == '*') {
        (*at)++;
        count = va_arg(*args, int);
        return count < -FIELD_MAX ? -FIELD_MAX : count;
    }
    for (; **at >= '0' && **at <= '9'; (*at)++) {
        count = count < FIELD_MAX ? count * 10 + (**at - '0') : count;
    }
    return count;
}

RF_GUARDED static const char *take_field(const char *at, va_list *args, struct field *field)
{
    for (; *at == '-' || *at == '0'; at++) {
        field->is_left |= *at == '-';
        field->has_zeros |= *at == '0';
    }
    int width = take_count(&at, args);
    field->is_left |= width < 0;
    field->width = width < 0 ? -width : width;
    if (*at == '.') {
        at++;
        field->precision = take_count(&at, args);
    }
    for (; *at == 'h' || *at == 'l' || *at == 'z' || *at == 'j' || *at == 't'; at++) {
        field->is_long = *at != 'h';
    }
    return at;
}

/* Returns false if the conversion is not supported. */
RF_GUARDED static bool convert(struct output *to, char letter, const struct field *field,
                               va_list *args)
{
    char          digits[NUMBER_SIZE];
    struct output number = {digits, 0, sizeof(digits)};
    if (letter == 's') {
        const char *text = va_arg(*args, const char *);
        size_t      most = field->precision < 0 ? to->max : (size_t)field->precision;
        text = text == NULL ? "(null)" : text;
        put_padded(to, field, text, length_of(text, most < to->max ? most : to->max));
        return true;
    }
    if (letter == 'd' || letter == 'i') {
        int64_t value = field->is_long ? va_arg(*args, int64_t) : va_arg(*args, int);
        put(&number, "-", value < 0);
        put_digits(&number, value < 0 ? 0 - (uint64_t)value : (uint64_t)value, 10, 1);
    } else if (letter == 'u' || letter == 'x') {
        put_digits(&number, field->is_long ? va_arg(*args, uint64_t) : va_arg(*args, unsigned),
                   letter == 'u' ? 10 : 16, 1);
    } else if (letter == 'p') {
        put(&number, "0x", 2);
        put_digits(&number, (uintptr_t)va_arg(*args, void *), 16, 1);
    } else if (letter == 'f') {
        put_double(&number, va_arg(*args, double), field->precision);
    } else if (letter == 'c' || letter == '%') {
        digits[number.size++] = (char)(letter == '%' ? '%' : va_arg(*args, int));
    } else {
        return false;
    }
    put_padded(to, field, digits, number.size);
    return true;
}

RF_GUARDED size_t rf_printf_guarded(char *ret_text, size_t size, const char *format, va_list *args)
{
    struct output to = {ret_text, 0, size - 1};
    for (const char *at = format; *at != 0; at++) {
        if (*at != '%') {
            put(&to, at, 1);
            continue;
        }
        struct field field = {.precision = -1};
        const char  *letter = take_field(at + 1, args, &field);
        if (!convert(&to, *letter, &field, args)) {
            put(&to, at,
                length_of(at, to.max)); /* the types of the remaining arguments are unknown */
            break;
        }
        at = letter;
    }
    ret_text[to.size] = 0;
    return to.size;
}
