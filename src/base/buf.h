/* A growing byte buffer that owns its memory. A failed growth is remembered (`failed`), so that a
 * long run of appends needs one check at its end. */
#ifndef RF_BASE_BUF_H
#define RF_BASE_BUF_H

#include "base/rc.h"
#include "base/slice.h"

struct rf_buf {
    uint8_t *data;
    size_t   size; /* bytes in use */
    size_t   cap;
    bool     failed; /* an append found no memory; the contents are then incomplete */
};

void rf_buf_fini(struct rf_buf *buf);
/* Empties it and keeps the memory. */
void rf_buf_clear(struct rf_buf *buf);
/* Room for n more bytes; returns where they go (size is unchanged), or NULL without memory. */
uint8_t *rf_buf_reserve(struct rf_buf *buf, size_t n);
void     rf_buf_append_u64(struct rf_buf *buf, uint64_t value); /* decimal */
#define RF_DECIMAL_SIZE 21
/* Writes the number as a string at the end of `digits`, and returns where it begins. */
const char *rf_decimal(char digits[RF_DECIMAL_SIZE], uint64_t value);
/* Leaves a 0 behind the text, which `size` does not count. Not for the core. */
void rf_buf_printf(struct rf_buf *buf, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Removes the first n bytes, n <= size. */
void rf_buf_consume(struct rf_buf *buf, size_t n);

/* Appends are inline: responses consist of many short literals, whose lengths the compiler then knows. */
static inline void rf_buf_append(struct rf_buf *buf, const void *data, size_t n)
{
    if (n == 0) {
        return; /* neither has memory, perhaps */
    }
    uint8_t *to = n <= buf->cap - buf->size ? buf->data + buf->size : rf_buf_reserve(buf, n);
    if (to != NULL) {
        memcpy(to, data, n);
        buf->size += n;
    }
}

static inline void rf_buf_append_slice(struct rf_buf *buf, struct rf_slice slice)
{
    rf_buf_append(buf, slice.data, slice.size);
}

static inline void rf_buf_append_str(struct rf_buf *buf, const char *text)
{
    rf_buf_append(buf, text, strlen(text));
}

static inline struct rf_slice rf_buf_slice(const struct rf_buf *buf)
{
    return rf_slice(buf->data, buf->size);
}

/* Replaces the content by bytes from elsewhere. */
static inline void rf_buf_set(struct rf_buf *buf, struct rf_slice bytes)
{
    rf_buf_clear(buf);
    rf_buf_append_slice(buf, bytes);
}

#endif
