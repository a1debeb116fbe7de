/* Bytes as hex digits in lower case. */
#ifndef RF_BASE_HEX_H
#define RF_BASE_HEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* @param ret_text gets 2 * n digits and a 0. */
static inline void rf_hex_write(const uint8_t *bytes, size_t n, char *ret_text)
{
    for (size_t i = 0; i < n; i++) {
        ret_text[2 * i] = "0123456789abcdef"[bytes[i] >> 4];
        ret_text[2 * i + 1] = "0123456789abcdef"[bytes[i] & 15];
    }
    ret_text[2 * n] = 0;
}

/* The value of a digit; -1: it is none, as capitals are. */
static inline int rf_hex_digit(char c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static inline int rf_hex_digit_any_case(uint8_t c)
{
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : rf_hex_digit((char)c);
}

/* Reads 2 * n digits. False: one of the characters is no digit, as the 0 behind a shorter text; ret_bytes then has any values. */
static inline bool rf_hex_read(const char *text, size_t n, uint8_t *ret_bytes)
{
    for (size_t i = 0; i < n; i++) {
        int high = rf_hex_digit(text[2 * i]), low = rf_hex_digit(text[2 * i + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        ret_bytes[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

#endif
