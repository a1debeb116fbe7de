/* How much more memory the process may take before the system kills it. Budgets alone cannot promise that: the log, the links to
 * peers and compactions hold copies of what they count. So whatever takes in values also asks here.
 *
 * What counts is the resident memory that no file backs. Without /proc, there is always room. Thread: any. Blocks: no, but for
 * milliseconds when memory is short. */
#ifndef RF_IO_HEADROOM_H
#define RF_IO_HEADROOM_H

#include <stdint.h>

/* @param memory_bytes what the process may use: rf_memory_limit. Thread: the only one so far. */
void rf_headroom_init(uint64_t memory_bytes);
/* Takes over a limit that has changed, and logs it. Call it about once a second. Thread: one. Blocks: reads small files. */
void rf_headroom_follow_limit(void);
/* Bytes that requests may take. The rest is for the program's own pages, for the kernel, and for the jobs that free memory. */
uint64_t rf_headroom_for_requests(void);
/* Bytes that memtables and queues may take. They stop earlier, or they would leave nothing to requests. */
uint64_t rf_headroom_for_buffers(void);

#endif
