/* Asks the processor for memory that will be used soon. Nothing waits for it, and the address need not be valid.
 * Thread: any. Blocks: no. */
#ifndef RF_BASE_PREFETCH_H
#define RF_BASE_PREFETCH_H

#include <stddef.h>
#include <stdint.h>

#define RF_CACHE_LINE 64u /* bytes */
#define RF_PREFETCH_ROW_MAX                                                                        \
    1280u /* bytes; in a longer copy the processor fetches ahead by itself */

/* The line with this byte. gcc removes calls of a function that does nothing but __builtin_prefetch: the empty statement prevents that. */
static inline void rf_prefetch_line(const void *at)
{
    __builtin_prefetch(at);
    __asm__ volatile("");
}

static inline void rf_prefetch(const void *at, size_t size)
{
#pragma GCC unroll 16
    for (size_t done = 0; done < size; done += RF_CACHE_LINE) {
        rf_prefetch_line((const void *)((uintptr_t)at + done));
    }
}

/* For a row or record of about `size` bytes, which may begin anywhere in a cache line. */
static inline void rf_prefetch_row(const void *at, size_t size)
{
    size = size < RF_PREFETCH_ROW_MAX ? size : RF_PREFETCH_ROW_MAX;
    for (size_t done = 0; done < size + RF_CACHE_LINE; done += RF_CACHE_LINE) {
        rf_prefetch_line((const void *)((uintptr_t)at + done));
    }
}

#endif
