/* Empty buffers that the connections of a loop share. The next connection that needs one gets memory that is still in the processor's
 * caches. Thread: the loop's. Blocks: no. */
#ifndef RF_IO_SPARES_H
#define RF_IO_SPARES_H

#include "base/buf.h"

#define RF_SPARES_MAX 64u
#define RF_SPARE_BYTES_MAX (32u * 1024) /* a slow client could hold a larger one for a few bytes */

struct rf_spares {
    struct rf_buf list[RF_SPARES_MAX];
    uint32_t      n;
};

/* Gives the buffer the memory of a spare one, if it has none. Returns `buf`. */
static inline struct rf_buf *rf_spares_lend(struct rf_spares *spares, struct rf_buf *buf)
{
    if (buf->cap == 0 && !buf->failed && spares->n != 0) {
        *buf = spares->list[--spares->n];
    }
    return buf;
}

/* Empties the buffer, and takes its memory if that is small and there is room. */
static inline void rf_spares_take(struct rf_spares *spares, struct rf_buf *buf)
{
    rf_buf_clear(buf);
    if (buf->cap != 0 && buf->cap <= RF_SPARE_BYTES_MAX && spares->n < RF_SPARES_MAX) {
        spares->list[spares->n++] = *buf;
        *buf = (struct rf_buf){0};
    }
}

static inline void rf_spares_fini(struct rf_spares *spares)
{
    while (spares->n != 0) {
        rf_buf_fini(&spares->list[--spares->n]);
    }
}

#endif
