/* How much freed memory the C library's allocator keeps. By itself it returns only what lies at the end of a heap. */
#ifndef RF_IO_HEAP_H
#define RF_IO_HEAP_H

#include <stdint.h>

/* Has the allocator keep little, if the process may use less than 1 GiB. Thread: the only one so far. */
void rf_heap_fit(uint64_t memory_bytes);

/* 0 at first. */
struct rf_heap_watch {
    uint64_t looked_us, cpu_us; /* the last look, and the process's processor time then */
};

/* Returns free pages to the system if the process has been nearly idle for some seconds. A busy one would only fault them in again.
 * Call it about once a second. Thread: the watch's. Blocks: for milliseconds, and so may allocations of other threads. */
void rf_heap_trim_at_rest(struct rf_heap_watch *watch, uint64_t now_us);

#endif
