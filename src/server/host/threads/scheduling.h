/* The scheduling policy of a shard's thread. With SCHED_BATCH a thread that wakes up preempts nobody, so each turn of its loop finds
 * more work, and a request costs less. But beside a busy program it then waits for the end of that one's time slice. So a thread has
 * this policy only while many requests come at once. Thread: the shard's. Blocks: no. */
#ifndef RF_SERVER_HOST_THREADS_SCHEDULING_H
#define RF_SERVER_HOST_THREADS_SCHEDULING_H

#include <stdbool.h>
#include <stdint.h>

/* Begin with all zero. */
struct rf_scheduling {
    uint64_t since_us; /* the start of the period that is being measured */
    uint64_t full_us;  /* the time of its turns that had many events */
    bool     batches;  /* SCHED_BATCH was set here */
};

/* Notes a turn of the loop, and now and then changes the calling thread's policy, unless the operator has chosen one. */
void rf_scheduling_note_turn(struct rf_scheduling *self, uint64_t began_us, uint32_t n_events);

#endif
