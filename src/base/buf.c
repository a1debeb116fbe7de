#include "base/buf.h"

#include "base/assert.h"
#include "base/mem.h"

void rf_buf_fini(struct rf_buf *buf)
{
    rf_mem_free(buf->data);
    *buf = (struct rf_buf){0};
}

void rf_buf_clear(struct rf_buf *buf)
{
    buf->size = 0;
    buf->failed = false;
}

uint8_t *rf_buf_reserve(struct rf_buf *buf, size_t n)
{
    rf_assert(buf->size <= buf->cap);
    if (buf->cap - buf->size >= n && buf->data != NULL) {
        return buf->data + buf->size;
    }
    size_t cap = buf->cap < 64 ? 64 : buf->cap;
    while (cap - buf->size < n) {
        cap *= 2;
    }
    uint8_t *data = rf_mem_realloc(buf->data, cap);
    if (data == NULL) {
        buf->failed = true;
        return NULL;
    }
    buf->data = data;
    buf->cap = cap;
    return data + buf->size;
}

const char *rf_decimal(char digits[RF_DECIMAL_SIZE], uint64_t value)
{
    int at = RF_DECIMAL_SIZE - 1;
    digits[at] = 0;
    for (; value >= 10000; value /= 10000) { /* each division waits for the one before */
        uint32_t four = (uint32_t)(value % 10000);
        digits[--at] = (char)('0' + four % 10);
        digits[--at] = (char)('0' + four / 10 % 10);
        digits[--at] = (char)('0' + four / 100 % 10);
        digits[--at] = (char)('0' + four / 1000);
    }
    do {
        digits[--at] = (char)('0' + value % 10);
        value /= 10;
    } while (value != 0);
    return digits + at;
}

void rf_buf_append_u64(struct rf_buf *buf, uint64_t value)
{
    char        digits[RF_DECIMAL_SIZE];
    const char *first = rf_decimal(digits, value);
    rf_buf_append(buf, first, (size_t)(digits + RF_DECIMAL_SIZE - 1 - first));
}

void rf_buf_consume(struct rf_buf *buf, size_t n)
{
    rf_assert(n <= buf->size);
    if (n != 0 && n != buf->size) {
        memmove(buf->data, buf->data + n, buf->size - n);
    }
    buf->size -= n;
}
